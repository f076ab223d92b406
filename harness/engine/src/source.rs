//! `--source`: a checkout as the system. `lab/source.md` is the manual.
//!
//! A command builds the checkout once, before its first run, and replaces the option by `with-file`. So all its runs
//! test the same files, and nothing later needs to know of checkouts.

mod checkout;

use std::path::{Path, PathBuf};

use harness_config::options::{OptionOrigin, Values, unquoted};
use harness_lab::{
    image::{
        ImageError, ImageStore, Recipe,
        source::{
            BuildEvent, BuildMethod, BuildStart, Snapshot, SourceError, have_same_files, is_build,
        },
    },
    provider::LabProgress,
};
use harness_report::{
    campaign::{CampaignPlan, comparison::Base},
    text::shell_word,
};
use harness_run::files::{self, FileOwner};
use harness_workloads::systems::{self, catalog};

use self::checkout::{Checkout, newer_than_supported, software_with};
use crate::{
    campaign::{absolute, plan},
    elevate,
    failure::{Failure, chain},
    lab, observer,
    options::{
        default_system,
        file::{self, CONFIG_FILE, NO_FILE},
    },
    request::RunRequest,
};

const OPTIONS: [&str; 3] = ["source", "build-packages", "build-command"];
/// The subject of the failure of a checkout that does not compile.
const BUILD: &str = "build";
const COMMIT_DIGITS: usize = 12;
/// The two sides, as messages name them.
const CHANGE: &str = "the checkout";
const BASE: &str = "the base";

pub fn is_failed_build(failure: &Failure) -> bool {
    failure
        .option()
        .is_some_and(|(subject, _)| subject == BUILD)
}

/// Removes the options of a checkout if there is none.
pub(crate) fn drop_unused(values: &mut Values) {
    if values.text("source").is_none_or(|folder| folder == NO_FILE) {
        OPTIONS.iter().for_each(|name| values.remove(name));
    }
}

fn system_name(values: &Values) -> &str {
    values.text("system").unwrap_or(default_system())
}

/// Advice for a system that runs Debian's program, although the harness has one of its own on the same library.
pub(crate) fn own_program_advice(values: &Values) -> Option<String> {
    let system = systems::given(system_name(values)).ok()?;
    if system.software_for(values)?.program.is_some() {
        return None;
    }
    let own = system.software.iter().find(|it| it.program.is_some())?;
    Some(format!(
        "test a checkout of the library {} with --system {}, whose program has more settings than Debian's",
        system.name, own.name
    ))
}

/// The request with the suite and the version of the system that its checkout needs. Changes nothing, and needs no root.
pub fn fitted(request: &RunRequest) -> Result<RunRequest, Failure> {
    let (values, mut request) = (request.merged()?.values, request.clone());
    let with_origin = |failure| file::with_origin(&values, failure);
    let Some(checkout) = Checkout::of(&values).map_err(with_origin)? else {
        return Ok(request);
    };
    let has_lab = values.get("lab").is_some();
    if let Some(module) = &checkout.module {
        let (software, suite) = software_with(module, &values).map_err(with_origin)?;
        request = request.with_given("suite", (!has_lab).then_some(suite.name()));
        // A scenario may name the version for that suite.
        let on_suite = request.merged()?.values;
        let chosen = systems::given(system_name(&on_suite))?.software_for(&on_suite);
        if chosen.is_none_or(|chosen| chosen.name != software.name) {
            request = request.with("system", software.name);
        }
    } else if !has_lab
        && matches!(
            values.origin("suite"),
            None | Some(OptionOrigin::Implied(_))
        )
    {
        request = request.with_given("suite", checkout.settings.text("suite"));
    }
    Ok(request)
}

/// The paths of `with-file`. A checkout replaces the build of an earlier one, which a finding's scenario names.
pub(crate) fn other_builds(values: &Values) -> Vec<PathBuf> {
    let paths = values
        .text("with-file")
        .unwrap_or_default()
        .split_terminator(',');
    let paths = paths.map(|path| PathBuf::from(path.trim()));
    paths
        .filter(|path| values.get("source").is_none() || !is_build(path))
        .collect()
}

/// The request with the build of its checkout, if it has one. The process may start again as root.
pub fn build(request: &RunRequest) -> Result<RunRequest, Failure> {
    Ok(build_with_base(request, None)?.0)
}

/// Refuses a `--base` that [`build_with_base`] would refuse.
pub fn check_base(request: &RunRequest, reference: Option<&str>) -> Result<(), Failure> {
    read_base(Checkout::of(&request.merged()?.values)?.as_ref(), reference).map(drop)
}

fn read_base(
    checkout: Option<&Checkout>,
    reference: Option<&str>,
) -> Result<Option<Snapshot>, Failure> {
    let read = |reference| {
        let checkout = checkout.ok_or_else(|| {
            Failure::usage("base: it names a commit of a checkout; add --source DIR")
        })?;
        Snapshot::of_base(&checkout.folder, reference).map_err(|error| refusal("base", &error))
    };
    reference.map(read).transpose()
}

