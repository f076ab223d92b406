//! Reads what gdb prints for a core: the frames of the thread that crashed, and the file that each of them is in.
//!
//! The place of the crash goes into a signature, so it has no address, line or version.

use std::ops::Range;

/// `unwind.py` prints a line that starts so, if it has found the frames below Go's signal handler.
const GO_HANDLER: &str = "Frame 0 is Go's handler";
const SIGNAL_FRAME: &str = "<signal handler called>";
/// The C library aborts and copies memory on behalf of its caller, so its frames are never the place.
const C_LIBRARIES: [&str; 3] = ["libc", "libpthread", "ld-musl-x86_64"];

pub(super) struct Stack {
    /// The lines that say how the process ended, and which files do not fit the core.
    remarks: Vec<String>,
    frames: Vec<Frame>,
    pub thread_ids: Vec<u32>,
}

struct Frame {
    line: String,
    function: Option<String>,
    /// The name of the file that has the frame's code, and the offset in it. `None` if no file is mapped there.
    code: Option<(String, u64)>,
}

/// A part of a file in the memory of the process.
struct Mapping<'a> {
    addresses: Range<u64>,
    offset: u64,
    path: &'a str,
}

fn hexadecimal(word: &str) -> Option<u64> {
    u64::from_str_radix(word.strip_prefix("0x")?, 16).ok()
}

impl<'a> Mapping<'a> {
    /// `0x7f00 0x7f80 0x80 0x0 /usr/lib/libuv.so.1`.
    fn parse(line: &'a str) -> Option<Self> {
        let mut numbers = line.split_whitespace().map(hexadecimal);
        let [start, end, _size, offset] = [(); 4].map(|()| numbers.next().flatten());
        Some(Self {
            addresses: start?..end?,
            offset: offset?,
            path: &line[line.find('/')?..],
        })
    }

    fn locate(&self, address: u64) -> Option<(String, u64)> {
        let name = self.path.rsplit('/').next()?;
        self.addresses.contains(&address).then(|| {
            let offset = self.offset.saturating_add(address - self.addresses.start);
            (name.to_owned(), offset)
        })
    }
}

impl Frame {
    /// `#2  0x00007f10 in uv_run () from ./lib/libuv.so.1`.
    fn parse(line: &str, mappings: &[Mapping<'_>]) -> Self {
        let address = line.split_whitespace().nth(1).and_then(hexadecimal);
        let call = line.split_once(" in ").map(|(_, call)| call);
        let function = call.and_then(|call| call.split(" (").next());
        let locate = |address| mappings.iter().find_map(|file| file.locate(address));
        Self {
            line: line.replace(" from ./", " from /"),
            function: function.filter(|name| *name != "??").map(str::to_owned),
            code: address.and_then(locate),
        }
    }

    /// `libuv` for `libuv.so.1.0.0`.
    fn module(&self) -> Option<&str> {
        let (file, _) = self.code.as_ref()?;
        file.split(".so").next()
    }

    /// The function, without a suffix of the optimizer such as `.isra.0`. If it has no name, the module.
    fn name(&self) -> Option<&str> {
        const SUFFIXES: [&str; 5] = [".isra.", ".constprop.", ".part.", ".cold", ".lto_priv."];
        let Some(function) = &self.function else {
            return self.module();
        };
        let suffixes = SUFFIXES.iter().filter_map(|suffix| function.find(suffix));
        Some(&function[..suffixes.min().unwrap_or(function.len())])
    }

    fn is_of_c_library(&self) -> bool {
        self.module().is_some_and(|it| C_LIBRARIES.contains(&it))
    }
}

impl Stack {
    pub fn parse(output: &str) -> Self {
        let mappings = Vec::from_iter(output.lines().filter_map(Mapping::parse));
        let is_remark = |line: &&str| {
            line.starts_with("Program terminated")
                || line.starts_with(GO_HANDLER)
                || line.contains("may not match")
        };
        let mut remarks = Vec::from_iter(output.lines().filter(is_remark).map(str::to_owned));
        remarks.sort_unstable_by(|one, other| other.cmp(one));
        remarks.dedup();
        let mut frames = Vec::from_iter(output.lines().filter(|line| line.starts_with('#')));
        // gdb also prints the first frame as it loads the core.
        frames.dedup();
        let thread_id = |line: &str| {
            let id = line.strip_prefix("[New LWP ")?.strip_suffix(']')?;
            id.parse().ok()
        };
        Self {
            remarks,
            frames: Vec::from_iter(frames.iter().map(|line| Frame::parse(line, &mappings))),
            thread_ids: output.lines().filter_map(thread_id).collect(),
        }
    }

