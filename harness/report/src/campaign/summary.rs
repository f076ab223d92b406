//! Groups the runs of a campaign by signature and by configuration, and compares them with earlier campaigns.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

use harness_core::{
    campaign::{
        CampaignPlan, CampaignRun, CampaignState, FORMAT_VERSION, RunCounts, Shard, SignatureRate,
        comparison::{Answer, Base},
        exploration::{Exploration, FindingSummary},
        lines::ChangedLines,
    },
    exit::Exit,
    order::OrderBy,
    signature::Signature,
    verdict::Verdict,
};
use serde::{Deserialize, Serialize};

use super::{PastCampaign, PastSignature, SignatureHistory, lines};

/// `campaign.json`, and the output of `--json`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct CampaignSummary {
    pub format_version: u32,
    pub id: String,
    pub name: String,
    /// Invalid for known signatures too.
    pub verdict: Verdict,
    pub simulated: bool,
    pub state: CampaignState,
    pub shard: Option<Shard>,
    pub missing_shards: Vec<Shard>,
    pub started_wall_ns: u64,
    pub spent_ms: u64,
    pub jobs: usize,
    pub counts: RunCounts,
    /// Whether no run is valid or invalid, or fewer than are unknown or errors.
    #[serde(default)]
    pub mostly_unknown: bool,
    /// New ones first, then the most frequent.
    pub signatures: Vec<SignatureGroup>,
    /// The id of the campaign of this name before this one.
    pub previous: Option<String>,
    pub earlier_campaigns: usize,
    /// Signatures of the previous campaign that this one did not see.
    pub gone: Vec<PastSignature>,
    pub configurations: Vec<ConfigurationSummary>,
    pub runs: Vec<CampaignRun>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub exploration: Option<Exploration>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ConfigurationSummary {
    pub label: String,
    pub system: String,
    pub options: BTreeMap<String, String>,
    pub counts: RunCounts,
}

/// An entry of the file of known signatures.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct KnownAs {
    pub title: Option<String>,
    pub link: Option<String>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SignatureGroup {
    pub id: String,
    pub system: String,
    pub words: String,
    pub symptoms: BTreeSet<String>,
    /// `None` for a new signature: one that is not known in all of its runs.
    pub known: Option<KnownAs>,
    /// The numbers of the runs in which it is known. Versions, seeds and command of a new signature leave them out.
    #[serde(default)]
    pub known_runs: Vec<usize>,
    /// Among the judged runs of its system.
    pub rate: SignatureRate,
    /// By the label of each configuration that showed it.
    pub configurations: BTreeMap<String, SignatureRate>,
    /// Earlier campaigns count too.
    pub first_seen_wall_ns: u64,
    pub last_seen_wall_ns: u64,
    /// Its rate in the previous campaign, if that saw it.
    pub previous: Option<SignatureRate>,
    /// How many earlier campaigns saw it.
    pub earlier_campaigns: usize,
    pub versions: BTreeSet<String>,
    pub seeds: Vec<String>,
    /// The numbers of its runs.
    pub runs: Vec<usize>,
    /// The shortest command of the configuration that showed it most reliably.
    pub command: String,
    /// The id of that command's run.
    pub example: Option<String>,
}

impl CampaignSummary {
    /// Like [`Self::with_known_runs`], for signatures that are known in every run or in none.
    pub fn new(
        plan: &CampaignPlan,
        runs: Vec<CampaignRun>,
        known: &dyn Fn(&Signature) -> Option<KnownAs>,
        history: &SignatureHistory,
    ) -> Self {
        Self::with_known_runs(plan, runs, &|_, signature| known(signature), history)
    }

