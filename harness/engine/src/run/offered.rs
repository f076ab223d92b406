//! Finds, for a dry run, the planned faults that this kernel lacks and those that the agent emulates.
//!
//! Built-in containers share the host's kernel, so no lab has to be up. Other requirements and other labs can
//! only be checked on running nodes, by `harness faults`.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

use harness_lab::{
    doctor::{Check, CheckStatus, KernelFeature},
    provider::LabSpec,
};
use harness_nemesis::plan::{Lane, TriggerSpec};
use serde_json::{Value, json};

/// Stands for every fault at a crash point.
const AT_FUNCTION: &str = "@fn=";

/// Faults that are unsupported, or whose support could not be determined.
pub struct UnsupportedFaults {
    faults: Vec<String>,
    why: Check,
}

/// Kernel support for the faults of a run.
#[derive(Default)]
pub struct KernelSupport {
    pub not_offered: Vec<UnsupportedFaults>,
    /// Done by the agent's relay, in user space, because the kernel has no netem.
    pub by_relay: Vec<String>,
}

/// Probes the kernel features that the lanes need, if the nodes will share this kernel.
pub fn kernel_support(spec: Option<&LabSpec>, lanes: &[Lane]) -> KernelSupport {
    if !spec.is_some_and(|spec| spec.traits().shares_kernel) {
        return KernelSupport::default();
    }
    let mut users: BTreeMap<KernelFeature, BTreeSet<&str>> = BTreeMap::new();
    for lane in lanes {
        for feature in lane.kind.needs.kernel {
            users.entry(*feature).or_default().insert(lane.kind.name);
        }
        if matches!(&lane.trigger, Some(TriggerSpec::Entry(entry)) if !entry.is_file_operation()) {
            for feature in [KernelFeature::Uprobes, KernelFeature::Bpf] {
                users.entry(feature).or_default().insert(AT_FUNCTION);
            }
        }
    }
    let mut offers = KernelSupport::default();
    for (feature, faults) in users {
        let faults = faults.into_iter().map(str::to_owned).collect();
        let why = feature.check();
        if why.status != CheckStatus::Pass {
            offers.not_offered.push(UnsupportedFaults { faults, why });
        } else if feature.is_relayed() {
            offers.by_relay.extend(faults);
        }
    }
    offers
}

impl UnsupportedFaults {
    /// For `--json`.
    pub fn value(&self) -> Value {
        json!({ "faults": self.faults, "lacking": self.why.name, "reason": self.why.detail, "mend": self.why.mend })
    }
}

impl fmt::Display for UnsupportedFaults {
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
