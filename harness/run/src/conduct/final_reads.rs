//! The phase `final-reads`: reads all data through every running member, until they agree or the settle time is over.
//!
//! A member that was just started may lag, so only its last answer says what it has for good. The checkers
//! judge those last answers; the comparison here only decides when to stop.

use std::{
    hash::{BuildHasher, BuildHasherDefault, DefaultHasher},
    sync::Arc,
    time::Duration,
};

use harness_checkers::{
    completeness::Copies,
    final_reads::{ANSWER_LIMIT, BEHIND, PHASE},
    lost_writes::RECEIPTS,
};
use harness_core::{
    event::{Event, EventType},
    generator::{BoxGenerator, Combine, Context, Generator, Next, Op, OpSpec},
    length,
    operation::Effect,
};
use harness_lab::Node;
use harness_workloads::{api::Task, client::Clients, workload::membership::data};
use serde_json::Value;

use super::{
    ActiveRun, ConductError, InterpreterCall, membership::SETTLE, own_copies::CopyReaders,
};
use crate::{cancel::Cancel, collect, recorder::Recorder};

const RETRY_PAUSE: Duration = Duration::from_millis(100);
/// The pause between two rounds is the settle time divided by this.
const ROUNDS_MAX: u64 = 20;

impl ActiveRun<'_> {
    pub(super) async fn final_reads(&mut self, recorder: &Recorder) -> Result<(), ConductError> {
        self.audit_holdings(recorder).await?;
        self.perform_on_api(Task::Audit, recorder).await?;
        self.read_all_data(recorder).await?;
        self.record_digests(recorder).await
    }

    async fn read_all_data(&mut self, recorder: &Recorder) -> Result<(), ConductError> {
        let (system, workload) = (self.setup.system.clone(), self.setup.workload.clone());
        if self.membership.is_some() && !system.has_clients() && data::chosen(&*workload).is_none()
        {
            return Ok(());
        }
        if workload.needs_drain() {
            // A dequeue is a write, so no single copy can answer it.
            self.record_copies(&self.certain_members(recorder)?, |_| false);
            return self.drain(recorder).await;
        }
        let reads = workload.reads_of_all(&recorder.keys());
        if !reads.is_empty() {
            return self.read_through_members(reads, recorder).await;
        }
        let mut load = self.load_parameters();
        // A member that answers only at the end of its limit still needs time to deliver its data.
        load.time_limit = self.answer_limit().saturating_add(ANSWER_LIMIT);
        let Some(generator) = workload.final_reads(&load) else {
            return Ok(());
        };
        // A workload whose reads may lag waits for each copy itself. Any other needs ordinary reads.
        let readers = Arc::new(CopyReaders::new(self.clients(), Duration::ZERO));
        let may_lag = workload
            .operation_kinds()
            .iter()
            .any(|kind| kind.effect == Effect::LocalRead);
        let clients: Arc<dyn Clients> = if may_lag {
            readers.clone()
        } else {
            self.clients()
        };
        self.run_final_reads(generator, clients, self.setup.concurrency, recorder)
            .await?;
        self.record_copies(&self.certain_members(recorder)?, |node| {
            readers.has_read_copy_of(node)
        });
        Ok(())
    }

    async fn read_through_members(
        &mut self,
        mut reads: Vec<OpSpec>,
        recorder: &Recorder,
    ) -> Result<(), ConductError> {
        let members = self.running_members(recorder).await?;
        let system = self.setup.system.clone();
        let clients = self.setup.data_clients(&members);
        reads.extend(clients.keeps_receipts().then(|| OpSpec::new(RECEIPTS, ())));
        let readers = (0..members.len()).map(|thread| clients.node_of_thread(thread));
        // The answers of clients that are bound to no node say nothing about one member.
        if let Some(readers) = readers.collect::<Option<Vec<_>>>() {
            let readers = readers.iter().map(ToString::to_string).collect();
            self.record_measurement(|measured| measured.final_readers = Some(readers));
        }
        if members.is_empty() {
            return Ok(());
        }
        let settle = system.timing().map_or(SETTLE, |timing| timing.settle);
        let rounds = UntilAgreed::new(reads, members.len(), settle, self.answer_limit());
        let readers = Arc::new(CopyReaders::new(clients, settle));
        self.run_final_reads(rounds.boxed(), readers.clone(), members.len(), recorder)
            .await?;
        // A member without the server has no copy: another node stands in for it.
        let servers = members.iter().enumerate().filter(|(thread, node)| {
            let reader = readers.node_of_thread(*thread);
            reader.is_none_or(|reader| *reader == *node.name.as_str())
        });
        let servers = Vec::from_iter(servers.map(|(_, node)| node.clone()));
        self.record_copies(&servers, |node| readers.has_read_copy_of(node));
        Ok(())
    }

    /// How long a member may fail a read before it is left out. Reads have the recovery timeout, as writes do.
    pub(super) fn answer_limit(&self) -> Duration {
        let healed_ns = self.meta.phase("heal").and_then(|phase| phase.end_ns);
        let since_heal_ns = healed_ns.map_or(0, |ns| self.now_ns().abs_diff(ns));
        let timeout = self.setup.recovery_timeout;
        ANSWER_LIMIT.max(timeout.saturating_sub(Duration::from_nanos(since_heal_ns)))
    }

    /// A simulation has no copies.
    fn record_copies(&mut self, members: &[Node], is_read: impl Fn(&str) -> bool) {
        if !self.meta.simulated {
            let names = members.iter().map(|node| node.name.to_string());
            self.copies = Copies::of(names, is_read);
        }
    }

    async fn run_final_reads(
        &mut self,
        generator: BoxGenerator,
        clients: Arc<dyn Clients>,
        concurrency: usize,
        recorder: &Recorder,
    ) -> Result<(), ConductError> {
        self.begin_phase(PHASE, None)?;
        self.interpret(InterpreterCall {
            generator: self.without_lost(generator, &*clients, concurrency),
            clients,
            concurrency,
            deadlines: self.deadlines(),
            recorder: recorder.clone(),
            cancel: Cancel::new(),
        })
        .await
    }

    /// The certain members, without those whose process is known to have ended. Records the latter.
    pub(super) async fn running_members(
        &mut self,
        recorder: &Recorder,
    ) -> Result<Vec<Node>, ConductError> {
        let mut members = self.certain_members(recorder)?;
        let Some(start) = &self.setup.system.capabilities().start else {
            return Ok(members);
        };
        let heartbeat = self.heartbeat.as_deref();
        let mut ended = Vec::new();
        for node in &members {
            let name = node.name.to_string();
            let runs = collect::unless_lost(heartbeat, &name, start.is_running(node)).await;
            ended.extend(matches!(runs, Ok(Ok(false))).then_some(name));
        }
        if !ended.is_empty() {
            members.retain(|node| !ended.contains(&node.name.to_string()));
            self.record_measurement(|measured| measured.not_running_at_end = ended);
        }
        Ok(members)
    }
}

