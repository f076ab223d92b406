//! Judges a run folder or a history file.
//!
//! Checkers that can read the history's bytes run before it is loaded, so that memory holds their structures
//! or the loaded history, never both. A history that does not fit the memory limit makes the other checkers
//! unknown; it is not an error. Neither is [damage](crate::integrity): it makes `completeness` and the checkers
//! of the damaged file unknown.

use std::{
    fs,
    io::{self, Read as _},
    path::{Path, PathBuf},
    sync::Arc,
};

use harness_checkers::{
    completeness,
    inputs::{RunPart, rests_on_record},
    membership::procedures,
    processor, raft,
    registry::{self, RegistryError},
    revisions,
    verify::Verification,
};
use harness_core::{
    facts::UnknownCause,
    format::{self, Format, FormatError},
    history::History,
    lazy::{Bytes, HistoryText},
    meta::{Meta, RecordedChecker},
    verdict::{
        COMPLETENESS, CheckInput, CheckResult, Checker, Exhausted, HistoryBytes, LogText,
        NOTE_LIMIT, Note, Severity, Verdict, VerdictFile,
    },
};
use harness_workloads::judges;
use serde_json::Value;
use thiserror::Error;

use crate::{
    check::{LimitedBudget, Limits, judge_bytes, judge_one, merge},
    integrity::{self, Damage},
    load::{LoadError, LoadedRun, load_faults, load_meta, readers, refused},
    map::Mapped,
    store::RunFolder,
};

/// The path that means stdin.
pub const STDIN: &str = "-";

/// All of these are errors in the user's input.
#[derive(Debug, Error)]
pub enum JudgeError {
    #[error("options: a run is judged by several checkers; add --checker NAME to select one")]
    OptionsWithoutChecker,
    #[error("{}: a history file does not say how it is to be judged; add --checker NAME (one of {})", path.display(), registry::names().join(", "))]
    FileWithoutChecker { path: PathBuf },
    #[error(transparent)]
    Registry(#[from] RegistryError),
    #[error(transparent)]
    Load(#[from] LoadError),
    #[error("{}", path.display())]
    Read { path: PathBuf, source: io::Error },
    #[error("{}", path.display())]
    Parse { path: PathBuf, source: FormatError },
}

/// Which checkers run, and within which limits.
pub struct Judging<'a> {
    /// `None`: all that the run's `meta.json` calls for.
    pub checker: Option<&'a str>,
    /// Options of `checker`, or null. They override those that the run gives it.
    pub options: Value,
    pub limits: Limits,
    /// Whether each witness goes to the independent verifier.
    pub verify: bool,
}

pub struct JudgedRun {
    pub run: LoadedRun,
    pub verdict: VerdictFile,
    /// The verifier's finding for each witness, if requested.
    pub findings: Vec<Verification>,
    pub damage: Vec<Damage>,
}

impl JudgedRun {
    /// The stored verdict, if it says more than the new one and so must not be replaced.
    pub fn verdict_to_keep(&self) -> Option<&VerdictFile> {
        let (stored, new) = (self.run.verdict.as_ref()?, &self.verdict);
        let loses_witness = |old: &CheckResult| {
            let mut unknown = new
                .results
                .iter()
                .filter(|one| one.verdict == Verdict::Unknown);
            old.verdict == Verdict::Invalid && unknown.any(|one| one.checker == old.checker)
        };
        let says_less = !self.damage.is_empty()
            || new.verdict == Verdict::Unknown && stored.verdict != Verdict::Unknown
            || stored.results.iter().any(loses_witness);
        says_less.then_some(stored)
    }
}

pub struct JudgedFile {
    /// `None` if the checker read the bytes itself, or the history does not fit.
    pub history: Option<History>,
    /// Parser warnings, such as a torn last line.
    pub remarks: Vec<String>,
    pub verdict: VerdictFile,
    /// The verifier's finding for each witness, if requested.
    pub findings: Vec<Verification>,
}

/// One checker of a run, with its result if it has read the bytes itself.
struct Selected {
    checker: Box<dyn Checker>,
    options: Value,
    result: Option<CheckResult>,
}

/// The checkers to run, and what `meta.json` records of others that cannot be made.
type Selection = (Vec<Selected>, Vec<Damage>);

impl Judging<'_> {
    /// All checkers of a run, without the verifier.
    pub fn new(limits: Limits) -> Self {
        Self {
            checker: None,
            options: Value::Null,
            limits,
            verify: false,
        }
    }

