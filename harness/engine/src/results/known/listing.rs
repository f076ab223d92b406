//! The field `listed` under `needs`: how one source lists a witness's member when the witness ends.

use harness_core::{
    membership::roster::host,
    view::{Member, Role, View},
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::symptom::WitnessedSymptom;

/// How the nodes list the member in one source, at the end of the witness.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(title = "Listing")]
pub(super) enum Listing {
    /// No node lists it.
    Nowhere,
    /// Exactly one node lists it.
    Once,
    /// Each node lists it as a voter.
    Voter,
    /// Each node lists it as a stand-by.
    StandBy,
    /// Each node lists it as a spare.
    Spare,
}

impl Listing {
    /// `source` is the name or the label of a source. If no node could read it, nothing holds.
    pub fn holds(self, symptom: WitnessedSymptom<'_>, source: &str) -> bool {
        let Some(node) = symptom.member().and_then(|name| symptom.node(name)) else {
            return false;
        };
        let is_it = |member: &&Member| {
            member.name.as_ref() == Some(&node.name)
                || member.address.as_deref().map(host) == Some(host(&node.address))
        };
        let lists = last_lists(symptom, source);
        let listed: Vec<&Member> = lists
            .iter()
            .filter_map(|list| list.iter().find(is_it))
            .collect();
        let has_everywhere = |role| {
            listed.len() == lists.len() && listed.iter().all(|member| member.role == Some(role))
        };
        !lists.is_empty()
            && match self {
                Self::Nowhere => listed.is_empty(),
                Self::Once => listed.len() == 1,
                Self::Voter => has_everywhere(Role::Voter),
                Self::StandBy => has_everywhere(Role::StandBy),
                Self::Spare => has_everywhere(Role::Spare),
            }
    }
}

/// The members on each node, in the last sample during the witness that could read the source.
fn last_lists<'a>(symptom: WitnessedSymptom<'a>, source: &str) -> Vec<&'a [Member]> {
    let is_of_source =
        |view: &&View| view.source.as_str() == source || view.label.as_deref() == Some(source);
    let views = symptom.run.views.iter().filter(is_of_source);
    let views = views.filter(|view| view.members().is_some());
    let during = symptom.span(0);
    let last = views.clone().rfind(|view| during.contains(&view.end_ns));
    views
        .filter(|view| last.is_some_and(|last| last.sample == view.sample))
        .filter_map(View::members)
        .collect()
}
