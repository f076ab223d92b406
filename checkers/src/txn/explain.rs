//! Turns a cycle into a witness that explains each edge.

use std::collections::BTreeSet;

use harness_core::{
    history::Operation,
    verdict::{Edge, Witness},
};

use super::{
    anomaly::{Anomaly, CycleClass, Order},
    cycles::FoundCycle,
    findings::{clock, describe_txn, edge, equals, key, name, shown},
    graph::{
        ANY_RW, EdgeKinds, PROCESS, REALTIME, RW_PROCESS, RW_REALTIME, WR, WW_PROCESS, WW_REALTIME,
    },
    input::Transactions,
    paths::PathEdge,
    unread::NeitherFirst,
};
use crate::words::{self, TimeFormatter, end_ns};

/// Transactions of a component that are shown if no short cycle was found.
const AMONG_SHOWN: usize = 20;

/// Version information that lists and registers provide for explanations.
pub(super) trait VersionInfo: Sync {
    /// The verb for a write, such as "appended".
    fn verb(&self) -> &'static str;

    /// The phrase for a stale result, such as "an old value".
    fn shows(&self) -> &'static str;

    /// The indices of the two steps that cause an edge.
    fn reason(&self, from: u32, to: u32, kind: EdgeKinds) -> Option<(usize, usize)>;

    /// Why the version at the second of these steps is newer, where that is inferred.
    fn evidence(&self, _first: usize, _second: usize, _kind: EdgeKinds) -> Option<OrderEvidence> {
        None
    }

    /// Chooses the cycle to display and identifies its stale reader.
    fn display_cycle(&self, found: &FoundCycle) -> DisplayCycle {
        let old = match is_old_read(found.anomaly) {
            true => StaleReader::RwSource,
            false => StaleReader::Unknown,
        };
        DisplayCycle {
            steps: found.steps.clone(),
            old,
        }
    }
}

/// A cycle prepared for display.
pub(super) struct DisplayCycle {
    pub steps: Vec<PathEdge>,
    pub old: StaleReader,
}

/// Which transaction of a witness made a stale read.
#[derive(Clone, Copy)]
pub(super) enum StaleReader {
    Unknown,
    /// The source of the anti-dependency.
    RwSource,
    /// A transaction outside the cycle whose read causes this edge.
    Outside(PathEdge, u32),
}

/// A transaction that read or wrote a version.
pub(super) struct VersionAccess {
    pub txn: u32,
    /// It wrote it; otherwise it read it.
    pub wrote: bool,
}

/// Two accesses that order two versions.
pub(super) struct OrderEvidence {
    pub before: VersionAccess,
    pub after: VersionAccess,
    /// The first had ended before the second began; otherwise one process did both.
    pub realtime: bool,
}

/// Formats transaction names. In a story, the first mention adds the process and, for `timed`, the time.
struct TxnNames {
    clock: TimeFormatter,
    introduced: Option<BTreeSet<u64>>,
    timed: Option<u64>,
}

impl TxnNames {
    fn plain(clock: TimeFormatter) -> Self {
        Self {
            clock,
            introduced: None,
            timed: None,
        }
    }

    fn introducing(clock: TimeFormatter, timed: Option<u64>) -> Self {
        Self {
            clock,
            introduced: Some(BTreeSet::new()),
            timed,
        }
    }

    fn of(&mut self, operation: &Operation) -> String {
        let first = self
            .introduced
            .as_mut()
            .is_some_and(|explained| explained.insert(operation.index));
        match first {
            true if Some(operation.index) == self.timed => describe_txn(operation, self.clock),
            true => format!(
                "{} (process {})",
                name(operation),
                words::process(operation)
            ),
            false => name(operation),
        }
    }
}

pub(super) fn cycle(
    txns: &Transactions,
    found: &FoundCycle,
    versions: &dyn VersionInfo,
) -> Witness {
    if found.steps.is_empty() {
        return without_steps(txns, found);
    }
    let DisplayCycle { steps, old } = versions.display_cycle(found);
    let steps = from_earliest(&steps);
    let members: Vec<Operation> = steps.iter().map(|step| txns.operation(step.from)).collect();
    let mut shown = members.clone();
    for txn in evidence_txns(&steps, versions) {
        let operation = txns.operation(txn);
        if !shown.iter().any(|known| known.index == operation.index) {
            shown.push(operation);
        }
    }
    let shown: Vec<&Operation> = shown.iter().collect();
    let clock = clock(&shown);
    let edges: Vec<Edge> = steps
        .iter()
        .map(|step| {
            let words = explain_edge(txns, *step, versions, &mut TxnNames::plain(clock));
            edge(txns, step.from, step.to, words)
        })
        .collect();
    // The culprit is the reader of an rw edge, else of a wr edge, else the first transaction.
    let position = steps
        .iter()
        .position(|step| step.kind & ANY_RW != 0)
        .or_else(|| steps.iter().position(|step| step.kind & WR != 0))
        .unwrap_or(0);
    let (blamed, culprit) = match old {
        StaleReader::Outside(step, txn) => (step, txn),
        _ if steps[position].kind & WR != 0 => (steps[position], steps[position].to),
        _ => (steps[position], steps[position].from),
    };
    let culprit = txns.operation(culprit);
    let old = !matches!(old, StaleReader::Unknown);
    let with_times = steps.len() == 2 && steps.iter().any(|step| step.kind & REALTIME != 0);
    let timed = (!with_times).then_some(culprit.index);
    let story = CycleStory {
        txns,
        versions,
        members: &members,
        culprit: &culprit,
        names: TxnNames::introducing(clock, timed),
    }
    .render(&steps, blamed, (found.anomaly, old));
    let mut witness = words::witness(
        &found.anomaly.name(),
        found.anomaly.title(),
        story,
        &shown,
        &[culprit.index],
    );
    witness.edges = edges;
    witness
}

