//! The packages and programs of a recipe's systems, and the hash that names an image. The caller supplies
//! the catalog, so this crate stays independent of products.
//!
//! - Two recipes with the same hash make interchangeable images. A change of what this crate puts into an
//!   image changes every hash ([`RECIPE_VERSION`]).
//! - The mirror is not part of the hash: it says where packages come from, not which.

use std::collections::BTreeSet;

use sha2::{Digest as _, Sha256};

use super::{
    go::GoProgram,
    product::unpack::LAYOUT_VERSION,
    recipe::{Recipe, RecipeError, Suite, without_version},
};

/// Increment when the build procedure changes.
pub const RECIPE_VERSION: u32 = 1;
/// Characters of the hash that go into an image's name.
const NAME_HASH_CHARS: usize = 12;
/// Every node needs these, for login, partitions and inspection.
const BASE_PACKAGES: [&str; 4] = ["openssh-server", "nftables", "iproute2", "procps"];
/// Part of bookworm's minimal base, and added to that of later suites. Like the base, they are not in the hash.
pub(super) const MINIMAL_BASE: [&str; 1] = ["e2fsprogs"];

/// A system, or one version of it, that an image can hold.
#[derive(Debug)]
pub struct Software {
    /// As in `--with`: `NAME` or `NAME@VERSION`.
    pub name: &'static str,
    /// Its Debian packages in each suite that has it. The first suite is its default.
    pub packages: &'static [(Suite, &'static [&'static str])],
    /// For suites that lack it: the packages that a user's own build of it needs there.
    pub for_own_build: &'static [(Suite, &'static [&'static str])],
    /// A program that is built into the image, against those packages.
    pub program: Option<GoProgram>,
}

/// All software that recipes may name. A name without a version means the first entry of that system.
pub type SoftwareCatalog = &'static [&'static Software];

impl Software {
    pub fn default_suite(&self) -> Suite {
        self.packages
            .first()
            .map(|(suite, _)| *suite)
            .unwrap_or_default()
    }

    /// None if the suite lacks it.
    pub fn packages_in(&self, suite: Suite) -> Option<&'static [&'static str]> {
        let found = self.packages.iter().find(|(other, _)| *other == suite);
        found.map(|(_, packages)| *packages)
    }

    /// Whether an image of this suite can hold it, with or without builds of the user.
    pub fn runs_in(&self, suite: Suite, has_own_builds: bool) -> bool {
        self.packages_in(suite).is_some() || (has_own_builds && self.installed_in(suite).is_some())
    }

    /// Its own packages, or else those for an own build.
    fn installed_in(&self, suite: Suite) -> Option<&'static [&'static str]> {
        let mut all = self.packages.iter().chain(self.for_own_build);
        all.find(|(other, _)| *other == suite)
            .map(|(_, packages)| *packages)
    }

    fn not_in(&self, suite: Suite) -> RecipeError {
        let others: Vec<&str> = self.packages.iter().map(|(it, _)| it.name()).collect();
        let mut others = others.join(" or ");
        if self.runs_in(suite, true) {
            others.push_str(", or give your own build with --with-file");
        }
        RecipeError::NotInSuite {
            suite,
            system: self.name,
            others,
        }
    }

    /// Looks a name up in a catalog. It may end with any published version of a Go program's library.
    /// Fails if the catalog does not have it.
    pub fn named(name: &str, catalog: SoftwareCatalog) -> Result<&'static Self, RecipeError> {
        let found = catalog
            .iter()
            .find(|software| software.name == name || without_version(software.name) == name);
        found
            .copied()
            .or_else(|| Self::published(name, catalog))
            .ok_or_else(|| {
                let known: Vec<&str> = catalog.iter().map(|software| software.name).collect();
                RecipeError::System {
                    name: name.to_owned(),
                    known: known.join(", "),
                }
            })
    }
}

/// A recipe that can be built.
#[derive(Clone, Debug)]
pub struct Contents {
    /// Names each system in full, with its version.
    pub recipe: Recipe,
    pub software: Vec<&'static Software>,
}

