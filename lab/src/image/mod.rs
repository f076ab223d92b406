//! Images: Debian root file systems with a system installed, from which nodes are made.
//!
//! ```text
//! images/bookworm-0f3a5c7d9e1b/rootfs       the lower layer of every node's overlay: never written to
//! images/bookworm-0f3a5c7d9e1b/image.json   recipe, full hash, versions of all packages
//! images/bookworm-0f3a5c7d9e1b/disk-….raw   the same as a disk, once a virtual machine needed it
//! images/.building-…                        a build in progress, or one that was killed
//! images/.lock-…                            held by the build of that name
//! ```
//!
//! Contract:
//! - an image is complete or absent: it is built under another name and renamed at the end;
//! - two builds of one recipe do not happen at once: the second waits, then finds the image;
//! - an image that a node uses is not removed.

mod boot;
mod debootstrap;
mod finish;
mod go;
mod go_module;
pub(crate) mod keyring;
mod own;
pub mod product;
mod recipe;
mod sanitizers;
pub(crate) mod software;
pub mod source;

use std::{
    collections::BTreeMap,
    fs::{self, File},
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

use harness_core::{length, order::OrderBy};
use rustix::fs::{FlockOperation, flock};
use serde::{Deserialize, Serialize};
use thiserror::Error;

pub(crate) use self::{
    boot::{BootFiles, MACHINE_INIT},
    debootstrap::script,
};
pub use self::{
    finish::INIT,
    go::GoProgram,
    own::{OWN_BUILDS_FILE, OwnBuild, OwnBuildError},
    recipe::{MAX_EXTRA_PACKAGES, Recipe, RecipeError, Suite},
    software::{Contents, RECIPE_VERSION, Software, SoftwareCatalog},
};

/// The released name of [`SoftwareCatalog`].
pub use self::SoftwareCatalog as Catalog;

use crate::{
    host::{self, HostError},
    state::{self, StateError, StateFolder},
};

/// How long a build waits for another one of the same recipe.
const WAIT_FOR_OTHER: Duration = Duration::from_secs(60 * 60);
const WAIT_POLL: Duration = Duration::from_millis(200);
/// Free space that a build needs, in bytes.
pub const BUILD_SPACE_BYTES: u64 = 2 * 1024 * 1024 * 1024;
/// Where a container of the built-in lab sees all images, so that it can be upgraded to one.
pub const IMAGES_ON_NODE: &str = "/var/lib/harness-images";
/// The metadata file in an image's folder.
const META: &str = "image.json";

#[derive(Debug, Error)]
#[non_exhaustive]
pub enum ImageError {
    #[error(transparent)]
    Recipe(#[from] RecipeError),
    #[error(transparent)]
    OwnBuild(#[from] OwnBuildError),
    #[error(transparent)]
    Product(#[from] product::ProductImageError),
    /// The cache could not be read or written.
    #[error(transparent)]
    State(#[from] StateError),
    /// A tool is missing or did not work.
    #[error(transparent)]
    Tool(#[from] HostError),
    /// Package signatures cannot be verified.
    #[error(
        "debian's keyring is not installed (remedy: lab/install, or apt-get install debian-archive-keyring)"
    )]
    Keyring,
    #[error(
        "the {suite} image could not be built, and debian's keyring has no key of Debian {} (remedy: {})",
        keyring::SIGNERS.join(" or "),
        keyring::UPDATE_REMEDY
    )]
    OutdatedKeyring {
        suite: Suite,
        #[source]
        source: HostError,
    },
    /// Debootstrap does not know the suite.
    #[error(
        "debootstrap knows neither {suite} nor sid (remedy: apt-get install debootstrap, a newer one)"
    )]
    Script { suite: Suite },
    #[error(
        "the {suite} image could not be built; is the mirror reachable, and are all packages in {suite}?"
    )]
    Build {
        suite: Suite,
        #[source]
        source: HostError,
    },
    #[error(
        "{program} cannot be built with {version} of its library (remedy: name a published version with the same interface)"
    )]
    Version {
        program: &'static str,
        version: &'static str,
        #[source]
        source: HostError,
    },
    /// Timed out waiting for another build of the same recipe.
    #[error("another process has been building {name} for more than {} minutes; stop it and try again", WAIT_FOR_OTHER.as_secs() / 60)]
    Waited { name: String },
    #[error("there is no image {name}; `harness lab image list` shows the cached images")]
    NotFound { name: String },
    #[error(
        "image {name} has no kernel that can be unpacked (remedy: harness lab image remove {name}, then this command again)"
    )]
    Kernel { name: String },
    /// A node uses the image.
    #[error("image {name} is in use by a lab; take that down first: harness lab down")]
    InUse { name: String },
    #[error("{} has {free_mib} MiB free and an image needs {}; free some, or set {} to another disk", .folder.display(), BUILD_SPACE_BYTES >> 20, state::IMAGES_VARIABLE)]
    Space { folder: PathBuf, free_mib: u64 },
}

