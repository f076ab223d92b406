//! How to reach a node over SSH, in a form that can be stored and read again.
//!
//! Separate from [`SshTarget`], so that changes to the transport do not change the stored format.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use crate::ssh::{Auth, HostKeyPolicy, JumpHost, SshTarget};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Credential {
    /// A private key file.
    Key(PathBuf),
    /// Any key of the running ssh-agent.
    Agent,
}

/// How a host's identity is verified.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum HostVerification {
    /// Its public host key: `ssh-ed25519 AAAA…`.
    HostKey(String),
    /// An OpenSSH known_hosts file that has it.
    KnownHosts(PathBuf),
}

/// An SSH jump host.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JumpAccess {
    /// Host name or IP address.
    pub host: String,
    /// TCP port of its sshd.
    pub port: u16,
    pub user: String,
    pub credential: Credential,
    pub known_by: HostVerification,
}

/// How to reach a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Access {
    /// Host name or IP address, as the jump host sees it if there is one.
    pub host: String,
    /// The name that `host` was resolved from; `known_hosts` may list the key under it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub known_as: Option<String>,
    /// TCP port of its sshd.
    pub port: u16,
    pub user: String,
    pub credential: Credential,
    pub known_by: HostVerification,
    /// Whether the user becomes root by `sudo -n`.
    pub sudo: bool,
    pub jump: Option<JumpAccess>,
}

impl Access {
    pub fn target(&self, name: &str) -> SshTarget {
        SshTarget {
            name: name.to_owned(),
            host: self.host.clone(),
            known_as: self.known_as.clone(),
            port: self.port,
            user: self.user.clone(),
            auth: auth(&self.credential),
            host_key: policy(&self.known_by),
            sudo: self.sudo,
            jump: self.jump.as_ref().map(|hop| JumpHost {
                host: hop.host.clone(),
                port: hop.port,
                user: hop.user.clone(),
                auth: auth(&hop.credential),
                host_key: policy(&hop.known_by),
            }),
        }
    }
}

fn auth(credential: &Credential) -> Auth {
    match credential {
        Credential::Key(path) => Auth::KeyFile(path.clone()),
        Credential::Agent => Auth::Agent,
    }
}

fn policy(known_by: &HostVerification) -> HostKeyPolicy {
    match known_by {
        HostVerification::HostKey(key) => HostKeyPolicy::Pinned(vec![key.clone()]),
        HostVerification::KnownHosts(path) => HostKeyPolicy::KnownHosts(path.clone()),
    }
}
