//! Refuses the procedures that a run's system or lab lacks, and builds the images to upgrade to.

use std::path::Path;

use harness_core::operation::ClusterChange;
use harness_lab::{
    image::{ImageStore, OwnBuild, Recipe, Suite},
    provider::{LabError, LabProgress},
};
use harness_workloads::{
    procedures::{named, own},
    systems::alterations::{Release, ReleaseSource},
    workload::membership::MembershipParameters,
};

use super::PreparedRun;
use crate::{builds::BuildPaths, failure::Failure, lab, observer};

/// A larger prefix leaves no room for the nodes' second addresses.
const PREFIX_BITS_MAX: u8 = 25;

impl PreparedRun {
    pub(super) fn check_procedures(&self) -> Result<(), Failure> {
        let parameters = self.config.workload.membership();
        let planned = match parameters {
            Some(parameters) => self.script.planned_with(parameters),
            None if self.script.steps.is_empty() => self.config.own_procedures(),
            None => self.script.planned_with(&MembershipParameters::default()),
        };
        let system = self.config.system.name;
        let option = if self.config.has_single_change() {
            "only"
        } else {
            "changes"
        };
        for procedure in &planned {
            if let Some(why) = self.config.offer.lacking_procedures.get(procedure) {
                return Err(Failure::usage(format!(
                    "{option}: {system} offers no {procedure}: {why}; leave it out, or choose another --system"
                )));
            }
        }
        self.check_wrong_requests()?;
        let built_in = self.lab.as_ref().and_then(|lab| lab.built_in());
        let changing = |change| {
            let mut known = planned.iter().filter_map(|name| named(name));
            known
                .find(|known| known.has(change))
                .map(|known| known.name)
        };
        if let Some(procedure) = changing(ClusterChange::Address)
            && built_in.is_none_or(|lab| lab.subnet.prefix_bits() > PREFIX_BITS_MAX)
        {
            return Err(Failure::usage(format!(
                "{option}: {procedure} needs free addresses, which only a built-in lab with a subnet of /{PREFIX_BITS_MAX} or more has; use one, or leave it out"
            )));
        }
        if changing(ClusterChange::Release).is_some()
            && parameters.is_none_or(|it| it.upgrade_to.is_empty())
        {
            return Err(Failure::usage(
                "changes: upgrade needs a release; add --upgrade-to with a suite, a version or your own build, or --upgrade-command",
            ));
        }
        for lane in &self.faults.lanes {
            let awaited = lane
                .trigger
                .as_ref()
                .and_then(|trigger| Some(named(&trigger.phase()?.f)?.name));
            // A data workload may have an operation that is named like a procedure.
            let is_meant = |name: &&str| parameters.is_some() || own::is_own(name);
            if let Some(procedure) = awaited.filter(|it| is_meant(it) && !planned.contains(it)) {
                return Err(Failure::usage(format!(
                    "nemesis: {lane}: the run has no {procedure}; add it to --changes"
                )));
            }
        }
        self.upgrade_images().map(drop)
    }

    /// Refuses a step that names a wrong request which the system lacks.
    fn check_wrong_requests(&self) -> Result<(), Failure> {
        let offered = Vec::from_iter(
            self.config
                .offer
                .wrong_requests
                .iter()
                .map(|offer| offer.name),
        );
        let mut named = self.script.wrong_requests().into_iter();
        match named.find(|(_, request)| !offered.contains(&request.name())) {
            None => Ok(()),
            Some((line, request)) => Err(Failure::usage(format!(
                "the step in line {line}: {} has no wrong request {}; it has {}",
                self.config.system.name,
                request.name(),
                offered.join(", ")
            ))),
        }
    }

