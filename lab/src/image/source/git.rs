//! Runs git in a user's repository, possibly as root.
//!
//! - Nothing is written to the repository, fetched into it, or run from its hooks.
//! - Its filters, such as that of Git LFS, are programs that its owner has named, so they run only as that owner.

use std::{
    ffi::{OsStr, OsString},
    io::Write as _,
    os::unix::{ffi::OsStringExt as _, fs::MetadataExt as _, process::CommandExt as _},
    path::{Path, PathBuf},
    process::Stdio,
};

use super::SourceError;
use crate::{host, state::StateError};

const SETTINGS: [&str; 4] = [
    "safe.directory=*",
    "core.fsmonitor=",
    "core.hooksPath=/dev/null",
    "core.splitIndex=false",
];

#[derive(Clone, Debug)]
pub(super) struct Git {
    folder: PathBuf,
    variables: Vec<(&'static str, OsString)>,
    /// The user and group to run as.
    pub owner: Option<(u32, u32)>,
}

impl Git {
    pub fn at(folder: &Path) -> Self {
        Self {
            folder: folder.to_owned(),
            variables: Vec::new(),
            owner: None,
        }
    }

    /// A repository with another work tree than its own.
    pub fn detached(repository: &Path, work_tree: &Path) -> Self {
        Self::at(work_tree)
            .with("GIT_DIR", repository)
            .with("GIT_WORK_TREE", work_tree)
    }

    pub fn with(mut self, variable: &'static str, value: impl AsRef<OsStr>) -> Self {
        self.variables.push((variable, value.as_ref().to_owned()));
        self
    }

    /// For commands that compare or write the files of a work tree. `owned` belongs to the repository's owner.
    pub fn with_filters(mut self, owned: &Path) -> Result<Self, SourceError> {
        let has_filters = self.line(&["config", "--get-regexp", r"^filter\."]);
        if has_filters.is_some() && rustix::process::geteuid().is_root() {
            let owner = owned.metadata();
            let owner = owner.map_err(StateError::io("cannot read", owned))?;
            self.owner = Some((owner.uid(), owner.gid()));
        }
        Ok(self)
    }

    /// False also for a folder that merely lies in another project's checkout.
    pub fn is_tracked(&self) -> bool {
        self.line(&["ls-files"]).is_some()
    }

    pub fn commit_named(&self, reference: &str) -> Option<String> {
        let commit = format!("{reference}^{{commit}}");
        self.line(&["rev-parse", "--verify", "--end-of-options", &commit])
    }

    /// The first line of the output; `None` if there is none, or git fails.
    pub fn line(&self, arguments: &[&str]) -> Option<String> {
        let output = self.run(arguments, b"").ok()?;
        let text = String::from_utf8_lossy(&output);
        text.lines().next().map(str::to_owned)
    }

    /// The path that `git rev-parse` prints for this option.
    pub fn path(&self, option: &str) -> Result<PathBuf, SourceError> {
        let mut output = self.run(&["rev-parse", option], b"")?;
        output.pop();
        Ok(OsString::from_vec(output).into())
    }

    pub fn run(&self, arguments: &[&str], input: &[u8]) -> Result<Vec<u8>, SourceError> {
        let folder = &self.folder;
        let metadata = folder.metadata();
        let metadata = metadata.map_err(StateError::io("cannot read", folder))?;
        let mut command = host::command("git")?;
        // A hook that calls the harness has set these for its own repository.
        for name in ["GIT_DIR", "GIT_WORK_TREE", "GIT_INDEX_FILE"] {
            command.env_remove(name);
        }
        if let Some((user, group)) = self.owner {
            command.uid(user).gid(group);
        }
        let child = command
            .current_dir(folder)
            // The user's own settings, and list of ignored files.
            .envs(std::env::var_os("HOME").map(|home| ("HOME", home)))
            // Git before 2.38 takes no `safe.directory` from the command line.
            .env("SUDO_UID", metadata.uid().to_string())
            // A partial clone would fetch what it lacks.
            .env("GIT_ALLOW_PROTOCOL", "none")
            // `git status` would refresh the index.
            .env("GIT_OPTIONAL_LOCKS", "0")
            .envs(self.variables.iter().map(|(name, value)| (name, value)))
            .args(SETTINGS.iter().flat_map(|setting| ["-c", setting]))
            .args(arguments)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn();
        let output = child.and_then(|mut child| {
            let stdin = child.stdin.take();
            std::thread::scope(|scope| {
                scope.spawn(|| stdin.map(|mut stdin| stdin.write_all(input)));
                child.wait_with_output()
            })
        });
        let output = output.map_err(StateError::io("cannot run git in", folder))?;
        if !output.status.success() {
            let (line, code) = (host::line("git", arguments), output.status.code());
            let stderr = String::from_utf8_lossy(&output.stderr);
            return Err(host::failed(&line, code, "", &stderr).into());
        }
        Ok(output.stdout)
    }
}
