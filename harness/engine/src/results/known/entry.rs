//! One entry of the file: which signatures it applies to, and what may be wrong with it.

use std::collections::BTreeMap;

use harness_core::{signature::ID_DIGITS, suggest::nearest};
use harness_report::text;
use harness_run::scenario::{pattern, unknown};
use harness_workloads::systems;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{
    alternatives::{Alternatives, accepts, items},
    needs::Needs,
    observed::{ObservedRun, ShownCause},
    releases::{self, RELEASE_REMEDY, VERSION_REMEDY, WantedVersion},
};
use crate::{options::scenario::BUILT_IN, results::signatures::Signature};

/// An entry applies to a signature of a run if each of its fields matches. It needs `id`, `ids` or `words`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
#[schemars(title = "Entry")]
pub struct KnownSignature {
    /// The signature's id, with all 8 digits. The id of a crash without a cause matches the crashes with any cause.
    id: Option<String>,
    /// Several ids, of which one must match. Each has a text that says what it stands for.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    ids: BTreeMap<String, String>,
    /// A part of the words that the harness prints after the id, such as `member left pending`.
    words: Option<String>,
    /// The run tests this system, which is named without a version.
    system: Option<String>,
    /// The run is a try of this scenario, or of one of a list: a built-in name, `NAME:VARIANT`, or a file's name without
    /// its folder.
    #[serde(skip_serializing_if = "Option::is_none")]
    scenario: Option<Alternatives>,
    /// The run has this suite or version, or one of a list. Write a package as under "Versions" on a campaign's page:
    /// `lxd 5.2` matches 5.2.1 but not 5.21, and `lxd 5.2 and later` matches both.
    #[serde(skip_serializing_if = "Option::is_none")]
    version: Option<Alternatives>,
    /// Replaces the file's `last-seen` for the packages that it names.
    #[serde(rename = "last-seen", skip_serializing_if = "Option::is_none")]
    pub(super) last_seen: Option<Alternatives>,
    /// A pattern for a line in the log of any node, at any time. At most 1,000 entries may have one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) log: Option<String>,
    /// What must have happened for the failure to be this defect.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) needs: Option<Needs>,
    /// The defect's name in reports. Entries with the same title describe one defect.
    pub title: Option<String>,
    /// Where the defect is described. It starts with `https://` or `http://`, so it is safe as the target of a link.
    pub link: Option<String>,
}

/// What is wrong with a field of an entry.
pub(super) struct FieldProblem {
    pub field: &'static str,
    /// Ends with the remedy.
    pub text: String,
}

impl FieldProblem {
    pub fn new(field: &'static str, text: impl Into<String>) -> Self {
        Self {
            field,
            text: text.into(),
        }
    }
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

    pub(super) fn all_ids(&self) -> impl Iterator<Item = &String> {
        self.id.iter().chain(self.ids.keys())
    }

    /// Whether it describes a later failure that a defect leads to, rather than the defect itself.
    pub(super) fn is_consequence(&self) -> bool {
        self.needs.as_ref().is_some_and(|needs| needs.consequence)
    }

    pub(super) fn searches_logs(&self) -> bool {
        self.log.is_some() || self.needs.as_ref().is_some_and(|needs| needs.log.is_some())
    }

    pub(super) fn applies_to(&self, run: &ObservedRun, signature: &Signature) -> bool {
        let has_cause = |cause| run.causes.contains(&cause);
        self.fits(run, signature) && self.cause_of(signature).is_none_or(has_cause)
    }

    /// What a run must have shown for this entry to explain the signature. `None` for an entry without `needs`.
    pub(super) fn cause_of(&self, signature: &Signature) -> Option<ShownCause> {
        Some(ShownCause {
            signature_id: signature.id.clone(),
            needs: self.needs.clone()?,
            defect: self.title.clone().filter(|_| self.is_consequence()),
        })
    }

    /// Whether every field but `needs` matches.
    pub(super) fn fits(&self, run: &ObservedRun, signature: &Signature) -> bool {
        let is_tried = |wanted: &str| {
            let tried = run.scenario.as_deref();
            tried.is_some_and(|tried| ScenarioName::parse(wanted).covers(tried))
        };
        let is_installed = |wanted: &str| {
            WantedVersion::parse(wanted).is_some_and(|wanted| wanted.is_among(&run.versions))
        };
        let is_logged = |log: &String| run.found_patterns.contains(log);
        self.names(signature)
            && accepts(&self.scenario, is_tried)
            && accepts(&self.version, is_installed)
            && self.log.as_ref().is_none_or(is_logged)
    }