/// The transactions that prove the inferred version orders of these edges.
fn evidence_txns(steps: &[PathEdge], versions: &dyn VersionInfo) -> Vec<u32> {
    let evidence = |step: &PathEdge| {
        let (first, second) = versions.reason(step.from, step.to, step.kind)?;
        versions.evidence(first, second, step.kind)
    };
    let explained = steps.iter().filter_map(evidence);
    explained
        .flat_map(|evidence| [evidence.before.txn, evidence.after.txn])
        .collect()
}

/// Rotates the cycle to start at the earliest invocation.
fn from_earliest(steps: &[PathEdge]) -> Vec<PathEdge> {
    let first = (0..steps.len())
        .min_by_key(|at| steps[*at].from)
        .unwrap_or(0);
    [&steps[first..], &steps[..first]].concat()
}

/// Builds the text of a cycle's witness.
struct CycleStory<'a> {
    txns: &'a Transactions,
    versions: &'a dyn VersionInfo,
    members: &'a [Operation],
    culprit: &'a Operation,
    names: TxnNames,
}

impl CycleStory<'_> {
    fn render(
        mut self,
        steps: &[PathEdge],
        blamed: PathEdge,
        (anomaly, old): (Anomaly, bool),
    ) -> String {
        let reason = |story: &mut Self, step: PathEdge| {
            explain_edge(story.txns, step, story.versions, &mut story.names)
        };
        if matches!(
            anomaly,
            Anomaly::FracturedRead(_) | Anomaly::CausalityViolation(_)
        ) {
            let missed = reason(&mut self, blamed);
            let begin = steps.iter().position(|step| *step == blamed).unwrap_or(0);
            let onward = [&steps[begin + 1..], &steps[..begin]].concat();
            let seen: Vec<String> = onward
                .into_iter()
                .map(|step| reason(&mut self, step))
                .collect();
            let culprit = self.names.of(self.culprit);
            let cause = self.names.of(&self.txns.operation(blamed.to));
            let wrong = match anomaly {
                Anomaly::FracturedRead(Order::Plain) => {
                    format!("saw a part of what {cause} did and missed another")
                }
                Anomaly::FracturedRead(_) => "did not see all that its process had done".to_owned(),
                _ => format!("saw an effect of {cause} and missed the cause"),
            };
            return format!("{missed}. But {}. So {culprit} {wrong}.", seen.join("; "));
        }
        if let [first, second] = steps {
            let (first, second) = (reason(&mut self, *first), reason(&mut self, *second));
            let culprit = self.names.of(self.culprit);
            return format!(
                "{first}. But {second}. So each of the two must come before the other; {culprit} {}.",
                self.wrong(old, "cannot be ordered")
            );
        }
        let reason = reason(&mut self, blamed);
        let members = self.members.iter().chain(self.members.first());
        let names: Vec<String> = members.map(|operation| self.names.of(operation)).collect();
        format!(
            "{reason}. The dependencies {} form a cycle: no order of these transactions explains their reads. {} {}.",
            names.join(" → "),
            self.names.of(self.culprit),
            self.wrong(old, "is the first that does not fit")
        )
    }

    fn wrong(&self, old: bool, otherwise: &str) -> String {
        match old {
            true => format!("read {}", self.versions.shows()),
            false => otherwise.to_owned(),
        }
    }
}

fn explain_edge(
    txns: &Transactions,
    step: PathEdge,
    versions: &dyn VersionInfo,
    names: &mut TxnNames,
) -> String {
    let (from, to) = (txns.operation(step.from), txns.operation(step.to));
    if step.kind & REALTIME != 0 {
        let clock = names.clock;
        return format!(
            "{} had ended ({}) before {} started ({})",
            names.of(&from),
            clock.at(end_ns(&from)),
            names.of(&to),
            clock.at(to.invoked_ns)
        );
    }
    if step.kind & PROCESS != 0 {
        return format!(
            "Process {} did {} before {}",
            from.process,
            name(&from),
            name(&to)
        );
    }
    let Some((first, second)) = versions.reason(step.from, step.to, step.kind) else {
        return format!(
            "{} must come before {}, by what they read and wrote",
            names.of(&from),
            names.of(&to)
        );
    };
    let of_key = txns.key(txns.step(first).key);
    let (one, other) = (txns.value(first), txns.value(second));
    let verb = versions.verb();
    if step.kind & ANY_RW != 0 {
        return format!(
            "{} read {} and missed the {} that {} {verb}{}",
            names.of(&from),
            equals(&of_key, &one),
            shown(&other),
            names.of(&to),
            newer(txns, step, (first, second), versions, names)
        );
    }
    if step.kind & WR != 0 {
        return format!(
            "{} read {}, and it was {} that {verb} the {}",
            names.of(&to),
            equals(&of_key, &other),
            names.of(&from),
            shown(&one)
        );
    }
    format!(
        "{} {verb} {} to {} after {} had put {} there{}",
        names.of(&to),
        shown(&other),
        key(&of_key),
        names.of(&from),
        shown(&one),
        newer(txns, step, (first, second), versions, names)
    )
}

