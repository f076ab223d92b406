//! The final phase checks that membership can still change. Its steps run sequentially on one thread.
//!
//! It joins and removes the untouched canary, and retries each member in doubt as follows:
//!
//! ```text
//! list ── in it, or the system joins wiped nodes only, or it was a remove ──┐
//!   └─ not in it ─▶ retry-unwiped ──────────────────────────────────────────┤
//! ┌─────────────────────────────────────────────────────────────────────────┘
//! ▼
//! retry-remove by force ── ok ──▶ retry-join
//!            └─ not ok ─▶ list ── not in it ──▶ retry-join ── ok ──▶ retry-remove by force
//!                           └─ in it: the remove was refused, and a member cannot join
//! ```
//!
//! The unwiped retry is a user's first attempt, on the restarted daemon as it is. A listed member skips it.
//!
//! Each removed node is probed for whether it still takes part. A step is tried up to [`TRIES`] times: two
//! refusals from a settled cluster count as permanent. A removal of unknown outcome may have worked, so the
//! sources get time to settle after it.

use std::{collections::VecDeque, time::Duration};

use harness_core::{
    event::{Event, EventType},
    generator::{Context, Generator, Next, Op, OpSpec},
    length,
    membership::{
        CANARY_JOIN, CANARY_REMOVE, JoinValue, LIST, REMOVED_PROBE, RETRY_JOIN, RETRY_REMOVE,
        RETRY_UNWIPED, RemoveValue, refusal::Refusal,
    },
};
use serde_json::{Value, json};

/// Attempts per step.
pub const TRIES: u32 = 2;
/// Pause between attempts.
pub const PAUSE: Duration = Duration::from_secs(2);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum FinalStep {
    CanaryJoin,
    CanaryRemove {
        force: bool,
    },
    ListBeforeRetry,
    RetryUnwiped,
    RetryRemove {
        force: bool,
    },
    ListAfterRemove,
    /// `last`: a remove succeeded already.
    RetryJoin {
        last: bool,
    },
    RetryRemoveLast {
        force: bool,
    },
    RemovedProbe,
}

#[derive(Default)]
pub struct FinalProbes {
    steps: VecDeque<(FinalStep, String)>,
    tried: u32,
    not_before_ns: u64,
    in_flight: bool,
    sample_pause: Duration,
    settle_pause: Duration,
}

