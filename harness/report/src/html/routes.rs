//! The map of an API: a line for each path, with a box for each of its methods.

use std::collections::BTreeMap;

use askama::Template;
use serde::Deserialize;

use crate::model::check::{API_ROUTES, CheckView};

#[derive(Default, Template)]
#[template(path = "routes.html")]
struct RouteMap {
    /// By path and method.
    paths: BTreeMap<String, BTreeMap<String, RouteResult>>,
}

#[derive(Deserialize)]
struct RouteResult {
    reach: String,
    why: Option<String>,
    excused: Vec<String>,
}

impl RouteResult {
    fn glyph(&self) -> &'static str {
        match self.reach.as_str() {
            "succeeded" => "✓",
            "refused" => "✗",
            _ => "–",
        }
    }
}

/// `None` for another checker than `api`.
pub(super) fn map(check: &CheckView) -> Option<String> {
    let (_, data) = check.figures.iter().find(|(name, _)| name == API_ROUTES)?;
    let mut map = RouteMap::default();
    for (route, result) in serde_json::from_str::<BTreeMap<String, RouteResult>>(data).ok()? {
        let (method, path) = route.split_once(' ')?;
        map.paths
            .entry(path.to_owned())
            .or_default()
            .insert(method.to_owned(), result);
    }
    map.render().ok()
}
