//! Fast path for error-free client events exactly as the harness writes them. Scans eight bytes at a time.
//!
//! The general line parser gives the same result for every line accepted here, and handles all other lines.
//!
//! ```text
//! {"index":7,"time_ns":52,"process":3,"node":"n1","type":"invoke","f":"write","value":[4,9]}
//! ```

use super::{RawEvent, uninterned};
use crate::{
    compact::{Atom, AtomShape, cursor::ByteSpan},
    digits::{self, EVERY, HIGH_BITS, first},
    event::EventType,
};

/// Parses the line at `start`, including its newline.
#[inline]
pub(super) fn event(bytes: &[u8], start: usize) -> Option<RawEvent> {
    let mut line = LineParser { bytes, at: start };
    line.literal(b"{\"index\":")?;
    let index = line.number()?;
    line.literal(b",\"time_ns\":")?;
    line.number()?;
    line.literal(b",\"process\":")?;
    let process = line.number()?;
    if line.literal(b",\"node\":").is_some() {
        line.quoted()?;
    }
    line.literal(b",\"type\":\"")?;
    let kind = if line.literal(b"invoke\",").is_some() {
        EventType::Invoke
    } else if line.literal(b"ok\",").is_some() {
        EventType::Ok
    } else if line.literal(b"info\",").is_some() {
        EventType::Info
    } else {
        return None;
    };
    line.literal(b"\"f\":")?;
    let f = line.quoted()?;
    line.literal(b",\"value\":")?;
    let (shape, atoms) = line.value()?;
    line.literal(b"}\n")?;
    Some(RawEvent {
        process,
        index,
        kind,
        has_time: true,
        f,
        shape,
        atoms,
        observed: false,
        start,
        end: line.at,
    })
}

struct LineParser<'a> {
    bytes: &'a [u8],
    at: usize,
}

impl LineParser<'_> {
    #[inline(always)]
    fn literal<const N: usize>(&mut self, text: &[u8; N]) -> Option<()> {
        let rest = self.bytes.get(self.at..)?;
        (rest.first_chunk::<N>()? == text).then(|| self.at += N)
    }

    /// Parses an unsigned integer of up to 15 digits. The caller checks the next byte.
    #[inline(always)]
    fn number(&mut self) -> Option<u64> {
        let (number, digits) = digits::leading(self.bytes, self.at)?;
        let padded = digits > 1 && self.bytes[self.at] == b'0';
        (digits > 0 && !padded).then(|| self.at += digits)?;
        Some(number)
    }

    /// A quoted string without escapes and control characters.
    #[inline(always)]
    fn quoted(&mut self) -> Option<ByteSpan> {
        self.literal(b"\"")?;
        let start = self.at;
        loop {
            let word = digits::word(self.bytes, self.at)?;
            let ends = zeros(word ^ (EVERY * u64::from(b'"')))
                | zeros(word ^ (EVERY * u64::from(b'\\')))
                | (word.wrapping_sub(EVERY * 0x20) & !word & HIGH_BITS);
            self.at += first(ends);
            if ends != 0 {
                break;
            }
        }
        let len = u32::try_from(self.at - start).ok()?;
        self.literal(b"\"")?;
        Some(ByteSpan { start, len })
    }

    #[inline(always)]
    fn atom(&mut self) -> Option<Atom> {
        match self.bytes.get(self.at)? {
            b'0'..=b'9' => Atom::integer(i64::try_from(self.number()?).ok()?),
            b'"' => uninterned(self.quoted()?),
            _ => self.literal(b"null").map(|()| Atom::NULL),
        }
    }

    /// `a`, `[a,b]` or `[a,[b,c]]`.
    #[inline(always)]
    fn value(&mut self) -> Option<(AtomShape, [Atom; 3])> {
        if self.literal(b"[").is_none() {
            return Some((AtomShape::Single, [self.atom()?, Atom::NULL, Atom::NULL]));
        }
        let first = self.atom()?;
        self.literal(b",")?;
        if self.literal(b"[").is_none() {
            let second = self.atom()?;
            self.literal(b"]")?;
            return Some((AtomShape::Pair, [first, second, Atom::NULL]));
        }
        let second = self.atom()?;
        self.literal(b",")?;
        let third = self.atom()?;
        self.literal(b"]]")?;
        Some((AtomShape::Nested, [first, second, third]))
    }
}

