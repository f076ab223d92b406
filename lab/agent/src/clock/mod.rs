//! Shifts the wall clock of a single process by patching its vDSO. x86-64 only.
//!
//! C and Go programs both read the clock through the vDSO. Direct system calls and waits for an absolute time
//! still use the real clock. A forked child inherits the shift until it calls exec. A restarted process has
//! the real clock.
//!
//! ```text
//! harness-agent clock-shift PID NOTES jump BY_NS
//! harness-agent clock-shift PID NOTES strobe BY_NS PERIOD_NS
//! harness-agent clock-shift PID NOTES skew RATE_PPM
//! harness-agent clock-look NOTES         `seen TEXT`, or `unseen TEXT`
//! harness-agent clock-restore NOTES
//! harness-agent clock-check [PID]        tests shift and restore on a child process
//! ```
//!
//! On failure, a command prints the reason to stderr and exits with 1.

mod call;
mod code;
mod halt;
mod memory;
mod notes;
mod process;
mod vdso;

use std::{
    io::{self, Read},
    path::Path,
    process::{Child, Command, ExitCode, Stdio},
    thread,
    time::{Duration, Instant},
};

use crate::node::{self, OWN_BINARY};
use code::Shift;
use memory::Memory;
use notes::PatchRecord;
use process::ClockObservation;

/// The subcommand that shifts a process's clock.
pub const SHIFT: &str = "clock-shift";
/// The subcommand that reports whether a process's clock is shifted.
pub const LOOK: &str = "clock-look";
/// The subcommand that undoes a shift.
pub const RESTORE: &str = "clock-restore";
/// The subcommand that tests whether this node supports clock shifts.
pub const CHECK: &str = "clock-check";
/// The subcommand of the child process for that test.
pub const TRIAL: &str = "clock-trial";

/// Timeout for observing both phases of a strobe.
const STROBE_LIMIT: Duration = Duration::from_secs(3);
const READ_PAUSE: Duration = Duration::from_millis(5);
/// Interval over which the growth of a skew is measured.
const SKEW_WATCH: Duration = Duration::from_millis(100);
/// How far the trial's clock jumps, in nanoseconds.
const TRIAL_NS: i64 = 1_000_000_000_000;

pub fn main(command: &str, arguments: &[String]) -> ExitCode {
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let done = match (command, arguments.as_slice()) {
        (SHIFT, [pid, notes, how @ ..]) => shift(pid, Path::new(notes), how),
        (LOOK, [notes]) => observe(Path::new(notes)),
        (RESTORE, [notes]) => restore(Path::new(notes)),
        (CHECK, []) => check(None),
        (CHECK, [pid]) => check(Some(pid)),
        (TRIAL, []) => trial(),
        _ => Err(usage()),
    };
    match done {
        Ok(text) => {
            if !text.is_empty() {
                println!("{text}");
            }
            ExitCode::SUCCESS
        }
        Err(error) => {
            eprintln!("{error}");
            ExitCode::FAILURE
        }
    }
}

fn usage() -> io::Error {
    io::Error::other("invalid arguments for a clock command")
}

fn number<T: std::str::FromStr>(text: &str) -> io::Result<T> {
    text.parse().map_err(|_| usage())
}

fn shift(pid: &str, notes: &Path, how: &[&str]) -> io::Result<String> {
    let pid = number(pid)?;
    let base_ns = node::clock().monotonic_ns;
    let shift = match how {
        ["jump", by] => Shift::Jump { by_ns: number(by)? },
        ["strobe", by, period] => Shift::Strobe {
            by_ns: number(by)?,
            period_ns: number(period)?,
            base_ns,
        },
        ["skew", rate] => Shift::Skew {
            rate_ppm: number(rate)?,
            base_ns,
        },
        _ => return Err(usage()),
    };
    let done = process::shift(pid, shift, Some(notes))?;
    Ok(format!(
        "{} clock functions of process {pid} were rewritten in its memory",
        done.jumps.len()
    ))
}

fn restore(notes: &Path) -> io::Result<String> {
    let Some(notes) = PatchRecord::read(notes)? else {
        return Ok("no clock was shifted".to_owned());
    };
    let pid = notes.pid;
    let text = match (process::restore(&notes)?, process::observe(&notes)?) {
        (_, ClockObservation::Gone) => format!("process {pid} is gone, and its clock with it"),
        (_, ClockObservation::Shifted { .. }) => {
            return Err(io::Error::other(format!(
                "the clock of process {pid} is still shifted"
            )));
        }
        (true, ClockObservation::Unshifted) => {
            format!("the clock functions of process {pid} are byte by byte as they were")
        }
        (false, ClockObservation::Unshifted) => {
            format!("the clock functions of process {pid} are its own")
        }
    };
    Ok(text)
}

