//! `harness sweep`: injects a fault at every crash point of one operation, each on a fresh cluster.

mod asked;

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use harness_core::{
    exit::Exit,
    meta::{self, Meta},
    sweep::{self, Head, SweepOp},
    verdict::Verdict,
};
use harness_lab::{lab::Lab, state::State};
use harness_nemesis::points::Programs;
use harness_report::sweep as shown;
use harness_run::{
    cancel::Cancel,
    clock,
    files::{self, Owner},
    store::RunStore,
    sweep::{Ask, Cell, Journal, Points, SweepError, Swept, Told, Works},
    utc,
};

use asked::{Asked, cells_of, understood};
pub(super) use asked::{fail_by, members, op, points};

use super::lab;
use crate::{
    args::SweepArgs,
    failure::{Failure, chain, make_writable},
    heal,
    options::{ChosenSystem, parse_time},
    progress::Bars,
    terminal,
};

/// Heartbeats over which all sources must be unchanged.
pub(super) const UNCHANGED_HEARTBEATS: u32 = 2;
/// Extra wait, so that the last heartbeat reaches every node.
pub(super) const UNCHANGED_MARGIN: Duration = Duration::from_millis(500);
/// How long the members may take to accept writes again.
pub(super) const RECOVERY_TIMEOUT: Duration = Duration::from_secs(60);
pub fn sweep(args: SweepArgs) -> Result<Exit, Failure> {
    let asked = understood(args)?;
    let choice = asked.args.choice.clone();
    let spec = lab::spec_with(&choice, asked.system.configured.software)?;
    let cells = cells_of(&asked, spec.node_names().len())?;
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
        on_lab(asked, state, up, cells, cancel).await
    })
}

async fn on_lab(
    asked: Asked,
    state: &State,
    up: &Lab,
    cells: usize,
    cancel: &Cancel,
) -> Result<Exit, Failure> {
    let probe = asked.system.configured.on(&[]);
    let heartbeat = probe
        .timing()
        .map_or(Duration::from_secs(5), |timing| timing.heartbeat);
    let unchanged = heartbeat * UNCHANGED_HEARTBEATS + UNCHANGED_MARGIN;
    let (folder, journal) = match asked.resumed {
        Some((folder, journal)) => {
            same_system(journal.head(), &versions(&asked.system, up).await?)?;
            (folder, journal)
        }
        None => begin(&asked, up, unchanged).await?,
    };
    let (members, op) = (asked.members, asked.op);
    let size = match op {
        SweepOp::Join | SweepOp::FailedJoin => members + 1,
        SweepOp::Remove => members,
    };
    let mut made = Vec::new();
    for (number, nodes) in up.nodes.chunks_exact(size).take(cells).enumerate() {
        made.push(Cell {
            system: asked.system.configured.on(nodes),
            nodes: nodes.to_vec(),
            active_ledger: Some(state.root().join(heal::cell_ledger(number))),
            described: Vec::new(),
            shown: Vec::new(),
        });
    }
    let head = journal.head().clone();
    let time = |field: &str, text: &str| parse_time(field, text);
    let ask = Ask {
        unchanged: Duration::from_millis(head.unchanged_ms),
        points: asked.points,
        settle_limit: time("settle-limit", &asked.args.settle_limit)?,
        op_timeout: time("op-timeout", &asked.args.op_timeout)?,
        fault_on: time("fault-on", &asked.args.fault_on)?,
        sample_interval: time("sample-interval", &asked.args.sample_interval)?,
        first: asked.args.first,
        recovery_timeout: RECOVERY_TIMEOUT,
        mends: !asked.args.no_mends,
        meta: meta(&asked.system, &head, up),
        head,
    };
    let bars = Arc::new(Bars::new());
    bars.line(&format!(
        "sweep {}",
        super::sources::shown(&folder).display()
    ));
    let says = Arc::clone(&bars);
    let works = Works {
        ask,
        runs: RunStore::new(&folder, Owner::from_sudo()),
        folder: folder.clone(),
        programs: Arc::new(Programs::default()),
        tell: Arc::new(move |told| tell(&says, told)),
        cancel: cancel.clone(),
    };
    let swept = harness_run::sweep::sweep(works, made, journal).await;
    bars.clear();
    let swept = match swept {
        Ok(swept) => swept,
        Err(SweepError::Interrupted) => return Ok(Exit::Interrupted),
        Err(error @ SweepError::Refused(_)) => return Err(Failure::usage(chain(&error))),
        Err(error) => return Err(Failure::harness(chain(&error))),
    };
    let written = write(&folder, &swept);
    print(&asked.args, &folder, &swept, written.is_ok());
    written.map(|()| exit(&swept))
}

