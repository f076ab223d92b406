//! `--sql` and `--ballast`: other ways to send a workload's operations, and a larger database.
//!
//! The operations and their results stay the same, so the workload's checkers judge them as ever. A style either changes
//! how an operation's statements are sent, or puts an extra request before an operation now and then.

use std::{
    collections::BTreeSet,
    sync::Mutex,
    time::{Duration, Instant},
};

use harness_config::options::{OptionError, OptionSpec, Type};
use harness_core::{length, meta::Meta, sync::Lock};

use super::{
    extras::Extra,
    sender::{Manner, Transport},
    tour::{TOURS, Tour},
};

pub const STYLES_OPTION: OptionSpec = OptionSpec::new(
    "sql",
    Type::List,
    "Other ways to send the operations to dqlite: prepared, scripts, large-results, interrupts, vacuum, slow-commits; \
     all is the first five",
);
pub const BALLAST_OPTION: OptionSpec = OptionSpec::new(
    "ballast",
    Type::Text("BYTES[/COMMITS]"),
    "Fill dqlite's database with this much data before the load, such as 6MiB, or 6MiB/10000 for a long log too",
);

const ALL: &str = "all";
/// A node sends its whole database in one message when its copy is compared.
const MAX_BALLAST_BYTES: u64 = 32 << 20;
const MAX_BALLAST_COMMITS: u64 = 100_000;
const BALLAST_BYTES_PER_COMMIT: u64 = 256 << 10;
/// More than the 1,000 pages after which dqlite checkpoints its write-ahead log.
const BALLAST_OF_STEP_BYTES: u64 = 5 << 20;
/// Long enough for a later step to depose the leader meanwhile.
const HOLD_OF_STEP: Duration = Duration::from_secs(3);
/// An open transaction keeps all other writers waiting, so the load holds one for only a part of the time.
const HOLD_IN_LOAD: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Style {
    Prepared,
    Scripts,
    LargeResults,
    Interrupts,
    Vacuum,
    SlowCommits,
}

const STYLES: [(&str, Style); 6] = [
    ("prepared", Style::Prepared),
    ("scripts", Style::Scripts),
    ("large-results", Style::LargeResults),
    ("interrupts", Style::Interrupts),
    ("vacuum", Style::Vacuum),
    ("slow-commits", Style::SlowCommits),
];

/// What happens only to some operations.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Occasion {
    Before(Extra),
    AfterTour(&'static Tour),
    HeldOpen(Duration),
}

/// The styles that cause an occasion, and the time between two of them over all clients. So the cost does not grow
/// with the rate.
const OCCASIONS: [(&[Style], Occasion, Duration); 5] = [
    (
        &[Style::SlowCommits],
        Occasion::HeldOpen(HOLD_IN_LOAD),
        Duration::from_secs(3),
    ),
    (
        &[Style::Vacuum],
        Occasion::Before(Extra::Vacuum),
        Duration::from_secs(3),
    ),
    (
        &[Style::Interrupts],
        Occasion::Before(Extra::HangUp),
        Duration::from_secs(2),
    ),
    (
        &[Style::Interrupts],
        Occasion::Before(Extra::Interrupt),
        Duration::from_secs(1),
    ),
    (
        &[Style::Prepared, Style::Scripts],
        Occasion::Before(Extra::AllTypes),
        Duration::from_millis(500),
    ),
];

/// The values of a scenario's `send` besides the tours.
const SENDS: [(&str, Occasion); 3] = [
    ("vacuum", Occasion::Before(Extra::Vacuum)),
    (
        "ballast",
        Occasion::Before(Extra::Ballast(Ballast::of_size(BALLAST_OF_STEP_BYTES))),
    ),
    ("held-add", Occasion::HeldOpen(HOLD_OF_STEP)),
];

/// How SQL clients send their operations. The default sends each statement once, as text.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SqlVariety {
    styles: BTreeSet<Style>,
    /// Applies to every operation.
    forced: Option<Occasion>,
}

impl SqlVariety {
    /// The values of a scenario's `send` that are an `add` with something special.
    pub fn sends() -> Vec<String> {
        let plain = SENDS.iter().map(|(name, _)| (*name).to_owned());
        plain.chain(TOURS.iter().map(Tour::send_name)).collect()
    }

