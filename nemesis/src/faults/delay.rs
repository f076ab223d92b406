//! Delays the one thread that has reached a crash point, which widens a race inside the process.

use async_trait::async_trait;
use harness_capabilities::Capabilities;
use harness_core::fault::Heal;
use harness_lab::Node;
use tokio::time::Instant;

use crate::{
    cluster::report::HealOutcome,
    error::PrepareError,
    fault::{
        AtFunction, Fault, FaultNeeds, Injection, Method, Observation, Offer,
        options::{FaultOptions, ONE_PROCESS},
        script::{START_TIME, STARTER, ScriptEnv, Scripted, Scripts, read_notes},
        scripted::THREAD_VARIABLE,
    },
};

pub static FAULT: Fault = Fault {
    summary: "holds the one thread or goroutine that reaches a function or line, while the others run on; needs @fn= or @line=",
    evidence: "the agent traces that thread",
    heal: "lets it run on; confirmed when the tracer has ended, and has said how long it held it",
    options: &[ONE_PROCESS],
    needs: FaultNeeds {
        node: "the right to trace processes (CAP_SYS_PTRACE)",
        ..FaultNeeds::NOTHING
    },
    at_function: AtFunction::WhileFrozen,
    ..Fault::new("delay", &Delay)
};

static SCRIPTS: Scripted = Scripted::new(check, render);

/// How often a script looks whether the tracer has begun or ended, every 10 ms.
const POLLS: u32 = 1000;

fn check(_env: &ScriptEnv) -> String {
    // Bit 19 of the effective capabilities is CAP_SYS_PTRACE.
    "caps=$(sed -n 's/^CapEff:[[:space:]]*//p' /proc/self/status)\n\
     [ $(( (0x$caps >> 19) & 1 )) = 1 ] || lacks 'the agent may not trace processes' 'give the nodes CAP_SYS_PTRACE'\n"
        .to_owned()
}

fn render(_options: &FaultOptions, _fault: u32, _env: &ScriptEnv) -> Scripts {
    let tracer = read_notes("thread");
    let wait_while = |condition: &str| {
        format!(
            "polls=0\nwhile {condition}; do\n\
             polls=$((polls + 1)); [ $polls -le {POLLS} ] || fail 'the tracer does not answer'\n\
             sleep 0.01\ndone\n"
        )
    };
    Scripts {
        inject: format!(
            "{START_TIME}set -- ${THREAD_VARIABLE}\n: >\"$notes/hold\"\n\
             setsid {STARTER} delay \"$notes\" \"$@\" </dev/null >\"$notes/said\" 2>&1 &\n\
             echo \"$! $(begun $!) $1\" >\"$notes/process\"\n\
             {}[ -e \"$notes/held\" ] || fail \"$(cat \"$notes/said\")\"\n",
            wait_while(r#"[ ! -e "$notes/held" ] && [ -n "$(begun $!)" ]"#)
        ),
        observe: format!(
            "{tracer}if grep -q \"^TracerPid:.$pid$\" /proc/$thread/status; then echo \"seen thread $thread is held\"\n\
             else echo \"unseen $(cat \"$notes/said\")\"; fi\n"
        ),
        // The tracer is never killed, because a goroutine would then run into a breakpoint that nothing handles.
        heal: format!(
            "{tracer}rm -f \"$notes/hold\"\n{}cat \"$notes/said\" 2>/dev/null\n",
            wait_while(r#"[ -n "$there" ] && [ -n "$(begun $pid)" ]"#)
        ),
    }
}

/// The scripts, on the thread that has reached the crash point.
struct Delay;

#[async_trait]
impl Method for Delay {
    fn acts_on_thread(&self) -> bool {
        true
    }

    async fn check(&self, nodes: &[Node]) -> Result<(), PrepareError> {
        Method::check(&SCRIPTS, nodes).await
    }

    async fn offers(
        &self,
        kind: &'static Fault,
        nodes: &[Node],
        capabilities: &Capabilities,
    ) -> Vec<(String, Offer)> {
        SCRIPTS.offers(kind, nodes, capabilities).await
    }

    fn heal_scripts(&self, fault: &Injection) -> Vec<Heal> {
        SCRIPTS.heal_scripts(fault)
    }

    async fn inject(&self, fault: &Injection) -> Observation {
        SCRIPTS.inject(fault).await
    }

    async fn heal(&self, fault: &Injection, deadline: Instant) -> HealOutcome {
        SCRIPTS.heal(fault, deadline).await
    }
}
