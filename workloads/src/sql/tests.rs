//! The SQL client against a server that speaks dqlite's protocol on SQLite.

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use async_trait::async_trait;
use dqlite_wire::{
    FrameDecoder, Request, Response, RowsPart, Version,
    client::{Connection, DiscoverError, LeaderConnection, NodeAddress},
};
use harness_core::sync::Lock;
use harness_lab::Node;
use rusqlite::types::Value as Stored;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, duplex};

use super::{
    LeaderConnector, SqlClients, SqlStream, add_ballast,
    extras::Extra,
    session::{Row, Sql},
    variety::{Ballast, SqlVariety},
};
use crate::{
    client::{Client, Clients, Completion, Invocation},
    systems::sim,
    workload::set,
};

const ROWS_PER_RESPONSE: usize = 8;
const PIPE_BYTES: usize = 1 << 16;

#[derive(Clone, Copy, PartialEq)]
enum Bug {
    None,
    ShortensBlobs,
    ForgetsStatements,
}

struct Server {
    database: rusqlite::Connection,
    bug: Bug,
    statements: Vec<String>,
    requests: Vec<Request>,
}

impl Server {
    fn answer(&mut self, request: &Request) -> Result<Vec<Response>, String> {
        let text = |id: &u32| match self.bug {
            Bug::ForgetsStatements => Err("no statement with the given id".to_owned()),
            _ => Ok(self.statements[*id as usize].clone()),
        };
        let answer = match request {
            Request::Open { .. } => Ok(vec![Response::Db { id: 0 }]),
            Request::Prepare { sql, .. } => {
                self.statements.push(sql.clone());
                Ok(vec![Response::Stmt {
                    db: 0,
                    id: u32::try_from(self.statements.len() - 1).unwrap(),
                    params: 0,
                    tail_offset: None,
                }])
            }
            Request::Exec { stmt, params, .. } => self.exec(&text(stmt)?, params),
            Request::ExecSql { sql, params, .. } => self.exec(sql, params),
            Request::Query { stmt, params, .. } => self.query(&text(stmt)?, params),
            Request::QuerySql { sql, params, .. } => self.query(sql, params),
            _ => Ok(vec![Response::Empty]),
        };
        answer.map_err(|error| error.to_string())
    }

    /// The parameters go to the first statement, as on the oldest servers.
    fn exec(&self, sql: &str, params: &[Sql]) -> rusqlite::Result<Vec<Response>> {
        let (first, rest) = sql.split_once(';').unwrap_or((sql, ""));
        self.database.execute(first, bound(params))?;
        self.database.execute_batch(rest)?;
        Ok(vec![Response::Result {
            last_insert_id: 0,
            rows_affected: self.database.changes(),
        }])
    }

    fn query(&self, sql: &str, params: &[Sql]) -> rusqlite::Result<Vec<Response>> {
        let mut statement = self.database.prepare(sql)?;
        let columns = Vec::from_iter(statement.column_names().into_iter().map(str::to_owned));
        let cells = |row: &rusqlite::Row<'_>| {
            let cell = |(index, name): (usize, &String)| Ok(self.sent(name, row.get(index)?));
            columns.iter().enumerate().map(cell).collect()
        };
        let rows = statement.query_map(bound(params), cells)?;
        let rows: Vec<Row> = rows.collect::<Result<_, _>>()?;
        let parts = rows.chunks(ROWS_PER_RESPONSE).map(|rows| (rows, true));
        let part = |(rows, more): (&[Row], bool)| {
            let (columns, rows) = (columns.clone(), rows.to_vec());
            Response::Rows(RowsPart {
                columns,
                rows,
                more,
            })
        };
        Ok(parts.chain([(&[][..], false)]).map(part).collect())
    }

    /// A real server takes the type from the column's declaration.
    fn sent(&self, column: &str, value: Stored) -> Sql {
        match (column, value) {
            ("truth", Stored::Integer(number)) => Sql::Boolean(number != 0),
            ("seconds", Stored::Integer(number)) => Sql::UnixTime(number),
            ("moment", Stored::Text(text)) => Sql::Iso8601(text),
            (_, Stored::Blob(bytes)) if self.bug == Bug::ShortensBlobs => {
                bytes[1..].to_vec().into()
            }
            (_, Stored::Blob(bytes)) => bytes.into(),
            (_, Stored::Integer(number)) => number.into(),
            (_, Stored::Real(number)) => number.into(),
            (_, Stored::Text(text)) => text.into(),
            (_, Stored::Null) => Sql::Null,
        }
    }
}

