//! Turns a checkout (`--source`) into an own build: a folder to lay over an image's root.
//!
//! ```text
//! images/.builds/work/HASH/        one for each checkout and way to build it: src/ with what earlier builds left, build.log
//! images/.builds/done/HASH/NAME/   what a build installed; complete or absent
//! ```

mod snapshot;

use std::{
    collections::{BTreeMap, BTreeSet},
    ffi::OsStr,
    fs::{self, File},
    io::{self, Write as _},
    os::unix::{
        ffi::OsStrExt as _,
        fs::{MetadataExt as _, OpenOptionsExt as _, symlink},
    },
    path::{Component, Path, PathBuf},
    time::{Duration, SystemTime},
};

use sha2::{Digest as _, Sha256};
use thiserror::Error;

pub use self::snapshot::Snapshot;
use self::snapshot::{LINK, SourceFile};
use super::{BuildPhase, BuildProgress, GoProgram, Image, ImageError, ImageStore, OwnBuild, own};
use crate::{
    host::{self, HostError},
    state::{self, StateError},
};

/// At the top of a build, and so of its nodes: the revision, then `KIND SHA256 PATH` for each `binary` and `script`.
pub const MANIFEST: &str = ".harness-source";
const BUILDS: &str = ".builds";
const CONTAINER: &str = include_str!("container.sh");
const NOBODY: &str = "65534";
const PASSED_VARIABLES: [&str; 5] = [
    "GOPROXY",
    "GOSUMDB",
    "http_proxy",
    "https_proxy",
    "no_proxy",
];
const ELF_MAGIC: &[u8] = b"\x7fELF";
const BUILD_TIMEOUT: Duration = Duration::from_secs(60 * 60);
const KEPT_BUILDS: usize = 50;
const KEPT_WORKSPACES: usize = 8;
/// An image is made again from its build in seconds.
const KEPT_IMAGES: usize = 8;

