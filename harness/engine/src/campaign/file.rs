//! Reads a campaign's file, and expands its matrix into configurations. `harness/manual/reference/campaign-file.md` has the
//! format.

mod exclude;

use std::{
    collections::BTreeMap,
    fmt::Display,
    path::{Path, PathBuf},
    time::Duration,
};

use harness_config::{
    options::positive_time,
    yaml::{Document, YamlError, YamlStep},
};
use harness_core::{order::OrderBy, seed::Seed};
use harness_report::text::{VALUE_CHARS, one_line, slug};
use serde::Deserialize;
use serde_yaml::{Mapping, Value};

use crate::{failure::Failure, options::declared, paths::absolute, request::unknown_option};

// A matrix multiplies its axes, so a small file can ask for more than any machine holds. These limits refuse such a
// file while it is expanded.
const MAX_CONFIGURATIONS: usize = 2_000;
const MAX_RUNS: usize = 100_000;
/// The limit on the text of the values of all combinations together. `exclude` has the same limit.
const MAX_TEXT_BYTES: usize = 16 * MIB;
const MIB: usize = 1024 * 1024;
/// Keys of a block that are not options of `run`.
const BLOCK_KEYS: [&str; 3] = ["seeds", "priority", "settings"];

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RawCampaign {
    name: Option<String>,
    #[serde(default)]
    budget: RawBudget,
    seeds: Option<Value>,
    known: Option<PathBuf>,
    #[serde(default)]
    options: Mapping,
    matrix: Value,
    #[serde(default)]
    exclude: Vec<Mapping>,
}

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields)]
struct RawBudget {
    time: Option<String>,
    runs: Option<usize>,
}

/// The path to a value in the file, by which an error names its line.
type Field<'a> = Vec<YamlStep<'a>>;

/// An option's value, and where it was written. `None` leaves the option at its default.
#[derive(Clone)]
struct AxisValue<'a> {
    text: Option<String>,
    field: Field<'a>,
}

/// One value for each of some options, by the option's name.
type AxisValues<'a> = BTreeMap<&'a str, AxisValue<'a>>;

/// One combination of a block's axes.
pub struct Combination<'a> {
    /// The index of its block in the matrix.
    pub block: usize,
    pub priority: i64,
    pub seeds: Vec<u64>,
    field: Field<'a>,
    values: AxisValues<'a>,
}

impl Combination<'_> {
    pub fn options(&self) -> BTreeMap<String, String> {
        let values = self.values.iter();
        values
            .filter_map(|(name, value)| Some(((*name).to_owned(), value.text.clone()?)))
            .collect()
    }

    /// Whether its block sets this option, and not the file's common `options`.
    pub fn is_of_block(&self, option: &str) -> bool {
        let value = self.values.get(option);
        value.is_some_and(|value| value.field.starts_with(&self.field))
    }
}

pub struct CampaignFile {
    document: Document,
    raw: RawCampaign,
}

fn below<'a>(field: &[YamlStep<'a>], step: impl Into<YamlStep<'a>>) -> Field<'a> {
    [field, &[step.into()]].concat()
}

fn text_bytes(assignments: &[AxisValues<'_>]) -> usize {
    let values = assignments.iter().flat_map(BTreeMap::values);
    values.flat_map(|value| &value.text).map(String::len).sum()
}

fn scalar(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.clone()),
        Value::Number(number) => Some(number.to_string()),
        Value::Bool(switch) => Some(switch.to_string()),
        _ => None,
    }
}

impl CampaignFile {
    pub fn read(path: &Path) -> Result<Self, YamlError> {
        let document = Document::read(path)?;
        Ok(Self {
            raw: document.parse()?,
            document,
        })
    }

    pub fn text(&self) -> &str {
        self.document.text()
    }

    /// Histories hold plain names as slugs. Any other name stays as written, because its slug would lose letters.
    pub fn name(&self) -> String {
        let stem = self.document.file().file_stem().unwrap_or_default();
        let stem = stem.to_string_lossy();
        let name = self.raw.name.as_deref().unwrap_or(&stem);
        let is_plain = name.is_ascii()
            && name.len() <= VALUE_CHARS
            && name.contains(|letter: char| letter.is_ascii_alphanumeric());
        if is_plain || name.trim().is_empty() {
            slug(name)
        } else {
            one_line(name.trim())
        }
    }

    pub fn time_budget(&self) -> Result<Option<Duration>, YamlError> {
        let time = self
            .raw
            .budget
            .time
            .as_ref()
            .map(|text| positive_time("time", text));
        time.transpose()
            .map_err(|error| self.error(&["budget".into(), "time".into()], error.message))
    }

    pub fn run_budget(&self) -> Result<Option<usize>, YamlError> {
        match self.raw.budget.runs {
            Some(0) => Err(self.error(
                &["budget".into(), "runs".into()],
                "must be at least 1; leave it out for no limit",
            )),
            runs => Ok(runs),
        }
    }

