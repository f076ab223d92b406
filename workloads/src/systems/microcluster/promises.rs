//! What microcluster promises for requests.

use std::time::Duration;

use harness_core::{
    membership::{FailBy, JOIN, REMOVE},
    meta::record::requests::{
        DocumentedRefusal, FORCED_REMOVE, HookNodes, LEADER_TRANSFER, LoggedHooks, PromisedHook,
        PromptSource, RequestRules,
    },
    view::Source,
};

use super::options::{HookAction, MicroclusterOptions};
use crate::sql;

/// What a request may take beside its hooks and the heartbeat that gives a joiner its role.
const BOUND: Duration = Duration::from_secs(20);
/// The library gives a request 30 s in all, so a hook that waits longer than this may make it fail.
const LONGEST_HOOK: Duration = Duration::from_secs(10);
/// From this interval on, `microd` logs every heartbeat. More frequent ones would overlap every request anyway.
const RARE_HEARTBEAT_MS: u64 = 5_000;
/// The hooks of a removal. All others belong to a join.
const REMOVE_HOOKS: [&str; 2] = ["pre-remove", "post-remove"];
/// The releases whose source says that a join succeeds although a member cannot be reached.
const JOIN_WITH_MEMBER_DOWN: [&str; 2] = ["microcluster@v2.2.4", "microcluster@v3.1.0"];
/// These fail after the admission, so that the joiner has something to revert.
const REVERTED_JOINS: [FailBy; 4] = [
    FailBy::PortTaken,
    FailBy::SchemaError,
    FailBy::PreJoinHook,
    FailBy::PostJoinHook,
];

pub(super) fn requests(options: &MicroclusterOptions) -> RequestRules {
    let waits: Duration = options.hooks.iter().filter_map(|hook| hook.wait).sum();
    let bound = BOUND + options.longest_heartbeat_gap() + waits;
    let mut rules = sql::with_data_rules(RequestRules::new(bound, options.settle()));
    // Any other removal runs a hook on every remaining member, and reports the one that it cannot reach.
    rules.removes_down_member = true;
    rules.with_member_down = vec![LEADER_TRANSFER.to_owned()];
    let release = options.release.as_deref().unwrap_or_default();
    if JOIN_WITH_MEMBER_DOWN.contains(&release) {
        rules.with_member_down.push(JOIN.to_owned());
    }
    rules.hooks = options.runs_microd().then(|| hooks(options));
    rules.prompt_source = (options.runs_microd() && options.heartbeat_ms >= RARE_HEARTBEAT_MS)
        .then(|| PromptSource::new(Source::Truststore, "hook on-heartbeat"));
    // go-dqlite adjusts roles by itself, and raft takes one change at a time. The invariants of membership judge
    // what such a request leaves behind.
    let busy = DocumentedRefusal::of(&[]);
    let busy = busy.with_message("a configuration change is already in progress");
    let failing = options.hooks.iter().filter(|hook| may_fail(hook));
    failing
        .map(refusal_by)
        .fold(rules.or_refused(busy), RequestRules::or_refused)
}

/// The hooks as the library documents them, with the arguments as `microd` logs them.
fn hooks(options: &MicroclusterOptions) -> LoggedHooks {
    use HookNodes::{OtherMembers, Subject};
    let hook = PromisedHook::new;
    let new_member = format!("name {}", options.member_name("{member}"));
    let mut promised = vec![
        hook(JOIN, Subject, "pre-init", "bootstrap false node {member}"),
        hook(JOIN, Subject, "pre-join", "node {member}"),
        hook(JOIN, OtherMembers, "on-new-member", &new_member),
        hook(JOIN, Subject, "post-join", "node {member}"),
        hook(REMOVE, Subject, "pre-remove", "force false"),
        hook(REMOVE, OtherMembers, "post-remove", "force false"),
        hook(FORCED_REMOVE, Subject, "pre-remove", "force true"),
        hook(FORCED_REMOVE, OtherMembers, "post-remove", "force true"),
    ];
    promised.extend(REVERTED_JOINS.map(|way| {
        let mut revert = hook(JOIN, Subject, "pre-remove", "force true");
        revert.fail_by = Some(way);
        revert
    }));
    // A command of the user's may remove a member in another way than it was asked to.
    if options.daemon.remove.is_some() || options.daemon.force_remove.is_some() {
        promised.retain(|hook| hook.request == JOIN);
    }
    LoggedHooks::new("microd: hooks are logged", promised)
}

fn may_fail(hook: &HookAction) -> bool {
    hook.wait.is_none_or(|wait| wait > LONGEST_HOOK)
}

fn refusal_by(hook: &HookAction) -> DocumentedRefusal {
    match REMOVE_HOOKS.contains(&&*hook.hook) {
        true => DocumentedRefusal::of(&[REMOVE, FORCED_REMOVE]),
        false => DocumentedRefusal::of(&[JOIN]),
    }
}

#[cfg(test)]
mod tests {
    use harness_config::options::Values;
    use harness_core::event::{ANSWERED_ERROR, OpError};

    use super::*;
    use crate::systems::microcluster::DESCRIPTOR;

    #[test]
    fn microd_logs_every_heartbeat_from_the_same_interval_on() {
        let line = format!("rareHeartbeat = {} * time.Second", RARE_HEARTBEAT_MS / 1000);
        assert!(include_str!("daemon/hooks.go").contains(&line), "{line}");
    }

    #[test]
    fn only_a_hook_that_is_set_to_fail_excuses_its_request() {
        let error = OpError::new(ANSWERED_ERROR, "the daemon answered 500");
        for (hooks, excused) in [
            ("pre-remove=3s", [false, false]),
            ("pre-remove=fail", [false, true]),
            ("pre-join=fail,post-remove=1s", [true, false]),
            ("pre-remove=40s", [false, true]),
        ] {
            let mut values = Values::default();
            values.set("hooks", hooks);
            let configured = DESCRIPTOR.with_options(&mut values).unwrap();
            let rules = configured.on(&[]).request_rules();
            let declared = [JOIN, REMOVE].map(|request| rules.declares(request, &error));
            assert_eq!(declared, excused, "{hooks}");
        }
    }
}
