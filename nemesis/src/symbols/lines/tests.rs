//! Tests on programs that this machine's compilers build, against the instructions that `objdump` finds in them.

use std::{fs, process::Command};

use super::*;

const HEADER: &str = "static inline int twice(int x) {
    return x * 2 + read_value();
}
";
const LIBRARY: &str = "int read_value(void);
#include \"../include/twice.h\"
int first(int x) {
    /* No code. */
    if (x > 3)
        return twice(x);
    return read_value() + 1;
}
int second(int x) {
    return twice(x) - 7;
}
";

/// Runs a script in a folder with the library's source, and returns the bytes of its file `out` and its output.
fn build(script: &str) -> (Vec<u8>, String) {
    let folder = tempfile::tempdir().unwrap();
    for (name, text) in [("include/twice.h", HEADER), ("src/db.c", LIBRARY)] {
        let path = folder.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }
    let mut shell = Command::new("sh");
    let output = shell.args(["-ec", script]).current_dir(&folder).output();
    let output = output.unwrap();
    assert!(output.status.success(), "{output:?}");
    let bytes = fs::read(folder.path().join("out")).unwrap();
    (bytes, String::from_utf8(output.stdout).unwrap())
}

fn dwarf_of(bytes: &[u8]) -> Result<LineTable, SymbolError> {
    CompiledProgram::parse(bytes)?.lines(LineFormat::Dwarf, None, &mut |_| true)
}

#[test]
fn lines_of_a_library_are_found_at_instructions_also_where_they_are_inlined() {
    for flags in ["-g", "-gdwarf-4", "-g -gz=zlib"] {
        let (bytes, listing) = build(&format!(
            "cc {flags} -O2 -shared -fPIC -fdebug-prefix-map=$PWD=/src src/db.c -o out; objdump -d --no-show-raw-insn out"
        ));
        let table = dwarf_of(&bytes).unwrap();
        let (library, header) = (&table["/src/src/db.c"], &table["/src/include/twice.h"]);
        assert!(!library.contains_key(&4), "{flags}");
        assert_eq!(Vec::from_iter(&library[&7].functions), ["first"]);
        assert_eq!(Vec::from_iter(&header[&2].functions), ["first", "second"]);
        for code in library.values().chain(header.values()) {
            assert!(!code.sites.is_empty(), "{flags}");
            // The linker gives the code of a library addresses that equal its offsets.
            for site in &code.sites {
                let instruction = format!(" {:x}:\t", site.offset);
                assert!(listing.contains(&instruction), "{flags}: {instruction}");
                let at = usize::try_from(site.offset).unwrap();
                assert!(bytes[at..].starts_with(&site.entry.to_le_bytes()));
            }
        }
    }
}

#[test]
fn a_stripped_library_has_no_lines_and_a_damaged_one_causes_no_panic() {
    let (stripped, _) = build("cc -g -s -shared -fPIC src/db.c -o out");
    assert_eq!(dwarf_of(&stripped), Ok(LineTable::new()));

    let (bytes, _) = build("cc -g -shared -fPIC src/db.c -o out");
    let (_, section) = Elf::parse(&bytes).unwrap().section(".debug_line").unwrap();
    let start = section.as_ptr().addr() - bytes.as_ptr().addr();
    let mut refused = 0;
    for at in start..start + section.len() {
        let mut damaged = bytes.clone();
        damaged[at] ^= 0xff;
        refused += usize::from(dwarf_of(&damaged).is_err());
    }
    assert!(refused > 0);
}

#[test]
fn instructions_that_the_kernel_would_ignore_or_rewrite_get_no_probe() {
    for (code, skipped) in [
        (&[0x48, 0x89, 0xc3][..], Some(0)),
        (&[0x0f, 0x1f, 0x44, 0x00, 0x00, 0xe8], Some(5)),
        (&[0xf0, 0x0f, 0xc1], None),
        (&[0x66, 0x2e, 0x0f, 0x1f], None),
        (&[0xc5, 0xf8, 0x77], None),
        (&[0xcc], None),
    ] {
        assert_eq!(skipped_bytes(code), skipped, "{code:x?}");
    }
}

#[test]
fn paths_are_joined_as_the_compiler_meant_them() {
    for (paths, joined) in [
        (["/src/build", "../src", "./a.c"], "/src/src/a.c"),
        (["/src", "/usr/include", "a.h"], "/usr/include/a.h"),
        ([".", "", "src/a.c"], "src/a.c"),
        (["", "..", "../a.c"], "../../a.c"),
    ] {
        assert_eq!(joined_path(&paths), joined);
    }
}