/// Build settings that are not part of the recipe.
#[derive(Clone, Debug, Default)]
pub struct BuildOptions {
    /// Mirror to take packages from; debootstrap's own default if there is none.
    pub mirror: Option<String>,
    /// Where the systems of a recipe are looked up.
    pub catalog: SoftwareCatalog,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum BuildPhase {
    /// Another process builds the same image.
    Wait,
    /// Packages are found and downloaded.
    #[default]
    Download,
    /// Extracting the essential packages.
    Extract,
    /// Unpacking all packages.
    Unpack,
    /// All packages are set up.
    Configure,
    /// A program is compiled.
    Compile,
    /// Cleaning up.
    Finish,
}

/// One step of a build.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BuildProgress {
    pub phase: BuildPhase,
    /// Steps of the phase that are done.
    pub done: usize,
    /// Steps of the phase, where they are known.
    pub total: Option<usize>,
    /// The current item, such as a package name.
    pub detail: String,
}

impl BuildProgress {
    fn at(phase: BuildPhase, detail: &str) -> Self {
        Self {
            phase,
            done: 0,
            total: None,
            detail: detail.to_owned(),
        }
    }
}

/// The contents of `image.json`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ImageMeta {
    pub format_version: u32,
    pub recipe: Recipe,
    /// The recipe's hash in full.
    pub hash: String,
    /// When it was built, in milliseconds since the Unix epoch.
    pub built_unix_ms: u64,
    /// How long that took, in milliseconds.
    pub build_ms: u64,
    /// Space that it takes, in bytes.
    pub size_bytes: u64,
    /// All packages with their versions.
    pub packages: BTreeMap<String, String>,
}

#[derive(Clone, Debug)]
pub struct Image {
    /// Its name, such as `bookworm-0f3a5c7d9e1b`.
    pub name: String,
    pub rootfs: PathBuf,
    pub meta: ImageMeta,
}

/// The cache of images.
#[derive(Clone, Debug)]
pub struct ImageStore {
    folder: PathBuf,
}

impl ImageStore {
    pub fn new(state: &StateFolder) -> Self {
        Self {
            folder: state.images().to_owned(),
        }
    }

    /// All complete images, sorted by name.
    pub fn list(&self) -> Result<Vec<Image>, ImageError> {
        let Ok(entries) = fs::read_dir(&self.folder) else {
            return Ok(Vec::new());
        };
        let mut images = Vec::new();
        for entry in entries.flatten() {
            let name = entry.file_name().to_string_lossy().into_owned();
            if !name.starts_with('.') {
                images.extend(self.load(&name)?);
            }
        }
        images.order_by(|a, b| a.name.cmp(&b.name));
        Ok(images)
    }

