//! Replays the events of a run, and collects the anomalies of each object.
//!
//! Requests, membership changes and faults update the expected state of the objects. Listings, audits and uses are
//! compared with that state. An anomaly then becomes one of three things:
//!
//! | anomaly | becomes |
//! | --- | --- |
//! | a harmless remnant of an interrupted request | a warning |
//! | a change that a `shell` step may have requested | a note, which makes an otherwise valid run unknown |
//! | any other | a finding, which makes the run invalid |

mod result;

use std::collections::{BTreeMap, BTreeSet};

use harness_core::{
    facts::Clue,
    history::{Operation, Outcome},
    holdings::{
        Audit, FAILED, FirstHoldings, HoldingsSource, MemberStatus, ObjectKind, REFUSED, Request,
        Sighting, identity,
    },
    membership::refusal::{NoAnswer, Refusal},
    operation::{ClusterChange, OperationKinds},
    verdict::CheckInput,
};

use super::{
    comparison::{Anomaly, AnomalyKind, Comparison, Inspection},
    events::{EventKind, HoldingsEvent},
    expected::{Expectations, ExpectedObject, ObjectId, changed_object},
    finding::{Evidence, HoldingsFinding, describe_failed_use, describe_sources},
    receivers::Receivers,
};
use crate::words::end_ns;

/// An audit or a listing, with the operation that returned it.
#[derive(Clone, Copy)]
struct Observation<'a> {
    audit: &'a Audit,
    operation: &'a Operation,
    /// An audit reads all sources. A listing reads only the API of one member.
    has_all_sources: bool,
}

impl<'a> Observation<'a> {
    fn evidence(self, id: &ObjectId) -> Evidence<'a> {
        Evidence {
            operation: self.operation,
            description: describe_sources(id, self.audit),
        }
    }
}

/// An anomaly that is not judged, because a `shell` step may have requested the change.
struct ShellChange<'a> {
    finding: HoldingsFinding<'a>,
    step_start_ns: u64,
}

/// The state of the checker while it replays the events.
pub(super) struct Review<'a> {
    input: CheckInput<'a>,
    kinds: OperationKinds,
    events: &'a [HoldingsEvent<'a>],
    receivers: Receivers<'a>,
    expected: Expectations<'a>,
    /// The first finding for each object and kind of anomaly.
    findings: BTreeMap<(ObjectId, AnomalyKind), HoldingsFinding<'a>>,
    /// For each object, the first harmless remnant of an interrupted request.
    warnings: BTreeMap<ObjectId, HoldingsFinding<'a>>,
    /// For each object, the first change that a `shell` step may have requested.
    shell_changes: BTreeMap<ObjectId, ShellChange<'a>>,
    last_audit: Option<Observation<'a>>,
    /// The results of using each object through each member after the heal.
    uses: Option<&'a Audit>,
    /// The repairs that neither succeeded nor got an error from the product.
    unanswered_repairs: Vec<&'a Operation>,
}

/// The anomalies of one object in one observation, divided by whether a `shell` step could excuse them.
#[derive(Default)]
struct Anomalies {
    /// No request could cause these in a correct product. An example is a folder without its files.
    definite: Vec<Anomaly>,
    /// A request that is missing from the history could cause these. An example is an unexpected name.
    excusable: Vec<Anomaly>,
}

impl Anomalies {
    fn add_definite(&mut self, inspection: Inspection) {
        self.definite.extend(inspection.err());
    }

    fn add_excusable(&mut self, inspection: Inspection) {
        self.excusable.extend(inspection.err());
    }
}

