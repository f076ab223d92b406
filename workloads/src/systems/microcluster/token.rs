//! Join tokens: issuing and revoking them, and the order of the members in them.

use std::time::Duration;

use base64::{Engine as _, prelude::BASE64_STANDARD};
use futures_util::future::join_all;
use harness_core::{length, order::OrderBy};
use harness_lab::Node;
use hyper::Method;
use serde_json::{Value, json};
use tokio::time::{Instant, timeout};

use super::{Microcluster, PROCESS, TOKEN_PATHS, membership::left};
use crate::systems::rest_daemon::rest::RestError;

/// A node that has not said by then whether its daemon runs keeps its place in a token.
const LOOK_LIMIT: Duration = Duration::from_millis(500);

impl Microcluster {
    pub(super) async fn token(
        &self,
        via: &Node,
        name: &str,
        until: Instant,
    ) -> Result<String, RestError> {
        self.expiring_token(via, name, Duration::ZERO, until).await
    }

    pub(super) async fn revoke_token(
        &self,
        via: &Node,
        name: &str,
        until: Instant,
    ) -> Result<(), RestError> {
        let name = self.options.member_name(name);
        let [v2, v3] = TOKEN_PATHS.map(|folder| format!("{folder}/{name}"));
        self.rest_versioned(via, &Method::DELETE, [&v2, &v3], None, left(until))
            .await
            .map(drop)
    }

    /// A token with the lifetime zero never expires. A name has one token at a time, so one that a failed join left
    /// unused is revoked.
    pub(super) async fn expiring_token(
        &self,
        via: &Node,
        name: &str,
        lifetime: Duration,
        until: Instant,
    ) -> Result<String, RestError> {
        let request = json!({
            "name": self.options.member_name(name),
            "expire_after": length::ns(lifetime),
        });
        let issue = || {
            self.rest(
                via,
                &Method::POST,
                "/core/control/tokens",
                Some(&request),
                left(until),
            )
        };
        let token = match issue().await {
            Err(error)
                if error.message_contains("UNIQUE constraint")
                    || error.message_contains("already exists") =>
            {
                self.revoke_token(via, name, until).await?;
                issue().await?
            }
            answer => answer?,
        };
        serde_json::from_value(token).map_err(|error| RestError::Malformed(error.to_string()))
    }

    /// The library lists the members in random order, and a joiner asks them in that order. This is the order that
    /// asks most of the joiner, so that a defect in passing over a member shows in every such join.
    pub(super) async fn with_down_members_first(&self, token: &str) -> String {
        let looks = self.nodes.iter().map(async |node| {
            let running = timeout(LOOK_LIMIT, PROCESS.running_by_files(node)).await;
            matches!(running, Ok(Ok(None))).then(|| self.address(node))
        });
        let down = Vec::from_iter(join_all(looks).await.into_iter().flatten());
        with_first(token, &down).unwrap_or_else(|| token.to_owned())
    }
}

/// `None` if the token has none of these addresses, or has another format than the library's.
fn with_first(token: &str, first: &[String]) -> Option<String> {
    let mut fields: Value = serde_json::from_slice(&BASE64_STANDARD.decode(token).ok()?).ok()?;
    let addresses = fields.get_mut("join_addresses")?.as_array_mut()?;
    let is_first = |address: &Value| first.iter().any(|it| address == it);
    addresses.order_by_key(|address| !is_first(address));
    is_first(addresses.first()?).then(|| BASE64_STANDARD.encode(fields.to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_order_of_a_token_changes() {
        let token = |addresses: [&str; 3]| {
            BASE64_STANDARD.encode(json!({"secret": "s", "join_addresses": addresses}).to_string())
        };
        let issued = token(["c:1", "a:1", "b:1"]);
        let with = |token: &str, down: &str| with_first(token, &[down.to_owned()]);
        assert_eq!(with(&issued, "b:1"), Some(token(["b:1", "c:1", "a:1"])));
        assert_eq!(with(&issued, "d:1"), None);
        assert_eq!(with("no token", "b:1"), None);
    }
}
