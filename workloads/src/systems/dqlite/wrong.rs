//! The wrong requests of dqlite: raft's own requests to the leader, and programs that are started where they cannot run.

use std::net::SocketAddr;

use async_trait::async_trait;
use dqlite_wire::{Role, client::Deadline, outcome::Sent};
use harness_core::{membership::wrong::Answer, view};
use harness_lab::{Exec, Node, image::Suite};

use super::{Dqlite, outcome, paths, procedures::member_entry, roles::find_member, session};
use crate::systems::wrong::{
    NotSent, OTHER_ADDRESS, OwnFiles, Parties, Support, WrongRequest, WrongRequests,
    answer_of_call, run_command, run_second_daemon,
};

/// No member has this id: go-dqlite draws ids from all 64 bits, and that of the first member is fixed.
const STRANGER_ID: u64 = 0x5717_a26e;
/// Nothing listens at this port.
const UNUSED_PORT: u16 = paths::DB_PORT + 1;

/// Runs its arguments after the first in a new network namespace, in which the first is an address. A second container
/// on the same volume is in that position: it can bind the member's ports, so only a lock keeps it from the data.
/// The code 126 says that the daemon was not run.
const ISOLATE: &str = r#"unshare --net true || exit 126
exec unshare --net sh -c 'ip link set lo up && ip address add "$0" dev lo || exit 126; exec "$@"' "$@""#;

/// A daemon that must not start has its data here. The folder exists on every node.
const SCRATCH: &str = "/mnt";
/// Runs its arguments after the first with an empty file system on the first, which vanishes with them.
const WITH_SCRATCH: &str = r#"unshare --mount true || exit 126
exec unshare --mount sh -c 'mount -t tmpfs scratch "$0" || exit 126; exec "$@"' "$@""#;
/// Runs its arguments after the first, which is their data folder. If they fail and yet leave an identity there, the
/// start has had an effect: the node would later found a cluster in place of joining one.
const LEAVE_NO_IDENTITY: &str = r#"folder=$1; shift; "$@" && exit 0; code=$?
[ -z "$(find "$folder" -name info.yaml)" ] && exit $code
echo "Error: the start failed, but it has left the file info.yaml" >&2"#;
/// Copies the first argument into the second, overwrites the start of each of raft's segments there, and runs the
/// other arguments. The daemon may rename or delete a file meanwhile.
const DAMAGE_COPY: &str = r#"cp -a "$1" "$2" 2>/dev/null; copy=$2; shift 2
segments=$(find "$copy" -name 'open-*' -o -name '[0-9]*-[0-9]*')
[ -n "$segments" ] || { echo "the member has no segment"; exit 126; }
for segment in $segments; do printf damaged! | dd of="$segment" conv=notrunc status=none; done
exec "$@""#;

/// The words that run a script with these arguments. The words of a further command may follow.
fn script(text: &str, arguments: &[&str]) -> Vec<String> {
    let words = ["/bin/sh", "-c", text, "sh"].into_iter();
    words
        .chain(arguments.iter().copied())
        .map(str::to_owned)
        .collect()
}

fn isolated(node: &Node) -> Vec<String> {
    script(ISOLATE, &[&node.member_address().to_string()])
}

impl Dqlite {
    async fn ask_leader(
        &self,
        request: WrongRequest,
        parties: &Parties,
    ) -> Result<Answer, NotSent> {
        use WrongRequest as R;
        let deadline = Deadline::after(parties.limit);
        let leader = session::leader_via(&parties.member, deadline).await;
        let mut leader = leader.map_err(NotSent::preparing)?;
        let members = session::members(&mut leader, deadline).await;
        let members = members.map_err(NotSent::preparing)?;
        let own = find_member(&members, &parties.member).map_err(NotSent::preparing)?;
        let unused = SocketAddr::new(parties.member.address, UNUSED_PORT).to_string();
        let raft = &mut leader.connection;
        let result = match request {
            R::JoinMember => raft.add(own.id, &own.address, deadline).await,
            R::DuplicateId => raft.add(own.id, &unused, deadline).await,
            R::DuplicateAddress => raft.add(STRANGER_ID, &own.address, deadline).await,
            R::RemoveStranger => raft.remove(STRANGER_ID, deadline).await,
            R::RemoveLast => raft.remove(own.id, deadline).await,
            R::RemoveTwice => {
                let id = self.stored_id(parties.outsider()?).await;
                let wiped = || NotSent("the removed node has lost its id".to_owned());
                let id = id.map_err(NotSent::preparing)?.ok_or_else(wiped)?;
                raft.remove(id, deadline).await
            }
            R::AssignStranger => raft.assign(STRANGER_ID, Role::Voter, deadline).await,
            R::TransferStranger => raft.transfer(STRANGER_ID, deadline).await,
            _ => return Err(NotSent::lacking(request)),
        };
        answer_of_call(result.map_err(|error| outcome::from_wire_error(&error, Sent::Membership)))
    }

