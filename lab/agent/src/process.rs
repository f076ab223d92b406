//! Reads process state from `/proc` and kills process trees.
//!
//! Source: proc_pid_stat(5). Field 22 (start time) makes a process id unambiguous.

use std::{
    collections::HashSet,
    fs, io,
    path::Path,
    process::Child,
    thread,
    time::{Duration, Instant},
};

use rustix::process::{Pid, Signal, kill_process, kill_process_group};

const KILL_POLL: Duration = Duration::from_millis(3);

/// Fields of `/proc/PID/stat`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProcessStat {
    pub pid: i32,
    /// State letter; `Z` and `X` are dead.
    pub state: char,
    /// Parent's process id.
    pub parent: i32,
    /// Process group.
    pub group: i32,
    /// Start time in clock ticks since boot.
    pub start_time: u64,
}

impl ProcessStat {
    /// Errors: `ENOENT` if there is no such process, or another read or parse error.
    pub fn read(pid: i32) -> io::Result<Self> {
        let text = fs::read(format!("/proc/{pid}/stat"))?;
        Self::parse(&String::from_utf8_lossy(&text))
            .ok_or_else(|| io::Error::new(io::ErrorKind::InvalidData, "unreadable stat"))
    }

    /// The program's name is in parentheses and may hold anything, also parentheses.
    fn parse(text: &str) -> Option<Self> {
        let (pid, _) = text.split_once(' ')?;
        let (_, rest) = text.rsplit_once(") ")?;
        let fields: Vec<&str> = rest.split_ascii_whitespace().collect();
        Some(Self {
            pid: pid.parse().ok()?,
            state: fields.first()?.chars().next()?,
            parent: fields.get(1)?.parse().ok()?,
            group: fields.get(2)?.parse().ok()?,
            start_time: fields.get(19)?.parse().ok()?,
        })
    }

    fn is_alive(&self) -> bool {
        !matches!(self.state, 'Z' | 'X' | 'x')
    }
}

fn all() -> Vec<ProcessStat> {
    let Ok(folder) = fs::read_dir("/proc") else {
        return Vec::new();
    };
    folder
        .filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok())
        .filter_map(|pid| ProcessStat::read(pid).ok())
        .collect()
}

/// Kills every process of a group, and every descendant of its leader that left the group, and
/// waits until none is alive. Returns how many survived the timeout.
///
/// The leader must be an unreaped child of this process, so that its pid cannot be reused.
pub fn kill_tree(leader: Pid, timeout: Duration) -> u32 {
    let give_up = Instant::now() + timeout;
    let leader_number = leader.as_raw_nonzero().get();
    let mut tree: HashSet<(i32, u64)> = HashSet::new();
    loop {
        let processes = all();
        grow(&mut tree, &processes, leader_number);
        let alive: Vec<&ProcessStat> = processes
            .iter()
            .filter(|process| process.is_alive())
            .filter(|process| {
                process.group == leader_number || tree.contains(&(process.pid, process.start_time))
            })
            .collect();
        if alive.is_empty() {
            return 0;
        }
        // Errors are ignored: the next scan finds any survivors.
        let _ = kill_process_group(leader, Signal::KILL);
        for process in alive
            .iter()
            .filter(|process| process.group != leader_number)
        {
            if let Some(pid) = Pid::from_raw(process.pid) {
                let _ = kill_process(pid, Signal::KILL);
            }
        }
        if Instant::now() >= give_up {
            return u32::try_from(alive.len()).unwrap_or(u32::MAX);
        }
        thread::sleep(KILL_POLL);
    }
}

/// Adds the leader and all descendants of the processes in `tree`.
fn grow(tree: &mut HashSet<(i32, u64)>, processes: &[ProcessStat], leader: i32) {
    loop {
        let before = tree.len();
        for process in processes {
            let child = tree.iter().any(|(pid, _)| *pid == process.parent);
            if child || process.pid == leader {
                tree.insert((process.pid, process.start_time));
            }
        }
        if tree.len() == before {
            return;
        }
    }
}

/// Waits for a server that was just started. If it exits, its standard error is the error.
pub fn wait_until_ready(
    child: &mut Child,
    stderr: &Path,
    limit: Duration,
    is_ready: impl Fn() -> io::Result<bool>,
) -> io::Result<()> {
    let give_up = Instant::now() + limit;
    while !is_ready()? {
        if child.try_wait()?.is_some() {
            let why = fs::read_to_string(stderr).unwrap_or_default();
            return Err(io::Error::other(why.trim().to_owned()));
        }
        if Instant::now() >= give_up {
            child.kill()?;
            child.wait()?;
            return Err(io::ErrorKind::TimedOut.into());
        }
        thread::sleep(Duration::from_millis(5));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stat_lines_are_read_whatever_the_name_is() {
        let line = "812 (a) R 9 (b) S 1 812 800 0 -1 4194560 1 2 3 4 5 6 7 8 20 0 1 0 987654 1 2";
        let stat = ProcessStat::parse(line).unwrap();
        assert_eq!(
            stat,
            ProcessStat {
                pid: 812,
                state: 'S',
                parent: 1,
                group: 812,
                start_time: 987_654
            }
        );
        for broken in ["", "12", "12 (x", "12 (x) S", "x (y) S 1 2 3"] {
            assert_eq!(ProcessStat::parse(broken), None, "{broken}");
        }
        let own = i32::try_from(std::process::id()).unwrap();
        assert_eq!(ProcessStat::read(own).unwrap().pid, own);
    }
}
