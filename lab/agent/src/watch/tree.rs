//! Watches for the creation, change or removal of files that match a glob.

use std::{
    collections::HashMap,
    fs, io,
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

use harness_core::frame::{
    message::AgentFailure,
    watch::{FileEvent, MAX_FOLDERS},
};
use rustix::fs::inotify::{ReadFlags, WatchFlags};

use super::{InotifyEvent, Notifier, failure, glob::Glob, refuse};

/// How long an event for a file that a listing already reported counts as a duplicate. On a busy machine,
/// it may arrive several reads later.
const DUPLICATE_WINDOW: Duration = Duration::from_secs(2);

/// The watched folders that can contain matches.
pub(super) struct WatchedTree {
    glob: Glob,
    event: FileEvent,
    folders: HashMap<i32, PathBuf>,
    /// Paths reported from the listing of a new folder, and when.
    listed: HashMap<PathBuf, Instant>,
}

impl WatchedTree {
    pub(super) fn new(
        notifier: &Notifier,
        glob: &str,
        event: FileEvent,
    ) -> Result<Self, AgentFailure> {
        let parsed =
            Glob::new(glob).ok_or_else(|| refuse(format!("{glob:?} is not an absolute glob")))?;
        let mut tree = Self {
            glob: parsed,
            event,
            folders: HashMap::new(),
            listed: HashMap::new(),
        };
        // Existing files do not count.
        tree.enter(notifier, Path::new("/"), &mut |_, _| {})?;
        Ok(tree)
    }

    fn wanted(&self) -> WatchFlags {
        let way = WatchFlags::CREATE | WatchFlags::MOVED_TO | WatchFlags::MOVED_FROM;
        match self.event {
            FileEvent::Created => way,
            FileEvent::Changed => way | WatchFlags::MODIFY,
            FileEvent::Removed => way | WatchFlags::DELETE,
        }
    }

    /// Watches a folder and its relevant subfolders. When watching for creation, reports their matching
    /// files.
    fn enter(
        &mut self,
        notifier: &Notifier,
        folder: &Path,
        created: &mut dyn FnMut(&Path, &str),
    ) -> Result<(), AgentFailure> {
        let Some(number) = notifier.add(folder, self.wanted())? else {
            return Ok(());
        };
        self.folders.insert(number, folder.to_owned());
        if self.folders.len() > MAX_FOLDERS {
            return Err(refuse(format!(
                "the glob leads through more than {MAX_FOLDERS} folders (remedy: use a narrower glob)"
            )));
        }
        let at = |error: io::Error| failure(&format!("list {}", folder.display()), &error);
        let entries = match fs::read_dir(folder) {
            Ok(entries) => entries,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
            Err(error) => return Err(at(error)),
        };
        for entry in entries {
            let path = entry.map_err(at)?.path();
            if self.event == FileEvent::Created && self.matches(&path) {
                created(&path, "");
            }
            self.enter_below(notifier, &path, created)?;
        }
        Ok(())
    }

    fn enter_below(
        &mut self,
        notifier: &Notifier,
        path: &Path,
        created: &mut dyn FnMut(&Path, &str),
    ) -> Result<(), AgentFailure> {
        let text = path.to_string_lossy().into_owned();
        let names = names(&text);
        if !self.glob.leads_through(&names) {
            return Ok(());
        }
        let metadata = match self.glob.is_literal(names.len()) {
            true => fs::metadata(path),
            false => fs::symlink_metadata(path),
        };
        match metadata {
            Ok(found) if found.is_dir() => self.enter(notifier, path, created),
            // A file, or gone by now.
            _ => Ok(()),
        }
    }

    fn matches(&self, path: &Path) -> bool {
        self.glob.matches(&names(&path.to_string_lossy()))
    }

    pub(super) fn handle_events(
        &mut self,
        notifier: &Notifier,
        events: &[InotifyEvent],
        seen: &mut dyn FnMut(&Path, &str),
    ) -> Result<(), AgentFailure> {
        let counts = match self.event {
            FileEvent::Created => ReadFlags::CREATE | ReadFlags::MOVED_TO,
            FileEvent::Changed => ReadFlags::MODIFY,
            FileEvent::Removed => ReadFlags::DELETE | ReadFlags::MOVED_FROM,
        };
        self.listed.retain(|_, at| at.elapsed() < DUPLICATE_WINDOW);
        for event in events {
            if event.flags.contains(ReadFlags::IGNORED) {
                self.folders.remove(&event.folder);
                continue;
            }
            let Some(folder) = self.folders.get(&event.folder) else {
                continue;
            };
            let path = folder.join(&event.name);
            let is_folder = event.flags.contains(ReadFlags::ISDIR);
            if is_folder && event.flags.contains(ReadFlags::MOVED_FROM) {
                // The paths of the watches below it are stale.
                self.folders.retain(|_, folder| !folder.starts_with(&path));
            }
            let came = event
                .flags
                .intersects(ReadFlags::CREATE | ReadFlags::MOVED_TO);
            let twice = came && self.listed.contains_key(&path);
            if event.flags.intersects(counts) && self.matches(&path) && !twice {
                seen(&path, "");
            }
            if is_folder && came {
                let mut found = Vec::new();
                self.enter_below(notifier, &path, &mut |path, _| found.push(path.to_owned()))?;
                for path in found {
                    if self.listed.insert(path.clone(), Instant::now()).is_none() {
                        seen(&path, "");
                    }
                }
            }
        }
        Ok(())
    }
}

fn names(path: &str) -> Vec<&str> {
    path.split('/').filter(|name| !name.is_empty()).collect()
}
