//! The wrong requests of LXD and Incus, by the commands that their users use.

use std::time::Duration;

use async_trait::async_trait;
use harness_core::membership::wrong::Answer;
use harness_lab::Node;
use tokio::time::sleep;

use super::{Cluster, Flavor, flavor::FlavorProgram};
use crate::systems::wrong::{
    INVALID_NAME, NotSent, OwnFiles, Parties, STRANGER, Support, WrongRequest, WrongRequests,
    answer_of_call, run_command,
};

const EXPIRY_KEY: &str = "cluster.join_token_expiry";
/// The shortest lifetime of a token, as the setting takes it and as a time.
const SHORTEST_LIFETIME: (&str, Duration) = ("1S", Duration::from_secs(1));
/// A role that an operator may give to any member.
const ROLE: &str = "event-hub";

impl<F: Flavor> Cluster<F> {
    /// Runs a command of the client that must succeed, and returns its output.
    async fn prepare_by(&self, arguments: &[&str], parties: &Parties) -> Result<String, NotSent> {
        let (member, limit) = (&parties.member, parties.limit);
        let output = self.run(member, FlavorProgram::Client, arguments, limit);
        Ok(output.await.map_err(NotSent::preparing)?.stdout_text())
    }

    async fn valid_token(&self, name: &str, parties: &Parties) -> Result<String, NotSent> {
        let token = self.token(&parties.member, name, parties.limit).await;
        token.map_err(NotSent::preparing)
    }

    /// The lifetime of tokens is a setting of the whole cluster, so it is put back at once.
    async fn expired_token(&self, name: &str, parties: &Parties) -> Result<String, NotSent> {
        let (shortest, lifetime) = SHORTEST_LIFETIME;
        let usual = self
            .prepare_by(&["config", "get", EXPIRY_KEY], parties)
            .await?;
        let [short, usual] = [shortest, usual.trim()].map(|value| format!("{EXPIRY_KEY}={value}"));
        self.prepare_by(&["config", "set", &short], parties).await?;
        let token = self.valid_token(name, parties).await;
        self.prepare_by(&["config", "set", &usual], parties).await?;
        sleep(lifetime).await;
        token
    }

    async fn join_as_itself(
        &self,
        node: &Node,
        token: &str,
        parties: &Parties,
    ) -> Result<Answer, NotSent> {
        let (name, address) = (node.member_name(), self.address(node));
        let joined = self.join_as(node, &name, &address, token, parties.limit);
        answer_of_call(joined.await)
    }

    /// The outsider joins with a token that is no longer good.
    async fn join_with_spent_token(
        &self,
        request: WrongRequest,
        parties: &Parties,
    ) -> Result<Answer, NotSent> {
        let outsider = parties.outsider()?;
        let name = outsider.name.as_str();
        let token = match request {
            WrongRequest::UsedToken => parties.used_token()?.to_owned(),
            WrongRequest::ExpiredToken => self.expired_token(name, parties).await?,
            _ => {
                let token = self.valid_token(name, parties).await?;
                self.prepare_by(&["cluster", "revoke-token", name], parties)
                    .await?;
                token
            }
        };
        self.join_as_itself(outsider, &token, parties).await
    }

    /// The outsider joins under a name that it may not have. The product may refuse the token already.
    async fn join_under(&self, name: &str, parties: &Parties) -> Result<Answer, NotSent> {
        let (outsider, limit) = (parties.outsider()?, parties.limit);
        let join = async {
            let token = self.token(&parties.member, name, limit).await?;
            let address = self.address(outsider);
            self.join_as(outsider, name, &address, &token, limit).await
        };
        answer_of_call(join.await)
    }
}

#[async_trait]
impl<F: Flavor> WrongRequests for Cluster<F> {
    fn support(&self, request: WrongRequest) -> Support {
        use WrongRequest as R;
        match request {
            R::JoinMember
            | R::BootstrapMember
            | R::UsedToken
            | R::RevokedToken
            | R::ExpiredToken
            | R::RemoveStranger
            | R::ForceRemoveStranger
            | R::RemoveTwice
            | R::RemoveLast
            | R::AssignStranger
            | R::RenameToTaken
            | R::RecoverRunning
            | R::SecondDaemon => Support::Refuses,
            // LXD 5.0 trusts a joiner's certificate before it checks the name, and takes any name that is free.
            R::TakenName | R::InvalidName | R::InvalidToken => Support::MayDamage,
            // There is no token for another name: a joiner takes its name from the token.
            _ => Support::Lacks,
        }
    }

    fn own_files(&self, _member: &Node) -> Option<OwnFiles> {
        Some(OwnFiles {
            folder: self.options.state_folder.clone(),
            constant: &[
                "*.crt",
                "*.key",
                "database/*.tar.gz",
                "database/patch.global.sql",
            ],
            lasting: &[
                "unix.socket",
                "database/local.db",
                "database/global/metadata1",
            ],
        })
    }

    async fn send(&self, request: WrongRequest, parties: &Parties) -> Result<Answer, NotSent> {
        use WrongRequest as R;
        let (member, name) = (&parties.member, parties.member.member_name());
        let cluster = |arguments: &[&str]| {
            let arguments = [&["cluster"], arguments].concat();
            let exec = self.invocation(FlavorProgram::Client, &arguments);
            run_command(member, exec.timeout(parties.limit))
        };
        match request {
            R::JoinMember => {
                let token = self.valid_token(STRANGER, parties).await?;
                self.join_as_itself(member, &token, parties).await
            }
            // A preseed that enables clustering is idempotent, so only this command must fail.
            R::BootstrapMember => cluster(&["enable", &name]).await,
            R::UsedToken | R::RevokedToken | R::ExpiredToken => {
                self.join_with_spent_token(request, parties).await
            }
            R::TakenName => self.join_under(&name, parties).await,
            R::InvalidName => self.join_under(INVALID_NAME, parties).await,
            R::InvalidToken => {
                answer_of_call(self.token(member, INVALID_NAME, parties.limit).await)
            }
            R::RemoveStranger => cluster(&["remove", STRANGER, "--yes"]).await,
            R::ForceRemoveStranger => cluster(&["remove", STRANGER, "--yes", "--force"]).await,
            R::RemoveTwice => {
                let former = parties.outsider()?.member_name();
                cluster(&["remove", &former, "--yes"]).await
            }
            R::RemoveLast => cluster(&["remove", &name, "--yes"]).await,
            R::AssignStranger => cluster(&["role", "add", STRANGER, ROLE]).await,
            R::RenameToTaken => {
                let taken = parties.other_member()?.member_name();
                cluster(&["rename", &name, &taken]).await
            }
            R::RecoverRunning => {
                let arguments = [F::RECOVERY, &["recover-from-quorum-loss", "-q"]].concat();
                let exec = self.invocation(FlavorProgram::Daemon, &arguments);
                run_command(member, exec.timeout(parties.limit)).await
            }
            R::SecondDaemon => self.run_second_daemon(member).await,
            _ => Err(NotSent::lacking(request)),
        }
    }
}
