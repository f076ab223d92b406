//! A simulated cluster of three for the selftest. Each run has every excuse, so each bug lies beside those that
//! could hide it.

use harness_core::{
    event::{Event, EventType, Process},
    fault::{FaultRecord, NodeConnection},
    history::pair,
    meta::{Meta, NodeMeta, ProcessExit, record::Measurements},
    view::{Member, Reading, Role, Source, View},
};
use serde_json::{Value, json};

use super::{ANSWER, FILE, Flaw, FolderState, NAME, RaftLine};
use crate::selftest::family::{Bug, ExpectedKinds, Family, Judge, SimulatedRun};

const TICK_NS: u64 = 50_000_000;
const NODES: [&str; 3] = ["n1", "n2", "n3"];
const BUGS: [(&str, ExpectedKinds); 18] = [
    ("commit-alone", &["minority-commit"]),
    ("ack-before-store", &["minority-commit"]),
    ("elected-alone", &["minority-election"]),
    ("elected-alone-after-change", &["minority-election"]),
    ("second-vote", &["vote-forgotten"]),
    ("no-truncation", &["logs-differ"]),
    ("lasting-flaw", &["malformed-log"]),
    ("no-rollback", &["unlogged-configuration"]),
    ("never-synced", &["committed-entry-lost"]),
    ("term-not-synced", &["term-forgotten"]),
    ("loss-beside-wipe", &["committed-entry-lost"]),
    ("flaw-beside-damage", &["malformed-log"]),
    ("flaw-after-damage", &["malformed-log"]),
    ("loss-after-rejoin", &["committed-entry-lost"]),
    ("short-log-wins", &["committed-entry-lost"]),
    ("figure-8", &["committed-entry-lost"]),
    ("figure-8-then-silence", &["committed-entry-lost"]),
    ("wrong-after-recovery", &["logs-differ"]),
];

#[derive(Default)]
struct PlantedCluster {
    bug: &'static str,
    now_ns: u64,
    states: [FolderState; 3],
    /// Term and digest of each entry.
    logs: [Vec<(u64, u32)>; 3],
    /// The index of the configuration, after the first.
    changed_at: u64,
    /// How many entries each read leaves out as not new.
    unseen: usize,
    lines: String,
    events: Vec<Event>,
    faults: Vec<FaultRecord>,
}

fn members() -> Vec<Member> {
    Vec::from_iter((0..3).map(|id| Member {
        address: Some(format!("10.0.0.{id}:9000")),
        raft_id: Some(id),
        role: Some(Role::Voter),
        ..Member::default()
    }))
}

impl PlantedCluster {
    fn tick(&mut self) -> u64 {
        self.now_ns += TICK_NS;
        self.now_ns
    }

    fn read(&mut self, times: usize) {
        for node in (0..3).cycle().take(3 * times) {
            let (start_ns, end_ns, log) = (self.tick(), self.tick(), &self.logs[node]);
            let state = FolderState {
                node: NODES[node].to_owned(),
                start_ns,
                end_ns,
                log: (1..)
                    .zip(log)
                    .map(|(index, (term, _))| (index..=index, *term))
                    .collect(),
                digests: log
                    .iter()
                    .skip(self.unseen)
                    .map(|(_, digest)| *digest)
                    .collect(),
                configurations: vec![(self.changed_at.max(1), members())],
                ..self.states[node].clone()
            };
            self.lines += &format!("{}\n", json!(RaftLine::Folder(state)));
        }
    }

    fn answer(&mut self, node: usize, members: Vec<Member>, leader: Option<usize>) {
        let view = View {
            sample: 0,
            source: Source::Raft,
            label: Some(ANSWER.into()),
            node: NODES[node].into(),
            start_ns: self.tick(),
            end_ns: self.tick(),
            reading: Reading::Members(members),
            raft: serde_json::from_value(json!({ "leader": leader })).ok(),
        };
        self.lines += &format!("{}\n", json!(RaftLine::Answer(view)));
    }

    fn event(&mut self, event_type: EventType, f: &str, node: usize, value: Value) {
        let (index, time_ns) = (self.events.len() as u64, self.tick());
        let (process, node) = (Process::Client(0), Some(NODES[node].into()));
        self.events.push(Event {
            index,
            time_ns,
            process,
            node,
            event_type,
            f: f.into(),
            value,
            error: None,
        });
    }

    fn operation(&mut self, f: &str, node: usize, end: EventType, effect: &dyn Fn(&mut Self)) {
        self.event(EventType::Invoke, f, node, json!({ "member": NODES[node] }));
        effect(self);
        self.event(end, f, node, Value::Null);
        self.read(1);
    }

