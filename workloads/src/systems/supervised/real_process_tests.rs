//! The scripts are run by a real shell against a real process.

use super::*;
use std::process::{Command, Stdio};

fn run(script: &str, base: &std::path::Path) -> String {
    assert!(script.contains(&base.display().to_string()), "{script}");
    let output = Command::new("/bin/sh")
        .args(["-c", script])
        .output()
        .expect("a shell");
    String::from_utf8_lossy(&output.stdout).into_owned()
}

/// Starts `sleep` as the process of a new base folder.
fn sleeper() -> tempfile::TempDir {
    let base = tempfile::tempdir().unwrap();
    let (at, argv) = (
        base.path().to_str().unwrap(),
        ["sleep".into(), "300".into()],
    );
    run(&scripts::start(at, "log", &[], &argv, ":", 5), base.path());
    base
}

#[test]
fn a_start_does_not_wait_again_for_a_stop_that_is_overdue() {
    let folder = sleeper();
    let (base, at) = (folder.path(), folder.path().to_str().unwrap());
    let ignored = parse(&run(&scripts::stop(at, ":", 0), base));
    assert!(matches!(ignored, Some(ScriptStatus::Alive(_))));
    let marker = base.join("stopping");
    let asked = std::fs::read_to_string(&marker).unwrap();
    let earlier = asked.trim().parse::<i64>().unwrap() - 1000;
    std::fs::write(marker, format!("{earlier}\n")).unwrap();
    let ended = run(&scripts::before_start(at, 200), base);
    assert_eq!(parse(&ended), Some(ScriptStatus::Absent));
    let record = std::fs::read_to_string("/proc/uptime").unwrap();
    let now: i64 = record.split('.').next().unwrap().parse().unwrap();
    assert!(now - earlier < 1200, "it waited the whole time again");
}

