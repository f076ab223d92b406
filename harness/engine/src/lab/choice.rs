//! Selects the lab: from a file, the running one, or the built-in one.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    sync::Mutex,
    time::SystemTime,
};

use harness_config::options::Values;
use harness_core::sync::Lock;
use harness_lab::{
    image::{
        OwnBuild, OwnBuildError, Recipe, Software, Suite, product::ProductImage, source::is_build,
    },
    inventory,
    provider::{DEFAULT_SYSTEM, LabPhase, LabRecord, LabSpec, ProviderKind},
    state::StateFolder,
};
use harness_workloads::systems::{
    self, Configured, catalog,
    from_file::{self, format::IMAGE},
};

use crate::{
    builds::BuildPaths,
    failure::{Failure, chain},
    paths::absolute,
};

const COMMA_HINT: &str = r"; a comma separates paths, so write a comma within a path as \,";

/// What a command says about its lab.
#[derive(Clone, Debug, Default)]
pub struct LabChoice {
    /// A lab.yaml.
    pub lab: Option<PathBuf>,
    pub provider: Option<String>,
    pub nodes: Option<usize>,
    pub suite: Option<String>,
    pub with_file: Vec<PathBuf>,
    /// Whether the lab that is up has no say in what is left open.
    pub ignores_running: bool,
}

/// The provider that `--provider` names.
pub fn provider(name: &str) -> Result<ProviderKind, Failure> {
    ProviderKind::named(name).ok_or_else(|| {
        Failure::usage(format!(
            "provider: there is no provider {name:?}; write lxc for containers or qemu for virtual machines, or give --lab FILE"
        ))
    })
}

fn built_in_lab(provider: Option<ProviderKind>) -> Result<LabSpec, Failure> {
    let Some(kind) = provider else {
        return Ok(LabSpec::default());
    };
    LabSpec::built_in_of(kind).ok_or_else(|| {
        Failure::usage(format!(
            "provider: {0} needs a lab.yaml with `provider: {0}`; give it with --lab FILE",
            kind.name()
        ))
    })
}

/// `spec`, which is the lab in `file`, unless another provider was asked for.
fn of_provider(
    spec: LabSpec,
    file: &Path,
    provider: Option<ProviderKind>,
) -> Result<LabSpec, Failure> {
    match provider {
        Some(kind) if kind != spec.kind() => Err(Failure::usage(format!(
            "provider: {} describes a lab of provider {}, not {}; leave out --provider or --lab",
            file.display(),
            spec.kind().name(),
            kind.name()
        ))),
        _ => Ok(spec),
    }
}

/// The lab in the file `lab`; else the running lab if it matches `provider`, `nodes` and `suite`; else a built-in one.
fn select_spec(choice: &LabChoice) -> Result<LabSpec, Failure> {
    let (lab, nodes, suite) = (&choice.lab, choice.nodes, choice.suite.as_deref());
    let provider = choice.provider.as_deref().map(provider).transpose()?;
    if let Some(file) = lab {
        let read = inventory::read(file, catalog()).map_err(Failure::usage_of)?;
        return spec(of_provider(read, file, provider)?, nodes, suite);
    }
    let record = StateFolder::locate_from_environment().map(|state| state.read_lab());
    let up = match record {
        _ if choice.ignores_running => None,
        Ok(Ok(Some(mut record))) if is_default_lab(&record, provider) => {
            // One command's --with-file must not decide what the next command tests.
            if record.on_demand
                && let Some(image) = built_image(&mut record.spec)
            {
                *image = without_own_builds(image);
            }
            Some(record.spec)
        }
        _ => None,
    };
    match up {
        Some(up) if nodes.is_none() && suite.is_none() => Ok(up),
        up => {
            let requested = spec(built_in_lab(provider)?, nodes, suite)?;
            Ok(up
                .filter(|up| satisfies(up, &requested))
                .unwrap_or(requested))
        }
    }
}

/// The recipe without its product's image and its own builds, and without the systems that only those provide.
fn without_own_builds(image: &Recipe) -> Recipe {
    let is_packaged = |name: &&String| {
        Software::named(name, catalog()).is_ok_and(|it| it.runs_in(image.suite(), false))
    };
    let systems = image.systems().iter().filter(is_packaged).cloned();
    image
        .with_systems(systems)
        .with_own_builds(Vec::new())
        .with_product(None)
}

