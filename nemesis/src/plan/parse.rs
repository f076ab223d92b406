//! Parses `--nemesis`, for `run`, `sweep`, `explore`, files of lanes and the steps of scenarios.
//!
//! The grammar; a value has no white space except around its parts:
//!
//! ```text
//! nemesis = "none" | part { "," part }
//! part    = kind { option } [ ":" target ] [ "@" trigger ]      without a target: random
//! kind    = "partition" | "kill" | "stop" | "pause" | …      one of faults::FAULTS
//! option  = "/" name "=" value                      see fault::options
//! target  = word | alias | group { "|" group }      several groups: partition only
//!         | ( "mute:" | "deaf:" ) ( word | alias | group )    one direction: partition only
//! word    = one of Targets::words, such as "leader" or "nodes:majority"
//! alias   = one of NodeAlias::ALL, such as "follower" or "joiner"
//! group   = node { "+" node }
//! node    = a name without any of  , : | + = @  and white space
//! trigger = see [`super::trigger`]
//! ```
//!
//! A comma separates faults, never nodes: `partition:n1+n2|n3+n4+n5,kill:leader`. In a trigger, double
//! quotes protect a comma. Options follow the kind: `loss/share=30%:leader@join`.
//!
//! A word takes precedence over a node of the same name, and a node over an alias. Node names are known only once
//! there is a lab, so [`check_nodes`] is a second step. It checks the aliases, and catches a mistyped word as an
//! unknown node.

use std::fmt;

use harness_core::{suggest::nearest, trigger::FILE_POINT};
use thiserror::Error;

use super::trigger::{TriggerError, TriggerSpec, parse_trigger};
use crate::{
    fault::{
        AtFunction, Fault,
        options::{FaultOptionError, FaultOptions, enumerate},
    },
    faults,
    targeting::{NodeAlias, Selector, Target, Targets},
};

/// The maximum number of parts in one `--nemesis`.
pub const MAX_LANES: usize = 16;
/// The nodes that the target `follower` needs.
const LEADER_AND_FOLLOWER: usize = 2;
/// Separators, which a node name must not contain.
const RESERVED: [char; 6] = [',', ':', '|', '+', '=', '@'];

/// One part of `--nemesis`: a kind of fault with its target. Faults overlap only across lanes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Lane {
    pub kind: &'static Fault,
    pub options: FaultOptions,
    pub target: Target,
    /// `None` if its faults are injected at their scheduled times.
    pub trigger: Option<TriggerSpec>,
}

impl Lane {
    /// The lane without its option `process`, and the value of that option.
    pub fn without_process(&self) -> (Self, Option<String>) {
        let mut lane = self.clone();
        let option = self.kind.options.iter().find(|option| option.is_process());
        let process = option.and_then(|option| lane.options.given.remove(option.name));
        (lane, process)
    }
}

impl fmt::Display for Lane {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.target {
            Target::Random => write!(f, "{}{}", self.kind, self.options)?,
            target => write!(f, "{}{}:{target}", self.kind, self.options)?,
        }
        match &self.trigger {
            Some(trigger) => write!(f, "@{trigger}"),
            None => Ok(()),
        }
    }
}

