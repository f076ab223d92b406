//! The requests that a product must refuse, and what a system implements to send them.
//!
//! The procedure `wrong-request` chooses the nodes, and reads the cluster's state before and after. A system only
//! sends the request in the product's own way, and reports the answer.

use std::{path::PathBuf, time::Duration};

use async_trait::async_trait;
use harness_capabilities::{ChangeError, NOT_OFFERED};
use harness_core::membership::{refusal::NoAnswer, wrong::Answer};
use harness_lab::{Exec, ExitStatus, Node, Output, patience::scaled, remedy::chain};

/// A valid name that no member has.
pub(super) const STRANGER: &str = "stranger";
/// A name that is no host name.
pub(super) const INVALID_NAME: &str = "no name/";
/// No node has this address, which is reserved for documentation.
pub(super) const OTHER_ADDRESS: &str = "192.0.2.1";
/// A second daemon that still runs after this time counts as accepted. One that refuses ends within a second.
const SECOND_DAEMON_LIMIT: Duration = Duration::from_secs(8);
/// How much of the end of a command's output is kept.
const OUTPUT_CHARS: usize = 200;

/// What a request needs besides the member that is asked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Needs {
    Nothing,
    /// A node that is no member. It is wiped, and prepared to join.
    Outsider,
    /// A node that has joined in this run, and was removed again.
    FormerMember,
    /// A cluster of one.
    OnlyMember,
    /// A second member, which runs.
    OtherMember,
}

macro_rules! requests {
    ($($variant:ident = $name:literal, $needs:ident, $description:literal;)*) => {
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        #[non_exhaustive]
        pub enum WrongRequest {
            $(#[doc = $description] $variant,)*
        }

        impl WrongRequest {
            /// In the order in which a load sends them.
            pub const ALL: &[Self] = &[$(Self::$variant,)*];

            /// As in a scenario's step, and in signatures.
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$variant => $name,)*
                }
            }

            pub const fn needs(self) -> Needs {
                match self {
                    $(Self::$variant => Needs::$needs,)*
                }
            }

            /// What is wrong about it, as a clause.
            pub const fn description(self) -> &'static str {
                match self {
                    $(Self::$variant => $description,)*
                }
            }
        }
    };
}

requests! {
    JoinMember = "join-member", Nothing, "a member joins its cluster again";
    BootstrapMember = "bootstrap-member", Nothing, "a member bootstraps a cluster";
    ForeignToken = "foreign-token", Outsider, "a node joins with a token for another name";
    UsedToken = "used-token", FormerMember, "a removed node joins with the token that it has used before";
    RevokedToken = "revoked-token", Outsider, "a node joins with a token that was revoked";
    ExpiredToken = "expired-token", Outsider, "a node joins with a token that has expired";
    TakenName = "taken-name", Outsider, "a node joins under the name of a member";
    InvalidName = "invalid-name", Outsider, "a node joins under a name with a space and a slash";
    InvalidToken = "invalid-token", Nothing, "a token is requested for a name with a space and a slash";
    InvalidBootstrap = "invalid-bootstrap", Outsider, "a node bootstraps a cluster under a name with a space and a slash";
    ForeignBootstrap = "foreign-bootstrap", Outsider, "a node bootstraps a cluster on an address that its machine does not have";
    NewerJoiner = "newer-joiner", Outsider, "a node joins with an API extension that the members lack";
    AskOutsider = "ask-outsider", Outsider, "a node in no cluster is asked for what only a member has";
    RemoveVetoed = "remove-vetoed", OtherMember, "a member is removed although its hook forbids that";
    RemoveStranger = "remove-stranger", Nothing, "a node that never was a member is removed";
    ForceRemoveStranger = "force-remove-stranger", Nothing, "a node that never was a member is removed by force";
    RemoveMisaddressed = "remove-misaddressed", Nothing, "a stranger is removed by force, with the address of a member";
    RemoveTwice = "remove-twice", FormerMember, "a removed node is removed again";
    RemoveLast = "remove-last", OnlyMember, "the only member is removed";
    AssignStranger = "assign-stranger", Nothing, "a node that is no member is given a role";
    TransferStranger = "transfer-stranger", Nothing, "the leadership is handed to a node that is no member";
    DuplicateId = "duplicate-id", Nothing, "a server with the id of a member is added to raft";
    DuplicateAddress = "duplicate-address", Nothing, "a server with the address of a member is added to raft";
    RenameToTaken = "rename-to-taken", OtherMember, "a member is given the name of another";
    RecoverRunning = "recover-running", Nothing, "a member is recovered from a loss of quorum while it runs";
    RecoverWhileOthersRun = "recover-while-others-run", OtherMember, "a stopped member is recovered from a loss of quorum while others run";
    ForeignAddress = "foreign-address", Nothing, "a new node starts with an address that its machine does not have";
    DamagedCopy = "damaged-copy", Nothing, "a daemon starts on a damaged copy of a member's data folder";
    SecondDaemonIsolated = "second-daemon-isolated", Nothing, "a second daemon with a network of its own starts on a member's data folder";
    SecondDaemon = "second-daemon", Nothing, "a second daemon starts on a member's data folder";
}