    /// The cached image of that name.
    /// Fails if there is none, or its description cannot be read.
    pub fn get(&self, name: &str) -> Result<Image, ImageError> {
        self.load(name)?.ok_or_else(|| ImageError::NotFound {
            name: name.to_owned(),
        })
    }

    fn load(&self, name: &str) -> Result<Option<Image>, ImageError> {
        let folder = self.folder.join(name);
        let meta: Option<ImageMeta> = state::read_json(&folder.join(META))?;
        Ok(meta.map(|meta| Image {
            name: name.to_owned(),
            rootfs: folder.join("rootfs"),
            meta,
        }))
    }

    /// The image of a recipe; it is built if it is not cached. Blocks, for a minute or so.
    /// Fails if it cannot be built; nothing is cached then.
    pub fn build(
        &self,
        recipe: &Recipe,
        options: &BuildOptions,
        progress: &mut dyn FnMut(&BuildProgress),
    ) -> Result<Image, ImageError> {
        let product = recipe.product().map(|it| it.pinned()).transpose()?;
        let contents = recipe.with_product(product).resolve(options.catalog)?;
        let name = contents.name();
        if let Some(image) = self
            .load(&name)?
            .or_else(|| self.with_files_of(&contents, options.catalog))
        {
            return Ok(image);
        }
        state::make_folder(&self.folder, 0o755)?;
        let _lock = self.lock(&name, progress)?;
        if let Some(image) = self.load(&name)? {
            return Ok(image);
        }
        self.build_locked(&contents, options, progress)
    }

    /// A cached image of another recipe that installs the same.
    fn with_files_of(&self, contents: &Contents, catalog: SoftwareCatalog) -> Option<Image> {
        let wanted = contents.hash_of_files();
        self.list().ok()?.into_iter().find(|image| {
            // Its systems may have had other packages when it was built.
            image.meta.recipe.resolve(catalog).is_ok_and(|cached| {
                cached.hash() == image.meta.hash && cached.hash_of_files() == wanted
            })
        })
    }

    fn build_locked(
        &self,
        contents: &Contents,
        options: &BuildOptions,
        progress: &mut dyn FnMut(&BuildProgress),
    ) -> Result<Image, ImageError> {
        self.check_space()?;
        let started_at = Instant::now();
        let (recipe, name) = (&contents.recipe, contents.name());
        let building = self.folder.join(format!(".building-{name}"));
        // Remove the folder of a killed build; its processes and mounts died with it.
        state::remove_folder(&building)?;
        state::make_folder(&building, 0o755)?;
        let rootfs = building.join("rootfs");
        let plain = recipe.with_own_builds(Vec::new()).with_product(None);
        let filled = if plain == *recipe {
            fill(contents, options, &rootfs, progress)
        } else {
            self.build(&plain, options, progress)
                .and_then(|base| add_to(&base, contents, &rootfs, progress))
        };
        if let Err(error) = filled {
            state::remove_folder(&building)?;
            return Err(error);
        }
        let meta = ImageMeta {
            format_version: state::STATE_FORMAT_VERSION,
            recipe: recipe.clone(),
            hash: contents.hash(),
            built_unix_ms: state::now_unix_ms(),
            build_ms: length::ms(started_at.elapsed()),
            size_bytes: size_bytes(&rootfs)?,
            packages: finish::packages(&rootfs)?,
        };
        state::write_json(&building.join(META), &meta)?;
        let folder = self.folder.join(&name);
        // An existing folder has no metadata, so it is not a valid image.
        state::remove_folder(&folder)?;
        fs::rename(&building, &folder).map_err(StateError::io("cannot rename", &building))?;
        Ok(Image {
            name,
            rootfs: folder.join("rootfs"),
            meta,
        })
    }

