//! What a description asks of a request, and the harness cannot give. The map of the routes shows it as the reason.

use std::collections::BTreeMap;

use serde_json::Value;
use thiserror::Error;

use super::items;

/// The client sets these itself, or OpenAPI says that a description of them has no effect.
const IGNORED_HEADERS: [&str; 5] = [
    "accept",
    "authorization",
    "content-length",
    "content-type",
    "host",
];

#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum Obstacle {
    #[error("the reference {reference} was not followed: {why}")]
    Reference { reference: String, why: String },
    #[error("the description puts it on another server; if the members serve it, give it tries")]
    OtherServer,
    #[error("its server has the variable {0} without a default; give that under parameters")]
    Variable(String),
    #[error("it needs the header {0}; give that under headers")]
    Header(String),
    #[error(
        "its body is {0}, and the harness makes only JSON; give it tries with a text as the body"
    )]
    Body(String),
}

impl Obstacle {
    /// Whether tries in the notes remove it. They are requests that are known to work, whatever the description says.
    pub fn yields_to_tries(&self) -> bool {
        !matches!(self, Self::Reference { .. } | Self::Variable(_))
    }

    /// The obstacle in a parameter of an operation. `headers` are those of the notes.
    pub(super) fn of_parameter(
        parameter: &Value,
        headers: &BTreeMap<String, String>,
    ) -> Option<Self> {
        let header = match parameter["in"].as_str()? {
            "formData" => return Some(Self::Body("a form".to_owned())),
            "header" => parameter["name"].as_str()?,
            "cookie" => "Cookie",
            _ => return None,
        };
        let mut given = headers.keys().map(String::as_str).chain(IGNORED_HEADERS);
        let is_given = given.any(|name| name.eq_ignore_ascii_case(header));
        (parameter["required"] == true && !is_given).then(|| Self::Header(header.to_owned()))
    }

    /// The obstacle in a body that may have these media types.
    pub(super) fn of_media_types(types: &[&str]) -> Option<Self> {
        let first = types.first()?;
        (!types.iter().any(|name| admits_json(name))).then(|| Self::Body((*first).to_owned()))
    }

    /// The obstacle in the body of an operation in Swagger 2.
    pub(super) fn of_consumes(operation: &Value, document: &Value) -> Option<Self> {
        let listed = items(operation.get("consumes").unwrap_or(&document["consumes"]));
        let types: Vec<&str> = listed.iter().filter_map(Value::as_str).collect();
        Self::of_media_types(&types)
    }
}

pub(super) fn admits_json(media_type: &str) -> bool {
    media_type.contains("json") || ["*/*", "application/*"].contains(&media_type)
}
