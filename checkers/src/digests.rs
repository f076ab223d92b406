//! `digests`: at rest, all members have the same value of each digest that the system names, such as a checksum.
//!
//! Values that differ are invalid once none has changed for the settle time. Before that, a member may merely lag, so
//! the verdict is unknown. It is also unknown if a running member gave no value.

use std::collections::BTreeMap;

use harness_core::{
    facts::WitnessFacts,
    history::History,
    meta::{
        Meta,
        record::{DigestReadings, Measurements},
    },
    verdict::{Budget, CheckInput, CheckResult, Checker, Verdict, Witness},
};
use serde::Deserialize;
use serde_json::Value;

use crate::{
    descriptor::{CheckerInfo, option_names, parse_options},
    replicas,
    selftest::family::{Bug, Family, Judge, SimulatedRun},
    verify::{Verification, Verifier},
    words,
};

pub const NAME: &str = "digests";
const DIFFER: &str = "digests-differ";

pub(crate) const CHECKER: CheckerInfo = CheckerInfo {
    name: NAME,
    about: "all members have the same checksums at the end",
    aliases: Vec::new,
    options: option_names::<Digests>,
    models: Vec::new,
    make: |_, options| Ok(Box::new(parse_options::<Digests>(options)?)),
    verifier: Verifier::WithFacts(verify),
    planted: || vec![planted()],
};

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields)]
struct Digests {}

impl Checker for Digests {
    fn name(&self) -> &str {
        NAME
    }

    fn check(&self, input: &CheckInput<'_>, _budget: &dyn Budget) -> CheckResult {
        let digests = Measurements::of(input.meta).digests;
        if digests.is_empty() {
            return CheckResult::new(NAME, Verdict::NotApplicable, "the run stored no digests");
        }
        let count = words::plural(digests.len(), "digest", "digests");
        let mut result = CheckResult::new(
            NAME,
            Verdict::Valid,
            format!("the members agree on {count}"),
        );
        for (name, readings) in &digests {
            judge(name, readings, input.meta, &mut result);
        }
        words::finish(result)
    }
}

fn judge(name: &str, readings: &DigestReadings, meta: &Meta, result: &mut CheckResult) {
    result.looked_at += readings.values.len() as u64;
    for (node, error) in &readings.errors {
        let text = format!(
            "{name} of {node} was not read: {}",
            words::excerpt(error.as_bytes())
        );
        words::left_out(result, "not-read", text);
    }
    let mut holders: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for (node, value) in &readings.values {
        holders.entry(value).or_default().push(node);
    }
    if holders.len() < 2 {
        return;
    }
    if !readings.has_settled {
        let text = format!("{name} differed between the members, and was still changing");
        return words::left_out(result, "not-compared", text);
    }
    let versions = holders.iter().map(|(value, nodes)| {
        format!(
            "{} on {}",
            words::excerpt(value.as_bytes()),
            nodes.join(", ")
        )
    });
    let story = format!(
        "After the settle time, {name} was {}.",
        Vec::from_iter(versions).join("; ")
    );
    let title = format!("The members disagree on {name}.");
    let nodes = readings.values.keys().cloned().collect();
    let mut facts = WitnessFacts::default();
    facts.subject = Some(name.to_owned());
    facts.detail = Some(name.to_owned());
    result.add_witness(replicas::witness(meta, DIFFER, &title, story, nodes), facts);
    result.verdict = Verdict::Invalid;
    result.summary = format!("the members disagree on {name}");
}

fn verify(
    _options: &Value,
    input: &CheckInput<'_>,
    witness: &Witness,
    facts: &WitnessFacts,
) -> Verification {
    let digests = Measurements::of(input.meta).digests;
    let readings = facts.subject.as_ref().and_then(|name| digests.get(name));
    let is_proved = readings.is_some_and(|readings| {
        let values = witness
            .nodes
            .iter()
            .filter_map(|node| readings.values.get(node));
        readings.has_settled && values.clone().min() != values.max()
    });
    Verification::of(is_proved, "these members had no different values at rest")
}

fn planted() -> Family {
    Family {
        name: NAME,
        judge_all: None,
        judges: vec![Judge::new(NAME)],
        bugs: vec![Bug::new("changed-checksum").found_by(NAME, &[DIFFER])],
        make: Box::new(|seed, bug| {
            let members = 2 + seed % 4;
            let value_of = |member| {
                let is_changed = bug.is_some() && member == seed % members;
                (
                    format!("n{}", member + 1),
                    (seed ^ u64::from(is_changed)).to_string(),
                )
            };
            let readings = DigestReadings {
                values: (0..members).map(value_of).collect(),
                errors: BTreeMap::new(),
                has_settled: true,
            };
            let mut meta = Meta::default();
            Measurements::update(&mut meta, |measured| {
                measured.digests.insert("checksum".to_owned(), readings);
            });
            Some(SimulatedRun::of_history(History::default(), meta))
        }),
    }
}
