//! Kinds of faults. A kind is the text that `--nemesis` takes before the target, such as `kill/process=server`.

use harness_core::internal::{Effect, Effects};
use harness_nemesis::{
    fault::{AtFunction, Fault, options::PROCESS},
    faults,
};

pub const KILL: &str = "kill";
pub const PAUSE: &str = "pause";
/// The kind of fault that stops a member gracefully.
pub const STOP: &str = "stop";
pub const PARTITION: &str = "partition";
pub const STALL: &str = "stall-io";
pub const LOSE_WRITES: &str = "lose-writes";
/// A wiped member forgets what it has promised, which may cost data if another node fails too. So a wipe is always the
/// only fault of its run. It is used only with fixed members.
pub const WIPE: &str = "wipe";

/// The faults of an exploration without `--nemesis`, as far as the system, the lab and the setting allow them.
pub const DEFAULT_FAULTS: [&str; 7] = [
    KILL,
    PARTITION,
    PAUSE,
    STOP,
    STALL,
    LOSE_WRITES,
    "power-cut",
];

/// Every write fails as on a full disk. A real disk that is full still takes writes into space that was allocated before.
pub const NO_SPACE: &str = "io-error/errno=ENOSPC/ops=write";
pub const BROKEN_DISK: &str = "io-error/errno=EIO/ops=write+sync";
pub const FULL_DISK: &str = "disk-full";
/// Further default faults of the systems that embed dqlite. Many other products exit on a write error by design.
pub const WRITE_ERRORS: [&str; 3] = [NO_SPACE, BROKEN_DISK, FULL_DISK];

const PROCESS_OPTION: &str = "/process=";

pub fn fault_of(kind: &str) -> Option<&'static Fault> {
    kind.split('/').next().and_then(faults::named)
}

pub fn effects_of(kind: &str) -> Effects {
    Effects::of(kind.split('/').next().unwrap_or_default())
}

/// Whether the fault cuts the power, or simulates that.
pub fn is_power_cut(kind: &str) -> bool {
    effects_of(kind).has(Effect::LosesUnsyncedWrites)
}

/// Whether the fault makes the product's calls to its disk fail. A product need not recover from that by itself, so a
/// restart follows such a fault, as an operator would do it.
pub fn is_write_error(kind: &str) -> bool {
    effects_of(kind).causes_disk_errors()
}

/// Whether the fault changes or removes a file that the product has written.
pub fn damages_files(kind: &str) -> bool {
    effects_of(kind).has(Effect::DamagesFile)
}

/// The option that prepares the data folder for this fault, if it needs one. Two such options exclude each other.
pub fn storage_option(kind: &str) -> Option<&'static str> {
    Some(fault_of(kind)?.needs.option.as_ref()?.name)
}

/// Splits `kill/process=server` into `kill` and `server`. The process is found only if it is the last option.
pub fn split_process(kind: &str) -> (&str, Option<&str>) {
    match kind.split_once(PROCESS_OPTION) {
        Some((rest, process)) if !process.contains('/') => (rest, Some(process)),
        _ => (kind, None),
    }
}

/// Limits the fault to the process, unless the kind already names a process.
pub fn with_process(kind: &str, process: Option<&str>) -> String {
    match process {
        Some(name) if !kind.contains(PROCESS_OPTION) => format!("{kind}{PROCESS_OPTION}{name}"),
        _ => kind.to_owned(),
    }
}

/// Whether an episode may inject the fault while a process is held at the entry of a function.
pub fn acts_at_entries(kind: &str) -> bool {
    let Some(fault) = fault_of(kind) else {
        return false;
    };
    let is_refused = matches!(fault.at_function, AtFunction::Refused(_));
    // A point in a named process needs a fault that can name that process.
    let can_name_process = fault
        .options
        .iter()
        .any(|option| option.name == PROCESS.name);
    let fits_process = can_name_process || split_process(kind).1.is_none();
    // A stall holds every write until the heal, wherever it begins. Episodes spend their points on other faults.
    let is_stall = effects_of(kind).has(Effect::HoldsWrites);
    !is_refused && fits_process && !is_stall
}

/// Whether the fault can be injected only at a function.
pub fn acts_on_thread(kind: &str) -> bool {
    fault_of(kind).is_some_and(Fault::acts_on_thread)
}
