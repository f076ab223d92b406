//! Validates the arguments of `harness sweep` before anything is changed.

use std::path::{Path, PathBuf};

use harness_core::sweep::{FailBy, SweepFault, SweepOp, Victim};
use harness_engine::{
    effects::StoredEffects,
    failure::{Failure, chain},
    lab::LabChoice,
    options::ChosenSystem,
};
use harness_lab::yaml::read_text;
use harness_run::sweep::{Journal, PointSelection};
use regex::Regex;

use crate::{args::SweepArgs, commands::consent};

/// Default initial cluster size for a join.
const MEMBERS_JOIN: usize = 3;
/// Default initial cluster size for a remove: three voters and the member to remove.
const MEMBERS_REMOVE: usize = 4;
/// One member is the subject of the operation, and another receives the request.
const MEMBERS_MIN: usize = 2;
/// Maximum number of names in a `--points` file.
const POINTS_LIMIT: usize = 10_000;

const POINTS_FILE_LIMIT_BYTES: u64 = 8 * 1024 * 1024;

/// Validated arguments.
pub(super) struct ValidatedSweepArgs {
    pub args: SweepArgs,
    pub system: ChosenSystem,
    pub op: SweepOp,
    pub fail_by: Option<FailBy>,
    pub victim: Victim,
    pub fault: SweepFault,
    pub members: usize,
    pub points: PointSelection,
    pub resumed: Option<(PathBuf, Journal)>,
}

fn parse_choice<T: Copy>(
    field: &str,
    given: Option<&str>,
    from: fn(&str) -> Option<T>,
    all: &[&str],
) -> Result<T, Failure> {
    let given = given.unwrap_or_default();
    from(given).ok_or_else(|| {
        Failure::usage(format!(
            "{field}: unknown value {given:?}; there are {}",
            all.join(", ")
        ))
    })
}

