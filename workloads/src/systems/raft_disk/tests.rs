use std::{
    fs,
    net::{IpAddr, Ipv4Addr},
    process::Command,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
};

use async_trait::async_trait;
use harness_core::view::{LOG, Member};
use harness_lab::{
    Address, ClockOffset, Daemon, Exec, ExitStatus, NodeName, NodeStream, Output, Transport,
    TransportError,
};
use tempfile::TempDir;

use super::*;

/// A hook that runs before each file read.
type ReadHook = Box<dyn Fn(&Path) + Send + Sync>;

/// A transport that uses the local machine as the node.
struct LocalFiles {
    read_bytes: AtomicUsize,
    on_read: ReadHook,
}

#[async_trait]
impl Transport for LocalFiles {
    fn node(&self) -> &str {
        "n1"
    }

    async fn exec(&self, exec: Exec) -> Result<Output, TransportError> {
        let output = Command::new(&exec.argv[0])
            .args(&exec.argv[1..])
            .output()
            .unwrap();
        Ok(Output {
            status: ExitStatus::Code(output.status.code().unwrap()),
            stdout: output.stdout,
            stderr: output.stderr,
            stdout_dropped_bytes: 0,
            stderr_dropped_bytes: 0,
            duration: Duration::ZERO,
        })
    }

    async fn read_file(
        &self,
        path: &Path,
        offset_bytes: u64,
        limit_bytes: usize,
    ) -> Result<Vec<u8>, TransportError> {
        // Lets a deadline expire.
        tokio::time::sleep(Duration::from_millis(1)).await;
        (self.on_read)(path);
        let refused = |source| TransportError::Refused {
            node: "n1".to_owned(),
            what: format!("read {}", path.display()),
            source,
        };
        let bytes = fs::read(path).map_err(refused)?;
        let from = usize::try_from(offset_bytes).unwrap().min(bytes.len());
        let to = (from + limit_bytes).min(bytes.len());
        self.read_bytes.fetch_add(to - from, Ordering::SeqCst);
        Ok(bytes[from..to].to_vec())
    }

    async fn spawn(&self, _: Daemon) -> Result<u32, TransportError> {
        unreachable!("reading starts nothing")
    }

    async fn write_file(&self, _: &Path, _: u32, _: &[u8]) -> Result<(), TransportError> {
        unreachable!("reading writes nothing")
    }

    async fn upload(&self, _: &Path, _: &Path, _: u32) -> Result<u64, TransportError> {
        unreachable!("reading writes nothing")
    }

    async fn download(&self, _: &Path, _: &Path, _: u64) -> Result<u64, TransportError> {
        unreachable!("nothing is copied whole")
    }

    async fn connect(
        &self,
        _: &Address,
        _: Duration,
    ) -> Result<Box<dyn NodeStream>, TransportError> {
        unreachable!("reading opens no connection")
    }

    async fn clock_offset(&self) -> Result<ClockOffset, TransportError> {
        unreachable!("no clock is read")
    }

    async fn close(&self) {}
}

/// A real node's folder from `dqlite-wire`'s fixtures, with files extended to their original sizes.
struct Fixture {
    folder: TempDir,
    node: Node,
    here: Arc<LocalFiles>,
}

impl Fixture {
    fn new(name: &str) -> Self {
        Self::with_read_hook(name, Box::new(|_| {}))
    }

    fn with_read_hook(name: &str, on_read: ReadHook) -> Self {
        let from = Path::new(env!("CARGO_MANIFEST_DIR"))
            .join("dqlite-wire/tests/fixtures/raft")
            .join(name);
        let folder = TempDir::new().unwrap();
        for line in fs::read_to_string(from.join("SIZES")).unwrap().lines() {
            let (size_bytes, file) = line.split_once(' ').unwrap();
            let to = folder.path().join(file);
            fs::copy(from.join(file), &to).unwrap();
            let file = fs::File::options().write(true).open(to).unwrap();
            file.set_len(size_bytes.parse().unwrap()).unwrap();
        }
        Self::at(folder, on_read)
    }

