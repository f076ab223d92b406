//! The files of a checkout or of one of its commits, in memory, so that edits during a build do not reach it.
//!
//! Git only lists names and prints objects here. That runs no filter or hook of the repository, and writes nothing to it.

use std::{
    collections::BTreeMap,
    ffi::OsStr,
    fs,
    io::{self, Write as _},
    os::unix::{
        ffi::{OsStrExt as _, OsStringExt as _},
        fs::MetadataExt as _,
    },
    path::{Path, PathBuf},
    process::Stdio,
};

use sha2::{Digest as _, Sha256};

use super::{ELF_MAGIC, SourceError};
use crate::{host, state::StateError};

const LIMIT_BYTES: u64 = 1 << 30;
/// The modes of git.
pub(super) const LINK: u32 = 0o120_000;
const PLAIN: u32 = 0o100_644;
const EXECUTABLE: u32 = 0o100_755;
const SUBMODULE: u32 = 0o160_000;

#[derive(Debug, PartialEq, Eq)]
pub(super) struct SourceFile {
    pub mode: u32,
    /// For a link, its target.
    pub bytes: Vec<u8>,
}

impl SourceFile {
    pub fn digest(&self) -> String {
        format!("{:o} {:x}", self.mode, Sha256::digest(&self.bytes))
    }
}

type Files = BTreeMap<PathBuf, SourceFile>;

#[derive(Debug)]
pub struct Snapshot {
    pub(super) checkout: PathBuf,
    pub(super) files: Files,
    commit: Option<String>,
    is_modified: bool,
}

impl Snapshot {
    /// Tracked files as they are now, and untracked ones unless they are ignored, compiled, or below `skipped`.
    /// All paths are absolute. A folder outside git needs an empty repository, which is made in `scratch`.
    pub fn of_checkout(
        checkout: &Path,
        skipped: &[PathBuf],
        scratch: &Path,
    ) -> Result<Self, SourceError> {
        let mut reader = CheckoutReader {
            top: checkout,
            skipped,
            files: Files::new(),
            size_bytes: 0,
        };
        let mut commit = None;
        if is_tracked(checkout) {
            commit = commit_named(checkout, "HEAD");
            reader.add(checkout, &[])?;
        } else {
            let empty = scratch.join("empty.git").display().to_string();
            git(Path::new("/"), &["init", "--bare", &empty], b"")?;
            reader.add(checkout, &["--git-dir", &empty, "--work-tree=."])?;
        }
        let committed = commit
            .as_ref()
            .and_then(|commit| files_of(checkout, commit).ok());
        Ok(Self {
            checkout: checkout.to_owned(),
            is_modified: committed.as_ref() != Some(&reader.files),
            files: reader.files,
            commit,
        })
    }

