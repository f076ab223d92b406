//! Paths, ports and scripts specific to `dqlite-demo`.
//!
//! The file `origin` holds `bootstrap` or `join ADDRESS,…`. go-dqlite bootstraps whenever it has neither data
//! nor join addresses, so a node without that file stands by and is never started.

use std::{net::SocketAddr, path::PathBuf};

use harness_lab::{Node, shell::quote};

use super::origin::NodeOrigin;
use crate::systems::{scripts, supervised::Supervised};

/// Holds everything that the harness puts on a node for this system.
pub const BASE: &str = "/srv/harness/dqlite";
/// The TCP port of dqlite's wire protocol and of raft, between nodes and for clients.
pub const DB_PORT: u16 = 9001;
/// The TCP port of `dqlite-demo`'s HTTP interface.
pub const API_PORT: u16 = 8001;
/// The TCP port at which `dqlite-app` takes statements for go-dqlite's driver.
pub(super) const GATEWAY_PORT: u16 = 8002;
/// The program, found through `PATH`.
pub const PROGRAM: &str = "dqlite-demo";

/// The database of `dqlite-demo`.
pub const DATABASE: &str = "demo";

/// How long a graceful stop is waited for, in seconds. go-dqlite's handover gives up after a minute without a
/// leader.
pub const STOP_WAIT_S: u32 = 75;

pub const PROCESS: Supervised = Supervised {
    program: PROGRAM,
    base: BASE,
    log: "dqlite.log",
    stop_wait_s: STOP_WAIT_S,
};

/// How the node came into its cluster: see [`NodeOrigin`].
pub fn origin_file() -> PathBuf {
    format!("{BASE}/origin").into()
}

/// The folder that is given to the program for its data.
pub fn data_root() -> PathBuf {
    format!("{BASE}/data").into()
}

/// The folder that holds raft's files and go-dqlite's YAML; `dqlite-demo` puts the address beneath `--dir`.
pub fn data_folder(node: &Node) -> PathBuf {
    format!("{BASE}/data/{}", db_address(node)).into()
}

/// The address of its wire protocol.
pub fn db_address(node: &Node) -> String {
    SocketAddr::new(node.member_address(), DB_PORT).to_string()
}

/// The address of its HTTP interface.
pub fn api_address(node: &Node) -> String {
    SocketAddr::new(node.address, API_PORT).to_string()
}

pub(super) fn gateway_address(node: &Node) -> String {
    SocketAddr::new(node.address, GATEWAY_PORT).to_string()
}

/// Part of the start script: appends the arguments that the file `origin` implies, or exits if the node
/// stands by.
pub fn choose_origin() -> String {
    format!(
        r#"origin=
[ -e "$base/origin" ] && read -r origin <"$base/origin"
case "$origin" in
  {bootstrap}) ;;
  {join}\ *) set -- "$@" {flag} "${{origin#{join} }}" ;;
  *) echo "stands by"; exit 0 ;;
esac"#,
        bootstrap = NodeOrigin::BOOTSTRAP,
        join = NodeOrigin::JOIN,
        flag = NodeOrigin::JOIN_FLAG,
    )
}

/// Kills the process and removes its data, so that the node stands by. Keeps the log and exit records.
pub fn clear_script() -> String {
    format!(
        "said=$({kill})\necho \"$said\"\ncase \"$said\" in alive*) exit 0 ;; esac\n\
         {clear}",
        kill = scripts::kill(BASE),
        clear = scripts::change_data(BASE, &remove_data()),
    )
}

/// The mount point of a data folder stays.
pub fn remove_data() -> String {
    format!(
        "rm -rf {BASE}/data/* {BASE}/data/.[!.]* {BASE}/origin {BASE}/stopping\nrmdir {BASE}/data 2>/dev/null || true"
    )
}

/// Stops the process with SIGTERM and prevents restarts. Keeps its data.
pub fn retire_script(wait_s: u32) -> String {
    format!(
        "said=$({stop})\necho \"$said\"\ncase \"$said\" in *alive*) exit 0 ;; esac\n\
         rm -f {BASE}/origin {BASE}/stopping\n{sync}\n",
        sync = scripts::sync(),
        stop = scripts::stop(BASE, scripts::TERM, wait_s)
    )
}

/// If a join is incomplete, kills the process and prevents restarts. Keeps its data.
pub fn end_join_script(node: &Node) -> String {
    format!(
        "[ -e {folder}/join ] || exit 0\nrm -f {BASE}/origin\n{kill}",
        folder = quote(&data_folder(node).display().to_string()),
        kill = scripts::kill(BASE),
    )
}

/// Prints the output of [`scripts::probe`], then `identity ID` from go-dqlite's `info.yaml`, `joining` if a
/// join is incomplete, and `log BYTES`.
pub fn inspect_script(node: &Node) -> String {
    format!(
        r#"{probe}
cd {folder} 2>/dev/null && {{
  [ -e info.yaml ] && echo "identity $(sed -n 's/^ID: *//p' info.yaml)"
  [ -e join ] && echo joining
}}
echo "log $(stat -c %s {log} 2>/dev/null || echo 0)"
"#,
        probe = scripts::probe(BASE),
        folder = quote(&data_folder(node).display().to_string()),
        log = PROCESS.log_file().display(),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn run(script: &str, base: &std::path::Path) -> String {
        let script = script.replace(BASE, &base.display().to_string());
        let output = std::process::Command::new("/bin/sh")
            .args(["-c", &script])
            .stderr(std::process::Stdio::null())
            .output()
            .expect("a shell");
        String::from_utf8_lossy(&output.stdout).into_owned()
    }

    /// Uses a real shell and a real process.
    #[test]
    fn node_without_origin_file_is_not_started() {
        let base = tempfile::tempdir().unwrap();
        let base = base.path();
        let words = ["sh", "-c", "sleep 300", "sh"].map(str::to_owned);
        let start = scripts::start(BASE, "log", &[], &words, &choose_origin(), 5);
        let stdout = run(&start, base);
        assert_eq!(stdout.lines().last(), Some("stands by"), "{stdout}");
        std::fs::write(base.join("origin"), "join a:1,b:2\n").unwrap();
        let stdout = run(&start, base);
        assert!(
            stdout.lines().any(|line| line.starts_with("running ")),
            "{stdout}"
        );
        let kept = std::fs::read_to_string(base.join("pid")).unwrap();
        let pid = kept.split_whitespace().next().unwrap();
        let command = std::fs::read(format!("/proc/{pid}/cmdline")).unwrap();
        let command = String::from_utf8_lossy(&command).replace('\0', " ");
        assert!(command.trim_end().ends_with("--join a:1,b:2"), "{command}");
        let stdout = run(&clear_script(), base);
        assert!(stdout.contains(&format!("gone {pid}")), "{stdout}");
        assert!(!base.join("origin").exists() && !base.join("data").exists());
        assert_eq!(run(&start, base).lines().last(), Some("stands by"));
    }
}
