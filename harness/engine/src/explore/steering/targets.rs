//! Reads from a run which changed lines it reached, and where a fault could meet each of them.

use std::collections::BTreeMap;

use harness_core::{
    campaign::lines::{ChangedLine, ChangedLines},
    trigger::FILE_POINT,
    verdict::Verdict,
};
use harness_run::{
    coverage::{Coverage, Entered, lines::ReachedLines},
    load::LoadedRun,
    scenario::file::ScenarioFile,
};
use serde::{Deserialize, Serialize};

use super::{RunLines, features};
use crate::explore::{
    feedback::Point,
    site::{Passes, Phases, signed},
    trial::Trial,
};

/// A function that a node enters later than this after a line has nothing to do with that line.
const NEXT_FUNCTION_NS: i64 = 500_000_000;

/// One line on one node of a run.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Target {
    /// As its trigger names it.
    pub line: String,
    /// `None` if the line runs so often that any phase will do.
    pub phase: Option<usize>,
    /// The line itself, the entry of its function, and that of the next function. A point that the base would not have
    /// is left out, since a failure there could not be compared.
    pub points: Vec<Point>,
}

/// `None` if the run watched no line.
pub fn read(
    trial: &Trial,
    scenario: &ScenarioFile,
    run: &LoadedRun,
    changed: &ChangedLines,
) -> Option<RunLines> {
    let lines = ReachedLines::read(&run.folder).ok().flatten();
    let lines = lines.filter(|lines| !lines.watched.is_empty())?;
    let coverage = Coverage::read(&run.folder).ok().flatten();
    let reader = TargetReader {
        phases: &Phases::of(run),
        entered: coverage.as_ref().map_or(&[], |coverage| &coverage.entered),
    };
    // The steps of a trial that cannot be varied are too many to say which of them matter.
    let of_run = if trial.is_drawn() {
        features::of_scenario(scenario)
    } else {
        features::of_options(scenario)
    };
    let mut reached: BTreeMap<String, features::Features> = BTreeMap::new();
    let mut targets = Vec::new();
    for hit in &lines.reached {
        let is_in_load = |at_ns: &i64| reader.phases.is_in_load(*at_ns);
        if let Some(line) = changed.lines.iter().find(|line| line.place == hit.place)
            && (hit.is_hot || hit.at_ns.iter().any(is_in_load))
        {
            let name = hit.place.trigger();
            let passes = Passes {
                name: &name,
                node: &hit.node,
                process: hit.process.as_deref(),
                at_ns: &hit.at_ns,
            };
            targets.extend(reader.target(line, &passes, hit.is_hot));
            let features = reached.entry(name).or_insert_with(|| of_run.clone());
            features.extend(hit.during.iter().cloned());
        }
    }
    let verdict = run.verdict.as_ref().map(|file| file.verdict);
    Some(RunLines {
        trial: trial.is_drawn().then(|| trial.clone()),
        reached,
        targets,
        is_failing: verdict == Some(Verdict::Invalid),
    })
}

pub(super) struct TargetReader<'a> {
    pub phases: &'a Phases,
    pub entered: &'a [Entered],
}

impl TargetReader<'_> {
    /// The target is in the last phase that passed the line, because an earlier fault could keep the run from there.
    pub fn target(&self, line: &ChangedLine, passes: &Passes<'_>, is_hot: bool) -> Option<Target> {
        let times_ns = passes.at_ns.iter().rev();
        let mut sites = times_ns.filter_map(|at| Some((*at, self.phases.site_of(passes, *at)?)));
        let Some((last_ns, last)) = sites.next().filter(|_| !is_hot) else {
            return self.target_in_any_phase(line, passes).filter(|_| is_hot);
        };
        let first = sites.rfind(|(_, site)| site.phase == last.phase);
        let at_ns = first.as_ref().map_or(last_ns, |(at_ns, _)| *at_ns);
        let phase = last.phase;

        let mut sites = Vec::new();
        if line.has_counterpart {
            sites.extend(first.map(|(_, site)| site));
            sites.push(last);
        }
        let own = self.entries(passes.node).filter(|(entered, entry_ns)| {
            line.functions.contains(&entered.name) && *entry_ns <= at_ns
        });
        let next = self.entries(passes.node).filter(|(_, entry_ns)| {
            (at_ns + 1..=at_ns.saturating_add(NEXT_FUNCTION_NS)).contains(entry_ns)
        });
        let nearest = [
            own.max_by_key(|(_, entry_ns)| *entry_ns),
            next.min_by_key(|(_, entry_ns)| *entry_ns),
        ];
        for (entered, entry_ns) in nearest.into_iter().flatten() {
            sites.extend(self.phases.site_of_entry(entered, entry_ns));
        }
        sites.retain(|site| site.phase == phase);
        Some(Target {
            line: passes.name.to_owned(),
            phase: Some(phase),
            points: Vec::from_iter(sites.into_iter().map(|site| site.point)),
        })
    }

    fn target_in_any_phase(&self, line: &ChangedLine, passes: &Passes<'_>) -> Option<Target> {
        let mut points = Vec::new();
        if line.has_counterpart {
            points.push(self.phases.point_of(passes, 1)?);
        }
        for entered in self.entered {
            if entered.node == passes.node && line.functions.contains(&entered.name) {
                let of_function = Passes {
                    name: &entered.name,
                    ..*passes
                };
                points.push(self.phases.point_of(&of_function, 1)?);
            }
        }
        Some(Target {
            line: passes.name.to_owned(),
            phase: None,
            points,
        })
    }

    /// Each time at which the node entered a function.
    fn entries(&self, node: &str) -> impl Iterator<Item = (&Entered, i64)> {
        let functions = self
            .entered
            .iter()
            .filter(move |entered| entered.node == node && !entered.name.starts_with(FILE_POINT));
        functions.flat_map(|entered| entered.at_ns.iter().map(move |at| (entered, signed(*at))))
    }
}
