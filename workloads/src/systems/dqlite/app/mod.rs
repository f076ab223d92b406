//! `dqlite@app`: the harness's own node on go-dqlite's `app` package, for settings that `dqlite-demo` lacks.
//!
//! Its source is in this folder. Each suite builds it with the go-dqlite release that the suite packages.

use std::{ops::RangeInclusive, time::Duration};

use harness_config::options::{OptionError, OptionSpec, Type, Values};
use harness_lab::image::{GoProgram, Software, Suite};
use serde::{Deserialize, Serialize};

use super::{ROLES_PERIOD, VOTER_TARGET};

const NAME: &str = "dqlite@app";
pub(super) const PROGRAM: &str = "dqlite-app";
pub(super) const INSTALL_REMEDY: &str =
    "copy /usr/local/bin/dqlite-app from an image (harness lab image build --with dqlite@app)";

macro_rules! sources {
    // The gateway has a folder of its own, where `go vet` needs no go-dqlite.
    ($($name:literal),*) => { &[("gateway.go", include_str!("gateway/gateway.go")), $(($name, include_str!($name))),*] };
}

/// `--data-size` needs e2fsprogs.
const PACKAGES: &[&str] = &["e2fsprogs", "libc6-dev", "libdqlite-dev", "libsqlite3-dev"];

pub(super) const SOFTWARE: Software = Software {
    name: NAME,
    packages: &[
        (
            Suite::Bookworm,
            &[
                "e2fsprogs",
                "libc6-dev",
                "libdqlite-dev",
                "libraft-dev",
                "libsqlite3-dev",
            ],
        ),
        (Suite::Trixie, PACKAGES),
        (Suite::Forky, PACKAGES),
    ],
    for_own_build: &[],
    program: Some(GoProgram {
        name: PROGRAM,
        toolchain: "go1.26.4",
        tags: "libsqlite3",
        files: sources!(
            "main.go",
            "bookworm/node.go",
            "bookworm/go.mod",
            "bookworm/go.sum",
            "trixie/node.go",
            "trixie/go.mod",
            "trixie/go.sum",
            "forky/node.go",
            "forky/go.mod",
            "forky/go.sum",
            "forky/tours/connections_test.go",
            "forky/tours/contention_test.go",
            "forky/tours/database.go",
            "forky/tours/embedded.go",
            "forky/tours/leaks.go",
            "forky/tours/leaks_test.go",
            "forky/tours/members_test.go",
            "forky/tours/native.go",
            "forky/tours/native_servers.go",
            "forky/tours/native_test.go",
            "forky/tours/options_test.go",
            "forky/tours/placement.go",
            "forky/tours/roles_test.go",
            "forky/tours/statements_test.go",
            "forky/tours/storage_test.go",
            "forky/tours/tours.go",
            "forky/tours/transports_test.go",
            "forky/tours/values_test.go",
            "forky/tours/wire_test.go"
        ),
    }),
};

pub(super) const VOTERS: OptionSpec = OptionSpec::new(
    "voters",
    Type::Count("N"),
    "dqlite@app: number of voters, odd and at least 3 [default: 3]",
);
pub(super) const STAND_BYS: OptionSpec = OptionSpec::new(
    "stand-bys",
    Type::Count("N"),
    "dqlite@app: number of stand-bys [default: 3]",
);
pub(super) const THRESHOLD: OptionSpec = OptionSpec::new(
    "snapshot-threshold",
    Type::Count("N"),
    "dqlite@app: log entries between two snapshots [default: 1024]",
);
pub(super) const TRAILING: OptionSpec = OptionSpec::new(
    "snapshot-trailing",
    Type::Count("N"),
    "dqlite@app: log entries kept behind a snapshot, at least 4 and at least the threshold [default: 8192]",
);
pub(super) const ROLES_INTERVAL: OptionSpec = OptionSpec::new(
    "roles-interval",
    Type::Text("TIME"),
    "dqlite@app: time between role adjustments and refreshes of cluster.yaml [default: 30s]",
);
pub(super) const LATENCY: OptionSpec = OptionSpec::new(
    "network-latency",
    Type::Text("TIME"),
    "dqlite@app: the latency that raft assumes; its election timeout is 15 times this [default: an election timeout of 3s]",
);
pub(super) const AUTO_RECOVERY: OptionSpec = OptionSpec::new(
    "auto-recovery",
    Type::Switch,
    "dqlite@app: delete damaged files of raft at a start; false needs --suite trixie or forky [default: true]",
);
pub(super) const DRIVER: OptionSpec = OptionSpec::new(
    "go-driver",
    Type::Switch,
    "dqlite@app: the nodes run the workload's SQL through database/sql and go-dqlite's driver",
);

