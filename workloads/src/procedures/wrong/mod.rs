//! `wrong-request`: sends one request that the product must refuse, and records the state before and after it.
//!
//! The checker `wrong-requests` judges that record, so the operation is `ok` whatever the product did. The request is
//! sent only to a member that has just accepted a write: a cluster that serves nothing refuses everything.

mod state;

use std::{collections::BTreeMap, time::Duration};

use harness_core::{
    membership::{
        procedure::{EVIDENCE, ProcedureValue},
        wrong::{Answer, WRONG_REQUEST, WrongRecord},
    },
    sync::Lock,
};
use harness_lab::{Node, patience::scaled};
use serde::{Deserialize, Serialize};
use serde_json::json;
use tokio::time::Instant;

use super::{
    ProcedureDescriptor, ProcedureResult, Work, steps_of,
    work::{cut_short, needed, not_allowed},
};
pub use crate::systems::wrong::{Needs, WrongRequest};
use crate::{
    client::Completion,
    membership::{client::parsed, group::TrackedStatus},
    systems::{
        System,
        wrong::{NotSent, Parties, Support, WrongRequests},
    },
};

/// The time for an answer. A healthy product refuses within a second or two.
const ANSWER_LIMIT: Duration = Duration::from_secs(20);
/// The time for a write before and after the request. It covers an election.
const SERVING_LIMIT: Duration = Duration::from_secs(15);
/// The time for a write after a restart.
const RESTART_LIMIT: Duration = Duration::from_secs(40);

pub static PROCEDURE: ProcedureDescriptor = ProcedureDescriptor {
    lacks: |system| {
        let why = "it names no request that it must refuse";
        offered(system).is_empty().then(|| why.to_owned())
    },
    plan: |turn| {
        let outsiders = turn.nodes.iter().filter(|it| !turn.members.contains(it));
        Some(ProcedureValue {
            others: outsiders.cloned().collect(),
            ..ProcedureValue::of(turn.member)
        })
    },
    ..ProcedureDescriptor::new(
        WRONG_REQUEST,
        "sends a request that must be refused, and must change nothing",
        |work| Box::pin(perform(work)),
    )
};

/// A request that a system has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Offer {
    pub request: WrongRequest,
    pub name: &'static str,
    pub needs: Needs,
    /// Whether an unchanged release is known to accept it, or to change something.
    pub may_damage: bool,
}

/// The wrong requests of a system, in the order of [`WrongRequest::ALL`].
pub fn offered(system: &dyn System) -> Vec<Offer> {
    let procedures = steps_of(system);
    let offer = |&request: &WrongRequest| {
        let support = procedures.wrong_requests()?.support(request);
        (support != Support::Lacks).then_some(Offer {
            request,
            name: request.name(),
            needs: request.needs(),
            may_damage: support == Support::MayDamage,
        })
    };
    WrongRequest::ALL.iter().filter_map(offer).collect()
}

/// What the value of an invocation has besides its [`ProcedureValue`], whose `others` are the nodes that may serve as
/// the outsider.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Choice {
    /// Without it, the operation sends the harmless request that was sent least often. It then also restarts the
    /// member, if that request reaches the member's own files.
    pub request: Option<String>,
    /// Whether the member is killed and started afterwards.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub restart: bool,
}

impl Choice {
    pub fn of(request: WrongRequest, restart: bool) -> Self {
        Self {
            request: Some(request.name().to_owned()),
            restart,
        }
    }
}

/// How often the load has chosen each request.
#[derive(Default)]
struct Turns(BTreeMap<WrongRequest, usize>);

/// The certain members, as they are when an operation begins.
struct Members {
    running: Vec<Node>,
    down: Vec<Node>,
}

impl Members {
    async fn now(work: &Work<'_>) -> Self {
        let mut all = work.members();
        all.sort_by(|a, b| a.name.as_str().cmp(b.name.as_str()));
        let (mut running, mut down) = (Vec::new(), Vec::new());
        for node in all {
            match work.is_running(&node).await {
                Ok(true) => running.push(node),
                Ok(false) | Err(_) => down.push(node),
            }
        }
        Self { running, down }
    }
}

fn names<'a>(nodes: impl IntoIterator<Item = &'a Node>) -> Vec<String> {
    nodes.into_iter().map(|it| it.name.to_string()).collect()
}

fn message(completion: Completion) -> String {
    match completion {
        Completion::Ok(value) => value.to_string(),
        Completion::Fail(error) | Completion::Info(error) => error.message,
    }
}

