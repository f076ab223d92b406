//! Compares what the sources show of one object with what the requests allow.

use std::collections::BTreeSet;

use harness_core::holdings::{Audit, HoldingsSource, MemberStatus, ObjectKind, Sighting};

use super::expected::{ExpectedObject, ObjectId};

/// What is wrong with an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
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
        }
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

    fn group_of(&self, entry: &'a Sighting) -> Option<&'a String> {
        entry.group.as_ref().or(self.expected.group.as_ref())
    }

    /// What one member's API alone can show.
    pub fn inspect_listing(&self) -> Inspection {
        let (expected, listed) = (self.expected, self.listed());
        let Some(entry) = listed.first() else {
            let must_exist = expected.exists == Some(true);
            return require(!must_exist, Damage::Lost, || {
                "No request has deleted it.".into()
            });
        };
        require(expected.exists != Some(false), Damage::Unexpected, || {
            "It was deleted, or its creation was refused.".into()
        })?;
        // The product's client moves a volume by a copy and a delete, so an interruption may leave both.
        let may_have_copy = self.id.0 == ObjectKind::Volume && expected.interrupted.is_some();
        require(
            listed.len() == 1 || may_have_copy,
            Damage::ListedTwice,
            || "It must be listed once.".into(),
        )?;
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
        })?;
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

    /// An instance may stay on an evacuated member only stopped, and only if no member could take it. After a fault,
    /// the product may have thought so of a member that is online now.
    pub fn inspect_evacuation(&self, evacuated: &str, had_faults: bool) -> Inspection {
        let listed = self.listed();
        let Some(entry) = listed
            .iter()
            .find(|it| it.member.as_deref() == Some(evacuated))
        else {
            return Ok(());
        };
        require(entry.is_running != Some(true), Damage::NotEvacuated, || {
            format!("Nothing may run on {evacuated}.")
        })?;
        let mut online = self.audit.members.iter().filter(|member| {
            let is_in_group = self
                .group_of(entry)
                .is_none_or(|it| member.groups.contains(it));
            member.status == MemberStatus::Online && member.name != evacuated && is_in_group
        });
        match online.next() {
            Some(member) if !had_faults => Err((
                Damage::NotEvacuated,
                format!("{} could take it.", member.name),
            )),
            _ => Ok(()),
        }
    }

    /// What only an audit of all sources can show. An object on a member that was not read is unavailable, not lost.
    pub fn inspect_sources(&self) -> Inspection {
        self.inspect_agreement()?;
        match self.listed()[..] {
            [] => self.inspect_processes(None),
            [entry] if entry.member.iter().all(|it| self.audit.has_read(it)) => {
                self.inspect_storage(entry)?;
                self.inspect_processes(Some(entry))
            }
            [_] => Ok(()),
            _ => self.inspect_copies(),
        }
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

    fn inspect_copies(&self) -> Inspection {
        let mut copies = self.in_source(HoldingsSource::Disk).into_iter();
        let is_kept = self.expected.contents.is_none()
            || !self.audit.is_complete()
            || copies.any(|copy| copy.contents == self.expected.contents);
        require(is_kept, Damage::ContentsLost, || self.describe_contents())
    }

    fn inspect_storage(&self, entry: &Sighting) -> Inspection {
        let on_disks = self.in_source(HoldingsSource::Disk);
        match entry.kind {
            ObjectKind::Instance | ObjectKind::Volume => self.inspect_own_storage(entry),
            ObjectKind::Image => {
                let is_kept = !on_disks.is_empty() || !self.audit.is_complete();
                require(is_kept, Damage::NoStorage, || {
                    "Some member must have its file.".into()
                })
            }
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
        if self.expected.contents.is_some() {
            let is_right = |it: &Sighting| it.contents == self.expected.contents;
            let mut on_disk = stored
                .iter()
                .filter(|(source, _)| *source == HoldingsSource::Disk);
            let is_kept = on_disk.all(|(_, folder)| is_right(folder))
                && entry.read_error.is_none()
                && (entry.contents.is_none() || is_right(entry));
            require(is_kept, Damage::ContentsLost, || self.describe_contents())?;
        }
        stored
            .iter()
            .try_for_each(|(_, it)| self.inspect_snapshots(it))
    }

    fn inspect_snapshots(&self, stored: &Sighting) -> Inspection {
        let allowed = &self.expected.snapshots;
        for (name, _) in allowed.iter().filter(|(_, must)| **must) {
            require(
                stored.snapshots.contains(name),
                Damage::ContentsLost,
                || format!("It must have the snapshot {name}."),
            )?;
        }
        match stored
            .snapshots
            .iter()
            .find(|it| !allowed.contains_key(*it))
        {
            Some(name) if self.expected.interrupted.is_none() => Err((
                Damage::WrongState,
                format!("It must not have the snapshot {name}."),
            )),
            _ => Ok(()),
        }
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
        })?;
        let (Some(entry), Some(must_run)) = (entry, self.expected.is_running) else {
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
        let contents = self.expected.contents.as_deref().unwrap_or_default();
        format!("Its file must read \"{contents}\".")
    }
}

fn either<'a>(names: impl IntoIterator<Item = &'a String>) -> String {
    Vec::from_iter(names.into_iter().map(String::as_str)).join(" or ")
}
