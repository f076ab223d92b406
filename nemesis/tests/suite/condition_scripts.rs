//! Runs the scripts of file and clock faults in a real shell, on the test's own files and processes.
//! Nothing outside a temporary folder changes, because `date` is a stub with its own clock.

use std::{
    fs,
    os::unix::fs::PermissionsExt as _,
    path::{Path, PathBuf},
    process::Command,
};

use harness_nemesis::{
    fault::{
        Fault,
        script::{
            DATA_LEFT, NOTES, ScriptEnv, ScriptObservation, Scripts, heal_leftovers, leftovers,
            parse_observation,
        },
    },
    faults,
};

/// A stub `date`: the real clock plus an offset in milliseconds, which an active time service resets. The file of the
/// offset is replaced as a whole, because a strobe sets it while other scripts read it.
const DATE: &str = r#"#!/bin/sh
grep -qE "^(chrony|systemd-timesyncd)$" "ACTIVE" 2>/dev/null && rm -f "OFFSET"
far=$(cat "OFFSET" 2>/dev/null || echo 0)
now=$(($(/bin/date +%s%N) / 1000000))
case "$*" in
  *-s*) for word; do :; done; word=${word#@}; s=${word%.*}; ms=${word#*.}
    echo $((s * 1000 + 1$ms - 1000 - now)) >"OFFSET.$$"; mv "OFFSET.$$" "OFFSET" ;;
  *) echo "$((now + far))000000" ;;
esac
"#;

/// A stub `systemctl`. A file lists the active units; starts fail while `ACTIVE.broken` exists.
const SYSTEMCTL: &str = r#"#!/bin/sh
for unit; do :; done
case "$1" in
  is-active) grep -qx "$unit" "ACTIVE" ;;
  stop) grep -vx "$unit" "ACTIVE" >"ACTIVE.new"; mv "ACTIVE.new" "ACTIVE"; echo "stop $unit" >>"ACTIVE.log" ;;
  start) echo "start $unit" >>"ACTIVE.log"; [ ! -e "ACTIVE.broken" ] || exit 1
    grep -qx "$unit" "ACTIVE" || echo "$unit" >>"ACTIVE" ;;
  *) exit 2 ;;
esac
"#;

struct ScriptSandbox {
    folder: tempfile::TempDir,
    scripts: Scripts,
}

impl ScriptSandbox {
    fn new(fault: &Fault, options: &[&str]) -> Self {
        let folder = tempfile::tempdir().expect("a temporary folder");
        let data = folder.path().join("data/member");
        fs::create_dir_all(&data).expect("a folder");
        fs::create_dir_all(folder.path().join("bin")).expect("a folder");
        let parsed = fault.parse_options(options).expect("options");
        let env = ScriptEnv {
            data_folder: Some(folder.path().join("data")),
            ..ScriptEnv::default()
        };
        let scripts = fault.scripted().expect("scripts").scripts(&parsed, 1, &env);
        Self { folder, scripts }
    }

    fn file(&self) -> PathBuf {
        self.folder.path().join("data/member/segment")
    }

    /// Returns whether the script succeeded, and its output.
    fn run(&self, script: &str) -> (bool, String) {
        let (code, text) = self.run_to(script);
        (code == Some(0), text)
    }

    /// Returns the script's exit code and output.
    fn run_to(&self, script: &str) -> (Option<i32>, String) {
        let notes = self.folder.path().join("notes");
        let script = script.replace(NOTES, &notes.display().to_string());
        let path = format!("{}:/usr/bin:/bin", self.folder.path().join("bin").display());
        let output = Command::new("/bin/sh")
            .args(["-c", &script])
            .env("PATH", path)
            .output()
            .expect("a shell");
        let text = [output.stdout, output.stderr].concat();
        (
            output.status.code(),
            String::from_utf8_lossy(&text).into_owned(),
        )
    }

    fn inject(&self) -> String {
        let (done, text) = self.run(&self.scripts.inject);
        assert!(done, "{text}");
        let seen = parse_observation(&self.run(&self.scripts.observe).1);
        assert!(matches!(seen, ScriptObservation::Observed(_)), "{seen:?}");
        text
    }

