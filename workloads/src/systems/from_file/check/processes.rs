//! Checks that faults reach the product: the harness has started the programs themselves, and nothing outlives them.

use std::{collections::BTreeSet, time::Duration};

use harness_capabilities::{Kill, Start, Stop};
use harness_core::frame::FIND_SERVER;
use harness_lab::{Node, patience::scaled, shell::quote};
use tokio::time::{Instant, sleep};

use super::{FileSystem, POLL_INTERVAL, SCRIPT_TIMEOUT, Tried, text};
use crate::systems::{
    from_file::{command::excerpt, process::FileProcess},
    supervised,
};

/// How long a helper process may take to notice that its server has gone.
const GRACE: Duration = Duration::from_secs(5);

/// Prints `PID START COMMAND` of each process that the file's commands can have left: it is in this shell's control group,
/// or its name is among `$names`, or it uses the folder `$base`. The latter has no `START`, as it is never the node's own.
const CANDIDATES: &str = r#"group=$(cat /proc/$$/cgroup)
for at in /proc/[0-9]*; do
  [ $at != /proc/$$ ] && [ -e $at/exe ] && read -r name <$at/comm && read -r line <$at/stat || continue
  case $name in sshd*) continue ;; esac
  ! cmp -s $at/exe /proc/$PPID/exe || continue
  command=$(tr '\0\n' '  ' <$at/cmdline)
  set -- ${line##*) }
  case "$command $(readlink $at/cwd $at/fd/*)" in
    *"$base"/client.log*) ;;
    *"$base"[/.]*) echo "${at#/proc/} - $command" ;;
    *) case "$names" in *"$name"*) ;; *) [ "$(cat $at/cgroup)" = "$group" ] || continue ;; esac; echo "${at#/proc/} ${20} $command" ;;
  esac
done 2>/dev/null; true"#;

/// Node, pid and start time.
type ProcessIdentity = [String; 3];

impl FileProcess {
    fn last_host(&self, members: &[Node]) -> Option<Node> {
        self.system.hosts(Some(&self.written.name), members).pop()
    }

    pub(super) async fn try_identity(&self, members: &[Node]) -> Tried {
        let Some(node) = &self.last_host(members) else {
            return Ok("no initial member runs it".to_owned());
        };
        let pid = self.supervised.running(node).await.map_err(text)?;
        let pid = pid.ok_or("the process has ended; keep it in the foreground")?;
        // Without a program, the agent looks only below an init.
        let script = format!(r#""/proc/$PPID/exe" {FIND_SERVER} {pid} ''"#);
        let below_init = supervised::script(node, "find its server", script, SCRIPT_TIMEOUT).await;
        let pid = below_init.map_err(text)?.trim().parse().unwrap_or(pid);
        let (program, role) = (
            &self.written.program,
            if self.written.name.is_empty() {
                "server"
            } else {
                self.noun()
            },
        );
        let script = format!(
            "readlink /proc/{pid}/exe; path=$({}); echo \"$path\"; head -c 2 \"$path\"; echo; ps -o comm= --ppid {pid} || true",
            self.system.locate(program)
        );
        let found = supervised::script(node, "look at its process", script, SCRIPT_TIMEOUT).await;
        match Vec::from_iter(found.map_err(text)?.lines())[..] {
            // A script may become any program.
            [runs, wanted, magic, _, ..]
                if runs != wanted && (magic != "#!" || runs.ends_with("sh")) =>
            {
                Err(format!(
                    "process {pid} is {runs}, and the {role} is its child; put exec before {program}, and in place of su or sudo name the account under user"
                ))
            }
            _ => Ok(format!("process {pid} on {} is the {role}", node.name)),
        }
    }

    pub(super) async fn try_restart(&self, members: &[Node]) -> Tried {
        let Some(node) = &self.last_host(members) else {
            return Ok("no initial member runs it".to_owned());
        };
        let ended = self.stop(node, None).await.map_err(text)?;
        self.start(node).await.map_err(text)?;
        self.system.wait_until_formed(members).await.map_err(text)?;
        Ok(format!(
            "{}: {}; after a start it accepts a write",
            node.name, ended.detail
        ))
    }
}

impl FileSystem {
    async fn candidates(&self, node: &Node) -> Result<Vec<(ProcessIdentity, String)>, String> {
        let names = Vec::from_iter(self.supervised.iter().map(|process| process.program)).join(" ");
        let script = format!(
            "base={} names={}\n{CANDIDATES}",
            self.process.base,
            quote(&names)
        );
        let listed = supervised::script(node, "list its processes", script, SCRIPT_TIMEOUT * 3)
            .await
            .map_err(text)?;
        Ok(Vec::from_iter(listed.lines().filter_map(|line| {
            let mut words = line.splitn(3, ' ').map(str::to_owned);
            Some((
                [node.name.to_string(), words.next()?, words.next()?],
                words.next()?,
            ))
        })))
    }

    /// The nodes' own processes.
    pub(super) async fn processes_before(
        &self,
        nodes: &[Node],
    ) -> Result<BTreeSet<ProcessIdentity>, String> {
        let mut all = BTreeSet::new();
        for node in nodes {
            all.extend(
                self.candidates(node)
                    .await?
                    .into_iter()
                    .map(|(identity, _)| identity),
            );
        }
        all.retain(|[.., start]| start != "-");
        Ok(all)
    }

    async fn require_nothing_left(
        &self,
        node: &Node,
        before: &BTreeSet<ProcessIdentity>,
    ) -> Result<(), String> {
        let (until, mut left) = (Instant::now() + scaled(GRACE), self.candidates(node).await?);
        left.retain(|(identity, _)| !before.contains(identity));
        while let Some(([_, pid, _], command)) = left.first() {
            if Instant::now() >= until {
                return Err(format!(
                    "process {pid} on {} outlives the stop, so no fault would reach it: {}; run it in the foreground under processes, and end this one with harness lab down",
                    node.name,
                    excerpt(command)
                ));
            }
            sleep(POLL_INTERVAL).await;
            let now = self.candidates(node).await?;
            left.retain(|(identity, _)| now.iter().any(|(other, _)| other == identity));
        }
        Ok(())
    }

    /// Ends and starts a node of each role.
    pub(super) async fn try_restart(
        &self,
        members: &[Node],
        is_graceful: bool,
        before: &Result<BTreeSet<ProcessIdentity>, String>,
    ) -> Tried {
        let (mut said, mut done) = (Vec::new(), BTreeSet::new());
        let hosts = self
            .all_processes()
            .filter_map(|process| process.last_host(members));
        for node in &Vec::from_iter(hosts.filter(|node| done.insert(node.ordinal))) {
            let ended = if is_graceful {
                self.stop(node, None)
            } else {
                self.kill(node)
            };
            said.push(format!(
                "{}: {}",
                node.name,
                ended.await.map_err(text)?.detail
            ));
            self.require_nothing_left(node, before.as_ref()?).await?;
            self.start(node).await.map_err(text)?;
            self.wait_until_formed(members).await.map_err(text)?;
        }
        Ok(said.join("; ") + "; nothing outlives that, and after a start it accepts a write")
    }
}
