//! The step `procedure: wrong-request:NODE:REQUESTS`, which sends wrong requests one after the other.

use harness_core::{
    history::Outcome,
    membership::wrong::{Answer, WRONG_REQUEST, WrongRecord},
};
use harness_workloads::{
    procedures::wrong::{Choice, Needs, WrongRequest, offered},
    systems::System,
};
use serde_json::json;

use super::{
    actions::{StepAttempt, StepCluster},
    script::ScriptStep,
    unknown,
};

/// As the last of a step's requests: the member is killed and started afterwards.
const RESTART: &str = "restart";

/// The requests of one step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct WrongRequestList {
    /// Empty for all that the system has, and that are not known to damage it.
    pub named: Vec<WrongRequest>,
    restart: bool,
}

impl WrongRequestList {
    /// Parses `join-member+second-daemon+restart`.
    pub fn parse(text: Option<&str>) -> Result<Self, String> {
        let Some(text) = text else {
            return Ok(Self {
                named: Vec::new(),
                restart: true,
            });
        };
        let mut words = Vec::from_iter(text.split('+').map(str::trim));
        let restart = words.len() > 1 && words.pop_if(|last| *last == RESTART).is_some();
        let find = |word| match word {
            RESTART => Err(format!("write {RESTART} once, after the last request")),
            _ => WrongRequest::named(word).ok_or_else(|| {
                let names = WrongRequest::ALL.iter().map(|request| request.name());
                unknown("wrong request", word, names)
            }),
        };
        let named = words.into_iter().map(find).collect::<Result<_, _>>()?;
        Ok(Self { named, restart })
    }

    /// The most operations that the step makes.
    pub fn operations_max(&self) -> usize {
        match self.named.len() {
            0 => WrongRequest::ALL.len(),
            count => count,
        }
    }

    fn requests(&self, system: &dyn System, members: usize) -> Vec<WrongRequest> {
        if !self.named.is_empty() {
            return self.named.clone();
        }
        let mut offers = offered(system);
        offers.retain(|offer| match offer.needs {
            _ if offer.may_damage => false,
            Needs::OnlyMember => members == 1,
            Needs::OtherMember => members > 1,
            _ => true,
        });
        offers.into_iter().map(|offer| offer.request).collect()
    }
}

impl StepCluster {
    /// The step is `ok` if no request was accepted and the member serves after each. The checker judges the rest.
    pub(super) async fn send_wrong_requests(
        &self,
        member: &str,
        list: &WrongRequestList,
        step: &ScriptStep,
    ) -> StepAttempt {
        let members = self.current_members();
        let mut outsiders = Vec::from_iter(self.nodes.iter().map(|node| &node.name));
        outsiders.retain(|name| members.iter().all(|node| node.name != **name));
        let requests = list.requests(&*self.system, members.len());
        let (mut outcome, mut answers) = (Outcome::Ok, Vec::new());
        let mut not_sent = None;
        for (number, request) in (1..).zip(&requests) {
            if self.stop.is_raised() {
                return Err("the load ended first".to_owned());
            }
            let restart = list.restart && number == requests.len();
            let mut value = json!(Choice::of(*request, restart));
            (value["member"], value["others"]) = (json!(member), json!(outsiders));
            let sent = self.operation(&*self.clients, 0, WRONG_REQUEST, value, step.within);
            let text = match sent.await {
                Ok((Outcome::Ok, result)) => result,
                Ok(other) => return Ok(other),
                // A step without a list passes over the requests that do not fit the cluster.
                Err(why) if list.named.is_empty() => {
                    not_sent = Some(why);
                    continue;
                }
                Err(why) => return Err(why),
            };
            let record: WrongRecord = serde_json::from_str(&text).map_err(|it| it.to_string())?;
            answers.push(format!("{}: {}", record.request, record.answer.text()));
            if matches!(record.answer, Answer::Accepted(_)) {
                outcome = Outcome::Fail;
            }
            // No further request can be sent to a member that does not serve.
            if let Some(why) = record.not_serving.or(record.not_restarted) {
                answers.push(why);
                return Ok((Outcome::Fail, answers.join("; ")));
            }
        }
        match not_sent.filter(|_| answers.is_empty()) {
            Some(why) => Err(why),
            None => Ok((outcome, answers.join("; "))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_has_requests_and_may_end_with_a_restart() {
        let list = WrongRequestList::parse(Some("join-member + second-daemon+restart")).unwrap();
        let named = vec![WrongRequest::JoinMember, WrongRequest::SecondDaemon];
        let restart = true;
        assert_eq!(list, WrongRequestList { named, restart });
        for (text, fragment) in [
            ("join-membr", "did you mean"),
            ("", "no wrong request is called"),
            ("restart", "after the last request"),
            ("restart+join-member", "after the last request"),
        ] {
            let refusal = WrongRequestList::parse(Some(text)).unwrap_err();
            assert!(refusal.contains(fragment), "{text}: {refusal}");
        }
    }
}
