//! A run leaves its nodes as it found them, so the same command gives the same result twice.

use std::fs;

use super::lab::{holds_on, lab, on, run};
use crate::support::{Folder, expect_code};

/// Each command of the step fails if what it makes is there already.
const UNTIDY: &str = r#"
title: A step leaves things outside the system's folder
options: {workload: set, nodes: 3, rate: 5}
steps:
  - shell: |
      set -e; PATH=$PATH:/usr/sbin:/sbin
      ip link add br7 type bridge
      ip address add 192.0.2.7/32 dev eth0
      ip route add 198.51.100.0/24 dev eth0
      nft create table inet product
      mkdir /run/product /dev/shm/product
      if mountpoint -q /mnt; then exit 1; fi
      mount -t tmpfs product /mnt
      grep -qx 4321 /proc/sys/net/ipv4/tcp_keepalive_time && exit 1
      echo 4321 >/proc/sys/net/ipv4/tcp_keepalive_time
      flock -n /tmp/product.lock true
      setsid -f flock /tmp/product.lock sleep 7777 </dev/null >/dev/null 2>&1
      while flock -n /tmp/product.lock true; do sleep 0.05; done
    via: n1
    assert: ok
  - wait: 3s
skip: [settle, probes]
"#;

#[test]
fn what_a_run_adds_to_a_node_goes_and_what_the_user_added_stays() {
    let folder = Folder::new();
    let file = folder.path().join("untidy.yaml");
    fs::write(&file, UNTIDY).unwrap();
    let scenario = ["--scenario", file.to_str().unwrap()];
    expect_code(&lab(&["up", "--nodes", "3"]), 0);
    on("n1", "ip link add mine type bridge && mkdir /run/mine");

    let left_running = [&scenario[..], &["--leave-running"]].concat();
    expect_code(&run(&folder, &left_running), 0);
    assert!(holds_on("n1", "ip link show br7"));
    expect_code(&run(&folder, &scenario), 0);
    assert!(!holds_on("n1", "ip link show br7"));
    on("n1", "flock -n /tmp/product.lock true");
    on("n1", "ip link show mine && test -d /run/mine");

    // Every run also records how long its daemons waited for a processor.
    let waits = fs::read_to_string(folder.latest().join("processor.jsonl")).unwrap();
    assert!(waits.contains(r#""node":"n3""#), "{waits}");
}
