//! A product's own container image, which goes into an image of the nodes. `harness/manual/own-product.md` is the manual.
//!
//! ```text
//! text ── parse ──► ProductImage ── pinned ──► with its digest ── unpack::install ──► in the nodes' image
//! ```
//!
//! Parsing reads nothing but the names of files, so a dry run reaches no registry. Pinning needs no root.

mod archive;
mod fetch;
mod login;
mod signal;
mod tags;
pub(super) mod unpack;

use std::{
    collections::BTreeMap,
    fmt,
    path::{Path, PathBuf},
    sync::Mutex,
};

use harness_core::{
    frame::image::{AS_HARNESS, ENTER, FIND, ImageSettings, OWN_FOLDER, ROOT, UNPACKED},
    sync::Lock,
};
use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::{host::HostError, shell::quote};

/// The most that an image may have, both as it is stored and unpacked.
pub const LIMIT_BYTES: u64 = 4 << 30;
const DIGEST_PREFIX: &str = "sha256:";
const DIGEST_DIGITS: usize = 64;
const SHOWN_DIGITS: usize = 8;
const CAUSE_CHARS: usize = 300;
const ARCHIVE_ENDINGS: [&str; 6] = [".tar", ".tar.gz", ".tgz", ".tar.xz", ".tar.zst", ".tar.bz2"];

#[derive(Debug, Error)]
#[non_exhaustive]
pub enum ProductImageError {
    // The text is not repeated, since it may have a password.
    #[error(
        "is not the name of an image; write such as registry.example.org/mydb:1.4, or the path of an archive or an OCI folder; a password belongs into the file that `docker login` writes"
    )]
    Name,
    #[error("{} is not there; name an archive from `docker save`, or an OCI folder", .0.display())]
    Missing(PathBuf),
    #[error("{} has a colon in its path, which would begin a tag; rename it", .0.display())]
    Colon(PathBuf),
    #[error("{name} cannot be read: {cause} (remedy: {remedy})")]
    Unreadable {
        name: String,
        cause: String,
        remedy: &'static str,
    },
    #[error("{name} has a layer that cannot be unpacked: {cause}; build or save the image again")]
    Damaged { name: String, cause: String },
    #[error("{0} has more than {limit} GiB; use a smaller image", limit = LIMIT_BYTES >> 30)]
    TooLarge(String),
    #[error("{name} is for {platform}, and the nodes are {own}; use an image for those")]
    Platform {
        name: String,
        platform: String,
        own: &'static str,
    },
    #[error(
        "{name} is now {found}, and not the image that its digest names; put that back, or leave the digest out"
    )]
    Changed { name: String, found: String },
    #[error(transparent)]
    Tool(#[from] HostError),
}

/// An image in a registry, an archive or an OCI folder. Its text is `NAME`, or once it is pinned `NAME@sha256:DIGITS`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct ProductImage {
    /// A reference to a registry, or an absolute path. Either may end with `:TAG`.
    name: String,
    digest: Option<String>,
}

fn is_digest(text: &str) -> bool {
    text.strip_prefix(DIGEST_PREFIX).is_some_and(|digits| {
        digits.len() == DIGEST_DIGITS && digits.bytes().all(|digit| digit.is_ascii_hexdigit())
    })
}

/// Splits `NAME:TAG`. The colon before a registry's port is followed by a slash, and so begins no tag.
fn split_tag(name: &str) -> (&str, Option<&str>) {
    match name.rsplit_once(':') {
        Some((untagged, tag)) if !tag.contains('/') => (untagged, Some(tag)),
        _ => (name, None),
    }
}

impl ProductImage {
    /// `locate` says where a relative path leads. The text is a path if it looks like one, or if that file exists.
    pub fn parse(text: &str, locate: impl Fn(&Path) -> PathBuf) -> Result<Self, ProductImageError> {
        let (name, digest) = match text.trim().rsplit_once('@') {
            Some((name, digest)) if is_digest(digest) => (name, Some(digest.to_owned())),
            _ => (text.trim(), None),
        };
        let (untagged, tag) = split_tag(name);
        let path = locate(Path::new(untagged));
        let is_path = untagged.starts_with(['.', '/'])
            || ARCHIVE_ENDINGS.iter().any(|end| untagged.ends_with(end))
            || (!untagged.is_empty() && path.join("oci-layout").exists())
            || (tag.is_none() && !untagged.is_empty() && path.is_file());
        if is_path {
            let path = std::path::absolute(&path).unwrap_or(path);
            let tag = tag.map(|tag| format!(":{tag}")).unwrap_or_default();
            let name = format!("{}{tag}", path.display());
            return Ok(Self { name, digest });
        }
        let is_allowed =
            |letter: char| letter.is_ascii_alphanumeric() || "._-/:[]".contains(letter);
        if name.is_empty()
            || name.starts_with('-')
            || name.contains("//")
            || !name.chars().all(is_allowed)
        {
            return Err(ProductImageError::Name);
        }
        let name = name.to_owned();
        Ok(Self { name, digest })
    }

    /// The archive or the folder, unless the image is in a registry.
    pub fn path(&self) -> Option<&Path> {
        let (untagged, _) = split_tag(&self.name);
        untagged.starts_with('/').then(|| Path::new(untagged))
    }

    pub fn digest(&self) -> Option<&str> {
        self.digest.as_deref()
    }

