//! The base of a checkout: which commit it is, and its files as git would check them out.

use std::{
    ffi::OsStr,
    fs,
    os::unix::{ffi::OsStrExt as _, fs::chown},
    path::{Path, PathBuf},
};

use super::{
    SourceError,
    copy::{CheckoutCopy, LIMIT_BYTES},
    git::Git,
};
use crate::state::{self, StateError};

/// The commit at which `HEAD` left `reference`. Without a common history, as in a shallow clone, it is `reference` itself.
pub(super) fn commit_of(git: &Git, reference: &str) -> Option<String> {
    let tips = tips_of(git, reference);
    let tips = Vec::from_iter(tips.iter().map(String::as_str));
    if tips.is_empty() {
        return None;
    }
    // Of several tips, git takes the one that shares the most with `HEAD`.
    let common = git.line(&[&["merge-base", "HEAD"], &tips[..]].concat());
    common.or_else(|| git.line(&[&["merge-base", "--independent"], &tips[..]].concat()))
}

/// The commits that `reference` can mean. A local branch is often behind the one that it follows, so both count.
fn tips_of(git: &Git, reference: &str) -> Vec<String> {
    let on_origin = format!("origin/{reference}");
    let Some(local) = git.commit_named(&format!("refs/heads/{reference}")) else {
        let named = git
            .commit_named(reference)
            .or_else(|| git.commit_named(&on_origin))
            .or_else(|| last_fetched(git, reference));
        return Vec::from_iter(named);
    };
    let upstream = format!("{reference}@{{upstream}}");
    let upstream = git.line(&["rev-parse", "--abbrev-ref", &upstream]);
    let upstream = upstream.filter(|name| name.ends_with(&format!("/{reference}")));
    let remote = upstream.into_iter().chain([on_origin]);
    let remote = remote.filter_map(|name| git.commit_named(&name));
    remote.chain([local]).collect()
}

/// In a clone of a single branch, `git fetch origin NAME` records another branch only in `FETCH_HEAD`.
fn last_fetched(git: &Git, reference: &str) -> Option<String> {
    let file = git.path("--absolute-git-dir").ok()?.join("FETCH_HEAD");
    let name = reference.strip_prefix("origin/").unwrap_or(reference);
    let kinds = ["branch", "tag"].map(|kind| format!("\t{kind} '{name}' of "));
    let text = fs::read_to_string(file).ok()?;
    let mut lines = text.lines();
    let line = lines.find(|line| kinds.iter().any(|kind| line.contains(kind)))?;
    git.commit_named(line.split('\t').next()?)
}

/// The files that one repository gives to the base: the checkout's own, or those of a submodule.
#[derive(Debug)]
struct Tree {
    /// Its `.git` folder.
    repository: PathBuf,
    commit: String,
    /// Its top, seen from the top of the checkout's repository.
    place: PathBuf,
    names: Vec<PathBuf>,
}

/// All is known to be in the clone, and nothing is written yet.
#[derive(Debug)]
pub(super) struct BaseFiles {
    checkout: PathBuf,
    commit: String,
    /// The top of the checkout's work tree.
    top: PathBuf,
    /// The checkout, seen from `top`.
    prefix: PathBuf,
    trees: Vec<Tree>,
    size_bytes: u64,
}

impl BaseFiles {
    pub fn list(checkout: &Path, commit: &str) -> Result<Self, SourceError> {
        let git = Git::at(checkout);
        let mut files = Self {
            checkout: checkout.to_owned(),
            commit: commit.to_owned(),
            top: git.path("--show-toplevel")?,
            prefix: git.path("--show-prefix")?,
            trees: Vec::new(),
            size_bytes: 0,
        };
        files.add_tree(git.path("--absolute-git-dir")?, commit, Path::new(""))?;
        if files.size_bytes > LIMIT_BYTES {
            return Err(SourceError::TooLarge(checkout.to_owned()));
        }
        Ok(files)
    }

    /// For commands that only read objects. A submodule's own work tree may be gone.
    fn objects(&self, repository: &Path) -> Git {
        Git::detached(repository, &self.top)
    }

