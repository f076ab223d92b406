//! Probes on real containers of one image, which share the program's inode. A joining `dqlite-demo` is
//! killed, stopped or counted at a function of go-dqlite or libdqlite; the other nodes are unaffected.
//!
//! Needs the feature `live`, root and the packages of `lab/install`, and fails without them. It uses its
//! own state folder and the machine's images (`HARNESS_IMAGES` or the default), which it builds if missing.

use std::{
    future::Future,
    path::Path,
    sync::Arc,
    time::{Duration, Instant},
};

use harness_core::frame::guard::GuardRequest;
use harness_lab::{
    Daemon, Exec, Lab, Node, TransportError, lab,
    probe::{Fire, Keep, ProbeError, ProbeHit, ProbeMethod, ProbeOrder, ProbeSignal, Site},
    provider::{BuiltInSpec, LabSpec, ProgressFn},
    state::StateFolder,
};
use harness_nemesis::{
    points::{ArmedPoint, Functions, PointError, Programs},
    symbols::Function,
};
use regex::Regex;

const DEMO: &str = "dqlite-demo";
const LIBRARY: &str = "/usr/lib/x86_64-linux-gnu/libdqlite.so.0";
/// Called by the joiner, but not by the member that admits it.
const ADD: &str = "github.com/canonical/go-dqlite/client.(*Client).Add";
/// Every Go program enters this constantly.
const SCHEDULE: &str = "runtime.schedule";
/// Starts a goroutine. Entered many times before the join.
const GO: &str = "runtime.newproc1";
/// Where the kernel's signal frame of x86-64 keeps the instruction pointer that was interrupted.
const SAVED_COUNTER_AT: u64 = 176;
const BASE: &str = "/srv/harness/crashpoint";
/// Timeout for a join to reach a probed function.
const JOIN_LIMIT: Duration = Duration::from_secs(20);

struct Fixture {
    state: StateFolder,
    lab: Lab,
    programs: Programs,
}

impl Fixture {
    async fn up(bridge: &'static str, subnet: &'static str) -> Self {
        assert!(
            rustix::process::geteuid().is_root(),
            "the live tests need root: run ./lab/test"
        );
        let state = StateFolder::from_environment().unwrap();
        let spec = LabSpec::Lxc(BuiltInSpec {
            nodes: 3,
            bridge: bridge.into(),
            subnet: subnet.parse().unwrap(),
            ..BuiltInSpec::default()
        });
        let lock = state.lock("test").unwrap();
        let quiet: ProgressFn = Arc::new(|_| {});
        let lab = lab::up(&state, &lock, &spec, &super::software::up_options(), &quiet).await;
        drop(lock);
        let fixture = Self {
            state,
            lab: lab.unwrap(),
            programs: Programs::default(),
        };
        for node in [0, 2] {
            let pid = fixture.start(node).await;
            fixture.wait_for_member(node, pid).await;
        }
        fixture
    }

    fn node(&self, index: usize) -> &Node {
        &self.lab.nodes[index]
    }

    /// Starts the demo; every node but the first joins it.
    async fn start(&self, index: usize) -> u32 {
        let node = self.node(index);
        let address = |port: u16| format!("{}:{port}", node.address);
        let mut argv: Vec<String> = [
            DEMO,
            "--api",
            &address(8001),
            "--db",
            &address(9001),
            "--dir",
        ]
        .map(str::to_owned)
        .to_vec();
        argv.push(format!("{BASE}/data"));
        if index > 0 {
            argv.extend(["--join".into(), format!("{}:9001", self.node(0).address)]);
        }
        let daemon = Daemon {
            argv,
            env: Vec::new(),
            pid_file: format!("{BASE}/pid").into(),
            log_file: format!("{BASE}/log").into(),
            exit_file: format!("{BASE}/exit").into(),
        };
        self.script(
            index,
            &format!("rm -rf {BASE}/data && mkdir -p {BASE}/data"),
        )
        .await;
        node.transport.spawn(daemon).await.unwrap()
    }

