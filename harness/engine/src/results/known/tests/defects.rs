//! Holds the built-in entries against the stored runs of `defects.yaml`.

use std::{collections::BTreeMap, fs, path::PathBuf};

use flate2::read::GzDecoder;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::{super::*, small_run};
use crate::options::scenario::BUILT_IN;

/// An entry is about lost data if its words, or the meaning of one of its ids, have one of these.
const OF_LOST_WRITES: [&str; 6] = [
    "set-full: lost",
    "lost-writes: ",
    "counter: lost",
    "stream: lost",
    "stream: skipped",
    "data-gone",
];
/// These are about data too, but their witnesses name no lost write.
const OF_DAMAGED_DATA: [&str; 8] = [
    "data-unavailable",
    "stream: ",
    "replica-divergence",
    "raft-rules: logs-differ",
    "raft-rules: committed-entry-lost",
    "sql-errors: sql-corrupt",
    "without its storage",
    "neither-order",
];
const OF_ENDED_PROCESSES: [&str; 3] = ["crashes: ", "process died", "process exited"];
const OF_FATAL_MESSAGES: [&str; 5] = [
    "logs: ",
    "panic",
    "assertion",
    "unknown key",
    "past last snapshot",
];

#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
struct Table {
    defects: Vec<Defect>,
    /// The reason, for each scenario that no entry is meant to explain.
    without_entry: BTreeMap<String, String>,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Defect {
    entry: Option<String>,
    run: Option<String>,
    recorded: Option<String>,
    also: Vec<String>,
    new: Vec<Plant>,
    graver: Vec<Plant>,
    scenarios: Vec<String>,
    title: Option<String>,
}

#[derive(Debug, Deserialize)]
#[serde(untagged)]
enum Plant {
    Replacement(String, Option<String>),
    Recorded(String),
}

fn beside_tests(name: &str) -> PathBuf {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/results/known/tests");
    folder.join(name)
}

/// The built-in entries, as their file has them.
fn shipped() -> &'static KnownSignatures {
    static READ: LazyLock<KnownSignatures> = LazyLock::new(|| {
        let file =
            Path::new(env!("CARGO_MANIFEST_DIR")).join("../../workloads/campaigns/known.yaml");
        KnownSignatures::read(&file).unwrap()
    });
    &READ
}

impl Table {
    fn read() -> Self {
        serde_yaml::from_slice(&fs::read(beside_tests("defects.yaml")).unwrap()).unwrap()
    }
}

impl Defect {
    fn known(&self) -> KnownSignatures {
        match &self.entry {
            Some(entry) => serde_yaml::from_str(&format!("known: [{entry}]")).unwrap(),
            None => shipped().clone(),
        }
    }

    /// Where the row is in the table.
    fn name(&self) -> &str {
        self.recorded.as_ref().or(self.run.as_ref()).unwrap()
    }

    /// `None` stands for the run's own.
    fn versions(&self) -> impl Iterator<Item = Option<&str>> {
        let others = self.also.iter().map(String::as_str);
        [None].into_iter().chain(others.map(Some))
    }

    fn store(&self, version: Option<&str>, plant: Option<&Plant>) -> StoredRun {
        let folder = tempfile::tempdir().unwrap();
        let planted = |text: &str| match plant {
            Some(Plant::Replacement(old, new)) => {
                text.replace(old, new.as_deref().unwrap_or("null"))
            }
            _ => text.to_owned(),
        };
        match (plant, &self.recorded, &self.run) {
            (Some(Plant::Recorded(name)), ..) | (_, Some(name), _) => {
                unpack(name, folder.path(), planted);
            }
            (_, None, run) => {
                let (own, rest) = run.as_ref().unwrap().split_once('\n').unwrap();
                let first = version.map_or(own.to_owned(), |text| format!("version: {text}"));
                small_run::store(&planted(&format!("{first}\n{rest}")), folder.path());
            }
        }
        let run = LoadedRun::load(RunFolder::at(folder.path())).unwrap();
        StoredRun { folder, run }
    }
}

