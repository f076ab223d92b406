//! Faults that netem implements, with the agent's relay (`lab/agent/src/netem`) as the fallback.
//!
//! The table `ip harness_netem_ID` diverts packets to the relay before our other tables see them. The
//! relay runs from a copy of the agent in the notes and keeps its counts there. Packets pass once it is
//! gone.

use std::{fmt::Write as _, net::IpAddr};

use harness_lab::doctor::KernelFeature;

use super::traffic::{
    BURST_BYTES, HtbClass, QUEUE, apply, can_queue, check_queue, find_device, queue, remove_table,
};
use crate::fault::{
    AtFunction, Fault, FaultNeeds,
    options::{FaultOptions, OptionInfo, OptionType, option},
    script::{START_TIME, STARTER, ScriptEnv, Scripted, Scripts},
};

/// The fields that these faults have in common.
pub(crate) const fn fault(name: &'static str, scripts: &'static Scripted) -> Fault {
    Fault {
        evidence: "packets to other nodes passed through netem, or the agent's relay affected some",
        heal: "removes the rules and the queue discipline or relay; confirmed when all are gone",
        needs: FaultNeeds {
            node: "tc, nftables, a kernel with sch_htb and sch_netem, or with nfnetlink_queue, xt_NFQUEUE and nft_compat for the agent's relay",
            kernel: &[KernelFeature::Netem],
            traffic: true,
            ..FaultNeeds::NOTHING
        },
        exclusive: Some(QUEUE),
        at_function: AtFunction::WhileFrozen,
        ..Fault::new(name, scripts)
    }
}

pub(crate) const fn scripted(render: fn(&FaultOptions, u32, &ScriptEnv) -> Scripts) -> Scripted {
    Scripted {
        check,
        render,
        recheck: Some(str::to_owned),
    }
}

pub(crate) const fn share(default: &'static str) -> OptionInfo {
    option("share", OptionType::Share, default, "share of the packets")
}

/// The effect on packets.
pub(crate) struct NetemEffect {
    /// As a queue discipline for `tc`.
    pub netem: String,
    /// As arguments of the relay.
    pub relay: String,
    /// For evidence, after "what the node sends to other nodes,".
    pub description: String,
    /// For evidence, after a number of packets.
    pub affected: &'static str,
}

/// The queue discipline that tests for netem support.
const NETEM: &str = "netem delay 1ms";

fn check(env: &ScriptEnv) -> String {
    let without = format!(
        "{{ can_relay && way '{WAY}'; lacks \"the kernel has no netem ($(echo \"$said\" | head -n 1)), and the agent no relay: $tried\" 'use a kernel with sch_netem, or with nfnetlink_queue, xt_NFQUEUE and nft_compat; loss and rate work without it'; }}"
    );
    check_queue(NETEM, &can_relay(env), &without, env)
}

/// Renders scripts that use the kernel's netem, or the relay if the kernel has none.
pub(crate) fn render(effect: &NetemEffect, fault: u32, env: &ScriptEnv) -> Scripts {
    let class = HtbClass {
        rate: format!("rate 100gbit quantum {BURST_BYTES}"),
        leaf: effect.netem.clone(),
        description: effect.netem.clone(),
        must_wait: false,
    };
    let by_kernel = queue(&class, fault, env);
    Scripts {
        inject: format!(
            "{can}if can_queue; then\n{}else\n{}fi\n",
            by_kernel.inject,
            inject_relay(effect, fault, env),
            can = can_queue(NETEM),
        ),
        observe: format!(
            "if [ -e \"$notes/relay\" ]; then\n{}else\n{}fi\n",
            observe_relay(effect),
            by_kernel.observe
        ),
        heal: format!(
            "if [ -e \"$notes/relay\" ]; then\n{}else\n{}fi\n",
            heal_relay(effect, fault),
            by_kernel.heal
        ),
    }
}

/// Before a partition's table (-300).
const PRIORITY: &str = "-301";
/// The group that the relay sends as.
const GID: &str = "18497";
/// How long a relay may take to exit after SIGTERM, in tenths of a second.
const END_TENTHS: u32 = 50;

