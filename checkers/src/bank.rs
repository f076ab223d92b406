//! A bank: transfers move money, and every read of all accounts shows the same total.
//!
//! A read shows `{"0": 10, "1": 90}` or `[10, 90]`: balance by account.
//! Under snapshot isolation or better each read is of
//! one instant, and transfers keep the total, so:
//! - **wrong-total**: the balances do not add up to the total;
//! - **negative**: a balance is below zero, unless that is allowed;
//! - **missing-account**, **unexpected-account**: the accounts are not those that the bank was opened with;
//! - **null-balance**: an account without a balance.
//!
//! Once the total is known, a read of null or `[]` shows a bank without accounts. Any other read that does not give
//! integer balances makes the verdict unknown.
//!
//! Total, accounts and whether balances may be negative come from the options, else from the run's [`DataSettings`].
//! Without a total, that of the first read is used and a note reports it. Based on Jepsen's bank test.

use std::{borrow::Cow, collections::BTreeMap};

use harness_core::{
    history::{Operation, Outcome},
    meta::record::DataSettings,
    order::{InsertAll, OrderBy},
    verdict::{Budget, CheckInput, CheckResult, Checker, Severity, Verdict, Witness},
};
use serde::Deserialize;
use serde_json::{Map, Value, json};

use crate::{
    descriptor::names,
    descriptor::{CheckerInfo, parse_options},
    generate::{GeneratedWorkload, Plant},
    selftest::{
        family::{Bug, Family, Judge},
        generated,
    },
    verify::{self, Verifier},
    words::{self, TimeFormatter, end_ns},
};

pub(crate) const CHECKER: CheckerInfo = CheckerInfo {
    name: "bank",
    about: "transfers keep the total of all accounts",
    aliases: Vec::new,
    options: names::options::<Options>,
    models: Vec::new,
    make: |_, options| Ok(Box::new(Bank::new(parse_options(options)?))),
    verifier: Verifier::Each(verify::collections::bank),
    planted: || vec![planted_bugs()],
};

const WITNESSES_PER_KIND: usize = 3;
/// Maximum entries in the figure `totals_over_time`, which has one per change of the total.
const TOTALS_LIMIT: usize = 200;
/// Accounts that a story lists.
const ACCOUNTS_SHOWN: usize = 8;

/// Missing options are taken from the run's [`DataSettings`].
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Options {
    /// The expected sum of all balances.
    pub total: Option<i64>,
    /// The accounts, as numbers or names.
    pub accounts: Option<Vec<Value>>,
    /// Whether a balance may be below zero.
    pub allow_negative: Option<bool>,
}

#[derive(Clone, Debug, Default)]
pub struct Bank {
    options: Options,
}

impl Bank {
    pub fn new(options: Options) -> Self {
        Self { options }
    }
}

struct BankRules {
    total: Option<i128>,
    accounts: Option<Vec<String>>,
    allow_negative: bool,
}

struct BadBalances<'a> {
    kind: &'static str,
    read: &'a Operation,
    text: String,
    /// How far off it is, to show the worst first.
    size: i128,
}

fn account_name(account: &Value) -> String {
    account
        .as_str()
        .map_or_else(|| account.to_string(), str::to_owned)
}

impl Checker for Bank {
    fn name(&self) -> &'static str {
        CHECKER.name
    }

    fn check(&self, input: &CheckInput<'_>, _budget: &dyn Budget) -> CheckResult {
        names::qualify(self.judge(input), input, &["transfer", "read"])
    }
}

