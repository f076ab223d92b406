//! Compares the files that the two builds were given. Git has no part in it, so uncommitted and untracked files and
//! those of submodules count like any other.

use std::{
    collections::{BTreeMap, HashSet},
    fs,
    hash::Hash,
    ops::Range,
    path::{Path, PathBuf},
};

use super::matching::unchanged_lines;

/// A larger file is data, and is not read.
const MAX_FILE_BYTES: u64 = 8 << 20;
/// Two files are one that was renamed if they share this much of their lines, as in git.
const RENAMED_PERCENT: usize = 50;
/// With more pairs of an added and a deleted file, only equal files count as renamed.
const MAX_RENAME_PAIRS: usize = 10_000;

/// The files of one side.
#[derive(Clone, Copy)]
pub(super) struct SourceTree<'a> {
    pub top: &'a Path,
    /// The names of the files, each with a text that is equal for equal files.
    pub digests: &'a BTreeMap<PathBuf, String>,
}

impl SourceTree<'_> {
    /// The text of a file. For a link, or a file of data, it is one line with the file's digest.
    pub fn text(&self, name: &Path) -> String {
        let path = self.top.join(name);
        let is_small = |file: fs::Metadata| file.is_file() && file.len() <= MAX_FILE_BYTES;
        let bytes = path.symlink_metadata().is_ok_and(is_small);
        let bytes = bytes.then(|| fs::read(&path).ok()).flatten();
        match bytes.filter(|bytes| !bytes.contains(&0)) {
            Some(bytes) => String::from_utf8_lossy(&bytes).into_owned(),
            None => self.digests.get(name).cloned().unwrap_or_default(),
        }
    }

    fn missing_in(&self, other: &Self) -> Vec<&Path> {
        let names = self.digests.keys().map(PathBuf::as_path);
        Vec::from_iter(names.filter(|name| !other.digests.contains_key(*name)))
    }
}

/// A file whose name or content differs. The text is empty on a side that lacks the file.
pub(super) struct ChangedFile {
    /// For a deleted file, its name on the base.
    pub name: String,
    pub base_name: String,
    pub text: String,
    pub base_text: String,
}

impl ChangedFile {
    /// The lines that were added, altered or deleted. The kind of a line's end makes no difference.
    pub fn changed_lines(&self) -> usize {
        let [base, change] = [&self.base_text, &self.text].map(|text| Vec::from_iter(text.lines()));
        LineDiff::new(&base, &change).changed_lines()
    }
}

/// In the order of their names.
pub(super) fn changed_files(base: SourceTree<'_>, change: SourceTree<'_>) -> Vec<ChangedFile> {
    let (mut deleted, added) = (base.missing_in(&change), change.missing_in(&base));
    let compares_texts = deleted.len() * added.len() <= MAX_RENAME_PAIRS;
    let mut files = BTreeMap::new();
    for (name, digest) in change.digests {
        let base_name = match base.digests.get(name) {
            Some(of_base) if of_base == digest => continue,
            Some(_) => Some(name.as_path()),
            None => {
                let mut names = deleted.iter();
                let equal = names.position(|old| base.digests[*old] == *digest);
                let similar = || most_similar(&change.text(name), &deleted, base);
                let renamed = equal.or_else(|| compares_texts.then(similar)?);
                renamed.map(|at| deleted.remove(at))
            }
        };
        let file = ChangedFile {
            name: name.to_string_lossy().into_owned(),
            base_name: base_name.unwrap_or(name).to_string_lossy().into_owned(),
            text: change.text(name),
            base_text: base_name.map(|name| base.text(name)).unwrap_or_default(),
        };
        files.insert(name.as_path(), file);
    }
    for name in deleted {
        let file = ChangedFile {
            name: name.to_string_lossy().into_owned(),
            base_name: name.to_string_lossy().into_owned(),
            text: String::new(),
            base_text: base.text(name),
        };
        files.insert(name, file);
    }
    files.into_values().collect()
}

/// The index of the deleted file that this text may be a later version of.
fn most_similar(text: &str, deleted: &[&Path], base: SourceTree<'_>) -> Option<usize> {
    let lines: HashSet<&str> = text.lines().collect();
    let shared_percent = |name: &&Path| {
        let old_text = base.text(name);
        let old_lines: HashSet<&str> = old_text.lines().collect();
        let shared = old_lines.iter().filter(|line| lines.contains(*line));
        100 * shared.count() / lines.len().max(old_lines.len()).max(1)
    };
    let shares = deleted.iter().map(shared_percent).enumerate();
    let (best, percent) = shares.max_by_key(|(_, percent)| *percent)?;
    (percent >= RENAMED_PERCENT).then_some(best)
}

/// Lines of the base that the change has replaced by others. Either range of indices may be empty.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Hunk {
    pub base: Range<usize>,
    pub change: Range<usize>,
}

#[derive(Debug, Default)]
pub(super) struct LineDiff {
    pub hunks: Vec<Hunk>,
    /// The index of each unchanged line in the change, and on the base.
    pub unchanged: Vec<(usize, usize)>,
}

impl LineDiff {
    pub fn new<Line: Ord + Hash>(base: &[Line], change: &[Line]) -> Self {
        let unchanged = unchanged_lines(base, change);
        let mut hunks = Vec::new();
        let (mut next_of_change, mut next_of_base) = (0, 0);
        for (on_change, on_base) in unchanged
            .iter()
            .copied()
            .chain([(change.len(), base.len())])
        {
            if (on_change, on_base) != (next_of_change, next_of_base) {
                hunks.push(Hunk {
                    base: next_of_base..on_base,
                    change: next_of_change..on_change,
                });
            }
            (next_of_change, next_of_base) = (on_change + 1, on_base + 1);
        }
        Self { hunks, unchanged }
    }

    /// A line that was altered counts once.
    pub fn changed_lines(&self) -> usize {
        let sizes = self.hunks.iter();
        sizes
            .map(|hunk| hunk.base.len().max(hunk.change.len()))
            .sum()
    }

    /// The index on the base of a line that is unchanged.
    pub fn on_base(&self, index: usize) -> Option<usize> {
        let at = self.unchanged.binary_search_by_key(&index, |pair| pair.0);
        Some(self.unchanged[at.ok()?].1)
    }
}
