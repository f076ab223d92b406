//! The first part of the stage `overlaps`: two writes to one object, through two members, in each order and then at once.
//!
//! The object is made anew under the same name for each order, so the ends can be compared field by field. At once, they
//! must end as one of the orders does, or as the orders do without a write that was refused.

use std::sync::Arc;

use harness_checkers::api::call::{Likeness, Query, Write};

use super::{
    Session,
    calls::{Seen, after},
    objects::Object,
    requests::Draft,
};
use crate::api::model::{Role, Route};

/// The turns of the two members. With three members, neither has the object.
pub(super) const VIAS: [usize; 2] = [0, 2];
/// The second write starts at evenly spaced moments of the first. A longer write has more steps, and gets more moments.
const MOMENT_MS: u64 = 250;
const MAX_MOMENTS: u64 = 6;

/// Two writes, and how to get back to where they begin.
struct Pair {
    drafts: [Draft; 2],
    object: Object,
    /// The object under the name that each rename gives it.
    renamed: Vec<Object>,
    /// What makes the object. `None` for one that was there, and for two creates.
    create: Option<Draft>,
    queries: Vec<Query>,
}

/// What one order of a pair has led to.
struct Order {
    after_first: Seen,
    after_both: Seen,
    first_took_ms: u64,
}

impl Session<'_> {
    pub(super) async fn overlap_kind(&mut self, kind: &str) {
        // The first object of a kind shows who chooses its ids.
        self.lasting(kind, false).await;
        for drafts in self.pairs_of(kind) {
            if drafts.iter().all(|draft| self.has_known_end(draft))
                && let Some(pair) = self.pair(kind, drafts).await
                && self.overlap(&pair).await.is_none()
            {
                self.reset(&pair).await;
            }
        }
        self.overlap_neighbours(kind).await;
    }

    /// Writes that take effect at an unknown time cannot be put in an order.
    fn has_known_end(&self, draft: &Draft) -> bool {
        !self.memory.unobserved_routes.contains(&draft.route.name)
    }

    /// The first route with this role, if it is about an object as a whole.
    pub(super) fn plain_route(&self, kind: &str, role: Role) -> Option<Arc<Route>> {
        let route = self.model.first(kind, role);
        route.filter(|route| role == Role::Create || route.is_on_object())
    }

    fn pairs_of(&mut self, kind: &str) -> Vec<[Draft; 2]> {
        use Role::{Change, Create, Delete, Rename};
        let mut pairs = Vec::new();
        // An object whose id the product chooses cannot be made again under the same.
        if self
            .model
            .first(kind, Create)
            .is_some_and(|create| self.names_objects(&create))
        {
            for roles in [
                [Create, Create],
                [Change, Change],
                [Change, Rename],
                [Change, Delete],
                [Rename, Rename],
                [Rename, Delete],
            ] {
                let routes = roles.map(|role| self.plain_route(kind, role));
                if let [Some(one), Some(other)] = routes {
                    pairs.push([
                        self.plain_draft(&one, VIAS[0]),
                        self.plain_draft(&other, VIAS[1]),
                    ]);
                }
            }
        }
        for route in self.model.of_kind(kind, Change) {
            let tries = route.tries(&self.model.notes);
            if let Some(undoing) = tries
                .iter()
                .find(|it| it.undoes)
                .filter(|_| route.notes.existing || !self.is_foreign(kind))
            {
                pairs.push([
                    self.draft(&route, tries[0].clone(), VIAS[0]),
                    self.draft(&route, undoing.clone(), VIAS[1]),
                ]);
            }
        }
        pairs
    }

    async fn pair(&mut self, kind: &str, mut drafts: [Draft; 2]) -> Option<Pair> {
        let (mut object, mut create) = (self.subject(kind).await?, None);
        if drafts[0].route.role == Role::Create {
            drafts[1].number = drafts[0].number;
            object = object.renamed(drafts[0].name());
            let queries = vec![self.query_of(&object).await?];
            return Some(Pair {
                drafts,
                object,
                renamed: Vec::new(),
                create,
                queries,
            });
        }
        if let Some(route) = self
            .model
            .first(kind, Role::Create)
            .filter(|create| self.names_objects(create))
        {
            object = object.renamed(create.insert(self.plain_draft(&route, 0)).name());
        }
        let mut queries = self.watched(&drafts[0], &object).await;
        let renames = drafts.iter().filter(|draft| self.renames(draft));
        let renamed: Vec<Object> = renames.map(|draft| object.renamed(draft.name())).collect();
        for object in &renamed {
            queries.extend(self.query_of(object).await);
        }
        Some(Pair {
            drafts,
            object,
            renamed,
            create,
            queries,
        })
    }

    /// Brings about the state in which the pair begins, and returns that with the two writes.
    async fn begin(&mut self, pair: &Pair) -> Option<(Seen, [Write; 2])> {
        let [one, other] = &pair.drafts;
        self.drop_claims(pair);
        if let Some(create) = &pair.create {
            self.create(create, &pair.object.parent()).await?.1?;
        } else if self
            .prepare_each_member(one, &pair.object.parent())
            .await
            .is_some()
        {
            return None;
        }
        self.drop_claims(pair);
        self.remember_undo(one, &pair.object).await;
        let start = self.look(&pair.queries).await;
        let writes = [
            self.write(one, &pair.object, Some(&start)).await?,
            self.write(other, &pair.object, Some(&start)).await?,
        ];
        Some((start, writes))
    }

    /// The writes of a pair go past the claims, which would then be outdated.
    fn drop_claims(&mut self, pair: &Pair) {
        for object in pair.objects() {
            self.memory.claims.remove(&object);
        }
    }

    /// `None` if an object is left.
    async fn reset(&mut self, pair: &Pair) -> Option<()> {
        let last = &pair.drafts[1];
        if last.variant.undoes {
            self.apply_undoably(last, &mut pair.object.clone()).await;
        }
        if pair.create.is_some() || last.route.role == Role::Create {
            for object in pair.objects() {
                let query = self.query_of(&object).await?;
                if self.look(&[query]).await.reading.content(0).is_some()
                    && !self.discard(object).await
                {
                    return None;
                }
            }
        }
        Some(())
    }

    async fn in_order(&mut self, pair: &Pair, [first, second]: [usize; 2]) -> Option<Order> {
        let (_, writes) = self.begin(pair).await?;
        let sent = self.send(writes[first].clone()).await;
        let after_first = self.look(&pair.queries).await;
        let second_sent = self.send(writes[second].clone()).await;
        if [&sent, &second_sent]
            .iter()
            .any(|sent| sent.answer.is_deferral())
            || !pair.drafts.iter().all(|draft| self.has_known_end(draft))
        {
            return None;
        }
        let after_both = self.look(&pair.queries).await;
        self.reset(pair).await?;
        Some(Order {
            after_first,
            after_both,
            first_took_ms: sent.took_ms,
        })
    }

    async fn overlap(&mut self, pair: &Pair) -> Option<()> {
        let orders = [
            self.in_order(pair, [0, 1]).await?,
            self.in_order(pair, [1, 0]).await?,
        ];
        let took_ms = orders[0].first_took_ms;
        let moments = (took_ms / MOMENT_MS).clamp(2, MAX_MOMENTS);
        for delay_ms in (0..moments).map(|moment| took_ms * moment / moments) {
            let (start, writes) = self.begin(pair).await?;
            let sent = self.send_both(writes, delay_ms).await?;
            let number = sent[0].number;
            let [first_failed, second_failed] = sent.map(|sent| !sent.answer.is_success());
            let mut ends = vec![&orders[0].after_both, &orders[1].after_both];
            ends.extend(second_failed.then_some(&orders[0].after_first));
            ends.extend(first_failed.then_some(&orders[1].after_first));
            ends.extend((first_failed && second_failed).then_some(&start));
            self.read_like(
                after(number, pair.queries.clone()),
                Likeness::Overlapped,
                &ends,
            )
            .await;
            self.reset(pair).await?;
        }
        Some(())
    }
}

impl Pair {
    /// The object under each name that it may have.
    fn objects(&self) -> Vec<Object> {
        self.renamed.iter().chain([&self.object]).cloned().collect()
    }
}
