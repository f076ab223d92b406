//! Checks, in parallel, whether the machines of provider `ssh` can be nodes.
//!
//! Contract:
//! - checks change nothing: scripts run over plain SSH, no agent is stored, nothing is marked;
//! - each machine has a deadline of its own, and one that does not answer holds up no other;
//! - a finding is one line with its remedy, and names every machine that it holds for.

mod looks;
mod ports;

use std::{
    path::PathBuf,
    sync::Arc,
    time::{Duration, Instant, SystemTime},
};

pub use self::looks::CLOCK_SERVICES;
use self::looks::Look;
use super::{Check, Status};
use crate::{
    access::Credential,
    host::at_once,
    marker::{MARKER, Marker},
    provider::{LabRecord, NodeRecord, SshSpec, ssh::IDENTITY},
    remedy,
    ssh::{keyfile, plain::PlainSession, sudo_remedy},
    transport::TransportError,
};

/// Timeout per machine for all checks except ports.
const LOOK_LIMIT: Duration = Duration::from_secs(20);
/// Extra time for a call to return after its deadline.
const GRACE: Duration = Duration::from_secs(2);
/// How far a machine's clock may be from this one's.
const CLOCK_LIMIT: Duration = Duration::from_secs(1);

/// A system's requirements on a machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SystemNeeds {
    /// Its name, as in `--system`.
    pub name: String,
    /// Its programs, by path or found through `PATH`.
    pub programs: Vec<String>,
    /// Installation instructions.
    pub install: String,
    /// TCP ports at which its members reach each other.
    pub ports: Vec<u16>,
    /// The folder that it writes to.
    pub folder: PathBuf,
}

/// The result of one check on one machine.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Finding {
    name: String,
    status: Status,
    detail: String,
    remedy: Option<String>,
}

impl Finding {
    fn pass(name: &str, detail: impl Into<String>) -> Self {
        Self {
            name: name.to_owned(),
            status: Status::Pass,
            detail: detail.into(),
            remedy: None,
        }
    }

    fn not_well(
        name: &str,
        status: Status,
        detail: impl Into<String>,
        remedy: impl Into<String>,
    ) -> Self {
        Self {
            name: name.to_owned(),
            status,
            detail: detail.into(),
            remedy: Some(remedy.into()),
        }
    }
}

/// A machine with an open SSH session.
struct Machine {
    node: NodeRecord,
    session: PlainSession,
    /// Unique per running machine.
    identity: String,
    /// Whether it is marked as a node of the lab that is up.
    is_ours: bool,
}

/// Checks every machine. Blocks until all have answered or timed out.
pub(super) fn all(spec: &SshSpec, needs: &SystemNeeds, lab: Option<&LabRecord>) -> Vec<Check> {
    let looks: Arc<[Look]> = looks::all(needs).into();
    let lab = lab.map(|lab| lab.id.clone());
    let looked = at_once(spec.nodes.clone(), LOOK_LIMIT + GRACE, {
        move |node| look_at(node, &looks, lab.as_deref())
    });
    let mut findings = Vec::new();
    let mut machines = Vec::new();
    for (node, looked) in spec.nodes.iter().zip(looked) {
        let name = node.name.to_string();
        findings.extend(over_a_node(node, &spec.nodes).map(|finding| (name.clone(), finding)));
        let (machine, seen) = looked.unwrap_or_else(|| (None, vec![silent()]));
        findings.extend(seen.into_iter().map(|finding| (name.clone(), finding)));
        machines.extend(machine);
    }
    findings.extend(listed_twice(&machines));
    findings.extend(ports::all(machines, needs));
    folded(findings)
}

/// Warns if the jump host is a node: a partition would cut the control connection.
fn over_a_node(node: &NodeRecord, nodes: &[NodeRecord]) -> Option<Finding> {
    let hop = &node.access.jump.as_ref()?.host;
    let is_it = |other: &&NodeRecord| {
        let names = [Some(&other.access.host), other.access.known_as.as_ref()];
        names.contains(&Some(hop)) || other.address.to_string() == *hop
    };
    let over = nodes.iter().find(is_it)?;
    Some(Finding::not_well(
        "jump",
        Status::Warn,
        format!(
            "is reached over {}, a node: a partition between them cuts the harness off too",
            over.name
        ),
        "use a jump host that is not a node",
    ))
}

