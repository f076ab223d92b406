//! Processes that print their clocks, for tests that shift them.

use std::{
    fs,
    io::{BufRead, BufReader, Write},
    os::unix::fs::FileExt,
    path::PathBuf,
    process::{Child, ChildStdout, Command, Stdio},
    sync::atomic::{AtomicI64, Ordering},
    thread,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use rustix::{
    process::{PTracer, getppid, set_ptracer},
    time::{ClockId, clock_gettime},
};

use crate::leftovers::Mark;

pub const AGENT: &str = env!("CARGO_BIN_EXE_harness-agent");
/// Makes the test binary print its clocks. The value is the number of additional reader threads.
pub const PRINTER: &str = "HARNESS_TEST_CLOCK_PRINTER";
/// Tolerance between two readings that should be equal.
const NEAR_MS: i64 = 40;

fn wall_ns() -> i64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
    i64::try_from(since.as_nanos()).unwrap()
}

fn monotonic_ns() -> i64 {
    let now = clock_gettime(ClockId::Monotonic);
    now.tv_sec * 1_000_000_000 + now.tv_nsec
}

/// Reads the wall and the monotonic clock, again if the thread was preempted between the two.
fn both_clocks_ns() -> (i64, i64) {
    loop {
        let (before, wall, after) = (monotonic_ns(), wall_ns(), monotonic_ns());
        if after - before < 1_000_000 {
            return (wall, after);
        }
    }
}

/// A process that prints `WALL MONOTONIC` in a loop while its other threads read the clocks.
pub struct ClockPrinter {
    pub child: Child,
    lines: BufReader<ChildStdout>,
    pub folder: tempfile::TempDir,
    _mark: Mark,
}

impl ClockPrinter {
    pub fn new(unique: &str, threads: u32) -> Self {
        let mut command = Command::new(std::env::current_exe().unwrap());
        command
            .args(["a_process_tells_the_right_time", "--exact", "--nocapture"])
            .env(PRINTER, threads.to_string());
        Self::of(command, unique)
    }

    pub fn of(mut command: Command, unique: &str) -> Self {
        let mark = Mark::new(unique);
        let (name, value) = mark.assignment().split_once('=').unwrap();
        let mut child = command
            .env(name, value)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let lines = BufReader::new(child.stdout.take().unwrap());
        let mut printer = Self {
            child,
            lines,
            folder: tempfile::tempdir().unwrap(),
            _mark: mark,
        };
        // Skip the test runner's own output.
        while printer.reading().is_none() {}
        printer
    }

    pub fn notes(&self) -> PathBuf {
        self.folder.path().join("notes")
    }

    /// Returns the wall clock's offset and the monotonic time, in milliseconds.
    fn reading(&mut self) -> Option<(i64, i64)> {
        let mut line = String::new();
        assert!(self.lines.read_line(&mut line).unwrap() > 0, "it ended");
        let (wall, monotonic) = line.trim().split_once(' ')?;
        let (wall, monotonic): (i64, i64) = (wall.parse().ok()?, monotonic.parse().ok()?);
        let (our_wall, our_monotonic) = both_clocks_ns();
        let ours = our_wall - our_monotonic;
        let off_ms = (wall - monotonic - ours + 500_000).div_euclid(1_000_000);
        Some((off_ms, monotonic / 1_000_000))
    }

    /// Returns the next `count` readings, skipping older ones that are buffered in the pipe.
    fn readings(&mut self, count: usize) -> Vec<(i64, i64)> {
        let now_ms = monotonic_ns() / 1_000_000;
        let mut readings = Vec::new();
        while readings.len() < count {
            // The test runner prints a notice after 60 s.
            let Some(reading) = self.reading() else {
                continue;
            };
            if reading.1 > now_ms {
                readings.push(reading);
            }
        }
        let late_ms = monotonic_ns() / 1_000_000 - readings[count - 1].1;
        assert!(
            (0..5_000).contains(&late_ms),
            "its monotonic clock: {late_ms}"
        );
        readings
    }

    #[track_caller]
    pub fn assert_off(&mut self, expected_ms: i64) {
        for (off_ms, _) in self.readings(20) {
            assert!((off_ms - expected_ms).abs() <= NEAR_MS, "{off_ms}");
        }
    }

    /// Runs an agent command that must succeed and returns its output.
    #[track_caller]
    fn agent(&self, arguments: &[&str]) -> String {
        let (done, text) = agent(arguments);
        assert!(done, "{arguments:?}: {text}");
        text
    }

    #[track_caller]
    pub fn shift(&self, how: &[&str]) -> String {
        let pid = self.child.id().to_string();
        let notes = self.notes();
        let arguments = [&["clock-shift", &pid, notes.to_str().unwrap()], how].concat();
        self.agent(&arguments)
    }

    #[track_caller]
    pub fn observe(&self) -> String {
        self.agent(&["clock-look", self.notes().to_str().unwrap()])
    }

    #[track_caller]
    pub fn restore(&self) -> String {
        self.agent(&["clock-restore", self.notes().to_str().unwrap()])
    }

