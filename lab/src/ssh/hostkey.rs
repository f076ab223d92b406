//! Host key verification.
//!
//! Contract:
//! - every session's host key is verified before authentication;
//! - an error has the presented fingerprint, as `ssh-keygen -l` prints it, and the remedy;
//! - only algorithms of known keys are offered, so a host with several keys presents one that can be
//!   verified (RFC 4253, section 7.1).

use base64::{Engine, engine::general_purpose::STANDARD, engine::general_purpose::STANDARD_NO_PAD};
use openssl::{hash::MessageDigest, pkey::PKey, sign::Signer};
use sha2::{Digest, Sha256};
use ssh2::{CheckResult, HostKeyType, KnownHostFileKind, KnownHosts, MethodType, Session};

use super::target::{DEFAULT_SSH_PORT, HostKeyPolicy, JumpHost, options};
use crate::shell::quote;

/// Algorithms for an RSA key. Plain `ssh-rsa` is left out because it uses SHA-1.
const RSA_METHODS: &str = "rsa-sha2-512,rsa-sha2-256";

/// Why a host key was not accepted: a fragment for a message.
pub(super) type Refusal = String;

/// Restricts the host key algorithms to those of known keys. Call it before the handshake.
pub(super) fn prefer_known(
    session: &Session,
    policy: &HostKeyPolicy,
    names: &[String],
) -> Result<(), Refusal> {
    let kinds = match policy {
        HostKeyPolicy::Pinned(keys) => keys
            .iter()
            .map(|key| pinned_blob(key).map(|_| key.split_whitespace().next().unwrap_or_default()))
            .map(|kind| kind.map(str::to_owned))
            .collect::<Result<Vec<_>, _>>()?,
        HostKeyPolicy::KnownHosts(_) | HostKeyPolicy::AcceptNew(_) => {
            // The first name that the file knows is the one that is checked.
            let kinds = names.iter().map(|name| kinds_in_file(policy, name));
            kinds
                .into_iter()
                .find(|kinds| !kinds.is_empty())
                .unwrap_or_default()
        }
    };
    if kinds.is_empty() {
        return match policy {
            HostKeyPolicy::Pinned(_) => Err("no key is pinned for it".into()),
            _ => Ok(()),
        };
    }
    let mut methods = Vec::new();
    for kind in &kinds {
        let offered = match kind.as_str() {
            "ssh-rsa" => RSA_METHODS,
            other => other,
        };
        if !methods.contains(&offered) {
            methods.push(offered);
        }
    }
    session
        .method_pref(MethodType::HostKey, &methods.join(","))
        .map_err(|error| {
            format!(
                "keys of kind {} are not supported: {error}",
                kinds.join(", ")
            )
        })
}

/// The key types that the file lists for a plain or hashed host name. If empty, the defaults apply.
fn kinds_in_file(policy: &HostKeyPolicy, wanted: &str) -> Vec<String> {
    let (HostKeyPolicy::KnownHosts(file) | HostKeyPolicy::AcceptNew(file)) = policy else {
        return Vec::new();
    };
    let text = std::fs::read_to_string(file).unwrap_or_default();
    let named = |names: &str| {
        names
            .split(',')
            .any(|name| name == wanted || is_hash_of(name, wanted))
    };
    text.lines()
        .filter_map(|line| {
            let mut words = line.split_whitespace();
            let (names, kind) = (words.next()?, words.next()?);
            named(names).then(|| kind.to_owned())
        })
        .collect()
}

/// Whether a name of a known_hosts file is the hash of this one: `|1|SALT|HMAC-SHA1`, as OpenSSH writes it
/// with `HashKnownHosts`.
fn is_hash_of(hashed: &str, name: &str) -> bool {
    let hmac = |salt: &[u8]| {
        let key = PKey::hmac(salt).ok()?;
        let mut signer = Signer::new(MessageDigest::sha1(), &key).ok()?;
        signer.update(name.as_bytes()).ok()?;
        signer.sign_to_vec().ok()
    };
    let parts = hashed.strip_prefix("|1|").and_then(|it| it.split_once('|'));
    parts.is_some_and(|(salt, hash)| {
        let salt = STANDARD.decode(salt).ok();
        let expected = salt.and_then(|salt| hmac(&salt));
        expected.is_some() && expected == STANDARD.decode(hash).ok()
    })
}

