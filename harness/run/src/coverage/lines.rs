//! `--changed-lines`: the changed lines that a run reaches, from before its cluster forms until its end.
//!
//! Like all coverage, this never changes a verdict. What cannot be watched is left out, and `problems` says why.

mod watch;

use std::{collections::BTreeSet, path::Path};

use harness_capabilities::Capabilities;
use harness_core::{
    campaign::lines::SourceLine,
    event::{Event, EventType},
    meta::Meta,
};
use serde::{Deserialize, Serialize};

pub(crate) use self::watch::LineWatch;
use self::watch::ProgramHits;
use crate::store::{RunFolder, StoreError};

pub const FILE: &str = "lines.json";

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ReachedLines {
    /// The lines that had a probe on some node.
    pub watched: Vec<SourceLine>,
    pub reached: Vec<ReachedLine>,
    pub problems: Vec<String>,
}

/// The first executions of one line, in one program of one node.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ReachedLine {
    #[serde(flatten)]
    pub place: SourceLine,
    pub node: String,
    /// Set if the system names its processes, and the program is that of one of them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub process: Option<String>,
    /// Since the start of the history, in order. Times at which the cluster was formed are negative.
    pub at_ns: Vec<i64>,
    /// The kinds of the changes, such as `join`, that were in progress at those times.
    pub during: Vec<String>,
    /// Whether the line ran so often that its probe was removed. It has then probably run later too.
    pub is_hot: bool,
}

impl ReachedLine {
    pub fn new(place: SourceLine, node: &str, at_ns: Vec<i64>) -> Self {
        Self {
            place,
            node: node.to_owned(),
            process: None,
            at_ns,
            during: Vec::new(),
            is_hot: false,
        }
    }
}

impl ReachedLines {
    /// `None` if the run watched no lines.
    pub fn read(folder: &RunFolder) -> Result<Option<Self>, StoreError> {
        folder.read_json(FILE)
    }

    pub(crate) fn write(&self, folder: &RunFolder) -> Result<(), StoreError> {
        folder.write(FILE, serde_json::json!(self).to_string().as_bytes())
    }

    /// `changes` are the events of the run's joins, removes and procedures.
    pub(crate) fn new(
        all_hits: &[ProgramHits],
        capabilities: &Capabilities,
        meta: &Meta,
        changes: &[Event],
    ) -> Self {
        let mut lines = Self::default();
        let mut watched = BTreeSet::new();
        for hits in all_hits {
            let node = meta.nodes.iter().find(|node| node.name == hits.node);
            let offset_ns = node.and_then(|node| node.clock_offset_ns).unwrap_or(0);
            let origin_ns = meta.started_wall_ns.cast_signed().saturating_add(offset_ns);
            for line in hits.of_watched_lines() {
                watched.insert(line.place.clone());
                if line.wall_ns.is_empty() {
                    continue;
                }
                let times = line.wall_ns.iter();
                let mut at_ns = Vec::from_iter(times.map(|time| time.saturating_sub(origin_ns)));
                at_ns.sort_unstable();
                lines.reached.push(ReachedLine {
                    process: process_of(hits.program(), capabilities),
                    during: changes_during(&at_ns, changes),
                    is_hot: line.is_hot,
                    ..ReachedLine::new(line.place.clone(), &hits.node, at_ns)
                });
            }
        }
        // The nodes usually share their problem, so that of the first one is enough.
        let problem = all_hits.iter().find_map(ProgramHits::problem);
        lines.problems.extend(problem);
        lines.watched.extend(watched);
        lines
    }
}

fn process_of(program: &Path, capabilities: &Capabilities) -> Option<String> {
    let mut processes = capabilities.of_each_process().into_iter();
    processes.find_map(|(process, own)| {
        let is_its_program = own.program?.program().file_name() == program.file_name();
        is_its_program.then_some(process?.name().to_owned())
    })
}

/// The kinds of the operations that were in progress at one of these times.
fn changes_during(times_ns: &[i64], changes: &[Event]) -> Vec<String> {
    let mut kinds = BTreeSet::new();
    for (at, invoked) in changes.iter().enumerate() {
        if invoked.event_type != EventType::Invoke {
            continue;
        }
        let mut later = changes[at + 1..].iter();
        let completed = later.find(|event| event.process == invoked.process);
        let end_ns = completed.map_or(i64::MAX, |event| event.time_ns.cast_signed());
        let span_ns = invoked.time_ns.cast_signed()..=end_ns;
        if times_ns.iter().any(|time_ns| span_ns.contains(time_ns)) {
            kinds.insert(invoked.f.to_string());
        }
    }
    kinds.into_iter().collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_line_runs_during_the_changes_that_have_begun_and_not_ended() {
        let changes = [
            (10, 0, "invoke", "join"),
            (15, 1, "invoke", "remove"),
            (20, 0, "ok", "join"),
        ]
        .map(|(time_ns, process, kind, f)| {
            let event =
                json!({"index": 0, "time_ns": time_ns, "process": process, "type": kind, "f": f});
            serde_json::from_value::<Event>(event).unwrap()
        });
        assert_eq!(changes_during(&[-5, 9], &changes), [""; 0]);
        assert_eq!(changes_during(&[12], &changes), ["join"]);
        assert_eq!(changes_during(&[17], &changes), ["join", "remove"]);
        assert_eq!(changes_during(&[30], &changes), ["remove"]);
    }
}
