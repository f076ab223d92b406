//! Proves that the nodes run the build of a checkout, and records its commit.

use std::{path::Path, time::Duration};

use harness_lab::{Exec, image::source::MANIFEST, patience::scaled, shell::digest_function};

use super::{ActiveRun, ConductError};

const TIMEOUT: Duration = Duration::from_secs(60);
/// Prints the revision of the manifest `$1`. Then for each file: whether a process has it mapped or as an argument,
/// and if so, whether it is as it was built.
const SCRIPT: &str = r#"[ -f "$1" ] || exit 0
head -n 1 "$1"
used=$({ grep -ho '/.*' /proc/[0-9]*/maps; cat /proc/[0-9]*/cmdline | tr '\0' '\n'; } 2>/dev/null | sort -u)
tail -n +2 "$1" | while read -r kind sum path; do
  if ! printf '%s\n' "$used" | grep -qxF -e "$path" -e "$(readlink -f "$path")"; then echo "unused-$kind $path"
  elif [ "$(digest_of "$path")" = "$sum  -" ]; then echo "used $path (sha256 $sum)"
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

/// The file of a build that has the name of the system's program and another path, if nothing of that name is in use.
fn misplaced<'a>(program: &Path, unused: &'a [String], used: &[String]) -> Option<&'a String> {
    let is_namesake = |file: &&String| Path::new(file).file_name() == program.file_name();
    let is_installed = used.iter().any(|file| is_namesake(&file))
        || unused.iter().any(|file| program == Path::new(file));
    let namesake = unused.iter().find(is_namesake);
    namesake.filter(|_| program.is_absolute() && !is_installed)
}

impl ActiveRun<'_> {
    /// Fails if the build has binaries and no process uses any of its files: the run would test Debian's package.
    pub(super) async fn prove_source(&mut self) -> Result<(), ConductError> {
        if !self.meta.repeat.iter().any(|word| word == "--with-file") {
            return Ok(());
        }
        let program = self.setup.system.capabilities().program;
        let program = program.map(|program| program.program());
        let (mut nodes, mut files) = (Vec::new(), Vec::new());
        let (mut used, mut unused) = (Vec::new(), Vec::new());
        let script = digest_function() + SCRIPT;
        for node in &self.setup.nodes {
            let exec = Exec::new(["/bin/sh", "-c", &script, "sh", &format!("/{MANIFEST}")]);
            let Ok(output) = node.transport.exec(exec.timeout(scaled(TIMEOUT))).await else {
                continue;
            };
            let text = output.stdout_text();
            let mut lines = text.lines();
            let Some(revision) = lines.next() else {
                return Ok(());
            };
            self.meta.set_checkout_revision(revision);
            for (state, file) in lines.filter_map(|line| line.split_once(' ')) {
                match state {
                    "used" => {
                        nodes.push(node.name.as_str());
                        used.extend(file.rsplit_once(" (sha256 ").map(|it| it.0.to_owned()));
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
        // A library of the build may be in use, while its daemon is not.
        let path = program.as_deref();
        if let Some(file) = path.and_then(|path| misplaced(path, &unused, &used)) {
            return Err(ConductError::OtherBuild(format!(
                "no process uses {file}: {}",
                where_to_install(path)
            )));
        }
        let proof = match unused.last() {
            _ if !nodes.is_empty() => format!("{} on {}", files.join(", "), nodes.join(", ")),
            // After a load, its faults may have ended every process.
            Some(file) if !self.load_forms() => {
                return Err(ConductError::OtherBuild(format!(
                    "no process uses {file} or another of its files: {}",
                    where_to_install(path)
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_daemon_in_the_wrong_folder_is_named_with_the_right_one() {
        let program = Path::new("/usr/libexec/incus/incusd");
        let [wrong, right, library] = [
            "/usr/local/bin/incusd",
            "/usr/libexec/incus/incusd",
            "/usr/lib/libraft.so.0",
        ]
        .map(|file| [file.to_owned()]);
        assert_eq!(misplaced(program, &wrong, &library), Some(&wrong[0]));
        assert_eq!(misplaced(program, &wrong, &right), None);
        assert_eq!(misplaced(program, &right, &library), None);
        assert_eq!(misplaced(Path::new("incusd"), &wrong, &library), None);
        assert!(where_to_install(Some(program)).contains(&right[0]));
    }
}
