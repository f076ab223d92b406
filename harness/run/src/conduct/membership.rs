//! The extra steps of the `membership` workload: preparing non-members, sampling and probes.

use std::{sync::Arc, time::Duration};

use harness_capabilities::Membership;
use harness_checkers::membership::RestRule;
use harness_core::{
    generator::Combine,
    length,
    meta::{Meta, record::MembershipSettings},
    view::Source,
};
use harness_lab::Node;
use harness_nemesis::exec::Members;
use harness_workloads::{
    api,
    client::Clients,
    membership::{MemberTracker, MembershipClients, Operator, client::ClientCapabilities},
    systems::SystemTiming,
    workload::membership::{
        MembershipParameters, NodeAssignment, data, probes::FinalProbes, roster::MembersAfterLoad,
    },
};
use tokio::task::JoinSet;

use super::{ActiveRun, ConductError, RunSetup};
use crate::{
    clock::RunClock,
    deadlines::Deadlines,
    recorder::Recorder,
    sampler::{READ_TIMEOUT, SampleError, Sampler, Sampling},
};

/// How long sources may differ after a disturbance, unless the system specifies it. Matches the checkers.
pub(super) const SETTLE: Duration = Duration::from_secs(30);
/// Extra sampling intervals to wait after the settle time.
const SETTLE_MARGIN_INTERVALS: u32 = 2;
/// Sampling intervals to wait after a retried join, enough to contain one whole round.
const REJOIN_WAIT_INTERVALS: u32 = 3;

/// State of a run with joins and removes.
pub(super) struct MembershipRun {
    cast: NodeAssignment,
    parameters: MembershipParameters,
    membership: Arc<dyn Membership>,
    timing: SystemTiming,
    sources: Vec<Source>,
    group: Arc<MemberTracker>,
    clients: MembershipClients,
}

impl MembershipRun {
    /// None if the workload leaves the membership alone.
    pub(super) fn new(setup: &RunSetup) -> Result<Option<Self>, ConductError> {
        let Some(parameters) = setup.workload.membership() else {
            return Ok(None);
        };
        let names: Vec<Arc<str>> = setup
            .nodes
            .iter()
            .map(|node| node.name.as_str().into())
            .collect();
        let cast = parameters
            .assign_nodes(&names)
            .map_err(ConductError::Membership)?;
        let capabilities = setup.system.capabilities();
        let Some(membership) = capabilities.membership else {
            return Err(ConductError::Membership(format!(
                "{} offers no joining and removing of members; choose another --workload",
                setup.system.name()
            )));
        };
        let places = capabilities
            .sources
            .iter()
            .flat_map(|sources| sources.stores());
        let mut sources: Vec<Source> = places.map(|place| place.source).collect();
        sources.sort_unstable();
        sources.dedup();
        let group = Arc::new(MemberTracker::new(&setup.nodes, cast.initial.len()));
        if let Some(workload) = api::of(&*setup.workload) {
            workload.follow_members(&group);
        }
        let needs = ClientCapabilities {
            membership: Arc::clone(&membership),
            leader: capabilities.leader,
            start: capabilities.start,
            operator: Operator::new(&setup.system, &setup.releases),
            data: setup.data_clients(&setup.nodes),
        };
        Ok(Some(Self {
            clients: MembershipClients::new(&setup.nodes, Arc::clone(&group), parameters, needs),
            cast,
            parameters: parameters.clone(),
            membership,
            timing: setup.system.timing().unwrap_or(SystemTiming {
                settle: SETTLE,
                max_voters: None,
                heartbeat: SETTLE / 2,
                rest: None,
            }),
            sources,
            group,
        }))
    }

    /// Adds the settings that the checkers need to the run's record.
    pub(super) fn record_settings(&self, setup: &RunSetup, meta: &mut Meta) {
        let system = &setup.system;
        let procedures = setup.script.planned_with(&self.parameters);
        MembershipSettings::update(meta, |settings| {
            let initial = self.cast.initial.iter().map(ToString::to_string);
            settings.initial_members = Some(initial.collect());
            settings.canary = Some(self.cast.canary.to_string());
            settings.floor = Some(self.cast.floor);
            settings.procedures = procedures.into_iter().map(str::to_owned).collect();
            settings.standing_obstacles = system.standing_obstacles();
            settings.max_voters = self.timing.max_voters.or(settings.max_voters);
            if system.capabilities().sources.is_some() {
                settings.sources = Some(self.sources.clone());
            }
            if !system.has_clients() && data::chosen(&*setup.workload).is_none() {
                settings.is_without_data = true;
            }
            let settle = setup
                .single_change()
                .map_or(self.timing.settle, |point| point.unchanged);
            let settle_ms = settle.as_nanos().div_ceil(1_000_000);
            settings.settle_ms = Some(u64::try_from(settle_ms).unwrap_or(u64::MAX));
            settings.rest = self.timing.rest;
        });
    }

    /// Takes over timers that an operator made longer. The longest hold for the whole run.
    pub(super) fn slow_down(&mut self, timing: SystemTiming, meta: &mut Meta) {
        if timing.settle > self.timing.settle {
            self.timing = timing;
            MembershipSettings::update(meta, |settings| {
                settings.settle_ms = Some(length::ms(timing.settle));
                settings.rest = timing.rest;
            });
        }
    }

