//! Compares the versions of a run with those that an entry names.

use std::{collections::BTreeSet, fmt};

use harness_core::meta::Meta;
use harness_lab::image::Suite;
use harness_run::load::LoadedRun;

const AND_LATER: &str = " and later";
/// Between a package and its version in the file: `lxd 5.0` or `microcluster@v2`.
const BEFORE_NUMBER: [char; 2] = [' ', '@'];
/// The name under which a run of a checkout records its commit.
const CHECKOUT: &str = "source";
/// Between the versions in the list that [`versions_of`] makes.
pub(super) const LIST_SEPARATOR: &str = ", ";

pub(super) const VERSION_REMEDY: &str = "write a suite such as trixie, or a package and its version such as mydb 5.0 or mydb 5.0 and later, or a list of those";
pub(super) const RELEASE_REMEDY: &str =
    "write a package and its version such as mydb 5.0.2, or a list of those";

/// Something that a run had installed. It displays as `trixie` or `lxd 1:5.0.2-5`.
#[derive(Debug, PartialEq)]
pub(super) enum InstalledVersion {
    Suite(String),
    Package { name: String, number: String },
}

impl InstalledVersion {
    /// The suite, and then each package.
    pub fn all_of(meta: &Meta) -> Vec<Self> {
        let mut all = Vec::new();
        if !meta.suite.is_empty() {
            all.push(Self::Suite(meta.suite.clone()));
        }
        for (name, number) in meta.system_versions.clone() {
            all.push(Self::Package { name, number });
        }
        all
    }

    /// Reads a version as it displays.
    pub fn parse(text: &str) -> Self {
        match text.split_once(' ') {
            Some((name, number)) => Self::Package {
                name: name.to_owned(),
                number: number.to_owned(),
            },
            None => Self::Suite(text.to_owned()),
        }
    }

    fn is_checkout(&self) -> bool {
        matches!(self, Self::Package { name, .. } if name == CHECKOUT)
    }

    fn release(&self) -> Option<UpstreamRelease<'_>> {
        match self {
            Self::Suite(_) => None,
            Self::Package { name, number } => UpstreamRelease::new(name, number),
        }
    }
}

impl fmt::Display for InstalledVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Suite(name) => f.write_str(name),
            Self::Package { name, number } => write!(f, "{name} {number}"),
        }
    }
}

/// The suite and each package with its version, separated by commas.
pub fn versions_of(stored: &LoadedRun) -> String {
    let all = InstalledVersion::all_of(&stored.meta);
    Vec::from_iter(all.iter().map(InstalledVersion::to_string)).join(LIST_SEPARATOR)
}

/// An upstream release: `lxd` and 5, 0, 2 for `lxd 1:5.0.2-5`.
pub(super) struct UpstreamRelease<'a> {
    package: &'a str,
    /// Without zeros at the end, so that 5.0 and 5.0.0 are equal.
    numbers: Vec<u64>,
}

impl<'a> UpstreamRelease<'a> {
    /// Ignores Debian's epoch and revision. `None` if the version does not start with a number.
    fn new(package: &'a str, version: &str) -> Option<Self> {
        let without_epoch = version.rsplit(':').next()?.trim_start_matches('v');
        let dotted = without_epoch
            .split(|letter: char| letter != '.' && !letter.is_ascii_digit())
            .next()
            .filter(|dotted| !dotted.is_empty())?;
        let parts = dotted.split_terminator('.');
        let mut numbers: Vec<u64> = parts.map(|part| part.parse().ok()).collect::<Option<_>>()?;
        while numbers.last() == Some(&0) {
            numbers.pop();
        }
        Some(Self { package, numbers })
    }

    fn parse(text: &'a str) -> Option<Self> {
        let (package, version) = text.split_once(BEFORE_NUMBER)?;
        Self::new(package, version)
    }
}

/// An item of an entry's `version`.
pub(super) enum WantedVersion<'a> {
    Suite(&'a str),
    /// `lxd 5.2`, which matches 5.2.1 and not 5.21.
    Series {
        package: &'a str,
        start: &'a str,
    },
    /// `lxd 5.2 and later`.
    AtLeast(UpstreamRelease<'a>),
}

impl<'a> WantedVersion<'a> {
    pub fn parse(text: &'a str) -> Option<Self> {
        if let Some(first) = text.strip_suffix(AND_LATER) {
            return UpstreamRelease::parse(first).map(Self::AtLeast);
        }
        let Some((package, start)) = text.split_once(BEFORE_NUMBER) else {
            let is_suite = Suite::ALL.iter().any(|suite| suite.name() == text);
            return is_suite.then_some(Self::Suite(text));
        };
        let is_one_version = !start.is_empty() && !start.contains([' ', ',']);
        (!package.is_empty() && is_one_version).then_some(Self::Series { package, start })
    }

    pub fn is_among(&self, versions: &[InstalledVersion]) -> bool {
        versions.iter().any(|version| match (self, version) {
            (Self::Suite(wanted), InstalledVersion::Suite(name)) => starts_with_parts(name, wanted),
            (Self::Series { package, start }, InstalledVersion::Package { name, number }) => {
                name == package && starts_with_parts(number, start)
            }
            (Self::AtLeast(first), _) => version
                .release()
                .is_some_and(|own| own.package == first.package && own.numbers >= first.numbers),
            _ => false,
        })
    }
}

/// Whether the text starts so, and not in the middle of a number or a word.
fn starts_with_parts(text: &str, start: &str) -> bool {
    text.strip_prefix(start)
        .is_some_and(|rest| !rest.starts_with(char::is_alphanumeric))
}

/// Whether `last-seen` may have this text.
pub(super) fn is_release(text: &str) -> bool {
    match WantedVersion::parse(text) {
        Some(WantedVersion::Series { package, start }) => {
            UpstreamRelease::new(package, start).is_some()
        }
        _ => false,
    }
}

/// A run has something newer than the last release on which a defect was seen. Upstream may have fixed the defect
/// since, and then brought it back.
pub(super) struct NewerRelease {
    last_seen: String,
    /// The run's version of that package; `None` for the build of a checkout.
    own: Option<String>,
}

impl NewerRelease {
    /// The order of `last_seen` decides which package is named, and which release counts if it has several of one. A
    /// checkout is newer than any release.
    pub fn find(last_seen: &[&str], versions: &[InstalledVersion]) -> Option<Self> {
        let is_checkout = versions.iter().any(InstalledVersion::is_checkout);
        let mut packages = BTreeSet::new();
        last_seen.iter().find_map(|&text| {
            let last = UpstreamRelease::parse(text).filter(|last| packages.insert(last.package))?;
            let (version, own) = versions
                .iter()
                .filter_map(|version| Some((version, version.release()?)))
                .find(|(_, own)| own.package == last.package)?;
            let own = if is_checkout {
                None
            } else if own.numbers > last.numbers {
                Some(version.to_string())
            } else {
                return None;
            };
            Some(Self {
                last_seen: text.to_owned(),
                own,
            })
        })
    }
}

impl fmt::Display for NewerRelease {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let own = self.own.as_deref().unwrap_or("the build of a checkout");
        write!(f, "last seen on {}, but this is {own}", self.last_seen)
    }
}
