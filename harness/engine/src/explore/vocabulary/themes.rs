//! Themes: options that give a run other SQL, a large database, or an upgrade from the base to the change.
//!
//! They are kept apart from the system's settings, because each is drawn with a chance of its own. A further theme then
//! takes no turns from the settings.

use harness_core::{campaign::comparison::Base, membership::procedure::Procedure};
use harness_workloads::systems::OptionValues;

use super::{EpisodeSetting, Variation, Vocabulary, procedure::NamedProcedure};
use crate::{
    builds::BuildPaths,
    explore::random::{episode::Episode, request::Request},
};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Theme {
    /// The styles that change only how an operation is sent. They serve a play without load.
    OtherStatements,
    /// All styles that leave the writes as fast as they are.
    AllSql,
    /// Transactions that stay open, so that a fault is likely to meet one.
    OpenTransactions,
    /// A database of several MiB. If the system can cut its log, joiners get that database as a snapshot.
    LargeDatabase,
    /// The cluster forms on the base's build, and `upgrade` installs that of the change.
    Upgrade,
}

/// A theme's options in the forms that episodes and plays take. Both have the same label.
#[derive(Clone)]
pub struct ThemedOptions {
    pub theme: Theme,
    pub setting: EpisodeSetting,
    pub variation: Variation,
}

impl Theme {
    pub(super) const ALL: [Self; 5] = [
        Self::OtherStatements,
        Self::AllSql,
        Self::OpenTransactions,
        Self::LargeDatabase,
        Self::Upgrade,
    ];

    /// `None` for an upgrade without the base of a checkout. `short_log` has the system's options that cut its log.
    pub(super) fn options(
        self,
        short_log: OptionValues,
        base: Option<&Base>,
    ) -> Option<Vec<(&str, &str)>> {
        Some(match self {
            Self::OtherStatements => vec![("sql", "prepared,scripts,large-results")],
            Self::AllSql => vec![("sql", "all")],
            Self::OpenTransactions => vec![("sql", "prepared,slow-commits")],
            Self::LargeDatabase => [&[("ballast", "6MiB")], short_log].concat(),
            Self::Upgrade => {
                let of_checkout = base.filter(|base| base.image.is_none())?;
                vec![(BuildPaths::UPGRADE_FROM, of_checkout.with_file.as_str())]
            }
        })
    }

    /// The label, if the options do not serve as one. A path would differ from one machine to the next.
    pub(super) fn own_label(self) -> Option<&'static str> {
        (self == Self::Upgrade).then_some("from the base")
    }
}

impl Vocabulary {
    pub fn themed(&self, theme: Theme) -> Option<&ThemedOptions> {
        self.themes.iter().find(|themed| themed.theme == theme)
    }

    /// The change that upgrades this member.
    pub fn upgrade_of(node: usize) -> Option<Request> {
        let upgrade = NamedProcedure::find(Procedure::Upgrade.as_str())?;
        Some(Request::Procedure(node, upgrade))
    }

    /// The upgrade of all members from the base to the change, without a fault. It begins with a follower.
    pub fn rolling_upgrade(&self) -> Option<Episode> {
        let setting = &self.themed(Theme::Upgrade)?.setting;
        let episode = Episode::of(&setting.label, Self::upgrade_of(setting.initial - 1)?);
        self.offers(&episode).then_some(episode)
    }
}

impl EpisodeSetting {
    pub fn forms_on_base(&self) -> bool {
        self.options.contains_key(BuildPaths::UPGRADE_FROM)
    }
}
