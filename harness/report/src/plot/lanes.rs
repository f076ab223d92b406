//! Draws one lane per member: a stripe per source, brackets for joins and removes, and the role below.
//!
//! ```text
//! n4          + join · info ┌───────────────────────────
//! database    ········████████████████████████████████     filled: every live node lists it
//! truststore          ▥▥██████████████████████████████     hatched: they disagree
//! raft                                                     blank: none does
//! cache       ┄┄┄┄                                         dotted: unread
//!             pending                                      its role
//!                                            ✗ 1 ✗ 2 ✗ 3   the witnesses about it
//! ```
//!
//! Stripes are thick strokes that do not scale, so a dash pattern is a hatch at every width and every zoom,
//! and hundreds of stretches are one path.

use harness_core::order::OrderBy;
use plotters::prelude::PathElement;

use super::{
    backend::{Ink, Paint},
    chart::{draw, failed, seconds, time_ticks},
    escape,
    hatch::Hatch,
    layer::{self, ChartRow, Panel},
};
use crate::{
    model::{
        Model,
        membership::{
            MembershipView,
            lanes::{CombinedRole, MemberLane, Presence},
            standing::ChangeView,
            words,
        },
    },
    number, text,
};

/// Height of a row of brackets.
const BRACKET_PX: u32 = 17;
/// Distance of two stripes.
const STRIPE_PX: u32 = 11;
/// Height of the row of roles.
const ROLE_PX: u32 = 17;
/// Room below a lane.
const PAD_PX: u32 = 5;
/// Characters of a name that fit left of a lane.
const NAME_CHARS: usize = 11;
/// Brackets in a lane, at most.
const BRACKET_LIMIT: usize = 300;
/// Width of the page for which labels are laid out, and of one of their characters, in pixels.
const REFERENCE_PX: f64 = 900.0;
const CHARACTER_PX: f64 = 6.2;
/// Minimum width of a role interval that gets a label.
const SHORTEST_PX: f64 = 24.0;
/// Maximum number of intervals per source in the text for screen readers.
const DESCRIBED_LIMIT: usize = 8;

pub(super) fn rows(model: &Model, hatches: &[Hatch]) -> Vec<ChartRow> {
    let Some(membership) = &model.membership else {
        return Vec::new();
    };
    let lanes = &membership.lanes;
    let has_findings = lanes.iter().any(|lane| !lane.witnesses.is_empty());
    let class = |lane: &MemberLane| match has_findings && lane.witnesses.is_empty() {
        true => super::FOLDED,
        false => "member",
    };
    let mut rows: Vec<ChartRow> = lanes
        .iter()
        .map(|lane| row(model, hatches, lane, class(lane)))
        .collect();
    if let Some(first) = rows.first_mut() {
        first.title = "Membership";
        first.caption = caption(membership);
    }
    rows
}

fn caption(membership: &MembershipView) -> String {
    let mut words = format!(
        "a stripe is filled while that source of every live node lists the member; {}",
        number::counted(membership.readings, "reading")
    );
    if membership.lanes_left_out > 0 {
        let more = number::counted(membership.lanes_left_out as u64, "member");
        words.push_str(&format!("; {more} more not drawn"));
    }
    if membership
        .lanes
        .iter()
        .any(|lane| lane.stripes.iter().any(|stripe| stripe.merged))
    {
        words.push_str("; short intervals are merged and show their worst state");
    }
    words
}

/// Vertical offsets within a lane.
struct LaneLayout {
    stripes_px: u32,
    role_px: u32,
    height_px: u32,
}

impl LaneLayout {
    fn new(lane: &MemberLane) -> Self {
        let stripes_px = BRACKET_PX * lane.levels().max(1) as u32;
        let role_px = stripes_px + STRIPE_PX * lane.stripes.len() as u32;
        // The links to witnesses have a row of their own below the roles.
        let rows = 1 + u32::from(!lane.witnesses.is_empty());
        Self {
            stripes_px,
            role_px,
            height_px: role_px + rows * ROLE_PX + PAD_PX,
        }
    }

