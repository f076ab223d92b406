//! Finds the folder of a stored campaign from what the user typed.

use std::path::{Path, PathBuf};

use harness_run::{files, store::LATEST};

use super::{CAMPAIGNS, JOURNAL};
use crate::{failure::Failure, paths::absolute};

/// Finds a campaign by folder, by results folder (its newest), by a unique part of its id, or as `latest`.
pub fn find(which: &Path, results: &Path) -> Result<PathBuf, Failure> {
    let problem = match candidates(which, results).as_slice() {
        [one] => return Ok(absolute(one)),
        [] => "is no stored campaign".to_owned(),
        several => format!("matches {} campaigns", several.len()),
    };
    Err(Failure::usage(format!(
        "{} {problem}; name a folder in {}, or other results with --results",
        which.display(),
        results.join(CAMPAIGNS).display()
    )))
}

fn candidates(which: &Path, results: &Path) -> Vec<PathBuf> {
    if is_campaign(which) {
        vec![which.to_owned()]
    } else if which == Path::new(LATEST) {
        Vec::from_iter(newest_in(results))
    } else if which.is_dir() {
        Vec::from_iter(newest_in(which))
    } else {
        with_part_of_id(which, results)
    }
}

/// The campaigns whose id contains `part`. A whole id names only its own campaign, although the ids of the
/// campaign's shards contain it too.
fn with_part_of_id(part: &Path, results: &Path) -> Vec<PathBuf> {
    let text = part.to_string_lossy();
    let mut found = all_in(results);
    found.retain(|folder| {
        let id = folder.file_name().unwrap_or_default();
        id.to_string_lossy().contains(&*text)
    });
    match found.iter().find(|folder| folder.ends_with(part)) {
        Some(exact) => vec![exact.clone()],
        None => found,
    }
}

fn newest_in(results: &Path) -> Option<PathBuf> {
    let link = results.join(CAMPAIGNS).join(LATEST);
    if link.is_symlink() && link.exists() {
        return Some(link);
    }
    // An archive may have dropped the link, or replaced it with a copy.
    all_in(results).pop()
}

/// The folders of the campaigns in a results folder, oldest first.
fn all_in(results: &Path) -> Vec<PathBuf> {
    let mut all = files::paths_in(&results.join(CAMPAIGNS));
    all.retain(|folder| !folder.ends_with(LATEST) && is_campaign(folder));
    all
}

fn is_campaign(folder: &Path) -> bool {
    folder.join(JOURNAL).is_file()
}
