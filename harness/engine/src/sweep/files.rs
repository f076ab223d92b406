//! Finds the points of a sweep over file operations.
//!
//! Each distinct operation that the victim's daemon makes until the operation completes is a point, at its first
//! occurrence. The last point is the completion itself.

use harness_core::{
    order::OrderBy,
    sweep::{ACKNOWLEDGED, CrashPoint, Trace},
    trigger::FILE_POINT,
};
use harness_nemesis::{
    file_points::{self, EVERY_OPERATION},
    plan::trigger::parse_trigger,
};
use harness_run::store::TRACE_PREFIX;

use super::{Cell, PointSelection, SweepContext, SweepError, needed, point, trace};
use crate::observer;

pub(super) async fn points(context: &SweepContext, cell: &Cell) -> Result<Trace, SweepError> {
    let request = &context.request;
    if let PointSelection::Named(names) = &request.points {
        names.iter().try_for_each(|name| check_name(name))?;
        return Ok(trace::named(names));
    }
    let mut traces = Vec::new();
    for number in 1..=trace::TRACES {
        context.check_cancelled()?;
        observer::status(&format!(
            "trace: a {}, {number} of {}",
            context.plan.swept,
            trace::TRACES
        ));
        cell.restore(&context.plan).await?;
        traces.push(trace_once(context, cell, &format!("{TRACE_PREFIX}-{number}")).await?);
    }
    let mut all = Trace::union(traces).unwrap_or_default();
    // A point that only a later trace has still comes before the completion.
    all.points
        .order_by_key(|point| (point.function == ACKNOWLEDGED, point.at_ns));
    if let PointSelection::Matching(pattern) = &request.points {
        all.points.retain(|point| pattern.is_match(&point.function));
    }
    if all.points.is_empty() {
        return Err(SweepError::Refused(
            "match: the operation makes no such file operation; names look like io=rename:cluster.yaml".to_owned(),
        ));
    }
    for (point, number) in all.points.iter_mut().zip(1..) {
        point.number = number;
    }
    Ok(all)
}

fn check_name(name: &str) -> Result<(), SweepError> {
    if name == ACKNOWLEDGED || (name.starts_with(FILE_POINT) && parse_trigger(name).is_ok()) {
        return Ok(());
    }
    Err(SweepError::Refused(format!(
        "points: {name:?} is no file operation; write {ACKNOWLEDGED}, or as in io=rename:**/cluster.yaml"
    )))
}

async fn trace_once(context: &SweepContext, cell: &Cell, name: &str) -> Result<Trace, SweepError> {
    let (system, victim) = (&*cell.system, cell.victim(&context.plan).await?);
    let folder = needed("data folder", system, system.capabilities().data)?.data_folder(&victim);
    let program = context.plan.watched(system).program;
    let watch =
        file_points::arm_for(&victim, &folder, program.as_deref(), EVERY_OPERATION, None).await?;
    let done = point::conduct(context, cell, name, None).await?;
    watch.probe.disarm().await?;

    let offset_ns = victim.transport.clock_offset().await?.wall_offset_ns;
    let took_ns = done.took_ns();
    // The moment of the invocation on the victim's clock.
    let invoked_wall_ns = done.run.meta.started_wall_ns + done.invoked_ns;
    let zero_ns = invoked_wall_ns.saturating_add_signed(offset_ns);
    let mut hits = watch.hits();
    if context.plan.follows_data() {
        // The run writes data before the change, and those writes are no points of it.
        hits.retain(|(_, hit)| hit.wall_ns.cast_unsigned() >= zero_ns);
    }
    let timed = hits.into_iter().map(|(operation, hit)| {
        (
            format!("{FILE_POINT}{operation}"),
            hit.wall_ns.cast_unsigned().saturating_sub(zero_ns),
        )
    });
    let mut points: Vec<CrashPoint> = Vec::new();
    for (function, at_ns) in timed.chain([(ACKNOWLEDGED.to_owned(), took_ns)]) {
        if at_ns <= took_ns && points.iter().all(|known| known.function != function) {
            points.push(CrashPoint {
                number: 0,
                function,
                at_ns: Some(at_ns),
                hits: 1,
                nth: 1,
                traced: None,
            });
        }
    }
    Ok(Trace {
        // The acknowledgement is no file operation.
        entered: points.len() - 1,
        points,
        outcome: Some(done.operation),
        took_ms: took_ns / 1_000_000,
        ..Trace::default()
    })
}
