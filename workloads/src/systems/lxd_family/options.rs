//! The product's options, and the preseeds built from them. No I/O.
//!
//! A cluster without holdings has no storage pools and no networks. A preseed fragment can add them:
//!
//! ```yaml
//! offline_threshold_s: 11
//! bootstrap: |                  # merged into the preseed of the first member
//!   storage_pools:
//!   - { name: local, driver: dir }
//! join: |                       # merged into the preseed of each joiner
//!   cluster:
//!     member_config:
//!     - { entity: storage-pool, name: local, key: source, value: "" }
//! ```

use std::{collections::BTreeMap, marker::PhantomData, path::PathBuf, time::Duration};

use harness_config::yaml::Document;
use serde::{Deserialize, Serialize};
use serde_yaml::{Mapping, Value};
use thiserror::Error;

use super::{Flavor, flavor::FlavorProgram};
use crate::systems::{
    failure_domains::DomainList,
    rest_daemon::{check_state_folder, is_variable},
    storage::Storage,
};

/// The smallest `cluster.offline_threshold` that LXD takes, in seconds.
pub const MIN_OFFLINE_THRESHOLD_S: u64 = 11;
/// The harness's own limit: longer settle times are impractical for tests.
pub const MAX_OFFLINE_THRESHOLD_S: u64 = 600;
/// Heartbeat intervals allowed after the threshold for the sources of membership to agree.
const SETTLE_HEARTBEATS: u32 = 2;
/// LXD's own limit.
pub const MAX_STANDBY: usize = 5;
/// LXD's own limit.
pub const MIN_VOTERS: usize = 3;
pub const FRAGMENT_LIMIT_BYTES: usize = 64 * 1024;

/// The fields of `--lxd-options` and `--incus-options`. Each has a default.
///
/// The defaults run Debian's package in the harness's folder.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields, bound = "")]
pub struct Options<F: Flavor> {
    /// `cluster.offline_threshold`, in seconds. LXD's heartbeat interval is half of it.
    pub offline_threshold_s: u64,
    /// `cluster.max_voters`: an odd number.
    pub max_voters: usize,
    /// `cluster.max_standby`.
    pub max_standby: usize,
    /// Port of the members' HTTPS interface.
    pub port: u16,
    /// `LXD_DIR`. It is removed when a node is wiped.
    pub state_folder: PathBuf,
    /// The socket of the local interface; `unix.socket` in the state folder if none is named.
    pub socket: Option<PathBuf>,
    /// The daemon's program, by path or found through `PATH`.
    #[serde(alias = "lxd")]
    pub daemon: String,
    /// The client's program.
    #[serde(alias = "lxc")]
    pub client: String,
    /// Arguments of the daemon.
    pub arguments: Vec<String>,
    /// Variables for daemon and client beside `LXD_DIR`, such as `LD_LIBRARY_PATH`.
    pub environment: BTreeMap<String, String>,
    /// YAML that is merged into the preseed of the first member.
    pub bootstrap: Option<String>,
    /// YAML that is merged into the preseed of each joiner.
    pub join: Option<String>,
    /// Set by `--data-size` and `--data-layer`, not by the file.
    #[serde(skip_serializing_if = "Storage::is_plain")]
    pub storage: Storage,
    /// The failure domain of each node, as `--failure-domains` takes them.
    #[serde(skip_serializing_if = "DomainList::is_empty")]
    pub(crate) failure_domains: DomainList,
    /// The cluster group of each node, as `--cluster-groups` takes them.
    #[serde(skip_serializing_if = "DomainList::is_empty")]
    pub(crate) cluster_groups: DomainList,
    /// Whether the cluster is formed with instances.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) holdings: bool,
    #[serde(skip)]
    flavor: PhantomData<F>,
}

