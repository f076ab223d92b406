//! The lines of Go's table. Each function has two pc tables: one gives the file of each instruction, and one its line.
//! For inlined code, both give the place in the function that was inlined.

use std::{collections::HashMap, ops::Range};

use super::{GoFunctionTable, MAX_STEPS, PAIR_BYTES, locate, u32_at, varint};
use crate::symbols::{elf::Elf, lines::LineRow};

/// Offsets in a function's descriptor.
const FILE_TABLE_AT: usize = 20;
const LINE_TABLE_AT: usize = 24;
const UNIT_AT: usize = 32;

/// Bytes of code, counted from the function's entry, for which a pc table has one value.
struct Stretch {
    bytes: Range<u64>,
    value: u32,
}

/// Passes the start of each stretch of a line in a wanted file to `add`. Without Go's table, there are none.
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
        let mut lines = None;
        for in_file in table.stretches(descriptor, FILE_TABLE_AT) {
            let slot = unit + in_file.value as usize;
            let find = || table.file_name(slot).filter(|name| is_wanted(name));
            let Some(file) = *wanted.entry(slot).or_insert_with(find) else {
                continue;
            };
            let lines = lines.get_or_insert_with(|| table.stretches(descriptor, LINE_TABLE_AT));
            for of_line in overlapping(lines, &in_file.bytes) {
                let start = of_line.bytes.start.max(in_file.bytes.start);
                add(LineRow {
                    file,
                    line: of_line.value,
                    address: function.address.saturating_add(start),
                    function: Some(&function.name),
                });
            }
        }
    }
    Ok(())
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
