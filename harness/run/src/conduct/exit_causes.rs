//! Records why each process failed, so that crashes with different causes get different signatures.
//!
//! The cause of an exit with an error code is the last error in its log. That of a fatal signal is the place in its core
//! dump. An exit without either has no cause.

use std::collections::BTreeMap;

use harness_core::{
    log::{error_template, last_error},
    membership::procedure,
    meta::{NodeMeta, ProcessExit, observed::exit_key},
    verdict::LogText,
};

use super::ActiveRun;
use crate::{
    files,
    map::Mapped,
    node_files::{CrashPlace, NodeFiles},
    store::plain_name,
};

/// Each exit costs a search of its node's logs, and a result has far fewer witnesses than this.
const SEARCHED_EXITS_PER_NODE: usize = 32;

impl ActiveRun<'_> {
    /// Must come after the logs were collected, and before the nodes' alterations are undone.
    pub(super) async fn record_exit_causes(&mut self) {
        let places = self.keep_crashes().await;
        let mut causes = BTreeMap::new();
        for node in &self.meta.nodes {
            causes.extend(self.last_errors(node));
            for exit in node.exits.iter().filter(|exit| exit.core) {
                let place = places.iter().find(|place| place.is_of(node, exit));
                causes.extend(place.map(|place| (exit_key(exit), place.words.clone())));
            }
        }
        if !causes.is_empty() {
            self.record_measurement(|measured| measured.exit_causes = causes);
        }
    }

    /// Fetches the files of the crashes that cannot wait for the verdict: those with a core, and those of a release or an
    /// image, which the end of the run unmounts.
    async fn keep_crashes(&self) -> Vec<CrashPlace> {
        let program = self.setup.system.capabilities().program;
        let is_mounted = program.is_some_and(|program| program.is_in_image())
            || !procedure::planned_changes(&self.meta).is_empty();
        let mut nodes = self.meta.nodes.iter();
        if !is_mounted && nodes.all(|node| node.core_dumps.is_empty()) {
            return Vec::new();
        }
        let files = NodeFiles::new(&self.setup.nodes, &self.setup.system);
        files.keep_crashes(&self.setup.folder, &self.meta).await
    }

    /// The template of the last error of each process that exited by itself with an error code, by its exit's key.
    fn last_errors(&self, node: &NodeMeta) -> Vec<(String, String)> {
        let has_failed =
            |exit: &&ProcessExit| !exit.expected && exit.code.is_some_and(|it| it != 0);
        let failed = node.exits.iter().filter(has_failed);
        let folder = self.setup.folder.path("logs").join(plain_name(&node.name));
        let opened = files::paths_in(&folder).into_iter().filter_map(|path| {
            let name = path.file_name()?.to_string_lossy().into_owned();
            Some((name, Mapped::open(&path).ok()?))
        });
        let opened = Vec::from_iter(opened);
        let logs = Vec::from_iter(opened.iter().map(|(path, bytes)| LogText {
            node: &node.name,
            path,
            bytes,
        }));
        let templates = failed.take(SEARCHED_EXITS_PER_NODE).filter_map(|exit| {
            let error = last_error(&self.meta, &logs, node, exit)?;
            Some((exit_key(exit), error_template(&error, &self.meta.nodes)?))
        });
        templates.collect()
    }
}
