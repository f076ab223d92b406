//! The commands that repeat a stored run, wherever its folder is now.

use std::path::Path;

use harness_core::meta::Meta;

use super::path_word;
use crate::{lab::is_built_in_file, paths::for_any_folder};

/// The repeat arguments, with the paths of copied files moved to `folder`. Such a path is recognized by its
/// directory, which ends with the run's id.
pub fn relocated(meta: &Meta, folder: &Path) -> Vec<String> {
    relocated_as(meta, &for_any_folder(folder))
}

/// As [`relocated`], but a relative `folder` stays relative.
pub fn relocated_as(meta: &Meta, folder: &Path) -> Vec<String> {
    let relocate = |argument: &String| {
        let (mark, path) = match argument.strip_prefix('@') {
            Some(path) => ("@", path),
            None => ("", argument.as_str()),
        };
        let copy = path
            .rsplit_once('/')
            .filter(|(old, _)| !meta.id.is_empty() && old.ends_with(&meta.id));
        match copy {
            Some((_, name)) => format!("{mark}{}", folder.join(name).display()),
            None => argument.clone(),
        }
    };
    meta.repeat.iter().map(relocate).collect()
}

/// The command that tries the scenario of a run whose lab is in the file `lab`. A built-in lab is part of the scenario.
pub fn scenario_command(scenario: &Path, lab: Option<&Path>) -> String {
    let command = format!("harness scenario run {}", path_word(scenario));
    match lab {
        Some(file) if !is_built_in_file(file) => format!("{command} --lab {}", path_word(file)),
        _ => command,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_of_copies_follow_a_moved_folder() {
        let meta = Meta {
            id: "20261218T020739Z-0263".to_owned(),
            repeat: [
                "run",
                "--nemesis",
                "@results/runs/sim/20261218T020739Z-0263/lanes.yaml",
                "--lab",
                "/r/20261218T020739Z-0263/lab.yaml",
                "--lxd-options",
                "elsewhere/lxd-options.yaml",
            ]
            .map(ToOwned::to_owned)
            .into(),
            ..Meta::default()
        };
        assert_eq!(
            relocated(&meta, Path::new("/mail/run 1/"))[2..],
            [
                "@/mail/run 1/lanes.yaml",
                "--lab",
                "/mail/run 1/lab.yaml",
                "--lxd-options",
                "elsewhere/lxd-options.yaml",
            ]
        );
    }
}
