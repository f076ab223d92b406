//! `delay NOTES THREAD [GO]`: keeps one thread where it is, while the file `NOTES/hold` exists.
//!
//! A probe has stopped the thread's process, which the controller resumes once `NOTES/held` exists. A thread of C then
//! stays stopped under ptrace. In Go that would stop all goroutines at the next garbage collection, so there only the
//! [`goroutine`] is put to sleep. The command ends by printing what it did.

mod goroutine;
mod tracee;

use std::{
    fs, io,
    path::Path,
    process::ExitCode,
    thread,
    time::{Duration, Instant},
};

use self::{goroutine::GoRuntime, tracee::Tracee};

pub const COMMAND: &str = "delay";
/// How soon the end of the delay is noticed.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

pub fn main(arguments: &[String]) -> ExitCode {
    let [notes, thread, go @ ..] = arguments else {
        return ExitCode::from(crate::EXIT_USAGE);
    };
    let Ok(thread) = thread.parse() else {
        return ExitCode::from(crate::EXIT_USAGE);
    };
    let began = Instant::now();
    let outcome = match delay(Path::new(notes), thread, GoRuntime::parse(go)) {
        Ok(outcome) => outcome,
        Err(error) if error.raw_os_error() == Some(libc::ESRCH) => "the process ended after",
        Err(error) => {
            eprintln!("thread {thread} cannot be delayed: {error}");
            return ExitCode::FAILURE;
        }
    };
    println!("{outcome} {} ms", began.elapsed().as_millis());
    ExitCode::SUCCESS
}

fn delay(notes: &Path, thread: i32, go: Option<GoRuntime>) -> io::Result<&'static str> {
    let tracee = Tracee::seize(thread)?;
    fs::write(notes.join("held"), "")?;
    let is_wanted = || notes.join("hold").exists();
    if let Some(go) = go
        && go.sleep_while(&tracee, is_wanted)?
    {
        return Ok("the goroutine slept for");
    }
    while is_wanted() {
        tracee.require_alive()?;
        thread::sleep(POLL_INTERVAL);
    }
    Ok("the thread stood still for")
}
