//! Script fragments for nftables and traffic control.
//!
//! Packets to other nodes get the priority of one class of an `htb` at the root of their interface.
//! All others, the controller's connection above all, bypass the classes. Only outgoing packets are shaped.

use std::{fmt::Write as _, net::IpAddr};

use crate::fault::script::{ScriptEnv, Scripts};

/// An interface has only one root queue discipline.
pub(crate) const QUEUE: &str = "queue";
/// Identifies our queue discipline, so that a heal removes no other.
const HANDLE: &str = "4841:";
/// The class of packets to other nodes.
const CLASS: &str = "4841:20";

/// Before connection tracking, and after a partition's table (-300).
pub(crate) const PRIORITY: &str = "-299";
/// One packet, so that a rate limit takes effect immediately.
pub(crate) const BURST_BYTES: u32 = 1_600;

pub(crate) fn family(peer: &IpAddr) -> &'static str {
    if peer.is_ipv4() { "ip" } else { "ip6" }
}

/// A shell command that replaces an nftables table in one transaction.
pub(crate) fn apply(table: &str, body: &str) -> String {
    format!(
        "nft -f - <<'END' || fail 'nft refused'\nadd table {table}\ndelete table {table}\ntable {table} {{\n{body}}}\nEND\n"
    )
}

pub(crate) fn remove_table(table: &str) -> String {
    format!(
        "nft 'add table {table}; delete table {table}' || fail 'nft refused'\n\
         nft list table {table} >/dev/null 2>&1 && fail 'table {table} is still there'\n\
         echo 'table {table} is gone'\n"
    )
}

/// The interface that leads to the other nodes.
pub(crate) fn find_device(env: &ScriptEnv) -> String {
    let peer = env
        .peers
        .first()
        .map_or("127.0.0.1".to_owned(), IpAddr::to_string);
    format!(
        "dev=$(ip -o route get {peer} | sed -n 's/.* dev \\([^ ]*\\).*/\\1/p')\n\
         [ -n \"$dev\" ] || fail 'no interface leads to {peer}'\n"
    )
}

/// Defines `can_queue`, which tries a queue discipline in a network namespace of its own; `$said`
/// holds the error.
pub(crate) fn can_queue(kind: &str) -> String {
    format!("can_queue() {{ said=$(unshare -n tc qdisc add dev lo root {kind} 2>&1); }}\n")
}

/// Sets `$root` to the root queue discipline. The default one has the handle `0:`.
const ROOT: &str = "root=$(tc qdisc show dev \"$dev\" root | sed -n '1s/^qdisc \\([^ ]*\\) \\([^ ]*\\) .*/\\1 \\2/p')\n";

/// `trial` is the queue discipline to try, and `without` the command to run if the kernel lacks it.
/// `instead` defines shell functions for that command.
pub(crate) fn check_queue(trial: &str, instead: &str, without: &str, env: &ScriptEnv) -> String {
    format!(
        "command -v tc >/dev/null && command -v ip >/dev/null || lacks 'the node has no tc' 'install iproute2'\n\
         command -v nft >/dev/null || lacks 'the node has no nft' 'install nftables'\n\
         {can}{instead}can_queue || {without}\n\
         {device}{ROOT}\
         case \"$root\" in ''|*' 0:') ;; '{ours}') lacks \"$dev has a queue discipline left from an earlier run\" 'harness lab heal' ;;\n\
         *) lacks \"$dev has a queue discipline of its own ($root)\" \"remove it: tc qdisc del dev $dev root\" ;; esac\n",
        can = can_queue(trial),
        device = find_device(env),
        ours = format_args!("htb {HANDLE}"),
    )
}

/// The `htb` class that packets to other nodes pass through.
pub(crate) struct HtbClass {
    /// The arguments of `tc class add … htb`.
    pub rate: String,
    /// The queue discipline inside the class.
    pub leaf: String,
    /// For evidence.
    pub description: String,
    /// The fault is observed only once the class has delayed a packet.
    pub must_wait: bool,
}

pub(crate) fn queue(class: &HtbClass, fault: u32, env: &ScriptEnv) -> Scripts {
    let table = format!("inet harness_queue_{fault}");
    let HtbClass {
        rate: class,
        leaf,
        description,
        must_wait,
    } = class;
    let mut rules =
        format!("chain output {{ type filter hook output priority {PRIORITY}; policy accept;\n");
    for peer in &env.peers {
        // Writing to a String cannot fail.
        let _ = writeln!(
            rules,
            "{} daddr {peer} meta priority set {CLASS}",
            family(peer)
        );
    }
    rules.push_str("}\n");
    let inject = format!(
        "{device}{ROOT}case \"$root\" in ''|*' 0:') ;; *) fail \"$dev has a queue discipline already: $root\" ;; esac\n\
         echo \"$dev\" >\"$notes/dev\" || exit 1\n\
         tc qdisc add dev \"$dev\" root handle {HANDLE} htb || exit 1\n\
         tc class add dev \"$dev\" parent {HANDLE} classid {CLASS} htb {class} || exit 1\n\
         tc qdisc add dev \"$dev\" parent {CLASS} {leaf} || exit 1\n{rules}",
        device = find_device(env),
        rules = apply(&table, &rules),
    );
    let least = i32::from(*must_wait);
    let waits = if *must_wait {
        "; the class made them wait %d times"
    } else {
        ""
    };
    let observe = format!(
        "read -r dev <\"$notes/dev\" || fail 'the state of the fault is missing'\n\
         tc -s class show dev \"$dev\" | awk '/^class / {{ ours = ($3 == \"{CLASS}\") }}\n\
         ours && /Sent/ {{ passed = $4; gsub(/[(,)]/, \"\"); for (i = 1; i < NF; i++) {{ if ($i == \"overlimits\") waited = $(i+1); if ($i == \"dropped\") dropped = $(i+1) }} }}\n\
         END {{ printf \"%s %d packets sent to other nodes by way of {description}, %d dropped{waits}\\n\", (passed > 0 && waited >= {least}) ? \"seen\" : \"unseen\", passed, dropped, waited }}'\n",
    );
    let heal = format!(
        "if [ -s \"$notes/dev\" ]; then\nread -r dev <\"$notes/dev\"\n{ROOT}\
         if [ \"$root\" = 'htb {HANDLE}' ]; then tc qdisc del dev \"$dev\" root || fail 'tc refused'; fi\n{ROOT}\
         [ \"$root\" != 'htb {HANDLE}' ] || fail \"$dev still has our queue discipline\"\n\
         echo \"$dev has its own queue again\"\nfi\n{}",
        remove_table(&table)
    );
    Scripts {
        inject,
        observe,
        heal,
    }
}
