//! One process of a file on a node.
//!
//! The step that starts it writes a script there, with all values in it. Every later start runs that script, also from
//! the ledger. Without the script, the process stands by.

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
};

use async_trait::async_trait;
use harness_capabilities::{
    CapabilityError, Kill, NamedProcess, Pause, ProcessEvidence, Program, Start, Stop,
};
use harness_core::{
    frame::{FIND_SERVER, OUTPUT_PIPE_VARIABLE},
    meta::ProcessExit,
    sync::Lock,
};
use harness_lab::{Node, image::product::in_image, shell::quote};

use super::{
    FileSystem, SCRIPT_TIMEOUT,
    format::ProcessDefinition,
    template::{self, Variables},
};
use crate::systems::{
    scripts,
    supervised::{self, Supervised},
};

/// In the system's folder: the script, or if processes have names, a folder of them.
pub(super) const START: &str = "start";
/// With a pid, the line of the log after which that process writes.
const STARTED: &str = "harness: started process";

/// The variables that make the supervisor give a process a pipe for its output. So a command may open `/dev/stderr`.
fn with_output_pipe() -> Vec<(String, String)> {
    vec![(OUTPUT_PIPE_VARIABLE.to_owned(), "yes".to_owned())]
}

/// Does the same for the command in `"$@"`, in a start from the ledger, which has no supervisor.
fn pipe_output_to(log: &Path) -> String {
    format!(
        r#"rm -f {log}.pipe && mkfifo -m 666 {log}.pipe || exit 1
setsid cat {log}.pipe </dev/null >>{log} 2>&1 &
set -- /bin/sh -c 'exec "$@" >"$0" 2>&1' {log}.pipe "$@""#,
        log = log.display()
    )
}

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

#[derive(Clone)]
pub(super) struct FileProcess {
    pub system: FileSystem,
    /// Among the file's processes.
    pub index: usize,
    pub written: &'static ProcessDefinition,
    pub supervised: Supervised,
}