    /// Removes an image.
    /// Fails if there is none of this name, or a node on this machine is made from it.
    pub fn remove(&self, name: &str) -> Result<(), ImageError> {
        let named = !name.starts_with('.') && !name.contains('/');
        if !named || self.load(name)?.is_none() {
            return Err(ImageError::NotFound {
                name: name.to_owned(),
            });
        }
        let _lock = self.lock(name, &mut |_| ())?;
        let folder = self.folder.join(name);
        if is_mounted(&folder.join("rootfs")) || boot::is_open(&folder) {
            return Err(ImageError::InUse {
                name: name.to_owned(),
            });
        }
        // Renamed first: a removal that is interrupted must not leave half an image.
        let removing = self.folder.join(format!(".removing-{name}"));
        state::remove_folder(&removing)?;
        fs::rename(&folder, &removing).map_err(StateError::io("cannot rename", &folder))?;
        state::remove_folder(&removing)?;
        Ok(())
    }

    fn lock_file(&self, name: &str) -> PathBuf {
        self.folder.join(format!(".lock-{name}"))
    }

    fn lock(
        &self,
        name: &str,
        progress: &mut dyn FnMut(&BuildProgress),
    ) -> Result<File, ImageError> {
        let path = self.lock_file(name);
        let file = File::create(&path).map_err(StateError::io("cannot open", &path))?;
        let started_at = Instant::now();
        while flock(&file, FlockOperation::NonBlockingLockExclusive).is_err() {
            if started_at.elapsed() > WAIT_FOR_OTHER {
                return Err(ImageError::Waited {
                    name: name.to_owned(),
                });
            }
            progress(&BuildProgress::at(
                BuildPhase::Wait,
                "another process builds the same image",
            ));
            std::thread::sleep(WAIT_POLL);
        }
        Ok(file)
    }

    fn check_space(&self) -> Result<(), ImageError> {
        let free = free_bytes(&self.folder);
        match free {
            Some(free) if free < BUILD_SPACE_BYTES => Err(ImageError::Space {
                folder: self.folder.clone(),
                free_mib: free >> 20,
            }),
            _ => Ok(()),
        }
    }
}

/// Installs the packages, builds the programs and cleans up.
fn fill(
    contents: &Contents,
    options: &BuildOptions,
    rootfs: &Path,
    progress: &mut dyn FnMut(&BuildProgress),
) -> Result<(), ImageError> {
    // Report a missing compiler before the slow package installation.
    if contents.programs().next().is_some() {
        go::installed()?;
    }
    debootstrap::run(contents, options, rootfs, progress)?;
    let rootfs = fs::canonicalize(rootfs).map_err(StateError::io("cannot find", rootfs))?;
    for program in contents.programs() {
        progress(&BuildProgress::at(BuildPhase::Compile, program.name));
        program.install(&rootfs, contents.recipe.suite())?;
    }
    progress(&BuildProgress::at(BuildPhase::Finish, "cleaning up"));
    finish::run(&rootfs, contents.recipe.suite())
}

/// Makes `rootfs` a copy of `base` with the own builds, and with the product's image if there is one.
fn add_to(
    base: &Image,
    contents: &Contents,
    rootfs: &Path,
    progress: &mut dyn FnMut(&BuildProgress),
) -> Result<(), ImageError> {
    let builds = contents.recipe.own_builds();
    let Some(product) = contents.recipe.product() else {
        progress(&BuildProgress::at(BuildPhase::Unpack, "own builds"));
        return own::install(builds, &base.rootfs, rootfs);
    };
    progress(&BuildProgress::at(BuildPhase::Unpack, &product.label()));
    product::unpack::install(product, builds, &contents.hash(), &base.rootfs, rootfs)
}

/// Available space at a path, if known.
pub(crate) fn free_bytes(path: &Path) -> Option<u64> {
    let stat = rustix::fs::statvfs(path).ok()?;
    Some(stat.f_bavail.saturating_mul(stat.f_frsize))
}