/// Describes the fallback in `harness faults`.
const WAY: &str = "by a relay of the agent, in user space: the kernel has no netem";

/// Defines `can_relay`, which tries the relay in a network namespace of its own; `$tried` holds the
/// error.
fn can_relay(env: &ScriptEnv) -> String {
    if env.peers.iter().any(IpAddr::is_ipv6) {
        return "can_relay() { tried='the relay knows IPv4 only'; return 1; }\n".to_owned();
    }
    format!(
        "can_relay() {{\ntried=$(unshare -n sh -c 'nft \"add table ip harness_trial; add chain ip harness_trial held\" && exec \"$0\" netem-check harness_trial' {STARTER} 2>&1)\n}}\n"
    )
}

fn table(fault: u32) -> String {
    format!("ip harness_netem_{fault}")
}

fn inject_relay(effect: &NetemEffect, fault: u32, env: &ScriptEnv) -> String {
    let mut rules = format!(
        "chain held {{ }}\nchain output {{ type filter hook output priority {PRIORITY}; policy accept;\nmeta skgid {GID} return\n"
    );
    // The check refuses the relay if any peer uses IPv6.
    for peer in env.peers.iter().filter(|peer| peer.is_ipv4()) {
        // Writing to a String cannot fail.
        let _ = writeln!(rules, "ip daddr {peer} goto held");
    }
    rules.push_str("}\n");
    format!(
        "{device}cp {STARTER} \"$notes/agent\" && \"$notes/agent\" --version >/dev/null || fail 'the agent cannot be run from the folder of the fault'\n\
         {apply}: >\"$notes/relay\"\n\
         \"$notes/agent\" netem-start \"$notes\" {name} \"$(cat \"/sys/class/net/$dev/mtu\")\" {shape} || exit 1\n\
         echo 'the kernel has no netem: the agent relays what the node sends to other nodes, {words}'\n",
        device = find_device(env),
        apply = apply(&table(fault), &rules),
        name = table(fault).trim_start_matches("ip "),
        shape = effect.relay,
        words = effect.description,
    )
}

/// Sets `$1` to `$7` to what the relay did.
const COUNTS: &str = "set -- $(cat \"$notes/counts\" 2>/dev/null)\n[ $# = 7 ] || set -- 0 0 0 0 0 0 0\n\
    ms() { echo \"$(($1 / 1000)).$(($1 % 1000 / 100))\"; }\n\
    did() { echo \"$1 packets to other nodes went through the agent's relay, $2 TOUCHED, $(ms $4) to $(ms $5) ms after they were sent; $6 were lost, $7 too long for it\"; }\n";

fn counts(effect: &NetemEffect) -> String {
    COUNTS.replace("TOUCHED", effect.affected)
}

fn observe_relay(effect: &NetemEffect) -> String {
    format!(
        "{START_TIME}read -r pid start <\"$notes/pid\" || fail 'the state of the fault is missing'\n\
         [ \"$(begun $pid)\" = \"$start\" ] || fail \"the relay has ended: $(cat \"$notes/said\")\"\n\
         {}if [ $2 -gt 0 ] && [ $3 -gt 0 ]; then echo \"seen $(did $*)\"; else echo \"unseen $(did $*)\"; fi\n",
        counts(effect)
    )
}

fn heal_relay(effect: &NetemEffect, fault: u32) -> String {
    format!(
        "{remove}{START_TIME}pid= start=\n[ -s \"$notes/pid\" ] && read -r pid start <\"$notes/pid\"\n\
         {counts}if [ -n \"$pid\" ]; then\n\
         if [ \"$(begun $pid)\" = \"$start\" ]; then kill $pid; else echo \"the relay had ended before, so that packets passed: $(cat \"$notes/said\")\"; fi\n\
         n=0\nwhile [ \"$(begun $pid)\" = \"$start\" ]; do n=$((n+1)); [ $n -le {END_TENTHS} ] || fail 'the relay does not end'; sleep 0.1; done\n\
         echo \"the relay is gone: $(did $*)\"\nfi\n",
        remove = remove_table(&table(fault)),
        counts = counts(effect),
    )
}
