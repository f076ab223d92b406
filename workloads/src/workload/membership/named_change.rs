//! Parses `--only`, for `run`, `sweep`, `trace` and `explore`.
//!
//! ```text
//! change = name [ ":" node ]
//! name   = "join" | "failed-join" | "remove" | "form" | "restart" | the name of a procedure
//! ```
//!
//! The node of a join is the member that issues the token. That of a restart, or of a procedure from a system's file, is
//! the member that it is about. The other changes take no node.

use std::{fmt, str::FromStr};

use harness_core::{
    membership::{JOIN, REMOVE},
    suggest::nearest,
    sweep::RESTART,
};

use super::{AllowedChange, FORM};
use crate::procedures::{self, ProcedureDescriptor};

/// The end of a procedure's name that may be left out, as in `move` for `move-resident`.
const OF_RESIDENT: &str = "-resident";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ChangeName {
    Join,
    Remove,
    /// A join that `--fail-by` makes fail, so that the system reverts it.
    FailedJoin,
    /// The first start of a cluster.
    Form,
    /// One member is stopped and started.
    Restart,
    /// A registered procedure, by its name.
    Procedure(&'static str),
}

impl ChangeName {
    /// Every change that this program knows.
    pub fn all() -> impl Iterator<Item = Self> {
        let plain = [
            Self::Join,
            Self::Remove,
            Self::FailedJoin,
            Self::Form,
            Self::Restart,
        ];
        plain
            .into_iter()
            .chain(procedures::all().map(|known| Self::Procedure(known.name)))
    }

    /// As on the command line.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Join => JOIN,
            Self::Remove => REMOVE,
            Self::FailedJoin => "failed-join",
            Self::Form => FORM,
            Self::Restart => RESTART,
            Self::Procedure(name) => name,
        }
    }

    /// Whether a node that is no member yet is its subject.
    pub fn is_join(self) -> bool {
        matches!(self, Self::Join | Self::FailedJoin)
    }

    /// Whether it is about one member and changes no membership. A run then writes data before it, and reads that afterwards.
    pub fn is_judged_by_data(self) -> bool {
        self == Self::Restart || self.procedure().is_some_and(ProcedureDescriptor::is_own)
    }

    pub fn procedure(self) -> Option<&'static ProcedureDescriptor> {
        match self {
            Self::Procedure(name) => procedures::named(name),
            _ => None,
        }
    }
}

impl fmt::Display for ChangeName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// A value of `--only`.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct NamedChange {
    pub name: ChangeName,
    /// The member that issues a join's token, or that a change which is judged by data is about.
    pub node: Option<String>,
}

impl NamedChange {
    /// Parses the change of a run with the workload `membership`. There, a program's own procedure takes precedence
    /// over `restart` and `failed-join`, since it may have one of those names.
    pub fn parse_for_membership(text: &str) -> Result<Self, String> {
        match procedures::named(text) {
            Some(procedure) => Ok(Self {
                name: ChangeName::Procedure(procedure.name),
                node: None,
            }),
            None => text.parse(),
        }
    }
}

impl FromStr for NamedChange {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (word, node) = match text.split_once(':') {
            Some((word, node)) => (word, Some(node.to_owned())),
            None => (text, None),
        };
        let named = |word: &str| ChangeName::all().find(|name| name.as_str() == word);
        let name = named(word).or_else(|| named(&format!("{word}{OF_RESIDENT}")));
        let name = name.ok_or_else(|| unknown_change(word))?;
        let takes_node = name.is_join() || name.is_judged_by_data();
        if node.is_some() && !takes_node {
            return Err(format!(
                "only a join, a restart and a procedure of a system's file take a node; write {name}, or choose the member in a step of a scenario"
            ));
        }
        Ok(Self { name, node })
    }
}

impl fmt::Display for NamedChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.node {
            Some(node) => write!(f, "{}:{node}", self.name),
            None => self.name.fmt(f),
        }
    }
}

fn unknown_change(word: &str) -> String {
    let names = Vec::from_iter(ChangeName::all().map(ChangeName::as_str));
    let problem = if AllowedChange::all().any(|(_, name)| name == word) {
        format!(
            "{word} is a word of --changes, which says what a run's load may do, and not one change"
        )
    } else if let Some(near) = nearest(word, names.iter().copied()) {
        format!("unknown change {word:?} (did you mean {near}?)")
    } else {
        format!("unknown change {word:?}")
    };
    format!("{problem}; there are {}", names.join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_change_reads_back() {
        let names = ChangeName::all().map(ChangeName::as_str);
        for text in names.chain(["join:n2", "failed-join:n3", "restart:n1"]) {
            assert_eq!(text.parse::<NamedChange>().unwrap().to_string(), text);
        }
    }

    #[test]
    fn a_refusal_says_what_to_write() {
        for (text, fragment) in [
            ("joni", "did you mean join?"),
            (
                "leave",
                "there are join, remove, failed-join, form, restart",
            ),
            ("remove-leader", "a word of --changes"),
            ("remove:n2", "write remove, or"),
        ] {
            let refusal = text.parse::<NamedChange>().unwrap_err();
            assert!(refusal.contains(fragment), "{text}: {refusal}");
        }
    }
}
