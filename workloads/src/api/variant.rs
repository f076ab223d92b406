//! The requests of one route, before the names of objects and members are inserted.
//!
//! The notes' tries come first. Each further variant is the like of one of those, with one switch, word or parameter of the
//! description added. The harness makes no text but its own names, so a request names nothing that is not the run's own.

use harness_checkers::api::call::Request;
use serde_json::{Map, Value, json};

use super::{
    description::{Field, Shape},
    model::{Role, Route},
    notes::{ApiNotes, Named, TryNotes},
};

pub const NAME: &str = "$name";
pub const MEMBER: &str = "$member";
const MAX_DERIVED: usize = 40;

#[derive(Clone, Debug, Default)]
pub struct Variant {
    pub label: String,
    pub body: Option<Value>,
    pub parameters: Named,
    pub undoes: bool,
}

impl Variant {
    pub fn labelled(mut self, words: &str) -> Self {
        if !self.label.is_empty() {
            self.label += ", ";
        }
        self.label += words;
        self
    }

    pub fn with_parameter(mut self, name: &str, value: Value) -> Self {
        self.parameters.insert(name.to_owned(), value);
        self
    }

    pub fn has_name(&self) -> bool {
        self.body
            .as_ref()
            .is_some_and(|body| body.to_string().contains(NAME))
    }
}

/// Lays `patch` over `base`. A `null` removes a field.
pub fn merge(base: &mut Value, patch: &Value) {
    let (Some(fields), Some(changes)) = (base.as_object_mut(), patch.as_object()) else {
        return base.clone_from(patch);
    };
    for (name, value) in changes {
        match value {
            Value::Null => drop(fields.remove(name)),
            _ => merge(fields.entry(name).or_insert(Value::Null), value),
        }
    }
}

fn least(shape: &Shape) -> Option<Value> {
    Some(match shape {
        Shape::Switch => json!(false),
        Shape::Number => json!(1),
        Shape::Text => json!(NAME),
        Shape::Choice(words) => json!(words.first()),
        Shape::List => json!([]),
        Shape::Mapping(fields) => Value::Object(required(fields)),
        Shape::Unknown => return None,
    })
}

fn required(fields: &[Field]) -> Map<String, Value> {
    let required = fields.iter().filter(|field| field.is_required);
    required
        .filter_map(|field| Some((field.name.clone(), least(&field.shape)?)))
        .collect()
}

/// The other values that a field can have without harm.
fn alternatives(shape: &Shape, present: &Value) -> Vec<Value> {
    match shape {
        Shape::Switch => vec![json!(*present != true)],
        Shape::Choice(words) => words
            .iter()
            .filter(|word| present != *word)
            .map(|word| json!(word))
            .collect(),
        _ => Vec::new(),
    }
}

impl Route {
    /// The label that a request of this variant has in the history.
    pub fn label(&self, variant: &Variant) -> String {
        let request = Request {
            route: self.name.clone(),
            variant: variant.label.clone(),
            ..Request::default()
        };
        request.label()
    }

    /// The notes' tries, or else one plain variant.
    pub fn tries(&self, notes: &ApiNotes) -> Vec<Variant> {
        match self.notes.tries.as_slice() {
            [] => vec![self.completed(&TryNotes::default(), notes)],
            tries => tries
                .iter()
                .map(|written| self.completed(written, notes))
                .collect(),
        }
    }

    fn completed(&self, written: &TryNotes, notes: &ApiNotes) -> Variant {
        let mut body = self
            .described
            .body
            .as_ref()
            .map(|shape| least(shape).unwrap_or(json!({})));
        let usual = Named::from([
            ("name".to_owned(), json!(NAME)),
            ("description".to_owned(), json!("$text")),
        ]);
        for field in self.body_fields() {
            if let Some((body, value)) = body
                .as_mut()
                .zip(notes.fields.as_ref().unwrap_or(&usual).get(&field.name))
            {
                body[&field.name] = value.clone();
            }
        }
        if let Some(patch) = &written.body {
            merge(body.get_or_insert(json!({})), patch);
        }
        let mut parameters = Named::from_iter(required(&self.described.query));
        parameters.retain(|name, _| !self.slots.contains(name));
        for (name, value) in &notes.parameters {
            if parameters.contains_key(name) || self.described.path.contains(&format!("{{{name}}}"))
            {
                parameters.insert(name.clone(), value.clone());
            }
        }
        parameters.extend(
            self.placing_parameter(notes)
                .map(|name| (name.clone(), json!(MEMBER))),
        );
        parameters.extend(written.parameters.clone());
        Variant {
            label: written.r#as.clone(),
            body,
            parameters,
            undoes: written.undoes,
        }
    }

    /// The parameter by which a create puts its object on one member.
    pub fn placing_parameter<'a>(&self, notes: &'a ApiNotes) -> Option<&'a String> {
        let can_place = self.role == Role::Create && self.notes.first_on_each.is_none();
        notes
            .member_parameter
            .as_ref()
            .filter(|name| can_place && self.takes(name))
    }

    pub fn derived(&self, notes: &ApiNotes) -> Vec<Variant> {
        let mut all = Vec::new();
        for tried in self.tries(notes) {
            all.extend(self.with_other_parameters(&tried, notes));
            let body = tried.body.clone().unwrap_or_default();
            for (label, patch) in self.patches(self.body_fields(), &body, "") {
                let mut variant = tried.clone().labelled(&label);
                merge(variant.body.get_or_insert_default(), &patch);
                all.push(variant);
            }
        }
        all.truncate(MAX_DERIVED);
        all
    }

    fn with_other_parameters(&self, tried: &Variant, notes: &ApiNotes) -> Vec<Variant> {
        let mut all = Vec::new();
        for Field { name, shape, .. } in self
            .described
            .query
            .iter()
            .filter(|it| !self.notes.keeps(&it.name))
        {
            let present = tried.parameters.get(name).unwrap_or(&Value::Null);
            let mut add = |label: String, value| {
                all.push(tried.clone().labelled(&label).with_parameter(name, value))
            };
            if notes.member_parameter.as_ref() != Some(name) {
                for value in alternatives(shape, present) {
                    add(format!("{name}={value}"), value);
                }
            } else if !present.is_null() {
                add(format!("no {name}"), Value::Null);
            } else if self.notes.first_on_each.is_none() {
                add(name.clone(), json!(MEMBER));
            }
        }
        all
    }

    /// Each way to give one field another value, with its label. Only the mappings that the body has are entered.
    fn patches(&self, fields: &[Field], body: &Value, prefix: &str) -> Vec<(String, Value)> {
        let mut all = Vec::new();
        for Field { name, shape, .. } in fields.iter().filter(|_| body.is_object()) {
            let whole_name = format!("{prefix}{name}");
            if self.notes.keeps(&whole_name) {
                continue;
            }
            let own = alternatives(shape, &body[name]).into_iter();
            let own = own.map(|value| (format!("{whole_name}={value}"), value));
            let inner = self.patches(shape.fields(), &body[name], &format!("{whole_name}/"));
            all.extend(
                own.chain(inner)
                    .map(|(label, value)| (label, json!({name: value}))),
            );
        }
        all
    }
}
