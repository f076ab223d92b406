//! Inspects a private key file before login. A key with a passphrase works only through an ssh-agent.
//!
//! Source: OpenSSH's PROTOCOL.key; RFC 1421 and RFC 5958 for the older forms.

use std::{
    fs::File,
    io::{self, Read as _},
    path::Path,
};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use thiserror::Error;

use crate::shell::quote;

/// Longest key file that is read, in bytes.
const KEY_LIMIT_BYTES: u64 = 64 * 1024;
/// Prefix of a decoded key in OpenSSH format.
const OPENSSH_MAGIC: &[u8] = b"openssh-key-v1\0";
/// Fields before the public key: the cipher, the name of the key derivation and its options.
const FIELDS_BEFORE_COUNT: usize = 3;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum KeyFile {
    Unencrypted,
    /// Has a passphrase. Holds the public key, if the file or its `.pub` provides it.
    Encrypted(Option<Vec<u8>>),
}

impl KeyFile {
    /// Whether an ssh-agent's key may be this one. True if this file's public key is unknown.
    pub(crate) fn may_be(&self, public: &[u8]) -> bool {
        match self {
            Self::Encrypted(Some(own)) => own == public,
            Self::Encrypted(None) | Self::Unencrypted => true,
        }
    }
}

/// Why a file cannot be used to log in.
#[derive(Debug, Error)]
pub(crate) enum KeyFileError {
    #[error(
        "the key file {path} does not exist (remedy: ssh-keygen -t ed25519 -f {path} makes one; or write in lab.yaml where it is)"
    )]
    Missing { path: String },
    #[error("the key file {path} cannot be read")]
    Unreadable {
        path: String,
        #[source]
        source: io::Error,
    },
    #[error("{path} is a public key (remedy: name the private one, {private})")]
    Public { path: String, private: String },
    #[error(
        "{path} is a key of PuTTY (remedy: puttygen {path} -O private-openssh -o {path}.openssh, and name that)"
    )]
    Putty { path: String },
    #[error("{path} holds no private key (remedy: name one, such as ~/.ssh/id_ed25519)")]
    Other { path: String },
}

pub(crate) fn inspect(file: &Path) -> Result<KeyFile, KeyFileError> {
    let path = quote(&file.to_string_lossy());
    let mut bytes = Vec::new();
    let read = File::open(file).and_then(|open| open.take(KEY_LIMIT_BYTES).read_to_end(&mut bytes));
    match read {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            return Err(KeyFileError::Missing { path });
        }
        Err(source) => return Err(KeyFileError::Unreadable { path, source }),
        Ok(_) => {}
    }
    let text = String::from_utf8_lossy(&bytes);
    let text = text.trim_start_matches('\u{feff}').trim_start();
    if text.starts_with("PuTTY-User-Key-File") {
        return Err(KeyFileError::Putty { path });
    }
    if text.starts_with("ssh-") || text.starts_with("ecdsa-") || text.starts_with("---- BEGIN SSH2")
    {
        let private = path.strip_suffix(".pub").unwrap_or("without .pub");
        let private = private.to_owned();
        return Err(KeyFileError::Public { path, private });
    }
    // `openssl pkcs12` writes attributes before the key.
    let mut lines = text.lines();
    let Some(begin) = lines.find(|line| line.contains("PRIVATE KEY-----")) else {
        return Err(KeyFileError::Other { path });
    };
    if begin.contains("BEGIN OPENSSH") {
        let body: String = lines
            .take_while(|line| !line.starts_with('-'))
            .map(str::trim)
            .collect();
        // If parsing fails, let libssh2 try.
        return Ok(STANDARD
            .decode(body)
            .ok()
            .and_then(|body| of_openssh(&body))
            .unwrap_or(KeyFile::Unencrypted));
    }
    let locked = begin.contains("ENCRYPTED")
        || lines.any(|line| line.starts_with("Proc-Type:") && line.contains("ENCRYPTED"));
    Ok(if locked {
        KeyFile::Encrypted(public_beside(file))
    } else {
        KeyFile::Unencrypted
    })
}

