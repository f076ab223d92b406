//! What procedures change on a node outside the system's folder: its release, and a second address.
//!
//! Each alteration leaves two scripts on the node. Every start of a system runs `apply-*`, since a boot undoes
//! mounts and addresses, and `harness lab heal` or the next run runs `undo-*`.

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use harness_capabilities::CapabilityError;
use harness_core::membership::procedure::other_address;
use harness_lab::{Node, image::IMAGES_ON_NODE, shell::quote};
use serde::{Deserialize, Serialize};

use super::{scripts, supervised};

pub(super) const FOLDER: &str = "/srv/harness/node";
/// Images that were uploaded to a node.
const UPLOADED: &str = "/var/lib/harness-uploaded";
/// A file in [`FOLDER`] that is written before the user's command of an upgrade runs.
const BY_COMMAND: &str = "upgraded-by-command";
/// The parts of an image that hold its programs. `usr` is last, because `mount` is in it.
const PARTS: [&str; 4] = ["etc/ld.so.cache", "opt", "var/lib/dpkg", "usr"];
const SCRIPT_TIMEOUT: Duration = Duration::from_secs(20);
const INSTALL_TIMEOUT: Duration = Duration::from_secs(600);

/// What `upgrade` installs.
#[derive(Clone, Debug)]
pub struct Release {
    /// As in `--upgrade-to`.
    pub name: String,
    pub source: ReleaseSource,
}

#[derive(Clone, Debug)]
pub enum ReleaseSource {
    /// An image of the lab, with its folder on the controller.
    Image { name: String, rootfs: PathBuf },
    /// The user's command. It is not undone.
    Command(String),
}

/// The last upgrade of a node.
#[derive(Debug, Serialize, Deserialize)]
pub struct Installed {
    pub release: String,
    /// The newest process that may have been started before it.
    pub replaced_pid: Option<u32>,
}

fn each_script(kind: &str) -> String {
    format!(
        r#"for script in {FOLDER}/{kind}-*; do [ ! -e "$script" ] || sh -e "$script" >&2 || exit 1; done"#
    )
}

pub(super) fn apply_script() -> String {
    each_script("apply")
}

pub(super) fn undo_script() -> String {
    format!("{}\nrm -rf {FOLDER}", each_script("undo"))
}

/// Gives a node back the release and the address that it had.
pub async fn undo(node: &Node) -> Result<(), CapabilityError> {
    node.identity.reset();
    let what = "undo an upgrade or a change of address";
    supervised::script(node, what, undo_script(), SCRIPT_TIMEOUT)
        .await
        .map(drop)
}

/// What a run that did not end left on a node.
#[derive(Debug)]
#[non_exhaustive]
pub struct Leftovers {
    /// `address`, `release` or both.
    pub undone: Vec<String>,
    /// The user's command of an upgrade ran, which cannot be undone.
    pub is_upgraded_by_command: bool,
}

/// Undoes the node's alterations, if it has any. It first kills the system there, which depends on them.
pub async fn heal(node: &Node) -> Result<Leftovers, CapabilityError> {
    let what = "look for an upgrade or a change of address";
    let list = format!("[ ! -d {FOLDER} ] || ls {FOLDER}");
    let files = supervised::script(node, what, list, SCRIPT_TIMEOUT).await?;
    let names = files.lines().filter_map(|file| file.strip_prefix("undo-"));
    let undone = Vec::from_iter(names.map(str::to_owned));
    if !undone.is_empty() {
        supervised::kill_other_systems(node).await?;
    }
    Ok(Leftovers {
        undone,
        is_upgraded_by_command: files.lines().any(|file| file == BY_COMMAND),
    })
}

async fn alter(node: &Node, name: &str, apply: &str, undo: &str) -> Result<(), CapabilityError> {
    for (kind, text) in [("undo", undo), ("apply", apply)] {
        let path = PathBuf::from(format!("{FOLDER}/{kind}-{name}"));
        node.transport
            .write_file(&path, 0o600, text.as_bytes())
            .await?;
    }
    let script = format!("{}\n{}", scripts::sync(), apply_script());
    supervised::script(node, &format!("change its {name}"), script, SCRIPT_TIMEOUT)
        .await
        .map(drop)
}

