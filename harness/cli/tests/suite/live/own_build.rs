//! `--with-file`: a user's package and folder reach the nodes, and only those of the run that asked.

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
