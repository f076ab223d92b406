//! Tells the BPF program which process is the server, so that a probe passes over other processes of the same program.
//!
//! The server gets a new id at each start. Its supervisor writes that down before the start command runs, and the
//! command takes longer to reach the program than this module takes to notice.

use std::{
    io,
    sync::mpsc::{self, RecvTimeoutError, Sender},
    thread,
    time::{Duration, Instant},
};

use super::kernel::BpfCounters;
use crate::server;

/// While no server runs, and while one is starting.
const QUICK_POLL: Duration = Duration::from_millis(1);
const SLOW_POLL: Duration = Duration::from_millis(10);
const STARTING: Duration = Duration::from_secs(2);

/// Dropping it ends the thread.
pub struct ServerFollower {
    _running: Sender<()>,
}

impl ServerFollower {
    /// Keeps the id of the server of `pid_file` in the counter `slot`. It is there when this returns.
    pub fn start(pid_file: &str, counters: &BpfCounters, slot: u32) -> io::Result<Self> {
        let (pid_file, counters) = (pid_file.to_owned(), counters.try_clone()?);
        let find = move || server::of_pid_file(&pid_file).unwrap_or(0);
        let (mut known, mut absent_at) = (find(), Instant::now());
        counters.write(slot, known.into())?;
        let (running, dropped) = mpsc::channel();
        thread::Builder::new().spawn(move || {
            let mut pause = QUICK_POLL;
            while dropped.recv_timeout(pause) == Err(RecvTimeoutError::Timeout) {
                let found = find();
                if found != known || server::program_of(found).is_none() {
                    absent_at = Instant::now();
                }
                if found != known && counters.write(slot, found.into()).is_ok() {
                    known = found;
                }
                pause = match absent_at.elapsed() < STARTING {
                    true => QUICK_POLL,
                    false => SLOW_POLL,
                };
            }
        })?;
        Ok(Self { _running: running })
    }
}
