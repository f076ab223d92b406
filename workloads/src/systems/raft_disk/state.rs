//! Reduces a folder to what the checker `raft-rules` judges.

use std::{
    collections::{BTreeMap, HashSet},
    path::Path,
};

use dqlite_wire::raft::{Folder, Problem, ProblemKind, ProblemSeverity, SegmentRange, SegmentUse};
use harness_checkers::raft::{Flaw, FolderState};
use harness_lab::Node;

use super::{
    convert,
    fetch::{self, SegmentCache},
};

/// Further flaws mostly follow from the first.
const FLAW_LIMIT: usize = 8;

/// Reads one folder again and again. Each state has the digests of only those entries that are new.
#[derive(Default)]
pub struct FolderWatch {
    cache: SegmentCache,
    /// Index, term and digest of the entries of the last whole log.
    known: HashSet<(u64, u64, u32)>,
    /// The open segments of the last read by their counters, and whether raft had moved on from each.
    left_open: BTreeMap<u64, bool>,
}

impl FolderWatch {
    /// The state without its node and times. A folder that raft would refuse is read too.
    pub async fn read(&mut self, node: &Node, path: &Path) -> Result<FolderState, String> {
        let read = fetch::retried(node, path, &mut self.cache, |_| None).await;
        let folder = read.map_err(|(_, message)| message)?;
        let mut state = FolderState::default();
        (state.term, state.vote) = (folder.term().unwrap_or(0), folder.voted_for());
        state.snapshot = folder
            .snapshots
            .last()
            .map_or((0, 0), |one| (one.id.index, one.id.term));
        state.is_writing_snapshot = folder.problems.iter().any(|problem| match &problem.kind {
            ProblemKind::Temporary { file } => file.contains("snapshot"),
            kind => matches!(
                kind,
                ProblemKind::SnapshotOrphan { .. } | ProblemKind::SnapshotEmpty { .. }
            ),
        });
        state.flaws = flaws(&folder);
        self.note_open_segments(&folder);
        state.has_segment_left_open = Some(self.left_open.values().any(|is_left| *is_left));
        let is_whole = state.has_whole_log();
        let mut entries = Vec::new();
        // What raft would skip shows why a log is broken.
        for segment in folder
            .segments
            .iter()
            .filter(|one| one.usage == SegmentUse::Log || !is_whole)
        {
            let indexes = segment
                .first_index
                .into_iter()
                .flat_map(|first| first..u64::MAX);
            let digests = self
                .cache
                .get(&segment.name)
                .into_iter()
                .flat_map(|cached| &cached.digests);
            for ((index, entry), digest) in indexes.zip(&segment.entries).zip(digests) {
                entries.push((index, entry.term, *digest));
            }
        }
        let terms = entries.chunk_by(|one, next| (one.0 + 1, one.1) == (next.0, next.1));
        state.log = terms
            .map(|same| (same[0].0..=same[same.len() - 1].0, same[0].1))
            .collect();
        let new = entries
            .iter()
            .skip_while(|entry| !is_whole || self.known.contains(entry));
        let first_new = new.clone().next().map_or(u64::MAX, |(index, ..)| *index);
        state.digests = new.map(|(.., digest)| *digest).collect();
        let mut all = folder.configurations();
        let newest = all.pop();
        // The first read is no news about how the cluster was formed.
        all.retain(|at| at.index >= first_new && !self.known.is_empty());
        state.configurations = all
            .iter()
            .chain(&newest)
            .map(|at| (at.index, convert::members(at)))
            .collect();
        if is_whole {
            self.known = entries.into_iter().collect();
        }
        Ok(state)
    }

    /// Raft writes its open segments in the order of their counters. So it has moved on from one with entries if a
    /// later one has entries too, or if the next one has been closed or removed.
    fn note_open_segments(&mut self, folder: &Folder) {
        let segments = folder.segments.iter();
        let open = Vec::from_iter(segments.filter_map(|segment| match segment.range {
            SegmentRange::Open { counter } => Some((counter, !segment.entries.is_empty())),
            SegmentRange::Closed { .. } => None,
        }));
        let mut left_open = BTreeMap::new();
        for (position, &(counter, has_entries)) in open.iter().enumerate() {
            let has_moved_on = open.get(position + 1).is_some_and(|&(next, is_written)| {
                is_written || self.may_have_used_segment_between(counter, next)
            });
            left_open.insert(counter, has_entries && has_moved_on);
        }
        self.left_open = left_open;
    }

