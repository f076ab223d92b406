//! Goes through the events of a run, and collects what is wrong with each object.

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
    damage::{Comparison, Damage, Inspection},
    events::{Happening, HoldingsEvent},
    expected::{Expectations, ExpectedObject, ObjectId, changed_object},
    receivers::Receivers,
    story::{self, HoldingsFinding},
};
use crate::words::end_ns;

/// An audit or a listing, with its operation.
type Reading<'a> = (&'a Audit, &'a Operation);

/// The state of the checker while it goes through the events.
pub(super) struct Review<'a> {
    input: CheckInput<'a>,
    kinds: OperationKinds,
    events: &'a [HoldingsEvent<'a>],
    receivers: Receivers<'a>,
    expected: Expectations<'a>,
    /// The first finding of each damage of each object.
    findings: BTreeMap<(ObjectId, Damage), HoldingsFinding<'a>>,
    /// The first trace of an interrupted request on each object.
    warnings: BTreeMap<ObjectId, HoldingsFinding<'a>>,
    /// The first change of each object that a `shell` step may have asked for, with the start of that step.
    shell_changes: BTreeMap<ObjectId, (HoldingsFinding<'a>, u64)>,
    last_audit: Option<Reading<'a>>,
    uses: Option<&'a Audit>,
    /// The repairs that neither succeeded nor got an error from the product.
    unanswered: Vec<&'a Operation>,
}

/// What is wrong with one object in one reading.
#[derive(Default)]
struct Damages {
    /// No request of a user could explain these.
    certain: Vec<(Damage, String)>,
    /// A request that the history lacks could explain these.
    requestable: Vec<(Damage, String)>,
}

impl Damages {
    fn add_certain(&mut self, inspection: Inspection) {
        self.certain.extend(inspection.err());
    }

