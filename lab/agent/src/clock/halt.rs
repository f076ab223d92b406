//! Stops all threads of a process with ptrace(2), which has no safe wrapper.
//!
//! - No signal is sent: afterwards a stopped process stays stopped, and a running one resumes.
//! - A signal that arrives meanwhile is delivered.
//! - If the agent dies, the kernel releases the process.
//!
//! Source: ptrace(2), proc_pid_syscall(5).
#![expect(unsafe_code, reason = "ptrace(2) has no safe wrapper")]

use std::{
    collections::BTreeMap,
    fs, io, ptr, thread,
    time::{Duration, Instant},
};

use rustix::process::{Pid, WaitOptions, waitpid};

use crate::process::ProcessStat;

/// Timeout for all threads to stop.
const HALT_LIMIT: Duration = Duration::from_secs(5);
const POLL: Duration = Duration::from_micros(200);
/// `PTRACE_EVENT_STOP`: a stop without a signal to deliver.
const EVENT_STOP: i32 = 128;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ThreadPosition {
    pub thread: i32,
    /// Its stack pointer.
    pub stack: u64,
    /// Its next instruction.
    pub code: u64,
}

/// Keeps a process stopped until dropped.
pub struct Halted {
    pid: i32,
    /// Per thread, the signal to deliver on detach, or 0. `None` until the thread has stopped.
    threads: BTreeMap<i32, Option<i32>>,
}

impl Halted {
    /// Stops all threads of the process.
    /// Errors: `EPERM` if tracing is not permitted or the process is already traced; `ESRCH` if it is gone.
    pub fn new(pid: i32) -> io::Result<Self> {
        let give_up = Instant::now() + HALT_LIMIT;
        let mut halted = Self {
            pid,
            threads: BTreeMap::new(),
        };
        // A thread that is still running can spawn another.
        while halted.seize_new()? {
            halted.wait(give_up)?;
        }
        if halted.threads.is_empty() {
            return Err(io::Error::from_raw_os_error(libc::ESRCH));
        }
        Ok(halted)
    }

    /// Attaches to threads that are not yet traced. Returns whether there were any.
    fn seize_new(&mut self) -> io::Result<bool> {
        let mut found = false;
        for entry in fs::read_dir(format!("/proc/{}/task", self.pid))? {
            let name = entry?.file_name();
            let Some(thread) = name.to_str().and_then(|name| name.parse().ok()) else {
                continue;
            };
            if self.threads.contains_key(&thread) {
                continue;
            }
            if let Err(error) = seize(thread) {
                if has_ended(thread) {
                    continue;
                }
                return Err(error);
            }
            self.threads.insert(thread, None);
            found = true;
        }
        Ok(found)
    }

    fn wait(&mut self, give_up: Instant) -> io::Result<()> {
        let all = WaitOptions::NOHANG | WaitOptions::from_bits_retain(libc::__WALL.cast_unsigned());
        let moving = |(thread, held): (&i32, &Option<i32>)| held.is_none().then_some(*thread);
        let moving: Vec<i32> = self.threads.iter().filter_map(moving).collect();
        for thread in moving {
            loop {
                match waitpid(Pid::from_raw(thread), all)? {
                    Some((_, status)) if status.stopped() => {
                        let event = status.as_raw() >> 16;
                        let signal = status.stopping_signal().unwrap_or(0);
                        let pending = if event == EVENT_STOP { 0 } else { signal };
                        self.threads.insert(thread, Some(pending));
                        break;
                    }
                    Some(_) => {
                        self.threads.remove(&thread);
                        break;
                    }
                    None if Instant::now() >= give_up => {
                        return Err(io::Error::other(format!("thread {thread} did not stop")));
                    }
                    None => thread::sleep(POLL),
                }
            }
        }
        Ok(())
    }

    /// The stack and instruction pointers of each thread.
    /// Errors: a thread's `syscall` file in `/proc` cannot be read or parsed.
    pub fn positions(&self) -> io::Result<Vec<ThreadPosition>> {
        let mut positions = Vec::new();
        for thread in self.threads.keys() {
            let path = format!("/proc/{}/task/{thread}/syscall", self.pid);
            let text = match fs::read_to_string(path) {
                Ok(text) => text,
                // SIGKILL ends even a traced thread.
                Err(_) if has_ended(*thread) => continue,
                Err(error) => return Err(error),
            };
            let position = parse_position(*thread, &text).ok_or_else(|| {
                io::Error::other(format!(
                    "the kernel does not report the instruction pointer of thread {thread}"
                ))
            })?;
            positions.push(position);
        }
        Ok(positions)
    }

    /// The signals that a thread blocks, as a bit set.
    pub fn blocked_signals(&self, thread: i32) -> Option<u64> {
        let status = fs::read_to_string(format!("/proc/{}/task/{thread}/status", self.pid)).ok()?;
        let mask = status
            .lines()
            .find_map(|line| line.strip_prefix("SigBlk:"))?;
        u64::from_str_radix(mask.trim(), 16).ok()
    }
}

impl Drop for Halted {
    fn drop(&mut self) {
        for (thread, held) in &self.threads {
            if let Some(signal) = held {
                // Fails if the thread was killed or is already detached.
                let _ = request(libc::PTRACE_DETACH, *thread, *signal);
            }
        }
    }
}

/// `NUMBER ARGUMENTS STACK CODE` in a system call, `-1 STACK CODE` in the program.
fn parse_position(thread: i32, text: &str) -> Option<ThreadPosition> {
    let words: Vec<&str> = text.split_ascii_whitespace().collect();
    let number = |word: &str| u64::from_str_radix(word.strip_prefix("0x")?, 16).ok();
    let [.., stack, code] = words.as_slice() else {
        return None;
    };
    Some(ThreadPosition {
        thread,
        stack: number(stack)?,
        code: number(code)?,
    })
}

fn has_ended(thread: i32) -> bool {
    ProcessStat::read(thread).is_ok_and(|stat| matches!(stat.state, 'Z' | 'X'))
        || !fs::exists(format!("/proc/{thread}")).unwrap_or(true)
}

fn seize(thread: i32) -> io::Result<()> {
    request(libc::PTRACE_SEIZE, thread, 0)?;
    request(libc::PTRACE_INTERRUPT, thread, 0)
}

fn request(what: libc::c_uint, thread: i32, data: i32) -> io::Result<()> {
    // SAFETY: SEIZE, INTERRUPT and DETACH access no memory of this process. They do not use the address, and
    // their data is an integer.
    let result = unsafe {
        libc::ptrace(
            what,
            thread,
            ptr::null_mut::<libc::c_void>(),
            libc::c_long::from(data),
        )
    };
    if result < 0 {
        return Err(io::Error::last_os_error());
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn positions_are_parsed_inside_and_outside_system_calls() {
        let waiting = "7 0x7ffe 0x1 0xffffffff 0x0 0x0 0x0 0x7ffc1000 0x7f0a2000\n";
        let expected = Some(ThreadPosition {
            thread: 1,
            stack: 0x7ffc_1000,
            code: 0x7f0a_2000,
        });
        assert_eq!(parse_position(1, waiting), expected);
        assert_eq!(parse_position(1, "-1 0x7ffc1000 0x7f0a2000\n"), expected);
        assert_eq!(parse_position(1, "running\n"), None);
    }
}
