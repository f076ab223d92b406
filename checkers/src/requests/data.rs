//! Judges the reads and writes of the load.
//!
//! A client is expected to try again after a stale connection, a busy database or a short deadline. So a single
//! failure is a breach only if the system names its kind among `data_errors`. Other failures are a breach if they
//! persist: no request of that name is served for longer than the bound, while all members run.

use std::collections::BTreeMap;

use harness_core::{
    history::{Operation, Outcome},
    meta::record::{
        RunSettings,
        requests::{FAILED, STALLED},
    },
    operation::Effect,
    verdict::{Budget, Exhausted},
};

use super::{
    Breach, RunFacts, Tally,
    changes::{ELECTION_BEFORE_NS, ELECTION_NOTICED_NS},
    conditions::SkipReason,
};
use crate::{
    service::MS,
    words::{self, end_ns, seconds},
};

/// A pause this long between two requests of the same name ends a series of failures.
const IDLE_NS: u64 = 5_000 * MS;
/// A stall needs this many failures in a row. Fewer failures may all come from stale connections.
const STALL_REQUESTS: usize = 10;
/// A stall is excused if the nodes waited for a processor for more than its length divided by this. Each request has a
/// short deadline of its own, and on such a machine all requests can miss it.
const BUSY_DIVISOR: u64 = 10;
const REQUESTS_PER_BUDGET_CHECK: usize = 1_024;

/// Requests of one name that followed each other without a success.
struct FailureSeries<'a> {
    first: &'a Operation,
    end_ns: u64,
    count: usize,
    is_reported: bool,
}

pub(super) fn judge(
    run: &RunFacts<'_>,
    budget: &dyn Budget,
    tally: &mut Tally,
) -> Result<(), Exhausted> {
    let Some(load) = run.input.meta.phase("load") else {
        return Ok(());
    };
    let load_end_ns = load.end_ns.map_or(u64::MAX, i64::unsigned_abs);
    let may_fail = RunSettings::of(run.input.meta).may_fail;
    let operations = run.input.history.operations.iter();
    let of_load = operations.take_while(|operation| operation.invoked_ns < load_end_ns);
    let mut series: BTreeMap<&str, FailureSeries<'_>> = BTreeMap::new();
    for (position, request) in of_load.enumerate() {
        if position.is_multiple_of(REQUESTS_PER_BUDGET_CHECK) {
            budget.spend(0)?;
        }
        let Some(kind) = run.kinds.get(&request.f) else {
            continue;
        };
        if !kind.effect.is_on_data() || kind.may_be_refused || may_fail.contains(&kind.f) {
            continue;
        }
        let error = request.error.as_deref();
        // A take that finds nothing fails by design.
        let is_declined = error.is_some_and(|error| kind.declined_as.contains(&error.kind))
            || (kind.effect == Effect::Take && request.outcome == Outcome::Fail);
        if request.outcome == Outcome::Ok || is_declined {
            tally.data_requests += 1;
            series.remove(&*request.f);
            continue;
        }
        match must_succeed(run, request) {
            Ok(Some(_)) if kind.effect == Effect::Manage => tally.skip(SkipReason::MemberDown),
            Ok(down) => {
                judge_failure(run, request, down, tally);
                if down.is_none() {
                    add_to_series(run, &mut series, request, tally);
                }
            }
            Err(reason) => {
                tally.skip(reason);
                series.remove(&*request.f);
            }
        }
    }
    Ok(())
}

/// Succeeds if the cluster could serve the request. Returns the member that was down, if any.
fn must_succeed<'a>(
    run: &RunFacts<'a>,
    request: &Operation,
) -> Result<Option<&'a str>, SkipReason> {
    let (conditions, start_ns) = (&run.conditions, request.invoked_ns);
    if conditions.expects_failure(start_ns) {
        return Err(SkipReason::ExpectedToFail);
    }
    let completed_ns = request.completed_ns.ok_or(SkipReason::ShortDeadline)?;
    if let Some(reason) = conditions.skip_reasons(start_ns, completed_ns, None).min() {
        return Err(reason);
    }
    match conditions.down_members(start_ns)[..] {
        [] => Ok(None),
        [down]
            if request.node.as_deref() != Some(down)
                && conditions.has_majority(start_ns, down, None) =>
        {
            Ok(Some(down))
        }
        _ => Err(SkipReason::MemberDown),
    }
}

