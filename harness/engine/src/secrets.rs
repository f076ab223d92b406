//! Removes secrets from files and text, and leaves the files usable. All that leaves the machine passes through here.
//!
//! A secret is recognized in four ways:
//! - by name: the value of a field, variable or flag whose name ends in `password`, `token` and the like;
//! - by mark: an option, captured value, variable or file that a system's file lists under `secrets`;
//! - by form: private keys, join tokens, credentials in an address or a header;
//! - by value: what the configuration, a step's capture, an answer of the product's API, an image's variables or the
//!   caller's hold under such a name is removed wherever else it occurs, however it is escaped.
//!
//! A block of base64 is removed if it decodes to a private key or to any of these.
//!
//! JSON and YAML are parsed, including YAML inside a string such as a preseed, so that they stay well formed.
//! Unless it is marked, a password that could be an ordinary word (`raft`, `test`) is removed by value only from logs
//! and messages, since elsewhere that word is data which the checkers need.

mod answers;
mod configuration;
mod encoded;
mod find;
mod marks;
mod spelling;
mod structured;
mod syntax;
#[cfg(test)]
mod tests;
mod values;

use std::{borrow::Cow, collections::BTreeSet, path::Path};

use harness_core::text;
use regex::bytes::{Captures, Regex};
use serde_yaml::Value;

pub use self::configuration::{ConfigurationFiles, tries_of};
use self::{
    answers::AnsweredSecrets,
    encoded::EncodedSecrets,
    find::{Found, could_be_a_word},
    marks::Marks,
    spelling::START_BYTES,
    syntax::FileSyntax,
    values::ValueSet,
};

pub const PLACEHOLDER: &str = "REDACTED";

const HISTORY: &str = "history.jsonl";
/// Files of observations. A `token` there is a digest or a lock's counter, which checkers compare.
const OBSERVATIONS: [&str; 7] = [
    HISTORY,
    "raft.jsonl",
    "views.jsonl",
    "verdict.json",
    "runs.jsonl",
    "history.json",
    crate::paths::SEARCH_STATE,
];
/// What a step sets where there is no secret, as on the first node of a cluster.
const NO_VALUE: &str = "none";
const BRACKETS_MAX: usize = 64;
/// How an executable or a shared library begins.
const PROGRAM: &[u8] = b"\x7fELF";
/// Gzip, xz, zstd and zip.
const COMPRESSED: [&[u8]; 4] = [b"\x1f\x8b", b"\xfd7zXZ", b"\x28\xb5\x2f\xfd", b"PK\x03\x04"];

pub struct Secrets {
    name: Regex,
    marks: Marks,
    /// Each match is replaced, except for its groups `before` and `after`.
    forms: Vec<Regex>,
    /// A line `NAME VALUE` of a configuration file.
    directive: Regex,
    encoded: EncodedSecrets,
    /// The values that are removed wherever they occur.
    values: ValueSet,
    /// Those of `values` that are marked. They are removed from the names of fields too.
    marked: ValueSet,
    /// The marked values that are plain.
    marked_words: ValueSet,
    /// A value that could be an ordinary word, after its name, as in `--set`.
    assigned_words: Option<Regex>,
    /// Values that could be ordinary words.
    words: Option<Regex>,
    /// The secrets of the product's answers. They are among `values` and `words` too.
    answered: AnsweredSecrets,
    removed_inputs: BTreeSet<String>,
}

#[derive(Clone, Copy)]
struct FieldContext {
    configuration: bool,
    prose: bool,
    secret: bool,
    /// The field's own name is that of a secret.
    named: bool,
    marked: bool,
    /// The fields are values of a system's file, which may be marked.
    markable: bool,
    syntax: FileSyntax,
}

impl FieldContext {
    fn of_file(name: &Path) -> Self {
        let is_log = name.starts_with("logs");
        Self {
            configuration: !OBSERVATIONS.iter().any(|file| name == Path::new(file)),
            prose: is_log,
            secret: false,
            named: false,
            marked: false,
            markable: false,
            syntax: FileSyntax::of_file(name),
        }
    }
}

fn extension(name: &Path) -> &str {
    name.extension()
        .and_then(|end| end.to_str())
        .unwrap_or_default()
}

