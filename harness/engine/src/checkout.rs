//! `--source` and `--base`: a checkout as the system under test. `harness/manual/branch.md` is the manual.
//!
//! ```text
//! RunRequest ── Checkout::resolve ──► Checkout ── CheckoutBuilder::build ──► BuiltCheckout
//! ```
//!
//! 1. Resolving reads how the checkout is built, and chooses the suite and the version of the system that it needs.
//!    It changes nothing and needs no root, so validation and dry runs end here.
//! 2. Building happens once, before a command's first run. The request of a [`BuiltCheckout`] names the build in
//!    place of the checkout. So all runs test the same files, and the code that makes them knows no checkouts.

mod build;
mod go_product;
mod lines;
mod programs;
mod settings;

use std::{error::Error, path::Path};

use harness_config::options::{OptionOrigin, Values};
use harness_core::campaign::comparison::Base;
use harness_lab::{
    image::{Suite, source::CheckoutSnapshot},
    inventory,
};
use harness_workloads::{api, check, systems};

pub use self::build::CheckoutBuilder;
use self::settings::{BuildChoice, BuildSettings};
pub(crate) use self::{build::BUILD_SUBJECT, programs::own_program_advice};
use crate::{
    builds::BuildPaths,
    failure::{Failure, chain},
    options::{
        declared::CHECKS,
        default_system,
        file::{self, NO_FILE},
    },
    request::{CHECKOUT_OPTIONS, MergedOptions, RunRequest},
};

/// The checkout that a request names, with everything that building it needs.
pub struct Checkout {
    settings: BuildSettings,
    /// The request with the suite and the version of the system that the checkout needs.
    request: RunRequest,
    /// The merged options of `request`.
    values: Values,
    /// Whether the scenario or the configuration file names a checkout too.
    is_named_in_file: bool,
}

/// The result of building a checkout.
#[non_exhaustive]
pub struct BuiltCheckout {
    /// The request with the build in place of the checkout.
    pub request: RunRequest,
    /// The user's other builds, and then that of the checkout.
    pub builds: BuildPaths,
    /// The suite that the nodes must have. `None` if the file of a lab chooses it.
    pub suite: Option<Suite>,
    /// Set if a base was built too.
    pub base: Option<Base>,
}

/// The commit that `--base` names, before it is built.
pub struct BaseCommit(CheckoutSnapshot);

impl BaseCommit {
    /// Finds the commit, if there is a `reference`. Changes nothing, and needs no root.
    pub fn find(
        checkout: Option<&Checkout>,
        reference: Option<&str>,
    ) -> Result<Option<Self>, Failure> {
        let Some(reference) = reference else {
            return Ok(None);
        };
        let checkout = checkout.ok_or_else(|| {
            Failure::usage("base: it names a commit of a checkout; add --source DIR")
        })?;
        let snapshot = CheckoutSnapshot::of_base(&checkout.settings.folder, reference)
            .map_err(|error| refusal("base", &error))?;
        Ok(Some(Self(snapshot)))
    }
}

impl Checkout {
    /// `None` if the request, its scenario and its configuration file name no checkout.
    pub fn resolve(request: &RunRequest) -> Result<Option<Self>, Failure> {
        Ok(resolve(request)?.checkout)
    }

    /// The request with the suite and the version of the system that the checkout needs. It still names the checkout.
    pub fn request(&self) -> &RunRequest {
        &self.request
    }

    /// The system that the checkout is built for, as `--system` names it.
    pub fn system(&self) -> &str {
        system_name(&self.values)
    }

    /// The suite that the request or the checkout asks for, if either does.
    pub fn suite(&self) -> Option<&str> {
        self.values.text("suite")
    }

    /// Puts the builds in place of the checkout.
    fn replaced_by(&self, builds: BuildPaths, suite: Suite, base: Option<Base>) -> BuiltCheckout {
        // A build works only on the suite that it was made for, whichever lab is up when its runs start.
        let suite = lab_leaves_suite_open(&self.values).then_some(suite);
        let mut request = self.request.clone();
        for option in CHECKOUT_OPTIONS {
            request.options.remove(option);
        }
        let request = request
            // Otherwise the checkout of the file would apply, and be built again.
            .with_given("source", self.is_named_in_file.then_some(NO_FILE))
            .with_given("suite", suite.map(|suite| suite.name()))
            .with_builds(&builds);
        let old_builds = base
            .as_ref()
            .filter(|_| BuildPaths::upgrades_from_base(&self.values))
            .map(|base| base.with_file.as_str());
        let request = request.with_given(BuildPaths::UPGRADE_FROM, old_builds);
        BuiltCheckout {
            request,
            builds,
            suite,
            base,
        }
    }
}

/// The options of a request after they were fitted to its checkout, and that checkout.
pub(crate) struct ResolvedRequest {
    pub options: MergedOptions,
    pub checkout: Option<Checkout>,
}

