//! Turns a target into nodes at the moment of the injection.
//!
//! - Nothing is random here: nodes are taken in the order of the plan's permutation.
//! - Targets select among the members. A cut still puts every node on a side, members first.
//! - If no leader is known, `leader` and `follower` take the first voter. If the voters are unknown, every member
//!   counts as one. The label states each such assumption.

use thiserror::Error;

use super::{Count, NodeAlias, Selector, Target, Targets, cut::Cut};

/// The known state of the cluster at the injection. Nodes are indices into `nodes`.
#[derive(Clone, Copy, Debug)]
pub struct TargetFacts<'a> {
    pub nodes: &'a [String],
    /// `None` if no leader is known.
    pub leader: Option<usize>,
    /// `None` if they are unknown.
    pub voters: Option<&'a [usize]>,
    /// The node that the trigger was about, if any.
    pub subject: Option<usize>,
    /// The nodes that are or may be members; `None` if all are.
    pub members: Option<&'a [usize]>,
}

/// A target that was made concrete.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Resolved {
    /// For example `partition leader: n2 | n1 n3 n4 n5`, followed by any assumptions.
    pub label: String,
    /// The selected nodes; for a shape, all nodes in the cut.
    pub nodes: Vec<usize>,
    /// The pairs to separate; empty unless the targets are [`Targets::Sides`].
    pub cut: Cut,
}

/// Why a target selects no node.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum ResolveError {
    /// For example, the minority of two voters.
    #[error("{target} selects no node ({detail})")]
    NoNode { target: String, detail: String },
    /// The plan's permutation does not match the nodes.
    #[error("the plan was made for {planned} nodes, and there are {nodes}")]
    OtherNodes { planned: usize, nodes: usize },
    #[error("no node is called {0:?}")]
    NoSuchNode(String),
    /// `random` must be replaced during scheduling.
    #[error("random is drawn when the plan is made")]
    NotDrawn,
    /// A target of another kind of fault.
    #[error("{kind} cannot have the target {target}")]
    NotOffered { kind: &'static str, target: String },
}

/// Makes a target concrete. `order` is the plan's permutation of the nodes.
pub(crate) fn resolve(
    kind: &'static str,
    targets: Targets,
    target: &Target,
    order: &[u32],
    facts: &TargetFacts<'_>,
) -> Result<Resolved, ResolveError> {
    if !targets.accepts(target) {
        return Err(ResolveError::NotOffered {
            kind,
            target: target.to_string(),
        });
    }
    let situation = TargetResolver::new(kind, target, order, facts)?;
    match (targets, target) {
        (_, Target::Random) => Err(ResolveError::NotDrawn),
        (Targets::Sides, target) => situation.partition(target),
        (Targets::Successor, Target::Nodes(selector)) => situation.successor(selector),
        (_, Target::Nodes(selector)) => situation.nodes(selector),
        (_, target) => Err(ResolveError::NotOffered {
            kind,
            target: target.to_string(),
        }),
    }
}

/// The facts, with the order checked and the fallbacks applied.
struct TargetResolver<'a> {
    kind: &'a str,
    names: &'a [String],
    /// All nodes, members first.
    order: Vec<usize>,
    /// Members in the plan's order.
    members: Vec<usize>,
    /// Voters in the plan's order.
    voters: Vec<usize>,
    leader: Option<usize>,
    subject: Option<usize>,
    /// Set if the target is an alias, and not the name of a node.
    alias: Option<NodeAlias>,
    /// The assumptions made, for the label.
    notes: Vec<String>,
}

