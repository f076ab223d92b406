//! Parses the usual shapes of a transaction's steps straight from text, for [`super::take`].

use std::ops::Range;

use harness_core::format::{Cursor, raw::ValueText};

use super::{
    atoms::{Atoms, ValueAtom},
    builder::TxnBuilder,
    input::DataType,
};

/// A step parsed by the fast path.
#[derive(Clone, Copy)]
enum ParsedStep {
    Write {
        key: ValueAtom,
        element: ValueAtom,
    },
    Read {
        key: ValueAtom,
        value: ValueAtom,
    },
    ReadNull {
        key: ValueAtom,
    },
    ReadList {
        key: ValueAtom,
        start: usize,
        end: usize,
    },
}

/// What a request and its reply have in common: a step's key, and the value if it writes.
pub(super) type StepOutline = (ValueAtom, Option<ValueAtom>);

#[derive(Default)]
pub(super) struct ParsedSteps {
    steps: Vec<ParsedStep>,
    /// The results of all list reads, concatenated.
    elements: Vec<ValueAtom>,
}

impl ParsedSteps {
    pub fn clear(&mut self) {
        self.steps.clear();
        self.elements.clear();
    }

    /// Drops the steps from `from` on, with their elements.
    pub fn cut(&mut self, from: usize) {
        let mut forgotten = self.steps.drain(from..);
        let lists = forgotten.find_map(|step| match step {
            ParsedStep::ReadList { start, .. } => Some(start),
            _ => None,
        });
        drop(forgotten);
        self.elements.truncate(lists.unwrap_or(usize::MAX));
    }

    /// Translates all atoms to another intern table.
    pub fn rename(&mut self, known: &[ValueAtom]) {
        for element in &mut self.elements {
            *element = element.renamed(known);
        }
        for step in &mut self.steps {
            match step {
                ParsedStep::Write {
                    key,
                    element: value,
                }
                | ParsedStep::Read { key, value } => {
                    *key = key.renamed(known);
                    *value = value.renamed(known);
                }
                ParsedStep::ReadNull { key } | ParsedStep::ReadList { key, .. } => {
                    *key = key.renamed(known)
                }
            }
        }
    }

    pub fn outline(&self, range: Range<usize>) -> impl Iterator<Item = StepOutline> {
        self.steps[range].iter().map(|step| match *step {
            ParsedStep::Write { key, element } => (key, Some(element)),
            ParsedStep::Read { key, .. }
            | ParsedStep::ReadNull { key }
            | ParsedStep::ReadList { key, .. } => (key, None),
        })
    }

    /// Adds steps to the builder. Reads are dropped unless `answered`.
    pub fn put(&self, range: Range<usize>, builder: &mut TxnBuilder, txn: u32, answered: bool) {
        builder.open_steps(txn);
        for step in &self.steps[range] {
            match *step {
                ParsedStep::Write { key, element } => builder.write(key, element),
                _ if !answered => {}
                ParsedStep::Read { key, value } => builder.read(key, value),
                ParsedStep::ReadNull { key } => builder.read_list(key, None),
                ParsedStep::ReadList { key, start, end } => {
                    builder.read_list(key, Some(&self.elements[start..end]));
                }
            }
        }
        builder.close_steps(txn);
    }

    /// The fast path: appends the steps and returns their range. `None` if the text needs the general parser.
    pub fn read(
        &mut self,
        text: &ValueText<'_>,
        shape: DataType,
        atoms: &mut Atoms,
    ) -> Option<Range<usize>> {
        let (steps, elements) = (self.steps.len(), self.elements.len());
        let read = self.add(text, shape, atoms);
        if read.is_none() {
            self.steps.truncate(steps);
            self.elements.truncate(elements);
        }
        read.map(|()| steps..self.steps.len())
    }

    fn add(&mut self, text: &ValueText<'_>, shape: DataType, atoms: &mut Atoms) -> Option<()> {
        let mut cursor = text.cursor();
        cursor.eat(b'[')?;
        let mut first = true;
        while cursor.next_item(first, b']')? {
            first = false;
            // A step has exactly three items: its name, its key and its value.
            cursor.eat(b'[')?;
            if !cursor.next_item(true, b']')? {
                return None;
            }
            let name = cursor.name()?;
            if !cursor.next_item(false, b']')? {
                return None;
            }
            let key = atoms.read(&mut cursor)?;
            if !cursor.next_item(false, b']')? {
                return None;
            }
            let step = match (name, shape) {
                (b"append", DataType::Lists) | (b"w", DataType::Registers) => {
                    let element = atoms.read(&mut cursor)?;
                    (element != ValueAtom::NULL).then_some(ParsedStep::Write { key, element })?
                }
                (b"r", DataType::Registers) => ParsedStep::Read {
                    key,
                    value: atoms.read(&mut cursor)?,
                },
                (b"r", DataType::Lists) if cursor.peek() == Some(b'[') => {
                    let start = self.elements.len();
                    self.list(&mut cursor, atoms)?;
                    ParsedStep::ReadList {
                        key,
                        start,
                        end: self.elements.len(),
                    }
                }
                (b"r", DataType::Lists) => {
                    cursor.null()?;
                    ParsedStep::ReadNull { key }
                }
                _ => return None,
            };
            self.steps.push(step);
            if cursor.next_item(false, b']')? {
                return None;
            }
        }
        text.is_over(&cursor).then_some(())
    }

    fn list(&mut self, cursor: &mut Cursor<'_>, atoms: &mut Atoms) -> Option<()> {
        cursor.eat(b'[')?;
        let mut first = true;
        while cursor.next_item(first, b']')? {
            first = false;
            self.elements.push(atoms.read(cursor)?);
        }
        Some(())
    }
}
