//! Large histories of simple values, read straight from bytes into rows of 40 bytes, without a tree of
//! values.
//!
//! Supports the values of registers and key-value stores: null, integers, strings, pairs of them, and
//! `[key, [old, new]]`.
//! - Unsupported, malformed or unpaired input returns `None`. The caller then uses [`crate::format::read`],
//!   which reports errors with line and column. Both readers agree on every history that both accept.
//! - Positions count events in file order, from 1.
//! - Strings are interned without copying.
//! - Input is read sequentially, so consumed pages can be released ([`CompactOptions::release`]).
//!
//! ```text
//! {"index":7,…,"process":3,"type":"invoke","f":"write","value":[4,9]}   row: call 8, ret 12, f write,
//! {"index":11,…,"process":3,"type":"ok","f":"write","value":[4,9]}           ok, pair, atoms 4 and 9
//! ```

mod cursor;
mod line;
mod pair;
mod select;

use std::ops::Range;

use crate::{
    format::Format,
    history::Outcome,
    pieces::{self, PIECE_BYTES},
};

pub use select::select;

use line::{EventLines, RawEvent};
use pair::Pairer;

/// Approximate size of an event in our format.
const EVENT_BYTES: usize = 80;
/// Consumed input is released in steps of this size.
const RELEASE_BYTES: usize = 1024 * 1024;
/// Histories shorter than this are read by one thread.
const PARALLEL_FROM_BYTES: usize = 2 * 1024 * 1024;

/// The completion position of an indeterminate operation.
pub const NEVER: u32 = u32::MAX;

/// Null, an integer or an interned string, in 64 bits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Atom(u64);

const TAG_BITS: u32 = 2;
const TAG_INTEGER: u64 = 1;
const TAG_TEXT: u64 = 2;
/// Whole numbers beyond this do not fit.
const INTEGER_LIMIT: i64 = 1 << 60;

impl Atom {
    pub const NULL: Self = Self(0);

    /// Returns `None` if the integer is too large.
    pub fn integer(number: i64) -> Option<Self> {
        (number.abs() < INTEGER_LIMIT).then_some(Self(((number as u64) << TAG_BITS) | TAG_INTEGER))
    }

    /// The interned string with this id.
    pub fn text(id: u32) -> Self {
        Self((u64::from(id) << TAG_BITS) | TAG_TEXT)
    }

    pub fn as_integer(self) -> Option<i64> {
        (self.0 & 3 == TAG_INTEGER).then_some((self.0 as i64) >> TAG_BITS)
    }

    /// The id of the interned string, if this is one.
    pub fn as_text(self) -> Option<usize> {
        (self.0 & 3 == TAG_TEXT).then_some((self.0 >> TAG_BITS) as usize)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AtomShape {
    /// `a`.
    Single,
    /// `[a, b]`.
    Pair,
    /// `[a, [b, c]]`.
    Nested,
    /// Anything else.
    Odd,
}

/// One client's operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CompactRow {
    /// Position of its invocation.
    pub call: u32,
    /// Position of its completion, ok or fail; [`NEVER`] for an outcome that is not known.
    pub ret: u32,
    /// Index into [`Compact::names`].
    pub f: u8,
    pub outcome: Outcome,
    /// The shape of `atoms`.
    pub shape: AtomShape,
    /// Flags: [`CompactRow::PAIR`], [`CompactRow::NULL_VALUE`], [`CompactRow::OTHER_KEY`], [`CompactRow::OBSERVED`],
    /// [`CompactRow::OTHER_VALUE`].
    pub bits: u8,
    /// The argument, or the result if the operation is `ok` and in [`CompactOptions::observers`].
    pub atoms: [Atom; 3],
}

impl CompactRow {
    /// Its argument was an array of two.
    pub const PAIR: u8 = 1;
    /// The second element of the argument was null.
    pub const NULL_VALUE: u8 = 2;
    /// The result is not `[key, …]` with the argument's key.
    pub const OTHER_KEY: u8 = 4;
    /// It failed with one of [`CompactOptions::observing`].
    pub const OBSERVED: u8 = 8;
    /// It is not an observer, and ended `ok` with a value that is neither null nor its argument.
    pub const OTHER_VALUE: u8 = 16;

