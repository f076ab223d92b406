//! Which steps write through the API. On machines that the harness has not made, only the user can allow that.

use super::{Stage, Task};

/// The option that allows it.
pub const API_WRITES: &str = "api-writes";

/// Whether steps with these tasks are about writes. Making objects only prepares the stage `reads`, if there is one, which
/// also works on the objects that exist.
pub fn need_writes(tasks: &[Task]) -> bool {
    let has_reads = tasks
        .iter()
        .any(|task| matches!(task, Task::Stage(Stage::Reads)));
    tasks.iter().any(|task| match task {
        Task::Stage(Stage::Reads) => false,
        Task::Stage(Stage::Preset | Stage::Objects) => !has_reads,
        _ => true,
    })
}
