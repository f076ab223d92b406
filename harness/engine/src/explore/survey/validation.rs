//! Refuses the mistakes in a user's checks before any cluster forms. Each error names a file and a line.

use std::cell::RefCell;

use harness_run::scenario::Scenario;
use harness_workloads::{
    check::{
        Check, CheckOrigin,
        asker::{Asker, Audience},
        interface::SqlRoute,
        question::{Question, Request},
    },
    scenario::{substituted, unknown},
    systems::sim,
};
use serde_json::json;

use super::{
    Survey,
    applicability::{Candidate, NON_VOTER, STEADY_ROLES, is_only_with_joins},
    walk::Walk,
};
use crate::{
    explore::vocabulary::Vocabulary, failure::Failure, request::RunRequest, run::PreparedRun,
};

/// Validates the checks and walks of this origin, and of later ones.
pub fn validate(
    survey: &Survey,
    vocabulary: &Vocabulary,
    origin: CheckOrigin,
) -> Result<(), Failure> {
    let catalog = &vocabulary.catalog;
    let names = || catalog.checks.iter().map(|check| check.name.as_str());
    for walk in catalog.walks.iter().filter(|walk| walk.origin >= origin) {
        for (position, (name, at)) in walk.entries.iter().enumerate() {
            if at.is_some() && catalog.named(name).is_none() {
                let path = [walk.index.into(), "situations".into(), position.into()];
                return Err(walk
                    .document
                    .error(&path, unknown("check", name, names()))
                    .into());
            }
        }
    }
    for check in catalog.checks.iter().filter(|check| check.origin >= origin) {
        validate_needs(check, vocabulary)?;
        let mut situations = survey.situations();
        let Some(situation) = situations.find(|it| it.check == check.name) else {
            continue;
        };
        let walk = Walk::of_survey(vec![situation.clone()]);
        if let Ok(candidate) = Candidate::applying(situation, vocabulary) {
            let options = walk.options(&candidate, vocabulary);
            let request = RunRequest {
                in_pool: true,
                ..RunRequest::from(options)
            };
            let lab = vocabulary.plain_run.config.lab.as_ref();
            let request = request.with_given("lab", lab.map(|file| file.to_string_lossy()));
            let run = PreparedRun::new(&request)
                .map_err(|failure| check.document.error(&["options".into()], failure.message))?;
            // Such a run refuses a join, and the walk leaves it out. The other steps are validated when the walk begins.
            if vocabulary.has_changes || !check.written_steps().any(is_only_with_joins) {
                validate_steps(check, &run)?;
            }
        }
    }
    Ok(())
}

fn validate_needs(check: &Check, vocabulary: &Vocabulary) -> Result<(), Failure> {
    let of_system = || vocabulary.offer.features.keys().copied();
    let of_check = || of_system().chain([NON_VOTER, STEADY_ROLES]);
    if let Some(word) = check
        .needs
        .iter()
        .find(|word| of_check().all(|it| it != *word))
    {
        return Err(check
            .document
            .error(&["needs".into()], unknown("need", word, of_check()))
            .into());
    }
    for step in &check.steps {
        if let Some(word) = step
            .written
            .needs
            .iter()
            .find(|word| of_system().all(|it| it != *word))
        {
            return Err(check
                .error(step, "needs", &unknown("need", word, of_system()))
                .into());
        }
    }
    Ok(())
}

/// Refuses what this run would refuse, and the questions that its system could never be asked.
pub fn validate_steps(check: &Check, run: &PreparedRun) -> Result<(), Failure> {
    let document = check.document.clone();
    run.compile(&Scenario::parse_check(document)?.select(check.variant.as_deref())?)?;

    let nodes = sim::nodes(1);
    let (system, own) = (run.config.configured.on(&nodes), nodes[0].clone());
    let audience = Audience {
        own,
        members: nodes,
    };
    let values = Asker::default().values(&*system, &audience.own, &audience);
    let mut known = Vec::from_iter(values.map_err(Failure::harness)?.into_keys());
    for step in &check.steps {
        let written = &step.written;
        known.extend(written.pick.and(written.r#as.clone()));
        if !written.compares() {
            continue;
        }
        let refuse = |field, reason: &str| Err(check.error(step, field, reason).into());
        let route = system.interface().map(|interface| interface.sql_route());
        match Question::parse(written).map(|question| question.request) {
            Ok(Request::Http(http))
                if http.port.is_none() && system.api_address(&audience.own).is_none() =>
            {
                return refuse("ask", "the system names no HTTP interface; add port: PORT");
            }
            Ok(Request::Sql { .. }) if route.is_none() => {
                return refuse(
                    "ask",
                    "the system takes no SQL; write METHOD /PATH, or use shell with the product's own client",
                );
            }
            Ok(Request::Sql { request, .. })
                if matches!(route, Some(SqlRoute::Product)) && request.as_text().is_none() =>
            {
                return refuse(
                    "ask",
                    "the system takes only plain statements, without a body",
                );
            }
            _ => {}
        }
        let fields = [
            ("ask", json!(written.ask)),
            ("body", json!(written.body)),
            ("shows", json!(written.shows)),
            ("lacks", json!(written.lacks)),
            ("equals", json!(written.equals)),
        ];
        for (field, value) in fields {
            if let Some(name) = unknown_value(&value, &known) {
                return refuse(
                    field,
                    &unknown("value", &name, known.iter().map(String::as_str)),
                );
            }
        }
    }
    Ok(())
}

/// The first `$name` that has no value. With such a name, `lacks` would hold whatever the answer is. A name in capitals or
/// with a digit at its start is taken to be the product's own.
fn unknown_value(value: &serde_json::Value, known: &[String]) -> Option<String> {
    let found = RefCell::new(None);
    substituted(value, &|name| {
        if name.starts_with(|first: char| first.is_ascii_lowercase())
            && known.iter().all(|it| it != name)
        {
            found.borrow_mut().get_or_insert(name.to_owned());
        }
        None
    });
    found.into_inner()
}
