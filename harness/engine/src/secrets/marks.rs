//! What a system's file marks as secret: options, captured values, variables and files.
//!
//! A marked value is removed wherever its bytes occur, however short it is. The exception is a *plain* value such as
//! `guest` or `42`. That also occurs by chance inside other words and ids, so it is removed where it is a word of its
//! own, or where a command of the system joins it to other text.

use std::{collections::BTreeSet, ops::Range, path::Path, sync::LazyLock};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use harness_core::text;
use harness_workloads::systems::from_file;
use regex::bytes::Regex;
use serde_yaml::Value;

use super::parse_yaml;

/// Files that hold secrets by convention.
const USUAL_FILES: [&str; 14] = [
    ".git-credentials",
    ".pgpass",
    "pgpass",
    "pgpass.conf",
    ".erlang.cookie",
    ".netrc",
    ".my.cnf",
    ".env",
    ".htpasswd",
    "htpasswd",
    "id_rsa",
    "id_ecdsa",
    "id_ed25519",
    "keyfile",
];
const USUAL_EXTENSIONS: [&str; 5] = ["key", "p12", "pfx", "jks", "keytab"];
/// From this length, a word of lower-case letters is in no other word by chance.
const UNIQUE_LETTERS: usize = 16;
/// From this length, a number is in no id or address by chance.
pub const UNIQUE_DIGITS: usize = 6;
/// A shorter line of a file is a brace or a keyword.
const LINE_BYTES_MIN: usize = 8;
/// A line of `.pgpass`: host, port, database, user and password.
const PGPASS_FIELDS: usize = 5;
/// So much text before a value is enough to see an escape.
const ESCAPE_BYTES: usize = 16;

/// A value in braces, with the letters that touch it.
static REFERENCE: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r"(?-u)([[:alnum:]]*)\{([a-z][a-z0-9-]*)\}([[:alnum:]]*)").expect("a fixed pattern")
});
/// A variable that a command sets to a literal value.
static ASSIGNMENT: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(
        r#"(?-u)\b([A-Z_][A-Z0-9_]*)=(?:'([^'{\n]+)'|"([^"$`{\n]+)"|([^\s"'$`{;]+)(?:[\s"';]|$))"#,
    )
    .expect("a fixed pattern")
});
/// The end of an escaped character or a colour code, whose last letter is no part of the next word.
static ESCAPE: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r"(?-u)(?:\\[nrt]|\\u[[:xdigit:]]{4}|%[[:xdigit:]]{2}|\[[0-9;]*m)$")
        .expect("a fixed pattern")
});

#[derive(Default)]
pub struct Marks {
    /// What is listed under `secrets`.
    pub names: BTreeSet<String>,
    /// The values that the system's commands give to the variables among those.
    pub assigned: BTreeSet<String>,
    /// The names of all values. A plain secret may be a part of one, as `password` is of `db-password`.
    value_names: BTreeSet<Vec<u8>>,
    /// What commands put directly before and after a marked value, such as the `p` of `-p{pin}`.
    prefixes: BTreeSet<Vec<u8>>,
    suffixes: BTreeSet<Vec<u8>>,
}

/// Whether the value is in other words and ids by chance.
pub fn is_plain(value: &str) -> bool {
    let consists_of = |kind: fn(&u8) -> bool| value.as_bytes().iter().all(kind);
    value.len() == 1
        || (value.len() < UNIQUE_LETTERS && consists_of(u8::is_ascii_lowercase))
        || (value.len() < UNIQUE_DIGITS && consists_of(u8::is_ascii_hexdigit))
}

/// The lines of a secret that are secrets themselves, since a log may show only one.
pub fn lines_of(secret: &str) -> impl Iterator<Item = &str> {
    let is_markup = |line: &str| line.starts_with(['#', '[']) || line.starts_with("-----");
    let lines = secret.lines().map(str::trim);
    lines.filter(move |line| line.len() >= LINE_BYTES_MIN && !is_markup(line))
}

/// What a program reads from a secret file: the whole of a single line, the password of each line of `.pgpass`, and
/// each word that follows a secret's name.
pub fn values_in<'a>(file: &'a str, is_name: &dyn Fn(&str) -> bool) -> Vec<&'a str> {
    let unquoted = |word: &'a str| word.trim_matches(['"', '\'', ' ', '\t', ',', ';']);
    let mut values = Vec::from_iter(lines_of(file));
    let file = file.trim();
    if !file.contains('\n') {
        values.push(file);
        values.extend(file.split_once([':', '=']).map(|(_, rest)| unquoted(rest)));
    }
    for line in file.lines().filter(|line| !line.starts_with('#')) {
        values.extend(line.splitn(PGPASS_FIELDS, ':').nth(PGPASS_FIELDS - 1));
        let words = line.split([' ', '\t', ':', '=']).map(unquoted);
        let words = Vec::from_iter(words.filter(|word| !word.is_empty()));
        let named = words.windows(2).filter(|pair| is_name(pair[0]));
        values.extend(named.map(|pair| pair[1]));
        let assigned = line.split_once([':', '=']);
        let assigned = assigned.filter(|(name, _)| is_name(unquoted(name)));
        values.extend(assigned.map(|(_, value)| unquoted(value)));
    }
    // The padding of base64 looks like the value of an assignment.
    values.retain(|value| !value.trim_matches('=').is_empty());
    values
}