/// A checkout that is not built yet stands in for its build.
fn chosen_spec(choice: &LabChoice, checkout: Option<&str>) -> Result<LabSpec, Failure> {
    let mut spec = select_spec(choice)?;
    if !choice.with_file.is_empty() || checkout.is_some() {
        let image = built_image(&mut spec)
            .ok_or_else(|| without_image(checkout.map_or("with-file", |_| "source")))?;
        let mut builds = own_builds(&choice.with_file)?;
        builds.extend(checkout.map(|folder| OwnBuild {
            path: absolute(folder.as_ref()),
            sha256: "unbuilt".to_owned(),
        }));
        *image = image.with_own_builds(builds);
    }
    Ok(spec)
}

/// `option` names the image in a refusal.
pub(crate) fn pin_image(option: &str, image: &ProductImage) -> Result<ProductImage, Failure> {
    let pinned = image.pinned();
    pinned.map_err(|error| Failure::usage(format!("{option}: {}", chain(&error))))
}

/// The lab with its product's image pinned, so that a lab which has an older image of that name is replaced.
pub(crate) fn pinned_lab(spec: &LabSpec) -> Result<LabSpec, Failure> {
    let mut spec = spec.clone();
    if let Some((_, recipe)) = spec.made_mut()
        && let Some(image) = recipe.product()
    {
        *recipe = recipe.with_product(Some(pin_image(IMAGE, image)?));
    }
    Ok(spec)
}

pub(crate) fn without_image(option: &str) -> Failure {
    Failure::usage(format!(
        "{option}: the harness does not build this lab's image; leave it out, and install your build on the machines"
    ))
}

pub fn own_builds(paths: &[PathBuf]) -> Result<Vec<OwnBuild>, Failure> {
    let is_gone = |path: &&PathBuf| is_build(path) && matches!(path.try_exists(), Ok(false));
    if let Some(path) = paths.iter().find(is_gone) {
        return Err(Failure::usage(format!(
            "with-file: {} was built from a checkout, and is not on this machine; add --source with the checkout's folder",
            path.display()
        )));
    }
    let read = |path: &PathBuf| {
        read_own_build(path).map_err(|error| {
            let may_be_split = paths.len() > 1 && !path.exists();
            let hint = if may_be_split { COMMA_HINT } else { "" };
            Failure::usage(format!("with-file: {}{hint}", chain(&error)))
        })
    };
    paths.iter().map(read).collect()
}

/// Hashes a build again only once it has changed. An exploration validates hundreds of requests before its first run,
/// and each of them names the build.
fn read_own_build(path: &Path) -> Result<OwnBuild, OwnBuildError> {
    static HASHED: Mutex<BTreeMap<PathBuf, (SystemTime, OwnBuild)>> = Mutex::new(BTreeMap::new());
    let known = HASHED.locked().get(path).cloned();
    if let Some((hashed_at, build)) = known
        && path.canonicalize().is_ok_and(|real| real == build.path)
        && (is_build(path) || build.is_unchanged_since(hashed_at))
    {
        return Ok(build);
    }
    let now = SystemTime::now();
    let build = OwnBuild::read(path)?;
    HASHED
        .locked()
        .insert(path.to_owned(), (now, build.clone()));
    Ok(build)
}

/// Selects the lab for inspection only, so files that the lab.yaml refers to may be missing.
pub fn spec_to_inspect(
    lab: Option<&Path>,
    provider_name: Option<&str>,
) -> Result<LabSpec, Failure> {
    let Some(file) = lab else {
        return select_spec(&LabChoice {
            provider: provider_name.map(str::to_owned),
            ..LabChoice::default()
        });
    };
    let read = inventory::read_without_files(file, catalog()).map_err(Failure::usage_of)?;
    of_provider(read, file, provider_name.map(provider).transpose()?)
}

/// Whether the file describes containers or virtual machines that the harness makes. A scenario can name only those.
pub fn is_built_in_file(file: &Path) -> bool {
    inventory::read_without_files(file, catalog()).is_ok_and(|lab| lab.built_in().is_some())
}

