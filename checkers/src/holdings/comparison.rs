//! Compares what the sources of an audit show of one object with the states that its requests allow.
//!
//! An *entry* is the object as a member's API lists it. Each `inspect_*` method returns the first anomaly that it finds.

use std::collections::BTreeSet;

use harness_core::holdings::{
    Audit, HoldingsSource, ListedMember, MemberStatus, ObjectKind, Sighting,
};

use super::expected::{AllowedContents, ExpectedObject, ObjectId};

/// The order of the variants is the order of an object's findings.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum AnomalyKind {
    Lost,
    Unexpected,
    ListedTwice,
    SourcesDiffer,
    WrongState,
    NoStorage,
    ContentsLost,
    WrongContainer,
    NotEvacuated,
    Misplaced,
    LeftBehind,
    Blocked,
    Unusable,
}

impl AnomalyKind {
    /// Ids of signatures are hashes of this name: never change it.
    pub fn witness_kind(self) -> &'static str {
        match self {
            Self::Lost => "object-lost",
            Self::Unexpected => "object-unexpected",
            Self::ListedTwice => "listed-twice",
            Self::SourcesDiffer => "lists-differ",
            Self::WrongState => "wrong-state",
            Self::NoStorage => "no-storage",
            Self::ContentsLost => "contents-lost",
            Self::WrongContainer => "wrong-container",
            Self::NotEvacuated => "not-evacuated",
            Self::Misplaced => "misplaced",
            Self::LeftBehind => "left-behind",
            Self::Blocked => "blocked",
            Self::Unusable => "unusable",
        }
    }

    /// Completes a sentence about the object. Ids of signatures are hashes of these words: never change them.
    pub fn phrase(self) -> &'static str {
        match self {
            Self::Lost => "is gone",
            Self::Unexpected => "exists although it should not",
            Self::ListedTwice => "is listed twice",
            Self::SourcesDiffer => "is listed in different ways",
            Self::WrongState => "is not as it was acknowledged",
            Self::NoStorage => "is listed without its storage",
            Self::ContentsLost => "lacks its contents",
            Self::WrongContainer => "does not run as the API says",
            Self::NotEvacuated => "stays on an evacuated member",
            Self::Misplaced => "is outside its cluster group",
            Self::LeftBehind => "leaves a row or a folder behind",
            Self::Blocked => "is refused a valid request for good",
            Self::Unusable => "cannot be used",
        }
    }

    /// Whether the object is intact and only on the wrong member. Such an anomaly cannot explain why a request fails.
    pub fn is_about_placement(self) -> bool {
        matches!(self, Self::NotEvacuated | Self::Misplaced)
    }
}

pub(super) struct Anomaly {
    pub kind: AnomalyKind,
    /// One sentence that says what was expected.
    pub expectation: String,
}

impl Anomaly {
    pub fn new(kind: AnomalyKind, expectation: impl Into<String>) -> Self {
        Self {
            kind,
            expectation: expectation.into(),
        }
    }
}

/// `Err` has the first anomaly that was found.
pub(super) type Inspection = Result<(), Anomaly>;

fn require(holds: bool, kind: AnomalyKind, expectation: impl FnOnce() -> String) -> Inspection {
    if holds {
        Ok(())
    } else {
        Err(Anomaly::new(kind, expectation()))
    }
}

fn allows(allowed: &AllowedContents, contents: Option<&String>) -> bool {
    let allowed = allowed.as_ref();
    allowed.is_none_or(|all| contents.is_some_and(|contents| all.contains(contents)))
}

/// Whether a folder has all files of its object.
fn has_files(folder: &Sighting, allowed: &AllowedContents) -> bool {
    !folder.is_hollow && !folder.is_corrupt && allows(allowed, folder.contents.as_ref())
}

