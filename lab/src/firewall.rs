//! Finds a firewall of the controller that drops traffic between the nodes of a bridge.
//!
//! With `bridge-nf-call-iptables` on, which Docker causes, bridged packets pass the forward chains for IPv4.
//! Docker and ufw set their policy to drop. The harness changes no firewall; it advises a rule for its bridge.
//!
//! The rules only raise a suspicion, since a chain may accept the traffic in ways that are not understood here.
//! [`check_lab`] fails only if a connection between two nodes fails too.

use std::{fs, net::SocketAddr, time::Duration};

use serde_json::Value;

use crate::{
    Address, Lab, TransportError,
    host::{self, QUICK_TIMEOUT},
    provider::{LabError, SSH_PORT, blocking},
    shell::quote,
};

const BRIDGE_FILTER: &str = "/proc/sys/net/bridge/bridge-nf-call-iptables";
/// The tables of legacy iptables that are loaded. Listing another would load a module.
const LEGACY_TABLES: &str = "/proc/net/ip_tables_names";
/// The kernel alone completes a handshake, so a slow machine needs no more. Allows for one lost SYN.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(2500);

/// The forward chains that may drop a bridge's traffic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Suspicion {
    /// Such as `chain FORWARD of table ip filter drops by default`.
    pub cause: String,
    /// Commands that allow the traffic of this bridge alone.
    pub remedy: String,
}

/// Reads this machine's rules; `None` if they let the bridge's traffic through.
pub(crate) fn suspicion(bridge: &str) -> Option<Suspicion> {
    let is_filtered = fs::read_to_string(BRIDGE_FILTER).is_ok_and(|switch| switch.trim() == "1");
    let has_legacy = fs::read_to_string(LEGACY_TABLES)
        .is_ok_and(|tables| tables.lines().any(|table| table == "filter"));
    let list = |tool, args: &[&str]| host::run(tool, args, QUICK_TIMEOUT).ok();
    let rules = Rules {
        is_filtered,
        has_iptables: host::find("iptables").is_some(),
        nft: list("nft", &["-j", "-t", "list", "ruleset"])
            .and_then(|json| serde_json::from_str(&json).ok()),
        legacy: match has_legacy {
            true => list("iptables-legacy", &["-S"]),
            false => Some(String::new()),
        },
    };
    rules.suspicion(bridge)
}

/// Fails if the nodes are on a bridge of this machine whose firewall keeps them apart.
pub(crate) async fn check_lab(lab: &Lab) -> Result<(), LabError> {
    let Some(bridge) = lab.record.spec.local_bridge().map(str::to_owned) else {
        return Ok(());
    };
    let ([from, ..], [_, to, ..]) = (&lab.nodes[..], &lab.record.nodes[..]) else {
        return Ok(());
    };
    let Some(suspicion) = blocking(move || Ok(suspicion(&bridge))).await? else {
        return Ok(());
    };
    let sshd = Address::Tcp(SocketAddr::new(to.address, SSH_PORT));
    match from.transport.connect(&sshd, CONNECT_TIMEOUT).await {
        Err(TransportError::Refused { .. }) => Err(LabError::Firewall {
            from: from.name.to_string(),
            to: to.name.to_string(),
            cause: suspicion.cause,
            remedy: suspicion.remedy,
        }),
        // Any other error is about the control connection, and says nothing of the bridge.
        Ok(_) | Err(_) => Ok(()),
    }
}

struct Rules {
    /// Whether bridged packets pass the chains for IPv4.
    is_filtered: bool,
    has_iptables: bool,
    /// `nft -j list ruleset`; `None` if it could not be read.
    nft: Option<Value>,
    /// `iptables-legacy -S`; `None` if it could not be read.
    legacy: Option<String>,
}

