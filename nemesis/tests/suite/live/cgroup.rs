//! Runs the scripts of `memory` and `cpu` on the machine's cgroup v2 hierarchy, in groups of the test's own.
//!
//! Needs root. Where cgroup v1 has taken those two controllers, another one of the hierarchy stands in for
//! `memory`: the kernel's rules for groups are the same. The limits' own files are then covered by a fake tree only.

use std::{
    fs,
    path::{Path, PathBuf},
    process::{Child, Command},
};

use harness_nemesis::{
    fault::{
        Fault,
        script::{NOTES, ScriptEnv, ScriptObservation, Scripts, parse_lack, parse_observation},
    },
    faults::{cpu, memory},
};

fn read(path: impl AsRef<Path>) -> String {
    fs::read_to_string(path).unwrap().trim().to_owned()
}

/// Runs the scripts of faults on one process, with replacements in their text.
struct Shell {
    notes: tempfile::TempDir,
    replacements: Vec<(String, String)>,
    process: Child,
}

impl Shell {
    fn new(replacements: &[(&str, &str)]) -> Self {
        let notes = tempfile::tempdir().unwrap();
        let own = [
            (NOTES, notes.path().to_str().unwrap()),
            // No systemd, unless a replacement before this one says so.
            ("/proc/1/cgroup", "/dev/null"),
        ];
        let all = replacements.iter().chain(&own);
        Self {
            replacements: all.map(|(a, b)| ((*a).into(), (*b).into())).collect(),
            notes,
            process: Command::new("sleep").arg("600").spawn().unwrap(),
        }
    }

    fn scripts(&self, fault: &Fault, options: &[&str], number: u32) -> Scripts {
        let env = ScriptEnv {
            process: Some(self.process.id()),
            ..ScriptEnv::default()
        };
        let options = fault.parse_options(options).unwrap();
        fault.scripted().unwrap().scripts(&options, number, &env)
    }

    fn check(&self, fault: &Fault) -> String {
        self.run(
            &fault
                .scripted()
                .unwrap()
                .check_script(&ScriptEnv::default()),
        )
    }

    fn attempt(&self, script: &str) -> Result<String, String> {
        let replace = |text: String, (from, to): &(String, String)| text.replace(from, to);
        let script = self.replacements.iter().fold(script.to_owned(), replace);
        let output = Command::new("/bin/sh").args(["-c", &script]).output();
        let output = output.unwrap();
        match output.status.success() {
            true => Ok(String::from_utf8(output.stdout).unwrap()),
            false => Err(String::from_utf8(output.stderr).unwrap()),
        }
    }

    #[track_caller]
    fn run(&self, script: &str) -> String {
        self.attempt(script).unwrap()
    }
}

impl Drop for Shell {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// A group `slice/session` as systemd makes one for a login: the system's process and another one are in it.
struct Session {
    shell: Shell,
    bystander: Child,
    mount: PathBuf,
    slice: PathBuf,
    group: PathBuf,
    /// The file with the limit of `memory`, or of the controller that stands in.
    limit_file: &'static str,
    /// Holds the lock on the root group, whose controllers a session changes.
    _root: fs::File,
}

impl Session {
    fn new() -> Self {
        let mounts = read("/proc/mounts");
        let v2 = mounts.lines().find(|line| line.contains(" cgroup2 "));
        let mount = PathBuf::from(v2.expect("a cgroup v2 mount").split(' ').nth(1).unwrap());
        let root = fs::File::open(&mount).unwrap();
        rustix::fs::flock(&root, rustix::fs::FlockOperation::LockExclusive).unwrap();
        let offered = read(mount.join("cgroup.controllers"));
        let (controller, limit_file) = [("memory", "memory.max"), ("hugetlb", "hugetlb.2MB.max")]
            .into_iter()
            .find(|(name, _)| offered.split(' ').any(|it| it == *name))
            .expect("the controller memory or hugetlb in cgroup v2");
        eprintln!("cgroup v2 at {}, controller {controller}", mount.display());
        let shell = Shell::new(&[("memory.max", limit_file), ("memory", controller)]);
        let slice = mount.join(format!("harness-test-{}", shell.process.id()));
        let group = slice.join("session");
        fs::create_dir_all(&group).expect("the live tests need root: run ./lab/test");
        let bystander = Command::new("sleep").arg("600").spawn().unwrap();
        for process in [&shell.process, &bystander] {
            fs::write(group.join("cgroup.procs"), process.id().to_string()).unwrap();
        }
        Self {
            shell,
            bystander,
            mount,
            slice,
            group,
            limit_file,
            _root: root,
        }
    }

