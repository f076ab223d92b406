//! Read-only inspection of a server, before `up` creates anything and for `harness doctor`.

use serde::Deserialize;

use super::{Instance, LxdSpec, ServerError, client::ApiClient};

/// Required API extensions that older servers lack.
const EXTENSIONS: [&str; 4] = [
    "projects",
    "instances",
    "instance_nic_network",
    "cloud_init",
];

/// The first major version of liblxc that refuses the keys of cgroup v1.
const LIBLXC_WITHOUT_CGROUP_V1: u32 = 7;

/// `GET /1.0` (only the fields in use).
#[derive(Clone, Debug, Deserialize)]
pub(super) struct LxdServerInfo {
    auth: String,
    #[serde(default)]
    api_extensions: Vec<String>,
    #[serde(default)]
    environment: Environment,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
struct Environment {
    /// `lxd` or `incus`.
    server: String,
    server_version: String,
    /// Its name as a member of a cluster.
    server_name: String,
    server_clustered: bool,
    /// Such as `lxc` or `lxc | qemu`.
    driver: String,
    /// In the order of `driver`, such as `7.0.0 | 10.0.2`.
    driver_version: String,
}

/// `GET /1.0/cluster/members` (only the fields in use).
#[derive(Clone, Debug, Deserialize)]
pub(super) struct ClusterMember {
    pub server_name: String,
    /// Such as `https://192.0.2.1:8443`.
    pub url: String,
    /// `Online`, `Offline`, `Evacuated`, …
    pub status: String,
}

/// `GET /1.0/networks/NAME` (only the fields in use).
#[derive(Clone, Debug, Deserialize)]
pub(super) struct NetworkInfo {
    /// Whether the server manages it.
    pub managed: bool,
    /// `Created`, `Pending`, …; nothing where it is not managed.
    #[serde(default)]
    pub status: String,
    #[serde(default)]
    pub config: std::collections::BTreeMap<String, String>,
}

#[derive(Debug, Deserialize)]
struct Named {}

impl LxdServerInfo {
    /// In a few words: `lxd 5.0.2 (lxc)`.
    pub(super) fn summary(&self) -> String {
        let Environment {
            server,
            server_version,
            driver,
            server_clustered,
            ..
        } = &self.environment;
        let cluster = if *server_clustered { ", clustered" } else { "" };
        format!("{server} {server_version} ({driver}{cluster})")
    }

    /// The instance key that gives a guest a socket to the server. Each server refuses the other's name for it.
    pub(super) fn guest_api_key(&self) -> &'static str {
        match self.environment.server.as_str() {
            "incus" => "security.guestapi",
            _ => "security.devlxd",
        }
    }

    /// Whether the server's liblxc accepts `lxc.cgroup.*`. Its version decides, not that of LXD or Incus.
    pub(super) fn accepts_cgroup_v1(&self) -> bool {
        let Environment {
            driver,
            driver_version,
            ..
        } = &self.environment;
        let mut drivers = driver.split('|').zip(driver_version.split('|'));
        let liblxc = drivers.find(|(name, _)| name.trim() == "lxc");
        let major = liblxc.and_then(|(_, version)| version.trim().split('.').next()?.parse().ok());
        major.is_none_or(|major: u32| major < LIBLXC_WITHOUT_CGROUP_V1)
    }

    /// The server's command-line client, for remedies.
    fn client_program(&self) -> &'static str {
        match self.environment.server.as_str() {
            "incus" => "incus",
            _ => "lxc",
        }
    }

    pub(super) fn own_name(&self) -> &str {
        &self.environment.server_name
    }

    pub(super) fn clustered(&self) -> bool {
        self.environment.server_clustered
    }

    fn has_virtual_machines(&self) -> bool {
        self.environment
            .driver
            .split('|')
            .any(|driver| driver.trim() == "qemu")
    }
}

/// The server, if it answers and trusts us.
pub(super) async fn open(client: &ApiClient) -> Result<LxdServerInfo, ServerError> {
    let server: LxdServerInfo = client.get("/1.0").await?;
    if server.auth != "trusted" {
        return Err(ServerError::Untrusted {
            server: client.server(),
        });
    }
    Ok(server)
}

