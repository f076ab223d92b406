//! Provider for existing machines, reached over SSH.
//!
//! Contract:
//! - a machine is changed only after its owner's explicit consent, and only by adding what is ours:
//!   the marker, the agent's folder, the table `inet harness`, and the systems' processes and data in
//!   `/srv/harness`;
//! - the one exception is the agent's binary, which is uploaded to read the marker;
//! - `down` removes exactly that, and never the machine or what was on it before;
//! - a machine that belongs to another lab is refused, consent or not;
//! - a lab that never came up can be forgotten even if no machine answers.
//!
//! `NEEDS` lists the requirements. `up` checks them before any change; `harness doctor` prints the remedies.

use std::{path::PathBuf, time::Duration};

use async_trait::async_trait;
use tokio::task::JoinSet;

use super::{
    DownOutcome, LabError, LabPhase, LabProgress, LabRecord, NodeRecord, NodeState, NodeStatus,
    ProgressFn, Provider, ProviderKind, Record, SshSpec,
};
use crate::{
    TransportError,
    marker::{self, MARKER, Marker},
    node::Node,
    remedy,
    shell::quote,
    transport::Exec,
};

/// Timeout for releasing a machine with `forget`.
const FORGET_LIMIT: Duration = Duration::from_secs(10);

/// A requirement on a machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct MachineRequirement {
    /// Its name in messages.
    pub what: &'static str,
    /// A shell command that succeeds if the machine has it; run as root.
    pub check: &'static str,
    pub remedy: &'static str,
}

pub(crate) const NEEDS: [MachineRequirement; 5] = [
    MachineRequirement {
        what: "Linux on x86-64 or arm64",
        check: if cfg!(target_arch = "aarch64") {
            "uname -sm; test \"$(uname -sm)\" = 'Linux aarch64'"
        } else {
            "uname -sm; test \"$(uname -sm)\" = 'Linux x86_64'"
        },
        remedy: "use a machine of the controller's architecture: the agent is built for it only",
    },
    MachineRequirement {
        what: "root",
        check: "id; test \"$(id -u)\" = 0",
        remedy: "`user: root`, or `sudo: true` and a user that may use sudo without a password",
    },
    MachineRequirement {
        what: "nft",
        check: "command -v nft",
        remedy: "apt-get install nftables",
    },
    MachineRequirement {
        what: "ip",
        check: "command -v ip",
        remedy: "apt-get install iproute2",
    },
    MachineRequirement {
        what: "nftables in the kernel",
        check: "nft list tables >/dev/null && echo partitions are possible",
        remedy: "use a kernel with nf_tables; if it has it as a module, modprobe nf_tables",
    },
];

/// Removes the agent's folders, including the guard's state, and unmounts data layers. Idempotent.
/// A running agent continues until its channel closes; a guard exits by itself. After the unmount the
/// system uses the underlying folder, which has all written data.
pub const AGENT_FOLDERS: &str = r#"
set -e
u=${SUDO_UID:-$(id -u)}
h=$(getent passwd "$u" | cut -d: -f6)
for d in /run/harness-agent /var/lib/harness-agent /var/tmp/harness-0 /tmp/harness-0 \
  "/var/tmp/harness-$u" "/tmp/harness-$u" "/dev/shm/harness-$u" "${h:-/nonexistent}/.cache/harness-agent"; do
  if [ -d "$d" ] && [ ! -L "$d" ]; then rm -rf "$d"; fi
done
while read -r what at kind rest; do
  if [ "$kind" = fuse.harness-layer ]; then umount -l "$at"; fi
done </proc/mounts
"#;

/// Holds one folder of state per fault on a node, with the script `heal` that undoes the fault.
pub const FAULT_NOTES: &str = "/var/lib/harness/faults";
/// Exit code of `heal` if only damage to the system's data remains. The fault's folder is kept.
pub const DATA_LEFT: i32 = 7;

/// A script that removes the state and backup of file-damage faults whose file is restored or has changed.
fn forget_damage() -> String {
    format!(
        "for notes in {FAULT_NOTES}/*/; do\n  [ -e \"$notes/file\" ] || continue\n  \
         sh \"$notes/heal\" >/dev/null 2>&1 || [ $? != {DATA_LEFT} ] || rm -rf \"$notes\"\ndone\n"
    )
}

/// Holds a folder for each system, with its data, log and `pid` file.
const SYSTEMS_FOLDER: &str = "/srv/harness";

