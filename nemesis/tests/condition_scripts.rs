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
        script::{DATA_LEFT, Look, NOTES, Place, Scripts, heal_leftovers, leftovers, look},
    },
    faults,
};

/// A stub `date`: the real clock plus an offset in milliseconds, which an active time service resets.
const DATE: &str = r#"#!/bin/sh
grep -qE "^(chrony|systemd-timesyncd)$" "ACTIVE" 2>/dev/null && rm -f "OFFSET"
far=$(cat "OFFSET" 2>/dev/null || echo 0)
now=$(($(/bin/date +%s%N) / 1000000))
case "$*" in
  *-s*) for word; do :; done; word=${word#@}; s=${word%.*}; ms=${word#*.}; echo $((s * 1000 + 1$ms - 1000 - now)) >"OFFSET" ;;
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

struct Ground {
    folder: tempfile::TempDir,
    scripts: Scripts,
}

impl Ground {
    fn new(condition: &Fault, options: &[&str]) -> Self {
        let folder = tempfile::tempdir().expect("a temporary folder");
        let data = folder.path().join("data/member");
        fs::create_dir_all(&data).expect("a folder");
        fs::create_dir_all(folder.path().join("bin")).expect("a folder");
        let asked = condition.parse_options(options).expect("options");
        let place = Place {
            data_folder: Some(folder.path().join("data")),
            ..Place::default()
        };
        let scripts = condition
            .scripted()
            .expect("scripts")
            .scripts(&asked, 1, &place);
        Self { folder, scripts }
    }

    fn file(&self) -> PathBuf {
        self.folder.path().join("data/member/segment")
    }

    /// Returns whether the script succeeded, and its output.
    fn run(&self, script: &str) -> (bool, String) {
        let (code, said) = self.run_to(script);
        (code == Some(0), said)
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
        let said = [output.stdout, output.stderr].concat();
        (
            output.status.code(),
            String::from_utf8_lossy(&said).into_owned(),
        )
    }

    fn inject(&self) -> String {
        let (done, said) = self.run(&self.scripts.inject);
        assert!(done, "{said}");
        let seen = look(&self.run(&self.scripts.observe).1);
        assert!(matches!(seen, Look::Seen(_)), "{seen:?}");
        said
    }

    fn heal(&self) -> String {
        let (done, said) = self.run(&self.scripts.heal);
        assert!(done, "{said}");
        assert!(!self.folder.path().join("notes/1").exists());
        let again = self.run(&self.scripts.heal);
        assert_eq!(again, (true, "nothing was done here\n".to_owned()));
        said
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
    ];
    for (condition, options, expected) in cases {
        let ground = Ground::new(condition, options);
        fs::write(ground.file(), &was).unwrap();
        let said = ground.inject();
        assert!(said.contains("member/segment"), "{said}");
        assert_eq!(damaged(&ground.file()), expected, "{condition}");
        let said = ground.heal();
        assert!(said.contains("put back as it was"), "{condition}: {said}");
        assert_eq!(damaged(&ground.file()), Some(was.clone()), "{condition}");
    }
}

/// Outside a run no checker judges the rewritten file, so every heal reports it until the data is
/// gone.
#[test]
fn damage_that_the_system_wrote_over_is_reported_until_it_is_gone() {
    for condition in [
        &faults::bitflip::FAULT,
        &faults::truncate::FAULT,
        &faults::remove::FAULT,
    ] {
        let ground = Ground::new(condition, &[]);
        fs::write(ground.file(), b"before it was broken").unwrap();
        ground.inject();
        fs::write(ground.file(), b"written since").unwrap();
        for script in [
            &ground.scripts.heal,
            &heal_leftovers(),
            &ground.scripts.heal,
        ] {
            let (code, said) = ground.run_to(script);
            assert_eq!(code, Some(DATA_LEFT), "{condition}: {said}");
            assert!(
                said.contains("member/segment was damaged ("),
                "{condition}: {said}"
            );
        }
        assert_eq!(ground.run(&leftovers()), (true, "1\n".to_owned()));
        let member = ground.folder.path().join("data/member");
        fs::rename(&member, ground.folder.path().join("old")).unwrap();
        fs::create_dir(&member).unwrap();
        // A new cluster: the next run finds nothing.
        assert_eq!(ground.run(&leftovers()), (true, String::new()));
    }
}

/// The heal keeps the system's later writes, and a recreated folder belongs to a new member.
#[test]
fn what_the_system_made_since_is_left() {
    for condition in [
        &faults::bitflip::FAULT,
        &faults::truncate::FAULT,
        &faults::remove::FAULT,
    ] {
        let ground = Ground::new(condition, &[]);
        fs::write(ground.file(), b"before it was broken").unwrap();
        ground.inject();
        fs::write(ground.file(), b"written since").unwrap();
        let asked = condition.parse_options(&[]).expect("options");
        let (done, said) = ground.run(
            &condition
                .scripted()
                .expect("scripts")
                .heal_in_run(&asked, 1),
        );
        assert!(done, "{said}");
        assert!(said.contains("left as it is"), "{condition}: {said}");
        assert_eq!(fs::read(ground.file()).unwrap(), b"written since");

        let ground = Ground::new(condition, &[]);
        fs::write(ground.file(), b"before it was broken").unwrap();
        ground.inject();
        let member = ground.folder.path().join("data/member");
        fs::rename(&member, ground.folder.path().join("old")).unwrap();
        fs::create_dir(&member).unwrap();
        let said = ground.heal();
        assert!(said.contains("made anew"), "{condition}: {said}");
        assert!(!ground.file().exists(), "{condition}");
    }
}

#[test]
fn without_a_file_of_that_name_nothing_is_struck() {
    let ground = Ground::new(&faults::remove::FAULT, &["file=open-*"]);
    fs::write(ground.file(), b"x").unwrap();
    let (done, said) = ground.run(&ground.scripts.inject);
    assert!(
        !done && said.contains("no file of the data folder is called open-*"),
        "{said}"
    );
    assert!(ground.heal().contains("no file was struck"));
    assert!(ground.file().exists());
}

/// The notes of a leftover fault with the same number are needed to heal it.
#[test]
fn notes_of_an_earlier_fault_are_not_overwritten() {
    let ground = Ground::new(&faults::remove::FAULT, &[]);
    fs::write(ground.file(), b"x").unwrap();
    ground.inject();
    let (done, said) = ground.run(&ground.scripts.inject);
    assert!(!done && said.contains("harness lab heal"), "{said}");
    assert!(ground.heal().contains("put back"));
}

/// Simulates a node that owns its clock, with stubs for the clock and the time services.
fn own_clock(options: &[&str]) -> Ground {
    let mut ground = Ground::new(&faults::clock::FAULT, options);
    let path = |name: &str| ground.folder.path().join(name).display().to_string();
    let (offset, active) = (path("offset"), path("active"));
    fs::write(&active, "").expect("the stand-in");
    for (name, text) in [("date", DATE), ("systemctl", SYSTEMCTL)] {
        let program = ground.folder.path().join("bin").join(name);
        let text = text.replace("OFFSET", &offset).replace("ACTIVE", &active);
        fs::write(&program, text).expect("the stand-in");
        fs::set_permissions(&program, fs::Permissions::from_mode(0o755)).expect("the stand-in");
    }
    let inject = ground.scripts.inject;
    ground.scripts.inject = inject.replace("if owns_clock; then", "if true; then");
    assert_ne!(ground.scripts.inject, inject);
    ground
}

/// The start and stop requests to services, in order.
fn asked_services(ground: &Ground) -> String {
    fs::read_to_string(ground.folder.path().join("active.log")).unwrap_or_default()
}

fn far_ms(ground: &Ground) -> i64 {
    let far = fs::read_to_string(ground.folder.path().join("offset")).expect("the stand-in");
    far.trim().parse().expect("the stand-in")
}

#[test]
fn a_clock_jumps_both_ways_and_is_set_back() {
    for (by, by_ms) in [
        ("+60s", 60_000_i64),
        ("-2500ms", -2_500),
        ("+1800ms", 1_800),
    ] {
        let ground = own_clock(&[&format!("by={by}")]);
        ground.inject();
        let far = far_ms(&ground);
        let near = by_ms.abs() / 2;
        assert!((far - by_ms).abs() < near, "{by}: {far}");
        ground.heal();
        let far = far_ms(&ground);
        assert!(far.abs() <= near.min(1_000), "{by}: {far}");
    }
}

/// A time service would correct the clock at once.
#[test]
fn what_keeps_the_clock_right_is_stopped_until_the_heal() {
    for options in [&["by=+60s"][..], &["how=strobe", "by=+5s", "period=200ms"]] {
        let ground = own_clock(options);
        let active = ground.folder.path().join("active");
        fs::write(&active, "chrony\nssh\n").unwrap();
        let said = ground.inject();
        assert!(
            said.contains("chrony, which keeps the clock right, is stopped"),
            "{said}"
        );
        assert_eq!(fs::read_to_string(&active).unwrap(), "ssh\n");
        let said = ground.heal();
        assert!(said.contains("chrony runs again"), "{said}");
        assert_eq!(fs::read_to_string(&active).unwrap(), "ssh\nchrony\n");
        assert_eq!(asked_services(&ground), "stop chrony\nstart chrony\n");
    }
}

/// The controller is killed between stopping the service and setting the clock. The first start of
/// the service fails.
#[test]
fn a_service_that_was_stopped_is_started_by_the_notes_alone() {
    let ground = own_clock(&[]);
    let active = ground.folder.path().join("active");
    fs::write(&active, "systemd-timesyncd\n").unwrap();
    let cut_off = ground
        .scripts
        .inject
        .replace("stop_services\nclocks", "stop_services\nexit 0\nclocks");
    assert_ne!(cut_off, ground.scripts.inject);
    assert!(ground.run(&cut_off).0);
    assert_eq!(fs::read_to_string(&active).unwrap(), "");
    let broken = ground.folder.path().join("active.broken");
    fs::write(&broken, "").unwrap();
    let (done, said) = ground.run(&ground.scripts.heal);
    assert!(
        !done && said.contains("systemd-timesyncd does not start again"),
        "{said}"
    );
    fs::remove_file(&broken).unwrap();
    let left = heal_leftovers();
    let (done, said) = ground.run(&left);
    assert!(
        done && said.contains("systemd-timesyncd runs again"),
        "{said}"
    );
    assert_eq!(ground.run(&left), (true, String::new()));
}

/// An unknown service corrects the clock, and the next observation detects that.
#[test]
fn a_clock_that_was_set_right_again_is_not_said_to_be_off() {
    let ground = own_clock(&["by=+60s"]);
    ground.inject();
    fs::remove_file(ground.folder.path().join("offset")).unwrap();
    let seen = look(&ground.run(&ground.scripts.observe).1);
    assert!(matches!(seen, Look::Unseen(_)), "{seen:?}");
    ground.heal();
}

/// A boot resets the monotonic clock, so the noted times must not be used to set the wall clock.
#[test]
fn a_clock_is_not_set_by_notes_of_an_earlier_boot() {
    let ground = own_clock(&["by=+60s"]);
    fs::write(ground.folder.path().join("active"), "chrony\n").unwrap();
    ground.inject();
    let notes = ground.folder.path().join("notes/1/clocks");
    fs::write(&notes, "1000 999999999 another-boot\n").unwrap();
    let before = far_ms(&ground);
    let seen = look(&ground.run(&ground.scripts.observe).1);
    assert!(
        matches!(seen, Look::Unseen(ref why) if why.contains("booted since")),
        "{seen:?}"
    );
    assert!(ground.heal().contains("booted since"));
    assert_eq!(asked_services(&ground), "stop chrony\nstart chrony\n");
    let offset = fs::read_to_string(ground.folder.path().join("offset"));
    assert_eq!(offset.unwrap().trim(), before.to_string());
}

#[test]
fn a_clock_that_did_not_jump_is_not_said_to_have() {
    let ground = own_clock(&["by=+600ms"]);
    let refuses = ground.scripts.inject.replace("set_wall $((", "true $((");
    let (done, said) = ground.run(&refuses);
    assert!(done, "{said}");
    let seen = look(&ground.run(&ground.scripts.observe).1);
    assert!(matches!(seen, Look::Unseen(_)), "{seen:?}");
    ground.heal();
}

#[test]
fn a_clock_goes_there_and_back_until_it_is_healed() {
    let ground = own_clock(&["how=strobe", "by=-5s", "period=300ms"]);
    let said = ground.inject();
    assert!(said.contains("again and again"), "{said}");
    let seen = look(&ground.run(&ground.scripts.observe).1);
    let Look::Seen(text) = seen else {
        panic!("{seen:?}");
    };
    assert!(text.contains("in turn"), "{text}");
    ground.heal();
    let mut fars = Vec::new();
    for _ in 0..8 {
        fars.push(far_ms(&ground));
        std::thread::sleep(std::time::Duration::from_millis(100));
    }
    assert!(fars.iter().all(|far| far.abs() <= 1_000), "{fars:?}");
}

/// A child process that never reads its clock; the test inspects its memory.
#[cfg(target_arch = "x86_64")]
struct Process {
    ground: Ground,
    child: std::process::Child,
}

#[cfg(target_arch = "x86_64")]
impl Process {
    /// Simulates a node that shares its clock with the host.
    fn new(options: &[&str]) -> Self {
        let child = Command::new("sleep").arg("300").spawn().expect("sleep");
        let mut ground = Ground::new(&faults::clock::FAULT, options);
        let agent = ground.folder.path().join("agent");
        fs::write(&agent, harness_lab::agent_image()).expect("the agent");
        fs::set_permissions(&agent, fs::Permissions::from_mode(0o755)).expect("the agent");
        let condition = &faults::clock::FAULT;
        let asked = condition.parse_options(options).expect("options");
        let place = Place {
            process: Some(child.id()),
            ..Place::default()
        };
        ground.scripts = condition
            .scripted()
            .expect("scripts")
            .scripts(&asked, 1, &place);
        // The parent of the scripts is the test, not an agent.
        let inject = &ground.scripts.inject;
        let ours = inject.replace("/proc/$PPID/exe", &agent.display().to_string());
        assert_ne!(&ours, inject);
        ground.scripts.inject = ours.replace("if owns_clock; then", "if false; then");
        Self { ground, child }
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
        let told = look(&process.ground.run(&process.ground.scripts.observe).1);
        let Look::Seen(text) = told else {
            panic!("{told:?}");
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
    let seen = look(&process.ground.run(&process.ground.scripts.observe).1);
    assert!(matches!(seen, Look::Unseen(_)), "{seen:?}");
    let said = process.ground.heal();
    assert!(said.contains("gone, and its clock with it"), "{said}");
}