impl Rules {
    fn suspicion(&self, bridge: &str) -> Option<Suspicion> {
        let mut found: Vec<(String, String)> = Vec::new();
        // A packet must pass every chain, so each needs its own rule.
        for chain in self.entries("chain") {
            if self.drops(chain, bridge) {
                let [family, table, name] =
                    ["family", "table", "name"].map(|key| chain[key].as_str().unwrap_or_default());
                found.push((
                    format!("chain {name} of table {family} {table} drops by default"),
                    self.allow_command([family, table, name], bridge),
                ));
            }
        }
        if self.is_filtered
            && self
                .legacy
                .as_ref()
                .is_some_and(|it| legacy_drops(it, bridge))
        {
            found.push((
                "chain FORWARD of legacy iptables drops by default".to_owned(),
                iptables_command("iptables-legacy", bridge),
            ));
        }
        if self.is_filtered && found.is_empty() && (self.nft.is_none() || self.legacy.is_none()) {
            found.push((
                "its rules, which need root and nft to be read, may drop by default".to_owned(),
                iptables_command("iptables", bridge),
            ));
        }
        let (causes, commands): (Vec<_>, Vec<_>) = found.into_iter().unzip();
        (!causes.is_empty()).then(|| Suspicion {
            cause: causes.join(", and "),
            remedy: commands.join("; "),
        })
    }

    /// The objects of one kind in nft's listing.
    fn entries(&self, kind: &'static str) -> impl Iterator<Item = &Value> {
        let all = self.nft.iter().filter_map(|nft| nft["nftables"].as_array());
        all.flatten().filter_map(move |entry| entry.get(kind))
    }

    /// Whether the chain sees the bridge's traffic, ends in a drop, and has no exception for it in its table.
    fn drops(&self, chain: &Value, bridge: &str) -> bool {
        let sees = match chain["family"].as_str() {
            Some("ip" | "inet") => self.is_filtered,
            family => family == Some("bridge"),
        };
        if !sees || chain["hook"] != "forward" {
            return false;
        }
        let rules = || {
            let of_table = |rule: &&Value| {
                rule["family"] == chain["family"] && rule["table"] == chain["table"]
            };
            self.entries("rule").filter(of_table)
        };
        let drops_all = |rule: &Value| {
            let is_drop = |it: &Value| {
                it.get("drop").or(it.get("reject")).is_some() || it["xt"]["name"] == "REJECT"
            };
            rule["chain"] == chain["name"]
                && statements(rule).any(is_drop)
                && statements(rule).all(|it| it.get("match").is_none())
        };
        let allows_bridge = |rule: &Value| {
            let is_from_bridge = |it: &Value| {
                let test = &it["match"];
                test["op"] == "==" && test["right"] == bridge
            };
            let is_forward = rule["chain"] == chain["name"]
                || ["DOCKER-USER", "ufw-user-forward"]
                    .iter()
                    .any(|it| rule["chain"] == *it);
            is_forward
                && statements(rule).any(is_from_bridge)
                && statements(rule).any(|it| it.get("accept").is_some())
        };
        (chain["policy"] == "drop" || rules().any(drops_all)) && !rules().any(allows_bridge)
    }

    fn allow_command(&self, chain: [&str; 3], bridge: &str) -> String {
        let is_ufw = |chain: &Value| chain["name"] == "ufw-user-forward";
        let path = chain.map(quote).join(" ");
        match chain {
            ["ip", "filter", "FORWARD"] if self.entries("chain").any(is_ufw) => {
                format!("sudo ufw route allow in on {bridge} out on {bridge}")
            }
            ["ip", "filter", "FORWARD"] if self.has_iptables => {
                iptables_command("iptables", bridge)
            }
            [_, "firewalld", _] => {
                format!("sudo firewall-cmd --zone=trusted --add-interface={bridge}")
            }
            ["bridge", ..] => format!("sudo nft insert rule {path} meta ibrname {bridge} accept"),
            _ => format!("sudo nft insert rule {path} iifname {bridge} oifname {bridge} accept"),
        }
    }
}

fn statements(rule: &Value) -> impl Iterator<Item = &Value> {
    rule["expr"].as_array().into_iter().flatten()
}

fn iptables_command(tool: &str, bridge: &str) -> String {
    format!("sudo {tool} -I FORWARD -i {bridge} -o {bridge} -j ACCEPT")
}

