//! The members of a run as the page names them.

use harness_core::membership::roster;

use crate::text;

/// Longest name that is shown, in characters.
const NAME_CHARS: usize = 40;

/// A member: an index in [`MemberNames::members`].
pub type Id = roster::Id;

/// A node of the lab, or a member that a view or an operation names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberName {
    /// As shown: clipped, and on one line.
    pub name: String,
    /// As recorded in the run.
    pub exact: String,
}

/// All members, by id.
#[derive(Clone, Debug, Default)]
pub struct MemberNames {
    /// Nodes of the lab first, in their order.
    pub members: Vec<MemberName>,
}

impl MemberNames {
    pub(super) fn new(roster: &roster::Roster) -> Self {
        let person = |id| MemberName {
            name: text::clip(roster.name(id), NAME_CHARS),
            exact: roster.name(id).to_owned(),
        };
        Self {
            members: roster.ids().map(person).collect(),
        }
    }

    /// The member with the longest name that occurs in `text` as a whole word.
    pub fn named_in(&self, text: &str) -> Option<Id> {
        let stands = |name: &str| {
            text.match_indices(name).any(|(at, _)| {
                let edge = |character: Option<char>| {
                    character.is_none_or(|character| !is_of_name(character))
                };
                let after = &text[at + name.len()..];
                // A full stop ends a sentence, or joins a host name's parts.
                let dotted = after
                    .strip_prefix('.')
                    .is_some_and(|rest| rest.starts_with(is_of_name));
                edge(text[..at].chars().next_back()) && edge(after.chars().next()) && !dotted
            })
        };
        (0..self.members.len())
            .filter(|id| {
                let person = &self.members[*id];
                !person.exact.is_empty() && (stands(&person.exact) || stands(&person.name))
            })
            .max_by_key(|id| self.members[*id].exact.len())
    }
}

fn is_of_name(character: char) -> bool {
    character.is_alphanumeric() || matches!(character, '-' | '_')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_in_a_text_is_a_word_of_its_own() {
        let nodes = ["n1", "n11", "n1-b", "n4"].map(|name| (name, ""));
        let roster = MemberNames::new(&roster::Roster::new(nodes, [], &[]));
        let exact = |text| {
            let id = roster.named_in(text)?;
            Some(roster.members[id].exact.as_str())
        };
        for (text, name) in [
            ("n11 is stuck half joined.", Some("n11")),
            ("The name n4 is taken.", Some("n4")),
            ("The join of n1-b took effect only partly.", Some("n1-b")),
            ("It was n1.", Some("n1")),
            ("n1.example is another host", None),
            ("Nobody", None),
        ] {
            assert_eq!(exact(text), name, "{text}");
        }
    }
}
