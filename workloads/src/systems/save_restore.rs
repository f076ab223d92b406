//! Saving a cluster and restoring it repeatedly, which is much cheaper than forming it again.
//!
//! The copy is **cold**: each node's processes are killed at a quiet moment, and the data is copied locally.
//! Restoring kills the processes, replaces the data and restarts them. This needs only a shell, so it works
//! with every provider. Logs and exit records are neither saved nor restored.

use async_trait::async_trait;
use harness_capabilities::CapabilityError;
use harness_lab::{Exec, Node, shell::quote};

use super::{SystemError, scripts, supervised};

/// Where copies are kept on a node. Not below a system's own folder, which is removed when a node is wiped.
const COPIES_FOLDER: &str = "/srv/harness/fresh";
/// How long copying one node's data may take.
const COPY_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(60);
const STAMP_BYTES: usize = 4096;

/// Saves and restores a cluster. Contract:
/// - nothing is copied while a process of the system runs on the node;
/// - an incomplete copy has no stamp and counts as absent;
/// - restoring replaces all previous data and starts the system, regardless of what ran before.
#[async_trait]
pub trait SaveRestore: Send + Sync {
    /// Kills the system on the node and saves a copy of its data under a stamp. Does not restart it.
    async fn save(&self, node: &Node, stamp: &str) -> Result<(), CapabilityError>;

    /// The stamp of the node's saved copy, if any.
    async fn saved_stamp(&self, node: &Node) -> Result<Option<String>, CapabilityError>;

    /// Restores the copy and starts the system. Does not wait for other nodes: restore them concurrently.
    async fn restore(&self, node: &Node) -> Result<(), CapabilityError>;

    /// Waits until the cluster has settled as it had when it was saved.
    async fn ready(&self, members: &[Node]) -> Result<(), SystemError>;

    /// Tries to make this member the leader. Best effort: another member may end up leading.
    async fn prefer_leader(&self, members: &[Node], wanted: &Node);

    /// Whether it pays for a few runs to save a cluster instead of forming each.
    fn saves_time(&self) -> bool {
        true
    }
}

/// Copies a folder of a node whose system does not run, and a file beside it if that exists. Stamps the copy.
pub(super) async fn save(
    node: &Node,
    system: &str,
    (folder, file): (&str, Option<&str>),
    stamp: &str,
) -> Result<(), CapabilityError> {
    let kept = quote(&format!("{COPIES_FOLDER}/{system}"));
    // Mounts below the folder are the system's own, and are made again when it starts.
    let text = format!(
        r#"set -e
kept={kept} file={file}
rm -rf "$kept"
mkdir -p "$kept" {folder}
cp -a -x --reflink=auto --sparse=always {folder} "$kept/data"
[ ! -e "$file" ] || cp -a "$file" "$kept/file"
printf '%s' {stamp} >"$kept/stamp"
{sync}
"#,
        file = quote(file.unwrap_or_default()),
        folder = quote(folder),
        stamp = quote(stamp),
        sync = scripts::sync(),
    );
    supervised::script(node, "keep a copy of its data", text, COPY_TIMEOUT)
        .await
        .map(drop)
}

/// The stamp of the copy on a node.
pub(super) async fn saved_stamp(
    node: &Node,
    system: &str,
) -> Result<Option<String>, CapabilityError> {
    let stamp = quote(&format!("{COPIES_FOLDER}/{system}/stamp"));
    let exec = Exec::shell(format!(
        "[ -e {stamp} ] || exit 3\nhead -c {STAMP_BYTES} {stamp}"
    ));
    let output = node.transport.exec(exec).await?;
    Ok(output.status.success().then(|| output.stdout_text()))
}

/// Shell commands that restore what [`save`] copied. The folder must be empty or absent, and the file absent.
pub(super) fn restore_command(system: &str, (folder, file): (&str, Option<&str>)) -> String {
    format!(
        r#"kept={kept}
mkdir -p {folder} && cp -aT --reflink=auto --sparse=always "$kept/data" {folder} || exit 1
[ ! -e "$kept/file" ] || cp -a "$kept/file" {file} || exit 1"#,
        kept = quote(&format!("{COPIES_FOLDER}/{system}")),
        folder = quote(folder),
        file = quote(file.unwrap_or_default()),
    )
}