impl Bank {
    fn judge(&self, input: &CheckInput<'_>) -> CheckResult {
        let mut rules = self.rules(DataSettings::of(input.meta));
        let operations = &input.history.operations;
        let reads: Vec<&Operation> = operations
            .iter()
            .filter(|operation| &*operation.f == "read" && operation.outcome == Outcome::Ok)
            .collect();
        let transfers = operations
            .iter()
            .filter(|operation| &*operation.f == "transfer" && operation.outcome != Outcome::Fail)
            .count();
        if reads.is_empty() {
            let why = "no read succeeded: no total was seen";
            let mut result = CheckResult::unknown(self.name(), why);
            words::nothing_judged(&mut result, input.history);
            return result;
        }
        let mut violations = Vec::new();
        let mut totals: Vec<(u64, i128)> = Vec::new();
        let mut inferred = None;
        let mut malformed = None;
        let (mut vectors, mut has_maps) = (Vec::new(), false);
        let mut judged = 0;
        for read in &reads {
            let output = read.output.read();
            let Some(total) = judge_read(read, &output, &rules, &mut violations) else {
                malformed = malformed.or(Some(read));
                continue;
            };
            judged += 1;
            has_maps |= output.is_object();
            vectors.extend(output.get(0).map(|_| *read));
            if totals.last().is_none_or(|(_, last)| *last != total) {
                totals.push((end_ns(read), total));
            }
            match rules.total {
                None => {
                    rules.total = Some(total);
                    inferred = Some(total);
                }
                Some(expected) if expected != total => violations.push(BadBalances {
                    kind: "wrong-total",
                    read,
                    text: format!(
                        "{} add up to {total}, not {expected}: {} {}",
                        balances(&read.output),
                        (total - expected).abs(),
                        if total > expected {
                            "too much"
                        } else {
                            "missing"
                        }
                    ),
                    size: (total - expected).abs(),
                }),
                Some(_) => {}
            }
        }
        if has_maps
            && let Some(unknown) =
                words::undecidable(self.name(), vectors.into_iter(), "a map, as in other reads")
        {
            return unknown;
        }
        let mut result = conclude(self.name(), &violations, judged, transfers, rules.total);
        if let Some(malformed) = malformed {
            words::unreadable(
                &mut result,
                reads.len() - judged,
                malformed,
                "balances in whole numbers by account",
            );
        }
        if let Some(total) = inferred {
            result.note(
                "total-inferred",
                Severity::Warning,
                format!("the total was not given: assuming that of the first read, {total}"),
            );
        }
        report_violations(&mut result, violations, operations);
        result.looked_at = reads.len() as u64;
        let timeline: Vec<Value> = totals
            .iter()
            .take(TOTALS_LIMIT)
            .map(|(time, total)| json!({"time_ns": time, "total": total.to_string().parse::<i64>().unwrap_or(i64::MAX)}))
            .collect();
        result.set_figure("read_count", judged);
        result.set_figure("transfer_count", transfers);
        result.set_figure(
            "expected_total",
            rules.total.and_then(|total| i64::try_from(total).ok()),
        );
        result.set_figure("totals_over_time", timeline);
        result.set_figure("total_changes", totals.len().saturating_sub(1));
        words::finish(result)
    }
}

impl Bank {
    fn rules(&self, recorded: DataSettings) -> BankRules {
        let given = &self.options;
        let accounts = match (&given.accounts, &recorded.accounts) {
            (Some(accounts), _) => Some(accounts.iter().map(account_name).collect()),
            (None, Some(accounts)) => Some(accounts.iter().map(ToString::to_string).collect()),
            (None, None) => None,
        };
        let allow_negative = given.allow_negative.or(recorded.allow_negative);
        BankRules {
            total: given.total.or(recorded.total).map(i128::from),
            accounts,
            allow_negative: allow_negative.unwrap_or(false),
        }
    }
}

/// A map as it is, or a vector by position.
fn by_account(balances: &Value) -> Option<Cow<'_, Map<String, Value>>> {
    match balances {
        Value::Object(map) => Some(Cow::Borrowed(map)),
        Value::Array(all) if !all.is_empty() => {
            let accounts = (0..all.len()).map(|number| number.to_string());
            Some(Cow::Owned(accounts.zip(all.iter().cloned()).collect()))
        }
        _ => None,
    }
}

/// Checks accounts and signs. Returns the total, or `None` if the read gives no balances.
fn judge_read<'a>(
    read: &'a Operation,
    output: &Value,
    rules: &BankRules,
    violations: &mut Vec<BadBalances<'a>>,
) -> Option<i128> {
    let is_empty = output.is_null() || output.as_array().is_some_and(Vec::is_empty);
    let map = &*match rules.total {
        Some(_) if is_empty => Cow::Owned(Map::new()),
        _ => by_account(output)?,
    };
    // Positions say nothing about accounts that are not numbered from 0.
    let is_numbered = |accounts: &Vec<String>| {
        accounts.iter().all(|name| {
            name.parse()
                .is_ok_and(|number: usize| number < accounts.len())
        })
    };
    if !is_empty && !output.is_object() && !rules.accounts.as_ref().is_none_or(is_numbered) {
        return None;
    }
    let readable = |balance: &Value| balance.is_null() || words::whole(balance).is_some();
    if !map.values().all(readable) {
        return None;
    }
    let mut total = 0_i128;
    let mut add = |kind, text, size| {
        violations.push(BadBalances {
            kind,
            read,
            text,
            size,
        })
    };
    if let Some(accounts) = &rules.accounts {
        for account in accounts
            .iter()
            .filter(|account| !map.contains_key(*account))
        {
            add(
                "missing-account",
                format!("account {} was not there", words::cut(account, 40)),
                1,
            );
        }
        for account in map.keys().filter(|account| !accounts.contains(account)) {
            add(
                "unexpected-account",
                format!(
                    "account {} was there, which was never opened",
                    words::cut(account, 40)
                ),
                1,
            );
        }
    }
    for (account, balance) in map {
        let account = words::cut(account, 40);
        match words::whole(balance) {
            Some(balance) => {
                total += i128::from(balance);
                if balance < 0 && !rules.allow_negative {
                    add(
                        "negative",
                        format!("account {account} held {balance}"),
                        i128::from(balance).abs(),
                    );
                }
            }
            None => add(
                "null-balance",
                format!("account {account} had no balance"),
                1,
            ),
        }
    }
    Some(total)
}

