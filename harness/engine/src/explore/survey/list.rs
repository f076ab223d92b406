//! The situations of the checks, in groups that each share a cluster.
//!
//! `walks.yaml` groups some situations by hand. The others are grouped here, by their setting.

use std::collections::BTreeSet;

use harness_core::operation::ClusterChange;
use harness_workloads::{
    check::{
        Check, CheckOrigin, ListedWalk,
        situation::{Circumstances, USUAL_MEMBERS},
    },
    holdings,
};

use super::{
    applicability::is_only_with_joins,
    situation::{SurveySituation, changes_any},
};
use crate::explore::vocabulary::{Vocabulary, procedure::NamedProcedure};

/// A tour takes several seconds, so more of them would make the longest walk.
const MAX_UNLISTED_PER_GROUP: usize = 6;

pub struct Group {
    pub situations: Vec<SurveySituation>,
    pub is_slow: bool,
}

/// When the groups of a check start, if no walk lists it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Turn {
    /// The user waits for these most.
    OfUser,
    /// Tours take long, so they do not wait for the listed walks.
    Early,
    Late,
}

/// All situations, also those that do not apply to the system. No two have the same name.
pub fn groups(vocabulary: &Vocabulary) -> Vec<Group> {
    let walks = &vocabulary.catalog.walks;
    let mut named = BTreeSet::new();
    for walk in walks {
        let listed = walk_groups(walk, vocabulary, &mut Vec::new());
        named.extend(
            listed
                .iter()
                .flat_map(|group| &group.situations)
                .map(SurveySituation::name),
        );
    }
    let mut unlisted = own_situations(vocabulary);
    unlisted.retain(|(situation, _)| !named.contains(&situation.name()));

    let listed = walks
        .iter()
        .flat_map(|walk| walk_groups(walk, vocabulary, &mut unlisted));
    let listed = Vec::from_iter(listed);
    let of_turn = |turn| {
        let own = unlisted.iter().filter(|(_, check)| turn_of(check) == turn);
        grouped(own.cloned().collect())
    };
    let mut groups = of_turn(Turn::OfUser);
    groups.extend(of_turn(Turn::Early));
    groups.extend(listed);
    groups.extend(of_turn(Turn::Late));

    let mut seen = BTreeSet::new();
    for group in &mut groups {
        group
            .situations
            .retain(|situation| seen.insert(situation.name()));
    }
    groups
}

/// One group for each setting that the walk stands for. Its entries with a `*` take their situations out of `unlisted`.
fn walk_groups(
    walk: &ListedWalk,
    vocabulary: &Vocabulary,
    unlisted: &mut Vec<(SurveySituation, &Check)>,
) -> Vec<Group> {
    let mut groups = Vec::new();
    for setting in settings(&walk.setting, walk.origin, vocabulary) {
        let mut situations = Vec::new();
        for (check, circumstances) in &walk.entries {
            if let Some(at) = circumstances {
                situations.push(situation(check, at, &setting, vocabulary));
                continue;
            }
            let prefix = check.trim_end_matches('*');
            let matching = unlisted.extract_if(.., |(it, own)| {
                own.origin <= walk.origin
                    && it.check.starts_with(prefix)
                    && it.at.setting == setting
            });
            situations.extend(matching.map(|(situation, _)| situation));
        }
        let is_slow = walk.is_slow;
        groups.push(Group {
            situations,
            is_slow,
        });
    }
    groups
}

/// The situations that the checks name themselves, and the usual one of each check that nothing names.
fn own_situations(vocabulary: &Vocabulary) -> Vec<(SurveySituation, &Check)> {
    let entries = || {
        vocabulary
            .catalog
            .walks
            .iter()
            .flat_map(|walk| &walk.entries)
    };
    let usual = [Circumstances::default()];
    let mut situations = Vec::new();
    for check in &vocabulary.catalog.checks {
        let has_usual = match check.origin {
            CheckOrigin::Procedure => vocabulary
                .procedures
                .iter()
                .any(|it| it.as_str() == check.name),
            _ => check.circumstances.is_empty() && entries().all(|(name, _)| *name != check.name),
        };
        for at in if has_usual {
            &usual
        } else {
            &check.circumstances[..]
        } {
            for setting in settings(&at.setting, check.origin, vocabulary) {
                situations.push((situation(&check.name, at, &setting, vocabulary), &**check));
            }
        }
    }
    situations
}

