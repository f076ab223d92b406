//! `harness list` and `harness show`.

use std::{collections::BTreeSet, time::Duration};

use harness_core::{exit::Exit, length, verdict::Verdict};
use harness_engine::{
    failure::Failure,
    options::CHECK_MEMORY_MIB,
    results::{
        self,
        catalog::{self, Catalog},
    },
};
use harness_report::{
    number::{self, NS_PER_S},
    runs::index::IndexedRun,
    text, wall,
};
use harness_run::clock;
use harness_workloads::{systems, workload};
use serde_json::{Value, json};

use crate::{
    args::{ListArgs, ShowArgs},
    terminal,
};

/// Longer names do not widen their column.
const NAME_COLUMN_CHARS: usize = 56;
/// With less room than this in a terminal, a finding gets its own line.
const FINDING_CHARS_MIN: usize = 40;

/// Lists stored runs, including broken ones, newest first.
pub fn list(args: ListArgs) -> Result<Exit, Failure> {
    let now_s = clock::wall_ns() / NS_PER_S;
    let since_s = args
        .since
        .as_deref()
        .map(|text| parse_since(text, now_s))
        .transpose()?;
    if args.write_index {
        terminal::eprint(&format!(
            "wrote {}",
            catalog::write_index(&args.results)?.display()
        ));
    }
    let mut runs = Catalog::open(&args.results).runs()?;
    check_names(&args, &runs)?;
    let stored = runs.len();
    runs.retain(|run| run.started_s >= since_s && matches(&args, run));
    let matching = runs.len();
    runs.truncate(args.limit);
    if args.json {
        let described = runs.into_iter().map(|run| {
            let folder = results::display_path(&args.results.join(&run.folder));
            json!(IndexedRun {
                folder: folder.display().to_string(),
                ..run
            })
        });
        crate::json::print(described.collect::<Value>());
    } else if stored == 0 {
        terminal::eprint(&format!(
            "no runs in {}; harness run makes one",
            args.results.join("runs").display()
        ));
    } else if matching == 0 {
        terminal::eprint(&format!(
            "no match among {}",
            number::counted(stored as u64, "run")
        ));
    } else {
        print_runs(&runs, now_s);
    }
    if matching > args.limit {
        terminal::eprint(&format!(
            "the newest {} of {matching}; -n {matching} lists all",
            args.limit
        ));
    }
    Ok(Exit::Valid)
}

/// Seconds since 1970.
fn parse_since(text: &str, now_s: u64) -> Result<u64, Failure> {
    // A bare 7 is hardly meant as seconds.
    let ago = length::parse(text)
        .filter(|_| text.contains(char::is_alphabetic))
        .map(|time| now_s.saturating_sub(time.as_secs()));
    // A date may lack the time, or its seconds.
    let date = || {
        ["", ":00", "T00:00:00"]
            .iter()
            .find_map(|rest| wall::stamp_in(format!("{text}{rest}").as_bytes()))
    };
    ago.or_else(|| Some(date()? / NS_PER_S)).ok_or_else(|| {
        Failure::usage(format!("since: {text:?} is neither a duration with its unit nor a date; write 12h, 7d, 2026-12-24 or 2026-12-24T18:00"))
    })
}

/// Rejects a misspelt system or workload, whose empty list would read as "nothing failed".
fn check_names(args: &ListArgs, runs: &[IndexedRun]) -> Result<(), Failure> {
    let mut systems = BTreeSet::from_iter(systems::SYSTEMS.all().iter().map(|one| one.name));
    let mut workloads = BTreeSet::from_iter(workload::WORKLOADS.all().iter().map(|one| one.name));
    systems.extend(runs.iter().filter_map(|run| run.system.as_deref()));
    workloads.extend(runs.iter().filter_map(|run| run.workload.as_deref()));
    for (option, given, names) in [
        ("system", &args.system, systems),
        ("workload", &args.workload, workloads),
    ] {
        if let Some(given) = given.as_deref().filter(|given| !names.contains(given)) {
            return Err(Failure::usage(format!(
                "{option}: no run can have {given:?}; choose from {}",
                Vec::from_iter(names).join(", ")
            )));
        }
    }
    Ok(())
}

