//! `--coverage`: the functions that each node enters and the file operations that it makes, from the load on.
//!
//! Coverage never changes a verdict. What cannot be watched is left out, and `problems` says why.

use harness_core::{meta::Meta, trigger::FILE_POINT};
use harness_lab::{Node, remedy::chain};
use harness_nemesis::{
    file_points::{self, EVERY_OPERATION, FileProbe},
    points::{ArmedTrace, PointError, Programs},
};
use harness_workloads::systems::System;
use serde::{Deserialize, Serialize};

use crate::store::{RunFolder, StoreError};

pub const FILE: &str = "coverage.json";
const FORMAT_VERSION: u32 = 1;
/// Entries that a node reports for each function.
const REPORTED_ENTRIES: u64 = 16;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Coverage {
    pub format_version: u32,
    /// The functions that were watched: those that a sweep would try.
    pub watched: Vec<String>,
    pub entered: Vec<Entered>,
    pub problems: Vec<String>,
}

/// The first entries of one function on one node, or its first file operation of one name.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Entered {
    pub node: String,
    /// A function, or `io=KIND:PATH`.
    pub name: String,
    /// Since the start of the run, in order.
    pub at_ns: Vec<u64>,
}

impl Coverage {
    pub fn read(folder: &RunFolder) -> Result<Option<Self>, StoreError> {
        folder.read_json(FILE)
    }

    pub(crate) fn write(&self, folder: &RunFolder) -> Result<(), StoreError> {
        folder.write(FILE, serde_json::json!(self).to_string().as_bytes())
    }
}

/// Dropping it disarms them.
#[derive(Default)]
pub(crate) struct CoverageProbes {
    functions: Vec<(String, ArmedTrace)>,
    files: Vec<(String, FileProbe)>,
    problems: Vec<String>,
}

impl CoverageProbes {
    pub async fn arm(system: &dyn System, nodes: &[Node], programs: &Programs) -> Self {
        let mut probes = Self::default();
        if let Err(error) = probes.arm_functions(system, nodes, programs).await {
            let problem = format!("functions are not watched: {}", chain(&error));
            tracing::warn!("coverage: {problem}");
            probes.problems.push(problem);
        }
        if let Some(data) = system.capabilities().data {
            for node in nodes {
                // Fails without `--data-layer`.
                let folder = data.data_folder(node);
                let armed = file_points::arm(node, &folder, EVERY_OPERATION, None).await;
                let named = armed.map(|probe| (node.name.to_string(), probe));
                probes.files.extend(named);
            }
        }
        probes
    }

    async fn arm_functions(
        &mut self,
        system: &dyn System,
        nodes: &[Node],
        programs: &Programs,
    ) -> Result<(), PointError> {
        let (Some(daemon), Some(first)) = (system.capabilities().program, nodes.first()) else {
            return Ok(());
        };
        let program = programs.read(first, &daemon.program()).await?;
        let all = program.symbols.functions().iter();
        let own = all.filter(|one| system.is_crash_point(&one.name, one.file.as_deref()));
        // A trigger cannot use an ambiguous name.
        let named = own.filter(|one| program.symbols.find(&one.name).is_ok());
        let functions = Vec::from_iter(named.cloned());
        for node in nodes.iter().filter(|_| !functions.is_empty()) {
            let armed = programs.trace(node, &program, functions.clone(), REPORTED_ENTRIES);
            self.functions.push((node.name.to_string(), armed.await?));
        }
        Ok(())
    }

    pub fn finish(self, meta: &Meta) -> Coverage {
        let of_run = |node: &str, wall_ns: i64| {
            let described = meta.nodes.iter().find(|it| it.name == node);
            let offset_ns = described.and_then(|it| it.clock_offset_ns);
            let own_ns = wall_ns.saturating_sub(offset_ns.unwrap_or_default());
            own_ns.cast_unsigned().saturating_sub(meta.started_wall_ns)
        };
        let mut entered = Vec::new();
        for (node, trace) in &self.functions {
            let mut times = vec![Vec::new(); trace.functions.len()];
            for hit in trace.probe.progress().hits {
                if let Some(times) = times.get_mut(hit.site as usize) {
                    times.push(of_run(node, hit.wall_ns));
                }
            }
            for (function, mut at_ns) in trace.functions.iter().zip(times) {
                at_ns.sort_unstable();
                entered.extend((!at_ns.is_empty()).then(|| Entered {
                    node: node.clone(),
                    name: function.name.clone(),
                    at_ns,
                }));
            }
        }
        for (node, probe) in &self.files {
            entered.extend(probe.hits().into_iter().map(|(operation, hit)| Entered {
                node: node.clone(),
                name: format!("{FILE_POINT}{operation}"),
                at_ns: vec![of_run(node, hit.wall_ns)],
            }));
        }
        let watched = self.functions.iter().take(1);
        let watched = watched.flat_map(|(_, trace)| &trace.functions);
        Coverage {
            format_version: FORMAT_VERSION,
            watched: watched.map(|function| function.name.clone()).collect(),
            entered,
            problems: self.problems,
        }
    }
}
