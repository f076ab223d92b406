//! Triggers, which follow the target: `@join+300ms`, `@fn=main.run#2`, `@join/fn=main.run`, `@log=PATTERN`,
//! `@at=12s`.
//!
//! ```text
//! trigger   = phase | "at=" delay [ ".." delay ] | [ phase "/" ] ( point [ "#" entry ] | watch )
//! point     = "fn=" function | "line=" file ":" number | "io=" kind ":" glob
//! watch     = see [`super::watch`]
//! phase     = operation [ ".done" ] [ "+" delay [ ".." delay ] ]
//! delay     = a duration with its unit: 300ms, 2s, 1m30s
//! function  = a symbol without white space, comma or #; NAME@0xADDRESS if the name is ambiguous
//! entry     = the number of the call, from 1
//! ```
//!
//! A fault starts waiting at its scheduled time.
//!
//! - `kill:subject@join+0ms..1500ms` waits for the next invocation of `join`, then for a delay drawn from
//!   the seed, and kills the joining node. With `.done` it waits for the completion, whatever its outcome.
//! - `kill:n4@fn=main.run#2` kills the process on n4 at the second entry of the function.
//! - `kill:subject@join/fn=main.run` arms the probe on the joining node from the next join's invocation to
//!   its completion. If the function is not entered, it tries the join after that. The join is delayed
//!   until the probe is armed. Watches work the same way.
//! - `lose-writes:n4@io=rename:**/cluster.yaml` acts just after that file operation, and otherwise like `fn=`.
//! - `kill:n4@line=src/raft.c:120` acts just before that line of the source runs, and otherwise like `fn=`.
//! - `partition@at=12s` is injected once, 12 s after the load starts.

use std::{fmt, ops::RangeInclusive};

use harness_core::{
    campaign::lines::SourceLine,
    meta::{FunctionEntry, Trigger},
    suggest::nearest,
    trigger::{FILE_OPERATIONS, FILE_POINT, LINE_POINT},
};
use thiserror::Error;

use super::{
    phase::{PhaseTrigger, parse_phase, range_ms},
    watch::{self, MAX_ENTRY, WatchTrigger},
};
use crate::symbols::MAX_NAME_BYTES;

const FUNCTION: &str = "fn=";
const AT: &str = "at=";
/// The layer reads commands of up to 1024 bytes.
const MAX_GLOB_BYTES: usize = 512;

/// A trigger as written on the command line. Each planned fault draws its own delay from it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum TriggerSpec {
    /// A phase of an operation.
    Phase(PhaseTrigger),
    /// An entry of a function.
    Entry(EntryTrigger),
    /// A log line, file event, query or view.
    Watch(WatchTrigger),
    At(TimeTrigger),
}

/// The range that an injection time is drawn from, counted from the start of the load.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct TimeTrigger {
    pub from_ms: u64,
    pub to_ms: u64,
}

/// An entry of a function.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct EntryTrigger {
    pub name: String,
    /// Which entry, from 1.
    pub nth: u64,
    /// The phase that arms the probe; `None` arms it at the fault's scheduled time.
    pub after: Option<PhaseTrigger>,
}

#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error(
    "{text:?} is not a trigger ({reason}); write an operation and optionally a delay, as in kill:subject@join, kill:subject@join+300ms, partition:leader@remove.done+0ms..2s, a function, as in kill:n4@fn=main.run#2, kill:subject@join/fn=main.run, or at=12s, log=PATTERN, file=created:GLOB, query=sql:SELECT …, view=database:n4:pending"
)]
pub struct TriggerError {
    pub text: String,
    pub reason: String,
}

impl TriggerSpec {
    /// The phase of an operation that it waits for first, if any. That operation supplies the subject.
    pub fn phase(&self) -> Option<&PhaseTrigger> {
        match self {
            Self::Phase(phase) => Some(phase),
            Self::Entry(entry) => entry.after.as_ref(),
            Self::Watch(watching) => watching.after.as_ref(),
            Self::At(_) => None,
        }
    }

