//! The option `--failure-domains`, for the systems that take such domains into account when they choose voters.

use std::collections::BTreeSet;

use harness_config::options::{OptionError, OptionSpec, Type, Values};
use harness_core::meta::record::requests::FailureDomains;
use harness_lab::Node;
use serde::{Deserialize, Serialize};

pub(super) const OPTION: OptionSpec = OptionSpec::new(
    "failure-domains",
    Type::List,
    "The failure domain of each node as a number, such as 1,1,2,3; a list that is too short is repeated [default: none]",
);

/// go-dqlite gives a node without a domain the number 0, so numbers begin at 1.
const FIRST_DOMAIN: u64 = 1;

/// The domains in the order of the nodes. It is empty if the nodes have none.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct DomainList(Vec<u64>);

impl DomainList {
    pub fn from_values(values: &Values) -> Result<Self, OptionError> {
        Self::of_option(values, OPTION.name, "domain")
    }

    /// Reads another option of the same form, whose numbers stand for `what`.
    pub fn of_option(values: &Values, option: &str, what: &str) -> Result<Self, OptionError> {
        let parse = |word: &str| {
            let number = word.trim().parse().ok();
            number.filter(|it| *it >= FIRST_DOMAIN).ok_or_else(|| {
                let remedy = format!("write numbers from {FIRST_DOMAIN} on, such as 1,1,2,3");
                OptionError::new(option, format!("{word:?} is no {what}; {remedy}"))
            })
        };
        let words = values.text(option).into_iter();
        let domains = words.flat_map(|list| list.split(',')).map(parse);
        Ok(Self(domains.collect::<Result<_, _>>()?))
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn distinct(&self) -> BTreeSet<u64> {
        self.0.iter().copied().collect()
    }

    pub fn of(&self, node: &Node) -> Option<u64> {
        self.0.iter().cycle().nth(node.ordinal).copied()
    }

    /// What a run records of them.
    pub fn recorded(&self, nodes: &[Node], rebalances: bool) -> Option<FailureDomains> {
        let each = nodes
            .iter()
            .filter_map(|node| Some((node.name.to_string(), self.of(node)?)));
        (!self.is_empty()).then(|| FailureDomains::new(each.collect(), rebalances))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::systems::sim;

    fn parse(text: &str) -> Result<DomainList, OptionError> {
        let mut values = Values::default();
        values.set(OPTION.name, text);
        DomainList::from_values(&values)
    }

    #[test]
    fn a_short_list_is_repeated() {
        let recorded = parse("1, 1,2").unwrap().recorded(&sim::nodes(5), true);
        let domains = Vec::from_iter(recorded.unwrap().by_node.into_values());
        assert_eq!(domains, [1, 1, 2, 1, 1]);
        assert_eq!(DomainList::default().recorded(&sim::nodes(5), true), None);
    }

    #[test]
    fn anything_but_numbers_from_one_is_refused_with_a_remedy() {
        for text in ["0,1", "a,b", "1,,2", "-1"] {
            let error = parse(text).unwrap_err();
            assert_eq!(error.option, OPTION.name);
            assert!(error.message.contains("such as 1,1,2,3"), "{error}");
        }
    }
}
