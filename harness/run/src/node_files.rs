//! Keeps what a maintainer needs of a run that is not valid: data folders, and of a crash the core, the program and a backtrace.
//!
//! - [`FOLDER`] holds keys and cannot be redacted. Only its owner can read its archives.
//! - Nothing here changes a verdict, but the place of a crash is part of its signature.
//! - A file that cannot be kept is replaced by a note with the reason.

mod backtrace;
mod stack;

use std::{
    fs::{self, Permissions},
    io,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use harness_capabilities::Program;
use harness_core::meta::{Meta, NodeMeta, ProcessExit};
use harness_lab::{
    BoxFuture, Exec, Node, image::product::in_image_as_harness, patience::scaled, remedy,
    shell::quote,
};
use harness_workloads::systems::System;
use tokio::task::JoinSet;

use crate::{
    collect::{SIGKILL, SIGTERM},
    memory::MIB,
    store::{RunFolder, plain_name},
};

/// The folder of the archives, in a run's folder. It has a folder for each node.
pub const FOLDER: &str = "node-files";
/// The folder of the backtraces, in a run's folder. See [`backtrace_file`].
pub const BACKTRACES: &str = "backtraces";

const DATA_LIMIT_BYTES: u64 = 64 * MIB;
const CRASH_LIMIT_BYTES: u64 = 256 * MIB;
const CRASHED_NODES_MAX: usize = 3;
const CORES_PER_NODE_MAX: usize = 2;
/// Separate debug symbols are packed only if those on the node are no larger than this.
const SYMBOLS_LIMIT_MIB: u64 = 64;
/// The limit for packing one archive, and for each program that reads the archive.
const STEP_TIMEOUT: Duration = Duration::from_secs(60);

/// The path of a node's backtrace, relative to the run's folder.
pub fn backtrace_file(node: &str) -> String {
    format!("{BACKTRACES}/{}.txt", plain_name(node))
}

/// Where a process crashed, as its core dump shows.
pub(crate) struct CrashPlace {
    node: String,
    /// One of them is the id of the process.
    thread_ids: Vec<u32>,
    /// Such as `in uvSendWriteCb`.
    pub words: String,
}

impl CrashPlace {
    pub fn is_of(&self, node: &NodeMeta, exit: &ProcessExit) -> bool {
        self.node == node.name && self.thread_ids.contains(&exit.pid)
    }
}

/// The nodes of a run that has ended, before anything wipes them.
#[derive(Clone)]
pub struct NodeFiles {
    nodes: Vec<Node>,
    system: Arc<dyn System>,
}

impl NodeFiles {
    pub fn new(nodes: &[Node], system: &Arc<dyn System>) -> Self {
        let real = if system.simulated() { &[] } else { nodes };
        Self {
            nodes: real.to_vec(),
            system: Arc::clone(system),
        }
    }

    pub fn keep<'a>(&'a self, run: &'a RunFolder, meta: &'a Meta) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            let mut packing = JoinSet::new();
            if let Some(data) = self.system.capabilities().data {
                for (node, _) in self.reachable(meta) {
                    let folder = quote(&data.files_folder(node).to_string_lossy());
                    // A node that never joined has no data folder.
                    let select = format!("[ -d {folder} ] || exit 0\nset -- -C {folder} .");
                    let (node, path) = (node.clone(), archive_path(run, node, "data"));
                    let pack = pack_script(&select, DATA_LIMIT_BYTES);
                    packing.spawn(async move { fetch(&node, pack, &path, DATA_LIMIT_BYTES).await });
                }
            }
            self.keep_crashes(run, meta).await;
            while packing.join_next().await.is_some() {}
            if let Err(error) = run.hand_over() {
                tracing::warn!("{}", remedy::chain(&error));
            }
        })
    }

    /// Keeps the cores, the program and a backtrace of each node that crashed. The files of an earlier call stay.
    /// Returns the places that the new cores show.
    pub(crate) async fn keep_crashes(&self, run: &RunFolder, meta: &Meta) -> Vec<CrashPlace> {
        let mut places = Vec::new();
        let mut crashed = self.reachable(meta);
        crashed.retain(|(_, end)| has_crashed(end));
        let (with_core, without_core): (Vec<_>, Vec<_>) = crashed
            .into_iter()
            .partition(|(_, end)| !end.core_dumps.is_empty());
        // If no node has a core, one archive with the program is enough.
        let wanted_archives = with_core.len().clamp(1, CRASHED_NODES_MAX);
        for (index, (node, end)) in with_core.into_iter().chain(without_core).enumerate() {
            let Some(program) = self.crashed_program(end, meta) else {
                break;
            };
            let archive = archive_path(run, node, "crash");
            if archive.exists() {
                continue;
            }
            let mut text = String::new();
            if index < wanted_archives {
                let cores = &end.core_dumps[..end.core_dumps.len().min(CORES_PER_NODE_MAX)];
                let pack = pack_crash(&*program, cores);
                if let Some(path) = fetch(node, pack, &archive, CRASH_LIMIT_BYTES).await {
                    for core in cores {
                        let found = backtrace::of_core(&archive, path.trim(), core).await;
                        text += &found.text;
                        places.extend(found.place.map(|words| CrashPlace {
                            node: end.name.clone(),
                            thread_ids: found.thread_ids,
                            words,
                        }));
                    }
                }
            }
            text += &backtrace::of_logs(&run.path("logs").join(plain_name(&end.name)));
            if !text.is_empty() {
                store_backtrace(run, &end.name, &text);
            }
        }
        places
    }

    /// The program of the node's first process that dumped core, or else of its first process that crashed. `None`
    /// if the system does not name its program.
    fn crashed_program(&self, node: &NodeMeta, meta: &Meta) -> Option<Arc<dyn Program>> {
        let crashes = || node.exits.iter().filter(|exit| is_crash(exit));
        let crash = crashes().find(|exit| exit.core).or(crashes().next());
        let name = crash.and_then(|exit| meta.process_of(exit));
        let capabilities = self.system.capabilities();
        let process = capabilities.process(name);
        capabilities.narrowed(process.as_ref()).program
    }

    /// The nodes that were not lost at the end of the run, each with its record.
    fn reachable<'a>(&'a self, meta: &'a Meta) -> Vec<(&'a Node, &'a NodeMeta)> {
        let all = self.nodes.iter().zip(&meta.nodes);
        all.filter(|(_, end)| end.outages.iter().all(|outage| outage.until_ns.is_some()))
            .collect()
    }
}

