//! Finds what the agent needs in order to put a goroutine to sleep.

use std::{fmt, ops::Range};

use super::{Function, Symbols};

/// Offsets in the file of a Go program.
#[derive(Clone, Debug)]
pub struct GoRuntime {
    /// The functions that are written in Go.
    code: Range<u64>,
    debug_call: u64,
    sleep: u64,
}

impl Symbols {
    /// `None` unless the program was built by Go 1.17 or later, and uses `time.Sleep`.
    pub(crate) fn go_runtime(&self) -> Option<GoRuntime> {
        let is_go = |function: &&Function| {
            function
                .file
                .as_ref()
                .is_some_and(|file| file.ends_with(".go"))
        };
        let functions = self.functions().iter().filter(is_go);
        let start = functions.clone().map(|it| it.file_offset).min()?;
        let end = functions.map(|it| it.file_offset + it.size_bytes).max()?;
        Some(GoRuntime {
            code: start..end,
            debug_call: self.find("runtime.debugCallV2").ok()?.file_offset,
            sleep: self.find("time.Sleep").ok()?.file_offset,
        })
    }
}

/// The arguments for the agent.
impl fmt::Display for GoRuntime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Range { start, end } = self.code;
        write!(f, "{start} {end} {} {}", self.debug_call, self.sleep)
    }
}
