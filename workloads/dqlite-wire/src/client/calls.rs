//! One method per request type.
//!
//! A 1.11.1 follower answers LEADER, CLIENT, OPEN, PREPARE, FINALIZE, INTERRUPT, DUMP, CLUSTER, DESCRIBE
//! and WEIGHT from its own state. It rejects the others with
//! [`crate::outcome::NOT_LEADER`].

use tokio::io::{AsyncRead, AsyncWrite};

use super::connection::{Connection, dialect};
use super::deadline::Deadline;
use super::error::{ClientError, NotSentCause};
use crate::wire::request::Request;
use crate::wire::response::{DumpedFile, Response, RowsPart, Server};
use crate::wire::role::{ClusterFormat, Role};
use crate::wire::value::Value;

/// The VFS name sent with OPEN; servers ignore it.
const VFS_NAME: &str = "volatile";

/// The node in a response to LEADER.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct NodeAddress {
    /// Its id.
    pub id: u64,
    /// Its address.
    pub address: String,
}

/// A prepared statement, on the connection that prepared it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Statement {
    /// Its database.
    pub db: u32,
    /// Its id.
    pub id: u32,
    /// How many parameters it has.
    pub params: u64,
}

/// The result of a statement that returns no rows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct ExecResult {
    /// `last_insert_rowid()` of the connection, even if this statement inserted nothing.
    pub last_insert_id: u64,
    /// `changes()` of the connection, even if this statement does not update that counter.
    pub rows_affected: u64,
}

/// All rows of a query.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct ResultSet {
    /// Names of the columns.
    pub columns: Vec<String>,
    /// The rows, each with as many values as there are columns.
    pub rows: Vec<Vec<Value>>,
}

/// A node's settings for role assignment.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct NodeMetadata {
    /// Identifies a group of nodes that may fail together.
    pub failure_domain: u64,
    /// Nodes with a lower weight are preferred for promotion.
    pub weight: u64,
}

/// The name of one kind of response, and a closure that extracts it and returns any other as `Err`.
macro_rules! only {
    ($name:literal, $pattern:pat => $taken:expr) => {
        ($name, |response| match response {
            $pattern => Ok($taken),
            other => Err(other),
        })
    };
}

impl<S: AsyncRead + AsyncWrite + Unpin> Connection<S> {
    /// The leader according to this node. Non-voters return `None`.
    pub async fn leader(
        &mut self,
        deadline: impl Into<Deadline>,
    ) -> Result<Option<NodeAddress>, ClientError> {
        let wanted = only!("server response", Response::Server { id, address } => NodeAddress { id, address });
        let node = self.call(&Request::Leader, deadline, wanted).await?;
        Ok(Some(node).filter(|node| node.id != 0 && !node.address.is_empty()))
    }

    /// Registers the client and returns the server's heartbeat interval, in milliseconds.
    pub async fn register_client(
        &mut self,
        id: u64,
        deadline: impl Into<Deadline>,
    ) -> Result<u64, ClientError> {
        let wanted = only!("welcome response", Response::Welcome { heartbeat_ms } => heartbeat_ms);
        self.call(&Request::Client { id }, deadline, wanted).await
    }

    /// Opens a database, creating it if needed. A connection has at most one. Followers accept OPEN
    /// but reject statements.
    pub async fn open(
        &mut self,
        name: &str,
        deadline: impl Into<Deadline>,
    ) -> Result<(), ClientError> {
        let request = Request::Open {
            name: name.to_owned(),
            flags: 0,
            vfs: VFS_NAME.to_owned(),
        };
        let wanted = only!("db response", Response::Db { id } => id);
        let id = self.call(&request, deadline, wanted).await?;
        self.database = Some(id);
        Ok(())
    }

    fn opened(&self) -> Result<u32, ClientError> {
        self.database
            .ok_or(ClientError::NotSent(NotSentCause::NoDatabase))
    }

    /// Compiles the first statement of a text; what follows it is ignored by 1.11 and rejected by
    /// 1.18.
    pub async fn prepare(
        &mut self,
        sql: &str,
        deadline: impl Into<Deadline>,
    ) -> Result<Statement, ClientError> {
        let db = u64::from(self.opened()?);
        let request = Request::Prepare {
            db,
            sql: sql.to_owned(),
            with_tail: false,
        };
        let wanted = only!("stmt response", Response::Stmt { db, id, params, .. } => Statement { db, id, params });
        self.call(&request, deadline, wanted).await
    }

