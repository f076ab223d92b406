//! Causal reverse: a read sees a write but misses one that completed before that write was invoked.
//!
//! ```text
//! write 1 ├─ ok ─┤
//!                    write 2 ├─ ok ─┤
//! read            ├────── → 2 ──────┤     ← 2 is there, 1 is not
//! ```
//!
//! Serializability allows this; strict serializability does not. `write` adds a unique value and `read`
//! returns all values. A value written twice makes the verdict unknown. Histories of `[key, value]` pairs
//! are checked per key (see `keyed`). Based on Jepsen's causal-reverse.

use std::collections::HashMap;

use harness_core::{
    history::{Operation, Outcome},
    order::OrderBy,
    verdict::{Budget, CheckInput, CheckResult, Checker, Verdict},
};
use rand::Rng;
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

use crate::{
    descriptor::CheckerInfo,
    descriptor::names,
    keyed::{self, ValueRole, ValueShape},
    reply::Types,
    selftest::{
        family::{Bug, Family},
        object::{self, BugSwitch, ObjectRequest, SimulatedObject},
    },
    verify::{self, Verifier},
    words::{self, TimeFormatter, end_ns},
};

pub(crate) const CHECKER: CheckerInfo = CheckerInfo {
    name: "causal-reverse",
    about: "a read that sees a write sees all writes that ended before that one began",
    aliases: Vec::new,
    options: names::options::<()>,
    models: Vec::new,
    make: |_, _| Ok(Box::new(CausalReverse)),
    verifier: Verifier::PerKey {
        has_keys: verify::keys::in_causal_reverse,
        each: verify::classics::reverse,
    },
    planted: || vec![planted_bugs()],
};

/// Estimated memory per write.
const WRITE_BYTES: usize = 96;

#[derive(Clone, Copy, Debug, Default)]
pub struct CausalReverse;

impl Checker for CausalReverse {
    fn name(&self) -> &'static str {
        CHECKER.name
    }

    fn check(&self, input: &CheckInput<'_>, budget: &dyn Budget) -> CheckResult {
        let roles = [
            ("write", ValueRole::Argument(ValueShape::Anything)),
            ("read", ValueRole::Returns(ValueShape::Collection)),
        ];
        keyed::judge(self.name(), input, budget, &roles, check_one)
    }
}

