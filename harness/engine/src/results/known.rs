//! The file of known signatures, and which runs its entries apply to. `results/runs.md` has the format.
//!
//! An entry is compared with a run's record, not with its folder, so the answer survives `prune` and a copy of
//! the campaign alone. [`KnownSignatures::observe`] puts into the record what the entries need.

use std::{fmt, path::Path, sync::LazyLock};

use harness_config::yaml::{Document, YamlError};
use harness_core::suggest::nearest;
use harness_lab::image::Suite;
use harness_report::{campaign::CampaignRun, signature::ID_DIGITS, text};
use harness_run::{
    load::LoadedRun,
    scenario::{pattern, unknown},
    store::RunFolder,
};
use harness_workloads::systems;
use serde::{
    Deserialize, Deserializer, Serialize,
    de::{self, SeqAccess, Visitor},
};

use super::signatures::Signature;
use crate::{failure::Failure, options::scenario::BUILT_IN};

const BUILT_IN_FILE: &str = include_str!("../../../../workloads/campaigns/known.yaml");
const MAX_LOG_PATTERNS: usize = 1_000;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct KnownSignatures {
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
    words: Option<String>,
    system: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    scenario: Option<Alternatives>,
    #[serde(skip_serializing_if = "Option::is_none")]
    version: Option<Alternatives>,
    /// A regular expression.
    #[serde(skip_serializing_if = "Option::is_none")]
    log: Option<String>,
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
        entries.filter(move |entry| entry.id.as_deref() == Some(id))
    }

    fn parse(document: &Document) -> Result<Self, YamlError> {
        let mut file: Self = document.parse()?;
        let logs = file.known.iter().filter(|entry| entry.log.is_some());
        if logs.count() > MAX_LOG_PATTERNS {
            let reason = format!("at most {MAX_LOG_PATTERNS} entries may have log; remove some");
            return Err(document.error(&["known".into()], reason));
        }
        for (index, entry) in file.known.iter().enumerate() {
            let at = |(field, text): (&str, String)| {
                document.error(&["known".into(), index.into(), field.into()], text)
            };
            if let Some(problem) = entry.problem() {
                return Err(at(problem));
            }
            file.warnings
                .extend(entry.doubt().map(|doubt| at(doubt).to_string()));
        }
        Ok(file)
    }

    /// The first entry that applies to this signature of the run.
    pub fn find(&self, run: &CampaignRun, signature: &Signature) -> Option<&KnownSignature> {
        self.known.iter().find(|entry| {
            entry.names(signature)
                && accepts(&entry.scenario, |wanted| is_scenario(run, wanted))
                && accepts(&entry.version, |wanted| has_version(run, wanted))
                && entry.log.iter().all(|log| run.logged.contains(log))
        })
    }

    /// As [`Self::find`], for a run that was loaded with its logs.
    pub fn find_in(&self, stored: &LoadedRun, signature: &Signature) -> Option<&KnownSignature> {
        let mut run = CampaignRun {
            versions: versions_of(stored),
            ..CampaignRun::default()
        };
        let entries = self.known.iter().filter(|entry| entry.names(signature));
        record(entries, stored, &mut run);
        self.find(&run, signature)
    }

    /// Records the scenario and the log patterns that the entries for the run's signatures ask about. A run whose
    /// folder is gone keeps its record.
    pub fn observe(&self, run: &mut CampaignRun, results: &Path) {
        let is_needed = |entry: &&KnownSignature| {
            (entry.scenario.is_some() || entry.log.is_some())
                && run.signatures.iter().any(|it| entry.names(it))
        };
        let entries: Vec<_> = self.known.iter().filter(is_needed).collect();
        let Some(folder) = run.folder.as_ref().filter(|_| !entries.is_empty()) else {
            return;
        };
        let Ok(stored) = LoadedRun::load_with_logs(RunFolder::at(&results.join(folder))) else {
            return;
        };
        record(entries.into_iter(), &stored, run);
    }
}

fn record<'a>(
    entries: impl Iterator<Item = &'a KnownSignature>,
    stored: &LoadedRun,
    run: &mut CampaignRun,
) {
    run.scenario = scenario_of(stored);
    for text in entries.filter_map(|entry| entry.log.as_ref()) {
        let in_logs =
            |wanted: regex::bytes::Regex| stored.logs.iter().any(|log| wanted.is_match(&log.bytes));
        if !run.logged.contains(text) && pattern(text).is_ok_and(in_logs) {
            run.logged.insert(text.clone());
        }
    }
}

/// The suite and each package with its version, separated by commas.
pub fn versions_of(stored: &LoadedRun) -> String {
    let packages = stored.meta.system_versions.iter();
    let packages = packages.map(|(name, version)| format!("{name} {version}"));
    let suite = Some(stored.meta.suite.clone()).filter(|suite| !suite.is_empty());
    suite
        .into_iter()
        .chain(packages)
        .collect::<Vec<_>>()
        .join(", ")
}

/// As `--scenario` names it, with its variant.
pub fn scenario_of(stored: &LoadedRun) -> Option<String> {
    let name = stored.meta.config["scenario"]["name"].as_str();
    name.map(str::to_owned)
}

