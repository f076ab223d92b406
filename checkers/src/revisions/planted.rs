//! Simulated revisions for the selftest. In each round, all processes have an operation open at once.

use harness_core::{history, meta::Meta, seed::Seed};
use rand::{Rng, seq::SliceRandom};
use serde_json::json;

use super::{AnsweredRevision, FILE, NAME, REUSED, WENT_BACK};
use crate::selftest::family::{Bug, Family, Judge, SimulatedRun};

const ROUNDS: u64 = 8;
const STALE_READ: usize = 0;
const SHARED_REVISION: usize = 1;

pub(super) fn family() -> Family {
    Family {
        name: NAME,
        judge_all: None,
        judges: vec![Judge::new(NAME)],
        bugs: vec![
            Bug::new("old-revision").found_by(NAME, &[WENT_BACK]),
            Bug::new("shared-revision").found_by(NAME, &[REUSED]),
        ],
        make: Box::new(simulate),
    }
}

fn simulate(seed: u64, bug: Option<usize>) -> Option<SimulatedRun> {
    let mut rng = Seed(seed).stream("selftest revisions").draw(0);
    let round_of_bug = rng.random_range(1..ROUNDS);
    let (mut events, mut lines, mut revision) = (Vec::new(), String::new(), 1);
    for round in 0..ROUNDS {
        let (bug, before, at_ns) = (
            bug.filter(|_| round == round_of_bug),
            revision,
            10 * round + 1,
        );
        let mut processes = [0, 1, 2];
        for (event_type, time_ns) in [("invoke", at_ns - 1), ("ok", at_ns + 1)] {
            for process in processes {
                let f = if process == 0 { "read" } else { "write" };
                let index = events.len();
                let event = json!({"index": index, "time_ns": time_ns, "process": process, "type": event_type, "f": f, "value": 0});
                events.push(serde_json::from_value(event).ok()?);
            }
        }
        processes.shuffle(&mut rng);
        for process in processes {
            let wrote = process > 0;
            revision += u64::from(wrote) * rng.random_range(1..3);
            let revision = match bug {
                Some(STALE_READ) if !wrote => before - 1,
                Some(SHARED_REVISION) if wrote => before + 1,
                _ => revision,
            };
            let line = AnsweredRevision {
                process,
                at_ns,
                revision,
                wrote,
            };
            lines += &format!("{}\n", json!(line));
        }
    }
    let mut run = SimulatedRun::of_history(history::pair(events).ok()?, Meta::default());
    run.logs.push((FILE.to_owned(), lines));
    Some(run)
}
