//! Keeps a probe armed when its channel is lost (sshd killed, network cut), and hands it to the next agent.
//!
//! ```text
//! agent 1 ── arms, listens on FOLDER/kept/KEY ── stdin closes ── keeps the probe ── hands over ── exits
//!                                                                                     │ descriptors
//! agent 2 ──────────────────────────── gets a request with the same KEY ──────────────┘ resumes
//! ```
//!
//! The kernel objects themselves are passed on, so no hit is missed or counted twice.
//!
//! - A kept probe is detached after the requested duration, or when its socket file is removed.
//! - An agent unlinks its socket before handing over, so it never removes its successor's.
//! - All kept probes are detached when the guard heals or its heal scripts are cleared.

use std::{
    fs::{self, DirBuilder},
    io::{self, IoSlice, IoSliceMut, Read, Write},
    mem::MaybeUninit,
    os::{
        fd::{AsFd, BorrowedFd, OwnedFd},
        unix::{
            fs::DirBuilderExt,
            net::{UnixListener, UnixStream},
        },
    },
    path::{Path, PathBuf},
    time::Duration,
};

use harness_core::frame::probe::{Keep, MAX_KEEP_MS, ProbeArmed, ProbeHit};
use rustix::{
    io::Errno,
    net::{
        RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendAncillaryBuffer,
        SendAncillaryMessage, SendFlags, recvmsg, sendmsg,
    },
};
use serde::{Deserialize, Serialize};

use crate::{guard::remove, node::OWN_BINARY};

/// Commands on the socket: hand over the probe, or detach it.
const GIVE: u8 = b'g';
const END: u8 = b'e';
const ANSWER_LIMIT: Duration = Duration::from_secs(2);
/// Maximum size of the serialized state.
const STATE_BYTES: usize = 4096;
/// Descriptors of one probe: the probe and its program, the ring, the counters.
pub const DESCRIPTORS: usize = 4;

/// The state sent with the descriptors.
#[derive(Debug, Serialize, Deserialize)]
pub struct KeptProbeState {
    /// The report from when the probe was armed.
    pub said: ProbeArmed,
    /// Whether a signal is sent at the hit that fires.
    pub signalled: bool,
    /// The hit that fired, if it has.
    pub fired: Option<ProbeHit>,
}

/// A probe's descriptors, in the order of [`DESCRIPTORS`], and its state.
pub struct KeptProbe {
    pub descriptors: [OwnedFd; DESCRIPTORS],
    pub state: KeptProbeState,
}

/// Beside the agent's binary.
fn own_folder() -> io::Result<PathBuf> {
    let binary = fs::read_link(OWN_BINARY)?;
    Ok(binary.parent().ok_or(Errno::NOENT)?.join("kept"))
}

/// Whether the key is safe to use as a file name.
fn is_name(key: &str) -> bool {
    let fits = |c: char| c.is_ascii_alphanumeric() || "-_".contains(c);
    (1..=64).contains(&key.len()) && key.chars().all(fits)
}

/// The socket on which the next agent requests the probe.
pub struct HandoverSocket {
    listener: UnixListener,
    path: PathBuf,
    /// How long the probe is kept without a channel.
    pub limit: Duration,
    open: bool,
}

#[derive(Debug)]
pub enum HandoverOutcome {
    /// The probe was handed over or must be detached. The peer waits for this connection to close.
    Gone(UnixStream),
    /// This agent still owns the probe.
    Ours,
}

impl HandoverSocket {
    pub fn open(keep: &Keep) -> io::Result<Self> {
        Self::open_in(&own_folder()?, keep)
    }

    fn open_in(folder: &Path, keep: &Keep) -> io::Result<Self> {
        if !is_name(&keep.key) || keep.for_ms > MAX_KEEP_MS {
            return Err(Errno::INVAL.into());
        }
        DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(folder)?;
        let path = folder.join(&keep.key);
        remove(&path)?;
        let listener = UnixListener::bind(&path)?;
        listener.set_nonblocking(true)?;
        Ok(Self {
            listener,
            path,
            limit: Duration::from_millis(keep.for_ms),
            open: true,
        })
    }

