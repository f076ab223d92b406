//! Where a description says that a request is served. Requests go only to the members, so a server's host serves only to
//! tell one server from another.

use harness_config::options::unquoted;
use serde_json::Value;

use crate::api::notes::Named;

#[derive(Clone, Default)]
pub struct Server {
    /// The host and the port. A relative URL has none.
    pub authority: Option<String>,
    /// What comes before each path.
    pub base_path: String,
}

impl Server {
    /// The first server that a document, a path or an operation names. `parameters` are those of the notes.
    pub fn of(owner: &Value, parameters: &Named) -> Option<Self> {
        let server = &owner["servers"][0];
        let mut url = owner["basePath"]
            .as_str()
            .or(server["url"].as_str())?
            .to_owned();
        for (name, variable) in server["variables"].as_object().into_iter().flatten() {
            // A parameter of the notes is inserted into each request, and stays in the name of the route.
            if let Some(default) = variable.get("default")
                && !parameters.contains_key(name)
            {
                url = url.replace(&format!("{{{name}}}"), &unquoted(default));
            }
        }
        let after_scheme = url.split_once("//").map(|(_, rest)| rest);
        let rest = after_scheme.unwrap_or(&url);
        let (authority, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
        Some(Self {
            authority: after_scheme.map(|_| authority.to_owned()),
            base_path: path.trim_end_matches('/').to_owned(),
        })
    }

    /// A variable of the base path that has neither a default nor a value among the notes' `parameters`.
    pub fn open_variable(&self, parameters: &Named) -> Option<&str> {
        let parts = self.base_path.split('{').skip(1);
        let mut names = parts.filter_map(|part| Some(part.split_once('}')?.0));
        names.find(|name| !parameters.contains_key(*name))
    }
}
