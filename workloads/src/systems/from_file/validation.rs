//! The rules of a system's file that its types do not express. Each error names its field.

use std::{
    collections::BTreeSet,
    fmt::Display,
    path::{Component, Path},
    time::Duration,
};

use harness_config::{
    options::positive_time,
    yaml::{Document, YamlError, YamlStep},
};
use harness_core::{membership::procedure::Procedure, suggest::nearest};
use harness_lab::image::{Recipe, Suite};
use regex_lite::Regex;

use super::{
    definition::{ID, check_name, files::Files, regex},
    format::{At, FurtherFields, ListOf, PROCEDURES, ReaderDefinition, StepDefinition, SystemFile},
    reader::FIELDS,
    template::{self, Variables},
};
use crate::workload::{self, WorkloadDescriptor};

mod further;
mod processes;

/// Values that describe a node, and those that every command has besides.
const OF_NODE: [&str; 3] = ["node", "address", "number"];
const FOLDERS: [&str; 3] = ["data", "files", "run"];
const OF_VIA: [&str; 2] = ["via", "via-address"];

fn makes_a_member(operation: &str) -> bool {
    matches!(operation, "form" | "bootstrap" | "join")
}

/// Whether the steps of this field may stop the server and start it again.
fn is_procedure(operation: &str) -> bool {
    operation == PROCEDURES || Procedure::from_word(operation).is_some()
}

/// The values that an operation on a member begins with.
fn values_of(operation: &str) -> &'static [&'static str] {
    match operation {
        "recover" | "rejoin" => &[],
        "readdress" => &[ID, "new-address"],
        "rename" => &[ID, "new-name"],
        "rotate-certificate" => &[ID, "new-certificate", "new-key"],
        _ => &[ID],
    }
}

type Field<'a> = [YamlStep<'a>];
type Names<'a> = BTreeSet<&'a str>;

fn below<'a>(field: &Field<'a>, step: impl Into<YamlStep<'a>>) -> Vec<YamlStep<'a>> {
    [field, &[step.into()]].concat()
}

pub(super) fn is_below(path: &str) -> bool {
    !path.is_empty()
        && Path::new(path)
            .components()
            .all(|part| matches!(part, Component::Normal(_)))
}

pub struct Validation<'a> {
    pub document: &'a Document,
    pub file: &'a SystemFile,
    pub further: &'a FurtherFields,
}

impl<'a> Validation<'a> {
    fn require(
        &self,
        holds: bool,
        field: &Field<'_>,
        message: impl Display,
    ) -> Result<(), YamlError> {
        match holds {
            true => Ok(()),
            false => Err(self.document.error(field, message)),
        }
    }

    pub fn time(&self, field: &Field<'_>, text: &str) -> Result<Duration, YamlError> {
        positive_time("", text).map_err(|error| self.document.error(field, error.message))
    }