/// Whether a command without `--lab` uses the recorded lab. An SSH or LXD lab that never came up is skipped,
/// because its file may be wrong.
fn is_default_lab(record: &LabRecord, provider: Option<ProviderKind>) -> bool {
    let is_built_in = record.spec.built_in().is_some();
    let is_wanted = match provider {
        Some(kind) => kind == record.spec.kind(),
        // One command's --provider must not decide where the next command runs.
        None => {
            !(record.on_demand && is_built_in) || record.spec.kind() == LabSpec::default().kind()
        }
    };
    is_wanted
        && match record.phase {
            LabPhase::Up => true,
            LabPhase::ComingUp => is_built_in,
            LabPhase::GoingDown => false,
        }
}

/// Whether the running built-in lab has the requested count, suite and systems. Their network and extra
/// software are ignored, because a run's repeat command specifies neither.
fn satisfies(up: &LabSpec, requested: &LabSpec) -> bool {
    match (up.built_in(), requested.built_in()) {
        (Some(up), Some(requested)) => {
            up.nodes == requested.nodes
                && up.image.suite() == requested.image.suite()
                && up.image.systems().is_superset(requested.image.systems())
        }
        _ => false,
    }
}

/// The chosen lab, with this software added to the image if the harness builds one.
pub fn spec_with(choice: &LabChoice, software: Option<&Software>) -> Result<LabSpec, Failure> {
    spec_with_checkout(choice, software, None)
}

/// As [`spec_with`], for a system that may also have a container image.
pub(crate) fn spec_for(choice: &LabChoice, system: &Configured) -> Result<LabSpec, Failure> {
    with_image_of(system, spec_with(choice, system.software)?)
}

/// The lab with the system's container image, and with no other.
pub(crate) fn with_image_of(system: &Configured, mut spec: LabSpec) -> Result<LabSpec, Failure> {
    match (built_image(&mut spec), from_file::image_of(system)) {
        (Some(recipe), product) => *recipe = recipe.with_product(product),
        (None, None) => {}
        (None, Some(_)) => {
            return Err(Failure::usage(format!(
                "{IMAGE}: the harness does not build the nodes of this lab, so it cannot put an image on them; use the built-in lab, or a lab of the provider lxd without an image of its own"
            )));
        }
    }
    Ok(spec)
}

/// As [`spec_with`], from the options of a run.
pub(crate) fn spec_of_options(
    values: &Values,
    software: Option<&Software>,
    in_pool: bool,
) -> Result<LabSpec, Failure> {
    let choice = LabChoice {
        lab: values.text("lab").map(PathBuf::from),
        provider: values.text("provider").map(str::to_owned),
        nodes: values.count("nodes"),
        suite: values.text("suite").map(str::to_owned),
        with_file: first_builds(values)?,
        ignores_running: in_pool,
    };
    spec_with_checkout(&choice, software, values.text("source"))
}

/// The builds on which the cluster forms.
fn first_builds(values: &Values) -> Result<Vec<PathBuf>, Failure> {
    let option = BuildPaths::UPGRADE_FROM;
    let is_from_base = BuildPaths::upgrades_from_base(values);
    // The base of a checkout is built together with it, and until then there is nothing to read.
    let is_unbuilt = is_from_base && values.get("source").is_some();
    let Some(text) = values.text(option).filter(|_| !is_unbuilt) else {
        return Ok(BuildPaths::beside_checkout(values).into());
    };
    let paths: Vec<PathBuf> = BuildPaths::parse(text).into();
    if text == BuildPaths::BASE || (is_from_base && !paths.iter().all(|path| path.exists())) {
        return Err(Failure::usage(format!(
            "{option}: the base is not built; use harness scenario run with --source and --base"
        )));
    }
    own_builds(&paths).map_err(|failure| {
        Failure::usage(format!("{option}: {}", failure.problem_of("with-file")))
    })?;
    Ok(paths)
}

