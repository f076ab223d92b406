//! Values of a history that stay text until they are needed.
//!
//! ```text
//! history.jsonl   …,"type":"ok","f":"write","value":[4,9]}     kept of it: this text, byte 4711
//! ```
//!
//! A history of a million operations consists mostly of values, and a checker reads few of them or each one
//! once. Contract:
//! - dereferencing a [`LazyValue`] parses the value and keeps it until [`LazyValue::forget`];
//! - [`LazyValue::read`] keeps nothing: for passes over a whole history;
//! - the reader that creates a lazy value has validated its text.

use std::{
    borrow::Cow,
    fmt,
    ops::{Deref, DerefMut, Range},
    sync::{
        Arc, OnceLock,
        atomic::{AtomicUsize, Ordering},
    },
};

use serde_json::Value;

use crate::format::{Cursor, Format, Syntax, strip_bom};

/// The kernel maps a file in windows of about this size around the byte that is read.
const WINDOW_BYTES: usize = 64 * 1024;
/// Windows that may be read before their memory is released.
const WINDOWS_KEPT: usize = 256;
/// In place of the offset of a value without a text: the value is the argument of a final operation.
const FINAL: usize = usize::MAX;

/// The bytes of a history: in memory, or mapped from a file.
pub trait Bytes: AsRef<[u8]> + fmt::Debug + Send + Sync {
    /// Hints that the memory of this range can be released.
    fn release(&self, _range: Range<usize>) {}
}

impl Bytes for Vec<u8> {}

/// The text of a history, which its values share.
#[derive(Debug)]
pub struct HistoryText {
    bytes: Box<dyn Bytes>,
    format: Format,
    /// The window that was read last, and how many were read since memory was released.
    window: AtomicUsize,
    windows: AtomicUsize,
}

impl HistoryText {
    pub fn new(bytes: Box<dyn Bytes>, format: Format) -> Self {
        Self {
            bytes,
            format,
            window: AtomicUsize::new(0),
            windows: AtomicUsize::new(0),
        }
    }

    pub fn format(&self) -> Format {
        self.format
    }

    /// The bytes without a byte order mark.
    pub fn bytes(&self) -> &[u8] {
        strip_bom((*self.bytes).as_ref())
    }

    /// Releases memory; see [`Bytes::release`].
    pub fn release(&self, range: Range<usize>) {
        self.bytes.release(range);
    }

    /// Runs `steps` on a cursor at this offset of [`HistoryText::bytes`].
    fn scan<T>(&self, offset: usize, steps: impl FnOnce(&mut Cursor<'_>) -> T) -> T {
        let syntax = match self.format {
            Format::Ours | Format::JepsenJson => Syntax::Json,
            _ => Syntax::Edn,
        };
        let mut cursor = Cursor::new(self.bytes(), offset, syntax);
        let found = steps(&mut cursor);
        self.count_windows(offset..cursor.at());
        found
    }

    fn value_at(&self, offset: usize) -> Value {
        self.scan(offset, |cursor| cursor.value().unwrap_or_default())
    }

    /// Counts the windows read and periodically releases mapped memory.
    fn count_windows(&self, read: Range<usize>) {
        let last = read.end / WINDOW_BYTES;
        let fresh = last - read.start / WINDOW_BYTES
            + usize::from(self.window.load(Ordering::Relaxed) != last);
        if fresh == 0 {
            return;
        }
        self.window.store(last, Ordering::Relaxed);
        if self.windows.fetch_add(fresh, Ordering::Relaxed) + fresh > WINDOWS_KEPT {
            self.windows.store(0, Ordering::Relaxed);
            self.release(0..self.bytes().len());
        }
    }
}

/// A parsed value, or its offset in the history text.
#[derive(Clone, Default)]
pub struct LazyValue {
    parsed: OnceLock<Box<Value>>,
    text: Option<Arc<HistoryText>>,
    offset: usize,
}

impl LazyValue {
    /// The value that starts at this byte of the text.
    pub(crate) fn at(text: &Arc<HistoryText>, offset: usize) -> Self {
        Self {
            parsed: OnceLock::new(),
            text: Some(Arc::clone(text)),
            offset,
        }
    }

    pub(crate) fn mark_final(&mut self) {
        *self = self.read().into_owned().into();
        self.offset = FINAL;
    }

