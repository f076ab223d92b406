//! The lines of Go's table. Each function has two pc tables: one gives the file of each instruction, and one its line.
//! For inlined code, both give the place in the function that was inlined.
//!
//! An instruction with the number of a line may run although that line does not. The compiler reloads a variable above
//! the branch that needs it, and computes both sides of a short `if`. But it never calls, branches or stores for a line
//! that is not reached. So within each function, a line gets only the sites with its best [`Evidence`].

use std::{collections::HashMap, ops::Range};

use super::{
    GoFunctionTable, MAX_STEPS, PAIR_BYTES,
    instructions::{InstructionKind, decode},
    locate, u32_at, varint,
};
use crate::symbols::{
    elf::Elf,
    lines::{LineProof, LineRow},
};

/// Offsets in a function's descriptor.
const FILE_TABLE_AT: usize = 20;
const LINE_TABLE_AT: usize = 24;
const UNIT_AT: usize = 32;
/// How far the code after an instruction is searched for the condition that it was moved above.
const MAX_LOOKAHEAD_INSTRUCTIONS: usize = 64;

/// What an instruction that has run says about its line, the weakest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Evidence {
    Nothing,
    ConstantOrJump,
    Computation,
    Effect,
}

impl Evidence {
    fn proof(self) -> LineProof {
        match self {
            Self::Nothing => LineProof::None,
            Self::ConstantOrJump => LineProof::Weak,
            Self::Computation | Self::Effect => LineProof::Sound,
        }
    }
}

/// Bytes of code, counted from the function's entry, for which a pc table has one value.
struct Stretch {
    bytes: Range<u64>,
    value: u32,
}

/// Passes the sites of each line in a wanted file to `add`. Without Go's table, there are none.
pub(in crate::symbols) fn read(
    elf: &Elf<'_>,
    is_wanted: &mut dyn FnMut(&str) -> bool,
    add: &mut dyn FnMut(LineRow<'_>),
) -> Result<(), String> {
    let Some((address, bytes)) = locate(elf) else {
        return Ok(());
    };
    let table = GoFunctionTable::parse(address, bytes)?;
    let text = table.text_start(elf)?;
    // By the index in the table of units, which all functions of a package share.
    let mut wanted: HashMap<usize, Option<&str>> = HashMap::new();
    for (index, function) in table.claims(elf, text).iter().enumerate() {
        let Some(descriptor) = table.descriptor(index) else {
            continue;
        };
        if function.rejection.is_some() {
            continue;
        }
        let unit = u32_at(descriptor, UNIT_AT).unwrap_or_default() as usize;
        let files = table.stretches(descriptor, FILE_TABLE_AT);
        let mut lines = None;
        let mut sites = Vec::new();
        for in_file in &files {
            let slot = unit + in_file.value as usize;
            let find = || table.file_name(slot).filter(|name| is_wanted(name));
            let Some(file) = *wanted.entry(slot).or_insert_with(find) else {
                continue;
            };
            let code = FunctionCode {
                bytes: elf.bytes_at(function.address).unwrap_or_default(),
                files: &files,
                lines: lines.get_or_insert_with(|| table.stretches(descriptor, LINE_TABLE_AT)),
            };
            for of_line in overlapping(code.lines, &in_file.bytes) {
                let start = of_line.bytes.start.max(in_file.bytes.start);
                let end = of_line.bytes.end.min(in_file.bytes.end);
                sites.push(((file, of_line.value), code.best_site(start..end)));
            }
        }
        let mut best = HashMap::new();
        for (place, (evidence, _)) in &sites {
            let of_line = best.entry(*place).or_insert(*evidence);
            *of_line = (*evidence).max(*of_line);
        }
        for ((file, line), (evidence, offset)) in sites {
            if evidence == best[&(file, line)] {
                add(LineRow {
                    file,
                    line,
                    address: function.address.saturating_add(offset),
                    function: Some(&function.name),
                    proof: evidence.proof(),
                });
            }
        }
    }
    Ok(())
}

/// The code of a function from its entry on, and its two tables.
struct FunctionCode<'a> {
    bytes: &'a [u8],
    files: &'a [Stretch],
    lines: &'a [Stretch],
}