    fn add_tree(
        &mut self,
        repository: PathBuf,
        commit: &str,
        place: &Path,
    ) -> Result<(), SourceError> {
        let folder = self.top.join(place);
        let missing = || SourceError::NoCommit(folder.clone(), commit.to_owned());
        let listing = self
            .objects(&repository)
            .run(&["ls-tree", "-rlz", "--full-tree", commit], b"");
        let (mut names, mut submodules) = (Vec::new(), Vec::new());
        for entry in listing.map_err(|_| missing())?.split(|byte| *byte == 0) {
            let Some(([_, kind, id, size], name)) = split_entry(entry) else {
                continue;
            };
            if !place.join(name).starts_with(&self.prefix) {
                continue;
            }
            if kind == "commit" {
                submodules.push((name.to_owned(), id.to_owned()));
            } else {
                // A partial clone has no size for a file that it lacks.
                self.size_bytes += size.parse::<u64>().map_err(|_| missing())?;
                names.push(name.to_owned());
            }
        }
        let tree = Tree {
            repository,
            commit: commit.to_owned(),
            place: place.to_owned(),
            names,
        };
        for (name, id) in submodules {
            if let Some(repository) = self.find_submodule(&tree, &name, &id)? {
                self.add_tree(repository, &id, &place.join(name))?;
            }
        }
        self.trees.push(tree);
        Ok(())
    }

    /// The repository that has the commit of a submodule, which the change may have moved or removed.
    /// `None` if the checkout has the submodule too and has not checked it out, so that both sides lack it.
    fn find_submodule(
        &self,
        parent: &Tree,
        name: &Path,
        commit: &str,
    ) -> Result<Option<PathBuf>, SourceError> {
        let path = parent.place.join(name);
        let folder = self.top.join(&path);
        let is_empty = fs::read_dir(&folder).is_ok_and(|mut entries| entries.next().is_none());
        if is_empty {
            return Ok(None);
        }
        let in_place = Some(&folder).filter(|folder| folder.join(".git").exists());
        let in_place = in_place.and_then(|folder| Git::at(folder).path("--absolute-git-dir").ok());
        let stored = self.stored_submodule(parent, name);
        if in_place.is_none() && stored.is_none() {
            // Without an entry in `.gitmodules`, git checks nothing out there.
            return Ok(None);
        }
        let mut candidates = in_place.into_iter().chain(stored);
        match candidates.find(|found| self.objects(found).commit_named(commit).is_some()) {
            Some(repository) => Ok(Some(repository)),
            None => Err(SourceError::NoSubmodule {
                path,
                commit: commit.to_owned(),
                base: self.commit.clone(),
            }),
        }
    }

    /// Where git keeps the submodule that the parent's `.gitmodules` has at this path.
    fn stored_submodule(&self, parent: &Tree, path: &Path) -> Option<PathBuf> {
        let file = format!("{}:.gitmodules", parent.commit);
        let arguments = ["config", "-z", "--blob", &file, "--list"];
        let settings = self.objects(&parent.repository).run(&arguments, b"").ok()?;
        let settings = String::from_utf8_lossy(&settings);
        let name = settings.split('\0').find_map(|setting| {
            let (key, value) = setting.split_once('\n')?;
            let name = key.strip_prefix("submodule.")?.strip_suffix(".path")?;
            (Path::new(value) == path).then_some(name)
        })?;
        Some(parent.repository.join("modules").join(name))
    }

    /// Lets git write the files, so that their attributes apply.
    pub fn check_out(&self, scratch: &Path) -> Result<CheckoutCopy, SourceError> {
        let mut copy = CheckoutCopy::new(scratch)?;
        let root = copy.top.clone();
        copy.top = root.join(&self.prefix);
        for (number, tree) in self.trees.iter().enumerate() {
            let work_tree = root.join(&tree.place);
            state::make_folder(&work_tree, 0o755)?;
            let git = Git::detached(&tree.repository, &work_tree)
                .with(
                    "GIT_INDEX_FILE",
                    copy.folder.join(format!("index-{number}")),
                )
                .with_filters(&self.checkout)?;
            if let Some((user, group)) = git.owner {
                let folders = work_tree.ancestors();
                for folder in folders.take_while(|folder| folder.starts_with(&copy.folder)) {
                    chown(folder, Some(user), Some(group))
                        .map_err(StateError::io("cannot change the owner of", folder))?;
                }
            }
            let mut names = Vec::new();
            for name in &tree.names {
                names.extend(name.as_os_str().as_bytes());
                names.push(0);
            }
            git.run(&["read-tree", "--no-recurse-submodules", &tree.commit], b"")?;
            git.run(&["checkout-index", "-z", "--stdin"], &names)?;
            for name in &tree.names {
                let path = tree.place.join(name);
                copy.register(path.strip_prefix(&self.prefix).unwrap_or(&path))?;
            }
        }
        Ok(copy)
    }
}

/// An entry of `git ls-tree -l`: its mode, kind, id and size, and its name.
fn split_entry(entry: &[u8]) -> Option<([&str; 4], &Path)> {
    let at = entry.iter().position(|byte| *byte == b'\t')?;
    let words = Vec::from_iter(str::from_utf8(&entry[..at]).ok()?.split_whitespace());
    let name = Path::new(OsStr::from_bytes(&entry[at + 1..]));
    Some((words.try_into().ok()?, name))
}
