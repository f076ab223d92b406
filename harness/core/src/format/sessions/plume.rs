//! Parses Plume's format on several threads and merges the pieces in file order.
//!
//! ```text
//! w(0,1,0,7)     key, value, session, transaction
//! ```
//!
//! Each line names its transaction, so a piece may start or end inside one. Transactions before a malformed
//! line are delivered before the error, as in a sequential read.

use std::{collections::HashSet, hash::BuildHasherDefault, ops::Range};

use super::{FormatError, KeyAccess, SessionParser, SessionTransaction};
use crate::{
    digits,
    fast::FastHasher,
    format::raw::CONSUMED_EVERY_BYTES,
    pieces::{self, PIECE_BYTES},
};

/// Files shorter than this are read by one thread.
const PARALLEL_FROM_BYTES: usize = 4 * 1024 * 1024;
/// Approximate size of a line.
const LINE_BYTES: usize = 24;
/// Transaction numbers below this are tracked in a bitmap.
const LISTED_NUMBERS: u64 = 1 << 28;

/// Consecutive lines of one transaction.
struct TransactionLines {
    session: u64,
    /// `None` for aborted lines, each of which counts as a transaction.
    number: Option<u64>,
    accesses: usize,
    /// Where its first line ends.
    end: usize,
}

struct PlumePiece {
    runs: Vec<TransactionLines>,
    accesses: Vec<KeyAccess>,
    /// The error in the line at which parsing stopped.
    error: Option<FormatError>,
    /// Parsing stopped at a truncated last line.
    torn: bool,
}

/// Whether a torn last line was left out.
pub(super) fn each_transaction(
    bytes: &[u8],
    threads: usize,
    each: &mut dyn FnMut(SessionTransaction<'_>),
    consumed: &mut dyn FnMut(usize),
) -> Result<bool, FormatError> {
    let all = 0..bytes.len();
    let pieces = pieces::count(&all, PIECE_BYTES);
    let parse_piece = |number| {
        let range = pieces::piece(bytes, &all, number, PIECE_BYTES);
        let end = range.end;
        (piece(bytes, range), end)
    };
    let mut joined = PieceMerger {
        bytes,
        each,
        current: None,
        accesses: Vec::new(),
        known: NumberSet::default(),
        torn: false,
    };
    let mut next = CONSUMED_EVERY_BYTES;
    let take = |(piece, until): (PlumePiece, usize)| -> Result<(), FormatError> {
        joined.take(piece)?;
        if until >= next {
            consumed(until);
            next = until + CONSUMED_EVERY_BYTES;
        }
        Ok(())
    };
    if threads < 2 || bytes.len() < PARALLEL_FROM_BYTES {
        (0..pieces).map(parse_piece).try_for_each(take)?;
    } else {
        pieces::map_ordered(pieces, threads - 1, parse_piece, take)?;
    }
    joined.finish();
    Ok(joined.torn)
}

fn piece(bytes: &[u8], range: Range<usize>) -> PlumePiece {
    let lines = range.len() / LINE_BYTES;
    let mut piece = PlumePiece {
        runs: Vec::with_capacity(lines / 4),
        accesses: Vec::with_capacity(lines),
        error: None,
        torn: false,
    };
    let mut lines = SessionParser::new(&bytes[..range.end], range.start);
    loop {
        // Try the fast path first; the slow path handles other lines and reports errors.
        while let Some((session, number, access, end)) = usual(lines.bytes, lines.at) {
            piece.push(session, Some(number), access, end);
            lines.at = end + 1;
        }
        let Some(first) = lines.next_line() else {
            break;
        };
        match line(&mut lines, first) {
            Ok((session, number, access)) => piece.push(session, number, access, lines.at),
            Err(error) => {
                // All pieces but the last one end with a line.
                piece.torn = lines.torn;
                piece.error = Some(error).filter(|_| !lines.torn);
                break;
            }
        }
    }
    piece
}

/// Fast path for a complete, committed line without spaces. Returns session, transaction, access and end.
#[inline]
fn usual(bytes: &[u8], start: usize) -> Option<(u64, u64, KeyAccess, usize)> {
    let (first, open) = (*bytes.get(start)?, *bytes.get(start + 1)?);
    let write = first == b'w';
    let is_access = write || first == b'r';
    if !is_access || open != b'(' {
        return None;
    }
    let mut at = start + 2;
    let mut numbers = [0_u64; 4];
    for (number, close) in numbers.iter_mut().zip([b',', b',', b',', b')']) {
        let (found, digits) = digits::leading(bytes, at)?;
        at += digits;
        if digits == 0 || *bytes.get(at)? != close {
            return None;
        }
        *number = found;
        at += 1;
    }
    if *bytes.get(at)? != b'\n' {
        return None;
    }
    let [key, value, session, number] = numbers;
    if write && value == 0 {
        return None;
    }
    let access = KeyAccess {
        write,
        key,
        value: (value != 0).then_some(value),
    };
    Some((session, number, access, at))
}

/// Returns session, transaction and access.
fn line(
    lines: &mut SessionParser<'_>,
    first: u8,
) -> Result<(u64, Option<u64>, KeyAccess), FormatError> {
    let write = match first {
        b'w' => true,
        b'r' => false,
        _ => return Err(lines.wrong("expected an operation that reads or writes")),
    };
    lines.at += 1;
    lines.expect(b'(')?;
    let key = lines.number()?;
    lines.expect(b',')?;
    let value = lines.number()?;
    lines.expect(b',')?;
    let session = lines.number()?;
    lines.expect(b',')?;
    let failed = lines.bytes.get(lines.at) == Some(&b'-');
    lines.at += usize::from(failed);
    let number = lines.number()?;
    lines.expect(b')')?;
    lines.end()?;
    if failed && number != 1 {
        return Err(lines.wrong("expected a transaction's number, or -1"));
    }
    if write && value == 0 {
        return Err(lines.wrong("0 is the initial value and cannot be written"));
    }
    let access = KeyAccess {
        write,
        key,
        value: (value != 0).then_some(value),
    };
    Ok((session, (!failed).then_some(number), access))
}

impl PlumePiece {
    fn push(&mut self, session: u64, number: Option<u64>, access: KeyAccess, end: usize) {
        self.accesses.push(access);
        match self.runs.last_mut() {
            Some(last) if number.is_some() && (last.session, last.number) == (session, number) => {
                last.accesses += 1;
            }
            _ => self.runs.push(TransactionLines {
                session,
                number,
                accesses: 1,
                end,
            }),
        }
    }
}

/// Merges parsed pieces into transactions.
struct PieceMerger<'a, 'e> {
    bytes: &'a [u8],
    each: &'e mut dyn FnMut(SessionTransaction<'_>),
    /// Session and number of the unfinished transaction.
    current: Option<(u64, u64)>,
    accesses: Vec<KeyAccess>,
    known: NumberSet,
    torn: bool,
}