    /// Whether the fields match that ask only about the signature, and not about its run.
    pub(super) fn names(&self, signature: &Signature) -> bool {
        let is_its_id = |id: &String| signature.has_id(id);
        let is_in_its_words = |words: &String| signature.words.contains(words);
        let is_its_system = |system: &String| *system == signature.system;
        (!self.has_ids() || self.all_ids().any(is_its_id))
            && self.words.as_ref().is_none_or(is_in_its_words)
            && self.system.as_ref().is_none_or(is_its_system)
    }

    fn has_ids(&self) -> bool {
        self.all_ids().next().is_some()
    }

    /// Fails at the first field that cannot work.
    pub(super) fn check(&self) -> Result<(), FieldProblem> {
        let is_id =
            |id: &String| id.len() == ID_DIGITS && id.bytes().all(|byte| byte.is_ascii_hexdigit());
        let is_link = |link: &String| link.starts_with("https://") || link.starts_with("http://");
        let has_words = !self.words.as_deref().unwrap_or_default().trim().is_empty();
        if !self.has_ids() && !has_words {
            let text = "this entry would match every failure; give id or words, as harness show RUN prints them";
            return Err(FieldProblem::new("id", text));
        }
        if !self.all_ids().all(is_id) {
            let text = "an id has 8 hexadecimal digits; copy it from harness show RUN";
            return Err(FieldProblem::new("id", text));
        }
        if !self.link.as_ref().is_none_or(is_link) {
            let text = "a link starts with https:// or http://; put other text in title";
            return Err(FieldProblem::new("link", text));
        }
        if items(&self.version).any(|text| WantedVersion::parse(text).is_none()) {
            return Err(FieldProblem::new("version", VERSION_REMEDY));
        }
        if !items(&self.last_seen).all(releases::is_release) {
            return Err(FieldProblem::new("last-seen", RELEASE_REMEDY));
        }
        if let Some(needs) = &self.needs {
            needs
                .check()
                .map_err(|text| FieldProblem::new("needs", text))?;
        }
        if let Some(log) = &self.log {
            let regex = pattern(log).map_err(|text| FieldProblem::new("log", text))?;
            if regex.is_match(b"") {
                let text = "this matches any log; quote a part of the line that shows the defect";
                return Err(FieldProblem::new("log", text));
            }
        }
        Ok(())
    }

    /// The first field that seems mistyped. It is no error, because a file may serve several versions of the harness.
    pub(super) fn doubt(&self) -> Option<FieldProblem> {
        self.unknown_fault()
            .or_else(|| self.mistyped_system())
            .or_else(|| self.mistyped_scenario())
    }

    fn unknown_fault(&self) -> Option<FieldProblem> {
        let kind = self.needs.as_ref()?.unknown_fault()?;
        let text = format!("{kind:?} is no fault; harness faults lists them");
        Some(FieldProblem::new("needs", text))
    }

    fn mistyped_system(&self) -> Option<FieldProblem> {
        let system = self.system.as_ref()?;
        let built_in = systems::SYSTEMS.all().iter().map(|system| system.name);
        if built_in.clone().any(|name| name == system) {
            return None;
        }
        let reason = if let Some((name, version)) = system.split_once('@') {
            format!("write system: {name} and version: {name} {version}")
        } else if nearest(system, built_in.clone()).is_some() {
            unknown("system", system, built_in)
        } else {
            // A name unlike all built-in ones may be that of a system's file.
            return None;
        };
        let text = format!("this entry never matches: {reason}");
        Some(FieldProblem::new("system", text))
    }

    fn mistyped_scenario(&self) -> Option<FieldProblem> {
        let built_in = BUILT_IN.iter().map(|(name, _)| *name);
        items(&self.scenario).find_map(|written| {
            let name = ScenarioName::parse(written).name;
            let near = nearest(name, built_in.clone()).filter(|near| *near != name)?;
            let text = format!("{name:?} is no built-in scenario; did you mean {near:?}?");
            Some(FieldProblem::new("scenario", text))
        })
    }
}

/// `folder/NAME.yaml:VARIANT` without the folder and the extension, which differ between machines.
struct ScenarioName<'a> {
    name: &'a str,
    variant: Option<&'a str>,
}

impl<'a> ScenarioName<'a> {
    fn parse(text: &'a str) -> Self {
        let without_folder = text.rsplit('/').next().unwrap_or(text);
        let (file, variant) = match without_folder.rsplit_once(':') {
            Some((file, variant)) => (file, Some(variant)),
            None => (without_folder, None),
        };
        let stem = file.strip_suffix(".yaml").or(file.strip_suffix(".yml"));
        Self {
            name: stem.unwrap_or(file),
            variant,
        }
    }

    /// A name without a variant covers all variants.
    fn covers(&self, tried: &str) -> bool {
        let tried = ScenarioName::parse(tried);
        self.name == tried.name && (self.variant.is_none() || self.variant == tried.variant)
    }
}
