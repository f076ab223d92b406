//! The checkers `linearizable` and `fifo-queue`.

use serde_json::Value;

use super::{Linearizable, MODELS, Options};
use crate::{
    descriptor::names,
    descriptor::{Alias, CheckerInfo, MakeResult, parse_options, unknown_model},
    generate::{GeneratedWorkload, Plant},
    selftest::{
        family::{Bug, Family, Judge},
        generated,
    },
    verify::{self, Verifier},
};

pub(crate) const LINEARIZABLE: CheckerInfo = CheckerInfo {
    name: "linearizable",
    about: "the operations on each key are linearizable",
    aliases,
    options: names::options::<Options>,
    models: || MODELS.to_vec(),
    make,
    verifier: Verifier::Each(verify::linear::witness),
    planted: planted_bugs,
};

pub(crate) const FIFO_QUEUE: CheckerInfo = CheckerInfo {
    name: "fifo-queue",
    about: "a queue is linearizable: first in, first out",
    aliases: Vec::new,
    options: names::options::<()>,
    models: Vec::new,
    make: |_, _| Ok(Box::new(Linearizable::fifo_queue())),
    verifier: Verifier::Each(verify::linear::queue),
    // Covered by the planted bugs of `total-queue`.
    planted: Vec::new,
};

/// As in elle-cli, a model can be named in place of the checker, unless another checker has that name.
fn aliases() -> Vec<Alias> {
    let is_free = |model: &&str| !matches!(*model, "counter" | "set" | "membership");
    MODELS
        .into_iter()
        .filter(is_free)
        .map(Alias::Model)
        .collect()
}

fn make(_name: &'static str, options: &Value) -> MakeResult {
    let options: Options = parse_options(options)?;
    if !MODELS.contains(&options.model.as_str()) {
        return Err(unknown_model(&options.model, &MODELS));
    }
    Ok(Box::new(Linearizable::new(options)))
}

fn planted_bugs() -> Vec<Family> {
    const PLANTS: &[Plant] = &[Plant::StaleRead, Plant::LostWrite];
    const KINDS: &[&str] = &[
        "stale-read",
        "lost-write",
        "cas-should-have-failed",
        "not-linearizable",
    ];
    let family = |name, model, make| {
        let judges = vec![Judge::with_model(LINEARIZABLE.name, model)];
        let bugs = ["stale-read", "lost-write"]
            .map(|bug| Bug::new(bug).found_by(LINEARIZABLE.name, KINDS));
        Family::of_operations(name, judges, bugs.into(), make)
    };
    let of_model = |model, workload| family(model, model, generated::histories(workload, PLANTS));
    let named = generated::with_named_clients(GeneratedWorkload::Register, PLANTS);
    vec![
        of_model("register", GeneratedWorkload::Register),
        of_model("cas-register", GeneratedWorkload::CasRegister),
        of_model("key-value", GeneratedWorkload::KeyValue),
        family("named-clients", "register", named),
    ]
}
