//! The files of a checkout or of one of its commits, as they were before its build.

use std::{
    ffi::OsStr,
    io,
    os::unix::ffi::OsStrExt as _,
    path::{Path, PathBuf},
    sync::Arc,
};

use super::{
    ELF_MAGIC, SourceError,
    base::{self, BaseFiles},
    copy::{CheckoutCopy, LIMIT_BYTES, starts_with},
    git::Git,
};
use crate::{host, state::StateError};

const ARCHIVE_MAGIC: &[u8] = b"!<arch>\n";
/// The tags of `git ls-files -v`. For a file with another tag than this one, git does not look for changes.
const TRACKED: u8 = b'H';
const UNTRACKED: u8 = b'?';

#[derive(Debug)]
enum SnapshotFiles {
    Copied(Arc<CheckoutCopy>),
    /// A commit does not change, so it is written only for its build.
    Committed(BaseFiles),
}

#[derive(Debug)]
pub struct CheckoutSnapshot {
    pub(super) checkout: PathBuf,
    files: SnapshotFiles,
    commit: Option<String>,
    is_modified: bool,
}

impl CheckoutSnapshot {
    /// Tracked files as they are now, and untracked ones unless they are ignored, compiled, or below `skipped`.
    /// All paths are absolute. The files are copied into `scratch`, and stay there as long as the snapshot.
    pub fn of_checkout(
        checkout: &Path,
        skipped: &[PathBuf],
        scratch: &Path,
    ) -> Result<Self, SourceError> {
        let mut reader = CheckoutReader {
            top: checkout,
            skipped,
            copy: CheckoutCopy::new(scratch)?,
            size_bytes: 0,
            is_modified: false,
        };
        let (git, mut commit) = (Git::at(checkout), None);
        if git.is_tracked() {
            commit = git.commit_named("HEAD");
            reader.add_repository(checkout)?;
        } else {
            // Git applies `.gitignore` only with a repository.
            let empty = reader.copy.folder.join("empty.git");
            Git::at(Path::new("/")).run(&["init", "--bare", &empty.to_string_lossy()], b"")?;
            reader.add(checkout, &Git::detached(&empty, checkout))?;
        }
        Ok(Self {
            checkout: checkout.to_owned(),
            is_modified: reader.is_modified,
            files: SnapshotFiles::Copied(Arc::new(reader.copy)),
            commit,
        })
    }

    /// The commit at which `HEAD` left `reference`, so that later fixes there are not held against the change.
    /// Without a common history, as in a shallow clone, it is `reference` itself. Writes nothing.
    pub fn of_base(checkout: &Path, reference: &str) -> Result<Self, SourceError> {
        host::command("git")?;
        let git = Git::at(checkout);
        let commit = base::commit_of(&git, reference)
            .filter(|_| git.is_tracked())
            .ok_or_else(|| SourceError::NoCommit(checkout.to_owned(), reference.to_owned()))?;
        Ok(Self {
            checkout: checkout.to_owned(),
            files: SnapshotFiles::Committed(BaseFiles::list(checkout, &commit)?),
            commit: Some(commit),
            is_modified: false,
        })
    }

    /// The commit in so many digits, followed by `-dirty` if the files differ from it.
    pub fn revision(&self, digits: usize) -> String {
        match &self.commit {
            Some(commit) if self.is_modified => format!("{commit:.digits$}-dirty"),
            Some(commit) => format!("{commit:.digits$}"),
            None => "uncommitted".to_owned(),
        }
    }

    /// The files that the commit has in this folder of the checkout, each with its path from the checkout's top.
    #[doc(hidden)]
    pub fn committed_files(&self, folder: &str) -> Result<Vec<(PathBuf, Vec<u8>)>, SourceError> {
        let Some(commit) = &self.commit else {
            return Ok(Vec::new());
        };
        let git = Git::at(&self.checkout);
        let names = git.run(
            &["ls-tree", "-rz", "--name-only", commit, "--", folder],
            b"",
        )?;
        let mut files = Vec::new();
        for name in String::from_utf8_lossy(&names).split_terminator('\0') {
            let content = git.run(&["cat-file", "blob", &format!("{commit}:./{name}")], b"")?;
            files.push((PathBuf::from(name), content));
        }
        Ok(files)
    }

    pub(super) fn is_base(&self) -> bool {
        matches!(self.files, SnapshotFiles::Committed(_))
    }

