//! A wait that ends when the cluster is at rest gives the verdicts of a wait for the whole settle time.
//!
//! `MEMBERSHIP_STORED` names a folder of further runs to cut, such as the `runs` of a campaign.

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
};

use harness_checkers::{
    membership::{Rest, RestRule, rest},
    selftest::membership::{ModelRun, Profile, REPLICATED_TRUST, SETTLE, TABLE, run},
};
use harness_core::{
    event::Event,
    history::pair,
    membership::{change, shell},
    verdict::{CheckInput, Verdict},
    view::{Member, Reading, Role, View},
};
use serde_json::json;

use super::{recorded::load, with};

const NS_PER_MS: u64 = 1_000_000;

/// The rules of the systems at their default settings.
fn default_rule(system: &str) -> RestRule {
    let (detection_ms, hold_ms, max_standby) = match system {
        "lxd" | "incus" => (11_000, 5_500, 2),
        "microcluster" => (0, 4_000, 3),
        _ => (0, 2_000, 3),
    };
    RestRule {
        detection_ms,
        hold_ms,
        max_standby,
    }
}

/// What a run would have found at `until_ns`, in a wait that began at `from_ns`.
fn rest_at(run: &ModelRun, from_ns: u64, until_ns: u64) -> Rest {
    let is_known = |event: &&Event| event.time_ns <= from_ns && change(&event.f).is_some();
    let history = pair(run.events.iter().filter(is_known).cloned()).unwrap();
    let is_kept = |view: &&View| from_ns <= view.start_ns && view.end_ns <= until_ns;
    let views: Vec<View> = run.views.iter().filter(is_kept).cloned().collect();
    rest(&CheckInput {
        faults: &run.faults,
        views: &views,
        ..CheckInput::of_history(&history, &run.meta)
    })
}

/// Drops the views of each wait from the first sample of the costly sources at which it could have ended.
/// Returns how many waits were cut.
fn cut(run: &mut ModelRun) -> usize {
    run.meta.workload_options["rest"] = json!(default_rule(&run.meta.system));
    let waits = run
        .meta
        .phases
        .iter()
        .filter(|phase| phase.name == "settle");
    let waits: Vec<(u64, u64)> = waits
        .filter_map(|phase| Some((phase.start_ns as u64, phase.end_ns? as u64)))
        .collect();
    let mut count = 0;
    for (from_ns, until_ns) in waits {
        let costly = run.views.iter().filter(|view| {
            view.label.as_deref() == Some("disk")
                && from_ns <= view.start_ns
                && view.end_ns <= until_ns
        });
        let samples: BTreeSet<u64> = costly.map(|view| view.sample).collect();
        let end_ns = |sample: u64| {
            let own = run.views.iter().filter(|view| view.sample == sample);
            own.map(|view| view.end_ns).max()
        };
        let mut ends = samples.into_iter().filter_map(end_ns);
        let stop =
            ends.find(|end_ns| matches!(rest_at(run, from_ns, *end_ns), Rest::Reached { .. }));
        if let Some(stop_ns) = stop {
            // A run that ends earlier has no views after its last wait either.
            let is_last = !run.events.iter().any(|event| event.time_ns > until_ns);
            run.views
                .retain(|view| view.end_ns <= stop_ns || (view.start_ns > until_ns && !is_last));
            count += 1;
        }
    }
    count
}

fn runs_in(folder: &Path, found: &mut Vec<PathBuf>) {
    if folder.join("views.jsonl").exists() && !folder.join("running").exists() {
        found.push(folder.to_owned());
    }
    for entry in fs::read_dir(folder).unwrap().map(Result::unwrap) {
        if entry.file_type().unwrap().is_dir() {
            runs_in(&entry.path(), found);
        }
    }
}

#[test]
fn stored_runs_keep_their_verdicts_when_cut_where_their_waits_could_have_ended() {
    let mut folders = Vec::new();
    let golden = Path::new(env!("CARGO_MANIFEST_DIR")).join("../harness/cli/tests/golden");
    runs_in(&golden, &mut folders);
    if let Some(more) = std::env::var_os("MEMBERSHIP_STORED") {
        runs_in(Path::new(&more), &mut folders);
    }
    let (mut cuts, mut invalid) = (0, 0);
    for folder in &folders {
        let mut run = load(folder);
        let whole = run.judge();
        cuts += cut(&mut run);
        let results = run.judge();
        for verdict in [Verdict::Invalid, Verdict::Unknown] {
            assert_eq!(
                with(&results, verdict),
                with(&whole, verdict),
                "{}",
                folder.display()
            );
        }
        invalid += usize::from(!with(&whole, Verdict::Invalid).is_empty());
    }
    println!(
        "{} runs, {invalid} invalid, {cuts} waits cut",
        folders.len()
    );
    assert!(cuts > 0 && invalid > 0, "{cuts} {invalid}");
}

const MODEL_RULE: RestRule = RestRule {
    detection_ms: 0,
    hold_ms: 1,
    max_standby: 2,
};

#[test]
fn the_rule_hides_no_planted_bug() {
    for mutation in TABLE {
        let broken = (1..).find_map(|seed| {
            let mut run = run(seed, mutation.layout, mutation.profile);
            (mutation.breaks)(&mut run).then_some(run)
        });
        let mut broken = broken.unwrap();
        broken.meta.workload_options["rest"] = json!(MODEL_RULE);
        assert_eq!(
            with(&broken.judge(), Verdict::Invalid),
            mutation.fails,
            "{}",
            mutation.name
        );
    }
}

#[test]
fn rest_needs_the_expected_state_and_that_no_timer_can_change_it() {
    // Four members: three voters and a stand-by.
    let mut healthy = run(1, REPLICATED_TRUST, Profile::Double);
    healthy.meta.workload_options["rest"] = json!(MODEL_RULE);
    let from_ns = healthy.final_ns - SETTLE;
    let changed = |change: &dyn Fn(&mut ModelRun)| {
        let mut run = healthy.clone();
        change(&mut run);
        rest_at(&run, from_ns, u64::MAX)
    };
    let entries = |change: fn(&mut Member)| {
        changed(&|run| {
            for view in &mut run.views {
                if let Reading::Members(members) = &mut view.reading {
                    members.iter_mut().for_each(change);
                }
            }
        })
    };
    let option = |key: &str, value: u64| {
        changed(&|run| run.meta.workload_options["rest"][key] = json!(value))
    };
    assert!(matches!(changed(&|_| {}), Rest::Reached { .. }));
    let long_ms = 10 * SETTLE / NS_PER_MS;
    assert!(matches!(
        option("detection_ms", long_ms),
        Rest::Unconfirmed { .. }
    ));
    let not_yet = [
        option("hold_ms", long_ms),
        option("max_standby", 0),
        entries(|member| member.online = member.online.map(|_| false)),
        entries(|member| member.role = member.role.map(|_| Role::Voter)),
        changed(&|run| run.views.iter_mut().for_each(|view| view.raft = None)),
        changed(&|run| run.views.retain(|view| &*view.node != "n2")),
        changed(&|run| {
            run.meta.workload_options["settle_ms"] = json!(long_ms);
            run.meta.workload_options[shell::OPTION] = json!([[0, 1]]);
        }),
    ];
    assert_eq!(not_yet, [Rest::NotYet; 7]);
}