    /// A gap in the counters does not prove it, because raft also skips the counter of a segment that it cannot create.
    fn may_have_used_segment_between(&self, counter: u64, next: u64) -> bool {
        let gap = counter.saturating_add(1)..next;
        let was_skipped = self.left_open.get(&counter) == Some(&false)
            && !self.left_open.keys().any(|seen| gap.contains(seen));
        !gap.is_empty() && !was_skipped
    }
}

fn flaw(kind: &str, text: String, index: Option<u64>, breaks_log: bool) -> Flaw {
    let mut flaw = Flaw::default();
    (flaw.kind, flaw.text, flaw.index, flaw.breaks_log) =
        (kind.to_owned(), text, index, breaks_log);
    flaw
}

fn flaws(folder: &Folder) -> Vec<Flaw> {
    let mut all = Vec::new();
    for pair in folder.segments.windows(2) {
        // A crash in a truncation leaves two segments with one first index, which raft can load.
        if let (SegmentRange::Closed { first, end }, SegmentRange::Closed { first: next, .. }) =
            (pair[0].range, pair[1].range)
            && first < next
            && next <= end
        {
            let text = format!("segments {} and {} overlap", pair[0].name, pair[1].name);
            all.push(flaw("segments overlap", text, Some(next), true));
        }
    }
    all.extend(
        folder
            .problems
            .iter()
            .filter_map(|problem| of_problem(folder, problem)),
    );
    if let (Some(snapshot), None) = (folder.snapshots.last(), convert::covered_index(folder)) {
        let text = format!("the log has another term at the index of {}", snapshot.id);
        all.push(flaw(
            "snapshot contradicts log",
            text,
            Some(snapshot.id.index),
            true,
        ));
    }
    if let Some(snapshot) = folder.snapshots.last()
        && let Ok(meta) = &snapshot.meta
        && meta.configuration_index > snapshot.id.index
    {
        let text = format!(
            "{} has the configuration of the later index {}",
            snapshot.id, meta.configuration_index
        );
        all.push(flaw(
            "snapshot precedes its configuration",
            text,
            Some(snapshot.id.index),
            false,
        ));
    }
    all.truncate(FLAW_LIMIT);
    all
}

fn of_problem(folder: &Folder, problem: &Problem) -> Option<Flaw> {
    let first_index = |file: &str| {
        folder
            .segments
            .iter()
            .find(|one| one.name == file)?
            .first_index
    };
    let (kind, index) = match &problem.kind {
        ProblemKind::Gap { file, .. } | ProblemKind::PastSnapshot { file, .. } => {
            ("a gap", first_index(file))
        }
        ProblemKind::BehindSnapshot { .. } => ("log ends before snapshot", None),
        ProblemKind::ClosedSegment { file, .. }
        | ProblemKind::OpenSegment { file, .. }
        | ProblemKind::EntriesAfterTornBatch { file, .. } => {
            return Some(flaw(
                "a bad segment",
                problem.to_string(),
                first_index(file),
                true,
            ));
        }
        ProblemKind::TermGoesBack { index, .. } => ("term goes back", Some(*index)),
        ProblemKind::TermBeyondMetadata { index, .. } => ("term not stored", Some(*index)),
        ProblemKind::Change { index, .. } => ("a bad configuration", Some(*index)),
        ProblemKind::FirstEntry => ("a bad configuration", Some(1)),
        ProblemKind::SnapshotConfiguration { index, .. } => {
            // One that is merely early does no harm while the log has it too.
            let stored = &folder.snapshots.last()?.meta.as_ref().ok()?.configuration;
            if folder
                .configurations()
                .iter()
                .any(|at| at.index > *index && at.configuration == stored)
            {
                return None;
            }
            ("snapshot has another configuration", None)
        }
        ProblemKind::SnapshotMeta { .. } | ProblemKind::SnapshotData { .. }
            if problem.severity == ProblemSeverity::Refusal =>
        {
            ("a bad snapshot", None)
        }
        _ if problem.severity >= ProblemSeverity::AutoRecovery => ("bad metadata", None),
        // What a crash may leave. The other rules see whether anything is lost by it.
        _ => return None,
    };
    Some(flaw(
        kind,
        problem.to_string(),
        index,
        problem.severity >= ProblemSeverity::AutoRecovery,
    ))
}
