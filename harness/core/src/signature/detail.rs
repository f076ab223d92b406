//! Words the facts of a witness that stay the same from run to run. Ids are hashes of these words: never change them.

use crate::{
    facts::WitnessFacts,
    fault::FaultRecord,
    membership::ChangeKind,
    text::{before, mentions, signal_in},
    verdict::Witness,
    view::Source,
};

use super::{CAUSE_FOLLOWS, WitnessWithFacts};

/// How long after a crash point its leftovers may first appear in a sample.
const SAMPLED_WITHIN_NS: u64 = 15_000_000_000;
/// Where a message starts in a log line, after time, level and callers. The first entry found wins.
const MESSAGE_STARTS: [&str; 16] = [
    "assertion failed: ",
    "runtime error: ",
    "fatal error: ",
    "panic: ",
    "panic serving",
    "panicked at ",
    "Sanitizer",
    "closed segment",
    "open segment",
    "last entry on disk",
    "checksum mismatch",
    "metadata1 and",
    "double free",
    "malloc()",
    "free()",
    "stack smashing",
];
const MESSAGE_WORDS: usize = 16;

/// `member left in database+truststore after a remove`.
pub(super) fn leftovers(facts: &WitnessFacts, pending: bool) -> Option<String> {
    let names = |sources: &[Source]| {
        // Caches follow the other sources sooner or later.
        let named = sources
            .iter()
            .filter(|source| sources.len() == 1 || **source != Source::Cache);
        let names = Vec::from_iter(named.map(|source| source.as_str()));
        (!names.is_empty()).then(|| names.join("+"))
    };
    let state = match names(&facts.listed_in) {
        // Only a join leaves a member pending, whatever was tried on it later.
        Some(inside) if pending => return Some(format!("member left pending in {inside}")),
        Some(inside) => format!("left in {inside}"),
        None => format!("missing from {}", names(&facts.missing_from)?),
    };
    Some(match facts.change {
        Some(ChangeKind::Join) => format!("member {state} after a join"),
        Some(ChangeKind::Remove) => format!("member {state} after a remove"),
        None => format!("member {state}"),
    })
}

/// The function of the crash point that the witness's operation triggered; otherwise of one that concerned
/// the member when the violation began.
pub(super) fn crash_point(
    witness: &Witness,
    member: &str,
    faults: &[FaultRecord],
) -> Option<String> {
    let candidates = faults.iter().filter_map(|fault| {
        fault.observed_ns?;
        let distance_ns = fault
            .triggered
            .as_ref()?
            .fired_ns
            .abs_diff(witness.start_ns);
        let facts = fault.facts();
        let own = facts
            .operation
            .is_some_and(|index| witness.operations.contains(&index));
        let near =
            facts.nodes.iter().any(|node| node == member) && distance_ns <= SAMPLED_WITHIN_NS;
        // The address of an ambiguous name differs between builds.
        let function = before(&facts.function?, "@0x").to_owned();
        (own || near).then_some((!own, distance_ns, function))
    });
    candidates.min().map(|(_, _, function)| function)
}

/// How a process ended, and why if that is known, for a witness of `crashes`.
pub(super) fn process_end(facts: &WitnessFacts) -> Option<String> {
    let process = facts.subject.as_deref().unwrap_or("process");
    let end = match &facts.signal {
        Some(signal) => format!("{process} died of {signal}"),
        None => format!("{process} exited with code {}", facts.exit_code?),
    };
    Some(match &facts.detail {
        Some(cause) => format!("{end}{CAUSE_FOLLOWS}{cause}"),
        None => end,
    })
}

pub(super) fn procedure(kind: &str, facts: &WitnessFacts) -> Option<String> {
    Some(match (kind, &facts.subject) {
        ("unfinished", Some(f)) => format!("the {f} of a member cannot be finished"),
        ("unfinished", None) => "a member was lost and cannot be replaced".to_owned(),
        ("old-identity", Some(what)) => format!("a member still has its old {what}"),
        ("old-release" | "old-certificate", Some(what)) => format!("a member has an old {what}"),
        ("two-clusters", _) => "there are two clusters".to_owned(),
        _ => return None,
    })
}

pub(super) fn is_fatal(message: &WitnessWithFacts<'_>) -> bool {
    let line = message.facts.line.as_deref().unwrap_or_default();
    ends_program(message.kind, line)
}

/// Go survives a data race, and a panic in an HTTP handler.
fn ends_program(kind: &str, line: &str) -> bool {
    kind != "data-race" && !line.contains("panic serving")
}

/// Whether a program that logs `message` then ends as `end` describes. Nodes are not compared, because
/// `logs` names only the first node for each witness.
pub(super) fn is_last_message(message: &WitnessWithFacts<'_>, end: &WitnessFacts) -> bool {
    // The Go runtime catches fatal signals and exits with 2.
    let aborted = end.signal.as_deref() == Some("SIGABRT") || end.exit_code == Some(2);
    match message.kind {
        _ if !is_fatal(message) => false,
        "assertion" | "heap" => aborted,
        "panic" | "go-runtime" | "fatal-signal" => {
            aborted || (end.signal.is_some() && end.signal == message.facts.signal)
        }
        "restart-failure" | "committed-conflict" | "sanitizer" => end.exit_code == Some(1),
        _ => false,
    }
}

/// The message in a line that `nodes` have logged, without what varies between runs and builds. `kind` is that of its witness.
pub fn log_message(kind: &str, line: &str, nodes: &[String]) -> Option<String> {
    if kind == "fatal-signal" {
        return signal_in(line).map(|signal| format!("fatal signal {signal}"));
    }
    // The C library writes `program: file:line: function: Assertion `…' failed.`
    if let Some((origin, rest)) = line.split_once("Assertion ") {
        let function = origin
            .strip_suffix(": ")
            .and_then(|origin| before(origin, "(").rsplit([' ', '*']).next());
        let function = function.filter(|name| !name.contains(':'));
        let place = function
            .map(|name| format!(" in {name}"))
            .unwrap_or_default();
        return Some(format!(
            "assertion {} failed{place}",
            before(rest, " failed")
        ));
    }
    let start = MESSAGE_STARTS.iter().find_map(|start| line.find(start))?;
    let message = before(before(&line[start..], "\\n"), "\" ").trim_end_matches('"');
    let varies = |word: &str| {
        word.contains(|letter: char| letter.is_ascii_digit() || letter == '/')
            || nodes.iter().any(|node| mentions(word, node))
    };
    let words = message.split_whitespace().take(MESSAGE_WORDS);
    let words: Vec<_> = words
        .map(|word| if varies(word) { "…" } else { word })
        .collect();
    let message = words.join(" ");
    // A known panic that the program survives must not hide one that ends it.
    let fatal = if kind == "panic" && ends_program(kind, line) {
        "fatal "
    } else {
        ""
    };
    Some(match message.starts_with(kind) {
        true => format!("{fatal}{message}"),
        false => format!("{fatal}{kind}: {message}"),
    })
}
