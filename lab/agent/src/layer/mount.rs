//! Mounts a layer over a folder.

use std::{
    ffi::CString,
    fs::{self, DirBuilder, File, OpenOptions},
    io::{self, Write},
    os::{
        fd::AsRawFd,
        unix::{
            ffi::OsStrExt,
            fs::{DirBuilderExt, OpenOptionsExt, symlink},
            net::UnixListener,
        },
    },
    path::{Path, PathBuf},
    process::{Command, ExitCode, Stdio},
    sync::Arc,
    thread,
    time::Duration,
};

use rustix::{
    fs::{FlockOperation, Mode, OFlags, flock, open},
    mount::{MountFlags, UnmountFlags, mount, unmount},
    process::{Resource, Rlimit, getrlimit, setrlimit, setsid, umask},
};

use super::{
    Layer, SERVE,
    control::{send_command, state_path},
};
use crate::{node::OWN_BINARY, process::wait_until_ready};

/// The file system type in `/proc/mounts`.
const KIND: &str = "fuse.harness-layer";
const DEVICE: &str = "/dev/fuse";
/// How many requests are worked on at a time.
pub(super) const WORKERS: usize = 8;
/// Timeout for a new layer to respond.
const START_LIMIT: Duration = Duration::from_secs(15);
/// Maximum number of stacked stale mounts to remove.
const DEAD_MAX: usize = 16;

/// `layer-mount FOLDER`: ensures that a responsive layer is mounted, or prints the error.
pub fn main_mount(arguments: &[String]) -> ExitCode {
    let [folder] = arguments else {
        return ExitCode::FAILURE;
    };
    match make(Path::new(folder)) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("no layer can be made over {folder}: {error}");
            ExitCode::FAILURE
        }
    }
}

fn make(folder: &Path) -> io::Result<()> {
    let own = state_path(folder, "");
    DirBuilder::new().recursive(true).mode(0o700).create(own)?;
    let lock = File::create(state_path(folder, "lock"))?;
    flock(&lock, FlockOperation::LockExclusive)?;
    for _ in 0..DEAD_MAX {
        if !is_mounted(folder)? {
            break;
        }
        if send_command(folder, "look").is_ok() {
            return Ok(());
        }
        // A stale mount: its server has exited, and files open on it are unusable.
        unmount(folder, UnmountFlags::DETACH)?;
    }
    let stderr_path = state_path(folder, "said");
    let mut child = Command::new(OWN_BINARY)
        .arg(SERVE)
        .arg(folder)
        .current_dir("/")
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(File::create(&stderr_path)?)
        .spawn()?;
    let is_ready = || Ok(is_mounted(folder)? && send_command(folder, "look").is_ok());
    wait_until_ready(&mut child, &stderr_path, START_LIMIT, is_ready)
}

/// The same place in the backing folder, if a live layer covers it.
pub fn beneath(path: &Path) -> PathBuf {
    let found = path.ancestors().find_map(|folder| {
        let descriptor = fs::read_link(state_path(folder, "beneath")).ok()?;
        // The link outlives its layer, whose process id may then be reused.
        if fs::read_link(&descriptor).ok()? != folder {
            return None;
        }
        Some(descriptor.join(path.strip_prefix(folder).ok()?))
    });
    found.unwrap_or_else(|| path.to_owned())
}

/// Whether a layer is mounted there, dead or alive.
fn is_mounted(folder: &Path) -> io::Result<bool> {
    let mounts = fs::read_to_string("/proc/self/mounts")?;
    let escaped = escape(folder);
    Ok(mounts.lines().any(|line| {
        let mut words = line.split(' ').skip(1);
        words.next() == Some(&escaped) && words.next() == Some(KIND)
    }))
}

/// Escapes a path as `/proc/mounts` does.
fn escape(path: &Path) -> String {
    let mut text = String::new();
    for character in path.display().to_string().chars() {
        match character {
            ' ' => text.push_str("\\040"),
            '\t' => text.push_str("\\011"),
            '\n' => text.push_str("\\012"),
            '\\' => text.push_str("\\134"),
            other => text.push(other),
        }
    }
    text
}

/// `layer-serve FOLDER`: serves the file system until it is unmounted.
pub fn main_serve(arguments: &[String]) -> ExitCode {
    let [folder] = arguments else {
        return ExitCode::FAILURE;
    };
    match serve(PathBuf::from(folder)) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            // Stderr may be closed by now.
            let _ = writeln!(io::stderr(), "{error}");
            ExitCode::FAILURE
        }
    }
}

fn serve(folder: PathBuf) -> io::Result<()> {
    // Fails if this process already leads a group, as when started by hand.
    let _ = setsid();
    umask(Mode::empty());
    let mut files = getrlimit(Resource::Nofile);
    files.current = files.maximum;
    setrlimit(Resource::Nofile, Rlimit { ..files })?;
    let channel = OpenOptions::new()
        .read(true)
        .write(true)
        .custom_flags(libc::O_CLOEXEC)
        .open(DEVICE)
        .map_err(|error| io::Error::new(error.kind(), format!("{DEVICE}: {error}")))?;
    let path = OFlags::PATH | OFlags::DIRECTORY | OFlags::CLOEXEC;
    let root = open(&folder, path, Mode::empty())?;
    let control = state_path(&folder, "control");
    let link = state_path(&folder, "beneath");
    for old in [&control, &link] {
        match fs::remove_file(old) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
    }
    symlink(
        format!("/proc/{}/fd/{}", std::process::id(), root.as_raw_fd()),
        link,
    )?;
    let listener = UnixListener::bind(&control)?;
    let options = format!(
        "fd={},rootmode=40000,user_id=0,group_id=0,allow_other,default_permissions",
        channel.as_raw_fd()
    );
    let options = CString::new(options)?;
    let target = CString::new(folder.as_os_str().as_bytes())?;
    let flags = MountFlags::NODEV | MountFlags::NOSUID;
    mount("harness-layer", &*target, KIND, flags, &*options)
        .map_err(|error| io::Error::other(format!("mount of {KIND}: {error}")))?;
    let layer = Arc::new(Layer::new(folder, channel.into(), root)?);
    layer.listen(listener);
    let workers: Vec<_> = (0..WORKERS)
        .map(|_| {
            let layer = Arc::clone(&layer);
            thread::spawn(move || layer.work())
        })
        .collect();
    for worker in workers {
        match worker.join() {
            Ok(ended) => ended?,
            Err(_) => return Err(io::Error::other("a worker panicked")),
        }
    }
    // Leave the control socket: a newer layer may already listen at that path.
    Ok(())
}
