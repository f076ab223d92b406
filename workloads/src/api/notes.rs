//! What a description cannot say, as it is written. The comments become the manual's reference.

use std::{collections::BTreeMap, time::Duration};

use harness_checkers::api::fields::matches;
use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, de::Error as _};
use serde_json::Value;

pub type Named = BTreeMap<String, Value>;

/// What the workload `api` must know besides the product's description.
#[derive(Clone, Debug, Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
#[schemars(title = "API")]
pub struct ApiNotes {
    /// The description, in OpenAPI 3 or Swagger 2: a file under `files` or in the checkout, or `GET /PATH` if the product
    /// serves it.
    pub description: Option<String>,
    /// Without a description: the paths whose links the harness follows.
    pub links: Vec<String>,
    /// The port of plain HTTP on each member.
    pub port: Option<u16>,
    /// Headers of each request. In a system's file, they may insert its `options`.
    pub headers: BTreeMap<String, String>,
    /// Options of the system that the workload turns on.
    pub options: Named,
    /// The field of each answer that has its content, if the product wraps that.
    pub content: Option<String>,
    /// The fields that have the text of an error, as in `result/error`. An answer with such a text is a refusal.
    pub errors: Vec<String>,
    /// How to wait for a request that goes on in the background.
    pub operation: Option<OperationNotes>,
    /// The parameter of a query that names a member.
    pub member_parameter: Option<String>,
    /// How long members may differ after a write. The default is `1s`.
    #[serde(deserialize_with = "time")]
    #[schemars(with = "Option<String>")]
    pub lag: Option<Duration>,
    /// Values for the parameters of paths, and for those that a query requires.
    pub parameters: Named,
    /// Values for the fields of each body that has them. The default is `{name: $name, description: $text}`.
    pub fields: Option<Named>,
    /// Parameters with which each kind of object is tried once more, such as another tenant.
    pub scope: Named,
    /// Where the product lists its settings.
    pub settings: Option<SettingsNotes>,
    /// A regular expression for the functions that a sweep of a route tries. The default is the system's.
    pub crash_points: Option<String>,
    /// Notes by route, as in `POST /things/{name}`. A `*` stands for any text, and the names in braces do not count. All
    /// entries that match a route apply to it.
    pub routes: BTreeMap<String, RouteNotes>,
    /// Series of requests in which objects meet each other, by name. One with a route that is never sent is left out.
    pub sequences: BTreeMap<String, Vec<SequenceStep>>,
}

#[derive(Clone, Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
#[schemars(title = "Operation")]
pub struct OperationNotes {
    /// The field of the answer that has the operation's path.
    pub link: String,
    /// What follows that path in a request that returns once the operation has ended.
    pub wait: String,
    /// Fields with the values of an operation that waits for a client, and so is not waited for.
    #[serde(default)]
    pub unless: BTreeMap<String, Vec<Value>>,
}

#[derive(Clone, Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
#[schemars(title = "List of settings")]
pub struct SettingsNotes {
    /// A path whose answer has, at any depth, the name of each setting with a mapping that has its `type`.
    pub list: String,
    /// The field of that mapping with the default.
    pub default: String,
    /// The field of an object that has its settings, as texts. An empty text unsets one.
    pub field: String,
}

#[derive(Clone, Debug, Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
#[schemars(title = "Route")]
pub struct RouteNotes {
    /// Why it is never sent.
    pub leave_out: Option<String>,
    /// The route in the usual form of REST, if its own does not show what it does, as in `DELETE /buckets/{id}`. A name in
    /// braces is one of its parameters.
    pub r#as: Option<String>,
    /// Requests that work, in their order. The harness adds what `fields` and the description give.
    pub tries: Vec<TryNotes>,
    /// Patterns of the fields, parameters and settings that the harness does not vary by itself.
    pub keep: Vec<String>,
    /// Patterns of the fields in which members differ by design, as in `server/*`. They are compared if the request names a
    /// member.
    pub local: Vec<String>,
    /// Patterns of the fields that change by themselves, and are never compared.
    pub varies: Vec<String>,
    /// Further routes to read after this write.
    pub watch: Vec<String>,
    /// Of a create: the field of the answer with the new object's id, or a text with values. By default, the harness finds it.
    pub id: Option<String>,
    /// Of a create: a body that is first sent once for each member, with the `member-parameter`.
    pub first_on_each: Option<Value>,
    /// Of a create: if true, such an object is neither kept for later stages nor audited, as one that a restart ends.
    pub fleeting: bool,
    /// If true, this write may go to an object that the harness has not made.
    pub existing: bool,
    /// Of a change: the part of the list of settings that the object has, as in `configs/server`.
    pub settings: Option<String>,
    /// Of a change: the values to try for a setting. Without them, only switches and numbers are tried.
    pub values: BTreeMap<String, Vec<String>>,
    /// Of a change without an object: settings that shape the cluster, each with two values. `send: preset` sets the first.
    /// After the second and the first again, what `watch` reads must return to what it was.
    pub presets: BTreeMap<String, [String; 2]>,
}

