//! Detects a history's format from its first bytes.
//!
//! ```text
//! {"format_version": 1}              ours
//! [ {"process" : 0, …}               Jepsen's JSON: an object, bare or first in an array
//! ===== / --- / // …                 AWDIT, dbcop: their sessions may be empty, so the first line with content decides
//! 4⇥:invoke⇥:read⇥nil                Jepsen's text
//! 2014-… INFO  jepsen.util - 4⇥…     a log of etcd: other lines may come first
//! INFO [jepsen worker 4] jepsen.util: 4⇥…    another log of Jepsen's: likewise
//! {:process 9, … :key "0", …}        EDN, or its kin of Porcupine
//! ```
//!
//! A UTF-8 byte order mark is ignored.

use super::{Format, dbcop, sessions, text};
use crate::{fast::find_word, history};

/// The UTF-8 byte order mark.
const BOM: &[u8] = b"\xef\xbb\xbf";
/// Size of the prefix that is searched for keywords.
const HEAD_BYTES: usize = 4096;
/// Bytes of other lines that may come before the first operation in a log.
const LOG_BYTES: usize = 64 * 1024 * 1024;

/// Precedes each operation in an etcd log.
const LOG_WORD: &str = "jepsen.util - ";

/// Strips a UTF-8 byte order mark.
pub fn strip_bom(bytes: &[u8]) -> &[u8] {
    bytes.strip_prefix(BOM).unwrap_or(bytes)
}

/// Recognizes compressed, binary and UTF-16 input. Returns a description and a remedy.
pub(crate) fn detect_non_utf8(bytes: &[u8]) -> Option<(&'static str, &'static str)> {
    Some(match bytes {
        [0x1f, 0x8b, ..] => ("compressed by gzip", "gunzip it first"),
        [0x28, 0xb5, 0x2f, 0xfd, ..] => ("compressed by zstd", "unzstd it first"),
        [0xfd, b'7', b'z', b'X', b'Z', ..] => ("compressed by xz", "unxz it first"),
        [b'B', b'Z', b'h', b'1'..=b'9', ..] => ("compressed by bzip2", "bunzip2 it first"),
        [b'P', b'K', 3, 4, ..] => ("a zip archive", "unzip it first"),
        // The magic word, then a 32-bit version in big-endian order.
        [b'J', b'E', b'P', b'S', b'E', b'N', 0, ..] => {
            ("Jepsen's binary store", "use history.edn beside it")
        }
        [0xff, 0xfe, ..] | [0xfe, 0xff, ..] | [1..=127, 0, ..] | [0, 1..=127, ..] => {
            ("UTF-16", "iconv -f UTF-16 -t UTF-8 converts it")
        }
        _ => return None,
    })
}

/// See [`Format::detect`].
pub(super) fn detect(bytes: &[u8]) -> Format {
    let start = strip_bom(bytes).trim_ascii_start();
    let head = &start[..start.len().min(HEAD_BYTES)];
    let contains = |text: &str| holds(head, text);
    let content = skip_separators(start);
    if let Some(plume) = sessions::detect(content) {
        return if plume { Format::Plume } else { Format::Awdit };
    }
    if dbcop::detect(content) {
        return Format::Dbcop;
    }
    if is_header(first_line(head)) {
        return Format::Ours;
    }
    if text::is_operation(first_line(head)) {
        return Format::JepsenText;
    }
    // A log's lines start with a word or a time, or `[thread]`.
    let log = match start.first() {
        Some(b'{' | b'[' | b'(' | b'#' | b';' | b'^') | None => head,
        Some(_) => &start[..start.len().min(LOG_BYTES)],
    };
    // Porcupine's logs have no time before the process.
    if holds(log, LOG_WORD) && !holds(log, &format!("{LOG_WORD}[")) {
        return Format::PorcupineEtcd;
    }
    if text::is_log(log) {
        return Format::JepsenText;
    }
    if begins_object(start) || contains("{\"type\"") || contains("\"process\":") {
        return Format::JepsenJson;
    }
    let stores = [":get", ":put", ":append"];
    match stores.iter().any(|f| contains(&format!(":f {f}, :key "))) {
        true => Format::PorcupineKv,
        false => Format::Edn,
    }
}

fn holds(bytes: &[u8], text: &str) -> bool {
    find_word(bytes, text.as_bytes()).is_some()
}

fn first_line(text: &[u8]) -> &[u8] {
    text.split(|byte| matches!(byte, b'\n' | b'\r'))
        .next()
        .unwrap_or_default()
}

