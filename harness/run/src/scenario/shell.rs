//! The step `shell`.

use std::time::Duration;

use harness_core::history::Outcome;
use harness_lab::{Exec, ExitStatus, Node, remedy::chain};
use harness_workloads::{check::asker::shell_variables, systems::System};

use super::{
    actions::StepAttempt,
    script::{Script, StepAction, StepRequest},
};

/// Around a node's name, which stands before its output if several nodes are asked.
const MARKS: (&str, &str) = ("⟨", "⟩ ");

impl Script {
    pub(crate) fn has_shell_step(&self) -> bool {
        let mut actions = self.steps.iter().map(|step| &step.action);
        actions.any(|action| matches!(action, StepAction::Request(StepRequest::Shell(_))))
    }
}

/// Runs a script on each node in turn, until it fails.
pub(super) async fn run(
    script: &str,
    system: &dyn System,
    nodes: &[Node],
    within: Duration,
) -> StepAttempt {
    let mut text = String::new();
    for node in nodes {
        let name = &node.name;
        let mut exec = Exec::shell(script).timeout(within);
        exec.env = shell_variables(system, node);
        let output = node.transport.exec(exec).await;
        let output = output.map_err(|error| chain(&error))?;
        let own = output.stdout_text() + &output.stderr_text();
        if nodes.len() > 1 && !own.is_empty() {
            text += &format!("{}{name}{}", MARKS.0, MARKS.1);
        }
        text += &own;
        match output.status {
            ExitStatus::Code(0) => {}
            ExitStatus::Code(code) => {
                return Ok((Outcome::Fail, format!("exit code {code} on {name}: {text}")));
            }
            _ => {
                return Ok((
                    Outcome::Info,
                    format!("killed or timed out on {name}: {text}"),
                ));
            }
        }
    }
    Ok((Outcome::Ok, text))
}

/// An answer as `matches` sees it.
pub(super) fn without_names(answer: &str) -> String {
    let mut parts = answer.split(MARKS.0);
    let mut text = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        match part.split_once(MARKS.1) {
            Some((_, output)) => text += output,
            None => text.extend([MARKS.0, part]),
        }
    }
    text
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_pattern_sees_the_outputs_without_names() {
        assert_eq!(super::without_names("⟨n1⟩ 3\n⟨n2⟩ a⟨b\n"), "3\na⟨b\n");
    }
}
