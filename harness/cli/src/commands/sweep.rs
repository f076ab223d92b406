//! `harness sweep`: injects a fault at every crash point of one operation, each on a fresh cluster.

mod arguments;

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use harness_core::{
    exit::Exit,
    meta::{self, Meta},
    sweep::{self, SweepHead},
    verdict::Verdict,
};
use harness_engine::{
    failure::{Failure, chain, write_remedy},
    lab::{self, heal},
    observer,
    options::{ChosenSystem, parse_time},
};
use harness_lab::{lab::Lab, state::StateFolder};
use harness_nemesis::points::Programs;
use harness_report::sweep as shown;
use harness_run::{
    cancel::Cancel,
    clock,
    files::{self, FileOwner},
    store::RunStore,
    sweep::{
        Cell, Journal, PointSelection, SweepContext, SweepError, SweepOutcome, SweepProgress,
        SweepRequest,
    },
    utc,
};

use arguments::{ValidatedSweepArgs, cluster_count, validate};
pub(super) use arguments::{fail_by, members, op, points};

use crate::{
    args::{LabFlags, SweepArgs},
    terminal,
};

/// Heartbeats over which all sources must be unchanged.
pub(super) const UNCHANGED_HEARTBEATS: u32 = 2;
/// Extra wait, so that the last heartbeat reaches every node.
pub(super) const UNCHANGED_MARGIN: Duration = Duration::from_millis(500);
/// How long the members may take to accept writes again.
pub(super) const RECOVERY_TIMEOUT: Duration = Duration::from_secs(60);
pub fn sweep(args: SweepArgs) -> Result<Exit, Failure> {
    let options = validate(args)?;
    let choice = options.lab_choice();
    let spec = lab::spec_with(&choice, options.system.configured.software)?;
    let cells = cluster_count(&options, spec.node_names().len())?;
    lab::elevate_for(&spec)?;
    const INTERRUPTED: &str = "harness: interrupted; healing; continue the sweep with --resume";
    let request = lab::LabRequest {
        command: "sweep",
        spec: &spec,
        inventory: choice.lab.as_deref(),
        afterwards: lab::Afterwards::Reuse,
        on_signal: |_, _| INTERRUPTED,
    };
    lab::with_lab(&request, async |state, up, cancel| {
        heal::before_sweep(state, up).await?;
        on_lab(options, state, up, cells, cancel).await
    })
}

async fn on_lab(
    options: ValidatedSweepArgs,
    state: &StateFolder,
    up: &Lab,
    cells: usize,
    cancel: &Cancel,
) -> Result<Exit, Failure> {
    let size = options.nodes_per_cluster();
    let probe = options.system.configured.on(&[]);
    let heartbeat = probe
        .timing()
        .map_or(Duration::from_secs(5), |timing| timing.heartbeat);
    let unchanged = heartbeat * UNCHANGED_HEARTBEATS + UNCHANGED_MARGIN;
    let (folder, journal) = match options.resumed {
        Some((folder, journal)) => {
            require_same_versions(journal.head(), &versions(&options.system, up).await?)?;
            (folder, journal)
        }
        None => create_sweep(&options, up, unchanged).await?,
    };
    let mut made = Vec::new();
    for (number, nodes) in up.nodes.chunks_exact(size).take(cells).enumerate() {
        made.push(Cell {
            system: options.system.configured.on(nodes),
            nodes: nodes.to_vec(),
            active_ledger: Some(state.root().join(heal::cell_ledger(number))),
            described: Vec::new(),
            shown: Vec::new(),
        });
    }
    let head = journal.head().clone();
    let time = |field: &str, text: &str| parse_time(field, text);
    let parameters = SweepRequest {
        unchanged: Duration::from_millis(head.unchanged_ms),
        points: options.points,
        settle_limit: time("settle-limit", &options.args.settle_limit)?,
        op_timeout: time("op-timeout", &options.args.op_timeout)?,
        fault_on: time("fault-on", &options.args.fault_on)?,
        sample_interval: time("sample-interval", &options.args.sample_interval)?,
        first: options.args.first,
        recovery_timeout: RECOVERY_TIMEOUT,
        try_repairs: !options.args.no_mends,
        meta: meta(&options.system, &head, up),
        head,
    };
    observer::note(&format!(
        "sweep {}",
        harness_engine::results::display_path(&folder).display()
    ));
    let works = SweepContext {
        request: parameters,
        runs: RunStore::new(&folder, FileOwner::from_sudo()),
        folder: folder.clone(),
        programs: Arc::new(Programs::default()),
        on_progress: Arc::new(show_progress),
        cancel: cancel.clone(),
    };
    let swept = harness_run::sweep::sweep(works, made, journal).await;
    observer::clear();
    let swept = match swept {
        Ok(swept) => swept,
        Err(SweepError::Interrupted) => return Ok(Exit::Interrupted),
        Err(error @ SweepError::Refused(_)) => return Err(Failure::usage(chain(&error))),
        Err(error) => return Err(Failure::harness(chain(&error))),
    };
    let written = write(&folder, &swept);
    print(&options.args, &folder, &swept, written.is_ok());
    written.map(|()| exit(&swept))
}

