//! microcluster's options, and the fields of `--microcluster-options`.

use std::{
    collections::BTreeMap,
    num::NonZeroU16,
    path::{Path, PathBuf},
    sync::{Arc, atomic::AtomicBool},
    time::Duration,
};

use harness_config::options::positive_time;
use serde::{Deserialize, Serialize};

use super::names::Domain;
use crate::systems::{
    from_file::template,
    rest_daemon::{check_state_folder, is_variable},
    storage::Storage,
};

/// Everything that the harness puts on a node for this system. `microd` has it in the defaults of its flags.
pub const BASE: &str = "/srv/harness/microcluster";
pub const PROGRAM: &str = "microd";
const PORT: NonZeroU16 = NonZeroU16::new(7443).unwrap();
const HOOKS: [&str; 6] = [
    "pre-init",
    "pre-join",
    "post-join",
    "on-new-member",
    "pre-remove",
    "post-remove",
];
/// Time for an election and for members to reconnect, before heartbeats resume.
const ELECTION_TIME: Duration = Duration::from_secs(6);

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct MicroclusterOptions {
    /// The release in the image, such as `microcluster@v2.2.4`.
    pub release: Option<String>,
    pub heartbeat_ms: u64,
    pub settle: Option<Duration>,
    pub hooks: Vec<HookAction>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub domain: Option<Domain>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_ca: bool,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_fast_keys: bool,
    pub storage: Storage,
    pub daemon: DaemonOptions,
    /// Learnt from the daemon's answers, since a product's daemon may embed either major version.
    #[serde(skip)]
    pub serves_v3: Arc<AtomicBool>,
}

/// The file that describes a product's own daemon.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct DaemonOptions {
    pub program: String,
    /// Replaces all of `microd`'s arguments.
    pub arguments: Option<Vec<String>>,
    pub environment: BTreeMap<String, String>,
    pub state_folder: PathBuf,
    pub port: NonZeroU16,
    /// Passed to the product's hooks at bootstrap and join.
    pub init_config: BTreeMap<String, String>,
    /// A shell command that runs the daemon in the foreground, in place of `program` with `arguments`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub start: Option<String>,
    /// A shell command that ends the product's other services and removes their state.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub wipe: Option<String>,
    /// A shell command that removes `{node}` at `{address}`, in place of the library's request.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub remove: Option<String>,
    /// The same with force. The default is the library's request.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub force_remove: Option<String>,
}

impl Default for DaemonOptions {
    fn default() -> Self {
        Self {
            program: PROGRAM.to_owned(),
            arguments: None,
            environment: BTreeMap::new(),
            // Below `data`, which may be a mount: a member that leaves removes its state folder.
            state_folder: Path::new(BASE).join("data/state"),
            port: PORT,
            init_config: BTreeMap::new(),
            start: None,
            wipe: None,
            remove: None,
            force_remove: None,
        }
    }
}

impl DaemonOptions {
    /// The error has the field and what is wrong with it.
    pub fn check(&self) -> Result<(), (&'static str, String)> {
        if self.program.trim().is_empty() {
            return Err(("program", "is empty; name a program".to_owned()));
        }
        if let Some(name) = self.environment.keys().find(|name| !is_variable(name)) {
            return Err((
                "environment",
                format!("`{name}` is not a variable's name; use letters, digits and _"),
            ));
        }
        if self.start.is_some() && self.arguments.is_some() {
            return Err((
                "start",
                "stands beside arguments; keep one of them".to_owned(),
            ));
        }
        let of_removal = &["node", "address"][..];
        for (field, command, known) in [
            ("start", &self.start, &[][..]),
            ("wipe", &self.wipe, &[]),
            ("remove", &self.remove, of_removal),
            ("force_remove", &self.force_remove, of_removal),
        ] {
            if let Some(name) = command
                .iter()
                .flat_map(|it| template::names(it))
                .find(|name| !known.contains(name))
            {
                return Err((
                    field,
                    format!("{{{name}}} has no value here; a removal has {{node}} and {{address}}"),
                ));
            }
        }
        check_state_folder(&self.state_folder).map_err(|message| ("state_folder", message))
    }
}

/// One item of `--hooks`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct HookAction {
    pub(super) hook: String,
    /// The hook fails if this is absent.
    pub(super) wait: Option<Duration>,
}

impl HookAction {
    pub fn parse(text: &str) -> Result<Self, String> {
        let malformed = || {
            format!(
                "{text:?} is neither HOOK=fail nor HOOK=TIME; write, for example, pre-join=fail or pre-join=2s"
            )
        };
        let (hook, action) = text.trim().split_once('=').ok_or_else(malformed)?;
        if !HOOKS.contains(&hook) {
            return Err(format!(
                "there is no hook {hook:?}; there are {}",
                HOOKS.join(", ")
            ));
        }
        let wait = (action != "fail").then(|| positive_time("hooks", action));
        Ok(Self {
            hook: hook.to_owned(),
            wait: wait.transpose().map_err(|_| malformed())?,
        })
    }
}

/// The file that makes a hook of `microd` `fail` or `wait`.
pub fn hook_file(hook: &str, action: &str) -> PathBuf {
    format!("{BASE}/hooks/{hook}.{action}").into()
}

impl MicroclusterOptions {
    pub fn arguments(&self) -> Vec<String> {
        self.daemon.arguments.clone().unwrap_or_else(|| {
            vec![
                format!("--state-dir={}", self.daemon.state_folder.display()),
                format!("--heartbeat={}ms", self.heartbeat_ms),
                "daemon".to_owned(),
            ]
        })
    }

    /// Whether the daemon is the harness's own, and not that of a product.
    pub fn runs_microd(&self) -> bool {
        self.daemon.program == PROGRAM
    }

    pub fn hook_files(&self) -> impl Iterator<Item = (PathBuf, String)> {
        self.hooks
            .iter()
            .map(|HookAction { hook, wait }| match wait {
                Some(wait) => (hook_file(hook, "wait"), format!("{}ms", wait.as_millis())),
                None => (hook_file(hook, "fail"), String::new()),
            })
    }

    pub fn raft_folder(&self) -> PathBuf {
        self.daemon.state_folder.join("database")
    }

    /// The leader skips a round that comes less than an interval after the last one.
    pub fn longest_heartbeat_gap(&self) -> Duration {
        Duration::from_millis(self.heartbeat_ms) * 2
    }

    /// By default two rounds: one changes roles, and the next one copies them to the database.
    pub fn settle(&self) -> Duration {
        self.settle
            .unwrap_or(ELECTION_TIME + self.longest_heartbeat_gap() * 2)
    }
}
