//! Watches logs and files with inotify for the lifetime of a stream.
//!
//! - Watches are on directories and their ancestors, so they notice files that appear or are replaced.
//! - A watch is added before its directory is read. A change in between is seen twice and counted once.
//! - An overflow of the kernel's queue fails the stream, since the lost events are unknown.

pub(crate) mod glob;
mod lines;
mod tree;

use std::{ffi::OsString, io, mem::MaybeUninit, os::fd::OwnedFd, path::Path};

use harness_core::frame::{
    message::{AgentFailure, End},
    watch::{MAX_REPORTED_CHARS, WatchEnd, WatchHit, WatchRequest, WatchTarget},
};
use rustix::{
    event::{PollFd, PollFlags, poll},
    fs::inotify::{self, CreateFlags, ReadFlags, WatchFlags},
    io::Errno,
};

use self::{lines::LogFollower, tree::WatchedTree};
use crate::{
    node,
    stream::{AgentStream, Inbound},
};

const EVENT_BYTES: usize = 16 * 1024;

/// Watches until the nth match, or until the controller closes the stream or disconnects.
pub fn run(stream: &AgentStream, request: &WatchRequest) {
    match serve(stream, request) {
        Ok(end) => stream.end(&End::Watched(end)),
        Err(failure) => stream.end(&End::Failed(failure)),
    }
}

struct InotifyEvent {
    folder: i32,
    flags: ReadFlags,
    name: OsString,
}

enum InotifyWatch {
    Lines(LogFollower),
    Tree(WatchedTree),
}

impl InotifyWatch {
    fn new(notifier: &Notifier, what: &WatchTarget) -> Result<Self, AgentFailure> {
        match what {
            WatchTarget::Log { paths, pattern } => {
                LogFollower::new(notifier, paths, pattern).map(Self::Lines)
            }
            WatchTarget::File { glob, event } => {
                WatchedTree::new(notifier, glob, *event).map(Self::Tree)
            }
        }
    }

    /// Calls `seen` with the path and text of each match.
    fn handle_events(
        &mut self,
        notifier: &Notifier,
        events: &[InotifyEvent],
        seen: &mut dyn FnMut(&Path, &str),
    ) -> Result<(), AgentFailure> {
        match self {
            Self::Lines(lines) => lines.handle_events(notifier, events, seen),
            Self::Tree(tree) => tree.handle_events(notifier, events, seen),
        }
    }
}

fn serve(stream: &AgentStream, request: &WatchRequest) -> Result<WatchEnd, AgentFailure> {
    if request.nth == 0 {
        return Err(refuse("matches are counted from 1, so there is no match 0"));
    }
    let notifier = Notifier::new()?;
    let mut watched = InotifyWatch::new(&notifier, &request.what)?;
    stream.opened();
    let mut end = WatchEnd::default();
    loop {
        if stream.cancelled() {
            return Err(failure("watch", &Errno::CANCELED.into()));
        }
        match stream.next_inbound() {
            Inbound::Eof => return Ok(end),
            Inbound::Data(bytes) => stream.consumed(bytes.len()),
            Inbound::Nothing => {}
        }
        let events = notifier.read_events()?;
        if !events.is_empty() {
            watched.handle_events(&notifier, &events, &mut |path, text| {
                end.seen += 1;
                if end.seen == request.nth {
                    end.hit = Some(hit(path, text));
                }
            })?;
            if end.hit.is_some() {
                return Ok(end);
            }
            continue;
        }
        let mut fds = [
            PollFd::from_borrowed_fd(stream.wake_fd(), PollFlags::IN),
            PollFd::new(&notifier.0, PollFlags::IN),
        ];
        match poll(&mut fds, None) {
            Ok(_) | Err(Errno::INTR) => stream.clear_wake(),
            Err(error) => return Err(failure("wait for events", &error.into())),
        }
    }
}

fn hit(path: &Path, text: &str) -> WatchHit {
    let clock = node::clock();
    let cut = |text: &str| text.chars().take(MAX_REPORTED_CHARS).collect();
    WatchHit {
        path: cut(&path.to_string_lossy()),
        text: cut(text),
        monotonic_ns: clock.monotonic_ns,
        wall_ns: clock.wall_ns,
    }
}

/// An inotify instance.
struct Notifier(OwnedFd);

impl Notifier {
    fn new() -> Result<Self, AgentFailure> {
        let flags = CreateFlags::CLOEXEC | CreateFlags::NONBLOCK;
        inotify::init(flags)
            .map(Self)
            .map_err(|error| failure("watch files", &error.into()))
    }

    /// Returns the watch descriptor, or `None` if the folder does not exist.
    fn add(&self, folder: &Path, flags: WatchFlags) -> Result<Option<i32>, AgentFailure> {
        let flags = flags | WatchFlags::ONLYDIR | WatchFlags::MASK_ADD;
        match inotify::add_watch(&self.0, folder, flags) {
            Ok(number) => Ok(Some(number)),
            Err(Errno::NOENT | Errno::NOTDIR) => Ok(None),
            Err(error) => {
                let what = format!("watch {}", folder.display());
                Err(failure(&what, &error.into()))
            }
        }
    }

    /// Reads pending events without blocking.
    fn read_events(&self) -> Result<Vec<InotifyEvent>, AgentFailure> {
        let mut buffer = [MaybeUninit::uninit(); EVENT_BYTES];
        let mut reader = inotify::Reader::new(&self.0, &mut buffer);
        let mut events = Vec::new();
        loop {
            let event = match reader.next() {
                Ok(event) => event,
                Err(Errno::AGAIN) => return Ok(events),
                Err(Errno::INTR) => continue,
                Err(error) => return Err(failure("read events", &error.into())),
            };
            if event.events().contains(ReadFlags::QUEUE_OVERFLOW) {
                return Err(refuse(
                    "the inotify queue overflowed (fs.inotify.max_queued_events), and events were lost",
                ));
            }
            let name = event.file_name().map(|name| name.to_bytes().to_vec());
            let name = name.unwrap_or_default();
            events.push(InotifyEvent {
                folder: event.wd(),
                flags: event.events(),
                name: std::os::unix::ffi::OsStringExt::from_vec(name),
            });
            if reader.is_buffer_empty() {
                return Ok(events);
            }
        }
    }
}

/// Describes the error, with a remedy if one is known.
fn failure(what: &str, error: &io::Error) -> AgentFailure {
    let remedy = match error.raw_os_error() {
        Some(libc::EMFILE) => " (remedy: raise fs.inotify.max_user_instances)",
        Some(libc::ENOSPC) => " (remedy: raise fs.inotify.max_user_watches)",
        _ => "",
    };
    AgentFailure {
        errno: error.raw_os_error(),
        message: format!("{what}: {error}{remedy}"),
    }
}

fn refuse(message: impl Into<String>) -> AgentFailure {
    AgentFailure {
        errno: Some(libc::EINVAL),
        message: message.into(),
    }
}
