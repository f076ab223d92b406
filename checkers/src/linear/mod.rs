//! The linearizability checker.
//!
//! Histories are split by key, because linearizability is local (Herlihy and Wing 1990). Registers with
//! unique writes are decided in `blocks`; queues, stacks and sets with unique values in `aspects`; everything
//! else by just-in-time linearization in `search`. `explain` builds the witness.
//!
//! The verdict is unknown if no operation certainly took effect or observed anything.
//!
//! Values are `[key, value]`, or bare if there is one object ([`Keyed`]). Real-time order is the order of
//! events in the history; timestamps are not used.

mod aspects;
mod blocks;
mod configs;
pub(crate) mod descriptor;
mod explain;
mod fit;
mod lost_or_stale;
mod objects;
mod problem;
mod register;
mod replies;
mod rows;
mod run;
mod search;
mod searched;
mod spec;
mod stacks;
mod store;
mod tally;
mod text;

use std::borrow::Cow;

use harness_core::{
    format::MISMATCH,
    history::Operation,
    verdict::{Budget, CheckInput, CheckResult, Checker, HistoryBytes, Severity, Verdict, Witness},
};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::{
    keyed,
    lost_writes::{self, Losses},
    words,
};
use problem::{KeyOp, KeyProblem, SearchEntry, SearchOutcome, SearchStats, SearchStep};
use tally::KeyTally;

pub use objects::{Object, ObjectKind, ObjectOp};
pub use register::{Register, RegisterOp};
pub use spec::{ModelCall, ModelError, Placement, SequentialSpec};
pub use store::{HashedText, StoreOp, TextStore};
pub use text::{Text, TextOp};

/// The models by name.
pub const MODELS: [&str; 12] = [
    "register",
    "cas-register",
    "key-value",
    "mutex",
    "owned-mutex",
    "counter",
    "set",
    "list",
    "queue",
    "stack",
    "multi-register",
    "membership",
];

/// Whether values carry a key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Keyed {
    /// Keyed if every value looks like `[key, value]`: `[key, null]` for a read, `[key, [old, new]]` for a
    /// compare-and-set. Other objects must be unambiguous, and get a note: keys are strings or numbers, lock
    /// operations and queries are `[key, null]`, and results are `[key, result]` of the model's type.
    /// `multi-register` is never detected as keyed.
    #[default]
    Auto,
    /// Always.
    Yes,
    /// Never: one object.
    No,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Options {
    /// One of [`MODELS`].
    pub model: String,
    /// The value before the first write. Default: null, or the empty string for `key-value`. In a keyed
    /// history, an object that names at least one key gives the values by key; other keys start as null.
    pub initial: Value,
    /// Whether values carry a key.
    pub keyed: Keyed,
    /// A read of null matches any state (Knossos' convention).
    pub null_matches_any: bool,
    /// Decide registers, queues, stacks and sets whose values are unambiguous without a search. Off only to
    /// compare the two.
    pub zones: bool,
    /// Judge keys one by one, which linearizability allows. Off only to compare, and only for `key-value`.
    pub partition: bool,
    /// Error kinds that mean a failed compare-and-set observed another value, so that it counts as a read.
    pub observing_failures: Vec<String>,
    /// Operation names (`f`) to skip.
    pub ignore: Vec<String>,
    /// Known behaviour of the system that explains stale reads; put under witnesses of that shape only.
    pub stale_read_explanation: Option<String>,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            model: "cas-register".to_owned(),
            initial: Value::Null,
            keyed: Keyed::Auto,
            null_matches_any: false,
            zones: true,
            partition: true,
            observing_failures: vec![MISMATCH.to_owned()],
            ignore: vec!["availability".to_owned(), lost_writes::RECEIPTS.to_owned()],
            stale_read_explanation: None,
        }
    }
}

impl Options {
    fn register(&self) -> Register {
        Register::new(
            &self.initial,
            self.null_matches_any,
            self.observing_failures.clone(),
            self.model == "cas-register",
        )
    }

