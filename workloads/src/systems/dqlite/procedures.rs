//! Recovery and changes of address, by the steps that `.reconfigure` in go-dqlite's shell lists: stop all, write the
//! new members on the node with the newest log, and copy its data to the others.

use std::{collections::BTreeSet, net::SocketAddr, time::Duration};

use async_trait::async_trait;
use dqlite_wire::client::{ConnectionLimits, Deadline, connect};
use harness_capabilities::{ChangeError, Kill, Start};
use harness_core::{
    membership::procedure::{Procedure, other_address},
    view::{Member, Reading, Role},
};
use harness_lab::{Exec, Node, remedy::chain, shell::quote};

use super::{Dqlite, paths, session::NodeConnector};
use crate::systems::{
    procedures::{
        Procedures, dumped_elements, fetch, interrupted, run, source_last, unreadable,
        write_durably,
    },
    raft_disk, scripts,
    wrong::WrongRequests,
};

fn folder(node: &Node) -> String {
    quote(&paths::data_folder(node).display().to_string())
}

/// The configuration in the data folder of a stopped node.
async fn stored_members(node: &Node, limit: Duration) -> Result<Vec<Member>, ChangeError> {
    let readings = raft_disk::read(node, &paths::data_folder(node), limit).await;
    let current = readings
        .into_iter()
        .find(|it| it.label == Some(raft_disk::LABEL));
    match current.map(|it| it.reading) {
        Some(Reading::Members(members)) => Ok(members),
        other => Err(unreadable(format!(
            "the members on {} cannot be read: {other:?}",
            node.name
        ))),
    }
}

/// The lines that go-dqlite writes for this member into its file `cluster.yaml`.
pub(super) fn member_entry(id: u64, address: &str, role: Option<Role>) -> String {
    let role = match role {
        Some(Role::Voter) => 0,
        Some(Role::StandBy) => 1,
        _ => 2,
    };
    format!("- ID: {id}\n  Address: {address:?}\n  Role: {role}\n")
}

impl Dqlite {
    /// A script that writes the members of the file `$members` into the node's data folder.
    pub(super) fn reconfigure_script(&self, node: &Node) -> String {
        let folder = folder(node);
        if self.options.app.is_some() {
            let program = self.options.program();
            return format!(r#"{program} --dir {folder} --reconfigure "$members""#);
        }
        let (address, database) = (paths::db_address(node), paths::DATABASE);
        // The shell reports some errors with exit code 0.
        format!(
            r#"said=$(dqlite -s {address} {database} ".reconfigure "{folder}" $members" 2>&1)
echo "$said"
[ "$said" = OK ]"#
        )
    }

    async fn reconfigure(
        &self,
        node: &Node,
        members: &[Member],
        limit: Duration,
    ) -> Result<(), ChangeError> {
        let entries = members.iter().map(|member| {
            let address = member.address.as_deref().unwrap_or_default();
            member_entry(member.raft_id.unwrap_or_default(), address, member.role)
        });
        let script = format!(
            "cd {} && {} || exit 1\nmembers=$PWD/cluster.yaml\n{}",
            folder(node),
            write_durably("cluster.yaml"),
            self.reconfigure_script(node)
        );
        let exec = Exec::shell(script).stdin(String::from_iter(entries));
        run(".reconfigure", node, exec.timeout(limit))
            .await
            .map(drop)
    }
}

#[async_trait]
impl Procedures for Dqlite {
    fn lacks(&self, procedure: Procedure) -> Option<String> {
        let why = match procedure {
            Procedure::Rename => "its members have no names",
            Procedure::RotateCertificate => "it runs without TLS",
            _ => return None,
        };
        Some(why.to_owned())
    }

    fn wrong_requests(&self) -> Option<&dyn WrongRequests> {
        Some(self)
    }

    async fn local_elements(
        &self,
        node: &Node,
        limit: Duration,
    ) -> Result<BTreeSet<i64>, ChangeError> {
        let (connector, address) = (NodeConnector::new(node, limit), paths::db_address(node));
        let own = connect(
            &connector,
            &address,
            ConnectionLimits::default(),
            Deadline::after(limit),
        )
        .await;
        dumped_elements(own.map_err(|error| unreadable(chain(&error)))?, limit).await
    }

    async fn recover(&self, survivor: &Node, limit: Duration) -> Result<(), ChangeError> {
        self.kill(survivor).await.map_err(interrupted)?;
        let mut members = stored_members(survivor, limit).await?;
        members.retain(|member| member.address == Some(paths::db_address(survivor)));
        let own = members
            .first_mut()
            .ok_or_else(|| unreadable("the survivor does not list itself"))?;
        own.role = Some(Role::Voter);
        self.reconfigure(survivor, &members, limit).await?;
        self.start(survivor).await.map(drop).map_err(interrupted)
    }

    async fn readdress(
        &self,
        members: &[Node],
        source: &Node,
        member: &Node,
        limit: Duration,
    ) -> Result<(), ChangeError> {
        for node in source_last(members, source) {
            self.kill(node).await.map_err(interrupted)?;
        }
        let new = SocketAddr::new(other_address(member.address), paths::DB_PORT).to_string();
        let mut entries = stored_members(source, limit).await?;
        for entry in &mut entries {
            if entry.address == Some(paths::db_address(member)) {
                entry.address = Some(new.clone());
            }
        }
        self.reconfigure(source, &entries, limit).await?;
        let pack = format!(
            "cd {} && tar -cz --exclude=info.yaml --exclude='metadata?' .",
            folder(source)
        );
        let data = fetch(source, pack, limit).await?;
        let change = async |node: &Node, command: String, input: &[u8]| {
            let script = scripts::change_data(
                paths::BASE,
                &format!("cd {} && {command} || exit 1", folder(node)),
            );
            run(
                "copy",
                node,
                Exec::shell(script).stdin(input).timeout(limit),
            )
            .await
        };
        for node in members.iter().filter(|node| node.name != source.name) {
            let unpack = "find . -type f ! -name info.yaml ! -name 'metadata?' -delete && tar -xz";
            change(node, unpack.to_owned(), &data).await?;
        }
        // The program looks for its data under its address.
        let mv = format!(
            "sed -i 's/^Address:.*/Address: \"{new}\"/' info.yaml && mv \"$PWD\" '../{new}'"
        );
        change(member, mv, &[]).await?;
        Ok(())
    }
}
