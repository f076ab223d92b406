//! Triggers that are watched on the nodes: a log's line, a file, a query, a view.
//!
//! ```text
//! watch = "log"   [ ":" node ] "=" pattern [ "#" which ]                          a regular expression
//!       | "file"  [ ":" node ] "=" ( "created" | "changed" | "removed" ) ":" glob [ "#" which ]
//!       | "query" [ ":" node ] "=" ( "sql:" statement | "http:" path [ "~" pattern ] )
//!       | "view"  [ ":" node ] "=" source ":" member ":" state
//! which = the number of the occurrence on a node, from 1
//! ```
//!
//! Without a node, all nodes are watched and the first match fires. The text after `=` may be in double
//! quotes, and must be if it contains a comma: `kill:subject@log="a, b"`. The subject is the node where the
//! line, file or query matched, or the member of a view.

use std::fmt;

use harness_core::{
    suggest::nearest,
    trigger::{FileEvent, MemberCondition, Predicate, Watch, WatchCondition},
    view::Source,
};
use regex_lite::Regex;

use super::phase::PhaseTrigger;

/// The highest entry of a function, or occurrence of an event, that can be waited for.
pub const MAX_ENTRY: u64 = 1_000_000_000;

/// The keywords of these triggers.
pub(super) const WORDS: [&str; 4] = ["log", "file", "query", "view"];
/// The maximum length of a pattern, glob, statement or path.
pub const MAX_TEXT_BYTES: usize = 1024;

/// A watch as written on the command line.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct WatchTrigger {
    pub what: WatchCondition,
    /// `None` watches every node.
    pub node: Option<String>,
    /// The occurrence that fires, from 1.
    pub nth: u64,
    /// The phase that starts the watch; `None` starts it at the fault's scheduled time.
    pub after: Option<PhaseTrigger>,
}

impl WatchTrigger {
    /// The trigger of a plan.
    pub(super) fn planned(&self, delay_ms: u64) -> Watch {
        Watch {
            what: self.what.clone(),
            node: self.node.clone(),
            nth: self.nth,
            after: self.after.as_ref().map(|phase| phase.at(delay_ms)),
        }
    }

    /// The nodes that it names.
    pub(super) fn nodes(&self) -> impl Iterator<Item = &str> {
        let member = match &self.what {
            WatchCondition::View { member, .. } => Some(member),
            _ => None,
        };
        self.node.iter().chain(member).map(String::as_str)
    }
}

/// Whether the text starts with a watch keyword.
pub(super) fn starts_with_keyword(text: &str) -> bool {
    WORDS.into_iter().any(|word| {
        let rest = text.strip_prefix(word);
        rest.is_some_and(|rest| rest.starts_with(['=', ':']))
    })
}

/// Parses a watch; `after` is the phase that precedes it.
pub(super) fn parse(text: &str, after: Option<PhaseTrigger>) -> Result<WatchTrigger, String> {
    let (head, value) = text
        .split_once('=')
        .ok_or_else(|| format!("{text:?} lacks ="))?;
    let (word, node) = match head.split_once(':') {
        None => (head, None),
        Some((word, node)) => (word, Some(node_name(node)?)),
    };
    let counted = matches!(word, "log" | "file");
    let (value, nth) = match value.rsplit_once('#') {
        Some((value, number)) if counted && is_number(number) => (value, parse_occurrence(number)?),
        _ => (value, 1),
    };
    let value = value
        .strip_prefix('"')
        .and_then(|value| value.strip_suffix('"'))
        .unwrap_or(value);
    if value.len() > MAX_TEXT_BYTES {
        return Err(format!(
            "the text after {word}= has {MAX_TEXT_BYTES} bytes at most"
        ));
    }
    let what = match word {
        "log" => WatchCondition::Log {
            pattern: pattern(value)?,
        },
        "file" => file(value)?,
        "query" => WatchCondition::Query(predicate(value)?),
        "view" => view(value)?,
        word => return Err(format!("unknown kind of watch {word:?}")),
    };
    Ok(WatchTrigger {
        what,
        node,
        nth,
        after,
    })
}

