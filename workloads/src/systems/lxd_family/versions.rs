//! The version of the product on a node, and its generation.

use std::collections::BTreeMap;

use harness_capabilities::CapabilityError;
use harness_lab::{ExitStatus, Node, doctor::VersionCheck};

use super::{Cluster, Flavor};
use crate::systems::{SystemError, packages};

/// The exit code of the script if a program is missing.
const NOT_FOUND: i32 = 3;

/// The generation of a version such as `5.21.3 LTS` or `6.0.4-2`; `None` if it is no version or too old.
fn generation<F: Flavor>(version: &str) -> Option<&'static str> {
    let mut numbers = version.split(|c: char| !c.is_ascii_digit()).map(str::parse);
    let release = (numbers.next()?.ok()?, numbers.next()?.ok()?);
    let mut newest_first = F::GENERATIONS.iter().rev();
    let found = newest_first.find(|generation| generation.since <= release);
    found.map(|generation| generation.description)
}

/// Adds the program's version to those of the installed packages. Packages of another release are not what
/// runs: a snap or the user's own build does.
fn with_program<F: Flavor>(
    mut versions: BTreeMap<String, String>,
    program: &str,
) -> BTreeMap<String, String> {
    let release = program.split_whitespace().next().unwrap_or(program);
    let is_that_release = |package: &String| {
        let rest = package.strip_prefix(release);
        rest.is_some_and(|rest| rest.starts_with(['-', '+', '~']))
    };
    let packaged = versions
        .remove(F::PROGRAM_PACKAGES[0])
        .filter(is_that_release);
    if packaged.is_none() {
        versions.retain(|package, _| !F::PROGRAM_PACKAGES.contains(&package.as_str()));
    }
    let version = packaged.unwrap_or_else(|| program.to_owned());
    versions.insert(F::NAME.to_owned(), version);
    versions
}

impl<F: Flavor> Cluster<F> {
    pub(super) fn version_check(&self) -> VersionCheck {
        VersionCheck {
            command: format!("{} --version", self.options.daemon_in_shell()),
            generation: generation::<F>,
        }
    }

    pub(super) async fn installed_versions(
        &self,
        node: &Node,
    ) -> Result<BTreeMap<String, String>, SystemError> {
        let script = format!(
            "command -v \"$1\" >/dev/null && command -v \"$2\" >/dev/null || exit {NOT_FOUND}\n\
             \"$1\" --version || exit 1\n\
             dpkg-query -W -f '${{Package}} ${{Version}}\\n' {} 2>/dev/null || true",
            [F::PROGRAM_PACKAGES, F::LIBRARY_PACKAGES]
                .concat()
                .join(" ")
        );
        let (daemon, client) = (&self.options.daemon, &self.options.client);
        let exec = self.command(["/bin/sh", "-c", &script, "sh", daemon, client]);
        let output = node.transport.exec(exec).await;
        let output = output.map_err(CapabilityError::from)?;
        let (name, flag) = (F::NAME, F::OPTIONS_FLAG);
        let not_installed = |program, remedy| SystemError::NotInstalled {
            node: node.name.to_string(),
            program,
            remedy,
        };
        match output.status {
            ExitStatus::Code(0) => {
                let text = output.stdout_text();
                let (program, installed) = text.split_once('\n').unwrap_or((&text, ""));
                Ok(with_program::<F>(packages(installed), program.trim()))
            }
            ExitStatus::Code(NOT_FOUND) => Err(not_installed(
                format!("{daemon} and {client}"),
                format!(
                    "{} there, or name the programs with --{flag}; harness doctor --lab lab.yaml --system {name} lists what each machine lacks",
                    F::INSTALL
                ),
            )),
            _ => Err(not_installed(
                format!("{daemon} that runs ({})", output.stderr_text().trim()),
                format!(
                    "build it for the node's suite, add its libraries, or set LD_LIBRARY_PATH under `environment` in --{flag}"
                ),
            )),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::systems::{incus::IncusFlavor, lxd::LxdFlavor};

    #[test]
    fn versions_have_their_generations() {
        let first_word = |found: Option<&'static str>| found?.split([' ', ':']).next();
        for (version, since) in [
            ("5.0.2+git20231211.1364ae4-9+deb13u7", Some("4.0")),
            ("5.20", Some("4.0")),
            ("5.21.3 LTS", Some("5.21")),
            ("6.6", Some("5.21")),
            ("6.7", Some("6.7")),
            ("6.10", Some("6.8")),
            ("3.0.3", None),
            ("git-1f2e", None),
            ("", None),
        ] {
            assert_eq!(
                first_word(generation::<LxdFlavor>(version)),
                since,
                "{version}"
            );
        }
        assert_ne!(
            generation::<IncusFlavor>("6.0.4-2"),
            generation::<IncusFlavor>("7.0.2-1")
        );
    }

    #[test]
    fn packages_of_another_release_are_not_recorded() {
        let installed = || packages("lxd 5.0.2-5\nlxd-client 5.0.2-5\nlibraft2 0.15.0-1");
        assert_eq!(with_program::<LxdFlavor>(installed(), "5.0.2"), installed());
        for own in ["6.9", "5.0", "5.21.3 LTS"] {
            let expected = packages(&format!("lxd {own}\nlibraft2 0.15.0-1"));
            assert_eq!(with_program::<LxdFlavor>(installed(), own), expected);
        }
    }
}
