//! Whole histories of registers with unique writes, decided by zones straight from
//! [rows](harness_core::compact).
//!
//! Checks the conditions of [`super::blocks`], without compare-and-set, for all keys in one pass and without
//! sorting. Zones are stored in an array indexed by history position (forward zones at their start, backward
//! zones at their last call), and one scan tracks the last forward zone of each key.
//!
//! Keys with repeated writes, compare-and-sets or appends go to [blocks or the search](super::searched).
//! Non-linearizable keys are parsed again as JSON values and explained by the general path, so both paths
//! give the same verdict.

use harness_core::{
    compact::{self, Atom, AtomShape, Compact, CompactOptions, CompactRow, NEVER},
    fast::FastMap,
    format,
    history::{Operation, Outcome},
    meta::Meta,
    verdict::{Budget, CheckInput, CheckResult, HistoryBytes},
};
use serde_json::Value;

use super::{KeyTally, Keyed, Linearizable, SearchStats, problem};
use crate::words;

/// Kinds of operations that read.
pub(super) const READS: [&str; 3] = ["read", "r", "get"];
pub(super) const WRITES: [&str; 4] = ["write", "w", "put", "set"];

/// A key with more operations than this is explained from those of the two conflicting values only.
const EXPLAIN_WHOLE_LIMIT: usize = 20_000;
/// Memory per operation: its row, a cluster, its key id and two positions.
const OPERATION_BYTES: usize =
    size_of::<CompactRow>() + size_of::<RowCluster>() + 3 * size_of::<u32>();
/// Extra slots allowed in a table indexed by value, beyond two per operation.
const TABLE_SLACK: u64 = 1_024;
const NO_KEY: u32 = u32::MAX;
const NO_CLUSTER: u32 = u32::MAX;

/// The effect of a row on its key.
#[derive(Clone, Copy)]
enum RowEffect {
    Read(Atom),
    Write(Atom),
    /// Zones alone cannot decide the key.
    Other,
    Nothing,
}

#[derive(Clone, Copy)]
pub(super) enum Verb {
    Read,
    Write,
    Cas,
    Append,
}

/// A value of a key: its write and the reads of it.
#[derive(Clone, Copy)]
struct RowCluster {
    key: u32,
    /// Call of its write; 0: there is none.
    written: u32,
    first_return: u32,
    last_call: u32,
}

impl RowCluster {
    const NONE: Self = Self {
        key: NO_KEY,
        written: 0,
        first_return: NEVER,
        last_call: 0,
    };

    fn write(&mut self, row: &CompactRow) {
        self.written = row.call;
        self.last_call = self.last_call.max(row.call);
        if row.outcome == Outcome::Ok {
            self.first_return = self.first_return.min(row.ret);
        }
    }

    fn read(&mut self, row: &CompactRow) {
        self.first_return = self.first_return.min(row.ret);
        self.last_call = self.last_call.max(row.call);
    }

    fn is_forward(&self) -> bool {
        self.first_return < self.last_call
    }
}

/// Interprets rows according to the options.
pub(super) struct RowInterpreter<'a> {
    pub compact: &'a Compact<'a>,
    pub verbs: Vec<Verb>,
    pub keyed: bool,
    pub text: bool,
    initial: Atom,
    null_matches_any: bool,
}

impl<'a> RowInterpreter<'a> {
    /// None: the model has no zones, or some row is not of its kind.
    fn new(checker: &Linearizable, compact: &'a Compact<'a>) -> Option<Self> {
        let options = &checker.options;
        let text = options.model == "key-value";
        let with_cas = options.model == "cas-register";
        let verbs = compact
            .names
            .iter()
            .map(|name| match *name {
                name if READS.contains(&name) => Some(Verb::Read),
                name if WRITES.contains(&name) => Some(Verb::Write),
                "cas" if with_cas => Some(Verb::Cas),
                "append" if text => Some(Verb::Append),
                _ => None,
            })
            .collect::<Option<Vec<Verb>>>()?;
        let keyed = match options.keyed {
            Keyed::Yes => true,
            Keyed::No => false,
            Keyed::Auto => compact.rows.iter().all(|row| match verbs[row.f as usize] {
                Verb::Read => row.has(CompactRow::NULL_VALUE),
                Verb::Cas => row.shape == AtomShape::Nested,
                Verb::Write | Verb::Append => row.has(CompactRow::PAIR),
            }),
        };
        let initial = match &options.initial {
            Value::Null => Atom::NULL,
            Value::Number(number) => Atom::integer(number.as_i64()?)?,
            Value::String(known) if text && known.is_empty() => Atom::NULL,
            Value::String(known) => {
                let id = compact.texts.iter().position(|text| text == known);
                Atom::text(id.map_or(u32::MAX, |id| id as u32))
            }
            _ => return None,
        };
        Some(Self {
            compact,
            verbs,
            keyed,
            text,
            initial,
            null_matches_any: options.null_matches_any && !text,
        })
    }