    /// The commit at which `HEAD` left `reference`, so that later fixes there are not held against the change.
    /// Without a common history, as in a shallow clone, it is `reference` itself.
    pub fn of_base(checkout: &Path, reference: &str) -> Result<Self, SourceError> {
        host::command("git")?;
        let named = commit_named(checkout, reference)
            .or_else(|| commit_named(checkout, &format!("origin/{reference}")))
            .filter(|_| is_tracked(checkout))
            .ok_or_else(|| SourceError::NoCommit(checkout.to_owned(), reference.to_owned()))?;
        let commit = git_line(checkout, &["merge-base", "HEAD", &named]).unwrap_or(named);
        Ok(Self {
            checkout: checkout.to_owned(),
            files: files_of(checkout, &commit)?,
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
}

struct CheckoutReader<'a> {
    top: &'a Path,
    skipped: &'a [PathBuf],
    files: Files,
    size_bytes: u64,
}

impl CheckoutReader<'_> {
    fn add(&mut self, folder: &Path, options: &[&str]) -> Result<(), SourceError> {
        let list = [
            "ls-files",
            "-zt",
            "--cached",
            "--others",
            "--exclude-standard",
        ];
        for entry in git(folder, &[options, &list].concat(), b"")?.split(|byte| *byte == 0) {
            let [tag, _, name @ ..] = entry else { continue };
            let (is_untracked, path) = (*tag == b'?', folder.join(OsStr::from_bytes(name)));
            let is_skipped =
                is_untracked && self.skipped.iter().any(|skipped| path.starts_with(skipped));
            let mut parents = path
                .ancestors()
                .skip(1)
                .take_while(|parent| *parent != folder);
            if is_skipped || parents.any(|parent| parent.is_symlink() || !parent.is_dir()) {
                continue;
            }
            if !path.is_symlink() && path.join(".git").exists() {
                self.add(&path, &[])?;
            } else if let Some(file) = self
                .read(&path)
                .map_err(StateError::io("cannot read", &path))?
            {
                // `make` would take what the host has compiled for up to date.
                let is_compiled =
                    file.bytes.starts_with(ELF_MAGIC) || file.bytes.starts_with(b"!<arch>\n");
                if !(is_untracked && is_compiled) {
                    self.files.insert(
                        path.strip_prefix(self.top).unwrap_or(&path).to_owned(),
                        file,
                    );
                }
            }
        }
        Ok(())
    }

    /// `None` if it was deleted, or is neither a file nor a link.
    fn read(&mut self, path: &Path) -> io::Result<Option<SourceFile>> {
        let metadata = match path.symlink_metadata() {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            other => other?,
        };
        self.size_bytes += metadata.len();
        if self.size_bytes > LIMIT_BYTES {
            return Err(io::Error::other(
                "the checkout has more than 1 GiB; name large files in .gitignore",
            ));
        }
        Ok(if metadata.is_symlink() {
            Some(SourceFile {
                mode: LINK,
                bytes: fs::read_link(path)?.into_os_string().into_vec(),
            })
        } else if metadata.is_file() {
            let mode = if metadata.mode() & 0o100 == 0 {
                PLAIN
            } else {
                EXECUTABLE
            };
            Some(SourceFile {
                mode,
                bytes: fs::read(path)?,
            })
        } else {
            None
        })
    }
}

/// The files of a commit below `folder`, with those of the submodules that are checked out.
fn files_of(folder: &Path, commit: &str) -> Result<Files, SourceError> {
    let missing = || SourceError::NoCommit(folder.to_owned(), commit.to_owned());
    let tree = git(folder, &["ls-tree", "-rz", commit], b"").map_err(|_| missing())?;
    let (mut files, mut blobs, mut ids) = (Files::new(), Vec::new(), String::new());
    for entry in tree.split(|byte| *byte == 0) {
        let Some(([mode, _, id], name)) = split_header(entry, b'\t') else {
            continue;
        };
        let name = Path::new(OsStr::from_bytes(name));
        let mode = u32::from_str_radix(mode, 8).unwrap_or(PLAIN);
        if mode != SUBMODULE {
            blobs.push((name, mode));
            ids.extend([id, "\n"]);
        } else if folder.join(name).join(".git").exists() {
            for (inner, file) in files_of(&folder.join(name), id)? {
                files.insert(name.join(inner), file);
            }
        }
    }
    let objects = git(folder, &["cat-file", "--batch"], ids.as_bytes()).map_err(|_| missing())?;
    let mut rest = &objects[..];
    for (name, mode) in blobs {
        let object = split_header(rest, b'\n')
            .and_then(|([.., size], body)| body.split_at_checked(size.parse().ok()?));
        let (bytes, after) = object.ok_or_else(missing)?;
        files.insert(
            name.to_owned(),
            SourceFile {
                mode,
                bytes: bytes.to_vec(),
            },
        );
        rest = after.get(1..).unwrap_or_default();
    }
    Ok(files)
}

/// The three words before `end`, and the bytes after it.
fn split_header(bytes: &[u8], end: u8) -> Option<([&str; 3], &[u8])> {
    let at = bytes.iter().position(|byte| *byte == end)?;
    let mut words = str::from_utf8(&bytes[..at]).ok()?.split(' ');
    Some((
        [words.next()?, words.next()?, words.next()?],
        &bytes[at + 1..],
    ))
}

/// False also for a folder that merely lies in another project's checkout.
fn is_tracked(folder: &Path) -> bool {
    git_line(folder, &["ls-files"]).is_some()
}

fn commit_named(folder: &Path, reference: &str) -> Option<String> {
    let commit = format!("{reference}^{{commit}}");
    git_line(
        folder,
        &["rev-parse", "--verify", "--end-of-options", &commit],
    )
}

fn git_line(folder: &Path, arguments: &[&str]) -> Option<String> {
    let output = git(folder, arguments, b"").ok()?;
    String::from_utf8_lossy(&output)
        .lines()
        .next()
        .map(str::to_owned)
}

fn git(folder: &Path, arguments: &[&str], input: &[u8]) -> Result<Vec<u8>, SourceError> {
    let owner = folder
        .metadata()
        .map_err(StateError::io("cannot read", folder))?
        .uid();
    let mut command = host::command("git")?;
    // A hook that calls the harness has set these for its own repository.
    for name in ["GIT_DIR", "GIT_WORK_TREE", "GIT_INDEX_FILE"] {
        command.env_remove(name);
    }
    let child = command
        .current_dir(folder)
        // The user's own list of ignored files.
        .envs(std::env::var_os("HOME").map(|home| ("HOME", home)))
        // Git before 2.38 takes no `safe.directory` from the command line.
        .env("SUDO_UID", owner.to_string())
        // A partial clone would fetch what it lacks.
        .env("GIT_ALLOW_PROTOCOL", "none")
        .args(["-c", "safe.directory=*", "-c", "core.fsmonitor="])
        .args(arguments)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn();
    let output = child.and_then(|mut child| {
        let stdin = child.stdin.take();
        std::thread::scope(|scope| {
            scope.spawn(|| stdin.map(|mut stdin| stdin.write_all(input)));
            child.wait_with_output()
        })
    });
    let output = output.map_err(StateError::io("cannot run git in", folder))?;
    if !output.status.success() {
        let stderr = String::from_utf8_lossy(&output.stderr);
        return Err(host::failed(
            &host::line("git", arguments),
            output.status.code(),
            "",
            &stderr,
        )
        .into());
    }
    Ok(output.stdout)
}

#[cfg(test)]
mod tests {
    use super::*;

