//! The keys of the record that released constants of other modules name.
//!
//! They are public only to define those constants. Code reads the typed parts of [`super`] instead.

pub const EXITED_PROCESSES: &str = "exited_processes";
pub const FINAL_READERS: &str = "final_readers";
pub const FRESH_READS: &str = "fresh_reads";
pub const INTERVENTIONS: &str = "interventions_ns";
pub const LOST_WRITES: &str = "lost_writes";
pub const MAY_FAIL: &str = "may_fail";
pub const NOT_RUNNING_AT_END: &str = "not_running_at_end";
pub const OBSERVED: &str = "observed";
pub const PROCEDURES: &str = "procedures";
pub const QUEUE_DRAINED: &str = "queue_drained";
pub const RAFT_OBSERVED: &str = "raft_observed";
pub const SHELL_STEPS: &str = "shell_steps_ns";
pub const SINGLE_START: &str = "single_start";
pub const WITHOUT_DATA: &str = "without_data";
