//! Turns the findings of a review into the checker's result.

use std::collections::BTreeSet;

use harness_core::{
    history::{Operation, Outcome},
    holdings::{self, InstanceLife, ObjectKind, Request, USE, identity},
    verdict::{CheckResult, Severity, Verdict, WITNESS_LIMIT},
};

use super::{Observation, Review};
use crate::{
    holdings::{
        NAME,
        comparison::AnomalyKind,
        events::{EventKind, HoldingsEvent},
        expected::ObjectId,
        finding::HoldingsFinding,
    },
    words::{self, end_ns},
};

/// A result keeps the lives of this many instances for the report. Instances with a finding come first.
const LIVES_LIMIT: usize = 40;

impl<'a> Review<'a> {
    fn first_finding(&self, id: &ObjectId) -> Option<&HoldingsFinding<'a>> {
        self.findings.values().find(|finding| finding.id == *id)
    }

    /// Returns why the run cannot be called valid even without findings, if a part of it was not judged.
    fn incomplete_reason(&self) -> Option<String> {
        let Some(Observation { audit, .. }) = self.last_audit else {
            return Some("the holdings were not read after the heal".to_owned());
        };
        if let Some(repair) = self.unanswered_repairs.first() {
            return Some(format!("the {} after the heal got no answer", repair.f));
        }
        let mut operations = self.input.history.operations.iter();
        if self.uses.is_none() && operations.any(|operation| &*operation.f == USE) {
            return Some(format!("the {USE} after the heal got no answer"));
        }
        let uses = self.uses.iter().flat_map(|uses| &uses.readings);
        let mut readings = audit.readings.iter().chain(uses);
        if let Some((reading, problem)) =
            readings.find_map(|reading| Some((reading, reading.problem.as_ref()?)))
        {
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
        let were_all_refused =
            has_requests && of_load.all(|(_, operation)| operation.outcome == Outcome::Fail);
        were_all_refused.then(|| "every request was refused, or could not be sent".to_owned())
    }

    fn requests(&self) -> impl Iterator<Item = (&'a Request, &'a Operation)> + use<'a> {
        let events: &'a [HoldingsEvent<'a>] = self.events;
        events.iter().filter_map(|event| match &event.kind {
            EventKind::Request(request, operation) => Some((request, *operation)),
            _ => None,
        })
    }

    /// The instances in the last audit that no request has named. The product or a `shell` step has created them.
    fn unrequested_instances(&self) -> Vec<&'a str> {
        let listed = self
            .last_audit
            .and_then(|observation| observation.audit.listed());
        let unrequested = listed.unwrap_or_default().iter().filter(|entry| {
            let id = ObjectId::new(entry.kind, identity(&entry.name));
            entry.kind == ObjectKind::Instance && !self.expected.objects.contains_key(&id)
        });
        unrequested.map(|entry| entry.name.as_str()).collect()
    }

    fn lives(&self) -> Vec<InstanceLife> {
        let mut lives = Vec::new();
        for (id, object) in &self.expected.objects {
            let has_existed = object.acknowledged.is_some() || object.exists != Some(false);
            if id.kind != ObjectKind::Instance || !has_existed {
                continue;
            }
            let mut life = InstanceLife::default();
            life.name = id.name.clone();
            life.stages = object.life.clone();
            life.damage = self.first_finding(id).map(|finding| {
                let observation = finding.evidence.as_ref().map(|evidence| evidence.operation);
                let at_ns = observation.or(finding.failed_repair).map_or(0, end_ns);
                (at_ns, finding.anomaly.witness_kind().to_owned())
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
        self.add_warnings(&mut result);
        self.add_findings(&mut result);
        self.add_unjudged(&mut result);
        result
    }

    fn add_warnings(&self, result: &mut CheckResult) {
        let faults = self.input.faults;
        for warning in self.warnings.values() {
            if self.first_finding(&warning.id).is_none() {
                let text = format!("{} {}", warning.title(), warning.story(faults));
                result.note(warning.anomaly.witness_kind(), Severity::Warning, text);
            }
        }
        for instance in self.unrequested_instances() {
            let name = words::excerpt(instance.as_bytes());
            let text = format!("The instance {name} is listed, but no request has named it.");
            result.note(
                AnomalyKind::Unexpected.witness_kind(),
                Severity::Warning,
                text,
            );
        }
    }

    fn add_unjudged(&self, result: &mut CheckResult) {
        for change in self.shell_changes.values() {
            let text = format!(
                "{} The shell step at {} may have asked for that. {}",
                change.finding.title(),
                words::seconds(change.step_start_ns),
                change.finding.expectation
            );
            words::left_out(result, "changed-by-shell", text);
        }
        if let Some(reason) = self.incomplete_reason() {
            words::left_out(result, "not-read", reason);
        }
    }

    /// Findings with the same signature may have different causes, so each finding gets a witness. A result keeps only
    /// its first witnesses, so the first finding of each signature goes before all others.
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
