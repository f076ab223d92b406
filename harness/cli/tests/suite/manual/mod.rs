//! The manual is true of the program: its reference, its terms, its links and its commands.

mod commands;
pub mod links;

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
};

use harness_report::glossary::{MANUAL_TERMS, TERMS};
use regex::Regex;

use crate::support::{Folder, expect_code, harness, read, top};

fn pages_in(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).unwrap();
    let mut pages = Vec::from_iter(entries.map(|entry| entry.unwrap().path()));
    pages.retain(|path| path.extension().is_some_and(|ending| ending == "md"));
    pages.sort();
    pages
}

/// The pages of the manual that the program does not write.
fn written_pages() -> Vec<PathBuf> {
    let manual = top().join("harness/manual");
    [pages_in(&manual), pages_in(&manual.join("products"))].concat()
}

#[test]
fn the_reference_is_what_the_program_writes() {
    let written = Folder::new();
    let mut command = harness();
    command.args(["manual", "--markdown"]).arg(written.path());
    expect_code(&command.output().unwrap(), 0);
    let texts = |folder: &Path| {
        let pages = pages_in(folder).into_iter();
        Vec::from_iter(pages.map(|page| (page.file_name().unwrap().to_owned(), read(&page))))
    };
    assert!(
        texts(written.path()) == texts(&top().join("harness/manual/reference")),
        "run: harness manual --markdown harness/manual/reference"
    );
}

#[test]
fn each_option_and_field_of_the_reference_has_a_meaning() {
    let without_meaning = Regex::new(r"(?m)^\| [^|]+ \| ( \||See |\[)").unwrap();
    for page in pages_in(&top().join("harness/manual/reference")) {
        let text = read(&page);
        let rows = Vec::from_iter(without_meaning.find_iter(&text).map(|row| row.as_str()));
        assert!(rows.is_empty(), "{}: {rows:#?}", page.display());
    }
}

/// The guide sets a term in bold where it defines it.
#[test]
fn each_term_is_defined_once_and_is_explained() {
    let bold = Regex::new(r"\*\*([A-Za-z][A-Za-z ]*)\*\*").unwrap();
    let of_guide = BTreeSet::from_iter(MANUAL_TERMS.iter().map(|(name, _)| name.replace('-', " ")));
    let is_known = |term: &str| of_guide.contains(term) || TERMS.iter().any(|it| it.word == term);
    let mut defined = BTreeSet::new();
    for page in written_pages() {
        for found in bold.captures_iter(&read(&page)) {
            let written = found[1].to_lowercase();
            let forms = [&written, written.trim_end_matches('s')];
            let term = forms.into_iter().find(|term| is_known(term));
            let term = term.unwrap_or_else(|| panic!("add {written} to glossary/manual.rs"));
            assert!(defined.insert(term.to_owned()), "{term} is defined twice");
            expect_code(&harness().args(["explain", term]).output().unwrap(), 0);
        }
    }
    let unused = &of_guide - &defined;
    assert!(unused.is_empty(), "the guide does not define {unused:?}");
}
