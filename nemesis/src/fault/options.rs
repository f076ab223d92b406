//! Parses the options of a fault: `NAME=VALUE`, as in `rate/bw=1mbit:leader`.
//!
//! ```text
//! share     30%  30             1 to 100
//! time      250ms  2s           1 ms to 10 minutes
//! bandwidth 64kbit  1mbit       1 kbit to 100 gbit a second
//! bytes     4096  64KiB  2MiB   0 to 1 TiB
//! count     3                   0 to 1,000,000
//! pattern   open-*  wal/*.wal   letters, digits and . _ - * ?, with / between names
//! shift     +60s  -250ms        1 ms to 366 days, either way
//! drift     +5%  -200ppm        1 ppm to 50%, either way
//! ```

use std::{collections::BTreeMap, fmt};

use harness_core::{length::parse_bytes, suggest::nearest};
use thiserror::Error;

const TIME_MAX_MS: u64 = 600_000;
const SHIFT_MAX_MS: u64 = 366 * 24 * 3_600_000;
/// The largest clock drift in either direction, in parts per million.
const DRIFT_MAX_PPM: u64 = 500_000;
const BANDWIDTH_MAX_BITS: u64 = 100_000_000_000;
const BANDWIDTH_MIN_BITS: u64 = 1_000;
const BYTES_MAX: u64 = 1 << 40;
const COUNT_MAX: u64 = 1_000_000;
const PATTERN_MAX_CHARS: usize = 100;

/// The type of an option's value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OptionType {
    /// Percent.
    Share,
    /// Milliseconds.
    Time,
    /// Bits a second.
    Bandwidth,
    Bytes,
    Count,
    /// A glob for a file name, or for the end of a path.
    Pattern,
    OneOf(&'static [&'static str]),
    /// Some of these joined by `+`, or `all`.
    SomeOf(&'static [&'static str]),
    /// Signed milliseconds.
    Shift,
    /// Signed parts per million.
    Drift,
}

impl OptionType {
    /// Describes the syntax, for help and errors.
    #[must_use]
    pub fn example(self) -> String {
        let example = match self {
            Self::Share => "1% to 100%",
            Self::Time => "a time such as 250ms or 2s, at most 600s",
            Self::Bandwidth => "bits per second such as 64kbit or 1mbit",
            Self::Bytes => "bytes such as 4096, 64KiB or 2MiB",
            Self::Count => "a number",
            Self::Pattern => {
                "a file's name or the end of its path, with * and ?, such as open-* or wal/*.wal"
            }
            Self::OneOf(words) => return enumerate(words, "or"),
            Self::SomeOf(words) => return enumerate(words, "and") + " joined by +, or all",
            Self::Shift => "a time with its sign such as +60s or -250ms",
            Self::Drift => "a rate with its sign such as +5% or -200ppm, at most 50%",
        };
        example.to_owned()
    }
}

/// `a, b or c`.
pub(crate) fn enumerate(words: &[&str], conjunction: &str) -> String {
    match words {
        [first @ .., last] if !first.is_empty() => {
            format!("{} {conjunction} {last}", first.join(", "))
        }
        _ => words.concat(),
    }
}

