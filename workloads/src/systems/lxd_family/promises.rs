//! What LXD and Incus promise for requests, and how a member gets its failure domain.

use std::time::Duration;

use harness_core::meta::record::requests::{DocumentedRefusal, LEADER_TRANSFER, RequestRules};
use harness_lab::Node;
use hyper::Method;
use serde_json::json;
use tokio::time::{Instant, sleep};

use super::{Cluster, Flavor};
use crate::{
    sql,
    systems::rest_daemon::{POLL_INTERVAL, rest::RestError},
};

/// A join starts a daemon, makes its certificates and waits for a heartbeat, which takes half a minute on a busy machine.
const BOUND: Duration = Duration::from_secs(45);

impl<F: Flavor> Cluster<F> {
    pub(super) fn promised_requests(&self) -> RequestRules {
        let mut rules = sql::with_data_rules(RequestRules::new(BOUND, self.options.settle()));
        // The manuals name the forced removal for an offline member. A join and a plain removal notify every member
        // that has not been marked as offline yet.
        rules.removes_down_member = true;
        rules.with_member_down = vec![LEADER_TRANSFER.to_owned()];
        // A member that has instances, images or volumes must be emptied first.
        rules.or_refused(DocumentedRefusal::of(&[]).with_kind("not-empty"))
    }

    /// Gives a new member its failure domain, if the run has such domains.
    pub(super) async fn set_failure_domain(
        &self,
        member: &Node,
        limit: Duration,
    ) -> Result<(), RestError> {
        let Some(domain) = self.options.failure_domains.of(member) else {
            return Ok(());
        };
        let until = Instant::now() + limit;
        loop {
            let left = until.saturating_duration_since(Instant::now());
            match self.edit_failure_domain(member, domain, left).await {
                // The request repeats the member's roles, and is refused if they have changed since they were read.
                Err(_) if Instant::now() + POLL_INTERVAL < until => sleep(POLL_INTERVAL).await,
                done => return done,
            }
        }
    }

    /// Does what `lxc cluster edit` does.
    async fn edit_failure_domain(
        &self,
        member: &Node,
        domain: u64,
        limit: Duration,
    ) -> Result<(), RestError> {
        let path = format!("/1.0/cluster/members/{}", member.member_name());
        let mut fields = self.rest(member, &Method::GET, &path, None, limit).await?;
        let Some(object) = fields.as_object_mut() else {
            return Err(RestError::Malformed("a member is not an object".to_owned()));
        };
        object.insert(
            "failure_domain".to_owned(),
            json!(format!("domain-{domain}")),
        );
        let edited = self.rest(member, &Method::PUT, &path, Some(&fields), limit);
        edited.await.map(drop)
    }
}
