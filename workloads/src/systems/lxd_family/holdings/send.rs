//! The REST requests with which each action is done.

use harness_capabilities::{ChangeError, NOT_OFFERED};
use harness_core::{
    holdings::{self, Action, FAILED, MemberStatus, ObjectKind, Request, Sighting},
    membership::refusal::NoAnswer,
};
use harness_lab::{Exec, ExitStatus, Node, shell::quote};
use hyper::Method;
use serde_json::{Value, json};

use super::{
    CONTENTS_FILE, POOL, PROFILE,
    api::{Api, partly_done},
    image,
    resolve::Resolved,
    sources::Rows,
};
use crate::{
    client::op_error,
    systems::{
        lxd_family::{Flavor, commands::error_message, refusals},
        procedures,
    },
};

/// A bridge without addresses, so that any number of them fit on a node.
pub(super) fn bridge(name: &str) -> Value {
    json!({"name": name, "type": "bridge", "config": {"ipv4.address": "none", "ipv6.address": "none"}})
}

/// The path of the list of all objects of a kind.
pub(super) fn collection(kind: ObjectKind) -> String {
    match kind {
        ObjectKind::Volume => format!("/1.0/storage-pools/{POOL}/volumes/custom"),
        ObjectKind::Member => "/1.0/cluster/members".to_owned(),
        ObjectKind::Pool => "/1.0/storage-pools".to_owned(),
        kind => format!("/1.0/{kind}s"),
    }
}

