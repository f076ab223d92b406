//! `raft.jsonl`: what each node's raft folder held, and what the node answered, over the time of a run.

use std::ops::RangeInclusive;

use harness_core::view::{Member, View};
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum RaftLine {
    Folder(FolderState),
    /// Only in runs without `views.jsonl`, which has the same.
    Answer(View),
}

/// One read of a folder. Term and vote were read after the log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct FolderState {
    pub node: String,
    pub start_ns: u64,
    pub end_ns: u64,
    /// Why the rest is missing.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unread: Option<String>,
    pub term: u64,
    pub vote: Option<u64>,
    /// The indexes that have each term, in the order of the files.
    pub log: Vec<(RangeInclusive<u64>, u64)>,
    /// Index and term of the newest snapshot, or zeros.
    pub snapshot: (u64, u64),
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_writing_snapshot: bool,
    /// Of the log's last entries: those from the first that the node's previous state lacks.
    pub digests: Vec<u32>,
    /// Those among the same entries, and always the newest, each after its index.
    pub configurations: Vec<(u64, Vec<Member>)>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub flaws: Vec<Flaw>,
    /// Whether an open segment with entries is no longer the one that raft writes. `None` in runs of releases that did
    /// not look.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub has_segment_left_open: Option<bool>,
}

/// Something that a well-formed folder has for a moment at most, while raft replaces files.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Flaw {
    /// Fixed words, for the signature.
    pub kind: String,
    /// Raft's own message, where it has one.
    pub text: String,
    /// Where in the log it is.
    pub index: Option<u64>,
    /// Whether entries may be missing from the state, or at wrong indexes.
    pub breaks_log: bool,
}

impl FolderState {
    pub fn has_whole_log(&self) -> bool {
        self.unread.is_none() && !self.flaws.iter().any(|flaw| flaw.breaks_log)
    }

    /// Index and term of the last entry, or of a snapshot that reaches further.
    pub(super) fn last(&self) -> (u64, u64) {
        let entry = self.log.last().map(|(range, term)| (*range.end(), *term));
        entry.unwrap_or_default().max(self.snapshot)
    }

    pub(super) fn last_index(&self) -> u64 {
        self.last().0
    }

    pub(super) fn last_term(&self) -> u64 {
        self.last().1
    }

    pub(super) fn term_at(&self, index: u64) -> Option<u64> {
        let found = self.log.iter().rfind(|(range, _)| range.contains(&index));
        let of_snapshot = (index == self.snapshot.0).then_some(self.snapshot.1);
        found.map(|(_, term)| *term).or(of_snapshot)
    }

    /// Whether it has this entry, or a snapshot that may cover it.
    pub(super) fn holds(&self, index: u64, term: u64) -> bool {
        let found = self.term_at(index);
        found.map_or(index < self.snapshot.0, |found| found == term)
    }

    /// Index and digest of the new entries.
    pub(super) fn new_entries(&self) -> impl Iterator<Item = (u64, u32)> {
        let last = self.log.last().map_or(0, |(range, _)| *range.end());
        let before = last.saturating_sub(self.digests.len() as u64);
        (before..=last).skip(1).zip(self.digests.iter().copied())
    }

    /// The digest of an entry, if it is new.
    pub(super) fn digest_at(&self, index: u64) -> Option<u32> {
        let from_end = self.log.last()?.0.end().checked_sub(index)?;
        self.digests.iter().nth_back(from_end as usize).copied()
    }

    pub(super) fn members(&self) -> &[Member] {
        self.configurations.last().map_or(&[], |(_, all)| all)
    }

    pub(super) fn configuration_index(&self) -> u64 {
        self.configurations.last().map_or(0, |(index, _)| *index)
    }
}
