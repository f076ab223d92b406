//! A campaign's summary for a terminal, as Markdown, and as annotations of GitHub Actions.

use harness_core::rate::Rate;

use super::{
    CampaignRun, CampaignState, CampaignSummary, KnownAs, PastSignature, SignatureGroup,
    comparison::Answer,
    exploration::{ExplorationResult, FindingSummary},
    lines,
};
use crate::{
    model::warning,
    number::{self, counted},
    text::{clip, markdown as escaped, one_line},
};

/// Seeds, and runs without a result, that are listed; the page has all.
const LISTED: usize = 8;
const REASON_CHARS: usize = 300;
const MS_PER_HOUR: u64 = 3_600_000;

pub fn duration(ms: u64) -> String {
    number::duration(ms.saturating_mul(1_000_000))
}

/// The time that each kind of run took, and the situations that no run reached.
fn spending_facts(result: &ExplorationResult) -> Vec<String> {
    let spent = result.spent.iter().map(|(kind, spent)| {
        let runs = counted(spent.runs, kind.noun());
        format!("{runs} in {}", duration(spent.spent_ms))
    });
    let never_reached = result
        .situations
        .iter()
        .filter(|situation| situation.runs == 0)
        .map(|situation| situation.words.clone());
    let lists = [
        ("time of the labs", Vec::from_iter(spent)),
        ("never reached", never_reached.collect()),
    ];
    lists
        .iter()
        .filter(|(_, items)| !items.is_empty())
        .map(|(heading, items)| format!("{heading}: {}", items.join(", ")))
        .collect()
}

impl CampaignSummary {
    /// Answers whether anything new broke, and with a base, how much of the change ran.
    pub fn headline(&self) -> String {
        let answer = self.answer();
        match self.changed_lines() {
            None => answer,
            Some(changed) if self.alarms() == 0 && lines::has_gap(changed) => {
                format!("{answer}, but {}", lines::clause(changed))
            }
            Some(changed) => format!("{answer}; {}", lines::clause(changed)),
        }
    }

    fn answer(&self) -> String {
        let new = self.new_signatures() as u64;
        match (new, self.signatures.len() as u64 - new) {
            _ if self.alarms() == 0 && self.counts.judged() == 0 => "no run was judged".to_owned(),
            _ if self.alarms() == 0 && self.mostly_unknown => {
                "most runs are unknown or errors".to_owned()
            }
            (0, 0) if self.alarms() == 0 => "no failure found".to_owned(),
            _ if self.base().is_some() => format!(
                "{} introduced by this change, {} also on the base, {} undecided",
                self.answered(Answer::Introduced),
                self.answered(Answer::AlsoOnBase),
                self.answered(Answer::Undecided)
            ),
            (0, known) => format!("nothing new, {}", counted(known, "known signature")),
            (new, known) => format!("{}, {known} known", counted(new, "new signature")),
        }
    }

    pub fn title(&self) -> String {
        let shard = self.shard.map(|shard| format!(", shard {shard}"));
        let simulated = if self.simulated { " (SIMULATION)" } else { "" };
        // The name of an exploration says what it is.
        let kind = self.exploration.as_ref().map_or("campaign ", |_| "");
        format!(
            "{kind}{}{}{simulated}",
            self.name,
            shard.unwrap_or_default()
        )
    }

    pub fn totals(&self) -> String {
        let counts = self.counts;
        format!(
            "{} of {} judged: {} valid, {} invalid, {} unknown · {} · {}, {} at once, {} runs an hour",
            counts.judged(),
            counted(counts.planned as u64, "run"),
            counts.valid,
            counts.invalid,
            counts.unknown,
            counted(counts.errors as u64, "error"),
            duration(self.spent_ms),
            self.jobs,
            number::count(counts.judged() as u64 * MS_PER_HOUR / self.spent_ms.max(1)),
        )
    }

    /// Why not all runs were made.
    pub fn shortfall(&self) -> Option<String> {
        let missing: Vec<_> = self
            .missing_shards
            .iter()
            .map(ToString::to_string)
            .collect();
        let why = match self.state {
            _ if !missing.is_empty() => format!("shards are missing ({})", missing.join(", ")),
            CampaignState::Complete => return None,
            _ if self.exploration.is_some() => return Some("not finished".to_owned()),
            CampaignState::BudgetSpent => "stopped at the time budget".to_owned(),
            CampaignState::Unfinished => "not finished".to_owned(),
        };
        Some(format!(
            "{why}: {} left",
            counted(self.counts.not_run() as u64, "run")
        ))
    }