/// Whether a line is our header, possibly truncated.
fn is_header(line: &[u8]) -> bool {
    let Some(inner) = line.strip_prefix(b"{") else {
        return false;
    };
    let first = inner.trim_ascii_start();
    first.starts_with(b"\"format_version\"") || history::has_version(line)
}

/// Skips leading separator lines and comments.
fn skip_separators(text: &[u8]) -> &[u8] {
    let mut rest = text;
    // Other lines may be as long as the text.
    while let Some(b'-' | b'=' | b'/') = rest.first() {
        let line = first_line(rest);
        let skipped = match line.trim_ascii_end() {
            [rule @ (b'-' | b'='), more @ ..] => more.iter().all(|byte| byte == rule),
            other => other.starts_with(b"//"),
        };
        if !skipped {
            break;
        }
        rest = rest[line.len()..].trim_ascii_start();
    }
    rest
}

/// Whether a JSON object starts here, bare or as the first of an array: its first key is a text.
fn begins_object(text: &[u8]) -> bool {
    let item = match text {
        [b'[', rest @ ..] => rest.trim_ascii_start(),
        _ => text,
    };
    matches!(item, [b'{', rest @ ..] if rest.trim_ascii_start().first() == Some(&b'"'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn non_utf8_input_is_reported_with_a_remedy() {
        for (bytes, expected) in [
            (
                &b"\x1f\x8b\x08"[..],
                "this is compressed by gzip, not a text in UTF-8: gunzip it first",
            ),
            (b"\xff\xfe{\0", "this is UTF-16, "),
            (b"\xfe\xff\0{", "this is UTF-16, "),
            (b"{\0:\0", "this is UTF-16, "),
            (b"PK\x03\x04", "this is a zip archive, "),
        ] {
            for (format, _) in Format::ALL {
                let error = super::super::read_events(bytes, format).unwrap_err();
                assert!(error.to_string().starts_with(expected), "{error}");
            }
        }
        assert_eq!(detect_non_utf8(b"{:process 0}"), None);
    }

    #[test]
    fn formats_are_told_apart() {
        let long = format!(
            "{}INFO  jepsen.util - 4\t:invoke\t:read\tnil\n",
            "20:14:01 INFO  starting node\n".repeat(1000)
        );
        for (text, format) in [
            ("{\"format_version\":1}\n", Format::Ours),
            ("{ \"format_version\" : 1 }\r\n{\"index\":0", Format::Ours),
            ("{\"made_by\": \"x\", \"format_version\": 1}", Format::Ours),
            ("[{\"process\" : 0, \"type\": \"ok\"}]", Format::JepsenJson),
            (
                "[\n  {\n    \"f\": \"read\",\n \"type\": \"ok\"}]",
                Format::JepsenJson,
            ),
            ("{\n \"value\": 1, \"process\": 0}", Format::JepsenJson),
            ("[{:process 0, :type :ok, :f :read}]", Format::Edn),
            ("{:error \"{\", :process 0}", Format::Edn),
            ("#{1}", Format::Edn),
            ("", Format::Edn),
            (
                "{:process 9, :type :invoke, :f :put, :key \"0\", :value \"x\"}",
                Format::PorcupineKv,
            ),
            (&*long, Format::PorcupineEtcd),
            (
                "[main] INFO  jepsen.util - 4\t:invoke",
                Format::PorcupineEtcd,
            ),
            ("0\t:invoke\t:read\tnil\n", Format::JepsenText),
            (":nemesis  :info  :start  nil\n", Format::JepsenText),
            ("{:type :invoke :process 0 :f :read}\n", Format::Edn),
            (
                "[main] jepsen.core: Ready\n[jepsen worker 4] jepsen.util: 4\t:invoke\t:read\tnil",
                Format::JepsenText,
            ),
            ("w 0 1\n", Format::Awdit),
            ("=====\n-----\n\nr 0 1\n", Format::Awdit),
            ("---\nw(0,1,0,7)\n", Format::Plume),
            ("---\r\n---\n// x\n[x:=1]\n", Format::Dbcop),
            ("// a\n---\n[y==?]\n", Format::Dbcop),
            ("{\"format_version\":", Format::Ours),
            ("{\"format_version\":\"two\"}\n", Format::Ours),
            ("-1\n", Format::Edn),
        ] {
            assert_eq!(Format::detect(text.as_bytes()), format, "{text}");
            let marked = format!("\u{feff}{text}");
            assert_eq!(Format::detect(marked.as_bytes()), format, "{text}");
        }
    }
}
