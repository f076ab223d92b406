//! Without a description: follows the links in the answers, and writes a linked object back as it is if the notes allow that.

use std::collections::{BTreeSet, VecDeque};

use harness_checkers::api::{
    call::{Answer, Control, Likeness, Query, Request, Write},
    fields::Fields,
};

use super::{Session, calls::after, ids::is_usable_id, remarks::NOT_OWN};
use crate::api::{client::get, description::is_path};

const MAX_LINKS: usize = 500;

impl Session<'_> {
    /// A link is a path just below the one whose answer has it. Any other text with a slash may be a file.
    pub(super) async fn follow_links(&mut self) {
        let roots = self.model.notes.links.clone();
        let mut seen = BTreeSet::from_iter(roots.clone());
        let mut waiting =
            VecDeque::from_iter(roots.iter().map(|path| (path.clone(), path.clone())));
        while let Some((path, form)) = waiting.pop_front() {
            let request = Request {
                route: format!("GET {form}"),
                ..get(&path)
            };
            let notes = self.model.notes.of_route(&request.route);
            if notes.leave_out.is_some() {
                continue;
            }
            let query = Query {
                request,
                local: notes.local,
                varies: notes.varies,
                ..Query::default()
            };
            let reading = self.read_twice(query.clone()).await.reading;
            let fields = reading.content(0).map(Fields::of).unwrap_or_default();
            let prefix = format!(
                "{}/",
                path.split('?')
                    .next()
                    .unwrap_or_default()
                    .trim_end_matches('/')
            );
            for link in fields.0.into_values().flatten() {
                let is_below = link.strip_prefix(&prefix).is_some_and(|rest| {
                    !rest.contains('/') && rest.split('?').next().is_some_and(is_usable_id)
                });
                if is_below && is_path(&link) && seen.len() < MAX_LINKS && seen.insert(link.clone())
                {
                    waiting.push_back((link, format!("{}/{{name}}", form.trim_end_matches('/'))));
                }
            }
            if path != form && self.memory.may_write {
                self.write_back(query, format!("PUT {form}")).await;
            }
        }
    }

    async fn write_back(&mut self, query: Query, route: String) {
        let notes = self.model.notes.of_route(&route);
        if notes.leave_out.is_some() {
            return;
        }
        if !notes.existing {
            return self.explain(&route, NOT_OWN).await;
        }
        let (queries, mut control) = (vec![query], None);
        for via in (self.members)() {
            let before = self.look(&queries).await;
            let Some(content) = before
                .reading
                .answer(0, &via)
                .and_then(Answer::content)
                .filter(|it| it.is_object())
            else {
                continue;
            };
            let request = Request {
                route: route.clone(),
                method: "PUT".to_owned(),
                body: Some(content.clone()),
                ..queries[0].request.clone()
            };
            let write = self
                .send(Write {
                    request,
                    via,
                    control,
                })
                .await
                .number;
            control.get_or_insert(Control::OtherMember {
                write,
                since: write,
            });
            self.read_like(
                after(write, queries.clone()),
                Likeness::WrittenBack,
                &[&before],
            )
            .await;
        }
    }
}
