//! Removes secrets from the files of a run, and leaves the files usable.
//!
//! A secret is recognized in three ways:
//! - by name: the value of a field, variable or flag whose name ends in `password`, `token` and the like,
//!   or that a system's file lists under `secrets`;
//! - by form: private keys, join tokens, credentials in an address or a header;
//! - by value: what the configuration holds or a step captured under such a name is removed wherever else it occurs.
//!
//! A block of base64 is removed if it decodes to a private key or to any of these.
//!
//! JSON and YAML are parsed, including YAML inside a string such as a preseed, so that they stay well formed.
//! A password that could be an ordinary word (`raft`, `test`) is removed by value only from logs and messages,
//! since elsewhere that word is data which the checkers need.

use std::{borrow::Cow, collections::BTreeSet, path::Path};

use harness_core::{order::OrderBy, text};
use harness_run::collect::CAPTURED;
use harness_workloads::systems::from_file;
use regex::bytes::{Captures, Regex, RegexBuilder};
use serde_yaml::Value;

use super::{encoded::EncodedSecrets, syntax::Syntax};

pub const PLACEHOLDER: &str = "REDACTED";

/// The end of a secret's name. A bare `key` is a path or a register, and a `host_key` is public.
const NAME: &str = r"(?i:password|passwd|passphrase|[._-](?:pass|pwd?)|requirepass|masterauth|cookie|secret|token|credentials?|(?:api|private|secret|access|auth|client|encryption)[._-]?key)";
/// Fields of the run's files that hold free text.
const PROSE_FIELDS: [&str; 12] = [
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
    "harness_failures",
];
/// Files of observations. A `token` there is a digest or a lock's counter, which checkers compare.
const OBSERVATIONS: [&str; 4] = ["history.jsonl", "raft.jsonl", "views.jsonl", "verdict.json"];
/// Shorter values are removed only by name.
const WORD_BYTES_MIN: usize = 3;
/// From this length, a value that is not just lower-case letters cannot be mistaken for data.
const DISTINCT_BYTES_MIN: usize = 8;
/// Excerpts are cut at this length or earlier, possibly inside a secret.
const EXCERPT_CHARS_MAX: usize = 240;
/// From this length, a captured word may be a token, whatever its name is.
const TOKEN_BYTES_MIN: usize = 12;
/// A long run captures thousands of tokens.
const WORDS_PATTERN_BYTES: usize = 256 << 20;
/// What a step sets where there is no secret, as on the first node of a cluster.
const NO_VALUE: &str = "none";
const BRACKETS_MAX: usize = 64;
/// Gzip, xz, zstd and zip.
const COMPRESSED: [&[u8]; 4] = [b"\x1f\x8b", b"\xfd7zXZ", b"\x28\xb5\x2f\xfd", b"PK\x03\x04"];

pub struct Secrets {
    name: Regex,
    /// The names under `secrets` in the system's file.
    marked: Vec<String>,
    /// Each match is replaced, except for its groups `before` and `after`.
    patterns: Vec<Regex>,
    /// How many of the first patterns are known values.
    value_count: usize,
    /// A line `NAME VALUE` of a configuration file.
    directive: Regex,
    /// Values that could be ordinary words.
    words: Option<Regex>,
    encoded: EncodedSecrets,
}

#[derive(Clone, Copy)]
struct FieldContext {
    configuration: bool,
    prose: bool,
    secret: bool,
    /// The fields are values of a system's file, which may be marked.
    markable: bool,
    syntax: Syntax,
}

