//! Problems with the files of a data folder.
//!
//! Where raft has a message for a problem, the same text is used here, so that a finding can be matched
//! with a node's log. Problems that raft ignores have their own texts. Problems are listed in the order in
//! which raft would encounter them, so the first [`ProblemSeverity::Refusal`] is the one that raft reports.
//!
//! For example, a node of 1.11.1 or 1.18.1 whose closed segment is truncated by one word prints:
//!
//! ```text
//! Error: start node: raft_start(): io: load closed segment 0000000000010241-0000000000010255: entries
//! batch 2 starting at byte 99448: read data: short read: 8240 bytes instead of 8248
//! ```
//!
//! The problem here prints as the part after `io: `.

use thiserror::Error;

use super::metadata::METADATA_BYTES;
use super::segment::BatchFault;

/// How bad a problem is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum ProblemSeverity {
    /// Raft expects it and cleans it up, such as a partial file after a kill.
    Note,
    /// It violates raft's invariants, but raft does not check for it.
    Odd,
    /// Raft starts, but without data that was once on this disk.
    Loss,
    /// Corruption that raft's auto-recovery gets past by starting without some entries: it renames the
    /// segment and the open ones after it to `corrupt-…`, or skips those that a snapshot covers.
    /// Auto-recovery is on by default; without it, raft refuses to start.
    AutoRecovery,
    /// Raft refuses to start.
    Refusal,
    /// The caller's input was incomplete or ambiguous, so the folder cannot be judged.
    Unread,
}

/// The released name of [`ProblemSeverity`].
pub use self::ProblemSeverity as Severity;

/// One thing that is wrong with a folder.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("{kind}")]
pub struct Problem {
    /// How bad it is.
    pub severity: ProblemSeverity,
    /// The problem itself.
    pub kind: ProblemKind,
}

