//! Running the controller's own tools: `ip`, `lxc-start`, `debootstrap`, `ssh-keygen`.
//!
//! Contract:
//! - no shell is involved, and `LC_ALL=C` is set because output is parsed;
//! - a tool is killed at its timeout;
//! - output is bounded, and errors include its last lines;
//! - a missing tool has its own error, with a remedy.
//!
//! Calls block: async callers wrap them in `spawn_blocking`.

use std::{
    ffi::OsStr,
    io::Read,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    sync::mpsc,
    thread,
    time::{Duration, Instant},
};

use thiserror::Error;

/// How much of each output of a tool is kept.
const OUTPUT_LIMIT_BYTES: u64 = 16 * 1024 * 1024;
/// How many of a failed tool's last lines go into the error.
const LAST_LINES: usize = 6;
/// Interval of polling for a tool's exit.
const POLL: Duration = Duration::from_millis(3);
/// Time to wait for EOF after a tool exits; its children may hold the pipes open.
const DRAIN: Duration = Duration::from_millis(500);
/// Time that a quick tool may take.
pub(crate) const QUICK_TIMEOUT: Duration = Duration::from_secs(20);
/// Where tools are that an ordinary user's `PATH` may lack.
const SYSTEM_FOLDERS: [&str; 3] = ["/usr/local/sbin", "/usr/sbin", "/sbin"];

#[derive(Debug, Error)]
#[non_exhaustive]
pub enum HostError {
    #[error("{tool} is not installed (remedy: {})", install_remedy(.package))]
    Missing {
        tool: String,
        /// Debian's package that holds it.
        package: &'static str,
    },
    #[error("{command} cannot be started")]
    Start {
        /// Program and arguments.
        command: String,
        #[source]
        source: std::io::Error,
    },
    #[error("{command} ended with {status}: {detail}")]
    Failed {
        /// Program and arguments.
        command: String,
        status: String,
        /// The last lines that it wrote.
        detail: String,
    },
    #[error("{command} took longer than {} s and was killed", .timeout.as_secs())]
    TimedOut {
        /// Program and arguments.
        command: String,
        timeout: Duration,
    },
}

#[derive(Clone, Debug)]
pub(crate) struct ToolOutput {
    /// Exit code; `None` if a signal ended it.
    pub code: Option<i32>,
    /// Stdout, lossily as text.
    pub stdout: String,
    /// Stderr, lossily as text.
    pub stderr: String,
}

/// Runs a tool to its end; an exit code other than 0 is an error.
pub(crate) fn run<S: AsRef<OsStr>>(
    tool: &str,
    args: &[S],
    timeout: Duration,
) -> Result<String, HostError> {
    let ran = run_any(tool, args, timeout)?;
    if ran.code == Some(0) {
        return Ok(ran.stdout);
    }
    Err(failed(
        &line(tool, args),
        ran.code,
        &ran.stdout,
        &ran.stderr,
    ))
}

/// The error for a non-zero exit status.
pub(crate) fn failed(command: &str, code: Option<i32>, stdout: &str, stderr: &str) -> HostError {
    let output = if stderr.trim().is_empty() {
        stdout
    } else {
        stderr
    };
    HostError::Failed {
        command: command.to_owned(),
        status: code.map_or_else(|| "a signal".into(), |code| format!("status {code}")),
        detail: last_lines(output),
    }
}

