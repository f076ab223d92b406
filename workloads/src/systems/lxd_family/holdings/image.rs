//! Images in the product's unified format: a tar of `metadata.yaml` and `rootfs`.
//!
//! The same name gives the same bytes, so an image's fingerprint can be computed from its name.

use std::{io, sync::LazyLock};

use sha2::{Digest, Sha256};

/// The image of all instances.
pub(super) const BASE: &str = "base";
/// The folders on which a container's file systems are mounted.
const FOLDERS: [&str; 6] = ["", "dev/", "etc/", "proc/", "sbin/", "sys/"];
const MODE: u32 = 0o755;
/// The only file of the base image, within its root file system.
pub(super) const INIT: &str = "sbin/init";

pub(super) static BASE_FINGERPRINT: LazyLock<String> = LazyLock::new(|| fingerprint(BASE));
pub(super) static INIT_DIGEST: LazyLock<String> =
    LazyLock::new(|| format!("{:x}", Sha256::digest(harness_lab::agent_image())));

/// The base image has the agent as its init, since that is a static program. The others are never started.
pub(super) fn archive(name: &str) -> Vec<u8> {
    // Only a path that is too long can fail in memory, and all paths are constants.
    build(name).unwrap_or_default()
}

pub(super) fn fingerprint(name: &str) -> String {
    format!("{:x}", Sha256::digest(archive(name)))
}

fn build(name: &str) -> io::Result<Vec<u8>> {
    let mut archive = tar::Builder::new(Vec::new());
    let mut add = |path: &str, entry_type, contents: &[u8]| {
        let mut header = tar::Header::new_ustar();
        header.set_entry_type(entry_type);
        header.set_size(contents.len() as u64);
        header.set_mode(MODE);
        header.set_uid(0);
        header.set_gid(0);
        header.set_mtime(1);
        archive.append_data(&mut header, path, contents)
    };
    let architecture = std::env::consts::ARCH;
    let metadata = format!(
        "architecture: {architecture}\ncreation_date: 1\nproperties:\n  description: {name}\n"
    );
    add(
        "metadata.yaml",
        tar::EntryType::Regular,
        metadata.as_bytes(),
    )?;
    for folder in FOLDERS {
        add(&format!("rootfs/{folder}"), tar::EntryType::Directory, &[])?;
    }
    if name == BASE {
        add(
            &format!("rootfs/{INIT}"),
            tar::EntryType::Regular,
            harness_lab::agent_image(),
        )?;
    }
    archive.into_inner()
}