    fn stripe_middle_px(&self, stripe: usize) -> f64 {
        f64::from(self.stripes_px + STRIPE_PX * stripe as u32) + f64::from(STRIPE_PX) / 2.0
    }
}

fn row(model: &Model, hatches: &[Hatch], lane: &MemberLane, class: &'static str) -> ChartRow {
    let layout = LaneLayout::new(lane);
    let panel = Panel {
        height_px: layout.height_px,
        words: Some(words::of(lane, DESCRIBED_LIMIT)),
        links: true,
        behind: behind(model, hatches, lane, &layout),
        above: [
            brackets(model, lane),
            stopped_labels(model, lane, &layout),
            roles(model, lane, &layout),
            witness_marks(model, lane, &layout),
        ]
        .concat(),
        ..Panel::default()
    };
    let svg = paths(model, lane, &layout).map(|paths| Panel { paths, ..panel }.svg());
    ChartRow {
        id: lane.anchor.clone(),
        class,
        title: "",
        caption: String::new(),
        gutter: gutter(lane, &layout),
        svg,
    }
}

fn gutter(lane: &MemberLane, layout: &LaneLayout) -> String {
    let mut svg = format!(
        "<svg class=\"gutter\" height=\"{}\" aria-hidden=\"true\"><text class=\"who\" x=\"100%\" dx=\"-8\" y=\"13\">{}</text>",
        layout.height_px,
        escape(&text::clip(&lane.name, NAME_CHARS))
    );
    for (index, stripe) in lane.stripes.iter().enumerate() {
        let y = layout.stripe_middle_px(index) + 3.2;
        svg.push_str(&format!(
            "<text class=\"source\" x=\"100%\" dx=\"-8\" y=\"{y:.1}\">{}</text>",
            stripe.source
        ));
    }
    if !lane.roles.is_empty() {
        let y = layout.role_px + 12;
        svg.push_str(&format!(
            "<text class=\"source\" x=\"100%\" dx=\"-8\" y=\"{y}\">role</text>"
        ));
    }
    svg.push_str("</svg>");
    svg
}

fn behind(model: &Model, hatches: &[Hatch], lane: &MemberLane, layout: &LaneLayout) -> String {
    let mut svg = String::new();
    // Behind the stripes only, so that words above and below them stay readable.
    let top = (layout.stripes_px - 1).to_string();
    let height = (layout.role_px - layout.stripes_px + 2).to_string();
    for index in &lane.faults {
        let fault = &model.faults.rows[*index];
        svg.push_str(&layer::band(&model.axis, hatches, fault, (&top, &height)));
    }
    for span in lane.stopped.iter().take(BRACKET_LIMIT) {
        let down = layer::rect(&model.axis, "down", *span, (&top, &height), "");
        svg.push_str(&down);
    }
    for tick in time_ticks(model) {
        svg.push_str(&layer::line(&model.axis, "grid", tick, "0", "100%"));
    }
    svg
}

/// On the stripes, where no other label stands.
fn stopped_labels(model: &Model, lane: &MemberLane, layout: &LaneLayout) -> String {
    let (class, at) = ("role-label halo doubt", (layout.stripes_px + 9, 2));
    let spans = lane.stopped.iter().take(BRACKET_LIMIT);
    let labels = spans.map(|span| layer::lasting_label(&model.axis, class, *span, at, "stopped"));
    labels.collect()
}

fn ink(presence: Presence) -> Option<Ink> {
    Some(match presence {
        Presence::Nowhere => return None,
        Presence::Everywhere => Ink::MemberIn,
        Presence::Pending => Ink::MemberPending,
        Presence::Differ => Ink::MemberDiffers,
        Presence::Unread(Some(true)) => Ink::MemberUnreadIn,
        Presence::Unread(_) => Ink::MemberUnread,
    })
}

