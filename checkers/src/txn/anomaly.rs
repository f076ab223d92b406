//! The anomalies, with their names and titles.
//!
//! Names follow Adya (1999), Elle (Kingsbury and Alvaro, VLDB 2020), and Cerone, Bernardi and Gotsman
//! (CONCUR 2015). A cycle is named by its dependencies and the extra order it needs: `G-single-realtime` has
//! one anti-dependency and needs real-time edges.

use super::graph::{
    EdgeKinds, PASS, PROCESS, REALTIME, RW, RW_PROCESS, RW_REALTIME, WR, WW, WW_PROCESS,
    WW_REALTIME,
};

/// Adya's classes of cycles, most severe first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum CycleClass {
    /// Only ww edges.
    G0,
    /// Only ww and wr edges.
    G1c,
    /// Exactly one anti-dependency.
    GSingle,
    /// Several anti-dependencies, no two of them next to each other.
    GNonadjacent,
    /// Several anti-dependencies.
    G2Item,
}

/// The order that a cycle needs in addition to data dependencies.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Order {
    /// Data dependencies only.
    Plain,
    /// Process (session) order.
    Process,
    Realtime,
}

impl Order {
    fn suffix(self) -> &'static str {
        match self {
            Self::Plain => "",
            Self::Process => "-process",
            Self::Realtime => "-realtime",
        }
    }

    pub const ALL: [Self; 3] = [Self::Plain, Self::Process, Self::Realtime];

    /// The edges that may be used besides the data's, in every cycle.
    fn extra(self) -> EdgeKinds {
        match self {
            Self::Plain => 0,
            Self::Process => PROCESS,
            Self::Realtime => REALTIME,
        }
    }

    /// Every kind of anti-dependency that holds under this order.
    pub fn anti(self) -> EdgeKinds {
        match self {
            Self::Plain => RW,
            Self::Process => RW | RW_PROCESS,
            Self::Realtime => RW | RW_REALTIME,
        }
    }
}

impl CycleClass {
    pub const ALL: [Self; 5] = [
        Self::G0,
        Self::G1c,
        Self::GSingle,
        Self::GNonadjacent,
        Self::G2Item,
    ];

    /// The kinds of edges that such a cycle is made of, without anti-dependencies.
    pub fn base(self, order: Order) -> EdgeKinds {
        let inferred = match order {
            Order::Plain => 0,
            Order::Process => WW_PROCESS,
            Order::Realtime => WW_REALTIME,
        };
        order.extra()
            | match self {
                Self::G0 => WW | PASS,
                Self::G1c => WW | WR | PASS,
                // A version order inferred from process order or real time is only guaranteed under snapshot
                // isolation, so G0 and G1c must not use it.
                Self::GSingle | Self::GNonadjacent | Self::G2Item => WW | WR | PASS | inferred,
            }
    }

    /// Whether a cycle of this name is also one of the other.
    pub fn implies(self, other: Self) -> bool {
        match self {
            Self::G0 => matches!(other, Self::G0 | Self::G1c),
            Self::G1c => other == Self::G1c,
            Self::GSingle => other >= Self::GSingle,
            Self::GNonadjacent => other >= Self::GNonadjacent,
            Self::G2Item => other == Self::G2Item,
        }
    }
}

/// Ordered by severity, most severe first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Anomaly {
    /// A read holds an element twice that was appended once.
    DuplicateElements,
    /// A read returned a value that was never written.
    UnwrittenRead,
    /// Two reads cannot come from one list that only grows.
    IncompatibleOrder,
    /// A register's version order is cyclic.
    CyclicVersions,
    /// Aborted read.
    G1a,
    /// A write on top of what a failed transaction wrote.
    DirtyUpdate,
    /// Intermediate read.
    G1b,
    /// A read of what the same transaction writes only later.
    FutureRead,
    /// A transaction contradicts itself.
    Internal,
    /// Two transactions changed the same value, each without seeing the other.
    LostUpdate,
    /// A transaction observed only some of another's writes.
    FracturedRead(Order),
    /// A transaction missed a write that causally precedes it.
    CausalityViolation(Order),
    Cycle(Order, CycleClass),
    /// Whatever the order of versions, there is a cycle with one anti-dependency at most.
    NoViewOrder(Order),
    /// Whatever the order of versions, there is a cycle without two adjacent anti-dependencies.
    NoSnapshotOrder(Order),
    /// Whatever the order of versions, there is a cycle.
    NoSerialOrder(Order),
}

impl Anomaly {
    pub fn all() -> Vec<Self> {
        let mut all = vec![
            Self::DuplicateElements,
            Self::UnwrittenRead,
            Self::IncompatibleOrder,
            Self::CyclicVersions,
            Self::G1a,
            Self::DirtyUpdate,
            Self::G1b,
            Self::FutureRead,
            Self::Internal,
            Self::LostUpdate,
        ];
        for order in Order::ALL {
            all.extend(CycleClass::ALL.map(|class| Self::Cycle(order, class)));
            all.extend([
                Self::FracturedRead(order),
                Self::CausalityViolation(order),
                Self::NoViewOrder(order),
                Self::NoSnapshotOrder(order),
                Self::NoSerialOrder(order),
            ]);
        }
        all
    }

