//! Runs the command of a `shell` step. Every such step comes here, whether or not its output is compared.
//!
//! A command that the shell cannot run has asked the product nothing. Its failure is a mistake of the step, and never
//! the refusal that `assert: fail` demands.

use std::time::Duration;

use harness_lab::{Exec, ExitStatus, Node, Output, remedy::chain};

use super::asker::Values;
use crate::{scenario::Expected, systems::System};

/// The shell's `$0`. It begins each message of the shell, which is thus told from the output of the product.
const SHELL_NAME: &str = "harness-step";
/// The exit codes that POSIX gives to a command that is not executable, and to one that is not found.
const CODES_OF_SHELL: [i32; 2] = [126, 127];
/// How dash, bash and BusyBox report a mistake in a script. In a pipeline or after `!`, the exit code does not show it.
const MISTAKES: [&str; 6] = [
    ": not found",
    ": command not found",
    ": parameter not set",
    ": unbound variable",
    "Syntax error",
    "syntax error",
];
/// How much of the shell's message is quoted.
const QUOTED_CHARS: usize = 200;

pub struct Command<'a> {
    pub script: &'a str,
    /// They become variables of the shell.
    pub values: &'a Values,
    pub limit: Duration,
    pub expected: Expected,
}

/// Why a step has not asked the product.
pub enum Unasked {
    /// The shell could not run the command, so another try would end alike.
    Mistake(String),
    /// Any other reason, such as a node that cannot be reached.
    Hindered(String),
}

impl From<String> for Unasked {
    fn from(why: String) -> Self {
        Self::Hindered(why)
    }
}

impl From<Unasked> for String {
    fn from(unasked: Unasked) -> Self {
        let (Unasked::Mistake(why) | Unasked::Hindered(why)) = unasked;
        why
    }
}

impl Command<'_> {
    pub async fn run(&self, system: &dyn System, node: &Node) -> Result<Output, Unasked> {
        let exec = self.exec(shell_variables(system, node));
        let output = node.transport.exec(exec).await;
        let output = output.map_err(|error| chain(&error))?;
        self.require_no_mistake(output).map_err(Unasked::Mistake)
    }

    fn exec(&self, mut variables: Vec<(String, String)>) -> Exec {
        let values = self.values.clone().into_iter();
        variables.extend(values.filter(|(name, _)| !name.contains('-')));
        // With `-u`, the shell stops before it would run `rm -r p-$uniqe` as `rm -r p-`.
        let flags = if names_missing_value(self.script, &variables) {
            "-uc"
        } else {
            "-c"
        };
        let mut exec = Exec::new(["/bin/sh", flags, self.script, SHELL_NAME]).timeout(self.limit);
        exec.env = variables;
        exec
    }

    fn require_no_mistake(&self, output: Output) -> Result<Output, String> {
        // Such a step demands nothing, so nothing passes by mistake.
        if self.expected == Expected::Any {
            return Ok(output);
        }
        let printed = format!("{}\n{}", output.stdout_text(), output.stderr_text());
        let mut messages = printed
            .lines()
            .filter_map(|line| line.strip_prefix(SHELL_NAME)?.strip_prefix(": "));
        let mistake = messages.find(|message| MISTAKES.iter().any(|words| message.contains(words)));
        let cause = match (mistake, &output.status) {
            (Some(message), _) => message.to_owned(),
            (None, ExitStatus::Code(code)) if CODES_OF_SHELL.contains(code) => {
                let last_line = printed.trim().lines().next_back().unwrap_or_default();
                format!("exit code {code}, {last_line}")
            }
            _ => return Ok(output),
        };
        Err(format!(
            "the shell could not run the command ({cause:.QUOTED_CHARS$}); correct the step"
        ))
    }
}

/// Whether the script names something that looks like a value of the harness, and that neither we nor the script set.
/// Other scripts may rely on a variable that is not set, such as `$TMPDIR`.
fn names_missing_value(script: &str, variables: &[(String, String)]) -> bool {
    script.split('$').skip(1).any(|rest| {
        let mut words = rest
            .trim_start_matches('{')
            .split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_');
        let name = words.next().unwrap_or_default();
        let looks_like_ours = name.starts_with(|first: char| first.is_ascii_lowercase())
            || name.starts_with("HARNESS_");
        looks_like_ours
            && variables.iter().all(|(known, _)| known != name)
            && !script.contains(&format!("{name}="))
    })
}

/// The variables of each `shell` step.
pub fn shell_variables(system: &dyn System, node: &Node) -> Vec<(String, String)> {
    let data = system.capabilities().data.map(|it| it.files_folder(node));
    let own = [
        ("HARNESS_NODE", Some(node.name.to_string())),
        ("HARNESS_ADDRESS", Some(node.address.to_string())),
        ("HARNESS_DATA", data.map(|it| it.display().to_string())),
    ];
    let own = own
        .into_iter()
        .filter_map(|(name, value)| Some((name.to_owned(), value?)));
    own.chain(system.variables()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs the script on this machine. Returns its exit code and what it has printed.
    fn run(script: &str, expected: Expected) -> Result<(i32, String), String> {
        let command = Command {
            script,
            values: &Values::from([("unique".to_owned(), "u1".to_owned())]),
            limit: Duration::ZERO,
            expected,
        };
        let exec = command.exec(Vec::new());
        let ended = std::process::Command::new(&exec.argv[0])
            .args(&exec.argv[1..])
            .envs(exec.env)
            .output()
            .unwrap();
        let code = ended.status.code().unwrap();
        let output = command.require_no_mistake(Output {
            status: ExitStatus::Code(code),
            stdout: ended.stdout,
            stderr: ended.stderr,
            stdout_dropped_bytes: 0,
            stderr_dropped_bytes: 0,
            duration: Duration::ZERO,
        })?;
        Ok((code, output.stdout_text()))
    }

    #[test]
    fn a_command_that_the_shell_cannot_run_is_no_refusal() {
        for (script, said) in [
            ("etcdclt member remove 1234", "etcdclt"),
            ("etcdclt member list | sort", "etcdclt"),
            ("etcdclt member list 2>&1 | cat", "etcdclt"),
            ("! etcdclt member list", "etcdclt"),
            ("etcdclt 2>/dev/null", "exit code 127"),
            ("/dev/null", "exit code 126"),
            ("\"$clinet\" cluster group delete default", "clinet"),
            ("false \"$(echo ${uniqe})\"", "uniqe"),
            ("false $HARNESS_DATA", "HARNESS_DATA"),
            ("if false; then", "yntax error"),
        ] {
            let message = run(script, Expected::Fail).unwrap_err();
            assert!(message.contains(said), "{script}: {message}");
        }
    }

    #[test]
    fn a_command_with_a_mistyped_value_never_runs() {
        let (code, printed) = run("echo rm -r p-$uniqe", Expected::Any).unwrap();
        assert!(code != 0 && printed.is_empty(), "{printed}");
    }

    #[test]
    fn the_output_and_the_refusals_of_a_sound_command_stay() {
        for (script, code, printed) in [
            ("echo p-$unique-pool", 0, "p-u1-pool\n"),
            ("echo 'pool: not found'; exit 1", 1, "pool: not found\n"),
            ("echo \"[$NOT_SET$later]\"; later=1", 0, "[]\n"),
            ("for m in a; do echo $m '$jq' ${maybe-}; done", 0, "a $jq\n"),
        ] {
            let expected = Ok((code, printed.to_owned()));
            assert_eq!(run(script, Expected::Ok), expected, "{script}");
        }
    }
}
