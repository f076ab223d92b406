//! Compares the versions of a run with those that an entry names.
//!
//! A version is a text: a suite such as `trixie`, or a package and its version such as `lxd 1:5.0.2-5`.

use std::fmt;

use harness_lab::image::Suite;
use harness_report::campaign::CampaignRun;
use harness_run::load::LoadedRun;

const AND_LATER: &str = " and later";
/// Starts a key in a record's `logged`. A pattern cannot start with `*`.
const VERSION_KEY: &str = "*version ";
/// Starts the version that a run of a checkout records: its commit.
const CHECKOUT: &str = "source ";

pub(super) const VERSION_REMEDY: &str = "write a suite such as trixie, or a package and its version such as lxd 5.0 or lxd 5.0 and later, or a list of those";
pub(super) const RELEASE_REMEDY: &str =
    "write a package and its version such as lxd 5.0.2, or a list of those";

/// An upstream release: `lxd` and 5, 0, 2 for `lxd 1:5.0.2-5`.
struct Release<'a> {
    package: &'a str,
    /// Without zeros at the end, so that 5.0 and 5.0.0 are equal.
    numbers: Vec<u64>,
}

impl<'a> Release<'a> {
    fn parse(text: &'a str) -> Option<Self> {
        let (package, version) = text.split_once([' ', '@'])?;
        let version = version.rsplit(':').next()?.trim_start_matches('v');
        let dotted = version
            .split(|letter: char| letter != '.' && !letter.is_ascii_digit())
            .next()
            .filter(|dotted| !dotted.is_empty())?;
        let parts = dotted.split_terminator('.');
        let mut numbers: Vec<u64> = parts.map(|part| part.parse().ok()).collect::<Option<_>>()?;
        while numbers.pop_if(|last| *last == 0).is_some() {}
        Some(Self { package, numbers })
    }
}

/// A run has something newer than the last release on which a defect was seen. Upstream may have fixed the defect
/// since, and then brought it back.
pub(super) struct NewerRelease {
    last_seen: String,
    /// `None` for a checkout.
    own: Option<String>,
}

impl NewerRelease {
    /// Of several items of `last_seen` with one package, the first counts.
    pub fn find(last_seen: &[&str], versions: &[String]) -> Option<Self> {
        let is_checkout = versions.iter().any(|own| own.starts_with(CHECKOUT));
        let compare = |version: &String| {
            let own = Release::parse(version)?;
            let (text, last) = last_seen
                .iter()
                .filter_map(|text| Some((text, Release::parse(text)?)))
                .find(|(_, last)| last.package == own.package)?;
            (is_checkout || own.numbers > last.numbers).then(|| Self {
                last_seen: (*text).to_owned(),
                own: (!is_checkout).then(|| version.clone()),
            })
        };
        versions.iter().find_map(compare)
    }
}

impl fmt::Display for NewerRelease {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let own = self.own.as_deref().unwrap_or("the build of a checkout");
        write!(f, "last seen on {}, but this is {own}", self.last_seen)
    }
}

/// The suite, and each package with its version.
pub(super) fn versions(stored: &LoadedRun) -> impl Iterator<Item = String> {
    let packages = stored.meta.system_versions.iter();
    let packages = packages.map(|(name, version)| format!("{name} {version}"));
    let suite = Some(stored.meta.suite.clone()).filter(|suite| !suite.is_empty());
    suite.into_iter().chain(packages)
}

/// The suite and each package with its version, separated by commas.
pub fn versions_of(stored: &LoadedRun) -> String {
    Vec::from_iter(versions(stored)).join(", ")
}

pub(super) fn record(stored: &LoadedRun, run: &mut CampaignRun) {
    let keys = versions(stored).map(|version| format!("{VERSION_KEY}{version}"));
    run.logged.extend(keys);
}

/// The versions in a run's record.
pub(super) fn recorded(run: &CampaignRun) -> Vec<String> {
    let keys = run.logged.iter();
    let mut all = Vec::from_iter(keys.filter_map(|key| key.strip_prefix(VERSION_KEY)));
    if all.is_empty() {
        // The run's folder was gone before an entry named it.
        all.extend(run.versions.split(", "));
    }
    all.into_iter().map(str::to_owned).collect()
}

/// Whether the run has that suite, or that package in a version that starts with these whole parts.
pub(super) fn has_version(run: &CampaignRun, wanted: &str) -> bool {
    let wanted = wanted.replacen('@', " ", 1);
    let is_wanted = |own: &String| match wanted.strip_suffix(AND_LATER) {
        Some(first) => {
            Release::parse(first)
                .zip(Release::parse(own))
                .is_some_and(|(first, own)| {
                    first.package == own.package && first.numbers <= own.numbers
                })
        }
        None => own
            .strip_prefix(&wanted)
            .is_some_and(|rest| !rest.starts_with(char::is_alphanumeric)),
    };
    recorded(run).iter().any(is_wanted)
}

/// Whether an entry's `version` may have this text.
pub(super) fn is_version(text: &str) -> bool {
    match text.split_once([' ', '@']) {
        _ if text.ends_with(AND_LATER) => Release::parse(text).is_some(),
        Some((package, version)) => {
            !package.is_empty() && !version.is_empty() && !version.contains([' ', ','])
        }
        None => Suite::ALL.iter().any(|suite| suite.name() == text),
    }
}

/// Whether `last-seen` may have this text.
pub(super) fn is_release(text: &str) -> bool {
    is_version(text) && !text.ends_with(AND_LATER) && Release::parse(text).is_some()
}
