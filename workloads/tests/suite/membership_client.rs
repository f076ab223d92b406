//! Membership clients against a fake system: the requests they send, the nodes they wipe, and their outcomes.

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use async_trait::async_trait;
use harness_capabilities::{CapabilityError, ChangeError, Invitation, Membership, ProcessEvidence};
use harness_core::{event::OpError, membership::FailBy};
use harness_lab::Node;
use harness_workloads::{
    client::{Client, Clients, Completion, Invocation, OpenError},
    membership::{MemberTracker, MembershipClients, client::ClientCapabilities, digest},
    systems::sim,
    workload::membership::MembershipParameters,
};
use serde_json::{Value, json};
use tokio::time::sleep;

/// The duration of a change in the fake system.
const CHANGE: Duration = Duration::from_secs(1);

#[derive(Default)]
struct Script {
    /// Nodes that do not answer.
    dead: Vec<&'static str>,
    join: Option<ChangeError>,
    remove: Option<ChangeError>,
    /// The node whose invitation fails.
    uninvited: Option<&'static str>,
    calls: Vec<String>,
}

/// Follows the script and records its calls.
#[derive(Default)]
struct FakeSystem(Mutex<Script>);

impl FakeSystem {
    fn note(&self, what: String) {
        self.0.lock().unwrap().calls.push(what);
    }

    fn take_calls(&self) -> Vec<String> {
        std::mem::take(&mut self.0.lock().unwrap().calls)
    }
}

fn error(kind: &str) -> OpError {
    OpError {
        kind: kind.to_owned(),
        message: String::new(),
    }
}

#[async_trait]
impl Membership for FakeSystem {
    async fn stand_by(&self, node: &Node) -> Result<ProcessEvidence, CapabilityError> {
        self.note(format!("stand-by {}", node.name));
        Ok(ProcessEvidence {
            pid: None,
            detail: String::new(),
        })
    }

    async fn invite(
        &self,
        _via: &Node,
        member: &Node,
        _deadline: Duration,
    ) -> Result<Invitation, ChangeError> {
        // Each node's invitation takes a different time.
        sleep(Duration::from_secs(member.ordinal as u64)).await;
        self.note(format!("invite {}", member.name));
        if self.0.lock().unwrap().uninvited == Some(member.name.as_str()) {
            return Err(ChangeError::Indeterminate(error("timeout")));
        }
        Ok(Invitation {
            token: Some(format!("secret of {}", member.name)),
        })
    }

    async fn join(
        &self,
        _via: &Node,
        member: &Node,
        _invitation: &Invitation,
        _deadline: Duration,
    ) -> Result<(), ChangeError> {
        self.note(format!("join {}", member.name));
        sleep(CHANGE).await;
        self.0.lock().unwrap().join.clone().map_or(Ok(()), Err)
    }

    async fn join_against(
        &self,
        via: &Node,
        member: &Node,
        obstacle: FailBy,
        other: &Node,
        _deadline: Duration,
    ) -> Result<(), ChangeError> {
        self.note(format!(
            "{} joins through {} against {obstacle:?} of {}",
            member.name, via.name, other.name
        ));
        sleep(CHANGE).await;
        self.0.lock().unwrap().join.clone().map_or(Ok(()), Err)
    }

    async fn remove(
        &self,
        via: &Node,
        member: &Node,
        force: bool,
        _deadline: Duration,
    ) -> Result<(), ChangeError> {
        assert_ne!(via.name, member.name);
        self.note(format!("remove {} {force}", member.name));
        sleep(CHANGE).await;
        self.0.lock().unwrap().remove.clone().map_or(Ok(()), Err)
    }

    async fn list(&self, via: &Node, _deadline: Duration) -> Result<Vec<String>, ChangeError> {
        if self.0.lock().unwrap().dead.contains(&via.name.as_str()) {
            return Err(ChangeError::Indeterminate(error("timeout")));
        }
        sleep(CHANGE / 2).await;
        Ok(vec!["sim1".to_owned()])
    }

    async fn can_access_data(
        &self,
        _node: &Node,
        _deadline: Duration,
    ) -> Result<bool, ChangeError> {
        Ok(false)
    }
}

/// Data clients that return their node's name.
struct Data(Vec<Node>);

#[async_trait]
impl Clients for Data {
    fn node_of_thread(&self, _thread: usize) -> Option<Arc<str>> {
        None
    }

    async fn open(&self, thread: usize, _process: u64) -> Result<Box<dyn Client>, OpenError> {
        Ok(Box::new(NodeNameClient(self.0[thread].name.to_string())))
    }
}

struct NodeNameClient(String);

#[async_trait]
impl Client for NodeNameClient {
    async fn invoke(&mut self, _invocation: Invocation<'_>) -> Completion {
        sleep(CHANGE / 2).await;
        Completion::Ok(json!(self.0))
    }
}