/// Creates the folder and journal of a new sweep.
async fn create_sweep(
    options: &ValidatedSweepArgs,
    up: &Lab,
    unchanged: Duration,
) -> Result<(PathBuf, Journal), Failure> {
    let system_versions = versions(&options.system, up).await?;
    let started_wall_ns = clock::wall_ns();
    let (pattern, named) = match &options.points {
        PointSelection::Own => (None, Vec::new()),
        PointSelection::Matching(pattern) => (Some(pattern.as_str().to_owned()), Vec::new()),
        PointSelection::Named(names) => (None, names.clone()),
    };
    let head = SweepHead {
        format_version: sweep::FORMAT_VERSION,
        system: options.system.descriptor.name.to_owned(),
        system_arguments: [
            options.system.arguments.clone(),
            image_arguments(&options.args.choice),
        ]
        .concat(),
        system_config: options.system.configured.stored.clone(),
        system_versions,
        suite: up
            .record
            .spec
            .recipe()
            .map_or_else(String::new, |recipe| recipe.suite().to_string()),
        op: options.op,
        fail_by: options.fail_by,
        victim: options.victim,
        fault: options.fault,
        members: options.members,
        pattern,
        named,
        started_wall_ns,
        unchanged_ms: u64::try_from(unchanged.as_millis()).unwrap_or(u64::MAX),
    };
    let owner = FileOwner::from_sudo();
    let by = head
        .fails_by()
        .map_or_else(String::new, |by| format!("-{by}"));
    let kind = format!(
        "{}-{}{by}-{}-{}",
        head.system, head.op, head.victim, head.fault
    );
    let root = options.args.results.join("sweeps");
    let below = Path::new(&kind).join(utc::compact(started_wall_ns));
    let folder = root.join(&below);
    let made = || -> std::io::Result<PathBuf> {
        files::make_folder(&folder, owner)?;
        files::link_atomic(&below, &root.join("latest"), owner)?;
        std::fs::canonicalize(&folder)
    };
    let folder = made()
        .map_err(|error| Failure::usage(format!("results: {}: {error}", folder.display())))?;
    harness_engine::results::origin::mark(&folder);
    let journal = Journal::create(&folder, head).map_err(|error| Failure::usage(chain(&error)))?;
    Ok((folder, journal))
}

/// The options that chose the system's build. Crash points are specific to it, so their commands repeat them.
fn image_arguments(choice: &LabFlags) -> Vec<String> {
    let suite = choice.suite.iter().map(|suite| ("--suite", suite.clone()));
    let builds = choice.with_file.iter();
    let builds = builds.map(|path| ("--with-file", path.display().to_string()));
    suite
        .chain(builds)
        .flat_map(|(flag, value)| [flag.to_owned(), value])
        .collect()
}

pub(super) async fn versions(
    system: &ChosenSystem,
    up: &Lab,
) -> Result<BTreeMap<String, String>, Failure> {
    let system = system.configured.on(&up.nodes[..1]);
    let versions = system.versions(&up.nodes[0]).await;
    versions.map_err(|error| Failure::usage(chain(&error)))
}

/// Refuses to resume with other versions, because crash points are specific to a binary.
fn require_same_versions(
    head: &SweepHead,
    versions: &BTreeMap<String, String>,
) -> Result<(), Failure> {
    if head.system_versions == *versions {
        return Ok(());
    }
    let update = |versions: &BTreeMap<String, String>| {
        let each = versions
            .iter()
            .map(|(name, version)| format!("{name} {version}"));
        each.collect::<Vec<_>>().join(", ")
    };
    Err(Failure::usage(format!(
        "resume: the sweep is of {} ({}), and the lab has {}; use a lab with the original versions, or start a new sweep without --resume",
        head.suite,
        update(&head.system_versions),
        update(versions)
    )))
}