fn refusal(option: &str, error: &dyn std::error::Error) -> Failure {
    Failure::usage(format!("{option}: {}", chain(error)))
}

/// As [`build`], and also builds the base in the same way.
pub fn build_with_base(
    request: &RunRequest,
    reference: Option<&str>,
) -> Result<(RunRequest, Option<Base>), Failure> {
    let mut request = fitted(request)?;
    let values = request.merged()?.values;
    let checkout = Checkout::of(&values)?;
    let base = read_base(checkout.as_ref(), reference)?;
    let Some(checkout) = checkout else {
        return Ok((request, None));
    };
    let builder = Builder::new(&checkout, &values, request.in_pool)?;
    let skipped = own_files(&checkout.folder, &values);
    let change = Snapshot::of_checkout(&checkout.folder, &skipped, &builder.store.builds_folder())
        .map_err(|error| refusal("source", &error))?;
    let advice = own_program_advice(&values);
    for remark in builder.newer_module.iter().chain(&advice) {
        observer::note(&format!("source: {remark}"));
    }
    let (base, build) = match base {
        None => (
            None,
            builder.build(&change, CHANGE, BuildStart::Incremental)?,
        ),
        Some(base) => {
            let (of_base, of_change) = builder.build_both(&base, &change)?;
            let commit = base.revision(COMMIT_DIGITS);
            let folder = shell_word(values.text("source").unwrap_or_default());
            let flags = format!("--source {folder} --base {commit}");
            let (change, builds) = (change.revision(COMMIT_DIGITS), builder.with_file(&of_base));
            (Some(Base::new(commit, change, builds, flags)), of_change)
        }
    };
    request
        .options
        .retain(|name, _| !OPTIONS.contains(&name.as_str()));
    let is_in_file = request.merged()?.values.get("source").is_some();
    let request = request
        .with_given("source", is_in_file.then_some(NO_FILE))
        .with_given(
            "suite",
            values
                .get("lab")
                .is_none()
                .then_some(builder.recipe.suite().name()),
        )
        .with("with-file", builder.with_file(&build));
    Ok((request, base))
}

/// Builds the checkouts that a campaign's configurations name.
pub fn build_all(plan: &mut CampaignPlan) -> Result<(), Failure> {
    for configuration in &mut plan.configurations {
        let given = plan::request(configuration, 0, plan.lab.as_deref());
        let built = build(&given)?;
        for options in [&mut configuration.options, &mut configuration.files] {
            options.retain(|name, _| built.options.get(name) == given.options.get(name));
        }
        for (name, value) in &built.options {
            if given.options.get(name) != Some(value) {
                configuration.options.insert(name.clone(), unquoted(value));
            }
        }
    }
    Ok(())
}

/// Refuses to continue a comparison whose builds are no longer in the cache.
pub fn require_builds(plan: &CampaignPlan) -> Result<(), Failure> {
    let Some(base) = plan.exploration.as_ref().and_then(|it| it.base.as_ref()) else {
        return Ok(());
    };
    let options = plan.configurations.iter().map(|it| &it.options);
    let of_change = options.filter_map(|options| Some((CHANGE, options.get("with-file")?)));
    for (side, builds) in [(BASE, &base.with_file)].into_iter().chain(of_change) {
        let mut paths = builds.split(',').map(Path::new);
        if let Some(gone) = paths.find(|path| is_build(path) && !path.is_dir()) {
            return Err(Failure::usage(format!(
                "resume: the build of {side} is no longer in {}; explore again without --resume, with {}",
                gone.display(),
                base.flags
            )));
        }
    }
    Ok(())
}

/// The harness's own files, which are no part of the source. A folder of results that is new in the checkout is hidden from git.
fn own_files(checkout: &Path, values: &Values) -> Vec<PathBuf> {
    let results = absolute(Path::new(values.text("results").unwrap_or("/")));
    if results.starts_with(checkout) && !results.exists() {
        // If this fails, so does the run.
        let owner = FileOwner::from_sudo();
        let _ = files::make_folder(&results, owner)
            .and_then(|()| files::write_atomic(&results.join(".gitignore"), b"*\n", owner));
    }
    let folders = [
        results,
        checkout.join("results"),
        checkout.join(CONFIG_FILE),
    ]
    .into_iter();
    folders
        .filter(|folder| !checkout.starts_with(folder))
        .collect()
}

struct Builder<'a> {
    store: ImageStore,
    /// Of the container.
    recipe: Recipe,
    method: BuildMethod<'a>,
    other_builds: Vec<PathBuf>,
    /// What is supported, if the checkout is a newer major version.
    newer_module: Option<String>,
}