    /// Parses the value of `--sql`.
    pub fn parse(list: &str) -> Result<Self, OptionError> {
        let mut styles = BTreeSet::new();
        for name in list.split_terminator(',').map(str::trim) {
            let is_meant = |(own, style): &&(&str, Style)| {
                *own == name || (name == ALL && *style != Style::SlowCommits)
            };
            let meant = Vec::from_iter(STYLES.iter().filter(is_meant).map(|(_, style)| *style));
            if meant.is_empty() {
                let known = STYLES.map(|(name, _)| name).join(", ");
                let problem = format!("{name:?} is no style; there are {known}, and {ALL}");
                return Err(OptionError::new(STYLES_OPTION.name, problem));
            }
            styles.extend(meant);
        }
        Ok(Self {
            styles,
            forced: None,
        })
    }

    /// The variety that a run's options ask for, if they ask for any.
    pub fn of_run(meta: &Meta) -> Option<Self> {
        Self::parse(meta.settings.get(STYLES_OPTION.name)?.value.as_str()?).ok()
    }

    /// The variety for one of [`Self::sends`].
    pub fn of_send(name: &str) -> Option<Self> {
        let occasion = match SENDS.iter().find(|(own, _)| *own == name) {
            Some((_, occasion)) => *occasion,
            None => Occasion::AfterTour(Tour::of_send(name)?),
        };
        Some(Self {
            styles: BTreeSet::new(),
            forced: Some(occasion),
        })
    }

    pub(super) fn with_extra(extra: Extra) -> Self {
        Self {
            styles: BTreeSet::new(),
            forced: Some(Occasion::Before(extra)),
        }
    }
}

/// Data that only makes the database large.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ballast {
    pub(super) bytes: u64,
    /// The data is written in this many transactions, each of which is an entry in raft's log.
    pub(super) commits: u64,
}

impl Ballast {
    const fn of_size(bytes: u64) -> Self {
        Self {
            bytes,
            commits: bytes.div_ceil(BALLAST_BYTES_PER_COMMIT),
        }
    }

    /// Parses the value of `--ballast`.
    pub fn parse(text: &str) -> Result<Self, OptionError> {
        let refused = |problem: String| OptionError::new(BALLAST_OPTION.name, problem);
        let (size, commits) = match text.split_once('/') {
            Some((size, commits)) => (size, Some(commits)),
            None => (text, None),
        };
        let bytes = length::parse_bytes(size).filter(|it| (1..=MAX_BALLAST_BYTES).contains(it));
        let bytes = bytes.ok_or_else(|| {
            let max_mib = MAX_BALLAST_BYTES >> 20;
            refused(format!(
                "{size:?} is not a size of at most {max_mib} MiB; write it as in 6MiB"
            ))
        })?;
        let Some(commits) = commits else {
            return Ok(Self::of_size(bytes));
        };
        match commits.parse() {
            Ok(commits @ 1..=MAX_BALLAST_COMMITS) => Ok(Self { bytes, commits }),
            _ => Err(refused(format!(
                "{commits:?} is not a number of commits; write 1 to {MAX_BALLAST_COMMITS}"
            ))),
        }
    }

    /// The ballast that a run's options ask for.
    pub fn of_run(meta: &Meta) -> Option<Self> {
        Self::parse(meta.settings.get(BALLAST_OPTION.name)?.value.as_str()?).ok()
    }
}

/// How one operation is sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Turn {
    /// Counts the operations of all clients.
    pub number: u64,
    pub manner: Manner,
    pub extra: Option<Extra>,
    pub tour: Option<&'static Tour>,
}

/// Gives each operation its [`Turn`]. All clients of one phase share it.
pub(super) struct Turns {
    variety: SqlVariety,
    state: Mutex<TurnState>,
}

struct TurnState {
    next_number: u64,
    /// When each of [`OCCASIONS`] last came. The start counts as such a time, so the single operation of a step has none.
    last: [Instant; OCCASIONS.len()],
}

impl Turns {
    pub fn new(variety: SqlVariety, now: Instant) -> Self {
        let state = TurnState {
            next_number: 0,
            last: [now; OCCASIONS.len()],
        };
        Self {
            variety,
            state: Mutex::new(state),
        }
    }

