//! One-sentence definitions of terms, shown as tooltips and in the glossary at the end of the page.

mod findings;
mod manual;

pub use findings::{FINDINGS, findings};
pub use manual::MANUAL_TERMS;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Term {
    pub word: &'static str,
    pub anchor: &'static str,
    pub help: &'static str,
}

const fn term(word: &'static str, anchor: &'static str, help: &'static str) -> Term {
    Term { word, anchor, help }
}

/// Terms that every page lists.
pub const TERMS: &[Term] = &[
    term("ok", "term-ok", "The operation took effect."),
    term(
        "fail",
        "term-fail",
        "The operation definitely did not take effect, and never will; there is proof, such as an answer that rejects it.",
    ),
    term(
        "info",
        "term-info",
        "The outcome is indeterminate: after a timeout or a lost connection the operation may have taken effect, may do so later, or may never.",
    ),
    term(
        "valid",
        "term-valid",
        "The checkers found no violation in this run; that does not prove the system correct.",
    ),
    term(
        "invalid",
        "term-invalid",
        "A checker found proof that the system violated a guarantee; a witness shows it.",
    ),
    term(
        "unknown",
        "term-unknown",
        "A checker lacked the data, time or memory to decide between valid and invalid.",
    ),
    term(
        "not applicable",
        "term-not-applicable",
        "The situation that the checker judges did not occur in this run.",
    ),
    term(
        "witness",
        "term-witness",
        "The few operations that together prove that something is wrong.",
    ),
    term(
        "process",
        "term-process",
        "A logical client that runs one operation at a time; after an info it is replaced by a process with a new number.",
    ),
    term(
        "nemesis",
        "term-nemesis",
        "The part of the harness that injects faults.",
    ),
    term(
        "fault",
        "term-fault",
        "A deliberate failure, such as a partition; it counts only if its effect was observed.",
    ),
    term(
        "evidence",
        "term-evidence",
        "An observation on a node, such as dropped packets, that shows that a fault took effect or was healed.",
    ),
    term(
        "linearizable",
        "term-linearizable",
        "Each operation seems to happen at one moment between its start and its end, in one order that all clients agree on.",
    ),
    term(
        "stale read",
        "term-stale-read",
        "A read that shows a value which had already been overwritten before the read began.",
    ),
    term(
        "lost",
        "term-lost",
        "An acknowledged element or add, or a member that joined, that is missing from a later read.",
    ),
    term(
        "quantile",
        "term-quantile",
        "p99 = 5 ms says that 99 of 100 operations took at most 5 ms.",
    ),
    term(
        "voter",
        "term-voter",
        "A raft member whose vote counts for elections and commits.",
    ),
    term(
        "leader without a vote",
        "term-leader-without-a-vote",
        "A raft member that keeps leading after it lost its vote; clients cannot find it, so the cluster accepts no write.",
    ),
    term(
        "stand-by",
        "term-stand-by",
        "A raft member that copies the log but has no vote; it can be made a voter.",
    ),
    term(
        "spare",
        "term-spare",
        "A raft member that neither votes nor copies the log.",
    ),
    term(
        "pending",
        "term-pending",
        "The member has a row in the database, but its join has not completed.",
    ),
    term(
        "stopped",
        "term-stopped",
        "The system's process is not running on the node.",
    ),
    term(
        "fingerprint",
        "term-fingerprint",
        "SHA-256 of a member's certificate; its first eight digits are shown.",
    ),
    term(
        "source",
        "term-source",
        "A store in which a system keeps its membership: database, truststore, raft or cache.",
    ),
    term(
        "database",
        "term-database",
        "The product's own table of members, which all members share.",
    ),
    term(
        "truststore",
        "term-truststore",
        "The certificates of the servers that a node trusts.",
    ),
    term(
        "raft",
        "term-raft",
        "The servers in the configuration of raft, with their roles.",
    ),
    term(
        "cache",
        "term-cache",
        "A copy of the members that a node derives from the other sources and refreshes now and then.",
    ),
    term(
        "canary-join",
        "term-canary-join",
        "A join of a node that the load never touched, to see whether the cluster still accepts changes after the faults.",
    ),
    term(
        "retry-unwiped",
        "term-retry-unwiped",
        "Another join of a member whose change had an unknown outcome, with its data left as they are: what a user would try first.",
    ),
    term(
        "in doubt",
        "term-in-doubt",
        "The node's last join or remove has an unknown outcome, so it may or may not be a member.",
    ),
    term(
        "live node",
        "term-live-node",
        "A node that is running and is known to be a member.",
    ),
    term(
        "settle time",
        "term-settle-time",
        "How long the sources may disagree after a join, a remove or a heal.",
    ),
    term(
        "quiet window",
        "term-quiet-window",
        "An interval without joins, removes or faults that starts once the settle time has passed.",
    ),
    term(
        "quorum",
        "term-quorum",
        "More than half of the voters; without it nothing can be committed.",
    ),
    term(
        "clock bound",
        "term-clock-bound",
        "The maximum error of the measured clock offset: half of the shortest round trip to the node.",
    ),
    term(
        "signature",
        "term-signature",
        "An identifier of a failure that does not depend on node names, times or the seed, so that runs which failed the same way share it.",
    ),
    term(
        "seed",
        "term-seed",
        "The number from which all random choices are drawn; it repeats the plan, not the order in which things happen to interleave.",
    ),
];

