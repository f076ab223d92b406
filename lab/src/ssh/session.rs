//! An authenticated SSH session: TCP, handshake, host key, login.
//!
//! Contract:
//! - the host key is verified before authentication;
//! - every step ends by the deadline; the session is returned in blocking mode.

use std::{
    io,
    net::{TcpStream, ToSocketAddrs},
    os::fd::{AsRawFd, OwnedFd},
    path::Path,
    time::{Duration, Instant},
};

use ssh2::{MethodType, Session};

use super::{
    hostkey,
    keyfile::{self, KeyFile},
    target::{Auth, HostKeyPolicy, JumpHost, SshTarget, display_address, options},
};
use crate::{TransportError, patience::scaled, remedy, shell::quote};

/// Minimum timeout of a step, because 0 means no timeout.
const SHORTEST_STEP: Duration = Duration::from_millis(1);
/// Even a slow machine accepts a connection at once: its kernel does that.
const ACCEPT_LIMIT: Duration = Duration::from_secs(15);
/// In order of preference; the first two are hardware-accelerated.
const CIPHERS: &str = "aes128-gcm@openssh.com,aes256-gcm@openssh.com,chacha20-poly1305@openssh.com,aes128-ctr,aes256-ctr";

/// Where to log in: a node or a jump host.
pub(super) struct Login<'a> {
    /// The node's name, for messages.
    pub(super) node: &'a str,
    pub(super) host: &'a str,
    pub(super) known_as: Option<&'a str>,
    pub(super) port: u16,
    pub(super) user: &'a str,
    pub(super) auth: &'a Auth,
    pub(super) host_key: &'a HostKeyPolicy,
    pub(super) jump: Option<&'a JumpHost>,
}

impl<'a> Login<'a> {
    pub(super) fn of_node(target: &'a SshTarget) -> Self {
        Self {
            node: &target.name,
            host: &target.host,
            known_as: target.known_as.as_deref(),
            port: target.port,
            user: &target.user,
            auth: &target.auth,
            host_key: &target.host_key,
            jump: target.jump.as_ref(),
        }
    }

    pub(super) fn of_jump(target: &'a SshTarget, jump: &'a JumpHost) -> Self {
        Self {
            node: &target.name,
            host: &jump.host,
            known_as: None,
            port: jump.port,
            user: &jump.user,
            auth: &jump.auth,
            host_key: &jump.host_key,
            jump: None,
        }
    }

    fn address(&self) -> String {
        display_address(self.host, self.port)
    }

    pub(super) fn unreachable(&self, source: io::Error) -> TransportError {
        TransportError::Unreachable {
            node: self.node.to_owned(),
            address: self.address(),
            source,
        }
    }

    /// A libssh2 connection error during the step `what`.
    pub(super) fn failed(&self, what: &str, error: &ssh2::Error) -> TransportError {
        self.unreachable(io::Error::other(format!("{what}: {}", error.message())))
    }
}

/// A session and a second handle of its socket, to wait on.
pub(super) struct Opened {
    pub(super) session: Session,
    pub(super) socket: OwnedFd,
}

/// Connects by TCP, trying each address that the name has.
pub(super) fn connect(login: &Login<'_>, deadline: Instant) -> Result<TcpStream, TransportError> {
    let addresses = (login.host, login.port)
        .to_socket_addrs()
        .map_err(|error| login.unreachable(error))?;
    let mut last = io::Error::new(io::ErrorKind::NotFound, "the name has no address");
    for address in addresses {
        match TcpStream::connect_timeout(&address, left(deadline).min(scaled(ACCEPT_LIMIT))) {
            Ok(stream) => {
                stream
                    .set_nodelay(true)
                    .map_err(|error| login.unreachable(error))?;
                return Ok(stream);
            }
            Err(error) => last = error,
        }
    }
    Err(login.unreachable(last))
}

/// Handshake, host key, login.
pub(super) fn log_in(
    login: &Login<'_>,
    stream: impl AsRawFd + 'static,
    socket: OwnedFd,
    deadline: Instant,
) -> Result<Opened, TransportError> {
    let refused = |detail| TransportError::HostKey {
        node: login.node.to_owned(),
        detail,
    };
    let mut session = Session::new().map_err(|error| login.failed("no session", &error))?;
    session.set_timeout(left_ms(deadline));
    for direction in [MethodType::CryptCs, MethodType::CryptSc] {
        session
            .method_pref(direction, CIPHERS)
            .map_err(|error| login.failed("ciphers", &error))?;
    }
    let hosts = login.known_as.into_iter().chain([login.host]);
    let names = hostkey::known_names(hosts, login.port);
    hostkey::prefer_known(&session, login.host_key, &names).map_err(refused)?;
    session.set_tcp_stream(stream);
    session
        .handshake()
        .map_err(|error| login.failed("handshake", &error))?;
    hostkey::check(&session, login.host_key, &names, login.jump).map_err(refused)?;
    session.set_timeout(left_ms(deadline));
    authenticate(login, &session)?;
    Ok(Opened { session, socket })
}