/// A search about holdings has only the built-in situations that bear on them.
fn settings(text: &str, origin: CheckOrigin, vocabulary: &Vocabulary) -> Vec<String> {
    let mut options = Circumstances::options_of(text);
    let has_holdings = options.any(|(name, _)| name == holdings::OPTION.name);
    match vocabulary.offer.has_holdings && !has_holdings && origin != CheckOrigin::User {
        true => Vec::new(),
        false => vocabulary.survey_settings.meant_by(text),
    }
}

/// A cluster of fixed members has only one size, which stands in for the usual size, and for that of a check whose joins it
/// passes over.
fn situation(
    check: &str,
    at: &Circumstances,
    setting: &str,
    vocabulary: &Vocabulary,
) -> SurveySituation {
    let steps = vocabulary
        .catalog
        .named(check)
        .into_iter()
        .flat_map(|it| it.written_steps());
    let is_usual =
        at.members == USUAL_MEMBERS || steps.filter(|it| it.join.is_some()).any(is_only_with_joins);
    let members = match is_usual && !vocabulary.has_changes {
        true => vocabulary.all_nodes.len(),
        false => at.members,
    };
    let at = Circumstances {
        members,
        state: at.state,
        setting: setting.to_owned(),
    };
    let check = check.to_owned();
    SurveySituation { check, at }
}

fn turn_of(check: &Check) -> Turn {
    let is_for_survey =
        NamedProcedure::find(&check.name).is_some_and(NamedProcedure::is_for_survey);
    match check.origin {
        CheckOrigin::User => Turn::OfUser,
        _ if is_for_survey || check.sends_to_api() => Turn::Early,
        _ => Turn::Late,
    }
}

/// Puts each situation into the first group that can take it. Those that end a walk come last.
fn grouped(mut situations: Vec<(SurveySituation, &Check)>) -> Vec<Group> {
    situations.sort_by_key(|(situation, check)| (situation.ends_walk(check), situation.at.members));
    let mut groups: Vec<Vec<(SurveySituation, &Check)>> = Vec::new();
    for next in situations {
        let has_room = |group: &&mut Vec<(SurveySituation, &Check)>| {
            group.len() < MAX_UNLISTED_PER_GROUP
                && group.last().is_some_and(|last| can_follow(&next, last))
        };
        match groups.iter_mut().find(has_room) {
            Some(group) => group.push(next),
            None => groups.push(vec![next]),
        }
    }
    let group = |members: Vec<(SurveySituation, &Check)>| Group {
        situations: members
            .into_iter()
            .map(|(situation, _)| situation)
            .collect(),
        is_slow: false,
    };
    groups.into_iter().map(group).collect()
}

fn can_follow(
    (next, next_check): &(SurveySituation, &Check),
    (last, last_check): &(SurveySituation, &Check),
) -> bool {
    let has_same_run = next.at.setting == last.at.setting
        && next_check.options == last_check.options
        && next_check.skip == last_check.skip;
    has_same_run
        && !last.ends_walk(last_check)
        && shares_cluster(next_check)
        && shares_cluster(last_check)
}

/// A user's check that does more than ask may leave the cluster in any state. And after a loss of members, the checkers
/// excuse lost data in the whole run.
fn shares_cluster(check: &Check) -> bool {
    match check.origin {
        _ if check.sends_to_api() => false,
        CheckOrigin::User => check.is_tour(),
        _ => !changes_any(check, &[ClusterChange::Wipe, ClusterChange::DropsOthers]),
    }
}
