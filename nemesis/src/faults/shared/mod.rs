//! Script fragments and fields that several faults use.

pub(super) mod cgroup;
pub(super) mod damage;
pub(super) mod layer;
pub(super) mod machine;
pub(crate) mod met;
pub(super) mod mount;
pub(super) mod netem;
pub(super) mod traffic;
