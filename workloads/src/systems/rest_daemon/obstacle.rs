//! Obstacles that make a join fail: put on the joiner before the join, and removed after it.
//!
//! The script that removes an obstacle is written first, beside those of faults, where `harness lab heal` and
//! the start of a sweep find it. Wiping or restoring a node runs it too.
//!
//! An obstacle is something that can happen to a user. None may turn off a check of the product.

use std::{net::SocketAddr, path::PathBuf, time::Duration};

use super::POLL_INTERVAL;
use crate::{
    client::op_error,
    systems::{scripts, supervised::Supervised},
};
use harness_capabilities::ChangeError;
use harness_lab::shell::quote;
use harness_lab::{Exec, Node, patience::scaled};

/// The folder of the heal script, next to those of the nemesis.
const NOTES: &str = "/var/lib/harness/faults/join";
/// The heal script's output.
const GONE: &str = "what stood in the way of its join is gone";
const LIMIT: Duration = Duration::from_secs(10);
/// Removes the obstacle, if any. Prints nothing, because it is embedded in scripts whose output is parsed.
pub(crate) const TAKE_DOWN: &str =
    "[ ! -e /var/lib/harness/faults/join/heal ] || sh /var/lib/harness/faults/join/heal >/dev/null";

/// Listens at the address in its argument and hangs up on every caller, in the background, for an hour at
/// most. The parent waits until the child has left its process group, which the agent kills when the command ends.
const PORT_HOLDER: &str = r#"$s = IO::Socket::IP->new(LocalHost => $ARGV[0], Listen => 16, ReuseAddr => 1) or die "$@\n";
pipe R, W; if ($pid = fork) { close W; <R>; print $pid; exit }
POSIX::setsid(); close W; close STDOUT; close STDERR; alarm 3600; $s->accept while 1"#;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Obstacle {
    /// Drops the traffic of this port between the joiner and this host. Other ports stay open, because
    /// healing a partition waits until the nodes connect again.
    Cut(SocketAddr),
    /// Another process listens at the joiner's address.
    PortTaken(SocketAddr),
    /// A file with one line of text.
    File(PathBuf, &'static str),
    /// An empty folder where the daemon is to write a file.
    Folder(PathBuf),
}

const SETUP: &str = "set -e\nPATH=\"$PATH:/usr/sbin:/sbin\"\n";

