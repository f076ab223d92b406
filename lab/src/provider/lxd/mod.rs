//! Nodes as instances of a server of LXD or Incus, on this machine or another, one server or a cluster of
//! them.
//!
//! ```text
//! harnesslxd                    a bridge without a way out, made for the lab
//! harnesslxd                    the profile of its instances
//! harnesslxd-n1, -n2, …         the instances
//! (an image)                    ours, sent once; it stays for the next lab
//! ```
//!
//! Contract:
//! - every resource is created with the lab's id, and only resources with that id are changed or removed;
//! - host key, authorized key and marker are in a container before it starts;
//! - with a local server, the blackhole route is added before the bridge and removed after it.

mod client;
mod config;
mod import;
mod node;
mod placement;
mod server;
mod settle;
mod stream;

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use async_trait::async_trait;
use harness_core::order::OrderBy;
use serde::Deserialize;
use serde_json::json;
use tokio::task::JoinSet;

use self::{client::ApiClient, config::LAB_KEY, node::InstanceSetup, server::NetworkInfo};
use super::{
    DownOutcome, LabError, LabPhase, LabProgress, LabRecord, NodeRecord, NodeStatus, ProgressFn,
    Provider, Record, blocking, bridge, identity, join_all,
};
use crate::{
    access::HostVerification,
    image::{self, ImageStore},
    keys, remedy,
    state::{self, StateFolder},
    subnet::Subnet,
};
pub use crate::{
    error::ServerError,
    record::lxd::{
        DEFAULT_NETWORK, DEFAULT_SERVER_PORT, DEFAULT_SUBNET, Https, Instance, LxdSpec,
        MAX_CONFIG_KEYS, Remote, SOCKETS,
    },
};

/// After an interrupted `up` or `down`, cleanup repeats until no resource has appeared for this long.
const SETTLE: Duration = Duration::from_secs(2);
const SETTLE_POLL: Duration = Duration::from_millis(200);

#[derive(Clone, Debug)]
pub(crate) struct LxdProvider {
    pub state: StateFolder,
    pub spec: LxdSpec,
}

/// Any resource whose configuration may hold the lab's id.
#[derive(Debug, Deserialize)]
struct Marked {
    #[serde(default)]
    config: std::collections::BTreeMap<String, String>,
}

/// A server's summary, and the lab's requirements that it does not meet.
pub(crate) type ServerInspection = (String, Vec<ServerError>);

/// Inspects a lab's server; for `harness doctor`.
pub(crate) async fn inspect(spec: &LxdSpec) -> Result<ServerInspection, ServerError> {
    let client = ApiClient::new(spec.remote.clone(), &spec.project);
    let (server, lacks) = server::inspect(&client, spec).await?;
    Ok((server.summary(), lacks))
}

impl LxdProvider {
    /// Creates the bridge unless it exists or `attach` is set. Returns whether the server manages the
    /// network.
    async fn network_up(
        client: &ApiClient,
        spec: &LxdSpec,
        lab: &str,
        server: &server::LxdServerInfo,
    ) -> Result<bool, LabError> {
        let path = format!("/1.0/networks/{}", spec.network_of_nodes());
        let found: Option<NetworkInfo> = client.find(&path).await?;
        if spec.attach.is_some() {
            return Ok(found.is_some_and(|network| network.managed));
        }
        if let Some(network) = &found {
            if !is_ours(network, lab) {
                return Err(node::taken("network", &spec.network, &network.config));
            }
            if network.status == "Created" {
                return Ok(true);
            }
            client.delete(&path).await?;
        }
        match Self::network_make(client, spec, lab, server).await {
            Ok(()) => Ok(true),
            // A killed harness may have requested it already.
            Err(error) => match client.find::<NetworkInfo>(&path).await? {
                Some(network) if is_ours(&network, lab) && network.status == "Created" => Ok(true),
                _ => Err(error.into()),
            },
        }
    }

    async fn network_make(
        client: &ApiClient,
        spec: &LxdSpec,
        lab: &str,
        server: &server::LxdServerInfo,
    ) -> Result<(), ServerError> {
        // In a cluster, the network must first be defined on each member.
        for member in server::members(client, server).await? {
            let path = format!("/1.0/networks?target={}", member.server_name);
            let value = json!({ "name": spec.network, "type": "bridge" });
            client.post(&path, &value).await?;
        }
        let value = json!({
            "name": spec.network,
            "type": "bridge",
            "description": format!("nodes of lab {lab}, made by harness"),
            "config": config::network(spec, lab),
        });
        client.post("/1.0/networks", &value).await?;
        Ok(())
    }

