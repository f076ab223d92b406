//! `scenario run --base`: tries on a change and on its base, until the counts give an answer.

use harness_core::exit::Exit;
use harness_report::campaign::comparison::{Base, Comparison};
use harness_run::{scenario::outcome::Reproduction, shrink::search::Recurrence};

pub use super::evidence::OtherFailure;
use super::{EndedTry, ScenarioTries, TryOptions, evidence::Evidence, outcome_of};
use crate::{
    failure::Failure,
    observer,
    paired::Side,
    pool::{Finished, Labs, Pool, Series},
    request::RunRequest,
};

#[non_exhaustive]
pub struct ComparedTries {
    pub comparison: Comparison,
    /// The signatures that only tries with the change have, beside the scenario's failure.
    pub other_failures: Vec<OtherFailure>,
    pub on_change: Vec<EndedTry>,
    pub on_base: Vec<EndedTry>,
    pub exit: Exit,
}

struct Turns<'a> {
    scenario: &'a ScenarioTries,
    base: &'a Base,
    most: Option<usize>,
    has_own_labs: bool,
    evidence: Evidence,
    on_change: Vec<EndedTry>,
    on_base: Vec<EndedTry>,
}

/// Makes at most `most` tries on each side, or else as many as can lead to an answer.
pub fn compare(
    scenario: &ScenarioTries,
    base: &Base,
    most: Option<usize>,
    options: &TryOptions,
) -> Result<ComparedTries, Failure> {
    let labs = Labs::of(false, options.lab.as_deref())?;
    let pool = Pool::open(labs, options.jobs)?;
    let has_own_labs = matches!(labs, Labs::PerSlot { .. });
    let mut turns = Turns {
        scenario,
        base,
        most,
        has_own_labs,
        evidence: Evidence::default(),
        on_change: Vec::new(),
        on_base: Vec::new(),
    };
    pool.drive(&mut turns, None)?;
    let exit = if pool.is_interrupted() {
        Exit::Interrupted
    } else {
        turns.evidence.exit()
    };
    pool.close()?;
    Ok(ComparedTries {
        comparison: turns.evidence.comparison(),
        other_failures: turns.evidence.other_failures(),
        on_change: turns.on_change,
        on_base: turns.on_base,
        exit,
    })
}

impl Series for Turns<'_> {
    type Key = usize;

    fn next(&mut self, running: &[&usize]) -> Option<(usize, RunRequest)> {
        let tries = self.evidence.tries();
        let turn = tries.next_turn(&Vec::from_iter(running.iter().map(|turn| **turn)));
        let turns = self.most.map_or(tries.turns(), |most| 2 * most);
        let builds = (Side::of_turn(turn) == Side::Base).then_some(self.base.with_file.as_str());
        let request = self
            .scenario
            .request(turn as u64 / 2)
            .with_given("with-file", builds);
        (turn < turns && self.evidence.exit() == Exit::Unknown).then_some((turn, request))
    }

    fn record(&mut self, turn: usize, child: Finished) -> Result<(), Failure> {
        let side = Side::of_turn(turn);
        if child.exit == Exit::Usage || (child.exit == Exit::LabDirty && !self.has_own_labs) {
            return Err(Failure {
                exit: child.exit,
                message: format!("on {}: {}", side.words(), child.error),
            });
        }
        if child.was_cut {
            return Ok(());
        }
        let end = child
            .folder
            .as_deref()
            .map_or_else(|| self.scenario.unjudged(child.error), outcome_of);
        let outcome = match end.outcome {
            Reproduction::Reproduced => Recurrence::Reproduced,
            Reproduction::NotReproduced => Recurrence::Missed,
            _ => Recurrence::Undecided,
        };
        let folder = child
            .folder
            .as_ref()
            .map(|folder| format!("\n{}", folder.display()));
        observer::note(&format!(
            "try {} on {}: {}\n{:.400}{}",
            turn / 2 + 1,
            side.words(),
            end.outcome,
            end.why,
            folder.unwrap_or_default()
        ));
        let ended = EndedTry {
            column: self.scenario.column.clone(),
            seed: self.scenario.seed(turn as u64 / 2).to_string(),
            folder: child.folder,
            end,
        };
        self.evidence.record(turn, outcome, ended.signatures());
        match side {
            Side::Base => self.on_base.push(ended),
            Side::Change => self.on_change.push(ended),
        }
        Ok(())
    }

    fn status(&self, _running: &[&usize]) -> String {
        format!("scenario: {}", self.evidence.comparison())
    }
}
