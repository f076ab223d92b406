//! The rules for a file's processes, and for the fields that name one.

use std::collections::BTreeMap;

use harness_config::yaml::YamlError;

use super::{Field, Names, StepDefinition, Validation, below, is_below, is_procedure, template};

const NAME_CHARS: usize = 32;

impl Validation<'_> {
    pub fn processes(&self) -> Result<(), YamlError> {
        let file = self.file;
        for (field, is_absent) in [
            ("program", file.program.is_empty()),
            ("start", file.start.is_empty()),
            ("stop", file.stop.is_none()),
            ("config-once", file.config_once.is_empty()),
        ] {
            let message = "stands beside processes; move it into one of them";
            self.require(
                is_absent || file.processes.is_empty(),
                &[field.into()],
                message,
            )?;
        }
        let mut names = Names::new();
        for (index, process) in file.processes.iter().enumerate() {
            let require =
                |holds, name, message| self.require(holds, &file.field_of(index, name), message);
            let name = &process.name;
            require(
                template::is_name(name) && name.len() <= NAME_CHARS,
                "name",
                "is not a plain name; write up to 32 lower-case letters, digits and dashes, a letter first",
            )?;
            require(
                names.insert(name),
                "name",
                "is the name of another process; choose another",
            )?;
            require(
                process.positions().is_some(),
                "nodes",
                "is no list of positions in the lab; write such as 1-3, 4- or 1,5",
            )?;
            let is_read = index == 0
                || file
                    .sources
                    .iter()
                    .chain(&file.list)
                    .any(|reader| reader.process.as_ref() == Some(name));
            require(
                !is_read || file.join.is_none() || process.nodes.is_none(),
                "nodes",
                "with join, every node runs the first process and those that are read; leave it out",
            )?;
        }
        let with_pid = self.kept().into_iter().chain(["pid"]).collect();
        for (index, process) in file.all_processes().iter().enumerate() {
            let field = |name| file.field_of(index, name);
            for (name, text) in [("program", &process.program), ("start", &process.start)] {
                self.require(
                    !text.trim().is_empty(),
                    &field(name),
                    "is missing or empty; name a program",
                )?;
            }
            self.template(&field("program"), &process.program, &Names::new())?;
            self.template(
                &field("stop"),
                process.stop.as_deref().unwrap_or_default(),
                &with_pid,
            )?;
            let is_name = |name: &str| {
                name.starts_with(|first| first != '-')
                    && name
                        .chars()
                        .all(|letter| letter.is_ascii_alphanumeric() || "_-.".contains(letter))
            };
            let (parts, problem) = match self.further.image {
                Some(_) => (
                    2,
                    "is no user of the image; write USER or USER:GROUP, each as a name or a number",
                ),
                None => (1, "is no user's name; write one that the packages create"),
            };
            let is_user = |user: &String| user.splitn(parts, ':').all(is_name);
            self.require(process.user.iter().all(is_user), &field("user"), problem)?;
            self.logs(&field("logs"), &process.logs)?;
            self.config(&field("config-once"), &process.config_once)?;
        }
        Ok(())
    }

    pub(super) fn logs(&self, field: &Field<'_>, paths: &[String]) -> Result<(), YamlError> {
        for (index, path) in paths.iter().enumerate() {
            let field = below(field, index);
            self.template(&field, path, &self.fixed())?;
            self.require(
                path.starts_with(['/', '{']),
                &field,
                "is relative; begin it with {run}/ or /",
            )?;
        }
        Ok(())
    }

    pub(super) fn config(
        &self,
        field: &Field<'_>,
        files: &BTreeMap<String, String>,
    ) -> Result<(), YamlError> {
        files.keys().try_for_each(|name| {
            let is_plain = is_below(name) && !name.contains('/');
            self.require(
                is_plain,
                &below(field, name.as_str()),
                "is a path; write a file's name",
            )
        })
    }

    pub(super) fn process_name(
        &self,
        field: &Field<'_>,
        name: Option<&String>,
    ) -> Result<(), YamlError> {
        let names = Vec::from_iter(self.file.processes.iter().map(|process| &*process.name));
        let remedy = if names.is_empty() {
            "leave it out".to_owned()
        } else {
            format!("there are {}", names.join(", "))
        };
        self.require(
            name.is_none_or(|name| names.contains(&&**name)),
            &below(field, "process"),
            format!("is not among the file's processes; {remedy}"),
        )
    }

    /// Steps that start anything start every process; those of a procedure, every one that they stop.
    pub(super) fn starts_all(
        &self,
        operation: &str,
        field: &Field<'_>,
        steps: &[StepDefinition],
    ) -> Result<(), YamlError> {
        for process in &self.file.processes {
            let own = || steps.iter().filter(|step| step.is_about(process));
            let must_start = match is_procedure(operation) {
                true => own().any(|step| step.stop),
                false => steps.iter().any(|step| step.start),
            };
            let message = format!(
                "never starts {0}; add the step {{start: true, process: {0}}}",
                process.name
            );
            self.require(!must_start || own().any(|step| step.start), field, message)?;
        }
        Ok(())
    }
}
