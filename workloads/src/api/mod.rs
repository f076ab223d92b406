//! The workload `api`: requests from the product's own description, through each member. `harness/manual/api.md` is the
//! manual, and [`harness_checkers::api`] has the operations and judges them.
//!
//! ```text
//! source ──► description + notes ──► model ──► variant ──► session ──► coroutine, or a scenario's step ──► client
//! ```
//!
//! No code here names a route of a product.

mod client;
mod coroutine;
mod description;
mod mentions;
mod model;
pub mod notes;
mod path;
pub(crate) mod preview;
mod selection;
mod session;
mod source;
#[cfg(test)]
mod tests;
mod variant;
pub(crate) mod writes;

use std::{
    any::Any,
    fmt,
    sync::{Arc, Mutex},
    time::Duration,
};

use async_trait::async_trait;
use harness_checkers::api::{Expectation, NAME, call::OPERATIONS};
use harness_config::options::{OptionError, OptionOrigin, OptionSpec, Type, Values};
use harness_core::{
    generator::{BoxGenerator, Combine, OpSpec},
    operation::{Effect, OperationKind},
    sync::Lock,
};
use harness_lab::{Node, patience::scaled};
use serde_json::json;

use self::{
    client::{ApiClient, CALL_LIMIT, Members},
    coroutine::Coroutine,
    model::{Model, Role},
    selection::Selection,
    session::{Memory, Session},
    writes::API_WRITES,
};
pub use self::{
    session::{Stage, Task},
    source::{FILE_IN_CHECKOUT, file_in_checkout, model_of, notes_of},
};
use crate::{
    client::{Clients, Completion},
    membership::MemberTracker,
    scenario::{WrittenStep, unknown},
    systems::{self, System, SystemDescriptor, SystemError},
    workload::{Load, OwnClient, Workload, WorkloadDescriptor, membership::data, paced},
};

/// The option of any run that names the description or further notes.
pub const OPTION: &str = "api-file";
pub const ROUTES: &str = "api-routes";
pub const EXPECT: &str = "api-expect";

pub static DESCRIPTOR: WorkloadDescriptor = WorkloadDescriptor {
    name: NAME,
    description: "the requests of the product's own description, through each member",
    options: &[
        OptionSpec::new(
            ROUTES,
            Type::List,
            "Only the kinds of objects that have one of these routes: a comma list of paths and names of sequences, in which * is any text",
        ),
        OptionSpec::new(
            EXPECT,
            Type::Text("CLAIM"),
            "What one request must do, as --base writes it: 'POST /things must succeed'",
        ),
        OptionSpec::new(
            API_WRITES,
            Type::Switch,
            "Send writes also on machines that the harness has not made",
        ),
    ],
    operations: &OPERATIONS,
    also_on: &[],
    // Each call waits for the one before it, so this only keeps a cluster that refuses everything from being flooded.
    rate: 100.0,
    configure,
    checkers: |meta, _| {
        vec![(
            NAME,
            json!({"expect": meta.settings.get(EXPECT).map(|it| &it.value)}),
        )]
    },
};

/// Performs and records one operation.
#[async_trait]
pub trait Performer: Send + Sync {
    async fn perform(&self, operation: OpSpec) -> Completion;
}

