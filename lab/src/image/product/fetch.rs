//! Reads an image from its registry, archive or folder, with skopeo.

use std::{
    env,
    path::{Path, PathBuf},
    time::Duration,
};

use harness_core::frame::image::ImageSettings;
use serde::Deserialize;
use sha2::{Digest as _, Sha256};

use super::{DIGEST_PREFIX, LIMIT_BYTES, ProductImage, ProductImageError, is_digest, split_tag};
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
}

impl<'a> Origin<'a> {
    pub fn of(image: &'a ProductImage) -> Result<Self, ProductImageError> {
        let origin = |reference| Self { image, reference };
        let name = &image.name;
        let Some(path) = image.path() else {
            return Ok(origin(match image.digest() {
                Some(digest) => format!("docker://{}@{digest}", split_tag(name).0),
                None => format!("docker://{name}"),
            }));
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
            return Ok(origin(format!("oci:{name}")));
        }
        if found.len() > LIMIT_BYTES {
            return Err(ProductImageError::TooLarge(name.clone()));
        }
        // `docker save` writes the first kind, and `podman save` either.
        let of_docker = origin(format!("{DOCKER_ARCHIVE}{name}"));
        let Err(error) = of_docker.inspect("--raw") else {
            return Ok(of_docker);
        };
        let of_oci = origin(format!("oci-archive:{name}"));
        of_oci.inspect("--raw").map(|_| of_oci).or(Err(error))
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
        // A compressed archive is expanded to a temporary file, which this limit bounds too.
        let mut all = vec![format!("--fsize={LIMIT_BYTES}"), "skopeo".to_owned()];
        all.push(command.to_owned());
        if self.image.path().is_none() {
            let file = credentials_file();
            all.extend(file.map(|file| format!("--{flag_prefix}authfile={}", file.display())));
        }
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
            Some(_) => {
                "name an archive from `docker save` or an OCI folder, with one image; of several in a folder, choose one with FOLDER:TAG"
            }
            None => {
                "check the name, and log in with `docker login` or `skopeo login`; for a file, begin with ./"
            }
        };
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

/// The user's file of credentials. Under sudo, skopeo would look only for root's.
fn credentials_file() -> Option<PathBuf> {
    let below = |variable, rest| Some(Path::new(&env::var_os(variable)?).join(rest));
    let of_sudo = env::var("SUDO_UID").ok();
    let candidates = [
        env::var_os("REGISTRY_AUTH_FILE").map(PathBuf::from),
        below("DOCKER_CONFIG", "config.json"),
        below("XDG_RUNTIME_DIR", "containers/auth.json"),
        of_sudo.map(|user| PathBuf::from(format!("/run/user/{user}/containers/auth.json"))),
        below("HOME", ".config/containers/auth.json"),
        below("HOME", ".docker/config.json"),
    ];
    candidates.into_iter().flatten().find(|file| file.is_file())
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
