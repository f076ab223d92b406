//! An image that is made as many official ones are: an init runs a script, which calls the server before it becomes it.

use super::*;

/// A shell with the name of an init stands in for one.
const MAKE_ENTRY_POINT: &str = r#"
mkdir -p more/usr/bin && cp /bin/dash more/usr/bin/dumb-init
cat >more/init <<'END'
trap 'kill -TERM $!' USR1
/.harness/bin/sh /entry "$@" &
wait $!
code=$?
[ $code = 138 ] || exit $code
wait $!
END
cat >more/entry <<'END'
echo "entry point on $(cat /etc/hostname), with $DB_PASSWORD" >/dev/stderr
etcd --version >/dev/null || echo 'the first call failed'
# A start counts only if the process lives for a moment.
sleep 0.5
exec etcd "$@"
END
chmod -R a+rX more && tar -cf more.tar --owner=0 --group=0 -C more .
umoci raw add-layer --image image:1 more.tar
umoci config --image image:1 --config.entrypoint dumb-init --config.entrypoint /init --config.stopsignal SIGUSR1 \
  --config.env DB_PASSWORD=Zq-of-the-image-77 --config.volume /data/a/b --config.volume /data/a-b
"#;
/// Its data is in no volume.
const SYSTEM: &str = r#"
name: mine
image: ./image
program: etcd
user: "999:999"
ports: [2379]
start: >-
  entry-point --data-dir /tmp/etcd
  --listen-client-urls http://{address}:2379 --advertise-client-urls http://{address}:2379
write: etcdctl --endpoints {address}:2379 put probe 1
files: [client.py]
client: {run: "python3 -IS {files}/client.py", workloads: [set]}
"#;
const SCENARIO: &str = r#"
title: an entry point with an init
options: {system: ./mine.yaml, workload: set, rate: 5, nodes: 1, data-layer: true}
steps:
  - shell: in-image sh -c 'touch /data/a/b/file; pkill -V >/dev/stdout; test ! -e /data/a-b/file'
    via: n1
    matches: ^pkill
  - fault: clock:n1
  - heal: all
  - {fault: "kill:n1@fn=main.main", as: crash}
  - fault: stop:n1
    as: stop
  - heal: stop
  - await: crash
  - heal: all
  - check: write
  - {fault: "lose-writes:n1", optional: true}
skip: [settle, probes, final-reads]
reproduced: [checker: crashes]
"#;

#[test]
fn faults_reach_the_server_under_an_init_and_data_outside_the_volumes_is_found() {
    let project = Project::with_etcd();
    project.shell(MAKE_ENTRY_POINT);
    // This gives the project etcd's client.
    expect_code(&project.harness("system new mine --from=etcd"), 0);
    fs::write(project.path("mine.yaml"), SYSTEM).unwrap();
    let output = project.scenario(SCENARIO, "--image=./image");
    let printed = stdout(&output) + &stderr(&output);
    assert!(printed.contains("not reproduced"), "{printed}");
    assert!(printed.contains("but to /tmp/etcd/"), "{printed}");

    let read = |file| fs::read_to_string(project.0.latest().join(file)).unwrap();
    let (ledger, log) = (read("ledger.jsonl"), read("logs/n1/mine.log"));
    assert!(ledger.contains("gone after SIGUSR1"), "{ledger}");
    let init = &project.0.json("meta.json")["nodes"][0]["exits"][0]["pid"];
    assert!(ledger.contains("clock functions of process"), "{ledger}");
    assert!(!ledger.contains(&format!("clock functions of process {init} ")));
    assert!(ledger.contains("at entry 1 of main.main"), "{ledger}");
    assert!(!log.contains("the first call failed"), "{log}");
    assert_eq!(log.matches("entry point on n1").count(), 4, "{log}");

    expect_code(&project.harness("export latest"), 0);
    let exported = project.shell("tar -xzOf ./*.tar.gz | grep -a -e 'entry point on n1' -e Zq-");
    assert!(!exported.contains("Zq-"), "{exported}");

    let checked = project.harness("system check mine.yaml --lab=lab.yaml");
    expect_code(&checked, 2);
    let printed = stdout(&checked);
    assert!(printed.contains("a write changes /tmp/etcd/"), "{printed}");
    let listed = project.harness("points --system=./mine.yaml --match=^main.main$");
    assert!(stdout(&listed).contains("main.main"), "{}", stderr(&listed));
}
