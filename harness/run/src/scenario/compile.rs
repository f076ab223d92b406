//! Validates a scenario's steps against a run's nodes, system and workload, and unrolls them into one list.
//!
//! Constants are inserted here. A picked node stays as `$NAME` until its step runs.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    time::Duration,
};

use harness_config::{
    options::unquoted,
    yaml::{YamlError, YamlStep, field_name},
};
use harness_core::membership::{
    DATA_WRITE,
    procedure::{Procedure, ProcedureValue},
    wrong::WRONG_REQUEST,
};
use harness_nemesis::{
    plan::{Lane, TriggerSpec, phase::range_ms},
    targeting::{Selector, Target},
};
use harness_workloads::{
    api,
    check::{question::Question, tour::OTHER},
    scenario::{FinalPhase, NodeRole, WrittenStep, written},
    sql::variety::SqlVariety,
    systems::SystemDescriptor,
    workload::{
        Workload,
        membership::{MembershipParameters, data},
    },
};

use super::{
    FieldPath, FieldTable, Scenario, below, pattern,
    script::{
        ALL, FaultAction, ITSELF, LEADER, NOT, SETTLED, Script, ScriptStep, StepAction,
        StepRequest, is_name_character, parse_fault, parse_view, substitute,
    },
    unknown,
    wrong::WrongRequestList,
};

/// The most steps after `repeat` is unrolled.
const MAX_STEPS: usize = 10_000;
/// The most text in all steps, after constants are inserted and `repeat` is unrolled.
const MAX_TEXT_BYTES: usize = 16 << 20;

/// The details that every request takes, after its own.
macro_rules! request {
    ($($own:literal),*) => {
        &[$($own,)* "within", "as", "background", "expect", "assert", "matches"]
    };
}

const KINDS: &FieldTable = &[
    ("phase", &[]),
    ("begin", &[]),
    ("wait", &[]),
    ("load", &[]),
    ("pick", &["as", "via", "within", "expect", "force"]),
    ("join", request!("via", "fail-by")),
    ("remove", request!("via", "force", "direct")),
    ("upgrade", request!("to")),
    ("lose", request!()),
    ("rebuild", request!()),
    ("recover", request!()),
    ("readdress", request!()),
    ("rename", request!()),
    ("rotate-certificate", request!("valid-for")),
    ("assign", request!("via", "role")),
    ("procedure", request!()),
    ("send", request!("via")),
    ("transfer", request!("via")),
    ("fault", &["as", "duration", "background", "optional"]),
    ("heal", &[]),
    ("await", &["within", "expect"]),
    ("check", request!("via")),
    ("view", request!("via")),
    (
        "ask",
        request!(
            "via",
            "body",
            "status",
            "shows",
            "lacks",
            "equals",
            "port",
            "caller",
            "presents",
            "connection"
        ),
    ),
    ("shell", request!("via", "shows", "lacks", "equals")),
    ("repeat", &["steps"]),
];

/// A wait for a condition is a request, and takes more details than a wait for a time.
const WAIT_UNTIL_SETTLED: &FieldTable = &[("wait", request!("via"))];

/// The run that the steps are for.
pub struct ScriptTarget<'a> {
    pub suite: &'a str,
    pub nodes: &'a [String],
    pub system: &'a SystemDescriptor,
    pub workload: &'a dyn Workload,
    /// Refuses a fault that does not fit the run.
    pub check_fault: &'a dyn Fn(&Lane) -> Result<(), String>,
}

pub fn compile(scenario: &Scenario, target: &ScriptTarget<'_>) -> Result<Script, YamlError> {
    let mut compiler = StepCompiler {
        scenario,
        target,
        constants: scenario.constants(target.suite),
        path: Vec::new(),
        text_bytes: 0,
        is_in_check: scenario.is_check,
        picked: BTreeSet::new(),
        faults: BTreeSet::from([ALL.to_owned()]),
        awaitable: BTreeSet::new(),
    };
    let (steps, path) = scenario.steps();
    Ok(Script {
        steps: compiler.list(steps, &path)?,
        skip: scenario.skip().clone(),
    })
}

struct StepCompiler<'a> {
    scenario: &'a Scenario,
    target: &'a ScriptTarget<'a>,
    constants: BTreeMap<&'a str, &'a str>,
    /// Of the current step.
    path: FieldPath,
    /// Of all steps so far.
    text_bytes: usize,
    /// Whether the file is a check, or an earlier step has begun one.
    is_in_check: bool,
    /// Names that earlier steps gave; those of nodes start with `$`.
    picked: BTreeSet<String>,
    faults: BTreeSet<String>,
    awaitable: BTreeSet<String>,
}

