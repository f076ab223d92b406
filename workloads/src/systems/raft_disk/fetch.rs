//! Fetches the relevant parts of a data folder from a node, and decodes them.

use std::{
    collections::{BTreeMap, HashMap},
    path::Path,
    time::Duration,
};

use dqlite_wire::raft::{
    DISK_FORMAT, File, FileName, Folder, Segment, SegmentRange, segment,
    snapshot::DATA_HEADER_BYTES,
};
use harness_core::{
    frame::folder::{FolderListing, HEAD_BYTES, ListedFile},
    view::UnreadKind,
};
use harness_lab::{Node, TransportError};

/// Size of the first read of an open segment; its first word shows whether it is unused.
const FIRST_BYTES: usize = 16 * 1024;
/// A segment's format comes before its batches.
const FORMAT_BYTES: usize = 8;
/// Attempts to read a folder that keeps changing.
const TRIES: usize = 5;
const RETRY_PAUSE: Duration = Duration::from_millis(30);
/// Maximum size of one read.
const CHUNK_BYTES: usize = 1024 * 1024;
/// The longest file that is read. A segment usually has 8 MiB, but a follower that catches up can write all at once.
const FILE_LIMIT_BYTES: u64 = 256 * 1024 * 1024;
/// Limit for one attempt. Decoded segments are cached, so the next attempt gets further.
const FETCH_LIMIT_BYTES: usize = 64 * 1024 * 1024;

/// Decoding so much takes about as long as passing it to another thread.
const INLINE_BYTES: usize = 128 * 1024;

/// The segments of the last read, by name.
pub(super) type SegmentCache = HashMap<String, CachedSegment>;

pub(super) struct CachedSegment {
    stamp: ListedFile,
    segment: Segment,
    /// One for each entry.
    pub digests: Vec<u32>,
    last_batch: LastBatch,
}

/// Where the next read of an open segment begins. If that batch has changed, the file was not just appended to.
#[derive(Default)]
struct LastBatch {
    /// The length of the batches before it.
    skipped_bytes: usize,
    skipped_entries: usize,
    bytes: Vec<u8>,
}

impl CachedSegment {
    /// `bytes` lacks the batches that `earlier` skips.
    fn decode(
        name: &str,
        range: SegmentRange,
        stamp: ListedFile,
        bytes: &[u8],
        earlier: Option<Self>,
    ) -> Self {
        let skipped_bytes = earlier
            .as_ref()
            .map_or(0, |old| old.last_batch.skipped_bytes);
        let size_bytes = stamp.size_bytes.saturating_sub(skipped_bytes as u64);
        let mut segment = Segment::decode(name, range, bytes, size_bytes);
        let (mut digests, (at, mut skipped_entries)) = segment::digests(&segment, bytes);
        if let Some(old) = earlier {
            let count = old.last_batch.skipped_entries;
            segment.entries = [&old.segment.entries[..count], &segment.entries].concat();
            digests = [&old.digests[..count], &digests].concat();
            skipped_entries += count;
        }
        let last_batch = match (range, bytes.get(at..segment.used_bytes)) {
            (SegmentRange::Open { .. }, Some(bytes)) => LastBatch {
                skipped_bytes: skipped_bytes + at - FORMAT_BYTES,
                skipped_entries,
                bytes: bytes.to_vec(),
            },
            _ => LastBatch::default(),
        };
        Self {
            stamp,
            segment,
            digests,
            last_batch,
        }
    }
}

type FilesByName = BTreeMap<String, ListedFile>;

enum FetchError {
    /// The folder changed: try again.
    Changed(String),
    /// Retrying will not help.
    Final(UnreadKind, String),
}

fn transport(error: &TransportError) -> FetchError {
    let message = match std::error::Error::source(error) {
        Some(source) => format!("{error}: {source}"),
        None => error.to_string(),
    };
    match error {
        // Raft renamed or deleted a listed file.
        TransportError::Refused { source, .. } if source.kind() == std::io::ErrorKind::NotFound => {
            FetchError::Changed(message)
        }
        TransportError::TimedOut { .. } => FetchError::Final(UnreadKind::Timeout, message),
        _ => FetchError::Final(UnreadKind::Error, message),
    }
}

/// Whether raft loads the file, or the file is evidence of corruption or of a snapshot under way.
fn is_relevant(name: &str) -> bool {
    !matches!(
        FileName::parse(name),
        FileName::Info | FileName::Cluster | FileName::Join | FileName::Lock | FileName::Other
    )
}

async fn list(node: &Node, folder: &Path, heads: &[&str]) -> Result<FolderListing, FetchError> {
    let listing = node.transport.list_folder(folder, heads).await;
    let mut listing = listing.map_err(|error| transport(&error))?;
    listing.files.retain(|name, _| is_relevant(name));
    Ok(listing)
}