/// Rounds in which each thread does each read. The next round has the reads whose answers differed.
struct UntilAgreed {
    reads: Vec<OpSpec>,
    /// By thread.
    readers: Vec<FinalReader>,
    settle_ns: u64,
    answer_limit_ns: u64,
    /// Set by the first `advance`.
    began_ns: Option<u64>,
    is_last_round: bool,
}

#[derive(Clone, Default)]
struct FinalReader {
    /// Digests of this round's answers, in the order of the reads.
    answers: Vec<u64>,
    not_before_ns: u64,
    failing_since_ns: Option<u64>,
    is_left_out: bool,
}

impl UntilAgreed {
    fn new(reads: Vec<OpSpec>, threads: usize, settle: Duration, answer_limit: Duration) -> Self {
        Self {
            reads,
            readers: vec![FinalReader::default(); threads],
            settle_ns: length::ns(settle),
            answer_limit_ns: length::ns(answer_limit),
            began_ns: None,
            is_last_round: false,
        }
    }

    /// The threads that have reads left in this round.
    fn unfinished(&self) -> impl Iterator<Item = (usize, &FinalReader)> {
        let readers = self.readers.iter().enumerate();
        readers.filter(|(_, reader)| !reader.is_left_out && reader.answers.len() < self.reads.len())
    }

    fn answers_differ(&self, read: usize) -> bool {
        let readers = self.readers.iter().filter(|reader| !reader.is_left_out);
        let mut answers = readers.map(|reader| reader.answers[read]);
        let first = answers.next();
        answers.any(|answer| Some(answer) != first)
    }
}

/// Ignores the order of the outermost list: members may return a set in any order.
pub(super) fn digest(answer: &Value) -> u64 {
    let hash = |value| BuildHasherDefault::<DefaultHasher>::default().hash_one(value);
    match answer {
        Value::Array(items) => items.iter().map(hash).fold(0, u64::wrapping_add),
        other => hash(other),
    }
}

