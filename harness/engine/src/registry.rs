//! What a program adds to the built-in systems, workloads, faults and checkers.

use std::{ptr, sync::Mutex};

use harness_checkers::{descriptor::CheckerInfo, registry as checkers};
use harness_config::options::OptionSpec;
use harness_core::{operation::ClusterChange, sync::Lock};
use harness_nemesis::{fault::Fault, faults};
use harness_workloads::{
    procedures::{self, ProcedureDescriptor},
    systems::{self, SystemDescriptor},
    workload::{self, WorkloadDescriptor},
};

use crate::{
    elevate,
    failure::{ClassifiedFailure, Failure},
    options::declared,
    request::RunRequest,
    run::{PreparedRun, RunEnd},
};

/// Systems, workloads, faults and checkers of your own. Declare each as a `static`.
#[derive(Clone, Default)]
#[must_use]
pub struct Registry {
    systems: Vec<&'static SystemDescriptor>,
    workloads: Vec<&'static WorkloadDescriptor>,
    faults: Vec<&'static Fault>,
    procedures: Vec<&'static ProcedureDescriptor>,
    checkers: Vec<&'static CheckerInfo>,
}

impl Registry {
    /// Adds a value of `--system`.
    pub fn system(mut self, system: &'static SystemDescriptor) -> Self {
        self.systems.push(system);
        self
    }

    /// Adds a value of `--workload`, for the systems that offer it.
    pub fn workload(mut self, workload: &'static WorkloadDescriptor) -> Self {
        self.workloads.push(workload);
        self
    }

    /// Adds a kind of fault to `--nemesis`, lanes and scenarios.
    pub fn fault(mut self, fault: &'static Fault) -> Self {
        self.faults.push(fault);
        self
    }

    /// Adds a procedure to `--changes`, `--only`, triggers, scenarios, sweeps and explorations.
    pub fn procedure(mut self, procedure: &'static ProcedureDescriptor) -> Self {
        self.procedures.push(procedure);
        self
    }

    /// Adds a value of `--checker`. Runs use it if their workload or system names it.
    pub fn checker(mut self, checker: &'static CheckerInfo) -> Self {
        self.checkers.push(checker);
        self
    }

    /// Makes one run in this process, and returns when it is judged. Call it outside of an async runtime.
    ///
    /// Containers need root. The runs of several threads take turns on the lab.
    pub fn run(&self, request: &RunRequest) -> Result<RunEnd, Failure> {
        static LAB: Mutex<()> = Mutex::new(());
        self.install()?;
        let prepared = PreparedRun::new(request)?;
        let lab = prepared.lab.as_ref();
        if lab.is_some_and(|lab| lab.traits().makes_nodes) && !elevate::is_root() {
            return Err(Failure::usage(
                "the lab's containers need root; start this program as root, or name existing machines with the option lab",
            ));
        }
        let _turn = lab.map(|_| LAB.locked());
        let mut last = None;
        let exit = prepared
            .execute_classified(1, &mut |end| last = Some(end))
            .map_err(ClassifiedFailure::into_failure)?;
        last.ok_or_else(|| Failure {
            exit,
            message: "interrupted before the run began".to_owned(),
        })
    }

    /// The options that its systems and workloads declare.
    pub fn options(&self) -> impl Iterator<Item = &'static OptionSpec> {
        let of_systems = self.systems.iter().flat_map(|system| system.options);
        of_systems.chain(self.workloads.iter().flat_map(|workload| workload.options))
    }

    /// Makes everything known to this process. It can be repeated, and fails if something else has one of the names.
    pub fn install(&self) -> Result<(), Failure> {
        // Another thread must not add a value between the checks of its name.
        static TURN: Mutex<()> = Mutex::new(());
        let _turn = TURN.locked();
        for &workload in &self.workloads {
            let holder = workload::named(workload.name).ok();
            let holder = holder.filter(|holder| !holder.may_be_replaced());
            require_free("workload", workload.name, workload, holder)?;
            require_same_types(workload.options)?;
            workload::WORKLOADS.add(workload);
        }
        for &system in &self.systems {
            for name in system.names() {
                systems::yield_name(name);
                require_free("system", name, system, systems::named(name).ok())?;
            }
            require_same_types(system.options)?;
            let mut offered = system.workloads.iter();
            if let Some(lacking) = offered.find(|it| workload::named(it.name).is_err()) {
                return Err(Failure::usage(format!(
                    "the system {} offers the workload {}; add that to the registry too",
                    system.name, lacking.name
                )));
            }
            systems::SYSTEMS.add(system);
            system
                .software
                .iter()
                .for_each(|it| systems::SOFTWARE.add(it));
        }
        for &fault in &self.faults {
            if fault.name == faults::delay::FAULT.name {
                faults::FAULTS.remove(&faults::delay::FAULT);
            }
            require_free("fault", fault.name, fault, faults::named(fault.name))?;
            faults::FAULTS.add(fault);
        }
        procedures::register_built_in();
        for &added in &self.procedures {
            let holder =
                procedures::named(added.name).filter(|it| !it.needs_holdings() && !it.is_own());
            require_free("procedure", added.name, added, holder)?;
            if holder.is_none() && workload::membership::has_meaning(added.name) {
                return Err(Failure::usage(format!(
                    "the procedure {:?} is named like an operation or a change; give it another name",
                    added.name
                )));
            }
            if holder.is_none() {
                require_possible_changes(added)?;
                procedures::register(added);
            }
        }
        for &checker in &self.checkers {
            let holder = checkers::info(checkers::resolve(checker.name).0);
            let is_newer = |holder: &&CheckerInfo| {
                NEWER_CHECKERS.contains(&holder.name)
                    && !checkers::ADDED
                        .all()
                        .iter()
                        .any(|added| ptr::eq(*added, *holder))
            };
            require_free(
                "checker",
                checker.name,
                checker,
                holder.filter(|it| !is_newer(it)),
            )?;
            checkers::ADDED.add(checker);
        }
        Ok(())
    }
}