fn size_bytes(folder: &Path) -> Result<u64, HostError> {
    let path = folder.to_string_lossy();
    let text = host::run(
        "du",
        &["-s", "-x", "-B1", path.as_ref()],
        host::QUICK_TIMEOUT,
    )?;
    Ok(text
        .split_whitespace()
        .next()
        .and_then(|bytes| bytes.parse().ok())
        .unwrap_or(0))
}

/// Whether any process on this machine has the folder as the lower layer of an overlay.
fn is_mounted(rootfs: &Path) -> bool {
    let needle = format!("lowerdir={}", rootfs.display());
    let Ok(processes) = fs::read_dir("/proc") else {
        return false;
    };
    processes.flatten().any(|entry| {
        fs::read_to_string(entry.path().join("mountinfo")).is_ok_and(|text| {
            let mut found = text.match_indices(&needle);
            found.any(|(at, _)| text[at + needle.len()..].starts_with([',', ':', '\n']))
        })
    })
}

#[cfg(test)]
mod tests {
    use super::{software::tests::CATALOG, *};

    #[test]
    fn incomplete_image_is_ignored() {
        let folder = tempfile::tempdir().unwrap();
        let state = StateFolder::at(folder.path()).unwrap();
        let store = ImageStore::new(&state);
        assert!(store.list().unwrap().is_empty());
        let recipe = Recipe::of("dqlite");
        let contents = recipe.resolve(CATALOG).unwrap();
        fs::create_dir_all(state.images().join(contents.name()).join("rootfs")).unwrap();
        fs::create_dir_all(state.images().join(".building-x").join("rootfs")).unwrap();
        assert!(store.load(&contents.name()).unwrap().is_none());
        assert!(store.list().unwrap().is_empty());
        assert!(matches!(
            store.remove(&contents.name()),
            Err(ImageError::NotFound { .. })
        ));
        assert!(matches!(
            store.remove("../x"),
            Err(ImageError::NotFound { .. })
        ));
    }

    #[test]
    fn an_image_with_its_description_is_found_listed_and_removed() {
        let folder = tempfile::tempdir().unwrap();
        let state = StateFolder::at(folder.path()).unwrap();
        let store = ImageStore::new(&state);
        let recipe = Recipe::of("dqlite");
        let contents = recipe.resolve(CATALOG).unwrap();
        let image = state.images().join(contents.name());
        fs::create_dir_all(image.join("rootfs")).unwrap();
        let meta = ImageMeta {
            format_version: state::STATE_FORMAT_VERSION,
            hash: contents.hash(),
            recipe: recipe.clone(),
            built_unix_ms: 1,
            build_ms: 2,
            size_bytes: 3,
            packages: BTreeMap::new(),
        };
        state::write_json(&image.join(META), &meta).unwrap();
        assert_eq!(store.load(&contents.name()).unwrap().unwrap().meta, meta);
        assert_eq!(store.list().unwrap().len(), 1);
        // Found in the cache: nothing is built, which would need root and a network.
        let mut steps = 0;
        store
            .build(
                &recipe,
                &BuildOptions {
                    mirror: None,
                    catalog: CATALOG,
                },
                &mut |_| steps += 1,
            )
            .unwrap();
        assert_eq!(steps, 0);
        let shared = |suite, package: &str| {
            let other = Recipe::new(suite, [], [package.to_owned()]).unwrap();
            let found = store.with_files_of(&other.resolve(CATALOG).unwrap(), CATALOG);
            found.map(|image| image.name)
        };
        assert_eq!(shared(Suite::Bookworm, "go-dqlite"), Some(contents.name()));
        assert_eq!(shared(Suite::Trixie, "go-dqlite"), None);
        assert_eq!(shared(Suite::Bookworm, "strace"), None);
        let outdated = ImageMeta {
            hash: "0f".to_owned(),
            ..meta
        };
        state::write_json(&image.join(META), &outdated).unwrap();
        assert_eq!(shared(Suite::Bookworm, "go-dqlite"), None);
        store.remove(&contents.name()).unwrap();
        assert!(!image.exists());
    }
}
