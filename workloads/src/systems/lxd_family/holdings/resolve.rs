//! Decides from the database whether a request is valid now, and chooses its member. No I/O.

use harness_capabilities::ChangeError;
use harness_core::{
    holdings::{Action, MemberStatus, ObjectKind, Request, Sighting, identity},
    membership::refusal::{NoAnswer, Refusal},
};

use super::{api::Api, sources::Rows};
use crate::{client::op_error, systems::lxd_family::Flavor};

pub(super) struct Resolved {
    /// With its member, if it has a target.
    pub request: Request,
    /// The object's name and member before the request. A new object has those that it is to get.
    pub object: Sighting,
}

fn require(holds: bool, why: impl FnOnce() -> String) -> Result<(), ChangeError> {
    match holds {
        true => Ok(()),
        false => Err(ChangeError::Refused(op_error(
            NoAnswer::NotAllowed.as_str(),
            why(),
        ))),
    }
}

impl<F: Flavor> Api<'_, F> {
    /// A daemon that has left its cluster answers from a database of its own.
    pub fn require_member(&self, rows: &Rows) -> Result<(), ChangeError> {
        let via = self.via.name.as_str();
        require(rows.status(via).is_some(), || {
            format!("{via} is no longer a member")
        })
    }

    pub fn resolve(&self, request: &Request, rows: &Rows) -> Result<Resolved, ChangeError> {
        self.require_member(rows)?;
        let mut request = request.clone();
        let mut object = Sighting::new(request.kind, request.given_name(), None);
        match request.action {
            Action::Evacuate | Action::Restore => self.check_member(&request, rows)?,
            Action::Create => {}
            _ => object = existing(&request, rows)?.clone(),
        }
        self.check_state(&request, &object, rows)?;
        if request.has_target() {
            request.member = Some(self.target(&request, &object, rows)?);
        }
        if request.action == Action::Create {
            object.member.clone_from(&request.member);
        }
        Ok(Resolved { request, object })
    }

    /// The members that can take an instance. One that is down or offline is among them.
    fn receivers<'r>(&self, rows: &'r Rows) -> Vec<&'r str> {
        let active = rows.members.iter().filter(|(name, status)| {
            *status == MemberStatus::Online && !self.cluster.joins.has(name)
        });
        Vec::from_iter(active.map(|(name, _)| name.as_str()))
    }

    fn check_member(&self, request: &Request, rows: &Rows) -> Result<(), ChangeError> {
        let member = &*request.object;
        let status = rows.status(member);
        require(status.is_some(), || format!("{member} is no member"))?;
        if request.action == Action::Restore && status != Some(MemberStatus::Online) {
            return Ok(());
        }
        require(status != Some(MemberStatus::Evacuated), || {
            format!("{member} is evacuated already")
        })?;
        let has_receiver = self.receivers(rows).iter().any(|other| *other != member);
        require(has_receiver, || {
            format!("no member can take the instances of {member}")
        })
    }

    fn check_state(
        &self,
        request: &Request,
        object: &Sighting,
        rows: &Rows,
    ) -> Result<(), ChangeError> {
        let name = request.given_name();
        let is_done = match request.action {
            Action::Create | Action::Copy => rows
                .objects
                .iter()
                .any(|it| it.is_of(request.kind, identity(name))),
            Action::Rename => object.name == name,
            Action::Snapshot => object.snapshots.contains(name),
            Action::Start => {
                let cannot_run = self.cluster.requests.cannot_run.get();
                require(cannot_run.is_none(), || {
                    "this lab cannot run containers".to_owned()
                })?;
                let status = object
                    .member
                    .as_ref()
                    .and_then(|member| rows.status(member));
                require(status == Some(MemberStatus::Online), || {
                    "its member is evacuated".to_owned()
                })?;
                false
            }
            _ => false,
        };
        require(!is_done, || format!("{name} exists already"))
    }

    /// With `pick` 0, a move or a copy goes to the first other member.
    fn target(
        &self,
        request: &Request,
        object: &Sighting,
        rows: &Rows,
    ) -> Result<String, ChangeError> {
        let mut possible = self.receivers(rows);
        let is_source = |member: &&str| object.member.as_deref() == Some(*member);
        match (request.action, request.kind) {
            (Action::Move, _) => possible.retain(|member| !is_source(member)),
            // Not every release copies a volume to another member by itself.
            (Action::Copy, ObjectKind::Volume) => possible.retain(is_source),
            _ => possible.sort_by_key(is_source),
        }
        possible.retain(|member| {
            request
                .member
                .as_deref()
                .is_none_or(|given| given == *member)
        });
        require(!possible.is_empty(), || {
            format!("no member can take {}", object.name)
        })?;
        Ok(possible[request.pick % possible.len()].to_owned())
    }
}

fn existing<'r>(request: &Request, rows: &'r Rows) -> Result<&'r Sighting, ChangeError> {
    let found = rows
        .objects
        .iter()
        .find(|it| it.is_of(request.kind, &request.object));
    found.ok_or_else(|| {
        let message = format!("the database has no {} {}", request.kind, request.object);
        ChangeError::Refused(op_error(Refusal::NotFound.as_str(), message))
    })
}