/// Verifies the host's key. Call it after the handshake. `jump` is used in the remedy.
pub(super) fn check(
    session: &Session,
    policy: &HostKeyPolicy,
    names: &[String],
    jump: Option<&JumpHost>,
) -> Result<(), Refusal> {
    let (key, kind) = session.host_key().ok_or("it shows no key")?;
    match policy {
        HostKeyPolicy::Pinned(pinned) => check_pinned(key, pinned),
        HostKeyPolicy::KnownHosts(file) => {
            let (found, name) = find(&read(session, file)?, names, key);
            judge(found, key, file, (name, jump), None)
        }
        HostKeyPolicy::AcceptNew(file) => {
            let known = if file.exists() {
                read(session, file)?
            } else {
                session.known_hosts().map_err(|error| error.to_string())?
            };
            let (found, name) = find(&known, names, key);
            let add = || remember(name, kind, key, file);
            judge(found, key, file, (name, jump), Some(&add))
        }
    }
}

/// Checks the key against the first of `names` that the file lists.
fn find<'a>(known: &KnownHosts, names: &'a [String], key: &[u8]) -> (CheckResult, &'a str) {
    let found = names
        .iter()
        .map(|name| (known.check(name, key), name.as_str()))
        .find(|(found, _)| !matches!(found, CheckResult::NotFound));
    let first = names.first().map_or("", String::as_str);
    found.unwrap_or((CheckResult::NotFound, first))
}

fn check_pinned(key: &[u8], pinned: &[String]) -> Result<(), Refusal> {
    let mut expected = Vec::new();
    for line in pinned {
        let blob = pinned_blob(line)?;
        if blob == key {
            return Ok(());
        }
        expected.push(fingerprint(&blob));
    }
    Err(format!(
        "shown {}, pinned {} (remedy: if the machine was reinstalled, write its new key as `host_key`; ssh-keyscan shows it)",
        fingerprint(key),
        expected.join(", ")
    ))
}

fn pinned_blob(line: &str) -> Result<Vec<u8>, Refusal> {
    let encoded = line
        .split_whitespace()
        .nth(1)
        .ok_or_else(|| format!("the pinned key `{line}` is not of the form `ssh-ed25519 AAAA…`"))?;
    STANDARD
        .decode(encoded)
        .map_err(|error| format!("the pinned key `{line}` is not base64: {error}"))
}

fn read(session: &Session, file: &std::path::Path) -> Result<KnownHosts, Refusal> {
    let mut known = session.known_hosts().map_err(|error| error.to_string())?;
    known
        .read_file(file, KnownHostFileKind::OpenSSH)
        .map_err(|error| format!("{} cannot be read: {error}", file.display()))?;
    Ok(known)
}

fn judge(
    result: CheckResult,
    key: &[u8],
    file: &std::path::Path,
    (name, jump): (&str, Option<&JumpHost>),
    add: Option<&dyn Fn() -> Result<(), Refusal>>,
) -> Result<(), Refusal> {
    let shown = fingerprint(key);
    let file_name = file.display();
    let file_word = quote(&file.to_string_lossy());
    match (result, add) {
        (CheckResult::Match, _) => Ok(()),
        (CheckResult::NotFound, Some(add)) => add(),
        (CheckResult::NotFound, None) => Err(format!(
            "shown {shown}, and {file_name} does not have {name} (remedy: if ssh-keygen -lf of the machine's own /etc/ssh/ssh_host_*_key.pub shows the same, {} >>{file_word})",
            keyscan(name, jump)
        )),
        (CheckResult::Mismatch, _) => Err(format!(
            "shown {shown}, and {file_name} has another for {name} (remedy: if the machine was reinstalled, ssh-keygen -R {} -f {file_word}, then {} >>{file_word})",
            quote(name),
            keyscan(name, jump)
        )),
        (CheckResult::Failure, _) => Err(format!("{file_name} could not be searched")),
    }
}

/// The `ssh-keyscan` command for a known-hosts name, run on the jump host if there is one.
fn keyscan(name: &str, jump: Option<&JumpHost>) -> String {
    let over = jump.map(|jump| {
        let options = options(&jump.auth, jump.port);
        format!("ssh{options} {}@{} ", jump.user, jump.host)
    });
    let over = over.unwrap_or_default();
    let bracketed = name.strip_prefix('[').and_then(|it| it.split_once("]:"));
    match bracketed {
        Some((host, port)) => format!("{over}ssh-keyscan -p {port} {host}"),
        None => format!("{over}ssh-keyscan {name}"),
    }
}