    async fn script(&self, index: usize, script: &str) -> String {
        let output = self
            .node(index)
            .transport
            .exec(Exec::shell(script))
            .await
            .unwrap();
        assert!(
            output.status.success(),
            "{script}: {:?} {}",
            output.status,
            output.stderr_text()
        );
        output.stdout_text()
    }

    /// How the demo ended: a line such as `{"pid":7,"signal":9,…}`.
    async fn end_of(&self, index: usize) -> String {
        let wait = format!(
            "n=0; while [ ! -s {BASE}/exit ] && [ $n -lt 500 ]; do n=$((n+1)); sleep 0.02; done; cat {BASE}/exit"
        );
        self.script(index, &wait).await
    }

    async fn wait_for_member(&self, index: usize, pid: u32) {
        let answers = format!(
            "n=0; until [ -d /proc/{pid} ] && bash -c '</dev/tcp/{}/8001' 2>/dev/null; do n=$((n+1)); [ $n -lt 500 ] || exit 1; sleep 0.02; done",
            self.node(index).address
        );
        self.script(index, &answers).await;
    }

    /// Eight bytes of a process' memory.
    async fn memory(&self, index: usize, pid: u32, address: u64) -> Vec<u8> {
        let read =
            format!("dd if=/proc/{pid}/mem bs=1 count=8 skip={address} 2>/dev/null | od -An -tx1");
        let text = self.script(index, &read).await;
        text.split_ascii_whitespace()
            .map(|byte| u8::from_str_radix(byte, 16).unwrap())
            .collect()
    }

    /// The bytes at a function's entry in the memory of a process.
    async fn entry_in(&self, index: usize, pid: u32, function: &Function) -> Vec<u8> {
        self.memory(index, pid, function.address).await
    }

    /// Descriptors of perf and BPF that any process of the node holds.
    async fn probe_fd_count(&self, index: usize) -> usize {
        let list = "ls -l /proc/[0-9]*/fd 2>/dev/null | grep -c -E 'bpf|perf_event' || true";
        self.script(index, list).await.trim().parse().unwrap()
    }

    /// Arms a kill at the join request, with a probe that outlives sshd.
    async fn arm_kept(&self, index: usize, key: &str, for_ms: u64) -> ArmedPoint {
        let fire = Fire {
            nth: 1,
            signal: Some(ProbeSignal::Kill),
        };
        let keep = Keep {
            key: key.to_owned(),
            for_ms,
        };
        let (programs, node) = (&self.programs, self.node(index));
        let armed = Functions::arm(programs, node, Path::new(DEMO), ADD, fire, Some(keep));
        armed.await.unwrap()
    }

    /// Kills the sshd processes of our connections. The next request reconnects.
    async fn kill_sshd(&self, index: usize) {
        let kill = Exec::shell("pkill -KILL -f '^sshd: root@'");
        // The command kills its own connection.
        assert!(self.node(index).transport.exec(kill).await.is_err());
    }

    async fn pids(&self) -> (String, String) {
        let alive = format!("read -r p s <{BASE}/pid && [ -d /proc/$p ] && echo $p $s");
        (self.script(0, &alive).await, self.script(2, &alive).await)
    }

    async fn down(self) {
        self.lab.close().await;
        let lock = self.state.lock("test").unwrap();
        lab::down(&self.state, &lock).await.unwrap();
    }
}

