//! The server's process and data on a node.
//!
//! The step that starts a node writes the script `start` there, with all values in it. Every later start runs that
//! script, also from the ledger. A node without it stands by.

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
};

use async_trait::async_trait;
use harness_capabilities::{
    CapabilityError, DataFolder, Kill, LogFiles, Pause, ProcessEvidence, Program, Start, Stop,
    Transfer, Wipe,
};
use harness_lab::{Node, shell::quote};

use super::{
    FileSystem, SCRIPT_TIMEOUT,
    definition::limits,
    template::{self, Variables},
};
use crate::systems::{
    SystemError,
    save_restore::{self, SaveRestore},
    scripts,
    supervised::{self, kill_other_systems},
};

/// With a pid, the line of the log after which that process writes.
const STARTED: &str = "harness: started process";

fn stands_by(why: &str) -> ProcessEvidence {
    ProcessEvidence {
        pid: None,
        detail: format!("it stands by: {why}, so there is nothing to start"),
    }
}

/// Prints the starts in a log, and the matches of the pattern. A start may follow a line that a kill cut short.
fn search_for_exits(pattern: &str, log: &Path) -> String {
    format!(
        "grep -a -o -E -e '{STARTED} [0-9]+$' -e {} {} 2>/dev/null | uniq",
        quote(pattern),
        log.display()
    )
}

fn excused_processes(found: &str) -> BTreeSet<u32> {
    let (mut excused, mut current) = (BTreeSet::new(), None);
    for line in found.lines() {
        match line
            .strip_prefix(STARTED)
            .and_then(|pid| pid.trim().parse::<u32>().ok())
        {
            Some(pid) => current = Some(pid),
            None => excused.extend(current),
        }
    }
    excused
}

impl FileSystem {
    pub(super) fn start_file(&self) -> String {
        self.path("start")
    }

    fn own_logs(&self, node: &Node) -> Vec<String> {
        let values = self.values(node);
        self.file
            .logs
            .iter()
            .map(|path| template::fill(path, &values))
            .collect()
    }

    /// Shell commands that leave empty data folders. The mount point of `data` stays.
    fn empty_data(&self, node: &Node) -> String {
        let (data, base) = (self.path("data"), self.process.base);
        let mut lines = vec![
            format!(
                "rm -rf {data}/* {data}/.[!.]* {} {base}/stopping",
                self.start_file()
            ),
            format!("mkdir -p {data} {}", self.path("run")),
        ];
        for (index, folder) in self.file.data.iter().enumerate() {
            let (link, real) = (
                quote(folder.trim_end_matches('/')),
                format!("{data}/folder-{}", index + 1),
            );
            lines.push(format!("mkdir -p {real} \"$(dirname {link})\" && rm -rf {link} && ln -s {real} {link} || exit 1"));
        }
        if let Some(command) = &self.file.wipe {
            let script = template::shell(command, &self.values(node));
            lines.push(format!("sh -c {} >&2 || exit 1", quote(&script)));
        }
        lines.join("\n")
    }

    /// Removes all that an earlier run left, and uploads the system's files.
    pub(super) async fn install(&self, node: &Node) -> Result<(), CapabilityError> {
        let logs = self
            .own_logs(node)
            .into_iter()
            .map(|path| format!("rm -f {}\n", quote(&path)));
        self.settings
            .storage
            .wipe(node, &self.process, &String::from_iter(logs))
            .await?;
        for (name, text) in &self.definition.files {
            let path = Path::new(&self.path("files")).join(name);
            node.transport
                .write_file(&path, 0o755, text.as_bytes())
                .await?;
        }
        self.process.release(node, &self.empty_data(node)).await
    }

    fn start_text(&self, command: &str, values: &Variables) -> String {
        let mut text = format!("# {}\necho \"{STARTED} $$\"\n", serde_json::json!(values));
        for (name, content) in &self.file.config {
            let path = format!("{}/{name}", self.path("run"));
            text += &format!(
                "printf %s {} >{}\n",
                quote(&template::fill(content, values)),
                quote(&path)
            );
        }
        text + &scripts::marked(
            self.process.base,
            &template::replacing_shell(command, values),
        )
    }

