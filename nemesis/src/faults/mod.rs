//! All faults, one in each file. `nemesis/README.md` says how to add one.

pub mod bitflip;
pub mod clock;
pub mod corrupt;
pub mod cpu;
#[doc(hidden)]
pub mod delay;
pub mod disk_full;
pub mod duplicate;
pub mod fds;
pub mod freeze;
pub mod io_error;
pub mod kill;
pub mod leader_transfer;
pub mod lose_writes;
pub mod loss;
pub mod memory;
pub mod partition;
pub mod pause;
pub mod power_cut;
pub mod rate;
pub mod reboot;
pub mod remove;
pub mod reorder;
pub mod restart;
pub mod slow;
pub mod slow_io;
pub mod stall_io;
pub mod stop;
pub mod truncate;
pub mod wipe;

pub(crate) mod shared;

use harness_core::registered::Registered;
pub use shared::layer::OPTION as LAYER_OPTION;

use crate::fault::Fault;

/// The built-in faults, and those that the program added.
pub static FAULTS: Registered<Fault> = Registered::new(|| BUILT_IN.to_vec());

/// In the order in which help lists them.
static BUILT_IN: &[&Fault] = &[
    &partition::FAULT,
    &kill::FAULT,
    &stop::FAULT,
    &pause::FAULT,
    &restart::FAULT,
    &reboot::FAULT,
    &power_cut::FAULT,
    &freeze::FAULT,
    &wipe::FAULT,
    &leader_transfer::FAULT,
    &loss::FAULT,
    &rate::FAULT,
    &slow::FAULT,
    &duplicate::FAULT,
    &reorder::FAULT,
    &corrupt::FAULT,
    &disk_full::FAULT,
    &slow_io::FAULT,
    &io_error::FAULT,
    &lose_writes::FAULT,
    &stall_io::FAULT,
    &fds::FAULT,
    &memory::FAULT,
    &cpu::FAULT,
    &bitflip::FAULT,
    &truncate::FAULT,
    &remove::FAULT,
    &clock::FAULT,
    &delay::FAULT,
];

pub fn named(name: &str) -> Option<&'static Fault> {
    FAULTS
        .all()
        .iter()
        .copied()
        .find(|fault| fault.name == name)
}

/// What to write for a nemesis of jepsen.dqlite that has another name here.
pub fn instead_of(name: &str) -> Option<String> {
    let ours = match name {
        "packet" => "--nemesis slow, corrupt or reorder",
        "disk" => "--nemesis disk-full --data-size 100MiB",
        "member" => "--workload membership, with --data-workload for its reads and writes",
        _ => return None,
    };
    Some(format!("for jepsen.dqlite's {name}, use {ours}"))
}

#[cfg(test)]
mod tests;
