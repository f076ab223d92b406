//! The page of a sweep: one file, no network, no script.

use askama::Template;
use harness_core::sweep::{PointResult, PointSummary, Sweep, SweepParameters};

use super::{command_of_point, left, minimal, numbers, repaired_by, title};
use crate::RenderError;

const CSS: &str = include_str!("../../assets/sweep.css");

#[derive(Template)]
#[template(path = "sweep.html")]
struct SweepPage<'a> {
    title: String,
    policy: String,
    css: &'static str,
    sweep: &'a Sweep,
    parameters: &'a SweepParameters,
    versions: String,
    caveat: Option<&'static str>,
    warnings: &'a [String],
    fresh: Option<String>,
    ranges: Vec<RangeRow>,
    points: Vec<PointRow<'a>>,
    minimal: String,
}

struct RangeRow {
    numbers: String,
    from: String,
    to: Option<String>,
    outcome: String,
    left: String,
    own: String,
    mended: &'static str,
    invalid: String,
    struck: bool,
}

struct PointRow<'a> {
    result: &'a PointResult,
    at_ms: String,
    came: PointSummary,
    left: String,
    message: &'a str,
    mends: Vec<RepairRow>,
    invalid: String,
    command: String,
    confirmation: Option<String>,
    run_address: String,
}

struct RepairRow {
    kind: &'static str,
    end: String,
    message: String,
    left: String,
    agrees: bool,
}

/// Writes the page.
pub fn page(sweep: &Sweep) -> Result<String, RenderError> {
    page_with_warnings(sweep, &[])
}

/// Writes the page, with the [tally](crate::model::warning::tally) of its runs' warnings.
pub fn page_with_warnings(sweep: &Sweep, warnings: &[String]) -> Result<String, RenderError> {
    let versions = sweep.head.system_versions.iter();
    let versions: Vec<String> = versions
        .map(|(package, version)| format!("{package} {version}"))
        .collect();
    let ranges = sweep.ranges.iter().map(|range| RangeRow {
        numbers: numbers(range),
        from: crate::text::function(&range.from),
        to: (range.first != range.last).then(|| crate::text::function(&range.to)),
        outcome: range.came.outcome.clone(),
        left: left(&range.came).to_owned(),
        own: range.came.own.clone(),
        mended: repaired_by(sweep, &range.came),
        invalid: range.invalid.join(", "),
        struck: range.came.struck,
    });
    let parameters = &sweep.head.parameters();
    let page = SweepPage {
        parameters,
        title: title(&sweep.head),
        policy: crate::runs::policy_with(None, CSS),
        css: CSS,
        sweep,
        versions: versions.join(", "),
        caveat: parameters
            .is_simulated_cut()
            .then_some(super::SIMULATED_CUT),
        warnings,
        fresh: super::restore_times(sweep),
        ranges: ranges.collect(),
        points: sweep
            .results
            .iter()
            .map(|result| row(parameters, result))
            .collect(),
        minimal: minimal(sweep),
    };
    Ok(page.render()?)
}

fn row<'a>(sweep: &SweepParameters, result: &'a PointResult) -> PointRow<'a> {
    let came = PointSummary::of(result);
    let mends = result.mends.iter().map(|mend| RepairRow {
        kind: mend.kind.as_str(),
        end: mend
            .outcome
            .as_ref()
            .map_or_else(String::new, |outcome| outcome.end.clone()),
        message: mend
            .outcome
            .as_ref()
            .and_then(|outcome| outcome.message.clone())
            .unwrap_or_default(),
        left: mend.left.words(),
        agrees: mend.agrees,
    });
    PointRow {
        at_ms: result.point.at_ns.map_or_else(String::new, |at_ns| {
            format!("{}.{:03}", at_ns / 1_000_000, at_ns / 1_000 % 1_000)
        }),
        left: left(&came).to_owned(),
        message: result.outcome.message.as_deref().unwrap_or_default(),
        mends: mends.collect(),
        invalid: result.invalid.join(", "),
        command: command_of_point(sweep, &result.point),
        confirmation: super::confirmation(sweep, &result.point),
        run_address: crate::text::in_address(&result.run),
        came,
        result,
    }
}