#[test]
fn a_start_keeps_the_exit_record_of_the_process_that_it_kills() {
    let folder = sleeper();
    let (base, at) = (folder.path(), folder.path().to_str().unwrap());
    std::fs::write(base.join("stopping"), "-1000\n").unwrap();
    // The first pause after the kill stands in for the supervisor.
    let late_record = format!(r#"sleep() {{ alive || echo killed >{at}/exit.json; }}"#);
    let start = scripts::before_start(at, 0);
    run(&format!("{late_record}\n{start}"), base);
    let records = std::fs::read_to_string(base.join("exits.jsonl")).unwrap();
    assert_eq!(records.trim(), "killed");
}

#[test]
fn a_start_waits_for_threads_that_outlive_the_main_thread() {
    const PROGRAM: &str = r#"#include <pthread.h>
#include <unistd.h>
static void *linger(void *flag) { while (access(flag, F_OK)) usleep(1000); return 0; }
int main(int count, char **words) { pthread_t t; pthread_create(&t, 0, linger, words[1]); pthread_exit(0); }"#;
    let folder = tempfile::tempdir().unwrap();
    let (base, at) = (folder.path(), folder.path().to_str().unwrap());
    std::fs::write(base.join("linger.c"), PROGRAM).unwrap();
    let begin = format!(
        r#"cd {at} && cc -pthread -o linger linger.c || exit
./linger may-end >/dev/null 2>&1 &
until grep -q '^State:.Z' /proc/$!/status; do sleep 0.01; done
cut -d' ' -f1,22 /proc/$!/stat >pid"#
    );
    run(&begin, base);
    // The thread ends only if the start pauses for it.
    let pause = format!("sleep() {{ touch {at}/may-end; }}");
    run(&format!("{pause}\n{}", scripts::before_start(at, 0)), base);
    let has_waited = base.join("may-end").exists();
    std::fs::write(base.join("may-end"), "").unwrap();
    assert!(has_waited);
}

#[test]
fn what_the_process_put_in_the_background_ends_with_it() {
    let marked = "setsid sleep 300 & echo $!; (sleep 300; :) & echo $!";
    let all = format!("{marked}; env -i sleep 300 & echo $!");
    let stop: fn(&str) -> String = |at| scripts::stop(at, scripts::TERM, 10);
    let restart: fn(&str) -> String = |at| scripts::before_start(at, 10);
    let bystander = sleeper();
    for (background, has_crashed, end) in [
        (&*all, false, stop),
        (&*all, false, scripts::kill),
        (marked, true, scripts::kill),
        (marked, true, restart),
    ] {
        let folder = tempfile::tempdir().unwrap();
        let (base, at) = (folder.path(), folder.path().to_str().unwrap());
        let server = format!("{background}; : >{at}/ready; exec sleep 300");
        let argv = ["sh".into(), "-c".into(), scripts::marked(at, &server)];
        run(&scripts::start(at, "log", &[], &argv, ":", 5), base);
        let comes_true = |condition: &str| {
            let wait =
                format!("for _ in $(seq 500); do {condition} && exec echo yes; sleep 0.02; done");
            run(&format!("cd {at}; read -r pid _ <pid; {wait}"), base) == "yes\n"
        };
        let living = "grep -qs ') [^Z]' $(sed 's|.*|/proc/&/stat|' log)";
        assert!(comes_true("[ -e ready ]"));
        if has_crashed {
            assert!(comes_true(
                "kill -9 $pid; ! grep -qs ') [^Z]' /proc/$pid/stat"
            ));
        }
        assert!(comes_true(living));
        run(&end(at), base);
        assert!(comes_true(&format!("! {living}")), "{}", end(at));
    }
    let kill = scripts::kill(bystander.path().to_str().unwrap());
    assert!(run(&kill, bystander.path()).starts_with("gone"));
}

#[test]
fn lxd_is_asked_to_stop_until_it_listens() {
    use crate::systems::{lxd::LxdFlavor, lxd_family::Options, rest_daemon::Product};

    let folder = sleeper();
    let (base, at) = (folder.path(), folder.path().to_str().unwrap());
    // `sh shutdown` runs this file in place of `lxd shutdown`.
    let client =
        "[ -e asked ] || { : >asked; echo 'Error: dial unix: connection refused' >&2; exit 1; }
        read -r pid _ <pid; kill $pid";
    std::fs::write(base.join("shutdown"), client).unwrap();
    let mut options = Options::<LxdFlavor>::default();
    options.daemon = "sh".to_owned();
    let stop = scripts::stop(at, &options.stop_command().1, 10);
    let ended = parse(&run(&format!("cd {at}\n{stop}"), base));
    run(&scripts::kill(at), base);
    assert!(matches!(ended, Some(ScriptStatus::Gone(_))), "{ended:?}");
}

#[test]
fn pause_resume_kill_and_wipe_are_seen() {
    let base = std::env::temp_dir().join(format!("harness-paths-{}", std::process::id()));
    std::fs::create_dir_all(&base).unwrap();
    let at = base.display().to_string();
    let env = [("A_NAME".to_owned(), "two words".to_owned())];
    let start = scripts::start(&at, "log", &env, &["sleep".into(), "300".into()], ":", 5);
    let mut shell = Command::new("/bin/sh")
        .args(["-c", &start])
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    shell.wait().unwrap();
    let probe = run(&scripts::probe(&at), &base);
    assert!(
        matches!(parse(&probe), Some(ScriptStatus::Running(_))),
        "{probe}"
    );
    let Some(ScriptStatus::Running(pid)) = parse(&probe) else {
        panic!("{probe}")
    };
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).unwrap();
    let pid_record = std::fs::read_to_string(base.join("pid")).unwrap();
    assert!(is_process(
        &stat,
        pid_record.split_whitespace().last().unwrap()
    ));
    assert!(!is_process(&stat, "1"));
    let environment = std::fs::read(format!("/proc/{pid}/environ")).unwrap();
    assert!(String::from_utf8_lossy(&environment).contains("A_NAME=two words"));
    let paused = run(&scripts::pause(&at), &base);
    assert!(
        matches!(parse(&paused), Some(ScriptStatus::State(_, ref state)) if state == "T"),
        "{paused}"
    );
    let resumed = run(&scripts::resume(&at), &base);
    assert!(
        matches!(parse(&resumed), Some(ScriptStatus::State(_, ref state)) if state != "T"),
        "{resumed}"
    );
    assert!(matches!(
        parse(&run(&scripts::kill(&at), &base)),
        Some(ScriptStatus::Gone(_))
    ));
    assert_eq!(
        parse(&run(&scripts::kill(&at), &base)),
        Some(ScriptStatus::Absent)
    );
    run(&scripts::wipe(&at, ":"), &base);
    assert_eq!(std::fs::read_dir(&base).unwrap().count(), 0);
    std::fs::remove_dir_all(&base).unwrap();
}

#[test]
fn a_server_behind_a_wrapper_is_paused_resumed_and_killed() {
    let folder = tempfile::tempdir().unwrap();
    let (base, at) = (folder.path(), folder.path().to_str().unwrap());
    // Like `su -`, the wrapper gives the server a new session and a new environment.
    let wrapper = format!("env -i setsid sleep 300 & echo $! >{at}/server; wait");
    let argv = ["sh".into(), "-c".into(), scripts::marked(at, &wrapper)];
    run(&scripts::start(at, "log", &[], &argv, ":", 5), base);
    let has_detached = format!(
        "for _ in $(seq 500); do grep -qsx sleep /proc/$(cat {at}/server)/comm && exec echo yes; sleep 0.02; done"
    );
    assert_eq!(run(&has_detached, base), "yes\n");
    let state_after = |script: String| {
        run(&script, base);
        let state = format!("cut -d' ' -f3 /proc/$(cat {at}/server)/stat | grep -v Z");
        run(&state, base).trim().to_owned()
    };
    assert_eq!(state_after(scripts::pause(at)), "T");
    assert!(["S", "R"].contains(&&*state_after(scripts::resume(at))));
    assert_eq!(state_after(scripts::kill(at)), "");
}

#[test]
fn a_process_that_listens_is_found_by_its_port() {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let script = scripts::running_listeners(listener.local_addr().unwrap().port());
    let is_found = || {
        let output = Command::new("/bin/sh").args(["-c", &script]).output();
        let found = String::from_utf8(output.unwrap().stdout).unwrap();
        found
            .lines()
            .any(|pid| pid == std::process::id().to_string())
    };
    assert!(is_found());
    drop(listener);
    assert!(!is_found());
}
