//! Pairs invocations and completions into rows, and interns strings and operation names.

use std::collections::HashMap;

use super::{
    Atom, AtomShape, Compact, CompactOptions, CompactRow, NEVER,
    cursor::ByteSpan,
    line::{NEMESIS, NO_INDEX, RawEvent, piece},
};
use crate::{event::EventType, fast::FastMap, history::Outcome};

/// Processes below this number are stored in a vector, others in a map.
const LISTED_PROCESSES: u64 = 1 << 22;
const NAMES_LIMIT: usize = 250;
const NO_ROW: u32 = u32::MAX;
/// Marks a process whose pending operation is ignored.
const IGNORED: u32 = u32::MAX - 1;

#[derive(Default)]
pub(super) struct Pairer<'a> {
    bytes: &'a [u8],
    ignore: Vec<Vec<u8>>,
    observers: Vec<Vec<u8>>,
    rows: Vec<CompactRow>,
    names: Vec<&'a str>,
    observer: Vec<bool>,
    texts: Vec<&'a str>,
    ids: FastMap<&'a [u8], u32>,
    listed: Vec<u32>,
    others: HashMap<u64, u32>,
    events: u32,
    last_index: Option<u64>,
    without_time: u64,
}

impl<'a> Pairer<'a> {
    pub fn new(bytes: &'a [u8], reading: &CompactOptions<'_>) -> Self {
        Self {
            bytes,
            ignore: reading
                .ignore
                .iter()
                .map(|name| name.clone().into_bytes())
                .collect(),
            observers: reading
                .observers
                .iter()
                .map(|name| name.as_bytes().to_vec())
                .collect(),
            // Untouched capacity costs no memory and avoids reallocation.
            rows: Vec::with_capacity(bytes.len() / (2 * super::EVENT_BYTES)),
            ..Self::default()
        }
    }

    /// The next event. None if it does not pair up or its index does not grow.
    pub fn push(&mut self, raw: &RawEvent) -> Option<()> {
        self.events = self
            .events
            .checked_add(1)
            .filter(|events| *events < IGNORED)?;
        let after = self.last_index.map_or(0, |last| last + 1);
        let index = if raw.index == NO_INDEX {
            after
        } else {
            raw.index
        };
        if index < after {
            return None;
        }
        self.last_index = Some(index);
        self.without_time += u64::from(!raw.has_time);
        if raw.process == NEMESIS {
            return Some(());
        }
        if raw.kind == EventType::Invoke {
            self.invoke(raw)
        } else {
            self.complete(raw)
        }
    }

    fn invoke(&mut self, raw: &RawEvent) -> Option<()> {
        let row = u32::try_from(self.rows.len()).ok()?;
        let ignored = self.ignore.iter().any(|name| name == raw.f.of(self.bytes));
        let open = self.open(raw.process);
        if *open != NO_ROW {
            return None;
        }
        if ignored {
            *open = IGNORED;
            return Some(());
        }
        *open = row;
        let atoms = self.numbered(raw)?;
        let bits = match raw.shape {
            AtomShape::Pair if atoms[1] == Atom::NULL => CompactRow::PAIR | CompactRow::NULL_VALUE,
            AtomShape::Pair | AtomShape::Nested => CompactRow::PAIR,
            AtomShape::Single | AtomShape::Odd => 0,
        };
        let f = self.name(raw.f)?;
        self.rows.push(CompactRow {
            call: self.events,
            ret: NEVER,
            f,
            outcome: Outcome::Info,
            shape: raw.shape,
            bits,
            atoms,
        });
        Some(())
    }

    fn complete(&mut self, raw: &RawEvent) -> Option<()> {
        let row = std::mem::replace(self.open(raw.process), NO_ROW);
        if row == IGNORED {
            return Some(());
        }
        let index = row as usize;
        let observes = self.observer[self.rows.get(index)?.f as usize];
        let result = if raw.kind == EventType::Ok {
            Some(self.numbered(raw)?)
        } else {
            None
        };
        let row = &mut self.rows[index];
        match raw.kind {
            EventType::Ok => row.outcome = Outcome::Ok,
            EventType::Fail => row.outcome = Outcome::Fail,
            // An indeterminate operation may take effect after its completion.
            EventType::Info | EventType::Invoke => return Some(()),
        }
        row.ret = self.events;
        if raw.observed {
            row.bits |= CompactRow::OBSERVED;
        }
        let Some(result) = result else {
            return Some(());
        };
        if observes {
            let same = row.has(CompactRow::PAIR)
                && matches!(raw.shape, AtomShape::Pair | AtomShape::Nested)
                && row.atoms[0] == result[0];
            if !same {
                row.bits |= CompactRow::OTHER_KEY;
            }
            row.shape = raw.shape;
            row.atoms = result;
        } else if (raw.shape, result) != (row.shape, row.atoms)
            && (raw.shape, result[0]) != (AtomShape::Single, Atom::NULL)
        {
            row.bits |= CompactRow::OTHER_VALUE;
        }
        Some(())
    }

    fn open(&mut self, process: u64) -> &mut u32 {
        if process >= LISTED_PROCESSES {
            return self.others.entry(process).or_insert(NO_ROW);
        }
        let index = process as usize;
        if index >= self.listed.len() {
            self.listed.resize(index + 1, NO_ROW);
        }
        &mut self.listed[index]
    }

    fn name(&mut self, name: ByteSpan) -> Option<u8> {
        let bytes = name.of(self.bytes);
        let known = self
            .names
            .iter()
            .position(|known| known.as_bytes() == bytes);
        let number = match known {
            Some(number) => number,
            None if self.names.len() >= NAMES_LIMIT => return None,
            None => {
                self.names.push(std::str::from_utf8(bytes).ok()?);
                self.observer
                    .push(self.observers.iter().any(|name| name == bytes));
                self.names.len() - 1
            }
        };
        u8::try_from(number).ok()
    }

    fn numbered(&mut self, raw: &RawEvent) -> Option<[Atom; 3]> {
        let mut atoms = raw.atoms;
        for atom in &mut atoms {
            if let Some(piece) = piece(*atom) {
                let bytes = piece.of(self.bytes);
                let id = match self.ids.get(bytes) {
                    Some(id) => *id,
                    None => {
                        let id = u32::try_from(self.texts.len()).ok()?;
                        self.texts.push(std::str::from_utf8(bytes).ok()?);
                        self.ids.insert(bytes, id);
                        id
                    }
                };
                *atom = Atom::text(id);
            }
        }
        Some(atoms)
    }

    pub fn finish(mut self) -> Option<Compact<'a>> {
        if self.events == 0 {
            return None;
        }
        self.rows.shrink_to_fit();
        let mut remarks = Vec::new();
        if self.without_time > 0 {
            remarks.push(crate::format::assemble::without_time(
                self.without_time,
                self.events.into(),
            ));
        }
        Some(Compact {
            rows: self.rows,
            names: self.names,
            texts: self.texts,
            event_count: self.events,
            remarks,
        })
    }
}
