//! Sends signals to the test process, and therefore needs a test binary of its own.

#![expect(clippy::unwrap_used, reason = "a panic fails the test")]

use std::{process::Command, time::Duration};

use harness_run::{
    cancel::{Cancel, CancelLevel},
    signals::listen,
};
use tokio::time::timeout;

fn send(signal: &str) {
    let pid = std::process::id().to_string();
    assert!(
        Command::new("kill")
            .args(["-s", signal, &pid])
            .status()
            .unwrap()
            .success()
    );
}

#[tokio::test]
async fn the_first_stops_and_the_second_leaves() {
    let cancel = Cancel::new();
    let (sender, mut receiver) = tokio::sync::mpsc::unbounded_channel();
    let _signals = listen(cancel.clone(), move |name, level| {
        let _ = sender.send((name, level));
    })
    .unwrap();
    assert!(!*cancel.watch().borrow());
    send("TERM");
    timeout(Duration::from_secs(5), cancel.reached(CancelLevel::Stop))
        .await
        .unwrap();
    assert_eq!(cancel.level(), CancelLevel::Stop);
    assert!(*cancel.watch().borrow());
    send("HUP");
    timeout(Duration::from_secs(5), cancel.reached(CancelLevel::Leave))
        .await
        .unwrap();
    assert_eq!(receiver.recv().await, Some(("SIGTERM", CancelLevel::Stop)));
    assert_eq!(receiver.recv().await, Some(("SIGHUP", CancelLevel::Leave)));
    cancel.raise(CancelLevel::Stop);
    assert_eq!(cancel.level(), CancelLevel::Leave, "it never falls");
}