/// Sets the high bit of each zero byte. Exact only up to the first zero byte.
fn zeros(word: u64) -> u64 {
    word.wrapping_sub(EVERY) & !word & HIGH_BITS
}

#[cfg(test)]
mod tests {
    use rand::Rng;

    use super::{
        super::{EventLines, one_line},
        *,
    };
    use crate::{compact::cursor::ByteCursor, format::Format, seed::Seed};

    /// Parses a line with the general parser.
    fn parse_general(bytes: &[u8]) -> Option<RawEvent> {
        let lines = EventLines {
            bytes,
            format: Format::Ours,
            observing: &[],
            range: 0..bytes.len(),
            remark: None,
        };
        let mut raw = RawEvent::starting_at(0);
        let mut cursor = ByteCursor { bytes, at: 0 };
        lines.json(&mut cursor, &mut raw, true)?;
        one_line(&cursor, 0)?;
        raw.end = cursor.at + 1;
        Some(raw)
    }

    const NUMBERS: [&str; 12] = [
        "0",
        "7",
        "10",
        "12345678",
        "123456789012345",
        "1234567890123456",
        "123456789012345678",
        "1234567890123456789",
        "007",
        "-3",
        "1.5",
        "1e3",
    ];
    const TEXTS: [&str; 8] = [
        "\"\"",
        "\"n1\"",
        "\"write\"",
        "\"a text over several words\"",
        "\"\u{e4}\u{20ac}\"",
        "\"a\\nb\"",
        "\"a\tb\"",
        "null",
    ];

    #[test]
    fn fast_path_agrees_with_general_parser() {
        let (mut whole, mut damaged) = (0, 0);
        for seed in 0..60_000 {
            let mut rng = Seed(seed).stream("written").draw(0);
            let mut any = |from: &[&str], usual: usize| {
                let limit = if rng.random_range(0..8) == 0 {
                    from.len()
                } else {
                    usual
                };
                from[rng.random_range(0..limit)].to_owned()
            };
            let atom = [
                any(&NUMBERS, 5),
                any(&NUMBERS, 5),
                any(&TEXTS, 5),
                "null".to_owned(),
            ];
            let node = any(&["", ",\"node\":\"n1\"", ",\"node\":null"], 2);
            let kind = any(&["invoke", "ok", "info", "fail", "oks"], 3);
            let [a, b, c, d] = &atom;
            let values = [
                a.clone(),
                c.clone(),
                format!("[{a},{b}]"),
                format!("[{c},{a}]"),
                format!("[{a},{d}]"),
                format!("[{a},[{b},{c}]]"),
                format!("[{a},{b},{c}]"),
                format!("[[{a}],{b}]"),
                format!("[{a}, {b}]"),
                format!("[{a}]"),
                "[]".to_owned(),
                "true".to_owned(),
            ];
            let value = any(&values.each_ref().map(String::as_str), 6);
            let line = format!(
                "{{\"index\":{},\"time_ns\":{},\"process\":{}{node},\"type\":\"{kind}\",\"f\":{},\"value\":{value}}}\n",
                any(&NUMBERS, 5),
                any(&NUMBERS, 5),
                any(&NUMBERS, 5),
                any(&TEXTS, 5),
            );
            let mut line = line.into_bytes();
            let harm = seed % 2 == 1;
            if harm {
                let position = rng.random_range(0..line.len());
                let byte = b" \"\\,:[]{}09-.n\n\t\xff"[rng.random_range(0..17)];
                match rng.random_range(0..3) {
                    0 => line[position] = byte,
                    1 => line.insert(position, byte),
                    _ => drop(line.remove(position)),
                }
            }
            // More follows in a file: the reader looks ahead.
            line.extend_from_slice(b"{\"index\":");
            let Some(taken) = event(&line, 0) else {
                continue;
            };
            *if harm { &mut damaged } else { &mut whole } += 1;
            let shown = String::from_utf8_lossy(&line);
            let general = parse_general(&line);
            assert_eq!(
                format!("{:?}", Some(taken)),
                format!("{general:?}"),
                "{shown}"
            );
        }
        assert!(whole > 10_000 && damaged > 300, "{whole} {damaged}");
    }
}
