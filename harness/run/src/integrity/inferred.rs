//! Finds damage in a folder whose `meta.json` records no lengths.
//!
//! The evidence is the phases, the exits of processes, and the amounts that the stored verdict was based on.
//! A killed run may end anywhere, so only a run that collected from its nodes must have whole files.

use harness_checkers::inputs::RunPart;
use harness_core::{
    meta::{NodeData, NodeMeta, record::MembershipSettings},
    view,
};

use super::{Damage, HISTORY, LEDGER, LOGS, VIEWS, stored};
use crate::load::{LoadedLog, LoadedRun};

/// A wait for quiescence ends with a round of reads. Its last view is at most this much older than that end.
const LAST_VIEW_AGE_NS: u64 = 1_000_000_000;
const GZIP_MAGIC: [u8; 2] = [0x1f, 0x8b];
/// Replaces a secret in an export, where it can stand for several lines.
const REDACTED: &[u8] = b"REDACTED";

/// Says what a file lacks, if the rest of the run shows that it was longer.
type Shortfall = fn(&LoadedRun) -> Option<String>;

pub(super) fn damage(run: &LoadedRun) -> Vec<Damage> {
    // The files are created just before the load.
    if run.meta.phase("load").is_none() {
        return Vec::new();
    }
    let mut found = Vec::new();
    let is_sampled = MembershipSettings::of(&run.meta).sources.is_some();
    let checks: [(_, _, _, Shortfall); 3] = [
        (RunPart::History, HISTORY, true, short_history),
        (RunPart::Ledger, LEDGER, true, short_ledger),
        (RunPart::Views, VIEWS, is_sampled, short_views),
    ];
    for (part, name, is_expected, shortfall) in checks {
        let text = match run.folder.path(name).is_file() {
            false => is_expected.then(|| format!("{name} is missing")),
            true if run.history_fits => {
                let why = shortfall(run).or_else(|| torn(run, part));
                why.map(|why| format!("{name} is cut off: {why}"))
            }
            true => None,
        };
        found.extend(text.map(|text| Damage::of(part, text)));
    }
    found.extend(
        lost_logs(run)
            .into_iter()
            .map(|text| Damage::of(RunPart::Logs, text)),
    );
    found
}

fn ended_in_order(run: &LoadedRun) -> bool {
    let collect = run.meta.phase("collect");
    collect.is_some_and(|phase| phase.end_ns.is_some()) && run.meta.harness_failures.is_empty()
}

/// What the reader of a file of lines remarks on it, which is about a torn last line.
fn torn(run: &LoadedRun, part: RunPart) -> Option<String> {
    if !ended_in_order(run) {
        return None;
    }
    match part {
        RunPart::History => run.history.remarks.first().cloned(),
        // A loaded run keeps the remarks on its views only among those for people, so the file is read again.
        RunPart::Views => {
            let bytes = std::fs::read(run.folder.path(VIEWS)).ok()?;
            let (_, remarks) = view::decode(&bytes).ok()?;
            remarks.into_iter().next()
        }
        // A torn step of the ledger was never acted upon.
        _ => None,
    }
}

/// Compares a count with what a checker looked at for the stored verdict.
fn fewer_than_judged(run: &LoadedRun, checker: &str, count: usize, things: &str) -> Option<String> {
    let judged = stored(run, checker)?.looked_at;
    ((count as u64) < judged)
        .then(|| format!("{count} {things} are left of the {judged} in verdict.json"))
}

fn short_history(run: &LoadedRun) -> Option<String> {
    let operations = &run.history.operations;
    let fewer = fewer_than_judged(run, "stats", operations.len(), "operations");
    if fewer.is_some() || !ended_in_order(run) {
        return fewer;
    }
    if let Some(open) = operations.iter().find(|one| one.completed_index.is_none()) {
        return Some(format!("operation {} has no completion", open.index));
    }
    if stored(run, "stats").is_some_and(|stats| stats.looked_at > 0) {
        return None;
    }
    // Only the loss of its nodes leaves this phase without operations.
    let reads = run.meta.phase(harness_checkers::final_reads::PHASE)?;
    let last_ns = operations.last().map_or(0, |last| last.invoked_ns);
    let all_answered = run.meta.nodes.iter().all(|node| node.outages.is_empty());
    (all_answered && last_ns < u64::try_from(reads.start_ns).ok()?)
        .then(|| "it ends before the final reads".to_owned())
}

fn short_ledger(run: &LoadedRun) -> Option<String> {
    fewer_than_judged(run, "faults", run.faults.len(), "faults")
}

fn short_views(run: &LoadedRun) -> Option<String> {
    // A point of a sweep has no recovery, and ends its wait in another way.
    run.meta.phase("recover").filter(|_| ended_in_order(run))?;
    let settle = run
        .meta
        .phases
        .iter()
        .rfind(|phase| phase.name == "settle")?;
    let settled_ns = u64::try_from(settle.end_ns?).ok()?;
    let last_ns = run.views.iter().map(|view| view.end_ns).max();
    let early_ns = settled_ns.saturating_sub(last_ns.unwrap_or(0));
    let early_s = early_ns as f64 / 1e9;
    (early_ns > LAST_VIEW_AGE_NS)
        .then(|| format!("it ends {early_s:.1} s before the last wait did"))
}

/// A folder without any log needs no finding here: the checker of logs calls that unknown.
fn lost_logs(run: &LoadedRun) -> Vec<String> {
    if run.logs.is_empty() {
        return Vec::new();
    }
    let is_compressed = |log: &&LoadedLog| log.bytes.starts_with(&GZIP_MAGIC);
    let lost = |node: &NodeMeta| {
        let own = || run.logs.iter().filter(|log| log.node == node.name);
        let was_read = node
            .unread
            .iter()
            .all(|unread| unread.what != NodeData::Logs);
        match own().next() {
            Some(log) if own().all(|log| is_compressed(&log)) => {
                Some(format!("{LOGS}/{}/{} is compressed", log.node, log.path))
            }
            None if was_read && !node.exits.is_empty() => {
                Some(format!("{LOGS}/{} is missing", node.name))
            }
            _ => None,
        }
    };
    let count = |log: &LoadedLog| log.bytes.split_inclusive(|byte| *byte == b'\n').count();
    let lines = run.logs.iter().map(count).sum();
    let fewer = fewer_than_judged(run, LOGS, lines, "lines");
    let judged_these = stored(run, LOGS).is_some_and(|logs| logs.looked_at == lines as u64);
    let mut found: Vec<String> = match judged_these {
        true => Vec::new(),
        false => run.meta.nodes.iter().filter_map(lost).collect(),
    };
    let is_redacted = |log: &LoadedLog| {
        log.bytes
            .windows(REDACTED.len())
            .any(|text| text == REDACTED)
    };
    if let Some(why) = fewer.filter(|_| found.is_empty() && !run.logs.iter().any(is_redacted)) {
        found.push(format!("{LOGS} is incomplete: {why}"));
    }
    found
}