fn store_backtrace(run: &RunFolder, node: &str, text: &str) {
    let written = fs::create_dir_all(run.path(BACKTRACES))
        .and_then(|()| fs::write(run.path(&backtrace_file(node)), text));
    if let Err(error) = written {
        tracing::warn!("the backtrace of {node} was not stored: {error}");
    }
}

fn has_crashed(node: &NodeMeta) -> bool {
    !node.core_dumps.is_empty() || node.exits.iter().any(is_crash)
}

fn is_crash(exit: &ProcessExit) -> bool {
    match exit.signal {
        Some(signal) => ![SIGKILL, SIGTERM].contains(&signal),
        None => !exit.expected && exit.code != Some(0),
    }
}

fn archive_path(run: &RunFolder, node: &Node, name: &str) -> PathBuf {
    run.path(&format!(
        "{FOLDER}/{}/{name}.tar.gz",
        plain_name(node.name.as_str())
    ))
}

/// A [`pack_script`] for all that a debugger needs. It also prints the program's path.
fn pack_crash(program: &dyn Program, cores: &[String]) -> String {
    let is_in_image = program.is_in_image();
    let select = select_crash(&program.program().to_string_lossy(), is_in_image, cores);
    let script = pack_script(&select, CRASH_LIMIT_BYTES);
    match is_in_image {
        true => in_image_as_harness(&script),
        false => script,
    }
}

fn select_crash(program: &str, is_in_image: bool, cores: &[String]) -> String {
    let name = quote(program);
    let cores = Vec::from_iter(cores.iter().map(|core| quote(core))).join(" ");
    let (path, libraries) = match is_in_image {
        // An image may have no ldd, but a core has the paths of its libraries.
        true => (
            format!("readlink -f {name}"),
            format!(
                r"cat {cores} </dev/null | grep -aoE '/[-+./_[:alnum:]]*\.so[.0-9]*' | sort -u | xargs -r ls -dL"
            ),
        ),
        false => (
            format!("command -v {name}"),
            r#"ldd "$program" | grep -o '/[^ ]*'"#.to_owned(),
        ),
    };
    format!(
        r#"program=$({path}); echo "$program"
symbols=/usr/lib/debug
[ "$(du -sm $symbols 2>/dev/null | cut -f1)" -le {SYMBOLS_LIMIT_MIB} ] 2>/dev/null || symbols=
set -- --dereference {cores} "$program" $symbols $({{ {libraries}; }} 2>/dev/null)"#
    )
}

