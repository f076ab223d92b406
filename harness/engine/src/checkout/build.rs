//! Builds a resolved checkout, and its base, in a container of the nodes' suite.

use std::{
    collections::{BTreeMap, btree_map::Entry},
    path::{Path, PathBuf},
};

use harness_core::{campaign::comparison::Base, text::shell_word};
use harness_lab::{
    image::{
        ImageError, ImageStore, Recipe,
        source::{
            BuildEvent, BuildMethod, BuildStart, CheckoutSnapshot, SourceError, have_same_files,
        },
    },
    provider::LabProgress,
};
use harness_run::files::{self, FileOwner};
use harness_workloads::{
    check::{self, Catalog},
    systems::{self, catalog},
};

use super::{
    BaseCommit, BuiltCheckout, Checkout,
    lines::{self, BuiltSnapshot},
    own_program_advice, programs, refusal,
    settings::BuildChoice,
};
use crate::{
    builds::BuildPaths,
    elevate,
    failure::{ClassifiedFailure, Failure, Untestable, unwritable},
    lab, observer,
    options::file::CONFIG_FILE,
    paired::Side,
    paths::absolute,
};

/// The first word of the message about a checkout that does not compile.
pub(crate) const BUILD_SUBJECT: &str = "build";
/// How many digits of a commit are shown: enough to be unique in a large repository.
const COMMIT_DIGITS: usize = 12;

/// Builds the checkouts of one command.
///
/// It copies the files of each checkout only once. So all builds of a command are of the same files, even if the user
/// goes on editing them. The copies take room on the disk until the builder is dropped.
#[derive(Default)]
pub struct CheckoutBuilder {
    /// The command's folder of results, if the options of its requests may lack it.
    results: Option<PathBuf>,
    /// The copies, by the folder of their checkout.
    snapshots: BTreeMap<PathBuf, CheckoutSnapshot>,
}

impl CheckoutBuilder {
    /// A builder that leaves this folder of results out of the checkouts' files.
    pub fn with_results(results: &Path) -> Self {
        Self {
            results: Some(results.to_owned()),
            ..Self::default()
        }
    }

    /// Builds the checkout, or takes its build from the cache. The process may start again as root.
    pub fn build(&mut self, checkout: &Checkout) -> Result<BuiltCheckout, ClassifiedFailure> {
        self.build_with_base(checkout, None)
    }

    /// As [`Self::build`], and also builds the base in the same way, if there is one.
    pub fn build_with_base(
        &mut self,
        checkout: &Checkout,
        base: Option<&BaseCommit>,
    ) -> Result<BuiltCheckout, ClassifiedFailure> {
        let container = BuildContainer::for_checkout(checkout)?;
        let change = self.snapshot(checkout, &container.store)?;
        let advice = own_program_advice(&checkout.values);
        for remark in container.newer_module.iter().chain(&advice) {
            observer::note(&format!("source: {remark}"));
        }
        let suite = container.recipe.suite();
        let Some(BaseCommit(base)) = base else {
            let build = container.build(change, Side::Change, BuildStart::Incremental)?;
            return Ok(checkout.replaced_by(all_builds(checkout, build), suite, None));
        };
        let of_base = container.build(base, Side::Base, BuildStart::Clean)?;
        let of_change = container.build_unlike(change, &of_base)?;
        let built = |snapshot, build| BuiltSnapshot { snapshot, build };
        let (lines, lines_file) = lines::find(
            built(base, &of_base),
            built(change, &of_change),
            &container.store.builds_folder(),
        )?;
        let commit = base.revision(COMMIT_DIGITS);
        let checks = copy_checks(
            base,
            &container.store.builds_folder().join("checks").join(&commit),
        )?;
        let folder = shell_word(checkout.values.text("source").unwrap_or_default());
        let flags = format!("--source {folder} --base {commit}");
        let mut base = Base::new(
            commit,
            change.revision(COMMIT_DIGITS),
            all_builds(checkout, of_base).to_string(),
            flags,
        );
        base.checks = checks;
        (base.lines, base.lines_file) = (Some(lines), Some(lines_file));
        Ok(checkout.replaced_by(all_builds(checkout, of_change), suite, Some(base)))
    }

