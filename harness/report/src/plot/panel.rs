//! The panels that plot values over time: rates, latencies and indeterminate operations.

use std::collections::BTreeMap;

use plotters::{
    coord::ranged1d::{Ranged, ValueFormatter},
    prelude::*,
};

use super::{
    PlotError,
    backend::{Ink, Paint},
    chart::{Chart, draw, failed, gutter_ticks, mesh, seconds, short, ticks, time_ticks, top_of},
    hatch::Hatch,
    lanes,
    layer::{self, ChartRow, Panel},
    strip,
};
use crate::{
    model::{
        Model,
        series::{SeriesWindow, TimeSeries},
        tally::OutcomeCounts,
    },
    number,
};

/// Height of a rate panel.
const RATE_PX: u32 = 96;

/// Height of the latency panel.
const LATENCY_PX: u32 = 220;

/// Up to this many indeterminate operations are drawn individually.
const OPEN_LINES: usize = 64;

/// Distance between two of them.
const OPEN_STEP_PX: u32 = 5;

/// Bin counts from which a point is drawn in the second and third intensity.
const DENSE: [u32; 2] = [2, 10];

/// All panels, from top to bottom.
pub fn rows(model: &Model, hatches: &[Hatch]) -> Vec<ChartRow> {
    let mut rows = vec![strip::phases(model)];
    rows.extend(lanes::rows(model, hatches));
    rows.extend(super::lives::rows(model, hatches));
    rows.extend(strip::leader(model));
    rows.push(strip::faults(model, hatches));
    if model.witnesses().next().is_some() {
        rows.push(strip::witnesses(model));
    }
    let behind = backdrop(model, hatches);
    rows.push(rate_ok(model, &behind));
    if model.tally.counts.fail + model.tally.counts.info > 0 {
        rows.push(rate_not_ok(model, &behind));
    }
    rows.push(latency(model, &behind));
    if !model.series.open.is_empty() {
        rows.push(open(model, &behind));
    }
    rows.extend(super::usage::rows(model, &behind));
    rows.push(strip::time_axis(model));
    rows
}

/// Bands and marks that lie behind every plot of values.
fn backdrop(model: &Model, hatches: &[Hatch]) -> String {
    let mut svg = String::new();
    for fault in &model.faults.rows {
        svg.push_str(&layer::band(&model.axis, hatches, fault, ("0", "100%")));
    }
    for tick in time_ticks(model) {
        svg.push_str(&layer::line(&model.axis, "grid", tick, "0", "100%"));
    }
    for witness in model.witnesses() {
        // A witness about a member is framed in its lane. Its long span would tint the whole plot red.
        if model.is_about_a_member(witness) {
            continue;
        }
        let span = (witness.start_ns, witness.end_ns.max(witness.start_ns));
        svg.push_str(&layer::rect(&model.axis, "proof", span, ("0", "100%"), ""));
        svg.push_str(&layer::line(
            &model.axis,
            "proof",
            witness.end_ns,
            "0",
            "100%",
        ));
    }
    svg
}

fn rate_ok(model: &Model, behind: &str) -> ChartRow {
    let rates = rates(model, |counts| counts.ok);
    let top = top_of(&rates);
    let paths = draw(RATE_PX, 0.0..top, model, |chart| {
        mesh(chart, &ticks(top))?;
        let area = AreaSeries::new(rates.clone(), 0.0, Paint::from(Ink::RateOk).style());
        chart.draw_series(area).map_err(failed)?;
        Ok(())
    });
    let mean = model.tally.counts.ok as f64 / seconds(model.axis.end_ns);
    let words = format!(
        "Operations that ended ok per second: {} on average, {} at most.",
        number::rate(mean),
        number::rate(rates.iter().map(|(_, rate)| *rate).fold(0.0, f64::max))
    );
    let caption = format!(
        "per second, in windows of {}",
        number::duration(model.series.window_ns)
    );
    let heading = ("panel-rate-ok", "Operations that ended ok", &*caption);
    value_row(heading, words, behind, (RATE_PX, &linear_marks(top)), paths)
}

fn rate_not_ok(model: &Model, behind: &str) -> ChartRow {
    let fail = rates(model, |counts| counts.fail);
    let info = rates(model, |counts| counts.info);
    let top = top_of(&fail).max(top_of(&info));
    let paths = draw(RATE_PX, 0.0..top, model, |chart| {
        mesh(chart, &ticks(top))?;
        for (rates, ink) in [(&fail, Ink::RateFail), (&info, Ink::RateInfo)] {
            let area = AreaSeries::new(rates.clone(), 0.0, Paint::from(ink).style());
            chart.draw_series(area).map_err(failed)?;
        }
        Ok(())
    });
    let words = format!(
        "Operations that ended fail ({} in all) and info ({} in all), per second.",
        number::count(model.tally.counts.fail),
        number::count(model.tally.counts.info)
    );
    let heading = (
        "panel-rate-not-ok",
        "Operations that ended fail or info",
        "per second, on a separate scale",
    );
    value_row(heading, words, behind, (RATE_PX, &linear_marks(top)), paths)
}