fn balances(value: &Value) -> String {
    let Some(map) = by_account(value) else {
        return words::show(value);
    };
    // Numbers in their order, then names.
    let sorted: BTreeMap<(Option<i64>, &str), &Value> = map
        .iter()
        .map(|(account, balance)| ((account.parse().ok(), account.as_str()), balance))
        .insert_all();
    let mut shown: Vec<String> = sorted
        .iter()
        .take(ACCOUNTS_SHOWN)
        .map(|((_, account), balance)| {
            format!("{}: {}", words::cut(account, 20), words::show(balance))
        })
        .collect();
    if sorted.len() > ACCOUNTS_SHOWN {
        shown.push(format!("and {} more", sorted.len() - ACCOUNTS_SHOWN));
    }
    format!("the balances ({})", shown.join(", "))
}

const KINDS: [(&str, &str); 5] = [
    ("wrong-total", "Money appeared or vanished."),
    ("negative", "A balance fell below zero."),
    ("missing-account", "An account is missing."),
    ("unexpected-account", "An unknown account appeared."),
    ("null-balance", "An account has no balance."),
];

fn conclude(
    name: &str,
    violations: &[BadBalances<'_>],
    reads: usize,
    transfers: usize,
    total: Option<i128>,
) -> CheckResult {
    if violations.is_empty() {
        if reads == 0 {
            return CheckResult::unknown(name, "no read gave balances");
        }
        let total = total.map_or_else(String::new, |total| total.to_string());
        let summary = format!(
            "{} show the total {total} over {}",
            words::plural(reads, "read", "reads"),
            words::plural(transfers, "transfer", "transfers")
        );
        return CheckResult::new(name, Verdict::Valid, summary);
    }
    let parts: Vec<String> = KINDS
        .iter()
        .filter_map(|(kind, _)| {
            let number = violations
                .iter()
                .filter(|violation| violation.kind == *kind)
                .count();
            (number > 0).then(|| format!("{} {kind}", words::count(number as u64)))
        })
        .collect();
    let summary = format!(
        "{} in {}",
        parts.join(", "),
        words::plural(reads, "read", "reads")
    );
    CheckResult::new(name, Verdict::Invalid, summary)
}

fn report_violations(
    result: &mut CheckResult,
    mut violations: Vec<BadBalances<'_>>,
    operations: &[Operation],
) {
    violations.order_by_key(|violation| violation.read.index);
    for (kind, title) in KINDS {
        let of_kind: Vec<&BadBalances<'_>> = violations
            .iter()
            .filter(|violation| violation.kind == kind)
            .collect();
        let Some(first) = of_kind.first() else {
            continue;
        };
        let clock = TimeFormatter::spanning([0, end_ns(first.read)]);
        result.note(
            kind,
            Severity::Error,
            format!(
                "{}, first at {}: {}",
                words::plural(of_kind.len(), "time", "times"),
                clock.at(end_ns(first.read)),
                first.text
            ),
        );
        // The first and the worst.
        let mut shown: Vec<&BadBalances<'_>> = vec![first];
        let mut by_size = of_kind.clone();
        by_size.order_by_key(|violation| std::cmp::Reverse(violation.size));
        for violation in by_size {
            if shown.len() < WITNESSES_PER_KIND
                && shown
                    .iter()
                    .all(|other| other.read.index != violation.read.index)
            {
                shown.push(violation);
            }
        }
        result.witnesses.extend(
            shown
                .into_iter()
                .map(|violation| witness(violation, title, operations)),
        );
    }
}

/// The witness shows the read and the last transfers that may be concurrent with it.
fn witness(violation: &BadBalances<'_>, title: &str, operations: &[Operation]) -> Witness {
    /// Transfers that a witness shows beside the read.
    const TRANSFERS_SHOWN: usize = 6;
    let read = violation.read;
    let clock = TimeFormatter::spanning([read.invoked_ns, end_ns(read)]);
    let story = format!(
        "Process {} read the accounts from {} to {}: {}.",
        words::process(read),
        clock.at(read.invoked_ns),
        clock.at(end_ns(read)),
        violation.text
    );
    let mut beside: Vec<&Operation> = operations
        .iter()
        .filter(|other| {
            &*other.f == "transfer"
                && other.outcome != Outcome::Fail
                && other.index < read.completed_index.unwrap_or(u64::MAX)
                && (other.outcome == Outcome::Info
                    || other.completed_index.is_some_and(|end| end > read.index))
        })
        .collect();
    let from = beside.len().saturating_sub(TRANSFERS_SHOWN);
    beside.drain(..from);
    beside.push(read);
    words::witness(violation.kind, title, story, &beside, &[read.index])
}

fn planted_bugs() -> Family {
    let judges = vec![Judge::new(CHECKER.name)];
    let bugs = vec![Bug::new("broken-total").found_by("bank", &["wrong-total"])];
    Family::of_operations(
        "bank",
        judges,
        bugs,
        generated::histories(GeneratedWorkload::Bank, &[Plant::BrokenTotal]),
    )
}
