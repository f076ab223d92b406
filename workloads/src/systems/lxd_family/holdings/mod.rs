//! The instances, volumes, images, profiles, projects and networks of a cluster.
//!
//! | module | subject |
//! | --- | --- |
//! | `api` | one REST request, followed to the end of its operation |
//! | `setup`, `image` | what a new cluster gets; the images, made without a network |
//! | `resolve` | whether a request is valid now, and which member it takes |
//! | `send` | the REST requests of each action |
//! | `sources`, `disk.sh` | reading the API, the database, the disks and the processes |
//! | `uses` | using each object through each member |

mod api;
mod image;
mod resolve;
mod send;
mod setup;
mod sources;
mod uses;

use std::time::Duration;

use async_trait::async_trait;
use harness_capabilities::ChangeError;
use harness_core::{
    holdings::{Action, Audit, FirstHoldings, MemberStatus, ObjectKind, Request},
    membership::refusal::NoAnswer,
};
use harness_lab::Node;
use tokio::time::Instant;

pub(super) use self::setup::LAUNCHER;
use self::{api::Api, sources::Rows};
use super::{Cluster, Flavor};
use crate::{
    client::op_error,
    holdings::{Access, Holdings},
    systems::SystemError,
};

const POOL: &str = "harness";
const NETWORK: &str = "harness-net";
/// It gives an instance its root disk and its interface.
const PROFILE: &str = "harness-instance";
/// The file in an instance or a volume by which it is recognised.
const CONTENTS_FILE: &str = "contents";

/// The types whose methods change the storage of an instance, or its rows.
const STORAGE_TYPES: [&str; 5] = [
    "storage.(*backend).",
    "storage.(*lxdBackend).",
    "drivers.(*dir).",
    "drivers.(*lxc).",
    "db.(*ClusterTx).",
];
/// The first words of those methods. The others only read.
const CHANGING_VERBS: [&str; 10] = [
    "Create", "Delete", "Remove", "Rename", "Migrate", "Update", "Cleanup", "Start", "Stop",
    "Shutdown",
];

pub(super) fn is_crash_point(function: &str) -> bool {
    let in_package = function.rsplit('/').next().unwrap_or(function);
    let mut methods = STORAGE_TYPES
        .iter()
        .filter_map(|it| in_package.strip_prefix(it));
    // A closure or a deferred call has a further dot, and no storage changes between it and its method.
    methods.any(|method| {
        !method.contains(['.', '-']) && CHANGING_VERBS.iter().any(|verb| method.starts_with(verb))
    })
}

/// An error before anything was sent.
fn not_begun(error: &ChangeError) -> ChangeError {
    ChangeError::Refused(op_error(
        NoAnswer::NotBegun.as_str(),
        &*error.cause().message,
    ))
}

impl<F: Flavor> Cluster<F> {
    fn api<'a>(&'a self, via: &'a Node, limit: Duration) -> Api<'a, F> {
        Api {
            cluster: self,
            via,
            until: Instant::now() + limit,
        }
    }

    /// Evacuates a member that is to be removed, and moves its volumes to other members. The caller has the turn alone.
    /// No error here changes the membership.
    pub(super) async fn empty_member(
        &self,
        via: &Node,
        member: &Node,
        limit: Duration,
    ) -> Result<(), ChangeError> {
        let (api, name) = (self.api(via, limit), member.name.as_str());
        let rows = api.rows().await.map_err(|error| not_begun(&error))?;
        let held = |kind| {
            let objects = rows.objects.iter();
            objects.filter(move |it| it.kind == kind && it.member.as_deref() == Some(name))
        };
        let is_evacuated = rows.status(name) == Some(MemberStatus::Evacuated);
        let mut requests = Vec::new();
        if held(ObjectKind::Instance).next().is_some() && !is_evacuated {
            requests.push(Request::new(Action::Evacuate, ObjectKind::Member, name));
        }
        let volumes = held(ObjectKind::Volume).map(|it| harness_core::holdings::identity(&it.name));
        requests.extend(volumes.map(|it| Request::new(Action::Move, ObjectKind::Volume, it)));
        for request in requests {
            match api.perform(&request, &rows).await {
                // If no member can take it, the product refuses the removal.
                Err(ChangeError::Refused(error)) if error.kind == NoAnswer::NotAllowed.as_str() => {
                }
                Err(ChangeError::Refused(error) | ChangeError::Indeterminate(error)) => {
                    let message = format!("{} before the removal: {}", request.f(), error.message);
                    return Err(ChangeError::Refused(op_error(&error.kind, message)));
                }
                Ok(_) => {}
            }
        }
        Ok(())
    }
}