    /// The files of the checkout, as they were when this builder first saw it.
    fn snapshot(
        &mut self,
        checkout: &Checkout,
        store: &ImageStore,
    ) -> Result<&CheckoutSnapshot, Failure> {
        let folder = &checkout.settings.folder;
        let missing = match self.snapshots.entry(folder.clone()) {
            Entry::Occupied(taken) => return Ok(taken.into_mut()),
            Entry::Vacant(missing) => missing,
        };
        let of_options = checkout.values.text("results").map(Path::new);
        let results = self.results.as_deref().or(of_options).map(absolute);
        if let Some(results) = &results {
            hide_new_results(folder, results);
        }
        let skipped = files_of_harness(folder, results);
        let snapshot = CheckoutSnapshot::of_checkout(folder, &skipped, &store.builds_folder())
            .map_err(|error| refusal("source", &error))?;
        Ok(missing.insert(snapshot))
    }
}

/// Writes the base's own folder of checks into `top`. `None` if it has none, or none that can be read.
fn copy_checks(base: &CheckoutSnapshot, top: &Path) -> Result<Option<PathBuf>, Failure> {
    let committed = base
        .committed_files(check::FOLDER)
        .map_err(|error| refusal("base", &error))?;
    if committed.is_empty() {
        return Ok(None);
    }
    for (name, content) in committed {
        let path = top.join(name);
        files::make_folder(path.parent().unwrap_or(top), None)
            .and_then(|()| files::write_atomic(&path, &content, None))
            .map_err(unwritable(&path))?;
    }
    let folder = top.join(check::FOLDER);
    if let Err(error) = Catalog::load_own("", std::slice::from_ref(&folder)) {
        observer::note(&format!(
            "base: it gets the checks of the change, because its own have a mistake: {error}"
        ));
        return Ok(None);
    }
    Ok(Some(folder))
}

/// The user's other builds, and then this build of the checkout or of its base.
fn all_builds(checkout: &Checkout, build: PathBuf) -> BuildPaths {
    let others = BuildPaths::beside_checkout(&checkout.values);
    let all = others.into_iter().chain([build]);
    all.map(|path| absolute(&path)).collect()
}

/// Makes a folder of results that is new in the checkout, and hides it from git.
fn hide_new_results(checkout: &Path, results: &Path) {
    if results.starts_with(checkout) && !results.exists() {
        let owner = FileOwner::from_sudo();
        // If the folder cannot be written, the run reports that with its remedy.
        let _ = files::make_folder(results, owner)
            .and_then(|()| files::write_atomic(&results.join(".gitignore"), b"*\n", owner));
    }
}

/// The harness's own files, which may lie in the checkout but are no part of what is built.
fn files_of_harness(checkout: &Path, results: Option<PathBuf>) -> Vec<PathBuf> {
    let usual = [
        "results",
        CONFIG_FILE,
        check::FOLDER,
        harness_workloads::api::FILE_IN_CHECKOUT,
    ]
    .map(|name| checkout.join(name));
    let all = results.into_iter().chain(usual);
    // Skipping a folder of results that contains the checkout would skip every file.
    all.filter(|path| !checkout.starts_with(path)).collect()
}

/// The container in which a checkout and its base are built.
struct BuildContainer<'a> {
    store: ImageStore,
    recipe: Recipe,
    method: BuildMethod<'a>,
    /// Says which major versions are supported, if the checkout is a newer one.
    newer_module: Option<String>,
}

