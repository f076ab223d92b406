//! Describes the faults for `harness run --help`, `harness faults` and `harness doctor`.

use harness_lab::doctor::Check;

use crate::{
    fault::Fault,
    faults,
    target::{Selector, Target, Targets},
};

/// One target of a fault, described.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TargetInfo {
    /// As on the command line: `leader`, or a pattern such as `NODE+NODE`.
    pub word: String,
    /// What it means, in one sentence.
    pub meaning: &'static str,
}

/// The targets of a fault, the default first.
#[must_use]
pub fn targets(fault: &Fault) -> Vec<TargetInfo> {
    let kind = fault.targets;
    let mut targets: Vec<TargetInfo> = kind
        .words()
        .iter()
        .map(|target| TargetInfo {
            word: target.to_string(),
            meaning: target.meaning(kind),
        })
        .collect();
    let list = Target::Nodes(Selector::List(Vec::new()));
    targets.push(TargetInfo {
        word: "NODE+NODE".to_owned(),
        meaning: list.meaning(kind),
    });
    if kind == Targets::Sides {
        targets.push(TargetInfo {
            word: "NODE+NODE|NODE".to_owned(),
            meaning: Target::Groups(Vec::new()).meaning(kind),
        });
    }
    targets
}

/// Adds to each of the doctor's kernel checks the names of the faults that depend on it.
pub fn name_dependent_faults(checks: &mut [Check]) {
    for check in checks {
        let depends = |fault: &&&Fault| {
            fault
                .needs
                .kernel
                .iter()
                .any(|feature| feature.name() == check.name)
        };
        let names: Vec<&str> = faults::ALL
            .iter()
            .filter(depends)
            .map(|fault| fault.name)
            .collect();
        if !names.is_empty() {
            check.detail += &format!(" (needed by --nemesis {})", names.join(", "));
        }
    }
}

/// How to write `--nemesis`, and all faults with their targets, as plain text.
#[must_use]
pub fn help() -> String {
    let mut text = String::from(
        "none, or faults joined by commas, each KIND or KIND:TARGET, such as partition,kill:leader\n\
         or partition:n1+n2|n3+n4+n5. Each is a lane of its own; lanes may overlap.\n\
         Options of a fault stand at its kind, as in rate/bw=1mbit:leader or slow/delay=50ms/jitter=5ms.\n\
         What a fault waits for stands after @: an operation, as in kill:subject@join+0ms..1500ms or\n\
         stop:leader@remove.done; a function, as in kill:n4@fn=main.run#2 (kill, pause, partition); or\n\
         both, as in kill:subject@join/fn=main.run. harness points lists functions. Or a time, once, as in\n\
         kill:leader@at=12s; or what is watched on the nodes, on all or on one as in log:n2=, perhaps after an\n\
         operation as in join/log=: a line of the system's logs, log=REGEX#2; a file in its data folder,\n\
         file=created:GLOB (changed, removed); a predicate, query=sql:SELECT ... or query=http:/PATH~REGEX;\n\
         how a source shows a member, view=database:n4:pending (there, absent, active, evacuated, voter,\n\
         stand-by, spare). The subject is the node where that was seen, of a view the member. Double quotes\n\
         keep a comma: kill:subject@log=\"a, b\". @FILE names a file of lanes with schedules of their own,\n\
         which may begin and end with each other (nemesis/faults.md).\n",
    );
    let mut described: Option<&Fault> = None;
    for fault in faults::ALL {
        text.push_str(&format!("\n{}: {}.\n", fault.name, fault.summary));
        text.push_str(&format!(
            "  seen:  {}\n  heal:  {}\n",
            fault.evidence, fault.heal
        ));
        if !fault.needs.node.is_empty() {
            text.push_str(&format!("  needs: {}\n", fault.needs.node));
        }
        for option in fault.options {
            text.push_str(&format!(
                "  /{}={}  {} ({})\n",
                option.name,
                option.default,
                option.meaning,
                option.shape.example()
            ));
        }
        // The targets of faults that strike nodes are the same for all of them.
        if fault.targets != Targets::Sides
            && let Some(first) = described
        {
            text.push_str(&format!("  targets: those of {first}\n"));
            continue;
        }
        if fault.targets != Targets::Sides {
            described = Some(fault);
        }
        let targets = targets(fault);
        let width = targets.iter().map(|t| t.word.len()).max().unwrap_or(0);
        for target in &targets {
            text.push_str(&format!("  :{:<width$}  {}\n", target.word, target.meaning));
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use harness_lab::doctor::Status;

    use super::*;

    #[test]
    fn kernel_checks_name_the_faults_that_need_them() {
        let mut checks = ["FUSE", "overlayfs"].map(|name| Check {
            name: name.to_owned(),
            status: Status::Warn,
            detail: "none".to_owned(),
            mend: None,
            nodes: Vec::new(),
        });
        name_dependent_faults(&mut checks);
        assert!(checks[0].detail.contains("--nemesis io-error, lose-writes"));
        assert_eq!(checks[1].detail, "none");
    }

    #[test]
    fn every_kind_and_target_is_described() {
        let help = help();
        for kind in faults::ALL {
            assert!(help.contains(&format!("\n{kind}: ")));
            assert_eq!(targets(kind)[0].word, "random", "the default comes first");
            for target in targets(kind) {
                assert!(!target.meaning.is_empty() && help.contains(&target.word));
            }
        }
    }
}
