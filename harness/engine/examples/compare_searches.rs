//! `cargo run -p harness-engine --example compare_searches -- CAMPAIGN...`
//!
//! Prints for each campaign or exploration the states of membership that its runs reached, and the second in which the
//! first run with each defect ended. A defect is the title of a known signature, or else a signature.

use std::{
    collections::{BTreeMap, BTreeSet},
    error::Error,
    path::{Path, PathBuf},
};

use harness_engine::{
    campaign::stored::{self, StoredCampaign},
    explore::states,
    results::known::KnownSignatures,
};
use harness_run::{load::LoadedRun, store::RunFolder};

fn main() -> Result<(), Box<dyn Error>> {
    for which in std::env::args_os().skip(1).map(PathBuf::from) {
        let campaign = StoredCampaign::open(&stored::find(&which, Path::new("results"))?, None)?;
        let mut reached = BTreeSet::new();
        let mut first_ms: BTreeMap<String, u64> = BTreeMap::new();
        for run in campaign.runs.values().filter(|run| run.verdict.is_some()) {
            let Some(folder) = &run.folder else { continue };
            let loaded = LoadedRun::load(RunFolder::at(&campaign.results().join(folder)))?;
            reached.extend(states(&loaded.views, &loaded.meta.nodes));
            for signature in &run.signatures {
                let defect = match KnownSignatures::built_in().find_in(&loaded, signature) {
                    Some(known) => known.name(),
                    None => format!("{} {}", signature.id, signature.words),
                };
                let at_ms = first_ms.entry(defect).or_insert(run.spent_ms);
                *at_ms = run.spent_ms.min(*at_ms);
            }
        }
        println!("{}: {} states", which.display(), reached.len());
        for (defect, at_ms) in first_ms {
            println!("{:6} s  {defect}", at_ms / 1000);
        }
    }
    Ok(())
}
