//! A scenario file as it is written. A check is such a file too.
//!
//! The comments become the descriptions in its JSON Schema, and so the manual's reference.

use std::collections::{BTreeMap, BTreeSet};

use harness_checkers::registry;
use harness_core::{
    history::Outcome, membership::invariants::INVARIANTS, signature::Signature, view::Role,
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

mod text;

pub use self::text::{NodeRole, is_name_character, pattern, substitute, substituted, unknown};

/// Declares a YAML mapping whose fields may all be left out, and are not written when empty.
macro_rules! mapping {
    ($(#[$doc:meta])* $name:ident { $($(#[$meta:meta])* $field:ident: $type:ty,)* }) => {
        #[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
        $(#[$doc])*
        #[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
        pub struct $name {
            $($(#[$meta])* #[serde(skip_serializing_if = "is_default")] pub $field: $type,)*
        }
    };
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

mapping! {
    /// A failure as a file, or a check. It needs a `title`. For `harness scenario`, it also needs `reproduced` or a
    /// step that asserts something. It may have 10,000 steps and 16 MiB of text, with `repeat` unrolled and constants
    /// inserted. All variants together may have 200,000 steps, conditions, lanes and constants.
    ScenarioFile {
        /// The failure, in one line. In a check: what must hold.
        title: String,
        /// In a check: the situations in which the survey tries it, each as `MEMBERS/STATE` or `MEMBERS/STATE/SETTING`.
        /// The default is `3/all-up`, unless `walks.yaml` names the check.
        r#in: Vec<String>,
        /// In a check: what the system must offer, besides what the steps show. Otherwise the survey leaves it out.
        needs: Vec<String>,
        /// For the reader: where the failure is described.
        link: String,
        /// For the reader: what happens.
        summary: String,
        /// For the reader: what a user sees.
        symptoms: String,
        /// For the reader: the cause.
        root_cause: String,
        /// For the reader: the faults that it needs.
        fault_type: String,
        /// For the reader: what the clients do. `options` selects the workload.
        workload: String,
        /// For the reader: the versions that have the failure.
        versions: Versions,
        /// Options of `harness run`. A path is looked for in the current folder, and then beside this file. `lab` may
        /// name only a lab of the provider `lxc` or `qemu`.
        options: BTreeMap<String, Value>,
        /// Texts that steps insert with `$NAME`.
        constants: BTreeMap<String, String>,
        /// What differs on one suite, by its name. Use it where a function has another name in another release.
        suites: BTreeMap<String, SuiteOverrides>,
        /// Faults that run beside the steps, as in a file of lanes. An option `nemesis` other than `none` replaces them.
        lanes: Vec<Value>,
        /// What happens during the load, in order. The load ends with the last step, or at `time-limit`, whose default is
        /// then 10 minutes. Without steps, the load is that of an ordinary run.
        steps: Vec<WrittenStep>,
        /// Phases after the heal to leave out. A checker that needs a skipped phase cannot judge.
        skip: Vec<FinalPhase>,
        /// The failure was seen if one of these conditions holds.
        reproduced: Vec<Condition>,
        /// A state that looks like the failure, and has another cause.
        false_alarm: FalseAlarm,
        /// Up to 1,000 other forms of the scenario, which are run as `NAME:VARIANT`. In a check, each is a check called
        /// `NAME-VARIANT`, and the file itself is none.
        variants: Vec<Variant>,
    }
}

mapping! {
    Versions {
        /// The versions that are said to have it.
        affected: String,
        /// The version or commit with the fix.
        fixed: String,
        /// The versions on which this file has reproduced it.
        seen_here: Vec<String>,
    }
}

mapping! {
    /// What differs on one Debian suite.
    #[schemars(title = "Suite")]
    SuiteOverrides {
        /// Options that replace the file's.
        options: BTreeMap<String, Value>,
        /// Constants that replace the file's.
        constants: BTreeMap<String, String>,
    }
}

mapping! {
    /// Another way to the same failure.
    Variant {
        /// The variant's name, of letters, digits, `-`, `_` and `.`.
        name: String,
        /// For the reader: how it differs.
        summary: String,
        /// In a check: situations in place of the file's.
        r#in: Option<Vec<String>>,
        /// Options that are merged with the file's.
        options: BTreeMap<String, Value>,
        /// Constants that are merged with the file's.
        constants: BTreeMap<String, String>,
        /// Steps in place of the file's.
        steps: Option<Vec<WrittenStep>>,
        /// Skipped phases in place of the file's.
        skip: Option<Vec<FinalPhase>>,
        /// Conditions in place of the file's.
        reproduced: Option<Vec<Condition>>,
        /// A false alarm in place of the file's.
        false_alarm: Option<FalseAlarm>,
    }
}

mapping! {
    #[schemars(title = "False alarm")]
    FalseAlarm {
        /// What that state is.
        summary: String,
        /// If one of these conditions holds, the try does not count.
        when: Vec<Condition>,
    }
}

mapping! {
    /// One action, with its details. Write a node as `n3`, as `leader` where a field says so, as a `$NAME` from `pick`,
    /// or by its role: `follower`, `non-voter`, `down`, `outsider`, or `each` for all members that are not down. Join
    /// several with `+`, as in `n4+n5`. A fault has its own targets, and takes no roles.
    #[schemars(title = "Step")]
    WrittenStep {
        /// Action: gives the following steps a heading in the report.
        phase: Option<String>,
        /// Action: begins the check of this name, as the survey writes it. Picked names are forgotten, and `$unique` and
        /// the database of `ask` are new.
        begin: Option<String>,
        /// Action: waits for a time such as `2s`, or one that the seed draws from a range such as `0ms..200ms`. `wait:
        /// settled` waits until each member accepts a write, each source lists exactly the members, and the cluster has
        /// all its voters. It fails after the settle time, but not before 30 s. While a member is down, add `via: each`.
        wait: Option<String>,
        /// Action: gives a node the name in `as`. Except for `leader`, it passes over nodes that have a name, unless the
        /// step has `force`. If a pick with `expect: any` finds none, the name keeps its node, and a new name gets the
        /// first member.
        pick: Option<Pick>,
        /// Action: joins these nodes at once. `via` names the member that issues the tokens.
        join: Option<String>,
        /// Action: removes this member, or the `leader`. `via: itself` sends the request to that member.
        remove: Option<String>,
        /// Action: upgrades these members at once.
        upgrade: Option<String>,
        /// Action: kills these members and deletes their data, even if they are the majority.
        lose: Option<String>,
        /// Action: wipes this member, and joins it again while it is still listed.
        rebuild: Option<String>,
        /// Action: makes this member a cluster of its own. The others are left as they are, so `lose` or kill them first.
        recover: Option<String>,
        /// Action: moves this member to a new address.
        readdress: Option<String>,
        /// Action: renames this member.
        rename: Option<String>,
        /// Action: replaces the cluster's certificate through this member.
        rotate_certificate: Option<String>,
        /// Action: performs any other procedure, as `NAME:NODE`. `wrong-request:n2` sends all wrong requests that fit,
        /// and `wrong-request:n2:join-member+restart` sends the named ones; `restart` kills the member and starts it
        /// again.
        procedure: Option<String>,
        /// Action, on dqlite: asks the leader to give this member the `role`.
        assign: Option<String>,
        /// Action: sends one `add` or `read` through `via`, in the workloads `set` and `membership`. Systems with SQL
        /// also take `vacuum`, `ballast` and `held-add`. The workload `api` takes no `via`, and either a route to write to
        /// once, or one of its stages: `preset`, `objects`, `reads`, `changes`, `settings`, `sequences` and `overlaps`.
        send: Option<String>,
        /// Action: `off` pauses the data operations, and waits for those in flight. `on` resumes them.
        load: Option<String>,
        /// Action: transfers the leadership to this member. It ends `fail` if the member has no vote.
        transfer: Option<String>,
        /// Action: injects an item of `--nemesis`. If it has a trigger, the step only sets that, and the fault comes
        /// later. The target `leader` waits 3 s for a leader, and then hits any voter; `pick` waits longer.
        fault: Option<String>,
        /// Action: heals the fault of this name, or `all`.
        heal: Option<String>,
        /// Action: waits until the fault of this name has taken effect, or until the background step of this name has
        /// ended.
        r#await: Option<String>,
        /// Action: waits until this holds.
        check: Option<ClusterCheck>,
        /// Action: waits until a source shows a member in a state, such as `raft:n4:absent`. The states are those of the
        /// trigger `@view=`.
        view: Option<String>,
        /// Action: sends `METHOD /PATH` to the product's HTTP interface, or else a statement of SQL, on each node of `via` in
        /// turn. It asserts a success, unless it has `status`, `assert` or `expect`.
        ask: Option<String>,
        /// Action: runs this command as root, on each node of `via` in turn. Exit code 0 is `ok`. It has `$HARNESS_NODE`,
        /// `$HARNESS_ADDRESS`, `$HARNESS_DATA`, the values of a check, such as `$unique`, and the product's own variables,
        /// such as `$LXD_DIR`. A command that the shell cannot run, as with exit code 126 or 127, has no outcome. If it
        /// changes who is a member, the verdict on membership is unknown.
        shell: Option<String>,
        /// Action: performs `steps` so many times.
        repeat: Option<usize>,

        /// With `repeat`: the steps to repeat.
        steps: Vec<WrittenStep>,
        /// A name for the step, the fault or the picked node, for later steps and for conditions.
        r#as: Option<String>,
        /// The nodes to ask; the default is the members. For `ask`, and for a `shell` that compares or is in a check, the
        /// default is one member for the whole check, a follower if there is one, and `other` is another member. `pick`,
        /// `check` and `wait: settled` also take `not NODES`.
        via: Option<String>,
        /// With `join`: makes the join fail in this way, as `--fail-by` does.
        fail_by: Option<String>,
        /// With `upgrade`: one of the releases in the option `upgrade-to`. The default is the first.
        to: Option<String>,
        /// With `rotate-certificate`: the new certificate expires after this time.
        valid_for: Option<String>,
        /// With `remove`: removes by force. With `pick`: also takes a node that has a name.
        force: bool,
        /// With `remove`, on dqlite: does not hand over the member's role first.
        direct: bool,
        /// With `assign`: `voter`, `stand-by` or `spare`.
        #[schemars(with = "Option<String>", extend("enum" = ["voter", "stand-by", "spare"]))]
        role: Option<Role>,
        /// With `fault`: how long it lasts. Without this, it lasts until a step heals it, or until the last step.
        duration: Option<String>,
        /// The step's deadline. The default is the operation's own, or else `30s`. A step with `ask`, `shows`, `lacks` or
        /// `equals` is repeated for so long, until it gets its answer.
        within: Option<String>,
        /// If true, the next step starts without waiting for this one.
        background: bool,
        /// With `fault`: if true, the try counts even if the fault never takes effect.
        optional: bool,
        /// The outcome that the step should have; the default is `ok`. Another one stops the steps, and the try could not
        /// tell.
        expect: Option<Expected>,
        /// Like `expect`, but another outcome is the failure that the scenario looks for.
        assert: Option<Expected>,
        /// A regular expression that the step's answer, error or output must also match.
        matches: Option<String>,
        /// With `ask` or `shell`: what the answer must contain. A mapping may have further keys, a list further items and
        /// another order, and a text more before and after. Inside a mapping or list, write such a text between two `*`.
        shows: Option<Value>,
        /// With `ask` or `shell`: what the answer must not contain. Of a list, it must contain no item.
        lacks: Option<Value>,
        /// With `ask` or `shell`: the whole answer.
        equals: Option<Value>,
        /// With `ask`: the status of the HTTP error that it must get.
        status: Option<u16>,
        /// With `ask`: the body, which is sent as JSON. For SQL: a list of parameters, or a number N for 1 to N.
        body: Option<Value>,
        /// With `ask` of HTTP: a port of the node, in place of the product's usual interface.
        port: Option<u16>,
        /// With `ask` of HTTP: sends it over HTTPS from another member's node, with this caller's certificate.
        caller: Option<Caller>,
        /// With `caller`: the file in the product's state folder whose certificate the listener must present.
        presents: Option<String>,
        /// With `ask` of SQL on dqlite: the number of the connection, from 0.
        connection: usize,
        /// The step is passed over unless the system offers all of these.
        needs: Vec<String>,
        /// The file and line of a check's assertion, as the survey writes them. If it fails, the run is invalid.
        from: Option<String>,
    }
}

mapping! {
    /// One test of a try, with its details. If a condition is undecided, the try could not tell.
    Condition {
        /// Holds if this invariant is invalid.
        invariant: Option<String>,
        /// Holds if this checker is invalid.
        checker: Option<String>,
        /// Holds if the run has a signature whose id starts with these digits. It is undecided if the run lacks that and
        /// any checker is unknown; `all: [checker: NAME, signature: ID]` depends on one checker only.
        signature: Option<String>,
        /// Holds if the run has this verdict.
        verdict: Option<String>,
        /// Holds if the log of some node matches this regular expression.
        log: Option<String>,
        /// Holds if the step of this name ended with `outcome`. Inside `repeat`, once is enough.
        step: Option<String>,
        /// Holds if all of these conditions hold.
        all: Vec<Condition>,
        /// Holds if at least one of these conditions holds.
        any: Vec<Condition>,
        /// Holds if this condition does not.
        not: Option<Box<Condition>>,

        /// With `checker` or `invariant`: the kind of anomaly, such as `lost`. `core-dump` is undecided on a machine that
        /// keeps no core dumps.
        witness: Option<String>,
        /// With `step`: its outcome.
        outcome: Option<Expected>,
        /// With `checker`, `invariant` or `step`: a regular expression for its text.
        matches: Option<String>,
    }
}

/// A phase after the heal that a scenario can do without.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(title = "Phase")]
pub enum FinalPhase {
    /// Completes the procedures that the steps have begun.
    Finish,
    /// Waits until every running member accepts a write.
    Recover,
    /// Waits until the cluster is at rest.
    Settle,
    /// Joins and removes the last node, repairs the members whose last change has an unknown outcome, and waits again.
    Probes,
    /// Reads all data, and audits the holdings.
    FinalReads,
}

/// Which member a `pick` names.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Pick {
    /// The leader.
    Leader,
    /// A voter that does not lead.
    Follower,
    /// A member without a vote.
    NonVoter,
    /// Any member.
    Member,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(title = "Check")]
pub enum ClusterCheck {
    /// The members name a leader, which names itself.
    Leader,
    /// A member accepts a write.
    Write,
    /// A majority of the voters runs. This does not notice partitions between them.
    Quorum,
}

/// The outcomes of a step that are accepted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(title = "Outcome")]
pub enum Expected {
    /// The step took effect.
    Ok,
    /// It certainly had no effect.
    Fail,
    /// It may have had an effect.
    Info,
    /// `fail` or `info`.
    Error,
    /// Any outcome.
    Any,
}

impl Expected {
    #[must_use]
    pub fn accepts(self, outcome: Outcome) -> bool {
        match self {
            Self::Ok => outcome == Outcome::Ok,
            Self::Fail => outcome == Outcome::Fail,
            Self::Info => outcome == Outcome::Info,
            Self::Error => outcome != Outcome::Ok,
            Self::Any => true,
        }
    }
}

/// Whose certificate a request over HTTPS has.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Caller {
    /// The certificate of another member.
    Member,
    /// A new certificate, which no member trusts.
    Stranger,
}

impl WrittenStep {
    /// Whether it has an answer to compare.
    pub fn compares(&self) -> bool {
        let patterns = [&self.shows, &self.lacks, &self.equals];
        self.ask.is_some() || patterns.iter().any(|pattern| pattern.is_some())
    }

    /// Whether another outcome or answer is a failure of the product.
    pub fn is_assertion(&self) -> bool {
        self.assert.is_some() || (self.compares() && self.expect.is_none())
    }

    /// The step as it is made beside a fault. A question may then get any answer, and another outcome of any other
    /// step ends the steps without being a failure.
    #[must_use]
    pub fn without_assertion(self) -> Self {
        let is_question = self.ask.is_some() || self.shell.is_some();
        Self {
            expect: is_question
                .then_some(Expected::Any)
                .or(self.assert)
                .or(self.expect),
            assert: None,
            status: None,
            matches: None,
            shows: None,
            lacks: None,
            equals: None,
            from: None,
            ..self
        }
    }

    /// The outcomes with which the steps go on.
    pub fn expected(&self) -> Expected {
        let usual = match self.status {
            Some(_) => Expected::Fail,
            None => Expected::Ok,
        };
        self.assert.or(self.expect).unwrap_or(usual)
    }

    /// The size of [`Self::with_constants`] or a little more, without making it.
    pub fn bytes_with(&self, constants: &BTreeMap<&str, &str>) -> usize {
        let (text, mut inserted) = (Value::Object(written(self)).to_string(), 0_usize);
        substitute(&text, |name| {
            inserted = inserted.saturating_add(constants.get(name).map_or(0, |it| it.len()));
            None
        });
        text.len().saturating_add(inserted)
    }

    /// A copy in which each `$NAME` of these constants is replaced.
    #[must_use]
    pub fn with_constants(&self, constants: &BTreeMap<&str, &str>) -> Self {
        let constant = |name: &str| constants.get(name).map(ToString::to_string);
        let fields = substituted(&Value::Object(written(self)), &constant);
        // Only texts have changed, and no word of an enum has a `$`.
        Self::deserialize(fields).unwrap_or_else(|_| self.clone())
    }
}

impl Condition {
    /// Holds if a run has this signature. It names the checker too, so that only that one must have judged a try.
    pub fn of_signature(signature: &Signature) -> Self {
        let by_id = Self {
            signature: Some(signature.id.clone()),
            ..Self::default()
        };
        if !checker_names().contains(signature.checker.as_str()) {
            return by_id;
        }
        let by_checker = Self {
            checker: Some(signature.checker.clone()),
            ..Self::default()
        };
        Self {
            all: vec![by_checker, by_id],
            ..Self::default()
        }
    }
}

/// The names that the field `checker` of a condition accepts.
pub fn checker_names() -> BTreeSet<&'static str> {
    let invariants = INVARIANTS.iter().map(|invariant| invariant.name);
    invariants.chain(registry::names()).collect()
}

/// The fields of a step or condition that were written.
pub fn written(mapping: &impl Serialize) -> serde_json::Map<String, Value> {
    match serde_json::to_value(mapping) {
        Ok(Value::Object(fields)) => fields,
        _ => serde_json::Map::new(),
    }
}