impl FunctionCode<'_> {
    /// The first of the instructions with the best evidence among these bytes of one line, and its offset.
    fn best_site(&self, stretch: Range<u64>) -> (Evidence, u64) {
        let mut best = (Evidence::Nothing, stretch.start);
        let instructions = self.instructions_from(stretch.start);
        for (offset, kind) in instructions.take_while(|(offset, _)| *offset < stretch.end) {
            let site = match kind {
                Some(
                    InstructionKind::Store | InstructionKind::Branch | InstructionKind::Transfer,
                ) => {
                    return (Evidence::Effect, offset);
                }
                Some(InstructionKind::Computation | InstructionKind::Selection) => {
                    (Evidence::Computation, offset)
                }
                Some(InstructionKind::Constant | InstructionKind::Jump) => {
                    (Evidence::ConstantOrJump, offset)
                }
                Some(InstructionKind::Shuffle) => continue,
                // The kernel may be unable to probe a rare instruction itself, such as an atomic one.
                None => (Evidence::Computation, stretch.start),
            };
            if site.0 > best.0 {
                best = site;
            }
        }
        match best.0 == Evidence::Nothing || self.precedes_its_condition(stretch.start) {
            true => (Evidence::Nothing, stretch.start),
            false => best,
        }
    }

    /// Whether the code from here on runs straight into a conditional move, or into the branch of an earlier line.
    fn precedes_its_condition(&self, start: u64) -> bool {
        for (offset, kind) in self
            .instructions_from(start)
            .take(MAX_LOOKAHEAD_INSTRUCTIONS)
        {
            match kind {
                Some(InstructionKind::Selection) => return true,
                Some(InstructionKind::Branch) => {
                    return value_at(self.files, offset) != value_at(self.files, start)
                        || value_at(self.lines, offset) < value_at(self.lines, start);
                }
                Some(InstructionKind::Jump | InstructionKind::Transfer) | None => return false,
                Some(_) => {}
            }
        }
        false
    }

    /// The offset and the kind of each instruction, up to the first that cannot be decoded.
    fn instructions_from(
        &self,
        start: u64,
    ) -> impl Iterator<Item = (u64, Option<InstructionKind>)> {
        let mut next = Some(start);
        std::iter::from_fn(move || {
            let offset = next?;
            let decoded = decode(self.bytes.get(usize::try_from(offset).ok()?..)?);
            next = decoded.map(|instruction| offset + instruction.length_bytes as u64);
            Some((offset, decoded.map(|instruction| instruction.kind)))
        })
    }
}

fn value_at(stretches: &[Stretch], offset: u64) -> Option<u32> {
    let stretch = overlapping(stretches, &(offset..offset + 1)).first()?;
    Some(stretch.value)
}

fn overlapping<'a>(stretches: &'a [Stretch], bytes: &Range<u64>) -> &'a [Stretch] {
    let first = stretches.partition_point(|stretch| stretch.bytes.end <= bytes.start);
    let end = stretches.partition_point(|stretch| stretch.bytes.start < bytes.end);
    stretches.get(first..end).unwrap_or_default()
}

impl<'a> GoFunctionTable<'a> {
    fn descriptor(&self, index: usize) -> Option<&'a [u8]> {
        let at = u32_at(self.functions, index * PAIR_BYTES + 4)?;
        self.functions.get(at as usize..)
    }

    /// Decodes the pc table whose offset the descriptor has at `field`. Stretches without a value are left out.
    fn stretches(&self, descriptor: &[u8], field: usize) -> Vec<Stretch> {
        let at = u32_at(descriptor, field).filter(|at| *at != 0);
        let table = at.and_then(|at| self.pc_tables.get(at as usize..));
        let mut rest = table.unwrap_or_default();
        let mut stretches = Vec::new();
        let (mut value, mut start) = (-1_i64, 0);
        for step in 0..MAX_STEPS {
            let change = varint(&mut rest).filter(|change| *change != 0 || step == 0);
            let (Some(change), Some(length)) = (change, varint(&mut rest)) else {
                break;
            };
            // The sign of a change is its lowest bit.
            let size = i64::from(change >> 1);
            value += if change & 1 == 0 { size } else { -size - 1 };
            let bytes = start..start + u64::from(length);
            start = bytes.end;
            if let Ok(value) = u32::try_from(value)
                && !bytes.is_empty()
            {
                stretches.push(Stretch { bytes, value });
            }
        }
        stretches
    }
}
