//! Paths that keep their meaning in another folder, and the names of stored files that several modules need.

use std::path::{Component, Path, PathBuf};

/// The plan of a campaign, in the campaign's folder.
pub const CAMPAIGN_PLAN: &str = "plan.json";
/// The state of an exploration's search, in the exploration's folder.
pub const SEARCH_STATE: &str = "search.json";
/// What became of each situation of an exploration's survey.
pub const SURVEY_REPORT: &str = "survey.json";
/// The results of the runs that replay an exploration's findings, in the exploration's folder.
pub const EXPLORATION_TRIES: &str = "tries";

/// The absolute form of the path. If the path exists, its links are resolved too.
pub fn absolute(path: &Path) -> PathBuf {
    let resolved = std::fs::canonicalize(path).or_else(|_| std::path::absolute(path));
    resolved.unwrap_or_else(|_| path.to_owned())
}

/// The path without `..`, which would tie it to the current directory.
pub fn without_parents(path: &Path) -> PathBuf {
    if path.components().any(|part| part == Component::ParentDir) {
        return absolute(path);
    }
    path.to_owned()
}

/// The path for a printed command, which must work in any folder. Unless it has `..`, its links stay as the user wrote them.
pub fn for_any_folder(path: &Path) -> PathBuf {
    let path = without_parents(path);
    std::path::absolute(&path).unwrap_or(path)
}
