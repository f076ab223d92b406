//! Targets: which nodes a fault is injected into, by role (`leader`, `minority`) or by name. Pure.
//!
//! `majority` and `minority` count voters, because a quorum is made of voters: where three of five
//! nodes vote, two nodes are a majority.

mod alias;
pub mod cut;
pub mod resolve;

use std::fmt;

pub use alias::NodeAlias;

/// The targets that a fault accepts, and how it interprets them. Node names are always accepted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Targets {
    /// The selected nodes are affected. The list must have `random` first, and `one`.
    Nodes(&'static [Target]),
    /// The selected nodes form one side of a cut; or the target is a shape, such as a ring.
    Sides,
    /// One voter that is not the leader.
    Successor,
}

impl Targets {
    pub const ANY_NODES: Self = Self::Nodes(&NODE_WORDS);

    /// The targets that have a keyword. Plans depend on their order.
    #[must_use]
    pub fn words(self) -> &'static [Target] {
        match self {
            Self::Nodes(words) => words,
            Self::Sides => &PARTITION_WORDS,
            Self::Successor => &SUCCESSOR_WORDS,
        }
    }

    #[must_use]
    pub fn accepts(self, target: &Target) -> bool {
        match target {
            Target::Nodes(Selector::List(_)) => true,
            Target::Groups(_) | Target::Mute(_) | Target::Deaf(_) => self == Self::Sides,
            word => self.words().contains(word),
        }
    }
}

