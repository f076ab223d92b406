//! An operator's procedures on real clusters.

use std::{fs, os::unix::fs::PermissionsExt};

use serde_json::Value;

use super::lab::{holds_on, lab, lines, on, run};
use crate::support::{Folder, checker, expect_code, stderr};

/// On a busy machine the load may acknowledge no write within a second, and a run without one is unknown.
const WRITE: &str = "{send: add, via: n1, within: 60s}";

/// Runs these steps on three members and one further node, and returns the verdict.
fn verdict_of(folder: &Folder, steps: &[&str], options: &[&str], code: i32) -> Value {
    let file = folder.path().join("steps.yaml");
    let steps = String::from_iter(steps.iter().map(|step| format!("  - {step}\n")));
    let text = format!(
        "title: Procedures\noptions: {{initial: 3, rate: 5}}\nsteps:\n  - {WRITE}\n  - wait: 1s\n{steps}  - wait: 1s\nreproduced: [checker: procedures]\n"
    );
    fs::write(&file, text).unwrap();
    let scenario = format!("--scenario={}", file.display());
    expect_code(&run(folder, &[&[&*scenario], options].concat()), code);
    folder.json("verdict.json")
}

fn summary(verdict: &Value) -> &str {
    checker(verdict, "procedures")["summary"].as_str().unwrap()
}

#[test]
fn an_upgrade_that_was_begun_is_finished_and_undone_after_the_run() {
    let folder = Folder::new();
    let build = folder.path().join("build");
    fs::create_dir_all(build.join("usr/share")).unwrap();
    fs::write(build.join("usr/share/new-release"), "").unwrap();
    // Another build of the server: the same with one more byte.
    let server = build.join("usr/local/bin/dqlite-demo");
    fs::create_dir_all(server.parent().unwrap()).unwrap();
    let script = "#!/bin/sh\nnew=$(mktemp -d)/dqlite-demo\ncp /usr/bin/dqlite-demo $new && echo >>$new && exec $new \"$@\"\n";
    fs::write(&server, script).unwrap();
    fs::set_permissions(&server, fs::Permissions::from_mode(0o755)).unwrap();
    let steps = [
        "upgrade: n2",
        "{shell: test -e /usr/share/new-release, via: n2}",
        "{shell: test -e /usr/share/new-release, via: n1, expect: error}",
    ];
    let release = format!("--upgrade-to={}", build.display());
    let verdict = verdict_of(&folder, &steps, &[&release, "--settle=5s"], 0);
    assert_eq!(summary(&verdict), "5 × upgrade");
    assert!(holds_on("all", "test ! -e /usr/share/new-release"));
}

#[test]
fn an_upgrade_that_changes_nothing_is_unknown_and_heal_undoes_or_names_what_is_left() {
    let options = ["--upgrade-command=true", "--settle=5s", "--leave-running"];
    let verdict = verdict_of(
        &Folder::new(),
        &["readdress: n1", "upgrade: n2"],
        &options,
        2,
    );
    assert!(
        summary(&verdict).contains("changed no program"),
        "{verdict}"
    );
    let addresses = || {
        on("n1", "ip -o -4 address show scope global")
            .lines()
            .count()
    };
    assert_eq!(addresses(), 2);
    let healed = stderr(&lab(&["heal"]));
    assert_eq!(addresses(), 1, "{healed}");
    assert!(
        healed.contains("n2: keeps what upgrade-command") && !healed.contains("nothing of any"),
        "{healed}"
    );
}