    /// Whether it can supply a node for the target `subject`.
    pub fn has_subject(&self) -> bool {
        self.phase().is_some() || matches!(self, Self::Watch(_))
    }

    /// The range that the delay is drawn from.
    pub fn delays_ms(&self) -> RangeInclusive<u64> {
        self.phase()
            .map_or(0..=0, |phase| phase.from_ms..=phase.to_ms)
    }

    /// The planned trigger with this delay; `None` for a time, which the plan stores as `inject_ms`.
    pub fn with_delay(&self, delay_ms: u64) -> Option<Trigger> {
        match self {
            Self::Phase(phase) => Some(Trigger::Phase(phase.at(delay_ms))),
            Self::Entry(entry) => Some(Trigger::Function(FunctionEntry {
                name: entry.name.clone(),
                nth: entry.nth,
                after: entry.after.as_ref().map(|phase| phase.at(delay_ms)),
            })),
            Self::Watch(watching) => Some(Trigger::Watch(watching.planned(delay_ms))),
            Self::At(_) => None,
        }
    }
}

/// Parses the text after the `@`.
/// Fails if the text is not a trigger. The message has the reason and examples.
pub fn parse_trigger(text: &str) -> Result<TriggerSpec, TriggerError> {
    let wrong = |reason: String| TriggerError {
        text: text.to_owned(),
        reason,
    };
    if let Some(times) = text.strip_prefix(AT) {
        let (from_ms, to_ms) = range_ms(times).map_err(wrong)?;
        return Ok(TriggerSpec::At(TimeTrigger { from_ms, to_ms }));
    }
    // A function's name, a pattern and a path may have slashes of their own.
    let begins = |text: &str| {
        text.starts_with(FUNCTION) || keeps_keyword(text) || watch::starts_with_keyword(text)
    };
    let slash = text
        .match_indices('/')
        .find(|(at, _)| begins(&text[at + 1..]));
    let (after, what) = match slash {
        _ if begins(text) => (None, text),
        Some((at, _)) => (
            Some(parse_phase(&text[..at]).map_err(wrong)?),
            &text[at + 1..],
        ),
        None => {
            let phase = parse_phase(text).map_err(|reason| wrong(unknown(text).unwrap_or(reason)));
            return Ok(TriggerSpec::Phase(phase?));
        }
    };
    let other_point = keeps_keyword(what).then_some(what);
    match what.strip_prefix(FUNCTION).or(other_point) {
        Some(function) => parse_entry(function, after)
            .map(TriggerSpec::Entry)
            .map_err(wrong),
        None => watch::parse(what, after)
            .map(TriggerSpec::Watch)
            .map_err(wrong),
    }
}

/// Whether this is a crash point whose name includes its keyword, because it is no function.
fn keeps_keyword(text: &str) -> bool {
    text.starts_with(FILE_POINT) || text.starts_with(LINE_POINT)
}

/// The message for an unknown keyword before `=`.
fn unknown(text: &str) -> Option<String> {
    let (head, _) = text.split_once('=')?;
    let word = head.rsplit('/').next().unwrap_or(head);
    let word = word.split(':').next().unwrap_or(word);
    let words = watch::WORDS.into_iter().chain(["fn", "line", "io", "at"]);
    let hint = nearest(word, words)
        .map(|near| format!("; did you mean {near:?}?"))
        .unwrap_or_default();
    Some(format!("no trigger is called {word:?}{hint}"))
}

