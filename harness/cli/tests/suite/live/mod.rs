//! The binary on real systems. `lab/test` gives each test a lab of its own.

mod campaign;
mod defects;
mod faults;
mod file_sweep;
mod function;
mod incus;
mod joiner;
mod lab;
mod labs;
mod library;
mod lxd;
mod machines;
mod matrix;
mod microcluster;
mod nodes;
mod own_build;
mod package;
mod process;
mod refusals;
mod released;
mod runs;
mod scenario;
mod sweep;
mod system_files;
mod triggers;
mod virtual_machines;
