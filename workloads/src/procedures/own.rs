//! A product's own procedures, such as a compaction. Its system's file or descriptor declares them, and each
//! [tour] is one.
//!
//! They change neither the members nor the data, so they also work beside a data workload, whose members are fixed.
//! A process knows their names once it has chosen such a system.

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use async_trait::async_trait;
use harness_core::{
    membership::{
        procedure::{EVIDENCE, ProcedureValue},
        refusal::NoAnswer,
    },
    sync::Lock,
};
use harness_lab::Node;
use serde_json::json;

use super::{ProcedureDescriptor, ProcedureResult, Work, named, steps_of};
use crate::{
    check::tour,
    client::{Client, Clients, Completion, Invocation, OpenError},
    membership::client::{failed, parsed, refused},
    systems::System,
    workload::membership,
};

/// Whether a file may give a procedure this name. Several files may use the same one.
///
/// A file may be older than the procedures about holdings, so it may take their names and the short forms of those.
pub(crate) fn is_free(name: &str) -> bool {
    match named(name) {
        Some(known) => known.is_own || known.needs_holdings(),
        None => {
            !membership::has_meaning(name)
                && membership::ChangeName::all().all(|change| change.as_str() != name)
        }
    }
}

pub(crate) struct OwnProcedure {
    pub name: &'static str,
    pub summary: &'static str,
    /// Whether a search draws it only if `--only` names it.
    pub is_for_survey: bool,
}

impl OwnProcedure {
    /// Makes the name known to this process, unless the program has a procedure or an operation of that name.
    pub fn register(self) {
        // Another thread must not add the name after the check.
        static TURN: Mutex<()> = Mutex::new(());
        let _turn = TURN.locked();
        if is_own(self.name) || !is_free(self.name) {
            return;
        }
        super::register(Box::leak(Box::new(ProcedureDescriptor {
            is_own: true,
            is_for_survey: self.is_for_survey,
            ..ProcedureDescriptor::new(self.name, self.summary, |work| {
                Box::pin(among_changes(work))
            })
        })));
    }
}

async fn among_changes(work: &Work<'_>) -> ProcedureResult {
    let member = work.require_member()?;
    perform(work.system, work.f, member, &work.members(), work.limit).await
}

async fn perform(
    system: &dyn System,
    name: &str,
    member: &Node,
    members: &[Node],
    limit: Duration,
) -> ProcedureResult {
    let evidence = match tour::registered(system.name(), name) {
        Some(tour) => tour.perform(system, member, members).await.map(Some),
        None => {
            steps_of(system)
                .perform_own(name, member, members, limit)
                .await
        }
    };
    let mut done = json!(ProcedureValue::of(member.name.as_str()));
    done[EVIDENCE] = json!(evidence.map_err(failed)?);
    Ok(done)
}

/// The clients of a data workload, which also perform the product's own procedures.
#[derive(Clone)]
pub struct WithOwnProcedures {
    data: Arc<dyn Clients>,
    system: Arc<dyn System>,
    members: Arc<[Node]>,
    /// Of one attempt at a procedure.
    limit: Duration,
    /// The threads of the data workload. Any later one is bound to no node.
    data_threads: usize,
}

impl WithOwnProcedures {
    pub fn new(
        data: Arc<dyn Clients>,
        data_threads: usize,
        system: &Arc<dyn System>,
        members: &[Node],
        limit: Duration,
    ) -> Self {
        Self {
            data,
            system: Arc::clone(system),
            members: members.into(),
            limit,
            data_threads,
        }
    }
}

pub fn is_own(f: &str) -> bool {
    named(f).is_some_and(ProcedureDescriptor::is_own)
}

#[async_trait]
impl Clients for WithOwnProcedures {
    fn node_of_thread(&self, thread: usize) -> Option<Arc<str>> {
        let node = self.data.node_of_thread(thread);
        node.filter(|_| thread < self.data_threads)
    }

    async fn open(&self, thread: usize, process: u64) -> Result<Box<dyn Client>, OpenError> {
        match thread < self.data_threads {
            true => self.data.open(thread, process).await,
            false => Ok(Box::new(self.clone())),
        }
    }

    fn start_limit(&self, f: &str) -> Duration {
        match is_own(f) {
            true => Duration::ZERO,
            false => self.data.start_limit(f),
        }
    }
}

#[async_trait]
impl Client for WithOwnProcedures {
    async fn invoke(&mut self, invocation: Invocation<'_>) -> Completion {
        let performed = async {
            let value: ProcedureValue = parsed(invocation.value)?;
            let mut members = self.members.iter();
            let member = members.find(|node| node.name.as_str() == value.member);
            let unknown = || {
                refused(
                    NoAnswer::Nonsense,
                    format!("{:?} is no member", value.member),
                )
            };
            let member = member.ok_or_else(unknown)?;
            perform(
                &*self.system,
                invocation.f,
                member,
                &self.members,
                self.limit,
            )
            .await
        };
        performed.await.map_or_else(|ended| ended, Completion::Ok)
    }
}
