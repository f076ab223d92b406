//! microcluster's flags, and the releases that images can be built with.

use std::{
    ops::RangeInclusive,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use harness_config::options::{OptionError, OptionSpec, Type, Values};
use harness_core::{length, membership::FailBy};
use harness_lab::image::{GoProgram, Software, Suite};
use serde::Deserialize;
use serde_json::json;

use super::{
    Microcluster, facts,
    options::{DaemonOptions, HookAction, MicroclusterOptions, PROGRAM},
    upgrades,
};
use crate::{
    systems::{
        Configured, SystemDescriptor,
        storage::{self, Storage},
    },
    workload,
};

/// `microd` on one release of the library, in the suite whose dqlite that release compiles against.
/// `--data-size` needs e2fsprogs.
macro_rules! release {
    ($version:literal, $adapter:literal, $suite:expr) => {
        Software {
            name: concat!("microcluster@", $version),
            packages: &[(
                $suite,
                &["e2fsprogs", "libc6-dev", "libdqlite-dev", "libsqlite3-dev"],
            )],
            for_own_build: &[],
            program: Some(GoProgram {
                name: PROGRAM,
                toolchain: "go1.26.4",
                tags: "libsqlite3",
                files: &[
                    ("main.go", include_str!("daemon/main.go")),
                    ("hooks.go", include_str!("daemon/hooks.go")),
                    (
                        "endpoints.go",
                        include_str!("daemon/endpoints/endpoints.go"),
                    ),
                    ("ask.go", include_str!("daemon/ask/ask.go")),
                    ("upgrades.go", include_str!("daemon/upgrades/upgrades.go")),
                    ($adapter, include_str!(concat!("daemon/", $adapter))),
                    (
                        "go.mod",
                        include_str!(concat!("daemon/", $version, "/go.mod")),
                    ),
                    (
                        "go.sum",
                        include_str!(concat!("daemon/", $version, "/go.sum")),
                    ),
                ],
            }),
        }
    };
}

pub static DESCRIPTOR: SystemDescriptor = SystemDescriptor {
    name: "microcluster",
    description: "a daemon that embeds the microcluster library",
    simulated: false,
    options: OPTIONS,
    software: &[
        release!("v2.2.4", "v2.go", Suite::Trixie),
        release!("v2.2.1", "v2.go", Suite::Trixie),
        release!("v3.1.0", "v3.go", Suite::Forky),
    ],
    workloads: workload::BUILT_IN,
    join_failures: &[
        FailBy::PortTaken,
        FailBy::PreInitHook,
        FailBy::PreJoinHook,
        FailBy::PostJoinHook,
        FailBy::SchemaError,
        FailBy::UnreachableMember,
        FailBy::NameClash,
        FailBy::RefusedAddress,
    ],
    sample_interval_per_node: Duration::from_millis(300),
    configure,
    restore: |config| {
        MicroclusterOptions::deserialize(&config["microcluster"])
            .ok()
            .map(configured)
    },
    known_behaviour: facts::known_behaviour,
    explain: |_, _| None,
    log_errors: &[],
    checkers: |_| Vec::new(),
    short_timers: &[("heartbeat", "1s"), (FAST_KEYS, "true")],
    settings: &[
        &[("hooks", "pre-join=2s,pre-remove=2s")],
        &[("heartbeat", "10s")],
        &[(DOMAIN, "cluster.test"), (CLUSTER_CA, "true")],
    ],
    // The commands of the library's own example.
    by_hand: &[
        ["join", "a member", "microctl tokens add {node}"],
        [
            "join",
            "{node}",
            "microctl init {node} {address}:7443 --token TOKEN",
        ],
        ["remove", "a member", "microctl cluster remove {node}"],
        [
            "force-remove",
            "a member",
            "microctl cluster remove --force {node}",
        ],
        ["stop", "{node}", "microctl shutdown"],
        ["kill", "{node}", "pkill -KILL -x microd"],
        ["pause", "{node}", "pkill -STOP -x microd"],
    ],
};

const FILE: &str = "microcluster-options";
const DOMAIN: &str = "member-domain";
const CLUSTER_CA: &str = "cluster-ca";
const FAST_KEYS: &str = "fast-keys";
const HEARTBEAT_MS: RangeInclusive<u64> = 500..=60_000;

const OPTIONS: &[OptionSpec] = &[
    OptionSpec::new(
        "heartbeat",
        Type::Text("TIME"),
        "microcluster's heartbeat interval, 500ms to 60s; products usually have 10s",
    )
    .default("2s"),
    OptionSpec::new(
        "settle",
        Type::Text("TIME"),
        "How long microcluster's sources may differ after a change or a fault [default: four heartbeats and 6s]",
    ),
    OptionSpec::new(
        "hooks",
        Type::List,
        "Hooks that fail or wait on every node once the cluster is formed, such as pre-join=2s,post-remove=fail: \
         pre-init, pre-join, post-join, on-new-member, pre-remove, post-remove",
    ),
    OptionSpec::new(
        DOMAIN,
        Type::Text("DOMAIN"),
        "microcluster: the members are named as hosts of this domain, such as n1.cluster.test",
    ),
    OptionSpec::new(
        CLUSTER_CA,
        Type::Switch,
        "microcluster: the formed cluster gets a certificate from a CA, in place of its self-signed one",
    ),
    OptionSpec::new(
        FAST_KEYS,
        Type::Switch,
        "microcluster: fresh nodes get P-256 certificates, whose handshakes cost far less than those of the library's P-384",
    ),
    OptionSpec::new(
        FILE,
        Type::File,
        "A product's own daemon, from a YAML file (its fields: manual/products/microcluster.md) [default: the built-in microd]",
    ),
    storage::SIZE_OPTION,
    storage::LAYER_OPTION,
];

fn configure(values: &mut Values) -> Result<Configured, OptionError> {
    let heartbeat = values.time("heartbeat")?.unwrap_or_default();
    let heartbeat_ms = length::ms(heartbeat);
    if !HEARTBEAT_MS.contains(&heartbeat_ms) {
        let message = format!("{heartbeat:?} is out of range; choose 500ms to 60s");
        return Err(OptionError::new("heartbeat", message));
    }
    let hooks = values
        .text("hooks")
        .into_iter()
        .flat_map(|list| list.split(','));
    let hooks: Result<_, _> = hooks.map(HookAction::parse).collect();
    let options = MicroclusterOptions {
        release: DESCRIPTOR
            .software_for(values)
            .map(|release| release.name.to_owned()),
        heartbeat_ms,
        settle: values.time("settle")?,
        hooks: hooks.map_err(|message| OptionError::new("hooks", message))?,
        domain: values.parse(DOMAIN)?,
        has_ca: values.switch(CLUSTER_CA),
        has_fast_keys: values.switch(FAST_KEYS),
        storage: Storage::from_values(values)?,
        daemon: daemon_options(values)?,
        serves_v3: Arc::default(),
    };
    if options.storage.is_mounted()
        && options.daemon.state_folder != DaemonOptions::default().state_folder
    {
        let message = "data-size and data-layer work only on the default state folder; leave out state_folder";
        return Err(OptionError::new(FILE, message));
    }
    Ok(configured(options))
}

fn daemon_options(values: &mut Values) -> Result<DaemonOptions, OptionError> {
    let Some(file) = values.document(FILE)? else {
        return Ok(DaemonOptions::default());
    };
    let in_file = |error| OptionError::new(FILE, error);
    let daemon: DaemonOptions = file.parse().map_err(in_file)?;
    daemon
        .check()
        .map_err(|(field, message)| in_file(file.error(&[field.into()], message)))?;
    Ok(daemon)
}

fn configured(options: MicroclusterOptions) -> Configured {
    upgrades::own_procedures().for_each(|procedure| procedure.register());
    // A build of the user's may be of the other version. Its first answer then corrects this.
    let is_v3 = options
        .release
        .as_ref()
        .is_some_and(|it| !it.contains("@v2"));
    options.serves_v3.store(is_v3, Ordering::Relaxed);
    Configured {
        software: options
            .release
            .as_deref()
            .and_then(|name| DESCRIPTOR.version(name)),
        stored: json!({ "microcluster": options }),
        make: Arc::new(move |nodes, _| Arc::new(Microcluster::on(nodes, options.clone()))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn configure_with(option: &'static str, value: &str) -> Result<Configured, OptionError> {
        let mut values = Values::default();
        values.set(option, value);
        values.set_defaults(OPTIONS);
        configure(&mut values)
    }

    #[test]
    fn each_release_pins_its_version_and_survives_storing() {
        for version in ["v2.2.1", "v2.2.4", "v3.1.0"] {
            let stored = configure_with("system", &format!("microcluster@{version}"))
                .unwrap()
                .stored;
            let software = (DESCRIPTOR.restore)(&stored).unwrap().software.unwrap();
            let pin = format!("canonical/microcluster/{} {version}", &version[..2]);
            let files = software.program.as_ref().unwrap().files.iter();
            let pinning: Vec<_> = files
                .filter(|(_, text)| text.contains(&pin))
                .map(|(name, _)| *name)
                .collect();
            assert_eq!(pinning, ["go.mod", "go.sum"], "{version}");
        }
    }

    #[test]
    fn hooks_become_the_files_that_the_daemon_reads() {
        let stored = configure_with("hooks", "pre-join=1.5s, post-remove=fail")
            .unwrap()
            .stored;
        let options = MicroclusterOptions::deserialize(&stored["microcluster"]).unwrap();
        let files: Vec<_> = options.hook_files().collect();
        assert!(files[0].0.ends_with("hooks/pre-join.wait") && files[0].1 == "1500ms");
        assert!(files[1].0.ends_with("hooks/post-remove.fail"));
    }

    #[test]
    fn bad_options_are_refused_with_a_remedy() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, "port: 6443\nstate_folder: /var\n").unwrap();
        for (option, value, expected) in [
            ("heartbeat", "10ms", "choose 500ms to 60s"),
            ("hooks", "prejoin=fail", "there are pre-init, pre-join"),
            ("hooks", "pre-join", "pre-join=fail"),
            ("hooks", "pre-join=crash", "pre-join=fail"),
            (DOMAIN, "my domain", "such as cluster.test"),
            (DOMAIN, ".test", "such as cluster.test"),
            (FILE, file.path().to_str().unwrap(), ":2:"),
        ] {
            let message = configure_with(option, value).err().unwrap().to_string();
            assert!(
                message.starts_with(option) && message.contains(expected),
                "{message}"
            );
        }
    }
}
