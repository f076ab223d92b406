//! What a new cluster gets: a pool, a network, a profile, an image, and two residents on each member.
//!
//! All of it is made while the cluster forms, so a saved cluster has it too.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::try_join_all;
use harness_capabilities::ChangeError;
use harness_core::holdings::{self, Action, FirstHoldings, ObjectKind, Request, Sighting};
use harness_lab::{Node, patience::scaled};
use hyper::Method;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::{
    NETWORK, POOL, PROFILE,
    api::Api,
    image,
    send::{bridge, collection},
};
use crate::systems::{
    SystemError,
    lxd_family::{Cluster, Flavor, promises::group_name},
    rest_daemon::{FORM_TIMEOUT, POLL_INTERVAL, not_formed},
};

/// Runs the daemon, which follows as arguments. LXC starts no container on the hybrid layout of cgroups, so the daemon
/// then gets a plain cgroup2, in a mount namespace of its own. The node and its faults keep their view.
pub(in crate::systems::lxd_family) const LAUNCHER: &str = r#"if [ "$(stat -fc %T /sys/fs/cgroup)" != cgroup2fs ] && unshare --mount true; then
  exec unshare --mount --propagation slave sh -c 'mount -t cgroup2 none /sys/fs/cgroup; exec "$@"' launcher "$@"
fi
exec "$@""#;

const FIRST_SNAPSHOT: &str = "first";
/// The setting with which the product keeps an instance in a cluster group.
pub(super) const GROUP_KEY: &str = "volatile.cluster.group";
/// No instance uses this profile. It stores why containers do not run, for a run that restores the cluster.
const DEFAULT_PROFILE: &str = "/1.0/profiles/default";
const CANNOT_RUN_KEY: &str = "user.harness.cannot-run";

fn setup_failed(error: ChangeError) -> SystemError {
    not_formed(format!("giving it its holdings: {}", error.cause().message))
}

impl<F: Flavor> Cluster<F> {
    /// Call it before any other member joins, so that each joiner gets the pool and the network from the product.
    pub(in crate::systems::lxd_family) async fn add_pool_and_network(
        &self,
        first: &Node,
    ) -> Result<(), SystemError> {
        let profile = json!({
            "name": PROFILE,
            "config": {"security.privileged": "true"},
            "devices": {
                "root": {"type": "disk", "path": "/", "pool": POOL},
                "eth0": {"type": "nic", "network": NETWORK},
            },
        });
        let api = self.api(first, scaled(FORM_TIMEOUT));
        for (path, body) in [
            (
                collection(ObjectKind::Pool),
                json!({"name": POOL, "driver": "dir"}),
            ),
            (collection(ObjectKind::Network), bridge(NETWORK)),
            (collection(ObjectKind::Profile), profile),
        ] {
            api.post(&path, &body).await.map_err(setup_failed)?;
        }
        Ok(())
    }

    pub(in crate::systems::lxd_family) async fn add_residents(
        &self,
        members: &[Node],
    ) -> Result<(), SystemError> {
        let apis = Vec::from_iter(
            members
                .iter()
                .map(|node| self.api(node, scaled(FORM_TIMEOUT))),
        );
        let Some((first, others)) = apis.split_first() else {
            return Ok(());
        };
        let added = async {
            first
                .request(&Request::new(
                    Action::Create,
                    ObjectKind::Image,
                    image::BASE,
                ))
                .await?;
            try_join_all(apis.iter().map(Api::add_own_residents)).await?;
            match first.start_own_resident().await {
                Ok(()) => try_join_all(others.iter().map(Api::start_own_resident))
                    .await
                    .map(drop),
                Err(error) => {
                    first
                        .set_key(DEFAULT_PROFILE, CANNOT_RUN_KEY, &error.cause().message)
                        .await
                }
            }
        };
        added.await.map_err(setup_failed)
    }