    fn heal(&self) -> String {
        let (done, text) = self.run(&self.scripts.heal);
        assert!(done, "{text}");
        assert!(!self.folder.path().join("notes/1").exists());
        let again = self.run(&self.scripts.heal);
        assert_eq!(again, (true, "nothing was done here\n".to_owned()));
        text
    }
}

fn damaged(file: &Path) -> Option<Vec<u8>> {
    fs::read(file).ok()
}

#[test]
fn a_file_is_damaged_as_asked_and_put_back() {
    let was: Vec<u8> = (0..=255).collect();
    let mut flipped = was.clone();
    flipped[128] = 129;
    let cases = [
        (&faults::bitflip::FAULT, &["at=50%"][..], Some(flipped)),
        (
            &faults::truncate::FAULT,
            &["keep=25%"],
            Some(was[..64].to_vec()),
        ),
        (&faults::remove::FAULT, &["file=seg*"], None),
        (
            &faults::remove::FAULT,
            &["file=mem?er", "*", "kill=no"],
            None,
        ),
    ];
    for (fault, options, expected) in cases {
        let sandbox = ScriptSandbox::new(fault, options);
        fs::write(sandbox.file(), &was).unwrap();
        let text = sandbox.inject();
        assert!(text.contains("member/segment"), "{text}");
        assert_eq!(damaged(&sandbox.file()), expected, "{fault}");
        let text = sandbox.heal();
        assert!(text.contains("put back as it was"), "{fault}: {text}");
        assert_eq!(damaged(&sandbox.file()), Some(was.clone()), "{fault}");
    }
}

/// Outside a run no checker judges the rewritten file, so every heal reports it until the data is
/// gone.
#[test]
fn damage_that_the_system_wrote_over_is_reported_until_it_is_gone() {
    for fault in [
        &faults::bitflip::FAULT,
        &faults::truncate::FAULT,
        &faults::remove::FAULT,
    ] {
        let sandbox = ScriptSandbox::new(fault, &[]);
        fs::write(sandbox.file(), b"before it was broken").unwrap();
        sandbox.inject();
        fs::write(sandbox.file(), b"written since").unwrap();
        for script in [
            &sandbox.scripts.heal,
            &heal_leftovers(),
            &sandbox.scripts.heal,
        ] {
            let (code, text) = sandbox.run_to(script);
            assert_eq!(code, Some(DATA_LEFT), "{fault}: {text}");
            assert!(
                text.contains("member/segment was damaged ("),
                "{fault}: {text}"
            );
        }
        assert_eq!(sandbox.run(&leftovers()), (true, "1\n".to_owned()));
        let member = sandbox.folder.path().join("data/member");
        fs::rename(&member, sandbox.folder.path().join("old")).unwrap();
        fs::create_dir(&member).unwrap();
        // A new cluster: the next run finds nothing.
        assert_eq!(sandbox.run(&leftovers()), (true, String::new()));
    }
}

/// The heal keeps the system's later writes, and a recreated folder belongs to a new member.
#[test]
fn later_writes_of_the_system_are_kept() {
    for fault in [
        &faults::bitflip::FAULT,
        &faults::truncate::FAULT,
        &faults::remove::FAULT,
    ] {
        let sandbox = ScriptSandbox::new(fault, &[]);
        fs::write(sandbox.file(), b"before it was broken").unwrap();
        sandbox.inject();
        fs::write(sandbox.file(), b"written since").unwrap();
        let parsed = fault.parse_options(&[]).expect("options");
        let (done, text) = sandbox.run(&fault.scripted().expect("scripts").heal_in_run(&parsed, 1));
        assert!(done, "{text}");
        assert!(text.contains("left as it is"), "{fault}: {text}");
        assert_eq!(fs::read(sandbox.file()).unwrap(), b"written since");

        let sandbox = ScriptSandbox::new(fault, &[]);
        fs::write(sandbox.file(), b"before it was broken").unwrap();
        sandbox.inject();
        let member = sandbox.folder.path().join("data/member");
        fs::rename(&member, sandbox.folder.path().join("old")).unwrap();
        fs::create_dir(&member).unwrap();
        let text = sandbox.heal();
        assert!(text.contains("recreated"), "{fault}: {text}");
        assert!(!sandbox.file().exists(), "{fault}");
    }
}