    /// The first node leads.
    fn write(&mut self, nodes: &[usize], end: EventType) {
        let entry = (self.states[nodes[0]].term, self.events.len() as u32);
        self.operation("add", nodes[0], end, &|this| {
            nodes.iter().for_each(|node| this.logs[*node].push(entry))
        });
    }

    /// The first node wins.
    fn elect(&mut self, term: u64, nodes: &[usize]) {
        for node in nodes {
            (self.states[*node].term, self.states[*node].vote) = (term, Some(nodes[0] as u64));
        }
    }

    fn fault(&mut self, kind: &str, node: usize, effect: &dyn Fn(&mut Self)) {
        let start_ns = self.tick();
        effect(self);
        let end_ns = Some(self.tick());
        let cut = |to: &str| NodeConnection {
            from: NODES[node].to_owned(),
            to: to.to_owned(),
            port: None,
        };
        self.faults.push(FaultRecord {
            kind: kind.to_owned(),
            nodes: vec![NODES[node].to_owned()],
            connections: (kind == "partition").then(|| NODES.map(cut).into()),
            intended_ns: start_ns,
            asked_ns: Some(start_ns),
            observed_ns: Some(start_ns),
            heal_asked_ns: end_ns,
            healed_ns: end_ns,
            ..FaultRecord::default()
        });
    }

    /// Changes a node for some reads.
    fn briefly(
        &mut self,
        node: usize,
        reads: usize,
        change: fn(&mut FolderState, &mut Vec<(u64, u32)>),
    ) {
        let before = (self.states[node].clone(), self.logs[node].clone());
        change(&mut self.states[node], &mut self.logs[node]);
        self.read(reads);
        (self.states[node], self.logs[node]) = before;
        self.read(1);
    }

    fn pick<T>(&self, bug: &str, wrong: T, right: T) -> T {
        if self.bug == bug { wrong } else { right }
    }

    fn change_leader(&mut self, [a, b, c]: [usize; 3]) {
        self.write(
            self.pick("ack-before-store", &[a][..], &[a, b]),
            EventType::Ok,
        );
        self.logs = [a; 3].map(|node| self.logs[node].clone());
        self.read(1);
        self.fault("partition", a, &|this| {
            this.write(
                &[a],
                this.pick("commit-alone", EventType::Ok, EventType::Info),
            );
            this.elect(2, &[b, c]);
            this.states[c].vote = this.pick("elected-alone", None, Some(b as u64));
            (0..2).for_each(|_| this.write(&[b, c], EventType::Ok));
        });
        (self.states[a].term, self.states[a].vote) = (2, None);
        let (stale, at) = (self.logs[a].clone(), self.logs[a].len() - 1);
        self.logs[a] = self.pick(
            "no-truncation",
            [&stale, &self.logs[b][at..]].concat(),
            self.logs[b].clone(),
        );
        self.read(1);
        self.logs[a] = self.logs[b].clone();
        self.briefly(a, self.pick("lasting-flaw", 20, 3), flaw);
        for _ in 0..self.pick("no-rollback", 18, if a == 0 { 2 } else { 70 }) {
            self.answer(a, members().split_off(1), None);
            // Without a read meanwhile, the log may have had that configuration.
            self.read(self.pick("no-rollback", 1, usize::from(a == 0)));
        }
        self.read(1);
    }

    fn harm(&mut self, [a, b, c]: [usize; 3]) {
        let shorten = |_: &mut FolderState, log: &mut Vec<_>| log.truncate(log.len() - 1);
        let wipe = |state: &mut FolderState, log: &mut Vec<_>| (*state, *log) = Default::default();
        self.write(&[b, a, c], EventType::Ok);
        self.read(self.pick("never-synced", 5, 0));
        self.fault("lose-writes", a, &|this| {
            this.briefly(a, 1, shorten);
            this.briefly(a, this.pick("term-not-synced", 1, 0), |state, _| {
                state.term = 1
            });
        });
        self.fault("wipe", a, &|this| {
            this.briefly(a, 1, wipe);
            this.briefly(c, this.pick("loss-beside-wipe", 1, 0), shorten);
        });
        self.fault("bitflip", a, &|this| {
            this.briefly(this.pick("flaw-beside-damage", c, a), 20, flaw)
        });
        self.read(1);
        self.briefly(a, self.pick("flaw-after-damage", 20, 0), flaw);
        self.operation("remove", c, EventType::Ok, &|_| {});
        self.operation("join", c, EventType::Ok, &|this| this.briefly(c, 1, wipe));
        self.briefly(c, self.pick("loss-after-rejoin", 1, 0), shorten);
    }

