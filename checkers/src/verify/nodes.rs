//! Verifies witnesses of unavailable nodes, crashes and log lines.

use harness_core::{
    facts::WitnessFacts,
    history::Outcome,
    meta::{NodeMeta, ProcessExit, record::RunSettings},
    verdict::{CheckInput, Witness},
};
use regex::bytes::Regex;
use serde::Deserialize as _;
use serde_json::Value;

use super::Verification;
use crate::logs::patterns::PATTERNS;

/// The default recovery timeout.
const RECOVERY_MS: u64 = 60_000;
/// How long the final reads must have failed.
const FAILING_MS: u64 = 30_000;
const NS_PER_MS: u64 = 1_000_000;
/// Linux signals that a program causes itself: CPU exceptions, `abort` and forbidden system calls.
const CRASH_SIGNALS: [i32; 7] = [4, 5, 6, 7, 8, 11, 31];
const SIGKILL: i32 = 9;

/// A node was probed until the recovery timeout, and no probe succeeded in time.
pub(crate) fn availability(
    options: &Value,
    input: &CheckInput<'_>,
    witness: &Witness,
) -> Verification {
    if witness.kind.starts_with("data-") {
        return unread_data(input, witness);
    }
    let meta = input.meta;
    let ([node], Some(phase)) = (witness.nodes.as_slice(), meta.phase("recover")) else {
        return Verification::Refuted("it names no node, or nothing was healed".to_owned());
    };
    let recorded = RunSettings::of(meta);
    let limit_ms = options["recovery_timeout_ms"]
        .as_u64()
        .or(recorded.recovery_timeout_ms);
    let healed_ns = u64::try_from(phase.start_ns).unwrap_or(0);
    let until_ns = healed_ns + limit_ms.unwrap_or(RECOVERY_MS) * NS_PER_MS;
    let given = Vec::<String>::deserialize(&options["live_nodes"]).ok();
    let must_serve = given.or(recorded.live_nodes);
    if must_serve.is_some_and(|names| !names.contains(node)) {
        return Verification::Refuted(format!("{node} was not expected to serve"));
    }
    let attempts = input.history.operations.iter().filter(|operation| {
        &*operation.f == "availability"
            && operation.node.as_deref() == Some(node)
            && operation.invoked_ns >= healed_ns
    });
    let (mut served, mut tried) = (false, false);
    for attempt in attempts {
        let Some(ended_ns) = attempt.completed_ns else {
            continue;
        };
        served |= attempt.outcome == Outcome::Ok && ended_ns <= until_ns;
        tried |= ended_ns >= until_ns;
    }
    if served {
        return Verification::Refuted(format!("{node} served in time"));
    }
    Verification::of(tried, "attempts stopped before the timeout")
}

/// A write was acknowledged, and later a member failed one request again and again, until the end.
fn unread_data(input: &CheckInput<'_>, witness: &Witness) -> Verification {
    let all = || input.history.operations.iter();
    let named = Vec::from_iter(all().filter(|it| witness.operations.contains(&it.index)));
    let ([write, first, ..], Some(last)) = (&named[..], named.last()) else {
        return Verification::Refuted("it names no write and read".to_owned());
    };
    let is_missing = |kind: &str| ["missing", "sql-missing-table"].contains(&kind);
    let is_of_one_member = witness.kind == "data-gone";
    if is_of_one_member && !last.error.iter().any(|error| is_missing(&error.kind)) {
        return Verification::Refuted("no answer says that the data is missing".to_owned());
    }
    let mut tries = all().filter(|it| {
        let is_same_request = it.f == last.f && it.input == last.input;
        is_same_request && it.index >= first.index && it.node == last.node
    });
    let failed_ms = last
        .completed_ns
        .unwrap_or(0)
        .saturating_sub(first.invoked_ns)
        / NS_PER_MS;
    Verification::of(
        write.outcome == Outcome::Ok
            && failed_ms >= FAILING_MS
            && tries.all(|it| it.outcome != Outcome::Ok),
        "no write was acknowledged, or the reads did not keep failing",
    )
}

/// The node's record contains the claimed process exit or core dump.
pub(crate) fn crash(
    _options: &Value,
    input: &CheckInput<'_>,
    witness: &Witness,
    facts: &WitnessFacts,
) -> Verification {
    let named = |node: &&NodeMeta| [node.name.as_str()] == witness.nodes.as_slice();
    let Some(node) = input.meta.nodes.iter().find(named) else {
        return Verification::Refuted("it names no node of the run".to_owned());
    };
    if witness.kind == "core-dump" {
        let there = facts.file.iter().any(|path| node.core_dumps.contains(path));
        return Verification::of(there, "no such core dump was found there");
    }
    let is_meant = |exit: &&ProcessExit| {
        let at_ns = exit.wall_ns.saturating_sub(input.meta.started_wall_ns);
        at_ns == witness.start_ns && facts.pid == Some(exit.pid)
    };
    let proves = |exit: &ProcessExit| {
        let own = exit
            .signal
            .is_some_and(|signal| CRASH_SIGNALS.contains(&signal));
        match witness.kind.as_str() {
            "crash" => own || (exit.expected && exit.core),
            "killed" => !exit.expected && exit.signal == Some(SIGKILL),
            "exit" => {
                let well = exit.signal.is_none() && exit.code == Some(0);
                !exit.expected && !own && exit.signal != Some(SIGKILL) && !well
            }
            _ => false,
        }
    };
    Verification::of(
        node.exits.iter().filter(is_meant).any(proves),
        "no process that was recorded there ended that way",
    )
}

/// The cited log line exists and matches the pattern.
pub(crate) fn log(
    options: &Value,
    input: &CheckInput<'_>,
    witness: &Witness,
    facts: &WitnessFacts,
) -> Verification {
    let built_in = || Some(PATTERNS.iter().find(|one| one.kind == witness.kind)?.regex);
    let pattern = options["errors"][&witness.kind].as_str().or_else(built_in);
    let Some(pattern) = pattern.and_then(|pattern| Regex::new(pattern).ok()) else {
        return Verification::NotTried(format!("{} is unknown to the verifier", witness.kind));
    };
    let logs = input.logs.iter();
    let mut logs = logs.filter(|log| [log.node] == witness.nodes.as_slice());
    let proved = logs.any(|log| {
        let lines = log.bytes.split(|byte| *byte == b'\n');
        let line = (1..)
            .zip(lines)
            .find(|(at, _)| Some(*at) == facts.line_number);
        facts.file.as_deref() == Some(log.path)
            && line.is_some_and(|(_, line)| pattern.is_match(line))
    });
    Verification::of(proved, "the log has no such line")
}