impl<F: Flavor> Default for Options<F> {
    fn default() -> Self {
        Self {
            offline_threshold_s: MIN_OFFLINE_THRESHOLD_S,
            max_voters: 3,
            max_standby: 2,
            port: 8443,
            state_folder: PathBuf::from(F::PROCESS.base).join("data"),
            socket: None,
            daemon: F::DAEMON.to_owned(),
            client: F::CLIENT.to_owned(),
            arguments: vec!["--group".to_owned(), "root".to_owned()],
            environment: BTreeMap::new(),
            bootstrap: None,
            join: None,
            storage: Storage::default(),
            failure_domains: DomainList::default(),
            cluster_groups: DomainList::default(),
            holdings: false,
            flavor: PhantomData,
        }
    }
}

#[derive(Debug, Error, PartialEq, Eq)]
#[error("{field}: {message}")]
pub struct FieldError {
    pub field: &'static str,
    /// The problem and its remedy.
    pub message: String,
}

fn field_error(field: &'static str, message: impl Into<String>) -> FieldError {
    FieldError {
        field,
        message: message.into(),
    }
}

impl<F: Flavor> Options<F> {
    /// Validates the options.
    pub fn check(&self) -> Result<(), FieldError> {
        let threshold = MIN_OFFLINE_THRESHOLD_S..=MAX_OFFLINE_THRESHOLD_S;
        if !threshold.contains(&self.offline_threshold_s) {
            return Err(field_error(
                "offline_threshold_s",
                format!(
                    "{} is not from {MIN_OFFLINE_THRESHOLD_S} to {MAX_OFFLINE_THRESHOLD_S}; {} wants more than 10",
                    self.offline_threshold_s,
                    F::TITLE
                ),
            ));
        }
        if self.max_voters < MIN_VOTERS || self.max_voters.is_multiple_of(2) {
            return Err(field_error(
                "max_voters",
                format!(
                    "{} is not an odd number of at least {MIN_VOTERS}",
                    self.max_voters
                ),
            ));
        }
        if self.max_standby > MAX_STANDBY {
            return Err(field_error(
                "max_standby",
                format!("{} is more than {MAX_STANDBY}", self.max_standby),
            ));
        }
        if self.port == 0 {
            return Err(field_error(
                "port",
                "0 is not a valid port; leave it out for 8443",
            ));
        }
        check_state_folder(&self.state_folder)
            .map_err(|message| field_error("state_folder", message))?;
        for (field, program) in F::PROGRAM_FIELDS
            .into_iter()
            .zip([&self.daemon, &self.client])
        {
            if program.trim().is_empty() {
                return Err(field_error(field, "is empty; name a program"));
            }
        }
        if let Some(name) = self
            .environment
            .keys()
            .find(|name| *name == F::STATE_VARIABLE || !is_variable(name))
        {
            return Err(field_error(
                "environment",
                format!("`{name}` is not a valid variable name, or is set by the harness"),
            ));
        }
        // Validate the fragments with a trial merge.
        self.bootstrap_preseed("n1", "192.0.2.1:8443")?;
        self.join_preseed("n2", "192.0.2.2:8443", "token")?;
        Ok(())
    }

    pub(super) fn program(&self, program: FlavorProgram) -> &str {
        match program {
            FlavorProgram::Daemon => &self.daemon,
            FlavorProgram::Client => &self.client,
        }
    }

    /// The options as `meta.json` stores them, with the product's own names for its programs.
    pub fn stored(&self) -> serde_json::Value {
        let mut stored = serde_json::json!(self);
        if let Some(fields) = stored.as_object_mut() {
            for (shared, own) in ["daemon", "client"].into_iter().zip(F::PROGRAM_FIELDS) {
                let program = fields.remove(shared);
                fields.extend(program.map(|program| (own.to_owned(), program)));
            }
        }
        stored
    }

    /// The socket of the local interface.
    pub fn socket(&self) -> PathBuf {
        self.socket
            .clone()
            .unwrap_or_else(|| self.state_folder.join("unix.socket"))
    }

    /// The database that each daemon keeps for itself.
    pub fn local_database(&self) -> PathBuf {
        self.state_folder.join("database/local.db")
    }

