//! Runs programs in the root of a product's container image. [`harness_core::frame::image`] has the layout.
//!
//! Contract:
//! - the program replaces this process, so a supervisor watches the product itself;
//! - it shares the node's network and processes, and has a mount namespace of its own;
//! - every path of the image is resolved only after the root has changed, so no link of the image leads out of it.

mod account;

use std::{
    convert::Infallible,
    env, fs, io,
    os::{fd::AsFd, unix::process::CommandExt},
    path::{Path, PathBuf},
    process::{Command, ExitCode},
};

use harness_core::frame::image::{
    AS_HARNESS, ENTRY_POINT, ImageSettings, MOUNTS_FILE, OWN_FOLDER, ROOT, SETTINGS_FILE, UNPACKED,
};
use rustix::{
    fs::{CWD, FileType, Mode, fchmod, fstat},
    mount::{
        MountPropagationFlags, MoveMountFlags, OpenTreeFlags, mount_bind_recursive, mount_change,
        move_mount, open_tree,
    },
    process::chroot,
};

use self::account::Account;

/// The node's folders that the image sees, each with its place there.
const SHARED_FOLDERS: [(&str, &str); 7] = [
    ("/proc", "/proc"),
    ("/sys", "/sys"),
    ("/dev", "/dev"),
    ("/srv/harness", "/srv/harness"),
    ("/var/tmp", "/var/tmp"),
    ("/usr", "/.harness/usr"),
    // Python looks for its modules beside the folder that it was started from, which is /.harness/bin.
    ("/usr/lib", "/.harness/lib"),
];
/// Docker's, for an image that sets none.
const DEFAULT_PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";
const LOADER: &str = match cfg!(target_arch = "x86_64") {
    true => "ld-linux-x86-64.so.2",
    false => "ld-linux-aarch64.so.1",
};
/// As a shell's, for a command that cannot be started.
const EXIT_NOT_STARTED: u8 = 127;

fn failed(result: io::Result<Infallible>) -> ExitCode {
    let Err(error) = result;
    eprintln!("harness-agent: {error}");
    ExitCode::from(EXIT_NOT_STARTED)
}

/// Adds what was being done to an error.
fn during<E: Into<io::Error>>(action: impl std::fmt::Display) -> impl FnOnce(E) -> io::Error {
    move |error| io::Error::other(format!("cannot {action}: {}", error.into()))
}

pub fn main_enter(arguments: &[String]) -> ExitCode {
    failed(enter(arguments))
}

fn enter(arguments: &[String]) -> io::Result<Infallible> {
    let (user, is_harness, command) = match arguments {
        [flag, user, command @ ..] if flag == "--user" => (Some(user.as_str()), false, command),
        [flag, command @ ..] if flag == AS_HARNESS => (Some("0:0"), true, command),
        command => (None, false, command),
    };
    let [program, arguments @ ..] = command else {
        return Err(io::Error::other("name a program to run in the image"));
    };
    let settings = read_settings(ROOT)?;
    change_root()?;
    mount_data_folders()?;
    let folder = Path::new("/").join(&settings.working_dir);
    fs::create_dir_all(&folder)
        .and_then(|()| env::set_current_dir(&folder))
        .map_err(during(format!("enter {}", folder.display())))?;
    let account = Account::find(user.unwrap_or(&settings.user))?;
    share_output_pipes();
    account.assume().map_err(during("change the user"))?;

    let mut command = Command::new(program);
    command.args(arguments).env_clear();
    command
        .envs(env::vars_os().filter(|(name, _)| name.as_encoded_bytes().starts_with(b"HARNESS_")));
    if is_harness {
        command.env("PATH", format!("{OWN_FOLDER}/bin"));
    } else {
        command.envs(variables(&settings, &account));
    }
    Err(during(format!("start {program} in the image"))(
        command.exec(),
    ))
}

/// Lets the image's user open `/dev/stdout` and `/dev/stderr`, which are pipes of root's.
fn share_output_pipes() {
    for output in [io::stdout().as_fd(), io::stderr().as_fd()] {
        if fstat(output).is_ok_and(|it| FileType::from_raw_mode(it.st_mode) == FileType::Fifo) {
            // The open descriptor works without it.
            let _ = fchmod(output, Mode::from_raw_mode(0o666));
        }
    }
}

pub fn main_find(arguments: &[String]) -> ExitCode {
    match find(arguments.first().map_or(ENTRY_POINT, String::as_str)) {
        Ok(path) => {
            println!("{UNPACKED}{}", path.display());
            ExitCode::SUCCESS
        }
        Err(error) => failed(Err(error)),
    }
}