fn is_number(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

fn parse_occurrence(number: &str) -> Result<u64, String> {
    let parsed = number.parse().ok();
    let parsed = parsed.filter(|nth| (1..=MAX_ENTRY).contains(nth));
    parsed.ok_or_else(|| format!("{number} is not a number between 1 and {MAX_ENTRY}"))
}

fn node_name(text: &str) -> Result<String, String> {
    let plain = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.');
    if text.is_empty() || !text.chars().all(plain) {
        return Err(format!("{text:?} is not a node name"));
    }
    Ok(text.to_owned())
}

fn pattern(text: &str) -> Result<String, String> {
    if text.is_empty() {
        return Err("a regular expression is missing; an empty one matches every line".to_owned());
    }
    match Regex::new(text) {
        Ok(_) => Ok(text.to_owned()),
        Err(error) => {
            let message = error.to_string();
            let last = message.lines().last().unwrap_or_default();
            let last = last.trim_start_matches("error: ");
            Err(format!("{text:?} is not a regular expression: {last}"))
        }
    }
}

/// Looks up a keyword. The error suggests the nearest one and lists all.
fn known<T: Copy>(what: &str, text: &str, all: &[(T, &'static str)]) -> Result<T, String> {
    if let Some((value, _)) = all.iter().find(|(_, word)| *word == text) {
        return Ok(*value);
    }
    let words = all.iter().map(|(_, word)| *word);
    let near = nearest(text, words.clone());
    let hint = near.map_or_else(String::new, |near| format!("; did you mean {near:?}?"));
    let all: Vec<&str> = words.collect();
    Err(format!(
        "no {what} is called {text:?}{hint}; there are {}",
        all.join(", ")
    ))
}

fn file(value: &str) -> Result<WatchCondition, String> {
    let (event, glob) = value.split_once(':').unwrap_or((value, ""));
    let event = known("event of a file", event, &FileEvent::ALL)?;
    if glob.is_empty() || glob.ends_with('/') {
        return Err(
            "a path in the data folder is missing, as in file=created:snapshot-*".to_owned(),
        );
    }
    if glob.split('/').any(|part| part == "..") {
        return Err(format!("{glob:?} goes up by .."));
    }
    Ok(WatchCondition::File {
        event,
        glob: glob.to_owned(),
    })
}

fn predicate(value: &str) -> Result<Predicate, String> {
    if let Some(statement) = value.strip_prefix("sql:") {
        let statement = statement.trim();
        let first = statement.split_ascii_whitespace().next();
        let reads = first.is_some_and(|word| {
            ["select", "with", "values"].contains(&word.to_ascii_lowercase().as_str())
        });
        if !reads {
            return Err(format!(
                "{statement:?} does not read: it must begin with SELECT, WITH or VALUES"
            ));
        }
        return Ok(Predicate::Sql(statement.to_owned()));
    }
    let Some(request) = value.strip_prefix("http:") else {
        return Err(format!(
            "{value:?} is not a query; write query=sql:SELECT …, or query=http:/path and optionally ~ and a regular expression"
        ));
    };
    let (path, text) = match request.split_once('~') {
        None => (request, None),
        Some((path, text)) => (path, Some(pattern(text)?)),
    };
    if !path.starts_with('/') || path.contains(char::is_whitespace) {
        return Err(format!(
            "{path:?} is not a URL path: it must begin with / and have no white space"
        ));
    }
    Ok(Predicate::Http {
        path: path.to_owned(),
        pattern: text,
    })
}

fn view(value: &str) -> Result<WatchCondition, String> {
    let mut parts = value.split(':');
    let (Some(source), Some(member), Some(state), None) =
        (parts.next(), parts.next(), parts.next(), parts.next())
    else {
        return Err(format!(
            "{value:?} is not a view; write a source, a member and a state, as in view=database:n4:pending"
        ));
    };
    let sources = Source::ALL.map(|source| (source, source.as_str()));
    Ok(WatchCondition::View {
        source: known("source", source, &sources)?,
        member: node_name(member)?,
        state: known("state", state, &MemberCondition::ALL)?,
    })
}

impl fmt::Display for WatchTrigger {
    /// As on the command line.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(after) = &self.after {
            write!(f, "{after}/")?;
        }
        let (word, value) = match &self.what {
            WatchCondition::Log { pattern } => ("log", pattern.clone()),
            WatchCondition::File { event, glob } => ("file", format!("{}:{glob}", event.as_str())),
            WatchCondition::Query(Predicate::Sql(statement)) => {
                ("query", format!("sql:{statement}"))
            }
            WatchCondition::Query(Predicate::Http { path, pattern }) => {
                let pattern = pattern.as_ref();
                let pattern = pattern.map_or_else(String::new, |pattern| format!("~{pattern}"));
                ("query", format!("http:{path}{pattern}"))
            }
            WatchCondition::View {
                source,
                member,
                state,
            } => ("view", format!("{source}:{member}:{}", state.as_str())),
        };
        f.write_str(word)?;
        if let Some(node) = &self.node {
            write!(f, ":{node}")?;
        }
        // Without quotes a comma would end it, and #7 at its end would be a number.
        let ends_in_number = value
            .rsplit_once('#')
            .is_some_and(|(_, end)| is_number(end));
        match value.contains(',') || value.starts_with('"') || ends_in_number {
            true => write!(f, "=\"{value}\"")?,
            false => write!(f, "={value}")?,
        }
        match self.nth {
            1 => Ok(()),
            nth => write!(f, "#{nth}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::plan::{TriggerSpec, parse_trigger};

    #[test]
    fn watches_round_trip() {
        for (text, shown) in [
            ("log=became leader", None),
            ("log:n2=term [0-9]+#3", None),
            ("log=\"a, b\"#2", None),
            ("log=\"plain\"", Some("log=plain")),
            ("log=\"issue #7\"", None),
            ("file=created:snapshot-*", None),
            ("file:n1=removed:**/*.tmp#2", None),
            ("file=changed:/etc/hosts", None),
            ("query=sql:SELECT count(*) > 3 FROM elements", None),
            ("query=sql: select 1", Some("query=sql:select 1")),
            ("query:n3=http:/1.0/cluster~\"enabled\":true", None),
            ("query=http:/leader", None),
            ("view=database:n4:pending", None),
            ("view:n1=raft:n4:stand-by", None),
            ("join/view=database:n4:there", None),
            ("join+1s..2s/log=x", Some("join+1000ms..2000ms/log=x")),
        ] {
            let read = parse_trigger(text).unwrap_or_else(|error| panic!("{text}: {error}"));
            assert!(matches!(read, TriggerSpec::Watch(_)), "{text}");
            let shown = shown.unwrap_or(text);
            assert_eq!(read.to_string(), shown);
            assert_eq!(parse_trigger(shown).unwrap(), read, "{text}");
        }
    }

    #[test]
    fn errors_suggest_corrections() {
        for (text, fragments) in [
            ("log=", &["regular expression is missing"][..]),
            ("log=a(b", &["not a regular expression", "without closing"]),
            ("log:=x", &["not a node name"]),
            ("log=x#0", &["between 1 and"]),
            (
                "logs=x",
                &["no trigger is called \"logs\"", "did you mean \"log\"?"],
            ),
            (
                "file=create:x",
                &["did you mean \"created\"?", "changed, removed"],
            ),
            ("file=created", &["path in the data folder is missing"]),
            ("file=created:a/../b", &["goes up"]),
            ("query=SELECT 1", &["query=sql:SELECT"]),
            ("query=sql:DELETE FROM t", &["does not read"]),
            ("query=http:1.0", &["must begin with /"]),
            ("query=http:/1.0~(", &["not a regular expression"]),
            ("view=database:n4", &["view=database:n4:pending"]),
            ("view=databse:n4:pending", &["did you mean \"database\"?"]),
            (
                "view=raft:n4:voters",
                &["did you mean \"voter\"?", "stand-by"],
            ),
            ("Join/log=x", &["not a kind of operation"]),
            ("join+3/log=x", &["no unit"]),
        ] {
            let message = parse_trigger(text).unwrap_err().to_string();
            for fragment in fragments {
                assert!(message.contains(fragment), "{text}: {message}");
            }
        }
    }
}
