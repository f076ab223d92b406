//! Computes the positions of a timeline's boxes, arrows and labels.
//!
//! Rules:
//! - Order and overlap are accurate: an end before a start is left of it. Long waits are shortened.
//! - A box is at least as wide as its label, so nothing overlaps. The lanes grow and scroll instead.
//! - Each arrow's label has its own row between the lanes.

use std::collections::BTreeMap;

use harness_core::order::{InsertAll, OrderBy};

use crate::{
    model::witness::{DrawnEdge, DrawnOperation, WitnessView},
    number, text,
};

/// Width of a character of the boxes' font.
pub(super) const CHARACTER_PX: f64 = 6.9;
/// Left edge of the lanes.
pub(super) const LEFT_PX: f64 = 132.0;
/// Height of a box.
pub(super) const BOX_PX: f64 = 24.0;
/// Height of a row of arrow labels.
const WORDS_PX: f64 = 20.0;
/// Between a lane and what is above and below.
const PAD_PX: f64 = 9.0;
/// Height of the strip of faults.
pub(super) const STRIP_PX: f64 = 18.0;
/// Height of the strip of times.
pub(super) const TIMES_PX: f64 = 22.0;
/// Minimum and maximum distance between two events, unless a box needs more.
const STEP_PX: (f64, f64) = (12.0, 64.0);
/// Room between two boxes of one lane.
pub(super) const BETWEEN_PX: f64 = 8.0;
/// How far an open-ended box extends beyond its label.
const OPEN_PX: f64 = 56.0;
/// Limit for an arrow's label. The list below the timeline has the full text.
const WORDS_CHARS: usize = 72;
/// Gap between a stroke and the label to its right.
const BESIDE_PX: f64 = 7.0;
/// Minimum width of a time label.
const TIME_PX: f64 = 66.0;

/// The time of a start or end, and its rank among equal times. Starts (0) precede ends (1), because intervals
/// are closed. A process is sequential, so a start at the time of its own previous end ranks after it (2, 3,
/// …).
pub(super) type RankedTime = (u64, u32);

/// When an operation starts and ends.
type RankedSpan = (RankedTime, Option<RankedTime>);

/// Pixel positions of a timeline's parts.
pub(super) struct TimelineLayout<'a> {
    pub witness: &'a WitnessView,
    pub spans: BTreeMap<u64, RankedSpan>,
    pub x: BTreeMap<RankedTime, f64>,
    pub lane_y: Vec<f64>,
    /// The y of each edge's label, indexed by its number minus 1.
    pub words_y: Vec<f64>,
    pub width: f64,
    pub height: f64,
}

impl<'a> TimelineLayout<'a> {
    pub(super) fn new(witness: &'a WitnessView) -> Self {
        let spans = spans(witness);
        let (x, mut width) = columns(witness, &spans);
        let lanes = witness.lanes.len().max(1);
        let mut rows = vec![0_usize; lanes];
        let lane_of = |index: u64| {
            let found = witness.operations.iter().find(|shown| shown.index == index);
            found.map_or(0, |shown| shown.lane)
        };
        let slots: Vec<(usize, usize)> = witness
            .reasons
            .iter()
            .map(|reason| {
                let upper = lane_of(reason.from).min(lane_of(reason.to));
                rows[upper] += 1;
                (upper, rows[upper] - 1)
            })
            .collect();
        let mut lane_y = Vec::with_capacity(lanes);
        let mut y = STRIP_PX + PAD_PX;
        for count in &rows {
            lane_y.push(y);
            y += BOX_PX + PAD_PX + *count as f64 * WORDS_PX + PAD_PX;
        }
        let words_y = slots
            .into_iter()
            .map(|(lane, row)| lane_y[lane] + BOX_PX + PAD_PX + (row as f64 + 0.85) * WORDS_PX)
            .collect();
        let mut layout = Self {
            witness,
            spans,
            x,
            lane_y,
            words_y,
            width,
            height: y + TIMES_PX,
        };
        for reason in &witness.reasons {
            width = width.max(layout.words_at(reason).0 + words_width(&arrow_words(reason)) + 30.0);
        }
        layout.width = width;
        layout
    }

