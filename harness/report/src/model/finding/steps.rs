//! The steps of a finding: the operations and faults before it, what was wrong, and what was tried afterwards.

use harness_core::{
    event::ANSWERED_ERROR,
    facts::LOG_FOLLOWS,
    fault::FaultRecord,
    history::Outcome,
    membership::{ChangeKind, JoinValue, Purpose},
    order::OrderBy,
};
use serde::Deserialize as _;

use super::{
    Action, Cause, Evidence, Proof, Step,
    logs::NotableLines,
    requests::{noun, obstacle_words, repair, request},
    sources::SourceTable,
};
use crate::{
    model::{
        check::CheckView,
        fault::{FaultRow, TriggerView},
        headline::HISTORY_FILE,
        membership::{MembershipView, roster::Id, standing::ChangeView},
        scenario::ScenarioStepRow,
        witness::DrawnOperation,
    },
    number,
    text::{self, capital, full_stop},
};

const FAULT_LIMIT: usize = 3;
const AIMED_FAULT_LIMIT: usize = 6;
/// A state is dated from its first write, which can precede the fault that makes it last.
const LATE_FAULT_NS: u64 = 10 * number::NS_PER_S;
const RECENT_NS: u64 = 10 * number::NS_PER_S;
const OPERATION_LIMIT: usize = 5;
const PROCEDURE_LIMIT: usize = 3;
const OBSTACLE_LIMIT: usize = 3;
/// Steps of a scenario, besides its faults and those that the witness is about.
const SCRIPTED_LIMIT: usize = 6;
const CAUSE_CHARS: usize = 110;
const MESSAGE_CHARS: usize = 2000;

/// A step before its time is written.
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

    pub fn of_operation(at_ns: u64, text: String, index: u64) -> Self {
        let link = format!("operation {index}");
        let mut draft = Self::new(Some(at_ns), text, &format!("op-{index}"), link);
        draft.step.operation = Some(index);
        draft
    }

    /// Notes that the step asks for this change.
    pub fn asking(mut self, change: &ChangeView, name: &String) -> Self {
        let kind = match change.kind {
            _ if change.procedure.is_some() => &change.f,
            ChangeKind::Join => "join",
            ChangeKind::Remove if change.force => "force-remove",
            ChangeKind::Remove => "remove",
        };
        self.step.action = Action::new(kind, std::slice::from_ref(name));
        self
    }

    fn of_witness(at_ns: u64, text: String, proof: Proof<'_>) -> Self {
        let link = format!("witness {}", proof.shown.number);
        // A witness without a time has 0.
        let at_ns = Some(at_ns).filter(|at_ns| *at_ns > 0);
        Self::new(at_ns, text, &proof.shown.anchor, link)
    }
}

pub(super) struct TimedSteps {
    pub steps: Vec<Step>,
    pub times_ns: Vec<u64>,
}

