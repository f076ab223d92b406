//! Draws one lane per instance: on which member it was, and in which state, in front of the faults.
//!
//! ```text
//! instance4      n2 ▒▒▒▒▒▒ n2 running ████████ n3 ▒▒▒▒ in doubt ┄┄┄┄┄┄┄┄ ✗ no-storage
//! ```

use harness_core::holdings::{InstanceLife, LIVES, LifeStage, LifeState};

use super::{
    escape,
    hatch::Hatch,
    layer::{self, ChartRow, Panel},
};
use crate::{model::Model, number, text};

const LANE_PX: u32 = 20;
/// The top and the height of a stage's bar.
const BAR_PX: (&str, &str) = ("3", "14");
const BASELINE_PX: u32 = 14;
/// Characters of a name that fit left of a lane.
const NAME_CHARS: usize = 11;
/// The width of a label's character, as a share of the axis on a page of 900 pixels.
const CHARACTER_SHARE: f64 = 6.4 / 900.0;

pub(super) fn rows(model: &Model, hatches: &[Hatch]) -> Vec<ChartRow> {
    let mut figures = model.checks.iter().flat_map(|check| &check.figures);
    let stored = figures.find(|(name, _)| name == LIVES);
    let lives: Option<Vec<InstanceLife>> = stored.and_then(|(_, it)| serde_json::from_str(it).ok());
    let numbered = lives.iter().flatten().enumerate();
    let mut rows = Vec::from_iter(numbered.map(|(at, life)| row(model, hatches, at, life)));
    if let Some(first) = rows.first_mut() {
        first.title = "Instances";
        first.caption = "on which member each was: dark while it ran, light while it was stopped, dashed while in doubt; ? is a member that the product chose".to_owned();
    }
    rows
}

/// `n2, running`.
fn describe(stage: &LifeStage) -> String {
    let state = stage.state.as_str().replace('-', " ");
    match (&stage.member, stage.state) {
        (Some(member), _) => format!("{member}, {state}"),
        (None, LifeState::InDoubt) => state,
        (None, _) => format!("?, {state}"),
    }
}

fn stage_bar(model: &Model, stage: &LifeStage, until_ns: u64) -> String {
    let (axis, span) = (&model.axis, (stage.from_ns, until_ns));
    let mut svg = layer::rect(axis, &format!("stage {}", stage.state), span, BAR_PX, "");
    let room = axis.share(until_ns) - axis.share(stage.from_ns);
    let mut labels = [describe(stage)].into_iter().chain(stage.member.clone());
    if let Some(label) = labels.find(|it| it.chars().count() as f64 * CHARACTER_SHARE < room) {
        svg += &layer::lasting_label(axis, "role-label halo", span, (BASELINE_PX, 3), &label);
    }
    let mut tooltip = format!(
        "from {}: {}",
        number::instant_fine(stage.from_ns),
        describe(stage)
    );
    tooltip.extend(stage.cause.iter().map(|cause| format!(", after {cause}")));
    format!("<g><title>{}</title>{svg}</g>", escape(&tooltip))
}

fn row(model: &Model, hatches: &[Hatch], position: usize, life: &InstanceLife) -> ChartRow {
    let bands = model.faults.rows.iter();
    let bands = bands.map(|fault| layer::band(&model.axis, hatches, fault, ("0", "100%")));
    let ends_ns = life.stages.iter().skip(1).map(|next| next.from_ns);
    let stages = life.stages.iter().zip(ends_ns.chain([model.axis.end_ns]));
    let stages = stages.filter(|(stage, _)| stage.state != LifeState::Gone);
    let mut above =
        String::from_iter(stages.map(|(stage, end_ns)| stage_bar(model, stage, end_ns)));
    if let Some((at_ns, kind)) = &life.damage {
        above += &layer::line(&model.axis, "witness", *at_ns, "0", "100%");
        let (class, label) = ("row-label halo bad end", format!("✗ {kind}"));
        above += &layer::label(&model.axis, class, *at_ns, BASELINE_PX, -4, &label);
    }
    let stages = Vec::from_iter(life.stages.iter().map(describe)).join("; ");
    let panel = Panel {
        height_px: LANE_PX,
        words: Some(format!("{}: {stages}", life.name)),
        behind: bands.collect(),
        above,
        ..Panel::default()
    };
    let gutter = format!(
        "<svg class=\"gutter\" height=\"{LANE_PX}\" aria-hidden=\"true\"><text x=\"100%\" dx=\"-8\" y=\"{BASELINE_PX}\">{}</text></svg>",
        escape(&text::clip(&life.name, NAME_CHARS))
    );
    ChartRow {
        id: format!("instance-{position}"),
        class: "member life",
        title: "",
        caption: String::new(),
        gutter,
        svg: Ok(panel.svg()),
    }
}
