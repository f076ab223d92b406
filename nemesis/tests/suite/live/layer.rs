//! Runs the scripts of `io-error` and `lose-writes` in a real shell, on a real FUSE layer over a temporary
//! folder. Needs root and a kernel with FUSE, and fails without them.

use std::{
    fs,
    os::unix::fs::PermissionsExt as _,
    path::PathBuf,
    process::{Command, Output},
};

use harness_lab::agent_image;
use harness_nemesis::{
    fault::{
        Fault,
        script::{
            Lack, NOTES, ScriptEnv, ScriptObservation, Scripts, parse_lack, parse_observation,
        },
    },
    faults,
};

struct LayerSandbox {
    folder: tempfile::TempDir,
}

impl LayerSandbox {
    /// A data folder without a layer.
    fn bare() -> Self {
        let folder = tempfile::tempdir().expect("a temporary folder");
        fs::create_dir(folder.path().join("data")).expect("a folder");
        Self { folder }
    }

    fn new() -> Self {
        let sandbox = Self::bare();
        let agent = sandbox.agent();
        fs::create_dir(agent.parent().expect("a folder")).expect("a folder");
        fs::write(&agent, agent_image()).expect("the agent is written");
        fs::set_permissions(&agent, fs::Permissions::from_mode(0o755)).expect("it can be run");
        let made = sandbox.shell("\"$0.layer/agent\" layer-mount \"$0\"");
        assert!(made.status.success(), "{made:?}");
        sandbox
    }

    fn data(&self) -> PathBuf {
        self.folder.path().join("data")
    }

    fn agent(&self) -> PathBuf {
        self.folder.path().join("data.layer/agent")
    }

    fn script_env(&self) -> ScriptEnv {
        ScriptEnv {
            data_folder: Some(self.data()),
            ..ScriptEnv::default()
        }
    }

    fn scripts(&self, fault: &Fault, options: &[&str]) -> Scripts {
        let parsed = fault.parse_options(options).expect("options");
        fault
            .scripted()
            .expect("scripts")
            .scripts(&parsed, 1, &self.script_env())
    }

    /// A script with the folder as `$0`.
    fn shell(&self, script: &str) -> Output {
        let mut command = Command::new("/bin/sh");
        command.args(["-c", script]).arg(self.data());
        command.output().expect("a shell")
    }

    /// Runs a script that must succeed, and returns its stdout.
    #[track_caller]
    fn run(&self, script: &str) -> String {
        let notes = self.folder.path().join("notes");
        let script = script.replace(NOTES, &notes.display().to_string());
        let output = self.shell(&script);
        assert!(output.status.success(), "{output:?}");
        String::from_utf8_lossy(&output.stdout).into_owned()
    }

    fn lack(&self, fault: &Fault) -> Option<Lack> {
        parse_lack(
            &self.run(
                &fault
                    .scripted()
                    .expect("scripts")
                    .check_script(&self.script_env()),
            ),
        )
    }

    fn has_notes(&self) -> bool {
        self.folder.path().join("notes/1").exists()
    }
}

impl Drop for LayerSandbox {
    fn drop(&mut self) {
        // A failed test may have left dead mounts.
        for _ in 0..4 {
            let _ = self.shell("umount -l \"$0\"");
        }
    }
}

#[test]
fn a_missing_layer_is_reported_with_a_remedy() {
    let sandbox = LayerSandbox::bare();
    for fault in [&faults::io_error::FAULT, &faults::lose_writes::FAULT] {
        let lack = sandbox.lack(fault).expect("there is no layer");
        assert_eq!(lack.reason, "there is no layer over the data folder");
        assert!(
            lack.remedy
                .is_some_and(|remedy| remedy.contains("--data-layer"))
        );
    }
    assert_eq!(LayerSandbox::new().lack(&faults::io_error::FAULT), None);
}

#[test]
fn each_kind_of_work_fails_as_asked_and_passes_again() {
    let sandbox = LayerSandbox::new();
    let file = sandbox.data().join("file");
    fs::write(&file, b"text").expect("it is written");
    for (options, expected) in [
        (
            &[][..],
            "EIO (Input/output error): a read, a write, a sync;",
        ),
        (&["ops=read"], "EIO (Input/output error): a read;"),
        (
            &["ops=write+sync", "errno=EROFS"],
            "EROFS (Read-only file system): a write, a sync;",
        ),
        (
            &["ops=sync", "share=30%"],
            "EIO (Input/output error): a sync;",
        ),
        (
            &["errno=ENOSPC", "ops=write"],
            "ENOSPC (No space left on device): a write;",
        ),
    ] {
        let scripts = sandbox.scripts(&faults::io_error::FAULT, options);
        sandbox.run(&scripts.inject);
        match parse_observation(&sandbox.run(&scripts.observe)) {
            ScriptObservation::Observed(text) => {
                assert!(text.contains(expected), "{options:?}: {text}")
            }
            ScriptObservation::NotObserved(why) => panic!("{options:?}: {why}"),
        }
        let failed = fs::read(&file).is_err();
        let reads = options.is_empty() || options.contains(&"ops=read");
        assert_eq!(failed, reads, "{options:?}");
        let said = sandbox.run(&scripts.heal);
        assert!(said.contains("everything passes"), "{said}");
        // The kernel tries to read again.
        assert_eq!(!said.contains(" 0 reads"), reads, "{said}");
        assert_eq!(sandbox.run(&scripts.heal), "nothing was done here\n");
        fs::write(&file, b"text").expect("it is written");
        assert_eq!(fs::read_dir(sandbox.data()).expect("a folder").count(), 1);
        assert!(!sandbox.has_notes());
    }
}

