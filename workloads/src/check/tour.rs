//! A tour: a check whose steps only ask. It needs no driver, so it can be one operation, which a fault may interrupt.

use std::{
    path::PathBuf,
    sync::{Arc, Mutex},
};

use harness_capabilities::ChangeError;
use harness_config::yaml::YamlError;
use harness_core::{event::WRONG_ANSWER, membership::refusal::NoAnswer, sync::Lock};
use harness_lab::Node;

use super::{
    Catalog, Check, CheckOrigin, CheckStep,
    asker::{Asker, Audience, Reply, Values},
    command::Unasked,
    needs::CheckNeeds,
    question::Question,
};
use crate::{
    client::op_error,
    procedures::own,
    scenario::{NodeRole, unknown},
    systems::{System, SystemDescriptor, offer},
};

/// In `via`: a member other than the one that a step without `via` asks.
pub const OTHER: &str = "other";
const LEADER: &str = "leader";
/// The values of `via` that a tour can have.
const ASKED: [&str; 4] = [
    OTHER,
    LEADER,
    NodeRole::Follower.as_str(),
    NodeRole::Each.as_str(),
];

/// The tours that this process knows as procedures, each with the name of its system.
static REGISTERED: Mutex<Vec<(&str, Arc<Tour>)>> = Mutex::new(Vec::new());

#[derive(Debug)]
pub struct Tour {
    pub check: Arc<Check>,
    /// The question of each step of the check, in the same order.
    pub questions: Vec<Question>,
}

/// Why a tour has not come to its end.
#[derive(Debug)]
pub struct TourStop {
    /// The file and the line of the step.
    pub place: String,
    /// `Err` if the harness could not ask.
    pub reply: Result<Reply, String>,
}

/// A [`TourStop`] whose error distinguishes a mistake in the step from a node that could not be asked.
struct Stop {
    place: String,
    reply: Result<Reply, Unasked>,
}

impl Check {
    pub fn is_tour(&self) -> bool {
        self.written_steps().all(|step| {
            let is_question = step.ask.is_some() || step.shell.is_some();
            let has_known_node = step.via.as_deref().is_none_or(|via| ASKED.contains(&via));
            is_question && has_known_node && !step.background
        })
    }
}

impl Tour {
    pub(crate) fn needs_holdings(&self) -> bool {
        self.check.needs_holdings()
    }

    /// `None` if the check is no tour.
    pub fn of(check: &Arc<Check>) -> Result<Option<Self>, YamlError> {
        if !check.is_tour() {
            return Ok(None);
        }
        let parse = |step: &CheckStep| {
            Question::parse(&step.written).map_err(|(field, why)| check.error(step, field, &why))
        };
        Ok(Some(Self {
            questions: check.steps.iter().map(parse).collect::<Result<_, _>>()?,
            check: Arc::clone(check),
        }))
    }

    /// A tour that the harness's own code makes, from a file that is built into the program.
    pub(crate) fn built_in(file: &str, text: &str) -> Self {
        let read = || {
            let document = harness_config::yaml::Document::from_text(file, text).ok()?;
            let check = Check::all_in(&document, CheckOrigin::Product).ok()?.pop()?;
            Self::of(&check).ok()?
        };
        read().expect("a test reads the built-in tours")
    }

    /// Asks all questions, up to the first that gets another answer. `on_reply` gets each reply with the index of its step.
    pub async fn make(
        &self,
        system: &dyn System,
        askers: (&Asker, &Audience),
        on_reply: &mut (dyn FnMut(usize, &Node, &Reply) + Send),
    ) -> Result<(), TourStop> {
        let made = self.try_make(system, askers, on_reply).await;
        made.map_err(|Stop { place, reply }| TourStop {
            place,
            reply: reply.map_err(String::from),
        })
    }

    async fn try_make(
        &self,
        system: &dyn System,
        (asker, audience): (&Asker, &Audience),
        on_reply: &mut (dyn FnMut(usize, &Node, &Reply) + Send),
    ) -> Result<(), Stop> {
        for (index, (step, question)) in self.check.steps.iter().zip(&self.questions).enumerate() {
            if offer::lacking(system, &step.written.needs).is_some() {
                continue;
            }
            let stop = |reply| Stop {
                place: self.check.place_of(step),
                reply,
            };
            let nodes = asked_nodes(system, step.written.via.as_deref(), audience).await;
            for node in nodes.map_err(|why| stop(Err(why.into())))? {
                let no_picks = Values::new();
                let asked = asker.try_ask(system, question, (&node, audience), &no_picks);
                let reply = asked.await.map_err(|why| stop(Err(why)))?;
                on_reply(index, &node, &reply);
                if reply.difference.is_some() {
                    return Err(stop(Ok(reply)));
                }
            }
        }
        Ok(())
    }

