//! Membership findings as text: one statement per member, with a link to each witness.

use harness_core::{
    event::ANSWERED_ERROR,
    history::Outcome,
    membership::{ChangeKind, Purpose},
    verdict::Verdict,
    view::Source,
};

use super::{
    MembershipView,
    lanes::{MemberLane, Presence},
    roster::Id,
    standing::ChangeView,
};
use crate::{
    model::{check::CheckView, fault::FaultTable, sentence::Sentence, witness::WitnessView},
    number, text,
};

/// Maximum number of witness links after the first.
const MORE_LIMIT: usize = 7;
/// Witness kinds about which sources list a member. One sentence, derived from its lane, covers them all.
const PRESENCE_KINDS: [&str; 10] = [
    "half-a-member",
    "ghost",
    "lost",
    "pending",
    "joined-and-gone",
    "remains-of-a-join",
    "half-a-join",
    "removed-and-there",
    "harmed-by-a-refused-remove",
    "half-a-remove",
];
/// The witness kind for a refused join or remove of the final phase.
const REFUSED: &str = "change-refused";
/// The invariant whose figures are times of convergence.
const CONVERGENCE: &str = "convergence-time";

type MemberWitnesses<'a> = Vec<(&'a CheckView, &'a WitnessView)>;

/// All witnesses of invariants about one member, in the order of the checks.
pub(in crate::model) fn witnesses_about<'a>(
    membership: &MembershipView,
    checks: &'a [CheckView],
    member: Id,
) -> MemberWitnesses<'a> {
    checks
        .iter()
        .filter(|check| check.verdict == Verdict::Invalid && check.invariant.is_some())
        .flat_map(|check| check.witnesses.iter().map(move |witness| (check, witness)))
        .filter(|(_, witness)| membership.subject(witness) == Some(member))
        .collect()
}

/// Combines all findings about one member.
pub(in crate::model) fn about(
    membership: &MembershipView,
    checks: &[CheckView],
    faults: &FaultTable,
    member: Id,
) -> Option<Sentence> {
    let witnesses = witnesses_about(membership, checks, member);
    let (first_check, first) = witnesses.first()?;
    let changes = changes_of(membership, &witnesses);
    let placed = witnesses
        .iter()
        .find(|(_, witness)| PRESENCE_KINDS.contains(&witness.kind.as_str()));
    let lane = membership.lane(member);
    let mut parts: Vec<String> = Vec::new();
    match (placed, lane) {
        (Some((_, witness)), Some(lane)) => {
            parts.extend(describe_presence(lane, witness.start_ns, witness.end_ns))
        }
        _ => parts.push(first.brief.clone()),
    }
    if placed.is_some() {
        parts.extend(describe_cause(
            &changes,
            faults,
            &membership.roster.members[member].name,
        ));
    }
    let refused = witnesses
        .iter()
        .filter(|(_, witness)| witness.kind == REFUSED);
    // Without a presence witness, the first story is quoted above and already has its refusal.
    for (_, witness) in
        refused.filter(|(_, witness)| placed.is_some() || witness.number != first.number)
    {
        parts.extend(refusal(membership, witness));
    }
    // Add the titles of witnesses that the sentences above do not cover.
    let mut also: Vec<&str> = Vec::new();
    for (_, witness) in &witnesses[1..] {
        let covered = PRESENCE_KINDS.contains(&witness.kind.as_str()) || witness.kind == REFUSED;
        if !covered && witness.title != first.title && !also.contains(&witness.title.as_str()) {
            also.push(&witness.title);
        }
    }
    parts.extend(also.iter().map(|title| (*title).to_owned()));
    let link = |check: &CheckView, witness: &WitnessView| {
        format!("witness {}, {}", witness.number, check.name)
    };
    let mut sentence = Sentence::new(Verdict::Invalid, first.title.clone(), parts.join(" "))
        .proof(&first.anchor, link(first_check, first));
    sentence.more = witnesses[1..]
        .iter()
        .take(MORE_LIMIT)
        .map(|(check, witness)| (witness.anchor.clone(), link(check, witness)))
        .collect();
    sentence.explanation = witnesses
        .iter()
        .find_map(|(_, witness)| witness.explanation.clone());
    Some(sentence)
}

/// The joins and removes that the witnesses name, in invocation order.
fn changes_of<'m>(
    membership: &'m MembershipView,
    witnesses: &MemberWitnesses<'_>,
) -> Vec<&'m ChangeView> {
    membership
        .changes
        .iter()
        .filter(|change| {
            let names = |witness: &WitnessView| {
                let own = witness.operations.iter().filter(|shown| !shown.neighbour);
                own.map(|shown| shown.index)
                    .any(|index| index == change.index)
            };
            witnesses.iter().any(|(_, witness)| names(witness))
        })
        .collect()
}

