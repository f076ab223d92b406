//! Incus: Debian's packages, on cowsql. [`lxd_family`] has the code.
//!
//! cowsql speaks dqlite's wire protocol and writes raft's file formats, so the same readers serve.

use harness_core::membership::FailBy;
use harness_lab::image::{Software, Suite};

use super::{
    ByHand, GoNeeds, SystemDescriptor,
    lxd_family::{
        self, Flavor, flags,
        flavor::{FlavorProgram, Generation},
    },
    supervised::Supervised,
};

pub static DESCRIPTOR: SystemDescriptor = flags::descriptor::<IncusFlavor>(
    "a cluster of Incus daemons",
    &flags::options::<IncusFlavor>(),
);

/// `incus-base` is Incus without virtual machines. Its bridges need dnsmasq. `sqlite3` reads its databases.
const PACKAGES: &[&str] = &["dnsmasq-base", "incus-base", "incus-client", "sqlite3"];
/// Forky's needs a `container-network-stack`, and debootstrap does not resolve virtual packages.
const FORKY_PACKAGES: &[&str] = &[
    "dnsmasq-base",
    "incus-base",
    "incus-client",
    "netavark",
    "sqlite3",
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct IncusFlavor;

impl Flavor for IncusFlavor {
    const NAME: &'static str = "incus";
    const TITLE: &'static str = "Incus";
    const OPTIONS_FLAG: &'static str = "incus-options";
    const PROGRAM_FIELDS: [&'static str; 2] = ["daemon", "client"];

    const SOFTWARE: &'static [Software] = &[Software {
        name: Self::NAME,
        packages: &[(Suite::Trixie, PACKAGES), (Suite::Forky, FORKY_PACKAGES)],
        for_own_build: &[],
        program: None,
    }];
    const GO_NEEDS: Option<GoNeeds> = Some(lxd_family::go_needs(&[
        "libacl1-dev",
        "libcap-dev",
        "libcowsql-dev",
        "libsqlite3-dev",
        "libudev-dev",
        "lxc-dev",
    ]));
    const INSTALL: &'static str = "apt-get install incus-base";
    const PROGRAM_PACKAGES: &'static [&'static str] = &["incus-base", "incus-client"];
    const LIBRARY_PACKAGES: &'static [&'static str] = &["libcowsql0", "libraft0"];
    const GENERATIONS: &'static [Generation] = &[
        Generation {
            since: (0, 1),
            description: "0.1 to 6.x: members in table certificates",
        },
        Generation {
            since: (7, 0),
            description: "7.0 and later: members in table certificates, role database-client",
        },
    ];

    const BY_HAND: &'static [ByHand] = &[
        ["join", "a member", "incus cluster add {node}"],
        ["join", "{node}, with that token", "incus admin init"],
        ["remove", "a member", "incus cluster remove {node}"],
        [
            "force-remove",
            "a member",
            "incus cluster remove --force {node}",
        ],
        ["stop", "{node}", "incus admin shutdown"],
        ["kill", "{node}", "pkill -KILL -x incusd"],
        ["pause", "{node}", "pkill -STOP -x incusd"],
    ];

    const PROCESS: Supervised = Supervised {
        program: "incusd",
        base: "/srv/harness/incus",
        log: "incusd.log",
        stop_wait_s: lxd_family::STOP_WAIT_S,
    };
    const DAEMON: &'static str = "/usr/libexec/incus/incusd";
    const CLIENT: &'static str = "incus";
    const STATE_VARIABLE: &'static str = "INCUS_DIR";

    const INIT: (FlavorProgram, &'static [&'static str]) =
        (FlavorProgram::Client, &["admin", "init", "--preseed"]);
    /// A preseed that does both gets `EOF` from 7.0, with the address set and clustering not enabled.
    const LISTENS_BEFORE_BOOTSTRAP: bool = true;
    const SHUTDOWN: &'static str = "incusd shutdown";
    const RECOVERY: &'static [&'static str] = &["admin", "cluster"];
    /// The default is the only one that leaves a pending member for the revert to remove.
    const JOIN_FAILURES: &'static [FailBy] = &[
        FailBy::UnwritableCertificate,
        FailBy::NameClash,
        FailBy::UnreachableMember,
        FailBy::RefusedAddress,
    ];

    const CLUSTER_PACKAGES: &'static [&'static str] =
        &["/internal/server/cluster.", "/internal/server/db/cluster."];
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn crash_points_are_in_the_cluster_packages_of_each_major_version() {
        let api = Some("github.com/lxc/incus/v7/cmd/incusd/api_cluster.go");
        for (name, file, is) in [
            (
                "github.com/lxc/incus/v6/internal/server/cluster.Join",
                None,
                true,
            ),
            (
                "github.com/lxc/incus/v7/internal/server/db/cluster.GetProjects",
                None,
                true,
            ),
            (
                "github.com/lxc/incus/v7/internal/server/cluster/config.Load",
                None,
                false,
            ),
            ("main.clusterPutJoin.func4.3", api, true),
        ] {
            let found = lxd_family::is_crash_point::<IncusFlavor>(name, file);
            assert_eq!(found, is, "{name}");
        }
    }
}
