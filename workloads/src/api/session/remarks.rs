//! Records why a route is left out, in whole or in part. The report's map of the routes shows these remarks.

use harness_checkers::api::call::Action;

use super::Session;
use crate::api::model::{Role, Route};

const READS_ONLY: &str = "the harness has not made these machines; add --api-writes";
pub(super) const CANNOT_CREATE: &str = "the harness cannot create such an object; the note existing allows writes to one that is there";
const PAGED: &str =
    "its further pages are read only if an answer has a link or a token for the next one";
/// The parameters by which a client counts the pages of a list itself.
const PAGE_PARAMETERS: [&str; 5] = ["page", "offset", "skip", "marker", "after"];

impl Session<'_> {
    /// Records all routes in the history, each with its remark if it has one. This is the first call of a run.
    pub(super) async fn record_routes(&mut self) {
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
            (self.cannot_create(&route.kind) && !route.notes.existing).then_some(CANNOT_CREATE)
        };
        route.notes.leave_out.clone().or(remark.map(str::to_owned))
    }

    /// Records a remark whose reason has shown only during the run. Each route gets at most one such remark.
    pub(super) async fn add_remark(&mut self, route: &str, remark: &str) {
        if self.memory.remarked_routes.insert(route.to_owned()) {
            let remarks = [(route.to_owned(), Some(remark.to_owned()))].into();
            let number = self.next_number();
            self.call(number, Action::Describe(remarks)).await;
        }
    }
}
