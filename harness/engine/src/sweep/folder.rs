//! The folder of a sweep: `sweeps/<sweep>/<UTC time>/` with its journal, `sweep.json` and page.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use harness_core::sweep::{Sweep, SweepHead, SweepParameters};
use harness_report::{model::warning, sweep::page_with_warnings, text::shell_word};
use harness_run::{
    files::{self, FileOwner},
    store::{LATEST, SWEEPS},
    utc,
};

use super::Journal;
use crate::{
    failure::{Failure, chain, write_remedy},
    results::{self, PAGE},
};

const LAB_OPTIONS: [&str; 4] = ["lab", "provider", "suite", "with-file"];

pub struct StoredSweep {
    pub folder: PathBuf,
    pub journal: Journal,
}

impl StoredSweep {
    /// Opens a folder, or `latest`, to resume it.
    pub fn open(results: &Path, given: &Path) -> Result<Self, Failure> {
        let folder = match given.to_str() {
            Some(LATEST) => results.join(SWEEPS).join(LATEST),
            _ => given.to_owned(),
        };
        let folder = std::fs::canonicalize(&folder).map_err(|error| {
            Failure::usage(format!(
                "resume: {}: {error}; name the folder of a sweep (they are in {}), or latest",
                folder.display(),
                results.join(SWEEPS).display()
            ))
        })?;
        let journal = Journal::resume(&folder).map_err(Failure::usage_of)?;
        Ok(Self { folder, journal })
    }

    pub(super) fn create(results: &Path, head: SweepHead) -> Result<Self, Failure> {
        let owner = FileOwner::from_sudo();
        let root = results.join(SWEEPS);
        let below =
            Path::new(&folder_name(&head.parameters())).join(utc::compact(head.started_wall_ns));
        let folder = root.join(&below);
        let make = || -> std::io::Result<PathBuf> {
            files::make_folder(&folder, owner)?;
            files::link_atomic(&below, &root.join(LATEST), owner)?;
            std::fs::canonicalize(&folder)
        };
        let folder = make()
            .map_err(|error| Failure::usage(format!("results: {}: {error}", folder.display())))?;
        results::origin::mark(&folder);
        let journal = Journal::create(&folder, head).map_err(Failure::usage_of)?;
        Ok(Self { folder, journal })
    }

    /// Refuses to resume with other versions, because crash points are specific to a binary.
    pub(super) fn with_versions(
        self,
        versions: &BTreeMap<String, String>,
    ) -> Result<Self, Failure> {
        require_same_versions(self.journal.head(), versions).map(|()| self)
    }
}

/// The folder that holds all sweeps of this sort, such as `lxd-join-joiner-kill`.
fn folder_name(sweep: &SweepParameters) -> String {
    let mut parts = vec![sweep.system.as_str(), sweep.change_name()];
    parts.extend(sweep.fail_by.map(|by| by.as_str()));
    parts.extend([&sweep.target, sweep.fault_in_folder_name()]);
    parts.extend(sweep.is_at_files.then_some("files"));
    // A route has a space and braces.
    parts
        .join("-")
        .replace([':', '/'], "-")
        .replace([' ', '{', '}'], "")
}

fn require_same_versions(
    head: &SweepHead,
    versions: &BTreeMap<String, String>,
) -> Result<(), Failure> {
    if head.system_versions == *versions {
        return Ok(());
    }
    let listed = |versions: &BTreeMap<String, String>| {
        let each = versions
            .iter()
            .map(|(name, version)| format!("{name} {version}"));
        each.collect::<Vec<_>>().join(", ")
    };
    Err(Failure::usage(format!(
        "resume: the sweep is of {} ({}), and the lab has {}; use a lab with the original versions, or start a new sweep without --resume",
        head.suite,
        listed(&head.system_versions),
        listed(versions)
    )))
}

/// One line for each kind of warning in the runs of the points.
pub fn warnings(folder: &Path, sweep: &Sweep) -> Vec<String> {
    warning::tally(sweep.results.iter().map(|result| {
        (
            format!("point {}", result.point.number),
            results::warnings_of(&folder.join(&result.run)),
        )
    }))
}

/// A resumed sweep takes its lab from the command, never from the folder, so the command names the lab again.
pub fn resume_command(folder: &Path, head: &SweepHead) -> String {
    let mut command = format!("harness sweep --resume {}", results::path_word(folder));
    for (name, value) in &head.parameters().options {
        if LAB_OPTIONS.contains(&name.as_str()) {
            command += &format!(" --{name} {}", shell_word(value));
        }
    }
    command
}

pub(super) fn write_results(folder: &Path, sweep: &Sweep) -> Result<(), Failure> {
    let owner = FileOwner::from_sudo();
    let message = |name: &str, error: &(dyn std::error::Error + 'static)| {
        Failure::harness(format!(
            "{name} was not written: {}; {}, then {}",
            chain(error),
            write_remedy(error),
            resume_command(folder, &sweep.head)
        ))
    };
    files::write_json(&folder.join("sweep.json"), sweep, owner)
        .map_err(|error| message("sweep.json", &error))?;
    let page = page_with_warnings(sweep, &warnings(folder, sweep))
        .map_err(|error| message(PAGE, &error))?;
    files::write_atomic(&folder.join(PAGE), page.as_bytes(), owner)
        .map_err(|error| message(PAGE, &error))?;
    if let Some(owner) = owner {
        owner
            .chown_tree(folder)
            .map_err(|error| message("the folder", &error))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stored_sweep() -> Sweep {
        let text = include_str!("../../../core/tests/sweeps/trixie-remove-removed-kill.json");
        serde_json::from_str(text).unwrap()
    }

    #[test]
    fn the_page_has_the_warnings_of_the_points() {
        let run = concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/../cli/tests/golden/released/runs/latest"
        );
        let mut sweep = stored_sweep();
        for result in &mut sweep.results[1..3] {
            result.run = run.to_owned();
        }
        let folder = tempfile::tempdir().unwrap();
        write_results(folder.path(), &sweep).unwrap();
        let page = std::fs::read_to_string(folder.path().join(PAGE)).unwrap();
        assert!(page.contains("warning no-leader in 2 runs, first in point 2: "));
    }

    #[test]
    fn resume_requires_the_original_versions() {
        let head = stored_sweep().head;
        let mut versions = head.system_versions.clone();
        assert!(require_same_versions(&head, &versions).is_ok());
        versions.insert("lxd".to_owned(), "5.0.2-5+deb12u6".to_owned());
        let refused = require_same_versions(&head, &versions).unwrap_err();
        let message = refused.to_string();
        assert!(message.contains("the sweep is of trixie"), "{message}");
        assert!(message.contains("lxd 5.0.2-5+deb12u6"), "{message}");
    }
}