    /// Makes the node one that runs, and starts it, with `first` in place of the file's command if that is given.
    pub(super) async fn start_with(
        &self,
        node: &Node,
        first: Option<&str>,
        values: &Variables,
    ) -> Result<(), CapabilityError> {
        for text in self.file.config.values().chain([&self.file.start]) {
            limits::check_filled(text, values)
                .map_err(|detail| CapabilityError::failed("start", node, detail))?;
        }
        let script = self.start_text(&self.file.start, values);
        node.transport
            .write_file(Path::new(&self.start_file()), 0o600, script.as_bytes())
            .await?;
        let command = first.unwrap_or(&self.file.start);
        let argv = ["/bin/sh", "-c", &self.start_text(command, values)].map(str::to_owned);
        let started = self.process.start(node, argv.into(), Vec::new()).await;
        self.record(
            "start",
            node,
            &template::replacing_shell(command, values),
            || match &started {
                Ok(evidence) => evidence.detail.clone(),
                Err(error) => error.to_string(),
            },
        );
        started.map(drop)
    }

    /// A server that ignores the request, as a paused one does, is killed.
    pub(super) async fn stop_step(
        &self,
        node: &Node,
        is_for_good: bool,
    ) -> Result<(), CapabilityError> {
        let _ = self.stop(node, None).await;
        match is_for_good {
            true => self.retire(node).await,
            false => self.kill(node).await.map(drop),
        }
    }

    /// Kills the process of a removed node, and keeps it from being started. Its data stays.
    pub(super) async fn retire(&self, node: &Node) -> Result<(), CapabilityError> {
        let script = format!(
            "rm -f {}\n{}\n{}",
            self.start_file(),
            scripts::sync(),
            scripts::kill(self.process.base)
        );
        self.process
            .end(node, "SIGKILL", script, scripts::KILL_WAIT_S)
            .await
            .map(drop)
    }

    /// The processes that logged the file's `expected-exit`.
    pub(super) async fn ended_by_design(
        &self,
        node: &Node,
    ) -> Result<BTreeSet<u32>, CapabilityError> {
        let Some(pattern) = &self.file.expected_exit else {
            return Ok(BTreeSet::new());
        };
        let script = search_for_exits(pattern, &self.process.log_file());
        let lines = supervised::script(node, "search its log", script, SCRIPT_TIMEOUT).await?;
        Ok(excused_processes(&lines))
    }

    /// Those of the nodes whose process was started and has ended, each with the end of its log.
    pub(super) async fn describe_ended(&self, nodes: &[Node]) -> Vec<String> {
        let mut ended = Vec::new();
        for node in nodes {
            if matches!(self.is_running(node).await, Ok(false))
                && matches!(self.process.newest(node).await, Ok(Some(_)))
            {
                let log = self.process.log_tail(node).await;
                ended.push(format!("the process of {} has ended; {log}", node.name));
            }
        }
        ended
    }

    async fn has_ended_by_design(&self, node: &Node) -> Result<bool, CapabilityError> {
        let ended = self.ended_by_design(node).await?;
        Ok(!ended.is_empty()
            && self
                .process
                .newest(node)
                .await?
                .is_some_and(|pid| ended.contains(&pid)))
    }

    fn clear_script(&self, node: &Node) -> String {
        let base = self.process.base;
        format!(
            "said=$({})\necho \"$said\"\ncase \"$said\" in alive*) exit 0 ;; esac\n{}",
            scripts::kill(base),
            scripts::change_data(base, &self.empty_data(node))
        )
    }
}

#[async_trait]
impl Start for FileSystem {
    async fn start(&self, node: &Node) -> Result<ProcessEvidence, CapabilityError> {
        if let Some(running) = self.process.prepare_start(node).await? {
            return Ok(running);
        }
        let script = self.start_file();
        if supervised::read_if_exists(node, Path::new(&script))
            .await?
            .is_none()
        {
            return Ok(stands_by("it is in no cluster"));
        }
        match self
            .process
            .launch(node, vec!["/bin/sh".to_owned(), script], Vec::new())
            .await
        {
            Err(_) if self.has_ended_by_design(node).await? => {
                Ok(stands_by("its log says that it is no member"))
            }
            launched => launched,
        }
    }

    fn start_script(&self, _node: &Node) -> String {
        let (at, script) = (self.process, self.start_file());
        let unless_standing_by = format!("[ -e {script} ] || {{ echo 'stands by'; exit 0; }}");
        at.start_script(&[], &["/bin/sh".to_owned(), script], &unless_standing_by)
    }

    async fn is_running(&self, node: &Node) -> Result<bool, CapabilityError> {
        Ok(self.process.running_by_files(node).await?.is_some())
    }
}

