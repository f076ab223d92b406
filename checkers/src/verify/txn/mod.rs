//! Verifies transaction witnesses directly from the definitions.
//!
//! - It shares no columns, version orders or graphs with the checkers.
//! - It derives each edge's kind again and ignores the witness's text.
//! - A claim without a definition is never confirmed.
//!
//! An edge may be in the transitive closure: if T2 wrote any later version than T1, a path of ww edges leads
//! from T1 to T2, and inserting it does not change the class of the cycle.

mod answers;
mod appends;
mod cycle;
mod facts;
mod order;
mod single;
mod visibility;
mod weak;

use harness_core::verdict::{CheckInput, CheckResult, Witness};
use serde_json::Value;

use super::Verification;
use facts::{FactShape, TxnFacts};

/// The largest history for visibility checks, which take quadratic time.
const WEAK_LIMIT_TRANSACTIONS: usize = 2_000;

/// The definitions that a witness is checked against.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Definitions {
    Adya,
    BiswasEnea,
}

pub(crate) fn lists(
    options: &Value,
    input: &CheckInput<'_>,
    result: &CheckResult,
) -> Vec<Verification> {
    witnesses(FactShape::Lists, Definitions::Adya, options, input, result)
}

pub(crate) fn registers(
    options: &Value,
    input: &CheckInput<'_>,
    result: &CheckResult,
) -> Vec<Verification> {
    witnesses(
        FactShape::Registers,
        Definitions::Adya,
        options,
        input,
        result,
    )
}

pub(crate) fn weak_isolation(
    options: &Value,
    input: &CheckInput<'_>,
    result: &CheckResult,
) -> Vec<Verification> {
    witnesses(
        FactShape::Registers,
        Definitions::BiswasEnea,
        options,
        input,
        result,
    )
}

fn witnesses(
    shape: FactShape,
    definitions: Definitions,
    options: &Value,
    input: &CheckInput<'_>,
    result: &CheckResult,
) -> Vec<Verification> {
    let weak = definitions == Definitions::BiswasEnea;
    let mut facts = TxnFacts::new(input.history, shape);
    if shape == FactShape::Registers {
        // In runs of the harness, registers start as null.
        let nothing = (input.meta.started_wall_ns > 0).then_some(&Value::Null);
        facts.find_initial(options.get("initial").or(nothing));
    }
    let large = facts.txns.len() > WEAK_LIMIT_TRANSACTIONS;
    let too_many =
        || Verification::NotTried(format!("more than {WEAK_LIMIT_TRANSACTIONS} transactions"));
    if weak && large {
        return vec![too_many(); result.witnesses.len()];
    }
    let model = result.figures.get("model").and_then(Value::as_str);
    let one = |witness: &Witness| {
        if witness.operations.is_empty() {
            return Verification::Refuted("it names no operation of the history".to_owned());
        }
        if large && shape == FactShape::Registers && visibility::is_visibility(witness) {
            return too_many();
        }
        let verified = if weak {
            weak::verify(&facts, model.unwrap_or_default(), witness)
        } else if order::is_order(witness) {
            let verified = match shape {
                FactShape::Lists => appends::verify(&facts, witness),
                FactShape::Registers => order::verify(&facts, witness),
            };
            match verified {
                Ok(false) => {
                    return Verification::NotTried(format!(
                        "{} with too many transactions or orders",
                        witness.kind
                    ));
                }
                verified => verified,
            }
        } else if visibility::is_visibility(witness) {
            visibility::verify(&facts, witness)
        } else {
            single::verify(&facts, witness).unwrap_or_else(|| cycle::verify(&facts, witness))
        };
        match verified {
            Ok(true) => Verification::Confirmed,
            Ok(false) => Verification::NotTried(format!("{} without its edges", witness.kind)),
            Err(detail) => Verification::Refuted(detail),
        }
    };
    result.witnesses.iter().map(one).collect()
}
