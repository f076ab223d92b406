//! Learns the secrets of a run from its configuration and its history, and makes the patterns that find them.

use std::{collections::BTreeSet, path::Path};

use harness_core::order::OrderBy;
use harness_run::collect::CAPTURED;
use regex::bytes::{Regex, RegexBuilder};

use super::{
    FieldContext, HISTORY, NO_VALUE, PLACEHOLDER, Secrets,
    answers::{self, AnsweredSecrets},
    encoded::EncodedSecrets,
    marks::{self, Marks},
    syntax::FileSyntax,
    values::{self, ValueSet},
};
use crate::failure::Failure;

/// The end of a secret's name. A bare `key` is a path or a register, and a `host_key` is public.
pub(super) const NAME: &str = r"(?i:password|passwd|passphrase|[._-](?:pass|pwd?)|requirepass|masterauth|rediscli_auth|cookie|secret|token|credentials?|(?:api|private|secret|access|auth|client|encryption|shared)[._-]?key)";
/// Shorter values that are not marked are removed only by name.
const WORD_BYTES_MIN: usize = 3;
/// From this length, a value that is not just lower-case letters cannot be mistaken for data.
const DISTINCT_BYTES_MIN: usize = 8;
/// From this length, a captured word may be a token, whatever its name is.
pub(super) const TOKEN_BYTES_MIN: usize = 12;
/// The values of a variable such as `ALLOW_EMPTY_PASSWORD`, which is a switch and no secret.
const SWITCHES: [&str; 8] = ["0", "1", "no", "yes", "off", "on", "false", "true"];
/// A long run captures thousands of tokens.
const WORDS_PATTERN_BYTES: usize = 256 << 20;

/// What was removed from the configuration.
#[derive(Default)]
pub(super) struct Found {
    /// The values that were recognized by name or by form.
    pub values: BTreeSet<String>,
    pub marked: BTreeSet<String>,
    /// The options and files that a replay lacks now.
    pub inputs: BTreeSet<String>,
}

impl Found {
    pub fn add(&mut self, value: &str, is_marked: bool) {
        if ["", NO_VALUE, PLACEHOLDER].contains(&value) {
            return;
        }
        // Keys are found by their form.
        let whole = Some(value).filter(|value| !value.contains("-----BEGIN"));
        self.values.extend(whole.map(str::to_owned));
        if is_marked {
            let parts = whole.into_iter().chain(marks::lines_of(value));
            self.marked.extend(parts.map(str::to_owned));
        }
    }
}

/// Matches the whole name of a secret.
pub(super) fn whole_name_pattern() -> String {
    format!(r"(?-u)^(?:[\w.-]*{NAME}|pass|pw)$")
}

pub(super) fn is_switch(value: &str) -> bool {
    SWITCHES.contains(&value.to_lowercase().as_str())
}

/// Matches any of the texts, the longest first.
fn any_of(mut texts: Vec<String>) -> Option<String> {
    texts.order_by_key(|text| std::cmp::Reverse(text.len()));
    let escaped: Vec<_> = texts.iter().map(|text| regex::escape(text)).collect();
    (!escaped.is_empty()).then(|| escaped.join("|"))
}

