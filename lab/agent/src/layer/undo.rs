//! The undo log that rolls a file back to its durable state. No I/O.
//!
//! ```text
//! durable   0 ───────────────────────── durable_bytes
//! changed      ▒▒▒▒▒      ▒▒▒                 ▒▒▒▒▒▒▒▒▒ grew
//! kept         old        old                 (nothing: it is cut off)
//! ```
//!
//! - A rollback restores the contents and length as of the last sync, plus later synchronous writes
//!   (`O_SYNC`, `O_DSYNC`).
//! - A range's old bytes are saved once, before its first change.
//! - A synchronous write beyond the durable length leaves zeros in the gap.

use std::collections::BTreeMap;

/// A disk writes this many bytes or none.
const SECTOR_BYTES: u64 = 512;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OldBytes {
    Bytes(Vec<u8>),
    /// A run of zeros of this length.
    Zeros(u64),
}

impl OldBytes {
    fn len(&self) -> u64 {
        match self {
            Self::Bytes(bytes) => bytes.len() as u64,
            Self::Zeros(count) => *count,
        }
    }

    fn memory_bytes(&self) -> u64 {
        match self {
            Self::Bytes(bytes) => bytes.len() as u64,
            Self::Zeros(_) => 0,
        }
    }

    /// The part from `from` on, of `length` bytes.
    fn part(&self, from: u64, length: u64) -> Self {
        match self {
            Self::Bytes(bytes) => {
                // The range is in memory, so it fits in `usize`.
                let (from, length) = (from as usize, length as usize);
                Self::Bytes(bytes[from..from + length].to_vec())
            }
            Self::Zeros(_) => Self::Zeros(length),
        }
    }
}

/// A file with changes that are not durable.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Undo {
    durable_bytes: u64,
    /// Old bytes by offset. The ranges are disjoint and end within `durable_bytes`.
    old: BTreeMap<u64, OldBytes>,
    memory_bytes: u64,
    /// The range of the last write that was not synchronous.
    last_write: (u64, u64),
}

impl Undo {
    /// An empty log for a fully durable file of this length.
    pub fn new(durable_bytes: u64) -> Self {
        Self {
            durable_bytes,
            old: BTreeMap::new(),
            memory_bytes: 0,
            last_write: (0, 0),
        }
    }

    /// The file's length after a rollback.
    pub fn durable_bytes(&self) -> u64 {
        self.durable_bytes
    }

    /// The ranges to restore, with their offsets.
    pub fn old(&self) -> impl Iterator<Item = (u64, &OldBytes)> {
        self.old.iter().map(|(at, old)| (*at, old))
    }

    /// How many bytes are to be put back.
    pub fn old_bytes(&self) -> u64 {
        self.old.values().map(OldBytes::len).sum()
    }

    pub fn memory_bytes(&self) -> u64 {
        self.memory_bytes
    }

    /// The parts of `from..to` that must still be saved before it is changed.
    pub fn missing(&self, from: u64, to: u64) -> Vec<(u64, u64)> {
        let to = to.min(self.durable_bytes);
        let mut missing = Vec::new();
        let mut next = from;
        for (at, old) in self.overlapping(from, to) {
            if next < at {
                missing.push((next, at));
            }
            next = next.max(at + old.len());
        }
        if next < to {
            missing.push((next, to));
        }
        missing
    }

    /// Saves the old bytes of a range that [`Undo::missing`] returned.
    pub fn keep(&mut self, at: u64, old: OldBytes) {
        if old.len() > 0 {
            self.memory_bytes += old.memory_bytes();
            self.old.insert(at, old);
        }
    }

    /// Records a synchronous write of `from..to`.
    pub fn record_sync_write(&mut self, from: u64, to: u64) {
        if from >= to {
            return;
        }
        let touched: Vec<u64> = self.overlapping(from, to).map(|(at, _)| at).collect();
        for at in touched {
            let Some(old) = self.old.remove(&at) else {
                continue;
            };
            let end = at + old.len();
            self.memory_bytes -= old.memory_bytes();
            if at < from {
                self.keep(at, old.part(0, from - at));
            }
            if end > to {
                self.keep(to, old.part(to - at, end - to));
            }
        }
        self.extend_durable(from);
        self.durable_bytes = self.durable_bytes.max(to);
    }

    pub fn record_write(&mut self, from: u64, to: u64) {
        self.last_write = (from, to);
    }

    /// Lets all changes survive up to the sector boundary in the middle of the last write, in a file that has
    /// `length` bytes now. Returns that offset, or `None` if the write crosses no boundary.
    pub fn tear(&mut self, length: u64) -> Option<u64> {
        let (from, to) = (self.last_write.0, self.last_write.1.min(length));
        let first = (from + 1).next_multiple_of(SECTOR_BYTES);
        let at = (from.midpoint(to) / SECTOR_BYTES * SECTOR_BYTES).max(first);
        (at < to).then(|| {
            self.record_sync_write(0, at);
            at
        })
    }

    /// Extends the durable length, filling the gap with zeros.
    pub fn extend_durable(&mut self, length: u64) {
        if length > self.durable_bytes {
            let gap = OldBytes::Zeros(length - self.durable_bytes);
            self.keep(self.durable_bytes, gap);
            self.durable_bytes = length;
        }
    }

