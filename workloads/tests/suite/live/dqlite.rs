//! Joins and removes on real dqlite, checked in every source. Needs root and `lab/install`.
//!
//! `HARNESS_LAB` may name a lab of at least five nodes, to choose suite, bridge and subnet.

use std::{
    collections::BTreeSet,
    path::PathBuf,
    sync::Arc,
    time::{Duration, Instant},
};

use dqlite_wire::Role;
use harness_capabilities::{
    ChangeError, Kill, Leader, Membership, Pause, SourceStore, Sources, Start, Stop, StoreReading,
};
use harness_core::view::{LOG, Member, Reading, Source, UnreadKind};
use harness_lab::{
    Lab, Node, UpOptions, inventory, lab,
    provider::{BuiltInSpec, LabSpec, ProgressFn},
    state::StateFolder,
};
use harness_workloads::systems::{
    System, catalog,
    dqlite::{Dqlite, DqliteOptions, SETTLE, VOTER_TARGET, paths},
    raft_disk,
};

/// How long one change may take.
const CHANGE: Duration = Duration::from_secs(60);
/// How long one reading may take.
const READ: Duration = Duration::from_secs(10);

struct Fixture {
    state: StateFolder,
    lab: Lab,
    dqlite: Dqlite,
}

impl Fixture {
    async fn up() -> Self {
        let state = StateFolder::from_environment().unwrap();
        let spec = match std::env::var_os("HARNESS_LAB") {
            Some(file) => inventory::read(&PathBuf::from(file), catalog()).unwrap(),
            None => LabSpec::Lxc(BuiltInSpec {
                nodes: 5,
                bridge: "hltdql".into(),
                subnet: "10.182.0.0/24".parse().unwrap(),
                ..BuiltInSpec::default()
            }),
        };
        let lock = state.lock("test").unwrap();
        let lab = lab::up(&state, &lock, &spec, &UpOptions::new(catalog()), &quiet())
            .await
            .unwrap();
        drop(lock);
        assert!(lab.nodes.len() >= 5, "five nodes are needed");
        let dqlite = Dqlite::new(&lab.nodes, DqliteOptions::default());
        Self { state, lab, dqlite }
    }

    async fn down(&self) {
        self.lab.close().await;
        take_down(&self.state).await;
    }

    fn node(&self, name: &str) -> &Node {
        self.lab.node(name).unwrap()
    }

    async fn join(&self, via: &str, member: &str) -> Result<(), ChangeError> {
        let (via, member) = (self.node(via), self.node(member));
        let invitation = self.dqlite.invite(via, member, CHANGE).await?;
        let started = Instant::now();
        let joined = self.dqlite.join(via, member, &invitation, CHANGE).await;
        eprintln!(
            "join {} via {}: {joined:?} in {:?}",
            member.name,
            via.name,
            started.elapsed()
        );
        joined
    }

    async fn remove(&self, via: &str, member: &str, force: bool) -> Result<(), ChangeError> {
        let (via, member) = (self.node(via), self.node(member));
        let started = Instant::now();
        let removed = self.dqlite.remove(via, member, force, CHANGE).await;
        eprintln!(
            "remove {} via {} (force: {force}): {removed:?} in {:?}",
            member.name,
            via.name,
            started.elapsed()
        );
        removed
    }

    async fn list(&self, via: &str) -> BTreeSet<String> {
        let listed = self.dqlite.list(self.node(via), CHANGE).await.unwrap();
        listed.into_iter().collect()
    }

