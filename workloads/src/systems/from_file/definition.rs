//! A system's file that has been checked, with the files that it names.

use std::{collections::BTreeMap, path::Path, time::Duration};

use harness_checkers::service::ServiceBounds;
use harness_config::{
    options::OptionError,
    yaml::{Document, YamlError},
};
use harness_core::{frame::image::ENTRY_POINT, meta::Meta};
use harness_lab::image::Suite;
use regex_lite::{Regex, RegexBuilder};

use self::files::{Binary, Files};
use super::{
    format::{
        COLD_START, DIGESTS, FurtherFields, PROCEDURES, ProcessDefinition, SETTINGS,
        StepDefinition, SystemFile, WholeFile,
    },
    template,
    validation::Validation,
};
use crate::{promise::Promise, workload::WorkloadDescriptor};

pub(super) mod files;
pub(super) mod limits;

const NAME_CHARS: usize = 32;
/// Folders of the harness beside those of systems.
const RESERVED_NAMES: [&str; 3] = ["fresh", "faults", "node"];
const SETTLE: Duration = Duration::from_secs(30);
const PATTERN_BYTES: usize = 1 << 20;
/// The id with which the list shows a member.
pub const ID: &str = "id";

#[derive(Debug)]
pub struct Definition {
    pub document: Document,
    pub file: SystemFile,
    pub further: FurtherFields,
    /// The text files that `file.files` names.
    pub files: BTreeMap<String, String>,
    pub(super) binaries: BTreeMap<String, Binary>,
    pub(super) processes: Vec<ProcessDefinition>,
    pub suites: Vec<Suite>,
    /// The first is the default.
    pub workloads: Vec<&'static WorkloadDescriptor>,
    pub settle: Duration,
}

/// `^` and `$` match at each line.
pub fn regex(pattern: &str) -> Result<Regex, regex_lite::Error> {
    RegexBuilder::new(pattern)
        .multi_line(true)
        .size_limit(PATTERN_BYTES)
        .build()
}

pub(super) fn service_bounds(
    document: &Document,
    file: &SystemFile,
) -> Result<ServiceBounds, YamlError> {
    let mut bounds = ServiceBounds::default();
    for (name, value) in &file.service_bounds {
        let field = ["service-bounds".into(), name.as_str().into()];
        bounds
            .set(name, value)
            .map_err(|why| document.error(&field, why))?;
    }
    Ok(bounds)
}

impl Definition {
    /// Reads `NAME.yaml`, and its files from the folder `NAME`.
    pub fn read(path: &Path) -> Result<Self, YamlError> {
        let folder = path.with_extension("");
        Self::with_files(Document::read(path)?, &|files, name| {
            files.read(&folder, name)
        })
    }

    pub fn new(
        document: Document,
        text_of: impl Fn(&str) -> Result<String, String>,
    ) -> Result<Self, YamlError> {
        Self::with_files(document, &|files, name| {
            files.add_text(name, text_of(name)?).map(|()| 1)
        })
    }

    /// `add` takes an item of `files`, and returns how many files it stands for.
    pub(super) fn with_files(
        document: Document,
        add: &dyn Fn(&mut Files, &str) -> Result<usize, String>,
    ) -> Result<Self, YamlError> {
        let WholeFile { mut file, further } = document.parse()?;
        if further.image.is_some() && file.processes.is_empty() {
            for command in [&mut file.program, &mut file.start] {
                if command.is_empty() {
                    ENTRY_POINT.clone_into(command);
                }
            }
        }
        limits::check_counts(&document, &file, &further)?;
        limits::check_text(&document, &file, &further, &file.options)?;
        let check = Validation {
            document: &document,
            file: &file,
            further: &further,
        };
        check.names()?;
        check.image()?;
        check.processes()?;
        check.commands()?;
        check.operations()?;
        check.own_procedures()?;
        check.settings()?;
        check.digests()?;
        check.cold_start()?;
        check.readers()?;
        service_bounds(&document, &file)?;
        let files = check.files(add)?;
        let settle = file
            .settle
            .as_deref()
            .map(|text| check.time(&["settle".into()], text));
        let definition = Self {
            files: files.texts,
            binaries: files.binaries,
            processes: file.all_processes(),
            suites: check.suites()?,
            workloads: check.workloads()?,
            settle: settle.transpose()?.unwrap_or(SETTLE),
            document,
            file,
            further,
        };
        definition
            .check_promise(&definition.promise())
            .map_err(|error| {
                let field = [error.option.as_str().into()];
                definition.document.error(&field, &error.message)
            })?;
        for (index, setting) in definition.further.settings.iter().enumerate() {
            let promise = definition.promise_with(&setting.set);
            definition.check_promise(&promise).map_err(|error| {
                let field = [SETTINGS.into(), index.into(), error.option.as_str().into()];
                definition.document.error(&field, &error.message)
            })?;
        }
        Ok(definition)
    }

    pub fn promise(&self) -> Promise {
        // A field that is left out has the position of its parent.
        let field = ["client".into(), "fresh-reads".into()];
        let is_written = self.document.position(&field) != self.document.position(&field[..1]);
        let client = self.file.client.as_ref();
        let mut promise = Promise {
            model: self.file.model.clone(),
            fresh_reads: client
                .map(|client| client.fresh_reads)
                .filter(|is_fresh| *is_fresh || is_written),
            ..Promise::default()
        };
        promise.add_options(self.file.checker_options.clone());
        promise
    }

