//! The providers, and what the rest of the harness needs to know about each.

use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ProviderKind {
    /// Containers that we make.
    Lxc,
    /// Instances that a server of LXD or Incus makes.
    Lxd,
    /// Virtual machines that we make.
    Qemu,
    /// Existing machines.
    Ssh,
}

#[derive(Clone, Copy, Debug)]
pub struct ProviderTraits {
    /// As in `lab.yaml`.
    pub name: &'static str,
    /// `up` creates the nodes, which needs root, and `down` removes them with all their faults.
    pub makes_nodes: bool,
    /// The nodes run on the controller's kernel, and their root is its root.
    pub shares_kernel: bool,
    /// Each node has a [`crate::machine::Machine`].
    pub has_machines: bool,
    /// Labs side by side come up one after the other: they share an upload, and each sees where the others are.
    pub comes_up_in_turn: bool,
}

impl ProviderKind {
    pub const ALL: [Self; 4] = [Self::Lxc, Self::Qemu, Self::Lxd, Self::Ssh];

    pub fn traits(self) -> ProviderTraits {
        let usual = |name| ProviderTraits {
            name,
            makes_nodes: true,
            shares_kernel: false,
            has_machines: false,
            comes_up_in_turn: false,
        };
        match self {
            Self::Lxc => ProviderTraits {
                shares_kernel: true,
                ..usual("lxc")
            },
            Self::Lxd => ProviderTraits {
                comes_up_in_turn: true,
                ..usual("lxd")
            },
            Self::Qemu => ProviderTraits {
                has_machines: true,
                ..usual("qemu")
            },
            Self::Ssh => ProviderTraits {
                makes_nodes: false,
                ..usual("ssh")
            },
        }
    }

    pub fn name(self) -> &'static str {
        self.traits().name
    }

    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| kind.name() == name)
    }
}
