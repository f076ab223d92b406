//! Tries that have ended, and how often each outcome came.

use std::{fmt, path::PathBuf};

use harness_core::{exit::Exit, rate::Rate};
use harness_run::{
    load::LoadedRun,
    scenario::outcome::{Reproduction, TryOutcome},
    store::RunFolder,
};
use serde::Serialize;
use serde_json::{Value, json};

use super::tries;
use crate::results::{
    known::KnownSignatures,
    signatures::{self, Signature},
};

#[derive(Serialize)]
pub struct EndedTry {
    #[serde(skip)]
    pub column: String,
    pub seed: String,
    /// `None` if the run failed before it was judged.
    pub folder: Option<PathBuf>,
    #[serde(flatten)]
    pub end: TryOutcome,
}

impl EndedTry {
    /// Whether it was judged, and did not reproduce the scenario.
    fn is_miss(&self) -> bool {
        self.end.outcome == Reproduction::NotReproduced
    }

    fn read_signatures(&self) -> Vec<Signature> {
        let load = |folder| LoadedRun::load_without_history(RunFolder::at(folder)).ok();
        let run = self.folder.as_deref().and_then(load);
        run.as_ref().map(signatures::of_run).unwrap_or_default()
    }
}

/// A try, with the signatures that its run had when the try was judged.
#[non_exhaustive]
pub struct SignedTry {
    pub ended: EndedTry,
    /// For a try whose cluster did not form, the signature that stands for that.
    pub signatures: Vec<Signature>,
}

impl SignedTry {
    /// Whether its run has a signature that no known defect explains. If it has any, this reads the run's logs.
    pub fn has_new_failure(&self) -> bool {
        if self.signatures.is_empty() {
            return false;
        }
        let load = |folder| LoadedRun::load_with_logs(RunFolder::at(folder)).ok();
        let run = self.ended.folder.as_deref().and_then(load);
        run.is_some_and(|run| !KnownSignatures::built_in().new_signatures(&run).is_empty())
    }
}

pub struct TryCounts {
    /// Among the decided tries.
    pub rate: Rate,
    false_alarms: usize,
    unknown: usize,
    /// The tries that did not reproduce the scenario, and are invalid all the same.
    other_failures: usize,
}

impl TryCounts {
    /// Counts stored tries. It reads the run of each that did not reproduce the scenario.
    pub fn of(ended: &[&EndedTry]) -> Self {
        let other_failures = ended
            .iter()
            .filter(|one| one.is_miss() && !one.read_signatures().is_empty());
        Self::new(ended, other_failures.count())
    }

    /// Counts tries whose signatures are at hand, and reads nothing.
    pub fn of_signed(signed: &[&SignedTry]) -> Self {
        let ended = Vec::from_iter(signed.iter().map(|one| &one.ended));
        let other_failures = signed
            .iter()
            .filter(|one| one.ended.is_miss() && !one.signatures.is_empty());
        Self::new(&ended, other_failures.count())
    }

    /// How many of the tries either reproduced the scenario or did not.
    pub(crate) fn decided(ended: &[&EndedTry]) -> usize {
        Self::new(ended, 0).rate.tries
    }

    fn new(ended: &[&EndedTry], other_failures: usize) -> Self {
        let count = |outcome| {
            ended
                .iter()
                .filter(|one| one.end.outcome == outcome)
                .count()
        };
        let seen = count(Reproduction::Reproduced);
        Self {
            rate: Rate {
                seen,
                tries: seen + count(Reproduction::NotReproduced),
            },
            false_alarms: count(Reproduction::FalseAlarm),
            unknown: count(Reproduction::Unknown),
            other_failures,
        }
    }

    fn outcome(&self) -> Reproduction {
        match self.rate {
            Rate { tries: 0, .. } => Reproduction::Unknown,
            Rate { seen: 0, .. } => Reproduction::NotReproduced,
            _ => Reproduction::Reproduced,
        }
    }

    /// Merged like verdicts: one undecided try may hide the failure.
    pub fn exit(&self) -> Exit {
        match self.outcome() {
            Reproduction::Reproduced => Exit::Invalid,
            Reproduction::NotReproduced if self.unknown == 0 => Exit::Valid,
            _ => Exit::Unknown,
        }
    }

    pub fn json(&self, ended: &[&EndedTry]) -> Value {
        json!({
            "outcome": self.outcome(), "reproduced": self.rate.seen, "decided": self.rate.tries, "interval": self.rate.interval(),
            "false_alarms": self.false_alarms, "unknown": self.unknown, "other_failures": self.other_failures, "tries": ended,
        })
    }
}

impl fmt::Display for TryCounts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut parts = match self.outcome() {
            Reproduction::Reproduced => vec![format!("reproduced {}", self.rate)],
            Reproduction::NotReproduced => vec![format!(
                "not in {} (0–{:.0} %)",
                tries(self.rate.tries),
                self.rate.interval().1 * 100.0
            )],
            _ => Vec::new(),
        };
        for (count, what) in [
            (self.other_failures, "another failure"),
            (self.false_alarms, "false alarm"),
            (self.unknown, "unknown"),
        ] {
            parts.extend((count > 0).then(|| format!("{what} in {}", tries(count))));
        }
        if parts.is_empty() {
            f.write_str("not tried")
        } else {
            f.write_str(&parts.join(", "))
        }
    }
}