    /// # Panics
    /// If a run names a configuration that the plan lacks.
    pub fn with_known_runs(
        plan: &CampaignPlan,
        runs: Vec<CampaignRun>,
        known: &dyn Fn(&CampaignRun, &Signature) -> Option<KnownAs>,
        history: &SignatureHistory,
    ) -> Self {
        let (counts, configurations) = count(plan, &runs);
        let is_earlier = |past: &&PastCampaign| {
            past.name == plan.name && past.started_wall_ns < plan.started_wall_ns
        };
        let earlier: Vec<_> = history.campaigns.iter().filter(is_earlier).collect();
        let mut sightings: BTreeMap<&str, Vec<Sighting<'_>>> = BTreeMap::new();
        for run in &runs {
            for signature in &run.signatures {
                sightings
                    .entry(&signature.id)
                    .or_default()
                    .push((run, signature));
            }
        }
        let omitted = |id: &str| {
            let exploration = plan.exploration.as_ref();
            exploration.and_then(|it| it.omitted.signatures.get(id).copied())
        };
        let mut signatures: Vec<_> = sightings
            .iter()
            .filter_map(|(id, seen)| {
                let omitted = omitted(id).unwrap_or(0);
                group(seen, omitted, &configurations, &earlier, known)
            })
            .collect();
        signatures.order_by_key(|it| {
            (
                it.known.is_some(),
                it.earlier_campaigns > 0,
                Reverse(it.rate.seen),
            )
        });
        let mut gone = earlier
            .last()
            .map_or_else(Vec::new, |past| past.signatures.clone());
        gone.retain(|past| !sightings.contains_key(past.id.as_str()));
        let undecided = runs.iter().filter(|run| is_gap(run)).count();
        let mut exploration = plan.exploration.clone();
        if let Some(exploration) = &mut exploration {
            update_known(&mut exploration.result.findings, &signatures);
        }
        let mut summary = Self {
            exploration,
            format_version: FORMAT_VERSION,
            id: plan.id.clone(),
            name: plan.name.clone(),
            verdict: Verdict::Valid,
            simulated: plan.configurations.iter().any(|it| it.simulated),
            state: plan.state,
            shard: plan.shard,
            missing_shards: plan.missing_shards.clone(),
            started_wall_ns: plan.started_wall_ns,
            spent_ms: runs
                .iter()
                .map(|run| run.spent_ms)
                .fold(plan.spent_ms, u64::max),
            jobs: plan.jobs,
            counts,
            mostly_unknown: counts.valid + counts.invalid < undecided.max(1),
            signatures,
            previous: earlier.last().map(|past| past.id.clone()),
            earlier_campaigns: earlier.len(),
            gone,
            configurations,
            runs,
        };
        if counts.invalid > 0 {
            summary.verdict = Verdict::Invalid;
        } else if summary.has_gaps() {
            summary.verdict = Verdict::Unknown;
        }
        summary
    }

    pub fn new_signatures(&self) -> usize {
        self.signatures
            .iter()
            .filter(|it| it.known.is_none())
            .count()
    }

    pub(super) fn base(&self) -> Option<&Base> {
        self.exploration.as_ref()?.base.as_ref()
    }

    /// `None` without a base, and until a run has been judged.
    pub(super) fn changed_lines(&self) -> Option<&ChangedLines> {
        let lines = self.base()?.lines.as_ref();
        lines.filter(|_| self.counts.judged() > 0)
    }

    pub(super) fn answered(&self, answer: Answer) -> usize {
        self.findings()
            .iter()
            .filter(|finding| finding.answer() == Some(answer))
            .count()
    }

    /// The new signatures, or with a base, the findings that the change introduced.
    pub(super) fn alarms(&self) -> usize {
        self.base()
            .map_or(self.new_signatures(), |_| self.answered(Answer::Introduced))
    }

    /// Whether a failure may have gone unnoticed. Runs that the budget left out are no gap.
    pub fn has_gaps(&self) -> bool {
        self.runs.iter().any(is_gap)
            || self.findings().iter().any(FindingSummary::is_unexplained)
            || (self.counts.judged() == 0
                && (self.counts.planned > 0 || self.exploration.is_some()))
            || self.state == CampaignState::Unfinished
            || self.changed_lines().is_some_and(lines::is_untested)
    }

    pub fn exit(&self, fail_on_known: bool) -> Exit {
        if self.alarms() > 0 || (fail_on_known && self.counts.invalid > 0) {
            Exit::Invalid
        } else if self.counts.errors > self.counts.judged() {
            Exit::HarnessFailure
        } else if self.has_gaps() {
            Exit::Unknown
        } else {
            Exit::Valid
        }
    }
}

/// Marks each finding as known or new by the known signatures of today, which may have changed since it was made.
fn update_known(findings: &mut Vec<FindingSummary>, groups: &[SignatureGroup]) {
    let mut distinct = BTreeSet::new();
    findings.retain_mut(|finding| {
        if let Some(group) = groups.iter().find(|group| group.id == finding.id) {
            let is_still_known = finding.is_known && !group.known_runs.is_empty();
            finding.is_known = group.known.is_some() || is_still_known;
        }
        distinct.insert((finding.id.clone(), finding.is_known))
    });
}