fn parse_entry(text: &str, after: Option<PhaseTrigger>) -> Result<EntryTrigger, String> {
    let (name, nth) = match text.split_once('#') {
        None => (text, 1),
        Some((name, number)) => {
            let nth = number
                .parse()
                .ok()
                .filter(|nth| (1..=MAX_ENTRY).contains(nth));
            let nth = nth.ok_or_else(|| {
                format!("the entry {number:?} is not a number between 1 and {MAX_ENTRY}")
            })?;
            (name, nth)
        }
    };
    if let Some(operation) = name.strip_prefix(FILE_POINT) {
        check_file_operation(operation)?;
    }
    let is_line = SourceLine::of_trigger(name).is_some() && !name.contains(char::is_whitespace);
    if name.starts_with(LINE_POINT) && !is_line {
        return Err(
            "line= needs a file and the number of a line, as in line=src/raft.c:120; write a space as %20"
                .to_owned(),
        );
    }
    if name.is_empty() || name.contains(char::is_whitespace) {
        return Err(format!("{name:?} is not a function name"));
    }
    if name.len() > MAX_NAME_BYTES {
        return Err(format!(
            "a function's name has {MAX_NAME_BYTES} bytes at most"
        ));
    }
    Ok(EntryTrigger {
        name: name.to_owned(),
        nth,
        after,
    })
}

fn check_file_operation(text: &str) -> Result<(), String> {
    let (kind, glob) = text.split_once(':').unwrap_or((text, ""));
    if !FILE_OPERATIONS.contains(&kind) {
        let kinds = FILE_OPERATIONS.join(", ");
        return Err(format!(
            "no file operation is called {kind:?}; there are {kinds}"
        ));
    }
    if glob.is_empty()
        || glob.starts_with('/')
        || glob.contains(char::is_whitespace)
        || glob.len() > MAX_GLOB_BYTES
    {
        return Err(format!(
            "io={kind}: needs a path in the data folder, without white space and of at most {MAX_GLOB_BYTES} bytes, as in io={kind}:**/cluster.yaml"
        ));
    }
    Ok(())
}

impl EntryTrigger {
    pub fn is_file_operation(&self) -> bool {
        self.name.starts_with(FILE_POINT)
    }
}

