//! Suggests other models when a history does not fit the chosen one.

use super::{
    MODELS, Object, ObjectKind, Options, Text,
    problem::{KeyOp, build},
};

/// Operations on either side of the rejected one that a suggested model must also accept.
const NEIGHBOURS: usize = 50;

/// The remedy to append to the error message.
pub(super) fn suggest_models(options: &Options, views: &[KeyOp<'_>], unfit: u64) -> String {
    let at = views
        .iter()
        .position(|view| view.operation.index == unfit)
        .unwrap_or(0);
    let end = views.len().min(at + NEIGHBOURS);
    let near = &views[at.saturating_sub(NEIGHBOURS)..end];
    let others: Vec<&str> = MODELS
        .into_iter()
        .filter(|model| accepts(options, model, near))
        .collect();
    match others.as_slice() {
        [] => "; the options rename and ignore map or skip operations by name".to_owned(),
        [one] => format!("; try --model {one}"),
        several => format!("; try --model NAME, one of {}", several.join(", ")),
    }
}

fn accepts(options: &Options, model: &str, views: &[KeyOp<'_>]) -> bool {
    let options = Options {
        model: model.to_owned(),
        ..options.clone()
    };
    if model == "key-value" {
        return build(Text::new(&options.initial_text()), views).is_ok();
    }
    match ObjectKind::from_name(model) {
        Some(kind) => {
            let object = Object::new(kind, &options.initial, options.null_matches_any);
            build(object, views).is_ok()
        }
        None => build(options.register(), views).is_ok(),
    }
}
