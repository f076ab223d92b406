//! LXD: Debian's packages, a snap, or the user's own build. [`lxd_family`] has the code.
//!
//! Behaviour of bookworm's 5.0.2 and trixie's 5.0.2+git20231211:
//! - setting `cluster.offline_threshold` before the bootstrap makes the handler panic. The client sees `EOF`,
//!   the value is stored anyway, and every later PUT of settings fails the same way, so it is set afterwards;
//! - LXD issues a token even for a name in use. The join fails with "already has a member with name", and
//!   leaves the joiner's certificate in the truststore under that name (see [`lxd_family::refusals`]);
//! - trixie's requires `server_name` in a joiner's preseed; bookworm's accepts it but reads it from the
//!   token;
//! - a removed member resets itself and can rejoin without a wipe;
//! - a running member that is removed by force is not notified. It keeps reading and writing the database
//!   over its open connections, although no other node lists it. After a restart it never becomes ready, and
//!   the others log `Invalid client certificate`;
//! - without a leader, users of the global database such as `lxc cluster list` block; the local one works;
//! - stopping (`lxd shutdown`) takes a second, in which a voter's role goes to a stand-by.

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

pub static DESCRIPTOR: SystemDescriptor =
    flags::descriptor::<LxdFlavor>("a cluster of LXD daemons", &flags::options::<LxdFlavor>());

pub type Lxd = lxd_family::Cluster<LxdFlavor>;
pub type LxdOptions = lxd_family::Options<LxdFlavor>;

/// `sqlite3` reads the daemon's databases.
const PACKAGES: &[&str] = &["lxd", "lxd-client", "sqlite3"];
/// The daemon makes no bridge without dnsmasq.
const WITH_HOLDINGS: &[&str] = &["dnsmasq-base", "lxd", "lxd-client", "sqlite3"];
/// The libraries that the daemon links to, the tools without which it refuses to start, and the folder on which
/// liblxc mounts a container.
const FOR_OWN_BUILD: &[&str] = &[
    "attr",
    "dnsmasq-base",
    "libdqlite0",
    "liblxc-common",
    "liblxc1t64",
    "rsync",
    "sqlite3",
    "squashfs-tools",
    "xz-utils",
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LxdFlavor;

impl Flavor for LxdFlavor {
    const NAME: &'static str = "lxd";
    const TITLE: &'static str = "LXD";
    const OPTIONS_FLAG: &'static str = "lxd-options";
    const PROGRAM_FIELDS: [&'static str; 2] = ["lxd", "lxc"];

    const SOFTWARE: &'static [Software] = &[Software {
        name: Self::NAME,
        packages: &[(Suite::Bookworm, PACKAGES), (Suite::Trixie, PACKAGES)],
        for_own_build: &[(Suite::Forky, FOR_OWN_BUILD)],
        program: None,
    }];
    const SOFTWARE_WITH_HOLDINGS: Option<&'static Software> = Some(&Software {
        name: Self::NAME,
        packages: &[
            (Suite::Bookworm, WITH_HOLDINGS),
            (Suite::Trixie, WITH_HOLDINGS),
        ],
        for_own_build: &[(Suite::Forky, FOR_OWN_BUILD)],
        program: None,
    });
    const GO_NEEDS: Option<GoNeeds> = Some(lxd_family::go_needs(&[
        "libacl1-dev",
        "libcap-dev",
        "libdqlite-dev",
        "libsqlite3-dev",
        "libudev-dev",
        "lxc-dev",
    ]));
    const INSTALL: &'static str = "apt-get install lxd lxd-client";
    const PROGRAM_PACKAGES: &'static [&'static str] = &["lxd", "lxd-client"];
    const LIBRARY_PACKAGES: &'static [&'static str] = &[
        "libdqlite0",
        "libdqlite1.17-0",
        "libdqlite1.18-0",
        "libraft2",
    ];
    const GENERATIONS: &'static [Generation] = &[
        Generation {
            since: (4, 0),
            description: "4.0 to 5.20: members in table certificates",
        },
        Generation {
            since: (5, 21),
            description: "5.21 to 6.6: members in table identities",
        },
        Generation {
            since: (6, 7),
            description: "6.7: members in table identities, role database-voter",
        },
        Generation {
            since: (6, 8),
            description: "6.8 and later: members in table identities, certificates apart",
        },
    ];

    const BY_HAND: &'static [ByHand] = &[
        ["join", "a member", "lxc cluster add {node}"],
        ["join", "{node}, with that token", "lxd init"],
        ["remove", "a member", "lxc cluster remove {node}"],
        [
            "force-remove",
            "a member",
            "lxc cluster remove --force {node}",
        ],
        ["stop", "{node}", "lxd shutdown"],
        ["kill", "{node}", "pkill -KILL -x lxd"],
        ["pause", "{node}", "pkill -STOP -x lxd"],
    ];

    const PROCESS: Supervised = Supervised {
        program: "lxd",
        base: "/srv/harness/lxd",
        log: "lxd.log",
        stop_wait_s: lxd_family::STOP_WAIT_S,
    };
    const DAEMON: &'static str = "lxd";
    const CLIENT: &'static str = "lxc";
    const STATE_VARIABLE: &'static str = "LXD_DIR";

    const INIT: (FlavorProgram, &'static [&'static str]) =
        (FlavorProgram::Daemon, &["init", "--preseed"]);
    const LISTENS_BEFORE_BOOTSTRAP: bool = false;
    const SHUTDOWN: &'static str = "lxd shutdown";
    const RECOVERY: &'static [&'static str] = &["cluster"];
    const JOIN_FAILURES: &'static [FailBy] = &[
        FailBy::NameClash,
        FailBy::UnreachableMember,
        FailBy::RefusedAddress,
        FailBy::UnwritableCertificate,
    ];

    const CLUSTER_PACKAGES: &'static [&'static str] =
        &["/lxd/lxd/cluster.", "/lxd/lxd/db/cluster."];
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn crash_points_are_of_the_packages_of_clusters() {
        let api = Some("github.com/lxc/lxd/lxd/api_cluster.go");
        for (name, file, is) in [
            ("github.com/lxc/lxd/lxd/cluster.Join", None, true),
            (
                "github.com/canonical/lxd/lxd/cluster.(*Gateway).init",
                None,
                true,
            ),
            ("github.com/lxc/lxd/lxd/db/cluster.GetConfig", None, true),
            (
                "github.com/lxc/lxd/lxd/db.(*ClusterTx).GetNodes",
                None,
                false,
            ),
            (
                "github.com/canonical/lxd/lxd/db/query.Select[github.com/canonical/lxd/lxd/db/cluster.Operation]",
                None,
                false,
            ),
            ("main.rebalanceMemberRoles", api, true),
            ("main.clusterPutJoin.func3.5", None, false),
            (
                "main.(*Daemon).Init",
                Some("github.com/lxc/lxd/lxd/daemon.go"),
                false,
            ),
            ("net/http.(*conn).serve", Some("net/http/cluster.go"), false),
        ] {
            assert_eq!(
                lxd_family::is_crash_point::<LxdFlavor>(name, file),
                is,
                "{name}"
            );
        }
    }
}
