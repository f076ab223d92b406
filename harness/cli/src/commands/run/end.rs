//! The end of a run: what was recorded is judged, kept and reported. A disk that takes nothing costs the files, never the verdict.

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

use super::Session;
use crate::{
    commands::sources,
    failure::{Failure, chain, is_unwritable, make_writable},
    progress::Bars,
    terminal,
};

/// What came of one run.
pub struct RunEnd {
    pub seed: Seed,
    pub exit: Exit,
    /// None if it was left without judging.
    pub verdict: Option<VerdictFile>,
}

impl RunEnd {
    /// The merged verdict, and the checkers that say the same.
    pub fn found(&self) -> Option<(Verdict, Vec<&str>)> {
        let file = self.verdict.as_ref()?;
        let same = file.results.iter();
        let same = same.filter(|result| result.verdict == file.verdict);
        Some((
            file.verdict,
            same.map(|result| result.checker.as_str()).collect(),
        ))
    }
}

/// Why a run has no folder. A path that cannot be is a matter of usage, a disk that takes nothing is not.
pub fn no_folder(error: &StoreError) -> Failure {
    let message = chain(error);
    match error {
        StoreError::Io { source, .. } if is_unwritable(source) => Failure::harness(format!(
            "{message}; {}, or choose another folder with --results DIR",
            make_writable(error)
        )),
        _ => Failure::usage(message),
    }
}

impl Session {
    /// A run that did not come to its end. What was recorded until the disk took no more is judged all the same.
    pub(super) async fn failed(
        &self,
        error: &ConductError,
        folder: &RunFolder,
        seed: Seed,
        bars: &Arc<Bars>,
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
                    // What it cannot do either has the same reason.
                    let _ = self.judge(folder, seed, bars).await;
                }
                return Err(Failure::harness(format!(
                    "{message}; {}, or choose another folder with --results DIR, and repeat the run",
                    make_writable(error)
                )));
            }
            _ => {}
        }
        let logs = folder.path("logs");
        let message = match logs.is_dir() {
            true => format!("{message}; logs are in {}", sources::shown(&logs).display()),
            false => message,
        };
        match error {
            ConductError::Nemesis(refused) if refused.is_refusal() => Err(Failure::usage(message)),
            _ => Err(Failure::harness(message)),
        }
    }

    /// Judges what was recorded, prints the verdict, and keeps it with its reports.
    pub(super) async fn judge(
        &self,
        folder: &RunFolder,
        seed: Seed,
        bars: &Arc<Bars>,
    ) -> Result<RunEnd, Failure> {
        let (folder, bars) = (folder.clone(), Arc::clone(bars));
        let limits = Limits {
            time: self.config.check_timeout,
            memory_bytes: self.config.check_memory_bytes,
            memory_set_by: "--check-memory",
        };
        let as_json = self.args.json;
        tokio::task::spawn_blocking(move || {
            bars.live("check: judging what was recorded");
            let JudgedRun { run, verdict, .. } = sources::judge_run(folder, &Judging::new(limits))?;
            let kept = sources::with_model(&run, &verdict, |model| {
                let kept = sources::keep(&run, Some(&verdict), model);
                bars.clear();
                sources::print_results(model, as_json);
                kept
            });
            for failure in &run.meta.harness_failures {
                terminal::say(&format!("harness: {failure}"));
            }
            if run.meta.lab_dirty {
                terminal::say("harness: faults are left on the nodes; harness lab heal");
            }
            let mut exit = sources::exit(&run.meta, &verdict);
            if let Err(failure) = kept {
                terminal::say(&format!("harness: {failure}"));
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
