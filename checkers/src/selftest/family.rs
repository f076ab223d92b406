//! A family of simulated histories: how they are made, which bugs can be planted, and which checkers must
//! find each.

use harness_core::{
    event::Process,
    fault::FaultRecord,
    history::{History, Operation, Outcome},
    meta::{Meta, NodeMeta, Phase},
    seed::Seed,
    verdict::{Budget, CheckInput, CheckResult, LogText},
    view::View,
};
use rand::Rng;
use serde_json::{Value, json};

use crate::words::NOTHING_JUDGED;

/// Makes a run from a seed and an index into [`Family::bugs`]. `None`: the seed gave no chance to plant that
/// bug.
pub(crate) type Simulate = Box<dyn Fn(u64, Option<usize>) -> Option<SimulatedRun> + Send + Sync>;
type JudgeAll = fn(&CheckInput<'_>, &dyn Budget) -> Vec<CheckResult>;
/// Kinds of witnesses that a judge may report for a bug, or of notes if the verdict must be unknown.
pub(crate) type ExpectedKinds = &'static [&'static str];

pub(crate) const ANY_KIND: ExpectedKinds = &[];

pub struct Family {
    pub name: &'static str,
    pub judges: Vec<Judge>,
    pub bugs: Vec<Bug>,
    pub(crate) make: Simulate,
    /// Computes the results of all judges in one pass, where they share an analysis.
    pub(crate) judge_all: Option<JudgeAll>,
}

impl Family {
    /// The history of a seed, with the bug of that index if the seed gives a chance to plant it.
    pub fn history(&self, seed: u64, bug: Option<usize>) -> Option<(History, Meta)> {
        (self.make)(seed, bug).map(|run| (run.history, run.meta))
    }

    /// A family of client operations. `stats` judges it too, and it gets two more bugs that every judge must
    /// call unknown: no operation succeeded, and there is none.
    pub(crate) fn of_operations(
        name: &'static str,
        mut judges: Vec<Judge>,
        mut bugs: Vec<Bug>,
        make: Simulate,
    ) -> Self {
        judges.push(Judge::new("stats"));
        let own = bugs.len();
        let undecidable: [(_, ExpectedKinds); 2] = [
            ("nothing-succeeded", &["never-ok"]),
            ("nobody-asked", &[NOTHING_JUDGED]),
        ];
        for (name, of_stats) in undecidable {
            bugs.push(
                judges
                    .iter()
                    .fold(Bug::new(name), |bug, judge| match judge.checker {
                        "stats" => bug.found_by(&judge.name, of_stats),
                        _ => bug.found_by(&judge.name, &[NOTHING_JUDGED]),
                    }),
            );
        }
        let make = Box::new(move |seed, bug: Option<usize>| {
            let mut run = make(seed, bug.filter(|bug| *bug < own))?;
            match bug.and_then(|bug| bug.checked_sub(own)) {
                None => {}
                Some(0) => remove_successes(&mut run.history, seed),
                Some(_) => run.history.operations.clear(),
            }
            Some(run)
        });
        Self {
            name,
            judges,
            bugs,
            make,
            judge_all: None,
        }
    }
}

fn remove_successes(history: &mut History, seed: u64) {
    let mut rng = Seed(seed).stream("selftest silence").draw(0);
    for operation in &mut history.operations {
        operation.outcome = match rng.random() {
            true => Outcome::Fail,
            false => Outcome::Info,
        };
        operation.output = Value::Null.into();
        operation.error = None;
    }
}

/// A checker with its options.
pub struct Judge {
    /// The checker's name, followed by the model's if the family has several.
    pub name: String,
    pub checker: &'static str,
    pub options: Value,
}

impl Judge {
    pub(crate) fn new(checker: &'static str) -> Self {
        Self {
            name: checker.to_owned(),
            checker,
            options: Value::Null,
        }
    }

    pub(crate) fn with_model(checker: &'static str, model: &str) -> Self {
        Self {
            options: json!({ "model": model }),
            ..Self::new(checker)
        }
    }
}

/// Something that a simulated system does wrong, once.
pub struct Bug {
    pub name: &'static str,
    /// The judges that must find it, by name. All others must report nothing.
    pub found_by: Vec<(String, ExpectedKinds)>,
}

impl Bug {
    pub(crate) fn new(name: &'static str) -> Self {
        Self {
            name,
            found_by: Vec::new(),
        }
    }

    pub(crate) fn found_by(mut self, judge: &str, kinds: ExpectedKinds) -> Self {
        self.found_by.push((judge.to_owned(), kinds));
        self
    }
}

pub(crate) struct SimulatedRun {
    pub history: History,
    pub views: Vec<View>,
    pub faults: Vec<FaultRecord>,
    /// Each node's name and the text of its log.
    pub logs: Vec<(String, String)>,
    pub meta: Meta,
}

impl SimulatedRun {
    pub fn of_history(history: History, meta: Meta) -> Self {
        Self {
            history,
            views: Vec::new(),
            faults: Vec::new(),
            logs: Vec::new(),
            meta,
        }
    }

    /// Three nodes, and no operation yet.
    pub fn with_phase(name: &str, start_ns: i64) -> Self {
        let node = |name: &str| NodeMeta {
            name: name.to_owned(),
            ..NodeMeta::default()
        };
        let meta = Meta {
            phases: vec![Phase {
                name: name.to_owned(),
                start_ns,
                end_ns: None,
            }],
            nodes: ["n1", "n2", "n3"].map(node).into(),
            ..Meta::default()
        };
        Self::of_history(History::default(), meta)
    }

    /// Adds an operation that takes a nanosecond.
    pub fn push(
        &mut self,
        at_ns: u64,
        node: &str,
        f: &str,
        outcome: Outcome,
        [input, output]: [Value; 2],
    ) {
        let index = self.history.event_count;
        self.history.event_count += 2;
        self.history.operations.push(Operation {
            index,
            invoked_ns: at_ns,
            process: Process::Client(index),
            node: Some(node.into()),
            f: f.into(),
            input: input.into(),
            outcome,
            completed_index: Some(index + 1),
            completed_ns: Some(at_ns + 1),
            output: output.into(),
            error: None,
        });
    }

    pub fn with_input<T>(&self, use_input: impl FnOnce(&CheckInput<'_>) -> T) -> T {
        let logs = self.logs.iter().map(|(node, text)| LogText {
            node,
            path: "daemon.log",
            bytes: text.as_bytes(),
        });
        use_input(&CheckInput {
            views: &self.views,
            faults: &self.faults,
            logs: &logs.collect::<Vec<_>>(),
            ..CheckInput::of_history(&self.history, &self.meta)
        })
    }
}
