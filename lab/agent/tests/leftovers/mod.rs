//! Kills the processes that a test started, even if it fails. They are found by an inherited environment
//! variable, which also covers descendants that left their group, session or parent.

use std::{
    fs, thread,
    time::{Duration, Instant},
};

use rustix::process::{Pid, Signal, kill_process};

/// Time for killed processes to be gone.
const KILL_TIMEOUT: Duration = Duration::from_secs(5);

/// A variable with a value that no other process has.
pub struct Mark {
    assignment: String,
}

impl Mark {
    /// The variable's name.
    pub const NAME: &str = "HARNESS_TEST_MARK";

    /// `unique` must be unique within this process.
    pub fn new(unique: &str) -> Self {
        let assignment = format!("{}={}-{unique}", Self::NAME, std::process::id());
        Self { assignment }
    }

    /// `NAME=value`.
    pub fn assignment(&self) -> &str {
        &self.assignment
    }

    /// The live marked processes. Zombies have no environment.
    pub fn processes(&self) -> Vec<Pid> {
        let Ok(folder) = fs::read_dir("/proc") else {
            return Vec::new();
        };
        folder
            .filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok())
            .filter(|number| self.is_on(*number))
            .filter_map(Pid::from_raw)
            .collect()
    }

    fn is_on(&self, number: i32) -> bool {
        // Processes of other users and those that just exited are unreadable, and are skipped.
        let environment = fs::read(format!("/proc/{number}/environ")).unwrap_or_default();
        environment
            .split(|byte| *byte == 0)
            .any(|variable| variable == self.assignment.as_bytes())
    }
}

impl Drop for Mark {
    fn drop(&mut self) {
        let started = Instant::now();
        // Repeat, because a process may fork before it is killed.
        while started.elapsed() < KILL_TIMEOUT {
            let processes = self.processes();
            if processes.is_empty() {
                return;
            }
            for process in processes {
                // It may be gone by now.
                let _ = kill_process(process, Signal::KILL);
            }
            thread::sleep(Duration::from_millis(5));
        }
    }
}