fn check_one(input: &CheckInput<'_>, budget: &dyn Budget) -> CheckResult {
    let operations = &input.history.operations;
    let mut writes: HashMap<&Value, &Operation> = HashMap::new();
    for operation in operations {
        let tried = &*operation.f == "write" && operation.outcome != Outcome::Fail;
        if tried && writes.insert(&operation.input, operation).is_some() {
            return CheckResult::unknown(
                CHECKER.name,
                format!(
                    "{} is written more than once",
                    words::show(&operation.input)
                ),
            );
        }
    }
    if let Err(limit) = budget.spend((writes.len() * WRITE_BYTES) as u64) {
        return CheckResult::unknown(CHECKER.name, format!("{limit} while collecting writes"));
    }
    // Acknowledged writes in completion order.
    let mut ended: Vec<(u64, &Value, &Operation)> = writes
        .iter()
        .filter(|(_, write)| write.outcome == Outcome::Ok)
        .filter_map(|(value, write)| Some((write.completed_index?, *value, *write)))
        .collect();
    ended.order_by_key(|(end, ..)| *end);
    let position: HashMap<&Value, usize> = ended
        .iter()
        .enumerate()
        .map(|(position, (_, value, _))| (*value, position))
        .collect();
    let (mut reads, mut violations) = (0_usize, Vec::new());
    let mut malformed: Vec<&Operation> = Vec::new();
    let mut seen = vec![usize::MAX; ended.len()];
    let written: Types = writes.keys().copied().map(Types::of).collect();
    let fits = |found: &&Vec<Value>| written.admit(found.iter().map(Types::of).collect());
    for read in operations {
        if &*read.f != "read" || read.outcome != Outcome::Ok {
            continue;
        }
        let Some(found) = read.output.as_array().filter(fits) else {
            malformed.push(read);
            continue;
        };
        let number = reads;
        reads += 1;
        let mut latest: Option<&Operation> = None;
        for value in found {
            if let Some(position) = position.get(value) {
                seen[*position] = number;
            }
            if let Some(write) = writes.get(value)
                && latest.is_none_or(|known| known.index < write.index)
            {
                latest = Some(write);
            }
        }
        let Some(latest) = latest else { continue };
        let before = ended.partition_point(|(end, ..)| *end < latest.index);
        if let Some(missing) = (0..before).find(|position| seen[*position] != number) {
            violations.push((read, ended[missing].2, latest));
        }
    }
    let shown = words::plural(reads, "read", "reads");
    let (verdict, summary) = if !violations.is_empty() {
        (
            Verdict::Invalid,
            format!(
                "{} of {shown} lack an earlier write and have a later one",
                words::count(violations.len() as u64)
            ),
        )
    } else if reads == 0 || ended.is_empty() {
        (Verdict::Unknown, "no read or no write succeeded".to_owned())
    } else {
        (
            Verdict::Valid,
            format!(
                "{shown} in the order of {}",
                words::plural(ended.len(), "write", "writes")
            ),
        )
    };
    let mut result = CheckResult::new(CHECKER.name, verdict, summary);
    result.looked_at = (reads + writes.len()) as u64;
    for (read, missing, latest) in &violations {
        let clock = TimeFormatter::spanning([end_ns(missing), latest.invoked_ns, end_ns(read)]);
        let story = format!(
            "The write of {} had ended at {}, before that of {} began at {}; process {} read the second without the first at {}.",
            words::show(&missing.input),
            clock.at(end_ns(missing)),
            words::show(&latest.input),
            clock.at(latest.invoked_ns),
            words::process(read),
            clock.at(end_ns(read))
        );
        let title = "A later write was seen without the earlier one.";
        words::add_anomaly(
            &mut result,
            "causal-reverse",
            title,
            story,
            &[missing, latest, read],
        );
    }
    if let Some(first) = malformed.first() {
        words::unreadable(
            &mut result,
            malformed.len(),
            first,
            &format!("a list of {written}"),
        );
    } else if verdict == Verdict::Unknown {
        words::nothing_judged(&mut result, input.history);
    }
    result.set_figure("read_count", reads);
    result.set_figure("write_count", ended.len());
    result.set_figure("reversed_count", violations.len());
    words::finish(result)
}

fn planted_bugs() -> Family {
    let bugs = vec![Bug::new("reversed").found_by(CHECKER.name, &["causal-reverse"])];
    object::family::<SimulatedWrites>(CHECKER.name, bugs)
}

/// Bug 0: a reader is not shown a write that had ended before a later one began.
#[derive(Default)]
struct SimulatedWrites {
    written: Vec<u64>,
    next: u64,
}

impl SimulatedObject for SimulatedWrites {
    fn next_request(&mut self, rng: &mut ChaCha8Rng, _process: usize) -> Option<ObjectRequest> {
        if rng.random() {
            return Some(ObjectRequest::reliable("read", Value::Null));
        }
        self.next += 1;
        Some(ObjectRequest::unreliable("write", json!(self.next)))
    }

    fn apply(
        &mut self,
        _rng: &mut ChaCha8Rng,
        _process: usize,
        request: &ObjectRequest,
        _bug: &mut BugSwitch,
    ) -> Result<Value, &'static str> {
        if request.f == "write" {
            self.written.extend(request.input.as_u64());
            return Ok(request.input.clone());
        }
        Ok(json!(self.written))
    }

    fn final_request(&mut self, number: usize, bug: &mut BugSwitch) -> Option<ObjectRequest> {
        match number {
            0 | 1 => {
                self.next += 1;
                Some(ObjectRequest::unreliable("write", json!(self.next)))
            }
            2 => {
                if bug.fires(0) {
                    let earlier = self.next - 1;
                    self.written.retain(|value| *value != earlier);
                }
                Some(ObjectRequest::reliable("read", Value::Null))
            }
            _ => None,
        }
    }
}