/// Creates the folder and journal of a new sweep.
async fn begin(
    asked: &Asked,
    up: &Lab,
    unchanged: Duration,
) -> Result<(PathBuf, Journal), Failure> {
    let system_versions = versions(&asked.system, up).await?;
    let started_wall_ns = clock::wall_ns();
    let (pattern, named) = match &asked.points {
        Points::Own => (None, Vec::new()),
        Points::Matching(pattern) => (Some(pattern.as_str().to_owned()), Vec::new()),
        Points::Named(names) => (None, names.clone()),
    };
    let head = Head {
        format_version: sweep::FORMAT_VERSION,
        system: asked.system.descriptor.name.to_owned(),
        system_arguments: asked.system.arguments.clone(),
        system_config: asked.system.configured.stored.clone(),
        system_versions,
        suite: up
            .record
            .spec
            .recipe()
            .map_or_else(String::new, |recipe| recipe.suite().to_string()),
        op: asked.op,
        fail_by: asked.fail_by,
        victim: asked.victim,
        fault: asked.fault,
        members: asked.members,
        pattern,
        named,
        started_wall_ns,
        unchanged_ms: u64::try_from(unchanged.as_millis()).unwrap_or(u64::MAX),
    };
    let owner = Owner::from_sudo();
    let by = head
        .fails_by()
        .map_or_else(String::new, |by| format!("-{by}"));
    let kind = format!(
        "{}-{}{by}-{}-{}",
        head.system, head.op, head.victim, head.fault
    );
    let root = asked.args.results.join("sweeps");
    let below = Path::new(&kind).join(utc::compact(started_wall_ns));
    let folder = root.join(&below);
    let made = || -> std::io::Result<PathBuf> {
        files::make_folder(&folder, owner)?;
        files::link_atomic(&below, &root.join("latest"), owner)?;
        std::fs::canonicalize(&folder)
    };
    let folder = made()
        .map_err(|error| Failure::usage(format!("results: {}: {error}", folder.display())))?;
    let journal = Journal::create(&folder, head).map_err(|error| Failure::usage(chain(&error)))?;
    Ok((folder, journal))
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
fn same_system(head: &Head, versions: &BTreeMap<String, String>) -> Result<(), Failure> {
    if head.system_versions == *versions {
        return Ok(());
    }
    let told = |versions: &BTreeMap<String, String>| {
        let each = versions
            .iter()
            .map(|(name, version)| format!("{name} {version}"));
        each.collect::<Vec<_>>().join(", ")
    };
    Err(Failure::usage(format!(
        "resume: the sweep is of {} ({}), and the lab has {}; use a lab with the original versions, or start a new sweep without --resume",
        head.suite,
        told(&head.system_versions),
        told(versions)
    )))
}

/// Metadata shared by the runs of all points.
pub(super) fn meta(system: &ChosenSystem, head: &Head, up: &Lab) -> Meta {
    Meta {
        format_version: meta::FORMAT_VERSION,
        harness_version: env!("CARGO_PKG_VERSION").to_owned(),
        git_commit: option_env!("HARNESS_GIT_COMMIT").map(ToOwned::to_owned),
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

fn tell(bars: &Bars, told: Told) {
    match told {
        Told::Now(text) => bars.live(&text),
        Told::Finished {
            result,
            done,
            total,
            left,
        } => {
            let came = sweep::Came::of(&result);
            let left_in = match result.struck {
                true => came.left,
                false => format!("not injected: {}", result.evidence),
            };
            bars.line(&format!(
                "{done}/{total}  {}  {}  {left_in}  ({:.0} s, {} min left)",
                shown::short(&result.point.function),
                came.outcome,
                Duration::from_millis(result.took_ms).as_secs_f64(),
                left.as_secs().div_ceil(60)
            ));
            bars.live(&format!(
                "sweep {done} of {total} points, about {} min left",
                left.as_secs().div_ceil(60)
            ));
        }
        Told::Open { point, why } => bars.line(&format!("unfinished: {}: {why}", point.function)),
    }
}

fn write(folder: &Path, swept: &Swept) -> Result<(), Failure> {
    let owner = Owner::from_sudo();
    let said = |name: &str, error: &(dyn std::error::Error + 'static)| {
        Failure::harness(format!(
            "{name} was not written: {}; {}, then harness sweep --resume {}",
            chain(error),
            make_writable(error),
            super::sources::shown(folder).display()
        ))
    };
    files::write_json(&folder.join("sweep.json"), &swept.sweep, owner)
        .map_err(|error| said("sweep.json", &error))?;
    let page = shown::page(&swept.sweep).map_err(|error| said("report.html", &error))?;
    files::write_atomic(&folder.join("report.html"), page.as_bytes(), owner)
        .map_err(|error| said("report.html", &error))?;
    if let Some(owner) = owner {
        owner
            .take_tree(folder)
            .map_err(|error| said("the folder", &error))?;
    }
    Ok(())
}

fn print(args: &SweepArgs, folder: &Path, swept: &Swept, has_page: bool) {
    if args.json {
        match serde_json::to_string(&swept.sweep) {
            Ok(text) => terminal::print(&text),
            Err(error) => terminal::say(&format!(
                "harness: cannot encode the results as JSON: {error}"
            )),
        }
    } else if args.minimal {
        terminal::print_lines(&shown::minimal(&swept.sweep));
    } else {
        terminal::print_lines(&shown::table(&swept.sweep));
    }
    let folder = super::sources::shown(folder);
    if has_page {
        terminal::say(&format!("report  {}", folder.join("report.html").display()));
    }
    if swept.open > 0 {
        terminal::say(&format!(
            "{} points are unfinished; harness sweep --resume {}",
            swept.open,
            folder.display()
        ));
    }
}

fn exit(swept: &Swept) -> Exit {
    let verdicts = swept.sweep.results.iter().map(|result| result.verdict);
    let mut exit = Exit::from(Verdict::merge(verdicts));
    if swept.interrupted {
        exit = exit.worst(Exit::Interrupted);
    } else if swept.open > 0 {
        exit = exit.worst(Exit::HarnessFailure);
    }
    exit
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sweep_goes_on_with_the_program_that_it_was_begun_with() {
        let golden = concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/../../results/golden/sweep/trixie-remove-removed-kill.json"
        );
        let text = std::fs::read(golden).expect("a golden sweep");
        let sweep: sweep::Sweep = serde_json::from_slice(&text).expect("a sweep");
        let head = sweep.head;
        let mut versions = head.system_versions.clone();
        assert!(same_system(&head, &versions).is_ok());
        versions.insert("lxd".to_owned(), "5.0.2-5+deb12u6".to_owned());
        let refused = same_system(&head, &versions).unwrap_err();
        let said = refused.to_string();
        assert!(said.contains("the sweep is of trixie"), "{said}");
        assert!(said.contains("lxd 5.0.2-5+deb12u6"), "{said}");
    }
}