    /// Whether the socket file still exists. Removing the agent from the node deletes it.
    pub fn exists(&self) -> bool {
        self.path.exists()
    }

    /// Serves one pending connection, if any.
    pub fn answer(
        &mut self,
        state: &KeptProbeState,
        descriptors: [BorrowedFd<'_>; DESCRIPTORS],
    ) -> io::Result<HandoverOutcome> {
        let mut peer = match self.listener.accept() {
            Ok((peer, _)) => peer,
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                return Ok(HandoverOutcome::Ours);
            }
            Err(error) => return Err(error),
        };
        peer.set_nonblocking(false)?;
        peer.set_read_timeout(Some(ANSWER_LIMIT))?;
        peer.set_write_timeout(Some(ANSWER_LIMIT))?;
        let mut command = [0];
        if peer.read_exact(&mut command).is_err() {
            return Ok(HandoverOutcome::Ours);
        }
        self.close()?;
        if command == [GIVE] {
            send(&peer, state, descriptors)?;
        }
        Ok(HandoverOutcome::Gone(peer))
    }

    fn close(&mut self) -> io::Result<()> {
        if std::mem::take(&mut self.open) {
            remove(&self.path)?;
        }
        Ok(())
    }
}

impl Drop for HandoverSocket {
    fn drop(&mut self) {
        // The agent's folder may already have been removed.
        let _ = self.close();
    }
}

impl AsFd for HandoverSocket {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.listener.as_fd()
    }
}

/// The probe that is kept under this key, if there is one.
pub fn take_over(keep: &Keep) -> Option<KeptProbe> {
    own_folder()
        .and_then(|folder| take_from(&folder, keep))
        .ok()
}

fn take_from(folder: &Path, keep: &Keep) -> io::Result<KeptProbe> {
    if !is_name(&keep.key) {
        return Err(Errno::INVAL.into());
    }
    let socket = send_command(&folder.join(&keep.key), GIVE)?;
    receive(&socket)
}

/// Detaches all kept probes on this node and waits until they are gone.
pub fn end_all() {
    let Ok(entries) = own_folder().and_then(fs::read_dir) else {
        return;
    };
    for entry in entries.flatten() {
        let ended = send_command(&entry.path(), END).and_then(|mut socket| {
            // The owner closes the connection after detaching.
            socket.read_to_end(&mut Vec::new())
        });
        if ended.is_err() {
            // A stale socket.
            let _ = remove(&entry.path());
        }
    }
}

fn send_command(path: &Path, command: u8) -> io::Result<UnixStream> {
    let mut socket = UnixStream::connect(path)?;
    socket.set_read_timeout(Some(ANSWER_LIMIT))?;
    socket.set_write_timeout(Some(ANSWER_LIMIT))?;
    socket.write_all(&[command])?;
    Ok(socket)
}

fn send(
    to: &UnixStream,
    state: &KeptProbeState,
    descriptors: [BorrowedFd<'_>; DESCRIPTORS],
) -> io::Result<()> {
    let bytes = serde_json::to_vec(state)?;
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(DESCRIPTORS))];
    let mut control = SendAncillaryBuffer::new(&mut space);
    if bytes.len() > STATE_BYTES || !control.push(SendAncillaryMessage::ScmRights(&descriptors)) {
        return Err(Errno::TOOBIG.into());
    }
    let sent = sendmsg(
        to,
        &[IoSlice::new(&bytes)],
        &mut control,
        SendFlags::NOSIGNAL,
    )?;
    if sent < bytes.len() {
        return Err(Errno::IO.into());
    }
    Ok(())
}