    /// Entries that no read has may have made the winner the only voter for a while.
    fn elect_between_changes(&mut self, [a, ..]: [usize; 3]) {
        for node in 0..3 {
            self.logs[node].extend([(5, 1), (5, 2), (6, 3), (6, 4)]);
            (self.states[node].term, self.states[node].vote) = (6, Some(node as u64));
        }
        self.changed_at = self.logs[a].len() as u64;
        self.unseen = self.pick("elected-alone-after-change", 0, self.logs[a].len() - 1);
        self.read(2);
        self.unseen = 0;
    }

    /// Figure 8 of the paper: an entry on a majority may be replaced, unless it was committed.
    fn replace_entry(&mut self, [a, b, c]: [usize; 3]) {
        self.write(
            self.pick("short-log-wins", &[b, c][..], &[b]),
            EventType::Info,
        );
        self.elect(3, &[a, c]);
        self.write(&[a], EventType::Info);
        self.fault("partition", a, &|this| {
            this.elect(4, &[b, c]);
            this.logs[c] = this.logs[b].clone();
            this.read(1);
            this.operation(
                "read",
                b,
                if this.bug.starts_with("figure-8") {
                    EventType::Ok
                } else {
                    EventType::Fail
                },
                &|_| {},
            );
        });
        self.elect(5, &[a, b, c]);
        self.read(1);
        self.answer(a, members(), Some(a));
        self.read(1);
        if self.bug == "figure-8-then-silence" {
            return;
        }
        self.logs = [a; 3].map(|node| self.logs[node].clone());
        self.write(&[a, b, c], EventType::Ok);
        self.briefly(c, self.pick("second-vote", 1, 0), |state, _| {
            state.vote = Some(9)
        });
    }
}

fn flaw(state: &mut FolderState, _: &mut Vec<(u64, u32)>) {
    state.flaws.push(Flaw {
        kind: "a gap".to_owned(),
        text: "simulated".to_owned(),
        index: None,
        breaks_log: true,
    });
}

fn simulate(seed: u64, bug: &'static str) -> Option<SimulatedRun> {
    let mut cluster = PlantedCluster {
        bug,
        ..PlantedCluster::default()
    };
    let nodes = [0, 1, 2].map(|node| (node + (seed % 3) as usize) % 3);
    cluster.elect(1, &nodes);
    (0..=seed % 4).for_each(|_| cluster.write(&nodes, EventType::Ok));
    let harmless_step_ns = cluster.tick();
    cluster.read(1);
    cluster.change_leader(nodes);
    cluster.harm(nodes);
    cluster.replace_entry(nodes);
    if bug != "figure-8-then-silence" {
        cluster.elect_between_changes(nodes);
    }
    cluster.operation("readdress", 0, EventType::Ok, &|this| {
        this.changed_at = 0;
        this.logs = [0, 1, 2].map(|digest| vec![(1, digest)]);
    });
    (0..2).for_each(|_| cluster.write(&nodes, EventType::Ok));
    cluster.briefly(0, cluster.pick("wrong-after-recovery", 1, 0), |_, log| {
        log[2].1 = 0
    });
    let exit = |fault: &FaultRecord| ProcessExit {
        pid: 1,
        code: None,
        signal: Some(9),
        core: false,
        wall_ns: fault.intended_ns,
        expected: true,
    };
    let node = |id: usize| NodeMeta {
        name: NODES[id].to_owned(),
        address: format!("10.0.0.{id}"),
        exits: cluster.faults.iter().map(exit).collect(),
        ..NodeMeta::default()
    };
    let mut meta = Meta {
        nodes: (0..3).map(node).collect(),
        ..Meta::default()
    };
    Measurements::update(&mut meta, |measured| {
        measured.is_raft_observed = true;
        measured.shell_steps_ns = vec![(harmless_step_ns, harmless_step_ns)];
    });
    Some(SimulatedRun {
        faults: cluster.faults,
        logs: vec![(FILE.to_owned(), cluster.lines)],
        ..SimulatedRun::of_history(pair(cluster.events).ok()?, meta)
    })
}

pub(super) fn family() -> Family {
    Family {
        name: "raft",
        judge_all: None,
        judges: vec![Judge::new(NAME)],
        bugs: BUGS
            .map(|(name, kinds)| Bug::new(name).found_by(NAME, kinds))
            .into(),
        make: Box::new(|seed, bug| simulate(seed, bug.map_or("", |bug| BUGS[bug].0))),
    }
}
