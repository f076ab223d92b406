//! The tests of the command line, as one program.
#![expect(clippy::unwrap_used, reason = "a panic in a helper fails its test")]

mod added_operations;
mod added_procedure;
mod campaign;
mod configuration;
mod dry_labs;
mod dry_runs;
mod grammar;
mod layout;
#[cfg(feature = "live")]
mod live;
mod manual;
mod membership;
mod nightly;
mod offline;
mod own_names;
mod pipes;
mod printed;
mod procedures;
mod promise;
mod released;
mod replay;
mod scenario;
mod source;
mod speed;
mod stored_runs;
mod support;
mod survey;
mod sweep;
mod system_files;
mod systems;
mod terminal;
mod trace;
