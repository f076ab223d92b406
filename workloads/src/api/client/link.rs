//! The addresses that responses name: of a redirect, a job, a new object or a further page.

use hyper::Uri;

use super::Caller;
use crate::api::description::is_path;

/// A path on a member.
pub(super) struct Target {
    pub member: String,
    /// It includes the query.
    pub path: String,
}

/// The path without its query, and without a slash at its end.
pub(super) fn bare_path(path: &str) -> &str {
    let bare = path.split_once('?').map_or(path, |(bare, _)| bare);
    bare.trim_end_matches('/')
}

/// Resolves a link against the path of the request that was answered with it.
fn resolve(link: &str, base: &str) -> Option<Uri> {
    let base = base.split_once('?').map_or(base, |(path, _)| path);
    let first_segment = link.split(['/', '?']).next()?;
    let whole = if link.starts_with("//") {
        format!("http:{link}")
    } else if link.starts_with('/') || first_segment.contains(':') {
        link.to_owned()
    } else if link.starts_with('?') {
        format!("{base}{link}")
    } else {
        format!("{}/{link}", base.rsplit_once('/')?.0)
    };
    whole.parse().ok()
}

fn path_of(uri: &Uri) -> Option<String> {
    let path = uri.path_and_query()?.as_str();
    is_path(path).then(|| path.to_owned())
}

/// The path and query of a link, whichever host it names.
pub(super) fn linked_path(link: &str, base: &str) -> Option<String> {
    path_of(&resolve(link, base)?)
}

impl Caller<'_> {
    /// Where a link in the response from `origin` leads. `None` unless that is the API of a member.
    pub(super) fn target_of(&self, link: &str, origin: &Target) -> Option<Target> {
        let uri = resolve(link, &origin.path)?;
        let member = match uri.host() {
            None => origin.member.clone(),
            Some(host) => {
                // The header `Host` of a request has no port, so a link that is made from it has none either.
                let is_api = uri.scheme_str() == Some("http")
                    && (uri.port_u16().is_none() || uri.port_u16() == self.notes.port);
                let member = self.members.member_at(host.trim_matches(['[', ']']));
                member.filter(|_| is_api)?
            }
        };
        let path = path_of(&uri)?;
        Some(Target { member, path })
    }
}
