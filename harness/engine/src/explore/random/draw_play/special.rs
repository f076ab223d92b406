//! Draws what only some plays and runs of lanes have: write errors, a fault that outlasts the product's timeouts,
//! special SQL, a large database, and an upgrade from the base.
//!
//! Each has a small chance, and adds at most a few moves. So most of a play still consists of cuts, crashes and writes,
//! which the defects of the consensus protocol need in long sequences.

use harness_core::view::Role;
use rand::seq::IndexedRandom as _;

use super::{PlayDrawing, PlayStyle, moves::MoveKind};
use crate::explore::{
    random::{
        draw::weight_of_write_error,
        episode::Victim,
        play::{FaultSlot, Move},
        request::Request,
        weights::{Weights, draw_weighted},
    },
    vocabulary::{KILL, PARTITION, Theme, Vocabulary, is_write_error, storage_option},
};

const CHANCE_OF_WRITE_ERRORS: f64 = 0.2;
/// The first write errors of a play go to the focus or to the leader, whose failed writes take other paths.
const CHANCE_OF_ERRORS_ON_FOCUS: f64 = 0.5;
/// A long fault doubles or triples the time of its run.
const CHANCE_OF_LONG_FAULT: f64 = 0.06;
/// Other SQL costs little and leaves the faults as they are, so many runs have it.
const CHANCE_OF_SQL: f64 = 0.4;
const CHANCE_OF_LARGE_DATABASE: f64 = 0.08;
const CHANCE_OF_UPGRADE: f64 = 0.06;

/// The SQL of a load. Open transactions slow down all writers, so most loads have none.
const SQL_OF_LOAD_WEIGHTS: &Weights<Theme> = &[(Theme::AllSql, 3), (Theme::OpenTransactions, 1)];
/// On the scale of the other moves, whose weights add up to about 20.
const SQL_MOVE_WEIGHTS: &Weights<MoveKind> =
    &[(MoveKind::OpenTransaction, 2), (MoveKind::Vacuum, 1)];

/// How a leader with an open transaction loses its role.
#[derive(Clone, Copy)]
enum Deposal {
    Kill,
    Transfer,
    CutOff,
}

const DEPOSALS: [Deposal; 3] = [Deposal::Kill, Deposal::Transfer, Deposal::CutOff];

/// What was drawn for the whole play.
#[derive(Default)]
pub(super) struct Specials {
    /// The cluster forms on the base, and its changes are upgrades.
    pub upgrades: bool,
    /// Stays set until the long fault has been drawn.
    pub wants_long_fault: bool,
    has_sql: bool,
    has_large_database: bool,
    /// The only kind of write error that the run may have.
    pub write_error: Option<String>,
    upgraded: Vec<usize>,
}

