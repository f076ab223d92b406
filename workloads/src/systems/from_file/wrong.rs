//! The wrong requests that a file's steps for joins and removals can express.
//!
//! Many products accept these as idempotent. So a system offers only those that its file lists, under
//! `checker-options: {wrong-requests: {refuses: [...]}}`.

use async_trait::async_trait;
use harness_checkers::membership::wrong::{NAME, WrongRequests as Promised};
use harness_config::options::OptionError;
use harness_core::membership::wrong::Answer;
use serde::Deserialize;
use serde_json::json;
use tokio::time::Instant;

use super::{
    FileSystem,
    definition::ID,
    format::{StepDefinition, SystemFile},
};
use crate::{
    promise::CHECKER_OPTIONS,
    systems::wrong::{NotSent, Parties, Support, WrongRequest, WrongRequests, answer_of_call},
};

/// The `{id}` of a node that is no member. It reads as a decimal and as a hexadecimal number.
const STRANGER_ID: &str = "12345";

/// The field with the steps of a request, and its steps up to the first that starts or stops a process.
fn steps_of(file: &SystemFile, request: WrongRequest) -> Option<(&'static str, &[StepDefinition])> {
    let (field, steps) = match request {
        WrongRequest::JoinMember => ("join", &file.join),
        WrongRequest::RemoveStranger | WrongRequest::RemoveLast => ("remove", &file.remove),
        WrongRequest::ForceRemoveStranger => ("force-remove", &file.force_remove),
        _ => return None,
    };
    let commands = steps
        .as_ref()?
        .split(|step| step.start || step.stop)
        .next()?;
    let has_request = commands.iter().any(|it| it.run.is_some() && !it.harmless);
    has_request.then_some((field, commands))
}

fn promised(file: &SystemFile) -> Vec<String> {
    let options = file.checker_options.get(NAME);
    let parsed = options.and_then(|options| Promised::deserialize(json!(options)).ok());
    parsed.unwrap_or_default().refuses
}

/// Refuses a promise for a request that the file's steps cannot express.
pub(super) fn check_promised(file: &SystemFile) -> Result<(), OptionError> {
    let all = WrongRequest::ALL.iter();
    let possible = all.filter(|request| steps_of(file, **request).is_some());
    let possible = Vec::from_iter(possible.map(|request| request.name()));
    let Some(name) = promised(file)
        .into_iter()
        .find(|name| !possible.contains(&name.as_str()))
    else {
        return Ok(());
    };
    let remedy = match possible.is_empty() {
        true => "leave it out".to_owned(),
        false => format!("choose among {}", possible.join(", ")),
    };
    Err(OptionError::new(
        CHECKER_OPTIONS,
        format!("the steps of this file cannot send the wrong request {name:?}; {remedy}"),
    ))
}

#[async_trait]
impl WrongRequests for FileSystem {
    fn support(&self, request: WrongRequest) -> Support {
        match promised(self.file).iter().any(|it| it == request.name()) {
            true => Support::Refuses,
            false => Support::Lacks,
        }
    }

    async fn send(&self, request: WrongRequest, parties: &Parties) -> Result<Answer, NotSent> {
        let (field, steps) = steps_of(self.file, request).ok_or(NotSent::lacking(request))?;
        let member = &parties.member;
        let nodes = match request {
            WrongRequest::JoinMember => (member, parties.other_member().unwrap_or(member)),
            WrongRequest::RemoveLast => (member, member),
            _ => (parties.outsider()?, member),
        };
        let begun = self.begin(field, nodes, Instant::now() + parties.limit);
        let (mut operation, is_listed) = begun.await.map_err(NotSent::preparing)?;
        if !is_listed {
            let id = STRANGER_ID.to_owned();
            operation.values.insert(ID.to_owned(), id);
        }
        answer_of_call(operation.steps(steps).await)
    }
}