fn unpack(name: &str, folder: &Path, change: impl Fn(&str) -> String) {
    let packed = fs::File::open(beside_tests("recorded.tar.gz")).unwrap();
    let mut archive = tar::Archive::new(GzDecoder::new(packed));
    for file in archive.entries().unwrap().map(Result::unwrap) {
        let path = file.path().unwrap().into_owned();
        if let Ok(inner) = path.strip_prefix(name) {
            let path = folder.join(inner);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, change(&std::io::read_to_string(file).unwrap())).unwrap();
        }
    }
}

struct StoredRun {
    folder: TempDir,
    run: LoadedRun,
}

impl StoredRun {
    /// The new signatures. Each way to ask must give the same, also a campaign after it has pruned the run.
    fn new_signatures(&self, known: &KnownSignatures) -> Vec<Signature> {
        let mut record = CampaignRun {
            signatures: of_run(&self.run),
            folder: Some(".".into()),
            ..CampaignRun::default()
        };
        known.observe(&mut record, self.folder.path());
        let entries = known.entries_naming(&record.signatures);
        let copy = serde_yaml::to_string(&json!({"known": entries})).unwrap();
        let copy: KnownSignatures = serde_yaml::from_str(&copy).unwrap();
        copy.observe(&mut record, &self.folder.path().join("pruned"));
        let mut fresh = LoadedRun::load(RunFolder::at(self.folder.path())).unwrap();
        let verdict = fresh.verdict.take().unwrap();
        let matcher = known.matcher_for(&fresh, &verdict);
        let mut new = record.signatures.clone();
        new.retain(|signature| {
            let is_new = copy.find(&record, signature).is_none();
            assert_eq!(is_new, known.find_in(&self.run, signature).is_none());
            assert_eq!(is_new, matcher.find(signature).is_none());
            is_new
        });
        assert_eq!(new, known.new_signatures(&self.run));
        new
    }

    /// The position of each built-in entry that applies, with the signature that it applies to.
    fn applying_entries(&self) -> Vec<(usize, Signature)> {
        let known = shipped();
        let matcher = known.matcher_for(&self.run, self.run.verdict.as_ref().unwrap());
        let mut applying = Vec::new();
        for signature in of_run(&self.run) {
            let entries = known.known.iter().enumerate();
            let entries = entries.filter(|(_, entry)| entry.applies_to(&matcher.run, &signature));
            applying.extend(entries.map(|(position, _)| (position, signature.clone())));
        }
        applying
    }
}

/// The entry's words and the meanings of its ids.
fn subjects(entry: &KnownSignature) -> String {
    let fields = json!(entry);
    format!("{} {}", fields["words"], fields["ids"])
}

fn is_about(entry: &KnownSignature, marks: &[&str]) -> bool {
    let subjects = subjects(entry);
    marks.iter().any(|mark| subjects.contains(mark))
}

#[test]
fn a_defect_is_known_and_its_planted_neighbours_are_new() {
    let mut mistakes = Vec::new();
    for defect in Table::read().defects {
        let (known, name) = (defect.known(), defect.name());
        for version in defect.versions() {
            let stored = defect.store(version, None);
            assert_ne!(of_run(&stored.run), [], "{name}");
            for signature in stored.new_signatures(&known) {
                mistakes.push(format!(
                    "{} is new on {version:?} in {name}",
                    signature.words
                ));
            }
            for plant in &defect.new {
                let planted = defect.store(version, Some(plant));
                if planted.new_signatures(&known).is_empty() {
                    mistakes.push(format!("{plant:?} is known on {version:?} in {name}"));
                }
            }
        }
    }
    assert!(mistakes.is_empty(), "{}", mistakes.join("\n"));
}