    /// The files on the disk. Those of a base are written into `scratch` now.
    pub(super) fn files(&self, scratch: &Path) -> Result<Arc<CheckoutCopy>, SourceError> {
        match &self.files {
            SnapshotFiles::Copied(copy) => Ok(Arc::clone(copy)),
            SnapshotFiles::Committed(base) => base.check_out(scratch).map(Arc::new),
        }
    }
}

struct CheckoutReader<'a> {
    top: &'a Path,
    skipped: &'a [PathBuf],
    copy: CheckoutCopy,
    size_bytes: u64,
    is_modified: bool,
}

impl CheckoutReader<'_> {
    fn add_repository(&mut self, folder: &Path) -> Result<(), SourceError> {
        let git = Git::at(folder);
        self.add(folder, &git)?;
        // The files of a submodule are compared in its own turn.
        let status = [
            "status",
            "--porcelain",
            "-uno",
            "--ignore-submodules=dirty",
            ".",
        ];
        let changes = git.with_filters(folder)?.run(&status, b"");
        self.is_modified |= !changes.is_ok_and(|changes| changes.is_empty());
        Ok(())
    }

    fn add(&mut self, folder: &Path, git: &Git) -> Result<(), SourceError> {
        let list = [
            "ls-files",
            "-zv",
            "--cached",
            "--others",
            "--exclude-standard",
        ];
        for entry in git.run(&list, b"")?.split(|byte| *byte == 0) {
            let [tag, _, name @ ..] = entry else { continue };
            let path = folder.join(OsStr::from_bytes(name));
            let is_skipped =
                *tag == UNTRACKED && self.skipped.iter().any(|skipped| path.starts_with(skipped));
            let mut parents = path
                .ancestors()
                .skip(1)
                .take_while(|parent| *parent != folder);
            if is_skipped || parents.any(|parent| parent.is_symlink() || !parent.is_dir()) {
                continue;
            }
            if !path.is_symlink() && path.join(".git").exists() {
                self.add_repository(&path)?;
            } else if let Some(size_bytes) = size_of_source(&path, *tag == UNTRACKED)
                .map_err(StateError::io("cannot read", &path))?
            {
                self.size_bytes += size_bytes;
                if self.size_bytes > LIMIT_BYTES {
                    return Err(SourceError::TooLarge(self.top.to_owned()));
                }
                let name = path.strip_prefix(self.top).unwrap_or(&path);
                self.copy.add(name, &path)?;
            } else {
                continue;
            }
            self.is_modified |= *tag != TRACKED;
        }
        Ok(())
    }
}