    /// The folder of raft's files.
    pub fn raft_folder(&self) -> PathBuf {
        self.state_folder.join("database/global")
    }

    /// The interval at which the leader distributes the member list: half the offline threshold.
    pub fn heartbeat(&self) -> Duration {
        Duration::from_secs(self.offline_threshold_s) / 2
    }

    /// How long the sources may differ after a disturbance: the offline threshold, plus two heartbeats to
    /// distribute truststores and roles.
    pub fn settle(&self) -> Duration {
        Duration::from_secs(self.offline_threshold_s) + self.heartbeat() * SETTLE_HEARTBEATS
    }

    /// Settings applied after the bootstrap. In a preseed, `cluster.offline_threshold` makes 5.0.2 panic,
    /// because an unclustered daemon has no heartbeat to reset.
    pub fn settings(&self) -> Vec<String> {
        vec![
            format!("cluster.offline_threshold={}", self.offline_threshold_s),
            format!("cluster.max_voters={}", self.max_voters),
            format!("cluster.max_standby={}", self.max_standby),
        ]
    }

    /// The preseed of the first member: name, and address with port.
    /// Fails if the fragment is not valid YAML, or sets a key that the harness sets.
    pub fn bootstrap_preseed(&self, name: &str, address: &str) -> Result<String, FieldError> {
        let ours = map([
            ("config", map([("core.https_address", text(address))])),
            (
                "cluster",
                map([("server_name", text(name)), ("enabled", Value::Bool(true))]),
            ),
        ]);
        preseed("bootstrap", ours, self.bootstrap.as_deref())
    }

    /// The preseed of a joiner: its name (5.0.2 takes it from the token, later ones want it here), its
    /// address with port, and the token.
    /// Fails if the fragment is not valid YAML, or sets a key that the harness sets.
    pub fn join_preseed(
        &self,
        name: &str,
        address: &str,
        token: &str,
    ) -> Result<String, FieldError> {
        let cluster = map([
            ("server_name", text(name)),
            ("enabled", Value::Bool(true)),
            ("server_address", text(address)),
            ("cluster_token", text(token)),
        ]);
        preseed("join", map([("cluster", cluster)]), self.join.as_deref())
    }
}

fn text(text: &str) -> Value {
    Value::String(text.to_owned())
}

fn map<const N: usize>(entries: [(&str, Value); N]) -> Value {
    let entries = entries.map(|(key, value)| (text(key), value));
    Value::Mapping(Mapping::from_iter(entries))
}

fn preseed(
    field: &'static str,
    mut ours: Value,
    fragment: Option<&str>,
) -> Result<String, FieldError> {
    if let Some(fragment) = fragment {
        if fragment.len() > FRAGMENT_LIMIT_BYTES {
            return Err(field_error(
                field,
                format!("is longer than {FRAGMENT_LIMIT_BYTES} bytes"),
            ));
        }
        let theirs: Value = Document::from_text(field, fragment)
            .and_then(|fragment| fragment.parse())
            .map_err(|error| {
                let line = error.position.map_or(1, |at| at.line);
                field_error(field, format!("line {line} of its text: {}", error.message))
            })?;
        merge(&mut ours, theirs, "").map_err(|message| field_error(field, message))?;
    }
    serde_yaml::to_string(&ours).map_err(|error| field_error(field, error.to_string()))
}

