//! Parses SSH endpoints: `node1`, `ops@192.0.2.1`, `node1:2222`, `[fd00::1]:22`, `ssh://ops@node1`.

use std::{
    fmt,
    net::{IpAddr, ToSocketAddrs as _},
    time::Duration,
};

use serde::{
    Deserialize, Deserializer,
    de::{Error as _, SeqAccess, Visitor},
};

use crate::host::in_parallel;

/// Timeout for resolving all names.
const LOOKUP_LIMIT: Duration = Duration::from_secs(10);

/// Looks names up: the addresses of each, or why there are none.
pub(super) type Lookup = dyn Fn(Vec<String>) -> Vec<Result<Vec<IpAddr>, String>>;

/// A host with an optional user and port.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Endpoint {
    pub user: Option<String>,
    /// A name or an IP address, without brackets.
    pub host: String,
    pub port: Option<u16>,
}

impl Endpoint {
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        let refused = |why: &str| Err(format!("`{text}` {why}"));
        let rest = text.trim();
        let rest = rest.strip_prefix("ssh://").unwrap_or(rest);
        let rest = rest.strip_suffix('/').unwrap_or(rest);
        let (user, rest) = match rest.rsplit_once('@') {
            Some((user, rest)) => (Some(user.to_owned()), rest),
            None => (None, rest),
        };
        let colons = rest.matches(':').count();
        let (host, port) = if let Some(bracketed) = rest.strip_prefix('[') {
            match bracketed.split_once(']') {
                Some((host, "")) => (host, None),
                Some((host, port)) if port.starts_with(':') => (host, Some(&port[1..])),
                _ => return refused("has unbalanced brackets; write [fd00::1] or [fd00::1]:22"),
            }
        } else if colons == 1 {
            let (host, port) = rest.split_once(':').unwrap_or((rest, ""));
            (host, Some(port))
        } else {
            (rest, None)
        };
        if rest.contains(',') {
            return refused("names several hosts; only one can be used");
        }
        // A directory-service user name may contain `@`.
        let is_plain =
            |it: &str| !it.is_empty() && !it.contains(|c: char| c.is_whitespace() || c == '/');
        if !is_plain(host) || user.as_deref().is_some_and(|user| !is_plain(user)) {
            return refused("is not a host; write node1, ops@node1, node1:2222 or an IP address");
        }
        let port = match port.map(str::parse::<u16>) {
            None => None,
            Some(Ok(port)) if port > 0 => Some(port),
            Some(_) => {
                return refused(
                    "has no port after its colon; write a number from 1 to 65535, and an IPv6 address in brackets",
                );
            }
        };
        Ok(Self {
            user,
            host: host.to_owned(),
            port,
        })
    }
}

/// A host string. Also accepts an unquoted `[fd00::1]`, which YAML parses as a list.
#[derive(Clone, Debug, PartialEq, Eq, schemars::JsonSchema)]
pub(super) struct HostText(pub String);

impl<'de> Deserialize<'de> for HostText {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        from.deserialize_any(HostTextVisitor)
    }
}

struct HostTextVisitor;

impl<'de> Visitor<'de> for HostTextVisitor {
    type Value = HostText;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an IP address or a host's name")
    }

    fn visit_str<E>(self, text: &str) -> Result<HostText, E> {
        Ok(HostText(text.to_owned()))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<HostText, A::Error> {
        let first: Option<String> = items.next_element()?;
        match (first, items.next_element::<String>()?) {
            (Some(host), None) => Ok(HostText(format!("[{host}]"))),
            _ => Err(A::Error::custom(
                "a list is not allowed here; write one host",
            )),
        }
    }
}

/// Looks names up by the system's resolver, all at once.
pub(super) fn look_up(names: Vec<String>) -> Vec<Result<Vec<IpAddr>, String>> {
    let found = in_parallel(names, LOOKUP_LIMIT, |name: String| {
        let found = (name.as_str(), 0).to_socket_addrs();
        found
            .map(|all| all.map(|address| address.ip()).collect())
            .map_err(|error| error.to_string())
    });
    let late = || Err(format!("no answer within {} s", LOOKUP_LIMIT.as_secs()));
    found
        .into_iter()
        .map(|found| found.unwrap_or_else(late))
        .collect()
}

