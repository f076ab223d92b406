//! The independent verifier: it confirms the witnesses of checkers that are right, and refutes made-up ones.

use std::fs;

use crate::common::judge;
use harness_checkers::{
    generate::{self, GeneratedWorkload, Parameters, Plant},
    registry::{self, verify},
    verify::Verification,
};
use harness_core::{
    format::{self, Format},
    history::{History, Outcome, pair},
    meta::Meta,
    seed::Seed,
    verdict::{CheckInput, CheckResult, Verdict},
};
use serde_json::{Value, json};

fn judged(name: &str, options: &Value, history: &History, meta: &Meta) -> CheckResult {
    judge(&*registry::checker(name, options).unwrap(), history, meta)
}

#[test]
fn planted_anomalies_are_confirmed_and_what_was_not_planted_is_refuted() {
    let table = [
        (
            GeneratedWorkload::Register,
            Plant::StaleRead,
            "linearizable",
            json!({"model": "register"}),
        ),
        (
            GeneratedWorkload::Register,
            Plant::LostWrite,
            "linearizable",
            json!({"model": "register"}),
        ),
        (
            GeneratedWorkload::CasRegister,
            Plant::StaleRead,
            "linearizable",
            json!({}),
        ),
        (
            GeneratedWorkload::CasRegister,
            Plant::LostWrite,
            "linearizable",
            json!({}),
        ),
        (
            GeneratedWorkload::Set,
            Plant::LostElement,
            "set-full",
            json!({}),
        ),
        (
            GeneratedWorkload::Set,
            Plant::DuplicateElement,
            "set-full",
            json!({}),
        ),
        (
            GeneratedWorkload::Bank,
            Plant::BrokenTotal,
            "bank",
            json!({}),
        ),
    ];
    for (workload, plant, name, options) in table {
        let (mut confirmed, mut refuted) = (0, 0);
        for seed in 0..20 {
            let parameters = Parameters {
                seed: Seed(seed),
                plant: Some(plant),
                keys: 3,
                ..Parameters::new(workload, 150)
            };
            let history = pair(generate::collect(&parameters).unwrap()).unwrap();
            let meta = Meta {
                workload_options: generate::workload_options(&parameters),
                ..Meta::default()
            };
            let result = judged(name, &options, &history, &meta);
            if result.verdict != Verdict::Invalid {
                continue;
            }
            let found = verify(&options, &CheckInput::of_history(&history, &meta), &result);
            assert_eq!(found.len(), result.witnesses.len());
            for (finding, witness) in found.iter().zip(&result.witnesses) {
                assert_eq!(
                    *finding,
                    Verification::Confirmed,
                    "{plant:?} seed {seed}: {}",
                    witness.story
                );
                confirmed += 1;
            }
            // Blame other, correct operations of the same kind.
            for other in &history.operations {
                let mut lie = result.clone();
                lie.witnesses.truncate(1);
                let witness = &mut lie.witnesses[0];
                let culprit = witness.culprits[0];
                let guilty = history
                    .operations
                    .iter()
                    .find(|one| one.index == culprit)
                    .unwrap();
                let innocent = other.f == guilty.f
                    && other.outcome == Outcome::Ok
                    && !result
                        .witnesses
                        .iter()
                        .any(|reported| reported.operations.contains(&other.index));
                if !innocent || witness.kind == "not-linearizable" || witness.kind == "lost" {
                    continue;
                }
                witness.culprits = vec![other.index];
                witness.operations.retain(|index| *index != culprit);
                witness.operations.push(other.index);
                let findings = verify(&options, &CheckInput::of_history(&history, &meta), &lie);
                refuted += u32::from(matches!(findings[0], Verification::Refuted(_)));
            }
        }
        assert!(confirmed >= 10, "{plant:?}: {confirmed} confirmed");
        assert!(
            refuted >= 10 || plant == Plant::LostElement,
            "{plant:?}: {refuted} refuted"
        );
    }
}

#[test]
fn a_witness_that_names_nothing_is_refuted() {
    let parameters = Parameters {
        plant: Some(Plant::StaleRead),
        ..Parameters::new(GeneratedWorkload::Register, 200)
    };
    let history = pair(generate::collect(&parameters).unwrap()).unwrap();
    let (options, meta) = (json!({"model": "register"}), Meta::default());
    let mut result = judged("linearizable", &options, &history, &meta);
    for culprits in [vec![], vec![999_999]] {
        result.witnesses[0].culprits = culprits;
        let findings = verify(&options, &CheckInput::of_history(&history, &meta), &result);
        assert!(
            matches!(findings[0], Verification::Refuted(_)),
            "{findings:?}"
        );
    }
}

#[test]
#[ignore = "needs HARNESS_CORPORA"]
fn witnesses_of_the_corpora_are_confirmed() {
    let corpora = crate::common::corpora();
    let knossos = json!({"keyed": "no", "initial": 0, "null_matches_any": true});
    let folders = [
        ("porcupine/etcd", "linearizable", json!({"keyed": "no"})),
        (
            "porcupine/kv",
            "linearizable",
            json!({"model": "key-value"}),
        ),
        ("knossos/data/cas-register/bad", "linearizable", knossos),
        (
            "knossos/data/mutex/bad",
            "linearizable",
            json!({"model": "mutex"}),
        ),
    ];
    let (mut confirmed, mut not_tried) = (0, 0);
    for (folder, name, options) in folders {
        let Ok(files) = fs::read_dir(corpora.join(folder)) else {
            continue;
        };
        for path in files
            .map(|file| file.unwrap().path())
            .filter(|path| path.is_file())
        {
            let bytes = fs::read(&path).unwrap();
            let Ok(history) = format::read(&bytes, Format::detect(&bytes)) else {
                continue;
            };
            let meta = Meta::default();
            let result = judged(name, &options, &history, &meta);
            for finding in verify(&options, &CheckInput::of_history(&history, &meta), &result) {
                match finding {
                    Verification::Confirmed => confirmed += 1,
                    Verification::NotTried(_) => not_tried += 1,
                    Verification::Refuted(why) => {
                        panic!("{}: {why}: {:?}", path.display(), result.witnesses)
                    }
                }
            }
        }
    }
    println!("{confirmed} confirmed, {not_tried} too long to try");
    assert!(confirmed >= 30);
}
