//! Checks, stores and reports a finished run. The verdict is printed even if the files cannot be written.

use std::sync::Arc;

use harness_core::{
    exit::Exit,
    seed::Seed,
    verdict::{Verdict, VerdictFile},
};
use harness_run::{
    check::Limits,
    conduct::ConductError,
    judge::{JudgedRun, Judging},
    store::{RunFolder, StoreError},
};

use super::RunCommand;
use crate::{
    commands::results,
    failure::{Failure, chain, is_unwritable, write_remedy},
    progress::ProgressDisplay,
    terminal,
};

pub struct RunEnd {
    pub seed: Seed,
    pub exit: Exit,
    /// `None` if the run was abandoned before checking.
    pub verdict: Option<VerdictFile>,
}

impl RunEnd {
    /// The merged verdict, and the checkers that returned it.
    pub fn deciding_checkers(&self) -> Option<(Verdict, Vec<&str>)> {
        let file = self.verdict.as_ref()?;
        let same = file.results.iter();
        let same = same.filter(|result| result.verdict == file.verdict);
        Some((
            file.verdict,
            same.map(|result| result.checker.as_str()).collect(),
        ))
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

impl RunCommand {
    /// Handles a run that ended with an error. After a write error, the partial history is still checked.
    pub(super) async fn failed(
        &self,
        error: &ConductError,
        folder: &RunFolder,
        seed: Seed,
        bars: &Arc<ProgressDisplay>,
    ) -> Result<RunEnd, Failure> {
        let message = chain(error);
        match error {
            ConductError::Abandoned => {
                return Ok(RunEnd {
                    seed,
                    exit: Exit::Interrupted,
                    verdict: None,
                });
            }
            ConductError::Store(_) | ConductError::Record(_) | ConductError::Sample(_) => {
                if folder.path("history.jsonl").is_file() {
                    // An error here has the same cause as the one reported below.
                    let _ = self.judge(folder, seed, bars).await;
                }
                return Err(Failure::harness(format!(
                    "{message}; {}, or choose another folder with --results DIR, and repeat the run",
                    write_remedy(error)
                )));
            }
            _ => {}
        }
        let logs = folder.path("logs");
        let message = match logs.is_dir() {
            true => format!(
                "{message}; logs are in {}",
                results::display_path(&logs).display()
            ),
            false => message,
        };
        match error {
            ConductError::Nemesis(refused) if refused.is_refusal() => Err(Failure::usage(message)),
            _ => Err(Failure::harness(message)),
        }
    }

    /// Checks the run, prints the verdict, and stores it with the reports.
    pub(super) async fn judge(
        &self,
        folder: &RunFolder,
        seed: Seed,
        bars: &Arc<ProgressDisplay>,
    ) -> Result<RunEnd, Failure> {
        let (folder, bars) = (folder.clone(), Arc::clone(bars));
        let limits = Limits {
            time: self.config.check_timeout,
            memory_bytes: self.config.check_memory_bytes,
            memory_set_by: "--check-memory",
        };
        let as_json = self.args.json;
        tokio::task::spawn_blocking(move || {
            bars.set_status("check: running the checkers");
            let JudgedRun { run, verdict, .. } = results::judge_run(folder, &Judging::new(limits))?;
            let kept = results::with_model(&run, &verdict, |model| {
                let kept = results::write_results(&run, Some(&verdict), model);
                bars.clear();
                results::print_results(model, as_json);
                kept
            });
            for failure in &run.meta.harness_failures {
                terminal::eprint(&format!("harness: {failure}"));
            }
            if run.meta.lab_dirty {
                terminal::eprint("harness: faults are left on the nodes; harness lab heal");
            }
            let mut exit = results::exit(&run.meta, &verdict);
            if let Err(failure) = kept {
                terminal::eprint(&format!("harness: {failure}"));
                exit = exit.worst(failure.exit);
            }
            Ok(RunEnd {
                seed,
                exit,
                verdict: Some(verdict),
            })
        })
        .await
        .map_err(|error| Failure::because("judging panicked", &error))?
    }
}
