//! Just-in-time linearization (Lowe 2017), with the memoization of Wing and Gong's search (1993).
//!
//! ```text
//! time ──────────────────────────────────────────►
//! p1   ├── write 1 ──┤             ├── read → 2 ──┤
//! p2         ├──────── write 2 ────────┤
//!                     ▲                ▲         ▲
//!                 must be in       must be in  must be in
//! ```
//!
//! Completions are processed in order. The *frontier* holds the configurations in which all completed
//! operations are linearized. When an operation completes, each configuration that lacks it is extended with
//! in-flight operations until it is linearized; the others can wait. If the frontier becomes empty, the
//! history up to this completion is the shortest non-linearizable prefix.
//!
//! Pruning:
//! - reads that match the state are linearized at once, which never excludes a linearization;
//! - pending operations are counted by class, and dominated configurations are dropped;
//! - a pending operation is not used if it would be overwritten unobserved;
//! - states and use counts that the frontier does not refer to are freed periodically;
//! - a first pass keeps only the `beam` best configurations. If it comes to the end, an order was found and
//!   the history is linearizable; if it gets stuck after it had dropped some, a wider pass decides.

use harness_core::verdict::{Budget, Exhausted};

use super::{
    problem::{KeyProblem, SearchOutcome, SearchStats, SearchStep, Stuck},
    run::SearchPass,
    spec::SequentialSpec,
};

/// Configurations that the first and the second pass keep.
const BEAMS: [usize; 2] = [32, 2_048];

/// Searches with as many words of mask as the width needs.
pub(crate) fn search<S: SequentialSpec>(
    problem: &KeyProblem<S>,
    budget: &dyn Budget,
    figures: &mut SearchStats,
) -> SearchOutcome {
    match problem.width {
        0..=64 => passes::<S, 1>(problem, budget, figures),
        65..=128 => passes::<S, 2>(problem, budget, figures),
        129..=512 => passes::<S, 8>(problem, budget, figures),
        _ => passes::<S, 64>(problem, budget, figures),
    }
}

/// Searches a non-linearizable subset of the steps. The failing index refers to the whole problem.
pub(crate) fn search_part<S: SequentialSpec>(
    problem: &mut KeyProblem<S>,
    part: Vec<(usize, SearchStep)>,
    budget: &dyn Budget,
    figures: &mut SearchStats,
) -> SearchOutcome {
    let (places, steps): (Vec<usize>, Vec<SearchStep>) = part.into_iter().unzip();
    let whole = std::mem::replace(&mut problem.steps, steps);
    let ending = search(problem, budget, figures);
    problem.steps = whole;
    match ending {
        SearchOutcome::Stuck(stuck) => SearchOutcome::Stuck(Stuck {
            step: places.get(stuck.step).copied().unwrap_or(stuck.step),
            ..stuck
        }),
        other => other,
    }
}

/// The maximum number of concurrent operations on one key.
pub(crate) const WIDTH_LIMIT: usize = 64 * 64;

fn passes<S: SequentialSpec, const W: usize>(
    problem: &KeyProblem<S>,
    budget: &dyn Budget,
    figures: &mut SearchStats,
) -> SearchOutcome {
    for beam in BEAMS.into_iter().map(Some).chain([None]) {
        let mut run = SearchPass::<S, W>::new(problem, budget, beam, false);
        let ending = run.run(problem.steps.len());
        run.add_to(figures);
        match ending {
            SearchOutcome::Stuck(_) if run.dropped => {}
            SearchOutcome::Stuck(stuck) => {
                // Run again up to the failing step to record the trail.
                let mut again = SearchPass::<S, W>::new(problem, budget, beam, true);
                return match again.run(stuck.step + 1) {
                    SearchOutcome::Stuck(recorded) => SearchOutcome::Stuck(recorded),
                    _ => SearchOutcome::Stuck(stuck),
                };
            }
            other => return other,
        }
    }
    // The pass without a beam drops nothing, so it never comes here.
    SearchOutcome::Exhausted {
        limit: Exhausted::Memory,
        placed: 0,
    }
}
