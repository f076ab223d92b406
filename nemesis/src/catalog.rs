//! Describes the faults for `harness faults` and `harness doctor`.

use harness_lab::doctor::Check;

use crate::{
    fault::Fault,
    faults,
    targeting::{Selector, Target, Targets},
};

/// A target as shown in help.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TargetInfo {
    /// As on the command line: `leader`, or a pattern such as `NODE+NODE`.
    pub word: String,
    /// One sentence.
    pub meaning: &'static str,
}

/// The targets of a fault, the default first.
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
    targets.extend(kind.aliases().map(|alias| TargetInfo {
        word: alias.to_string(),
        meaning: alias.meaning(),
    }));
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
        let names: Vec<&str> = faults::FAULTS
            .all()
            .iter()
            .filter(depends)
            .map(|fault| fault.name)
            .collect();
        if !names.is_empty() {
            check.detail += &format!(" (needed by --nemesis {})", names.join(", "));
        }
    }
}

/// The syntax of `--nemesis`, for a terminal of 80 columns.
pub const SYNTAX: &str = r#"Syntax of --nemesis:
  FAULT[/OPTION=VALUE...][:TARGET][@TRIGGER],...   or @FILE   or none
  Each item is a lane with its own schedule, and lanes may overlap. In @FILE,
  lanes can also start and end relative to each other (manual/faults.md).

  partition,kill:leader           two lanes
  kill:follower                   one voter that is not the leader
  'partition:n1+n2|n3+n4+n5'      named nodes
  slow/delay=50ms/jitter=5ms      options
  kill:subject@join+0ms..1500ms   the joining node, within 1.5 s of the request

Triggers:
  @at=12s                    once, at this time
  @join, @remove.done        when an operation starts or completes
  @fn=main.run#2             at the second call of a function (only some faults);
                             harness points lists functions
  @line=src/raft.c:120#2     the same, just before that line of C or Go runs
  @io=rename:GLOB#2          the same, just after a file operation; also create,
                             write, sync, remove (needs --data-layer)
  @log=REGEX#2               at the second matching log line
  @file=created:GLOB         a file in the data folder; also changed, removed
  @query=sql:SELECT...       when a predicate holds; also http:/PATH~REGEX
  @view=database:n4:pending  when a source shows this state; also there, absent,
                             active, evacuated, voter, stand-by, spare
  @join/fn=..., @join/log=... wait for the operation first. @log:n2=... watches
  one node. Double quotes protect a comma: @log="a, b". For a watch, the target
  "subject" is the node on which it fired; for a view, it is the member.

harness sweep and harness explore take the same faults and targets, and choose
the triggers themselves.

Options, targets and requirements of one fault: harness faults NAME
"#;

#[cfg(test)]
mod tests {
    use harness_lab::doctor::CheckStatus;

    use super::*;

    #[test]
    fn kernel_checks_name_the_faults_that_need_them() {
        let mut checks = ["FUSE", "overlayfs"].map(|name| Check {
            name: name.to_owned(),
            status: CheckStatus::Warn,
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
        for kind in faults::FAULTS.all() {
            assert_eq!(targets(kind)[0].word, "random", "the default comes first");
            for target in targets(kind) {
                assert!(!target.meaning.is_empty());
            }
        }
    }
}
