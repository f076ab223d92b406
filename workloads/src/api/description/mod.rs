//! Reads the requests of a description in OpenAPI 3 or Swagger 2.
//!
//! It takes only names and types. Hosts, examples and the defaults of fields are never used, since they name machines,
//! disks and paths that are not the run's own. A schema that cannot be read counts as a value of unknown shape. A request
//! that cannot be read or made stays in the list with its [`Obstacle`], so that no route vanishes in silence.
//!
//! Generated descriptions are rarely valid: they have formats that the standard lacks, bodies without a schema, and
//! references to nothing. The crates for this format refuse those, so this module reads the little that it needs itself.

mod files;
mod obstacle;
mod server;

use std::cell::Cell;

use harness_config::options::unquoted;
use harness_core::text::clip;
use hyper::http::uri::PathAndQuery;
use serde_json::Value;

pub use self::{
    files::{DescriptionFiles, MAX_BYTES, parse},
    obstacle::Obstacle,
};
use self::{obstacle::admits_json, server::Server};
use super::notes::ApiNotes;

const METHODS: [&str; 6] = ["get", "head", "post", "put", "patch", "delete"];
/// Stands for the methods of a path that could not be read.
const UNKNOWN_METHOD: &str = "ANY";
const MAX_ROUTES: usize = 5_000;
/// The most schemas that are visited, since references can make a short file stand for a huge one.
const MAX_SCHEMAS: usize = 500_000;
/// The most references and combinations in a row. Only a cycle has more.
const MAX_INDIRECTIONS: usize = 32;
/// How deep mappings are read. This also ends a schema that contains itself, which is valid.
const MAX_DEPTH: usize = 2;
const MAX_NAME_BYTES: usize = 256;
const MAX_CHOICES: usize = 8;

#[derive(Clone, Debug, Default)]
pub struct DescribedRoute {
    pub method: String,
    /// With `{name}` for each parameter. It may have a fixed query.
    pub path: String,
    /// The description's name for it, which is often that of its function.
    pub id: String,
    pub query: Vec<Field>,
    pub body: Option<Shape>,
    pub obstacle: Option<Obstacle>,
}

impl DescribedRoute {
    /// The first obstacle stays.
    fn add_obstacle(&mut self, obstacle: Option<Obstacle>) {
        self.obstacle = self.obstacle.take().or(obstacle);
    }
}

#[derive(Clone, Debug)]
pub struct Field {
    pub name: String,
    pub is_required: bool,
    pub shape: Shape,
}

#[derive(Clone, Debug)]
pub enum Shape {
    Switch,
    Number,
    Text,
    /// One of these words.
    Choice(Vec<String>),
    List,
    Mapping(Vec<Field>),
    /// The harness makes no value for it. Texts with a format, such as a URL, are among these.
    Unknown,
}

impl Shape {
    pub fn fields(&self) -> &[Field] {
        match self {
            Self::Mapping(fields) => fields,
            _ => &[],
        }
    }
}

/// Whether the document is a description in any format, and so is no file of notes.
pub fn is_description(document: &Value) -> bool {
    ["openapi", "swagger", "swaggerVersion", "info", "paths"]
        .iter()
        .any(|key| document.get(key).is_some())
}

/// Whether a request for this text stays on the host that it is sent to.
pub fn is_path(text: &str) -> bool {
    text.starts_with('/') && !text.starts_with("//") && text.parse::<PathAndQuery>().is_ok()
}

/// The error names the place in the document, and has a remedy.
pub fn routes(files: &DescriptionFiles, notes: &ApiNotes) -> Result<Vec<DescribedRoute>, String> {
    let document = files.root();
    require_known_format(document)?;
    let reader = Reader {
        files,
        notes,
        server: Server::of(document, &notes.parameters).unwrap_or_default(),
        schemas: Cell::new(0),
    };
    let paths = reader.followed(&document["paths"])?;
    let paths =
        paths.map_err(|obstacle| format!("paths: {obstacle}; give the whole description"))?;
    let mut routes = Vec::new();
    for (key, item) in paths.as_object().into_iter().flatten() {
        if key.starts_with("x-") {
            continue;
        }
        let of_path = reader.routes_of_path(key, item);
        routes.extend(
            of_path.map_err(|problem| format!("paths: {key:.MAX_NAME_BYTES$}: {problem}"))?,
        );
        if routes.len() > MAX_ROUTES {
            return Err(format!(
                "paths: it has more than {MAX_ROUTES} requests; give a part of them"
            ));
        }
    }
    if routes.is_empty() {
        return Err("paths: it has no request; give the whole description".to_owned());
    }
    Ok(routes)
}

