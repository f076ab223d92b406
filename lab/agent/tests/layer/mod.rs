//! Test fixture: a layer over a temporary folder, unmounted on drop.

pub mod conform;

use std::{
    fs, io,
    os::unix::fs::{FileExt, OpenOptionsExt},
    path::{Path, PathBuf},
    process::{Command, Output},
    thread,
    time::{Duration, Instant},
};

use rustix::fs::OFlags;

pub const AGENT: &str = env!("CARGO_BIN_EXE_harness-agent");
/// `O_DSYNC` alone. Rustix's `DSYNC` also has the bit of `O_SYNC`.
pub const DSYNC: OFlags = OFlags::from_bits_retain(libc::O_DSYNC.cast_unsigned());
/// An unprivileged user.
pub const NOBODY: u32 = 65_534;
/// Timeout for an expected event.
const SOON: Duration = Duration::from_secs(10);

/// A folder with a layer over it.
pub struct Layer {
    whole: tempfile::TempDir,
    text: String,
}

impl Layer {
    pub fn new() -> Self {
        let layer = Self::bare();
        layer.mount();
        layer
    }

    /// The folder only, not yet mounted.
    pub fn bare() -> Self {
        let whole = tempfile::tempdir().unwrap();
        let folder = whole.path().join("data");
        fs::create_dir(&folder).unwrap();
        let text = folder.display().to_string();
        Self { whole, text }
    }

    pub fn folder(&self) -> PathBuf {
        self.whole.path().join("data")
    }

    pub fn file(&self, name: &str) -> PathBuf {
        self.folder().join(name)
    }

    pub fn mount(&self) {
        let output = agent(&["layer-mount", &self.text]);
        assert!(output.status.success(), "{output:?}");
    }

    pub fn unmount(&self) {
        let output = Command::new("umount").arg(self.folder()).output().unwrap();
        assert!(output.status.success(), "{output:?}");
    }

    /// Sends a control command and returns the reply.
    pub fn control(&self, words: &str) -> String {
        let mut arguments = vec!["layer-tell", &self.text];
        arguments.extend(words.split(' '));
        let output = agent(&arguments);
        assert!(output.status.success(), "{words}: {output:?}");
        String::from_utf8(output.stdout).unwrap()
    }

    /// Rolls back unsynced writes. Returns each changed file's name, restored bytes, truncated bytes and
    /// length.
    pub fn lose(&self) -> Vec<(String, u64, i64, u64)> {
        let reply = self.control("lose");
        let lost = reply.lines().filter_map(|line| line.strip_prefix("lost "));
        let lost = lost.map(|line| {
            let words: Vec<&str> = line.split(' ').collect();
            let number = |at: usize| words[at].parse().unwrap();
            (
                words[0].to_owned(),
                number(1),
                words[2].parse().unwrap(),
                number(3),
            )
        });
        lost.collect()
    }

    /// Processes that are layers over this folder.
    pub fn processes(&self) -> Vec<u32> {
        let is_ours = |pid: &u32| {
            let words = fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
            let words: Vec<&[u8]> = words.split(|byte| *byte == 0).collect();
            words.get(1) == Some(&&b"layer-serve"[..])
                && words.get(2) == Some(&self.text.as_bytes())
        };
        let all = fs::read_dir("/proc").unwrap();
        let all = all.filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok());
        all.filter(is_ours).collect()
    }

    #[track_caller]
    pub fn wait_for_end(&self) {
        let give_up = Instant::now() + SOON;
        while !self.processes().is_empty() {
            assert!(Instant::now() < give_up, "the layer outlives its mount");
            thread::sleep(Duration::from_millis(20));
        }
    }
}

impl Drop for Layer {
    fn drop(&mut self) {
        // A failed test may leave stale or busy mounts.
        for _ in 0..4 {
            let _ = Command::new("umount").arg("-l").arg(self.folder()).output();
        }
    }
}

pub fn agent(arguments: &[&str]) -> Output {
    Command::new(AGENT).args(arguments).output().unwrap()
}

/// Opens or creates the file for reading and writing.
pub fn open(path: &Path, flags: OFlags) -> io::Result<fs::File> {
    fs::OpenOptions::new()
        .read(true)
        .write(true)
        .create(true)
        .truncate(false)
        .custom_flags(flags.bits().cast_signed())
        .open(path)
}

/// Writes without syncing.
pub fn put(path: &Path, at: u64, bytes: &[u8]) {
    put_with(path, at, bytes, OFlags::empty());
}

pub fn put_with(path: &Path, at: u64, bytes: &[u8], flags: OFlags) {
    open(path, flags).unwrap().write_all_at(bytes, at).unwrap();
}

pub fn sync(path: &Path) {
    fs::File::open(path).unwrap().sync_all().unwrap();
}
