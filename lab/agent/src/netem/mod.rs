//! A user-space netem for kernels without one: delays, duplicates, reorders or corrupts packets.
//!
//! ```text
//! TCP ── output, priority -301 ── NFQUEUE ── relay: copy, drop, delay ── raw socket ── output ── network
//!                    └ packets from group GID skip the queue: the relay sent them ┘
//! ```
//!
//! The fault creates the nft table and chains. The relay adds the one rule that nft cannot express without
//! `nft_queue`: `xt_NFQUEUE` through `nft_compat`. It has the bypass flag, so packets pass if no relay runs.
//!
//! - The relay copies a packet and drops the original at once. A packet held in the queue would count as
//!   unsent, and TCP allows only about two of those.
//! - Packets are captured before all other tables and resent through them, so partitions and loss apply once.
//! - Packets longer than the MTU pass unchanged. Those that overflow the buffer are lost. Both are counted.
//! - The relay exits when its state folder (`NOTES`) is removed.
//!
//! Sources: linux/netfilter/nfnetlink_queue.h, linux/netfilter/nf_tables.h, linux/netfilter/xt_NFQUEUE.h,
//! raw(7).

mod relay;
mod shape;
mod wire;

use std::{
    fs,
    io::{self, Write},
    os::unix::process::CommandExt,
    path::Path,
    process::{Command, ExitCode, Stdio},
    time::Duration,
};

use rustix::{io::Errno, process::setsid};

use self::{
    relay::{Relay, RelayCounts},
    shape::Impairment,
};
use crate::{
    node::OWN_BINARY,
    process::{ProcessStat, wait_until_ready},
};

/// The subcommand that tests for kernel support. Best run in a network namespace of its own.
pub const CHECK: &str = "netem-check";
/// The subcommand that starts a relay and returns once it works.
pub const START: &str = "netem-start";
/// The subcommand that runs the relay.
pub const SERVE: &str = "netem-serve";

/// The relay's group id, by which the nft rules recognize its packets.
const GID: u32 = 18_497;
/// Timeout for a relay to start.
const START_LIMIT: Duration = Duration::from_secs(10);

/// The arguments of a relay: `NOTES TABLE MTU SHAPE...`.
struct RelayArguments<'a> {
    /// The fault's state folder. The relay uses the files `pid`, `counts` and `said` (its stderr).
    notes: &'a Path,
    /// The table, of family ip, with a chain `held`.
    table: &'a str,
    mtu: usize,
    shape: Impairment,
}

impl<'a> RelayArguments<'a> {
    fn parse(arguments: &'a [String]) -> Option<Self> {
        let [notes, table, mtu, shape @ ..] = arguments else {
            return None;
        };
        let words: Vec<&str> = shape.iter().map(String::as_str).collect();
        Some(Self {
            notes: Path::new(notes),
            table,
            mtu: mtu.parse().ok()?,
            shape: Impairment::parse(&words)?,
        })
    }
}

fn usage() -> ExitCode {
    eprintln!(
        "usage: harness-agent {START} NOTES TABLE MTU slow DELAY_MS JITTER_MS | duplicate PERCENT | reorder PERCENT DELAY_MS | corrupt PERCENT"
    );
    ExitCode::FAILURE
}

fn exit(ended: io::Result<()>) -> ExitCode {
    match ended {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            // Stderr may be closed by now.
            let _ = writeln!(io::stderr(), "{error}");
            ExitCode::FAILURE
        }
    }
}

/// `netem-check TABLE`: opens the relay's sockets and adds its rule. The table's chain `held` must exist.
pub fn main_check(arguments: &[String]) -> ExitCode {
    let [table] = arguments else {
        return usage();
    };
    exit(Relay::open(table, 0).map(drop))
}

/// `netem-start NOTES TABLE MTU SHAPE...`: starts a relay and waits for it, or prints the error.
pub fn main_start(arguments: &[String]) -> ExitCode {
    match RelayArguments::parse(arguments) {
        Some(options) => exit(start(&options, arguments)),
        None => usage(),
    }
}

fn start(options: &RelayArguments<'_>, arguments: &[String]) -> io::Result<()> {
    let stderr_path = options.notes.join("said");
    let mut child = Command::new(OWN_BINARY)
        .arg(SERVE)
        .args(arguments)
        .gid(GID)
        .current_dir("/")
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(fs::File::create(&stderr_path)?)
        .spawn()?;
    let pid = i32::try_from(child.id()).map_err(|_| Errno::OVERFLOW)?;
    let started = ProcessStat::read(pid)?.start_time;
    fs::write(options.notes.join("pid"), format!("{pid} {started}\n"))?;
    let is_ready = || Ok(options.notes.join("counts").exists());
    wait_until_ready(&mut child, &stderr_path, START_LIMIT, is_ready)
}

/// `netem-serve NOTES TABLE MTU SHAPE...`: runs the relay until `NOTES` is removed.
pub fn main_serve(arguments: &[String]) -> ExitCode {
    match RelayArguments::parse(arguments) {
        Some(options) => exit(serve(&options)),
        None => usage(),
    }
}

fn serve(options: &RelayArguments<'_>) -> io::Result<()> {
    // Fails if this process already leads a group, as when started by hand.
    let _ = setsid();
    let mut relay = Relay::open(options.table, options.mtu)?;
    let mut written = None;
    while options.notes.is_dir() {
        let counts = relay.counts();
        if written.as_ref() != Some(&counts) {
            write_counts(options.notes, &counts)?;
            written = Some(counts);
        }
        relay.work(&options.shape, COUNTS_INTERVAL)?;
    }
    Ok(())
}

/// Interval between updates of the file `counts`.
const COUNTS_INTERVAL: Duration = Duration::from_millis(100);

fn write_counts(notes: &Path, counts: &RelayCounts) -> io::Result<()> {
    let new = notes.join("counts.new");
    let written =
        fs::write(&new, counts.to_string()).and_then(|()| fs::rename(&new, notes.join("counts")));
    match written {
        // The state folder was just removed.
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        written => written,
    }
}
