//! Simulated ledgers for the selftest.

use harness_core::{
    fault::{FaultRecord, Intent, LedgerLine, LedgerStep, NEVER_FIRED, fold},
    history::History,
    meta::Meta,
    seed::Seed,
};
use rand::{Rng, seq::IndexedRandom};
use rand_chacha::ChaCha8Rng;

use crate::selftest::family::{Bug, Family, Judge, SimulatedRun};

const KINDS: [&str; 6] = ["partition", "kill", "pause", "stop", "slow", "clock-skew"];
/// Interval between faults.
const EVERY_NS: u64 = 5_000_000_000;
const DURATION_NS: u64 = 2_000_000_000;

/// A fault that was injected, observed and healed.
fn fault(id: u32, kind: &str) -> FaultRecord {
    let intended_ns = u64::from(id) * EVERY_NS;
    FaultRecord {
        id,
        kind: kind.to_owned(),
        label: format!("{kind} n1"),
        nodes: vec!["n1".to_owned()],
        planned: Some(id),
        intended_ns,
        asked_ns: Some(intended_ns + 1),
        observed_ns: Some(intended_ns + 2),
        heal_asked_ns: Some(intended_ns + DURATION_NS),
        healed_ns: Some(intended_ns + DURATION_NS + 1),
        ..FaultRecord::default()
    }
}

/// A fault that was not observed. Another of its kind provides the coverage.
fn failed(rng: &mut ChaCha8Rng, id: u32, kind: &str) -> FaultRecord {
    FaultRecord {
        observed_ns: None,
        self_healed: rng.random_bool(0.5),
        ..fault(id, kind)
    }
}

/// Turns it into a fault whose effect ended before the heal, as when a service corrects a skewed clock.
fn lapse(fault: &mut FaultRecord) {
    let steps = [
        LedgerStep::Intend(Intent {
            kind: fault.kind.clone(),
            label: fault.label.clone(),
            nodes: fault.nodes.clone(),
            planned: fault.planned,
            ..Intent::default()
        }),
        LedgerStep::Asked,
        LedgerStep::Observed {
            evidence: Vec::new(),
        },
        LedgerStep::NotObserved {
            reason: "its effect ended before the heal".to_owned(),
        },
        LedgerStep::HealAsked,
        LedgerStep::Healed {
            evidence: Vec::new(),
        },
    ];
    let lines = steps.map(|step| LedgerLine {
        fault: fault.id,
        time_ns: fault.intended_ns,
        wall_ns: 0,
        step,
    });
    *fault = fold(&lines).remove(0);
}

/// Runs in which each requested kind of fault was observed and healed at least once.
/// Each bug affects one kind, and is numbered by its index in `names`.
pub(super) fn family() -> Family {
    let names = [
        "not-injected",
        "not-seen",
        "not-healed",
        "self-healed",
        "never-fired",
        "held-no-more",
    ];
    Family {
        name: "faults",
        judge_all: None,
        judges: vec![Judge::new("faults")],
        bugs: names
            .map(|name| Bug::new(name).found_by("faults", &["not-covered"]))
            .into(),
        make: Box::new(|seed, bug| {
            let mut rng = Seed(seed).stream("selftest faults").draw(0);
            let count = rng.random_range(1..=KINDS.len());
            let kinds: Vec<&str> = KINDS.choose_multiple(&mut rng, count).copied().collect();
            let broken = *kinds.choose(&mut rng)?;
            let mut faults: Vec<FaultRecord> = Vec::new();
            for kind in &kinds {
                let good = rng.random_range(1..3);
                let bad = rng.random_range(0..2);
                for index in 0..good + bad {
                    let id = faults.len() as u32 + 1;
                    let one = if index < good {
                        fault(id, kind)
                    } else {
                        failed(&mut rng, id, kind)
                    };
                    faults.push(one);
                }
            }
            let all = |faults: &mut Vec<FaultRecord>, harm: fn(&mut FaultRecord)| {
                let of_kind = faults.iter_mut().filter(|fault| fault.kind == broken);
                of_kind.for_each(harm);
            };
            match bug {
                Some(0) => faults.retain(|fault| fault.kind != broken),
                Some(1) => all(&mut faults, |fault| fault.observed_ns = None),
                Some(2) => all(&mut faults, |fault| fault.healed_ns = None),
                Some(3) => all(&mut faults, |fault| fault.self_healed = true),
                Some(5) => all(&mut faults, lapse),
                Some(_) => faults.push(FaultRecord {
                    asked_ns: None,
                    observed_ns: None,
                    heal_asked_ns: None,
                    healed_ns: None,
                    nodes: Vec::new(),
                    problems: vec![format!("{NEVER_FIRED}: no node joined")],
                    ..fault(faults.len() as u32 + 1, broken)
                }),
                None => {}
            }
            let meta = Meta {
                nemesis: kinds.into_iter().map(str::to_owned).collect(),
                ..Meta::default()
            };
            Some(SimulatedRun {
                faults,
                ..SimulatedRun::of_history(History::default(), meta)
            })
        }),
    }
}
