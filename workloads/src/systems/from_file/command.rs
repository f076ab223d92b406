//! Runs one command of the file on a node.

use std::{path::Path, sync::Arc, time::Duration};

use harness_core::{
    event::{ANSWERED_ERROR, OpError},
    membership::refusal::NoAnswer,
    sync::Lock,
};
use harness_lab::{Exec, ExitStatus, Node, remedy::chain};
use regex_lite::Regex;

use super::{
    FileSystem,
    check::Exchange,
    definition::{limits, regex},
    template::{self, Variables},
};
use crate::client::op_error;

/// How much of a command's output goes into an error.
const EXCERPT_CHARS: usize = 400;
/// Limit on the first line of a start script, which has the values that the node keeps.
const KEPT_BYTES: usize = 256 * 1024;

/// What a command that ended by itself printed.
pub struct CommandAnswer {
    pub code: i32,
    pub stdout: String,
    /// Standard output, then standard error.
    pub all: String,
}

/// The end of a text, on one line.
pub(super) fn excerpt(text: &str) -> String {
    let text = harness_core::text::without_colours(text);
    let line = Vec::from_iter(text.split_whitespace()).join(" ");
    match line.char_indices().rev().nth(EXCERPT_CHARS) {
        Some((at, _)) => format!("…{}", &line[at..]),
        None if line.is_empty() => "no output".to_owned(),
        None => line,
    }
}

impl CommandAnswer {
    pub fn error(&self, field: &str, node: &Node) -> OpError {
        let message = format!(
            "{field} on {}: exit code {}: {}",
            node.name,
            self.code,
            excerpt(&self.all)
        );
        op_error(ANSWERED_ERROR, message)
    }
}

/// Runs a command that the user wrote. `field` names it in messages.
pub async fn answer(field: &str, node: &Node, exec: Exec) -> Result<CommandAnswer, OpError> {
    let failure = |kind: NoAnswer, text: String| {
        op_error(kind.as_str(), format!("{field} on {}: {text}", node.name))
    };
    let timeout = exec.timeout;
    match node.transport.exec(exec).await {
        Err(error) => Err(failure(NoAnswer::ConnectionLost, chain(&error))),
        Ok(output) => {
            let stdout = output.stdout_text();
            let all = format!("{stdout}{}", output.stderr_text());
            match output.status {
                _ if output.stdout_dropped_bytes > 0 => Err(failure(
                    NoAnswer::Nonsense,
                    "its output is too long".to_owned(),
                )),
                ExitStatus::Code(code) => Ok(CommandAnswer { code, stdout, all }),
                ExitStatus::Signal(signal) => Err(failure(
                    NoAnswer::Killed,
                    format!("ended by signal {signal}: {}", excerpt(&all)),
                )),
                ExitStatus::TimedOut => Err(failure(
                    NoAnswer::Timeout,
                    format!(
                        "no end within {:.1} s: {}",
                        timeout.as_secs_f64(),
                        excerpt(&all)
                    ),
                )),
            }
        }
    }
}

impl FileSystem {
    /// The pattern with these values as literal text. Loading the file has shown that it compiles.
    pub(super) fn pattern(&self, pattern: &str, values: &Variables) -> Option<Arc<Regex>> {
        if template::names(pattern).next().is_some() {
            let filled = template::fill_with(pattern, values, regex_lite::escape);
            return regex(&filled).ok().map(Arc::new);
        }
        let mut compiled = self.patterns.locked();
        if !compiled.contains_key(pattern) {
            compiled.insert(pattern.to_owned(), Arc::new(regex(pattern).ok()?));
        }
        compiled.get(pattern).cloned()
    }

    pub(super) fn matches(&self, pattern: Option<&str>, values: &Variables, text: &str) -> bool {
        pattern
            .and_then(|pattern| self.pattern(pattern, values))
            .is_some_and(|pattern| pattern.is_match(text))
    }

    /// Adds the values that the node kept from its start, if the text needs one. Fails if they make it too long.
    pub(super) async fn complete(
        &self,
        node: &Node,
        text: &str,
        values: &mut Variables,
    ) -> Result<(), OpError> {
        let lacking =
            |values: &Variables| template::names(text).find(|name| !values.contains_key(*name));
        let not_begun = |message| op_error(NoAnswer::NotBegun.as_str(), message);
        if lacking(values).is_none() {
            return limits::check_filled(text, values).map_err(not_begun);
        }
        for process in self.processes_on(node) {
            let script = node
                .transport
                .read_file(Path::new(&process.start_file()), 0, KEPT_BYTES)
                .await
                .unwrap_or_default();
            let line = script
                .split(|byte| *byte == b'\n')
                .next()
                .and_then(|line| line.strip_prefix(b"# "));
            let kept: Variables =
                serde_json::from_slice(line.unwrap_or_default()).unwrap_or_default();
            for (name, value) in kept {
                values.entry(name).or_insert(value);
            }
        }
        limits::check_filled(text, values).map_err(not_begun)?;
        lacking(values).map_or(Ok(()), |name| {
            let message = format!("{} has not kept the value {{{name}}}", node.name);
            Err(not_begun(message))
        })
    }

    pub(super) async fn execute(
        &self,
        field: &str,
        node: &Node,
        script: String,
        timeout: Duration,
    ) -> Result<CommandAnswer, OpError> {
        let exec = Exec::shell(self.in_root(script.clone())).timeout(timeout);
        let answer = answer(field, node, exec).await;
        self.record(field, node, &script, || match &answer {
            Ok(CommandAnswer { code: 0, all, .. }) => all.clone(),
            Ok(CommandAnswer { code, all, .. }) => {
                format!("{}\n(exit code {code})", all.trim_end())
            }
            Err(error) => error.message.clone(),
        });
        answer
    }

    /// Runs a command that is no step on the node that it is about. It must exit with 0.
    pub(super) async fn ask(
        &self,
        field: &str,
        node: &Node,
        command: &str,
        timeout: Duration,
    ) -> Result<CommandAnswer, OpError> {
        let mut values = self.values(node);
        self.complete(node, command, &mut values).await?;
        match self
            .execute(field, node, template::shell(command, &values), timeout)
            .await?
        {
            answer if answer.code == 0 => Ok(answer),
            answer => Err(answer.error(field, node)),
        }
    }

    /// Of a command that is repeated, the transcript keeps the last output.
    pub(super) fn record(
        &self,
        field: &str,
        node: &Node,
        command: &str,
        output: impl FnOnce() -> String,
    ) {
        if let Some(transcript) = &mut *self.transcript.locked() {
            let exchange = Exchange {
                field: field.to_owned(),
                node: node.name.to_string(),
                command: command.to_owned(),
                output: output(),
            };
            match transcript.iter_mut().find(|it| {
                (&it.field, &it.node, &it.command)
                    == (&exchange.field, &exchange.node, &exchange.command)
            }) {
                Some(earlier) => *earlier = exchange,
                None => transcript.push(exchange),
            }
        }
    }
}
