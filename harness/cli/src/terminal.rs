//! Terminal output, colour and logging. Results go to stdout, everything else to stderr.
//!
//! Text from histories, files, nodes and systems must not control the terminal, so control characters are
//! escaped (`\u001b`). Only [`print_coloured`] and the log let colour sequences through.

use std::{
    io::{self, IsTerminal, Write},
    sync::{
        OnceLock,
        atomic::{AtomicBool, Ordering},
    },
};

use harness_core::text::{escape_controls, without_colours};
use tracing_subscriber::{EnvFilter, fmt};

use crate::args::Colour;

/// Whether the live line is on the screen, with the cursor at its start.
static STATUS_DRAWN: AtomicBool = AtomicBool::new(false);
static COLOUR: OnceLock<Colour> = OnceLock::new();
/// The first error from writing to stdout.
static STDOUT_ERROR: OnceLock<String> = OnceLock::new();

/// Remembers the choice of colour and starts the log on standard error.
pub fn init(colour: Colour, verbose: u8) {
    let _ = COLOUR.set(colour);
    let level = match verbose {
        0 => "warn",
        1 => "info,harness=debug",
        _ => "trace",
    };
    let filter = EnvFilter::try_from_env("HARNESS_LOG").unwrap_or_else(|_| EnvFilter::new(level));
    // Fails only if a logger is already installed.
    let _ = fmt()
        .with_env_filter(filter)
        .with_writer(|| EscapingStderr)
        .with_ansi(colour_on_stderr())
        .without_time()
        .try_init();
}

fn use_colour(is_terminal: bool) -> bool {
    match COLOUR.get().copied().unwrap_or(Colour::Auto) {
        Colour::Always => true,
        Colour::Never => false,
        Colour::Auto => {
            is_terminal
                && std::env::var_os("NO_COLOR").is_none_or(|value| value.is_empty())
                && std::env::var_os("TERM").is_none_or(|term| term != "dumb")
        }
    }
}

/// Whether results on standard output are coloured.
pub fn colour_on_stdout() -> bool {
    use_colour(std::io::stdout().is_terminal())
}

/// Whether standard error is coloured.
pub fn colour_on_stderr() -> bool {
    use_colour(std::io::stderr().is_terminal())
}

/// Prints one line on stdout. Embedded newlines are escaped, so that input cannot forge a result line.
pub fn print(line: &str) {
    let line = line.strip_suffix('\n').unwrap_or(line);
    write_stdout(&format!("{}\n", escape_controls(line)));
}

/// Prints text whose newlines are trusted.
pub fn print_lines(text: &str) {
    for line in text.lines() {
        print(line);
    }
}

/// Prints text whose newlines and colours are trusted.
pub fn print_coloured(text: &str) {
    write_stdout(&escape_except_colours(text));
}

/// Writes untrusted bytes to stdout, escaped only on a terminal.
pub fn print_bytes(bytes: &[u8]) {
    record_write_error(write_bytes(&mut io::stdout().lock(), bytes));
}

/// Prints a message on stderr. Continuation lines are indented, because they may be untrusted.
pub fn eprint(text: &str) {
    let lines: Vec<_> = text.trim_end().lines().map(escape_controls).collect();
    let _ = writeln!(cleared_stderr(), "{}", lines.join("\n  "));
}

/// Writes untrusted bytes to stderr, escaped only on a terminal.
pub fn eprint_bytes(bytes: &[u8]) {
    let _ = write_bytes(&mut io::stderr().lock(), bytes);
}

/// Records a write error other than a closed pipe. The command continues, so that it can clean up.
fn record_write_error(written: io::Result<()>) {
    match written {
        Ok(()) => {}
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => {}
        Err(error) => {
            STDOUT_ERROR.get_or_init(|| error.to_string());
        }
    }
}

/// The first error from writing to stdout, if any.
pub fn stdout_error() -> Option<&'static str> {
    STDOUT_ERROR.get().map(String::as_str)
}

fn write_stdout(text: &str) {
    let mut out = io::stdout().lock();
    record_write_error(out.write_all(text.as_bytes()).and_then(|()| out.flush()));
}

/// Writes untrusted bytes: unchanged to a file or pipe, escaped to a terminal.
pub fn write_bytes(out: &mut (impl Write + IsTerminal), bytes: &[u8]) -> io::Result<()> {
    let to_terminal = out.is_terminal();
    write_to(out, to_terminal, bytes)
}

