//! The last error that a process logged before it exited with an error code.
//!
//! A program that gives up often prints its reason without a time stamp, as in `Error: …`. Such a line was written
//! between the stamped lines around it, and belongs to an exit in that interval.

use super::{LogClock, MARGIN_NS, ScannedLine, message, scan};
use crate::{
    meta::{Meta, NodeMeta, ProcessExit},
    verdict::LogText,
};

/// Lines before the exit that are searched.
const SEARCHED_LINES: usize = 200;
/// An error with an older time stamp says nothing about the exit.
const RECENT_NS: i64 = 10_000_000_000;
/// How a line with a time stamp marks an error, in lower case.
const LEVELS: [&str; 8] = [
    "level=error",
    r#""level":"error""#,
    " error: ",
    " error ",
    "[error]",
    "[critical]",
    "|err|",
    "[err]",
];
/// A line without a time stamp is an error if it has one of these.
const WORDS: [&str; 3] = ["error", "fatal", "exception"];

/// Searches the logs of the node, or only those that are named after the process, if there are any.
pub fn last_error(
    meta: &Meta,
    logs: &[LogText<'_>],
    node: &NodeMeta,
    exit: &ProcessExit,
) -> Option<String> {
    let (clock, process) = (LogClock::of(meta, node), meta.process_of(exit));
    let mut logs = Vec::from_iter(logs.iter().filter(|log| log.node == node.name));
    let is_own = |log: &&LogText<'_>| process.is_some_and(|name| log.path.contains(name));
    if logs.iter().any(is_own) {
        logs.retain(is_own);
    }
    let exit_ns = clock.of_run(exit.wall_ns);
    logs.into_iter().find_map(|log| {
        let lines = scan(log.bytes, clock);
        fatal_message(&lines, exit_ns).or_else(|| in_lines(&lines, exit_ns))
    })
}

fn fatal_message(lines: &[ScannedLine<'_>], exit_ns: i64) -> Option<String> {
    let is_near = |at_ns: i64| at_ns.abs_diff(exit_ns) <= MARGIN_NS;
    let mut near = lines.iter().filter(|line| line.at_ns.is_some_and(is_near));
    let fatal = near.find(|line| line.is_fatal())?;
    Some(message(fatal.bytes))
}

fn in_lines(lines: &[ScannedLine<'_>], exit_ns: i64) -> Option<String> {
    let margin_ns = MARGIN_NS.cast_signed();
    let first_after = |limit_ns: i64| {
        let later = lines.iter().position(|line| line.at_ns > Some(limit_ns));
        later.unwrap_or(lines.len())
    };
    // A process that is started again at once may fail in another way, so lines after the exit are the second choice.
    let ends = [exit_ns, exit_ns.saturating_add(margin_ns)].map(first_after);
    let near_from = lines[..ends[0]]
        .iter()
        .rposition(|line| line.stamped && line.at_ns < Some(exit_ns.saturating_sub(margin_ns)));
    let tail = |from: usize, end: usize| {
        lines[from.max(end.saturating_sub(SEARCHED_LINES))..end]
            .iter()
            .rev()
    };
    let unstamped = ends.into_iter().find_map(|end| {
        let near = tail(near_from.unwrap_or(0), end);
        let mut errors = near.filter(|line| !line.stamped && line.has_any(&WORDS));
        // A stack trace or a text on usage may follow, and mention errors too.
        let begins_so = |line: &&ScannedLine<'_>| {
            let message = message(line.bytes).to_lowercase();
            WORDS.iter().any(|word| message.starts_with(word))
        };
        errors.clone().find(begins_so).or_else(|| errors.next())
    });
    let stamped = || {
        ends.into_iter().find_map(|end| {
            let mut recent =
                tail(0, end).filter(|line| line.at_ns >= Some(exit_ns.saturating_sub(RECENT_NS)));
            recent.find(|line| line.stamped && line.has_any(&LEVELS))
        })
    };
    unstamped.or_else(stamped).map(|line| message(line.bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// For an exit at 30 s. `@NN` stands for the time stamp of that second.
    fn last_error(log: &str) -> Option<String> {
        let log = log.replace('@', "time=1970-01-01T00:00:");
        let clock = LogClock {
            started_wall_ns: 0,
            offset_ns: 0,
        };
        in_lines(&scan(log.as_bytes(), clock), 30_000_000_000)
    }

    #[test]
    fn the_error_of_that_exit_is_found() {
        for (log, expected) in [
            ("@02 up\nError: full\n", Some("Error: full")),
            ("\x1b[31mError:\x1b[0m full\n", Some("Error: full")),
            (
                "@29 level=error msg=x\nError: full\n  --on-error",
                Some("Error: full"),
            ),
            (
                "Traceback:\n  raise OSError\nOSError: full",
                Some("OSError: full"),
            ),
            (
                "@29 up\nError: full\n@31 up\nError: locked",
                Some("Error: full"),
            ),
            (
                "@25 level=error msg=full\n@29 stopping",
                Some("level=error msg=full"),
            ),
            // These belong to an earlier or a later process.
            ("@02 up\nError: old\n@05 up\n@06 level=error msg=old", None),
            ("@02 up\n@40 up\nError: later", None),
        ] {
            assert_eq!(last_error(log).as_deref(), expected, "{log}");
        }
    }
}
