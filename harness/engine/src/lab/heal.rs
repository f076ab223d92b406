//! Heals the faults in the ledger of a killed run.
//!
//! Healing needs only the ledger and the nodes, and is idempotent. It removes the harness's partition rules
//! from every node, even if no ledger mentions them, and undoes upgrades and changes of address.

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
    sync::Arc,
};

use harness_core::{
    exit::Exit,
    fault::{self, LedgerHeader, NodeConnection},
    meta::record::RecordedConfig,
};
use harness_lab::{
    Node,
    lab::Lab,
    state::{RunLock, StateFolder},
};
use harness_nemesis::exec::{
    HealReport, JournalClock, Ledger, SystemClock, heal_everything, heal_ledger, purge,
};
use harness_run::{files, ledger::LedgerWriter};
use harness_workloads::systems::{self, System, alterations};
use serde_json::Value;

use crate::{
    failure::{Failure, chain},
    observer,
};

/// File name prefix of a sweep's ledgers in the state folder.
const CELL_LEDGER: &str = "ledger-cell-";

/// Heals the running lab from the active ledgers and, if given, the ledger of `run`.
pub async fn heal(
    state: &StateFolder,
    _lock: &RunLock,
    lab: Lab,
    run: Option<&Path>,
    with_agent: bool,
) -> Result<Exit, Failure> {
    let active = state.active_ledger().map_err(Failure::harness_of)?;
    // Always replay the active ledger: it may list faults of a different run.
    let mut ledgers: Vec<PathBuf> = active.into_iter().collect();
    if let Some(requested) = run.map(|run| run.join("ledger.jsonl"))
        && !ledgers.iter().any(|ledger| is_same(ledger, &requested))
    {
        ledgers.push(requested);
    }
    let mut exit = Exit::Valid;
    let mut printer = HealPrinter::default();
    let mut connections = Vec::new();
    for path in &ledgers {
        let (report, recorded) = replay(path, &lab).await?;
        exit = exit.worst(printer.print_report(&report));
        connections.extend(recorded);
    }
    if ledgers.is_empty() {
        observer::note("no ledger has open faults");
    }
    exit = exit.worst(heal_cells(state, &lab, &mut printer).await?);
    let report = heal_everything(&lab.nodes, &connections).await;
    exit = exit.worst(printer.print_report(&report));
    // The scripts of an unhealed fault may still start the system, which needs its release and address.
    if exit == Exit::Valid || printer.only_data_left() {
        exit = exit.worst(heal_procedures(&lab.nodes, &mut printer).await);
    }
    // Keep the guards while any fault is unhealed.
    if with_agent && exit == Exit::Valid {
        exit = exit.worst(printer.print_report(&purge(&lab.nodes).await));
    }
    lab.close().await;
    if exit == Exit::Valid {
        state.set_active_ledger(None).map_err(Failure::harness_of)?;
        observer::note(if printer.upgrade_left {
            "healed: only what upgrade-command installed is left"
        } else {
            "healed: nothing of any fault is left"
        });
    } else if exit == Exit::LabDirty && printer.only_data_left() {
        observer::note(
            "left: damage to the system's data, as listed above, and nothing else; harness run forms a new cluster without it",
        );
    } else {
        observer::note(
            "harness: something is left (remedy: harness lab up starts stopped nodes, then harness lab heal again; harness lab down removes containers with all that is on them)",
        );
    }
    Ok(exit)
}

async fn heal_procedures(nodes: &[Node], printer: &mut HealPrinter) -> Exit {
    let mut exit = Exit::Valid;
    for node in nodes {
        let name = &node.name;
        match alterations::heal(node).await {
            Ok(left) => {
                if !left.undone.is_empty() {
                    let undone = left.undone.join(" and ");
                    printer.print_once(format!(
                        "{name}: has its first {undone} again; the system there is stopped"
                    ));
                }
                if left.is_upgraded_by_command {
                    printer.upgrade_left = true;
                    printer.print_once(format!("{name}: keeps what upgrade-command installed; install the first release again, or take a built-in lab down"));
                }
            }
            Err(error) => {
                printer.print_once(chain(&error));
                printer.more_left = true;
                exit = Exit::LabDirty;
            }
        }
    }
    exit
}

/// Whether two paths resolve to the same file.
fn is_same(one: &Path, other: &Path) -> bool {
    let real = |path: &Path| std::fs::canonicalize(path).unwrap_or_else(|_| path.to_owned());
    real(one) == real(other)
}

/// The active ledger of one cluster of a sweep, in the state folder.
pub fn cell_ledger(number: usize) -> String {
    format!("{CELL_LEDGER}{number}.jsonl")
}

/// The ledgers that clusters of a sweep left in the state folder.
fn cell_ledgers(state: &StateFolder) -> Vec<std::path::PathBuf> {
    let mut found = files::paths_in(state.root());
    found.retain(|path| {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        name.starts_with(CELL_LEDGER) && name.ends_with(".jsonl")
    });
    found
}