/// A script that kills every system that the harness started on a node.
pub fn kill_systems() -> String {
    let functions = crate::shell::family_functions();
    format!(
        r#"
{functions}
for file in {SYSTEMS_FOLDER}/*/pid; do
  pid= start= n=0
  [ -e "$file" ] && read -r pid start <"$file" || [ -n "$start" ] || continue
  # The start time distinguishes it from a later process with the same id.
  while stat=$(cat "/proc/$pid/stat" 2>/dev/null) && set -- ${{stat##*) }} && [ "$1" != Z ] && [ "${{20}}" = "$start" ]; do
    n=$((n+1)); [ $n -le 100 ] || {{ echo "process $pid does not end" >&2; exit 1; }}
    find_family "${{file%/pid}}" "$pid $start"
    kill -KILL "$pid" "-$pid" $family 2>/dev/null || true
    sleep 0.1
  done
  kill_family "${{file%/pid}}" "$pid $start" || {{ echo "process $family does not end" >&2; exit 1; }}
  # Its supervisor writes the exit record.
  [ $n = 0 ] || sleep 0.5
done
"#
    )
}

/// A script in a system's folder that ends what the dead system has left outside that folder, such as containers.
pub const LEFTOVERS_SCRIPT: &str = "end-leftovers";

/// A script that runs the [`LEFTOVERS_SCRIPT`] of every system on a node.
pub fn end_leftovers() -> String {
    format!(
        r#"for script in {SYSTEMS_FOLDER}/*/{LEFTOVERS_SCRIPT}; do [ ! -e "$script" ] || sh "$script" >&2 || exit 1; done"#
    )
}

