//! Suggests other models when a history does not fit the chosen one.

use super::{
    Kind, MODELS, Object, Options, Text,
    problem::{View, build},
};

/// Operations on either side of the rejected one that a suggested model must also accept.
const NEIGHBOURS: usize = 50;

/// The remedy to append to the error message; empty if no model accepts the operations.
pub(super) fn mend(options: &Options, views: &[View<'_>], unfit: u64) -> String {
    let at = views
        .iter()
        .position(|view| view.operation.index == unfit)
        .unwrap_or(0);
    let end = views.len().min(at + NEIGHBOURS);
    let near = &views[at.saturating_sub(NEIGHBOURS)..end];
    let others: Vec<&str> = MODELS
        .into_iter()
        .filter(|model| takes(options, model, near))
        .collect();
    match others.as_slice() {
        [] => String::new(),
        [one] => format!("; try --model {one}"),
        several => format!("; try --model NAME, one of {}", several.join(", ")),
    }
}

fn takes(options: &Options, model: &str, views: &[View<'_>]) -> bool {
    let options = Options {
        model: model.to_owned(),
        ..options.clone()
    };
    if model == "key-value" {
        return build(Text::new(&options.initial_text()), views).is_ok();
    }
    match Kind::from_name(model) {
        Some(kind) => {
            let object = Object::new(kind, &options.initial, options.null_matches_any);
            build(object, views).is_ok()
        }
        None => build(options.register(), views).is_ok(),
    }
}