impl<'a> TargetResolver<'a> {
    fn new(
        kind: &'a str,
        target: &Target,
        order: &[u32],
        facts: &TargetFacts<'a>,
    ) -> Result<Self, ResolveError> {
        let alias = target.alias(facts.nodes);
        let count = facts.nodes.len();
        let order: Vec<usize> = order.iter().map(|at| *at as usize).collect();
        let mut sorted = order.clone();
        sorted.sort_unstable();
        if !sorted.iter().copied().eq(0..count) {
            return Err(ResolveError::OtherNodes {
                planned: order.len(),
                nodes: count,
            });
        }
        let is_member = |at: &usize| facts.members.is_none_or(|members| members.contains(at));
        let (mut members, others): (Vec<usize>, Vec<usize>) =
            order.iter().partition(|at| is_member(at));
        let order: Vec<usize> = members.iter().chain(&others).copied().collect();
        let mut notes = Vec::new();
        if members.is_empty() {
            notes.push("no member is known, all nodes counted as members".to_owned());
            members.clone_from(&order);
        }
        let known: Option<Vec<usize>> = facts.voters.map(|voters| {
            order
                .iter()
                .copied()
                .filter(|at| voters.contains(at))
                .collect()
        });
        let voters = match known {
            Some(voters) if !voters.is_empty() => voters,
            _ => {
                if target.needs_voters() || alias == Some(NodeAlias::Follower) {
                    notes.push(format!(
                        "voters unknown, all {} counted as voters",
                        if others.is_empty() {
                            "nodes"
                        } else {
                            "members"
                        }
                    ));
                }
                members.clone()
            }
        };
        let leader = facts.leader.filter(|leader| *leader < count);
        if target.needs_leader() {
            if leader.is_some() {
                // The voters matter only if no leader is known.
                notes.clear();
            } else if let Some(first) = voters.first() {
                notes.insert(0, format!("leader unknown, took {}", facts.nodes[*first]));
            }
        }
        if alias == Some(NodeAlias::Follower) && leader.is_none() {
            notes.insert(0, "leader unknown, so this node may lead".to_owned());
        }
        Ok(Self {
            alias,
            kind,
            names: facts.nodes,
            order,
            members,
            voters,
            leader,
            subject: facts.subject.filter(|subject| *subject < count),
            notes,
        })
    }

    fn select(&self, selector: &Selector) -> Result<Vec<usize>, ResolveError> {
        let first = |of: &[usize], count: usize| of.iter().copied().take(count).collect::<Vec<_>>();
        let pool = |count: Count| match count {
            Count::Voters => &self.voters,
            Count::Nodes => &self.members,
        };
        let chosen = match selector {
            // For `other`, the caller has removed the nodes with a fault from the members.
            Selector::One | Selector::Other => first(&self.members, 1),
            Selector::Minority(count) => first(pool(*count), minority(pool(*count).len())),
            Selector::Majority(count) => first(pool(*count), majority(pool(*count).len())),
            Selector::MinorityThird => first(&self.members, minority_third(self.members.len())),
            Selector::Leader => match self.leader {
                Some(leader) => vec![leader],
                None => first(&self.voters, 1),
            },
            Selector::All => self.members.clone(),
            Selector::Subject => self.subject.into_iter().collect(),
            Selector::List(names) => self.named(names)?,
        };
        if chosen.is_empty() {
            return Err(ResolveError::NoNode {
                target: selector.to_string(),
                detail: match selector {
                    Selector::Subject => "the operation is about no node of the lab".to_owned(),
                    _ => format!("{} nodes, {} voters", self.order.len(), self.voters.len()),
                },
            });
        }
        Ok(chosen)
    }

    /// The node that an alias stands for now.
    fn aliased(&self, alias: NodeAlias) -> Result<usize, ResolveError> {
        let (node, detail) = match alias {
            NodeAlias::Follower => (self.follower(), "no voter is left besides the leader"),
            NodeAlias::First => (self.members.iter().copied().min(), "there is no member"),
            NodeAlias::Joiner | NodeAlias::Removed => {
                (self.subject, "the operation is about no node of the lab")
            }
            NodeAlias::Issuer => (None, "the join does not name its issuer"),
        };
        node.ok_or_else(|| ResolveError::NoNode {
            target: alias.to_string(),
            detail: detail.to_owned(),
        })
    }

