//! The bounds of the checker `service` for the systems on go-dqlite and its fork.

use std::time::Duration;

use harness_checkers::service::ServiceBounds;

/// go-dqlite dials raft's peers one at a time, under one lock, and gives each this long (`connectWithDial`). After a
/// start, a node may dial all peers that are cut off before it asks any other for its vote.
const DIAL_TIMEOUT_MS: u64 = 5_000;
/// The usual bounds allow for the dial to one peer, which is the minority of three voters.
const DIALS_ALLOWED: usize = 1;
/// What dqlite sets unless it is given a latency.
pub(super) const ELECTION_TIMEOUT: Duration = Duration::from_secs(3);

pub(super) fn on_dqlite(election_timeout: Duration, voters: usize) -> ServiceBounds {
    let mut bounds = ServiceBounds::for_election_timeout(election_timeout);
    let further_dials = (voters / 2).saturating_sub(DIALS_ALLOWED);
    bounds.no_write_ms += further_dials as u64 * DIAL_TIMEOUT_MS;
    bounds
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_further_voter_that_may_be_cut_off_costs_a_dial() {
        assert_eq!(on_dqlite(ELECTION_TIMEOUT, 3), ServiceBounds::default());
        let short = Duration::from_millis(1_050);
        for (voters, no_write_ms) in [(3, 13_150), (5, 18_150), (7, 23_150)] {
            assert_eq!(on_dqlite(short, voters).no_write_ms, no_write_ms);
        }
    }
}
