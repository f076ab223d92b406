//! The file of known signatures, and which runs its entries apply to. `results/runs.md` has the format.
//!
//! An entry is compared with a run's record, not with its folder, so the answer survives `prune` and a copy of
//! the campaign alone. [`KnownSignatures::observe`] puts into the record what the entries need.

mod needs;
mod releases;
#[cfg(test)]
mod tests;

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    path::Path,
    sync::LazyLock,
    time::Duration,
};

use harness_config::yaml::{Document, YamlError};
use harness_core::{
    signature::{ID_DIGITS, grouped},
    suggest::nearest,
    verdict::VerdictFile,
};
use harness_report::{campaign::CampaignRun, model::warning::Warning, text};
use harness_run::{
    check::{LimitedBudget, Limits},
    load::LoadedRun,
    memory::MIB,
    scenario::{pattern, unknown},
    store::RunFolder,
};
use harness_workloads::systems;
use serde::{
    Deserialize, Deserializer, Serialize,
    de::{self, SeqAccess, Visitor},
};

use super::signatures::Signature;
use crate::{
    failure::Failure,
    options::{CHECK_MEMORY_MIB, scenario::BUILT_IN},
};
use needs::{Needs, Symptom};
use releases::NewerRelease;
pub use releases::versions_of;

const BUILT_IN_FILE: &str = include_str!("../../../../workloads/campaigns/known.yaml");
/// Starts a key in a record's `logged`. A pattern cannot start with `*`.
const NEEDS_KEY: &str = "*needs ";
/// The kind of the warning that a known defect showed on a release on which it was never seen.
const NEWER_RELEASE: &str = "known-on-newer-release";
const MAX_LOG_PATTERNS: usize = 1_000;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct KnownSignatures {
    /// The newest release of each package on which the defects were seen.
    #[serde(default, rename = "last-seen", skip_serializing_if = "Option::is_none")]
    last_seen: Option<Alternatives>,
    #[serde(default)]
    known: Vec<KnownSignature>,
    /// About entries that seem mistyped.
    #[serde(skip)]
    pub warnings: Vec<String>,
}

/// Applies to a signature of a run if every field that is given matches.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct KnownSignature {
    id: Option<String>,
    /// Several ids, each with what it stands for.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    ids: BTreeMap<String, String>,
    words: Option<String>,
    system: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    scenario: Option<Alternatives>,
    #[serde(skip_serializing_if = "Option::is_none")]
    version: Option<Alternatives>,
    /// Replaces the file's, for the packages that it names.
    #[serde(rename = "last-seen", skip_serializing_if = "Option::is_none")]
    last_seen: Option<Alternatives>,
    /// A regular expression.
    #[serde(skip_serializing_if = "Option::is_none")]
    log: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    needs: Option<Needs>,
    pub title: Option<String>,
    /// An `http` or `https` address, so it is safe as the target of a link.
    pub link: Option<String>,
}

/// One text, or a list of which one must match.
#[derive(Clone, Debug, Serialize)]
struct Alternatives(Vec<String>);

impl KnownSignatures {
    pub fn read(file: &Path) -> Result<Self, Failure> {
        Document::read(file)
            .and_then(|document| Self::parse(&document))
            .map_err(|error| Failure::usage(error.to_string()))
    }

