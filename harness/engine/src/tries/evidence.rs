//! What the tries of a scenario on a change and on its base allow one to say.
//!
//! The scenario's failure can be absent because it was fixed, or because something else goes wrong first. So "fixed"
//! also needs that the change has no signature which the base lacks, and that its tries are judged about as often.

use std::{collections::BTreeMap, fmt};

use harness_core::{
    campaign::comparison::{Answer, Comparison},
    exit::Exit,
    signature::Signature,
};
use harness_run::shrink::search::Recurrence;
use serde::Serialize;

use crate::paired::{Level, PairedTries, Side};

/// For each undecided try that the change has more than the base, "fixed" needs this many decided tries. An undecided
/// try may be a failure in disguise, so such tries must stay a small share.
const DECIDED_PER_UNDECIDED: usize = 4;

/// A signature that no try on the base has.
#[derive(Debug, Serialize)]
#[non_exhaustive]
pub struct OtherFailure {
    pub signature: Signature,
    pub comparison: Comparison,
}

impl fmt::Display for OtherFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Signature { id, words, .. } = &self.signature;
        write!(f, "{id} {words}; {}", self.comparison)
    }
}

struct Turn {
    number: usize,
    outcome: Recurrence,
    signatures: Vec<Signature>,
}

#[derive(Default)]
pub(super) struct TryEvidence {
    tries: PairedTries,
    turns: Vec<Turn>,
}

impl TryEvidence {
    pub fn record(&mut self, turn: usize, outcome: Recurrence, signatures: Vec<Signature>) {
        self.tries.record(turn, outcome);
        self.turns.push(Turn {
            number: turn,
            outcome,
            signatures,
        });
    }

    pub fn tries(&self) -> &PairedTries {
        &self.tries
    }

    fn on(&self, side: Side) -> impl Iterator<Item = &Turn> {
        self.turns
            .iter()
            .filter(move |turn| Side::of_turn(turn.number) == side)
    }

    /// The same tries, judged by whether they have this signature. An undecided try counts only if it has it.
    fn tries_of(&self, id: &str) -> PairedTries {
        let mut tries = PairedTries::default();
        for turn in &self.turns {
            let has_it = turn.signatures.iter().any(|signature| signature.id == id);
            let outcome = match turn.outcome {
                _ if has_it => Recurrence::Reproduced,
                Recurrence::Undecided => Recurrence::Undecided,
                _ => Recurrence::Missed,
            };
            tries.record(turn.number, outcome);
        }
        tries
    }

    /// The signatures of a try that reproduced the scenario are taken for the scenario's own.
    pub fn other_failures(&self) -> Vec<OtherFailure> {
        let mut by_id = BTreeMap::new();
        for turn in self.on(Side::Change) {
            if turn.outcome != Recurrence::Reproduced {
                by_id.extend(turn.signatures.iter().map(|one| (one.id.as_str(), one)));
            }
        }
        let only_with_change = by_id.into_iter().filter_map(|(id, signature)| {
            let comparison = self.tries_of(id).compare(Level::alone(false));
            (comparison.base.seen == 0).then(|| OtherFailure {
                signature: signature.clone(),
                comparison,
            })
        });
        only_with_change.collect()
    }

    /// Compares the two sides by the scenario's own failure.
    pub fn comparison(&self) -> Comparison {
        let comparison = self.tries.compare_scenario();
        if comparison.answer == Answer::Fixed && self.may_hide_failure() {
            return comparison.undecided();
        }
        comparison
    }

    /// Whether the tries with the change may lack the scenario's failure only because something else goes wrong.
    fn may_hide_failure(&self) -> bool {
        let undecided = |side| self.tries.undecided(side);
        let excess = undecided(Side::Change).saturating_sub(undecided(Side::Base));
        let decided = self.tries.rate(Side::Change).tries;
        decided < excess * DECIDED_PER_UNDECIDED || !self.other_failures().is_empty()
    }

    /// `Unknown` while further tries can change the answer.
    pub fn exit(&self) -> Exit {
        let is_introduced = |other: &OtherFailure| other.comparison.answer == Answer::Introduced;
        match self.comparison().answer {
            Answer::Fixed => Exit::Valid,
            Answer::Undecided if !self.other_failures().iter().any(is_introduced) => Exit::Unknown,
            _ => Exit::Invalid,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each word is a try, on the base and with the change in turns: `x` reproduced, `.` not reproduced or `?`
    /// undecided, followed by a letter for each of its signatures.
    fn evidence(turns: &str) -> TryEvidence {
        let mut evidence = TryEvidence::default();
        for (turn, word) in turns.split_whitespace().enumerate() {
            let (mark, ids) = word.split_at(1);
            let outcome = match mark {
                "x" => Recurrence::Reproduced,
                "." => Recurrence::Missed,
                _ => Recurrence::Undecided,
            };
            let signatures = ids.chars().map(|id| Signature {
                id: id.to_string(),
                ..Signature::default()
            });
            evidence.record(turn, outcome, signatures.collect());
        }
        evidence
    }

    #[test]
    fn a_change_is_fixed_only_if_nothing_else_can_hide_the_failure() {
        let fixed = (Answer::Fixed, Exit::Valid);
        let undecided = (Answer::Undecided, Exit::Unknown);
        let replaced = (Answer::Undecided, Exit::Invalid);
        let clean = "xa . ".repeat(5);
        for (turns, expected) in [
            (clean.clone(), fixed),
            ("xa .b ".repeat(5), replaced),
            ("xa ?b ".repeat(5), replaced),
            ("xab .b ".repeat(5), fixed),
            (format!("xa .b {clean}"), undecided),
            (format!("xa ?b {clean}"), undecided),
            (format!("xa .b {clean} xab"), fixed),
            ("xa ? ".repeat(9), undecided),
            (format!("xa ? {clean}"), fixed),
            ("xa ? xa . ".repeat(5), undecided),
            ("? ? xa . ".repeat(5), fixed),
        ] {
            let evidence = evidence(&turns);
            let found = (evidence.comparison().answer, evidence.exit());
            assert_eq!(found, expected, "{turns}");
        }
    }
}
