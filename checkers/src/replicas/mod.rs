//! `replica-divergence`: copies of the database that applied the same log are intact and equal.
//!
//! Clients read from the leader only, so a follower's damaged copy stays hidden until that follower leads.
//! The run dumps the copies and stores [digests](harness_core::replica); this checker judges those.
//!
//! - A copy that fails `integrity_check` is **invalid**, at any position in the log.
//! - Two copies with the same marker and different tables are **invalid**.
//! - A copy without a marker (spare, lagging, removed, down) is noted and not compared. Whether a node should
//!   be up is for `availability` to judge.
//! - Without two copies at one marker the checker is not applicable.

mod planted;

use std::collections::{BTreeMap, BTreeSet};

use harness_core::{
    facts::WitnessFacts,
    meta::Meta,
    order::{InsertAll, OrderBy},
    replica::{Replica, TableDigest},
    verdict::{Budget, CheckInput, CheckResult, Checker, Severity, Verdict, Witness},
};
use serde::Deserialize;
use serde_json::Value;

use crate::{
    descriptor::{CheckerInfo, option_names, parse_options},
    verify::{Verification, Verifier},
    words,
};

pub const NAME: &str = "replica-divergence";
const DIVERGED: &str = "diverged-table";
const CORRUPT: &str = "corrupt-database";

pub(crate) const CHECKER: CheckerInfo = CheckerInfo {
    name: NAME,
    about: "the nodes' copies of the database are intact and equal",
    aliases: Vec::new,
    options: option_names::<ReplicaDivergence>,
    models: Vec::new,
    make: |_, options| Ok(Box::new(parse_options::<ReplicaDivergence>(options)?)),
    verifier: Verifier::WithFacts(verify),
    planted: || vec![planted::family()],
};

#[derive(Clone, Copy, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ReplicaDivergence {}

impl Checker for ReplicaDivergence {
    fn name(&self) -> &str {
        NAME
    }

    fn check(&self, input: &CheckInput<'_>, _budget: &dyn Budget) -> CheckResult {
        let meta = input.meta;
        let mut result = CheckResult::new(NAME, Verdict::NotApplicable, "");
        let mut by_marker: BTreeMap<u64, Vec<&Replica>> = BTreeMap::new();
        for replica in &meta.replicas {
            if !replica.corruption.is_empty() {
                result.witnesses.push(corruption(meta, replica));
            } else if let Some(marker) = replica.marker {
                by_marker.entry(marker).or_default().push(replica);
            } else {
                let why = replica.skipped.as_deref().unwrap_or("it has no marker");
                let text = format!("{} was not compared: {}", replica.node, quote(why));
                let note = words::note("not-compared", Severity::Info, text);
                result.notes.push(note);
            }
        }
        let corrupt = result.witnesses.len();
        let mut compared = 0;
        for copies in by_marker.values().filter(|copies| copies.len() > 1) {
            compared += copies.len();
            let tables = copies.iter().flat_map(|copy| &copy.tables);
            let rows = tables.clone().map(|(_, table)| table.row_count);
            result.looked_at = rows.fold(result.looked_at, u64::saturating_add);
            for name in tables.map(|(name, _)| name).insert_all::<BTreeSet<_>>() {
                if let Some(witness) = divergence(meta, name, copies) {
                    let mut facts = WitnessFacts::default();
                    facts.subject = Some(quote(name));
                    result.add_witness(witness, facts);
                }
            }
        }
        let diverged = result.witnesses.len() - corrupt;
        (result.verdict, result.summary) = conclude(meta, compared, corrupt, diverged);
        result.set_figure("compared_count", compared);
        result.set_figure("corrupt_count", corrupt);
        result.set_figure("diverged_table_count", diverged);
        words::finish(result)
    }
}

fn conclude(meta: &Meta, compared: usize, corrupt: usize, diverged: usize) -> (Verdict, String) {
    let mut found = Vec::new();
    if corrupt > 0 {
        let copies = words::plural(corrupt, "corrupt copy", "corrupt copies");
        found.push(format!("{copies} of the database"));
    }
    if diverged > 0 {
        let tables = words::plural(diverged, "table differs", "tables differ");
        found.push(format!("{tables} between nodes that applied the same log"));
    }
    if !found.is_empty() {
        return (Verdict::Invalid, found.join("; "));
    }
    let why = match (compared, meta.replicas.len()) {
        (_, 0) => "the run stored no dumps of the database",
        (0, _) => "no two nodes were dumped at the same position in the log",
        (_, nodes) => {
            let text =
                format!("{compared} of {nodes} nodes compared: their copies are intact and equal");
            return (Verdict::Valid, text);
        }
    };
    (Verdict::NotApplicable, why.to_owned())
}