pub(super) fn could_be_a_word(value: &str) -> bool {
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

/// The forms by which a secret is recognized in any text.
fn forms() -> Result<Vec<Regex>, regex::Error> {
    let assigned = [
        &format!(r#"{NAME}\\*["']?[ \t]*[:=][ \t]*|(?:--[\w.-]*|[._]){NAME}[ \t]+"#),
        r"\b(?:requirepass|masterauth|IDENTIFIED BY|WITH PASSWORD|sshpass -p)[ \t]+",
        r"\brabbitmqctl (?:[^\n;|&]* )?(?:add_user|change_password) \S+[ \t]+",
        // A rule of Redis's ACL.
        r"(?i:user) \S+ on >",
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
            r"(?P<before>Bearer |Authorization: (?:Basic|Token) )[\w.+/=~-]{8,}".to_owned(),
        format!(r"(?P<before><[\w.-]*{NAME}>)[^<\n]+(?P<after></)"),
            format!(r#"(?P<before>{user_flag}(?:\\*["']{user}|{user}\\*["']))[^"'\\\n]+"#),
            format!(r#"(?P<before>{user_flag}{user})[^\s"'\\/][^\s"'\\]*"#),
            format!(r#"(?P<before>{assigned}\\+")[^"\n]*?[^"\\\n](?P<after>\\+")"#),
            format!(r#"(?P<before>{assigned}")(?:[^"\\\n]|\\.)+"#),
            format!(r"(?P<before>{assigned}')[^'\n]+"),
            format!(r#"(?P<before>{assigned})[^\s"'\\,&{{}}\[\]|>=][^\s"'\\,&}}\]]*"#),
        ];
    let compile = |pattern: &String| Regex::new(&format!("(?-u){pattern}"));
    patterns.iter().map(compile).collect()
}

impl Secrets {
    /// Learns the secret values from the configuration and the history among `files`, which are named as in a run's
    /// folder, and from the variables of this process.
    pub fn find<'a>(
        files: impl Iterator<Item = (&'a Path, &'a [u8])>,
        further: &[String],
    ) -> Result<Self, Failure> {
        let files: Vec<_> = files.collect();
        let histories = files.iter().filter(|(name, _)| *name == Path::new(HISTORY));
        let answered = histories.flat_map(|(_, lines)| answers::in_history(lines));
        Self::find_with_answered(&files, &answered.collect(), further)
    }

    /// As [`Self::find`], if the secrets of the product's answers are known already.
    pub(super) fn find_with_answered(
        files: &[(&Path, &[u8])],
        answered: &BTreeSet<String>,
        further: &[String],
    ) -> Result<Self, Failure> {
        Self::learn(files, answered, further)
            .map_err(|error| Failure::because("the secrets cannot be searched for", &error))
    }

    fn learn(
        files: &[(&Path, &[u8])],
        answered: &BTreeSet<String>,
        further: &[String],
    ) -> Result<Self, regex::Error> {
        let mut secrets = Self::without_values(Marks::of(files))?;
        let (mut found, mut tokens) = (Found::default(), Vec::new());
        for (name, bytes) in files {
            let context = FieldContext::of_file(name);
            if *name == Path::new(CAPTURED) {
                let captured: Vec<(String, String)> =
                    serde_json::from_slice(bytes).unwrap_or_default();
                for (name, value) in captured {
                    if name.contains(char::is_uppercase) {
                        secrets.learn_variable(&name, &value, &mut found);
                    } else if secrets.is_option(&name) {
                        found.add(&value, secrets.marks.names.contains(&name));
                    } else if could_be_a_token(&value) {
                        tokens.push(value);
                    }
                }
            } else if context.configuration && !context.prose {
                secrets.redact(name, bytes, &mut found);
            }
        }
        for value in &secrets.marks.assigned {
            found.add(value, true);
        }
        for value in answered {
            found.add(value, false);
        }
        secrets.answered = AnsweredSecrets::new(answered)?;
        for (name, value) in std::env::vars_os() {
            let (name, value) = (name.to_string_lossy(), value.to_string_lossy());
            // Such a variable as `GOOGLE_APPLICATION_CREDENTIALS` names the file that has the secret.
            let is_path = value.starts_with('/') && Path::new(&*value).exists();
            if secrets.is_option(&name) && !is_path {
                secrets.learn_variable(&name, &value, &mut found);
            }
        }
        let (mut words, distinct): (Vec<_>, Vec<_>) = found
            .values
            .into_iter()
            .partition(|value| could_be_a_word(value));
        let (plain, mut marked): (Vec<_>, Vec<_>) = found
            .marked
            .iter()
            .cloned()
            .partition(|value| marks::is_plain(value));
        marked.extend(
            found
                .marked
                .iter()
                .flat_map(|value| values::in_base64(value)),
        );
        secrets.values = ValueSet::new(distinct.iter().chain(further).chain(&marked))?;
        secrets.marked = ValueSet::new(&marked)?;
        secrets.marked_words = ValueSet::new(&plain)?;
        secrets.removed_inputs = found.inputs;
        let spelled = words.iter().flat_map(|word| values::spellings(word));
        if let Some(words) = any_of(spelled.collect()) {
            let pattern = format!(r"(?P<before>(?-u:{NAME})=)(?:{words})(?-u:\b{{end-half}})");
            secrets.assigned_words = Some(Regex::new(&pattern)?);
        }
        words.retain(|word| word.len() >= WORD_BYTES_MIN);
        if let Some(words) = any_of([words, tokens].concat()) {
            let pattern = format!(r"(?-u:\b{{start-half}})(?:{words})(?-u:\b{{end-half}})");
            let mut builder = RegexBuilder::new(&pattern);
            secrets.words = Some(builder.size_limit(WORDS_PATTERN_BYTES).build()?);
        }
        Ok(secrets)
    }

    /// Its value is secret by its name or its mark, or may hold a secret, as an address with a password does.
    fn learn_variable(&self, name: &str, value: &str, found: &mut Found) {
        if self.marks.names.contains(name) {
            found.add(value, true);
        } else if self.is_option(name) && !is_switch(value) {
            found.add(value, false);
        } else {
            self.redact_as(value.as_bytes(), false, FileSyntax::Template, found);
        }
    }

    /// Recognizes secrets only by name, mark and form.
    fn without_values(marks: Marks) -> Result<Self, regex::Error> {
        Ok(Self {
            name: Regex::new(&whole_name_pattern())?,
            marks,
            forms: forms()?,
            directive: Regex::new(&format!(
                r#"(?m-u)(?P<before>^[ \t]*[\w.-]*{NAME}[ \t]+"?)[^\s"=:{{]+(?P<after>"?[ \t]*$)"#
            ))?,
            encoded: EncodedSecrets::new()?,
            values: ValueSet::default(),
            marked: ValueSet::default(),
            marked_words: ValueSet::default(),
            assigned_words: None,
            words: None,
            answered: AnsweredSecrets::default(),
            removed_inputs: BTreeSet::new(),
        })
    }
}