fn spec_with_checkout(
    choice: &LabChoice,
    software: Option<&Software>,
    checkout: Option<&str>,
) -> Result<LabSpec, Failure> {
    if checkout.is_none()
        && let Some(kept) = software.and_then(|software| kept_lab_with(choice, software))
    {
        return spec(kept, choice.nodes, None);
    }
    let mut spec = chosen_spec(choice, checkout)?;
    if let (Some(software), Some(image)) = (software, built_image(&mut spec)) {
        if let Some(suite) = other_suite(choice, image, software) {
            *image = image.on_suite(suite);
            if choice.lab.is_none() {
                // That suite may lack the other systems of the lab that is up.
                *image = image.with_systems([DEFAULT_SYSTEM.to_owned()]);
            }
        }
        if !is_built_in(software) {
            *image = complete_for(choice, &with_packages_of(software, image, choice)?)?;
            return Ok(spec);
        }
        // Compiling takes minutes, so use the image that `lab image build --with NAME` makes.
        if software.program.is_some()
            && choice.lab.is_none()
            && !image.systems().contains(software.name)
        {
            *image = image.with_systems([]);
        }
        *image = complete_for(choice, &image.with_system(software.name))?;
    }
    Ok(spec)
}

/// The built-in lab that the user keeps up, if it has the software and all else that the command asks for.
fn kept_lab_with(choice: &LabChoice, software: &Software) -> Option<LabSpec> {
    if choice.ignores_running || choice.lab.is_some() || !choice.with_file.is_empty() {
        return None;
    }
    let record = StateFolder::locate_from_environment()
        .ok()?
        .read_lab()
        .ok()??;
    let provider = choice.provider.as_deref().map(provider).transpose().ok()?;
    let lab = record.spec.built_in()?;
    let (suite, contents) = (lab.image.suite(), lab.image.resolve(catalog()).ok()?);
    let has_software = if is_built_in(software) {
        lab.image.systems().contains(software.name)
    } else {
        let installed = contents.packages();
        software
            .packages_in(suite)?
            .iter()
            .all(|package| installed.contains(package))
    };
    let is_kept = record.phase == LabPhase::Up && !record.on_demand;
    let fits = is_default_lab(&record, provider)
        && choice.nodes.is_none_or(|nodes| nodes <= lab.nodes)
        && choice
            .suite
            .as_ref()
            .is_none_or(|name| name == suite.name());
    (is_kept && fits && has_software).then_some(record.spec)
}

/// A user's file may have the name of a built-in system, and other packages.
fn is_built_in(software: &Software) -> bool {
    Software::named(software.name, catalog())
        .is_ok_and(|known| (known.name, known.packages) == (software.name, software.packages))
}

fn packages_of_file(software: &Software, suite: Suite) -> Result<&'static [&'static str], Failure> {
    software.packages_in(suite).ok_or_else(|| {
        let (name, usual) = (software.name, software.default_suite());
        Failure::usage(format!(
            "suite: the file of {name} does not list {suite}; add it to suites, or take {usual}"
        ))
    })
}

/// Later commands read the lab's recipe without the system's file, so the recipe names its packages.
fn with_packages_of(
    software: &Software,
    image: &Recipe,
    choice: &LabChoice,
) -> Result<Recipe, Failure> {
    let mut suites = software.for_own_build.iter();
    let packages = match suites.find(|(suite, _)| *suite == image.suite()) {
        Some((_, packages)) if !image.own_builds().is_empty() => *packages,
        _ => packages_of_file(software, image.suite())?,
    };
    let extra = image.extra_packages();
    let is_kept = choice.lab.is_some() || packages.iter().all(|package| extra.contains(*package));
    let kept = extra.iter().filter(|_| is_kept).cloned();
    let all = kept.chain(packages.iter().map(|package| (*package).to_owned()));
    image.with_extra(all).map_err(Failure::usage_of)
}

/// The image on another suite, which must have this software, without the systems that the suite lacks.
pub(crate) fn moved(image: &Recipe, suite: Suite, software: &Software) -> Result<Recipe, Failure> {
    let is_kept = |name: &&String| {
        let runs = Software::named(name, catalog()).is_ok_and(|it| it.runs_in(suite, false));
        runs || *name == software.name
    };
    let moved = image
        .on_suite(suite)
        .with_systems(image.systems().iter().filter(is_kept).cloned());
    if is_built_in(software) {
        return complete(&moved);
    }
    complete(&with_packages_of(software, &moved, &LabChoice::default())?)
}

