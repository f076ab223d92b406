//! `metadata1` and `metadata2`: the node's term and its vote.
//!
//! Four little-endian words: format, version, term, vote. Each write increments the version and alternates
//! between the files, so a torn write cannot damage the previous version.
//!
//! ```text
//! 0100000000000000 0500000000000000 0300000000000000 be55318c8571c12d
//! format 1         version 5        term 3           voted for 3297041220608546238
//! ```
//!
//! A short file is a torn write and is ignored. Raft refuses to start if a file is too long or has another
//! format, or if both have the same version.

use super::DISK_FORMAT;
use super::content::Content;
use super::problem::{FileFault, ProblemKind, ProblemSeverity, Problems};

/// Size of a metadata file.
pub const METADATA_BYTES: u64 = 32;

/// A node's persistent term and vote.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Metadata {
    /// Grows by one with each write; never 0.
    pub version: u64,
    /// The term that the node is in.
    pub term: u64,
    /// The id of the server that it voted for in that term, itself included; `None` if it has not voted.
    pub voted_for: Option<u64>,
}

impl Metadata {
    /// Reads one file of exactly [`METADATA_BYTES`].
    ///
    /// # Errors
    ///
    /// [`FileFault::ShortRead`], [`FileFault::MetadataFormat`], [`FileFault::MetadataVersion`].
    pub fn decode(bytes: &[u8]) -> Result<Self, FileFault> {
        let content = Content::whole(bytes);
        content.need(0, METADATA_BYTES)?;
        let [format, version, term, vote] = [0, 8, 16, 24].map(|at| content.u64(at));
        if format != DISK_FORMAT {
            return Err(FileFault::MetadataFormat { format });
        }
        if version == 0 {
            return Err(FileFault::MetadataVersion);
        }
        Ok(Self {
            version,
            term,
            voted_for: Some(vote).filter(|id| *id != 0),
        })
    }
}

/// Decodes one of the two files and records its problems.
pub(super) fn load(file: &str, bytes: &[u8], problems: &mut Problems) -> Option<Metadata> {
    let file = file.to_owned();
    let size = bytes.len() as u64;
    if size < METADATA_BYTES {
        let bytes = size;
        problems.add(
            ProblemSeverity::Note,
            ProblemKind::MetadataTorn { file, bytes },
        );
        return None;
    }
    if size > METADATA_BYTES {
        problems.refuse(ProblemKind::MetadataSize { file, bytes: size });
        return None;
    }
    match Metadata::decode(bytes) {
        Ok(metadata) => Some(metadata),
        Err(fault) => {
            problems.refuse(ProblemKind::Metadata { file, fault });
            None
        }
    }
}

/// Selects the metadata with the higher version.
pub(super) fn newest(both: [Option<Metadata>; 2], problems: &mut Problems) -> Option<Metadata> {
    let [Some(one), Some(two)] = both else {
        return both.into_iter().flatten().next();
    };
    if one.version == two.version {
        let version = one.version;
        problems.refuse(ProblemKind::MetadataVersions { version });
        return None;
    }
    Some(if one.version > two.version { one } else { two })
}
