//! Decides whether a situation applies to a system and a lab. Its steps show most of what a check needs.

use harness_core::{membership::FailBy, operation::ClusterChange};
use harness_workloads::{
    api,
    check::{
        Check, CheckOrigin,
        situation::{ClusterState, USUAL_MEMBERS},
    },
    internal::CheckNeeds,
    procedures::wrong::WrongRequest,
    scenario::{NodeRole, Pick, WrittenStep, written},
    sql::variety::SqlVariety,
    systems::offer::FEATURES,
    workload::set,
};

use super::situation::{SurveySituation, wrong_requests_of};
use crate::explore::vocabulary::{KILL, STOP, Variation, Vocabulary, procedure::NamedProcedure};

/// The words of `needs` that depend on the situation: a member has no vote, and no leader adjusts the roles if the system
/// has a setting for that.
pub const NON_VOTER: &str = NodeRole::NonVoter.as_str();
pub const STEADY_ROLES: &str = "steady-roles";
/// Five members, a joiner and the canary. The built-in lab grows to this size for the walks that need it.
const MAX_NODES: usize = 7;
/// The fields of a step that name nodes.
const NODE_FIELDS: [&str; 12] = [
    "via",
    "pick",
    "remove",
    "transfer",
    "assign",
    "lose",
    "rebuild",
    "recover",
    "readdress",
    "rename",
    "rotate-certificate",
    "procedure",
];

const NO_SUCH_REQUEST: &str = "the system has no such request";

/// A situation with its check and its setting.
pub struct Candidate<'a> {
    pub situation: &'a SurveySituation,
    pub check: &'a Check,
    pub setting: &'a Variation,
    vocabulary: &'a Vocabulary,
}

impl<'a> Candidate<'a> {
    /// Fails with the reason if the situation does not apply.
    pub fn applying(
        situation: &'a SurveySituation,
        vocabulary: &'a Vocabulary,
    ) -> Result<Self, String> {
        let check = vocabulary
            .catalog
            .named(&situation.check)
            .ok_or(NO_SUCH_REQUEST)?;
        let setting = vocabulary.survey_settings.named(&situation.at.setting);
        let candidate = Self {
            situation,
            check,
            setting: setting.ok_or("the system has no such setting")?,
            vocabulary,
        };
        candidate.require_api()?;
        candidate.require_size()?;
        candidate.require_state()?;
        let of_steps = check.need_of_all_steps(|word| candidate.setting.offer.has(word));
        let mut needs = check.needs.iter().chain(of_steps);
        needs.try_for_each(|word| candidate.require_feature(word))?;
        // A step with `needs` of its own is passed over if it does not apply.
        let mut steps = check.written_steps().filter(|step| step.needs.is_empty());
        steps.try_for_each(|step| candidate.require_step(step))?;
        Ok(candidate)
    }

    /// Whether members can come and go in the situation's run. Otherwise all nodes of the lab are members.
    pub fn has_changes(&self) -> bool {
        self.vocabulary.has_changes && self.setting.allows_changes
    }

    /// The members, the nodes that join, and the canary.
    pub fn needed_nodes(&self) -> usize {
        let others = match self.has_changes() {
            true => self.check.growth().most.unsigned_abs() + 1,
            false => 0,
        };
        self.situation.at.members.saturating_add(others)
    }