/// The secrets in a file that `docker login` or `podman login` has written. `None` for any other file.
pub fn registry_logins(file: &[u8]) -> Option<Vec<String>> {
    let file: serde_json::Value = serde_json::from_slice(file).ok()?;
    let mut values = Vec::new();
    for login in file["auths"].as_object()?.values() {
        let fields = ["auth", "password", "identitytoken", "registrytoken"];
        values.extend(
            fields
                .iter()
                .filter_map(|field| login[field].as_str())
                .map(str::to_owned),
        );
        let pair = STANDARD.decode(login["auth"].as_str().unwrap_or_default());
        let pair = String::from_utf8(pair.unwrap_or_default()).unwrap_or_default();
        values.extend(
            pair.split_once(':')
                .map(|(_, password)| password.to_owned()),
        );
    }
    Some(values)
}

impl Marks {
    /// Reads `system.yaml`, and `meta.json`, which alone names a built-in system.
    pub fn of(files: &[(&Path, &[u8])]) -> Self {
        let mut marks = Self::default();
        for (name, bytes) in files {
            if *name == Path::new("system.yaml") {
                marks.add_system(&text::decode(bytes).unwrap_or_default());
            } else if *name == Path::new("meta.json")
                && let Ok(meta) = serde_json::from_slice::<serde_json::Value>(bytes)
                && let Some(loaded) = from_file::of_config(&meta["config"])
            {
                marks.add_system(loaded.definition.document.text());
            }
        }
        marks
    }

    /// The file need not be valid: the error about it is published too.
    fn add_system(&mut self, text: &str) {
        let file = parse_yaml(text).unwrap_or_default();
        let listed = file["secrets"].as_sequence().into_iter().flatten();
        self.names
            .extend(listed.filter_map(Value::as_str).map(str::to_owned));
        let options = file["options"].as_mapping().into_iter().flatten();
        let options = options.filter_map(|(name, _)| name.as_str());
        self.value_names.extend(options.map(Vec::from));
        for reference in REFERENCE.captures_iter(text.as_bytes()) {
            let (_, [prefix, name, suffix]) = reference.extract();
            self.value_names.insert(name.to_vec());
            if self.names.iter().any(|marked| marked.as_bytes() == name) {
                self.prefixes.insert(prefix.to_vec());
                self.suffixes.insert(suffix.to_vec());
            }
        }
        for assignment in ASSIGNMENT.captures_iter(text.as_bytes()) {
            let (_, parts) = assignment.extract();
            let [name, value] = parts.map(String::from_utf8_lossy);
            if self.names.contains(&*name) {
                self.assigned.insert(value.into_owned());
            }
        }
        self.prefixes.remove(&Vec::new());
        self.suffixes.remove(&Vec::new());
    }

    /// Whether one of the system's `files` is secret as a whole.
    pub fn covers_file(&self, path: &Path, is_name: &dyn Fn(&str) -> bool) -> bool {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let extension = super::extension(path);
        self.names.iter().any(|marked| path.starts_with(marked))
            || USUAL_FILES.contains(&&*name)
            || USUAL_EXTENSIONS.contains(&extension)
            || is_name(name.trim_end_matches(".txt"))
    }

    /// Whether the plain value at this place of the text is the secret, and not a part of another word.
    pub fn is_word_at(&self, text: &[u8], place: &Range<usize>) -> bool {
        let (before, after) = (&text[..place.start], &text[place.end..]);
        let starts_word = !before.last().is_some_and(u8::is_ascii_alphanumeric)
            || ESCAPE.is_match(&before[before.len().saturating_sub(ESCAPE_BYTES)..])
            || self.prefixes.iter().any(|prefix| before.ends_with(prefix));
        let ends_word = !after.first().is_some_and(u8::is_ascii_alphanumeric)
            || self.suffixes.iter().any(|suffix| after.starts_with(suffix));
        starts_word && ends_word && !self.is_in_value_name(text, place)
    }

    fn is_in_value_name(&self, text: &[u8], place: &Range<usize>) -> bool {
        let is_of_name = |byte: &&u8| byte.is_ascii_alphanumeric() || **byte == b'-';
        let before = text[..place.start].iter().rev().take_while(is_of_name);
        let after = text[place.end..].iter().take_while(is_of_name);
        let word = &text[place.start - before.count()..place.end + after.count()];
        self.value_names.contains(word)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_values_of_the_usual_files_are_found() {
        let is_name = |word: &str| word.to_lowercase().ends_with("password");
        for (file, secret, public) in [
            ("k9\n", "k9", ""),
            ("db:5432:*:me:k9\ndb:5433:*:me:x\n", "k9", "me"),
            ("machine db\nlogin me password k9\n", "k9", "me"),
            ("[client]\nuser=me\npassword = \"k 9\"\n", "k 9", "[client]"),
            ("PIN=k9", "k9", "PIN"),
            ("azk=\n", "azk=", "="),
        ] {
            let values = values_in(file, &is_name);
            assert!(values.contains(&secret), "{file}: {values:?}");
            assert!(!values.contains(&public), "{file}: {values:?}");
        }
    }
}
