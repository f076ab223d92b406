//! Probes on functions of a program that runs on the node: the messages of
//! [`super::message::AgentRequest::Probe`].
//!
//! The stream lives as long as its probes. The agent sends one JSON object per line. On `Eof` from the
//! controller it detaches the probes and then sends [`super::message::End::Probed`]:
//!
//! ```text
//! Open  {"probe":{"path":"/usr/bin/lxd","sites":[{"offset":14316736,"entry":18446742961137982796}],"report_hits":0,"fire":{"nth":1,"signal":"kill"}}}
//! Data  {"armed":{"method":"uprobe-pmu","attach_ns":61000,"monotonic_ns":5120004,"wall_ns":1763800000000000000}}
//! Data  {"hit":{"site":0,"hit":1,"pid":812,"tid":815,"ip":18510016,"monotonic_ns":7120004,"wall_ns":1763800002000000000,"fired":true,"signal_errno":0}}
//! End   {"probed":{"hits":[1],"elsewhere":3,"lost":0}}
//! ```
//!
//! A probe counts and fires only in the node's own pid namespace, since containers of one image share the
//! program's inode. Hits are counted across all processes and threads of the node, unless the request
//! names a server. A probe is detached when its stream ends for any reason, unless [`Keep`] is set.

use serde::{Deserialize, Serialize};

/// Maximum number of sites in a request.
pub const MAX_SITES: usize = 16_384;
/// Maximum number of sites that may fail to attach.
pub const MAX_UNPROBED_SITES: usize = 256;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProbeRequest {
    /// The program or library, as the node's own path.
    pub path: String,
    /// 1 to [`MAX_SITES`] sites.
    pub sites: Vec<Site>,
    /// Report this many initial hits of each site. All hits are counted.
    pub report_hits: u64,
    /// `None` only counts hits.
    pub fire: Option<Fire>,
    /// Lets the probe outlive the channel. Requires a single site.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keep: Option<Keep>,
}

/// The longest time for which a probe is kept, in milliseconds.
pub const MAX_KEEP_MS: u64 = 60_000;

/// Keeps a probe attached after the channel is lost. A request with the same key resumes it with its counts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Keep {
    /// 1 to 64 letters, digits, `-` and `_`; unique on the node.
    pub key: String,
    /// For how long without a channel, in milliseconds, at most [`MAX_KEEP_MS`].
    pub for_ms: u64,
}

/// An instruction of the file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Site {
    /// File offset in bytes.
    pub offset: u64,
    /// The eight bytes expected there, little-endian. A mismatch means a different file and is refused.
    pub entry: u64,
}

/// The action at a given hit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fire {
    /// At which hit of a site, from 1.
    pub nth: u64,
    /// The signal for the process; `None` only reports the hit.
    pub signal: Option<ProbeSignal>,
}

/// The signal sent at the probed instruction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ProbeSignal {
    /// SIGKILL.
    Kill,
    /// SIGSTOP.
    Stop,
}

/// How probes were attached.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ProbeMethod {
    /// A perf event on the uprobe PMU for each.
    UprobePmu,
    /// One link for all of them (Linux 6.6).
    UprobeMulti,
    /// The layer over the data folder reports file operations.
    Layer,
}

/// One line of the stream's data.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum ProbeReport {
    /// The first line: from now on no hit is missed.
    Armed(ProbeArmed),
    Hit(ProbeHit),
}

/// Confirms that the probes are attached.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProbeArmed {
    pub method: ProbeMethod,
    /// Sites that the kernel cannot probe. Tolerated only when counting several sites; a single one is
    /// refused.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unprobed: Vec<u32>,
    /// How long attaching took, in nanoseconds.
    pub attach_ns: u64,
    /// When they were attached, on the node's `CLOCK_MONOTONIC`.
    pub monotonic_ns: i64,
    /// The same on the node's wall clock, in nanoseconds since 1970.
    pub wall_ns: i64,
    /// Whether it had been armed on an earlier channel and watched since then without a gap.
    #[serde(default)]
    pub kept: bool,
}

/// A function was entered.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProbeHit {
    /// Which of the request's sites, from 0.
    pub site: u32,
    /// The hit's number at that site, from 1.
    pub hit: u64,
    /// In the node's pid namespace.
    pub pid: u32,
    pub tid: u32,
    /// The instruction's address in the process.
    pub ip: u64,
    /// When: the node's `CLOCK_MONOTONIC` in nanoseconds.
    pub monotonic_ns: i64,
    /// The same on the node's wall clock, in nanoseconds since 1970.
    pub wall_ns: i64,
    /// Whether this is the hit that [`Fire`] names.
    pub fired: bool,
    /// The errno of sending the signal, 0 on success; `None` if no signal was requested.
    pub signal_errno: Option<i32>,
}

/// Final counts, after the probes are detached.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProbeEnd {
    /// Hits of each site.
    pub hits: Vec<u64>,
    /// Ignored hits in processes outside this node, or other than the server that the request named.
    pub elsewhere: u64,
    /// Hits that were counted but not reported because the buffer was full.
    pub lost: u64,
}
