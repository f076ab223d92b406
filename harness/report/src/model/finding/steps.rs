//! The steps of a finding: the operations and faults before it, what was wrong, and what was tried afterwards.
//!
//! A finding is about a member (`member_steps`) or about data. Its own steps come first. What else happened until
//! the last of those steps is then added as context, and all steps are put in the order of time.

use std::ops::RangeInclusive;

use harness_core::{
    history::Outcome,
    holdings,
    membership::{ChangeKind, Purpose},
    meta::record::MembershipSettings,
    operation::OperationKinds,
    order::OrderBy,
};

use super::{
    Action, FindingCause, FindingInput, ShownWitness, Step, api_steps::ApiFailure,
    fault_steps::SuspectTime, holdings_steps, logs::NotableLines, sources::SourceTable,
};
use crate::{
    model::{
        check::CheckView, headline::HISTORY_FILE, membership::standing::ChangeView,
        scenario::ScenarioStepRow, witness::DrawnOperation,
    },
    number,
    text::{self, capital, full_stop},
};

/// A change that ended this shortly before a node failed is shown with the failure.
const RECENT_NS: u64 = 10 * number::NS_PER_S;
/// Later than any time of a run. A witness without a time is put there, because it may come after anything.
const END_OF_RUN_NS: u64 = u64::MAX;
/// The decimals of the seconds in a finding about a member, whose steps are far enough apart.
const DECIMALS_FOR_MEMBER: usize = 2;

// These limits keep a finding short enough to be read at once. The rest is in the report's other sections.
const OPERATION_LIMIT: usize = 5;
const PROCEDURE_LIMIT: usize = 3;
const OBSTACLE_LIMIT: usize = 3;
/// The steps of a scenario, besides its faults and the steps that the witness is about.
const SCRIPTED_LIMIT: usize = 6;

/// A step whose time is still a number. The number of decimals depends on all steps of the finding.
pub(super) struct Draft {
    pub at_ns: Option<u64>,
    pub step: Step,
}

impl Draft {
    pub fn new(at_ns: Option<u64>, text: String, anchor: &str, link: String) -> Self {
        let step = Step {
            text,
            anchor: anchor.to_owned(),
            link,
            ..Step::default()
        };
        Self { at_ns, step }
    }

    /// A step without a time that links to a section of the report.
    fn of_section(text: String, section: &str) -> Self {
        Self::new(None, text, section, section.to_owned())
    }

    /// The time by which steps are ordered.
    fn order_ns(&self) -> u64 {
        self.at_ns.unwrap_or(END_OF_RUN_NS)
    }

    pub fn of_operation(at_ns: u64, text: String, index: u64) -> Self {
        let link = format!("operation {index}");
        let mut draft = Self::new(Some(at_ns), text, &format!("op-{index}"), link);
        draft.step.operation = Some(index);
        draft
    }

    /// Notes that the step asks for this change.
    pub fn asking(mut self, change: &ChangeView, name: &String) -> Self {
        let kind = match change.kind {
            _ if change.is_procedure() => &change.f,
            ChangeKind::Join => "join",
            ChangeKind::Remove if change.force => "force-remove",
            ChangeKind::Remove => "remove",
        };
        self.step.action = Action::new(kind, std::slice::from_ref(name));
        self
    }

    pub fn of_witness(at_ns: u64, text: String, proof: ShownWitness<'_>) -> Self {
        let link = format!("witness {}", proof.shown.number);
        // A stored witness without a time has the time 0.
        let at_ns = Some(at_ns).filter(|at_ns| *at_ns > 0);
        Self::new(at_ns, text, &proof.shown.anchor, link)
    }
}

pub(super) struct TimedSteps {
    pub steps: Vec<Step>,
    pub times_ns: Vec<u64>,
}

