//! What only the harness's own crates use. It may change in any release.

use crate::check::tour;
pub use crate::{
    api::{
        preview::Preview,
        writes::{API_WRITES, need_writes},
    },
    check::{
        command::{Command, Unasked},
        needs::{CheckNeeds, turn_on_needed_holdings},
        options::refuse_those_of_user,
    },
};

/// Whether the system's procedure of this name is a tour that needs holdings.
pub fn tour_needs_holdings(system: &str, name: &str) -> bool {
    tour::registered(system, name).is_some_and(|tour| tour.needs_holdings())
}