fn choice_names<T: Copy>(all: &[T], text: fn(T) -> &'static str) -> Vec<&'static str> {
    all.iter().map(|one| text(*one)).collect()
}

pub(super) fn validate(args: SweepArgs) -> Result<ValidatedSweepArgs, Failure> {
    let system = |name: &str| args.system_options.configure(name)?.restorable("a sweep");
    if let Some(folder) = &args.resume {
        let folder = resume_folder(&args.results, folder)?;
        let journal = Journal::resume(&folder).map_err(|error| Failure::usage(chain(&error)))?;
        let head = journal.head().clone();
        let points = match journal.trace() {
            // Unused: the points come from the journal's trace.
            Some(_) => PointSelection::Own,
            None => points(head.pattern.as_deref(), &head.named)?,
        };
        let mut system = system(&head.system)?;
        if let Some(stored) = (system.descriptor.restore)(&head.system_config) {
            let mut effects = StoredEffects::of(&folder);
            effects.add_system(&stored.stored, &system.configured.stored);
            consent::confirm(&effects, args.consent)?;
            system.configured = stored;
        }
        return Ok(ValidatedSweepArgs {
            system,
            op: head.op,
            fail_by: head.fails_by(),
            victim: head.victim,
            fault: head.fault,
            members: head.members,
            points,
            resumed: Some((folder, journal)),
            args,
        });
    }
    let system = system(&args.system)?;
    let op = op(args.op.as_deref())?;
    let fail_by = fail_by(&system, op, args.fail_by.as_deref())?;
    let victim = parse_choice(
        "victim",
        args.victim.as_deref(),
        Victim::from_word,
        &choice_names(Victim::ALL, Victim::as_str),
    )?;
    let fault = parse_choice(
        "fault",
        Some(&args.fault),
        SweepFault::from_word,
        &choice_names(SweepFault::ALL, SweepFault::as_str),
    )?;
    let fits = match victim {
        Victim::Joiner | Victim::Issuer => op != SweepOp::Remove,
        Victim::Removed => op == SweepOp::Remove,
        Victim::Leader | Victim::Follower => true,
    };
    if !fits {
        let own = match op {
            SweepOp::Remove => Victim::Removed,
            SweepOp::Join | SweepOp::FailedJoin => Victim::Joiner,
        };
        return Err(Failure::usage(format!(
            "victim: a {op} has no {victim}; there are {own}, {}, {}",
            Victim::Leader,
            Victim::Follower
        )));
    }
    let members = members(op, args.members)?;
    let named = match &args.points {
        Some(file) => names_in(file)?,
        None => Vec::new(),
    };
    Ok(ValidatedSweepArgs {
        points: points(args.pattern.as_deref(), &named)?,
        system,
        op,
        fail_by,
        victim,
        fault,
        members,
        resumed: None,
        args,
    })
}

pub(in crate::commands) fn op(given: Option<&str>) -> Result<SweepOp, Failure> {
    let all = choice_names(SweepOp::ALL, SweepOp::as_str);
    parse_choice("op", given, SweepOp::from_word, &all)
}

pub(in crate::commands) fn members(op: SweepOp, given: Option<usize>) -> Result<usize, Failure> {
    let members = given.unwrap_or(match op {
        SweepOp::Remove => MEMBERS_REMOVE,
        SweepOp::Join | SweepOp::FailedJoin => MEMBERS_JOIN,
    });
    if members < MEMBERS_MIN {
        return Err(Failure::usage(format!(
            "members: {members} is too few; use at least {MEMBERS_MIN}"
        )));
    }
    Ok(members)
}

/// Validates `--fail-by`, which applies only to `failed-join`.
pub(in crate::commands) fn fail_by(
    system: &ChosenSystem,
    op: SweepOp,
    given: Option<&str>,
) -> Result<Option<FailBy>, Failure> {
    match (op, given) {
        (SweepOp::FailedJoin, given) => Ok(Some(system.descriptor.join_failure(given)?)),
        (_, None) => Ok(None),
        (op, Some(_)) => Err(Failure::usage(format!(
            "fail-by: a {op} is expected to succeed; leave it out, or use --op failed-join"
        ))),
    }
}

/// Selects the points. Names take precedence over a pattern.
pub(in crate::commands) fn points(
    pattern: Option<&str>,
    named: &[String],
) -> Result<PointSelection, Failure> {
    if !named.is_empty() {
        return Ok(PointSelection::Named(named.to_vec()));
    }
    match pattern {
        None => Ok(PointSelection::Own),
        Some(pattern) => Regex::new(pattern)
            .map(PointSelection::Matching)
            .map_err(|error| Failure::usage(format!("match: {}", chain(&error)))),
    }
}

fn names_in(file: &Path) -> Result<Vec<String>, Failure> {
    let file_error = |what: String| Failure::usage(format!("points: {}: {what}", file.display()));
    let text = read_text(file, POINTS_FILE_LIMIT_BYTES)
        .map_err(|error| Failure::usage(format!("points: {error}")))?;
    let lines = text.lines().map(str::trim);
    let names: Vec<String> = lines
        .filter(|line| !line.is_empty() && !line.starts_with('#'))
        .map(ToOwned::to_owned)
        .collect();
    match names.len() {
        0 => Err(file_error("the file lists no functions".to_owned())),
        count if count > POINTS_LIMIT => Err(file_error(format!(
            "{count} names exceed the limit of {POINTS_LIMIT}"
        ))),
        _ => Ok(names),
    }
}

/// Resolves the value of `--resume` to a folder.
fn resume_folder(results: &Path, given: &Path) -> Result<PathBuf, Failure> {
    let folder = match given.to_str() {
        Some("latest") => results.join("sweeps").join("latest"),
        _ => given.to_owned(),
    };
    std::fs::canonicalize(&folder).map_err(|error| {
        Failure::usage(format!(
            "resume: {}: {error}; name the folder of a sweep (they are in {}), or latest",
            folder.display(),
            results.join("sweeps").display()
        ))
    })
}

impl ValidatedSweepArgs {
    pub fn nodes_per_cluster(&self) -> usize {
        match self.op {
            SweepOp::Join | SweepOp::FailedJoin => self.members + 1,
            SweepOp::Remove => self.members,
        }
    }

    pub fn lab_choice(&self) -> LabChoice {
        let mut choice = LabChoice::from(self.args.choice.clone());
        if let (Some(jobs @ 1..), None, None) = (self.args.jobs, choice.nodes, &choice.lab) {
            choice.nodes = Some(jobs.saturating_mul(self.nodes_per_cluster()));
        }
        choice
    }
}

/// The number of clusters to run in parallel.
pub(super) fn cluster_count(options: &ValidatedSweepArgs, nodes: usize) -> Result<usize, Failure> {
    let needed = options.nodes_per_cluster();
    let (flag, given) = match options.args.jobs {
        Some(jobs) => ("jobs", Some(jobs)),
        None => ("parallel", options.args.parallel),
    };
    let room = nodes / needed;
    let cells = given.unwrap_or(room.max(1));
    if cells == 0 {
        return Err(Failure::usage(format!(
            "{flag}: 0 is too few; use at least 1, or leave it out"
        )));
    }
    if cells > room {
        return Err(Failure::usage(format!(
            "nodes: a sweep of {} with {} members, {cells} at once, needs {} nodes ({needed} for each cluster), and the lab has {nodes}; \
             use a larger lab, a smaller --{flag}, or fewer --members",
            options.op,
            options.members,
            needed.saturating_mul(cells)
        )));
    }
    Ok(cells)
}