fn legacy_drops(rules: &str, bridge: &str) -> bool {
    let drops = [
        "-P FORWARD DROP",
        "-A FORWARD -j DROP",
        "-A FORWARD -j REJECT",
    ];
    let allows = format!(" -i {bridge} -o {bridge} -j ACCEPT");
    let has = |start: &&str| rules.lines().any(|rule| rule.starts_with(start));
    drops.iter().any(has) && !rules.lines().any(|rule| rule.ends_with(&allows))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const IPTABLES: &str = "sudo iptables -I FORWARD -i h0 -o h0 -j ACCEPT";

    fn chain(path: &str, hook: &str, policy: &str) -> Value {
        let path: Vec<&str> = path.split(' ').collect();
        json!({ "chain": { "family": path[0], "table": path[1], "name": path[2], "hook": hook, "policy": policy } })
    }

    fn rule(path: &str, expr: Value) -> Value {
        let path: Vec<&str> = path.split(' ').collect();
        json!({ "rule": { "family": path[0], "table": path[1], "chain": path[2], "expr": expr } })
    }

    fn from(bridge: &str, verdict: &str) -> Value {
        json!([{ "match": { "op": "==", "left": { "meta": { "key": "iifname" } }, "right": bridge } }, { verdict: null }])
    }

    fn rules(entries: &[Value]) -> Rules {
        Rules {
            is_filtered: true,
            has_iptables: true,
            nft: Some(json!({ "nftables": entries })),
            legacy: Some(String::new()),
        }
    }

    fn remedy(rules: &Rules) -> String {
        rules
            .suspicion("h0")
            .map(|it| it.remedy)
            .unwrap_or_default()
    }

    #[test]
    fn each_chain_that_drops_gets_a_rule_for_the_bridge_alone() {
        let docker = || chain("ip filter FORWARD", "forward", "drop");
        let own = |policy| chain("inet site pass", "forward", policy);
        let nft = "sudo nft insert rule inet site pass iifname h0 oifname h0 accept";
        for (entries, expected) in [
            (vec![], ""),
            (vec![docker()], IPTABLES),
            (
                vec![
                    docker(),
                    rule("ip filter FORWARD", from("docker0", "accept")),
                ],
                IPTABLES,
            ),
            (
                vec![docker(), rule("ip filter INPUT", from("h0", "accept"))],
                IPTABLES,
            ),
            (
                vec![
                    docker(),
                    rule("ip filter DOCKER-USER", from("h0", "accept")),
                ],
                "",
            ),
            (
                vec![
                    docker(),
                    own("drop"),
                    rule("ip filter FORWARD", from("h0", "accept")),
                ],
                nft,
            ),
            (vec![docker(), own("drop")], &format!("{IPTABLES}; {nft}")),
            (
                vec![
                    own("accept"),
                    rule("inet site pass", json!([{ "reject": null }])),
                ],
                nft,
            ),
            (
                vec![own("accept"), rule("inet site pass", from("eth0", "drop"))],
                "",
            ),
            (
                vec![docker(), chain("ip filter ufw-user-forward", "", "")],
                "sudo ufw route allow in on h0 out on h0",
            ),
            (vec![chain("ip filter INPUT", "input", "drop")], ""),
            (vec![chain("ip6 filter FORWARD", "forward", "drop")], ""),
        ] {
            assert_eq!(remedy(&rules(&entries)), expected, "{entries:?}");
        }
    }

    #[test]
    fn without_the_bridge_filter_only_chains_for_bridges_count() {
        let mut rules = rules(&[
            chain("ip filter FORWARD", "forward", "drop"),
            chain("bridge site pass", "forward", "drop"),
        ]);
        rules.is_filtered = false;
        rules.legacy = None;
        let expected = "sudo nft insert rule bridge site pass meta ibrname h0 accept";
        assert_eq!(remedy(&rules), expected);
    }

    #[test]
    fn legacy_and_unreadable_rules_are_suspected_too() {
        let legacy = |text: Option<&str>| {
            remedy(&Rules {
                legacy: text.map(str::to_owned),
                ..rules(&[])
            })
        };
        assert_eq!(legacy(Some("-P INPUT DROP\n-P FORWARD ACCEPT\n")), "");
        assert_eq!(
            legacy(Some("-P FORWARD DROP\n")),
            IPTABLES.replace("iptables", "iptables-legacy")
        );
        assert_eq!(
            legacy(Some("-P FORWARD DROP\n-A FORWARD -i h0 -o h0 -j ACCEPT\n")),
            ""
        );
        assert_eq!(legacy(None), IPTABLES);
    }
}
