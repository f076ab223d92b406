//! Counts the entries that a node's daemon made into each function during the traced operation.

use std::collections::BTreeMap;

use harness_lab::Node;

use super::{EnteredFunction, REPORTED_HITS};

/// One entry of a function, as a node reported it.
pub(super) struct ReportedEntry {
    /// The position of the function among those that are watched.
    pub site: u32,
    /// Nanoseconds since the invocation; negative before it.
    pub at_ns: i64,
    /// Which entry of the function it is, counting those of all processes.
    pub nth: u64,
    pub pid: u32,
}

/// The entries of one function on one node.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct SiteEntries {
    first_ns: i64,
    nth: u64,
    pid: u32,
    /// Entries of a daemon within the operation.
    pub hits: u64,
    /// All reported entries, of any process and time.
    reported: u64,
    /// Whether an entry after the completion was reported, which implies that all earlier ones were.
    beyond: bool,
}

impl SiteEntries {
    pub fn entered(&self, node: &Node, function: String) -> EnteredFunction {
        EnteredFunction {
            at_ns: u64::try_from(self.first_ns).unwrap_or(0),
            node: node.name.to_string(),
            function,
            hits: self.hits,
            more: self.may_have_more(),
            pid: self.pid,
            nth: self.nth,
        }
    }

    /// Whether entries of the operation may not have been reported.
    fn may_have_more(&self) -> bool {
        self.reported >= REPORTED_HITS && !self.beyond
    }

    /// Whether it is unknown if the operation enters the function.
    pub fn is_unclear(&self) -> bool {
        self.hits == 0 && self.may_have_more()
    }
}

/// Folds the entries of one node, by site.
pub(super) fn entries(
    reported: impl Iterator<Item = ReportedEntry>,
    daemons: &[Option<u32>],
    took_ns: i64,
) -> BTreeMap<u32, SiteEntries> {
    let mut sites: BTreeMap<u32, SiteEntries> = BTreeMap::new();
    for entry in reported {
        let site = sites.entry(entry.site).or_insert(SiteEntries {
            first_ns: i64::MAX,
            nth: entry.nth,
            pid: entry.pid,
            ..SiteEntries::default()
        });
        site.reported += 1;
        site.beyond |= entry.at_ns > took_ns;
        let within = (0..=took_ns).contains(&entry.at_ns);
        if within && daemons.contains(&Some(entry.pid)) {
            site.hits += 1;
            if entry.at_ns < site.first_ns {
                (site.first_ns, site.nth, site.pid) = (entry.at_ns, entry.nth, entry.pid);
            }
        }
    }
    sites
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAEMON: u32 = 10;
    const AFTER: u32 = 20;
    const COMMAND: u32 = 11;

    fn folded(reported: &[(u32, i64, u32)]) -> BTreeMap<u32, SiteEntries> {
        let reported = reported
            .iter()
            .zip(1..)
            .map(|((site, at_ns, pid), nth)| ReportedEntry {
                nth,
                site: *site,
                at_ns: *at_ns,
                pid: *pid,
            });
        entries(reported, &[Some(DAEMON), Some(AFTER)], 100)
    }

    #[test]
    fn only_what_a_daemon_enters_within_the_operation_counts() {
        let sites = folded(&[
            // Before the invocation, by a command, after the completion: none of them is an entry.
            (1, -5, DAEMON),
            (2, 50, COMMAND),
            (3, 101, DAEMON),
            // The order in which entries are reported is not that of time.
            (4, 60, DAEMON),
            (4, 30, AFTER),
            (4, 40, COMMAND),
            (4, -1, DAEMON),
            (4, 200, DAEMON),
            (5, 0, DAEMON),
            (5, 100, DAEMON),
        ]);
        let entered = sites.iter().filter(|(_, site)| site.hits > 0);
        let entered: Vec<u32> = entered.map(|(number, _)| *number).collect();
        assert_eq!(entered, [4, 5]);
        let expected = SiteEntries {
            first_ns: 30,
            nth: 5,
            pid: AFTER,
            hits: 2,
            reported: 5,
            beyond: true,
        };
        assert_eq!(sites[&4], expected);
        assert_eq!(
            (sites[&5].first_ns, sites[&5].hits, sites[&5].beyond),
            (0, 2, false)
        );
    }

    #[test]
    fn truncated_reports_are_flagged() {
        let all_reported = |at_ns: i64| -> Vec<(u32, i64, u32)> {
            (0..REPORTED_HITS).map(|_| (1, at_ns, DAEMON)).collect()
        };
        let before = &folded(&all_reported(-1))[&1];
        assert!(before.is_unclear() && before.hits == 0);
        let within = &folded(&all_reported(1))[&1];
        assert!(within.may_have_more() && !within.is_unclear());
        // One after the completion was reported, so all before it were.
        let mut over = all_reported(1);
        over[0].1 = 101;
        assert!(!folded(&over)[&1].may_have_more());
    }
}