impl Recipe {
    /// Looks the systems up.
    /// Fails if a system is unknown, is not in the suite, or is asked for in two versions.
    pub fn resolve(&self, catalog: SoftwareCatalog) -> Result<Contents, RecipeError> {
        let suite = self.suite();
        let mut software: Vec<&Software> = Vec::new();
        for name in self.systems() {
            let found = Software::named(name, catalog)?;
            if found.installed_in(suite).is_none() {
                return Err(found.not_in(suite));
            }
            match software
                .iter()
                .find(|other| without_version(other.name) == without_version(name))
            {
                None => software.push(found),
                Some(other) if other.name == found.name => {}
                Some(other) => return Err(RecipeError::TwoVersions(other.name, found.name)),
            }
        }
        let recipe = self.with_systems(software.iter().map(|software| software.name.to_owned()));
        Ok(Contents { recipe, software })
    }
}

impl Contents {
    /// Checks that nodes would have each system. A recipe can lack one until its own builds are added.
    /// Fails if the suite has no package of a system, and there is no own build.
    pub fn require_programs(&self) -> Result<(), RecipeError> {
        let (suite, has_own_builds) = (self.recipe.suite(), !self.recipe.own_builds().is_empty());
        let mut all = self.software.iter();
        match all.find(|software| !software.runs_in(suite, has_own_builds)) {
            Some(lacking) => Err(lacking.not_in(suite)),
            None => Ok(()),
        }
    }

    /// All packages on top of the suite's minimal base, sorted.
    pub fn packages(&self) -> BTreeSet<&str> {
        let of_systems = self
            .software
            .iter()
            .filter_map(|software| software.installed_in(self.recipe.suite()));
        BASE_PACKAGES
            .into_iter()
            .chain(of_systems.flatten().copied())
            .chain(self.recipe.extra_packages().iter().map(String::as_str))
            .collect()
    }

    pub(super) fn programs(&self) -> impl Iterator<Item = &GoProgram> {
        self.software
            .iter()
            .filter_map(|software| software.program.as_ref())
    }

    /// Like [`Self::hash`], but the same whether a package is named by a system or as an extra.
    pub(super) fn hash_of_files(&self) -> String {
        let unnamed = Self {
            recipe: self.recipe.with_systems([]),
            software: self.software.clone(),
        };
        unnamed.hash()
    }

    /// SHA-256 over a canonical text, in hexadecimal.
    pub fn hash(&self) -> String {
        let mut text = format!(
            "harness image {RECIPE_VERSION}\nsuite {}\n",
            self.recipe.suite()
        );
        for system in self.recipe.systems() {
            text.push_str(&format!("with {system}\n"));
        }
        for package in self.packages() {
            text.push_str(&format!("package {package}\n"));
        }
        text.extend(self.programs().map(GoProgram::canonical_text));
        if let Some(product) = self.recipe.product() {
            let identity = product.digest().map_or(product.to_string(), str::to_owned);
            text.push_str(&format!("product {LAYOUT_VERSION} {identity}\n"));
        }
        for build in self.recipe.own_builds() {
            text.push_str(&format!("own {} {}\n", build.sha256, build.name()));
        }
        format!("{:x}", Sha256::digest(text))
    }

