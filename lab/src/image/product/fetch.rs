//! Reads an image from its registry, archive or folder, with skopeo.

use std::{path::Path, time::Duration};

use harness_core::frame::image::ImageSettings;
use serde::Deserialize;
use sha2::{Digest as _, Sha256};

use super::{
    DIGEST_PREFIX, LIMIT_BYTES, ProductImage, ProductImageError, archive::Archive, is_digest,
    login::Login, split_tag, tags,
};
use crate::host;

const INSPECT_TIMEOUT: Duration = Duration::from_secs(2 * 60);
const COPY_TIMEOUT: Duration = Duration::from_secs(60 * 60);
const DOCKER_ARCHIVE: &str = "docker-archive:";
const OWN_PLATFORM: &str = match cfg!(target_arch = "x86_64") {
    true => "linux/amd64",
    false => "linux/arm64",
};

/// The part of a manifest that is read here. An index of several platforms has neither field.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Manifest {
    config: Blob,
    pub layers: Vec<Blob>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Blob {
    pub digest: String,
    size: u64,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Configuration {
    os: String,
    architecture: String,
    config: Option<ImageSettings>,
}

/// Where an image is, in skopeo's terms.
pub(super) struct Origin<'a> {
    image: &'a ProductImage,
    /// With its transport, as in `docker://NAME`.
    reference: String,
    login: Login,
    /// Has the temporary files that `reference` may name.
    _archive: Option<Archive>,
}

impl<'a> Origin<'a> {
    pub fn of(image: &'a ProductImage) -> Result<Self, ProductImageError> {
        let mut origin = Self {
            image,
            reference: String::new(),
            login: Login::default(),
            _archive: None,
        };
        let name = &image.name;
        let Some(path) = image.path() else {
            let (repository, _) = split_tag(name);
            origin.login = Login::find(repository);
            origin.reference = match image.digest() {
                Some(digest) => format!("docker://{repository}@{digest}"),
                None => format!("docker://{name}"),
            };
            return Ok(origin);
        };
        let found = path
            .metadata()
            .ok()
            .filter(|it| it.is_file() || it.is_dir());
        let found = found.ok_or_else(|| ProductImageError::Missing(path.to_owned()))?;
        if path.to_string_lossy().contains(':') {
            return Err(ProductImageError::Colon(path.to_owned()));
        }
        if found.is_dir() {
            origin.reference = origin.in_folder(path)?;
            return Ok(origin);
        }
        if found.len() > LIMIT_BYTES {
            return Err(ProductImageError::TooLarge(name.clone()));
        }
        let archive = Archive::open(path, name)?;
        origin.reference = match &archive.docker_manifest {
            Some(manifest) => match origin.in_docker_archive(&archive.plain, manifest) {
                // Its OCI index may have other tags.
                Err(error) if archive.has_oci_index => {
                    origin.in_folder(&archive.unpack()?).or(Err(error))?
                }
                chosen => chosen?,
            },
            None => origin.in_folder(&archive.unpack()?)?,
        };
        origin._archive = Some(archive);
        Ok(origin)
    }

    /// The position of the image among those of its archive or folder.
    fn position_in(&self, listed: &[tags::Listed]) -> Result<usize, ProductImageError> {
        let (_, tag) = split_tag(&self.image.name);
        tags::choose(listed, tag).map_err(|cause| ProductImageError::Unreadable {
            name: self.image.name.clone(),
            cause,
            remedy: "choose one with PATH:TAG, or save that image alone",
        })
    }

    fn in_docker_archive(
        &self,
        archive: &Path,
        manifest: &[u8],
    ) -> Result<String, ProductImageError> {
        let listed = tags::of_docker(manifest);
        if listed.is_empty() {
            return Err(self.unreadable("its manifest.json lists no image".to_owned()));
        }
        let position = self.position_in(&listed)?;
        Ok(format!("{DOCKER_ARCHIVE}{}:@{position}", archive.display()))
    }

    fn in_folder(&self, folder: &Path) -> Result<String, ProductImageError> {
        let listed = tags::of_oci(folder);
        if listed.is_empty() {
            return Err(self.unreadable("it has no index.json that lists an image".to_owned()));
        }
        Ok(match listed[self.position_in(&listed)?].names.first() {
            Some(name) => format!("oci:{}:{name}", folder.display()),
            None => format!("oci:{}", folder.display()),
        })
    }

    /// That of its manifest, as `docker pull` prints it. Docker's archives have no manifest of that kind, so there it
    /// is the image's id.
    pub fn digest(&self) -> Result<String, ProductImageError> {
        let text = self.inspect("--raw")?;
        let manifest: Manifest = self.parsed(&text)?;
        let sizes = manifest.layers.iter().map(|layer| layer.size);
        if sizes.fold(0, u64::saturating_add) > LIMIT_BYTES {
            return Err(ProductImageError::TooLarge(self.image.name.clone()));
        }
        if self.reference.starts_with(DOCKER_ARCHIVE) && is_digest(&manifest.config.digest) {
            return Ok(manifest.config.digest);
        }
        Ok(format!("{DIGEST_PREFIX}{:x}", Sha256::digest(text)))
    }

