//! A catalog for live tests in crates that cannot depend on the systems. It lists the same packages as the
//! real one, so cached images are shared.

use harness_lab::{
    UpOptions,
    image::{Software, SoftwareCatalog, Suite},
};

pub const CATALOG: SoftwareCatalog = &[
    &Software {
        name: "dqlite",
        packages: &[
            (Suite::Bookworm, &["go-dqlite"]),
            (Suite::Trixie, &["go-dqlite"]),
        ],
        for_own_build: &[],
        program: None,
    },
    &Software {
        name: "lxd",
        packages: &[(Suite::Bookworm, &["lxd", "lxd-client", "sqlite3"])],
        for_own_build: &[],
        program: None,
    },
    &Software {
        name: "incus",
        packages: &[(
            Suite::Trixie,
            &["dnsmasq-base", "incus-base", "incus-client", "sqlite3"],
        )],
        for_own_build: &[],
        program: None,
    },
];

pub fn up_options() -> UpOptions {
    UpOptions::new(CATALOG)
}