/// Glyph and word.
fn state(run: &IndexedRun) -> (&'static str, &'static str) {
    match run.verdict {
        Some(verdict) => (verdict.glyph(), verdict.as_str()),
        None if run.running => ("…", "running"),
        None => ("-", "not judged"),
    }
}

fn matches(args: &ListArgs, run: &IndexedRun) -> bool {
    let has_signature = |wanted: &String| {
        let wanted = wanted.to_lowercase();
        run.signatures.iter().any(|signature| {
            signature.id.starts_with(&wanted)
                || signature.general_id().starts_with(&wanted)
                || signature.words.to_lowercase().contains(&wanted)
                || signature.symptoms.contains(&wanted)
        })
    };
    (!args.failed || run.verdict == Some(Verdict::Invalid))
        && (args.verdict.is_empty() || args.verdict.contains(&state(run).1.replace(' ', "-")))
        && (args.system.is_none() || args.system == run.system)
        && (args.workload.is_none() || args.workload == run.workload)
        && args.signature.as_ref().is_none_or(has_signature)
}

fn age(time: Duration) -> String {
    match time.as_secs() / 60 {
        minutes @ ..100 => format!("{minutes} min ago"),
        minutes @ 100..2880 => format!("{} h ago", minutes / 60),
        minutes => format!("{} d ago", minutes / 1440),
    }
}

/// `incus 7.0.2-2 · membership · partition`, or the release and the scenario.
fn test_of(run: &IndexedRun) -> String {
    let nemesis = run
        .nemesis
        .as_ref()
        .filter(|it| !["", "none"].contains(&it.as_str()));
    let parts = match &run.scenario {
        Some(scenario) => [run.release.as_ref(), Some(scenario), None],
        None => [run.release.as_ref(), run.workload.as_ref(), nemesis],
    };
    let parts: Vec<&str> = parts.into_iter().flatten().map(String::as_str).collect();
    if parts.is_empty() {
        run.name.clone()
    } else {
        text::clip(&parts.join(" · "), text::VALUE_CHARS)
    }
}

fn print_runs(runs: &[IndexedRun], now_s: u64) {
    let widths = runs.iter().map(|run| test_of(run).chars().count());
    let names = widths
        .filter(|width| *width <= NAME_COLUMN_CHARS)
        .max()
        .unwrap_or(0);
    for run in runs {
        let (glyph, word) = state(run);
        let age = run
            .started_s
            .map(|start_s| age(Duration::from_secs(now_s.saturating_sub(start_s))));
        let mark = if run.simulated == Some(true) {
            "  SIMULATION"
        } else {
            ""
        };
        let head = format!(
            "{glyph} {word:<10} {}  {:<names$}{mark}  {:>10}",
            run.id,
            test_of(run),
            age.unwrap_or_default()
        );
        let head = head + if run.interrupted { "  INTERRUPTED" } else { "" };
        let mut parts = Vec::from_iter(run.signatures.first().map(|first| first.id.clone()));
        parts
            .extend((run.signatures.len() > 1).then(|| format!("(+{})", run.signatures.len() - 1)));
        parts.extend(run.finding.clone());
        parts.extend(run.phase.iter().map(|phase| format!("phase: {phase}")));
        parts.extend(run.remarks.iter().map(|remark| format!("({remark})")));
        let finding = parts.join(" ");
        let room = terminal::stdout_columns()
            .unwrap_or(usize::MAX)
            .saturating_sub(head.chars().count() + 2);
        if room >= FINDING_CHARS_MIN.min(finding.chars().count()) {
            terminal::print(format!("{head}  {}", text::clip(&finding, room)).trim_end());
        } else {
            terminal::print(&head);
            terminal::print(&format!("    {finding}"));
        }
    }
}

/// Prints a stored run's results as `run` did. Exits with 0 for any verdict, because it checks nothing.
pub fn show(args: ShowArgs) -> Result<Exit, Failure> {
    let run = results::load(
        &results::store(&args.results),
        &args.run,
        CHECK_MEMORY_MIB,
        "harness show",
    )?;
    let verdict = results::stored_verdict(&run)?;
    super::results::print_results(&results::model(&run, &verdict), args.json);
    Ok(Exit::Valid)
}
