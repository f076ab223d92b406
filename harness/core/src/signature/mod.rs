//! Signatures: what makes two failures the same.
//!
//! Rules:
//! - only invalid results have signatures, and each of their witnesses belongs to exactly one;
//! - an id depends on system, checker, kind of witness, detail and crash point. It does not depend on node
//!   names, times, seeds, versions or other faults. People store ids, so a change here is a breaking one;
//! - the detail of a crash ends with its cause, if the run recorded one. The id without that cause stays valid as the
//!   [general id](Signature::general_id), since earlier releases printed it;
//! - a finding that another one explains is a symptom and gets no id (see `explains`). The rules for that
//!   are narrow, because a known signature must not hide a new failure.
//!
//! Only the small files of a run are needed, so a thousand runs can be listed without their histories.

mod detail;
mod requests;

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use crate::{
    facts::WitnessFacts,
    fault::FaultRecord,
    membership::invariants::{Invariant, InvariantId},
    meta::Meta,
    text,
    verdict::{Verdict, VerdictFile, Witness},
};
#[doc(hidden)]
pub use detail::log_message;

/// Hexadecimal digits of an id.
pub const ID_DIGITS: usize = 8;
const WORDS_CHARS: usize = 240;
/// In the detail of a crash, separates how the process ended from why.
const CAUSE_FOLLOWS: &str = ": ";
/// Checkers that all notice when a cluster stops serving. The first that is invalid names the signature.
const OUTAGE: [&str; 6] = [
    "availability",
    "progress-after-heal",
    "restart-one-restores",
    "membership-progress",
    "stats",
    "no-hang",
];
/// The kind of witness for a member that answers that acknowledged data does not exist.
pub const DATA_GONE: &str = "data-gone";
/// The kind of witness for acknowledged data that no member returns.
pub const DATA_UNAVAILABLE: &str = "data-unavailable";
/// The kinds of witnesses that those checkers report about a cluster that works: a member's leftovers, and lost data.
const NO_OUTAGE: [&str; 3] = ["way-out-refused", DATA_GONE, DATA_UNAVAILABLE];

#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Signature {
    /// Equal for the same failure in any run: compare this, not the whole value.
    pub id: String,
    /// One line: `three-source-agreement: member left pending in database+truststore, at cluster.Join`.
    pub words: String,
    pub system: String,
    /// The checker or invariant.
    pub checker: String,
    /// The kind of witness: an anomaly, a log pattern.
    pub kind: String,
    /// Where the member was left, the assertion, the log message, or the signal.
    pub detail: Option<String>,
    /// The function at which a fault interrupted the member's join or remove.
    pub crash_point: Option<String>,
    /// Other checkers that this failure made invalid in this run. Not part of the id.
    pub symptoms: Vec<String>,
}

impl Signature {
    /// The id that all crashes of this system with this exit code or signal share, whatever their cause. For any other
    /// failure it is the id itself.
    pub fn general_id(&self) -> String {
        match self.general_detail() {
            Some(detail) if Some(detail) != self.detail.as_deref() => {
                id_of([&self.system, &self.checker, &self.kind, detail, ""])
            }
            _ => self.id.clone(),
        }
    }

    /// Whether a user who wrote this id means this signature.
    pub fn has_id(&self, id: &str) -> bool {
        id.eq_ignore_ascii_case(&self.id) || id.eq_ignore_ascii_case(&self.general_id())
    }

    /// Whether the details are equal, or differ only in that one of them lacks the cause of the crash.
    pub fn has_like_detail(&self, other: &Self) -> bool {
        self.detail == other.detail
            || self.detail.as_deref() == other.general_detail()
            || self.general_detail() == other.detail.as_deref()
    }

    fn general_detail(&self) -> Option<&str> {
        let detail = self.detail.as_deref()?;
        Some(match self.checker.as_str() {
            "crashes" => text::before(detail, CAUSE_FOLLOWS),
            _ => detail,
        })
    }
}

/// Hashes the system, the checker, the kind of witness, the detail and the crash point.
fn id_of(parts: [&str; 5]) -> String {
    let mut id = format!("{:x}", Sha256::digest(parts.join("\n")));
    id.truncate(ID_DIGITS);
    id
}

