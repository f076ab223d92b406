//! What LXD and Incus promise for requests, and how a member gets its failure domain and its cluster group.

use std::time::Duration;

use harness_core::{
    holdings,
    meta::record::requests::{DocumentedRefusal, LEADER_TRANSFER, RequestRules},
};
use harness_lab::Node;
use hyper::Method;
use serde_json::json;
use tokio::time::{Instant, sleep};

use super::{Cluster, Flavor, refusals::TOO_FEW_VOTERS};
use crate::{
    sql,
    systems::rest_daemon::{POLL_INTERVAL, rest::RestError},
};

/// A join starts a daemon, makes its certificates and waits for a heartbeat, which takes half a minute on a busy machine.
const BOUND: Duration = Duration::from_secs(45);

pub(super) fn group_name(number: u64) -> String {
    format!("group-{number}")
}

impl<F: Flavor> Cluster<F> {
    pub(super) fn promised_requests(&self) -> RequestRules {
        let mut rules = sql::with_data_rules(RequestRules::new(BOUND, self.options.settle()));
        // The manuals name the forced removal for an offline member. A join and a plain removal notify every member
        // that has not been marked as offline yet.
        rules.removes_down_member = true;
        rules.with_member_down = vec![LEADER_TRANSFER.to_owned()];
        if self.options.holdings {
            rules
                .data_errors
                .extend([holdings::REFUSED, holdings::FAILED].map(str::to_owned));
        }
        rules
            // A member that has instances, images or volumes must be emptied first.
            .or_refused(DocumentedRefusal::of(&[]).with_kind("not-empty"))
            .or_refused(DocumentedRefusal::of(&[]).with_kind(TOO_FEW_VOTERS))
    }

    pub(super) async fn create_groups(
        &self,
        first: &Node,
        limit: Duration,
    ) -> Result<(), RestError> {
        for number in self.options.cluster_groups.distinct() {
            let group = json!({"name": group_name(number)});
            self.rest(
                first,
                &Method::POST,
                "/1.0/cluster/groups",
                Some(&group),
                limit,
            )
            .await?;
        }
        Ok(())
    }

    /// Gives a new member its failure domain and its cluster group, if the run has such.
    pub(super) async fn place_member(
        &self,
        member: &Node,
        limit: Duration,
    ) -> Result<(), RestError> {
        if self.options.failure_domains.is_empty() && self.options.cluster_groups.is_empty() {
            return Ok(());
        }
        let until = Instant::now() + limit;
        loop {
            let left = until.saturating_duration_since(Instant::now());
            match self.edit_member(member, left).await {
                // The request repeats the member's roles, and is refused if they have changed since they were read.
                Err(_) if Instant::now() + POLL_INTERVAL < until => sleep(POLL_INTERVAL).await,
                done => return done,
            }
        }
    }

    /// Does what `lxc cluster edit` does.
    async fn edit_member(&self, member: &Node, limit: Duration) -> Result<(), RestError> {
        let path = format!("/1.0/cluster/members/{}", member.member_name());
        let mut fields = self.rest(member, &Method::GET, &path, None, limit).await?;
        let Some(object) = fields.as_object_mut() else {
            return Err(RestError::Malformed("a member is not an object".to_owned()));
        };
        if let Some(domain) = self.options.failure_domains.of(member) {
            object.insert(
                "failure_domain".to_owned(),
                json!(format!("domain-{domain}")),
            );
        }
        if let Some(group) = self.options.cluster_groups.of(member) {
            object.insert("groups".to_owned(), json!(["default", group_name(group)]));
        }
        let edited = self.rest(member, &Method::PUT, &path, Some(&fields), limit);
        edited.await.map(drop)
    }
}
