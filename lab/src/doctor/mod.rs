//! `harness doctor`: checks whether this machine can host a lab.
//!
//! With provider `ssh`, it checks each listed machine.
//!
//! Contract:
//! - nothing is changed: checks run in temporary namespaces and load no kernel modules;
//! - a check that warns or fails has a remedy;
//! - `fail` means that the requested lab (by default the built-in one) cannot start; `warn` means that
//!   an optional feature is missing or that there are leftovers.

mod host_checks;
mod kernel_checks;
mod leftover_checks;
mod lxd_checks;
mod machines;
mod qemu_checks;

use std::path::Path;

pub use kernel_checks::KernelFeature;
pub use machines::{CLOCK_SERVICES, SystemNeeds, VersionCheck};

use serde::{Deserialize, Serialize};

use crate::{
    provider::{LabSpec, ProviderKind},
    state::StateFolder,
    subnet::Subnet,
};

/// Ordered from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum CheckStatus {
    Pass,
    /// The lab works, with limits.
    Warn,
    /// The lab will not come up.
    Fail,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Check {
    /// Such as `overlayfs`.
    pub name: String,
    pub status: CheckStatus,
    pub detail: String,
    /// The remedy; `None` if the check passed.
    pub mend: Option<String>,
    /// The affected machines; empty for the controller.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub nodes: Vec<String>,
}

impl Check {
    fn pass(name: &str, detail: impl Into<String>) -> Self {
        Self {
            name: name.to_owned(),
            status: CheckStatus::Pass,
            detail: detail.into(),
            mend: None,
            nodes: Vec::new(),
        }
    }

    pub fn warn(name: &str, detail: impl Into<String>, mend: impl Into<String>) -> Self {
        Self::problem(name, CheckStatus::Warn, detail, mend)
    }

    fn fail(name: &str, detail: impl Into<String>, mend: impl Into<String>) -> Self {
        Self::problem(name, CheckStatus::Fail, detail, mend)
    }

    fn problem(
        name: &str,
        status: CheckStatus,
        detail: impl Into<String>,
        mend: impl Into<String>,
    ) -> Self {
        Self {
            status,
            mend: Some(mend.into()),
            ..Self::pass(name, detail)
        }
    }
}

/// The worst of all checks; `pass` if there are none.
pub fn worst(checks: &[Check]) -> CheckStatus {
    checks
        .iter()
        .map(|check| check.status)
        .max()
        .unwrap_or(CheckStatus::Pass)
}

/// The configuration to check.
#[derive(Clone, Debug)]
pub struct Subject<'a> {
    /// The state folder; it need not exist. See [`StateFolder::locate`].
    pub state: &'a StateFolder,
    /// Where runs will be written; it need not exist.
    pub results: &'a Path,
    /// The subnet that a lab would use.
    pub subnet: Subnet,
    /// The bridge that a lab would use.
    pub bridge: &'a str,
    /// The requested lab; `None` for the built-in one.
    pub lab: Option<&'a LabSpec>,
    /// Requirements on the nodes; `None` if the system needs no nodes.
    pub system: Option<&'a SystemNeeds>,
}

impl Subject<'_> {
    /// Whether nodes are to be containers that the harness makes by itself.
    fn needs_lxc(&self) -> bool {
        self.lab.is_none_or(|lab| lab.kind() == ProviderKind::Lxc)
    }
}

/// Runs all checks. Blocks for a second or so.
pub fn examine(subject: &Subject<'_>) -> Vec<Check> {
    if let (Some(LabSpec::Ssh(spec)), Some(system)) = (subject.lab, subject.system) {
        let mut checks = host_checks::of_controller(subject);
        let record = subject.state.read_lab().ok().flatten();
        checks.extend(machines::all(spec, system, record.as_ref()));
        checks.extend(leftover_checks::all(subject));
        return checks;
    }
    let mut checks = host_checks::all(subject);
    checks.extend(match subject.lab {
        // Virtual machines bring their own kernel.
        Some(LabSpec::Qemu(spec)) => qemu_checks::all(spec, subject.state),
        _ => kernel_checks::all(subject),
    });
    checks.extend(lxd_checks::all(subject));
    if let (Some(system), Ok(Some(up))) = (subject.system, subject.state.read_lab())
        && subject.lab == Some(&up.spec)
    {
        checks.extend(machines::versions(&up, system));
    }
    checks.extend(leftover_checks::all(subject));
    checks
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_worst_check_decides() {
        let pass = Check::pass("a", "b");
        let warn = Check::warn("a", "b", "c");
        let fail = Check::fail("a", "b", "c");
        assert_eq!(worst(&[]), CheckStatus::Pass);
        assert_eq!(worst(std::slice::from_ref(&pass)), CheckStatus::Pass);
        assert_eq!(worst(&[warn.clone(), pass.clone()]), CheckStatus::Warn);
        assert_eq!(worst(&[warn, fail.clone(), pass]), CheckStatus::Fail);
        assert_eq!(fail.mend.as_deref(), Some("c"));
    }

    #[test]
    fn kernel_feature_check_matches_doctor() {
        let state = StateFolder::locate("/nonexistent").unwrap();
        let subject = Subject {
            state: &state,
            results: Path::new("/"),
            subnet: Subnet::default(),
            bridge: "harness0",
            lab: None,
            system: None,
        };
        let netem = |check: &Check| check.name == "netem";
        let doctor = kernel_checks::all(&subject)
            .into_iter()
            .find(netem)
            .unwrap();
        assert_eq!(KernelFeature::Netem.check(), doctor);
        assert_eq!(KernelFeature::Netem.name(), doctor.name);
    }

    #[test]
    fn warnings_and_failures_have_a_remedy() {
        let folder = tempfile::tempdir().unwrap();
        let state = StateFolder::locate(folder.path().join("none")).unwrap();
        let subject = Subject {
            state: &state,
            results: folder.path(),
            subnet: Subnet::default(),
            bridge: "harness0",
            lab: None,
            system: None,
        };
        let checks = examine(&subject);
        assert!(checks.len() > 15, "{}", checks.len());
        for check in &checks {
            assert_eq!(
                check.status == CheckStatus::Pass,
                check.mend.is_none(),
                "{check:?}"
            );
            assert!(!check.detail.is_empty(), "{check:?}");
        }
        assert!(!state.root().exists(), "doctor creates nothing");
    }
}
