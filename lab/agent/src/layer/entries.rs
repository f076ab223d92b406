//! The log of creations, renames and removals that are not durable, and undoing them.
//!
//! - A change is durable once a folder that it touches is synced. So are the earlier changes that it builds on.
//! - A rename is undone as a whole: a file has its old name or its new one.
//! - A file whose removal is undone has its synced contents.

use std::{
    collections::{HashMap, HashSet, VecDeque},
    ffi::{OsStr, OsString},
    fs::{self, File},
    io,
    os::fd::AsRawFd as _,
    os::unix::ffi::OsStrExt as _,
    os::unix::fs::{MetadataExt as _, PermissionsExt as _, lchown, symlink},
    path::{Path, PathBuf},
    sync::Arc,
};

use rustix::fs::{
    AtFlags, CWD, FileType, Mode, OFlags, RenameFlags, linkat, mknodat, open, readlinkat,
    renameat_with,
};

use super::table::Inode;

/// Older changes count as durable. Each change holds descriptors, and a removal the file's space.
const CHANGES_MAX: usize = 256;

/// A name in a folder.
pub struct FolderEntry {
    pub folder: Arc<Inode>,
    pub name: OsString,
}

impl FolderEntry {
    fn key(&self) -> (u64, OsString) {
        (self.folder.number, self.name.clone())
    }

    /// Relative to the layer's folder `root`.
    pub fn path(&self, root: &Path) -> String {
        let path = Path::new(&self.folder.name(root)).join(&self.name);
        path.display().to_string()
    }
}

pub enum NameChange {
    Create(FolderEntry),
    Remove(FolderEntry, Arc<Inode>),
    Rename {
        from: FolderEntry,
        to: FolderEntry,
        replaced: Option<Arc<Inode>>,
    },
    Exchange(FolderEntry, FolderEntry),
}

impl NameChange {
    pub fn entries(&self) -> Vec<&FolderEntry> {
        match self {
            Self::Create(entry) | Self::Remove(entry, _) => vec![entry],
            Self::Rename { from, to, .. } | Self::Exchange(from, to) => vec![from, to],
        }
    }

    /// The file or folder that lost its name.
    pub fn gone(&self) -> Option<&Arc<Inode>> {
        match self {
            Self::Remove(_, gone) => Some(gone),
            Self::Rename { replaced, .. } => replaced.as_ref(),
            Self::Create(_) | Self::Exchange(..) => None,
        }
    }

    /// Its kind as a file operation, and the name that it is about.
    pub fn describe(&self, root: &Path) -> (&'static str, String) {
        match self {
            Self::Create(entry) => ("create", entry.path(root)),
            Self::Remove(entry, _) => ("remove", entry.path(root)),
            Self::Rename { to, .. } | Self::Exchange(_, to) => ("rename", to.path(root)),
        }
    }
}

#[derive(Default)]
pub struct NameLog(VecDeque<NameChange>);

impl NameLog {
    pub fn push(&mut self, change: NameChange) {
        if self.0.len() == CHANGES_MAX {
            self.0.pop_front();
        }
        self.0.push_back(change);
    }

    /// Empties the log, and returns its changes, the oldest first.
    pub fn take(&mut self) -> Vec<NameChange> {
        std::mem::take(&mut self.0).into()
    }

    /// Forgets the changes that a sync of this folder makes durable.
    pub fn sync(&mut self, folder: &Inode) {
        let (mut folders, mut names) = (HashSet::from([folder.number]), HashSet::new());
        for change in self.take().into_iter().rev() {
            let entries = change.entries();
            let is_needed = |entry: &&FolderEntry| {
                folders.contains(&entry.folder.number) || names.contains(&entry.key())
            };
            if !entries.iter().any(is_needed) {
                self.0.push_front(change);
                continue;
            }
            // The other folder may be new, and a durable file must not vanish with it.
            if entries
                .iter()
                .any(|entry| entry.folder.number != entries[0].folder.number)
            {
                return;
            }
            names.extend(entries.iter().map(|entry| entry.key()));
            folders.extend(change.gone().map(|gone| gone.number));
        }
    }
}

/// Undoes changes, the newest first.
#[derive(Default)]
pub struct NameUndo {
    /// Folders that were made again, by the numbers of the removed ones.
    remade: HashMap<u64, File>,
}

impl NameUndo {
    fn path(&self, entry: &FolderEntry) -> PathBuf {
        let folder = match self.remade.get(&entry.folder.number) {
            Some(folder) => format!("/proc/self/fd/{}", folder.as_raw_fd()).into(),
            None => entry.folder.link(),
        };
        folder.join(&entry.name)
    }

    pub fn undo(&mut self, change: &NameChange) -> io::Result<()> {
        match change {
            NameChange::Create(entry) => {
                let path = self.path(entry);
                if path.symlink_metadata()?.is_dir() {
                    return fs::remove_dir_all(path);
                }
                fs::remove_file(path)
            }
            NameChange::Remove(entry, gone) => self.bring_back(entry, gone),
            NameChange::Rename { from, to, replaced } => {
                fs::rename(self.path(to), self.path(from))?;
                replaced
                    .as_ref()
                    .map_or(Ok(()), |gone| self.bring_back(to, gone))
            }
            NameChange::Exchange(one, other) => {
                let (one, other) = (self.path(one), self.path(other));
                Ok(renameat_with(CWD, one, CWD, other, RenameFlags::EXCHANGE)?)
            }
        }
    }

    /// A file without a name cannot be linked again, so it is copied.
    fn bring_back(&mut self, entry: &FolderEntry, gone: &Inode) -> io::Result<()> {
        let (path, old) = (self.path(entry), fs::metadata(gone.link())?);
        let kind = FileType::from_raw_mode(old.mode());
        match kind {
            FileType::Directory => {
                fs::create_dir(&path)?;
                let flags = OFlags::PATH | OFlags::CLOEXEC;
                self.remade
                    .insert(gone.number, open(&path, flags, Mode::empty())?.into());
            }
            _ if old.nlink() > 0 => {
                return Ok(linkat(
                    CWD,
                    gone.link(),
                    CWD,
                    &path,
                    AtFlags::SYMLINK_FOLLOW,
                )?);
            }
            FileType::RegularFile => drop(fs::copy(gone.link(), &path)?),
            FileType::Symlink => {
                let target = readlinkat(&gone.fd, "", Vec::new())?;
                symlink(OsStr::from_bytes(target.as_bytes()), &path)?;
            }
            _ => mknodat(CWD, &path, kind, Mode::empty(), old.rdev())?,
        }
        lchown(&path, Some(old.uid()), Some(old.gid()))?;
        if kind == FileType::Symlink {
            return Ok(());
        }
        fs::set_permissions(&path, fs::Permissions::from_mode(old.mode()))
    }
}
