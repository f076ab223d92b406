//! Exercises the client's requests against a real cluster, and prints the responses.
//!
//! `cargo run -p dqlite-wire --features client --example probe -- 127.0.0.1:9001 [127.0.0.1:9002 ...]`
//!
//! It creates a database `probe` and leaves it there. It changes no membership: raft never uses id 0.

use std::error::Error;
use std::time::{Duration, Instant};

use dqlite_wire::Value;
use dqlite_wire::client::{
    BeginMode, ClientError, Connection, ConnectionLimits, DiscoverOptions, ExecResult, ResultSet,
    TcpConnector, TransactionStep, connect, connect_leader,
};
use dqlite_wire::outcome::Sent;
use tokio::net::TcpStream;

const DEADLINE: Duration = Duration::from_secs(5);
const DATABASE: &str = "probe";
const COUNT: &str = "SELECT count(*) FROM kinds";
const MANY_ROWS: i64 = 3_000;

type Node = Connection<TcpStream>;
type Failure = Box<dyn Error>;

#[tokio::main]
async fn main() -> Result<(), Failure> {
    let seeds: Vec<String> = std::env::args().skip(1).collect();
    if seeds.is_empty() {
        return Err("give the addresses of the nodes".into());
    }
    for seed in &seeds {
        if let Err(error) = every_node(seed).await {
            println!("{seed}: {error:?}");
        }
    }
    let mut leader =
        connect_leader(&TcpConnector, &seeds, DiscoverOptions::default(), DEADLINE).await?;
    show("leader", leader.node);
    values(&mut leader.connection).await?;
    statements(&mut leader.connection).await?;
    transactions(&mut leader.connection).await?;
    rejections(&mut leader.connection).await?;
    let files = leader.connection.dump(DATABASE, DEADLINE).await?;
    for file in files {
        println!("dump: {} of {} bytes", file.name, file.data.len());
    }
    Ok(())
}

async fn every_node(seed: &str) -> Result<(), Failure> {
    let mut node = connect(&TcpConnector, seed, ConnectionLimits::default(), DEADLINE).await?;
    println!("{seed}: leader {:?}", node.leader(DEADLINE).await?);
    println!(
        "{seed}: heartbeat {} ms",
        node.register_client(7, DEADLINE).await?
    );
    for server in node.cluster(DEADLINE).await? {
        println!("{seed}: member {server:?}");
    }
    println!("{seed}: {:?}", node.describe(DEADLINE).await?);
    println!("{seed}: open {:?}", node.open(DATABASE, DEADLINE).await);
    println!(
        "{seed}: prepare {:?}",
        node.prepare("SELECT 1", DEADLINE).await
    );
    println!("{seed}: query {:?}", query(&mut node, "SELECT 1").await);
    println!("{seed}: exec {:?}", exec(&mut node, "SELECT 1").await);
    println!("{seed}: interrupt {:?}", node.interrupt(DEADLINE).await);
    Ok(())
}

async fn values(leader: &mut Node) -> Result<(), Failure> {
    leader.open(DATABASE, DEADLINE).await?;
    exec(leader, "DROP TABLE IF EXISTS kinds").await?;
    let sql = "CREATE TABLE kinds (i INT, f FLOAT, t TEXT, b BLOB, n TEXT, d DATETIME, s DATETIME, z DATETIME, o BOOLEAN, y BOOLEAN)";
    show("create", exec(leader, sql).await?);
    let params = [
        Value::Integer(i64::MIN),
        Value::Float(2.5),
        Value::from("grüße"),
        Value::Blob(vec![0, 1, 2]),
        Value::Null,
        Value::Integer(1_700_000_000),
        Value::Iso8601("2026-11-22 04:00:00+00:00".to_owned()),
        Value::Null,
        Value::Boolean(true),
        Value::Null,
    ];
    let sql = "INSERT INTO kinds VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?)";
    show("insert", leader.exec_sql(sql, &params, DEADLINE).await?);
    show("select", query(leader, "SELECT * FROM kinds").await?);
    let sql = "SELECT ?";
    for param in [
        Value::UnixTime(1),
        Value::Float(f64::NAN),
        Value::Blob(vec![]),
    ] {
        let answer = leader
            .query_sql(sql, std::slice::from_ref(&param), DEADLINE)
            .await;
        println!("bind {param:?}: {answer:?}");
    }
    Ok(())
}

