//! The backtraces of crashes. A model holds them as those excerpts of a node that are not from its logs.

use harness_core::log::LINE_CHARS;

use super::{
    Model,
    log::{Excerpt, ExcerptLine},
    node::NodeRow,
};
use crate::{number, text};

const LINE_LIMIT: usize = 200;

impl NodeRow {
    /// `path` is relative to the run's folder.
    pub fn add_backtrace(&mut self, path: String, contents: &str) {
        let lines = contents
            .lines()
            .take(LINE_LIMIT)
            .map(|line| ExcerptLine::Text {
                at: None,
                text: if line.starts_with('\t') { "    " } else { "" }.to_owned()
                    + &text::clip(line, LINE_CHARS),
                alarm: false,
            });
        self.excerpts.push(Excerpt {
            path,
            size: number::bytes(contents.len() as u64),
            lines: lines.collect(),
            remark: None,
        });
    }
}

impl Excerpt {
    pub(crate) fn is_backtrace(&self) -> bool {
        self.path.starts_with("backtraces/")
    }
}

impl Model {
    /// The name of each node that has one, with its text.
    pub(crate) fn backtraces(&self) -> Vec<(&str, String)> {
        let traced = self.nodes.iter().filter_map(|node| {
            let excerpt = node
                .excerpts
                .iter()
                .find(|excerpt| excerpt.is_backtrace())?;
            let lines = excerpt.lines.iter().filter_map(|line| match line {
                ExcerptLine::Text { text, .. } => Some(text.as_str()),
                _ => None,
            });
            Some((node.name.as_str(), Vec::from_iter(lines).join("\n")))
        });
        traced.collect()
    }
}
