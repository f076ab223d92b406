//! Probes over an agent stream. The first line confirms arming; a task then reads the reports.
//!
//! The task ends when the probe ends, is dropped or loses its link. Ending the stream removes the probes.

use std::{io, path::Path, sync::Arc, time::Duration};

use async_trait::async_trait;
use harness_core::frame::{
    message::{AgentRequest, End},
    probe::{ProbeArmed, ProbeReport, ProbeRequest},
};

use super::{
    SshTransport,
    call::TransportCall,
    link::{StreamEvent, StreamHandle},
    tunnel::io_error,
    utf8,
};
use crate::{
    TransportError,
    patience::scaled,
    probe::{PROBE_TIMEOUT, Probe, ProbeDriver, ProbeError, ProbeOrder, Probes},
};

/// Bytes of one line, at most.
const MAX_LINE_BYTES: usize = 4096;

#[async_trait]
impl Probes for SshTransport {
    async fn arm(&self, order: ProbeOrder) -> Result<Probe, TransportError> {
        self.open_probe(order, None).await
    }

    async fn arm_in_server(
        &self,
        order: ProbeOrder,
        pid_file: &Path,
    ) -> Result<Probe, TransportError> {
        self.open_probe(order, Some(pid_file)).await
    }
}

impl SshTransport {
    async fn open_probe(
        &self,
        order: ProbeOrder,
        pid_file: Option<&Path>,
    ) -> Result<Probe, TransportError> {
        let what = format!("probe {}", order.path.display());
        let call = self.call(what, scaled(PROBE_TIMEOUT));
        let probe = ProbeRequest {
            path: utf8(&call, &order.path)?,
            sites: order.sites,
            report_hits: order.report_hits,
            fire: order.fire,
            keep: order.keep,
        };
        let request = match pid_file {
            Some(file) => AgentRequest::ProbeServer {
                probe,
                pid_file: utf8(&call, file)?,
            },
            None => AgentRequest::Probe(probe),
        };
        let handle = call.open(&self.control, |_| request.clone()).await?;
        let mut lines = ReportDecoder::default();
        let first = call
            .finish(&handle, first_line(&call, &handle, &mut lines))
            .await?;
        let (probe, driver) = Probe::new(&self.target.name, first);
        let node = self.target.name.clone();
        tokio::spawn(async move {
            let end = follow(&handle, lines, &driver).await;
            let end = end.map_err(|detail| ProbeError::Lost { node, detail });
            driver
                .progress
                .send_modify(|progress| progress.end = Some(end));
        });
        Ok(probe)
    }
}

async fn first_line(
    call: &TransportCall,
    handle: &StreamHandle,
    lines: &mut ReportDecoder,
) -> Result<ProbeArmed, TransportError> {
    loop {
        match handle.event().await {
            StreamEvent::Data(bytes) => lines.push(handle, &bytes),
            // Keep the agent's message: unlike the errno, it has the remedy.
            StreamEvent::End(End::Failed(failure)) => {
                let kind = io_error(&failure).kind();
                return Err(call.refused_with(io::Error::new(kind, failure.message)));
            }
            other => return Err(call.unexpected(other)),
        }
        match lines.next() {
            Ok(None) => {}
            Ok(Some(ProbeReport::Armed(armed))) => return Ok(armed),
            Ok(Some(_)) => return Err(call.protocol("hits before the probes were armed")),
            Err(detail) => return Err(call.protocol(detail)),
        }
    }
}

/// Reads reports until the probe ends, is disarmed or is dropped.
async fn follow(
    handle: &StreamHandle,
    mut lines: ReportDecoder,
    driver: &ProbeDriver,
) -> Result<harness_core::frame::probe::ProbeEnd, String> {
    let stop = Arc::clone(&driver.stop);
    let mut give_up: Option<tokio::time::Instant> = None;
    loop {
        while let Some(report) = lines.next()? {
            if let ProbeReport::Hit(hit) = report {
                driver.progress.send_modify(|progress| progress.note(hit));
            }
        }
        let timeout = async {
            match give_up {
                Some(at) => tokio::time::sleep_until(at).await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            event = handle.event() => match event {
                StreamEvent::Data(bytes) => lines.push(handle, &bytes),
                StreamEvent::End(End::Probed(end)) => return Ok(end),
                StreamEvent::End(End::Failed(failure)) => return Err(failure.message),
                StreamEvent::Lost(detail) => return Err(detail),
                _ => return Err("the agent sent an unexpected event".into()),
            },
            () = stop.notified(), if give_up.is_none() => {
                handle.eof();
                give_up = Some(tokio::time::Instant::now() + scaled(PROBE_TIMEOUT));
            }
            // The handle is dropped then, which cancels the stream.
            () = driver.progress.closed() => return Err("it was dropped".into()),
            () = timeout => return Err(unanswered(scaled(PROBE_TIMEOUT))),
        }
    }
}

fn unanswered(after: Duration) -> String {
    format!("the agent did not disarm it within {} s", after.as_secs())
}

/// Splits the stream into JSON lines.
#[derive(Default)]
struct ReportDecoder {
    buffer: Vec<u8>,
    start: usize,
}

impl ReportDecoder {
    fn push(&mut self, handle: &StreamHandle, bytes: &[u8]) {
        self.buffer.drain(..self.start);
        self.start = 0;
        self.buffer.extend_from_slice(bytes);
        handle.consumed(bytes.len());
    }

    fn next(&mut self) -> Result<Option<ProbeReport>, String> {
        let rest = &self.buffer[self.start..];
        let Some(length) = rest.iter().position(|byte| *byte == b'\n') else {
            if rest.len() > MAX_LINE_BYTES {
                return Err(format!("a report longer than {MAX_LINE_BYTES} bytes"));
            }
            return Ok(None);
        };
        let report = serde_json::from_slice(&rest[..length]);
        self.start += length + 1;
        let report = report.map_err(|error| format!("a report that cannot be read: {error}"))?;
        Ok(Some(report))
    }
}