    pub(super) async fn wait_for_residents(
        &self,
        members: &[Node],
    ) -> Result<FirstHoldings, SystemError> {
        let first = members
            .first()
            .ok_or_else(|| not_formed("there is no node"))?;
        let api = self.api(first, scaled(FORM_TIMEOUT));
        let profile = api.get(DEFAULT_PROFILE).await.map_err(setup_failed)?;
        let mut holdings = FirstHoldings::default();
        holdings.cannot_run = profile["config"][CANNOT_RUN_KEY]
            .as_str()
            .map(str::to_owned);
        if let Some(why) = &holdings.cannot_run {
            self.requests.cannot_run.get_or_init(|| why.clone());
        }
        let can_run = holdings.cannot_run.is_none();
        holdings.objects = Vec::from_iter(members.iter().flat_map(|it| residents(it, can_run)));
        // A restored daemon starts its instances by itself.
        let listed = loop {
            let listed = api.instances().await.map_err(setup_failed)?;
            let is_ready = |own: &&Sighting| {
                listed
                    .iter()
                    .any(|it| it.is_at(own) && it.is_running == own.is_running)
            };
            match holdings.objects.iter().find(|own| !is_ready(own)) {
                None => break listed,
                Some(late) if Instant::now() + POLL_INTERVAL * 2 >= api.until => {
                    return Err(not_formed(format!(
                        "the instance {} is not ready",
                        late.name
                    )));
                }
                Some(_) => sleep(POLL_INTERVAL).await,
            }
        };
        for resident in &mut holdings.objects {
            let entry = listed.iter().find(|entry| entry.is_at(resident));
            resident.group = entry.and_then(|entry| entry.group.clone());
        }
        let mut base = Sighting::new(ObjectKind::Image, image::BASE, None);
        base.holders = api.rows().await.map_err(setup_failed)?.holders(image::BASE);
        holdings.objects.extend([
            Sighting::new(ObjectKind::Network, NETWORK, None),
            Sighting::new(ObjectKind::Pool, POOL, None),
            base,
        ]);
        Ok(holdings)
    }
}

/// Makes a resident differ from its snapshot, so that a product which mixes them up is seen.
fn write_after_snapshot(resident: &str) -> Request {
    Request::write(ObjectKind::Instance, resident, "after its snapshot")
}

fn residents(member: &Node, can_run: bool) -> [Sighting; 2] {
    let member = member.name.as_str();
    let instance = |name: String, is_running| {
        let mut instance = Sighting::new(ObjectKind::Instance, &*name, Some(member));
        instance.contents = Some(holdings::first_contents(&name));
        instance.is_running = Some(is_running);
        instance
    };
    let mut kept = instance(holdings::resident(member), false);
    kept.snapshots = BTreeSet::from([FIRST_SNAPSHOT.to_owned()]);
    let in_snapshot = holdings::first_contents(&kept.name);
    kept.snapshot_contents = BTreeMap::from([(FIRST_SNAPSHOT.to_owned(), in_snapshot)]);
    kept.contents = write_after_snapshot(&kept.name).contents;
    [kept, instance(holdings::running_resident(member), can_run)]
}

impl<F: Flavor> Api<'_, F> {
    async fn request(&self, request: &Request) -> Result<(), ChangeError> {
        let rows = self.rows().await?;
        self.send(&self.resolve(request, &rows)?, &rows).await
    }

    async fn set_key(&self, path: &str, key: &str, value: &str) -> Result<(), ChangeError> {
        let body: Value = json!({"config": {key: value}});
        self.change(&Method::PATCH, path, body.to_string().as_bytes())
            .await
    }

    async fn add_own_residents(&self) -> Result<(), ChangeError> {
        let member = self.via.name.as_str();
        let (kept, running) = (
            holdings::resident(member),
            holdings::running_resident(member),
        );
        let of = |action, name: &str| Request::new(action, ObjectKind::Instance, name);
        self.request(&of(Action::Create, &kept).on(Some(member)))
            .await?;
        self.request(&of(Action::Snapshot, &kept).naming(FIRST_SNAPSHOT))
            .await?;
        self.request(&write_after_snapshot(&kept)).await?;
        self.request(&of(Action::Create, &running).on(Some(member)))
            .await?;
        let Some(group) = self.cluster.options.cluster_groups.of(self.via) else {
            return Ok(());
        };
        let path = format!("{}/{running}", collection(ObjectKind::Instance));
        match self.set_key(&path, GROUP_KEY, &group_name(group)).await {
            // A release that does not know the key promises nothing about groups in an evacuation.
            Err(error) if error.cause().message.contains(GROUP_KEY) => Ok(()),
            pinned => pinned,
        }
    }

    async fn start_own_resident(&self) -> Result<(), ChangeError> {
        let running = holdings::running_resident(self.via.name.as_str());
        self.request(&Request::new(Action::Start, ObjectKind::Instance, running))
            .await
    }
}
