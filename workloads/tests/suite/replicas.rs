//! `replica-divergence` from dump to witness, on real SQLite files with write-ahead logs.

use std::{
    fs,
    sync::{Arc, Mutex},
};

use async_trait::async_trait;
use harness_checkers::replicas::NAME;
use harness_core::{
    history::History,
    meta::Meta,
    verdict::{CheckInput, CheckResult, Unlimited, Verdict},
};
use harness_workloads::{
    judges,
    replicas::{self, Dump, ReplicatedDatabase},
};
use rusqlite::Connection;
use tempfile::TempDir;

const NODES: [&str; 3] = ["n1", "n2", "n3"];
const PAGE_BYTES: usize = 4096;
/// Page 2 holds `accounts`, page 3 its index.
const SCHEMA: &str = "PRAGMA synchronous = OFF;
    CREATE TABLE accounts (id INTEGER PRIMARY KEY, owner TEXT UNIQUE, balance);
    INSERT INTO accounts VALUES (1, 'ann', 10), (2, 'bob', 20);
    CREATE TABLE elements (v); INSERT INTO elements VALUES (7), (8);
    PRAGMA journal_mode = WAL;";
const CHANGE: &str = "UPDATE accounts SET balance = 21 WHERE id = 2";

/// How n2 behaves.
#[derive(Clone, Copy)]
enum Behaviour {
    Follows,
    Spare,
    Lags,
    Down,
    Damaged(fn(&mut Dump)),
    /// The other nodes apply [`CHANGE`] only after their first dumps.
    Ahead,
    NoLeader,
}

struct Cluster {
    folder: TempDir,
    connections: Mutex<Vec<Connection>>,
    behaviour: Behaviour,
}

#[async_trait]
impl ReplicatedDatabase for Cluster {
    async fn write(&self, statements: &[String]) -> Result<Vec<String>, String> {
        let mut replicating = Vec::new();
        for (node, connection) in NODES.iter().zip(&*self.connections.lock().unwrap()) {
            match (*node, self.behaviour) {
                (_, Behaviour::NoLeader) => return Err("there is no leader".to_owned()),
                ("n2", Behaviour::Spare) => continue,
                ("n2", Behaviour::Lags) => {}
                _ => connection.execute_batch(&statements.join(";")).unwrap(),
            }
            replicating.push((*node).to_owned());
        }
        Ok(replicating)
    }

    async fn dump(&self, node: &str) -> Result<Dump, String> {
        let read = |name: &str| fs::read(self.folder.path().join(name)).unwrap_or_default();
        let mut dump = Dump {
            database: read(node),
            wal: read(&format!("{node}-wal")),
        };
        match (node, self.behaviour) {
            ("n2", Behaviour::Down) => return Err("connection refused".to_owned()),
            ("n2", Behaviour::Damaged(damage)) => damage(&mut dump),
            (_, Behaviour::Ahead) => {
                let index = NODES.iter().position(|name| *name == node).unwrap();
                self.connections.lock().unwrap()[index]
                    .execute_batch(CHANGE)
                    .unwrap();
            }
            _ => {}
        }
        Ok(dump)
    }
}

/// Runs `sql` on n2 alone, and dumps the cluster.
async fn dump(behaviour: Behaviour, sql: &str) -> replicas::Dumps {
    let folder = tempfile::tempdir().unwrap();
    let connections = NODES.map(|node| Connection::open(folder.path().join(node)).unwrap());
    for connection in &connections {
        connection.execute_batch(SCHEMA).unwrap();
    }
    connections[1].execute_batch(sql).unwrap();
    let cluster = Cluster {
        folder,
        connections: Mutex::new(connections.into()),
        behaviour,
    };
    replicas::dump_all(Arc::new(cluster), &NODES.map(str::to_owned)).await
}

/// Judges those dumps as a run would store them.
async fn judge(behaviour: Behaviour, sql: &str) -> CheckResult {
    let meta = Meta {
        replicas: dump(behaviour, sql).await.replicas,
        ..Meta::default()
    };
    let meta: Meta = serde_json::from_str(&serde_json::to_string(&meta).unwrap()).unwrap();
    let checkers = judges::checkers(&meta).unwrap();
    let checker = checkers
        .iter()
        .find(|checker| checker.name() == NAME)
        .unwrap();
    checker.check(
        &CheckInput::of_history(&History::default(), &meta),
        &Unlimited,
    )
}