impl<'a> Review<'a> {
    pub fn new(
        input: &CheckInput<'a>,
        events: &'a [HoldingsEvent<'a>],
        first: &FirstHoldings,
    ) -> Self {
        Self {
            input: *input,
            kinds: OperationKinds::of(input.meta),
            events,
            receivers: Receivers::new(input, events),
            expected: Expectations::new(first),
            findings: BTreeMap::new(),
            warnings: BTreeMap::new(),
            shell_changes: BTreeMap::new(),
            last_audit: None,
            uses: None,
            unanswered_repairs: Vec::new(),
        }
    }

    /// Applies or judges one event. The caller passes the events in the order in which they ended.
    pub fn replay(&mut self, event: &'a HoldingsEvent<'a>) {
        let mut cause = None;
        match &event.kind {
            EventKind::Request(request, operation) => {
                cause = Some(*operation);
                self.judge_repair(request, operation);
                if operation.outcome == Outcome::Ok && self.overlaps_procedure(operation) {
                    self.expected.apply_overlapping(request, operation);
                } else {
                    self.expected.apply(request, operation);
                }
                self.repeat_concurrent_losses(event);
            }
            EventKind::Removal(member, operation) => {
                cause = Some(*operation);
                self.expected.apply_removal(member, operation);
            }
            EventKind::Join(member) => self.expected.apply_join(member),
            EventKind::ShellStep => self.expected.apply_shell_step(event.start_ns),
            EventKind::DiskLoss(member) => self.expected.apply_disk_loss(member),
            EventKind::Disturbance(member) => self.expected.apply_disturbance(member),
            EventKind::Listing(listing, operation) => self.judge_listing(listing, operation),
            EventKind::Audit(audit, operation) => self.judge_audit(audit, operation),
            EventKind::Use(uses, operation) => self.judge_uses(uses, operation),
        }
        for (id, object) in &mut self.expected.objects {
            if id.kind == ObjectKind::Instance {
                object.record_stage(event.end_ns, cause);
            }
        }
    }

    /// Whether the operation is a procedure that overlapped another procedure which may have taken effect.
    ///
    /// Only procedures really run concurrently. Any other request can overlap an evacuation in the history, but the
    /// client then holds one of the two back until the other has ended.
    fn overlaps_procedure(&self, operation: &Operation) -> bool {
        let is_procedure =
            |candidate: &Operation| self.kinds.changes(&candidate.f, ClusterChange::Holdings);
        let is_other_procedure = |event: &EventKind<'_>| match event {
            EventKind::Request(_, other) => {
                let may_have_effect = other.outcome != Outcome::Fail;
                other.index != operation.index && may_have_effect && is_procedure(other)
            }
            _ => false,
        };
        let mut during = self.events_during(operation.invoked_ns, end_ns(operation));
        is_procedure(operation) && during.any(is_other_procedure)
    }

    /// The events that overlap this time.
    fn events_during(
        &self,
        start_ns: u64,
        end_ns: u64,
    ) -> impl Iterator<Item = &'a EventKind<'a>> + use<'a> {
        let events: &'a [HoldingsEvent<'a>] = self.events;
        let later = &events[events.partition_point(|event| event.end_ns < start_ns)..];
        later
            .iter()
            .filter(move |event| event.start_ns <= end_ns)
            .map(|event| &event.kind)
    }

    /// Applies again each disk loss that overlaps the request, because the request may have put its object on the
    /// member just before the loss.
    fn repeat_concurrent_losses(&mut self, request: &HoldingsEvent<'_>) {
        for other in self.events_during(request.start_ns, request.end_ns) {
            if let EventKind::DiskLoss(member) = other {
                self.expected.apply_disk_loss(member);
            }
        }
    }

    /// Returns a finding that names the object's requests, and has no evidence yet.
    fn new_finding(&self, id: &ObjectId, anomaly: Anomaly) -> HoldingsFinding<'a> {
        let object = self.expected.objects.get(id);
        let of_member = || self.expected.interrupted.get(&id.name).copied();
        HoldingsFinding {
            id: id.clone(),
            anomaly: anomaly.kind,
            expectation: anomaly.expectation,
            acknowledged: object.and_then(|object| object.acknowledged),
            interrupted: object.map_or_else(of_member, |object| object.interrupted),
            evidence: None,
            failed_repair: None,
            clue: None,
        }
    }

    /// Records a repair that ended with an error. It ignores all other requests.
    fn judge_repair(&mut self, request: &Request, operation: &'a Operation) {
        let error = operation.error.as_ref().filter(|_| request.is_repair);
        match error.map(|error| error.kind.as_str()) {
            None => return,
            Some(REFUSED | FAILED) => {}
            // The client did not send the repair.
            Some(kind)
                if [NoAnswer::NotAllowed.as_str(), Refusal::NotFound.as_str()].contains(&kind) =>
            {
                return;
            }
            Some(_) => return self.unanswered_repairs.push(operation),
        }
        let id = changed_object(request);
        // If the object already has an anomaly that explains the failure, the repair is added to that finding.
        let mut earlier = self.findings.values_mut();
        if let Some(cause) =
            earlier.find(|finding| finding.id == id && !finding.anomaly.is_about_placement())
        {
            cause.failed_repair.get_or_insert(operation);
            return;
        }
        let mut finding = self.new_finding(&id, Anomaly::new(AnomalyKind::Blocked, ""));
        finding.failed_repair = Some(operation);
        if let Some(observation) = self.last_audit {
            if id.kind == ObjectKind::Member {
                let is_alone = self.has_instance_alone_in_group(&id.name, observation.audit);
                finding.clue = is_alone.then_some(Clue::AloneInGroup);
            } else {
                finding.evidence = Some(observation.evidence(&id));
            }
        }
        self.findings.insert((id, AnomalyKind::Blocked), finding);
    }

    /// Whether the member holds an instance whose cluster group has no other online member to move it to.
    fn has_instance_alone_in_group(&self, member: &str, audit: &Audit) -> bool {
        self.expected.objects.iter().any(|(id, expected)| {
            let comparison = Comparison {
                id,
                expected,
                audit,
            };
            comparison.listed().into_iter().any(|entry| {
                entry.member.as_deref() == Some(member)
                    && comparison.group_of(entry).is_some()
                    && comparison.receivers(entry).next().is_none()
            })
        })
    }

    /// A listing is taken during the load, so it says nothing about an object that a request was changing.
    fn judge_listing(&mut self, listing: &'a Audit, operation: &'a Operation) {
        let mut changing = BTreeSet::new();
        for other in self.events_during(operation.invoked_ns, end_ns(operation)) {
            match other {
                EventKind::Request(_, other) if other.index == operation.index => {}
                EventKind::Request(request, _) if request.kind != ObjectKind::Member => {
                    changing.extend([request.object.as_str(), identity(request.given_name())]);
                }
                EventKind::Request(..)
                | EventKind::Removal(..)
                | EventKind::DiskLoss(_)
                | EventKind::ShellStep => return,
                _ => {}
            }
        }
        let is_judged = |id: &ObjectId, object: &ExpectedObject<'_>| {
            id.kind == ObjectKind::Instance
                && object.interrupted.is_none()
                && !changing.contains(id.name.as_str())
        };
        let objects = self.expected.objects.iter();
        let judged: Vec<_> = objects
            .filter(|(id, object)| is_judged(id, object))
            .map(|(id, _)| id.clone())
            .collect();
        let observation = Observation {
            audit: listing,
            operation,
            has_all_sources: false,
        };
        for id in judged {
            self.judge_object(&id, observation);
        }
    }

    fn judge_audit(&mut self, audit: &'a Audit, operation: &'a Operation) {
        let observation = Observation {
            audit,
            operation,
            has_all_sources: true,
        };
        self.last_audit = Some(observation);
        let ids: Vec<_> = self.expected.objects.keys().cloned().collect();
        for id in ids {
            self.judge_object(&id, observation);
        }
    }

    /// Records the object's anomalies, and then narrows its expected state to what the observation has confirmed.
    fn judge_object(&mut self, id: &ObjectId, observation: Observation<'a>) {
        let audit = observation.audit;
        let expected = &self.expected.objects[id];
        let comparison = Comparison {
            id,
            expected,
            audit,
        };
        let listed = comparison.listed();
        if audit.listed().is_none() || (expected.may_be_lost && !has_survived(expected, &listed)) {
            return;
        }
        let member = listed.first().and_then(|entry| entry.member.clone());
        let anomalies = self.inspect(&comparison, observation);
        let is_as_requested = anomalies.excusable.is_empty();
        let is_intact = anomalies.definite.is_empty();
        self.record(id, anomalies, observation);
        let Some(object) = self.expected.objects.get_mut(id) else {
            return;
        };
        object.may_be_lost = false;
        if is_as_requested && is_intact && object.interrupted.is_none() && member.is_some() {
            object.expect_on(member.as_ref());
        }
        if is_as_requested && observation.has_all_sources && audit.is_complete() {
            object.shell_step_ns = None;
        }
    }

    /// Inspects both the placement and the storage of an object. They are independent, so an anomaly in one of them
    /// must not hide an anomaly in the other.
    fn inspect(&self, comparison: &Comparison<'_>, observation: Observation<'_>) -> Anomalies {
        let mut anomalies = Anomalies::default();
        anomalies.add_definite(comparison.inspect_existence());
        if !anomalies.definite.is_empty() {
            return anomalies;
        }
        anomalies.add_excusable(comparison.inspect_name_and_member());
        anomalies.add_excusable(comparison.inspect_group());
        if comparison.id.kind == ObjectKind::Instance {
            self.inspect_evacuations(comparison, observation.operation, &mut anomalies);
        }
        if observation.has_all_sources {
            let sources = comparison.inspect_sources();
            if sources.is_ok() {
                anomalies.add_excusable(comparison.inspect_state());
            }
            anomalies.add_definite(sources.and_then(|()| comparison.inspect_leftovers()));
        }
        anomalies
    }

    fn inspect_evacuations(
        &self,
        comparison: &Comparison<'_>,
        audit_operation: &Operation,
        anomalies: &mut Anomalies,
    ) {
        let is_listed_as_evacuated = |member: &str| {
            let listed = comparison.audit.member(member);
            listed.is_some_and(|listed| listed.status == MemberStatus::Evacuated)
        };
        for (member, evacuation) in &self.expected.evacuated {
            let stopped = comparison.inspect_stopped_on(member);
            if is_listed_as_evacuated(member) {
                anomalies.add_definite(stopped);
            } else {
                // A `shell` step may have restored the member.
                anomalies.add_excusable(stopped);
            }
            let was_available = |receiver: &str| {
                self.receivers
                    .was_available(receiver, evacuation, audit_operation)
            };
            anomalies.add_excusable(comparison.inspect_moved_off(member, was_available));
        }
        // The order of overlapping procedures is unknown. But if the product lists the member as evacuated, nothing
        // may run on it.
        for member in &self.expected.overlapped {
            if is_listed_as_evacuated(member) && !self.expected.interrupted.contains_key(member) {
                anomalies.add_definite(comparison.inspect_stopped_on(member));
            }
        }
    }

    /// Stores each anomaly as a finding, a warning or a change by a `shell` step.
    fn record(&mut self, id: &ObjectId, mut anomalies: Anomalies, observation: Observation<'a>) {
        let expected = &self.expected.objects[id];
        let to_finding = |anomaly| {
            let mut finding = self.new_finding(id, anomaly);
            finding.evidence = Some(observation.evidence(id));
            finding
        };
        let shell_step_ns = expected.shell_step_ns;
        if shell_step_ns.is_none() {
            anomalies.definite.append(&mut anomalies.excusable);
        }
        let is_harmless = |finding: &HoldingsFinding<'_>| match finding.anomaly {
            AnomalyKind::LeftBehind => expected.interrupted.is_some(),
            // An object that was being created or deleted has nothing that its user could lose.
            AnomalyKind::NoStorage => expected.exists.is_none(),
            _ => false,
        };
        let excused = anomalies.excusable.into_iter().next().map(to_finding);
        let found = anomalies.definite.into_iter().map(to_finding);
        let (harmless, harmful): (Vec<_>, Vec<_>) = found.partition(is_harmless);
        if let (Some(finding), Some(step_start_ns)) = (excused, shell_step_ns) {
            let change = ShellChange {
                finding,
                step_start_ns,
            };
            self.shell_changes.entry(id.clone()).or_insert(change);
        }
        for warning in harmless {
            self.warnings.entry(id.clone()).or_insert(warning);
        }
        for finding in harmful {
            let key = (id.clone(), finding.anomaly);
            self.findings.entry(key).or_insert(finding);
        }
    }

    fn judge_uses(&mut self, uses: &'a Audit, operation: &'a Operation) {
        self.uses = Some(uses);
        for reading in uses.of(HoldingsSource::Use) {
            for used in &reading.objects {
                let id = ObjectId::new(used.kind, identity(&used.name));
                if let Some(error) = &used.read_error
                    && self.must_be_usable(&id, used, &reading.node)
                {
                    let anomaly = Anomaly::new(AnomalyKind::Unusable, "It must be ready for use.");
                    let mut finding = self.new_finding(&id, anomaly);
                    let description = describe_failed_use(&reading.node, error);
                    finding.evidence = Some(Evidence {
                        operation,
                        description,
                    });
                    let key = (id, AnomalyKind::Unusable);
                    self.findings.entry(key).or_insert(finding);
                }
            }
        }
    }

    /// Whether a failed use of the object is a new anomaly. It is not if the object may be incomplete or lost, or if a
    /// finding already reports its missing files.
    fn must_be_usable(&self, id: &ObjectId, used: &Sighting, node: &str) -> bool {
        let Some(expected) = self.expected.objects.get(id) else {
            return false;
        };
        let is_required = |name| expected.required_snapshots().any(|(own, _)| own == name);
        let is_found = |kind: &AnomalyKind| self.findings.contains_key(&(id.clone(), *kind));
        expected.exists == Some(true)
            && !expected.may_be_lost
            && !(id.kind == ObjectKind::Image && expected.lost_with.contains(node))
            && used.snapshots.iter().all(is_required)
            && ![AnomalyKind::NoStorage, AnomalyKind::ContentsLost]
                .iter()
                .any(is_found)
    }
}

/// Whether an object that may have been lost with a member is listed once, on a member that was not lost. After an
/// interrupted request the entry proves nothing, because an unfinished move may have written it.
fn has_survived(expected: &ExpectedObject<'_>, listed: &[&Sighting]) -> bool {
    let [entry] = listed else {
        return false;
    };
    let member = entry.member.as_ref();
    expected.interrupted.is_none()
        && member.is_some_and(|member| !expected.lost_with.contains(member))
}