    /// The row's key and effect. `None` if the row needs the general path.
    fn effect(&self, row: &CompactRow) -> Option<(Atom, RowEffect)> {
        if row.shape == AtomShape::Odd || self.keyed && !row.has(CompactRow::PAIR) {
            return None;
        }
        let (key, value, size) = match (self.keyed, row.shape) {
            (false, AtomShape::Single) => (Atom::NULL, row.atoms[0], 1),
            (false, AtomShape::Pair) => (Atom::NULL, Atom::NULL, 2),
            (true, AtomShape::Pair) => (row.atoms[0], row.atoms[1], 1),
            (true, AtomShape::Nested) => (row.atoms[0], Atom::NULL, 2),
            _ => return None,
        };
        let effect = match self.verbs[row.f as usize] {
            Verb::Read if row.outcome != Outcome::Ok => RowEffect::Nothing,
            Verb::Read if self.keyed && row.has(CompactRow::OTHER_KEY) || size != 1 => return None,
            Verb::Read if self.null_matches_any && value == Atom::NULL => RowEffect::Nothing,
            Verb::Read => RowEffect::Read(self.value(value)?),
            Verb::Write | Verb::Cas if row.has(CompactRow::OTHER_VALUE) => return None,
            Verb::Cas if size != 2 => return None,
            Verb::Cas if row.outcome == Outcome::Fail && !row.has(CompactRow::OBSERVED) => {
                RowEffect::Nothing
            }
            Verb::Cas => RowEffect::Other,
            _ if size != 1 => return None,
            _ if row.outcome == Outcome::Fail => RowEffect::Nothing,
            Verb::Write => RowEffect::Write(self.value(value)?),
            Verb::Append => RowEffect::Other,
        };
        Some((key, effect))
    }

    /// Whether there are both integers and strings among the values.
    fn mixes_types(&self) -> bool {
        let values = || {
            let rows = self.compact.rows.iter().flat_map(|row| {
                let count = 1 + usize::from(matches!(self.verbs[row.f as usize], Verb::Cas));
                row.atoms.iter().skip(usize::from(self.keyed)).take(count)
            });
            rows.chain([&self.initial])
        };
        values().any(|atom| atom.as_text().is_some())
            && values().any(|atom| atom.as_integer().is_some())
    }

    /// Whether a row took effect for certain or saw something.
    fn judges(&self, row: &CompactRow) -> bool {
        let nothing = matches!(self.effect(row), None | Some((_, RowEffect::Nothing)));
        row.ret != NEVER && !nothing
    }

    /// Normalizes a value. For `key-value`, the empty string equals null, and numbers need the general path.
    fn value(&self, value: Atom) -> Option<Atom> {
        match value.as_text() {
            _ if !self.text => Some(value),
            Some(id) if self.compact.texts[id].is_empty() => Some(Atom::NULL),
            None if value != Atom::NULL => None,
            _ => Some(value),
        }
    }
}