impl<F: Flavor> Api<'_, F> {
    async fn perform_in_turn(
        &self,
        request: &Request,
        access: Access,
    ) -> Result<Request, ChangeError> {
        // The request keeps half of its time, so that the wait does not make it time out.
        let latest_start = self.until - self.left() / 2;
        let _turn = self.cluster.requests.turn(access, latest_start).await?;
        let rows = self.rows().await.map_err(|error| not_begun(&error))?;
        let mut sent = self.perform(request, &rows).await?;
        if (sent.action, sent.kind) == (Action::Create, ObjectKind::Image)
            && let Ok(rows) = self.rows().await
        {
            sent.holders = rows.holders(&sent.object);
        }
        Ok(sent)
    }

    async fn perform(&self, request: &Request, rows: &Rows) -> Result<Request, ChangeError> {
        let resolved = self.resolve(request, rows)?;
        let sending = self.send(&resolved, rows);
        self.cluster
            .requests
            .track(&resolved.request, sending)
            .await?;
        Ok(resolved.request)
    }
}

#[async_trait]
impl<F: Flavor> Holdings for Cluster<F> {
    async fn at_start(&self, members: &[Node]) -> Result<FirstHoldings, SystemError> {
        self.wait_for_residents(members).await
    }

    async fn perform(
        &self,
        via: &Node,
        request: &Request,
        limit: Duration,
    ) -> Result<Request, ChangeError> {
        let access = match request.kind {
            ObjectKind::Member | ObjectKind::Network => Access::Alone,
            _ => Access::Shared,
        };
        self.api(via, limit).perform_in_turn(request, access).await
    }

    async fn perform_as_procedure(
        &self,
        via: &Node,
        request: &Request,
        limit: Duration,
    ) -> Result<Request, ChangeError> {
        let access = match request.kind {
            ObjectKind::Member => Access::Evacuation,
            _ => Access::Procedure,
        };
        self.api(via, limit).perform_in_turn(request, access).await
    }

    async fn list(&self, via: &Node, limit: Duration) -> Result<Audit, ChangeError> {
        let api = self.api(via, limit);
        let _turn = self
            .requests
            .turn(Access::Shared, api.until - limit / 2)
            .await?;
        let rows = api.rows().await.map_err(|error| not_begun(&error))?;
        api.require_member(&rows)?;
        api.listing().await
    }

    async fn audit(&self, members: &[Node]) -> Audit {
        self.read_all_sources(members).await
    }

    async fn use_all(&self, members: &[Node], limit: Duration) -> Audit {
        self.use_through_each(members, limit).await
    }

    fn unfinished(&self) -> Vec<Request> {
        self.requests.unfinished()
    }

    fn is_crash_point(&self, function: &str) -> bool {
        is_crash_point(function)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn crash_points_are_the_methods_that_change_storage() {
        for (function, is) in [
            (
                "example.org/server/storage.(*backend).CreateInstanceFromImage",
                true,
            ),
            (
                "example.org/server/storage/drivers.(*dir).DeleteVolume",
                true,
            ),
            (
                "example.org/server/db.(*ClusterTx).UpdateInstanceNode",
                true,
            ),
            (
                "example.org/server/storage.(*backend).RenameInstance.func2",
                false,
            ),
            (
                "example.org/server/storage.(*backend).GetInstanceUsage",
                false,
            ),
            (
                "example.org/server/storage/drivers.(*zfs).DeleteVolume",
                false,
            ),
        ] {
            assert_eq!(is_crash_point(function), is, "{function}");
        }
    }
}
