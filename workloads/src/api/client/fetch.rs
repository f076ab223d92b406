//! Gets the response to one request: follows redirects to members, and sends the request again after a 429.

use std::time::Duration;

use harness_checkers::api::call::{Answer, Request};
use harness_checkers::internal::REDIRECTS;
use harness_core::text::clip;
use hyper::{
    Response, StatusCode,
    body::Bytes,
    header::{HeaderName, LOCATION, RETRY_AFTER},
};
use tokio::time::sleep;

use super::{
    Caller,
    link::{Target, bare_path},
};

const MAX_REDIRECTS: usize = 5;
/// The pause after a 429 without `Retry-After`, and the shortest after any.
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// The longest that one request waits in all because of 429.
const THROTTLE_LIMIT: Duration = Duration::from_secs(10);
const SHOWN_LINK_BYTES: usize = 200;

pub struct Fetched {
    pub response: Response<Bytes>,
    /// Where the response came from, after all redirects.
    pub(super) origin: Target,
}

impl Fetched {
    pub(super) fn header(&self, name: HeaderName) -> Option<&str> {
        self.response.headers().get(name)?.to_str().ok()
    }

    /// `None` unless the member asks to repeat the request later.
    fn retry_pause(&self) -> Option<Duration> {
        let seconds = self.header(RETRY_AFTER).and_then(|text| text.parse().ok());
        let pause = Duration::from_secs(seconds.unwrap_or(0)).max(RETRY_PAUSE);
        (self.response.status() == StatusCode::TOO_MANY_REQUESTS).then_some(pause)
    }
}

impl Caller<'_> {
    /// The error is the answer of a request that has no response of its own.
    pub async fn fetch(
        &self,
        member: &str,
        request: &Request,
        limit: Duration,
    ) -> Result<Fetched, Answer> {
        let mut time_left = THROTTLE_LIMIT;
        loop {
            let fetched = self.follow_redirects(member, request, limit).await?;
            match fetched.retry_pause() {
                Some(pause) if pause <= time_left => {
                    time_left -= pause;
                    sleep(pause).await;
                }
                _ => return Ok(fetched),
            }
        }
    }

    async fn follow_redirects(
        &self,
        member: &str,
        request: &Request,
        limit: Duration,
    ) -> Result<Fetched, Answer> {
        let mut target = Target {
            member: member.to_owned(),
            path: request.path.clone(),
        };
        for _ in 0..=MAX_REDIRECTS {
            let sent = Request {
                path: target.path.clone(),
                ..request.clone()
            };
            let fetched = Fetched {
                response: self.members.send(&target.member, &sent, limit).await?,
                origin: target,
            };
            match self.redirect_of(&fetched, request)? {
                Some(next) => target = next,
                None => return Ok(fetched),
            }
        }
        Err(Answer::Refusal {
            status: StatusCode::LOOP_DETECTED.as_u16(),
            message: format!("the request was redirected more than {MAX_REDIRECTS} times"),
        })
    }

    /// `None` if the response is no redirect, and an error if it is one that must not be followed.
    ///
    /// A write keeps its path, since another one may name an object that is not the run's, or a route that is left out.
    fn redirect_of(&self, fetched: &Fetched, request: &Request) -> Result<Option<Target>, Answer> {
        let status = fetched.response.status().as_u16();
        let link = fetched.header(LOCATION);
        let Some(link) = link.filter(|_| REDIRECTS.contains(&status)) else {
            return Ok(None);
        };
        let not_followed = |why: &str| Answer::Refusal {
            status,
            message: format!("the redirect {why}: {}", clip(link, SHOWN_LINK_BYTES)),
        };
        let target = self
            .target_of(link, &fetched.origin)
            .ok_or_else(|| not_followed("leads to no member"))?;
        let is_read = ["GET", "HEAD"].contains(&request.method.as_str());
        if !is_read && bare_path(&target.path) != bare_path(&request.path) {
            return Err(not_followed("leads a write to another path"));
        }
        Ok(Some(target))
    }
}
