//! Runs the steps of one operation, and keeps track of whether it can have had an effect.

use std::time::Duration;

use harness_capabilities::ChangeError;
use harness_config::options::positive_time;
use harness_core::{
    event::{ANSWERED_ERROR, OpError},
    membership::refusal::NoAnswer,
};
use harness_lab::{Node, remedy::chain};
use tokio::time::{Instant, sleep};

use super::{
    FileSystem,
    command::{CommandAnswer, excerpt},
    format::{At, ListOf, StepDefinition},
    process::FileProcess,
    template::{self, Variables},
};
use crate::client::op_error;

const PAUSE: Duration = Duration::from_millis(250);
/// Nothing is repeated with less time left, so that an operation ends with an answer rather than a timeout.
const ATTEMPT_MIN: Duration = Duration::from_secs(2);

pub(super) fn own_limit(step: &StepDefinition) -> Option<Duration> {
    positive_time("", step.timeout.as_deref()?).ok()
}

pub(super) fn left(until: Instant) -> Duration {
    until.saturating_duration_since(Instant::now())
}

/// An operation on one node.
pub(super) struct NodeOperation<'a> {
    system: &'a FileSystem,
    /// Its field in the file.
    field: &'a str,
    pub node: &'a Node,
    via: &'a Node,
    pub values: Variables,
    until: Instant,
    may_have_effect: bool,
    started: Vec<FileProcess>,
}

impl<'a> NodeOperation<'a> {
    pub fn new(
        system: &'a FileSystem,
        field: &'a str,
        (node, via): (&'a Node, &'a Node),
        members: &[Node],
        until: Instant,
    ) -> Self {
        let mut values = system.values(node);
        values.insert("via".to_owned(), via.member_name());
        values.insert("via-address".to_owned(), via.member_address().to_string());
        values.extend(system.lists(ListOf::Members, members));
        Self {
            system,
            field,
            node,
            via,
            values,
            until,
            may_have_effect: false,
            started: Vec::new(),
        }
    }

    /// An error that itself had no effect.
    fn failure(&self, error: OpError) -> ChangeError {
        match self.may_have_effect {
            true => ChangeError::Indeterminate(error),
            false => ChangeError::Refused(error),
        }
    }

    /// Waits before the next attempt. Fails with `last` if there is to be none.
    pub async fn pause(&self, last: OpError, until: Instant) -> Result<(), ChangeError> {
        for process in &self.started {
            if let Some(message) = process.describe_end(self.node).await {
                return Err(self.failure(op_error(NoAnswer::NotRunning.as_str(), message)));
            }
        }
        if left(until) < ATTEMPT_MIN {
            return Err(self.failure(last));
        }
        sleep(PAUSE).await;
        Ok(())
    }

    pub async fn steps(&mut self, steps: &[StepDefinition]) -> Result<(), ChangeError> {
        for (index, step) in steps.iter().enumerate() {
            self.step(index, step).await?;
        }
        Ok(())
    }

    /// Adds the values with which the node was started, for steps that start it again.
    pub async fn recall_start(&mut self) -> Result<(), ChangeError> {
        for process in self.system.processes_on(self.node) {
            let step = StepDefinition {
                process: Some(process.written.name.clone()),
                ..StepDefinition::default()
            };
            for (_, text) in self.system.file.start_texts(&step) {
                let completed = self
                    .system
                    .complete(self.node, text, &mut self.values)
                    .await;
                completed.map_err(ChangeError::Refused)?;
            }
        }
        Ok(())
    }

