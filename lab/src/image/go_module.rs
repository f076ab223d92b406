//! A Go program with another version of a module: a published one, or a checkout.
//!
//! The program's library is the first module that its `go.mod` requires. That file is then written anew without its
//! indirect requirements, so that the chosen version decides them. A checkout of another major version of the library
//! gets the same program with other import paths.

use std::{
    fs,
    path::Path,
    sync::{Mutex, PoisonError},
};

use serde_json::Value;

use super::{
    GoProgram, ImageError, Software, SoftwareCatalog, Suite,
    go::{self, BUILD_FLAGS, CGO_VARIABLES},
    source::{SourceError, go_checkout},
};
use crate::{
    host::HostError,
    state::{self, StateError},
};

/// Among a program's files: the published version of its library.
const VERSION_FILE: &str = "library-version";
/// Where the checkout is, seen from the program, in the container and outside it.
const CHECKOUT: &str = "../src";

/// Stands in for the tests of a package that do not compile with a checkout, whose program can then still be tested.
const STUB_OF_TESTS: &str =
    "#!/bin/sh\\necho these tests do not compile with this checkout; exit 1\\n";

struct Requirement {
    module: &'static str,
    version: &'static str,
    is_direct: bool,
}

fn without_major(module: &str) -> &str {
    let split = module
        .rsplit_once("/v")
        .filter(|(_, major)| major.parse::<u32>().is_ok());
    split.map_or(module, |(stem, _)| stem)
}

/// A path without a suffix such as `/v2` is that of versions 0 and 1.
fn major(module: &str) -> u32 {
    let suffix = module.rsplit_once("/v").map(|(_, major)| major);
    suffix.and_then(|major| major.parse().ok()).unwrap_or(1)
}

/// The source of a Go file with the imports of one module changed to another.
fn with_imports(source: &str, old: &str, new: &str) -> String {
    source
        .replace(&format!("\"{old}/"), &format!("\"{new}/"))
        .replace(&format!("\"{old}\""), &format!("\"{new}\""))
}

fn numbers(version: &str) -> Vec<u32> {
    let parts = version
        .trim_start_matches(char::is_alphabetic)
        .split(['.', '-']);
    parts.map_while(|part| part.parse().ok()).collect()
}

impl Software {
    /// The suite in which its program is built with this Go module. Of two major versions, the first is in use.
    pub fn suite_with(&self, module: &str) -> Option<Suite> {
        let program = self.program.as_ref()?;
        self.packages.iter().map(|(suite, _)| *suite).find(|suite| {
            let mut modules = program.requirements(*suite).map(|required| required.module);
            modules.find(|other| without_major(other) == without_major(module)) == Some(module)
        })
    }

    /// The major version of this module that its program has as its library, in each suite that has one.
    pub fn majors_of_library(&self, module: &str) -> Vec<(Suite, u32)> {
        let in_suite = |(suite, _): &(Suite, _)| {
            let library = self.program.as_ref()?.library(*suite, module)?;
            Some((*suite, major(library)))
        };
        self.packages.iter().filter_map(in_suite).collect()
    }

    /// The suite in which its program has the newest version of this module as its library, and that version, if
    /// the module is newer still.
    pub fn suite_with_older(&self, module: &str) -> Option<(Suite, u32)> {
        let majors = self.majors_of_library(module).into_iter();
        let newest = majors.max_by_key(|(_, major)| *major);
        newest.filter(|(_, own)| *own < major(module))
    }

    /// `NAME@vX.Y.Z`: the program of the first entry of that name and major version, with this version of its library.
    pub(super) fn published(name: &str, catalog: SoftwareCatalog) -> Option<&'static Self> {
        static MADE: Mutex<Vec<&Software>> = Mutex::new(Vec::new());
        let mut made = MADE.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(software) = made.iter().find(|software| software.name == name) {
            return Some(software);
        }
        let (system, version) = name.rsplit_once("@v")?;
        let is_plain = version
            .chars()
            .all(|letter| letter.is_ascii_alphanumeric() || ".-".contains(letter));
        let wanted = Some(numbers(version)).filter(|numbers| is_plain && numbers.len() >= 3)?;
        let mut named = catalog
            .iter()
            .filter(|software| software.name.split("@v").next() == Some(system));
        let (program, packages) = named.find_map(|software| {
            let program = software.program.as_ref()?;
            let packages = software.packages.iter().find(|(suite, _)| {
                program
                    .requirements(*suite)
                    .next()
                    .is_some_and(|library| numbers(library.version).first() == wanted.first())
            });
            Some((program, packages?))
        })?;
        let file = (VERSION_FILE, &*format!("v{version}").leak());
        made.push(Box::leak(Box::new(Self {
            name: name.to_owned().leak(),
            packages: std::slice::from_ref(packages),
            for_own_build: &[],
            program: Some(GoProgram {
                files: [program.files, &[file]].concat().leak(),
                ..*program
            }),
        })));
        made.last().copied()
    }
}

