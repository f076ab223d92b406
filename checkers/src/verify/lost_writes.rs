//! Verifies the witnesses of `lost-writes`. Each names a write and the final read that lacks it, or only a read of
//! balances.

use harness_core::{
    history::{Operation, Outcome},
    meta::record::DataSettings,
    operation::{DataChange, OperationKinds, RECEIPTS},
    verdict::{CheckInput, Witness},
};
use serde_json::{Value, json};

use super::Verification;

/// The verifier tries every choice among up to this many indeterminate transfers.
const CHOICES_MAX: usize = 16;
const NOT_LOST: &str = "the final read does not lack an acknowledged write";

pub(crate) fn witness(_options: &Value, input: &CheckInput<'_>, witness: &Witness) -> Verification {
    let kinds = OperationKinds::of(input.meta);
    let is_named = |operation: &&Operation| {
        operation.outcome == Outcome::Ok && witness.operations.contains(&operation.index)
    };
    let is_transaction =
        |operation: &Operation| kinds.data_change(&operation.f) == Some(DataChange::Transaction);
    let is_proved = match Vec::from_iter(input.history.operations.iter().filter(is_named))[..] {
        [write, read] if &*read.f == RECEIPTS => lacks_receipt(write, read),
        [write, read] if is_transaction(read) => lacks_appended_element(write, read),
        [write, read] => returns_older_value(input, &kinds, write, read),
        [read] => return no_transfers_lead_to(input, &kinds, read),
        _ => false,
    };
    Verification::of(is_proved, NOT_LOST)
}

fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

/// The value that `[key, new]` or `[key, [old, new]]` gives a register.
fn new_value(write: &Operation) -> &Value {
    write.input[1].get(1).unwrap_or(&write.input[1])
}

fn lacks_receipt(write: &Operation, read: &Operation) -> bool {
    let of_register = json!(format!("{}={}", write.input[0], new_value(write)));
    let receipt = write.output.get("receipt").unwrap_or(&of_register);
    !items(&read.output).contains(receipt)
}

fn lacks_appended_element(write: &Operation, read: &Operation) -> bool {
    let steps = items(&write.input).iter();
    steps.filter(|step| step[0] == "append").any(|append| {
        let (key, element) = (&append[1], &append[2]);
        let mut lists = items(&read.output).iter();
        lists.any(|list| list[1] == *key && !items(&list[2]).contains(element))
    })
}

/// Whether everything that may have written the value which `read` returned had ended before `write` began.
fn returns_older_value(
    input: &CheckInput<'_>,
    kinds: &OperationKinds,
    write: &Operation,
    read: &Operation,
) -> bool {
    let operations = input.history.operations.iter();
    operations
        .filter(|other| !kinds.only_reads(other) && other.outcome != Outcome::Fail)
        .filter(|other| json!([other.input[0], new_value(other)]) == *read.output)
        .all(|other| other.outcome == Outcome::Ok && other.completed_index < Some(write.index))
}

/// Tries each choice of the indeterminate transfers, together with all acknowledged ones.
fn no_transfers_lead_to(
    input: &CheckInput<'_>,
    kinds: &OperationKinds,
    read: &Operation,
) -> Verification {
    let transfers_with = |outcome: Outcome| {
        Vec::from_iter(input.history.operations.iter().filter(|operation| {
            kinds.data_change(&operation.f) == Some(DataChange::Transfer)
                && operation.outcome == outcome
        }))
    };
    let acknowledged = transfers_with(Outcome::Ok);
    let indeterminate = transfers_with(Outcome::Info);
    if indeterminate.len() > CHOICES_MAX {
        return Verification::NotTried("too many transfers are indeterminate".to_owned());
    }
    let bank = DataSettings::of(input.meta);
    let account_count = bank.accounts.as_ref().map_or(0, Vec::len);
    // A choice has one bit for each indeterminate transfer, which is set if that transfer took effect.
    let mut choices = Vec::from_iter(0..1_u32 << indeterminate.len());
    for account in 0..account_count {
        let gain = |transfer: &&Operation| {
            let sign = i64::from(transfer.input["to"] == account)
                - i64::from(transfer.input["from"] == account);
            sign * transfer.input["amount"].as_i64().unwrap_or(0)
        };
        let initial = bank.total.unwrap_or(0) / account_count as i64;
        let certain = initial + acknowledged.iter().map(gain).sum::<i64>();
        let by_name = &read.output[account.to_string()];
        let balance = read.output.get(account).unwrap_or(by_name);
        choices.retain(|choice| {
            let chosen = (0..indeterminate.len()).filter(|bit| choice >> bit & 1 == 1);
            *balance == certain + chosen.map(|bit| gain(&indeterminate[bit])).sum::<i64>()
        });
    }
    Verification::of(choices.is_empty(), NOT_LOST)
}