    /// Mentions the default initial value in the summary if it may be the cause of an invalid verdict.
    fn name_assumption(&self, result: &mut CheckResult) {
        // A value read before any write of it may be the initial value.
        let unwritten =
            |witness: &Witness| matches!(&*witness.kind, "unwritten-read" | "future-read");
        let (what, example) = match &*self.model {
            _ if result.verdict != Verdict::Invalid || !self.initial.is_null() => return,
            "multi-register" => ("absent", "{\"x\":0}"),
            "register" | "cas-register" if result.witnesses.iter().any(unwritten) => ("null", "0"),
            _ => return,
        };
        result.summary = format!(
            "{}; every register is taken to be {what} before its first write: the option initial sets another value, as in {{\"initial\":{example}}}",
            result.summary
        );
    }

    /// The initial values, if the option gives them by key.
    fn initial_by_key(&self, keys: &[(Option<&Value>, Vec<KeyOp<'_>>)]) -> Option<ByKey> {
        let by_key = self.initial.as_object()?;
        let mut keys = keys.iter().filter_map(|(key, _)| *key);
        let named = keys.any(|key| by_key.contains_key(&*key_name(key)));
        named.then(|| by_key.clone())
    }

    fn initial_text(&self) -> Value {
        if self.initial.is_null() {
            json!("")
        } else {
            self.initial.clone()
        }
    }
}

type ByKey = serde_json::Map<String, Value>;

/// A key as a JSON member name.
fn key_name(key: &Value) -> Cow<'_, str> {
    match key.as_str() {
        Some(name) => name.into(),
        None => key.to_string().into(),
    }
}

#[derive(Clone, Debug)]
pub struct Linearizable {
    name: &'static str,
    options: Options,
}

impl Default for Linearizable {
    fn default() -> Self {
        Self::new(Options::default())
    }
}

impl Linearizable {
    pub fn new(options: Options) -> Self {
        Self {
            name: "linearizable",
            options,
        }
    }

    /// The `fifo-queue` checker: linearizability with the `queue` model.
    pub fn fifo_queue() -> Self {
        Self {
            name: "fifo-queue",
            options: Options {
                model: "queue".to_owned(),
                ..Options::default()
            },
        }
    }
}

struct KeyResult {
    ending: SearchOutcome,
    figures: SearchStats,
    completions: usize,
    witness: Option<Witness>,
}

impl Checker for Linearizable {
    fn name(&self) -> &'static str {
        self.name
    }

    fn check_bytes(
        &self,
        source: &HistoryBytes<'_>,
        budget: &dyn Budget,
    ) -> Option<(CheckResult, Vec<String>)> {
        let checked = self.check_rows(source, budget);
        checked.filter(|(result, _)| !lost_or_stale::needs_final_data(source, result))
    }

    fn check(&self, input: &CheckInput<'_>, budget: &dyn Budget) -> CheckResult {
        let operations: Vec<&Operation> = input
            .history
            .operations
            .iter()
            .filter(|operation| !self.options.ignore.iter().any(|f| **f == *operation.f))
            .collect();
        if operations.is_empty() {
            let why = "no operation to judge";
            let mut result = CheckResult::unknown(self.name(), why);
            words::nothing_judged(&mut result, input.history);
            return result;
        }
        if !MODELS.contains(&self.options.model.as_str()) {
            let summary = format!(
                "{:?} is not a model; known models: {}",
                self.options.model,
                MODELS.join(", ")
            );
            return CheckResult::unknown(self.name(), summary);
        }
        let kind = ObjectKind::from_name(&self.options.model);
        let by_key = match self.options.keyed {
            Keyed::Yes => true,
            Keyed::No => false,
            Keyed::Auto => match kind {
                Some(kind) => kind.looks_keyed(&operations),
                None => problem::looks_keyed(&operations),
            },
        };
        let by_key = by_key && self.options.partition;
        let guessed = by_key && self.options.keyed == Keyed::Auto;
        let guessed = guessed && kind.is_some();
        let mut tally = KeyTally::new(operations.len());
        let keys = problem::split(&operations, by_key);
        let key_count = keys.len();
        let role = |f: &str| {
            kind.and_then(|kind| kind.role(f))
                .unwrap_or(keyed::ValueRole::Other)
        };
        if guessed
            && let Some(unknown) = keyed::stray_replies(self.name, operations.iter().copied(), role)
        {
            return unknown;
        }
        let mistyped = self.mistyped(&keys);
        // An operation that the model rejects comes first: its message suggests another model.
        if let Some(unknown) = self.add_keys(keys, input, &mut tally, budget).or(mistyped) {
            return unknown;
        }
        let mut result = tally.result(self.name(), &self.options.model);
        if result.verdict == Verdict::Unknown && result.notes.is_empty() {
            words::nothing_judged(&mut result, input.history);
        }
        // Only imported histories: runs of the harness always start empty.
        if input.meta.started_wall_ns == 0 {
            self.options.name_assumption(&mut result);
        }
        if guessed {
            result.notes.push(keyed::note(key_count));
            result = words::finish(result);
        }
        result
    }
}

