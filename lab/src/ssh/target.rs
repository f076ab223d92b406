//! A node's SSH address, credentials and host key policy.

use std::path::PathBuf;

use crate::shell::quote;

pub const DEFAULT_SSH_PORT: u16 = 22;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Auth {
    /// A private key: ed25519, rsa or ecdsa, in OpenSSH's or PEM format. If it has a passphrase, the running
    /// ssh-agent must have the key.
    KeyFile(PathBuf),
    /// Any key of the running ssh-agent (`SSH_AUTH_SOCK`).
    Agent,
}

/// How a host's key is verified. Verification cannot be turned off.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HostKeyPolicy {
    /// One of these keys, each as in a `.pub` file: `ssh-ed25519 AAAA… comment`.
    Pinned(Vec<String>),
    /// The keys in an OpenSSH known-hosts file; an unlisted host is refused.
    KnownHosts(PathBuf),
    /// The same, but a host that the file lacks is added to it. A *changed* key is refused.
    AcceptNew(PathBuf),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JumpHost {
    /// Host name or IP address.
    pub host: String,
    /// TCP port of its sshd.
    pub port: u16,
    pub user: String,
    pub auth: Auth,
    pub host_key: HostKeyPolicy,
}

/// How to reach a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SshTarget {
    /// The node's name in the lab, for messages.
    pub name: String,
    /// Host name or IP address; as the jump host sees it, if there is one.
    pub host: String,
    /// A name to look up in the known-hosts file before `host`.
    pub known_as: Option<String>,
    /// TCP port of its sshd.
    pub port: u16,
    /// The user to log in as.
    pub user: String,
    pub auth: Auth,
    pub host_key: HostKeyPolicy,
    /// Whether the agent is started through `sudo -n`.
    pub sudo: bool,
    pub jump: Option<JumpHost>,
}

impl SshTarget {
    /// `host:port`, for messages.
    pub fn address(&self) -> String {
        display_address(&self.host, self.port)
    }
}

/// `host:port`, with brackets where the host is an IPv6 address.
pub fn display_address(host: &str, port: u16) -> String {
    if host.contains(':') {
        format!("[{host}]:{port}")
    } else {
        format!("{host}:{port}")
    }
}

/// OpenSSH's `-i` and `-p` options for a login, each with a leading space.
pub(super) fn options(auth: &Auth, port: u16) -> String {
    let key = match auth {
        Auth::KeyFile(file) => format!(" -i {}", quote(&file.to_string_lossy())),
        Auth::Agent => String::new(),
    };
    match port {
        DEFAULT_SSH_PORT => key,
        port => format!("{key} -p {port}"),
    }
}
