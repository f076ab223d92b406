//! Compares what the sources show of one object with what the requests allow.

use std::collections::BTreeSet;

use harness_core::holdings::{Audit, HoldingsSource, MemberStatus, ObjectKind, Sighting};

use super::expected::{AllowedContents, ExpectedObject, ObjectId};

/// What is wrong with an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Damage {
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

impl Damage {
    /// The kind of the witness, and the words for it in a signature. Ids are hashes of both: never change them.
    pub fn kind_and_words(self) -> (&'static str, &'static str) {
        match self {
            Self::Lost => ("object-lost", "is gone"),
            Self::Unexpected => ("object-unexpected", "exists although it should not"),
            Self::ListedTwice => ("listed-twice", "is listed twice"),
            Self::SourcesDiffer => ("lists-differ", "is listed in different ways"),
            Self::WrongState => ("wrong-state", "is not as it was acknowledged"),
            Self::NoStorage => ("no-storage", "is listed without its storage"),
            Self::ContentsLost => ("contents-lost", "lacks its contents"),
            Self::WrongContainer => ("wrong-container", "does not run as the API says"),
            Self::NotEvacuated => ("not-evacuated", "stays on an evacuated member"),
            Self::Misplaced => ("misplaced", "is outside its cluster group"),
            Self::LeftBehind => ("left-behind", "leaves a row or a folder behind"),
            Self::Blocked => ("blocked", "is refused a valid request for good"),
            Self::Unusable => ("unusable", "cannot be used"),
        }
    }

    /// Whether the object itself is whole, so that this explains no failure of a request.
    pub fn is_about_place(self) -> bool {
        matches!(self, Self::NotEvacuated | Self::Misplaced)
    }
}

/// `Err` has the first damage that was found, with a sentence on what was expected.
pub(super) type Inspection = Result<(), (Damage, String)>;

