//! A user's own builds in an image (`--with-file`): Debian packages, and folders that are laid over the root.
//!
//! - A build is identified by its content, so rebuilding it gives a new image.
//! - It is installed from inside the image's root, so no link in the image or the build leads out of it.
//! - A folder's libraries take precedence over Debian's of the same soname.

use std::{
    collections::BTreeSet,
    fs::{self, File},
    io::{self, Read as _},
    os::unix::{
        ffi::OsStrExt as _,
        fs::{MetadataExt as _, PermissionsExt as _},
    },
    path::{Path, PathBuf},
    time::{Duration, SystemTime},
};

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use thiserror::Error;

use super::{ImageError, finish, sanitizers};
use crate::{
    host::{self, HostError},
    state::{self, StateError},
};

/// Lists a node's own builds, one `HASH NAME` a line.
pub const OWN_BUILDS_FILE: &str = "/etc/harness-own-builds";
/// Where the builds are in the image while they are installed.
const STAGE: &str = ".own-builds";
const STEP_TIMEOUT: Duration = Duration::from_secs(10 * 60);
const ENTRY_LIMIT: usize = 100_000;
const DEB_MAGIC: &[u8] = b"!<arch>\ndebian-binary";
/// A folder without any of these is a source tree or a prefix, whose files no node would use.
const ROOT_FOLDERS: [&str; 3] = ["usr", "opt", "etc"];

#[derive(Debug, Error)]
#[non_exhaustive]
pub enum OwnBuildError {
    #[error("cannot read {} (remedy: name a readable .deb file or folder)", .0.display())]
    Read(PathBuf, #[source] io::Error),
    #[error("{} is not a Debian package; name a .deb file, or a folder that holds the file at its path, such as FOLDER/usr/local/bin/", .0.display())]
    NotPackage(PathBuf),
    #[error("{} has no usr, opt or etc folder to lay over the image's root; fill a new folder with `make install DESTDIR=FOLDER`, or name each .deb file", .0.display())]
    NotRoot(PathBuf),
    #[error("{} has changed since it was first read; give it with --with-file again", .0.display())]
    Changed(PathBuf),
    #[error(
        "dpkg refused the packages (remedy: build them for the image's suite, and add what they depend on with --with-file, or with `packages` in a lab.yaml)"
    )]
    Refused(#[source] HostError),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OwnBuild {
    /// Absolute.
    pub path: PathBuf,
    /// Covers names, modes, link targets and contents, but not times or owners.
    pub sha256: String,
}

impl OwnBuild {
    /// Validates and hashes a package or folder.
    /// Fails if it is neither, or cannot be read.
    pub fn read(given: &Path) -> Result<Self, OwnBuildError> {
        let unreadable = |source| OwnBuildError::Read(given.to_owned(), source);
        let path = fs::canonicalize(given).map_err(unreadable)?;
        if path.is_dir() {
            if !ROOT_FOLDERS.iter().any(|name| path.join(name).is_dir()) {
                return Err(OwnBuildError::NotRoot(given.to_owned()));
            }
        } else if !path.is_file() || !is_package(&path).map_err(unreadable)? {
            return Err(OwnBuildError::NotPackage(given.to_owned()));
        }
        let mut hash = Sha256::new();
        for entry in entries(&path)? {
            hash_entry(&mut hash, &path, &entry)
                .map_err(|source| OwnBuildError::Read(entry, source))?;
        }
        let sha256 = format!("{:x}", hash.finalize());
        Ok(Self { path, sha256 })
    }

    /// Whether none of its files and folders has been changed, added or removed since that time.
    pub fn is_unchanged_since(&self, time: SystemTime) -> bool {
        let since_epoch = time
            .duration_since(SystemTime::UNIX_EPOCH)
            .unwrap_or_default();
        // A file system may round a change down to the second before.
        let before_s = since_epoch.as_secs().cast_signed() - 1;
        let is_older = |entry: &PathBuf| {
            entry
                .symlink_metadata()
                .is_ok_and(|it| it.ctime() < before_s)
        };
        entries(&self.path).is_ok_and(|all| all.iter().all(is_older))
    }

