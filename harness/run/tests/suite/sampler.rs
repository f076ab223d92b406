//! Tests the sampler with fake readers: slow, dead, costly and panicking.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
    sync::{
        Arc, Mutex,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use async_trait::async_trait;
use harness_capabilities::{ReadCost, SourceStore, Sources, StoreReading};
use harness_core::view::{self, Member, Reading, Source, UnreadKind, View};
use harness_lab::Node;
use harness_run::{
    clock::RunClock,
    sampler::{COSTLY_ONE_IN, SampleError, Sampler, Sampling},
};
use tokio::time::sleep;

const INTERVAL: Duration = Duration::from_millis(20);

const PLACES: [SourceStore; 2] = [
    SourceStore {
        source: Source::Raft,
        label: Some("socket"),
        cost: ReadCost::Low,
    },
    SourceStore {
        source: Source::Cache,
        label: Some("list"),
        cost: ReadCost::High,
    },
];

/// How a node's reader behaves.
#[derive(Clone, Copy)]
enum ReaderBehaviour {
    Well,
    Slow(Duration),
    Dead,
    Panicking,
}

struct FakeSources {
    moods: BTreeMap<String, ReaderBehaviour>,
    reading: Mutex<BTreeMap<String, usize>>,
    /// Peak number of concurrent reads of one source on one node.
    most: AtomicUsize,
}

impl FakeSources {
    fn new(moods: &[(&str, ReaderBehaviour)]) -> Arc<Self> {
        Arc::new(Self {
            moods: moods
                .iter()
                .map(|(name, mood)| ((*name).to_owned(), *mood))
                .collect(),
            reading: Mutex::default(),
            most: AtomicUsize::new(0),
        })
    }
}

#[async_trait]
impl Sources for FakeSources {
    fn stores(&self) -> &[SourceStore] {
        &PLACES
    }

    async fn read(
        &self,
        node: &Node,
        place: &SourceStore,
        _deadline: Duration,
    ) -> Vec<StoreReading> {
        let key = format!("{} {}", node.name, place.source);
        let now = {
            let mut reading = self.reading.lock().unwrap();
            let count = reading.entry(key.clone()).or_default();
            *count += 1;
            *count
        };
        self.most.fetch_max(now, Ordering::SeqCst);
        match self.moods.get(node.name.as_str()) {
            Some(ReaderBehaviour::Slow(time)) => sleep(*time).await,
            // Also ignores its deadline.
            Some(ReaderBehaviour::Dead) => std::future::pending().await,
            Some(ReaderBehaviour::Panicking) => panic!("a reader's own fault"),
            Some(ReaderBehaviour::Well) | None => {}
        }
        *self.reading.lock().unwrap().get_mut(&key).unwrap() -= 1;
        vec![StoreReading {
            label: place.label,
            reading: Reading::Members(vec![Member {
                name: Some("n1".to_owned()),
                ..Member::default()
            }]),
            raft: None,
        }]
    }
}

fn start(path: &Path, sources: Arc<FakeSources>, read_timeout: Duration) -> Sampler {
    let sampling = Sampling {
        nodes: harness_workloads::systems::sim::nodes(3),
        sources,
        interval: INTERVAL,
        read_timeout,
        clock: RunClock::start(),
        heartbeat: None,
    };
    Sampler::start(path, sampling).unwrap()
}

fn views(path: &Path) -> Vec<View> {
    let (views, remarks) = view::decode(&std::fs::read(path).unwrap()).unwrap();
    assert!(remarks.is_empty());
    views
}

fn of<'a>(views: &'a [View], node: &'a str, source: Source) -> impl Iterator<Item = &'a View> {
    views
        .iter()
        .filter(move |view| &*view.node == node && view.source == source)
}

/// Waits until the file has `count` views of a source.
async fn until(path: &Path, node: &str, source: Source, count: usize) {
    let enough = async {
        // The last line may be half written at any moment.
        let so_far = || view::decode(&std::fs::read(path).unwrap()).unwrap().0;
        while of(&so_far(), node, source).count() < count {
            sleep(INTERVAL).await;
        }
    };
    let limit = Duration::from_secs(60);
    tokio::time::timeout(limit, enough)
        .await
        .expect("views in time");
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_and_dead_nodes_do_not_delay_others() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("views.jsonl");
    let slow = Duration::from_millis(700);
    let made = FakeSources::new(&[
        ("sim2", ReaderBehaviour::Slow(slow)),
        ("sim3", ReaderBehaviour::Dead),
    ]);
    let sampler = start(&path, Arc::clone(&made), Duration::from_secs(1));
    until(&path, "sim3", Source::Raft, 1).await;
    sampler.finish().await.unwrap();
    let all = views(&path);
    let well = of(&all, "sim1", Source::Raft).count();
    let slow = of(&all, "sim2", Source::Raft).count();
    // While the dead node timed out, the slow one was read repeatedly and the healthy one in every round.
    assert!(slow >= 2 && well > 4 * slow, "{well} well, {slow} slow");
    for dead in of(&all, "sim3", Source::Raft) {
        let Reading::Unread { kind, .. } = &dead.reading else {
            panic!("{dead:?}");
        };
        assert_eq!(*kind, UnreadKind::Timeout);
        assert!(dead.end_ns - dead.start_ns >= 1_000_000_000);
    }
    // A busy source is skipped, never read twice at once.
    assert_eq!(
        of(&all, "sim2", Source::Raft)
            .filter(|view| view.sample == 1)
            .count(),
        0
    );
    let rounds: BTreeSet<u64> = of(&all, "sim1", Source::Raft)
        .map(|view| view.sample)
        .collect();
    assert_eq!(rounds.len(), well, "one reading a round");
    assert!(all.iter().all(|view| view.start_ns <= view.end_ns));
}

#[tokio::test(flavor = "multi_thread")]
async fn costly_sources_are_read_less_often_but_in_every_complete_round() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("views.jsonl");
    let made = FakeSources::new(&[("sim2", ReaderBehaviour::Slow(Duration::from_millis(150)))]);
    let sampler = start(&path, Arc::clone(&made), Duration::from_secs(5));
    let path = &path;
    until(path, "sim1", Source::Raft, 12).await;
    sampler.complete_round().await.unwrap();
    sampler.complete_round().await.unwrap();
    let views_before_end = sampler.finish().await.unwrap();
    let all = views(path);
    assert_eq!(all.len() as u64, views_before_end);
    // Rounds with both sources on all three nodes: the complete ones, and possibly the scheduled costly ones.
    let mut by_round: BTreeMap<u64, BTreeSet<(Arc<str>, Source)>> = BTreeMap::new();
    for view in &all {
        let places = by_round.entry(view.sample).or_default();
        assert!(
            places.insert((view.node.clone(), view.source)),
            "twice in a round"
        );
    }
    let complete: Vec<u64> = by_round
        .iter()
        .filter(|(round, places)| places.len() == 6 && *round % COSTLY_ONE_IN != 0)
        .map(|(round, _)| *round)
        .collect();
    let in_turn = by_round.keys().filter(|round| *round % COSTLY_ONE_IN == 0);
    assert!(complete.len() + in_turn.count() >= 2, "{complete:?}");
    for (round, places) in &by_round {
        let costly = places.iter().any(|(_, source)| *source == Source::Cache);
        let whole = places.len() == 6;
        assert!(
            !costly || whole || round % COSTLY_ONE_IN == 0,
            "round {round}"
        );
    }
    assert_eq!(made.most.load(Ordering::SeqCst), 1, "never twice at once");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_complete_round_has_ended_when_it_says_so() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("views.jsonl");
    let made = FakeSources::new(&[("sim2", ReaderBehaviour::Slow(Duration::from_millis(300)))]);
    let sampling = Sampling {
        nodes: harness_workloads::systems::sim::nodes(3),
        sources: made,
        // After the first round, only requested rounds run.
        interval: Duration::from_secs(3600),
        read_timeout: Duration::from_secs(5),
        clock: RunClock::start(),
        heartbeat: None,
    };
    let sampler = Sampler::start(&path, sampling).unwrap();
    let asked = std::time::Instant::now();
    sampler.complete_round().await.unwrap();
    assert!(asked.elapsed() >= Duration::from_millis(300));
    sampler.finish().await.unwrap();
    let all = views(&path);
    for node in ["sim1", "sim2", "sim3"] {
        for source in [Source::Raft, Source::Cache] {
            assert!(of(&all, node, source).count() >= 1, "{source} of {node}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn reader_panic_and_create_error_are_harness_failures() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("views.jsonl");
    let made = FakeSources::new(&[
        ("sim1", ReaderBehaviour::Well),
        ("sim2", ReaderBehaviour::Panicking),
    ]);
    let sampler = start(&path, made, Duration::from_secs(1));
    until(&path, "sim1", Source::Raft, 2).await;
    let ended = sampler.finish().await;
    assert!(matches!(ended, Err(SampleError::Panicked(_))), "{ended:?}");
    assert_eq!(of(&views(&path), "sim2", Source::Raft).count(), 0);
    // The file is there already.
    let made = FakeSources::new(&[]);
    let sampling = Sampling {
        nodes: Vec::new(),
        sources: made,
        interval: INTERVAL,
        read_timeout: INTERVAL,
        clock: RunClock::start(),
        heartbeat: None,
    };
    assert!(matches!(
        Sampler::start(&path, sampling),
        Err(SampleError::Create { .. })
    ));
}