pub(super) fn linear_marks(top: f64) -> Vec<(f64, String)> {
    let mark = |tick: f64| (1.0 - tick / top, short(tick));
    ticks(top).into_iter().map(mark).collect()
}

pub(super) fn value_row(
    (id, title, caption): (&str, &'static str, &str),
    words: String,
    behind: &str,
    (height_px, marks): (u32, &[(f64, String)]),
    paths: Result<String, PlotError>,
) -> ChartRow {
    let svg = paths.map(|paths| {
        Panel {
            height_px,
            words: Some(words),
            behind: behind.to_owned(),
            paths,
            ..Panel::default()
        }
        .svg()
    });
    ChartRow {
        id: id.to_owned(),
        class: "values",
        title,
        caption: caption.to_owned(),
        gutter: gutter_ticks(marks, height_px),
        svg,
    }
}

/// The least and the greatest latency that the panel shows, in milliseconds.
pub fn latency_range_ms(series: &TimeSeries) -> (f64, f64) {
    let ms = |ns: u64| ns.max(1) as f64 / number::NS_PER_MS as f64;
    let least = series.points.iter().map(|point| point.latency_ns).min();
    let most = series.points.iter().map(|point| point.latency_ns).max();
    let (low, high) = (
        ms(least.unwrap_or(1_000_000)) * 0.8,
        ms(most.unwrap_or(10_000_000)) * 1.25,
    );
    (low, high.max(low * 10.0))
}

fn latency(model: &Model, behind: &str) -> ChartRow {
    let (low, high) = latency_range_ms(&model.series);
    let decades: Vec<f64> = (-6..9)
        .map(|power| 10_f64.powi(power))
        .filter(|tick| (low..high).contains(tick))
        .collect();
    let paths = draw(LATENCY_PX, (low..high).log_scale(), model, |chart| {
        mesh(chart, &decades)?;
        points(chart, model)?;
        quantiles(chart, model)
    });
    let marks: Vec<_> = decades
        .iter()
        .map(|tick| {
            let share = (high / tick).ln() / (high / low).ln();
            (
                share,
                number::duration((tick * number::NS_PER_MS as f64) as u64)
                    .replace(".00", "")
                    .replace(".0 ", " "),
            )
        })
        .collect();
    let words = match model.tally.latency {
        Some(all) => format!(
            "Latency of ok operations: p50 {}, p95 {}, p99 {}, maximum {}.",
            number::duration(all.p50_ns),
            number::duration(all.p95_ns),
            number::duration(all.p99_ns),
            number::duration(all.max_ns)
        ),
        None => "No operation ended ok, so there is no latency.".to_owned(),
    };
    let caption = if model.series.binned {
        "by start time, log scale; overlapping points are merged, except the slowest and those near a witness"
    } else {
        "by start time, log scale; one point per operation"
    };
    let heading = ("panel-latency", "Latency", caption);
    value_row(heading, words, behind, (LATENCY_PX, &marks), paths)
}

/// Indices of outcome, density and operation kind.
type PointGroup = (usize, usize, usize);

/// Draws points grouped by paint, with the rare ones on top.
fn points<Y>(chart: &mut Chart<'_, Y>, model: &Model) -> Result<(), PlotError>
where
    Y: Ranged<ValueType = f64> + ValueFormatter<f64>,
{
    let inks = [
        [Ink::PointOk1, Ink::PointOk2, Ink::PointOk3],
        [Ink::PointFail1, Ink::PointFail2, Ink::PointFail3],
    ];
    let density = |count: u32| DENSE.iter().filter(|from| count >= **from).count();
    let mut groups: BTreeMap<PointGroup, Vec<(f64, f64)>> = BTreeMap::new();
    for point in &model.series.points {
        let failed = usize::from(point.outcome != harness_core::history::Outcome::Ok);
        let at = seconds(point.at_ns);
        let ms = point.latency_ns.max(1) as f64 / number::NS_PER_MS as f64;
        groups
            .entry((failed, density(point.count), point.kind))
            .or_default()
            .push((at, ms));
    }
    for ((failed_, density, kind), positions) in groups {
        let paint = Paint {
            ink: inks[failed_][density],
            kind: u8::try_from(kind + 1).unwrap_or_default(),
        };
        let dots = positions
            .into_iter()
            .map(|position| Circle::new(position, 1, paint.style()));
        chart.draw_series(dots).map_err(failed)?;
    }
    Ok(())
}

/// Takes a quantile of a window.
type QuantileOf = fn(&SeriesWindow) -> Option<u64>;

/// Lines through the middles of windows; a window without an ok breaks them.
fn quantiles<Y>(chart: &mut Chart<'_, Y>, model: &Model) -> Result<(), PlotError>
where
    Y: Ranged<ValueType = f64> + ValueFormatter<f64>,
{
    let picks: [(Ink, QuantileOf); 3] = [
        (Ink::P50, |window| Some(window.latency?.p50_ns)),
        (Ink::P95, |window| Some(window.latency?.p95_ns)),
        (Ink::P99, |window| Some(window.latency?.p99_ns)),
    ];
    let half = model.series.window_ns / 2;
    for (ink, pick) in picks {
        let values: Vec<Option<(f64, f64)>> = model
            .series
            .windows
            .iter()
            .enumerate()
            .map(|(position, window)| {
                let middle = position as u64 * model.series.window_ns + half;
                let ms = pick(window)?.max(1) as f64 / number::NS_PER_MS as f64;
                Some((seconds(middle.min(model.axis.end_ns)), ms))
            })
            .collect();
        for stretch in values.split(Option::is_none) {
            let line = stretch.iter().copied().flatten();
            let series = LineSeries::new(line, Paint::from(ink).style());
            chart.draw_series(series).map_err(failed)?;
        }
    }
    Ok(())
}

/// Draws indeterminate operations as lines to the right edge, or as a running count if there are many.
fn open(model: &Model, behind: &str) -> ChartRow {
    let open = &model.series.open;
    let one_by_one = open.len() <= OPEN_LINES;
    let shown = open.len() as f64;
    let height_px = if one_by_one {
        (open.len() as u32 * OPEN_STEP_PX).max(10) + 10
    } else {
        RATE_PX
    };
    let end = seconds(model.axis.end_ns);
    let paths = draw(height_px, 0.0..shown + 1.0, model, |chart| {
        if one_by_one {
            let lines = open.iter().enumerate().map(|(position, operation)| {
                let y = shown - position as f64;
                let paint = Paint {
                    ink: Ink::Open,
                    kind: u8::try_from(operation.kind + 1).unwrap_or_default(),
                };
                PathElement::new([(seconds(operation.at_ns), y), (end, y)], paint.style())
            });
            chart.draw_series(lines).map_err(failed)?;
            return Ok(());
        }
        mesh(chart, &ticks(shown + 1.0))?;
        let area = AreaSeries::new(open_steps(model), 0.0, Paint::from(Ink::OpenCount).style());
        chart.draw_series(area).map_err(failed)?;
        Ok(())
    });
    let words = format!(
        "{} ended info: each may still take effect at any later time.",
        number::counted(open.len() as u64, "operation")
    );
    let caption = if one_by_one {
        "each line starts when the operation was invoked and has no known end"
    } else {
        "running total of operations with an unknown outcome"
    };
    let marks = if one_by_one {
        Vec::new()
    } else {
        linear_marks(shown + 1.0)
    };
    let heading = ("panel-open", "Info: may still take effect", caption);
    value_row(heading, words, behind, (height_px, &marks), paths)
}

/// The number of indeterminate operations by window, as steps.
fn open_steps(model: &Model) -> Vec<(f64, f64)> {
    let mut steps = Vec::new();
    let mut started = model.series.open.iter().peekable();
    let mut count = 0.0;
    for window in 0..model.series.windows.len() as u64 {
        let start = window * model.series.window_ns;
        let end = (start + model.series.window_ns).min(model.axis.end_ns);
        while started.next_if(|operation| operation.at_ns < end).is_some() {
            count += 1.0;
        }
        steps.extend([(seconds(start), count), (seconds(end), count)]);
    }
    steps
}

/// Rates by window as steps.
fn rates(model: &Model, pick: fn(&OutcomeCounts) -> u64) -> Vec<(f64, f64)> {
    let series = &model.series;
    let mut steps = Vec::with_capacity(series.windows.len() * 2);
    for (position, window) in series.windows.iter().enumerate() {
        let start = position as u64 * series.window_ns;
        let end = (start + series.window_ns).min(model.axis.end_ns);
        let length = seconds(end.saturating_sub(start)).max(seconds(series.window_ns) / 2.0);
        let rate = pick(&window.counts) as f64 / length;
        steps.extend([(seconds(start), rate), (seconds(end), rate)]);
    }
    steps
}
