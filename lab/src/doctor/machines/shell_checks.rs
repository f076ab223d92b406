//! The checks of a machine: one shell command each, all run by one shell.

use super::{
    super::kernel_checks::{
        CORE_DUMPS, HTB, NETEM, NFTABLES, NUMGEN, NamespaceCheck, PROBE_ARCHITECTURE,
        judge_core_settings,
    },
    Check, CheckStatus, SystemNeeds, VersionCheck,
};
use crate::{cores, provider::ssh::NEEDS, shell::quote};

/// Prefix of result lines. Other output, such as a login banner, is ignored.
const LINE: &str = "harness-look";
/// Space below which a system cannot work, in KiB.
const SPACE_FAIL_KIB: u64 = 100 << 10;
/// Space below which it may run out, in KiB.
const SPACE_WARN_KIB: u64 = 1 << 20;

/// What a check that passes says.
#[derive(Clone)]
pub(super) enum PassDetail {
    /// The last line of its output.
    Output,
    Fixed(&'static str),
    /// That line, which is a version, with its generation. No output means that there is nothing to report.
    Generation(VersionCheck),
    /// The result of a function of that line, which may also be a warning.
    Judged(fn(&str) -> Check),
}

#[derive(Clone)]
pub(super) struct ShellCheck {
    pub name: String,
    /// Succeeds if the check passes. Its last output line is the detail.
    pub script: String,
    pub needs_root: bool,
    pub pass_detail: PassDetail,
    /// The feature that is unavailable if the check fails.
    pub lacks: Option<&'static str>,
    pub failure_status: CheckStatus,
    pub remedy: String,
}

pub(super) fn all(needs: &SystemNeeds) -> Vec<ShellCheck> {
    let mut checks: Vec<ShellCheck> = NEEDS
        .iter()
        .map(|need| ShellCheck {
            name: need.what.to_owned(),
            script: need.check.to_owned(),
            needs_root: !need.check.starts_with("command -v") && !need.check.starts_with("uname"),
            pass_detail: PassDetail::Output,
            lacks: None,
            failure_status: CheckStatus::Fail,
            remedy: need.remedy.to_owned(),
        })
        .collect();
    checks.push(programs(needs));
    checks.extend(version(needs));
    checks.extend(space(needs));
    checks.push(clock_service());
    checks.push(core_dumps());
    checks.extend([
        trial(&NFTABLES, NFTABLES.remedy),
        trial(&NETEM, "harness faults shows, once the lab is up, whether the agent's relay replaces it; otherwise use a kernel with sch_netem"),
        trial(&HTB, HTB.remedy),
        trial(&NUMGEN, NUMGEN.remedy),
        feature("FUSE", "grep -qw fuse /proc/filesystems", Some("fuse"), "run --data-layer", "use a kernel with FUSE"),
        feature("loop devices", "grep -qw loop /proc/devices", Some("loop"), "run --data-size", "use a kernel with loop devices"),
        probe_architecture(),
        feature("uprobes", "test -r /sys/bus/event_source/devices/uprobe/type", None, "crash points", "use a kernel with CONFIG_UPROBE_EVENTS, and mount /sys"),
        feature("bpf", "test -e /proc/sys/kernel/unprivileged_bpf_disabled", None, "crash points", "use a kernel with CONFIG_BPF_SYSCALL"),
    ]);
    checks
}

fn programs(needs: &SystemNeeds) -> ShellCheck {
    let words: Vec<String> = needs
        .programs
        .iter()
        .map(|program| quote(program))
        .collect();
    ShellCheck {
        name: needs.name.clone(),
        script: format!(
            "for program in {}; do command -v \"$program\" || {{ echo \"there is no $program\"; exit 1; }}; done",
            words.join(" ")
        ),
        needs_root: false,
        pass_detail: PassDetail::Fixed("is installed"),
        lacks: None,
        failure_status: CheckStatus::Fail,
        remedy: needs.install.clone(),
    }
}

/// Silent where the program is missing, which [`programs`] reports.
pub(super) fn version(needs: &SystemNeeds) -> Option<ShellCheck> {
    let version = needs.version.as_ref()?;
    Some(ShellCheck {
        name: format!("{} version", needs.name),
        script: format!(
            "command -v {} >/dev/null || exit 0\n{}",
            quote(needs.programs.first()?),
            version.command
        ),
        needs_root: false,
        pass_detail: PassDetail::Generation(version.clone()),
        lacks: None,
        failure_status: CheckStatus::Fail,
        remedy: "install the libraries that it needs, or set LD_LIBRARY_PATH under `environment` in the system's options file".to_owned(),
    })
}

/// Space where the system's folder is, or will be made.
fn space(needs: &SystemNeeds) -> [ShellCheck; 2] {
    let folder = quote(&needs.folder.to_string_lossy());
    let check = |least_kib: u64, without| ShellCheck {
        name: "disk".to_owned(),
        script: format!(
            "at={folder}; until [ -d \"$at\" ]; do at=$(dirname \"$at\"); done\n\
             free=$(df -Pk \"$at\" | awk 'END {{ print $(NF-2) }}')\n\
             echo \"$((free / 1024)) MiB are free at $at\"; [ \"$free\" -ge {least_kib} ]"
        ),
        needs_root: false,
        pass_detail: PassDetail::Fixed("has room"),
        lacks: None,
        failure_status: without,
        remedy: "free some space there".to_owned(),
    };
    [
        check(SPACE_FAIL_KIB, CheckStatus::Fail),
        check(SPACE_WARN_KIB, CheckStatus::Warn),
    ]
}

/// Units of systemd that keep the clock right, as Debian, Ubuntu, Fedora and SUSE call them.
pub const CLOCK_SERVICES: &str = "systemd-timesyncd chrony chronyd ntpsec ntp ntpd openntpd";

fn clock_service() -> ShellCheck {
    ShellCheck {
        name: "clock service".to_owned(),
        script: format!(
            "if tr '\\0' '\\n' </proc/1/environ 2>/dev/null | grep -q '^container=' || [ -e /run/systemd/container ] || [ -e /.dockerenv ] \\\n\
             || grep -q '^[0-9]* [0-9]* [^ ]* [^ ]* / .* - overlay ' /proc/self/mountinfo; then\n\
             echo 'a container shares the clock of its host'; exit 0; fi\n\
             for service in {CLOCK_SERVICES}; do\n\
             systemctl is-active --quiet $service 2>/dev/null && {{ echo \"$service\"; exit 0; }}; done\n\
             for program in chronyd ntpd; do pgrep -x $program >/dev/null && {{ echo $program; exit 0; }}; done\n\
             echo 'none runs, so clocks drift apart'; exit 1"
        ),
        needs_root: false,
        pass_detail: PassDetail::Output,
        lacks: None,
        failure_status: CheckStatus::Warn,
        remedy: "apt-get install systemd-timesyncd, then timedatectl set-ntp true".to_owned(),
    }
}

/// Takes precedence over the check of the kernel's uprobes, which has the same name.
fn probe_architecture() -> ShellCheck {
    ShellCheck {
        name: "uprobes".to_owned(),
        script: format!(
            "[ \"$(uname -m)\" = {PROBE_ARCHITECTURE} ] || {{ echo \"the agent sets none on $(uname -m)\"; exit 1; }}"
        ),
        needs_root: false,
        pass_detail: PassDetail::Fixed("crash points"),
        lacks: Some("crash points"),
        failure_status: CheckStatus::Warn,
        remedy: "use machines of x86-64".to_owned(),
    }
}

fn core_dumps() -> ShellCheck {
    ShellCheck {
        name: CORE_DUMPS.to_owned(),
        script: cores::SETTINGS_SCRIPT.to_owned(),
        needs_root: true,
        pass_detail: PassDetail::Judged(judge_core_settings),
        lacks: None,
        failure_status: CheckStatus::Warn,
        remedy: "check that /bin/sh works there for this user".to_owned(),
    }
}

/// Runs a kernel check on the machine, in a new network namespace, unless that would load a module.
fn trial(trial: &NamespaceCheck, remedy: &str) -> ShellCheck {
    let loadable = trial.module.map(loadable).unwrap_or_default();
    ShellCheck {
        name: trial.name.to_owned(),
        script: format!(
            "{loadable}unshare --net -- /bin/sh -c {}",
            quote(trial.script)
        ),
        needs_root: true,
        pass_detail: PassDetail::Fixed(trial.detail),
        lacks: (trial.failure_status == CheckStatus::Warn).then_some(trial.detail),
        failure_status: trial.failure_status,
        remedy: remedy.to_owned(),
    }
}

fn feature(
    name: &str,
    there: &str,
    module: Option<&str>,
    offers: &'static str,
    remedy: &str,
) -> ShellCheck {
    let loadable = module.map(loadable).unwrap_or_default();
    ShellCheck {
        name: name.to_owned(),
        script: format!("{there} && exit 0\n{loadable}echo 'the kernel has none'; exit 1"),
        needs_root: false,
        pass_detail: PassDetail::Fixed(offers),
        lacks: Some(offers),
        failure_status: CheckStatus::Warn,
        remedy: remedy.to_owned(),
    }
}

/// Succeeds at once where the kernel has a module that is not loaded.
fn loadable(module: &str) -> String {
    let file = module.replace('_', "[-_]");
    format!(
        "grep -q '^{module} ' /proc/modules || {{ grep -q '/{file}\\.ko' \"/lib/modules/$(uname -r)/modules.dep\" 2>/dev/null && exit 0; }}\n"
    )
}

/// A script that runs these checks and prints a numbered line for each.
pub(super) fn script(checks: &[(usize, &ShellCheck)]) -> String {
    let mut script = format!(
        "LC_ALL=C PATH=\"$PATH:/usr/local/sbin:/usr/sbin:/sbin\"; export LC_ALL PATH\n\
         look() {{ said=$( (eval \"$2\") 2>&1 </dev/null); code=$?; \
         printf '%s\\n' \"{LINE} $1 $code $(printf '%s\\n' \"$said\" | tail -n 1)\"; }}\n"
    );
    for (number, check) in checks {
        script.push_str(&format!("look {number} {}\n", quote(&check.script)));
    }
    // The shell reads the script as it goes: nothing may end it early.
    format!("{{\n{script}exit 0\n}}\n")
}

/// Parses the script's output.
pub(super) fn read(checks: &[(usize, &ShellCheck)], text: &str) -> Vec<Check> {
    let lines: Vec<(usize, i32, &str)> = text.lines().filter_map(line).collect();
    let mut findings: Vec<Check> = Vec::new();
    for (number, check) in checks {
        let output = lines.iter().find(|(of, ..)| of == number);
        let finding = match output {
            Some((_, 0, output)) => match &check.pass_detail {
                PassDetail::Output => Check::pass(&check.name, *output),
                PassDetail::Fixed(detail) => Check::pass(&check.name, *detail),
                PassDetail::Judged(judge) => judge(output),
                PassDetail::Generation(_) if output.is_empty() => continue,
                PassDetail::Generation(version) => {
                    let generation = version.describe(output);
                    Check::pass(&check.name, format!("{output}, generation {generation}"))
                }
            },
            Some((_, _, output)) => {
                let output = if output.is_empty() {
                    "not there"
                } else {
                    output
                };
                let detail = match check.lacks {
                    Some(lacks) => format!("not offered: {lacks}; {output}"),
                    None => (*output).to_owned(),
                };
                Check::problem(&check.name, check.failure_status, detail, &check.remedy)
            }
            None => Check::warn(
                &check.name,
                "was not checked: the shell exited early",
                "check that /bin/sh works there for this user",
            ),
        };
        // Among checks with the same name, the first that does not pass counts.
        match findings.iter_mut().find(|known| known.name == finding.name) {
            Some(known) if known.status == CheckStatus::Pass => *known = finding,
            Some(_) => {}
            None => findings.push(finding),
        }
    }
    findings
}

fn line(line: &str) -> Option<(usize, i32, &str)> {
    let mut words = line.strip_prefix(LINE)?.trim_start().splitn(3, ' ');
    let (number, code) = (words.next()?.parse().ok()?, words.next()?.parse().ok()?);
    Some((number, code, words.next().unwrap_or_default().trim()))
}

#[cfg(test)]
mod tests {
    use std::{
        io::Write as _,
        process::{Command, Stdio},
    };