fn configure(values: &mut Values) -> Result<Arc<dyn Workload>, OptionError> {
    let system = systems::given(values.text("system").unwrap_or_default())?;
    let model =
        model_of(system, values.text(OPTION)).map_err(|why| OptionError::new(OPTION, why))?;
    if !model.has_description() && model.notes.links.is_empty() {
        let why = "the system has no description; name one here, or list it under files in the system's file";
        return Err(OptionError::new(OPTION, why));
    }
    let patterns = values
        .text(ROUTES)
        .unwrap_or_default()
        .split_terminator(',');
    let patterns = Vec::from_iter(patterns.map(|pattern| pattern.trim().to_owned()));
    for pattern in patterns
        .iter()
        .filter(|_| model.notes.served_description().is_none())
    {
        if Selection::new(&model, std::slice::from_ref(pattern), &[]).is_empty() {
            return Err(OptionError::new(ROUTES, no_such_route(&model, pattern)));
        }
    }
    let expectation = values
        .text(EXPECT)
        .map(|text| Expectation::try_from(text.to_owned()));
    let expectation = expectation
        .transpose()
        .map_err(|why| OptionError::new(EXPECT, why))?;
    Ok(Arc::new(ApiWorkload {
        model,
        patterns,
        expectation,
        writes_anywhere: values.switch(API_WRITES),
        run: Mutex::default(),
    }))
}

/// Sets the options of the system that the notes ask for, unless the user has.
pub fn set_options(system: &SystemDescriptor, notes: &notes::ApiNotes, values: &mut Values) {
    for option in system.options {
        if let Some(value) = notes.options.get(option.name) {
            values.add(option.name, value.clone(), OptionOrigin::Flag);
        }
    }
}

fn no_such_route(model: &Model, text: &str) -> String {
    if model.all_routes.is_empty() {
        return format!(
            "a route needs the product's description; give it with --{OPTION}, or its checkout with --source"
        );
    }
    let names = model
        .routes()
        .flat_map(|route| [&*route.name, &*route.described.path]);
    match harness_core::suggest::nearest(text, names) {
        Some(near) => format!("the harness sends no route {text:?}; did you mean {near}?"),
        None => format!(
            "the harness sends no route {text:?}; the report of a run with --workload api lists them"
        ),
    }
}

/// The workload `api`, if that is this workload or its data workload.
pub fn of(workload: &dyn Workload) -> Option<&ApiWorkload> {
    let any: &dyn Any = data::chosen(workload).map_or(workload, |data| &**data);
    any.downcast_ref()
}

/// Whether a step needs this workload.
pub fn is_sent_by(step: &WrittenStep) -> bool {
    step.send.as_deref().and_then(Task::of_step).is_some()
}

pub struct ApiWorkload {
    model: Arc<Model>,
    patterns: Vec<String>,
    expectation: Option<Expectation>,
    writes_anywhere: bool,
    run: Mutex<CurrentRun>,
}

/// A workload serves one run after the other.
#[derive(Default)]
struct CurrentRun {
    is_own_lab: bool,
    /// The paths of the files that a branch has changed.
    changed_files: Vec<String>,
    /// Set if members come and go.
    members: Option<Arc<MemberTracker>>,
    /// Set once the cluster has formed.
    prepared: Option<(ApiClient, Arc<tokio::sync::Mutex<Memory>>)>,
}

impl fmt::Debug for ApiWorkload {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(NAME)
    }
}

impl ApiWorkload {
    /// Without this, a run takes its machines for the user's own.
    pub fn begin_run(&self, is_own_lab: bool, changed_files: Vec<String>) {
        *self.run.locked() = CurrentRun {
            is_own_lab,
            changed_files,
            ..CurrentRun::default()
        };
    }

    /// Call it before any client is made.
    pub fn follow_members(&self, members: &Arc<MemberTracker>) {
        self.run.locked().members = Some(Arc::clone(members));
    }

    /// Reads the value of a step's `send`.
    pub fn task(&self, text: &str) -> Result<Task, String> {
        let task = Task::of_step(text)
            .ok_or_else(|| unknown("stage", text, Stage::ALL.map(Stage::as_str)))?;
        if matches!(task, Task::Route(_)) && self.model.notes.served_description().is_none() {
            let route = self
                .model
                .named(text)
                .ok_or_else(|| no_such_route(&self.model, text))?;
            if route.role == Role::Read {
                return Err(format!("{text} only reads; name a write"));
            }
        }
        Ok(task)
    }