fn observe(notes: &Path) -> io::Result<String> {
    let Some(notes) = PatchRecord::read(notes)? else {
        return Ok("unseen nothing was rewritten".to_owned());
    };
    let pid = notes.pid;
    let first = process::observe(&notes)?;
    let off = match first {
        ClockObservation::Gone => return Ok(format!("unseen process {pid} has ended")),
        ClockObservation::Unshifted => {
            return Ok(format!("unseen process {pid} has its own clock functions"));
        }
        ClockObservation::Shifted { off_ns, .. } if first.is_as_expected() => off_ns,
        ClockObservation::Shifted {
            off_ns, meant_ns, ..
        } => {
            return Ok(format!(
                "unseen the clock of process {pid} is off by {} ms, expected {} ms",
                ms(off_ns),
                ms(meant_ns)
            ));
        }
    };
    let prefix = format!(
        "the clock functions in the memory of process {pid}, run from a copy of it, return"
    );
    Ok(match notes.shift {
        Shift::Jump { .. } => format!("seen {prefix} a time that is off by {} ms", ms(off)),
        Shift::Strobe { period_ns, .. } => strobe(&notes, &prefix, period_ns)?,
        Shift::Skew { rate_ppm, .. } => skew(&notes, &prefix, rate_ppm, off)?,
    })
}

/// Samples the clock until it has alternated, or until the timeout.
fn strobe(notes: &PatchRecord, prefix: &str, period_ns: u64) -> io::Result<String> {
    let period = Duration::from_nanos(period_ns);
    let until = Instant::now() + STROBE_LIMIT.min(period * 3);
    // Expected and measured offset, one entry per phase.
    let mut turns: Vec<(i64, i64)> = Vec::new();
    while Instant::now() < until && turns.len() < 3 {
        if let observation @ ClockObservation::Shifted {
            off_ns, meant_ns, ..
        } = process::observe(notes)?
            && observation.is_as_expected()
            && turns.last().is_none_or(|(meant, _)| *meant != meant_ns)
        {
            turns.push((meant_ns, off_ns));
        }
        thread::sleep(READ_PAUSE);
    }
    let words = turns.iter().map(|(_, off)| format!("{} ms", ms(*off)));
    let words: Vec<String> = words.collect();
    Ok(match words.as_slice() {
        [] => "unseen nothing could be read".to_owned(),
        [one] if period * 2 <= STROBE_LIMIT => format!("unseen its clock stays off by {one}"),
        [one] => {
            format!("seen {prefix} a time that is off by {one} now, and was not watched longer")
        }
        _ => format!(
            "seen {prefix} a time that is off by {} in turn",
            words.join(", ")
        ),
    })
}

/// A skew counts as observed once the offset exceeds the measurement error.
fn skew(notes: &PatchRecord, prefix: &str, rate_ppm: i64, before_ns: i64) -> io::Result<String> {
    thread::sleep(SKEW_WATCH);
    let observation = process::observe(notes)?;
    let ClockObservation::Shifted {
        off_ns, bound_ns, ..
    } = observation
    else {
        return Ok("unseen the clock was restored in the meantime".to_owned());
    };
    if !observation.is_as_expected() || off_ns * rate_ppm.signum() <= 2 * bound_ns {
        return Ok(format!("unseen its clock is off by {off_ns} ns so far"));
    }
    Ok(format!(
        "seen {prefix} a time that is off by {} ms, {} µs more than {} ms before",
        ms(off_ns),
        (off_ns - before_ns) / 1_000,
        SKEW_WATCH.as_millis()
    ))
}

/// Rounds to the nearest millisecond.
fn ms(ns: i64) -> i64 {
    let half = 500_000 * ns.signum();
    ns.saturating_add(half) / 1_000_000
}

/// A child that is killed when this is dropped.
struct TrialChild(Child);

impl Drop for TrialChild {
    fn drop(&mut self) {
        // It may have ended by itself.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Tests shift and restore on a child. Then checks access to the memory of `pid`, if that process exists.
fn check(pid: Option<&str>) -> io::Result<String> {
    let child = Command::new(OWN_BINARY)
        .arg(TRIAL)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()?;
    let mut trial = TrialChild(child);
    // The child's first byte proves that exec has finished.
    let output = trial.0.stdout.as_mut();
    let output = output.ok_or_else(|| io::Error::other("it has no output"))?;
    output.read_exact(&mut [0])?;
    let pid_of_trial = trial.0.id().cast_signed();
    let notes = process::shift(pid_of_trial, Shift::Jump { by_ns: TRIAL_NS }, None)?;
    let observation = process::observe(&notes)?;
    if !observation.is_as_expected() {
        return Err(io::Error::other(format!(
            "a test shift of the clock was not observed: {observation:?}"
        )));
    }
    process::restore(&notes)?;
    if process::observe(&notes)? != ClockObservation::Unshifted {
        return Err(io::Error::other("a clock could not be restored"));
    }
    if let Some(pid) = pid {
        check_memory_access(number(pid)?)?;
    }
    Ok(String::new())
}

fn check_memory_access(pid: i32) -> io::Result<()> {
    match Memory::open(pid) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(io::Error::other(format!(
            "the memory of process {pid} cannot be written: {error}"
        ))),
        _ => Ok(()),
    }
}

/// Prints a line to signal readiness, then waits for the end of stdin.
fn trial() -> io::Result<String> {
    println!();
    io::stdin().read_to_end(&mut Vec::new())?;
    Ok(String::new())
}