/// Whether a row or a folder has the snapshot, with all its files if they were read.
fn has_snapshot(stored: &Sighting, name: &str, allowed: &AllowedContents) -> bool {
    let contents = stored.snapshot_contents.get(name);
    stored.snapshots.contains(name)
        && !stored.corrupt_snapshots.contains(name)
        && (contents.is_none() || allows(allowed, contents))
}

/// The expected state of one object, and the audit to compare it with.
pub(super) struct Comparison<'a> {
    pub id: &'a ObjectId,
    pub expected: &'a ExpectedObject<'a>,
    pub audit: &'a Audit,
}

impl<'a> Comparison<'a> {
    /// Selects the sightings of this object.
    fn sightings_in(&self, objects: &'a [Sighting]) -> Vec<&'a Sighting> {
        let ObjectId { kind, name } = self.id;
        objects
            .iter()
            .filter(|sighting| sighting.is_of(*kind, name))
            .collect()
    }

    fn in_source(&self, source: HoldingsSource) -> Vec<&'a Sighting> {
        let readings = self.audit.of(source);
        readings
            .flat_map(|reading| self.sightings_in(&reading.objects))
            .collect()
    }

    /// The member that the entry names, as the audit lists it.
    fn member_of(&self, entry: &Sighting) -> Option<&'a ListedMember> {
        self.audit.member(entry.member.as_ref()?)
    }

    /// Whether the audit has read the entry's member. It is true for an object that belongs to no member.
    fn has_read_member_of(&self, entry: &Sighting) -> bool {
        entry
            .member
            .iter()
            .all(|member| self.audit.has_read(member))
    }

    /// The object's entries in the API of the first member that answered.
    pub fn listed(&self) -> Vec<&'a Sighting> {
        self.sightings_in(self.audit.listed().unwrap_or_default())
    }

    pub fn group_of(&self, entry: &'a Sighting) -> Option<&'a String> {
        entry.group.as_ref().or(self.expected.group.as_ref())
    }

    /// Checks that the API lists the object once if it must exist, and not at all if it must not.
    pub fn inspect_existence(&self) -> Inspection {
        let (expected, listed) = (self.expected, self.listed());
        if listed.is_empty() {
            let must_exist = expected.exists == Some(true);
            return require(!must_exist, AnomalyKind::Lost, || {
                "No request has deleted it.".into()
            });
        }
        require(
            expected.exists != Some(false),
            AnomalyKind::Unexpected,
            || "It was deleted, or its creation was refused.".into(),
        )?;
        // The product's client moves a volume by a copy and a delete, so an interruption may leave both.
        let may_have_copy = self.id.kind == ObjectKind::Volume && expected.interrupted.is_some();
        require(
            listed.len() == 1 || may_have_copy,
            AnomalyKind::ListedTwice,
            || "It must be listed once.".into(),
        )
    }

    pub fn inspect_name_and_member(&self) -> Inspection {
        let (expected, listed) = (self.expected, self.listed());
        let Some(entry) = listed.first() else {
            return Ok(());
        };
        require(
            expected.names.contains(&entry.name),
            AnomalyKind::WrongState,
            || format!("Its name must be {}.", either(&expected.names)),
        )?;
        let is_placed = entry.member.iter().all(|member| expected.may_be_on(member));
        require(is_placed, AnomalyKind::WrongState, || {
            format!(
                "It must be on {}.",
                either(expected.members.iter().flatten())
            )
        })
    }

    pub fn inspect_group(&self) -> Inspection {
        let Some(entry) = self.listed().first().copied() else {
            return Ok(());
        };
        match (self.group_of(entry), self.member_of(entry)) {
            (Some(group), Some(member)) => require(
                member.groups.contains(group),
                AnomalyKind::Misplaced,
                || {
                    format!(
                        "It belongs in {group}, and {} is not in that group.",
                        member.name
                    )
                },
            ),
            _ => Ok(()),
        }
    }

    fn entry_on(&self, member: &str) -> Option<&'a Sighting> {
        let mut listed = self.listed().into_iter();
        listed.find(|entry| entry.member.as_deref() == Some(member))
    }

    pub fn inspect_stopped_on(&self, evacuated: &str) -> Inspection {
        let entry = self.entry_on(evacuated);
        let is_running = entry.is_some_and(|entry| entry.is_running == Some(true));
        require(!is_running, AnomalyKind::NotEvacuated, || {
            format!("Nothing may run on {evacuated}.")
        })
    }

    /// An instance may stay on an evacuated member only if no member could take it.
    pub fn inspect_moved_off(
        &self,
        evacuated: &str,
        was_available: impl Fn(&str) -> bool,
    ) -> Inspection {
        let Some(entry) = self.entry_on(evacuated) else {
            return Ok(());
        };
        let mut receivers = self.receivers(entry);
        match receivers.find(|member| was_available(member)) {
            Some(member) => Err(Anomaly::new(
                AnomalyKind::NotEvacuated,
                format!("{member} could take it."),
            )),
            None => Ok(()),
        }
    }

    /// The other members that are online, and in the instance's cluster group if it has one.
    pub fn receivers(&self, entry: &'a Sighting) -> impl Iterator<Item = &'a str> + use<'a> {
        let group = self.group_of(entry);
        let receivers = self.audit.members.iter().filter(move |member| {
            member.status == MemberStatus::Online
                && entry.member.as_ref() != Some(&member.name)
                && group.is_none_or(|group| member.groups.contains(group))
        });
        receivers.map(|member| member.name.as_str())
    }

    /// Runs the checks that need an audit of all sources.
    ///
    /// An object on a member that was not read is unavailable, not lost.
    pub fn inspect_sources(&self) -> Inspection {
        self.inspect_agreement()?;
        match self.listed()[..] {
            [] => self.inspect_processes(None),
            [entry] if self.has_read_member_of(entry) => {
                self.inspect_status()?;
                self.inspect_storage(entry)?;
                self.inspect_processes(Some(entry))
            }
            [_] => Ok(()),
            _ => self.inspect_copies(),
        }
    }

    /// Checks that no online member lists the object in a state of error. An evacuated member is exempt, because it
    /// stops its networks.
    fn inspect_status(&self) -> Inspection {
        let is_online = |node: &str| {
            let member = self.audit.member(node);
            member.is_some_and(|member| member.status == MemberStatus::Online)
        };
        let lists = self.audit.of(HoldingsSource::Api);
        let lists = lists.filter(|list| is_online(&list.node));
        let mut entries = lists.flat_map(|list| self.sightings_in(&list.objects));
        let is_usable =
            self.expected.exists.is_none() || entries.all(|entry| entry.bad_state.is_none());
        require(is_usable, AnomalyKind::Unusable, || {
            "It must be ready for use.".into()
        })
    }

    fn inspect_agreement(&self) -> Inspection {
        let places = |sightings: Vec<&'a Sighting>| -> BTreeSet<_> {
            sightings
                .into_iter()
                .map(|sighting| (&sighting.name, &sighting.member))
                .collect()
        };
        let listed = places(self.listed());
        let audit = self.audit;
        let mut lists = audit
            .of(HoldingsSource::Api)
            .chain(audit.of(HoldingsSource::Database));
        let agree = lists.all(|list| places(self.sightings_in(&list.objects)) == listed);
        require(agree, AnomalyKind::SourcesDiffer, || {
            "The database and the API of every member must agree.".into()
        })
    }

    /// An interrupted move may leave several copies of a volume. One of the copies must be intact.
    fn inspect_copies(&self) -> Inspection {
        if !self.audit.is_complete() {
            return Ok(());
        }
        let listed = self.listed();
        let mut copies = self.in_source(HoldingsSource::Disk);
        copies.retain(|copy| listed.iter().any(|entry| entry.is_at(copy)));
        self.inspect_files(&copies)
    }

    /// Checks that these folders together have the object's files, and those of its snapshots.
    fn inspect_files(&self, folders: &[&Sighting]) -> Inspection {
        let allowed = &self.expected.contents;
        let is_kept = allowed.is_none() || folders.iter().any(|folder| has_files(folder, allowed));
        require(is_kept, AnomalyKind::ContentsLost, || {
            self.describe_contents()
        })?;
        self.inspect_snapshots(folders)
    }

    fn inspect_storage(&self, entry: &Sighting) -> Inspection {
        let on_disks = self.in_source(HoldingsSource::Disk);
        match entry.kind {
            ObjectKind::Instance | ObjectKind::Volume => {
                // Search all disks first: files that exist nowhere are a different anomaly from files that exist
                // where the product does not look for them.
                if self.audit.is_complete() || self.expected.member().is_some() {
                    self.inspect_files(&on_disks)?;
                }
                self.inspect_own_storage(entry)
            }
            ObjectKind::Image => self.inspect_image(&on_disks),
            ObjectKind::Profile | ObjectKind::Project => self.inspect_contents_in_api(),
            ObjectKind::Network => self.inspect_bridges(&on_disks),
            _ => Ok(()),
        }
    }

    fn inspect_bridges(&self, bridges: &[&Sighting]) -> Inspection {
        let mut members = self.audit.members.iter().filter(|member| {
            member.status == MemberStatus::Online && self.audit.has_read(&member.name)
        });
        let has_bridge = |name| {
            bridges
                .iter()
                .any(|bridge| bridge.member.as_ref() == Some(name))
        };
        require(
            members.all(|member| has_bridge(&member.name)),
            AnomalyKind::NoStorage,
            || "Every member must have its bridge.".into(),
        )
    }

    fn inspect_image(&self, files: &[&Sighting]) -> Inspection {
        let whole = || files.iter().filter(|file| !file.is_corrupt);
        let is_kept = whole().next().is_some() || !self.audit.is_complete();
        require(is_kept, AnomalyKind::NoStorage, || {
            "Some member must have its file.".into()
        })?;
        for row in self.in_source(HoldingsSource::StorageRows) {
            let member = row.member.as_deref().unwrap_or_default();
            let is_judged =
                self.audit.has_read(member) && !self.expected.lost_with.contains(member);
            require(
                !is_judged || whole().any(|file| file.is_at(row)),
                AnomalyKind::NoStorage,
                || format!("The database says that {member} has its file."),
            )?;
        }
        Ok(())
    }

    /// Each member that was asked for the contents must return them.
    fn inspect_contents_in_api(&self) -> Inspection {
        let allowed = &self.expected.contents;
        let is_right = |entry: &&Sighting| {
            let contents = entry.contents.as_ref();
            entry.read_error.is_none() && (contents.is_none() || allows(allowed, contents))
        };
        let entries = self.in_source(HoldingsSource::Api);
        let is_kept = allowed.is_none() || entries.iter().all(is_right);
        require(is_kept, AnomalyKind::ContentsLost, || {
            self.describe_contents()
        })
    }

    /// Checks the rows and the folder under the name and on the member that the entry states.
    fn inspect_own_storage(&self, entry: &Sighting) -> Inspection {
        let mut sources = vec![HoldingsSource::Database, HoldingsSource::Disk];
        if entry.kind == ObjectKind::Instance {
            sources.push(HoldingsSource::StorageRows);
        }
        sources.retain(|source| self.audit.of(*source).next().is_some());
        let mut stored = Vec::new();
        for source in sources {
            let found = self
                .in_source(source)
                .into_iter()
                .find(|sighting| sighting.is_at(entry) && !sighting.is_hollow);
            let expectation = "Its member must have a row and its files under its name.";
            let found = found.ok_or_else(|| Anomaly::new(AnomalyKind::NoStorage, expectation))?;
            stored.push((source, found));
        }
        for (source, found) in stored {
            match source {
                HoldingsSource::Disk => self.inspect_files(&[found])?,
                _ => self.inspect_snapshots(&[found])?,
            }
        }
        self.inspect_contents_in_api()
    }

    fn inspect_snapshots(&self, stored: &[&Sighting]) -> Inspection {
        for (name, allowed) in self.expected.required_snapshots() {
            require(
                stored
                    .iter()
                    .any(|sighting| has_snapshot(sighting, name, allowed)),
                AnomalyKind::ContentsLost,
                || format!("It must have the snapshot {name}, with the files of that time."),
            )?;
        }
        Ok(())
    }

    fn inspect_processes(&self, entry: Option<&Sighting>) -> Inspection {
        if self.id.kind != ObjectKind::Instance {
            return Ok(());
        }
        let running = entry.filter(|entry| entry.is_running == Some(true));
        let is_as_listed = match (&self.in_source(HoldingsSource::Processes)[..], running) {
            ([], None) => true,
            ([process], Some(entry)) => process.is_at(entry),
            _ => false,
        };
        require(is_as_listed, AnomalyKind::WrongContainer, || {
            "It must run once if the API says that it runs, and otherwise nowhere.".into()
        })
    }

    /// Checks that the object is running or stopped as requested, and has no snapshot that its requests do not allow.
    pub fn inspect_state(&self) -> Inspection {
        match self.listed()[..] {
            [entry] if self.has_read_member_of(entry) => {
                self.inspect_extra_snapshots(entry)?;
                self.inspect_running(entry)
            }
            _ => Ok(()),
        }
    }

    fn inspect_extra_snapshots(&self, entry: &Sighting) -> Inspection {
        use HoldingsSource::{Database, Disk, StorageRows};
        let stored = [Database, Disk, StorageRows].map(|source| self.in_source(source));
        let own = stored
            .iter()
            .flatten()
            .filter(|sighting| sighting.is_at(entry));
        let mut names = own.flat_map(|sighting| &sighting.snapshots);
        match names.find(|name| !self.expected.snapshots.contains_key(*name)) {
            Some(name) if self.expected.interrupted.is_none() => Err(Anomaly::new(
                AnomalyKind::WrongState,
                format!("It must not have the snapshot {name}."),
            )),
            _ => Ok(()),
        }
    }

    fn inspect_running(&self, entry: &Sighting) -> Inspection {
        let (ObjectKind::Instance, Some(must_run)) = (entry.kind, self.expected.is_running) else {
            return Ok(());
        };
        // An instance need not be in its expected state while its member is evacuated or offline.
        let member = self.member_of(entry);
        let is_member_out_of_service =
            member.is_some_and(|member| member.status != MemberStatus::Online);
        require(
            entry.is_running == Some(must_run) || is_member_out_of_service,
            AnomalyKind::WrongState,
            || {
                format!(
                    "It must be {}.",
                    if must_run { "running" } else { "stopped" }
                )
            },
        )
    }

    pub fn inspect_leftovers(&self) -> Inspection {
        let ObjectId { kind, name } = self.id;
        if *kind == ObjectKind::Network {
            let has_bridge = !self.in_source(HoldingsSource::Disk).is_empty();
            return require(
                !has_bridge || !self.listed().is_empty(),
                AnomalyKind::LeftBehind,
                || "No member may keep its bridge.".into(),
            );
        }
        let mut leftovers = self.audit.leftovers().into_iter();
        let is_tidy =
            self.listed().len() <= 1 && !leftovers.any(|(_, leftover)| leftover.is_of(*kind, name));
        require(is_tidy, AnomalyKind::LeftBehind, || {
            "It must have a row and a folder only where it is listed.".into()
        })
    }

    fn describe_contents(&self) -> String {
        let allowed = self.expected.contents.iter().flatten();
        let quoted: Vec<_> = allowed.map(|contents| format!("\"{contents}\"")).collect();
        format!("It must be whole, with the contents {}.", either(&quoted))
    }
}

fn either<'a>(names: impl IntoIterator<Item = &'a String>) -> String {
    let names: Vec<_> = names.into_iter().map(String::as_str).collect();
    names.join(" or ")
}
