//! Reads the holdings from each member's API, from the database, and from each member's disk and processes.

use std::{collections::BTreeSet, time::Duration};

use futures_util::future::join_all;
use harness_capabilities::ChangeError;
use harness_core::{
    holdings::{
        Audit, HoldingsSource, ListedMember, MemberStatus, ObjectKind, Sighting, SourceReading,
    },
    membership::procedure::other_name,
};
use harness_lab::{Exec, Node, patience::scaled};
use hyper::Method;
use serde_json::Value;
use tokio::time::{Instant, sleep};

use super::{
    CONTENTS_FILE, POOL,
    api::{Api, decode, unanswered},
    image,
    send::collection,
    setup::GROUP_KEY,
};
use crate::systems::{
    lxd_family::{Cluster, Flavor, rest::Database},
    procedures,
};

/// How long an audit waits for the members to be online and idle. An operation whose peer has died takes 30 s to fail.
const IDLE_LIMIT: Duration = Duration::from_secs(45);
const IDLE_POLL_INTERVAL: Duration = Duration::from_millis(500);
const READ_LIMIT: Duration = Duration::from_secs(45);
const CONTENTS_CHARS: usize = 200;
/// The status of a network or a pool that works.
const USABLE: &str = "Created";

/// One statement, so that all tables are read at one time. Each row has a kind, a name, and a member or a state.
/// A snapshot has the name `OBJECT/SNAPSHOT`. In `storage_volumes_all`, the type 0 is a container and 2 a custom volume.
const QUERY: &str = "SELECT 'member', name, CAST(state AS TEXT) FROM nodes \
    UNION ALL SELECT 'instance', i.name, n.name FROM instances i JOIN nodes n ON n.id = i.node_id \
    UNION ALL SELECT 'instance', i.name || '/' || s.name, n.name FROM instances_snapshots s \
        JOIN instances i ON i.id = s.instance_id JOIN nodes n ON n.id = i.node_id \
    UNION ALL SELECT CASE v.type WHEN 0 THEN 'storage' ELSE 'volume' END, v.name, n.name \
        FROM storage_volumes_all v JOIN nodes n ON n.id = v.node_id WHERE v.type IN (0, 2) \
    UNION ALL SELECT 'image', value, '' FROM images_properties WHERE key = 'description' \
    UNION ALL SELECT 'image-copy', p.value, n.name FROM images_nodes c JOIN nodes n ON n.id = c.node_id \
        JOIN images_properties p ON p.image_id = c.image_id WHERE p.key = 'description' \
    UNION ALL SELECT 'pool', name, '' FROM storage_pools \
    UNION ALL SELECT 'profile', name, '' FROM profiles \
    UNION ALL SELECT 'project', name, '' FROM projects \
    UNION ALL SELECT 'network', name, '' FROM networks";

/// The members and objects in the replicated database, from one query.
#[derive(Default)]
pub(super) struct Rows {
    /// The full members, in the order of the lab. The database does not say which are offline.
    pub members: Vec<(String, MemberStatus)>,
    pub objects: Vec<Sighting>,
    /// The row of each instance in the table of storage volumes, and that of each member's copy of an image.
    storage: Vec<Sighting>,
}

impl Rows {
    pub fn status(&self, member: &str) -> Option<MemberStatus> {
        let found = self.members.iter().find(|(name, _)| name == member);
        found.map(|(_, status)| *status)
    }

    /// The members that have a copy of this image.
    pub fn holders(&self, image: &str) -> BTreeSet<String> {
        let rows = self.storage.iter();
        let copies = rows.filter(|row| row.is_of(ObjectKind::Image, image));
        copies.filter_map(|copy| copy.member.clone()).collect()
    }
}

