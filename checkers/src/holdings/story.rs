//! Words a finding as a bug report: what was asked, which fault met it, what each source says, and what is refused.

use harness_core::{
    facts::{Clue, WitnessFacts},
    fault::FaultRecord,
    history::{Operation, Outcome},
    holdings::{Action, Audit, HoldingsSource, ObjectKind, Sighting},
    membership::member_of,
    sweep::short_name,
    verdict::Witness,
};

use super::{damage::Damage, expected::ObjectId};
use crate::words::{self, end_ns, seconds};

pub(super) struct HoldingsFinding<'a> {
    pub id: ObjectId,
    pub damage: Damage,
    /// One sentence on what should have been.
    pub expectation: String,
    /// The last request about the object that was acknowledged.
    pub acknowledged: Option<&'a Operation>,
    pub interrupted: Option<(&'a Operation, Action)>,
    /// The reading that shows the damage, with what each source says in it.
    pub reading: Option<(&'a Operation, String)>,
    /// The request that failed in the healed cluster.
    pub refused: Option<&'a Operation>,
    pub clue: Option<Clue>,
}

impl HoldingsFinding<'_> {
    /// Ids of signatures are hashes of these words: never change them. They name the request only if it was
    /// interrupted, since the last acknowledged request need not be the one that did the damage.
    pub fn detail(&self) -> String {
        let (kind, (_, damage)) = (self.id.0, self.damage.kind_and_words());
        let article = match kind {
            ObjectKind::Instance | ObjectKind::Image => "an",
            _ => "a",
        };
        match self.interrupted {
            Some((_, action)) => {
                format!("after an interrupted {action}, {article} {kind} {damage}")
            }
            None => format!("{article} {kind} {damage}"),
        }
    }

    pub fn title(&self) -> String {
        let ((kind, object), (_, damage)) = (&self.id, self.damage.kind_and_words());
        format!("The {kind} {} {damage}.", words::excerpt(object.as_bytes()))
    }

    fn request(&self) -> Option<&Operation> {
        let interrupted = self.interrupted.map(|(operation, _)| operation);
        interrupted.or(self.acknowledged)
    }

    pub fn story(&self, faults: &[FaultRecord]) -> String {
        let mut sentences = vec![match self.request() {
            Some(request) => describe_request(request),
            None => "No request has touched it.".to_owned(),
        }];
        if let Some((request, _)) = self.interrupted {
            sentences.extend(faults.iter().find_map(|it| describe_fault(it, request)));
        }
        if let Some((reading, sources)) = &self.reading {
            sentences.push(format!("At {}: {sources}.", seconds(end_ns(reading))));
        }
        sentences.push(self.expectation.clone());
        if let Some(refused) = self.refused {
            let error = describe_error(refused);
            sentences.push(format!(
                "In the healed cluster, {} fails: {error}.",
                refused.f
            ));
        }
        sentences.retain(|sentence| !sentence.is_empty());
        sentences.join(" ")
    }

    pub fn witness(&self, faults: &[FaultRecord]) -> (Witness, WitnessFacts) {
        let reading = self.reading.as_ref().map(|(operation, _)| *operation);
        let mut operations = Vec::from_iter(self.request());
        operations.extend(reading.filter(|it| self.request() != Some(*it)));
        operations.extend(self.refused);
        let (kind, _) = self.damage.kind_and_words();
        let witness = words::blame_last(kind, &self.title(), self.story(faults), &operations);
        let mut facts = WitnessFacts::default();
        facts.detail = Some(self.detail());
        facts.clue = self.clue;
        facts.subject = Some(self.id.1.clone());
        (witness, facts)
    }
}

fn describe_request(request: &Operation) -> String {
    let member = member_of(request).map_or_else(String::new, |member| format!(" ({member})"));
    let asked = format!(
        "The {}{member} at {}",
        request.f,
        seconds(request.invoked_ns)
    );
    match request.outcome {
        Outcome::Ok => format!("{asked} was acknowledged."),
        _ => format!("{asked} ended with {}.", describe_error(request)),
    }
}

fn describe_error(operation: &Operation) -> String {
    quote_error(operation.error.as_ref().map_or("", |error| &error.message))
}

/// The product nests its errors, with the cause at the end. So the middle of a long one is left out.
fn quote_error(message: &str) -> String {
    let message = match Vec::from_iter(message.split(": "))[..] {
        [asked, _, _, .., step, cause] => format!("{asked}: …: {step}: {cause}"),
        _ => message.to_owned(),
    };
    format!("\"{}\"", words::excerpt(message.as_bytes()))
}

