//! `harness manual`: the pages for `man`, or the reference of the manual.
//!
//! The reference is made from what the program itself uses: its arguments, its catalogues and the schemas of its files.
//! `harness/manual/reference` has a copy, and a test fails if that is out of date.

mod catalogs;
mod commands;
mod files;
mod page;

use std::{fs, io, path::Path};

use harness_core::exit::Exit;
use harness_engine::failure::Failure;

use crate::args::{Cli, ManualArgs, system::FileKind};

pub fn manual(args: &ManualArgs) -> Result<Exit, Failure> {
    let written = match args.markdown {
        true => write_reference(&args.folder),
        false => clap_mangen::generate_to(Cli::grouped(), &args.folder),
    };
    written.map(|()| Exit::Valid).map_err(|error| {
        Failure::usage(format!(
            "{}: {error}; name a folder that exists and can be written to",
            args.folder.display()
        ))
    })
}

fn write_reference(folder: &Path) -> io::Result<()> {
    let pages = [
        ("commands", commands::commands()),
        ("options", commands::options()),
        ("exit-codes", catalogs::exit_codes()),
        ("faults", catalogs::faults()),
        ("checkers", catalogs::checkers()),
        ("anomalies", catalogs::anomalies()),
        ("procedures", catalogs::procedures()),
        ("terms", catalogs::terms()),
        (
            "scenario-file",
            catalogs::with_words_of_checks(files::fields(FileKind::Scenario)),
        ),
        ("campaign-file", files::fields(FileKind::Campaign)),
        ("known-file", files::fields(FileKind::Known)),
        ("system-file", files::fields(FileKind::System)),
        ("lab-file", files::fields(FileKind::Lab)),
    ];
    for (name, page) in pages {
        fs::write(folder.join(format!("{name}.md")), page.into_text())?;
    }
    Ok(())
}