/// A program may be older than these built-in checkers, so it may use their names.
const NEWER_CHECKERS: [&str; 5] = ["api", "holdings", "stream", "revisions", "digests"];

/// A name becomes part of flags and of the names of folders.
fn require_free<T>(kind: &str, name: &str, value: &T, holder: Option<&T>) -> Result<(), Failure> {
    let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "-_".contains(letter);
    let bare = name.split('@').next().unwrap_or_default();
    let problem = if bare.is_empty() || !bare.chars().all(is_plain) {
        "is not a plain name; use letters, digits and dashes"
    } else if holder.is_some_and(|holder| !ptr::eq(holder, value)) {
        "exists already; give yours another name"
    } else {
        return Ok(());
    };
    Err(Failure::usage(format!("the {kind} {name:?} {problem}")))
}

/// An added procedure is about one member, and can neither install a release nor make a join.
fn require_possible_changes(procedure: &ProcedureDescriptor) -> Result<(), Failure> {
    let reserved = [
        ClusterChange::Release,
        ClusterChange::Rejoin,
        ClusterChange::DropsOthers,
        ClusterChange::Holdings,
    ];
    match reserved.into_iter().find(|change| procedure.has(*change)) {
        Some(change) => Err(Failure::usage(format!(
            "the procedure {:?} has the change {change:?}, which only a built-in procedure can make; leave it out of its changes",
            procedure.name
        ))),
        None => Ok(()),
    }
}

/// Two owners of an option share its flag.
fn require_same_types(options: &[OptionSpec]) -> Result<(), Failure> {
    let clashes =
        |own: &&OptionSpec| declared::all().any(|it| it.name == own.name && it.value != own.value);
    match options.iter().find(clashes) {
        Some(own) => Err(Failure::usage(format!(
            "the option {:?} exists already, with another type; give yours another name",
            own.name
        ))),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use harness_config::options::Type;
    use harness_workloads::workload::set;

    use super::*;

    const fn system(name: &'static str) -> SystemDescriptor {
        SystemDescriptor::new(name, "", |_| unreachable!())
    }

    #[test]
    fn what_would_hide_or_change_something_else_is_refused() {
        static DQLITE: SystemDescriptor = system("dqlite");
        static PATH: SystemDescriptor = system("../mine");
        static OTHER_NODES: SystemDescriptor = SystemDescriptor {
            options: &[OptionSpec::new("nodes", Type::Switch, "")],
            ..system("mine")
        };
        static MINE: WorkloadDescriptor = WorkloadDescriptor {
            name: "mine",
            ..set::DESCRIPTOR
        };
        static OFFERS_MINE: SystemDescriptor = SystemDescriptor {
            workloads: &[&MINE],
            ..system("mine")
        };
        static ALIAS: CheckerInfo = CheckerInfo::new("no-ghost", "", |_, _| unreachable!());
        let empty = Registry::default;
        for (registry, expected) in [
            (
                empty().system(&DQLITE),
                "the system \"dqlite\" exists already",
            ),
            (empty().system(&PATH), "is not a plain name"),
            (
                empty().system(&OTHER_NODES),
                "\"nodes\" exists already, with another type",
            ),
            (empty().system(&OFFERS_MINE), "add that to the registry too"),
            (
                empty().checker(&ALIAS),
                "the checker \"no-ghost\" exists already",
            ),
        ] {
            let refusal = registry.install().unwrap_err().message;
            assert!(refusal.contains(expected), "{refusal}");
        }
        assert!(systems::named("mine").is_err());
    }

    #[test]
    fn the_same_value_can_be_installed_again() {
        let count = workload::WORKLOADS.all().len();
        Registry::default()
            .workload(&set::DESCRIPTOR)
            .install()
            .unwrap();
        assert_eq!(workload::WORKLOADS.all().len(), count);
    }
}
