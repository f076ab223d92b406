//! The patterns to search for in the system's logs.
//!
//! An **error** is something that a correct program never prints, whatever the network and the machine do to
//! it. A line that casts doubt on the lab, or shows a bug that the program has survived, is a **warning**. One that
//! healthy clusters print too is **routine**. Neither changes a verdict.
//!
//! Sources: the C library's, Go's, Rust's, Java's, Python's and the sanitizers'
//! messages; the reports of Erlang's supervisors; libraft and libdqlite as packaged in Debian.

use harness_core::verdict::Severity;

use super::exception::CAUGHT_EXCEPTION;

/// One pattern, matched against each line.
#[derive(Clone, Copy, Debug)]
pub struct Pattern {
    /// Stable identifier in notes and witnesses.
    pub kind: &'static str,
    pub severity: Severity,
    pub title: &'static str,
    /// The reason for the severity.
    pub why: &'static str,
    /// A regular expression on bytes, without Unicode classes.
    pub regex: &'static str,
}

const fn error(
    kind: &'static str,
    title: &'static str,
    why: &'static str,
    regex: &'static str,
) -> Pattern {
    Pattern {
        kind,
        severity: Severity::Error,
        title,
        why,
        regex,
    }
}

const fn warning(
    kind: &'static str,
    title: &'static str,
    why: &'static str,
    regex: &'static str,
) -> Pattern {
    Pattern {
        severity: Severity::Warning,
        ..error(kind, title, why, regex)
    }
}

const fn routine(
    kind: &'static str,
    title: &'static str,
    why: &'static str,
    regex: &'static str,
) -> Pattern {
    Pattern {
        severity: Severity::Info,
        ..warning(kind, title, why, regex)
    }
}

pub(super) const DATA_RACE: &str = "data-race";
pub(super) const SANITIZER: &str = "sanitizer";
pub(super) const SUPERVISOR_GAVE_UP: &str = "supervisor-gave-up";
pub(super) const UNCAUGHT_EXCEPTION: &str = "uncaught-exception";