impl<'a> FindingInput<'a> {
    /// If the cause has no witness, its only own step is the reason that `check` gives.
    pub(super) fn steps(
        &self,
        cause: &FindingCause<'a>,
        table: Option<(ShownWitness<'a>, SourceTable)>,
        check: Option<&CheckView>,
        notable: &NotableLines<'_>,
    ) -> TimedSteps {
        let member = cause.member.zip(self.membership);
        let mut drafts = match (cause.roots.first(), member) {
            (Some(root), Some((member, membership))) => {
                self.of_member(cause, *root, (member, membership), table)
            }
            (Some(root), None) => self.of_data(cause, *root, notable),
            (None, _) => Vec::from_iter(check.map(|check| {
                let (text, link) = (check.reason().to_owned(), format!("checker {}", check.name));
                Draft::new(None, text, &check.anchor, link)
            })),
        };
        let last_ns = drafts.iter().map(Draft::order_ns).max().unwrap_or(0);
        self.add_starts(&mut drafts, cause);
        let first_ns = cause.roots.first().map_or(0, |root| start_of_story(*root));
        let during = first_ns..=last_ns;
        self.add_procedures(&mut drafts, &during);
        self.add_obstacles(&mut drafts, &during);
        let scripted_left_out = self.add_scripted(&mut drafts, &during);
        self.add_leaders(&mut drafts, &during, member.is_none());
        // The member's further requests are added last. They may come after `last_ns`, and must not move that time.
        let requests_left_out = member
            .and_then(|(member, membership)| self.add_requests(&mut drafts, member, membership));
        drafts.order_by_key(Draft::order_ns);

        let times_ns: Vec<u64> = drafts.iter().filter_map(|draft| draft.at_ns).collect();
        let decimals = match member {
            Some(_) => DECIMALS_FOR_MEMBER,
            // Operations on data can be a millisecond apart.
            None => number::decimals_apart(&times_ns),
        };
        let written = |Draft { at_ns, step }| Step {
            at: at_ns.map_or_else(String::new, |ns| number::instant_to(ns, decimals)),
            ..step
        };
        let preface = self.preface(scripted_left_out);
        let all = preface.into_iter().chain(drafts).chain(requests_left_out);
        TimedSteps {
            steps: all.map(written).collect(),
            times_ns,
        }
    }

    /// The steps without a time that come before all others, since they hold for the whole run.
    fn preface(&self, scripted_left_out: usize) -> Vec<Draft> {
        let mut drafts = Vec::new();
        if self.faults.observed == 0 && self.input.meta.system != HISTORY_FILE {
            let text = "No fault takes effect in this run.".to_owned();
            drafts.push(Draft::of_section(text, "faults"));
        }
        for obstacle in MembershipSettings::of(self.input.meta).standing_obstacles {
            drafts.push(Draft::of_section(obstacle, "faults"));
        }
        if scripted_left_out > 0 {
            let more = number::counted(scripted_left_out as u64, "more step");
            let text = format!("Not shown: {more} of the scenario.");
            drafts.push(Draft::of_section(text, "scenario"));
        }
        drafts
    }

    /// Adds what else a scenario's steps did to the nodes in that time. Returns how many steps came earlier or did not fit.
    fn add_scripted(&self, drafts: &mut Vec<Draft>, during: &RangeInclusive<u64>) -> usize {
        let (first_ns, last_ns) = (*during.start(), *during.end());
        let Some(interventions) = self.interventions else {
            return 0;
        };
        // Each step of the scenario gives one or two drafts, of which the first is its start.
        let mut steps = Vec::from_iter(interventions.iter().map(|row| vec![intervention(row)]));
        if let Some(membership) = self.membership {
            for change in &membership.changes {
                if change.purpose == Purpose::Load && !change.is_procedure() {
                    steps.push(self.of_change(change, membership));
                }
            }
        }
        for row in &self.faults.rows {
            if let Some(at_ns) = self.effect_ns(row, last_ns) {
                steps.push(vec![self.fault_step(row, at_ns)]);
            }
        }
        let is_shown = |start: &Draft| {
            drafts
                .iter()
                .any(|draft| draft.step.anchor == start.step.anchor)
        };
        steps.retain(|step| step[0].at_ns <= Some(last_ns) && !is_shown(&step[0]));
        steps.order_by_key(|step| step[0].at_ns);
        let earlier = steps.partition_point(|step| step[0].order_ns() < first_ns);
        let left_out = steps.len().saturating_sub(SCRIPTED_LIMIT).max(earlier);
        drafts.extend(steps.into_iter().skip(left_out).flatten());
        left_out
    }

    /// Adds the last joins that were made to fail, since what the harness did for that can have later effects.
    fn add_obstacles(&self, drafts: &mut Vec<Draft>, during: &RangeInclusive<u64>) {
        let Some(membership) = self.membership else {
            return;
        };
        let changes = membership.changes.iter().rev();
        let hindered = changes
            .filter(|change| during.contains(&change.start_ns) && self.obstacle(change).is_some());
        for join in hindered.take(OBSTACLE_LIMIT) {
            drafts.retain(|draft| draft.step.operation != Some(join.index));
            drafts.extend(self.of_change(join, membership));
        }
    }

    /// Adds the last procedures that began in that time. A retried procedure keeps its first try, which
    /// shows the cause, and its last.
    fn add_procedures(&self, drafts: &mut Vec<Draft>, during: &RangeInclusive<u64>) {
        let Some(membership) = self.membership else {
            return;
        };
        let before = membership
            .procedures
            .iter()
            .filter(|procedure| during.contains(&procedure.start_ns));
        let mut recent = Vec::from_iter(before);
        recent.dedup_by_key(|procedure| procedure.index);
        let is_retried = |one: &&ChangeView, next: &&ChangeView| {
            one.outcome != Outcome::Ok && (&one.f, one.member) == (&next.f, next.member)
        };
        let tries = recent.chunk_by(is_retried);
        let first_and_last = tries.flat_map(|tries| tries[..1].iter().chain(tries[1..].last()));
        for procedure in first_and_last.rev().take(PROCEDURE_LIMIT) {
            drafts.retain(|draft| draft.step.operation != Some(procedure.index));
            drafts.extend(self.of_change(procedure, membership));
        }
    }

    /// The steps of an anomaly of data, of a crash, or of lost availability.
    fn of_data(
        &self,
        cause: &FindingCause<'a>,
        root: ShownWitness<'a>,
        notable: &NotableLines<'_>,
    ) -> Vec<Draft> {
        // A log line is dated by the exit that it explains, or else by its log.
        let mut witnesses = std::iter::once(&root).chain(&cause.all);
        let dated = witnesses.find(|witness| witness.stored.has_times());
        let shown = dated.unwrap_or(&root).shown;
        let mut logged = self.logged_error(root).unwrap_or_default();
        if dated.is_some_and(|witness| witness.check.name == "crashes") {
            logged.at_ns = None;
        }
        let mut operations: Vec<&DrawnOperation> = shown.operations.iter().collect();
        operations.retain(|operation| !operation.neighbour);
        operations.order_by_key(|operation| !operation.culprit);
        operations.truncate(OPERATION_LIMIT);

        let starts_ns = operations.iter().map(|operation| operation.start_ns);
        let (start_ns, end_ns) = match logged.at_ns {
            Some(at_ns) if dated.is_none() => (at_ns, at_ns),
            Some(at_ns) => (shown.start_ns.min(at_ns), shown.end_ns.max(at_ns)),
            None => (shown.start_ns, shown.end_ns),
        };
        let from_ns = starts_ns.clone().fold(start_ns, u64::min);
        let to_ns = starts_ns.fold(end_ns, u64::max);
        // If neither the witnesses nor their operations have a time, every fault of the run is suspect.
        let is_undated = to_ns == 0;
        let until_ns = if is_undated { END_OF_RUN_NS } else { to_ns };
        let time = SuspectTime {
            since_ns: start_of_story(root),
            from_ns,
            ended_ns: until_ns,
            to_ns: until_ns,
        };
        let mut drafts = self.suspect_faults(time, &shown.nodes);
        let of_api = ApiFailure::of(root);
        drafts.extend(operations.into_iter().map(|operation| {
            let text = of_api
                .as_ref()
                .and_then(|failure| failure.step(operation.index))
                .or_else(|| self.on_holdings(root, operation.index))
                .unwrap_or_else(|| {
                    let client = shown.lanes[operation.lane].replace(" · ", " on ");
                    full_stop(format!("{}: {}", capital(&client), operation.label))
                });
            Draft::of_operation(operation.start_ns, text, operation.index)
        }));
        if root.shown.operations.is_empty() {
            drafts.extend(self.last_change_of(&shown.nodes, to_ns));
        }
        let mut text = root.shown.brief.clone() + &logged.further_sentences();
        if let ("crashes", [node]) = (&*root.check.name, &*root.stored.nodes)
            && let Some(message) = notable.fatal(node, to_ns)
        {
            text = full_stop(format!("{text} It logged: {message}"));
        } else if let Some(error) = self.exit_error(root) {
            text = full_stop(format!("{text} The last error in its log: {error}"));
        }
        let mut last = Draft::of_witness(logged.at_ns.unwrap_or(to_ns), text, root);
        last.step.table = of_api.map(ApiFailure::into_table);
        drafts.push(last);
        drafts
    }

    /// The words for an operation in a witness of the checker `holdings`.
    fn on_holdings(&self, witness: ShownWitness<'_>, index: u64) -> Option<String> {
        if witness.check.name != holdings::CHECKER {
            return None;
        }
        let mut operations = self.input.history.operations.iter();
        let operation = operations.find(|operation| operation.index == index)?;
        holdings_steps::describe(operation, &OperationKinds::of(self.input.meta))
    }

    /// The last join or remove of one of these nodes, if it was under way shortly before that time.
    fn last_change_of(&self, nodes: &[String], at_ns: u64) -> Vec<Draft> {
        let Some(membership) = self.membership else {
            return Vec::new();
        };
        let last = membership.changes.iter().rfind(|change| {
            change.start_ns <= at_ns
                && nodes.contains(&membership.roster.members[change.member].name)
        });
        let recent = last.filter(|change| {
            let end_ns = change.end_ns.or(change.given_up_ns);
            end_ns.is_none_or(|ns| at_ns.saturating_sub(ns) <= RECENT_NS)
        });
        recent.map_or_else(Vec::new, |change| self.of_change(change, membership))
    }
}

/// The time before which nothing is told.
///
/// Data can be lost, and a member can go wrong, long before anything shows it. A witness of the API has every request that
/// led to it, so its story begins shortly before the first.
fn start_of_story(root: ShownWitness<'_>) -> u64 {
    if ApiFailure::of(root).is_none() {
        return 0;
    }
    let operations = root.shown.operations.iter();
    let own = operations.filter(|operation| !operation.neighbour);
    let first_ns = own.fold(root.shown.start_ns, |ns, operation| {
        ns.min(operation.start_ns)
    });
    first_ns.saturating_sub(RECENT_NS)
}

/// A step of a scenario that acted on the nodes without an operation or a fault.
fn intervention(row: &ScenarioStepRow) -> Draft {
    let end = match row.outcome {
        Some(Outcome::Ok) => "",
        Some(Outcome::Fail) => ", which fails",
        _ => ", which is not finished",
    };
    let step = text::clip(&row.step, text::VALUE_CHARS);
    let text = format!("Step of the scenario{end}: {step}");
    Draft::new(
        Some(row.start_ns),
        text,
        "scenario",
        format!("line {}", row.line),
    )
}
