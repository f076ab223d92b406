//! The versions of a system from a file: that of its container image, or those of the packages that have its programs.

use std::collections::BTreeMap;

use harness_capabilities::CapabilityError;
use harness_lab::{Exec, Node, shell::quote};

use super::{FileSystem, SCRIPT_TIMEOUT, format, image};
use crate::systems::{System as _, SystemError, supervised};

/// Debian's sections for the runtimes of languages. A program from one of them only runs the product.
const SECTIONS_OF_RUNTIMES: [&str; 9] = [
    "cli-mono",
    "interpreters",
    "java",
    "javascript",
    "perl",
    "php",
    "python",
    "ruby",
    "shells",
];

/// The Debian package that has a program.
struct Package {
    name: String,
    version: String,
    section: String,
}

impl Package {
    fn parse(line: &str) -> Option<Self> {
        let mut words = line.split_whitespace().map(str::to_owned);
        Some(Self {
            name: words.next()?,
            version: words.next()?,
            section: words.next().unwrap_or_default(),
        })
    }

    /// Whether the package is the product under another name, as `mariadb-server-core` is for the system `galera`.
    fn stands_for(&self, system: &str) -> bool {
        !self.name.contains(system) && !SECTIONS_OF_RUNTIMES.contains(&&*self.section)
    }
}

impl FileSystem {
    pub(super) async fn installed_versions(
        &self,
        node: &Node,
    ) -> Result<BTreeMap<String, String>, SystemError> {
        if self.has_image() {
            let what = "read the version of its image";
            let text =
                supervised::script(node, what, image::print_version(), SCRIPT_TIMEOUT).await?;
            let names = [self.name(), format::IMAGE].map(str::to_owned);
            let values = text.split(' ').map(str::to_owned);
            return Ok(names.into_iter().zip(values).collect());
        }
        let mut versions = BTreeMap::new();
        for process in self.processes_on(node) {
            let Some(package) = package_of(&process.written.program, node).await? else {
                continue;
            };
            // Reports look for the system's name.
            if process.index == 0 && package.stands_for(self.name()) {
                versions.insert(self.name().to_owned(), package.version.clone());
            }
            versions.insert(package.name, package.version);
        }
        Ok(versions)
    }
}

/// `None` if the program is there, but from no package.
async fn package_of(program: &str, node: &Node) -> Result<Option<Package>, SystemError> {
    let query = format!(
        "path=$(command -v {}) || exit 3\n\
         dpkg -S \"$(readlink -f \"$path\")\" 2>/dev/null | cut -d: -f1 |\n\
         xargs -r dpkg-query -W -f '${{Package}} ${{Version}} ${{Section}}\\n'; true",
        quote(program)
    );
    let output = node.transport.exec(Exec::shell(query)).await;
    let output = output.map_err(CapabilityError::from)?;
    if !output.status.success() {
        return Err(SystemError::NotInstalled {
            node: node.name.to_string(),
            program: program.to_owned(),
            remedy: "name its package under packages, or give your build with --with-file; on machines of your own, install it".to_owned(),
        });
    }
    Ok(output.stdout_text().lines().find_map(Package::parse))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_version_of_a_runtime_is_not_that_of_the_product() {
        for (system, line, expected) in [
            ("galera", "mariadb-server-core 1:11.8.3-0 database", true),
            ("ovsdb", "openvswitch-common 3.5.0-1 net", true),
            ("zk", "openjdk-17-jre-headless 17.0.15+6-1 java", false),
            ("shop", "python3.11-minimal 3.11.2-6 python", false),
        ] {
            let package = Package::parse(line).unwrap();
            assert_eq!(package.stands_for(system), expected, "{line}");
        }
    }
}
