//! Transfers between accounts, whose total must never change, and reads of all balances at once.
//!
//! A transfer reads both balances and writes both back in one transaction, so that two transfers at once
//! break the total unless the system isolates them.
//!
//! | f | invoke | ok |
//! | --- | --- | --- |
//! | transfer | `{"from":a,"to":b,"amount":n}` | the same; over SQL with a `receipt` |
//! | read | `null` | `{"0":10,"1":12,…}` |

use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering},
};

use async_trait::async_trait;
use harness_config::options::{OptionSpec, Type};
use harness_core::{
    generator::{BoxGenerator, Combine, OpSpec, from_fn},
    meta::record::{Account, DataSettings},
    operation::{DataChange, NO_COVER, OperationKind},
};
use rand::Rng;
use serde::Serialize;
use serde_json::{Value, json};

use super::{DATA_RATE, Load, Workload, WorkloadDescriptor};
use crate::{
    client::Invocation,
    sql::{
        RECEIPTS_TABLE, SqlWorkload,
        session::{BeginMode, Sql, SqlError, SqlSession, SqlTransaction, integer},
    },
};

pub static DESCRIPTOR: WorkloadDescriptor = WorkloadDescriptor {
    name: "bank",
    description: "transfers between accounts whose total must not change",
    options: &[OptionSpec::new(
        "allow-negative",
        Type::Switch,
        "Let accounts go below 0; only their total is judged then",
    )
    .default("false")],
    operations: &["transfer", "read"],
    also_on: &[],
    rate: DATA_RATE,
    configure: |values| {
        Ok(Arc::new(BankParameters {
            allow_negative: values.switch("allow-negative"),
            ..BankParameters::default()
        }))
    },
    checkers: |meta, _| super::with_final_reads(meta, "bank", Value::Null),
};

/// One in this many operations is a read.
const READ_ONE_IN: u32 = 3;

#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct BankParameters {
    /// How many accounts, numbered from 0.
    pub accounts: i64,
    /// The initial balance of each account.
    pub balance: i64,
    /// The largest transfer.
    pub transfer_max: i64,
    /// Whether an account may go below 0.
    pub allow_negative: bool,
}

impl Default for BankParameters {
    fn default() -> Self {
        Self {
            accounts: 8,
            balance: 10,
            transfer_max: 5,
            allow_negative: false,
        }
    }
}

impl BankParameters {
    /// Each account with its initial balance.
    pub fn initial(&self) -> impl Iterator<Item = (i64, i64)> + use<> {
        let balance = self.balance;
        (0..self.accounts).map(move |account| (account, balance))
    }

    async fn transfer(
        &self,
        transaction: &mut SqlTransaction<'_>,
        from: i64,
        to: i64,
        amount: i64,
    ) -> Result<String, SqlError> {
        static NEXT_RECEIPT: AtomicU64 = AtomicU64::new(0);
        let of_from = read_balance(transaction, from).await?;
        let of_to = read_balance(transaction, to).await?;
        if of_from < amount && !self.allow_negative {
            let message = format!("account {from} has {of_from}");
            return Err(SqlError::Declined(NO_COVER, message));
        }
        for (account, balance) in [(from, of_from - amount), (to, of_to + amount)] {
            let update = format!("UPDATE accounts SET balance = {balance} WHERE id = {account}");
            transaction.write_by_commit(&update).await?;
        }
        let receipt = NEXT_RECEIPT.fetch_add(1, Ordering::Relaxed).to_string();
        let insert = format!("INSERT INTO receipts VALUES ('{receipt}')");
        transaction.write_by_commit(&insert).await?;
        Ok(receipt)
    }
}

async fn read_balance(transaction: &mut SqlTransaction<'_>, account: i64) -> Result<i64, SqlError> {
    let select = "SELECT balance FROM accounts WHERE id = ?";
    let rows = transaction.query(select, &[Sql::Integer(account)]).await?;
    let balance = rows.first().and_then(|row| integer(row, 0));
    balance.ok_or_else(|| {
        SqlError::Declined("no-account", format!("account {account} does not exist"))
    })
}

impl Workload for BankParameters {
    fn descriptor(&self) -> &'static WorkloadDescriptor {
        &DESCRIPTOR
    }

    fn parameters(&self) -> Value {
        json!(self)
    }

    fn options(&self) -> Value {
        DataSettings::options_with(|settings| {
            settings.total = Some(self.accounts * self.balance);
            settings.accounts = Some(Account::numbered(self.accounts.try_into().unwrap_or(0)));
            settings.allow_negative = Some(self.allow_negative);
        })
    }

    fn operation_kinds(&self) -> Vec<OperationKind> {
        vec![
            OperationKind::write("transfer", DataChange::Transfer),
            OperationKind::read("read"),
        ]
    }

    fn load(&self, load: &Load) -> BoxGenerator {
        let Self {
            accounts,
            transfer_max,
            ..
        } = *self;
        let all = from_fn(
            load.seed.stream("workload/bank"),
            move |rng, _number, _context| {
                if rng.random_ratio(1, READ_ONE_IN) {
                    return OpSpec::new("read", ());
                }
                let from = rng.random_range(0..accounts);
                let to = (from + rng.random_range(1..accounts)) % accounts;
                let amount = rng.random_range(1..=transfer_max);
                OpSpec::new(
                    "transfer",
                    json!({ "from": from, "to": to, "amount": amount }),
                )
            },
        );
        super::paced(all.boxed(), load)
    }

    fn reads_of_all(&self, _keys: &[i64]) -> Vec<OpSpec> {
        vec![OpSpec::new("read", ())]
    }

    fn sql(&self) -> Option<&dyn SqlWorkload> {
        Some(self)
    }
}

#[async_trait]
impl SqlWorkload for BankParameters {
    fn schema(&self) -> Vec<String> {
        let table = "CREATE TABLE IF NOT EXISTS accounts (id INTEGER PRIMARY KEY, balance INTEGER NOT NULL)";
        let rows = self.initial().map(|(account, balance)| {
            format!("INSERT OR IGNORE INTO accounts (id, balance) VALUES ({account}, {balance})")
        });
        [table.to_owned(), RECEIPTS_TABLE.to_owned()]
            .into_iter()
            .chain(rows)
            .collect()
    }

    fn keeps_receipts(&self) -> bool {
        true
    }

    async fn execute(
        &self,
        mut session: SqlSession<'_>,
        invocation: &Invocation<'_>,
    ) -> Result<Value, SqlError> {
        if invocation.f == "read" {
            let rows = session
                .query("SELECT id, balance FROM accounts", &[])
                .await?;
            let balances = rows
                .iter()
                .filter_map(|row| Some((integer(row, 0)?.to_string(), json!(integer(row, 1)))));
            return Ok(Value::Object(balances.collect()));
        }
        let fields = ["from", "to", "amount"].map(|name| invocation.value[name].as_i64());
        let [Some(from), Some(to), Some(amount)] = fields else {
            return Err(SqlError::malformed(invocation));
        };
        let mut transaction = session.begin(BeginMode::Deferred).await?;
        let result = self.transfer(&mut transaction, from, to, amount).await;
        let mut done = invocation.value.clone();
        done["receipt"] = transaction.finish(result).await?.into();
        Ok(done)
    }
}