    /// The tour as a procedure about this member. Returns the evidence.
    pub(crate) async fn perform(
        &self,
        system: &dyn System,
        member: &Node,
        members: &[Node],
    ) -> Result<String, ChangeError> {
        let audience = Audience {
            own: member.clone(),
            members: members.to_vec(),
        };
        let (asker, mut count) = (Asker::default(), 0);
        let mut count_reply = |_: usize, _: &Node, _: &Reply| count += 1;
        let made = self
            .try_make(system, (&asker, &audience), &mut count_reply)
            .await;
        let Err(Stop { place, reply }) = made else {
            return Ok(format!("{count} requests got the expected answers"));
        };
        let error = |kind, text| op_error(kind, format!("{place}: {text}"));
        Err(match reply {
            Ok(reply) => {
                // A report takes the cause from the first line of a message.
                let text = reply.to_string().replace('\n', "; ");
                ChangeError::Indeterminate(error(WRONG_ANSWER, text))
            }
            Err(Unasked::Mistake(why)) => {
                ChangeError::Refused(error(NoAnswer::Nonsense.as_str(), why))
            }
            Err(Unasked::Hindered(why)) => {
                ChangeError::Indeterminate(error(NoAnswer::ConnectionLost.as_str(), why))
            }
        })
    }
}

async fn asked_nodes(
    system: &dyn System,
    via: Option<&str>,
    audience: &Audience,
) -> Result<Vec<Node>, String> {
    let own = &audience.own;
    let word = match via {
        None => return Ok(vec![own.clone()]),
        Some(OTHER) => return Ok(vec![audience.other_than(own).clone()]),
        Some(word) if word == NodeRole::Each.as_str() => return Ok(audience.members.clone()),
        Some(word) => word,
    };
    let leadership = system.capabilities().leader;
    let leadership = leadership.ok_or("the system does not name its leader")?;
    let leader = leadership.leader(&audience.members).await;
    let leader = leader.ok_or("no leader is known")?;
    Ok(vec![match word {
        LEADER => leader,
        _ => audience.other_than(&leader).clone(),
    }])
}

/// Makes the tours of the system, and of these folders, known to this process as procedures.
pub fn register(system: &SystemDescriptor, folders: &[PathBuf]) -> Result<(), YamlError> {
    static DONE: Mutex<Vec<(&str, Vec<PathBuf>)>> = Mutex::new(Vec::new());
    let (mut done, key) = (DONE.locked(), (system.name, folders.to_vec()));
    if done.contains(&key) {
        return Ok(());
    }
    for check in Catalog::load_own(system.name, folders)?.checks {
        let Some(tour) = Tour::of(&check)? else {
            continue;
        };
        if !own::is_free(&check.name) {
            let reason = format!(
                "{} is an operation of the harness; rename the file",
                check.name
            );
            return Err(check.document.error(&[], reason));
        }
        // The built-in tours are many, and a search would spend its time on them.
        let is_drawn = check.origin == CheckOrigin::User && check.fits_plain_setting();
        let procedure = own::OwnProcedure {
            name: check.name.clone().leak(),
            summary: check.title.clone().leak(),
            is_for_survey: !is_drawn,
        };
        procedure.register();
        REGISTERED.locked().push((system.name, Arc::new(tour)));
    }
    done.push(key);
    Ok(())
}

/// The tour that is the system's procedure of this name.
pub(crate) fn registered(system: &str, name: &str) -> Option<Arc<Tour>> {
    let all = REGISTERED.locked();
    let mut own = all.iter().filter(|(owner, _)| *owner == system);
    let (_, tour) = own.rfind(|(_, tour)| tour.check.name == name)?;
    Some(Arc::clone(tour))
}

impl Check {
    /// Whether it is meant for a cluster without further options.
    fn fits_plain_setting(&self) -> bool {
        let mut listed = self.circumstances.iter();
        let is_listed = self.circumstances.is_empty() || listed.any(|it| it.setting.is_empty());
        is_listed && self.options.is_empty()
    }
}

impl Catalog {
    /// The error has a remedy.
    pub fn tour(&self, name: &str) -> Result<Tour, String> {
        let names = self.checks.iter().map(|check| check.name.as_str());
        let check = self
            .named(name)
            .ok_or_else(|| unknown("check", name, names))?;
        Tour::of(check).map_err(|error| error.to_string())?.ok_or_else(|| {
            format!("{name} has other steps than ask and shell; try it with harness survey --only {name}")
        })
    }
}
