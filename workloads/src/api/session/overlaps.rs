//! The first part of the stage `overlaps`: two writes to one object, through two members, in each order and then at once.
//!
//! The object is created again under the same name for each order, so the final states can be compared field by field. The
//! concurrent writes must leave the state that one of the two orders has left. A write that has not succeeded may also have
//! had no effect.

use std::sync::Arc;

use harness_checkers::{
    api::call::{Likeness, Query, Write},
    internal::is_deferral,
};

use super::{
    Session,
    calls::{CompletedRead, read_after},
    objects::Object,
    requests::Draft,
};
use crate::api::model::{Role, Route};

/// The indices of the members that get the two writes. In a cluster of three, neither member has the object.
pub(super) const OVERLAP_MEMBERS: [usize; 2] = [0, 2];
/// The second write is tried with evenly spaced delays within the duration of the first. A longer write has more steps, so
/// it gets one delay for each such interval.
const DELAY_INTERVAL_MS: u64 = 250;
const MAX_DELAYS: u64 = 6;

/// The roles of the two writes to one object.
const ROLE_PAIRS: [[Role; 2]; 6] = [
    [Role::Create, Role::Create],
    [Role::Change, Role::Change],
    [Role::Change, Role::Rename],
    [Role::Change, Role::Delete],
    [Role::Rename, Role::Rename],
    [Role::Rename, Role::Delete],
];

/// Two writes to one object, with what is needed to restore their initial state.
struct Pair {
    drafts: [Draft; 2],
    object: Object,
    /// The object under the name that each rename gives it.
    renamed: Vec<Object>,
    /// Creates the object before each attempt. It is `None` if the object exists already, or if both writes are creates.
    create: Option<Draft>,
    /// The queries that show the state of the object.
    queries: Vec<Query>,
}

/// One attempt at a pair, before its writes are sent.
struct Attempt {
    initial_state: CompletedRead,
    writes: [Write; 2],
}

/// The result of sending the writes of a pair one after the other.
struct SerialOutcome {
    after_first: CompletedRead,
    after_both: CompletedRead,
    first_took_ms: u64,
}

