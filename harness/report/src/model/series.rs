//! Rates, quantiles and points over time.
//!
//! Rules:
//! - An operation counts in the window in which it ended. An `info` counts where the client stopped waiting,
//!   or where it started if no completion was recorded.
//! - A point is drawn at its invocation time. An `info` has no latency and is drawn as an open-ended line.
//! - Above [`EXACT_LIMIT`], points are binned. A bin shows one of its operations and a count. The slowest of
//!   each window and all operations near a witness are never binned.

use std::collections::HashMap;

use harness_core::{
    event::Process,
    history::{History, Operation, Outcome},
    order::OrderBy,
};

use super::{
    axis::Axis,
    near::Near,
    tally::{OperationTally, OutcomeCounts, Quantiles, latency_ns},
};
use crate::number::NS_PER_S;

/// Windows on the axis, at most.
pub const WINDOW_LIMIT: u64 = 240;
/// Up to this many operations, none is binned.
pub const EXACT_LIMIT: usize = 8_000;
/// Points, binned ones included, at most (near ones and extremes come on top).
pub const POINT_LIMIT: usize = 20_000;
/// Initial number of bin columns.
const COLUMNS: f64 = 1_000.0;
/// Initial number of bin rows per decade of latency.
const ROWS_PER_DECADE: f64 = 30.0;
/// How much coarser than computed the next attempt is.
const COARSER: f64 = 0.95;
/// Allowed window durations below a minute. Longer windows are whole minutes.
const NICE_WINDOWS_MS: [u64; 13] = [
    1, 2, 5, 10, 20, 50, 100, 200, 500, 1_000, 2_000, 5_000, 10_000,
];

/// The operations that ended in one window.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SeriesWindow {
    /// Operations by outcome.
    pub counts: OutcomeCounts,
    /// Latencies of the ok ones.
    pub latency: Option<Quantiles>,
}

/// One operation, or several that would lie on the same pixels.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LatencyPoint {
    /// When it was invoked.
    pub at_ns: u64,
    pub latency_ns: u64,
    /// How it ended: ok or fail.
    pub outcome: Outcome,
    /// How many operations it stands for.
    pub count: u32,
    /// The operation.
    pub index: u64,
    pub process: u64,
    /// The index of its kind in [`OperationTally::kinds`].
    pub kind: usize,
}

/// An operation that may still take effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct InfoOperation {
    /// The operation.
    pub index: u64,
    /// When it was invoked.
    pub at_ns: u64,
    /// When we stopped waiting.
    pub given_up_ns: Option<u64>,
    /// The index of its kind in [`OperationTally::kinds`].
    pub kind: usize,
}

/// An interval of the load in which no operation ended ok.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OkGap {
    pub start_ns: u64,
    pub end_ns: u64,
}

#[derive(Clone, Debug)]
pub struct TimeSeries {
    pub window_ns: u64,
    /// The windows, from 0.
    pub windows: Vec<SeriesWindow>,
    /// The points, by time.
    pub points: Vec<LatencyPoint>,
    /// Whether some points stand for several operations.
    pub binned: bool,
    /// Operations that may still take effect, by time.
    pub open: Vec<InfoOperation>,
    /// The longest stretch between two operations that ended ok.
    pub longest_gap: Option<OkGap>,
}

/// The released name of [`TimeSeries`].
pub use self::TimeSeries as Series;

impl TimeSeries {
    pub(super) fn new(history: &History, axis: &Axis, tally: &OperationTally, near: &Near) -> Self {
        let window_ns = window_ns(axis.end_ns);
        let windows = windows(history, axis, window_ns);
        let open = history
            .operations
            .iter()
            .filter(|operation| operation.outcome == Outcome::Info)
            .map(|operation| InfoOperation {
                index: operation.index,
                at_ns: operation.invoked_ns,
                given_up_ns: operation.completed_ns,
                kind: tally.kind_of(operation),
            })
            .collect();
        let (points, binned) = points(history, axis, tally, near, window_ns);
        Self {
            window_ns,
            windows,
            points,
            binned,
            open,
            longest_gap: longest_gap(history, axis),
        }
    }
}

/// The shortest round duration that needs at most [`WINDOW_LIMIT`] windows.
fn window_ns(end_ns: u64) -> u64 {
    let needed_ns = end_ns.div_ceil(WINDOW_LIMIT);
    NICE_WINDOWS_MS
        .iter()
        .map(|ms| ms * crate::number::NS_PER_MS)
        .find(|nice| *nice >= needed_ns)
        .unwrap_or_else(|| needed_ns.div_ceil(60 * NS_PER_S) * 60 * NS_PER_S)
}