/// Adds an object, or the snapshot `OBJECT/SNAPSHOT` to its object.
fn add<'a>(
    all: &'a mut Vec<Sighting>,
    kind: ObjectKind,
    name: &str,
    member: Option<&str>,
) -> &'a mut Sighting {
    let (name, snapshot) = name
        .split_once('/')
        .map_or((name, None), |(it, own)| (it, Some(own)));
    let new = Sighting::new(kind, name, member);
    let at = all
        .iter()
        .position(|known| known.is_at(&new))
        .unwrap_or_else(|| {
            all.push(new);
            all.len() - 1
        });
    all[at].snapshots.extend(snapshot.map(str::to_owned));
    &mut all[at]
}

fn message(error: ChangeError) -> String {
    error.into_cause().message
}

fn entries(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

impl<F: Flavor> Api<'_, F> {
    /// The node of a member, whose name a procedure may have changed.
    fn node_name<'n>(&'n self, member: &'n str) -> &'n str {
        let mut names = self.cluster.nodes.iter().map(|node| node.name.as_str());
        names
            .find(|name| other_name(name) == member)
            .unwrap_or(member)
    }

    pub async fn rows(&self) -> Result<Rows, ChangeError> {
        let read = self
            .cluster
            .sql(self.via, Database::Global, QUERY, self.left())
            .await;
        let mut rows = Rows::default();
        for row in read.map_err(|error| unanswered(&error))? {
            let [kind, name, third] = [0, 1, 2].map(|at| row.get(at).map_or("", text));
            let member = Some(self.node_name(third)).filter(|it| !it.is_empty());
            match ObjectKind::from_word(kind) {
                Some(ObjectKind::Member) => {
                    let status = stored_status(third);
                    rows.members
                        .extend(status.map(|it| (self.node_name(name).to_owned(), it)));
                }
                Some(kind) => drop(add(&mut rows.objects, kind, name, member)),
                None if kind == "image-copy" => {
                    add(&mut rows.storage, ObjectKind::Image, name, member);
                }
                None => drop(add(&mut rows.storage, ObjectKind::Instance, name, member)),
            }
        }
        let position = |name: &str| {
            self.cluster
                .nodes
                .iter()
                .position(|it| it.name.as_str() == name)
        };
        rows.members.sort_by_key(|(name, _)| position(name));
        Ok(rows)
    }

    async fn all(&self, kind: ObjectKind) -> Result<Value, ChangeError> {
        self.get(&format!("{}?recursion=1", collection(kind))).await
    }

    async fn members(&self) -> Result<Vec<ListedMember>, ChangeError> {
        let member = |entry: &Value| {
            let status = MemberStatus::from_word(&text(&entry["status"]).to_lowercase());
            let groups = entries(&entry["groups"])
                .iter()
                .map(|it| text(it).to_owned());
            let name = self.node_name(text(&entry["server_name"]));
            ListedMember::new(
                name,
                status.unwrap_or(MemberStatus::Unavailable),
                groups.collect(),
            )
        };
        Ok(entries(&self.all(ObjectKind::Member).await?)
            .iter()
            .map(member)
            .collect())
    }

    pub async fn instances(&self) -> Result<Vec<Sighting>, ChangeError> {
        let instance = |entry: &Value| {
            let member = self.node_name(text(&entry["location"]));
            let mut instance =
                Sighting::new(ObjectKind::Instance, text(&entry["name"]), Some(member));
            instance.is_running = match text(&entry["status"]) {
                "Running" => Some(true),
                "Stopped" => Some(false),
                _ => None,
            };
            instance.group = entry["config"][GROUP_KEY].as_str().map(str::to_owned);
            instance
        };
        Ok(entries(&self.all(ObjectKind::Instance).await?)
            .iter()
            .map(instance)
            .collect())
    }

    pub async fn listing(&self) -> Result<Audit, ChangeError> {
        let (members, instances) = (self.members().await?, self.instances().await?);
        let reading =
            SourceReading::new(HoldingsSource::Api, self.via.name.as_str(), Ok(instances));
        Ok(Audit::new(members, vec![reading]))
    }

    async fn listed_objects(&self) -> Result<Vec<Sighting>, ChangeError> {
        use ObjectKind::{Image, Network, Pool, Profile, Project, Volume};
        let mut objects = self.instances().await?;
        for kind in [Volume, Image, Profile, Project, Network, Pool] {
            // The list of networks also has the links of the machine.
            for entry in entries(&self.all(kind).await?)
                .iter()
                .filter(|it| it["managed"] != false)
            {
                let name = match kind {
                    Image => text(&entry["properties"]["description"]),
                    _ => text(&entry["name"]),
                };
                let member = (kind == Volume).then(|| self.node_name(text(&entry["location"])));
                let object = add(&mut objects, kind, name, member);
                match kind {
                    Network | Pool if entry["status"] != USABLE => {
                        object.bad_state = Some(text(&entry["status"]).to_owned());
                    }
                    Profile | Project => {
                        object.contents = Some(text(&entry["description"]).to_owned());
                    }
                    _ => {}
                }
            }
        }
        Ok(objects)
    }

    /// Also reads each instance's file, as its user would. An error of the product is a fact about that instance.
    async fn objects_with_contents(&self, members: &[Node]) -> Result<Vec<Sighting>, ChangeError> {
        let mut objects = self.listed_objects().await?;
        let is_read = |it: &&mut Sighting| {
            let mut names = members.iter().map(|node| node.name.as_str());
            it.kind == ObjectKind::Instance && names.any(|name| it.member.as_deref() == Some(name))
        };
        for instance in objects.iter_mut().filter(is_read) {
            self.read_contents(instance).await?;
        }
        Ok(objects)
    }

    /// The process that serves an instance's files exits when it has been idle, and resets a read that arrives just
    /// then (`main_forkfile.go`). The next read starts a new one.
    async fn read_contents(&self, instance: &mut Sighting) -> Result<(), ChangeError> {
        let all = collection(ObjectKind::Instance);
        let path = format!("{all}/{}/files?path=/{CONTENTS_FILE}", instance.name);
        let (mut status, mut body) = self.exchange(&Method::GET, &path, &[]).await?;
        if status.is_server_error() {
            (status, body) = self.exchange(&Method::GET, &path, &[]).await?;
        }
        if status.is_success() {
            let contents = String::from_utf8_lossy(&body);
            instance.contents = Some(contents.chars().take(CONTENTS_CHARS).collect());
        } else {
            instance.read_error = decode(status, &body).err().map(message);
        }
        Ok(())
    }

    /// Whether this daemon has started its instances, sees `members` online, reaches them, and has no work left.
    async fn is_idle(&self, members: &[Node]) -> Result<bool, ChangeError> {
        self.get("/internal/ready").await?;
        let is_late = |listed: &ListedMember| {
            let is_own = members.iter().any(|node| node.name.as_str() == listed.name);
            is_own && listed.status == MemberStatus::Unavailable
        };
        if self.members().await?.iter().any(is_late) {
            return Ok(false);
        }
        // For some seconds after a member is back, the others still refuse to forward requests to it.
        for member in members {
            let target = member.member_name();
            self.get(&format!("/1.0/storage-pools/{POOL}?target={target}"))
                .await?;
        }
        let operations = self.get("/1.0/operations?recursion=1").await?;
        // A token is an operation that runs until it is used.
        Ok(entries(&operations["running"])
            .iter()
            .all(|it| it["class"] == "token"))
    }

    /// The readings of the disk and of the processes. `images` are those that the database names.
    async fn read_node(&self, images: &[&str]) -> [SourceReading; 2] {
        let (state, node) = (
            self.cluster.options.state_folder.to_string_lossy(),
            self.via,
        );
        let script = Exec::new([
            "sh",
            "-c",
            include_str!("disk.sh"),
            "disk",
            &state,
            POOL,
            CONTENTS_FILE,
            image::INIT,
            &image::INIT_DIGEST,
        ]);
        let printed = procedures::run("reading the pool", node, script.timeout(self.left())).await;
        let read = printed
            .map(|it| parse_node(&it, node.name.as_str(), images))
            .map_err(message);
        [
            (HoldingsSource::Disk, read.clone().map(|(stored, _)| stored)),
            (HoldingsSource::Processes, read.map(|(_, running)| running)),
        ]
        .map(|(source, read)| SourceReading::new(source, node.name.as_str(), read))
    }
}