    /// Without a description, only links can be followed. That is not worth a cluster, unless the user has asked for it.
    fn require_api(&self) -> Result<(), &'static str> {
        let (check, vocabulary) = (self.check, self.vocabulary);
        let has_links = || {
            check.origin == CheckOrigin::User
                && api::notes_of(vocabulary.plain_run.config.system).is_some()
        };
        require(
            !check.sends_to_api() || vocabulary.has_description || has_links(),
            "the system has no description of its API",
        )?;
        require(
            !check.needs_api_writes() || vocabulary.plain_run.may_write_to_api(),
            "it writes through the API, and the harness has not made these machines",
        )
    }

    fn require_size(&self) -> Result<(), &'static str> {
        let (vocabulary, members) = (self.vocabulary, self.situation.at.members);
        let lab_size = vocabulary.all_nodes.len();
        if !self.has_changes() {
            let keeps_members = self.check.written_steps().all(|step| {
                keeps_members(step) || (!vocabulary.has_changes && is_only_with_joins(step))
            });
            require(
                keeps_members && members == lab_size,
                "the members are fixed",
            )?;
            let why = "the setting needs fixed members, and the system has no workload for them";
            return require(!vocabulary.has_changes || has_set(vocabulary), why);
        }
        let smallest = vocabulary
            .settings
            .iter()
            .map(|setting| setting.initial)
            .min();
        require(
            Some(members) >= smallest,
            "the system forms no cluster of so few members",
        )?;
        let removed = self.check.growth().least.unsigned_abs();
        require(members > removed, "the check would remove every member")?;
        let available = match vocabulary.can_add_nodes {
            true => MAX_NODES.max(lab_size),
            false => lab_size,
        };
        require(
            self.needed_nodes() <= available,
            "the lab has too few nodes",
        )
    }

    fn require_state(&self) -> Result<(), &'static str> {
        use ClusterState::{
            AllUp, FollowerDown, FollowerStopped, Killed, KilledInTurn, Large, LeaderDown,
            LeaderStopped, QuorumLost, StandByStopped, Stopped, StoppedInTurn,
        };
        let (offer, state) = (&self.setting.offer, self.situation.at.state);
        let is_small = self.situation.at.members < USUAL_MEMBERS;
        match state {
            AllUp => return Ok(()),
            Large => {
                require(self.vocabulary.has_sql, "the system takes no SQL")?;
                return require(
                    offer.has("raft"),
                    "SQL would test only the database that the product embeds",
                );
            }
            StandByStopped => {
                let without_vote = self.situation.at.members.saturating_sub(offer.max_voters());
                let has_spare = (1..without_vote).contains(&self.setting.stand_bys);
                require(
                    has_spare,
                    "the cluster has no stand-by, or no spare to take its role",
                )?;
            }
            QuorumLost => {
                let is_bounded = offer.request_rules.stop_without_quorum_ms.is_some();
                require(
                    is_bounded && !is_small,
                    "the system promises nothing without a quorum",
                )?;
            }
            LeaderStopped if is_small => require(
                offer.has("raft"),
                "the system need not hand over its only vote",
            )?,
            _ => {}
        }
        if state.has_dead_member() && is_small {
            let has_one_voter = offer.max_voters() != usize::MAX && self.situation.at.members > 1;
            require(has_one_voter, "the other member alone has no quorum")?;
        }
        self.require_fault(match state {
            FollowerStopped | StandByStopped | LeaderStopped | Stopped | StoppedInTurn => STOP,
            AllUp | Large | FollowerDown | LeaderDown | QuorumLost | Killed | KilledInTurn => KILL,
        })
    }

    fn require_fault(&self, kind: &str) -> Result<(), &'static str> {
        require(
            self.vocabulary.permits_in_check(kind),
            "the search may not use this fault",
        )
    }

    fn require_feature(&self, word: &str) -> Result<(), String> {
        let offer = &self.setting.offer;
        match word {
            NON_VOTER => require(
                self.situation.at.members > offer.max_voters(),
                "every member votes",
            )?,
            STEADY_ROLES => {
                let has_no_such_setting = self
                    .vocabulary
                    .variations
                    .iter()
                    .all(|it| it.allows_changes);
                require(
                    !self.has_changes() || has_no_such_setting,
                    "it is tried in a setting with fixed roles",
                )?;
            }
            _ if offer.has(word) => {}
            _ => {
                let common = FEATURES.iter().find(|(own, _)| *own == word);
                return Err(format!(
                    "it needs {}",
                    common.map_or(word, |(_, what)| what)
                ));
            }
        }
        Ok(())
    }

    /// A name that the harness does not know is no obstacle, so that the validation of the check refuses it.
    fn require_step(&self, step: &WrittenStep) -> Result<(), String> {
        let (vocabulary, offer) = (self.vocabulary, &self.setting.offer);
        let fields = written(step);
        let texts = NODE_FIELDS
            .iter()
            .filter_map(|field| fields.get(*field)?.as_str());
        for word in texts.flat_map(|text| text.split([':', '+'])) {
            match word {
                NON_VOTER => self.require_feature(word)?,
                "follower" => {
                    require(
                        self.situation.at.members > 1,
                        "a cluster of one has no follower",
                    )?;
                }
                "itself" => require(offer.can_leave(), NO_SUCH_REQUEST)?,
                "down" if step.pick == Some(Pick::Member) || step.remove.is_some() => {
                    let has_fault = self.check.written_steps().any(|it| it.fault.is_some());
                    require(
                        self.situation.at.state.has_dead_member() || has_fault,
                        "no member is down",
                    )?;
                }
                _ => {}
            }
        }
        if let Some(fault) = &step.fault {
            self.require_fault(fault.split([':', '@']).next().unwrap_or_default())?;
        }
        if let Some(way) = step.fail_by.as_deref().and_then(FailBy::from_word) {
            let of_system = vocabulary.plain_run.config.system.join_failures;
            require(of_system.contains(&way), NO_SUCH_REQUEST)?;
        }
        for request in wrong_requests_of(step).filter_map(WrongRequest::named) {
            let own = offer.wrong_requests.iter().find(|it| it.request == request);
            require(
                !own.ok_or(NO_SUCH_REQUEST)?.may_damage,
                "it is known to damage the product",
            )?;
        }
        if let Some((procedure, _)) = NamedProcedure::of_step(step) {
            let is_offered = !offer.lacking_procedures.contains_key(procedure.as_str());
            // Whether the lab has free addresses does not depend on the setting.
            let fits_lab = !procedure.has(ClusterChange::Address)
                || vocabulary.procedures.contains(&procedure);
            let fits_size = self.situation.at.members >= procedure.members_min();
            require(is_offered && fits_lab && fits_size, NO_SUCH_REQUEST)?;
        }
        let is_special_sql = step.send.as_deref().and_then(SqlVariety::of_send).is_some();
        require(
            !is_special_sql || vocabulary.has_sql,
            "the system takes no SQL",
        )?;
        require(
            step.transfer.is_none() || offer.has("transfer"),
            NO_SUCH_REQUEST,
        )?;
        Ok(require(
            (step.assign.is_none() && !step.direct) || offer.has("raft"),
            NO_SUCH_REQUEST,
        )?)
    }
}

fn require(holds: bool, otherwise: &'static str) -> Result<(), &'static str> {
    if holds { Ok(()) } else { Err(otherwise) }
}

/// Whether the step says that a system of fixed members passes over it.
pub fn is_only_with_joins(step: &WrittenStep) -> bool {
    step.needs.iter().any(|word| word == "join")
}

/// Whether a cluster of fixed members can take the step.
fn keeps_members(step: &WrittenStep) -> bool {
    let procedure = NamedProcedure::of_step(step);
    step.join.is_none() && step.remove.is_none() && procedure.is_none_or(|(it, _)| it.is_own())
}

pub fn has_set(vocabulary: &Vocabulary) -> bool {
    vocabulary.workloads.contains(&set::DESCRIPTOR.name)
}