#[tokio::test(start_paused = true)]
async fn a_difference_names_nodes_table_and_rows() {
    for (sql, expected) in [
        (
            CHANGE,
            "table accounts differs: on n2 it has 2 rows, including (id=2, owner='bob', balance=21); \
             on n1, n3 it has 2 rows, including (id=2, owner='bob', balance=20).",
        ),
        (
            "DELETE FROM elements WHERE v = 8",
            "on n2 it has 1 row; on n1, n3 it has 2 rows, including (v=8).",
        ),
        ("INSERT INTO elements VALUES (7)", "(v=7) 2 times"),
        ("UPDATE elements SET v = '7' WHERE v = 7", "(v='7')"),
        ("UPDATE elements SET v = 7.0 WHERE v = 7", "(v=7.0)"),
        (
            "INSERT INTO elements VALUES (hex(zeroblob(500)) || 'z')",
            "00z')",
        ),
        ("DROP TABLE elements", "on n2 it is missing"),
        (
            "CREATE INDEX extra ON elements (v)",
            "table sqlite_schema differs",
        ),
    ] {
        let result = judge(Behaviour::Follows, sql).await;
        assert_eq!(result.verdict, Verdict::Invalid, "{sql}");
        let witness = &result.witnesses[0];
        assert_eq!(witness.nodes, ["n2", "n1", "n3"]);
        assert!(witness.story.contains(expected), "{}", witness.story);
    }
}

#[tokio::test(start_paused = true)]
async fn a_damaged_file_is_corrupt() {
    let damages: [fn(&mut Dump); 5] = [
        |dump| dump.wal[8..12].fill(0xff),
        |dump| dump.database[PAGE_BYTES..2 * PAGE_BYTES].fill(0xff),
        |dump| dump.database.truncate(2 * PAGE_BYTES),
        |dump| {
            dump.wal.clear();
            dump.database[..16].fill(b'x');
        },
        // Every page parses, but the index no longer matches its table.
        |dump| {
            let at = dump.database.windows(3).rposition(|bytes| bytes == b"bob");
            dump.database[at.unwrap()] = b'r';
        },
    ];
    for damage in damages {
        let result = judge(Behaviour::Damaged(damage), "").await;
        assert_eq!(result.verdict, Verdict::Invalid, "{result:?}");
        assert_eq!(result.witnesses.len(), 1);
        assert_eq!(result.witnesses[0].title, "The database on n2 is corrupt.");
    }
}

#[tokio::test(start_paused = true)]
async fn a_node_at_another_position_is_not_compared() {
    for (behaviour, why) in [
        (Behaviour::Spare, "spare"),
        (Behaviour::Lags, "lags"),
        (Behaviour::Down, "connection refused"),
        (Behaviour::Damaged(|dump| *dump = Dump::default()), "lags"),
    ] {
        let result = judge(behaviour, CHANGE).await;
        assert_eq!(result.verdict, Verdict::Valid, "{result:?}");
        assert_eq!(result.figures["compared_count"], 2);
        assert!(result.notes[0].text.contains(why), "{result:?}");
    }
    let leaderless = judge(Behaviour::NoLeader, CHANGE).await;
    assert_eq!(leaderless.verdict, Verdict::NotApplicable);
}

#[tokio::test(start_paused = true)]
async fn a_replica_that_lags_counts_as_not_read_and_a_spare_does_not() {
    for (behaviour, not_read) in [
        (Behaviour::Follows, &[][..]),
        (Behaviour::Spare, &[]),
        (Behaviour::Lags, &["n2"]),
        (Behaviour::Down, &["n2"]),
        (Behaviour::NoLeader, &NODES),
    ] {
        assert_eq!(dump(behaviour, "").await.copies.replicas_not_read, not_read);
    }
}

#[tokio::test(start_paused = true)]
async fn late_writes_and_row_order_are_no_divergence() {
    let reorder = "DELETE FROM elements WHERE v = 7; INSERT INTO elements VALUES (7)";
    for (behaviour, sql) in [(Behaviour::Ahead, CHANGE), (Behaviour::Follows, reorder)] {
        let result = judge(behaviour, sql).await;
        assert_eq!(result.verdict, Verdict::Valid, "{result:?}");
        assert_eq!(result.figures["compared_count"], 3);
    }
}

#[tokio::test(start_paused = true)]
async fn damage_in_the_write_ahead_log_is_not_mistaken_for_lag() {
    let damage = |dump: &mut Dump| {
        let at = dump.wal.windows(4).rposition(|bytes| bytes == b"bob\x14");
        dump.wal[at.unwrap() + 3] = 99;
    };
    let there_and_back = format!("{CHANGE}; UPDATE accounts SET balance = 20 WHERE id = 2");
    let result = judge(Behaviour::Damaged(damage), &there_and_back).await;
    assert_eq!(result.verdict, Verdict::Invalid, "{result:?}");
    assert!(result.witnesses[0].story.contains("balance=99"));
}

#[test]
fn a_run_without_dumps_is_judged_without_the_checker() {
    let selected = judges::checker_options(&Meta::default());
    assert!(selected.iter().all(|(name, _)| *name != NAME));
}