/// The declaration of an option.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OptionInfo {
    pub name: &'static str,
    pub shape: OptionType,
    pub default: &'static str,
    /// For help.
    pub meaning: &'static str,
    /// It may be given only if that other option has one of these values.
    pub only_with: Option<(&'static str, &'static [&'static str])>,
}

pub const fn option(
    name: &'static str,
    shape: OptionType,
    default: &'static str,
    meaning: &'static str,
) -> OptionInfo {
    OptionInfo {
        name,
        shape,
        default,
        meaning,
        only_with: None,
    }
}

/// Chooses among a system's named processes.
pub const PROCESS: OptionInfo = option(
    "process",
    OptionType::Pattern,
    "*",
    "only this process; otherwise all of a node, or the first at a crash point",
);
pub(crate) const ONE_PROCESS: OptionInfo = OptionInfo {
    meaning: "this process instead of the first",
    ..PROCESS
};
pub(crate) const WATCHED_PROCESS: OptionInfo = OptionInfo {
    meaning: "wait for the crash point in this process instead of the first",
    ..PROCESS
};

impl OptionInfo {
    /// A fault from another crate may have another option of that name.
    pub(crate) fn is_process(&self) -> bool {
        [PROCESS, ONE_PROCESS, WATCHED_PROCESS].contains(self)
    }

    /// Describes its values, for help and errors.
    pub fn values(&self) -> String {
        if self.is_process() {
            return "a name under processes in the system's file".to_owned();
        }
        self.shape.example()
    }

    pub(crate) const fn only_with(
        mut self,
        other: &'static str,
        values: &'static [&'static str],
    ) -> Self {
        self.only_with = Some((other, values));
        self
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum FaultOptionError {
    /// Not `NAME=VALUE`.
    #[error("{text:?} is not an option; options are written NAME=VALUE, as in {kind}/{example}")]
    NotAnOption {
        kind: &'static str,
        text: String,
        /// A valid option.
        example: String,
    },
    /// A fault without options.
    #[error("{kind} has no options, and {text:?} looks like one")]
    HasNone { kind: &'static str, text: String },
    #[error("{kind} has no option {name:?}{hint}; it has {possible}")]
    Unknown {
        kind: &'static str,
        name: String,
        /// `; did you mean …?`, or nothing.
        hint: String,
        possible: String,
    },
    #[error("{kind} has the option {name} twice")]
    Twice { kind: &'static str, name: String },
    /// The option has no effect in this combination.
    #[error("{kind} takes {name} only with {needed}")]
    Pointless {
        kind: &'static str,
        name: String,
        /// The setting that it requires.
        needed: String,
    },
    #[error("{kind} cannot have {name}={value}; it takes {possible}")]
    BadValue {
        kind: &'static str,
        name: String,
        value: String,
        possible: String,
    },
}

/// A parsed value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum OptionValue {
    Number(i64),
    Word(String),
}

/// The options of one fault, validated.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FaultOptions {
    /// As the user wrote them, for labels and `plan.json`.
    pub(crate) given: BTreeMap<String, String>,
    /// Every declared option but [`PROCESS`], with defaults filled in.
    pub(crate) values: BTreeMap<&'static str, OptionValue>,
}

impl FaultOptions {
    pub(super) fn parse(
        kind: &'static str,
        declared: &[OptionInfo],
        pieces: &[&str],
    ) -> Result<Self, FaultOptionError> {
        let given = split(kind, declared, pieces)?;
        let mut values = BTreeMap::new();
        for option in declared {
            let text = given
                .get(option.name)
                .map_or(option.default, String::as_str);
            let value = read(option.shape, text).ok_or_else(|| FaultOptionError::BadValue {
                kind,
                name: option.name.to_owned(),
                value: text.to_owned(),
                possible: option.values(),
            })?;
            if !option.is_process() {
                values.insert(option.name, value);
            }
        }
        let options = Self { given, values };
        for option in declared {
            if let Some((other, allowed)) = option.only_with
                && options.given.contains_key(option.name)
                && !allowed.contains(&options.word(other))
            {
                let needed: Vec<_> = allowed
                    .iter()
                    .map(|word| format!("{other}={word}"))
                    .collect();
                return Err(FaultOptionError::Pointless {
                    kind,
                    name: option.name.to_owned(),
                    needed: needed.join(" or "),
                });
            }
        }
        Ok(options)
    }

    /// The value of an option that is a number, in the unit of its shape.
    pub fn number(&self, name: &str) -> i64 {
        match self.values.get(name) {
            Some(OptionValue::Number(number)) => *number,
            _ => 0,
        }
    }

    /// The value of an option that is a word.
    pub fn word(&self, name: &str) -> &str {
        match self.values.get(name) {
            Some(OptionValue::Word(word)) => word,
            _ => "",
        }
    }
}

/// A slash begins the next option, except within a path.
fn join_paths(declared: &[OptionInfo], pieces: &[&str]) -> Vec<String> {
    let shape = |piece: &str| {
        let name = piece.split('=').next();
        Some(
            declared
                .iter()
                .find(|option| Some(option.name) == name)?
                .shape,
        )
    };
    let mut joined: Vec<String> = Vec::new();
    for piece in pieces {
        let is_option = piece.contains('=') || shape(piece).is_some();
        match joined.last_mut() {
            Some(path) if !is_option && shape(path) == Some(OptionType::Pattern) => {
                *path += &format!("/{piece}")
            }
            _ => joined.push((*piece).to_owned()),
        }
    }
    joined
}

/// Splits `NAME=VALUE` pieces and checks the names.
fn split(
    kind: &'static str,
    declared: &[OptionInfo],
    pieces: &[&str],
) -> Result<BTreeMap<String, String>, FaultOptionError> {
    let names: Vec<&str> = declared.iter().map(|option| option.name).collect();
    let mut given = BTreeMap::new();
    for piece in join_paths(declared, pieces) {
        let text = piece.clone();
        let Some(first) = declared.first() else {
            return Err(FaultOptionError::HasNone { kind, text });
        };
        let Some((name, value)) = piece.split_once('=') else {
            let example = format!("{}={}", first.name, first.default);
            return Err(FaultOptionError::NotAnOption {
                kind,
                text,
                example,
            });
        };
        if !names.contains(&name) {
            let near = nearest(name, names.iter().copied());
            return Err(FaultOptionError::Unknown {
                kind,
                name: name.to_owned(),
                hint: near.map_or_else(String::new, |near| format!("; did you mean {near:?}?")),
                possible: names.join(", "),
            });
        }
        if given.insert(name.to_owned(), value.to_owned()).is_some() {
            return Err(FaultOptionError::Twice {
                kind,
                name: name.to_owned(),
            });
        }
    }
    Ok(given)
}

fn read(shape: OptionType, text: &str) -> Option<OptionValue> {
    let number = |number: u64| i64::try_from(number).ok().map(OptionValue::Number);
    let between =
        |value: u64, least: u64, most: u64| (least..=most).contains(&value).then_some(value);
    match shape {
        OptionType::Share => number(between(
            parse_digits(text.strip_suffix('%').unwrap_or(text))?,
            1,
            100,
        )?),
        OptionType::Time => number(between(milliseconds(text)?, 1, TIME_MAX_MS)?),
        OptionType::Bandwidth => {
            let units = [
                ("kbit", 1_000),
                ("mbit", 1_000_000),
                ("gbit", 1_000_000_000),
            ];
            number(between(
                scaled(text, &units)?,
                BANDWIDTH_MIN_BITS,
                BANDWIDTH_MAX_BITS,
            )?)
        }
        OptionType::Bytes => number(between(parse_bytes(text)?, 0, BYTES_MAX)?),
        OptionType::Count => number(between(parse_digits(text)?, 0, COUNT_MAX)?),
        OptionType::Pattern => {
            let fits = |c: char| c.is_ascii_alphanumeric() || "._-*?".contains(c);
            let is_name = |name: &str| !["", ".", ".."].contains(&name) && name.chars().all(fits);
            let good = text.len() <= PATTERN_MAX_CHARS && text.split('/').all(is_name);
            good.then(|| OptionValue::Word(text.to_owned()))
        }
        OptionType::OneOf(words) => words
            .contains(&text)
            .then(|| OptionValue::Word(text.to_owned())),
        OptionType::SomeOf(words) => {
            let good = text == "all" || text.split('+').all(|word| words.contains(&word));
            good.then(|| OptionValue::Word(text.to_owned()))
        }
        OptionType::Shift => {
            let (sign, rest) = signed(text)?;
            let far = between(milliseconds(rest)?, 1, SHIFT_MAX_MS)?;
            Some(OptionValue::Number(sign * i64::try_from(far).ok()?))
        }
        OptionType::Drift => {
            let (sign, rest) = signed(text)?;
            let rate = scaled(rest, &[("ppm", 1), ("%", 10_000)])?;
            let rate = between(rate, 1, DRIFT_MAX_PPM)?;
            Some(OptionValue::Number(sign * i64::try_from(rate).ok()?))
        }
    }
}

/// Splits off the mandatory sign.
fn signed(text: &str) -> Option<(i64, &str)> {
    match text.strip_prefix('-') {
        Some(rest) => Some((-1, rest)),
        None => Some((1, text.strip_prefix('+')?)),
    }
}

fn milliseconds(text: &str) -> Option<u64> {
    scaled(text, &[("ms", 1), ("s", 1_000)])
}

fn scaled(text: &str, units: &[(&str, u64)]) -> Option<u64> {
    units
        .iter()
        .find_map(|(unit, each)| parse_digits(text.strip_suffix(unit)?)?.checked_mul(*each))
}

/// Parses a string that consists only of digits.
fn parse_digits(text: &str) -> Option<u64> {
    let digits = !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    digits.then(|| text.parse().ok())?
}

/// Options as on the command line, each with the slash before it.
impl fmt::Display for FaultOptions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (name, value) in &self.given {
            write!(f, "/{name}={value}")?;
        }
        Ok(())
    }
}