impl<'a> BuildContainer<'a> {
    /// Becomes root, after everything that can be refused without it.
    fn for_checkout(checkout: &'a Checkout) -> Result<Self, Failure> {
        let software = systems::given(checkout.system())?.software_for(&checkout.values);
        let spec = lab::spec_of_options(&checkout.values, software, checkout.request.in_pool)?;
        let of_nodes = spec.recipe().ok_or_else(|| lab::without_image("source"))?;
        let on_nodes = of_nodes.resolve(catalog()).map_err(Failure::usage_of)?;
        let packages_of_nodes = on_nodes.packages().into_iter().map(str::to_owned);

        let mut packages = checkout.settings.packages.clone();
        let (method, newer_module) = match &checkout.settings.method {
            BuildChoice::Command(command) => {
                if packages.is_empty() {
                    packages.extend(packages_of_nodes);
                }
                (BuildMethod::Command(command), None)
            }
            BuildChoice::Module(module) => {
                let program = software
                    .and_then(|software| software.program.as_ref())
                    .ok_or_else(|| programs::not_part_of_system(module))?;
                // The program links to the libraries of the nodes, for which Go needs a C compiler.
                packages.extend(packages_of_nodes);
                packages.push("gcc".to_owned());
                let newer_module = programs::newer_than_supported(module);
                (BuildMethod::Module(module, program), newer_module)
            }
        };
        let recipe = Recipe::new(of_nodes.suite(), [], packages)
            .map_err(|error| refusal("build-packages", &error))?;
        elevate::require_root("building a checkout in a container")?;
        Ok(Self {
            store: ImageStore::new(&lab::state()?),
            recipe,
            method,
            newer_module,
        })
    }

    /// Builds the change, and warns if no try could distinguish that build from the build of the base.
    fn build_unlike(
        &self,
        change: &CheckoutSnapshot,
        of_base: &Path,
    ) -> Result<PathBuf, ClassifiedFailure> {
        let is_like_base =
            |build: &Path| have_same_files(of_base, build).map_err(Failure::harness_of);
        let incremental = self.build(change, Side::Change, BuildStart::Incremental)?;
        if incremental == of_base {
            observer::note("warning: the checkout does not differ from its base");
            return Ok(incremental);
        }
        if !is_like_base(&incremental)? {
            return Ok(incremental);
        }
        // A rule that lacks a dependency may have kept an old program.
        observer::note("source: both builds are the same, so the checkout needs a clean one");
        let clean = self.build(change, Side::Change, BuildStart::Clean)?;
        if is_like_base(&clean)? {
            observer::note(
                "warning: the checkout and its base build the same programs, so no try can tell them apart",
            );
        }
        Ok(clean)
    }

    /// Returns the folder of the build.
    fn build(
        &self,
        snapshot: &CheckoutSnapshot,
        side: Side,
        start: BuildStart,
    ) -> Result<PathBuf, ClassifiedFailure> {
        let name = side.name_of_files();
        let show = |step: &_| observer::get().lab_step(&LabProgress::Image(Clone::clone(step)));
        let on_event = &mut |event: BuildEvent<'_>| match event {
            BuildEvent::Step(step) => show(step),
            BuildEvent::Began(log) => observer::note(&format!(
                "source: building {name}; the output goes to {}",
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
        let revision = snapshot.revision(COMMIT_DIGITS);
        let folder = built.map_err(|error| self.failure(&format!("{name} ({revision})"), error))?;
        let suite = self.recipe.suite();
        observer::note(&format!("source: {name} is {revision}, built for {suite}"));
        Ok(folder)
    }

    /// Tells a fault of the files that were `built` from one of the settings, and from one of the harness.
    fn failure(&self, built: &str, error: SourceError) -> ClassifiedFailure {
        let why = match (&error, &self.newer_module) {
            (SourceError::Failed(lines), Some(newer)) => format!(
                "{lines}\nIts interface may have changed: {newer}. Test a branch of a supported version, or build a program of your own with a build-command."
            ),
            (SourceError::Failed(lines), None) => lines.to_string(),
            (SourceError::Unsupported(why), _) => why.to_string(),
            (SourceError::NothingInstalled, _) => return refusal("source", &error).into(),
            (SourceError::Image(ImageError::Build { .. }), _) => {
                return refusal("build-packages", &error).into();
            }
            _ => return Failure::harness_of(error).into(),
        };
        let suite = self.recipe.suite();
        let message = format!("{BUILD_SUBJECT}: {built} does not build on {suite}:\n{why}");
        ClassifiedFailure::untestable(Untestable::DoesNotBuild, Failure::usage(message))
    }
}
