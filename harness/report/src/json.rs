//! The output of `--json`: the terminal summary as one value, for scripts.
//!
//! Shape (`format_version` 1):
//!
//! ```json
//! {"format_version":1,"verdict":"invalid","simulated":false,"interrupted":false,"run":"20261122T041411Z-7f3a","system":"dqlite 1.16.0",
//!  "workload":"register","nemesis":"partition","nodes":5,"seed":"0x5eed42","folder":"results/runs/latest",
//!  "report":"results/runs/latest/report.html","operations":{"ok":8412,"fail":31,"info":7},
//!  "faults":{"total":3,"observed":3,"healed":3},"checkers":[{"name":"linearizable","verdict":"invalid","summary":"…","witnesses":["#witness-1-stale-read"]}],
//!  "what_happened":["A read went back in time. …"],"alarms":[],"commands":{"repeat":"harness run …"}}
//! ```

use std::collections::BTreeMap;

use harness_core::verdict::Verdict;
use serde::{Deserialize, Serialize};

use crate::{model::Model, signature::Signature};

/// The version of [`RunSummary`].
pub const FORMAT_VERSION: u32 = 1;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunSummary {
    /// [`FORMAT_VERSION`].
    pub format_version: u32,
    /// All results merged.
    pub verdict: Verdict,
    /// No real node ran.
    pub simulated: bool,
    /// The verdict covers only a part of the plan.
    #[serde(default)]
    pub interrupted: bool,
    pub run: String,
    /// System and version.
    pub system: String,
    pub workload: String,
    pub nemesis: String,
    /// Number of nodes.
    pub nodes: usize,
    /// In hexadecimal, as on the command line.
    pub seed: String,
    /// The run's folder.
    pub folder: String,
    /// Path of `report.html`, if it was written.
    pub report: Option<String>,
    /// Operations by outcome.
    pub operations: OperationCounts,
    pub faults: FaultCounts,
    pub checkers: Vec<CheckerSummary>,
    #[serde(default)]
    pub signatures: Vec<Signature>,
    /// Sentences, the worst first.
    pub what_happened: Vec<String>,
    /// Warnings about the run: simulation, interruption, dirty lab, harness failures.
    pub alarms: Vec<String>,
    /// Command lines by what they are for: `repeat`, `check`, `heal`.
    pub commands: BTreeMap<String, String>,
}

/// Numbers of operations; none if the history did not fit into memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OperationCounts {
    pub ok: Option<u64>,
    pub fail: Option<u64>,
    pub info: Option<u64>,
}

/// Numbers of faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FaultCounts {
    /// Planned or done.
    pub total: u64,
    /// Faults whose effect was observed.
    pub observed: u64,
    /// Observed healed.
    pub healed: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CheckerSummary {
    pub name: String,
    pub verdict: Verdict,
    /// One line.
    pub summary: String,
    /// Anchors of its witnesses in the page.
    pub witnesses: Vec<String>,
}

impl RunSummary {
    pub fn new(model: &Model) -> Self {
        let headline = &model.headline;
        let counted = |count: u64| model.history_read.then_some(count);
        Self {
            format_version: FORMAT_VERSION,
            verdict: model.verdict,
            simulated: model.simulated,
            interrupted: headline.interrupted,
            run: headline.id.clone(),
            system: headline.system.clone(),
            workload: headline.workload.clone(),
            nemesis: headline.nemesis.clone(),
            nodes: model.nodes.len(),
            seed: headline.seed.clone(),
            folder: headline.folder.clone(),
            report: model.page.clone(),
            operations: OperationCounts {
                ok: counted(model.tally.counts.ok),
                fail: counted(model.tally.counts.fail),
                info: counted(model.tally.counts.info),
            },
            faults: FaultCounts {
                total: model.faults.total,
                observed: model.faults.observed,
                healed: model.faults.healed,
            },
            checkers: model
                .checks
                .iter()
                .map(|check| CheckerSummary {
                    name: check.name.clone(),
                    verdict: check.verdict,
                    summary: check.summary.clone(),
                    witnesses: check
                        .witnesses
                        .iter()
                        .map(|witness| format!("#{}", witness.anchor))
                        .collect(),
                })
                .collect(),
            signatures: model.signatures.clone(),
            what_happened: model
                .sentences
                .iter()
                .map(|sentence| format!("{} {}", sentence.lead, sentence.text))
                .collect(),
            alarms: model
                .alarms
                .iter()
                .map(|alarm| format!("{} {}", alarm.word, alarm.text))
                .collect(),
            commands: model
                .commands
                .iter()
                .map(|command| (command.verb.to_owned(), command.line.clone()))
                .collect(),
        }
    }
}
