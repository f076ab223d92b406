//! The field `crash` under `needs`: what a crash itself has left, as opposed to what was logged around it.
//!
//! | witness | its texts |
//! | --- | --- |
//! | an exit with an error code | the last error of that process |
//! | a fatal signal | each stack from the node's core dumps |
//! | a message in a log, such as a panic | each occurrence of that message on any node, with the lines that follow it |
//!
//! If a run has more crashes than its verdict has room for witnesses, each witness stands for all of them.

use std::fs;

use harness_core::{
    log::last_error,
    meta::{NodeMeta, ProcessExit},
    signature::log_message,
    verdict::WITNESS_LIMIT,
};
use harness_run::{
    load::{LoadedLog, LoadedRun},
    node_files::backtrace_file,
};

use super::symptom::WitnessedSymptom;

/// How gdb begins the stack of a core dump.
const STACK_BEGINS: &str = "Program terminated with";
/// Go prints two lines for each frame.
const STACK_LINES: usize = 40;
/// The figures of `crashes` that count what it would give a witness.
const COUNTS: [&str; 2] = ["crash_count", "core_dump_count"];

/// Empty if a crash has left nothing that distinguishes it from another crash.
pub(super) fn texts_of(symptom: WitnessedSymptom<'_>) -> Vec<String> {
    if let Some(line) = &symptom.facts.line {
        return occurrences(symptom, line);
    }
    let counts = COUNTS
        .iter()
        .filter_map(|name| symptom.figures.get(*name)?.as_u64());
    let texts = if counts.fold(0, u64::saturating_add) > WITNESS_LIMIT as u64 {
        of_all_crashes(symptom.run)
    } else {
        of_witnessed_crash(symptom)
    };
    texts.unwrap_or_default()
}

fn of_witnessed_crash(symptom: WitnessedSymptom<'_>) -> Option<Vec<String>> {
    let run = symptom.run;
    let node = symptom.node(symptom.witness.nodes.first()?)?;
    if symptom.facts.exit_code.is_none() {
        return stacks(run, node);
    }
    // A node's process ids begin anew after a reboot.
    let wall_ns = symptom
        .witness
        .start_ns
        .saturating_add(run.meta.started_wall_ns);
    let exits = node.exits.iter();
    let exit = exits
        .filter(|exit| Some(exit.pid) == symptom.facts.pid)
        .min_by_key(|exit| exit.wall_ns.abs_diff(wall_ns))?;
    Some(vec![last_error(&run.meta, &run.log_texts(), node, exit)?])
}

fn of_all_crashes(run: &LoadedRun) -> Option<Vec<String>> {
    let has_failed =
        |exit: &&ProcessExit| !exit.expected && exit.code.is_some_and(|code| code != 0);
    let logs = run.log_texts();
    let mut texts = Vec::new();
    for node in &run.meta.nodes {
        texts.extend(stacks(run, node)?);
        for exit in node.exits.iter().filter(has_failed) {
            texts.push(last_error(&run.meta, &logs, node, exit)?);
        }
    }
    Some(texts)
}

/// The file does not say which process each stack is of. So all its stacks count, and each fatal signal must have one.
fn stacks(run: &LoadedRun, node: &NodeMeta) -> Option<Vec<String>> {
    let file = run.folder.path(&backtrace_file(&node.name));
    let text = fs::read_to_string(file).unwrap_or_default();
    let stacks: Vec<String> = text
        .split(STACK_BEGINS)
        .skip(1)
        .map(str::to_owned)
        .collect();
    let has_died = |exit: &&ProcessExit| exit.core || (exit.signal.is_some() && !exit.expected);
    let death_count = node.exits.iter().filter(has_died).count();
    (stacks.len() >= death_count).then_some(stacks)
}

/// The checker has one witness for each message, but one message can come from several places in the program.
fn occurrences(symptom: WitnessedSymptom<'_>, first_line: &str) -> Vec<String> {
    let kind = &symptom.witness.kind;
    let Some(message) = log_message(kind, first_line, &symptom.witness.nodes) else {
        return Vec::new();
    };
    let logs = symptom.run.logs.iter();
    logs.flat_map(|log| occurrences_in(log, kind, &message))
        .collect()
}

fn occurrences_in(log: &LoadedLog, kind: &str, message: &str) -> Vec<String> {
    let text = String::from_utf8_lossy(&log.bytes);
    let lines: Vec<&str> = text.lines().collect();
    let nodes = [log.node.clone()];
    let has_message =
        |at: &usize| log_message(kind, lines[*at], &nodes).as_deref() == Some(message);
    let starts: Vec<usize> = (0..lines.len()).filter(has_message).collect();
    let ends = starts.iter().skip(1).copied().chain([lines.len()]);
    starts
        .iter()
        .zip(ends)
        .map(|(&start, end)| lines[start..end.min(start + 1 + STACK_LINES)].join("\n"))
        .collect()
}
