//! Simulated digests for the selftest.

use harness_core::{
    history::History,
    meta::Meta,
    replica::{Replica, TableDigest},
    seed::Seed,
};
use rand::Rng;

use super::{CORRUPT, DIVERGED, NAME};
use crate::selftest::family::{Bug, Family, Judge, SimulatedRun};

fn replica(index: usize, marker: Option<u64>, content: u64) -> Replica {
    let table = TableDigest {
        row_count: 100,
        sha256: format!("{content:064x}"),
        differing_rows: Vec::new(),
    };
    Replica {
        node: format!("n{}", index + 1),
        marker,
        tables: [("accounts".to_owned(), table)].into(),
        ..Replica::default()
    }
}

/// Equal copies, beside two that may differ: one at an earlier marker and one without a marker.
pub(super) fn family() -> Family {
    Family {
        name: "replicas",
        judge_all: None,
        judges: vec![Judge::new(NAME)],
        bugs: vec![
            Bug::new("changed-row").found_by(NAME, &[DIVERGED]),
            Bug::new("missing-table").found_by(NAME, &[DIVERGED]),
            Bug::new("corrupt-page").found_by(NAME, &[CORRUPT]),
        ],
        make: Box::new(|seed, bug| {
            let mut rng = Seed(seed).stream("selftest replicas").draw(0);
            let (current, content) = (rng.random_range(2..6), rng.random());
            let mut replicas: Vec<Replica> = (0..current)
                .map(|index| replica(index, Some(3), content))
                .collect();
            replicas.push(replica(current, Some(2), rng.random()));
            replicas.push(replica(current + 1, None, rng.random()));
            let broken = rng.random_range(0..current);
            match bug {
                None => {}
                Some(0) => replicas[broken] = replica(broken, Some(3), !content),
                Some(1) => replicas[broken].tables.clear(),
                Some(_) => replicas[broken].corruption = vec!["Page 4: never used".to_owned()],
            }
            let meta = Meta {
                replicas,
                ..Meta::default()
            };
            Some(SimulatedRun::of_history(History::default(), meta))
        }),
    }
}
