//! `holdings`: the API of each member, the database, and the members' disks and processes show what was acknowledged.
//!
//! The product does not promise that a crash leaves no trace, so the checker judges by what its user loses:
//!
//! | after | must hold |
//! | --- | --- |
//! | an acknowledged request | All sources show its effect, and nothing of the old state. |
//! | a refused request | Nothing has changed. |
//! | a request of unknown outcome | What existed is still reachable, once, with its contents. The request or its way out succeeds in the healed cluster. Rows and folders that block nothing are a warning. |
//! | an evacuation | Nothing runs on the member, instances keep to their groups, and a restore brings them back. |
//! | a forced removal | Only what may have been on that member is gone. |
//!
//! | module | job |
//! | --- | --- |
//! | `events` | lists what in the history and the ledger concerns the holdings |
//! | `expected` | derives from those events which states each object may have |
//! | `damage` | compares one object with one reading |
//! | `story` | words a finding |

mod damage;
mod events;
mod expected;
mod planted;
mod story;

use std::collections::{BTreeMap, BTreeSet};

use harness_core::{
    history::{Operation, Outcome},
    holdings::{self, Action, Audit, FAILED, InstanceLife, ObjectKind, REFUSED, Request, identity},
    membership::refusal::{NoAnswer, Refusal},
    meta::record::Measurements,
    verdict::{Budget, CheckInput, CheckResult, Checker, Severity, Verdict},
};

use self::{
    damage::{Comparison, Damage},
    events::{Happening, HoldingsEvent},
    expected::{Expectations, ObjectId},
    story::HoldingsFinding,
};
use crate::{
    descriptor::CheckerInfo,
    verify::{self, Verifier},
    words::{self, end_ns},
};

pub const NAME: &str = holdings::CHECKER;
/// The instances whose lives a result keeps for the report, the damaged ones first.
const LIVES_LIMIT: usize = 40;

pub(crate) const CHECKER: CheckerInfo = CheckerInfo {
    verifier: Verifier::WithFacts(verify::holdings::witness),
    planted: || vec![planted::family()],
    ..CheckerInfo::new(
        NAME,
        "the API, the database and the disks show the instances, volumes and networks that were acknowledged",
        |_, _| Ok(Box::new(HoldingsChecker)),
    )
};

struct HoldingsChecker;

impl Checker for HoldingsChecker {
    fn name(&self) -> &str {
        NAME
    }

    fn check(&self, input: &CheckInput<'_>, budget: &dyn Budget) -> CheckResult {
        let Some(first) = Measurements::of(input.meta).first_holdings else {
            let why = "the cluster held nothing";
            return CheckResult::new(NAME, Verdict::NotApplicable, why);
        };
        let events = events::events(input);
        let mut review = Review {
            input: *input,
            events: &events,
            expected: Expectations::new(&first),
            findings: BTreeMap::new(),
            warnings: BTreeMap::new(),
            last_audit: None,
            unanswered: Vec::new(),
        };
        for event in &events {
            if let Err(limit) = budget.spend(0) {
                return CheckResult::unknown(NAME, format!("{limit} while following the requests"));
            }
            review.follow(event);
        }
        let mut result = review.result();
        if let Some(why) = first.cannot_run {
            let why = words::excerpt(why.as_bytes());
            let text = format!(
                "all instances stayed stopped, because this lab cannot run containers: {why}"
            );
            result.note("containers-not-run", Severity::Warning, text);
        }
        words::finish(result)
    }
}

/// The state of the checker while it goes through the events.
struct Review<'a> {
    input: CheckInput<'a>,
    events: &'a [HoldingsEvent<'a>],
    expected: Expectations<'a>,
    /// The first damage of each object.
    findings: BTreeMap<ObjectId, HoldingsFinding<'a>>,
    /// The first trace of an interrupted request on each object.
    warnings: BTreeMap<ObjectId, HoldingsFinding<'a>>,
    last_audit: Option<(&'a Audit, &'a Operation)>,
    /// The repairs that neither succeeded nor got an error from the product.
    unanswered: Vec<&'a Operation>,
}