fn role_ink(role: CombinedRole) -> Option<Ink> {
    use harness_core::view::Role;
    Some(match role {
        CombinedRole::Role(Role::Voter) => Ink::RoleVoter,
        CombinedRole::Role(Role::StandBy) => Ink::RoleStandBy,
        CombinedRole::Role(Role::Spare) => Ink::RoleSpare,
        CombinedRole::None | CombinedRole::Pending | CombinedRole::Differ => return None,
    })
}

fn paths(
    model: &Model,
    lane: &MemberLane,
    layout: &LaneLayout,
) -> Result<String, super::PlotError> {
    let height = f64::from(layout.height_px);
    draw(layout.height_px, 0.0..height, model, |chart| {
        let mut strokes: Vec<(Ink, u64, u64, f64)> = Vec::new();
        for (index, stripe) in lane.stripes.iter().enumerate() {
            let y = height - layout.stripe_middle_px(index);
            let drawn = stripe.stretches.iter().filter_map(|stretch| {
                Some((ink(stretch.value)?, stretch.from_ns, stretch.to_ns, y))
            });
            strokes.extend(drawn);
        }
        let y = height - f64::from(layout.role_px) - 2.0;
        let roles = lane.roles.iter().filter_map(|stretch| {
            Some((role_ink(stretch.value)?, stretch.from_ns, stretch.to_ns, y))
        });
        strokes.extend(roles);
        // Sort by ink, because consecutive shapes of one paint share a path.
        strokes.order_by_key(|(ink, ..)| *ink as u8);
        let lines = strokes.into_iter().map(|(ink, from, to, y)| {
            let ends = [(seconds(from), y), (seconds(to), y)];
            PathElement::new(ends, Paint::from(ink).style())
        });
        chart.draw_series(lines).map_err(failed)?;
        Ok(())
    })
}

/// `+ join · info`.
fn bracket_words(change: &ChangeView) -> (String, String) {
    use harness_core::{history::Outcome, membership::ChangeKind};
    let sign = match change.kind {
        ChangeKind::Join if change.is_procedure() => "◆",
        ChangeKind::Join => "+",
        ChangeKind::Remove => "−",
    };
    let (outcome, brief) = match change.outcome {
        Outcome::Ok => ("", ""),
        Outcome::Fail => (" · fail", "✗"),
        Outcome::Info => (" · info", "?"),
    };
    let force = if change.force { " by force" } else { "" };
    (
        format!("{sign} {}{force}{outcome}", change.f),
        format!("{sign}{brief}"),
    )
}

fn brackets(model: &Model, lane: &MemberLane) -> String {
    let axis = &model.axis;
    let mut svg = String::new();
    let mut free_px = [0.0_f64; crate::model::membership::lanes::LEVEL_LIMIT];
    for (level, change) in lane.changes.iter().take(BRACKET_LIMIT) {
        let top = *level as u32 * BRACKET_PX;
        let (bar, foot) = ((top + 13).to_string(), (top + BRACKET_PX).to_string());
        let outcome = change.outcome.as_str();
        let class = format!("bracket {outcome}");
        let end_ns = change.end_ns.unwrap_or(axis.end_ns).max(change.start_ns);
        let mut item = layer::rect(axis, &class, (change.start_ns, end_ns), (&bar, "2"), "");
        item.push_str(&layer::line(axis, &class, change.start_ns, &bar, &foot));
        if change.end_ns.is_some() {
            item.push_str(&layer::line(axis, &class, end_ns, &bar, &foot));
        }
        let at_px = axis.share(change.start_ns) * REFERENCE_PX;
        let (full, brief) = bracket_words(change);
        let width = full.chars().count() as f64 * CHARACTER_PX + 6.0;
        let leftward = at_px + width > REFERENCE_PX;
        let left_px = if leftward { at_px - width } else { at_px };
        if left_px >= free_px[*level] {
            let end = if leftward { " end" } else { "" };
            for (size, words) in [("full", &full), ("brief", &brief)] {
                let class = format!("bracket-label halo {outcome} {size}{end}");
                item.push_str(&layer::label(
                    axis,
                    &class,
                    change.start_ns,
                    top + 11,
                    0,
                    words,
                ));
            }
            free_px[*level] = left_px + width;
        }
        let words = format!(
            "operation {}: {}, {}",
            change.index,
            lane.name,
            change.words()
        );
        svg.push_str(&anchor(model, change, &words, &item));
    }
    svg
}

