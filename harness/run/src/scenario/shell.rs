//! The step `shell` if its output is not compared. It may change its nodes, and has one answer for all of them.

use harness_core::history::Outcome;
use harness_lab::ExitStatus;
use harness_workloads::{
    check::asker::{Asker, Audience},
    internal::Command,
};

use super::{
    actions::{PickedNodes, StepAttempt, StepCluster, WITHIN},
    script::{Script, ScriptStep, StepAction, substitute},
};

/// Around a node's name, which stands before its output if several nodes are asked.
const MARKS: (&str, &str) = ("⟨", "⟩ ");

impl Script {
    pub(crate) fn has_shell_step(&self) -> bool {
        let mut actions = self.steps.iter().map(|step| &step.action);
        actions.any(|action| matches!(action, StepAction::Shell(_)))
    }
}

impl StepCluster {
    /// Runs a script on each node of the step in turn, until it fails.
    pub(super) async fn shell(
        &self,
        script: &str,
        step: &ScriptStep,
        (asker, audience): (&Asker, &Audience),
        picked: &PickedNodes,
    ) -> StepAttempt {
        let via = step.via.as_deref();
        let nodes = self.asked_nodes(via, audience, picked).await?;
        let script = substitute(script, |name| picked.get(name).cloned());
        let mut text = String::new();
        for node in &nodes {
            let name = &node.name;
            let mut values = asker.values(&*self.system, node, audience)?;
            values.extend(picked.clone());
            let command = Command {
                script: &script,
                values: &values,
                limit: step.within.unwrap_or(WITHIN),
                expected: step.expected,
            };
            let running = command.run(&*self.system, node);
            let output = self.unless_stopped(running).await??;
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
                    let text = format!("killed or timed out on {name}: {text}");
                    return Ok((Outcome::Info, text));
                }
            }
        }
        Ok((Outcome::Ok, text))
    }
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
