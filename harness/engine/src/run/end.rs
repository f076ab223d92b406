//! Checks, stores and reports a finished run. The verdict is returned even if the files cannot be written.

use std::fmt;

use harness_core::{exit::Exit, seed::Seed, verdict::Verdict};
use harness_report::{Model, terminal, text::shell_word};
use harness_run::{
    cancel::{Cancel, CancelLevel},
    check::Limits,
    conduct::ConductError,
    judge::{JudgedRun, Judging},
    load::LoadedRun,
    node_files::NodeFiles,
    store::{RunFolder, StoreError},
};

use super::PreparedRun;
use crate::{
    failure::{ClassifiedFailure, Failure, Untestable, chain, is_unwritable, write_remedy},
    observer,
    results::{self, known::KnownSignatures},
};

/// How a run ended. It displays as the summary that `harness run` prints.
pub struct RunEnd {
    pub seed: Seed,
    /// The exit code of `harness run`: the verdict, unless the harness failed, was interrupted or left a fault.
    pub exit: Exit,
    pub folder: RunFolder,
    /// Everything that the report shows. `None` if the run was abandoned before checking.
    pub report: Option<Model>,
    /// What went wrong with the harness itself.
    pub problems: Vec<String>,
}

impl RunEnd {
    fn unjudged(folder: &RunFolder, seed: Seed) -> Self {
        Self {
            seed,
            exit: Exit::Interrupted,
            folder: folder.clone(),
            report: None,
            problems: Vec::new(),
        }
    }

    /// Unknown if the run was not judged.
    pub fn verdict(&self) -> Verdict {
        self.report
            .as_ref()
            .map_or(Verdict::Unknown, |report| report.verdict)
    }

    /// The names of the checkers that returned this verdict.
    pub fn checkers_with(&self, verdict: Verdict) -> Vec<&str> {
        let checks = self
            .report
            .iter()
            .flat_map(|report| report.with_verdict(verdict));
        checks.map(|check| check.name.as_str()).collect()
    }
}

impl fmt::Display for RunEnd {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let plain = terminal::Style {
            colour: false,
            width: 0,
        };
        match &self.report {
            Some(report) => f.write_str(&terminal::render(report, plain))?,
            None => writeln!(f, "{} was not judged", self.folder.id())?,
        }
        self.problems
            .iter()
            .try_for_each(|problem| writeln!(f, "{problem}"))
    }
}

/// The failure to create a run folder: exit 255 for a full or unwritable disk, 254 for a bad path.
pub fn folder_failure(error: &StoreError) -> Failure {
    let message = chain(error);
    match error {
        StoreError::Io { source, .. } if is_unwritable(source) => Failure::harness(format!(
            "{message}; {}, or choose another folder with --results DIR",
            write_remedy(error)
        )),
        _ => Failure::usage(message),
    }
}

impl PreparedRun {
    /// Ends the run, and gives up its checks at the next signal. A pool's first signal may only mean that its budget
    /// is spent, which must not cost a finished run its verdict.
    pub(super) async fn end_unless_interrupted(
        &self,
        error: Option<ConductError>,
        folder: &RunFolder,
        seed: Seed,
        files: NodeFiles,
        cancel: &Cancel,
    ) -> (Option<RunEnd>, Option<ClassifiedFailure>) {
        let next_signal = match cancel.is_raised() || self.request.in_pool {
            true => CancelLevel::Leave,
            false => CancelLevel::Stop,
        };
        tokio::select! {
            biased;
            ended = self.end(error, folder, seed, files) => ended,
            () = cancel.reached(next_signal) => {
                let path = results::display_path(folder.folder());
                let path = shell_word(&path.to_string_lossy());
                observer::note(&format!("harness: not judged; to do that: harness check {path}"));
                (Some(RunEnd::unjudged(folder, seed)), None)
            }
        }
    }

