//! What each route does, and to which kind of object, as the usual form of REST shows it.
//!
//! | form | role |
//! | --- | --- |
//! | `GET` or `HEAD` | read |
//! | `POST /things`, if some route has `/things/{}` | create |
//! | `PUT /things/{}`, if there is no such `POST`, and a `GET` and a `DELETE` have its path | create, and change |
//! | `POST /things/{}` | rename |
//! | `DELETE /things/{}` | delete |
//! | any other write, also below `/things/{}` | change |
//!
//! A kind is named by the form of its objects, `/things/{}`. The routes without an object have the kind [`CLUSTER`].

use std::{collections::BTreeSet, sync::Arc};

use harness_config::options::unquoted;
use regex_lite::Regex;

use super::{
    description::{DescribedRoute, Field, Shape, is_path},
    mentions::Mention,
    notes::{ApiNotes, RouteNotes, SequenceStep, matches_route, without_names},
    variant::NAME,
};

pub const CLUSTER: &str = "";
const PARAMETER: &str = "{}";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    Read,
    Create,
    Change,
    Rename,
    Delete,
}

#[derive(Debug)]
pub struct Route {
    /// `METHOD /PATH`.
    pub name: String,
    pub described: DescribedRoute,
    pub notes: RouteNotes,
    pub role: Role,
    /// The method and the path of its form, without a query and without the names of parameters.
    pub verb: String,
    pub form: String,
    /// The parameters that take the ids of its object, the outermost first.
    pub slots: Vec<String>,
    /// The kind whose test it is a part of. A create and a list belong to the kind of their objects.
    pub kind: String,
}

impl Route {
    pub fn new(described: DescribedRoute, all: &ApiNotes) -> Self {
        let name = format!("{} {}", described.method, described.path);
        let mut notes = all.of_route(&name);
        if let Some(obstacle) = &described.obstacle
            && (notes.tries.is_empty() || !obstacle.yields_to_tries())
        {
            notes.leave_out.get_or_insert_with(|| obstacle.to_string());
        }
        let (verb, path) = notes
            .r#as
            .as_ref()
            .unwrap_or(&name)
            .split_once(' ')
            .unwrap_or_default();
        let mut path = path.split('?').next().unwrap_or_default().to_owned();
        for (parameter, value) in &all.parameters {
            path = path.replace(&format!("{{{parameter}}}"), &unquoted(value));
        }
        let slots = path
            .split('{')
            .filter_map(|part| Some(part.split_once('}')?.0.to_owned()));
        let form = without_names(path.trim_end_matches('/'));
        let kind = owner(&form).to_owned();
        let role = match verb {
            "GET" | "HEAD" => Role::Read,
            "POST" if form.ends_with(PARAMETER) => Role::Rename,
            "DELETE" if form.ends_with(PARAMETER) => Role::Delete,
            _ => Role::Change,
        };
        Self {
            verb: verb.to_owned(),
            slots: slots.collect(),
            name,
            described,
            notes,
            role,
            form,
            kind,
        }
    }

    pub fn takes(&self, parameter: &str) -> bool {
        self.described
            .query
            .iter()
            .any(|field| field.name == parameter)
    }

    pub fn body_fields(&self) -> &[Field] {
        self.described.body.as_ref().map_or(&[], Shape::fields)
    }

    /// Whether it is about its object as a whole.
    pub fn is_on_object(&self) -> bool {
        self.form == self.kind
    }

    /// This `PUT` as the create of an object whose name is in its path.
    fn as_create(&self) -> Option<Self> {
        let (name, outer) = self.slots.split_last()?;
        let mut plain = self.notes.tries.first().cloned().unwrap_or_default();
        plain.r#as = "to create".to_owned();
        plain.parameters.insert(name.clone(), NAME.into());
        Some(Self {
            name: self.name.clone(),
            described: self.described.clone(),
            notes: RouteNotes {
                tries: vec![plain],
                id: Some(NAME.to_owned()),
                ..self.notes.clone()
            },
            role: Role::Create,
            verb: "POST".to_owned(),
            form: self.form.strip_suffix("/{}")?.to_owned(),
            slots: outer.to_vec(),
            kind: self.kind.clone(),
        })
    }

