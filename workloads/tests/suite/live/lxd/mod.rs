//! Joins, removes, kills and stops on real LXD, checked in every source. Needs root and `lab/install`.
//!
//! `HARNESS_LAB` may name a lab of at least four nodes. It is one test because its steps build on each other and
//! forming a cluster is slow.

mod recovery;

use std::{
    collections::BTreeSet,
    path::PathBuf,
    sync::Arc,
    time::{Duration, Instant},
};

use harness_capabilities::{ChangeError, Invitation, Membership, SourceStore, Sources};
use harness_core::view::{Member, MemberState, Reading, Role, Source, UnreadKind};
use harness_lab::{
    Exec, Lab, Node, UpOptions,
    image::{Recipe, Suite},
    inventory, lab,
    provider::{BuiltInSpec, LabSpec, ProgressFn},
    state::StateFolder,
};
use harness_workloads::{
    client::{Completion, Invocation},
    systems::{
        System, catalog,
        lxd::{Lxd, LxdOptions},
    },
    workload::set,
};
use serde_json::{Value, json};

/// How long one change may take.
const CHANGE: Duration = Duration::from_secs(45);
/// How long one reading may take.
const READ: Duration = Duration::from_secs(5);
/// Nodes that the test uses.
const NODES: usize = 4;
/// How long a leader must last to count as stable: longer than an election.
const STEADY: Duration = Duration::from_secs(8);

struct Fixture {
    state: StateFolder,
    lab: Lab,
}

async fn take_down(state: &StateFolder) {
    let lock = state.lock("test").unwrap();
    lab::down(state, &lock).await.unwrap();
}

async fn fixture() -> Fixture {
    assert!(
        rustix::process::geteuid().is_root(),
        "the live tests need root: run ./lab/test"
    );
    let state = StateFolder::from_environment().unwrap();
    let spec = match std::env::var_os("HARNESS_LAB") {
        Some(file) => inventory::read(&PathBuf::from(file), catalog()).unwrap(),
        None => {
            let systems = ["dqlite", "lxd"].map(str::to_owned);
            LabSpec::Lxc(BuiltInSpec {
                nodes: NODES,
                image: Recipe::new(Suite::Bookworm, systems, BTreeSet::new()).unwrap(),
                ..BuiltInSpec::default()
            })
        }
    };
    let lock = state.lock("test").unwrap();
    let quiet: ProgressFn = Arc::new(|_| {});
    let options = UpOptions::new(catalog());
    let lab = lab::up(&state, &lock, &spec, &options, &quiet)
        .await
        .unwrap();
    lab.connect().await.unwrap();
    assert!(lab.nodes.len() >= NODES, "the lab needs {NODES} nodes");
    drop(lock);
    Fixture { state, lab }
}

async fn all(lxd: &Lxd, node: &Node) -> Vec<(SourceStore, Reading)> {
    let mut readings = Vec::new();
    for location in lxd.stores() {
        let mut read = lxd.read(node, location, READ).await;
        // Older configurations in a log may come after it.
        let log = Some(harness_core::view::LOG);
        assert!(
            !read.is_empty() && read[1..].iter().all(|older| older.label == log),
            "{location:?}"
        );
        readings.push((*location, read.remove(0).reading));
    }
    readings
}

fn names(nodes: &[&Node]) -> BTreeSet<String> {
    nodes.iter().map(|node| node.name.to_string()).collect()
}

/// Returns a member's name, looked up by address if the source has no names.
fn member_name(lxd: &Lxd, nodes: &[Node], member: &Member) -> String {
    if let Some(name) = &member.name {
        return name.clone();
    }
    let address = member.address.as_deref().unwrap();
    let node = nodes.iter().find(|node| lxd.address(node) == address);
    node.map_or_else(|| address.to_owned(), |node| node.name.to_string())
}

/// Describes the first source on `members` that does not list exactly `members`.
async fn disagreement(lxd: &Lxd, nodes: &[Node], members: &[&Node]) -> Option<String> {
    let wanted = names(members);
    for node in members {
        for (location, reading) in all(lxd, node).await {
            let Reading::Members(found) = reading else {
                return Some(format!("{location:?} of {}: {reading:?}", node.name));
            };
            let got: BTreeSet<String> = found.iter().map(|m| member_name(lxd, nodes, m)).collect();
            let full = found
                .iter()
                .all(|m| m.state.is_none_or(|state| state == MemberState::Active));
            if got != wanted || found.len() != wanted.len() || !full {
                return Some(format!("{location:?} of {}: {found:?}", node.name));
            }
        }
    }
    None
}