impl Session<'_> {
    pub(super) async fn overlap_kind(&mut self, kind: &str) {
        // Creating the fixture reveals whether the product chooses the ids of this kind.
        self.fixture(kind, false).await;
        for drafts in self.draft_pairs(kind) {
            if drafts.iter().all(|draft| self.has_known_end(draft))
                && let Some(pair) = self.build_pair(kind, drafts).await
                && self.overlap(&pair).await.is_none()
            {
                self.tear_down(&pair).await;
            }
        }
        self.overlap_on_two_objects(kind).await;
    }

    /// Whether the route's writes have ended once they are answered. Writes that take effect at an unknown time cannot be put
    /// in an order.
    fn has_known_end(&self, draft: &Draft) -> bool {
        !self.memory.unobserved_routes.contains(&draft.route.name)
    }

    /// Returns the first route with this role, if it is a create or addresses the object as a whole.
    pub(super) fn whole_object_route(&self, kind: &str, role: Role) -> Option<Arc<Route>> {
        let route = self.model.first(kind, role);
        route.filter(|route| role == Role::Create || route.is_on_object())
    }

    /// Drafts the pairs of [`ROLE_PAIRS`], and pairs each change with the try that undoes it.
    fn draft_pairs(&mut self, kind: &str) -> Vec<[Draft; 2]> {
        let mut pairs = Vec::new();
        // An object whose id the product chooses cannot be created again under the same id.
        let create = self.model.first(kind, Role::Create);
        if create.is_some_and(|create| self.uses_name_as_id(&create)) {
            for roles in ROLE_PAIRS {
                let routes = roles.map(|role| self.whole_object_route(kind, role));
                if let [Some(one), Some(other)] = routes {
                    pairs.push([
                        self.plain_draft(&one, OVERLAP_MEMBERS[0]),
                        self.plain_draft(&other, OVERLAP_MEMBERS[1]),
                    ]);
                }
            }
        }
        for route in self.model.of_kind(kind, Role::Change) {
            let tries = route.tries(&self.model.notes);
            if let Some(undoing) = tries.iter().find(|variant| variant.undoes)
                && (route.notes.existing || !self.cannot_create(kind))
            {
                pairs.push([
                    self.draft(&route, tries[0].clone(), OVERLAP_MEMBERS[0]),
                    self.draft(&route, undoing.clone(), OVERLAP_MEMBERS[1]),
                ]);
            }
        }
        pairs
    }

    /// Chooses the object of the two drafts, and the queries that show its state.
    async fn build_pair(&mut self, kind: &str, mut drafts: [Draft; 2]) -> Option<Pair> {
        let mut object = self.object_to_change(kind).await?;
        if drafts[0].route.role == Role::Create {
            // The same number gives both creates the same name.
            drafts[1].number = drafts[0].number;
            object = object.renamed(drafts[0].name());
            let queries = vec![self.object_query(&object).await?];
            return Some(Pair {
                drafts,
                object,
                renamed: Vec::new(),
                create: None,
                queries,
            });
        }
        let create = self
            .model
            .first(kind, Role::Create)
            .filter(|route| self.uses_name_as_id(route))
            .map(|route| self.plain_draft(&route, 0));
        if let Some(create) = &create {
            object = object.renamed(create.name());
        }
        let mut queries = self.effect_queries(&drafts[0], &object).await;
        let renames = drafts.iter().filter(|draft| self.renames(draft));
        let renamed: Vec<Object> = renames.map(|draft| object.renamed(draft.name())).collect();
        for object in &renamed {
            queries.extend(self.object_query(object).await);
        }
        Some(Pair {
            drafts,
            object,
            renamed,
            create,
            queries,
        })
    }

    /// Establishes and reads the initial state of the pair, and builds its two writes.
    async fn set_up(&mut self, pair: &Pair) -> Option<Attempt> {
        let [one, other] = &pair.drafts;
        self.clear_expected_states(pair);
        if let Some(create) = &pair.create {
            self.create(create, &pair.object.parent()).await?.object?;
        } else if self
            .prepare_each_member(one, &pair.object.parent())
            .await
            .is_some()
        {
            return None;
        }
        self.clear_expected_states(pair);
        self.record_undo(one, &pair.object).await;
        let initial_state = self.read_cached(&pair.queries).await;
        let writes = [
            self.build_write(one, &pair.object, Some(&initial_state))
                .await?,
            self.build_write(other, &pair.object, Some(&initial_state))
                .await?,
        ];
        Some(Attempt {
            initial_state,
            writes,
        })
    }

    /// The writes of a pair do not update the expected states of its object. Unless removed, those states would be outdated.
    fn clear_expected_states(&mut self, pair: &Pair) {
        for object in pair.objects() {
            self.memory.expected_states.remove(&object);
        }
    }

    /// Undoes the writes of the pair, and deletes the object that it has created. Returns `None` if an object may be left.
    async fn tear_down(&mut self, pair: &Pair) -> Option<()> {
        let last = &pair.drafts[1];
        if last.variant.undoes {
            self.apply_undoably(last, &mut pair.object.clone()).await;
        }
        if pair.create.is_some() || last.route.role == Role::Create {
            for object in pair.objects() {
                let query = self.object_query(&object).await?;
                let reading = self.read_cached(&[query]).await.reading;
                if reading.content(0).is_some() && !self.clean_up(object).await {
                    return None;
                }
            }
        }
        Some(())
    }

    /// Sends the writes at these two indices one after the other. Returns `None` if the result cannot serve as a reference.
    async fn run_serially(
        &mut self,
        pair: &Pair,
        [first, second]: [usize; 2],
    ) -> Option<SerialOutcome> {
        let writes = self.set_up(pair).await?.writes;
        let first_sent = self.send(writes[first].clone()).await;
        let after_first = self.read_cached(&pair.queries).await;
        let second_sent = self.send(writes[second].clone()).await;
        if [&first_sent, &second_sent]
            .iter()
            .any(|sent| is_deferral(&sent.answer))
            || !pair.drafts.iter().all(|draft| self.has_known_end(draft))
        {
            return None;
        }
        let after_both = self.read_cached(&pair.queries).await;
        self.tear_down(pair).await?;
        Some(SerialOutcome {
            after_first,
            after_both,
            first_took_ms: first_sent.took_ms,
        })
    }

    /// Sends the writes in both orders, and then concurrently with several delays. Returns `None` if it stops early, in which
    /// case the pair may still need [`Self::tear_down`].
    async fn overlap(&mut self, pair: &Pair) -> Option<()> {
        let orders = [
            self.run_serially(pair, [0, 1]).await?,
            self.run_serially(pair, [1, 0]).await?,
        ];
        let took_ms = orders[0].first_took_ms;
        let delay_count = (took_ms / DELAY_INTERVAL_MS).clamp(2, MAX_DELAYS);
        for delay_ms in (0..delay_count).map(|index| took_ms * index / delay_count) {
            let Attempt {
                initial_state,
                writes,
            } = self.set_up(pair).await?;
            let sent = self.send_both(writes, delay_ms).await?;
            let number = sent[0].number;
            let [first_failed, second_failed] = sent.map(|sent| !sent.answer.is_success());
            let mut allowed = vec![&orders[0].after_both, &orders[1].after_both];
            allowed.extend(second_failed.then_some(&orders[0].after_first));
            allowed.extend(first_failed.then_some(&orders[1].after_first));
            allowed.extend((first_failed && second_failed).then_some(&initial_state));
            let read = read_after(number, pair.queries.clone());
            self.read_like(read, Likeness::Overlapped, &allowed).await;
            self.tear_down(pair).await?;
        }
        Some(())
    }
}

impl Pair {
    /// Returns the object under each name that it may have.
    fn objects(&self) -> Vec<Object> {
        self.renamed.iter().chain([&self.object]).cloned().collect()
    }
}