/// A YAML mapping or list.
fn parse_yaml(text: &str) -> Option<Value> {
    if text::deep_brackets(text, BRACKETS_MAX).is_some() {
        return None;
    }
    serde_yaml::from_str(text)
        .ok()
        .filter(|value: &Value| value.is_mapping() || value.is_sequence())
}

impl Secrets {
    /// The file without secrets, byte for byte the same if it has none. `None` if its format could hide one.
    pub fn redact_file<'a>(&self, name: &Path, bytes: &'a [u8]) -> Option<Cow<'a, [u8]>> {
        self.redact(name, bytes, &mut Found::default())
    }

    /// Adds the values that were removed by name or mark to `found`.
    fn redact<'a>(&self, name: &Path, bytes: &'a [u8], found: &mut Found) -> Option<Cow<'a, [u8]>> {
        let context = FieldContext::of_file(name);
        if let Ok(path) = name.strip_prefix("system")
            && (self.marks.covers_file(path, &|name| self.is_option(name))
                || marks::registry_logins(bytes).is_some())
        {
            return self.redact_whole_file(path, bytes, found);
        }
        match extension(name) {
            "html" => None,
            // A program cannot be edited, so it is taken whole or not at all.
            _ if name.starts_with("system") && bytes.starts_with(PROGRAM) => {
                (!self.has_secret(bytes)).then_some(bytes.into())
            }
            // It may be a key.
            _ if name.starts_with("system") && text::decode(bytes).is_err() => None,
            _ if COMPRESSED.iter().any(|magic| bytes.starts_with(magic)) => None,
            "json" => Some(self.redact_json(bytes, context, found)),
            "jsonl" => {
                let mut clean = Vec::with_capacity(bytes.len());
                for line in bytes.split_inclusive(|byte| *byte == b'\n') {
                    clean.extend_from_slice(&self.redact_json(line, context, found));
                }
                Some(clean.into())
            }
            "yaml" | "yml" => {
                let text = text::decode(bytes).ok()?;
                let clean = self.redact_yaml(&text, context, found);
                let clean = clean.unwrap_or_else(|| self.redact_string(&text, true));
                Some(if clean == text {
                    bytes.into()
                } else {
                    clean.into_bytes().into()
                })
            }
            // A log can have holes after a crash; any other file with zeros is binary.
            _ if !context.prose && bytes.contains(&0) => None,
            _ => {
                let prose = matches!(context.syntax, FileSyntax::Data | FileSyntax::Template);
                Some(self.redact_as(bytes, prose, context.syntax, found))
            }
        }
    }

    /// A text file keeps its name, so that the system's file stays valid.
    fn redact_whole_file(
        &self,
        path: &Path,
        bytes: &[u8],
        found: &mut Found,
    ) -> Option<Cow<'static, [u8]>> {
        found.inputs.insert(path.display().to_string());
        let text = text::decode(bytes).ok()?;
        let values = marks::registry_logins(bytes).unwrap_or_else(|| {
            let values = marks::values_in(&text, &|name| self.is_option(name));
            values.into_iter().map(str::to_owned).collect()
        });
        for value in values {
            found.add(&value, true);
        }
        Some(format!("{PLACEHOLDER}\n").into_bytes().into())
    }

    /// Tells the reader of a copy what to put back before a replay. `None` if no option or file is secret.
    pub fn inputs_to_supply(&self) -> Option<String> {
        let names = Vec::from_iter(self.removed_inputs.iter().map(String::as_str));
        (!names.is_empty()).then(|| {
            let names = self.redact_marked(&names.join(", "));
            format!("if the system needs them, put these options and files back in place of {PLACEHOLDER} before a replay: {names}")
        })
    }

    /// Removes only the marked values that are in no other text by chance.
    pub fn redact_marked(&self, text: &str) -> String {
        String::from_utf8_lossy(&self.marked.replace_all(text.as_bytes().into())).into_owned()
    }

    /// Removes only the secrets of the product's answers.
    pub fn redact_answered(&self, text: &str, prose: bool) -> String {
        self.answered.redact(text, prose)
    }

    pub fn has_answered(&self) -> bool {
        !self.answered.is_empty()
    }

    /// Removes only the known values that have one of these characters.
    pub fn redact_values_with(&self, characters: &[u8], text: &str) -> String {
        let clean = self.values.replace(text.as_bytes().into(), |text, place| {
            let value = &text[place.clone()];
            value.iter().any(|byte| characters.contains(byte))
        });
        String::from_utf8_lossy(&clean).into_owned()
    }

    /// Whether the text has a form or a value that is secret anywhere.
    fn has_secret(&self, text: &[u8]) -> bool {
        let mut patterns = self.forms.iter().chain(&self.assigned_words);
        self.values.is_match(text)
            || self.has_marked_word(text)
            || patterns.any(|pattern| pattern.is_match(text))
    }

    fn has_marked_word(&self, text: &[u8]) -> bool {
        let is_word = |place: &_| self.marks.is_word_at(text, place);
        self.marked_words.find(text, 0, &is_word).is_some()
    }

    /// Any digest or path decodes to something, and random bytes hold a short value by chance.
    fn has_secret_when_decoded(&self, plain: &[u8]) -> bool {
        if plain.is_ascii() {
            return self.has_secret(plain);
        }
        let long = self
            .values
            .find(plain, 0, &|place| place.len() >= START_BYTES);
        long.is_some() || self.forms.iter().any(|form| form.is_match(plain))
    }

    fn is_option(&self, name: &str) -> bool {
        self.name.is_match(name.as_bytes()) || self.marks.names.contains(name)
    }

    pub fn redact_string(&self, text: &str, prose: bool) -> String {
        String::from_utf8_lossy(&self.redact_text(text.as_bytes(), prose)).into_owned()
    }

    fn redact_text<'a>(&self, bytes: &'a [u8], prose: bool) -> Cow<'a, [u8]> {
        self.redact_as(bytes, prose, FileSyntax::Data, &mut Found::default())
    }

    /// Adds what it removed from a system's or scenario's own text to `found`.
    fn redact_as<'a>(
        &self,
        bytes: &'a [u8],
        prose: bool,
        syntax: FileSyntax,
        found: &mut Found,
    ) -> Cow<'a, [u8]> {
        let directive = Some(&self.directive).filter(|_| syntax == FileSyntax::Template);
        let words = self.words.iter().filter(|_| prose);
        let patterns = self
            .assigned_words
            .iter()
            .map(|words| (words, FileSyntax::Data))
            .chain(
                self.forms
                    .iter()
                    .chain(directive)
                    .map(|form| (form, syntax)),
            )
            .chain(words.map(|words| (words, FileSyntax::Data)));
        // First, because a pattern would remove only the first line of a wrapped block.
        let is_secret = |plain: &[u8]| self.has_secret_when_decoded(plain);
        let clean = self.encoded.replace(bytes, &is_secret, PLACEHOLDER);
        // Values go before forms, which may match only the start of one.
        let mut clean = self.values.replace_all(clean);
        for (pattern, syntax) in patterns {
            let replace = |matched: &Captures<'_>| replacement(matched, syntax, found);
            if let Cow::Owned(replaced) = pattern.replace_all(&clean, replace) {
                clean = Cow::Owned(replaced);
            }
        }
        // A plain value goes last, since it may be the word by which a form is recognized.
        self.marked_words
            .replace(clean, |text, place| self.marks.is_word_at(text, place))
    }
}

fn replacement(matched: &Captures<'_>, syntax: FileSyntax, found: &mut Found) -> Vec<u8> {
    let length = |group| matched.name(group).map_or(0, |group| group.len());
    let (before, rest) = matched[0].split_at(length("before"));
    let ends_command = syntax == FileSyntax::Shell && matches!(rest, [_, .., b';' | b')']);
    let (value, after) = rest.split_at(rest.len() - length("after").max(ends_command.into()));
    if !syntax.is_literal(before, value) {
        return matched[0].to_vec();
    }
    // A form is weaker evidence than a field's name, so a plain word or a path is removed only here.
    let text = String::from_utf8_lossy(value);
    let is_mixed = text.contains(char::is_numeric) && text.contains(char::is_alphabetic);
    if syntax != FileSyntax::Data
        && !text.starts_with(['/', '-'])
        && (is_mixed || !could_be_a_word(&text))
    {
        found.add(&text, false);
    }
    [before, PLACEHOLDER.as_bytes(), after].concat()
}