    /// The kind of the object that its path names.
    pub fn owner(&self) -> &str {
        owner(&self.form)
    }
}

fn owner(form: &str) -> &str {
    &form[..form.rfind(PARAMETER).map_or(0, |at| at + PARAMETER.len())]
}

/// The form of the list of a kind's objects.
pub fn collection(kind: &str) -> &str {
    kind.rsplit_once('/').map_or(kind, |(head, _)| head)
}

pub fn parent(kind: &str) -> &str {
    owner(collection(kind))
}

#[derive(Debug)]
pub struct Model {
    pub notes: ApiNotes,
    pub crash_points: Option<Regex>,
    /// Empty without a description.
    pub all_routes: Vec<Arc<Route>>,
    /// A second role of some of `all_routes`.
    creates_by_put: Vec<Arc<Route>>,
    /// The routes that a user's own notes mention.
    pub(super) mentions: Vec<Mention>,
}

impl Model {
    /// Fails on a mistake in the notes.
    pub fn new(notes: ApiNotes, described: Vec<DescribedRoute>) -> Result<Self, String> {
        validate(&notes)?;
        let mut routes = Vec::from_iter(described.into_iter().map(|it| Route::new(it, &notes)));
        let kinds = BTreeSet::from_iter(routes.iter().map(|route| route.kind.clone()));
        for route in &mut routes {
            let of_items = format!("{}/{PARAMETER}", route.form);
            if kinds.contains(&of_items) && !route.form.ends_with(PARAMETER) {
                match route.verb.as_str() {
                    "POST" => (route.role, route.kind) = (Role::Create, of_items),
                    "GET" => route.kind = of_items,
                    _ => {}
                }
            }
        }
        // What a route has made is deleted last.
        routes.sort_by_key(|route| {
            (
                route.form.clone(),
                route.verb == "DELETE",
                route.name.clone(),
            )
        });
        let crash_points = notes.crash_points.as_deref().map(Regex::new).transpose();
        Ok(Self {
            crash_points: crash_points
                .map_err(|error| format!("crash-points: {error}; write a regular expression"))?,
            notes,
            creates_by_put: creates_by_put(&routes),
            all_routes: routes.into_iter().map(Arc::new).collect(),
            mentions: Vec::new(),
        })
    }

    pub fn has_description(&self) -> bool {
        !self.all_routes.is_empty() || self.notes.served_description().is_some()
    }

    /// Those that are not left out.
    pub fn routes(&self) -> impl Iterator<Item = &Arc<Route>> {
        self.all_routes
            .iter()
            .filter(|route| route.notes.leave_out.is_none())
    }

    pub fn named(&self, name: &str) -> Option<Arc<Route>> {
        let wanted = without_names(name);
        self.routes()
            .find(|route| without_names(&route.name) == wanted)
            .cloned()
    }

    pub fn of_kind(&self, kind: &str, role: Role) -> Vec<Arc<Route>> {
        self.routes()
            .chain(&self.creates_by_put)
            .filter(|route| route.kind == kind && route.role == role)
            .cloned()
            .collect()
    }

    pub fn first(&self, kind: &str, role: Role) -> Option<Arc<Route>> {
        self.of_kind(kind, role).into_iter().next()
    }

    pub fn is_fleeting(&self, kind: &str) -> bool {
        self.first(kind, Role::Create)
            .is_some_and(|create| create.notes.fleeting)
    }

    /// The plain read of this form.
    pub fn reader(&self, form: &str) -> Option<Arc<Route>> {
        self.routes()
            .find(|route| route.form == form && route.verb == "GET")
            .cloned()
    }