/// A set of numbers, most of them small.
#[derive(Default)]
struct NumberSet {
    listed: Vec<u64>,
    others: HashSet<u64, BuildHasherDefault<FastHasher>>,
}

impl NumberSet {
    /// Whether it was not there before.
    fn insert(&mut self, number: u64) -> bool {
        if number >= LISTED_NUMBERS {
            return self.others.insert(number);
        }
        let (word, bit) = ((number / 64) as usize, 1 << (number % 64));
        if word >= self.listed.len() {
            self.listed.resize(word + 1, 0);
        }
        let fresh = self.listed[word] & bit == 0;
        self.listed[word] |= bit;
        fresh
    }
}

impl PieceMerger<'_, '_> {
    fn take(&mut self, piece: PlumePiece) -> Result<(), FormatError> {
        let mut rest = &piece.accesses[..];
        let last = piece.runs.len().saturating_sub(1);
        for (index, run) in piece.runs.iter().enumerate() {
            let (own, behind) = rest.split_at(run.accesses);
            rest = behind;
            let this = run.number.map(|number| (run.session, number));
            if this.is_none() || self.current != this {
                self.finish();
                if let Some((_, number)) = this
                    && !self.known.insert(number)
                {
                    return Err(FormatError::at(
                        self.bytes,
                        run.end,
                        "the lines of this transaction are not contiguous, or belong to two sessions",
                    ));
                }
                // Only the last transaction can continue in the next piece.
                self.current = this.filter(|_| index == last);
            }
            if self.current.is_some() {
                self.accesses.extend_from_slice(own);
            } else {
                (self.each)(SessionTransaction {
                    session: run.session,
                    committed: this.is_some(),
                    accesses: own,
                });
            }
        }
        self.torn |= piece.torn;
        piece.error.map_or(Ok(()), Err)
    }

    /// Delivers the unfinished transaction, if any.
    fn finish(&mut self) {
        if let Some((session, _)) = self.current.take() {
            (self.each)(SessionTransaction {
                session,
                committed: true,
                accesses: &self.accesses,
            });
        }
        self.accesses.clear();
    }
}