    pub(crate) fn is_final(&self) -> bool {
        self.offset == FINAL
    }

    /// Returns the value without caching it.
    pub fn read(&self) -> Cow<'_, Value> {
        match (self.parsed.get(), &self.text) {
            (None, Some(text)) => Cow::Owned(text.value_at(self.offset)),
            _ => Cow::Borrowed(self),
        }
    }

    /// Runs `steps` on the value's text. `None` if the value is already parsed or `steps` returns `None`.
    pub fn scan<T>(&self, steps: impl FnOnce(&mut Cursor<'_>) -> Option<T>) -> Option<T> {
        match (self.parsed.get(), &self.text) {
            (None, Some(text)) => text.scan(self.offset, steps),
            _ => None,
        }
    }

    /// Drops a value that can be parsed again.
    pub fn forget(&mut self) {
        if self.text.is_some() {
            self.parsed.take();
        }
    }
}

impl Deref for LazyValue {
    type Target = Value;

    fn deref(&self) -> &Value {
        static NULL: Value = Value::Null;
        match &self.text {
            Some(text) => self
                .parsed
                .get_or_init(|| Box::new(text.value_at(self.offset))),
            None => self.parsed.get().map_or(&NULL, |value| value),
        }
    }
}

impl DerefMut for LazyValue {
    fn deref_mut(&mut self) -> &mut Value {
        let value = self.read().into_owned();
        self.text = None;
        self.parsed = OnceLock::from(Box::new(value));
        self.parsed.get_mut().expect("the line above set it")
    }
}

impl From<Value> for LazyValue {
    fn from(value: Value) -> Self {
        let parsed = match value {
            Value::Null => OnceLock::new(),
            value => OnceLock::from(Box::new(value)),
        };
        Self {
            parsed,
            ..Self::default()
        }
    }
}

impl fmt::Debug for LazyValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.read().fmt(f)
    }
}

impl PartialEq for LazyValue {
    fn eq(&self, other: &Self) -> bool {
        **self == **other
    }
}

impl PartialEq<Value> for LazyValue {
    fn eq(&self, other: &Value) -> bool {
        **self == *other
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;

    use serde_json::json;

    use super::*;

    /// Records released ranges.
    #[derive(Debug)]
    struct ReleaseRecorder(Vec<u8>, Arc<Mutex<Vec<Range<usize>>>>);

    impl AsRef<[u8]> for ReleaseRecorder {
        fn as_ref(&self) -> &[u8] {
            &self.0
        }
    }

    impl Bytes for ReleaseRecorder {
        fn release(&self, range: Range<usize>) {
            self.1.lock().unwrap().push(range);
        }
    }

    #[test]
    fn a_value_is_parsed_when_it_is_needed_and_kept_only_if_asked_for() {
        let text = HistoryText::new(Box::new(b"\xef\xbb\xbf[4,\"a\"],7".to_vec()), Format::Ours);
        let text = Arc::new(text);
        let mut value = LazyValue::at(&text, 0);
        assert_eq!(*value.read(), json!([4, "a"]));
        assert!(value.parsed.get().is_none());
        assert_eq!(value[1], "a");
        assert!(value.parsed.get().is_some());
        value.forget();
        assert!(value.parsed.get().is_none());
        assert_eq!(LazyValue::at(&text, 8), json!(7));
        value[0] = json!(5);
        value.forget();
        assert_eq!(value, json!([5, "a"]), "what was changed is nowhere else");
        assert_eq!(LazyValue::default(), Value::Null);
    }

    #[test]
    fn consumed_memory_is_released_periodically() {
        let released = Arc::default();
        let line = format!("\"{}\"\n", "x".repeat(WINDOW_BYTES / 2 - 3));
        let count = 3 * 2 * WINDOWS_KEPT;
        let bytes = ReleaseRecorder(line.repeat(count).into_bytes(), Arc::clone(&released));
        let text = Arc::new(HistoryText::new(Box::new(bytes), Format::Ours));
        for number in 0..count {
            assert!(LazyValue::at(&text, number * line.len()).read().is_string());
        }
        let all = 0..count * line.len();
        assert_eq!(*released.lock().unwrap(), vec![all; 2]);
    }
}