fn quote(text: &str) -> String {
    words::excerpt(text.as_bytes())
}

/// A witness at the start of `collect`, when the dumps were taken.
pub(crate) fn witness(
    meta: &Meta,
    kind: &str,
    title: &str,
    story: String,
    nodes: Vec<String>,
) -> Witness {
    let start_ns = meta.phase("collect").map_or(0, |phase| phase.start_ns);
    let at_ns = u64::try_from(start_ns).unwrap_or(0);
    Witness {
        nodes,
        start_ns: at_ns,
        end_ns: at_ns,
        ..words::witness(kind, title, story, &[], &[])
    }
}

fn corruption(meta: &Meta, replica: &Replica) -> Witness {
    let node = &replica.node;
    let title = format!("The database on {node} is corrupt.");
    let found = quote(&replica.corruption.join("; "));
    let story = format!("The dump of {node} fails SQLite's integrity check: {found}.");
    witness(meta, CORRUPT, &title, story, vec![node.clone()])
}

/// Describes each version of a table, the rarest first; `None` if there is only one.
fn divergence(meta: &Meta, name: &str, copies: &[&Replica]) -> Option<Witness> {
    let mut versions: BTreeMap<_, (Option<&TableDigest>, Vec<String>)> = BTreeMap::new();
    for copy in copies {
        let table = copy.tables.get(name);
        let version = versions.entry(table.map(|table| &table.sha256));
        let (_, nodes) = version.or_insert((table, Vec::new()));
        nodes.push(copy.node.clone());
    }
    if versions.len() < 2 {
        return None;
    }
    let mut versions: Vec<_> = versions.into_values().collect();
    versions.order_by_key(|(_, nodes)| (nodes.len(), nodes.clone()));
    let described: Vec<String> = versions
        .iter()
        .map(|(table, nodes)| format!("on {} it {}", nodes.join(", "), describe(*table)))
        .collect();
    let story = format!(
        "The nodes applied the same log, but their table {} differs: {}.",
        quote(name),
        described.join("; ")
    );
    let nodes = versions.into_iter().flat_map(|(_, nodes)| nodes).collect();
    let title = format!("Table {} differs between nodes.", quote(name));
    Some(witness(meta, DIVERGED, &title, story, nodes))
}

fn describe(table: Option<&TableDigest>) -> String {
    let Some(table) = table else {
        return "is missing".to_owned();
    };
    let count = usize::try_from(table.row_count).unwrap_or(usize::MAX);
    let rows = words::plural(count, "row", "rows");
    if table.differing_rows.is_empty() {
        return format!("has {rows}");
    }
    let shown: Vec<String> = table.differing_rows.iter().map(|row| quote(row)).collect();
    format!("has {rows}, including {}", shown.join(", "))
}

/// Compares the witness's nodes pair by pair.
fn verify(
    _options: &Value,
    input: &CheckInput<'_>,
    witness: &Witness,
    facts: &WitnessFacts,
) -> Verification {
    let all = input.meta.replicas.iter();
    let named = all.filter(|copy| witness.nodes.contains(&copy.node));
    if witness.kind == CORRUPT {
        let corrupt = named.clone().any(|copy| !copy.corruption.is_empty());
        return Verification::of(corrupt, "that copy passed the integrity check");
    }
    let differ = |one: &Replica, other: &Replica| {
        one.marker.is_some()
            && one.marker == other.marker
            && one.tables.iter().any(|(name, table)| {
                facts.subject == Some(quote(name))
                    && other.tables.get(name).map(|table| &table.sha256) != Some(&table.sha256)
            })
    };
    let proved = named
        .clone()
        .any(|one| named.clone().any(|other| differ(one, other)));
    Verification::of(
        proved,
        "no two of these copies differ in that table at one marker",
    )
}