#[derive(Debug, Error)]
#[non_exhaustive]
pub enum SourceError {
    #[error("{} has no commit {:?}, or not all its files; name a branch, tag or commit of its git repository, and fetch it first", .0.display(), .1)]
    NoCommit(PathBuf, String),
    /// With the compiler's last lines.
    #[error("{0}")]
    Failed(String),
    #[error(
        "build-command put no usr, opt or etc folder into $DESTDIR; end it with a line such as `make install`"
    )]
    NothingInstalled,
    #[error(transparent)]
    Image(#[from] ImageError),
    #[error(transparent)]
    State(#[from] StateError),
    #[error(transparent)]
    Tool(#[from] HostError),
}

#[non_exhaustive]
pub enum BuildMethod<'a> {
    /// For `sh`, in a copy of the checkout. It installs into `$DESTDIR`.
    Command(&'a str),
    /// The checkout replaces this module in the program.
    Module(&'a str, &'a GoProgram),
}

/// Whether the path names the build of a checkout, on this machine or another.
pub fn is_build(path: &Path) -> bool {
    path.ancestors()
        .nth(3)
        .is_some_and(|folder| folder.ends_with(BUILDS))
}

fn short_hash(text: &str) -> String {
    format!("{:.16x}", Sha256::digest(text))
}

impl ImageStore {
    pub fn builds_folder(&self) -> PathBuf {
        self.folder.join(BUILDS)
    }

    /// The folder of the snapshot's build. Unless that is cached, it is made in a container of `builder`.
    pub fn build_source(
        &self,
        snapshot: &Snapshot,
        method: &BuildMethod<'_>,
        builder: &Image,
        progress: &mut dyn FnMut(&BuildProgress),
    ) -> Result<PathBuf, SourceError> {
        let how = match method {
            BuildMethod::Command(command) => (*command).to_owned(),
            BuildMethod::Module(_, program) => program.canonical_text(),
        };
        let (checkout, revision) = (&snapshot.checkout, snapshot.revision(64));
        let key = short_hash(&format!(
            "{checkout:?} {} {} {CONTAINER} {how}",
            builder.name, builder.meta.built_unix_ms
        ));
        let mut digests = BTreeMap::new();
        for (name, file) in &snapshot.files {
            digests.insert(name_as_text(name), file.digest());
        }
        let name = checkout.file_name().unwrap_or_default().to_string_lossy();
        let name = name.replace(|letter: char| !letter.is_ascii_alphanumeric(), "-");
        let name = format!("{name:.40}-{}", snapshot.revision(8));
        let work = self.builds_folder().join("work").join(&key);
        let done = self
            .builds_folder()
            .join("done")
            .join(short_hash(&format!("{key} {revision} {digests:?}")));
        let _lock = self.lock(&key, progress)?;
        for folder in [&done, &work] {
            // Marks it as used, if it exists.
            let _ = File::open(folder).and_then(|folder| folder.set_modified(SystemTime::now()));
        }
        let (out, build) = (work.join("out"), done.join(&name));
        if build.is_dir() {
            return Ok(build);
        }
        self.check_space()?;
        progress(&BuildProgress::at(BuildPhase::Compile, &name));
        state::make_folder(&self.builds_folder(), 0o755)?;
        state::make_folder(&work, 0o700)?;
        // It is absent during a build, so that one which was killed is not continued.
        let index = work.join("files.json");
        let before = serde_json::from_slice(&fs::read(&index).unwrap_or_default());
        state::remove_file(&index)?;
        update_copy(
            &work.join("src"),
            snapshot,
            before.unwrap_or_default(),
            &digests,
        )?;
        let compiled = compile(&work, method, builder);
        if matches!(compiled, Ok(()) | Err(SourceError::Failed(_))) {
            state::write_json(&index, &digests)?;
        }
        compiled?;
        write_manifest(&out, &revision)?;
        host::run(
            "chmod",
            &[Path::new("-R"), Path::new("ug-s"), &out],
            host::QUICK_TIMEOUT,
        )?;
        host::run(
            "chown",
            &[Path::new("-R"), Path::new("0:0"), &out],
            host::QUICK_TIMEOUT,
        )?;
        state::make_folder(&done, 0o755)?;
        fs::rename(&out, &build).map_err(StateError::io("cannot rename", &out))?;
        self.remove_old_builds();
        Ok(build)
    }

    /// What cannot be removed, such as an image in use, stays until the next build.
    fn remove_old_builds(&self) {
        for (folder, kept) in [("done", KEPT_BUILDS), ("work", KEPT_WORKSPACES)] {
            let mut by_age = BTreeSet::new();
            for entry in fs::read_dir(self.builds_folder().join(folder))
                .into_iter()
                .flatten()
                .flatten()
            {
                by_age.insert((
                    entry.metadata().map_or(0, |metadata| metadata.mtime()),
                    entry.path(),
                ));
            }
            for (_, path) in by_age.iter().rev().skip(kept) {
                let _ = state::remove_folder(path);
            }
        }
        let mut images = self.list().unwrap_or_default();
        images.retain(|image| {
            image
                .meta
                .recipe
                .own_builds()
                .iter()
                .any(|build| is_build(&build.path))
        });
        for image in &images {
            let newer = images
                .iter()
                .filter(|other| other.meta.built_unix_ms > image.meta.built_unix_ms);
            if newer.count() >= KEPT_IMAGES {
                let _ = self.remove(&image.name);
            }
        }
    }
}

fn name_as_text(name: &Path) -> String {
    name.as_os_str().as_bytes().escape_ascii().to_string()
}

/// Writes the files whose content changed. They get the current time, whatever time they have in the checkout.
fn update_copy(
    copy: &Path,
    snapshot: &Snapshot,
    before: BTreeMap<String, String>,
    now: &BTreeMap<String, String>,
) -> Result<(), StateError> {
    // What was made from a deleted file must go with it.
    if before.is_empty() || before.keys().any(|name| !now.contains_key(name)) {
        state::remove_folder(copy)?;
    }
    for (name, file) in &snapshot.files {
        let (key, path) = (name_as_text(name), copy.join(name));
        if before.get(&key) != now.get(&key) || path.symlink_metadata().is_err() {
            write_below(copy, name, file).map_err(StateError::io("cannot write", &path))?;
        }
    }
    Ok(())
}

/// Follows no link that a build has left.
fn write_below(top: &Path, name: &Path, file: &SourceFile) -> io::Result<()> {
    let mut path = top.to_owned();
    for part in name.components() {
        let Component::Normal(part) = part else {
            return Err(io::ErrorKind::InvalidFilename.into());
        };
        fs::create_dir_all(&path)?;
        path.push(part);
        if path
            .symlink_metadata()
            .is_ok_and(|metadata| !metadata.is_dir())
        {
            fs::remove_file(&path)?;
        }
    }
    if file.mode == LINK {
        return symlink(OsStr::from_bytes(&file.bytes), path);
    }
    File::options()
        .write(true)
        .create_new(true)
        .mode(file.mode & 0o777)
        .open(path)?
        .write_all(&file.bytes)
}

fn compile(work: &Path, method: &BuildMethod<'_>, builder: &Image) -> Result<(), SourceError> {
    for folder in ["out", "program", "tmp"] {
        state::remove_folder(&work.join(folder))?;
    }
    let (command, modules) = match method {
        BuildMethod::Command(command) => ((*command).to_owned(), String::new()),
        BuildMethod::Module(module, program) => program.prepare_for_checkout(
            &work.join("program"),
            builder.meta.recipe.suite(),
            module,
        )?,
    };
    let passed = PASSED_VARIABLES
        .iter()
        .filter_map(|name| Some(format!("{name}={}", std::env::var(name).ok()?)));
    let passed = Vec::from_iter(passed);
    let (folder, image) = (work.to_string_lossy(), builder.rootfs.to_string_lossy());
    let mut words = vec!["-i", "PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"];
    words.extend(passed.iter().map(String::as_str));
    words.extend(
        "setpriv --pdeathsig KILL unshare --mount --pid --ipc --uts --fork --kill-child sh -ec"
            .split(' '),
    );
    words.extend([CONTAINER, "sh", &folder, &image, &modules, NOBODY, &command]);
    let ran = host::run_any("env", &words, BUILD_TIMEOUT).map_err(|error| match error {
        HostError::TimedOut { timeout, .. } => HostError::TimedOut {
            command: "the build".to_owned(),
            timeout,
        },
        other => other,
    })?;
    match ran.stdout.trim() {
        "0" => Ok(()),
        "" => Err(host::failed("the build's container", ran.code, "", &ran.stderr).into()),
        status => {
            let log = format!("{folder}/build.log");
            let end = host::run("tail", &["-c", "1M", &log], host::QUICK_TIMEOUT)?;
            Err(SourceError::Failed(format!(
                "{}\nIt ended with status {status}; all its output is in {log}",
                last_lines(&end)
            )))
        }
    }
}

/// The end of a build's output, after its first error if parallel jobs have pushed that out.
fn last_lines(log: &str) -> String {
    // Some projects turn the compiler's colours on for any output.
    let mut parts = log.split("\x1b[");
    let mut plain = parts.next().unwrap_or_default().to_owned();
    plain.extend(parts.filter_map(|part| Some(part.split_once(char::is_alphabetic)?.1)));
    let lines = Vec::from_iter(plain.lines());
    let (earlier, last) = lines.split_at(lines.len().saturating_sub(20));
    let error = earlier.iter().find(|line| line.contains(" error: "));
    Vec::from_iter(
        error
            .into_iter()
            .chain(last)
            .map(|line| format!("{line:.300}")),
    )
    .join("\n")
}

fn write_manifest(out: &Path, revision: &str) -> Result<(), SourceError> {
    OwnBuild::read(out).map_err(|error| match error {
        own::OwnBuildError::NotRoot(_) => SourceError::NothingInstalled,
        other => ImageError::from(other).into(),
    })?;
    let mut text = format!("{revision}\n");
    for path in own::entries(out).map_err(ImageError::from)? {
        if path.is_symlink() || !path.is_file() {
            continue;
        }
        let bytes = fs::read(&path).map_err(StateError::io("cannot read", &path))?;
        for (magic, kind) in [(ELF_MAGIC, "binary"), (b"#!", "script")] {
            if bytes.starts_with(magic) {
                let name = path.strip_prefix(out).unwrap_or(&path).display();
                text += &format!("{kind} {:x} /{name}\n", Sha256::digest(&bytes));
            }
        }
    }
    let file = SourceFile {
        mode: 0o644,
        bytes: text.into_bytes(),
    };
    Ok(write_below(out, Path::new(MANIFEST), &file)
        .map_err(StateError::io("cannot write to", out))?)
}
