//! Tours of go-dqlite's interface. A member needs little of that interface, and products use all of it.
//!
//! `dqlite-app --tour` makes a tour, beside the node's daemon. `app/forky/tours` has the checks.

use std::time::Duration;

use harness_capabilities::ChangeError;
use harness_core::{event::WRONG_ANSWER, frame::DAEMON_VARIABLES_FILE};
use harness_lab::{Exec, Node, shell::quote};

use super::{Dqlite, app, paths};
use crate::{
    client::op_error,
    procedures::own,
    systems::{from_file, procedures::not_offered},
};

/// Each name with its summary.
const TOURS: [(&str, &str); 12] = [
    (
        "tour-values",
        "writes and reads each type of value through the driver",
    ),
    (
        "tour-statements",
        "uses results, errors and transactions through the driver",
    ),
    (
        "tour-connections",
        "breaks and delays a client's connections, and searches for the leader among bad peers",
    ),
    (
        "tour-members",
        "changes members rightly and wrongly, and uses the stores of nodes",
    ),
    (
        "tour-roles",
        "gives, hands over and replaces roles, with failure domains and weights",
    ),
    (
        "tour-transports",
        "forms clusters over TCP, TLS, IPv6 and abstract sockets",
    ),
    (
        "tour-options",
        "starts nodes with extreme and wrong options, addresses and folders",
    ),
    (
        "tour-storage",
        "takes snapshots, dumps, deletes, recovers and damages databases",
    ),
    (
        "tour-contention",
        "lets writers wait for each other, with a busy timeout",
    ),
    (
        "tour-wire",
        "sends requests in older forms, in pieces and to the wrong node, and hangs up",
    ),
    (
        "tour-leaks",
        "repeats each request, and measures the memory that stays allocated",
    ),
    (
        "tour-native",
        "uses the servers, the roles and the settings that only dqlite's C interface has",
    ),
];

/// What the `dqlite-app` of an earlier harness answers.
const UNKNOWN_FLAG: &str = "flag provided but not defined";
/// A crash prints its cause first, and then every goroutine.
const SHOWN_CHARS: usize = 500;

pub(crate) fn register_procedures() {
    for (name, summary) in TOURS {
        own::register_for_survey(name, summary);
    }
}

pub(super) fn is_tour(name: &str) -> bool {
    TOURS.iter().any(|(own, _)| *own == name)
}

impl Dqlite {
    /// Returns the evidence.
    pub(super) async fn make_tour(
        &self,
        name: &str,
        node: &Node,
        members: &[Node],
        limit: Duration,
    ) -> Result<String, ChangeError> {
        let addresses = Vec::from_iter(members.iter().map(paths::db_address)).join(",");
        // A library with a sanitizer needs the variables of the daemons.
        let script = format!(
            "set -a; [ ! -r {DAEMON_VARIABLES_FILE} ] || . {DAEMON_VARIABLES_FILE}; exec {} --tour {} --join {}",
            app::PROGRAM,
            quote(name),
            quote(&addresses)
        );
        let exec = Exec {
            env: self.environment_without_traces(),
            ..Exec::shell(script).timeout(limit)
        };
        let answer = from_file::answer(name, node, exec).await;
        let answer = answer.map_err(ChangeError::Indeterminate)?;
        if answer.code == 0 {
            return Ok(Vec::from_iter(answer.stdout.lines()).join("; "));
        }
        if answer.all.starts_with(UNKNOWN_FLAG) {
            return not_offered();
        }
        let message = failure_message(&answer.all[answer.stdout.len()..]);
        Err(ChangeError::Indeterminate(op_error(WRONG_ANSWER, message)))
    }
}

/// A report takes the cause from the first line of a message, so the stack of a crash gets a second line.
fn failure_message(stderr: &str) -> String {
    let one_line = |text: &str| Vec::from_iter(text.split_whitespace()).join(" ");
    let stderr = stderr.trim_start_matches("Error: ");
    let message = match stderr.find("\ngoroutine ").map(|at| stderr.split_at(at)) {
        Some((cause, stack)) => format!("{}\n{}", one_line(cause), one_line(stack)),
        None => one_line(stderr),
    };
    format!("{message:.SHOWN_CHARS$}")
}

#[cfg(test)]
mod tests {
    use harness_config::options::Values;

    use super::{super::DESCRIPTOR, *};

    #[test]
    fn the_program_has_the_same_tours() {
        let program = include_str!("app/forky/tours/tours.go");
        assert_eq!(program.matches("\"tour-").count(), TOURS.len());
        for (name, _) in TOURS {
            assert!(program.contains(&format!("{name:?}:")), "{name}");
        }
    }

    #[test]
    fn the_first_line_of_a_failure_has_its_cause_and_no_stack() {
        let crash = "SIGSEGV: segmentation violation\nPC=0x7f\n\ngoroutine 9 [syscall]:\nruntime.cgocall()\n";
        assert_eq!(
            failure_message(crash),
            "SIGSEGV: segmentation violation PC=0x7f\ngoroutine 9 [syscall]: runtime.cgocall()"
        );
        assert_eq!(failure_message("Error: got\n  2 rows\n"), "got 2 rows");
    }

    #[test]
    fn only_the_app_on_forky_offers_tours() {
        for (system, suite, is_offered) in [
            ("dqlite@app", "forky", true),
            ("dqlite@app", "trixie", false),
            ("dqlite", "forky", false),
        ] {
            let mut values = Values::default();
            values.set("system", system);
            values.set("suite", suite);
            let configured = DESCRIPTOR.with_options(&mut values).unwrap();
            let procedures = configured.on(&[]).procedures().unwrap();
            assert_eq!(
                procedures.has_own("tour-values"),
                is_offered,
                "{system} {suite}"
            );
            assert!(!procedures.has_own("tour-trust"));
        }
    }
}