    /// The kinds that have a route which one of the patterns matches, with or without its method. No pattern means all.
    pub fn kinds(&self, patterns: &[String]) -> Vec<String> {
        let is_chosen = |route: &&Arc<Route>| {
            let names = [&route.name, &route.described.path];
            patterns.is_empty()
                || patterns
                    .iter()
                    .any(|it| names.iter().any(|name| matches_route(it, name)))
        };
        let kinds = BTreeSet::from_iter(
            self.routes()
                .filter(is_chosen)
                .map(|route| route.kind.clone()),
        );
        kinds.into_iter().collect()
    }

    /// The names of the sequences that one of the patterns matches, and whose routes are all sent. No pattern means all.
    pub fn sequences(&self, patterns: &[String]) -> Vec<String> {
        let chosen = self.notes.sequences.iter().filter(|(name, steps)| {
            (patterns.is_empty() || patterns.iter().any(|it| matches_route(it, name)))
                && steps.iter().all(|step| self.named(&step.send).is_some())
        });
        chosen.map(|(name, _)| name.clone()).collect()
    }

    /// The kind that `$word` stands for: the one with the shortest path that ends so, with dashes for its slashes.
    pub fn kind_called(&self, word: &str) -> Option<String> {
        let routes = self.routes().chain(&self.creates_by_put);
        let creates = routes.filter(|route| route.role == Role::Create);
        let called = creates.filter(|route| {
            route
                .form
                .replace("/{}", "")
                .replace('/', "-")
                .ends_with(&format!("-{word}"))
        });
        called
            .map(|route| route.kind.clone())
            .min_by_key(String::len)
    }
}

/// A kind whose notes allow writes to existing objects is one that the harness is not meant to create.
fn creates_by_put(routes: &[Route]) -> Vec<Arc<Route>> {
    let is_sent = |route: &Route, verb: &str| {
        route.verb == verb && route.is_on_object() && route.notes.leave_out.is_none()
    };
    let creates = |put: &&Route| {
        let of_kind = || routes.iter().filter(|route| route.kind == put.kind);
        is_sent(put, "PUT")
            && of_kind().any(|route| is_sent(route, "GET"))
            && of_kind().any(|route| is_sent(route, "DELETE"))
            && of_kind().all(|route| route.role != Role::Create && !route.notes.existing)
    };
    let puts = routes.iter().filter(creates);
    puts.filter_map(Route::as_create).map(Arc::new).collect()
}

fn validate(notes: &ApiNotes) -> Result<(), String> {
    let is_route = |text: &str| {
        text.split_once(' ').is_some_and(|(method, path)| {
            method.chars().all(|it| it.is_ascii_uppercase()) && is_path(path)
        })
    };
    for (pattern, entry) in &notes.routes {
        let exact = Some(pattern).filter(|it| !it.contains('*'));
        if let Some(text) = exact
            .into_iter()
            .chain(&entry.r#as)
            .chain(&entry.watch)
            .find(|it| !is_route(it))
        {
            return Err(format!(
                "routes: {pattern}: {text:?} is no route; write METHOD /PATH"
            ));
        }
    }
    for (name, steps) in &notes.sequences {
        if !name
            .chars()
            .all(|it| it.is_ascii_alphanumeric() || it == '-')
        {
            return Err(format!(
                "sequences: {name:?} is no name; use letters, digits and dashes"
            ));
        }
        for SequenceStep { send, r#as, .. } in steps {
            if !is_route(send) {
                return Err(format!(
                    "sequences: {name}: {send:?} is no route; write METHOD /PATH"
                ));
            }
            if let Some(word) = r#as
                && notes.of_route(send).tries.iter().all(|it| it.r#as != *word)
            {
                return Err(format!(
                    "sequences: {name}: {send} has no try {word:?}; add one under routes"
                ));
            }
        }
    }
    let listed = notes
        .links
        .iter()
        .chain(notes.settings.iter().map(|it| &it.list));
    match listed
        .map(String::as_str)
        .chain(notes.served_description())
        .find(|it| !is_path(it))
    {
        Some(text) => Err(format!(
            "{text:?} is no path; begin it with one /, since requests go only to the members"
        )),
        None => Ok(()),
    }
}
