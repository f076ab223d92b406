//! A simulated queue with planted bugs, for the self-test.

use std::collections::VecDeque;

use rand::Rng;
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

use super::{CHECKER, EMPTY};
use crate::selftest::{
    family::{ANY_KIND, Bug, Family, Judge},
    object::{self, BugSwitch, ObjectRequest, SimulatedObject},
};

pub(super) fn family() -> Family {
    let judges = vec![Judge::new(CHECKER.name), Judge::new("fifo-queue")];
    let bugs = vec![
        Bug::new("lost-element")
            .found_by(CHECKER.name, &["lost"])
            .found_by("fifo-queue", ANY_KIND),
        Bug::new("delivered-twice")
            .found_by(CHECKER.name, &["duplicated"])
            .found_by("fifo-queue", ANY_KIND),
        Bug::new("from-nowhere")
            .found_by(CHECKER.name, &["unexpected"])
            .found_by("fifo-queue", ANY_KIND),
        Bug::new("overtaken").found_by("fifo-queue", ANY_KIND),
        Bug::new("unsaid-drain")
            .found_by(CHECKER.name, &["unreadable"])
            .found_by("fifo-queue", &["model"]),
    ];
    Family::of_operations("queue", judges, bugs, object::histories::<SimulatedQueue>())
}

/// Bugs: 0 an element is lost, 1 one is delivered twice, 2 one is invented, 3 the newest overtakes the rest,
/// 4 a drain does not return its elements.
#[derive(Default)]
struct SimulatedQueue {
    held: VecDeque<u64>,
    next: u64,
    emptied: bool,
}

/// Minimum queue length for bug 3, so that the enqueues of the first and last element do not overlap.
const OVERTAKES_FROM: usize = 8;

impl SimulatedObject for SimulatedQueue {
    fn next_request(&mut self, rng: &mut ChaCha8Rng, _process: usize) -> Option<ObjectRequest> {
        if rng.random_range(0..5) < 2 {
            return Some(ObjectRequest::reliable("dequeue", Value::Null));
        }
        self.next += 1;
        Some(ObjectRequest::unreliable("enqueue", json!(self.next)))
    }

    fn apply(
        &mut self,
        _rng: &mut ChaCha8Rng,
        _process: usize,
        request: &ObjectRequest,
        bug: &mut BugSwitch,
    ) -> Result<Value, &'static str> {
        if let Some(element) = request.input.as_u64() {
            if !bug.fires(0) {
                self.held.push_back(element);
            }
            return Ok(request.input.clone());
        }
        if request.f == "drain" {
            self.held.clear();
            self.emptied = true;
            return Ok(json!("exhausted"));
        }
        if bug.fires(2) {
            return Ok(json!(1_000_000));
        }
        let enough = self.held.len() >= OVERTAKES_FROM;
        if enough && bug.fires(3) {
            return Ok(json!(self.held.pop_back()));
        }
        match self.held.pop_front() {
            Some(element) => {
                if bug.fires(1) {
                    self.held.push_front(element);
                }
                Ok(json!(element))
            }
            None => {
                self.emptied = true;
                Err(EMPTY)
            }
        }
    }

    fn final_request(&mut self, number: usize, bug: &mut BugSwitch) -> Option<ObjectRequest> {
        if number == 0 {
            self.emptied = false;
            if bug.fires(4) {
                return Some(ObjectRequest::unreliable("drain", Value::Null));
            }
        }
        (!self.emptied).then(|| ObjectRequest::reliable("dequeue", Value::Null))
    }
}