impl<F: Flavor> Api<'_, F> {
    fn node(&self, name: Option<&String>) -> Result<&Node, ChangeError> {
        let mut nodes = self.cluster.nodes.iter();
        let found = nodes.find(|node| name.is_some_and(|name| name == node.name.as_str()));
        found.ok_or_else(|| {
            let message = format!("the member {name:?} is no node of the lab");
            ChangeError::Refused(op_error(NoAnswer::NotAllowed.as_str(), message))
        })
    }

    /// The query that directs a request to this node's member; empty without one.
    fn on(&self, member: Option<&String>) -> Result<String, ChangeError> {
        match member {
            Some(_) => Ok(format!("?target={}", self.node(member)?.member_name())),
            None => Ok(String::new()),
        }
    }

    /// The path of an object, or of a part of it. Only a volume's name does not say which member has it.
    fn path(&self, object: &Sighting, part: &str) -> Result<String, ChangeError> {
        let member = object
            .member
            .as_ref()
            .filter(|_| object.kind == ObjectKind::Volume);
        let (all, target) = (collection(object.kind), self.on(member)?);
        Ok(match object.kind {
            ObjectKind::Image => format!("{all}/{}", image::fingerprint(&object.name)),
            _ => format!("{all}/{}{part}{target}", object.name),
        })
    }

    /// Errors name the request, since a procedure's value and a client's choice of a member do not.
    pub async fn send(&self, resolved: &Resolved, rows: &Rows) -> Result<(), ChangeError> {
        let Resolved { request, object } = resolved;
        let mut asked = format!("{} {}", request.action, object.name);
        asked.extend(request.name.iter().map(|name| format!(" as {name}")));
        asked.extend(request.member.iter().map(|member| format!(" to {member}")));
        let mut sent = self.send_action(request, object, rows).await;
        if let Err(ChangeError::Refused(error) | ChangeError::Indeterminate(error)) = &mut sent {
            error.message = format!("{asked}: {}", error.message);
        }
        sent
    }

    async fn send_action(
        &self,
        request: &Request,
        object: &Sighting,
        rows: &Rows,
    ) -> Result<(), ChangeError> {
        let name = request.given_name();
        match request.action {
            Action::Create => self.create(request, object, rows).await,
            Action::Start | Action::Stop => {
                let body = json!({"action": request.action, "force": true}).to_string();
                self.change(&Method::PUT, &self.path(object, "/state")?, body.as_bytes())
                    .await
            }
            Action::Rename => {
                self.post(&self.path(object, "")?, &json!({"name": name}))
                    .await
            }
            Action::Copy => self.copy(request, object).await,
            Action::Snapshot => {
                self.post(&self.path(object, "/snapshots")?, &json!({"name": name}))
                    .await
            }
            Action::DeleteSnapshot => {
                self.delete(&self.path(object, &format!("/snapshots/{name}"))?)
                    .await
            }
            Action::Move if object.kind == ObjectKind::Volume => {
                self.move_volume(request, object).await
            }
            Action::Move => {
                let path = self.path(object, "")? + &self.on(request.member.as_ref())?;
                self.post(&path, &json!({"name": object.name, "migration": true}))
                    .await
            }
            Action::Write => {
                let contents = request.contents.as_deref().unwrap_or_default();
                self.write_contents(object, contents).await
            }
            Action::Delete => self.delete(&self.path(object, "")?).await,
            Action::Restore if rows.status(name) == Some(MemberStatus::Online) => {
                self.evacuate(request, rows).await?;
                let restored = self.set_member_state(request, Action::Restore).await;
                restored.map_err(partly_done)
            }
            Action::Evacuate => self.evacuate(request, rows).await,
            Action::Restore => self.set_member_state(request, Action::Restore).await,
            other => Err(ChangeError::Refused(op_error(NOT_OFFERED, other.as_str()))),
        }
    }

    async fn evacuate(&self, request: &Request, rows: &Rows) -> Result<(), ChangeError> {
        let members = rows.members.iter();
        let online = members.filter(|(_, status)| *status == MemberStatus::Online);
        let evacuated = self.set_member_state(request, Action::Evacuate).await;
        evacuated.map_err(|error| refusals::evacuation(error, online.count(), request.is_repair))
    }

    async fn set_member_state(&self, request: &Request, action: Action) -> Result<(), ChangeError> {
        let member = self.node(Some(&request.object))?.member_name();
        let path = format!("{}/{member}/state", collection(ObjectKind::Member));
        self.post(&path, &json!({"action": action})).await
    }

    async fn create(
        &self,
        request: &Request,
        object: &Sighting,
        rows: &Rows,
    ) -> Result<(), ChangeError> {
        let name = &*object.name;
        let path = collection(object.kind) + &self.on(object.member.as_ref())?;
        let body = match object.kind {
            ObjectKind::Image => {
                return self
                    .change(&Method::POST, &path, &image::archive(name))
                    .await;
            }
            ObjectKind::Network => return self.create_network(name, rows).await,
            ObjectKind::Instance => {
                let source = json!({"type": "image", "fingerprint": *image::BASE_FINGERPRINT});
                json!({"name": name, "profiles": [PROFILE], "source": source})
            }
            ObjectKind::Profile | ObjectKind::Project => {
                json!({"name": name, "description": holdings::first_contents(&request.object)})
            }
            _ => json!({"name": name}),
        };
        self.post(&path, &body).await?;
        if object.kind.is_on_one_member() {
            let contents = holdings::first_contents(&request.object);
            let written = self.write_contents(object, &contents);
            written.await.map_err(partly_done)?;
        }
        Ok(())
    }

    /// A network is first pending on each member, and then created on all.
    async fn create_network(&self, name: &str, rows: &Rows) -> Result<(), ChangeError> {
        let path = collection(ObjectKind::Network);
        let pending = json!({"name": name, "type": "bridge"});
        for (position, (member, _)) in rows.members.iter().enumerate() {
            let sent = async {
                self.post(&(path.clone() + &self.on(Some(member))?), &pending)
                    .await
            };
            match sent.await {
                Err(error) if position > 0 => return Err(partly_done(error)),
                sent => sent?,
            }
        }
        self.post(&path, &bridge(name)).await.map_err(partly_done)
    }

    /// Writes and syncs the file as a program in the instance would. Not every release has an API for a volume's files.
    async fn write_contents(&self, object: &Sighting, contents: &str) -> Result<(), ChangeError> {
        let folder = match object.kind {
            ObjectKind::Instance => format!("containers/{}/rootfs", object.name),
            _ => format!("custom/default_{}", object.name),
        };
        let state = self.cluster.options.state_folder.display();
        let path = quote(&format!(
            "{state}/storage-pools/{POOL}/{folder}/{CONTENTS_FILE}"
        ));
        let write = Exec::shell(procedures::write_durably(&path)).stdin(contents);
        let node = self.node(object.member.as_ref())?;
        let written = procedures::run("writing the contents", node, write.timeout(self.left()));
        written.await.map(drop)
    }

    /// The copy has the contents, but no snapshots. The source may be a snapshot, named `OBJECT/SNAPSHOT`.
    async fn copy(&self, request: &Request, object: &Sighting) -> Result<(), ChangeError> {
        let name = request.given_name();
        let body = match object.kind {
            ObjectKind::Instance => {
                let source = json!({"type": "copy", "source": object.name, "instance_only": true});
                let architecture = std::env::consts::ARCH;
                json!({"name": name, "architecture": architecture, "profiles": [PROFILE], "source": source})
            }
            _ => {
                let source =
                    json!({"type": "copy", "name": object.name, "pool": POOL, "volume_only": true});
                json!({"name": name, "type": "custom", "source": source})
            }
        };
        let path = collection(object.kind) + &self.on(request.member.as_ref())?;
        self.post(&path, &body).await
    }

    /// The API of older releases has no single request for this, so the product's client does it.
    async fn move_volume(&self, request: &Request, object: &Sighting) -> Result<(), ChangeError> {
        let volume = format!("{POOL}/{}", object.name);
        let from = self.node(object.member.as_ref())?.member_name();
        let to = self.node(request.member.as_ref())?.member_name();
        let arguments = [
            "storage",
            "volume",
            "move",
            &volume,
            &volume,
            "--target",
            &from,
            "--destination-target",
            &to,
        ];
        let moved = self.cluster.client(self.via, &arguments, self.left()).await;
        let output = moved.map_err(|error| refusals::not_run(&error))?;
        let kind = match output.status {
            ExitStatus::Code(0) => return Ok(()),
            ExitStatus::Code(_) => FAILED,
            ExitStatus::Signal(_) => NoAnswer::Killed.as_str(),
            ExitStatus::TimedOut => NoAnswer::Timeout.as_str(),
        };
        let stderr = output.stderr_text();
        let message = match stderr.trim() {
            "" => format!("the client ended without a word ({kind})"),
            _ => error_message(&stderr).to_owned(),
        };
        Err(ChangeError::Indeterminate(op_error(kind, message)))
    }
}
