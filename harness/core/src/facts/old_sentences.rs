//! Reads the sentences that earlier releases stored in place of facts. No other code may parse a stored sentence.
//!
//! The phrases here are frozen: they are those of the earlier releases, and do not follow today's wording. A change
//! here can change the id of a stored run's signature.

use super::{FaultFacts, UnknownCause, WitnessFacts};
use crate::{
    fault::{Evidence, FaultRecord},
    membership::{self, invariants::Invariant, known::describe_crashes},
    meta::Meta,
    text::{before, mentions, signal_in, tokens},
    verdict::{CheckResult, Witness},
    view::Source,
};

/// The text from the first `start` to the next `end`, or to the end of the text.
fn between<'a>(text: &'a str, start: &str, end: &str) -> Option<&'a str> {
    Some(before(text.split_once(start)?.1, end))
}

/// The text after the first `start`, to the end of its line.
fn after<'a>(text: &'a str, start: &str) -> Option<&'a str> {
    between(text, start, "\n")
}

fn sources_in(text: &str) -> Vec<Source> {
    let all = Source::ALL.into_iter();
    all.filter(|source| mentions(text, source.as_str()))
        .collect()
}

fn is_node(meta: &Meta, word: &str) -> bool {
    meta.nodes.iter().any(|node| node.name == word)
}

fn first_node_in<'a>(text: &'a str, meta: &Meta) -> Option<&'a str> {
    tokens(text).find(|word| is_node(meta, word))
}

pub(super) fn witness_facts(checker: &str, witness: &Witness, meta: &Meta) -> WitnessFacts {
    let (title, story) = (witness.title.trim_end_matches('.'), witness.story.as_str());
    // Other checkers than `logs` also told of log lines in its words.
    if checker == "logs" || story.contains(". It is an error because ") {
        return of_log_line(story);
    }
    match checker {
        "crashes" if witness.kind == "core-dump" => WitnessFacts {
            file: after(story.trim_end_matches('.'), ": ").map(str::to_owned),
            ..WitnessFacts::default()
        },
        "crashes" => of_process_end(story),
        "procedures" => of_procedure(title, story, meta),
        "replica-divergence" => WitnessFacts {
            subject: between(title, "Table ", " differs between").map(str::to_owned),
            ..WitnessFacts::default()
        },
        _ if checker == "membership" || Invariant::named(checker).is_some() => {
            of_invariant(title, witness, meta)
        }
        _ => WitnessFacts::default(),
    }
}

/// The story is `NODE:FILE line NUMBER says: LINE ⏎ FURTHER LINES. It is an error because …`.
fn of_log_line(story: &str) -> WitnessFacts {
    let first_line = before(story, " ⏎ ");
    WitnessFacts {
        file: between(story, ":", " line ").map(str::to_owned),
        line_number: between(story, " line ", " ").and_then(|number| number.parse().ok()),
        line: between(first_line, " says: ", ". It is an error").map(str::to_owned),
        signal: signal_in(story),
        ..WitnessFacts::default()
    }
}

/// The story's second word is the pid.
fn of_process_end(story: &str) -> WitnessFacts {
    WitnessFacts {
        pid: tokens(story).nth(1).and_then(|pid| pid.parse().ok()),
        exit_code: between(story, "with code ", ".").and_then(|code| code.parse().ok()),
        signal: signal_in(story),
        ..WitnessFacts::default()
    }
}

/// The detail is the title without the names of nodes, because it becomes part of a signature's id.
fn of_procedure(title: &str, story: &str, meta: &Meta) -> WitnessFacts {
    let without_nodes = tokens(title).map(|word| match is_node(meta, word) {
        true => "a member",
        false => word,
    });
    WitnessFacts {
        member: first_node_in(title, meta).map(str::to_owned),
        listed_in: sources_in(after(story, " is in ").unwrap_or_default()),
        detail: Some(Vec::from_iter(without_nodes).join(" ").to_lowercase()),
        ..WitnessFacts::default()
    }
}

fn of_invariant(title: &str, witness: &Witness, meta: &Meta) -> WitnessFacts {
    let story = witness.story.as_str();
    // The story's first sentence names the sources that list the member, and then those that lack it.
    let first_sentence = before(story, ". ");
    let (listing, lacking) = match witness.kind.as_str() {
        "lost" => ("", first_sentence),
        _ => first_sentence
            .split_once(" not in ")
            .unwrap_or((first_sentence, "")),
    };
    let attribute = after(title, "the same ").or(after(title, "about the "));
    // The name of the operation follows its index.
    let operation = between(story, "Operation ", ")").and_then(|rest| tokens(rest).nth(1));
    WitnessFacts {
        member: member_of_invariant(title, witness, meta).map(str::to_owned),
        subject: attribute.map(|words| words.replacen(" of ", "/", 1)),
        listed_in: sources_in(listing),
        missing_from: sources_in(lacking),
        change: operation.and_then(membership::change).map(|(kind, _)| kind),
        ..WitnessFacts::default()
    }
}

