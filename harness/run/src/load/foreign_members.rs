//! A limit on the members of a run that are no nodes of its lab.
//!
//! Checkers, verifier and report compare each member with each entry, in steps that no time limit interrupts.

use std::collections::HashSet;

use harness_core::{
    membership::roster::Roster,
    meta::Meta,
    view::{Member, Reading, UnreadKind, View},
};

/// Different entries in all readings together.
const MAX_FOREIGN: usize = 2_000;

/// Marks each reading that exceeds the limit as not read, so that what rests on it is unknown.
pub(super) fn limit(meta: &Meta, views: &mut [View]) {
    let roster = Roster::of_run(meta, &[], &[], views);
    let mut seen: HashSet<Member> = HashSet::new();
    for view in views {
        let members = view.members().unwrap_or_default();
        let room = MAX_FOREIGN - seen.len();
        let is_new = |member: &&Member| roster.known(member).is_none() && !seen.contains(*member);
        let new = Vec::from_iter(members.iter().filter(is_new).take(room + 1).cloned());
        if new.len() <= room {
            seen.extend(new);
            continue;
        }
        view.reading = Reading::Unread {
            kind: UnreadKind::Error,
            message: format!("the sources show more than {MAX_FOREIGN} members that are no nodes"),
        };
    }
}

#[cfg(test)]
mod tests {
    use harness_core::{meta::NodeMeta, view::Source};

    use super::*;

    #[test]
    fn readings_beyond_the_limit_count_as_not_read() {
        let meta = Meta {
            nodes: vec![NodeMeta {
                name: "n0".to_owned(),
                ..NodeMeta::default()
            }],
            ..Meta::default()
        };
        let member = |number| Member {
            name: Some(format!("n{number}")),
            ..Member::default()
        };
        let mut views = [1..100_000, 1..1_001, 1..2_001, 2_001..2_002, 0..3].map(|numbers| View {
            sample: 0,
            source: Source::Raft,
            label: None,
            node: "n0".into(),
            start_ns: 0,
            end_ns: 0,
            reading: Reading::Members(numbers.map(member).collect()),
            raft: None,
        });
        limit(&meta, &mut views);
        assert_eq!(
            views.map(|view| view.members().is_some()),
            [false, true, true, false, true]
        );
    }
}
