//! `report.html`: one file, no network.
//!
//! Rules:
//! - text from systems under test is only ever written through the template's escaping,
//!   [`crate::plot::escape`] or JSON with `<` as `\u003c`;
//! - the content security policy allows exactly our script and our style sheet, by their hashes: text that
//!   slipped through would still not run;
//! - no style attribute anywhere, so that the policy can be that strict.

pub mod data;
mod raft;
mod routes;

use askama::Template;
use harness_core::verdict::Verdict;

use crate::{
    RenderError, glossary,
    model::{
        Model,
        block::{self, CheckBlock},
        fault::{FaultRow, FaultRowState, TriggerView},
        headline::{self, SIMULATION, SuggestedCommand},
        log::ExcerptLine,
        membership::{
            cell::ColumnState,
            cell::{CellKind, MatrixCell},
            lanes::MemberLane,
            statements::{self, Convergence},
            words,
        },
        witness::WitnessView,
    },
    number,
    plot::{
        escape,
        hatch::{self, Hatch},
        layer::ChartRow,
        panel, timeline,
    },
};

const CSS: &str = include_str!("../../assets/report.css");
/// Maximum number of intervals per source in the text below the lanes.
const LANE_WORDS: usize = 40;
/// Limit for each text of a scenario.
const PROSE_CHARS: usize = 1200;
const JS: &str = include_str!("../../assets/report.js");

#[derive(Template)]
#[template(path = "report.html")]
struct Page<'a> {
    m: &'a Model,
    policy: String,
    css: &'static str,
    js: &'static str,
    data: String,
    definitions: String,
    hatches: Vec<Hatch>,
    rows: Vec<ChartRow>,
    blocks: Vec<CheckBlock<'a>>,
    convergence: Vec<Convergence>,
    next_steps: Vec<SuggestedCommand>,
    simulation: &'static str,
    terms: Vec<&'static glossary::Term>,
}

/// Writes the page.
pub fn render(model: &Model) -> Result<String, RenderError> {
    let hatches = hatch::hatches(&model.faults.kinds());
    let page = Page {
        m: model,
        policy: crate::runs::policy_with(Some(crate::runs::source(JS)), CSS),
        css: CSS,
        js: JS,
        data: data::encode(model)?,
        definitions: hatch::definitions(&hatches),
        rows: panel::rows(model, &hatches),
        blocks: block::blocks(&model.checks),
        convergence: statements::convergence(&model.checks),
        hatches,
        next_steps: headline::next_steps(model),
        simulation: SIMULATION,
        terms: terms(model),
    };
    Ok(page.render()?)
}

/// The terms for this page's glossary.
fn terms(model: &Model) -> Vec<&'static glossary::Term> {
    let occurs = |term: &&glossary::Term| model.witnesses().any(|one| one.term == Some(*term));
    let anomalies = glossary::ANOMALIES
        .iter()
        .chain(glossary::findings())
        .filter(occurs);
    glossary::TERMS.iter().chain(anomalies).collect()
}

