//! Builds witnesses of commit order violations.

use harness_core::verdict::Witness;

use super::{
    super::{
        findings::{describe_txn, edge, explain_commit_edge, name, witness_of},
        graph::node,
    },
    CAUSALITY_CYCLE, WeakEdge, WeakLevel, WeakReason, WeakViolation,
    reads::{External, INITIAL, TxnSessions},
};

pub(super) fn witness(sessions: &TxnSessions, broken: &WeakViolation, level: WeakLevel) -> Witness {
    match broken {
        WeakViolation::Initial { txn, step, saw } => initial(sessions, *txn, *step as usize, *saw),
        WeakViolation::Cycle(edges) => cycle_witness(sessions, edges, broken.kind(), level),
    }
}

fn initial(sessions: &TxnSessions, txn: u32, step: usize, saw: u32) -> Witness {
    let read = sessions.shown(step);
    let written = sessions.wrote_last(saw, sessions.txns.step(step).key);
    let text = format!(
        "{} read {read}, though it depends on {}, which wrote {written}",
        name(&sessions.txns.operation(txn)),
        name(&sessions.txns.operation(saw)),
    );
    let mut witness = witness_of(
        "initial-value-too-late",
        "Read the initial value after it had been overwritten.",
        &sessions.txns,
        &[txn, saw],
        |operations, clock| {
            let writer = operations.get(1).copied().unwrap_or(operations[0]);
            format!(
                "{} read {read}. Through its reads or its session it depends on {}, which wrote {written}.",
                describe_txn(operations[0], clock),
                describe_txn(writer, clock),
            )
        },
    );
    witness.edges.push(edge(&sessions.txns, saw, txn, text));
    witness
}

fn cycle_witness(
    sessions: &TxnSessions,
    edges: &[WeakEdge],
    kind: &str,
    level: WeakLevel,
) -> Witness {
    let title = match kind {
        CAUSALITY_CYCLE => "Transactions saw each other's work in a cycle.",
        _ => "No order of commits explains what was read.",
    };
    let mut numbers: Vec<u32> = edges.iter().map(|edge| edge.from).collect();
    let mut explained = Vec::new();
    for step in edges {
        let (text, reader) = explain_edge(sessions, *step, level);
        numbers.extend(reader.filter(|reader| !numbers.contains(reader)));
        explained.push(edge(&sessions.txns, step.from, step.to, text));
    }
    let names: Vec<String> = edges
        .iter()
        .chain(edges.first())
        .map(|edge| name(&sessions.txns.operation(edge.from)))
        .collect();
    let reasons: Vec<&str> = explained.iter().map(|edge| &*edge.words).collect();
    let mut witness = witness_of(kind, title, &sessions.txns, &numbers, |_, _| {
        if edges.is_empty() {
            return "A dependency cycle exists, but the search for a short one reached its limit."
                .to_owned();
        }
        format!(
            "{}. So {} must each come before the next, which is a cycle.",
            reasons.join(". "),
            names.join(" → ")
        )
    });
    witness.edges = explained;
    witness
}

/// Explains an edge. Also returns the third transaction whose read forces it, if any.
fn explain_edge(sessions: &TxnSessions, step: WeakEdge, level: WeakLevel) -> (String, Option<u32>) {
    let name_of = |txn: u32| name(&sessions.txns.operation(txn));
    let (from, to) = (name_of(step.from), name_of(step.to));
    if step.reason == WeakReason::Session
        || sessions.session[step.from as usize] == sessions.session[step.to as usize]
            && sessions.position[step.from as usize] < sessions.position[step.to as usize]
    {
        let process = sessions.txns.operation(step.from).process;
        return (format!("Process {process} did {from} before {to}"), None);
    }
    let reads = sessions.external(step.to);
    if let Some(read) = reads.iter().find(|read| read.from == step.from) {
        let read = sessions.shown(read.step as usize);
        return (format!("{to} read {read}, which {from} wrote"), None);
    }
    let knows = VisibilityTest {
        sessions,
        level,
        of: step.from,
    };
    for reader in (0..node(sessions.txns.len())).filter(|txn| sessions.counts(*txn)) {
        let reads = sessions.external(reader);
        let explained = reads.iter().find(|read| {
            read.from == step.to
                && reader != step.from
                && sessions.wrote(step.from, read.key)
                && knows.before(reader, reads, read)
        });
        if let Some(read) = explained {
            let shown = sessions.shown(read.step as usize);
            let wrote = sessions.wrote_last(step.from, read.key);
            let text = explain_commit_edge(&name_of(reader), (&shown, &to), (&from, &wrote));
            return (text, Some(reader));
        }
    }
    (
        format!("{from} must come before {to}: sessions and reads lead from the one to the other"),
        None,
    )
}

/// Tests the visibility of the transaction `of` under a level.
struct VisibilityTest<'s> {
    sessions: &'s TxnSessions,
    level: WeakLevel,
    of: u32,
}

impl VisibilityTest<'_> {
    /// Whether `of` was visible to `reader` at `read`.
    fn before(&self, reader: u32, reads: &[External], read: &External) -> bool {
        let sessions = self.sessions;
        let in_session = sessions.session[self.of as usize] == sessions.session[reader as usize]
            && sessions.position[self.of as usize] < sessions.position[reader as usize];
        match self.level {
            WeakLevel::ReadCommitted => reads
                .iter()
                .any(|earlier| earlier.step < read.step && earlier.from == self.of),
            WeakLevel::ReadAtomic => in_session || reads.iter().any(|other| other.from == self.of),
            WeakLevel::Causal => in_session || self.leads_to(reader),
        }
    }

    /// Whether `of` reaches `reader` by session order and wr edges.
    fn leads_to(&self, reader: u32) -> bool {
        let sessions = self.sessions;
        let mut seen = vec![false; sessions.txns.len()];
        let mut open = vec![reader];
        while let Some(at) = open.pop() {
            if at == self.of {
                return true;
            }
            let reads = sessions.external(at);
            let position = sessions.position[at as usize] as usize;
            let previous = position
                .checked_sub(2)
                .map(|index| sessions.members[sessions.session[at as usize] as usize][index]);
            let from = reads.iter().map(|read| read.from);
            for before in from.filter(|from| *from != INITIAL).chain(previous) {
                if !std::mem::replace(&mut seen[before as usize], true) {
                    open.push(before);
                }
            }
        }
        false
    }
}
