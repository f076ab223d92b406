//! A simulated cluster of three in which an operator does every procedure once, in a random order.

use harness_core::{
    event::{Event, EventType, OpError, Process},
    history::pair,
    membership::procedure::{self, Procedure, other_name},
    meta::{Meta, NodeMeta, Phase, record::MembershipSettings},
    seed::Seed,
    view::{Member, Reading, Source, View},
};
use rand::{Rng, seq::SliceRandom};
use serde_json::{Value, json};

use super::family::{Bug, Family, Judge, SimulatedRun};
use crate::membership::procedures::{CHANGED_CODE, NAME, NEVER_DOWN, TRIES};

const NODES: [&str; 3] = ["n1", "n2", "n3"];
const STEP_NS: u64 = 1_000_000;
const SETTLE_MS: u64 = 20;
const BUGS: [(&str, &str, &[&str]); 8] = [
    ("member-not-upgraded", NAME, &["old-release"]),
    ("lost-for-good", NAME, &["unfinished"]),
    ("rebuilt-twice", "id-unique", &["not-unique"]),
    ("survivor-loses-a-write", "set-full", &["lost"]),
    ("old-majority-returns", NAME, &["two-clusters"]),
    ("old-address-stays", NAME, &["old-identity"]),
    ("old-name-stays", NAME, &["old-identity"]),
    ("old-certificate-stays", NAME, &["old-certificate"]),
];

pub(crate) fn family() -> Family {
    let judges = [
        NAME,
        "set-full",
        "id-unique",
        "no-ghost",
        "no-lost",
        "linearizable-membership",
    ];
    Family {
        name: NAME,
        judges: judges.map(Judge::new).into(),
        bugs: BUGS
            .map(|(name, judge, kinds)| Bug::new(name).found_by(judge, kinds))
            .into(),
        make: Box::new(|seed, bug| simulate(seed, bug.map_or("", |bug| BUGS[bug].0))),
        judge_all: None,
    }
}

#[derive(Default)]
struct SimulatedCluster {
    now_ns: u64,
    events: Vec<Event>,
    views: Vec<View>,
    /// Each member's node, and its entry.
    members: Vec<(&'static str, Member)>,
    elements: Vec<i64>,
}

fn address(node: &str, offset: usize) -> String {
    let number = NODES.iter().position(|it| *it == node).unwrap_or(0);
    format!("10.0.0.{}", number + 1 + offset)
}

fn entry(node: &'static str) -> (&'static str, Member) {
    let member = Member {
        name: Some(node.to_owned()),
        address: Some(address(node, 0)),
        ..Member::default()
    };
    (node, member)
}

impl SimulatedCluster {
    fn emit(&mut self, f: &str, input: Value, end: EventType, output: Value) {
        let process = Process::Client(self.events.len() as u64);
        for (event_type, value) in [(EventType::Invoke, input), (end, output)] {
            self.now_ns += STEP_NS;
            self.events.push(Event {
                index: self.events.len() as u64,
                time_ns: self.now_ns,
                process,
                node: None,
                event_type,
                f: f.into(),
                value,
                error: (event_type == EventType::Fail).then(|| OpError::new("in-use", "simulated")),
            });
        }
    }

    fn ok(&mut self, f: &str, value: Value) {
        self.emit(f, value.clone(), EventType::Ok, value);
    }

    fn sample(&mut self) {
        self.now_ns += STEP_NS;
        let listed = Vec::from_iter(self.members.iter().map(|(_, member)| member.clone()));
        let sample = self.views.len() as u64;
        self.views.extend(self.members.iter().map(|(node, _)| View {
            sample,
            source: Source::Database,
            label: None,
            node: (*node).into(),
            start_ns: self.now_ns,
            end_ns: self.now_ns + 1,
            reading: Reading::Members(listed.clone()),
            raft: None,
        }));
    }

    /// Lists the members, lets the settle time pass, and samples twice.
    fn rest(&mut self) {
        let names = Value::from_iter(self.members.iter().map(|(_, it)| it.name.clone()));
        self.emit("list", Value::Null, EventType::Ok, names);
        self.now_ns += (SETTLE_MS + 1) * STEP_NS;
        self.sample();
        self.sample();
    }

    fn join(&mut self, node: &'static str) {
        self.ok("join", json!({ "member": node }));
        self.members.push(entry(node));
    }

    fn remove(&mut self, node: &str) {
        self.ok("remove", json!({ "member": node, "force": true }));
        self.members.retain(|(member, _)| *member != node);
    }

