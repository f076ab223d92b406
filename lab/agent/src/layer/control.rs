//! The protocol of a layer's control socket. File permissions are its only access control.
//!
//! | command | effect | reply after `ok` |
//! | --- | --- | --- |
//! | `look` | nothing | `rule RULE`, `refused READS WRITES SYNCS`, `unsynced FILES`, `given-up TIMES` |
//! | `refuse ERRNO KINDS PERCENT` | makes these kinds of I/O fail | nothing |
//! | `stall PATTERN` | holds back writes to files of such names | nothing |
//! | `stalled` | nothing | `stalled SYSTEM TRIAL`: the writes that were held |
//! | `pass` | clears the rule and the pattern | as `look` |
//! | `lose` | rolls back unsynced changes | `lost NAME RESTORED TRUNCATED LENGTH` per file, then as `look` |
//!
//! `lose` first waits until no file is open for writing. Its numbers are bytes.

use std::{
    fmt::Write as _,
    io::{self, BufRead, BufReader, Read, Write},
    os::unix::net::{UnixListener, UnixStream},
    path::{Path, PathBuf},
    process::ExitCode,
    sync::{Arc, atomic::Ordering},
    thread,
    time::Duration,
};

use super::{Layer, gate::IoErrorRule};

/// Timeout for a reply. It is long because `lose` writes old bytes back.
const ANSWER_LIMIT: Duration = Duration::from_secs(40);
/// Timeout for a client to send its command.
const COMMAND_LIMIT: Duration = Duration::from_secs(5);
const COMMAND_BYTES: u64 = 1024;
const ANSWER_BYTES: u64 = 4 << 20;

/// The path `FOLDER.layer/NAME`.
pub fn state_path(folder: &Path, name: &str) -> PathBuf {
    let mut whole = folder.as_os_str().to_owned();
    whole.push(".layer");
    Path::new(&whole).join(name)
}

/// Sends a command to the folder's layer and returns the reply after `ok`.
pub fn send_command(folder: &Path, words: &str) -> io::Result<String> {
    let mut stream = UnixStream::connect(state_path(folder, "control"))?;
    stream.set_read_timeout(Some(ANSWER_LIMIT))?;
    stream.write_all(format!("{words}\n").as_bytes())?;
    let mut reply = String::new();
    stream.take(ANSWER_BYTES).read_to_string(&mut reply)?;
    match reply.strip_prefix("ok\n") {
        Some(rest) => Ok(rest.to_owned()),
        None => Err(io::Error::other(
            reply
                .strip_prefix("error ")
                .unwrap_or(&reply)
                .trim()
                .to_owned(),
        )),
    }
}

/// `layer-tell FOLDER WORD...`: sends a command and prints the reply.
pub fn main_control(arguments: &[String]) -> ExitCode {
    let [folder, words @ ..] = arguments else {
        return ExitCode::FAILURE;
    };
    match send_command(Path::new(folder), &words.join(" ")) {
        Ok(reply) => {
            print!("{reply}");
            ExitCode::SUCCESS
        }
        Err(error) => {
            eprintln!("the layer over {folder} does not answer: {error}");
            ExitCode::FAILURE
        }
    }
}

impl Layer {
    /// Serves control connections one at a time, in a new thread.
    pub(super) fn listen(self: &Arc<Self>, listener: UnixListener) {
        let layer = Arc::clone(self);
        thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                // Ignore clients that disconnect.
                let _ = layer.serve_control(&stream);
            }
        });
    }

    fn serve_control(&self, mut stream: &UnixStream) -> io::Result<()> {
        stream.set_read_timeout(Some(COMMAND_LIMIT))?;
        let mut line = String::new();
        BufReader::new(stream.take(COMMAND_BYTES)).read_line(&mut line)?;
        let words: Vec<&str> = line.split_whitespace().collect();
        let reply = match self.execute(&words) {
            Ok(reply) => format!("ok\n{reply}"),
            Err(why) => format!("error {why}\n"),
        };
        stream.write_all(reply.as_bytes())
    }

    fn execute(&self, words: &[&str]) -> Result<String, String> {
        match words {
            ["look"] => Ok(self.status()),
            ["refuse", rule @ ..] => {
                let rule = IoErrorRule::parse(rule).ok_or("invalid rule")?;
                self.gate.set(Some(rule));
                Ok(String::new())
            }
            ["stall", pattern] => {
                self.stall.set(Some(pattern));
                Ok(String::new())
            }
            ["stalled"] => Ok(self.stall.status()),
            ["pass"] => {
                self.stall.set(None);
                self.gate.set(None);
                Ok(self.status())
            }
            ["lose"] => {
                self.wait_for_writers()?;
                let lost = self.lose().map_err(|error| error.to_string())?;
                let mut reply = String::new();
                for one in lost {
                    // Writing to a String cannot fail.
                    let _ = writeln!(
                        reply,
                        "lost {} {} {} {}",
                        one.name.replace(char::is_whitespace, "?"),
                        one.put_back_bytes,
                        one.cut_off_bytes,
                        one.length_bytes
                    );
                }
                Ok(reply + &self.status())
            }
            _ => Err("the commands are look, refuse, stall, stalled, pass and lose".to_owned()),
        }
    }

    fn status(&self) -> String {
        format!(
            "{}unsynced {}\ngiven-up {}\n",
            self.gate.status(),
            self.unsynced(),
            self.given_up.load(Ordering::Relaxed)
        )
    }
}