    /// Answers whether it is the same as last time.
    pub fn comparison(&self) -> Option<String> {
        let again = self
            .signatures
            .iter()
            .filter(|it| it.previous.is_some())
            .count();
        let tried = self.gone.iter().filter(|it| self.has_tried(it)).count();
        let not_tried = match self.gone.len() - tried {
            0 => String::new(),
            count => format!(", {count} not tried"),
        };
        Some(format!(
            "since {}: {} appeared, {again} seen again, {tried} not seen again{not_tried}",
            self.previous.as_ref()?,
            self.signatures.len() - again,
        ))
    }

    /// Whether a configuration that showed the signature last time has a judged run.
    fn has_tried(&self, past: &PastSignature) -> bool {
        // An exploration is one configuration, and one that ended early may not have come to that signature's situation.
        if let Some(exploration) = &self.exploration {
            let findings = &exploration.result.findings;
            let has_stopped = exploration.stops_at_first && findings.iter().any(|it| !it.is_known);
            if has_stopped || self.state != CampaignState::Complete {
                return false;
            }
        }
        let mut judged = self
            .configurations
            .iter()
            .filter(|it| it.counts.judged() > 0);
        judged.any(|it| match past.configurations.as_slice() {
            [] => it.system == past.system,
            // A whole exploration has tried what one with `--only` has.
            _ if self.exploration.is_some() && !it.options.contains_key("only") => {
                it.system == past.system
            }
            labels => labels.contains(&it.label),
        })
    }

    /// Of a signature that only the previous campaign saw.
    pub fn absence(&self, past: &PastSignature) -> &'static str {
        match self.has_tried(past) {
            true => "not seen again",
            false => "not tried",
        }
    }

    /// Empty if there is no earlier campaign.
    pub fn past_of(&self, group: &SignatureGroup) -> String {
        let all = counted(self.earlier_campaigns as u64, "earlier campaign");
        match (group.earlier_campaigns, group.previous) {
            _ if self.earlier_campaigns == 0 => String::new(),
            (0, _) => format!("first time, after {all}"),
            (count, Some(rate)) => format!("in {count} of {all}; last time {rate}"),
            (count, None) => format!("in {count} of {all}; not last time"),
        }
    }

    /// The runs that are unknown or ended with an error.
    pub fn undecided(&self) -> Vec<&CampaignRun> {
        self.runs
            .iter()
            .filter(|run| run.reason.is_some())
            .collect()
    }

    pub fn label_of(&self, run: &CampaignRun) -> &str {
        self.configurations
            .get(run.configuration)
            .map_or("", |it| &it.label)
    }

    /// What sets the run apart: its episode, or else its configuration.
    pub(super) fn name_of<'a>(&'a self, run: &'a CampaignRun) -> &'a str {
        run.episode.as_deref().unwrap_or(self.label_of(run))
    }

    pub(super) fn findings(&self) -> &[FindingSummary] {
        self.exploration
            .as_ref()
            .map_or(&[], |it| &it.result.findings)
    }

    pub(super) fn command_of(&self, finding: &FindingSummary) -> String {
        let flags = self.base().map(|base| format!(" {}", base.flags));
        finding.command() + &flags.unwrap_or_default()
    }

    fn exploration_facts(&self) -> Vec<String> {
        let Some(exploration) = self
            .exploration
            .as_ref()
            .filter(|it| !it.result.curves.is_empty())
        else {
            return Vec::new();
        };
        let is_missed = |run: &&CampaignRun| run.outcome() == "unknown" && run.reason.is_none();
        let omitted = exploration.omitted.counts;
        let missed = match self.runs.iter().filter(is_missed).count() + omitted.unknown {
            0 => None,
            count => Some(format!(
                "{count} of the unknown ones only had a fault that never came or was short, or a change that never succeeded"
            )),
        };
        let unlisted = Some(omitted.planned).filter(|count| *count > 0);
        let unlisted = unlisted.map(|count| {
            format!(
                "{} showed nothing new; such are only counted",
                counted(count as u64, "run")
            )
        });
        let facts = missed
            .into_iter()
            .chain(unlisted)
            .chain([exploration.result.reached()])
            .chain(spending_facts(&exploration.result));
        facts
            .chain(exploration.result.notes.iter().cloned())
            .collect()
    }

    pub(super) fn facts(&self) -> impl Iterator<Item = String> {
        let compared = self.base().map(|base| {
            format!(
                "the change is {}, and its base {}",
                base.change, base.commit
            )
        });
        let own = compared
            .into_iter()
            .chain([self.totals()])
            .chain(self.exploration_facts());
        own.chain(self.shortfall())
            .chain(self.comparison())
            .chain(self.warnings())
    }

    fn warnings(&self) -> Vec<String> {
        let warned = self.runs.iter().filter(|run| !run.warnings.is_empty());
        warning::tally(warned.map(|run| {
            (
                format!("run {}", run.id().unwrap_or(&run.seed)),
                &run.warnings,
            )
        }))
    }

    fn undecided_lines(&self) -> Vec<String> {
        let lines = self.undecided().into_iter().map(|run| {
            let reason = clip(run.reason.as_deref().unwrap_or_default(), REASON_CHARS);
            format!(
                "{}: {} · seed {}: {reason}",
                run.outcome(),
                self.name_of(run),
                run.seed
            )
        });
        shortened(lines.collect())
    }

    fn gone_lines(&self) -> impl Iterator<Item = String> {
        self.gone.iter().map(|past| {
            format!(
                "{}: {} {} · {}; last time {}",
                self.absence(past),
                past.id,
                past.system,
                past.words,
                past.rate
            )
        })
    }
}

