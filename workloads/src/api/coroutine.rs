//! Makes a generator of an async function, so that a sequence in which each request depends on the last answer reads
//! from top to bottom. The function must wait for nothing but its calls.

use std::{
    sync::{Arc, Mutex},
    task::{self, Poll, Waker},
};

use async_trait::async_trait;
use futures_util::future::BoxFuture;
use harness_core::{
    event::{Event, EventType, OpError},
    generator::{Context, Generator, Next, Op, OpSpec},
    sync::Lock,
};

use super::Performer;
use crate::client::Completion;

/// Passes one operation from the function to the generator, and its end back.
#[derive(Default)]
pub struct Mailbox {
    asked: Mutex<Option<OpSpec>>,
    ended: Mutex<Option<Completion>>,
}

#[async_trait]
impl Performer for Mailbox {
    async fn perform(&self, operation: OpSpec) -> Completion {
        *self.asked.locked() = Some(operation);
        std::future::poll_fn(|_| {
            self.ended
                .locked()
                .take()
                .map_or(Poll::Pending, Poll::Ready)
        })
        .await
    }
}

pub struct Coroutine {
    mailbox: Arc<Mailbox>,
    /// `None` once it has returned.
    function: Option<BoxFuture<'static, ()>>,
}

impl Coroutine {
    pub fn new(function: impl FnOnce(Arc<Mailbox>) -> BoxFuture<'static, ()>) -> Self {
        let mailbox = Arc::<Mailbox>::default();
        Self {
            function: Some(function(Arc::clone(&mailbox))),
            mailbox,
        }
    }

    fn resume(&mut self) {
        let mut context = task::Context::from_waker(Waker::noop());
        self.function
            .take_if(|function| function.as_mut().poll(&mut context).is_ready());
    }
}

impl Generator for Coroutine {
    fn advance(&mut self, _context: &Context<'_>) {
        self.resume();
    }

    fn peek(&self, context: &Context<'_>) -> Next {
        match self.mailbox.asked.locked().clone() {
            Some(operation) => operation.now(context),
            None if self.function.is_none() => Next::Done,
            None => Next::Pending { until_ns: None },
        }
    }

    fn commit(&mut self, _context: &Context<'_>, _op: &Op) {
        *self.mailbox.asked.locked() = None;
    }

    /// The function goes on at once, so that it notes the outcome even if the load ends here.
    fn update(&mut self, _context: &Context<'_>, _thread: usize, event: &Event) {
        let error = || event.error.clone().unwrap_or_else(|| OpError::new("", ""));
        *self.mailbox.ended.locked() = Some(match event.event_type {
            EventType::Invoke => return,
            EventType::Ok => Completion::Ok(event.value.clone()),
            EventType::Fail => Completion::Fail(error()),
            EventType::Info => Completion::Info(error()),
        });
        self.resume();
    }
}