/// Merges a fragment into the harness's preseed. Overriding an existing value is an error.
fn merge(ours: &mut Value, theirs: Value, at: &str) -> Result<(), String> {
    match (ours, theirs) {
        (_, Value::Null) => Ok(()),
        (Value::Mapping(ours), Value::Mapping(theirs)) => {
            for (key, value) in theirs {
                let name = key
                    .as_str()
                    .ok_or_else(|| format!("`{at}` has a key that is not a string"))?;
                let path = if at.is_empty() {
                    name.to_owned()
                } else {
                    format!("{at}.{name}")
                };
                match ours.get_mut(&key) {
                    Some(mine) => merge(mine, value, &path)?,
                    None => {
                        ours.insert(key, value);
                    }
                }
            }
            Ok(())
        }
        (_, _) if at.is_empty() => {
            Err("is not a mapping; write what `init --preseed` takes".to_owned())
        }
        (_, _) => Err(format!("sets `{at}`, which the harness sets; leave it out")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::systems::lxd::LxdOptions;

    fn with(change: impl FnOnce(&mut LxdOptions)) -> LxdOptions {
        let mut options = LxdOptions::default();
        change(&mut options);
        options
    }

    #[test]
    fn invalid_options_name_their_field() {
        assert_eq!(LxdOptions::default().check(), Ok(()));
        let cases: [(LxdOptions, &str); 12] = [
            (with(|o| o.offline_threshold_s = 10), "offline_threshold_s"),
            (with(|o| o.offline_threshold_s = 601), "offline_threshold_s"),
            (with(|o| o.max_voters = 4), "max_voters"),
            (with(|o| o.max_voters = 1), "max_voters"),
            (with(|o| o.max_standby = 6), "max_standby"),
            (with(|o| o.port = 0), "port"),
            (with(|o| o.state_folder = "/var/lib".into()), "state_folder"),
            (
                with(|o| o.state_folder = "/a/b/../c/d".into()),
                "state_folder",
            ),
            (with(|o| o.client = " ".into()), "lxc"),
            (
                with(|o| {
                    o.environment.insert("LXD_DIR".into(), "/x".into());
                }),
                "environment",
            ),
            (with(|o| o.bootstrap = Some("a: [".into())), "bootstrap"),
            (
                with(|o| o.join = Some("cluster: { cluster_token: x }".into())),
                "join",
            ),
        ];
        for (options, field) in cases {
            assert_eq!(options.check().unwrap_err().field, field, "{options:?}");
        }
    }

    #[test]
    fn settling_follows_from_the_threshold() {
        assert_eq!(LxdOptions::default().settle(), Duration::from_secs(22));
        let slow = with(|o| o.offline_threshold_s = 20);
        assert_eq!(slow.settle(), Duration::from_secs(40));
    }

    #[test]
    fn preseeds_are_yaml_whatever_is_in_them() {
        let options = with(|o| {
            o.bootstrap =
                Some("config: { images.auto_update_interval: 0 }\nnetworks: [{ name: b0 }]".into());
        });
        let made: Value = serde_yaml::from_str(
            &options
                .bootstrap_preseed("n1", "[2001:db8::1]:8443")
                .unwrap(),
        )
        .unwrap();
        let wanted: Value = serde_yaml::from_str(
            "config: { core.https_address: '[2001:db8::1]:8443', images.auto_update_interval: 0 }\n\
             cluster: { server_name: n1, enabled: true }\nnetworks: [{ name: b0 }]",
        )
        .unwrap();
        assert_eq!(made, wanted);
        for odd in ["yes", "0x1", "a: b", "\"", "- ", "#x", "12", "a\nb", "~"] {
            let made: Value =
                serde_yaml::from_str(&options.join_preseed(odd, "192.0.2.1:1", odd).unwrap())
                    .unwrap();
            assert_eq!(made["cluster"]["server_name"], text(odd));
            assert_eq!(made["cluster"]["cluster_token"], text(odd));
        }
    }

    #[test]
    fn options_round_trip_and_reject_unknown_fields() {
        let written = serde_yaml::to_string(&LxdOptions::default()).unwrap();
        let read: LxdOptions = serde_yaml::from_str(&written).unwrap();
        assert_eq!(read, LxdOptions::default());
        let stored = read.stored();
        assert_eq!(
            (&stored["lxd"], &stored["lxc"]),
            (&"lxd".into(), &"lxc".into())
        );
        assert_eq!(LxdOptions::deserialize(stored).unwrap(), read);
        assert!(serde_yaml::from_str::<LxdOptions>("offline_treshold_s: 20").is_err());
    }
}