/// Waits up to the settle time until all sources of all members agree.
async fn agree(lxd: &Lxd, nodes: &[Node], members: &[&Node], after: &str) {
    let started = Instant::now();
    let settle = lxd.timing().unwrap().settle;
    loop {
        match disagreement(lxd, nodes, members).await {
            None => break,
            Some(why) => assert!(started.elapsed() < settle, "after {after}: {why}"),
        }
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    eprintln!("{after}: all sources agree after {:?}", started.elapsed());
}

/// Requests a token. Retries because LXD may briefly consider all members offline after a leader change.
async fn invite(lxd: &Lxd, via: &Node, member: &Node) -> Invitation {
    let started = Instant::now();
    let settle = lxd.timing().unwrap().settle;
    loop {
        match lxd.invite(via, member, CHANGE).await {
            Ok(invitation) => return invitation,
            Err(ChangeError::Refused(error))
                if error.message.contains("no online cluster members")
                    && started.elapsed() < settle =>
            {
                eprintln!("after {:?}: {}", started.elapsed(), error.message);
            }
            Err(error) => panic!("{error:?}"),
        }
        tokio::time::sleep(Duration::from_millis(500)).await;
    }
}

async fn join(lxd: &Lxd, via: &Node, member: &Node) {
    let started = Instant::now();
    let invitation = invite(lxd, via, member).await;
    let invited = started.elapsed();
    lxd.join(via, member, &invitation, CHANGE).await.unwrap();
    eprintln!(
        "{} joined: token {invited:?}, in all {:?}",
        member.name,
        started.elapsed()
    );
}

fn outcome_text(result: Result<(), ChangeError>) -> String {
    match result {
        Ok(()) => "ok".to_owned(),
        Err(ChangeError::Refused(error)) => format!("refused {}", error.kind),
        Err(ChangeError::Indeterminate(error)) => {
            format!("unclear {}: {}", error.kind, error.message)
        }
    }
}

async fn shell(node: &Node, script: &str) -> String {
    let output = node.transport.exec(Exec::shell(script)).await.unwrap();
    assert!(output.status.success(), "{script}: {output:?}");
    output.stdout_text().trim().to_owned()
}

async fn refusals(lxd: &Lxd, nodes: &[Node]) {
    let [n1, n2, n3, n4] = nodes else { panic!() };
    let token = lxd.invite(n1, n4, CHANGE).await.unwrap();
    // Already a member.
    let other = lxd.invite(n1, n2, CHANGE).await.unwrap();
    let outcome = outcome_text(lxd.join(n1, n2, &other, CHANGE).await);
    assert_eq!(outcome, "refused already-clustered");
    for (spoilt, expected) in [
        (None, "refused not-sent"),
        (Some("abcd".to_owned()), "refused bad-token"),
        (Some(spoil(&token, "fingerprint")), "refused bad-token"),
        (Some(spoil(&token, "secret")), "refused no-such-token"),
    ] {
        let spoilt = Invitation { token: spoilt };
        assert_eq!(
            outcome_text(lxd.join(n1, n4, &spoilt, CHANGE).await),
            expected
        );
    }
    for force in [false, true] {
        let outcome = outcome_text(lxd.remove(n1, n4, force, CHANGE).await);
        assert_eq!(outcome, "refused not-found", "force {force}");
    }
    // n4 is not in a cluster.
    assert!(outcome_text(lxd.remove(n4, n1, false, CHANGE).await).starts_with("refused not-"));
    assert!(matches!(
        lxd.invite(n4, n1, CHANGE).await,
        Err(ChangeError::Refused(_))
    ));
    assert!(matches!(
        lxd.list(n4, CHANGE).await,
        Err(ChangeError::Refused(_))
    ));
    agree(lxd, nodes, &[n1, n2, n3], "all that was refused").await;
    for (location, reading) in all(lxd, n4).await {
        assert_eq!(reading, Reading::Members(Vec::new()), "{location:?} of n4");
    }
}

/// Returns the token with one field corrupted.
fn spoil(invitation: &Invitation, field: &str) -> String {
    use base64::{Engine as _, engine::general_purpose::STANDARD};
    let token = STANDARD.decode(invitation.token.as_ref().unwrap()).unwrap();
    let mut content: Value = serde_json::from_slice(&token).unwrap();
    let value = content[field].as_str().unwrap();
    content[field] = json!(format!("0000{}", &value[4..]));
    STANDARD.encode(content.to_string())
}

/// LXD issues a token for a name in use, refuses the join late, and keeps the joiner's certificate.
async fn name_taken(lxd: &Lxd, nodes: &[Node]) {
    let [n1, n2, n3, n4] = nodes else { panic!() };
    lxd.stand_by(n4).await.unwrap();
    let token = lxd.invite(n1, n2, CHANGE).await.unwrap();
    let outcome = outcome_text(lxd.join(n1, n4, &token, CHANGE).await);
    assert!(outcome.starts_with("unclear answered-error"), "{outcome}");
    let why = disagreement(lxd, nodes, &[n1, n2, n3]).await;
    let why = why.expect("the joiner's certificate stays in the truststore");
    assert!(why.contains("Truststore"), "{why}");
    // Use LXD's command: deleting the row by SQL leaves the certificate in each local database.
    let global = harness_workloads::systems::lxd_family::rest::Database::Global;
    let newest = "SELECT fingerprint FROM certificates ORDER BY id DESC LIMIT 1";
    let rows = lxd.sql(n1, global, newest, READ).await.unwrap();
    let spoilt = rows[0][0].as_str().unwrap();
    let command = format!("LXD_DIR=/srv/harness/lxd/data lxc config trust remove {spoilt}");
    shell(n1, &command).await;
    agree(
        lxd,
        nodes,
        &[n1, n2, n3],
        "a join under a name that was taken",
    )
    .await;
}

async fn clients_work(lxd: &Lxd, members: &[Node]) {
    let kind = set::workload();
    lxd.prepare(members, &kind).await.unwrap();
    let clients = lxd.clients(members, &kind);
    let probes = lxd.probes(members);
    for thread in 0..members.len() {
        let mut client = clients.open(thread, thread as u64).await.unwrap();
        let started = Instant::now();
        let value = json!(thread);
        let add = Invocation {
            f: "add",
            value: &value,
            process: thread as u64,
            deadline: READ,
        };
        assert_eq!(client.invoke(add).await, Completion::Ok(value.clone()));
        eprintln!("an add through dqlite: {:?}", started.elapsed());
        let read = Invocation {
            f: "read",
            value: &Value::Null,
            ..add
        };
        let all: Vec<usize> = (0..=thread).collect();
        assert_eq!(client.invoke(read).await, Completion::Ok(json!(all)));

        let mut probe = probes.open(thread, 7).await.unwrap();
        let started = Instant::now();
        let write = Invocation {
            f: "availability",
            ..read
        };
        let name = members[thread].name.as_str();
        assert_eq!(probe.invoke(write).await, Completion::Ok(json!(name)));
        eprintln!("an availability write: {:?}", started.elapsed());
        // It is in the replicated table, as another node's daemon reads it from the leader.
        let other = &members[(thread + 1) % members.len()];
        let query = "SELECT description FROM projects WHERE name = 'default'";
        let database = harness_workloads::systems::lxd_family::rest::Database::Global;
        let rows = lxd.sql(other, database, query, READ).await.unwrap();
        assert_eq!(rows, [[json!(format!("{name} 7 1"))]]);
    }
}

/// On a stopped node, sources in files are readable and the others report `stopped`.
async fn stopped_reads(lxd: &Lxd, nodes: &[Node], node: &Node, members: &[&Node]) {
    for (location, reading) in all(lxd, node).await {
        match (location.source, location.label, reading) {
            (Source::Truststore, Some("local"), Reading::Members(found))
            | (Source::Cache, Some("raft_nodes"), Reading::Members(found))
            | (Source::Raft, Some("disk"), Reading::Members(found)) => {
                let got: BTreeSet<String> =
                    found.iter().map(|m| member_name(lxd, nodes, m)).collect();
                assert_eq!(got, names(members), "{location:?}");
            }
            (
                _,
                _,
                Reading::Unread {
                    kind: UnreadKind::Stopped,
                    ..
                },
            ) => {
                assert_ne!(
                    (location.source, location.label),
                    (Source::Truststore, Some("local"))
                );
            }
            (_, _, reading) => panic!("{location:?}: {reading:?}"),
        }
    }
}

async fn stops_and_kills(lxd: &Lxd, nodes: &[Node]) {
    let handles = lxd.capabilities();
    let (start, stop) = (handles.start.unwrap(), handles.stop.unwrap());
    let (kill, pause) = (handles.kill.unwrap(), handles.pause.unwrap());
    let leader = handles.leader.unwrap();
    let members: Vec<&Node> = nodes.iter().collect();

    let led = leader.leader(nodes).await.expect("a leader");
    assert_eq!(leader.voters(nodes).await.unwrap().len(), 3);
    let started = Instant::now();
    let seen = stop.stop(&led, None).await.unwrap();
    eprintln!(
        "stop of the leader: {:?}, {}",
        started.elapsed(),
        seen.detail
    );
    assert!(
        seen.detail.contains("exited with code 0"),
        "{}",
        seen.detail
    );
    stopped_reads(lxd, nodes, &led, &members).await;
    let started = Instant::now();
    while leader
        .leader(nodes)
        .await
        .is_none_or(|now| now.name == led.name)
    {
        assert!(started.elapsed() < CHANGE, "no leader");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    assert!(!lxd.can_access_data(&led, READ).await.unwrap());
    start.start(&led).await.unwrap();
    agree(lxd, nodes, &members, "the leader was stopped and started").await;

    let n2 = &nodes[1];
    kill.kill(n2).await.unwrap();
    assert!(!start.is_running(n2).await.unwrap());
    start.start(n2).await.unwrap();
    agree(lxd, nodes, &members, "n2 was killed and started").await;
    let exits = lxd.exits(n2).await.unwrap();
    assert!(exits.iter().any(|exit| exit.signal == Some(9)), "{exits:?}");

    pause.pause(n2).await.unwrap();
    for location in lxd.stores() {
        let started = Instant::now();
        let read = lxd.read(n2, location, Duration::from_millis(700)).await;
        assert!(started.elapsed() < Duration::from_secs(2));
        if location.label == Some("disk") {
            let members = &read[0].reading;
            assert!(
                matches!(members, Reading::Members(_)),
                "files do not freeze: {read:?}"
            );
            continue;
        }
        let timed_out = matches!(
            &read[0].reading,
            Reading::Unread {
                kind: UnreadKind::Timeout,
                ..
            }
        );
        assert!(timed_out, "{location:?} of a frozen daemon: {read:?}");
    }
    pause.resume(n2).await.unwrap();
    steady(lxd, nodes).await;
    agree(lxd, nodes, &members, "n2 was frozen and thawed").await;
}

/// Waits for a stable leader. A paused leader steps down when it resumes, and changes time out meanwhile.
async fn steady(lxd: &Lxd, nodes: &[Node]) {
    let leader = lxd.capabilities().leader.unwrap();
    let started = Instant::now();
    let (mut led, mut since) = (None, started);
    while led.is_none() || since.elapsed() < STEADY {
        assert!(started.elapsed() < CHANGE, "leaders keep changing");
        let now = leader.leader(nodes).await.map(|node| node.name.to_string());
        if now != led {
            (led, since) = (now, Instant::now());
        }
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    eprintln!("{led:?} leads for good after {:?}", started.elapsed());
}

/// LXD does not notify a member that is removed by force. It keeps using its connections until it restarts.
async fn removed_alive(lxd: &Lxd, nodes: &[Node]) {
    let [n1, n2, n3, n4] = nodes else { panic!() };
    lxd.stand_by(n4).await.unwrap();
    join(lxd, n1, n4).await;
    agree(lxd, nodes, &[n1, n2, n3, n4], "the third join of n4").await;
    lxd.remove(n1, n4, true, CHANGE).await.unwrap();
    agree(lxd, nodes, &[n1, n2, n3], "the forced removal of a live n4").await;
    assert!(lxd.can_access_data(n4, READ).await.unwrap());
    lxd.capabilities().kill.unwrap().kill(n4).await.unwrap();
    lxd.capabilities().start.unwrap().start(n4).await.unwrap();
    let started = Instant::now();
    assert!(!lxd.can_access_data(n4, READ * 3).await.unwrap());
    eprintln!("out after its restart: {:?}", started.elapsed());
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs --full"]
async fn joins_removes_and_faults_show_in_every_source() {
    let fixture = fixture().await;
    let nodes = &fixture.lab.nodes[..NODES];
    let [n1, n2, n3, n4] = nodes else { panic!() };
    let lxd = Lxd::new(&fixture.lab.nodes, LxdOptions::default()).unwrap();
    eprintln!("{:?}", lxd.versions(n1).await.unwrap());
    for node in &fixture.lab.nodes {
        lxd.wipe(node).await.unwrap();
    }
    let started = Instant::now();
    lxd.form(&nodes[..3]).await.unwrap();
    eprintln!("formed 3: {:?}", started.elapsed());
    agree(&lxd, nodes, &[n1, n2, n3], "forming").await;
    lxd.stand_by(n4).await.unwrap();
    assert!(!lxd.can_access_data(n4, READ).await.unwrap());
    refusals(&lxd, nodes).await;
    name_taken(&lxd, nodes).await;
    clients_work(&lxd, &nodes[..3]).await;

    lxd.stand_by(n4).await.unwrap();
    join(&lxd, n1, n4).await;
    agree(&lxd, nodes, &[n1, n2, n3, n4], "the join of n4").await;
    let listed = lxd.list(n3, CHANGE).await.unwrap();
    assert_eq!(BTreeSet::from_iter(listed), names(&[n1, n2, n3, n4]));
    assert!(lxd.can_access_data(n4, READ).await.unwrap());
    let addresses = lxd.list_database(n4).await.unwrap();
    assert_eq!(addresses.len(), 3, "{addresses:?}");

    // The removal comes before the faults, while n1 leads: LXD can leave a removed leader in raft as a spare.
    let started = Instant::now();
    lxd.remove(n1, n4, false, CHANGE).await.unwrap();
    eprintln!("removed: {:?}", started.elapsed());
    agree(&lxd, nodes, &[n1, n2, n3], "the removal of n4").await;
    assert!(!lxd.can_access_data(n4, READ).await.unwrap());
    lxd.stand_by(n4).await.unwrap();
    join(&lxd, n2, n4).await;
    agree(&lxd, nodes, &[n1, n2, n3, n4], "the second join of n4").await;
    let seen = lxd.read(n1, &lxd.stores()[3], READ).await;
    let Reading::Members(servers) = &seen[0].reading else {
        panic!("{seen:?}")
    };
    let voters = servers
        .iter()
        .filter(|server| server.role == Some(Role::Voter));
    assert_eq!(voters.count(), 3);

    stops_and_kills(&lxd, nodes).await;

    // Dead, then out by force. It may have been the leader.
    lxd.capabilities().kill.unwrap().kill(n4).await.unwrap();
    steady(&lxd, &nodes[..3]).await;
    let started = Instant::now();
    lxd.remove(n1, n4, true, CHANGE).await.unwrap();
    eprintln!("removed by force: {:?}", started.elapsed());
    agree(&lxd, nodes, &[n1, n2, n3], "the forced removal of n4").await;
    assert!(!lxd.can_access_data(n4, READ).await.unwrap());
    removed_alive(&lxd, nodes).await;
    recovery::taken_out_of_raft(&lxd, nodes).await;
    recovery::quorum_lost(&lxd, nodes).await;

    for node in &fixture.lab.nodes {
        lxd.wipe(node).await.unwrap();
        let left =
            "grep -c /srv/harness/lxd /proc/mounts; ls -A /srv/harness/lxd; pgrep -x lxd || true";
        assert_eq!(shell(node, left).await, "0");
        assert!(lxd.core_dumps(node).await.unwrap().is_empty());
    }
    fixture.lab.close().await;
    take_down(&fixture.state).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs --full, an idle machine"]
async fn reading_the_sources_costs_the_nodes_little() {
    let fixture = fixture().await;
    let members = &fixture.lab.nodes[..3];
    let lxd = Lxd::new(&fixture.lab.nodes, LxdOptions::default()).unwrap();
    for node in members {
        lxd.wipe(node).await.unwrap();
    }
    lxd.form(members).await.unwrap();
    let members: Vec<&Node> = members.iter().collect();
    agree(&lxd, &fixture.lab.nodes[..3], &members, "forming").await;
    let interval = harness_workloads::systems::lxd::DESCRIPTOR.sample_interval(members.len());
    super::reading_cost::assert_within_limit("lxd", &lxd, &members, interval).await;
}