struct World {
    system: Arc<FakeSystem>,
    group: Arc<MemberTracker>,
    clients: MembershipClients,
}

impl World {
    /// Five nodes, three of them members.
    fn new(parameters: &MembershipParameters) -> Self {
        let nodes = sim::nodes(5);
        let system = Arc::new(FakeSystem::default());
        let group = Arc::new(MemberTracker::new(&nodes, 3));
        let needs = ClientCapabilities {
            operator: None,
            membership: system.clone(),
            leader: None,
            start: None,
            data: Arc::new(Data(nodes.clone())),
        };
        let clients = MembershipClients::new(&nodes, Arc::clone(&group), parameters, needs);
        Self {
            system,
            group,
            clients,
        }
    }

    async fn invoke(&self, f: &str, value: Value) -> Completion {
        let mut client = self.clients.open(0, 0).await.unwrap();
        let invocation = Invocation {
            f,
            value: &value,
            process: 0,
            deadline: Duration::from_secs(100),
        };
        client.invoke(invocation).await
    }
}

fn kind(completion: &Completion) -> String {
    match completion {
        Completion::Ok(_) => "ok".to_owned(),
        Completion::Fail(error) => format!("fail {}", error.kind),
        Completion::Info(error) => format!("info {}", error.kind),
    }
}

#[tokio::test(start_paused = true)]
async fn a_node_is_wiped_before_it_joins_again_and_only_then() {
    let world = World::new(&MembershipParameters::default());
    let join = || world.invoke("join", json!({"member": "sim4"}));
    let joined = join().await;
    let token = digest("secret of sim4");
    assert_eq!(
        joined,
        Completion::Ok(json!({"member": "sim4", "token": token}))
    );
    // It stood by since the start.
    assert_eq!(world.system.take_calls(), ["invite sim4", "join sim4"]);
    // A member is never wiped.
    assert_eq!(kind(&join().await), "fail nonsense");
    assert_eq!(world.system.take_calls(), Vec::<String>::new());
    let removed = world.invoke("remove", json!({"member": "sim4"})).await;
    assert_eq!(removed, Completion::Ok(json!({"member": "sim4"})));
    assert_eq!(kind(&join().await), "ok");
    assert_eq!(
        world.system.take_calls(),
        [
            "remove sim4 false",
            "stand-by sim4",
            "invite sim4",
            "join sim4"
        ]
    );
}

#[tokio::test(start_paused = true)]
async fn a_retry_that_is_to_be_unwiped_leaves_the_node_as_it_is() {
    let world = World::new(&MembershipParameters::default());
    world.system.0.lock().unwrap().join = Some(ChangeError::Indeterminate(error("lost")));
    world.invoke("join", json!({"member": "sim4"})).await;
    world.system.take_calls();
    for (f, expected) in [
        ("retry-unwiped", &["invite sim4", "join sim4"][..]),
        ("retry-join", &["stand-by sim4", "invite sim4", "join sim4"]),
    ] {
        let asked = world.invoke(f, json!({"member": "sim4"})).await;
        assert_eq!(kind(&asked), "info lost");
        assert_eq!(world.system.take_calls(), expected, "{f}");
    }
    // After an unwiped join the node is a member and is never wiped.
    world.system.0.lock().unwrap().join = None;
    let join = |f: &'static str| world.invoke(f, json!({"member": "sim4"}));
    assert_eq!(kind(&join("retry-unwiped").await), "ok");
    assert_eq!(kind(&join("retry-unwiped").await), "fail nonsense");
}

#[tokio::test(start_paused = true)]
async fn obstructed_join_uses_a_reachable_member_and_leaves_the_joiner_in_doubt() {
    for (field, obstacle) in [
        ("under", "NameClash"),
        ("at", "RefusedAddress"),
        ("cut_from", "UnreachableMember"),
    ] {
        let world = World::new(&MembershipParameters::default());
        // Two members respond: sim1, which the obstacle refers to, and sim2.
        world.system.0.lock().unwrap().dead = vec!["sim3"];
        world.system.0.lock().unwrap().join = Some(ChangeError::Indeterminate(error("lost")));
        let value = json!({"member": "sim4", field: "sim1"});
        for _ in 0..3 {
            let failed = world.invoke("join", value.clone()).await;
            assert_eq!(kind(&failed), "info lost", "{field}");
            let asked = world.system.take_calls();
            let via = |node: &str| format!("sim4 joins through {node} against {obstacle} of sim1");
            // A failed join leaves a node that is wiped before the next, and no token is asked for here.
            let last = asked.last().unwrap();
            let expected = [via("sim1"), via("sim2")];
            assert!(expected.contains(last), "{field}: {asked:?}");
            if field == "cut_from" {
                assert_eq!(*last, via("sim2"), "the join must avoid sim1");
            }
            assert!(!asked.iter().any(|asked| asked.starts_with("invite")));
        }
        assert_eq!(world.group.certain_members(None).len(), 3, "{field}");
        assert_eq!(world.group.members().len(), 4, "{field}: in doubt");
        // A refused join leaves no node in doubt.
        let world = World::new(&MembershipParameters::default());
        world.system.0.lock().unwrap().join = Some(ChangeError::Refused(error("taken")));
        let refused = world.invoke("join", value.clone()).await;
        assert_eq!(kind(&refused), "fail taken", "{field}");
        assert_eq!(world.group.members().len(), 3, "{field}");
        // A successful join adds a certain member, unless it used another member's name.
        world.system.0.lock().unwrap().join = None;
        let joined = world.invoke("join", value.clone()).await;
        assert_eq!(joined, Completion::Ok(value), "{field}");
        let certain = if obstacle == "NameClash" { 3 } else { 4 };
        assert_eq!(world.group.certain_members(None).len(), certain, "{field}");
    }
}