/// Keys by number, and the number of each row's key.
struct RowKeys {
    of_row: Vec<u32>,
    rows: Vec<u32>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum KeyStatus {
    Fine,
    /// Not only reads and unique writes.
    Search,
    /// Already searched; needs no witness.
    Searched,
    /// These two values conflict.
    Broken(Atom, Atom),
}

impl Linearizable {
    /// Judges a history in bytes, if its values are simple and most of its keys are registers with unique
    /// writes.
    pub(super) fn check_rows(
        &self,
        source: &HistoryBytes<'_>,
        budget: &dyn Budget,
    ) -> Option<(CheckResult, Vec<String>)> {
        let options = &self.options;
        let model = options.model.as_str();
        if !options.zones
            || !options.partition
            || !matches!(model, "register" | "cas-register" | "key-value")
        {
            return None;
        }
        let reading = CompactOptions {
            ignore: &options.ignore,
            observers: &READS,
            observing: &options.observing_failures,
            threads: source.threads,
            release: source.release,
        };
        // Two lines are an operation.
        let needed = format::estimate_lines(source.bytes) / 2 * OPERATION_BYTES;
        if let Err(limit) = budget.spend(needed as u64) {
            let summary = format!("{limit} before the first operation was read");
            let unknown = CheckResult::unknown("linearizable", summary);
            return Some((unknown, Vec::new()));
        }
        let compact = compact::read(source.bytes, source.format, &reading)?;
        let lens = RowInterpreter::new(self, &compact)?;
        // The general path explains an empty check. This scan usually stops within the first rows.
        if !compact.rows.iter().any(|row| lens.judges(row)) {
            return None;
        }
        let mut tally = KeyTally::new(compact.rows.len());
        let (keys, mut clusters) = lens.clusters()?;
        let positions = compact.event_count as usize + 1;
        let memory = (compact.rows.capacity() * size_of::<CompactRow>()
            + clusters.all.capacity() * size_of::<RowCluster>()
            + (positions + keys.of_row.len()) * size_of::<u32>()) as u64;
        if let Err(limit) = budget.spend(memory) {
            let summary = format!(
                "{limit} with {} on {} read, before the first key was decided",
                words::plural(keys.of_row.len(), "operation", "operations"),
                words::plural(keys.rows.len(), "key", "keys")
            );
            let unknown = CheckResult::unknown("linearizable", summary);
            return Some((unknown, compact.remarks));
        }
        clusters.walk(positions);
        for key in self.search_rows(&lens, &clusters.rows_to_search(&keys), budget)? {
            clusters.statuses[key.number] = KeyStatus::Searched;
            tally.add(key.key.as_ref(), key.result);
        }
        let chosen = lens.to_explain(&keys, &clusters.statuses)?;
        let fine = clusters
            .statuses
            .iter()
            .filter(|status| **status == KeyStatus::Fine)
            .count();
        tally.add_linearizable(
            fine,
            SearchStats {
                bytes_max: memory,
                by_zones: fine,
                ..SearchStats::default()
            },
        );
        if !chosen.is_empty() {
            // A reply may have the wrong type, which only the whole history shows.
            if lens.mixes_types() {
                return None;
            }
            let part = compact::select(source.bytes, source.format, &reading, &chosen)?;
            let none = Meta::default();
            let (meta, faults) = source.run.unwrap_or((&none, &[]));
            let input = CheckInput {
                faults,
                ..CheckInput::of_history(&part, meta)
            };
            if let Some(unfit) = self.add_part(&input, lens.keyed, &mut tally, budget) {
                return Some((unfit, compact.remarks));
            }
        }
        let remarks = compact.remarks.clone();
        let mut result = tally.result("linearizable", model);
        // Only imported histories: runs of the harness always start empty.
        if source.run.is_none_or(|(meta, _)| meta.started_wall_ns == 0) {
            options.name_assumption(&mut result);
        }
        Some((result, remarks))
    }
}

impl Linearizable {
    fn add_part(
        &self,
        input: &CheckInput<'_>,
        keyed: bool,
        tally: &mut KeyTally,
        budget: &dyn Budget,
    ) -> Option<CheckResult> {
        let operations: Vec<&Operation> = input.history.operations.iter().collect();
        self.add_keys(problem::split(&operations, keyed), input, tally, budget)
    }
}

/// All clusters, and the keys they belong to.
struct Clusters {
    all: Vec<RowCluster>,
    value: ClusterValues,
    /// The cluster of the initial value, by key.
    initial: Vec<RowCluster>,
    initial_value: Atom,
    statuses: Vec<KeyStatus>,
}

enum ClusterValues {
    /// Consecutive integers starting at this one.
    From(i64),
    Listed(Vec<Atom>),
}

impl RowInterpreter<'_> {
    fn clusters(&self) -> Option<(RowKeys, Clusters)> {
        let rows = &self.compact.rows;
        let mut ids: FastMap<Atom, u32> = FastMap::default();
        let mut keys = RowKeys {
            of_row: Vec::with_capacity(rows.len()),
            rows: Vec::new(),
        };
        let (mut low, mut high, mut integers) = (i64::MAX, i64::MIN, true);
        let mut last = (Atom::NULL, NO_KEY);
        for row in rows {
            let (key, effect) = self.effect(row)?;
            if last.1 == NO_KEY || last.0 != key {
                let next = u32::try_from(keys.rows.len()).ok()?;
                let id = *ids.entry(key).or_insert(next);
                if id == next {
                    keys.rows.push(0);
                }
                last = (key, id);
            }
            keys.of_row.push(last.1);
            keys.rows[last.1 as usize] += 1;
            if let RowEffect::Read(value) | RowEffect::Write(value) = effect
                && value != self.initial
            {
                match value.as_integer() {
                    Some(number) => (low, high) = (low.min(number), high.max(number)),
                    None => integers = false,
                }
            }
        }
        let slots = rows.len() as u64 * 2 + TABLE_SLACK;
        let direct = integers && low <= high && high.abs_diff(low) < slots;
        let clusters = direct
            .then(|| self.by_value(&keys, low, high))
            .flatten()
            .map_or_else(|| self.by_table(&keys), Some)?;
        Some((keys, clusters))
    }

