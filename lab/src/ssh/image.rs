//! The agent's binary, as it was built with this crate.

use std::sync::OnceLock;

use sha2::{Digest, Sha256};

static IMAGE: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/harness-agent"));

/// The static `harness-agent` binary that is uploaded to nodes.
pub fn agent_image() -> &'static [u8] {
    IMAGE
}

/// The SHA-256 of [`agent_image`] in hexadecimal; part of the binary's name on a node.
pub fn agent_image_sha256() -> &'static str {
    static HASH: OnceLock<String> = OnceLock::new();
    HASH.get_or_init(|| format!("{:x}", Sha256::digest(IMAGE)))
}