impl FileProcess {
    /// What an error calls this process.
    pub fn noun(&self) -> &'static str {
        if self.name().is_empty() {
            "process"
        } else {
            self.name()
        }
    }

    /// As `system check` names it.
    pub fn field(&self, name: &str) -> String {
        if self.name().is_empty() {
            name.to_owned()
        } else {
            format!("processes[{}].{name}", self.index)
        }
    }

    pub fn start_file(&self) -> String {
        match self.name() {
            "" => self.system.path(START),
            name => self.system.path(&format!("{START}/{name}")),
        }
    }

    /// Whether [`Program::program`] is a file that the harness makes, and not the name that the system's file gives.
    fn has_own_program_file(&self) -> bool {
        self.index > 0 || self.system.has_image()
    }

    /// Makes that file, and sets `$own` to it and `$program` to the installed one.
    /// A probe sees all processes of one file, so a program that an earlier process has too is copied.
    pub fn provide_program(&self) -> String {
        if !self.has_own_program_file() {
            return String::new();
        }
        let located = |program: &str| format!(r#""$({})""#, self.system.locate(program));
        let earlier = self.system.definition.processes[..self.index].iter();
        format!(
            r#"own={own} program={program} is_shared=
for other in {others}; do [ ! "$other" -ef "$program" ] || is_shared=yes; done
if [ -n "$is_shared" ] && unshare -m true 2>/dev/null; then cmp -s "$program" $own || cp "$program" $own
elif [ -n "$program" ]; then ln -sfn "$program" $own; fi
"#,
            own = self.program().display(),
            program = located(&self.written.program),
            others = Vec::from_iter(earlier.map(|other| located(&other.program))).join(" "),
        )
    }

    fn start_text(&self, node: &Node, command: &str, values: &Variables) -> String {
        let (run, mut text) = (
            self.system.path("run"),
            format!("# {}\necho \"{STARTED} $$\"\n", serde_json::json!(values)),
        );
        for (name, content) in &self.system.file.config {
            let (content, path) = (
                quote(&template::fill(content, values)),
                quote(&format!("{run}/{name}")),
            );
            text += &match self.name() {
                "" => format!("printf %s {content} >{path}\n"),
                // Another process may be reading it.
                _ => format!("printf %s {content} >{path}.$$ && mv {path}.$$ {path}\n"),
            };
        }
        let mut script = template::replacing_shell(command, values);
        if self.system.has_image() {
            script = format!("exec {}", in_image(self.written.user.as_deref(), &script));
        } else if let Some(user) = &self.written.user {
            script = format!(
                "cd {run}; export USER={user} LOGNAME={user} HOME=\"$(getent passwd {user} | cut -d: -f6)\"\n\
                 exec setpriv --reuid {user} --regid \"$(id -g {user})\" --init-groups /bin/sh -c {}",
                quote(&script)
            );
        }
        if self.has_own_program_file() {
            // The copy keeps the program's path, by which it may find its other files.
            script = format!(
                "{}set -- /bin/sh -c {}\n[ -f $own ] && [ ! -L $own ] || exec \"$@\"\n\
                 exec unshare -m --propagation slave sh -c 'mount --bind \"$0\" \"$1\" && shift && exec \"$@\"' $own \"$program\" \"$@\"",
                self.provide_program(),
                quote(&script)
            );
        }
        text += &self.system.renew_root_if_outdated(node);
        text + &scripts::marked(self.supervised.base, &script)
    }

    /// Makes it a process that runs on this node: writes its `config-once`, so that no power cut undoes that, and its script.
    pub async fn enable(&self, node: &Node, values: &Variables) -> Result<(), CapabilityError> {
        let system = &self.system;
        let access = match system.has_image() {
            // The node does not know the image's accounts.
            true => "-m 666".to_owned(),
            false => format!(
                "-m 644 -o {}",
                self.written.user.as_deref().unwrap_or("root")
            ),
        };
        for (name, content) in &self.written.config_once {
            let (new, path) = (
                system.path("config.new"),
                quote(&system.path(&format!("data/{name}"))),
            );
            node.transport
                .write_file(
                    Path::new(&new),
                    0o600,
                    template::fill(content, values).as_bytes(),
                )
                .await?;
            let data = system.path("data");
            let script = format!(
                "{}[ -e {path} ] || {{ install {access} {new} {path} && sync {path} {data}; }}",
                scripts::mount(system.process.base)
            );
            supervised::script(node, "write config-once", script, SCRIPT_TIMEOUT).await?;
        }
        let script = self.start_text(node, &self.written.start, values);
        Ok(node
            .transport
            .write_file(Path::new(&self.start_file()), 0o600, script.as_bytes())
            .await?)
    }

    /// Starts it, with `first` in place of the file's command if that is given.
    pub async fn start_with(
        &self,
        node: &Node,
        first: Option<&str>,
        values: &Variables,
    ) -> Result<(), CapabilityError> {
        let command = first.unwrap_or(&self.written.start);
        let argv = ["/bin/sh", "-c", &self.start_text(node, command, values)].map(str::to_owned);
        let started = self
            .supervised
            .start(node, argv.into(), with_output_pipe())
            .await;
        let shown = template::replacing_shell(command, values);
        self.system
            .record(&self.field("start"), node, &shown, || match &started {
                Ok(evidence) => evidence.detail.clone(),
                Err(error) => error.to_string(),
            });
        started.map(drop)
    }

    /// Kills it, and keeps it from being started. Its data stays.
    pub async fn retire(&self, node: &Node) -> Result<ProcessEvidence, CapabilityError> {
        let script = format!(
            "rm -f {}\n{}\n{}",
            self.start_file(),
            scripts::sync(),
            scripts::kill(self.supervised.base)
        );
        self.supervised
            .end(node, "SIGKILL", script, scripts::KILL_WAIT_S)
            .await
    }

    /// The pids that logged the file's `expected-exit`.
    async fn ended_by_design(&self, node: &Node) -> Result<BTreeSet<u32>, CapabilityError> {
        let Some(pattern) = &self.system.file.expected_exit else {
            return Ok(BTreeSet::new());
        };
        let script = search_for_exits(pattern, &self.supervised.log_file());
        let lines = supervised::script(node, "search its log", script, SCRIPT_TIMEOUT).await?;
        Ok(excused_processes(&lines))
    }

    async fn has_ended_by_design(&self, node: &Node) -> Result<bool, CapabilityError> {
        let ended = self.ended_by_design(node).await?;
        Ok(!ended.is_empty()
            && self
                .newest_process(node)
                .await?
                .is_some_and(|pid| ended.contains(&pid)))
    }

    /// With the end of its log, if it was started and has ended.
    pub async fn describe_end(&self, node: &Node) -> Option<String> {
        self.is_running(node).await.ok().filter(|runs| !runs)?;
        self.newest_process(node).await.ok()??;
        let log = self.supervised.log_tail(node).await;
        Some(format!(
            "the {} of {} has ended; {log}",
            self.noun(),
            node.name
        ))
    }
}

