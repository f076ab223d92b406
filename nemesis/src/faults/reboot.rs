//! Boots the node. The system stays down until the heal. Partitions and the node's guard are
//! restored at once, because a boot must not end another fault.

use std::{path::Path, time::Duration};

use async_trait::async_trait;
use harness_core::fault::Heal;
use harness_lab::{Exec, Node, TransportError, patience::scaled, remedy::chain};
use tokio::time::{Instant, sleep};

use crate::{
    cluster::{
        action::{ACTION_LIMIT, Applied, Holds, LockedProcess, ProcessAction},
        node::check_each,
        report::HealOutcome,
        signal::{start_time, stat},
    },
    error::PrepareError,
    fault::{
        Capability, Fault, FaultNeeds, Injection, Method, NodeAbsence, Observation, OnProcess,
    },
};

pub static FAULT: Fault = Fault {
    summary: "reboots the node: all its processes end at once (in order on a machine with systemd); the system stays down until the heal",
    evidence: "the boot id or the start time of process 1 changed",
    heal: "starts the system; confirmed when its process runs",
    needs: FaultNeeds::system(&[Capability::Start]),
    keeps_node_down: true,
    absence: NodeAbsence::WhileInjecting,
    explains_exit: |exit| {
        (exit.code == Some(0) || exit.by_sigkill || exit.by_sigterm) && exit.during_shutdown
    },
    ..Fault::new("reboot", &Reboot)
};

/// How long a node may take to come back: a server's firmware alone can take minutes.
const BOOT_LIMIT: Duration = Duration::from_secs(300);
/// Pause between attempts to reach the node.
const BOOT_PAUSE: Duration = Duration::from_millis(100);
/// Read limit for the boot id.
const BOOT_BYTES: usize = 4096;
/// The capability CAP_SYS_BOOT, as a bit of `CapEff`.
const CAP_SYS_BOOT: u32 = 22;
/// The kernel's initial pid namespace.
const FIRST_PID_NAMESPACE: &str = "pid:[4026531836]";
/// Prints the node's capabilities, boot id and pid namespace, for the check before the run.
const CHECK_SCRIPT: &str = "grep CapEff: /proc/self/status; cat /proc/sys/kernel/random/boot_id; readlink /proc/self/ns/pid";

struct Reboot;

#[async_trait]
impl Method for Reboot {
    async fn check(&self, nodes: &[Node]) -> Result<(), PrepareError> {
        check_each(nodes, check_node).await
    }

    fn heal_scripts(&self, fault: &Injection) -> Vec<Heal> {
        OnProcess(&Self).heal_scripts(fault)
    }

    async fn inject(&self, fault: &Injection) -> Observation {
        let _booting = fault.cluster.begin_boot(&fault.nodes).await;
        let observation = OnProcess(&Self).inject(fault).await;
        fault.cluster.network.restore_rules(&fault.nodes).await;
        fault.cluster.guards.rearm(&fault.nodes).await;
        observation
    }

    async fn heal(&self, fault: &Injection, deadline: Instant) -> HealOutcome {
        OnProcess(&Self).heal(fault, deadline).await
    }
}

#[async_trait]
impl ProcessAction for Reboot {
    fn limit(&self) -> Duration {
        BOOT_LIMIT + ACTION_LIMIT
    }

    /// A node can be booted in whatever state its process is.
    fn claim(&self, holds: &mut Holds, fault: u32) -> Option<Applied> {
        holds.down.insert(fault);
        None
    }

    async fn apply(&self, process: &mut LockedProcess<'_>) -> Applied {
        process.holds.wipe_count = process.wipe_count;
        match reboot(process).await {
            Ok((ran, detail)) => {
                // A frozen process did not survive the boot.
                process.holds.frozen.clear();
                if !ran && process.holds.down.len() == 1 {
                    process.record_no_process();
                }
                Applied::Observed(detail)
            }
            Err(why) => Applied::Failed(why),
        }
    }
}

/// Returns whether the system was running before, and the evidence.
async fn reboot(process: &LockedProcess<'_>) -> Result<(bool, String), String> {
    let node = process.node;
    let (Some(agent), Some(start)) = (node.transport.agent(), &process.capabilities.start) else {
        return Err("it cannot be rebooted".to_owned());
    };
    let describe = |error: TransportError| chain(&error);
    let before = boot(node).await.map_err(describe)?;
    let ran = start
        .is_running(node)
        .await
        .map_err(|error| chain(&error))?;
    agent.reboot().await.map_err(describe)?;
    let began = Instant::now();
    let after = loop {
        let last = match boot(node).await {
            Ok(after) if after != before => break after,
            Ok(_) => "it is still the same boot".to_owned(),
            Err(error) => chain(&error),
        };
        if began.elapsed() >= scaled(BOOT_LIMIT) {
            let limit_s = scaled(BOOT_LIMIT).as_secs();
            return Err(format!(
                "not back within {limit_s} s: {last}; --timeout-scale waits longer"
            ));
        }
        sleep(BOOT_PAUSE).await;
    };
    let runs = start
        .is_running(node)
        .await
        .map_err(|error| chain(&error))?;
    let system = match (ran, runs) {
        (true, false) => "the system that ran is gone",
        (false, false) => "the system did not run before",
        (_, true) => "the system runs again by itself",
    };
    Ok((
        ran,
        format!(
            "rebooted, back after {:.1} s: process 1 began at tick {} and now at {}, boot id {} and now {}; {system}",
            began.elapsed().as_secs_f64(),
            before.init_start_ticks,
            after.init_start_ticks,
            short(&before.id),
            short(&after.id)
        ),
    ))
}

/// Distinguishes one boot of a node from another.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Boot {
    /// The kernel's boot id, or a container's own if its manager provides one.
    id: String,
    /// The start time of process 1, in clock ticks.
    init_start_ticks: String,
}

async fn boot(node: &Node) -> Result<Boot, TransportError> {
    let path = Path::new("/proc/sys/kernel/random/boot_id");
    let id = node.transport.read_file(path, 0, BOOT_BYTES).await?;
    Ok(Boot {
        id: String::from_utf8_lossy(&id).trim().to_owned(),
        init_start_ticks: start_time(&stat(node, 1).await?).to_owned(),
    })
}

fn short(id: &str) -> &str {
    id.split('-').next().unwrap_or_default()
}

/// Refuses a node that may not boot, or that is the controller itself.
async fn check_node(node: Node) -> Result<(), PrepareError> {
    let refused = |detail: &str| {
        Err(PrepareError::NoReboot {
            node: node.name.to_string(),
            detail: detail.to_owned(),
        })
    };
    if node.transport.agent().is_none() {
        return refused("there is no agent on it");
    }
    let stdout = node
        .transport
        .exec(Exec::shell(CHECK_SCRIPT))
        .await?
        .stdout_text();
    let mut lines = stdout.lines().map(str::trim);
    let capabilities = lines
        .next()
        .and_then(|line| line.strip_prefix("CapEff:"))
        .and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok());
    let (id, namespace) = (lines.next(), lines.next());
    let own = std::fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap_or_default();
    if namespace == Some(FIRST_PID_NAMESPACE) && id == Some(own.trim()) {
        return refused("it is the machine that the harness runs on");
    }
    match capabilities {
        Some(mask) if mask & (1 << CAP_SYS_BOOT) != 0 => Ok(()),
        _ => refused(
            "its root lacks CAP_SYS_BOOT, which a privileged container or a machine of its own has",
        ),
    }
}