/// The set that a majority or minority is taken from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Count {
    /// Nodes that have a vote when the fault is injected.
    Voters,
    /// All nodes of the lab.
    Nodes,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Selector {
    One,
    /// The largest minority.
    Minority(Count),
    /// The smallest majority.
    Majority(Count),
    /// The largest set of less than a third of the nodes, but at least one node.
    MinorityThird,
    /// The node that leads when the fault is injected.
    Leader,
    All,
    /// The subject of the trigger, such as the joining node.
    Subject,
    /// A member without an active fault.
    Other,
    /// These, by name. A single name may be a [`NodeAlias`].
    List(Vec<String>),
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Target {
    /// A different target for each fault, drawn from the seed. Scheduling replaces it with the drawn one.
    Random,
    /// These nodes; for a partition, these against all others.
    Nodes(Selector),
    /// The others drop packets from these nodes.
    Mute(Selector),
    /// These nodes drop packets from the others.
    Deaf(Selector),
    /// Two groups of nodes that differ in size by one at most.
    Halves,
    /// Each node reaches a different majority.
    MajoritiesRing,
    /// Two halves, and one node that sees both.
    Bridge,
    /// At least two groups by name. Nodes in no group are unaffected.
    Groups(Vec<Vec<String>>),
}

/// The smallest lab in which `minority-third` selects two nodes.
const THIRD_IS_TWO_NODES: usize = 7;

/// The words that name a target of a partition.
const PARTITION_WORDS: [Target; 17] = [
    Target::Random,
    Target::Nodes(Selector::One),
    Target::Halves,
    Target::Nodes(Selector::Majority(Count::Voters)),
    Target::Nodes(Selector::Minority(Count::Voters)),
    Target::Nodes(Selector::Majority(Count::Nodes)),
    Target::Nodes(Selector::Minority(Count::Nodes)),
    Target::MajoritiesRing,
    Target::Bridge,
    Target::Nodes(Selector::Leader),
    Target::Nodes(Selector::MinorityThird),
    Target::Nodes(Selector::Subject),
    Target::Nodes(Selector::Other),
    Target::Mute(Selector::One),
    Target::Mute(Selector::Leader),
    Target::Deaf(Selector::One),
    Target::Deaf(Selector::Leader),
];

/// The words that name a target of a fault on nodes.
const NODE_WORDS: [Target; 11] = [
    Target::Random,
    Target::Nodes(Selector::One),
    Target::Nodes(Selector::Minority(Count::Voters)),
    Target::Nodes(Selector::Majority(Count::Voters)),
    Target::Nodes(Selector::Minority(Count::Nodes)),
    Target::Nodes(Selector::Majority(Count::Nodes)),
    Target::Nodes(Selector::MinorityThird),
    Target::Nodes(Selector::Leader),
    Target::Nodes(Selector::All),
    Target::Nodes(Selector::Subject),
    Target::Nodes(Selector::Other),
];

const SUCCESSOR_WORDS: [Target; 2] = [Target::Random, Target::Nodes(Selector::One)];

impl Target {
    /// The targets that `random` draws from. It leaves out `nodes:…`, `subject`, `other`, one-way cuts,
    /// and `minority-third` where that equals `one`.
    pub fn mix(targets: Targets, nodes: usize) -> Vec<Self> {
        let drawn = |target: &&Self| match target {
            Self::Random
            | Self::Mute(_)
            | Self::Deaf(_)
            | Self::Nodes(
                Selector::Majority(Count::Nodes)
                | Selector::Minority(Count::Nodes)
                | Selector::Subject
                | Selector::Other,
            ) => false,
            Self::Nodes(Selector::MinorityThird) => nodes >= THIRD_IS_TWO_NODES,
            target => target.least_nodes(targets) <= nodes,
        };
        targets.words().iter().filter(drawn).cloned().collect()
    }

    /// The minimum number of nodes that the target needs.
    pub fn least_nodes(&self, targets: Targets) -> usize {
        match self {
            Self::MajoritiesRing => 3,
            Self::Bridge => 3,
            _ if matches!(
                self.selector(),
                Some(Selector::Minority(_) | Selector::Majority(_))
            ) =>
            {
                3
            }
            _ if targets == Targets::Sides => 2,
            _ => 1,
        }
    }

    pub fn needs_leader(&self) -> bool {
        self.selector() == Some(&Selector::Leader)
    }

    /// Whether it can select this node: false only if it lists other nodes by name.
    pub fn may_select(&self, node: &str) -> bool {
        match self.selector() {
            Some(Selector::List(names)) => {
                self.may_be_alias() || names.iter().any(|name| name == node)
            }
            _ => true,
        }
    }

    /// `None` for `random` and for topologies.
    pub fn selector(&self) -> Option<&Selector> {
        match self {
            Self::Nodes(selector) | Self::Mute(selector) | Self::Deaf(selector) => Some(selector),
            Self::Random | Self::Halves | Self::MajoritiesRing | Self::Bridge | Self::Groups(_) => {
                None
            }
        }
    }

    pub fn needs_voters(&self) -> bool {
        matches!(self, Self::MajoritiesRing | Self::Bridge)
            || matches!(
                self.selector(),
                Some(
                    Selector::Minority(Count::Voters)
                        | Selector::Majority(Count::Voters)
                        | Selector::Leader
                )
            )
    }

    /// A one-line description for help.
    pub fn meaning(&self, targets: Targets) -> &'static str {
        if let (Targets::Successor, Self::Nodes(selector)) = (targets, self) {
            return selector.meaning_as_successor();
        }
        match (self, targets == Targets::Sides) {
            (Self::Random, true) => {
                "a different topology for each fault, drawn from the seed; each is used once before any repeats"
            }
            (Self::Random, false) => {
                "a different target for each fault, drawn from the seed; each is used once before any repeats"
            }
            (Self::Mute(Selector::Leader), _) => {
                "packets from the current leader are dropped; it still receives"
            }
            (Self::Mute(_), _) => {
                "packets from these nodes are dropped; they still receive (by name: mute:n1+n2)"
            }
            (Self::Deaf(Selector::Leader), _) => {
                "packets to the current leader are dropped; it can still send"
            }
            (Self::Deaf(_), _) => {
                "packets to these nodes are dropped; they can still send (by name: deaf:n1+n2)"
            }
            (Self::Halves, _) => "two groups of nodes that differ in size by one at most",
            (Self::MajoritiesRing, _) => {
                "a ring in which every node reaches a different majority; voters are adjacent, so each of three or five voters also reaches a majority of the voters"
            }
            (Self::Bridge, _) => {
                "two separated groups, and one voter that reaches both; the other voters are split between them"
            }
            (Self::Groups(_), _) => {
                "these groups are separated from each other; unlisted nodes reach all nodes"
            }
            (Self::Nodes(selector), true) => selector.meaning_as_side(),
            (Self::Nodes(selector), false) => selector.meaning_as_nodes(),
        }
    }
}