    /// Tasks take turns, since the checker relies on one call at a time.
    pub fn perform(
        &self,
        task: Task,
        performer: Arc<dyn Performer>,
    ) -> impl Future<Output = ()> + Send + use<> {
        let prepared = self.run.locked().prepared.clone();
        async move {
            if let Some((client, memory)) = prepared {
                // A coroutine is not woken, so the runtime must not make it yield here.
                let mut memory = tokio::task::unconstrained(memory.lock()).await;
                Session::new(&mut memory, &*performer, &|| client.member_names())
                    .perform(task)
                    .await;
            }
        }
    }

    pub fn generator(&self, task: Task) -> BoxGenerator {
        Coroutine::new(|mailbox| Box::pin(self.perform(task, mailbox))).boxed()
    }

    fn client(&self, system: &Arc<dyn System>, nodes: &[Node]) -> ApiClient {
        let members = self.run.locked().members.clone();
        let headers = self.model.notes.headers.iter();
        ApiClient {
            system: Arc::clone(system),
            members: members.unwrap_or_else(|| Arc::new(MemberTracker::new(nodes, nodes.len()))),
            notes: Arc::new(self.model.notes.clone()),
            headers: headers
                .map(|(name, text)| (name.clone(), system.insert_options(text)))
                .collect(),
        }
    }

    async fn served_model(
        &self,
        client: &ApiClient,
        node: &Node,
        path: &str,
    ) -> Result<Model, String> {
        let (caller, request) = (client.caller(), client::get(path));
        let sent = caller.fetch(node.name.as_str(), &request, CALL_LIMIT).await;
        let response = sent.map_err(|answer| answer.to_string())?.response;
        let (status, body) = (response.status(), response.into_body());
        if !status.is_success() {
            return Err(format!(
                "the answer is {status}; correct the description, port and headers of the API"
            ));
        }
        source::served_model(&self.model, &String::from_utf8_lossy(&body))
    }
}

impl Workload for ApiWorkload {
    fn descriptor(&self) -> &'static WorkloadDescriptor {
        &DESCRIPTOR
    }

    fn operation_kinds(&self) -> Vec<OperationKind> {
        OPERATIONS
            .map(|f| OperationKind::new(f, Effect::Manage).or_always_refused())
            .into()
    }

    fn least_deadline(&self) -> Duration {
        scaled(CALL_LIMIT)
    }

    fn load(&self, load: &Load) -> BoxGenerator {
        paced(self.generator(Task::Rounds(load.seed)), load)
    }

    fn own_client(&self) -> Option<&dyn OwnClient> {
        Some(self)
    }
}

#[async_trait]
impl OwnClient for ApiWorkload {
    async fn prepare(&self, system: &Arc<dyn System>, members: &[Node]) -> Result<(), SystemError> {
        let (client, mut model) = (self.client(system, members), Arc::clone(&self.model));
        if let Some((path, first)) = self.model.notes.served_description().zip(members.first())
            && model.all_routes.is_empty()
        {
            let served = self.served_model(&client, first, path).await;
            model = Arc::new(served.map_err(|why| SystemError::NotPrepared {
                detail: format!("GET {path}: {why}"),
            })?);
        }
        let mut run = self.run.locked();
        let mut selection = Selection::new(&model, &self.patterns, &run.changed_files);
        if !self.patterns.is_empty() {
            selection.request = self.expectation.as_ref().map(|it| it.request().to_owned());
        }
        let mut memory = Memory::new(model, selection, run.is_own_lab || self.writes_anywhere);
        if let Some(timing) = system.timing() {
            (memory.heartbeat, memory.settle) = (timing.heartbeat, timing.settle);
        }
        run.prepared = Some((client, Arc::new(memory.into())));
        Ok(())
    }

    fn clients(&self, system: &Arc<dyn System>, nodes: &[Node]) -> Arc<dyn Clients> {
        Arc::new(self.client(system, nodes))
    }
}