fn bound(params: &[Sql]) -> impl rusqlite::Params {
    let stored = params.iter().cloned().map(|value| match value {
        Sql::Integer(number) | Sql::UnixTime(number) => Stored::Integer(number),
        Sql::Float(number) => Stored::Real(number),
        Sql::Text(text) | Sql::Iso8601(text) => Stored::Text(text),
        Sql::Blob(bytes) => Stored::Blob(bytes),
        Sql::Null => Stored::Null,
        Sql::Boolean(truth) => Stored::Integer(truth.into()),
    });
    rusqlite::params_from_iter(Vec::from_iter(stored))
}

#[derive(Clone)]
struct Cluster(Arc<Mutex<Server>>);

impl Cluster {
    fn with(bug: Bug) -> Self {
        let database = rusqlite::Connection::open_in_memory().unwrap();
        let schema = set::workload().sql().unwrap().schema().join(";");
        database.execute_batch(&schema).unwrap();
        Self(Arc::new(Mutex::new(Server {
            database,
            bug,
            statements: Vec::new(),
            requests: Vec::new(),
        })))
    }

    async fn serve(self, mut stream: DuplexStream) -> std::io::Result<()> {
        stream.read_u64().await?;
        let (mut decoder, mut chunk) = (FrameDecoder::new(), [0; 1024]);
        while let count @ 1.. = stream.read(&mut chunk).await? {
            decoder.push(&chunk[..count]);
            while let Some(frame) = decoder.next_frame().unwrap() {
                for response in self.answer(frame.request().unwrap()) {
                    let bytes = response.encode(Version::One).unwrap();
                    stream.write_all(&bytes).await?;
                }
            }
        }
        Ok(())
    }

    fn answer(&self, request: Request) -> Vec<Response> {
        let mut server = self.0.locked();
        let answer = server.answer(&request);
        server.requests.push(request);
        answer.unwrap_or_else(|message| vec![Response::Failure { code: 1, message }])
    }

    fn clients(&self) -> SqlClients {
        SqlClients::new(Arc::new(self.clone()), &sim::nodes(1), set::workload())
    }

    async fn client(&self, variety: &SqlVariety) -> Box<dyn Client> {
        let clients = self.clients().with_sql(variety).unwrap();
        clients.open(0, 0).await.unwrap()
    }

    fn count(&self, is_counted: fn(&Request) -> bool) -> usize {
        let server = self.0.locked();
        server.requests.iter().filter(|it| is_counted(it)).count()
    }

    fn number(&self, query: &str) -> i64 {
        let server = self.0.locked();
        server
            .database
            .query_row(query, [], |row| row.get(0))
            .unwrap()
    }
}

#[async_trait]
impl LeaderConnector for Cluster {
    async fn to_leader(
        &self,
        node: &Node,
        _nodes: &[Node],
        timeout: Duration,
    ) -> Result<LeaderConnection<SqlStream>, DiscoverError> {
        let (near, far) = duplex(PIPE_BYTES);
        tokio::spawn(self.clone().serve(far));
        let stream: SqlStream = Box::new(near);
        let address = format!("{}:9001", node.address);
        Ok(LeaderConnection {
            connection: Connection::handshake(stream, timeout).await.unwrap(),
            node: NodeAddress { id: 1, address },
        })
    }
}

