//! Turns a checkout (`--source`) into an own build: a folder to lay over an image's root.
//!
//! ```text
//! images/.builds/copies/ID/        the files of a checkout or a commit, while a command needs them
//! images/.builds/work/HASH/        one for each checkout and way to build it: cache/ is $HOME, and change/src/ has
//!                                  what earlier builds left
//! images/.builds/logs/HASH-SIDE    the output of the last build there
//! images/.builds/done/HASH/NAME/   what a build installed; complete or absent
//! ```

mod base;
mod compile;
mod copy;
mod files;
mod git;
pub mod go_checkout;
mod log;
mod snapshot;

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::{self, File},
    os::unix::fs::{MetadataExt as _, PermissionsExt as _},
    path::{Path, PathBuf},
    time::SystemTime,
};

use rustix::fs::{FlockOperation, flock};
use sha2::{Digest as _, Sha256};
use thiserror::Error;

pub use self::{
    files::{SnapshotFolder, binaries_of},
    snapshot::CheckoutSnapshot,
};

/// The released name of [`CheckoutSnapshot`].
pub use self::CheckoutSnapshot as Snapshot;

use self::{
    compile::{CONTAINER, Compilation},
    copy::{CheckoutCopy, digest_of, make_room, starts_with},
};
use super::{BuildPhase, BuildProgress, GoProgram, Image, ImageError, ImageStore, OwnBuild, own};
use crate::{
    host::{self, HostError},
    shell::quote,
    state::{self, StateError},
};

/// At the top of a build, and so of its nodes: the revision, then `KIND SHA256 PATH` for each `binary` and `script`.
pub const MANIFEST: &str = ".harness-source";
/// A build gets these and [`GO_VARIABLES`] from the user's environment, and no others.
pub const PROXY_VARIABLES: [&str; 6] = [
    "http_proxy",
    "https_proxy",
    "no_proxy",
    "HTTP_PROXY",
    "HTTPS_PROXY",
    "NO_PROXY",
];
/// These say where Go gets its modules.
pub const GO_VARIABLES: [&str; 5] = ["GOPROXY", "GOSUMDB", "GOPRIVATE", "GONOPROXY", "GONOSUMDB"];
const BUILDS: &str = ".builds";
/// The folders of a workspace, for the checkout and for its base.
const SIDES: [&str; 2] = ["change", "base"];
const ELF_MAGIC: &[u8] = b"\x7fELF";
const KEPT_BUILDS: usize = 50;
const KEPT_WORKSPACES: usize = 8;
/// An image is made again from its build in seconds.
const KEPT_IMAGES: usize = 8;