#[tokio::test(start_paused = true)]
async fn obstacle_with_unknown_node_sends_nothing() {
    let world = World::new(&MembershipParameters::default());
    let failed = world
        .invoke("join", json!({"member": "sim4", "at": "n9"}))
        .await;
    assert_eq!(kind(&failed), "fail nonsense");
    assert_eq!(world.system.take_calls(), Vec::<String>::new());
}

#[tokio::test(start_paused = true)]
async fn outcomes_are_those_that_are_proven() {
    let world = World::new(&MembershipParameters::default());
    for (problem, expected, members) in [
        (ChangeError::Refused(error("exists")), "fail exists", 3),
        (ChangeError::Indeterminate(error("lost")), "info lost", 4),
    ] {
        world.system.0.lock().unwrap().join = Some(problem);
        let joined = world.invoke("join", json!({"member": "sim4"})).await;
        assert_eq!(kind(&joined), expected);
        assert_eq!(world.group.certain_members(None).len(), 3, "{expected}");
        assert_eq!(world.group.members().len(), members, "{expected}");
    }
    for (problem, expected, certain) in [
        (ChangeError::Refused(error("leader")), "fail leader", 3),
        (ChangeError::Indeterminate(error("lost")), "info lost", 2),
    ] {
        world.system.0.lock().unwrap().remove = Some(problem);
        let removed = world.invoke("remove", json!({"member": "sim3"})).await;
        assert_eq!(kind(&removed), expected);
        assert_eq!(
            world.group.certain_members(None).len(),
            certain,
            "{expected}"
        );
    }
    // An unused token has no effect, even if the invitation was indeterminate.
    world.system.0.lock().unwrap().uninvited = Some("sim5");
    let joined = world.invoke("join", json!({"member": "sim5"})).await;
    assert_eq!(kind(&joined), "fail timeout");
    for (f, value) in [("join", json!({"member": "n9"})), ("remove", json!(7))] {
        assert_eq!(kind(&world.invoke(f, value).await), "fail nonsense");
    }
}

#[tokio::test(start_paused = true)]
async fn change_needs_a_responsive_member() {
    let world = World::new(&MembershipParameters::default());
    let remove = || world.invoke("remove", json!({"member": "sim1"}));
    world.system.0.lock().unwrap().dead = vec!["sim2"];
    world.system.0.lock().unwrap().remove = Some(ChangeError::Refused(error("busy")));
    // The responsive member is found at every rotation.
    for _ in 0..4 {
        assert_eq!(kind(&remove().await), "fail busy");
    }
    world.system.take_calls();
    world.system.0.lock().unwrap().dead = vec!["sim2", "sim3"];
    assert_eq!(kind(&remove().await), "fail no-member");
    assert_eq!(world.system.take_calls(), Vec::<String>::new());
    assert_eq!(world.group.certain_members(None).len(), 3);
}

#[tokio::test(start_paused = true)]
async fn answers_of_a_member_that_is_being_removed_are_not_trusted() {
    let world = World::new(&MembershipParameters::default());
    // These operations use all members, including the one being removed.
    let mut pending = Vec::new();
    for f in ["read", "add", "list", "read", "add", "list"] {
        pending.push(world.invoke(f, Value::Null));
    }
    let remove = world.invoke("remove", json!({"member": "sim2"}));
    let (answers, removed) = tokio::join!(futures(pending), remove);
    assert_eq!(kind(&removed), "ok");
    assert!(answers.iter().any(|answer| kind(answer) == "ok"));
    // A remove first finds a responsive member, which takes as long as a read. Delay the reads to overlap it.
    let remove = world.invoke("remove", json!({"member": "sim1"}));
    let reads = async {
        sleep(CHANGE / 4).await;
        let mut pending = Vec::new();
        for f in ["read", "list", "read", "list"] {
            pending.push(world.invoke(f, Value::Null));
        }
        futures(pending).await
    };
    let (removed, answers) = tokio::join!(remove, reads);
    assert_eq!(kind(&removed), "ok");
    let kinds: Vec<String> = answers.iter().map(kind).collect();
    assert!(kinds.contains(&"info member-left".to_owned()), "{kinds:?}");
    for answer in &answers {
        assert_ne!(*answer, Completion::Ok(json!("sim1")), "it was leaving");
    }
}

