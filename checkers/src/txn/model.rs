//! Consistency models, the anomalies they forbid, and the implications between them.
//!
//! A model forbids anomalies of its own and all that the models forbid which it implies. So a set of
//! anomalies found rules out some models; the weakest of these are the finding (`not`), the stronger ones
//! follow (`also_not`).
//!
//! Sources: Adya 1999 (read uncommitted PL-1, read committed PL-2, monotonic view PL-2L, consistent view
//! PL-2+, forward consistent view PL-FCV, update serializable PL-3U, repeatable read PL-2.99, serializable
//! PL-3); Bailis and others, VLDB 2013 (monotonic atomic view, cursor stability); Cerone, Bernardi and
//! Gotsman, CONCUR 2015 (read atomic, causal, parallel snapshot isolation, prefix, snapshot isolation);
//! Daudjee and Salem, VLDB 2006 (strong and strong session snapshot isolation); Cerone and Gotsman, PODC 2016
//! (snapshot isolation forbids exactly the cycles without two adjacent anti-dependencies), and their longer
//! paper, J. ACM 2018 (parallel snapshot isolation forbids exactly those with one anti-dependency at most).
//! The relations are those of Elle's map of models, with which results are compared, and one that follows
//! from the last of these and is not in the map: parallel snapshot isolation implies consistent view.
//!
//! The [`PARTIAL`] models also forbid anomalies that the cycle search does not find. A finding refutes them,
//! but they are proven only through a stronger, fully checked model. Read atomic and causal have their own
//! decision procedures: [`super::visibility`] on lists and [`super::commits`] on registers.
//!
//! Session order counts only in the `strong-session-` models, so serializable implies causal, as in Cerone,
//! Bernardi and Gotsman. The levels of [`super::weak`] include sessions, as in Biswas and Enea (OOPSLA 2019):
//! its `causal` is `strong-session-causal` here.

use super::anomaly::{
    Anomaly::{self, *},
    CycleClass::{self, *},
    Order,
};

/// An index into `ROWS`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ConsistencyModel(usize);

struct ModelRow {
    name: &'static str,
    implies: &'static [&'static str],
    forbids: &'static [Anomaly],
}

const fn row(
    name: &'static str,
    implies: &'static [&'static str],
    forbids: &'static [Anomaly],
) -> ModelRow {
    ModelRow {
        name,
        implies,
        forbids,
    }
}

const fn plain(cycle: CycleClass) -> Anomaly {
    Anomaly::Cycle(Order::Plain, cycle)
}

const fn process(cycle: CycleClass) -> Anomaly {
    Anomaly::Cycle(Order::Process, cycle)
}

const fn realtime(cycle: CycleClass) -> Anomaly {
    Anomaly::Cycle(Order::Realtime, cycle)
}