/// Adds the node's second address to the interface that has its first.
pub async fn add_address(node: &Node) -> Result<(), CapabilityError> {
    let (first, second) = (node.address, other_address(node.address));
    let find = |address| format!("set -- $(ip -o address show to {address})");
    let apply = format!(
        "{}\n[ $# = 0 ] || exit 0\n{}\nip address add \"{second}/${{4#*/}}\" dev \"$2\"\n",
        find(second),
        find(first)
    );
    let undo = format!(
        "{}\n[ $# = 0 ] || ip address del \"$4\" dev \"$2\"\n",
        find(second)
    );
    alter(node, "address", &apply, &undo).await
}

/// Sets `$root` to the image's folder on the node, and tests whether it is there.
fn find_image(name: &str) -> String {
    format!(
        "root={IMAGES_ON_NODE}/{name}/rootfs\n[ -d $root ] || root={UPLOADED}/{name}\n[ -d $root ]"
    )
}

impl Release {
    /// Uploads the image to the nodes that cannot see it.
    pub async fn provide(&self, nodes: &[Node]) -> Result<(), CapabilityError> {
        let ReleaseSource::Image { name, rootfs } = &self.source else {
            return Ok(());
        };
        let (what, mut packed) = (format!("get the image {name}"), None);
        for node in nodes {
            let test = format!("{} && echo there || true", find_image(name));
            if !supervised::script(node, &what, test, SCRIPT_TIMEOUT)
                .await?
                .is_empty()
            {
                continue;
            }
            let archive = match &packed {
                Some(archive) => archive,
                None => packed.insert(pack(rootfs).await.map_err(|error| {
                    CapabilityError::failed(what.clone(), node, error.to_string())
                })?),
            };
            let root = format!("{UPLOADED}/{name}");
            let prepare = format!("rm -rf {root}.part && mkdir -p {root}.part");
            supervised::script(node, &what, prepare, SCRIPT_TIMEOUT).await?;
            let remote = PathBuf::from(format!("{root}.tar"));
            node.transport.upload(archive, &remote, 0o600).await?;
            let unpack = format!(
                "tar -xf {root}.tar -C {root}.part && rm {root}.tar && mv {root}.part {root} || exit 1\n{}",
                scripts::sync()
            );
            supervised::script(node, &what, unpack, INSTALL_TIMEOUT).await?;
        }
        Ok(())
    }

    /// Replaces the node's programs, as its package manager would. Those that run are not restarted, except the
    /// SSH server, which would refuse connections.
    pub async fn install(&self, node: &Node) -> Result<(), CapabilityError> {
        let parts = PARTS.join(" ");
        match &self.source {
            ReleaseSource::Image { name, .. } => {
                let apply = format!(
                    "{}\n[ ! /usr -ef $root/usr ] || exit 0\n\
                     for part in {parts}; do mount --bind $root/$part /$part; done\nkill -HUP 1\n",
                    find_image(name)
                );
                let undo = format!(
                    "for part in {parts}; do while mountpoint -q /$part; do umount -l /$part; done; done\nkill -HUP 1\n"
                );
                alter(node, "release", &apply, &undo).await
            }
            ReleaseSource::Command(command) => {
                let script = format!(
                    "mkdir -p {FOLDER} && : >{FOLDER}/{BY_COMMAND}\nexport HARNESS_RELEASE={}\n{command}",
                    quote(&self.name)
                );
                supervised::script(node, "upgrade-command", script, INSTALL_TIMEOUT)
                    .await
                    .map(drop)
            }
        }
    }
}

async fn pack(rootfs: &Path) -> std::io::Result<tempfile::TempPath> {
    let archive = tempfile::NamedTempFile::new()?.into_temp_path();
    let mut tar = tokio::process::Command::new("tar");
    let output = tar
        .args(["--numeric-owner", "-cf"])
        .arg(&archive)
        .arg("-C")
        .arg(rootfs)
        .args(PARTS)
        .output()
        .await?;
    match output.status.success() {
        true => Ok(archive),
        false => Err(std::io::Error::other(String::from_utf8_lossy(
            &output.stderr,
        ))),
    }
}

impl Installed {
    fn path() -> PathBuf {
        Path::new(FOLDER).join("installed.json")
    }

    pub async fn read(node: &Node) -> Result<Option<Self>, CapabilityError> {
        let text = supervised::read_if_exists(node, &Self::path()).await?;
        Ok(text.and_then(|text| serde_json::from_str(&text).ok()))
    }

    pub async fn write(&self, node: &Node) -> Result<(), CapabilityError> {
        let text = serde_json::json!(self).to_string();
        node.transport
            .write_file(&Self::path(), 0o600, text.as_bytes())
            .await?;
        supervised::script(node, "sync", scripts::sync(), SCRIPT_TIMEOUT)
            .await
            .map(drop)
    }
}
