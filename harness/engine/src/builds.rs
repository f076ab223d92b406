//! The user's own builds that a run installs, and their form as the value of the option `with-file`.
//!
//! Flags, YAML files, stored plans and repeat commands have the builds as one text, in which commas separate the
//! paths. A comma within a path is written `\,`. Only [`BuildPaths`] parses and prints that text.

use std::{
    fmt,
    path::{Path, PathBuf},
};

use harness_config::options::Values;
use harness_core::campaign::comparison::Base;
use harness_lab::image::source::is_build;

const SEPARATOR: char = ',';
const ESCAPE: char = '\\';

/// Debian packages and folders, in the order in which they are installed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BuildPaths(Vec<PathBuf>);

impl BuildPaths {
    /// The option of a run that names them.
    pub const OPTION: &str = "with-file";
    /// The option that names the builds on which the cluster forms, if it is to be upgraded to the others.
    pub(crate) const UPGRADE_FROM: &str = "upgrade-from";
    /// As the value of that option: the build of the commit that `--base` names.
    pub(crate) const BASE: &str = "base";
    /// The name of the release to which such a cluster is upgraded.
    pub(crate) const TESTED_RELEASE: &str = "tested-build";

    /// Parses a value of the option. Blanks around a path are no part of it.
    pub fn parse(text: &str) -> Self {
        let mut paths = Vec::new();
        let mut path = String::new();
        for character in text.chars() {
            if character != SEPARATOR {
                path.push(character);
            } else if path.ends_with(ESCAPE) {
                path.pop();
                path.push(SEPARATOR);
            } else {
                paths.push(PathBuf::from(path.trim()));
                path.clear();
            }
        }
        if !path.is_empty() {
            paths.push(PathBuf::from(path.trim()));
        }
        Self(paths)
    }

    /// Parses the values of a flag that was given several times.
    pub fn parse_all(texts: &[impl AsRef<str>]) -> Self {
        texts
            .iter()
            .flat_map(|text| Self::parse(text.as_ref()))
            .collect()
    }

    /// The builds of a run on the base of a comparison.
    pub fn of_base(base: &Base) -> Self {
        Self::parse(&base.with_file)
    }

    /// The builds that the options name, apart from the one that their checkout will give. A checkout replaces the
    /// build of an earlier checkout, which the scenario of a finding names.
    pub(crate) fn beside_checkout(values: &Values) -> Self {
        let all = Self::parse(values.text(Self::OPTION).unwrap_or_default());
        match values.get("source") {
            Some(_) => all.without_checkouts(),
            None => all,
        }
    }

    /// Whether the run upgrades from the base of a comparison. A new comparison replaces the base of an earlier one,
    /// which the scenario of a finding names.
    pub(crate) fn upgrades_from_base(values: &Values) -> bool {
        values.text(Self::UPGRADE_FROM).is_some_and(|text| {
            text == Self::BASE || Self::parse(text).of_checkouts().next().is_some()
        })
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The paths that are builds of checkouts, and so exist only in the cache of the machine that made them.
    pub(crate) fn of_checkouts(&self) -> impl Iterator<Item = &Path> {
        let paths = self.0.iter().map(PathBuf::as_path);
        paths.filter(|path| is_build(path))
    }

    pub(crate) fn without_checkouts(self) -> Self {
        self.into_iter().filter(|path| !is_build(path)).collect()
    }

    pub(crate) fn map(&self, replace: impl Fn(&Path) -> PathBuf) -> Self {
        self.0.iter().map(|path| replace(path)).collect()
    }
}

/// The value of the option, from which [`BuildPaths::parse`] gets the same files again.
impl fmt::Display for BuildPaths {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, path) in self.0.iter().enumerate() {
            if index > 0 {
                write!(f, "{SEPARATOR}")?;
            }
            f.write_str(&escaped(path))?;
        }
        Ok(())
    }
}

fn escaped(path: &Path) -> String {
    let path = path.to_string_lossy();
    let mut text = path.replace(SEPARATOR, &format!("{ESCAPE}{SEPARATOR}"));
    // Parsing would drop a blank at either end, and a backslash at the end would escape the next separator.
    if text.starts_with(char::is_whitespace) {
        text.insert_str(0, "./");
    }
    if text.ends_with(char::is_whitespace) || text.ends_with(ESCAPE) {
        text.push('/');
    }
    text
}

impl FromIterator<PathBuf> for BuildPaths {
    fn from_iter<Paths: IntoIterator<Item = PathBuf>>(paths: Paths) -> Self {
        Self(paths.into_iter().collect())
    }
}

impl IntoIterator for BuildPaths {
    type Item = PathBuf;
    type IntoIter = std::vec::IntoIter<PathBuf>;

    fn into_iter(self) -> Self::IntoIter {
        self.0.into_iter()
    }
}

impl From<BuildPaths> for Vec<PathBuf> {
    fn from(builds: BuildPaths) -> Self {
        builds.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn builds(paths: &[&str]) -> BuildPaths {
        paths.iter().map(PathBuf::from).collect()
    }

    #[test]
    fn commas_separate_paths_unless_they_are_escaped() {
        for (text, paths) in [
            ("", &[][..]),
            ("a.deb", &["a.deb"]),
            ("/my build,b.deb", &["/my build", "b.deb"]),
            ("a, b,", &["a", "b"]),
            (r"a\, b,c\d", &["a, b", r"c\d"]),
        ] {
            assert_eq!(BuildPaths::parse(text), builds(paths), "{text}");
        }
    }

    #[test]
    fn any_folder_survives_printing_and_parsing() {
        for name in ["a,b", "a, b", ",", "a,", r"a\,b", r"a\", "a ", " a", "a b"] {
            let printed = builds(&[name, name]).to_string();
            let in_top = |path: &Path| Path::new("/top").join(path);
            assert_eq!(
                BuildPaths::parse(&printed).map(in_top),
                builds(&[name, name]).map(in_top),
                "{printed}"
            );
        }
    }
}
