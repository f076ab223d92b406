//! How a product's container image lies on a node. The controller puts it there, and the agent enters it.
//!
//! ```text
//! /opt/harness-image/rootfs    the image as it was unpacked; never written to, and replaced by an upgrade
//! /.harness/root               a writable view of it, in which the product runs
//!
//! and in both of these, the harness's own folder:
//!   .harness/agent             enters the root, and starts the programs of .harness/bin
//!   .harness/bin/NAME          starts the node's program NAME, for the commands that the image lacks
//!   .harness/usr               where the node's /usr is mounted
//!   .harness/root              a link to /, so that the node's path of a file in the root is valid within it too
//!   .harness/settings.json     the ImageSettings
//!   .harness/stop-signal       `NUMBER NAME` of the signal that asks the server to stop
//!   .harness/mounts            lines `FOLDER TARGET`, which put the data folders into the image
//! ```

use std::collections::BTreeMap;

use serde::{Deserialize, Deserializer, Serialize};

pub const UNPACKED: &str = "/opt/harness-image/rootfs";
pub const ROOT: &str = "/.harness/root";
/// The harness's own folder, as seen within the root.
pub const OWN_FOLDER: &str = "/.harness";
pub const SETTINGS_FILE: &str = "/.harness/settings.json";
pub const MOUNTS_FILE: &str = "/.harness/mounts";
pub const STOP_SIGNAL_FILE: &str = "/.harness/stop-signal";

/// The agent's command `find-in-image PROGRAM`, which prints the node's path of a program of the unpacked image. The
/// program is a path in the image, a name in its `PATH`, or [`ENTRY_POINT`].
pub const FIND: &str = "find-in-image";
/// The agent's command that runs a program in the root: `in-image [--user USER | --as-harness] PROGRAM ARGUMENT...`.
pub const ENTER: &str = "in-image";
/// With this flag, the program runs as root, and finds only the node's programs in its `PATH`.
pub const AS_HARNESS: &str = "--as-harness";
/// The agent's command, and the program of `.harness/bin`, that runs the image's entry point.
pub const ENTRY_POINT: &str = "entry-point";
/// Followed by a path on the node, it is the agent's command that starts that program from within the root.
pub const TOOL_PREFIX: &str = "tool=";

/// What an image says about running it: the object `config` of an OCI image configuration.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
#[non_exhaustive]
pub struct ImageSettings {
    /// `USER` or `USER:GROUP`, by name or number. Empty means root.
    #[serde(deserialize_with = "or_default")]
    pub user: String,
    /// Each is `NAME=VALUE`.
    #[serde(deserialize_with = "or_default")]
    pub env: Vec<String>,
    #[serde(deserialize_with = "or_default")]
    pub entrypoint: Vec<String>,
    /// The default arguments of the entry point.
    #[serde(deserialize_with = "or_default")]
    pub cmd: Vec<String>,
    #[serde(deserialize_with = "or_default")]
    pub working_dir: String,
    /// The keys are folders.
    #[serde(deserialize_with = "or_default")]
    pub volumes: BTreeMap<String, serde_json::Value>,
    /// The keys are such as `2379/tcp`.
    #[serde(deserialize_with = "or_default")]
    pub exposed_ports: BTreeMap<String, serde_json::Value>,
    #[serde(deserialize_with = "or_default")]
    pub labels: BTreeMap<String, String>,
    /// By name or number. Empty means SIGTERM.
    #[serde(deserialize_with = "or_default")]
    pub stop_signal: String,
}

/// Docker writes `null` for what is not set.
fn or_default<'de, D, T>(deserializer: D) -> Result<T, D::Error>
where
    D: Deserializer<'de>,
    T: Default + Deserialize<'de>,
{
    Ok(Option::deserialize(deserializer)?.unwrap_or_default())
}

impl ImageSettings {
    /// The command that a container runs. As with `docker run`, any `arguments` replace the default ones.
    pub fn command<'a>(&'a self, arguments: &'a [String]) -> Vec<&'a str> {
        let arguments = match arguments {
            [] => &self.cmd,
            given => given,
        };
        let words = self.entrypoint.iter().chain(arguments);
        words.map(String::as_str).collect()
    }

    pub fn tcp_ports(&self) -> Vec<u16> {
        let numbers = self.exposed_ports.keys();
        let mut ports =
            Vec::from_iter(numbers.filter_map(|port| port.trim_end_matches("/tcp").parse().ok()));
        ports.sort_unstable();
        ports
    }
}
