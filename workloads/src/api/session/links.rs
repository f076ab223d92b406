//! Tests a product that has no description, by following the links in its answers.
//!
//! Each linked path is read twice. If the notes allow it, the linked object is also written back unchanged.

use std::collections::{BTreeSet, VecDeque};

use harness_checkers::api::{
    call::{Answer, Control, Likeness, Query, Request, Write},
    fields::Fields,
};
use serde_json::Value;

use super::{Session, calls::read_after, ids::is_usable_id, remarks::CANNOT_CREATE};
use crate::api::{client::get, description::is_path};

const MAX_LINKS: usize = 500;

struct Link {
    path: String,
    /// The path with `{name}` in place of each id, as a route has it. For a root from the notes, it equals `path`.
    form: String,
}

/// Returns the links in the answer to `path`. Only a path directly below `path` counts, because any other text with a slash
/// may be the name of a file.
fn child_links(path: &str, content: Option<&Value>) -> Vec<String> {
    let without_query = path.split('?').next().unwrap_or_default();
    let prefix = format!("{}/", without_query.trim_end_matches('/'));
    let is_child = |text: &str| {
        text.strip_prefix(&prefix).is_some_and(|rest| {
            !rest.contains('/') && rest.split('?').next().is_some_and(is_usable_id)
        })
    };
    let fields = content.map(Fields::of).unwrap_or_default();
    let texts = fields.0.into_values().flatten();
    texts
        .filter(|text| is_child(text) && is_path(text))
        .collect()
}

impl Session<'_> {
    /// Visits the paths breadth first, beginning with the notes' `links`.
    pub(super) async fn follow_links(&mut self) {
        let roots = self.model.notes.links.clone();
        let mut discovered: BTreeSet<String> = roots.iter().cloned().collect();
        let mut queue: VecDeque<Link> = roots
            .into_iter()
            .map(|path| Link {
                form: path.clone(),
                path,
            })
            .collect();
        while let Some(Link { path, form }) = queue.pop_front() {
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
            for child in child_links(&path, reading.content(0)) {
                if discovered.len() < MAX_LINKS && discovered.insert(child.clone()) {
                    queue.push_back(Link {
                        path: child,
                        form: format!("{}/{{name}}", form.trim_end_matches('/')),
                    });
                }
            }
            if path != form && self.memory.may_write {
                self.write_back(query, format!("PUT {form}")).await;
            }
        }
    }

    /// Through each member, writes back what that member has answered. The object must not change.
    async fn write_back(&mut self, query: Query, route: String) {
        let notes = self.model.notes.of_route(&route);
        if notes.leave_out.is_some() {
            return;
        }
        if !notes.existing {
            return self.add_remark(&route, CANNOT_CREATE).await;
        }
        let (queries, mut control) = (vec![query], None);
        for via in (self.members)() {
            let before = self.read_cached(&queries).await;
            let Some(content) = before
                .reading
                .answer(0, &via)
                .and_then(Answer::content)
                .filter(|content| content.is_object())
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
            let read = read_after(write, queries.clone());
            self.read_like(read, Likeness::WrittenBack, &[&before])
                .await;
        }
    }
}