/// The script that installs an obstacle.
fn install_script(obstacle: Obstacle) -> String {
    let heal = |undo: &str| {
        format!(
            "{TAKE_DOWN}\nmkdir -p {NOTES}\ncat >{NOTES}/heal <<HEAL_ENDS\n{SETUP_QUOTED}{undo}\nrm -rf {NOTES}\necho {GONE}\nHEAL_ENDS\n{sync}\n",
            sync = scripts::sync(),
            SETUP_QUOTED = SETUP.replace('$', "\\$"),
        )
    };
    // Otherwise a power cut could bring the obstacle back.
    let durably = format!(r#"sync "\$(dirname "\$(cat {NOTES}/path)")" 2>/dev/null || true"#);
    match obstacle {
        Obstacle::PortTaken(address) => format!(
            "{SETUP}{}perl -MIO::Socket::IP -MPOSIX -e '{PORT_HOLDER}' '{address}' harness-port-holder </dev/null >{NOTES}/pid\n",
            // After a reboot the id may be another process's.
            heal(&format!(
                r"pid=\$(cat {NOTES}/pid) && grep -qs harness-port-holder /proc/\$pid/cmdline && kill \$pid || true"
            )),
        ),
        Obstacle::File(path, text) => {
            let path = quote(&path.display().to_string());
            format!(
                "{SETUP}{}printf %s {path} >{NOTES}/path\nmkdir -p \"$(dirname {path})\"\necho {} >{path}\n",
                heal(&format!(r#"rm -f "\$(cat {NOTES}/path)"; {durably}"#)),
                quote(text)
            )
        }
        Obstacle::Folder(path) => {
            let path = quote(&path.display().to_string());
            format!(
                "{SETUP}{}printf %s {path} >{NOTES}/path\nmkdir {path}\n",
                heal(&format!(
                    r#"path=\$(cat {NOTES}/path) && [ -d "\$path" ] && rmdir "\$path" && {durably}"#
                )),
            )
        }
        Obstacle::Cut(daemon) => {
            let (address, port) = (daemon.ip(), daemon.port());
            let family = if address.is_ipv4() { "ip" } else { "ip6" };
            let chain = |hook: &str, side: &str| {
                let rule = |end: &str| {
                    format!("\t\t{family} {side} {address} tcp {end} {port} counter drop\n")
                };
                format!(
                    "\tchain {hook} {{\n\t\ttype filter hook {hook} priority -300; policy accept;\n{}{}\t}}\n",
                    rule("sport"),
                    rule("dport")
                )
            };
            format!(
                "{SETUP}{}nft -f - <<NFT_ENDS\ntable inet harness_join {{\n{}{}}}\nNFT_ENDS\n",
                heal("nft 'add table inet harness_join; delete table inet harness_join'"),
                chain("input", "saddr"),
                chain("output", "daddr"),
            )
        }
    }
}

/// Runs a script on a node. The error is its stderr or the transport's message.
async fn run(node: &Node, script: String) -> Result<(), String> {
    let ran = node
        .transport
        .exec(Exec::shell(script).timeout(scaled(LIMIT)))
        .await;
    let output = ran.map_err(|error| error.to_string())?;
    match output.status.success() {
        true => Ok(()),
        false => Err(output.stderr_text().trim().to_owned()),
    }
}

/// Removes the obstacle, if any.
async fn remove(joiner: &Node) -> Result<(), String> {
    run(joiner, TAKE_DOWN.to_owned()).await
}

/// Removes the obstacle once the daemon has died, and never returns. The join can outlast the daemon's restart,
/// which would fail on a folder in place of its certificate, or on a bad patch of the schema.
async fn clear_way_for_restart<T>(joiner: &Node, daemon: &Supervised) -> T {
    while !matches!(daemon.running_by_files(joiner).await, Ok(None)) {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    // The end of the join removes it again, and reports a failure.
    let _ = remove(joiner).await;
    std::future::pending().await
}

/// Runs a join with the obstacle installed on the joiner.
pub(crate) async fn during<T>(
    joiner: &Node,
    daemon: &Supervised,
    obstacle: Option<Obstacle>,
    join: impl Future<Output = Result<T, ChangeError>>,
) -> Result<T, ChangeError> {
    let Some(obstacle) = obstacle else {
        return join.await;
    };
    let is_on_disk = matches!(obstacle, Obstacle::File(..) | Obstacle::Folder(_));
    let joined = match run(joiner, install_script(obstacle)).await {
        Ok(()) => tokio::select! {
            joined = join => joined,
            never = clear_way_for_restart(joiner, daemon), if is_on_disk => never,
        },
        Err(message) => Err(ChangeError::Refused(op_error("no-obstacle", message))),
    };
    match remove(joiner).await {
        Ok(()) => joined,
        Err(message) => Err(ChangeError::Indeterminate(op_error(
            "obstacle-stays",
            message,
        ))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn heal_script_is_written_before_any_change() {
        for (obstacle, changes) in [
            (
                Obstacle::Cut("10.0.0.1:8443".parse().unwrap()),
                "ip daddr 10.0.0.1 tcp dport 8443 counter drop",
            ),
            (
                Obstacle::Cut("[fd00::1]:8443".parse().unwrap()),
                "ip6 saddr fd00::1 tcp sport 8443 counter drop",
            ),
            (
                Obstacle::PortTaken("10.0.0.4:8443".parse().unwrap()),
                "perl -M",
            ),
            (Obstacle::Folder("/a b".into()), "mkdir '/a b'"),
            (Obstacle::File("/a/b".into(), "x"), "mkdir -p \"$(dirname"),
        ] {
            let script = install_script(obstacle);
            let written = script.find("\nHEAL_ENDS\n").expect("the heal script");
            let changed = script.find(changes).expect("the change");
            assert!(written < changed, "{script}");
            assert!(script.starts_with("set -e\n"), "{script}");
            // Only traffic on the daemons' port is dropped.
            let drops = script.lines().filter(|line| line.contains("drop"));
            for line in drops.filter(|line| !line.contains("delete")) {
                assert!(line.contains(" tcp ") && line.contains(" 8443 "), "{line}");
            }
        }
    }
}
