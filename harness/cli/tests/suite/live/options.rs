//! A run of a checkout or of an image is prepared twice: before the build or the pinning, and after it. No option may be
//! lost on the way.

use std::{collections::BTreeSet, fs, process::Command};

use harness_config::options::unquoted;
use harness_engine::options::declared;
use harness_lab::state::StateFolder;

use super::system_files::LAB;
use crate::support::{Folder, expect_code, harness, stdout};

/// The options that each of the runs gets. No value is the default.
const GIVEN: &[(&str, &str)] = &[
    ("system", "etcd"),
    ("workload", "register"),
    ("nemesis", "pause:n1@at=100ms"),
    ("scenario", "scenario.yaml"),
    ("variant", "other"),
    ("checks", "checks"),
    ("api-file", "api.yaml"),
    ("nodes", "1"),
    ("time-limit", "9s"),
    ("seed", "0x2a"),
    ("rate", "7.0"),
    ("concurrency", "3"),
    ("skip-operations", "cas"),
    ("op-timeout", "3s"),
    ("recovery-timeout", "50s"),
    ("model", "linearizable"),
    ("checker-options", r#"{"linearizable":{"ignore":["x"]}}"#),
    ("service-bounds", "no-write=50s"),
    ("strict-service", "true"),
    ("sync-formed", "true"),
    ("restarts", "2"),
    ("interval", "1s/1s"),
    ("agent-heals-after", "40s"),
    ("lab", "lab.yaml"),
    ("provider", "lxc"),
    ("suite", "trixie"),
    ("results", "."),
    ("trace", "true"),
    ("check-timeout", "100s"),
    ("check-memory", "3000"),
    ("settle", "9s"),
    ("client-at", "controller"),
    ("data-layer", "true"),
    ("reads", "log"),
    ("set", "election-ms=900"),
    ("saved-cluster", "true"),
    ("coverage", "true"),
];

/// These say what is tested, and so differ between the runs.
const OF_PRODUCT: [&str; 6] = [
    "image",
    "source",
    "build-command",
    "build-packages",
    "with-file",
    "upgrade-from",
];
/// A run of etcd with the options above refuses these.
const REFUSED: [&str; 4] = ["sql", "ballast", "data-size", "changed-lines"];

const SCENARIO: &str = "title: A server is killed behind the harness's back
steps:
  - wait: 2s
  - {shell: \"kill -KILL $(cut -d' ' -f1 /srv/harness/etcd/pid)\", via: n1}
  - wait: 2s
variants: [{name: other}]
reproduced: [checker: crashes]
";

/// Makes a checkout that wraps the package's server, and an image with the package's programs from the folder `$1`.
const PRODUCTS: &str = r#"
mkdir checkout root
printf '#!/bin/sh\n/usr/bin/etcd "$@"\n' >checkout/etcd
echo 'build-command: install -D etcd $DESTDIR/usr/local/bin/etcd' >checkout/harness.yaml
libraries=$(ldd "$1/usr/bin/etcd" | grep -o '/[^ ]*' | cut -c2-)
tar -chC "$1" usr/bin/etcd usr/bin/etcdctl $libraries | tar -xC root
chmod -R a+rX root
tar -cf layer.tar --owner=0 --group=0 -C root .
umoci init --layout image
umoci new --image image:1
umoci raw add-layer --image image:1 layer.tar
"#;

fn project() -> Folder {
    let folder = Folder::new();
    for (name, text) in [
        ("lab.yaml", LAB),
        ("scenario.yaml", SCENARIO),
        ("known.yaml", "known: [{title: Mine, words: e}]"),
    ] {
        fs::write(folder.path().join(name), text).unwrap();
    }
    fs::create_dir(folder.path().join("checks")).unwrap();
    let build = "lab image build --suite=trixie --with=etcd,nats,ovsdb";
    let built = stdout(&harness().args(build.split(' ')).output().unwrap());
    let state = StateFolder::locate_from_environment().unwrap();
    let image = state.images().join(built.split(' ').next().unwrap());
    let mut shell = Command::new("sh");
    shell
        .args(["-ec", PRODUCTS, "sh"])
        .arg(image.join("rootfs"));
    expect_code(&shell.current_dir(folder.path()).output().unwrap(), 0);
    folder
}

#[test]
fn each_option_arrives_in_a_run_of_a_package_a_checkout_and_an_image() {
    let of_etcd = declared::of_systems().filter(|(system, _)| *system == "etcd");
    let all = declared::COMMON
        .iter()
        .chain(of_etcd.map(|(_, option)| option));
    let mut lacking = BTreeSet::from_iter(all.map(|option| option.name));
    lacking.retain(|name| !OF_PRODUCT.contains(name) && !REFUSED.contains(name));
    lacking.retain(|name| GIVEN.iter().all(|(given, _)| given != name));
    assert!(lacking.is_empty(), "add to this test: {lacking:?}");

    let folder = project();
    for (product, evidence) in [
        (None, "etcd-server"),
        (Some("--source=checkout"), "source in use"),
        (Some("--image=./image"), "image@sha256:"),
    ] {
        let mut run = harness();
        run.args(["run", "--fail-on=new", "--known=known.yaml", "--down"]);
        run.args(
            GIVEN
                .iter()
                .map(|(name, value)| format!("--{name}={value}")),
        );
        let output = run
            .args(product)
            .current_dir(folder.path())
            .output()
            .unwrap();
        expect_code(&output, 0);
        assert!(stdout(&output).contains("known: Mine"), "{output:?}");
        assert!(super::lab::status()["lab"].is_null(), "{product:?}");

        let meta = folder.json("meta.json");
        assert!(meta.to_string().contains(evidence), "{product:?}");
        for (name, value) in GIVEN {
            let arrived = unquoted(&meta["settings"][name]["value"]);
            assert_eq!(arrived, *value, "{name} of {product:?}");
        }
    }
}
