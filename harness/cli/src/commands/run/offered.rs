//! Finds, for a dry run, the planned faults that this kernel lacks and those that the agent emulates.
//!
//! Built-in containers share the host's kernel, so no lab has to be up. Other requirements and other labs can
//! only be checked on running nodes, by `harness faults`.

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

/// Faults that are unsupported, or whose support could not be determined.
pub struct NotOffered {
    faults: Vec<String>,
    why: Check,
}

/// Kernel support for the faults of a run.
#[derive(Default)]
pub struct Offers {
    pub not_offered: Vec<NotOffered>,
    /// Done by the agent's relay, in user space, because the kernel has no netem.
    pub by_relay: Vec<String>,
}

/// Probes the kernel features that the lanes need, if the nodes will share this kernel.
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
            "{}: not offered, according to a check of this machine: {name}: {detail}",
            self.faults.join(", ")
        )?;
        match mend {
            Some(mend) => write!(f, " ({mend})"),
            None => Ok(()),
        }
    }
}