impl fmt::Display for TriggerSpec {
    /// As on the command line.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let entry = match self {
            Self::Phase(phase) => return phase.fmt(f),
            Self::Entry(entry) => entry,
            Self::Watch(watching) => return watching.fmt(f),
            Self::At(at) => {
                write!(f, "{AT}{}ms", at.from_ms)?;
                return match at.to_ms {
                    to_ms if to_ms == at.from_ms => Ok(()),
                    to_ms => write!(f, "..{to_ms}ms"),
                };
            }
        };
        if let Some(after) = &entry.after {
            write!(f, "{after}/")?;
        }
        let keyword = if keeps_keyword(&entry.name) {
            ""
        } else {
            FUNCTION
        };
        write!(f, "{keyword}{}", entry.name)?;
        match entry.nth {
            1 => Ok(()),
            nth => write!(f, "#{nth}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use harness_core::meta::Moment;

    use super::*;

    #[test]
    fn phases_round_trip() {
        for (text, from_ms, to_ms, moment, shown) in [
            ("join", 0, 0, Moment::Invoked, "join"),
            ("join.done", 0, 0, Moment::Completed, "join.done"),
            ("join+300ms", 300, 300, Moment::Invoked, "join+300ms"),
            ("remove+2s", 2000, 2000, Moment::Invoked, "remove+2000ms"),
            (
                "retry-join.done+0ms..1s",
                0,
                1000,
                Moment::Completed,
                "retry-join.done+0ms..1000ms",
            ),
        ] {
            let read = parse_trigger(text).unwrap();
            let phase = read.phase().unwrap();
            assert_eq!(
                (phase.from_ms, phase.to_ms, phase.moment),
                (from_ms, to_ms, moment)
            );
            assert_eq!(read.to_string(), shown);
            assert_eq!(parse_trigger(shown).unwrap(), read);
        }
    }

    #[test]
    fn functions_are_read_and_written_back() {
        const JOIN: &str = "github.com/lxc/lxd/lxd/cluster.Join";
        for (text, name, nth, after, shown) in [
            (format!("fn={JOIN}"), JOIN, 1, None, format!("fn={JOIN}")),
            (
                "io=rename:a/**/b.yaml#2".to_owned(),
                "io=rename:a/**/b.yaml",
                2,
                None,
                "io=rename:a/**/b.yaml#2".to_owned(),
            ),
            (
                "join/line=my%20db/a.c:12#2".to_owned(),
                "line=my%20db/a.c:12",
                2,
                Some(0..=0),
                "join/line=my%20db/a.c:12#2".to_owned(),
            ),
            (format!("fn={JOIN}#1"), JOIN, 1, None, format!("fn={JOIN}")),
            (
                "fn=main.(*App).run.func1#12".to_owned(),
                "main.(*App).run.func1",
                12,
                None,
                "fn=main.(*App).run.func1#12".to_owned(),
            ),
            (
                "fn=main.init@0x4a10".to_owned(),
                "main.init@0x4a10",
                1,
                None,
                "fn=main.init@0x4a10".to_owned(),
            ),
            (
                format!("join/fn={JOIN}#2"),
                JOIN,
                2,
                Some(0..=0),
                format!("join/fn={JOIN}#2"),
            ),
            (
                format!("retry-join+0ms..1s/fn={JOIN}"),
                JOIN,
                1,
                Some(0..=1000),
                format!("retry-join+0ms..1000ms/fn={JOIN}"),
            ),
        ] {
            let read = parse_trigger(&text).unwrap();
            let TriggerSpec::Entry(entry) = &read else {
                panic!("{text}: {read:?}")
            };
            assert_eq!((entry.name.as_str(), entry.nth), (name, nth), "{text}");
            assert_eq!(entry.after.is_some(), after.is_some());
            assert_eq!(read.delays_ms(), after.unwrap_or(0..=0));
            assert_eq!(read.to_string(), shown);
            assert_eq!(parse_trigger(&shown).unwrap(), read);
        }
    }

    #[test]
    fn a_time_is_read_and_written_back() {
        for (text, shown) in [
            ("at=12s", "at=12000ms"),
            ("at=1s..1500ms", "at=1000ms..1500ms"),
        ] {
            let read = parse_trigger(text).unwrap();
            assert_eq!(read.to_string(), shown);
            assert_eq!(parse_trigger(shown).unwrap(), read);
            assert_eq!(read.with_delay(0), None);
        }
        assert!(
            parse_trigger("at=12")
                .unwrap_err()
                .to_string()
                .contains("no unit")
        );
    }

    #[test]
    fn errors_give_the_reason() {
        for (text, fragment) in [
            ("", "not a kind of operation"),
            ("Join", "\"Join\""),
            ("join+", "no unit"),
            ("join+300", "no unit"),
            ("join+-1ms", "not a duration"),
            ("join+2s..1s", "is more than"),
            ("join+9999s", "at most"),
            ("join+99999999999999999999s", "not a duration"),
            ("fn=", "not a function name"),
            ("line=a.c", "the number of a line"),
            ("line=a b.c:3", "%20"),
            ("lines=a.c:3", "did you mean \"line\""),
            ("io=flush:a", "there are create, write"),
            ("io=write", "needs a path"),
            ("io=write:/etc/a", "needs a path"),
            ("fn=a b", "not a function name"),
            ("fn=main.run#0", "between 1 and"),
            ("fn=main.run#", "between 1 and"),
            ("fn=main.run#1#2", "between 1 and"),
            ("/fn=main.run", "not a kind of operation"),
            ("join/main.run", "not a kind of operation"),
            ("join+300/fn=main.run", "no unit"),
        ] {
            let message = parse_trigger(text).unwrap_err().to_string();
            assert!(
                message.contains(fragment) && message.contains("kill:subject@join"),
                "{text}: {message}"
            );
        }
    }
}