impl PlayDrawing<'_> {
    /// A play of partitions only gets nothing special. It needs all its moves for the partitions.
    pub(super) fn draw_specials(&mut self, style: PlayStyle) {
        let is_mixed = style == PlayStyle::Mixed;
        let vocabulary = self.vocabulary;
        let mut has = |is_offered: bool, chance| is_mixed && is_offered && self.chance(chance);
        // The workload `instances` sends no SQL, and a search with holdings is not about that.
        let has_sql = vocabulary.has_sql && !vocabulary.offer.has_holdings;
        let can_upgrade = vocabulary.themed(Theme::Upgrade).is_some();
        let specials = Specials {
            upgrades: has(can_upgrade, CHANCE_OF_UPGRADE),
            wants_long_fault: has(vocabulary.long_fault_ms.is_some(), CHANCE_OF_LONG_FAULT),
            has_sql: has(has_sql, CHANCE_OF_SQL),
            has_large_database: has(has_sql, CHANCE_OF_LARGE_DATABASE),
            ..Specials::default()
        };
        let wants_write_errors = has(true, CHANCE_OF_WRITE_ERRORS);
        self.specials = specials;
        self.narrow_fault_kinds(wants_write_errors);
    }

    /// Keeps at most one kind of write error, and only the faults that its storage allows. A write error that the user
    /// has named is in every play.
    fn narrow_fault_kinds(&mut self, wants_write_errors: bool) {
        let is_given = !self.vocabulary.given_faults.kinds.is_empty();
        let weight = |kind: &String| u32::from(is_write_error(kind)) * weight_of_write_error(kind);
        let mut chosen = None;
        if wants_write_errors || is_given {
            chosen = self
                .fault_kinds
                .choose_weighted(self.rng, weight)
                .ok()
                .cloned();
        }
        let storage = chosen.as_deref().and_then(storage_option);
        self.fault_kinds.retain(|kind| {
            let fits_storage = storage
                .zip(storage_option(kind))
                .is_none_or(|(a, b)| a == b);
            fits_storage && (!is_write_error(kind) || Some(kind) == chosen.as_ref())
        });
        self.specials.write_error = chosen;
    }

    /// Adds the variations of the drawn themes. It needs the rate of the load.
    pub(super) fn add_themes(&mut self) {
        let mut themes = Vec::new();
        if self.specials.has_sql {
            // A VACUUM of a large database every few seconds would leave the machine no time for anything else.
            themes.push(match self.play.rate {
                Some(_) if !self.specials.has_large_database => {
                    draw_weighted(SQL_OF_LOAD_WEIGHTS, self.rng)
                }
                _ => Theme::OtherStatements,
            });
        }
        // A small disk has no room for the ballast, and the data layer would be slow with it.
        if self.specials.has_large_database && self.specials.write_error.is_none() {
            themes.push(Theme::LargeDatabase);
        }
        if self.specials.upgrades {
            themes.push(Theme::Upgrade);
        }
        let offered = themes
            .into_iter()
            .filter_map(|it| self.vocabulary.themed(it));
        let labels = offered.map(|themed| themed.variation.label.clone());
        self.play.variations.extend(labels);
    }

    pub(super) fn weights_of_special_moves(&self) -> Vec<(MoveKind, u32)> {
        if self.specials.has_sql {
            SQL_MOVE_WEIGHTS.to_vec()
        } else {
            Vec::new()
        }
    }

    /// Makes sure that the play has the moves that it was drawn for.
    pub(super) fn add_special_opening(&mut self) {
        if self.specials.upgrades {
            self.add_move_if_it_fits(MoveKind::Change);
        }
        if let Some(kind) = self.specials.write_error.clone() {
            let targets = [Victim::Leader, Victim::Node(self.focus)];
            let target = targets[usize::from(self.chance(CHANCE_OF_ERRORS_ON_FOCUS))];
            let fault = self.fault_move(&kind, target);
            self.play.moves.push(fault);
        }
    }

    /// Adds the move that must come right after the last one, if there is such a move.
    pub(super) fn add_what_follows(&mut self) {
        let next = match self.play.moves.last() {
            Some(Move::Request(Request::OpenTransaction)) => self.draw_deposal(),
            Some(Move::Partition { .. } | Move::Fault { stays: true, .. }) => self.draw_outlast(),
            _ => None,
        };
        self.play.moves.extend(next);
    }

    pub(super) fn draw_sql(&self, request: Request) -> Option<Move> {
        let fits = self.play.can_send() && self.cluster.has_quorum();
        fits.then_some(Move::Request(request))
    }

    fn draw_deposal(&mut self) -> Option<Move> {
        let mut possible = DEPOSALS.to_vec();
        possible.retain(|deposal| match deposal {
            Deposal::Kill => self.offers(KILL),
            Deposal::Transfer => self.can_transfer(),
            Deposal::CutOff => self.offers(PARTITION),
        });
        Some(match possible.choose(self.rng)? {
            Deposal::Kill => self.fault_move(KILL, Victim::Leader),
            // The leader is not known here, and a transfer to the leader itself does nothing.
            Deposal::Transfer => {
                let voters = self.cluster.voters().choose_multiple(self.rng, 2);
                Move::Request(Request::Transfer(voters.copied().collect()))
            }
            Deposal::CutOff => {
                self.cluster.inject(FaultSlot::Partition, &[Victim::Leader]);
                Move::Partition {
                    side: vec![Victim::Leader],
                    request: None,
                    elects: self.cluster.has_quorum(),
                }
            }
        })
    }

    /// Waits for a fault of a known member, so that the request can be about that member.
    fn draw_outlast(&mut self) -> Option<Move> {
        if !self.specials.wants_long_fault || !self.cluster.has_quorum() {
            return None;
        }
        let member = self.cluster.faults.iter().find_map(|fault| match fault {
            (FaultSlot::Partition | FaultSlot::Fault, Victim::Node(node)) => Some(*node),
            _ => None,
        })?;
        self.specials.wants_long_fault = false;
        let mut requests = vec![Request::Write(self.burst_of_writes())];
        if self.vocabulary.exposes_raft() && !self.play.has_changes {
            // The member has to catch up for its promotion, and cannot.
            let roles = [Role::Spare, Role::Voter];
            requests.extend(roles.map(|role| Request::Assign(vec![member], role)));
        } else if self.can_transfer() {
            requests.push(Request::Transfer(vec![member]));
        }
        Some(Move::Outlast(requests))
    }

    /// Upgrades a member that still has the base. An operator does that only while all is well.
    pub(super) fn draw_upgrade(&mut self) -> Option<Request> {
        let member = self.draw_member_or_focus();
        if !self.cluster.faults.is_empty() || self.specials.upgraded.contains(&member) {
            return None;
        }
        self.specials.upgraded.push(member);
        Vocabulary::upgrade_of(member)
    }
}