/// `None` unless the fault was in force during the request.
fn describe_fault(fault: &FaultRecord, request: &Operation) -> Option<String> {
    // The ledger records a fault at a crash point only after its injection, so the trigger has the true time.
    let due_ns = fault.triggered.as_ref().map(|trigger| trigger.due_ns);
    let began_ns = due_ns.or(fault.asked_ns).or(fault.observed_ns)?;
    let is_over = fault.healed_ns.is_some_and(|it| it < request.invoked_ns);
    if !fault.took_effect() || began_ns > end_ns(request) || is_over {
        return None;
    }
    let function = fault.facts().function;
    let place = function.map_or_else(String::new, |it| format!(" at {}", short_name(&it)));
    Some(format!(
        "It met the {} of {}{place}.",
        fault.kind,
        fault.nodes.join(", ")
    ))
}

/// `through n2, its use fails: "…"`
pub(super) fn describe_failed_use(node: &str, error: &str) -> String {
    format!("through {node}, its use fails with {}", quote_error(error))
}

/// `the API of n1, n2: i3 on n2, stopped; the database: i3 on n2; …`
pub(super) fn describe_sources((kind, object): &ObjectId, audit: &Audit) -> String {
    use HoldingsSource::{Database, Disk, Processes, StorageRows};
    let describe = |objects: &mut dyn Iterator<Item = &Sighting>| {
        let own = objects.filter(|it| it.is_of(*kind, object));
        let own = Vec::from_iter(own.map(describe_sighting));
        match own.is_empty() {
            true => "nothing".to_owned(),
            false => own.join(" and "),
        }
    };
    let mut answers: Vec<(String, Vec<&str>)> = Vec::new();
    for reading in audit.of(HoldingsSource::Api) {
        let answer = describe(&mut reading.objects.iter());
        match answers.iter_mut().find(|(known, _)| *known == answer) {
            Some((_, nodes)) => nodes.push(&reading.node),
            None => answers.push((answer, vec![&reading.node])),
        }
    }
    let of_api = |(answer, nodes): (String, Vec<&str>)| {
        format!("the API of {} lists {answer}", nodes.join(", "))
    };
    let mut parts = Vec::from_iter(answers.into_iter().map(of_api));
    for source in [Database, StorageRows, Disk, Processes] {
        let words = match (source, kind) {
            (Database, _) => "the database has",
            (StorageRows, ObjectKind::Instance) => "the table of storage volumes has",
            (StorageRows, ObjectKind::Image) => "the table of copies has",
            (Disk, ObjectKind::Pool | ObjectKind::Profile | ObjectKind::Project) => continue,
            (Disk, _) => "the disks have",
            (Processes, ObjectKind::Instance) => "the processes show",
            _ => continue,
        };
        if audit.of(source).next().is_some() {
            parts.push(format!("{words} {}", describe(&mut audit.objects(source))));
        }
    }
    parts.join("; ")
}

fn describe_sighting(sighting: &Sighting) -> String {
    const CORRUPT: &str = "a missing or changed file";
    let mut details = Vec::new();
    let state = |is_running| if is_running { "running" } else { "stopped" };
    details.extend(sighting.is_running.map(|it| state(it).to_owned()));
    details.extend(sighting.is_hollow.then(|| "no root file system".to_owned()));
    details.extend(sighting.bad_state.clone());
    details.extend((sighting.is_corrupt && !sighting.is_hollow).then(|| CORRUPT.to_owned()));
    details.extend(sighting.contents.iter().map(|it| format!("\"{it}\"")));
    for name in &sighting.snapshots {
        details.push(match sighting.snapshot_contents.get(name) {
            Some(contents) if contents.is_empty() => format!("snapshot {name} without contents"),
            _ if sighting.corrupt_snapshots.contains(name) => {
                format!("snapshot {name} with {CORRUPT}")
            }
            Some(contents) => format!("snapshot {name} with \"{contents}\""),
            None => format!("snapshot {name}"),
        });
    }
    details.extend(
        sighting
            .read_error
            .iter()
            .map(|it| format!("unreadable: {it}")),
    );
    let mut text = sighting.name.clone();
    text.extend(sighting.member.iter().map(|member| format!(" on {member}")));
    if !details.is_empty() {
        text += &format!(" ({})", details.join(", "));
    }
    words::excerpt(text.as_bytes())
}
