//! Judges whether a join or removal has reached every member by the time that it succeeds, where a system promises that.
//!
//! The invariants of membership wait until the cluster is quiet. By then a periodic task may have done what the request
//! left undone.

use harness_core::{
    meta::record::requests::{EFFECT_LATE, PromptSource},
    verdict::Witness,
    view::View,
};

use super::{
    Breach, RunFacts, Tally,
    hooks::HookLog,
    request::{Action, ChangeRequest},
};
use crate::{
    service::MS,
    words::{self, seconds},
};

/// The periodic task logs its line when it ends, which is at most this long after it has rewritten the source.
const REST_OF_TASK_NS: u64 = 3_000 * MS;

pub(super) fn judge(run: &RunFacts<'_>, changes: &[ChangeRequest<'_>], tally: &mut Tally) {
    let (Some(prompt), Some(hooks)) = (&run.rules.prompt_source, &run.rules.hooks) else {
        return;
    };
    let logs = HookLog::all(run, hooks);
    for (position, change) in changes.iter().enumerate() {
        if !change.is_ok() || !matches!(change.action, Action::Join | Action::Remove) {
            continue;
        }
        let members = run.conditions.members(change.start_ns);
        let others = members.iter().filter(|node| **node != change.member);
        let first_views = others.filter_map(|node| first_view_after(run, prompt, node, change));
        let stale = first_views.filter(|view| is_stale(view, change));
        let Some(view) = stale.min_by_key(|view| view.end_ns) else {
            continue;
        };
        // A run of the periodic task excuses the stale view: the task may have read the members before the change, and
        // written them after it.
        let until_ns = view.end_ns.saturating_add(REST_OF_TASK_NS);
        let lacks_task = |log: &HookLog| log.lacks(&prompt.rewritten_at, change.start_ns, until_ns);
        let has_not_run_task = |node: &&str| logs.get(node).is_some_and(lacks_task);
        let were_all_up = run.conditions.down_members(change.start_ns).is_empty();
        if !were_all_up || !members.iter().all(has_not_run_task) {
            continue;
        }
        let conditions = &run.conditions;
        let mut reasons = conditions.skip_reasons(change.start_ns, view.end_ns, Some(position));
        match conditions.damage_to_logs().or(reasons.next()) {
            Some(reason) => tally.skip(reason),
            None => tally.breaches.push(breach(change, view)),
        }
    }
}

fn first_view_after<'a>(
    run: &RunFacts<'a>,
    prompt: &PromptSource,
    node: &str,
    change: &ChangeRequest<'_>,
) -> Option<&'a View> {
    let later = run.input.views.iter().filter(|view| {
        view.start_ns > change.end_ns && view.source == prompt.source && *view.node == *node
    });
    let read = later.filter(|view| view.members().is_some());
    read.min_by_key(|view| view.start_ns)
}

/// Whether the view still lists a removed member, or does not yet list a member that has joined.
fn is_stale(view: &View, change: &ChangeRequest<'_>) -> bool {
    let mut members = view.members().into_iter().flatten();
    let is_listed = members.any(|member| member.name.as_ref() == Some(&change.member));
    is_listed == (change.action == Action::Remove)
}

fn breach(change: &ChangeRequest<'_>, view: &View) -> Breach {
    let (request, member) = (&change.name, &change.member);
    let title = format!("The {request} of {member} succeeded before it had reached all members.");
    let verb = match change.action {
        Action::Remove => "still listed",
        _ => "did not yet list",
    };
    let story = format!(
        "The {request} of {member} succeeded at {}, and nothing else disturbed the cluster. At {}, the {} {verb} {member}.",
        seconds(change.end_ns),
        seconds(view.start_ns),
        view.describe_source()
    );
    Breach {
        request: request.clone(),
        verb: format!("does not update the {}", view.source),
        down: None,
        member: Some(member.clone()),
        witness: Witness {
            nodes: vec![view.node.to_string()],
            start_ns: change.start_ns,
            end_ns: view.end_ns,
            ..words::blame_last(EFFECT_LATE, &title, story, change.operation.as_slice())
        },
    }
}