/// Metadata shared by the runs of all points.
pub(super) fn meta(system: &ChosenSystem, head: &SweepHead, up: &Lab) -> Meta {
    Meta {
        format_version: meta::FORMAT_VERSION,
        harness_version: env!("CARGO_PKG_VERSION").to_owned(),
        git_commit: harness_engine::GIT_COMMIT.map(ToOwned::to_owned),
        system: head.system.clone(),
        config: system.configured.stored.clone(),
        known_behaviour: Some((system.descriptor.known_behaviour)()),
        provider: up.record.spec.kind().name().to_owned(),
        suite: head.suite.clone(),
        image_hash: up.record.image.clone().unwrap_or_default(),
        command_line: std::env::args().collect(),
        ..Meta::default()
    }
}

fn show_progress(update: SweepProgress) {
    match update {
        SweepProgress::Status(text) => observer::status(&text),
        SweepProgress::Finished {
            result,
            done,
            total,
            left,
        } => {
            let summary = sweep::PointSummary::of(&result);
            let left_in = if result.struck {
                summary.left
            } else {
                format!("not injected: {}", result.evidence)
            };
            observer::note(&format!(
                "{done}/{total}  {}  {}  {left_in}  ({:.0} s, {} min left)",
                harness_report::text::function(&result.point.function),
                summary.outcome,
                Duration::from_millis(result.took_ms).as_secs_f64(),
                left.as_secs().div_ceil(60)
            ));
            observer::status(&format!(
                "sweep {done} of {total} points, about {} min left",
                left.as_secs().div_ceil(60)
            ));
        }
        SweepProgress::Unfinished { point, why } => {
            observer::note(&format!("unfinished: {}: {why}", point.function))
        }
    }
}

fn write(folder: &Path, swept: &SweepOutcome) -> Result<(), Failure> {
    let owner = FileOwner::from_sudo();
    let message = |name: &str, error: &(dyn std::error::Error + 'static)| {
        Failure::harness(format!(
            "{name} was not written: {}; {}, then harness sweep --resume {}",
            chain(error),
            write_remedy(error),
            harness_engine::results::display_path(folder).display()
        ))
    };
    files::write_json(&folder.join("sweep.json"), &swept.sweep, owner)
        .map_err(|error| message("sweep.json", &error))?;
    let page = shown::page(&swept.sweep).map_err(|error| message("report.html", &error))?;
    files::write_atomic(&folder.join("report.html"), page.as_bytes(), owner)
        .map_err(|error| message("report.html", &error))?;
    if let Some(owner) = owner {
        owner
            .chown_tree(folder)
            .map_err(|error| message("the folder", &error))?;
    }
    Ok(())
}

fn print(args: &SweepArgs, folder: &Path, swept: &SweepOutcome, has_page: bool) {
    if args.json {
        match serde_json::to_string(&swept.sweep) {
            Ok(text) => terminal::print(&text),
            Err(error) => terminal::eprint(&format!(
                "harness: cannot encode the results as JSON: {error}"
            )),
        }
    } else if args.minimal {
        terminal::print_lines(&shown::minimal(&swept.sweep));
    } else {
        terminal::print_lines(&shown::table(&swept.sweep));
    }
    let folder = harness_engine::results::display_path(folder);
    if has_page {
        terminal::eprint(&format!("report  {}", folder.join("report.html").display()));
    }
    if swept.unfinished > 0 {
        terminal::eprint(&format!(
            "{} points are unfinished; harness sweep --resume {}",
            swept.unfinished,
            folder.display()
        ));
    }
}

fn exit(swept: &SweepOutcome) -> Exit {
    let verdicts = swept.sweep.results.iter().map(|result| result.verdict);
    let mut exit = Exit::from(Verdict::merge(verdicts));
    if swept.interrupted {
        exit = exit.worst(Exit::Interrupted);
    } else if swept.unfinished > 0 {
        exit = exit.worst(Exit::HarnessFailure);
    }
    exit
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn resume_requires_the_original_versions() {
        let golden = concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/../../results/golden/sweep/trixie-remove-removed-kill.json"
        );
        let text = std::fs::read(golden).expect("a golden sweep");
        let sweep: sweep::Sweep = serde_json::from_slice(&text).expect("a sweep");
        let head = sweep.head;
        let mut versions = head.system_versions.clone();
        assert!(require_same_versions(&head, &versions).is_ok());
        versions.insert("lxd".to_owned(), "5.0.2-5+deb12u6".to_owned());
        let refused = require_same_versions(&head, &versions).unwrap_err();
        let message = refused.to_string();
        assert!(message.contains("the sweep is of trixie"), "{message}");
        assert!(message.contains("lxd 5.0.2-5+deb12u6"), "{message}");
    }
}
