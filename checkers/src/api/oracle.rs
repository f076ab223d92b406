//! Compares the answers of one read: with the write before it, with each other, and with earlier reads.
//!
//! The workload uses this too, to decide whether to read again.

use std::{cmp::Reverse, collections::BTreeSet};

pub use super::moving::moving_fields;
use super::{
    call::{Answer, Likeness, Presence, Query, Read, Reading},
    fields::{Fields, is_generated, matches_any},
    items::combined_differently,
    moving::{are_numbers, has_ticked},
};

/// Stands for a field if one answer is a success and the other a refusal.
pub(super) const OUTCOME: &str = "(outcome)";

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Anomaly {
    Cut,
    Hang,
    Missing,
    Old,
    Back,
    AnswersDiffer,
    OutcomesDiffer,
    Drift,
    RefusalChanged,
    WriteBackChanged,
    NoOrder,
    SettingSticks,
    Stuck,
    Unexpected,
}

impl Anomaly {
    /// The kind of its witness, which is a part of signatures, and the title.
    pub(super) const fn words(self) -> (&'static str, &'static str) {
        match self {
            Self::Cut => ("request-cut", "A member cut the connection of a request."),
            Self::Hang => ("request-hangs", "A request got no answer."),
            Self::Missing => ("object-missing", "An object is missing."),
            Self::Old => ("object-old", "An object lacks an acknowledged change."),
            Self::Back => ("object-back", "An object exists that must not."),
            Self::AnswersDiffer => ("answers-differ", "The members answer a read differently."),
            Self::OutcomesDiffer => (
                "outcomes-differ",
                "A request succeeds only through some members.",
            ),
            Self::Drift => ("answer-drifts", "An answer changed without a request."),
            Self::RefusalChanged => ("refusal-changes", "A refused request changed something."),
            Self::WriteBackChanged => (
                "write-back-changes",
                "Writing an object back as it was has changed it.",
            ),
            Self::NoOrder => (
                "neither-order",
                "Two requests at once ended as neither order of them does.",
            ),
            Self::SettingSticks => (
                "setting-sticks",
                "A setting was changed back, and its effect stayed.",
            ),
            Self::Unexpected => (
                "unlike-base",
                "A request does not do what it does on the base.",
            ),
            Self::Stuck => (
                "request-stuck",
                "An interrupted request can be neither repeated nor undone.",
            ),
        }
    }
}

#[derive(Clone, Debug)]
pub struct Breach {
    pub anomaly: Anomaly,
    /// The position of the query that shows it.
    pub query: usize,
    pub fields: BTreeSet<String>,
}

pub struct Comparison<'a> {
    pub read: &'a Read,
    pub reading: &'a Reading,
    /// The readings that [`Read::like`] names.
    pub earlier: Vec<&'a Reading>,
    /// The fields that [move by themselves](moving_fields).
    pub moving: &'a BTreeSet<String>,
    /// Whether the members could certainly serve. Otherwise no refusal counts but "not found".
    pub is_calm: bool,
}

