//! Whether a node bootstraps or joins a cluster, and the resulting arguments.
//!
//! go-dqlite (1.11.5, 2.0.0, 3.0.4) reads `--join` only while its folder is empty, and bootstraps a new
//! cluster if the flag is missing. Afterwards it relies on `info.yaml` and `cluster.yaml`. A first node that
//! was removed and wiped must join like any other, so each node has a file that records its mode. A node
//! without that file is never started.
//!
//! A joiner gets the addresses of all members. A stand-by or spare does not know the leader, so a joiner with
//! only such an address would retry forever with `no known leader`.

/// How a node came into a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NodeOrigin {
    Bootstrap,
    /// The addresses to join, the preferred member first.
    Join(Vec<String>),
}

impl NodeOrigin {
    /// The word for [`NodeOrigin::Bootstrap`] in the file.
    pub const BOOTSTRAP: &'static str = "bootstrap";
    /// The word before the addresses in the file.
    pub const JOIN: &'static str = "join";
    /// The flag of `dqlite-demo`.
    pub const JOIN_FLAG: &'static str = "--join";

    /// The file's contents without the newline: `bootstrap`, or `join 10.0.0.1:9001,10.0.0.2:9001`.
    pub fn encode(&self) -> String {
        match self {
            Self::Bootstrap => Self::BOOTSTRAP.to_owned(),
            Self::Join(addresses) => format!("{} {}", Self::JOIN, addresses.join(",")),
        }
    }

    /// Returns `None` for empty or malformed text.
    pub fn decode(text: &str) -> Option<Self> {
        let text = text.trim();
        if text == Self::BOOTSTRAP {
            return Some(Self::Bootstrap);
        }
        let addresses = text.strip_prefix(Self::JOIN)?.strip_prefix(' ')?;
        let addresses: Vec<String> = addresses
            .split(',')
            .map(|address| address.trim().to_owned())
            .collect();
        let is_whole = addresses.iter().all(|address| !address.is_empty());
        is_whole.then_some(Self::Join(addresses))
    }

    /// Additional arguments for the program.
    pub fn arguments(&self) -> Vec<String> {
        match self {
            Self::Bootstrap => Vec::new(),
            Self::Join(addresses) => vec![Self::JOIN_FLAG.to_owned(), addresses.join(",")],
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn origin_round_trips_and_rejects_malformed_text() {
        let join = NodeOrigin::Join(vec!["10.0.0.1:9001".into(), "10.0.0.2:9001".into()]);
        for origin in [NodeOrigin::Bootstrap, join.clone()] {
            assert_eq!(
                NodeOrigin::decode(&format!("{}\n", origin.encode())),
                Some(origin)
            );
        }
        assert_eq!(join.encode(), "join 10.0.0.1:9001,10.0.0.2:9001");
        for text in [
            "",
            "\n",
            "join",
            "join ",
            "join a,,b",
            "joina",
            "bootstraps",
        ] {
            assert_eq!(NodeOrigin::decode(text), None, "{text:?}");
        }
    }

    #[test]
    fn only_a_joiner_gets_the_join_flag() {
        assert!(NodeOrigin::Bootstrap.arguments().is_empty());
        let join = NodeOrigin::Join(vec!["10.0.0.1:9001".into(), "10.0.0.2:9001".into()]);
        assert_eq!(join.arguments(), ["--join", "10.0.0.1:9001,10.0.0.2:9001"]);
    }
}