fn authenticate(login: &Login<'_>, session: &Session) -> Result<(), TransportError> {
    let refused = |detail: String| TransportError::Authentication {
        node: login.node.to_owned(),
        user: login.user.to_owned(),
        detail,
    };
    let result = match login.auth {
        Auth::KeyFile(file) => match keyfile::inspect(file) {
            Err(error) => return Err(refused(remedy::chain(&error))),
            Ok(KeyFile::Unencrypted) => session
                .userauth_pubkey_file(login.user, None, file, None)
                .map_err(|error| (error, format!("with the key file {}", file.display()))),
            Ok(key @ KeyFile::Encrypted(_)) => {
                match authenticate_by_agent(login, session, Some(&key)) {
                    Err(error) if !is_connection_error(&error) => {
                        return Err(refused(locked(file, &error)));
                    }
                    result => {
                        result.map_err(|error| (error, "with a key of the ssh-agent".to_owned()))
                    }
                }
            }
        },
        Auth::Agent => authenticate_by_agent(login, session, None)
            .map_err(|error| (error, "with the keys of the ssh-agent".to_owned())),
    };
    match result {
        Ok(()) if session.authenticated() => Ok(()),
        Ok(()) => Err(refused("the server requires more than a key".into())),
        Err((error, tried)) if is_connection_error(&error) => Err(login.failed(&tried, &error)),
        Err((error, tried)) => Err(refused(format!(
            "{tried}: {} (remedy: {})",
            error.message(),
            how_to_authorize(login)
        ))),
    }
}

/// The message for an encrypted key that the ssh-agent cannot log in with.
fn locked(file: &Path, error: &ssh2::Error) -> String {
    let word = quote(&file.to_string_lossy());
    format!(
        "the key file {} has a passphrase, and the ssh-agent cannot log in with it: {} (remedy: eval \"$(ssh-agent)\" unless one runs, then ssh-add {word})",
        file.display(),
        error.message()
    )
}

/// The `ssh-copy-id` command that authorizes the key.
fn how_to_authorize(login: &Login<'_>) -> String {
    let over = login.jump.map(|jump| {
        let address = display_address(&jump.host, jump.port);
        let jump = quote(&format!("ProxyJump={}@{address}", jump.user));
        format!(" -o {jump}")
    });
    format!(
        "ssh-copy-id{}{} {}@{}",
        options(login.auth, login.port),
        over.unwrap_or_default(),
        login.user,
        login.host
    )
}

/// Tries each key of the ssh-agent, or only those that may match `only`.
fn authenticate_by_agent(
    login: &Login<'_>,
    session: &Session,
    only: Option<&KeyFile>,
) -> Result<(), ssh2::Error> {
    let mut agent = session.agent()?;
    agent.connect()?;
    agent.list_identities()?;
    let mut last = None;
    let identities = agent.identities()?;
    for identity in identities
        .iter()
        .filter(|it| only.is_none_or(|only| only.may_be(it.blob())))
    {
        match agent.userauth(login.user, identity) {
            Ok(()) => return Ok(()),
            Err(error) => last = Some(error),
        }
    }
    Err(last.unwrap_or_else(|| {
        let without = if only.is_some() {
            "it does not have that key"
        } else {
            "it has no keys"
        };
        ssh2::Error::new(
            ssh2::ErrorCode::Session(LIBSSH2_ERROR_AUTHENTICATION_FAILED),
            without,
        )
    }))
}

/// From libssh2.h.
const LIBSSH2_ERROR_AUTHENTICATION_FAILED: i32 = -18;
/// Connection errors in libssh2.h: socket send, timeout, disconnect, socket receive.
const CONNECTION_ERRORS: [i32; 4] = [-7, -9, -13, -43];

fn is_connection_error(error: &ssh2::Error) -> bool {
    matches!(error.code(), ssh2::ErrorCode::Session(code) if CONNECTION_ERRORS.contains(&code))
}

/// The time left until a deadline; never zero.
pub(super) fn left(deadline: Instant) -> Duration {
    deadline
        .saturating_duration_since(Instant::now())
        .max(SHORTEST_STEP)
}

/// The same in milliseconds, as libssh2 wants it.
pub(super) fn left_ms(deadline: Instant) -> u32 {
    u32::try_from(left(deadline).as_millis())
        .unwrap_or(u32::MAX)
        .max(1)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ssh::sudo_remedy;

    #[test]
    fn sudoers_file_name_has_no_dot() {
        let command_line = sudo_remedy("first.last", "a password is required");
        assert!(
            command_line
                .ends_with("echo 'first.last ALL=(ALL) NOPASSWD:ALL' >/etc/sudoers.d/first-last"),
            "{command_line}"
        );
    }

    #[test]
    fn ssh_copy_id_uses_the_jump_host() {
        let mut target = SshTarget {
            name: "n1".into(),
            host: "192.0.2.11".into(),
            known_as: None,
            port: 2222,
            user: "ops".into(),
            auth: Auth::KeyFile("/k/id".into()),
            host_key: HostKeyPolicy::Pinned(Vec::new()),
            sudo: true,
            jump: None,
        };
        let command = "ssh-copy-id -i /k/id -p 2222 ops@192.0.2.11";
        assert_eq!(how_to_authorize(&Login::of_node(&target)), command);
        target.jump = Some(JumpHost {
            host: "bastion".into(),
            port: 22,
            user: "me".into(),
            auth: Auth::Agent,
            host_key: HostKeyPolicy::Pinned(Vec::new()),
        });
        assert_eq!(
            how_to_authorize(&Login::of_node(&target)),
            "ssh-copy-id -i /k/id -p 2222 -o ProxyJump=me@bastion:22 ops@192.0.2.11"
        );
    }
}
