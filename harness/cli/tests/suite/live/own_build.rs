//! `--with-file` and `--source`: a user's builds reach the nodes, and only those of the run that asked.

use std::process::Command;

use super::lab::run;
use crate::support::{Folder, expect_code, harness, stdout};

const BUILDS: &str = r"
umask 022
mkdir -p package/DEBIAN package/opt tree/opt tree/lib
printf 'Package: mine\nVersion: 1\nArchitecture: all\nMaintainer: none\nDescription: test\n' >package/DEBIAN/control
echo package | tee package/opt/a >package/opt/b
dpkg-deb --root-owner-group --build package mine.deb >/dev/null
echo folder | tee tree/opt/b >tree/lib/c
chmod 777 tree
";

fn lab(arguments: &[&str]) -> String {
    let output = harness().arg("lab").args(arguments).output().unwrap();
    expect_code(&output, 0);
    stdout(&output)
}

#[test]
fn own_builds_are_installed_recorded_and_not_inherited() {
    let folder = Folder::new();
    let built = Command::new("sh")
        .args(["-ec", BUILDS])
        .current_dir(folder.path())
        .status();
    assert!(built.unwrap().success());
    let [tree, package] =
        ["tree", "mine.deb"].map(|name| folder.path().join(name).display().to_string());
    let run = |more: &[&str]| {
        let output = run(
            &folder,
            &[
                &["--nodes", "1", "--workload", "set", "--time-limit", "1"],
                more,
            ]
            .concat(),
        );
        assert_eq!(output.status.code(), Some(0), "{output:?}");
        folder.json("meta.json")
    };

    let own = run(&["--with-file", &tree, "--with-file", &package]);
    let script = "cat /opt/a /opt/b /usr/lib/c; stat -c %a /";
    assert_eq!(
        lab(&["exec", "n1", "--", "sh", "-c", script]),
        "package\nfolder\nfolder\n755\n"
    );
    assert!(own["nodes"][0]["versions"]["own build mine.deb"].is_string());
    assert!(
        own["repeat"]
            .to_string()
            .contains(&format!("{tree},{package}"))
    );

    let plain = run(&["--down"]);
    assert!(!plain["nodes"].to_string().contains("own build"));
    lab(&["image", "remove", own["image_hash"].as_str().unwrap()]);
}

/// Our program is a script that starts the real daemon. `runs` counts the builds in one copy of the checkout.
const CHECKOUT: &str = r#"
mkdir 'my db'; cd 'my db'
printf '#!/bin/sh\n/usr/bin/dqlite-demo "$@"\n' >daemon
cat >make <<'END'
echo >>runs
install -D /bin/true $DESTDIR/usr/local/bin/idle
install daemon $DESTDIR/usr/local/bin/dqlite-demo
END
echo 'build-command: . ./make' >harness.yaml
git init; git add .; git -c user.name=t -c user.email=t@t commit -m .
"#;

#[test]
fn a_checkout_is_built_apart_and_must_be_what_the_nodes_run() {
    let folder = Folder::new();
    let sh = |script: &str| {
        let output = Command::new("sh")
            .args(["-ec", script])
            .current_dir(folder.path())
            .output()
            .unwrap();
        expect_code(&output, 0);
        stdout(&output)
    };
    let source = format!("--source={}/my db", folder.path().display());
    let run = |flag, code| {
        let output = run(
            &folder,
            &[
                &source,
                "--nodes=1",
                "--workload=set",
                "--time-limit=1",
                flag,
            ],
        );
        expect_code(&output, code);
        String::from_utf8_lossy(&output.stderr).into_owned()
    };
    sh(CHECKOUT);
    run("--down", 0);
    let (meta, commit) = (
        folder.json("meta.json"),
        sh("cd my*; git rev-parse HEAD; git status --short"),
    );
    assert_eq!(meta["system_versions"]["source"], commit.trim());
    let proof = meta["environment"]["source in use"].to_string();
    assert!(proof.contains(&sh("sha256sum my*/daemon")[..64]), "{proof}");

    sh("cd my*; sed -i /daemon/d make; touch -d 2001-01-01 make");
    let refusal = run("--down", 254);
    for part in ["no process uses /usr/local/bin/idle", "starts dqlite-demo"] {
        assert!(refusal.contains(part), "{refusal}");
    }

    sh("cd my*; echo 'echo \x1b[1mbuild\x1b[m $(wc -l <runs) by $(id -un); false' >>make");
    let refusal = run("--down", 254);
    for part in ["again in a clean folder", "build 1 by nobody"] {
        assert!(refusal.contains(part), "{refusal}");
    }
    run("--bisect", 125);
}