impl<'a> Evidence<'a> {
    /// `check` speaks for a cause that has no witness.
    pub(super) fn steps(
        &self,
        cause: &Cause<'a>,
        table: Option<(Proof<'a>, SourceTable)>,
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
        // A witness without a time may come after anything.
        let times_ns = drafts.iter().map(|draft| draft.at_ns.unwrap_or(u64::MAX));
        let last_ns = times_ns.max().unwrap_or(0);
        self.add_procedures(&mut drafts, last_ns);
        self.add_obstacles(&mut drafts, last_ns);
        let left_out = self.add_scripted(&mut drafts, last_ns);
        self.add_leaders(&mut drafts, last_ns, member.is_none());
        // These may come last, and must not make other steps look relevant.
        let untold = member
            .and_then(|(member, membership)| self.add_requests(&mut drafts, member, membership));
        drafts.order_by_key(|draft| draft.at_ns.unwrap_or(u64::MAX));
        drafts.extend(untold);
        if left_out > 0 {
            let text = format!(
                "Not shown: {} of the scenario.",
                number::counted(left_out as u64, "more step")
            );
            drafts.insert(0, Draft::new(None, text, "scenario", "scenario".to_owned()));
        }
        let standing = &self.input.meta.workload_options["standing_obstacles"];
        let standing = Vec::<String>::deserialize(standing)
            .unwrap_or_default()
            .into_iter();
        drafts.splice(
            ..0,
            standing.map(|text| Draft::new(None, text, "faults", "faults".to_owned())),
        );
        let times_ns: Vec<u64> = drafts.iter().filter_map(|draft| draft.at_ns).collect();
        let is_faultless = self.faults.observed == 0 && self.input.meta.system != HISTORY_FILE;
        if is_faultless {
            let text = "No fault takes effect in this run.".to_owned();
            drafts.insert(0, Draft::new(None, text, "faults", "faults".to_owned()));
        }
        // Operations on data can be a millisecond apart.
        let decimals = member.map_or_else(|| number::decimals_apart(&times_ns), |_| 2);
        let written = |Draft { at_ns, step }| Step {
            at: at_ns.map_or_else(String::new, |ns| number::instant_to(ns, decimals)),
            ..step
        };
        TimedSteps {
            steps: drafts.into_iter().map(written).collect(),
            times_ns,
        }
    }

    /// Adds what else a scenario's steps did to the nodes until then. Returns how many steps did not fit.
    fn add_scripted(&self, drafts: &mut Vec<Draft>, last_ns: u64) -> usize {
        let Some(interventions) = self.interventions else {
            return 0;
        };
        let mut steps = Vec::from_iter(interventions.iter().map(|row| vec![intervention(row)]));
        if let Some(membership) = self.membership {
            let changes = membership.changes.iter();
            let own = changes
                .filter(|change| change.purpose == Purpose::Load && change.procedure.is_none());
            steps.extend(own.map(|change| self.of_change(change, membership)));
        }
        let faults = self.faults.rows.iter();
        steps.extend(
            faults.filter_map(|row| Some(vec![self.fault(row, self.effect_ns(row, last_ns)?)])),
        );
        steps.retain(|new| {
            new[0].at_ns <= Some(last_ns)
                && drafts
                    .iter()
                    .all(|draft| draft.step.anchor != new[0].step.anchor)
        });
        steps.order_by_key(|new| new[0].at_ns);
        let left_out = steps.len().saturating_sub(SCRIPTED_LIMIT);
        drafts.extend(steps.into_iter().skip(left_out).flatten());
        left_out
    }

    /// Adds the last joins that were made to fail, since what the harness did for that can have later effects.
    fn add_obstacles(&self, drafts: &mut Vec<Draft>, last_ns: u64) {
        let Some(membership) = self.membership else {
            return;
        };
        let changes = membership.changes.iter().rev();
        let hindered =
            changes.filter(|change| change.start_ns <= last_ns && self.obstacle(change).is_some());
        for join in hindered.take(OBSTACLE_LIMIT) {
            drafts.retain(|draft| draft.step.operation != Some(join.index));
            drafts.extend(self.of_change(join, membership));
        }
    }

    fn obstacle(&self, change: &ChangeView) -> Option<String> {
        let input = &self.input.history.operations[change.position].input;
        let join = JoinValue::deserialize(&**input).ok()?;
        join.obstacle().map(|(by, node)| obstacle_words(by, node))
    }

    /// Adds the last procedures that began before the last step. A retried procedure keeps its first try, which
    /// shows the cause, and its last.
    fn add_procedures(&self, drafts: &mut Vec<Draft>, last_ns: u64) {
        let Some(membership) = self.membership else {
            return;
        };
        let before = membership
            .procedures
            .iter()
            .filter(|it| it.start_ns <= last_ns);
        let mut recent = Vec::from_iter(before);
        recent.dedup_by_key(|it| it.index);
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

    /// An anomaly of data, a crash, or lost availability.
    fn of_data(
        &self,
        cause: &Cause<'a>,
        root: Proof<'a>,
        notable: &NotableLines<'_>,
    ) -> Vec<Draft> {
        // A log line without a time is dated by the exit that it explains.
        let mut timed = std::iter::once(&root).chain(&cause.all);
        let shown = timed.find(|it| it.shown.end_ns > 0).unwrap_or(&root).shown;
        let mut operations: Vec<&DrawnOperation> =
            shown.operations.iter().filter(|it| !it.neighbour).collect();
        operations.order_by_key(|operation| !operation.culprit);
        operations.truncate(OPERATION_LIMIT);
        let starts = operations.iter().map(|operation| operation.start_ns);
        let from_ns = starts.clone().fold(shown.start_ns, u64::min);
        let to_ns = starts.fold(shown.end_ns, u64::max);
        let until_ns = if to_ns == 0 { u64::MAX } else { to_ns };
        let mut drafts = self.faults_in(from_ns, until_ns, until_ns, &shown.nodes);
        drafts.extend(operations.into_iter().map(|operation| {
            let client = shown.lanes[operation.lane].replace(" · ", " on ");
            let text = full_stop(format!("{}: {}", capital(&client), operation.label));
            Draft::of_operation(operation.start_ns, text, operation.index)
        }));
        if root.shown.operations.is_empty() {
            drafts.extend(self.last_change_of(&shown.nodes, to_ns));
        }
        let mut text = root.shown.brief.clone();
        if let ("crashes", [node]) = (&*root.check.name, &*root.stored.nodes)
            && let Some(message) = notable.fatal(node, to_ns)
        {
            text = full_stop(format!("{text} It logged: {message}"));
        } else if let Some(error) = self.exit_error(root, notable) {
            text = full_stop(format!("{text} The last error in its log: {error}"));
        }
        drafts.push(Draft::of_witness(to_ns, text, root));
        drafts
    }

    /// The last join or remove of one of these nodes, if it was under way shortly before that time.
    fn last_change_of(&self, nodes: &[String], at_ns: u64) -> Vec<Draft> {
        let Some(membership) = self.membership else {
            return Vec::new();
        };
        let last = membership.changes.iter().rfind(|it| {
            it.start_ns <= at_ns && nodes.contains(&membership.roster.members[it.member].name)
        });
        let recent = last.filter(|it| {
            let end_ns = it.end_ns.or(it.given_up_ns);
            end_ns.is_none_or(|ns| at_ns.saturating_sub(ns) <= RECENT_NS)
        });
        recent.map_or_else(Vec::new, |change| self.of_change(change, membership))
    }

    fn of_member(
        &self,
        cause: &Cause<'a>,
        root: Proof<'a>,
        (member, membership): (Id, &'a MembershipView),
        table: Option<(Proof<'a>, SourceTable)>,
    ) -> Vec<Draft> {
        let name = &membership.roster.members[member].name;
        let changes = self.changes_before(root, member, membership);
        let mut drafts = Vec::new();
        for change in &changes {
            drafts.extend(self.of_change(change, membership));
        }
        let from_ns = changes.last().map_or(root.shown.start_ns, |it| it.start_ns);
        let ends = changes.iter().filter_map(|it| it.end_ns.or(it.given_up_ns));
        let latest_ns = root.shown.start_ns.saturating_add(LATE_FAULT_NS);
        let to_ns = ends
            .clone()
            .fold(root.shown.start_ns, u64::max)
            .min(latest_ns);
        let ended_ns = ends.max().map_or(to_ns, |ns| ns.min(to_ns));
        drafts.extend(self.faults_in(from_ns, ended_ns, to_ns, std::slice::from_ref(name)));

        let mut refused: Vec<&ChangeView> = Vec::new();
        for proof in &cause.all {
            let final_phase = self.changes_in(*proof).filter(|it| {
                let is_about_it = it.member == member || it.purpose == Purpose::Canary;
                it.purpose != Purpose::Load && it.outcome != Outcome::Ok && is_about_it
            });
            for change in final_phase {
                // Of several tries, the last.
                refused.retain(|earlier| earlier.f != change.f);
                refused.push(change);
            }
        }
        let mut roots = cause.roots.iter();
        if let Some((proof, table)) = table {
            roots.next();
            let since = number::instant(proof.shown.start_ns);
            let text = format!(
                "The sources are still wrong about {name}, as they have been since {since}."
            );
            let mut draft = Draft::of_witness(membership.matrix.until_ns, text, proof);
            draft.step.table = Some(table);
            drafts.push(draft);
        }
        for proof in roots {
            if !self.changes_in(*proof).any(|it| refused.contains(&it)) {
                let text = proof.shown.brief.clone();
                drafts.push(Draft::of_witness(proof.shown.start_ns, text, *proof));
            }
        }
        for change in refused {
            let name = &membership.roster.members[change.member].name;
            let failure =
                self.of_failure(change, change.start_ns, &capital(&request(change, name)));
            drafts.push(failure.asking(change, name));
        }
        drafts.extend(repair(member, membership));
        drafts
    }

    /// The joins and removes that a witness names.
    pub(super) fn changes_in(&self, proof: Proof<'_>) -> impl Iterator<Item = &'a ChangeView> {
        let all = self.membership.into_iter().flat_map(|it| &it.changes);
        let named = proof.stored.operations.clone();
        all.filter(move |change| named.contains(&change.index))
    }

    /// The change that the witness is about, and the member's successful one before it.
    fn changes_before(
        &self,
        root: Proof<'_>,
        member: Id,
        membership: &'a MembershipView,
    ) -> Vec<&'a ChangeView> {
        let is_own = |it: &&ChangeView| {
            let is_done_canary = (it.purpose, it.outcome) == (Purpose::Canary, Outcome::Ok);
            it.member == member && (it.purpose == Purpose::Load || is_done_canary)
        };
        let own = || membership.changes.iter().filter(is_own);
        let named = self.changes_in(root).filter(is_own).last();
        let Some(last) = named.or_else(|| own().rfind(|it| it.start_ns <= root.shown.start_ns))
        else {
            return Vec::new();
        };
        let before = own().rfind(|it| it.start_ns < last.start_ns && it.outcome == Outcome::Ok);
        before.into_iter().chain([last]).collect()
    }

    fn of_change(&self, change: &ChangeView, membership: &MembershipView) -> Vec<Draft> {
        let name = &membership.roster.members[change.member].name;
        let mut intervals = membership.leaders.iter();
        let now = intervals.rfind(|interval| interval.from_ns <= change.start_ns);
        let leader = match now.map(|interval| interval.value.leaders.as_slice()) {
            Some([leader]) if leader != name => format!(", while {leader} is the leader"),
            // Views can still name a leader that was just removed, and now joins.
            Some([_]) if change.kind == ChangeKind::Remove => ", while it is the leader".to_owned(),
            _ => String::new(),
        };
        let mut text = format!("{} begins{leader}.", capital(&request(change, name)));
        if let Some(obstacle) = self.obstacle(change) {
            text += &format!(" It is made to fail: {obstacle}.");
        }
        let end = match (change.outcome, change.end_ns.or(change.given_up_ns)) {
            (Outcome::Ok, Some(end_ns)) => {
                text += &format!(" It succeeds at {}.", number::instant(end_ns));
                None
            }
            (_, Some(end_ns)) => Some(self.of_failure(change, end_ns, noun(change))),
            (_, None) => {
                text += " It never ends.";
                None
            }
        };
        let start = Draft::of_operation(change.start_ns, text, change.index).asking(change, name);
        [start].into_iter().chain(end).collect()
    }

    /// `The join is refused: …`, where `subject` is `The join`.
    pub(super) fn of_failure(&self, change: &ChangeView, at_ns: u64, subject: &str) -> Draft {
        let error = self.input.history.operations[change.position]
            .error
            .as_ref();
        let how = match change.outcome {
            Outcome::Info if error.is_none_or(|it| it.kind != ANSWERED_ERROR) => "gets no answer",
            // The system answered with an error, but may have applied a part of the change.
            Outcome::Info => "ends with an error",
            _ => "is refused",
        };
        let message = error.map_or("", |error| error.message.trim());
        let before_log = message.split(LOG_FOLLOWS).next();
        let own = before_log
            .unwrap_or(message)
            .trim_end_matches([' ', ':', ';']);
        let cause = text::root_cause(own, CAUSE_CHARS);
        let text = match cause.as_str() {
            "" => format!("{subject} {how}."),
            cause if cause.starts_with("no answer") => full_stop(format!("{subject} gets {cause}")),
            cause => full_stop(format!("{subject} {how}: {cause}")),
        };
        let mut draft = Draft::of_operation(at_ns, text, change.index);
        draft.step.whole = (cause != message).then(|| text::clip(message, MESSAGE_CHARS));
        draft
    }

    /// The faults that were active in that time, those on `nodes` first; or else the last one before it.
    /// One that an operation's end at `ended_ns` shows to have taken effect is dated before that.
    fn faults_in(&self, from_ns: u64, ended_ns: u64, to_ns: u64, nodes: &[String]) -> Vec<Draft> {
        let rows = self.faults.rows.iter();
        let at_ns = |row| {
            self.effect_ns(row, ended_ns)
                .or_else(|| self.effect_ns(row, to_ns))
        };
        let before = rows.filter_map(|row| Some((row, at_ns(row)?)));
        // Each fault of a scenario was aimed at the failure.
        let is_aimed = !self.input.meta.config["scenario"].is_null();
        let is_active = |row: &FaultRow| is_aimed || row.healed_ns.is_none_or(|ns| ns >= from_ns);
        let mut active: Vec<_> = before.clone().filter(|(row, _)| is_active(row)).collect();
        let is_on_nodes = |row: &FaultRow| row.nodes.iter().any(|node| nodes.contains(node));
        active.order_by_key(|(row, at_ns)| (!is_on_nodes(row), std::cmp::Reverse(*at_ns)));
        active.truncate(if is_aimed {
            AIMED_FAULT_LIMIT
        } else {
            FAULT_LIMIT
        });
        if active.is_empty() {
            active.extend(before.clone().max_by_key(|(row, _)| row.healed_ns));
        }
        // Damage can outlast its heal, and reach other nodes.
        let damaging = self
            .input
            .faults
            .iter()
            .filter(|fault| fault.damaged_a_file());
        let damaging = Vec::from_iter(damaging.map(|fault| fault.id));
        let damage = before.filter(|(row, _)| damaging.contains(&row.id));
        let damage = damage.max_by_key(|(row, at_ns)| (is_on_nodes(row), *at_ns));
        active.extend(damage.filter(|damage| !active.contains(damage)));
        active
            .into_iter()
            .map(|(row, at_ns)| self.fault(row, at_ns))
            .collect()
    }

    fn fault(&self, row: &FaultRow, at_ns: u64) -> Draft {
        let planned = self.record(row).and_then(|fault| fault.planned);
        let mut plan = self.input.plan.faults.iter();
        let is_leader = plan.any(|fault| Some(fault.id) == planned && fault.target == "leader");
        let process = self.record(row).and_then(|fault| fault.facts().process);
        let text = fault_words(row, is_leader, self.function(row), process);
        let mut draft = Draft::new(Some(at_ns), text, &row.anchor, format!("fault {}", row.id));
        draft.step.action = Action::new(&row.kind, &row.nodes);
        draft
    }

    fn record(&self, row: &FaultRow) -> Option<&FaultRecord> {
        self.input.faults.iter().find(|fault| fault.id == row.id)
    }

    fn function(&self, row: &FaultRow) -> Option<String> {
        let observed = self.record(row).filter(|fault| fault.observed_ns.is_some());
        Some(text::clip(&observed?.facts().function?, text::VALUE_CHARS))
    }

    /// When a fault took effect, if before `end_ns`. A probe signals at the function's entry, which is observed later.
    fn effect_ns(&self, row: &FaultRow, end_ns: u64) -> Option<u64> {
        match (&row.waited, self.function(row)) {
            (Some(TriggerView::Fired(fired)), Some(_)) => {
                Some(fired.at_ns).filter(|ns| *ns <= end_ns)
            }
            _ => row.effect_before(end_ns),
        }
    }
}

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

/// `n4 is killed as it enters cluster.Join, and runs again at 11.00 s.`
fn fault_words(
    row: &FaultRow,
    is_leader: bool,
    function: Option<String>,
    process: Option<String>,
) -> String {
    let healed = row.healed_ns.map(number::instant);
    let participle = match row.kind.as_str() {
        "kill" => "killed",
        "stop" => "stopped",
        "pause" => "paused",
        _ => "",
    };
    if participle.is_empty() || row.nodes.is_empty() {
        let end = healed.map_or_else(|| "never healed".to_owned(), |at| format!("until {at}"));
        return format!("Fault: {}, {end}.", row.label);
    }
    let mut nodes = text::clip(&row.nodes.join(", "), text::VALUE_CHARS);
    if is_leader {
        nodes += ", the leader,";
    }
    if let Some(name) = &process {
        nodes = format!("The {} on {nodes}", text::clip(name, text::VALUE_CHARS));
    }
    let (is, runs) = match (row.nodes.len(), process) {
        (1, _) | (_, Some(_)) => ("is", "runs"),
        _ => ("are", "run"),
    };
    let place = function.map_or_else(String::new, |name| format!(" at the entry of {name}"));
    let end = healed.map_or_else(String::new, |at| format!(", and {runs} again at {at}"));
    format!("{nodes} {is} {participle}{place}{end}.")
}
