//! The names of the members. With `--member-domain`, the product's name for the node `n1` is `n1.DOMAIN`.
//!
//! The domain is added to every name that the harness sends, and removed from every name that it reads. So histories
//! and views have the names of nodes, as in any other run.

use std::str::FromStr;

use serde::{Deserialize, Serialize};

use super::options::MicroclusterOptions;

/// A whole name has at most 253 characters, of which a node's name can take 63 and the dot one.
const MAX_DOMAIN_CHARS: usize = 189;
const MAX_LABEL_CHARS: usize = 63;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Domain(String);

impl FromStr for Domain {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if text.len() <= MAX_DOMAIN_CHARS && text.split('.').all(is_label) {
            return Ok(Self(text.to_owned()));
        }
        Err(format!(
            "{text:?} is no domain of at most {MAX_DOMAIN_CHARS} characters; write one such as cluster.test"
        ))
    }
}

fn is_label(label: &str) -> bool {
    let is_allowed = |letter: char| letter.is_ascii_alphanumeric() || letter == '-';
    (1..=MAX_LABEL_CHARS).contains(&label.len())
        && label.chars().all(is_allowed)
        && !label.starts_with('-')
        && !label.ends_with('-')
}

impl MicroclusterOptions {
    /// What the product calls the node of this name.
    pub fn member_name(&self, node_name: &str) -> String {
        match &self.domain {
            Some(Domain(domain)) => format!("{node_name}.{domain}"),
            None => node_name.to_owned(),
        }
    }

    /// The node that the product means. A name that has lost its domain means none, and must not pass for a node's.
    pub fn node_name(&self, member_name: &str) -> String {
        let Some(Domain(domain)) = &self.domain else {
            return member_name.to_owned();
        };
        match member_name.strip_suffix(&format!(".{domain}")) {
            Some(node_name) => node_name.to_owned(),
            None => format!("{member_name} (not in {domain})"),
        }
    }
}

#[cfg(test)]
mod tests {
    use harness_config::options::Values;

    use super::*;
    use crate::systems::microcluster::DESCRIPTOR;

    #[test]
    fn a_name_means_a_node_only_with_its_domain() {
        let mut values = Values::default();
        values.set("member-domain", "cluster.test");
        let stored = DESCRIPTOR.with_options(&mut values).unwrap().stored;
        let options = MicroclusterOptions::deserialize(&stored["microcluster"]).unwrap();
        assert_eq!(options.member_name("n1"), "n1.cluster.test");
        assert_eq!(options.node_name("n1.cluster.test"), "n1");
        assert_eq!(options.node_name("n1"), "n1 (not in cluster.test)");
    }
}
