//! Changes to a small library, which this machine's C compiler builds on both sides.

use std::{collections::BTreeMap, process::Command};

use harness_core::campaign::lines::{LineKind, LineState, LinesApart};
use tempfile::TempDir;

use super::{sorter::MAX_LINES, *};

const LIBRARY: &str = "/usr/lib/libdb.so";
const HEADER: &str = "#define LIMIT 3
struct row {
    int id;
    int size;
};
void note(const char *, int);
";
const SOURCE: &str = "#include \"db.h\"
void store(int size)
{
    note(\"begin\", size);
    if (size > LIMIT) {
        note(\"large\", size);
        note(\"split\", size);
    }
    note(\"sync\", size);
    note(\"end\",
         7);
}
void undo(int step)
{
    if (step == 1) goto late;
    if (step == 2) goto early;
    return;
late:
    note(\"undo late\", 1);
early:
    note(\"undo early\", 2);
}
";

struct BuiltSide {
    folder: TempDir,
    digests: BTreeMap<PathBuf, String>,
    binaries: Vec<String>,
}

impl BuiltSide {
    /// The library's files after `edit`, which is a shell script. It can set `flags` for the compiler.
    fn new(edit: &str) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let top = folder.path().join("src");
        fs::create_dir_all(top.join("my db")).unwrap();
        fs::write(top.join("my db/db.h"), HEADER).unwrap();
        fs::write(top.join("my db/db.c"), SOURCE).unwrap();
        let script = format!(
            "flags=-g; cd 'my db'; {edit}; cd ..; mkdir -p ../out/usr/lib
             cc $flags -shared -fPIC -fdebug-prefix-map=$PWD=/src my*/*.c -o ../out{LIBRARY}; find * -type f"
        );
        let mut shell = Command::new("sh");
        let output = shell.args(["-ec", &script]).current_dir(&top).output();
        let output = output.unwrap();
        assert!(output.status.success(), "{output:?}");
        let names = String::from_utf8(output.stdout).unwrap();
        let with_text = |name| {
            (
                PathBuf::from(name),
                fs::read_to_string(top.join(name)).unwrap(),
            )
        };
        Self {
            digests: names.lines().map(with_text).collect(),
            binaries: vec![LIBRARY.to_owned()],
            folder,
        }
    }
}

struct Compared {
    lines: ChangedLines,
    plan: LinePlan,
    base_tables: BuildTables,
}

impl Compared {
    fn after(edit: &str) -> Self {
        Self::of(&[BuiltSide::new(":"), BuiltSide::new(edit)])
    }

    fn of(sides: &[BuiltSide; 2]) -> Self {
        let paths = sides.each_ref().map(|side| {
            let folder = side.folder.path();
            (folder.join("src"), folder.join("out"))
        });
        let [base, change] = [0, 1].map(|at| SideInputs {
            tree: SourceTree {
                top: &paths[at].0,
                digests: &sides[at].digests,
            },
            build: InstalledBuild {
                folder: &paths[at].1,
                binaries: &sides[at].binaries,
            },
        });
        let (lines, plan) = compare(base, change);
        let wanted = BTreeSet::from(["my db/db.c".to_owned()]);
        Self {
            lines,
            plan,
            base_tables: BuildTables::read(base.build, base.tree, &wanted),
        }
    }

    /// The number of each watched line, its kind, and the number of its counterpart.
    fn watched(&self) -> Vec<(u32, LineKind, Option<u32>)> {
        let on_base = &self.base_tables.lines["my db/db.c"];
        let both = self.lines.lines.iter().zip(&self.plan.lines);
        Vec::from_iter(both.map(|(line, planned)| {
            assert_eq!(line.has_counterpart, !planned.on_base.is_empty());
            assert_eq!(planned.on_change[0].program, Path::new(LIBRARY));
            let mut old = on_base.iter();
            let counterpart = old.find(|(_, old)| old.programs == planned.on_base);
            (line.place.line, line.kind, counterpart.map(|old| *old.0))
        }))
    }
}

#[test]
fn each_kind_of_edit_has_the_line_that_stands_for_it_and_a_fair_counterpart() {
    use LineKind::{Code, Definition, Deletion};
    for (edit, expected) in [
        ("sed -i s/large/huge/ db.c", &[(6, Code, Some(6))][..]),
        ("sed -i /sync/d db.c", &[(9, Deletion, Some(10))]),
        (
            "sed -i 's|.*sync.*|// &|' db.c",
            &[(10, Deletion, Some(10))],
        ),
        // The line after the block would run for small sizes too.
        ("sed -i /split/d db.c", &[(6, Deletion, Some(6))]),
        ("sed -i '4a note(\"new\", 1);' db.c", &[(5, Code, Some(5))]),
        // The base has no point between the two new lines.
        (
            "sed -i 's/.*sync.*/note(\"a\", 1);\\nnote(\"b\", 2);/' db.c",
            &[(9, Code, Some(9)), (10, Code, None)],
        ),
        // The first statement moves behind the block.
        (
            "sed -i -e '4{h;d}' -e '9G' db.c",
            &[(4, Deletion, Some(5)), (9, Code, Some(4))],
        ),
        // The `return` before the deleted lines runs without them.
        (
            "sed -i '/^late/,+1d; s/goto late/goto early/' db.c",
            &[(15, Code, Some(15)), (19, Deletion, Some(21))],
        ),
        ("sed -i 's/7/8/' db.c", &[(11, Code, None)]),
        ("sed -i 's/LIMIT 3/LIMIT 4/' db.h", &[(1, Definition, None)]),
        (
            "echo 'void fresh(void) { note(\"x\", 1); }' >>db.c",
            &[(23, Code, None)],
        ),
    ] {
        assert_eq!(Compared::after(edit).watched(), expected, "{edit}");
    }
}

#[test]
fn a_renamed_file_with_other_line_ends_has_only_its_real_change() {
    let compared =
        Compared::after("sed 's/large/huge/; s/$/\\r/; 1i // New.' db.c >new.c; rm db.c");
    assert_eq!(compared.watched(), [(7, LineKind::Code, Some(6))]);
    assert_eq!(compared.lines.files, ["my db/new.c"]);
    assert_eq!(compared.lines.lines[0].functions, ["store"]);
    let moved = compared.plan.files[0].on_base(10).unwrap();
    assert_eq!(moved.to_string(), "my db/db.c:9");
}

#[test]
fn lines_without_code_are_counted_apart_and_a_changed_type_is_listed() {
    let edit = "sed -i 's/int size/long size/' db.h; sed -i 's|\"sync.*|& // Why.|' db.c
        mkdir test other; seq 2 >test/t.c; seq 3 >notes.md; echo 'int f;' >other/o.c; seq 4 >Makefile";
    let lines = Compared::after(edit).lines;
    let mut expected = LinesApart::default();
    (expected.without_code, expected.comments) = (1, 1);
    (expected.tests, expected.documents, expected.uncompiled) = (2, 3, 5);
    assert_eq!(lines.apart, expected);
    assert!(lines.lines.is_empty() && lines.problems.is_empty());
    assert_eq!(lines.without_code[0].to_string(), "my db/db.h:4");
    assert_eq!(
        lines.uncompiled_files,
        ["my db/Makefile", "my db/other/o.c"]
    );
}

#[test]
fn without_a_line_table_the_lines_are_not_watched_and_the_remedy_is_named() {
    let lines = Compared::after("flags=-s; sed -i 's/large/huge/; /sync/d' db.c").lines;
    assert_eq!(lines.count(LineState::NotWatched), 2);
    assert!(!lines.has_none_run());
    assert!(lines.problems[0].contains("with -g"), "{lines:?}");
}

#[test]
fn the_lines_of_a_program_for_another_processor_are_not_watched() {
    const MACHINE_AT: usize = 18;
    const ARM64: u8 = 183;
    let sides = [":", "sed -i s/large/huge/ db.c"].map(BuiltSide::new);
    for side in &sides {
        let library = side.folder.path().join(format!("out{LIBRARY}"));
        let mut bytes = fs::read(&library).unwrap();
        bytes[MACHINE_AT] = ARM64;
        fs::write(library, bytes).unwrap();
    }
    let lines = Compared::of(&sides).lines;
    assert_eq!(lines.count(LineState::NotWatched), 1);
    assert_eq!(lines.apart.uncompiled, 0);
    assert!(lines.problems[0].contains("only x86-64"), "{lines:?}");
}

#[test]
fn lines_beyond_the_limit_are_counted_as_not_watched() {
    let edit = format!(
        "seq -f 'note(\"n\", %g);' {} >../../more; sed -i '4r ../../more' db.c",
        MAX_LINES + 5
    );
    let compared = Compared::after(&edit);
    assert_eq!(compared.plan.lines.len(), MAX_LINES);
    assert_eq!(compared.lines.apart.beyond_limit, 5);
    assert!(compared.lines.problems[0].contains("nearer --base"));
}