/// Whether the run is unknown or an error. An episode that is unknown as a search must expect has no reason.
fn is_gap(run: &CampaignRun) -> bool {
    let is_decided = matches!(run.verdict, Some(Verdict::Valid | Verdict::Invalid));
    !is_decided && (run.episode.is_none() || run.reason.is_some())
}

fn count(plan: &CampaignPlan, runs: &[CampaignRun]) -> (RunCounts, Vec<ConfigurationSummary>) {
    let mut total = RunCounts::default();
    let rows = plan.configurations.iter().map(|it| ConfigurationSummary {
        label: it.label.clone(),
        system: it.system.clone(),
        options: it.options.clone(),
        counts: RunCounts::default(),
    });
    let mut rows: Vec<_> = rows.collect();
    let planned = plan.own_runs().map(|(_, run)| run.configuration);
    let episodes = runs.iter().filter(|_| plan.exploration.is_some());
    for configuration in planned.chain(episodes.map(|run| run.configuration)) {
        total.planned += 1;
        rows[configuration].counts.planned += 1;
    }
    for run in runs {
        total.add(run);
        rows[run.configuration].counts.add(run);
    }
    if let (Some(exploration), [row]) = (&plan.exploration, &mut rows[..]) {
        total.merge(exploration.omitted.counts);
        row.counts.merge(exploration.omitted.counts);
    }
    (total, rows)
}

type Sighting<'a> = (&'a CampaignRun, &'a Signature);

/// `omitted` further runs of the first one's configuration showed the signature too.
fn group(
    seen: &[Sighting<'_>],
    omitted: usize,
    configurations: &[ConfigurationSummary],
    earlier: &[&PastCampaign],
    known: &dyn Fn(&CampaignRun, &Signature) -> Option<KnownAs>,
) -> Option<SignatureGroup> {
    let (first, signature) = *seen.first()?;
    let runs = || seen.iter().map(|(run, _)| *run);
    let (known_in, new_in): (Vec<_>, Vec<_>) =
        runs().partition(|run| known(run, signature).is_some());
    let shown = if new_in.is_empty() {
        &known_in
    } else {
        &new_in
    };
    let shown = || shown.iter().copied();
    let mut counts = BTreeMap::from([(first.configuration, omitted)]);
    for run in runs() {
        *counts.entry(run.configuration).or_default() += 1;
    }
    let rate_in = |at: usize| SignatureRate::new(counts[&at], configurations[at].counts.judged());
    let example = shown().min_by(|a, b| {
        let reliability = |run: &CampaignRun| rate_in(run.configuration).low;
        let size = |run: &CampaignRun| (run.command.len(), run.signatures.len());
        reliability(b)
            .total_cmp(&reliability(a))
            .then(size(a).cmp(&size(b)))
    })?;
    let of_system = configurations
        .iter()
        .filter(|it| it.system == signature.system);
    let past: Vec<Option<&PastSignature>> = earlier
        .iter()
        .map(|campaign| campaign.signatures.iter().find(|it| it.id == signature.id))
        .collect();
    let times = || runs().map(|run| run.started_wall_ns);
    let past_times = past.iter().flatten().map(|it| it.first_seen_wall_ns);
    let mut distinct = BTreeSet::new();
    Some(SignatureGroup {
        id: signature.id.clone(),
        system: signature.system.clone(),
        words: signature.words.clone(),
        symptoms: seen
            .iter()
            .flat_map(|(_, it)| it.symptoms.clone())
            .collect(),
        known: known(first, signature).filter(|_| new_in.is_empty()),
        known_runs: known_in.iter().map(|run| run.number).collect(),
        rate: SignatureRate::new(
            seen.len() + omitted,
            of_system.map(|it| it.counts.judged()).sum(),
        ),
        configurations: counts
            .keys()
            .map(|at| (configurations[*at].label.clone(), rate_in(*at)))
            .collect(),
        first_seen_wall_ns: times().chain(past_times).min()?,
        last_seen_wall_ns: times().max()?,
        previous: past.last().copied().flatten().map(|it| it.rate),
        earlier_campaigns: past.iter().flatten().count(),
        versions: shown()
            .map(|run| run.versions.clone())
            .filter(|it| !it.is_empty())
            .collect(),
        seeds: shown()
            .map(|run| &run.seed)
            .filter(|seed| distinct.insert(*seed))
            .cloned()
            .collect(),
        runs: runs().map(|run| run.number).collect(),
        command: example.command.clone(),
        example: example.id().map(str::to_owned),
    })
}