/// The rule for `data` lacks a dependency, and `mkdir` fails on a second build.
const UNTIDY_CHECKOUT: &str = r#"
mkdir untidy; cd untidy; echo 1 >data; echo 1 >notes
cat >make <<'END'
[ ! -e /proc/self/fd/7 ]
echo "proxy $https_proxy" >/dev/stderr
[ -f data.out ] || cp data data.out
[ ! -f wants-folder ] || mkdir build
install -D data.out $DESTDIR/opt/data
END
echo 'build-command: . ./make' >harness.yaml
git init; git add .; git -c user.name=t -c user.email=t@t commit -m .
"#;

#[test]
fn neither_side_of_a_comparison_is_made_of_old_objects() {
    let folder = Folder::new();
    let sh = |script: &str| {
        let mut shell = Command::new("sh");
        shell.args(["-ec", script]).arg(harness().get_program());
        let output = shell.current_dir(folder.path()).output().unwrap();
        expect_code(&output, 0);
        stdout(&output)
    };
    // The only run belongs to the other shard, so that only the builds are made.
    let build_after = |edit: &str| {
        sh(&format!(
            r#"cd untidy; {edit}; https_proxy=http://proxy.invalid "$0" explore --source . --base HEAD --shard 2/2 --max-episodes 1 7<make 2>&1 || true"#
        ))
    };
    let built_data = || {
        let plan = sh("cat untidy/results/campaigns/latest/campaign.json");
        let plan: serde_json::Value = serde_json::from_str(&plan).unwrap();
        let build = plan["configurations"][0]["options"]["with-file"].as_str();
        std::fs::read_to_string(format!("{}/opt/data", build.unwrap())).unwrap()
    };
    sh(UNTIDY_CHECKOUT);
    let text = build_after("echo 2 >notes");
    assert!(text.contains("build the same programs"), "{text}");
    let log = text
        .lines()
        .find_map(|line| line.split_once("output goes to "));
    let log = std::fs::read_to_string(log.unwrap().1).unwrap();
    assert_eq!(log, "proxy http://proxy.invalid\n");

    let text = build_after("echo 2 >data; touch wants-folder");
    assert!(!text.contains("build the same programs"), "{text}");
    assert_eq!(built_data(), "2\n");

    let text = build_after("echo 3 >data");
    assert!(text.contains("again in a clean folder"), "{text}");
    assert_eq!(built_data(), "3\n");
}

#[test]
#[ignore = "needs --full"]
fn a_change_with_which_no_cluster_forms_is_blamed_only_if_its_base_forms() {
    let folder = Folder::new();
    let sh = |script: &str, code| {
        let mut shell = Command::new("sh");
        shell.args(["-ec", script]).arg(harness().get_program());
        let output = shell.current_dir(folder.path()).output().unwrap();
        expect_code(&output, code);
        stdout(&output)
    };
    let explore = r#"cd my*; "$0" explore --source . --base HEAD --budget 8m --jobs 3"#;
    sh(CHECKOUT, 0);
    sh("cd my*; sed -i '1a exit 2' daemon", 0);
    let answer = sh(explore, 1);
    assert!(
        answer.contains("introduced  f0000000  the cluster does not form"),
        "{answer}"
    );
    sh(
        r#"cd my*; "$0" scenario run results/campaigns/latest/finding-f0000000.yaml --source ."#,
        1,
    );
    sh(r#"cd my*; "$0" run --source . --bisect --down"#, 125);

    sh(
        "cd my*; git -c user.name=t -c user.email=t@t commit -am .; echo >>daemon",
        0,
    );
    let answer = sh(explore, 255);
    assert!(answer.contains("also on the base  f0000000"), "{answer}");
}
