//! What only looks like a secret in the files that a replay executes: `--token {token}`, `TOKEN=$(cat file)`,
//! `token = reply.text`, or the pattern that captures one.

use std::{path::Path, sync::LazyLock};

use regex::bytes::Regex;

/// Fields of system files and scenarios that hold regular expressions.
const PATTERN_FIELDS: &str = "capture done retry until refused pattern no-answer crashes expected-exit crash-points log matches";

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum FileSyntax {
    /// Every text is literal.
    Data,
    /// A configuration file with values in braces.
    Template,
    /// Shell commands with values in braces.
    Shell,
    /// A program, in which only quoted text is literal.
    Code,
    Pattern,
}

impl FileSyntax {
    pub fn of_file(name: &Path) -> Self {
        if matches!(name.to_str(), Some("system.yaml" | "scenario.yaml")) {
            return Self::Shell;
        }
        if name == Path::new("known.yaml") {
            return Self::Pattern;
        }
        match name.extension().and_then(|end| end.to_str()) {
            _ if !name.starts_with("system") => Self::Data,
            None | Some("sh" | "bash") => Self::Shell,
            Some("py" | "js" | "rb" | "pl" | "lua" | "go") => Self::Code,
            Some(_) => Self::Template,
        }
    }

    pub fn of_field(self, field: &str) -> Self {
        match field {
            _ if self != Self::Shell => self,
            "options" | "constants" => Self::Data,
            "config" => Self::Template,
            _ if PATTERN_FIELDS.split(' ').any(|name| name == field) => Self::Pattern,
            _ => self,
        }
    }

    /// Whether `value`, which follows `before`, is a secret itself and not the way to get one.
    pub fn is_literal(self, before: &[u8], value: &[u8]) -> bool {
        // A value without quotes ends before a closing brace.
        static BRACES: LazyLock<Regex> =
            LazyLock::new(|| Regex::new(r"\{[a-z][a-z0-9-]*(\}|$)").expect("a fixed pattern"));
        let starts_with = |bytes: &[u8]| value.first().is_some_and(|first| bytes.contains(first));
        match self {
            Self::Data => true,
            Self::Pattern => false,
            _ if BRACES.is_match(value) => false,
            Self::Template => true,
            Self::Shell => before.ends_with(b"'") || !starts_with(b"$`"),
            Self::Code => {
                let is_assigned = matches!(before.trim_ascii_end().last(), Some(b'=' | b':'));
                let is_in_string =
                    before.starts_with(b"://") || before.trim_ascii().starts_with(b"-");
                (!is_assigned || is_in_string) && !starts_with(b" +,)%{")
            }
        }
    }
}