fn silent() -> Finding {
    Finding::not_well(
        "ssh",
        Status::Fail,
        format!("no answer within {} s", LOOK_LIMIT.as_secs()),
        "check its load and that its name resolves, then try again",
    )
}

fn look_at(node: NodeRecord, looks: &[Look], lab: Option<&str>) -> (Option<Machine>, Vec<Finding>) {
    let deadline = Instant::now() + LOOK_LIMIT;
    let target = node.access.target(node.name.as_str());
    let mut findings = Vec::new();
    if let Credential::Key(file) = &node.access.credential
        && let Err(error) = keyfile::look(file)
    {
        let (detail, remedy) = remedy::split(&error);
        let remedy = remedy.unwrap_or_else(|| "name another by `key` in lab.yaml".to_owned());
        findings.push(Finding::not_well("key", Status::Fail, detail, remedy));
    }
    let session = match PlainSession::open(&target, deadline) {
        Ok(session) => session,
        Err(error) => {
            let refused = matches!(error, TransportError::Authentication { .. });
            // An unusable key was already reported.
            if !refused || findings.is_empty() {
                findings.push(of_way(&error));
            }
            return (None, findings);
        }
    };
    findings.push(Finding::pass("ssh", "login works"));
    match look_inside(&node, &session, looks, lab, deadline) {
        Ok((identity, is_ours, inside)) => {
            findings.extend(inside);
            let machine = Machine {
                node,
                session,
                identity,
                is_ours,
            };
            (Some(machine), findings)
        }
        Err(error) => {
            findings.push(of_way(&error));
            (None, findings)
        }
    }
}

fn look_inside(
    node: &NodeRecord,
    session: &PlainSession,
    looks: &[Look],
    lab: Option<&str>,
    deadline: Instant,
) -> Result<(String, bool, Vec<Finding>), TransportError> {
    let mut findings = Vec::new();
    let user = &node.access.user;
    let mut as_root = node.access.sudo;
    if as_root {
        let tried = session.run("true", true, deadline)?;
        if tried.code != 0 {
            as_root = false;
            let said = last_line(&tried.text);
            findings.push(Finding::not_well(
                "sudo",
                Status::Fail,
                format!("does not make {user} root: {said}"),
                sudo_remedy(user, said),
            ));
        }
    }
    let without_sudo = node.access.sudo && !as_root;
    let asked: Vec<(usize, &Look)> = looks
        .iter()
        .enumerate()
        .filter(|(_, look)| !(without_sudo && look.needs_root))
        .collect();
    let ran = session.run(&looks::script(&asked), as_root, deadline)?;
    findings.extend(looks::read(&asked, &ran.text));
    findings.extend(clock(session, deadline)?);
    let marker = session.run(&format!("cat {MARKER} 2>/dev/null"), as_root, deadline)?;
    let marker: Option<Marker> = serde_json::from_str(marker.text.trim()).ok();
    let is_ours = marker
        .as_ref()
        .is_some_and(|it| Some(it.lab.as_str()) == lab);
    if let Some(marker) = marker.filter(|_| !is_ours) {
        findings.push(Finding::not_well(
            "marker",
            Status::Fail,
            format!("belongs to lab {} as {}", marker.lab, marker.node),
            format!("harness lab down where that lab is in use; if it is in use nowhere, rm {MARKER} there"),
        ));
    }
    let identity = session.run(IDENTITY, as_root, deadline)?.text;
    Ok((identity, is_ours, findings))
}

/// How far its wall clock is from ours.
fn clock(session: &PlainSession, deadline: Instant) -> Result<Option<Finding>, TransportError> {
    let now = || {
        let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
        since.unwrap_or_default()
    };
    let before = now();
    let said = session.run("date +%s%N", false, deadline)?.text;
    let after = now();
    let Ok(its) = last_line(&said).parse::<u64>().map(Duration::from_nanos) else {
        return Ok(None);
    };
    let (off, how) = match (its.checked_sub(after), before.checked_sub(its)) {
        (Some(ahead), _) => (ahead, "ahead of"),
        (_, Some(behind)) => (behind, "behind"),
        _ => (Duration::ZERO, "as"),
    };
    Ok(Some(if off > CLOCK_LIMIT {
        Finding::not_well(
            "clock",
            Status::Warn,
            format!("is {:.0} s {how} this machine's", off.as_secs_f64()),
            "timedatectl set-ntp true there, and here if this one is wrong",
        )
    } else {
        Finding::pass("clock", "matches this machine's")
    }))
}

