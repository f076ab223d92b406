//! The page of a campaign: one file, no network, no script.

use std::collections::BTreeMap;

use askama::Template;
use harness_core::{order::InsertAll, verdict::Verdict};

use super::{
    CampaignRun, CampaignSummary, ConfigurationSummary, SignatureGroup,
    comparison::Answer,
    exploration::FindingSummary,
    lines::{self, LineList},
    text::duration,
};
use crate::{RenderError, text::capital, wall};

const CSS: &str = include_str!("../../assets/campaign.css");

#[derive(Template)]
#[template(path = "campaign.html")]
struct CampaignPage<'a> {
    summary: &'a CampaignSummary,
    results_flag: &'a str,
    failed_steps: &'a BTreeMap<String, String>,
    policy: String,
    css: &'static str,
    tone: Verdict,
    headline: String,
    started: String,
    facts: Vec<String>,
    line_lists: Vec<LineList>,
    line_notes: Vec<String>,
    signatures: Vec<SignatureRow<'a>>,
    configurations: Vec<ConfigurationRow<'a>>,
    undecided: Vec<RunLink<'a>>,
    spent: String,
}

struct SignatureRow<'a> {
    group: &'a SignatureGroup,
    past: String,
    first_seen: String,
    last_seen: String,
    example: Option<String>,
    runs: Vec<RunLink<'a>>,
}

struct ConfigurationRow<'a> {
    of: &'a ConfigurationSummary,
    signatures: Vec<&'a str>,
    runs: Vec<RunLink<'a>>,
}

#[derive(Clone)]
struct RunLink<'a> {
    run: &'a CampaignRun,
    glyph: &'static str,
    label: &'a str,
    took: String,
    report: Option<String>,
}

/// `report_of` gives the relative address of a run's report, if that still exists.
pub fn render(
    summary: &CampaignSummary,
    report_of: &dyn Fn(&CampaignRun) -> Option<String>,
) -> Result<String, RenderError> {
    render_with(summary, report_of, "")
}

/// As [`render`]. `results_flag` follows the commands that name a run or the campaign by its id.
pub fn render_with(
    summary: &CampaignSummary,
    report_of: &dyn Fn(&CampaignRun) -> Option<String>,
    results_flag: &str,
) -> Result<String, RenderError> {
    render_with_steps(summary, report_of, results_flag, &BTreeMap::new())
}

/// As [`render_with`]. `failed_steps` has the place and the answer of the step of a check, by the id of its signature.
#[doc(hidden)]
pub fn render_with_steps(
    summary: &CampaignSummary,
    report_of: &dyn Fn(&CampaignRun) -> Option<String>,
    results_flag: &str,
    failed_steps: &BTreeMap<String, String>,
) -> Result<String, RenderError> {
    let links = summary.runs.iter().map(|run| RunLink {
        run,
        glyph: run.verdict.map_or("!", Verdict::glyph),
        label: summary.name_of(run),
        took: duration(run.duration_ms),
        report: report_of(run),
    });
    let links: BTreeMap<_, _> = links.map(|link| (link.run.number, link)).insert_all();
    let links_where = |is_wanted: &dyn Fn(&CampaignRun) -> bool| {
        Vec::from_iter(links.values().filter(|link| is_wanted(link.run)).cloned())
    };
    let signatures = summary.signatures.iter().map(|group| {
        let runs: Vec<_> = group
            .runs
            .iter()
            .filter_map(|it| links.get(it))
            .cloned()
            .collect();
        let example = runs
            .iter()
            .find(|link| link.run.id() == group.example.as_deref());
        SignatureRow {
            group,
            past: summary.past_of(group),
            first_seen: wall::utc(group.first_seen_wall_ns),
            last_seen: wall::utc(group.last_seen_wall_ns),
            example: example.and_then(|link| link.report.clone()),
            runs,
        }
    });
    let configurations = summary.configurations.iter().enumerate().map(|(at, of)| {
        let shown = summary
            .signatures
            .iter()
            .filter(|it| it.configurations.contains_key(&of.label));
        ConfigurationRow {
            of,
            signatures: shown.map(|it| it.id.as_str()).collect(),
            runs: links_where(&|run| run.configuration == at),
        }
    });
    let changed = summary.changed_lines();
    let line_notes = changed.into_iter().flat_map(lines::notes);
    let page = CampaignPage {
        line_lists: changed.map(lines::lists).unwrap_or_default(),
        line_notes: line_notes.map(|note| capital(&note)).collect(),
        summary,
        results_flag,
        failed_steps,
        policy: crate::runs::policy_with(None, CSS),
        css: CSS,
        spent: duration(summary.spent_ms),
        tone: match (summary.alarms(), summary.has_gaps()) {
            (1.., _) => Verdict::Invalid,
            (_, true) => Verdict::Unknown,
            _ if changed.is_some_and(lines::is_unseen) => Verdict::Unknown,
            _ => Verdict::Valid,
        },
        headline: capital(&summary.headline()),
        started: wall::utc(summary.started_wall_ns),
        facts: summary.facts().map(|fact| capital(&fact)).collect(),
        signatures: signatures.collect(),
        configurations: configurations
            .filter(|row| row.of.counts.planned > 0)
            .collect(),
        undecided: links_where(&|run| run.reason.is_some()),
    };
    Ok(page.render()?)
}

/// The class of a finding in the page's style sheet.
fn tone(finding: &FindingSummary) -> &'static str {
    match finding.answer() {
        Some(Answer::Introduced) => "new",
        None if !finding.is_known => "new",
        _ if finding.is_unexplained() => "unknown",
        _ => "known",
    }
}