/// The kinds of problems. `file` is a name in the folder.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
#[expect(
    missing_docs,
    reason = "the fields are explained by the messages that hold them"
)]
pub enum ProblemKind {
    /// A metadata file that raft cannot decode.
    #[error("decode content of {file}: {fault}")]
    Metadata { file: String, fault: FileFault },
    /// A metadata file that is too long.
    #[error("{file} has size {bytes} instead of {METADATA_BYTES}")]
    MetadataSize { file: String, bytes: u64 },
    /// A metadata file that was not written to its end; raft deletes it and uses the other.
    #[error("{file} has only {bytes} bytes")]
    MetadataTorn { file: String, bytes: u64 },
    /// Both metadata files have the same version.
    #[error("metadata1 and metadata2 are both at version {version}")]
    MetadataVersions { version: u64 },
    /// A log or a snapshot without a term and a vote.
    #[error("there is a log or a snapshot, and no metadata")]
    MetadataMissing,
    /// A snapshot that lacks one of its two files; raft deletes the other.
    #[error("{file} lacks the other file of its snapshot")]
    SnapshotOrphan { file: String },
    /// A snapshot whose data is empty; raft skips it.
    #[error("{file} is empty")]
    SnapshotEmpty { file: String },
    /// Metadata of a snapshot that raft cannot read.
    #[error("read {file}: {fault}")]
    SnapshotMeta { file: String, fault: FileFault },
    /// Data of a snapshot that dqlite cannot restore.
    #[error("restore {file}: {fault}")]
    SnapshotData { file: String, fault: FileFault },
    /// Snapshot and log disagree on the configuration at one index. Raft 0.15 causes this by storing the
    /// active configuration, committed or not, under the index of the committed one.
    #[error("the log's configuration at index {index} is not the one in {file}")]
    SnapshotConfiguration { file: String, index: u64 },
    /// A closed segment without the entries that its name promises.
    #[error("load closed segment {file}: {fault}")]
    ClosedSegment { file: String, fault: SegmentFault },
    /// An open segment that raft cannot load.
    #[error("load open segment {file}: {fault}")]
    OpenSegment { file: String, fault: SegmentFault },
    /// An open segment that ends in half a batch; raft cuts it off. On a live node it is being written.
    #[error(
        "truncate open segment {file} at {at_bytes} (batch {batch}), since it has corrupted entries"
    )]
    TornBatch {
        file: String,
        at_bytes: usize,
        batch: u32,
    },
    /// Entries follow a torn batch, so raft gives them the indices of the lost entries.
    #[error("{file} has entries, though {torn} before it was cut off")]
    EntriesAfterTornBatch { file: String, torn: String },
    /// Entries are missing before a closed segment.
    #[error("unexpected closed segment {file}: first index should have been {expected}")]
    Gap { file: String, expected: u64 },
    /// Entries are missing between the snapshot and the log.
    #[error("closed segment {file} is past last snapshot {snapshot}")]
    PastSnapshot { file: String, snapshot: String },
    /// The log ends before the snapshot does.
    #[error(
        "last entry on disk has index {last}, which is behind last snapshot's index {snapshot}"
    )]
    BehindSnapshot { last: u64, snapshot: u64 },
    /// Closed segments end before the snapshot does; raft skips them all.
    #[error("discarding all closed segments, since most recent is behind last snapshot")]
    SegmentsBehindSnapshot,
    /// A closed segment before a gap that the snapshot covers; raft skips it.
    #[error("discarding non contiguous segment {file}")]
    NotContiguous { file: String },
    /// Entry 1 is not a configuration. Raft asserts that it is;
    /// Debian's 0.15 is built without assertions and goes on.
    #[error("entry 1 is not a configuration")]
    FirstEntry,
    /// A change of configuration that cannot be decoded. Raft fails on the last one only, without a message.
    #[error("the configuration at index {index} is malformed: {fault}")]
    Change { index: u64, fault: FileFault },
    /// The term decreases along the log. A recovery (`reconfigure`) also causes this, as it writes term 1.
    #[error("entry {index} has term {term} after term {before}")]
    TermGoesBack { index: u64, term: u64, before: u64 },
    /// An entry's term is higher than the node's current term.
    #[error("entry {index} has term {term}, beyond the metadata's term {metadata}")]
    TermBeyondMetadata {
        index: u64,
        term: u64,
        metadata: u64,
    },
    /// Raft's auto-recovery put a segment aside, and its entries with it.
    #[error("{file} was put aside by raft's auto-recovery")]
    MovedAside { file: String },
    /// A file that was being written when the node died; raft deletes it.
    #[error("{file} is left over")]
    Temporary { file: String },
    /// The caller supplied only a prefix of a file that is needed in full.
    #[error("{file} was supplied only in part")]
    NotReadWhole { file: String },
    /// A name that was given twice; the first counts.
    #[error("{file} was given twice")]
    NameTwice { file: String },
}

/// Why a segment does not load.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum SegmentFault {
    /// The file as a whole.
    #[error("{0}")]
    File(FileFault),
    /// One of its batches.
    #[error("{0}")]
    Batch(BatchFault),
}

impl SegmentFault {
    /// Whether raft calls it corruption, which its auto-recovery acts on, not a failure to read.
    pub(super) fn is_corruption(self) -> bool {
        match self {
            Self::File(fault) => fault.is_corruption(),
            Self::Batch(batch) => batch.fault.is_corruption(),
        }
    }
}