fn last_line(text: &str) -> &str {
    text.lines()
        .map(str::trim)
        .rfind(|line| !line.is_empty())
        .unwrap_or("no output")
}

/// Converts a connection or login error into a finding.
fn of_way(error: &TransportError) -> Finding {
    let (name, usual) = match error {
        TransportError::HostKey { .. } => ("host key", "name the right one in lab.yaml"),
        TransportError::Authentication { .. } => {
            ("login", "name another `key` or `user` in lab.yaml")
        }
        _ => (
            "ssh",
            "check that it is on, that sshd answers there, and that `host` or `address`, `port` and `jump` in lab.yaml are right",
        ),
    };
    // Omit the node's name: it is printed before every finding.
    let (_, remedy) = remedy::split(error);
    let detail = match error {
        TransportError::Unreachable {
            address, source, ..
        } => format!("{address}: {source}"),
        TransportError::HostKey { detail, .. } => remedy::split_text(detail).0,
        TransportError::Authentication { user, detail, .. } => {
            format!("{user}: {}", remedy::split_text(detail).0)
        }
        other => remedy::split(other).0,
    };
    let remedy = remedy.unwrap_or_else(|| usual.to_owned());
    Finding::not_well(name, Status::Fail, detail, remedy)
}

/// Machines that are one and the same.
fn listed_twice(machines: &[Machine]) -> Vec<(String, Finding)> {
    let mut findings = Vec::new();
    for (later, second) in machines.iter().enumerate() {
        let same = |first: &&Machine| first.identity == second.identity;
        if let Some(first) = machines[..later].iter().find(same) {
            let finding = Finding::not_well(
                "machine",
                Status::Fail,
                format!("is the same machine as {}", first.node.name),
                "list each machine once in lab.yaml",
            );
            findings.push((second.node.name.to_string(), finding));
        }
    }
    findings
}

/// Merges equal findings into one check that lists their machines.
fn folded(findings: Vec<(String, Finding)>) -> Vec<Check> {
    let mut checks: Vec<(Finding, Vec<String>)> = Vec::new();
    for (node, finding) in findings {
        match checks.iter_mut().find(|(known, _)| *known == finding) {
            Some((_, nodes)) => nodes.push(node),
            None => checks.push((finding, vec![node])),
        }
    }
    let check = |(finding, nodes): (Finding, Vec<String>)| Check {
        name: finding.name,
        status: finding.status,
        detail: finding.detail,
        mend: finding.remedy,
        nodes,
    };
    checks.into_iter().map(check).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_that_others_are_reached_over_is_told() {
        let text = "provider: ssh\ndefaults: {agent: true, known_hosts: k}\nnodes:\n- {name: n1, address: 192.0.2.1}\n\
            - {name: n2, address: 192.0.2.2, jump: ops@192.0.2.1}\n- {name: n3, address: 192.0.2.3, jump: 192.0.2.9}\n";
        let spec = crate::inventory::parse(std::path::Path::new("lab.yaml"), text).unwrap();
        let crate::provider::LabSpec::Ssh(spec) = spec else {
            panic!("machines")
        };
        let told: Vec<bool> = spec
            .nodes
            .iter()
            .map(|node| over_a_node(node, &spec.nodes).is_some())
            .collect();
        assert_eq!(told, [false, true, false]);
    }

    #[test]
    fn equal_findings_are_one_line_that_names_the_machines() {
        let lacks = |what: &str| Finding::not_well(what, Status::Fail, "not there", "install it");
        let one = |node: &str, finding| (node.to_owned(), finding);
        let checks = folded(vec![
            one("n1", lacks("nft")),
            one("n1", lacks("ip")),
            one("n2", lacks("nft")),
        ]);
        let seen: Vec<(&str, String)> = checks
            .iter()
            .map(|check| (check.name.as_str(), check.nodes.join(" ")))
            .collect();
        assert_eq!(seen, [("nft", "n1 n2".to_owned()), ("ip", "n1".to_owned())]);
    }
}
