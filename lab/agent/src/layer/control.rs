//! The protocol of a layer's control socket. File permissions are its only access control.
//!
//! | command | effect | reply after `ok` |
//! | --- | --- | --- |
//! | `look` | nothing | `rule RULE`, `refused READS WRITES SYNCS`, `unsynced FILES`, `given-up TIMES` |
//! | `refuse ERRNO KINDS PERCENT` | makes these kinds of I/O fail | nothing |
//! | `stall PATTERN` | holds back writes to files of such names | nothing |
//! | `stalled` | nothing | `stalled SYSTEM TRIAL`: the writes that were held |
//! | `pass` | clears the rule and the pattern | as `look` |
//! | `keep` | makes all changes so far durable | nothing |
//! | `lose [names] [tear]` | rolls back unsynced changes | `undone KIND NAME` per change of a name, `lost NAME RESTORED TRUNCATED LENGTH` and maybe `torn NAME OFFSET` per file, then as `look` |
//! | `watch KIND:GLOB NTH SIGNAL [PID-FILE]` | watches file operations until the client sends more or leaves | `hit NAME JSON` as they happen, then `end MATCHES` |
//!
//! `lose` first waits until no file is open for writing. Its numbers are bytes.

use std::{
    io::{self, BufRead, BufReader, Read, Write},
    os::unix::net::{UnixListener, UnixStream},
    path::{Path, PathBuf},
    process::ExitCode,
    sync::{Arc, atomic::Ordering},
    thread,
    time::Duration,
};

use super::{Layer, gate::IoErrorRule, points::Watcher};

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

    fn serve_control(self: &Arc<Self>, mut stream: &UnixStream) -> io::Result<()> {
        stream.set_read_timeout(Some(COMMAND_LIMIT))?;
        let mut line = String::new();
        BufReader::new(stream.take(COMMAND_BYTES)).read_line(&mut line)?;
        let words: Vec<&str> = line.split_whitespace().collect();
        if let ["watch", rule @ ..] = &words[..]
            && let Some(watcher) = Watcher::parse(rule, stream.try_clone()?)
        {
            return self.watch(watcher, stream.try_clone()?);
        }
        let reply = match self.execute(&words) {
            Ok(reply) => format!("ok\n{reply}"),
            Err(why) => format!("error {why}\n"),
        };
        stream.write_all(reply.as_bytes())
    }

    fn watch(self: &Arc<Self>, watcher: Watcher, mut client: UnixStream) -> io::Result<()> {
        client.set_read_timeout(None)?;
        // A client that does not read must not stall the file system.
        client.set_write_timeout(Some(COMMAND_LIMIT))?;
        let (layer, key) = (Arc::clone(self), self.watchers.add(watcher));
        thread::spawn(move || {
            let _ = client.read(&mut [0; 16]);
            layer.watchers.remove(key);
        });
        Ok(())
    }

    fn cut_power(&self, with_names: bool, tears: bool) -> io::Result<String> {
        let word = |name: &str| name.replace(char::is_whitespace, "?");
        let mut reply = String::new();
        if with_names {
            for (kind, name) in self.lose_names(tears)? {
                reply += &format!("undone {kind} {}\n", word(&name));
            }
        }
        for one in self.lose(tears)? {
            let name = word(&one.name);
            reply += &format!(
                "lost {name} {} {} {}\n",
                one.put_back_bytes, one.cut_off_bytes, one.length_bytes
            );
            reply.extend(one.torn_at.map(|at| format!("torn {name} {at}\n")));
        }
        Ok(reply + &self.status())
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
            ["keep"] => {
                self.keep_all();
                Ok(String::new())
            }
            ["lose", how @ ..] if how.iter().all(|word| ["names", "tear"].contains(word)) => {
                self.wait_for_writers()?;
                let lost = self.cut_power(how.contains(&"names"), how.contains(&"tear"));
                lost.map_err(|error| error.to_string())
            }
            _ => Err(
                "the commands are look, refuse, stall, stalled, pass, keep, lose and watch"
                    .to_owned(),
            ),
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
