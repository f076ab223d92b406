//! The findings of an invalid run: one for each cause, shown as steps in the order of time.
//!
//! Rules:
//! - a finding stands for a signature with its symptoms, and for the other signatures about the same member or of
//!   the same known defect;
//! - a step states one recorded fact and links to it. No step is said to cause another;
//! - every signature of the run belongs to exactly one finding.

mod api_steps;
mod exits;
mod extent;
mod fault_steps;
mod holdings_steps;
mod leaders;
mod logged;
pub mod logs;
mod member_steps;
mod requests;
pub mod sources;
mod steps;

use harness_core::{
    facts::WitnessFacts,
    membership::Purpose,
    verdict::{CheckResult, Verdict, Witness},
};

use super::{
    ReportInput,
    check::CheckView,
    fault::FaultTable,
    membership::{MembershipView, roster::Id},
    scenario::ScenarioStepRow,
    sentence::Sentence,
    witness::WitnessView,
};
use crate::{
    number,
    signature::{self, Signature},
    text,
};
use logs::{LogLine, NotableLines};
use sources::SourceTable;

/// Findings that are shown in full. The others have a title and their signatures.
pub const FULL_LIMIT: usize = 5;
/// How much of a process's last error stands in a title. Its step has more.
const TITLE_ERROR_CHARS: usize = 110;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    pub anchor: String,
    /// One short sentence.
    pub title: String,
    /// The first is that of the cause.
    pub signatures: Vec<FindingSignature>,
    pub steps: Vec<Step>,
    /// The checkers that it made invalid.
    pub violated: Vec<Violated>,
    /// Other members, or further witnesses, with the same signature.
    pub more: Option<String>,
    /// Known behaviour that explains it.
    pub explanation: Option<String>,
    /// Warnings and errors of the nodes from its first step to its last.
    pub log: Vec<LogLine>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FindingSignature {
    pub signature: Signature,
    /// Set by the caller, which can read other runs.
    pub novelty: Option<Novelty>,
}

/// Whether a signature was met before.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Novelty {
    /// The title of the known defect that has it.
    pub known: Option<String>,
    /// An `http` or `https` address that describes that defect.
    pub link: Option<String>,
    /// The number of earlier runs in the results folder that have it, and the day of the first.
    pub earlier: Option<(u64, String)>,
}

