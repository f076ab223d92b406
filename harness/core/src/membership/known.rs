//! Known behaviour of a system, which checkers print beside a witness. Only `list_anomaly` can change a verdict.
//!
//! The system's descriptor supplies it, and the run stores it in `meta.json`.

use serde::{Deserialize, Serialize};

use super::ChangeKind;
pub use crate::facts::old_sentences::without_crash_ids;

/// What is known about how a system's membership fails.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct KnownBehaviour {
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub crashes: Vec<KnownCrash>,
    /// Set if lists show changes that are not committed, which is then allowed. It explains why.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub list_anomaly: Option<String>,
}

/// On how many live nodes a source lists a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Listing {
    All,
    Part,
    Absent,
    /// Matches `All` and `Part`; only in a [`KnownCrash`].
    Any,
}

/// A step of a join or remove at which a crash leaves the member in only some sources.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KnownCrash {
    /// Stable key in `meta.json`. Reports show `dies` instead.
    pub id: String,
    pub change: ChangeKind,
    /// In database, truststore and raft.
    pub leaves: [Listing; 3],
    /// Whether the member's row is pending; `None` if it can be either.
    pub pending: Option<bool>,
    /// Which node dies, a comma, and when: `the joiner, after util.WriteCert`.
    pub dies: String,
}

impl KnownCrash {
    pub fn new(
        id: &str,
        change: ChangeKind,
        leaves: [Listing; 3],
        pending: Option<bool>,
        dies: &str,
    ) -> Self {
        Self {
            id: id.to_owned(),
            change,
            leaves,
            pending,
            dies: dies.to_owned(),
        }
    }
}

impl KnownBehaviour {
    /// A sentence that names the crashes known to leave a member as it was `found`, if there are any.
    pub fn explain_leftovers(
        &self,
        change: Option<ChangeKind>,
        found: [Listing; 3],
        pending: bool,
    ) -> Option<String> {
        let fits = |crash: &&KnownCrash| {
            change.is_none_or(|change| change == crash.change)
                && crash.pending.is_none_or(|wanted| wanted == pending)
                && crash.leaves.iter().zip(found).all(|(left, found)| {
                    *left == found || (*left == Listing::Any && found != Listing::Absent)
                })
        };
        describe_crashes(
            self.crashes
                .iter()
                .filter(fits)
                .map(|crash| crash.dies.as_str()),
        )
    }
}

/// Joins the `dies` texts of crashes into one sentence that names each node once.
pub(crate) fn describe_crashes<'a>(crashes: impl Iterator<Item = &'a str>) -> Option<String> {
    let mut by_node: Vec<(&str, Vec<&str>)> = Vec::new();
    for dies in crashes {
        let (node, when) = dies.split_once(", ").unwrap_or((dies, ""));
        match by_node.iter_mut().find(|(known, _)| *known == node) {
            Some((_, steps)) => steps.push(when),
            None => by_node.push((node, vec![when])),
        }
    }
    let causes: Vec<String> = by_node
        .iter()
        .map(|(node, steps)| {
            let cause = format!("{node} dies {}", steps.join(", or "));
            cause.trim_end().to_owned()
        })
        .collect();
    (!causes.is_empty()).then(|| format!("This state is left when {}.", causes.join("; or when ")))
}

#[cfg(test)]
mod tests {
    use super::{
        ChangeKind::{Join, Remove},
        Listing::{Absent, All, Any, Part},
        *,
    };

    #[test]
    fn a_crash_explains_only_what_it_leaves() {
        let known = KnownBehaviour {
            crashes: vec![KnownCrash::new(
                "X2",
                Remove,
                [Absent, Any, Absent],
                Some(false),
                "the leader, after the delete",
            )],
            list_anomaly: None,
        };
        for (change, found, pending, explained) in [
            (Some(Remove), [Absent, Part, Absent], false, true),
            (None, [Absent, All, Absent], false, true),
            (Some(Join), [Absent, Part, Absent], false, false),
            (Some(Remove), [Absent, Part, Absent], true, false),
            (Some(Remove), [Absent, Part, All], false, false),
            (Some(Remove), [Absent; 3], false, false),
        ] {
            let text = known.explain_leftovers(change, found, pending);
            let expected = explained.then_some(true);
            assert_eq!(
                text.map(|text| text.ends_with("when the leader dies after the delete.")),
                expected,
                "{change:?} {found:?}"
            );
        }
    }
}
