//! Tests of the order of outgoing frames and the validation of incoming ones.

use std::sync::Arc;

use harness_core::frame::{
    CHUNK_BYTES, Decoder, Frame, FrameKind,
    message::{AgentRequest, Hello},
};

use super::{AgentLink, Wake};

const BATCH_BYTES: usize = 2 * CHUNK_BYTES;

fn link() -> Arc<AgentLink> {
    let hello = Hello {
        protocol: 1,
        version: String::new(),
        pid: 1,
        uid: 0,
        boot_id: String::new(),
        host: String::new(),
        release: String::new(),
        machine: String::new(),
        executable: String::new(),
    };
    Arc::new(AgentLink::new(hello, Wake::Task(Arc::default())))
}

fn next(link: &AgentLink) -> Vec<(u32, FrameKind)> {
    let mut batch = Vec::new();
    link.take_batch(&mut batch, BATCH_BYTES);
    let mut decoder = Decoder::new();
    decoder.push(&batch);
    std::iter::from_fn(|| decoder.next_frame().unwrap())
        .map(|frame| (frame.stream, frame.kind))
        .collect()
}

#[tokio::test]
async fn control_frames_overtake_data_and_data_keeps_its_order() {
    let link = link();
    let first = link.open(&AgentRequest::Clock).await.unwrap();
    let second = link.open(&AgentRequest::Clock).await.unwrap();
    assert_eq!(next(&link), [(1, FrameKind::Open), (2, FrameKind::Open)]);
    assert!(first.send_all(&[7; 2 * CHUNK_BYTES]).await);
    assert!(second.send_all(&[7; CHUNK_BYTES]).await);
    first.eof();
    link.ping();
    drop(second);
    let data = |stream| (stream, FrameKind::Data);
    let expected = [
        (0, FrameKind::Ping),
        (2, FrameKind::Cancel),
        data(1),
        data(1),
    ];
    assert_eq!(next(&link), expected);
    // A control frame queued between batches overtakes the remaining data.
    let third = link.open(&AgentRequest::Clock).await.unwrap();
    let expected = [(3, FrameKind::Open), data(2), (1, FrameKind::Eof)];
    assert_eq!(next(&link), expected);
    assert_eq!(next(&link), []);
    drop((first, third));
}

#[test]
fn frames_that_no_agent_sends_break_the_protocol() {
    let link = link();
    let frame = |stream, kind| Frame {
        stream,
        kind,
        payload: vec![],
    };
    assert_eq!(link.deliver(frame(0, FrameKind::Pong)), Ok(()));
    for (stream, kind) in [
        (0, FrameKind::Hello),
        (0, FrameKind::Ping),
        (1, FrameKind::Data),
    ] {
        assert!(link.deliver(frame(stream, kind)).is_err(), "{kind:?}");
    }
}