impl FinalProbes {
    /// The steps of a run: its canary, members in doubt, removed nodes.
    pub fn new<'a>(
        canary: &str,
        in_doubt: impl IntoIterator<Item = &'a str>,
        removed: impl IntoIterator<Item = &'a str>,
    ) -> Self {
        let mut steps = VecDeque::from([(FinalStep::CanaryJoin, canary.to_owned())]);
        let with = |step| move |name: &'a str| (step, name.to_owned());
        // Probe removed nodes first: retrying members in doubt takes time and may join nodes.
        steps.extend(removed.into_iter().map(with(FinalStep::RemovedProbe)));
        steps.extend(
            in_doubt
                .into_iter()
                .map(with(FinalStep::RetryRemove { force: true })),
        );
        Self {
            steps,
            ..Self::default()
        }
    }

    /// For these members in doubt, first retries the join without a wipe. The duration is the pause after
    /// such a join, which may have changed the sources, so that they are sampled before the next step.
    #[must_use]
    pub fn with_unwiped_retries(mut self, joins: &[&str], sample_pause: Duration) -> Self {
        self.sample_pause = sample_pause;
        for (step, member) in &mut self.steps {
            if matches!(step, FinalStep::RetryRemove { .. }) && joins.contains(&member.as_str()) {
                *step = FinalStep::ListBeforeRetry;
            }
        }
        self
    }

    /// Sets the pause after a removal of unknown outcome.
    #[must_use]
    pub fn with_settle_pause(mut self, settle_pause: Duration) -> Self {
        self.settle_pause = settle_pause;
        self
    }

    fn then(&mut self, step: FinalStep, member: &str) {
        self.steps.push_front((step, member.to_owned()));
    }

    fn pause(&mut self, duration: Duration, event: &Event) {
        let duration_ns = length::ns(duration);
        let until_ns = event.time_ns.saturating_add(duration_ns);
        self.not_before_ns = self.not_before_ns.max(until_ns);
    }

    fn ended(&mut self, event: &Event) {
        let Some((step, member)) = self.steps.pop_front() else {
            return;
        };
        let ok = event.event_type == EventType::Ok;
        self.tried += 1;
        if event.event_type == EventType::Info && [RETRY_REMOVE, CANARY_REMOVE].contains(&&*event.f)
        {
            self.pause(self.settle_pause, event);
        }
        // An indeterminate join is not retried, since its name may now be taken.
        let again = match step {
            FinalStep::CanaryJoin | FinalStep::RetryUnwiped | FinalStep::RetryJoin { .. } => {
                event.event_type == EventType::Fail
            }
            FinalStep::CanaryRemove { .. }
            | FinalStep::RetryRemove { .. }
            | FinalStep::RetryRemoveLast { .. }
            | FinalStep::ListBeforeRetry
            | FinalStep::ListAfterRemove
            | FinalStep::RemovedProbe => !ok,
        };
        if again && self.tried < TRIES {
            self.pause(PAUSE, event);
            // A leader needs a graceful remove, because a forced one does not contact it.
            let leads = Refusal::of(event.error.as_ref()) == Some(Refusal::Leads);
            let next = match step {
                FinalStep::RetryRemove { .. } => FinalStep::RetryRemove { force: !leads },
                FinalStep::RetryRemoveLast { .. } => FinalStep::RetryRemoveLast { force: !leads },
                other => other,
            };
            self.then(next, &member);
            return;
        }
        self.tried = 0;
        let listed = || {
            let names = event.value.as_array();
            names.is_some_and(|names| names.iter().any(|name| name == member.as_str()))
        };
        match (step, event.event_type) {
            (FinalStep::CanaryJoin, EventType::Ok) => {
                self.then(FinalStep::CanaryRemove { force: false }, &member);
            }
            (FinalStep::CanaryJoin, EventType::Info) => {
                self.then(FinalStep::CanaryRemove { force: true }, &member);
            }
            (FinalStep::ListBeforeRetry, EventType::Ok) if !listed() => {
                self.then(FinalStep::RetryUnwiped, &member);
            }
            (FinalStep::ListBeforeRetry, _) => {
                self.then(FinalStep::RetryRemove { force: true }, &member)
            }
            (FinalStep::RetryUnwiped, _) => {
                // A refused join changed nothing.
                if event.event_type != EventType::Fail {
                    self.pause(self.sample_pause, event);
                }
                self.then(FinalStep::RetryRemove { force: true }, &member);
            }
            (FinalStep::RetryRemove { .. }, EventType::Ok) => {
                self.then(FinalStep::RetryJoin { last: true }, &member);
            }
            (FinalStep::RetryRemove { .. }, _) => self.then(FinalStep::ListAfterRemove, &member),
            (FinalStep::ListAfterRemove, EventType::Ok) if !listed() => {
                self.then(FinalStep::RetryJoin { last: false }, &member);
            }
            (FinalStep::RetryJoin { last: false }, EventType::Ok) => {
                self.then(FinalStep::RetryRemoveLast { force: true }, &member);
            }
            _ => {}
        }
    }
}

/// What an operator tries with a member whose join or remove is in doubt. The final phase of a run and the repairs of
/// a sweep consist of these.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Repair {
    /// The node joins with the data that it has.
    JoinUnwiped,
    Remove {
        force: bool,
    },
    /// The node is wiped, and joins.
    JoinWiped,
}

impl Repair {
    /// The operation that does this to `member`.
    pub fn operation(self, member: &str) -> OpSpec {
        match self {
            Self::JoinUnwiped => join_operation(RETRY_UNWIPED, member),
            Self::Remove { force } => remove_operation(RETRY_REMOVE, member, force),
            Self::JoinWiped => join_operation(RETRY_JOIN, member),
        }
    }
}

fn join_operation(f: &str, member: &str) -> OpSpec {
    let value = JoinValue {
        member: member.to_owned(),
        ..JoinValue::default()
    };
    OpSpec::new(f, value)
}

fn remove_operation(f: &str, member: &str, force: bool) -> OpSpec {
    let member = member.to_owned();
    OpSpec::new(f, RemoveValue { member, force })
}

