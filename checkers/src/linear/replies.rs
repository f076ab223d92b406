//! Finds replies whose type does not fit the model or the values that were written.

use harness_core::{history::Outcome, verdict::CheckResult};
use serde_json::Value;

use super::{
    Linearizable,
    problem::KeyOp,
    rows::{READS, WRITES},
};
use crate::{reply::Types, words};

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn step_types(steps: &Value, names: &[&str]) -> Types {
    let named = items(steps).filter(|step| names.iter().any(|name| step[0] == *name));
    named.map(|step| Types::of(&step[2])).collect()
}

fn is_query(f: &str) -> bool {
    READS.contains(&f) || matches!(f, "list" | "dequeue" | "pop")
}

/// Whether a write's reply can be the requested value as stored: of its type, or the value with a version.
fn can_be_stored(requested: &Value, reported: &Value) -> bool {
    Types::of(requested).admit(Types::of(reported))
        || match reported {
            Value::Array(parts) => parts.contains(requested),
            Value::Object(parts) => parts.values().any(|part| part == requested),
            _ => false,
        }
}

impl Linearizable {
    /// The result for a history with such replies.
    pub(super) fn mistyped(
        &self,
        keys: &[(Option<&Value>, Vec<KeyOp<'_>>)],
    ) -> Option<CheckResult> {
        let views = || keys.iter().flat_map(|(_, views)| views);
        let model = self.options.model.as_str();
        let is_keyed = keys.iter().any(|(key, _)| key.is_some());
        let succeeded = || views().filter(|view| view.operation.outcome == Outcome::Ok);
        let has_key = |view: &KeyOp<'_>| {
            items(&view.operation.output).count() == 2
                && view.operation.output[0] == view.operation.input[0]
        };
        let queries = || succeeded().filter(|view| is_query(&view.operation.f));
        if is_keyed && queries().any(has_key) {
            let bare = queries()
                .filter(|view| !has_key(view))
                .map(|view| view.operation);
            if let Some(unknown) =
                words::undecidable(self.name, bare, "[key, result], as in other reads")
            {
                return Some(unknown);
            }
        }
        let written = views().map(|view| match &*view.operation.f {
            "cas" => Types::of(&view.argument[1]),
            "txn" => step_types(view.argument, &WRITES).with(step_types(view.result, &WRITES)),
            f if is_query(f) => Types::NONE,
            _ => Types::of(view.argument),
        });
        let written = self.initial_types().with(written.collect());
        let stored: Types = succeeded()
            .filter(|view| WRITES.contains(&&*view.operation.f))
            .map(|view| Types::of(view.argument))
            .collect();
        let fits = |view: &KeyOp<'_>| {
            let input = &*view.operation.input;
            let requested = if is_keyed { &input[1] } else { input };
            match (model, &*view.operation.f) {
                ("counter", "read") => view.result.is_i64(),
                ("set" | "list" | "membership", "read" | "list") => {
                    written.admit(items(view.result).map(Types::of).collect())
                }
                ("multi-register", "txn") => written.admit(step_types(view.result, &READS)),
                (_, f) if is_query(f) => written.admit(Types::of(view.result)),
                (_, "cas") => items(requested)
                    .zip(items(view.argument))
                    .all(|(asked, done)| can_be_stored(asked, done)),
                // A system that adds versions adds them to every value.
                (_, f)
                    if WRITES.contains(&f)
                        && !Types::of(requested).admit(Types::of(view.argument)) =>
                {
                    can_be_stored(requested, view.argument) && stored == Types::of(view.argument)
                }
                _ => true,
            }
        };
        let mistyped = succeeded()
            .filter(|view| !fits(view))
            .map(|view| view.operation);
        words::undecidable(
            self.name,
            mistyped,
            "values like those that the requests wrote",
        )
    }

    fn initial_types(&self) -> Types {
        let initial = &self.options.initial;
        let by_key = initial.as_object().into_iter().flat_map(|map| map.values());
        let wholes = by_key.chain([initial]);
        let types = wholes
            .flat_map(|whole| items(whole).chain([whole]))
            .map(Types::of);
        // This model takes a number for its digits.
        let texts = Types::STRING.with(Types::INTEGER);
        types
            .chain((self.options.model == "key-value").then_some(texts))
            .collect()
    }
}
