//! Proves that the nodes run the build of a checkout, and records its commit.

use std::{path::Path, time::Duration};

use harness_lab::{Exec, image::source::MANIFEST, patience::scaled};

use super::{ActiveRun, ConductError};

const TIMEOUT: Duration = Duration::from_secs(60);
/// Prints the revision of the manifest `$1`. Then for each file: whether a process has it mapped or as an argument,
/// and if so, whether it is as it was built.
const SCRIPT: &str = r#"[ -f "$1" ] || exit 0
head -n 1 "$1"
used=$({ grep -ho '/.*' /proc/[0-9]*/maps; cat /proc/[0-9]*/cmdline | tr '\0' '\n'; } 2>/dev/null | sort -u)
tail -n +2 "$1" | while read -r kind sum path; do
  if ! printf '%s\n' "$used" | grep -qxF -e "$path" -e "$(readlink -f "$path")"; then echo "unused-$kind $path"
  elif [ "$(sha256sum <"$path")" = "$sum  -" ]; then echo "used $path (sha256 $sum)"
  else echo "replaced $path"; fi
done"#;

/// The remedy for a build whose files are not used. `program` is the one that the system starts.
fn where_to_install(program: Option<&Path>) -> String {
    let place = match program {
        Some(path) if path.is_absolute() => format!("the system starts {}", path.display()),
        Some(name) => format!(
            "the system starts {} from the nodes' PATH, which has /usr/local/bin before /usr/bin",
            name.display()
        ),
        None => "the system starts a program of its own".to_owned(),
    };
    format!("{place}; install yours there, and a library under the soname that this program loads")
}

impl ActiveRun<'_> {
    /// Fails if the build has binaries and no process uses any of its files: the run would test Debian's package.
    pub(super) async fn prove_source(&mut self) -> Result<(), ConductError> {
        if !self.meta.repeat.iter().any(|word| word == "--with-file") {
            return Ok(());
        }
        let program = self.setup.system.capabilities().program;
        let program = program.map(|program| program.program());
        let (mut nodes, mut files, mut unused) = (Vec::new(), Vec::new(), Vec::new());
        for node in &self.setup.nodes {
            let exec = Exec::new(["/bin/sh", "-c", SCRIPT, "sh", &format!("/{MANIFEST}")]);
            let Ok(output) = node.transport.exec(exec.timeout(scaled(TIMEOUT))).await else {
                continue;
            };
            let text = output.stdout_text();
            let mut lines = text.lines();
            let Some(revision) = lines.next() else {
                return Ok(());
            };
            self.meta
                .system_versions
                .insert("source".to_owned(), revision.to_owned());
            for (state, file) in lines.filter_map(|line| line.split_once(' ')) {
                match state {
                    "used" => {
                        nodes.push(node.name.as_str());
                        files.extend(Some(file.to_owned()).filter(|file| !files.contains(file)));
                    }
                    "unused-binary" => unused.push(file.to_owned()),
                    "replaced" => {
                        let problem = format!(
                            "{file} was replaced on {} (remedy: harness lab down, then this command again)",
                            node.name
                        );
                        return Err(ConductError::OtherBuild(problem));
                    }
                    _ => {}
                }
            }
        }
        nodes.dedup();
        // The file with the name of the system's program is the most likely to be in the wrong place.
        let name = program.as_deref().and_then(Path::file_name);
        let namesake = unused
            .iter()
            .find(|file| Path::new(file).file_name() == name);
        let proof = match namesake.or(unused.last()) {
            _ if !nodes.is_empty() => format!("{} on {}", files.join(", "), nodes.join(", ")),
            // After a load, its faults may have ended every process.
            Some(file) if !self.load_forms() => {
                return Err(ConductError::OtherBuild(format!(
                    "no process uses {file} or another of its files: {}",
                    where_to_install(program.as_deref())
                )));
            }
            _ => {
                tracing::warn!("no process was seen to use a file of your build");
                "not proven".to_owned()
            }
        };
        self.meta
            .environment
            .insert("source in use".to_owned(), proof);
        Ok(())
    }
}
