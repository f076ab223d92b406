//! Products from container images. The images are made here, from the programs that the lab's nodes have.

mod entry_point;
mod registry;

use std::{
    env, fs,
    path::PathBuf,
    process::{Command, Output},
};

use harness_lab::state::StateFolder;
use serde_json::json;

use super::system_files::LAB;
use crate::support::{Folder, expect_code, harness, stderr, stdout};

/// Makes the OCI folder `image` from `layer.tar`.
const MAKE_IMAGE: &str = "
umoci init --layout image
umoci new --image image:1
umoci raw add-layer --image image:1 layer.tar
umoci config --image image:1 --config.entrypoint /usr/bin/etcd --config.user 1001 \
  --config.env GOTRACEBACK=crash --config.exposedports 2380/tcp --config.volume /etcd-data
";

struct Project(Folder);

impl Project {
    fn new() -> Self {
        let project = Self(Folder::new());
        fs::write(project.path("lab.yaml"), LAB).unwrap();
        project
    }

    /// With an image that has etcd's two programs and what they link to, and so no shell.
    fn with_etcd() -> Self {
        let project = Self::new();
        let built =
            stdout(&project.harness("lab image build --suite=trixie --with=etcd,nats,ovsdb"));
        let state = StateFolder::locate_from_environment().unwrap();
        let image = state.images().join(built.split(' ').next().unwrap());
        project.shell(&format!(
            "mkdir root && cd '{}/rootfs'
            tar -ch usr/bin/etcd usr/bin/etcdctl $(ldd usr/bin/etcd | grep -o '/[^ ]*' | cut -c2-) | tar -xC \"$OLDPWD/root\"
            cd - && chmod -R a+rX root && tar -cf layer.tar --owner=0 --group=0 -C root .",
            image.display()
        ));
        project.shell(MAKE_IMAGE);
        project
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn shell(&self, script: &str) -> String {
        let mut shell = Command::new("sh");
        let output = shell.args(["-ec", script]).current_dir(self.0.path());
        let output = output.output().unwrap();
        expect_code(&output, 0);
        stdout(&output)
    }

    fn harness(&self, arguments: &str) -> Output {
        let mut command = harness();
        command.current_dir(self.0.path());
        command.env("HARNESS_RESULTS", self.0.path());
        command.env("REGISTRY_AUTH_FILE", self.path("auth.json"));
        let path = format!("{}:{}", self.0.path().display(), env::var("PATH").unwrap());
        command.env("HOME", self.0.path()).env("PATH", path);
        command.args(arguments.split(' ')).output().unwrap()
    }

    fn scenario(&self, text: &str, flags: &str) -> Output {
        fs::write(self.path("scenario.yaml"), text).unwrap();
        self.harness(&format!(
            "scenario run scenario.yaml --lab=lab.yaml {flags}"
        ))
    }
}

#[test]
fn etcd_from_an_image_is_defragmented_and_upgraded_and_its_core_has_a_backtrace() {
    let project = Project::with_etcd();
    project.shell(
        "echo second >>root/usr/bin/etcd && tar -cf newer.tar -C root usr/bin/etcd
         cp -r image second && umoci raw add-layer --image second:1 newer.tar
         skopeo copy --quiet oci:second:1 docker-archive:second.tar && gzip -1 second.tar",
    );
    let scenario = r#"
title: etcd from an image
options: {system: etcd, workload: membership, initial: 3, upgrade-to: ./second.tar.gz}
steps:
  - shell: in-image sh -c 'echo $(id -u) $GOTRACEBACK; test ! -e /bin/sh'
    via: n1
    matches: 1001 crash
  - {shell: in-image python3 -IS -c 'import json', via: n1}
  - procedure: defragment:n1
  - upgrade: n1+n2+n3
  - wait: settled
  - shell: pid=$(cut -d' ' -f1 /srv/harness/etcd/pid); tail -c7 /proc/$pid/exe && kill -ABRT $pid
    via: n2
    matches: second
  - wait: 2s
skip: [recover, settle, probes, final-reads]
reproduced: [checker: crashes]
"#;
    expect_code(&project.scenario(scenario, "--image=./image"), 1);
    let backtrace = fs::read_to_string(project.0.latest().join("backtraces/n2.txt")).unwrap();
    // The signal may interrupt any goroutine, and the stack of each ends in this function.
    assert!(backtrace.contains("runtime.goexit"), "{backtrace}");
    // Under sudo, many machines allow no core dumps.
    let are_cores_lost = project
        .0
        .json("verdict.json")
        .to_string()
        .contains("cores-lost");
    assert!(
        are_cores_lost || backtrace.contains("terminated with signal SIGABRT"),
        "{backtrace}"
    );
    let digest = registry::digest(&project.path("image"));
    assert!(stdout(&project.harness("show latest")).contains(&format!("image@{digest}")));
}

#[test]
fn a_registry_needs_its_password_and_no_run_keeps_that() {
    let project = Project::with_etcd();
    let address = registry::serve(project.path("image"));
    let new = format!("system new mine --image={address}/etcd:1");
    let refused = project.harness(&new);
    expect_code(&refused, 254);
    assert!(stderr(&refused).contains("docker login"));

    // As Docker does with a keyring, a helper keeps the login in the home folder.
    fs::write(project.path("auth.json"), r#"{"auths": {}}"#).unwrap();
    let login = json!({"Username": "tester", "Secret": "open-sesame"});
    project.shell(&format!(
        r#"mkdir .docker && echo '{{"credsStore": "home"}}' >.docker/config.json && echo '{login}' >login
        printf '#!/bin/sh\ngrep -qx {address} && cat "$HOME/login"\n' >docker-credential-home
        chmod +x docker-credential-home"#
    ));
    expect_code(&project.harness(&new), 0);
    let draft = fs::read_to_string(project.path("mine.yaml")).unwrap();
    for line in [r#"program: "/usr/bin/etcd""#, "ports: [2380]", "/etcd-data"] {
        assert!(draft.contains(line), "{draft}");
    }

    let run = format!(
        "run --system=etcd --image={address}/etcd:1 --lab=lab.yaml --nodes=1 --workload=unique-ids --rate=10 --time-limit=2"
    );
    expect_code(&project.harness(&run), 0);
    let digest = registry::digest(&project.path("image"));
    assert!(project.0.json("meta.json").to_string().contains(&digest));
    let search = format!(
        "! grep -rl -e {} -e open-sesame runs",
        registry::CREDENTIALS
    );
    project.shell(&search);
}

#[test]
fn an_image_writes_nothing_outside_its_root() {
    let project = Project::new();
    project.shell(
        r#"mkdir outside files && cd files
        echo planted >file
        for link in escape .harness etc srv; do ln -s "$OLDPWD/outside" $link; done
        tar -cf ../layer.tar escape .harness etc srv
        for name in escape/a .harness/b "../../../../../../../../..$OLDPWD/outside/c"; do
          tar -rPf ../layer.tar --transform "s|^file|$name|" file
        done"#,
    );
    project.shell(MAKE_IMAGE);
    let file = "name: mine\nimage: ./image\nprogram: missing\nwrite: 'true'\nclient: {run: x, workloads: [set]}\n";
    fs::write(project.path("mine.yaml"), file).unwrap();
    let output = project.harness("system check mine.yaml --lab=lab.yaml");
    // The check gets as far as looking for the program in the image's root.
    expect_code(&output, 2);
    assert!(stdout(&output).contains("missing"), "{}", stdout(&output));
    assert_eq!(project.shell("ls -A outside"), "");
}

#[test]
fn an_image_past_the_limit_or_with_another_digest_is_refused() {
    let project = Project::new();
    project.shell("truncate -s 5G holes && tar -Scf layer.tar holes");
    project.shell(MAKE_IMAGE);
    let other = format!("./image@sha256:{}", "0".repeat(64));
    for (image, expected) in [
        ("./image", "has more than 4 GiB"),
        (&other, "not the image that its digest names"),
        ("./lab.yaml", "cannot be read"),
        ("./none.tar", "is not there"),
    ] {
        let output = project.harness(&format!("run --system=etcd --lab=lab.yaml --image={image}"));
        expect_code(&output, 254);
        assert!(stderr(&output).contains(expected), "{}", stderr(&output));
    }
}
