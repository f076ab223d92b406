//! Turns the findings of a review into the checker's result.

use std::collections::BTreeSet;

use harness_core::{
    history::{Operation, Outcome},
    holdings::{self, InstanceLife, ObjectKind, Request, USE, identity},
    verdict::{CheckResult, Severity, Verdict, WITNESS_LIMIT},
};

use super::Review;
use crate::{
    holdings::{
        NAME,
        damage::Damage,
        events::{Happening, HoldingsEvent},
        expected::ObjectId,
        story::HoldingsFinding,
    },
    words::{self, end_ns},
};

/// The instances whose lives a result keeps for the report, the damaged ones first.
const LIVES_LIMIT: usize = 40;

impl<'a> Review<'a> {
    fn first_finding(&self, id: &ObjectId) -> Option<&HoldingsFinding<'a>> {
        self.findings.values().find(|finding| finding.id == *id)
    }

    /// What was left unjudged, so that the run cannot be called valid.
    fn gap(&self) -> Option<String> {
        let Some((audit, _)) = self.last_audit else {
            return Some("the holdings were not read after the heal".to_owned());
        };
        if let Some(repair) = self.unanswered.first() {
            return Some(format!("the {} after the heal got no answer", repair.f));
        }
        let mut operations = self.input.history.operations.iter();
        if self.uses.is_none() && operations.any(|operation| &*operation.f == USE) {
            return Some(format!("the {USE} after the heal got no answer"));
        }
        let uses = self.uses.iter().flat_map(|uses| &uses.readings);
        let mut readings = audit.readings.iter().chain(uses);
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
            life.damage = self.first_finding(id).map(|finding| {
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

    pub fn result(&self) -> CheckResult {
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
            if self.first_finding(&warning.id).is_none() {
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
        self.add_findings(&mut result);
        for (change, step_ns) in self.shell_changes.values() {
            let text = format!(
                "{} The shell step at {} may have asked for that. {}",
                change.title(),
                words::seconds(*step_ns),
                change.expectation
            );
            words::left_out(&mut result, "changed-by-shell", text);
        }
        if let Some(gap) = self.gap() {
            words::left_out(&mut result, "not-read", gap);
        }
        result
    }

    /// Findings with one signature may have different causes, so each gets a witness. A result keeps only its first
    /// witnesses, so one of each signature comes first.
    fn add_findings(&self, result: &mut CheckResult) {
        let mut details = BTreeSet::new();
        let findings = self.findings.values();
        let (first, further): (Vec<_>, Vec<_>) =
            findings.partition(|finding| details.insert(finding.detail()));
        for finding in first.into_iter().chain(further) {
            let (witness, facts) = finding.witness(self.input.faults);
            result.note(&witness.kind, Severity::Error, witness.title.clone());
            if result.witnesses.len() < WITNESS_LIMIT {
                result.add_witness(witness, facts);
            }
        }
        if !details.is_empty() {
            result.verdict = Verdict::Invalid;
            result.summary = words::list(details.into_iter());
        }
    }
}
