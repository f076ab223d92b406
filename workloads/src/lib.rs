//! Systems under test, and the workloads that run on them.

#[doc(hidden)]
pub mod api;
#[doc(hidden)]
pub mod check;
pub mod client;
pub mod holdings;
#[doc(hidden)]
pub mod internal;
pub mod judges;
pub mod membership;
pub mod procedures;
pub mod promise;
pub mod replicas;
#[doc(hidden)]
pub mod scenario;
pub mod sql;
pub mod systems;
pub mod workload;
