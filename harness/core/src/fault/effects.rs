//! What each kind of fault does to its nodes.
//!
//! Checkers, reports and the search ask for an effect, and never for a fault's name. So a new fault needs one row in
//! [`Effects::of`], and no change to any of them. The row is found by the kind, which ledgers of every release have.

/// One thing that a fault does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// No packet passes between some pairs of nodes.
    CutsLinks,
    /// Packets are late, lost, repeated or changed.
    DegradesLinks,
    /// The process ends at once, and the heal starts a new one.
    KillsProcess,
    /// The process is asked to end, and the heal starts a new one.
    StopsProcess,
    /// The process is asked to end, and a new one starts as soon as it has.
    RestartsProcess,
    /// The process stands still until the heal.
    FreezesProcess,
    /// One thread stands still, while the others run on.
    HoldsThread,
    /// Everything else on the node stands still too, also its kernel.
    HaltsMachine,
    /// The node boots, which also clears the rules of a partition.
    BootsNode,
    /// The data folder goes back to what had been synced.
    LosesUnsyncedWrites,
    /// The data folder is emptied.
    DeletesData,
    /// A file changes in a way that no crash or power cut can cause.
    DamagesFile,
    /// Writes that need new space fail.
    FillsDisk,
    /// Reads, writes or syncs fail.
    FailsDiskCalls,
    /// Each write takes longer.
    SlowsDisk,
    /// Some writes wait until the heal.
    HoldsWrites,
    /// The process cannot open further files or connections.
    LimitsDescriptors,
    LimitsMemory,
    LimitsProcessor,
    ShiftsClock,
    /// Another member gets the lead.
    MovesLeader,
    /// The fault is from another program or a later release, so it may do anything.
    Unknown,
}

/// All that one kind of fault does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Effects(&'static [Effect]);

impl Effects {
    /// The effects of the kind with this name, which has no options.
    pub fn of(kind: &str) -> Self {
        use Effect::*;
        Self(match kind {
            "partition" => &[CutsLinks],
            "loss" | "rate" | "slow" | "duplicate" | "reorder" | "corrupt" => &[DegradesLinks],
            "kill" => &[KillsProcess],
            "stop" => &[StopsProcess],
            "restart" => &[RestartsProcess],
            "pause" => &[FreezesProcess],
            "delay" => &[HoldsThread],
            "freeze" => &[FreezesProcess, HaltsMachine],
            "reboot" => &[KillsProcess, BootsNode],
            "power-cut" => &[KillsProcess, BootsNode, LosesUnsyncedWrites],
            "lose-writes" => &[KillsProcess, LosesUnsyncedWrites],
            "wipe" => &[KillsProcess, DeletesData],
            "bitflip" | "truncate" | "remove" => &[DamagesFile],
            "disk-full" => &[FillsDisk],
            "io-error" => &[FailsDiskCalls],
            "slow-io" => &[SlowsDisk],
            "stall-io" => &[HoldsWrites],
            "fds" => &[LimitsDescriptors],
            "memory" => &[LimitsMemory],
            "cpu" => &[LimitsProcessor],
            "clock" => &[ShiftsClock],
            "leader-transfer" => &[MovesLeader],
            _ => &[Unknown],
        })
    }

    pub fn has(self, effect: Effect) -> bool {
        self.0.contains(&effect)
    }

    pub fn has_any(self, effects: &[Effect]) -> bool {
        self.0.iter().any(|effect| effects.contains(effect))
    }

    /// Whether the fault does nothing besides these. Ask this before you hold a product to a promise during a fault, since
    /// it is false for an effect that is added later.
    pub fn has_only(self, effects: &[Effect]) -> bool {
        self.0.iter().all(|effect| effects.contains(effect))
    }

    /// Whether a new process runs after the heal, and so has loaded its files.
    pub fn starts_new_process(self) -> bool {
        self.has_any(&ENDS_PROCESS)
    }

    /// Whether the fault ends the process, and leaves its files and its node alone.
    pub fn only_ends_process(self) -> bool {
        self.has_only(&ENDS_PROCESS)
    }

    /// Whether the process answers nothing until the heal.
    pub fn keeps_node_down(self) -> bool {
        self.has_any(&[
            Effect::KillsProcess,
            Effect::StopsProcess,
            Effect::FreezesProcess,
        ])
    }

    /// Whether the product's calls to its disk end with an error.
    pub fn causes_disk_errors(self) -> bool {
        self.has_any(&[Effect::FillsDisk, Effect::FailsDiskCalls])
    }
}

const ENDS_PROCESS: [Effect; 3] = [
    Effect::KillsProcess,
    Effect::StopsProcess,
    Effect::RestartsProcess,
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_fault_is_never_taken_for_harmless() {
        let effects = Effects::of("from-a-later-release");
        assert!(!effects.has_only(&[Effect::CutsLinks, Effect::DegradesLinks]));
        assert!(!effects.only_ends_process());
    }

    #[test]
    fn a_power_cut_starts_a_new_process_but_is_no_plain_restart() {
        let (power_cut, kill) = (Effects::of("power-cut"), Effects::of("kill"));
        assert!(power_cut.starts_new_process() && !power_cut.only_ends_process());
        assert!(kill.starts_new_process() && kill.only_ends_process());
    }
}
