//! Shifts the wall clock of real processes. No other clock may change, and healing must restore the vDSO
//! byte for byte. These processes read the clock through libc; `clock_go_live` covers Go.
#![cfg(target_arch = "x86_64")]
#![expect(clippy::unwrap_used, reason = "a test's helpers may fail the test")]

mod clock_printer;
mod leftovers;

use std::{
    fs, os::unix::process::CommandExt, path::Path, process::Command, thread, time::Duration,
};

use clock_printer::{AGENT, ClockPrinter, PRINTER, agent, check_each_shift, print_clocks, rounds};

/// A user without rights.
const NOBODY: u32 = 65_534;

#[test]
fn a_process_tells_the_right_time() {
    if let Ok(threads) = std::env::var(PRINTER) {
        print_clocks(threads.parse().unwrap());
    }
    let mut printer = ClockPrinter::new("clock-right", 0);
    printer.assert_off(0);
    assert_eq!(printer.observe(), "unseen nothing was rewritten");
    assert_eq!(printer.restore(), "no clock was shifted");
}

#[test]
fn each_shift_affects_only_its_process() {
    let mut other = ClockPrinter::new("clock-other", 0);
    let mut printer = ClockPrinter::new("clock-each", 2);
    printer.shift(&["jump", "60000000000"]);
    other.assert_off(0);
    printer.restore();
    check_each_shift(&mut printer);
}

/// Busy readers are almost always inside the vDSO while it is rewritten.
#[test]
fn threads_that_read_the_clock_all_the_time_survive_many_rounds() {
    rounds(&mut ClockPrinter::new("clock-rounds", 8));
}

#[test]
fn a_stopped_process_stays_stopped() {
    let mut printer = ClockPrinter::new("clock-stopped", 0);
    let pid = rustix::process::Pid::from_child(&printer.child);
    rustix::process::kill_process(pid, rustix::process::Signal::STOP).unwrap();
    while printer.state() != 'T' {
        thread::sleep(Duration::from_millis(1));
    }
    printer.shift(&["jump", "60000000000"]);
    thread::sleep(Duration::from_millis(50));
    assert_eq!(printer.state(), 'T');
    rustix::process::kill_process(pid, rustix::process::Signal::CONT).unwrap();
    printer.assert_off(60_000);
    printer.restore();
    printer.assert_off(0);
}

#[test]
fn an_exited_or_replaced_process_is_not_restored() {
    let mut printer = ClockPrinter::new("clock-gone", 0);
    printer.shift(&["jump", "60000000000"]);
    let notes = fs::read_to_string(printer.notes()).unwrap();
    printer.child.kill().unwrap();
    printer.child.wait().unwrap();
    assert!(printer.observe().contains("has ended"));
    assert!(printer.restore().contains("is gone, and its clock with it"));

    // Simulates a reused pid. Start times have a resolution of 10 ms, so wait to make them differ.
    thread::sleep(Duration::from_millis(20));
    let other = ClockPrinter::new("clock-another", 0);
    let pid = |printer: &ClockPrinter| format!("\"pid\":{},", printer.child.id());
    let changed = notes.replace(&pid(&printer), &pid(&other));
    assert_ne!(changed, notes);
    fs::write(other.notes(), changed).unwrap();
    let own = other.vdso();
    let text = other.restore();
    assert!(text.contains("is gone, and its clock with it"), "{text}");
    assert_eq!(other.vdso(), own);
}

#[test]
fn foreign_code_is_neither_run_nor_overwritten() {
    let printer = ClockPrinter::new("clock-strange", 0);
    printer.shift(&["jump", "60000000000"]);
    let notes = fs::read_to_string(printer.notes()).unwrap();
    let strange = notes.replace("60000000000", "50000000000");
    assert_ne!(strange, notes);
    fs::write(printer.notes(), strange).unwrap();
    let (done, text) = agent(&["clock-look", printer.notes().to_str().unwrap()]);
    assert!(!done && text.contains("notes"), "{text}");
    fs::write(printer.notes(), notes).unwrap();
    let again = agent(&[
        "clock-shift",
        &printer.child.id().to_string(),
        printer.folder.path().join("more").to_str().unwrap(),
        "jump",
        "1000000",
    ]);
    assert!(!again.0 && again.1.contains("shifted already"), "{again:?}");
    assert!(printer.restore().contains("byte by byte"));
}

#[test]
fn it_is_tried_on_a_child_and_refused_where_it_is_not_allowed() {
    assert_eq!(agent(&["clock-check"]), (true, String::new()));
    let printer = ClockPrinter::new("clock-check", 0);
    let pid = printer.child.id().to_string();
    assert_eq!(agent(&["clock-check", &pid]), (true, String::new()));
    if !rustix::process::geteuid().is_root() {
        return;
    }
    // Other users may not be able to reach the build folder.
    let program = printer.folder.path().join("agent");
    let copied = Command::new("cp")
        .args([Path::new(AGENT), &program])
        .status();
    assert!(copied.unwrap().success());
    for path in [printer.folder.path(), &program] {
        let mode = std::os::unix::fs::PermissionsExt::from_mode(0o755);
        fs::set_permissions(path, mode).unwrap();
    }
    let mut command = Command::new(program);
    command.args(["clock-check", &pid]).uid(NOBODY).gid(NOBODY);
    let output = command.output().unwrap();
    assert_eq!(output.status.code(), Some(1));
    let text = String::from_utf8_lossy(&output.stderr).into_owned();
    let expected = format!("the memory of process {pid} cannot be written");
    assert!(text.contains(&expected), "{text}");
}

#[test]
fn commands_that_make_no_sense_are_refused() {
    for arguments in [
        &["clock-shift"][..],
        &["clock-shift", "x", "/nowhere", "jump", "1"],
        &["clock-shift", "1", "/nowhere", "back", "1"],
        &["clock-shift", "1", "/nowhere", "strobe", "1"],
        &["clock-look"],
    ] {
        let (done, text) = agent(arguments);
        assert!(
            !done && text.contains("invalid arguments for a clock command"),
            "{text}"
        );
    }
}
