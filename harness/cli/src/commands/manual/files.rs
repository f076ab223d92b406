//! The page on a kind of YAML file, from its JSON Schema. Each mapping and each choice of words gets a section.

use harness_engine::options::declared;
use serde_json::Value;

use super::page::{Page, code, link};
use crate::args::system::FileKind;

const DEFINITIONS: &str = "#/definitions/";

pub(super) fn fields(kind: FileKind) -> Page {
    let schema = kind.schema();
    let title = text(&schema, "title").trim_end_matches(" for harness");
    let mut page = Page::new(&format!("{title}, as a file"));
    describe(&mut page, &schema, &schema);
    // Sections come in the order in which the page first needs them, so the list grows while it is read.
    let mut names = Vec::new();
    add_references(&schema["properties"], &mut names);
    add_references(&schema["allOf"], &mut names);
    let mut next = 0;
    while let Some(&name) = names.get(next) {
        let definition = &schema["definitions"][name];
        add_references(definition, &mut names);
        if let Some(heading) = heading_of(&schema, name) {
            page.heading(heading);
            describe(&mut page, &schema, definition);
        }
        next += 1;
    }
    page
}

fn describe(page: &mut Page, schema: &Value, part: &Value) {
    page.paragraph(text(part, "description"));
    let fields = part["properties"].as_object().into_iter().flatten();
    let own = fields.filter(|(name, field)| !is_option_of_run(name, field));
    let rows = own.map(|(name, field)| [code(name), meaning(schema, field)]);
    page.table(["field", "meaning"], rows);

    let words = part["oneOf"].as_array().into_iter().flatten();
    let rows = words.map(|word| [code(text(word, "const")), meaning(schema, word)]);
    page.table(["value", "meaning"], rows);
}

/// The pages on the commands have those.
fn is_option_of_run(name: &str, field: &Value) -> bool {
    declared::all().any(|option| option.name == name && option.help == text(field, "description"))
}

/// A field's description, and links to the sections on its value.
fn meaning(schema: &Value, field: &Value) -> String {
    let mut names = Vec::new();
    add_references(field, &mut names);
    let mut meaning = text(field, "description").to_owned();
    for heading in names.iter().filter_map(|name| heading_of(schema, name)) {
        meaning += &format!(" See {}.", link(heading));
    }
    meaning
}

/// `None` for a definition that gets no section, because it has neither fields nor words.
fn heading_of<'a>(schema: &'a Value, name: &'a str) -> Option<&'a str> {
    let definition = &schema["definitions"][name];
    definition.get("properties").or(definition.get("oneOf"))?;
    Some(definition["title"].as_str().unwrap_or(name))
}

/// Appends the names of the definitions to which `part` refers, unless they are there.
fn add_references<'a>(part: &'a Value, names: &mut Vec<&'a str>) {
    match part {
        Value::String(text) => {
            let name = text.strip_prefix(DEFINITIONS);
            names.extend(name.filter(|name| !names.contains(name)));
        }
        Value::Array(items) => items.iter().for_each(|item| add_references(item, names)),
        Value::Object(fields) => fields.values().for_each(|it| add_references(it, names)),
        _ => {}
    }
}

fn text<'a>(part: &'a Value, key: &str) -> &'a str {
    part[key].as_str().unwrap_or_default()
}
