//! Checks, in parallel, whether the machines of provider `ssh` can be nodes.
//!
//! Contract:
//! - checks change nothing: scripts run over plain SSH, no agent is stored, nothing is marked;
//! - each machine has a deadline of its own, and one that does not answer holds up no other;
//! - a finding is one line with its remedy, and names every machine that it holds for.

mod ports;
mod shell_checks;

use std::{
    path::PathBuf,
    sync::Arc,
    time::{Duration, Instant, SystemTime},
};

pub use self::shell_checks::CLOCK_SERVICES;
use self::shell_checks::ShellCheck;
use super::{Check, CheckStatus};
use crate::{
    TransportError,
    access::Credential,
    host::in_parallel,
    marker::{MARKER, Marker},
    patience::{self, scaled},
    provider::{LabRecord, NodeRecord, SshSpec, ssh::IDENTITY},
    remedy,
    ssh::{keyfile, plain::PlainSession, sudo_remedy},
};

/// Timeout per machine for all checks except ports.
const CHECK_TIMEOUT: Duration = Duration::from_secs(20);
/// Extra time for a call to return after its deadline.
const GRACE: Duration = Duration::from_secs(2);
/// How far a machine's clock may be from this one's.
const CLOCK_LIMIT: Duration = Duration::from_secs(1);

/// A system's requirements on a machine.
#[derive(Clone, Debug)]
pub struct SystemNeeds {
    /// Its name, as in `--system`.
    pub name: String,
    /// Its programs, by path or found through `PATH`.
    pub programs: Vec<String>,
    /// Installation instructions.
    pub install: String,
    pub version: Option<VersionCheck>,
    /// TCP ports at which its members reach each other.
    pub ports: Vec<u16>,
    /// The folder that it writes to.
    pub folder: PathBuf,
}

/// How to find the generation of a system whose releases store membership in different ways.
#[derive(Clone, Debug)]
pub struct VersionCheck {
    /// A shell command that prints the version.
    pub command: String,
    /// Describes the generation of a version; `None` if it is not known.
    pub generation: fn(&str) -> Option<&'static str>,
}

impl VersionCheck {
    /// The generation of a version as users see it.
    pub fn describe(&self, version: &str) -> &'static str {
        (self.generation)(version).unwrap_or("unknown")
    }
}

/// A machine with an open SSH session.
struct ConnectedMachine {
    node: NodeRecord,
    session: PlainSession,
    /// Unique per running machine.
    identity: String,
    /// Whether it is marked as a node of the lab that is up.
    is_ours: bool,
}

/// Checks every machine. Blocks until all have answered or timed out.
pub(super) fn all(spec: &SshSpec, needs: &SystemNeeds, lab: Option<&LabRecord>) -> Vec<Check> {
    let checks: Arc<[ShellCheck]> = shell_checks::all(needs).into();
    patience::note_slowness(lab.and_then(|lab| lab.slowness).unwrap_or(1));
    let lab = lab.map(|lab| lab.id.clone());
    let checked = in_parallel(spec.nodes.clone(), scaled(CHECK_TIMEOUT) + GRACE, {
        move |node| check_machine(node, &checks, lab.as_deref())
    });
    let mut findings = Vec::new();
    let mut machines = Vec::new();
    for (node, checked) in spec.nodes.iter().zip(checked) {
        let name = node.name.to_string();
        findings.extend(check_jump_host(node, &spec.nodes).map(|finding| (name.clone(), finding)));
        let (machine, seen) = checked.unwrap_or_else(|| (None, vec![silent()]));
        findings.extend(seen.into_iter().map(|finding| (name.clone(), finding)));
        machines.extend(machine);
    }
    findings.extend(listed_twice(&machines));
    findings.extend(ports::all(machines, needs));
    merge_findings(findings)
}

/// The generation on the nodes of a lab that the harness made. Nodes that lack the system or do not answer are
/// left out: a run installs what it needs.
pub(super) fn versions(lab: &LabRecord, needs: &SystemNeeds) -> Vec<Check> {
    let Some(check) = shell_checks::version(needs) else {
        return Vec::new();
    };
    let found = in_parallel(
        lab.nodes.clone(),
        scaled(CHECK_TIMEOUT) + GRACE,
        move |node| {
            let deadline = Instant::now() + scaled(CHECK_TIMEOUT);
            let target = node.access.target(node.name.as_str());
            let session = PlainSession::open(&target, deadline).ok()?;
            let asked = [(0, &check)];
            let ran = session.run(&shell_checks::script(&asked), false, deadline);
            let finding = shell_checks::read(&asked, &ran.ok()?.text).pop()?;
            Some((node.name.to_string(), finding))
        },
    );
    merge_findings(found.into_iter().flatten().flatten().collect())
}

