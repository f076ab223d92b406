//! The steps of a finding about a member: its changes, the faults during them, what was wrong afterwards, and which
//! later requests were refused.

use harness_core::{
    event::{ANSWERED_ERROR, WRONG_ANSWER},
    facts::without_quoted_log,
    history::Outcome,
    membership::{ChangeKind, JoinValue, Purpose, wrong::WRONG_REQUEST},
};
use serde::Deserialize as _;

use super::{
    FindingCause, FindingInput, ShownWitness,
    fault_steps::SuspectTime,
    requests::{noun, obstacle_words, repair, request},
    sources::SourceTable,
    steps::Draft,
};
use crate::{
    model::membership::{MembershipView, roster::Id, standing::ChangeView},
    number,
    text::{self, capital, full_stop},
};

/// A wrong state is dated from its first write, which can come before the fault that makes the state last. So a fault
/// is still suspect for this long after that date.
const LATE_FAULT_NS: u64 = 10 * number::NS_PER_S;
/// The length of an error's root cause in a step, and of the whole message that the step can show on request.
const CAUSE_CHARS: usize = 110;
const MESSAGE_CHARS: usize = 2000;

impl<'a> FindingInput<'a> {
    /// `table` shows what the sources say, if they are still wrong about the member. It stands for the first witness.
    pub(super) fn of_member(
        &self,
        cause: &FindingCause<'a>,
        root: ShownWitness<'a>,
        (member, membership): (Id, &'a MembershipView),
        table: Option<(ShownWitness<'a>, SourceTable)>,
    ) -> Vec<Draft> {
        let name = &membership.roster.members[member].name;
        let changes = self.changes_before(root, member, membership);
        let mut drafts = Vec::new();
        for change in &changes {
            drafts.extend(self.of_change(change, membership));
        }
        let time = suspect_time(root.shown.start_ns, &changes);
        drafts.extend(self.suspect_faults(time, std::slice::from_ref(name)));

        let mut witnesses = cause.roots.iter();
        if let Some((witness, table)) = table {
            witnesses.next();
            let since = number::instant(witness.shown.start_ns);
            let text = format!(
                "The sources are still wrong about {name}, as they have been since {since}."
            );
            let mut draft = Draft::of_witness(membership.matrix.until_ns, text, witness);
            draft.step.table = Some(table);
            drafts.push(draft);
        }
        let refused = self.refused_at_end(cause, member);
        for witness in witnesses {
            // A refused change gets a step of its own below, which says more than its witness.
            if !self
                .changes_in(*witness)
                .any(|change| refused.contains(&change))
            {
                let text = witness.shown.brief.clone();
                drafts.push(Draft::of_witness(witness.shown.start_ns, text, *witness));
            }
        }
        for change in refused {
            let name = &membership.roster.members[change.member].name;
            let subject = capital(&request(change, name));
            let failure = self.of_failure(change, change.start_ns, &subject);
            drafts.push(failure.asking(change, name));
        }
        drafts.extend(repair(member, membership));
        drafts
    }

    /// The changes of the member or of the canary that failed after the load, as far as the witnesses name them. Of
    /// several tries of one operation, only the last is returned.
    fn refused_at_end(&self, cause: &FindingCause<'a>, member: Id) -> Vec<&'a ChangeView> {
        let mut refused: Vec<&ChangeView> = Vec::new();
        for change in cause
            .all
            .iter()
            .flat_map(|witness| self.changes_in(*witness))
        {
            let is_relevant = change.member == member || change.purpose == Purpose::Canary;
            let is_after_load = change.purpose != Purpose::Load;
            if is_relevant && is_after_load && change.outcome != Outcome::Ok {
                refused.retain(|earlier| earlier.f != change.f);
                refused.push(change);
            }
        }
        refused
    }

    /// The joins and removes that a witness names.
    pub(super) fn changes_in(
        &self,
        witness: ShownWitness<'_>,
    ) -> impl Iterator<Item = &'a ChangeView> {
        let all = self.membership.into_iter().flat_map(|views| &views.changes);
        let named = witness.stored.operations.clone();
        all.filter(move |change| named.contains(&change.index))
    }

    /// The change that the witness is about, preceded by the member's last successful change before that one.
    fn changes_before(
        &self,
        root: ShownWitness<'_>,
        member: Id,
        membership: &'a MembershipView,
    ) -> Vec<&'a ChangeView> {
        let is_own = |change: &&ChangeView| {
            let is_done_canary = change.purpose == Purpose::Canary && change.outcome == Outcome::Ok;
            change.member == member && (change.purpose == Purpose::Load || is_done_canary)
        };
        let own = || membership.changes.iter().filter(is_own);
        let named = self.changes_in(root).filter(is_own).last();
        let latest = || own().rfind(|change| change.start_ns <= root.shown.start_ns);
        let Some(last) = named.or_else(latest) else {
            return Vec::new();
        };
        let before =
            own().rfind(|change| change.start_ns < last.start_ns && change.outcome == Outcome::Ok);
        before.into_iter().chain([last]).collect()
    }

    /// How the harness made this join fail, if it did.
    pub(super) fn obstacle(&self, change: &ChangeView) -> Option<String> {
        let input = &self.input.history.operations[change.position].input;
        let join = JoinValue::deserialize(&**input).ok()?;
        join.obstacle().map(|(by, node)| obstacle_words(by, node))
    }

    /// The step in which a change begins, and a second step if the change ends without success.
    pub(super) fn of_change(&self, change: &ChangeView, membership: &MembershipView) -> Vec<Draft> {
        let name = &membership.roster.members[change.member].name;
        let mut intervals = membership.leaders.iter();
        let now = intervals.rfind(|interval| interval.from_ns <= change.start_ns);
        let leader = match now.map(|interval| interval.value.leaders.as_slice()) {
            Some([leader]) if leader != name => format!(", while {leader} is the leader"),
            // Views can still name a leader that was just removed, and now joins.
            Some([_]) if change.kind == ChangeKind::Remove => ", while it is the leader".to_owned(),
            _ => String::new(),
        };
        let mut text = format!("{} begins{leader}.", capital(&request(change, name)));
        if let Some(obstacle) = self.obstacle(change) {
            text += &format!(" It is made to fail: {obstacle}.");
        }
        let end = match (change.outcome, change.end_ns.or(change.given_up_ns)) {
            // A wrong request is ok whatever the product answered, and its witness has that answer.
            (Outcome::Ok, _) if change.f == WRONG_REQUEST => None,
            (Outcome::Ok, Some(end_ns)) => {
                text += &format!(" It succeeds at {}.", number::instant(end_ns));
                None
            }
            (_, Some(end_ns)) => Some(self.of_failure(change, end_ns, noun(change))),
            (_, None) => {
                text += " It never ends.";
                None
            }
        };
        let start = Draft::of_operation(change.start_ns, text, change.index).asking(change, name);
        [start].into_iter().chain(end).collect()
    }

    /// A step such as `The join is refused: …`, where `subject` is `The join`.
    pub(super) fn of_failure(&self, change: &ChangeView, at_ns: u64, subject: &str) -> Draft {
        let error = self.input.history.operations[change.position]
            .error
            .as_ref();
        let how = match change.outcome {
            Outcome::Info if error.is_some_and(|error| error.kind == WRONG_ANSWER) => "fails",
            Outcome::Info if error.is_none_or(|error| error.kind != ANSWERED_ERROR) => {
                "gets no answer"
            }
            // The system answered with an error, but may have applied a part of the change.
            Outcome::Info => "ends with an error",
            _ => "is refused",
        };
        let message = error.map_or("", |error| error.message.trim());
        let cause = text::root_cause(without_quoted_log(message), CAUSE_CHARS);
        let text = match cause.as_str() {
            "" => format!("{subject} {how}."),
            cause if cause.starts_with("no answer") => full_stop(format!("{subject} gets {cause}")),
            cause => full_stop(format!("{subject} {how}: {cause}")),
        };
        let mut draft = Draft::of_operation(at_ns, text, change.index);
        draft.step.whole = (cause != message).then(|| text::clip(message, MESSAGE_CHARS));
        draft
    }
}

/// From the start of the member's last change until the changes have ended and the wrong state has begun.
fn suspect_time(wrong_since_ns: u64, changes: &[&ChangeView]) -> SuspectTime {
    let ends_ns = changes
        .iter()
        .filter_map(|change| change.end_ns.or(change.given_up_ns));
    let last_end_ns = ends_ns.max().unwrap_or(wrong_since_ns);
    let latest_ns = wrong_since_ns.saturating_add(LATE_FAULT_NS);
    let to_ns = last_end_ns.clamp(wrong_since_ns, latest_ns);
    SuspectTime {
        since_ns: 0,
        from_ns: changes
            .last()
            .map_or(wrong_since_ns, |change| change.start_ns),
        ended_ns: last_end_ns.min(to_ns),
        to_ns,
    }
}
