//! Patches, inspects and restores the vDSO of a running process.
//!
//! - The patch record is on disk before any byte is written.
//! - While a thread is executing the bytes to overwrite, or will return to them from a signal handler, the
//!   write is postponed.
//! - Only a function's entry is overwritten, so a thread inside its body can continue.
//! - Restoring removes the jumps first, and the cave once no thread is in it.
//! - If the process has exited or its pid was reused, there is nothing to restore.

use std::{
    io,
    ops::Range,
    path::Path,
    thread,
    time::{Duration, Instant},
};

use super::{
    call::VdsoCopy,
    code::{Cave, ClockFunction, JUMP_BYTES, Shift, jump},
    halt::Halted,
    memory::Memory,
    notes::{Patch, PatchRecord},
    vdso::Vdso,
};
use crate::{node, process::ProcessStat};

/// Timeout for all threads to leave the bytes to overwrite.
const FREE_LIMIT: Duration = Duration::from_secs(10);
const FREE_PAUSE: Duration = Duration::from_millis(2);
/// After this long, signal frames that look stale are ignored. A running `SA_NODEFER` handler looks the same,
/// and gets this time to return.
const STALE_FRAME_WAIT: Duration = Duration::from_secs(1);
/// Tolerance of a measured offset, on top of the time that reading the clocks takes.
const NEAR_NS: i64 = 1_000;
/// Readings per measurement, in case the real clock is stepped during one.
const READINGS: u32 = 5;
/// The valid bits of RFLAGS.
const FLAGS: u64 = 0x3f_ffff;
/// The bit of RFLAGS that is always set.
const FLAG_ALWAYS: u64 = 2;
/// The selector of the 64-bit user code segment.
const CODE_SEGMENT: u64 = 0x33;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ClockObservation {
    /// The vDSO is patched.
    Shifted {
        /// Measured offset of the wall clock.
        off_ns: i64,
        /// Expected offset of the wall clock.
        meant_ns: i64,
        /// Measured offset of the monotonic clock, which should be 0.
        monotonic_ns: i64,
        /// Error bound of the measurements.
        bound_ns: i64,
    },
    /// The vDSO is not patched.
    Unshifted,
    /// The process has exited.
    Gone,
}

impl ClockObservation {
    /// Whether the clock is shifted as expected, within the error bound.
    pub fn is_as_expected(&self) -> bool {
        match self {
            Self::Shifted {
                off_ns,
                meant_ns,
                monotonic_ns,
                bound_ns,
            } => (off_ns - meant_ns).abs() <= *bound_ns && monotonic_ns.abs() <= *bound_ns,
            Self::Unshifted | Self::Gone => false,
        }
    }
}

/// Patches the process's vDSO. First saves the patch record to `keep`, if given.
/// Errors: the vDSO cannot be patched. The saved record covers any partial change.
pub fn shift(pid: i32, shift: Shift, keep: Option<&Path>) -> io::Result<PatchRecord> {
    let start_time = ProcessStat::read(pid)?.start_time;
    let memory = Memory::open(pid).map_err(|error| access_error(pid, &error))?;
    let (base, image) = memory.vdso()?;
    let vdso = Vdso::parse(&image).map_err(io::Error::other)?;
    if vdso.is_rewritten(&image) {
        return Err(io::Error::other("its clock is shifted already"));
    }
    let cave = Cave::new(shift);
    let room = vdso.room(cave.code.len()).map_err(io::Error::other)?;
    let patch = |at: usize, is: Vec<u8>| {
        let was = image.get(at..at + is.len());
        let was = was.ok_or_else(|| io::Error::other("its vDSO is too short"))?;
        Ok::<Patch, io::Error>(Patch {
            at,
            was: was.to_vec(),
            is,
        })
    };
    let mut jumps = Vec::new();
    let mut gettime = None;
    for (at, function) in &vdso.functions {
        let to = room + cave.entry(*function);
        let bytes = jump(*at, to).ok_or_else(|| io::Error::other("its vDSO is too long"))?;
        jumps.push(patch(*at, bytes.to_vec())?);
        if *function == ClockFunction::Gettime {
            gettime = Some(*at);
        }
    }
    let gettime = gettime.ok_or_else(|| io::Error::other("its vDSO has no clock_gettime"))?;
    let notes = PatchRecord {
        pid,
        start_time,
        shift,
        cave: patch(room, cave.code)?,
        jumps,
        gettime,
    };
    if let Some(path) = keep {
        notes.write(path)?;
    }
    let all: Vec<&Patch> = std::iter::once(&notes.cave).chain(&notes.jumps).collect();
    swap(&notes, &memory, base, &all, true)?;
    Ok(notes)
}

