//! Becoming root and finding Rust, in the binary and in the scripts of `lab/`. sudo, cargo and the package
//! database are stand-ins that log their calls.

use std::{
    fs,
    io::Write as _,
    os::unix::fs::PermissionsExt as _,
    path::{Path, PathBuf},
    process::{Command, Output, Stdio},
};

use super::BINARY;
use crate::support::{Folder, expect_code, stderr, stdout};

/// Asks for the password `secret` once, and then logs its command instead of running it.
const SUDO: &str = r#"
[ "$1" != -n ] || [ -e "$SITE/ticket" ] || exit 1
if [ ! -e "$SITE/ticket" ]; then
  printf '%s' "$2" >/dev/tty; read -r password </dev/tty
  [ "$password" = secret ] || exit 1
  : >"$SITE/ticket"
fi
echo "sudo $*" >>"$SITE/log"
case "$*" in *apt-get*install*) rm "$SITE/missing" ;; esac"#;

/// Reports a version, or "builds" a harness that logs its arguments.
fn cargo(version: &str) -> String {
    format!(
        r#"[ "$1" != --version ] || exec echo 'cargo {version} (0 2025-01-01)'
echo "cargo {version} $1 as $(id -un)" >>"$SITE/log"
case "$*" in *--quiet*) ;; *) echo Compiling >&2 ;; esac
mkdir -p target/debug
printf '#!/bin/sh\necho "harness $*" >>"$SITE/log"\n' >target/debug/harness
chmod +x target/debug/harness"#
    )
}

/// A copy of the scripts, with a home folder and a `PATH` of its own.
struct Site(Folder);