    /// Judges the run, unless `error` leaves nothing to judge. After a write error, the partial history is checked.
    async fn end(
        &self,
        error: Option<ConductError>,
        folder: &RunFolder,
        seed: Seed,
        files: NodeFiles,
    ) -> (Option<RunEnd>, Option<ClassifiedFailure>) {
        if error.is_none() {
            observer::status("check: running the checkers");
        }
        match error {
            None => match self.judge(folder, seed, Some(files)).await {
                Ok(end) => (Some(end), None),
                Err(failure) => (None, Some(failure.into())),
            },
            Some(ConductError::Abandoned) => (Some(RunEnd::unjudged(folder, seed)), None),
            Some(
                error
                @ (ConductError::Store(_) | ConductError::Record(_) | ConductError::Sample(_)),
            ) => {
                let failure = Failure::harness(format!(
                    "{}; {}, or choose another folder with --results DIR, and repeat the run",
                    chain(&error),
                    write_remedy(&error)
                ));
                let failure = Some(failure.into());
                if !folder.path("history.jsonl").is_file() {
                    return (None, failure);
                }
                // An error here has the same cause.
                (self.judge(folder, seed, None).await.ok(), failure)
            }
            Some(error @ ConductError::System(_)) => {
                if let Ok(run) = LoadedRun::load_without_history(folder.clone()) {
                    files.keep(folder, &run.meta).await;
                }
                (None, Some(failure_with_logs(&error, folder)))
            }
            Some(error @ ConductError::OtherBuild(_)) => {
                let mut classified = failure_with_logs(&error, folder);
                if let Some(advice) = crate::checkout::own_program_advice(&self.config.values) {
                    classified.failure.message += &format!("; {advice}");
                }
                (None, Some(classified))
            }
            Some(error) => (None, Some(failure_with_logs(&error, folder))),
        }
    }

    /// Checks the run, and stores the verdict with the reports. Unless it is valid, `files` are kept too.
    pub(crate) async fn judge(
        &self,
        folder: &RunFolder,
        seed: Seed,
        files: Option<NodeFiles>,
    ) -> Result<RunEnd, Failure> {
        let mut end = RunEnd::unjudged(folder, seed);
        let limits = Limits {
            time: self.config.check_timeout,
            memory_bytes: self.config.check_memory_bytes,
            memory_set_by: "--check-memory",
        };
        let known = self.known.clone();
        tokio::task::spawn_blocking(move || {
            let JudgedRun { run, verdict, .. } =
                results::judge_run(end.folder.clone(), &Judging::new(limits))?;
            if let Some(files) = files.filter(|_| verdict.verdict != Verdict::Valid) {
                tokio::runtime::Handle::current().block_on(files.keep(&run.folder, &run.meta));
            }
            let known = known.as_ref().unwrap_or(KnownSignatures::built_in());
            let mut report = results::model_with_known(&run, &verdict, known);
            end.exit = results::exit(&run.meta, &verdict);
            end.problems.clone_from(&run.meta.harness_failures);
            if run.meta.lab_dirty {
                end.problems
                    .push("faults are left on the nodes; harness lab heal".to_owned());
            }
            if let Err(failure) = results::write_results(&run, Some(&verdict), &mut report) {
                end.exit = end.exit.worst(failure.exit);
                end.problems.push(failure.message);
            }
            end.report = Some(report);
            Ok(end)
        })
        .await
        .map_err(|error| Failure::because("judging panicked", &error))?
    }
}

/// The failure of a run that could not be completed. Its message says where the nodes' logs are, if they were collected.
fn failure_with_logs(error: &ConductError, folder: &RunFolder) -> ClassifiedFailure {
    let problem = chain(error);
    let logs = folder.path("logs");
    let message = if logs.is_dir() {
        let logs = results::display_path(&logs);
        format!("{problem}; logs are in {}", logs.display())
    } else {
        problem.clone()
    };
    let failure = match error {
        ConductError::OtherBuild(_) => Failure::usage(message),
        ConductError::Nemesis(refused) if refused.is_refusal() => Failure::usage(message),
        _ => Failure::harness(message),
    };
    ClassifiedFailure {
        failure,
        untestable: matches!(error, ConductError::System(_)).then_some(Untestable::NoCluster),
        without_path: Some(problem),
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use harness_workloads::systems::SystemError;

    use super::*;

    #[test]
    fn only_an_error_of_the_system_means_that_no_cluster_formed() {
        let stored = tempfile::tempdir().unwrap();
        std::fs::create_dir(stored.path().join("logs")).unwrap();
        let folder = RunFolder::at(stored.path());
        let not_formed = ConductError::System(SystemError::NotFormed {
            waited: Duration::ZERO,
            detail: "no leader".to_owned(),
        });
        let classified = failure_with_logs(&not_formed, &folder);
        assert_eq!(classified.untestable, Some(Untestable::NoCluster));
        assert!(classified.failure.message.contains("; logs are in "));
        assert_eq!(classified.without_path, Some(chain(&not_formed)));

        let quoting = ConductError::Panicked(chain(&not_formed));
        assert_eq!(failure_with_logs(&quoting, &folder).untestable, None);
    }
}