    fn fill(
        &self,
        keys: &RowKeys,
        clusters: &mut Clusters,
        mut slot: impl FnMut(&mut Vec<RowCluster>, u32, Atom) -> Option<usize>,
    ) -> Option<()> {
        for (row, key) in self.compact.rows.iter().zip(&keys.of_row) {
            let at = *key as usize;
            match self.effect(row)?.1 {
                RowEffect::Nothing => {}
                RowEffect::Other => clusters.statuses[at] = KeyStatus::Search,
                RowEffect::Read(value) if value == self.initial => clusters.initial[at].read(row),
                RowEffect::Write(value) if value == self.initial => {
                    clusters.statuses[at] = KeyStatus::Search
                }
                RowEffect::Read(value) => {
                    let slot = slot(&mut clusters.all, *key, value)?;
                    clusters.all[slot].read(row);
                }
                RowEffect::Write(value) => {
                    let slot = slot(&mut clusters.all, *key, value)?;
                    let cluster = &mut clusters.all[slot];
                    if cluster.written != 0 {
                        clusters.statuses[at] = KeyStatus::Search;
                    }
                    cluster.write(row);
                }
            }
        }
        Some(())
    }

    /// Indexes clusters directly by integer value. `None` if two keys share a value.
    fn by_value(&self, keys: &RowKeys, low: i64, high: i64) -> Option<Clusters> {
        let mut clusters = Clusters::new(self.initial, keys, ClusterValues::From(low));
        let slots = usize::try_from(high.abs_diff(low)).ok()? + 1;
        clusters.all = vec![RowCluster::NONE; slots];
        self.fill(keys, &mut clusters, |all, key, value| {
            let slot = usize::try_from(value.as_integer()?.checked_sub(low)?).ok()?;
            let owner = &mut all[slot].key;
            if *owner == NO_KEY {
                *owner = key;
            }
            (*owner == key).then_some(slot)
        })?;
        Some(clusters)
    }

    fn by_table(&self, keys: &RowKeys) -> Option<Clusters> {
        let mut clusters = Clusters::new(self.initial, keys, ClusterValues::Listed(Vec::new()));
        let mut slots: FastMap<(u32, Atom), u32> = FastMap::default();
        let mut values = Vec::new();
        self.fill(keys, &mut clusters, |all, key, value| {
            let next = u32::try_from(all.len()).ok()?;
            let slot = *slots.entry((key, value)).or_insert(next);
            if slot == next {
                all.push(RowCluster {
                    key,
                    ..RowCluster::NONE
                });
                values.push(value);
            }
            Some(slot as usize)
        })?;
        clusters.value = ClusterValues::Listed(values);
        Some(clusters)
    }