    pub async fn step(&mut self, index: usize, step: &StepDefinition) -> Result<(), ChangeError> {
        let processes = self.system.processes_of(step, self.node);
        if processes.is_empty() {
            return Ok(());
        }
        let patterns = [
            &step.run,
            &step.done,
            &step.retry,
            &step.until,
            &step.refused,
        ]
        .into_iter()
        .flatten();
        for text in patterns
            .chain(step.set.values())
            .chain(step.capture.values())
        {
            let completed = self
                .system
                .complete(self.node, text, &mut self.values)
                .await;
            completed.map_err(|error| self.failure(error))?;
        }
        let set = Vec::from_iter(
            step.set
                .iter()
                .map(|(name, text)| (name.clone(), template::fill(text, &self.values))),
        );
        self.values.extend(set);
        if step.start {
            self.may_have_effect = true;
            self.started.extend(processes);
            let started = self.system.start_step(self.node, step, &self.values).await;
            return started.map_err(|error| {
                self.failure(op_error(NoAnswer::NotRunning.as_str(), chain(&error)))
            });
        }
        if step.stop {
            self.may_have_effect = true;
            self.started
                .retain(|process| !step.is_about(process.written));
            let stopped = self
                .system
                .stop_step(self.node, step, self.field.ends_with("remove"))
                .await;
            return stopped.map_err(|error| {
                self.failure(op_error(NoAnswer::ConnectionLost.as_str(), chain(&error)))
            });
        }
        let Some(command) = &step.run else {
            return Ok(());
        };
        let field = format!("{}[{index}]", self.field);
        let answer = self.repeat(&field, step, command).await?;
        for (name, pattern) in &step.capture {
            let pattern = self.system.pattern(pattern, &self.values);
            let found = pattern.and_then(|pattern| {
                Some(pattern.captures(&answer.all)?.get(1)?.as_str().to_owned())
            });
            let value = found.ok_or_else(|| {
                let message = format!(
                    "{field}.capture.{name} matches nothing in: {}",
                    excerpt(&answer.all)
                );
                self.failure(op_error(NoAnswer::Nonsense.as_str(), message))
            })?;
            self.system.record(
                &format!("{field}.capture.{name}"),
                self.node,
                &format!("# captured as {{{name}}}"),
                || value.clone(),
            );
            self.system.remember_capture(name, &value);
            self.values.insert(name.clone(), value);
        }
        Ok(())
    }

    async fn place(&self, at: At) -> Option<Node> {
        match at {
            At::Node => Some(self.node.clone()),
            At::Via => Some(self.via.clone()),
            At::Leader => self.system.leader_named_by(self.via).await.ok(),
        }
    }

    async fn repeat(
        &mut self,
        field: &str,
        step: &StepDefinition,
        command: &str,
    ) -> Result<CommandAnswer, ChangeError> {
        let until =
            own_limit(step).map_or(self.until, |limit| self.until.min(Instant::now() + limit));
        loop {
            let Some(place) = self.place(step.at).await else {
                let message = format!("{field}: {} names no leader", self.via.name);
                self.pause(op_error(NoAnswer::NotSent.as_str(), message), until)
                    .await?;
                continue;
            };
            let script = template::shell(command, &self.values);
            let answer = match self
                .system
                .execute(field, &place, script, left(until))
                .await
            {
                Ok(answer) => answer,
                Err(error) => {
                    self.may_have_effect |= !step.harmless;
                    return Err(self.failure(error));
                }
            };
            let [is_done, is_retried, is_awaited, is_refused] =
                [&step.done, &step.retry, &step.until, &step.refused].map(|pattern| {
                    self.system
                        .matches(pattern.as_deref(), &self.values, &answer.all)
                });
            let has_succeeded = is_done
                || is_awaited
                || (answer.code == 0 && step.until.is_none() && !is_retried && !is_refused);
            self.may_have_effect |= !step.harmless && (has_succeeded || !is_refused);
            if has_succeeded {
                return Ok(answer);
            }
            let mut error = answer.error(field, &place);
            error.kind = match (self.may_have_effect, is_refused) {
                (true, _) => ANSWERED_ERROR,
                (false, true) => "refused",
                (false, false) => NoAnswer::NotBegun.as_str(),
            }
            .to_owned();
            if !is_retried && (is_refused || step.until.is_none()) {
                return Err(self.failure(error));
            }
            self.pause(error, until).await?;
        }
    }
}
