//! Recovers the facts of runs that were stored with sentences only. The phrases here are those of earlier
//! releases: they do not follow today's wording.

use super::{FaultFacts, UnknownCause, WitnessFacts};
use crate::{
    fault::{Evidence, FaultRecord, NEVER_FIRED},
    membership::{self, invariants::Invariant, known::describe_crashes},
    meta::Meta,
    text::{before, mentions, signal_in, tokens},
    verdict::{CheckResult, Witness},
    view::Source,
};

fn between<'a>(text: &'a str, start: &str, end: &str) -> Option<&'a str> {
    Some(before(text.split_once(start)?.1, end))
}

fn sources(text: &str) -> Vec<Source> {
    let all = Source::ALL.into_iter();
    all.filter(|source| mentions(text, source.as_str()))
        .collect()
}

pub(super) fn witness(checker: &str, witness: &Witness, meta: &Meta) -> WitnessFacts {
    let (title, story) = (witness.title.trim_end_matches('.'), witness.story.as_str());
    let is_node = |word: &&str| meta.nodes.iter().any(|node| node.name == *word);
    let owned = |text, start, end| between(text, start, end).map(str::to_owned);
    let mut facts = WitnessFacts::default();
    match checker {
        _ if story.contains(". It is an error because ") || checker == "logs" => {
            facts.file = owned(story, ":", " line ");
            facts.line_number = between(story, " line ", " ").and_then(|line| line.parse().ok());
            facts.line = owned(before(story, " ⏎ "), " says: ", ". It is an error");
            facts.signal = signal_in(story);
        }
        "crashes" if witness.kind == "core-dump" => {
            facts.file = owned(story.trim_end_matches('.'), ": ", "\n")
        }
        "crashes" => {
            facts.pid = tokens(story).nth(1).and_then(|pid| pid.parse().ok());
            facts.exit_code = between(story, "with code ", ".").and_then(|code| code.parse().ok());
            facts.signal = signal_in(story);
        }
        "procedures" => {
            facts.member = tokens(title).find(is_node).map(str::to_owned);
            facts.listed_in = sources(between(story, " is in ", "\n").unwrap_or_default());
            let words = tokens(title).map(|word| if is_node(&word) { "a member" } else { word });
            facts.detail = Some(Vec::from_iter(words).join(" ").to_lowercase());
        }
        "replica-divergence" => facts.subject = owned(title, "Table ", " differs between"),
        _ if checker == "membership" || Invariant::named(checker).is_some() => {
            let naming = if witness.kind == "hung" {
                before(story, " on ")
            } else {
                title
            };
            let subject = [" is ", " has ", " leads ", " should "]
                .into_iter()
                .fold(title, before);
            let is_name =
                subject.starts_with("foreign ") || witness.nodes.iter().any(|node| node == subject);
            let member = is_name
                .then_some(subject)
                .or_else(|| tokens(naming).find(is_node));
            facts.member = member.map(str::to_owned);
            let attribute =
                between(title, "the same ", "\n").or(between(title, "about the ", "\n"));
            facts.subject = attribute.map(|words| words.replacen(" of ", "/", 1));
            let sentence = before(story, ". ");
            let (inside, outside) = match witness.kind.as_str() {
                "lost" => ("", sentence),
                _ => sentence.split_once(" not in ").unwrap_or((sentence, "")),
            };
            [facts.listed_in, facts.missing_from] = [inside, outside].map(sources);
            let f = between(story, "Operation ", ")").and_then(|rest| tokens(rest).nth(1));
            facts.change = f.and_then(membership::change).map(|(kind, _)| kind);
        }
        _ => {}
    }
    facts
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

pub(super) fn cause(result: &CheckResult) -> UnknownCause {
    use UnknownCause as Cause;
    let notes = result.notes.iter().map(|note| note.text.as_str());
    let text = (result.summary.clone() + &String::from_iter(notes)).to_lowercase();
    let needed = between(&text, "this takes about ", " ").and_then(|mib| mib.parse().ok());
    let memory = needed.map_or(Cause::Limit, |needed_mib| Cause::Memory { needed_mib });
    let phrases = [
        ("its trigger never fired", Cause::TriggerNeverFired),
        ("and ulimit|and the system's free", Cause::SystemMemory),
        ("this takes about |out of time|out of memory", memory),
        ("but core dumps would have been lost", Cause::CoresLost),
        (
            "not observed|never took|no evidence",
            Cause::FaultNotObserved,
        ),
        ("without an ok|no ok|ever succeeded", Cause::NeverOk),
        (
            "in common|no sample of|samples that show",
            Cause::FewSamples,
        ),
        ("never quiet|still under way at the end", Cause::NotQuiet),
        ("exit status", Cause::NodeUnread),
        ("could not be read|was not read", Cause::SourceUnread),
        ("not judged yet", Cause::NoChecker),
    ];
    let is_said = |phrases: &str| phrases.split('|').any(|phrase| text.contains(phrase));
    let found = phrases.iter().find(|(phrases, _)| is_said(phrases));
    found.map_or(Cause::Other, |(_, cause)| *cause)
}

pub(super) fn fault(fault: &FaultRecord, evidence: &[&Evidence]) -> FaultFacts {
    let after = |tag| evidence.iter().find_map(|seen| seen.text.strip_prefix(tag));
    let mut facts = FaultFacts {
        met: after("met: ").is_some(),
        advice: after("no sign on the node: ").map(str::to_owned),
        node_clock: after("the wall clock ").is_some(),
        ..FaultFacts::default()
    };
    let what = fault.triggered.as_ref().map_or("", |trigger| &trigger.what);
    if let Some((head, tail)) = what.split_once(" entered, ") {
        facts.function = head.rsplit(' ').next().map(str::to_owned);
        facts.operation = between(head, "(event ", ")").and_then(|index| index.parse().ok());
        let nodes = [between(head, " of ", " "), between(tail, " on ", " ")];
        facts.nodes = nodes.into_iter().flatten().map(str::to_owned).collect();
    }
    facts
}

pub(crate) fn never_fired(fault: &FaultRecord) -> bool {
    let mut problems = fault.problems.iter();
    problems.any(|problem| problem.starts_with(NEVER_FIRED))
}
