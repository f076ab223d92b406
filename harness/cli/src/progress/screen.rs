//! A one-line draw target for indicatif that survives a resized terminal.
//!
//! indicatif's own target leaves the cursor at the end of a full-width line. A terminal that shrinks wraps
//! that line, and only its last row is erased. This target leaves the cursor at the start and erases downwards.

use std::{io, sync::Mutex};

use harness_core::sync::Lock;
use indicatif::TermLike;

use crate::terminal;

/// Collects one frame and draws it on `flush`. Cursor movements are not needed.
#[derive(Debug, Default)]
pub struct StatusRow(Mutex<String>);

impl TermLike for StatusRow {
    /// Leaves the last column free, because erasing from there would delete its character.
    fn width(&self) -> u16 {
        terminal::stderr_columns().max(4) - 1
    }

    fn write_str(&self, text: &str) -> io::Result<()> {
        self.0.locked().push_str(text);
        Ok(())
    }

    fn write_line(&self, text: &str) -> io::Result<()> {
        self.write_str(text)
    }

    fn flush(&self) -> io::Result<()> {
        let mut frame = self.0.locked();
        terminal::draw_status(std::mem::take(&mut *frame).trim_end())
    }

    fn move_cursor_up(&self, _: usize) -> io::Result<()> {
        Ok(())
    }

    fn move_cursor_down(&self, _: usize) -> io::Result<()> {
        Ok(())
    }

    fn move_cursor_right(&self, _: usize) -> io::Result<()> {
        Ok(())
    }

    fn move_cursor_left(&self, _: usize) -> io::Result<()> {
        Ok(())
    }

    fn clear_line(&self) -> io::Result<()> {
        Ok(())
    }
}