    fn find(&self, index: u64) -> Option<&'a DrawnOperation> {
        self.witness
            .operations
            .iter()
            .find(|shown| shown.index == index)
    }

    fn x_at(&self, moment: RankedTime) -> Option<f64> {
        self.x.get(&moment).copied()
    }

    pub(super) fn start_x(&self, shown: &DrawnOperation) -> f64 {
        let span = self.spans.get(&shown.index);
        span.and_then(|(start, _)| self.x_at(*start))
            .unwrap_or(LEFT_PX)
    }

    pub(super) fn end_x(&self, shown: &DrawnOperation) -> f64 {
        match self.spans.get(&shown.index) {
            Some((_, Some(end))) => self.x_at(*end).unwrap_or(self.width),
            _ => self.width - 6.0,
        }
    }

    /// Where an arrow leaves or meets a box.
    fn anchor_x(&self, shown: &DrawnOperation, towards_end: bool) -> f64 {
        let (start, end) = (self.start_x(shown), self.end_x(shown));
        let inset = ((end - start) / 3.0).min(24.0);
        if towards_end && shown.end_ns.is_some() {
            end - inset
        } else {
            start + inset
        }
    }

    /// Interpolates the x of a time between two events.
    pub(super) fn x_of(&self, at_ns: u64) -> f64 {
        let before = self.x.range(..=(at_ns, u32::MAX)).next_back();
        let after = self.x.range((at_ns, u32::MAX)..).next();
        match (before, after) {
            (Some(((from, _), x)), Some(((to, _), next))) if to > from => {
                x + (next - x) * ((at_ns - from) as f64 / (to - from) as f64)
            }
            (Some((_, x)), _) => *x,
            (None, Some((_, x))) => *x,
            (None, None) => LEFT_PX,
        }
    }

    /// Where an arrow leaves a box, and where it meets one.
    pub(super) fn ends(&self, reason: &DrawnEdge) -> Option<[(f64, f64); 2]> {
        let (from, to) = (self.find(reason.from)?, self.find(reason.to)?);
        let row = self.words_y[reason.number - 1];
        let side = |shown: &DrawnOperation| {
            let top = self.lane_y[shown.lane];
            if row > top { top + BOX_PX } else { top }
        };
        Some([
            (self.anchor_x(from, true), side(from)),
            (self.anchor_x(to, false), side(to)),
        ])
    }

    /// The vertical strokes of an arrow, as `(x, top, bottom)`.
    fn strokes(&self, reason: &DrawnEdge) -> Option<[(f64, f64, f64); 2]> {
        let row = self.words_y[reason.number - 1];
        let ends = self.ends(reason)?;
        Some(ends.map(|(x, side)| (x, side.min(row), side.max(row))))
    }

    /// The position of an arrow's label: right of its upper stroke and of any stroke that would cross it.
    pub(super) fn words_at(&self, reason: &DrawnEdge) -> (f64, f64) {
        let x = match (self.find(reason.from), self.find(reason.to)) {
            (Some(from), Some(to)) => {
                let (x1, x2) = (self.anchor_x(from, true), self.anchor_x(to, false));
                match from.lane.cmp(&to.lane) {
                    std::cmp::Ordering::Less => x1,
                    std::cmp::Ordering::Greater => x2,
                    std::cmp::Ordering::Equal => x1.max(x2),
                }
            }
            _ => LEFT_PX,
        };
        let y = self
            .words_y
            .get(reason.number - 1)
            .copied()
            .unwrap_or_default();
        let width = words_width(&arrow_words(reason));
        let mut strokes: Vec<f64> = self
            .witness
            .reasons
            .iter()
            .filter_map(|other| self.strokes(other))
            .flatten()
            .filter(|(_, top, bottom)| *top < y - 1.0 && *bottom > y - WORDS_PX)
            .map(|(at, _, _)| at)
            .collect();
        strokes.order_by(f64::total_cmp);
        let mut x = x + BESIDE_PX;
        for stroke in strokes {
            if stroke > x - BESIDE_PX && stroke < x + width {
                x = stroke + BESIDE_PX;
            }
        }
        (x, y)
    }

    /// Selects the moments whose time labels do not overlap. Earlier entries take priority.
    pub(super) fn with_room(&self, moments: &[RankedTime], decimals: usize) -> Vec<(u64, f64)> {
        let mut taken: Vec<(u64, f64)> = Vec::new();
        for moment in moments {
            let Some(x) = self.x_at(*moment) else {
                continue;
            };
            let room = words_width(&number::instant_to(moment.0, decimals)).max(TIME_PX);
            if taken.iter().all(|(_, other)| (other - x).abs() >= room) {
                taken.push((moment.0, x));
            }
        }
        taken
    }
}

