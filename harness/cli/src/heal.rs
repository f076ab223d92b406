//! `harness lab heal`: undoes what faults left, from the ledger of a harness that was killed.
//!
//! It needs nothing but the ledger and the nodes, can be repeated, and removes our partition table everywhere even where
//! no ledger speaks of it.

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
    sync::Arc,
};

use harness_core::{
    exit::Exit,
    fault::{self, Connection, Header},
};
use harness_lab::{
    Node,
    lab::Lab,
    state::{RunLock, State},
};
use harness_nemesis::exec::{
    Clock, HealReport, Ledger, SystemClock, heal_everything, heal_ledger, purge,
};
use harness_run::ledger::LedgerWriter;
use harness_workloads::systems::{self, System};
use serde_json::Value;

use crate::{
    failure::{Failure, chain},
    terminal,
};

/// How the names of a sweep's ledgers in the state folder begin.
const CELL_LEDGER: &str = "ledger-cell-";

/// Heals the lab that is up: from the active ledger, or from that of a run.
pub async fn heal(
    state: &State,
    _lock: &RunLock,
    lab: Lab,
    run: Option<&Path>,
    with_agent: bool,
) -> Result<Exit, Failure> {
    let active = state
        .active_ledger()
        .map_err(|error| Failure::harness(chain(&error)))?;
    // What another run left is in force all the same, and is said by no other file.
    let mut ledgers: Vec<PathBuf> = active.into_iter().collect();
    if let Some(asked) = run.map(|run| run.join("ledger.jsonl"))
        && !ledgers.iter().any(|ledger| is_same(ledger, &asked))
    {
        ledgers.push(asked);
    }
    let mut exit = Exit::Valid;
    let mut told = Told::default();
    let mut connections = Vec::new();
    for path in &ledgers {
        let (report, recorded) = replay(path, &lab).await?;
        exit = exit.worst(told.tell(&report));
        connections.extend(recorded);
    }
    if ledgers.is_empty() {
        terminal::say("no ledger has open faults");
    }
    exit = exit.worst(heal_cells(state, &lab, &mut told).await?);
    let report = heal_everything(&lab.nodes, &connections).await;
    exit = exit.worst(told.tell(&report));
    // Of a lab that is dirty the guards may still be needed.
    if with_agent && exit == Exit::Valid {
        exit = exit.worst(told.tell(&purge(&lab.nodes).await));
    }
    lab.close().await;
    if exit == Exit::Valid {
        state
            .set_active_ledger(None)
            .map_err(|error| Failure::harness(chain(&error)))?;
        terminal::say("healed: nothing of any fault is left");
    } else if exit == Exit::LabDirty && told.only_data_left() {
        terminal::say(
            "left: damage to the system's data, as said above, and nothing else; harness run forms a new cluster without it",
        );
    } else {
        terminal::say(
            "harness: something is left (remedy: harness lab up starts nodes that stand still, then harness lab heal again; harness lab down removes containers with all that is on them)",
        );
    }
    Ok(exit)
}

/// Whether both are one file, if both are there.
fn is_same(one: &Path, other: &Path) -> bool {
    let real = |path: &Path| std::fs::canonicalize(path).unwrap_or_else(|_| path.to_owned());
    real(one) == real(other)
}

/// The active ledger of one cluster of a sweep, in the state folder.
pub fn cell_ledger(number: usize) -> String {
    format!("{CELL_LEDGER}{number}.jsonl")
}

/// The ledgers that clusters of a sweep left in the state folder.
fn cell_ledgers(state: &State) -> Vec<std::path::PathBuf> {
    let entries = std::fs::read_dir(state.root())
        .into_iter()
        .flatten()
        .flatten();
    let mut found: Vec<_> = entries
        .map(|entry| entry.path())
        .filter(|path| {
            let name = path
                .file_name()
                .map(|name| name.to_string_lossy().into_owned());
            name.is_some_and(|name| name.starts_with(CELL_LEDGER) && name.ends_with(".jsonl"))
        })
        .collect();
    found.sort();
    found
}

/// A fault that is still in force on the lab as far as ledgers tell: a run's or a sweep's. A ledger that cannot be read may have one.
pub fn left_on_lab(state: &State) -> Result<Option<String>, Failure> {
    let active = state
        .active_ledger()
        .map_err(|error| Failure::harness(chain(&error)))?;
    for path in active.into_iter().chain(cell_ledgers(state)) {
        let bytes = match std::fs::read(&path) {
            Ok(bytes) => bytes,
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => continue,
            Err(error) => return Ok(Some(format!("{}: {error}", path.display()))),
        };
        match fault::decode(&bytes) {
            Err(error) => return Ok(Some(format!("{}: {}", path.display(), chain(&error)))),
            Ok(lines) => {
                let mut records = fault::fold(&lines).into_iter();
                if let Some(open) = records.find(fault::FaultRecord::blocks_a_run) {
                    return Ok(Some(open.label));
                }
            }
        }
    }
    Ok(None)
}

