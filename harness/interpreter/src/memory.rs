//! Memory use and memory limits of this process.
//!
//! A failed allocation aborts the process, so check [`MemoryLimits::refusal`] before large ones.

use std::{
    fmt,
    fs::{self, File},
    os::unix::fs::FileExt as _,
    sync::OnceLock,
};

use harness_core::facts::UnknownCause;
use rustix::{
    param::page_size,
    process::{Resource, getrlimit},
    system::sysinfo,
};

/// The unit of the memory flags.
pub const MIB: u64 = 1024 * 1024;
/// The unit in `/proc`.
const KIB: u64 = 1024;
/// Enough for the first two numbers of `/proc/self/statm`.
const STATM_BYTES: usize = 64;
/// Address space reserved for untracked allocations, capped at half of the remaining space.
const RESERVE_BYTES: u64 = 128 * MIB;
/// Growth over the baseline that is always allowed, so that small histories are checked under any limit.
const SMALL_BYTES: u64 = 4 * MIB;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MemoryUse {
    /// In RAM, mapped files included, as `ps` shows it.
    pub resident_bytes: u64,
    /// Address space, including untouched pages.
    pub space_bytes: u64,
}

impl MemoryUse {
    /// Measures this process; zeros if unavailable.
    pub fn now() -> Self {
        // `statm` is the cheapest source, and stays open, which matters when checking many small histories.
        static STATM: OnceLock<Option<File>> = OnceLock::new();
        let file = STATM.get_or_init(|| File::open("/proc/self/statm").ok());
        let mut line = [0; STATM_BYTES];
        let count = file
            .as_ref()
            .and_then(|file| file.read_at(&mut line, 0).ok());
        let pages = String::from_utf8_lossy(&line[..count.unwrap_or(0)]);
        let mut fields = pages.split(' ').map(|pages| pages.parse().unwrap_or(0));
        let mut bytes = || fields.next().unwrap_or(0) * page_size() as u64;
        Self {
            space_bytes: bytes(),
            resident_bytes: bytes(),
        }
    }
}

/// Peak resident memory of this process; zero if unavailable.
pub fn peak_bytes() -> u64 {
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    in_kib(&status, "VmHWM:").unwrap_or(0)
}

#[derive(Clone, Debug)]
pub struct MemoryLimits {
    /// Memory use when the limits were created.
    before: MemoryUse,
    /// The baseline: resident memory before the first check.
    baseline_bytes: u64,
    allowed_bytes: u64,
    /// The flag that sets `allowed_bytes`.
    allowed_by: &'static str,
    /// Looked up only once a request exceeds the unused RAM.
    system_bytes: OnceLock<Option<u64>>,
    space_bytes: Option<u64>,
}

/// A memory request that exceeds a limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MemoryRefusal {
    /// The total that the process would need.
    pub needed_bytes: u64,
    limit_bytes: u64,
    source: &'static str,
    is_by_option: bool,
}

impl MemoryRefusal {
    /// The steps after the refused one take a little more.
    fn needed_mib(&self) -> u64 {
        (self.needed_bytes + self.needed_bytes / 8).div_ceil(MIB)
    }

    pub fn cause(&self) -> UnknownCause {
        let needed_mib = self.needed_mib();
        if self.is_by_option {
            UnknownCause::Memory { needed_mib }
        } else {
            UnknownCause::SystemMemory
        }
    }
}

impl fmt::Display for MemoryRefusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (needed, limit) = (self.needed_mib(), self.limit_bytes / MIB);
        let source = self.source;
        write!(
            f,
            "this takes about {needed} MiB, and {source} allows {limit}"
        )
    }
}

impl MemoryLimits {
    /// Combines the user's limit, set by the flag `allowed_by`, with those of the OS.
    pub fn new(allowed_bytes: u64, allowed_by: &'static str) -> Self {
        static FIRST: OnceLock<u64> = OnceLock::new();
        let before = MemoryUse::now();
        Self {
            before,
            baseline_bytes: *FIRST.get_or_init(|| before.resident_bytes),
            allowed_bytes,
            allowed_by,
            system_bytes: OnceLock::new(),
            space_bytes: space_limit_bytes(),
        }
    }