/// Transaction anomalies. A page lists only those of its witnesses.
pub const ANOMALIES: &[Term] = &[
    term(
        "G0",
        "term-g0",
        "Write cycle: transactions overwrote each other's writes, so that each must precede the other.",
    ),
    term(
        "G1a",
        "term-g1a",
        "Aborted read: a transaction read a write of a transaction that failed.",
    ),
    term(
        "G1b",
        "term-g1b",
        "Intermediate read: a transaction read a value that its writer overwrote before committing.",
    ),
    term(
        "G1c",
        "term-g1c",
        "Circular information flow: transactions read or overwrote each other's writes in a cycle, so that each must precede the other.",
    ),
    term(
        "G-single",
        "term-g-single",
        "Read skew, a cycle with exactly one anti-dependency: a transaction must follow another one, yet missed one of its writes.",
    ),
    term(
        "G-nonadjacent",
        "term-g-nonadjacent",
        "A cycle with several anti-dependencies (reads that missed a write), no two of them adjacent; snapshot isolation forbids it.",
    ),
    term(
        "G2-item",
        "term-g2-item",
        "A cycle with anti-dependencies, such as write skew: transactions missed each other's writes, so no serial order explains their reads.",
    ),
    term(
        "internal",
        "term-internal",
        "A transaction's read contradicts its own earlier reads or writes.",
    ),
    term(
        "dirty-update",
        "term-dirty-update",
        "A committed transaction built on a write of a transaction that failed.",
    ),
    term(
        "lost-update",
        "term-lost-update",
        "Two transactions read the same value, and both replaced it, so that the change of one is gone.",
    ),
    term(
        "duplicate-elements",
        "term-duplicate-elements",
        "An element that was appended once appears in its list twice.",
    ),
    term(
        "incompatible-order",
        "term-incompatible-order",
        "Two reads of one list where neither is a prefix of the other, so no order of appends explains both.",
    ),
    term(
        "future-read",
        "term-future-read",
        "A transaction read a value that it writes only later.",
    ),
    term(
        "cyclic-versions",
        "term-cyclic-versions",
        "The inferred order of one key's versions has a cycle.",
    ),
    term(
        "unwritten-read",
        "term-unwritten-read",
        "A read returned a value that no transaction wrote.",
    ),
    term(
        "fractured-read",
        "term-fractured-read",
        "A transaction read one write of another transaction, but an older version of a second key which that transaction wrote.",
    ),
    term(
        "causality-violation",
        "term-causality-violation",
        "A transaction read a write, but missed an earlier write on which that one depends.",
    ),
    term(
        "no-view-order",
        "term-no-view-order",
        "Two transactions wrote the same key, and in either order some transaction missed a write that it must have seen.",
    ),
    term(
        "no-snapshot-order",
        "term-no-snapshot-order",
        "Whichever order the versions of each key had, no order of snapshots explains what the transactions saw.",
    ),
    term(
        "no-serial-order",
        "term-no-serial-order",
        "Whichever order the versions of each key had, no serial order of the transactions explains what they saw.",
    ),
];

/// Suffixes of anomalies whose cycle needs process order or real-time order.
const ORDERS: [&str; 2] = ["-process", "-realtime"];

/// Looks up a term: `stale-read` finds `stale read`, and `G0-process` finds `G0`.
pub fn find(word: &str) -> Option<&'static Term> {
    let bare = ORDERS.iter().find_map(|order| word.strip_suffix(order));
    let word = bare.unwrap_or(word);
    let wanted = word.replace('-', " ");
    TERMS
        .iter()
        .chain(ANOMALIES)
        .chain(findings())
        .find(|term| term.word == word || term.word.replace('-', " ") == wanted)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_term_is_one_sentence_and_found() {
        for term in TERMS.iter().chain(ANOMALIES).chain(findings()) {
            assert!(term.help.ends_with('.'), "{}", term.word);
            assert_eq!(find(term.word), Some(term));
        }
        assert_eq!(find("stale-read").map(|term| term.word), Some("stale read"));
        assert_eq!(find("G0-realtime"), find("G0"));
        assert_eq!(find("nothing"), None);
    }
}
