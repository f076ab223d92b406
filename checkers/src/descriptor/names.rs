//! Operations whose name a checker does not know, and the options `rename` and `ignore` that resolve them.
//!
//! Such an operation may hide a violation or explain one, so the verdict is unknown. One that failed had no
//! effect, and the harness's own probes and changes of membership have other checkers.

use std::collections::{BTreeMap, BTreeSet};

use harness_core::{
    history::{History, Outcome},
    membership::{self, procedure::NAMES},
    meta::Meta,
    operation::{Effect, OperationKinds},
    verdict::{Budget, CheckInput, CheckResult, Checker, Severity, Verdict},
};
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::{Map, Value};

use crate::{
    descriptor::{option_names, parse_options},
    words,
};

pub(crate) const RENAME: &str = "rename";
const IGNORE: &str = "ignore";

/// The names of all that a run records beside its data operations.
pub fn operations_of_the_harness() -> Vec<&'static str> {
    let built_in = OperationKinds::built_in().iter();
    let beside_data = built_in.filter(|kind| !kind.effect.is_on_data());
    let mut all = BTreeSet::from_iter(beside_data.map(|kind| kind.f.as_str()));
    all.extend(NAMES.all().iter().map(|name| **name));
    Vec::from_iter(all)
}

/// Whether the history comes from a run of the harness.
pub(crate) fn is_run(meta: &Meta) -> bool {
    meta.started_wall_ns > 0
}

/// By name: how many operations that were not judged may have taken effect.
#[derive(Clone, Default)]
pub(crate) struct UnknownNames(BTreeMap<String, usize>);

impl UnknownNames {
    pub fn add(&mut self, f: &str, outcome: Outcome) {
        *self.0.entry(f.to_owned()).or_default() += usize::from(outcome != Outcome::Fail);
    }

    /// Makes the result unknown if any of them matters. `known` describes what the checker takes.
    pub fn qualify(
        mut self,
        mut result: CheckResult,
        meta: Option<&Meta>,
        known: &str,
    ) -> CheckResult {
        // A run's history may be checked as a file. In other histories, `remove` or `list` concern the data.
        let marks = [membership::WRITE_PROBE, membership::JOIN];
        let is_ours = meta.is_some_and(is_run) || marks.iter().any(|f| self.0.contains_key(*f));
        let kinds = meta.map(OperationKinds::of).unwrap_or_default();
        // The repairs of holdings go with any data workload, and have their own checker.
        let is_beside = |effect: &Effect| !effect.is_on_data() || *effect == Effect::Manage;
        let is_own = |f: &str| kinds.effect(f).is_some_and(is_beside);
        self.0
            .retain(|f, count| *count > 0 && !(is_ours && is_own(f)));
        let quoted = |f: &str| words::show(&f.into());
        let Some(first) = self.0.keys().next().map(|f| quoted(f)) else {
            return result;
        };
        let counts = self
            .0
            .iter()
            .map(|(f, count)| format!("{} {}", words::count(*count), quoted(f)));
        let text = format!(
            "{} not judged ({}): {} takes {known}; map a name with the option {{\"{RENAME}\":{{{first}:\"NAME\"}}}}, or skip it with {{\"{IGNORE}\":[{first}]}}",
            words::plural(self.0.values().sum(), "operation was", "operations were"),
            words::list(counts),
            result.checker
        );
        if result.verdict == Verdict::Invalid {
            let rest = format!("the other operations alone would show: {}", result.summary);
            result.notes = vec![words::note("partial", Severity::Warning, rest)];
            result.witnesses.clear();
            result.figures.clear();
        }
        result
            .notes
            .insert(0, words::note("unknown-operation", Severity::Error, &*text));
        (result.verdict, result.summary) = (Verdict::Unknown, text);
        words::finish(result)
    }
}

/// Makes the result unknown if the history has operations with other names than `known`.
pub(crate) fn qualify(result: CheckResult, input: &CheckInput<'_>, known: &[&str]) -> CheckResult {
    let mut unknown = UnknownNames::default();
    for operation in &input.history.operations {
        if !known.contains(&&*operation.f) {
            unknown.add(&operation.f, operation.outcome);
        }
    }
    let mut takes = known.join(", ");
    let mut naming =
        crate::registry::info(&result.checker).map_or_else(Vec::new, |info| (info.options)());
    naming.retain(|option| known.contains(option));
    if !naming.is_empty() {
        takes += &format!(", or the name in the option {}", naming.join(" or "));
    }
    unknown.qualify(result, Some(input.meta), &takes)
}

/// The options of a checker of histories whose own are the fields of `T`.
pub(crate) fn options<T: DeserializeOwned>() -> Vec<&'static str> {
    let mut names = option_names::<T>();
    names.retain(|name| *name != IGNORE);
    names.extend([RENAME, IGNORE]);
    names
}

/// The options that change a history before a checker or its verifier sees it.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Renaming {
    rename: BTreeMap<String, String>,
    ignore: Vec<String>,
}

impl Renaming {
    /// Removes them from `options`, except for `ignore` if the checker `has_ignore` of its own.
    pub fn extract(
        options: &mut Map<String, Value>,
        has_ignore: bool,
    ) -> Result<Option<Self>, String> {
        let mut given = Map::from_iter(options.remove_entry(RENAME));
        if !has_ignore {
            given.extend(options.remove_entry(IGNORE));
        }
        let parsed = (!given.is_empty()).then(|| parse_options(&given.into()));
        parsed.transpose().map_err(|error| {
            format!("{error}; write {{\"{RENAME}\":{{\"OLD\":\"NEW\"}},\"{IGNORE}\":[\"NAME\"]}}")
        })
    }

    pub fn apply(&self, history: &History) -> History {
        let mut history = history.clone();
        history.operations.retain_mut(|operation| {
            if let Some(name) = self.rename.get(&*operation.f) {
                operation.f = name.as_str().into();
            }
            !self.ignore.iter().any(|f| **f == *operation.f)
        });
        history
    }
}

pub(crate) struct Renamed {
    pub renaming: Renaming,
    pub checker: Box<dyn Checker>,
}

impl Checker for Renamed {
    fn name(&self) -> &str {
        self.checker.name()
    }

    fn check(&self, input: &CheckInput<'_>, budget: &dyn Budget) -> CheckResult {
        if let Err(limit) = budget.spend(size_of_val(&input.history.operations[..]) as u64) {
            let summary = format!("{limit} while renaming operations");
            return CheckResult::unknown(self.name(), summary);
        }
        let history = &self.renaming.apply(input.history);
        self.checker
            .check(&CheckInput { history, ..*input }, budget)
    }
}