fn spec(step: FinalStep, member: &str) -> OpSpec {
    match step {
        FinalStep::CanaryJoin => join_operation(CANARY_JOIN, member),
        FinalStep::CanaryRemove { force } => remove_operation(CANARY_REMOVE, member, force),
        FinalStep::RetryRemove { force } | FinalStep::RetryRemoveLast { force } => {
            Repair::Remove { force }.operation(member)
        }
        FinalStep::RetryUnwiped => Repair::JoinUnwiped.operation(member),
        FinalStep::RetryJoin { .. } => Repair::JoinWiped.operation(member),
        FinalStep::ListBeforeRetry | FinalStep::ListAfterRemove => OpSpec::new(LIST, Value::Null),
        FinalStep::RemovedProbe => OpSpec::new(REMOVED_PROBE, json!({ "member": member })),
    }
}

impl Generator for FinalProbes {
    fn peek(&self, context: &Context<'_>) -> Next {
        if self.in_flight {
            return Next::Pending { until_ns: None };
        }
        let Some((step, member)) = self.steps.front() else {
            return Next::Done;
        };
        if context.time_ns < self.not_before_ns {
            return Next::Pending {
                until_ns: Some(self.not_before_ns),
            };
        }
        spec(*step, member).now(context)
    }

    fn commit(&mut self, _context: &Context<'_>, _op: &Op) {
        self.in_flight = true;
    }

    fn update(&mut self, _context: &Context<'_>, _thread: usize, event: &Event) {
        if event.event_type != EventType::Invoke {
            self.in_flight = false;
            self.ended(event);
        }
    }
}

#[cfg(test)]
mod tests {
    use harness_core::generator::simulate::{SimulatedResponse, simulate};

    use super::*;

    /// The operations invoked when each completes as `answer` specifies.
    fn invoked_operations(
        probes: &mut FinalProbes,
        mut answer: impl FnMut(&str) -> (EventType, Value),
    ) -> Vec<String> {
        let simulated = simulate(
            probes,
            1,
            1000,
            &mut |op, _| {
                let (event_type, value) = answer(&op.f);
                SimulatedResponse {
                    latency_ns: 1,
                    event_type,
                    value,
                }
            },
            &mut |_, _, _| {},
        );
        assert!(!simulated.stuck && !simulated.cut);
        let invoked = |event: &Event| {
            let member = event.value["member"].as_str().unwrap_or_default();
            (event.event_type == EventType::Invoke).then(|| format!("{} {member}", event.f))
        };
        simulated.events.iter().filter_map(invoked).collect()
    }

    #[test]
    fn each_member_is_tried_in_the_order_that_its_state_allows() {
        use EventType::{Fail, Info, Ok};
        type Answer = fn(&str, u32) -> (EventType, Value);
        let table: [(&str, Answer, &[&str]); 4] = [
            (
                "it can be removed and joined",
                |_, _| (Ok, Value::Null),
                &["retry-remove n4", "retry-join n4"],
            ),
            (
                "its join never took effect",
                |f, nth| match (f, nth) {
                    ("retry-remove", 0 | 1) => (Fail, Value::Null),
                    ("list", _) => (Ok, json!(["n1"])),
                    _ => (Ok, Value::Null),
                },
                &[
                    "retry-remove n4",
                    "retry-remove n4",
                    "list ",
                    "retry-join n4",
                    "retry-remove n4",
                ],
            ),
            (
                "its name is permanently taken",
                |f, _| match f {
                    "list" => (Ok, json!(["n1"])),
                    _ => (Fail, Value::Null),
                },
                &[
                    "retry-remove n4",
                    "retry-remove n4",
                    "list ",
                    "retry-join n4",
                    "retry-join n4",
                ],
            ),
            (
                "it is a member for ever",
                |f, _| match f {
                    "list" => (Ok, json!(["n1", "n4"])),
                    _ => (Info, Value::Null),
                },
                &["retry-remove n4", "retry-remove n4", "list "],
            ),
        ];
        for (what, answer, expected) in table {
            let mut probes = FinalProbes::new("n5", ["n4"], []);
            let mut counts = std::collections::BTreeMap::new();
            let all = invoked_operations(&mut probes, |f| {
                if f.starts_with("canary") {
                    return (Ok, Value::Null);
                }
                let count = counts.entry(f.to_owned()).or_insert(0);
                *count += 1;
                answer(f, *count - 1)
            });
            assert_eq!(all[..2], ["canary-join n5", "canary-remove n5"], "{what}");
            assert_eq!(all[2..], *expected, "{what}");
        }
    }