/// Compares names, and the stamps of closed segments. Open segments and metadata are rewritten in place, so
/// they are validated by content instead.
fn is_same(before: &FilesByName, after: &FilesByName) -> bool {
    before.keys().eq(after.keys())
        && before.iter().all(|(name, stamp)| {
            !matches!(FileName::parse(name), FileName::Closed { .. })
                || after.get(name) == Some(stamp)
        })
}

/// Reads a folder until it has held still, and `unfit` has no objection.
pub(super) async fn retried(
    node: &Node,
    path: &Path,
    cache: &mut SegmentCache,
    unfit: fn(&Folder) -> Option<String>,
) -> Result<Folder, (UnreadKind, String)> {
    let mut last = String::new();
    for attempt in 0..TRIES {
        if attempt > 0 {
            tokio::time::sleep(RETRY_PAUSE).await;
        }
        last = match folder(node, path, cache)
            .await
            .map(|read| (unfit(&read), read))
        {
            Ok((None, read)) => return Ok(read),
            Ok((Some(why), _)) | Err(FetchError::Changed(why)) => why,
            Err(FetchError::Final(kind, message)) => return Err((kind, message)),
        };
    }
    Err((
        UnreadKind::Error,
        format!("{} in {TRIES} tries: {last}", path.display()),
    ))
}

/// Tries once to read a folder. Evicts stale segments from the cache and adds newly decoded ones.
async fn folder(node: &Node, path: &Path, cache: &mut SegmentCache) -> Result<Folder, FetchError> {
    let first = list(node, path, &["open-"]).await?;
    let (folder, listing) = (Path::new(&first.path), first.files);
    cache.retain(|name, cached| {
        listing
            .get(name)
            .is_some_and(|stamp| match cached.segment.range {
                SegmentRange::Closed { .. } => {
                    *stamp == cached.stamp && cached.segment.fault().is_none()
                }
                SegmentRange::Open { .. } => {
                    stamp.inode == cached.stamp.inode && cached.last_batch.skipped_bytes > 0
                }
            })
    });
    let mut fetched = Fetched::default();
    if listing.is_empty() {
        return Ok(fetched.decode(Vec::new()));
    }
    // The newest open segment first: once it has an entry, the one before it is complete.
    let mut names: Vec<&String> = listing.keys().collect();
    names.sort_unstable_by_key(|name| match FileName::parse(name) {
        FileName::Closed { .. } => (0, 0),
        FileName::Open { counter } => (1, u64::MAX - counter),
        _ => (2, 0),
    });
    let mut are_unused = true;
    for name in names {
        let stamp = &listing[name];
        let decode = |range, bytes: Vec<u8>, earlier| {
            let (name, stamp) = (name.clone(), stamp.clone());
            decoding(bytes.len(), move || {
                CachedSegment::decode(&name, range, stamp, &bytes, earlier)
            })
        };
        match FileName::parse(name) {
            FileName::Closed { .. } if cache.contains_key(name) => {}
            FileName::Closed { first, end } => {
                let bytes = fetched.whole(node, folder, name, stamp.size_bytes).await?;
                let decoded = decode(SegmentRange::Closed { first, end }, bytes, None).await?;
                cache.insert(name.clone(), decoded);
            }
            FileName::Open { counter } => {
                let earlier = cache.remove(name);
                let last = earlier.as_ref().map(|old| &old.last_batch);
                let skipped_bytes = last.map_or(0, |last| last.skipped_bytes);
                are_unused &= last.is_none() && stamp.head == [0; HEAD_BYTES];
                let bytes = if are_unused {
                    stamp.head.clone()
                } else {
                    fetched.used(node, folder, name, skipped_bytes).await?
                };
                if last.is_some_and(|last| !bytes[FORMAT_BYTES..].starts_with(&last.bytes)) {
                    return Err(FetchError::Changed(format!("{name} was rewritten")));
                }
                let decoded = decode(SegmentRange::Open { counter }, bytes, earlier).await?;
                cache.insert(name.clone(), decoded);
            }
            _ => {}
        }
    }
    // Segments before metadata: else an entry could seem to come from a future term.
    let later = list(node, path, &["metadata", "snapshot-"]).await?.files;
    if !is_same(&listing, &later) {
        return Err(FetchError::Changed(
            "its files changed while they were read".to_owned(),
        ));
    }
    for (name, stamp) in &later {
        match FileName::parse(name) {
            FileName::Closed { .. } | FileName::Open { .. } => {}
            FileName::Corrupt { .. } | FileName::Temporary => fetched.add(name, Vec::new(), 0),
            kind if stamp.head.len() as u64 == stamp.size_bytes
                || matches!(kind, FileName::SnapshotData(_))
                    && stamp.head.len() >= DATA_HEADER_BYTES =>
            {
                fetched.add(name, stamp.head.clone(), stamp.size_bytes);
            }
            FileName::SnapshotData(_) => {
                let bytes = fetched
                    .part(node, folder, name, 0, DATA_HEADER_BYTES)
                    .await?;
                fetched.add(name, bytes, stamp.size_bytes);
            }
            _ => {
                let bytes = fetched.whole(node, folder, name, stamp.size_bytes).await?;
                let size_bytes = bytes.len() as u64;
                fetched.add(name, bytes, size_bytes);
            }
        }
    }
    let segments = Vec::from_iter(cache.values().map(|cached| cached.segment.clone()));
    let entries_bytes = segments
        .iter()
        .map(|segment| size_of_val(&segment.entries[..]))
        .sum();
    decoding(entries_bytes, move || fetched.decode(segments)).await
}

