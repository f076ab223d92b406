//! `scenario run --base`: tries on a change and on its base, until the counts give an answer.

use harness_core::exit::Exit;
use harness_report::campaign::comparison::{Answer, Base, Comparison};
use harness_run::{scenario::outcome::Reproduction, shrink::search::Recurrence};

use super::{EndedTry, ScenarioTries, TryOptions, outcome_of};
use crate::{
    failure::Failure,
    observer,
    paired::{PairedTries, Side},
    pool::{Finished, Labs, Pool, Series},
    request::RunRequest,
};

#[non_exhaustive]
pub struct ComparedTries {
    pub comparison: Comparison,
    pub on_change: Vec<EndedTry>,
    pub on_base: Vec<EndedTry>,
    pub exit: Exit,
}

struct Turns<'a> {
    scenario: &'a ScenarioTries,
    base: &'a Base,
    most: Option<usize>,
    has_own_labs: bool,
    tries: PairedTries,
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
        tries: PairedTries::default(),
        on_change: Vec::new(),
        on_base: Vec::new(),
    };
    pool.drive(&mut turns, None)?;
    let comparison = turns.comparison();
    let exit = match comparison.answer {
        _ if pool.is_interrupted() => Exit::Interrupted,
        Answer::Fixed => Exit::Valid,
        Answer::Undecided => Exit::Unknown,
        _ => Exit::Invalid,
    };
    pool.close()?;
    Ok(ComparedTries {
        comparison,
        on_change: turns.on_change,
        on_base: turns.on_base,
        exit,
    })
}

impl Turns<'_> {
    fn comparison(&self) -> Comparison {
        Comparison::of_scenario(self.tries.rate(Side::Change), self.tries.rate(Side::Base))
    }
}

impl Series for Turns<'_> {
    type Key = usize;

    fn next(&mut self, running: &[&usize]) -> Option<(usize, RunRequest)> {
        let turn = self
            .tries
            .next_turn(&Vec::from_iter(running.iter().map(|turn| **turn)));
        let turns = self.most.map_or(self.tries.turns(), |most| 2 * most);
        let builds = (Side::of_turn(turn) == Side::Base).then_some(self.base.with_file.as_str());
        let request = self
            .scenario
            .request(turn as u64 / 2)
            .with_given("with-file", builds);
        (turn < turns && self.comparison().answer == Answer::Undecided).then_some((turn, request))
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
        self.tries.record(
            turn,
            match end.outcome {
                Reproduction::Reproduced => Recurrence::Reproduced,
                Reproduction::NotReproduced => Recurrence::Missed,
                _ => Recurrence::Undecided,
            },
        );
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
        let ended = if side == Side::Base {
            &mut self.on_base
        } else {
            &mut self.on_change
        };
        let seed = self.scenario.seed(turn as u64 / 2).to_string();
        ended.push(EndedTry {
            column: self.scenario.column.clone(),
            seed,
            folder: child.folder,
            end,
        });
        Ok(())
    }

    fn status(&self, _running: &[&usize]) -> String {
        format!("scenario: {}", self.comparison())
    }
}