/// `None` for a member that is pending.
fn stored_status(state: &str) -> Option<MemberStatus> {
    match state {
        "0" => Some(MemberStatus::Online),
        "2" => Some(MemberStatus::Evacuated),
        "3" => Some(MemberStatus::Evacuating),
        "4" => Some(MemberStatus::Restoring),
        _ => None,
    }
}

/// What `disk.sh` found on the disk, and the containers that run.
fn parse_node(printed: &str, node: &str, images: &[&str]) -> (Vec<Sighting>, Vec<Sighting>) {
    let fingerprints = Vec::from_iter(images.iter().map(|name| (image::fingerprint(name), *name)));
    let (mut stored, mut running) = (Vec::new(), Vec::new());
    for line in printed.lines() {
        let [kind, name, contents] = line.splitn(3, '\t').collect::<Vec<_>>()[..] else {
            continue;
        };
        let mut images = fingerprints.iter();
        let image = images.find(|(fingerprint, _)| fingerprint == name);
        let name = image.map_or(name, |(_, name)| name);
        let snapshot = name.split_once('/').map(|(_, it)| it.to_owned());
        let object_kind = match kind {
            "process" => {
                running.push(Sighting::new(ObjectKind::Instance, name, Some(node)));
                continue;
            }
            "hollow" | "corrupt" => Some(ObjectKind::Instance),
            "corrupt-image" => Some(ObjectKind::Image),
            _ => ObjectKind::from_word(kind),
        };
        let Some(object_kind) = object_kind else {
            continue;
        };
        let object = add(&mut stored, object_kind, name, Some(node));
        match (kind, snapshot) {
            ("hollow", _) => object.is_hollow = true,
            ("corrupt", Some(snapshot)) => drop(object.corrupt_snapshots.insert(snapshot)),
            ("corrupt" | "corrupt-image", None) => object.is_corrupt = true,
            (_, Some(snapshot)) => {
                object
                    .snapshot_contents
                    .insert(snapshot, contents.to_owned());
            }
            (_, None) => object.contents = (!contents.is_empty()).then(|| contents.to_owned()),
        }
    }
    (stored, running)
}

