//! A member's presence in each source over time, combined across nodes. The report draws each as a stripe.
//!
//! Only copies on **live** nodes count: nodes that are certainly members and not stopped. Two kinds of stale
//! reading are ignored: a spare's view of raft, and a copy that has not been read since another copy of the
//! same source on the same node changed.
//!
//! Checkers and report both take the start time of a member's state from here, so they cannot disagree.

mod build;

use crate::view::{Role, Source};

pub use build::stripes;

/// Whether the copies of one source list a member. Ordered from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Presence {
    /// No copy lists it.
    Nowhere,
    /// Every copy lists it.
    Everywhere,
    /// Every copy lists it, at least one as pending.
    Pending,
    /// A copy could not be read. Holds whether the others list the member; `None` if none was read.
    Unread(Option<bool>),
    /// Some list it, some do not.
    Differ,
}

impl Presence {
    pub fn words(self) -> &'static str {
        match self {
            Self::Nowhere => "not listed",
            Self::Everywhere => "listed",
            Self::Pending => "listed as pending",
            Self::Unread(Some(true)) => "listed on the nodes that were read",
            Self::Unread(Some(false)) => "not listed on the nodes that were read",
            Self::Unread(None) => "not read",
            Self::Differ => "nodes disagree",
        }
    }

    /// Whether the copies that were read list the member; `None` if they disagree or none was read.
    fn lists(self) -> Option<bool> {
        match self {
            Self::Everywhere | Self::Pending | Self::Unread(Some(true)) => Some(true),
            Self::Nowhere | Self::Unread(Some(false)) => Some(false),
            Self::Differ | Self::Unread(None) => None,
        }
    }
}

/// An interval with a constant value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ValueInterval<T> {
    pub from_ns: u64,
    pub to_ns: u64,
    pub value: T,
    /// Names the nodes that disagree or could not be read.
    pub detail: Option<String>,
}

/// One source of one member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stripe {
    pub source: Source,
    /// From the first reading to the last.
    pub intervals: Vec<ValueInterval<Presence>>,
}

impl Stripe {
    /// The interval that contains `at_ns`.
    pub fn at(&self, at_ns: u64) -> Option<&ValueInterval<Presence>> {
        self.intervals.get(index_at(&self.intervals, at_ns)?)
    }

    /// When the state at `at_ns` started. Intervals in which no copy was read do not interrupt a state.
    pub fn since(&self, at_ns: u64) -> Option<u64> {
        let index = index_at(&self.intervals, at_ns)?;
        let now = self.intervals[index].value;
        let mut since_ns = self.intervals[index].from_ns;
        for interval in self.intervals[..index].iter().rev() {
            if interval.value == Presence::Unread(None) {
                continue;
            }
            if interval.value.lists() != now.lists() {
                break;
            }
            since_ns = interval.from_ns;
        }
        Some(since_ns)
    }
}

/// Index of the last interval that starts at or before `at_ns`.
fn index_at<T>(intervals: &[ValueInterval<T>], at_ns: u64) -> Option<usize> {
    let index = intervals.partition_point(|interval| interval.from_ns <= at_ns);
    index.checked_sub(1)
}

/// A member's role, combined across sources.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum CombinedRole {
    /// No source gives one.
    None,
    /// All sources that have a role agree.
    Role(Role),
    /// Admitted, but its join has not completed.
    Pending,
    /// The sources disagree.
    Differ,
}

impl CombinedRole {
    pub fn words(self) -> &'static str {
        match self {
            Self::None => "",
            Self::Role(role) => role.as_str(),
            Self::Pending => "pending",
            Self::Differ => "roles differ",
        }
    }
}

/// One member's presence and roles over time.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Stripes {
    /// By source, in the order of [`Source::ALL`].
    pub sources: Vec<Stripe>,
    /// Ignores caches, and omits intervals without a role.
    pub roles: Vec<ValueInterval<CombinedRole>>,
}

impl Stripes {
    /// The role interval that contains `at_ns`, if any.
    pub fn role_at(&self, at_ns: u64) -> Option<&ValueInterval<CombinedRole>> {
        let interval = self.roles.get(index_at(&self.roles, at_ns)?)?;
        (at_ns <= interval.to_ns).then_some(interval)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    pub(super) fn stretch(from_ns: u64, to_ns: u64, what: Presence) -> ValueInterval<Presence> {
        ValueInterval {
            from_ns,
            to_ns,
            value: what,
            detail: None,
        }
    }

    #[test]
    fn since_skips_unread_intervals_and_stops_at_a_change() {
        let stripe = Stripe {
            source: Source::Database,
            intervals: vec![
                stretch(0, 5, Presence::Everywhere),
                stretch(5, 8, Presence::Nowhere),
                stretch(8, 12, Presence::Pending),
                stretch(12, 15, Presence::Unread(None)),
                stretch(15, 20, Presence::Everywhere),
            ],
        };
        for (at_ns, since_ns) in [(3, 0), (6, 5), (9, 8), (16, 8), (20, 8)] {
            assert_eq!(stripe.since(at_ns), Some(since_ns), "{at_ns}");
        }
        assert_eq!(
            stripe.at(9).map(|interval| interval.value),
            Some(Presence::Pending)
        );
    }
}