    fn at(folder: TempDir, on_read: ReadHook) -> Self {
        let here = Arc::new(LocalFiles {
            read_bytes: AtomicUsize::new(0),
            on_read,
        });
        let node = Node {
            machine: None,
            identity: std::sync::Arc::default(),
            name: NodeName::new("n1"),
            ordinal: 0,
            address: IpAddr::V4(Ipv4Addr::LOCALHOST),
            transport: here.clone(),
        };
        Self { folder, node, here }
    }

    async fn read(&self, reader: &FolderReader) -> Vec<StoreReading> {
        let deadline = Duration::from_secs(60);
        reader.read(&self.node, self.folder.path(), deadline).await
    }

    async fn read_new(&self) -> Vec<StoreReading> {
        self.read(&FolderReader::default()).await
    }

    fn read_bytes(&self) -> usize {
        self.here.read_bytes.swap(0, Ordering::SeqCst)
    }
}

fn members(reading: &StoreReading) -> &[Member] {
    match &reading.reading {
        Reading::Members(members) => members,
        Reading::Unread { kind, message } => panic!("{kind:?}: {message}"),
    }
}

fn why(reading: &StoreReading) -> (UnreadKind, &str) {
    match &reading.reading {
        Reading::Unread { kind, message } => (*kind, message),
        Reading::Members(members) => panic!("{members:?}"),
    }
}

const ALL: [&str; 7] = [
    "bookworm-joined",
    "bookworm-live",
    "bookworm-killed",
    "bookworm-stopped",
    "trixie-live",
    "trixie-killed",
    "trixie-stopped",
];

#[tokio::test]
async fn configurations_are_reported_newest_first() {
    for name in ALL {
        let fixture = Fixture::new(name);
        let readings = fixture.read_new().await;
        let newest = readings[0].raft.unwrap();
        assert_eq!(readings[0].label, Some(LABEL), "{name}");
        assert!(newest.index.is_some() && newest.entry_term.is_some());
        assert!(newest.term.is_some() && newest.leader.is_none());
        // The last change may still be undone; those before it may not.
        assert_eq!(newest.committed, None, "{name}");
        assert!(readings.len() > 3, "{name}: {}", readings.len());
        for pair in readings.windows(2) {
            let [new, old] = [&pair[0], &pair[1]].map(|reading| reading.raft.unwrap());
            assert_eq!(pair[1].label, Some(LOG), "{name}");
            assert_eq!(old.committed, Some(true), "{name}");
            assert_eq!(new.previous_index, old.index, "{name}");
            assert_ne!(members(&pair[0]), members(&pair[1]), "{name}");
        }
        // A running node has three open segments of 8 MiB each.
        let read = fixture.read_bytes();
        assert!(read < 256 * 1024, "{name}: {read} bytes");
    }
}

/// This follower's snapshot stores a configuration under the index of the previous one.
#[tokio::test]
async fn mispaired_snapshot_has_no_index() {
    let follower = Fixture::new("bookworm-mispaired").read_new().await;
    let leader = Fixture::new("bookworm-live").read_new().await;
    assert_eq!(follower.len(), 1);
    assert!(!members(&follower[0]).is_empty());
    let at = follower[0].raft.unwrap();
    assert_eq!((at.index, at.committed), (None, None));
    // The leader's log still has the entry, with its true index.
    let same = leader
        .iter()
        .find(|reading| members(reading) == members(&follower[0]));
    assert_eq!(same.unwrap().raft.unwrap().index, Some(11_265));
}