/// Weak before strong.
static ROWS: [ModelRow; 27] = [
    row(
        "read-uncommitted",
        &[],
        &[plain(G0), DuplicateElements, UnwrittenRead],
    ),
    row(
        "read-committed",
        &["read-uncommitted"],
        &[
            G1a,
            G1b,
            plain(G1c),
            IncompatibleOrder,
            CyclicVersions,
            DirtyUpdate,
            FutureRead,
        ],
    ),
    row("monotonic-view", &["read-committed"], &[]),
    row("monotonic-snapshot-read", &["read-committed"], &[]),
    row("monotonic-atomic-view", &["read-committed"], &[]),
    row("cursor-stability", &["read-committed"], &[LostUpdate]),
    row(
        "consistent-view",
        &["cursor-stability", "monotonic-view"],
        &[plain(GSingle)],
    ),
    row("forward-consistent-view", &["consistent-view"], &[]),
    row("update-serializable", &["forward-consistent-view"], &[]),
    row(
        "repeatable-read",
        &["cursor-stability", "monotonic-atomic-view"],
        &[plain(G2Item), LostUpdate],
    ),
    row(
        "read-atomic",
        &["monotonic-atomic-view"],
        &[Internal, FutureRead, FracturedRead(Order::Plain)],
    ),
    row("update-atomic", &["read-atomic"], &[LostUpdate]),
    row(
        "causal",
        &["read-atomic"],
        &[CausalityViolation(Order::Plain)],
    ),
    row(
        "parallel-snapshot-isolation",
        &["causal", "consistent-view", "update-atomic"],
        &[],
    ),
    row("prefix", &["causal"], &[]),
    row(
        "snapshot-isolation",
        &[
            "forward-consistent-view",
            "monotonic-atomic-view",
            "monotonic-snapshot-read",
            "parallel-snapshot-isolation",
            "prefix",
        ],
        &[plain(GNonadjacent)],
    ),
    row(
        "serializable",
        &[
            "repeatable-read",
            "update-serializable",
            "snapshot-isolation",
        ],
        &[],
    ),
    row(
        "strong-session-read-uncommitted",
        &["read-uncommitted"],
        &[process(G0)],
    ),
    row(
        "strong-session-read-committed",
        &["read-committed", "strong-session-read-uncommitted"],
        &[process(G1c)],
    ),
    row(
        "strong-session-read-atomic",
        &["read-atomic", "strong-session-read-committed"],
        &[FracturedRead(Order::Process)],
    ),
    row(
        "strong-session-causal",
        &["causal", "strong-session-read-atomic"],
        &[CausalityViolation(Order::Process)],
    ),
    row(
        "strong-session-snapshot-isolation",
        &["snapshot-isolation", "strong-session-causal"],
        &[process(GNonadjacent)],
    ),
    row(
        "strong-session-serializable",
        &["serializable", "strong-session-snapshot-isolation"],
        &[process(G2Item)],
    ),
    row(
        "strong-read-uncommitted",
        &["strong-session-read-uncommitted"],
        &[realtime(G0)],
    ),
    row(
        "strong-read-committed",
        &["strong-session-read-committed", "strong-read-uncommitted"],
        &[realtime(G1c)],
    ),
    row(
        "strong-snapshot-isolation",
        &["strong-session-snapshot-isolation", "strong-read-committed"],
        &[realtime(GNonadjacent)],
    ),
    row(
        "strict-serializable",
        &["strong-session-serializable", "strong-snapshot-isolation"],
        &[realtime(G2Item)],
    ),
];

const ALIASES: [(&str, &str); 4] = [
    ("strong-serializable", "strict-serializable"),
    ("causal-cerone", "causal"),
    ("conflict-serializable", "serializable"),
    (
        "strong-session-serializability",
        "strong-session-serializable",
    ),
];

/// Visibility models, weak before strong. [`super::visibility`] and [`super::commits`] decide them.
const VISIBILITY_MODELS: [&str; 4] = [
    "read-atomic",
    "causal",
    "strong-session-read-atomic",
    "strong-session-causal",
];

/// Models that also forbid anomalies which are not always searched for.
const PARTIAL: [&str; 12] = [
    "monotonic-view",
    "monotonic-snapshot-read",
    "monotonic-atomic-view",
    "cursor-stability",
    "forward-consistent-view",
    "update-serializable",
    "read-atomic",
    "update-atomic",
    "causal",
    "prefix",
    "strong-session-read-atomic",
    "strong-session-causal",
];

/// All names, weak before strong.
pub(super) fn names() -> impl Iterator<Item = &'static str> {
    ROWS.iter().map(|row| row.name)
}

impl ConsistencyModel {
    pub fn named(name: &str) -> Option<Self> {
        let name = ALIASES
            .iter()
            .find(|(alias, _)| *alias == name)
            .map_or(name, |(_, name)| name);
        ROWS.iter().position(|row| row.name == name).map(Self)
    }

