//! Tours of the library's interface: fixed series of requests, each with the answer that a correct daemon gives.
//!
//! Joins and removals need little of that interface, and products use all of it. `list.yaml` has the tours.

mod step;

use std::{
    collections::BTreeMap,
    net::SocketAddr,
    sync::{LazyLock, atomic::Ordering},
    time::Duration,
};

use harness_capabilities::{ChangeError, Leader};
use harness_core::event::{OpError, WRONG_ANSWER};
use harness_lab::{Exec, Node, patience::scaled};
use hyper::Method;
use serde::Deserialize;
use tokio::time::{Instant, sleep};

use self::step::{Action, Answer, Caller, MajorVersion, Nodes, Step, filled};
use super::{Microcluster, PROCESS, SQL_PATHS, TOKEN_PATHS, options::PROGRAM};
use crate::{
    client::op_error,
    procedures::own,
    systems::{
        certificate::KeyPair,
        from_file::{
            self,
            template::{self, Variables},
        },
        procedures::unreadable,
        rest_daemon::{
            POLL_INTERVAL, Product,
            https::{HttpsRequest, Identity},
            rest::RestError,
        },
    },
};

/// The names of the tours that are procedures begin with this.
const PREFIX: &str = "tour-";
const ANSWER_LIMIT: Duration = Duration::from_secs(20);
/// Such a check starts several daemons, and limits each of its own waits.
const ASIDE_LIMIT: Duration = Duration::from_secs(60);
const CERTIFICATE_LIFETIME: Duration = Duration::from_secs(365 * 24 * 3600);

/// Runs `cluster edit` on a copy of the state folder, with the members as the script `$1` of `sed` changes them.
/// Without a network, the command finds no member that runs. The daemon may rename or delete a file meanwhile.
const EDIT_COPY: &str = r#"copy=$(mktemp -d) && trap 'rm -rf "$copy"' EXIT
cp -a {state}/. "$copy" 2>/dev/null; rm -f "$copy/control.socket"
microd --state-dir="$copy" cluster show | sed "$1" | unshare --net microd --state-dir="$copy" cluster edit"#;

/// Runs the check `$1`.
const ASIDE: &str = concat!(
    include_str!("aside_checks.sh"),
    include_str!("aside.sh"),
    "run_check \"$1\""
);

static TOURS: LazyLock<BTreeMap<String, Tour>> = LazyLock::new(|| {
    serde_yaml::from_str(include_str!("list.yaml")).expect("a test reads the built-in tours")
});

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Tour {
    summary: String,
    steps: Vec<Step>,
}

impl Tour {
    /// For a node that is in no cluster.
    pub(super) fn of_outsider() -> &'static Self {
        &TOURS["outsider"]
    }

    /// For a member that waits for the upgrade of the others.
    pub(super) fn of_waiting_member() -> &'static Self {
        &TOURS["waiting"]
    }

    pub(super) fn of_procedure(name: &str) -> Option<&'static Self> {
        TOURS.get(name).filter(|_| name.starts_with(PREFIX))
    }
}

pub(super) fn register_procedures() {
    for (name, tour) in TOURS.iter().filter(|(name, _)| name.starts_with(PREFIX)) {
        own::register_for_survey(name, &tour.summary);
    }
}

/// One time that a tour is made.
struct Visit<'a> {
    cluster: &'a Microcluster,
    own: &'a Node,
    /// The member that calls `own` over HTTPS, and that steps name as the other one.
    other: &'a Node,
    members: &'a [Node],
    stranger: KeyPair,
    version: MajorVersion,
}

impl Microcluster {
    /// Makes the steps, up to the first that gets another answer. Returns the evidence.
    pub(super) async fn make_tour(
        &self,
        tour: &Tour,
        own: &Node,
        members: &[Node],
    ) -> Result<String, ChangeError> {
        let other = members.iter().find(|member| member.name != own.name);
        let visit = Visit {
            cluster: self,
            own,
            other: other.ok_or_else(own::needs_other_member)?,
            members,
            stranger: KeyPair::new(CERTIFICATE_LIFETIME).map_err(unreadable)?,
            version: match self.options.serves_v3.load(Ordering::Relaxed) {
                true => MajorVersion::V3,
                false => MajorVersion::V2,
            },
        };
        let mut count = 0;
        let steps = tour.steps.iter();
        for step in steps.filter(|step| step.only.is_none_or(|only| only == visit.version)) {
            for node in visit.nodes(step.on).await? {
                let made = visit.make_within_time(step, &node).await;
                made.map_err(ChangeError::Indeterminate)?;
                count += 1;
            }
        }
        Ok(format!("{count} requests got the expected answers"))
    }
}