/// The chosen lab with the systems of `--with`, and no others, in its image.
pub fn spec_with_only(choice: &LabChoice, with: &[String]) -> Result<LabSpec, Failure> {
    let mut spec = chosen_spec(choice, None)?;
    if with.is_empty() {
        if let Some(image) = built_image(&mut spec) {
            complete_for(choice, image)?;
        }
        return Ok(spec);
    }
    let Some(image) = built_image(&mut spec) else {
        return Err(Failure::usage(
            "with: the harness does not build this lab's image; leave it out",
        ));
    };
    let suite = with
        .iter()
        .find_map(|name| other_suite(choice, image, software_named(name).ok()?));
    let suite = suite.unwrap_or(image.suite());
    *image = complete_for(choice, &with_only(&image.on_suite(suite), with)?)?;
    Ok(spec)
}

/// The software's default suite, if the image's suite lacks it and neither `--suite` nor a file chose that.
fn other_suite(choice: &LabChoice, image: &Recipe, software: &Software) -> Option<Suite> {
    let is_in_file = choice
        .lab
        .as_deref()
        .is_some_and(|file| !inventory::omits_suite(file));
    let is_chosen = is_in_file || choice.suite.is_some();
    let runs = software.runs_in(image.suite(), !image.own_builds().is_empty());
    (!is_chosen && !runs).then(|| software.default_suite())
}

/// None if the nodes are not made from an image that the harness builds.
fn built_image(spec: &mut LabSpec) -> Option<&mut Recipe> {
    spec.recipe()?;
    spec.made_mut().map(|(_, image)| image)
}

fn resolved(recipe: &Recipe) -> Result<Recipe, Failure> {
    Ok(recipe.resolve(catalog()).map_err(Failure::usage_of)?.recipe)
}

/// Resolves the systems of a recipe to which no own build will be added.
pub fn complete(recipe: &Recipe) -> Result<Recipe, Failure> {
    let checked = recipe
        .resolve(catalog())
        .and_then(|contents| contents.require_programs().map(|()| contents.recipe));
    checked.map_err(Failure::usage_of)
}

/// Like [`complete`]; the error names the lab.yaml if the suite comes from there.
fn complete_for(choice: &LabChoice, recipe: &Recipe) -> Result<Recipe, Failure> {
    complete(recipe).map_err(|failure| match (&choice.lab, &choice.suite) {
        (Some(file), None) => Failure::usage(format!("{}: {}", file.display(), failure.message)),
        _ => failure,
    })
}

/// Applies `--nodes` and `--suite` to a lab and validates the result.
fn spec(mut spec: LabSpec, nodes: Option<usize>, suite: Option<&str>) -> Result<LabSpec, Failure> {
    if suite.is_some() && spec.recipe().is_none() {
        return Err(Failure::usage(
            "suite: the harness does not build this lab's image; leave it out",
        ));
    }
    match spec.made_mut() {
        Some((count, image)) => {
            *count = nodes.unwrap_or(*count);
            if let Some(suite) = suite {
                let suite = suite.parse::<Suite>().map_err(Failure::usage_of)?;
                *image = resolved(&image.on_suite(suite))?;
            }
        }
        None => {
            let listed = spec.node_names().len();
            if nodes.is_some_and(|nodes| nodes != listed) {
                return Err(Failure::usage(format!(
                    "nodes: lab.yaml lists {listed}; leave it out, or list more or fewer there"
                )));
            }
        }
    }
    spec.check().map_err(Failure::usage_of)?;
    Ok(spec)
}

pub fn recipe(suite: &str, with: &[String], packages: &[String]) -> Result<Recipe, Failure> {
    let suite = suite.parse::<Suite>().map_err(Failure::usage_of)?;
    let bare = Recipe::new(suite, [], packages.to_vec()).map_err(Failure::usage_of)?;
    resolved(&with_only(&bare, with)?)
}

/// The default suite, or if that lacks one of these systems, the first suite that has that system.
pub fn default_suite(with: &[String]) -> Suite {
    let mut all = with.iter().filter_map(|name| software_named(name).ok());
    let lacking = all.find(|software| software.packages_in(Suite::default()).is_none());
    lacking.map_or_else(Suite::default, Software::default_suite)
}

