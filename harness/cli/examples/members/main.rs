//! A system with members, two procedures and a workload with its own client, written with the prelude alone.
//!
//! The system is a simulation, so it needs no lab. With `--stale-cache`, the checkers find a bug in it:
//!
//!     cargo run --example members -- run --system club --changes relabel --time-limit 5 --stale-cache
//!
//! The workload and the procedure `restart-member` run on built-in systems:
//!
//!     cargo run --example members -- run --system lxd --workload profiles --nemesis kill
//!     cargo run --example members -- explore --system dqlite --only restart-member

mod club;
mod procedures;
mod profiles;

use std::process::ExitCode;

use harness::prelude::*;

fn main() -> ExitCode {
    let registry = Registry::default()
        .system(&club::SYSTEM)
        .procedure(&procedures::RELABEL)
        .procedure(&procedures::RESTART_MEMBER)
        .workload(&profiles::WORKLOAD);
    harness::main(&registry)
}
