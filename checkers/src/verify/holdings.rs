//! Verifies the witnesses of `holdings` from the reading that each names, and from the requests about its one object.

use harness_core::{
    facts::WitnessFacts,
    history::{Operation, Outcome},
    holdings::{
        Action, Audit, HoldingsSource, ObjectKind, ProcedureResult, Request, Sighting,
        first_contents, identity,
    },
    meta::record::Measurements,
    operation::OperationKinds,
    verdict::{CheckInput, Witness},
};
use serde::Deserialize;
use serde_json::Value;

use super::Verification;

pub(crate) fn witness(
    _: &Value,
    input: &CheckInput<'_>,
    witness: &Witness,
    facts: &WitnessFacts,
) -> Verification {
    let operations = input.history.operations.iter();
    let named = Vec::from_iter(operations.filter(|it| witness.operations.contains(&it.index)));
    if witness.kind == "blocked" {
        let kinds = OperationKinds::of(input.meta);
        let is_failed_repair = |operation: &&Operation| {
            let is_repair = Request::of(operation, &kinds).is_some_and(|it| it.is_repair);
            is_repair && operation.outcome != Outcome::Ok
        };
        let is_proved = named.iter().any(is_failed_repair);
        return Verification::of(is_proved, "it names no request that failed after the heal");
    }
    let reading = named.iter().rev().find_map(|it| Some((*it, audit_of(it)?)));
    let (Some((reading, audit)), Some(object)) = (reading, &facts.subject) else {
        return Verification::Refuted("it names no object, or no reading".to_owned());
    };
    let claim = Claim::new(input, object, &audit, reading);
    match claim.holds(&witness.kind) {
        Some(holds) => Verification::of(holds, "the reading that it names does not show that"),
        None => Verification::NotTried("that depends on evacuations before it".to_owned()),
    }
}

fn audit_of(operation: &Operation) -> Option<Audit> {
    let of_procedure = || {
        ProcedureResult::deserialize(&*operation.output)
            .ok()?
            .listing
    };
    Audit::deserialize(&*operation.output)
        .ok()
        .or_else(of_procedure)
}

struct Claim<'a> {
    object: &'a str,
    audit: &'a Audit,
    first: Option<Sighting>,
    /// The requests before the reading that make or change the object, and were not refused.
    requests: Vec<(Request, Outcome)>,
    /// The last evacuation or restore before the reading that was not refused.
    last_of_member: Option<(Request, Outcome)>,
}

impl<'a> Claim<'a> {
    fn new(input: &CheckInput<'_>, object: &'a str, audit: &'a Audit, reading: &Operation) -> Self {
        let kinds = OperationKinds::of(input.meta);
        let operations = input.history.operations.iter();
        let before =
            operations.filter(|it| it.index < reading.index && it.outcome != Outcome::Fail);
        let mut requests =
            Vec::from_iter(before.filter_map(|it| Some((Request::of(it, &kinds)?, it.outcome))));
        let mut all = requests.iter();
        let last_of_member = all.rfind(|(it, _)| it.kind == ObjectKind::Member).cloned();
        requests.retain(|(request, _)| match request.action {
            Action::Copy => identity(request.given_name()) == object,
            _ => request.object == object,
        });
        let first = Measurements::of(input.meta)
            .first_holdings
            .unwrap_or_default();
        Self {
            object,
            audit,
            first: first.objects.into_iter().find(|it| it.name == object),
            requests,
            last_of_member,
        }
    }

    fn own(&self, objects: impl IntoIterator<Item = &'a Sighting>) -> Vec<&'a Sighting> {
        let objects = objects.into_iter();
        Vec::from_iter(objects.filter(|it| identity(&it.name) == self.object))
    }

    fn in_source(&self, source: HoldingsSource) -> Vec<&'a Sighting> {
        self.own(self.audit.objects(source))
    }

    /// The last request with one of these actions, if it was acknowledged.
    fn last_acknowledged(&self, actions: &[Action]) -> Option<&Request> {
        let last = self
            .requests
            .iter()
            .rfind(|(it, _)| actions.contains(&it.action));
        last.filter(|(_, outcome)| *outcome == Outcome::Ok)
            .map(|(request, _)| request)
    }

    /// `None` if it may or may not exist.
    fn must_exist(&self) -> Option<bool> {
        let actions = [Action::Create, Action::Copy, Action::Delete];
        if !self
            .requests
            .iter()
            .any(|(it, _)| actions.contains(&it.action))
        {
            return Some(self.first.is_some());
        }
        Some(self.last_acknowledged(&actions)?.action != Action::Delete)
    }

    /// The cluster group in which it began, if no user has moved it since.
    fn first_group(&self) -> Option<&String> {
        let is_moved = self
            .requests
            .iter()
            .any(|(it, _)| it.action == Action::Move);
        self.first.as_ref()?.group.as_ref().filter(|_| !is_moved)
    }