fn accepts(field: &Option<Alternatives>, matches: impl Fn(&str) -> bool) -> bool {
    field
        .as_ref()
        .is_none_or(|Alternatives(all)| all.iter().any(|one| matches(one.trim())))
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

/// Whether the run has that suite, or that package in a version that starts with these whole parts.
fn has_version(run: &CampaignRun, wanted: &str) -> bool {
    let wanted = wanted.replacen('@', " ", 1);
    run.versions.split(", ").any(|own| {
        own.strip_prefix(&wanted)
            .is_some_and(|rest| !rest.starts_with(char::is_alphanumeric))
    })
}

impl KnownSignature {
    pub fn name(&self) -> String {
        let title = self.title.as_deref().unwrap_or("a listed defect");
        text::clip(title, text::VALUE_CHARS)
    }

    fn names(&self, signature: &Signature) -> bool {
        self.id
            .iter()
            .all(|id| id.eq_ignore_ascii_case(&signature.id))
            && self.words.iter().all(|it| signature.words.contains(it))
            && self.system.iter().all(|it| *it == signature.system)
    }

    /// The first bad field, and the remedy.
    fn problem(&self) -> Option<(&'static str, String)> {
        let is_id =
            |id: &String| id.len() == ID_DIGITS && id.bytes().all(|byte| byte.is_ascii_hexdigit());
        let is_link = |link: &String| link.starts_with("https://") || link.starts_with("http://");
        let is_version = |text: &String| match text.trim().split_once([' ', '@']) {
            Some((package, version)) => {
                !package.is_empty() && !version.is_empty() && !version.contains([' ', ','])
            }
            None => Suite::ALL.iter().any(|suite| suite.name() == text.trim()),
        };
        let is_blank = |words: &String| words.trim().is_empty();
        let (field, remedy) = if self.id.is_none() && self.words.iter().all(is_blank) {
            (
                "id",
                "this entry would match every failure; give id or words, as harness show RUN prints them",
            )
        } else if !self.id.iter().all(is_id) {
            (
                "id",
                "an id has 8 hexadecimal digits; copy it from harness show RUN",
            )
        } else if !self.link.iter().all(is_link) {
            (
                "link",
                "a link starts with https:// or http://; put other text in title",
            )
        } else if !self.version.iter().flat_map(|it| &it.0).all(is_version) {
            (
                "version",
                "write a suite such as trixie, or a package and its version such as lxd 5.0, or a list of those",
            )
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
        let mut names = self.scenario.iter().flat_map(|it| &it.0);
        names.find_map(|name| {
            let (name, _) = scenario_parts(name.trim());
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

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(fields: &str) -> Result<KnownSignatures, YamlError> {
        let text = format!("known: [{{words: SIGSEGV, {fields}}}]");
        KnownSignatures::parse(&Document::from_text("k.yaml", &text).unwrap())
    }

    #[test]
    fn an_entry_applies_only_to_the_runs_that_all_its_fields_match() {
        let signature = Signature {
            words: "crashes: SIGSEGV".to_owned(),
            system: "lxd".to_owned(),
            ..Signature::default()
        };
        let run = CampaignRun {
            versions: "trixie, libraft0 0.15.0-1, lxd 5.21.3, microcluster v2.2.4".to_owned(),
            scenario: Some("/a:b/mine.yaml:fast".to_owned()),
            logged: ["short write".to_owned()].into(),
            ..CampaignRun::default()
        };
        for (fields, expected) in [
            ("system: lxd", true),
            ("system: incus", false),
            ("version: trixie", true),
            ("version: bookworm", false),
            ("version: lxd 5.21", true),
            ("version: lxd 5.2", false),
            ("version: lxd 0.15", false),
            ("version: microcluster@v2.2.4", true),
            ("version: [forky, libraft0 0.15.0-1]", true),
            ("scenario: mine", true),
            ("scenario: [other, 'mine.yaml:fast']", true),
            ("scenario: 'mine:slow'", false),
            ("scenario: min", false),
            ("log: short write", true),
            ("log: long write", false),
            ("log: short write, scenario: mine, version: forky", false),
        ] {
            let known = parse(fields).unwrap();
            assert_eq!(known.find(&run, &signature).is_some(), expected, "{fields}");
            let copy = serde_yaml::to_string(&known).unwrap();
            let copy: KnownSignatures = serde_yaml::from_str(&copy).unwrap();
            assert_eq!(copy.find(&run, &signature).is_some(), expected, "{fields}");
        }
        let plain = CampaignRun::default();
        let narrow = parse("scenario: mine").unwrap();
        assert!(narrow.find(&plain, &signature).is_none());
    }

    #[test]
    fn fields_that_cannot_work_are_errors_and_unknown_names_are_warnings() {
        for (fields, expected) in [
            ("version: 5.20", "known[0].version: expected"),
            ("version: v2.2.4", "known[0].version: write a suite"),
            ("version: 'lxd 5, lxd 6'", "known[0].version: write a suite"),
            ("scenario: []", "is empty"),
            ("log: '('", "known[0].log: \"(\" is not a regular"),
            ("log: 'x*'", "matches any log"),
        ] {
            let error = parse(fields).unwrap_err().to_string();
            assert!(error.contains(expected), "{fields}: {error}");
        }
        for (fields, expected) in [
            ("system: lxdd", "did you mean \"lxd\""),
            (
                "system: microcluster@v2.2.4",
                "version: microcluster v2.2.4",
            ),
            ("scenario: lxd-join-gost", "did you mean \"lxd-join-ghost\""),
        ] {
            let warnings = parse(fields).unwrap().warnings.concat();
            assert!(warnings.starts_with("k.yaml:1:26: known[0]."), "{warnings}");
            assert!(warnings.contains(expected), "{warnings}");
        }
        let fine = parse("system: lxd, scenario: [lxd-join-ghost, mine]");
        assert!(fine.unwrap().warnings.is_empty());
    }

    #[test]
    fn the_shipped_file_has_no_mistakes() {
        let text = include_str!("../../../../workloads/campaigns/known.yaml");
        let known = KnownSignatures::parse(&Document::from_text("known.yaml", text).unwrap());
        assert_eq!(known.unwrap().warnings, [""; 0]);
    }
}