    /// The defects that the project lists. A test fails if the file is not valid.
    pub fn built_in() -> &'static Self {
        static PARSED: LazyLock<KnownSignatures> = LazyLock::new(|| {
            let document = Document::from_text("known.yaml", BUILT_IN_FILE);
            let parsed = document.and_then(|document| KnownSignatures::parse(&document));
            parsed.unwrap_or_default()
        });
        &PARSED
    }

    /// The entries that name this id, whatever else they ask of a run.
    pub fn with_id<'a>(&'a self, id: &'a str) -> impl Iterator<Item = &'a KnownSignature> {
        let entries = self.known.iter();
        entries.filter(move |entry| entry.all_ids().any(|own| own == id))
    }

    fn parse(document: &Document) -> Result<Self, YamlError> {
        let mut file: Self = document.parse()?;
        let logs = file.known.iter().filter(|entry| {
            entry.log.is_some() || entry.needs.iter().any(|needs| needs.log.is_some())
        });
        if logs.count() > MAX_LOG_PATTERNS {
            let reason = format!("at most {MAX_LOG_PATTERNS} entries may have log; remove some");
            return Err(document.error(&["known".into()], reason));
        }
        if !items(&file.last_seen).all(releases::is_release) {
            return Err(document.error(&["last-seen".into()], releases::RELEASE_REMEDY));
        }
        let defects = file
            .known
            .iter()
            .filter(|entry| entry.title.is_some() && !entry.is_consequence());
        let titles = BTreeSet::from_iter(defects.map(|entry| entry.title.as_ref()));
        for (index, entry) in file.known.iter().enumerate() {
            let at = |(field, text): (&str, String)| {
                document.error(&["known".into(), index.into(), field.into()], text)
            };
            if let Some(problem) = entry.problem() {
                return Err(at(problem));
            }
            if entry.is_consequence() && !titles.contains(&entry.title.as_ref()) {
                let remedy =
                    "a consequence needs the title of its defect's entry; copy it from there";
                return Err(at(("needs", remedy.to_owned())));
            }
            file.warnings
                .extend(entry.doubt().map(|doubt| at(doubt).to_string()));
        }
        Ok(file)
    }

    /// The first entry that applies to this signature of the run.
    pub fn find(&self, run: &CampaignRun, signature: &Signature) -> Option<&KnownSignature> {
        self.known.iter().find(|entry| {
            entry.fits(run, signature)
                && entry
                    .key(signature)
                    .is_none_or(|key| run.logged.contains(&key))
        })
    }

    /// As [`Self::find`], for a run that was loaded with its logs.
    pub fn find_in(&self, stored: &LoadedRun, signature: &Signature) -> Option<&KnownSignature> {
        self.find_by(stored, stored.verdict.as_ref(), signature)
    }

    /// As [`Self::find_in`], by a verdict that need not be stored yet.
    pub(super) fn find_by(
        &self,
        stored: &LoadedRun,
        verdict: Option<&VerdictFile>,
        signature: &Signature,
    ) -> Option<&KnownSignature> {
        let groups = verdict
            .into_iter()
            .flat_map(|verdict| grouped(&stored.meta, verdict, &stored.faults));
        let mut run = CampaignRun {
            signatures: groups.map(|group| group.signature).collect(),
            ..CampaignRun::default()
        };
        run.signatures.push(signature.clone());
        self.record(stored, verdict, &mut run);
        self.find(&run, signature)
    }

    /// The entry's title, with a remark if the run has a newer release than any on which its defect was seen.
    pub(super) fn name_in(&self, entry: &KnownSignature, stored: &LoadedRun) -> String {
        let versions = Vec::from_iter(releases::versions(stored));
        match self.newer_release(entry, &versions) {
            Some(newer) => format!("{} ({newer})", entry.name()),
            None => entry.name(),
        }
    }

    fn newer_release(&self, entry: &KnownSignature, versions: &[String]) -> Option<NewerRelease> {
        let last_seen = items(&entry.last_seen).chain(items(&self.last_seen));
        NewerRelease::find(&Vec::from_iter(last_seen), versions)
    }

    /// Records what the entries for the run's signatures ask about. A run whose folder is gone keeps its record.
    pub fn observe(&self, run: &mut CampaignRun, results: &Path) {
        if let Some(folder) = &run.folder
            && !self.naming(run).is_empty()
            && let Ok(stored) = LoadedRun::load_with_logs(RunFolder::at(&results.join(folder)))
        {
            self.record(&stored, stored.verdict.as_ref(), run);
        }
        let warnings = self.warnings_of_newer_releases(run);
        run.warnings.retain(|warning| warning.kind != NEWER_RELEASE);
        run.warnings.extend(warnings);
    }

    fn warnings_of_newer_releases(&self, run: &CampaignRun) -> Vec<Warning> {
        let versions = releases::recorded(run);
        let warning = |signature: &Signature| {
            let entry = self.find(run, signature)?;
            let newer = self.newer_release(entry, &versions)?;
            let text = format!(
                "{} is known as {:?}, which was {newer}; if that defect was fixed, it is back",
                signature.id,
                entry.name()
            );
            Some(Warning::new(NEWER_RELEASE, text))
        };
        run.signatures.iter().filter_map(warning).collect()
    }

    fn naming(&self, run: &CampaignRun) -> Vec<&KnownSignature> {
        let names = |entry: &&KnownSignature| run.signatures.iter().any(|one| entry.names(one));
        self.known.iter().filter(names).collect()
    }

    fn record(&self, stored: &LoadedRun, verdict: Option<&VerdictFile>, run: &mut CampaignRun) {
        let entries = self.naming(run);
        run.scenario = scenario_of(stored);
        run.logged.retain(|key| !key.starts_with(NEEDS_KEY));
        releases::record(stored, run);
        for text in entries.iter().filter_map(|entry| entry.log.as_ref()) {
            let in_logs = |wanted: regex::bytes::Regex| {
                stored.logs.iter().any(|log| wanted.is_match(&log.bytes))
            };
            if !run.logged.contains(text) && pattern(text).is_ok_and(in_logs) {
                run.logged.insert(text.clone());
            }
        }
        let mut needs = entries.iter().filter_map(|entry| entry.needs.as_ref());
        let whole = (!stored.history_fits && needs.any(Needs::reads_history)).then(|| {
            let limits = Limits {
                time: Duration::MAX,
                memory_bytes: CHECK_MEMORY_MIB * MIB,
                memory_set_by: "the harness",
            };
            LoadedRun::load_within(stored.folder.clone(), &LimitedBudget::start(limits)).ok()
        });
        if let Some(verdict) = verdict {
            record_needs(
                &entries,
                whole.flatten().as_ref().unwrap_or(stored),
                verdict,
                run,
            );
        }
    }
}

