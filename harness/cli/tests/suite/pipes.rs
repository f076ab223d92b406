//! No command waits for a pipe that lies in the place of a stored file.

use std::{fs, path::PathBuf, process::Command};

use crate::{
    released::frozen,
    support::{Folder, expect_code, harness, stderr},
};

const KILLED_AFTER: &str = "60";

/// Runs each command with a pipe in the place of each file, and returns the pairs that were refused for it.
fn refusals(folder: &Folder, files: &[PathBuf], commands: &[&str]) -> Vec<String> {
    let mut refused = Vec::new();
    for file in files {
        let name = file.file_name().unwrap().to_str().unwrap();
        let original = fs::read(file).ok();
        for line in commands {
            let _ = fs::remove_file(file);
            expect_code(&Command::new("mkfifo").arg(file).output().unwrap(), 0);
            let mut command = Command::new("timeout");
            command.args(["--signal=KILL", KILLED_AFTER]);
            command.arg(harness().get_program()).args(line.split(' '));
            command
                .current_dir(folder.path())
                .env_remove("HARNESS_RESULTS");
            let output = command.output().unwrap();
            let has_ended = output.status.code().is_some_and(|code| code != 137);
            assert!(has_ended, "{line} waits for {name}");
            if stderr(&output).contains("it is a pipe") {
                expect_code(&output, 254);
                refused.push(format!("{line}: {name}"));
            }
        }
        let _ = fs::remove_file(file);
        if let Some(bytes) = original {
            fs::write(file, bytes).unwrap();
        }
    }
    refused
}

#[test]
fn a_pipe_in_the_folder_of_a_search_or_beside_it_is_refused_or_passed_over() {
    let folder = Folder::new();
    let archive = fs::File::open(frozen::folder().join("0d743728/explorations.tar.gz")).unwrap();
    let mut archive = tar::Archive::new(flate2::read::GzDecoder::new(archive));
    archive.unpack(folder.path()).unwrap();
    let results = folder.path().join("results");
    fs::rename(folder.path().join("shard"), &results).unwrap();
    let search = results.join("campaigns/latest");

    let needed = ["plan.json", "search.json"].map(|name| search.join(name));
    let refused = refusals(
        &folder,
        &needed,
        &["campaign report", "explore --resume latest"],
    );
    assert_eq!(refused.len(), 4, "{refused:?}");

    let mut others = harness_run::files::paths_in(&search);
    others.retain(|path| path.is_file());
    let beside = ["index.html", ".index-cache.json", "campaigns/history.json"];
    others.extend(beside.map(|name| results.join(name)));
    refusals(&folder, &others, &["campaign report", "list"]);
}