    fn add_requestable(&mut self, inspection: Inspection) {
        self.requestable.extend(inspection.err());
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
            unanswered: Vec::new(),
        }
    }

    pub fn follow(&mut self, event: &'a HoldingsEvent<'a>) {
        let mut cause = None;
        match &event.what {
            Happening::Request(request, operation) => {
                cause = Some(*operation);
                self.judge_repair(request, operation);
                match operation.outcome == Outcome::Ok && self.overlaps_procedure(operation) {
                    true => self.expected.apply_overlapping(request, operation),
                    false => self.expected.apply(request, operation),
                }
                self.repeat_concurrent_losses(event);
            }
            Happening::Removal(member, operation) => {
                cause = Some(*operation);
                self.expected.empty(member, operation);
            }
            Happening::Join(member) => self.expected.admit(member),
            Happening::Shell => self.expected.allow_shell_step(event.start_ns),
            Happening::Loss(member) => self.expected.lose(member),
            Happening::Disturbance(member) => self.expected.disturb(member),
            Happening::Listing(listing, operation) => self.judge_listing(listing, operation),
            Happening::Audit(audit, operation) => self.judge_audit(audit, operation),
            Happening::Use(uses, operation) => self.judge_uses(uses, operation),
        }
        for ((kind, _), object) in &mut self.expected.objects {
            if *kind == ObjectKind::Instance {
                object.record_stage(event.end_ns, cause);
            }
        }
    }

    /// Whether this is a procedure, and another that may have had an effect ran at the same time. Other requests overlap
    /// an evacuation only in the history, while one of them waits for its turn.
    fn overlaps_procedure(&self, operation: &Operation) -> bool {
        let is_procedure = |it: &Operation| self.kinds.changes(&it.f, ClusterChange::Holdings);
        let is_other_procedure = |happening: &Happening<'_>| match happening {
            Happening::Request(_, other) => {
                let may_have_effect = other.outcome != Outcome::Fail;
                other.index != operation.index && may_have_effect && is_procedure(other)
            }
            _ => false,
        };
        let mut during = self.during(operation.invoked_ns, end_ns(operation));
        is_procedure(operation) && during.any(is_other_procedure)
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
            clue: None,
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
        let id = changed_object(request);
        // Damage that was found before explains the refusal.
        let mut earlier = self.findings.values_mut();
        if let Some(cause) = earlier.find(|it| it.id == id && !it.damage.is_about_place()) {
            cause.refused.get_or_insert(operation);
            return;
        }
        let mut finding = self.finding(&id, Damage::Blocked, String::new());
        finding.refused = Some(operation);
        match (self.last_audit, id.0) {
            (Some((audit, _)), ObjectKind::Member) => {
                let is_alone = self.has_instance_alone_in_group(&id.1, audit);
                finding.clue = is_alone.then_some(Clue::AloneInGroup);
            }
            (Some((audit, reading)), _) => {
                finding.reading = Some((reading, story::describe_sources(&id, audit)));
            }
            (None, _) => {}
        }
        self.findings.insert((id, Damage::Blocked), finding);
    }

    fn has_instance_alone_in_group(&self, member: &str, audit: &Audit) -> bool {
        self.expected.objects.iter().any(|(id, expected)| {
            let compared = Comparison {
                id,
                expected,
                audit,
            };
            compared.listed().into_iter().any(|entry| {
                entry.member.as_deref() == Some(member)
                    && compared.group_of(entry).is_some()
                    && compared.receivers(entry).next().is_none()
            })
        })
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
                Happening::Request(..)
                | Happening::Removal(..)
                | Happening::Loss(_)
                | Happening::Shell => return,
                _ => {}
            }
        }
        let is_judged = |((kind, name), object): &(&ObjectId, &ExpectedObject<'_>)| {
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

    fn judge_object(&mut self, id: &ObjectId, reading: Reading<'a>, has_all_sources: bool) {
        let (audit, operation) = reading;
        let expected = &self.expected.objects[id];
        let compared = Comparison {
            id,
            expected,
            audit,
        };
        let listed = compared.listed();
        if audit.listed().is_none() || (expected.may_be_lost && !has_survived(expected, &listed)) {
            return;
        }
        let member = listed.first().and_then(|entry| entry.member.clone());
        let damages = self.inspect(&compared, operation, has_all_sources);
        let is_as_requested = damages.requestable.is_empty();
        let is_whole = damages.certain.is_empty();
        self.record(id, damages, reading);
        let Some(object) = self.expected.objects.get_mut(id) else {
            return;
        };
        object.may_be_lost = false;
        if is_as_requested && is_whole && object.interrupted.is_none() && member.is_some() {
            object.put_on(member.as_ref());
        }
        if is_as_requested && has_all_sources && audit.is_complete() {
            object.shell_step_ns = None;
        }
    }

    /// Where an object is says nothing about whether it is whole, so neither inspection ends the other.
    fn inspect(
        &self,
        compared: &Comparison<'_>,
        reading: &Operation,
        has_all_sources: bool,
    ) -> Damages {
        let mut damages = Damages::default();
        damages.add_certain(compared.inspect_existence());
        if !damages.certain.is_empty() {
            return damages;
        }
        damages.add_requestable(compared.inspect_name_and_member());
        damages.add_requestable(compared.inspect_group());
        if compared.id.0 == ObjectKind::Instance {
            self.inspect_evacuations(compared, reading, &mut damages);
        }
        if has_all_sources {
            let sources = compared.inspect_sources();
            if sources.is_ok() {
                damages.add_requestable(compared.inspect_state());
            }
            damages.add_certain(sources.and_then(|()| compared.inspect_leftovers()));
        }
        damages
    }

    fn inspect_evacuations(
        &self,
        compared: &Comparison<'_>,
        reading: &Operation,
        damages: &mut Damages,
    ) {
        let is_listed_as_evacuated = |member: &str| {
            let listed = compared.audit.member(member);
            listed.is_some_and(|listed| listed.status == MemberStatus::Evacuated)
        };
        for (member, evacuation) in &self.expected.evacuated {
            match is_listed_as_evacuated(member) {
                true => damages.add_certain(compared.inspect_stopped_on(member)),
                false => damages.add_requestable(compared.inspect_stopped_on(member)),
            }
            let was_available = |it: &str| self.receivers.was_available(it, evacuation, reading);
            damages.add_requestable(compared.inspect_moved_off(member, was_available));
        }
        // Whichever of its requests came last, the member must be what the product says.
        for member in &self.expected.contested {
            if is_listed_as_evacuated(member) && !self.expected.interrupted.contains_key(member) {
                damages.add_certain(compared.inspect_stopped_on(member));
            }
        }
    }

    fn record(&mut self, id: &ObjectId, mut damages: Damages, (audit, operation): Reading<'a>) {
        let expected = &self.expected.objects[id];
        let with_reading = |(damage, expectation)| {
            let mut finding = self.finding(id, damage, expectation);
            finding.reading = Some((operation, story::describe_sources(id, audit)));
            finding
        };
        let shell_step_ns = expected.shell_step_ns;
        if shell_step_ns.is_none() {
            damages.certain.append(&mut damages.requestable);
        }
        // An object that was being created or deleted has nothing that its user could lose.
        let is_harmless = |finding: &HoldingsFinding<'_>| match finding.damage {
            Damage::LeftBehind => expected.interrupted.is_some(),
            Damage::NoStorage => expected.exists.is_none(),
            _ => false,
        };
        let changed = damages.requestable.into_iter().next().map(with_reading);
        let found = damages.certain.into_iter().map(with_reading);
        let (harmless, harmful): (Vec<_>, Vec<_>) = found.partition(is_harmless);
        if let Some(change) = changed.zip(shell_step_ns) {
            self.shell_changes.entry(id.clone()).or_insert(change);
        }
        for warning in harmless {
            self.warnings.entry(id.clone()).or_insert(warning);
        }
        for finding in harmful {
            let key = (id.clone(), finding.damage);
            self.findings.entry(key).or_insert(finding);
        }
    }

    fn judge_uses(&mut self, uses: &'a Audit, operation: &'a Operation) {
        self.uses = Some(uses);
        for reading in uses.of(HoldingsSource::Use) {
            for used in &reading.objects {
                let id = (used.kind, identity(&used.name).to_owned());
                if let Some(error) = &used.read_error
                    && self.must_be_usable(&id, used, &reading.node)
                {
                    let expectation = "It must be ready for use.".to_owned();
                    let mut finding = self.finding(&id, Damage::Unusable, expectation);
                    let words = story::describe_failed_use(&reading.node, error);
                    finding.reading = Some((operation, words));
                    let key = (id, Damage::Unusable);
                    self.findings.entry(key).or_insert(finding);
                }
            }
        }
    }

    /// It need not be if it may be half made or lost, or if a finding says already that its files are missing.
    fn must_be_usable(&self, id: &ObjectId, used: &Sighting, node: &str) -> bool {
        let Some(expected) = self.expected.objects.get(id) else {
            return false;
        };
        let is_required = |name| expected.required_snapshots().any(|(own, _)| own == name);
        let is_found = |damage: &Damage| self.findings.contains_key(&(id.clone(), *damage));
        expected.exists == Some(true)
            && !expected.may_be_lost
            && !(id.0 == ObjectKind::Image && expected.lost_with.contains(node))
            && used.snapshots.iter().all(is_required)
            && ![Damage::NoStorage, Damage::ContentsLost]
                .iter()
                .any(is_found)
    }
}

/// Whether an object that may have been lost with a member is listed on another, to which no half-done move has put it.
fn has_survived(expected: &ExpectedObject<'_>, listed: &[&Sighting]) -> bool {
    let [entry] = listed else {
        return false;
    };
    let member = entry.member.as_ref();
    expected.interrupted.is_none() && member.is_some_and(|it| !expected.lost_with.contains(it))
}