/// Removes what says which faults are in force, once the lab is gone that they were on.
pub fn forget_ledgers(state: &State) -> Result<(), Failure> {
    let active = state.active_ledger().ok().flatten();
    for path in active.into_iter().chain(cell_ledgers(state)) {
        // One that is not there, or stays, says nothing any more: no lab is recorded.
        let _ = std::fs::remove_file(path);
    }
    state
        .set_active_ledger(None)
        .map_err(|error| Failure::harness(chain(&error)))
}

/// Replays those ledgers, and removes each that has nothing open any more.
async fn heal_cells(state: &State, lab: &Lab, told: &mut Told) -> Result<Exit, Failure> {
    let mut exit = Exit::Valid;
    for path in cell_ledgers(state) {
        let (report, _) = replay(&path, lab).await?;
        let done = told.tell(&report);
        exit = exit.worst(done);
        if done == Exit::Valid {
            std::fs::remove_file(&path).map_err(|error| {
                Failure::because(&format!("{} cannot be removed", path.display()), &error)
            })?;
        }
    }
    Ok(exit)
}

/// Undoes what a sweep left that was killed, so that the next one can begin.
pub async fn before_sweep(state: &State, lab: &Lab) -> Result<(), Failure> {
    let mut told = Told::default();
    let exit = heal_cells(state, lab, &mut told).await?;
    let exit = exit.worst(told.tell(&heal_everything(&lab.nodes, &[]).await));
    match exit {
        Exit::Valid => Ok(()),
        Exit::LabDirty if told.only_data_left() => Ok(()),
        _ => Err(Failure::usage(
            "an earlier sweep left faults that cannot be healed; harness lab heal, or harness lab down",
        )),
    }
}

/// Heals what a ledger has open; also which nodes it says connected before.
async fn replay(path: &Path, lab: &Lab) -> Result<(HealReport, Vec<Connection>), Failure> {
    let bytes = match std::fs::read(path) {
        Ok(bytes) => bytes,
        // The run that it belonged to was removed before it had a fault.
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => {
            return Ok((HealReport::default(), Vec::new()));
        }
        Err(error) => return Err(Failure::usage(format!("{}: {error}", path.display()))),
    };
    let lines = fault::decode(&bytes)
        .map_err(|error| Failure::usage(format!("{}: {}", path.display(), chain(&error))))?;
    let writer = LedgerWriter::resume(path).map_err(|error| Failure::harness(chain(&error)))?;
    let ledger: Arc<dyn Ledger> = Arc::new(writer);
    let clock: Arc<dyn Clock> = Arc::new(SystemClock::since(std::time::Instant::now()));
    let connections = fault::fold(&lines)
        .into_iter()
        .filter_map(|fault| fault.connections)
        .flatten()
        .collect();
    let can = system_of(&Header::of(&bytes).config, &lab.nodes).map(|system| system.handles());
    let report = heal_ledger(&lines, &lab.nodes, &ledger, &clock, can.as_ref()).await;
    Ok((report, connections))
}

/// The system that a run had, to let nodes in again that lost their data. None if the ledger does not say, or if the workload changed the
/// membership: then only the run knew which nodes were members.
fn system_of(config: &Value, nodes: &[Node]) -> Option<Arc<dyn System>> {
    if config["workload"]["name"] == "membership" {
        return None;
    }
    let system = systems::named(config["system"].as_str()?).ok()?;
    Some((system.restore)(config)?.on(nodes))
}

/// Says what was done, and what could not be, each thing once.
#[derive(Default)]
struct Told {
    lines: BTreeSet<String>,
    /// Damage to the system's data is left.
    data_left: bool,
    /// Something else is.
    more_left: bool,
}

impl Told {
    /// Whether what is left goes when the next cluster is formed.
    fn only_data_left(&self) -> bool {
        self.data_left && !self.more_left
    }

    /// Also not what was said with more behind it.
    fn say(&mut self, line: String) {
        let after = self.lines.range(line.clone()..).next();
        if !after.is_some_and(|said| said.starts_with(&line)) {
            terminal::say(&line);
            self.lines.insert(line);
        }
    }

    fn tell(&mut self, report: &HealReport) -> Exit {
        for fault in &report.faults {
            let word = if fault.healed { "healed" } else { "NOT healed" };
            self.say(format!("{word}: fault {}, {}", fault.fault, fault.label));
        }
        for node in &report.nodes {
            for done in &node.done {
                self.say(format!("{}: {done}", node.node));
            }
            for trouble in &node.troubles {
                self.say(trouble.to_string());
            }
        }
        for problem in &report.problems {
            self.say(format!("harness: {problem}"));
        }
        self.data_left |= report.only_data_left();
        self.more_left |= !(report.is_clean() || report.only_data_left());
        if !report.problems.is_empty() {
            Exit::HarnessFailure
        } else if report.is_clean() {
            Exit::Valid
        } else {
            Exit::LabDirty
        }
    }
}