/// Returns the server and the lab's requirements that it does not meet.
/// Fails if a request fails or the server does not trust the client.
pub(super) async fn inspect(
    client: &ApiClient,
    spec: &LxdSpec,
) -> Result<(LxdServerInfo, Vec<ServerError>), ServerError> {
    let server = open(client).await?;
    let program = server.client_program();
    let mut lacks = Vec::new();
    let mut lack = |what: String, remedy: &str| {
        lacks.push(ServerError::Lacks {
            server: client.server(),
            what,
            mend: remedy.to_owned(),
        });
    };
    for extension in EXTENSIONS {
        if !server.api_extensions.iter().any(|has| has == extension) {
            let what = format!("API extension {extension}, being {}", server.summary());
            lack(what, "a newer LXD or Incus");
        }
    }
    if !has(client, &format!("/1.0/projects/{}", spec.project)).await? {
        lack(
            format!("project {}", spec.project),
            &format!("{program} project create, or another `project` in lab.yaml"),
        );
        // The other checks need the project.
        return Ok((server, lacks));
    }
    if !has(client, &format!("/1.0/storage-pools/{}", spec.pool)).await? {
        lack(
            format!("storage pool {}", spec.pool),
            &format!("{program} storage create, or another `pool` in lab.yaml"),
        );
    }
    if let Some(network) = &spec.attach
        && !has(client, &format!("/1.0/networks/{network}")).await?
    {
        lack(
            format!("network {network}"),
            &format!("{program} network create, or no `attach` in lab.yaml: then one is made"),
        );
    }
    if spec.instance == Instance::VirtualMachine {
        if !server.has_virtual_machines() {
            let what = format!("virtual machines, being {}", server.summary());
            lack(
                what,
                "QEMU, KVM and vhost_vsock on the server; or `instance: container` in lab.yaml",
            );
        }
        let image = spec.server_image.as_deref().unwrap_or_default();
        if fingerprint_of(client, image).await?.is_none() {
            lack(
                format!("image {image}"),
                &format!(
                    "{program} image copy it there with --vm and --alias, or another `image` in lab.yaml"
                ),
            );
        }
    }
    let members = members(client, &server).await?;
    for target in &spec.target {
        if !members.iter().any(|member| member.server_name == *target) {
            let names: Vec<&str> = members.iter().map(|m| m.server_name.as_str()).collect();
            let remedy = if names.is_empty() {
                "no `target` in lab.yaml: it is not clustered".to_owned()
            } else {
                format!("in `target` of lab.yaml only {}", names.join(", "))
            };
            lack(format!("cluster member {target}"), &remedy);
        }
    }
    Ok((server, lacks))
}

/// The members of the server's cluster; `None` if it is in none.
pub(super) async fn members(
    client: &ApiClient,
    server: &LxdServerInfo,
) -> Result<Vec<ClusterMember>, ServerError> {
    if !server.clustered() {
        return Ok(Vec::new());
    }
    client.get("/1.0/cluster/members?recursion=1").await
}

/// The full fingerprint of the image that an alias, or the start of a fingerprint, names.
pub(super) async fn fingerprint_of(
    client: &ApiClient,
    image: &str,
) -> Result<Option<String>, ServerError> {
    #[derive(Deserialize)]
    struct Image {
        /// An alias has it as its target.
        #[serde(alias = "target")]
        fingerprint: String,
    }
    let mut found: Option<Image> = client.find(&format!("/1.0/images/aliases/{image}")).await?;
    // An alias may hold a slash, a fingerprint none.
    if found.is_none() && !image.contains('/') {
        found = client.find(&format!("/1.0/images/{image}")).await?;
    }
    Ok(found.map(|image| image.fingerprint))
}

async fn has(client: &ApiClient, path: &str) -> Result<bool, ServerError> {
    Ok(client.find::<Named>(path).await?.is_some())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn liblxc_7_accepts_no_keys_of_cgroup_v1() {
        for (driver, version, accepts) in [
            ("lxc", "5.0.2", true),
            ("lxc | qemu", "6.0.4 | 10.0.2", true),
            ("qemu | lxc", "10.0.2 | 6.0.4", true),
            ("lxc", "7.0.0", false),
            ("qemu | lxc", "6.2.0 | 10.1.0~git", false),
            ("lxc", "", true),
        ] {
            let environment = serde_json::json!({ "driver": driver, "driver_version": version });
            let server = serde_json::json!({ "auth": "trusted", "environment": environment });
            let server: LxdServerInfo = serde_json::from_value(server).unwrap();
            assert_eq!(server.accepts_cgroup_v1(), accepts, "{driver} {version}");
        }
    }
}
