//! `harness bench simultaneity`: the skew of a signal sent to all nodes.
//!
//! Each node runs a sleeping process. A round stops all of them twice: through the agents at a scheduled
//! instant, and through parallel `ssh NODE kill` over open connections. The timestamp is taken on the node
//! when `kill` returns (by `date` for ssh) and converted to the controller's clock. Clock offsets have error
//! bounds; the figures "with bounds" widen the skew by them at both ends.

use std::{path::Path, time::Duration};

use harness_core::{
    exit::Exit,
    frame::signal::{SignalName, SignalRequest},
};
use harness_engine::{
    failure::{Failure, chain},
    lab,
};
use harness_lab::{ClockOffset, Daemon, Exec, Node, TransportError, lab::Lab};
use harness_nemesis::instant::Instants;
use serde::Serialize;
use serde_json::json;
use tokio::{process::Command, task::JoinSet};

use crate::terminal;

/// Lead time of the scheduled instant, as for faults. On a busy machine a request can take 100 ms to arrive.
const LEAD_TIME: Duration = Duration::from_millis(250);
/// Rounds between measurements of the clock offsets.
const MEASURE_EVERY: u32 = 20;
/// Scratch directory on each node.
const FOLDER: &str = "/run/harness-bench";

/// The sleeping process on a node.
struct Sleeper {
    node: Node,
    pid: u32,
}

#[derive(Clone, Copy, Debug, Default, Serialize)]
struct SkewPercentiles {
    p50_ns: i64,
    p99_ns: i64,
    max_ns: i64,
}

impl SkewPercentiles {
    fn of(mut each: Vec<i64>) -> Self {
        each.sort_unstable();
        let at = |share: f64| {
            // Nearest-rank percentile.
            let rank = (share * each.len() as f64).ceil().max(1.0) as usize;
            each.get(rank - 1).copied().unwrap_or_default()
        };
        Self {
            p50_ns: at(0.5),
            p99_ns: at(0.99),
            max_ns: at(1.0),
        }
    }

    fn describe(&self) -> String {
        let ms = |ns: i64| ns as f64 / 1e6;
        format!(
            "p50 {:.3} ms  p99 {:.3} ms  max {:.3} ms",
            ms(self.p50_ns),
            ms(self.p99_ns),
            ms(self.max_ns)
        )
    }
}

/// When a node sent the signal, on the controller's clock, with its error bound.
#[derive(Clone, Copy, Debug)]
struct SignalTime {
    at_ns: i64,
    bound_ns: i64,
}

/// Latest minus earliest, without and with the bounds.
fn spread(sent: &[SignalTime]) -> (i64, i64) {
    let latest = |f: fn(&SignalTime) -> i64| sent.iter().map(f).max().unwrap_or_default();
    let earliest = |f: fn(&SignalTime) -> i64| sent.iter().map(f).min().unwrap_or_default();
    (
        latest(|sent| sent.at_ns) - earliest(|sent| sent.at_ns),
        latest(|sent| sent.at_ns + sent.bound_ns) - earliest(|sent| sent.at_ns - sent.bound_ns),
    )
}

pub fn simultaneity(rounds: u32, json: bool) -> Result<Exit, Failure> {
    lab::elevate_to_read()?;
    let state = lab::state()?;
    let _lock = lab::lock(&state, "bench simultaneity")?;
    let sockets = tempfile::tempdir()
        .map_err(|e| Failure::because("cannot create a temporary folder", &e))?;
    harness_engine::lab::runtime()?.block_on(async {
        let lab = Lab::load(&state).map_err(|error| lab::failure(&error))?;
        lab.connect().await.map_err(|error| lab::failure(&error))?;
        let ssh = OpenSshClient {
            config: state.ssh_config(),
            sockets: sockets.path().to_owned(),
        };
        let measured = bench(&lab, rounds, &ssh).await;
        ssh.close(&lab.nodes).await;
        for node in &lab.nodes {
            // Wait for the supervisor to write exit.json, which would otherwise race with `rm`.
            let clear = format!(
                "[ -e {FOLDER}/pid ] && read -r pid start <{FOLDER}/pid && kill -KILL \"$pid\"; n=0; while [ ! -s {FOLDER}/exit.json ] && [ $n -lt 250 ]; do n=$((n+1)); sleep 0.02; done; rm -rf {FOLDER}"
            );
            if let Err(error) = node.transport.exec(Exec::shell(clear)).await {
                terminal::eprint(&format!("harness: {}", chain(&error)));
            }
        }
        lab.close().await;
        print(&measured?, lab.nodes.len(), json);
        Ok(Exit::Valid)
    })
}

