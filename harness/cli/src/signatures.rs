//! Signatures of stored runs, the shortest command that repeats a run, and the file of known signatures.

use std::path::Path;

use harness_core::meta::Meta;
use harness_lab::yaml::{Document, YamlError};
pub use harness_report::signature::Signature;
use harness_report::{
    signature::{ID_DIGITS, signatures},
    text::shell_word,
};
use harness_run::load::LoadedRun;
use harness_workloads::options::{Values, unquoted};
use serde::{Deserialize, Serialize};

use crate::{failure::Failure, options::RunConfig};

/// Options whose default depends on the lab that happens to be up, or on chance.
const ALWAYS_GIVEN: [&str; 3] = ["nodes", "suite", "seed"];

/// Empty unless the run was judged invalid.
pub fn of_run(run: &LoadedRun) -> Vec<Signature> {
    let verdict = run.verdict.as_ref();
    verdict.map_or_else(Vec::new, |verdict| {
        signatures(&run.meta, verdict, &run.faults)
    })
}

pub fn command_line(arguments: &[String]) -> String {
    let words: Vec<_> = arguments.iter().map(|word| shell_word(word)).collect();
    format!("harness {}", words.join(" "))
}

/// Drops from the arguments of a `run` each option that has its default value.
pub fn without_defaults(meta: &Meta, arguments: &[String]) -> Vec<String> {
    if arguments.first().is_none_or(|command| command != "run") {
        return arguments.to_vec();
    }
    // The system decides the default workload, and both decide the other defaults.
    let chosen = [("system", &meta.system), ("workload", &meta.workload)];
    let defaults = [0, 1, 2].map(|given| {
        let mut values = Values::default();
        for (name, value) in &chosen[..given] {
            values.set(name, value.as_str());
        }
        RunConfig::new(values).ok().map(|config| config.values)
    });
    let default_of = |flag: &str| {
        let name = flag
            .strip_prefix("--")
            .filter(|name| !ALWAYS_GIVEN.contains(name))?;
        let level = chosen.iter().position(|(option, _)| *option == name);
        defaults[level.unwrap_or(chosen.len())]
            .as_ref()?
            .get(name)
            .map(unquoted)
    };
    let mut kept = Vec::new();
    let mut rest = arguments.iter().peekable();
    while let Some(argument) = rest.next() {
        let default = default_of(argument);
        if rest
            .next_if(|value| Some(*value) == default.as_ref())
            .is_none()
        {
            kept.push(argument.clone());
        }
    }
    kept
}

/// A file of failures that are known.
///
/// ```yaml
/// known:
///   - id: 1a2b3c4d
///     title: A joiner that dies stays pending
///     link: https://example.org/issues/1
///   - words: member left pending    # every signature whose words contain this
///     system: lxd
/// ```
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct KnownSignatures {
    #[serde(default)]
    pub known: Vec<KnownSignature>,
}

/// Matches a signature if all of `id`, `words` and `system` that are given do.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct KnownSignature {
    pub id: Option<String>,
    pub words: Option<String>,
    pub system: Option<String>,
    pub title: Option<String>,
    /// An `http` or `https` address, so it is safe as the target of a link.
    pub link: Option<String>,
}

impl KnownSignatures {
    pub fn read(file: &Path) -> Result<Self, Failure> {
        Document::read(file)
            .and_then(|document| Self::parse(&document))
            .map_err(|error| Failure::usage(error.to_string()))
    }

    fn parse(document: &Document) -> Result<Self, YamlError> {
        let file: Self = document.parse()?;
        for (index, entry) in file.known.iter().enumerate() {
            if let Some((field, problem)) = entry.problem() {
                return Err(document.error(&["known".into(), index.into(), field.into()], problem));
            }
        }
        Ok(file)
    }

    /// The first entry that matches.
    pub fn find(&self, signature: &Signature) -> Option<&KnownSignature> {
        self.known.iter().find(|entry| {
            entry
                .id
                .as_ref()
                .is_none_or(|id| id.eq_ignore_ascii_case(&signature.id))
                && entry
                    .words
                    .as_ref()
                    .is_none_or(|words| signature.words.contains(words))
                && entry
                    .system
                    .as_ref()
                    .is_none_or(|system| *system == signature.system)
        })
    }
}

impl KnownSignature {
    /// The first bad field, and the remedy.
    fn problem(&self) -> Option<(&'static str, &'static str)> {
        let is_id =
            |id: &String| id.len() == ID_DIGITS && id.bytes().all(|byte| byte.is_ascii_hexdigit());
        let is_link = |link: &String| link.starts_with("https://") || link.starts_with("http://");
        if self.id.is_none()
            && self
                .words
                .as_ref()
                .is_none_or(|words| words.trim().is_empty())
        {
            Some((
                "id",
                "this entry would match every failure; give id or words, as harness show RUN prints them",
            ))
        } else if !self.id.as_ref().is_none_or(is_id) {
            Some((
                "id",
                "an id has 8 hexadecimal digits; copy it from harness show RUN",
            ))
        } else if !self.link.as_ref().is_none_or(is_link) {
            Some((
                "link",
                "a link starts with https:// or http://; put other text in title",
            ))
        } else {
            None
        }
    }
}