/// Warns if the jump host is a node: a partition would cut the control connection.
fn check_jump_host(node: &NodeRecord, nodes: &[NodeRecord]) -> Option<Check> {
    let hop = &node.access.jump.as_ref()?.host;
    let is_it = |other: &&NodeRecord| {
        let names = [Some(&other.access.host), other.access.known_as.as_ref()];
        names.contains(&Some(hop)) || other.address.to_string() == *hop
    };
    let over = nodes.iter().find(is_it)?;
    Some(Check::warn(
        "jump",
        format!(
            "is reached over {}, a node: a partition between them cuts the harness off too",
            over.name
        ),
        "use a jump host that is not a node",
    ))
}

fn silent() -> Check {
    Check::fail(
        "ssh",
        format!("no answer within {} s", scaled(CHECK_TIMEOUT).as_secs()),
        "check its load and that its name resolves, then try again with --timeout-scale 4",
    )
}

fn check_machine(
    node: NodeRecord,
    checks: &[ShellCheck],
    lab: Option<&str>,
) -> (Option<ConnectedMachine>, Vec<Check>) {
    let deadline = Instant::now() + scaled(CHECK_TIMEOUT);
    let target = node.access.target(node.name.as_str());
    let mut findings = Vec::new();
    if let Credential::Key(file) = &node.access.credential
        && let Err(error) = keyfile::inspect(file)
    {
        let (detail, remedy) = remedy::split(&error);
        let remedy = remedy.unwrap_or_else(|| "name another by `key` in lab.yaml".to_owned());
        findings.push(Check::fail("key", detail, remedy));
    }
    let session = match PlainSession::open(&target, deadline) {
        Ok(session) => session,
        Err(error) => {
            let refused = matches!(error, TransportError::Authentication { .. });
            // An unusable key was already reported.
            if !refused || findings.is_empty() {
                findings.push(connection_finding(&error));
            }
            return (None, findings);
        }
    };
    findings.push(Check::pass("ssh", "login works"));
    match run_checks(&node, &session, checks, lab, deadline) {
        Ok((identity, is_ours, inside)) => {
            findings.extend(inside);
            let machine = ConnectedMachine {
                node,
                session,
                identity,
                is_ours,
            };
            (Some(machine), findings)
        }
        Err(error) => {
            findings.push(connection_finding(&error));
            (None, findings)
        }
    }
}

fn run_checks(
    node: &NodeRecord,
    session: &PlainSession,
    checks: &[ShellCheck],
    lab: Option<&str>,
    deadline: Instant,
) -> Result<(String, bool, Vec<Check>), TransportError> {
    let mut findings = Vec::new();
    let user = &node.access.user;
    let mut as_root = node.access.sudo;
    if as_root {
        let tried = session.run("true", true, deadline)?;
        if tried.code != 0 {
            as_root = false;
            let output = last_line(&tried.text);
            findings.push(Check::fail(
                "sudo",
                format!("does not make {user} root: {output}"),
                sudo_remedy(user, output),
            ));
        }
    }
    let without_sudo = node.access.sudo && !as_root;
    let asked: Vec<(usize, &ShellCheck)> = checks
        .iter()
        .enumerate()
        .filter(|(_, check)| !(without_sudo && check.needs_root))
        .collect();
    let ran = session.run(&shell_checks::script(&asked), as_root, deadline)?;
    findings.extend(shell_checks::read(&asked, &ran.text));
    findings.extend(clock(session, deadline)?);
    let marker = session.run(&format!("cat {MARKER} 2>/dev/null"), as_root, deadline)?;
    let marker: Option<Marker> = serde_json::from_str(marker.text.trim()).ok();
    let is_ours = marker
        .as_ref()
        .is_some_and(|it| Some(it.lab.as_str()) == lab);
    if let Some(marker) = marker.filter(|_| !is_ours) {
        findings.push(Check::fail("marker",
            format!("belongs to lab {} as {}", marker.lab, marker.node),
            format!("harness lab down where that lab is in use; if it is in use nowhere, rm {MARKER} there"),
        ));
    }
    let identity = session.run(IDENTITY, as_root, deadline)?.text;
    Ok((identity, is_ours, findings))
}

