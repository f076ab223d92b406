//! The data for the page's tooltips. It is stored in columns, which take a third of the size of rows.

use std::collections::HashMap;

use harness_core::history::Outcome;
use serde::Serialize;

use crate::{
    model::{
        Model,
        membership::{MembershipView, lanes::Presence, leader},
        series::SeriesWindow,
    },
    number::{NS_PER_MS, NS_PER_S},
    plot::panel,
};

#[derive(Serialize)]
struct PageData<'a> {
    started_wall_ms: u64,
    end_us: u64,
    window_us: u64,
    kinds: Vec<&'a str>,
    faults: Vec<FaultData<'a>>,
    rate: RateData,
    quantiles_us: [Vec<Option<u64>>; 3],
    latency_ms: (f64, f64),
    points: PointColumns,
    /// Text of each [`Presence`], by index.
    held: Vec<&'static str>,
    lanes: Vec<LaneData<'a>>,
    /// Distinct detail texts (which nodes disagree), by index.
    said: Vec<&'a str>,
    /// Start, leader and end.
    led: Vec<(u64, String, u64)>,
}

/// An interval's start, its presence index, and its detail index plus 1 (0 for no detail).
type IntervalStart = (u64, usize, usize);

/// One lane: its sources with the starts of their stretches, and its roles.
#[derive(Serialize)]
struct LaneData<'a> {
    id: &'a str,
    until_us: u64,
    sources: Vec<(&'static str, Vec<IntervalStart>)>,
    roles: Vec<(u64, u64, &'static str)>,
}

#[derive(Serialize)]
struct FaultData<'a> {
    id: u32,
    label: &'a str,
    from_us: u64,
    to_us: u64,
}

#[derive(Serialize)]
struct RateData {
    ok: Vec<f64>,
    fail: Vec<f64>,
    info: Vec<f64>,
}

/// Columns of equal length: start, latency, 1 if failed, operations, index, process, kind.
#[derive(Default, Serialize)]
struct PointColumns {
    t: Vec<u64>,
    l: Vec<u64>,
    o: Vec<u8>,
    n: Vec<u32>,
    i: Vec<u64>,
    p: Vec<u64>,
    k: Vec<usize>,
}

/// Encodes the data as JSON that cannot close the surrounding `<script>`.
pub(super) fn encode(model: &Model) -> Result<String, serde_json::Error> {
    let series = &model.series;
    let quantile = |pick: fn(&crate::model::tally::Quantiles) -> u64| {
        let of =
            |window: &SeriesWindow| window.latency.as_ref().map(|latency| pick(latency) / 1_000);
        series.windows.iter().map(of).collect()
    };
    let rate = |pick: fn(&SeriesWindow) -> u64| {
        let per_second = NS_PER_S as f64 / series.window_ns as f64;
        let of = |window: &SeriesWindow| (pick(window) as f64 * per_second * 100.0).round() / 100.0;
        series.windows.iter().map(of).collect()
    };
    let mut points = PointColumns::default();
    for point in &series.points {
        points.t.push(point.at_ns / 1_000);
        points.l.push(point.latency_ns / 1_000);
        points.o.push(u8::from(point.outcome != Outcome::Ok));
        points.n.push(point.count);
        points.i.push(point.index);
        points.p.push(point.process);
        points.k.push(point.kind);
    }
    let (lanes, said) = model.membership.as_ref().map(lanes).unwrap_or_default();
    let data = PageData {
        started_wall_ms: model.axis.started_wall_ns / NS_PER_MS,
        end_us: model.axis.end_ns / 1_000,
        window_us: series.window_ns / 1_000,
        kinds: model
            .tally
            .kinds
            .iter()
            .map(|kind| kind.name.as_str())
            .collect(),
        faults: model
            .faults
            .rows
            .iter()
            .filter_map(|row| {
                let (from, to) = row.active_interval(model.axis.end_ns)?;
                Some(FaultData {
                    id: row.id,
                    label: &row.label,
                    from_us: from / 1_000,
                    to_us: to / 1_000,
                })
            })
            .collect(),
        rate: RateData {
            ok: rate(|window| window.counts.ok),
            fail: rate(|window| window.counts.fail),
            info: rate(|window| window.counts.info),
        },
        quantiles_us: [
            quantile(|latency| latency.p50_ns),
            quantile(|latency| latency.p95_ns),
            quantile(|latency| latency.p99_ns),
        ],
        latency_ms: panel::latency_range_ms(series),
        points,
        held: PRESENCES.map(Presence::words).to_vec(),
        led: led(model),
        lanes,
        said,
    };
    Ok(escape_json(&serde_json::to_string(&data)?))
}

/// All values of a stripe; the page's data refers to them by index.
const PRESENCES: [Presence; 7] = [
    Presence::Nowhere,
    Presence::Everywhere,
    Presence::Pending,
    Presence::Unread(Some(true)),
    Presence::Unread(Some(false)),
    Presence::Unread(None),
    Presence::Differ,
];

fn led(model: &Model) -> Vec<(u64, String, u64)> {
    let led = leader::of_run(model).into_iter();
    led.map(|one| (one.from_ns / 1_000, one.value.words(), one.to_ns / 1_000))
        .collect()
}

fn lanes(membership: &MembershipView) -> (Vec<LaneData<'_>>, Vec<&str>) {
    let mut said: Vec<&str> = Vec::new();
    let mut numbers: HashMap<&str, usize> = HashMap::new();
    let mut lanes = Vec::with_capacity(membership.lanes.len());
    for lane in &membership.lanes {
        let mut sources = Vec::new();
        for stripe in &lane.stripes {
            let mut starts = Vec::with_capacity(stripe.stretches.len());
            for stretch in &stripe.stretches {
                let held = PRESENCES.iter().position(|held| *held == stretch.value);
                let who = stretch.detail.as_deref().map_or(0, |words| {
                    *numbers.entry(words).or_insert_with(|| {
                        said.push(words);
                        said.len()
                    })
                });
                starts.push((stretch.from_ns / 1_000, held.unwrap_or_default(), who));
            }
            sources.push((stripe.source.as_str(), starts));
        }
        let ends = lane
            .stripes
            .iter()
            .filter_map(|stripe| stripe.stretches.last());
        lanes.push(LaneData {
            id: &lane.anchor,
            until_us: ends.map(|last| last.to_ns).max().unwrap_or_default() / 1_000,
            sources,
            roles: lane
                .roles
                .iter()
                .map(|role| (role.from_ns / 1_000, role.to_ns / 1_000, role.value.words()))
                .collect(),
        });
    }
    (lanes, said)
}

/// In JSON these characters occur inside strings only, where `\u` may stand for them.
fn escape_json(json: &str) -> String {
    json.replace('<', "\\u003c")
        .replace('>', "\\u003e")
        .replace('&', "\\u0026")
        .replace('\u{2028}', "\\u2028")
        .replace('\u{2029}', "\\u2029")
}
