//! Whether the acknowledged transfers, and some of the indeterminate ones, lead to a bank's final balances.

use std::collections::HashSet;

use harness_core::{
    history::{Operation, Outcome},
    meta::record::DataSettings,
    operation::{DataChange, OperationKinds},
    verdict::{Budget, CheckInput, CheckResult, Severity, Verdict},
};

use super::{LOST, TITLE, final_data::FinalData};
use crate::words;

/// With more sets of balances than this, the indeterminate transfers explain nearly any.
const STATES_MAX: usize = 200_000;

/// From which account, to which, and how much.
type BankTransfer = (usize, usize, i128);

fn transfer(
    operation: &Operation,
    kinds: &OperationKinds,
    accounts: usize,
) -> Option<BankTransfer> {
    if kinds.data_change(&operation.f) != Some(DataChange::Transfer) {
        return None;
    }
    let value = operation.input.read();
    let account = |side| {
        usize::try_from(value[side].as_u64()?)
            .ok()
            .filter(|at| *at < accounts)
    };
    Some((
        account("from")?,
        account("to")?,
        value["amount"].as_u64()?.into(),
    ))
}

fn undo(surplus: &mut [i128], (from, to, amount): BankTransfer) {
    surplus[from] += amount;
    surplus[to] -= amount;
}

/// Whether some of the transfers add up to the surplus of each account. `None` if there are too many to decide.
fn add_up_to(surplus: Vec<i128>, transfers: &[BankTransfer], budget: &dyn Budget) -> Option<bool> {
    // What the remaining transfers can take from each account, and add to it.
    let mut reach = vec![(0, 0); surplus.len()];
    for (from, to, amount) in transfers {
        reach[*from].0 += amount;
        reach[*to].1 += amount;
    }
    let none = vec![0; surplus.len()];
    let mut states = HashSet::from([surplus]);
    for &(from, to, amount) in transfers {
        if states.contains(&none) {
            break;
        }
        if budget.spend(0).is_err() || states.len() > STATES_MAX {
            return None;
        }
        reach[from].0 -= amount;
        reach[to].1 -= amount;
        for mut state in states.clone() {
            undo(&mut state, (from, to, amount));
            states.insert(state);
        }
        states.retain(|state| {
            state
                .iter()
                .zip(&reach)
                .all(|(left, (less, more))| (-less..=*more).contains(left))
        });
    }
    Some(states.contains(&none))
}

pub(super) fn judge(
    input: &CheckInput<'_>,
    data: &FinalData<'_>,
    result: &mut CheckResult,
    budget: &dyn Budget,
) {
    let bank = DataSettings::of(input.meta);
    let accounts = bank.accounts.map_or(0, |accounts| accounts.len());
    let total = bank.total.unwrap_or_default();
    let mut offsets = vec![-i128::from(total) / accounts.max(1) as i128; accounts];
    let (kinds, mut indeterminate) = (OperationKinds::of(input.meta), Vec::new());
    for operation in &input.history.operations {
        match (operation.outcome, transfer(operation, &kinds, accounts)) {
            (Outcome::Ok, Some(transfer)) => undo(&mut offsets, transfer),
            (Outcome::Info, Some(transfer)) => indeterminate.push(transfer),
            _ => {}
        }
    }
    // Finishing one account after the other keeps the states few.
    indeterminate.sort_unstable_by_key(|&(from, to, _)| (from.min(to), from.max(to)));
    let in_doubt = words::plural(
        indeterminate.len(),
        "indeterminate transfer",
        "indeterminate transfers",
    );
    for read in &data.balances {
        let surplus = offsets.iter().enumerate().map(|(account, offset)| {
            let balance = read
                .output
                .get(account.to_string())
                .or(read.output.get(account));
            Some(i128::from(words::whole(balance?)?) + offset)
        });
        let Some(surplus) = surplus
            .collect::<Option<Vec<_>>>()
            .filter(|all| all.iter().sum::<i128>() == 0)
        else {
            return words::left_out(
                result,
                "unreadable",
                "the final balances do not have the bank's total".to_owned(),
            );
        };
        match add_up_to(surplus, &indeterminate, budget) {
            Some(false) => {}
            None if data.receipts.is_none() => {
                result.verdict = Verdict::NotApplicable;
                result.summary = format!(
                    "{in_doubt} could hide a lost one; use shorter runs, or the workload set"
                );
                return result.notes.push(words::note(
                    "not-covered",
                    Severity::Warning,
                    &*result.summary,
                ));
            }
            _ => return,
        }
    }
    let read = data.balances[0];
    let expected = words::list(offsets.iter().map(|offset| (-offset).to_string()));
    let story = format!(
        "The acknowledged transfers lead to the balances {expected}, but the final ones are {}. No choice among {in_doubt} explains that: a transfer was lost, or took effect without its acknowledgement.",
        words::show(&read.output)
    );
    result.verdict = Verdict::Invalid;
    "the final balances are not those of the acknowledged transfers"
        .clone_into(&mut result.summary);
    result
        .witnesses
        .push(words::blame_last(LOST, TITLE, story, &[read]));
}