    fn lists(&self, of: ListOf) -> impl Iterator<Item = &'a str> {
        let lists = self
            .file
            .lists
            .iter()
            .filter(move |(_, list)| list.of == of);
        lists.map(|(name, _)| name.as_str())
    }

    /// The values that do not depend on what has happened.
    fn fixed(&self) -> Names<'a> {
        let options = self.file.options.keys().map(String::as_str);
        OF_NODE
            .into_iter()
            .chain(FOLDERS)
            .chain(options)
            .chain(self.lists(ListOf::Nodes))
            .collect()
    }

    /// Those, and the values that a member keeps from its start.
    fn kept(&self) -> Names<'a> {
        let operations = self
            .file
            .operations()
            .filter(|(field, _)| makes_a_member(field));
        let steps = operations.flat_map(|(_, steps)| steps.iter().take_while(|step| !step.start));
        let given = steps.flat_map(|step| step.set.keys().chain(step.capture.keys()));
        given.map(String::as_str).chain(self.fixed()).collect()
    }

    /// These values, and those that only steps have.
    fn in_steps(&self, mut names: Names<'a>) -> Names<'a> {
        names.extend(OF_VIA.into_iter().chain(self.lists(ListOf::Members)));
        names
    }

    fn template(&self, field: &Field<'_>, text: &str, known: &Names<'_>) -> Result<(), YamlError> {
        self.template_in("here", field, text, known)
    }

    fn template_in(
        &self,
        place: &str,
        field: &Field<'_>,
        text: &str,
        known: &Names<'_>,
    ) -> Result<(), YamlError> {
        let Some(name) = template::names(text).find(|name| !known.contains(name)) else {
            return Ok(());
        };
        let remedy = match nearest(name, known.iter().copied()) {
            Some(near) => format!("did you mean {{{near}}}?"),
            None => format!(
                "there are {}; for the braces themselves, write {{ {name} }}",
                Vec::from_iter(known.iter().copied()).join(", ")
            ),
        };
        Err(self
            .document
            .error(field, format!("{{{name}}} has no value {place}; {remedy}")))
    }

    fn pattern(
        &self,
        field: &Field<'_>,
        text: &str,
        known: &Names<'_>,
    ) -> Result<Regex, YamlError> {
        self.template(field, text, known)?;
        let examples: Variables = known
            .iter()
            .map(|name| ((*name).to_owned(), "x".to_owned()))
            .collect();
        regex(&template::fill(text, &examples)).map_err(|error| {
            self.document.error(
                field,
                format!("is not a regular expression: {error}; put \\ before a literal ( [ * or +"),
            )
        })
    }

    fn new_name(&self, field: &Field<'_>, name: &str, taken: &Names<'_>) -> Result<(), YamlError> {
        self.require(
            template::is_name(name),
            field,
            "is not a name; use lower-case letters, digits and dashes",
        )?;
        self.require(
            !taken.contains(name),
            field,
            "is the name of another value; choose another",
        )
    }

    pub fn names(&self) -> Result<(), YamlError> {
        let file = self.file;
        check_name(&file.name).map_err(|why| self.document.error(&["name".into()], why))?;
        let mut taken: Names<'_> = [&OF_NODE[..], &FOLDERS, &OF_VIA, &[ID, "pid"]]
            .concat()
            .into_iter()
            .collect();
        for (parent, name) in (file.options.keys().map(|it| ("options", it)))
            .chain(file.lists.keys().map(|it| ("lists", it)))
        {
            self.new_name(&[parent.into(), name.as_str().into()], name, &taken)?;
            taken.insert(name);
        }
        let of_item = OF_NODE
            .into_iter()
            .chain(file.options.keys().map(String::as_str))
            .collect();
        for (name, list) in &file.lists {
            self.process_name(
                &["lists".into(), name.as_str().into()],
                list.process.as_ref(),
            )?;
            self.template(
                &["lists".into(), name.as_str().into(), "each".into()],
                &list.each,
                &of_item,
            )?;
        }
        Ok(())
    }

    pub fn commands(&self) -> Result<(), YamlError> {
        let (file, fixed, kept) = (self.file, self.fixed(), self.kept());
        self.require(
            !file.write.trim().is_empty(),
            &["write".into()],
            "is empty; name a program",
        )?;
        self.template(&["write".into()], &file.write, &kept)?;
        for (field, command, known) in [
            ("wipe", &file.wipe, &fixed),
            ("leader", &file.leader, &kept),
            ("local-data", &file.local_data, &kept),
            ("certificate", &file.certificate, &kept),
        ] {
            self.template(
                &[field.into()],
                command.as_deref().unwrap_or_default(),
                known,
            )?;
        }
        if let Some(client) = &file.client {
            self.template(&["client".into(), "run".into()], &client.run, &fixed)?;
        }
        self.logs(&["logs".into()], &file.logs)?;
        for (index, path) in file.data.iter().enumerate() {
            self.data_folder(index, path)?;
        }
        self.config(&["config".into()], &file.config)?;
        for (kind, pattern) in &file.crashes {
            self.pattern(
                &["crashes".into(), kind.as_str().into()],
                pattern,
                &Names::new(),
            )?;
        }
        for (field, pattern) in [
            ("crash-points", &file.crash_points),
            ("expected-exit", &file.expected_exit),
        ] {
            if let Some(pattern) = pattern {
                self.pattern(&[field.into()], pattern, &Names::new())?;
            }
        }
        Ok(())
    }

    pub fn operations(&self) -> Result<(), YamlError> {
        let file = self.file;
        let has_list = file.list.is_some() || !file.sources.is_empty();
        let has = |field: &str| file.operations().any(|(name, _)| name == field);
        let needs = |field: &str, has_need: bool, message: &str| {
            self.require(!has(field) || has_need, &[field.into()], message)
        };
        let message = "stands beside form; keep one of them";
        needs("bootstrap", !has("form"), message)?;
        let message = "needs join for the other members; add that, or write form";
        needs("bootstrap", has("join"), message)?;
        needs(
            "rejoin",
            !has("join"),
            "is for fixed members, and this file has join; leave it out",
        )?;
        needs("join", has("remove"), "needs remove too; add that")?;
        needs("remove", has("join"), "needs join too; add that")?;
        needs("force-remove", has("remove"), "needs remove too; add that")?;
        let message = "needs a way to see the members; add sources";
        needs("join", has_list, message)?;
        let message = "needs leader and sources; add those";
        needs("transfer", file.leader.is_some() && has_list, message)?;
        let message = "needs a way to see the certificate; add certificate";
        needs("rotate-certificate", file.certificate.is_some(), message)?;
        let before_steps = |operation| -> Names<'_> {
            let own = match makes_a_member(operation) {
                true => self.fixed(),
                false => self
                    .kept()
                    .into_iter()
                    .chain(values_of(operation).iter().copied())
                    .collect(),
            };
            self.in_steps(own)
        };
        if file.form.is_none() && file.bootstrap.is_none() {
            self.start("form", &StepDefinition::default(), &before_steps("form"))?;
        }
        for (operation, steps) in file.operations() {
            self.steps(
                operation,
                &[operation.into()],
                steps,
                &mut before_steps(operation),
            )?;
        }
        Ok(())
    }

    /// Checks the steps that are written at `field`, and adds the values that they define to `known`.
    fn steps(
        &self,
        operation: &str,
        field: &Field<'a>,
        steps: &'a [StepDefinition],
        known: &mut Names<'a>,
    ) -> Result<(), YamlError> {
        for (index, step) in steps.iter().enumerate() {
            self.step(operation, below(field, index), step, known)?;
        }
        let starts = steps.iter().any(|step| step.start);
        let stops = steps.iter().any(|step| step.stop);
        let (is_right, message) = if is_procedure(operation) {
            let message = "has only one of `stop: true` and `start: true`; add the other";
            (starts == stops, message)
        } else if makes_a_member(operation)
            || ["rejoin", super::format::COLD_START].contains(&operation)
        {
            (
                starts,
                "never starts the server; add the step `start: true`",
            )
        } else {
            let message =
                "starts the server; only form, bootstrap, join, rejoin and procedures do that";
            (!starts, message)
        };
        self.require(is_right, field, message)?;
        self.starts_all(operation, field, steps)
    }

    /// Checks that an operation has the values which `start` and `config` use.
    fn start(
        &self,
        operation: &str,
        step: &StepDefinition,
        known: &Names<'_>,
    ) -> Result<(), YamlError> {
        for (field, text) in self.file.start_texts(step) {
            let place = format!("in {operation}, unless a step sets it");
            self.template_in(&place, &field, text, known)?;
        }
        Ok(())
    }

    fn at(&self, field: &Field<'_>, at: At) -> Result<(), YamlError> {
        let is_known = at != At::Leader || self.file.leader.is_some();
        self.require(
            is_known,
            &below(field, "at"),
            "needs the file's leader; add that command",
        )
    }

    fn step(
        &self,
        operation: &str,
        field: Vec<YamlStep<'a>>,
        step: &'a StepDefinition,
        known: &mut Names<'a>,
    ) -> Result<(), YamlError> {
        let is_command = step.run.is_some() && !step.start;
        let actions = [is_command, step.start, step.stop, !step.set.is_empty()];
        self.require(
            actions.iter().filter(|is| **is).count() == 1,
            &field,
            "a step has one of run, set, `start: true` and `stop: true`",
        )?;
        self.require(
            !step.stop || operation.ends_with("remove") || is_procedure(operation),
            &field,
            "stops the server; only removals and procedures do that",
        )?;
        let patterns = [
            ("done", &step.done),
            ("retry", &step.retry),
            ("until", &step.until),
            ("refused", &step.refused),
        ];
        let has_details = patterns.iter().any(|(_, pattern)| pattern.is_some())
            || step.at != At::Node
            || step.harmless
            || step.timeout.is_some()
            || !step.capture.is_empty();
        self.require(
            is_command || !has_details,
            &field,
            "has fields that only a command has; move them to a step with run",
        )?;
        self.at(&field, step.at)?;
        self.process_name(&field, step.process.as_ref())?;
        self.template(
            &below(&field, "run"),
            step.run.as_deref().unwrap_or_default(),
            known,
        )?;
        for (name, pattern) in patterns {
            if let Some(pattern) = pattern {
                self.pattern(&below(&field, name), pattern, known)?;
            }
        }
        if let Some(text) = &step.timeout {
            self.time(&below(&field, "timeout"), text)?;
        }
        if step.start {
            self.start(operation, step, known)?;
        }
        let taken = self.in_steps(self.fixed());
        for (name, text) in &step.set {
            let field = below(&below(&field, "set"), name.as_str());
            self.new_name(&field, name, &taken)?;
            self.template(&field, text, known)?;
        }
        for (name, pattern) in &step.capture {
            let field = below(&below(&field, "capture"), name.as_str());
            self.new_name(&field, name, &taken)?;
            let groups = self.pattern(&field, pattern, known)?.captures_len() - 1;
            self.require(
                groups == 1,
                &field,
                format!("has {groups} groups; put one pair of brackets around the value"),
            )?;
        }
        known.extend(
            step.set
                .keys()
                .chain(step.capture.keys())
                .map(String::as_str),
        );
        Ok(())
    }

    pub fn readers(&self) -> Result<(), YamlError> {
        let mut stores = BTreeSet::new();
        for (index, reader) in self.file.sources.iter().enumerate() {
            let field = ["sources".into(), index.into()];
            self.reader(&field, reader)?;
            let label = reader.label.as_deref();
            let is_plain = label
                .is_none_or(|label| template::is_name(label) && label != harness_core::view::LOG);
            self.require(
                is_plain,
                &below(&field, "label"),
                "write a lower-case word other than log",
            )?;
            self.require(
                stores.insert((reader.kind(), label)),
                &field,
                "is the same store as an earlier one; give it another label",
            )?;
        }
        self.file
            .list
            .iter()
            .try_for_each(|reader| self.reader(&["list".into()], reader))
    }

    fn reader(&self, field: &Field<'_>, reader: &ReaderDefinition) -> Result<(), YamlError> {
        self.template(&below(field, "run"), &reader.run, &self.kept())?;
        self.require(
            reader.at != At::Via,
            &below(field, "at"),
            "write node or leader",
        )?;
        self.at(field, reader.at)?;
        self.process_name(field, reader.process.as_ref())?;
        if let Some(pattern) = &reader.no_answer {
            self.pattern(&below(field, "no-answer"), pattern, &Names::new())?;
        }
        let Some(pattern) = &reader.pattern else {
            return Ok(());
        };
        let field = below(field, "pattern");
        self.require(
            reader.json.is_none(),
            &field,
            "stands beside json; keep one of them",
        )?;
        let regex = self.pattern(&field, pattern, &Names::new())?;
        let groups = Vec::from_iter(regex.capture_names().flatten());
        let is_usable = !groups.is_empty() && groups.iter().all(|group| FIELDS.contains(group));
        self.require(
            is_usable,
            &field,
            format!(
                "needs groups such as (?<name>\\S+), called {}",
                FIELDS.join(", ")
            ),
        )
    }

    pub fn files(
        &self,
        add: &dyn Fn(&mut Files, &str) -> Result<usize, String>,
    ) -> Result<Files, YamlError> {
        let mut files = Files::default();
        for (index, name) in self.file.files.iter().enumerate() {
            let field = ["files".into(), index.into()];
            self.require(
                is_below(name),
                &field,
                "leaves the system's folder; move the file into it",
            )?;
            let count = add(&mut files, name).map_err(|why| self.document.error(&field, why))?;
            self.require(count > 0, &field, "has no files; leave it out")?;
        }
        self.secrets(&files)?;
        Ok(files)
    }

    fn secrets(&self, files: &Files) -> Result<(), YamlError> {
        for (index, name) in self.file.secrets.iter().enumerate() {
            let own_steps = self.further.operations().flat_map(|(_, steps)| steps);
            let captures = own_steps.flat_map(|step| step.capture.keys());
            let captures = captures.chain(self.file.captures());
            let mut values = self.file.options.keys().chain(captures);
            let mut paths = files.texts.keys().chain(files.binaries.keys());
            self.require(
                values.any(|value| value == name)
                    || super::captured::is_variable(name)
                    || (is_below(name) && paths.any(|path| Path::new(path).starts_with(name))),
                &["secrets".into(), index.into()],
                "is no option, captured value or file; write the name of one, a path as under files, or a variable's name in capitals",
            )?;
        }
        Ok(())
    }

    pub fn suites(&self) -> Result<Vec<Suite>, YamlError> {
        let refusal =
            |field: &str, error: &dyn Display| self.document.error(&[field.into()], error);
        Recipe::new(Suite::default(), [], self.file.packages.clone())
            .map_err(|error| refusal("packages", &error))?;
        let named: Result<Vec<Suite>, _> =
            self.file.suites.iter().map(|name| name.parse()).collect();
        let named = named.map_err(|error| refusal("suites", &error))?;
        Ok(if named.is_empty() {
            Suite::ALL.to_vec()
        } else {
            named
        })
    }

    pub fn workloads(&self) -> Result<Vec<&'static WorkloadDescriptor>, YamlError> {
        let mut all = Vec::from_iter(
            self.file
                .join
                .as_ref()
                .map(|_| &workload::membership::DESCRIPTOR),
        );
        for (index, name) in self
            .file
            .client
            .iter()
            .flat_map(|client| &client.workloads)
            .enumerate()
        {
            let field = ["client".into(), "workloads".into(), index.into()];
            let found = workload::named(name)
                .map_err(|error| self.document.error(&field, error.message))?;
            self.require(
                found.name != workload::membership::DESCRIPTOR.name,
                &field,
                "is offered through join and remove; write set for its data",
            )?;
            all.push(found);
        }
        if let Some(api) = &self.further.api {
            self.require(
                api.port.is_some(),
                &["api".into()],
                "has no port; add that of the product's HTTP interface",
            )?;
            all.push(&crate::api::DESCRIPTOR);
        }
        self.require(
            !all.is_empty(),
            &[],
            "offers no workload; add join and remove, or a client",
        )?;
        Ok(all)
    }
}
