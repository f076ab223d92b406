//! Witnesses of `set-full`.

use harness_core::{history::Operation, verdict::Witness};

use super::{SetAnalysis, member};
use crate::words::{self, TimeFormatter, end_ns};

/// The story of a lost, stale, duplicated, failed or unexpected element.
pub(super) fn witness(kind: &str, analysis: &SetAnalysis<'_>, at: usize) -> Option<Witness> {
    let read = |number: u32| analysis.reads.get(number as usize).copied();
    let element = &analysis.elements[at];
    let value = analysis.show(at);
    let add = element.add;
    let missing = match kind {
        "stale" => read(element.last_stale),
        _ => read(element.lacking_in).or_else(|| read(element.last_absent)),
    };
    match kind {
        "lost" | "stale" => {
            let missing = missing?;
            let clock = TimeFormatter::spanning([
                missing.invoked_ns,
                end_ns(missing),
                add.map_or(0, end_ns),
            ]);
            let known = match add {
                Some(add) if element.acknowledged => format!(
                    "Process {} added {value}, acknowledged at {}",
                    words::process(add),
                    clock.at(end_ns(add))
                ),
                _ => format!("{value} was read"),
            };
            let seen = match read(element.last_present) {
                Some(last) if kind == "lost" && element.is_in_a_last_read => format!(
                    " That is the last read through {}; a read through {} has it.",
                    member(missing),
                    member(last)
                ),
                Some(last) if kind == "lost" => {
                    format!(
                        " It was last read by process {}, ending at {}.",
                        last.process,
                        clock.at(end_ns(last))
                    )
                }
                None => " No read ever had it.".to_owned(),
                Some(_) => " Later reads have it again.".to_owned(),
            };
            let story = format!(
                "{known}; process {} read the set from {} to {} without it.{seen}",
                words::process(missing),
                clock.at(missing.invoked_ns),
                clock.at(end_ns(missing))
            );
            let mut operations: Vec<&Operation> = add.into_iter().collect();
            operations.extend(read(element.last_present).filter(|_| kind == "lost"));
            operations.push(missing);
            let title = match (kind, &missing.node) {
                ("lost", Some(node)) if element.is_in_a_last_read => {
                    &format!("{node} lacks data that another member has.")
                }
                ("lost", _) => "An element vanished.",
                _ => "A read missed an element that was there.",
            };
            Some(words::blame_last(kind, title, story, &operations))
        }
        "duplicated" => {
            let twice = read(element.duplicated_in)?;
            let clock = TimeFormatter::spanning([twice.invoked_ns, end_ns(twice)]);
            let story = format!(
                "Process {} read {value} more than once in the read that ended at {}.",
                words::process(twice),
                clock.at(end_ns(twice))
            );
            let mut operations: Vec<&Operation> = add.into_iter().collect();
            operations.push(twice);
            Some(words::blame_last(
                kind,
                "An element is there twice.",
                story,
                &operations,
            ))
        }
        _ => {
            let seen = read(element.first_present)?;
            let clock = TimeFormatter::spanning([seen.invoked_ns, end_ns(seen)]);
            let why = match add {
                Some(add) if element.all_failed => format!(
                    "process {} had tried to add it, and that add failed",
                    add.process
                ),
                Some(add) => format!(
                    "process {} began to add it only at {}",
                    add.process,
                    clock.at(add.invoked_ns)
                ),
                None => "no process ever tried to add it".to_owned(),
            };
            let story = format!(
                "Process {} read {value} at {}, but {why}.",
                words::process(seen),
                clock.at(end_ns(seen))
            );
            let title = if element.all_failed {
                "A failed add took effect."
            } else {
                "An element was read that had not been added."
            };
            let mut operations: Vec<&Operation> = add.into_iter().collect();
            operations.push(seen);
            Some(words::blame_last(kind, title, story, &operations))
        }
    }
}
