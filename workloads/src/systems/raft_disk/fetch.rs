//! Fetches the relevant parts of a data folder from a node, and decodes them.

use std::{
    collections::{BTreeMap, HashMap},
    path::Path,
};

use dqlite_wire::raft::{
    File, FileName, Folder, Segment, SegmentRange, Severity, segment, snapshot::DATA_HEADER_BYTES,
};
use harness_core::view::UnreadKind;
use harness_lab::{Exec, Node, TransportError, shell::quote};

/// Size of the first read of an open segment; its first word shows whether it is unused.
const FIRST_BYTES: usize = 16 * 1024;
/// Maximum size of one read.
const CHUNK_BYTES: usize = 1024 * 1024;
/// The longest file that is read, in bytes: raft's segments have 8 MiB.
const FILE_LIMIT_BYTES: u64 = 64 * 1024 * 1024;
/// Limit for one attempt. Decoded segments are cached, so the next attempt gets further.
const FETCH_LIMIT_BYTES: usize = 64 * 1024 * 1024;

/// Decoded closed segments by name.
pub(super) type SegmentCache = HashMap<String, (FileStamp, Segment)>;

/// Distinguishes a file from an earlier one of the same name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct FileStamp {
    inode: String,
    size_bytes: u64,
    modified: String,
    changed: String,
}

type Listing = BTreeMap<String, FileStamp>;

pub(super) enum FetchError {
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

/// Prints `INODE SIZE MODIFIED CHANGED NAME` for each file; nothing if the folder does not exist.
fn list_script(folder: &Path) -> String {
    let folder = quote(&folder.display().to_string());
    format!(
        "cd {folder} 2>/dev/null || exit 0; stat -c '%i %s %.9Y %.9Z %n' -- * 2>/dev/null; true"
    )
}

fn parse_listing(text: &str) -> Listing {
    text.lines()
        .filter_map(|line| {
            let mut words = line.splitn(5, ' ');
            let mut word = || words.next().map(str::to_owned);
            let stamp = FileStamp {
                inode: word()?,
                size_bytes: word()?.parse().ok()?,
                modified: word()?,
                changed: word()?,
            };
            Some((word()?, stamp))
        })
        .filter(|(name, _)| is_relevant(name))
        .collect()
}

/// Whether raft loads the file, or the file is evidence of corruption.
fn is_relevant(name: &str) -> bool {
    !matches!(
        FileName::parse(name),
        FileName::Info
            | FileName::Cluster
            | FileName::Join
            | FileName::Lock
            | FileName::Temporary
            | FileName::Other
    )
}

async fn list(node: &Node, folder: &Path) -> Result<Listing, FetchError> {
    let output = node
        .transport
        .exec(Exec::shell(list_script(folder)))
        .await
        .map_err(|error| transport(&error))?;
    if output.stdout_dropped_bytes > 0 {
        let message = format!("{} holds too many files to list", folder.display());
        return Err(FetchError::Final(UnreadKind::Error, message));
    }
    Ok(parse_listing(&output.stdout_text()))
}

/// Compares names, and the stamps of closed segments. Open segments and metadata are rewritten in place, so
/// they are validated by content instead.
fn is_same(before: &Listing, after: &Listing) -> bool {
    before.keys().eq(after.keys())
        && before.iter().all(|(name, stamp)| {
            !matches!(FileName::parse(name), FileName::Closed { .. })
                || after.get(name) == Some(stamp)
        })
}

/// Tries once to read a folder. Evicts stale segments from the cache and adds newly decoded ones.
pub(super) async fn folder(
    node: &Node,
    folder: &Path,
    cache: &mut SegmentCache,
) -> Result<Folder, FetchError> {
    let listing = list(node, folder).await?;
    cache.retain(|name, (stamp, _)| listing.get(name) == Some(stamp));
    let mut fetched = Fetched::default();
    // Segments before metadata: else an entry could seem to come from a future term.
    let segments_first = |name: &&String| {
        !matches!(
            FileName::parse(name),
            FileName::Closed { .. } | FileName::Open { .. }
        )
    };
    let mut names: Vec<&String> = listing.keys().collect();
    names.sort_by_key(segments_first);
    for name in names {
        let stamp = &listing[name];
        match FileName::parse(name) {
            FileName::Closed { first, end } => {
                if cache.contains_key(name) {
                    continue;
                }
                let bytes = fetched.whole(node, folder, name, stamp.size_bytes).await?;
                let range = SegmentRange::Closed { first, end };
                let (file, size_bytes) = (name.clone(), stamp.size_bytes);
                let (decoded, bytes) = blocking(move || {
                    let decoded = Segment::decode(&file, range, &bytes, size_bytes);
                    (decoded, bytes)
                })
                .await?;
                if decoded.fault().is_none() {
                    cache.insert(name.clone(), (stamp.clone(), decoded));
                } else {
                    fetched.add(name, bytes, stamp.size_bytes);
                }
            }
            FileName::Open { .. } => {
                let bytes = fetched.used(node, folder, name).await?;
                fetched.add(name, bytes, stamp.size_bytes);
            }
            FileName::SnapshotData(_) => {
                let bytes = fetched
                    .part(node, folder, name, 0, DATA_HEADER_BYTES)
                    .await?;
                fetched.add(name, bytes, stamp.size_bytes);
            }
            FileName::Corrupt { .. } => fetched.add(name, Vec::new(), 0),
            _ => {
                let bytes = fetched.whole(node, folder, name, stamp.size_bytes).await?;
                let size_bytes = bytes.len() as u64;
                fetched.add(name, bytes, size_bytes);
            }
        }
    }
    if !is_same(&listing, &list(node, folder).await?) {
        return Err(FetchError::Changed(
            "its files changed while they were read".to_owned(),
        ));
    }
    let decoded = cache.values().map(|(_, segment)| segment.clone()).collect();
    let read = blocking(move || fetched.decode(decoded)).await?;
    // On a live node these problems can be transient. Auto-recovery counts too: without the affected segment,
    // the folder shows an older configuration than the node's active one.
    let unfit = read.problems.iter().find(|problem| {
        matches!(
            problem.severity,
            Severity::Refusal | Severity::AutoRecovery | Severity::Unread
        )
    });
    match unfit {
        Some(problem) => Err(FetchError::Changed(problem.to_string())),
        None => Ok(read),
    }
}

/// Keeps the checksumming of large segments off the async worker threads.
async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, FetchError> {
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
    fn decode(&self, closed: Vec<Segment>) -> Folder {
        let files: Vec<File<'_>> = self
            .files
            .iter()
            .map(|(name, bytes, size_bytes)| File::prefix(name, bytes, *size_bytes))
            .collect();
        Folder::with_segments(&files, closed)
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
    /// file.
    async fn used(
        &mut self,
        node: &Node,
        folder: &Path,
        name: &str,
    ) -> Result<Vec<u8>, FetchError> {
        let mut bytes = Vec::new();
        let (mut want, mut reached) = (FIRST_BYTES, 0);
        loop {
            let from = bytes.len() as u64;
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
