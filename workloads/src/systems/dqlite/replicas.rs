//! Markers and DUMP requests over dqlite's wire protocol.

use async_trait::async_trait;
use dqlite_wire::{
    Role,
    client::{ClientError, ConnectionLimits, Deadline, connect},
};

use super::{
    Dqlite, paths,
    session::{self, NodeConnector},
};
use crate::{
    replicas::{Dump, REQUEST_TIMEOUT, ReplicatedDatabase},
    sql::DATABASE,
};
use harness_lab::{patience::scaled, remedy};

fn message(error: ClientError) -> String {
    remedy::chain(&error)
}

#[async_trait]
impl ReplicatedDatabase for Dqlite {
    async fn write(&self, statements: &[String]) -> Result<Vec<String>, String> {
        let until = Deadline::after(scaled(REQUEST_TIMEOUT));
        let address = session::leader_address(&self.nodes).await;
        let node = address.and_then(|address| self.node_at(&address));
        let node = node.ok_or("there is no leader")?;
        let leader = session::to_leader(node, &self.nodes, scaled(REQUEST_TIMEOUT)).await;
        let mut connection = leader.map_err(|error| error.to_string())?.connection;
        connection.open(DATABASE, until).await.map_err(message)?;
        for statement in statements {
            let written = connection.exec_sql(statement, &[], until).await;
            written.map_err(message)?;
        }
        let servers = connection.cluster(until).await.map_err(message)?;
        Ok(servers
            .iter()
            .filter(|server| server.role != Some(Role::Spare))
            .filter_map(|server| self.node_at(&server.address))
            .map(|node| node.name.to_string())
            .collect())
    }

    async fn dump(&self, name: &str) -> Result<Dump, String> {
        let until = Deadline::after(scaled(REQUEST_TIMEOUT));
        let node = self.nodes.iter().find(|node| node.name.as_str() == name);
        let node = node.ok_or("it is not in the lab")?;
        let connector = NodeConnector::new(node, scaled(REQUEST_TIMEOUT));
        let address = paths::db_address(node);
        let connection = connect(&connector, &address, ConnectionLimits::default(), until).await;
        // No OPEN first: it would create the database.
        let mut connection = connection.map_err(message)?;
        let files = connection.dump(DATABASE, until).await.map_err(message)?;
        Ok(Dump::of(
            files.into_iter().map(|file| (file.name, file.data)),
        ))
    }
}