impl Generator for UntilAgreed {
    fn advance(&mut self, context: &Context<'_>) {
        let began_ns = *self.began_ns.get_or_insert(context.time_ns);
        for (thread, reader) in self.readers.iter_mut().enumerate() {
            reader.is_left_out |= !context.threads.contains(thread);
        }
        if self.is_last_round || self.unfinished().next().is_some() {
            return;
        }
        let differing = (0..self.reads.len()).filter(|read| self.answers_differ(*read));
        self.reads = differing.map(|read| self.reads[read].clone()).collect();
        let next_ns = context.time_ns + self.settle_ns / ROUNDS_MAX;
        self.is_last_round = next_ns - began_ns >= self.settle_ns;
        for reader in &mut self.readers {
            reader.answers.clear();
            reader.not_before_ns = next_ns;
        }
    }

    fn peek(&self, context: &Context<'_>) -> Next {
        let free = self
            .unfinished()
            .filter(|(thread, _)| context.free.contains(*thread));
        match free.min_by_key(|(_, reader)| reader.not_before_ns) {
            Some((thread, reader)) => {
                let OpSpec { f, value } = self.reads[reader.answers.len()].clone();
                Next::Op(Op {
                    time_ns: reader.not_before_ns.max(context.time_ns),
                    thread,
                    f,
                    value,
                })
            }
            None if self.unfinished().next().is_some() => Next::Pending { until_ns: None },
            None => Next::Done,
        }
    }

    fn commit(&mut self, _context: &Context<'_>, _op: &Op) {}

    fn update(&mut self, _context: &Context<'_>, thread: usize, event: &Event) {
        let reader = &mut self.readers[thread];
        let since_ns = *reader.failing_since_ns.get_or_insert(event.time_ns);
        match event.event_type {
            EventType::Invoke => {}
            EventType::Ok => {
                reader.answers.push(digest(&event.value));
                reader.failing_since_ns = None;
            }
            // The member has answered, and `CopyReaders` limits how long it may lag.
            EventType::Fail if event.error.iter().any(|error| error.kind == BEHIND) => {
                reader.failing_since_ns = None;
                reader.not_before_ns = event.time_ns + self.settle_ns / ROUNDS_MAX;
            }
            EventType::Fail | EventType::Info => {
                reader.is_left_out |= event.time_ns - since_ns >= self.answer_limit_ns;
                reader.not_before_ns = event.time_ns + length::ns(RETRY_PAUSE);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use harness_core::generator::simulate::{SimulatedResponse, simulate};
    use serde_json::json;

    use super::*;

    const SECOND: u64 = 1_000_000_000;

    /// Reads keys 0 and 1 through three members, with a settle time of 10 s. Only the last member's answer for
    /// key 1 can be odd. Returns the second at which each key was last asked for.
    fn last_asked_s(odd: fn(u64) -> Option<Value>) -> [u64; 2] {
        let reads = [0, 1].map(|key| OpSpec::new("read", key)).to_vec();
        let mut rounds = UntilAgreed::new(reads, 3, Duration::from_secs(10), ANSWER_LIMIT);
        let mut last_s = [u64::MAX; 2];
        let mut respond = |op: &Op, _| {
            let key = op.value.as_u64().unwrap() as usize;
            last_s[key] = op.time_ns / SECOND;
            let value = match (op.thread, key) {
                (2, 1) => odd(last_s[key]),
                _ => Some(json!([1, 2])),
            };
            SimulatedResponse {
                latency_ns: SECOND / 100,
                event_type: value.as_ref().map_or(EventType::Fail, |_| EventType::Ok),
                value: value.unwrap_or_default(),
            }
        };
        let simulated = simulate(&mut rounds, 3, 10_000, &mut respond, &mut |_, _, _| {});
        assert!(!simulated.stuck && !simulated.cut);
        last_s
    }

    #[test]
    fn a_read_is_repeated_until_members_agree_or_the_settle_time_is_over() {
        assert_eq!(last_asked_s(|_| Some(json!([2, 1]))), [0, 0]);
        let lags = |second| {
            Some(if second < 4 {
                json!([1])
            } else {
                json!([1, 2])
            })
        };
        assert_eq!(last_asked_s(lags), [0, 4]);
        assert_eq!(last_asked_s(|_| Some(json!([1]))), [0, 10]);
    }

    #[test]
    fn a_member_that_fails_is_asked_again_up_to_a_limit() {
        assert_eq!(
            last_asked_s(|second| (second >= 15).then(|| json!([1, 2]))),
            [0, 15]
        );
        assert_eq!(last_asked_s(|_| None), [0, 30]);
    }
}
