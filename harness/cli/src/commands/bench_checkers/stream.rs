//! Benchmarks of an ordered stream, in two sizes, which show how the time grows.

use std::{
    fs::File,
    io::{self, BufWriter, Write},
    path::Path,
};

use harness_core::verdict::Verdict;
use harness_engine::failure::Failure;
use serde_json::json;

use super::CheckerBenchmark;

const KEYS: u64 = 10;
const WRITERS: u64 = 20;
const ENTRIES_PER_POLL: u64 = 50;

fn write_operation(
    out: &mut impl Write,
    process: u64,
    f: &str,
    [input, output]: [&str; 2],
) -> io::Result<()> {
    for (kind, arguments) in [("invoke", input), ("ok", output)] {
        writeln!(
            out,
            "{{:process {process}, :type :{kind}, :f :{f}, :value [[:{f} {arguments}]]}}"
        )?;
    }
    Ok(())
}

/// In the form of Jepsen's Kafka workload. Each entry is sent alone and read once, and its value is its position.
fn write_history(file: &Path, entries: u64) -> io::Result<()> {
    let mut out = BufWriter::new(File::create(file)?);
    for poll in 0..entries / ENTRIES_PER_POLL {
        let (key, mut delivered) = (poll % KEYS, String::new());
        for position in poll * ENTRIES_PER_POLL..(poll + 1) * ENTRIES_PER_POLL {
            let entry = format!("[{position} {position}]");
            let (input, output) = (format!("{key} {position}"), format!("{key} {entry}"));
            write_operation(&mut out, position % WRITERS, "send", [&input, &output])?;
            delivered += &entry;
        }
        write_operation(
            &mut out,
            WRITERS,
            "poll",
            ["", &format!("{{{key} [{delivered}]}}")],
        )?;
    }
    out.flush()
}

fn make(folder: &Path, entries: u64) -> Result<(), Failure> {
    write_history(&folder.join("history"), entries)
        .map_err(|error| Failure::because("cannot write the history", &error))
}

pub fn rows() -> [CheckerBenchmark; 2] {
    let whole = CheckerBenchmark {
        name: "stream",
        work: "stream, 1,000,000 entries, 10 keys, EDN",
        time_ms: 10_000.0,
        memory_mb: None,
        large: false,
        checker: "stream",
        options: || json!({"linearizable": true}),
        witness: None,
        verdict: Some(Verdict::Valid),
        make: |folder| make(folder, 1_000_000),
    };
    let quarter = CheckerBenchmark {
        name: "stream-quarter",
        work: "stream, 250,000 entries, 10 keys, EDN",
        time_ms: whole.time_ms / 4.0,
        make: |folder| make(folder, 250_000),
        ..whole
    };
    [quarter, whole]
}