impl FieldContext {
    fn of_file(name: &Path) -> Self {
        let is_log = name.starts_with("logs");
        Self {
            configuration: !OBSERVATIONS.iter().any(|file| name == Path::new(file)),
            prose: is_log,
            secret: false,
            markable: false,
            syntax: Syntax::of_file(name),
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

/// Matches any of the texts, the longest first.
fn any_of(mut texts: Vec<String>) -> Option<String> {
    texts.order_by_key(|text| std::cmp::Reverse(text.len()));
    let escaped: Vec<_> = texts.iter().map(|text| regex::escape(text)).collect();
    (!escaped.is_empty()).then(|| escaped.join("|"))
}

/// A value as it is, quoted for JSON or a shell, encoded in an address, and cut off by an excerpt.
fn spellings(value: &str) -> BTreeSet<String> {
    let quoted = serde_json::Value::from(value).to_string();
    let quoted = &quoted[1..quoted.len() - 1];
    let encode = |byte: u8| {
        if byte.is_ascii_alphanumeric() || b"-._~".contains(&byte) {
            char::from(byte).to_string()
        } else {
            format!("%{byte:02X}")
        }
    };
    let cuts = value
        .char_indices()
        .take(EXCERPT_CHARS_MAX)
        .skip(WORD_BYTES_MIN + 1);
    cuts.map(|(at, _)| format!("{}…", &value[..at]))
        .chain([
            value.to_owned(),
            quoted.to_owned(),
            // Go's JSON encoder.
            quoted
                .replace('&', "\\u0026")
                .replace('<', "\\u003c")
                .replace('>', "\\u003e"),
            value.replace('\'', r"'\''"),
            value.replace(',', ",,"),
            value.bytes().map(encode).collect(),
        ])
        .collect()
}

fn could_be_a_word(value: &str) -> bool {
    value.len() < DISTINCT_BYTES_MIN
        || (value.len() < 2 * DISTINCT_BYTES_MIN
            && value.bytes().all(|byte| byte.is_ascii_lowercase()))
}

/// One long word that is no number, id, address, list or path.
fn could_be_a_token(value: &str) -> bool {
    value.len() >= TOKEN_BYTES_MIN
        && !value.starts_with('/')
        && value
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || "+/=._~-".contains(c))
        && !value
            .chars()
            .all(|c| c.is_ascii_hexdigit() || ".-".contains(c))
}

fn marked_names(system_file: &[u8]) -> Option<Vec<String>> {
    let file = parse_yaml(&text::decode(system_file).ok()?)?;
    serde_yaml::from_value(file.get("secrets")?.clone()).ok()
}

impl Secrets {
    /// Learns the secret values from the configuration among `files`.
    pub fn find<'a>(
        files: impl Iterator<Item = (&'a Path, &'a [u8])>,
        further: &[String],
    ) -> Result<Self, regex::Error> {
        let files = Vec::from_iter(files);
        let called = |wanted: &'static str| {
            let named = files
                .iter()
                .filter(move |(name, _)| *name == Path::new(wanted));
            named.map(|(_, bytes)| *bytes)
        };
        let marked = Vec::from_iter(called("system.yaml").filter_map(marked_names).flatten());
        let assigned = [
            &format!(r#"{NAME}\\*["']?[ \t]*[:=][ \t]*|(?:--[\w.-]*|[._]){NAME}[ \t]+"#),
            r"\b(?:requirepass|masterauth|IDENTIFIED BY|sshpass -p)[ \t]+",
            r"\b(?:mysql|mariadb)\w* (?:[^\n;|&]* )?-p|\b(?:redis|valkey)-cli (?:[^\n;|&]* )?-a ",
        ];
        let assigned = format!("(?:{})", assigned.join("|"));
        let (user_flag, user) = (
            r"(?: -[a-zA-Z]*u|--(?:proxy-)?user)[ =]?",
            r"[a-zA-Z{$][\w.@{}-]*:",
        );
        let patterns = [
            // An excerpt may lack the end of a key.
            r"-----BEGIN [A-Z ]*PRIVATE KEY-----(?:(?s:.)*?-----END [A-Z ]*PRIVATE KEY-----|(?:(?:\s|\\+n|\xE2\x8F\x8E)+[A-Za-z0-9+/=]{16,})*)".to_owned(),
            // JSON in base64: join tokens and web tokens.
            r"eyJ[\w+/-]{16,}(?:\.[\w-]+)*=*".to_owned(),
            r"(?P<before>://[^\s/:@]+:)[^\s/]+(?P<after>@)".to_owned(),
            r"(?P<before>Bearer |Authorization: Basic )[\w.+/=~-]{8,}".to_owned(),
            format!(r#"(?P<before>{user_flag}(?:\\*["']{user}|{user}\\*["']))[^"'\\\n]+"#),
            format!(r#"(?P<before>{user_flag}{user})[^\s"'\\/][^\s"'\\]*"#),
            format!(r#"(?P<before>{assigned}\\+")[^"\n]*?[^"\\\n](?P<after>\\+")"#),
            format!(r#"(?P<before>{assigned}")(?:[^"\\\n]|\\.)+"#),
            format!(r"(?P<before>{assigned}')[^'\n]+"),
            format!(r#"(?P<before>{assigned})[^\s"'\\,&{{}}\[\]|>=][^\s"'\\,&}}\]]*"#),
        ];
        let patterns = patterns
            .iter()
            .map(|pattern| Regex::new(&format!("(?-u){pattern}")));
        let mut secrets = Self {
            name: Regex::new(&format!(r"(?-u)^[\w.-]*{NAME}$"))?,
            patterns: patterns.collect::<Result<_, _>>()?,
            marked,
            value_count: 0,
            directive: Regex::new(&format!(
                r#"(?m-u)(?P<before>^[ \t]*[\w.-]*{NAME}[ \t]+"?)[^\s"=:{{]+(?P<after>"?[ \t]*$)"#
            ))?,
            words: None,
            encoded: EncodedSecrets::new()?,
        };
        let mut values = BTreeSet::new();
        for (name, bytes) in &files {
            let context = FieldContext::of_file(name);
            if context.configuration && !context.prose && *name != Path::new(CAPTURED) {
                secrets.redact(name, bytes, &mut values);
            }
        }
        let mut tokens = Vec::new();
        for bytes in called(CAPTURED) {
            let captured: Vec<(String, String)> = serde_json::from_slice(bytes).unwrap_or_default();
            for (name, value) in captured {
                if secrets.is_option(&name) {
                    values.insert(value);
                } else if could_be_a_token(&value) {
                    tokens.push(value);
                }
            }
        }
        values.retain(|value| !["", NO_VALUE, PLACEHOLDER].contains(&value.as_str()));
        let (mut words, mut distinct): (Vec<_>, Vec<_>) =
            values.into_iter().partition(|value| could_be_a_word(value));
        distinct.extend(further.iter().filter(|text| !text.is_empty()).cloned());
        let form_count = secrets.patterns.len();
        // In `--set`, however short the value is.
        if let Some(words) = any_of(words.iter().flat_map(|word| spellings(word)).collect()) {
            let marked = any_of(secrets.marked.clone()).unwrap_or(NAME.to_owned());
            let pattern =
                format!(r"(?P<before>(?-u:{NAME}|\b(?:{marked}))=)(?:{words})(?-u:\b{{end-half}})");
            secrets.patterns.insert(0, Regex::new(&pattern)?);
        }
        words.retain(|word| word.len() >= WORD_BYTES_MIN);
        if let Some(words) = any_of([words, tokens].concat()) {
            let pattern = format!(r"(?-u:\b{{start-half}})(?:{words})(?-u:\b{{end-half}})");
            secrets.words = Some(
                RegexBuilder::new(&pattern)
                    .size_limit(WORDS_PATTERN_BYTES)
                    .build()?,
            );
        }
        // Values go first, the longest in front: a shorter match would leave the rest of one behind.
        distinct.order_by_key(String::len);
        for pattern in distinct
            .iter()
            .filter_map(|value| any_of(Vec::from_iter(spellings(value))))
        {
            secrets.patterns.insert(0, Regex::new(&pattern)?);
        }
        secrets.value_count = secrets.patterns.len() - form_count;
        Ok(secrets)
    }

    /// The file without secrets, byte for byte the same if it has none. `None` if its format could hide one.
    pub fn redact_file<'a>(&self, name: &Path, bytes: &'a [u8]) -> Option<Cow<'a, [u8]>> {
        self.redact(name, bytes, &mut BTreeSet::new())
    }

    /// Adds the values that were removed by name to `found`.
    fn redact<'a>(
        &self,
        name: &Path,
        bytes: &'a [u8],
        found: &mut BTreeSet<String>,
    ) -> Option<Cow<'a, [u8]>> {
        let context = FieldContext::of_file(name);
        match extension(name) {
            "html" => None,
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
                let prose = matches!(context.syntax, Syntax::Data | Syntax::Template);
                Some(self.redact_as(bytes, prose, context.syntax, found))
            }
        }
    }

    fn redact_json<'a>(
        &self,
        bytes: &'a [u8],
        context: FieldContext,
        found: &mut BTreeSet<String>,
    ) -> Cow<'a, [u8]> {
        let mut patterns = self.patterns.iter().chain(&self.words);
        // Most lines of a long history need no parsing.
        if !context.configuration
            && !bytes.contains(&b'\\')
            && !patterns.any(|pattern| pattern.is_match(bytes))
            && !self.encoded.is_match(bytes, &self.patterns)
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
    fn redact_yaml(
        &self,
        text: &str,
        context: FieldContext,
        found: &mut BTreeSet<String>,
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

    fn is_option(&self, name: &str) -> bool {
        self.name.is_match(name.as_bytes()) || self.marked.iter().any(|marked| marked == name)
    }

    /// A run's configuration has the texts of `system.yaml` and `system/`, which must stay equal to those files.
    fn redact_stored_system(&self, stored: &mut Value, found: &mut BTreeSet<String>) -> bool {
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
    fn redact_value(
        &self,
        value: &mut Value,
        context: FieldContext,
        found: &mut BTreeSet<String>,
    ) -> bool {
        let mut changed = false;
        match value {
            Value::Mapping(fields) => {
                // As in LXD's `member_config`: `{key: ….password, value: …}`.
                let names_secret = ["key", "name"]
                    .iter()
                    .any(|field| fields.get(field).is_some_and(|name| self.is_name(name)));
                for (name, field) in fields {
                    let key = name.as_str().unwrap_or_default();
                    if key == from_file::STORED && context.configuration {
                        changed |= self.redact_stored_system(field, found);
                        continue;
                    }
                    let named = self.is_name(name)
                        || (names_secret && name == "value")
                        || (context.markable && self.is_option(key));
                    let inner = FieldContext {
                        markable: ["options", "set"].contains(&key),
                        syntax: context.syntax.of_field(key),
                        secret: context.secret || (context.configuration && named),
                        prose: context.prose || PROSE_FIELDS.iter().any(|prose| name == prose),
                        ..context
                    };
                    changed |= self.redact_value(field, inner, found);
                }
            }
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
            Value::Number(number) if context.secret => {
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

    fn redact_scalar(
        &self,
        text: &str,
        context: FieldContext,
        found: &mut BTreeSet<String>,
    ) -> String {
        if context.secret && text != NO_VALUE && context.syntax.is_literal(b"", text.as_bytes()) {
            // Keys are found by their form.
            if !text.contains("-----BEGIN") {
                found.insert(text.trim().to_owned());
            }
            return PLACEHOLDER.to_owned();
        }
        if context.syntax != Syntax::Data {
            // Written out again, YAML with values in braces would change. So its secrets are removed by value.
            let mut inside = BTreeSet::new();
            self.redact_yaml(text, context, &mut inside);
            let prose = context.prose || (context.syntax == Syntax::Template && !inside.is_empty());
            found.extend(inside);
            let clean = self.redact_as(text.as_bytes(), prose, context.syntax, found);
            return String::from_utf8_lossy(&clean).into_owned();
        }
        if context.configuration && !context.prose {
            let items = from_file::assignments(text);
            let clean = Vec::from_iter(items.iter().map(|item| match item.split_once('=') {
                Some((name, value)) if self.is_option(name.trim()) => {
                    found.insert(value.replace(",,", ","));
                    format!("{name}={PLACEHOLDER}")
                }
                _ => (*item).to_owned(),
            }));
            if clean != items {
                return self.redact_string(&clean.join(","), false);
            }
            // Keys are not redacted, so a sentence that happens to be YAML is also treated as text.
            if text.contains(':')
                && let Some(clean) = self.redact_yaml(text, context, found)
            {
                return self.redact_string(&clean, false);
            }
        }
        self.redact_string(text, context.prose)
    }

    pub fn redact_string(&self, text: &str, prose: bool) -> String {
        String::from_utf8_lossy(&self.redact_text(text.as_bytes(), prose)).into_owned()
    }

    fn redact_text<'a>(&self, bytes: &'a [u8], prose: bool) -> Cow<'a, [u8]> {
        self.redact_as(bytes, prose, Syntax::Data, &mut BTreeSet::new())
    }

    /// Adds what it removed from a system's or scenario's own text to `found`.
    fn redact_as<'a>(
        &self,
        bytes: &'a [u8],
        prose: bool,
        syntax: Syntax,
        found: &mut BTreeSet<String>,
    ) -> Cow<'a, [u8]> {
        let (values, forms) = self.patterns.split_at(self.value_count);
        let directive = Some(&self.directive).filter(|_| syntax == Syntax::Template);
        let words = self.words.iter().filter(|_| prose);
        let patterns = values
            .iter()
            .map(|value| (value, Syntax::Data))
            .chain(forms.iter().chain(directive).map(|form| (form, syntax)))
            .chain(words.map(|words| (words, Syntax::Data)));
        // First, because a pattern would remove only the first line of a wrapped block.
        let mut clean = self.encoded.replace(bytes, &self.patterns, PLACEHOLDER);
        for (pattern, syntax) in patterns {
            let replace = |matched: &Captures<'_>| replacement(matched, syntax, found);
            if let Cow::Owned(replaced) = pattern.replace_all(&clean, replace) {
                clean = Cow::Owned(replaced);
            }
        }
        clean
    }
}

fn replacement(matched: &Captures<'_>, syntax: Syntax, found: &mut BTreeSet<String>) -> Vec<u8> {
    let length = |group| matched.name(group).map_or(0, |group| group.len());
    let (before, rest) = matched[0].split_at(length("before"));
    let ends_command = syntax == Syntax::Shell && matches!(rest, [_, .., b';' | b')']);
    let (value, after) = rest.split_at(rest.len() - length("after").max(ends_command.into()));
    if !syntax.is_literal(before, value) {
        return matched[0].to_vec();
    }
    // A form is weaker evidence than a field's name, so a plain word or a path is removed only here.
    let text = String::from_utf8_lossy(value);
    let is_mixed = text.contains(char::is_numeric) && text.contains(char::is_alphabetic);
    if syntax != Syntax::Data
        && !text.starts_with(['/', '-'])
        && (is_mixed || !could_be_a_word(&text))
    {
        found.insert(text.into_owned());
    }
    [before, PLACEHOLDER.as_bytes(), after].concat()
}
