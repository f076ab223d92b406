//! Rewrites parser and serde errors for users: position, field, expected value, nearest known name.

use harness_core::{suggest::nearest, text::Position};

/// An error without its file.
pub struct Explained {
    pub position: Option<Position>,
    /// The field, or the mapping that it is in.
    pub field: String,
    /// The problem and its remedy.
    pub message: String,
}

/// Explains an error about this text.
pub fn explain(error: &serde_yaml::Error, text: &str) -> Explained {
    let position = error.location().map(|at| Position {
        line: at.line(),
        column: at.column(),
    });
    let raw = error.to_string();
    // The position is reported separately.
    let raw = match position {
        Some(Position { line, column }) => {
            raw.replacen(&format!(" at line {line} column {column}"), "", 1)
        }
        None => raw,
    };
    if let Some(explained) = syntax(&raw, position, text) {
        return explained;
    }
    let (field, raw) = split(&raw);
    let is_misread = raw.starts_with("invalid type: map, expected a string")
        && position.is_some_and(|at| is_beside_braced_name(text, at));
    Explained {
        position,
        field: field.to_owned(),
        message: if is_misread {
            BRACES.to_owned()
        } else {
            mismatch(raw)
        },
    }
}

const BRACES: &str = "YAML reads the braces in this value as fields; put it in quotes";

/// Prefixes of serde's messages. The field's path precedes them.
const SERDE_PREFIXES: [&str; 7] = [
    "invalid type: ",
    "invalid value: ",
    "invalid length ",
    "unknown field ",
    "unknown variant ",
    "missing field ",
    "data did not match any variant of ",
];

/// Splits an error into field and message.
fn split(raw: &str) -> (&str, &str) {
    let begin = SERDE_PREFIXES
        .iter()
        .filter_map(|begin| raw.find(begin))
        .min();
    if let Some(begin) = begin {
        let field = raw[..begin].strip_suffix(": ");
        if begin == 0 || field.is_some() {
            return (field.unwrap_or_default(), &raw[begin..]);
        }
    }
    match raw.split_once(": ") {
        Some((field, rest)) if !field.contains(char::is_whitespace) => (field, rest),
        _ => ("", raw),
    }
}

/// Explains a value that is valid YAML but does not fit its type.
fn mismatch(raw: &str) -> String {
    if let Some(rest) = raw.strip_prefix("unknown field ") {
        let (name, known) = names(rest);
        return unknown(&format!("there is no field `{name}`"), name, &known);
    }
    if let Some(rest) = raw.strip_prefix("unknown variant ") {
        let (name, known) = names(rest);
        return unknown(&format!("`{name}` is not known here"), name, &known);
    }
    if let Some(name) = raw.strip_prefix("missing field ") {
        return format!("field {name} is missing");
    }
    if raw.starts_with("data did not match any variant of ") {
        return "this has none of the allowed forms".to_owned();
    }
    let wrong = ["invalid type: ", "invalid value: "];
    let value = wrong.iter().find_map(|begin| raw.strip_prefix(begin));
    match value.and_then(|value| value.rsplit_once(", expected ")) {
        Some((found, expected)) => {
            format!("expected {}, found {}", wanted(expected), given(found))
        }
        None => raw.to_owned(),
    }
}

/// Extracts the unknown name and the known names, all quoted in backticks.
fn names(raw: &str) -> (&str, Vec<&str>) {
    // Known names contain no comma, but the user's name may contain anything.
    let end = ["`, expected ", "`, there are no "]
        .iter()
        .filter_map(|end| raw.rfind(end))
        .max();
    let (typed, known) = raw.split_at(end.unwrap_or(raw.len()));
    let known = known.strip_prefix('`').unwrap_or(known);
    (
        typed.trim_matches('`'),
        known.split('`').skip(1).step_by(2).collect(),
    )
}

fn unknown(what: &str, name: &str, known: &[&str]) -> String {
    if name == "<<" {
        return "merge keys (`<<`) are not read; write the fields out".to_owned();
    }
    match nearest(name, known.iter().copied()) {
        Some(near) => format!("{what}; did you mean `{near}`?"),
        None if known.is_empty() => format!("{what}; there are none, leave it out"),
        None => format!("{what}; write one of {}", known.join(", ")),
    }
}

/// Describes the expected value without Rust type names.
fn wanted(expected: &str) -> String {
    let plain = match expected {
        "u8" => "a whole number from 0 to 255",
        "u16" => "a whole number from 0 to 65535",
        "u32" | "u64" | "u128" | "usize" => "a whole number of at least 0",
        "i8" | "i16" | "i32" | "i64" | "i128" | "isize" => "a whole number",
        "f32" | "f64" => "a number",
        "a string" | "path string" | "string" => "text",
        "a boolean" => "true or false",
        "a sequence" => "a list",
        "a map" => "fields (`name: value`)",
        "a YAML tag starting with '!'" | "variant identifier" => "a word",
        _ if expected.starts_with("struct ") => "fields (`name: value`)",
        _ if expected.starts_with("enum ") => "a word",
        _ if expected.starts_with("tuple ") => "a list",
        other => other,
    };
    plain.to_owned()
}

