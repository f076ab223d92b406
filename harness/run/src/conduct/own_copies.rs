//! The clients of the final reads. Each reads the copy of its own node if it can.
//!
//! A copy may lag even in a system whose ordinary reads are linearizable, and the checkers would take its answer for
//! a stale read. So during the settle time an answer from a copy is `ok` only if an ordinary read gives the same,
//! and else fails as [`BEHIND`]. After that time it stands as it is.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
    time::Duration,
};

use async_trait::async_trait;
use harness_checkers::final_reads::BEHIND;
use harness_core::sync::Lock;
use harness_workloads::client::{Client, Clients, Completion, FinalRead, Invocation, OpenError};
use tokio::time::Instant;

use super::final_reads::digest;

/// For each node that answered a read, whether all its answers came from its own copy.
type Answered = Arc<Mutex<BTreeMap<Arc<str>, bool>>>;

pub(super) struct CopyReaders {
    clients: Arc<dyn Clients>,
    settled_at: Instant,
    answered: Answered,
}

impl CopyReaders {
    pub fn new(clients: Arc<dyn Clients>, settle: Duration) -> Self {
        Self {
            clients,
            settled_at: Instant::now() + settle,
            answered: Answered::default(),
        }
    }

    /// Whether the node answered, and each time from its own copy.
    pub fn has_read_copy_of(&self, node: &str) -> bool {
        self.answered.locked().get(node) == Some(&true)
    }
}

#[async_trait]
impl Clients for CopyReaders {
    fn node_of_thread(&self, thread: usize) -> Option<Arc<str>> {
        self.clients.node_of_thread(thread)
    }

    async fn open(&self, thread: usize, process: u64) -> Result<Box<dyn Client>, OpenError> {
        Ok(Box::new(CopyReader {
            client: self.clients.open(thread, process).await?,
            node: self.node_of_thread(thread),
            settled_at: self.settled_at,
            answered: Arc::clone(&self.answered),
        }))
    }

    fn keeps_receipts(&self) -> bool {
        self.clients.keeps_receipts()
    }

    fn start_limit(&self, f: &str) -> Duration {
        self.clients.start_limit(f)
    }
}

struct CopyReader {
    client: Box<dyn Client>,
    node: Option<Arc<str>>,
    settled_at: Instant,
    answered: Answered,
}

impl CopyReader {
    fn record_answer(&self, is_local: bool) {
        if let Some(node) = self.node.clone() {
            *self.answered.locked().entry(node).or_insert(true) &= is_local;
        }
    }
}

#[async_trait]
impl Client for CopyReader {
    async fn invoke(&mut self, invocation: Invocation<'_>) -> Completion {
        let began = Instant::now();
        let copy = match self.client.read_final(invocation).await {
            FinalRead::Local(copy) => copy,
            ordinary => {
                let completion = Completion::from(ordinary);
                if matches!(completion, Completion::Ok(_)) {
                    self.record_answer(false);
                }
                return completion;
            }
        };
        if began < self.settled_at {
            let ordinary = Invocation {
                deadline: invocation.deadline.saturating_sub(began.elapsed()),
                ..invocation
            };
            match self.client.invoke(ordinary).await {
                Completion::Ok(value) if digest(&value) == digest(&copy) => {}
                Completion::Ok(_) => {
                    return Completion::fail(
                        BEHIND,
                        "the node's copy differs from an ordinary read",
                    );
                }
                unanswered => return unanswered,
            }
        }
        self.record_answer(true);
        Completion::Ok(copy)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    const SETTLE: Duration = Duration::from_secs(600);

    /// Ordinary reads return `[1, 2]`. Without a copy, so do the final ones.
    #[derive(Clone, Default)]
    struct OneNode {
        copy: Arc<Mutex<Option<Value>>>,
    }

    #[async_trait]
    impl Clients for OneNode {
        fn node_of_thread(&self, _thread: usize) -> Option<Arc<str>> {
            Some("n1".into())
        }

        async fn open(&self, _thread: usize, _process: u64) -> Result<Box<dyn Client>, OpenError> {
            Ok(Box::new(self.clone()))
        }
    }

    #[async_trait]
    impl Client for OneNode {
        async fn invoke(&mut self, _invocation: Invocation<'_>) -> Completion {
            Completion::Ok(json!([1, 2]))
        }

        async fn read_final(&mut self, invocation: Invocation<'_>) -> FinalRead {
            let copy = self.copy.locked().clone();
            match copy {
                Some(copy) => FinalRead::Local(copy),
                None => FinalRead::Ordinary(self.invoke(invocation).await),
            }
        }
    }

    fn readers_of(copy: Option<Value>, settle: Duration) -> (OneNode, CopyReaders) {
        let node = OneNode::default();
        *node.copy.locked() = copy;
        (node.clone(), CopyReaders::new(Arc::new(node), settle))
    }

    async fn read(readers: &CopyReaders) -> Result<Value, String> {
        let invocation = Invocation {
            f: "read",
            value: &Value::Null,
            process: 0,
            deadline: SETTLE,
        };
        match readers.open(0, 0).await.unwrap().invoke(invocation).await {
            Completion::Ok(value) => Ok(value),
            Completion::Fail(error) | Completion::Info(error) => Err(error.kind),
        }
    }

    #[tokio::test]
    async fn a_copy_that_catches_up_never_gives_a_stale_answer() {
        let (node, readers) = readers_of(Some(json!([1])), SETTLE);
        assert_eq!(read(&readers).await, Err(BEHIND.to_owned()));
        assert!(!readers.has_read_copy_of("n1"));
        *node.copy.locked() = Some(json!([2, 1]));
        assert_eq!(read(&readers).await, Ok(json!([2, 1])));
        assert!(readers.has_read_copy_of("n1"));
    }

    #[tokio::test]
    async fn a_copy_that_stays_behind_is_answered_after_the_settle_time() {
        let (_, readers) = readers_of(Some(json!([1])), Duration::ZERO);
        assert_eq!(read(&readers).await, Ok(json!([1])));
        assert!(readers.has_read_copy_of("n1"));
    }

    #[tokio::test]
    async fn one_ordinary_answer_leaves_the_copy_unread() {
        let (node, readers) = readers_of(None, SETTLE);
        assert_eq!(read(&readers).await, Ok(json!([1, 2])));
        *node.copy.locked() = Some(json!([1, 2]));
        assert_eq!(read(&readers).await, Ok(json!([1, 2])));
        assert!(!readers.has_read_copy_of("n1"));
    }
}
