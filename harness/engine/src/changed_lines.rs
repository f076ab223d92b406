//! The option `changed-lines`, by which the runs of a comparison learn where the changed lines are in their builds,
//! and the counts that a comparison keeps of the lines that its runs have reached.

use std::{collections::HashSet, path::Path};

use harness_config::{options::Values, yaml};
use harness_core::{
    campaign::{CampaignPlan, lines::ChangedLines},
    exit::Exit,
};
use harness_nemesis::line_points::{LinePlan, SideOfLines};
use harness_run::{coverage::lines::ReachedLines, store::RunFolder};

use crate::{
    builds::BuildPaths,
    failure::{Failure, chain},
};

pub(crate) const OPTION: &str = "changed-lines";
/// Far more than the file of the largest change that is watched.
const MAX_FILE_BYTES: u64 = 64 << 20;

/// What the option says about a run with these options. `None` also if the run has another build than the two that
/// were compared, as a replay with `--with-file` has.
pub(crate) fn side_of_run(values: &Values) -> Result<Option<SideOfLines>, Failure> {
    // The nodes of an upgrade run two builds, and the addresses of one mean nothing in the other.
    let has_one_build = values.get(BuildPaths::UPGRADE_FROM).is_none();
    let Some(file) = values.text(OPTION).filter(|_| has_one_build) else {
        return Ok(None);
    };
    let refusal = |problem: String| {
        Failure::usage(format!(
            "{OPTION}: {file} is no file that --base has made ({problem}); leave the option out"
        ))
    };
    let text = yaml::read_text(Path::new(file), MAX_FILE_BYTES);
    let text = text.map_err(|error| refusal(chain(&error)))?;
    let plan: LinePlan = serde_json::from_str(&text).map_err(|error| refusal(chain(&error)))?;
    let builds = BuildPaths::parse(values.text(BuildPaths::OPTION).unwrap_or_default());
    Ok(plan.for_builds(&Vec::from(builds)))
}

/// The counts of an exploration with a base.
pub(crate) fn of_plan(plan: &mut CampaignPlan) -> Option<&mut ChangedLines> {
    plan.exploration.as_mut()?.base.as_mut()?.lines.as_mut()
}

/// Counts the lines that a run has reached. A run without a verdict has tested nothing, and one on the base has no
/// record of lines.
pub(crate) fn count_run(lines: &mut ChangedLines, folder: Option<&Path>, exit: Exit) {
    let is_judged = matches!(exit, Exit::Valid | Exit::Invalid | Exit::Unknown);
    let Some(folder) = folder.filter(|_| is_judged) else {
        return;
    };
    match ReachedLines::read(&RunFolder::at(folder)) {
        Ok(Some(run)) => add_reached(lines, &run),
        Ok(None) => {}
        Err(error) => lines.add_problem(&chain(&error)),
    }
}

fn add_reached(lines: &mut ChangedLines, run: &ReachedLines) {
    let watched: HashSet<_> = run.watched.iter().collect();
    let reached: HashSet<_> = run.reached.iter().map(|line| &line.place).collect();
    lines.add_run(
        |place| watched.contains(place),
        |place| reached.contains(place),
    );
    for problem in &run.problems {
        lines.add_problem(problem);
    }
}

/// Gives the merged plan the sums of the shards' counts.
pub(crate) fn merge<'a>(merged: &mut CampaignPlan, shards: impl Iterator<Item = &'a CampaignPlan>) {
    let mut of_shards =
        shards.filter_map(|plan| plan.exploration.as_ref()?.base.as_ref()?.lines.as_ref());
    if let (Some(sum), Some(first)) = (of_plan(merged), of_shards.next()) {
        sum.clone_from(first);
        of_shards.for_each(|shard| sum.merge(shard));
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use harness_core::{
        campaign::{
            CampaignRun, CampaignState, Configuration,
            comparison::Base,
            exploration::Exploration,
            lines::{ChangedLine, LineKind, SourceLine},
        },
        verdict::Verdict,
    };
    use harness_report::campaign::{CampaignSummary, SignatureHistory, page, text};
    use harness_run::coverage::lines::{FILE, ReachedLine};

    use super::*;

    /// The stored plan of a search with two changed lines, after one run that has reached these.
    fn plan_after_run(reached: &[u32], exit: Exit) -> CampaignPlan {
        let place = |line| SourceLine::new("src/db.c", line);
        let mut lines = ChangedLines::default();
        let mut run = ReachedLines::default();
        for line in [10, 20] {
            lines
                .lines
                .push(ChangedLine::new(place(line), LineKind::Code));
            run.watched.push(place(line));
        }
        for line in reached {
            run.reached
                .push(ReachedLine::new(place(*line), "n1", vec![-1]));
        }
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join(FILE), serde_json::to_vec(&run).unwrap()).unwrap();
        count_run(&mut lines, Some(folder.path()), exit);
        let mut base = Base::default();
        base.lines = Some(lines);
        let plan = CampaignPlan {
            configurations: vec![Configuration {
                label: "db".to_owned(),
                system: "db".to_owned(),
                simulated: false,
                files: [].into(),
                options: [].into(),
            }],
            exploration: Some(Exploration {
                base: Some(base),
                ..Exploration::default()
            }),
            state: CampaignState::Complete,
            ..CampaignPlan::default()
        };
        serde_json::from_slice(&serde_json::to_vec(&plan).unwrap()).unwrap()
    }

    fn summary_of(plan: &CampaignPlan) -> CampaignSummary {
        let run = CampaignRun {
            verdict: Some(Verdict::Valid),
            ..CampaignRun::default()
        };
        CampaignSummary::new(plan, vec![run], &|_| None, &SignatureHistory::default())
    }

    #[test]
    fn a_search_that_ran_no_changed_line_is_no_pass() {
        for (reached, exit, headline) in [
            (&[][..], Exit::Unknown, ", but 0 of 2 changed lines ran"),
            (&[10], Exit::Valid, ", but only 1 of 2 changed lines ran"),
            (&[10, 20], Exit::Valid, "; 2 of 2 changed lines ran"),
        ] {
            let summary = summary_of(&plan_after_run(reached, Exit::Valid));
            assert_eq!(summary.exit(false), exit);
            assert_eq!(summary.headline(), format!("no failure found{headline}"));
            for output in [
                text::terminal(&summary).concat(),
                text::markdown(&summary),
                page::render(&summary, &|_| None).unwrap(),
            ] {
                assert!(output.contains("src/db.c:20"), "{output}");
                let is_warned = text::annotations(&summary).concat().contains("::warning");
                assert_eq!(is_warned, reached.len() < 2);
            }
        }
    }

    #[test]
    fn shards_add_their_lines_but_a_run_without_a_verdict_does_not() {
        let shards = [
            plan_after_run(&[], Exit::Valid),
            plan_after_run(&[10], Exit::Invalid),
            plan_after_run(&[20], Exit::HarnessFailure),
        ];
        let mut merged = shards[0].clone();
        merge(&mut merged, shards.iter());
        let lines = &of_plan(&mut merged).unwrap().lines;
        let counts = lines.iter().map(|line| (line.runs, line.watched_runs));
        assert_eq!(Vec::from_iter(counts), [(1, 2), (0, 2)]);
    }
}