#[derive(Debug, Serialize)]
struct SkewResults {
    rounds: u32,
    agent: SkewPercentiles,
    agent_with_bounds: SkewPercentiles,
    /// Delay after the scheduled instant.
    agent_late: SkewPercentiles,
    ssh: SkewPercentiles,
    ssh_with_bounds: SkewPercentiles,
    /// Largest error bound of the clock offsets.
    worst_bound_ns: u64,
}

fn print(measured: &SkewResults, nodes: usize, json: bool) {
    if json {
        crate::json::print(json!(measured));
        return;
    }
    terminal::print(&format!(
        "{} rounds over {nodes} nodes, skew between the first and the last signal; clock error at most {:.3} ms",
        measured.rounds,
        measured.worst_bound_ns as f64 / 1e6
    ));
    for (what, spread) in [
        ("agents, bounds added ", &measured.agent_with_bounds),
        ("agents, as measured  ", &measured.agent),
        ("agents, after instant", &measured.agent_late),
        ("ssh, bounds added    ", &measured.ssh_with_bounds),
        ("ssh, as measured     ", &measured.ssh),
    ] {
        terminal::print(&format!("{what}  {}", spread.describe()));
    }
}

async fn bench(lab: &Lab, rounds: u32, ssh: &OpenSshClient) -> Result<SkewResults, Failure> {
    let failed = |error: TransportError| Failure::harness(chain(&error));
    let mut targets = Vec::new();
    for node in &lab.nodes {
        let file = |name: &str| Path::new(FOLDER).join(name);
        let daemon = Daemon {
            argv: vec!["sleep".to_owned(), "86400".to_owned()],
            env: Vec::new(),
            pid_file: file("pid"),
            log_file: file("log"),
            exit_file: file("exit.json"),
        };
        let pid = node.transport.spawn(daemon).await.map_err(failed)?;
        let node = node.clone();
        targets.push(Sleeper { node, pid });
    }
    // Warm up: this opens the connections.
    ssh.stop(&targets).await?;
    signal(&targets, SignalName::Cont, None).await?;
    let nodes: Vec<&Node> = lab.nodes.iter().collect();
    let mut clocks: Vec<ClockOffset> = Vec::new();
    let (mut agent, mut bounded, mut late) = (Vec::new(), Vec::new(), Vec::new());
    let (mut plain, mut plain_bounded, mut worst_bound_ns) = (Vec::new(), Vec::new(), 0);
    let mut instants = Instants::measure(&nodes).await;
    for round in 0..rounds {
        if round.is_multiple_of(MEASURE_EVERY) {
            instants = Instants::measure(&nodes).await;
            let offsets = instants.offsets().iter().cloned();
            clocks = offsets
                .collect::<Result<_, _>>()
                .map_err(Failure::harness)?;
            worst_bound_ns = clocks
                .iter()
                .map(|clock| clock.bound_ns)
                .fold(worst_bound_ns, u64::max);
        }
        let at: Vec<i64> = instants
            .after(LEAD_TIME)
            .into_iter()
            .map(|instant| instant.map(|instant| instant.node_ns))
            .collect::<Result<_, _>>()
            .map_err(Failure::harness)?;
        let returned = signal(&targets, SignalName::Stop, Some(&at)).await?;
        let spread_of = |times: &[i64], offset: fn(&ClockOffset) -> i64| {
            let sent = times.iter().zip(&clocks).map(|(at_ns, clock)| SignalTime {
                at_ns: at_ns - offset(clock),
                bound_ns: i64::try_from(clock.bound_ns).unwrap_or(i64::MAX),
            });
            spread(&Vec::from_iter(sent))
        };
        let (as_measured, with_bounds) = spread_of(&returned, |clock| clock.monotonic_offset_ns);
        agent.push(as_measured);
        bounded.push(with_bounds);
        late.extend(returned.iter().zip(&at).map(|(returned, at)| returned - at));
        signal(&targets, SignalName::Cont, None).await?;
        let timestamps = ssh.stop(&targets).await?;
        let (as_measured, with_bounds) = spread_of(&timestamps, |clock| clock.wall_offset_ns);
        plain.push(as_measured);
        plain_bounded.push(with_bounds);
        signal(&targets, SignalName::Cont, None).await?;
    }
    Ok(SkewResults {
        rounds,
        agent: SkewPercentiles::of(agent),
        agent_with_bounds: SkewPercentiles::of(bounded),
        agent_late: SkewPercentiles::of(late),
        ssh: SkewPercentiles::of(plain),
        ssh_with_bounds: SkewPercentiles::of(plain_bounded),
        worst_bound_ns,
    })
}

