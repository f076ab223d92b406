//! Uses each object through each member, since a name in a list proves nothing.
//!
//! | object | use | on |
//! | --- | --- | --- |
//! | the pool | a volume is created in it | each member |
//! | the base image | an instance is created from it | each member |
//! | a network | that instance is started on it | each member |
//! | another image | it is downloaded, and compared | each member |
//! | a volume, a snapshot | it is copied | its own member |
//!
//! A use is left out once another that it needs has failed, so that an error is blamed on one object.

use std::time::Duration;

use futures_util::future::join_all;
use harness_capabilities::ChangeError;
use harness_core::holdings::{
    Action, Audit, FAILED, HoldingsSource, MemberStatus, ObjectKind, REFUSED, Request, Sighting,
    SourceReading, identity,
};
use harness_lab::{Node, patience::scaled};
use hyper::Method;
use serde_json::json;
use tokio::time::sleep;

use super::{
    POOL,
    api::{Api, decode},
    image,
    resolve::Resolved,
    send::collection,
    sources::Rows,
};
use crate::{
    client::op_error,
    holdings::{REPAIR_PAUSE, REPAIR_TRIES},
    systems::lxd_family::{Cluster, Flavor},
};

/// The start of the name of each instance and volume that a use makes.
const SCRATCH: &str = "trial-";

impl<F: Flavor> Cluster<F> {
    pub(super) async fn use_through_each(&self, members: &[Node], limit: Duration) -> Audit {
        let readings = members
            .iter()
            .enumerate()
            .map(|(position, node)| async move {
                let used = use_through(self.api(node, limit), position).await;
                let used = used.map_err(|error| error.into_cause().message);
                SourceReading::new(HoldingsSource::Use, node.name.as_str(), used)
            });
        Audit::new(Vec::new(), join_all(readings).await)
    }
}

/// Fails only if a request got no answer.
async fn use_through<F: Flavor>(
    api: Api<'_, F>,
    position: usize,
) -> Result<Vec<Sighting>, ChangeError> {
    let rows = api.rows().await?;
    // An evacuated member takes no instance.
    if rows.status(api.via.name.as_str()) != Some(MemberStatus::Online) {
        return Ok(Vec::new());
    }
    let trial = Trial {
        api,
        rows,
        position,
    };
    let mut used = Vec::new();
    trial.use_all(&mut used).await?;
    Ok(used)
}

/// The uses through one member.
struct Trial<'a, F: Flavor> {
    api: Api<'a, F>,
    rows: Rows,
    /// The member's position, which keeps the names of its instances apart from those of the other members.
    position: usize,
}