/// Records the entries that explain a signature. Each of its witnesses needs one, since each may have another cause.
fn record_needs(
    entries: &[&KnownSignature],
    stored: &LoadedRun,
    verdict: &VerdictFile,
    run: &mut CampaignRun,
) {
    let groups = grouped(&stored.meta, verdict, &stored.faults);
    // The first pass finds the defects, by title, and the second also their consequences.
    let mut defects: BTreeMap<_, Vec<Symptom<'_>>> = BTreeMap::new();
    for group in groups.iter().chain(&groups) {
        let (mut keys, mut is_explained) = (Vec::new(), true);
        for (witness, facts) in &group.own {
            let symptom = Symptom {
                run: stored,
                witness,
                facts,
            };
            let before = keys.len();
            for entry in entries
                .iter()
                .filter(|entry| entry.fits(run, &group.signature))
            {
                let defects = defects.entry(&entry.title).or_default();
                if entry
                    .needs
                    .iter()
                    .all(|needs| needs.are_met(symptom, defects))
                {
                    defects.extend((!entry.is_consequence()).then_some(symptom));
                    keys.push(entry.key(&group.signature));
                }
            }
            is_explained &= keys.len() > before;
        }
        if is_explained {
            run.logged.extend(keys.into_iter().flatten());
        }
    }
}

/// As `--scenario` names it, with its variant.
pub fn scenario_of(stored: &LoadedRun) -> Option<String> {
    let name = stored.meta.config["scenario"]["name"].as_str();
    name.map(str::to_owned)
}

/// The texts of a field, without the spaces around them.
fn items(field: &Option<Alternatives>) -> impl Iterator<Item = &str> {
    let texts = field.iter().flat_map(|Alternatives(all)| all);
    texts.map(|text| text.trim())
}

fn accepts(field: &Option<Alternatives>, matches: impl Fn(&str) -> bool) -> bool {
    field.is_none() || items(field).any(matches)
}

/// Splits `folder/NAME.yaml:VARIANT` into name and variant.
fn scenario_parts(text: &str) -> (&str, Option<&str>) {
    let file = text.rsplit('/').next().unwrap_or(text);
    let (file, variant) = file
        .rsplit_once(':')
        .map_or((file, None), |(file, variant)| (file, Some(variant)));
    let name = file.strip_suffix(".yaml").or(file.strip_suffix(".yml"));
    (name.unwrap_or(file), variant)
}

fn is_scenario(run: &CampaignRun, wanted: &str) -> bool {
    let (name, variant) = scenario_parts(wanted);
    let tried = run.scenario.as_deref().map(scenario_parts);
    tried.is_some_and(|tried| tried.0 == name && (variant.is_none() || tried.1 == variant))
}

impl KnownSignature {
    pub fn name(&self) -> String {
        let title = self.title.as_deref().unwrap_or("a listed defect");
        text::clip(title, text::VALUE_CHARS)
    }

    /// What the entry says that this id stands for.
    pub fn meaning(&self, id: &str) -> Option<&str> {
        self.ids.get(id).map(String::as_str)
    }

    fn all_ids(&self) -> impl Iterator<Item = &String> {
        self.id.iter().chain(self.ids.keys())
    }

    fn is_consequence(&self) -> bool {
        self.needs.iter().any(|needs| needs.consequence)
    }