    pub fn known(&self) -> Option<PathBuf> {
        self.raw.known.as_ref().map(|path| self.beside(path))
    }

    fn beside(&self, path: &Path) -> PathBuf {
        absolute(&self.document.file().with_file_name("").join(path))
    }

    /// The value with absolute paths, if it names files.
    pub fn resolved(&self, option: &str, value: &str) -> Option<String> {
        declared::with_paths(option, value, |path| self.beside(path))
    }

    fn error(&self, field: &[YamlStep<'_>], message: impl Display) -> YamlError {
        self.document.error(field, message)
    }

    /// Places the message with which `run` refused a combination at the option that it names.
    pub fn refusal(&self, combination: &Combination<'_>, message: &str) -> YamlError {
        let failure = Failure::usage(message);
        let named = failure
            .option()
            .and_then(|(option, problem)| Some((&combination.values.get(option)?.field, problem)));
        let (field, message) = named.unwrap_or((&combination.field, message));
        let options: Vec<_> = combination
            .options()
            .iter()
            .map(|(name, value)| format!("{name}: {value}"))
            .collect();
        self.error(
            field,
            format!(
                "{message}\nin the combination {{ {} }}; correct it, or list it under exclude",
                options.join(", ")
            ),
        )
    }

    /// All combinations that are not excluded, in the file's order.
    pub fn combinations(&self, first_seed: u64) -> Result<Vec<Combination<'_>>, YamlError> {
        let common_seeds = match &self.raw.seeds {
            Some(seeds) => self.seeds(seeds, &["seeds".into()], first_seed)?,
            None => vec![first_seed],
        };
        let blocks = self.alternatives(&self.raw.matrix, &["matrix".into()])?;
        let mut all = Vec::new();
        let (mut runs, mut bytes) = (0, 0);
        for (index, (block, field)) in blocks.into_iter().enumerate() {
            let block = self.mapping(block, &field)?;
            let seeds = match block.get("seeds") {
                Some(seeds) => self.seeds(seeds, &below(&field, "seeds"), first_seed)?,
                None => common_seeds.clone(),
            };
            let priority = self.priority(block, &field)?;
            let assignments = self.expand_block(block, &field)?;
            bytes += text_bytes(&assignments);
            self.limit_text(bytes, &field)?;
            for values in assignments {
                runs += seeds.len();
                if runs > MAX_RUNS || all.len() == MAX_CONFIGURATIONS {
                    return Err(self.too_large(&field));
                }
                all.push(Combination {
                    block: index,
                    priority,
                    seeds: seeds.clone(),
                    field: field.clone(),
                    values,
                });
            }
        }
        self.without_excluded(all)
    }

    fn priority(&self, block: &Mapping, field: &[YamlStep<'_>]) -> Result<i64, YamlError> {
        let Some(given) = block.get("priority") else {
            return Ok(0);
        };
        given.as_i64().ok_or_else(|| {
            self.error(
                &below(field, "priority"),
                "write a whole number; higher ones run first",
            )
        })
    }

    /// The product of a block's axes, and of the file's common `options` that the block does not set.
    fn expand_block<'a>(
        &'a self,
        block: &'a Mapping,
        field: &[YamlStep<'a>],
    ) -> Result<Vec<AxisValues<'a>>, YamlError> {
        let common = self.raw.options.iter();
        let common = common.filter(|(key, _)| !block.contains_key(key)).collect();
        let of_common = self.expand(vec![AxisValues::new()], common, &["options".into()])?;
        let axes = block
            .iter()
            .filter(|(key, _)| !matches!(key.as_str(), Some("seeds" | "priority")));
        self.expand(of_common, axes.collect(), field)
    }