impl Site {
    fn new() -> Self {
        let site = Self(Folder::new());
        let project = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
        fs::create_dir(site.at("lab")).expect("a folder");
        for file in [
            "Cargo.toml",
            "lab/common.sh",
            "lab/demo",
            "lab/install",
            "lab/test",
        ] {
            fs::copy(project.join(file), site.at(file)).expect("a script");
        }
        fs::write(site.at("log"), "").expect("the log");
        for (path, mode) in [("", 0o777), ("log", 0o666)] {
            fs::set_permissions(site.at(path), fs::Permissions::from_mode(mode)).expect("chmod");
        }
        site.program("bin/sudo", SUDO);
        site.program("bin/apt-get", "exit 1");
        site.program("bin/dpkg-query", r#"[ -e "$SITE/missing" ] || echo ii"#);
        site.program("bin/cargo", &cargo("1.75.0"));
        site
    }

    fn at(&self, path: &str) -> PathBuf {
        self.0.path().join(path)
    }

    /// Written by a child: a file that this process had open may be busy when it is executed.
    fn program(&self, path: &str, script: &str) {
        let write =
            r#"mkdir -p "${1%/*}" && printf '#!/bin/sh\n%s\n' "$2" >"$1" && chmod 755 "$1""#;
        let mut shell = Command::new("sh");
        shell
            .args(["-c", write, "sh"])
            .arg(self.at(path))
            .arg(script);
        assert!(shell.status().expect("sh").success());
    }

    fn log(&self) -> String {
        fs::read_to_string(self.at("log")).expect("the log")
    }

    fn command(&self, program: &str) -> Command {
        let mut command = Command::new(program);
        command
            .current_dir(self.at(""))
            .env_clear()
            .env(
                "PATH",
                format!("{}:/usr/bin:/bin", self.at("bin").display()),
            )
            .env("HOME", self.at("home"))
            .env("SITE", self.0.path())
            .env("BINARY", BINARY)
            .env("HARNESS_STATE", self.at("state"));
        command
    }

    /// Runs a command line as an ordinary user. With `typed`, it has a terminal on which that is typed.
    fn run(&self, line: &str, typed: Option<&str>) -> Output {
        // The capability reaches a binary below root's home folder.
        let user = match rustix::process::geteuid().is_root() {
            true => {
                "setpriv --reuid 65534 --inh-caps +dac_override --ambient-caps +dac_override env"
            }
            false => "env",
        };
        let line = format!("{user} {line}");
        let Some(typed) = typed else {
            return self.command("sh").args(["-c", &line]).output().expect("sh");
        };
        let mut terminal = self.command("script");
        terminal.args(["-qec", &line, "/dev/null"]);
        let terminal = terminal.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut child = terminal.spawn().expect("script");
        let mut keyboard = child.stdin.take().expect("a pipe");
        writeln!(keyboard, "{typed}").expect("typing");
        child.wait_with_output().expect("script ends")
    }
}

#[test]
fn the_binary_lets_sudo_ask_only_on_a_terminal() {
    let site = Site::new();
    let line = "\"$BINARY\" lab down";
    let unattended = site.run(line, None);
    expect_code(&unattended, 254);
    assert!(
        stderr(&unattended).contains("no terminal"),
        "{unattended:?}"
    );
    // sudo's own exit code, 1, would mean "invalid".
    expect_code(&site.run(line, Some("wrong")), 254);
    assert_eq!(site.log(), "");
    let asked = site.run(line, Some("secret"));
    expect_code(&asked, 0);
    assert!(stdout(&asked).contains("needs root; password"), "{asked:?}");
    let log = site.log();
    assert!(log.contains("env HARNESS_ELEVATED=1 "), "{log}");
    assert!(log.ends_with(&format!("{BINARY} lab down\n")), "{log}");
}

#[test]
fn doctor_fails_for_a_sudo_with_a_password_only_without_a_terminal() {
    let site = Site::new();
    for (typed, expected) in [(None, "fail  root "), (Some(""), "warn  root ")] {
        let printed = stdout(&site.run("\"$BINARY\" doctor", typed));
        assert!(printed.contains(expected), "{printed}");
    }
}

#[test]
fn the_scripts_let_sudo_ask_only_on_a_terminal() {
    for (script, as_root) in [
        ("lab/install", "apt-get -qq"),
        ("lab/test", " ./lab/test\n"),
    ] {
        let site = Site::new();
        site.program("bin/cargo", &cargo("1.100.0"));
        fs::write(site.at("missing"), "").expect("a file");
        let unattended = site.run(script, None);
        expect_code(&unattended, 255);
        assert!(
            stderr(&unattended).contains("on a terminal"),
            "{unattended:?}"
        );
        expect_code(&site.run(script, Some("wrong")), 255);
        expect_code(&site.run(script, Some("secret")), 0);
        assert!(site.log().contains(as_root), "{}", site.log());
    }
}

#[test]
fn the_demo_refuses_an_old_cargo_and_finds_that_of_rustup() {
    let site = Site::new();
    let refused = site.run("lab/demo", None);
    expect_code(&refused, 255);
    for part in [
        env!("CARGO_PKG_RUST_VERSION"),
        "cargo 1.75.0",
        "rustup default stable",
    ] {
        assert!(stderr(&refused).contains(part), "{refused:?}");
    }
    site.program("home/.cargo/bin/cargo", &cargo("1.100.0"));
    let demo = match rustix::process::geteuid().is_root() {
        // As under sudo: the home folder is root's, and only the user database names the caller's.
        true => {
            site.program(
                "bin/getent",
                r#"echo "nobody:x:65534:65534::$SITE/home:/bin/sh""#,
            );
            let mut demo = site.command("bash");
            demo.arg("lab/demo")
                .env("HOME", site.at("root"))
                .env("SUDO_USER", "nobody");
            demo.output().expect("bash")
        }
        false => site.run("lab/demo", None),
    };
    expect_code(&demo, 0);
    assert!(stderr(&demo).contains("Compiling"), "{demo:?}");
    let log = site.log();
    assert!(log.starts_with("cargo 1.100.0 build as "), "{log}");
    assert!(!log.contains("as root"), "{log}");
    assert!(log.ends_with("harness run --nemesis partition\n"), "{log}");
    assert!(site.at("target/release/harness").is_file());
}
