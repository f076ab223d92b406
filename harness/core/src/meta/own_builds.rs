//! How a run lists the builds of `--with-file` among its versions.

use std::collections::BTreeMap;

const KEY_PREFIX: &str = "own build ";

/// The key under which the hash of a build is listed.
pub fn own_build_key(name: &str) -> String {
    format!("{KEY_PREFIX}{name}")
}

/// Whether a folder was laid over the packages. Unlike a package, it replaces programs and leaves the version numbers.
pub fn has_own_folder(versions: &BTreeMap<String, String>) -> bool {
    let mut builds = versions
        .keys()
        .filter_map(|key| key.strip_prefix(KEY_PREFIX));
    builds.any(|name| !name.ends_with(".deb"))
}