    use super::*;

    fn run(script: &str) -> String {
        let mut child = Command::new("/bin/sh")
            .arg("-s")
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        child
            .stdin
            .take()
            .unwrap()
            .write_all(script.as_bytes())
            .unwrap();
        String::from_utf8(child.wait_with_output().unwrap().stdout).unwrap()
    }

    fn shell_check(name: &str, script: &str, without: CheckStatus) -> ShellCheck {
        ShellCheck {
            name: name.to_owned(),
            script: script.to_owned(),
            needs_root: false,
            pass_detail: PassDetail::Output,
            lacks: None,
            failure_status: without,
            remedy: "fix it".to_owned(),
        }
    }

    /// A check that exits, reads stdin or uses quotes does not affect the others.
    #[test]
    fn checks_are_independent() {
        let checks = [
            shell_check("a", "cat; exit 3", CheckStatus::Fail),
            shell_check(
                "b",
                "echo \"it's $((1+1))\"; echo 'last \"line\"'",
                CheckStatus::Fail,
            ),
            shell_check("c", "no-such-program-at-all", CheckStatus::Warn),
            shell_check("d", "true", CheckStatus::Fail),
            shell_check("d", "echo little; false", CheckStatus::Warn),
        ];
        let numbered: Vec<(usize, &ShellCheck)> = checks.iter().enumerate().collect();
        let text = format!("Welcome!\n{}", run(&script(&numbered)));
        let seen: Vec<(String, CheckStatus, String)> = read(&numbered, &text)
            .into_iter()
            .map(|finding| (finding.name, finding.status, finding.detail))
            .collect();
        assert_eq!(seen[0], ("a".into(), CheckStatus::Fail, "not there".into()));
        assert_eq!(
            seen[1],
            ("b".into(), CheckStatus::Pass, "last \"line\"".into())
        );
        assert_eq!((&*seen[2].0, seen[2].1), ("c", CheckStatus::Warn));
        assert!(seen[2].2.contains("not found"), "{seen:?}");
        assert_eq!(
            seen[3..],
            [("d".into(), CheckStatus::Warn, "little".into())]
        );
        let cut = read(&numbered, &text[..text.len() / 2]);
        assert!(
            cut.iter()
                .any(|finding| finding.detail.contains("not checked"))
        );
    }

