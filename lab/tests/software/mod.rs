//! The images of live tests in crates that do not know the systems. With the systems' own packages they share the cached images.

use harness_lab::{
    UpOptions,
    image::{Catalog, Software, Suite},
};

const CATALOG: Catalog = &[
    &Software {
        name: "dqlite",
        packages: &[(Suite::Bookworm, &["go-dqlite"])],
        program: None,
    },
    &Software {
        name: "lxd",
        packages: &[(Suite::Bookworm, &["lxd", "lxd-client", "sqlite3"])],
        program: None,
    },
];

pub fn up_options() -> UpOptions {
    UpOptions::new(CATALOG)
}