    /// A frame without a name gets its offset in its file, by which a maintainer can find the name.
    pub fn text(&self) -> String {
        let frames = self.frames.iter().map(|frame| match &frame.code {
            Some((file, offset)) if frame.function.is_none() => {
                format!("{} [{file}+{offset:#x}]", frame.line)
            }
            _ => frame.line.clone(),
        });
        let lines = self.remarks.iter().cloned().chain(frames);
        lines.map(|line| line + "\n").collect()
    }

    /// Such as `in walRead`. Without symbols it is `in libsqlite3, below sqlite3_step`, and after a call through a
    /// broken pointer `at a bad address, called from libuv`.
    pub fn place(&self) -> Option<String> {
        let mut frames = self.frames[self.handler_frames()..].iter();
        let crashed = frames.find(|frame| !frame.is_of_c_library())?;
        let mut callers = frames.filter(|frame| !frame.is_of_c_library());
        let Some(name) = crashed.name() else {
            let caller = callers.find_map(Frame::name)?;
            return Some(format!("at a bad address, called from {caller}"));
        };
        let named_caller = callers.find(|frame| frame.function.is_some());
        Some(match named_caller.and_then(Frame::name) {
            Some(caller) if crashed.function.is_none() => format!("in {name}, below {caller}"),
            _ => format!("in {name}"),
        })
    }

    /// How many of the topmost frames belong to the program's own handler of the signal.
    fn handler_frames(&self) -> usize {
        let mut frames = self.frames.iter();
        let signal = frames.rposition(|frame| frame.line.contains(SIGNAL_FRAME));
        let is_of_go = self.remarks.iter().any(|it| it.starts_with(GO_HANDLER));
        let count = signal.map_or(usize::from(is_of_go), |at| at + 1);
        count.min(self.frames.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LOADED: &str = "[New LWP 410]
[New LWP 401]
Program terminated with signal SIGSEGV, Segmentation fault.
          Start Addr           End Addr       Size     Offset objfile
            0x400000           0x800000   0x400000        0x0 /usr/bin/server
              0x7000             0x8000     0x1000     0x8000 /usr/lib/libuv.so.1.0.0
              0x9000             0xa000     0x1000        0x0 /usr/lib/libc.so.6
";

    #[test]
    fn the_place_is_the_first_frame_of_the_product_below_any_handler() {
        let run = "#5  0x7200 in uv_run () from ./lib/libuv.so.1";
        for (frames, expected) in [
            (
                vec!["#0  0x400010 in walRead.isra.0 (...) at src/wal.c:7", run],
                Some("in walRead"),
            ),
            (
                vec!["#0  0x9010 in memcpy ()", "#1  0x400010 in ?? ()", run],
                Some("in server, below uv_run"),
            ),
            (
                vec![
                    "#0  0x400020 in on_signal ()",
                    "#1  <signal handler called>",
                    "#2  0x400010 in Log::append(int) ()",
                ],
                Some("in Log::append(int)"),
            ),
            (
                vec![
                    "#0  0x400020 in ?? ()",
                    GO_HANDLER,
                    "#1  0x8 in ?? ()",
                    "#2  0x7100 in ?? () from ./lib/libuv.so.1",
                    run,
                ],
                Some("at a bad address, called from libuv"),
            ),
            (vec!["#0  0x9010 in abort ()"], None),
            (vec![GO_HANDLER], None),
        ] {
            let stack = Stack::parse(&(LOADED.to_owned() + &frames.join("\n")));
            assert_eq!(stack.place().as_deref(), expected, "{frames:?}");
            assert_eq!(stack.thread_ids, [410, 401]);
        }
        assert!(include_str!("unwind.py").contains(GO_HANDLER));
    }

    #[test]
    fn a_frame_without_a_name_has_its_offset() {
        let frame = "#0  0x7100 in ?? () from ./lib/libuv.so.1\n";
        let text = Stack::parse(&[frame, LOADED, frame].concat()).text();
        let expected = "Program terminated with signal SIGSEGV, Segmentation fault.
#0  0x7100 in ?? () from /lib/libuv.so.1 [libuv.so.1.0.0+0x8100]
";
        assert_eq!(text, expected);
    }
}
