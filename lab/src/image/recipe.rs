//! The specification of an image: a suite, systems, extra packages, own builds and a product's container image.
//! Stored in the state.
//!
//! Names of packages are checked here, because they become arguments of a program run by root. Names of
//! systems are checked against a catalog by [`Recipe::resolve`].

use std::{collections::BTreeSet, fmt, str::FromStr};

use serde::{Deserialize, Serialize};
use thiserror::Error;

use super::{OwnBuild, product::ProductImage};

pub const MAX_EXTRA_PACKAGES: usize = 200;

#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum RecipeError {
    #[error("unknown suite `{0}`; there are {known}", known = names(&Suite::ALL))]
    Suite(String),
    #[error("unknown system `{name}` for an image; there are {known}")]
    System { name: String, known: String },
    #[error("an image holds one version of a system; take {0} or {1}")]
    TwoVersions(&'static str, &'static str),
    /// The suite lacks the system.
    #[error("{suite} has no package of {system}; take {others}")]
    NotInSuite {
        suite: Suite,
        system: &'static str,
        /// Suites that have it.
        others: String,
    },
    #[error("`{0}` is not the name of a Debian package")]
    Package(String),
    #[error("{0} extra packages are more than {MAX_EXTRA_PACKAGES}")]
    TooMany(usize),
}

fn names<T: fmt::Display>(all: &[T]) -> String {
    all.iter()
        .map(ToString::to_string)
        .collect::<Vec<_>>()
        .join(", ")
}

/// A release of Debian.
#[derive(
    Clone,
    Copy,
    Debug,
    Default,
    PartialEq,
    Eq,
    Hash,
    PartialOrd,
    Ord,
    Serialize,
    Deserialize,
    schemars::JsonSchema,
)]
#[serde(rename_all = "kebab-case")]
pub enum Suite {
    /// Debian 12.
    #[default]
    Bookworm,
    /// Debian 13.
    Trixie,
    /// Debian 14 (testing).
    Forky,
}

impl Suite {
    pub const ALL: [Self; 3] = [Self::Bookworm, Self::Trixie, Self::Forky];

    /// Its name in the archive.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Bookworm => "bookworm",
            Self::Trixie => "trixie",
            Self::Forky => "forky",
        }
    }
}

impl fmt::Display for Suite {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for Suite {
    type Err = RecipeError;

    fn from_str(text: &str) -> Result<Self, RecipeError> {
        let found = Self::ALL.into_iter().find(|suite| suite.name() == text);
        found.ok_or_else(|| RecipeError::Suite(text.to_owned()))
    }
}

/// The system of a name such as `NAME@VERSION`.
pub(super) fn without_version(name: &str) -> &str {
    name.split_once('@').map_or(name, |(system, _)| system)
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "RawRecipe", into = "RawRecipe")]
pub struct Recipe {
    suite: Suite,
    systems: BTreeSet<String>,
    extra: BTreeSet<String>,
    own_builds: Vec<OwnBuild>,
    product: Option<ProductImage>,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct RawRecipe {
    suite: Suite,
    #[serde(rename = "with")]
    systems: BTreeSet<String>,
    #[serde(default)]
    packages: BTreeSet<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    own_builds: Vec<OwnBuild>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    product: Option<ProductImage>,
}

impl Recipe {
    /// A recipe of a suite, systems, and further packages by name.
    /// Fails if a name is not one of a package.
    pub fn new(
        suite: Suite,
        systems: impl IntoIterator<Item = String>,
        extra: impl IntoIterator<Item = String>,
    ) -> Result<Self, RecipeError> {
        let recipe = Self {
            suite,
            systems: systems.into_iter().collect(),
            extra: extra.into_iter().collect(),
            own_builds: Vec::new(),
            product: None,
        };
        if recipe.extra.len() > MAX_EXTRA_PACKAGES {
            return Err(RecipeError::TooMany(recipe.extra.len()));
        }
        match recipe.extra.iter().find(|name| !is_package_name(name)) {
            Some(bad) => Err(RecipeError::Package(bad.clone())),
            None => Ok(recipe),
        }
    }

    /// A recipe of one system on the default suite.
    pub fn of(system: &str) -> Self {
        Self {
            suite: Suite::default(),
            systems: [system.to_owned()].into(),
            extra: BTreeSet::new(),
            own_builds: Vec::new(),
            product: None,
        }
    }

    /// The same systems and packages on another suite.
    pub fn on_suite(&self, suite: Suite) -> Self {
        Self {
            suite,
            ..self.clone()
        }
    }

    /// The same with these systems in place of its own.
    pub fn with_systems(&self, systems: impl IntoIterator<Item = String>) -> Self {
        Self {
            systems: systems.into_iter().collect(),
            ..self.clone()
        }
    }

    /// The same with this system too, in place of any other version of it.
    pub fn with_system(&self, system: &str) -> Self {
        let others = self
            .systems
            .iter()
            .filter(|other| without_version(other) != without_version(system));
        self.with_systems(others.cloned().chain([system.to_owned()]))
    }

    /// The same with these extra packages in place of its own.
    /// Fails if a name is not one of a package.
    pub fn with_extra(&self, extra: impl IntoIterator<Item = String>) -> Result<Self, RecipeError> {
        Ok(Self {
            extra: Self::new(self.suite, [], extra)?.extra,
            ..self.clone()
        })
    }

    /// The same with these builds in place of its own.
    pub fn with_own_builds(&self, own_builds: Vec<OwnBuild>) -> Self {
        Self {
            own_builds,
            ..self.clone()
        }
    }

    /// The same with this container image of a product in place of its own. The own builds then go into that image.
    pub fn with_product(&self, product: Option<ProductImage>) -> Self {
        Self {
            product,
            ..self.clone()
        }
    }

    pub fn product(&self) -> Option<&ProductImage> {
        self.product.as_ref()
    }

    pub fn own_builds(&self) -> &[OwnBuild] {
        &self.own_builds
    }

    pub fn suite(&self) -> Suite {
        self.suite
    }

    pub fn systems(&self) -> &BTreeSet<String> {
        &self.systems
    }

    pub fn extra_packages(&self) -> &BTreeSet<String> {
        &self.extra
    }
}

impl TryFrom<RawRecipe> for Recipe {
    type Error = RecipeError;

    fn try_from(raw: RawRecipe) -> Result<Self, RecipeError> {
        Ok(Self {
            own_builds: raw.own_builds,
            product: raw.product,
            ..Self::new(raw.suite, raw.systems, raw.packages)?
        })
    }
}

impl From<Recipe> for RawRecipe {
    fn from(recipe: Recipe) -> Self {
        Self {
            suite: recipe.suite,
            systems: recipe.systems,
            packages: recipe.extra,
            own_builds: recipe.own_builds,
            product: recipe.product,
        }
    }
}

impl fmt::Display for Recipe {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.suite)?;
        for system in &self.systems {
            write!(f, "+{system}")?;
        }
        for package in &self.extra {
            write!(f, "+{package}")?;
        }
        if let Some(product) = &self.product {
            write!(f, "+{}", product.label())?;
        }
        for build in &self.own_builds {
            write!(f, "+{}#{:.8}", build.name(), build.sha256)?;
        }
        Ok(())
    }
}

/// Debian policy: two or more lower-case letters, digits, `+`, `-` and `.`, starting with a letter or digit.
fn is_package_name(name: &str) -> bool {
    let plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit();
    name.len() >= 2
        && name.len() <= 100
        && name.starts_with(plain)
        && name
            .chars()
            .all(|c| plain(c) || matches!(c, '+' | '-' | '.'))
}