#[test]
fn without_a_matching_file_nothing_is_damaged() {
    let sandbox = ScriptSandbox::new(&faults::remove::FAULT, &["file=open-*"]);
    fs::write(sandbox.file(), b"x").unwrap();
    let (done, text) = sandbox.run(&sandbox.scripts.inject);
    assert!(
        !done && text.contains("no file of the data folder is called open-*"),
        "{text}"
    );
    assert!(sandbox.heal().contains("no file was damaged"));
    assert!(sandbox.file().exists());
}

/// The notes of a leftover fault with the same number are needed to heal it.
#[test]
fn only_errors_that_are_logged_during_a_fault_show_that_it_was_met() {
    let (fault, error) = (&faults::fds::FAULT, "accept: Too many open files\n");
    for (later, evidence) in [
        ("fine\n", r#"{"facts":{"advice":"the system"#),
        (error, r#"{"facts":{"met":true}}"#),
    ] {
        let sandbox = ScriptSandbox::new(fault, &[]);
        let mut process = Command::new("sleep").arg("60").spawn().unwrap();
        let env = ScriptEnv {
            process: Some(process.id()),
            ..ScriptEnv::default()
        };
        let options = fault.parse_options(&[]).unwrap();
        let inject = fault.scripted().unwrap().scripts(&options, 1, &env).inject;
        let log = sandbox.file();
        fs::write(&log, error).unwrap();
        sandbox.run(&format!(
            "HARNESS_SYSTEM_LOGS='{}'\n{inject}",
            log.display()
        ));
        fs::write(&log, format!("{error}{later}")).unwrap();
        let text = sandbox.heal();
        process.kill().and_then(|()| process.wait()).unwrap();
        assert!(text.contains(evidence), "{text}");
    }
}

#[test]
fn notes_of_an_earlier_fault_are_not_overwritten() {
    let sandbox = ScriptSandbox::new(&faults::remove::FAULT, &[]);
    fs::write(sandbox.file(), b"x").unwrap();
    sandbox.inject();
    let (done, text) = sandbox.run(&sandbox.scripts.inject);
    assert!(!done && text.contains("harness lab heal"), "{text}");
    assert!(sandbox.heal().contains("put back"));
}

/// Simulates a node that owns its clock, with stubs for the clock and the time services.
fn own_clock(options: &[&str]) -> ScriptSandbox {
    let mut sandbox = ScriptSandbox::new(&faults::clock::FAULT, options);
    let path = |name: &str| sandbox.folder.path().join(name).display().to_string();
    let (offset, active) = (path("offset"), path("active"));
    fs::write(&active, "").expect("the stand-in");
    for (name, text) in [("date", DATE), ("systemctl", SYSTEMCTL)] {
        let program = sandbox.folder.path().join("bin").join(name);
        let text = text.replace("OFFSET", &offset).replace("ACTIVE", &active);
        fs::write(&program, text).expect("the stand-in");
        fs::set_permissions(&program, fs::Permissions::from_mode(0o755)).expect("the stand-in");
    }
    let inject = sandbox.scripts.inject;
    sandbox.scripts.inject = inject.replace("if owns_clock; then", "if true; then");
    assert_ne!(sandbox.scripts.inject, inject);
    sandbox
}

/// The start and stop requests to services, in order.
fn service_log(sandbox: &ScriptSandbox) -> String {
    fs::read_to_string(sandbox.folder.path().join("active.log")).unwrap_or_default()
}

fn offset_ms(sandbox: &ScriptSandbox) -> i64 {
    let far = fs::read_to_string(sandbox.folder.path().join("offset")).expect("the stand-in");
    far.trim().parse().expect("the stand-in")
}

#[test]
fn a_clock_jumps_both_ways_and_is_set_back() {
    for (by, by_ms) in [
        ("+60s", 60_000_i64),
        ("-2500ms", -2_500),
        ("+1800ms", 1_800),
    ] {
        let sandbox = own_clock(&[&format!("by={by}")]);
        sandbox.inject();
        let far = offset_ms(&sandbox);
        let near = by_ms.abs() / 2;
        assert!((far - by_ms).abs() < near, "{by}: {far}");
        sandbox.heal();
        let far = offset_ms(&sandbox);
        assert!(far.abs() <= near.min(1_000), "{by}: {far}");
    }
}

/// A time service would correct the clock at once.
#[test]
fn time_services_are_stopped_until_the_heal() {
    for options in [&["by=+60s"][..], &["how=strobe", "by=+5s", "period=200ms"]] {
        let sandbox = own_clock(options);
        let active = sandbox.folder.path().join("active");
        fs::write(&active, "chrony\nssh\n").unwrap();
        let text = sandbox.inject();
        assert!(
            text.contains("chrony, which keeps the clock right, is stopped"),
            "{text}"
        );
        assert_eq!(fs::read_to_string(&active).unwrap(), "ssh\n");
        let text = sandbox.heal();
        assert!(text.contains("chrony runs again"), "{text}");
        assert_eq!(fs::read_to_string(&active).unwrap(), "ssh\nchrony\n");
        assert_eq!(service_log(&sandbox), "stop chrony\nstart chrony\n");
    }
}

/// The controller is killed between stopping the service and setting the clock. The first start of
/// the service fails.
#[test]
fn a_service_that_was_stopped_is_started_by_the_notes_alone() {
    let sandbox = own_clock(&[]);
    let active = sandbox.folder.path().join("active");
    fs::write(&active, "systemd-timesyncd\n").unwrap();
    let cut_off = sandbox
        .scripts
        .inject
        .replace("stop_services\nclocks", "stop_services\nexit 0\nclocks");
    assert_ne!(cut_off, sandbox.scripts.inject);
    assert!(sandbox.run(&cut_off).0);
    assert_eq!(fs::read_to_string(&active).unwrap(), "");
    let broken = sandbox.folder.path().join("active.broken");
    fs::write(&broken, "").unwrap();
    let (done, text) = sandbox.run(&sandbox.scripts.heal);
    assert!(
        !done && text.contains("systemd-timesyncd does not start again"),
        "{text}"
    );
    fs::remove_file(&broken).unwrap();
    let left = heal_leftovers();
    let (done, text) = sandbox.run(&left);
    assert!(
        done && text.contains("systemd-timesyncd runs again"),
        "{text}"
    );
    assert_eq!(sandbox.run(&left), (true, String::new()));
}

/// An unknown service corrects the clock, and the next observation detects that.
#[test]
fn a_corrected_clock_is_not_observed() {
    let sandbox = own_clock(&["by=+60s"]);
    sandbox.inject();
    fs::remove_file(sandbox.folder.path().join("offset")).unwrap();
    let seen = parse_observation(&sandbox.run(&sandbox.scripts.observe).1);
    assert!(
        matches!(seen, ScriptObservation::NotObserved(_)),
        "{seen:?}"
    );
    sandbox.heal();
}

/// A boot resets the monotonic clock, so the noted times must not be used to set the wall clock.
#[test]
fn a_clock_is_not_set_by_notes_of_an_earlier_boot() {
    let sandbox = own_clock(&["by=+60s"]);
    fs::write(sandbox.folder.path().join("active"), "chrony\n").unwrap();
    sandbox.inject();
    let notes = sandbox.folder.path().join("notes/1/clocks");
    fs::write(&notes, "1000 999999999 another-boot\n").unwrap();
    let before = offset_ms(&sandbox);
    let seen = parse_observation(&sandbox.run(&sandbox.scripts.observe).1);
    assert!(
        matches!(seen, ScriptObservation::NotObserved(ref why) if why.contains("booted since")),
        "{seen:?}"
    );
    assert!(sandbox.heal().contains("booted since"));
    assert_eq!(service_log(&sandbox), "stop chrony\nstart chrony\n");
    let offset = fs::read_to_string(sandbox.folder.path().join("offset"));
    assert_eq!(offset.unwrap().trim(), before.to_string());
}

#[test]
fn a_failed_jump_is_not_observed() {
    let sandbox = own_clock(&["by=+600ms"]);
    let refuses = sandbox.scripts.inject.replace("set_wall $((", "true $((");
    let (done, text) = sandbox.run(&refuses);
    assert!(done, "{text}");
    let seen = parse_observation(&sandbox.run(&sandbox.scripts.observe).1);
    assert!(
        matches!(seen, ScriptObservation::NotObserved(_)),
        "{seen:?}"
    );
    sandbox.heal();
}

#[test]
fn a_clock_goes_there_and_back_until_it_is_healed() {
    let sandbox = own_clock(&["how=strobe", "by=-5s", "period=300ms"]);
    let said = sandbox.inject();
    assert!(said.contains("again and again"), "{said}");
    let seen = parse_observation(&sandbox.run(&sandbox.scripts.observe).1);
    let ScriptObservation::Observed(text) = seen else {
        panic!("{seen:?}");
    };
    assert!(text.contains("in turn"), "{text}");
    sandbox.heal();
    let mut fars = Vec::new();
    for _ in 0..8 {
        fars.push(offset_ms(&sandbox));
        std::thread::sleep(std::time::Duration::from_millis(100));
    }
    assert!(fars.iter().all(|far| far.abs() <= 1_000), "{fars:?}");
}

/// A child process that never reads its clock; the test inspects its memory.
#[cfg(target_arch = "x86_64")]
struct Process {
    ground: ScriptSandbox,
    child: std::process::Child,
}

#[cfg(target_arch = "x86_64")]
impl Process {
    /// Simulates a node that shares its clock with the host.
    fn new(options: &[&str]) -> Self {
        let child = Command::new("sleep").arg("300").spawn().expect("sleep");
        let mut sandbox = ScriptSandbox::new(&faults::clock::FAULT, options);
        let agent = sandbox.folder.path().join("agent");
        fs::write(&agent, harness_lab::agent_image()).expect("the agent");
        fs::set_permissions(&agent, fs::Permissions::from_mode(0o755)).expect("the agent");
        let fault = &faults::clock::FAULT;
        let parsed = fault.parse_options(options).expect("options");
        let env = ScriptEnv {
            process: Some(child.id()),
            ..ScriptEnv::default()
        };
        sandbox.scripts = fault.scripted().expect("scripts").scripts(&parsed, 1, &env);
        // The parent of the scripts is the test, not an agent.
        let inject = &sandbox.scripts.inject;
        let ours = inject.replace("/proc/$PPID/exe", &agent.display().to_string());
        assert_ne!(&ours, inject);
        sandbox.scripts.inject = ours.replace("if owns_clock; then", "if false; then");
        Self {
            ground: sandbox,
            child,
        }
    }
}

#[cfg(target_arch = "x86_64")]
impl Drop for Process {
    fn drop(&mut self) {
        // It may have been killed.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

#[cfg(target_arch = "x86_64")]
#[test]
fn a_process_s_clock_is_shifted_and_put_back_each_way() {
    for (options, seen) in [
        (&[][..], "off by 60000 ms"),
        (&["how=strobe", "by=-2s", "period=200ms"], "in turn"),
        (&["how=skew", "rate=-10%"], "µs more than 100 ms before"),
    ] {
        let process = Process::new(options);
        process.ground.inject();
        let observation = parse_observation(&process.ground.run(&process.ground.scripts.observe).1);
        let ScriptObservation::Observed(text) = observation else {
            panic!("{observation:?}");
        };
        assert!(text.contains(seen), "{text}");
        let said = process.ground.heal();
        assert!(said.contains("byte by byte as they were"), "{said}");
    }
}

#[cfg(target_arch = "x86_64")]
#[test]
fn a_process_that_ended_has_taken_its_clock_with_it() {
    let mut process = Process::new(&[]);
    process.ground.inject();
    process.child.kill().unwrap();
    process.child.wait().unwrap();
    let seen = parse_observation(&process.ground.run(&process.ground.scripts.observe).1);
    assert!(
        matches!(seen, ScriptObservation::NotObserved(_)),
        "{seen:?}"
    );
    let text = process.ground.heal();
    assert!(text.contains("gone, and its clock with it"), "{text}");
}
