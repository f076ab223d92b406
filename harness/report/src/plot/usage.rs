//! The panels of each daemon's memory, descriptors and data: a line for each process.

use harness_core::meta::observed::Usage;

use super::{
    backend::{X_UNITS, Y_UNITS_PER_PX},
    chart::{draw, mesh, ticks},
    escape,
    layer::ChartRow,
    panel::{linear_marks, value_row},
};
use crate::{model::Model, text};

const HEIGHT_PX: u32 = 96;
/// The style sheet has this many colours, each with its own dashes.
const STYLES: usize = 8;

type UsageMeasure = fn(&Usage) -> Option<f64>;

const PANELS: [(&str, &str, &str, UsageMeasure); 3] = [
    (
        "panel-memory",
        "Memory",
        "MiB, without mapped files",
        |usage| Some(usage.memory_kib? as f64 / 1024.0),
    ),
    (
        "panel-descriptors",
        "Descriptors",
        "open files and sockets",
        |usage| Some(usage.descriptors? as f64),
    ),
    ("panel-data", "Data", "MiB on disk", |usage| {
        Some(usage.data_kib? as f64 / 1024.0)
    }),
];

pub(super) fn rows(model: &Model, behind: &str) -> Vec<ChartRow> {
    let usage = model.rest.record().observed.usage;
    let row = |(id, title, unit, measure): (_, _, &str, UsageMeasure)| {
        let top = usage
            .values()
            .flatten()
            .filter_map(measure)
            .reduce(f64::max)?
            .max(1.0)
            * 1.08;
        let point = |sample: &Usage| {
            let x = (sample.at_ns as f64 / model.axis.end_ns.max(1) as f64).min(1.0)
                * f64::from(X_UNITS);
            let y = (1.0 - measure(sample)? / top) * f64::from(HEIGHT_PX * Y_UNITS_PER_PX);
            Some(format!("{x:.0} {y:.0}"))
        };
        let (mut lines, mut legend) = (String::new(), String::new());
        for (number, (node, samples)) in usage.iter().enumerate() {
            let path = |points: &str| {
                format!(
                    "<path class=\"usage hue-{}\" d=\"M{points}h0\"/>",
                    number % STYLES
                )
            };
            for process in samples.chunk_by(|one, next| one.pid == next.pid) {
                let points = Vec::from_iter(process.iter().filter_map(point));
                lines.extend((!points.is_empty()).then(|| path(&points.join(" "))));
            }
            let mut values = samples.iter().filter_map(measure);
            if let Some((first, last)) = values.clone().next().zip(values.next_back()) {
                legend += &format!(
                    "<li><svg class=\"swatch\" width=\"26\" height=\"14\" aria-hidden=\"true\">{}</svg>{}: {first:.0} to {last:.0}</li>",
                    path("1 7 25 7"),
                    escape(&text::clip(node, 40))
                );
            }
        }
        let paths = draw(HEIGHT_PX, 0.0..top, model, |chart| mesh(chart, &ticks(top)))
            .map(|mesh| mesh + &lines);
        let caption = format!("{unit}; a line for each process");
        let words = format!("{title} of each daemon; the first and last values follow.");
        let (heading, marks) = ((id, title, &*caption), linear_marks(top));
        let mut row = value_row(heading, words, behind, (HEIGHT_PX, &marks), paths);
        row.svg = row
            .svg
            .map(|svg| format!("{svg}<ul class=\"legend\">{legend}</ul>"));
        Some(row)
    };
    PANELS.into_iter().filter_map(row).collect()
}