impl<'a> Builder<'a> {
    fn new(checkout: &'a Checkout, values: &Values, in_pool: bool) -> Result<Self, Failure> {
        let software = systems::given(system_name(values))?.software_for(values);
        let spec = lab::spec_of_options(values, software, in_pool)?;
        let nodes = spec.recipe().ok_or_else(|| lab::without_image("source"))?;
        let (suite, contents) = (
            nodes.suite(),
            nodes.resolve(catalog()).map_err(Failure::usage_of)?,
        );
        let mut packages = checkout.build_packages();
        let program = software.and_then(|software| software.program.as_ref());
        let method = if let Some((module, program)) = checkout.module.as_ref().zip(program) {
            packages.extend(contents.packages().into_iter().chain(["gcc"]));
            BuildMethod::Module(module, program)
        } else {
            BuildMethod::Command(checkout.settings.text("build-command").unwrap_or_default())
        };
        if packages.is_empty() {
            packages.extend(contents.packages());
        }
        let recipe = Recipe::new(suite, [], packages.into_iter().map(str::to_owned))
            .map_err(|error| refusal("build-packages", &error))?;
        elevate::require_root("building a checkout in a container")?;
        Ok(Self {
            store: ImageStore::new(&lab::state()?),
            recipe,
            method,
            other_builds: other_builds(values),
            newer_module: checkout.module.as_deref().and_then(newer_than_supported),
        })
    }

    /// The builds of the base and of the change.
    fn build_both(
        &self,
        base: &Snapshot,
        change: &Snapshot,
    ) -> Result<(PathBuf, PathBuf), Failure> {
        let of_base = self.build(base, BASE, BuildStart::Clean)?;
        let is_same = |build: &Path| have_same_files(&of_base, build).map_err(Failure::harness_of);
        let mut of_change = self.build(change, CHANGE, BuildStart::Incremental)?;
        if of_change == of_base {
            observer::note("warning: the checkout does not differ from its base");
        } else if is_same(&of_change)? {
            // A rule that lacks a dependency may have kept an old program.
            observer::note("source: both builds are the same, so the checkout needs a clean one");
            of_change = self.build(change, CHANGE, BuildStart::Clean)?;
            if is_same(&of_change)? {
                observer::note(
                    "warning: the checkout and its base build the same programs, so no try can tell them apart",
                );
            }
        }
        Ok((of_base, of_change))
    }

    /// Returns the folder of the build.
    fn build(
        &self,
        snapshot: &Snapshot,
        side: &str,
        start: BuildStart,
    ) -> Result<PathBuf, Failure> {
        let show = |step: &_| observer::get().lab_step(&LabProgress::Image(Clone::clone(step)));
        let on_event = &mut |event: BuildEvent<'_>| match event {
            BuildEvent::Step(step) => show(step),
            BuildEvent::Began(log) => observer::note(&format!(
                "source: building {side}; the output goes to {}",
                log.display()
            )),
            BuildEvent::Retried => observer::note(
                "source: that failed among the files of earlier builds; trying again in a clean folder",
            ),
            _ => {}
        };
        let options = lab::up_options(None).build;
        let image = self
            .store
            .build(&self.recipe, &options, &mut |step| show(step));
        let built = image.map_err(SourceError::from).and_then(|image| {
            self.store
                .build_snapshot(snapshot, &self.method, &image, start, on_event)
        });
        observer::clear();
        let (revision, suite) = (snapshot.revision(COMMIT_DIGITS), self.recipe.suite());
        let folder = built.map_err(|error| {
            let does_not_build = |why: &str| {
                Failure::usage(format!(
                    "{BUILD}: {side} ({revision}) does not build on {suite}:\n{why}"
                ))
            };
            match (&error, &self.newer_module) {
                (SourceError::Failed(lines), Some(newer)) => does_not_build(&format!(
                    "{lines}\nIts interface may have changed: {newer}. Test a branch of a supported version, or build a program of your own with a build-command."
                )),
                (SourceError::Failed(lines), None) => does_not_build(lines),
                (SourceError::Unsupported(why), _) => does_not_build(&why.to_string()),
                (SourceError::NothingInstalled, _) => refusal("source", &error),
                (SourceError::Image(ImageError::Build { .. }), _) => {
                    refusal("build-packages", &error)
                }
                _ => Failure::harness_of(error),
            }
        })?;
        observer::note(&format!("source: {side} is {revision}, built for {suite}"));
        Ok(folder)
    }

    /// The value of `with-file` for this build.
    fn with_file(&self, build: &Path) -> String {
        let all = self
            .other_builds
            .iter()
            .map(PathBuf::as_path)
            .chain([build]);
        Vec::from_iter(all.map(|path| absolute(path).display().to_string())).join(",")
    }
}

#[cfg(test)]
mod tests {
    use harness_report::campaign::exploration::Exploration;

    use super::*;

    #[test]
    fn a_comparison_is_not_resumed_without_the_build_of_its_base() {
        let images = tempfile::tempdir().unwrap();
        let build = images.path().join(".builds/done/0f/db-1");
        let (with_file, flags) = (build.display().to_string(), "--source . --base 1");
        let base = Base::new("1".into(), "2".into(), with_file, flags.into());
        let plan = CampaignPlan {
            exploration: Some(Exploration {
                base: Some(base),
                ..Exploration::default()
            }),
            ..CampaignPlan::default()
        };
        assert!(require_builds(&plan).unwrap_err().message.ends_with(flags));
        std::fs::create_dir_all(build).unwrap();
        require_builds(&plan).unwrap();
    }
}