fn windows(history: &History, axis: &Axis, window_ns: u64) -> Vec<SeriesWindow> {
    let number = axis.end_ns.div_ceil(window_ns) as usize;
    let mut windows = vec![SeriesWindow::default(); number];
    let mut latencies = vec![Vec::new(); number];
    for operation in &history.operations {
        let ended_ns = operation.completed_ns.unwrap_or(operation.invoked_ns);
        let position = ((ended_ns / window_ns) as usize).min(number - 1);
        windows[position].counts.add(operation.outcome);
        if let (Outcome::Ok, Some(latency)) = (operation.outcome, latency_ns(operation)) {
            latencies[position].push(latency);
        }
    }
    for (window, latencies) in windows.iter_mut().zip(&mut latencies) {
        window.latency = Quantiles::of(latencies);
    }
    windows
}

fn point(operation: &Operation, tally: &OperationTally) -> Option<LatencyPoint> {
    Some(LatencyPoint {
        at_ns: operation.invoked_ns,
        latency_ns: latency_ns(operation)?,
        outcome: operation.outcome,
        count: 1,
        index: operation.index,
        process: match operation.process {
            Process::Client(number) => number,
            Process::Nemesis => return None,
        },
        kind: tally.kind_of(operation),
    })
}

fn points(
    history: &History,
    axis: &Axis,
    tally: &OperationTally,
    near: &Near,
    window_ns: u64,
) -> (Vec<LatencyPoint>, bool) {
    // Recomputed in each pass: storing all points would take half as much memory as the history.
    let all = || {
        let operations = history.operations.iter().enumerate();
        operations.filter_map(|(position, operation)| Some((position, point(operation, tally)?)))
    };
    if all().nth(EXACT_LIMIT).is_none() {
        return (all().map(|(_, point)| point).collect(), false);
    }
    let slowest = slowest_by_window(all(), window_ns);
    let is_exact = |(position, point): &(usize, LatencyPoint)| {
        near.contains(*position) || slowest[&(point.at_ns / window_ns)].1 == *position
    };
    let rest = || all().filter(|one| !is_exact(one)).map(|(_, point)| point);
    let mut scale = 1.0;
    let mut points = loop {
        let binned = bin(rest(), axis, scale);
        if binned.len() <= POINT_LIMIT {
            break binned;
        }
        // Square root, because both axes scale. The margin makes the next attempt likely to be the last.
        scale *= (POINT_LIMIT as f64 / binned.len() as f64).sqrt() * COARSER;
    };
    points.extend(all().filter(is_exact).map(|(_, point)| point));
    points.order_by_key(|point| (point.at_ns, point.index));
    (points, true)
}

/// Latency and position, by the number of the window.
fn slowest_by_window(
    points: impl Iterator<Item = (usize, LatencyPoint)>,
    window_ns: u64,
) -> HashMap<u64, (u64, usize)> {
    let mut slowest: HashMap<u64, (u64, usize)> = HashMap::new();
    for (position, point) in points {
        let entry = slowest
            .entry(point.at_ns / window_ns)
            .or_insert((point.latency_ns, position));
        if point.latency_ns > entry.0 {
            *entry = (point.latency_ns, position);
        }
    }
    slowest
}

/// Puts points that share a cell of time, latency, outcome and kind together.
fn bin(points: impl Iterator<Item = LatencyPoint>, axis: &Axis, scale: f64) -> Vec<LatencyPoint> {
    let mut into: Vec<LatencyPoint> = Vec::new();
    let columns = COLUMNS * scale;
    let rows = ROWS_PER_DECADE * scale;
    let mut cells: HashMap<(u32, i32, bool, usize), usize> = HashMap::new();
    for point in points {
        let column = (axis.share(point.at_ns) * columns) as u32;
        let row = ((point.latency_ns.max(1) as f64).log10() * rows) as i32;
        let key = (column, row, point.outcome == Outcome::Ok, point.kind);
        match cells.get(&key) {
            Some(position) => into[*position].count = into[*position].count.saturating_add(1),
            None => {
                cells.insert(key, into.len());
                into.push(point);
            }
        }
    }
    into
}

fn longest_gap(history: &History, axis: &Axis) -> Option<OkGap> {
    let load = axis.phases.iter().find(|phase| phase.name == "load");
    let load_end_ns = load
        .and_then(|load| u64::try_from(load.end_ns?).ok())
        .unwrap_or(u64::MAX);
    let mut ends: Vec<u64> = history
        .operations
        .iter()
        .filter(|operation| operation.outcome == Outcome::Ok)
        .filter(|operation| operation.invoked_ns <= load_end_ns)
        .filter_map(|operation| operation.completed_ns)
        .collect();
    ends.sort_unstable();
    ends.windows(2)
        .max_by_key(|pair| pair[1] - pair[0])
        .map(|pair| OkGap {
            start_ns: pair[0],
            end_ns: pair[1],
        })
}
