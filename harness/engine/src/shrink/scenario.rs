//! The scenario file of the smallest failing run.

use std::path::PathBuf;

use harness_nemesis::plan::lanes::recorded::recorded_lanes;
use harness_run::shrink::candidate::Candidate;
use harness_workloads::scenario::{Condition, ScenarioFile, Versions};

use super::{FailingRun, ShrinkJournal};
use crate::{failure::Failure, run::PreparedRun};

pub(super) fn write(
    failing: &FailingRun,
    best: &Candidate,
    journal: &ShrinkJournal,
) -> Result<PathBuf, Failure> {
    let (recorded, signature) = (&failing.recorded, &failing.signature);
    let (meta, faults) = (&recorded.run.meta, failing.faults(best));
    let mut options = failing.options(best);
    let mut request = recorded.request(options.clone(), &faults, &journal.folder);
    request.in_pool = true;
    options.remove("lab");
    options.extend(PreparedRun::new(&request)?.portable_options(&journal.folder)?);
    let versions: Vec<String> = meta
        .system_versions
        .iter()
        .map(|(package, version)| format!("{package} {version}"))
        .collect();
    let mut kinds: Vec<&str> = faults.iter().map(|fault| fault.kind.as_str()).collect();
    kinds.sort_unstable();
    kinds.dedup();
    let steps = failing
        .steps
        .as_ref()
        .map(|steps| steps.with_parts(&best.operations));
    let scenario = ScenarioFile {
        title: signature.words.clone(),
        summary: format!(
            "Failure {} of run {}, shrunk from {}.",
            signature.id,
            meta.id,
            failing.describe(&failing.original)
        ),
        symptoms: [
            std::slice::from_ref(&signature.checker),
            &signature.symptoms,
        ]
        .concat()
        .join(", "),
        fault_type: kinds.join(", "),
        workload: meta.workload.clone(),
        versions: Versions {
            affected: versions.join(", "),
            ..Versions::default()
        },
        options,
        reproduced: vec![Condition::of_signature(signature)],
        ..steps.unwrap_or_default()
    };
    let text = serde_yaml::to_value(scenario).and_then(|mut file| {
        // Added as YAML, which keeps the order of their fields.
        if !faults.is_empty() {
            file["lanes"] = recorded_lanes(&faults, &recorded.lanes).into();
        }
        serde_yaml::to_string(&file)
    });
    journal.write(
        "shrunk.yaml",
        &text.map_err(|error| Failure::because("encode the scenario", &error))?,
    )
}
