//! `harness redact`: text without the secrets of the stored runs, for the log of a CI job.

use std::{
    fs,
    io::{self, BufRead as _, Read as _},
    sync::mpsc::{self, Receiver},
    thread,
    time::Duration,
};

use harness_core::exit::Exit;
use harness_engine::{export::OutputFilter, failure::Failure};

use crate::{args::redact::RedactArgs, terminal};

/// Lines that follow each other faster belong to one message.
const MESSAGE_PAUSE: Duration = Duration::from_millis(200);
/// A longer line or message is redacted in parts.
const MESSAGE_BYTES: usize = 16 << 20;
const QUEUED_LINES: usize = 1024;

pub fn redact(args: &RedactArgs) -> Result<Exit, Failure> {
    let mut filter = OutputFilter::new(&args.results, args.system.as_deref(), &args.source)?;
    let Some(file) = &args.file else {
        return follow_input(&mut filter);
    };
    let bytes = fs::read(file).map_err(|error| {
        Failure::usage(format!("{}: {error}; name a readable file", file.display()))
    })?;
    if file.extension().is_some_and(|end| end == "json") {
        terminal::print_bytes(&filter.redact_json(&bytes)?);
    } else {
        terminal::print_bytes(filter.redact(&bytes)?.as_bytes());
    }
    Ok(Exit::Valid)
}

fn follow_input(filter: &mut OutputFilter) -> Result<Exit, Failure> {
    let lines = lines_of_input();
    while let Ok(mut message) = lines.recv() {
        while message.len() < MESSAGE_BYTES
            && let Ok(line) = lines.recv_timeout(MESSAGE_PAUSE)
        {
            message.extend(line);
        }
        terminal::print_bytes(filter.redact(&message)?.as_bytes());
    }
    Ok(Exit::Valid)
}

/// Reads in a thread of its own, so that a pause in the input can be seen.
fn lines_of_input() -> Receiver<Vec<u8>> {
    let (sender, receiver) = mpsc::sync_channel(QUEUED_LINES);
    thread::spawn(move || {
        let mut input = io::stdin().lock();
        loop {
            let mut line = Vec::new();
            let mut limited = input.by_ref().take(MESSAGE_BYTES as u64);
            if !matches!(limited.read_until(b'\n', &mut line), Ok(1..))
                || sender.send(line).is_err()
            {
                return;
            }
        }
    });
    receiver
}