    pub fn name(self) -> &'static str {
        ROWS[self.0].name
    }

    /// Whether this model is proven: it, or a stronger one, is fully checked and forbids none of `anomalies`.
    /// `decided` counts as fully checked. Models that need the version order do so only if `in_order`.
    pub fn holds(self, anomalies: &[Anomaly], decided: Option<Self>, in_order: bool) -> bool {
        (0..ROWS.len()).map(Self).any(|model| {
            let in_full = !PARTIAL.contains(&model.name()) && (in_order || !model.needs_order());
            model.implies(self)
                && (in_full || decided == Some(model))
                && !anomalies.iter().any(|anomaly| model.forbids(*anomaly))
        })
    }

    /// Whether the verdict depends on the version order: the model forbids only some anti-dependency cycles.
    /// If it forbids all, the serial order of the transactions also orders their writes.
    pub fn needs_order(self) -> bool {
        let forbids = |order, cycle| self.forbids(Anomaly::Cycle(order, cycle));
        Order::ALL.into_iter().any(|order| {
            let some =
                forbids(order, CycleClass::GSingle) || forbids(order, CycleClass::GNonadjacent);
            some && !forbids(order, CycleClass::G2Item)
        })
    }

    /// The nearest visibility model: the strongest that this one implies, else the weakest that implies it.
    pub fn visibility_model(self) -> Option<Self> {
        let all = || {
            VISIBILITY_MODELS
                .iter()
                .filter_map(|name| Self::named(name))
        };
        let implied = all().rfind(|model| self.implies(*model));
        implied.or_else(|| all().find(|model| model.implies(self)))
    }

    pub fn is_partial(self) -> bool {
        PARTIAL.contains(&self.name())
    }

    pub fn forbids(self, anomaly: Anomaly) -> bool {
        let row = &ROWS[self.0];
        row.forbids.iter().any(|own| anomaly.implies(*own))
            || row
                .implies
                .iter()
                .filter_map(|name| Self::named(name))
                .any(|weaker| weaker.forbids(anomaly))
    }

    /// The orders under which this model forbids some cycle.
    pub fn orders(self) -> Vec<Order> {
        let needs = |order: Order| {
            CycleClass::ALL
                .into_iter()
                .any(|cycle| self.forbids(Anomaly::Cycle(order, cycle)))
        };
        Order::ALL
            .into_iter()
            .filter(|order| needs(*order))
            .collect()
    }

    /// Whether every history that satisfies this model satisfies `other`.
    pub fn implies(self, other: Self) -> bool {
        self == other
            || ROWS[self.0]
                .implies
                .iter()
                .filter_map(|name| Self::named(name))
                .any(|weaker| weaker.implies(other))
    }
}

