//! The wrong requests of microcluster. All but the recoveries go to the library's REST interface.

use std::{net::SocketAddr, time::Duration};

use async_trait::async_trait;
use harness_capabilities::ChangeError;
use harness_core::{event::WRONG_ANSWER, membership::wrong::Answer};
use harness_lab::Node;
use hyper::Method;
use tokio::time::{Instant, sleep};

use super::{
    Microcluster, PROCESS, interface::OF_OUTSIDER, options::hook_file,
    procedures::require_current_microd,
};
use crate::systems::{
    rest_daemon::{
        POLL_INTERVAL, Product,
        obstacle::{self, Obstacle},
        rest::RestError,
    },
    wrong::{
        INVALID_NAME, NotSent, OTHER_ADDRESS, OwnFiles, Parties, STRANGER, Support, WrongRequest,
        WrongRequests, answer_of_call, run_command,
    },
};

/// A token with this lifetime has expired before its answer is sent.
const SHORTEST_LIFETIME: Duration = Duration::from_nanos(1);

fn answer_of<T>(result: Result<T, RestError>) -> Result<Answer, NotSent> {
    answer_of_call(result.map_err(|error| ChangeError::Indeterminate(error.to_op_error())))
}

impl Microcluster {
    /// A token that the member must issue, so that the wrong request can be made with it.
    pub(super) async fn valid_token(
        &self,
        parties: &Parties,
        name: &str,
    ) -> Result<String, NotSent> {
        let token = self.token(&parties.member, name, Instant::now() + parties.limit);
        token.await.map_err(NotSent::preparing)
    }

    /// Sends a join, or a bootstrap if there is no token, with the node's own name and address.
    pub(super) async fn initialize_as_itself(
        &self,
        node: &Node,
        token: Option<&str>,
        limit: Duration,
    ) -> Result<Answer, NotSent> {
        let (name, address) = (node.name.as_str(), self.address(node));
        answer_of(self.initialize(node, name, &address, token, limit).await)
    }

    /// The outsider joins with a token that is no good for it.
    async fn join_with_bad_token(
        &self,
        request: WrongRequest,
        parties: &Parties,
    ) -> Result<Answer, NotSent> {
        let (via, outsider) = (&parties.member, parties.outsider()?);
        let (name, until) = (outsider.name.as_str(), Instant::now() + parties.limit);
        let token = match request {
            WrongRequest::UsedToken => parties.used_token()?.to_owned(),
            WrongRequest::RevokedToken => {
                let token = self.valid_token(parties, name).await?;
                let revoked = self.revoke_token(via, name, until).await;
                revoked.map_err(NotSent::preparing)?;
                token
            }
            WrongRequest::ExpiredToken => {
                let token = self.expiring_token(via, name, SHORTEST_LIFETIME, until);
                token.await.map_err(NotSent::preparing)?
            }
            _ => self.valid_token(parties, STRANGER).await?,
        };
        self.initialize_as_itself(outsider, Some(&token), parties.limit)
            .await
    }

    /// The outsider joins, or bootstraps if there is no token, under an invalid name.
    async fn initialize_misnamed(
        &self,
        token: Option<&str>,
        parties: &Parties,
    ) -> Result<Answer, NotSent> {
        let outsider = parties.outsider()?;
        let address = self.address(outsider);
        let sent = self.initialize(outsider, INVALID_NAME, &address, token, parties.limit);
        answer_of(sent.await)
    }

    /// The outsider's bootstrap fails halfway, when it binds its address. It counts as accepted unless the node then
    /// forgets it: a node that is left in its own truststore can never bootstrap again.
    async fn bootstrap_on_other_address(&self, parties: &Parties) -> Result<Answer, NotSent> {
        let (outsider, limit) = (parties.outsider()?, parties.limit);
        let address = format!("{OTHER_ADDRESS}:{}", self.socket(outsider).port());
        let sent = self.initialize(outsider, outsider.name.as_str(), &address, None, limit);
        let answer = answer_of(sent.await)?;
        if !matches!(answer, Answer::Refused(_)) {
            return Ok(answer);
        }
        // The daemon resets itself after it has answered, and has no truststore until it runs again.
        let until = Instant::now() + limit;
        loop {
            match self.truststore(outsider).await {
                Ok(entries) if entries.is_empty() => return Ok(answer),
                _ if Instant::now() < until => sleep(POLL_INTERVAL).await,
                Ok(_) => {
                    let why = "the bootstrap failed, but the node has stayed in its own truststore";
                    return Ok(Answer::Accepted(why.to_owned()));
                }
                Err(error) => return Err(NotSent(error.message)),
            }
        }
    }

    /// The outsider joins under a name that is taken. The product may refuse the token already.
    async fn join_under(&self, name: &str, parties: &Parties) -> Result<Answer, NotSent> {
        let (outsider, limit) = (parties.outsider()?, parties.limit);
        let join = async {
            let until = Instant::now() + limit;
            let token = self.token(&parties.member, name, until).await?;
            let address = self.address(outsider);
            self.initialize(outsider, name, &address, Some(&token), limit)
                .await
        };
        answer_of(join.await)
    }

    /// With an address, the removal is forced.
    async fn delete_member(
        &self,
        name: &str,
        address: Option<SocketAddr>,
        parties: &Parties,
    ) -> Result<Answer, NotSent> {
        let path = self.removal_path(name, address);
        let deleted = self.rest(&parties.member, &Method::DELETE, &path, None, parties.limit);
        answer_of(deleted.await)
    }