    /// A voter that is not the leader. It is the subject of the trigger only if there is no other.
    fn follower(&self) -> Option<usize> {
        let followers = self.voters.iter().copied();
        let followers = followers.filter(|at| Some(*at) != self.leader);
        followers.min_by_key(|at| Some(*at) == self.subject)
    }

    fn named(&self, names: &[String]) -> Result<Vec<usize>, ResolveError> {
        if let Some(alias) = self.alias {
            return Ok(vec![self.aliased(alias)?]);
        }
        let index = |name: &String| {
            let found = self.names.iter().position(|node| node == name);
            found.ok_or_else(|| ResolveError::NoSuchNode(name.clone()))
        };
        names.iter().map(index).collect()
    }

    /// A voter that is not the leader.
    fn successor(&self, selector: &Selector) -> Result<Resolved, ResolveError> {
        let candidates = match selector {
            Selector::List(names) => self.named(names)?,
            _ => self.voters.clone(),
        };
        let can_lead = |at: &usize| Some(*at) != self.leader && self.voters.contains(at);
        let Some(successor) = candidates.into_iter().find(can_lead) else {
            return Err(ResolveError::NoNode {
                target: selector.to_string(),
                detail: "none of them is a voter other than the leader".to_owned(),
            });
        };
        Ok(Resolved {
            label: self.label(&selector.to_string(), &self.list(&[successor])),
            nodes: vec![successor],
            cut: Cut::default(),
        })
    }

    fn nodes(&self, selector: &Selector) -> Result<Resolved, ResolveError> {
        let nodes = self.select(selector)?;
        let label = match selector {
            Selector::List(_) if self.alias.is_none() => format!("{} {selector}", self.kind),
            _ => self.label(&selector.to_string(), &self.list(&nodes)),
        };
        Ok(Resolved {
            label,
            nodes,
            cut: Cut::default(),
        })
    }

    fn partition(&self, target: &Target) -> Result<Resolved, ResolveError> {
        let (cut, nodes, shape) = match target {
            Target::Nodes(selector) => {
                let side = self.select(selector)?;
                let (cut, shape) = self.groups(&[side.clone(), self.others(&side)]);
                (cut, Some(side), shape)
            }
            Target::Mute(selector) => {
                let side = self.select(selector)?;
                let (cut, shape) = self.one_way(&side, &self.others(&side));
                (cut, Some(side), shape)
            }
            Target::Deaf(selector) => {
                let side = self.select(selector)?;
                let (cut, shape) = self.one_way(&self.others(&side), &side);
                (cut, Some(side), shape)
            }
            Target::Halves => {
                let (left, right) = self.order.split_at(self.order.len() / 2);
                let (cut, shape) = self.groups(&[left.to_vec(), right.to_vec()]);
                (cut, None, shape)
            }
            Target::Groups(groups) => {
                let groups: Result<Vec<_>, _> = groups.iter().map(|g| self.named(g)).collect();
                let (cut, shape) = self.groups(&groups?);
                (cut, None, shape)
            }
            Target::Bridge => {
                let (cut, shape) = self.bridge();
                (cut, None, shape)
            }
            Target::MajoritiesRing => {
                let (cut, shape) = self.ring();
                (cut, None, shape)
            }
            Target::Random => return Err(ResolveError::NotDrawn),
        };
        if cut.is_empty() {
            return Err(ResolveError::NoNode {
                target: target.to_string(),
                detail: format!("no pair to separate among {} nodes", self.order.len()),
            });
        }
        // A list of names is in the label as the groups themselves.
        let word = match target {
            _ if self.alias.is_some() => target.to_string(),
            Target::Groups(_) | Target::Nodes(Selector::List(_)) => String::new(),
            Target::Mute(Selector::List(_)) => "mute".to_owned(),
            Target::Deaf(Selector::List(_)) => "deaf".to_owned(),
            word => word.to_string(),
        };
        Ok(Resolved {
            label: self.label(&word, &shape),
            nodes: nodes.unwrap_or_else(|| cut.nodes()),
            cut,
        })
    }