/// Runs a tool to its end, whatever its exit code.
pub(crate) fn run_any<S: AsRef<OsStr>>(
    tool: &str,
    args: &[S],
    timeout: Duration,
) -> Result<ToolOutput, HostError> {
    let mut child = command(tool)?
        .args(args)
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .map_err(|source| HostError::Start {
            command: line(tool, args),
            source,
        })?;
    let stdout = drain(child.stdout.take());
    let stderr = drain(child.stderr.take());
    let code = wait(&mut child, timeout).map_err(|source| HostError::Start {
        command: line(tool, args),
        source,
    })?;
    let Some(code) = code else {
        return Err(HostError::TimedOut {
            command: line(tool, args),
            timeout,
        });
    };
    let text = |bytes: mpsc::Receiver<Vec<u8>>| {
        let bytes = bytes.recv_timeout(DRAIN).unwrap_or_default();
        String::from_utf8_lossy(&bytes).into_owned()
    };
    Ok(ToolOutput {
        code,
        stdout: text(stdout),
        stderr: text(stderr),
    })
}

/// Waits for a child's end; `None` if it had to be killed. The inner value is its exit code, if it has one.
pub(crate) fn wait(
    child: &mut Child,
    timeout: Duration,
) -> Result<Option<Option<i32>>, std::io::Error> {
    let deadline = Instant::now() + timeout;
    loop {
        if let Some(status) = child.try_wait()? {
            return Ok(Some(status.code()));
        }
        if Instant::now() >= deadline {
            child.kill()?;
            child.wait()?;
            return Ok(None);
        }
        thread::sleep(POLL);
    }
}

/// Reads a pipe on a new thread, and sends the contents at EOF.
fn drain<R: Read + Send + 'static>(pipe: Option<R>) -> mpsc::Receiver<Vec<u8>> {
    let (sender, receiver) = mpsc::channel();
    thread::spawn(move || {
        let mut bytes = Vec::new();
        if let Some(mut pipe) = pipe {
            // A failing read ends the output early; the exit status shows any failure.
            let _ = pipe
                .by_ref()
                .take(OUTPUT_LIMIT_BYTES)
                .read_to_end(&mut bytes);
            let _ = std::io::copy(&mut pipe, &mut std::io::sink());
        }
        let _ = sender.send(bytes);
    });
    receiver
}

/// A command for a tool, with its full path and plain messages.
pub(crate) fn command(tool: &str) -> Result<Command, HostError> {
    let path = find(tool).ok_or_else(|| HostError::Missing {
        tool: tool.to_owned(),
        package: package(tool),
    })?;
    let mut command = Command::new(path);
    command.env("LC_ALL", "C").env("PATH", search_path());
    // After sudo, `HOME` is still the user's; tools must not leave root-owned files there.
    if rustix::process::geteuid().is_root() {
        command.env("HOME", "/root");
    }
    Ok(command)
}

/// Where a tool is, if it is installed.
pub(crate) fn find(tool: &str) -> Option<PathBuf> {
    std::env::split_paths(&search_path())
        .map(|folder| folder.join(tool))
        .find(|path| is_executable(path))
}

fn is_executable(path: &Path) -> bool {
    use std::os::unix::fs::PermissionsExt as _;
    path.metadata()
        .is_ok_and(|meta| meta.is_file() && meta.permissions().mode() & 0o111 != 0)
}

fn search_path() -> String {
    let mut path = std::env::var("PATH").unwrap_or_else(|_| "/usr/local/bin:/usr/bin:/bin".into());
    for folder in SYSTEM_FOLDERS {
        path.push(':');
        path.push_str(folder);
    }
    path
}

/// Debian's package that holds a tool.
pub(crate) fn package(tool: &str) -> &'static str {
    match tool {
        "lxc-start" | "lxc-stop" | "lxc-info" => "lxc",
        "debootstrap" => "debootstrap",
        "nft" => "nftables",
        "ip" | "tc" => "iproute2",
        "ssh" | "ssh-keygen" => "openssh-client",
        "sudo" => "sudo",
        "git" => "git",
        "qemu-system-x86_64" => "qemu-system-x86",
        "qemu-img" => "qemu-utils",
        "mkfs.ext4" => "e2fsprogs",
        "zstd" => "zstd",
        "gzip" => "gzip",
        "xz" => "xz-utils",
        "bzip2" => "bzip2",
        "skopeo" => "skopeo",
        "umoci" => "umoci",
        _ => "util-linux",
    }
}