/// Describes the value that was found.
fn given(found: &str) -> String {
    let quoted = |kind: &str| found.strip_prefix(kind).map(|rest| rest.trim_matches('`'));
    match found {
        "sequence" => "a list".to_owned(),
        "map" => "fields".to_owned(),
        "unit value" | "null" | "Option value" => "nothing".to_owned(),
        _ => ["string ", "integer ", "floating point ", "boolean "]
            .iter()
            .find_map(|kind| quoted(kind))
            .unwrap_or(found)
            .to_owned(),
    }
}

/// Explains a syntax error or an exceeded limit.
fn syntax(raw: &str, position: Option<Position>, text: &str) -> Option<Explained> {
    let at = |position: Option<Position>, message: &str| {
        Some(Explained {
            position,
            field: String::new(),
            message: message.to_owned(),
        })
    };
    if raw.starts_with("deserializing from YAML containing more than one document") {
        let second = second_document(text);
        return at(
            second,
            "a second document begins here (`---`); keep one of them in the file",
        );
    }
    if raw.starts_with("recursion limit exceeded") {
        return at(position, "values are nested too deeply");
    }
    if raw.starts_with("repetition limit exceeded") {
        return at(
            position,
            "aliases (`*name`) repeat too much; write the values out",
        );
    }
    if raw.starts_with("unknown anchor") {
        return at(
            position,
            "no anchor (`&name`) before it has this name; a value that begins with * needs quotes",
        );
    }
    if raw.starts_with("found character that cannot start any token") {
        let letter = position.and_then(|at| letter(text, at));
        return match letter {
            Some('`') if text.trim_start().starts_with("```") => at(
                position,
                "the fence of a Markdown page (```) is not YAML; remove it",
            ),
            Some('\t') => at(position, "a tab cannot indent YAML; write spaces"),
            Some(letter) => at(
                position,
                &format!("a value that begins with {letter} needs quotes, as in \"{letter}…\""),
            ),
            None => at(position, raw),
        };
    }
    if raw.starts_with("mapping values are not allowed in this context") {
        return at(
            position,
            "a colon is not allowed here; put a value that has one in quotes, or align this line with the fields above",
        );
    }
    if raw.starts_with("could not find expected ':'") {
        // Point at the key that lacks its colon.
        let name = raw.rsplit_once(" at line ").and_then(|(_, location)| {
            let (line, column) = location.split_once(" column ")?;
            Some(Position {
                line: line.parse().ok()?,
                column: column.parse().ok()?,
            })
        });
        return at(
            name.or(position),
            "a colon is missing; write a field as `name: value`",
        );
    }
    if let Some(place) = position.filter(|_| raw.starts_with("did not find expected ")) {
        if is_beside_braced_name(text, place) {
            return at(position, BRACES);
        }
        let (before, after) = split_line(text, place);
        // The first `&` of `&&` is read as the start of an anchor.
        if !raw.contains("while parsing a flow")
            && before
                .trim_end_matches([' ', '&'])
                .ends_with(['}', ']', '"', '\''])
            && !after.starts_with(['}', ']', ','])
        {
            return at(
                position,
                "the value goes on after its closing bracket or quote; if it is one text, put all of it in quotes",
            );
        }
    }
    let begins = [
        "did not find expected ",
        "found ",
        "block ",
        "could not ",
        "control characters",
    ];
    let unsound = begins.iter().any(|begin| raw.starts_with(begin));
    unsound.then(|| Explained {
        position,
        field: String::new(),
        message: format!("this is not valid YAML: {raw}"),
    })
}

/// The line of a position, before it and from it on.
fn split_line(text: &str, at: Position) -> (&str, &str) {
    let line = text.lines().nth(at.line - 1).unwrap_or_default();
    let found = line.char_indices().nth(at.column - 1);
    line.split_at(found.map_or(line.len(), |(offset, _)| offset))
}

/// Whether a word in braces, such as `{files}`, ends or begins at the position.
fn is_beside_braced_name(text: &str, at: Position) -> bool {
    let (before, after) = split_line(text, at);
    let ending = || Some(before.trim_end().strip_suffix('}')?.rsplit_once('{')?.1);
    let beginning = || Some(after.strip_prefix('{')?.split_once('}')?.0);
    let mut words = ending().into_iter().chain(beginning());
    words.any(|word| !word.is_empty() && word.chars().all(|c| c.is_alphanumeric() || c == '-'))
}

/// The character at a position.
fn letter(text: &str, at: Position) -> Option<char> {
    split_line(text, at).1.chars().next()
}

/// Where the second document begins.
fn second_document(text: &str) -> Option<Position> {
    let has_content = |line: &str| !line.trim().is_empty() && !line.trim_start().starts_with('#');
    let mut before = false;
    for (index, line) in text.lines().enumerate() {
        let marker = line == "---" || line.starts_with("--- ");
        if marker && before {
            return Some(Position {
                line: index + 1,
                column: 1,
            });
        }
        before |= has_content(line);
    }
    None
}
