//! Connections to a node's own dqlite that are kept between two polls, since connecting costs many times as much as asking.
//!
//! Contract:
//! - every answer is asked for anew; only the connection is kept, and only if it gave an answer;
//! - a connection is used for [`KEPT_FOR`] at most, so a daemon that refuses new connections is noticed that much later.

use std::{
    collections::HashMap,
    sync::Mutex,
    time::{Duration, Instant},
};

use dqlite_wire::client::Connection;
use harness_core::sync::Lock;

use crate::sql::SqlStream;

const KEPT_FOR: Duration = Duration::from_secs(10);

pub(super) struct KeptConnection<Note = ()> {
    pub connection: Connection<SqlStream>,
    /// What is known about the process at the other end.
    pub note: Note,
    address: String,
    opened: Instant,
}

impl<Note: Default> KeptConnection<Note> {
    pub fn new(address: String, connection: Connection<SqlStream>) -> Self {
        Self {
            connection,
            note: Note::default(),
            address,
            opened: Instant::now(),
        }
    }
}

/// The idle connections, by the member's address. Each member has as many as there were questions at the same time.
#[derive(Default)]
pub(super) struct KeptConnections<Note = ()>(Mutex<HashMap<String, Vec<KeptConnection<Note>>>>);

impl<Note> KeptConnections<Note> {
    pub fn take(&self, address: &str) -> Option<KeptConnection<Note>> {
        let mut all = self.0.locked();
        let idle = all.get_mut(address)?;
        idle.retain(|kept| kept.opened.elapsed() < KEPT_FOR);
        idle.pop()
    }

    pub fn keep(&self, kept: KeptConnection<Note>) {
        let mut all = self.0.locked();
        all.entry(kept.address.clone()).or_default().push(kept);
    }
}
