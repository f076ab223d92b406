//! Stops the system and starts it at once. The heal has work to do only if that failed.

use async_trait::async_trait;

use super::stop;
use crate::{
    cluster::action::{
        Applied, Holds, LockedProcess, ProcessAction, Simultaneity, call_with_timeout, is_down,
    },
    fault::{Capability, Fault, FaultNeeds, OnProcess, options::PROCESS},
};

pub static FAULT: Fault = Fault {
    summary: "stops the system (SIGTERM) and starts it as soon as it has exited",
    evidence: "the process is gone, and another one runs",
    heal: "starts the system if it is not running; confirmed when its process runs",
    options: &[PROCESS],
    needs: FaultNeeds::system(&[Capability::Stop, Capability::Start]),
    explains_exit: stop::explains_exit,
    ..Fault::new("restart", &OnProcess(&Restart))
};

struct Restart;

#[async_trait]
impl ProcessAction for Restart {
    fn simultaneity(&self) -> Simultaneity {
        Simultaneity::ByCommand
    }

    fn claim(&self, holds: &mut Holds, fault: u32) -> Option<Applied> {
        let refusal = holds
            .overlapping(self.state(), fault)
            .map(is_down)
            .map(Applied::Failed)
            .or_else(|| stop::refuse_frozen(holds, fault));
        if refusal.is_none() {
            holds.down.insert(fault);
        }
        refusal
    }

    async fn apply(&self, process: &mut LockedProcess<'_>) -> Applied {
        process.holds.wipe_count = process.wipe_count;
        let stopped = match process.stop().await {
            Ok(stopped) if stopped.pid.is_some() => stopped,
            Ok(nothing) => {
                process.holds.down.remove(&process.fault);
                return process.conclude(self.state(), Ok(nothing));
            }
            Err(why) => return Applied::Failed(why),
        };
        let start = process.capabilities.start.as_ref();
        match call_with_timeout("start", start.map(|it| it.start(process.node))).await {
            Ok(started) if started.pid.is_some() && started.pid != stopped.pid => {
                process.holds.down.remove(&process.fault);
                Applied::Observed(format!("{}; then {}", stopped.detail, started.detail))
            }
            Ok(nothing) => Applied::Failed(format!("it does not run again: {}", nothing.detail)),
            Err(why) => Applied::Failed(why),
        }
    }
}