impl Novelty {
    /// `known: A joiner stays pending · in 12 earlier runs since 2026-12-18`.
    pub fn words(&self) -> String {
        let earlier = self.earlier.as_ref().map(|(count, day)| {
            let runs = number::counted(*count, "earlier run");
            format!("in {runs} since {day}")
        });
        match (&self.known, earlier) {
            (Some(title), Some(earlier)) => format!("known: {title} · {earlier}"),
            (Some(title), None) => format!("known: {title}"),
            (None, Some(earlier)) => format!("seen before: {earlier}, but not a known defect"),
            (None, None) => "new: not a known defect, and in no earlier run here".to_owned(),
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violated {
    pub checker: String,
    pub summary: String,
    /// Of the checker's first witness in this finding, or else of the checker.
    pub anchor: String,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Step {
    /// `12.40 s`; empty if it has no time.
    pub at: String,
    pub text: String,
    /// The system's whole message, if `text` has only a part.
    pub whole: Option<String>,
    /// What the sources say at this step.
    pub table: Option<SourceTable>,
    /// The index of the operation that it describes, if any.
    pub operation: Option<u64>,
    /// What the harness did in this step, if anything.
    pub action: Option<Action>,
    /// The anchor of its evidence, and the text of that link.
    pub anchor: String,
    pub link: String,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Action {
    /// `join`, `remove`, `force-remove`, or a kind of fault.
    pub kind: String,
    pub nodes: Vec<String>,
    /// The product's own commands for it, each after its place. Set by the caller, which knows the product.
    pub by_hand: Vec<(String, String)>,
}

impl Action {
    fn new(kind: &str, nodes: &[String]) -> Option<Self> {
        Some(Self {
            kind: kind.to_owned(),
            nodes: nodes.to_vec(),
            by_hand: Vec::new(),
        })
    }
}

impl Finding {
    /// Its steps as one statement.
    pub(super) fn sentence(&self) -> Sentence {
        let parts = self.steps.iter().map(|step| match step.at.as_str() {
            "" => step.text.clone(),
            at => format!("At {at}: {}", step.text),
        });
        let text = parts.collect::<Vec<_>>().join(" ");
        let mut sentence =
            Sentence::new(Verdict::Invalid, &*self.title, text).proof(&self.anchor, "anomaly");
        sentence.explanation.clone_from(&self.explanation);
        sentence
    }
}

/// The result of a checker that found something, and its witnesses with their facts.
struct InvalidResult<'a> {
    result: &'a CheckResult,
    witnesses: Vec<(&'a Witness, WitnessFacts)>,
}

/// A witness as stored and as shown, with its checker.
#[derive(Clone, Copy)]
struct ShownWitness<'a> {
    check: &'a CheckView,
    result: &'a CheckResult,
    stored: &'a Witness,
    facts: &'a WitnessFacts,
    shown: &'a WitnessView,
}

/// The signatures of one finding, with their witnesses.
#[derive(Default)]
struct FindingCause<'a> {
    signatures: Vec<Signature>,
    /// The witness that names each signature. A checker can be invalid without one.
    roots: Vec<ShownWitness<'a>>,
    all: Vec<ShownWitness<'a>>,
    member: Option<Id>,
    /// The title of the known defect that has the first signature.
    defect: Option<String>,
}

/// Returns the title of the known defect that has a signature.
pub(crate) type KnownDefect<'a> = &'a dyn Fn(&Signature) -> Option<String>;

/// What findings are made from.
struct FindingInput<'a> {
    input: &'a ReportInput<'a>,
    faults: &'a FaultTable,
    membership: Option<&'a MembershipView>,
    /// `None` unless the run followed a scenario's steps.
    interventions: Option<&'a [ScenarioStepRow]>,
}

pub(super) fn findings(
    input: &ReportInput<'_>,
    faults: &FaultTable,
    checks: &[CheckView],
    membership: Option<&MembershipView>,
    interventions: Option<&[ScenarioStepRow]>,
    known_defect: KnownDefect<'_>,
) -> Vec<Finding> {
    let results = input.verdict.results.iter();
    let invalid: Vec<InvalidResult<'_>> = results
        .filter(|result| result.verdict == Verdict::Invalid)
        .map(|result| InvalidResult {
            result,
            witnesses: result.witnesses_with_facts(input.meta),
        })
        .collect();
    let evidence = FindingInput {
        input,
        faults,
        membership,
        interventions,
    };
    let causes = evidence.causes(checks, &invalid, known_defect);
    if causes.is_empty() {
        return Vec::new();
    }
    let notable = NotableLines::new(input);
    let numbered = causes.iter().zip(1..);
    numbered
        .map(|(cause, number)| evidence.finding(cause, number, checks, &notable))
        .collect()
}

impl<'a> FindingInput<'a> {
    fn causes(
        &self,
        checks: &'a [CheckView],
        invalid: &'a [InvalidResult<'a>],
        known_defect: KnownDefect<'_>,
    ) -> Vec<FindingCause<'a>> {
        let (meta, verdict) = (self.input.meta, self.input.verdict);
        let mut proofs = Vec::new();
        // The checks are sorted by verdict, and otherwise in the order of the results.
        for (InvalidResult { result, witnesses }, check) in invalid.iter().zip(checks) {
            let pairs = witnesses.iter().zip(&check.witnesses);
            proofs.extend(pairs.map(|((stored, facts), shown)| ShownWitness {
                check,
                result,
                stored,
                facts,
                shown,
            }));
        }
        let proof_of = |witness: &Witness| {
            let mut all = proofs.iter().copied();
            all.find(|proof| std::ptr::eq(proof.stored, witness))
        };
        let mut causes: Vec<FindingCause<'a>> = Vec::new();
        for group in signature::grouped(meta, verdict, self.input.faults) {
            let root = group.root.and_then(proof_of);
            let member = root.and_then(|root| self.member_of(root));
            let defect = known_defect(&group.signature);
            let at = causes.iter().position(|earlier| {
                (member.is_some() && earlier.member == member)
                    || (defect.is_some() && earlier.defect == defect)
                    || self.refuses_in(root, earlier)
            });
            let at = at.unwrap_or_else(|| {
                causes.push(FindingCause {
                    member,
                    defect,
                    ..FindingCause::default()
                });
                causes.len() - 1
            });
            let cause = &mut causes[at];
            cause.signatures.push(group.signature);
            cause.roots.extend(root);
            cause.all.extend(group.all.into_iter().filter_map(proof_of));
        }
        causes
    }

    fn member_of(&self, proof: ShownWitness<'_>) -> Option<Id> {
        proof.check.invariant?;
        self.membership?.subject(proof.shown)
    }

    /// Whether this is about a fresh node that was refused while the sources were wrong about the cause's member.
    fn refuses_in(&self, proof: Option<ShownWitness<'_>>, cause: &FindingCause<'_>) -> bool {
        let (Some(proof), Some(root)) = (proof, cause.roots.first()) else {
            return false;
        };
        let mut changes = self.changes_in(proof);
        changes.any(|change| change.purpose == Purpose::Canary)
            && root.shown.start_ns <= proof.shown.start_ns
            && self.table(cause).is_some()
    }

