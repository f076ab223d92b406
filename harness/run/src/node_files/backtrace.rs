//! The stack of the thread that crashed: from a core by the controller's gdb, and from the log for Go, whose panics leave no core.
//!
//! Backtraces are published, so gdb prints no values from the core.
//!
//! If the user has named servers of debug symbols, the text has their names too. The place of the crash never does, so
//! that a signature does not depend on whether a server answered.

use std::{io, path::Path, process::Stdio, sync::LazyLock};

use regex::bytes::Regex;
use tokio::process::Command;

use super::{STEP_TIMEOUT, private_folder_beside, stack::Stack};
use crate::{files, map::Mapped};

const FRAMES_MAX: usize = 40;
/// The variable in which gdb looks for servers of debug symbols.
const SYMBOL_SERVERS: &str = "DEBUGINFOD_URLS";
const GDB_SETTINGS: [&str; 5] = [
    "set auto-load off",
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

/// What one core dump shows.
#[derive(Default)]
pub(super) struct Backtrace {
    /// The frames, or why there are none.
    pub text: String,
    pub place: Option<String>,
    pub thread_ids: Vec<u32>,
}

/// `program` and `core` are paths on the node, as in the archive.
pub(super) async fn of_core(archive: &Path, program: &str, core: &str) -> Backtrace {
    read_core(archive, program, core).await.unwrap_or_else(|error| Backtrace {
        text: format!("No backtrace of {core}: {error}. It takes tar and gdb on the controller: apt-get install gdb\n"),
        ..Backtrace::default()
    })
}

async fn read_core(archive: &Path, program: &str, core: &str) -> io::Result<Backtrace> {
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
    let stack = Stack::parse(&output_of(gdb(root.path(), program, core, "off")).await?);
    let mut text = stack.text();
    if std::env::var_os(SYMBOL_SERVERS).is_some_and(|servers| !servers.is_empty()) {
        match output_of(gdb(root.path(), program, core, "on")).await {
            Ok(output) => text = Stack::parse(&output).text(),
            Err(error) => text += &format!("No symbols from {SYMBOL_SERVERS}: {error}\n"),
        }
    }
    Ok(Backtrace {
        text,
        place: stack.place(),
        thread_ids: stack.thread_ids,
    })
}

/// `debuginfod` is `on` or `off`.
fn gdb(root: &Path, program: &str, core: &str, debuginfod: &str) -> Command {
    let mut gdb = Command::new("gdb");
    gdb.current_dir(root)
        .args(["-nx", "-batch", "-ix", "../unwind.py"])
        .args(["-iex", &format!("set debuginfod enabled {debuginfod}")])
        // The harness runs as root, and must leave no files of root's in the user's home.
        .env("DEBUGINFOD_CACHE_PATH", "symbols");
    for setting in GDB_SETTINGS {
        gdb.args(["-iex", setting]);
    }
    gdb.args(["-ex", "info proc mappings"])
        .args(["-ex", &format!("backtrace {FRAMES_MAX}")])
        .args([format!("./{program}"), format!("./{core}")]);
    gdb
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
