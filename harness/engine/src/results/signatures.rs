//! Signatures of stored runs, and the shortest command that repeats a run.

use harness_config::options::{Values, unquoted};
use harness_core::meta::Meta;
pub use harness_report::signature::Signature;
use harness_report::{signature::signatures, text::shell_word};
use harness_run::load::LoadedRun;

use crate::options::RunConfig;

/// Options whose default depends on the lab that happens to be up, or on chance.
const ALWAYS_GIVEN: [&str; 3] = ["nodes", "suite", "seed"];

/// Empty unless the run was judged invalid.
pub fn of_run(run: &LoadedRun) -> Vec<Signature> {
    let verdict = run.verdict.as_ref();
    verdict.map_or_else(Vec::new, |verdict| {
        signatures(&run.meta, verdict, &run.faults)
    })
}

pub fn command_line(arguments: &[String]) -> String {
    let words: Vec<_> = arguments.iter().map(|word| shell_word(word)).collect();
    format!("harness {}", words.join(" "))
}

/// Drops from the arguments of a `run` each option that has its default value.
pub fn without_defaults(meta: &Meta, arguments: &[String]) -> Vec<String> {
    if arguments.first().is_none_or(|command| command != "run") {
        return arguments.to_vec();
    }
    // The system decides the default workload, and both decide the other defaults.
    let (system, workload) = (("system", &*meta.system), ("workload", &*meta.workload));
    let of_no_choice = defaults_with(&[]);
    let of_system = defaults_with(&[system]);
    let of_workload = defaults_with(&[system, workload]);
    let default_of = |flag: &str| {
        let name = flag.strip_prefix("--")?;
        let defaults = match name {
            _ if ALWAYS_GIVEN.contains(&name) => return None,
            "system" => &of_no_choice,
            "workload" => &of_system,
            _ => &of_workload,
        };
        defaults.as_ref()?.get(name).map(unquoted)
    };
    let mut kept = Vec::new();
    let mut rest = arguments.iter().peekable();
    while let Some(argument) = rest.next() {
        let default = default_of(argument);
        if default.is_some() && default.as_ref() == rest.peek().copied() {
            rest.next();
        } else {
            kept.push(argument.clone());
        }
    }
    kept
}

/// All options of a run that is given only these. `None` if this program cannot make such a run.
fn defaults_with(given: &[(&'static str, &str)]) -> Option<Values> {
    let mut values = Values::default();
    for &(name, value) in given {
        values.set(name, value);
    }
    RunConfig::new(values).ok().map(|config| config.values)
}