/// Picks the address that other nodes use, regardless of the order of `found`. Prefers IPv4, which every
/// fault supports; link-local addresses come last.
pub(super) fn preferred_address(mut found: Vec<IpAddr>) -> Option<IpAddr> {
    found.retain(|address| unreachable(*address).is_none());
    let of_link = |address: &IpAddr| matches!(address, IpAddr::V4(it) if it.is_link_local());
    found
        .into_iter()
        .min_by_key(|address| (of_link(address), *address))
}

/// Why other machines cannot reach an address. IPv4 link-local addresses are fine: they need no scope.
pub(super) fn unreachable(address: IpAddr) -> Option<&'static str> {
    let link_local = matches!(address, IpAddr::V6(it) if it.is_unicast_link_local());
    if address.is_loopback() {
        Some("it is a loopback address")
    } else if address.is_unspecified() || address.is_multicast() {
        Some("it is not a unicast address")
    } else if link_local {
        Some("it is link-local and needs an interface")
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_host_is_read_as_people_write_it() {
        for (text, user, host, port) in [
            ("node1", None, "node1", None),
            (" node1.example.org ", None, "node1.example.org", None),
            ("ops@192.0.2.1", Some("ops"), "192.0.2.1", None),
            ("ops@node1:2222", Some("ops"), "node1", Some(2222)),
            ("fd00::1", None, "fd00::1", None),
            ("[fd00::1]", None, "fd00::1", None),
            ("ops@[fd00::1]:22", Some("ops"), "fd00::1", Some(22)),
            ("ssh://ops@node1:22/", Some("ops"), "node1", Some(22)),
            (
                "me@corp.example@node1",
                Some("me@corp.example"),
                "node1",
                None,
            ),
        ] {
            let expected = Endpoint {
                user: user.map(ToOwned::to_owned),
                host: host.to_owned(),
                port,
            };
            assert_eq!(Endpoint::parse(text), Ok(expected), "{text}");
        }
        for text in [
            "",
            "@node1",
            "ops@",
            "node1:",
            "node1:0",
            "node1:99999",
            "[fd00::1",
            "a,b",
            "a b",
            "a/b",
            "http://a",
        ] {
            let message = Endpoint::parse(text).unwrap_err();
            assert!(
                message.contains("write") || message.contains("one can"),
                "{text}: {message}"
            );
        }
    }

    #[test]
    fn the_address_of_a_name_does_not_depend_on_the_order_of_the_answer() {
        let all =
            |text: &str| -> Vec<IpAddr> { text.split(' ').map(|it| it.parse().unwrap()).collect() };
        for (found, expected) in [
            ("fd00::1 192.0.2.9 192.0.2.2", Some("192.0.2.2")),
            ("192.0.2.2 192.0.2.9 fd00::1", Some("192.0.2.2")),
            ("127.0.1.1 fd00::1", Some("fd00::1")),
            ("169.254.0.7 192.0.2.2", Some("192.0.2.2")),
            ("169.254.0.7 127.0.1.1", Some("169.254.0.7")),
            ("127.0.1.1 ::1 fe80::1", None),
        ] {
            assert_eq!(
                preferred_address(all(found)),
                expected.map(|it| it.parse().unwrap()),
                "{found}"
            );
        }
    }

    #[test]
    fn names_are_looked_up() {
        let found = look_up(vec![
            "localhost".into(),
            "192.0.2.7".into(),
            "no such name".into(),
        ]);
        assert!(found[0].as_ref().unwrap().iter().all(IpAddr::is_loopback));
        assert_eq!(found[1], Ok(vec!["192.0.2.7".parse().unwrap()]));
        assert!(found[2].is_err());
    }
}
