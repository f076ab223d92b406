//! Makes a root file system with debootstrap.
//!
//! Contract:
//! - all packages come in one pass on the controller's own network, so that an image needs
//!   neither a resolver nor certificates nor a proxy of the machine that builds it;
//! - signatures are checked: without Debian's keyring there is no build (debootstrap itself
//!   would go on unsigned);
//! - it runs in a mount and process namespace of its own that dies with us: a killed build
//!   leaves no process and no mount, only a temporary folder.
//!
//! Source: debootstrap(8); the lines that it prints are read for progress.

use std::{
    collections::BTreeSet,
    collections::VecDeque,
    io::{BufRead as _, BufReader, Read},
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    sync::mpsc,
    time::{Duration, Instant},
};

use super::{BuildOptions, BuildPhase, BuildProgress, Contents, ImageError, Suite, keyring};
use crate::{
    host::{self, HostError},
    state,
};

/// Time that a whole build may take.
const BUILD_TIMEOUT: Duration = Duration::from_secs(45 * 60);
/// How many of the last lines are kept for an error.
const KEPT_LINES: usize = 12;
/// Contains one script per suite.
pub(crate) const SCRIPTS: &str = "/usr/share/debootstrap/scripts";
/// Wraps the script of a suite.
const WRAPPER: &str = include_str!("suite.sh");

/// The script for a suite: its own, or that of `sid`, which older releases use for suites they do not know.
pub(crate) fn script(suite: Suite) -> Option<PathBuf> {
    [suite.name(), "sid"]
        .into_iter()
        .map(|name| Path::new(SCRIPTS).join(name))
        .find(|path| path.exists())
}

/// Fills `rootfs`, which must not exist.
pub(super) fn run(
    contents: &Contents,
    options: &BuildOptions,
    rootfs: &Path,
    progress: &mut dyn FnMut(&BuildProgress),
) -> Result<(), ImageError> {
    let suite = contents.recipe.suite();
    let line = format!("debootstrap {suite}");
    let start = |source| HostError::Start {
        command: line.clone(),
        source,
    };
    let wrapper = rootfs.with_file_name("suite.sh");
    state::write_atomic(&wrapper, 0o644, WRAPPER.as_bytes())?;
    let mut command = command(contents, options, rootfs, &wrapper)?;
    let mut child = command.spawn().map_err(start)?;
    let lines = lines(&mut child);
    let mut reader = ProgressParser::default();
    let deadline = Instant::now() + BUILD_TIMEOUT;
    let left = || deadline.saturating_duration_since(Instant::now());
    while let Ok(text) = lines.recv_timeout(left()) {
        if let Some(now) = reader.line(&text) {
            progress(&now);
        }
    }
    match host::wait(&mut child, left()).map_err(start)? {
        None => Err(HostError::TimedOut {
            command: line,
            timeout: BUILD_TIMEOUT,
        }
        .into()),
        Some(Some(0)) => Ok(state::remove_file(&wrapper)?),
        Some(code) => {
            let output = reader.error_output(rootfs);
            let source = host::failed(&line, code, "", &output);
            // A private mirror may be signed by another key, so the keyring is blamed only after a failure.
            Err(match keyring::is_outdated() {
                true => ImageError::OutdatedKeyring { suite, source },
                false => ImageError::Build { suite, source },
            })
        }
    }
}

/// debootstrap in namespaces of its own. `setpriv` ties it to the thread that starts it, which therefore
/// waits for it.
fn command(
    contents: &Contents,
    options: &BuildOptions,
    rootfs: &Path,
    wrapper: &Path,
) -> Result<Command, ImageError> {
    let suite = contents.recipe.suite();
    let keyring = keyring::path().ok_or(ImageError::Keyring)?;
    let debootstrap = host::find("debootstrap").ok_or_else(|| HostError::Missing {
        tool: "debootstrap".into(),
        package: "debootstrap",
    })?;
    let script = script(suite).ok_or(ImageError::Script { suite })?;
    let packages = contents
        .packages()
        .into_iter()
        .chain(super::software::MINIMAL_BASE)
        .collect::<BTreeSet<_>>();
    let packages = Vec::from_iter(packages).join(",");
    let mut command = host::command("setpriv")?;
    command
        .args([
            "--pdeathsig",
            "KILL",
            "unshare",
            "--mount",
            "--pid",
            "--fork",
            "--kill-child",
            "--",
        ])
        .arg(debootstrap)
        .args(["--variant=minbase", "--force-check-gpg"])
        .arg(format!("--keyring={}", keyring.display()))
        .arg(format!("--include={packages}"))
        .arg(suite.name())
        .arg(rootfs)
        // The script is the third operand; an empty mirror before it means debootstrap's own.
        .arg(options.mirror.as_deref().unwrap_or(""))
        .arg(wrapper)
        .env("SUITE_SCRIPT", script)
        .env("WANTED_PACKAGES", packages)
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    Ok(command)
}

/// The lines of both outputs, as they come.
fn lines(child: &mut Child) -> mpsc::Receiver<String> {
    fn forward(pipe: Option<impl Read + Send + 'static>, sender: mpsc::Sender<String>) {
        let Some(pipe) = pipe else { return };
        std::thread::spawn(move || {
            for line in BufReader::new(pipe).lines().map_while(Result::ok) {
                if sender.send(line).is_err() {
                    return;
                }
            }
        });
    }
    let (sender, receiver) = mpsc::channel();
    forward(child.stdout.take(), sender.clone());
    forward(child.stderr.take(), sender);
    receiver
}

/// Turns debootstrap's lines into progress.
#[derive(Default)]
struct ProgressParser {
    /// Packages downloaded and checked, which is how many there are to unpack and configure.
    packages: usize,
    extracted: usize,
    unpacked: usize,
    configured: usize,
    last: VecDeque<String>,
}