    /// `can_hold` says whether the operation writes from the leader's own node. The load keeps no transaction open
    /// from another node: if a partition cut that client off, its lock would stop all writes.
    pub fn next(&self, process: u64, can_hold: bool, now: Instant) -> Turn {
        let styles = &self.variety.styles;
        let mut state = self.state.locked();
        let number = state.next_number;
        state.next_number += 1;
        let fits = |occasion: &Occasion| can_hold || matches!(occasion, Occasion::Before(_));
        let occasion = self.variety.forced.or_else(|| {
            let mut all = OCCASIONS.iter().zip(&mut state.last);
            let ((_, occasion, _), last) = all.find(|((causes, occasion, interval), last)| {
                let is_wanted = causes.iter().any(|style| styles.contains(style));
                is_wanted && fits(occasion) && now.duration_since(**last) >= *interval
            })?;
            *last = now;
            Some(*occasion)
        });
        let (mut extra, mut tour, mut hold) = (None, None, None);
        match occasion {
            Some(Occasion::Before(request)) => extra = Some(request),
            Some(Occasion::AfterTour(statements)) => tour = Some(statements),
            Some(Occasion::HeldOpen(time)) => hold = Some(time),
            None => {}
        }
        // Each step has new clients and a process of its own, so the process counts too.
        let manner = Manner {
            transport: self.transport(number.wrapping_add(process)),
            pads_rows: styles.contains(&Style::LargeResults),
            hold,
        };
        Turn {
            number,
            manner,
            extra,
            tour,
        }
    }

    /// With both styles, the operations take turns.
    fn transport(&self, number: u64) -> Transport {
        let has = |style| self.variety.styles.contains(&style);
        match (has(Style::Prepared), has(Style::Scripts)) {
            (true, true) if number.is_multiple_of(2) => Transport::Script,
            (true, _) => Transport::Prepared,
            (false, true) => Transport::Script,
            (false, false) => Transport::Text,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The turns of ten seconds, at a hundred operations a second.
    fn turns_of(styles: &str, can_hold: bool) -> Vec<Turn> {
        let start = Instant::now();
        let turns = Turns::new(SqlVariety::parse(styles).unwrap(), start);
        let at = |number: u64| start + Duration::from_millis(10 * number);
        Vec::from_iter((0..1000).map(|number| turns.next(0, can_hold, at(number))))
    }

    #[test]
    fn extras_come_by_the_clock_and_only_with_their_style() {
        let count = |styles, extra| {
            let turns = turns_of(styles, true).into_iter();
            turns.filter(|turn| turn.extra == Some(extra)).count()
        };
        assert_eq!(count("all", Extra::Vacuum), 3);
        assert_eq!(count("all", Extra::AllTypes), 19);
        assert_eq!(count("prepared,interrupts", Extra::Vacuum), 0);
        let is_plain = |turn: &Turn| turn.extra.is_none() && turn.manner == Manner::default();
        assert!(turns_of("", true).iter().all(is_plain));
    }

    #[test]
    fn only_a_writer_beside_the_leader_holds_a_transaction_and_all_does_not_ask_for_it() {
        let held = |styles, can_hold| {
            let turns = turns_of(styles, can_hold).into_iter();
            turns.filter(|turn| turn.manner.hold.is_some()).count()
        };
        assert_eq!(held("slow-commits", true), 3);
        assert_eq!(held("slow-commits", false), 0);
        assert_eq!(held("all", true), 0);
    }

    #[test]
    fn bad_values_are_refused_with_what_is_allowed() {
        let style = SqlVariety::parse("prepared,vaccum").unwrap_err();
        assert!(style.message.contains("interrupts, vacuum"), "{style}");
        for (text, remedy) in [
            ("1GiB", "at most 32 MiB"),
            ("0", "as in 6MiB"),
            ("6MiB/0", "1 to 100000"),
        ] {
            let error = Ballast::parse(text).unwrap_err();
            assert!(error.message.contains(remedy), "{error}");
        }
        assert_eq!(Ballast::parse("6MiB").unwrap().commits, 24);
    }
}