impl StepCompiler<'_> {
    fn error(&self, field: &'static str, reason: impl fmt::Display) -> YamlError {
        self.scenario
            .document
            .error(&below(&self.path, field), reason)
    }

    fn expand(&self, text: &str) -> String {
        substitute(text, |name| {
            self.constants.get(name).map(ToString::to_string)
        })
    }

    fn count_text(&mut self, field: &'static str, bytes: usize) -> Result<(), YamlError> {
        self.text_bytes = self.text_bytes.saturating_add(bytes);
        if self.text_bytes > MAX_TEXT_BYTES {
            let reason = format!(
                "with constants and repeats, the steps have more than {} MiB of text; use fewer or shorter ones",
                MAX_TEXT_BYTES >> 20
            );
            return Err(self.error(field, reason));
        }
        Ok(())
    }

    fn list(
        &mut self,
        written: &[WrittenStep],
        path: &[YamlStep<'static>],
    ) -> Result<Vec<ScriptStep>, YamlError> {
        let mut steps = Vec::new();
        for (index, step) in written.iter().enumerate() {
            let path = below(path, index);
            let kinds = match step.wait.as_deref() {
                Some(SETTLED) => WAIT_UNTIL_SETTLED,
                _ => KINDS,
            };
            let kind = self.scenario.kind_of(step, kinds, &path)?;
            let body = self.list(&step.steps, &below(&path, "steps"))?;
            self.path = path;
            let Some(rounds) = step.repeat else {
                if steps.len() == MAX_STEPS {
                    let reason = format!("a scenario has at most {MAX_STEPS} steps; use fewer");
                    return Err(self.error(kind, reason));
                }
                steps.push(self.step(step, kind)?);
                continue;
            };
            let count = rounds.saturating_mul(body.len());
            if count == 0 || count.saturating_add(steps.len()) > MAX_STEPS {
                let reason = format!(
                    "this makes {count} steps; list them under steps, 1 to {MAX_STEPS} in all rounds together"
                );
                return Err(self.error("repeat", reason));
            }
            let body_bytes: usize = body.iter().map(|step| step.text.len()).sum();
            self.count_text("repeat", body_bytes * (rounds - 1))?;
            steps.extend(body.iter().cycle().take(count).cloned());
        }
        Ok(steps)
    }

    fn step(&mut self, step: &WrittenStep, kind: &'static str) -> Result<ScriptStep, YamlError> {
        let mut fields = written(step);
        fields.remove("from");
        self.count_text(kind, step.bytes_with(&self.constants))?;
        let value = self.expand(&unquoted(&fields.remove(kind).unwrap_or_default()));
        let mut text = format!("{kind} {}", value.trim());
        for (name, value) in fields {
            text += &match value.is_boolean() {
                true => format!(", {name}"),
                false => format!(", {name} {}", self.expand(&unquoted(&value))),
            };
        }
        if step.expect.is_some() && step.assert.is_some() {
            return Err(self.error("assert", "does not go with expect; keep one of them"));
        }
        let matches = step
            .matches
            .as_ref()
            .map(|text| pattern(&self.expand(text)));
        let compiled = ScriptStep {
            line: self.scenario.document.first_line(&self.path).unwrap_or(0),
            field: field_name(&self.path),
            text,
            action: self.action(step, kind, value)?,
            name: step.r#as.clone(),
            via: self.via(step, kind)?,
            within: self
                .range("within", step.within.as_deref())?
                .map(|(_, ms)| Duration::from_millis(ms)),
            background: step.background,
            expected: step.expected(),
            matches: matches
                .transpose()
                .map_err(|reason| self.error("matches", reason))?,
            is_assertion: step.is_assertion(),
            needs: step.needs.clone(),
            place_in_check: step.from.clone(),
            picks_named_nodes: step.force,
        };
        self.declare(step)?;
        self.is_in_check |= step.begin.is_some();
        Ok(compiled)
    }

    /// Makes the step's name known to later steps.
    fn declare(&mut self, step: &WrittenStep) -> Result<(), YamlError> {
        let Some(name) = &step.r#as else {
            return match step.pick {
                Some(_) => Err(self.error("pick", "needs a name for the node; add as: NAME")),
                None => Ok(()),
            };
        };
        if name.is_empty() || !name.chars().all(is_name_character) {
            return Err(self.error("as", "write a name of letters, digits, - and _"));
        }
        if name == ALL || (step.pick.is_some() && self.constants.contains_key(name.as_str())) {
            return Err(self.error(
                "as",
                format!("{name:?} has a meaning already; choose another name"),
            ));
        }
        if step.pick.is_some() {
            self.picked.insert(format!("${name}"));
        }
        if step.fault.is_some() {
            self.faults.insert(name.clone());
        }
        if step.fault.is_some() || step.background {
            self.awaitable.insert(name.clone());
        }
        Ok(())
    }

    fn range(
        &self,
        field: &'static str,
        text: Option<&str>,
    ) -> Result<Option<(u64, u64)>, YamlError> {
        let range = text.map(|text| range_ms(&self.expand(text))).transpose();
        range.map_err(|reason| self.error(field, reason))
    }

    fn node_names(&self) -> Vec<&str> {
        self.target
            .nodes
            .iter()
            .chain(&self.picked)
            .map(String::as_str)
            .collect()
    }

    /// Validates `n1+$old`. `words` are accepted besides nodes.
    fn nodes(
        &self,
        field: &'static str,
        text: &str,
        words: &[&str],
        several: bool,
    ) -> Result<String, YamlError> {
        let roles = NodeRole::ALL
            .into_iter()
            .filter(|role| *role != NodeRole::Each || field == "via");
        let known = [
            &self.node_names(),
            words,
            &Vec::from_iter(roles.map(NodeRole::as_str)),
        ]
        .concat();
        let names = self.names(field, "node", text, &known)?;
        let is_each = names.iter().any(|name| self.is_each(name));
        if (names.len() > 1 || is_each) && !several {
            return Err(self.error(field, "takes one node here; write a step for each"));
        }
        Ok(names.join("+"))
    }

    fn is_each(&self, name: &str) -> bool {
        name == NodeRole::Each.as_str() && self.target.nodes.iter().all(|node| node != name)
    }

    fn names(
        &self,
        field: &'static str,
        what: &str,
        text: &str,
        known: &[&str],
    ) -> Result<Vec<String>, YamlError> {
        let mut names = Vec::new();
        for name in text.split('+').map(str::trim) {
            if !known.contains(&name) {
                return Err(self.error(field, unknown(what, name, known.iter().copied())));
            }
            if names.iter().any(|earlier| earlier == name) {
                return Err(self.error(field, format!("has {name} twice; leave one out")));
            }
            names.push(name.to_owned());
        }
        Ok(names)
    }

    /// Whether the step's answer is compared, node by node. Any other `shell` may change a node, and has one answer for all.
    fn is_question(&self, step: &WrittenStep) -> bool {
        let is_assertion_of_check =
            step.from.is_some() || (self.scenario.is_check && step.is_assertion());
        step.compares() || (step.shell.is_some() && is_assertion_of_check)
    }

    /// Whether the step goes to the check's own member, unless it has `via`.
    fn has_own_member(&self, step: &WrittenStep) -> bool {
        self.is_question(step) || (step.shell.is_some() && self.is_in_check)
    }

    fn via(&self, step: &WrittenStep, kind: &'static str) -> Result<Option<String>, YamlError> {
        let Some(via) = &step.via else {
            return match kind {
                _ if self.has_own_member(step) || api::is_sent_by(step) => Ok(None),
                "send" if api::of(self.target.workload).is_some() => Ok(None),
                "shell" | "send" => Err(self.error(kind, "needs a node; add via: NODE")),
                _ => Ok(None),
            };
        };
        let via = self.expand(via);
        if let ("pick" | "check" | "wait", Some(others)) = (kind, via.strip_prefix(NOT)) {
            return Ok(Some(format!(
                "{NOT}{}",
                self.nodes("via", others, &[], true)?
            )));
        }
        match kind {
            _ if self.has_own_member(step) => self.nodes("via", &via, &[LEADER, OTHER], true),
            "send" if api::is_sent_by(step) => {
                Err(self.error("via", "the workload api chooses the members; leave it out"))
            }
            "send" if self.is_each(&via) => Ok(via),
            "remove" => self.nodes("via", &via, &[LEADER, ITSELF], false),
            _ => self.nodes(
                "via",
                &via,
                &[LEADER],
                !matches!(kind, "join" | "send" | "assign"),
            ),
        }
        .map(Some)
    }

    fn action(
        &self,
        step: &WrittenStep,
        kind: &'static str,
        value: String,
    ) -> Result<StepAction, YamlError> {
        let earlier = |what, known: &BTreeSet<String>| {
            let known: Vec<&str> = known.iter().map(String::as_str).collect();
            self.names(kind, what, &value, &known)
        };
        match api::of(self.target.workload).filter(|_| kind == "send") {
            Some(workload) => {
                return workload
                    .task(&value)
                    .map(StepAction::Api)
                    .map_err(|why| self.error(kind, why));
            }
            None if api::is_sent_by(step) => {
                return Err(self.error(kind, "needs the workload api; choose it under options"));
            }
            None => {}
        }
        if self.target.system.simulated && matches!(kind, "fault" | "ask" | "shell" | "transfer") {
            return Err(self.error(
                kind,
                "needs real nodes, and the simulated system has none; choose another system",
            ));
        }
        if let Some(pick) = step.pick {
            return Ok(StepAction::Pick(pick));
        }
        Ok(match kind {
            "phase" => StepAction::Phase,
            "begin" => StepAction::Begin(value),
            _ if self.is_question(step) => {
                let question = Question::parse(&step.with_constants(&self.constants));
                StepAction::Ask(Box::new(
                    question.map_err(|(field, why)| self.error(field, why))?,
                ))
            }
            "shell" => StepAction::Shell(value),
            "wait" if value == SETTLED => StepAction::Request(StepRequest::Settled),
            "wait" => StepAction::Wait {
                range_ms: self.range(kind, Some(&value))?.unwrap_or_default(),
            },
            "load" if value == "on" || value == "off" => StepAction::Load { on: value == "on" },
            "load" => return Err(self.error(kind, "write on or off")),
            "heal" => StepAction::Heal(earlier("earlier fault", &self.faults)?),
            "await" => StepAction::Await(earlier(
                "earlier fault or background step",
                &self.awaitable,
            )?),
            "fault" => StepAction::Fault(FaultAction {
                example: self
                    .example(&value)
                    .map(Box::new)
                    .map_err(|reason| self.error(kind, reason))?,
                text: value,
                duration_ms: self.range("duration", step.duration.as_deref())?,
                optional: step.optional,
            }),
            _ => StepAction::Request(self.request(step, kind, value)?),
        })
    }

    fn request(
        &self,
        step: &WrittenStep,
        kind: &'static str,
        value: String,
    ) -> Result<StepRequest, YamlError> {
        if let Some(check) = step.check {
            return Ok(StepRequest::Check(check));
        }
        if let Some(procedure) = Procedure::from_word(kind) {
            return self.procedure(step, procedure, &value);
        }
        Ok(match kind {
            "join" => {
                let how = step
                    .fail_by
                    .as_ref()
                    .map(|how| self.target.system.join_failure(Some(&self.expand(how))));
                StepRequest::Join {
                    members: self.changed_members(kind, &value, &[])?,
                    fail_by: how
                        .transpose()
                        .map_err(|error| self.error("fail-by", error.message))?,
                }
            }
            "remove" => StepRequest::Remove {
                members: self.changed_members(kind, &value, &[LEADER])?,
                force: step.force,
                direct: step.direct,
            },
            "procedure" if value.split(':').next() == Some(WRONG_REQUEST) => {
                self.wrong_requests(kind, &value)?
            }
            "procedure" => {
                let all = harness_workloads::procedures::all();
                let added: Vec<&str> = all
                    .map(|known| known.name)
                    .filter(|name| Procedure::from_word(name).is_none())
                    .collect();
                let (given, node) = value
                    .split_once(':')
                    .ok_or_else(|| self.error(kind, "write NAME:NODE"))?;
                let name = added.iter().copied().find(|name| *name == given);
                if !harness_workloads::procedures::own::is_own(given) {
                    self.membership(kind)?;
                }
                StepRequest::AddedProcedure {
                    name: name.ok_or_else(|| {
                        self.error(kind, unknown("added procedure", given, added))
                    })?,
                    member: self.nodes(kind, node, &[LEADER], false)?,
                }
            }
            "assign" => StepRequest::Assign {
                member: self.nodes(kind, &value, &[LEADER], false)?,
                role: step.role.ok_or_else(|| {
                    self.error(kind, "needs a role; add role: voter, stand-by or spare")
                })?,
            },
            "send" if !data::has_elements(self.target.workload) => {
                return Err(self.error(
                    kind,
                    "needs the workload set or membership; choose one under options",
                ));
            }
            "send" if value == DATA_WRITE || value == "read" => StepRequest::Send {
                f: value,
                variety: None,
                nodes_max: self.target.nodes.len(),
            },
            "send" => StepRequest::Send {
                f: DATA_WRITE.to_owned(),
                nodes_max: self.target.nodes.len(),
                variety: Some(SqlVariety::of_send(&value).ok_or_else(|| {
                    let of_sql = SqlVariety::sends().join(", ");
                    self.error(kind, format!("write add or read, or one of {of_sql}"))
                })?),
            },
            "transfer" => StepRequest::Transfer {
                to: self.nodes(kind, &value, &[], false)?,
            },
            _ => {
                let node = value.split(':').nth(1);
                node.map(|node| self.names(kind, "node", node, &self.node_names()))
                    .transpose()?;
                parse_view(&self.with_any_node(&value))
                    .map_err(|reason| self.error(kind, reason))?;
                StepRequest::View(value)
            }
        })
    }

    fn membership(&self, kind: &'static str) -> Result<&MembershipParameters, YamlError> {
        let reason = "needs the workload membership; choose it under options";
        let parameters = self.target.workload.membership();
        parameters.ok_or_else(|| self.error(kind, reason))
    }

    fn procedure(
        &self,
        step: &WrittenStep,
        procedure: Procedure,
        text: &str,
    ) -> Result<StepRequest, YamlError> {
        let kind = procedure.as_str();
        let parameters = self.membership(kind)?;
        let mut value = ProcedureValue {
            valid_s: self
                .range("valid-for", step.valid_for.as_deref())?
                .map(|(_, ms)| ms.div_ceil(1000)),
            ..ProcedureValue::default()
        };
        if procedure == Procedure::Upgrade {
            let releases = &parameters.upgrade_to;
            let first = releases
                .first()
                .ok_or_else(|| self.error(kind, "needs a release; add upgrade-to under options"))?;
            let to = step
                .to
                .as_ref()
                .map_or_else(|| first.clone(), |to| self.expand(to));
            if !releases.contains(&to) {
                return Err(self.error(
                    "to",
                    unknown(
                        "release of upgrade-to",
                        &to,
                        releases.iter().map(String::as_str),
                    ),
                ));
            }
            value.to = Some(to);
        }
        let several = matches!(procedure, Procedure::Upgrade | Procedure::Lose);
        let members = self.nodes(kind, text, &[LEADER], several)?;
        Ok(StepRequest::Procedure {
            procedure,
            members,
            value,
        })
    }

    /// `wrong-request:NODE`, or `wrong-request:NODE:REQUESTS`.
    fn wrong_requests(&self, kind: &'static str, text: &str) -> Result<StepRequest, YamlError> {
        self.membership(kind)?;
        let mut parts = text.splitn(3, ':').skip(1);
        let usage = format!("write {WRONG_REQUEST}:NODE, or {WRONG_REQUEST}:NODE:REQUEST");
        let node = parts.next().ok_or_else(|| self.error(kind, usage))?;
        Ok(StepRequest::WrongRequests {
            member: self.nodes(kind, node, &[LEADER], false)?,
            list: WrongRequestList::parse(parts.next()).map_err(|why| self.error(kind, why))?,
        })
    }

    fn changed_members(
        &self,
        kind: &'static str,
        text: &str,
        words: &[&str],
    ) -> Result<String, YamlError> {
        self.membership(kind)?;
        let members = self.nodes(kind, text, words, true)?;
        if let Some(canary) = self.target.nodes.last()
            && members.split('+').any(|name| name == canary)
            && !self.scenario.skip().contains(&FinalPhase::Probes)
        {
            let reason = format!(
                "{canary} is the canary of the final probes; add a node under options, or write skip: [probes]"
            );
            return Err(self.error(kind, reason));
        }
        Ok(members)
    }

    fn with_any_node(&self, text: &str) -> String {
        let is_picked = |name: &str| self.picked.contains(&format!("${name}"));
        substitute(text, |name| {
            self.target
                .nodes
                .first()
                .filter(|_| is_picked(name))
                .cloned()
        })
    }

    fn example(&self, text: &str) -> Result<Lane, String> {
        let text = match text.split_once('@') {
            Some((fault, trigger)) => format!("{fault}@{}", self.with_any_node(trigger)),
            None => text.to_owned(),
        };
        let mut lane = parse_fault(&text, &self.node_names())?;
        if let Some(TriggerSpec::Entry(entry)) = &lane.trigger
            && let Some(rest) = entry.name.strip_prefix('$')
        {
            let name = rest
                .split(|c| !is_name_character(c))
                .next()
                .unwrap_or_default();
            return Err(unknown("constant", name, self.constants.keys().copied()));
        }
        (self.target.check_fault)(&lane)?;
        if lane.target.to_string().contains('$') {
            // Any node may be picked, so every node must support the fault.
            lane.target = Target::Nodes(Selector::One);
        }
        Ok(lane)
    }
}
