//! Draws the episodes that the ordinary draws would seldom or never make: with a write error, with a fault that
//! outlasts the product's timeouts, or with a theme.
//!
//! Each is one change with at most one fault. If it reaches something new it is kept, and then varied like any other.

use harness_core::internal::Effect;
use rand::{Rng, seq::IndexedRandom as _};

use super::{CHANCE_OF_POINT, Drawing, MAX_ATTEMPTS};
use crate::explore::{
    random::{
        episode::{Cue, Episode, EpisodeFault, PLAIN_SETTING},
        request::Request,
        weights::{Weights, draw_weighted},
    },
    vocabulary::{BROKEN_DISK, FULL_DISK, Theme, Vocabulary, effects_of, is_write_error},
};

/// The ordinary episodes keep most of the turns, since they find the defects of interrupted changes.
const CHANCE_OF_SPECIAL: f64 = 0.2;

#[derive(Clone, Copy)]
enum Special {
    WriteError,
    LongFault,
    With(Theme),
}

/// A long fault takes the time of several episodes, so it gets few turns.
const SPECIAL_WEIGHTS: &Weights<Special> = &[
    (Special::WriteError, 6),
    (Special::LongFault, 4),
    (Special::With(Theme::AllSql), 2),
    (Special::With(Theme::OpenTransactions), 1),
    (Special::With(Theme::LargeDatabase), 4),
    (Special::With(Theme::Upgrade), 3),
];
/// A theme is worth a run by itself, and also beside a fault.
const CHANCE_OF_FAULT_IN_THEME: f64 = 0.5;
/// Most drawn faults are kills, but it is a silent member that makes the others wait. So few kills become long faults.
const CHANCE_TO_KEEP_LONG_KILL: f64 = 0.1;

/// How often a kind of write error is drawn beside the other kinds. A simulated lack of space is met by every write.
/// A full disk is often not met, and a broken one mostly ends in a defect that is known.
pub fn weight_of_write_error(kind: &str) -> u32 {
    match kind {
        BROKEN_DISK => 1,
        FULL_DISK => 2,
        _ => 7,
    }
}

impl<R: Rng> Drawing<'_, R> {
    /// `None` if the next episode is to be an ordinary one. The first is the rolling upgrade, if there is a base.
    pub(super) fn special(&mut self) -> Option<Episode> {
        if !std::mem::replace(&mut self.knowledge.has_drawn_upgrade, true)
            && let Some(upgrade) = self.vocabulary.rolling_upgrade()
        {
            return Some(upgrade);
        }
        if !self.rng.random_bool(CHANCE_OF_SPECIAL) {
            return None;
        }
        let special = draw_weighted(SPECIAL_WEIGHTS, &mut self.rng);
        (0..MAX_ATTEMPTS).find_map(|_| {
            let episode = match special {
                Special::WriteError => self.try_write_error(),
                Special::LongFault => self.try_long_fault(),
                Special::With(theme) => self.try_theme(theme),
            };
            episode.filter(|episode| self.vocabulary.offers(episode))
        })
    }

    fn try_write_error(&mut self) -> Option<Episode> {
        let mut kinds = self.vocabulary.faults();
        kinds.retain(|kind| is_write_error(kind));
        let kind = kinds.choose_weighted(&mut self.rng, |kind| weight_of_write_error(kind));
        let kind = kind.ok()?;
        let settings = self.vocabulary.settings.iter();
        let with_kind = Vec::from_iter(settings.filter(|setting| setting.has(kind)));
        let setting = with_kind.choose(&mut self.rng)?;
        let mut episode = self.try_one_change(&setting.label)?;
        let fault = EpisodeFault {
            kind: kind.clone(),
            ..self.try_any_fault(&episode)?
        };
        episode.rounds[0].faults.push(fault);
        Some(episode)
    }

    /// The fault leaves a member silent or gone, and the change is requested while it lasts. With fixed members, the
    /// load makes the requests.
    fn try_long_fault(&mut self) -> Option<Episode> {
        let duration_ms = self.vocabulary.long_fault_ms?;
        let mut episode = self.try_one_change(PLAIN_SETTING)?;
        let fault = self.try_any_fault(&episode)?;
        let is_idle = episode.rounds[0].change == Request::Idle;
        let has_request = fault.cue != Cue::After && !(is_idle && self.vocabulary.has_changes);
        let effects = effects_of(&fault.kind);
        let silences = effects.has_only(&[Effect::CutsLinks, Effect::FreezesProcess]);
        let is_kept_kill = effects.has_only(&[Effect::KillsProcess])
            && self.rng.random_bool(CHANCE_TO_KEEP_LONG_KILL);
        if !has_request || !(silences || is_kept_kill) {
            return None;
        }
        episode.rounds[0].faults.push(EpisodeFault {
            duration_ms,
            ..fault
        });
        Some(episode)
    }

    fn try_theme(&mut self, theme: Theme) -> Option<Episode> {
        let setting = &self.vocabulary.themed(theme)?.setting;
        let mut episode = match theme {
            Theme::Upgrade => {
                let first = self.rng.random_range(0..setting.initial);
                Episode::of(&setting.label, Vocabulary::upgrade_of(first)?)
            }
            // Only a joiner has to get the whole database.
            Theme::LargeDatabase if self.vocabulary.given_change.is_none() => {
                Episode::of(&setting.label, Request::Join(setting.initial, None))
            }
            _ => self.try_one_change(&setting.label)?,
        };
        // A user who names the change wants to see it disturbed.
        let has_given_change = self.vocabulary.given_change.is_some();
        if has_given_change || self.rng.random_bool(CHANCE_OF_FAULT_IN_THEME) {
            let fault = self.try_timed_fault(&episode, &episode.rounds[0].change)?;
            episode.rounds[0].faults.push(fault);
        }
        Some(episode)
    }

    fn try_one_change(&mut self, setting: &str) -> Option<Episode> {
        self.try_add_round(Episode {
            setting: setting.to_owned(),
            ..Episode::default()
        })
    }

    /// A fault for the episode's only round, at a known point or at a time.
    fn try_any_fault(&mut self, episode: &Episode) -> Option<EpisodeFault> {
        let change = &episode.rounds[0].change;
        match self.draw_known_point(change) {
            Some(point) if self.rng.random_bool(CHANCE_OF_POINT) => {
                self.try_fault_at(episode, &point)
            }
            _ => self.try_timed_fault(episode, change),
        }
    }
}