    /// Fails if the image is for another platform.
    pub fn settings(&self) -> Result<ImageSettings, ProductImageError> {
        let found: Configuration = self.parsed(&self.inspect("--config")?)?;
        let platform = format!("{}/{}", found.os, found.architecture);
        if platform != OWN_PLATFORM {
            return Err(ProductImageError::Platform {
                name: self.image.name.clone(),
                platform,
                own: OWN_PLATFORM,
            });
        }
        Ok(found.config.unwrap_or_default())
    }

    /// Copies it to `FOLDER:TAG` in the OCI layout, and returns its manifest there. skopeo checks each layer's digest.
    pub fn copy_to(&self, target: &str) -> Result<Manifest, ProductImageError> {
        let target = format!("oci:{target}");
        // umoci reads no other compression, and signatures have no place in the layout.
        let options = [
            "--quiet",
            "--remove-signatures",
            "--dest-compress-format=gzip",
        ];
        let arguments = [&options[..], &[&self.reference, &target]].concat();
        self.skopeo("copy", "src-", &arguments, COPY_TIMEOUT)?;
        self.parsed(&self.skopeo("inspect", "", &["--raw", &target], INSPECT_TIMEOUT)?)
    }

    fn inspect(&self, part: &str) -> Result<String, ProductImageError> {
        self.skopeo("inspect", "", &[part, &self.reference], INSPECT_TIMEOUT)
    }

    /// The command's flags about its source begin with `flag_prefix`.
    fn skopeo(
        &self,
        command: &str,
        flag_prefix: &str,
        arguments: &[&str],
        timeout: Duration,
    ) -> Result<String, ProductImageError> {
        host::command("skopeo")?;
        // A manifest may understate the size of a layer.
        let mut all = vec![format!("--fsize={LIMIT_BYTES}"), "skopeo".to_owned()];
        all.push(command.to_owned());
        let login = self.login.path();
        all.extend(login.map(|file| format!("--{flag_prefix}authfile={file}")));
        if is_on_loopback(&self.image.name) {
            all.push(format!("--{flag_prefix}tls-verify=false"));
        }
        all.extend(arguments.iter().map(|argument| (*argument).to_owned()));
        let ran = host::run_any("prlimit", &all, timeout)?;
        match ran.code {
            Some(0) => Ok(ran.stdout),
            _ if ran.stderr.contains("file too large") => {
                Err(ProductImageError::TooLarge(self.image.name.clone()))
            }
            _ => Err(self.unreadable(logged_message(&ran.stderr))),
        }
    }

    fn parsed<T: serde::de::DeserializeOwned>(&self, text: &str) -> Result<T, ProductImageError> {
        serde_json::from_str(text).map_err(|error| self.unreadable(error.to_string()))
    }

    fn unreadable(&self, cause: String) -> ProductImageError {
        let remedy = match self.image.path() {
            Some(_) => "name an archive from `docker save` or `podman save`, or an OCI folder",
            None if self.login.problems.is_empty() => {
                "check the name, and log in with `docker login` or `skopeo login`; for a file, begin with ./"
            }
            None => "check the name, and log in with `skopeo login`, which needs no helper",
        };
        let cause = [&[cause], &self.login.problems[..]].concat().join("; ");
        ProductImageError::Unreadable {
            name: self.image.name.clone(),
            cause,
            remedy,
        }
    }
}

/// The message of a line such as `time="…" level=fatal msg="no such image"`.
fn logged_message(output: &str) -> String {
    let lines = host::last_lines(output);
    match lines.rsplit_once(" msg=\"") {
        Some((_, message)) => message.trim_end_matches('"').replace("\\\"", "\""),
        None => lines,
    }
}

/// Such a registry need not use TLS, as with Docker.
fn is_on_loopback(name: &str) -> bool {
    let Some((registry, _)) = name.split_once('/') else {
        return false;
    };
    let host = registry.split(':').next().unwrap_or_default();
    let address = host.parse::<std::net::Ipv4Addr>();
    host == "localhost" || registry.starts_with("[::1]") || address.is_ok_and(|it| it.is_loopback())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_registry_on_loopback_may_do_without_tls() {
        for name in ["localhost/db", "127.0.0.1:5000/db:1", "[::1]:5000/db"] {
            assert!(is_on_loopback(name), "{name}");
        }
        for name in [
            "localhost",
            "127.0.0.1.example.org/db",
            "example.org/localhost/db",
        ] {
            assert!(!is_on_loopback(name), "{name}");
        }
    }
}
