//! Words that stand for one node, such as `follower` or `joiner`.
//!
//! An alias is written where the name of a node can be, and a [`Target`] holds it as a name. If the lab has a node of
//! that name, the word means that node.

use std::fmt;

use harness_core::membership::{JOIN, REMOVE};

use super::{Selector, Target, Targets};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum NodeAlias {
    Follower,
    First,
    Joiner,
    Removed,
    Issuer,
}

impl NodeAlias {
    pub const ALL: &[Self] = &[
        Self::Follower,
        Self::First,
        Self::Joiner,
        Self::Removed,
        Self::Issuer,
    ];

    /// As on the command line.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Follower => "follower",
            Self::First => "first",
            Self::Joiner => "joiner",
            Self::Removed => "removed",
            Self::Issuer => "issuer",
        }
    }

    /// A one-line description for help.
    pub fn meaning(self) -> &'static str {
        match self {
            Self::Follower => "one voter that is not the leader",
            Self::First => "the first member in the order of the lab, which forms a new cluster",
            Self::Joiner => "the node that joins, with the trigger @join or with --only join",
            Self::Removed => {
                "the member that is removed, with the trigger @remove or with --only remove"
            }
            Self::Issuer => {
                "the member that issues the joiner's token, with --only join:NODE or in a sweep of a join"
            }
        }
    }

    /// The operation in which the node takes part. `None` if the alias has a meaning at any time.
    pub fn operation(self) -> Option<&'static str> {
        match self {
            Self::Follower | Self::First => None,
            Self::Joiner | Self::Issuer => Some(JOIN),
            Self::Removed => Some(REMOVE),
        }
    }
}

impl fmt::Display for NodeAlias {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl Targets {
    /// The aliases that help offers: those of an operation only where `subject` is a target too.
    pub fn aliases(self) -> impl Iterator<Item = NodeAlias> {
        let has_subject = self.accepts(&Target::Nodes(Selector::Subject));
        let aliases = NodeAlias::ALL.iter().copied();
        aliases.filter(move |alias| has_subject || alias.operation().is_none())
    }
}

impl Selector {
    /// One node by its name or by an alias.
    pub fn named(name: &str) -> Self {
        Self::List(vec![name.to_owned()])
    }
}

impl Target {
    /// The name or alias, if the target is one node that is given so.
    pub fn single_name(&self) -> Option<&str> {
        match self.selector()? {
            Selector::List(names) if names.len() == 1 => Some(&names[0]),
            _ => None,
        }
    }

    /// The alias that the target is in a lab with these nodes.
    pub fn alias(&self, nodes: &[impl AsRef<str>]) -> Option<NodeAlias> {
        let name = self.single_name()?;
        if nodes.iter().any(|node| node.as_ref() == name) {
            return None;
        }
        let mut aliases = NodeAlias::ALL.iter().copied();
        aliases.find(|alias| alias.as_str() == name)
    }

    /// Whether the target is an alias, unless the lab has a node of that name.
    pub(crate) fn may_be_alias(&self) -> bool {
        self.alias(&[] as &[&str]).is_some()
    }

    /// The same target with other nodes. A one-way cut keeps its direction.
    #[must_use]
    pub fn with_selector(&self, selector: Selector) -> Self {
        match self {
            Self::Mute(_) => Self::Mute(selector),
            Self::Deaf(_) => Self::Deaf(selector),
            _ => Self::Nodes(selector),
        }
    }
}
