//! The rules for a file's image, own procedures, settings, digests and cold start.

use std::path::Path;

use harness_config::yaml::YamlError;
use harness_lab::image::product::ProductImage;

use super::{Field, Validation, below, is_below, template};
use crate::{
    procedures::own,
    systems::{
        from_file::format::{COLD_START, DIGESTS, IMAGE, PROCEDURES, SETTINGS},
        rest_daemon::check_state_folder,
    },
};

const NAME_CHARS: usize = 32;
/// The most settings, and the most digests.
const ITEMS_MAX: usize = 16;
/// The folders in an image that the node or the harness fills.
const FOLDERS_OF_NODE: [&str; 5] = ["/proc", "/sys", "/dev", "/srv/harness", "/.harness"];

impl Validation<'_> {
    pub fn image(&self) -> Result<(), YamlError> {
        let Some(text) = &self.further.image else {
            return Ok(());
        };
        let beside_file = |path: &Path| self.document.file().with_file_name("").join(path);
        let parsed = ProductImage::parse(text, beside_file).map(drop);
        parsed.map_err(|error| self.document.error(&[IMAGE.into()], error))
    }

    /// On a node, the harness deletes the folder, so it must not be one of the node's own. In an image, it deletes nothing.
    pub(super) fn data_folder(&self, index: usize, path: &str) -> Result<(), YamlError> {
        let field = ["data".into(), index.into()];
        if self.further.image.is_none() {
            return check_state_folder(Path::new(path))
                .map_err(|why| self.document.error(&field, why));
        }
        let overlaps =
            |own: &&str| Path::new(path).starts_with(own) || Path::new(own).starts_with(path);
        let is_plain = path.strip_prefix('/').is_some_and(is_below) && !path.contains('\n');
        self.require(
            is_plain && !FOLDERS_OF_NODE.iter().any(overlaps),
            &field,
            "is no folder of the product; write an absolute path in the image, such as /data",
        )
    }

    fn require_few(&self, field: &str, count: usize) -> Result<(), YamlError> {
        let problem = format!("has more than {ITEMS_MAX} items; remove some");
        self.require(count <= ITEMS_MAX, &[field.into()], &problem)
    }

    pub fn settings(&self) -> Result<(), YamlError> {
        self.require_few(SETTINGS, self.further.settings.len())?;
        for (index, setting) in self.further.settings.iter().enumerate() {
            let field = [SETTINGS.into(), index.into(), "set".into()];
            self.require(
                !setting.set.is_empty(),
                &field,
                "is empty; give an option a value",
            )?;
            for name in setting.set.keys() {
                self.require(
                    self.file.options.contains_key(name),
                    &below(&field, name.as_str()),
                    "is no option; declare it under options, with its default",
                )?;
            }
            self.require(
                setting.survives.values().all(|survives| !survives),
                &below(&field[..2], "survives"),
                "can only leave faults out; add a fault under survives at the top of the file",
            )?;
        }
        Ok(())
    }

    pub fn digests(&self) -> Result<(), YamlError> {
        self.require_few(DIGESTS, self.further.digests.len())?;
        for (name, command) in &self.further.digests {
            let field = [DIGESTS.into(), name.as_str().into()];
            self.plain_name(&field, name)?;
            self.template(&field, command, &self.kept())?;
        }
        Ok(())
    }

    pub fn cold_start(&self) -> Result<(), YamlError> {
        let Some(cold_start) = &self.further.cold_start else {
            return Ok(());
        };
        let field = [COLD_START.into()];
        self.require(
            self.file.processes.is_empty(),
            &field,
            "does not go with processes; leave one of the two out",
        )?;
        self.template(
            &below(&field, "position"),
            &cold_start.position,
            &self.kept(),
        )?;
        let mut known = self.in_steps(self.kept());
        self.steps(
            COLD_START,
            &below(&field, "steps"),
            &cold_start.steps,
            &mut known,
        )
    }

    fn plain_name(&self, field: &Field<'_>, name: &str) -> Result<(), YamlError> {
        self.require(
            template::is_name(name) && name.len() <= NAME_CHARS,
            field,
            "is not a plain name; write up to 32 lower-case letters, digits and dashes, a letter first",
        )
    }

    pub fn own_procedures(&self) -> Result<(), YamlError> {
        for (name, procedure) in &self.further.procedures {
            let field = [PROCEDURES.into(), name.as_str().into()];
            self.plain_name(&field, name)?;
            let is_offered = |name| {
                self.file
                    .client
                    .iter()
                    .any(|it| it.workloads.contains(name))
            };
            self.require(
                procedure.not_with.iter().all(is_offered),
                &below(&field, "not-with"),
                "names a workload that the client lacks; choose among those under client",
            )?;
            self.require(
                own::is_free(name),
                &field,
                "is the name of an operation or a change of the harness; choose another",
            )?;
            let of_steps = below(&field, "steps");
            self.require(
                !procedure.steps.is_empty(),
                &of_steps,
                "is empty; add a step",
            )?;
            let mut known = self.in_steps(self.kept());
            self.steps(PROCEDURES, &of_steps, &procedure.steps, &mut known)?;
            let (of_evidence, evidence) = (below(&field, "evidence"), &procedure.evidence);
            self.template(&below(&of_evidence, "run"), &evidence.run, &known)?;
            let of_pattern = below(&of_evidence, "shows");
            self.require(
                !self
                    .pattern(&of_pattern, &evidence.shows, &known)?
                    .is_match(""),
                &of_pattern,
                "matches even no output; write what the command prints only after the steps",
            )?;
        }
        Ok(())
    }
}
