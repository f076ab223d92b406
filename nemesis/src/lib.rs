//! The nemesis: plans faults, injects them, observes them and heals them. It knows no product, and
//! acts through the traits of `harness_capabilities` and the nodes of `harness_lab`. `nemesis/README.md` has the layout.

pub mod catalog;
mod cluster;
mod error;
pub mod exec;
pub mod fault;
pub mod faults;
pub mod file_points;
pub mod instant;
pub mod line_points;
pub mod plan;
pub mod points;
pub mod symbols;
pub mod targeting;