    /// Judges a stored run. Writes nothing.
    pub fn folder(&self, folder: RunFolder) -> Result<JudgedRun, JudgeError> {
        let meta = load_meta(&folder)?;
        let (mut selected, unusable) = self.select(&meta)?;
        self.try_bytes(&folder, &meta, &mut selected)?;

        let loading = LimitedBudget::start(self.limits.memory_only());
        let (mut run, exhausted) = match LoadedRun::load_within(folder.clone(), &loading) {
            Ok(run) => (run, None),
            Err(LoadError::History {
                source: FormatError::Exhausted(limit),
                ..
            }) => (LoadedRun::load_without_history(folder)?, Some(limit)),
            Err(error) => return Err(error.into()),
        };
        let mut damage = integrity::damage(&run);
        damage.extend(unusable);
        let malformed = integrity::malformed_record(&meta);
        if self.checker.is_none() && meta.checkers.is_empty() {
            damage.extend(dropped_checkers(&run, &selected));
        }
        let (mut results, mut findings) = (Vec::new(), Vec::new());
        for one in selected {
            let open =
                |name: &'static str| Some((name, Mapped::open(&run.folder.path(name)).ok()?));
            let further = Vec::from_iter(further_files(one.checker.name()).filter_map(open));
            let mut logs = run.log_texts();
            logs.extend(further.iter().map(|(name, bytes)| LogText {
                node: name,
                path: name,
                bytes,
            }));
            let input = run.input(&logs);
            let judge = || match exhausted {
                None => judge_one(&*one.checker, &input, self.limits),
                Some(limit) => too_large(one.checker.name(), limit, &loading),
            };
            let result = despite(&damage, &malformed, one.checker.name(), || {
                completeness::despite_cut_reads(&meta, one.result.unwrap_or_else(judge))
            });
            if exhausted.is_none() {
                findings.extend(self.findings(&one.options, &input, &result));
            }
            results.push(result);
            run.history.forget_values();
        }
        Ok(JudgedRun {
            run,
            verdict: merge(results),
            findings,
            damage,
        })
    }

    fn select(&self, meta: &Meta) -> Result<Selection, JudgeError> {
        let mut named = judges::of_stored_run(meta);
        if let Some(only) = self.checker {
            named.retain(|one| one.name == only);
            if named.is_empty() {
                named.push(RecordedChecker {
                    name: only.to_owned(),
                    options: Value::Null,
                });
            }
        } else if !self.options.is_null() {
            return Err(JudgeError::OptionsWithoutChecker);
        }
        let (mut selected, mut unusable) = (Vec::new(), Vec::new());
        for RecordedChecker { name, mut options } in named {
            match (&mut options, &self.options) {
                (_, Value::Null) => {}
                (Value::Object(stored), Value::Object(given)) => stored.extend(given.clone()),
                (stored, given) => *stored = given.clone(),
            }
            match registry::checker(&name, &options) {
                Ok(checker) => selected.push(Selected {
                    checker,
                    options,
                    result: None,
                }),
                Err(error) if self.checker.is_some() || meta.checkers.is_empty() => {
                    return Err(error.into());
                }
                Err(error) => unusable.push(Damage {
                    part: None,
                    text: match error {
                        RegistryError::Options { .. } => format!("meta.json has bad {error}"),
                        _ => format!(
                            "meta.json names the checker {name:?}, which this harness does not know"
                        ),
                    },
                }),
            }
        }
        Ok((selected, unusable))
    }

    fn try_bytes(
        &self,
        folder: &RunFolder,
        meta: &Meta,
        selected: &mut [Selected],
    ) -> Result<(), LoadError> {
        let Ok(history) = Mapped::open(&folder.path("history.jsonl")) else {
            // Loading the run reports why.
            return Ok(());
        };
        let faults = load_faults(&folder.path("ledger.jsonl"), &mut Vec::new())?;
        let source = HistoryBytes {
            bytes: &history,
            format: Format::Ours,
            threads: readers(),
            release: &|range| history.release(range),
            run: Some((meta, &faults)),
        };
        for one in selected {
            one.result = judge_bytes(&*one.checker, &source, self.limits).map(|(result, _)| result);
        }
        Ok(())
    }

    /// Judges a history file; its format is detected if not given. `load_history` rules out the fast path
    /// over bytes.
    pub fn file(
        &self,
        path: &Path,
        format: Option<Format>,
        load_history: bool,
    ) -> Result<JudgedFile, JudgeError> {
        let path = path.to_owned();
        let Some(name) = self.checker else {
            // No checker would help with a file that is not a text.
            let bytes = path.is_file().then(|| open(&path).ok()).flatten();
            return Err(
                match bytes.map(|bytes| format::refuse_no_text((*bytes).as_ref())) {
                    Some(Err(source)) => JudgeError::Parse { path, source },
                    _ => JudgeError::FileWithoutChecker { path },
                },
            );
        };
        let checker = registry::checker(name, &self.options)?;
        let loading = LimitedBudget::start(self.limits.memory_only());
        let unknown = |limit| JudgedFile::unloaded(too_large(name, limit, &loading), Vec::new());
        let bytes = match open(&path) {
            Ok(bytes) => bytes,
            Err(error) if error.kind() == io::ErrorKind::OutOfMemory => {
                let needed = path.metadata().map_or(0, |metadata| metadata.len());
                return Ok(unknown(refused(&loading, needed)));
            }
            Err(source) => return Err(JudgeError::Read { path, source }),
        };
        let format = format.unwrap_or_else(|| Format::detect((*bytes).as_ref()));
        let text = Arc::new(HistoryText::new(bytes, format));
        let source = HistoryBytes {
            bytes: text.bytes(),
            format,
            threads: readers(),
            release: &|range| text.release(range),
            run: None,
        };
        if !(self.verify || load_history)
            && let Some((result, remarks)) = judge_bytes(&*checker, &source, self.limits)
        {
            return Ok(JudgedFile::unloaded(result, remarks));
        }
        match format::open(&text, source.threads, &loading) {
            Ok(history) => Ok(self.history(&*checker, history)),
            Err(FormatError::Exhausted(limit)) => Ok(unknown(limit)),
            Err(source) => Err(JudgeError::Parse { path, source }),
        }
    }