impl Page<'_> {
    fn is_folded(&self, rows: &[ChartRow]) -> bool {
        rows.iter().all(|row| row.class == crate::plot::FOLDED)
    }

    fn row_groups(&self) -> impl Iterator<Item = &[ChartRow]> {
        self.rows.chunk_by(|a, b| a.class == b.class)
    }

    /// A term as a glossary link with a tooltip.
    fn term(&self, word: &str) -> String {
        self.term_as(word, word)
    }

    /// Like `term`, with `shown` as the link text.
    fn term_as(&self, word: &str, shown: &str) -> String {
        match glossary::find(word) {
            Some(term) => format!(
                "<a class=\"term\" href=\"#{}\" data-help=\"{}\">{}</a>",
                term.anchor,
                escape(term.help),
                escape(shown)
            ),
            None => escape(shown),
        }
    }

    fn prose(&self, text: &str) -> String {
        crate::text::clip(text, PROSE_CHARS)
    }

    fn glyph(&self, verdict: &Verdict) -> &'static str {
        verdict.glyph()
    }

    fn word(&self, verdict: &Verdict) -> &'static str {
        verdict.as_str()
    }

    fn verdict_term(&self, verdict: &Verdict) -> String {
        self.term(&verdict.as_str().replace('-', " "))
    }

    fn raft_logs(&self, check: &crate::model::check::CheckView, witness: &WitnessView) -> String {
        let position = check
            .witnesses
            .iter()
            .position(|one| one.number == witness.number);
        position
            .and_then(|position| raft::table(check, position))
            .unwrap_or_default()
    }

    fn route_map(&self, check: &crate::model::check::CheckView) -> String {
        routes::map(check).unwrap_or_default()
    }

    fn timeline(&self, witness: &WitnessView) -> String {
        timeline::svg(witness, &self.m.faults.rows, &self.hatches)
    }

    fn swatch(&self, hatch: &Hatch) -> String {
        format!(
            "<svg class=\"swatch\" width=\"26\" height=\"14\" aria-hidden=\"true\"><rect class=\"band hue-{}\" width=\"26\" height=\"14\" fill=\"url(#{})\"/></svg>",
            hatch.hue,
            escape(&hatch.id)
        )
    }

    fn lane_words(&self, lane: &MemberLane) -> String {
        words::of(lane, LANE_WORDS)
    }

    /// A cell's symbol, and its text for screen readers.
    fn cell(&self, cell: &MatrixCell) -> String {
        let (sign, spoken) = match cell.kind {
            CellKind::In if cell.outside => ("lists it", "lists it, but is not compared"),
            CellKind::In => ("✓", "listed"),
            CellKind::Out => ("·", "not listed"),
            CellKind::Unread => ("?", "unread"),
            CellKind::Stopped => ("–", "stopped"),
        };
        if !cell.differs.is_empty() {
            return format!("<b>✗ {}</b>", escape(&cell.differs));
        }
        let why = match cell.why {
            "" => String::new(),
            why => format!("<small>{}</small>", escape(why)),
        };
        format!(
            "<span aria-hidden=\"true\">{sign}</span><span class=\"heard\">{spoken}</span>{why}"
        )
    }

    fn cell_class(&self, cell: &MatrixCell) -> String {
        let kind = match cell.kind {
            CellKind::In => "in",
            CellKind::Out => "out",
            CellKind::Unread => "unread",
            CellKind::Stopped => "stopped",
        };
        let mut class = kind.to_owned();
        for (holds, word) in [
            (!cell.differs.is_empty(), " odd"),
            (cell.first, " edge"),
            (!cell.counts, " aside"),
        ] {
            if holds {
                class.push_str(word);
            }
        }
        class
    }

    fn node_state(&self, state: &ColumnState) -> &'static str {
        match state {
            ColumnState::Live => "",
            ColumnState::Stopped => "stopped",
            ColumnState::Outside => "not a member",
            ColumnState::Doubtful => "in doubt",
            ColumnState::Spare => "spare",
        }
    }

    fn at(&self, ns: &Option<u64>) -> String {
        ns.map_or_else(|| "–".to_owned(), number::instant_fine)
    }

    fn count(&self, value: impl std::borrow::Borrow<u64>) -> String {
        number::count(*value.borrow())
    }

    fn duration(&self, ns: &u64) -> String {
        number::duration(*ns)
    }

    fn instant(&self, ns: &u64) -> String {
        number::instant_fine(*ns)
    }

    /// The delay between requesting a fault and observing its effect.
    fn lag(&self, fault: &FaultRow) -> String {
        match (fault.asked_ns, fault.observed_ns) {
            (Some(asked), Some(observed)) if observed >= asked => {
                format!("{} after the request", number::duration(observed - asked))
            }
            _ => String::new(),
        }
    }

    /// Describes a fault's trigger, when it fired, and how late the fault took effect.
    fn waited(&self, fault: &FaultRow) -> String {
        let fired = match &fault.waited {
            None => return String::new(),
            Some(TriggerView::For(what)) if fault.state == FaultRowState::OnlyPlanned => {
                return format!("waits for {what}");
            }
            Some(TriggerView::For(what)) => return format!("waited for {what}, which never fired"),
            Some(TriggerView::Fired(fired)) => fired,
        };
        let mut text = format!(
            "waited for {} at {}",
            fired.what,
            number::instant_fine(fired.at_ns)
        );
        if let Some(bound_ns) = fired.bound_ns.filter(|bound_ns| *bound_ns > 0) {
            text = format!("{text} (± {})", number::duration(bound_ns));
        }
        if fired.delay_ns > 0 {
            text = format!("{text}, then {}", number::duration(fired.delay_ns));
        }
        match fired.late_ns {
            Some(late_ns) => format!("{text}; took effect {} late", number::duration(late_ns)),
            None => text,
        }
    }

    fn in_force(&self, fault: &FaultRow) -> String {
        match (fault.observed_ns, fault.healed_ns) {
            (Some(from), Some(to)) if to >= from => {
                format!("active for {}", number::duration(to - from))
            }
            _ => String::new(),
        }
    }

    /// Renders and escapes a log line; the markup depends on its kind.
    fn log_line(&self, line: &ExcerptLine) -> String {
        match line {
            ExcerptLine::LeftOut(count) => {
                format!(
                    "<span class=\"cut\">… {} left out</span>\n",
                    number::counted(*count, "line")
                )
            }
            ExcerptLine::Mark(moment) => format!(
                "<a class=\"mark\" href=\"#{}\">▸ {} · {}</a>\n",
                escape(&moment.anchor),
                number::instant_fine(moment.at_ns),
                escape(&moment.what)
            ),
            ExcerptLine::Text { at, text, alarm } => {
                let at = at.as_deref().unwrap_or_default();
                let class = if *alarm { " class=\"alarming\"" } else { "" };
                format!("<span{class}><b>{at:>10}</b>  {}</span>\n", escape(text))
            }
        }
    }

    fn has_logs(&self) -> bool {
        self.m.nodes.iter().any(|node| !node.excerpts.is_empty())
    }
}