impl Selector {
    fn meaning_as_successor(&self) -> &'static str {
        match self {
            Self::List(_) => "the first of these nodes that is a voter and not the leader",
            _ => "a voter other than the leader, drawn from the seed",
        }
    }

    fn meaning_as_side(&self) -> &'static str {
        match self {
            Self::One => "one node, drawn from the seed, against all others",
            Self::Minority(Count::Voters) => {
                "the largest minority of the voters, against all others"
            }
            Self::Majority(Count::Voters) => {
                "the smallest majority of the voters, against all others; the side with the quorum may have fewer nodes"
            }
            Self::Minority(Count::Nodes) => {
                "the largest minority of all nodes, voters or not, against all others"
            }
            Self::Majority(Count::Nodes) => {
                "the smallest majority of all nodes, voters or not, against all others"
            }
            Self::MinorityThird => {
                "just under a third of the nodes (at least one), against all others"
            }
            Self::Leader => {
                "the current leader against all others; a voter, with a note, if no leader is known"
            }
            Self::All => "leaves no node for the other side",
            Self::Subject => "the subject of the trigger (see @), against all others",
            Self::Other => {
                "a member without an active fault, drawn from the seed, against all others"
            }
            Self::List(_) => "these nodes against all others",
        }
    }

    fn meaning_as_nodes(&self) -> &'static str {
        match self {
            Self::One => "one node, drawn from the seed",
            Self::Minority(Count::Voters) => "the largest minority of the voters",
            Self::Majority(Count::Voters) => "the smallest majority of the voters",
            Self::Minority(Count::Nodes) => "the largest minority of all nodes, voters or not",
            Self::Majority(Count::Nodes) => "the smallest majority of all nodes, voters or not",
            Self::MinorityThird => "just under a third of the nodes, at least one",
            Self::Leader => "the current leader; a voter, with a note, if no leader is known",
            Self::All => "every node, at once",
            Self::Subject => "the subject of the trigger (see @), such as the joining node",
            Self::Other => "a member without an active fault, drawn from the seed",
            Self::List(_) => "these nodes",
        }
    }
}

impl fmt::Display for Target {
    /// As on the command line.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Random => f.write_str("random"),
            Self::Mute(selector) => write!(f, "mute:{selector}"),
            Self::Deaf(selector) => write!(f, "deaf:{selector}"),
            Self::Halves => f.write_str("halves"),
            Self::MajoritiesRing => f.write_str("majorities-ring"),
            Self::Bridge => f.write_str("bridge"),
            Self::Groups(groups) => {
                let sides: Vec<_> = groups.iter().map(|group| group.join("+")).collect();
                f.write_str(&sides.join("|"))
            }
            Self::Nodes(selector) => selector.fmt(f),
        }
    }
}

impl fmt::Display for Selector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::One => "one",
            Self::Minority(Count::Voters) => "minority",
            Self::Majority(Count::Voters) => "majority",
            Self::Minority(Count::Nodes) => "nodes:minority",
            Self::Majority(Count::Nodes) => "nodes:majority",
            Self::MinorityThird => "minority-third",
            Self::Leader => "leader",
            Self::All => "all",
            Self::Subject => "subject",
            Self::Other => "other",
            Self::List(names) => return f.write_str(&names.join("+")),
        })
    }
}
