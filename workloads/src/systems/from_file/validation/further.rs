//! The rules for a file's image and for its own procedures.

use std::path::Path;

use harness_config::yaml::YamlError;
use harness_lab::image::product::ProductImage;

use super::{Validation, below, is_below, template};
use crate::{
    procedures::own,
    systems::{
        from_file::format::{IMAGE, PROCEDURES},
        rest_daemon::check_state_folder,
    },
};

const NAME_CHARS: usize = 32;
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

    pub fn own_procedures(&self) -> Result<(), YamlError> {
        for (name, procedure) in &self.further.procedures {
            let field = [PROCEDURES.into(), name.as_str().into()];
            self.require(
                template::is_name(name) && name.len() <= NAME_CHARS,
                &field,
                "is not a plain name; write up to 32 lower-case letters, digits and dashes, a letter first",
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