    /// The member's entries before the final repairs, if they are wrong, and the witness that lasts until then.
    fn table<'c>(&self, cause: &FindingCause<'c>) -> Option<(ShownWitness<'c>, SourceTable)> {
        let (membership, root) = (self.membership?, cause.roots.first()?);
        let name = &membership.roster.members[cause.member?].name;
        let is_alike = |proof: &&ShownWitness<'_>| {
            proof.check.name == root.check.name && self.member_of(**proof) == cause.member
        };
        let mut proofs = cause.all.iter().filter(is_alike);
        proofs.find_map(|proof| {
            Some((
                *proof,
                SourceTable::new(&membership.matrix, name, proof.shown)?,
            ))
        })
    }

    fn finding(
        &self,
        cause: &FindingCause<'a>,
        number: usize,
        checks: &[CheckView],
        notable: &NotableLines<'_>,
    ) -> Finding {
        let mut violated: Vec<Violated> = Vec::new();
        let by_witness = cause.all.iter().map(|it| (it.check, &it.shown.anchor));
        let named = |check: &&CheckView| {
            let mut signatures = cause.signatures.iter();
            check.verdict == Verdict::Invalid && signatures.any(|it| it.checker == check.name)
        };
        let by_name = checks.iter().filter(named).map(|it| (it, &it.anchor));
        for (check, anchor) in by_witness.chain(by_name) {
            if violated.iter().all(|known| known.checker != check.name) {
                violated.push(Violated {
                    checker: check.name.clone(),
                    summary: check.summary.clone(),
                    anchor: anchor.clone(),
                });
            }
        }
        let table = self.table(cause);
        let title = match (
            table.as_ref().and_then(|(_, table)| table.odd_one()),
            cause.roots.first(),
        ) {
            (Some(title), _) => title,
            (None, Some(root)) => self.title(*root),
            (None, None) => {
                let checker = text::clip(&cause.signatures[0].checker, 60);
                format!("{checker} found a violation.")
            }
        };
        let (steps, log) = match number <= FULL_LIMIT {
            true => {
                let timed = self.steps(cause, table, checks.iter().find(named), notable);
                let mut log = notable.select(&timed.times_ns, &self.concerned(cause));
                // A line without a time of its own would stand there with a second one.
                log.retain(|line| {
                    timed
                        .steps
                        .iter()
                        .all(|step| !step.text.contains(&line.text))
                });
                (timed.steps, log)
            }
            false => (Vec::new(), Vec::new()),
        };
        let signatures = cause.signatures.iter().cloned();
        Finding {
            anchor: format!("finding-{number}"),
            title,
            signatures: signatures
                .map(|signature| FindingSignature {
                    signature,
                    novelty: None,
                })
                .collect(),
            steps,
            violated,
            more: self.more(cause),
            explanation: cause.all.iter().find_map(|it| it.shown.explanation.clone()),
            log,
        }
    }

    /// The witness's title, with the size of the finding or the error with which a process exited.
    fn title(&self, root: ShownWitness<'_>) -> String {
        let error = match root.stored.kind.as_str() {
            "not-recovered" => self.start_error(root),
            _ => self.exit_error(root),
        };
        let error = error.map(|error| text::root_cause(&error, TITLE_ERROR_CHARS));
        let title = &root.shown.title;
        text::full_stop(
            match error.or_else(|| extent::describe(root.result, &root.stored.kind)) {
                Some(detail) => format!("{}: {detail}", title.trim_end_matches('.')),
                None => title.clone(),
            },
        )
    }

    /// Names and addresses by which a log line may refer to the cause's nodes.
    fn concerned(&self, cause: &FindingCause<'_>) -> Vec<&'a str> {
        let member = cause.member.zip(self.membership);
        let names: Vec<&String> = match (member, cause.roots.first()) {
            (Some((id, membership)), _) => vec![&membership.roster.members[id].exact],
            (None, Some(root)) => root.stored.nodes.iter().collect(),
            (None, None) => Vec::new(),
        };
        let nodes = self.input.meta.nodes.iter();
        let named = nodes.filter(|node| names.contains(&&node.name));
        named
            .flat_map(|node| [&*node.name, &*node.address])
            .collect()
    }

    fn more(&self, cause: &FindingCause<'_>) -> Option<String> {
        let root = cause.roots.first()?;
        let same = cause.all.iter().filter(|proof| {
            (&proof.check.name, &proof.shown.kind) == (&root.check.name, &root.shown.kind)
                && proof.shown.number != root.shown.number
        });
        let Some((member, membership)) = cause.member.zip(self.membership) else {
            let count = same.count() as u64;
            let witnesses = if count == 1 { "witness" } else { "witnesses" };
            return (count > 0).then(|| format!("{count} more {witnesses} of this kind."));
        };
        let others = same.filter_map(|proof| self.member_of(*proof));
        let mut others: Vec<Id> = others.filter(|other| *other != member).collect();
        others.sort_unstable();
        others.dedup();
        let names = others
            .iter()
            .map(|id| &*membership.roster.members[*id].name);
        let names = text::clip(&names.collect::<Vec<_>>().join(", "), text::VALUE_CHARS);
        (!others.is_empty()).then(|| format!("The same happened to {names}."))
    }
}