    pub fn vdso(&self) -> Vec<u8> {
        let pid = self.child.id();
        let maps = fs::read_to_string(format!("/proc/{pid}/maps")).unwrap();
        let line = maps.lines().find(|line| line.ends_with("[vdso]")).unwrap();
        let (start, rest) = line.split_once('-').unwrap();
        let (end, _) = rest.split_once(' ').unwrap();
        let number = |text| u64::from_str_radix(text, 16).unwrap();
        let (start, end) = (number(start), number(end));
        let mut bytes = vec![0; usize::try_from(end - start).unwrap()];
        let memory = fs::File::open(format!("/proc/{pid}/mem")).unwrap();
        memory.read_exact_at(&mut bytes, start).unwrap();
        bytes
    }

    pub fn state(&self) -> char {
        let stat = fs::read_to_string(format!("/proc/{}/stat", self.child.id())).unwrap();
        stat.rsplit_once(") ").unwrap().1.chars().next().unwrap()
    }
}

impl Drop for ClockPrinter {
    fn drop(&mut self) {
        // It may have ended.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

pub fn agent(arguments: &[&str]) -> (bool, String) {
    let output = Command::new(AGENT).args(arguments).output().unwrap();
    let text = [output.stdout, output.stderr].concat();
    let text = String::from_utf8_lossy(&text).trim().to_owned();
    (output.status.success(), text)
}

/// Prints the clocks forever. The reader threads exit the process if the monotonic clock goes backwards.
pub fn print_clocks(threads: u32) -> ! {
    static LATEST_WALL_NS: AtomicI64 = AtomicI64::new(0);
    // The agent is a sibling, and Yama lets an ordinary user trace only descendants. This admits the test's
    // other children. It fails on a kernel without Yama.
    let _ = set_ptracer(PTracer::ProcessID(getppid().unwrap()));
    for _ in 0..threads {
        thread::spawn(|| {
            let mut before = monotonic_ns();
            loop {
                LATEST_WALL_NS.store(wall_ns(), Ordering::Relaxed);
                let now = monotonic_ns();
                if now < before {
                    std::process::exit(3);
                }
                before = now;
            }
        });
    }
    loop {
        let (wall, monotonic) = both_clocks_ns();
        let line = format!("{wall} {monotonic}\n");
        if std::io::stdout().write_all(line.as_bytes()).is_err() {
            std::process::exit(0);
        }
        thread::sleep(Duration::from_millis(5));
    }
}

/// Checks jump, skew and strobe from inside and outside the process, and that each is undone.
pub fn check_each_shift(printer: &mut ClockPrinter) {
    let own = printer.vdso();
    for by_ms in [60_000, -250, -86_400_000] {
        let text = printer.shift(&["jump", &format!("{by_ms}000000")]);
        assert!(text.contains("clock functions of process"), "{text}");
        printer.assert_off(by_ms);
        let text = printer.observe();
        let off_ms = text
            .strip_suffix(" ms")
            .and_then(|text| text.rsplit(' ').next());
        let off_ms: i64 = off_ms.and_then(|off| off.parse().ok()).expect(&text);
        assert!(
            text.starts_with("seen ") && (off_ms - by_ms).abs() <= NEAR_MS,
            "{text}"
        );
        assert_ne!(printer.vdso(), own);
        assert!(printer.restore().contains("byte by byte as they were"));
        assert_eq!(printer.vdso(), own);
        printer.assert_off(0);
        assert!(printer.observe().contains("has its own clock functions"));
        assert!(printer.restore().contains("are its own"), "again");
    }

    printer.shift(&["skew", "-200000"]);
    let readings = printer.readings(60);
    let (first, last) = (readings[0], readings[59]);
    let grown = (last.0 - first.0) * 1_000 / (last.1 - first.1);
    assert!((-230..=-170).contains(&grown), "{grown} ms a second");
    let text = printer.observe();
    assert!(
        text.starts_with("seen ") && text.contains("µs more"),
        "{text}"
    );
    printer.restore();
    assert_eq!(printer.vdso(), own);

    printer.shift(&["strobe", "30000000000", "100000000"]);
    let offs: Vec<i64> = printer.readings(150).iter().map(|(off, _)| *off).collect();
    let mut turns = offs.clone();
    turns.dedup_by(|a, b| (*a - *b).abs() <= NEAR_MS);
    assert!(turns.len() >= 4, "{turns:?}");
    let is_one = |off: &i64| off.abs() <= NEAR_MS || (off - 30_000).abs() <= NEAR_MS;
    assert!(offs.iter().all(is_one), "{offs:?}");
    let text = printer.observe();
    assert!(
        text.starts_with("seen ") && text.ends_with("in turn"),
        "{text}"
    );
    assert!(
        text.contains("0 ms, ") && text.contains("30000 ms"),
        "{text}"
    );
    printer.restore();
    assert_eq!(printer.vdso(), own);
    printer.assert_off(0);
}

/// Shifts and heals again and again: 200 times under `lab/test --full`.
pub fn rounds(printer: &mut ClockPrinter) {
    let count = std::env::var_os("HARNESS_TEST_FULL").map_or(6, |_| 200);
    let own = printer.vdso();
    for round in 0..count {
        let how: &[&str] = match round % 3 {
            0 => &["jump", "3600000000000"],
            1 => &["strobe", "60000000000", "1000000"],
            _ => &["skew", "500000"],
        };
        printer.shift(how);
        assert!(printer.restore().contains("byte by byte"));
    }
    assert_eq!(printer.vdso(), own);
    printer.assert_off(0);
    assert_eq!(printer.child.try_wait().unwrap(), None);
}
