//! `holdings`: the API of each member, the database, and the members' disks and processes show what was acknowledged.
//!
//! The product does not promise that a crash leaves no trace, so the checker judges by what its user loses:
//!
//! | after | must hold |
//! | --- | --- |
//! | an acknowledged request | All sources show its effect, and nothing of the old state. |
//! | a refused request | Nothing has changed. |
//! | a request of unknown outcome | What existed is still reachable, once, with its contents. In the healed cluster, a repeat of the request succeeds, or the opposite request does (a restore for an evacuation). Rows and folders that block nothing are a warning. |
//! | an evacuation | Nothing runs on the member, instances keep to their groups, and a restore brings them back. |
//! | a forced removal | Only what may have been on that member is gone. |
//! | the heal | Each member can use each object. |
//!
//! A request of unknown outcome is called *interrupted*. A *repair* is a request that the harness sends after the heal,
//! as a user would: it repeats an interrupted request, or restores an evacuated member.
//!
//! Each anomaly of each object has its own witness, so that a known defect does not hide another defect.
//!
//! | module | job |
//! | --- | --- |
//! | `events` | lists what in the history and the ledger concerns the holdings |
//! | `expected` | derives from those events which states each object may have |
//! | `comparison` | compares the expected state of one object with one audit |
//! | `receivers` | decides to which members an evacuation could have moved instances |
//! | `review` | replays the events, and collects the findings |
//! | `finding` | describes a finding as a witness |

mod comparison;
mod events;
mod expected;
mod finding;
mod planted;
mod receivers;
mod review;
#[cfg(test)]
mod tests;

use harness_core::{
    holdings,
    meta::record::Measurements,
    verdict::{Budget, CheckInput, CheckResult, Checker, Severity, Verdict},
};

use self::review::Review;
use crate::{
    descriptor::CheckerInfo,
    verify::{self, Verifier},
    words,
};

pub const NAME: &str = holdings::CHECKER;

pub(crate) const CHECKER: CheckerInfo = CheckerInfo {
    verifier: Verifier::WithFacts(verify::holdings::witness),
    planted: || vec![planted::family()],
    ..CheckerInfo::new(
        NAME,
        "the API, the database and the disks show the instances, volumes and networks that were acknowledged",
        |_, _| Ok(Box::new(HoldingsChecker)),
    )
};

struct HoldingsChecker;

impl Checker for HoldingsChecker {
    fn name(&self) -> &str {
        NAME
    }

    fn check(&self, input: &CheckInput<'_>, budget: &dyn Budget) -> CheckResult {
        let Some(first) = Measurements::of(input.meta).first_holdings else {
            let why = "the cluster held nothing";
            return CheckResult::new(NAME, Verdict::NotApplicable, why);
        };
        let events = events::events(input);
        let mut review = Review::new(input, &events, &first);
        for event in &events {
            if let Err(limit) = budget.spend(0) {
                return CheckResult::unknown(NAME, format!("{limit} while following the requests"));
            }
            review.replay(event);
        }
        let mut result = review.result();
        if let Some(why) = first.cannot_run {
            let why = words::excerpt(why.as_bytes());
            let text = format!(
                "all instances stayed stopped, because this lab cannot run containers: {why}"
            );
            result.note("containers-not-run", Severity::Warning, text);
        }
        words::finish(result)
    }
}
