//! Validates `--sql` and `--ballast`, which only the systems that speak dqlite's protocol take.

use std::sync::Arc;

use harness_config::options::{OptionError, Values};
use harness_workloads::{
    sql::variety::{BALLAST_OPTION, Ballast, STYLES_OPTION, SqlVariety},
    systems::{Configured, sim},
    workload::{self, Workload, membership::data},
};

/// Completes the refusal of an option or a step.
pub(crate) const NEEDS_SQL: &str =
    "needs the harness's own SQL clients, which this system or its options lack";

/// Whether the workload's clients send SQL to a server that understands all of dqlite's protocol.
pub(crate) fn has_sql(configured: &Configured, workload: &Arc<dyn Workload>) -> bool {
    // A system may rely on having a node for its clients. This one refuses every request, and none is made.
    let nodes = sim::nodes(1);
    let clients = workload::clients(&configured.on(&nodes), &nodes, &data::of(workload));
    clients.with_sql(&SqlVariety::default()).is_some()
}

pub(super) fn validate(values: &Values, has_sql: bool) -> Result<(), OptionError> {
    for option in [STYLES_OPTION.name, BALLAST_OPTION.name] {
        if !has_sql && values.get(option).is_some() {
            let problem = format!("it {NEEDS_SQL}; leave it out");
            return Err(OptionError::new(option, problem));
        }
    }
    SqlVariety::parse(values.text(STYLES_OPTION.name).unwrap_or_default())?;
    let Some(ballast) = values.text(BALLAST_OPTION.name) else {
        return Ok(());
    };
    let only = values.text("only").unwrap_or_default();
    if only.starts_with("form") || only.starts_with("restart") {
        let problem = format!(
            "it is written before the load, and --only {only} creates the data later; leave it out"
        );
        return Err(OptionError::new(BALLAST_OPTION.name, problem));
    }
    Ballast::parse(ballast).map(drop)
}

#[cfg(test)]
mod tests {
    use crate::{options::RunConfig, request::RunRequest};

    fn refusal(options: &[(&str, &str)]) -> Option<String> {
        let with = |request: RunRequest, (name, value): &(&str, &str)| request.with(name, *value);
        let request = options.iter().fold(RunRequest::default(), with);
        let config = RunConfig::new(request.values().unwrap());
        config.err().map(|failure| failure.message)
    }

    #[test]
    fn only_clients_of_the_whole_protocol_take_the_options() {
        for system in ["dqlite", "lxd", "incus", "microcluster"] {
            let options = [("system", system), ("sql", "all"), ("ballast", "6MiB")];
            assert_eq!(refusal(&options), None);
        }
        for options in [
            &[("system", "etcd"), ("sql", "all")][..],
            &[("system", "sim"), ("ballast", "6MiB")],
            &[
                ("system", "dqlite@app"),
                ("go-driver", "true"),
                ("sql", "prepared"),
            ],
        ] {
            assert!(refusal(options).unwrap().contains(super::NEEDS_SQL));
        }
        let with_form = [("workload", "set"), ("only", "form"), ("ballast", "6MiB")];
        assert!(refusal(&with_form).unwrap().contains("--only form"));
    }
}
