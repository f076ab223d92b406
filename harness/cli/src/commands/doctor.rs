//! `harness doctor`: checks the requirements of this machine and of the machines in a lab.yaml.

use harness_core::exit::Exit;
use harness_engine::failure::Failure;
use harness_lab::{
    doctor::{self, Check, CheckStatus, Subject},
    provider::DEFAULT_BRIDGE,
    state::StateFolder,
    subnet::Subnet,
};
use serde_json::json;

use crate::{args::DoctorArgs, terminal};

/// Changes nothing. Exits with 2 if a check fails, else 0.
pub fn doctor(args: DoctorArgs) -> Result<Exit, Failure> {
    let state = StateFolder::locate_from_environment().map_err(Failure::usage_of)?;
    let lab = harness_engine::lab::spec_to_inspect(args.lab.as_deref(), args.provider.as_deref())?;
    let (bridge, subnet) = lab.network().unwrap_or((DEFAULT_BRIDGE, Subnet::default()));
    // Nodes that are made are checked without the system, so a bad HARNESS_SYSTEM must not hide the other findings.
    let (system, warning) = match args.system_options.configure(&args.system) {
        Ok(system) => (system.configured.offer().needs, None),
        Err(failure) if !lab.traits().makes_nodes => return Err(failure),
        Err(failure) => (None, Some(unusable_system(failure))),
    };
    let mut checks = doctor::examine(&Subject {
        state: &state,
        results: &args.results,
        subnet,
        bridge,
        lab: Some(&lab),
        system: system.as_ref(),
    });
    checks.extend(warning);
    harness_nemesis::catalog::name_dependent_faults(&mut checks);
    let worst = doctor::worst(&checks);
    if args.json {
        crate::json::print(json!({ "worst": worst, "checks": checks }));
    } else {
        let width = checks.iter().map(|check| check.name.len()).max();
        for check in &checks {
            terminal::print(&line(check, width.unwrap_or(0)));
        }
    }
    Ok(match worst {
        CheckStatus::Pass | CheckStatus::Warn => Exit::Valid,
        CheckStatus::Fail => Exit::Unknown,
    })
}

fn unusable_system(failure: Failure) -> Check {
    let detail = "its name or options are not valid, so its version was not checked";
    Check::warn("system", detail, failure.message)
}

/// Formats a check as status, name, detail and, after an arrow, the remedy.
fn line(check: &Check, width: usize) -> String {
    let (glyph, word) = match check.status {
        CheckStatus::Pass => ("✓", "pass"),
        CheckStatus::Warn => ("!", "warn"),
        CheckStatus::Fail => ("✗", "fail"),
    };
    let nodes = match &check.nodes[..] {
        [] => String::new(),
        nodes => format!("{}: ", nodes.join(", ")),
    };
    let remedy = check.mend.as_ref().map(|remedy| format!("  → {remedy}"));
    format!(
        "{glyph} {word}  {:<width$}  {nodes}{}{}",
        check.name,
        check.detail,
        remedy.unwrap_or_default()
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_finding_is_one_line_with_its_machines_and_its_remedy() {
        let check = |status, remedy: Option<&str>, nodes: &[&str]| Check {
            name: "nft".to_owned(),
            status,
            detail: "not there".to_owned(),
            mend: remedy.map(ToOwned::to_owned),
            nodes: nodes.iter().map(ToString::to_string).collect(),
        };
        assert_eq!(
            line(
                &check(CheckStatus::Fail, Some("install it"), &["n1", "n3"]),
                5
            ),
            "✗ fail  nft    n1, n3: not there  → install it"
        );
        assert_eq!(
            line(&check(CheckStatus::Pass, None, &[]), 3),
            "✓ pass  nft  not there"
        );
    }
}