pub(crate) fn install_remedy(package: &str) -> String {
    let part = match package {
        "qemu-system-x86" | "qemu-utils" | "e2fsprogs" | "zstd" => " qemu",
        "skopeo" | "umoci" | "xz-utils" | "bzip2" => " images",
        _ => "",
    };
    format!("lab/install{part}, or apt-get install {package}")
}

/// A command as one line, for messages.
pub(crate) fn line<S: AsRef<OsStr>>(tool: &str, args: &[S]) -> String {
    args.iter().fold(tool.to_owned(), |mut line, arg| {
        line.push(' ');
        line.push_str(&arg.as_ref().to_string_lossy());
        line
    })
}

/// Runs `work` on all items in parallel; `None` for those that exceed `limit`.
pub(crate) fn in_parallel<T, R>(
    items: Vec<T>,
    limit: Duration,
    work: impl Fn(T) -> R + Clone + Send + 'static,
) -> Vec<Option<R>>
where
    T: Send + 'static,
    R: Send + 'static,
{
    let deadline = Instant::now() + limit;
    let mut results: Vec<Option<R>> = items.iter().map(|_| None).collect();
    let (done, ended) = mpsc::channel();
    for (index, item) in items.into_iter().enumerate() {
        let (work, done) = (work.clone(), done.clone());
        // Never joined: a thread that hangs in name resolution cannot be cancelled.
        thread::spawn(move || done.send((index, work(item))));
    }
    drop(done);
    while let Ok((index, result)) =
        ended.recv_timeout(deadline.saturating_duration_since(Instant::now()))
    {
        results[index] = Some(result);
    }
    results
}

/// A field of `/proc/meminfo`, such as `MemAvailable`.
pub fn memory_bytes(field: &str) -> Option<u64> {
    let table = std::fs::read_to_string("/proc/meminfo").ok()?;
    let mut rows = table.lines().filter_map(|line| line.split_once(':'));
    let (_, kib) = rows.find(|(name, _)| *name == field)?;
    Some(kib.split_whitespace().next()?.parse::<u64>().ok()? << 10)
}

/// The last few lines of an output, on one line.
pub(crate) fn last_lines(text: &str) -> String {
    let lines: Vec<&str> = text
        .lines()
        .map(str::trim)
        .filter(|line| !line.is_empty())
        .collect();
    lines[lines.len().saturating_sub(LAST_LINES)..].join("; ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tool_returns_stdout_or_an_error_with_stderr() {
        assert_eq!(run("echo", &["a", "b"], QUICK_TIMEOUT).unwrap(), "a b\n");
        let error = run("sh", &["-c", "echo no >&2; exit 3"], QUICK_TIMEOUT).unwrap_err();
        assert_eq!(
            error.to_string(),
            "sh -c echo no >&2; exit 3 ended with status 3: no"
        );
        let error = run("sleep", &["9"], Duration::from_millis(20)).unwrap_err();
        assert!(matches!(error, HostError::TimedOut { .. }), "{error}");
        let error = run("no-such-tool", &["9"], QUICK_TIMEOUT).unwrap_err();
        assert!(matches!(error, HostError::Missing { .. }), "{error}");
    }

    #[test]
    fn slow_item_does_not_block_others() {
        let results = in_parallel(vec![0, 60_000, 0], Duration::from_millis(300), |ms| {
            thread::sleep(Duration::from_millis(ms));
            ms
        });
        assert_eq!(results, [Some(0), None, Some(0)]);
    }

    #[test]
    fn a_process_that_lives_on_with_our_pipes_does_not_hold_us() {
        let started_at = Instant::now();
        run("sh", &["-c", "sleep 5 & exit 0"], QUICK_TIMEOUT).unwrap();
        assert!(started_at.elapsed() < Duration::from_secs(3));
    }
}