    fn check_promise(&self, promise: &Promise) -> Result<(), OptionError> {
        promise.check_names(&self.workloads)?;
        super::wrong::check_promised(&self.file)?;
        for workload in &self.workloads {
            promise.apply(&mut (workload.checkers)(&Meta::default(), None))?;
        }
        Ok(())
    }

    pub(crate) fn api(&self) -> Option<&crate::api::notes::ApiNotes> {
        self.further.api.as_ref()
    }

    pub fn has_client_for(&self, workload: &str) -> bool {
        let mut offered = self.file.client.iter().flat_map(|client| &client.workloads);
        offered.any(|name| name == workload)
    }

    /// Path and contents of the text files, and of the binary ones that were read.
    pub fn all_files(&self) -> impl Iterator<Item = (&String, &[u8])> {
        let binaries = self
            .binaries
            .iter()
            .filter_map(|(name, binary)| Some((name, binary.bytes.as_deref()?)));
        self.files
            .iter()
            .map(|(name, text)| (name, text.as_bytes()))
            .chain(binaries)
    }

    /// The SHA-256 of each binary file.
    pub fn digests(&self) -> BTreeMap<&str, &str> {
        self.binaries
            .iter()
            .map(|(name, binary)| (&**name, &*binary.sha256))
            .collect()
    }

    /// Every command with the field that has it.
    pub fn commands(&self) -> Vec<(&'static str, &str)> {
        let file = &self.file;
        let mut all = Vec::from_iter(
            self.processes
                .iter()
                .map(|process| ("start", &process.start)),
        );
        all.extend(file.single_commands());
        for (field, steps) in file.operations().chain(self.further.operations()) {
            all.extend(
                steps
                    .iter()
                    .flat_map(|step| &step.run)
                    .map(|command| (field, command)),
            );
        }
        let procedures = self.further.procedures.values();
        all.extend(procedures.map(|procedure| (PROCEDURES, &procedure.evidence.run)));
        all.extend(
            self.further
                .digests
                .values()
                .map(|command| (DIGESTS, command)),
        );
        all.extend(
            self.further
                .cold_start
                .iter()
                .map(|it| (COLD_START, &it.position)),
        );
        all.extend(file.sources.iter().map(|reader| ("sources", &reader.run)));
        all.extend(file.list.iter().map(|reader| ("list", &reader.run)));
        all.into_iter()
            .map(|(field, command)| (field, command.trim()))
            .collect()
    }

    /// [`SystemFile::inserted_texts`], with those of the file's own procedures.
    pub fn inserted_texts(&self) -> impl Iterator<Item = (&String, &String)> {
        let steps = self.further.operations().flat_map(|(_, steps)| steps);
        let set = steps.flat_map(|step| &step.set);
        self.file.inserted_texts().chain(set)
    }
}

impl SystemFile {
    /// The fields besides `start` that are one command.
    fn single_commands(&self) -> impl Iterator<Item = (&'static str, &String)> {
        [
            ("write", Some(&self.write)),
            ("stop", self.stop.as_ref()),
            ("wipe", self.wipe.as_ref()),
            ("leader", self.leader.as_ref()),
            ("local-data", self.local_data.as_ref()),
            ("certificate", self.certificate.as_ref()),
        ]
        .into_iter()
        .chain(
            self.processes
                .iter()
                .map(|process| ("stop", process.stop.as_ref())),
        )
        .filter_map(|(field, command)| Some((field, command?)))
    }

    /// The texts of the file that commands get as values or as files, by name.
    pub fn inserted_texts(&self) -> impl Iterator<Item = (&String, &String)> {
        let set = self
            .operations()
            .flat_map(|(_, steps)| steps)
            .flat_map(|step| &step.set);
        let lists = self.lists.iter().flat_map(|(name, list)| {
            [&list.each]
                .into_iter()
                .chain(&list.separator)
                .map(move |text| (name, text))
        });
        self.options
            .iter()
            .chain(set)
            .chain(lists)
            .chain(&self.config)
            .chain(&self.config_once)
            .chain(
                self.processes
                    .iter()
                    .flat_map(|process| &process.config_once),
            )
    }

    pub(super) fn operations(&self) -> impl Iterator<Item = (&'static str, &[StepDefinition])> {
        [
            ("form", &self.form),
            ("bootstrap", &self.bootstrap),
            ("join", &self.join),
            ("remove", &self.remove),
            ("force-remove", &self.force_remove),
            ("rejoin", &self.rejoin),
            ("transfer", &self.transfer),
            ("recover", &self.recover),
            ("readdress", &self.readdress),
            ("rename", &self.rename),
            ("rotate-certificate", &self.rotate_certificate),
        ]
        .into_iter()
        .filter_map(|(field, steps)| Some((field, steps.as_deref()?)))
    }
}

/// A system's name becomes part of paths and flags.
pub fn check_name(name: &str) -> Result<(), String> {
    let mut taken = crate::systems::drivers()
        .into_iter()
        .map(|driver| driver.descriptor)
        .map(|system| system.name)
        .chain(RESERVED_NAMES);
    if !template::is_name(name) || name.len() > NAME_CHARS {
        Err(format!(
            "is not a plain name; write up to {NAME_CHARS} lower-case letters, digits and dashes, a letter first"
        ))
    } else if taken.any(|taken| taken == name) {
        Err("is taken by the harness; choose another".to_owned())
    } else {
        Ok(())
    }
}
