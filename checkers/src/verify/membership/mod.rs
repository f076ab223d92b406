//! Verifies witnesses of membership invariants against the recorded views, operations and faults.
//!
//! A witness about quiescence is checked at its end time: the cluster must have been undisturbed for the
//! settle time, and the relevant sources must show the claim. Other witnesses name operations, or views by
//! node and time.

mod lists;
mod quiet;
mod record;
mod repairs;
mod tried;
mod world;

use harness_core::{
    facts::WitnessFacts,
    history::{Operation, Outcome},
    verdict::{CheckInput, CheckResult, Witness},
};

use super::Verification;
use world::{RunFacts, VerifiedChange};

/// Dispatches on the witness's kind, so it works for one invariant or for all together.
pub(crate) fn witnesses(input: &CheckInput<'_>, result: &CheckResult) -> Vec<Verification> {
    let world = &RunFacts::new(input);
    let claims = result.witnesses_with_facts(input.meta).into_iter();
    claims
        .map(|(witness, facts)| {
            verify_claim(&WitnessClaim {
                world,
                witness,
                facts,
            })
        })
        .collect()
}

fn verify_claim(claim: &WitnessClaim<'_, '_>) -> Verification {
    match claim.witness.kind.as_str() {
        "half-a-member"
        | "ghost"
        | "lost"
        | "pending"
        | "roles-differ"
        | "voter-count"
        | "mixed-identity"
        | "shown-offline"
        | "joined-and-gone"
        | "remains-of-a-join"
        | "half-a-join"
        | "removed-and-there"
        | "harmed-by-a-refused-remove"
        | "half-a-remove" => quiet::witness(claim),
        "resurrected" => record::resurrected(claim),
        "quorum-given-away" => record::quorum(claim),
        "leader-without-a-vote" => record::leader(claim),
        "two-leaders" | "many-changes" | "two-configurations" => record::contradicting_views(claim),
        "not-unique" => record::not_unique(claim),
        "never-converged" => record::never_converged(claim),
        "token-used-twice" => tried::token(claim),
        "no-legal-order" => lists::order(claim),
        "still-inside" => tried::inside(claim),
        "no-progress" => tried::no_progress(claim),
        "wrote-alone" => tried::wrote_alone(claim),
        "change-refused" => repairs::refused(claim),
        "way-out-refused" => repairs::way_out(claim),
        "not-restored" => tried::not_restored(claim),
        "hung" => tried::hung(claim),
        other => Verification::NotTried(format!("{other} is unknown to the verifier")),
    }
}

/// A witness, and what is known of its run.
struct WitnessClaim<'w, 'a> {
    world: &'w RunFacts<'a>,
    witness: &'w Witness,
    facts: WitnessFacts,
}

impl<'a> WitnessClaim<'_, 'a> {
    /// The operations that it names.
    fn operations(&self) -> Vec<&'a Operation> {
        let all = &self.world.input.history.operations;
        let named = self.witness.operations.iter();
        named
            .filter_map(|index| all.iter().find(|operation| operation.index == *index))
            .collect()
    }

    /// The join or remove that it names first.
    fn change(&self) -> Option<VerifiedChange<'a>> {
        let first = self.witness.operations.first()?;
        let mut deeds = self.world.changes.iter();
        deeds.find(|deed| deed.operation.index == *first).copied()
    }

    fn within(&self, start_ns: u64, end_ns: u64) -> bool {
        self.witness.start_ns <= start_ns && end_ns <= self.witness.end_ns
    }
}

/// The kind of an operation's error.
fn error(operation: &Operation) -> &str {
    let error = operation.error.as_ref();
    error.map_or("", |error| &error.kind)
}

/// Whether a fact, whose end may be cut off, stands for this name.
fn is_meant(name: &str, fact: Option<&str>) -> bool {
    let start = fact.and_then(|fact| fact.strip_suffix('…'));
    fact == Some(name) || start.is_some_and(|start| name.starts_with(start))
}

fn is_ok(operation: &Operation) -> bool {
    operation.outcome == Outcome::Ok
}

fn refuted(why: &str) -> Verification {
    Verification::Refuted(why.to_owned())
}

const NO_OPERATIONS: &str = "it names no operation of the history";