impl SignatureGroup {
    pub fn status(&self) -> &'static str {
        if self.known.is_some() { "known" } else { "new" }
    }

    /// Its rate in the configurations that have it, and among all runs of its system if there are others.
    pub fn frequency(&self) -> String {
        let tries = self.configurations.values().map(|it| it.tries).sum();
        let own = Rate {
            seen: self.rate.seen,
            tries,
        };
        if tries == self.rate.tries {
            return own.to_string();
        }
        let configurations = counted(self.configurations.len() as u64, "configuration");
        let (seen, all, system) = (own.seen, self.rate.tries, &self.system);
        format!("{own} in {configurations}, {seen} of all {all} runs of {system}")
    }

    /// For a new signature that a narrowed entry explains in some of its runs.
    pub fn partly_known(&self) -> Option<String> {
        (self.known.is_none() && !self.known_runs.is_empty()).then(|| {
            format!(
                "known in {} of its {} runs; seeds and command are of the rest",
                self.known_runs.len(),
                self.runs.len()
            )
        })
    }

    pub fn seed_list(&self) -> String {
        shortened(self.seeds.clone()).join(", ")
    }
}

impl KnownAs {
    pub fn name(&self) -> &str {
        self.title
            .as_deref()
            .or(self.link.as_deref())
            .unwrap_or("known")
    }
}

fn shortened(mut items: Vec<String>) -> Vec<String> {
    if let more @ 1.. = items.len().saturating_sub(LISTED) {
        items.truncate(LISTED);
        items.push(format!("and {more} more"));
    }
    items
}

/// New signatures come last, where they stay on the screen.
pub fn terminal(summary: &CampaignSummary) -> Vec<String> {
    let changed = summary.changed_lines().map(lines::terminal);
    let mut lines: Vec<_> = summary
        .undecided_lines()
        .into_iter()
        .chain(summary.gone_lines())
        .chain(changed.into_iter().flatten())
        .collect();
    for finding in summary.findings().iter().rev() {
        lines.push(format!(
            "{:5}  {}  {}",
            finding.status(),
            finding.id,
            finding.words
        ));
        let details = [
            finding.episode.clone(),
            finding.history(),
            summary.command_of(finding),
        ];
        lines.extend(details.map(|it| format!("       {it}")));
    }
    // One finding stands for the signatures of all its crash points.
    let groups = summary
        .signatures
        .iter()
        .filter(|_| summary.findings().is_empty());
    for group in groups.rev() {
        lines.push(format!(
            "{:5}  {}  {} · {}",
            group.status(),
            group.id,
            group.system,
            group.words
        ));
        let known = group
            .known
            .iter()
            .flat_map(|it| [it.title.clone(), it.link.clone()])
            .flatten();
        let details = known.chain(group.partly_known()).chain([
            format!("{} · seeds {}", group.frequency(), group.seed_list()),
            summary.past_of(group),
            group.command.clone(),
        ]);
        lines.extend(
            details
                .filter(|it| !it.is_empty())
                .map(|it| format!("       {it}")),
        );
    }
    lines.push(format!("{}: {}", summary.title(), summary.headline()));
    lines.extend(summary.facts().map(|fact| format!("  {fact}")));
    lines
}

