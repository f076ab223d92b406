//! The processes of a file, and the nodes that run each.

use std::ops::RangeInclusive;

use harness_config::yaml::{YamlError, YamlStep};
use harness_lab::provider::MAX_NODES;

use super::{
    Definition,
    format::{ProcessDefinition, StepDefinition, SystemFile},
};

impl ProcessDefinition {
    /// From 1. `None` if `nodes` is malformed.
    pub(super) fn positions(&self) -> Option<Vec<RangeInclusive<usize>>> {
        let range = |text: &str| {
            let (first, last) = text.split_once('-').unwrap_or((text, text));
            let number = |text: &str| {
                text.trim()
                    .parse()
                    .ok()
                    .filter(|number| (1..=MAX_NODES).contains(number))
            };
            let last = if last.trim().is_empty() {
                usize::MAX
            } else {
                number(last)?
            };
            Some(number(first)?..=last).filter(|range| !range.is_empty())
        };
        self.nodes
            .as_deref()
            .unwrap_or("1-")
            .split(',')
            .map(range)
            .collect()
    }

    /// `position` counts from 0.
    pub(super) fn runs_on(&self, position: usize) -> bool {
        self.positions()
            .iter()
            .flatten()
            .any(|range| range.contains(&(position + 1)))
    }
}

impl StepDefinition {
    pub(super) fn is_about(&self, process: &ProcessDefinition) -> bool {
        self.process.iter().all(|name| *name == process.name)
    }
}

impl SystemFile {
    /// A file without `processes` has one, whose name is empty. The file's own `ports` and `logs` are in none.
    pub(super) fn all_processes(&self) -> Vec<ProcessDefinition> {
        let mut all = self.processes.clone();
        if all.is_empty() {
            all.push(ProcessDefinition {
                program: self.program.clone(),
                start: self.start.clone(),
                stop: self.stop.clone(),
                config_once: self.config_once.clone(),
                ..ProcessDefinition::default()
            });
        }
        for process in &mut all {
            process.user = process.user.take().or_else(|| self.user.clone());
        }
        all
    }

    /// Where a field of the process with this index is written.
    pub(super) fn field_of<'a>(&self, index: usize, name: &'a str) -> Vec<YamlStep<'a>> {
        if self.processes.is_empty() {
            return vec![name.into()];
        }
        vec!["processes".into(), index.into(), name.into()]
    }

    /// The texts that get values when this step starts processes, each with its field.
    pub(super) fn start_texts(&self, step: &StepDefinition) -> Vec<(Vec<YamlStep<'_>>, &String)> {
        let config = self.config.iter();
        let mut texts = Vec::from_iter(
            config.map(|(name, text)| (vec!["config".into(), name.as_str().into()], text)),
        );
        let named = self
            .processes
            .iter()
            .enumerate()
            .filter(|(_, process)| step.is_about(process));
        let named = named.map(|(index, process)| (index, &process.start, &process.config_once));
        for (index, start, once) in named.chain(self.processes.is_empty().then_some((
            0,
            &self.start,
            &self.config_once,
        ))) {
            for (name, text) in once {
                texts.push((
                    [
                        self.field_of(index, "config-once"),
                        vec![name.as_str().into()],
                    ]
                    .concat(),
                    text,
                ));
            }
            texts.push((self.field_of(index, "start"), start));
        }
        texts
    }

    pub(super) fn all_ports(&self) -> impl Iterator<Item = u16> {
        self.ports
            .iter()
            .chain(self.processes.iter().flat_map(|process| &process.ports))
            .copied()
    }

    pub fn all_logs(&self) -> impl Iterator<Item = &String> {
        self.logs
            .iter()
            .chain(self.processes.iter().flat_map(|process| &process.logs))
    }
}

impl Definition {
    /// The highest position that a process names.
    pub fn fewest_nodes(&self) -> usize {
        let ranges = self
            .processes
            .iter()
            .filter_map(ProcessDefinition::positions)
            .flatten();
        ranges
            .flat_map(|range| [*range.start(), *range.end()])
            .filter(|end| *end < usize::MAX)
            .max()
            .unwrap_or(1)
    }

    /// Refuses a cluster that lacks a node which a process names, or has one that would run nothing.
    pub fn check_nodes(&self, count: usize) -> Result<(), YamlError> {
        let fewest = self.fewest_nodes();
        let message = match (0..count)
            .find(|at| self.processes.iter().all(|process| !process.runs_on(*at)))
        {
            Some(at) if at >= fewest => format!(
                "node {} of {count} runs none of them; add it to the nodes of one, or use {fewest} nodes",
                at + 1
            ),
            Some(at) => format!(
                "node {} runs none of them; add it to the nodes of one",
                at + 1
            ),
            None if count < fewest => {
                format!("they need {fewest} nodes, and the cluster has {count}; give it more")
            }
            None => return Ok(()),
        };
        Err(self.document.error(&["processes".into()], message))
    }
}