/// The nodes for a request, or why the cluster does not have them now.
fn parties(work: &Work<'_>, request: WrongRequest, members: &Members) -> Result<Parties, NotSent> {
    let (member, group) = (&work.nodes[0], &work.shared.group);
    let invitation = |node: &Node| group.last_invitation(node.name.as_str());
    let mut outsiders = Vec::from_iter(&work.nodes[1..]);
    outsiders.retain(|node| work.status(node) == TrackedStatus::Out);
    let former = outsiders.iter().find(|node| invitation(node).is_some());
    // The final probes look at what a removed node has kept, so a node that never joined is wiped by preference.
    let fresh = outsiders.iter().rfind(|node| invitation(node).is_none());
    let outsider = match request.needs() {
        Needs::FormerMember => former,
        _ => fresh.or(former),
    };
    let other_member = members.running.iter().find(|it| it.name != member.name);
    let parties = Parties {
        member: member.clone(),
        other_member: other_member.cloned(),
        outsider: outsider.map(|node| (*node).clone()),
        used_token: outsider.and_then(|node| invitation(node)?.token),
        limit: scaled(ANSWER_LIMIT),
    };
    let unfit = |why: &str| Err(NotSent(why.to_owned()));
    match request.needs() {
        Needs::Outsider => parties.outsider().map(drop),
        Needs::OtherMember => parties.other_member().map(drop),
        Needs::FormerMember if former.is_none() => unfit("no node has joined and been removed"),
        Needs::OnlyMember if group.members().len() > 1 => unfit("there are other members"),
        _ => Ok(()),
    }?;
    Ok(parties)
}

/// The request to send, and whether a restart follows it.
fn choose(work: &Work<'_>, members: &Members) -> Result<(WrongRequest, bool), Completion> {
    let choice: Choice = parsed(work.input)?;
    let mut offers = offered(work.system);
    if let Some(name) = &choice.request {
        let offer = offers.iter().find(|offer| offer.name == name);
        let offer = offer.ok_or_else(|| not_allowed(format!("the system offers no {name}")))?;
        return Ok((offer.request, choice.restart));
    }
    offers.retain(|offer| !offer.may_damage && parties(work, offer.request, members).is_ok());
    let turns = work.state::<Turns>();
    let mut turns = turns.locked();
    let requests = offers.iter().map(|offer| offer.request);
    let request = requests
        .min_by_key(|request| turns.0.get(request).copied())
        .ok_or_else(|| not_allowed("no wrong request fits the cluster as it is"))?;
    *turns.0.entry(request).or_default() += 1;
    Ok((request, request.reaches_own_files()))
}

async fn perform(work: &Work<'_>) -> ProcedureResult {
    let member = work.require_member()?;
    let system = work.procedures.wrong_requests();
    let system = system.ok_or_else(|| not_allowed("the system has no wrong requests"))?;
    let members = Members::now(work).await;
    let (request, wants_restart) = choose(work, &members)?;
    let not_sent = |NotSent(why)| not_allowed(format!("{} was not sent: {why}", request.name()));
    let parties = parties(work, request, &members).map_err(not_sent)?;
    prepare(work, request, &parties).await.map_err(not_sent)?;

    let files = system.own_files(member);
    let read_state = || state::read(work, &members.running, files.as_ref());
    let before = read_state().await;
    let answer = send(work, system, request, &parties).await;
    let (mut not_serving, mut not_restarted) = (None, None);
    if request.stops_member() {
        not_restarted = start(work).await.err();
    } else {
        not_serving = serve(work, SERVING_LIMIT).await.err();
    }
    let answer = answer.map_err(not_sent)?;
    let after = read_state().await;
    let restarts_now = wants_restart && !request.stops_member() && not_serving.is_none();
    if restarts_now {
        kill(work).await?;
        not_restarted = start(work).await.err();
    }

    let evidence = format!("{}: {}", request.name(), answer.text());
    let mut result = json!(WrongRecord {
        member: member.name.to_string(),
        request: request.name().to_owned(),
        description: request.description().to_owned(),
        answer,
        members: names(members.running.iter().chain(&members.down)),
        down: names(&members.down),
        before,
        after,
        not_serving,
        restart: restarts_now || request.stops_member(),
        not_restarted,
    });
    result[EVIDENCE] = evidence.into();
    Ok(result)
}

/// Makes sure that the member serves, and that an outsider which is to join can do so.
async fn prepare(work: &Work<'_>, request: WrongRequest, parties: &Parties) -> Result<(), NotSent> {
    serve(work, SERVING_LIMIT).await.map_err(NotSent)?;
    if request.goes_to_outsider() {
        let (outsider, group) = (parties.outsider()?, &work.shared.group);
        if !group.is_ready(outsider.name.as_str()) {
            let readied = work.shared.stand_by(outsider).await;
            readied.map_err(|completion| NotSent(message(completion)))?;
        }
        // Even a refused join may leave files on the joiner.
        group.set_unready(outsider.name.as_str());
    }
    Ok(())
}

async fn send(
    work: &Work<'_>,
    system: &dyn WrongRequests,
    request: WrongRequest,
    parties: &Parties,
) -> Result<Answer, NotSent> {
    if request.stops_member() {
        kill(work).await.map_err(|error| NotSent(message(error)))?;
    }
    system.send(request, parties).await
}

/// Waits until the member accepts a write.
async fn serve(work: &Work<'_>, limit: Duration) -> Result<(), String> {
    let until = Instant::now() + scaled(limit);
    let served = work.wait_until_serving(&work.nodes[..1], until).await;
    served.map_err(message)
}

async fn kill(work: &Work<'_>) -> Result<(), Completion> {
    let process = needed(work.capabilities.kill.as_ref(), "kill a member")?;
    let killed = process.kill(&work.nodes[0]).await;
    killed.map(drop).map_err(cut_short)
}

/// Starts the member, and waits until it accepts a write.
async fn start(work: &Work<'_>) -> Result<(), String> {
    work.start(&work.nodes[0]).await.map_err(message)?;
    serve(work, RESTART_LIMIT).await
}