impl<'a> Review<'a> {
    fn follow(&mut self, event: &'a HoldingsEvent<'a>) {
        let mut cause = None;
        match &event.what {
            Happening::Request(request, operation) => {
                cause = Some(*operation);
                self.judge_repair(request, operation);
                self.expected.apply(request, operation);
                self.repeat_concurrent_losses(event);
            }
            Happening::Removal(member, operation) => {
                cause = Some(*operation);
                self.expected.empty(member, operation);
            }
            Happening::Loss(member) => self.expected.lose(member),
            Happening::Disturbance(member) => self.expected.disturb(member),
            Happening::Listing(listing, operation) => self.judge_listing(listing, operation),
            Happening::Audit(audit, operation) => self.judge_audit(audit, operation),
        }
        for ((kind, _), object) in &mut self.expected.objects {
            if *kind == ObjectKind::Instance {
                object.record_stage(event.end_ns, cause);
            }
        }
    }

    /// The events that overlap this time.
    fn during(
        &self,
        start_ns: u64,
        end_ns: u64,
    ) -> impl Iterator<Item = &'a Happening<'a>> + use<'a> {
        let events: &'a [HoldingsEvent<'a>] = self.events;
        let later = &events[events.partition_point(|it| it.end_ns < start_ns)..];
        later
            .iter()
            .filter(move |it| it.start_ns <= end_ns)
            .map(|it| &it.what)
    }

    /// A request may have put its object on a member just before that member was lost.
    fn repeat_concurrent_losses(&mut self, request: &HoldingsEvent<'_>) {
        for other in self.during(request.start_ns, request.end_ns) {
            if let Happening::Loss(member) = other {
                self.expected.lose(member);
            }
        }
    }

    fn finding(&self, id: &ObjectId, damage: Damage, expectation: String) -> HoldingsFinding<'a> {
        let object = self.expected.objects.get(id);
        let of_member = || self.expected.interrupted.get(&id.1).copied();
        HoldingsFinding {
            id: id.clone(),
            damage,
            expectation,
            acknowledged: object.and_then(|object| object.acknowledged),
            interrupted: object.map_or_else(of_member, |object| object.interrupted),
            reading: None,
            refused: None,
        }
    }

    fn judge_repair(&mut self, request: &Request, operation: &'a Operation) {
        let error = operation.error.as_ref().filter(|_| request.is_repair);
        match error.map(|error| error.kind.as_str()) {
            None => return,
            Some(REFUSED | FAILED) => {}
            // The client did not send it.
            Some(kind)
                if [NoAnswer::NotAllowed.as_str(), Refusal::NotFound.as_str()].contains(&kind) =>
            {
                return;
            }
            Some(_) => return self.unanswered.push(operation),
        }
        let object = match request.action {
            Action::Copy => identity(request.given_name()),
            _ => &request.object,
        };
        let id = (request.kind, object.to_owned());
        let mut finding = self.finding(&id, Damage::Blocked, String::new());
        if let Some((audit, reading)) = self.last_audit.filter(|_| id.0 != ObjectKind::Member) {
            finding.reading = Some((reading, story::describe_sources(&id, audit)));
        }
        let first = self.findings.entry(id).or_insert(finding);
        first.refused.get_or_insert(operation);
    }

    /// A listing is taken during the load, so it says nothing about an object that a request was changing.
    fn judge_listing(&mut self, listing: &'a Audit, operation: &'a Operation) {
        let mut changing = BTreeSet::new();
        for other in self.during(operation.invoked_ns, end_ns(operation)) {
            match other {
                Happening::Request(_, other) if other.index == operation.index => {}
                Happening::Request(request, _) if request.kind != ObjectKind::Member => {
                    changing.extend([request.object.as_str(), identity(request.given_name())]);
                }
                Happening::Listing(..) | Happening::Audit(..) | Happening::Disturbance(_) => {}
                Happening::Request(..) | Happening::Removal(..) | Happening::Loss(_) => return,
            }
        }
        let is_judged = |((kind, name), object): &(&ObjectId, &expected::ExpectedObject<'_>)| {
            *kind == ObjectKind::Instance
                && object.interrupted.is_none()
                && !changing.contains(name.as_str())
        };
        let judged = self.expected.objects.iter().filter(is_judged);
        for id in Vec::from_iter(judged.map(|(id, _)| id.clone())) {
            self.judge_object(&id, (listing, operation), false);
        }
    }

    fn judge_audit(&mut self, audit: &'a Audit, operation: &'a Operation) {
        self.last_audit = Some((audit, operation));
        for id in Vec::from_iter(self.expected.objects.keys().cloned()) {
            self.judge_object(&id, (audit, operation), true);
        }
    }

    fn judge_object(
        &mut self,
        id: &ObjectId,
        (audit, operation): (&'a Audit, &'a Operation),
        has_all_sources: bool,
    ) {
        let expected = &self.expected.objects[id];
        if expected.may_be_lost || audit.listed().is_none() {
            return;
        }
        let compared = Comparison {
            id,
            expected,
            audit,
        };
        let had_faults = !self.input.faults.is_empty();
        let mut inspection = compared.inspect_listing();
        if id.0 == ObjectKind::Instance {
            for member in self.expected.evacuated.keys() {
                inspection =
                    inspection.and_then(|()| compared.inspect_evacuation(member, had_faults));
            }
        }
        if has_all_sources {
            inspection = inspection
                .and_then(|()| compared.inspect_sources())
                .and_then(|()| compared.inspect_leftovers());
        }
        let Err((damage, expectation)) = inspection else {
            let member = compared.listed().first().and_then(|it| it.member.clone());
            let object = self.expected.objects.get_mut(id);
            if let Some(object) = object.filter(|it| it.interrupted.is_none() && member.is_some()) {
                object.put_on(member.as_ref());
            }
            return;
        };
        // An object that was being created or deleted has nothing that its user could lose.
        let is_harmless = match damage {
            Damage::LeftBehind => expected.interrupted.is_some(),
            Damage::NoStorage => expected.exists.is_none(),
            _ => false,
        };
        let mut finding = self.finding(id, damage, expectation);
        finding.reading = Some((operation, story::describe_sources(id, audit)));
        let found = match is_harmless {
            true => &mut self.warnings,
            false => &mut self.findings,
        };
        found.entry(id.clone()).or_insert(finding);
    }

    /// Why the run cannot be called valid, if nothing was found.
    fn gap(&self) -> Option<String> {
        let Some((audit, _)) = self.last_audit else {
            return Some("the holdings were not read after the heal".to_owned());
        };
        if let Some(repair) = self.unanswered.first() {
            return Some(format!("the {} after the heal got no answer", repair.f));
        }
        let mut readings = audit.readings.iter();
        if let Some((reading, problem)) = readings.find_map(|it| Some((it, it.problem.as_ref()?))) {
            let (source, node) = (reading.source, &reading.node);
            let problem = words::excerpt(problem.as_bytes());
            return Some(format!(
                "the source {source} on {node} could not be read: {problem}"
            ));
        }
        if !audit.is_complete() {
            return Some("a listed member was offline or in doubt after the heal".to_owned());
        }
        let mut of_load = self
            .requests()
            .filter(|(request, _)| !request.is_repair)
            .peekable();
        let has_requests = of_load.peek().is_some();
        let were_all_refused = has_requests && of_load.all(|(_, it)| it.outcome == Outcome::Fail);
        were_all_refused.then(|| "every request was refused, or could not be sent".to_owned())
    }

    fn requests(&self) -> impl Iterator<Item = (&'a Request, &'a Operation)> + use<'a> {
        let events: &'a [HoldingsEvent<'a>] = self.events;
        events.iter().filter_map(|event| match &event.what {
            Happening::Request(request, operation) => Some((request, *operation)),
            _ => None,
        })
    }

    /// The instances at the end that the product has made by itself, or a scenario's shell step.
    fn strays(&self) -> Vec<&'a str> {
        let listed = self.last_audit.and_then(|(audit, _)| audit.listed());
        let strays = listed.unwrap_or_default().iter().filter(|it| {
            let id = (it.kind, identity(&it.name).to_owned());
            it.kind == ObjectKind::Instance && !self.expected.objects.contains_key(&id)
        });
        Vec::from_iter(strays.map(|it| it.name.as_str()))
    }

    fn lives(&self) -> Vec<InstanceLife> {
        let mut lives = Vec::new();
        for (id, object) in &self.expected.objects {
            let has_existed = object.acknowledged.is_some() || object.exists != Some(false);
            if id.0 != ObjectKind::Instance || !has_existed {
                continue;
            }
            let mut life = InstanceLife::default();
            (life.name, life.stages) = (id.1.clone(), object.life.clone());
            life.damage = self.findings.get(id).map(|finding| {
                let reading = finding.reading.as_ref().map(|(operation, _)| *operation);
                let at_ns = reading.or(finding.refused).map_or(0, end_ns);
                (at_ns, finding.damage.kind_and_words().0.to_owned())
            });
            lives.push(life);
        }
        let born_ns = |life: &InstanceLife| life.stages.first().map(|stage| stage.from_ns);
        lives.sort_by_key(|life| (life.damage.is_none(), born_ns(life)));
        lives.truncate(LIVES_LIMIT);
        lives
    }

    fn result(&self) -> CheckResult {
        let request_count = self.requests().count();
        let objects = self.expected.objects.values();
        let lost_count = objects.filter(|object| object.may_be_lost).count();
        let judged = words::plural(
            self.expected.objects.len() - lost_count,
            "object",
            "objects",
        );
        let requests = words::plural(request_count, "request", "requests");
        let summary = format!("the sources show {judged} as {requests} left them");
        let mut result = CheckResult::new(NAME, Verdict::Valid, summary);
        result.looked_at = self.events.len() as u64;
        result.set_figure("request_count", request_count);
        result.set_figure(holdings::LIVES, self.lives());
        if lost_count > 0 {
            let lost = words::plural(lost_count, "object", "objects");
            let text = format!("{lost} may have been on a member that was lost, and went unjudged");
            result.note("not-judged", Severity::Info, text);
        }
        let faults = self.input.faults;
        for warning in self.warnings.values() {
            if !self.findings.contains_key(&warning.id) {
                let text = format!("{} {}", warning.title(), warning.story(faults));
                result.note(warning.damage.kind_and_words().0, Severity::Warning, text);
            }
        }
        for stray in self.strays() {
            let name = words::excerpt(stray.as_bytes());
            let text = format!("The instance {name} is listed, but no request has named it.");
            let (kind, _) = Damage::Unexpected.kind_and_words();
            result.note(kind, Severity::Warning, text);
        }
        // A damaged object explains why its member cannot be evacuated or restored.
        let (of_members, of_objects): (Vec<_>, Vec<_>) = self
            .findings
            .values()
            .partition(|it| it.id.0 == ObjectKind::Member);
        let findings = if of_objects.is_empty() {
            of_members
        } else {
            of_objects
        };
        let mut details = BTreeSet::new();
        for finding in findings {
            let (witness, facts) = finding.witness(faults);
            result.note(&witness.kind, Severity::Error, witness.title.clone());
            if details.insert(finding.detail()) {
                result.add_witness(witness, facts);
            }
        }
        if !details.is_empty() {
            result.verdict = Verdict::Invalid;
            result.summary = words::list(details.into_iter());
        } else if let Some(gap) = self.gap() {
            words::left_out(&mut result, "not-read", gap);
        }
        result
    }
}