    fn history(&self, checker: &dyn Checker, history: History) -> JudgedFile {
        let meta = Meta::default();
        let input = CheckInput::of_history(&history, &meta);
        let result = judge_one(checker, &input, self.limits);
        JudgedFile {
            findings: self.findings(&self.options, &input, &result),
            verdict: merge(vec![result]),
            remarks: history.remarks.clone(),
            history: Some(history),
        }
    }

    fn findings(
        &self,
        options: &Value,
        input: &CheckInput<'_>,
        result: &CheckResult,
    ) -> Vec<Verification> {
        match self.verify {
            true => registry::verify(options, input, result),
            false => Vec::new(),
        }
    }
}

impl JudgedFile {
    fn unloaded(result: CheckResult, remarks: Vec<String>) -> Self {
        Self {
            history: None,
            remarks,
            verdict: merge(vec![result]),
            findings: Vec::new(),
        }
    }
}

/// The files of the run that a checker gets among the logs.
fn further_files(checker: &str) -> impl Iterator<Item = &'static str> + use<> {
    let reads_folders = [raft::NAME, harness_checkers::service::NAME].contains(&checker);
    let files = [
        reads_folders.then_some(raft::FILE),
        processor::is_read_by(checker).then_some(processor::FILE),
        (checker == revisions::NAME).then_some(revisions::FILE),
        (checker == procedures::NAME).then_some(procedures::STEPS_FILE),
    ];
    files.into_iter().flatten()
}

/// The checkers of the stored verdict that an older `meta.json` no longer calls for.
fn dropped_checkers(run: &LoadedRun, selected: &[Selected]) -> Option<Damage> {
    let stored = run.verdict.iter().flat_map(|file| &file.results);
    let mut names: Vec<&str> = stored.map(|result| result.checker.as_str()).collect();
    names.retain(|name| selected.iter().all(|one| one.checker.name() != *name));
    let (first, others) = names.split_first()?;
    let more = match others.len() {
        0 => String::new(),
        count => format!(" and {count} more"),
    };
    Some(Damage {
        part: None,
        text: format!("meta.json no longer calls for the checker {first:?}{more} of verdict.json"),
    })
}

/// A checker's result, or unknown if it rests on a damaged file. `completeness` reports all damage.
/// `malformed` is the part of `damage` that is in the run's record.
fn despite(
    damage: &[Damage],
    malformed: &[Damage],
    checker: &str,
    judge: impl FnOnce() -> CheckResult,
) -> CheckResult {
    let matters = |one: &&Damage| match one.part {
        _ if checker == COMPLETENESS => true,
        Some(part) => part.decides(checker),
        None => malformed.contains(one) && rests_on_record(checker),
    };
    let relevant: Vec<&Damage> = damage.iter().filter(matters).collect();
    let Some((first, others)) = relevant.split_first() else {
        return judge();
    };
    let can_prove = |one: &&Damage| one.part.is_some_and(RunPart::proves_in_part);
    if relevant.iter().all(can_prove) {
        let result = judge();
        if result.verdict == Verdict::Invalid {
            return result;
        }
    }
    let summary = match others.len() {
        0 => first.text.clone(),
        more => format!("{}, and {more} more", first.text),
    };
    let mut result = CheckResult::new(checker, Verdict::Unknown, summary);
    let note = |one: &&Damage| Note {
        kind: "damaged".to_owned(),
        severity: Severity::Error,
        text: one.text.clone(),
    };
    result.set_cause(UnknownCause::Other);
    result.notes = relevant.iter().take(NOTE_LIMIT).map(note).collect();
    result
}

/// Maps a regular file; reads stdin or a pipe to its end.
fn open(path: &Path) -> io::Result<Box<dyn Bytes>> {
    if path == Path::new(STDIN) {
        let mut bytes = Vec::new();
        io::stdin().read_to_end(&mut bytes)?;
        return Ok(Box::new(bytes));
    }
    if path.is_file() {
        return Ok(Box::new(Mapped::open(path)?));
    }
    Ok(Box::new(fs::read(path)?))
}

/// The result of a checker whose history does not fit.
fn too_large(checker: &str, limit: Exhausted, loading: &LimitedBudget) -> CheckResult {
    let refusal = loading.refusal().map(|refusal| format!(": {refusal}"));
    let summary = format!(
        "{limit} while reading the history{}",
        refusal.unwrap_or_default()
    );
    let mut result = CheckResult::new(checker, Verdict::Unknown, summary);
    result.set_cause(loading.cause());
    result
}