/// An invalid `--nemesis`. Each message names the part and the alternatives.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum ParseError {
    /// Nothing between two commas, or nothing at all.
    #[error(
        "part {number} of the nemesis {value:?} is empty; write one of {possible}, or several joined by commas"
    )]
    EmptyPart {
        value: String,
        /// 1-based.
        number: usize,
        possible: String,
    },
    /// More than [`MAX_LANES`] parts.
    #[error("the nemesis has {parts} parts, and at most {MAX_LANES} are possible")]
    TooMany { parts: usize },
    /// `none` and something else.
    #[error("the nemesis {value:?} combines none with faults; write `none` alone, or leave it out")]
    NoneAndSome { value: String },
    /// A kind that does not exist.
    #[error("no fault is called {word:?} (in {part:?}){hint}; there are {possible}")]
    UnknownKind {
        word: String,
        part: String,
        /// `; did you mean …?`, or nothing.
        hint: String,
        possible: String,
    },
    /// A target that is malformed, or not valid for this kind.
    #[error("{kind} cannot have the target {target:?} ({reason}){hint}; targets are {possible}")]
    BadTarget {
        kind: &'static Fault,
        target: String,
        reason: String,
        /// `; did you mean …?`, or nothing.
        hint: String,
        possible: String,
    },
    #[error(transparent)]
    Trigger(#[from] TriggerError),
    #[error(transparent)]
    Option(#[from] FaultOptionError),
    /// The target `subject` without a trigger that supplies one.
    #[error(
        "{part:?} targets the subject of an operation, but waits for none; name the operation, as in {part}@join+300ms"
    )]
    NoSubject { part: String },
    /// A fault that cannot be injected at a crash point.
    #[error("{part:?} cannot be injected at a function entry ({reason})")]
    AtFunction { part: String, reason: String },
    /// A word that is neither a target nor a node of the lab.
    #[error(
        "{word:?} (in {part:?}) is neither a target of {kind} nor a node{hint}; targets are {possible}; nodes are {nodes}"
    )]
    UnknownNode {
        word: String,
        part: String,
        kind: &'static Fault,
        /// `; did you mean …?`, or nothing.
        hint: Box<str>,
        possible: String,
        nodes: String,
    },
    /// A trigger names an unknown node.
    #[error("{part:?} waits for {word:?}, which is not a node; nodes are {nodes}")]
    WatchedNode {
        word: String,
        part: String,
        nodes: String,
    },
    /// The lab has too few nodes for that target.
    #[error("{part:?} needs at least {least} nodes, and there are {nodes}")]
    TooFewNodes {
        part: String,
        least: usize,
        nodes: usize,
    },
    /// A group that has every node in it.
    #[error(
        "{part:?} names every node as one group, which leaves none for the other side; write groups as in n1+n2|n3"
    )]
    NoOtherSide { part: String },
    /// `joiner` or `removed` without a trigger that waits for that operation.
    #[error(
        "{part:?} targets the subject of a {operation}, but does not wait for one; write {fault}@{operation}+300ms, or use --only {operation}"
    )]
    NoOperation {
        part: String,
        /// The part without its trigger.
        fault: String,
        operation: &'static str,
    },
    /// `issuer` where any member may issue a token.
    #[error(
        "{part:?} targets the issuer of a token, but any member may issue one; choose the issuer with --only join:NODE, or with via in a scenario's join, and name that node"
    )]
    NoIssuer { part: String },
    #[error(
        "{kind} acts on the thread that reaches a function or a line; name one, as in {kind}:n1@fn=NAME"
    )]
    NoThread { kind: &'static str },
}

/// What supplies the node of the target `subject`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum SubjectFrom {
    Trigger,
    /// The caller knows the subject, so the fault needs no trigger.
    Caller,
}

/// Parses a value of `--nemesis`. `none` gives no lanes.
pub fn parse(value: &str) -> Result<Vec<Lane>, ParseError> {
    parse_list(value, SubjectFrom::Trigger)
}

/// Like [`parse()`], for faults that accompany a change which the caller makes. The target `subject` then needs no
/// trigger, and the caller replaces it by the node that the change is about.
pub fn parse_for_change(value: &str) -> Result<Vec<Lane>, ParseError> {
    parse_list(value, SubjectFrom::Caller)
}

fn parse_list(value: &str, subject: SubjectFrom) -> Result<Vec<Lane>, ParseError> {
    let parts: Vec<&str> = split(value).into_iter().map(str::trim).collect();
    if parts == ["none"] {
        return Ok(Vec::new());
    }
    if parts.len() > MAX_LANES {
        return Err(ParseError::TooMany { parts: parts.len() });
    }
    let mut lanes = Vec::with_capacity(parts.len());
    for (at, part) in parts.iter().enumerate() {
        match *part {
            "" => {
                return Err(ParseError::EmptyPart {
                    value: value.to_owned(),
                    number: at + 1,
                    possible: possible_kinds(),
                });
            }
            "none" => {
                return Err(ParseError::NoneAndSome {
                    value: value.to_owned(),
                });
            }
            part => lanes.push(parse_part_with(part, subject)?),
        }
    }
    Ok(lanes)
}

/// Splits at commas outside double quotes. Unbalanced quotes are ordinary characters.
fn split(value: &str) -> Vec<&str> {
    let paired = value.matches('"').count().is_multiple_of(2);
    let mut quoted = false;
    value
        .split(|c: char| {
            quoted ^= c == '"' && paired;
            c == ',' && !quoted
        })
        .collect()
}

/// Reads one fault.
pub(super) fn parse_part(whole: &str) -> Result<Lane, ParseError> {
    parse_part_with(whole, SubjectFrom::Trigger)
}

pub(super) fn parse_part_with(whole: &str, subject: SubjectFrom) -> Result<Lane, ParseError> {
    let (part, trigger) = match whole.split_once('@') {
        Some((part, trigger)) => (part, Some(parse_trigger(trigger)?)),
        None => (whole, None),
    };
    let (word, target) = match part.split_once(':') {
        Some((word, target)) => (word, Some(target)),
        None => (part, None),
    };
    let mut pieces = word.split('/');
    let word = pieces.next().unwrap_or_default();
    let Some(kind) = faults::named(word) else {
        return Err(unknown_kind(word, part));
    };
    let pieces: Vec<&str> = pieces.collect();
    let options = kind.parse_options(&pieces)?;
    let target = match target {
        Some(text) => parse_target(kind, text)?,
        None => Target::Random,
    };
    let has_subject =
        subject == SubjectFrom::Caller || trigger.as_ref().is_some_and(TriggerSpec::has_subject);
    if target.selector() == Some(&Selector::Subject) && !has_subject {
        return Err(ParseError::NoSubject {
            part: part.to_owned(),
        });
    }
    if matches!(trigger, Some(TriggerSpec::Entry(_))) {
        check_entry(kind, &target, whole)?;
    }
    Ok(Lane {
        kind,
        options,
        target,
        trigger,
    })
}

