use std::sync::Mutex;

use harness_lab::probe::{ProbeArmed, ProbeEnd, ProbeError, ProbeHit, ProbeMethod, ProbeProgress};
use harness_nemesis::line_points::{PlannedLine, ProgramSites};

use super::*;

const WAIT_LIMIT: Duration = Duration::from_secs(30);

struct FakeProbe {
    order: ProbeOrder,
    progress: watch::Sender<ProbeProgress>,
}

impl FakeProbe {
    fn is_armed(&self) -> bool {
        !self.progress.is_closed() && self.progress.borrow().end.is_none()
    }
}

/// A node whose lines run when the test says so. Its clock is the number of probes that it has armed.
#[derive(Default)]
struct FakeNode {
    probes: Mutex<Vec<FakeProbe>>,
    refuses: bool,
}

#[async_trait]
impl Probes for FakeNode {
    async fn arm(&self, order: ProbeOrder) -> Result<Probe, TransportError> {
        if self.refuses {
            return Err(TransportError::Refused {
                node: "n1".into(),
                what: "probe".into(),
                source: io::Error::other("it lacks CAP_BPF"),
            });
        }
        let mut probes = self.probes.lock().unwrap();
        let armed = ProbeArmed {
            method: ProbeMethod::UprobeMulti,
            unprobed: Vec::new(),
            attach_ns: 0,
            monotonic_ns: i64::try_from(probes.len()).unwrap() + 1,
            wall_ns: 0,
            kept: false,
        };
        let (probe, driver) = Probe::new("n1", armed);
        let progress = driver.progress.clone();
        probes.push(FakeProbe { order, progress });
        tokio::spawn(async move {
            driver.stop.notified().await;
            driver.progress.send_modify(|progress| {
                progress.end.get_or_insert(Ok(ProbeEnd::default()));
            });
        });
        Ok(probe)
    }
}

impl FakeNode {
    /// Each line of the plan has one site, whose offset is the line's number.
    fn run_line(&self, line: u64, times: u64) {
        let probes = self.probes.lock().unwrap();
        let now_ns = i64::try_from(probes.len()).unwrap();
        for probe in probes.iter().filter(|probe| probe.is_armed()) {
            let mut sites = (0..).zip(&probe.order.sites);
            let Some((site, _)) = sites.find(|(_, site)| site.offset == line) else {
                continue;
            };
            for hit in 1..=times.min(probe.order.report_hits) {
                probe.progress.send_modify(|progress| {
                    progress.note(ProbeHit {
                        site,
                        hit,
                        pid: 1,
                        tid: 1,
                        ip: line,
                        monotonic_ns: now_ns,
                        wall_ns: now_ns,
                        fired: false,
                        signal_errno: None,
                    });
                });
            }
        }
    }

    fn reboot(&self) {
        let lost = ProbeError::Lost {
            node: "n1".into(),
            detail: "reboot".into(),
        };
        for probe in self.probes.lock().unwrap().iter() {
            let lose = |progress: &mut ProbeProgress| progress.end = Some(Err(lost.clone()));
            probe.progress.send_modify(lose);
        }
    }

    fn probed_lines(&self) -> Vec<u64> {
        let probes = self.probes.lock().unwrap();
        let armed = probes.iter().filter(|probe| probe.is_armed());
        let sites = armed.flat_map(|probe| &probe.order.sites);
        sites.map(|site| site.offset).collect()
    }

    async fn wait_for_probes_on(&self, lines: &[u64]) {
        let waiting = async {
            while self.probed_lines() != lines {
                sleep(Duration::from_millis(10)).await;
            }
        };
        let waited = timeout(WAIT_LIMIT, waiting).await;
        assert!(waited.is_ok(), "{:?}, not {lines:?}", self.probed_lines());
    }
}

async fn watch_three_lines(nodes: &[Arc<FakeNode>]) -> LineWatch {
    let mut plan = LinePlan::default();
    for line in 1..=3 {
        let site = Site {
            offset: u64::from(line),
            entry: 0,
        };
        let sites = vec![ProgramSites::new(Path::new("/bin/db"), vec![site])];
        let place = SourceLine::new("db.c", line);
        plan.lines.push(PlannedLine::new(place, sites, Vec::new()));
    }
    let named = (1..).zip(nodes).map(|(number, node)| {
        let probes: Arc<dyn Probes> = node.clone();
        (format!("n{number}"), probes)
    });
    LineWatch::arm_with(&plan, &Vec::from_iter(named)).await
}

fn counts(hits: &ProgramHits) -> Vec<usize> {
    Vec::from_iter(hits.of_watched_lines().map(|line| line.wall_ns.len()))
}

#[tokio::test]
async fn a_hot_line_loses_its_probe_on_every_node_until_the_load_begins() {
    let nodes = [Arc::<FakeNode>::default(), Arc::default()];
    let watch = watch_three_lines(&nodes).await;
    nodes[0].run_line(1, 1000);
    for node in &nodes {
        node.wait_for_probes_on(&[2, 3]).await;
    }
    nodes[1].run_line(2, 1);
    watch.restart();
    for node in &nodes {
        node.wait_for_probes_on(&[1, 2, 3]).await;
    }
    nodes[1].run_line(1, 2);
    let hits = watch.finish().await;
    assert_eq!(counts(&hits[0]), [256, 0, 0]);
    assert_eq!(counts(&hits[1]), [2, 1, 0]);
    assert!(nodes.iter().all(|node| node.probed_lines().is_empty()));
}

#[tokio::test]
async fn a_node_that_reboots_is_watched_again_and_keeps_its_hits() {
    let nodes = [Arc::<FakeNode>::default()];
    let watch = watch_three_lines(&nodes).await;
    nodes[0].run_line(1, 1);
    nodes[0].reboot();
    nodes[0].wait_for_probes_on(&[1, 2, 3]).await;
    nodes[0].run_line(3, 1);
    assert_eq!(counts(&watch.finish().await[0]), [1, 0, 1]);
}

#[tokio::test]
async fn lines_are_not_called_watched_if_the_node_refuses_probes() {
    let node = FakeNode {
        refuses: true,
        ..FakeNode::default()
    };
    let hits = watch_three_lines(&[Arc::new(node)]).await.finish().await;
    assert_eq!(counts(&hits[0]), [0; 0]);
    assert!(hits[0].problem().unwrap().contains("CAP_BPF"));
}