impl<F: Flavor> Cluster<F> {
    /// Gives up silently: the readings then show what is missing.
    async fn wait_until_idle(&self, members: &[Node]) {
        let until = Instant::now() + scaled(IDLE_LIMIT);
        for node in members {
            let api = Api {
                cluster: self,
                via: node,
                until,
            };
            while api.is_idle(members).await != Ok(true) && Instant::now() < until {
                sleep(IDLE_POLL_INTERVAL).await;
            }
        }
    }

    pub(super) async fn read_all_sources(&self, members: &[Node]) -> Audit {
        self.wait_until_idle(members).await;
        let api = |node| self.api(node, scaled(READ_LIMIT));
        let Some((first, others)) = members.split_first() else {
            return Audit::default();
        };
        // The first read of each instance starts a process in the product, which the reads of the others then use.
        let mut lists = vec![api(first).objects_with_contents(members).await];
        let others = others
            .iter()
            .map(|node| async move { api(node).objects_with_contents(members).await });
        lists.extend(join_all(others).await);
        let (first, apis) = (api(first), Vec::from_iter(members.iter().map(api)));
        let mut readings = Vec::new();
        for (node, list) in members.iter().zip(lists) {
            readings.push(SourceReading::new(
                HoldingsSource::Api,
                node.name.as_str(),
                list.map_err(message),
            ));
        }
        let (rows, node) = (first.rows().await.map_err(message), first.via.name.as_str());
        let objects = rows.iter().flat_map(|rows| &rows.objects);
        let images = Vec::from_iter(
            objects
                .filter(|it| it.kind == ObjectKind::Image)
                .map(|it| &*it.name),
        );
        let of_nodes = join_all(apis.iter().map(|api| api.read_node(&images))).await;
        let part = |of: fn(&Rows) -> &Vec<Sighting>| {
            rows.as_ref().map(|it| of(it).clone()).map_err(Clone::clone)
        };
        readings.push(SourceReading::new(
            HoldingsSource::Database,
            node,
            part(|rows| &rows.objects),
        ));
        readings.push(SourceReading::new(
            HoldingsSource::StorageRows,
            node,
            part(|rows| &rows.storage),
        ));
        readings.extend(of_nodes.into_iter().flatten());
        Audit::new(first.members().await.unwrap_or_default(), readings)
    }
}

