//! The part of a dry run that lists the requests of the workload `api`.

use harness_engine::run::PreparedRun;
use harness_workloads::{api, internal::Preview};

/// `None` for another workload.
pub fn preview(run: &PreparedRun) -> Option<Preview> {
    let is_own_lab = run.lab.as_ref().is_some_and(|lab| lab.traits().makes_nodes);
    Some(Preview::of(api::of(&*run.config.workload)?, is_own_lab))
}

pub fn lines(preview: &Preview) -> Vec<String> {
    let mut lines = Vec::new();
    if let Some(path) = &preview.served_at {
        let sent = if preview.may_write {
            "each route of it may be sent, also one that changes the cluster"
        } else {
            "each read of it may be sent"
        };
        lines.push(format!(
            "api: the product serves its description at {path}, and {sent}; save that answer, and give it with --api-file to see them"
        ));
    }
    let not_sent = preview.not_sent.iter();
    let not_sent: Vec<String> = not_sent
        .map(|(route, why)| format!("{route}: {why}"))
        .collect();
    for (heading, items) in [
        (
            "there is no description, so the links below these paths are followed",
            &preview.links,
        ),
        (
            "writes to the cluster itself; give leave-out in the notes to a dangerous one",
            &preview.cluster_writes,
        ),
        (
            "writes to objects that the harness has not made",
            &preview.existing_writes,
        ),
        ("writes to the run's own objects", &preview.own_writes),
        ("reads", &preview.reads),
        ("never sent", &not_sent),
        ("kinds that the harness cannot create", &preview.not_created),
    ] {
        if !items.is_empty() {
            lines.push(format!("api, {heading}:"));
            lines.extend(items.iter().map(|item| format!("  {item}")));
        }
    }
    lines
}