/// Describes a fault that is still active according to a run's or sweep's ledger. An unreadable ledger counts
/// as one.
pub fn unhealed_fault(state: &StateFolder) -> Result<Option<String>, Failure> {
    let active = state.active_ledger().map_err(Failure::harness_of)?;
    for path in active.into_iter().chain(cell_ledgers(state)) {
        let bytes = match files::read(&path) {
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

/// Deletes the active ledgers after their lab is gone.
pub fn forget_ledgers(state: &StateFolder) -> Result<(), Failure> {
    let active = state.active_ledger().ok().flatten();
    for path in active.into_iter().chain(cell_ledgers(state)) {
        // Errors are harmless: without a recorded lab, a ledger has no meaning.
        let _ = std::fs::remove_file(path);
    }
    state.set_active_ledger(None).map_err(Failure::harness_of)
}

/// Replays the sweep ledgers and deletes those that are fully healed.
async fn heal_cells(
    state: &StateFolder,
    lab: &Lab,
    printer: &mut HealPrinter,
) -> Result<Exit, Failure> {
    let mut exit = Exit::Valid;
    for path in cell_ledgers(state) {
        let (report, _) = replay(&path, lab).await?;
        let done = printer.print_report(&report);
        exit = exit.worst(done);
        if done == Exit::Valid {
            std::fs::remove_file(&path).map_err(|error| {
                Failure::because(&format!("{} cannot be removed", path.display()), &error)
            })?;
        }
    }
    Ok(exit)
}

/// Heals the faults of a killed sweep before the next one starts.
pub async fn before_sweep(state: &StateFolder, lab: &Lab) -> Result<(), Failure> {
    let mut printer = HealPrinter::default();
    let exit = heal_cells(state, lab, &mut printer).await?;
    let mut precaution = heal_everything(&lab.nodes, &[]).await;
    // Usually there was nothing to heal, so only failures are news.
    precaution
        .nodes
        .iter_mut()
        .for_each(|node| node.done.clear());
    match exit.worst(printer.print_report(&precaution)) {
        Exit::Valid => Ok(()),
        Exit::LabDirty if printer.only_data_left() => Ok(()),
        _ => Err(Failure::usage(
            "an earlier sweep left faults that cannot be healed; harness lab heal, or harness lab down",
        )),
    }
}

/// Heals the open faults of a ledger. Also returns the connections that it recorded before the faults.
async fn replay(path: &Path, lab: &Lab) -> Result<(HealReport, Vec<NodeConnection>), Failure> {
    let bytes = match files::read(path) {
        Ok(bytes) => bytes,
        // The run ended before it recorded a fault.
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => {
            return Ok((HealReport::default(), Vec::new()));
        }
        Err(error) => return Err(Failure::usage(format!("{}: {error}", path.display()))),
    };
    let lines = fault::decode(&bytes)
        .map_err(|error| Failure::usage(format!("{}: {}", path.display(), chain(&error))))?;
    let writer = LedgerWriter::resume(path).map_err(Failure::harness_of)?;
    let ledger: Arc<dyn Ledger> = Arc::new(writer);
    let clock: Arc<dyn JournalClock> = Arc::new(SystemClock::since(std::time::Instant::now()));
    let connections = fault::fold(&lines)
        .into_iter()
        .filter_map(|fault| fault.connections)
        .flatten()
        .collect();
    let capabilities =
        system_of(&LedgerHeader::of(&bytes).config, &lab.nodes).map(|system| system.capabilities());
    let report = heal_ledger(&lines, &lab.nodes, &ledger, &clock, capabilities.as_ref()).await;
    Ok((report, connections))
}

/// Restores the run's system, which is needed to rejoin wiped nodes. `None` if the ledger does not name it,
/// or for the membership workload, where only the run knew the members.
fn system_of(config: &Value, nodes: &[Node]) -> Option<Arc<dyn System>> {
    let recorded = RecordedConfig::from_json(config);
    if recorded.workload.name == "membership" {
        return None;
    }
    let system = systems::stored(&recorded.system, config)?;
    Some((system.restore)(config)?.on(nodes))
}

/// Prints heal reports without duplicate lines, and tracks what remains unhealed.
#[derive(Default)]
struct HealPrinter {
    lines: BTreeSet<String>,
    /// Damage to the system's data is left.
    data_left: bool,
    /// Something other than data damage is left.
    more_left: bool,
    /// The user's command has upgraded a node.
    upgrade_left: bool,
}

impl HealPrinter {
    /// Whether forming a new cluster removes everything that is left.
    fn only_data_left(&self) -> bool {
        self.data_left && !self.more_left
    }

    /// Prints a line unless it is a prefix of one already printed.
    fn print_once(&mut self, line: String) {
        let after = self.lines.range(line.clone()..).next();
        if !after.is_some_and(|printed| printed.starts_with(&line)) {
            observer::note(&line);
            self.lines.insert(line);
        }
    }

    fn print_report(&mut self, report: &HealReport) -> Exit {
        for fault in &report.faults {
            let word = if fault.healed { "healed" } else { "NOT healed" };
            self.print_once(format!("{word}: fault {}, {}", fault.fault, fault.label));
        }
        for node in &report.nodes {
            for done in &node.done {
                self.print_once(format!("{}: {done}", node.node));
            }
            for trouble in &node.failures {
                self.print_once(trouble.to_string());
            }
        }
        for problem in &report.problems {
            self.print_once(format!("harness: {problem}"));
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
