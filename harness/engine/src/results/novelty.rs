//! Whether a run's signatures are known defects, and whether earlier runs have them.

use harness_core::verdict::VerdictFile;
use harness_report::{
    Model, model::finding::Novelty, number::NS_PER_S, runs::index::IndexedRun, wall,
};
use harness_run::load::LoadedRun;

use super::{catalog::Catalog, known::KnownSignatures, signatures::Signature};

pub(super) fn add(run: &LoadedRun, verdict: &VerdictFile, model: &mut Model) {
    if model.findings.is_empty() {
        return;
    }
    let (known, earlier) = (KnownSignatures::built_in(), earlier_runs(run));
    for one in model.findings.iter_mut().flat_map(|it| &mut it.signatures) {
        let entry = known.find_by(run, Some(verdict), &one.signature);
        one.novelty = Some(Novelty {
            known: entry.map(|entry| known.name_in(entry, run)),
            link: entry.and_then(|entry| entry.link.clone()),
            earlier: seen(&earlier, &one.signature),
        });
    }
}

/// Empty for a run outside a results folder. An id starts with the time.
fn earlier_runs(run: &LoadedRun) -> Vec<IndexedRun> {
    let all = super::results_of(run).and_then(|results| Catalog::open(&results).runs().ok());
    let mut all = all.unwrap_or_default();
    all.retain(|other| *other.id < *run.meta.id);
    all
}

fn seen(runs: &[IndexedRun], signature: &Signature) -> Option<(u64, String)> {
    let has_it = |run: &&IndexedRun| run.signatures.iter().any(|it| it.id == signature.id);
    let with_it = runs.iter().filter(has_it);
    let first_s = with_it.clone().filter_map(|run| run.started_s).min()?;
    let time = wall::utc(first_s.saturating_mul(NS_PER_S));
    let day = time.split(' ').next()?.to_owned();
    Some((with_it.count() as u64, day))
}
