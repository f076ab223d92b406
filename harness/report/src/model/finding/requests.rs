//! Joins, removes and procedures as steps: their names, and the further requests about a finding's member.
//!
//! A request that ends with an error may still have changed a source, so none is left out in silence.

use harness_core::{
    history::Outcome,
    membership::{
        ChangeKind, FailBy, Purpose, RETRY_UNWIPED, procedure::Procedure, wrong::WRONG_REQUEST,
    },
};

use super::{FindingInput, steps::Draft};
use crate::{
    model::membership::{MembershipView, roster::Id, standing::ChangeView},
    number,
    text::capital,
};

/// Of a member's further requests, this many of the first and of the last are steps.
const SHOWN_AT_EACH_END: usize = 4;

impl FindingInput<'_> {
    /// Adds the member's requests that follow its first request that is a step already. Returns a step that says how
    /// many requests are not shown, if there are any.
    pub(super) fn add_requests(
        &self,
        drafts: &mut Vec<Draft>,
        member: Id,
        membership: &MembershipView,
    ) -> Option<Draft> {
        let name = &membership.roster.members[member].name;
        let is_shown = |change: &ChangeView| {
            let mut steps = drafts.iter();
            steps.any(|draft| draft.step.operation == Some(change.index))
        };
        let own = Vec::from_iter(
            membership
                .changes
                .iter()
                .filter(|change| change.member == member),
        );
        let earlier = own.iter().position(|change| is_shown(change)).unwrap_or(0);
        let mut further = own[earlier..].to_vec();
        further.retain(|change| !is_shown(change));
        let middle = further.len().saturating_sub(2 * SHOWN_AT_EACH_END);
        if middle > 0 {
            further.drain(SHOWN_AT_EACH_END..SHOWN_AT_EACH_END + middle);
        }
        let mut last_error = None;
        for change in further {
            let asked = capital(&request(change, name));
            let step = |text| Draft::of_operation(change.start_ns, text, change.index);
            let error = change.error.as_ref();
            let draft = match change.outcome {
                Outcome::Ok => step(format!("{asked} succeeds.")),
                _ if error.is_some() && error == last_error => {
                    step(format!("{asked} ends in the same way."))
                }
                _ => self.of_failure(change, change.start_ns, &asked),
            };
            last_error = error;
            drafts.push(draft.asking(change, name));
        }
        let counts = [(earlier, "earlier request"), (middle, "later request")];
        let counts = counts.iter().filter(|(count, _)| *count > 0);
        let left_out =
            Vec::from_iter(counts.map(|(count, what)| number::counted(*count as u64, what)));
        let text = format!("Not shown: {} about {name}.", left_out.join(" and "));
        (!left_out.is_empty())
            .then(|| Draft::new(None, text, "operations", "operations".to_owned()))
    }
}

/// `node` is the other member that is involved, or else the joiner.
pub(super) fn obstacle_words(obstacle: FailBy, node: &str) -> String {
    let change = match obstacle {
        FailBy::NameClash => return format!("it asks for the name of {node}"),
        FailBy::RefusedAddress => return format!("it asks for the address of {node}"),
        FailBy::UnreachableMember => format!("drops its packets to and from {node}"),
        FailBy::UnwritableCertificate => {
            "puts a folder in place of its cluster certificate".to_owned()
        }
        FailBy::PortTaken => "lets another process listen on its port".to_owned(),
        FailBy::SchemaError => "gives it a patch of the schema with an error".to_owned(),
        hook => format!("makes its {hook} return an error"),
    };
    format!("the harness {change}")
}

pub(super) fn noun(change: &ChangeView) -> &'static str {
    match change.kind {
        _ if change.is_procedure() => "It",
        ChangeKind::Join => "The join",
        ChangeKind::Remove => "The removal",
    }
}

/// The change in words, such as `a forced removal of n4`.
pub(super) fn request(change: &ChangeView, name: &str) -> String {
    if let Some(procedure) = change.procedure {
        return match (procedure, change.kind) {
            (Procedure::Upgrade, _) => format!("an upgrade of {name}"),
            (Procedure::Lose, _) => format!("the loss of {name} with its data"),
            (Procedure::Rebuild, _) => format!("a wipe and join of {name}, which is still listed,"),
            (Procedure::Recover, ChangeKind::Remove) => format!("a recovery that drops {name}"),
            (Procedure::Recover, _) => format!("a recovery with {name} as the survivor"),
            (Procedure::Readdress, _) => format!("a change of the address of {name}"),
            (Procedure::Rename, _) => format!("a change of the name of {name}"),
            (Procedure::RotateCertificate, _) => {
                format!("a change of the cluster's certificate through {name}")
            }
        };
    }
    match (change.kind, change.purpose) {
        _ if change.f == WRONG_REQUEST => format!("a wrong request to {name}"),
        _ if change.is_procedure() => format!("the procedure {} of {name}", change.f),
        (ChangeKind::Join, Purpose::Load) => format!("a join of {name}"),
        (ChangeKind::Join, Purpose::Canary) => format!("a join of {name}, a fresh node,"),
        (ChangeKind::Join, Purpose::Retry) if change.f == RETRY_UNWIPED => {
            format!("another join of {name}, with its data as they are,")
        }
        (ChangeKind::Join, Purpose::Retry) => format!("a join of {name} after a wipe"),
        (ChangeKind::Remove, _) if change.force => format!("a forced removal of {name}"),
        (ChangeKind::Remove, _) => format!("a removal of {name}"),
    }
}

/// The first of the harness's final changes of the member that succeeded.
pub(super) fn repair(member: Id, membership: &MembershipView) -> Option<Draft> {
    let name = &membership.roster.members[member].name;
    let change = membership.changes.iter().find(|change| {
        (change.member, change.purpose, change.outcome) == (member, Purpose::Retry, Outcome::Ok)
    })?;
    let mut after = membership.repairs.as_ref()?.after.rows.iter();
    let end = match after.any(|row| row.name == *name && row.differs()) {
        true => "still disagree",
        false => "agree",
    };
    let asked = capital(&request(change, name));
    let text = format!("{asked} succeeds. At the end the sources {end} about it.");
    Some(Draft::of_operation(change.start_ns, text, change.index).asking(change, name))
}