fn write_to(out: &mut impl Write, to_terminal: bool, bytes: &[u8]) -> io::Result<()> {
    if to_terminal {
        for line in String::from_utf8_lossy(bytes).split_inclusive('\n') {
            let text = line.trim_end_matches(['\r', '\n']);
            let end = if line.ends_with('\n') { "\n" } else { "" };
            write!(out, "{}{end}", escape_controls(&without_colours(text)))?;
        }
    } else {
        out.write_all(bytes)?;
    }
    out.flush()
}

/// Escapes control characters other than newlines and colour sequences (`ESC [ 1;31 m`).
fn escape_except_colours(text: &str) -> String {
    let mut shown = String::with_capacity(text.len());
    for line in text.split_inclusive('\n') {
        let mut rest = line.strip_suffix('\n').unwrap_or(line);
        while let Some(at) = rest.find("\x1b[") {
            let (before, colour) = rest.split_at(at);
            let digits = |letter: char| letter.is_ascii_digit() || letter == ';';
            let end = colour[2..]
                .find(|letter| !digits(letter))
                .map(|end| end + 2);
            let end = end.filter(|end| colour[*end..].starts_with('m'));
            shown.push_str(&escape_controls(before));
            let (colour, behind) = colour.split_at(end.map_or(1, |end| end + 1));
            match end {
                Some(_) => shown.push_str(colour),
                None => shown.push_str(&escape_controls(colour)),
            }
            rest = behind;
        }
        shown.push_str(&escape_controls(rest));
        if line.ends_with('\n') {
            shown.push('\n');
        }
    }
    shown
}

/// Escaping stderr writer for the logger, which writes each event in one call.
struct EscapingStderr;

impl Write for EscapingStderr {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let text = escape_except_colours(&String::from_utf8_lossy(bytes));
        cleared_stderr().write_all(text.as_bytes())?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Replaces the live line, erases everything below it, and returns the cursor to its start.
pub fn draw_status(line: &str) -> io::Result<()> {
    let mut stderr = io::stderr().lock();
    STATUS_DRAWN.store(!line.is_empty(), Ordering::Relaxed);
    // Wrapping is off meanwhile, in case the terminal shrank after the line was formatted.
    stderr.write_all(format!("\r\x1b[?7l{line}\x1b[J\x1b[?7h\r").as_bytes())
}

/// Locks stderr and erases the live line, so that a message does not mix with it.
fn cleared_stderr() -> io::StderrLock<'static> {
    let stderr = io::stderr().lock();
    if STATUS_DRAWN.load(Ordering::Relaxed) {
        let _ = draw_status("");
    }
    stderr
}

/// The current width of stderr, or 80 if it is unknown.
pub fn stderr_columns() -> u16 {
    match rustix::termios::tcgetwinsize(io::stderr()) {
        Ok(size) if size.ws_col > 0 => size.ws_col,
        _ => 80,
    }
}

/// The width of stdout, if it is a terminal.
pub fn stdout_columns() -> Option<usize> {
    if !std::io::stdout().is_terminal() {
        return None;
    }
    rustix::termios::tcgetwinsize(std::io::stdout())
        .ok()
        .map(|size| usize::from(size.ws_col))
        .filter(|columns| *columns > 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn untrusted_bytes_are_escaped_only_on_a_terminal() {
        let bytes = b"a\x1b[2Jb\r\n\x1b[1mc\x1b[0m\td\rvalid\xff\n";
        let written = |to_terminal| {
            let mut out = Vec::new();
            write_to(&mut out, to_terminal, bytes).unwrap();
            out
        };
        assert_eq!(written(false), bytes);
        assert_eq!(
            String::from_utf8(written(true)).unwrap(),
            "a\\u001b[2Jb\nc\td\\rvalid\u{fffd}\n"
        );
    }

    #[test]
    fn control_sequences_are_escaped_except_colours() {
        let text = "\x1b[1;31minvalid\x1b[0m a\x1b[2Jb\x1b]0;x\x07\n  ✓ \u{202e}c\x1b[";
        assert_eq!(
            escape_except_colours(text),
            "\x1b[1;31minvalid\x1b[0m a\\u001b[2Jb\\u001b]0;x\\u0007\n  ✓ \\u202ec\\u001b["
        );
    }
}
