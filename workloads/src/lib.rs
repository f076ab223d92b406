//! Systems under test, and the workloads that run on them.

pub mod client;
pub mod holdings;
pub mod judges;
pub mod membership;
pub mod procedures;
pub mod promise;
pub mod replicas;
pub mod sql;
pub mod systems;
pub mod workload;