/// How far its wall clock is from ours.
fn clock(session: &PlainSession, deadline: Instant) -> Result<Option<Check>, TransportError> {
    let now = || {
        let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
        since.unwrap_or_default()
    };
    let before = now();
    let output = session.run("date +%s%N", false, deadline)?.text;
    let after = now();
    let Ok(its) = last_line(&output).parse::<u64>().map(Duration::from_nanos) else {
        return Ok(None);
    };
    let (off, how) = match (its.checked_sub(after), before.checked_sub(its)) {
        (Some(ahead), _) => (ahead, "ahead of"),
        (_, Some(behind)) => (behind, "behind"),
        _ => (Duration::ZERO, "as"),
    };
    Ok(Some(if off > CLOCK_LIMIT {
        Check::warn(
            "clock",
            format!("is {:.0} s {how} this machine's", off.as_secs_f64()),
            "timedatectl set-ntp true there, and here if this one is wrong",
        )
    } else {
        Check::pass("clock", "matches this machine's")
    }))
}

fn last_line(text: &str) -> &str {
    text.lines()
        .map(str::trim)
        .rfind(|line| !line.is_empty())
        .unwrap_or("no output")
}

/// Converts a connection or login error into a finding.
fn connection_finding(error: &TransportError) -> Check {
    let (name, usual) = match error {
        TransportError::HostKey { .. } => ("host key", "name the right one in lab.yaml"),
        TransportError::Authentication { .. } => {
            ("login", "name another `key` or `user` in lab.yaml")
        }
        _ => (
            "ssh",
            "check that it is on, that sshd answers there, and that `host` or `address`, `port` and `jump` in lab.yaml are right; a slow machine needs --timeout-scale 4 or more",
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
    Check::fail(name, detail, remedy)
}

/// Machines that are one and the same.
fn listed_twice(machines: &[ConnectedMachine]) -> Vec<(String, Check)> {
    let mut findings = Vec::new();
    for (later, second) in machines.iter().enumerate() {
        let same = |first: &&ConnectedMachine| first.identity == second.identity;
        if let Some(first) = machines[..later].iter().find(same) {
            let finding = Check::fail(
                "machine",
                format!("is the same machine as {}", first.node.name),
                "list each machine once in lab.yaml",
            );
            findings.push((second.node.name.to_string(), finding));
        }
    }
    findings
}

/// Merges equal findings into one check that lists their machines.
fn merge_findings(findings: Vec<(String, Check)>) -> Vec<Check> {
    let mut checks: Vec<(Check, Vec<String>)> = Vec::new();
    for (node, finding) in findings {
        match checks.iter_mut().find(|(known, _)| *known == finding) {
            Some((_, nodes)) => nodes.push(node),
            None => checks.push((finding, vec![node])),
        }
    }
    let check = |(finding, nodes): (Check, Vec<String>)| Check { nodes, ..finding };
    checks.into_iter().map(check).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_as_jump_host_warns() {
        let text = "provider: ssh\ndefaults: {agent: true, known_hosts: k}\nnodes:\n- {name: n1, address: 192.0.2.1}\n\
            - {name: n2, address: 192.0.2.2, jump: ops@192.0.2.1}\n- {name: n3, address: 192.0.2.3, jump: 192.0.2.9}\n";
        let spec = crate::inventory::parse(std::path::Path::new("lab.yaml"), text).unwrap();
        let crate::provider::LabSpec::Ssh(spec) = spec else {
            panic!("machines")
        };
        let warned: Vec<bool> = spec
            .nodes
            .iter()
            .map(|node| check_jump_host(node, &spec.nodes).is_some())
            .collect();
        assert_eq!(warned, [false, true, false]);
    }

    #[test]
    fn equal_findings_are_one_line_that_names_the_machines() {
        let lacks = |what: &str| Check::fail(what, "not there", "install it");
        let one = |node: &str, finding| (node.to_owned(), finding);
        let checks = merge_findings(vec![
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