/// `None` if it was deleted, is neither a file nor a link, or was compiled here.
fn size_of_source(path: &Path, is_untracked: bool) -> io::Result<Option<u64>> {
    let metadata = match path.symlink_metadata() {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        other => other?,
    };
    if !metadata.is_file() {
        return Ok(metadata.is_symlink().then_some(metadata.len()));
    }
    // `make` would take what the host has compiled for up to date.
    let is_compiled =
        is_untracked && (starts_with(path, ELF_MAGIC)? || starts_with(path, ARCHIVE_MAGIC)?);
    Ok((!is_compiled).then_some(metadata.len()))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use tempfile::TempDir;

    use super::*;

    const GIT: &str = r#"
git() { command git -c user.name=t -c user.email=t@t -c protocol.file.allow=always "$@"; }
commit() { git add -A; git commit -m .; }
"#;

    struct Checkouts(TempDir);

    impl Checkouts {
        fn new(script: &str) -> Self {
            let checkouts = Self(tempfile::tempdir().unwrap());
            checkouts.run(script);
            checkouts
        }

        fn run(&self, script: &str) {
            let script = format!("cd {}; {GIT} {script}", self.0.path().display());
            host::run("sh", &["-ec", &script], 6 * host::QUICK_TIMEOUT).unwrap();
        }

        fn now(&self, name: &str) -> CheckoutSnapshot {
            let folder = self.0.path().join(name);
            CheckoutSnapshot::of_checkout(&folder, &[folder.join("results")], self.0.path())
                .unwrap()
        }

        fn base(&self, name: &str, reference: &str) -> Result<CheckoutSnapshot, SourceError> {
            CheckoutSnapshot::of_base(&self.0.path().join(name), reference)
        }

        fn listed(&self, snapshot: &CheckoutSnapshot) -> String {
            let copy = snapshot.files(self.0.path()).unwrap();
            let files = copy.digests.keys().map(|name| {
                let bytes = fs::read(copy.top.join(name)).unwrap();
                format!("{}={}", name.display(), bytes.escape_ascii())
            });
            Vec::from_iter(files.filter(|file| !file.starts_with('.'))).join(" ")
        }

        fn listed_base(&self, name: &str, reference: &str) -> String {
            self.listed(&self.base(name, reference).unwrap())
        }
    }

    #[test]
    fn a_checkout_is_read_as_it_is_and_its_base_as_it_was() {
        let all = Checkouts::new(
            r#"
git init lib; (cd lib; printf 1 >l; commit)
git init -b 'x;$y' 'a b'; cd 'a b'
printf 1 >edited; printf 1 >gone; echo ignored >.gitignore; git submodule add ../lib; commit
git branch change; printf 1 >later; commit; git checkout change
git worktree add --detach ../tree; git clone --depth 1 --no-single-branch "file://$PWD" ../shallow
mkdir results; rm gone; printf 2 | tee edited new ignored results/run lib/l; printf '\177ELF' >stale; ln -s new link
cp -a . ../plain; rm -rf ../plain/.git ../plain/lib/.git
"#,
        );
        for (name, revision) in [("a b", "-dirty"), ("plain", "uncommitted")] {
            assert_eq!(all.listed(&all.now(name)), "edited=2 lib/l=2 link=2 new=2");
            assert_eq!(all.now(name).revision(0), revision);
        }
        assert_eq!(all.listed_base("a b", "x;$y"), "edited=1 gone=1 lib/l=1");
        let base = all.base("tree", "x;$y").unwrap();
        assert_eq!(all.now("tree").revision(40), base.revision(40));
        assert_eq!(
            all.listed_base("shallow", "x;$y"),
            "edited=1 gone=1 later=1"
        );
        assert!(all.base("plain", "x;$y").is_err() && all.base("tree", "--all").is_err());

        let before = all.now("tree");
        all.run("printf 3 >tree/edited");
        assert_eq!(all.listed(&before), "edited=1 gone=1");
        assert_eq!(all.now("tree").revision(0), "-dirty");
    }

    #[test]
    fn the_base_is_what_git_would_check_out() {
        let all = Checkouts::new(
            r"
git init lib; (cd lib; printf 1 >l; commit)
git init -b main top; cd top; mkdir db
git config filter.loud.smudge 'tr a-z A-Z'; git config filter.loud.clean 'tr A-Z a-z'
printf '*.bat eol=crlf\n*.big filter=loud\n' >.gitattributes
printf 'a\r\n' >db/x.bat; printf B >db/x.big; printf 1 >outside; git submodule add ../lib db/old; commit
git checkout -b change
",
        );
        let files = r"old/l=1 x.bat=a\r\n x.big=B";
        assert_eq!(all.listed(&all.now("top/db")), files);
        assert_eq!(all.now("top/db").revision(0), "");
        for change in ["git mv db/old db/new", "git rm db/new .gitattributes"] {
            all.run(&format!("cd top; {change}; commit"));
            assert_eq!(all.listed_base("top/db", "main"), files, "{change}");
        }
        all.run("git clone top clone");
        let refusal = all.base("clone", "main").unwrap_err().to_string();
        let (_, remedy) = refusal.split_once("get it with: ").unwrap();
        all.run(&format!("cd clone; {remedy}"));
        assert!(all.listed_base("clone", "main").contains("db/old/l=1"));
        assert_eq!(all.now("clone").revision(0), "");
    }

    #[test]
    fn the_base_is_the_newest_that_was_fetched() {
        let all = Checkouts::new(
            r#"
git init -b main origin; (cd origin; printf 1 >f; commit); git clone origin stale
(cd origin; printf 2 >f; commit; git checkout -b change; printf 3 >f; commit)
(cd stale; git fetch; git checkout change)
git clone --depth 1 "file://$PWD/origin" single
"#,
        );
        assert_eq!(all.listed_base("stale", "main"), "f=2");
        assert_eq!(all.listed_base("stale", "HEAD"), "f=3");
        let refusal = all.base("single", "main").unwrap_err().to_string();
        assert!(refusal.ends_with("git fetch origin main"), "{refusal}");
        all.run("cd single; git fetch --depth 1 origin main");
        for name in ["main", "origin/main"] {
            assert_eq!(all.listed_base("single", name), "f=2");
        }
    }
}