    const CHECKOUTS: &str = r#"
git() { command git -c user.name=t -c user.email=t@t -c protocol.file.allow=always "$@"; }
commit() { git add -A; git commit -m .; }
git init lib; (cd lib; printf 1 >l; commit)
git init -b 'x;$y' 'a b'; cd 'a b'
printf 1 >edited; printf 1 >gone; echo ignored >.gitignore; git submodule add ../lib; commit
git branch change; printf 1 >later; commit; git checkout change
git worktree add --detach ../tree; git clone --depth 1 --no-single-branch "file://$PWD" ../shallow
mkdir results; rm gone; printf 2 | tee edited new ignored results/run lib/l; printf '\177ELF' >stale; ln -s new link
cp -a . ../plain; rm -rf ../plain/.git ../plain/lib/.git
"#;

    fn listed(snapshot: &Snapshot) -> String {
        let files = snapshot
            .files
            .iter()
            .map(|(name, file)| format!("{}={}", name.display(), file.bytes.escape_ascii()));
        Vec::from_iter(files.filter(|file| !file.starts_with('.'))).join(" ")
    }

    #[test]
    fn a_checkout_is_read_as_it_is_and_its_base_as_it_was() {
        let top = tempfile::tempdir().unwrap();
        let script = format!("cd {}; {CHECKOUTS}", top.path().display());
        host::run("sh", &["-ec", &script], host::QUICK_TIMEOUT).unwrap();
        let at = |name| top.path().join(name);
        let now = |name| {
            Snapshot::of_checkout(&at(name), &[at(name).join("results")], top.path()).unwrap()
        };
        for (name, revision) in [("a b", "-dirty"), ("plain", "uncommitted")] {
            assert_eq!(listed(&now(name)), "edited=2 lib/l=2 link=new new=2");
            assert_eq!(now(name).revision(0), revision);
        }
        let base = |name| Snapshot::of_base(&at(name), "x;$y");
        assert_eq!(listed(&base("a b").unwrap()), "edited=1 gone=1 lib/l=1");
        assert_eq!(now("tree").revision(40), base("tree").unwrap().revision(40));
        assert_eq!(listed(&base("shallow").unwrap()), "edited=1 gone=1 later=1");
        assert!(base("plain").is_err() && Snapshot::of_base(&at("tree"), "--all").is_err());
    }
}