fn require_known_format(document: &Value) -> Result<(), String> {
    let has_version = |key: &str, major| unquoted(&document[key]).starts_with(major);
    if has_version("openapi", '3') || has_version("swagger", '2') {
        return Ok(());
    }
    Err(if has_version("swaggerVersion", '1') {
        "it is in Swagger 1, which the harness does not read; convert it to Swagger 2 or OpenAPI 3"
    } else {
        "it has neither openapi: 3 nor swagger: 2; give a description in one of these formats"
    }
    .to_owned())
}

/// The whole path of the entry `key` under `paths`.
fn path_on(server: &Server, key: &str) -> Result<String, String> {
    let path = format!("{}{key}", server.base_path);
    if !is_path(key) || !is_path(&path) || path.len() > MAX_NAME_BYTES {
        return Err(format!(
            "is no path of at most {MAX_NAME_BYTES} bytes; begin it with one /, and write a space as %20"
        ));
    }
    Ok(path)
}

fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

/// A text with a dot, a colon or a slash may name a host or a path.
fn is_word(text: &&str) -> bool {
    text.len() <= MAX_NAME_BYTES && text.chars().all(crate::scenario::is_name_character)
}

struct Reader<'a> {
    files: &'a DescriptionFiles,
    notes: &'a ApiNotes,
    /// The server of the routes that name none of their own.
    server: Server,
    schemas: Cell<usize>,
}