/// `Since 41.20 s every live node has it in its database and truststore, but not in raft or the cache.`
///
/// `since_ns` comes from the witness. A cache that changed later is reported with its own time.
fn describe_presence(lane: &MemberLane, since_ns: u64, at_ns: u64) -> Option<String> {
    let (mut inside, mut outside, mut other, mut later) =
        (Vec::new(), Vec::new(), Vec::new(), Vec::new());
    for stripe in &lane.stripes {
        let past = stripe
            .stretches
            .partition_point(|stretch| stretch.from_ns <= at_ns);
        let stretch = stripe.stretches.get(past.checked_sub(1)?)?;
        let source = match stripe.source {
            Source::Raft => "raft".to_owned(),
            source => format!("the {source}"),
        };
        let own = match stripe.source {
            Source::Raft => "raft configuration",
            source => source.as_str(),
        };
        let is_late = stripe.source == Source::Cache && stretch.from_ns > since_ns;
        let from = number::instant(stretch.from_ns);
        match stretch.value {
            Presence::Everywhere if is_late => {
                later.push(format!("{source} has listed it since {from}"))
            }
            Presence::Nowhere if is_late => {
                later.push(format!("{source} has not listed it since {from}"));
            }
            Presence::Everywhere => inside.push(own.to_owned()),
            Presence::Pending => inside.push(format!("{own} (as pending)")),
            Presence::Nowhere => outside.push(source),
            Presence::Unread(_) | Presence::Differ => {
                let words = match (stretch.value, &stretch.detail) {
                    (Presence::Unread(None), _) | (_, None) => stretch.value.words(),
                    (_, Some(words)) => words,
                };
                other.push(format!("in {source} it is {words}"));
            }
        }
    }
    let agreed = match (joined(&inside, "and"), joined(&outside, "or")) {
        (Some(inside), Some(outside)) => Some(format!(
            "every live node has it in its {inside}, but not in {outside}"
        )),
        (Some(inside), None) => Some(format!("every live node has it in its {inside}")),
        (None, Some(outside)) => Some(format!("no live node has it in {outside}")),
        (None, None) => None,
    };
    let mut clauses: Vec<String> = agreed.into_iter().chain(other).collect();
    if let Some(first) = clauses.first_mut() {
        *first = format!("since {} {first}", number::instant(since_ns));
    }
    clauses.extend(later);
    Some(format!("{}.", text::capital(&clauses.join("; "))))
}

fn joined(names: &[String], conjunction: &str) -> Option<String> {
    match names {
        [] => None,
        [one] => Some(one.clone()),
        [first @ .., last] => Some(format!("{} {conjunction} {last}", first.join(", "))),
    }
}

/// `Fault 3 (kill n4) took effect 300 ms into its join (operation 812 at 40.90 s, outcome unknown).`
///
/// The operation's error message is left to the witness.
fn describe_cause(changes: &[&ChangeView], faults: &FaultTable, name: &str) -> Option<String> {
    let by_load = || {
        changes
            .iter()
            .filter(|change| change.purpose == Purpose::Load)
    };
    let change = by_load()
        .rfind(|change| change.outcome == Outcome::Info)
        .or_else(|| by_load().next_back())?;
    let kind = match change.kind {
        ChangeKind::Join => "join",
        ChangeKind::Remove => "removal",
    };
    let outcome = match change.outcome {
        Outcome::Ok => "ok",
        Outcome::Fail => "refused",
        Outcome::Info => "outcome unknown",
    };
    let end_ns = change.end_ns.or(change.given_up_ns).unwrap_or(u64::MAX);
    let meanwhile = || {
        faults.rows.iter().filter(|row| {
            row.effect_before(end_ns).is_some()
                && row
                    .healed_ns
                    .is_none_or(|healed_ns| healed_ns >= change.start_ns)
        })
    };
    let fault = meanwhile()
        .find(|row| row.nodes.iter().any(|node| node == name))
        .or_else(|| meanwhile().next());
    let opening = match fault.and_then(|row| Some((row, row.effect_before(end_ns)?))) {
        None => "This followed".to_owned(),
        Some((row, effect_ns)) if effect_ns >= change.start_ns => format!(
            "Fault {} ({}) took effect {} into",
            row.id,
            row.label,
            number::duration(effect_ns - change.start_ns)
        ),
        Some((row, _)) => format!("Fault {} ({}) was active during", row.id, row.label),
    };
    Some(format!(
        "{opening} its {kind} (operation {} at {}, {outcome}).",
        change.index,
        number::instant(change.start_ns)
    ))
}