impl Comparison<'_> {
    pub fn breach(&self) -> Option<Breach> {
        let queries = || 0..self.read.queries.len();
        queries()
            .find_map(|query| self.against_write(query))
            .or_else(|| self.against_earlier())
            .or_else(|| queries().find_map(|query| self.between_members(query)))
    }

    fn counts(&self, answer: &Answer) -> bool {
        let is_real_refusal = answer.is_refusal() && !answer.is_deferral();
        answer.is_success() || answer.is_not_found() || (self.is_calm && is_real_refusal)
    }

    fn answers(&self, query: usize) -> impl Iterator<Item = &Answer> {
        let all = self.reading.groups(query).iter().map(|(_, answer)| answer);
        all.filter(|answer| self.counts(answer))
    }

    fn against_write(&self, query: usize) -> Option<Breach> {
        let presence = self.read.queries[query].presence.as_ref()?;
        self.answers(query).find_map(|answer| {
            let outcome = BTreeSet::from([OUTCOME.to_owned()]);
            let (anomaly, fields) = match (presence, answer.content()) {
                (Presence::Gone, None) => return None,
                (Presence::Gone, Some(_)) => (Anomaly::Back, outcome),
                (Presence::Exists(_), None) => (Anomaly::Missing, outcome),
                (Presence::Exists(written), Some(content)) => {
                    let (shown, mut lacking) = (Fields::of(content), Fields::of(written).0);
                    lacking.retain(|name, values| {
                        !values.iter().all(|it| shown.values(name).contains(it))
                    });
                    (Anomaly::Old, lacking.into_keys().collect())
                }
            };
            (!fields.is_empty()).then_some(Breach {
                anomaly,
                query,
                fields,
            })
        })
    }

    fn between_members(&self, query: usize) -> Option<Breach> {
        let asked = &self.read.queries[query];
        let mut answers = self.answers(query);
        let first = answers.next()?;
        let fields: BTreeSet<String> = answers
            .flat_map(|other| {
                self.differences(asked, [first, other], |name, _, _| {
                    matches_any(&asked.local, name)
                })
            })
            .collect();
        let anomaly = Anomaly::AnswersDiffer;
        (!fields.is_empty()).then_some(Breach {
            anomaly,
            query,
            fields,
        })
    }

    /// Of several earlier readings, the most similar one gives the breach.
    fn against_earlier(&self) -> Option<Breach> {
        let (likeness, _) = self.read.like.as_ref()?;
        let each = self
            .earlier
            .iter()
            .map(|earlier| self.against(*likeness, earlier));
        let breaches: Option<Vec<Breach>> = each.collect();
        breaches?
            .into_iter()
            .min_by_key(|breach| (Reverse(breach.query), breach.fields.len()))
    }

    /// Each member is compared with itself, so local fields count too.
    fn against(&self, likeness: Likeness, earlier: &Reading) -> Option<Breach> {
        let anomaly = match likeness {
            Likeness::Repeated => Anomaly::Drift,
            Likeness::Refused => Anomaly::RefusalChanged,
            Likeness::WrittenBack => Anomaly::WriteBackChanged,
            Likeness::Overlapped => Anomaly::NoOrder,
            Likeness::SetBack => Anomaly::SettingSticks,
        };
        self.read
            .queries
            .iter()
            .enumerate()
            .find_map(|(query, asked)| {
                let mut fields = BTreeSet::new();
                for member in self.reading.members() {
                    if let Some((old, new)) = earlier
                        .answer(query, member)
                        .zip(self.reading.answer(query, member))
                    {
                        fields.extend(self.differences(asked, [old, new], |_, old, new| {
                            may_change(likeness, old, new)
                        }));
                    }
                }
                (!fields.is_empty()).then_some(Breach {
                    anomaly,
                    query,
                    fields,
                })
            })
    }

    /// The fields in which two answers differ. `is_excused` gets the name of a field, and its values in both answers.
    ///
    /// The texts of two refusals are not compared: a member that passes a request on adds its own words.
    fn differences(
        &self,
        asked: &Query,
        [one, other]: [&Answer; 2],
        is_excused: impl Fn(&str, &[String], &[String]) -> bool,
    ) -> BTreeSet<String> {
        if one == other || !self.counts(one) || !self.counts(other) {
            return BTreeSet::new();
        }
        let (one, other) = match (one.content(), other.content()) {
            (Some(one), Some(other)) => (one, other),
            (None, None) => return BTreeSet::new(),
            _ => return BTreeSet::from([OUTCOME.to_owned()]),
        };
        let (of_one, of_other) = (Fields::of(one), Fields::of(other));
        let mut compared: BTreeSet<String> =
            of_one.0.keys().chain(of_other.0.keys()).cloned().collect();
        compared.retain(|name| {
            !matches_any(&asked.varies, name)
                && !self.moving.contains(name)
                && !is_excused(name, of_one.values(name), of_other.values(name))
        });
        let differing = &of_one.differences(&of_other) & &compared;
        if differing.is_empty() {
            combined_differently(one, other, &compared)
        } else {
            differing
        }
    }
}

/// Whether a correct product may change a field from `old` to `new` between two reads that must be alike.
fn may_change(likeness: Likeness, old: &[String], new: &[String]) -> bool {
    let may_change_here = match likeness {
        // No request lies between the two reads, so the product has changed the number by itself.
        Likeness::Repeated => old != new && are_numbers(old, new),
        // The object was made anew.
        Likeness::Overlapped => old.iter().chain(new).all(|value| is_generated(value)),
        Likeness::Refused | Likeness::WrittenBack | Likeness::SetBack => false,
    };
    may_change_here || (old != new && has_ticked(old, new))
}