/// Checks that the lane's fault and target can be used at a crash point.
pub fn check_crash_point(lane: &Lane) -> Result<(), ParseError> {
    check_entry(lane.kind, &lane.target, &lane.to_string())
}

fn check_thread(lane: &Lane) -> Result<(), ParseError> {
    let is_in_code = matches!(&lane.trigger, Some(TriggerSpec::Entry(entry)) if !entry.name.starts_with(FILE_POINT));
    if lane.kind.acts_on_thread() && !is_in_code {
        return Err(ParseError::NoThread {
            kind: lane.kind.name,
        });
    }
    Ok(())
}

fn check_entry(kind: &'static Fault, target: &Target, part: &str) -> Result<(), ParseError> {
    let wrong = |reason: &str| {
        Err(ParseError::AtFunction {
            part: part.to_owned(),
            reason: reason.to_owned(),
        })
    };
    if let AtFunction::Refused(why) = kind.at_function {
        let usable = faults::FAULTS
            .all()
            .iter()
            .filter(|other| !matches!(other.at_function, AtFunction::Refused(_)));
        let names: Vec<&str> = usable.map(|other| other.name).collect();
        return wrong(&format!("{why}; use {}", enumerate(&names, "or")));
    }
    match target.selector() {
        Some(Selector::One | Selector::Leader | Selector::Subject) => Ok(()),
        Some(Selector::List(names)) if names.len() == 1 => Ok(()),
        _ => wrong("it is watched on one node: one, leader, follower, subject, or a node's name"),
    }
}

fn unknown_kind(word: &str, part: &str) -> ParseError {
    let hint = if let Some((kind, target)) = word.split_once('=')
        && faults::named(kind).is_some()
    {
        format!("; did you mean \"{kind}:{target}\"?")
    } else if word.contains(['|', '+']) {
        "; nodes of one group are joined by +, as in partition:n1+n2|n3, because a comma begins the next fault".to_owned()
    } else if let Some(ours) = faults::instead_of(word) {
        format!("; {ours}")
    } else {
        hint(nearest(word, names()))
    };
    ParseError::UnknownKind {
        word: word.to_owned(),
        part: part.to_owned(),
        hint,
        possible: possible_kinds(),
    }
}

/// Reads the target of a kind, as after the colon on the command line.
pub fn parse_target(kind: &'static Fault, text: &str) -> Result<Target, ParseError> {
    let word_or_groups = kind
        .targets
        .words()
        .iter()
        .find(|target| target.to_string() == text)
        .cloned();
    if let Some(target) = word_or_groups {
        return Ok(target);
    }
    let bad = |reason: &str| {
        let words = target_words(kind);
        ParseError::BadTarget {
            kind,
            target: text.to_owned(),
            reason: reason.to_owned(),
            hint: hint(nearest(text, words.iter().map(String::as_str))),
            possible: possible_targets(kind),
        }
    };
    if faults::FAULTS.all().iter().any(|other| {
        other
            .targets
            .words()
            .iter()
            .any(|target| target.to_string() == text)
    }) {
        return Err(bad("only other faults accept it"));
    }
    for (prefix, one_way) in [
        ("mute:", Target::Mute as fn(Selector) -> Target),
        ("deaf:", Target::Deaf),
    ] {
        if let Some(rest) = text.strip_prefix(prefix) {
            if kind.targets != Targets::Sides {
                return Err(bad("only a partition has a direction"));
            }
            return match parse_target(kind, rest)? {
                Target::Nodes(selector) => Ok(one_way(selector)),
                _ => Err(bad("only nodes can be mute or deaf")),
            };
        }
    }
    let mut seen: Vec<&str> = Vec::new();
    let mut groups = Vec::new();
    for group in text.split('|') {
        let names: Vec<&str> = group.split('+').collect();
        for name in &names {
            if name.is_empty() {
                return Err(bad("a node's name is missing"));
            }
            if name.contains(RESERVED) || name.contains(char::is_whitespace) {
                return Err(bad(
                    "names of nodes have no white space and none of , : | + = @",
                ));
            }
            if seen.contains(name) {
                return Err(bad(&format!("{name} is in it twice")));
            }
            seen.push(name);
        }
        groups.push(names.into_iter().map(str::to_owned).collect::<Vec<_>>());
    }
    match (groups.len(), kind.targets) {
        (1, _) => Ok(Target::Nodes(Selector::List(groups.swap_remove(0)))),
        (_, Targets::Sides) => Ok(Target::Groups(groups)),
        _ => Err(bad("only a partition has groups; join nodes by +")),
    }
}