    pub fn name(&self) -> String {
        self.path
            .file_name()
            .unwrap_or_default()
            .to_string_lossy()
            .into_owned()
    }
}

fn is_package(path: &Path) -> io::Result<bool> {
    let mut start = Vec::new();
    File::open(path)?
        .take(DEB_MAGIC.len() as u64)
        .read_to_end(&mut start)?;
    Ok(start == DEB_MAGIC)
}

/// `top` and everything below it. Links are not followed.
pub(super) fn entries(top: &Path) -> Result<BTreeSet<PathBuf>, OwnBuildError> {
    let (mut found, mut pending) = (BTreeSet::new(), vec![top.to_owned()]);
    while let Some(path) = pending.pop() {
        let unreadable = |source| OwnBuildError::Read(path.clone(), source);
        if path.symlink_metadata().map_err(unreadable)?.is_dir() {
            for entry in fs::read_dir(&path).map_err(unreadable)? {
                pending.push(entry.map_err(unreadable)?.path());
            }
        }
        found.insert(path);
        if found.len() > ENTRY_LIMIT {
            let source = io::Error::other(format!("it has more than {ENTRY_LIMIT} files"));
            return Err(OwnBuildError::Read(top.to_owned(), source));
        }
    }
    Ok(found)
}

fn hash_entry(hash: &mut Sha256, top: &Path, entry: &Path) -> io::Result<()> {
    let metadata = entry.symlink_metadata()?;
    hash.update(
        entry
            .strip_prefix(top)
            .unwrap_or(entry)
            .as_os_str()
            .as_bytes(),
    );
    hash.update([0]);
    if entry != top {
        hash.update(metadata.permissions().mode().to_le_bytes());
    }
    if metadata.is_symlink() {
        hash.update(fs::read_link(entry)?.as_os_str().as_bytes());
        hash.update([0]);
    } else if metadata.is_file() {
        hash.update(metadata.len().to_le_bytes());
        io::copy(&mut File::open(entry)?, hash)?;
    }
    Ok(())
}

/// Makes `rootfs` a copy of `base`, then installs the packages together and the folders in their order.
pub(super) fn install(builds: &[OwnBuild], base: &Path, rootfs: &Path) -> Result<(), ImageError> {
    let copy = ["-a".as_ref(), "--reflink=auto".as_ref(), base, rootfs];
    host::run("cp", &copy, STEP_TIMEOUT)?;
    let stage = rootfs.join(STAGE);
    state::make_folder(&stage, 0o700)?;
    let (folders, packages): (Vec<_>, Vec<_>) =
        builds.iter().partition(|build| build.path.is_dir());
    let listed: String = builds
        .iter()
        .map(|build| format!("{:.12} {}\n", build.sha256, build.name()))
        .collect();
    finish::write(
        rootfs,
        OWN_BUILDS_FILE.trim_start_matches('/'),
        0o644,
        &listed,
    )?;
    finish::write(
        rootfs,
        "etc/ld.so.conf.d/00-harness.conf",
        0o644,
        &library_folders(&folders)?,
    )?;
    // This comes before the folders, so that a build can bring variables of its own.
    let paths = Vec::from_iter(folders.iter().map(|folder| folder.path.as_path()));
    sanitizers::write_variables(&paths, rootfs)?;

    for (index, package) in packages.iter().enumerate() {
        fs::copy(&package.path, stage.join(format!("{index}.deb")))
            .map_err(StateError::io("cannot copy", &package.path))?;
    }
    if !packages.is_empty() {
        let script =
            format!("DEBIAN_FRONTEND=noninteractive dpkg --force-confnew -i /{STAGE}/*.deb");
        run_inside(rootfs, &script).map_err(OwnBuildError::Refused)?;
    }
    for folder in folders {
        let archive = stage.join("folder.tar");
        let pack: [&Path; 5] = [
            "-cf".as_ref(),
            &archive,
            "-C".as_ref(),
            &folder.path,
            ".".as_ref(),
        ];
        host::run("tar", &pack, STEP_TIMEOUT)?;
        // Debian's /lib and /bin are links, and sshd insists on the modes of existing folders.
        let keep = "--keep-directory-symlink --no-overwrite-dir --no-same-owner";
        run_inside(rootfs, &format!("tar -xf /{STAGE}/folder.tar -C / {keep}"))?;
    }
    // Without -X, a soname would be linked to Debian's library again if that has the higher version.
    run_inside(rootfs, "ldconfig -X")?;
    state::remove_folder(&stage)?;
    require_unchanged(builds)
}