impl<F: Flavor> Trial<'_, F> {
    async fn use_all(&self, used: &mut Vec<Sighting>) -> Result<(), ChangeError> {
        for image in self.all(ObjectKind::Image) {
            if image.name != image::BASE {
                self.record_use(image, used).await?;
            }
        }
        let pool = Sighting::new(ObjectKind::Pool, POOL, None);
        if !self.record_use(&pool, used).await? {
            return Ok(());
        }
        for source in self.sources_of_copies() {
            self.record_use(&source, used).await?;
        }
        let base = Sighting::new(ObjectKind::Image, image::BASE, None);
        if !self.record_use(&base, used).await? {
            return Ok(());
        }
        if self.api.cluster.requests.cannot_run.get().is_none() {
            for network in self.all(ObjectKind::Network) {
                self.record_use(network, used).await?;
            }
        }
        self.discard(&self.scratch(ObjectKind::Instance)).await;
        Ok(())
    }

    fn all(&self, kind: ObjectKind) -> Vec<&Sighting> {
        let objects = self.rows.objects.iter();
        // Another member may have begun its uses before the rows were read.
        Vec::from_iter(objects.filter(|it| it.kind == kind && !it.name.starts_with(SCRATCH)))
    }

    /// This member's volumes without a snapshot, and its instances and volumes with one snapshot each.
    fn sources_of_copies(&self) -> Vec<Sighting> {
        let member = Some(self.api.via.name.as_str());
        let all = [self.all(ObjectKind::Instance), self.all(ObjectKind::Volume)].concat();
        let mut sources = Vec::new();
        for object in all.iter().filter(|it| it.member.as_deref() == member) {
            // An interrupted move may leave a second volume, which need not be whole.
            let (kind, name) = (object.kind, identity(&object.name));
            if all.iter().filter(|it| it.is_of(kind, name)).count() > 1 {
                continue;
            }
            let whole = Sighting::new(kind, &*object.name, member);
            for snapshot in &object.snapshots {
                let mut source = whole.clone();
                source.snapshots.insert(snapshot.clone());
                sources.push(source);
            }
            if kind == ObjectKind::Volume {
                sources.push(whole);
            }
        }
        sources
    }

    /// The instance or the volume that a use makes.
    fn scratch(&self, kind: ObjectKind) -> Sighting {
        let name = format!("{SCRATCH}{}", self.position);
        Sighting::new(kind, name, Some(self.api.via.name.as_str()))
    }

    /// Tries a use as often as a repair, and adds its result to `used`. Returns whether it succeeded.
    async fn record_use(
        &self,
        object: &Sighting,
        used: &mut Vec<Sighting>,
    ) -> Result<bool, ChangeError> {
        let mut result = object.clone();
        for _ in 0..REPAIR_TRIES {
            match self.use_once(object).await {
                Ok(()) => {
                    used.push(object.clone());
                    return Ok(true);
                }
                Err(error) if [REFUSED, FAILED].contains(&&*error.cause().kind) => {
                    // A later error may only come from what the first try has left.
                    result.read_error.get_or_insert(error.into_cause().message);
                }
                Err(unanswered) => return Err(unanswered),
            }
            sleep(scaled(REPAIR_PAUSE)).await;
        }
        used.push(result);
        Ok(false)
    }

    async fn use_once(&self, object: &Sighting) -> Result<(), ChangeError> {
        match object.kind {
            ObjectKind::Pool => {
                let volume = self.scratch(ObjectKind::Volume);
                let created = self.send(Action::Create, &volume).await;
                self.discard(&volume).await;
                created
            }
            ObjectKind::Image if object.name == image::BASE => {
                let instance = self.scratch(ObjectKind::Instance);
                let created = self.send(Action::Create, &instance).await;
                if created.is_err() {
                    self.discard(&instance).await;
                }
                created
            }
            ObjectKind::Image => self.download(&object.name).await,
            ObjectKind::Network => self.start_on(&object.name).await,
            _ => self.copy(object).await,
        }
    }

    async fn send(&self, action: Action, object: &Sighting) -> Result<(), ChangeError> {
        let resolved = Resolved {
            request: Request::new(action, object.kind, &*object.name),
            object: object.clone(),
        };
        self.api.send(&resolved, &self.rows).await
    }

    /// An error is no finding here, as the object may never have been made.
    async fn discard(&self, scratch: &Sighting) {
        let _ = self.send(Action::Delete, scratch).await;
    }

    async fn download(&self, name: &str) -> Result<(), ChangeError> {
        let all = collection(ObjectKind::Image);
        let path = format!("{all}/{}/export", image::fingerprint(name));
        let (status, body) = self.api.exchange(&Method::GET, &path, &[]).await?;
        if !status.is_success() {
            decode(status, &body)?;
        }
        if body != image::archive(name) {
            let message = "the download differs from the upload";
            return Err(ChangeError::Indeterminate(op_error(FAILED, message)));
        }
        Ok(())
    }

    async fn start_on(&self, network: &str) -> Result<(), ChangeError> {
        let instance = self.scratch(ObjectKind::Instance);
        let path = format!("{}/{}", collection(ObjectKind::Instance), instance.name);
        let devices = json!({"devices": {"eth0": {"type": "nic", "network": network}}});
        let body = devices.to_string();
        self.api
            .change(&Method::PATCH, &path, body.as_bytes())
            .await?;
        self.send(Action::Start, &instance).await?;
        self.send(Action::Stop, &instance).await
    }

    /// Copies the object's snapshot if it has one, and otherwise the object.
    async fn copy(&self, object: &Sighting) -> Result<(), ChangeError> {
        let copy = self.scratch(object.kind);
        let mut source = object.clone();
        if let Some(snapshot) = object.snapshots.first() {
            source.name = format!("{}/{snapshot}", object.name);
        }
        let request = Request::new(Action::Copy, object.kind, &*object.name);
        let resolved = Resolved {
            request: request.naming(&*copy.name).on(copy.member.as_deref()),
            object: source,
        };
        let copied = self.api.send(&resolved, &self.rows).await;
        self.discard(&copy).await;
        copied
    }
}