#[test]
fn a_member_moves_and_then_survives_the_others_with_its_data() {
    let steps = ["readdress: n1", "wait: 1s", "lose: n2+n3", "recover: n1"];
    let folder = Folder::new();
    let verdict = verdict_of(&folder, &steps, &[], 0);
    assert_eq!(summary(&verdict), "1 × lose, 1 × recover, 1 × readdress");
    let history = fs::read_to_string(folder.latest().join("history.jsonl")).unwrap();
    assert!(history.contains(r#""held":["#) && !history.contains(r#""held":[]"#));
    let report = fs::read_to_string(folder.latest().join("report.html")).unwrap();
    assert!(report.contains("◆ readdress") && report.contains("◆ recover"));
    assert!(!report.contains(" at once · term"));
}

#[test]
fn a_file_has_the_steps_of_its_procedures() {
    let folder = Folder::new();
    let lab = folder.path().join("lab.yaml");
    fs::write(
        &lab,
        "provider: lxc\nnodes: 4\nsuite: trixie\nwith: [etcd, nats, ovsdb]\n",
    )
    .unwrap();
    let options = [
        "--system=ovsdb",
        "--settle=3s",
        &format!("--lab={}", lab.display()),
    ];
    let verdict = verdict_of(&folder, &["lose: n2+n3", "recover: n1"], &options, 0);
    assert_eq!(summary(&verdict), "1 × lose, 1 × recover");
}

#[test]
#[ignore = "needs --full"]
fn incus_gets_another_name_and_certificate_and_replaces_a_member() {
    let steps = [
        "rename: n2",
        "rotate-certificate: n1",
        "{rebuild: n3, expect: error}",
    ];
    let verdict = verdict_of(
        &Folder::new(),
        &steps,
        &["--system=incus", "--suite=trixie"],
        0,
    );
    assert_eq!(
        summary(&verdict),
        "1 × rebuild, 1 × rename, 1 × rotate-certificate"
    );
}

#[test]
#[ignore = "needs --full"]
fn incus_refuses_a_foreign_address_itself_and_follows_an_operators_roles() {
    let steps = [
        "{join: n4, fail-by: refused-address, expect: error, matches: cannot assign requested address}",
        "join: n4",
        "{shell: incus cluster role add n4 database-client, via: n1}",
        "{shell: incus cluster role add n3 database-client, via: n1}",
    ];
    verdict_of(
        &Folder::new(),
        &steps,
        &["--system=incus", "--suite=forky"],
        0,
    );
}

/// Stands in for a release of LXD that edits one member: its archive holds the edit, which the others apply as they start.
const EDITS_ONE: &str = r#"cat >/usr/local/bin/lxd <<'END' && chmod +x /usr/local/bin/lxd
#!/bin/sh
archive=$LXD_DIR/database/lxd_recovery_db.tar.gz
if [ "$*" = "cluster edit" ]; then touch /tmp/edited; gzip >$archive; exit; fi
if [ "$1" = --group ] && [ -e $archive ]; then zcat $archive | /usr/bin/lxd cluster edit && rm $archive; fi
exec /usr/bin/lxd "$@"
END"#;

#[test]
#[ignore = "needs --full"]
fn an_edit_that_leaves_an_archive_is_made_on_one_member() {
    let install = serde_json::json!({ "shell": EDITS_ONE, "via": "n1+n2+n3" }).to_string();
    let steps = [&install, "load: off", "readdress: n2"];
    verdict_of(&Folder::new(), &steps, &["--system=lxd"], 0);
    let edited = ["n1", "n2", "n3"].map(|node| holds_on(node, "test -e /tmp/edited"));
    assert_eq!(edited, [true, false, false]);
}

#[test]
fn the_tours_of_go_dqlite_pass() {
    let tours = "values statements connections members roles transports options storage contention wire leaks native";
    let steps = Vec::from_iter(
        tours
            .split(' ')
            .map(|tour| format!("procedure: tour-{tour}:n2")),
    );
    let steps = Vec::from_iter(steps.iter().map(String::as_str));
    let options = [
        "--system=dqlite@app",
        "--suite=forky",
        "--roles-interval=1s",
        "--poison-memory",
    ];
    let folder = Folder::new();
    verdict_of(&folder, &steps, &options, 0);
    let passed = lines(&folder, "history.jsonl").into_iter().filter(|event| {
        event["type"] == "ok" && event["f"].as_str().is_some_and(|f| f.starts_with("tour-"))
    });
    assert_eq!(passed.count(), steps.len());
}
