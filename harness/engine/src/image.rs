//! `--image` and `--base-image`: a product's container image as the system under test.
//!
//! A tag can move, and an archive can be rebuilt. So a command *pins* each image to its digest before its first run, and
//! its runs and repeat commands name that. Validation and dry runs pin nothing, and so reach no registry.

use std::path::Path;

use harness_config::options::Values;
use harness_core::{campaign::comparison::Base, text::shell_word};
use harness_lab::image::product::{ProductImage, ProductImageError};
use harness_workloads::systems::from_file::{self, format::IMAGE};

use crate::{
    failure::Failure,
    lab::pin_image,
    options::{ChosenSystem, RunConfig},
    request::RunRequest,
};

const BASE_OPTION: &str = "base-image";

/// The image that the value of `option` names. A relative path begins at the current folder.
pub(crate) fn parse(option: &str, text: &str) -> Result<ProductImage, Failure> {
    let image = ProductImage::parse(text, Path::to_owned)
        .map_err(|error| Failure::usage(format!("{option}: {error}")))?;
    require_file(option, &image)?;
    Ok(image)
}

/// Refuses an archive or a folder that is not there, as pinning would. An image that is pinned may be in the cache.
pub(crate) fn require_file(option: &str, image: &ProductImage) -> Result<(), Failure> {
    match image.path() {
        Some(path) if image.digest().is_none() && matches!(path.try_exists(), Ok(false)) => {
            let missing = ProductImageError::Missing(path.to_owned());
            Err(Failure::usage(format!("{option}: {missing}")))
        }
        _ => Ok(()),
    }
}

fn of_request(request: &RunRequest) -> Result<Option<ProductImage>, Failure> {
    let mut values = request.merged()?.values;
    // In an exploration, the change may be a list of checks, which a run would refuse.
    values.remove("only");
    values.remove("fail-by");
    let config = RunConfig::new(values)?;
    Ok(from_file::image_of(&config.configured))
}

/// The request with its image pinned, if it has one.
pub fn pinned(request: RunRequest) -> Result<RunRequest, Failure> {
    match of_request(&request)? {
        Some(image) => Ok(request.with(IMAGE, pin_image(IMAGE, &image)?.to_string())),
        None => Ok(request),
    }
}

/// The system with these options, and with its image pinned if it has one.
pub fn pinned_system(name: &str, given: &Values) -> Result<ChosenSystem, Failure> {
    let system = ChosenSystem::new(name, given)?;
    let Some(image) = from_file::image_of(&system.configured) else {
        return Ok(system);
    };
    let mut values = given.clone();
    values.remove(IMAGE);
    values.set(IMAGE, pin_image(IMAGE, &image)?.to_string());
    ChosenSystem::new(name, &values)
}

/// The two images of a comparison.
pub struct ComparedImages {
    change: ProductImage,
    base: ProductImage,
}

impl ComparedImages {
    /// `None` without a value of `--base-image`.
    pub fn of(request: &RunRequest, base: Option<&str>) -> Result<Option<Self>, Failure> {
        let Some(base) = base else {
            return Ok(None);
        };
        let change = of_request(request)?.ok_or_else(|| {
            Failure::usage(format!(
                "{BASE_OPTION}: there is no image to compare it with; add --image, or write image in the system's file"
            ))
        })?;
        let base = parse(BASE_OPTION, base)?;
        Ok(Some(Self { change, base }))
    }

    /// Pins both. Refuses two names of one image, since no try could tell them apart.
    pub fn base(&self) -> Result<Base, Failure> {
        let (change, base) = (
            pin_image(IMAGE, &self.change)?,
            pin_image(BASE_OPTION, &self.base)?,
        );
        if change.digest() == base.digest() {
            return Err(Failure::usage(format!(
                "{BASE_OPTION}: {} is the same image as {}; name another",
                base.label(),
                change.label()
            )));
        }
        let flags = format!(
            "--{IMAGE} {} --{BASE_OPTION} {}",
            shell_word(&change.to_string()),
            shell_word(&base.to_string())
        );
        let mut compared = Base::new(base.label(), change.label(), String::new(), flags);
        compared.image = Some(base.to_string());
        Ok(compared)
    }
}
