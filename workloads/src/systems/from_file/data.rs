//! The files and data of a node: installing, wiping, saving and restoring them.

use std::path::{Path, PathBuf};

use async_trait::async_trait;
use harness_capabilities::{
    CapabilityError, DataFolder, FixedMembers, Kill, ProcessEvidence, Program, Start, Transfer,
    Wipe,
};
use harness_lab::{Exec, Node, shell::quote};

use super::{FileSystem, process::START, template};
use crate::systems::{
    SystemError,
    save_restore::{self, SaveRestore},
    scripts,
    supervised::kill_other_systems,
};

impl FileSystem {
    /// Shell commands that leave empty data folders. The mount point of `data` stays.
    fn empty_data(&self, node: &Node) -> String {
        let (data, run, base) = (self.path("data"), self.path("run"), self.process.base);
        let mut lines = vec![
            format!("mkdir -p {data} {run}"),
            self.keep_cores(),
            format!("rm -rf {data}/* {data}/.[!.]* {base}/stopping"),
        ];
        if self.has_image() {
            // An entry point may begin as root, and go on as any user.
            lines.extend([format!("chmod 777 {data} {run}"), self.new_root(node)]);
        } else {
            lines.extend(self.link_data_folders(node));
        }
        if let Some(command) = &self.file.wipe {
            let script = self.in_root(template::shell(command, &self.values(node)));
            lines.push(format!("sh -c {} >&2 || exit 1", quote(&script)));
        }
        lines.join("\n")
    }

    /// Shell commands that put the file's `data` into `{data}`, and give the folders to the processes' users.
    fn link_data_folders(&self, node: &Node) -> Vec<String> {
        let data = self.path("data");
        let (mut lines, mut folders) = (Vec::new(), format!("{data} {}", self.path("run")));
        for (index, folder) in self.file.data.iter().enumerate() {
            let (link, real) = (
                quote(folder.trim_end_matches('/')),
                format!("{data}/folder-{}", index + 1),
            );
            lines.push(format!("mkdir -p {real} \"$(dirname {link})\" && rm -rf {link} && ln -s {real} {link} || exit 1"));
            folders += &format!(" {real}");
        }
        let processes = self.processes_on(node);
        let mut users = processes.iter().flat_map(|process| &process.written.user);
        if let Some(owner) = users.next() {
            lines.push(format!("chown {owner}: {folders} || exit 1"));
            lines.extend(
                users
                    .any(|other| other != owner)
                    .then(|| format!("chmod 777 {folders}")),
            );
        }
        lines
    }

    /// The same, and nothing starts afterwards.
    fn empty_node(&self, node: &Node) -> String {
        format!("rm -rf {}\n{}", self.path(START), self.empty_data(node))
    }

    /// Removes all that an earlier run left, and uploads the system's files.
    pub(super) async fn install(&self, node: &Node) -> Result<(), CapabilityError> {
        if let Some((name, _)) = self
            .definition
            .binaries
            .iter()
            .find(|(_, file)| file.bytes.is_none())
        {
            let detail = "it has changed or is gone; put it back, or begin anew";
            return Err(CapabilityError::failed(
                format!("upload {name}"),
                node,
                detail,
            ));
        }
        for other in &self.supervised[1..] {
            other.wipe(node, ":").await?;
        }
        let logs = String::from_iter(
            self.own_logs(node)
                .iter()
                .map(|path| format!("rm -f {}\n", quote(path))),
        );
        self.settings
            .storage
            .wipe(node, &self.process, &logs)
            .await?;
        for (name, bytes) in Vec::from_iter(self.definition.all_files()) {
            let path = Path::new(&self.path("files")).join(name);
            node.transport.write_file(&path, 0o755, bytes).await?;
        }
        let programs = self
            .all_processes()
            .map(|process| process.provide_program());
        let script = format!("{}\n{}", self.empty_data(node), String::from_iter(programs));
        self.process.release(node, &script).await
    }

    /// Fails if the image lacks a program. A system from packages is checked when its versions are read.
    pub(super) async fn require_programs_in_image(&self, node: &Node) -> Result<(), SystemError> {
        for process in self.all_processes().filter(|_| self.has_image()) {
            let link = Exec::new(["test", "-f", &process.program().to_string_lossy()]);
            let found = node
                .transport
                .exec(link)
                .await
                .map_err(CapabilityError::from)?;
            if !found.status.success() {
                return Err(SystemError::NotInstalled {
                    node: node.name.to_string(),
                    program: process.written.program.clone(),
                    remedy: "under program, name one that the image has, by its path or through its PATH".to_owned(),
                });
            }
        }
        Ok(())
    }

    /// A fixed member keeps its start scripts, which have the values that it was started with.
    fn clear_script(&self, node: &Node) -> String {
        let kills = self.processes_on(node).into_iter().rev().map(|process| {
            format!(
                "said=$({})\necho \"$said\"\ncase \"$said\" in alive*) exit 0 ;; esac\n",
                scripts::kill(process.supervised.base)
            )
        });
        let empty = match self.file.join {
            Some(_) => self.empty_node(node),
            None => self.empty_data(node),
        };
        String::from_iter(kills) + &scripts::change_data(self.process.base, &empty)
    }
}

#[async_trait]
impl Wipe for FileSystem {
    async fn wipe(&self, node: &Node) -> Result<ProcessEvidence, CapabilityError> {
        let script = self.clear_script(node);
        let seen = self
            .process
            .end(node, "SIGKILL", script, scripts::KILL_WAIT_S)
            .await?;
        for process in self.processes_on(node) {
            process.require_no_listener(node, "wipe").await?;
        }
        Ok(seen)
    }

    fn wipe_script(&self, node: &Node) -> String {
        // If a process survives, the script keeps the data and fails.
        format!(
            "said=$(\n{}\n) || exit 1\ncase \"$said\" in *alive*) echo \"$said\" >&2; exit 1 ;; esac\n",
            self.clear_script(node)
        )
    }

    fn fixed_members(&self) -> Option<&dyn FixedMembers> {
        self.file.join.is_none().then_some(self)
    }
}

impl DataFolder for FileSystem {
    fn data_folder(&self, _node: &Node) -> PathBuf {
        self.path("data").into()
    }
}

#[async_trait]
impl SaveRestore for FileSystem {
    async fn save(&self, node: &Node, stamp: &str) -> Result<(), CapabilityError> {
        self.kill(node).await?;
        save_restore::save(
            node,
            &self.file.name,
            (&self.path("data"), Some(&self.path(START))),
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
            (&self.path("data"), Some(&self.path(START))),
        );
        self.process
            .release(node, &format!("{}\n{put_back}", self.empty_node(node)))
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
