//! Follows log files like `tail -F`, across rename, removal, truncation and re-creation.

use std::{
    fs::{self, File},
    io::{self, Read, Seek, SeekFrom},
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
};

use harness_core::frame::{
    message::AgentFailure,
    watch::{MAX_LINE_BYTES, MAX_PATHS},
};
use regex_lite::Regex;
use rustix::fs::inotify::{ReadFlags, WatchFlags};

use super::{InotifyEvent, Notifier, failure, refuse};

const READ_BYTES: usize = 64 * 1024;

pub(super) struct LogFollower {
    followed: Vec<Followed>,
    pattern: Regex,
}

struct Followed {
    path: PathBuf,
    /// The file last opened at `path`. It may have been renamed and still be written to.
    open: Option<File>,
    offset: u64,
    /// An incomplete last line.
    partial_line: Vec<u8>,
}

impl LogFollower {
    pub(super) fn new(
        notifier: &Notifier,
        paths: &[String],
        pattern: &str,
    ) -> Result<Self, AgentFailure> {
        if paths.is_empty() || paths.len() > MAX_PATHS {
            let message = format!("{} logs to follow, not 1 to {MAX_PATHS}", paths.len());
            return Err(refuse(message));
        }
        let pattern = Regex::new(pattern)
            .map_err(|error| refuse(format!("{pattern:?} is not a regular expression: {error}")))?;
        let mut lines = Self {
            followed: paths.iter().map(|path| Followed::new(path)).collect(),
            pattern,
        };
        lines.watch_folders(notifier)?;
        for followed in &mut lines.followed {
            followed.begin_at_end().map_err(|error| {
                let what = format!("follow {}", followed.path.display());
                failure(&what, &error)
            })?;
        }
        Ok(lines)
    }

    /// Idempotent.
    fn watch_folders(&self, notifier: &Notifier) -> Result<(), AgentFailure> {
        let way = WatchFlags::CREATE
            | WatchFlags::MOVED_TO
            | WatchFlags::DELETE_SELF
            | WatchFlags::MOVE_SELF;
        for followed in &self.followed {
            let mut folders = followed.path.ancestors().skip(1);
            if let Some(own) = folders.next() {
                notifier.add(own, way | WatchFlags::MODIFY)?;
            }
            for folder in folders {
                notifier.add(folder, way)?;
            }
        }
        Ok(())
    }

    pub(super) fn handle_events(
        &mut self,
        notifier: &Notifier,
        events: &[InotifyEvent],
        seen: &mut dyn FnMut(&Path, &str),
    ) -> Result<(), AgentFailure> {
        let moved = ReadFlags::ISDIR | ReadFlags::IGNORED | ReadFlags::DELETE_SELF;
        let moved = moved | ReadFlags::MOVE_SELF;
        if events.iter().any(|event| event.flags.intersects(moved)) {
            self.watch_folders(notifier)?;
        }
        let pattern = &self.pattern;
        for followed in &mut self.followed {
            let path = followed.path.clone();
            followed
                .read(&mut |line| {
                    let line = String::from_utf8_lossy(line);
                    if pattern.is_match(&line) {
                        seen(&path, &line);
                    }
                })
                .map_err(|error| failure(&format!("read {}", path.display()), &error))?;
        }
        Ok(())
    }
}

impl Followed {
    fn new(path: &str) -> Self {
        Self {
            path: path.into(),
            open: None,
            offset: 0,
            partial_line: Vec::new(),
        }
    }

    fn begin_at_end(&mut self) -> io::Result<()> {
        self.open = found(File::open(&self.path))?;
        if let Some(file) = &self.open {
            self.offset = file.metadata()?.len();
        }
        Ok(())
    }

    /// Reads new lines from the open file, then from any file that has replaced it.
    fn read(&mut self, line: &mut dyn FnMut(&[u8])) -> io::Result<()> {
        loop {
            self.read_open(line)?;
            let Some(now) = found(fs::metadata(&self.path))? else {
                return Ok(());
            };
            let Some(file) = &self.open else {
                self.reopen()?;
                continue;
            };
            let known = file.metadata()?;
            if (known.dev(), known.ino()) != (now.dev(), now.ino()) {
                self.reopen()?;
            } else if now.len() < self.offset {
                self.offset = 0;
                self.partial_line.clear();
            } else {
                return Ok(());
            }
        }
    }

    fn reopen(&mut self) -> io::Result<()> {
        // It may be gone again.
        self.open = found(File::open(&self.path))?;
        self.offset = 0;
        self.partial_line.clear();
        Ok(())
    }

    fn read_open(&mut self, line: &mut dyn FnMut(&[u8])) -> io::Result<()> {
        let Some(file) = &mut self.open else {
            return Ok(());
        };
        file.seek(SeekFrom::Start(self.offset))?;
        let mut buffer = vec![0; READ_BYTES];
        loop {
            let count = match file.read(&mut buffer) {
                Ok(0) => return Ok(()),
                Ok(count) => count,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
                Err(error) => return Err(error),
            };
            self.offset += count as u64;
            for piece in buffer[..count].split_inclusive(|byte| *byte == b'\n') {
                let ended = piece.last() == Some(&b'\n');
                let text = &piece[..piece.len() - usize::from(ended)];
                let room = MAX_LINE_BYTES.saturating_sub(self.partial_line.len());
                self.partial_line
                    .extend_from_slice(&text[..text.len().min(room)]);
                if ended {
                    line(&self.partial_line);
                    self.partial_line.clear();
                }
            }
        }
    }
}

/// Maps "no such file" to `None`.
fn found<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Ok(found) => Ok(Some(found)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) if error.kind() == io::ErrorKind::NotADirectory => Ok(None),
        Err(error) => Err(error),
    }
}
