//! The code that a member runs, which is the evidence of an upgrade.
//!
//! It is the content of the programs and libraries that the member's processes have mapped, and of the scripts and
//! archives on their command lines. Only files that both sides have are compared, since a library may be loaded late.

use std::{collections::BTreeMap, path::Path, time::Duration};

use harness_capabilities::CapabilityError;
use harness_lab::{Exec, Node, patience::scaled, shell::quote};

const READ_LIMIT: Duration = Duration::from_secs(20);
/// Stands for the program of the first process, whose name may have its version in it.
const PROGRAM: &str = "the program";

/// Prints the files of the process `$pid` and of its descendants.
const OF_PROCESS: &str = r#"files() (
  sed -n 's|^[^ ]* ..x. [^/]*/|/|p' /proc/$1/maps
  cd /proc/$1/cwd && tr '\0:' '\n\n' </proc/$1/cmdline | grep -E '\.(jar|js|pl|py|rb|sh)$' | xargs -rd '\n' realpath -se --
  script=$(tr '\0' '\n' </proc/$1/cmdline | sed -n 2p)
  [ -x "$script" ] && realpath -s -- "$script"
  for child in $(grep -l "^PPid:.$1\$" /proc/[0-9]*/status | cut -d/ -f3); do files $child; done
)
[ /proc/$pid/exe -ef /bin/sh ] || echo /proc/$pid/exe
files $pid"#;
/// Prints the file of `$program` and its libraries.
const OF_PROGRAM: &str =
    r#"path=$(command -v "$program") && realpath "$path" && ldd "$path" | grep -o '/[^ ]*'"#;

/// Checksums by file name. That of a library is without its version.
#[derive(Debug, Default)]
pub(crate) struct Code {
    sums: BTreeMap<String, String>,
    is_of_process: bool,
}

impl Code {
    /// Reads the code of a process. Without one, reads what `program` would load.
    pub async fn read(
        node: &Node,
        pid: Option<u32>,
        program: &Path,
    ) -> Result<Self, CapabilityError> {
        let exec = Exec::shell(Self::script(pid, program)).timeout(scaled(READ_LIMIT));
        let output = node.transport.exec(exec).await?;
        Ok(Self::parse(&output.stdout_text(), pid))
    }

    fn script(pid: Option<u32>, program: &Path) -> String {
        let list = match pid {
            Some(pid) => format!("pid={pid}\n{OF_PROCESS}"),
            None => format!(
                "program={}\n{OF_PROGRAM}",
                quote(&program.to_string_lossy())
            ),
        };
        format!(
            r#"{{ {list}; }} | sort -u | while read -r file; do [ ! -f "$file" ] || cksum "$file"; done"#
        )
    }

    fn parse(printed: &str, pid: Option<u32>) -> Self {
        let sums = BTreeMap::from_iter(printed.lines().filter_map(|line| {
            let (sum, path) = line.split_once(" /")?;
            let name = path.rsplit('/').next()?.split(".so").next()?;
            let name = if name == "exe" { PROGRAM } else { name };
            Some((name.to_owned(), sum.to_owned()))
        }));
        Self {
            is_of_process: pid.is_some() && !sums.is_empty(),
            sums,
        }
    }

    fn changed_since(&self, old: &Self) -> Vec<String> {
        let differs = |name: &&String| {
            old.sums
                .get(*name)
                .is_some_and(|sum| *sum != self.sums[*name])
        };
        self.sums.keys().filter(differs).cloned().collect()
    }
}

/// The code that a node had before a release was installed on it.
pub(crate) struct Replaced {
    pub node: String,
    pub release: String,
    pub code: Code,
}

/// For each release of a node that now runs `now`, the files that it changed. `all` is in the order of time.
pub(crate) fn changes(all: &[Replaced], node: &str, now: &Code) -> BTreeMap<String, Vec<String>> {
    let (mut changes, mut after) = (BTreeMap::new(), now);
    for own in all.iter().rev().filter(|replaced| replaced.node == node) {
        // If the node had no process then, another node's shows more than its files do.
        let mut alike = [own].into_iter().chain(all);
        let running = alike.find(|other| other.release == own.release && other.code.is_of_process);
        let before = &running.unwrap_or(own).code;
        // A repeated installation changes nothing more.
        let files: &mut Vec<String> = changes.entry(own.release.clone()).or_default();
        files.extend(after.changed_since(before));
        after = before;
    }
    changes
}

#[cfg(test)]
mod tests {
    use std::{
        fs,
        io::Read,
        process::{Command, Stdio},
    };

    use super::*;

    /// The code of a script that a wrapper starts with a file of data.
    fn code_of(script: &str, data: &str) -> Code {
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join("server.sh"), script).unwrap();
        fs::write(folder.path().join("data"), data).unwrap();
        let mut command = Command::new("sh");
        command
            .args(["-c", "sh server.sh data; true"])
            .current_dir(&folder);
        let mut child = command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        child.stdout.take().unwrap().read_exact(&mut [0]).unwrap();
        let pid = Some(child.id());
        let read = Command::new("sh")
            .args(["-c", &Code::script(pid, Path::new(""))])
            .output();
        child.wait().unwrap();
        Code::parse(&String::from_utf8_lossy(&read.unwrap().stdout), pid)
    }

    #[test]
    fn only_a_release_that_changes_the_running_code_has_evidence() {
        let (old, new) = ("echo; read old", "echo; read new");
        let replaced = |node: &str, release: &str, code| Replaced {
            node: node.to_owned(),
            release: release.to_owned(),
            code,
        };
        let all = [
            replaced("n1", "same", code_of(old, "1")),
            replaced("n2", "same", Code::default()),
            replaced("n2", "other", Code::default()),
            replaced("n1", "other", code_of(old, "2")),
        ];
        for node in ["n1", "n2"] {
            let changes = changes(&all, node, &code_of(new, "3"));
            assert!(changes["same"].is_empty(), "{changes:?}");
            assert_eq!(changes["other"], ["server.sh"]);
        }
    }
}