#[async_trait]
impl Stop for FileSystem {
    async fn stop(
        &self,
        node: &Node,
        at_ns: Option<i64>,
    ) -> Result<ProcessEvidence, CapabilityError> {
        let (Some(command), Some(pid)) =
            (&self.file.stop, self.process.running_by_files(node).await?)
        else {
            return self
                .process
                .stop(node, "SIGTERM", scripts::TERM, at_ns)
                .await;
        };
        let mut values = self.values(node);
        values.insert("pid".to_owned(), pid.to_string());
        self.complete(node, command, &mut values)
            .await
            .map_err(|error| CapabilityError::failed("stop", node, error.message))?;
        let script = template::shell(command, &values);
        self.record("stop", node, &script, String::new);
        let script = format!("sh -c {} >&2", quote(&script));
        self.process
            .stop(node, "its stop command", &script, at_ns)
            .await
    }
}

supervised::signal_faults!(FileSystem, |this| this.process);

#[async_trait]
impl Wipe for FileSystem {
    async fn wipe(&self, node: &Node) -> Result<ProcessEvidence, CapabilityError> {
        self.process
            .end(
                node,
                "SIGKILL",
                self.clear_script(node),
                scripts::KILL_WAIT_S,
            )
            .await
    }

    fn wipe_script(&self, node: &Node) -> String {
        // If the process survives, the script keeps its data and fails.
        format!(
            "said=$(\n{}\n) || exit 1\ncase \"$said\" in *alive*) echo \"$said\" >&2; exit 1 ;; esac\n",
            self.clear_script(node)
        )
    }
}

#[async_trait]
impl Program for FileSystem {
    fn program(&self) -> PathBuf {
        self.process.program.into()
    }

    async fn newest_process(&self, node: &Node) -> Result<Option<u32>, CapabilityError> {
        self.process.newest(node).await
    }
}

impl DataFolder for FileSystem {
    fn data_folder(&self, _node: &Node) -> PathBuf {
        self.path("data").into()
    }
}

impl LogFiles for FileSystem {
    fn log_files(&self, node: &Node) -> Vec<PathBuf> {
        let own = self.own_logs(node).into_iter().map(PathBuf::from);
        [self.process.log_file()].into_iter().chain(own).collect()
    }
}

#[async_trait]
impl SaveRestore for FileSystem {
    async fn save(&self, node: &Node, stamp: &str) -> Result<(), CapabilityError> {
        self.kill(node).await?;
        save_restore::save(
            node,
            &self.file.name,
            (&self.path("data"), Some(&self.start_file())),
            stamp,
        )
        .await
    }

    async fn saved_stamp(&self, node: &Node) -> Result<Option<String>, CapabilityError> {
        save_restore::saved_stamp(node, &self.file.name).await
    }

    async fn restore(&self, node: &Node) -> Result<(), CapabilityError> {
        self.kill(node).await?;
        kill_other_systems(node).await?;
        let put_back = save_restore::restore_command(
            &self.file.name,
            (&self.path("data"), Some(&self.start_file())),
        );
        self.process
            .release(node, &format!("{}\n{put_back}", self.empty_data(node)))
            .await?;
        self.start(node).await.map(drop)
    }

    async fn ready(&self, members: &[Node]) -> Result<(), SystemError> {
        self.wait_until_formed(members).await
    }

    async fn prefer_leader(&self, members: &[Node], wanted: &Node) {
        // The caller checks which member leads afterwards.
        let _ = self.transfer(members, wanted).await;
    }

    /// Saving has to wait for the settle time.
    fn saves_time(&self) -> bool {
        false
    }
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;
    use crate::systems::from_file::of_config;

    #[test]
    fn etcd_is_excused_only_for_the_errors_of_a_joiner_and_for_its_removal() {
        let fatal = |error| format!(r#"{{"msg":"discovery failed","error":"{error}"}}"#) + "\n";
        let logs = [
            fatal("cannot fetch cluster info from peer urls: could not retrieve"),
            fatal("walpb: crc mismatch"),
            "a line that was cut sh".to_owned(),
            fatal("error validating peerURLs {}: member count is unequal"),
            fatal("listen tcp 10.83.0.11:2380: bind: address already in use"),
            "the member has been permanently removed from the cluster\n".to_owned(),
        ];
        let logs = logs
            .iter()
            .zip(1..)
            .map(|(log, pid)| format!("{STARTED} {pid}\n{log}"));
        let log = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&log, String::from_iter(logs)).unwrap();
        let etcd = of_config(&serde_json::json!({"system_file": {"name": "etcd"}})).unwrap();
        let pattern = etcd.definition.file.expected_exit.as_ref().unwrap();
        let script = search_for_exits(pattern, log.path());
        let found = Command::new("/bin/sh")
            .args(["-c", &script])
            .output()
            .unwrap();
        assert_eq!(
            excused_processes(&String::from_utf8_lossy(&found.stdout)),
            [1, 4, 6].into()
        );
    }
}