#[derive(Clone, Debug, Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
#[schemars(title = "Try")]
pub struct TryNotes {
    /// A word for it in reports.
    pub r#as: String,
    /// Fields of the body. `null` leaves one out. A text is sent as it is.
    pub body: Option<Value>,
    /// Parameters of the path and the query. `null` leaves one out.
    pub parameters: Named,
    /// If true, it undoes the tries before it, and is also sent after a load that has ended between them.
    pub undoes: bool,
}

#[derive(Clone, Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
#[schemars(title = "Request of a sequence")]
pub struct SequenceStep {
    /// Its route. The request goes to the newest object of that kind in the sequence, or else to the lasting one.
    pub send: String,
    /// The word of the route's try that it begins with. The default is the first try.
    pub r#as: Option<String>,
    /// The id of another object that it goes to.
    pub to: Option<String>,
    /// Further fields of the body. `null` leaves one out.
    pub body: Option<Value>,
    /// Further parameters. `null` leaves one out.
    #[serde(default)]
    pub parameters: Named,
    /// If true, it waits for two heartbeats first.
    #[serde(default)]
    pub later: bool,
}

fn time<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Duration>, D::Error> {
    let time = harness_config::options::parse_time("lag", &String::deserialize(deserializer)?);
    time.map(Some)
        .map_err(|error| D::Error::custom(error.message))
}

/// `/things/{}` for `/things/{name}`.
pub(super) fn without_names(text: &str) -> String {
    let parts = text
        .split('{')
        .map(|part| &part[part.find('}').unwrap_or(0)..]);
    Vec::from_iter(parts).join("{")
}

pub(super) fn matches_route(pattern: &str, route: &str) -> bool {
    matches(&without_names(pattern), &without_names(route))
}

/// The field `a/b` of a value.
pub(super) fn field<'a>(value: &'a Value, name: &str) -> &'a Value {
    name.split('/').fold(value, |value, key| &value[key])
}

impl ApiNotes {
    /// These notes with a user's. An entry of the user's replaces the one with the same key.
    pub(super) fn overridden_by(mut self, user: Self) -> Self {
        self.links.extend(user.links);
        self.headers.extend(user.headers);
        self.options.extend(user.options);
        self.errors.extend(user.errors);
        self.parameters.extend(user.parameters);
        self.scope.extend(user.scope);
        self.routes.extend(user.routes);
        self.sequences.extend(user.sequences);
        Self {
            description: user.description.or(self.description),
            port: user.port.or(self.port),
            content: user.content.or(self.content),
            operation: user.operation.or(self.operation),
            member_parameter: user.member_parameter.or(self.member_parameter),
            lag: user.lag.or(self.lag),
            fields: user.fields.or(self.fields),
            settings: user.settings.or(self.settings),
            crash_points: user.crash_points.or(self.crash_points),
            ..self
        }
    }

    pub(super) fn of_route(&self, route: &str) -> RouteNotes {
        let mut all = RouteNotes::default();
        for (_, entry) in self
            .routes
            .iter()
            .filter(|(pattern, _)| matches_route(pattern, route))
        {
            let entry = entry.clone();
            all.leave_out = entry.leave_out.or(all.leave_out);
            all.r#as = entry.r#as.or(all.r#as);
            all.id = entry.id.or(all.id);
            all.first_on_each = entry.first_on_each.or(all.first_on_each);
            all.settings = entry.settings.or(all.settings);
            all.fleeting |= entry.fleeting;
            all.existing |= entry.existing;
            all.tries.extend(entry.tries);
            all.keep.extend(entry.keep);
            all.local.extend(entry.local);
            all.varies.extend(entry.varies);
            all.watch.extend(entry.watch);
            all.values.extend(entry.values);
            all.presets.extend(entry.presets);
        }
        all
    }

    /// The path at which the product serves its description.
    pub(super) fn served_description(&self) -> Option<&str> {
        self.description.as_ref()?.strip_prefix("GET ")
    }
}

impl RouteNotes {
    pub(super) fn keeps(&self, name: &str) -> bool {
        self.keep.iter().any(|pattern| matches(pattern, name))
    }
}