#[test]
fn a_graver_defect_is_new_beside_each_entry_for_lost_data_or_a_crash() {
    let known = shipped();
    let (mut tested, mut mistakes) = (BTreeSet::new(), Vec::new());
    for defect in Table::read().defects {
        for version in defect.versions() {
            let applying = defect.store(version, None).applying_entries();
            for plant in &defect.graver {
                let new = defect.store(version, Some(plant)).new_signatures(known);
                if new.is_empty() {
                    mistakes.push(format!("{plant:?} is known in {}", defect.name()));
                }
                // A plant tests an entry only if it fails the checker whose failure that entry explains.
                let is_tested = |own: &Signature| new.iter().any(|new| new.checker == own.checker);
                let entries = applying.iter().filter(|(_, own)| is_tested(own));
                tested.extend(entries.map(|(position, _)| *position));
            }
        }
    }
    let grave = [
        &OF_LOST_WRITES[..],
        &OF_DAMAGED_DATA,
        &OF_ENDED_PROCESSES,
        &OF_FATAL_MESSAGES,
    ];
    for (position, entry) in known.known.iter().enumerate() {
        if is_about(entry, &grave.concat()) && !tested.contains(&position) {
            let (title, subjects) = (entry.name(), subjects(entry));
            mistakes.push(format!(
                "no row has a graver plant for {title:?}: {subjects}"
            ));
        }
    }
    assert!(mistakes.is_empty(), "{}", mistakes.join("\n"));
}

#[test]
fn each_entry_limits_its_loss_and_knows_its_crash_by_a_stack_or_a_message() {
    for entry in &shipped().known {
        let needs = json!(entry.needs);
        let has = |fields: [&str; 2]| fields.iter().any(|field| !needs[field].is_null());
        let place = format!("{}: {}", entry.name(), subjects(entry));
        if is_about(entry, &OF_LOST_WRITES) {
            assert!(has(["loses", "at-most"]), "{place}");
        }
        if is_about(entry, &OF_ENDED_PROCESSES) {
            assert!(has(["crash", "log"]), "{place}");
        }
    }
}

/// `5.0.2` for `5.0.2+git20231211-5`.
fn upstream_number(version: &str) -> &str {
    version.split(['-', '+']).next().unwrap()
}

/// The versions of the rows for this scenario. Fails unless all their failures are known, one of them with the row's title.
fn versions_that_know(scenario: &str, defects: &[Defect]) -> Vec<String> {
    let known = shipped();
    let is_of_it = |defect: &&Defect| defect.scenarios.iter().any(|name| name == scenario);
    let mut versions = Vec::new();
    for defect in defects.iter().filter(is_of_it) {
        for version in defect.versions() {
            let run = defect.store(version, None);
            let titles: Vec<Option<String>> = of_run(&run.run)
                .iter()
                .map(|signature| known.find_in(&run.run, signature).map(KnownSignature::name))
                .collect();
            let is_known = titles.contains(&defect.title) && !titles.contains(&None);
            assert!(is_known, "{scenario} on {version:?}: {titles:?}");
            versions.extend(run.run.meta.system_versions.into_values());
        }
    }
    versions
}

#[test]
fn the_defect_of_each_built_in_scenario_is_known_on_the_releases_that_have_it() {
    let Table {
        defects,
        mut without_entry,
    } = Table::read();
    for (name, text) in BUILT_IN {
        let file: Value = serde_yaml::from_str(text).unwrap();
        let releases = file["versions"]["seen-here"].as_array();
        let versions = versions_that_know(name, &defects);
        if without_entry.remove(*name).is_some() {
            assert_eq!(versions, [""; 0], "{name} has a row");
            continue;
        }
        for release in releases.into_iter().flatten().filter_map(Value::as_str) {
            let is_it = |version: &String| release.contains(upstream_number(version));
            assert!(
                versions.iter().any(is_it),
                "{name} has no row for {release}"
            );
        }
    }
    assert_eq!(without_entry, BTreeMap::new(), "these are no scenarios");
}
