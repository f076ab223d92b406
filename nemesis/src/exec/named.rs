//! The option `process` of a fault: which of a system's named processes it is about.

use std::sync::Arc;

use harness_capabilities::{Capabilities, NamedProcess};

use crate::{
    error::PrepareError,
    fault::{
        Capability,
        options::{WATCHED_PROCESS, enumerate},
    },
    plan::Planned,
    targeting::Selector,
};

impl Planned {
    fn given_process(&self) -> Option<&str> {
        let option = self
            .kind
            .options
            .iter()
            .find(|option| option.is_process())?;
        Some(self.options.given.get(option.name)?.as_str()).filter(|name| *name != option.default)
    }

    /// The process that it acts on, or in which it waits for a crash point. `None` if it acts on all.
    pub(super) fn process(&self, capabilities: &Capabilities) -> Option<Arc<dyn NamedProcess>> {
        let needs_one =
            self.entry().is_some() || self.kind.needs.system.contains(&Capability::Program);
        capabilities
            .process(self.given_process())
            .filter(|_| needs_one || self.given_process().is_some())
    }

    /// Whether it acts on the whole node, whichever process it waits for.
    pub(super) fn only_watches_process(&self) -> bool {
        self.kind.options.contains(&WATCHED_PROCESS)
    }

    fn refusal(&self, name: &str, detail: String) -> PrepareError {
        PrepareError::Process {
            kind: self.kind.name,
            name: name.to_owned(),
            detail,
        }
    }

    pub(super) fn check_process(&self, capabilities: &Capabilities) -> Result<(), PrepareError> {
        let Some(name) = self.given_process() else {
            return Ok(());
        };
        let names = Vec::from_iter(
            capabilities
                .processes()
                .iter()
                .map(|process| process.name()),
        );
        let detail = if names.is_empty() {
            "the system names no processes; leave the option out".to_owned()
        } else if !names.contains(&name) {
            format!(
                "the system has no such process; write {}",
                enumerate(&names, "or")
            )
        } else if self.only_watches_process() && self.entry().is_none() {
            "this fault acts on a whole node; leave the option out, or add a trigger @fn= or @io="
                .to_owned()
        } else {
            return Ok(());
        };
        Err(self.refusal(name, detail))
    }

    /// Refuses a target that names a node which does not run the fault's process.
    pub fn check_roles(
        &self,
        capabilities: &Capabilities,
        nodes: &[String],
    ) -> Result<(), PrepareError> {
        let (Some(process), Some(Selector::List(named))) =
            (self.process(capabilities), self.target.selector())
        else {
            return Ok(());
        };
        if self.target.alias(nodes).is_some() {
            return Ok(());
        }
        let hosts = Vec::from_iter(
            (0..nodes.len())
                .filter(|at| process.runs_on(*at))
                .map(|at| &*nodes[at]),
        );
        named
            .iter()
            .find(|node| !hosts.contains(&node.as_str()))
            .map_or(Ok(()), |node| {
                let detail = format!("{node} does not run it; name {}", enumerate(&hosts, "or"));
                Err(self.refusal(process.name(), detail))
            })
    }
}