    async fn profile_up(
        client: &ApiClient,
        spec: &LxdSpec,
        lab: &str,
        managed: bool,
        server: &server::LxdServerInfo,
    ) -> Result<(), LabError> {
        // A remote server may have lower limits. If it refuses even `core`, the first start detects that.
        let limits = if spec.remote.is_local() {
            identity::limits()
        } else {
            vec![("core", "unlimited".to_owned())]
        };
        let profile = config::profile(spec, lab, &limits, managed, server.guest_api_key());
        let path = format!("/1.0/profiles/{}", spec.network);
        match client.find::<Marked>(&path).await? {
            None => client.post("/1.0/profiles", &profile).await?,
            Some(found) if found.config.get(LAB_KEY).is_some_and(|its| its == lab) => {
                client.put(&path, &profile).await?
            }
            Some(found) => return Err(node::taken("profile", &spec.network, &found.config)),
        };
        Ok(())
    }

    /// The fingerprint of the nodes' image on the server. That of containers is uploaded if it is missing.
    async fn image_up(
        &self,
        client: &ApiClient,
        spec: &LxdSpec,
        lab: &LabRecord,
        progress: &ProgressFn,
    ) -> Result<String, LabError> {
        if let Some(name) = &spec.server_image {
            let found = server::fingerprint_of(client, name).await?;
            return found.ok_or_else(|| {
                LabError::Spec(format!("the image `{name}`, which has left the server"))
            });
        }
        let image = ImageStore::new(&self.state).get(lab.image.as_deref().unwrap_or_default())?;
        let sending = || {
            progress(&LabProgress::Image(image::BuildProgress {
                phase: image::BuildPhase::Finish,
                done: 0,
                total: None,
                detail: format!("sent to {}", client.server()),
            }));
        };
        let compress = !spec.remote.is_local();
        import::ensure(client, &self.state, &image, compress, sending).await
    }

    /// Starts stopped nodes in parallel, waits for their SSH servers, and records their host keys.
    async fn start_all(
        &self,
        client: ApiClient,
        spec: &LxdSpec,
        server: &server::LxdServerInfo,
        fingerprint: String,
        lab: &mut LabRecord,
        progress: &ProgressFn,
    ) -> Result<(), LabError> {
        let state = self.state.clone();
        let existing = node::list_quiet(&client, spec).await?;
        let members = server::members(&client, server).await?;
        let placement = placement::choose(spec, &lab.id, server.own_name(), &members, &existing)?;
        if let Some(placement) = &placement {
            lab.note = Some(format!("instances run on the member {}", placement.member));
            for node in &mut lab.nodes {
                let name = spec.instance_name(node.name.as_str());
                placement.update_access(node, existing.iter().find(|listed| listed.name == name));
            }
        }
        let plan = Arc::new(InstanceSetup {
            state: self.state.clone(),
            spec: spec.clone(),
            lab: lab.id.clone(),
            fingerprint,
            cgroup_v1: server.accepts_cgroup_v1(),
            authorized: blocking(move || keys::ensure(&state)).await?,
            hosts: identity::hosts_file(&lab.nodes),
            existing,
            member: placement.map(|placement| placement.member),
            client,
        });
        let mut starting = JoinSet::new();
        for node in lab.nodes.clone() {
            let (plan, progress) = (plan.clone(), progress.clone());
            starting.spawn(async move {
                let key = plan.start(&node, &progress).await?;
                Ok((node.ordinal, key))
            });
        }
        for (ordinal, key) in join_all(starting).await? {
            lab.nodes[ordinal].access.known_by = HostVerification::HostKey(key);
        }
        Ok(())
    }
}

/// Whether a network is this lab's. A pending network in a cluster has no mark yet.
fn is_ours(network: &NetworkInfo, lab: &str) -> bool {
    match network.config.get(LAB_KEY) {
        Some(its) => its == lab,
        None => network.managed && network.status == "Pending" && network.config.is_empty(),
    }
}

#[async_trait]
impl Provider for LxdProvider {
    fn plan_nodes(&self) -> Vec<NodeRecord> {
        let LxdSpec {
            nodes,
            subnet,
            jump,
            ..
        } = &self.spec;
        identity::plan_nodes(&self.state, *nodes, *subnet, jump.as_ref())
    }

    fn update_access(&self, nodes: &mut Vec<NodeRecord>) {
        for node in nodes {
            node.access.jump.clone_from(&self.spec.jump);
        }
    }