#[test]
fn lost_writes_are_reported_per_file() {
    let sandbox = LayerSandbox::new();
    let scripts = sandbox.scripts(&faults::lose_writes::FAULT, &[]);
    let text = sandbox.run(&scripts.inject);
    assert_eq!(text, "nothing was un-synced: no byte is lost\n");
    assert_eq!(
        parse_observation(&sandbox.run(&scripts.observe)),
        ScriptObservation::Observed("nothing was un-synced: no byte is lost".to_owned())
    );
    sandbox.run(&scripts.heal);

    fs::write(sandbox.data().join("kept"), b"0123456789").expect("it is written");
    sandbox.run("sync \"$0/kept\"");
    sandbox.run("printf xyz | dd of=\"$0/kept\" conv=notrunc bs=1 seek=8 2>/dev/null");
    fs::write(sandbox.data().join("new"), b"never synced").expect("it is written");
    let text = sandbox.run(&scripts.inject);
    assert_eq!(
        text,
        "15 bytes of 2 files that were not synced are lost\n\
         kept: 2 bytes are as they were, 1 bytes cut off, 10 bytes long\n\
         new: 12 bytes cut off, 0 bytes long\n\
         POSIX allows this loss; whether ext4 has it, only power-cut shows\n"
    );
    assert_eq!(
        fs::read(sandbox.data().join("kept")).expect("it is there"),
        b"0123456789"
    );
    let text = sandbox.run(&scripts.heal);
    assert!(text.contains("stays lost"), "{text}");
    assert!(!sandbox.has_notes());

    // The injection is refused while a file is open for writing.
    let open = fs::File::create(sandbox.data().join("open")).expect("it is made");
    let script = scripts.inject.replace(
        NOTES,
        &sandbox.folder.path().join("notes").display().to_string(),
    );
    let refused = sandbox.shell(&script);
    let text = String::from_utf8_lossy(&refused.stderr).into_owned();
    assert!(
        !refused.status.success() && text.contains("open is still open"),
        "{text}"
    );
    drop(open);
    sandbox.run(&scripts.heal);
}

#[test]
fn a_layer_that_ended_is_replaced_by_the_heal() {
    let sandbox = LayerSandbox::new();
    fs::write(sandbox.data().join("file"), b"text").expect("it is written");
    let scripts = sandbox.scripts(&faults::io_error::FAULT, &["ops=write"]);
    sandbox.run(&scripts.inject);
    let all = fs::read_dir("/proc").expect("processes");
    let layer = all.filter_map(|entry| entry.ok()?.file_name().to_str()?.parse::<u32>().ok());
    let folder = sandbox.data().display().to_string();
    let layer = layer.filter(|pid| {
        let words = fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
        let words: Vec<&[u8]> = words.split(|byte| *byte == 0).collect();
        words.get(1..3) == Some(&[&b"layer-serve"[..], folder.as_bytes()])
    });
    let layer: Vec<u32> = layer.collect();
    assert_eq!(layer.len(), 1);
    sandbox.run(&format!(
        "kill -9 {}; while [ -e /proc/{}/exe ]; do sleep 0.05; done",
        layer[0], layer[0]
    ));
    let lack = sandbox
        .lack(&faults::io_error::FAULT)
        .expect("it does not answer");
    assert!(lack.reason.contains("does not answer"), "{lack:?}");
    let text = sandbox.run(&scripts.heal);
    assert!(
        text.contains("the layer had ended") && text.contains("everything passes"),
        "{text}"
    );
    assert_eq!(
        fs::read(sandbox.data().join("file")).expect("it is there"),
        b"text"
    );
    assert_eq!(sandbox.lack(&faults::io_error::FAULT), None);
    // The system and its layer were removed meanwhile.
    sandbox.run(&scripts.inject);
    sandbox.run("umount \"$0\" && rm -r \"$0.layer\"");
    let text = sandbox.run(&scripts.heal);
    assert!(text.contains("the layer is gone"), "{text}");
}
