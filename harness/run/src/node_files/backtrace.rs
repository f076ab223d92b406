//! The stack of the thread that crashed: from a core by the controller's gdb, and from the log for Go, whose panics leave no core.
//!
//! Backtraces are published, so gdb prints no values from the core.

use std::{io, path::Path, process::Stdio, sync::LazyLock};

use regex::bytes::Regex;
use tokio::process::Command;

use super::{STEP_TIMEOUT, private_folder_beside};
use crate::{files, map::Mapped};

const FRAMES_MAX: usize = 40;
const GDB_SETTINGS: [&str; 6] = [
    "set auto-load off",
    "set debuginfod enabled off",
    "set sysroot .",
    "set debug-file-directory ./usr/lib/debug",
    "set print frame-arguments presence",
    "set print frame-info location-and-address",
];

/// Go's message and the first stack after it, with the next one if the first is the scheduler's.
static GO_TRACEBACK: LazyLock<Regex> = LazyLock::new(|| {
    let frames = format!(r"(?:.+\n\t.+\n){{0,{FRAMES_MAX}}}");
    let pattern = format!(
        r"(?m-u)^(?:panic|fatal error|SIG[A-Z]+): (?:.*\n){{1,40}}?goroutine [1-9].*:\n{frames}"
    );
    Regex::new(&pattern).expect("a fixed pattern")
});

/// The first traceback in a node's logs, or nothing.
pub(super) fn of_logs(folder: &Path) -> String {
    let first = files::paths_in(folder).into_iter().find_map(|path| {
        let log = Mapped::open(&path).ok()?;
        Some(String::from_utf8_lossy(GO_TRACEBACK.find(&log)?.as_bytes()).into_owned())
    });
    first.unwrap_or_default()
}

/// `program` and `cores` are paths on the node, as in the archive.
pub(super) async fn of_cores(archive: &Path, program: &str, cores: &[String]) -> String {
    let mut text = String::new();
    for core in cores {
        text += &of_core(archive, program, core).await.unwrap_or_else(|error| {
            format!("No backtrace of {core}: {error}. It takes tar and gdb on the controller: apt-get install gdb\n")
        });
    }
    text
}

async fn of_core(archive: &Path, program: &str, core: &str) -> io::Result<String> {
    let root = private_folder_beside(archive)?;
    let mut tar = Command::new("tar");
    tar.args([
        "--no-same-owner",
        "--no-same-permissions",
        "--force-local",
        "-xzf",
    ])
    .arg(archive)
    .arg("-C")
    .arg(root.path());
    output_of(tar).await?;
    // It stays beside the archive, for the maintainer's own gdb.
    std::fs::write(
        archive.with_file_name("unwind.py"),
        include_str!("unwind.py"),
    )?;
    let mut gdb = Command::new("gdb");
    gdb.current_dir(root.path())
        .args(["-nx", "-batch", "-ix", "../unwind.py"]);
    for setting in GDB_SETTINGS {
        gdb.args(["-iex", setting]);
    }
    gdb.args([
        "-ex",
        &format!("backtrace {FRAMES_MAX}"),
        &format!("./{program}"),
        &format!("./{core}"),
    ]);
    let output = output_of(gdb).await?;
    let is_shown = |line: &&str| {
        line.starts_with('#')
            || line.starts_with("Program terminated")
            || line.contains("may not match")
    };
    let mut lines = Vec::from_iter(output.lines().filter(is_shown));
    // gdb also prints the first frame as it loads the core.
    lines.dedup();
    Ok(lines.join("\n").replace(" from ./", " from /") + "\n")
}

async fn output_of(mut command: Command) -> io::Result<String> {
    command
        .env("LC_ALL", "C")
        .stdin(Stdio::null())
        .kill_on_drop(true);
    let output = tokio::time::timeout(STEP_TIMEOUT, command.output()).await??;
    let errors = String::from_utf8_lossy(&output.stderr).into_owned();
    if !output.status.success() {
        return Err(io::Error::other(errors.lines().last().unwrap_or_default()));
    }
    Ok(errors + &String::from_utf8_lossy(&output.stdout))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_traceback_ends_with_the_goroutine_that_crashed() {
        let stack = |id| format!("\ngoroutine {id} [running]:\nmain.f()\n\t/src/a.go:3 +0x1\n");
        let folder = tempfile::tempdir().unwrap();
        for (traceback, after) in [
            (
                format!("panic: no\n{}", stack(7)),
                "started again\n".to_owned(),
            ),
            (
                format!("SIGABRT: abort\nPC=0x1\n{}{}", stack(0), stack(7)),
                stack(8),
            ),
            (
                String::new(),
                format!("http: panic: recovered\n{}", stack(7)),
            ),
        ] {
            std::fs::write(
                folder.path().join("log"),
                format!("before\n{traceback}{after}"),
            )
            .unwrap();
            assert_eq!(of_logs(folder.path()), traceback);
        }
    }
}
