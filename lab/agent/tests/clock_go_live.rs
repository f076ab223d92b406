//! Shifts the wall clock of a Go program.
#![cfg(target_arch = "x86_64")]
#![expect(clippy::unwrap_used, reason = "a test's helpers may fail the test")]

#[expect(dead_code, reason = "each test program uses what it needs")]
mod clock_printer;
mod leftovers;

use std::{fs, process::Command};

use clock_printer::{ClockPrinter, check_each_shift, rounds};

#[test]
#[ignore = "needs go"]
fn a_program_in_go_feels_it_and_survives_it() {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("main.go"), include_str!("go/clock.go")).unwrap();
    fs::write(folder.path().join("go.mod"), "module printer\n\ngo 1.18\n").unwrap();
    let built = Command::new("go")
        .args(["build", "-o", "printer", "."])
        .current_dir(folder.path())
        .env("GOPROXY", "off")
        .output()
        .expect("Go is installed");
    let errors = String::from_utf8_lossy(&built.stderr);
    assert!(built.status.success(), "{errors}");
    let start = |unique: &str, readers: &str| {
        let mut command = Command::new(folder.path().join("printer"));
        command.arg(readers);
        ClockPrinter::of(command, unique)
    };
    // Each reader keeps a processor busy.
    let readers = std::env::var_os("HARNESS_TEST_FULL").map_or(["1", "2"], |_| ["2", "8"]);
    check_each_shift(&mut start("clock-go", readers[0]));
    rounds(&mut start("clock-go-rounds", readers[1]));
}
