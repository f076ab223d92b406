//! Probes on file operations, through the layer over a node's data folder (`lab/agent/src/layer/points.rs`).
//!
//! A probe lives as long as its connection to the layer.

use std::{
    collections::BTreeSet,
    io,
    path::Path,
    sync::{Arc, Mutex},
    time::Duration,
};

use harness_capabilities::Program;
use harness_core::sync::Lock;
use harness_lab::{
    Address, Node, TransportError,
    patience::scaled,
    probe::{
        Fire, Probe, ProbeArmed, ProbeDriver, ProbeEnd, ProbeError, ProbeHit, ProbeMethod,
        ProbeSignal,
    },
};
use tokio::{
    io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader},
    time::{Instant, sleep_until, timeout},
};

use crate::points::PointError;

/// The pattern of a trace.
pub const EVERY_OPERATION: &str = "any:**";
const ANSWER_LIMIT: Duration = Duration::from_secs(10);
const REPORTS_LIMIT_BYTES: u64 = 16 << 20;

pub struct FileProbe {
    /// Dropping it disarms it.
    pub probe: Probe,
    names: Arc<Mutex<Vec<String>>>,
}

impl FileProbe {
    /// The reported hits in their order, each with its operation, `KIND:PATH`.
    pub fn hits(&self) -> Vec<(String, ProbeHit)> {
        let names = without_random_ends(&self.names.locked());
        names.into_iter().zip(self.probe.progress().hits).collect()
    }
}

/// Puts `*` for the six letters of `mkstemp`, which no other run has. The layer has put `N` for their digits.
fn without_random_ends(names: &[String]) -> Vec<String> {
    let split = |name: &str| {
        let stem = name
            .trim_end_matches(|letter: char| letter.is_ascii_alphanumeric())
            .len();
        (name[..stem].ends_with(['.', '-', '_']) && name.len() - stem <= 6).then_some(stem)
    };
    let all = names
        .iter()
        .filter_map(|name| Some(name.split_at(split(name)?)));
    let is_mixed = |end: &str| {
        end.contains(char::is_lowercase)
            && end[1..].contains(|letter: char| letter.is_uppercase() && letter != 'N')
    };
    let stems = BTreeSet::from_iter(all.filter(|(_, end)| is_mixed(end)).map(|(stem, _)| stem));
    Vec::from_iter(
        names
            .iter()
            .map(|name| match split(name).map(|at| name.split_at(at)) {
                Some((stem, end))
                    if stems.contains(stem) && (end.len() == 6 || end.contains('N')) =>
                {
                    format!("{stem}*")
                }
                _ => name.clone(),
            }),
    )
}

/// Watches the operations that match `KIND:GLOB` in the data folder, by the supervised process whose `pid` file is
/// beside that. Without `fire`, its first one of each name is reported.
pub async fn arm(
    node: &Node,
    folder: &Path,
    pattern: &str,
    fire: Option<Fire>,
) -> Result<FileProbe, PointError> {
    arm_for(node, folder, None, pattern, fire).await
}

/// The same for the process of this program.
pub async fn arm_for(
    node: &Node,
    folder: &Path,
    program: Option<&dyn Program>,
    pattern: &str,
    fire: Option<Fire>,
) -> Result<FileProbe, PointError> {
    let pid_file = program.and_then(Program::pid_file);
    let name = node.name.to_string();
    let no_layer = |source: io::Error| PointError::NoLayer {
        node: name.clone(),
        source,
    };
    let control = Address::Unix(format!("{}.layer/control", folder.display()).into());
    let stream = match node.transport.connect(&control, scaled(ANSWER_LIMIT)).await {
        Err(TransportError::Refused { source, .. }) => return Err(no_layer(source)),
        connected => connected?,
    };
    let (reader, mut writer) = tokio::io::split(stream);
    let mut lines = BufReader::new(reader.take(REPORTS_LIMIT_BYTES)).lines();
    let signal = match fire.and_then(|fire| fire.signal) {
        Some(ProbeSignal::Kill) => "kill",
        Some(ProbeSignal::Stop) => "stop",
        None => "none",
    };
    let command = format!(
        "watch {pattern} {} {signal} {}\n",
        fire.map_or(0, |fire| fire.nth),
        pid_file
            .unwrap_or_else(|| folder.with_file_name("pid"))
            .display()
    );
    let asking = async {
        writer.write_all(command.as_bytes()).await?;
        match lines.next_line().await?.unwrap_or_default() {
            answer if answer == "ok" => Ok(()),
            answer => Err(io::Error::other(format!("it answered {answer:?}"))),
        }
    };
    let asked = timeout(scaled(ANSWER_LIMIT), asking).await;
    asked
        .unwrap_or_else(|late| Err(late.into()))
        .map_err(no_layer)?;

    let armed = ProbeArmed {
        method: ProbeMethod::Layer,
        unprobed: Vec::new(),
        attach_ns: 0,
        monotonic_ns: 0,
        wall_ns: 0,
        kept: false,
    };
    let (probe, ProbeDriver { progress, stop }) = Probe::new(&name, armed);
    let names: Arc<Mutex<Vec<String>>> = Arc::default();
    let reported = Arc::clone(&names);
    tokio::spawn(async move {
        let mut give_up: Option<Instant> = None;
        let end = loop {
            let line = tokio::select! {
                line = lines.next_line() => line,
                () = progress.closed() => return,
                () = stop.notified(), if give_up.is_none() => {
                    give_up = Some(Instant::now() + scaled(ANSWER_LIMIT));
                    // A broken connection shows in the next read.
                    let _ = writer.write_all(b"stop\n").await;
                    continue;
                }
                () = sleep_until(give_up.unwrap_or_else(Instant::now)), if give_up.is_some() => break None,
            };
            match line.ok().flatten().as_deref().and_then(parse_report) {
                Some(FileProbeEvent::Hit(operation, hit)) => {
                    reported.locked().push(operation);
                    progress.send_modify(|progress| progress.note(hit));
                }
                Some(FileProbeEvent::End(matches)) => break Some(matches),
                None => break None,
            }
        };
        let counted = end.map(|matches| ProbeEnd {
            hits: vec![matches],
            ..ProbeEnd::default()
        });
        let lost = ProbeError::Lost {
            node: name,
            detail: "the layer does not answer".to_owned(),
        };
        progress.send_modify(|progress| progress.end = Some(counted.ok_or(lost)));
    });
    Ok(FileProbe { probe, names })
}

enum FileProbeEvent {
    Hit(String, ProbeHit),
    /// With the number of matches.
    End(u64),
}

fn parse_report(line: &str) -> Option<FileProbeEvent> {
    match line.split_once(' ')? {
        ("end", matches) => matches.parse().ok().map(FileProbeEvent::End),
        ("hit", rest) => {
            let (operation, hit) = rest.split_once(' ')?;
            Some(FileProbeEvent::Hit(
                operation.to_owned(),
                serde_json::from_str(hit).ok()?,
            ))
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_the_names_of_mkstemp_lose_their_end() {
        let names = [
            "sync:a.xHQQN",
            "sync:a.qwerty",
            "sync:a.old",
            "sync:b.yamlN",
            "sync:.",
        ];
        assert_eq!(
            super::without_random_ends(&names.map(str::to_owned)),
            [&["sync:a.*"; 2], &names[2..]].concat()
        );
    }
}
