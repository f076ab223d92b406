//! What a run tests, and in which order.
//!
//! The kinds of objects whose code a branch has changed come first. Products name their files after what they serve, so a
//! kind counts as changed by the words that one of its routes shares with the path of a changed file.

use std::{cmp::Reverse, collections::BTreeSet};

use super::model::Model;

pub struct Selection {
    /// Each kind with its rank, in the order of those. The highest rank is the nearest to the change.
    pub kinds: Vec<(String, Reverse<usize>)>,
    pub sequences: Vec<String>,
    /// The label of the request that the run is about, if it is about only one.
    pub request: Option<String>,
}

impl Selection {
    /// `patterns` are those of the option `api-routes`.
    pub fn new(model: &Model, patterns: &[String], changed_files: &[String]) -> Self {
        Self {
            kinds: ranked(model, model.kinds(patterns), changed_files),
            sequences: model.sequences(patterns),
            request: None,
        }
    }

    pub fn is_empty(&self) -> bool {
        self.kinds.is_empty() && self.sequences.is_empty()
    }
}

fn ranked(
    model: &Model,
    kinds: Vec<String>,
    changed_files: &[String],
) -> Vec<(String, Reverse<usize>)> {
    let changed = BTreeSet::from_iter(changed_files.iter().flat_map(|path| words(path)));
    let rank = |kind: String| {
        let routes = model.routes().filter(|route| route.kind == kind);
        let shared = routes.map(|route| {
            words(&format!("{} {}", route.form, route.described.id))
                .intersection(&changed)
                .count()
        });
        let rank = Reverse(shared.max().unwrap_or(0));
        (kind, rank)
    };
    let mut ranked = Vec::from_iter(kinds.into_iter().map(rank));
    ranked.sort_by_key(|(_, rank)| *rank);
    ranked
}

/// In lower case, and without the `s` of a plural.
fn words(text: &str) -> BTreeSet<String> {
    let all = text
        .split(|it: char| !it.is_ascii_alphabetic())
        .filter(|word| word.len() > 2);
    all.map(|word| word.trim_end_matches('s').to_ascii_lowercase())
        .collect()
}