    async fn leader(&self) -> String {
        let until = Instant::now() + CHANGE;
        while Instant::now() < until {
            if let Some(node) = self.dqlite.leader(&self.lab.nodes).await {
                return node.name.to_string();
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        panic!("no leader");
    }

    async fn read(&self, node: &str, location: &SourceStore) -> Vec<StoreReading> {
        self.dqlite.read(self.node(node), location, READ).await
    }

    fn location(&self, label: &str) -> &SourceStore {
        let mut locations = self.dqlite.stores().iter();
        locations
            .find(|location| location.label == Some(label))
            .unwrap()
    }

    fn addresses(&self, names: &[&str]) -> BTreeSet<String> {
        names
            .iter()
            .map(|name| paths::db_address(self.node(name)))
            .collect()
    }

    /// Waits until every source on these nodes lists exactly them. Raft sources must also agree on ids and
    /// roles; the cache learns of a new role one period later.
    async fn assert_agree(&self, names: &[&str]) {
        let (wanted, started) = (self.addresses(names), Instant::now());
        let mut last = String::new();
        while started.elapsed() < SETTLE {
            last.clear();
            let mut found = BTreeSet::new();
            for node in names {
                for location in self.dqlite.stores() {
                    let readings = self.read(node, location).await;
                    let members = members(&readings[0]);
                    if addresses(&members) != wanted {
                        last = format!("{node} {location:?}: {:?}", readings[0]);
                    }
                    if location.source == Source::Raft {
                        found.insert(by_id(&members));
                    }
                }
            }
            let voters = found.first().map_or(0, |all| {
                all.iter()
                    .filter(|(.., role)| role.contains("Voter"))
                    .count()
            });
            if last.is_empty() && found.len() == 1 && voters == VOTER_TARGET.min(names.len()) {
                eprintln!("{names:?} agree, with roles, after {:?}", started.elapsed());
                return;
            }
            last.push_str(&format!(" {found:?}"));
            tokio::time::sleep(Duration::from_millis(500)).await;
        }
        panic!("{names:?} do not agree: {last}");
    }
}

async fn take_down(state: &StateFolder) {
    let lock = state.lock("test").unwrap();
    lab::down(state, &lock).await.unwrap();
}

fn quiet() -> ProgressFn {
    Arc::new(|_| {})
}

fn members(reading: &StoreReading) -> Vec<Member> {
    match &reading.reading {
        Reading::Members(members) => members.clone(),
        Reading::Unread { kind, message } => panic!("unread: {kind:?} {message}"),
    }
}

fn addresses(members: &[Member]) -> BTreeSet<String> {
    members
        .iter()
        .map(|member| member.address.clone().unwrap())
        .collect()
}

fn by_id(members: &[Member]) -> BTreeSet<(Option<u64>, Option<String>, String)> {
    members
        .iter()
        .map(|member| {
            (
                member.raft_id,
                member.address.clone(),
                format!("{:?}", member.role),
            )
        })
        .collect()
}

fn kind(result: Result<(), ChangeError>) -> String {
    match result {
        Ok(()) => "ok".to_owned(),
        Err(ChangeError::Refused(found)) => format!("refused {}", found.kind),
        Err(ChangeError::Indeterminate(found)) => format!("unclear {}", found.kind),
    }
}

fn names(all: &[&str]) -> BTreeSet<String> {
    all.iter().map(|name| (*name).to_owned()).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn joins_and_removes_show_in_every_source() {
    let on = Fixture::up().await;
    let dqlite = &on.dqlite;
    for node in &on.lab.nodes {
        dqlite.wipe(node).await.unwrap();
    }
    dqlite.form(&on.lab.nodes[..3]).await.unwrap();
    for name in ["n4", "n5"] {
        dqlite.stand_by(on.node(name)).await.unwrap();
        // A node that waits to join is never started: it would bootstrap its own cluster.
        assert_eq!(dqlite.start(on.node(name)).await.unwrap().pid, None);
        assert!(!dqlite.is_running(on.node(name)).await.unwrap());
        for location in dqlite.stores() {
            let readings = on.read(name, location).await;
            match (&readings[0].reading, location.label) {
                (Reading::Unread { kind, .. }, Some("socket")) => {
                    assert_eq!(*kind, UnreadKind::Stopped);
                }
                (reading, _) => assert_eq!(*reading, Reading::Members(Vec::new())),
            }
        }
    }
    assert_eq!(on.list("n2").await, names(&["n1", "n2", "n3"]));

    // n5 joins through a stand-by, which does not know the leader.
    on.join("n1", "n4").await.unwrap();
    on.join("n4", "n5").await.unwrap();
    let all = ["n1", "n2", "n3", "n4", "n5"];
    assert_eq!(on.list("n5").await, names(&all));
    on.assert_agree(&all).await;
    assert_eq!(on.join("n1", "n5").await, Ok(()), "a join is idempotent");

    assert_positions(&on, &all).await;

    leadership_and_roles(&on).await;
    refusals(&on).await;
    a_joiner_that_is_forced_out_stays_out(&on).await;

    // The leader is removed: it hands over first, and is stopped afterwards.
    let old_leader = on.leader().await;
    let rest: Vec<&str> = all.into_iter().filter(|name| *name != old_leader).collect();
    let old_id = own_id(&on, &old_leader).await;
    on.remove(rest[0], &old_leader, false).await.unwrap();
    assert!(!on.list(rest[0]).await.contains(&old_leader));
    assert!(!dqlite.is_running(on.node(&old_leader)).await.unwrap());
    assert_eq!(dqlite.start(on.node(&old_leader)).await.unwrap().pid, None);
    assert_eq!(
        dqlite.can_access_data(on.node(&old_leader), READ).await,
        Ok(false)
    );
    // Its folder is read all the same.
    let left = on.read(&old_leader, on.location(raft_disk::LABEL)).await;
    assert!(!members(&left[0]).is_empty());
    on.assert_agree(&rest).await;

    // A dead voter is removed by force; its folder says that it is still a member.
    let leader = on.leader().await;
    let voters = dqlite.voters(&on.lab.nodes).await.unwrap();
    let dead = voters
        .iter()
        .map(|node| node.name.to_string())
        .find(|name| *name != leader)
        .unwrap();
    dqlite.kill(on.node(&dead)).await.unwrap();
    let socket = on.read(&dead, on.location("socket")).await;
    assert!(matches!(
        socket[0].reading,
        Reading::Unread {
            kind: UnreadKind::Stopped,
            ..
        }
    ));
    on.remove(&leader, &dead, true).await.unwrap();
    let disk = on.read(&dead, on.location(raft_disk::LABEL)).await;
    assert_eq!(addresses(&members(&disk[0])), on.addresses(&rest));
    assert_eq!(
        dqlite.can_access_data(on.node(&dead), READ).await,
        Ok(false)
    );
    let rest: Vec<&str> = rest.into_iter().filter(|name| *name != dead).collect();
    on.assert_agree(&rest).await;
    // The node does not know that it was removed. It starts, but serves no requests.
    assert!(dqlite.start(on.node(&dead)).await.unwrap().pid.is_some());
    let part = dqlite.can_access_data(on.node(&dead), READ).await;
    assert_eq!(part, Ok(false));
    assert_eq!(on.list(rest[0]).await, names(&rest));
    assert_eq!(kind(on.join(rest[0], &dead).await), "refused not-wiped");

    // Both rejoin with new ids.
    for name in [&old_leader, &dead] {
        dqlite.stand_by(on.node(name)).await.unwrap();
        on.join(rest[0], name).await.unwrap();
    }
    on.assert_agree(&all).await;
    assert_ne!(own_id(&on, &old_leader).await, old_id);

    // A restart needs no join.
    dqlite.stop(on.node(&old_leader), None).await.unwrap();
    assert!(
        dqlite
            .start(on.node(&old_leader))
            .await
            .unwrap()
            .pid
            .is_some()
    );
    on.assert_agree(&all).await;
    on.down().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_list_waits_for_a_slow_member_until_its_deadline() {
    let on = Fixture::up().await;
    let members = &on.lab.nodes[..3];
    for node in members {
        on.dqlite.wipe(node).await.unwrap();
    }
    on.dqlite.form(members).await.unwrap();
    let slow = &members[1];
    on.dqlite.pause(slow).await.unwrap();
    let resume = async {
        tokio::time::sleep(Duration::from_secs(3)).await;
        on.dqlite.resume(slow).await.unwrap();
    };
    let (listed, ()) = tokio::join!(on.dqlite.list(slow, Duration::from_secs(60)), resume);
    assert_eq!(listed.unwrap().len(), 3);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs --full, an idle machine"]
async fn reading_the_sources_costs_the_nodes_little() {
    let on = Fixture::up().await;
    for node in &on.lab.nodes {
        on.dqlite.wipe(node).await.unwrap();
    }
    on.dqlite.form(&on.lab.nodes).await.unwrap();
    on.assert_agree(&["n1", "n2", "n3", "n4", "n5"]).await;
    let nodes: Vec<&Node> = on.lab.nodes.iter().collect();
    let interval = harness_workloads::systems::dqlite::DESCRIPTOR.sample_interval(nodes.len());
    super::reading_cost::assert_within_limit("dqlite", &on.dqlite, &nodes, interval).await;
}

async fn own_id(on: &Fixture, name: &str) -> u64 {
    let own = paths::db_address(on.node(name));
    let readings = on.read(name, on.location("socket")).await;
    let members = members(&readings[0]);
    let me = members
        .iter()
        .find(|member| member.address.as_ref() == Some(&own));
    me.unwrap().raft_id.unwrap()
}

/// Asserts one configuration for each committed index across all nodes, and exactly one leader.
async fn assert_positions(on: &Fixture, all: &[&str]) {
    let mut at_index = std::collections::BTreeMap::new();
    let (mut leaders, mut older) = (0, 0);
    for name in all {
        for reading in on.read(name, on.location(raft_disk::LABEL)).await {
            let raft = reading.raft.unwrap();
            assert!(raft.term.is_some());
            older += usize::from(reading.label == Some(LOG));
            if let (Some(index), Some(true)) = (raft.index, raft.committed) {
                let found = by_id(&members(&reading));
                assert_eq!(
                    *at_index.entry(index).or_insert_with(|| found.clone()),
                    found
                );
            }
        }
        let socket = on.read(name, on.location("socket")).await;
        let raft = socket[0].raft.unwrap();
        assert!(raft.term.is_some(), "{raft:?}");
        leaders += usize::from(raft.leader.is_some());
    }
    assert_eq!(leaders, 1);
    assert!(older > 0 && at_index.len() > 3, "{at_index:?}");
}

async fn leadership_and_roles(on: &Fixture) {
    let dqlite = &on.dqlite;
    let leader = on.leader().await;
    let voters = dqlite.voters(&on.lab.nodes).await.unwrap();
    let heir = voters
        .iter()
        .find(|node| *node.name.as_str() != *leader)
        .unwrap();
    let started = Instant::now();
    let now = dqlite
        .transfer_leadership(on.node("n1"), Some(heir), CHANGE)
        .await
        .unwrap();
    eprintln!("leadership to {}: {:?}", heir.name, started.elapsed());
    assert_eq!(now, paths::db_address(heir));
    let standing = on
        .lab
        .nodes
        .iter()
        .find(|node| voters.iter().all(|voter| voter.name != node.name))
        .unwrap();
    let refused = dqlite
        .transfer_leadership(on.node("n1"), Some(standing), CHANGE)
        .await;
    assert!(
        matches!(refused, Err(ChangeError::Refused(_))),
        "{refused:?}"
    );
    dqlite
        .assign_role(on.node("n1"), standing, Role::Spare, CHANGE)
        .await
        .unwrap();
    let again = dqlite
        .assign_role(on.node("n1"), standing, Role::Spare, CHANGE)
        .await;
    eprintln!("the same role again: {again:?}");
    dqlite
        .assign_role(on.node("n1"), standing, Role::StandBy, CHANGE)
        .await
        .unwrap();
}

async fn refusals(on: &Fixture) {
    let dqlite = &on.dqlite;
    let leader = on.leader().await;
    let ghost = ["n5", "n4"]
        .into_iter()
        .find(|name| *name != leader)
        .unwrap();
    assert_eq!(kind(on.remove("n1", &leader, true).await), "refused leads");
    // The address of a wiped member stays in use until the member is removed.
    dqlite.stand_by(on.node(ghost)).await.unwrap();
    assert_eq!(kind(on.join("n1", ghost).await), "refused address-in-use");
    assert!(!dqlite.is_running(on.node(ghost)).await.unwrap());
    on.remove("n1", ghost, true).await.unwrap();
    assert_eq!(
        kind(on.remove("n1", ghost, true).await),
        "refused not-a-member"
    );
    // The request goes to a node that is down.
    assert_eq!(
        kind(on.remove(ghost, "n1", true).await),
        "refused not-running"
    );
    let dead = on
        .dqlite
        .invite(on.node(ghost), on.node("n1"), CHANGE)
        .await;
    assert!(matches!(dead, Err(ChangeError::Refused(_))), "{dead:?}");
    dqlite.stand_by(on.node(ghost)).await.unwrap();
    on.join("n1", ghost).await.unwrap();
}

/// The file `join` is what a kill right after the ADD leaves. With it, the program repeats the ADD once a second.
async fn a_joiner_that_is_forced_out_stays_out(on: &Fixture) {
    let leader = on.leader().await;
    let name = if leader == "n5" { "n4" } else { "n5" };
    let joiner = on.node(name);
    on.dqlite.kill(joiner).await.unwrap();
    let file = paths::data_folder(joiner).join("join");
    let written = joiner.transport.write_file(&file, 0o644, b"").await;
    written.unwrap();
    assert_eq!(kind(on.join(&leader, name).await), "unclear already-added");
    on.remove(&leader, name, true).await.unwrap();
    assert!(!on.dqlite.is_running(joiner).await.unwrap());
    assert_eq!(on.dqlite.start(joiner).await.unwrap().pid, None);
    assert!(!on.list(&leader).await.contains(name));
    on.dqlite.stand_by(joiner).await.unwrap();
    on.join(&leader, name).await.unwrap();
}