    /// Everything that a fault may change.
    fn state(&self) -> Vec<String> {
        let mut pids: Vec<String> = read(self.group.join("cgroup.procs"))
            .lines()
            .map(str::to_owned)
            .collect();
        pids.sort();
        let controllers = [&self.mount, &self.slice, &self.group]
            .map(|level| read(level.join("cgroup.subtree_control")));
        let children = fs::read_dir(&self.group).unwrap().flatten();
        let children = children.filter(|entry| entry.path().is_dir());
        let children = children.map(|entry| entry.path().display().to_string());
        pids.into_iter()
            .chain(controllers)
            .chain(children)
            .collect()
    }

    fn members(&self, child: &str) -> String {
        read(self.group.join(child).join("cgroup.procs"))
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        for process in [&mut self.shell.process, &mut self.bystander] {
            let _ = process.kill();
            let _ = process.wait();
        }
        for child in [
            INNER,
            BESIDE,
            "container",
            "harness-limited",
            "harness-others",
            "",
        ] {
            let _ = fs::remove_dir(self.group.join(child));
        }
        let _ = fs::remove_dir(&self.slice);
    }
}

const LIMIT: &str = "limit=4MiB";
/// Where a container's group may be: below that of the daemon which starts it, or at the top of the node's groups.
const INNER: &str = "harness-limited/container";
const BESIDE: &str = "container/init";

#[test]
#[ignore = "needs cgroup v2"]
fn a_group_with_processes_gets_the_limit_and_is_restored() {
    let session = Session::new();
    let (shell, before) = (&session.shell, session.state());
    assert_eq!(parse_lack(&shell.check(&memory::FAULT)), None);
    let scripts = shell.scripts(&memory::FAULT, &[LIMIT], 1);
    shell.run(&scripts.inject);
    assert_eq!(
        session.members("harness-limited"),
        shell.process.id().to_string()
    );
    assert_eq!(
        session.members("harness-others"),
        session.bystander.id().to_string()
    );
    let limit = session
        .group
        .join("harness-limited")
        .join(session.limit_file);
    assert_eq!(read(limit), "4194304");
    assert_eq!(shell.run(&scripts.heal), "its control group is gone\n");
    assert_eq!(session.state(), before);
    assert_eq!(shell.run(&scripts.heal), "nothing was done here\n");
}

#[test]
#[ignore = "needs cgroup v2"]
fn the_last_of_two_faults_restores_the_group() {
    let session = Session::new();
    let (shell, before) = (&session.shell, session.state());
    let faults = [1, 2].map(|number| shell.scripts(&memory::FAULT, &[LIMIT], number));
    for fault in &faults {
        shell.run(&fault.inject);
    }
    // The one that enabled the controller heals last: two real faults never have the same controller.
    assert!(
        shell
            .run(&faults[1].heal)
            .contains("another fault still uses")
    );
    assert_eq!(
        session.members("harness-limited"),
        shell.process.id().to_string()
    );
    shell.run(&faults[0].heal);
    assert_eq!(session.state(), before);
}

#[test]
#[ignore = "needs cgroup v2"]
fn under_systemd_the_group_of_the_unit_is_left_as_it_is() {
    let mut session = Session::new();
    let init = tempfile::NamedTempFile::new().unwrap();
    fs::write(init.path(), "0::/init.scope\n").unwrap();
    let systemd = ("/proc/1/cgroup".into(), init.path().display().to_string());
    session.shell.replacements.insert(0, systemd);
    let (shell, before) = (&session.shell, session.state());
    let faults = [1, 2].map(|number| shell.scripts(&memory::FAULT, &[LIMIT], number));
    for fault in &faults {
        shell.run(&fault.inject);
    }
    let limited = session.mount.join("harness-limited");
    let during = (
        read(limited.join("cgroup.procs")),
        session.members(""),
        read(session.group.join("cgroup.subtree_control")),
    );
    for fault in faults.iter().rev() {
        shell.run(&fault.heal);
    }
    let pids = (shell.process.id(), session.bystander.id());
    assert_eq!(
        during,
        (pids.0.to_string(), pids.1.to_string(), String::new())
    );
    assert_eq!(session.state(), before);
    assert!(!limited.exists());
}

#[test]
#[ignore = "needs cgroup v2"]
fn an_ancestor_with_processes_is_named_and_the_heal_undoes_the_attempt() {
    let session = Session::new();
    let in_the_way = session.bystander.id().to_string();
    fs::write(session.slice.join("cgroup.procs"), in_the_way).unwrap();
    let (shell, before) = (&session.shell, session.state());
    let scripts = shell.scripts(&memory::FAULT, &[LIMIT], 1);
    let refusal = shell.attempt(&scripts.inject).unwrap_err();
    let named = format!("{} cannot give", session.slice.display());
    assert!(refusal.contains(&named), "{refusal}");
    shell.run(&scripts.heal);
    assert_eq!(session.state(), before);
}

#[test]
#[ignore = "needs cgroup v2"]
fn a_container_that_starts_during_the_fault_keeps_its_group_and_loses_the_limit() {
    for container in [INNER, BESIDE] {
        let session = Session::new();
        let (shell, group) = (&session.shell, &session.group);
        let scripts = shell.scripts(&memory::FAULT, &[LIMIT], 1);
        shell.run(&scripts.inject);
        fs::create_dir_all(group.join(container)).unwrap();
        let payload = session.bystander.id().to_string();
        fs::write(group.join(container).join("cgroup.procs"), &payload).unwrap();
        if container == BESIDE {
            let controller = format!("+{}", read(group.join("cgroup.subtree_control")));
            fs::write(group.join("container/cgroup.subtree_control"), controller).unwrap();
        }
        let healed = shell.run(&scripts.heal);
        assert!(healed.starts_with("its limit is lifted"), "{healed}");
        assert_eq!(session.members(container), payload);
        assert!(!read(format!("/proc/{}/cgroup", shell.process.id())).contains("harness-limited"));
        let limit = fs::read_to_string(group.join("harness-limited").join(session.limit_file));
        assert_eq!(limit.as_deref().unwrap_or("max\n"), "max\n");

        let next = shell.scripts(&memory::FAULT, &[LIMIT], 2);
        shell.run(&next.inject);
        shell.run(&next.heal);
    }
}

/// A machine's root group as ordinary files, with the process in it.
fn fake_tree(controllers: &str) -> (tempfile::TempDir, Shell) {
    let folder = tempfile::tempdir().unwrap();
    let at = |name: &str| folder.path().join(name).display().to_string();
    fs::create_dir_all(at("root/harness-limited")).unwrap();
    for (file, text) in [
        (
            "mounts",
            &*format!("cgroup2 {} cgroup2 rw 0 0\n", at("root")),
        ),
        ("cgroup", "0::/\n"),
        ("root/cgroup.controllers", controllers),
        ("root/cgroup.subtree_control", controllers),
        (
            "root/harness-limited/memory.events",
            "high 0\nmax 2\noom_kill 0\n",
        ),
        ("root/harness-limited/memory.current", "0\n"),
        (
            "root/harness-limited/cpu.stat",
            "nr_throttled 2\nthrottled_usec 0\n",
        ),
    ] {
        fs::write(at(file), text).unwrap();
    }
    let shell = Shell::new(&[
        ("/proc/mounts", &at("mounts")),
        ("/proc/$1/cgroup", &at("cgroup")),
    ]);
    (folder, shell)
}

#[test]
fn limits_and_evidence_use_the_files_of_v2() {
    let (folder, shell) = fake_tree("cpu memory\n");
    let ours = folder.path().join("root/harness-limited");
    for (number, fault, option, (limit_file, limit), (counter_file, counters), evidence) in [
        (
            1,
            &memory::FAULT,
            LIMIT,
            ("memory.max", "4194304"),
            ("memory.events", "high 0\nmax 9\noom_kill 1\n"),
            "the limit was met 7 times, 1 processes killed for it",
        ),
        (
            2,
            &cpu::FAULT,
            "share=5%",
            ("cpu.max", "5000 100000"),
            ("cpu.stat", "nr_throttled 5\nthrottled_usec 250000\n"),
            "throttled 3 times, 250 ms in all",
        ),
    ] {
        assert_eq!(parse_lack(&shell.check(fault)), None);
        let scripts = shell.scripts(fault, &[option], number);
        shell.run(&scripts.inject);
        assert_eq!(read(ours.join(limit_file)), limit);
        let observed = || parse_observation(&shell.run(&scripts.observe));
        assert!(matches!(observed(), ScriptObservation::NotObserved(_)));
        fs::write(ours.join(counter_file), counters).unwrap();
        assert_eq!(observed(), ScriptObservation::Observed(evidence.to_owned()));
    }
    shell.run(&shell.scripts(&memory::FAULT, &[LIMIT], 1).heal);
    assert_eq!(read(ours.join("memory.max")), "max");
    assert_eq!(read(ours.join("cpu.max")), "5000 100000");
    assert!(!shell.notes.path().join("1").exists());
}

#[test]
fn only_a_default_is_lowered_until_it_is_met() {
    let (folder, shell) = fake_tree("cpu memory\n");
    let ours = folder.path().join("root/harness-limited");
    let cases: [(&Fault, &[&str], &str, &str); 4] = [
        (&memory::FAULT, &["limit=1MiB"], "memory.max", "1048576"),
        (&cpu::FAULT, &["share=5%"], "cpu.max", "5000 100000"),
        (&memory::FAULT, &[], "memory.max", "4096"),
        (&cpu::FAULT, &[], "cpu.max", "1000 1000000"),
    ];
    let mut observers = Vec::new();
    for (number, (fault, options, limit_file, limit)) in (1..).zip(cases) {
        let scripts = shell.scripts(fault, options, number);
        shell.run(&scripts.inject);
        for _ in 0..16 {
            let observed = parse_observation(&shell.run(&scripts.observe));
            assert!(matches!(observed, ScriptObservation::NotObserved(_)));
        }
        assert_eq!(read(ours.join(limit_file)), limit, "{fault} {options:?}");
        observers.push(scripts.observe);
    }
    // A kill need not count as `max`.
    fs::write(ours.join("memory.events"), "max 2\noom 1\noom_kill 1\n").unwrap();
    assert_eq!(
        shell.run(&observers[2]),
        "seen the limit, lowered to 4096 bytes, was met 1 times, 1 processes killed for it\n"
    );
}

#[test]
fn no_limit_of_memory_is_set_below_what_the_group_uses() {
    let (folder, shell) = fake_tree("memory\n");
    let ours = folder.path().join("root/harness-limited");
    fs::write(ours.join("memory.current"), "3145728\n").unwrap();
    let scripts = shell.scripts(&memory::FAULT, &[], 1);
    shell.run(&scripts.inject);
    assert_eq!(read(ours.join("memory.max")), "4194304");
    for (used, limit) in [("3145728", "4194304"), ("300000", "524288")] {
        fs::write(ours.join("memory.current"), used).unwrap();
        for _ in 0..16 {
            shell.run(&scripts.observe);
        }
        assert_eq!(read(ours.join("memory.max")), limit);
        assert_eq!(read(ours.join("memory.high")), "max");
    }
}

#[test]
fn a_controller_that_the_node_lacks_is_refused_with_a_remedy() {
    let (_folder, shell) = fake_tree("cpuset memory\n");
    let lack = parse_lack(&shell.check(&cpu::FAULT)).unwrap();
    assert!(lack.reason.ends_with("has no cpu controller"), "{lack:?}");
    assert!(
        lack.remedy
            .unwrap()
            .contains("write +cpu to cgroup.subtree_control")
    );
}