    /// The rows that need the general path. `None` if they are so many that the whole history should take it.
    fn to_explain(&self, keys: &RowKeys, statuses: &[KeyStatus]) -> Option<Vec<u32>> {
        if statuses.iter().all(|status| *status == KeyStatus::Fine) {
            return Some(Vec::new());
        }
        let rows = (0_u32..).zip(self.compact.rows.iter().zip(&keys.of_row));
        let mut chosen = Vec::new();
        for (number, (row, key)) in rows {
            let take = match statuses[*key as usize] {
                KeyStatus::Fine | KeyStatus::Searched => false,
                KeyStatus::Search => true,
                KeyStatus::Broken(..)
                    if keys.rows[*key as usize] as usize <= EXPLAIN_WHOLE_LIMIT =>
                {
                    true
                }
                KeyStatus::Broken(one, other) => {
                    self.is_about(row, one) || self.is_about(row, other)
                }
            };
            if take {
                chosen.push(number);
            }
        }
        let searched = statuses.contains(&KeyStatus::Search);
        (!searched || chosen.len() <= self.compact.rows.len() / 2).then_some(chosen)
    }

    /// Whether a row reads or writes that value, or tried to.
    fn is_about(&self, row: &CompactRow, value: Atom) -> bool {
        let own = row.atoms[usize::from(self.keyed)];
        self.value(own) == Some(value)
    }
}

impl Clusters {
    fn new(initial_value: Atom, keys: &RowKeys, value: ClusterValues) -> Self {
        Self {
            all: Vec::new(),
            value,
            initial: vec![RowCluster::NONE; keys.rows.len()],
            initial_value,
            statuses: vec![KeyStatus::Fine; keys.rows.len()],
        }
    }

    fn value(&self, cluster: u32) -> Atom {
        match &self.value {
            _ if cluster == NO_CLUSTER => self.initial_value,
            ClusterValues::From(low) => {
                Atom::integer(low + i64::from(cluster)).unwrap_or(self.initial_value)
            }
            ClusterValues::Listed(values) => values[cluster as usize],
        }
    }

    /// The rows of each key that is not decided.
    fn rows_to_search(&self, keys: &RowKeys) -> Vec<(usize, Vec<u32>)> {
        if !self.statuses.contains(&KeyStatus::Search) {
            return Vec::new();
        }
        let mut rows: Vec<Vec<u32>> = vec![Vec::new(); self.statuses.len()];
        for (row, key) in (0_u32..).zip(&keys.of_row) {
            if self.statuses[*key as usize] == KeyStatus::Search {
                rows[*key as usize].push(row);
            }
        }
        let all = rows.into_iter().enumerate();
        all.filter(|(_, rows)| !rows.is_empty()).collect()
    }

    fn broken(&mut self, one: u32, other: u32) {
        let key = self.all[other as usize].key as usize;
        if self.statuses[key] == KeyStatus::Fine {
            self.statuses[key] = KeyStatus::Broken(self.value(one), self.value(other));
        }
    }

    /// Scans the zones in history order and marks keys with a conflict.
    fn walk(&mut self, positions: usize) {
        let mut zones = vec![NO_CLUSTER; positions];
        for number in 0..self.all.len() as u32 {
            let cluster = self.all[number as usize];
            if cluster.key == NO_KEY || cluster.first_return == NEVER {
                continue;
            }
            if cluster.written == 0 || cluster.first_return < cluster.written {
                self.broken(number, number);
            } else if cluster.is_forward() {
                zones[cluster.first_return as usize] = number;
            } else {
                zones[cluster.last_call as usize] = number;
            }
        }
        // The last forward zone of each key: its end and its cluster. The first is the initial value's.
        let mut last: Vec<(u32, u32)> = self
            .initial
            .iter()
            .map(|cluster| (cluster.last_call, NO_CLUSTER))
            .collect();
        for number in zones {
            if number == NO_CLUSTER {
                continue;
            }
            let cluster = self.all[number as usize];
            let (end, before) = last[cluster.key as usize];
            if cluster.first_return < end {
                self.broken(before, number);
            } else if cluster.is_forward() {
                last[cluster.key as usize] = (cluster.last_call, number);
            }
        }
    }
}
