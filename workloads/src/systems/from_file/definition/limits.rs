//! Limits on the size of a system's file, so that checking and using it take bounded time and memory.
//!
//! Those on steps and text equal a scenario's. Sizes are computed without inserting any value.

use std::collections::BTreeMap;

use harness_config::yaml::{Document, YamlError, YamlStep};
use harness_lab::provider::MAX_NODES;

use crate::systems::from_file::{
    format::{FurtherFields, PROCEDURES, StepDefinition, SystemFile},
    template::{self, Variables},
};

const MAX_STEPS: usize = 10_000;
/// Limit on values, patterns, sources, files and the like, each.
pub(super) const MAX_ITEMS: usize = 1_000;
const MAX_PROCESSES: usize = 16;
const MAX_PROCEDURES: usize = 64;
/// The most text in all commands, patterns and values, after values are inserted.
const MAX_TEXT_BYTES: usize = 16 << 20;

fn filled_bytes(text: &str, bytes_of: impl Fn(&str) -> Option<usize>) -> usize {
    let inserted = template::names(text).filter_map(bytes_of);
    inserted.fold(text.len(), usize::saturating_add)
}

fn too_much_text() -> String {
    format!(
        "with their values inserted, the commands have more than {} MiB; put long text into a file",
        MAX_TEXT_BYTES >> 20
    )
}

/// For a run, whose captured values have sizes that the file does not show.
pub fn check_filled(text: &str, values: &Variables) -> Result<(), String> {
    let bytes = filled_bytes(text, |name| values.get(name).map(String::len));
    (bytes <= MAX_TEXT_BYTES)
        .then_some(())
        .ok_or_else(too_much_text)
}

fn patterns(step: &StepDefinition) -> impl Iterator<Item = &String> {
    let of_outcome = [&step.done, &step.retry, &step.until, &step.refused];
    let of_outcome = of_outcome.into_iter().flatten();
    of_outcome.chain(step.capture.values())
}

pub fn check_counts(
    document: &Document,
    file: &SystemFile,
    further: &FurtherFields,
) -> Result<(), YamlError> {
    let mut totals = BTreeMap::<&str, usize>::new();
    let mut add = |field: &str, what: &'static str, count: usize, limit: usize| {
        let total = totals.entry(what).or_default();
        *total += count;
        if *total <= limit {
            return Ok(());
        }
        let message = format!("the file has more than {limit} {what}; use fewer");
        Err(document.error(&[field.into()], message))
    };
    add(
        "processes",
        "processes",
        file.processes.len(),
        MAX_PROCESSES,
    )?;
    add(
        PROCEDURES,
        PROCEDURES,
        further.procedures.len(),
        MAX_PROCEDURES,
    )?;
    for process in &file.processes {
        add(
            "processes",
            "paths",
            process.config_once.len() + process.logs.len(),
            MAX_ITEMS,
        )?;
    }
    for (field, what, count) in [
        ("options", "values", file.options.len()),
        ("lists", "values", file.lists.len()),
        ("crashes", "patterns", file.crashes.len()),
        ("sources", "sources", file.sources.len()),
        ("packages", "packages", file.packages.len()),
        ("files", "paths", file.files.len()),
        ("config", "paths", file.config.len()),
        ("config-once", "paths", file.config_once.len()),
        ("data", "paths", file.data.len()),
        ("logs", "paths", file.logs.len()),
    ] {
        add(field, what, count, MAX_ITEMS)?;
    }
    for (field, steps) in file.operations().chain(further.operations()) {
        add(field, "steps", steps.len(), MAX_STEPS)?;
        for step in steps {
            let values = step.set.len() + step.capture.len();
            add(field, "values", values, MAX_ITEMS)?;
            add(field, "patterns", patterns(step).count(), MAX_ITEMS)?;
        }
    }
    Ok(())
}

struct TextSizes<'a> {
    document: &'a Document,
    /// The most that each value can have.
    value_bytes: BTreeMap<&'a str, usize>,
    total_bytes: usize,
}

impl TextSizes<'_> {
    /// Returns the size of the text with its values.
    fn add(&mut self, field: &[YamlStep<'_>], text: &str) -> Result<usize, YamlError> {
        let bytes = filled_bytes(text, |name| self.value_bytes.get(name).copied());
        self.total_bytes = self.total_bytes.saturating_add(bytes);
        if self.total_bytes > MAX_TEXT_BYTES {
            return Err(self.document.error(field, too_much_text()));
        }
        Ok(bytes)
    }

    fn add_start(&mut self, file: &SystemFile) -> Result<(), YamlError> {
        let texts = file.start_texts(&StepDefinition::default());
        texts
            .iter()
            .try_for_each(|(field, text)| self.add(field, text).map(drop))
    }
}

pub fn check_text(
    document: &Document,
    file: &SystemFile,
    further: &FurtherFields,
    options: &Variables,
) -> Result<(), YamlError> {
    let options = options.iter().map(|(name, text)| (&**name, text.len()));
    let mut sizes = TextSizes {
        document,
        value_bytes: options.collect(),
        total_bytes: 0,
    };
    for (name, list) in &file.lists {
        let field = ["lists".into(), name.as_str().into()];
        let item = [&list.each, list.separator.as_deref().unwrap_or(",")].concat();
        let bytes = (0..MAX_NODES).map(|_| sizes.add(&field, &item));
        let bytes = bytes.sum::<Result<usize, _>>()?;
        sizes.value_bytes.insert(name, bytes);
    }
    for (operation, steps) in file.operations().chain(further.operations()) {
        for (index, step) in steps.iter().enumerate() {
            let field = [operation.into(), index.into()];
            for text in step.run.iter().chain(patterns(step)) {
                sizes.add(&field, text)?;
            }
            for (name, text) in &step.set {
                let bytes = sizes.add(&field, text)?;
                let most = sizes.value_bytes.entry(name).or_default();
                *most = bytes.max(*most);
            }
            if step.start {
                sizes.add_start(file)?;
            }
        }
    }
    sizes.add_start(file)?;
    let readers = file.sources.iter().map(|reader| ("sources", &reader.run));
    let evidence = further.procedures.values().map(|it| &it.evidence);
    let evidence = evidence.flat_map(|it| [(PROCEDURES, &it.run), (PROCEDURES, &it.shows)]);
    let others = file
        .single_commands()
        .chain(readers)
        .chain(evidence)
        .chain(file.list.iter().map(|reader| ("list", &reader.run)))
        .chain(file.client.iter().map(|client| ("client", &client.run)))
        .chain(file.all_logs().map(|path| ("logs", path)));
    for (field, text) in others {
        sizes.add(&[field.into()], text)?;
    }
    Ok(())
}