async fn statements(leader: &mut Node) -> Result<(), Failure> {
    let insert = leader
        .prepare("INSERT INTO kinds (i) VALUES (?)", DEADLINE)
        .await?;
    println!("prepared: {insert:?}");
    show("exec", leader.exec(insert, &[2.into()], DEADLINE).await?);
    show("exec", leader.exec(insert, &[3.into()], DEADLINE).await?);
    leader.finalize(insert, DEADLINE).await?;
    show(
        "exec after finalize",
        leader.exec(insert, &[], DEADLINE).await,
    );
    let sql = "WITH RECURSIVE n(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM n WHERE x < ?) SELECT x, 'row ' || x AS name FROM n";
    let many = leader.prepare(sql, DEADLINE).await?;
    let start = Instant::now();
    let rows = leader
        .query(many, &[Value::Integer(MANY_ROWS)], DEADLINE)
        .await?;
    println!(
        "many: {} rows of {:?} in {:?}",
        rows.rows.len(),
        rows.columns,
        start.elapsed()
    );
    show("interrupt", leader.interrupt(DEADLINE).await);
    leader.finalize(many, DEADLINE).await?;
    Ok(())
}

async fn transactions(leader: &mut Node) -> Result<(), Failure> {
    let steps = [
        TransactionStep::exec("DELETE FROM kinds", []),
        TransactionStep::exec("INSERT INTO kinds (i) VALUES (?)", [1.into()]),
        TransactionStep::query(COUNT, []),
    ];
    show(
        "run",
        leader
            .run_transaction(BeginMode::Immediate, &steps, DEADLINE)
            .await?,
    );
    let steps = [
        TransactionStep::exec("DELETE FROM kinds", []),
        TransactionStep::exec("INSERT INTO nowhere VALUES (1)", []),
    ];
    let failed = leader
        .run_transaction(BeginMode::Deferred, &steps, DEADLINE)
        .await;
    show("run", failed.map_err(|error| (error.outcome(), error)));
    println!("usable afterwards: {}", !leader.is_poisoned());
    show("count", query(leader, COUNT).await?.rows);
    let script =
        "BEGIN; INSERT INTO kinds (i) VALUES (5); INSERT INTO kinds (i) VALUES (6); COMMIT";
    show("script", exec(leader, script).await);
    show("count", query(leader, COUNT).await?.rows);
    Ok(())
}

async fn rejections(leader: &mut Node) -> Result<(), Failure> {
    exec(
        leader,
        "CREATE TABLE IF NOT EXISTS u (k INTEGER PRIMARY KEY, v UNIQUE)",
    )
    .await?;
    exec(leader, "INSERT OR REPLACE INTO u VALUES (1, 1)").await?;
    let texts = [
        "INSERT INTO u VALUES (1, 2)",
        "INSERT INTO u VALUES (2, 1)",
        "NONSENSE",
        "COMMIT",
        "",
        "SELECT 1",
        "INSERT INTO u VALUES (99, 99) RETURNING k",
    ];
    for sql in texts {
        explain(sql, exec(leader, sql).await);
    }
    for sql in [
        "SELECT k FROM u WHERE k = 99",
        "SELECT abs(-9223372036854775807 - 1), 2",
        "CREATE TABLE q (a)",
        "SELECT 1; SELECT 2",
        "INSERT INTO u VALUES (98, 98) RETURNING k",
        "SELECT k FROM u",
    ] {
        explain(sql, query(leader, sql).await);
    }
    let params = vec![Value::Integer(1); 300];
    explain(
        "300 parameters",
        leader.query_sql("SELECT 1", &params, DEADLINE).await,
    );
    if leader.is_poisoned() {
        println!("the connection is poisoned; skipping the remaining requests");
        return Ok(());
    }
    explain("remove 0", leader.remove(0, DEADLINE).await);
    Ok(())
}

fn explain(what: &str, result: Result<impl std::fmt::Debug, ClientError>) {
    match result {
        Ok(done) => println!("{what:?}: {done:?}"),
        Err(error) => println!("{what:?}: {error:?}: {:?}", error.classify(Sent::Write)),
    }
}

fn show(what: &str, answer: impl std::fmt::Debug) {
    println!("{what}: {answer:?}");
}

async fn exec(node: &mut Node, sql: &str) -> Result<ExecResult, ClientError> {
    node.exec_sql(sql, &[], DEADLINE).await
}

async fn query(node: &mut Node, sql: &str) -> Result<ResultSet, ClientError> {
    node.query_sql(sql, &[], DEADLINE).await
}
