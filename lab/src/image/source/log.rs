//! The output of a build: its beginning and its end, in a file of bounded size that the user can read.

use std::{
    collections::VecDeque,
    fs::File,
    io::{self, Write as _},
    os::unix::fs::{OpenOptionsExt as _, fchown},
    path::Path,
};

use harness_core::text::without_colours;

const HEAD_BYTES: usize = 8 << 20;
const TAIL_BYTES: usize = 1 << 20;
/// How many lines from the end go into the error of a failed build.
const QUOTED_LINES: usize = 20;
const QUOTED_LINE_CHARS: usize = 300;
/// How far back the line for the progress is looked for.
const RECENT_BYTES: usize = 4096;

pub(super) struct BuildLog {
    file: File,
    total_bytes: usize,
    /// The last [`TAIL_BYTES`].
    tail: VecDeque<u8>,
}

impl BuildLog {
    /// The output can quote private sources, so only the user who called sudo may read it.
    pub fn create(path: &Path) -> io::Result<Self> {
        let mut options = File::options();
        options.write(true).create(true).truncate(true).mode(0o600);
        let file = options.open(path)?;
        let user = std::env::var("SUDO_UID")
            .ok()
            .and_then(|id| id.parse().ok());
        if rustix::process::geteuid().is_root() {
            fchown(&file, user, None)?;
        }
        Ok(Self {
            file,
            total_bytes: 0,
            tail: VecDeque::new(),
        })
    }

    pub fn add(&mut self, bytes: &[u8]) -> io::Result<()> {
        let room_bytes = HEAD_BYTES.saturating_sub(self.total_bytes);
        self.total_bytes += bytes.len();
        self.tail.extend(bytes);
        self.tail
            .drain(..self.tail.len().saturating_sub(TAIL_BYTES));
        self.file.write_all(&bytes[..bytes.len().min(room_bytes)])
    }

    /// Writes the end of the output, if the file had no room for all of it.
    pub fn finish(&mut self) -> io::Result<()> {
        let unwritten_bytes = self.total_bytes.saturating_sub(HEAD_BYTES);
        if unwritten_bytes > TAIL_BYTES {
            let omitted_bytes = unwritten_bytes - TAIL_BYTES;
            writeln!(self.file, "\n[{omitted_bytes} bytes are left out here]")?;
        }
        self.file.write_all(&self.end(unwritten_bytes))
    }

    fn end(&self, most_bytes: usize) -> Vec<u8> {
        let from = self.tail.len().saturating_sub(most_bytes);
        self.tail.range(from..).copied().collect()
    }

    /// Some projects turn the compiler's colours on for any output.
    fn plain_end(&self, most_bytes: usize) -> String {
        let end = self.end(most_bytes);
        without_colours(&String::from_utf8_lossy(&end)).into_owned()
    }

    pub fn last_line(&self) -> String {
        let recent = self.plain_end(RECENT_BYTES);
        let mut lines = recent.split(['\n', '\r']).map(str::trim);
        let last = lines.rfind(|line| !line.is_empty());
        last.unwrap_or_default().to_owned()
    }

    /// The end of the output, after its first error if parallel jobs have pushed that out.
    pub fn last_lines(&self) -> String {
        let plain = self.plain_end(TAIL_BYTES);
        let lines = Vec::from_iter(plain.lines());
        let (earlier, last) = lines.split_at(lines.len().saturating_sub(QUOTED_LINES));
        let error = earlier.iter().find(|line| line.contains(" error: "));
        let quoted = error.into_iter().chain(last);
        Vec::from_iter(quoted.map(|line| format!("{line:.QUOTED_LINE_CHARS$}"))).join("\n")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_log_keeps_its_beginning_and_its_end() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("log");
        let filler = "compiling\n".repeat(1000);
        for total_bytes in [0, HEAD_BYTES + TAIL_BYTES / 2, 2 * HEAD_BYTES] {
            let mut log = BuildLog::create(&path).unwrap();
            let mut all = "first\n".to_owned() + &filler.repeat(total_bytes / filler.len());
            all += "\x1b[1mlast\x1b[m\n";
            for chunk in all.as_bytes().chunks(50_000) {
                log.add(chunk).unwrap();
            }
            log.finish().unwrap();
            assert_eq!(log.last_line(), "last");
            let kept = std::fs::read_to_string(&path).unwrap();
            assert!(kept.starts_with("first\n") && kept.ends_with("last\x1b[m\n"));
            assert!(kept.len() < HEAD_BYTES + TAIL_BYTES + 100);
            assert_eq!(kept == all, !kept.contains("bytes are left out"));
        }
    }
}
