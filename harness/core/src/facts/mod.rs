//! What witnesses, unknown results and faults say, as data. Code reads these facts, never a sentence.
//!
//! The types that they belong to cannot grow, so a result keeps its facts in the figure [`FIGURE`], and a fault in
//! evidence whose text is `{"facts":{…}}`. For a run that was stored without them, `stored` recovers them.

pub(crate) mod stored;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use crate::{
    fault::{Evidence, FaultRecord},
    membership::ChangeKind,
    meta::Meta,
    verdict::{CheckResult, Verdict, WITNESS_LIMIT, Witness},
    view::Source,
};

/// Holds `witnesses`, in the order of the result's, and `cause`.
pub const FIGURE: &str = "facts";
/// In an operation's error, separates the message from a quoted log.
pub const LOG_FOLLOWS: &str = "its log ends with ";

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct WitnessFacts {
    pub member: Option<String>,
    pub listed_in: Vec<Source>,
    pub missing_from: Vec<Source>,
    /// The change that left the member so.
    pub change: Option<ChangeKind>,
    /// What else the witness is about: a procedure, an attribute, a table, a named process.
    pub subject: Option<String>,
    /// Distinguishes failures of one kind. It is part of the signature's id, so it names no node or time.
    pub detail: Option<String>,
    pub pid: Option<u32>,
    /// Such as `SIGSEGV`.
    pub signal: Option<String>,
    pub exit_code: Option<i32>,
    /// A log or a core dump.
    pub file: Option<String>,
    pub line_number: Option<usize>,
    pub line: Option<String>,
}

impl WitnessFacts {
    pub fn of_member(name: &str) -> Self {
        Self {
            member: Some(name.to_owned()),
            ..Self::default()
        }
    }
}

/// Why a result is unknown. It chooses the remedy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum UnknownCause {
    /// Of time or memory.
    Limit,
    /// An option allows less.
    Memory {
        needed_mib: u64,
    },
    SystemMemory,
    /// An earlier release could not judge without core dumps.
    CoresLost,
    /// An earlier release had no checker for the workload.
    NoChecker,
    FaultNotObserved,
    TriggerNeverFired,
    NeverOk,
    /// The client broke its protocol.
    ClientReply,
    FewSamples,
    NotQuiet,
    NodeUnread,
    SourceUnread,
    Other,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct FaultFacts {
    /// The function whose entry triggered the fault.
    pub function: Option<String>,
    /// The event of the operation during which it was entered.
    pub operation: Option<u64>,
    /// That operation's member, and the node of the function.
    pub nodes: Vec<String>,
    /// Whether the system ran into the fault, such as a full disk, on any node.
    pub met: bool,
    /// What would reach a fault that was not met.
    pub advice: Option<String>,
    /// Whether the heal left the damaged file as it was before.
    pub restored: Option<bool>,
    /// Whether the node's own clock was set, rather than that of one process.
    pub node_clock: bool,
    /// The only one of the system's named processes that it acted on.
    pub process: Option<String>,
}

impl FaultFacts {
    /// The text of the evidence that carries the facts which `fill` sets.
    pub fn text(fill: impl FnOnce(&mut Self)) -> String {
        let mut facts = Self::default();
        fill(&mut facts);
        json!({ FIGURE: changed(json!(facts), &json!(Self::default())) }).to_string()
    }
}

/// The fields that differ from their defaults.
fn changed(mut facts: Value, defaults: &Value) -> Value {
    if let Some(fields) = facts.as_object_mut() {
        fields.retain(|name, value| *value != defaults[name]);
    }
    facts
}

impl CheckResult {
    fn facts_mut(&mut self) -> &mut Value {
        let facts = self.figures.entry(FIGURE.to_owned()).or_default();
        if !facts.is_object() {
            *facts = json!({});
        }
        facts
    }

    /// Assign [`Self::figures`] before this, and do not reorder the witnesses afterwards.
    pub fn add_witness(&mut self, witness: Witness, facts: WitnessFacts) {
        let earlier = self.witnesses.len();
        self.witnesses.push(witness);
        if earlier < WITNESS_LIMIT {
            let stored = &mut self.facts_mut()["witnesses"];
            let mut all = stored.as_array().cloned().unwrap_or_default();
            all.resize(earlier, json!({}));
            all.push(changed(json!(facts), &json!(WitnessFacts::default())));
            *stored = all.into();
        }
    }

    pub fn witnesses_with_facts(&self, meta: &Meta) -> Vec<(&Witness, WitnessFacts)> {
        let with_facts = |(at, witness)| {
            let facts = match self.figures.get(FIGURE) {
                Some(facts) => {
                    WitnessFacts::deserialize(&facts["witnesses"][at]).unwrap_or_default()
                }
                None => stored::witness(&self.checker, witness, meta),
            };
            (witness, facts)
        };
        self.witnesses.iter().enumerate().map(with_facts).collect()
    }

    /// Does nothing unless the verdict is unknown. `Other` replaces no cause.
    pub fn set_cause(&mut self, cause: UnknownCause) {
        if self.verdict == Verdict::Unknown {
            let stored = &mut self.facts_mut()["cause"];
            if stored.is_null() || cause != UnknownCause::Other {
                *stored = json!(cause);
            }
        }
    }

    pub fn cause(&self) -> UnknownCause {
        match self.figures.get(FIGURE) {
            Some(facts) => {
                UnknownCause::deserialize(&facts["cause"]).unwrap_or(UnknownCause::Other)
            }
            None => stored::cause(self),
        }
    }
}

impl Evidence {
    fn facts(&self) -> Option<Map<String, Value>> {
        let value: Value = serde_json::from_str(&self.text).ok()?;
        value[FIGURE].as_object().cloned()
    }

    /// Whether it is for people, rather than a carrier of facts.
    pub fn is_sentence(&self) -> bool {
        self.facts().is_none()
    }
}

impl FaultRecord {
    pub fn sentences(&self) -> impl Iterator<Item = &Evidence> {
        self.evidence.iter().filter(|seen| seen.is_sentence())
    }

    /// Those of all its nodes together.
    pub fn facts(&self) -> FaultFacts {
        self.facts_on(None)
    }

    pub fn facts_on(&self, node: Option<&str>) -> FaultFacts {
        let own = self
            .evidence
            .iter()
            .filter(|seen| node.is_none_or(|node| node == seen.node));
        if self.evidence.iter().all(Evidence::is_sentence) {
            return stored::fault(self, &Vec::from_iter(own));
        }
        let fields = own.filter_map(Evidence::facts).flatten();
        FaultFacts::deserialize(&Value::Object(fields.collect())).unwrap_or_default()
    }
}