/// Keeps the work on a large input off the async worker threads.
async fn decoding<T: Send + 'static>(
    input_bytes: usize,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, FetchError> {
    if input_bytes <= INLINE_BYTES {
        return Ok(work());
    }
    tokio::task::spawn_blocking(work)
        .await
        .map_err(|error| FetchError::Final(UnreadKind::Error, error.to_string()))
}

/// The files fetched in one attempt.
#[derive(Default)]
struct Fetched {
    files: Vec<(String, Vec<u8>, u64)>,
    bytes: usize,
}

impl Fetched {
    fn decode(&self, segments: Vec<Segment>) -> Folder {
        let files: Vec<File<'_>> = self
            .files
            .iter()
            .map(|(name, bytes, size_bytes)| File::prefix(name, bytes, *size_bytes))
            .collect();
        Folder::with_segments(&files, segments)
    }

    fn add(&mut self, name: &str, bytes: Vec<u8>, size_bytes: u64) {
        self.files.push((name.to_owned(), bytes, size_bytes));
    }

    async fn part(
        &mut self,
        node: &Node,
        folder: &Path,
        name: &str,
        offset_bytes: u64,
        limit_bytes: usize,
    ) -> Result<Vec<u8>, FetchError> {
        self.bytes += limit_bytes;
        if self.bytes > FETCH_LIMIT_BYTES {
            let message = format!(
                "{} needs more than {FETCH_LIMIT_BYTES} bytes to be read",
                folder.display()
            );
            return Err(FetchError::Final(UnreadKind::Error, message));
        }
        node.transport
            .read_file(&folder.join(name), offset_bytes, limit_bytes)
            .await
            .map_err(|error| transport(&error))
    }

    async fn whole(
        &mut self,
        node: &Node,
        folder: &Path,
        name: &str,
        size_bytes: u64,
    ) -> Result<Vec<u8>, FetchError> {
        if size_bytes > FILE_LIMIT_BYTES {
            let message = format!("{name} has {size_bytes} bytes, too many to be raft's");
            return Err(FetchError::Final(UnreadKind::Error, message));
        }
        let mut bytes = Vec::new();
        while (bytes.len() as u64) < size_bytes {
            let left = usize::try_from(size_bytes).unwrap_or(usize::MAX) - bytes.len();
            let from = bytes.len() as u64;
            let part = self
                .part(node, folder, name, from, left.min(CHUNK_BYTES))
                .await?;
            if part.is_empty() {
                return Err(FetchError::Changed(format!("{name} became shorter")));
            }
            bytes.extend(part);
        }
        Ok(bytes)
    }

    /// Fetches the used part of an open segment: up to the zeros after its last batch, or the end of the
    /// file. Leaves out `skipped_bytes` after the format.
    async fn used(
        &mut self,
        node: &Node,
        folder: &Path,
        name: &str,
        skipped_bytes: usize,
    ) -> Result<Vec<u8>, FetchError> {
        let mut bytes = Vec::new();
        if skipped_bytes > 0 {
            bytes.extend(DISK_FORMAT.to_le_bytes());
        }
        let (mut want, mut reached) = (FIRST_BYTES, 0);
        loop {
            let from = (skipped_bytes + bytes.len()) as u64;
            let part = self.part(node, folder, name, from, want).await?;
            let is_end = part.len() < want;
            bytes.extend(part);
            let (at, is_seen_to_end) = segment::reach(&bytes, reached);
            if is_end || is_seen_to_end {
                return Ok(bytes);
            }
            reached = at;
            want = (want * 4).min(CHUNK_BYTES);
        }
    }
}