/// A defect in the content of one file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum FileFault {
    /// The file ends before the field does.
    #[error("short read: {left} bytes instead of {wanted}")]
    ShortRead {
        /// Bytes that are left.
        left: usize,
        /// Bytes that the field takes.
        wanted: u64,
    },
    /// The file ends inside a batch.
    #[error("read {part}: short read: {left} bytes instead of {wanted}")]
    ShortBatch {
        /// `preamble`, `header` or `data`.
        part: &'static str,
        /// Bytes that are left.
        left: usize,
        /// Bytes that the part takes.
        wanted: u64,
    },
    /// An empty closed segment.
    #[error("file is empty")]
    Empty,
    /// A segment too short for its format version.
    #[error("file has only {bytes} bytes")]
    OnlyBytes {
        /// How many it has.
        bytes: usize,
    },
    /// A segment of another format.
    #[error("unexpected format version {format}")]
    SegmentFormat {
        /// The version that it has.
        format: u64,
    },
    /// A batch with no entries.
    #[error("entries count in preamble is zero")]
    NoEntries,
    /// A batch of more entries than fit in a segment.
    #[error("entries count {count} in preamble is too high")]
    TooManyEntries {
        /// The count as found in the file.
        count: u64,
    },
    /// A batch's header fails its checksum.
    #[error("header checksum mismatch")]
    HeaderChecksum,
    /// A batch's payloads fail their checksum.
    #[error("data checksum mismatch")]
    DataChecksum,
    /// An entry of an unknown type. Raft has no message for this.
    #[error("unknown entry type {code}")]
    EntryType {
        /// The code in the header of the batch.
        code: u8,
    },
    /// A closed segment whose entry count does not match its name.
    #[error("found {found} entries (expected {expected})")]
    EntryCount {
        /// Entries in the file.
        found: usize,
        /// The count that its name implies, truncated to 32 bits as in raft.
        expected: u32,
    },
    /// Metadata of another format.
    #[error("bad format version {format}")]
    MetadataFormat {
        /// The version that it has.
        format: u64,
    },
    /// Metadata that was never written.
    #[error("version is set to zero")]
    MetadataVersion,
    /// Metadata of a snapshot, of another format.
    #[error("unsupported format {format}")]
    SnapshotFormat {
        /// The version that it has.
        format: u64,
    },
    /// A snapshot's configuration is longer than raft accepts.
    #[error("configuration data too big ({bytes})")]
    ConfigurationTooBig {
        /// Its length in bytes.
        bytes: u64,
    },
    /// A snapshot without a configuration.
    #[error("no configuration data")]
    NoConfiguration,
    /// A snapshot's metadata fails its checksum.
    #[error("checksum mismatch")]
    SnapshotChecksum,
    /// A configuration of another format.
    #[error("unknown configuration format {format}")]
    ConfigurationFormat {
        /// The version that it has.
        format: u8,
    },
    /// More servers than fit in the configuration.
    #[error("a count of {count} servers where at most {most} fit")]
    ServerCount {
        /// The count as found in the file.
        count: u64,
        /// The largest count that could fit.
        most: u64,
    },
    /// An address without its terminating zero.
    #[error("an address without its terminating zero")]
    AddressUnterminated,
    /// An address that is not UTF-8. Raft would accept it.
    #[error("an address that is not utf-8")]
    AddressNotUtf8,
    /// A server with the reserved id 0.
    #[error("a server with id 0")]
    ServerId,
    /// Two servers with the same id.
    #[error("two servers with id {id}")]
    DuplicateId {
        /// The id.
        id: u64,
    },
    /// Two servers with the same address.
    #[error("two servers with the same address")]
    DuplicateAddress,
    /// A role that raft does not have.
    #[error("unknown role {code}")]
    UnknownRole {
        /// The code as found on disk.
        code: u8,
    },
}

impl FileFault {
    /// Whether raft calls it corruption, not a failure to read or a malformed message.
    pub(super) fn is_corruption(self) -> bool {
        !matches!(
            self,
            Self::ShortRead { .. }
                | Self::ShortBatch { .. }
                | Self::OnlyBytes { .. }
                | Self::EntryType { .. }
        )
    }
}

/// Collects the problems of a folder in the order in which they are met.
#[derive(Debug, Default)]
pub(super) struct Problems(Vec<Problem>);

impl Problems {
    pub(super) fn add(&mut self, severity: ProblemSeverity, kind: ProblemKind) {
        self.0.push(Problem { severity, kind });
    }

    pub(super) fn refuse(&mut self, kind: ProblemKind) {
        self.add(ProblemSeverity::Refusal, kind);
    }

    pub(super) fn into_vec(self) -> Vec<Problem> {
        self.0
    }
}
