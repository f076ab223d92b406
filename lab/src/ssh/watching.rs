//! Watches over an agent stream; a task waits for the result.
//!
//! The task ends when the watch ends, is dropped or loses its link. Ending the stream removes the watch.

use std::{io, time::Duration};

use async_trait::async_trait;
use harness_core::frame::message::{AgentRequest, End};
use tokio::sync::oneshot;

use super::{
    SshTransport,
    link::{StreamEvent, StreamHandle},
    tunnel::io_error,
};
use crate::{
    TransportError,
    patience::scaled,
    watch::{NodeWatch, WatchHit, WatchRequest, Watches},
};

/// Timeout for setting up a watch; thousands of folders take a second.
const WATCH_TIMEOUT: Duration = Duration::from_secs(30);

#[async_trait]
impl Watches for SshTransport {
    async fn watch(&self, request: WatchRequest) -> Result<NodeWatch, TransportError> {
        let call = self.call("watch".to_owned(), scaled(WATCH_TIMEOUT));
        let handle = call
            .open(&self.control, |_| AgentRequest::Watch(request.clone()))
            .await?;
        let opened = async {
            match handle.event().await {
                StreamEvent::Opened => Ok(()),
                // Keep the agent's message: unlike the errno, it has the remedy.
                StreamEvent::End(End::Failed(failure)) => {
                    let kind = io_error(&failure).kind();
                    Err(call.refused_with(io::Error::new(kind, failure.message)))
                }
                other => Err(call.unexpected(other)),
            }
        };
        call.finish(&handle, opened).await?;
        let (watching, ended) = NodeWatch::new(&self.target.name);
        tokio::spawn(follow(handle, ended));
        Ok(watching)
    }
}

/// Dropping the handle cancels the stream.
async fn follow(handle: StreamHandle, mut ended: oneshot::Sender<Result<WatchHit, String>>) {
    let end = tokio::select! {
        () = ended.closed() => return,
        event = handle.event() => match event {
            StreamEvent::End(End::Watched(end)) => end.hit.ok_or_else(|| "the agent was stopped".to_owned()),
            StreamEvent::End(End::Failed(failure)) => Err(failure.message),
            StreamEvent::Lost(detail) => Err(detail),
            _ => Err("the agent sent an unexpected event".to_owned()),
        },
    };
    // The receiver may be gone.
    let _ = ended.send(end);
}