    /// As in Elle's results.
    pub fn name(self) -> String {
        let (order, cycle) = match self {
            Self::DuplicateElements => return "duplicate-elements".to_owned(),
            Self::UnwrittenRead => return "unwritten-read".to_owned(),
            Self::IncompatibleOrder => return "incompatible-order".to_owned(),
            Self::CyclicVersions => return "cyclic-versions".to_owned(),
            Self::G1a => return "G1a".to_owned(),
            Self::DirtyUpdate => return "dirty-update".to_owned(),
            Self::G1b => return "G1b".to_owned(),
            Self::FutureRead => return "future-read".to_owned(),
            Self::Internal => return "internal".to_owned(),
            Self::LostUpdate => return "lost-update".to_owned(),
            Self::FracturedRead(order) => return format!("fractured-read{}", order.suffix()),
            Self::CausalityViolation(order) => {
                return format!("causality-violation{}", order.suffix());
            }
            Self::NoViewOrder(order) => return format!("no-view-order{}", order.suffix()),
            Self::NoSnapshotOrder(order) => return format!("no-snapshot-order{}", order.suffix()),
            Self::NoSerialOrder(order) => return format!("no-serial-order{}", order.suffix()),
            Self::Cycle(order, cycle) => (order, cycle),
        };
        let base = match cycle {
            CycleClass::G0 => "G0",
            CycleClass::G1c => "G1c",
            CycleClass::GSingle => "G-single",
            CycleClass::GNonadjacent => "G-nonadjacent",
            CycleClass::G2Item => "G2-item",
        };
        format!("{base}{}", order.suffix())
    }

    pub fn title(self) -> &'static str {
        match self {
            Self::DuplicateElements => "Something that was appended once is in the list twice.",
            Self::UnwrittenRead => "A value was read that was never written.",
            Self::IncompatibleOrder => "Two reads show orders that contradict each other.",
            Self::CyclicVersions => "Values replaced each other in a cycle.",
            Self::G1a => "Saw the work of a transaction that had failed.",
            Self::DirtyUpdate => "Built on the work of a transaction that had failed.",
            Self::G1b => "Saw another transaction's half-done work.",
            Self::FutureRead => "Saw a write before making it.",
            Self::Internal => "A transaction contradicted itself.",
            Self::LostUpdate => "Two changes of the same value did not see each other.",
            Self::FracturedRead(Order::Plain) => "Saw a part of a transaction and not all of it.",
            Self::FracturedRead(_) => "A process did not see what it had done itself.",
            Self::CausalityViolation(_) => "Saw an effect without its cause.",
            Self::Cycle(order, cycle) => cycle_title(order, cycle),
            Self::NoViewOrder(_) => "Two writers of one key cannot be ordered either way.",
            Self::NoSnapshotOrder(_) => "No order of snapshots explains what was read.",
            Self::NoSerialOrder(_) => "No order of the transactions explains what was read.",
        }
    }

    /// Whether this anomaly is also an instance of `other`.
    pub fn implies(self, other: Self) -> bool {
        match (self, other) {
            (Self::Cycle(order, cycle), Self::Cycle(weaker, wider)) => {
                order <= weaker && cycle.implies(wider)
            }
            (
                Self::FracturedRead(order),
                Self::FracturedRead(weaker) | Self::CausalityViolation(weaker),
            )
            | (Self::CausalityViolation(order), Self::CausalityViolation(weaker)) => {
                order <= weaker
            }
            (
                Self::FracturedRead(order)
                | Self::CausalityViolation(order)
                | Self::NoViewOrder(order),
                Self::Cycle(weaker, wider),
            ) => order <= weaker && CycleClass::GSingle.implies(wider),
            (Self::NoSnapshotOrder(order), Self::Cycle(weaker, wider)) => {
                order <= weaker && CycleClass::GNonadjacent.implies(wider)
            }
            (Self::NoSerialOrder(order), Self::Cycle(weaker, wider)) => {
                order <= weaker && CycleClass::G2Item.implies(wider)
            }
            _ => self == other,
        }
    }
}

fn cycle_title(order: Order, cycle: CycleClass) -> &'static str {
    match (order, cycle) {
        (Order::Plain, CycleClass::G0) => "Writes of several transactions are interleaved.",
        (Order::Plain, CycleClass::G1c) => "Transactions saw each other's work in a cycle.",
        (Order::Plain, CycleClass::GSingle) => {
            "Saw one part of another's work and missed the other."
        }
        (Order::Plain, CycleClass::GNonadjacent) => {
            "Transactions saw each other's work in part, in a cycle."
        }
        (Order::Plain, CycleClass::G2Item) => "Transactions missed each other's writes.",
        (Order::Process, CycleClass::G0) => "A process's writes took effect in the wrong order.",
        (Order::Process, CycleClass::G1c) => "A process saw its own later work too early.",
        (Order::Process, _) => "A process did not see what it had already seen or done.",
        (Order::Realtime, CycleClass::G0) => "Writes took effect in the wrong order.",
        (Order::Realtime, CycleClass::G1c) => "Saw a write before it was invoked.",
        (Order::Realtime, CycleClass::GSingle) => {
            "A read missed a write that had already been finished."
        }
        (Order::Realtime, _) => "Reads missed writes that had already been finished.",
    }
}