    /// The saved ranges that overlap `from..to`, in order.
    fn overlapping(&self, from: u64, to: u64) -> impl Iterator<Item = (u64, &OldBytes)> {
        let before = self.old.range(..from).next_back();
        let before = before.filter(move |(at, old)| *at + old.len() > from);
        let within = (from < to).then(|| self.old.range(from..to));
        before
            .into_iter()
            .chain(within.into_iter().flatten())
            .map(|(at, old)| (*at, old))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// A file with its undo log, and a full copy of its durable state for comparison.
    struct Model {
        now: Vec<u8>,
        durable: Vec<u8>,
        undo: Option<Undo>,
    }

    impl Model {
        fn undo(&mut self) -> &mut Undo {
            let now = self.now.len() as u64;
            self.undo.get_or_insert_with(|| Undo::new(now))
        }

        fn keep(&mut self, from: usize, to: usize) {
            for (from, to) in self.undo().missing(from as u64, to as u64) {
                let old = self.now[from as usize..to as usize].to_vec();
                self.undo().keep(from, OldBytes::Bytes(old));
            }
        }

        fn apply(&mut self, step: &Step) {
            match *step {
                Step::Write(at, length, byte, at_once) => {
                    let (at, end) = (at, at + length);
                    if at_once && self.undo.is_none() {
                        self.undo();
                    }
                    if !at_once {
                        self.keep(at, end);
                    }
                    self.now.resize(self.now.len().max(end), 0);
                    self.now[at..end].fill(byte);
                    if at_once {
                        self.undo().record_sync_write(at as u64, end as u64);
                        if length > 0 {
                            self.durable.resize(self.durable.len().max(end), 0);
                            self.durable[at..end].fill(byte);
                        }
                    }
                }
                Step::Resize(length) => {
                    self.keep(length, self.now.len().max(length));
                    self.now.resize(length, 0);
                }
                Step::Sync => {
                    self.undo = None;
                    self.durable = self.now.clone();
                }
            }
        }

        fn back(&self) -> Vec<u8> {
            let Some(undo) = &self.undo else {
                return self.now.clone();
            };
            let mut back = self.now.clone();
            back.resize(undo.durable_bytes() as usize, 0);
            let mut end = 0;
            for (at, old) in undo.old() {
                assert!(at >= end, "they overlap");
                end = at + old.len();
                let place = &mut back[at as usize..end as usize];
                match old {
                    OldBytes::Bytes(bytes) => place.copy_from_slice(bytes),
                    OldBytes::Zeros(_) => place.fill(0),
                }
            }
            back
        }
    }

    #[derive(Clone, Debug)]
    enum Step {
        Write(usize, usize, u8, bool),
        Resize(usize),
        Sync,
    }

    fn step() -> impl Strategy<Value = Step> {
        prop_oneof![
            6 => (0..48_usize, 0..16_usize, 1..=255_u8, prop::bool::weighted(0.3))
                .prop_map(|(at, length, byte, at_once)| Step::Write(at, length, byte, at_once)),
            2 => (0..64_usize).prop_map(Step::Resize),
            1 => Just(Step::Sync),
        ]
    }

    proptest! {
        #[test]
        fn going_back_gives_what_was_durable(
            begin in prop::collection::vec(any::<u8>(), 0..48),
            steps in prop::collection::vec(step(), 0..40),
        ) {
            let mut model = Model { now: begin.clone(), durable: begin, undo: None };
            for step in &steps {
                model.apply(step);
                prop_assert_eq!(&model.back(), &model.durable, "{:?}", steps);
            }
        }
    }

    #[test]
    fn old_bytes_are_kept_once() {
        let mut undo = Undo::new(100);
        assert_eq!(undo.missing(10, 20), [(10, 20)]);
        undo.keep(10, OldBytes::Bytes(vec![1; 10]));
        assert_eq!(undo.missing(5, 30), [(5, 10), (20, 30)]);
        assert_eq!(undo.missing(12, 18), []);
        assert_eq!(undo.missing(90, 200), [(90, 100)]);
        assert_eq!(undo.missing(100, 200), []);
        assert_eq!((undo.old_bytes(), undo.memory_bytes()), (10, 10));
    }

    #[test]
    fn a_write_is_torn_only_at_a_sector_boundary_inside_it() {
        for (from, to, length, torn) in [
            (0, 2048, 2048, Some(1024)),
            (500, 520, 520, Some(512)),
            (512, 1024, 1024, None),
            (10, 500, 4096, None),
            (0, 2048, 100, None),
        ] {
            let mut undo = Undo::new(0);
            undo.record_write(from, to);
            assert_eq!(undo.tear(length), torn, "{from}..{to}");
            assert_eq!(undo.durable_bytes(), torn.unwrap_or(0));
        }
    }

    #[test]
    fn synchronous_writes_are_not_undone() {
        let mut undo = Undo::new(30);
        undo.keep(0, OldBytes::Bytes((0..30).collect()));
        undo.record_sync_write(10, 20);
        let kept: Vec<_> = undo.old().collect();
        assert_eq!(
            kept,
            [
                (0, &OldBytes::Bytes((0..10).collect())),
                (20, &OldBytes::Bytes((20..30).collect()))
            ]
        );
        undo.record_sync_write(40, 50);
        assert_eq!((undo.durable_bytes(), undo.memory_bytes()), (50, 20));
        assert_eq!(undo.old().last(), Some((30, &OldBytes::Zeros(10))));
    }
}
