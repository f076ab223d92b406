//! What runs of lanes vary in a product that stores its data itself.
//!
//! A product that embeds a known store is searched for errors of its own code, which is about its members. Its lanes stay
//! plain, unless the user names a workload or a delay.

use harness_nemesis::faults::delay;

use super::{
    Vocabulary,
    kinds::{KILL, LOSE_WRITES, acts_at_entries, acts_on_thread, fault_of, is_write_error},
};
use crate::{failure::Failure, request::RunRequest, run::PreparedRun};

/// A cluster of one commits without a round trip, and in a cluster of three each member matters.
const SMALL_CLUSTERS: [usize; 2] = [1, 3];

#[derive(Clone, Default)]
pub struct DataSearch {
    pub is_wanted: bool,
    /// The kinds of faults that go to functions which the load enters.
    pub at_functions: Vec<String>,
    /// The further kinds that the product promises to survive on one member.
    pub on_one_member: Vec<String>,
}

impl DataSearch {
    /// `request` is that of the plain setting. Fails if the system says that it survives a fault which does not exist.
    pub(super) fn of(vocabulary: &Vocabulary, request: &RunRequest) -> Result<Self, Failure> {
        let refusal = |problem: &str| Failure::usage(format!("system: survives: {problem}"));
        let of_settings = vocabulary.variations.iter().map(|it| &it.offer);
        for offer in of_settings.chain([&vocabulary.offer]) {
            if let Some(kind) = offer
                .search_scope
                .survives
                .keys()
                .find(|it| fault_of(it).is_none())
            {
                return Err(refusal(&format!(
                    "there is no fault {kind:?}; harness faults lists them"
                )));
            }
        }
        let given = &vocabulary.given_faults.kinds;
        let stores_data = !vocabulary.has_sql && vocabulary.join_failures.is_empty();
        let is_asked_for =
            vocabulary.given_load.workload.is_some() || given.iter().any(|it| acts_on_thread(it));
        if vocabulary.workloads.is_empty()
            || vocabulary.offer.has_holdings
            || !(stores_data || is_asked_for)
        {
            return Ok(Self::default());
        }

        let (scope, usual) = (&vocabulary.offer.search_scope, vocabulary.faults_of_plays());
        let mut search = Self {
            is_wanted: true,
            at_functions: given.clone(),
            on_one_member: Vec::new(),
        };
        if given.is_empty() {
            search.at_functions = [KILL, LOSE_WRITES, delay::FAULT.name]
                .map(str::to_owned)
                .into();
            search.at_functions.retain(|kind| scope.permits(kind));
            for (kind, survives) in &scope.survives {
                if *survives && !usual.contains(kind) && !acts_on_thread(kind) {
                    let run =
                        PreparedRun::new(&request.clone().with("nemesis", format!("{kind}:one")));
                    run.map_err(|failure| refusal(&failure.message))?;
                    search.on_one_member.push(kind.clone());
                }
            }
        }
        search
            .at_functions
            .retain(|kind| acts_on_thread(kind) || (usual.contains(kind) && acts_at_entries(kind)));
        search.at_functions.retain(|kind| {
            !is_write_error(kind) && vocabulary.given_faults.can_aim_at_functions(kind)
        });
        Ok(search)
    }
}

impl Vocabulary {
    /// The sizes below that of the lab which a run of lanes may have.
    pub fn small_clusters(&self) -> Vec<usize> {
        // The user's targets may name any node of the lab.
        if !self.can_add_nodes || !self.given_faults.with_target.is_empty() {
            return Vec::new();
        }
        let has_formed = |size| self.settings.iter().any(|setting| setting.initial <= size);
        let mut sizes = Vec::from(SMALL_CLUSTERS);
        sizes.retain(|&size| {
            (self.offer.search_scope.fewest_members..self.all_nodes.len()).contains(&size)
                && self.offer.check_nodes(size).is_ok()
                && (size > 1 || has_formed(size))
        });
        sizes
    }
}
