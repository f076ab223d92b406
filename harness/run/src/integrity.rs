//! Finds where a run's folder differs from what the run recorded.
//!
//! A checker cannot tell a short history from a truncated one, so it must not judge a damaged file. A run
//! that reaches its end records the length of each file in `meta.json`. For other runs, `inferred` compares
//! the files with each other.

mod inferred;

use std::{collections::BTreeMap, fs, io, path::Path};

use harness_checkers::{inputs::RunPart, raft};
use harness_core::{
    meta::{
        Meta,
        record::{self, MembershipSettings, WorkloadOrigin},
    },
    verdict::{CheckResult, Verdict},
};
use harness_workloads::{systems, workload};
use serde_json::{Value, json};

use crate::{
    files,
    load::LoadedRun,
    store::{RunFolder, StoreError, failed},
};

const HISTORY: &str = "history.jsonl";
const VIEWS: &str = "views.jsonl";
const LEDGER: &str = "ledger.jsonl";
const LOGS: &str = "logs";
const META: &str = "meta.json";

/// One way in which a folder is not as its run left it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Damage {
    /// `None` if every checker still has its input.
    pub part: Option<RunPart>,
    /// Starts with the name of the file.
    pub text: String,
}

impl Damage {
    fn of(part: RunPart, text: String) -> Self {
        let part = Some(part);
        Self { part, text }
    }
}

/// The part of a run that a file holds, if checkers read it.
fn part_of(name: &str) -> Option<RunPart> {
    match name {
        HISTORY | harness_checkers::revisions::FILE => Some(RunPart::History),
        VIEWS | raft::FILE | harness_checkers::processor::FILE => Some(RunPart::Views),
        LEDGER => Some(RunPart::Ledger),
        _ => Path::new(name).starts_with(LOGS).then_some(RunPart::Logs),
    }
}

/// The present lengths, for [`Meta::files`].
pub fn lengths(folder: &RunFolder) -> Result<BTreeMap<String, u64>, StoreError> {
    let tree = files::tree(folder.folder()).map_err(failed("read", folder.folder()))?;
    let files = tree.into_iter().filter(|(_, file)| file.is_file());
    let named = files.filter_map(|(name, file)| Some((name.to_str()?.to_owned(), file.len())));
    Ok(named.filter(|(name, _)| part_of(name).is_some()).collect())
}

/// Compares the files with their recorded lengths, without reading them.
pub(crate) fn changed_files(folder: &RunFolder, meta: &Meta) -> Vec<Damage> {
    let changed = meta.files.iter().filter_map(|(name, recorded)| {
        let part = part_of(name)?;
        let path = folder.path(name);
        // The loader skips a link among the logs.
        let file = match part {
            RunPart::Logs => fs::symlink_metadata(path),
            _ => fs::metadata(path),
        };
        let found = match file {
            Err(error) if error.kind() == io::ErrorKind::NotFound => "is missing".to_owned(),
            Err(error) => format!("cannot be read: {error}"),
            Ok(file) if !file.is_file() => "is not a regular file".to_owned(),
            Ok(file) if file.len() == *recorded => return None,
            // Healing continues the ledger after the run.
            Ok(file) if file.len() > *recorded && part == RunPart::Ledger => return None,
            Ok(file) => format!("has {} bytes, but the run wrote {recorded}", file.len()),
        };
        Some(Damage::of(part, format!("{name} {found}")))
    });
    changed.collect()
}

/// All damage that the loaded parts of a finished or killed run show.
pub fn damage(run: &LoadedRun) -> Vec<Damage> {
    let mut found = match run.meta.files.is_empty() {
        true => inferred::damage(run),
        false => changed_files(&run.folder, &run.meta),
    };
    let meta = &run.meta;
    // Every run records a phase before its clock starts.
    if meta.phases.is_empty() && meta.started_wall_ns > 0 {
        let text = format!("{META} records no phases");
        found.push(Damage::of(RunPart::Phases, text));
    }
    found.extend(malformed_record(meta));
    // A run that recorded its checkers needs nothing else of its system and workload.
    if !meta.checkers.is_empty() {
        return found;
    }
    for (what, name, is_known) in [
        (
            "system",
            &meta.system,
            systems::stored(&meta.system, &meta.config).is_some(),
        ),
        (
            "workload",
            &meta.workload,
            workload::named(&meta.workload).is_ok(),
        ),
    ] {
        found.extend((!is_known).then(|| Damage {
            part: None,
            text: format!("{META} names the {what} {name:?}, which this harness does not know"),
        }));
    }
    found
}

/// The keys of the run's record that cannot be read. A checker would take their defaults for the run's values.
pub(crate) fn malformed_record(meta: &Meta) -> Vec<Damage> {
    let is_built_in = |name: &str| workload::BUILT_IN.iter().any(|own| own.name == name);
    let data_workload = MembershipSettings::of(meta).data_workload;
    let origin = if is_built_in(&meta.workload) && data_workload.as_deref().is_none_or(is_built_in)
    {
        WorkloadOrigin::BuiltIn
    } else {
        WorkloadOrigin::Added
    };
    let keys = record::malformed_keys(meta, origin).into_iter();
    keys.map(|key| Damage {
        part: None,
        text: format!("{META} has a bad {key}"),
    })
    .collect()
}

/// The stored result of a checker.
fn stored<'a>(run: &'a LoadedRun, checker: &str) -> Option<&'a CheckResult> {
    let mut results = run.verdict.iter().flat_map(|file| &file.results);
    results.find(|result| result.checker == checker)
}

/// Records the lengths of a deliberately altered copy, such as a redacted one, in its `meta.json`. Damage of
/// the original stays visible, and so does the omission of a log that may hold a witness.
pub fn record_copy(original: &LoadedRun, copy: &RunFolder) -> Result<(), StoreError> {
    let mut recorded = original.meta.files.clone();
    let present = lengths(&original.folder)?;
    if recorded.is_empty() {
        if !damage(original).is_empty() {
            return Ok(());
        }
        recorded.clone_from(&present);
    }
    let has_witness = stored(original, LOGS).is_some_and(|logs| logs.verdict == Verdict::Invalid);
    let copied = lengths(copy)?;
    recorded.retain(|name, length| {
        let is_intact = present
            .get(name)
            .is_some_and(|present| *present == *length || name == LEDGER && *present > *length);
        match copied.get(name) {
            Some(copied) if is_intact => *length = *copied,
            // Redaction must not make up for what is lost.
            Some(copied) => *length = (*length).max(copied + 1),
            None => return !is_intact || has_witness || part_of(name) != Some(RunPart::Logs),
        }
        true
    });
    // As a plain value, it keeps the keys of other versions.
    match copy.read_json(META)? {
        Some(Value::Object(mut meta)) if meta.get("files") != Some(&json!(recorded)) => {
            meta.insert("files".to_owned(), json!(recorded));
            copy.write_json(META, &meta)
        }
        _ => Ok(()),
    }
}
