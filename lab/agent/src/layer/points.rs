//! File operations as crash points: reports them, and signals the process that made the chosen one.
//!
//! An operation is named `KIND:PATH`, with each number in the path replaced by `N`, so that temporary names, indices
//! and addresses do not make it differ between clusters. The signal is sent after the operation has taken effect, and
//! before the process learns of that.

use std::{
    collections::{HashMap, HashSet},
    io::Write as _,
    os::unix::net::UnixStream,
    sync::Mutex,
};

use harness_core::{
    frame::probe::{ProbeHit, ProbeSignal},
    sync::Lock,
};
use rustix::process::{Pid, Signal, kill_process};

use crate::{node, server, watch::glob::Glob};

/// The maximum number of distinct operations reported to one client.
const REPORTS_MAX: usize = 4096;

pub struct Watcher {
    /// `None` for every kind.
    kind: Option<String>,
    glob: Glob,
    /// The match that fires, from 1. With 0 none does, and each process's first operation of each name is reported.
    nth: u64,
    signal: Option<ProbeSignal>,
    /// If given, only the server of the process that this file names counts.
    pid_file: Option<String>,
    matches: u64,
    reported: HashSet<(String, u32)>,
    /// The process of each thread that was seen, if the watcher only reports.
    processes: HashMap<u32, u32>,
    client: UnixStream,
}

impl Watcher {
    /// Reads `KIND:GLOB NTH SIGNAL [PID-FILE]`. The kind may be `any`, and the signal is `kill`, `stop` or `none`.
    pub fn parse(words: &[&str], client: UnixStream) -> Option<Self> {
        let [pattern, nth, signal, pid_file @ ..] = words else {
            return None;
        };
        let (kind, glob) = pattern.split_once(':')?;
        Some(Self {
            kind: (kind != "any").then(|| kind.to_owned()),
            glob: Glob::new(&format!("/{glob}"))?,
            nth: nth.parse().ok()?,
            signal: match *signal {
                "kill" => Some(ProbeSignal::Kill),
                "stop" => Some(ProbeSignal::Stop),
                "none" => None,
                _ => return None,
            },
            pid_file: pid_file.first().map(|path| (*path).to_owned()),
            matches: 0,
            reported: HashSet::new(),
            processes: HashMap::new(),
            client,
        })
    }

    /// A watcher that may send a signal reads `/proc` each time, since the id of a thread that has ended can be reused.
    fn watched_process_of(&mut self, thread: u32) -> Option<u32> {
        if let Some(pid) = self.processes.get(&thread) {
            return Some(*pid);
        }
        let pid = process_of(thread)?;
        if self
            .pid_file
            .as_deref()
            .is_some_and(|path| server::of_pid_file(path) != Some(pid))
        {
            return None;
        }
        if self.nth == 0 && self.processes.len() < REPORTS_MAX {
            self.processes.insert(thread, pid);
        }
        Some(pid)
    }

    fn observe(&mut self, kind: &str, path: &str, thread: u32) {
        let general = generalize(path);
        let is_match = |path: &str| self.glob.matches(&Vec::from_iter(path.split('/')));
        if self.kind.as_ref().is_some_and(|own| own != kind)
            || !(is_match(path) || is_match(&general))
        {
            return;
        }
        let Some(pid) = self.watched_process_of(thread) else {
            return;
        };
        self.matches += 1;
        let (name, fired) = (format!("{kind}:{general}"), self.matches == self.nth);
        let is_traced = self.nth == 0 && self.reported.len() < REPORTS_MAX;
        if !(fired || is_traced && self.reported.insert((name.clone(), pid))) {
            return;
        }
        let now = node::clock();
        let hit = ProbeHit {
            site: 0,
            hit: self.matches,
            pid,
            tid: thread,
            ip: 0,
            monotonic_ns: now.monotonic_ns,
            wall_ns: now.wall_ns,
            fired,
            signal_errno: self
                .signal
                .filter(|_| fired)
                .map(|signal| send(pid, signal)),
        };
        // `writeln!` would send each piece of the line on its own.
        let line = format!("hit {name} {}\n", serde_json::json!(hit));
        // A client that is gone is removed by its own thread.
        let _ = self.client.write_all(line.as_bytes());
    }
}

/// Returns the error number, or 0.
fn send(pid: u32, signal: ProbeSignal) -> i32 {
    let signal = match signal {
        ProbeSignal::Kill => Signal::KILL,
        ProbeSignal::Stop => Signal::STOP,
    };
    let sent = Pid::from_raw(pid.cast_signed()).map(|pid| kill_process(pid, signal));
    sent.map_or(libc::ESRCH, |sent| {
        sent.err().map_or(0, |errno| errno.raw_os_error())
    })
}

/// `None` for the kernel's own writeback, and for a thread that has ended.
fn process_of(thread: u32) -> Option<u32> {
    let status = std::fs::read_to_string(format!("/proc/{thread}/status")).ok()?;
    let group = status.lines().find_map(|line| line.strip_prefix("Tgid:"))?;
    group.trim().parse().ok()
}

/// `10.0.0.1:9001/open-12` becomes `N/open-N`. Characters that would end a trigger become `?`.
fn generalize(path: &str) -> String {
    let mut general = String::new();
    let mut characters = path.chars().peekable();
    let mut in_number = false;
    while let Some(character) = characters.next() {
        let joins_numbers =
            matches!(character, '.' | ':') && characters.peek().is_some_and(char::is_ascii_digit);
        let was_in_number = in_number;
        in_number = character.is_ascii_digit() || (was_in_number && joins_numbers);
        match character {
            _ if in_number && was_in_number => {}
            _ if in_number => general.push('N'),
            '#' | ',' | '"' | '\'' => general.push('?'),
            _ if character.is_whitespace() || character.is_control() => general.push('?'),
            _ => general.push(character),
        }
    }
    general
}

#[derive(Default)]
pub struct Watchers(Mutex<Vec<Option<Watcher>>>);

impl Watchers {
    /// Writes `ok` to the client before any hit. Returns the key for [`Self::remove`].
    pub fn add(&self, mut watcher: Watcher) -> usize {
        let mut all = self.0.locked();
        let _ = watcher.client.write_all(b"ok\n");
        all.push(Some(watcher));
        all.len() - 1
    }

    /// Writes the number of matches to the client.
    pub fn remove(&self, key: usize) {
        let mut all = self.0.locked();
        if let Some(mut watcher) = all[key].take() {
            let _ = writeln!(watcher.client, "end {}", watcher.matches);
        }
        while all.last().is_some_and(Option::is_none) {
            all.pop();
        }
    }

    /// Call it after an operation of `thread` has succeeded. `describe` gives its kind and path.
    pub fn observe(&self, thread: u32, describe: impl FnOnce() -> (&'static str, String)) {
        let mut all = self.0.locked();
        if all.is_empty() {
            return;
        }
        let (kind, path) = describe();
        for watcher in all.iter_mut().flatten() {
            watcher.observe(kind, if path.is_empty() { "." } else { &path }, thread);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_and_addresses_become_one_letter() {
        for (path, general) in [
            ("10.83.0.14:9001/open-12", "N/open-N"),
            ("truststore/n4.yaml", "truststore/nN.yaml"),
            ("0000000001-0000000009", "N-N"),
            (".cluster.yaml4410", ".cluster.yamlN"),
            ("a b#c,d", "a?b?c?d"),
        ] {
            assert_eq!(generalize(path), general);
        }
    }
}
