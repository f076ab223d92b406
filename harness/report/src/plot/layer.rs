//! The layers behind and above a panel's geometry: bands, marks and text, positioned in per cent of the axis.
//!
//! Each element carries its times in `data-a` and `data-b` (microseconds since the start of the run), so that
//! the script can reposition it on zoom.

use std::fmt::Write as _;

use super::{
    PlotError,
    backend::{X_UNITS, Y_UNITS_PER_PX},
    escape,
    hatch::Hatch,
};
use crate::model::{
    axis::Axis,
    fault::{FaultRow, FaultRowState},
};

fn us(ns: u64) -> u64 {
    ns / 1_000
}

/// A position on the axis, in per cent.
pub fn percent(axis: &Axis, at_ns: u64) -> String {
    super::chart::plain(axis.share(at_ns) * 100.0) + "%"
}

/// A rectangle from one time to another.
pub fn rect(
    axis: &Axis,
    class: &str,
    (a_ns, b_ns): (u64, u64),
    (y, height): (&str, &str),
    more: &str,
) -> String {
    let width = (axis.share(b_ns) - axis.share(a_ns)).max(0.0) * 100.0;
    format!(
        "<rect class=\"{class}\" data-a=\"{}\" data-b=\"{}\" x=\"{}\" y=\"{y}\" width=\"{width:.3}%\" height=\"{height}\"{more}/>",
        us(a_ns),
        us(b_ns),
        percent(axis, a_ns),
    )
}

/// A vertical line at a time.
pub fn line(axis: &Axis, class: &str, at_ns: u64, y1: &str, y2: &str) -> String {
    let x = percent(axis, at_ns);
    format!(
        "<line class=\"{class}\" data-a=\"{}\" x1=\"{x}\" x2=\"{x}\" y1=\"{y1}\" y2=\"{y2}\"/>",
        us(at_ns)
    )
}

/// Text that starts at a time.
pub fn label(axis: &Axis, class: &str, at_ns: u64, y: u32, dx: i32, text: &str) -> String {
    format!(
        "<text class=\"{class}\" data-a=\"{}\" x=\"{}\" y=\"{y}\" dx=\"{dx}\">{}</text>",
        us(at_ns),
        percent(axis, at_ns),
        escape(text)
    )
}

/// The label of an interval. It stays visible at any zoom while part of the interval is.
pub fn lasting_label(
    axis: &Axis,
    class: &str,
    (a_ns, b_ns): (u64, u64),
    (y, dx): (u32, i32),
    text: &str,
) -> String {
    format!(
        "<text class=\"{class}\" data-a=\"{}\" data-b=\"{}\" x=\"{}\" y=\"{y}\" dx=\"{dx}\">{}</text>",
        us(a_ns),
        us(b_ns),
        percent(axis, a_ns),
        escape(text)
    )
}

/// The hatch of a kind, as an attribute.
pub fn fill_of(hatches: &[Hatch], kind: &str) -> String {
    hatches
        .iter()
        .find(|hatch| hatch.kind == kind)
        .map_or_else(String::new, |hatch| {
            format!(" fill=\"url(#{})\"", escape(&hatch.id))
        })
}

/// The colour class of a kind.
pub fn hue_of(hatches: &[Hatch], kind: &str) -> usize {
    hatches
        .iter()
        .find(|hatch| hatch.kind == kind)
        .map_or(0, |hatch| hatch.hue)
}

/// One fault's band: hatched while observed to be active, plain while injection or heal is in progress, and
/// an empty box if the effect was never observed.
pub fn band(axis: &Axis, hatches: &[Hatch], fault: &FaultRow, y: (&str, &str)) -> String {
    let hue = hue_of(hatches, &fault.kind);
    let mut svg = String::new();
    let mut draw = |class: &str, span, more: &str| {
        svg += &rect(axis, &format!("{class} hue-{hue}"), span, y, more);
    };
    let end = fault.healed_ns.unwrap_or(axis.end_ns);
    match (fault.asked_ns, fault.observed_ns) {
        (asked, Some(observed)) => {
            if let Some(asked) = asked.filter(|asked| *asked < observed) {
                draw("asked", (asked, observed), "");
            }
            let until = fault
                .heal_asked_ns
                .unwrap_or(end)
                .clamp(observed, end.max(observed));
            let class = if fault.state == FaultRowState::SelfHealed {
                "band self"
            } else {
                "band"
            };
            draw(class, (observed, until), &fill_of(hatches, &fault.kind));
            if until < end {
                draw("asked", (until, end), "");
            }
        }
        (Some(asked), None) => draw("unseen", (asked, end), ""),
        (None, None) => {}
    }
    svg
}

/// A panel with its title and value axis.
#[derive(Clone, Debug)]
pub struct ChartRow {
    /// Its id: `panel-rate`.
    pub id: String,
    /// Its class: `values`, `strip`, `member`.
    pub class: &'static str,
    /// Its title; empty for a row whose gutter has the label.
    pub title: &'static str,
    /// One sentence on how to read it.
    pub caption: String,
    /// The labels left of the panel.
    pub gutter: String,
    /// The panel, or why there is none.
    pub svg: Result<String, PlotError>,
}

/// A panel in three layers: background, scalable geometry and foreground.
#[derive(Clone, Debug, Default)]
pub struct Panel {
    pub height_px: u32,
    /// Text for screen readers; `None` if the parts have their own labels.
    pub words: Option<String>,
    /// Whether it contains links that screen readers must reach.
    pub links: bool,
    /// Drawn first.
    pub behind: String,
    /// Plotters' paths.
    pub paths: String,
    /// Drawn last.
    pub above: String,
}

impl Panel {
    /// The panel as inline SVG.
    pub fn svg(&self) -> String {
        let height = self.height_px;
        let mut svg = match &self.words {
            Some(words) => format!(
                "<svg class=\"panel\" height=\"{height}\" role=\"{}\" aria-label=\"{}\">",
                if self.links { "group" } else { "img" },
                escape(words)
            ),
            None => format!("<svg class=\"panel\" height=\"{height}\" role=\"group\">"),
        };
        svg.push_str(&self.behind);
        if !self.paths.is_empty() {
            // Writing to a string cannot fail.
            let _ = write!(
                svg,
                "<svg class=\"geo\" width=\"100%\" height=\"{height}\" viewBox=\"0 0 {X_UNITS} {}\" preserveAspectRatio=\"none\">{}</svg>",
                height * Y_UNITS_PER_PX,
                self.paths
            );
        }
        svg.push_str(&self.above);
        svg.push_str("</svg>");
        svg
    }
}