    /// Runs a prepared statement that yields no rows.
    pub async fn exec(
        &mut self,
        statement: Statement,
        params: &[Value],
        deadline: impl Into<Deadline>,
    ) -> Result<ExecResult, ClientError> {
        let Statement { db, id: stmt, .. } = statement;
        let request = Request::Exec {
            db,
            stmt,
            params: params.to_vec(),
        };
        self.call_exec(&request, deadline.into()).await
    }

    /// Runs a prepared statement and collects its rows.
    pub async fn query(
        &mut self,
        statement: Statement,
        params: &[Value],
        deadline: impl Into<Deadline>,
    ) -> Result<ResultSet, ClientError> {
        let Statement { db, id: stmt, .. } = statement;
        let request = Request::Query {
            db,
            stmt,
            params: params.to_vec(),
        };
        self.call_query(&request, deadline.into()).await
    }

    /// Drops a prepared statement.
    pub async fn finalize(
        &mut self,
        statement: Statement,
        deadline: impl Into<Deadline>,
    ) -> Result<(), ClientError> {
        let Statement { db, id: stmt, .. } = statement;
        self.call_empty(&Request::Finalize { db, stmt }, deadline)
            .await
    }

    /// Runs the statements of a text, one after the other; the parameters go to the first. None may
    /// yield rows: on 1.11.1 `INSERT ... RETURNING` sent this way is rejected with code 100, and the
    /// next write on that database trips an assertion (`wal->n_tx == 0`): the node aborts. An error
    /// says nothing about the statements before the one that failed
    /// ([`Sent::Script`](crate::outcome::Sent::Script)).
    pub async fn exec_sql(
        &mut self,
        sql: &str,
        params: &[Value],
        deadline: impl Into<Deadline>,
    ) -> Result<ExecResult, ClientError> {
        let db = u64::from(self.opened()?);
        let request = Request::ExecSql {
            db,
            sql: sql.to_owned(),
            params: params.to_vec(),
        };
        self.call_exec(&request, deadline.into()).await
    }

    /// Runs a single statement and collects its rows. Never send a write (`INSERT ... RETURNING`) this
    /// way: 1.11 runs it without passing it to raft.
    pub async fn query_sql(
        &mut self,
        sql: &str,
        params: &[Value],
        deadline: impl Into<Deadline>,
    ) -> Result<ResultSet, ClientError> {
        let db = u64::from(self.opened()?);
        let request = Request::QuerySql {
            db,
            sql: sql.to_owned(),
            params: params.to_vec(),
        };
        self.call_query(&request, deadline.into()).await
    }

    /// Runs a query, and returns only the first part of its result. If more parts follow, the connection is poisoned.
    pub async fn first_rows(
        &mut self,
        sql: &str,
        deadline: impl Into<Deadline>,
    ) -> Result<RowsPart, ClientError> {
        let request = Request::QuerySql {
            db: u64::from(self.opened()?),
            sql: sql.to_owned(),
            params: Vec::new(),
        };
        match self.request(&request, deadline).await? {
            Response::Rows(part) => Ok(part),
            other => self.unexpected("rows response", &other),
        }
    }

    /// As [`Self::first_rows`], and then ends the query as go-dqlite's driver does: it sends INTERRUPT, and drops the
    /// parts that arrive before the answer to that.
    pub async fn first_rows_then_interrupt(
        &mut self,
        sql: &str,
        deadline: impl Into<Deadline>,
    ) -> Result<RowsPart, ClientError> {
        let deadline = deadline.into();
        let first = self.first_rows(sql, deadline).await?;
        let db = u64::from(self.opened()?);
        let interrupt = Request::Interrupt { db };
        self.write_request(&interrupt, deadline).await?;
        loop {
            match self.receive(dialect(&interrupt), deadline).await {
                Ok((Response::Rows(_), _)) => {}
                Ok((Response::Empty, _)) => break,
                Ok((other, _)) => return self.unexpected("rows or empty response", &other),
                Err(error) => {
                    self.poison("the answer to an interrupt is still to come");
                    return Err(error);
                }
            }
        }
        self.mark_usable();
        Ok(first)
    }

    /// Sends INTERRUPT. Every call reads its whole response, so no query can be running at this point,
    /// and the server just responds with EMPTY.
    pub async fn interrupt(&mut self, deadline: impl Into<Deadline>) -> Result<(), ClientError> {
        let db = u64::from(self.database.unwrap_or(0));
        self.call_empty(&Request::Interrupt { db }, deadline).await
    }

