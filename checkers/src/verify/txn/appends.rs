//! Verifies list witnesses that hold for every order of the unread appends, by trying all orders.
//!
//! Each order must give a dependency cycle (Adya 1999) among the witness's transactions: with at most one
//! anti-dependency for `no-view-order`, and without two adjacent ones for `no-snapshot-order`.

use harness_core::{order::OrderBy, verdict::Witness};
use serde_json::Value;

use super::{
    facts::{Txn, TxnFacts, elements},
    order::TRANSACTIONS_LIMIT,
};

/// The maximum number of orders to try.
const ORDERS_LIMIT: usize = 20_000;

/// An adjacency matrix over the witness's transactions.
type Before = Vec<Vec<bool>>;

/// Whether each order has a cycle; `Ok(false)` if there are too many transactions or orders.
pub(super) fn verify(facts: &TxnFacts, witness: &Witness) -> Result<bool, String> {
    let mut txns: Vec<&Txn> = Vec::new();
    for index in &witness.operations {
        let txn = facts.txn(*index)?;
        if !facts.took_effect(txn) {
            return Err(format!(
                "operation {index} is not known to have taken effect"
            ));
        }
        txns.push(txn);
    }
    if txns.len() > TRANSACTIONS_LIMIT {
        return Ok(false);
    }
    let mut keys: Vec<&Value> = txns.iter().flat_map(|txn| txn.keys()).collect();
    keys.order_by_key(|key| key.to_string());
    keys.dedup();
    // By key: all permutations of its unread appends.
    let mut orders: Vec<Vec<Vec<usize>>> = Vec::new();
    let mut count = 1_usize;
    for key in &keys {
        let read = facts.longest(key);
        let unread = |at: &usize| {
            let mut wrote = txns[*at].writes(key).peekable();
            wrote.peek().is_some() && wrote.all(|value| !read.contains(value))
        };
        let unread: Vec<usize> = (0..txns.len()).filter(unread).collect();
        let ways: usize = (1..=unread.len()).product();
        count = count.saturating_mul(ways);
        if count > ORDERS_LIMIT {
            return Ok(false);
        }
        orders.push(permutations(&unread));
    }
    let mut chosen = vec![0; keys.len()];
    loop {
        let order = |key: usize| &orders[key][chosen[key]];
        let unread: Vec<(&Value, &Vec<usize>)> =
            (0..keys.len()).map(|key| (keys[key], order(key))).collect();
        if !has_cycle(facts, &txns, &unread, &witness.kind) {
            return Err("some order of the unread appends explains all of them".to_owned());
        }
        let Some(next) = (0..keys.len()).find(|key| chosen[*key] + 1 < orders[*key].len()) else {
            return Ok(true);
        };
        chosen[next] += 1;
        chosen[..next].fill(0);
    }
}

fn permutations(all: &[usize]) -> Vec<Vec<usize>> {
    let Some((first, rest)) = all.split_first() else {
        return vec![Vec::new()];
    };
    let mut found = Vec::new();
    for order in permutations(rest) {
        for at in 0..=order.len() {
            let mut longer = order.clone();
            longer.insert(at, *first);
            found.push(longer);
        }
    }
    found
}

fn has_cycle(
    facts: &TxnFacts,
    txns: &[&Txn],
    unread: &[(&Value, &Vec<usize>)],
    kind: &str,
) -> bool {
    let size = txns.len();
    let (mut base, mut missed) = (vec![vec![false; size]; size], vec![vec![false; size]; size]);
    for a in 0..size {
        for b in (0..size).filter(|b| *b != a) {
            let (from, to) = (txns[a], txns[b]);
            let ended = from.ended.is_some_and(|ended| ended < to.index);
            let same = from.process == to.process && from.index < to.index && from.ended.is_some();
            base[a][b] |=
                kind.ends_with("-realtime") && ended || kind.ends_with("-process") && same;
            for (key, order) in unread {
                // The position of a transaction's last append; unread appends come last.
                let read = facts.longest(key);
                let position = |at: usize| {
                    let last = txns[at].writes(key).next_back()?;
                    let behind = || order.iter().position(|other| *other == at);
                    let seen = read.iter().position(|value| value == last);
                    seen.or_else(|| Some(read.len() + behind()?))
                };
                let lists = |txn: &Txn| -> Vec<Vec<Value>> {
                    let reads = txn
                        .steps
                        .iter()
                        .filter(|step| !step.write && step.key == **key);
                    reads.map(|read| elements(&read.value).to_vec()).collect()
                };
                let wrote = |txn: &Txn, list: &[Value]| {
                    let mut values = txn.writes(key);
                    values.any(|value| list.contains(value))
                };
                let appended = matches!((position(a), position(b)), (Some(a), Some(b)) if a < b);
                base[a][b] |= appended || lists(to).iter().any(|list| wrote(from, list));
                missed[a][b] |=
                    position(b).is_some() && lists(from).iter().any(|list| !wrote(to, list));
            }
        }
    }
    let leads = closed(base.clone());
    if kind.starts_with("no-view-order") {
        return (0..size).any(|a| leads[a][a] || (0..size).any(|b| missed[a][b] && leads[b][a]));
    }
    // A step is an optional rw edge followed by a non-rw edge.
    let mut steps = base.clone();
    for a in 0..size {
        for b in (0..size).filter(|b| missed[a][*b]) {
            for c in (0..size).filter(|c| base[b][*c]) {
                steps[a][c] = true;
            }
        }
    }
    let leads = closed(steps);
    (0..size).any(|a| leads[a][a])
}

/// The transitive closure.
fn closed(mut before: Before) -> Before {
    let size = before.len();
    for middle in 0..size {
        for from in (0..size).filter(|from| *from != middle) {
            for to in 0..size {
                before[from][to] |= before[from][middle] && before[middle][to];
            }
        }
    }
    before
}