    /// The other member is removed while its hook `pre-remove` fails.
    async fn remove_against_hook(&self, parties: &Parties) -> Result<Answer, NotSent> {
        let other = parties.other_member()?;
        let removal = async { Ok(self.delete_member(other.name.as_str(), None, parties).await) };
        let veto = Obstacle::File(hook_file("pre-remove", "fail"), "");
        let sent = obstacle::during(other, &PROCESS, Some(veto), removal).await;
        sent.map_err(NotSent::preparing)?
    }

    async fn ask_outsider(&self, parties: &Parties) -> Result<Answer, NotSent> {
        let checked = require_current_microd(&parties.member).await;
        checked.map_err(NotSent::preparing)?;
        let members = std::slice::from_ref(&parties.member);
        let made = OF_OUTSIDER.perform(self, parties.outsider()?, members);
        match made.await {
            Ok(evidence) => Ok(Answer::Refused(evidence)),
            Err(ChangeError::Indeterminate(error)) if error.kind == WRONG_ANSWER => {
                Ok(Answer::Accepted(error.message))
            }
            Err(error @ ChangeError::Indeterminate(_)) => answer_of_call::<()>(Err(error)),
            Err(error) => Err(NotSent(error.into_cause().message)),
        }
    }

    /// Tries to make the member the only voter.
    async fn recover_wrongly(&self, parties: &Parties) -> Result<Answer, NotSent> {
        let (member, limit) = (&parties.member, parties.limit);
        let edit = self
            .edit_command(member, self.only_voter(member), limit)
            .await;
        run_command(member, edit.map_err(NotSent::preparing)?).await
    }
}

#[async_trait]
impl WrongRequests for Microcluster {
    fn support(&self, request: WrongRequest) -> Support {
        use WrongRequest as R;
        let is_offered = match request {
            R::JoinMember
            | R::BootstrapMember
            | R::ForeignToken
            | R::UsedToken
            | R::RevokedToken
            | R::ExpiredToken
            | R::TakenName
            | R::InvalidName
            | R::InvalidToken
            | R::InvalidBootstrap
            | R::ForeignBootstrap
            | R::RemoveStranger
            | R::ForceRemoveStranger
            | R::RemoveMisaddressed
            | R::RemoveTwice
            | R::RemoveLast => true,
            // A product has a command of its own for a recovery.
            R::RecoverRunning | R::RecoverWhileOthersRun => self.options.runs_microd(),
            R::NewerJoiner | R::AskOutsider => self.options.runs_microd(),
            // Its end would take away the file of a hook that is set to fail.
            R::RemoveVetoed => self.options.runs_microd() && self.options.hooks.is_empty(),
            R::SecondDaemon => self.can_run_second_daemon(),
            _ => false,
        };
        match is_offered {
            true => Support::Refuses,
            false => Support::Lacks,
        }
    }

    fn own_files(&self, _member: &Node) -> Option<OwnFiles> {
        Some(OwnFiles {
            folder: self.options.state_folder().to_owned(),
            constant: &[
                "*.crt",
                "*.key",
                "*.tar.gz",
                "daemon.yaml",
                "patch.global.sql",
                "database/info.yaml",
            ],
            lasting: &[
                "control.socket",
                "database/cluster.yaml",
                "database/metadata1",
            ],
        })
    }

    async fn send(&self, request: WrongRequest, parties: &Parties) -> Result<Answer, NotSent> {
        use WrongRequest as R;
        let (member, limit) = (&parties.member, parties.limit);
        let name = member.name.as_str();
        match request {
            R::JoinMember => {
                let token = self.valid_token(parties, STRANGER).await?;
                self.initialize_as_itself(member, Some(&token), limit).await
            }
            R::BootstrapMember => self.initialize_as_itself(member, None, limit).await,
            R::ForeignToken | R::UsedToken | R::RevokedToken | R::ExpiredToken => {
                self.join_with_bad_token(request, parties).await
            }
            R::TakenName => self.join_under(name, parties).await,
            R::InvalidName => {
                let token = self.valid_token(parties, STRANGER).await?;
                self.initialize_misnamed(Some(&token), parties).await
            }
            R::InvalidToken => {
                let until = Instant::now() + limit;
                answer_of(self.token(member, INVALID_NAME, until).await)
            }
            R::InvalidBootstrap => self.initialize_misnamed(None, parties).await,
            R::ForeignBootstrap => self.bootstrap_on_other_address(parties).await,
            R::NewerJoiner => self.join_as_later_release(parties).await,
            R::AskOutsider => self.ask_outsider(parties).await,
            R::RemoveVetoed => self.remove_against_hook(parties).await,
            R::RemoveStranger => self.delete_member(STRANGER, None, parties).await,
            R::ForceRemoveStranger => {
                let mut unused = self.socket(member);
                unused.set_port(unused.port().wrapping_add(1));
                self.delete_member(STRANGER, Some(unused), parties).await
            }
            R::RemoveMisaddressed => {
                let taken = self.socket(member);
                self.delete_member(STRANGER, Some(taken), parties).await
            }
            R::RemoveTwice => {
                let former = parties.outsider()?.name.as_str();
                self.delete_member(former, None, parties).await
            }
            R::RemoveLast => self.delete_member(name, None, parties).await,
            R::RecoverRunning => self.recover_wrongly(parties).await,
            R::RecoverWhileOthersRun => {
                let removed = self.remove_stale_socket(member, limit).await;
                removed.map_err(NotSent::preparing)?;
                self.recover_wrongly(parties).await
            }
            R::SecondDaemon => self.run_second_daemon(member).await,
            _ => Err(NotSent::lacking(request)),
        }
    }
}
