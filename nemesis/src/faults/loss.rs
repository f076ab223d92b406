//! Drops packets at random, each direction drawn separately. Each fault has its own table,
//! `inet harness_loss_ID`, so several can be active on a node.

use std::fmt::Write as _;

use harness_lab::doctor::KernelFeature;

use super::shared::traffic::{PRIORITY, apply, family, remove_table};
use crate::fault::{
    AtFunction, Fault, FaultNeeds,
    options::{FaultOptions, OptionType, option},
    script::{ScriptEnv, Scripted, Scripts},
};

pub static FAULT: Fault = Fault {
    summary: "drops random packets to and from other nodes; the controller's traffic is not affected",
    evidence: "the counts of dropped and passed packets",
    heal: "removes the rules; confirmed when they are gone",
    needs: FaultNeeds {
        node: "nftables, a kernel with nft_numgen",
        kernel: &[KernelFeature::Numgen],
        traffic: true,
        ..FaultNeeds::NOTHING
    },
    options: &[option(
        "share",
        OptionType::Share,
        "30%",
        "share of the packets",
    )],
    at_function: AtFunction::WhileFrozen,
    ..Fault::of_scripts("loss", &SCRIPTS)
};

static SCRIPTS: Scripted = Scripted {
    check,
    render,
    recheck: Some(str::to_owned),
};

fn check(_env: &ScriptEnv) -> String {
    let trial = "add table inet harness_trial\nadd chain inet harness_trial c { type filter hook output priority -299; }\n\
        add rule inet harness_trial c ip daddr 192.0.2.1 numgen random mod 100 < 1 counter drop\n";
    format!(
        "command -v nft >/dev/null || lacks 'the node has no nft' 'install nftables'\n\
         said=$(printf '{}' | nft -c -f - 2>&1) || lacks \"nft has no random numbers here ($(echo \"$said\" | head -n 1))\" 'use a kernel with nft_numgen, and a node that may change its rules'\n",
        trial.replace('\n', "\\n")
    )
}

fn render(options: &FaultOptions, fault: u32, env: &ScriptEnv) -> Scripts {
    let table = format!("inet harness_loss_{fault}");
    let share = options.number("share");
    let mut body = String::new();
    for (hook, field) in [("input", "saddr"), ("output", "daddr")] {
        // Writing to a String cannot fail.
        let _ = writeln!(
            body,
            "chain {hook} {{ type filter hook {hook} priority {PRIORITY}; policy accept;"
        );
        for peer in &env.peers {
            let family = family(peer);
            let _ = writeln!(
                body,
                "{family} {field} {peer} numgen random mod 100 < {share} counter drop\n{family} {field} {peer} counter"
            );
        }
        body.push_str("}\n");
    }
    let count = "nft list table TABLE | awk '{ for (i = 1; i < NF; i++) if ($i == \"packets\") { if ($NF == \"drop\") lost += $(i+1); else passed += $(i+1) } }\n\
        END { printf \"%s %d of %d packets lost\\n\", (lost > 0 && (passed > 0 || SHARE == 100)) ? \"seen\" : \"unseen\", lost, lost + passed }'\n";
    Scripts {
        inject: apply(&table, &body),
        observe: count
            .replace("TABLE", &table)
            .replace("SHARE", &share.to_string()),
        heal: remove_table(&table),
    }
}