    /// The longest wait for the sources to agree: the settle time, and time to sample them after it.
    pub(super) fn settle_limit(&self, sample_interval: Duration) -> Duration {
        self.timing.settle + sample_interval * SETTLE_MARGIN_INTERVALS
    }

    pub(super) fn rest_rule(&self) -> Option<RestRule> {
        self.timing.rest
    }

    /// The number of initial members.
    pub(super) fn initial(&self) -> usize {
        self.cast.initial.len()
    }

    pub(super) fn clients(&self) -> Arc<dyn Clients> {
        Arc::new(self.clients.clone())
    }

    pub(super) fn deadlines(&self, usual: Duration) -> Deadlines {
        let parameters = self.parameters.clone();
        Deadlines::new(usual, move |f| MembershipClients::deadline(&parameters, f))
    }

    /// Gives the nemesis access to the current members.
    pub(super) fn members(&self) -> Arc<dyn Members> {
        Arc::new(KnownMembers(Arc::clone(&self.group)))
    }

    /// Prepares these nodes for joining, concurrently.
    pub(super) async fn stand_by(&self, nodes: &[Node]) -> Result<(), ConductError> {
        let mut readying = JoinSet::new();
        for node in nodes {
            let node = node.clone();
            let membership = Arc::clone(&self.membership);
            readying.spawn(async move { membership.stand_by(&node).await });
        }
        while let Some(ready) = readying.join_next().await {
            let ready = ready.map_err(|error| ConductError::Panicked(error.to_string()))?;
            ready.map_err(harness_workloads::systems::SystemError::from)?;
        }
        Ok(())
    }

    fn aftermath(&self, recorder: &Recorder) -> Result<MembersAfterLoad, ConductError> {
        let initial: Vec<String> = self.cast.initial.iter().map(ToString::to_string).collect();
        MembersAfterLoad::of(&initial, recorder.changes())
            .map_err(|error| ConductError::Membership(error.to_string()))
    }
}

struct KnownMembers(Arc<MemberTracker>);

impl Members for KnownMembers {
    fn members(&self) -> Vec<String> {
        self.0.members()
    }

    fn wipe_count(&self, node: &str) -> u64 {
        self.0.wipe_count(node)
    }
}

impl ActiveRun<'_> {
    /// Starts the sampler if the workload changes membership and the system has readable sources.
    pub(super) fn start_sampler(&mut self, clock: RunClock) -> Result<(), ConductError> {
        let sources = self.setup.system.capabilities().sources;
        if let (Some(_), Some(sources)) = (&self.membership, sources) {
            let sampling = Sampling {
                nodes: self.setup.nodes.clone(),
                sources,
                interval: self.setup.sample_interval,
                read_timeout: READ_TIMEOUT,
                clock,
                heartbeat: self.heartbeat.clone(),
            };
            let path = self.setup.folder.path("views.jsonl");
            let sampler = Sampler::start(&path, sampling)?;
            self.live.show_members(sampler.latest());
            self.sampler = Some(sampler);
        }
        Ok(())
    }

    pub(super) async fn end_sampler(&mut self) {
        if let Some(sampler) = self.sampler.take() {
            match sampler.finish().await {
                Ok(views) => tracing::debug!(views, "the views are written"),
                Err(error) => self.record_sample_failure(&error),
            }
        }
    }

    fn record_sample_failure(&mut self, error: &SampleError) {
        self.meta.harness_failures.push(error.to_string());
    }

    /// The definite members: all nodes, unless the workload changes membership.
    pub(super) fn certain_members(&self, recorder: &Recorder) -> Result<Vec<Node>, ConductError> {
        let Some(membership_run) = &self.membership else {
            return Ok(self.setup.nodes.clone());
        };
        let certain = membership_run.aftermath(recorder)?.certain;
        let mut nodes = self.setup.nodes.clone();
        nodes.retain(|node| certain.contains(&node.name.to_string()));
        Ok(nodes)
    }

    /// Reads every source on every node.
    pub(super) async fn sample_all_sources(&mut self) {
        if let Some(sampler) = &self.sampler
            && let Err(error) = sampler.complete_round().await
        {
            self.record_sample_failure(&error);
        }
    }

    /// Tests that membership can still change, using the canary, indeterminate members and removed nodes.
    pub(super) async fn probe(&mut self, recorder: &Recorder) -> Result<(), ConductError> {
        let Some(membership_run) = &self.membership else {
            return Ok(());
        };
        let after = membership_run.aftermath(recorder)?;
        // A lost node cannot be probed.
        let heartbeat = self.heartbeat.as_ref();
        let is_there = |node: &&str| !heartbeat.is_some_and(|heart| heart.is_lost(node));
        let [mut joins, in_doubt, removed]: [Vec<&str>; 3] =
            [&after.joins_in_doubt, &after.in_doubt, &after.removed]
                .map(|names| names.iter().map(String::as_str).filter(is_there).collect());
        if !membership_run.membership.joins_unwiped() {
            joins.clear();
        }
        let probes = FinalProbes::new(&membership_run.cast.canary, in_doubt, removed)
            .with_unwiped_retries(&joins, self.setup.sample_interval * REJOIN_WAIT_INTERVALS)
            .with_settle_pause(membership_run.settle_limit(self.setup.sample_interval));
        self.begin_phase("probes", None)?;
        self.in_turn(probes.boxed(), recorder).await
    }
}
