//! The commands that a real run prints work in another folder, after its own files are gone.

use std::fs;

use super::queue_counter::PLANTED;
use crate::printed::{assert_on_own_lab, desk::Desk};

/// A lab's file, an own build, and a checkout with the daemon of the system's file.
const PROJECT: &str = r#"
mkdir -p checkout 'more files/opt'
echo 1 >'more files/opt/more'
echo '{provider: lxc, nodes: 2, bridge: mine0, subnet: 10.93.0.0/24}' >lab.yaml
sed 's/^start: .*/start: mined/' "$planted" >mine.yaml
echo 'suites: [bookworm]' >>mine.yaml
cp -R "${planted%.yaml}" mine
cd checkout
printf '#!/bin/sh\nexec sleep 600\n' >mined
echo 'build-command: install -D mined $DESTDIR/usr/local/bin/mined' >harness.yaml
"#;
const FLAGS: &str =
    "--system mine.yaml --lab lab.yaml --with-file 'more files' --results '../my results'";

#[test]
fn those_of_a_run_with_a_lab_file_a_system_file_an_own_build_and_a_checkout() {
    let mut desk = Desk::new();
    desk.collect(&format!("planted='{PLANTED}'{PROJECT}"), 0);
    let load = "--set bug=lose --seed 1 --time-limit 2 --concurrency 1 --rate 40 --down";
    desk.collect(&format!("harness run {FLAGS} --source checkout {load}"), 1);
    let run = fs::canonicalize(desk.path("my results/runs/latest")).unwrap();
    assert_eq!(desk.collect_files(&run), 2, "summary and page");
    desk.collect("rm -r lab.yaml mine.yaml mine checkout", 0);
    assert_on_own_lab(&desk.type_all("elsewhere", &["run", "replay", "shrink"]));
    assert_on_own_lab(&desk.type_shared(&run));
}