impl Linearizable {
    /// Checks each key into `tally`. Returns a final result early if the model rejects an operation.
    fn add_keys(
        &self,
        keys: Vec<(Option<&Value>, Vec<KeyOp<'_>>)>,
        input: &CheckInput<'_>,
        tally: &mut KeyTally,
        budget: &dyn Budget,
    ) -> Option<CheckResult> {
        let by_key = self.options.initial_by_key(&keys);
        let mut own = self.clone();
        let mut losses = None;
        for (key, views) in keys {
            if let Some((by_key, key)) = by_key.as_ref().zip(key) {
                let value = by_key.get(&*key_name(key));
                own.options.initial = value.cloned().unwrap_or_default();
            }
            match own.check_key(key, &views, input, budget) {
                Ok(mut result) => {
                    if let Some(witness) = &mut result.witness
                        && lost_writes::is_called_for(input.meta)
                    {
                        let losses = losses.get_or_insert_with(|| Losses::of(input));
                        let stale_reads = self.options.stale_read_explanation.as_deref();
                        lost_or_stale::decide(witness, losses, stale_reads);
                    }
                    tally.add(key, result);
                }
                Err((operation, error)) => {
                    let mut result = CheckResult::unknown(
                        self.name(),
                        format!(
                            "operation {operation} does not fit the model {}: {error}{}",
                            self.options.model,
                            fit::suggest_models(&self.options, &views, operation)
                        ),
                    );
                    result.note("model", Severity::Error, error.to_string());
                    return Some(result);
                }
            }
        }
        None
    }

    fn check_key(
        &self,
        key: Option<&Value>,
        views: &[KeyOp<'_>],
        input: &CheckInput<'_>,
        budget: &dyn Budget,
    ) -> Result<KeyResult, (u64, ModelError)> {
        let options = &self.options;
        if options.model == "key-value" {
            let initial = options.initial_text();
            if !options.partition {
                let store = TextStore::new(&initial, 0);
                let views: Vec<_> = views.iter().map(|view| view.with_key()).collect();
                return self.search_key(store, &initial, key, &views, input, budget);
            }
            return self.search_key(Text::new(&initial), &initial, key, views, input, budget);
        }
        if let Some(kind) = ObjectKind::from_name(&options.model) {
            let object = Object::new(kind, &options.initial, options.null_matches_any);
            let initial = object.initial();
            return self.object_key(object, &initial, key, views, input, budget);
        }
        let mut problem = problem::build(options.register(), views)?;
        let decided = self.decide_register(&mut problem, budget);
        Ok(self.key_result(&problem, decided, (key, views, &options.initial), input))
    }

    fn search_key<S: SequentialSpec>(
        &self,
        spec: S,
        initial: &Value,
        key: Option<&Value>,
        views: &[KeyOp<'_>],
        input: &CheckInput<'_>,
        budget: &dyn Budget,
    ) -> Result<KeyResult, (u64, ModelError)> {
        let problem = problem::build(spec, views)?;
        let decided = decide_by_search(&problem, budget);
        Ok(self.key_result(&problem, decided, (key, views, initial), input))
    }

    /// Checks an object by violation patterns where they apply, else by search.
    fn object_key(
        &self,
        object: Object,
        initial: &Value,
        key: Option<&Value>,
        views: &[KeyOp<'_>],
        input: &CheckInput<'_>,
        budget: &dyn Budget,
    ) -> Result<KeyResult, (u64, ModelError)> {
        if !self.options.zones {
            return self.search_key(object, initial, key, views, input, budget);
        }
        let problem = problem::build(object, views)?;
        if !aspects::applies(&problem) {
            return self.search_key(problem.spec, initial, key, views, input, budget);
        }
        let figures = SearchStats {
            by_zones: 1,
            steps: problem.steps.len() as u64,
            bytes_max: (problem.entries.len() * size_of::<SearchEntry>() + problem.steps.len() * 8)
                as u64,
            ..SearchStats::default()
        };
        let ending =
            aspects::shortest(&problem).map_or(SearchOutcome::Linearizable, SearchOutcome::Stuck);
        Ok(self.key_result(&problem, (ending, figures), (key, views, initial), input))
    }

    /// Registers: by blocks where each value is set once, else by search.
    fn decide_register(
        &self,
        problem: &mut KeyProblem<Register>,
        budget: &dyn Budget,
    ) -> (SearchOutcome, SearchStats) {
        let mut figures = SearchStats {
            bytes_max: (problem.entries.len() * size_of::<SearchEntry>() + problem.steps.len() * 8)
                as u64,
            ..SearchStats::default()
        };
        let ending = if let Err(limit) = budget.spend(figures.bytes_max) {
            SearchOutcome::Exhausted { limit, placed: 0 }
        } else if self.options.zones && blocks::applies(problem) {
            figures.by_zones = 1;
            figures.steps = problem.steps.len() as u64;
            match blocks::shortest(problem) {
                None => SearchOutcome::Linearizable,
                Some((until, conflict)) => {
                    let part = blocks::conflict_steps(problem, until, conflict);
                    match search::search_part(problem, part, budget, &mut figures) {
                        // The violation is already proven; only the partial linearization is missing.
                        SearchOutcome::Exhausted { .. } => {
                            SearchOutcome::Stuck(blocks::stuck(until))
                        }
                        found => found,
                    }
                }
            }
        } else if problem.width > search::WIDTH_LIMIT {
            too_wide()
        } else {
            search::search(problem, budget, &mut figures)
        };
        (ending, figures)
    }

    fn key_result<S: SequentialSpec>(
        &self,
        problem: &KeyProblem<S>,
        (ending, figures): (SearchOutcome, SearchStats),
        (key, views, initial): (Option<&Value>, &[KeyOp<'_>], &Value),
        input: &CheckInput<'_>,
    ) -> KeyResult {
        let witness = match &ending {
            SearchOutcome::Stuck(stuck) => {
                let story = explain::LinearExplainer {
                    key,
                    views,
                    initial,
                    entries: &problem.entries,
                    steps: &problem.steps,
                    stuck,
                    faults: input.faults,
                    stale_read_explanation: self.options.stale_read_explanation.as_deref(),
                };
                Some(story.witness())
            }
            _ => None,
        };
        KeyResult::new(problem, (ending, figures), witness)
    }
}

impl KeyResult {
    fn new<S: SequentialSpec>(
        problem: &KeyProblem<S>,
        (ending, figures): (SearchOutcome, SearchStats),
        witness: Option<Witness>,
    ) -> Self {
        let completions = problem
            .steps
            .iter()
            .filter(|step| matches!(step, SearchStep::Return(_)))
            .count();
        Self {
            ending,
            figures,
            completions,
            witness,
        }
    }
}

fn decide_by_search<S: SequentialSpec>(
    problem: &KeyProblem<S>,
    budget: &dyn Budget,
) -> (SearchOutcome, SearchStats) {
    let mut figures = SearchStats::default();
    let ending = if problem.width > search::WIDTH_LIMIT {
        too_wide()
    } else {
        search::search(problem, budget, &mut figures)
    };
    (ending, figures)
}

fn too_wide() -> SearchOutcome {
    SearchOutcome::Exhausted {
        limit: harness_core::verdict::Exhausted::Memory,
        placed: 0,
    }
}
