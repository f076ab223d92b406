//! Turns the state of a search into what a user reads: a scenario for each finding, and the figures of the page.

use harness_checkers::raft::SITUATIONS;
use harness_core::{
    campaign::{
        comparison::Answer,
        exploration::{Curve, ExplorationResult, FindingSummary, Situation},
    },
    order::OrderBy,
};

use super::SearchState;
use crate::{
    builds::BuildPaths,
    explore::{
        STATE,
        finding::SearchFinding,
        survey::{Survey, SurveyReport},
        vocabulary::{Vocabulary, procedure::NamedProcedure},
    },
    failure::Failure,
    options::declared::CHECKS,
    paired::Side,
    results::display_path,
    stored_campaign::StoredCampaign,
};
use harness_workloads::check::CheckOrigin;

/// A difference that comes in most runs shows within this many tries.
const TRIES_OF_DIFFERENCE: usize = 3;

/// The order in which findings are listed: the lowest rank first. An earlier field outweighs all later ones.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct ListingRank {
    /// With a base, what the change introduced comes first. A known defect without tries counts as one of the base.
    answer: Answer,
    is_known: bool,
    /// A failure that no replay has shown may be due to a busy machine.
    is_unconfirmed: bool,
    found_ms: u64,
}

impl SearchState {
    /// Writes the state and the scenarios of the findings, and puts what the page shows into the campaign's plan.
    pub fn store(
        &self,
        campaign: &mut StoredCampaign,
        vocabulary: &Vocabulary,
    ) -> Result<(), Failure> {
        let mut summaries = Vec::new();
        for finding in &self.findings {
            if !self.yields_its_file(finding) && !is_chance_difference(finding) {
                summaries.extend(write_finding(finding, campaign, vocabulary)?);
            }
        }
        summaries.order_by_key(|summary| ListingRank {
            answer: summary.answer().unwrap_or(Answer::AlsoOnBase),
            is_known: summary.is_known,
            is_unconfirmed: summary.rate.seen == 0,
            found_ms: summary.found_ms,
        });
        if let Some(exploration) = &mut campaign.plan.exploration {
            exploration.result = self.result(summaries);
        }
        self.store_survey(campaign, vocabulary)?;
        self.write(&campaign.folder.join(STATE))
    }

    /// Writes the survey's report, and adds its totals to the page.
    fn store_survey(
        &self,
        campaign: &mut StoredCampaign,
        vocabulary: &Vocabulary,
    ) -> Result<(), Failure> {
        if !self.survey.has_begun {
            return Ok(());
        }
        let survey = Survey::of(&campaign.plan, vocabulary);
        let Some(exploration) = &mut campaign.plan.exploration else {
            return Ok(());
        };
        let report = SurveyReport::new(&survey, &self.survey, exploration.base.is_some());
        exploration.result.notes.insert(0, report.totals());
        report.write(campaign)
    }

    /// A signature that is a known defect in only some runs has two findings, but only one file. That goes to the
    /// finding that the change introduced, or else to the one that is no known defect. The other is left out.
    fn yields_its_file(&self, finding: &SearchFinding) -> bool {
        let claim = |finding: &SearchFinding| (finding.is_introduced(), !finding.is_known);
        let takes_file = |other: &SearchFinding| {
            other.signature.id == finding.signature.id && claim(other) > claim(finding)
        };
        self.findings.iter().any(takes_file)
    }

    fn result(&self, findings: Vec<FindingSummary>) -> ExplorationResult {
        let knowledge = &self.knowledge;
        let reached = &knowledge.reached;
        let never_entered = knowledge
            .watched
            .iter()
            .filter(|function| !reached.functions.contains_key(*function));
        let situations = SITUATIONS.iter().filter_map(|(figure, words)| {
            let runs = self.situations.get(*figure)?;
            Some(Situation::new(words, *runs))
        });
        ExplorationResult {
            curves: vec![
                Curve::new("states of membership", reached.states.values().copied()),
                Curve::new("functions", reached.functions.values().copied()),
            ],
            kept: knowledge.kept.len(),
            watched: knowledge.watched.len(),
            never_entered: never_entered.cloned().collect(),
            findings,
            notes: self.notes.clone(),
            spent: self.spent.clone(),
            situations: situations.collect(),
        }
    }
}

