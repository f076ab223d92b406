//! Draws a witness as a timeline: a lane per process, a box per operation, a labelled arrow per edge.

mod layout;

use super::{escape, hatch::Hatch, layer};
use crate::{
    model::{
        fault::FaultRow,
        witness::{DrawnEdge, DrawnOperation, WitnessView},
    },
    number, text,
};
use layout::{
    BOX_PX, CHARACTER_PX, LEFT_PX, RankedTime, STRIP_PX, TIMES_PX, TimelineLayout, arrow_words,
};

/// Faults in the strip.
const STRIP_FAULTS: usize = 4;

/// The timeline as inline SVG.
pub fn svg(witness: &WitnessView, faults: &[FaultRow], hatches: &[Hatch]) -> String {
    let layout = TimelineLayout::new(witness);
    let mut svg = format!(
        "<svg class=\"timeline\" width=\"{w:.0}\" height=\"{h:.0}\" viewBox=\"0 0 {w:.0} {h:.0}\" role=\"img\" aria-label=\"{}\">",
        escape(&format!(
            "Timeline of witness {}: {} The operations are listed below it.",
            witness.number, witness.story
        )),
        w = layout.width,
        h = layout.height,
    );
    svg.push_str(&layout.strip(faults, hatches));
    svg.push_str(&layout.lanes());
    for reason in &witness.reasons {
        svg.push_str(&layout.arrow(reason));
    }
    for shown in &witness.operations {
        svg.push_str(&layout.operation(shown));
    }
    for reason in &witness.reasons {
        svg.push_str(&layout.words(reason));
    }
    svg.push_str(&layout.times());
    svg.push_str("</svg>");
    svg
}

impl TimelineLayout<'_> {
    fn strip(&self, faults: &[FaultRow], hatches: &[Hatch]) -> String {
        let (Some(((first, _), _)), Some(((last, _), _))) =
            (self.x.first_key_value(), self.x.last_key_value())
        else {
            return String::new();
        };
        let mut svg = String::new();
        let active = faults.iter().filter_map(|fault| {
            let (from, to) = fault.active_interval(u64::MAX)?;
            (from <= *last && to >= *first).then_some((fault, from, to))
        });
        for (index, (fault, from, to)) in active.take(STRIP_FAULTS).enumerate() {
            let left = if from <= *first {
                LEFT_PX
            } else {
                self.x_of(from)
            };
            let right = if to >= *last {
                self.width
            } else {
                self.x_of(to)
            };
            let width = (right - left).max(2.0);
            svg.push_str(&format!(
                "<rect class=\"band hue-{}\" x=\"{left:.1}\" y=\"0\" width=\"{width:.1}\" height=\"{:.1}\"{}/>",
                layer::hue_of(hatches, &fault.kind),
                self.height - TIMES_PX,
                layer::fill_of(hatches, &fault.kind),
            ));
            if index == 0 {
                let limit = (width / CHARACTER_PX) as usize;
                let words = text::clip(
                    &format!("fault {}: {}", fault.id, fault.label),
                    limit.max(8),
                );
                svg.push_str(&format!(
                    "<a href=\"#{}\"><text class=\"row-label halo\" x=\"{:.1}\" y=\"13\">{}</text></a>",
                    escape(&fault.anchor),
                    left + 4.0,
                    escape(&words)
                ));
            }
        }
        svg
    }

    fn lanes(&self) -> String {
        let mut svg = String::new();
        for (name, y) in self.witness.lanes.iter().zip(&self.lane_y) {
            let middle = y + BOX_PX / 2.0;
            svg.push_str(&format!(
                "<line class=\"lane\" x1=\"{LEFT_PX}\" x2=\"{:.0}\" y1=\"{middle}\" y2=\"{middle}\"/>\
                 <text class=\"lane-name\" x=\"{}\" y=\"{}\">{}</text>",
                self.width,
                LEFT_PX - 10.0,
                middle + 4.0,
                escape(&text::clip(name, 18))
            ));
        }
        svg
    }

    fn operation(&self, shown: &DrawnOperation) -> String {
        let (x, y) = (self.start_x(shown), self.lane_y[shown.lane]);
        let width = (self.end_x(shown) - x).max(2.0);
        let mut class = format!("op {}", shown.outcome.as_str());
        if shown.culprit {
            class.push_str(" culprit");
        }
        if shown.neighbour {
            class.push_str(" beside");
        }
        let shape = if shown.end_ns.is_some() {
            format!(
                "<rect x=\"{x:.1}\" y=\"{y}\" width=\"{width:.1}\" height=\"{BOX_PX}\" rx=\"3\"/>"
            )
        } else {
            // No right side, because the operation has no known end.
            format!(
                "<path d=\"M{right:.1} {y}H{x:.1}V{bottom}H{right:.1}\"/>\
                 <path class=\"tip\" d=\"M{tip:.1} {up}l7 5l-7 5\"/>",
                right = x + width,
                bottom = y + BOX_PX,
                tip = x + width - 9.0,
                up = y + BOX_PX / 2.0 - 5.0,
            )
        };
        let mark = if shown.culprit { "✗ " } else { "" };
        format!(
            "<a href=\"#op-{}\" class=\"{class}\">{shape}<text x=\"{:.1}\" y=\"{}\">{mark}{}</text></a>",
            shown.index,
            x + 6.0,
            y + BOX_PX / 2.0 + 4.0,
            escape(&shown.label)
        )
    }

    fn arrow(&self, reason: &DrawnEdge) -> String {
        let Some([(x1, y1), (x2, y2)]) = self.ends(reason) else {
            return String::new();
        };
        let row = self.words_y[reason.number - 1];
        let head = if row > y2 { 6.0 } else { -6.0 };
        format!(
            "<path class=\"arrow\" d=\"M{x1:.1} {y1}V{row}H{x2:.1}V{y2}\"/>\
             <path class=\"head\" d=\"M{:.1} {h}L{x2:.1} {y2}L{:.1} {h}z\"/>",
            x2 - 4.0,
            x2 + 4.0,
            h = y2 + head,
        )
    }

    fn words(&self, reason: &DrawnEdge) -> String {
        let (x, y) = self.words_at(reason);
        format!(
            "<text class=\"words halo\" x=\"{x:.1}\" y=\"{:.1}\">{}</text>",
            y - 4.0,
            escape(&arrow_words(reason))
        )
    }

    /// Draws as many start and end times of the witness's own operations as fit.
    fn times(&self) -> String {
        let own: Vec<RankedTime> = self
            .witness
            .operations
            .iter()
            .filter(|shown| !shown.neighbour)
            .filter_map(|shown| self.spans.get(&shown.index))
            .flat_map(|(start, end)| std::iter::once(*start).chain(*end))
            .collect();
        let bottom = self.height - TIMES_PX;
        // More digits need more room, which leaves fewer times to distinguish.
        let (mut decimals, mut taken) = (0, self.with_room(&own, 0));
        loop {
            let times: Vec<u64> = taken.iter().map(|(time, _)| *time).collect();
            let needed = number::decimals_apart(&times);
            if needed <= decimals {
                break;
            }
            decimals = needed;
            taken = self.with_room(&own, decimals);
        }
        let mut svg = String::new();
        for (time, x) in taken {
            svg.push_str(&format!(
                "<line class=\"guide\" x1=\"{x:.1}\" x2=\"{x:.1}\" y1=\"{STRIP_PX}\" y2=\"{}\"/>\
                 <text class=\"tick-label\" x=\"{x:.1}\" y=\"{}\">{}</text>",
                bottom + 4.0,
                bottom + 17.0,
                number::instant_to(time, decimals)
            ));
        }
        svg
    }
}