#[derive(Debug, Error)]
#[non_exhaustive]
pub enum SourceError {
    #[error("{} has no commit {:?}, or not all its files; name a branch, tag or commit of its git repository, or run there: git fetch origin {}", .0.display(), .1, quote(.1.trim_start_matches("origin/")))]
    NoCommit(PathBuf, String),
    #[error("the base has the submodule {} at {commit}, which is not in this clone; get it with: git checkout {base} && git submodule update --init --recursive && git checkout --recurse-submodules -", .path.display())]
    NoSubmodule {
        path: PathBuf,
        commit: String,
        base: String,
    },
    #[error("{} has more than {} GiB of files; name large ones in .gitignore, or a smaller folder", .0.display(), copy::LIMIT_BYTES >> 30)]
    TooLarge(PathBuf),
    #[error(transparent)]
    Unsupported(#[from] go_checkout::Unsupported),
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

/// What a build finds in its folder of sources.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum BuildStart {
    /// What earlier builds of the checkout left. If the build fails, it is tried again without that.
    Incremental,
    /// Only the sources.
    Clean,
}

#[derive(Debug)]
#[non_exhaustive]
pub enum BuildEvent<'a> {
    Step(&'a BuildProgress),
    /// The compiler starts, and writes to this log.
    Began(&'a Path),
    /// An incremental build has failed, and starts again in a clean folder.
    Retried,
}

/// Whether two builds have installed the same files, whatever they were built from.
pub fn have_same_files(one: &Path, other: &Path) -> Result<bool, SourceError> {
    let digests = |build: &Path| {
        let mut digests = BTreeMap::new();
        for path in own::entries(build).map_err(ImageError::from)? {
            let name = path.strip_prefix(build).unwrap_or(&path).to_owned();
            if name != Path::new(MANIFEST) {
                let digest = digest_of(&path).map_err(StateError::io("cannot read", &path))?;
                digests.insert(name, digest);
            }
        }
        Ok::<_, SourceError>(digests)
    };
    Ok(digests(one)? == digests(other)?)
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

    /// As [`Self::build_snapshot`], incrementally.
    pub fn build_source(
        &self,
        snapshot: &CheckoutSnapshot,
        method: &BuildMethod<'_>,
        builder: &Image,
        progress: &mut dyn FnMut(&BuildProgress),
    ) -> Result<PathBuf, SourceError> {
        let start = BuildStart::Incremental;
        self.build_snapshot(snapshot, method, builder, start, &mut |event| {
            if let BuildEvent::Step(step) = event {
                progress(step);
            }
        })
    }

    /// The folder of the snapshot's build. Unless that is cached, it is made in a container of `builder`.
    pub fn build_snapshot(
        &self,
        snapshot: &CheckoutSnapshot,
        method: &BuildMethod<'_>,
        builder: &Image,
        start: BuildStart,
        on_event: &mut dyn FnMut(BuildEvent<'_>),
    ) -> Result<PathBuf, SourceError> {
        let how = match method {
            BuildMethod::Command(command) => (*command).to_owned(),
            BuildMethod::Module(_, program) => program.canonical_text() + go_checkout::race_flag(),
        };
        let (checkout, revision) = (&snapshot.checkout, snapshot.revision(64));
        let key = short_hash(&format!(
            "{checkout:?} {} {} {CONTAINER} {how}",
            builder.name, builder.meta.built_unix_ms
        ));
        let name = checkout.file_name().unwrap_or_default().to_string_lossy();
        let name = name.replace(|letter: char| !letter.is_ascii_alphanumeric(), "-");
        let name = format!("{name:.40}-{}", snapshot.revision(8));
        let builds = self.builds_folder();
        let sources = snapshot.files(&builds)?;
        let done = |start: BuildStart| {
            let identity = format!("{key} {revision} {start:?} {:?}", sources.digests);
            builds.join("done").join(short_hash(&identity))
        };
        let _lock = self.lock(&key, &mut |step| on_event(BuildEvent::Step(step)))?;
        let work = builds.join("work").join(&key);
        mark_as_used(&work);
        // A clean build serves both purposes.
        for cached in [BuildStart::Clean, start].map(done) {
            if cached.join(&name).is_dir() {
                mark_as_used(&cached);
                return Ok(cached.join(&name));
            }
        }
        self.check_space()?;
        on_event(BuildEvent::Step(&BuildProgress::at(
            BuildPhase::Compile,
            &name,
        )));
        for folder in ["work", "logs"] {
            state::make_folder(&builds.join(folder), 0o755)?;
        }
        // A base has a folder of its own, so that neither side finds the other's objects.
        let side = SIDES[usize::from(snapshot.is_base())];
        let compilation = Compilation {
            folder: work.join(side),
            log: self.log_of(&key, side),
            name: &name,
            method,
            builder,
        };
        state::make_folder(&compilation.folder, 0o700)?;
        let started = compile_copy(&compilation, &sources, start, on_event)?;
        let (out, done) = (compilation.folder.join("out"), done(started));
        write_manifest(&out, &revision)?;
        // These libraries are not the user's code, so the manifest does not list them.
        super::sanitizers::add_runtimes(&out, &builder.rootfs)?;
        for (tool, change) in [("chmod", "ug-s"), ("chown", "0:0")] {
            let arguments = [Path::new("-R"), Path::new(change), &out];
            host::run(tool, &arguments, host::QUICK_TIMEOUT)?;
        }
        state::make_folder(&done, 0o755)?;
        let build = done.join(&name);
        fs::rename(&out, &build).map_err(StateError::io("cannot rename", &out))?;
        if snapshot.is_base() {
            state::remove_folder(&compilation.folder)?;
        }
        self.remove_old_builds();
        Ok(build)
    }

    fn log_of(&self, key: &str, side: &str) -> PathBuf {
        self.builds_folder().join(format!("logs/{key}-{side}.log"))
    }

    /// The entries of this folder of builds, except the ones that were used last.
    fn all_but_newest(&self, folder: &str, kept: usize) -> Vec<PathBuf> {
        let entries = fs::read_dir(self.builds_folder().join(folder));
        let mut by_age = BTreeSet::new();
        for entry in entries.into_iter().flatten().flatten() {
            let used_s = entry.metadata().map_or(0, |metadata| metadata.mtime());
            by_age.insert((used_s, entry.path()));
        }
        let old = by_age.into_iter().rev().skip(kept);
        old.map(|(_, path)| path).collect()
    }

    /// Leaves a workspace alone while a build holds its lock.
    fn remove_workspace(&self, work: &Path) -> Result<(), StateError> {
        let key = work.file_name().unwrap_or_default().to_string_lossy();
        let path = self.lock_file(&key);
        let lock = File::create(&path).map_err(StateError::io("cannot open", &path))?;
        if flock(&lock, FlockOperation::NonBlockingLockExclusive).is_err() {
            return Ok(());
        }
        for side in SIDES {
            state::remove_file(&self.log_of(&key, side))?;
        }
        state::remove_folder(work)
    }

    /// What cannot be removed, such as an image in use, stays until the next build.
    fn remove_old_builds(&self) {
        for done in self.all_but_newest("done", KEPT_BUILDS) {
            let _ = state::remove_folder(&done);
        }
        for work in self.all_but_newest("work", KEPT_WORKSPACES) {
            let _ = self.remove_workspace(&work);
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

/// Does nothing if the folder does not exist.
fn mark_as_used(folder: &Path) {
    let _ = File::open(folder).and_then(|folder| folder.set_modified(SystemTime::now()));
}

/// Brings the workspace's sources up to date and compiles them. Returns how the build that succeeded started.
fn compile_copy(
    compilation: &Compilation<'_>,
    sources: &CheckoutCopy,
    start: BuildStart,
    on_event: &mut dyn FnMut(BuildEvent<'_>),
) -> Result<BuildStart, SourceError> {
    // The index is absent during a build, so that one which was killed is not continued.
    let index = compilation.folder.join("files.json");
    let mut before = serde_json::from_slice(&fs::read(&index).unwrap_or_default()).ok();
    state::remove_file(&index)?;
    before.take_if(|before| start == BuildStart::Clean || sources.lacks_any_of(before));
    // Go writes nothing beside the sources of a module, and its cache goes by their content.
    let is_clean = before.is_none() || matches!(compilation.method, BuildMethod::Module(..));
    sources.update(&compilation.folder.join("src"), before.as_ref())?;
    let compiled = compilation.run(on_event);
    if !is_clean && matches!(compiled, Err(SourceError::Failed(_))) {
        on_event(BuildEvent::Retried);
        return compile_copy(compilation, sources, BuildStart::Clean, on_event);
    }
    if matches!(compiled, Ok(()) | Err(SourceError::Failed(_))) {
        state::write_json(&index, &sources.index())?;
    }
    compiled?;
    Ok(if is_clean {
        BuildStart::Clean
    } else {
        BuildStart::Incremental
    })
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
        let unreadable = || StateError::io("cannot read", &path);
        for (magic, kind) in [(ELF_MAGIC, "binary"), (b"#!", "script")] {
            if starts_with(&path, magic).map_err(unreadable())? {
                let name = path.strip_prefix(out).unwrap_or(&path).display();
                let sha256 = copy::sha256_of(&path).map_err(unreadable())?;
                text += &format!("{kind} {sha256} /{name}\n");
            }
        }
    }
    let written = make_room(out, Path::new(MANIFEST)).and_then(|path| {
        fs::write(&path, text)?;
        fs::set_permissions(path, fs::Permissions::from_mode(0o644))
    });
    Ok(written.map_err(StateError::io("cannot write to", out))?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::StateFolder;

    #[test]
    fn an_old_workspace_is_not_removed_while_it_builds() {
        let folder = tempfile::tempdir().unwrap();
        let store = ImageStore::new(&StateFolder::at(folder.path()).unwrap());
        let work = |key: &str| store.builds_folder().join("work").join(key);
        for number in 0..KEPT_WORKSPACES {
            fs::create_dir_all(work(&number.to_string())).unwrap();
        }
        for old in ["busy", "idle"].map(work) {
            fs::create_dir(&old).unwrap();
            let old = File::open(old).unwrap();
            old.set_modified(SystemTime::UNIX_EPOCH).unwrap();
        }
        let _building = store.lock("busy", &mut |_| ()).unwrap();
        store.remove_old_builds();
        assert!(work("busy").exists() && work("0").exists());
        assert!(!work("idle").exists());
    }
}