#[tokio::test]
async fn closed_segments_are_cached_until_they_change() {
    let fixture = Fixture::new("bookworm-stopped");
    let reader = FolderReader::default();
    let first = fixture.read(&reader).await;
    let whole = fixture.read_bytes();
    assert_eq!(fixture.read(&reader).await, first);
    let again = fixture.read_bytes();
    let name = "0000000000011265-0000000000011270";
    let path = fixture.folder.path().join(name);
    let segment_bytes = usize::try_from(fs::metadata(&path).unwrap().len()).unwrap();
    assert_eq!(whole - again, segment_bytes);
    // A changed file of the same name invalidates the cache.
    let mut bytes = fs::read(&path).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    fs::write(&path, bytes).unwrap();
    let (kind, message) = {
        let readings = fixture.read(&reader).await;
        let (kind, message) = why(&readings[0]);
        (kind, message.to_owned())
    };
    assert_eq!(kind, UnreadKind::Error);
    assert!(message.contains("checksum mismatch"), "{message}");
}

#[tokio::test]
async fn a_watch_follows_an_open_segment_that_grows_or_loses_its_end() {
    let fixture = Fixture::new("bookworm-live");
    let path = fixture.folder.path().join("open-1");
    let bytes = fs::read(&path).unwrap();
    let used = bytes.iter().rposition(|byte| *byte != 0).unwrap() + 1;
    let (mut watch, mut known, mut counts) = (FolderWatch::default(), 0, Vec::new());
    for eighths in [1, 3, 5, 7, 8, 8, 1, 8] {
        let mut part = bytes[..used * eighths / 8].to_vec();
        part.resize(bytes.len(), 0);
        fs::write(&path, part).unwrap();
        let state = watch
            .read(&fixture.node, fixture.folder.path())
            .await
            .unwrap();
        let whole = FolderWatch::default()
            .read(&fixture.node, fixture.folder.path())
            .await
            .unwrap();
        assert_eq!((&state.log, state.flaws), (&whole.log, Vec::new()));
        assert_eq!(state.digests, whole.digests.get(known..).unwrap_or(&[]));
        known = whole.digests.len();
        counts.push(known);
    }
    assert_eq!(counts, [0, 0, 0, 4, 5, 5, 0, 5]);
}

#[tokio::test]
async fn a_watch_reports_a_folder_that_raft_would_refuse() {
    let flaws = async |fixture: &Fixture| {
        let mut watch = FolderWatch::default();
        let state = watch
            .read(&fixture.node, fixture.folder.path())
            .await
            .unwrap();
        Vec::from_iter(state.flaws.into_iter().map(|flaw| flaw.kind))
    };
    for name in ALL {
        assert_eq!(flaws(&Fixture::new(name)).await, [""; 0], "{name}");
    }
    for (first, end, kind) in [
        (11_270, 11_275, "segments overlap"),
        (11_272, 11_277, "a gap"),
        (11_271, 11_279, "a bad segment"),
    ] {
        let fixture = Fixture::new("bookworm-stopped");
        let path = |first, end| fixture.folder.path().join(format!("{first:016}-{end:016}"));
        fs::copy(path(11_265, 11_270), path(first, end)).unwrap();
        assert_eq!(flaws(&fixture).await[0], kind);
    }
    let fixture = Fixture::new("bookworm-stopped");
    for entry in Vec::from_iter(fs::read_dir(fixture.folder.path()).unwrap()) {
        let path = entry.unwrap().path();
        fs::rename(&path, path.to_str().unwrap().replace("-11264-", "-11263-")).unwrap();
    }
    assert_eq!(
        flaws(&fixture).await,
        ["a gap", "snapshot precedes its configuration"]
    );
}

#[tokio::test]
async fn a_watch_sees_a_segment_that_was_left_open() {
    let is_left_open = async |fixture: &Fixture| {
        let mut watch = FolderWatch::default();
        let state = watch.read(&fixture.node, fixture.folder.path()).await;
        state.unwrap().has_segment_left_open.unwrap()
    };
    for name in ALL {
        assert!(!is_left_open(&Fixture::new(name)).await, "{name}");
    }
    let next_is_gone = Fixture::new("trixie-live");
    fs::remove_file(next_is_gone.folder.path().join("open-2")).unwrap();
    assert!(is_left_open(&next_is_gone).await);
    let next_is_written = Fixture::new("trixie-live");
    let path = |name| next_is_written.folder.path().join(name);
    fs::copy(path("open-1"), path("open-2")).unwrap();
    assert!(is_left_open(&next_is_written).await);
}