    /// Runs the real checks locally, to catch shell syntax errors.
    #[test]
    fn machine_checks_are_valid_shell() {
        let needs = SystemNeeds {
            name: "shell".into(),
            programs: vec!["sh".into(), "no such program".into()],
            install: "apt-get install it".into(),
            version: Some(VersionCheck {
                command: "echo 6.9".into(),
                generation: |version| (version == "6.9").then_some("new"),
            }),
            ports: vec![],
            folder: "/srv/nobody/made/this".into(),
        };
        let checks = all(&needs);
        let numbered: Vec<(usize, &ShellCheck)> = checks.iter().enumerate().collect();
        let findings = read(&numbered, &run(&script(&numbered)));
        let of = |name: &str| findings.iter().find(|it| it.name == name).unwrap();
        assert_eq!(of("shell").detail, "there is no no such program");
        let here = judge_core_settings(&run(cores::SETTINGS_SCRIPT));
        assert_eq!(of(CORE_DUMPS).detail, here.detail);
        assert_eq!(of("shell version").detail, "6.9, generation new");
        assert_eq!(of("shell").mend.as_deref(), Some("apt-get install it"));
        assert!(
            ["has room", "MiB are free"]
                .iter()
                .any(|it| of("disk").detail.contains(it))
        );
        let on_arm = format!("uname() {{ echo aarch64; }}\n{}", script(&numbered));
        let on_arm = read(&numbered, &run(&on_arm));
        let probes = on_arm.iter().find(|it| it.name == "uprobes").unwrap();
        assert_eq!(probes.status, CheckStatus::Warn);
        assert!(probes.detail.ends_with("none on aarch64"), "{probes:?}");
        for finding in &findings {
            let broken = ["yntax", "nexpected", "not checked"];
            assert!(
                !broken.iter().any(|it| finding.detail.contains(it)),
                "{finding:?}"
            );
        }
    }
}