/// A script that packs an archive and prints its path. `select` is shell code that sets the arguments of tar. If it
/// exits, the archive is empty. Exit code 1 of tar is accepted, since it only means that a file was changing.
fn pack_script(select: &str, limit_bytes: u64) -> String {
    format!(
        r#"archive=$(mktemp /var/tmp/harness-files.XXXXXX) || exit; echo "$archive"
{select}
code=$({{ {{ tar --sparse --warning=none -cf - "$@"; echo $? >&3; }} | gzip -1 | head -c {limit_bytes} >"$archive" || echo full >&3; }} 3>&1)
[ "$(wc -c <"$archive")" -lt {limit_bytes} ] || {{ echo 'it is over the limit of {limit_mib} MiB' >&2; exit 1; }}
[ "$code" = 0 ] || [ "$code" = 1 ]"#,
        limit_mib = limit_bytes / MIB
    )
}

/// Runs a [`pack_script`] on the node and downloads the archive. Returns what else the script printed.
/// After an error, it leaves a note in
/// the archive's place and returns `None`.
async fn fetch(node: &Node, pack: String, local: &Path, limit_bytes: u64) -> Option<String> {
    let folder = local.parent()?;
    let fetching = async {
        fs::create_dir_all(folder)?;
        let pack = Exec::shell(pack).timeout(scaled(STEP_TIMEOUT));
        let output = node.transport.exec(pack).await.map_err(io::Error::other)?;
        let stdout = output.stdout_text();
        let (remote, printed) = stdout.split_once('\n').unwrap_or_default();
        let fetched = if output.status.success() {
            download(node, Path::new(remote), local, limit_bytes).await
        } else {
            Err(io::Error::other(format!(
                "packing failed ({:?}): {}",
                output.status,
                output.stderr_text().trim()
            )))
        };
        let _ = node.transport.exec(Exec::new(["rm", "-f", remote])).await;
        fetched.map(|()| printed.to_owned())
    };
    let note = |error: &io::Error| {
        let text = format!("{} was not kept: {}", local.display(), remedy::chain(error));
        tracing::warn!("{}", harness_core::text::escape_controls(&text));
        let _ = fs::write(local.with_extension("missing.txt"), text + "\n");
    };
    fetching.await.inspect_err(note).ok()
}

async fn download(node: &Node, remote: &Path, local: &Path, limit_bytes: u64) -> io::Result<()> {
    let private = private_folder_beside(local)?;
    let partial = private.path().join("archive");
    let size = node.transport.download(remote, &partial, limit_bytes).await;
    if size.map_err(io::Error::other)? == 0 {
        return Ok(());
    }
    fs::set_permissions(&partial, Permissions::from_mode(0o600))?;
    fs::rename(partial, local)
}

fn private_folder_beside(file: &Path) -> io::Result<tempfile::TempDir> {
    tempfile::Builder::new()
        .permissions(Permissions::from_mode(0o700))
        .tempdir_in(crate::files::folder_of(file))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_archive_is_whole_or_refused() {
        for (select, limit_bytes, error) in [
            (select_crash("sh", false, &[]), CRASH_LIMIT_BYTES, None),
            (select_crash("sh", false, &[]), 1000, Some("over the limit")),
            (
                select_crash("sh", false, &["/no such; core".to_owned()]),
                CRASH_LIMIT_BYTES,
                Some("/no such; core"),
            ),
        ] {
            let script = format!(
                "trap 'tar -tf $archive; rm $archive' EXIT\n{}",
                pack_script(&select, limit_bytes)
            );
            let script = script.replace("/usr/lib/debug", "/nonexistent");
            let output = std::process::Command::new("sh")
                .args(["-c", &script])
                .output()
                .unwrap();
            assert_eq!(output.status.success(), error.is_none(), "{output:?}");
            assert!(
                format!("{output:?}").contains(error.unwrap_or("/libc.so")),
                "{output:?}"
            );
        }
    }
}