impl ProgressParser {
    fn line(&mut self, line: &str) -> Option<BuildProgress> {
        if self.last.len() == KEPT_LINES {
            self.last.pop_front();
        }
        self.last.push_back(line.to_owned());
        let mut words = line.strip_prefix("I: ")?.split_whitespace();
        let (verb, name) = (words.next()?, words.next()?);
        // `Unpacking libacl1:amd64...` is a package, `Unpacking the base system...` is not.
        let single = name.ends_with("...");
        let (phase, counter) = match verb {
            "Retrieving" => (BuildPhase::Download, None),
            "Validating" => (BuildPhase::Download, Some(&mut self.packages)),
            "Extracting" if single => (BuildPhase::Extract, Some(&mut self.extracted)),
            "Unpacking" if single => (BuildPhase::Unpack, Some(&mut self.unpacked)),
            "Configuring" if single => (BuildPhase::Configure, Some(&mut self.configured)),
            _ => return None,
        };
        if let Some(counter) = counter {
            *counter += 1;
        }
        let (done, total) = match phase {
            BuildPhase::Unpack => (self.unpacked, Some(self.packages.max(self.unpacked))),
            BuildPhase::Configure => (self.configured, Some(self.packages.max(self.configured))),
            BuildPhase::Extract => (self.extracted, None),
            _ => (self.packages, None),
        };
        Some(BuildProgress {
            phase,
            done,
            total,
            detail: name.trim_end_matches("...").to_owned(),
        })
    }

    /// Recent errors and warnings (or else the last lines), followed by the end of the log.
    fn error_output(&self, rootfs: &Path) -> String {
        let loud = |line: &&String| line.starts_with("E:") || line.starts_with("W:");
        let mut output: Vec<String> = self.last.iter().filter(loud).cloned().collect();
        if output.is_empty() {
            output = self.last.iter().cloned().collect();
        }
        let log = rootfs.join("debootstrap/debootstrap.log");
        if let Ok(text) = std::fs::read_to_string(log) {
            output.push(host::last_lines(&text));
        }
        output.join("\n")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_index_keeps_what_debootstrap_can_choose() {
        let entries = [
            ("base", "Priority: required\nPre-Depends: libc6 (>= 2.34)"),
            ("libc6", "Priority: optional"),
            ("unrelated", "Depends: libc6, lonely"),
            ("lonely", "Priority: important"),
            ("asked", "Depends: first:any | g++ (>= 4:12), virtual"),
            ("first", "Depends: asked"),
            ("g++", "Recommends: lonely"),
            ("provider", "Provides: other, virtual (= 1)"),
            ("named-in-script", "Priority: optional"),
        ];
        let text = |without: &[&str]| -> String {
            let kept = entries.iter().filter(|(name, _)| !without.contains(name));
            kept.map(|(name, fields)| format!("Package: {name}\n{fields}\n\n"))
                .collect()
        };
        let folder = tempfile::tempdir().unwrap();
        let at = |path: &str| folder.path().join(path);
        let index = at("var/lib/apt/lists/mirror_Packages");
        for (path, text) in [
            (&index, text(&[])),
            (&at("scripts/sid"), "DOWNLOAD_INDICES=true".to_owned()),
            (&at("scripts/debian-common"), "a=named-in-script".to_owned()),
        ] {
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, text).unwrap();
        }
        let status = Command::new("sh")
            .args(["-ec", &format!("{WRAPPER}\n$DOWNLOAD_INDICES")])
            .envs([
                ("TARGET", folder.path()),
                ("DEBOOTSTRAP_DIR", folder.path()),
            ])
            .env("SUITE_SCRIPT", at("scripts/sid"))
            .env("WANTED_PACKAGES", "asked,absent")
            .status();
        assert!(status.unwrap().success());
        let left = std::fs::read_to_string(index).unwrap();
        assert_eq!(left, text(&["unrelated", "lonely"]));
    }

    #[test]
    fn debootstraps_lines_become_progress() {
        let mut reader = ProgressParser::default();
        let table = [
            ("I: Target architecture can be executed", None),
            (
                "I: Retrieving InRelease",
                Some((BuildPhase::Download, 0, None)),
            ),
            (
                "I: Retrieving libacl1 2.3.1-3",
                Some((BuildPhase::Download, 0, None)),
            ),
            (
                "I: Validating libacl1 2.3.1-3",
                Some((BuildPhase::Download, 1, None)),
            ),
            (
                "I: Validating adduser 3.134",
                Some((BuildPhase::Download, 2, None)),
            ),
            (
                "I: Extracting libacl1...",
                Some((BuildPhase::Extract, 1, None)),
            ),
            ("I: Unpacking required packages...", None),
            (
                "I: Unpacking libacl1:amd64...",
                Some((BuildPhase::Unpack, 1, Some(2))),
            ),
            (
                "I: Configuring libacl1:amd64...",
                Some((BuildPhase::Configure, 1, Some(2))),
            ),
            ("I: Unpacking the base system...", None),
            (
                "I: Unpacking adduser...",
                Some((BuildPhase::Unpack, 2, Some(2))),
            ),
            (
                "I: Configuring adduser...",
                Some((BuildPhase::Configure, 2, Some(2))),
            ),
            ("W: something", None),
        ];
        for (line, expected) in table {
            let got = reader
                .line(line)
                .map(|now| (now.phase, now.done, now.total));
            assert_eq!(got, expected, "{line}");
        }
        assert_eq!(
            reader.error_output(Path::new("/nonexistent")),
            "W: something"
        );
    }
}