/// A witness, with the facts that signatures need.
struct WitnessWithFacts<'a> {
    checker: &'a str,
    kind: &'a str,
    witness: Option<&'a Witness>,
    facts: WitnessFacts,
}

/// The signatures of a run, in the order of its checkers. Empty unless a checker is invalid.
pub fn signatures(meta: &Meta, verdict: &VerdictFile, faults: &[FaultRecord]) -> Vec<Signature> {
    let witnessed = with_witnesses(meta, verdict, faults).into_iter();
    witnessed.map(|(signature, _)| signature).collect()
}

/// The signatures of a run, each with its first witness.
pub fn with_witnesses<'a>(
    meta: &'a Meta,
    verdict: &'a VerdictFile,
    faults: &[FaultRecord],
) -> Vec<(Signature, Option<&'a Witness>)> {
    let groups = grouped(meta, verdict, faults).into_iter();
    groups.map(|group| (group.signature, group.root)).collect()
}

/// A signature with its witnesses.
#[non_exhaustive]
pub struct Group<'a> {
    pub signature: Signature,
    /// The first witness that has this signature itself.
    pub root: Option<&'a Witness>,
    /// All that have this signature themselves.
    pub own: Vec<(&'a Witness, WitnessFacts)>,
    /// Those of its symptoms too.
    pub all: Vec<&'a Witness>,
}

pub fn grouped<'a>(
    meta: &'a Meta,
    verdict: &'a VerdictFile,
    faults: &[FaultRecord],
) -> Vec<Group<'a>> {
    let findings = findings(meta, verdict);
    let mut all: Vec<Group<'a>> = Vec::new();
    for finding in &findings {
        let causes = std::iter::successors(Some(finding), |effect| {
            findings.iter().find(|cause| explains(cause, effect))
        });
        let root = causes.take(findings.len()).last().unwrap_or(finding);
        let new = root.signature(meta, &findings, faults);
        let at = all.iter().position(|known| known.signature.id == new.id);
        let at = at.unwrap_or_else(|| {
            all.push(Group {
                signature: new,
                root: root.witness,
                own: Vec::new(),
                all: Vec::new(),
            });
            all.len() - 1
        });
        all[at].all.extend(finding.witness);
        if std::ptr::eq(finding, root) {
            let own = finding.witness.zip(Some(finding.facts.clone()));
            all[at].own.extend(own);
        }
        let symptoms = &mut all[at].signature.symptoms;
        if finding.checker != root.checker && !symptoms.iter().any(|name| name == finding.checker) {
            symptoms.push(finding.checker.to_owned());
        }
    }
    requests::put_failed_step_first(meta, &mut all);
    all
}

fn findings<'a>(meta: &'a Meta, verdict: &'a VerdictFile) -> Vec<WitnessWithFacts<'a>> {
    let mut findings = Vec::new();
    let results = verdict.results.iter();
    for result in results.filter(|result| result.verdict == Verdict::Invalid) {
        let checker = result.checker.as_str();
        if result.witnesses.is_empty() {
            findings.push(WitnessWithFacts {
                checker,
                kind: "invalid",
                witness: None,
                facts: WitnessFacts::default(),
            });
        }
        let witnesses = result.witnesses_with_facts(meta).into_iter();
        findings.extend(witnesses.map(|(witness, facts)| WitnessWithFacts {
            checker,
            kind: &witness.kind,
            witness: Some(witness),
            facts,
        }));
    }
    findings
}

/// Orders the invariants about which sources list a member, the most general first.
fn listing_rank(checker: &str) -> Option<usize> {
    use InvariantId as Id;
    let id = Invariant::named(checker)?.id;
    [
        Id::ThreeSourceAgreement,
        Id::NoGhost,
        Id::NoLost,
        Id::NoPending,
        Id::OkJoinDurable,
        Id::FailJoinClean,
        Id::InfoJoinAtomic,
        Id::OkRemoveComplete,
        Id::FailRemoveIntact,
        Id::InfoRemoveAtomic,
    ]
    .iter()
    .position(|other| *other == id)
}