    /// The image's name: the suite and the beginning of the hash, such as `bookworm-0f3a…`.
    pub fn name(&self) -> String {
        format!(
            "{}-{}",
            self.recipe.suite(),
            &self.hash()[..NAME_HASH_CHARS]
        )
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::{
        Suite::{Bookworm, Forky, Trixie},
        *,
    };

    const fn software(
        name: &'static str,
        packages: &'static [(Suite, &'static [&'static str])],
    ) -> Software {
        Software {
            name,
            packages,
            for_own_build: &[],
            program: None,
        }
    }

    pub(crate) const CATALOG: SoftwareCatalog = &[
        &software(
            "dqlite",
            &[
                (Bookworm, &["go-dqlite"]),
                (Trixie, &["go-dqlite"]),
                (Forky, &["go-dqlite"]),
            ],
        ),
        &software("lxd", &[(Bookworm, &["lxd"]), (Trixie, &["lxd"])]),
        &software("db@2", &[(Trixie, &["db2"])]),
        &software("db@1", &[(Trixie, &["db1"])]),
    ];

    fn recipe(suite: Suite, systems: &[&str], extra: &[&str]) -> Result<Recipe, RecipeError> {
        let owned = |name: &&str| (*name).to_owned();
        let asked = Recipe::new(suite, systems.iter().map(owned), extra.iter().map(owned))?;
        Ok(asked.resolve(CATALOG)?.recipe)
    }

    #[test]
    fn another_suite_keeps_systems_and_packages() {
        let base = recipe(Bookworm, &["dqlite"], &["strace"]).unwrap();
        let with_lxd = base.with_system("lxd");
        assert_eq!(
            Ok(&with_lxd),
            recipe(Bookworm, &["dqlite", "lxd"], &["strace"]).as_ref()
        );
        assert_eq!(with_lxd.with_system("lxd"), with_lxd);
        assert_eq!(
            Ok(with_lxd.on_suite(Trixie)),
            recipe(Trixie, &["dqlite", "lxd"], &["strace"])
        );
        for lacking in [
            with_lxd.on_suite(Forky),
            base.on_suite(Forky).with_system("lxd"),
        ] {
            assert!(matches!(
                lacking.resolve(CATALOG),
                Err(RecipeError::NotInSuite { .. })
            ));
        }
    }

    #[test]
    fn a_bare_name_means_the_first_version_and_another_version_replaces_it() {
        let first = recipe(Trixie, &["db", "lxd"], &[]).unwrap();
        assert_eq!(first.to_string(), "trixie+db@2+lxd");
        assert_eq!(first.with_system("db@1").to_string(), "trixie+db@1+lxd");
    }

    #[test]
    fn a_hash_depends_on_what_goes_in_and_on_nothing_else() {
        let hash = |recipe: Result<Recipe, _>| recipe.unwrap().resolve(CATALOG).unwrap().hash();
        assert_eq!(recipe(Bookworm, &["dqlite"], &[]), Ok(Recipe::of("dqlite")));
        let base = Recipe::of("dqlite").resolve(CATALOG).unwrap();
        // If this changes on purpose, every cached image is built again: raise RECIPE_VERSION instead
        // when only the way of building changed.
        assert_eq!(base.name(), "bookworm-16109004a7ae");
        for same in [
            recipe(Bookworm, &["dqlite", "dqlite"], &[]),
            recipe(Bookworm, &["dqlite"], &["procps"]),
        ] {
            assert_eq!(hash(same), base.hash());
        }
        let mut seen = BTreeSet::from([base.hash()]);
        for other in [
            recipe(Trixie, &["dqlite"], &[]),
            recipe(Bookworm, &[], &[]),
            recipe(Bookworm, &[], &["go-dqlite"]),
            recipe(Bookworm, &["dqlite", "lxd"], &[]),
            recipe(Bookworm, &["dqlite"], &["strace"]),
        ] {
            assert!(seen.insert(hash(other)));
        }
    }

    #[test]
    fn invalid_recipe_error_lists_alternatives() {
        for (result, message) in [
            (
                recipe(Forky, &["lxd"], &[]),
                "forky has no package of lxd; take bookworm or trixie",
            ),
            (
                recipe(Forky, &[], &["-o"]),
                "`-o` is not the name of a Debian package",
            ),
            (
                recipe(Forky, &[], &["a,b"]),
                "`a,b` is not the name of a Debian package",
            ),
            (
                "sid".parse().and_then(|suite| recipe(suite, &[], &[])),
                "unknown suite `sid`; there are bookworm, trixie, forky",
            ),
            (
                recipe(Forky, &["etcd"], &[]),
                "unknown system `etcd` for an image; there are dqlite, lxd, db@2, db@1",
            ),
            (
                recipe(Trixie, &["db@1", "db@2"], &[]),
                "an image holds one version of a system; take db@1 or db@2",
            ),
        ] {
            assert_eq!(result.unwrap_err().to_string(), message);
        }
    }

    #[test]
    fn a_recipe_is_stored_and_read_back() {
        let read = |text: &str| serde_json::from_str::<Recipe>(text);
        let stored = serde_json::to_string(&Recipe::of("dqlite")).unwrap();
        assert_eq!(
            stored,
            r#"{"suite":"bookworm","with":["dqlite"],"packages":[]}"#
        );
        assert_eq!(read(&stored).unwrap(), Recipe::of("dqlite"));
        let lacking = read(r#"{"suite":"forky","with":["lxd"],"packages":[]}"#);
        assert!(lacking.unwrap().resolve(CATALOG).is_err());
        assert!(read(r#"{"suite":"forky","with":[],"packages":["-o"]}"#).is_err());
    }
}