impl GoProgram {
    fn file(&self, name: &str) -> Option<&'static str> {
        self.files
            .iter()
            .find(|(own, _)| *own == name)
            .map(|(_, text)| *text)
    }

    fn requirements(&self, suite: Suite) -> impl Iterator<Item = Requirement> {
        let go_mod = self
            .file(&format!("{suite}/go.mod"))
            .or(self.file("go.mod"));
        go_mod.unwrap_or_default().lines().filter_map(|line| {
            let mut words = line.trim_start_matches("require").split_whitespace();
            let (module, version) = (words.next()?, words.next()?);
            (module.contains('.') && version.starts_with('v')).then(|| Requirement {
                module,
                version,
                is_direct: words.next().is_none(),
            })
        })
    }

    /// The path of its library, if that is some major version of this module.
    fn library(&self, suite: Suite, module: &str) -> Option<&'static str> {
        let library = self.requirements(suite).next()?.module;
        (without_major(library) == without_major(module)).then_some(library)
    }

    /// Makes the program in `folder` import this major version of its library.
    fn import(
        &self,
        folder: &Path,
        suite: Suite,
        library: &str,
        module: &str,
    ) -> Result<(), StateError> {
        for (name, source) in self
            .files_of(suite)
            .filter(|(name, _)| name.ends_with(".go"))
        {
            let changed = with_imports(source, library, module);
            state::write_atomic(&folder.join(name), 0o644, changed.as_bytes())?;
        }
        Ok(())
    }

    /// Writes `go.mod` for the program in `folder` and downloads its modules, which runs none of their code.
    /// Returns the `go` that can build them: the pinned one, unless they need a later one.
    fn resolve(
        &self,
        folder: &Path,
        suite: Suite,
        replaced: Option<&str>,
    ) -> Result<std::path::PathBuf, ImageError> {
        let pinned = go::download_toolchain(self.toolchain)?;
        let json = |arguments: &[&str]| {
            let text = go::run(&pinned, Path::new("/"), &[], arguments);
            text.map(|text| serde_json::from_str::<Value>(&text).unwrap_or_default())
        };
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let (mut needed, mut lines) = (numbers(self.toolchain), String::new());
        let mut published = self.file(VERSION_FILE);
        for Requirement {
            module,
            mut version,
            ..
        } in self
            .requirements(suite)
            .filter(|required| required.is_direct)
        {
            let other_major =
                replaced.filter(|own| *own != module && self.library(suite, own) == Some(module));
            if let Some(own) = other_major {
                published = None;
                self.import(folder, suite, module, own)?;
                // The checkout replaces this version, which need not exist.
                lines += &format!("require {own} v{}.0.0\n", major(own));
                continue;
            }
            if let Some(chosen) = published.take() {
                version = chosen;
                let listed = json(&["list", "-m", "-json", &format!("{module}@{version}")])?;
                // The list leaves out a version of Go that is later than its own.
                let own = json(&["mod", "edit", "-json", &text(&listed["GoMod"])])?;
                needed = needed.max(numbers(&text(&own["Go"])));
            }
            lines += &format!("require {module} {version}\n");
        }
        if let Some(module) = replaced {
            let checkout = folder.join(CHECKOUT);
            let own = json(&[
                "mod",
                "edit",
                "-json",
                &checkout.join("go.mod").to_string_lossy(),
            ])?;
            needed = needed.max(numbers(&text(&own["Go"])));
            lines += &format!("replace {module} => {CHECKOUT}\n");
            // Go follows only those of the main module.
            for replacement in own["Replace"].as_array().into_iter().flatten() {
                let [old, new] = ["Old", "New"].map(|side| {
                    let path = text(&replacement[side]["Path"]);
                    let path = if path.starts_with('.') {
                        format!("{CHECKOUT}/{path}")
                    } else {
                        path
                    };
                    format!("{path:?} {}", text(&replacement[side]["Version"]))
                });
                lines += &format!("replace {old} => {new}\n");
            }
            for excluded in own["Exclude"].as_array().into_iter().flatten() {
                let [path, version] = ["Path", "Version"].map(|key| text(&excluded[key]));
                lines += &format!("exclude {path:?} {version}\n");
            }
            let sums = [folder, &checkout].map(|folder| folder.join("go.sum"));
            let own_sums = sums
                .iter()
                .filter(|file| !file.is_symlink())
                .flat_map(fs::read);
            state::write_atomic(&sums[0], 0o644, &Vec::from_iter(own_sums).concat())?;
        }
        needed.resize(3, 0);
        let version = format!("{}.{}.{}", needed[0], needed[1], needed[2]);
        let go_mod = format!("module {}\ngo {version}\n{lines}", self.name);
        state::write_atomic(&folder.join("go.mod"), 0o644, go_mod.as_bytes())?;
        let go = go::download_toolchain(&format!("go{version}"))?;
        let list = [
            "list",
            "-mod=mod",
            "-buildvcs=false",
            "-deps",
            "-tags",
            self.tags,
        ];
        go::run(&go, folder, &CGO_VARIABLES.map(str::to_owned), &list)?;
        Ok(go)
    }

    /// Builds it into the image at `rootfs`, which must be absolute.
    pub(super) fn install(&self, rootfs: &Path, suite: Suite) -> Result<(), ImageError> {
        let folder = rootfs.join("usr/local/src").join(self.name);
        self.write_source(&folder, suite)?;
        let Some(version) = self.file(VERSION_FILE) else {
            return Ok(self.build(
                &go::download_toolchain(self.toolchain)?,
                &folder,
                rootfs,
                suite,
            )?);
        };
        let built = self
            .resolve(&folder, suite, None)
            .and_then(|go| Ok(self.build(&go, &folder, rootfs, suite)?));
        built.map_err(|error| match error {
            ImageError::Tool(source @ HostError::Failed { .. }) => ImageError::Version {
                program: self.name,
                version,
                source,
            },
            other => other,
        })
    }

    /// Makes `folder` the program with a checkout as this module. Returns the command that builds it in the
    /// container, and the folder that must be `/modules` there.
    pub(super) fn prepare_for_checkout(
        &self,
        folder: &Path,
        suite: Suite,
        module: &str,
    ) -> Result<(String, String), SourceError> {
        let checkout = folder.join(CHECKOUT);
        go_checkout::require_supported_copy(&checkout)?;
        // A base can be from before the module got its present major version.
        let own =
            go_checkout::module_of(&checkout).filter(|own| self.library(suite, own).is_some());
        self.write_source(folder, suite)?;
        let go = self
            .resolve(folder, suite, Some(own.as_deref().unwrap_or(module)))
            .map_err(|error| match error {
                ImageError::Tool(HostError::Failed { detail, .. }) => SourceError::Failed(detail),
                other => other.into(),
            })?;
        let modules = go::run(&go, folder, &[], &["env", "GOMODCACHE"])?
            .trim()
            .to_owned();
        let go_command = |verb: &str, program: &str| {
            format!(
                "GOMODCACHE=/modules GOPROXY=off GOTOOLCHAIN=local GOGC=400 {} /modules/{} {verb} {} {} -tags={} -o {program}",
                CGO_VARIABLES.join(" "),
                go.strip_prefix(&modules).unwrap_or(&go).display(),
                BUILD_FLAGS.join(" "),
                go_checkout::race_flag(),
                self.tags
            )
        };
        let program = format!("/out/usr/local/bin/{}", self.name);
        let mut command = format!("cd /program; {}", go_command("build", &program));
        for package in self.test_packages(suite) {
            let tests = format!("{program}-{package}");
            let build = go_command(&go::BUILD_TESTS.join(" "), &tests);
            command += &format!(
                " && {{ {build} ./{package} || {{ printf '{STUB_OF_TESTS}' >{tests}; chmod +x {tests}; }}; }}"
            );
        }
        Ok((command, modules))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_imports_of_the_library_change_their_major_version() {
        let source = r#"a "x.org/db"; "x.org/db/app"; "x.org/db-tools""#;
        assert_eq!(
            with_imports(source, "x.org/db", "x.org/db/v4"),
            r#"a "x.org/db/v4"; "x.org/db/v4/app"; "x.org/db-tools""#
        );
        let majors = ["x.org/db", "x.org/vault", "x.org/db/v12"].map(major);
        assert_eq!(majors, [1, 1, 12]);
    }
}