    async fn up(
        &self,
        lab: &mut LabRecord,
        record: &Record<'_>,
        progress: &ProgressFn,
    ) -> Result<(), LabError> {
        let spec = self.spec.clone();
        let client = ApiClient::new(spec.remote.clone(), &spec.project);
        let (server, lacks) = server::inspect(&client, &spec).await?;
        if let Some(lack) = lacks.into_iter().next() {
            return Err(lack.into());
        }
        record(lab)?;
        if spec.remote.is_local() && spec.attach.is_none() {
            let (subnet, network) = (spec.subnet, spec.network.clone());
            blocking(move || blackhole(subnet, &network)).await?;
        }
        settle::wait_for_operations(&client, &spec.instance_name("")).await?;
        let managed = Self::network_up(&client, &spec, &lab.id, &server).await?;
        Self::profile_up(&client, &spec, &lab.id, managed, &server).await?;
        let fingerprint = self.image_up(&client, &spec, lab, progress).await?;
        self.start_all(client, &spec, &server, fingerprint, lab, progress)
            .await?;
        identity::write_ssh_config(&self.state, &lab.nodes)?;
        Ok(())
    }

    async fn down(&self, lab: &LabRecord, forget: bool) -> Result<DownOutcome, LabError> {
        let spec = self.spec.clone();
        let client = ApiClient::new(spec.remote.clone(), &spec.project);
        if let Err(error) = server::open(&client).await {
            let (detail, _) = remedy::split(&error);
            if !forget {
                let node = client.server();
                return Err(LabError::CleanupUnreachable { node, detail });
            }
            return Ok(DownOutcome {
                removed: Vec::new(),
                left: vec![format!("the resources of lab {}: {detail}", lab.id)],
            });
        }
        let mut removed = remove_all(&client, &spec, &lab.id).await?;
        if lab.phase != LabPhase::Up {
            // `up` or `down` may have been killed, and the server may still be creating resources.
            let mut found = Instant::now();
            while found.elapsed() < SETTLE {
                tokio::time::sleep(SETTLE_POLL).await;
                let more = remove_all(&client, &spec, &lab.id).await?;
                if !more.is_empty() {
                    found = Instant::now();
                    removed.extend(more);
                }
            }
        }
        if spec.remote.is_local() {
            let subnet = spec.subnet;
            removed.extend(blocking(move || bridge::remove_blackhole(subnet)).await?);
        }
        state::remove_file(&identity::known_hosts_path(&self.state))?;
        Ok(DownOutcome {
            removed,
            left: Vec::new(),
        })
    }

    async fn status(&self, lab: &LabRecord) -> Result<Vec<NodeStatus>, LabError> {
        let spec = Arc::new(self.spec.clone());
        let client = ApiClient::new(spec.remote.clone(), &spec.project);
        let listed = Arc::new(node::list(&client).await?);
        let mut asking = JoinSet::new();
        for record in lab.nodes.clone() {
            let (spec, listed, id) = (spec.clone(), listed.clone(), lab.id.clone());
            asking.spawn(async move {
                let status = node::status(&spec, &listed, &id, &record).await;
                Ok((record.ordinal, status))
            });
        }
        let mut statuses = join_all(asking).await?;
        statuses.order_by_key(|(ordinal, _)| *ordinal);
        Ok(statuses.into_iter().map(|(_, status)| status).collect())
    }
}

/// Removes all resources with the lab's mark, and lists them.
async fn remove_all(
    client: &ApiClient,
    spec: &LxdSpec,
    lab: &str,
) -> Result<Vec<String>, LabError> {
    let mut ending = JoinSet::new();
    for listed in node::list_quiet(client, spec).await? {
        if listed.is_of(lab) {
            let client = client.clone();
            ending.spawn(async move {
                node::remove(&client, &listed).await?;
                Ok(format!("instance {}", listed.name))
            });
        }
    }
    let mut removed = join_all(ending).await?;
    removed.sort();
    let path = format!("/1.0/profiles/{}", spec.network);
    let profile: Option<Marked> = client.find(&path).await?;
    let is_ours_too = |found: Marked| found.config.get(LAB_KEY).is_some_and(|its| its == lab);
    if profile.is_some_and(is_ours_too) {
        client.delete(&path).await?;
        removed.push(format!("profile {}", spec.network));
    }
    let path = format!("/1.0/networks/{}", spec.network);
    let network: Option<NetworkInfo> = client.find(&path).await?;
    if network.is_some_and(|found| is_ours(&found, lab)) {
        client.delete(&path).await?;
        removed.push(format!("network {}", spec.network));
    }
    Ok(removed)
}

fn blackhole(subnet: Subnet, network: &str) -> Result<(), LabError> {
    let routes = bridge::routes()?;
    bridge::check_subnet(subnet, network, &routes)?;
    bridge::add_blackhole(subnet, &routes)?;
    Ok(())
}