    /// Reconfigures the member's folder, with the member as the only voter.
    async fn reconfigure_running(&self, parties: &Parties) -> Result<Answer, NotSent> {
        let member = &parties.member;
        let id = self.stored_id(member).await.map_err(NotSent::preparing)?;
        let id = id.ok_or_else(|| NotSent("the member has no id".to_owned()))?;
        let address = paths::db_address(member);
        let script = format!(
            r#"members=$(mktemp) && cat >"$members" || exit 126
trap 'rm -f "$members"' EXIT
{}"#,
            self.reconfigure_script(member)
        );
        let members = member_entry(id, &address, Some(view::Role::Voter));
        let exec = Exec::shell(script).stdin(members).timeout(parties.limit);
        run_command(member, exec).await
    }

    /// Starts the member's command line on the scratch folder, behind these wrappers. Of two flags the last counts.
    async fn start_on_scratch(
        &self,
        parties: &Parties,
        wrappers: Vec<String>,
        flags: &[&str],
    ) -> Result<Answer, NotSent> {
        let member = &parties.member;
        let mut words = [script(WITH_SCRATCH, &[SCRATCH]), wrappers].concat();
        words.extend(self.arguments(member));
        words.push(format!("--dir={SCRATCH}"));
        words.extend(flags.iter().map(|flag| (*flag).to_owned()));
        run_command(member, Exec::new(words).timeout(parties.limit)).await
    }

    async fn start_on_damaged_copy(&self, parties: &Parties) -> Result<Answer, NotSent> {
        let folder = paths::data_folder(&parties.member).display().to_string();
        let damage = script(DAMAGE_COPY, &[&folder, SCRATCH]);
        let wrappers = [damage, isolated(&parties.member)].concat();
        self.start_on_scratch(parties, wrappers, &["--auto-recovery=false"])
            .await
    }
}

#[async_trait]
impl WrongRequests for Dqlite {
    fn support(&self, request: WrongRequest) -> Support {
        use WrongRequest as R;
        match request {
            R::JoinMember
            | R::RemoveStranger
            | R::RemoveTwice
            | R::AssignStranger
            | R::TransferStranger
            | R::DuplicateId
            | R::DuplicateAddress
            | R::ForeignAddress
            | R::SecondDaemon => Support::Refuses,
            // Any other program deletes the damaged files, and starts without them.
            R::DamagedCopy if self.options.app.is_some() && self.suite != Some(Suite::Bookworm) => {
                Support::Refuses
            }
            // Raft takes the request, and then fails an assertion.
            R::RemoveLast => Support::MayDamage,
            R::RecoverRunning | R::SecondDaemonIsolated if self.suite == Some(Suite::Bookworm) => {
                Support::MayDamage
            }
            R::RecoverRunning | R::SecondDaemonIsolated => Support::Refuses,
            _ => Support::Lacks,
        }
    }

    fn own_files(&self, member: &Node) -> Option<OwnFiles> {
        Some(OwnFiles {
            folder: paths::data_folder(member),
            constant: &["info.yaml", "join"],
            lasting: &["cluster.yaml", "metadata1", "dqlite-lock"],
        })
    }

    async fn send(&self, request: WrongRequest, parties: &Parties) -> Result<Answer, NotSent> {
        let member = &parties.member;
        match request {
            WrongRequest::SecondDaemon => {
                run_second_daemon(member, Exec::new(self.arguments(member))).await
            }
            WrongRequest::SecondDaemonIsolated => {
                let words = [isolated(member), self.arguments(member)].concat();
                run_second_daemon(member, Exec::new(words)).await
            }
            WrongRequest::ForeignAddress => {
                let wrappers = [
                    script(ISOLATE, &[OTHER_ADDRESS]),
                    script(LEAVE_NO_IDENTITY, &[SCRATCH]),
                ];
                self.start_on_scratch(parties, wrappers.concat(), &[]).await
            }
            WrongRequest::DamagedCopy => self.start_on_damaged_copy(parties).await,
            WrongRequest::RecoverRunning => self.reconfigure_running(parties).await,
            _ => self.ask_leader(request, parties).await,
        }
    }
}
