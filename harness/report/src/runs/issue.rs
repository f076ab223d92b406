//! The text of a bug report, as GitHub's Markdown, for a reader who does not know the harness.

use harness_core::{
    fault::FaultRecord,
    meta::Meta,
    verdict::{Verdict, VerdictFile},
};
use serde::Serialize;

use crate::{
    Model, number,
    signature::{Signature, with_witnesses},
    text::{self, markdown},
};

const TITLE_CHARS: usize = 200;
const FAULTS_LISTED: usize = 12;
const BACKTRACES_QUOTED: usize = 3;
const STORY_CHARS: usize = 2000;

pub struct IssueInput<'a> {
    pub model: &'a Model,
    pub meta: &'a Meta,
    pub verdict: &'a VerdictFile,
    pub faults: &'a [FaultRecord],
    /// The shortest command that repeats the run.
    pub command: &'a str,
    /// What a checker or invariant requires, by its name.
    pub rule: fn(&str) -> Option<&'static str>,
}

#[derive(Clone, Debug, Serialize)]
pub struct IssueText {
    /// Plain text.
    pub title: String,
    pub body: String,
    pub command: String,
    pub signatures: Vec<Signature>,
}

impl IssueText {
    pub fn new(input: &IssueInput<'_>) -> Self {
        let model = input.model;
        let subject = match model.findings.first() {
            Some(finding) => finding.title.trim_end_matches('.').to_owned(),
            None => format!("{} run of {}", model.headline.word, model.headline.workload),
        };
        let mark = if model.simulated { "SIMULATION: " } else { "" };
        let alarms = model.alarms.iter();
        let mut paragraphs: Vec<_> = alarms
            .map(|alarm| format!("> **{}** {}", alarm.word, markdown(&alarm.text)))
            .collect();
        for (heading, section) in [
            ("Versions", input.versions()),
            ("What was done", input.actions()),
            ("Expected and seen", input.findings()),
            ("How to repeat it", input.commands()),
        ] {
            paragraphs.push(format!("## {heading}"));
            paragraphs.extend(section.into_iter().filter(|text| !text.is_empty()));
        }
        Self {
            title: text::clip(
                &format!("{mark}{}: {subject}", model.headline.system),
                TITLE_CHARS,
            ),
            body: paragraphs.join("\n\n") + "\n",
            command: input.command.to_owned(),
            signatures: model.signatures.clone(),
        }
    }

    /// Title and body as one document.
    pub fn document(&self) -> String {
        format!("# {}\n\n{}", markdown(&self.title), self.body)
    }
}

fn labelled(label: &str, words: &str) -> String {
    let words = markdown(&text::clip(words, STORY_CHARS));
    format!("**{label}:** {words}").trim_end().to_owned()
}

fn bullets(items: impl IntoIterator<Item = String>) -> String {
    let lines: Vec<_> = items
        .into_iter()
        .map(|item| format!("- {}", markdown(&item)))
        .collect();
    lines.join("\n")
}