#[cfg(test)]
mod tests {
    use std::{fs, os::unix::fs::PermissionsExt as _, process::Command};

    use super::*;

    #[test]
    fn a_nodes_folders_snapshots_images_and_processes_are_read() {
        let printed = format!(
            "instance\ti1\tcontents of i1\ninstance\ti1/s1\t\nhollow\ti1\t\nvolume\tv2/s1\t\nimage\t{}\t\nprocess\ti1\t\nnonsense\n",
            image::fingerprint("image3")
        );
        let (stored, running) = parse_node(&printed, "n2", &["image3"]);
        let names = Vec::from_iter(stored.iter().map(|it| (&*it.name, it.snapshots.len())));
        assert_eq!(names, [("i1", 1), ("v2", 1), ("image3", 0)]);
        assert_eq!(stored[0].contents.as_deref(), Some("contents of i1"));
        assert!(stored[0].is_hollow && !stored[1].is_hollow);
        assert!(running.len() == 1 && running[0].is_at(&stored[0]));
    }

    #[test]
    fn the_script_reads_each_snapshot_and_finds_changed_files() {
        let state = tempfile::tempdir().unwrap();
        let write = |path: &str, bytes: &[u8]| {
            let path = state.path().join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(&path, bytes).unwrap();
            fs::set_permissions(path, fs::Permissions::from_mode(0o755)).unwrap();
        };
        for (folder, init) in [
            ("containers/good", harness_lab::agent_image()),
            (
                "containers-snapshots/good/whole",
                harness_lab::agent_image(),
            ),
            ("containers/short", b"\x7fELF".as_slice()),
        ] {
            let root = format!("storage-pools/{POOL}/{folder}/rootfs");
            write(&format!("{root}/{}", image::INIT), init);
            write(&format!("{root}/{CONTENTS_FILE}"), folder.as_bytes());
        }
        let empty = format!("storage-pools/{POOL}/containers-snapshots/good/empty");
        fs::create_dir(state.path().join(empty)).unwrap();
        for name in ["one", "two"] {
            let path = format!("images/{}", image::fingerprint(name));
            write(&path, &image::archive("one"));
        }
        let output = Command::new("sh")
            .args(["-c", include_str!("disk.sh"), "disk"])
            .arg(state.path())
            .args([POOL, CONTENTS_FILE, image::INIT, &image::INIT_DIGEST])
            .output()
            .unwrap();
        let printed = String::from_utf8(output.stdout).unwrap();
        let (stored, _) = parse_node(&printed, "n1", &["one", "two"]);
        let find = |name| stored.iter().find(|it| it.name == name).unwrap();
        let are_corrupt = ["good", "short", "one", "two"].map(|name| find(name).is_corrupt);
        assert_eq!(are_corrupt, [false, true, false, true]);
        let good = find("good");
        assert_eq!(good.snapshot_contents["empty"], "");
        assert_eq!(
            good.snapshot_contents["whole"],
            "containers-snapshots/good/whole"
        );
        assert_eq!(good.corrupt_snapshots, ["empty".to_owned()].into());
    }
}
