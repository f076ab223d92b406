//! Whether a run's signatures are known defects, and whether earlier runs have them.

use harness_report::{
    Model, model::finding::Novelty, number::NS_PER_S, runs::index::IndexedRun, wall,
};
use harness_run::load::LoadedRun;

use super::{catalog::Catalog, known::Matcher, signatures::Signature};

/// Sets the novelty of each signature in `model`.
pub(super) fn add(run: &LoadedRun, matcher: &Matcher<'_>, model: &mut Model) {
    if model.findings.is_empty() {
        return;
    }
    let earlier = earlier_runs(run);
    let findings = model.findings.iter_mut();
    for one in findings.flat_map(|finding| &mut finding.signatures) {
        let entry = matcher.find(&one.signature);
        one.novelty = Some(Novelty {
            known: entry.map(|entry| matcher.title(entry)),
            link: entry.and_then(|entry| entry.link.clone()),
            earlier: seen(&earlier, &one.signature),
        });
    }
}

/// The runs of the same results folder that started earlier. Empty for a run outside a results folder.
fn earlier_runs(run: &LoadedRun) -> Vec<IndexedRun> {
    let all = super::results_of(run).and_then(|results| Catalog::open(&results).runs().ok());
    let mut all = all.unwrap_or_default();
    // An id starts with the time, so ids sort by age.
    all.retain(|other| *other.id < *run.meta.id);
    all
}

/// How many of the runs have the signature, and the day of the first.
fn seen(runs: &[IndexedRun], signature: &Signature) -> Option<(u64, String)> {
    let has_it = |run: &&IndexedRun| run.signatures.iter().any(|own| own.id == signature.id);
    let with_it = runs.iter().filter(has_it);
    let first_s = with_it.clone().filter_map(|run| run.started_s).min()?;
    let time = wall::utc(first_s.saturating_mul(NS_PER_S));
    let day = time.split(' ').next()?.to_owned();
    Some((with_it.count() as u64, day))
}