/// Signals all targets, at the instants `at` or immediately. Returns when each call returned, on that node's
/// monotonic clock.
async fn signal(
    targets: &[Sleeper],
    signal: SignalName,
    at: Option<&[i64]>,
) -> Result<Vec<i64>, Failure> {
    let mut sending = JoinSet::new();
    for (index, target) in targets.iter().enumerate() {
        let request = SignalRequest {
            pid: target.pid,
            start_time: None,
            signal,
            at_monotonic_ns: at.map(|at| at[index]),
        };
        let node = target.node.clone();
        sending.spawn(async move {
            let agent = node.transport.agent();
            let agent = agent.ok_or_else(|| format!("{} has no agent", node.name))?;
            let end = agent.signal(&request).await;
            let end = end.map_err(|error| chain(&error))?;
            match end.errno {
                0 => Ok((index, end.after.monotonic_ns)),
                errno => Err(format!(
                    "{}: the signal was refused (error {errno})",
                    node.name
                )),
            }
        });
    }
    in_order(sending.join_all().await)
}

fn in_order(answers: Vec<Result<(usize, i64), String>>) -> Result<Vec<i64>, Failure> {
    let mut answers: Vec<(usize, i64)> = answers
        .into_iter()
        .collect::<Result<_, _>>()
        .map_err(Failure::harness)?;
    answers.sort_unstable();
    Ok(answers.into_iter().map(|(_, at_ns)| at_ns).collect())
}

/// The system's `ssh` client with the lab's configuration.
struct OpenSshClient {
    config: std::path::PathBuf,
    sockets: std::path::PathBuf,
}

impl OpenSshClient {
    fn command(&self, node: &str, words: &[&str]) -> Command {
        let mut command = Command::new("ssh");
        command
            .arg("-F")
            .arg(&self.config)
            .args([
                "-o",
                "BatchMode=yes",
                "-o",
                "ControlMaster=auto",
                "-o",
                "ControlPersist=600",
            ])
            .arg("-o")
            .arg(format!("ControlPath={}/%n", self.sockets.display()))
            .args(words)
            .arg(node)
            .stdin(std::process::Stdio::null());
        command
    }

    /// Stops all targets in parallel. Returns each node's wall-clock time just after the signal.
    async fn stop(&self, targets: &[Sleeper]) -> Result<Vec<i64>, Failure> {
        let mut stopping = JoinSet::new();
        for (index, target) in targets.iter().enumerate() {
            let name = target.node.name.to_string();
            let mut command = self.command(&name, &[]);
            command.arg(format!("kill -STOP {}; date +%s%N", target.pid));
            stopping.spawn(async move {
                let output = command.output().await;
                let output = output.map_err(|error| format!("ssh: {error}"))?;
                let timestamps = String::from_utf8_lossy(&output.stdout).trim().to_owned();
                let at_ns = timestamps.parse().map_err(|_| {
                    let error = String::from_utf8_lossy(&output.stderr).into_owned();
                    format!("ssh {name} printed {timestamps:?} {}", error.trim())
                })?;
                Ok((index, at_ns))
            });
        }
        in_order(stopping.join_all().await)
    }

    async fn close(&self, nodes: &[Node]) {
        for node in nodes {
            // Fails harmlessly if the connection was never opened.
            let _ = self
                .command(node.name.as_str(), &["-O", "exit"])
                .output()
                .await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_spread_is_widened_by_the_bounds_of_both_ends() {
        let sent = |at_ns, bound_ns| SignalTime { at_ns, bound_ns };
        assert_eq!(spread(&[sent(10, 1), sent(25, 2), sent(12, 7)]), (15, 22));
        assert_eq!(spread(&[sent(5, 3)]), (0, 6));
    }

    #[test]
    fn percentiles_are_values_that_were_measured() {
        let spread = SkewPercentiles::of((1..=200).rev().collect());
        assert_eq!(
            (spread.p50_ns, spread.p99_ns, spread.max_ns),
            (100, 198, 200)
        );
        let one = SkewPercentiles::of(vec![7]);
        assert_eq!((one.p50_ns, one.p99_ns, one.max_ns), (7, 7, 7));
    }
}
