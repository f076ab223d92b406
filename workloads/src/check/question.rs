//! A step that asks a node and compares its answer, after validation.

use std::time::Duration;

use harness_config::options::parse_time;
use hyper::{Method, Uri};
use serde_json::Value;

use super::answer::{Expectation, shown};
use crate::{
    scenario::{Caller, WrittenStep, pattern},
    sql::question::SqlRequest,
};

const METHODS: [&str; 7] = ["GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS"];
/// How much of a request a message shows.
const SHOWN_CHARS: usize = 120;
/// The most connections of one check to a database.
const MAX_CONNECTIONS: usize = 64;

/// The field of a step that is wrong, and why.
pub type Mistake = (&'static str, String);

#[derive(Clone, Debug)]
pub struct Question {
    pub request: Request,
    pub expectation: Expectation,
    /// For so long it is repeated until it gets the expected answer.
    pub patience: Duration,
    /// The step's `within`, which also limits one run of a command.
    pub within: Option<Duration>,
    /// The request as it is written.
    text: String,
    /// The body of HTTP, or the parameters of SQL, as written.
    body: Option<Value>,
}

#[derive(Clone, Debug)]
pub enum Request {
    Http(HttpQuestion),
    Sql {
        request: SqlRequest,
        connection: usize,
    },
    Shell(String),
}

#[derive(Clone, Debug)]
pub struct HttpQuestion {
    pub method: Method,
    pub path: String,
    pub body: Option<Value>,
    pub port: Option<u16>,
    pub caller: Option<Caller>,
    pub presents: Option<String>,
}

impl Question {
    /// The step must have `ask` or `shell`, with its constants inserted.
    pub fn parse(step: &WrittenStep) -> Result<Self, Mistake> {
        let (text, request) = match (&step.ask, &step.shell) {
            (Some(text), _) => (text, parse_ask(text.trim(), step)?),
            (None, Some(script)) => (script, Request::Shell(script.clone())),
            (None, None) => return Err(("ask", "is missing".to_owned())),
        };
        let within = step
            .within
            .as_deref()
            .map(|text| parse_time("within", text));
        let within = within
            .transpose()
            .map_err(|error| ("within", error.message))?;
        let matches = step.matches.as_deref().map(pattern).transpose();
        Ok(Self {
            request,
            expectation: Expectation {
                outcome: step.expected(),
                status: step.status,
                matches: matches.map_err(|why| ("matches", why))?,
                shows: step.shows.clone(),
                lacks: step.lacks.clone(),
                equals: step.equals.clone(),
            },
            patience: within.filter(|_| step.compares()).unwrap_or_default(),
            within,
            text: text.trim().to_owned(),
            body: step.body.clone(),
        })
    }

    /// The request with its body in one line, for a person.
    pub fn describe(&self) -> String {
        let line = Vec::from_iter(self.text.split_whitespace()).join(" ");
        let mut text = format!("{line:.SHOWN_CHARS$}");
        if text.len() < line.len() {
            text.push('…');
        }
        if let Request::Http(http) = &self.request {
            text += match http.caller {
                None => "",
                Some(Caller::Member) => " from a member",
                Some(Caller::Stranger) => " from a stranger",
            };
            text.extend(http.port.map(|port| format!(" to port {port}")));
        }
        text.extend(
            self.body
                .as_ref()
                .map(|body| format!(" with {}", shown(body))),
        );
        text
    }
}

fn parse_ask(text: &str, step: &WrittenStep) -> Result<Request, Mistake> {
    let (word, rest) = text.split_once(' ').unwrap_or((text, ""));
    let (word, path) = (word.to_ascii_uppercase(), rest.trim());
    let is_path = path.starts_with(['/', '$']);
    // `DELETE` begins a statement of SQL too.
    let is_http = METHODS.contains(&&*word) && (is_path || word != "DELETE");
    if !is_http {
        if is_path || text.starts_with('/') && !text.starts_with("/*") {
            let methods = METHODS.join(", ");
            return Err(("ask", format!("write METHOD /PATH, with one of {methods}")));
        }
        return parse_sql(text, step);
    }
    if !is_path || format!("/{path}").parse::<Uri>().is_err() {
        let reason = format!("{path:?} is no path; begin it with /, and write a space as %20");
        return Err(("ask", reason));
    }
    if step.connection != 0 {
        return Err(("connection", "is for SQL; leave it out".to_owned()));
    }
    if step.presents.is_some() && step.caller.is_none() {
        return Err(("presents", "is for HTTPS; add caller: member".to_owned()));
    }
    if step
        .status
        .is_some_and(|status| !(300..600).contains(&status))
    {
        let reason = "is the status of an error; leave it out, since a success is the default";
        return Err(("status", reason.to_owned()));
    }
    Ok(Request::Http(HttpQuestion {
        method: Method::try_from(&*word).unwrap_or_default(),
        path: path.to_owned(),
        body: step.body.clone(),
        port: step.port,
        caller: step.caller,
        presents: step.presents.clone(),
    }))
}

fn parse_sql(text: &str, step: &WrittenStep) -> Result<Request, Mistake> {
    for (field, is_there) in [
        ("status", step.status.is_some()),
        ("port", step.port.is_some()),
        ("caller", step.caller.is_some()),
        ("presents", step.presents.is_some()),
    ] {
        if is_there {
            let reason = "is for HTTP, and this step has SQL; leave it out, or write METHOD /PATH";
            return Err((field, reason.to_owned()));
        }
    }
    if step.connection >= MAX_CONNECTIONS {
        return Err((
            "connection",
            format!("write a number below {MAX_CONNECTIONS}"),
        ));
    }
    Ok(Request::Sql {
        request: SqlRequest::parse(text, step.body.as_ref())?,
        connection: step.connection,
    })
}
