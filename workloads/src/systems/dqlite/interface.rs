//! What the checks of dqlite can use. `systems/dqlite/checks` has those files.

use std::sync::Arc;

use harness_lab::{Node, image::Suite};

use super::{Dqlite, paths, session::OverTcp};
use crate::check::interface::{Interface, SqlRoute};

impl Interface for Dqlite {
    fn features(&self) -> Vec<(&'static str, bool)> {
        let has_go_tests = self.options.app.is_some() && self.suite == Some(Suite::Forky);
        vec![("go-tests", has_go_tests)]
    }

    fn values(&self, node: &Node) -> Vec<(&'static str, String)> {
        vec![("address", paths::db_address(node))]
    }

    fn sql_route(&self) -> SqlRoute {
        SqlRoute::OwnDatabase(Arc::new(OverTcp(paths::db_address)))
    }
}
