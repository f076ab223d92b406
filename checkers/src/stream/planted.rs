//! A simulated stream, with a bug for each way in which a product can deliver it wrongly.

use std::collections::BTreeMap;

use rand::Rng;
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

use super::CHECKER;
use crate::selftest::{
    family::{Bug, ExpectedKinds, Family},
    object::{self, BugSwitch, ObjectRequest, SimulatedObject},
};

/// In the order of [`PlantedBug`].
const BUGS: [(&str, ExpectedKinds); 10] = [
    ("drops-an-entry", &["skipped"]),
    ("repeats-an-entry", &["read-went-back"]),
    ("resumes-too-late", &["skipped"]),
    ("notice-overtakes-entries", &["false-progress"]),
    ("splits-a-batch", &["split-batch"]),
    (
        "reuses-a-position",
        &["diverged", "read-went-back", "skipped", "false-progress"],
    ),
    ("applies-a-send-twice", &["duplicated"]),
    ("invents-an-entry", &["unexpected"]),
    ("applies-a-refused-send", &["aborted-read"]),
    ("sends-an-old-notice", &["progress-went-back"]),
];

#[derive(Clone, Copy)]
enum PlantedBug {
    Drop,
    Repeat,
    LateStart,
    EarlyNotice,
    Split,
    ReusedPosition,
    SecondCopy,
    Invention,
    RefusedButApplied,
    OldNotice,
}

pub fn family() -> Family {
    let bugs = BUGS.map(|(name, kinds)| Bug::new(name).found_by(CHECKER.name, kinds));
    object::family::<SimulatedStream>(CHECKER.name, bugs.into())
}

/// The stream of the key 0. Its positions have gaps.
#[derive(Default)]
struct SimulatedStream {
    entries: Vec<(i64, Value)>,
    last_position: i64,
    sent: u64,
    /// The next position of each process that has made a seek.
    cursors: BTreeMap<usize, i64>,
}

impl SimulatedStream {
    fn append(&mut self, step: i64, values: &[&Value]) -> i64 {
        self.last_position += step;
        let entries = values
            .iter()
            .map(|value| (self.last_position, (*value).clone()));
        self.entries.extend(entries);
        self.last_position
    }

    fn send(
        &mut self,
        rng: &mut ChaCha8Rng,
        steps: &Value,
        mut fires: impl FnMut(PlantedBug) -> bool,
    ) -> Result<Value, &'static str> {
        let values = Vec::from_iter(steps.as_array().into_iter().flatten().map(|step| &step[2]));
        let is_reused = !self.entries.is_empty() && fires(PlantedBug::ReusedPosition);
        let position = self.append(
            if is_reused {
                0
            } else {
                rng.random_range(1..=2)
            },
            &values,
        );
        if fires(PlantedBug::SecondCopy) {
            self.append(1, &values);
        } else if fires(PlantedBug::Invention) {
            self.append(1, &[&json!("never sent")]);
        } else if fires(PlantedBug::RefusedButApplied) {
            return Err("busy");
        }
        Ok(values
            .iter()
            .map(|value| json!(["send", 0, [position, value]]))
            .collect())
    }

    fn poll(&mut self, process: usize, mut fires: impl FnMut(PlantedBug) -> bool) -> Value {
        let from = self
            .cursors
            .insert(process, self.last_position + 1)
            .unwrap_or(0);
        if fires(PlantedBug::OldNotice) {
            self.cursors.insert(process, from);
            return json!([["poll", {}, {"0": from - 2}]]);
        }
        let first = self
            .entries
            .partition_point(|(position, _)| *position < from);
        let mut due = self.entries[first..].to_vec();
        let batches = Vec::from_iter(due.chunk_by(|one, other| one.0 == other.0).map(<[_]>::len));
        match batches[..] {
            [first, second, _, ..] if fires(PlantedBug::Drop) => {
                drop(due.drain(first..first + second))
            }
            [first, _, ..] if fires(PlantedBug::LateStart) => drop(due.drain(..first)),
            [2, ..] if fires(PlantedBug::Split) => drop(due.remove(0)),
            [1, ..] if fires(PlantedBug::Repeat) => due.insert(0, due[0].clone()),
            [_, ..] if fires(PlantedBug::EarlyNotice) => due.clear(),
            _ => {}
        }
        json!([["poll", {"0": due}, {"0": self.last_position}]])
    }
}

impl SimulatedObject for SimulatedStream {
    fn next_request(&mut self, rng: &mut ChaCha8Rng, process: usize) -> Option<ObjectRequest> {
        Some(
            if !self.cursors.contains_key(&process) || rng.random_ratio(1, 10) {
                let start = rng.random_range(0..=self.last_position);
                ObjectRequest::reliable("seek", json!({"0": start}))
            } else if rng.random() {
                ObjectRequest::reliable("poll", json!([["poll"]]))
            } else {
                let first = self.sent;
                self.sent += rng.random_range(1..=2);
                let steps = (first..self.sent).map(|value| json!(["send", 0, value]));
                let may_fail = rng.random_ratio(1, 3);
                // The process that follows a lost answer has no position yet.
                if may_fail {
                    self.cursors.remove(&process);
                }
                ObjectRequest {
                    f: "send",
                    input: steps.collect(),
                    may_fail,
                }
            },
        )
    }

    fn apply(
        &mut self,
        rng: &mut ChaCha8Rng,
        process: usize,
        request: &ObjectRequest,
        bug: &mut BugSwitch,
    ) -> Result<Value, &'static str> {
        let fires = |planted: PlantedBug| bug.fires(planted as usize);
        match request.f {
            "seek" => {
                self.cursors
                    .insert(process, request.input["0"].as_i64().unwrap_or(0));
                Ok(request.input.clone())
            }
            "poll" => Ok(self.poll(process, fires)),
            _ => self.send(rng, &request.input, fires),
        }
    }

    fn final_request(&mut self, number: usize, _bug: &mut BugSwitch) -> Option<ObjectRequest> {
        match number {
            0 => Some(ObjectRequest::reliable("seek", json!({"0": 0}))),
            1 => Some(ObjectRequest::reliable("poll", json!([["poll"]]))),
            _ => None,
        }
    }
}