#[async_trait]
impl Start for FileProcess {
    async fn start(&self, node: &Node) -> Result<ProcessEvidence, CapabilityError> {
        if let Some(running) = self.supervised.prepare_start(node).await? {
            return Ok(running);
        }
        let script = self.start_file();
        if supervised::read_if_exists(node, Path::new(&script))
            .await?
            .is_none()
        {
            return Ok(stands_by("it is in no cluster"));
        }
        let argv = vec!["/bin/sh".to_owned(), script];
        match self.supervised.launch(node, argv, with_output_pipe()).await {
            Err(_) if self.has_ended_by_design(node).await? => {
                Ok(stands_by("its log says that it is no member"))
            }
            launched => launched,
        }
    }

    fn start_script(&self, _node: &Node) -> String {
        let (at, script) = (self.supervised, self.start_file());
        let prepare = format!(
            "[ -e {script} ] || {{ echo 'stands by'; exit 0; }}\n{}",
            pipe_output_to(&at.log_file())
        );
        at.start_script(&[], &["/bin/sh".to_owned(), script], &prepare)
    }

    async fn is_running(&self, node: &Node) -> Result<bool, CapabilityError> {
        Ok(self.supervised.running_by_files(node).await?.is_some())
    }
}

#[async_trait]
impl Stop for FileProcess {
    async fn stop(
        &self,
        node: &Node,
        at_ns: Option<i64>,
    ) -> Result<ProcessEvidence, CapabilityError> {
        let seen = self.request_stop(node, at_ns).await?;
        self.require_no_listener(node, "stop").await?;
        Ok(seen)
    }
}

impl FileProcess {
    /// Fails if the product still serves after `action`. That finds a server which is no descendant of the
    /// command `start`, because a service manager or another daemon started it.
    pub async fn require_no_listener(
        &self,
        node: &Node,
        action: &str,
    ) -> Result<(), CapabilityError> {
        let ports = match self.name() {
            "" => &self.system.file.ports,
            _ => &self.written.ports,
        };
        let Some(port) = ports.first() else {
            return Ok(());
        };
        let script = scripts::running_listeners(*port);
        let found = supervised::script(node, "look at its port", script, SCRIPT_TIMEOUT).await?;
        let Some(pid) = found.lines().next() else {
            return Ok(());
        };
        Err(CapabilityError::failed(
            format!("{action} {}", self.written.program),
            node,
            format!(
                "process {pid} still listens on port {port}; let {} run the program itself, and name its account under user",
                self.field("start")
            ),
        ))
    }

    /// That is SIGTERM, unless an image names another.
    async fn send_stop_signal(
        &self,
        node: &Node,
        at_ns: Option<i64>,
    ) -> Result<ProcessEvidence, CapabilityError> {
        let process = self.supervised;
        let Some((signal, name)) = self.system.own_stop_signal(node).await? else {
            return process.stop(node, "SIGTERM", scripts::TERM, at_ns).await;
        };
        if let Some(pid) = process.running(node).await? {
            let signalled = (node.name.to_string(), pid, signal);
            self.system.signalled.locked().insert(signalled);
        }
        let command = format!("kill -{signal} \"$pid\"");
        process.stop(node, &name, &command, at_ns).await
    }