/// A script that kills the systems that were left running, and removes their folders and the empty one of faults.
fn remove_systems() -> String {
    let (kill, end_leftovers) = (kill_systems(), end_leftovers());
    format!(
        r#"{kill}
{end_leftovers}
cut -d' ' -f2 /proc/mounts | grep '^{SYSTEMS_FOLDER}/' | sort -r | while read -r at; do umount -l "$at"; done
if mountpoint -q {SYSTEMS_FOLDER}; then rm -rf {SYSTEMS_FOLDER}/*; else rm -rf {SYSTEMS_FOLDER}; fi
rmdir {FAULT_NOTES} 2>/dev/null && rmdir "$(dirname {FAULT_NOTES})" 2>/dev/null || true
"#
    )
}

/// Removes the nftables table and, last, the marker. Idempotent.
const RESTORE: &str = r#"
set -e
if nft list table inet harness >/dev/null 2>&1; then nft delete table inet harness; fi
rm -f /etc/harness-node
"#;

#[derive(Clone, Debug)]
pub(crate) struct SshProvider {
    spec: SshSpec,
    adopt: bool,
    /// Path of lab.yaml, shell-quoted.
    inventory: String,
}

impl SshProvider {
    /// `adopt` permits marking unmarked machines. `inventory` is the path of lab.yaml, for messages.
    pub fn new(spec: SshSpec, adopt: bool, inventory: Option<PathBuf>) -> Self {
        let inventory = inventory.unwrap_or_else(|| "lab.yaml".into());
        Self {
            spec,
            adopt,
            inventory: quote(&inventory.to_string_lossy()),
        }
    }
}

#[async_trait]
impl Provider for SshProvider {
    fn plan_nodes(&self) -> Vec<super::NodeRecord> {
        self.spec.nodes.clone()
    }

    fn update_access(&self, nodes: &mut Vec<super::NodeRecord>) {
        nodes.clone_from(&self.spec.nodes);
    }

    async fn up(
        &self,
        lab: &mut LabRecord,
        record: &Record<'_>,
        progress: &ProgressFn,
    ) -> Result<(), LabError> {
        let nodes: Vec<Node> = lab.nodes.iter().map(super::NodeRecord::node).collect();
        // Check all machines before changing any, so that a refused lab adopts none.
        let inspected = all(&nodes, inspect).await;
        let inspected: Vec<MachineInspection> = inspected
            .into_iter()
            .collect::<Result<_, _>>()
            .map_err(|error| self.with_remedy(error))?;
        check_distinct(&nodes, &inspected)?;
        for ((node, inspected), listed) in nodes.iter().zip(&inspected).zip(&lab.nodes) {
            self.check(node, listed, inspected, &lab.id)?;
            progress(&LabProgress::Node {
                node: node.name.clone(),
                step: "checked",
            });
        }
        record(lab)?;
        for (node, inspected) in nodes.iter().zip(&inspected) {
            if inspected.marker.is_none() {
                let line = Marker::new(&lab.id, node.name.as_str(), ProviderKind::Ssh).to_line();
                let path = std::path::Path::new(MARKER);
                node.transport
                    .write_file(path, 0o644, line.as_bytes())
                    .await?;
                progress(&LabProgress::Node {
                    node: node.name.clone(),
                    step: "adopted",
                });
            }
        }
        close(&nodes).await;
        Ok(())
    }

    async fn down(&self, lab: &LabRecord, forget: bool) -> Result<DownOutcome, LabError> {
        let forget = forget || lab.phase == LabPhase::ComingUp;
        let nodes: Vec<Node> = lab.nodes.iter().map(super::NodeRecord::node).collect();
        let let_go = |node: Node| {
            let (id, name) = (lab.id.clone(), node.name.to_string());
            async move {
                let released = release(node, id);
                if !forget {
                    return released.await;
                }
                let limited = tokio::time::timeout(FORGET_LIMIT, released).await;
                limited.unwrap_or_else(|_| {
                    let timeout = FORGET_LIMIT;
                    Err(TransportError::TimedOut {
                        node: name,
                        timeout,
                    }
                    .into())
                })
            }
        };
        let mut gone = DownOutcome::default();
        let mut kept = None;
        for (node, released) in nodes.iter().zip(all(&nodes, let_go).await) {
            match released {
                Ok(what) => gone.removed.extend(what),
                Err(error) if forget => gone.left.push(remedy::split(&error).0),
                Err(error) => {
                    kept.get_or_insert(LabError::CleanupUnreachable {
                        node: node.name.to_string(),
                        detail: remedy::split(&error).0,
                    });
                }
            }
        }
        kept.map_or(Ok(gone), Err)
    }

    async fn status(&self, lab: &LabRecord) -> Result<Vec<NodeStatus>, LabError> {
        // The caller then reads each marker, which decides the real state.
        let status = |record: &NodeRecord| NodeStatus {
            name: record.name.clone(),
            address: record.address,
            state: NodeState::Up,
            detail: String::new(),
        };
        Ok(lab.nodes.iter().map(status).collect())
    }
}

impl SshProvider {
    /// Adds the `harness doctor` remedy to an error that has none.
    fn with_remedy(&self, error: LabError) -> LabError {
        match remedy::split(&error) {
            (detail, None) => LabError::Unreachable {
                detail,
                inventory: self.inventory.clone(),
            },
            _ => error,
        }
    }

    fn check(
        &self,
        node: &Node,
        record: &NodeRecord,
        inspected: &MachineInspection,
        lab: &str,
    ) -> Result<(), LabError> {
        if !inspected.missing.is_empty() {
            let missing = inspected.missing.join(", ");
            return Err(LabError::Lacks {
                node: node.name.to_string(),
                missing,
                inventory: self.inventory.clone(),
            });
        }
        match &inspected.marker {
            Some(marker) if marker.lab == lab && marker.node == node.name.as_str() => Ok(()),
            Some(marker) => Err(LabError::OtherLab {
                node: node.name.to_string(),
                lab: format!("{} as {}", marker.lab, marker.node),
            }),
            None if self.adopt => Ok(()),
            None => Err(LabError::NotAdopted {
                node: node.name.to_string(),
                address: record.access.host.clone(),
                inventory: self.inventory.clone(),
            }),
        }
    }
}

/// Prints a unique identity of a running machine. Containers share a boot id and clones share a machine
/// id, so it combines both with the network namespace.
pub(crate) const IDENTITY: &str =
    "cat /proc/sys/kernel/random/boot_id /etc/machine-id 2>/dev/null; readlink /proc/self/ns/net";

struct MachineInspection {
    marker: Option<Marker>,
    /// Required things that it lacks.
    missing: Vec<&'static str>,
    /// The output of `IDENTITY`.
    identity: String,
}

async fn inspect(node: Node) -> Result<MachineInspection, LabError> {
    let marker = marker::read(node.transport.as_ref()).await?;
    let mut missing = Vec::new();
    for need in NEEDS {
        let answer = node.transport.exec(Exec::shell(need.check)).await?;
        if !answer.status.success() {
            missing.push(need.what);
        }
    }
    let identity = node
        .transport
        .exec(Exec::shell(IDENTITY))
        .await?
        .stdout_text();
    Ok(MachineInspection {
        marker,
        missing,
        identity,
    })
}

fn check_distinct(nodes: &[Node], inspected: &[MachineInspection]) -> Result<(), LabError> {
    for (later, second) in inspected.iter().enumerate() {
        if let Some(first) = inspected[..later]
            .iter()
            .position(|first| first.identity == second.identity)
        {
            return Err(LabError::SameMachine {
                first: nodes[first].name.to_string(),
                second: nodes[later].name.to_string(),
            });
        }
    }
    Ok(())
}

/// Removes the harness's changes from a machine of this lab.
async fn release(node: Node, lab: String) -> Result<Option<String>, LabError> {
    match marker::assert_ours(&node, &lab).await {
        Ok(()) => {}
        // Never adopted, already released, or in another lab.
        Err(TransportError::NotOurs { .. }) => {
            node.transport.close().await;
            return Ok(None);
        }
        Err(error) => return Err(error.into()),
    }
    let restore = format!(
        "{AGENT_FOLDERS}{}{}{RESTORE}",
        forget_damage(),
        remove_systems()
    );
    let ended = node.transport.exec(Exec::shell(restore)).await?;
    node.transport.close().await;
    if ended.status.success() {
        return Ok(Some(format!(
            "marker, agent, table and data of {}",
            node.name
        )));
    }
    let detail = crate::host::last_lines(&ended.stderr_text());
    Err(LabError::Restore {
        node: node.name.to_string(),
        detail,
    })
}

async fn close(nodes: &[Node]) {
    for node in nodes {
        node.transport.close().await;
    }
}

/// Runs `work` on all nodes in parallel; results are in node order.
async fn all<T, F, W>(nodes: &[Node], work: W) -> Vec<Result<T, LabError>>
where
    T: Send + 'static,
    F: Future<Output = Result<T, LabError>> + Send + 'static,
    W: Fn(Node) -> F,
{
    let mut tasks = JoinSet::new();
    for (index, node) in nodes.iter().cloned().enumerate() {
        let task = work(node);
        tasks.spawn(async move { (index, task.await) });
    }
    let mut results: Vec<_> = nodes.iter().map(|_| None).collect();
    while let Some(ended) = tasks.join_next().await {
        match ended {
            Ok((index, result)) => results[index] = Some(result),
            Err(error) => return vec![Err(LabError::Panicked(error.to_string()))],
        }
    }
    results.into_iter().flatten().collect()
}

#[cfg(test)]
mod tests {
    use std::{fs, process::Command};

    use super::*;

    #[test]
    fn a_system_left_running_is_killed_but_not_a_process_that_reuses_its_id() {
        let folder = tempfile::tempdir().unwrap();
        let systems = folder.path().join("systems");
        let mut processes = ["left-running", "ended"].map(|name| {
            let process = Command::new("sleep").arg("60").spawn().unwrap();
            let stat = fs::read_to_string(format!("/proc/{}/stat", process.id())).unwrap();
            let start = stat.split(' ').nth(21).filter(|_| name == "left-running");
            fs::create_dir_all(systems.join(name)).unwrap();
            let record = format!("{} {}\n", process.id(), start.unwrap_or("1"));
            fs::write(systems.join(name).join("pid"), record).unwrap();
            process
        });
        let script = remove_systems()
            .replace(SYSTEMS_FOLDER, systems.to_str().unwrap())
            .replace(
                FAULT_NOTES,
                folder.path().join("no/faults").to_str().unwrap(),
            );
        let ended = Command::new("/bin/sh").args(["-ec", &script]).status();
        let is_alive = processes.each_mut().map(|process| {
            let is_alive = process.try_wait().unwrap().is_none();
            let _ = process.kill();
            process.wait().unwrap();
            is_alive
        });
        assert!(ended.unwrap().success());
        assert_eq!((is_alive, systems.exists()), ([false, true], false));
    }

    #[test]
    fn copies_of_damaged_files_go_unless_they_are_still_needed() {
        let folder = tempfile::tempdir().unwrap();
        for (name, file, heal) in [
            ("changed-since", true, "exit 7"),
            ("not-put-back", true, "exit 1"),
            ("other-fault", false, "exit 7"),
        ] {
            let notes = folder.path().join(name);
            fs::create_dir(&notes).unwrap();
            fs::write(notes.join("heal"), heal).unwrap();
            if file {
                fs::write(notes.join("file"), "x").unwrap();
            }
        }
        let script = forget_damage().replace(FAULT_NOTES, &folder.path().display().to_string());
        let ended = Command::new("/bin/sh")
            .args(["-ec", &script])
            .status()
            .unwrap();
        assert!(ended.success());
        let left = |name: &str| folder.path().join(name).exists();
        assert!(!left("changed-since") && left("not-put-back") && left("other-fault"));
    }
}
