//! The extra steps of a run with upgrades, recoveries and the like.

use harness_core::{
    generator::{BoxGenerator, Combine, OpSpec, operations},
    history,
    membership::procedure::{self, Agenda, FINISH, INSPECT},
    meta::record::RunSettings,
    operation::ClusterChange,
};
use harness_workloads::{
    holdings,
    procedures::{self, ProcedureDescriptor},
    systems::{SystemError, alterations},
    workload::membership::procedures::Finisher,
};
use serde_json::json;

use super::{ActiveRun, ConductError};
use crate::{collect, recorder::Recorder};

impl ActiveRun<'_> {
    /// Stores what the workload and the planned procedures say about their operations, so that a program which lacks
    /// them can judge the run alike.
    pub(super) fn record_operation_kinds(&mut self) {
        let mut kinds = self.setup.workload.operation_kinds();
        if self.setup.system.holdings().is_some() {
            let mut of_repairs = holdings::operation_kinds();
            of_repairs.retain(|kind| !kinds.contains(kind));
            kinds.extend(of_repairs);
        }
        let planned = procedure::planned_names(&self.meta).filter_map(procedures::named);
        kinds.extend(planned.map(ProcedureDescriptor::kind));
        RunSettings::update(&mut self.meta, |settings| settings.operation_kinds = kinds);
    }

    pub(super) async fn provide_releases(&self) -> Result<(), SystemError> {
        for release in &self.setup.releases {
            release.provide(&self.setup.nodes).await?;
        }
        Ok(())
    }

    pub(super) async fn in_turn(
        &mut self,
        generator: BoxGenerator,
        recorder: &Recorder,
    ) -> Result<(), ConductError> {
        self.interpret(self.operator_call(generator, recorder))
            .await
    }

    /// Does what an operator would still do, such as upgrading the other members.
    pub(super) async fn finish_procedures(
        &mut self,
        recorder: &Recorder,
    ) -> Result<(), ConductError> {
        let history = history::pair(recorder.changes())
            .map_err(|error| ConductError::Membership(error.to_string()))?;
        let agenda =
            Agenda::new(self.setup.nodes.iter().map(|node| &node.name)).after(&history.operations);
        if agenda.next().is_none() {
            return Ok(());
        }
        self.begin_phase(FINISH, None)?;
        self.in_turn(Finisher::new(agenda).boxed(), recorder).await
    }

    /// Reads the release and the certificate of each member, if the run changes those.
    pub(super) async fn inspect_members(
        &mut self,
        recorder: &Recorder,
    ) -> Result<(), ConductError> {
        let planned = procedure::planned_changes(&self.meta);
        let certificate = planned.contains(&ClusterChange::Certificate);
        if !certificate && !planned.contains(&ClusterChange::Release) {
            return Ok(());
        }
        let members = self.certain_members(recorder)?.into_iter();
        let each = members.map(|node| {
            OpSpec::new(
                INSPECT,
                json!({ "member": node.name, "certificate": certificate }),
            )
        });
        self.in_turn(operations(Vec::from_iter(each)).boxed(), recorder)
            .await
    }

    /// A node on which this fails is set right by the next run.
    pub(super) async fn undo_alterations(&self) {
        if procedure::planned_changes(&self.meta).is_empty() {
            return;
        }
        for node in &self.setup.nodes {
            let undone = collect::unless_lost(
                self.heartbeat.as_deref(),
                node.name.as_str(),
                alterations::undo(node),
            );
            if let Ok(Err(error)) = undone.await {
                tracing::warn!("{error}");
            }
        }
    }
}