#[cfg(test)]
mod tests {
    use harness_core::history::Outcome;

    use super::{
        layout::{BETWEEN_PX, words_width},
        *,
    };

    fn shown(index: u64, lane: usize, start_ns: u64, end_ns: u64) -> DrawnOperation {
        DrawnOperation {
            index,
            lane,
            label: format!("append {index} to a long list"),
            start_ns,
            end_ns: Some(end_ns),
            outcome: Outcome::Ok,
            culprit: index == 2,
            neighbour: false,
        }
    }

    fn witness(operations: Vec<DrawnOperation>) -> WitnessView {
        WitnessView {
            anchor: "witness-1".to_owned(),
            number: 1,
            kind: "G-single".to_owned(),
            term: None,
            title: String::new(),
            brief: String::new(),
            story: String::new(),
            explanation: None,
            around: None,
            start_ns: 0,
            end_ns: 9,
            nodes: Vec::new(),
            lanes: vec!["process 0".to_owned(), "process 1".to_owned()],
            operations,
            reasons: Vec::new(),
            left_out: 0,
        }
    }

    #[test]
    fn boxes_of_a_lane_never_overlap_however_close_their_times() {
        // With millisecond resolution, operations can touch or have zero duration.
        let operations = vec![
            shown(0, 0, 1_000_000, 2_000_000),
            shown(1, 1, 2_000_000, 2_000_000),
            shown(2, 0, 2_000_000, 2_000_000),
            shown(3, 0, 2_000_000, 2_000_000),
            shown(4, 1, 2_000_000, 3_000_000),
            shown(5, 0, 2_000_000, 3_000_000),
        ];
        let witness = witness(operations);
        let layout = TimelineLayout::new(&witness);
        let mut free = [0.0; 2];
        for shown in &witness.operations {
            let (start, end) = (layout.start_x(shown), layout.end_x(shown));
            assert!(start >= free[shown.lane] + BETWEEN_PX, "{}", shown.index);
            assert!(end >= start + words_width(&shown.label), "{}", shown.index);
            free[shown.lane] = end;
        }
        // An operation of another process that starts at its end still overlaps it.
        let [first, beside, ..] = &witness.operations[..] else {
            return;
        };
        assert!(layout.start_x(beside) < layout.end_x(first));
    }

    #[test]
    fn times_have_room_for_all_their_digits() {
        let hour_ns = 3_600_000_000_000;
        let operations = (0..6)
            .map(|index| {
                shown(
                    index,
                    (index % 2) as usize,
                    hour_ns + index,
                    hour_ns + 900 * index + 1,
                )
            })
            .collect();
        let witness = witness(operations);
        let layout = TimelineLayout::new(&witness);
        let times = layout.times();
        let texts: Vec<(f64, &str)> = times
            .split("<text class=\"tick-label\" x=\"")
            .skip(1)
            .filter_map(|text| {
                let (x, rest) = text.split_once('"')?;
                let words = rest.split_once('>')?.1.split_once('<')?.0;
                Some((x.parse().ok()?, words))
            })
            .collect();
        assert!(texts.len() > 1, "{times}");
        for (place, (x, words)) in texts.iter().enumerate() {
            for (other, _) in &texts[..place] {
                assert!((x - other).abs() >= words_width(words), "{times}");
            }
        }
    }
}