const MEMBERS_MAX: usize = 99;
const ENTRIES_MAX: usize = 1_000_000_000;
pub(super) const DEFAULT_TRAILING: usize = 8192;
/// dqlite refuses to start with fewer.
const TRAILING_MIN: usize = 4;
const TIMES: RangeInclusive<Duration> = Duration::from_millis(1)..=Duration::from_secs(3600);

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct AppOptions {
    pub voters: usize,
    pub stand_bys: usize,
    pub snapshot_threshold: usize,
    pub snapshot_trailing: usize,
    pub roles_interval: Duration,
    pub network_latency: Option<Duration>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub no_auto_recovery: bool,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub go_driver: bool,
}

impl AppOptions {
    /// `None` for `dqlite-demo`, which takes none of these options.
    pub(super) fn from_values(values: &Values) -> Result<Option<Self>, OptionError> {
        if !values
            .text("system")
            .is_some_and(|system| system.starts_with(NAME))
        {
            let all = [
                VOTERS,
                STAND_BYS,
                THRESHOLD,
                TRAILING,
                ROLES_INTERVAL,
                LATENCY,
                AUTO_RECOVERY,
                DRIVER,
                crate::systems::failure_domains::OPTION,
            ];
            return match all.iter().find(|option| values.get(option.name).is_some()) {
                Some(option) => Err(OptionError::new(
                    option.name,
                    format!("dqlite-demo cannot set it; leave it out, or use --system {NAME}"),
                )),
                None => Ok(None),
            };
        }
        let voters = count(
            values,
            VOTERS.name,
            VOTER_TARGET,
            VOTER_TARGET..=MEMBERS_MAX,
        )?;
        if voters & 1 == 0 {
            let message = format!(
                "go-dqlite needs an odd number; choose {} or {}",
                voters - 1,
                voters + 1
            );
            return Err(OptionError::new(VOTERS.name, message));
        }
        let snapshot_threshold = count(values, THRESHOLD.name, 1024, 1..=ENTRIES_MAX)?;
        let snapshot_trailing = count(
            values,
            TRAILING.name,
            DEFAULT_TRAILING,
            TRAILING_MIN..=ENTRIES_MAX,
        )?;
        if snapshot_trailing < snapshot_threshold {
            let message = format!(
                "{snapshot_trailing} is below the threshold of {snapshot_threshold}, which dqlite refuses; raise it, or lower snapshot-threshold"
            );
            return Err(OptionError::new(TRAILING.name, message));
        }
        let no_auto_recovery = values.get(AUTO_RECOVERY.name) == Some(&false.into());
        if no_auto_recovery && super::descriptor::suite_of(values) == Some(Suite::Bookworm) {
            let message = "bookworm's go-dqlite cannot turn it off; use --suite trixie or forky";
            return Err(OptionError::new(AUTO_RECOVERY.name, message));
        }
        Ok(Some(Self {
            voters,
            stand_bys: count(values, STAND_BYS.name, 3, 0..=MEMBERS_MAX)?,
            snapshot_threshold,
            snapshot_trailing,
            roles_interval: time(values, ROLES_INTERVAL.name)?.unwrap_or(ROLES_PERIOD),
            network_latency: time(values, LATENCY.name)?,
            no_auto_recovery,
            go_driver: values.switch(DRIVER.name),
        }))
    }

    /// A build of an earlier `dqlite-app` lacks the last two flags, so they are passed only if needed.
    pub(super) fn arguments(&self, gateway: &str) -> Vec<String> {
        let latency = self.network_latency.unwrap_or_default();
        [
            format!("--voters={}", self.voters),
            format!("--stand-bys={}", self.stand_bys),
            format!("--snapshot-threshold={}", self.snapshot_threshold),
            format!("--snapshot-trailing={}", self.snapshot_trailing),
            format!("--roles-interval={}ms", self.roles_interval.as_millis()),
            format!("--network-latency={}ms", latency.as_millis()),
        ]
        .into_iter()
        .chain(
            self.no_auto_recovery
                .then(|| "--auto-recovery=false".to_owned()),
        )
        .chain(self.go_driver.then(|| format!("--gateway={gateway}")))
        .collect()
    }
}