impl WrongRequest {
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|it| it.name() == name)
    }

    /// Whether it goes to the daemon of a node that is no member.
    pub(crate) fn goes_to_outsider(self) -> bool {
        self.needs() == Needs::Outsider || self == Self::UsedToken
    }

    /// Whether the member is killed before the request, and started after it.
    pub(crate) fn stops_member(self) -> bool {
        self == Self::RecoverWhileOthersRun
    }

    /// Whether it works on the member's own files, whose damage may show only at the next start.
    pub(crate) fn reaches_own_files(self) -> bool {
        matches!(
            self,
            Self::JoinMember
                | Self::BootstrapMember
                | Self::RecoverRunning
                | Self::SecondDaemon
                | Self::SecondDaemonIsolated
        )
    }
}

/// How a system stands to one request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Support {
    /// The product has no such request, or allows it.
    Lacks,
    Refuses,
    /// An unchanged release is known to accept it, or to change something. It is sent only where a step names it.
    MayDamage,
}

/// The nodes of one request. Those that the request [needs](Needs) are present.
#[non_exhaustive]
pub struct Parties {
    /// The member that is asked.
    pub member: Node,
    pub other_member: Option<Node>,
    /// A node that is no member: the former member, if the request needs one.
    pub outsider: Option<Node>,
    /// The token with which a former member had joined.
    pub used_token: Option<String>,
    /// The time for each command or call.
    pub limit: Duration,
}

impl Parties {
    pub fn outsider(&self) -> Result<&Node, NotSent> {
        let missing = || NotSent("every node is a member, or in doubt".to_owned());
        self.outsider.as_ref().ok_or_else(missing)
    }

    pub fn other_member(&self) -> Result<&Node, NotSent> {
        let missing = || NotSent("no other member runs".to_owned());
        self.other_member.as_ref().ok_or_else(missing)
    }

    pub fn used_token(&self) -> Result<&str, NotSent> {
        let missing = || NotSent("no token of an earlier join is known".to_owned());
        self.used_token.as_deref().ok_or_else(missing)
    }
}

/// Why the wrong request itself never reached the product.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NotSent(pub String);

impl NotSent {
    /// A valid step that prepares the request has failed.
    pub(super) fn preparing(error: impl std::error::Error + 'static) -> Self {
        Self(format!("its preparation failed: {}", chain(&error)))
    }

    pub(super) fn lacking(request: WrongRequest) -> Self {
        Self(format!("the system offers no {}", request.name()))
    }
}

/// The files of a member that no wrong request may touch, as patterns of the shell.
#[derive(Clone, Debug)]
pub struct OwnFiles {
    pub folder: PathBuf,
    /// These keep their content while the member runs, and no further one appears.
    pub constant: &'static [&'static str],
    /// These may change, but never vanish.
    pub lasting: &'static [&'static str],
}

#[async_trait]
pub trait WrongRequests: Send + Sync {
    fn support(&self, request: WrongRequest) -> Support;

    /// `None` if the harness does not know the product's files.
    fn own_files(&self, _member: &Node) -> Option<OwnFiles> {
        None
    }

