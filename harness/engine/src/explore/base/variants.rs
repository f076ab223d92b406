//! Varies a case whose failure does not recur: with other seeds and timings, with triggers in place of times, and with
//! its steps repeated.

use super::{Case, site::Site};
use crate::explore::{
    random::{
        episode::{Cue, Episode, EpisodeFault, Round, Victim},
        request::Request,
    },
    trial::{Trial, edit::Edit},
    vocabulary::{DURATIONS_MS, Vocabulary, with_process},
};

/// Shorter waits let the steps meet a cluster that is still busy, and longer waits let its timers fire.
const PACES_PERCENT: [u32; 2] = [25, 250];
/// Delays of a fault within a change, one for each order of magnitude.
const DELAYS_MS: [u64; 3] = [20, 200, 1000];
/// How often the steps run in a variant that repeats them.
const REPEATS: usize = 3;
/// How often a situation of the survey runs. Two such walks show nine in ten of the failures that come once in four.
const REPEATS_OF_SITUATION: usize = 4;
const VARIANTS_OF_DIFFERENCE: usize = 2;

/// The next variant of the case. The variants begin again when all have been tried, with other seeds.
pub fn next(case: &Case, vocabulary: &Vocabulary) -> Option<Trial> {
    let all = of(case, vocabulary);
    let position = case.variants_tried.checked_rem(all.len())?;
    all.into_iter().nth(position)
}

/// The ways of varying take turns, so that even a few variants use each of them.
pub(super) fn of(case: &Case, vocabulary: &Vocabulary) -> Vec<Trial> {
    let whole = case.trial.with_all_phases();
    let walk = whole.as_walk();
    let repeated_walk = walk.and_then(|walk| walk.repeated(REPEATS_OF_SITUATION, vocabulary));
    let repeated_walk = repeated_walk.map(Trial::Walk);
    // A difference from the base has no checker, so only a walk can show it, and no edit of one.
    if walk.is_some_and(|walk| walk.repeats_difference()) {
        let is_worth_it = case.variants_tried < VARIANTS_OF_DIFFERENCE;
        return Vec::from_iter(repeated_walk.filter(|_| is_worth_it));
    }
    let first_seed = (case.variants_tried as u64).wrapping_add(1);
    let mut repeated =
        vec![repeated_walk.unwrap_or_else(|| whole.edited(Edit::Repeat { times: REPEATS }))];
    let mut retimed =
        Vec::from_iter(PACES_PERCENT.map(|percent| whole.edited(Edit::Pace { percent })));
    let mut triggered = Vec::new();
    if let Trial::Episode(episode) = whole {
        let sites = case.clues.sites_near_fault.iter();
        triggered.extend(
            sites
                .filter_map(|site| at_site(episode, site))
                .map(Trial::Episode),
        );
        repeated.extend(with_round_repeated(episode, vocabulary).map(Trial::Episode));
        retimed.splice(1..1, with_fault_retimed(episode).map(Trial::Episode));
    }
    let seeded = vec![whole.with_seed(first_seed)];

    let mut ways = [triggered, repeated, retimed, seeded].map(|mut trials| {
        trials.retain(|trial| trial != whole && trial.scenario(vocabulary).is_some());
        trials.into_iter()
    });
    let mut variants = Vec::from_iter((*whole != case.trial).then(|| whole.clone()));
    while ways.iter().any(|way| way.len() > 0) {
        variants.extend(ways.iter_mut().filter_map(Iterator::next));
    }
    variants
}

/// The episode with the last fault of the site's round at that site.
fn at_site(episode: &Episode, site: &Site) -> Option<Episode> {
    let mut varied = episode.clone();
    let fault = varied.rounds.get_mut(site.phase)?.faults.last_mut()?;
    fault.kind = with_process(&fault.kind, site.point.process.as_deref());
    fault.target = Victim::Node(site.point.node);
    fault.cue = site.point.cue.clone();
    Some(varied)
}

/// The episode with its last fault at other times, or for other durations.
fn with_fault_retimed(episode: &Episode) -> impl Iterator<Item = Episode> {
    let mut faults = Vec::new();
    if let Some((round, last)) = episode.faults().last() {
        let delays_ms = match last.cue {
            // An idle round has no operation that a fault could wait for.
            _ if episode.rounds[round].change == Request::Idle => Vec::new(),
            Cue::During(delay_ms) => vec![delay_ms / 2, delay_ms.saturating_mul(2)],
            _ => DELAYS_MS.to_vec(),
        };
        let delayed = delays_ms.into_iter().map(|delay_ms| EpisodeFault {
            cue: Cue::During(delay_ms),
            ..last.clone()
        });
        let stretched = DURATIONS_MS.into_iter().map(|duration_ms| EpisodeFault {
            duration_ms,
            ..last.clone()
        });
        faults.extend(delayed.chain(stretched).map(|fault| (round, fault)));
    }
    faults.into_iter().map(|(round, fault)| {
        let mut varied = episode.clone();
        varied.rounds[round].faults.pop();
        varied.rounds[round].faults.push(fault);
        varied
    })
}

/// The episode with its last round once more, after a change that undoes that round. `None` if no change does.
fn with_round_repeated(episode: &Episode, vocabulary: &Vocabulary) -> Option<Episode> {
    let last: &Round = episode.rounds.last()?;
    let mut candidates = vocabulary.changes_of(last.change.subject()?).map(|undo| {
        let mut longer = episode.clone().then(undo);
        longer.rounds.push(last.clone());
        longer
    });
    candidates.find(|longer| vocabulary.offers(longer))
}
