//! What a dry run says of the faults that it plans: which ones this machine's kernel does not offer, and which the agent does in its place.
//!
//! Containers that the harness makes share the kernel, so nothing needs to be up to ask it. What nodes lack besides, and machines of
//! their own, tell it only when they are up: `harness faults`.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

use harness_lab::{
    doctor::{Check, KernelFeature, Status},
    provider::LabSpec,
};
use harness_nemesis::plan::{Lane, WaitsFor};
use serde_json::{Value, json};

/// Stands for every fault at a crash point.
const AT_FUNCTION: &str = "@fn=";

/// Faults that are not offered, or of which nobody could tell.
pub struct NotOffered {
    faults: Vec<String>,
    why: Check,
}

/// What this kernel says of the faults of a run.
#[derive(Default)]
pub struct Offers {
    pub not_offered: Vec<NotOffered>,
    /// Done by the agent's relay, in user space, because the kernel has no netem.
    pub by_relay: Vec<String>,
}

/// Asks the kernel about the faults of these lanes, if the lab's nodes are to share it.
pub fn offers(spec: Option<&LabSpec>, lanes: &[Lane]) -> Offers {
    if !matches!(spec, Some(LabSpec::Lxc(_))) {
        return Offers::default();
    }
    let mut users: BTreeMap<KernelFeature, BTreeSet<&str>> = BTreeMap::new();
    for lane in lanes {
        for feature in lane.kind.needs.kernel {
            users.entry(*feature).or_default().insert(lane.kind.name);
        }
        if matches!(lane.trigger, Some(WaitsFor::Entry(_))) {
            for feature in [KernelFeature::Uprobes, KernelFeature::Bpf] {
                users.entry(feature).or_default().insert(AT_FUNCTION);
            }
        }
    }
    let mut offers = Offers::default();
    for (feature, faults) in users {
        let faults = faults.into_iter().map(str::to_owned).collect();
        let why = feature.check();
        if why.status != Status::Pass {
            offers.not_offered.push(NotOffered { faults, why });
        } else if feature.is_relayed() {
            offers.by_relay.extend(faults);
        }
    }
    offers
}

impl NotOffered {
    /// For `--json`.
    pub fn value(&self) -> Value {
        json!({ "faults": self.faults, "lacking": self.why.name, "reason": self.why.detail, "mend": self.why.mend })
    }
}

impl fmt::Display for NotOffered {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Check {
            name, detail, mend, ..
        } = &self.why;
        write!(
            f,
            "{}: not offered, as far as can be told here: {name}: {detail}",
            self.faults.join(", ")
        )?;
        match mend {
            Some(mend) => write!(f, " ({mend})"),
            None => Ok(()),
        }
    }
}