/// Whether the finding is a difference from the base that several tries with the change have not shown again. It rests
/// on one run of each side, and no checker objects to it, so it is taken for chance.
fn is_chance_difference(finding: &SearchFinding) -> bool {
    let walk = finding.trial.as_walk();
    let on_change = finding
        .cases
        .iter()
        .map(|case| case.tries.rate(Side::Change));
    let (seen, tries) = on_change.fold((0, 0), |(seen, tries), rate| {
        (seen + rate.seen, tries + rate.tries)
    });
    walk.is_some_and(|walk| walk.repeats_difference()) && seen == 0 && tries >= TRIES_OF_DIFFERENCE
}

/// Writes the scenario of the finding's smallest trial. Returns `None` if that trial cannot run here.
fn write_finding(
    finding: &SearchFinding,
    campaign: &StoredCampaign,
    vocabulary: &Vocabulary,
) -> Result<Option<FindingSummary>, Failure> {
    let progress = finding.progress(vocabulary);
    let Some(smallest) = progress.smallest.scenario(vocabulary) else {
        return Ok(None);
    };
    let episode = smallest.title.clone();
    let mut scenario = finding.scenario(smallest, progress.rate);
    let mut portable = vocabulary.plain_run.portable_options(&campaign.folder)?;
    // A walk may need more nodes than the exploration's other runs.
    portable.retain(|name, _| name != "nodes" || !scenario.options.contains_key(name));
    scenario.options.extend(portable);
    let mut procedures = scenario.steps.iter().filter_map(NamedProcedure::of_step);
    let is_of_user = |name| {
        vocabulary
            .catalog
            .named(name)
            .is_some_and(|it| it.origin == CheckOrigin::User)
    };
    if procedures.any(|(procedure, _)| is_of_user(procedure.as_str())) {
        let folders = BuildPaths::from_iter(vocabulary.plain_run.config.check_folders.clone());
        scenario
            .options
            .insert(CHECKS.to_owned(), folders.to_string().into());
    }
    let text = serde_yaml::to_string(&scenario)
        .map_err(|error| Failure::because("encode the scenario", &error))?;
    campaign.write(&finding.file(), &text)?;
    Ok(Some(FindingSummary {
        id: finding.signature.id.clone(),
        words: finding.signature.words.clone(),
        is_known: finding.is_known,
        found_ms: finding.found_ms,
        episode,
        checker: finding.signature.checker.clone(),
        rate: progress.rate,
        comparison: finding.comparison(),
        is_shrunk: progress.rate.seen > 0 && progress.next.is_none(),
        scenario: display_path(&campaign.folder.join(finding.file())),
    }))
}

#[cfg(test)]
mod tests {
    use harness_core::signature::Signature;

    use super::*;
    use crate::explore::{
        random::{episode::Episode, request::Request},
        trial::Trial,
    };

    #[test]
    fn a_known_finding_leaves_the_file_to_a_new_one_of_the_same_signature() {
        let finding = |is_known| SearchFinding {
            signature: Signature::default(),
            is_known,
            found_ms: 0,
            versions: String::new(),
            trial: Trial::Episode(Episode::plain(Request::Idle)),
            tries: Vec::new(),
            cases: Vec::new(),
        };
        let mut state = SearchState::default();
        state.add_finding(finding(true));
        assert!(!state.yields_its_file(&finding(true)));
        state.add_finding(finding(false));
        assert!(state.yields_its_file(&finding(true)));
        assert!(!state.yields_its_file(&finding(false)));
    }
}