/// Whether `effect` is a symptom of `cause`. The relation has no cycles.
fn explains(cause: &WitnessWithFacts<'_>, effect: &WitnessWithFacts<'_>) -> bool {
    let (Some(first), Some(second)) = (cause.witness, effect.witness) else {
        return false;
    };
    if effect.checker == crate::meta::record::requests::CHECKER {
        return requests::explains(cause, second);
    }
    let same_node = first.nodes.iter().any(|node| second.nodes.contains(node));
    let outage = |finding: &WitnessWithFacts<'_>| {
        let rank = OUTAGE.iter().position(|name| *name == finding.checker);
        rank.filter(|_| !NO_OUTAGE.contains(&finding.kind))
    };
    if let Some(member) = cause.listed_member() {
        let same_member = effect.member() == Some(member);
        return match effect.checker {
            "convergence-time" => true,
            "membership-progress" | "removed-is-out" | "members-online" | "no-hang" => same_member,
            other => same_member && listing_rank(cause.checker) < listing_rank(other),
        };
    }
    match (cause.checker, effect.checker) {
        ("lost-writes", "linearizable") => effect.kind == cause.kind,
        // Both report the same answer of the server.
        ("sql-errors", "availability") => effect.facts.subject.as_deref() == Some(cause.kind),
        ("availability", "service") => effect.kind == "no-write",
        ("crashes", "crashes") => {
            same_node && cause.kind != "core-dump" && effect.kind == "core-dump"
        }
        ("logs", "crashes") => detail::is_last_message(cause, &effect.facts),
        ("logs", "logs") => {
            effect.kind == "fatal-signal"
                && cause.kind != effect.kind
                && detail::is_last_message(cause, &effect.facts)
        }
        ("logs", _) => same_node && detail::is_fatal(cause) && outage(effect).is_some(),
        ("crashes", _) => same_node && outage(effect).is_some(),
        // A wrong request that took effect explains the disorder after it.
        (crate::membership::wrong::CHECKER, other) => {
            second.start_ns >= first.start_ns
                && (outage(effect).is_some() || Invariant::named(other).is_some())
        }
        ("leader-is-voter", other) => outage(effect).is_some() || other == "voter-target",
        _ => outage(cause).is_some() && outage(cause) < outage(effect),
    }
}

impl WitnessWithFacts<'_> {
    /// Foreign members count as one, since each source may have another name for them.
    fn member(&self) -> Option<&str> {
        Some(text::before(self.facts.member.as_ref()?, " "))
    }

    /// Set if the finding is about the sources that list one member.
    fn listed_member(&self) -> Option<&str> {
        listing_rank(self.checker).and(self.member())
    }

    fn log_message(&self) -> Option<String> {
        log_message(self.kind, self.facts.line.as_deref()?, &self.witness?.nodes)
    }

    fn signature(&self, meta: &Meta, all: &[Self], faults: &[FaultRecord]) -> Signature {
        let (facts, member) = (&self.facts, self.listed_member());
        let pending = |other: &Self| other.listed_member() == member && other.kind == "pending";
        let detail = match self.checker {
            "crashes" => detail::process_end(facts),
            _ if facts.detail.is_some() => facts.detail.clone(),
            "logs" => self.log_message(),
            "procedures" => detail::procedure(self.kind, facts),
            other => listing_rank(other).and(detail::leftovers(facts, all.iter().any(pending))),
        };
        let about_member = self.witness.zip(member);
        let crash_point =
            about_member.and_then(|(witness, member)| detail::crash_point(witness, member, faults));
        let crash_point = crash_point.as_deref();
        let id = id_of([
            &meta.system,
            self.checker,
            self.kind,
            detail.as_deref().unwrap_or_default(),
            crash_point.unwrap_or_default(),
        ]);
        let at = crash_point.map(|function| format!(", at {function}"));
        let words = format!(
            "{}: {}{}",
            self.checker,
            detail.as_deref().unwrap_or(self.kind),
            at.unwrap_or_default()
        );
        Signature {
            id,
            words: text::clip(&words, WORDS_CHARS),
            system: meta.system.clone(),
            checker: self.checker.to_owned(),
            kind: self.kind.to_owned(),
            detail,
            crash_point: crash_point.map(str::to_owned),
            symptoms: Vec::new(),
        }
    }
}