/// The cipher shows whether there is a passphrase. The public key is never encrypted.
fn of_openssh(body: &[u8]) -> Option<KeyFile> {
    let mut rest = body.strip_prefix(OPENSSH_MAGIC)?;
    let cipher = field(&mut rest)?;
    for _ in 1..FIELDS_BEFORE_COUNT {
        field(&mut rest)?;
    }
    if cipher == b"none" {
        return Some(KeyFile::Unencrypted);
    }
    rest = rest.get(size_of::<u32>()..)?;
    Some(KeyFile::Encrypted(field(&mut rest).map(<[u8]>::to_vec)))
}

/// Consumes one length-prefixed field.
fn field<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    let (length, after) = rest.split_first_chunk::<4>()?;
    let (field, after) = after.split_at_checked(u32::from_be_bytes(*length) as usize)?;
    *rest = after;
    Some(field)
}

fn public_beside(file: &Path) -> Option<Vec<u8>> {
    let mut name = file.as_os_str().to_owned();
    name.push(".pub");
    let text = std::fs::read_to_string(name).ok()?;
    STANDARD.decode(text.split_whitespace().nth(1)?).ok()
}

#[cfg(test)]
mod tests {
    use std::{fs, process::Command};

    use super::*;

    #[test]
    fn encrypted_keys_are_detected_in_every_format() {
        let folder = tempfile::tempdir().unwrap();
        for (kind, form, passphrase) in [
            ("ed25519", None, ""),
            ("ed25519", None, "secret"),
            ("rsa", Some("PEM"), ""),
            ("rsa", Some("PEM"), "secret"),
            ("ecdsa", Some("PKCS8"), "secret"),
        ] {
            let file = folder.path().join(format!("{kind}{form:?}{passphrase}"));
            let mut keygen = Command::new("ssh-keygen");
            keygen
                .args(["-q", "-t", kind, "-N", passphrase, "-f"])
                .arg(&file);
            keygen.args(form.iter().flat_map(|form| ["-m", form]));
            assert!(keygen.status().unwrap().success());
            let expected = match passphrase {
                "" => KeyFile::Unencrypted,
                _ => KeyFile::Encrypted(public_beside(&file)),
            };
            assert!(!matches!(expected, KeyFile::Encrypted(None)));
            assert_eq!(inspect(&file).unwrap(), expected, "{}", file.display());
            // As an editor on Windows saves it, and with notes before it.
            let text = fs::read_to_string(&file).unwrap();
            for text in [
                text.replace('\n', "\r\n"),
                format!("Bag Attributes\n    friendlyName: me\n{text}"),
            ] {
                fs::write(&file, &text).unwrap();
                assert_eq!(inspect(&file).unwrap(), expected, "{text}");
            }
        }
    }

    /// An encrypted PEM key hides its public key, and `.pub` may be missing.
    #[test]
    fn a_key_whose_public_half_is_not_known_may_be_any_of_the_ssh_agent() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("id");
        let text = "-----BEGIN RSA PRIVATE KEY-----\nProc-Type: 4,ENCRYPTED\n\nAAAA\n";
        fs::write(&file, text).unwrap();
        assert!(inspect(&file).unwrap().may_be(b"any"));
        fs::write(folder.path().join("id.pub"), "ssh-rsa AAAA me\n").unwrap();
        let key = inspect(&file).unwrap();
        assert!(key.may_be(&[0; 3]) && !key.may_be(b"any"));
    }

    #[test]
    fn other_files_are_refused_with_a_remedy() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("id.pub");
        let message = inspect(&file).unwrap_err().to_string();
        assert!(
            message.contains("does not exist (remedy: ssh-keygen"),
            "{message}"
        );
        for (text, words) in [
            ("ssh-ed25519 AAAA me\n", "is a public key"),
            ("PuTTY-User-Key-File-3: ssh-ed25519\n", "puttygen"),
            ("hello\n", "holds no private key"),
            ("", "holds no private key"),
        ] {
            fs::write(&file, text).unwrap();
            let message = inspect(&file).unwrap_err().to_string();
            assert!(
                message.contains(words) && message.contains("remedy"),
                "{message}"
            );
        }
    }
}
