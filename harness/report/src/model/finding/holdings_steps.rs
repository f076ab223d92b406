//! Words an operation on a cluster's holdings as a step of a finding.

use harness_core::{
    history::{Operation, Outcome},
    holdings::{AUDIT, LIST, Request, USE},
    operation::OperationKinds,
};

/// `None` for any other operation.
pub(super) fn describe(operation: &Operation, kinds: &OperationKinds) -> Option<String> {
    match &*operation.f {
        AUDIT => return Some("The harness reads the API, the database and the disks.".to_owned()),
        LIST => return Some("A client lists the instances.".to_owned()),
        USE => return Some("The harness uses each object through each member.".to_owned()),
        _ => {}
    }
    let request = Request::of(operation, kinds)?;
    let who = match request.is_repair {
        true => "After the heal, a client",
        false => "A client",
    };
    let (action, kind, object) = (request.action, request.kind, &request.object);
    let mut text = format!("{who} asks to {action} the {kind} {object}");
    text.extend(request.name.iter().map(|name| format!(" as {name}")));
    text.extend(request.member.iter().map(|member| format!(", to {member}")));
    let end = match operation.outcome {
        Outcome::Ok => "It succeeds",
        Outcome::Fail => "It is refused",
        Outcome::Info => "It ends with an error, or without an answer",
    };
    Some(format!("{text}. {end}."))
}