impl IssueInput<'_> {
    fn versions(&self) -> Vec<String> {
        let meta = self.meta;
        let commit = meta.git_commit.as_deref().unwrap_or_default();
        let harness = format!("{} {commit}", meta.harness_version);
        let packages = meta
            .system_versions
            .iter()
            .map(|(name, version)| (name.as_str(), version.as_str()));
        let all = packages.chain([
            ("Debian suite", meta.suite.as_str()),
            ("kernel", meta.nodes.first().map_or("", |node| &node.kernel)),
            ("provider of the nodes", meta.provider.as_str()),
            ("harness", harness.trim_end()),
        ]);
        let known = all.filter(|(_, version)| !version.is_empty());
        vec![bullets(
            known.map(|(name, version)| format!("{name}: {version}")),
        )]
    }

    fn actions(&self) -> Vec<String> {
        let headline = &self.model.headline;
        let observed = self.faults.iter().filter_map(|fault| {
            let healed = fault.healed_ns.map_or_else(
                || "not healed".to_owned(),
                |ns| format!("healed at {}", number::instant(ns)),
            );
            Some(format!(
                "observed at {}: {}; {healed}",
                number::instant(fault.observed_ns?),
                fault.label
            ))
        });
        let mut faults: Vec<_> = observed.collect();
        let introduction = match faults.len() {
            0 => "No fault was observed.".to_owned(),
            count => format!(
                "{} took effect:",
                number::counted(count as u64, "injected fault")
            ),
        };
        if let more @ 1.. = faults.len().saturating_sub(FAULTS_LISTED) {
            faults.truncate(FAULTS_LISTED);
            faults.push(format!("and {more} more, in report.html"));
        }
        let mut paragraphs = vec![markdown(&format!(
            "The workload {} ran for {} on {}, starting {}. Times count from there.",
            headline.workload, headline.duration, headline.nodes, headline.started
        ))];
        if let Some(scenario) = &self.model.scenario {
            paragraphs.push(labelled("Scenario", &scenario.line()));
            let facts = scenario
                .facts
                .iter()
                .map(|(name, text)| format!("{name}: {text}"));
            paragraphs.push(bullets(facts));
            paragraphs.push("Its steps:".to_owned());
            paragraphs.push(bullets(scenario.shown_steps().iter().map(|step| {
                let outcome = step.outcome.map_or("not tried", |outcome| outcome.as_str());
                format!(
                    "{}: {} ({outcome})",
                    number::instant(step.start_ns),
                    step.step
                )
            })));
        }
        paragraphs.extend([introduction, bullets(faults)]);
        paragraphs
    }

    fn findings(&self) -> Vec<String> {
        let witnesses = with_witnesses(self.meta, self.verdict, self.faults);
        let mut paragraphs = Vec::new();
        for finding in &self.model.findings {
            paragraphs.push(format!("### {}", markdown(&finding.title)));
            let cause = &finding.signatures[0].signature;
            let rule = (self.rule)(&cause.checker).map(|rule| text::full_stop(text::capital(rule)));
            paragraphs.extend(rule.map(|rule| labelled("Expected", &rule)));
            paragraphs.push(labelled(
                "Seen",
                finding.more.as_deref().unwrap_or_default(),
            ));
            paragraphs.push(crate::markdown::steps(finding, true).join("\n"));
            let own = witnesses.iter().find(|(it, _)| it.id == cause.id);
            let edges = own
                .and_then(|(_, witness)| *witness)
                .into_iter()
                .flat_map(|it| &it.edges);
            paragraphs.push(bullets(edges.map(|edge| {
                format!("operation {} before {}: {}", edge.from, edge.to, edge.words)
            })));
            if !finding.log.is_empty() {
                paragraphs.push("Warnings and errors that the nodes logged meanwhile:".to_owned());
                let lines = finding
                    .log
                    .iter()
                    .map(|it| format!("    {:>9}  {}  {}", it.at, it.node, it.text));
                paragraphs.push(lines.collect::<Vec<_>>().join("\n"));
            }
            let known = finding.explanation.iter();
            paragraphs.extend(known.map(|known| labelled("Known behaviour", known)));
            let violated = finding.violated.iter();
            let violated = violated.map(|it| format!("violated {}: {}", it.checker, it.summary));
            let signatures = finding.signatures.iter().map(|one| {
                let listed = one
                    .novelty
                    .iter()
                    .flat_map(|it| it.known.iter().chain(&it.link));
                let listed: String = listed.map(|words| format!("; {words}")).collect();
                format!(
                    "signature {}: {}{listed}",
                    one.signature.id, one.signature.words
                )
            });
            paragraphs.push(bullets(violated.chain(signatures)));
        }
        if paragraphs.is_empty() {
            paragraphs.push("No checker found a violation.".to_owned());
            let unknown = self.model.with_verdict(Verdict::Unknown);
            paragraphs.push(bullets(unknown.map(|check| {
                format!("{} could not decide: {}", check.name, check.summary)
            })));
        }
        for (node, text) in self.model.backtraces().iter().take(BACKTRACES_QUOTED) {
            paragraphs.push(format!("### Backtrace of the crash on {}", markdown(node)));
            paragraphs.push(format!("    {}", text.replace('\n', "\n    ")));
        }
        paragraphs
    }

    fn commands(&self) -> Vec<String> {
        let folder = text::shell_word(&self.model.headline.folder);
        vec![
            "A run can bring shell steps, programs, folders to delete and a `lab.yaml`, and repeating it uses them **as root**. `harness replay --dry-run` lists them, and `harness replay --untrusted` refuses a run that has any. `harness run` does not ask, so read the files that it names.".to_owned(),
            "On a fresh cluster. The seed repeats the plan, not the timing, so it may take several tries:".to_owned(),
            format!("    {}", self.command),
            "The archive that `harness export` writes has the logs, the history, `report.html` and the input files. Where it was unpacked:".to_owned(),
            format!("    harness check {folder}     # judges the recorded run again, without a cluster\n    harness replay {folder}    # runs it again with the recorded faults"),
        ]
    }
}
