//! Redacts JSON and YAML field by field, so that they stay well formed.

use std::{borrow::Cow, path::Path};

use harness_workloads::systems::from_file;
use serde_yaml::{Mapping, Value};

use super::{
    FieldContext, Found, NO_VALUE, PLACEHOLDER, Secrets, marks::UNIQUE_DIGITS, parse_yaml,
    syntax::FileSyntax,
};

/// Fields of the run's files that hold free text.
const PROSE_FIELDS: [&str; 14] = [
    "message",
    "error",
    "text",
    "story",
    "summary",
    "reason",
    "why",
    "what",
    "detail",
    "script",
    "words",
    "notes",
    "harness_failures",
    "api_failures",
];
/// Fields that name the field `value` beside them, as in LXD's `member_config`: `{key: ….password, value: …}`.
pub(super) const PAIR_NAMES: [&str; 2] = ["key", "name"];

impl Secrets {
    pub(super) fn redact_json<'a>(
        &self,
        bytes: &'a [u8],
        context: FieldContext,
        found: &mut Found,
    ) -> Cow<'a, [u8]> {
        let is_secret = |plain: &[u8]| self.has_secret_when_decoded(plain);
        // Most lines of a long history need no parsing.
        if !context.configuration
            && !bytes.contains(&b'\\')
            && !self.has_secret(bytes)
            && !self.words.iter().any(|words| words.is_match(bytes))
            && !self.encoded.is_match(bytes, &is_secret)
        {
            return bytes.into();
        }
        // YAML's value type keeps the order of fields.
        let Ok(mut value) = serde_json::from_slice::<Value>(bytes) else {
            return self.redact_text(bytes, true);
        };
        if !self.redact_value(&mut value, context, found) {
            return bytes.into();
        }
        let encoded = if bytes.trim_ascii().contains(&b'\n') {
            serde_json::to_string_pretty(&value)
        } else {
            serde_json::to_string(&value)
        };
        (encoded.unwrap_or_default() + "\n").into_bytes().into()
    }

    /// `None` if the text is not YAML. A text with a secret loses its comments, which may hold another.
    pub(super) fn redact_yaml(
        &self,
        text: &str,
        context: FieldContext,
        found: &mut Found,
    ) -> Option<String> {
        let mut value = parse_yaml(text)?;
        let comments = text
            .lines()
            .filter_map(|line| Some(line.split_once('#')?.1));
        let in_comment = comments
            .into_iter()
            .any(|comment| self.redact_string(comment, true) != comment);
        if self.redact_value(&mut value, context, found) || in_comment {
            serde_yaml::to_string(&value).ok()
        } else {
            Some(text.to_owned())
        }
    }

    fn is_name(&self, value: &Value) -> bool {
        value
            .as_str()
            .is_some_and(|name| self.name.is_match(name.as_bytes()))
    }

    /// A run's configuration has the texts of `system.yaml` and `system/`, which must stay equal to those files.
    fn redact_stored_system(&self, stored: &mut Value, found: &mut Found) -> bool {
        let before = stored.clone();
        let mut as_file = |name: &str, value: &mut Value| {
            let bytes = value.as_str().unwrap_or_default().as_bytes();
            let clean = self
                .redact(Path::new(name), bytes, found)
                .unwrap_or_default();
            *value = String::from_utf8_lossy(&clean).into_owned().into();
        };
        if let Some(text) = stored.get_mut("text") {
            as_file("system.yaml", text);
        }
        let files = stored.get_mut("files").and_then(Value::as_mapping_mut);
        for (name, text) in files.into_iter().flatten() {
            as_file(
                &format!("system/{}", name.as_str().unwrap_or_default()),
                text,
            );
        }
        if let Some(options) = stored.get_mut("options") {
            let context = FieldContext {
                markable: true,
                ..FieldContext::of_file(Path::new("meta.json"))
            };
            self.redact_value(options, context, found);
        }
        *stored != before
    }

    /// Returns whether anything changed.
    fn redact_value(&self, value: &mut Value, context: FieldContext, found: &mut Found) -> bool {
        let mut changed = false;
        match value {
            Value::Mapping(fields) => changed = self.redact_fields(fields, context, found),
            Value::Sequence(items) => {
                let mut after_flag = false;
                for item in items {
                    let secret = context.secret || after_flag;
                    after_flag = self.is_name(item)
                        && item.as_str().is_some_and(|word| word.starts_with('-'));
                    changed |= self.redact_value(item, FieldContext { secret, ..context }, found);
                }
            }
            Value::Tagged(tagged) => changed = self.redact_value(&mut tagged.value, context, found),
            Value::Number(number) if context.secret || self.is_secret_number(number, context) => {
                *value = number.to_string().into();
                changed = self.redact_value(value, context, found);
            }
            Value::String(text) if !text.is_empty() => {
                let clean = self.redact_scalar(text, context, found);
                changed = clean != *text;
                *text = clean;
            }
            _ => {}
        }
        changed
    }

    /// Most numbers of observations are the harness's own counts and times, and a short one is equal by chance.
    fn is_secret_number(&self, number: &serde_yaml::Number, context: FieldContext) -> bool {
        if !context.configuration {
            return context.named
                && self
                    .answered
                    .placeholder(&number.to_string(), true)
                    .is_some();
        }
        let digits = number.to_string();
        digits.len() >= UNIQUE_DIGITS && self.redact_marked(&digits) == PLACEHOLDER
    }

    /// Returns whether anything changed.
    fn redact_fields(
        &self,
        fields: &mut Mapping,
        context: FieldContext,
        found: &mut Found,
    ) -> bool {
        let mut changed = false;
        let names_secret = PAIR_NAMES
            .iter()
            .any(|field| fields.get(field).is_some_and(|name| self.is_name(name)));
        for (mut name, mut field) in std::mem::take(fields) {
            let key = name.as_str().unwrap_or_default();
            let is_marked = context.markable && self.marks.names.contains(key);
            let is_named = is_marked || self.is_name(&name) || (names_secret && key == "value");
            let inner = FieldContext {
                markable: ["options", "set"].contains(&key),
                syntax: context.syntax.of_field(key),
                secret: context.secret || (context.configuration && is_named),
                named: is_named,
                marked: context.marked || is_marked,
                prose: context.prose || PROSE_FIELDS.contains(&key),
                ..context
            };
            let is_redacted = if key == from_file::STORED && context.configuration {
                self.redact_stored_system(&mut field, found)
            } else {
                self.redact_value(&mut field, inner, found)
            };
            if is_redacted && is_named && context.markable && context.syntax == FileSyntax::Data {
                found.inputs.insert(key.to_owned());
            }
            let clean_key = self.redact_marked(key);
            changed |= is_redacted || clean_key != key;
            if clean_key != key {
                name = clean_key.into();
            }
            fields.insert(name, field);
        }
        changed
    }

    fn redact_scalar(&self, text: &str, context: FieldContext, found: &mut Found) -> String {
        if context.secret && text != NO_VALUE && context.syntax.is_literal(b"", text.as_bytes()) {
            found.add(text.trim(), context.marked);
            return PLACEHOLDER.to_owned();
        }
        if !context.configuration
            && let Some(placeholder) = self.answered.placeholder(text, context.named)
        {
            return placeholder;
        }
        if context.syntax != FileSyntax::Data {
            // Written out again, YAML with values in braces would change. So its secrets are removed by value.
            let mut inside = Found::default();
            self.redact_yaml(text, context, &mut inside);
            let prose = context.prose
                || (context.syntax == FileSyntax::Template && !inside.values.is_empty());
            found.values.extend(inside.values);
            let clean = self.redact_as(text.as_bytes(), prose, context.syntax, found);
            return String::from_utf8_lossy(&clean).into_owned();
        }
        if context.configuration && !context.prose {
            let items = from_file::assignments(text);
            let clean = Vec::from_iter(items.iter().map(|item| match item.split_once('=') {
                Some((name, value)) if self.is_option(name.trim()) => {
                    let is_marked = self.marks.names.contains(name.trim());
                    found.add(value.replace(",,", ",").trim(), is_marked);
                    format!("{name}={PLACEHOLDER}")
                }
                _ => (*item).to_owned(),
            }));
            if clean != items {
                return self.redact_string(&clean.join(","), false);
            }
            // Keys lose only marked values, so a sentence that happens to be YAML is also treated as text.
            if text.contains(':')
                && let Some(clean) = self.redact_yaml(text, context, found)
            {
                return self.redact_string(&clean, false);
            }
        }
        self.redact_string(text, context.prose)
    }
}
