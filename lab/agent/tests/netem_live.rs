//! Tests the relay's delay, duplication, reordering and corruption in a private network namespace.
//! Needs root, `nfnetlink_queue`, `xt_NFQUEUE` and `nft_compat`. Without them it fails instead of skipping.

#![expect(clippy::unwrap_used, reason = "a test's helpers may fail the test")]

use std::{
    fs,
    io::{ErrorKind, Read, Write},
    net::{Shutdown, TcpListener, TcpStream, UdpSocket},
    path::Path,
    process::Command,
    sync::mpsc,
    thread,
    time::{Duration, Instant},
};

use tempfile::TempDir;

const AGENT: &str = env!("CARGO_BIN_EXE_harness-agent");
/// Packets to `PEER` go through the relay; those to `OTHER` do not.
const PEER: &str = "127.0.0.2";
const OTHER: &str = "127.0.0.3";
/// After this much silence, no more packets are expected.
const QUIET: Duration = Duration::from_millis(500);
/// A delay that a busy machine does not cause by itself, so that it distinguishes held packets from others.
const HOLD: Duration = Duration::from_millis(1500);

fn run(program: &str, arguments: &[&str]) {
    let output = Command::new(program).args(arguments).output().unwrap();
    assert!(
        output.status.success(),
        "{program} {arguments:?}: {output:?}"
    );
}

/// A relay, started and stopped as the fault's scripts do it.
struct Relay {
    notes: TempDir,
}

impl Relay {
    fn new(shape: &str) -> Self {
        let notes = TempDir::new().unwrap();
        let table = format!(
            "table ip trial {{\nchain held {{ }}\nchain output {{ type filter hook output priority -301; policy accept;\n\
             meta skgid 18497 return\nip daddr {PEER} goto held\n}}\n}}\n"
        );
        let script = notes.path().join("table");
        fs::write(&script, table).unwrap();
        run("nft", &["-f", script.to_str().unwrap()]);
        let mut arguments = vec![
            "netem-start",
            notes.path().to_str().unwrap(),
            "trial",
            "65535",
        ];
        arguments.extend(shape.split(' '));
        run(AGENT, &arguments);
        Self { notes }
    }

    /// Waits for the relay to drain, then returns `TAKEN TOUCHED SENT LEAST_US MOST_US LOST PASSED`.
    fn counts(&self) -> Vec<u64> {
        thread::sleep(QUIET);
        let text = fs::read_to_string(self.notes.path().join("counts")).unwrap();
        text.split_whitespace()
            .map(|word| word.parse().unwrap())
            .collect()
    }

    fn pid(&self) -> String {
        let text = fs::read_to_string(self.notes.path().join("pid")).unwrap();
        text.split(' ').next().unwrap().to_owned()
    }
}

impl Drop for Relay {
    fn drop(&mut self) {
        let process = format!("/proc/{}", self.pid());
        let started = Instant::now();
        // Retry, because the relay may be writing a file there.
        while let Err(error) = fs::remove_dir_all(self.notes.path()) {
            assert!(started.elapsed() < Duration::from_secs(5), "{error}");
        }
        // The relay is an orphan, and stays a zombie if init does not reap it.
        let lives = || {
            fs::read_to_string(format!("{process}/status"))
                .is_ok_and(|status| !status.contains("State:\tZ"))
        };
        while lives() {
            assert!(
                started.elapsed() < Duration::from_secs(5),
                "the relay outlives its state folder"
            );
            thread::sleep(Duration::from_millis(10));
        }
        run("nft", &["delete table ip trial"]);
    }
}

/// Sends numbered packets, and listens until `HOLD` and a silence have passed since the last. Returns each number
/// with its latency, in order of arrival.
fn send(to: &str, count: u32) -> Vec<(u32, Duration)> {
    let receiver = UdpSocket::bind((to, 0)).unwrap();
    receiver.set_read_timeout(Some(QUIET)).unwrap();
    let address = receiver.local_addr().unwrap();
    let started = Instant::now();
    let (sending, is_over) = mpsc::channel::<()>();
    let listening = thread::spawn(move || {
        let mut received = Vec::new();
        let mut bytes = [0; 64];
        loop {
            let was_over = is_over.try_recv() == Err(mpsc::TryRecvError::Disconnected);
            match receiver.recv(&mut bytes) {
                Ok(12) => {
                    let number = u32::from_ne_bytes(bytes[..4].try_into().unwrap());
                    let sent = u64::from_ne_bytes(bytes[4..12].try_into().unwrap());
                    received.push((number, started.elapsed() - Duration::from_nanos(sent)));
                }
                Err(error)
                    if [ErrorKind::WouldBlock, ErrorKind::TimedOut].contains(&error.kind()) =>
                {
                    if was_over {
                        return received;
                    }
                }
                other => panic!("{other:?}"),
            }
        }
    });
    let sender = UdpSocket::bind("127.0.0.1:0").unwrap();
    for number in 0..count {
        let sent = u64::try_from(started.elapsed().as_nanos()).unwrap();
        let bytes = [&number.to_ne_bytes()[..], &sent.to_ne_bytes()].concat();
        sender.send_to(&bytes, address).unwrap();
        thread::sleep(Duration::from_millis(2));
    }
    thread::sleep(HOLD);
    drop(sending);
    listening.join().unwrap()
}