    pub fn has(&self, bit: u8) -> bool {
        self.bits & bit != 0
    }
}

#[derive(Debug)]
pub struct Compact<'a> {
    /// Operations in the order of their invocations.
    pub rows: Vec<CompactRow>,
    /// Kinds of operations.
    pub names: Vec<&'a str>,
    /// Interned strings by id.
    pub texts: Vec<&'a str>,
    /// Number of events of all kinds.
    pub event_count: u32,
    /// Parser warnings for the user.
    pub remarks: Vec<String>,
}

pub struct CompactOptions<'a> {
    /// Kinds of operations that are left out.
    pub ignore: &'a [String],
    /// Kinds of operations whose result counts, not their argument.
    pub observers: &'a [&'a str],
    /// Error kinds of failures that count as observations.
    pub observing: &'a [String],
    /// Parser threads in addition to the calling thread.
    pub threads: usize,
    /// Called with byte ranges that have been consumed.
    pub release: &'a (dyn Fn(Range<usize>) + Sync),
}

/// Reads a history of simple values. Returns `None` for unsupported or malformed input.
pub fn read<'a>(
    bytes: &'a [u8],
    format: Format,
    reading: &CompactOptions<'_>,
) -> Option<Compact<'a>> {
    let lines = EventLines::new(bytes, format, reading)?;
    let mut pairer = Pairer::new(bytes, reading);
    let mut released = PageReleaser::new(reading);
    if reading.threads == 0 || bytes.len() < PARALLEL_FROM_BYTES {
        for number in 0..lines.piece_count(PIECE_BYTES) {
            let piece = lines.piece(number, PIECE_BYTES);
            lines.each(piece.clone(), &mut |raw| pairer.push(&raw))?;
            released.until(piece.end);
        }
    } else {
        parallel(&lines, reading, &mut pairer, &mut released)?;
    }
    let mut compact = pairer.finish()?;
    compact.remarks.extend(lines.remarks());
    Some(compact)
}

/// Releases consumed input in batches.
struct PageReleaser<'a, 'r> {
    reading: &'a CompactOptions<'r>,
    from: usize,
}

impl<'a, 'r> PageReleaser<'a, 'r> {
    fn new(reading: &'a CompactOptions<'r>) -> Self {
        Self { reading, from: 0 }
    }

    /// Marks the input up to `end` as consumed.
    fn until(&mut self, end: usize) {
        if end >= self.from + RELEASE_BYTES {
            (self.reading.release)(self.from..end);
            self.from = end;
        }
    }
}

/// Parses pieces on several threads and pairs their events in file order.
fn parallel(
    lines: &EventLines<'_>,
    reading: &CompactOptions<'_>,
    pairer: &mut Pairer<'_>,
    released: &mut PageReleaser<'_, '_>,
) -> Option<()> {
    let make = |number| {
        let piece = lines.piece(number, PIECE_BYTES);
        let mut found = Vec::with_capacity(piece.len() / EVENT_BYTES);
        let whole = lines.each(piece.clone(), &mut |raw| {
            found.push(raw);
            Some(())
        });
        whole.map(|()| (found, piece.end))
    };
    let mut pair = |made: Option<(Vec<RawEvent>, usize)>| {
        let (raws, end) = made?;
        raws.iter().try_for_each(|raw| pairer.push(raw))?;
        released.until(end);
        Some(())
    };
    let pieces = lines.piece_count(PIECE_BYTES);
    pieces::map_ordered(pieces, reading.threads, make, |made| pair(made).ok_or(())).ok()
}
