//! Debian's keyring on the controller, with which debootstrap verifies a suite.

use std::path::Path;

/// Where the keyring may be; newer releases have the second name.
pub(crate) const PATHS: [&str; 2] = [
    "/usr/share/keyrings/debian-archive-keyring.gpg",
    "/usr/share/keyrings/debian-archive-keyring.pgp",
];
/// The releases whose archive keys sign all suites that the lab builds. debootstrap needs one of them.
pub(crate) const SIGNERS: [&str; 2] = ["12/bookworm", "13/trixie"];
/// An old distribution, such as Ubuntu 22.04, has no newer package of its own.
pub(crate) const UPDATE_REMEDY: &str = "download the newest debian-archive-keyring_*_all.deb from pool/main/d/debian-archive-keyring of a Debian mirror, and install it with dpkg -i";

/// The keyring, if it is installed.
pub(crate) fn path() -> Option<&'static Path> {
    PATHS.into_iter().map(Path::new).find(|path| path.is_file())
}

/// Those of [`SIGNERS`] whose key the keyring lacks. User ids are plain text in a binary keyring.
pub(crate) fn missing_signers(keyring: &[u8]) -> Vec<&'static str> {
    let text = String::from_utf8_lossy(keyring);
    let lacks =
        |release: &&str| !text.contains(&format!("Archive Automatic Signing Key ({release})"));
    SIGNERS.into_iter().filter(lacks).collect()
}

/// Whether the installed keyring has none of [`SIGNERS`].
pub(super) fn is_outdated() -> bool {
    let keyring = path().and_then(|path| std::fs::read(path).ok());
    keyring.is_some_and(|keyring| missing_signers(&keyring) == SIGNERS)
}
