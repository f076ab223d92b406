//! The independent verifier of witnesses: simple, slow, and sharing no code with the searches.
//!
//! It checks each witness against the history, directly from the definitions. A witness is **confirmed** if
//! its operations prove its claim, **refuted** if they do not (a bug in the checker), and **not tried**, with
//! a reason, if the verifier cannot decide it.

pub(crate) mod classics;
pub(crate) mod collections;
pub(crate) mod holdings;
pub(crate) mod keys;
pub(crate) mod linear;
pub(crate) mod lost_writes;
pub(crate) mod membership;
pub(crate) mod nodes;
mod order;
pub(crate) mod procedures;
pub(crate) mod raft;
pub(crate) mod requests;
pub(crate) mod service;
pub(crate) mod spread;
pub(crate) mod stream;
pub(crate) mod txn;
pub(crate) mod wrong;

use harness_core::facts::WitnessFacts;
use harness_core::verdict::{CheckInput, CheckResult, Witness};
use serde_json::Value;

/// The result of verifying one witness.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verification {
    /// It proves what it claims.
    Confirmed,
    /// It does not prove its claim, for this reason.
    Refuted(String),
    /// The verifier cannot decide it, for this reason.
    NotTried(String),
}

/// The released name of [`Verification`].
pub use self::Verification as Finding;

impl Verification {
    pub(crate) fn of(proved: bool, why: &str) -> Self {
        if proved {
            Self::Confirmed
        } else {
            Self::Refuted(why.to_owned())
        }
    }
}

type VerifyWitness = fn(&Value, &CheckInput<'_>, &Witness) -> Verification;

/// How a checker's witnesses are verified. Each function takes the checker's options first.
#[derive(Clone, Copy)]
pub(crate) enum Verifier {
    /// For a checker that reports no witnesses.
    None,
    Each(VerifyWitness),
    WithFacts(fn(&Value, &CheckInput<'_>, &Witness, &WitnessFacts) -> Verification),
    /// For a checker of one object that also accepts `[key, value]` histories: `each` then sees only the
    /// witness's key.
    PerKey {
        has_keys: fn(&Value, &CheckInput<'_>) -> bool,
        each: VerifyWitness,
    },
    /// One call for all witnesses, where they share an analysis of the history.
    All(fn(&Value, &CheckInput<'_>, &CheckResult) -> Vec<Verification>),
}

impl Verifier {
    /// Returns one finding for each witness, in order.
    pub fn verify(
        self,
        options: &Value,
        input: &CheckInput<'_>,
        result: &CheckResult,
    ) -> Vec<Verification> {
        let witnesses = result.witnesses.iter();
        match self {
            Self::None => {
                let why = format!("{} has no verifier", result.checker);
                vec![Verification::NotTried(why); witnesses.len()]
            }
            Self::PerKey { has_keys, each } if has_keys(options, input) => witnesses
                .map(|witness| {
                    let history = &keys::part(input.history, witness);
                    each(options, &CheckInput { history, ..*input }, witness)
                })
                .collect(),
            Self::Each(each) | Self::PerKey { each, .. } => witnesses
                .map(|witness| each(options, input, witness))
                .collect(),
            Self::WithFacts(each) => {
                let claims = result.witnesses_with_facts(input.meta).into_iter();
                Vec::from_iter(claims.map(|(witness, facts)| each(options, input, witness, &facts)))
            }
            Self::All(all) => all(options, input, result),
        }
    }
}
