//! Extracts from a witness the facts that stay the same from run to run.
//!
//! Stored verdicts have these facts only in their sentences, so both the released wording and today's are
//! read. The tests pin the ids of golden runs, as stored and as judged again.

use harness_core::{
    fault::FaultRecord,
    membership::{self, ChangeKind},
    meta::Meta,
    verdict::Witness,
    view::Source,
};

use crate::number::NS_PER_S;

/// How long after a crash point its leftovers may first appear in a sample.
const SAMPLED_WITHIN_NS: u64 = 15 * NS_PER_S;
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

fn tokens(text: &str) -> impl Iterator<Item = &str> {
    let words = text.split_whitespace();
    words.map(|word| word.trim_matches(|letter: char| !letter.is_alphanumeric()))
}

fn before<'a>(text: &'a str, end: &str) -> &'a str {
    text.split_once(end).map_or(text, |(head, _)| head)
}

pub(super) fn mentions(text: &str, name: &str) -> bool {
    tokens(text).any(|word| word == name)
}

/// The member that a witness is about. One that is no node of the lab is the first word of the story.
pub(super) fn member<'a>(meta: &Meta, witness: &'a Witness) -> &'a str {
    tokens(&witness.title)
        .find(|word| meta.nodes.iter().any(|node| node.name == *word))
        .unwrap_or_else(|| before(&witness.story, " "))
}

/// `member left in database+truststore after a remove`, from `n4 is in database on n1; …, but not in …`.
pub(super) fn leftovers(witness: &Witness, pending: bool) -> Option<String> {
    let sentence = before(&witness.story, ". ");
    let sources = |text: &str| {
        let mut named = Source::ALL.to_vec();
        named.retain(|source| mentions(text, source.as_str()));
        // Caches follow the other sources sooner or later.
        if named.len() > 1 {
            named.retain(|source| *source != Source::Cache);
        }
        let names: Vec<_> = named.into_iter().map(Source::as_str).collect();
        (!names.is_empty()).then(|| names.join("+"))
    };
    let inside = sources(before(sentence, " not in ")).filter(|_| witness.kind != "lost");
    let state = match inside {
        // Only a join leaves a member pending, whatever was tried on it later.
        Some(inside) if pending => return Some(format!("member left pending in {inside}")),
        Some(inside) => format!("left in {inside}"),
        None => format!("missing from {}", sources(sentence)?),
    };
    let operation = witness.story.split_once("Operation ");
    let change = operation.and_then(|(_, rest)| membership::change(tokens(rest).nth(1)?));
    Some(match change {
        Some((ChangeKind::Join, _)) => format!("member {state} after a join"),
        Some((ChangeKind::Remove, _)) => format!("member {state} after a remove"),
        None => format!("member {state}"),
    })
}

/// The function of the crash point that the witness's operation triggered; otherwise of one that concerned
/// the member when the violation began.
pub(super) fn crash_point<'a>(
    witness: &Witness,
    member: &str,
    faults: &'a [FaultRecord],
) -> Option<&'a str> {
    let candidates = faults.iter().filter_map(|fault| {
        fault.observed_ns?;
        let trigger = fault.triggered.as_ref()?;
        let function = trigger
            .what
            .split_once(" entered, ")?
            .0
            .rsplit(' ')
            .next()?;
        let mut operations = witness.operations.iter();
        let own = operations.any(|index| trigger.what.contains(&format!("(event {index})")));
        let distance_ns = trigger.fired_ns.abs_diff(witness.start_ns);
        let near = mentions(&trigger.what, member) && distance_ns <= SAMPLED_WITHIN_NS;
        // The address of an ambiguous name differs between builds.
        (own || near).then(|| (!own, distance_ns, before(function, "@0x")))
    });
    candidates.min().map(|(_, _, function)| function)
}

fn signal(text: &str) -> Option<&str> {
    tokens(text).find(|word| word.starts_with("SIG"))
}

fn exit_code(witness: &Witness) -> Option<&str> {
    tokens(witness.story.split_once("with code ")?.1).next()
}

/// How a process ended, for a witness of `crashes`.
pub(super) fn process_end(witness: &Witness) -> Option<String> {
    match signal(&witness.story) {
        Some(signal) => Some(format!("process died of {signal}")),
        None => exit_code(witness).map(|code| format!("process exited with code {code}")),
    }
}

/// `the recover of a member cannot be finished`.
pub(super) fn title_without_nodes(meta: &Meta, witness: &Witness) -> String {
    let is_node = |word: &str| meta.nodes.iter().any(|node| node.name == word);
    let words = tokens(&witness.title).map(|word| if is_node(word) { "a member" } else { word });
    Vec::from_iter(words).join(" ").to_lowercase()
}

/// The line that matched, for a witness of `logs`.
fn log_line(witness: &Witness) -> &str {
    let quoted = witness
        .story
        .split_once(" says: ")
        .map_or("", |(_, rest)| rest);
    before(before(quoted, " ⏎ "), ". It is an error")
}

/// Whether a log message ends its program. Go survives a data race, and a panic in an HTTP handler.
pub(super) fn is_fatal(message: &Witness) -> bool {
    message.kind != "data-race" && !log_line(message).contains("panic serving")
}

/// Whether a program that logs `message` then ends as `end` describes. Nodes are not compared, because
/// `logs` names only the first node for each pattern.
pub(super) fn is_last_message(message: &Witness, end: &Witness) -> bool {
    if !is_fatal(message) {
        return false;
    }
    let how = signal(&end.story).or_else(|| exit_code(end));
    // The Go runtime catches fatal signals and exits with 2.
    let aborted = matches!(how, Some("SIGABRT" | "2"));
    match message.kind.as_str() {
        "assertion" | "heap" => aborted,
        "panic" | "go-runtime" | "fatal-signal" => {
            aborted || (how.is_some() && how == signal(&message.story))
        }
        "restart-failure" | "committed-conflict" | "sanitizer" => how == Some("1"),
        _ => false,
    }
}

/// The message of a log line, without what varies between runs and builds.
pub(super) fn log_message(witness: &Witness) -> Option<String> {
    let line = log_line(witness);
    if witness.kind == "fatal-signal" {
        return signal(line).map(|signal| format!("fatal signal {signal}"));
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
            || witness.nodes.iter().any(|node| mentions(word, node))
    };
    let words = message.split_whitespace().take(MESSAGE_WORDS);
    let words: Vec<_> = words
        .map(|word| if varies(word) { "…" } else { word })
        .collect();
    let message = words.join(" ");
    // A known panic that the program survives must not hide one that ends it.
    let fatal = if witness.kind == "panic" && is_fatal(witness) {
        "fatal "
    } else {
        ""
    };
    Some(match message.starts_with(&witness.kind) {
        true => format!("{fatal}{message}"),
        false => format!("{fatal}{}: {message}", witness.kind),
    })
}
