//! Describes a finding as a bug report: the request, the fault during it, what each source shows, and the repair that
//! failed.

use harness_core::{
    facts::{Clue, WitnessFacts},
    fault::FaultRecord,
    history::{Operation, Outcome},
    holdings::{Audit, HoldingsSource, ObjectKind, Sighting},
    membership::member_of,
    sweep::short_name,
    verdict::Witness,
};

use super::{
    comparison::AnomalyKind,
    expected::{InterruptedRequest, ObjectId},
};
use crate::words::{self, end_ns, seconds};

/// One anomaly of one object.
pub(super) struct HoldingsFinding<'a> {
    pub id: ObjectId,
    pub anomaly: AnomalyKind,
    /// One sentence that says what was expected, or an empty string.
    pub expectation: String,
    /// The last request about the object that was acknowledged.
    pub acknowledged: Option<&'a Operation>,
    pub interrupted: Option<InterruptedRequest<'a>>,
    pub evidence: Option<Evidence<'a>>,
    /// The repair that failed in the healed cluster.
    pub failed_repair: Option<&'a Operation>,
    pub clue: Option<Clue>,
}

/// The audit, listing or use that shows an anomaly.
pub(super) struct Evidence<'a> {
    pub operation: &'a Operation,
    /// What each source shows of the object.
    pub description: String,
}

