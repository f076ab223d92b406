//! Mutations of the results of operations.

use super::*;

pub(super) fn list_forgets(run: &mut ModelRun) -> bool {
    let list = run
        .events
        .iter_mut()
        .rfind(|event| &*event.f == "list" && event.event_type == EventType::Ok)
        .unwrap();
    list.value
        .as_array_mut()
        .unwrap()
        .retain(|member| member != "n1");
    true
}

pub(super) fn token_twice(run: &mut ModelRun) -> bool {
    for event in &mut run.events {
        if matches!(event.value["member"].as_str(), Some("n8" | "n11"))
            && event.value.get("token").is_some()
        {
            event.value["token"] = json!("t0");
        }
    }
    true
}

pub(super) fn removed_writes(run: &mut ModelRun) -> bool {
    let probe = run
        .events
        .iter_mut()
        .find(|event| &*event.f == "removed-probe" && event.event_type == EventType::Ok)
        .unwrap();
    probe.value["in"] = json!(true);
    true
}

pub(super) fn no_write(run: &mut ModelRun) -> bool {
    change_outcome(run, EventType::Fail, "no-leader", |event| {
        &*event.f == "availability" && event.node.as_deref() == Some("n1")
    })
}

pub(super) fn not_restored(run: &mut ModelRun) -> bool {
    let recover_ns = run.meta.phases[0].start_ns as u64;
    change_outcome(run, EventType::Fail, "no-leader", |event| {
        &*event.f == "availability" && event.time_ns < recover_ns
    })
}

pub(super) fn canary_refused(run: &mut ModelRun) -> bool {
    erase(run, 11);
    run.events.retain(|event| &*event.f != "canary-remove");
    change_outcome(run, EventType::Fail, "refused", |event| {
        &*event.f == "canary-join"
    })
}

pub(super) fn burnt_name(run: &mut ModelRun) -> bool {
    erase(run, 10);
    change_outcome(run, EventType::Fail, "refused", |event| {
        event.f.starts_with("retry-") && event.value["member"] == "n10"
    })
}

/// Leaves n10 in some sources from its join until it is wiped and rejoined. A remove does not find it.
fn not_found(run: &mut ModelRun, which: impl Fn(&View) -> bool) -> bool {
    let of = |event: &&Event, f: &str| &*event.f == f && event.value["member"] == "n10";
    let begin = |f| {
        let mut all = run.events.iter();
        all.find(|event| of(event, f)).map(|event| event.time_ns)
    };
    let refused = run.events.iter().any(|event| {
        let error = event.error.as_ref();
        of(&event, "retry-remove") && error.is_some_and(|error| error.kind == "not-found")
    });
    let joined_unwiped = run
        .events
        .iter()
        .any(|event| of(&event, "retry-unwiped") && event.event_type == EventType::Ok);
    let (Some(until), true, false) = (begin("retry-join"), refused, joined_unwiped) else {
        return false;
    };
    let from = began(run, 10);
    gain(run, 10, from, MemberState::Pending, |view| {
        view.start_ns < until && which(view)
    })
}

pub(super) fn half_joined_not_found(run: &mut ModelRun) -> bool {
    not_found(run, |view| {
        matches!(view.source, Source::Database | Source::Truststore)
    })
}

pub(super) fn certificate_not_found(run: &mut ModelRun) -> bool {
    not_found(run, |view| view.source == Source::Truststore)
}

pub(super) fn refused_unwiped(run: &mut ModelRun) -> bool {
    let mut any = false;
    for event in &mut run.events {
        if &*event.f == "retry-unwiped"
            && event.value["member"] == "n10"
            && let Some(error) = &mut event.error
        {
            error.kind = "answered-error".to_owned();
            any = true;
        }
    }
    any
}

pub(super) fn list_hangs(run: &mut ModelRun) -> bool {
    let last = run
        .events
        .iter()
        .rfind(|event| &*event.f == "list")
        .unwrap()
        .time_ns;
    change_outcome(run, EventType::Info, "timeout", |event| {
        &*event.f == "list" && event.time_ns == last
    })
}
