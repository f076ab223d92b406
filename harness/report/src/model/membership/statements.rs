//! Statements about a run's membership that are not findings: what it exercised, and what was not judged.

use harness_core::{history::Outcome, membership::ChangeKind, verdict::Verdict};

use super::{MembershipView, standing::ChangeView};
use crate::{
    model::{check::CheckView, sentence::Sentence},
    number, text,
};

/// The invariant whose figures are times of convergence.
const CONVERGENCE: &str = "convergence-time";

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
