//! Tests what a simulated power cut does to names and torn writes, and file operations as crash points.
//! Needs root and FUSE.

#![expect(clippy::unwrap_used, reason = "a test's helpers may fail the test")]

#[expect(dead_code, reason = "layer_live uses the rest")]
mod layer;

use std::{
    collections::BTreeMap,
    fs,
    io::{BufRead, BufReader, Write},
    os::unix::{net::UnixStream, process::ExitStatusExt},
    path::Path,
    process::Command,
};

use layer::{Layer, put, sync};
use proptest::{
    prelude::*,
    test_runner::{Config, TestRunner},
};

fn write_synced(path: &Path, text: &str) {
    fs::write(path, text).unwrap();
    sync(path);
}

/// The files of a folder, each with its text.
fn listing(folder: &Path) -> BTreeMap<String, String> {
    let entries = fs::read_dir(folder).unwrap().map(Result::unwrap);
    entries
        .map(|entry| {
            let text = fs::read_to_string(entry.path()).unwrap();
            (entry.file_name().into_string().unwrap(), text)
        })
        .collect()
}

#[test]
fn names_are_lost_unless_their_folder_was_synced() {
    let layer = Layer::new();
    for folder in ["synced", "unsynced"] {
        let folder = layer.file(folder);
        fs::create_dir(&folder).unwrap();
        write_synced(&folder.join("replaced"), "old");
        write_synced(&folder.join("removed"), "kept");
        layer.control("keep");
    }
    for folder in ["synced", "unsynced"].map(|name| layer.file(name)) {
        write_synced(&folder.join("created"), "new");
        write_synced(&folder.join("temporary"), "new");
        fs::rename(folder.join("temporary"), folder.join("replaced")).unwrap();
        fs::remove_file(folder.join("removed")).unwrap();
    }
    sync(&layer.file("synced"));
    fs::create_dir(layer.file("folder")).unwrap();
    write_synced(&layer.file("folder/inside"), "new");

    let reply = layer.control("lose names");
    assert!(reply.contains("undone rename unsynced/replaced"), "{reply}");
    let files = |pairs: [(&str, &str); 2]| pairs.map(|(a, b)| (a.into(), b.into())).into();
    assert_eq!(
        listing(&layer.file("synced")),
        files([("created", "new"), ("replaced", "new")])
    );
    assert_eq!(
        listing(&layer.file("unsynced")),
        files([("removed", "kept"), ("replaced", "old")])
    );
    assert!(!layer.file("folder").exists());
}

#[derive(Clone, Debug)]
enum Step {
    /// With synced contents that no other step has.
    Create(u8),
    Rename(u8, u8),
    Remove(u8),
    SyncFolder,
}

#[test]
fn a_folder_goes_back_to_its_last_sync() {
    let step = prop_oneof![
        (0..4u8).prop_map(Step::Create),
        (0..4u8, 0..4u8).prop_map(|(from, to)| Step::Rename(from, to)),
        (0..4u8).prop_map(Step::Remove),
        Just(Step::SyncFolder),
    ];
    let layer = Layer::new();
    let file = |number: u8| layer.file(&number.to_string());
    let mut runner = TestRunner::new(Config::with_cases(60));
    let checked = runner.run(&prop::collection::vec(step, 1..16), |steps| {
        let mut durable = listing(&layer.folder());
        for (index, step) in steps.iter().enumerate() {
            match *step {
                Step::Create(name) if !file(name).exists() => {
                    write_synced(&file(name), &format!("{index} of {steps:?}"));
                }
                Step::Rename(from, to) if file(from).exists() => {
                    fs::rename(file(from), file(to)).unwrap();
                }
                Step::Remove(name) if file(name).exists() => fs::remove_file(file(name)).unwrap(),
                Step::SyncFolder => {
                    sync(&layer.folder());
                    durable = listing(&layer.folder());
                }
                _ => {}
            }
        }
        layer.control("lose names");
        prop_assert_eq!(listing(&layer.folder()), durable);
        Ok(())
    });
    checked.unwrap();
}

#[test]
fn the_last_write_is_torn_at_a_sector() {
    let layer = Layer::new();
    let file = layer.file("log");
    put(&file, 0, &[1; 4096]);
    sync(&file);
    put(&file, 1000, &[2; 2000]);

    let reply = layer.control("lose tear");
    let bytes = fs::read(&file).unwrap();
    let torn_at = 1000 + bytes[1000..].iter().position(|byte| *byte == 1).unwrap();
    assert!(
        (1001..3000).contains(&torn_at) && torn_at % 512 == 0,
        "{torn_at}"
    );
    assert_eq!(bytes[..1000], [1; 1000]);
    assert_eq!(bytes[torn_at..], vec![1; 4096 - torn_at]);
    assert!(reply.contains(&format!("torn log {torn_at}")), "{reply}");
}

#[test]
fn a_process_is_killed_just_after_the_chosen_operation() {
    let layer = Layer::new();
    let socket = format!("{}.layer/control", layer.folder().display());
    let mut control = UnixStream::connect(socket).unwrap();
    control.write_all(b"watch create:file-N 2 kill\n").unwrap();
    let mut lines = BufReader::new(control).lines().map(Result::unwrap);
    assert_eq!(lines.next().unwrap(), "ok");

    let mut writer = Command::new("sh");
    writer.args([
        "-c",
        "for name in other file-7 file-19 file-3; do echo text >$name; done",
    ]);
    let ended = writer.current_dir(layer.folder()).status().unwrap();
    assert_eq!(ended.signal(), Some(libc::SIGKILL));
    assert!(lines.next().unwrap().starts_with("hit create:file-N "));
    let left = [("file-19", ""), ("file-7", "text\n"), ("other", "text\n")];
    assert_eq!(
        listing(&layer.folder()),
        left.map(|(name, text)| (name.into(), text.into())).into()
    );
}