fn judge_failure(run: &RunFacts<'_>, request: &Operation, down: Option<&str>, tally: &mut Tally) {
    let is_breach = request.error.as_deref().is_some_and(|error| {
        run.rules.data_errors.contains(&error.kind) && !run.rules.declares(&request.f, error)
    });
    if !is_breach {
        tally.data_requests += 1;
        return;
    }
    // A statement that is under way when the leader changes can end with any error.
    let from_ns = request.invoked_ns.saturating_sub(ELECTION_BEFORE_NS);
    let until_ns = end_ns(request).saturating_add(ELECTION_NOTICED_NS);
    let mut deposed = run.conditions.deposed_leaders(from_ns, until_ns);
    if deposed.next().is_some() {
        return tally.skip(SkipReason::Election);
    }
    let cluster = match down {
        Some(down) => format!("Only {down} was down"),
        None => "All members ran".to_owned(),
    };
    let story = format!(
        "The {} of process {} at {} ended with the error \"{}\". {cluster}, and nothing else disturbed the cluster.",
        request.f,
        words::process(request),
        seconds(request.invoked_ns),
        message_of(request)
    );
    let title = format!("A valid {} failed.", request.f);
    tally.data_requests += 1;
    tally.breaches.push(Breach {
        request: request.f.to_string(),
        verb: "fails".to_owned(),
        down: down.map(str::to_owned),
        member: None,
        witness: words::blame_last(FAILED, &title, story, &[request]),
    });
}

/// Adds a failure to the series of its name, and reports the series once it exceeds the bound.
fn add_to_series<'a>(
    run: &RunFacts<'_>,
    series: &mut BTreeMap<&'a str, FailureSeries<'a>>,
    request: &'a Operation,
    tally: &mut Tally,
) {
    let new_series = || FailureSeries {
        first: request,
        end_ns: end_ns(request),
        count: 0,
        is_reported: false,
    };
    let failures = series.entry(&request.f).or_insert_with(new_series);
    if request.invoked_ns > failures.end_ns.saturating_add(IDLE_NS) {
        *failures = new_series();
    }
    failures.count += 1;
    failures.end_ns = failures.end_ns.max(end_ns(request));
    let (from_ns, until_ns) = (failures.first.invoked_ns, request.invoked_ns);
    let is_long = failures.count >= STALL_REQUESTS && until_ns - from_ns > run.bound_ns();
    if failures.is_reported || !is_long {
        return;
    }
    let is_undisturbed = run
        .conditions
        .skip_reasons(from_ns, until_ns, None)
        .next()
        .is_none();
    let length_ns = until_ns - from_ns;
    let counted_ns = run.counted_ns(None, from_ns, until_ns);
    let was_busy = length_ns - counted_ns > length_ns / BUSY_DIVISOR;
    if is_undisturbed && !was_busy && counted_ns > run.bound_ns() {
        failures.is_reported = true;
        tally.breaches.push(stall_breach(run, failures, request));
    }
}

fn stall_breach(run: &RunFacts<'_>, failures: &FailureSeries<'_>, last: &Operation) -> Breach {
    let story = format!(
        "From {} to {}, {} in a row failed, the last with the error \"{}\". The bound is {}. All members ran, and nothing disturbed the cluster.",
        seconds(failures.first.invoked_ns),
        seconds(last.invoked_ns),
        words::plural(failures.count, "request", "requests"),
        message_of(last),
        seconds(run.bound_ns())
    );
    let title = format!("A healthy cluster served no {}.", last.f);
    Breach {
        request: last.f.to_string(),
        verb: "is not served".to_owned(),
        down: None,
        member: None,
        witness: words::blame_last(STALLED, &title, story, &[failures.first, last]),
    }
}

fn message_of(request: &Operation) -> String {
    let message = request.error.as_ref().map_or("", |error| &error.message);
    words::excerpt(message.as_bytes())
}
