//! The procedures that make one request about a member's holdings: about its resident, or its evacuation.
//!
//! They are not repeated. The repairs after the heal take up a request that was interrupted.

use harness_capabilities::ChangeError;
use harness_core::{
    holdings::{ObjectKind, PROCEDURES, ProcedureResult as HoldingsResult, Request},
    membership::refusal::Refusal,
    operation::ClusterChange,
};
use serde_json::json;

use super::{
    ProcedureDescriptor, ProcedureResult, Work,
    work::{READ_LIMIT, not_allowed},
};
use crate::{membership::client::failed, systems::System};

pub static ALL: [ProcedureDescriptor; PROCEDURES.len()] = [
    descriptor::<0>("creates an instance on a member"),
    descriptor::<1>("copies a member's stopped instance to another member"),
    descriptor::<2>("takes a snapshot of that instance"),
    descriptor::<3>("moves it to another member"),
    descriptor::<4>("renames it"),
    descriptor::<5>("deletes it"),
    descriptor::<6>("moves all instances off a member"),
    descriptor::<7>("brings them back, after an evacuation if there was none"),
];

/// The procedure at this position of [`PROCEDURES`].
const fn descriptor<const AT: usize>(summary: &'static str) -> ProcedureDescriptor {
    ProcedureDescriptor {
        lacks,
        changes: &[ClusterChange::Holdings],
        members_min: 2,
        ..ProcedureDescriptor::new(PROCEDURES[AT].0, summary, |work| {
            Box::pin(perform(work, PROCEDURES[AT].0))
        })
    }
}

fn lacks(system: &dyn System) -> Option<String> {
    let why = "its clusters hold no instances, which on LXD and Incus they do with --holdings";
    system.holdings().is_none().then(|| why.to_owned())
}

async fn perform(work: &Work<'_>, f: &str) -> ProcedureResult {
    let member = work.require_member()?;
    let request = Request::of_procedure(f, member.name.as_str());
    let (Some(holdings), Some(request)) = (work.system.holdings(), request) else {
        return Err(not_allowed("the cluster holds no instances"));
    };
    let sent = holdings
        .perform_as_procedure(member, &request, work.limit)
        .await;
    let sent = sent.map_err(|problem| match problem {
        ChangeError::Refused(error) if Refusal::of(Some(&error)) == Some(Refusal::NotFound) => {
            not_allowed(error.message)
        }
        problem => failed(problem),
    })?;
    let mut result = HoldingsResult::default();
    if sent.kind == ObjectKind::Member {
        // Without it, the audit after the heal still shows the effect.
        result.listing = holdings.list(member, READ_LIMIT).await.ok();
    }
    result.request = Some(sent);
    let mut value = work.seen("the product's operation ended with success");
    for (key, field) in json!(result).as_object().into_iter().flatten() {
        value[key] = field.clone();
    }
    Ok(value)
}