pub(super) fn words_width(words: &str) -> f64 {
    words.chars().count() as f64 * CHARACTER_PX
}

pub(super) fn arrow_words(reason: &DrawnEdge) -> String {
    format!(
        "{}. {}",
        reason.number,
        text::clip(&reason.words, WORDS_CHARS)
    )
}

/// When each operation starts and ends, by index.
fn spans(witness: &WitnessView) -> BTreeMap<u64, RankedSpan> {
    let mut shown: Vec<&DrawnOperation> = witness.operations.iter().collect();
    shown.order_by_key(|shown| shown.index);
    let mut last: Vec<Option<RankedTime>> = vec![None; witness.lanes.len().max(1)];
    shown
        .into_iter()
        .map(|shown| {
            let behind = last[shown.lane].filter(|(time, _)| *time == shown.start_ns);
            let start = (shown.start_ns, behind.map_or(0, |(_, rank)| rank + 1));
            let end = shown.end_ns.map(|end| match end == shown.start_ns {
                true => (end, start.1 + 1),
                false => (end, 1),
            });
            last[shown.lane] = end;
            (shown.index, (start, end))
        })
        .insert_all()
}

/// The x of each start and end, and the total width.
fn columns(
    witness: &WitnessView,
    spans: &BTreeMap<u64, RankedSpan>,
) -> (BTreeMap<RankedTime, f64>, f64) {
    let mut moments: BTreeMap<RankedTime, Vec<(&DrawnOperation, RankedSpan)>> = BTreeMap::new();
    for shown in &witness.operations {
        let Some(span) = spans.get(&shown.index) else {
            continue;
        };
        for moment in std::iter::once(span.0).chain(span.1) {
            moments.entry(moment).or_default().push((shown, *span));
        }
    }
    let times: Vec<u64> = moments.keys().map(|(time, _)| *time).collect();
    let shortest = times
        .windows(2)
        .map(|pair| pair[1] - pair[0])
        .filter(|step| *step > 0)
        .min()
        .unwrap_or(1);
    let mut positions: BTreeMap<RankedTime, f64> = BTreeMap::new();
    let mut lane_free = vec![LEFT_PX; witness.lanes.len().max(1)];
    let mut width = LEFT_PX + TIME_PX;
    let mut previous: Option<(u64, f64)> = None;
    for (moment, concerned) in &moments {
        let mut x = match previous {
            None => LEFT_PX + 4.0,
            Some((time, x)) => {
                let waited = (moment.0 - time) as f64 / shortest as f64;
                x + (STEP_PX.0 + 6.0 * (1.0 + waited).log2()).min(STEP_PX.1)
            }
        };
        for (shown, (start, _)) in concerned {
            let words = words_width(&shown.label) + if shown.culprit { 26.0 } else { 12.0 };
            if moment != start {
                let start = positions.get(start).copied().unwrap_or(x);
                x = x.max(start + words);
            } else {
                x = x.max(lane_free[shown.lane] + BETWEEN_PX);
                if shown.end_ns.is_none() {
                    width = width.max(x + words + OPEN_PX);
                }
            }
        }
        for (shown, _) in concerned {
            lane_free[shown.lane] = lane_free[shown.lane].max(x);
        }
        positions.insert(*moment, x);
        previous = Some((moment.0, x));
        width = width.max(x + TIME_PX / 2.0);
    }
    // The timeline must be wide enough for the label of every open-ended box.
    for shown in witness
        .operations
        .iter()
        .filter(|shown| shown.end_ns.is_none())
    {
        let span = spans.get(&shown.index);
        let start = span
            .and_then(|(start, _)| positions.get(start).copied())
            .unwrap_or(LEFT_PX);
        width = width.max(start + words_width(&shown.label) + OPEN_PX);
    }
    (positions, width + 8.0)
}