impl<'a> Reader<'a> {
    /// The value at the end of a chain of references, or the obstacle at which the chain ends.
    fn followed(&self, mut value: &'a Value) -> Result<Result<&'a Value, Obstacle>, String> {
        self.schemas.set(self.schemas.get() + 1);
        if self.schemas.get() > MAX_SCHEMAS {
            return Err(format!(
                "the requests up to this one have more than {MAX_SCHEMAS} schemas; give a part of them"
            ));
        }
        for _ in 0..MAX_INDIRECTIONS {
            let Some(reference) = value["$ref"].as_str() else {
                return Ok(Ok(value));
            };
            value = match self.files.target(reference) {
                Ok(target) => target,
                Err(why) => {
                    return Ok(Err(Obstacle::Reference {
                        reference: clip(reference, MAX_NAME_BYTES),
                        why: why.to_owned(),
                    }));
                }
            };
        }
        Err(format!(
            "the reference {} leads back to itself; replace it by a schema",
            value["$ref"]
        ))
    }

    /// As [`Self::followed`], for a part without which a request can still be sent.
    fn resolved(&self, value: &'a Value) -> Result<&'a Value, String> {
        Ok(self.followed(value)?.unwrap_or(&Value::Null))
    }

    fn routes_of_path(&self, key: &str, item: &'a Value) -> Result<Vec<DescribedRoute>, String> {
        let unread = |method: &str, server: &Server, obstacle| {
            path_on(server, key).map(|path| DescribedRoute {
                method: method.to_ascii_uppercase(),
                path,
                obstacle: Some(obstacle),
                ..DescribedRoute::default()
            })
        };
        let item = match self.followed(item)? {
            Ok(item) => item,
            Err(obstacle) => return Ok(vec![unread(UNKNOWN_METHOD, &self.server, obstacle)?]),
        };
        let own_server = |owner| Server::of(owner, &self.notes.parameters);
        let of_item = own_server(item).unwrap_or_else(|| self.server.clone());
        let mut routes = Vec::new();
        for method in METHODS
            .into_iter()
            .filter(|method| item[method].is_object())
        {
            let operation = match self.followed(&item[method])? {
                Ok(operation) => operation,
                Err(obstacle) => {
                    routes.push(unread(method, &of_item, obstacle)?);
                    continue;
                }
            };
            let server = own_server(operation).unwrap_or_else(|| of_item.clone());
            let mut route = DescribedRoute {
                method: method.to_ascii_uppercase(),
                path: path_on(&server, key)?,
                id: operation["operationId"]
                    .as_str()
                    .unwrap_or_default()
                    .to_owned(),
                obstacle: self.obstacle_in(&server),
                ..DescribedRoute::default()
            };
            self.add_parameters(&mut route, item, operation)?;
            self.add_request_body(&mut route, operation)?;
            routes.push(route);
        }
        Ok(routes)
    }

    fn obstacle_in(&self, server: &Server) -> Option<Obstacle> {
        if server.authority.is_some() && server.authority != self.server.authority {
            return Some(Obstacle::OtherServer);
        }
        let variable = server.open_variable(&self.notes.parameters)?;
        Some(Obstacle::Variable(variable.to_owned()))
    }

    /// In Swagger 2, the body is a parameter too.
    fn add_parameters(
        &self,
        route: &mut DescribedRoute,
        item: &'a Value,
        operation: &'a Value,
    ) -> Result<(), String> {
        for parameter in items(&item["parameters"])
            .iter()
            .chain(items(&operation["parameters"]))
        {
            let parameter = self.resolved(parameter)?;
            let shape = self.shape(parameter.get("schema").unwrap_or(parameter), 0, 0)?;
            match (parameter["in"].as_str(), parameter["name"].as_str()) {
                (Some("query"), Some(name)) if name.len() <= MAX_NAME_BYTES => {
                    route.query.push(Field {
                        name: name.to_owned(),
                        is_required: parameter["required"] == true,
                        shape,
                    })
                }
                (Some("body"), _) if route.body.is_none() => {
                    route.body = Some(shape);
                    route.add_obstacle(Obstacle::of_consumes(operation, self.files.root()));
                }
                _ => route.add_obstacle(Obstacle::of_parameter(parameter, &self.notes.headers)),
            }
        }
        Ok(())
    }

    fn add_request_body(
        &self,
        route: &mut DescribedRoute,
        operation: &'a Value,
    ) -> Result<(), String> {
        let content = &self.resolved(&operation["requestBody"])?["content"];
        let Some(by_type) = content.as_object() else {
            return Ok(());
        };
        let types: Vec<&str> = by_type.keys().map(String::as_str).collect();
        route.add_obstacle(Obstacle::of_media_types(&types));
        let of_json = types.iter().filter(|name| admits_json(name));
        let best =
            of_json.min_by_key(|name| (**name != "application/json", !name.contains("json")));
        let schema = best.map_or(&Value::Null, |name| &content[*name]["schema"]);
        route.body = Some(self.shape(schema, 0, 0)?);
        Ok(())
    }

    fn shape(&self, schema: &'a Value, depth: usize, indirections: usize) -> Result<Shape, String> {
        if indirections > MAX_INDIRECTIONS {
            return Err(
                "a schema is combined from itself; remove it from its own allOf, oneOf or anyOf"
                    .to_owned(),
            );
        }
        let schema = self.resolved(schema)?;
        let mut fields = Vec::new();
        let mut alternatives = items(&schema["oneOf"])
            .iter()
            .chain(items(&schema["anyOf"]));
        // With a discriminator, the alternatives usually extend this very schema.
        let alternative = alternatives
            .find(|it| it["type"] != "null")
            .filter(|_| schema.get("discriminator").is_none());
        for part in items(&schema["allOf"]).iter().chain(alternative) {
            match self.shape(part, depth, indirections + 1)? {
                Shape::Mapping(further) => fields.extend(further),
                Shape::Unknown => {}
                plain => return Ok(plain),
            }
        }
        let properties = schema["properties"]
            .as_object()
            .filter(|_| depth < MAX_DEPTH);
        for (name, property) in properties.into_iter().flatten() {
            let shape = self.shape(property, depth + 1, 0)?;
            if property["readOnly"] != true && name.len() <= MAX_NAME_BYTES {
                let is_required = items(&schema["required"]).iter().any(|it| it == name);
                fields.push(Field {
                    name: name.clone(),
                    is_required,
                    shape,
                });
            }
        }
        let words = items(&schema["enum"])
            .iter()
            .take(MAX_CHOICES)
            .filter_map(Value::as_str);
        let words = Vec::from_iter(words.filter(is_word).map(str::to_owned));
        let listed = items(&schema["type"]).iter().find(|it| *it != "null");
        Ok(match listed.unwrap_or(&schema["type"]).as_str() {
            _ if !fields.is_empty() => Shape::Mapping(fields),
            _ if !words.is_empty() => Shape::Choice(words),
            Some("boolean") => Shape::Switch,
            Some("integer" | "number") => Shape::Number,
            Some("string") if schema.get("format").is_none() => Shape::Text,
            Some("array") => Shape::List,
            Some("object") => Shape::Mapping(fields),
            _ => Shape::Unknown,
        })
    }
}