/// Awaits all futures concurrently.
async fn futures<F: Future<Output = Completion>>(all: Vec<F>) -> Vec<Completion> {
    let mut all: Vec<_> = all.into_iter().map(Box::pin).collect();
    let mut answers: Vec<Option<Completion>> = all.iter().map(|_| None).collect();
    std::future::poll_fn(|context| {
        for (one, answer) in all.iter_mut().zip(&mut answers) {
            if answer.is_none()
                && let std::task::Poll::Ready(done) = one.as_mut().poll(context)
            {
                *answer = Some(done);
            }
        }
        if answers.iter().all(Option::is_some) {
            std::task::Poll::Ready(())
        } else {
            std::task::Poll::Pending
        }
    })
    .await;
    answers.into_iter().flatten().collect()
}

#[tokio::test(start_paused = true)]
async fn joins_of_a_batch_wait_for_all_tokens() {
    let world = World::new(&MembershipParameters::default());
    let join =
        |member: &str| world.invoke("join", json!({"member": member, "batch": 1, "together": 2}));
    let (one, other) = tokio::join!(join("sim4"), join("sim5"));
    assert_eq!((kind(&one).as_str(), kind(&other).as_str()), ("ok", "ok"));
    let asked = world.system.take_calls();
    let position = |what: &str| asked.iter().position(|asked| asked == what).unwrap();
    for join in ["join sim4", "join sim5"] {
        assert!(position(join) >= 2, "tokens first: {asked:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn disallowed_changes_are_refused_before_sending() {
    let parameters = MembershipParameters {
        changes: std::collections::BTreeSet::new(),
        ..MembershipParameters::default()
    };
    let nodes = sim::nodes(5);
    struct Sim1;
    #[async_trait]
    impl harness_capabilities::Leader for Sim1 {
        async fn leader(&self, nodes: &[Node]) -> Option<Node> {
            nodes
                .iter()
                .find(|node| node.name.as_str() == "sim1")
                .cloned()
        }
        async fn voters(&self, _nodes: &[Node]) -> Option<Vec<Node>> {
            None
        }
    }
    #[async_trait]
    impl harness_capabilities::Start for Sim1 {
        async fn start(&self, _node: &Node) -> Result<ProcessEvidence, CapabilityError> {
            unreachable!("this test starts no process")
        }
        fn start_script(&self, _node: &Node) -> String {
            String::new()
        }
        async fn is_running(&self, node: &Node) -> Result<bool, CapabilityError> {
            Ok(node.name.as_str() != "sim2")
        }
    }
    let system = Arc::new(FakeSystem::default());
    let needs = ClientCapabilities {
        operator: None,
        membership: system.clone(),
        leader: Some(Arc::new(Sim1)),
        start: Some(Arc::new(Sim1)),
        data: Arc::new(Data(nodes.clone())),
    };
    let group = Arc::new(MemberTracker::new(&nodes, 3));
    let clients = MembershipClients::new(&nodes, Arc::clone(&group), &parameters, needs);
    let world = World {
        system,
        group,
        clients,
    };
    let leader = world.invoke("remove", json!({"member": "sim1"})).await;
    assert_eq!(kind(&leader), "fail not-allowed");
    let while_down = world.invoke("join", json!({"member": "sim4"})).await;
    assert_eq!(kind(&while_down), "fail not-allowed");
    assert_eq!(world.system.take_calls(), Vec::<String>::new());
    let other = world.invoke("remove", json!({"member": "sim3"})).await;
    assert_eq!(kind(&other), "ok");
    // The restrictions apply only to the load, not to the final phase.
    let probe = world.invoke("canary-join", json!({"member": "sim5"})).await;
    assert_eq!(kind(&probe), "ok");
}

#[tokio::test(start_paused = true)]
async fn a_join_takes_its_token_from_the_issuer_that_it_names() {
    for issuer in ["sim1", "sim2", "sim3"] {
        let world = World::new(&MembershipParameters::default());
        let join = json!({"member": "sim4", "issuer": issuer, "fail_by": "port-taken"});
        world.invoke("join", join).await;
        let expected = format!("sim4 joins through {issuer} against PortTaken of sim4");
        assert_eq!(world.system.take_calls().last(), Some(&expected));
    }
}
