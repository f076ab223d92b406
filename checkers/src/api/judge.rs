//! Decides which calls can be judged, and finds their failures.
//!
//! A call is judged if the cluster could certainly serve it, and all that it is compared with. The phase `audit` follows
//! the heal, so its answers are always judged, though only successes and "not found" unless it is calm too.

use harness_core::{holdings::PHASE as AUDIT, verdict::CheckInput};

use super::{
    call::{Action, Answer, Control, Presence, Read},
    calls::{Calls, EndedCall},
    failure::Failure,
    oracle::{Anomaly, Comparison},
};
use crate::{requests::conditions::Conditions, words::end_ns};

pub(super) struct Judge<'a> {
    pub input: &'a CheckInput<'a>,
    pub calls: &'a Calls<'a>,
    pub conditions: Conditions<'a>,
    /// When the data of a member may have gone with it: the start and end of each removal and wipe.
    pub losses_ns: Vec<(u64, u64)>,
}

impl<'a> Judge<'a> {
    /// Whether nothing hindered the cluster from the start of one call to the end of another.
    fn is_calm(&self, first: &EndedCall<'_>, last: &EndedCall<'_>) -> bool {
        let (from_ns, until_ns) = (first.operation.invoked_ns, end_ns(last.operation));
        self.conditions
            .skip_reasons(from_ns, until_ns, None)
            .next()
            .is_none()
            && self.conditions.down_members(from_ns).is_empty()
            && self
                .conditions
                .deposed_leaders(from_ns, until_ns)
                .next()
                .is_none()
    }

    fn is_in_audit(&self, ended: &EndedCall<'_>) -> bool {
        let phase = self.input.meta.phase(AUDIT);
        phase.is_some_and(|phase| ended.operation.invoked_ns >= phase.start_ns.unsigned_abs())
    }

    pub fn can_judge(&self, ended: &EndedCall<'_>) -> bool {
        self.is_calm(ended, ended) || self.is_in_audit(ended)
    }

    pub fn failure(&self, ended: &'a EndedCall<'a>) -> Option<Failure> {
        self.unanswered(ended).or_else(|| match &ended.call.action {
            Action::Read(read) => self.of_read(ended, read),
            Action::Write(write) => self.of_write(ended, write.control?),
            Action::Describe(_) | Action::Overlap { .. } => None,
        })
    }

    fn unanswered(&self, ended: &EndedCall<'_>) -> Option<Failure> {
        let (request, _, answer) = ended
            .exchanges()
            .into_iter()
            .find(|(_, _, answer)| answer.is_missing())?;
        let anomaly = match answer {
            Answer::Hang(_) => Anomaly::Hang,
            _ => Anomaly::Cut,
        };
        self.is_calm(ended, ended)
            .then(|| Failure::of_outcomes(anomaly, &request.route, &[ended]))
    }

    fn of_write(&self, ended: &EndedCall<'_>, control: Control) -> Option<Failure> {
        match control {
            Control::OtherMember { write, since } => {
                let other = self.calls.get(&write)?;
                let differs = (other.has_succeeded() && ended.is_refused())
                    || (other.is_refused() && ended.has_succeeded());
                (differs && self.is_calm(self.calls.get(&since)?, ended)).then(|| {
                    Failure::of_outcomes(Anomaly::OutcomesDiffer, &ended.routes(), &[other, ended])
                })
            }
            Control::Unharmed { write, interrupted } => {
                let (other, interrupted) = (self.calls.get(&write)?, self.calls.get(&interrupted)?);
                (other.has_succeeded() && ended.is_refused()).then(|| {
                    Failure::of_outcomes(
                        Anomaly::Stuck,
                        &interrupted.routes(),
                        &[interrupted, other, ended],
                    )
                })
            }
        }
    }

    fn of_read(&self, ended: &'a EndedCall<'a>, read: &Read) -> Option<Failure> {
        let cause = read.cause.and_then(|number| self.calls.get(&number));
        let mut read = read.clone();
        let since_ns = cause.unwrap_or(ended).operation.invoked_ns;
        let mut losses = self.losses_ns.iter();
        if losses.any(|(start_ns, until_ns)| {
            since_ns <= *until_ns && *start_ns <= end_ns(ended.operation)
        }) {
            for query in read.queries.iter_mut().filter(|query| query.is_placed) {
                query
                    .presence
                    .take_if(|presence| *presence != Presence::Gone);
            }
        }
        let numbers = read.like.iter().flat_map(|(_, numbers)| numbers);
        let mut earlier = Vec::from_iter(numbers.filter_map(|number| self.calls.get(number)));
        if !earlier.iter().all(|first| self.is_calm(first, ended)) {
            earlier.clear();
        }
        let comparison = Comparison {
            read: &read,
            reading: &ended.reading,
            earlier: earlier.iter().map(|it| &it.reading).collect(),
            moving: &ended.moving,
            is_calm: self.is_calm(ended, ended),
        };
        let breach = comparison.breach()?;
        Some(Failure::of_breach(
            &breach,
            &read.queries[breach.query],
            ended,
            cause,
            &earlier,
        ))
    }
}