    fn groups(&self, groups: &[Vec<usize>]) -> (Cut, String) {
        let sides: Vec<String> = groups.iter().map(|group| self.list(group)).collect();
        (Cut::between(groups), sides.join(" | "))
    }

    /// Drops the packets from `mute` to `deaf`.
    fn one_way(&self, mute: &[usize], deaf: &[usize]) -> (Cut, String) {
        let mut cut = Cut::default();
        for from in mute {
            for to in deaf {
                cut.add_deaf(*to, *from);
            }
        }
        let shape = format!("{} not heard by {}", self.list(mute), self.list(deaf));
        (cut, shape)
    }

    /// One voter is the bridge. The other nodes alternate between the sides, voters first.
    fn bridge(&self) -> (Cut, String) {
        let dealt = self.voters_first();
        let Some((middle, others)) = dealt.split_first() else {
            return (Cut::default(), String::new());
        };
        let deal = |from: usize| {
            others
                .iter()
                .copied()
                .skip(from)
                .step_by(2)
                .collect::<Vec<_>>()
        };
        let (cut, shape) = self.groups(&[deal(0), deal(1)]);
        (cut, format!("{shape}, {} sees all", self.names[*middle]))
    }

    /// Each node reaches enough neighbours to form a majority. Three nodes in a ring all reach each
    /// other, so there it is opened to a line.
    fn ring(&self) -> (Cut, String) {
        let ring = self.voters_first();
        let count = ring.len();
        let mut cut = Cut::default();
        if count == 3 {
            cut.add(ring[0], ring[2]);
            return (cut, format!("{} (the ends are cut)", self.chain(&ring)));
        }
        let neighbours = majority(count) - 1;
        // An odd number of neighbours includes the opposite node. If the ring has none, round up to an even
        // number.
        let across = !neighbours.is_multiple_of(2) && count.is_multiple_of(2);
        let reach = if across {
            neighbours / 2
        } else {
            neighbours.div_ceil(2)
        };
        for a in 0..count {
            for b in a + 1..count {
                let distance = (b - a).min(count - (b - a));
                if distance > reach && !(across && distance == count / 2) {
                    cut.add(ring[a], ring[b]);
                }
            }
        }
        let sees = 2 * reach + usize::from(across);
        let shape = format!("{} (a ring, each sees {sees} others)", self.chain(&ring));
        (cut, shape)
    }

    fn voters_first(&self) -> Vec<usize> {
        let mut nodes = self.voters.clone();
        nodes.extend(self.others(&self.voters));
        nodes
    }

    /// The remaining nodes, in the plan's order.
    fn others(&self, except: &[usize]) -> Vec<usize> {
        self.order
            .iter()
            .copied()
            .filter(|at| !except.contains(at))
            .collect()
    }

    fn list(&self, nodes: &[usize]) -> String {
        let mut sorted = nodes.to_vec();
        sorted.sort_unstable();
        let names: Vec<&str> = sorted.iter().map(|at| self.names[*at].as_str()).collect();
        names.join(" ")
    }

    fn chain(&self, nodes: &[usize]) -> String {
        let names: Vec<&str> = nodes.iter().map(|at| self.names[*at].as_str()).collect();
        names.join("-")
    }

    fn label(&self, word: &str, shape: &str) -> String {
        let notes = match self.notes.as_slice() {
            [] => String::new(),
            notes => format!(" ({})", notes.join("; ")),
        };
        let kind = self.kind;
        match word {
            "" => format!("{kind}: {shape}{notes}"),
            word => format!("{kind} {word}: {shape}{notes}"),
        }
    }
}

/// The size of the smallest majority.
pub fn majority(count: usize) -> usize {
    count / 2 + 1
}

/// The size of the largest minority.
pub fn minority(count: usize) -> usize {
    count.saturating_sub(1) / 2
}

/// The largest number below a third of `count`, but at least one.
pub fn minority_third(count: usize) -> usize {
    (count.saturating_sub(1) / 3).max(1)
}
