//! Reads what the product is set to, in a run whose steps may change that.

use std::{sync::Arc, time::Duration};

use harness_checkers::membership::procedures::settings::{self, RoleSettings};
use harness_lab::{Node, patience::scaled};
use harness_nemesis::exec::Members;
use harness_workloads::systems::{SystemTiming, procedures::Procedures};

use super::ActiveRun;
use crate::{recorder::Recorder, sampler::READ_TIMEOUT};

const READ_INTERVAL: Duration = Duration::from_secs(3);

pub(super) struct SettingsReader {
    procedures: Arc<dyn Procedures>,
    nodes: Vec<Node>,
    members: Arc<dyn Members>,
    /// Each with its start; `None` if it failed.
    readings: Vec<(u64, Option<(RoleSettings, SystemTiming)>)>,
}

impl SettingsReader {
    /// Reads through the first member that answers.
    async fn read(&mut self, recorder: &Recorder) {
        for node in &self.nodes {
            if !self.members.members().contains(&node.name.to_string()) {
                continue;
            }
            let at_ns = recorder.clock().now_ns();
            match self.procedures.settings(node, scaled(READ_TIMEOUT)).await {
                Ok(None) => return,
                Ok(read) => return self.readings.push((at_ns, read)),
                Err(error) => {
                    tracing::debug!("the settings were not read through {}: {error}", node.name);
                    self.readings.push((at_ns, None));
                }
            }
        }
    }
}

/// Keeps reading until `work` ends.
pub(super) async fn read_during<T>(
    reader: Option<&mut SettingsReader>,
    recorder: &Recorder,
    work: impl Future<Output = T>,
) -> T {
    let Some(reader) = reader else {
        return work.await;
    };
    let reading = async {
        loop {
            reader.read(recorder).await;
            tokio::time::sleep(READ_INTERVAL).await;
        }
    };
    tokio::select! {
        done = work => done,
        never = reading => never,
    }
}

impl ActiveRun<'_> {
    /// `None` if nothing in this run can change the settings.
    pub(super) fn settings_reader(&self) -> Option<SettingsReader> {
        if !self.setup.script.has_shell_step() && !self.setup.script.sends_to_api() {
            return None;
        }
        Some(SettingsReader {
            procedures: self.setup.system.procedures()?,
            nodes: self.setup.nodes.clone(),
            members: self.membership.as_ref()?.members(),
            readings: Vec::new(),
        })
    }

    pub(super) fn record_settings(&mut self, reader: Option<SettingsReader>) {
        for (at_ns, read) in reader.into_iter().flat_map(|reader| reader.readings) {
            let (roles, timing) = read.unzip();
            settings::record(&mut self.meta, at_ns, roles);
            if let Some((run, timing)) = self.membership.as_mut().zip(timing) {
                run.slow_down(timing, &mut self.meta);
            }
        }
    }

    pub(in crate::conduct) async fn read_settings(&mut self, recorder: &Recorder) {
        if let Some(mut reader) = self.settings_reader() {
            reader.read(recorder).await;
            self.record_settings(Some(reader));
        }
    }
}
