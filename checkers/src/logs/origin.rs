//! What crashed inside a process that runs on: the Erlang supervisor that gave up, or the class of an exception.

use std::sync::LazyLock;

use regex::bytes::Regex;

use super::patterns::{SUPERVISOR_GAVE_UP, UNCAUGHT_EXCEPTION};

/// A report of several lines names the supervisor, then the context, then the reason.
const REPORT_LINES: usize = 4;
/// Parts of the names of supervisors that serve one client, as in `rabbit_channel_sup` and `ranch_conns_sup`.
const OF_CONNECTIONS: [&str; 4] = ["connection", "conns", "channel", "session"];

/// The name follows a pid or `local`.
static SUPERVISOR: LazyLock<Option<Regex>> =
    LazyLock::new(|| Regex::new(r"(?i-u)supervisor:? +\{[^,}]{1,80}, ?'?([\w.]{1,100})").ok());
static EXCEPTION: LazyLock<Option<Regex>> =
    LazyLock::new(|| Regex::new(r#"(?-u)in thread "[^"]*" ([\w.$]{1,200})"#).ok());
/// A logger puts Java's exception at the start of the next line. asyncio describes its task there.
static LOGGED_EXCEPTION: LazyLock<Option<Regex>> = LazyLock::new(|| {
    Regex::new(
        r"(?-u)^([a-z][\w$]*(?:\.[\w$]+){1,20})(?::|\s*$)|^future: .* exception=(\w{1,100})\(",
    )
    .ok()
});

/// The origin of the error of this kind in `line`. `before` is the log up to that line, and `after` the rest.
pub(super) fn origin(kind: &str, before: &[u8], line: &[u8], after: &[u8]) -> Option<String> {
    match named_until(kind, before, line) {
        None if kind == UNCAUGHT_EXCEPTION => logged_exception(after),
        named => named,
    }
}

fn logged_exception(after: &[u8]) -> Option<String> {
    let next_line = after.split(|byte| *byte == b'\n').next()?;
    let found = LOGGED_EXCEPTION.as_ref()?.captures(next_line)?;
    let class = found.get(1).or(found.get(2))?;
    Some(String::from_utf8_lossy(class.as_bytes()).into_owned())
}

/// The origin, if the line or one just before it names that.
fn named_until(kind: &str, before: &[u8], line: &[u8]) -> Option<String> {
    let (pattern, earlier_lines) = match kind {
        SUPERVISOR_GAVE_UP => (SUPERVISOR.as_ref()?, REPORT_LINES),
        UNCAUGHT_EXCEPTION => (EXCEPTION.as_ref()?, 0),
        _ => return None,
    };
    let earlier = before.rsplit(|byte| *byte == b'\n').take(earlier_lines);
    let mut lines = std::iter::once(line).chain(earlier);
    let found = lines.find_map(|line| pattern.captures(line))?;
    Some(String::from_utf8_lossy(&found[1]).into_owned())
}

/// The supervisor of a connection allows no restart, so it gives up at the first error, such as a timeout during a
/// partition. The client then connects again, and nothing stays broken.
pub(super) fn ends_only_a_connection(kind: &str, origin: &str) -> bool {
    kind == SUPERVISOR_GAVE_UP && OF_CONNECTIONS.iter().any(|part| origin.contains(part))
}