    #[test]
    fn a_join_in_doubt_is_asked_for_unwiped_first_unless_the_member_is_listed() {
        use EventType::{Fail, Info, Ok};
        let after = ["retry-remove n4", "retry-join n4"];
        for (listed, retried, expected) in [
            (json!(["n1", "n4"]), Ok, &["list "][..]),
            (json!(["n1"]), Ok, &["list ", "retry-unwiped n4"]),
            // Whether it took effect is unknown, so it is not tried again.
            (json!(["n1"]), Info, &["list ", "retry-unwiped n4"]),
            (
                json!(["n1"]),
                Fail,
                &["list ", "retry-unwiped n4", "retry-unwiped n4"],
            ),
        ] {
            let mut probes =
                FinalProbes::new("n5", ["n3", "n4"], []).with_unwiped_retries(&["n4"], PAUSE);
            let all = invoked_operations(&mut probes, |f| match f {
                "list" => (Ok, listed.clone()),
                "retry-unwiped" => (retried, Value::Null),
                _ => (Ok, Value::Null),
            });
            // n3's was a remove, or its system joins wiped nodes only.
            assert_eq!(all[2..4], ["retry-remove n3", "retry-join n3"]);
            assert_eq!(
                all[4..],
                [expected, &after].concat(),
                "{listed} {retried:?}"
            );
        }
    }

    #[test]
    fn a_canary_that_cannot_join_is_not_removed_and_removed_nodes_are_asked() {
        let mut probes = FinalProbes::new("n5", [], ["n2", "n3"]);
        let all = invoked_operations(&mut probes, |f| match f {
            CANARY_JOIN => (EventType::Fail, Value::Null),
            _ => (EventType::Ok, Value::Null),
        });
        assert_eq!(
            all,
            [
                "canary-join n5",
                "canary-join n5",
                "removed-probe n2",
                "removed-probe n3"
            ]
        );
    }

    #[test]
    fn the_sources_get_time_to_settle_after_a_removal_of_unknown_outcome() {
        let settle = 10 * PAUSE;
        let mut probes = FinalProbes::new("n5", ["n4"], []).with_settle_pause(settle);
        let mut removals = 0;
        let mut respond = |op: &Op| {
            removals += u32::from(&*op.f == RETRY_REMOVE);
            SimulatedResponse {
                latency_ns: 0,
                event_type: if removals == 1 {
                    EventType::Info
                } else {
                    EventType::Ok
                },
                value: Value::Null,
            }
        };
        let events = simulate(
            &mut probes,
            1,
            1000,
            &mut |op, _| respond(op),
            &mut |_, _, _| {},
        )
        .events;
        let removals = events.iter().filter(|event| &*event.f == RETRY_REMOVE);
        let times: Vec<u128> = removals.map(|event| event.time_ns.into()).collect();
        assert_eq!(times[2] - times[1], settle.as_nanos());
    }

    /// A forced removal of the leader is refused; a graceful one transfers leadership first.
    #[test]
    fn leader_in_doubt_is_removed_gracefully() {
        let mut probes = FinalProbes::new("n5", ["n2"], []);
        let fails = |probes: &mut FinalProbes, kind: &str| {
            probes.ended(&Event {
                index: 0,
                time_ns: 0,
                process: harness_core::event::Process::Client(0),
                node: None,
                event_type: EventType::Fail,
                f: RETRY_REMOVE.into(),
                value: Value::Null,
                error: Some(harness_core::event::OpError {
                    kind: kind.to_owned(),
                    message: String::new(),
                }),
            });
            probes.steps.front().map(|(step, _)| *step)
        };
        for (kind, force) in [(Refusal::Leads.as_str(), false), ("busy", true)] {
            probes.steps = [(FinalStep::RetryRemove { force: true }, "n2".to_owned())].into();
            probes.tried = 0;
            let next = fails(&mut probes, kind);
            assert_eq!(next, Some(FinalStep::RetryRemove { force }), "{kind}");
        }
    }
}