fn receive(from: &UnixStream) -> io::Result<KeptProbe> {
    let mut bytes = [0; STATE_BYTES];
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(DESCRIPTORS))];
    let mut control = RecvAncillaryBuffer::new(&mut space);
    let received = recvmsg(
        from,
        &mut [IoSliceMut::new(&mut bytes)],
        &mut control,
        RecvFlags::CMSG_CLOEXEC,
    )?;
    let mut descriptors = Vec::with_capacity(DESCRIPTORS);
    for message in control.drain() {
        if let RecvAncillaryMessage::ScmRights(rights) = message {
            descriptors.extend(rights);
        }
    }
    let state = serde_json::from_slice(&bytes[..received.bytes])?;
    let descriptors = descriptors.try_into().map_err(|_| Errno::BADMSG)?;
    Ok(KeptProbe { descriptors, state })
}

#[cfg(test)]
mod tests {
    use std::{os::fd::AsRawFd, thread};

    use harness_core::frame::probe::ProbeMethod;

    use super::*;

    fn keep(key: &str) -> Keep {
        Keep {
            key: key.to_owned(),
            for_ms: 1000,
        }
    }

    fn state() -> KeptProbeState {
        KeptProbeState {
            said: ProbeArmed {
                method: ProbeMethod::UprobePmu,
                unprobed: Vec::new(),
                attach_ns: 1,
                monotonic_ns: 2,
                wall_ns: 3,
                kept: false,
            },
            signalled: true,
            fired: None,
        }
    }

    /// Serves one connection. The thread returns whether the probe was given up.
    fn answer(
        mut socket: HandoverSocket,
        files: [fs::File; DESCRIPTORS],
    ) -> thread::JoinHandle<bool> {
        thread::spawn(move || {
            socket.listener.set_nonblocking(false).unwrap();
            let [a, b, c, d] = &files;
            let files = [a.as_fd(), b.as_fd(), c.as_fd(), d.as_fd()];
            matches!(socket.answer(&state(), files), Ok(HandoverOutcome::Gone(_)))
        })
    }

    fn files(folder: &Path) -> [fs::File; DESCRIPTORS] {
        ["a", "b", "c", "d"].map(|name| {
            fs::write(folder.join(name), name).unwrap();
            fs::File::open(folder.join(name)).unwrap()
        })
    }

    #[test]
    fn the_very_descriptors_are_handed_over_in_order() {
        let folder = tempfile::tempdir().unwrap();
        let kept = folder.path().join("kept");
        let socket = HandoverSocket::open_in(&kept, &keep("run-1")).unwrap();
        let path = socket.path.clone();
        let answering = answer(socket, files(folder.path()));
        let given = take_from(&kept, &keep("run-1")).unwrap();
        assert!(answering.join().unwrap());
        assert!(!path.exists());
        assert_eq!(given.state.said, state().said);
        for (descriptor, expected) in given.descriptors.into_iter().zip(["a", "b", "c", "d"]) {
            let number = descriptor.as_raw_fd();
            let mut text = String::new();
            fs::File::from(descriptor)
                .read_to_string(&mut text)
                .unwrap();
            assert_eq!(text, expected, "{number}");
        }
        assert!(take_from(&kept, &keep("run-1")).is_err(), "given once");
    }

    #[test]
    fn the_end_command_hands_over_nothing() {
        let folder = tempfile::tempdir().unwrap();
        let kept = folder.path().join("kept");
        let socket = HandoverSocket::open_in(&kept, &keep("run-2")).unwrap();
        let path = socket.path.clone();
        let answering = answer(socket, files(folder.path()));
        let mut peer = send_command(&path, END).unwrap();
        assert_eq!(peer.read_to_end(&mut Vec::new()).unwrap(), 0);
        assert!(answering.join().unwrap());
    }

    #[test]
    fn a_key_is_a_plain_name_and_the_time_has_a_limit() {
        let folder = tempfile::tempdir().unwrap();
        for key in ["", "../x", "a/b", "a b", &"x".repeat(65)] {
            assert!(
                HandoverSocket::open_in(folder.path(), &keep(key)).is_err(),
                "{key}"
            );
            assert!(take_from(folder.path(), &keep(key)).is_err(), "{key}");
        }
        let long = Keep {
            for_ms: MAX_KEEP_MS + 1,
            ..keep("run")
        };
        assert!(HandoverSocket::open_in(folder.path(), &long).is_err());
    }
}
