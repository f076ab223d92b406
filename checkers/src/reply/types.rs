//! Types of values. A read of `"1"` or `1.0` where only integers were written is an error of the client, and
//! says nothing about the system.

use serde_json::Value;

const NAMES: [&str; 6] = [
    "whole numbers",
    "floats",
    "strings",
    "booleans",
    "lists",
    "maps",
];
/// The readers turn integers beyond 64 bits into strings, which have at least so many digits.
const HUGE_DIGITS: usize = 19;

/// A set of types, with a bit for each of [`NAMES`]. Null has no type: it stands for an absent value.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Types(u8);

impl Types {
    pub const NONE: Self = Self(0);
    pub const INTEGER: Self = Self(1);
    pub const STRING: Self = Self(4);
    pub const LIST: Self = Self(16);

    pub fn of(value: &Value) -> Self {
        let is_huge = |digits: &str| {
            digits.len() >= HUGE_DIGITS && digits.bytes().all(|byte| byte.is_ascii_digit())
        };
        match value {
            Value::Null => Self::NONE,
            Value::Number(number) if number.is_f64() => Self(2),
            Value::Number(_) => Self::INTEGER,
            Value::String(text) if is_huge(text.trim_start_matches('-')) => Self::INTEGER,
            Value::String(_) => Self::STRING,
            Value::Bool(_) => Self(8),
            Value::Array(_) => Self::LIST,
            Value::Object(_) => Self(32),
        }
    }

    pub fn with(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }

    /// Whether values of the types `read` can come from writes of these. Without writes, any can.
    pub fn admit(self, read: Self) -> bool {
        self == Self::NONE || self.with(read) == self
    }
}

impl FromIterator<Self> for Types {
    fn from_iter<I: IntoIterator<Item = Self>>(all: I) -> Self {
        all.into_iter().fold(Self::NONE, Self::with)
    }
}

impl std::fmt::Display for Types {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let bits = (0..NAMES.len()).filter(|bit| self.0 & (1 << bit) != 0);
        let names: Vec<&str> = bits.map(|bit| NAMES[bit]).collect();
        if names.is_empty() {
            return f.write_str("values");
        }
        f.write_str(&names.join(" or "))
    }
}