/// Restores the process's vDSO. Returns whether there was anything to restore.
/// Errors: the memory cannot be written, or another program has modified the vDSO.
pub fn restore(notes: &PatchRecord) -> io::Result<bool> {
    if !is_alive(notes) {
        return Ok(false);
    }
    match restore_there(notes) {
        // It ended meanwhile.
        Err(_) if !is_alive(notes) => Ok(false),
        done => done,
    }
}

fn restore_there(notes: &PatchRecord) -> io::Result<bool> {
    let memory = Memory::open(notes.pid).map_err(|error| access_error(notes.pid, &error))?;
    let (base, image) = memory.vdso()?;
    let ours = |patch: &&Patch| patch.is_in(&image);
    let strange = std::iter::once(&notes.cave)
        .chain(&notes.jumps)
        .find(|patch| !ours(patch) && !patch.is_undone(&image));
    if let Some(patch) = strange {
        return Err(io::Error::other(format!(
            "another program has written to its vDSO at {:#x}",
            patch.at
        )));
    }
    let jumps: Vec<&Patch> = notes.jumps.iter().filter(ours).collect();
    let cave: Vec<&Patch> = std::iter::once(&notes.cave).filter(ours).collect();
    for patches in [&jumps, &cave] {
        if !patches.is_empty() {
            swap(notes, &memory, base, patches, false)?;
        }
    }
    Ok(!jumps.is_empty() || !cave.is_empty())
}

/// Measures the process's clock by running a copy of its vDSO.
pub fn observe(notes: &PatchRecord) -> io::Result<ClockObservation> {
    if !is_alive(notes) {
        return Ok(ClockObservation::Gone);
    }
    let memory = Memory::open(notes.pid).map_err(|error| access_error(notes.pid, &error))?;
    let (_, image) = memory.vdso()?;
    match VdsoCopy::of(&image, notes)? {
        Some(copy) => read(&copy, notes),
        None => Ok(ClockObservation::Unshifted),
    }
}

/// The best of several readings, as some get preempted: first by matching the shift, then by error bound.
fn read(copy: &VdsoCopy, notes: &PatchRecord) -> io::Result<ClockObservation> {
    let mut best = (ClockObservation::Unshifted, (true, i64::MAX));
    for _ in 0..READINGS {
        let before = node::clock();
        let wall_ns = copy.gettime(libc::CLOCK_REALTIME)?;
        let monotonic_ns = copy.gettime(libc::CLOCK_MONOTONIC)?;
        let after = node::clock();
        let middle = |before: i64, after: i64| before + (after - before) / 2;
        let bound_ns = (after.monotonic_ns - before.monotonic_ns).saturating_add(NEAR_NS);
        let seen = ClockObservation::Shifted {
            off_ns: wall_ns - middle(before.wall_ns, after.wall_ns),
            meant_ns: notes
                .shift
                .at_ns(middle(before.monotonic_ns, after.monotonic_ns)),
            monotonic_ns: monotonic_ns - middle(before.monotonic_ns, after.monotonic_ns),
            bound_ns,
        };
        let rank = (!seen.is_as_expected(), bound_ns);
        if rank < best.1 {
            best = (seen, rank);
        }
    }
    Ok(best.0)
}

fn is_alive(notes: &PatchRecord) -> bool {
    ProcessStat::read(notes.pid)
        .is_ok_and(|stat| stat.start_time == notes.start_time && !matches!(stat.state, 'Z' | 'X'))
}

fn access_error(pid: i32, error: &io::Error) -> io::Error {
    io::Error::new(
        error.kind(),
        format!("the memory of process {pid} cannot be written: {error}"),
    )
}

