//! Builds a Go program into an image.
//!
//! The build runs on the controller, which has the network and Go's caches, and links against the image's C
//! libraries. The installed Go only downloads the pinned toolchain: crash points are function names, which
//! depend on the compiler.

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
    time::Duration,
};

use serde::Deserialize;

use super::recipe::Suite;
use crate::{
    host::{self, HostError},
    state::{self, StateError},
};

/// Time for one call of `go`, downloads included.
const GO_TIMEOUT: Duration = Duration::from_secs(30 * 60);
/// Where Go's own installer puts it; `sudo` drops that folder from `PATH`.
const UPSTREAM_GO: &str = "/usr/local/go/bin/go";
pub(super) const BUILD_FLAGS: [&str; 4] = [
    "-mod=readonly",
    "-buildvcs=false",
    "-ldflags=-w",
    "-gcflags=all=-dwarf=false",
];
/// Compiles the tests of a package, and does not run them.
pub(super) const BUILD_TESTS: [&str; 3] = ["test", "-c", "-vet=off"];
pub(super) const CGO_VARIABLES: [&str; 2] = ["CGO_ENABLED=1", "CGO_LDFLAGS_ALLOW=-Wl,-z,now"];

/// A program whose source is embedded in the harness. It is installed in the image's `/usr/local/bin`.
#[derive(Debug)]
pub struct GoProgram {
    pub name: &'static str,
    /// Such as `go1.26.4`.
    pub toolchain: &'static str,
    /// Build tags, separated by commas.
    pub tags: &'static str,
    /// Names and contents, with `go.mod` and `go.sum`. `SUITE/NAME` is the file `NAME` of that suite only. The tests
    /// of a package `FOLDER` are installed too, as the program `NAME-FOLDER`.
    pub files: &'static [(&'static str, &'static str)],
}

#[derive(Deserialize)]
struct DownloadedModule {
    #[serde(rename = "Dir")]
    folder: PathBuf,
}

/// The installed `go`, if the C compiler that it needs is there too.
pub(super) fn installed() -> Result<PathBuf, HostError> {
    let missing = |tool: &str, package| HostError::Missing {
        tool: tool.to_owned(),
        package,
    };
    host::find("gcc").ok_or_else(|| missing("gcc", "gcc"))?;
    let go = host::find("go").or_else(|| host::find(UPSTREAM_GO));
    go.ok_or_else(|| missing("go", "golang-go"))
}

/// Runs `go` in a folder, and returns its stdout.
pub(super) fn run(
    go: &Path,
    folder: &Path,
    variables: &[String],
    arguments: &[&str],
) -> Result<String, HostError> {
    let (go, folder) = (go.to_string_lossy(), folder.to_string_lossy());
    let mut words = vec![
        "-C",
        &folder,
        "-u",
        "GOROOT",
        "GOTOOLCHAIN=local",
        "GOWORK=off",
        // The compiler collects its garbage less often.
        "GOGC=400",
    ];
    words.extend(variables.iter().map(String::as_str));
    words.push(&go);
    words.extend(arguments);
    let ran = host::run_any("env", &words, GO_TIMEOUT)?;
    match ran.code {
        Some(0) => Ok(ran.stdout),
        code => Err(host::failed(
            &host::line("go", arguments),
            code,
            &ran.stdout,
            &ran.stderr,
        )),
    }
}

/// Variables that make cgo use the image's headers, libraries and start files instead of the controller's.
fn cgo_variables(rootfs: &Path) -> [String; 4] {
    let root = rootfs.display();
    let libraries = format!("{root}/usr/lib/{}-linux-gnu", std::env::consts::ARCH);
    [
        CGO_VARIABLES[0].to_owned(),
        format!("CC=gcc '--sysroot={root}' '-B{libraries}' '-L{libraries}'"),
        format!("CGO_LDFLAGS='-Wl,-rpath-link,{libraries}'"),
        CGO_VARIABLES[1].to_owned(),
    ]
}

impl GoProgram {
    /// Everything that decides what is built, for the image's hash.
    pub(super) fn canonical_text(&self) -> String {
        let mut text = format!("go {} {} {}\n", self.name, self.toolchain, self.tags);
        for (name, contents) in self.files {
            text.push_str(&format!("file {name} {}\n{contents}", contents.len()));
        }
        text
    }

    /// The files for this suite, each with its path in the program's folder.
    pub(super) fn files_of(&self, suite: Suite) -> impl Iterator<Item = (&str, &str)> {
        self.files.iter().filter_map(move |(name, contents)| {
            let (only_in, path) = name.split_once('/').unwrap_or((suite.name(), name));
            (only_in == suite.name()).then_some((path, *contents))
        })
    }

    pub(super) fn write_source(&self, folder: &Path, suite: Suite) -> Result<(), StateError> {
        state::make_folder(folder, 0o755)?;
        for (name, contents) in self.files_of(suite) {
            let path = folder.join(name);
            state::make_folder(path.parent().unwrap_or(folder), 0o755)?;
            state::write_atomic(&path, 0o644, contents.as_bytes())?;
        }
        Ok(())
    }

    /// `rootfs` must be absolute.
    pub(super) fn build(
        &self,
        go: &Path,
        source: &Path,
        rootfs: &Path,
        suite: Suite,
    ) -> Result<(), HostError> {
        let output = format!("-o={}/usr/local/bin/{}", rootfs.display(), self.name);
        let tags = format!("-tags={}", self.tags);
        let arguments = [&["build", &tags, &output][..], &BUILD_FLAGS].concat();
        run(go, source, &cgo_variables(rootfs), &arguments)?;
        for package in self.test_packages(suite) {
            let (output, folder) = (format!("{output}-{package}"), format!("./{package}"));
            let arguments = [
                &BUILD_TESTS[..],
                &[&tags, &output],
                &BUILD_FLAGS,
                &[&folder],
            ]
            .concat();
            run(go, source, &cgo_variables(rootfs), &arguments)?;
        }
        Ok(())
    }

    /// The folders that have tests.
    pub(super) fn test_packages(&self, suite: Suite) -> BTreeSet<&str> {
        let tests = self
            .files_of(suite)
            .filter(|(path, _)| path.ends_with("_test.go"));
        tests
            .filter_map(|(path, _)| Some(path.split_once('/')?.0))
            .collect()
    }
}

/// Does what `GOTOOLCHAIN` does from Go 1.21 on, in a way that Debian 12's Go 1.19 can do too.
pub(super) fn download_toolchain(toolchain: &str) -> Result<PathBuf, HostError> {
    let (go, outside_modules) = (installed()?, Path::new("/"));
    let architecture = run(&go, outside_modules, &[], &["env", "GOHOSTARCH"])?;
    let module = format!(
        "golang.org/toolchain@v0.0.1-{toolchain}.linux-{}",
        architecture.trim()
    );
    let answer = run(
        &go,
        outside_modules,
        &[],
        &["mod", "download", "-json", &module],
    )?;
    let DownloadedModule { folder } = serde_json::from_str(&answer)
        .map_err(|error| host::failed("go mod download", Some(0), "", &error.to_string()))?;
    // A module's archive has no file modes.
    let programs = [
        "-R".into(),
        "+x".into(),
        folder.join("bin"),
        folder.join("pkg/tool"),
    ];
    host::run::<PathBuf>("chmod", &programs, host::QUICK_TIMEOUT)?;
    Ok(folder.join("bin/go"))
}
