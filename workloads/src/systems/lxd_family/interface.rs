//! What the checks of LXD and Incus can use.

use std::time::Duration;

use async_trait::async_trait;
use harness_lab::Node;

use super::{Cluster, Flavor};
use crate::{
    check::interface::{Asked, HttpCall, Interface, SqlRoute},
    systems::rest_daemon::Product as _,
};

#[async_trait]
impl<F: Flavor> Interface for Cluster<F> {
    fn values(&self, node: &Node) -> Vec<(&'static str, String)> {
        vec![
            ("address", self.address(node)),
            ("state", self.options.state_folder().display().to_string()),
            ("client", self.options.client.clone()),
        ]
    }

    async fn http(&self, call: &HttpCall<'_>) -> Option<Asked> {
        self.ask_http(call).await
    }

    fn sql_route(&self) -> SqlRoute {
        SqlRoute::Product
    }

    async fn query(&self, node: &Node, statement: &str, limit: Duration) -> Asked {
        self.ask_sql(node, statement, limit).await
    }
}
