//! Measures what a process and its descendants use.
//!
//! Source: proc_pid_status(5), proc_stat(5), and the kernel's "Scheduler Statistics" on `/proc/PID/schedstat`.

use std::{
    collections::HashSet,
    fs,
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
};

use harness_core::frame::{
    message::End,
    usage::{ProcessUsage, UsageRequest},
};

use crate::{layer, server, stream::AgentStream};

/// The unit of `/proc/stat`.
const TICK_NS: u64 = 10_000_000;
/// The position of the stolen time among the words of a processor's line in `/proc/stat`.
const STOLEN_WORD: usize = 8;
/// The unit of `st_blocks` is half a KiB.
const BLOCKS_PER_KIB: u64 = 2;
/// Further descendants are left out, which keeps the answer within one frame.
const THREADS_MAX: usize = 20_000;

pub fn run(stream: &AgentStream, request: &UsageRequest) {
    stream.end(&End::Usage(measure(request)));
}

fn measure(request: &UsageRequest) -> ProcessUsage {
    let mut usage = ProcessUsage::default();
    usage.stolen_ns = stolen_ns(&text_of("/proc/stat"));
    usage.program = server::program_of(server::below_inits(request.pid));
    let mut waiting = vec![request.pid];
    while let Some(pid) = waiting.pop()
        && usage.queued_ns.len() < THREADS_MAX
    {
        waiting.extend(add_process(&mut usage, pid));
    }
    let folder = request.data_folder.as_deref().map(Path::new);
    usage.data_kib = folder.and_then(|folder| size_kib(&layer::beneath(folder)));
    usage
}

/// A file of a process that has ended meanwhile reads as empty.
fn text_of(path: impl AsRef<Path>) -> String {
    String::from_utf8_lossy(&fs::read(path).unwrap_or_default()).into_owned()
}

fn entries_of(folder: impl AsRef<Path>) -> impl Iterator<Item = fs::DirEntry> {
    fs::read_dir(folder).into_iter().flatten().flatten()
}

fn number_at(line: &str, position: usize) -> Option<u64> {
    line.split_ascii_whitespace().nth(position)?.parse().ok()
}

/// Returns the children of the process.
fn add_process(usage: &mut ProcessUsage, pid: u32) -> Vec<u32> {
    let status = text_of(format!("/proc/{pid}/status"));
    let memory = status.lines().find(|line| line.starts_with("RssAnon:"));
    usage.memory_kib += memory.and_then(|line| number_at(line, 1)).unwrap_or(0);
    usage.descriptors += entries_of(format!("/proc/{pid}/fd")).count() as u64;
    let mut children = Vec::new();
    for thread in entries_of(format!("/proc/{pid}/task")) {
        let id = thread.file_name().to_string_lossy().parse::<u32>().ok();
        let queued_ns = number_at(&text_of(thread.path().join("schedstat")), 1);
        usage.queued_ns.extend(id.zip(queued_ns));
        let own = text_of(thread.path().join("children"));
        children.extend(
            own.split_ascii_whitespace()
                .filter_map(|child| child.parse::<u32>().ok()),
        );
    }
    children
}

/// The first line of `/proc/stat` is the sum over all processors.
fn stolen_ns(stat: &str) -> Vec<u64> {
    let processors = stat.lines().skip(1);
    processors
        .take_while(|line| line.starts_with("cpu"))
        .filter_map(|line| number_at(line, STOLEN_WORD))
        .map(|ticks| ticks.saturating_mul(TICK_NS))
        .collect()
}

/// Counts a file with several names once, and leaves out other file systems and files that vanish meanwhile.
fn size_kib(folder: &Path) -> Option<u64> {
    let top = fs::metadata(folder).ok()?;
    let (mut blocks, mut seen) = (top.blocks(), HashSet::new());
    let mut waiting: Vec<PathBuf> = vec![folder.to_owned()];
    while let Some(folder) = waiting.pop() {
        for entry in entries_of(folder) {
            let Ok(file) = entry.metadata() else { continue };
            // On an overlay, a file has the device of its layer, so only folders show a mount.
            if file.is_dir() && file.dev() != top.dev() {
                continue;
            }
            if seen.insert((file.dev(), file.ino())) {
                blocks += file.blocks();
                waiting.extend(file.is_dir().then(|| entry.path()));
            }
        }
    }
    Some(blocks.div_ceil(BLOCKS_PER_KIB))
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    fn of(pid: u32) -> ProcessUsage {
        let mut request = UsageRequest::default();
        request.pid = pid;
        measure(&request)
    }

    #[test]
    fn descendants_count_and_a_process_that_has_ended_has_no_memory() {
        let mut child = Command::new("sleep").arg("30").spawn().unwrap();
        let own = of(std::process::id());
        child.kill().unwrap();
        child.wait().unwrap();
        assert!(own.queued_ns.contains_key(&child.id()), "{own:?}");
        assert!(own.memory_kib > 0 && own.descriptors > 0, "{own:?}");
        assert!(!own.stolen_ns.is_empty());
        let ended = of(child.id());
        assert_eq!((ended.memory_kib, ended.queued_ns.len()), (0, 0));
    }

    #[test]
    fn stolen_time_is_read_for_each_processor() {
        let stat = "cpu  1 2 3 4 5 6 7 12 0 0\ncpu0 1 2 3 4 5 6 7 5 0 0\ncpu1 1 2 3 4 5 6 7 7 0 0\nintr 1 2 3 4 5 6 7 8 9\n";
        assert_eq!(stolen_ns(stat), [5 * TICK_NS, 7 * TICK_NS]);
    }

    #[test]
    fn a_folder_has_the_size_that_du_gives() {
        let folder = tempfile::tempdir().unwrap();
        let path = |name| folder.path().join(name);
        fs::create_dir(path("inner")).unwrap();
        fs::write(path("inner/data"), vec![1; 70_000]).unwrap();
        fs::hard_link(path("inner/data"), path("second-name")).unwrap();
        let sparse = fs::File::create(path("sparse")).unwrap();
        sparse.set_len(1 << 30).unwrap();
        let mut du = Command::new("du");
        let output = du.arg("-skx").arg(folder.path()).output().unwrap();
        let expected = number_at(&String::from_utf8_lossy(&output.stdout), 0);
        assert_eq!(size_kib(folder.path()), Some(expected.unwrap()));
        assert_eq!(size_kib(&path("missing")), None);
    }
}