fn require(holds: bool, damage: Damage, expectation: impl FnOnce() -> String) -> Inspection {
    match holds {
        true => Ok(()),
        false => Err((damage, expectation())),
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

/// One object in one audit.
pub(super) struct Comparison<'a> {
    pub id: &'a ObjectId,
    pub expected: &'a ExpectedObject<'a>,
    pub audit: &'a Audit,
}

impl<'a> Comparison<'a> {
    fn own(&self, objects: &'a [Sighting]) -> Vec<&'a Sighting> {
        let (kind, object) = self.id;
        Vec::from_iter(objects.iter().filter(|it| it.is_of(*kind, object)))
    }

    fn in_source(&self, source: HoldingsSource) -> Vec<&'a Sighting> {
        let readings = self.audit.of(source);
        Vec::from_iter(readings.flat_map(|reading| self.own(&reading.objects)))
    }

    pub fn listed(&self) -> Vec<&'a Sighting> {
        self.own(self.audit.listed().unwrap_or_default())
    }

    pub fn group_of(&self, entry: &'a Sighting) -> Option<&'a String> {
        entry.group.as_ref().or(self.expected.group.as_ref())
    }

    /// Whether one member's API lists it as often as it should.
    pub fn inspect_existence(&self) -> Inspection {
        let (expected, listed) = (self.expected, self.listed());
        if listed.is_empty() {
            let must_exist = expected.exists == Some(true);
            return require(!must_exist, Damage::Lost, || {
                "No request has deleted it.".into()
            });
        }
        require(expected.exists != Some(false), Damage::Unexpected, || {
            "It was deleted, or its creation was refused.".into()
        })?;
        // The product's client moves a volume by a copy and a delete, so an interruption may leave both.
        let may_have_copy = self.id.0 == ObjectKind::Volume && expected.interrupted.is_some();
        require(
            listed.len() == 1 || may_have_copy,
            Damage::ListedTwice,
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
            Damage::WrongState,
            || format!("Its name must be {}.", either(&expected.names)),
        )?;
        let is_placed = entry.member.iter().all(|member| expected.may_be_on(member));
        require(is_placed, Damage::WrongState, || {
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
        let member = entry.member.as_ref().and_then(|it| self.audit.member(it));
        match (self.group_of(entry), member) {
            (Some(group), Some(member)) => {
                require(member.groups.contains(group), Damage::Misplaced, || {
                    format!(
                        "It belongs in {group}, and {} is not in that group.",
                        member.name
                    )
                })
            }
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
        require(!is_running, Damage::NotEvacuated, || {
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
            Some(member) => Err((Damage::NotEvacuated, format!("{member} could take it."))),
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

    /// What only an audit of all sources can show. An object on a member that was not read is unavailable, not lost.
    pub fn inspect_sources(&self) -> Inspection {
        self.inspect_agreement()?;
        match self.listed()[..] {
            [] => self.inspect_processes(None),
            [entry] if entry.member.iter().all(|it| self.audit.has_read(it)) => {
                self.inspect_status()?;
                self.inspect_storage(entry)?;
                self.inspect_processes(Some(entry))
            }
            [_] => Ok(()),
            _ => self.inspect_copies(),
        }
    }

    /// An evacuated member stops its networks, so only the others count.
    fn inspect_status(&self) -> Inspection {
        let is_online = |node: &str| {
            let member = self.audit.member(node);
            member.is_some_and(|member| member.status == MemberStatus::Online)
        };
        let lists = self.audit.of(HoldingsSource::Api);
        let lists = lists.filter(|list| is_online(&list.node));
        let mut entries = lists.flat_map(|list| self.own(&list.objects));
        let is_usable =
            self.expected.exists.is_none() || entries.all(|entry| entry.bad_state.is_none());
        require(is_usable, Damage::Unusable, || {
            "It must be ready for use.".into()
        })
    }

    fn inspect_agreement(&self) -> Inspection {
        let places = |objects: Vec<&'a Sighting>| {
            BTreeSet::from_iter(objects.into_iter().map(|it| (&it.name, &it.member)))
        };
        let (listed, audit) = (places(self.listed()), self.audit);
        let mut lists = audit
            .of(HoldingsSource::Api)
            .chain(audit.of(HoldingsSource::Database));
        let agree = lists.all(|list| places(self.own(&list.objects)) == listed);
        require(agree, Damage::SourcesDiffer, || {
            "The database and the API of every member must agree.".into()
        })
    }

    /// One of the volumes that an interrupted move has left must be whole.
    fn inspect_copies(&self) -> Inspection {
        if !self.audit.is_complete() {
            return Ok(());
        }
        let listed = self.listed();
        let mut copies = self.in_source(HoldingsSource::Disk);
        copies.retain(|copy| listed.iter().any(|entry| entry.is_at(copy)));
        self.inspect_files(&copies)
    }

    /// Whether these folders together have the object's files, and those of its snapshots.
    fn inspect_files(&self, folders: &[&Sighting]) -> Inspection {
        let allowed = &self.expected.contents;
        let is_kept = allowed.is_none() || folders.iter().any(|it| has_files(it, allowed));
        require(is_kept, Damage::ContentsLost, || self.describe_contents())?;
        self.inspect_snapshots(folders)
    }

    fn inspect_storage(&self, entry: &Sighting) -> Inspection {
        let on_disks = self.in_source(HoldingsSource::Disk);
        match entry.kind {
            ObjectKind::Instance | ObjectKind::Volume => {
                // Files that are nowhere are another damage than files that the product does not find.
                if self.audit.is_complete() || self.expected.member().is_some() {
                    self.inspect_files(&on_disks)?;
                }
                self.inspect_own_storage(entry)
            }
            ObjectKind::Image => self.inspect_image(&on_disks),
            ObjectKind::Profile | ObjectKind::Project => self.inspect_contents_in_api(),
            ObjectKind::Network => {
                let mut members = self.audit.members.iter().filter(|member| {
                    member.status == MemberStatus::Online && self.audit.has_read(&member.name)
                });
                let has_bridge = |name| on_disks.iter().any(|it| it.member.as_ref() == Some(name));
                require(
                    members.all(|it| has_bridge(&it.name)),
                    Damage::NoStorage,
                    || "Every member must have its bridge.".into(),
                )
            }
            _ => Ok(()),
        }
    }

    fn inspect_image(&self, files: &[&Sighting]) -> Inspection {
        let whole = || files.iter().filter(|file| !file.is_corrupt);
        let is_kept = whole().next().is_some() || !self.audit.is_complete();
        require(is_kept, Damage::NoStorage, || {
            "Some member must have its file.".into()
        })?;
        for row in self.in_source(HoldingsSource::StorageRows) {
            let member = row.member.as_deref().unwrap_or_default();
            let is_judged =
                self.audit.has_read(member) && !self.expected.lost_with.contains(member);
            require(
                !is_judged || whole().any(|file| file.is_at(row)),
                Damage::NoStorage,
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
        require(is_kept, Damage::ContentsLost, || self.describe_contents())
    }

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
                .find(|it| it.is_at(entry) && !it.is_hollow);
            let expectation = "Its member must have a row and its files under its name.";
            stored.push((
                source,
                found.ok_or((Damage::NoStorage, expectation.into()))?,
            ));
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
                stored.iter().any(|it| has_snapshot(it, name, allowed)),
                Damage::ContentsLost,
                || format!("It must have the snapshot {name}, with the files of that time."),
            )?;
        }
        Ok(())
    }

    fn inspect_processes(&self, entry: Option<&Sighting>) -> Inspection {
        if self.id.0 != ObjectKind::Instance {
            return Ok(());
        }
        let running = entry.filter(|entry| entry.is_running == Some(true));
        let is_as_listed = match (&self.in_source(HoldingsSource::Processes)[..], running) {
            ([], None) => true,
            ([process], Some(entry)) => process.is_at(entry),
            _ => false,
        };
        require(is_as_listed, Damage::WrongContainer, || {
            "It must run once if the API says that it runs, and otherwise nowhere.".into()
        })
    }

    /// Whether it runs as its requests say, and has no snapshot that they do not allow.
    pub fn inspect_state(&self) -> Inspection {
        match self.listed()[..] {
            [entry] if entry.member.iter().all(|it| self.audit.has_read(it)) => {
                self.inspect_extra_snapshots(entry)?;
                self.inspect_running(entry)
            }
            _ => Ok(()),
        }
    }

    fn inspect_extra_snapshots(&self, entry: &Sighting) -> Inspection {
        use HoldingsSource::{Database, Disk, StorageRows};
        let stored = [Database, Disk, StorageRows].map(|source| self.in_source(source));
        let own = stored.iter().flatten().filter(|it| it.is_at(entry));
        let mut names = own.flat_map(|it| &it.snapshots);
        match names.find(|name| !self.expected.snapshots.contains_key(*name)) {
            Some(name) if self.expected.interrupted.is_none() => Err((
                Damage::WrongState,
                format!("It must not have the snapshot {name}."),
            )),
            _ => Ok(()),
        }
    }

    fn inspect_running(&self, entry: &Sighting) -> Inspection {
        let (ObjectKind::Instance, Some(must_run)) = (entry.kind, self.expected.is_running) else {
            return Ok(());
        };
        let member = entry.member.as_ref().and_then(|it| self.audit.member(it));
        let is_parked = member.is_some_and(|member| member.status != MemberStatus::Online);
        require(
            entry.is_running == Some(must_run) || is_parked,
            Damage::WrongState,
            || {
                format!(
                    "It must be {}.",
                    if must_run { "running" } else { "stopped" }
                )
            },
        )
    }

    pub fn inspect_leftovers(&self) -> Inspection {
        let (kind, object) = self.id;
        if *kind == ObjectKind::Network {
            let has_bridge = !self.in_source(HoldingsSource::Disk).is_empty();
            return require(
                !has_bridge || !self.listed().is_empty(),
                Damage::LeftBehind,
                || "No member may keep its bridge.".into(),
            );
        }
        let mut leftovers = self.audit.leftovers().into_iter();
        let is_tidy = self.listed().len() <= 1 && !leftovers.any(|(_, it)| it.is_of(*kind, object));
        require(is_tidy, Damage::LeftBehind, || {
            "It must have a row and a folder only where it is listed.".into()
        })
    }

    fn describe_contents(&self) -> String {
        let allowed = self.expected.contents.iter().flatten();
        let quoted = Vec::from_iter(allowed.map(|contents| format!("\"{contents}\"")));
        format!("It must be whole, with the contents {}.", either(&quoted))
    }
}

fn either<'a>(names: impl IntoIterator<Item = &'a String>) -> String {
    Vec::from_iter(names.into_iter().map(String::as_str)).join(" or ")
}