pub(crate) fn resolve(request: &RunRequest) -> Result<ResolvedRequest, Failure> {
    let mut merged = MergedRequest::new(request.clone())?;
    let mut settings = merged.build_settings()?;
    if let Some(first) = &settings {
        let given = merged.options.values.clone();
        merged = merged.fitted_to(first)?;
        // A scenario can build the checkout in another way on the suite that was just chosen.
        let has_changed = |option: &&str| given.get(option) != merged.options.values.get(option);
        if CHECKOUT_OPTIONS.iter().any(has_changed) {
            settings = merged.build_settings()?;
        }
    }
    if let Some(settings) = &settings {
        merged = merged
            .with_checks_of(&settings.folder)?
            .with_api_of(&settings.folder)?;
    }
    let MergedRequest { request, options } = merged;
    let checkout = settings.map(|settings| Checkout {
        settings,
        request,
        values: options.values.clone(),
        is_named_in_file: options.has_checkout_in_file,
    });
    Ok(ResolvedRequest { options, checkout })
}

/// A request together with its merged options.
struct MergedRequest {
    request: RunRequest,
    options: MergedOptions,
}

impl MergedRequest {
    fn new(request: RunRequest) -> Result<Self, Failure> {
        Ok(Self {
            options: request.merged()?,
            request,
        })
    }

    /// Sets the suite or the system. The other options may change too, because a scenario has some for each suite.
    fn with(self, option: &str, value: &str) -> Result<Self, Failure> {
        Self::new(self.request.with(option, value))
    }

    /// Puts the checkout's folder of checks, if it has one, before those that the options name.
    fn with_checks_of(self, checkout: &Path) -> Result<Self, Failure> {
        let own = checkout.join(check::FOLDER);
        let given = BuildPaths::parse(self.options.values.text(CHECKS).unwrap_or_default());
        if !own.is_dir() {
            return Ok(self);
        }
        let others = given.into_iter().filter(|folder| *folder != own);
        let all = BuildPaths::from_iter([own.clone()].into_iter().chain(others));
        self.with(CHECKS, &all.to_string())
    }

    /// Adds the checkout's description or notes. They replace a file of another machine, which a finding may name.
    fn with_api_of(self, checkout: &Path) -> Result<Self, Failure> {
        let values = &self.options.values;
        let is_given = self.request.options.contains_key(api::OPTION)
            || values
                .text(api::OPTION)
                .is_some_and(|file| Path::new(file).exists());
        match api::file_in_checkout(systems::given(system_name(values))?, checkout) {
            Some(file) if !is_given => self.with(api::OPTION, &file.to_string_lossy()),
            _ => Ok(self),
        }
    }

    fn build_settings(&self) -> Result<Option<BuildSettings>, Failure> {
        let values = &self.options.values;
        BuildSettings::read(values).map_err(|failure| file::with_origin(values, failure))
    }

    fn fitted_to(self, settings: &BuildSettings) -> Result<Self, Failure> {
        match (&settings.method, &settings.suite) {
            (BuildChoice::Module(module), _) => self.fitted_to_module(module),
            (BuildChoice::Command(_), Some(suite)) if self.leaves_suite_open() => {
                self.with("suite", suite)
            }
            (BuildChoice::Command(_), _) => Ok(self),
        }
    }

    fn leaves_suite_open(&self) -> bool {
        let values = &self.options.values;
        let is_chosen = !matches!(
            values.origin("suite"),
            None | Some(OptionOrigin::Implied(_))
        );
        !is_chosen && lab_leaves_suite_open(values)
    }

    /// Chooses the version of the system whose program is built with this Go module, and the suite of that version.
    fn fitted_to_module(mut self, module: &str) -> Result<Self, Failure> {
        let values = &self.options.values;
        let program = programs::choose(module, values)
            .map_err(|failure| file::with_origin(values, failure))?;
        if lab_leaves_suite_open(values) {
            self = self.with("suite", program.suite.name())?;
        }
        // On that suite, a scenario may name the right version already.
        let values = &self.options.values;
        let chosen = systems::given(system_name(values))?.software_for(values);
        if chosen.is_some_and(|chosen| chosen.name == program.software.name) {
            return Ok(self);
        }
        self.with("system", program.software.name)
    }
}

/// Whether there is no file of a lab, or one whose image the harness builds on any suite.
fn lab_leaves_suite_open(values: &Values) -> bool {
    values.text("lab").map(Path::new).is_none_or(|file| {
        let lab = inventory::read_without_files(file, systems::catalog());
        inventory::omits_suite(file) && lab.is_ok_and(|lab| lab.recipe().is_some())
    })
}

fn system_name(values: &Values) -> &str {
    values.text("system").unwrap_or(default_system())
}

/// Bad usage of this option.
fn refusal(option: &str, error: &dyn Error) -> Failure {
    Failure::usage(format!("{option}: {}", chain(error)))
}

#[cfg(test)]
mod tests;