/// A link to the operation's row, if it has one.
fn anchor(model: &Model, change: &ChangeView, words: &str, item: &str) -> String {
    let listed = model
        .operations
        .binary_search_by_key(&change.index, |listed| listed.index)
        .is_ok();
    let words = escape(words);
    if listed {
        format!(
            "<a href=\"#op-{}\" aria-label=\"{words}\"><title>{words}</title>{item}</a>",
            change.index
        )
    } else {
        format!("<g><title>{words}</title>{item}</g>")
    }
}

fn roles(model: &Model, lane: &MemberLane, layout: &LaneLayout) -> String {
    let mut svg = String::new();
    let mut free_px = 0.0_f64;
    for stretch in &lane.roles {
        let at_px = model.axis.share(stretch.from_ns) * REFERENCE_PX;
        let words = stretch.value.words();
        let width = words.chars().count() as f64 * CHARACTER_PX + 6.0;
        // A short interval has no room for a label; the tooltip and the lane's text still show the role.
        let own_px = model.axis.share(stretch.to_ns) * REFERENCE_PX - at_px;
        if at_px < free_px || at_px + width > REFERENCE_PX || own_px < width.min(SHORTEST_PX) {
            continue;
        }
        let class = match stretch.value {
            CombinedRole::Differ => "role-label halo bad",
            CombinedRole::Pending => "role-label halo doubt",
            CombinedRole::Role(_) | CombinedRole::None => "role-label halo",
        };
        let y = layout.role_px + 14;
        svg.push_str(&layer::lasting_label(
            &model.axis,
            class,
            (stretch.from_ns, stretch.to_ns),
            (y, 3),
            words,
        ));
        free_px = at_px + width;
    }
    svg
}

/// A frame around the interval of the lane's witnesses, and a link to each.
fn witness_marks(model: &Model, lane: &MemberLane, layout: &LaneLayout) -> String {
    let witnesses: Vec<_> = model
        .witnesses()
        .filter(|witness| lane.witnesses.contains(&witness.number))
        .collect();
    let (Some(start_ns), Some(end_ns)) = (
        witnesses.iter().map(|witness| witness.start_ns).min(),
        witnesses.iter().map(|witness| witness.end_ns).max(),
    ) else {
        return String::new();
    };
    let y = (layout.stripes_px - 1).to_string();
    let height = (layout.role_px - layout.stripes_px + 2).to_string();
    let mut svg = layer::rect(
        &model.axis,
        "proof-frame",
        (start_ns, end_ns.max(start_ns)),
        (&y, &height),
        "",
    );
    let label_px = layout.role_px + ROLE_PX + 14;
    let label = |size: &str, dx, words: &str| {
        let class = format!("row-label halo bad {size} end");
        layer::label(&model.axis, &class, end_ns, label_px, dx, words)
    };
    // Lay out from right to left, so that the labels end where the frame ends.
    let mut right_px = 3.0;
    for witness in witnesses.iter().rev() {
        let words = format!("✗ {}", witness.number);
        svg.push_str(&format!(
            "<a href=\"#{}\" aria-label=\"witness {}: {}\"><title>{}</title>{}</a>",
            escape(&witness.anchor),
            witness.number,
            escape(&witness.title),
            escape(&witness.title),
            label("full", -(right_px as i32), &words)
        ));
        right_px += words.chars().count() as f64 * 6.9 + 7.0;
    }
    // Narrow screens show one link for all witnesses.
    if let Some(first) = witnesses.first() {
        let all = number::counted(witnesses.len() as u64, "anomaly");
        svg.push_str(&format!(
            "<a href=\"#{}\" aria-label=\"the first of {all}\">{}</a>",
            escape(&first.anchor),
            label("brief", -3, &format!("✗ {all}"))
        ));
    }
    svg
}