fn count(
    values: &Values,
    name: &str,
    default: usize,
    range: RangeInclusive<usize>,
) -> Result<usize, OptionError> {
    let count = values.count(name).unwrap_or(default);
    if range.contains(&count) {
        return Ok(count);
    }
    let (least, most) = range.into_inner();
    Err(OptionError::new(
        name,
        format!("{count} is out of range; choose {least} to {most}"),
    ))
}

fn time(values: &Values, name: &str) -> Result<Option<Duration>, OptionError> {
    match values.time(name)? {
        Some(time) if !TIMES.contains(&time) => Err(OptionError::new(
            name,
            format!("{time:?} is out of range; choose 1ms to 1h"),
        )),
        time => Ok(time),
    }
}

#[cfg(test)]
mod tests {
    use std::{collections::BTreeSet, fs};

    use super::*;

    /// `go test` passes if its pattern matches no test.
    #[test]
    fn the_checks_name_exactly_the_go_tests() {
        let names_in = |text: &str, pattern: &str| {
            let pattern = regex::Regex::new(pattern).unwrap();
            BTreeSet::from_iter(pattern.captures_iter(text).map(|found| found[1].to_owned()))
        };
        let files = fs::read_dir(concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/src/systems/dqlite/app/forky/tours"
        ));
        let read =
            |file: std::io::Result<fs::DirEntry>| fs::read_to_string(file.unwrap().path()).unwrap();
        let source: String = files.unwrap().map(read).collect();
        let checks = include_str!("../../../../systems/dqlite/checks/tour.yaml");
        assert_eq!(
            names_in(checks, r"test: (\w+)"),
            names_in(&source, r"func (Test\w+)\(t \*")
        );
    }

    fn parse(
        system: &str,
        option: &'static str,
        count: u64,
    ) -> Result<Option<AppOptions>, OptionError> {
        let mut values = Values::default();
        values.set("system", system);
        values.set(option, count);
        AppOptions::from_values(&values)
    }

    #[test]
    fn with_a_short_log_the_settle_time_outlasts_a_lost_snapshot() {
        let settle_s = |trailing| {
            let mut app = parse(NAME, "snapshot-trailing", trailing).unwrap().unwrap();
            app.roles_interval = Duration::from_secs(1);
            let options = super::super::DqliteOptions {
                app: Some(app),
                ..Default::default()
            };
            options.settle().as_secs()
        };
        assert_eq!([8192, 1024].map(settle_s), [16, 45]);
    }

    #[test]
    fn every_option_becomes_a_flag_that_the_node_declares() {
        let mut app = parse(NAME, "snapshot-threshold", 16).unwrap().unwrap();
        assert_eq!(app.arguments("a:1").len(), 6);
        (app.no_auto_recovery, app.go_driver) = (true, true);
        let arguments = app.arguments("a:1");
        assert_eq!(arguments[6..], ["--auto-recovery=false", "--gateway=a:1"]);
        assert!(arguments.contains(&"--snapshot-threshold=16".to_owned()));
        for argument in arguments {
            let (flag, _) = argument[2..].split_once('=').unwrap();
            assert!(
                include_str!("main.go").contains(&format!("({flag:?}, ")),
                "{flag}"
            );
        }
    }

    #[test]
    fn each_node_is_started_in_its_failure_domain() {
        let mut values = Values::default();
        values.set("system", NAME);
        values.set("failure-domains", "7,8");
        let configured = super::super::DESCRIPTOR.with_options(&mut values).unwrap();
        // A heal starts daemons from what the run has stored.
        let restored = (super::super::DESCRIPTOR.restore)(&configured.stored).unwrap();
        let nodes = crate::systems::sim::nodes(2);
        let start = restored.on(&nodes).capabilities().start.unwrap();
        assert!(start.start_script(&nodes[1]).contains("--failure-domain=8"));
        assert!(include_str!("main.go").contains(r#"("failure-domain", "#));
    }

    #[test]
    fn settings_that_the_node_cannot_start_with_are_refused_with_a_remedy() {
        for (system, option, count, remedy) in [
            ("dqlite", "voters", 5, "use --system dqlite@app"),
            (NAME, "voters", 4, "choose 3 or 5"),
            (NAME, "voters", 1, "choose 3 to 99"),
            (NAME, "snapshot-threshold", 0, "choose 1 to"),
            (NAME, "snapshot-trailing", 3, "choose 4 to"),
            (NAME, "snapshot-trailing", 16, "lower snapshot-threshold"),
        ] {
            let error = parse(system, option, count).unwrap_err();
            assert_eq!(error.option, option);
            assert!(error.message.contains(remedy), "{error}");
        }
    }
}
