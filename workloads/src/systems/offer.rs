//! What a configured system offers, as one value that needs no nodes.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use harness_capabilities::Capabilities;
use harness_checkers::service::ServiceBounds;
use harness_config::yaml::YamlError;
use harness_core::meta::record::requests::RequestRules;
use harness_lab::doctor::SystemNeeds;

use super::{Configured, GoNeeds, OptionValues, System, SystemTiming};
use crate::{
    procedures::{self, wrong},
    promise::Promise,
};

/// The words of `needs` that every system knows, each with what a system lacks without it.
pub const FEATURES: [(&str, &str); 6] = [
    ("join", "members that join and leave"),
    ("leader", "a leader that it names"),
    ("transfer", "a transfer of the leadership"),
    ("raft", "requests to raft itself"),
    ("sources", "sources of membership"),
    ("holdings", "instances"),
];

/// What a system says about the runs that a search may draw for it.
#[derive(Clone, Default)]
pub struct SearchScope {
    /// Its procedures that can run beside a data workload, each with the workloads that it does not go with.
    pub procedures: BTreeMap<&'static str, &'static [String]>,
    /// By the kind of a fault, whether the product promises to survive it.
    pub survives: BTreeMap<String, bool>,
    /// The size of the smallest cluster that it forms.
    pub fewest_members: usize,
}

impl SearchScope {
    pub fn permits(&self, kind: &str) -> bool {
        self.survives.get(kind.split('/').next().unwrap_or(kind)) != Some(&false)
    }

    pub fn procedures_beside(&self, workload: &str) -> Vec<&'static str> {
        let fitting = self
            .procedures
            .iter()
            .filter(|(_, others)| others.iter().all(|other| other != workload));
        fitting.map(|(name, _)| *name).collect()
    }
}

#[derive(Clone)]
pub struct SystemOffer {
    /// The system without nodes.
    system: Arc<dyn System>,
    pub capabilities: Capabilities,
    pub timing: Option<SystemTiming>,
    pub request_rules: RequestRules,
    pub service_bounds: ServiceBounds,
    pub longest_timeout: Option<Duration>,
    pub short_log: OptionValues,
    /// What it needs of a machine.
    pub needs: Option<SystemNeeds>,
    pub go_needs: Option<GoNeeds>,
    pub has_clients: bool,
    pub has_slow_writes: bool,
    pub promise: Promise,
    pub search_scope: SearchScope,
    pub fewest_nodes: usize,
    pub has_holdings: bool,
    /// Whether a cluster can be saved and restored.
    pub can_restore: bool,
    /// Whether that is faster than forming a new one.
    pub gains_by_restoring: bool,
    pub wrong_requests: Vec<wrong::Offer>,
    /// Each procedure of this process that the system lacks, with the reason.
    pub lacking_procedures: BTreeMap<&'static str, String>,
    /// Each word of `needs`, with whether it holds.
    pub features: BTreeMap<&'static str, bool>,
}

impl Configured {
    #[doc(hidden)]
    pub fn offer(&self) -> SystemOffer {
        let shared = self.on(&[]);
        let system = &*shared;
        let mut promise = system.promise();
        if system.has_fresh_reads() {
            promise.fresh_reads.get_or_insert(true);
        }
        let copies = system.save_restore();
        let lacking = |known: &'static procedures::ProcedureDescriptor| {
            Some((known.name, known.obstacle(system)?))
        };
        SystemOffer {
            system: Arc::clone(&shared),
            capabilities: system.capabilities(),
            timing: system.timing(),
            request_rules: system.request_rules(),
            service_bounds: system.service_bounds(),
            longest_timeout: system.longest_timeout(),
            short_log: system.short_log(),
            needs: system.needs(),
            go_needs: system.go_needs(),
            has_clients: system.has_clients(),
            has_slow_writes: system.has_slow_writes(),
            promise,
            search_scope: system.search_scope(),
            fewest_nodes: system.fewest_nodes(),
            has_holdings: system.holdings().is_some(),
            can_restore: copies.is_some(),
            gains_by_restoring: copies.is_some_and(|copies| copies.saves_time()),
            wrong_requests: wrong::offered(system),
            lacking_procedures: procedures::all().filter_map(lacking).collect(),
            features: features(system),
        }
    }
}

impl SystemOffer {
    pub fn has(&self, feature: &str) -> bool {
        self.features.get(feature) == Some(&true)
    }

    /// Refuses a cluster of a size that the system's processes do not fit.
    pub fn check_nodes(&self, count: usize) -> Result<(), YamlError> {
        self.system.check_nodes(count)
    }

    /// The most voters that a cluster can have. It is `usize::MAX` if every member votes.
    pub fn max_voters(&self) -> usize {
        let limit = self.timing.and_then(|timing| timing.max_voters);
        limit.unwrap_or(usize::MAX)
    }

    /// Whether a member can be asked to remove itself.
    pub fn can_leave(&self) -> bool {
        let membership = self.capabilities.membership.as_ref();
        membership.is_some_and(|membership| membership.can_leave())
    }
}

pub fn features(system: &dyn System) -> BTreeMap<&'static str, bool> {
    let capabilities = system.capabilities();
    let membership = capabilities.membership.as_ref();
    let common = [
        ("join", membership.is_some()),
        ("leader", capabilities.leader.is_some()),
        ("transfer", capabilities.transfer.is_some()),
        ("raft", membership.is_some_and(|it| it.exposes_raft())),
        ("sources", capabilities.sources.is_some()),
        ("holdings", system.holdings().is_some()),
    ];
    let own = system.interface().map(|interface| interface.features());
    common.into_iter().chain(own.unwrap_or_default()).collect()
}

/// The first of these words of `needs` that does not hold for the system.
pub fn lacking<'a>(system: &dyn System, needs: &'a [String]) -> Option<&'a str> {
    let mut words = needs.iter().map(String::as_str);
    words.find(|word| features(system).get(word) != Some(&true))
}