    fn too_large(&self, field: &[YamlStep<'_>]) -> YamlError {
        let problem = format!(
            "a campaign has at most {MAX_CONFIGURATIONS} configurations and {MAX_RUNS} runs; use fewer values or seeds"
        );
        self.error(field, problem)
    }

    fn limit_text(&self, bytes: usize, field: &[YamlStep<'_>]) -> Result<(), YamlError> {
        if bytes <= MAX_TEXT_BYTES {
            return Ok(());
        }
        let problem = format!(
            "the values of all combinations have more than {} MiB of text; use fewer or shorter ones",
            MAX_TEXT_BYTES / MIB
        );
        Err(self.error(field, problem))
    }

    /// The product of `so_far` and the axes. Each value of `settings` sets several options together.
    fn expand<'a>(
        &self,
        mut so_far: Vec<AxisValues<'a>>,
        mut axes: Vec<(&'a Value, &'a Value)>,
        parent: &[YamlStep<'a>],
    ) -> Result<Vec<AxisValues<'a>>, YamlError> {
        // `settings` comes last, so that it overrides the options beside it.
        axes.order_by_key(|(key, _)| key.as_str() == Some("settings"));
        for (key, values) in axes {
            let name = self.axis_name(key, parent)?;
            let mut choices = Vec::new();
            let (bytes_so_far, mut choice_bytes) = (text_bytes(&so_far), 0);
            for (value, field) in self.alternatives(values, &below(parent, name))? {
                let before = choices.len();
                if name == "settings" {
                    let inner = self.mapping(value, &field)?.iter().collect();
                    choices.extend(self.expand(vec![AxisValues::new()], inner, &field)?);
                } else {
                    let text = self.option_text(value, &field)?;
                    choices.push(AxisValues::from([(name, AxisValue { text, field })]));
                }
                // The size of the product is checked before it is made.
                if so_far.len() * choices.len() > MAX_CONFIGURATIONS {
                    return Err(self.too_large(&below(parent, name)));
                }
                choice_bytes += text_bytes(&choices[before..]);
                let bytes = bytes_so_far * choices.len() + choice_bytes * so_far.len();
                self.limit_text(bytes, &below(parent, name))?;
            }
            let products = so_far.iter().flat_map(|before| {
                choices
                    .iter()
                    .map(|choice| before.clone().into_iter().chain(choice.clone()).collect())
            });
            so_far = products.collect();
        }
        Ok(so_far)
    }

    fn axis_name<'a>(&self, key: &'a Value, parent: &[YamlStep<'a>]) -> Result<&'a str, YamlError> {
        let name = key.as_str().unwrap_or_default();
        let problem = match name {
            "seed" => "write seeds: a count such as 5, or a list such as [7, 0x5eed42]".to_owned(),
            "seeds" | "priority" => "move it to a block of the matrix".to_owned(),
            "exclude" => "move it to the top level, beside matrix".to_owned(),
            "lab" | "results" => format!("is the same for all runs; give it as --{name}"),
            _ if name == "settings" || declared::all().any(|option| option.name == name) => {
                return Ok(name);
            }
            _ => unknown_option(name, BLOCK_KEYS),
        };
        Err(self.error(&below(parent, name), problem))
    }

    /// The items of a list, or a single value.
    fn alternatives<'a>(
        &self,
        value: &'a Value,
        field: &[YamlStep<'a>],
    ) -> Result<Vec<(&'a Value, Field<'a>)>, YamlError> {
        match value.as_sequence() {
            None => Ok(vec![(value, field.to_vec())]),
            Some(items) if items.is_empty() => {
                Err(self.error(field, "is empty; list at least one value"))
            }
            Some(items) => Ok(items
                .iter()
                .enumerate()
                .map(|(index, item)| (item, below(field, index)))
                .collect()),
        }
    }

    fn mapping<'a>(
        &self,
        value: &'a Value,
        field: &[YamlStep<'_>],
    ) -> Result<&'a Mapping, YamlError> {
        value.as_mapping().ok_or_else(|| {
            self.error(
                field,
                "expected options, such as { nodes: [5, 7] }; {} has only defaults",
            )
        })
    }

    /// A list inside an axis is one value, which flags write with commas.
    fn option_text(
        &self,
        value: &Value,
        field: &[YamlStep<'_>],
    ) -> Result<Option<String>, YamlError> {
        if value.is_null() {
            return Ok(None);
        }
        let mut words = Vec::new();
        for (word, field) in self.alternatives(value, field)? {
            // An argument of a process cannot contain a zero byte.
            let Some(text) = scalar(word).filter(|text| !text.contains('\0')) else {
                return Err(self.error(
                    &field,
                    "expected text or a number; write kill:leader without a space after the colon",
                ));
            };
            words.push(text);
        }
        Ok(Some(words.join(",")))
    }

    /// The seeds of a list, or for a count that many consecutive seeds from `first` on.
    fn seeds(
        &self,
        value: &Value,
        field: &[YamlStep<'_>],
        first: u64,
    ) -> Result<Vec<u64>, YamlError> {
        if value.is_sequence() {
            let seeds = self
                .alternatives(value, field)?
                .into_iter()
                .map(|(seed, field)| {
                    let parsed = scalar(seed).unwrap_or_default().parse();
                    parsed
                        .map(|Seed(seed)| seed)
                        .map_err(|error| self.error(&field, error))
                });
            return seeds.collect();
        }
        match scalar(value).and_then(|text| text.parse().ok()) {
            Some(count @ 1..=MAX_RUNS) => {
                Ok((0..count as u64).map(|n| first.wrapping_add(n)).collect())
            }
            _ => Err(self.error(
                field,
                format!(
                    "write a count from 1 to {MAX_RUNS}, or a list of seeds such as [7, 0x5eed42]"
                ),
            )),
        }
    }
}