    async fn request_stop(
        &self,
        node: &Node,
        at_ns: Option<i64>,
    ) -> Result<ProcessEvidence, CapabilityError> {
        let (system, process) = (&self.system, self.supervised);
        let (Some(command), Some(pid)) =
            (&self.written.stop, process.running_by_files(node).await?)
        else {
            return self.send_stop_signal(node, at_ns).await;
        };
        let mut values = system.values(node);
        values.insert("pid".to_owned(), pid.to_string());
        let completed = system.complete(node, command, &mut values).await;
        completed.map_err(|error| CapabilityError::failed("stop", node, error.message))?;
        let script = template::shell(command, &values);
        system.record(&self.field("stop"), node, &script, String::new);
        let script = format!("sh -c {} >&2", quote(&system.in_root(script)));
        process.stop(node, "its stop command", &script, at_ns).await
    }
}

#[async_trait]
impl Kill for FileProcess {
    async fn kill(&self, node: &Node) -> Result<ProcessEvidence, CapabilityError> {
        let seen = self.supervised.kill(node).await?;
        self.require_no_listener(node, "kill").await?;
        Ok(seen)
    }
}

#[async_trait]
impl Pause for FileProcess {
    async fn pause(&self, node: &Node) -> Result<ProcessEvidence, CapabilityError> {
        let seen = self.supervised.pause(node).await?;
        self.require_no_listener(node, "pause").await?;
        Ok(seen)
    }

    async fn resume(&self, node: &Node) -> Result<ProcessEvidence, CapabilityError> {
        self.supervised.resume(node).await
    }

    fn resume_script(&self, _node: &Node) -> String {
        scripts::resume(self.supervised.base)
    }
}

#[async_trait]
impl Program for FileProcess {
    fn program(&self) -> PathBuf {
        match self.has_own_program_file() {
            true => Path::new(self.supervised.base).join("program"),
            false => self.supervised.program.into(),
        }
    }

    fn is_in_image(&self) -> bool {
        self.system.has_image()
    }

    async fn newest_process(&self, node: &Node) -> Result<Option<u32>, CapabilityError> {
        self.supervised.newest(node).await
    }

    async fn server_process(&self, node: &Node) -> Result<Option<u32>, CapabilityError> {
        let Some(started) = self.newest_process(node).await? else {
            return Ok(None);
        };
        // The shell's parent is the agent.
        let script = format!(
            r#""/proc/$PPID/exe" {FIND_SERVER} {started} "$(command -v {})""#,
            quote(&self.program().to_string_lossy())
        );
        let found = supervised::script(node, "find its server", script, SCRIPT_TIMEOUT).await?;
        Ok(Some(found.trim().parse().unwrap_or(started)))
    }

    fn pid_file(&self) -> Option<PathBuf> {
        Some(self.supervised.pid_file())
    }
}

#[async_trait]
impl NamedProcess for FileProcess {
    fn name(&self) -> &'static str {
        &self.written.name
    }

    fn runs_on(&self, position: usize) -> bool {
        self.written.runs_on(position)
    }

    async fn exits(&self, node: &Node) -> Result<Vec<ProcessExit>, CapabilityError> {
        let mut exits = self.supervised.read_exits(node).await?;
        let by_design = self.ended_by_design(node).await?;
        let stopped = self.system.stopped.locked();
        let signalled = self.system.signalled.locked();
        for exit in &mut exits {
            let was_stopped = stopped.contains(&(node.name.to_string(), exit.pid));
            let was_sent = |signal| signalled.contains(&(node.name.to_string(), exit.pid, signal));
            // Programs answer a request to stop with any code, such as 1 or 143. A crash signal or a core is a crash all the same.
            exit.expected = was_stopped
                || exit.signal.is_some_and(was_sent)
                || (exit.code.is_some() && by_design.contains(&exit.pid));
        }
        Ok(exits)
    }
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;
    use crate::systems::from_file::of_config;

    #[test]
    fn a_start_from_the_ledger_may_reopen_its_output_and_the_log_stays_whole() {
        let folder = tempfile::tempdir().unwrap();
        let log = folder.path().join("log");
        std::fs::write(&log, "panic\n").unwrap();
        let script = pipe_output_to(&log) + "\n\"$@\"; wait";
        let daemon = ["sh", "-c", "echo starting >/dev/stderr"];
        let mut shell = Command::new("/bin/sh");
        shell.args(["-c", &script, "sh"]).args(daemon);
        assert!(shell.status().unwrap().success());
        assert_eq!(std::fs::read_to_string(log).unwrap(), "panic\nstarting\n");
    }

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