    /// Returns the limit that growing by `more_bytes` since creation would exceed. `now` is the current use.
    pub fn refusal(&self, now: MemoryUse, more_bytes: u64) -> Option<MemoryRefusal> {
        let resident = self.before.resident_bytes.saturating_add(more_bytes);
        let resident = resident.max(now.resident_bytes);
        // A growing collection may be about to reallocate to twice its size.
        let grown = self
            .before
            .space_bytes
            .saturating_add(more_bytes.saturating_mul(2));
        let space = grown.max(now.space_bytes.saturating_add(more_bytes));
        let left = |limit: u64| limit.saturating_sub(self.before.space_bytes);
        let reserve = |limit| RESERVE_BYTES.min(left(limit) / 2);
        let is_small = resident <= self.baseline_bytes + SMALL_BYTES;
        let system_bytes = if is_small {
            None
        } else {
            self.system_bytes(now, resident)
        };
        let limits = [
            (
                resident,
                (!is_small).then_some(self.allowed_bytes),
                self.allowed_by,
            ),
            (resident, system_bytes, "the system's free memory"),
            (
                space.saturating_add(self.space_bytes.map_or(0, reserve)),
                self.space_bytes,
                "ulimit -v",
            ),
        ];
        limits
            .into_iter()
            .find_map(|(needed_bytes, limit, source)| {
                let limit_bytes = limit.filter(|limit| needed_bytes > *limit)?;
                Some(MemoryRefusal {
                    needed_bytes,
                    limit_bytes,
                    source,
                    is_by_option: source == self.allowed_by,
                })
            })
    }

    /// The RAM limit from the machine's available memory and the cgroup. `None` if unused RAM alone suffices,
    /// which is cheaper to check.
    fn system_bytes(&self, now: MemoryUse, needed_bytes: u64) -> Option<u64> {
        static CONTAINER: OnceLock<Option<u64>> = OnceLock::new();
        if let Some(known) = self.system_bytes.get() {
            return *known;
        }
        let container = *CONTAINER.get_or_init(|| {
            let limit = fs::read_to_string("/sys/fs/cgroup/memory.max").ok()?;
            limit.trim().parse().ok()
        });
        let system = sysinfo();
        let unused = system.freeram * u64::from(system.mem_unit);
        let enough = container
            .unwrap_or(u64::MAX)
            .min(now.resident_bytes + unused);
        if needed_bytes <= enough {
            return None;
        }
        *self.system_bytes.get_or_init(|| {
            let free =
                harness_lab::memory_bytes("MemAvailable").map(|free| now.resident_bytes + free);
            free.into_iter().chain(container).min()
        })
    }
}

/// The limit of address space (`ulimit -v`), if there is one.
pub fn space_limit_bytes() -> Option<u64> {
    getrlimit(Resource::As).current
}

/// Parses a `kB` field of a `/proc` file into bytes.
fn in_kib(table: &str, name: &str) -> Option<u64> {
    let rest = table.lines().find_map(|line| line.strip_prefix(name))?;
    let number = rest.trim().strip_suffix("kB")?.trim_end();
    Some(number.parse::<u64>().ok()? * KIB)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn touched_pages_count_as_resident() {
        const WRITTEN: usize = 64 << 20;
        // Far more than other test threads allocate or free meanwhile.
        const ASKED_FOR: usize = 4 << 30;
        let before = MemoryUse::now();
        let bytes = vec![1_u8; WRITTEN];
        let space = Vec::<u8>::with_capacity(ASKED_FOR);
        let after = MemoryUse::now();
        assert!(after.resident_bytes >= before.resident_bytes + WRITTEN as u64 / 2);
        assert!(after.resident_bytes < before.resident_bytes + ASKED_FOR as u64 / 2);
        assert!(after.space_bytes >= before.space_bytes + ASKED_FOR as u64 / 2);
        drop((bytes, space));
        assert!(peak_bytes() >= before.resident_bytes + WRITTEN as u64 / 2);
    }

    #[test]
    fn the_limit_that_is_reached_is_named() {
        let before = MemoryUse {
            resident_bytes: 10 * MIB,
            space_bytes: 100 * MIB,
        };
        let limits = MemoryLimits {
            before,
            baseline_bytes: before.resident_bytes,
            allowed_bytes: 400 * MIB,
            allowed_by: "--memory",
            system_bytes: Some(300 * MIB).into(),
            space_bytes: None,
        };
        let refused = |limits: &MemoryLimits, now, more| {
            limits
                .refusal(now, more * MIB)
                .map(|refusal| refusal.to_string())
        };
        assert_eq!(refused(&limits, before, 290), None);
        let message = refused(&limits, before, 291).unwrap();
        assert_eq!(
            message,
            "this takes about 339 MiB, and the system's free memory allows 300"
        );
        let message = refused(&limits, before, 1000).unwrap();
        assert!(message.ends_with("--memory allows 400"), "{message}");
        // Memory that a checker does not report still counts.
        let grown = MemoryUse {
            resident_bytes: 500 * MIB,
            ..before
        };
        assert!(refused(&limits, grown, 0).is_some());
        let tight = MemoryLimits {
            allowed_bytes: MIB,
            ..limits.clone()
        };
        assert_eq!(refused(&tight, before, 4), None);
        let message = refused(&tight, before, 5).unwrap();
        assert_eq!(message, "this takes about 17 MiB, and --memory allows 1");
        let narrow = MemoryLimits {
            space_bytes: Some(500 * MIB),
            ..limits
        };
        assert_eq!(refused(&narrow, before, 130), None);
        let message = refused(&narrow, before, 140).unwrap();
        assert_eq!(
            message,
            "this takes about 572 MiB, and ulimit -v allows 500"
        );
    }
}