impl Visit<'_> {
    async fn nodes(&self, nodes: Nodes) -> Result<Vec<Node>, ChangeError> {
        Ok(match nodes {
            Nodes::Own => vec![self.own.clone()],
            Nodes::Other => vec![self.other.clone()],
            Nodes::Each => self.members.to_vec(),
            Nodes::Leader => {
                let leader = self.cluster.leader(self.members).await;
                vec![leader.ok_or_else(|| unreadable("no leader is known"))?]
            }
        })
    }

    fn other_than(&self, node: &Node) -> &Node {
        match node.name == self.own.name {
            true => self.other,
            false => self.own,
        }
    }

    fn values(&self, node: &Node) -> Variables {
        let (options, other) = (&self.cluster.options, self.other_than(node));
        let address = self.cluster.address(node);
        let host = address.rsplit_once(':').unwrap_or_default().0.to_owned();
        let of_version = |[v2, v3]: [&str; 2]| match self.version {
            MajorVersion::V2 => v2.to_owned(),
            MajorVersion::V3 => v3.to_owned(),
        };
        let values = [
            ("name", options.member_name(node.name.as_str())),
            ("address", address),
            ("ip", host),
            ("other-name", options.member_name(other.name.as_str())),
            ("other-address", self.cluster.address(other)),
            ("state", options.state_folder().display().to_string()),
            ("log", PROCESS.log_file().display().to_string()),
            ("sql", of_version(SQL_PATHS)),
            ("tokens", of_version(TOKEN_PATHS)),
            ("certificate", self.stranger.certificate.clone()),
            ("key", self.stranger.key.clone()),
        ];
        values.map(|(name, value)| (name.to_owned(), value)).into()
    }

    async fn make_within_time(&self, step: &Step, node: &Node) -> Result<(), OpError> {
        let until = Instant::now() + scaled(step.within);
        loop {
            match self.make(step, node).await {
                Err(_) if Instant::now() < until => sleep(POLL_INTERVAL).await,
                made => return made,
            }
        }
    }

    async fn make(&self, step: &Step, node: &Node) -> Result<(), OpError> {
        let values = self.values(node);
        let place = format!("{} on {}", step.describe(&values), node.name);
        let answer = match &step.action {
            Action::Ask(request) => self.ask(step, request, node, &values).await,
            Action::Run(command) => {
                run(
                    node,
                    Exec::shell(template::shell(command, &values)),
                    ANSWER_LIMIT,
                )
                .await
            }
            Action::Edit(script) => {
                let command = template::shell(EDIT_COPY, &values);
                run(
                    node,
                    Exec::new(["/bin/sh", "-c", &command, "sh", script]),
                    ANSWER_LIMIT,
                )
                .await
            }
            Action::Aside(check) => {
                let exec = Exec::new(["unshare", "--net", "bash", "-c", ASIDE, "bash", check]);
                run(node, exec, ASIDE_LIMIT).await
            }
        };
        let answer =
            answer.map_err(|error| op_error(&error.kind, format!("{place}: {}", error.message)))?;
        let compared = step.compare(&answer, &values);
        compared.map_err(|difference| op_error(WRONG_ANSWER, format!("{place} got {difference}")))
    }

    async fn ask(
        &self,
        step: &Step,
        request: &str,
        node: &Node,
        values: &Variables,
    ) -> Result<Answer, OpError> {
        let (method, path) = request.split_once(' ').unwrap_or_default();
        let method = Method::try_from(method).unwrap_or_default();
        let (path, timeout) = (template::fill(path, values), scaled(ANSWER_LIMIT));
        let body = step.body.as_ref().map(|body| filled(body, values));
        let (cluster, body) = (self.cluster, body.as_ref());
        let answer = match step.caller {
            None => cluster.rest(node, &method, &path, body, timeout).await,
            Some(caller) => {
                let port = step.port.unwrap_or(cluster.options.port());
                let request = HttpsRequest {
                    from: self.other_than(node),
                    identity: match caller {
                        Caller::Member => Identity::OfNode,
                        Caller::Stranger => Identity::Other(&self.stranger),
                    },
                    to: node,
                    address: SocketAddr::new(node.member_address(), port),
                    presents: step.presents.as_deref().unwrap_or("cluster.crt"),
                    method: &method,
                    path: &path,
                    body,
                };
                cluster.https(request, timeout).await
            }
        };
        match answer {
            Ok(content) => Ok(Answer::Success(content)),
            Err(RestError::Answer { code, message }) => Ok(Answer::Refusal(code, message.into())),
            Err(error) if error.is_no_listener() => Ok(Answer::NoListener),
            Err(error) => Err(error.to_op_error()),
        }
    }
}

async fn run(node: &Node, exec: Exec, limit: Duration) -> Result<Answer, OpError> {
    let answer = from_file::answer(PROGRAM, node, exec.timeout(scaled(limit))).await?;
    Ok(match u16::try_from(answer.code) {
        Ok(0) => Answer::Success(answer.stdout.into()),
        code => Answer::Refusal(code.unwrap_or(u16::MAX), answer.all.into()),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_step_has_only_fields_that_are_read() {
        for (name, tour) in TOURS.iter() {
            for step in &tour.steps {
                assert!(step.unknown.is_empty(), "{name}: {step:?}");
            }
        }
    }

    #[test]
    fn each_check_aside_is_a_step_of_one_tour() {
        let lines = include_str!("aside_checks.sh").lines();
        let mut defined = Vec::from_iter(lines.filter_map(|line| line.strip_suffix("() {")));
        let steps = TOURS.values().flat_map(|tour| &tour.steps);
        let mut named = Vec::from_iter(steps.filter_map(|step| match &step.action {
            Action::Aside(check) => Some(check.as_str()),
            _ => None,
        }));
        defined.sort_unstable();
        named.sort_unstable();
        assert_eq!(defined, named);
    }
}