fn checksum_errors() -> u64 {
    let text = fs::read_to_string("/proc/net/snmp").unwrap();
    let mut lines = text.lines().filter(|line| line.starts_with("Udp:"));
    let (names, values) = (lines.next().unwrap(), lines.next().unwrap());
    let at = names
        .split(' ')
        .position(|name| name == "InCsumErrors")
        .unwrap();
    values.split(' ').nth(at).unwrap().parse().unwrap()
}

#[test]
fn packets_are_impaired_as_requested() {
    let own = std::env::current_exe().unwrap();
    let inside = [
        "-n",
        own.to_str().unwrap(),
        "--ignored",
        "--exact",
        "in_a_network_of_its_own",
        "--nocapture",
    ];
    run("timeout", &[&["120", "unshare"], &inside[..]].concat());
}

#[test]
#[ignore = "helper: the test above calls it in a network of its own"]
fn in_a_network_of_its_own() {
    let links = fs::read_dir("/sys/class/net").unwrap().count();
    assert!(Path::new("/proc/self/net").exists() && links > 0);
    run("ip", &["link", "set", "lo", "mtu", "1500", "up"]);
    late();
    twice();
    out_of_order();
    damaged();
    delay_does_not_stall_or_corrupt_tcp();
    without_a_relay_packets_pass();
}

fn late() {
    let relay = Relay::new(&format!("slow {} 10", HOLD.as_millis() + 10));
    let received = send(PEER, 100);
    assert_eq!(received.len(), 100);
    for (number, late) in &received {
        assert!((HOLD..HOLD * 2).contains(late), "{number} {late:?}");
    }
    let quick = send(OTHER, 20);
    assert_eq!(quick.len(), 20);
    assert!(quick.iter().all(|(_, late)| *late < HOLD), "{quick:?}");
    let counts = relay.counts();
    assert_eq!(
        (counts[0], counts[1], counts[2], counts[5], counts[6]),
        (100, 100, 100, 0, 0)
    );
    let least = Duration::from_micros(counts[3]);
    assert!(least >= HOLD && counts[4] > counts[3], "{counts:?}");
}

fn twice() {
    let relay = Relay::new("duplicate 40");
    let received = send(PEER, 200);
    let counts = relay.counts();
    assert!((50..110).contains(&counts[1]), "{counts:?}");
    assert_eq!(counts[2], 200 + counts[1]);
    assert_eq!(received.len() as u64, counts[2]);
    let again = received
        .windows(2)
        .filter(|pair| pair[0].0 == pair[1].0)
        .count();
    assert_eq!(again as u64, counts[1]);
}

fn out_of_order() {
    let relay = Relay::new(&format!("reorder 25 {}", HOLD.as_millis()));
    let received = send(PEER, 200);
    let counts = relay.counts();
    assert_eq!(received.len(), 200);
    let early = received.iter().filter(|(_, late)| *late < HOLD).count();
    assert_eq!(early as u64, counts[1], "{received:?}");
    assert!(
        received.windows(2).any(|pair| pair[0].0 > pair[1].0),
        "{received:?}"
    );
}

fn damaged() {
    let relay = Relay::new("corrupt 30");
    let before = checksum_errors();
    let received = send(PEER, 200);
    let counts = relay.counts();
    let lost = 200 - received.len() as u64;
    // Packets with a flipped port or length bit are lost without counting as checksum errors.
    assert_eq!(lost, counts[1], "{counts:?}");
    let found = checksum_errors() - before;
    assert!(found <= lost && found * 10 >= lost * 5, "{found} of {lost}");
}

/// Delayed packets count as sent, so TCP does not stall after two of them.
fn delay_does_not_stall_or_corrupt_tcp() {
    const BYTES: usize = 4 << 20;
    let _relay = Relay::new("slow 50 0");
    let listener = TcpListener::bind((PEER, 0)).unwrap();
    let address = listener.local_addr().unwrap();
    let sent: Vec<u8> = (0..BYTES).map(|at| (at % 251) as u8).collect();
    let expected = sent.clone();
    let started = Instant::now();
    let sending = thread::spawn(move || {
        let mut stream = TcpStream::connect(address).unwrap();
        stream.write_all(&sent).unwrap();
        stream.shutdown(Shutdown::Write).unwrap();
        let mut end = Vec::new();
        stream.read_to_end(&mut end).unwrap();
    });
    let (mut stream, _) = listener.accept().unwrap();
    stream
        .set_read_timeout(Some(Duration::from_secs(20)))
        .unwrap();
    let mut got = Vec::new();
    stream.read_to_end(&mut got).unwrap();
    drop(stream);
    sending.join().unwrap();
    assert!(got == expected, "bytes differ");
    // With packets held in the queue, TCP would send two segments per 50 ms and need over a minute.
    assert!(
        started.elapsed() < Duration::from_secs(20),
        "{:?}",
        started.elapsed()
    );
}

fn without_a_relay_packets_pass() {
    let relay = Relay::new("slow 5000 0");
    run("kill", &["-9", &relay.pid()]);
    thread::sleep(QUIET);
    let received = send(PEER, 20);
    assert_eq!(received.len(), 20);
    assert!(
        received.iter().all(|(_, late)| *late < HOLD),
        "{received:?}"
    );
}
