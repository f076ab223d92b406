//! Reads the requests of a description in OpenAPI 3 or Swagger 2.
//!
//! It takes only names and types. Hosts, examples and defaults are never read, since they name machines, disks and paths
//! that are not the run's own. A reference to another document is not followed, and counts as a value of unknown shape.
//!
//! Generated descriptions are rarely valid: they have formats that the standard lacks, bodies without a schema, and
//! references to nothing. The crates for this format refuse those, so this module reads the little that it needs itself.

use std::cell::Cell;

use hyper::http::uri::PathAndQuery;
use serde_json::Value;

const METHODS: [&str; 6] = ["get", "head", "post", "put", "patch", "delete"];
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

pub fn is_description(document: &Value) -> bool {
    ["openapi", "swagger", "paths"]
        .iter()
        .any(|key| document.get(key).is_some())
}

/// Whether a request for this text stays on the host that it is sent to.
pub fn is_path(text: &str) -> bool {
    text.starts_with('/') && !text.starts_with("//") && text.parse::<PathAndQuery>().is_ok()
}

/// The error names the place in the document, and has a remedy.
pub fn routes(document: &Value) -> Result<Vec<DescribedRoute>, String> {
    let has_version = |key: &str, major| {
        document[key]
            .to_string()
            .trim_matches('"')
            .starts_with(major)
    };
    if !has_version("openapi", '3') && !has_version("swagger", '2') {
        return Err(
            "it has neither openapi: 3 nor swagger: 2; give a description in one of these formats"
                .to_owned(),
        );
    }
    let reader = Reader {
        document,
        schemas: Cell::new(0),
    };
    let (mut routes, base) = (Vec::new(), base_path(document));
    let paths = document["paths"].as_object().into_iter().flatten();
    for (key, item) in paths.filter(|(key, _)| !key.starts_with("x-")) {
        let at = |problem: &str| format!("paths: {key:.MAX_NAME_BYTES$}: {problem}");
        let path = format!("{base}{key}");
        if !is_path(key) || !is_path(&path) || path.len() > MAX_NAME_BYTES {
            return Err(at(&format!(
                "is no path of at most {MAX_NAME_BYTES} bytes; begin it with one /, and write a space as %20"
            )));
        }
        let item = reader.resolved(item).map_err(|problem| at(&problem))?;
        for method in METHODS
            .into_iter()
            .filter(|method| item[method].is_object())
        {
            routes.push(
                reader
                    .route(method, &path, item)
                    .map_err(|problem| at(&problem))?,
            );
        }
        if routes.len() > MAX_ROUTES {
            return Err(format!(
                "paths: it has more than {MAX_ROUTES} requests; give a part of them"
            ));
        }
    }
    if routes.is_empty() {
        return Err("paths: it has no request; give the whole description, in one file".to_owned());
    }
    Ok(routes)
}

/// What comes before each path, without the server's host.
fn base_path(document: &Value) -> &str {
    let url = document["basePath"]
        .as_str()
        .or(document["servers"][0]["url"].as_str())
        .unwrap_or_default();
    let rest = url.split_once("//").map_or(url, |(_, rest)| rest);
    rest[rest.find('/').unwrap_or(rest.len())..].trim_end_matches('/')
}

fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

/// A text with a dot, a colon or a slash may name a host or a path.
fn is_word(text: &&str) -> bool {
    text.len() <= MAX_NAME_BYTES && text.chars().all(crate::scenario::is_name_character)
}

struct Reader<'a> {
    document: &'a Value,
    schemas: Cell<usize>,
}

impl<'a> Reader<'a> {
    fn resolved(&self, mut value: &'a Value) -> Result<&'a Value, String> {
        self.schemas.set(self.schemas.get() + 1);
        if self.schemas.get() > MAX_SCHEMAS {
            return Err(format!(
                "the requests up to this one have more than {MAX_SCHEMAS} schemas; give a part of them"
            ));
        }
        for _ in 0..MAX_INDIRECTIONS {
            let Some(reference) = value["$ref"].as_str() else {
                return Ok(value);
            };
            let target = reference
                .strip_prefix('#')
                .and_then(|it| self.document.pointer(it));
            value = target.unwrap_or(&Value::Null);
        }
        Err(format!(
            "the reference {} leads back to itself; replace it by a schema",
            value["$ref"]
        ))
    }

    fn route(&self, method: &str, path: &str, item: &'a Value) -> Result<DescribedRoute, String> {
        let operation = &item[method];
        let mut route = DescribedRoute {
            method: method.to_ascii_uppercase(),
            path: path.to_owned(),
            id: operation["operationId"]
                .as_str()
                .unwrap_or_default()
                .to_owned(),
            ..DescribedRoute::default()
        };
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
                (Some("body"), _) if route.body.is_none() => route.body = Some(shape),
                _ => {}
            }
        }
        if let Some(types) = self.resolved(&operation["requestBody"])?["content"].as_object() {
            let json = types.iter().find(|(name, _)| name.contains("json"));
            route.body = Some(self.shape(
                json.map_or(&Value::Null, |(_, media)| &media["schema"]),
                0,
                0,
            )?);
        }
        Ok(route)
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