/// Fails if a build has changed since it was hashed, and so maybe while it was installed.
pub(super) fn require_unchanged(builds: &[OwnBuild]) -> Result<(), ImageError> {
    for build in builds {
        if OwnBuild::read(&build.path)? != *build {
            return Err(OwnBuildError::Changed(build.path.clone()).into());
        }
    }
    Ok(())
}

/// The image's folders that get shared libraries, one a line, those of later builds first.
fn library_folders(builds: &[&OwnBuild]) -> Result<String, OwnBuildError> {
    let mut lines = String::new();
    for build in builds.iter().rev() {
        let folder_of_library = |entry: &PathBuf| {
            let name = entry.file_name()?.to_str()?;
            let folder = entry.parent()?.strip_prefix(&build.path).ok()?;
            (name.starts_with("lib") && name.contains(".so"))
                .then(|| format!("/{}\n", folder.display()))
        };
        let folders: BTreeSet<String> = entries(&build.path)?
            .iter()
            .filter_map(folder_of_library)
            .collect();
        lines.extend(folders);
    }
    Ok(lines)
}

/// Runs a script in the image, without a network. No process or mount outlives it.
pub(super) fn run_inside(rootfs: &Path, script: &str) -> Result<(), HostError> {
    let root = format!("--root={}", rootfs.display());
    let arguments = [
        "--mount",
        "--net",
        "--pid",
        "--fork",
        "--kill-child",
        &root,
        "/bin/sh",
        "-c",
        script,
    ];
    host::run("unshare", &arguments, STEP_TIMEOUT).map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn folder(file: &str, text: &str) -> tempfile::TempDir {
        let folder = tempfile::tempdir().unwrap();
        finish::write(folder.path(), file, 0o644, text).unwrap();
        folder
    }

    #[test]
    fn the_hash_follows_names_and_contents_but_not_the_location() {
        let hash = |file, text| OwnBuild::read(folder(file, text).path()).unwrap().sha256;
        assert_eq!(hash("usr/a", "1"), hash("usr/a", "1"));
        assert_ne!(hash("usr/a", "1"), hash("usr/a", "2"));
        assert_ne!(hash("usr/a", "1"), hash("usr/b", "1"));
    }

    #[test]
    fn a_build_counts_as_unchanged_only_if_all_its_files_are_older() {
        let (before, folder) = (SystemTime::now(), folder("usr/a", "1"));
        let build = OwnBuild::read(folder.path()).unwrap();
        assert!(!build.is_unchanged_since(before));
        assert!(build.is_unchanged_since(SystemTime::now() + Duration::from_secs(3)));
    }

    #[test]
    fn a_prefix_a_bare_file_and_a_missing_path_are_refused() {
        let prefix = folder("lib/libraft.so.2", "x");
        let refusal = |path: &str| OwnBuild::read(&prefix.path().join(path)).unwrap_err();
        assert!(matches!(refusal("."), OwnBuildError::NotRoot(_)));
        assert!(matches!(
            refusal("lib/libraft.so.2"),
            OwnBuildError::NotPackage(_)
        ));
        assert!(matches!(refusal("gone"), OwnBuildError::Read(..)));
    }

    #[test]
    fn libraries_of_a_later_folder_come_first() {
        let folders = ["usr/lib/libraft.so.2", "usr/bin/demo", "opt/x/libraft.so.2"]
            .map(|file| folder(file, ""));
        let builds = folders
            .each_ref()
            .map(|folder| OwnBuild::read(folder.path()).unwrap());
        assert_eq!(
            library_folders(&builds.each_ref()).unwrap(),
            "/opt/x\n/usr/lib\n"
        );
    }
}
