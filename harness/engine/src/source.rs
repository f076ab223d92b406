//! `--source`: a checkout as the system. `lab/source.md` is the manual.
//!
//! A command builds the checkout once, before its first run, and replaces the option by `with-file`. So all its runs
//! test the same files, and nothing later needs to know of checkouts.

use std::{
    fs,
    path::{Path, PathBuf},
};

use harness_config::{
    options::{OptionOrigin, Values, unquoted},
    yaml::{self, Document},
};
use harness_lab::{
    image::{
        ImageError, ImageStore, Recipe, Software, Suite,
        source::{BuildMethod, Snapshot, SourceError, is_build},
    },
    provider::LabProgress,
};
use harness_report::{
    campaign::{CampaignPlan, comparison::Base},
    text::shell_word,
};
use harness_run::files::{self, FileOwner};
use harness_workloads::systems::{self, catalog};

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

struct Checkout {
    folder: PathBuf,
    /// The options that say how it is built.
    settings: Values,
    /// Its Go module, if that is built into one of the harness's programs.
    module: Option<String>,
}

pub fn is_failed_build(failure: &Failure) -> bool {
    failure
        .option()
        .is_some_and(|(subject, _)| subject == BUILD)
}

fn settings_in(folder: &Path) -> Result<Values, Failure> {
    let mut values = Values::default();
    if let Some(document) = Document::read_if_there(&folder.join(CONFIG_FILE))? {
        file::merge(&mut values, &document)?;
    }
    Ok(values)
}

/// Removes the options of a checkout if there is none.
pub(crate) fn drop_unused(values: &mut Values) {
    if values.text("source").is_none_or(|folder| folder == NO_FILE) {
        OPTIONS.iter().for_each(|name| values.remove(name));
    }
}

impl Checkout {
    fn of(values: &Values) -> Result<Option<Self>, Failure> {
        let is_real = systems::given(system_name(values)).is_ok_and(|system| !system.simulated);
        let Some(given) = values.text("source").filter(|_| is_real) else {
            return Ok(None);
        };
        let folder = fs::canonicalize(given)
            .ok()
            .filter(|folder| folder.is_dir());
        let folder = folder.ok_or_else(|| {
            Failure::usage(format!(
                "source: {given} is not a folder; name the top of a checkout"
            ))
        })?;
        let mut settings = values.clone();
        // A file in the current folder may be meant for another checkout, so it comes last.
        for name in OPTIONS {
            if matches!(values.origin(name), Some(OptionOrigin::File(file, _)) if file == Path::new(CONFIG_FILE))
            {
                settings.remove(name);
            }
        }
        settings.remove("suite");
        let go_mod = yaml::read_text(&folder.join("go.mod"), 1 << 20).unwrap_or_default();
        let mut module = go_mod
            .lines()
            .find_map(|line| line.strip_prefix("module")?.split_whitespace().next());
        module = module.filter(|module| {
            catalog()
                .iter()
                .any(|software| software.suite_with(module).is_some())
        });
        for place in [&folder, Path::new("")] {
            let own = settings_in(place)?;
            for name in ["suite", "build-packages", "build-command"] {
                own.get(name)
                    .into_iter()
                    .for_each(|value| settings.set_default(name, value.clone()));
            }
            let has_command = settings.get("build-command").is_some();
            if has_command || module.is_some() {
                let module = module.filter(|_| !has_command).map(str::to_owned);
                return Ok(Some(Self {
                    folder: folder.clone(),
                    settings,
                    module,
                }));
            }
        }
        Err(Failure::usage(format!(
            "source: {given} is no Go module of the harness's programs; say how it is built, in {}:\n\
             build-packages: [gcc, libc6-dev, make]\nbuild-command: make install DESTDIR=$DESTDIR",
            Path::new(given).join(CONFIG_FILE).display()
        )))
    }
}

fn system_name(values: &Values) -> &str {
    values.text("system").unwrap_or(default_system())
}

fn is_given(values: &Values, option: &str) -> bool {
    matches!(
        values.origin(option),
        Some(OptionOrigin::Flag | OptionOrigin::Variable)
    )
}

/// The version of the system whose program is built with the module, and its suite.
fn software_with(module: &str, values: &Values) -> Result<(&'static Software, Suite), Failure> {
    let system = systems::given(system_name(values))?;
    let is_fixed = is_given(values, "system") && system_name(values) != system.name;
    let others = system.software.iter().filter(|_| !is_fixed);
    let with_suite = |software: &'static Software| Some((software, software.suite_with(module)?));
    let mut all = system
        .software_for(values)
        .into_iter()
        .chain(others)
        .filter_map(with_suite);
    let fitting = all.find(|(_, suite)| {
        !is_given(values, "suite") || values.text("suite") == Some(suite.name())
    });
    fitting.ok_or_else(|| {
        let all = catalog().iter().copied().filter_map(with_suite);
        let flags = Vec::from_iter(
            all.map(|(software, suite)| format!("--system {} --suite {suite}", software.name)),
        );
        Failure::usage(format!(
            "source: {module} is not part of this system on this suite; use {}",
            flags.join(", or ")
        ))
    })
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
    // The base comes first, so that the next edit finds the change's objects.
    let base = base.map(|base| {
        let (folder, commit) = (
            values.text("source").unwrap_or_default(),
            base.revision(COMMIT_DIGITS),
        );
        let flags = format!("--source {} --base {commit}", shell_word(folder));
        let builds = builder.build(&base, "the base");
        builds.map(|builds| Base::new(commit, change.revision(COMMIT_DIGITS), builds, flags))
    });
    let (base, builds) = (base.transpose()?, builder.build(&change, "the checkout")?);
    if base.as_ref().is_some_and(|base| base.with_file == builds) {
        observer::note("warning: the checkout does not differ from its base");
    }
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
        .with("with-file", builds);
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
        let listed = checkout
            .settings
            .text("build-packages")
            .filter(|list| *list != NO_FILE);
        let mut packages = Vec::from_iter(
            listed
                .unwrap_or_default()
                .split([',', ' '])
                .filter(|name| !name.is_empty()),
        );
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
        })
    }

    /// Returns the value of `with-file`.
    fn build(&self, snapshot: &Snapshot, side: &str) -> Result<String, Failure> {
        let progress =
            &mut |step: &_| observer::get().lab_step(&LabProgress::Image(Clone::clone(step)));
        let image = self
            .store
            .build(&self.recipe, &lab::up_options(None).build, progress);
        let built = image.map_err(SourceError::from).and_then(|image| {
            self.store
                .build_source(snapshot, &self.method, &image, progress)
        });
        observer::clear();
        let (revision, suite) = (snapshot.revision(COMMIT_DIGITS), self.recipe.suite());
        let folder = built.map_err(|error| match error {
            SourceError::Failed(lines) => Failure::usage(format!(
                "{BUILD}: {side} ({revision}) does not build on {suite}:\n{lines}"
            )),
            SourceError::NothingInstalled => refusal("source", &error),
            SourceError::Image(ImageError::Build { .. }) => refusal("build-packages", &error),
            _ => Failure::harness_of(error),
        })?;
        observer::note(&format!("source: {side} is {revision}, built for {suite}"));
        let all = self.other_builds.iter().chain([&folder]);
        Ok(Vec::from_iter(all.map(|path| absolute(path).display().to_string())).join(","))
    }
}