/// What an item of `--with` names: a built-in system, or a system's file.
fn software_named(name: &str) -> Result<&'static Software, Failure> {
    if !from_file::is_path(name) {
        return Software::named(name, catalog()).map_err(Failure::usage_of);
    }
    let software = systems::given(name)?.software.first();
    software.ok_or_else(|| Failure::usage(format!("with: {name} has no software; leave it out")))
}

/// The image with the systems of `--with` in place of its own. Files alone give the image that their runs use:
/// the default system, their packages, and their container image.
fn with_only(image: &Recipe, with: &[String]) -> Result<Recipe, Failure> {
    let (mut names, mut packages) = (Vec::new(), image.extra_packages().clone());
    let mut product = None;
    for name in with.iter().filter(|name| !name.is_empty()) {
        if !from_file::is_path(name) {
            names.push(name.clone());
            continue;
        }
        product = product.or(from_file::load(name)?.image(&Values::default())?);
        let software = software_named(name)?;
        if is_built_in(software) {
            names.push(software.name.to_owned());
        } else {
            let own = packages_of_file(software, image.suite())?;
            packages.extend(own.iter().map(|package| (*package).to_owned()));
        }
    }
    if names.is_empty() && with.iter().any(|name| from_file::is_path(name)) {
        names.push(DEFAULT_SYSTEM.to_owned());
    }
    let image = image.with_systems(names).with_product(product);
    image.with_extra(packages).map_err(Failure::usage_of)
}

#[cfg(test)]
mod tests {
    use harness_lab::provider::BuiltInSpec;

    use super::*;

    fn up(systems: &[&str]) -> LabSpec {
        let systems: Vec<String> = systems.iter().map(ToString::to_string).collect();
        LabSpec::Lxc(BuiltInSpec {
            nodes: 3,
            image: recipe("trixie", &systems, &[]).unwrap(),
            bridge: "other0".to_owned(),
            ..BuiltInSpec::default()
        })
    }

    #[test]
    fn a_system_that_only_an_own_build_provides_leaves_with_it() {
        let bare = recipe("forky", &["dqlite".to_owned(), "lxd".to_owned()], &[]).unwrap();
        let refused = complete(&bare).unwrap_err().to_string();
        assert!(
            refused.contains("or give your own build with --with-file"),
            "{refused}"
        );
        let built = bare.with_own_builds(vec![OwnBuild {
            path: "/builds/lxd".into(),
            sha256: "ab".to_owned(),
        }]);
        assert_eq!(complete(&built).unwrap(), built);
        assert_eq!(without_own_builds(&built).to_string(), "forky+dqlite");
    }

    #[test]
    fn a_file_among_the_systems_gives_the_image_of_its_runs() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("mine.yaml");
        let text = "{name: mine, packages: [curl], suites: [trixie], program: x, start: x, write: x, client: {run: x, workloads: [set]}}";
        std::fs::write(&file, text).unwrap();
        let with = [file.display().to_string()];
        let choice = LabChoice {
            ignores_running: true,
            ..LabChoice::default()
        };
        let of_run = spec_with(&choice, Some(software_named(&with[0]).unwrap())).unwrap();
        assert_eq!(of_run.recipe().unwrap().to_string(), "trixie+dqlite+curl");
        assert_eq!(spec_with_only(&choice, &with).unwrap(), of_run);
        let built = recipe(default_suite(&with).name(), &with, &[]).unwrap();
        assert_eq!(Some(&built), of_run.recipe());
        let refused = recipe("bookworm", &with, &[]).unwrap_err().message;
        assert!(refused.contains("or take trixie"), "{refused}");
    }

    #[test]
    fn a_running_lab_is_reused_if_nodes_and_suite_match() {
        let requested = |nodes, suite: Suite| {
            spec(LabSpec::default(), Some(nodes), Some(suite.name())).unwrap()
        };
        let both = up(&["dqlite", "lxd"]);
        assert!(satisfies(&both, &requested(3, Suite::Trixie)));
        assert!(!satisfies(&both, &requested(4, Suite::Trixie)));
        assert!(!satisfies(&both, &requested(3, Suite::Bookworm)));
        assert!(!satisfies(&up(&["lxd"]), &requested(3, Suite::Trixie)));
    }
}