    /// Stands in a run's record if the signature has what this entry needs.
    fn key(&self, signature: &Signature) -> Option<String> {
        let mut needs = serde_json::to_value(self.needs.as_ref()?).unwrap_or_default();
        needs["title"] = self
            .title
            .as_deref()
            .filter(|_| self.is_consequence())
            .into();
        needs.as_object_mut()?.retain(|_, value| !value.is_null());
        Some(format!("{NEEDS_KEY}{} {needs}", signature.id))
    }

    /// Whether every field but `needs` matches.
    fn fits(&self, run: &CampaignRun, signature: &Signature) -> bool {
        self.names(signature)
            && accepts(&self.scenario, |wanted| is_scenario(run, wanted))
            && accepts(&self.version, |wanted| releases::has_version(run, wanted))
            && self.log.iter().all(|log| run.logged.contains(log))
    }

    fn names(&self, signature: &Signature) -> bool {
        let mut ids = self.all_ids().peekable();
        (ids.peek().is_none() || ids.any(|id| id.eq_ignore_ascii_case(&signature.id)))
            && self
                .words
                .iter()
                .all(|words| signature.words.contains(words))
            && self.system.iter().all(|it| *it == signature.system)
    }

    /// The first bad field, and the remedy.
    fn problem(&self) -> Option<(&'static str, String)> {
        let is_id =
            |id: &String| id.len() == ID_DIGITS && id.bytes().all(|byte| byte.is_ascii_hexdigit());
        let is_link = |link: &String| link.starts_with("https://") || link.starts_with("http://");
        let is_blank = |words: &String| words.trim().is_empty();
        let (field, remedy) = if self.all_ids().count() == 0 && self.words.iter().all(is_blank) {
            (
                "id",
                "this entry would match every failure; give id or words, as harness show RUN prints them",
            )
        } else if !self.all_ids().all(is_id) {
            (
                "id",
                "an id has 8 hexadecimal digits; copy it from harness show RUN",
            )
        } else if !self.link.iter().all(is_link) {
            (
                "link",
                "a link starts with https:// or http://; put other text in title",
            )
        } else if !items(&self.version).all(releases::is_version) {
            ("version", releases::VERSION_REMEDY)
        } else if !items(&self.last_seen).all(releases::is_release) {
            ("last-seen", releases::RELEASE_REMEDY)
        } else if let Some(problem) = self.needs.as_ref().and_then(Needs::problem) {
            return Some(("needs", problem));
        } else {
            match pattern(self.log.as_ref()?) {
                Err(reason) => return Some(("log", reason)),
                Ok(wanted) if wanted.is_match(b"") => (
                    "log",
                    "this matches any log; quote a part of the line that shows the defect",
                ),
                Ok(_) => return None,
            }
        };
        Some((field, remedy.to_owned()))
    }

    /// A field that seems mistyped. It is no error, because a file may serve several versions of the harness.
    fn doubt(&self) -> Option<(&'static str, String)> {
        if let Some(kind) = self.needs.as_ref().and_then(Needs::unknown_fault) {
            return Some((
                "needs",
                format!("{kind:?} is no fault; harness faults lists them"),
            ));
        }
        let systems = systems::SYSTEMS.all().iter().map(|system| system.name);
        if let Some(system) = &self.system
            && systems.clone().all(|name| name != system)
            // Any other name may be that of a system's file.
            && (system.contains('@') || nearest(system, systems.clone()).is_some())
        {
            let reason = match system.split_once('@') {
                Some((name, version)) => {
                    format!("write system: {name} and version: {name} {version}")
                }
                None => unknown("system", system, systems),
            };
            return Some(("system", format!("this entry never matches: {reason}")));
        }
        let built_in = BUILT_IN.iter().map(|(name, _)| *name);
        items(&self.scenario).find_map(|name| {
            let (name, _) = scenario_parts(name);
            let near = nearest(name, built_in.clone()).filter(|near| *near != name)?;
            let reason = format!("{name:?} is no built-in scenario; did you mean {near:?}?");
            Some(("scenario", reason))
        })
    }
}

impl<'de> Deserialize<'de> for Alternatives {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        from.deserialize_any(AlternativesVisitor)
    }
}

struct AlternativesVisitor;

impl<'de> Visitor<'de> for AlternativesVisitor {
    type Value = Alternatives;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a name, or a list of names")
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<Alternatives, E> {
        Ok(Alternatives(vec![text.to_owned()]))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Alternatives, A::Error> {
        let mut all = Vec::new();
        while let Some(text) = items.next_element()? {
            all.push(text);
        }
        if all.is_empty() {
            Err(de::Error::custom("is empty; list a name, or leave it out"))
        } else {
            Ok(Alternatives(all))
        }
    }
}
