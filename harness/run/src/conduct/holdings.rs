//! The extra steps of a run whose cluster holds instances: noting what it starts with, and the phase `audit`.

use std::time::Duration;

use harness_core::{generator::Combine, holdings::PHASE, meta::record::Measurements};
use harness_lab::patience::scaled;
use harness_workloads::{
    api,
    holdings::{self, Repairs},
};

use super::{ActiveRun, ConductError, InterpreterCall, membership::MembershipRun};
use crate::{cancel::Cancel, recorder::Recorder};

/// An audit waits for the cluster to be idle, and a repair is tried several times.
const DEADLINE: Duration = Duration::from_secs(240);

impl ActiveRun<'_> {
    pub(super) async fn record_first_holdings(&mut self) -> Result<(), ConductError> {
        let Some(holdings) = self.setup.system.holdings() else {
            return Ok(());
        };
        let nodes = &self.setup.nodes;
        let members = self
            .membership
            .as_ref()
            .map_or(nodes.len(), MembershipRun::initial);
        let first = holdings
            .at_start(&nodes[..members.min(nodes.len())])
            .await?;
        // The workload `api` makes and moves objects in ways that the checker `holdings` cannot follow.
        if api::of(&*self.setup.workload).is_none() {
            self.record_measurement(|measured| measured.first_holdings = Some(first));
        }
        Ok(())
    }

    /// Reads all sources of holdings, and makes each interrupted request again.
    pub(super) async fn audit_holdings(&mut self, recorder: &Recorder) -> Result<(), ConductError> {
        let is_judged = Measurements::of(&self.meta).first_holdings.is_some();
        let Some(holdings) = self.setup.system.holdings().filter(|_| is_judged) else {
            return Ok(());
        };
        let members = self.certain_members(recorder)?;
        self.begin_phase(PHASE, None)?;
        self.interpret(InterpreterCall {
            generator: Repairs::new(&holdings).boxed(),
            clients: holdings::clients(Some(holdings), &members),
            concurrency: 1,
            deadlines: scaled(DEADLINE).into(),
            recorder: recorder.clone(),
            cancel: Cancel::new(),
        })
        .await
    }
}