    /// The last part of its name with the start of its digest, such as `mydb:1.4@1a2b3c4d`.
    pub fn label(&self) -> String {
        let name = self.name.rsplit('/').next().unwrap_or_default();
        match self.digest().and_then(|it| it.strip_prefix(DIGEST_PREFIX)) {
            Some(digits) => format!("{name}@{digits:.SHOWN_DIGITS$}"),
            None => name.to_owned(),
        }
    }

    /// The image with its digest. A process looks each name up only once, so a tag that moves cannot change what a
    /// command tests.
    pub fn pinned(&self) -> Result<Self, ProductImageError> {
        static FOUND: Mutex<BTreeMap<String, String>> = Mutex::new(BTreeMap::new());
        let known = self.digest.clone();
        let digest = match known.or_else(|| FOUND.locked().get(&self.name).cloned()) {
            Some(digest) => digest,
            None => fetch::Origin::of(self)?.digest()?,
        };
        if self.digest.is_none() {
            FOUND.locked().insert(self.name.clone(), digest.clone());
        }
        Ok(Self {
            name: self.name.clone(),
            digest: Some(digest),
        })
    }

    /// What the image says about itself. This fetches none of its layers.
    pub fn settings(&self) -> Result<ImageSettings, ProductImageError> {
        fetch::Origin::of(self)?.settings()
    }
}

impl fmt::Display for ProductImage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.digest {
            Some(digest) => write!(f, "{}@{digest}", self.name),
            None => f.write_str(&self.name),
        }
    }
}

impl TryFrom<String> for ProductImage {
    type Error = ProductImageError;

    fn try_from(text: String) -> Result<Self, ProductImageError> {
        // A stored path is absolute. Any other text names a registry, whatever the current folder has.
        Self::parse(&text, |path| Path::new("/dev/null").join(path))
    }
}

impl From<ProductImage> for String {
    fn from(image: ProductImage) -> Self {
        image.to_string()
    }
}

fn entering(flags: &str, script: &str) -> String {
    let script = quote(script);
    format!("{UNPACKED}{OWN_FOLDER}/agent {ENTER} {flags} {OWN_FOLDER}/bin/sh -c {script}")
}

/// A command for a node that runs a shell script in the image's root, as `user` or else as the image's own.
pub fn in_image(user: Option<&str>, script: &str) -> String {
    let flags = user.map(|user| format!("--user {}", quote(user)));
    entering(&flags.unwrap_or_default(), script)
}

/// The same for a script of the harness. It runs as root, and with the node's programs only.
pub fn in_image_as_harness(script: &str) -> String {
    entering(AS_HARNESS, script)
}

/// A command for a node that prints its path of a program of the unpacked image, and fails if there is none.
pub fn find_in_image(program: &str) -> String {
    format!("{UNPACKED}{OWN_FOLDER}/agent {FIND} {}", quote(program))
}

/// A command for a node that lists the files of an image's root which may be data, and were changed after the file `mark`.
/// That is a word of the shell. The volumes are not mounted where the command runs, so it does not list their files.
pub fn files_changed_in_root(mark: &str) -> String {
    // Kafka and RocksDB keep data in files such as `000012.log`.
    format!(
        r"(cd {ROOT} && find . -xdev \( -path ./.harness -o -path ./etc -o -path ./run -o -path ./var/run -o -path ./var/log \
  -o -name logs -o -name .cache -o -name __pycache__ -o -name 'hsperfdata_*' \) -prune -o -type f -size +0 -newer {mark} \
  ! -name '[!0-9]*.log' ! -name '*.pid' ! -name '*.lock' ! -name '.*history' -printf '/%P\n')"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_names_a_registry_or_a_file() {
        let folder = tempfile::tempdir().unwrap();
        std::fs::create_dir_all(folder.path().join("layout")).unwrap();
        std::fs::write(folder.path().join("layout/oci-layout"), "").unwrap();
        // The folder of a system's files has the system's name, and often the image's too.
        std::fs::create_dir_all(folder.path().join("mydb")).unwrap();
        let digest = format!("sha256:{}", "ab".repeat(32));
        for (text, is_file, label) in [
            ("mydb", false, "mydb"),
            ("mydb:1.4", false, "mydb:1.4"),
            ("127.0.0.1:5000/team/mydb", false, "mydb"),
            (
                &format!("example.org/mydb:1@{digest}"),
                false,
                "mydb:1@abababab",
            ),
            ("mydb.tar.gz", true, "mydb.tar.gz"),
            ("layout:1.4", true, "layout:1.4"),
            (&format!("./my images/a@b@{digest}"), true, "a@b@abababab"),
        ] {
            let image = ProductImage::parse(text, |path| folder.path().join(path)).unwrap();
            assert_eq!(image.path().is_some(), is_file, "{text}");
            assert_eq!(image.label(), label);
            assert_eq!(ProductImage::try_from(image.to_string()).unwrap(), image);
        }
    }

    #[test]
    fn a_flag_a_url_and_a_password_are_no_names() {
        for text in [
            "",
            "--help",
            "https://example.org/db",
            "me:secret@example.org/db",
            "a b",
        ] {
            let error = ProductImage::parse(text, Path::to_owned).unwrap_err();
            assert!(matches!(error, ProductImageError::Name), "{text}");
        }
    }
}
