//! The flags of a product, and reading them. The fields of its options file are in [`super::options`].

use std::{sync::Arc, time::Duration};

use harness_config::{
    options::{OptionError, OptionOrigin, OptionSpec, Type, Values},
    yaml::Document,
};
use serde::Deserialize;
use serde_json::json;

use super::{Cluster, FieldError, Flavor, Options};
use crate::{
    holdings,
    systems::{
        Configured, SystemDescriptor,
        failure_domains::{self, DomainList},
        storage::{self, Storage},
    },
    workload,
};

/// The descriptor of a product. `options` is the result of [`options`].
pub(crate) const fn descriptor<F: Flavor>(
    description: &'static str,
    options: &'static [OptionSpec],
) -> SystemDescriptor {
    SystemDescriptor {
        name: F::NAME,
        description,
        simulated: false,
        options,
        software: F::SOFTWARE,
        join_failures: F::JOIN_FAILURES,
        workloads: workload::WITH_HOLDINGS,
        // Most sources are read through the daemon, over TLS or its socket.
        sample_interval_per_node: Duration::from_millis(500),
        configure: configure::<F>,
        restore: |config| configured(Options::<F>::deserialize(&config[F::NAME]).ok()?).ok(),
        known_behaviour: super::facts::known_behaviour,
        explain: |_, _| None,
        log_errors: &[],
        checkers: |_| Vec::new(),
        by_hand: F::BY_HAND,
        // The default of `offline-threshold` is the shortest.
        short_timers: &[],
        settings: &[
            &[("max-standby", "0")],
            &[(failure_domains::OPTION.name, "1,2,3")],
        ],
    }
}

pub(crate) const fn options<F: Flavor>() -> [OptionSpec; 9] {
    [
        storage::SIZE_OPTION,
        storage::LAYER_OPTION,
        OptionSpec::new(
            F::OPTIONS_FLAG,
            Type::File,
            "The daemon's paths, programs, environment and additions to its preseeds, from a YAML file (its fields: manual/products/lxd.md) [default: Debian's]",
        ),
        OptionSpec::new(
            "offline-threshold",
            Type::Text("TIME"),
            "cluster.offline_threshold, more than 10s [default: 11s]",
        ),
        OptionSpec::new(
            "max-voters",
            Type::Count("N"),
            "cluster.max_voters, odd and at least 3 [default: 3]",
        ),
        OptionSpec::new(
            "max-standby",
            Type::Count("N"),
            "cluster.max_standby, 0 to 5 [default: 2]",
        ),
        failure_domains::OPTION,
        OptionSpec::new(
            CLUSTER_GROUPS,
            Type::List,
            "The cluster group of each node as a number, such as 1,2,1; a list that is too short is repeated [default: none]",
        ),
        holdings::OPTION,
    ]
}

const CLUSTER_GROUPS: &str = "cluster-groups";

/// Options, each with the field of the file that it overrides.
const OVERRIDES: [(&str, &str); 3] = [
    ("offline-threshold", "offline_threshold_s"),
    ("max-voters", "max_voters"),
    ("max-standby", "max_standby"),
];

fn configure<F: Flavor>(values: &mut Values) -> Result<Configured, OptionError> {
    let in_file = |error| OptionError::new(F::OPTIONS_FLAG, error);
    let file = values.document(F::OPTIONS_FLAG)?;
    let mut options = match &file {
        Some(file) => file.parse().map_err(in_file)?,
        None => Options::<F>::default(),
    };
    if let (Some(file), true) = (&file, options.storage.is_mounted()) {
        let remedy = "is not a field of this file; use --data-size or --data-layer";
        return Err(in_file(file.error(&["storage".into()], remedy)));
    }
    options.storage = Storage::from_values(values)?;
    if options.storage.is_mounted() {
        if options.state_folder != Options::<F>::default().state_folder {
            let message = "data-size and data-layer work only on the default state folder; leave out state_folder";
            return Err(OptionError::new(F::OPTIONS_FLAG, message));
        }
        // The mount point cannot be removed, and the state folder must be.
        options.state_folder.push("state");
    }
    if let Some(threshold) = values.time("offline-threshold")? {
        if threshold.subsec_nanos() > 0 {
            let message = format!("{} takes whole seconds, not {threshold:?}", F::TITLE);
            return Err(OptionError::new("offline-threshold", message));
        }
        options.offline_threshold_s = threshold.as_secs();
    }
    options.max_voters = values.count("max-voters").unwrap_or(options.max_voters);
    options.max_standby = values.count("max-standby").unwrap_or(options.max_standby);
    if values.get(failure_domains::OPTION.name).is_some() {
        options.failure_domains = DomainList::from_values(values)?;
    }
    if values.get(CLUSTER_GROUPS).is_some() {
        options.cluster_groups = DomainList::of_option(values, CLUSTER_GROUPS, "group")?;
    }
    options.holdings |= values.switch(holdings::OPTION.name);
    if options.holdings && values.text("only") == Some(workload::membership::FORM) {
        let message = "a cluster holds nothing while it forms; leave it out with --only form";
        return Err(OptionError::new(holdings::OPTION.name, message));
    }
    let configured = configured(options.clone()).map_err(|error| {
        let given = OVERRIDES
            .iter()
            .find(|(option, field)| *field == error.field && values.get(option).is_some());
        match (given, &file) {
            (Some((option, _)), _) => OptionError::new(option, error.message),
            (None, Some(file)) => in_file(file.error(&[error.field.into()], error.message)),
            (None, None) => OptionError::new(F::OPTIONS_FLAG, error),
        }
    })?;
    record_implied(values, &options, file.as_ref());
    Ok(configured)
}

/// Records the values of options that were not given, with the line of the file that sets them.
fn record_implied<F: Flavor>(values: &mut Values, options: &Options<F>, file: Option<&Document>) {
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

fn configured<F: Flavor>(options: Options<F>) -> Result<Configured, FieldError> {
    options.check()?;
    let with_holdings = F::SOFTWARE_WITH_HOLDINGS.filter(|_| options.holdings);
    Ok(Configured {
        software: with_holdings.or(F::SOFTWARE.first()),
        stored: json!({ F::NAME: options.stored() }),
        make: Arc::new(move |nodes, _| Arc::new(Cluster::on(nodes, options.clone()))),
    })
}