/// If several patterns match a line, the first wins.
pub const PATTERNS: &[Pattern] = &[
    error(
        "assertion",
        "An assertion failed.",
        "the program found itself in a state that its authors ruled out",
        r"(?-u)Assertion .{1,400} failed|: assertion failed: ",
    ),
    error(
        DATA_RACE,
        "A data race was found.",
        "Go's race detector reports only races that happened",
        r"(?-u)WARNING: DATA RACE",
    ),
    error(
        SANITIZER,
        "A sanitizer reported an error.",
        "sanitizers report what happened, not what might",
        r"(?-u)(ERROR|WARNING|SUMMARY): (Address|HWAddress|Leak|Memory|Thread|UndefinedBehavior)Sanitizer|^\S+:\d+:\d+: runtime error: ",
    ),
    error(
        "fatal-signal",
        "The program received a fatal signal.",
        "no injected fault justifies an invalid memory access or an abort",
        r"(?-u)\bSIG(SEGV|BUS|ILL|FPE|ABRT): |\[signal SIG(SEGV|BUS|ILL|FPE|ABRT)|signal arrived during cgo execution|Segmentation fault|segfault at [0-9a-f]+ ip",
    ),
    error(
        "go-runtime",
        "The Go runtime aborted.",
        "the runtime stops only on errors of the program",
        r"(?-u)(^|\s)fatal error: (all goroutines are asleep|concurrent map|unexpected signal|stack overflow|sync: |runtime: |checkptr|found bad pointer|schedule: |bad )",
    ),
    error(
        "panic",
        "The program panicked.",
        "a panic is an unhandled failure",
        r"(?-u)(^|\s)panic: |: panic serving |thread '.{1,200}' (\(\d+\) )?panicked at ",
    ),
    error(
        SUPERVISOR_GAVE_UP,
        "An Erlang supervisor gave up.",
        "its child crashed more often than it may be restarted",
        r"(?-u)\breached_max_restart_intensity\b",
    ),
    error(
        UNCAUGHT_EXCEPTION,
        "A thread died of an exception.",
        "Java and Python print this only for an exception that nothing caught",
        concat!(
            // The runtimes' own handlers.
            r#"(?-u)(^|\s)Exception in thread ("[^"]{0,200}" [\w$]+\.[\w.$]+|[^\s"].{0,200}:\r?\n?$)"#,
            // A handler that logs Java's `Thread` object, as Cassandra's does.
            r"|\sException in thread Thread\[",
            // Kafka's `KafkaThread` and `ShutdownableThread`.
            r"|(^|\s)[Uu]ncaught exception in thread ['\[]",
            r"|\sERROR \[[^\]]{1,200}\]:? Error due to( \(|\s*$)",
            // Python's asyncio.
            r"|\bTask exception was never retrieved",
        ),
    ),
    error(
        "runtime-abort",
        "The Java or Python runtime aborted.",
        "the runtime stops only on errors of the program or of itself",
        r"(?-u)A fatal error has been detected by the Java Runtime Environment|(^|\s)Fatal Python error: ",
    ),
    error(
        "heap",
        "The heap is corrupt.",
        "the allocator found its own records overwritten",
        r"(?-u)double free or corruption|malloc\(\): |free\(\): (invalid|double)|corrupted size vs\. prev_size|munmap_chunk\(\): |stack smashing detected",
    ),
    error(
        "restart-failure",
        "Raft's files cannot be loaded.",
        "a node must be able to start from what it wrote itself, also after a kill",
        r"(?-u)closed segment \S+ is past last snapshot|load closed segment \S+: |load open segment \S+: .{0,200}corrupt|last entry on disk has index \d+, which is behind last snapshot's index|(header|data) checksum mismatch|metadata1 and metadata2 are both at version",
    ),
    error(
        "committed-conflict",
        "A committed entry was contradicted.",
        "two leaders' logs disagree about what was committed; raft shuts the node down",
        r"(?-u)conflicts with committed entry",
    ),
    warning(
        "out-of-memory",
        "The kernel ran out of memory.",
        "the machine was too small for the run; what follows proves nothing about the system",
        r"(?-u)Out of memory: Killed process|oom-kill:",
    ),
    warning(
        "java-out-of-memory",
        "Java ran out of memory.",
        "the program leaks, or its heap is too small for the run",
        r"(?-u)java\.lang\.OutOfMemoryError",
    ),
    warning(
        CAUGHT_EXCEPTION,
        "The program logged an exception that means a bug.",
        "no fault justifies a null pointer, a failed assertion, a bad index or a wrong type",
        concat!(
            r"(?-u)\bjava\.(lang|util)\.(AssertionError|StackOverflowError|(NullPointer|(Array|String)?IndexOutOfBounds",
            r"|NegativeArraySize|ClassCast|Arithmetic|ConcurrentModification)Exception)([^\w.$]|$)",
            // The last line of Python's traceback.
            r"|^(Assertion|Attribute|Index|Name|Recursion|Type|UnboundLocal|ZeroDivision)Error(: |\s*$)",
            // A panic of Go's runtime that was recovered.
            r"|runtime error: (invalid memory address|index out of range|slice bounds out of range|integer divide by zero)",
        ),
    ),
    warning(
        "disk-full",
        "The disk was full.",
        "expected under a disk fault; without one the machine was too small",
        r"(?-u)No space left on device",
    ),
    routine(
        "truncate",
        "A follower's log was truncated.",
        "raft does that when leaders change; together with a snapshot it has been seen before a crash",
        r"(?-u)log mismatch -> truncate|roll back config",
    ),
    routine(
        "no-leader",
        "No leader was known.",
        "also printed while quorum is really lost, as under a partition",
        r"(?-u)no known leader|no available dqlite leader server found",
    ),
    routine(
        "handled-crash",
        "An Erlang process crashed, or Python printed a traceback.",
        "a supervisor restarts such a process, and programs also log the exceptions that they handle",
        r"(?-u)\*\* (Generic server|State machine) .{1,200} terminating|Traceback \(most recent call last\):",
    ),
    routine(
        "gave-up",
        "The program exited with an error.",
        "the checker `crashes` judges whether the exit was expected",
        r"(?-u)^Error: ",
    ),
];