/// The weakest models that these anomalies rule out, and the stronger ones that fall with them.
pub(super) fn ruled_out(anomalies: &[Anomaly]) -> (Vec<&'static str>, Vec<&'static str>) {
    let out: Vec<ConsistencyModel> = (0..ROWS.len())
        .map(ConsistencyModel)
        .filter(|model| anomalies.iter().any(|anomaly| model.forbids(*anomaly)))
        .collect();
    let (weakest, rest): (Vec<ConsistencyModel>, Vec<ConsistencyModel>) =
        out.iter().partition(|model| {
            !out.iter()
                .any(|other| other != *model && model.implies(*other))
        });
    let names = |models: Vec<ConsistencyModel>| {
        let mut names: Vec<&str> = models.into_iter().map(ConsistencyModel::name).collect();
        names.sort_unstable();
        names
    };
    (names(weakest), names(rest))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_name_that_a_model_implies_exists_and_stands_before_it() {
        for (index, row) in ROWS.iter().enumerate() {
            for name in row.implies {
                assert!(
                    ConsistencyModel::named(name).is_some_and(|model| model.0 < index),
                    "{name}"
                );
            }
        }
        for (_, name) in ALIASES {
            assert!(ConsistencyModel::named(name).is_some(), "{name}");
        }
    }

    #[test]
    fn orders_that_matter() {
        for (name, number) in [
            ("serializable", 1),
            ("read-uncommitted", 1),
            ("strong-session-read-committed", 2),
            ("causal", 1),
            ("strong-session-causal", 2),
            ("strong-read-uncommitted", 3),
            ("strict-serializable", 3),
        ] {
            let orders = ConsistencyModel::named(name).map(ConsistencyModel::orders);
            assert_eq!(orders.map_or(0, |orders| orders.len()), number, "{name}");
        }
    }

    #[test]
    fn anomalies_rule_out_models() {
        let table: [(&[Anomaly], &[&str]); 11] = [
            (&[], &[]),
            (&[plain(CycleClass::G0)], &["read-uncommitted"]),
            (&[Anomaly::G1a], &["read-committed"]),
            (&[Anomaly::Internal], &["read-atomic"]),
            (
                &[Anomaly::LostUpdate],
                &["cursor-stability", "update-atomic"],
            ),
            (
                &[plain(CycleClass::GSingle)],
                &["consistent-view", "repeatable-read"],
            ),
            (&[plain(CycleClass::G2Item)], &["repeatable-read"]),
            (
                &[Anomaly::FracturedRead(Order::Plain)],
                &["consistent-view", "read-atomic", "repeatable-read"],
            ),
            (
                &[Anomaly::CausalityViolation(Order::Process)],
                &["strong-session-causal"],
            ),
            (
                &[realtime(CycleClass::GSingle)],
                &["strong-snapshot-isolation"],
            ),
            (&[realtime(CycleClass::G2Item)], &["strict-serializable"]),
        ];
        for (anomalies, expected) in table {
            assert_eq!(ruled_out(anomalies).0, expected, "{anomalies:?}");
        }
        assert_eq!(
            ruled_out(&[process(CycleClass::GSingle)]),
            (
                vec!["strong-session-snapshot-isolation"],
                vec![
                    "strict-serializable",
                    "strong-session-serializable",
                    "strong-snapshot-isolation"
                ]
            )
        );
    }

    #[test]
    fn models_that_need_the_version_order() {
        for (name, needs) in [
            ("read-committed", false),
            ("consistent-view", true),
            ("repeatable-read", false),
            ("snapshot-isolation", true),
            ("strong-session-snapshot-isolation", true),
            ("serializable", false),
            ("strict-serializable", false),
        ] {
            let model = ConsistencyModel::named(name);
            assert_eq!(
                model.map(ConsistencyModel::needs_order),
                Some(needs),
                "{name}"
            );
            // The version order is unknown.
            let holds = model.map(|model| model.holds(&[plain(CycleClass::G2Item)], None, false));
            assert_eq!(holds, Some(name == "read-committed"), "{name}");
        }
    }

    #[test]
    fn visibility_decides_weaker_and_stronger_models() {
        for (name, decided) in [
            ("monotonic-atomic-view", Some("read-atomic")),
            ("read-atomic", Some("read-atomic")),
            ("update-atomic", Some("read-atomic")),
            ("prefix", Some("causal")),
            (
                "strong-session-read-atomic",
                Some("strong-session-read-atomic"),
            ),
            ("monotonic-view", None),
        ] {
            let found = ConsistencyModel::named(name).and_then(ConsistencyModel::visibility_model);
            assert_eq!(found.map(ConsistencyModel::name), decided, "{name}");
        }
        let single = [plain(CycleClass::GSingle)];
        for (name, decided, holds) in [
            ("causal", None, false),
            ("causal", Some("causal"), true),
            ("monotonic-atomic-view", Some("causal"), true),
            ("prefix", Some("causal"), false),
            ("consistent-view", Some("causal"), false),
        ] {
            let model = ConsistencyModel::named(name)
                .map(|model| model.holds(&single, decided.and_then(ConsistencyModel::named), true));
            assert_eq!(model, Some(holds), "{name}");
        }
    }
}
