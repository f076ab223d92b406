//! What defines a sweep, in the words of `harness run`.

use std::collections::BTreeMap;

use crate::membership::FailBy;

#[derive(Clone, Debug, Default, PartialEq)]
pub struct SweepParameters {
    pub system: String,
    /// The name and value of each option of the system, its lab, its builds and its load.
    pub options: Vec<(String, String)>,
    /// The system's options as it stores them, for `--resume`.
    pub system_config: serde_json::Value,
    pub system_versions: BTreeMap<String, String>,
    /// The value of `--only`, such as `remove` or `join:n2`.
    pub change: String,
    /// How the join is made to fail, if the change is a failed join.
    pub fail_by: Option<FailBy>,
    /// The data workload, if the members are fixed and the points are judged by their data.
    pub workload: Option<String>,
    /// The fault with its options, except `process`.
    pub fault: String,
    /// The named process that has the points; `None` for the first or only one.
    pub process: Option<String>,
    /// Such as `leader` or `mute:n2`.
    pub target: String,
    /// Whether the points are file operations, and not functions.
    pub is_at_files: bool,
    /// The size of the cluster before the change.
    pub members: usize,
    /// The filter on the names of the points.
    pub pattern: Option<String>,
    /// The points, if they were named by hand.
    pub named: Vec<String>,
    /// How long all sources must stay unchanged to count as settled.
    pub unchanged_ms: u64,
}

impl SweepParameters {
    pub fn option(&self, name: &str) -> Option<&str> {
        let mut options = self.options.iter();
        options.find_map(|(own, value)| (own == name).then_some(value.as_str()))
    }

    /// The options as flags, each followed by its value.
    pub fn arguments(&self) -> Vec<String> {
        let mut arguments = Vec::new();
        for (name, value) in &self.options {
            arguments.extend([format!("--{name}"), value.clone()]);
        }
        if self.is_at_files {
            arguments.extend(super::AT_FILES.map(str::to_owned));
        }
        arguments
    }

    /// The change without its node.
    pub fn change_name(&self) -> &str {
        crate::text::before(&self.change, ":")
    }

    pub fn fault_kind(&self) -> &str {
        crate::text::before(&self.fault, "/")
    }

    /// Whether the fault loses what POSIX allows a power cut to lose, which can be more than a real file system does.
    pub fn is_simulated_cut(&self) -> bool {
        self.fault_kind() == "lose-writes"
    }

    pub fn fault_with_process(&self) -> String {
        match &self.process {
            Some(name) => format!("{}/process={name}", self.fault),
            None => self.fault.clone(),
        }
    }

    /// The value of `--nemesis`.
    pub fn nemesis(&self) -> String {
        format!("{}:{}", self.fault_with_process(), self.target)
    }
}
