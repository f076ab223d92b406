//! Puts the kinds of objects whose code a branch has changed first.
//!
//! Products name their files after what they serve, so a kind counts as changed by the words that one of its routes shares
//! with the path of a changed file.

use std::{cmp::Reverse, collections::BTreeSet};

use super::model::Model;

/// Each kind with its rank, in the order of those. The highest rank is the nearest to the change.
pub fn ranked(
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
