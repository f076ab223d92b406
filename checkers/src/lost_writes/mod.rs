//! `lost-writes`: the data at the end of a run has every acknowledged write of `register`, `bank` and `append`.
//!
//! No read of the load counts, so a stale read can neither cause nor hide a loss. A write is lost if no member's
//! last answer has it; `final-reads` reports members that differ. In another tool's history, the final reads are those
//! with Jepsen's `:final?`, and they must have been invoked after the write was acknowledged.
//!
//! | what the write changes | proof of a loss |
//! | --- | --- |
//! | a list | the final list lacks the element |
//! | a register | the final value was written before the write began |
//! | two accounts | no choice of the indeterminate transfers leads to the final balances |
//! | with receipts | the write's receipt, a row of its own transaction, is missing. Later writes cannot hide that |
//!
//! Any other write makes the verdict unknown.

mod balances;
mod final_data;
mod losses;
mod planted;

use harness_core::{
    meta::{
        Meta,
        record::{RunSettings, keys},
    },
    operation,
    verdict::{Budget, CheckInput, CheckResult, Checker, Verdict},
};
use serde_json::Value;

pub(crate) use self::losses::Losses;
use self::losses::LostWrite;
use crate::{
    descriptor::CheckerInfo,
    final_reads,
    verify::{self, Verifier},
    words::{self, end_ns},
};

pub const NAME: &str = "lost-writes";
/// The key under which a run's record stores [`RunSettings::checks_lost_writes`].
pub const OPTION: &str = keys::LOST_WRITES;
/// The final read of all receipts: `KEY=VALUE` for a register, and the `receipt` in the result of a transfer.
pub const RECEIPTS: &str = operation::RECEIPTS;
const LOST: &str = "lost-write";
const TITLE: &str = "An acknowledged write was lost.";
const NOT_READ: &str = "not-read";

pub(crate) const CHECKER: CheckerInfo = CheckerInfo {
    verifier: Verifier::Each(verify::lost_writes::witness),
    planted: || vec![planted::family()],
    ..CheckerInfo::new(
        NAME,
        "the data at the end of a run has every acknowledged write",
        |_, _| Ok(Box::new(LostWrites)),
    )
};

struct LostWrites;

/// Whether the run read its data at the end in the way that this checker needs.
pub fn is_called_for(meta: &Meta) -> bool {
    RunSettings::of(meta).checks_lost_writes
}

fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

impl Checker for LostWrites {
    fn name(&self) -> &str {
        NAME
    }

    fn check(&self, input: &CheckInput<'_>, budget: &dyn Budget) -> CheckResult {
        let are_marked = final_reads::are_marked(input);
        if input.meta.phase(final_reads::PHASE).is_none() && !are_marked {
            return CheckResult::new(NAME, Verdict::NotApplicable, "there are no final reads");
        }
        let losses = Losses::of(input);
        let writes = words::plural(
            losses.acknowledged_count,
            "acknowledged write",
            "acknowledged writes",
        );
        let summary = format!("the final data lacks none of {writes}");
        let mut result = CheckResult::new(NAME, Verdict::Valid, summary);
        result.looked_at = losses.acknowledged_count as u64;
        if !losses.lost.is_empty() {
            report(&Vec::from_iter(losses.lost.values()), &writes, &mut result);
        } else if losses.unread_count > 0 {
            let unread = words::count(losses.unread_count);
            let text = format!("no final read covers {unread} of {writes}");
            words::left_out(&mut result, NOT_READ, text);
        } else if are_marked && losses.acknowledged_count == 0 {
            let text = "no write was acknowledged".to_owned();
            words::left_out(&mut result, NOT_READ, text);
        } else if !are_marked && !losses.data.balances.is_empty() {
            balances::judge(input, &losses.data, &mut result, budget);
        }
        result
    }
}

/// Makes the result invalid, with one witness that shows the first loss and lasts until the last.
fn report(lost: &[&LostWrite<'_>], all_writes: &str, result: &mut CheckResult) {
    let (Some(first), Some(last)) = (lost.first(), lost.last()) else {
        return;
    };
    result.verdict = Verdict::Invalid;
    result.summary = format!(
        "the final data lacks {} of {all_writes}",
        words::count(lost.len())
    );
    let write = first.write;
    let story = format!(
        "The {} {}{} was acknowledged at {}, and no member has it at the end. In all, {}, the last from {}.",
        write.f,
        words::show(&write.input),
        words::on_node(write),
        words::seconds(end_ns(write)),
        result.summary,
        words::seconds(end_ns(last.write)),
    );
    let mut witness = words::witness(LOST, TITLE, story, &[write, first.read], &[write.index]);
    witness.end_ns = end_ns(last.write);
    result.witnesses.push(witness);
    result.set_figure("lost_count", lost.len());
}