    /// Each release of `--upgrade-to` with its image, unless a command installs it.
    pub(super) fn upgrade_images(&self) -> Result<Vec<(&String, Option<Recipe>)>, Failure> {
        let names = self
            .config
            .workload
            .membership()
            .into_iter()
            .flat_map(|it| &it.upgrade_to);
        let mut all: Vec<(&String, Option<Recipe>)> = Vec::new();
        for name in names {
            if all.iter().any(|(earlier, _)| *earlier == name) {
                return Err(Failure::usage(format!(
                    "upgrade-to: has {name} twice; leave one out"
                )));
            }
            let image = match self.config.values.text("upgrade-command") {
                Some(_) => None,
                None => Some(
                    self.image_for(name, all.last().and_then(|(_, image)| image.as_ref()))
                        .map_err(|failure| {
                            Failure::usage(format!(
                                "upgrade-to: {}",
                                failure.problem_of("with-file")
                            ))
                        })?,
                ),
            };
            all.push((name, image));
        }
        Ok(all)
    }

    fn image_for(&self, name: &str, before: Option<&Recipe>) -> Result<Recipe, Failure> {
        let of_lab = self.lab.as_ref().and_then(|lab| lab.recipe());
        let (Some(before), Some(software)) = (before.or(of_lab), self.config.configured.software)
        else {
            return Err(Failure::usage(
                "the harness does not install this system on this lab; give --upgrade-command too",
            ));
        };
        let system = self.config.system;
        let values = &self.config.values;
        if values.get(BuildPaths::UPGRADE_FROM).is_some() {
            // It may be the build that the nodes have, as in a try on the base of a comparison.
            let tested: Vec<_> = BuildPaths::beside_checkout(values).into();
            return Ok(before.with_own_builds(lab::own_builds(&tested)?));
        }
        let version = system
            .version(name)
            .or_else(|| system.version(&format!("{}@{name}", system.name)));
        let plain = before.with_own_builds(Vec::new());
        let image = if plain.product().is_some() && OwnBuild::read(name.as_ref()).is_err() {
            let product = crate::image::parse(BuildPaths::OPTION, name)?;
            plain.with_product(Some(product))
        } else if let Ok(suite) = name.parse::<Suite>() {
            lab::moved(&plain, suite, software)?
        } else if let Some(version) = version {
            let suite = if version.runs_in(plain.suite(), false) {
                plain.suite()
            } else {
                version.default_suite()
            };
            lab::moved(&plain.with_system(version.name), suite, version)?
        } else if name.contains('/') || Path::new(name).exists() {
            plain.with_own_builds(lab::own_builds(&[name.into()])?)
        } else {
            let known = Suite::ALL
                .map(Suite::name)
                .into_iter()
                .chain(system.names().skip(1));
            let known = Vec::from_iter(known).join(", ");
            return Err(Failure::usage(format!(
                "{name:?} is no release; there are {known}, or give the path of your own build"
            )));
        };
        if image == *before {
            return Err(Failure::usage(format!(
                "the nodes have {name} already; begin with an older --suite or --system"
            )));
        }
        Ok(image)
    }

    /// Blocks while an image is built.
    pub(super) fn releases(&self) -> Result<Vec<Release>, Failure> {
        let release = |(name, image): (&String, Option<Recipe>)| {
            let source = match image {
                None => ReleaseSource::Command(
                    self.config
                        .values
                        .text("upgrade-command")
                        .unwrap_or_default()
                        .to_owned(),
                ),
                Some(recipe) => {
                    let progress = &mut |step: &_| {
                        observer::get().lab_step(&LabProgress::Image(Clone::clone(step)))
                    };
                    let built = ImageStore::new(&lab::state()?).build(
                        &recipe,
                        &lab::up_options(None).build,
                        progress,
                    );
                    observer::clear();
                    let image = built.map_err(|error| lab::failure(&LabError::Image(error)))?;
                    ReleaseSource::Image {
                        name: image.name,
                        rootfs: image.rootfs,
                    }
                }
            };
            Ok(Release {
                name: name.clone(),
                source,
            })
        };
        self.upgrade_images()?.into_iter().map(release).collect()
    }
}