    fn perform(&mut self, procedure: Procedure, bug: &str, lag: usize) {
        let f = procedure.as_str();
        match procedure {
            Procedure::Upgrade => {
                for node in NODES {
                    self.ok(f, json!({ "member": node, "to": "new" }));
                }
            }
            Procedure::Lose => {
                self.ok(f, json!({ "member": "n2" }));
                self.remove("n2");
                self.join("n2");
            }
            Procedure::Rebuild => {
                self.emit(f, json!({ "member": "n3" }), EventType::Fail, Value::Null);
                if bug == "rebuilt-twice" {
                    self.members.push(entry("n3"));
                    self.sample();
                }
                self.remove("n3");
                self.join("n3");
            }
            Procedure::Recover => {
                self.elements.truncate(self.elements.len() - lag);
                let value = json!({ "member": "n1", "others": ["n2", "n3"] });
                let mut done = value.clone();
                done["held"] = json!(self.elements);
                done[NEVER_DOWN] = json!(bug == "never-down");
                self.emit(f, value, EventType::Ok, done);
                self.members.retain(|(node, _)| *node == "n1");
                if bug == "survivor-loses-a-write" {
                    self.elements.pop();
                }
                let found = json!({ "member": "n2", "in": bug == "old-majority-returns" });
                self.emit(
                    "removed-probe",
                    json!({ "member": "n2" }),
                    EventType::Ok,
                    found,
                );
                self.rest();
                self.join("n2");
                self.join("n3");
            }
            Procedure::Readdress | Procedure::Rename => {
                self.ok(f, json!({ "member": "n1" }));
                let member = &mut self.members[0].1;
                match (procedure, bug) {
                    (Procedure::Readdress, "old-address-stays")
                    | (Procedure::Rename, "old-name-stays") => {}
                    (Procedure::Rename, _) => member.name = Some(other_name("n1")),
                    _ => member.address = Some(address("n1", 100)),
                }
            }
            Procedure::RotateCertificate => {
                let done = json!({ "member": "n1", "to": "ab12" });
                self.emit(f, json!({ "member": "n1" }), EventType::Ok, done);
            }
        }
    }
}

fn simulate(seed: u64, bug: &str) -> Option<SimulatedRun> {
    let mut rng = Seed(seed).stream("selftest procedures").draw(0);
    let mut cluster = SimulatedCluster {
        members: NODES.map(entry).into(),
        ..SimulatedCluster::default()
    };
    let mut order = Procedure::ALL.to_vec();
    order.shuffle(&mut rng);
    for (procedure, round) in order.into_iter().zip(0..) {
        for element in round * 10..round * 10 + 4 {
            cluster.ok("add", json!(element));
            cluster.elements.push(element);
        }
        cluster.perform(procedure, bug, rng.random_range(0..3));
        cluster.rest();
    }
    let mut phases = Vec::new();
    if bug == "lost-for-good" {
        cluster.ok("lose", json!({ "member": "n2" }));
        phases.push(Phase {
            name: procedure::FINISH.to_owned(),
            start_ns: cluster.now_ns.cast_signed(),
            end_ns: None,
        });
        cluster.remove("n2");
        for _ in 0..TRIES {
            cluster.emit(
                "join",
                json!({ "member": "n2" }),
                EventType::Fail,
                Value::Null,
            );
        }
    }
    let odd = NODES[rng.random_range(0..NODES.len())];
    for node in NODES {
        let unless = |this: &str, new| (bug != this || node != odd).then_some(new);
        let found = json!({
            "member": node,
            CHANGED_CODE: { "new": Vec::from_iter(unless("same-code", "server")) },
            "release": unless("member-not-upgraded", "new"),
            "certificate": unless("old-certificate-stays", "ab12").unwrap_or("0f00"),
        });
        cluster.emit("inspect", json!({ "member": node }), EventType::Ok, found);
    }
    cluster.emit("read", Value::Null, EventType::Ok, json!(cluster.elements));
    cluster.rest();
    let node = |name: &str| NodeMeta {
        name: name.to_owned(),
        address: address(name, 0),
        ..NodeMeta::default()
    };
    let mut meta = Meta {
        nodes: NODES.map(node).into(),
        simulated: true,
        phases,
        ..Meta::default()
    };
    MembershipSettings::update(&mut meta, |settings| {
        settings.initial_members = Some(NODES.map(str::to_owned).into());
        settings.settle_ms = Some(SETTLE_MS);
        let names = Procedure::ALL.iter().map(|known| known.as_str().to_owned());
        settings.procedures = names.collect();
    });
    Some(SimulatedRun {
        views: cluster.views,
        ..SimulatedRun::of_history(pair(cluster.events).ok()?, meta)
    })
}

#[cfg(test)]
mod tests {
    use harness_core::verdict::{Checker, Unlimited, Verdict};

    use super::*;
    use crate::membership::procedures::ProceduresChecker;

    fn edit_entries(run: &mut SimulatedRun, edit: fn(&mut Member)) {
        for view in &mut run.views {
            if let Reading::Members(members) = &mut view.reading {
                members.iter_mut().for_each(edit);
            }
        }
    }

    #[test]
    fn a_procedure_needs_evidence_from_the_product() {
        use Verdict::{Invalid, Unknown, Valid};
        type Edit = fn(&mut SimulatedRun);
        let whole: Edit = |_| {};
        let names: Edit = |run| edit_entries(run, |entry| entry.address = None);
        let addresses: Edit = |run| edit_entries(run, |entry| entry.name = None);
        let uninspected: Edit = |run| {
            run.history
                .operations
                .retain(|operation| &*operation.f != "inspect")
        };
        for (bug, edit, verdict, words) in [
            ("", whole, Valid, "3 × upgrade"),
            ("same-code", whole, Unknown, "changed no program"),
            ("never-down", whole, Unknown, "recovery was not run"),
            ("old-address-stays", names, Unknown, "new address of n1"),
            ("old-name-stays", addresses, Unknown, "new name of n1"),
            ("old-name-stays", names, Invalid, "an old name"),
            ("old-certificate-stays", uninspected, Unknown, "inspected"),
        ] {
            let mut run = simulate(1, bug).unwrap();
            edit(&mut run);
            let result = run.with_input(|input| ProceduresChecker.check(input, &Unlimited));
            assert_eq!(result.verdict, verdict, "{bug}: {}", result.summary);
            assert!(result.summary.contains(words), "{bug}: {}", result.summary);
        }
    }
}
