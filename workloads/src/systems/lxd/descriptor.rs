//! LXD's flags and packages. The fields of `--lxd-options` are in [`super::options`].

use std::{sync::Arc, time::Duration};

use harness_core::membership::FailBy;
use harness_lab::{
    image::{Software, Suite},
    yaml::Document,
};
use serde::Deserialize;
use serde_json::json;

use super::{Lxd, LxdOptions, facts};
use crate::{
    options::{OptionError, OptionOrigin, OptionSpec, Type, Values},
    systems::{Configured, SystemDescriptor},
    workload,
};

pub static DESCRIPTOR: SystemDescriptor = SystemDescriptor {
    name: "lxd",
    description: "a cluster of LXD daemons",
    simulated: false,
    options: OPTIONS,
    software: &[Software {
        name: "lxd",
        packages: &[(Suite::Bookworm, PACKAGES), (Suite::Trixie, PACKAGES)],
        program: None,
    }],
    join_failures: &[
        FailBy::NameClash,
        FailBy::UnreachableMember,
        FailBy::RefusedAddress,
    ],
    workloads: workload::ALL,
    // Most sources are read through the daemon, over TLS or its socket.
    sample_interval_per_node: Duration::from_millis(500),
    configure,
    restore: |config| configured(LxdOptions::deserialize(&config["lxd"]).ok()?).ok(),
    known_behaviour: facts::known_behaviour,
    explain: |_, _| None,
};

/// `sqlite3` reads the daemon's databases. Forky has no LXD.
const PACKAGES: &[&str] = &["lxd", "lxd-client", "sqlite3"];

const OPTIONS: &[OptionSpec] = &[
    OptionSpec::new(
        "lxd-options",
        Type::File,
        "LXD's paths, programs, environment and additions to its preseeds, from a YAML file (its fields: workloads/README.md) [default: Debian's]",
    ),
    OptionSpec::new(
        "offline-threshold",
        Type::Text("TIME"),
        "LXD's cluster.offline_threshold, more than 10s [default: 11s]",
    ),
    OptionSpec::new(
        "max-voters",
        Type::Count("N"),
        "LXD's cluster.max_voters, odd and at least 3 [default: LXD's own]",
    ),
    OptionSpec::new(
        "max-standby",
        Type::Count("N"),
        "LXD's cluster.max_standby, 0 to 5 [default: LXD's own]",
    ),
];

/// Options, each with the field of the file that it overrides.
const OVERRIDES: [(&str, &str); 3] = [
    ("offline-threshold", "offline_threshold_s"),
    ("max-voters", "max_voters"),
    ("max-standby", "max_standby"),
];

fn configure(values: &mut Values) -> Result<Configured, OptionError> {
    let in_file = |error| OptionError::new("lxd-options", error);
    let file = values.document("lxd-options")?;
    let mut options = match &file {
        Some(file) => file.parse().map_err(in_file)?,
        None => LxdOptions::default(),
    };
    if let Some(threshold) = values.time("offline-threshold")? {
        if threshold.subsec_nanos() > 0 {
            let message = format!("LXD takes whole seconds, not {threshold:?}");
            return Err(OptionError::new("offline-threshold", message));
        }
        options.offline_threshold_s = threshold.as_secs();
    }
    options.max_voters = values.count("max-voters").unwrap_or(options.max_voters);
    options.max_standby = values.count("max-standby").unwrap_or(options.max_standby);
    let configured = configured(options.clone()).map_err(|error| {
        let given = OVERRIDES
            .iter()
            .find(|(option, field)| *field == error.field && values.get(option).is_some());
        match (given, &file) {
            (Some((option, _)), _) => OptionError::new(option, error.message),
            (None, Some(file)) => in_file(file.error(&[error.field.into()], error.message)),
            (None, None) => OptionError::new("lxd-options", error),
        }
    })?;
    record_implied(values, &options, file.as_ref());
    Ok(configured)
}

/// Records the values of options that were not given, with the line of the file that sets them.
fn record_implied(values: &mut Values, options: &LxdOptions, file: Option<&Document>) {
    let effective = [
        json!(format!("{}s", options.offline_threshold_s)),
        json!(options.max_voters),
        json!(options.max_standby),
    ];
    for ((option, field), value) in OVERRIDES.into_iter().zip(effective) {
        if let Some(file) = file
            && let Some(at) = file.position(&[field.into()])
        {
            let line = format!("{}:{}", file.file().display(), at.line);
            values.add(option, value, OptionOrigin::Implied(line));
        } else {
            values.set_default(option, value);
        }
    }
}

fn configured(options: LxdOptions) -> Result<Configured, super::options::FieldError> {
    options.check()?;
    Ok(Configured {
        software: DESCRIPTOR.software.first(),
        stored: json!({ "lxd": options }),
        make: Arc::new(move |nodes, _| Arc::new(Lxd::on(nodes, options.clone()))),
    })
}
