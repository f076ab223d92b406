//! Checks that the routes which a user's notes mention are in the description.
//!
//! A note that matches nothing does nothing, so a mistyped `leave-out` would let a dangerous request be sent. Built-in notes
//! are not checked, since they serve many releases.

use harness_config::yaml::{Document, YamlStep};
use harness_core::suggest;

use super::{
    model::Model,
    notes::{ApiNotes, matches_route, without_names},
};

/// A route, or a pattern of routes, in a user's notes.
#[derive(Clone, Debug)]
pub struct Mention {
    pub pattern: String,
    /// The file, the line and the field, as an error begins with them.
    place: String,
    /// Whether the notes have a meaning without that route. A sequence is then left out.
    may_be_absent: bool,
}

/// The mentions in notes that are at `path` in this document.
pub fn in_notes(notes: &ApiNotes, document: &Document, path: &[YamlStep<'_>]) -> Vec<Mention> {
    let mention = |pattern: &str, inner: &[YamlStep<'_>], may_be_absent| Mention {
        pattern: pattern.to_owned(),
        place: document.error(&[path, inner].concat(), "").to_string(),
        may_be_absent,
    };
    let mut all = Vec::new();
    for (pattern, entry) in &notes.routes {
        let of_entry = ["routes".into(), pattern.as_str().into()];
        all.push(mention(pattern, &of_entry, false));
        let of_watch = [of_entry[0], of_entry[1], "watch".into()];
        all.extend(
            entry
                .watch
                .iter()
                .map(|route| mention(route, &of_watch, false)),
        );
    }
    for (name, steps) in &notes.sequences {
        let of_sequence = ["sequences".into(), name.as_str().into()];
        all.extend(
            steps
                .iter()
                .map(|step| mention(&step.send, &of_sequence, true)),
        );
    }
    all
}

/// Where a description comes from.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum DescriptionOrigin {
    File,
    /// It differs between the builds that one set of notes serves, such as a branch and its base. So a route that is absent
    /// is a mistake only if a similar route is present.
    Product,
}

/// Fails on the first of the model's mentions that matches no route. Without a description, nothing can be checked.
pub fn check(model: &Model, origin: DescriptionOrigin) -> Result<(), String> {
    let routes: Vec<&str> = model.all_routes.iter().map(|route| &*route.name).collect();
    for Mention {
        pattern,
        place,
        may_be_absent,
    } in &model.mentions
    {
        if routes.iter().any(|route| matches_route(pattern, route)) {
            continue;
        }
        let must_be_present = origin == DescriptionOrigin::File && !may_be_absent;
        let suggestion = similar(pattern, &routes)
            .or_else(|| nearest(pattern, &routes).filter(|_| must_be_present));
        if let Some(route) = suggestion {
            return Err(format!(
                "{place}{pattern} matches no route of the description; the nearest is {route}. Correct the note, or remove it"
            ));
        }
    }
    Ok(())
}

/// The route that the pattern would match but for a base path or a typing error.
fn similar<'a>(pattern: &str, routes: &[&'a str]) -> Option<&'a str> {
    let (method, path) = pattern.split_once(' ').unwrap_or(("*", pattern));
    let with_any_base = format!("{method} /*{path}");
    let without_base = path.get(1..).and_then(|rest| rest.split_once('/'));
    let without_base = without_base.map(|(_, rest)| format!("{method} /{rest}"));
    let shortest_match = |pattern: &str| {
        let matching = routes.iter().filter(|route| matches_route(pattern, route));
        matching.copied().min_by_key(|route| route.len())
    };
    let is_mistyped = |route: &&str| {
        route.split_once(' ').is_some_and(|(own_method, own_path)| {
            let own_path = without_names(own_path);
            own_method == method && suggest::nearest(&without_names(path), [&*own_path]).is_some()
        })
    };
    shortest_match(&with_any_base)
        .or_else(|| shortest_match(without_base.as_deref()?))
        .or_else(|| routes.iter().copied().find(is_mistyped))
}

/// The shortest of the routes that share the most words with the pattern.
fn nearest<'a>(pattern: &str, routes: &[&'a str]) -> Option<&'a str> {
    let is_separator = |letter: char| !letter.is_alphanumeric();
    let words = pattern.split(is_separator).filter(|word| !word.is_empty());
    routes.iter().copied().min_by_key(|route| {
        let lacks = |word: &&str| route.split(is_separator).all(|own| own != *word);
        (words.clone().filter(lacks).count(), route.len())
    })
}
