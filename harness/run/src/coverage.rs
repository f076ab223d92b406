//! `--coverage`: the functions that each node enters and the file operations that it makes, from the load on.
//!
//! Coverage never changes a verdict. What cannot be watched is left out, and `problems` says why.

pub mod lines;

use std::collections::BTreeSet;

use harness_capabilities::Program;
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
    /// If the system names its processes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub process: Option<String>,
}

impl Coverage {
    pub fn read(folder: &RunFolder) -> Result<Option<Self>, StoreError> {
        folder.read_json(FILE)
    }

    pub(crate) fn write(&self, folder: &RunFolder) -> Result<(), StoreError> {
        folder.write(FILE, serde_json::json!(self).to_string().as_bytes())
    }
}

/// A node, and a process if that has a name.
type Watched = (String, Option<&'static str>);

/// Dropping it disarms them.
#[derive(Default)]
pub(crate) struct CoverageProbes {
    functions: Vec<(Watched, ArmedTrace)>,
    files: Vec<(Watched, FileProbe)>,
    problems: Vec<String>,
}

impl CoverageProbes {
    pub async fn arm(system: &dyn System, nodes: &[Node], programs: &Programs) -> Self {
        let mut probes = Self::default();
        for (process, own) in system.capabilities().of_each_process() {
            let hosts =
                (0..nodes.len()).filter(|at| process.iter().all(|process| process.runs_on(*at)));
            let nodes = Vec::from_iter(hosts.map(|at| &nodes[at]));
            let (process, daemon) = (
                process.map(|process| process.name()),
                own.program.as_deref(),
            );
            if let Err(error) = probes
                .arm_functions(system, (process, daemon), &nodes, programs)
                .await
            {
                let problem = format!("functions are not watched: {}", chain(&error));
                tracing::warn!("coverage: {problem}");
                probes.problems.push(problem);
            }
            if let Some(data) = &own.data {
                for node in nodes {
                    // Fails without `--data-layer`.
                    let folder = data.data_folder(node);
                    let armed =
                        file_points::arm_for(node, &folder, daemon, EVERY_OPERATION, None).await;
                    let named = armed.map(|probe| ((node.name.to_string(), process), probe));
                    probes.files.extend(named);
                }
            }
        }
        probes
    }

    async fn arm_functions(
        &mut self,
        system: &dyn System,
        (process, daemon): (Option<&'static str>, Option<&dyn Program>),
        nodes: &[&Node],
        programs: &Programs,
    ) -> Result<(), PointError> {
        let (Some(daemon), Some(first)) = (daemon, nodes.first()) else {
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
            self.functions
                .push(((node.name.to_string(), process), armed.await?));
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
        for ((node, process), trace) in &self.functions {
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
                    process: process.map(str::to_owned),
                }));
            }
        }
        for ((node, process), probe) in &self.files {
            entered.extend(probe.hits().into_iter().map(|(operation, hit)| Entered {
                node: node.clone(),
                name: format!("{FILE_POINT}{operation}"),
                at_ns: vec![of_run(node, hit.wall_ns)],
                process: process.map(str::to_owned),
            }));
        }
        let watched = self
            .functions
            .iter()
            .flat_map(|(_, trace)| &trace.functions);
        let watched = BTreeSet::from_iter(watched.map(|function| function.name.clone()));
        Coverage {
            format_version: FORMAT_VERSION,
            watched: watched.into_iter().collect(),
            entered,
            problems: self.problems,
        }
    }
}
