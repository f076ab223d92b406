//! How supervised processes ended: the exit records and core dumps on a node.

use harness_capabilities::CapabilityError;
use harness_core::meta::ProcessExit;
use harness_lab::{Node, cores::FIND_NAMES};
use serde::Deserialize;

use super::{SCRIPT_TIMEOUT, Supervised, script};
use crate::systems::CoreDump;

/// `exit.json`, as the agent's supervisor writes it.
#[derive(Debug, Deserialize)]
pub(super) struct ExitFile {
    pub(super) pid: u32,
    code: Option<i32>,
    signal: Option<i32>,
    #[serde(default)]
    core: bool,
    #[serde(default)]
    wall_ns: u64,
}

impl ExitFile {
    pub(super) fn describe(&self) -> String {
        match (self.code, self.signal) {
            (_, Some(signal)) => format!("ended by signal {signal}"),
            (Some(code), _) => format!("exited with code {code}"),
            _ => "ended in an unknown way".to_owned(),
        }
    }
}

pub(super) fn exits_in(text: &str) -> Vec<ExitFile> {
    text.lines()
        .filter_map(|line| serde_json::from_str(line.trim()).ok())
        .collect()
}

/// A daemon on dqlite refuses to start with these words while other members have a newer release.
const BEHIND: &str = "version is behind, please upgrade";

/// Each exit with code 1 prints one of `errors`. If their numbers differ, none can be assigned.
fn excuse_those_behind(exits: &mut [ProcessExit], errors: &[&str]) {
    let failed = Vec::from_iter(exits.iter_mut().filter(|exit| exit.code == Some(1)));
    if failed.len() == errors.len() {
        for (exit, error) in failed.into_iter().zip(errors) {
            exit.expected = error.contains(BEHIND);
        }
    }
}

impl Supervised {
    /// The exits of a daemon whose members must all have one release. A refusal to start for that reason is expected.
    pub(in crate::systems) async fn read_exits_of_one_release(
        &self,
        node: &Node,
    ) -> Result<Vec<ProcessExit>, CapabilityError> {
        let mut exits = self.read_exits(node).await?;
        if exits.iter().any(|exit| exit.code == Some(1)) {
            let search = format!("grep -a '^Error: ' {} || true", self.log_file().display());
            let errors = script(node, "search its log", search, SCRIPT_TIMEOUT).await?;
            excuse_those_behind(&mut exits, &Vec::from_iter(errors.lines()));
        }
        Ok(exits)
    }

    /// The process exits on a node so far, oldest first.
    pub(in crate::systems) async fn read_exits(
        &self,
        node: &Node,
    ) -> Result<Vec<ProcessExit>, CapabilityError> {
        let text = script(
            node,
            &format!("read how {} ended", self.program),
            format!(
                "cat {} {} 2>/dev/null || true",
                self.exits_file().display(),
                self.exit_file().display()
            ),
            SCRIPT_TIMEOUT,
        )
        .await?;
        Ok(exits_in(&text)
            .into_iter()
            .map(|exit| ProcessExit {
                pid: exit.pid,
                code: exit.code,
                signal: exit.signal,
                core: exit.core,
                wall_ns: exit.wall_ns,
                expected: false,
            })
            .collect())
    }

    pub(in crate::systems) async fn core_dumps(
        &self,
        node: &Node,
    ) -> Result<Vec<CoreDump>, CapabilityError> {
        // The supervisor starts the program in `/`, and one that is not root's goes to `run`; a relative `core_pattern` puts dumps there.
        let found = script(
            node,
            "look for core dumps",
            format!(
                "find / {0} {0}/run /var/crash /var/lib/systemd/coredump -xdev -maxdepth 1 -type f {FIND_NAMES} -printf '%T@ %p\\n' 2>/dev/null || true",
                self.base
            ),
            SCRIPT_TIMEOUT * 2,
        )
        .await?;
        Ok(found.lines().filter_map(core_dump).collect())
    }
}

/// A line of `find`: seconds since 1970 with a fraction, and a path.
fn core_dump(line: &str) -> Option<CoreDump> {
    let (seconds, path) = line.split_once(' ')?;
    let (whole, fraction) = seconds.split_once('.').unwrap_or((seconds, ""));
    let nanoseconds: String = fraction
        .chars()
        .chain("000000000".chars())
        .take(9)
        .collect();
    Some(CoreDump {
        path: path.into(),
        wall_ns: format!("{whole}{nanoseconds}").parse().ok()?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_exit_of_a_member_that_is_behind_is_excused() {
        let behind =
            "Error: failed to ensure schema: This node's version is behind, please upgrade";
        for (errors, expected) in [
            (
                vec![behind, "Error: database is locked"],
                [true, false, false],
            ),
            (vec![behind], [false; 3]),
        ] {
            let mut exits = [1, 2, 1].map(|code| ProcessExit {
                pid: 1,
                code: Some(code),
                signal: None,
                core: false,
                wall_ns: 0,
                expected: false,
            });
            excuse_those_behind(&mut exits, &errors);
            assert_eq!(exits.map(|exit| exit.expected), expected);
        }
    }

    #[test]
    fn a_core_dump_is_a_time_and_a_path() {
        for (line, expected) in [
            (
                "1795346672.0189410650 /core",
                Some((1_795_346_672_018_941_065, "/core")),
            ),
            (
                "1795346672 /a core",
                Some((1_795_346_672_000_000_000, "/a core")),
            ),
            ("/core", None),
        ] {
            let dump = core_dump(line);
            let expected = expected.map(|(wall_ns, path)| CoreDump {
                path: path.into(),
                wall_ns,
            });
            assert_eq!(dump, expected, "{line}");
        }
    }

    #[test]
    fn exit_records_are_parsed_and_other_lines_skipped() {
        let text = "gone 7\n{\"pid\":7,\"signal\":9,\"core\":false,\"wall_ns\":5}\n\n{\"pid\":8,\"code\":2}\n";
        let exits = exits_in(text);
        assert_eq!(exits.len(), 2);
        assert_eq!(exits[0].describe(), "ended by signal 9");
        assert_eq!(exits[1].describe(), "exited with code 2");
    }
}
