//! Reads the line programs of DWARF 2 to 5.
//!
//! A line's sites are the rows that the compiler marks as the start of a statement, where a debugger would put its
//! breakpoints. Other rows count only for a line that has no such mark, because an optimiser may have moved their
//! instructions out of a condition.

use std::{
    borrow::Cow,
    collections::{BTreeSet, HashMap},
    io::Read as _,
};

use flate2::read::ZlibDecoder;
use gimli::{
    AttributeValue, DW_AT_language, DW_LANG_Go, DwarfSections, EndianSlice, FileEntry,
    LineProgramHeader, LittleEndian,
};
use harness_core::order::OrderBy;
use object::CompressionFormat;

use super::{
    SymbolCandidate, SymbolOrigin,
    elf::Elf,
    lines::{LineProof, LineRow, joined_path},
};

/// A compressed section may claim any size.
const MAX_SECTION_BYTES: u64 = 1 << 30;

type Reader<'a> = EndianSlice<'a, LittleEndian>;
type Dwarf<'a> = gimli::Dwarf<Reader<'a>>;
type Unit<'a> = gimli::Unit<Reader<'a>>;

/// The rows of the wanted files.
#[derive(Default)]
struct Rows {
    files: Vec<String>,
    rows: Vec<Row>,
}

struct Row {
    /// An index into the files.
    file: usize,
    line: u32,
    address: u64,
    is_statement: bool,
}

/// Passes each row of a wanted file to `add`. Without DWARF, there are none.
pub(super) fn read(
    elf: &Elf<'_>,
    is_wanted: &mut dyn FnMut(&str) -> bool,
    add: &mut dyn FnMut(LineRow<'_>),
) -> Result<(), String> {
    let sections = DwarfSections::load(|section| unpacked(elf, section.name()))?;
    let dwarf = sections.borrow(|bytes| EndianSlice::new(bytes, LittleEndian));
    let mut found = Rows::default();
    found
        .add_units(&dwarf, is_wanted)
        .map_err(|error| format!("DWARF: {error}"))?;

    let mut functions = elf.claims(SymbolOrigin::Symtab);
    functions.order_by_key(|function| function.address);
    let statements = found.rows.iter().filter(|row| row.is_statement);
    let marked = BTreeSet::from_iter(statements.map(|row| (row.file, row.line)));
    for row in &found.rows {
        if row.is_statement || !marked.contains(&(row.file, row.line)) {
            add(LineRow {
                file: &found.files[row.file],
                line: row.line,
                address: row.address,
                function: function_at(&functions, row.address),
                proof: LineProof::Sound,
            });
        }
    }
    Ok(())
}

/// The bytes of a section, which are empty if the file lacks it.
fn unpacked<'a>(elf: &Elf<'a>, name: &str) -> Result<Cow<'a, [u8]>, String> {
    let Some(section) = elf.packed_section(name) else {
        return Ok(Cow::Borrowed(&[]));
    };
    match section.format {
        CompressionFormat::None => Ok(Cow::Borrowed(section.data)),
        CompressionFormat::Zlib => {
            let mut bytes = Vec::new();
            ZlibDecoder::new(section.data)
                .take(section.uncompressed_size.min(MAX_SECTION_BYTES))
                .read_to_end(&mut bytes)
                .map_err(|error| format!("{name}: {error}"))?;
            Ok(Cow::Owned(bytes))
        }
        _ => Err(format!(
            "{name} is not compressed with zlib (remedy: build with -gz=zlib or -gz=none)"
        )),
    }
}

/// `functions` are sorted by their address.
fn function_at(functions: &[SymbolCandidate], address: u64) -> Option<&str> {
    let after = functions.partition_point(|function| function.address <= address);
    let function = functions[..after].last()?;
    (address - function.address < function.size_bytes).then_some(&function.name)
}

impl Rows {
    fn add_units(
        &mut self,
        dwarf: &Dwarf<'_>,
        is_wanted: &mut dyn FnMut(&str) -> bool,
    ) -> gimli::Result<()> {
        let mut headers = dwarf.units();
        while let Some(header) = headers.next()? {
            let unit = dwarf.unit(header)?;
            if !is_go(&unit)? {
                self.add_unit(dwarf, &unit, is_wanted)?;
            }
        }
        Ok(())
    }

    fn add_unit<'a>(
        &mut self,
        dwarf: &Dwarf<'a>,
        unit: &Unit<'a>,
        is_wanted: &mut dyn FnMut(&str) -> bool,
    ) -> gimli::Result<()> {
        let Some(program) = unit.line_program.clone() else {
            return Ok(());
        };
        // DWARF 5 counts the files from 0, and earlier versions from 1.
        let header = program.header();
        let mut wanted = HashMap::new();
        for number in 0..=header.file_names().len() as u64 {
            if let Some(file) = header.file(number) {
                let path = path_of(dwarf, unit, header, file)?;
                if is_wanted(&path) {
                    wanted.insert(number, self.index_of(path));
                }
            }
        }
        if wanted.is_empty() {
            return Ok(());
        }
        let mut rows = program.rows();
        while let Some((_, row)) = rows.next_row()? {
            let line = row.line().and_then(|line| u32::try_from(line.get()).ok());
            if let (Some(file), Some(line)) = (wanted.get(&row.file_index()), line)
                && !row.end_sequence()
            {
                self.rows.push(Row {
                    file: *file,
                    line,
                    address: row.address(),
                    is_statement: row.is_stmt(),
                });
            }
        }
        Ok(())
    }

    fn index_of(&mut self, path: String) -> usize {
        let known = self.files.iter().position(|file| *file == path);
        known.unwrap_or_else(|| {
            self.files.push(path);
            self.files.len() - 1
        })
    }
}

/// The lines of Go come from its own table.
fn is_go(unit: &Unit<'_>) -> gimli::Result<bool> {
    let mut entries = unit.entries();
    let Some((_, root)) = entries.next_dfs()? else {
        return Ok(false);
    };
    Ok(root.attr_value(DW_AT_language)? == Some(AttributeValue::Language(DW_LANG_Go)))
}

fn path_of<'a>(
    dwarf: &Dwarf<'a>,
    unit: &Unit<'a>,
    header: &LineProgramHeader<Reader<'a>>,
    file: &FileEntry<Reader<'a>>,
) -> gimli::Result<String> {
    let text = |value| Ok::<_, gimli::Error>(dwarf.attr_string(unit, value)?.to_string_lossy());
    let compiled_in = unit.comp_dir.map(|folder| folder.to_string_lossy());
    // Folder 0 is the one in which the compiler ran.
    let folder = file
        .directory(header)
        .filter(|_| file.directory_index() != 0);
    let folder = folder.map(text).transpose()?;
    Ok(joined_path(&[
        &compiled_in.unwrap_or_default(),
        &folder.unwrap_or_default(),
        &text(file.path_name())?,
    ]))
}
