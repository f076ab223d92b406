//! The two ways to install the program: the Debian package of `lab/package`, and `cargo install`.

use std::{
    path::Path,
    process::{Command, Output},
};

use crate::support::{Folder, expect_code};

const HARNESS: &str = env!("CARGO_BIN_EXE_harness");

fn output(command: &mut Command) -> String {
    let Output {
        status,
        stdout,
        stderr,
    } = command.output().expect("the command starts");
    let errors = String::from_utf8_lossy(&stderr);
    assert!(status.success(), "{command:?}: {status}: {errors}");
    String::from_utf8(stdout).expect("UTF-8")
}

#[test]
fn the_package_has_program_completions_and_manual_pages() {
    let top = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let folder = tempfile::tempdir().expect("a folder");
    let printed = output(
        Command::new(top.join("lab/package"))
            .arg(HARNESS)
            .env("DPKG_DEB_COMPRESSOR_LEVEL", "1")
            .env("HARNESS_PACKAGES", folder.path()),
    );
    let package = printed.lines().last().expect("its path");
    let depends = output(Command::new("dpkg-deb").args(["--field", package, "Depends"]));
    assert!(depends.contains("libssl"), "{depends}");

    let root = folder.path().join("root");
    output(Command::new("dpkg-deb").arg("-x").arg(package).arg(&root));
    let installed = output(Command::new(root.join("usr/bin/harness")).arg("--version"));
    assert_eq!(installed, output(Command::new(HARNESS).arg("--version")));
    let notices = std::fs::read_to_string(root.join("usr/share/doc/harness/copyright"));
    let notices = notices.expect("the notices");
    for part in [
        "libssh2/COPYING",
        "regex-lite",
        "Permission is hereby granted",
    ] {
        assert!(notices.contains(part), "{part}");
    }
    let pages = crate::manual::links::reachable_pages(&root.join("usr/share/doc/harness"));
    assert!(pages.len() > 50, "{pages:?}");
    let manual = root.join("usr/share/man/man1");
    for page in ["harness", "harness-run", "harness-lab-up", "harness-sweep"] {
        let text = output(Command::new("zcat").arg(manual.join(format!("{page}.1.gz"))));
        assert!(text.contains(".SH OPTIONS"), "{page}: {text}");
    }
    for completions in [
        "bash-completion/completions/harness",
        "zsh/vendor-completions/_harness",
        "fish/vendor_completions.d/harness.fish",
    ] {
        let script = std::fs::read_to_string(root.join("usr/share").join(completions));
        assert!(
            script.expect(completions).contains("nemesis"),
            "{completions}"
        );
    }
}

/// The tests download more crates than a release build does, so a machine that ran them hides a lack.
#[test]
#[ignore = "needs --full, the network"]
fn the_notices_need_no_earlier_download() {
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../lab/notices");
    let empty = Folder::new();
    let mut cold = Command::new(&script);
    cold.env("CARGO_HOME", empty.path()).env_remove("SUDO_USER");
    assert_eq!(output(&mut cold), output(&mut Command::new(&script)));
}

/// The installed binary must not need the source tree.
#[test]
#[ignore = "needs --full, the network"]
fn what_cargo_installs_works_in_any_folder() {
    let top = std::fs::canonicalize(concat!(env!("CARGO_MANIFEST_DIR"), "/../.."));
    let (root, nowhere) = (Folder::new(), Folder::new());
    // Only rustup's proxy keeps one toolchain for all crates, some of which name another.
    let installed = Command::new("cargo")
        .args(["install", "--locked", "--debug", "harness", "--git"])
        .arg(format!("file://{}", top.expect("the project").display()))
        .arg("--root")
        .arg(root.path())
        .env_remove("CARGO_TARGET_DIR")
        .output()
        .expect("cargo starts");
    expect_code(&installed, 0);
    let results = Folder::new();
    let run = Command::new(root.path().join("bin/harness"))
        .args([
            "run",
            "--nemesis",
            "partition",
            "--time-limit",
            "20",
            "--seed=1",
        ])
        .arg("--results")
        .arg(results.path())
        .current_dir(nowhere.path())
        .output()
        .expect("the installed binary starts");
    expect_code(&run, 0);
    assert!(results.latest().join("report.html").exists());
}
