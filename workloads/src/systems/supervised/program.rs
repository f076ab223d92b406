//! The capabilities of a system that is one program on each node.

use std::{path::PathBuf, sync::Arc};

use async_trait::async_trait;
use harness_capabilities::{
    Capabilities, CapabilityError, Kill, LogFiles, Pause, ProcessEvidence, Program, Start, Stop,
};
use harness_core::meta::ProcessExit;
use harness_lab::Node;

use super::Supervised;
use crate::systems::{SystemError, scripts};

/// Implements `Kill` and `Pause` for a system with one [`Supervised`] process.
macro_rules! signal_faults {
    ($system:ident $(<$type:ident: $bound:path>)?, |$this:pat_param| $process:expr) => {
        #[async_trait]
        impl$(<$type: $bound>)? Kill for $system$(<$type>)? {
            async fn kill(&self, node: &Node) -> Result<ProcessEvidence, CapabilityError> {
                let $this = self;
                $process.kill(node).await
            }
        }

        #[async_trait]
        impl$(<$type: $bound>)? Pause for $system$(<$type>)? {
            async fn pause(&self, node: &Node) -> Result<ProcessEvidence, CapabilityError> {
                let $this = self;
                $process.pause(node).await
            }

            async fn resume(&self, node: &Node) -> Result<ProcessEvidence, CapabilityError> {
                let $this = self;
                $process.resume(node).await
            }

            fn resume_script(&self, _node: &Node) -> String {
                let $this = self;
                scripts::resume($process.base)
            }
        }
    };
}
pub(crate) use signal_faults;

impl Supervised {
    /// The script of a heal that starts it. `before` may change the arguments, or end the script.
    pub(crate) fn start_script(
        &self,
        env: &[(String, String)],
        argv: &[String],
        before: &str,
    ) -> String {
        scripts::start(self.base, self.log, env, argv, before, self.stop_wait_s)
    }
}

/// A program that stays in the foreground, logs to its standard output or error, and ends on SIGTERM.
#[derive(Clone)]
pub struct SupervisedProgram {
    process: Supervised,
    command: Arc<CommandOfNode>,
}

type CommandOfNode = dyn Fn(&Node) -> Vec<String> + Send + Sync;

impl SupervisedProgram {
    /// `command` gives the program and its arguments for a node. Its data belong below [`Supervised::base`].
    pub fn new(
        process: Supervised,
        command: impl Fn(&Node) -> Vec<String> + Send + Sync + 'static,
    ) -> Self {
        Self {
            process,
            command: Arc::new(command),
        }
    }

    /// What the faults of processes and the checker `logs` need.
    pub fn capabilities(&self) -> Capabilities {
        let this = Arc::new(self.clone());
        Capabilities {
            start: Some(this.clone()),
            stop: Some(this.clone()),
            kill: Some(this.clone()),
            pause: Some(this.clone()),
            program: Some(this.clone()),
            log_files: Some(this),
            ..Capabilities::default()
        }
    }

    /// Kills it, and empties its folder.
    pub async fn wipe(&self, node: &Node) -> Result<(), SystemError> {
        Ok(self.process.wipe(node, ":").await?)
    }

    /// Starts it on one node after the other.
    pub async fn start_all(&self, nodes: &[Node]) -> Result<(), SystemError> {
        for node in nodes {
            self.start(node).await?;
        }
        Ok(())
    }

    pub async fn exits(&self, node: &Node) -> Result<Vec<ProcessExit>, SystemError> {
        Ok(self.process.read_exits(node).await?)
    }
}

#[async_trait]
impl Start for SupervisedProgram {
    async fn start(&self, node: &Node) -> Result<ProcessEvidence, CapabilityError> {
        self.process
            .start(node, (self.command)(node), Vec::new())
            .await
    }

    fn start_script(&self, node: &Node) -> String {
        self.process.start_script(&[], &(self.command)(node), ":")
    }

    async fn is_running(&self, node: &Node) -> Result<bool, CapabilityError> {
        Ok(self.process.running(node).await?.is_some())
    }
}

#[async_trait]
impl Stop for SupervisedProgram {
    async fn stop(
        &self,
        node: &Node,
        at_ns: Option<i64>,
    ) -> Result<ProcessEvidence, CapabilityError> {
        self.process
            .stop(node, "SIGTERM", scripts::TERM, at_ns)
            .await
    }
}

signal_faults!(SupervisedProgram, |this| this.process);

#[async_trait]
impl Program for SupervisedProgram {
    fn program(&self) -> PathBuf {
        self.process.program.into()
    }

    async fn newest_process(&self, node: &Node) -> Result<Option<u32>, CapabilityError> {
        self.process.newest(node).await
    }
}

impl LogFiles for SupervisedProgram {
    fn log_files(&self, _node: &Node) -> Vec<PathBuf> {
        vec![self.process.log_file()]
    }
}
