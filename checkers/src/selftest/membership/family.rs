//! The family of the selftest: each invariant is a judge, each row of [`TABLE`] a bug, and all are judged in
//! one pass.

use super::{
    super::family::{Bug, Family, Judge, SimulatedRun},
    LOCAL_TRUST, Layout, ModelRun, Profile, RAFT_ONLY, REPLICATED_TRUST, TABLE, run,
};
use crate::membership::{INVARIANTS, judge_membership};

const LAYOUTS: [Layout; 3] = [REPLICATED_TRUST, LOCAL_TRUST, RAFT_ONLY];

/// A consistent run; layouts and profiles take turns.
pub fn consistent(seed: u64) -> ModelRun {
    let layout = LAYOUTS[(seed % LAYOUTS.len() as u64) as usize];
    let profile = match seed % 10 {
        0 => Profile::Rich,
        1 => Profile::Double,
        _ => Profile::Random,
    };
    run(seed, layout, profile)
}

fn broken(seed: u64, bug: usize) -> Option<ModelRun> {
    let mutation = &TABLE[bug];
    let mut run = run(seed, mutation.layout, mutation.profile);
    (mutation.breaks)(&mut run).then_some(run)
}

pub(crate) fn family() -> Family {
    Family {
        name: "membership",
        judges: INVARIANTS.iter().map(|one| Judge::new(one.name)).collect(),
        bugs: TABLE
            .iter()
            .map(|mutation| Bug {
                name: mutation.name,
                found_by: mutation
                    .fails
                    .iter()
                    // Any witness kind will do: the judge already identifies the invariant.
                    .map(|name| ((*name).to_owned(), &[][..]))
                    .collect(),
            })
            .collect(),
        make: Box::new(|seed, bug| {
            let run = match bug {
                None => consistent(seed),
                Some(bug) => broken(seed, bug)?,
            };
            let history = run.history();
            Some(SimulatedRun {
                views: run.views,
                faults: run.faults,
                ..SimulatedRun::of_history(history, run.meta)
            })
        }),
        judge_all: Some(judge_membership),
    }
}