    /// No process that it starts outlives the call.
    async fn send(&self, request: WrongRequest, parties: &Parties) -> Result<Answer, NotSent>;
}

/// The answer that the result of a call stands for. Any error of the product is a refusal here: whether the request
/// had an effect all the same is seen afterwards.
pub(super) fn answer_of_call<T>(result: Result<T, ChangeError>) -> Result<Answer, NotSent> {
    let Err(error) = result.map_err(ChangeError::into_cause) else {
        return Ok(Answer::Accepted("it reported success".to_owned()));
    };
    match NoAnswer::from_word(&error.kind) {
        None if error.kind == NOT_OFFERED => Err(NotSent(error.message)),
        None => Ok(Answer::Refused(error.message)),
        Some(NoAnswer::Timeout) => Ok(Answer::Hung(error.message)),
        Some(NoAnswer::Killed) => Ok(Answer::Crashed(error.message)),
        Some(NoAnswer::ConnectionLost | NoAnswer::Nonsense) => Ok(Answer::Lost(error.message)),
        Some(_) => Err(NotSent(error.message)),
    }
}

/// The error that a command printed, or else the end of its output as one line. A log or a usage text may surround
/// the error.
fn last_words(output: &Output) -> String {
    let text = format!("{}\n{}", output.stdout_text(), output.stderr_text());
    let error = text.lines().rfind(|line| line.starts_with("Error: "));
    let line = Vec::from_iter(error.unwrap_or(&text).split_whitespace()).join(" ");
    match line.char_indices().rev().nth(OUTPUT_CHARS) {
        Some((at, _)) => format!("…{}", &line[at..]),
        None if line.is_empty() => "no output".to_owned(),
        None => line,
    }
}

/// The answer that the end of a command stands for.
pub(super) fn answer_of_output(output: &Output) -> Result<Answer, NotSent> {
    /// With these codes a shell reports that it could not run the program.
    const NOT_RUN: [i32; 2] = [126, 127];
    let words = last_words(output);
    Ok(match output.status {
        ExitStatus::Code(0) => Answer::Accepted(format!("exit code 0: {words}")),
        ExitStatus::Code(code) if NOT_RUN.contains(&code) => return Err(NotSent(words)),
        ExitStatus::Code(code) => Answer::Refused(format!("exit code {code}: {words}")),
        ExitStatus::Signal(signal) => Answer::Crashed(format!("signal {signal}: {words}")),
        ExitStatus::TimedOut => Answer::Hung(format!("it did not end in time: {words}")),
    })
}

/// Runs a command that the product must refuse.
pub(super) async fn run_command(node: &Node, exec: Exec) -> Result<Answer, NotSent> {
    match node.transport.exec(exec).await {
        Ok(output) => answer_of_output(&output),
        Err(error) => Err(NotSent(chain(&error))),
    }
}

/// Runs a daemon that must exit with an error, and kills it if it does not.
pub(super) async fn run_second_daemon(node: &Node, exec: Exec) -> Result<Answer, NotSent> {
    let answer = run_command(node, exec.timeout(scaled(SECOND_DAEMON_LIMIT))).await?;
    Ok(match answer {
        Answer::Hung(_) => Answer::Accepted("it ran until the harness killed it".to_owned()),
        answer => answer,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client::op_error;

    #[test]
    fn each_request_is_found_by_its_name() {
        for &request in WrongRequest::ALL {
            assert_eq!(WrongRequest::named(request.name()), Some(request));
        }
    }

    #[test]
    fn only_an_error_of_the_product_is_a_refusal() {
        let answer = |kind| {
            let error = ChangeError::Indeterminate(op_error(kind, "why"));
            answer_of_call::<()>(Err(error))
        };
        let why = || "why".to_owned();
        assert_eq!(answer("last-member"), Ok(Answer::Refused(why())));
        assert_eq!(answer("timeout"), Ok(Answer::Hung(why())));
        assert_eq!(answer("connection-lost"), Ok(Answer::Lost(why())));
        assert_eq!(answer("not-sent"), Err(NotSent(why())));
        assert!(matches!(answer_of_call(Ok(())), Ok(Answer::Accepted(_))));
    }
}