impl HoldingsFinding<'_> {
    /// The text of the finding's signature. Ids of signatures are hashes of these words: never change them.
    ///
    /// The text names a request only if it was interrupted, since the last acknowledged request need not be the cause.
    pub fn detail(&self) -> String {
        let kind = self.id.kind;
        let phrase = self.anomaly.phrase();
        let article = match kind {
            ObjectKind::Instance | ObjectKind::Image => "an",
            _ => "a",
        };
        match self.interrupted {
            Some(InterruptedRequest { action, .. }) => {
                format!("after an interrupted {action}, {article} {kind} {phrase}")
            }
            None => format!("{article} {kind} {phrase}"),
        }
    }

    pub fn title(&self) -> String {
        let name = words::excerpt(self.id.name.as_bytes());
        format!("The {} {name} {}.", self.id.kind, self.anomaly.phrase())
    }

    fn request(&self) -> Option<&Operation> {
        let interrupted = self.interrupted.map(|request| request.operation);
        interrupted.or(self.acknowledged)
    }

    pub fn story(&self, faults: &[FaultRecord]) -> String {
        let mut sentences = vec![match self.request() {
            Some(request) => describe_request(request),
            None => "No request has touched it.".to_owned(),
        }];
        if let Some(request) = self.interrupted {
            sentences.extend(
                faults
                    .iter()
                    .find_map(|fault| describe_fault(fault, request.operation)),
            );
        }
        if let Some(evidence) = &self.evidence {
            let time = seconds(end_ns(evidence.operation));
            sentences.push(format!("At {time}: {}.", evidence.description));
        }
        sentences.push(self.expectation.clone());
        if let Some(repair) = self.failed_repair {
            let error = describe_error(repair);
            sentences.push(format!(
                "In the healed cluster, {} fails: {error}.",
                repair.f
            ));
        }
        sentences.retain(|sentence| !sentence.is_empty());
        sentences.join(" ")
    }

    pub fn witness(&self, faults: &[FaultRecord]) -> (Witness, WitnessFacts) {
        let observation = self.evidence.as_ref().map(|evidence| evidence.operation);
        let mut operations: Vec<_> = self.request().into_iter().collect();
        operations.extend(observation.filter(|operation| self.request() != Some(*operation)));
        operations.extend(self.failed_repair);
        let kind = self.anomaly.witness_kind();
        let witness = words::blame_last(kind, &self.title(), self.story(faults), &operations);
        let mut facts = WitnessFacts::default();
        facts.detail = Some(self.detail());
        facts.clue = self.clue;
        facts.subject = Some(self.id.name.clone());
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

/// The product nests its errors, with the cause at the end. So the quote omits the middle of a long message.
fn quote_error(message: &str) -> String {
    let parts: Vec<_> = message.split(": ").collect();
    let message = match parts[..] {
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
    let is_over = fault
        .healed_ns
        .is_some_and(|healed_ns| healed_ns < request.invoked_ns);
    if !fault.took_effect() || began_ns > end_ns(request) || is_over {
        return None;
    }
    let function = fault.facts().function;
    let place = function.map_or_else(String::new, |name| format!(" at {}", short_name(&name)));
    Some(format!(
        "It met the {} of {}{place}.",
        fault.kind,
        fault.nodes.join(", ")
    ))
}

/// For example: `through n2, its use fails with "…"`.
pub(super) fn describe_failed_use(node: &str, error: &str) -> String {
    format!("through {node}, its use fails with {}", quote_error(error))
}

/// Says what each source shows of the object. For example: `the API of n1, n2 lists i3 on n2 (stopped); the database
/// has i3 on n2; …`.
pub(super) fn describe_sources(id: &ObjectId, audit: &Audit) -> String {
    use HoldingsSource::{Database, Disk, Processes, StorageRows};
    let mut parts = describe_apis(id, audit);
    for source in [Database, StorageRows, Disk, Processes] {
        let words = match (source, id.kind) {
            (Database, _) => "the database has",
            (StorageRows, ObjectKind::Instance) => "the table of storage volumes has",
            (StorageRows, ObjectKind::Image) => "the table of copies has",
            (Disk, ObjectKind::Pool | ObjectKind::Profile | ObjectKind::Project) => continue,
            (Disk, _) => "the disks have",
            (Processes, ObjectKind::Instance) => "the processes show",
            _ => continue,
        };
        if audit.of(source).next().is_some() {
            parts.push(format!(
                "{words} {}",
                describe_object(id, audit.objects(source))
            ));
        }
    }
    parts.join("; ")
}

/// Returns one phrase for each group of members whose APIs list the object alike.
fn describe_apis(id: &ObjectId, audit: &Audit) -> Vec<String> {
    let mut groups: Vec<(String, Vec<&str>)> = Vec::new();
    for reading in audit.of(HoldingsSource::Api) {
        let listed = describe_object(id, reading.objects.iter());
        match groups.iter_mut().find(|(known, _)| *known == listed) {
            Some((_, nodes)) => nodes.push(&reading.node),
            None => groups.push((listed, vec![&reading.node])),
        }
    }
    groups
        .into_iter()
        .map(|(listed, nodes)| format!("the API of {} lists {listed}", nodes.join(", ")))
        .collect()
}

/// Describes the sightings that belong to this object.
fn describe_object<'a>(id: &ObjectId, sightings: impl Iterator<Item = &'a Sighting>) -> String {
    let descriptions: Vec<_> = sightings
        .filter(|sighting| sighting.is_of(id.kind, &id.name))
        .map(describe_sighting)
        .collect();
    if descriptions.is_empty() {
        "nothing".to_owned()
    } else {
        descriptions.join(" and ")
    }
}

fn describe_sighting(sighting: &Sighting) -> String {
    const CORRUPT: &str = "a missing or changed file";
    let mut details = Vec::new();
    if let Some(is_running) = sighting.is_running {
        let state = if is_running { "running" } else { "stopped" };
        details.push(state.to_owned());
    }
    if sighting.is_hollow {
        details.push("no root file system".to_owned());
    }
    details.extend(sighting.bad_state.clone());
    if sighting.is_corrupt && !sighting.is_hollow {
        details.push(CORRUPT.to_owned());
    }
    if let Some(contents) = &sighting.contents {
        details.push(format!("\"{contents}\""));
    }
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
    if let Some(error) = &sighting.read_error {
        details.push(format!("unreadable: {error}"));
    }
    let mut text = sighting.name.clone();
    text.extend(sighting.member.iter().map(|member| format!(" on {member}")));
    if !details.is_empty() {
        text += &format!(" ({})", details.join(", "));
    }
    words::excerpt(text.as_bytes())
}