/// The subject of the title if that is a member, and otherwise the first node that the witness names.
fn member_of_invariant<'a>(title: &'a str, witness: &'a Witness, meta: &Meta) -> Option<&'a str> {
    let verbs = [" is ", " has ", " leads ", " should "];
    let subject = verbs.into_iter().fold(title, before);
    if subject.starts_with("foreign ") || witness.nodes.iter().any(|node| node == subject) {
        return Some(subject);
    }
    match witness.kind.as_str() {
        // After " on " comes the node that ran the operation, which is not its member.
        "hung" => first_node_in(before(&witness.story, " on "), meta),
        _ => first_node_in(title, meta),
    }
}

/// Rewrites an explanation from an older `verdict.json`, which lists crashes by id. Other text is unchanged.
pub fn without_crash_ids(explanation: &str) -> String {
    let rewritten = || {
        let list =
            explanation.strip_prefix("Crash points known to leave this, by who dies when: ")?;
        let crashes: Option<Vec<&str>> = list
            .strip_suffix(").")?
            .split("); ")
            .map(|crash| Some(crash.split_once(" (")?.1))
            .collect();
        describe_crashes(crashes?.into_iter())
    };
    rewritten().unwrap_or_else(|| explanation.to_owned())
}

pub(super) fn unknown_cause(result: &CheckResult) -> UnknownCause {
    use UnknownCause as Cause;
    let notes = result.notes.iter().map(|note| note.text.as_str());
    let text = (result.summary.clone() + &String::from_iter(notes)).to_lowercase();
    let needed = between(&text, "this takes about ", " ").and_then(|mib| mib.parse().ok());
    let limit = needed.map_or(Cause::Limit, |needed_mib| Cause::Memory { needed_mib });
    // The first row with a phrase of the text decides.
    let rows: [(Cause, &[&str]); 11] = [
        (Cause::TriggerNeverFired, &["its trigger never fired"]),
        (
            Cause::SystemMemory,
            &["and ulimit", "and the system's free"],
        ),
        (
            limit,
            &["this takes about ", "out of time", "out of memory"],
        ),
        (Cause::CoresLost, &["but core dumps would have been lost"]),
        (
            Cause::FaultNotObserved,
            &["not observed", "never took", "no evidence"],
        ),
        (
            Cause::NeverOk,
            &["without an ok", "no ok", "ever succeeded"],
        ),
        (
            Cause::FewSamples,
            &["in common", "no sample of", "samples that show"],
        ),
        (
            Cause::NotQuiet,
            &["never quiet", "still under way at the end"],
        ),
        (Cause::NodeUnread, &["exit status"]),
        (Cause::SourceUnread, &["could not be read", "was not read"]),
        (Cause::NoChecker, &["not judged yet"]),
    ];
    let found = rows
        .into_iter()
        .find(|(_, phrases)| phrases.iter().any(|phrase| text.contains(phrase)));
    found.map_or(Cause::Other, |(cause, _)| cause)
}

pub(super) fn fault_facts(fault: &FaultRecord, evidence: &[&Evidence]) -> FaultFacts {
    let tagged = |tag| evidence.iter().find_map(|seen| seen.text.strip_prefix(tag));
    let mut facts = FaultFacts {
        met: tagged("met: ").is_some(),
        advice: tagged("no sign on the node: ").map(str::to_owned),
        node_clock: evidence.iter().any(|seen| is_of_node_clock(&seen.text)),
        ..FaultFacts::default()
    };
    // A crash point is `[join of MEMBER … (event INDEX) …] FUNCTION entered, … on NODE`.
    let what = fault.triggered.as_ref().map_or("", |trigger| &trigger.what);
    if let Some((head, tail)) = what.split_once(" entered, ") {
        facts.function = head.rsplit(' ').next().map(str::to_owned);
        facts.operation = between(head, "(event ", ")").and_then(|index| index.parse().ok());
        let nodes = [between(head, " of ", " "), between(tail, " on ", " ")];
        facts.nodes = nodes.into_iter().flatten().map(str::to_owned).collect();
    }
    facts
}

/// Whether this evidence is of a node's own clock, rather than of one process.
pub fn is_of_node_clock(evidence: &str) -> bool {
    evidence.starts_with("the wall clock ")
}

/// Whether this reason says that a wipe was refused. Older ledgers have the step `asked` even for such a wipe.
pub fn is_refused_wipe(reason: &str) -> bool {
    reason.ends_with("and the others could not let them in again")
}

/// Whether this output of a heal says that a damaged file stays damaged. The scripts in older ledgers exit with 0 then.
pub fn heal_left_damage(output: &str) -> bool {
    output.contains("is left as it is")
}