    /// Adds a server, as a spare. The leader answers when the change is committed.
    pub async fn add(
        &mut self,
        id: u64,
        address: &str,
        deadline: impl Into<Deadline>,
    ) -> Result<(), ClientError> {
        let request = Request::Add {
            id,
            address: address.to_owned(),
        };
        self.call_empty(&request, deadline).await
    }

    /// Gives a server a role. A spare that becomes a voter catches up first, which takes a while.
    pub async fn assign(
        &mut self,
        id: u64,
        role: Role,
        deadline: impl Into<Deadline>,
    ) -> Result<(), ClientError> {
        let request = Request::Assign {
            id,
            role: Some(role),
        };
        self.call_empty(&request, deadline).await
    }

    /// Removes a server.
    pub async fn remove(
        &mut self,
        id: u64,
        deadline: impl Into<Deadline>,
    ) -> Result<(), ClientError> {
        self.call_empty(&Request::Remove { id }, deadline).await
    }

    /// Hands leadership to another voter; 0 lets the leader choose.
    pub async fn transfer(
        &mut self,
        id: u64,
        deadline: impl Into<Deadline>,
    ) -> Result<(), ClientError> {
        self.call_empty(&Request::Transfer { id }, deadline).await
    }

    /// Sets the weight that this node reports in [`Connection::describe`].
    pub async fn weight(
        &mut self,
        weight: u64,
        deadline: impl Into<Deadline>,
    ) -> Result<(), ClientError> {
        self.call_empty(&Request::Weight { weight }, deadline).await
    }

    /// The files of a database as this node has them: the database and its write-ahead log.
    pub async fn dump(
        &mut self,
        name: &str,
        deadline: impl Into<Deadline>,
    ) -> Result<Vec<DumpedFile>, ClientError> {
        let request = Request::Dump {
            name: name.to_owned(),
        };
        let wanted = only!("files response", Response::Files(files) => files);
        self.call(&request, deadline, wanted).await
    }

    /// The configuration of the cluster as this node has it, committed or not, with roles.
    pub async fn cluster(
        &mut self,
        deadline: impl Into<Deadline>,
    ) -> Result<Vec<Server>, ClientError> {
        let request = Request::Cluster {
            format: ClusterFormat::WithRoles,
        };
        let wanted = only!("servers response", Response::Servers(servers) => servers);
        self.call(&request, deadline, wanted).await
    }

    /// This node's failure domain and weight.
    pub async fn describe(
        &mut self,
        deadline: impl Into<Deadline>,
    ) -> Result<NodeMetadata, ClientError> {
        let wanted = only!(
            "metadata response",
            Response::Metadata { failure_domain, weight } => NodeMetadata { failure_domain, weight }
        );
        self.call(&Request::Describe, deadline, wanted).await
    }

    async fn call_empty(
        &mut self,
        request: &Request,
        deadline: impl Into<Deadline>,
    ) -> Result<(), ClientError> {
        let wanted = only!("empty response", Response::Empty => ());
        self.call(request, deadline, wanted).await
    }

    async fn call_exec(
        &mut self,
        request: &Request,
        deadline: Deadline,
    ) -> Result<ExecResult, ClientError> {
        let wanted = only!(
            "result response",
            Response::Result { last_insert_id, rows_affected } =>
                ExecResult { last_insert_id, rows_affected }
        );
        self.call(request, deadline, wanted).await
    }

    /// Sends a query and reads its parts until the last, within the limits.
    async fn call_query(
        &mut self,
        request: &Request,
        deadline: Deadline,
    ) -> Result<ResultSet, ClientError> {
        self.send(request, deadline).await?;
        let limits = self.limits();
        let mut result = ResultSet::default();
        let mut total_bytes = 0;
        loop {
            let (response, bytes) = self.receive(dialect(request), deadline).await?;
            let part = match response {
                Response::Rows(part) => part,
                other => return self.unexpected("rows response", &other),
            };
            total_bytes += bytes;
            if total_bytes > limits.max_result_bytes {
                return self.too_large(limits.max_result_bytes, "bytes");
            }
            if result.rows.len() + part.rows.len() > limits.max_rows {
                return self.too_large(limits.max_rows as u64, "rows");
            }
            // The last part may name no columns where earlier ones did.
            if result.columns.is_empty() {
                result.columns = part.columns;
            }
            result.rows.extend(part.rows);
            if !part.more {
                self.mark_usable();
                return Ok(result);
            }
        }
    }
}