pub fn markdown(summary: &CampaignSummary) -> String {
    let item = |text: String| format!("- {}\n", escaped(&text));
    let mut text = format!(
        "## {}: {}\n\n",
        escaped(&summary.title()),
        summary.headline()
    );
    text.extend(summary.facts().map(item));
    let has_base = summary.base().is_some();
    for finding in summary
        .findings()
        .iter()
        .filter(|finding| has_base || !finding.is_known)
    {
        let (id, words, episode) = (&finding.id, &finding.words, &finding.episode);
        text += &item(format!(
            "{} {id} {words}: {episode}; {}",
            finding.status(),
            finding.history()
        ));
        if finding.answer() == Some(Answer::Introduced) {
            text += &format!("\n      {}\n\n", one_line(&summary.command_of(finding)));
        }
    }
    if !summary.signatures.is_empty() && !has_base {
        text += "\n| status | signature | failure | runs (95 % interval) | before |\n| --- | --- | --- | --- | --- |\n";
        for group in &summary.signatures {
            let status = match &group.known {
                None => match group.partly_known() {
                    Some(partly) => format!("**new** ({partly})"),
                    None => "**new**".to_owned(),
                },
                Some(known) => match &known.link {
                    Some(link) => {
                        format!("known: [{}](<{}>)", escaped(known.name()), escaped(link))
                    }
                    None => format!("known: {}", escaped(known.name())),
                },
            };
            let failure = escaped(&format!("{} · {}", group.system, group.words));
            let past = summary.past_of(group);
            text += &format!(
                "| {status} | {} | {failure} | {} | {past} |\n",
                escaped(&group.id),
                escaped(&group.frequency())
            );
        }
        text += "\nTo repeat them:\n\n";
        for group in &summary.signatures {
            text += &format!(
                "    {}  # {}\n",
                one_line(&group.command),
                one_line(&group.id)
            );
        }
    }
    text.push('\n');
    text.extend(
        summary
            .gone_lines()
            .chain(summary.undecided_lines())
            .map(item),
    );
    text.extend(summary.changed_lines().map(lines::markdown));
    text
}

/// Workflow commands: an error for each new signature, a notice for each known one, warnings for gaps and those of runs.
pub fn annotations(summary: &CampaignSummary) -> Vec<String> {
    let data = |text: &str| one_line(text).replace('%', "%25");
    let mut lines = Vec::new();
    for finding in summary.findings() {
        let level = match finding.answer() {
            None => continue,
            Some(Answer::Introduced) => "error",
            _ if finding.is_unexplained() => "warning",
            _ => "notice",
        };
        let text = [
            finding.words.clone(),
            finding.history(),
            summary.command_of(finding),
        ]
        .map(|line| data(&line));
        lines.push(format!(
            "::{level} title={} {}::{}",
            finding.status(),
            data(&finding.id),
            text.join("%0A")
        ));
    }
    for group in summary
        .signatures
        .iter()
        .filter(|_| summary.base().is_none())
    {
        lines.push(format!(
            "::{} title={} signature {}::{}%0A{}",
            if group.known.is_some() {
                "notice"
            } else {
                "error"
            },
            group.status(),
            data(&group.id),
            data(&format!(
                "{} · {} · {}",
                group.system,
                group.words,
                group.frequency()
            )),
            data(&group.command)
        ));
    }
    let unfinished = summary
        .shortfall()
        .filter(|_| summary.state == CampaignState::Unfinished);
    for gap in unfinished.into_iter().chain(summary.undecided_lines()) {
        lines.push(format!("::warning title=no result::{}", data(&gap)));
    }
    lines.extend(
        summary
            .changed_lines()
            .into_iter()
            .flat_map(lines::annotations),
    );
    let warnings = summary.warnings().into_iter();
    lines.extend(warnings.map(|warning| format!("::warning::{}", data(&warning))));
    lines
}
