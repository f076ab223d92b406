//! What the sources of holdings showed at one time. Members are named by their nodes.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::{ObjectKind, identity};
use crate::named::words;

words! {
    #[non_exhaustive]
    HoldingsSource {
        /// The lists of one member's REST API.
        Api = "api",
        /// The table of each kind of object in the replicated database.
        Database = "database",
        /// The rows of that database for the storage of instances, and for each member's copy of an image.
        StorageRows = "storage-rows",
        /// One member's folders, image files and bridges.
        Disk = "disk",
        /// The containers that run on one member.
        Processes = "processes",
        /// The objects that were used through one member, each with its error if that failed.
        Use = "use",
    }
}

words! {
    #[non_exhaustive]
    MemberStatus {
        Online = "online",
        Evacuating = "evacuating",
        Evacuated = "evacuated",
        Restoring = "restoring",
        /// Offline, or in any other state in which it takes no requests.
        Unavailable = "unavailable",
    }
}

/// One object in one source. The source sets the fields that it knows.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Sighting {
    pub kind: ObjectKind,
    pub name: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub member: Option<String>,
    /// `None` for an instance that is neither running nor stopped.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub is_running: Option<bool>,
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub snapshots: BTreeSet<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub contents: Option<String>,
    /// Whether it is the folder of an instance, and has no root file system.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_hollow: bool,
    /// The error with which the API answered a read of the contents, or another use of the object.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub read_error: Option<String>,
    /// The cluster group in which the product promises to keep the instance.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group: Option<String>,
    /// The product's word for a state in which the object cannot be used, such as `Errored`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bad_state: Option<String>,
    /// Whether the file of an image, or a file that an instance has from its image, is missing or changed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_corrupt: bool,
    /// The contents of each snapshot whose files were read. A snapshot without that file has an empty text.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub snapshot_contents: BTreeMap<String, String>,
    /// The snapshots in which a file from the image is missing or changed.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub corrupt_snapshots: BTreeSet<String>,
    /// The members that have a copy of an image of the first holdings.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub holders: BTreeSet<String>,
}

impl Sighting {
    pub fn new(kind: ObjectKind, name: impl Into<String>, member: Option<&str>) -> Self {
        Self {
            kind,
            name: name.into(),
            member: member.map(str::to_owned),
            is_running: None,
            snapshots: BTreeSet::new(),
            contents: None,
            is_hollow: false,
            read_error: None,
            group: None,
            bad_state: None,
            is_corrupt: false,
            snapshot_contents: BTreeMap::new(),
            corrupt_snapshots: BTreeSet::new(),
            holders: BTreeSet::new(),
        }
    }

    /// Whether it shows this object, under any of its names.
    pub fn is_of(&self, kind: ObjectKind, object: &str) -> bool {
        self.kind == kind && identity(&self.name) == object
    }

    /// Whether both have the same name on the same member.
    pub fn is_at(&self, other: &Self) -> bool {
        (self.kind, &self.name, &self.member) == (other.kind, &other.name, &other.member)
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct SourceReading {
    pub source: HoldingsSource,
    /// The node on which it was read.
    pub node: String,
    pub objects: Vec<Sighting>,
    /// Why the source could not be read. The reading then says nothing about any object.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub problem: Option<String>,
}

impl SourceReading {
    pub fn new(source: HoldingsSource, node: &str, read: Result<Vec<Sighting>, String>) -> Self {
        Self {
            source,
            node: node.to_owned(),
            problem: read.as_ref().err().cloned(),
            objects: read.unwrap_or_default(),
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ListedMember {
    pub name: String,
    pub status: MemberStatus,
    pub groups: Vec<String>,
}

impl ListedMember {
    pub fn new(name: &str, status: MemberStatus, groups: Vec<String>) -> Self {
        Self {
            name: name.to_owned(),
            status,
            groups,
        }
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Audit {
    /// Empty if the members were not listed.
    pub members: Vec<ListedMember>,
    pub readings: Vec<SourceReading>,
}

impl Audit {
    pub fn new(members: Vec<ListedMember>, readings: Vec<SourceReading>) -> Self {
        Self { members, readings }
    }

    /// The readings of a source that succeeded.
    pub fn of(&self, source: HoldingsSource) -> impl Iterator<Item = &SourceReading> {
        let readings = self.readings.iter();
        readings.filter(move |reading| reading.source == source && reading.problem.is_none())
    }

    /// All that the readings of a source show.
    pub fn objects(&self, source: HoldingsSource) -> impl Iterator<Item = &Sighting> {
        self.of(source).flat_map(|reading| &reading.objects)
    }

    /// What a user sees: the objects in the API of the first member that answered.
    pub fn listed(&self) -> Option<&[Sighting]> {
        Some(&self.of(HoldingsSource::Api).next()?.objects)
    }

    pub fn member(&self, name: &str) -> Option<&ListedMember> {
        self.members.iter().find(|member| member.name == name)
    }

    /// Whether the member serves, and its disk and processes were read.
    pub fn has_read(&self, member: &str) -> bool {
        let status = self.member(member).map(|member| member.status);
        let is_read = |source| self.of(source).any(|reading| reading.node == member);
        status.is_some_and(|status| status != MemberStatus::Unavailable)
            && is_read(HoldingsSource::Disk)
            && is_read(HoldingsSource::Processes)
    }

    /// Whether every source of every member was read.
    pub fn is_complete(&self) -> bool {
        let (mut readings, mut members) = (self.readings.iter(), self.members.iter());
        !self.members.is_empty()
            && readings.all(|reading| reading.problem.is_none())
            && members.all(|member| self.has_read(&member.name))
    }

    /// The rows and folders of instances and volumes that the API does not list under that name on that member.
    pub fn leftovers(&self) -> Vec<(HoldingsSource, &Sighting)> {
        let Some(listed) = self.listed() else {
            return Vec::new();
        };
        let mut leftovers = Vec::new();
        for source in [HoldingsSource::StorageRows, HoldingsSource::Disk] {
            let stored = self.objects(source).filter(|it| it.kind.is_on_one_member());
            let unlisted = stored.filter(|it| !listed.iter().any(|entry| entry.is_at(it)));
            leftovers.extend(unlisted.map(|leftover| (source, leftover)));
        }
        leftovers
    }
}
