//! `scenario run --base`: tries on a change and on its base, until the counts give an answer.

use harness_core::{
    campaign::{
        comparison::{Base, Comparison},
        lines::ChangedLines,
    },
    exit::Exit,
};
use harness_run::{scenario::outcome::Reproduction, shrink::search::Recurrence};

pub use super::evidence::OtherFailure;
use super::{EndedTry, ScenarioTries, SignedTry, TryOptions, evidence::TryEvidence};
use crate::{
    changed_lines,
    failure::Failure,
    observer,
    paired::{SIDES, Side, round_of_turn},
    pool::{ChildEnd, Labs, Pool, series::Series},
    request::RunRequest,
};

/// How much of a try's reason is shown while the tries go on; the result has all of it.
const REASON_CHARS: usize = 400;

#[non_exhaustive]
pub struct ComparedTries {
    pub comparison: Comparison,
    /// The signatures that only tries with the change have, beside the scenario's failure.
    pub other_failures: Vec<OtherFailure>,
    pub on_change: Vec<EndedTry>,
    pub on_base: Vec<EndedTry>,
    pub exit: Exit,
    /// The changed lines, with the tries that reached each.
    pub lines: Option<ChangedLines>,
}

/// The series of tries, which alternates between the base and the change.
struct Turns<'a> {
    scenario: &'a ScenarioTries,
    base: &'a Base,
    /// The user's limit on the tries of each side.
    most: Option<usize>,
    /// Whether each slot has a lab of its own, which is replaced if a try leaves a fault in it.
    has_own_labs: bool,
    evidence: TryEvidence,
    lines: Option<ChangedLines>,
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
        evidence: TryEvidence::default(),
        lines: base.lines.clone(),
        on_change: Vec::new(),
        on_base: Vec::new(),
    };
    pool.run_series(&mut turns, None)?;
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
        lines: turns.lines,
    })
}

impl Series for Turns<'_> {
    type Key = usize;

    fn next(&mut self, running: &[&usize]) -> Option<(usize, RunRequest)> {
        let tries = self.evidence.tries();
        let turn = tries.next_turn(&Vec::from_iter(running.iter().map(|turn| **turn)));
        let turns = self.most.map_or(tries.turns(), |most| SIDES * most);
        let has_answer = self.evidence.exit() != Exit::Unknown;
        if has_answer || turn >= turns {
            return None;
        }
        let request = self.scenario.request(round_of_turn(turn));
        Some(match Side::of_turn(turn) {
            Side::Base => (turn, request.on_base(self.base)),
            Side::Change => (turn, request.watching_lines(self.base)),
        })
    }

    fn record(&mut self, turn: usize, end: ChildEnd) -> Result<(), Failure> {
        let child = &end.finished;
        let side = Side::of_turn(turn);
        let has_spoilt_lab = child.exit == Exit::LabDirty && !self.has_own_labs;
        // In both cases every further try would fail too.
        if child.exit == Exit::Usage || has_spoilt_lab {
            return Err(Failure {
                exit: child.exit,
                message: format!("on {}: {}", side.words(), child.error),
            });
        }
        if child.was_cut {
            return Ok(());
        }
        if let Some(lines) = &mut self.lines {
            changed_lines::count_run(lines, child.folder.as_deref(), child.exit);
        }
        let SignedTry { ended, signatures } = self.scenario.judge_child(round_of_turn(turn), &end);
        let outcome = match ended.end.outcome {
            Reproduction::Reproduced => Recurrence::Reproduced,
            Reproduction::NotReproduced => Recurrence::Missed,
            _ => Recurrence::Undecided,
        };
        show_try(turn, &ended);
        self.evidence.record(turn, outcome, signatures);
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

fn show_try(turn: usize, ended: &EndedTry) {
    let mut text = format!(
        "try {} on {}: {}\n{:.REASON_CHARS$}",
        round_of_turn(turn) + 1,
        Side::of_turn(turn).words(),
        ended.end.outcome,
        ended.end.why
    );
    if let Some(folder) = &ended.folder {
        text += &format!("\n{}", folder.display());
    }
    observer::note(&text);
}