/// The real path of a program within the unpacked image.
fn find(program: &str) -> io::Result<PathBuf> {
    let settings = read_settings(UNPACKED)?;
    chroot(UNPACKED).map_err(during("change the root"))?;
    let command = settings.command(&[]);
    let program = match command.first() {
        Some(first) if program == ENTRY_POINT => first,
        _ => program,
    };
    let mut variables = settings.env.iter().rev();
    let folders = match program.contains('/') {
        true => Some(settings.working_dir.as_str()),
        false => variables.find_map(|variable| variable.strip_prefix("PATH=")),
    };
    let folders = folders.unwrap_or(DEFAULT_PATH).split(':');
    folders
        .filter_map(|folder| {
            Path::new("/")
                .join(folder)
                .join(program)
                .canonicalize()
                .ok()
        })
        .find(|path| path.is_file())
        .ok_or_else(|| io::Error::other(format!("the image has no {program}")))
}

fn read_settings(root: &str) -> io::Result<ImageSettings> {
    let bytes = fs::read(format!("{root}{SETTINGS_FILE}")).map_err(during(
        "enter the image, which has a root only during a run or after --leave-running",
    ))?;
    Ok(serde_json::from_slice(&bytes)?)
}

/// Those that a container has. The node's programs come last in `PATH`.
fn variables(settings: &ImageSettings, account: &Account) -> Vec<(String, String)> {
    let host_name = rustix::system::uname();
    let host_name = host_name.nodename().to_string_lossy();
    let defaults = [
        ("PATH", DEFAULT_PATH),
        ("HOME", &account.home),
        ("HOSTNAME", &host_name),
    ];
    let of_image = settings.env.iter().filter_map(|it| it.split_once('='));
    let all = defaults.into_iter().chain(of_image);
    all.map(|(name, value)| match name {
        "PATH" => (name.to_owned(), format!("{value}:{OWN_FOLDER}/bin")),
        _ => (name.to_owned(), value.to_owned()),
    })
    .collect()
}

#[expect(unsafe_code, reason = "rustix has no safe unshare")]
fn change_root() -> io::Result<()> {
    // SAFETY: a new mount namespace changes no memory and no file descriptor.
    if unsafe { libc::unshare(libc::CLONE_NEWNS) } != 0 {
        return Err(during("make a mount namespace")(io::Error::last_os_error()));
    }
    let stay_here = MountPropagationFlags::DOWNSTREAM | MountPropagationFlags::REC;
    mount_change("/", stay_here).map_err(during("separate the mounts"))?;
    let copy_all = OpenTreeFlags::OPEN_TREE_CLONE
        | OpenTreeFlags::OPEN_TREE_CLOEXEC
        | OpenTreeFlags::AT_RECURSIVE;
    let mut copies = Vec::new();
    for (folder, target) in SHARED_FOLDERS {
        let copy = open_tree(CWD, folder, copy_all).map_err(during(format!("share {folder}")))?;
        copies.push((copy, target));
    }
    chroot(ROOT).map_err(during("change the root"))?;
    env::set_current_dir("/")?;
    let attach = MoveMountFlags::MOVE_MOUNT_F_EMPTY_PATH | MoveMountFlags::MOVE_MOUNT_T_SYMLINKS;
    for (copy, target) in copies {
        fs::create_dir_all(target)
            .and_then(|()| Ok(move_mount(&copy, "", CWD, target, attach)?))
            .map_err(during(format!("mount {target} in the image")))?;
    }
    Ok(())
}

/// A folder that is not there is being wiped, or has yet to be made.
fn mount_data_folders() -> io::Result<()> {
    let mounts = fs::read_to_string(MOUNTS_FILE).unwrap_or_default();
    for (folder, target) in mounts.lines().filter_map(|line| line.split_once(' ')) {
        if Path::new(folder).is_dir() {
            mount_bind_recursive(folder, target)
                .map_err(during(format!("mount the data folder {target}")))?;
        }
    }
    Ok(())
}

/// The interpreter of `.harness/bin/entry-point`. The first argument is the path of that file.
pub fn main_entry_point(arguments: &[String]) -> ExitCode {
    failed(read_settings("").and_then(|settings| {
        let command = settings.command(arguments.get(1..).unwrap_or_default());
        let [program, arguments @ ..] = &command[..] else {
            let problem = "the image has no entry point; write the command under start";
            return Err(io::Error::other(problem));
        };
        let error = Command::new(program).args(arguments).exec();
        Err(during(format!("start {program} in the image"))(error))
    }))
}

/// The interpreter of the other files in `.harness/bin`. It starts a program of the node with the node's loader and
/// libraries, since the image may have others, or none. The first argument is the path of that file.
pub fn main_tool(program: &str, arguments: &[String]) -> ExitCode {
    let libraries = format!("{OWN_FOLDER}/usr/lib/{}-linux-gnu", env::consts::ARCH);
    let error = Command::new(format!("{libraries}/{LOADER}"))
        .args(["--inhibit-cache", "--library-path", &libraries])
        // One program may have several names and act by them, as `pgrep` and `pkill` do.
        .args(["--argv0", arguments.first().map_or(program, String::as_str)])
        .arg(format!("{OWN_FOLDER}{program}"))
        .args(arguments.iter().skip(1))
        .exec();
    failed(Err(during(format!("start the node's {program}"))(error)))
}
