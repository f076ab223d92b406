//! Injects errors into reads, writes and syncs. Without a rule, all succeed.
//!
//! Files named `.harness-*` belong to the harness. Their failures are not counted as the system's.

use std::{
    fmt,
    sync::{
        Mutex,
        atomic::{AtomicU64, Ordering},
    },
};

use harness_core::sync::Lock;
use rustix::io::Errno;

use crate::random::mix;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IoKind {
    Read,
    /// Writing bytes, and changing a file's length or what is allocated to it.
    Write,
    /// `fsync`, `fdatasync` and synchronous writes.
    Sync,
}

impl IoKind {
    const ALL: [Self; 3] = [Self::Read, Self::Write, Self::Sync];

    const fn word(self) -> &'static str {
        match self {
            Self::Read => "read",
            Self::Write => "write",
            Self::Sync => "sync",
        }
    }

    const fn index(self) -> usize {
        match self {
            Self::Read => 0,
            Self::Write => 1,
            Self::Sync => 2,
        }
    }
}

const ERRORS: [(&str, Errno); 4] = [
    ("EIO", Errno::IO),
    ("ENOSPC", Errno::NOSPC),
    ("EDQUOT", Errno::DQUOT),
    ("EROFS", Errno::ROFS),
];

/// Which kinds of I/O fail, how often, and with which errno.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IoErrorRule {
    errno: Errno,
    /// Indexed by [`IoKind::index`].
    fails: [bool; 3],
    share_percent: u64,
}

impl IoErrorRule {
    /// Reads `EIO read+sync 30`: an error, `read`, `write`, `sync` joined by `+` or `all`, and percent.
    pub fn parse(words: &[&str]) -> Option<Self> {
        let [errno, works, share] = words else {
            return None;
        };
        let errno = ERRORS.iter().find(|(name, _)| name == errno)?.1;
        let mut fails = [*works == "all"; 3];
        for word in works.split('+').filter(|word| *word != "all") {
            let work = IoKind::ALL.into_iter().find(|work| work.word() == word)?;
            fails[work.index()] = true;
        }
        let share_percent = share
            .parse()
            .ok()
            .filter(|share| (1..=100).contains(share))?;
        Some(Self {
            errno,
            fails,
            share_percent,
        })
    }
}

impl fmt::Display for IoErrorRule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = ERRORS.iter().find(|(_, errno)| *errno == self.errno);
        let works = IoKind::ALL
            .into_iter()
            .filter(|work| self.fails[work.index()]);
        let works: Vec<_> = works.map(IoKind::word).collect();
        write!(
            f,
            "{} {} {}",
            name.map_or("?", |(name, _)| name),
            works.join("+"),
            self.share_percent
        )
    }
}

/// Decides for each I/O request whether it fails.
#[derive(Debug, Default)]
pub struct Gate {
    rule: Mutex<Option<IoErrorRule>>,
    draws: AtomicU64,
    /// Failures since the rule was set, indexed by [`IoKind::index`].
    refused: [AtomicU64; 3],
    refused_ours: AtomicU64,
}

impl Gate {
    /// Sets or clears the rule. Setting one resets the counters.
    pub fn set(&self, rule: Option<IoErrorRule>) {
        let mut held = self.rule.locked();
        if rule.is_some() {
            self.refused_ours.store(0, Ordering::Relaxed);
            for count in &self.refused {
                count.store(0, Ordering::Relaxed);
            }
        }
        *held = rule;
    }

    /// As [`Self::pass`], for a change of a file's length. That takes no space, so a full disk allows it.
    pub fn pass_resize(&self, ours: bool) -> Result<(), Errno> {
        let errno = self.rule.locked().as_ref().map(|rule| rule.errno);
        match errno {
            Some(Errno::NOSPC | Errno::DQUOT) => Ok(()),
            _ => self.pass(IoKind::Write, ours),
        }
    }

    /// Returns the error to inject, if any. `ours` marks a file of the harness.
    pub fn pass(&self, work: IoKind, ours: bool) -> Result<(), Errno> {
        let rule = self.rule.locked();
        let Some(rule) = rule.as_ref().filter(|rule| rule.fails[work.index()]) else {
            return Ok(());
        };
        let draw = mix(self.draws.fetch_add(1, Ordering::Relaxed));
        if draw % 100 >= rule.share_percent {
            return Ok(());
        }
        let count = if ours {
            &self.refused_ours
        } else {
            &self.refused[work.index()]
        };
        count.fetch_add(1, Ordering::Relaxed);
        Err(rule.errno)
    }

    /// `rule EIO write+sync 100` or `rule none`, and `refused READS WRITES SYNCS` of the system since it was
    /// set.
    pub fn status(&self) -> String {
        let rule = self.rule.locked();
        let rule = rule
            .as_ref()
            .map_or("none".to_owned(), IoErrorRule::to_string);
        let [reads, writes, syncs] = &self.refused;
        let number = |count: &AtomicU64| count.load(Ordering::Relaxed);
        format!(
            "rule {rule}\nrefused {} {} {}\n",
            number(reads),
            number(writes),
            number(syncs)
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rules_are_read_and_written() {
        for text in [
            "EIO read+write+sync 100",
            "ENOSPC write 1",
            "EROFS read+sync 50",
        ] {
            let words: Vec<&str> = text.split(' ').collect();
            assert_eq!(IoErrorRule::parse(&words).unwrap().to_string(), text);
        }
        assert_eq!(
            IoErrorRule::parse(&["EIO", "all", "100"]),
            IoErrorRule::parse(&["EIO", "sync+read+write", "100"])
        );
        for bad in [
            &["EIO", "all"][..],
            &["E", "all", "1"],
            &["EIO", "open", "1"],
            &["EIO", "", "1"],
            &["EIO", "all", "0"],
            &["EIO", "all", "101"],
        ] {
            assert_eq!(IoErrorRule::parse(bad), None, "{bad:?}");
        }
    }

    #[test]
    fn a_full_disk_lets_a_file_be_truncated_and_a_broken_one_does_not() {
        let gate = Gate::default();
        gate.set(IoErrorRule::parse(&["ENOSPC", "write", "100"]));
        assert_eq!(gate.pass_resize(false), Ok(()));
        assert_eq!(gate.pass(IoKind::Write, false), Err(Errno::NOSPC));
        gate.set(IoErrorRule::parse(&["EIO", "write", "100"]));
        assert_eq!(gate.pass_resize(false), Err(Errno::IO));
    }

    #[test]
    fn requested_io_fails_at_the_requested_rate() {
        let gate = Gate::default();
        assert_eq!(gate.pass(IoKind::Write, false), Ok(()));
        gate.set(IoErrorRule::parse(&["EIO", "write", "100"]));
        assert_eq!(gate.pass(IoKind::Write, false), Err(Errno::IO));
        assert_eq!(gate.pass(IoKind::Write, true), Err(Errno::IO));
        assert_eq!(gate.pass(IoKind::Read, false), Ok(()));
        assert_eq!(gate.status(), "rule EIO write 100\nrefused 0 1 0\n");
        gate.set(IoErrorRule::parse(&["ENOSPC", "sync", "30"]));
        let failed = (0..10_000).filter(|_| gate.pass(IoKind::Sync, false).is_err());
        assert!(
            (2_800..3_200).contains(&failed.count()),
            "{}",
            gate.status()
        );
        gate.set(None);
        assert_eq!(gate.pass(IoKind::Sync, false), Ok(()));
        assert!(gate.status().starts_with("rule none\nrefused 0 0 "));
    }
}