/// `Joining it again was refused: … (operation 901).`
fn refusal(membership: &MembershipView, witness: &WitnessView) -> Option<String> {
    let tried = witness.operations.iter().filter(|shown| !shown.neighbour);
    let change = tried
        .filter_map(|shown| {
            let changes = membership.changes.iter();
            changes.rev().find(|change| change.index == shown.index)
        })
        .find(|change| change.purpose != Purpose::Load)?;
    let doing = match change.kind {
        ChangeKind::Join => "Joining it again",
        ChangeKind::Remove => "Removing it",
    };
    let answered = change
        .error
        .as_ref()
        .is_some_and(|(kind, _)| kind == ANSWERED_ERROR);
    let how = match change.outcome {
        // The system answered with an error, but may have applied part of the change.
        Outcome::Info if !answered => "got no answer",
        Outcome::Info => "failed",
        _ => "was refused",
    };
    let because = change
        .error
        .as_ref()
        .map_or_else(String::new, |(_, message)| {
            format!(": {}", text::root_cause(message, text::ERROR_CHARS))
        });
    Some(format!(
        "{doing} {how}{because} (operation {}).",
        change.index
    ))
}

/// Summarises joins, removes and convergence times.
pub(in crate::model) fn exercised(
    membership: &MembershipView,
    checks: &[CheckView],
) -> Option<Sentence> {
    if membership.changes.is_empty() {
        return None;
    }
    let count = |kind: ChangeKind, outcome: Outcome| {
        let same = |change: &&ChangeView| change.kind == kind && change.outcome == outcome;
        membership.changes.iter().filter(same).count() as u64
    };
    let lead = format!(
        "{} and {} took effect",
        number::counted(count(ChangeKind::Join, Outcome::Ok), "join"),
        number::counted(count(ChangeKind::Remove, Outcome::Ok), "remove")
    );
    let refused = count(ChangeKind::Join, Outcome::Fail) + count(ChangeKind::Remove, Outcome::Fail);
    let open = count(ChangeKind::Join, Outcome::Info) + count(ChangeKind::Remove, Outcome::Info);
    let members: Vec<&str> = membership.members().collect();
    let mut text = format!(
        "{} refused, {} of unknown outcome. Members at the end: {}.",
        number::count(refused),
        number::count(open),
        text::clip(&members.join(", "), 200)
    );
    if let Some(row) = convergence(checks)
        .iter()
        .find(|row| row.what == "operation")
    {
        text.push_str(&format!(
            " Time until the sources agreed again: p50 {}, p99 {}, maximum {}.",
            row.p50, row.p99, row.max
        ));
    }
    Some(Sentence::new(Verdict::Valid, lead, text).proof("membership", "final state"))
}

/// How soon sources agreed again.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Convergence {
    /// After an `operation` or a `heal`.
    pub what: &'static str,
    /// How often that was measured.
    pub count: String,
    pub p50: String,
    pub p99: String,
    pub max: String,
}

/// The figures of `convergence-time`, where it measured something.
#[must_use]
pub fn convergence(checks: &[CheckView]) -> Vec<Convergence> {
    let Some(check) = checks.iter().find(|check| check.name == CONVERGENCE) else {
        return Vec::new();
    };
    ["operation", "heal"]
        .into_iter()
        .filter_map(|what| {
            let figure = |name: &str| {
                let wanted = format!("after {what}{name}");
                let mut figures = check.figures.iter();
                let (_, shown) = figures.find(|(words, _)| *words == wanted)?;
                Some(shown.clone()).filter(|shown| !shown.is_empty())
            };
            Some(Convergence {
                what,
                count: figure("")?,
                p50: figure(" p50")?,
                p99: figure(" p99")?,
                max: figure(" max")?,
            })
        })
        .collect()
}

/// Groups the unknown invariants by reason.
pub(in crate::model) fn unjudged(checks: &[CheckView]) -> Vec<(String, Vec<&CheckView>)> {
    let mut reasons: Vec<(String, Vec<&CheckView>)> = Vec::new();
    let unknown = checks
        .iter()
        .filter(|check| check.verdict == Verdict::Unknown && check.invariant.is_some());
    for check in unknown {
        let reason = check.reason();
        match reasons.iter_mut().find(|(known, _)| known == reason) {
            Some((_, same)) => same.push(check),
            None => reasons.push((reason.to_owned(), vec![check])),
        }
    }
    reasons
}
