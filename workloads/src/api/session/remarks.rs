//! Records why a route is left out, in whole or in part. The report's map of the routes shows these remarks.

use harness_checkers::api::call::Action;

use super::Session;
use crate::api::model::{Role, Route};

const READS_ONLY: &str = "the harness has not made these machines; add --api-writes";
pub(super) const NOT_OWN: &str = "the harness cannot create such an object; the note existing allows writes to one that is there";
const PAGED: &str =
    "its further pages are read only if an answer has a link or a token for the next one";
/// The parameters by which a client counts the pages of a list itself.
const PAGE_PARAMETERS: [&str; 5] = ["page", "offset", "skip", "marker", "after"];

impl Session<'_> {
    /// Records all routes. It is the first call of a run.
    pub(super) async fn describe(&mut self) {
        let routes = self.model.all_routes.iter();
        let remarks = routes
            .map(|route| (route.name.clone(), self.remark_on(route)))
            .collect();
        let number = self.next_number();
        self.call(number, Action::Describe(remarks)).await;
    }

    fn remark_on(&self, route: &Route) -> Option<String> {
        let remark = if route.role == Role::Read {
            let is_paged = PAGE_PARAMETERS.iter().any(|name| route.takes(name));
            is_paged.then_some(PAGED)
        } else if !self.memory.may_write {
            Some(READS_ONLY)
        } else {
            (self.is_foreign(&route.kind) && !route.notes.existing).then_some(NOT_OWN)
        };
        route.notes.leave_out.clone().or(remark.map(str::to_owned))
    }

    /// Records a remark that only an answer could give rise to. Each route gets at most one.
    pub(super) async fn explain(&mut self, route: &str, remark: &str) {
        if self.memory.explained_routes.insert(route.to_owned()) {
            let remarks = [(route.to_owned(), Some(remark.to_owned()))].into();
            let number = self.next_number();
            self.call(number, Action::Describe(remarks)).await;
        }
    }
}