    /// `None` if the verifier cannot decide it.
    fn holds(&self, kind: &str) -> Option<bool> {
        let listed = self.own(self.audit.listed().unwrap_or_default());
        let entry = listed.first().copied();
        let is_listed = |other: &&Sighting| listed.iter().any(|entry| entry.is_at(other));
        let (disks, rows) = (
            self.in_source(HoldingsSource::Disk),
            self.in_source(HoldingsSource::StorageRows),
        );
        Some(match kind {
            "object-lost" => listed.is_empty() && self.must_exist() == Some(true),
            "object-unexpected" => !listed.is_empty() && self.must_exist() == Some(false),
            "listed-twice" => listed.len() > 1,
            "lists-differ" => {
                let mut lists = self
                    .audit
                    .of(HoldingsSource::Api)
                    .chain(self.audit.of(HoldingsSource::Database));
                lists.any(|list| {
                    let own = self.own(&list.objects);
                    own.len() != listed.len() || !own.iter().all(is_listed)
                })
            }
            "left-behind" => !disks.iter().chain(&rows).all(is_listed),
            "no-storage" if entry?.kind == ObjectKind::Image => {
                let whole = || disks.iter().filter(|file| !file.is_corrupt);
                whole().next().is_none() || rows.iter().any(|row| !whole().any(|it| it.is_at(row)))
            }
            "no-storage" if entry?.member.is_none() => disks.len() < self.audit.members.len(),
            "unusable" => {
                let (entries, uses) = (HoldingsSource::Api, HoldingsSource::Use);
                self.in_source(entries)
                    .iter()
                    .any(|it| it.bad_state.is_some())
                    || self
                        .in_source(uses)
                        .iter()
                        .any(|it| it.read_error.is_some())
            }
            "no-storage" => {
                !disks.iter().any(|it| is_listed(it) && !it.is_hollow)
                    || !rows.iter().any(is_listed)
            }
            "wrong-container" => {
                let processes = self.in_source(HoldingsSource::Processes);
                let running = listed.iter().filter(|it| it.is_running == Some(true));
                processes.len() != running.count() || !processes.iter().all(is_listed)
            }
            "misplaced" => {
                let member = self.audit.member(entry?.member.as_ref()?)?;
                !member
                    .groups
                    .contains(entry?.group.as_ref().or(self.first_group())?)
            }
            "not-evacuated" => {
                let member = self.audit.member(entry?.member.as_ref()?)?;
                member.status == harness_core::holdings::MemberStatus::Evacuated
            }
            "contents-lost" => return self.lacks_contents(entry?, &disks),
            "wrong-state" => return self.differs_from_requests(entry?).then_some(true),
            _ => false,
        })
    }

    /// The contents of its last write or its creation, if that was acknowledged and it is no copy.
    fn last_contents(&self) -> Option<String> {
        let actions = [Action::Create, Action::Copy, Action::Write];
        let mut requests = self.requests.iter();
        if !requests.any(|(it, _)| actions.contains(&it.action)) {
            return self.first.as_ref()?.contents.clone();
        }
        let last = self.last_acknowledged(&actions)?;
        match last.action {
            Action::Create => Some(first_contents(self.object)),
            _ => last.contents.clone(),
        }
    }

    fn lacks_contents(&self, entry: &Sighting, disks: &[&Sighting]) -> Option<bool> {
        let last = self.last_contents();
        let is_other =
            |it: &Sighting| last.is_some() && it.contents.is_some() && it.contents != last;
        let entries = self.in_source(HoldingsSource::Api);
        if entries
            .iter()
            .any(|it| it.read_error.is_some() || is_other(it))
        {
            return Some(true);
        }
        let Some(folder) = disks.iter().find(|it| it.is_at(entry)) else {
            return disks.is_empty().then_some(true);
        };
        let is_damaged = folder.contents.is_none() || folder.is_corrupt || is_other(folder);
        (is_damaged || self.lacks_snapshot(folder)).then_some(true)
    }

    fn lacks_snapshot(&self, folder: &Sighting) -> bool {
        let first = self.first.iter().flat_map(|first| &first.snapshots);
        let requests = self.requests.iter();
        let taken = requests.filter(|(it, _)| it.action == Action::Snapshot);
        let mut names = first
            .map(String::as_str)
            .chain(taken.map(|(it, _)| it.given_name()));
        names.any(|name| {
            let at_first = self
                .first
                .as_ref()
                .and_then(|it| it.snapshot_contents.get(name));
            let is_wrong = |own: &String| own.is_empty() || at_first.is_some_and(|it| it != own);
            !folder.snapshots.contains(name)
                || folder.corrupt_snapshots.contains(name)
                || folder.snapshot_contents.get(name).is_some_and(is_wrong)
        })
    }

    fn differs_from_requests(&self, entry: &Sighting) -> bool {
        let named = self.last_acknowledged(&[Action::Create, Action::Copy, Action::Rename]);
        let switched = self.last_acknowledged(&[Action::Start, Action::Stop]);
        named.is_some_and(|request| request.given_name() != entry.name)
            || switched.is_some_and(|it| entry.is_running != Some(it.action == Action::Start))
            || self.is_away_after_restore(entry)
    }

    /// Whether the member on which requests have put it was just restored, and it is on another.
    fn is_away_after_restore(&self, entry: &Sighting) -> bool {
        let placed = self.last_acknowledged(&[Action::Create, Action::Copy, Action::Move]);
        let home = match placed {
            Some(request) => request.member.as_ref(),
            None => self.first.as_ref().and_then(|first| first.member.as_ref()),
        };
        let Some((request, Outcome::Ok)) = &self.last_of_member else {
            return false;
        };
        request.action == Action::Restore
            && home == Some(&request.object)
            && entry.member.as_ref() != home
    }
}
