//! A pipe for a daemon's output, as a container has, from which its supervisor copies to the log.
//!
//! A program that opens `/dev/stdout` or `/dev/stderr` opens anew what its descriptor refers to. If that were the log
//! itself, `echo >/dev/stderr` would truncate the log, and a user other than root would be refused.

use std::{
    fs::File,
    io::{self, Write as _},
    os::fd::OwnedFd,
    sync::{Arc, Mutex},
    thread,
};

use harness_core::sync::Lock;
use rustix::{
    event::{PollFd, PollFlags, poll},
    fs::{Mode, fchmod},
    io::{Errno, ioctl_fionbio, read},
    pipe::{PipeFlags, fcntl_setpipe_size, pipe_with},
};

/// Linux's default limit. With so much room, a supervisor that waits for a processor does not hold the daemon up.
const PIPE_BYTES: usize = 1 << 20;

pub struct OutputPipe {
    read_end: OwnedFd,
    /// With a buffer for all that the pipe holds.
    log: Mutex<(File, Vec<u8>)>,
}

impl OutputPipe {
    /// Also returns the end for the daemon. A thread copies until every writer has closed that end.
    pub fn to(log: File) -> io::Result<(Arc<Self>, OwnedFd)> {
        let (read_end, write_end) = pipe_with(PipeFlags::CLOEXEC)?;
        // The daemon may go on as any user.
        fchmod(&write_end, Mode::from_raw_mode(0o666))?;
        ioctl_fionbio(&read_end, true)?;
        // A smaller pipe works too.
        let _ = fcntl_setpipe_size(&write_end, PIPE_BYTES);
        let log = Mutex::new((log, vec![0; PIPE_BYTES]));
        let pipe = Arc::new(Self { read_end, log });
        let copier = Arc::clone(&pipe);
        thread::Builder::new().spawn(move || {
            while copier.flush() {
                // After an error, the next read says how the pipe stands.
                let _ = poll(&mut [PollFd::new(&copier.read_end, PollFlags::IN)], None);
            }
        })?;
        Ok((pipe, write_end))
    }

    /// Copies all that was written so far. Returns whether more may come.
    pub fn flush(&self) -> bool {
        let (log, buffer) = &mut *self.log.locked();
        match read(&self.read_end, &mut buffer[..]) {
            Ok(count) => {
                // A full disk loses the text, and must not block the daemon.
                let _ = log.write_all(&buffer[..count]);
                count > 0
            }
            Err(error) => matches!(error, Errno::AGAIN | Errno::INTR),
        }
    }
}
