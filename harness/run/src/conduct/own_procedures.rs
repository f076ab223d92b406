//! A product's own procedures in a run of a data workload, in which all nodes are members and stay so.
//!
//! With the workload `membership`, its generator and its clients do these like any other procedure.

use std::{sync::Arc, time::Duration};

use harness_core::{
    generator::{BoxGenerator, Combine, OpSpec, reserve, sleep},
    length,
    membership::procedure::{self, ProcedureValue},
    meta::record::{MembershipSettings, SettingOrigin},
};
use harness_lab::patience::scaled;
use harness_workloads::{
    client::Clients,
    procedures::own::WithOwnProcedures,
    workload::{
        Load,
        membership::{
            CHANGE_INTERVAL, CHANGE_TIMEOUT, MembershipParameters, procedures::WithProcedures,
        },
    },
};

use super::{ActiveRun, InterpreterCall, single_start::DATA_TIME};
use crate::{cancel::Cancel, recorder::Recorder};

/// How long the load goes on after the procedure of `--only` has begun.
const LOAD_BESIDE_PROCEDURE: Duration = Duration::from_secs(3);

impl ActiveRun<'_> {
    /// The value of an option of the workload `membership` that such a run takes too.
    fn given_time(&self, option: &str) -> Option<Duration> {
        length::parse(self.meta.settings.get(option)?.value.as_str()?)
    }

    pub(super) fn change_timeout(&self) -> Duration {
        self.given_time("change-timeout").unwrap_or(CHANGE_TIMEOUT)
    }

    /// A scenario's steps replace the procedures of the load.
    pub(super) fn record_procedures_of_steps(&mut self) {
        let script = &self.setup.script;
        if !script.steps.is_empty() {
            let names = script.planned_with(&MembershipParameters::default());
            MembershipSettings::update(&mut self.meta, |settings| {
                settings.procedures = names.into_iter().map(str::to_owned).collect();
            });
        }
    }

    /// The workload's clients on the first `data_threads`, and an operator's on any further thread.
    fn clients_with_operator(&self, data_threads: usize) -> Arc<dyn Clients> {
        let (system, nodes) = (&self.setup.system, &self.setup.nodes);
        let limit = self.change_timeout();
        Arc::new(WithOwnProcedures::new(
            self.clients(),
            data_threads,
            system,
            nodes,
            limit,
        ))
    }

    /// The clients that make changes and perform procedures, with any workload.
    pub(super) fn operator_clients(&self) -> Arc<dyn Clients> {
        match self.membership {
            Some(_) => self.clients(),
            None => self.clients_with_operator(0),
        }
    }

    /// Makes these changes or procedures, one at a time.
    pub(super) fn operator_call(
        &self,
        generator: BoxGenerator,
        recorder: &Recorder,
    ) -> InterpreterCall {
        InterpreterCall {
            generator,
            clients: self.operator_clients(),
            concurrency: 1,
            deadlines: self.deadlines(),
            recorder: recorder.clone(),
            cancel: Cancel::new(),
        }
    }

    /// The one procedure of `--only`, on the node at this position.
    pub(super) fn procedure_call(
        &self,
        name: &str,
        at: usize,
        recorder: &Recorder,
    ) -> InterpreterCall {
        let value = ProcedureValue::of(self.setup.nodes[at].name.as_str());
        let procedure = OpSpec::new(name, value).once();
        if !self.has_given_rate() {
            return InterpreterCall {
                cancel: self.cancel.clone(),
                ..self.operator_call(procedure.boxed(), recorder)
            };
        }
        let load = Load {
            time_limit: scaled(DATA_TIME + LOAD_BESIDE_PROCEDURE),
            ..self.load_parameters()
        };
        let later = sleep(scaled(DATA_TIME)).then(procedure);
        self.with_operator(self.load_call(&load, recorder), later.boxed())
    }

    /// With `--rate`, the load goes on during the procedure of `--only`.
    pub(super) fn has_given_rate(&self) -> bool {
        let origin = self.meta.settings.get("rate").map(|rate| rate.origin());
        !matches!(
            origin,
            None | Some(SettingOrigin::Default | SettingOrigin::Implied)
        )
    }

    /// Adds a thread for the procedures of `--changes` to the load of a data workload.
    pub(super) fn with_own_procedures(&self, load: InterpreterCall) -> InterpreterCall {
        let names =
            Vec::from_iter(procedure::planned_names(&self.meta).filter_map(procedure::named));
        if self.membership.is_some() || names.is_empty() {
            return load;
        }
        let interval = self
            .given_time("change-interval")
            .unwrap_or(CHANGE_INTERVAL);
        let procedures =
            WithProcedures::on_fixed_members(&names, interval, &self.load_parameters());
        self.with_operator(load, procedures.time_limit(self.setup.time_limit).boxed())
    }

    fn with_operator(&self, load: InterpreterCall, procedures: BoxGenerator) -> InterpreterCall {
        InterpreterCall {
            generator: reserve([(load.concurrency, load.generator)], procedures).boxed(),
            clients: self.clients_with_operator(load.concurrency),
            concurrency: load.concurrency + 1,
            ..load
        }
    }
}