#[tokio::test]
async fn empty_folder_differs_from_unreadable_folder() {
    // Nothing there, as on a node that stands by.
    let empty = Fixture::at(TempDir::new().unwrap(), Box::new(|_| {}));
    assert!(members(&empty.read_new().await[0]).is_empty());
    let missing = empty.folder.path().join("missing");
    let readings = read(&empty.node, &missing, Duration::from_secs(10)).await;
    assert!(members(&readings[0]).is_empty());
    // Raft would refuse to start, so the reading has raft's message.
    let broken = Fixture::new("bookworm-stopped");
    let segment = broken
        .folder
        .path()
        .join("0000000000011265-0000000000011270");
    let file = fs::File::options().write(true).open(segment).unwrap();
    file.set_len(100).unwrap();
    let readings = broken.read_new().await;
    let (kind, message) = why(&readings[0]);
    assert_eq!(kind, UnreadKind::Error);
    assert!(message.contains("load closed segment"), "{message}");
    // No time at all.
    let whole = Fixture::new("bookworm-live");
    let readings = read(&whole.node, whole.folder.path(), Duration::ZERO).await;
    assert_eq!(why(&readings[0]).0, UnreadKind::Timeout);
}

#[tokio::test]
async fn a_folder_that_changes_is_read_again_but_not_for_ever() {
    // Raft closes the segment that it wrote, once, while it is read.
    let close = |path: &Path| {
        let folder = path.parent().unwrap();
        let closed = folder.join("0000000000011265-0000000000011269");
        let open = folder.join("open-1");
        if open.exists() {
            let bytes = fs::read(&open).unwrap();
            let used = bytes.iter().rposition(|byte| *byte != 0).unwrap() + 1;
            fs::write(&closed, &bytes[..used.next_multiple_of(8)]).unwrap();
            fs::remove_file(open).unwrap();
        }
    };
    let calm = Fixture::new("bookworm-live").read_new().await;
    let changing = Fixture::with_read_hook("bookworm-live", Box::new(close));
    assert_eq!(changing.read_new().await, calm);

    let count = AtomicUsize::new(0);
    let restless = Fixture::with_read_hook(
        "bookworm-live",
        Box::new(move |path| {
            let number = 100 + count.fetch_add(1, Ordering::SeqCst);
            fs::write(path.with_file_name(format!("open-{number}")), [0; 8]).unwrap();
        }),
    );
    let readings = restless.read_new().await;
    let (kind, message) = why(&readings[0]);
    assert_eq!(kind, UnreadKind::Error);
    assert!(
        message.contains("changed while they were read"),
        "{message}"
    );
}

#[tokio::test]
async fn a_segment_that_was_never_created_does_not_make_the_one_before_it_left_open() {
    // Only open-1 has entries. Each read finds the empty segments with these counters after it.
    for reads in [
        [(&[][..], false), (&[3], false), (&[3, 4], false)],
        [(&[2, 3], false), (&[3], true), (&[3, 4], true)],
        [(&[], false), (&[3, 4], false), (&[4], true)],
    ] {
        let fixture = Fixture::new("trixie-live");
        let path = |counter: &u64| fixture.folder.path().join(format!("open-{counter}"));
        let empty = fs::read(path(&2)).unwrap();
        let mut present: &[u64] = &[2, 3];
        let mut watch = FolderWatch::default();
        for (counters, is_left_open) in reads {
            for counter in present {
                fs::remove_file(path(counter)).unwrap();
            }
            for counter in counters {
                fs::write(path(counter), &empty).unwrap();
            }
            present = counters;
            let state = watch.read(&fixture.node, fixture.folder.path()).await;
            let found = state.unwrap().has_segment_left_open;
            assert_eq!(found, Some(is_left_open), "{counters:?} of {reads:?}");
        }
    }
}