/// Applies (`forth`) or reverts the patches once no thread is executing those bytes.
fn swap(
    notes: &PatchRecord,
    memory: &Memory,
    base: u64,
    patches: &[&Patch],
    forth: bool,
) -> io::Result<()> {
    let began = Instant::now();
    let areas: Vec<Range<u64>> = patches.iter().map(|patch| area(base, patch)).collect();
    loop {
        {
            let halted = Halted::new(notes.pid).map_err(|error| {
                let text = format!(
                    "process {} cannot be stopped with ptrace: {error}",
                    notes.pid
                );
                io::Error::new(error.kind(), text)
            })?;
            if !is_alive(notes) {
                return Err(io::Error::from_raw_os_error(libc::ESRCH));
            }
            let skip_stale = began.elapsed() >= STALE_FRAME_WAIT;
            if !any_thread_in(&halted, memory, &areas, skip_stale)? {
                for patch in patches {
                    let bytes = if forth { &patch.is } else { &patch.was };
                    memory
                        .write(base + patch.at as u64, bytes)
                        .map_err(|error| access_error(notes.pid, &error))?;
                }
                return Ok(());
            }
        }
        if began.elapsed() >= FREE_LIMIT {
            return Err(io::Error::other(format!(
                "a thread of process {} has been in its clock functions for {} s",
                notes.pid,
                FREE_LIMIT.as_secs()
            )));
        }
        thread::sleep(FREE_PAUSE);
    }
}

/// The addresses that no thread may be at. A jump's first byte is safe: it starts an instruction either way.
fn area(base: u64, patch: &Patch) -> Range<u64> {
    let start = base + patch.at as u64;
    let end = start + patch.is.len() as u64;
    match patch.is.len() == JUMP_BYTES {
        true => start + 1..end,
        false => start..end,
    }
}

fn any_thread_in(
    halted: &Halted,
    memory: &Memory,
    areas: &[Range<u64>],
    skip_stale: bool,
) -> io::Result<bool> {
    let positions = halted.positions()?;
    Ok(positions.iter().any(|position| {
        let blocked = skip_stale
            .then(|| halted.blocked_signals(position.thread))
            .flatten();
        within(position.code, areas)
            || has_signal_frame_into(&memory.stack(position.stack), areas, blocked)
    }))
}

fn within(address: u64, areas: &[Range<u64>]) -> bool {
    areas.iter().any(|area| area.contains(&address))
}

/// Whether the stack has a signal frame that returns into `areas`. A frame has RIP, RFLAGS and CS in a row,
/// and three words later the signal mask to restore.
///
/// A frame stays in memory after its handler returns, and Go keeps signal stacks next to other stacks. A frame
/// is stale if its mask is the thread's present one, `blocked`: a running handler blocks at least its signal.
fn has_signal_frame_into(stack: &[u64], areas: &[Range<u64>], blocked: Option<u64>) -> bool {
    stack
        .windows(6)
        .filter(|frame| Some(frame[5]) != blocked)
        .any(|frame| {
            let are_flags = frame[1] & !FLAGS == 0 && frame[1] & FLAG_ALWAYS != 0;
            within(frame[0], areas) && are_flags && frame[2] & 0xffff == CODE_SEGMENT
        })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_first_byte_of_a_jump_is_safe_for_a_thread() {
        let patch = |bytes: usize| Patch {
            at: 0x100,
            was: vec![0; bytes],
            is: vec![0; bytes],
        };
        assert_eq!(area(0x7000, &patch(JUMP_BYTES)), 0x7101..0x7105);
        assert_eq!(area(0x7000, &patch(300)), 0x7100..0x722c);
    }

    #[test]
    fn signal_frames_are_distinguished_from_other_stack_data() {
        let areas = [0x7000..0x7100, 0x9000..0x9004];
        let found = |stack: &[u64], blocked| has_signal_frame_into(stack, &areas, blocked);
        let frame = [0x7ffc_0000, 0x7042, 0x246, 0x002b_0000_0000_0033, 0, 0, 0x4];
        assert!(found(&frame, None));
        assert!(found(&frame, Some(0x40_0004)), "its handler is running");
        assert!(!found(&frame, Some(0x4)), "its handler has returned");
        assert!(!found(&[0x7042, 0x7043, 0x7044, 0x33, 0, 0, 0], None));
        assert!(!found(&[0x7042, 0x244, 0x33, 0, 0, 0], None));
        assert!(!found(&[0x7100, 0x246, 0x33, 0, 0, 0], None));
        assert!(!found(&frame[..3], None));
    }
}