async fn invoke(client: &mut dyn Client, f: &str, value: Value) -> Completion {
    let invocation = Invocation {
        f,
        value: &value,
        process: 0,
        deadline: Duration::from_secs(60),
    };
    client.invoke(invocation).await
}

#[tokio::test]
async fn every_style_gives_the_results_of_plain_statements() {
    for styles in ["", "prepared", "scripts", "large-results", "all"] {
        let cluster = Cluster::with(Bug::None);
        let mut client = cluster.client(&SqlVariety::parse(styles).unwrap()).await;
        for element in 0..20 {
            let added = invoke(&mut *client, "add", json!(element)).await;
            assert_eq!(added, Completion::Ok(json!(element)), "{styles}");
        }
        let read = invoke(&mut *client, "read", Value::Null).await;
        assert_eq!(read, Completion::Ok((0..20).collect()), "{styles}");
    }
}

#[tokio::test]
async fn a_statement_is_prepared_once_and_its_loss_is_an_impossible_answer() {
    let prepared = SqlVariety::parse("prepared").unwrap();
    let cluster = Cluster::with(Bug::None);
    let mut client = cluster.client(&prepared).await;
    for element in 0..3 {
        invoke(&mut *client, "add", json!(element)).await;
    }
    let is_add = |request: &Request| matches!(request, Request::Prepare { sql, .. } if sql.contains("elements"));
    assert_eq!(cluster.count(is_add), 1);
    assert_eq!(cluster.number("SELECT count(*) FROM elements"), 3);

    let mut client = Cluster::with(Bug::ForgetsStatements)
        .client(&prepared)
        .await;
    let added = invoke(&mut *client, "add", json!(0)).await;
    assert!(matches!(added, Completion::Fail(error) if error.kind == "sql-misuse"));
}

#[tokio::test]
async fn extras_leave_the_operation_as_it_is_and_notice_a_wrong_result() {
    for (extra, compares) in [
        (Extra::AllTypes, true),
        (Extra::Interrupt, true),
        (Extra::HangUp, false),
        (Extra::Vacuum, false),
    ] {
        for bug in [Bug::None, Bug::ShortensBlobs] {
            let cluster = Cluster::with(bug);
            let mut client = cluster.client(&SqlVariety::with_extra(extra)).await;
            let added = invoke(&mut *client, "add", json!(7)).await;
            let stored = cluster.number("SELECT count(*) FROM elements");
            match added {
                Completion::Fail(error) if compares && bug != Bug::None => {
                    assert_eq!((error.kind.as_str(), stored), ("sql-wrong-result", 0));
                }
                added => {
                    assert!(!compares || bug == Bug::None, "{extra:?} noticed nothing");
                    assert_eq!((added, stored), (Completion::Ok(json!(7)), 1), "{extra:?}");
                }
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_held_add_stays_uncommitted_for_seconds() {
    let cluster = Cluster::with(Bug::None);
    let mut client = cluster
        .client(&SqlVariety::of_send("held-add").unwrap())
        .await;
    let adding = tokio::spawn(async move { invoke(&mut *client, "add", json!(7)).await });
    tokio::time::sleep(Duration::from_secs(2)).await;
    assert!(!cluster.0.locked().database.is_autocommit());
    assert_eq!(adding.await.unwrap(), Completion::Ok(json!(7)));
    assert!(cluster.0.locked().database.is_autocommit());
}

#[tokio::test]
async fn ballast_has_the_size_and_the_commits_that_were_asked_for() {
    let cluster = Cluster::with(Bug::None);
    let ballast = Ballast::parse("1MiB/8").unwrap();
    add_ballast(&cluster.clients(), ballast).await.unwrap();
    let bytes = cluster.number("SELECT sum(length(data)) FROM harness_ballast");
    assert_eq!(bytes, 1 << 20);
    let is_insert = |request: &Request| matches!(request, Request::ExecSql { sql, .. } if sql.starts_with("INSERT"));
    assert_eq!(cluster.count(is_insert), 8);
}