/// Appends one line, so that lines that we do not understand stay as they are.
fn remember(
    name: &str,
    kind: HostKeyType,
    key: &[u8],
    file: &std::path::Path,
) -> Result<(), Refusal> {
    use std::io::Write;
    let kind = match kind {
        HostKeyType::Rsa => "ssh-rsa",
        HostKeyType::Ecdsa256 => "ecdsa-sha2-nistp256",
        HostKeyType::Ecdsa384 => "ecdsa-sha2-nistp384",
        HostKeyType::Ecdsa521 => "ecdsa-sha2-nistp521",
        HostKeyType::Ed25519 => "ssh-ed25519",
        HostKeyType::Dss | HostKeyType::Unknown => {
            return Err(format!(
                "its key {} has an unsupported type",
                fingerprint(key)
            ));
        }
    };
    let line = format!("{name} {kind} {}\n", STANDARD.encode(key));
    std::fs::OpenOptions::new()
        .create(true)
        .append(true)
        .open(file)
        .and_then(|mut file| file.write_all(line.as_bytes()))
        .map_err(|error| format!("{} cannot be written: {error}", file.display()))
}

/// The names under which a known_hosts file may have a host, the usual one first. As with OpenSSH, a name
/// without a port holds for every port.
pub(super) fn known_names<'a>(hosts: impl Iterator<Item = &'a str>, port: u16) -> Vec<String> {
    let mut names = Vec::new();
    for host in hosts {
        names.push(known_name(host, port));
        names.push(match port {
            DEFAULT_SSH_PORT => format!("[{host}]:{port}"),
            _ => host.to_owned(),
        });
    }
    names
}

/// A host's name in a known_hosts file: with brackets and port unless it is the usual one.
fn known_name(host: &str, port: u16) -> String {
    if port == DEFAULT_SSH_PORT {
        host.to_owned()
    } else {
        format!("[{host}]:{port}")
    }
}

/// `SHA256:…`, as `ssh-keygen -l` prints it.
fn fingerprint(key: &[u8]) -> String {
    format!("SHA256:{}", STANDARD_NO_PAD.encode(Sha256::digest(key)))
}

#[cfg(test)]
mod tests {
    use super::*;

    // A key made for this test and thrown away; the fingerprint is what `ssh-keygen -lf` printed for it.
    const KEY: &str =
        "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAABAgMEBQYHCAkKCwwNDg8QERITFBUWFxgZGhscHR4f test";

    #[test]
    fn pinned_keys_are_compared_as_bytes() {
        let blob = pinned_blob(KEY).unwrap();
        assert_eq!(check_pinned(&blob, &[KEY.into()]), Ok(()));
        let mut other = blob.clone();
        *other.last_mut().unwrap() ^= 1;
        let refusal = check_pinned(&other, &[KEY.into()]).unwrap_err();
        assert!(refusal.contains(&fingerprint(&blob)) && refusal.contains(&fingerprint(&other)));
        assert!(check_pinned(&blob, &[]).is_err());
        for broken in ["", "ssh-ed25519", "ssh-ed25519 !!!"] {
            assert!(pinned_blob(broken).is_err(), "{broken}");
        }
    }

    /// The line that `ssh-keygen -H` made of `[node1.example.org]:2222`.
    #[test]
    fn a_hashed_name_is_recognized() {
        let hashed = "|1|iP17+K2gJTW2qJrFCpISltIK8OQ=|HB+UdJmRLZOwQmmmdN19UZRZFp4=";
        assert!(is_hash_of(hashed, "[node1.example.org]:2222"));
        assert!(!is_hash_of(hashed, "node1.example.org"));
        for other in ["", "|1|", "|1|a|b", "node1.example.org"] {
            assert!(!is_hash_of(other, "node1.example.org"), "{other}");
        }
    }

    #[test]
    fn names_in_known_hosts_have_the_port_unless_it_is_the_usual_one() {
        for (host, port, name) in [
            ("n1", 22, "n1"),
            ("n1", 2222, "[n1]:2222"),
            ("fd00::1", 2222, "[fd00::1]:2222"),
        ] {
            assert_eq!(known_name(host, port), name);
        }
    }

    #[test]
    fn a_host_is_found_with_its_port_and_without() {
        for (port, names) in [(22, ["n1", "[n1]:22"]), (2222, ["[n1]:2222", "n1"])] {
            assert_eq!(known_names(["n1"].into_iter(), port), names);
        }
    }

    #[test]
    fn keys_behind_a_jump_host_are_asked_for_there() {
        let jump = JumpHost {
            host: "bastion".into(),
            port: 2200,
            user: "me".into(),
            auth: super::super::target::Auth::Agent,
            host_key: HostKeyPolicy::Pinned(Vec::new()),
        };
        assert_eq!(keyscan("n1", None), "ssh-keyscan n1");
        assert_eq!(
            keyscan("[n1]:2222", Some(&jump)),
            "ssh -p 2200 me@bastion ssh-keyscan -p 2222 n1"
        );
    }
}