async fn fired(wait: impl Future<Output = Result<ProbeHit, ProbeError>>) -> ProbeHit {
    let fired = tokio::time::timeout(JOIN_LIMIT, wait).await;
    fired.expect("the function was never entered").unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn all_joiners_die_at_the_function_and_their_neighbours_do_not_notice() {
    let lab = Fixture::up("hltpkill", "10.171.0.0/24").await;
    let neighbours = lab.pids().await;
    let inode = format!("stat -c %i $(command -v {DEMO})");
    assert_eq!(lab.script(0, &inode).await, lab.script(1, &inode).await);
    let mut late = Vec::new();
    for round in 0..super::rounds() {
        let point = lab.programs.arm(
            lab.node(1),
            Path::new(DEMO),
            ADD,
            1,
            Some(ProbeSignal::Kill),
        );
        let point = point.await.unwrap();
        assert_eq!(point.probe.fired(), None);
        let pid = lab.start(1).await;
        let hit = fired(point.probe.wait_fired()).await;
        assert_eq!(
            (hit.pid, hit.hit, hit.signal_errno),
            (pid, 1, Some(0)),
            "round {round}: {hit:?}"
        );
        assert_eq!(hit.ip, point.function.address, "round {round}");
        assert!(hit.monotonic_ns > point.probe.armed().monotonic_ns);
        let end = lab.end_of(1).await;
        assert!(end.contains("\"signal\":9"), "round {round}: {end}");
        let wall: u128 = end
            .split("\"wall_ns\":")
            .nth(1)
            .unwrap()
            .trim_end_matches(['}', '\n'])
            .parse()
            .unwrap();
        late.push((wall - u128::try_from(hit.wall_ns).unwrap()) / 1000);
        let ended = point.probe.disarm().await.unwrap();
        assert_eq!(
            (ended.hits.as_slice(), ended.lost),
            ([1].as_slice(), 0),
            "round {round}"
        );
        assert_eq!(
            point.probe.disarm().await.unwrap(),
            ended,
            "disarming twice says the same"
        );
    }
    late.sort_unstable();
    eprintln!(
        "from the entry to the end of the process: {} to {} µs",
        late[0],
        late[late.len() - 1]
    );
    assert_eq!(lab.pids().await, neighbours);
    assert_eq!(
        lab.probe_fd_count(1).await,
        0,
        "descriptors of probes are left"
    );

    // The other nodes enter this function constantly and are unaffected. This node does once it starts.
    let point = lab.programs.arm(
        lab.node(1),
        Path::new(DEMO),
        SCHEDULE,
        1,
        Some(ProbeSignal::Kill),
    );
    let point = point.await.unwrap();
    let call = format!(
        "for n in 1 2 3 4 5; do bash -c '</dev/tcp/{}/8001'; sleep 0.1; done",
        lab.node(0).address
    );
    lab.script(0, &call).await;
    assert_eq!(point.probe.fired(), None);
    lab.start(1).await;
    fired(point.probe.wait_fired()).await;
    let ended = point.probe.disarm().await.unwrap();
    assert!(
        ended.elsewhere > 0,
        "the neighbours never entered {SCHEDULE}"
    );
    eprintln!("entered elsewhere while armed: {}", ended.elsewhere);
    assert_eq!(lab.pids().await, neighbours);

    // Without a probe the same join goes through.
    let pid = lab.start(1).await;
    lab.wait_for_member(1, pid).await;
    lab.down().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_process_stops_at_the_function_and_can_resume() {
    let lab = Fixture::up("hltpstop", "10.172.0.0/24").await;
    let neighbours = lab.pids().await;
    let point = lab.programs.arm(
        lab.node(1),
        Path::new(DEMO),
        ADD,
        1,
        Some(ProbeSignal::Stop),
    );
    let point = point.await.unwrap();
    let pid = lab.start(1).await;
    let hit = fired(point.probe.wait_fired()).await;
    let state = format!("sed 's/.*) //' /proc/{pid}/stat | cut -c1");
    let started = Instant::now();
    while lab.script(1, &state).await.trim() != "T" {
        assert!(
            started.elapsed() < Duration::from_secs(5),
            "state T was never seen"
        );
    }
    // The thread is stopped at the function, or in Go's signal handler entered from there.
    let at = format!("cat /proc/{pid}/task/{}/syscall", hit.tid);
    let at = lab.script(1, &at).await;
    let numbers: Vec<u64> = at
        .split_ascii_whitespace()
        .filter_map(|word| u64::from_str_radix(word.strip_prefix("0x")?, 16).ok())
        .collect();
    let [stack, mut counter] = numbers[..] else {
        panic!("it does not stand still: {at}");
    };
    let program = lab
        .programs
        .read(lab.node(1), Path::new(DEMO))
        .await
        .unwrap();
    if program.symbols.find("runtime.cgoSigtramp").unwrap().address == counter {
        let saved = lab.memory(1, pid, stack + SAVED_COUNTER_AT).await;
        counter = u64::from_le_bytes(saved.try_into().unwrap());
    }
    let within = point.function.address..point.function.address + 16;
    assert!(
        within.contains(&counter),
        "it stands at {counter:#x}, not in {within:x?}: {at}"
    );
    // The process stays stopped after the probe is removed.
    assert_eq!(point.probe.disarm().await.unwrap().hits, [1]);
    tokio::time::sleep(Duration::from_millis(500)).await;
    assert_eq!(lab.script(1, &state).await.trim(), "T");
    lab.script(1, &format!("kill -CONT {pid}")).await;
    lab.wait_for_member(1, pid).await;
    assert_eq!(lab.pids().await, neighbours);
    lab.down().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn hits_are_counted_and_only_the_one_that_was_named_fires() {
    let lab = Fixture::up("hltpnth", "10.173.0.0/24").await;
    let program = lab
        .programs
        .read(lab.node(1), Path::new(DEMO))
        .await
        .unwrap();

    // It dies at its third entry, not before and not after.
    let (node, demo) = (lab.node(1), Path::new(DEMO));
    let point = lab
        .programs
        .arm(node, demo, GO, 3, Some(ProbeSignal::Kill))
        .await
        .unwrap();
    let pid = lab.start(1).await;
    let hit = fired(point.probe.wait_fired()).await;
    assert_eq!((hit.pid, hit.hit), (pid, 3));
    assert!(lab.end_of(1).await.contains("\"signal\":9"));
    assert_eq!(point.probe.disarm().await.unwrap().hits, [3]);

    // Count without a signal, and at the same time trace the go-dqlite functions that a join enters.
    let point = lab.programs.arm(node, demo, GO, 2, None).await.unwrap();
    let pattern = Regex::new(r"^github\.com/canonical/go-dqlite/").unwrap();
    let functions: Vec<Function> = program.symbols.matching(&pattern).cloned().collect();
    let count = functions.len();
    let trace = lab
        .programs
        .trace(lab.node(1), &program, functions, 1)
        .await
        .unwrap();
    assert_eq!(trace.probe.armed().method, ProbeMethod::UprobeMulti);
    let pid = lab.start(1).await;
    lab.wait_for_member(1, pid).await;
    let ended = trace.probe.disarm().await.unwrap();
    let mut hits = trace.probe.progress().hits;
    hits.sort_by_key(|hit| hit.monotonic_ns);
    let order: Vec<&str> = hits
        .iter()
        .map(|hit| trace.functions[hit.site as usize].name.as_str())
        .collect();
    eprintln!(
        "{} of {count} functions entered, {} ms to attach",
        order.len(),
        trace.probe.armed().attach_ns / 1_000_000
    );
    let position = |name: &str| {
        order
            .iter()
            .position(|known| known.ends_with(name))
            .unwrap_or_else(|| panic!("{name} in {order:?}"))
    };
    assert!(position("/app.New") < position("/client.(*Client).Add"));
    assert!(position("/client.(*Client).Add") < position("/client.(*Client).Assign"));
    for hit in &hits {
        assert_eq!(
            (hit.pid, hit.hit, hit.fired, hit.signal_errno),
            (pid, 1, false, None)
        );
        assert_eq!(hit.ip, trace.functions[hit.site as usize].address);
    }
    let counted = ended.hits.iter().filter(|count| **count > 0).count();
    assert_eq!(
        counted,
        order.len(),
        "each function that was entered is reported once"
    );
    assert_eq!(ended.lost, 0);
    let hit = fired(point.probe.wait_fired()).await;
    assert_eq!((hit.pid, hit.hit, hit.signal_errno), (pid, 2, None));
    assert!(point.probe.disarm().await.unwrap().hits[0] > 10);
    lab.down().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_library_s_export_is_a_crash_point_and_nothing_of_a_probe_is_left() {
    let lab = Fixture::up("hltplib", "10.174.0.0/24").await;
    let neighbours = lab.pids().await;
    let first: u32 = neighbours.0.split(' ').next().unwrap().parse().unwrap();
    let (node, library) = (lab.node(1), Path::new(LIBRARY));
    let point = lab.programs.arm(
        node,
        library,
        "dqlite_node_start",
        1,
        Some(ProbeSignal::Kill),
    );
    let point = point.await.unwrap();
    let pid = lab.start(1).await;
    assert_eq!(fired(point.probe.wait_fired()).await.pid, pid);
    assert!(lab.end_of(1).await.contains("\"signal\":9"));
    // Dropping a probe disarms it.
    drop(point);
    let started = Instant::now();
    while lab.probe_fd_count(1).await > 0 {
        assert!(
            started.elapsed() < Duration::from_secs(5),
            "descriptors of probes are left"
        );
    }

    // Every process of the inode has the breakpoint while the probe is armed, and none afterwards. A
    // probe without a hit reports that.
    let point = lab
        .programs
        .arm(node, Path::new(DEMO), ADD, 1, Some(ProbeSignal::Kill))
        .await
        .unwrap();
    assert_eq!(lab.entry_in(0, first, &point.function).await[0], 0xcc);
    assert!(lab.probe_fd_count(1).await > 0);
    let ended = point.probe.disarm().await.unwrap();
    // The labs of other tests run the same file, so their joins may count as hits elsewhere.
    assert_eq!(ended.hits, [0]);
    assert!(matches!(
        point.probe.wait_fired().await,
        Err(ProbeError::NotFired { hits: 0, .. })
    ));
    assert_eq!(
        lab.entry_in(0, first, &point.function).await,
        point.function.entry
    );
    assert_eq!(lab.probe_fd_count(1).await, 0);

    // Probes end with their agent, and a waiting task gets an error.
    let point = lab
        .programs
        .arm(node, Path::new(DEMO), ADD, 1, Some(ProbeSignal::Kill))
        .await
        .unwrap();
    node.transport.close().await;
    assert!(matches!(
        point.probe.wait_fired().await,
        Err(ProbeError::Lost { .. })
    ));
    let pid = lab.start(1).await;
    lab.wait_for_member(1, pid).await;
    assert_eq!(
        lab.entry_in(0, first, &point.function).await,
        point.function.entry
    );
    assert_eq!(lab.pids().await, neighbours);
    lab.down().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn every_function_of_a_program_can_be_traced_and_what_is_wrong_is_refused() {
    let lab = Fixture::up("hltpmany", "10.175.0.0/24").await;
    let node = lab.node(1);
    let program = lab.programs.read(node, Path::new(DEMO)).await.unwrap();
    for count in [1, 100, 1000, program.symbols.functions().len()] {
        // The kernel cannot probe every instruction, so up to 1% of the functions may be skipped.
        let functions: Vec<Function> = program
            .symbols
            .functions()
            .iter()
            .take(count)
            .cloned()
            .collect();
        let started = Instant::now();
        let trace = lab.programs.trace(node, &program, functions, 1).await;
        let trace = trace.unwrap_or_else(|error| panic!("{count}: {error:?}"));
        let armed = started.elapsed();
        let started = Instant::now();
        trace.probe.disarm().await.unwrap();
        eprintln!(
            "{count} functions: attached in {} ms, armed after {armed:?}, gone after {:?}, by {:?}, {} not probeable",
            trace.probe.armed().attach_ns / 1_000_000,
            started.elapsed(),
            trace.probe.armed().method,
            trace.probe.armed().unprobed.len()
        );
        let unprobed = trace.probe.armed().unprobed.len();
        assert!(unprobed * 100 <= count, "{unprobed} of {count}");
    }
    let function = program.symbols.find(ADD).unwrap();
    let wrong = ProbeOrder {
        keep: None,
        path: program.path.clone(),
        sites: vec![Site {
            offset: function.file_offset + 1,
            entry: u64::from_le_bytes(function.entry),
        }],
        report_hits: 1,
        fire: None,
    };
    let refused = node.transport.probes().unwrap().arm(wrong).await;
    let error = refused.unwrap_err();
    assert!(matches!(error, TransportError::Refused { .. }), "{error}");
    let source = std::error::Error::source(&error).unwrap().to_string();
    assert!(source.contains("is not what was resolved"), "{source}");
    let missing = lab
        .programs
        .arm(node, Path::new("no-such-program"), ADD, 1, None)
        .await;
    assert!(
        matches!(missing, Err(PointError::NoProgram { .. })),
        "{missing:?}"
    );
    let missing = lab
        .programs
        .arm(node, Path::new(DEMO), "main.mian", 1, None)
        .await;
    let error = missing.unwrap_err().to_string();
    assert!(error.contains("no function is called main.mian"), "{error}");
    lab.down().await;
}

/// The agent outlives its sshd. A probe stays armed, fires while disconnected, and reports the hit
/// later.
#[tokio::test(flavor = "multi_thread")]
async fn a_probe_outlives_its_sshd_and_still_fires() {
    let lab = Fixture::up("hltpssh", "10.177.0.0/24").await;

    // The probe fires while disconnected. The next connection learns the process and the time.
    let point = lab.arm_kept(1, "run-1", 20_000).await;
    assert!(!point.probe.armed().kept);
    lab.kill_sshd(1).await;
    let lost = point.probe.wait_fired().await;
    assert!(matches!(lost, Err(ProbeError::Lost { .. })), "{lost:?}");
    let pid = lab.start(1).await;
    assert!(lab.end_of(1).await.contains("\"signal\":9"));
    let again = lab.arm_kept(1, "run-1", 20_000).await;
    assert!(again.probe.armed().kept);
    assert_eq!(
        again.probe.armed().monotonic_ns,
        point.probe.armed().monotonic_ns
    );
    let hit = fired(again.probe.wait_fired()).await;
    assert_eq!((hit.pid, hit.hit, hit.signal_errno), (pid, 1, Some(0)));
    assert_eq!(again.probe.disarm().await.unwrap().hits, [1]);
    assert_eq!(lab.probe_fd_count(1).await, 0);

    // The probe is taken over twice before it fires.
    let _first = lab.arm_kept(1, "run-2", 20_000).await;
    lab.kill_sshd(1).await;
    let second = lab.arm_kept(1, "run-2", 20_000).await;
    assert!(second.probe.armed().kept);
    lab.kill_sshd(1).await;
    let third = lab.arm_kept(1, "run-2", 20_000).await;
    assert!(third.probe.armed().kept);
    let pid = lab.start(1).await;
    let hit = fired(third.probe.wait_fired()).await;
    assert_eq!((hit.pid, hit.hit), (pid, 1));
    assert!(third.probe.disarm().await.is_ok());
    assert_eq!(lab.probe_fd_count(1).await, 0);

    // An expired probe is removed and kills nothing.
    let _short = lab.arm_kept(1, "run-3", 500).await;
    lab.kill_sshd(1).await;
    tokio::time::sleep(Duration::from_secs(2)).await;
    assert_eq!(lab.probe_fd_count(1).await, 0);
    let pid = lab.start(1).await;
    lab.wait_for_member(1, pid).await;
    let fresh = lab.arm_kept(1, "run-3", 500).await;
    assert!(!fresh.probe.armed().kept);
    assert!(fresh.probe.disarm().await.is_ok());

    // Purging the guard, as `lab heal` does, also disarms kept probes.
    let _fourth = lab.arm_kept(1, "run-4", 20_000).await;
    lab.kill_sshd(1).await;
    assert!(lab.probe_fd_count(1).await > 0);
    let node = lab.node(1);
    let stand_down = GuardRequest {
        purge: true,
        ..GuardRequest::default()
    };
    let agent = node.transport.agent().unwrap();
    agent.guard(&stand_down).await.unwrap();
    assert_eq!(lab.probe_fd_count(1).await, 0);
    lab.down().await;
}