/// Checks that the named nodes exist, and that there are enough nodes for each target.
pub fn check_nodes(lanes: &[Lane], nodes: &[&str]) -> Result<(), ParseError> {
    for lane in lanes {
        let least = lane.target.least_nodes(lane.kind.targets);
        if nodes.len() < least {
            return Err(ParseError::TooFewNodes {
                part: lane.to_string(),
                least,
                nodes: nodes.len(),
            });
        }
        if let Some(TriggerSpec::Watch(watching)) = &lane.trigger
            && let Some(name) = watching.nodes().find(|name| !nodes.contains(name))
        {
            return Err(ParseError::WatchedNode {
                word: name.to_owned(),
                part: lane.to_string(),
                nodes: nodes.join(", "),
            });
        }
        check_thread(lane)?;
        if let Some(alias) = lane.target.alias(nodes) {
            check_alias(lane, alias, nodes.len())?;
            continue;
        }
        let named: Vec<&String> = match &lane.target {
            Target::Nodes(Selector::List(names))
            | Target::Mute(Selector::List(names))
            | Target::Deaf(Selector::List(names)) => names.iter().collect(),
            Target::Groups(groups) => groups.iter().flatten().collect(),
            _ => continue,
        };
        for name in &named {
            if !nodes.contains(&name.as_str()) {
                return Err(unknown_node(name, lane, nodes));
            }
        }
        let one_group = lane.target.selector().is_some() && lane.kind.targets == Targets::Sides;
        if one_group && named.len() == nodes.len() {
            return Err(ParseError::NoOtherSide {
                part: lane.to_string(),
            });
        }
    }
    Ok(())
}

/// Checks that the alias will stand for a node when the fault is injected.
fn check_alias(lane: &Lane, alias: NodeAlias, nodes: usize) -> Result<(), ParseError> {
    let part = lane.to_string();
    // The subject of a watch is the node on which it fired, and not that of its operation.
    let awaited = match &lane.trigger {
        Some(TriggerSpec::Watch(_)) | None => None,
        Some(trigger) => trigger.phase().map(|phase| phase.f.as_str()),
    };
    match (alias, alias.operation()) {
        (NodeAlias::Issuer, _) => Err(ParseError::NoIssuer { part }),
        (NodeAlias::Follower, _) if nodes < LEADER_AND_FOLLOWER => Err(ParseError::TooFewNodes {
            part,
            least: LEADER_AND_FOLLOWER,
            nodes,
        }),
        (_, Some(operation)) if awaited != Some(operation) => Err(ParseError::NoOperation {
            part,
            fault: format!("{}{}:{}", lane.kind, lane.options, lane.target),
            operation,
        }),
        _ => Ok(()),
    }
}

fn unknown_node(name: &str, lane: &Lane, nodes: &[&str]) -> ParseError {
    let words = target_words(lane.kind);
    // Suggest the nearest keyword or node name.
    let near = nearest(
        name,
        words
            .iter()
            .map(String::as_str)
            .chain(nodes.iter().copied()),
    );
    ParseError::UnknownNode {
        word: name.to_owned(),
        part: lane.to_string(),
        kind: lane.kind,
        hint: hint(near).into(),
        possible: words.join(", "),
        nodes: nodes.join(", "),
    }
}

fn hint(near: Option<&str>) -> String {
    near.map(|word| format!("; did you mean {word:?}?"))
        .unwrap_or_default()
}

fn names() -> impl Iterator<Item = &'static str> {
    faults::FAULTS.all().iter().map(|fault| fault.name)
}

fn possible_kinds() -> String {
    let kinds = names().collect::<Vec<_>>().join(", ");
    format!("{kinds}, none")
}

/// The words and aliases that the kind takes as a target.
fn target_words(kind: &Fault) -> Vec<String> {
    let words = kind.targets.words().iter().map(Target::to_string);
    let aliases = kind.targets.aliases().map(|alias| alias.to_string());
    words.chain(aliases).collect()
}

fn possible_targets(kind: &'static Fault) -> String {
    let words = target_words(kind);
    let explicit = match kind.targets {
        Targets::Sides => "or nodes as in n1+n2 or n1+n2|n3",
        _ => "or nodes as in n1+n2",
    };
    format!("{}, {explicit}", words.join(", "))
}

#[cfg(test)]
mod tests;