/// Why the second version is newer than the first, if that does not follow from what was read.
fn newer(
    txns: &Transactions,
    step: PathEdge,
    (first, second): (usize, usize),
    versions: &dyn VersionInfo,
    names: &mut TxnNames,
) -> String {
    let Some(OrderEvidence {
        before,
        after,
        realtime,
    }) = versions.evidence(first, second, step.kind)
    else {
        return match step.kind {
            WW_PROCESS | RW_PROCESS => " (their order follows from what a process did first)",
            WW_REALTIME | RW_REALTIME => " (their order follows from real time)",
            _ => "",
        }
        .to_owned();
    };
    let verb = |touch: &VersionAccess| if touch.wrote { versions.verb() } else { "read" };
    let (old, new) = (shown(&txns.value(first)), shown(&txns.value(second)));
    let begin = match step.kind & ANY_RW {
        0 => ": ",
        _ => ", which is newer: ",
    };
    let (earlier, later) = (txns.operation(before.txn), txns.operation(after.txn));
    if !realtime {
        return format!(
            "{begin}process {} {} {old} in {} and then {} {new} in {}",
            earlier.process,
            verb(&before),
            name(&earlier),
            verb(&after),
            name(&later)
        );
    }
    format!(
        "{begin}{}, which {} {old}, had ended before {}, which {} {new}, started",
        names.of(&earlier),
        verb(&before),
        names.of(&later),
        verb(&after)
    )
}

/// A witness of two transactions that appended to one key and of which neither can have been first.
pub(super) fn neither_first(
    txns: &Transactions,
    pair: &NeitherFirst,
    versions: &dyn VersionInfo,
) -> Witness {
    // The proof needs every one of these transactions.
    let others = pair.among.iter().filter(|txn| !pair.txns.contains(txn));
    let shown = pair.txns.iter().chain(others);
    let shown: Vec<Operation> = shown.map(|txn| txns.operation(*txn)).collect();
    let operations: Vec<&Operation> = shown.iter().collect();
    let clock = clock(&operations);
    let explained =
        |step: &PathEdge| explain_edge(txns, *step, versions, &mut TxnNames::plain(clock));
    let edges: Vec<Edge> = pair
        .steps
        .iter()
        .map(|step| edge(txns, step.from, step.to, explained(step)))
        .collect();
    let reasons: Vec<&str> = edges.iter().map(|edge| &*edge.words).collect();
    let [first, second] = pair
        .txns
        .map(|txn| describe_txn(&txns.operation(txn), clock));
    let mut story = format!(
        "{first} and {second} both {} to {}, and neither can have been first",
        versions.verb(),
        key(&txns.key(pair.key))
    );
    if !reasons.is_empty() {
        story = format!("{story}: {}", reasons.join("; "));
    }
    let anomaly = pair.anomaly;
    let culprits = [txns.operation(pair.txns[1]).index];
    let mut witness = words::witness(
        &anomaly.name(),
        anomaly.title(),
        format!("{story}."),
        &operations,
        &culprits,
    );
    witness.edges = edges;
    witness
}

/// The cycle exists, but no short one was found.
fn without_steps(txns: &Transactions, found: &FoundCycle) -> Witness {
    let operations: Vec<Operation> = found
        .among
        .iter()
        .take(AMONG_SHOWN)
        .map(|txn| txns.operation(*txn))
        .collect();
    let operations: Vec<&Operation> = operations.iter().collect();
    let story = format!(
        "{} contain such a cycle, but the search for a short one reached its limit.",
        words::plural(found.among.len(), "transaction", "transactions")
    );
    words::witness(
        &found.anomaly.name(),
        found.anomaly.title(),
        story,
        &operations,
        &[],
    )
}

/// Whether the anomaly is a G-single that needs process or real-time order.
fn is_old_read(anomaly: Anomaly) -> bool {
    matches!(anomaly, Anomaly::Cycle(order, CycleClass::GSingle) if order != Order::Plain)
}

/// Whether stale reads can explain the cycle: it needs real time and has an anti-dependency.
pub(super) fn is_stale_read(anomaly: Anomaly) -> bool {
    matches!(anomaly, Anomaly::Cycle(Order::Realtime, cycle) if cycle >= CycleClass::GSingle)
}
