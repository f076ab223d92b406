//! Finds out what a system and a lab offer to an exploration.
//!
//! The system's [`SystemOffer`] says what it can do. Which options and faults go together, and fit the lab, is for a run
//! to say. So each setting is put into a request for a run, and is offered if `harness run` would accept that request.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use harness_config::options::unquoted;
use harness_core::{
    campaign::{Configuration, exploration::Exploration},
    length,
    membership::{FailBy, wrong::WRONG_REQUEST},
    operation::ClusterChange,
};
use harness_lab::inventory;
use harness_workloads::{
    check::{Catalog, Check, CheckOrigin},
    holdings,
    internal::turn_on_needed_holdings,
    scenario::NodeRole,
    systems::{OptionValues, offer::SystemOffer},
    workload::membership,
};
use serde_json::Value;

use super::{
    EpisodeSetting, SurveySettings, Theme, ThemedOptions, USUAL_INITIAL_MEMBERS, Variation,
    Vocabulary,
    data::DataSearch,
    given::{self, GivenChange, GivenFaults, GivenLoad},
    kinds::{DEFAULT_FAULTS, FULL_DISK, LOSE_WRITES, WIPE, WRITE_ERRORS, acts_on_thread, fault_of},
    procedure::NamedProcedure,
    survey_settings,
};
use crate::{
    failure::Failure,
    lab::is_built_in_file,
    options::{change::can_have_holdings, declared},
    request::RunRequest,
    run::PreparedRun,
    stored_campaign::requests,
};

/// The option for the number of members that a cluster starts with.
const INITIAL: &str = "initial";
/// Faults of the disk need the data layer, so each of a system's own settings is also tried with the layer.
const DATA_LAYER: OptionValues = &[("data-layer", "true")];
/// A file system for the data folder that the fault `disk-full` fills quickly. It holds dqlite's spare segments.
const SMALL_DISK: OptionValues = &[("data-size", "96MiB")];
/// Groups say where instances may go, so they are a setting only with holdings. The second member is alone in its group.
const CLUSTER_GROUPS: OptionValues = &[("cluster-groups", "1,2,1")];
/// The options that an exploration sets for its light load. The setting of a check may replace them.
const OPTIONS_OF_LOAD: [&str; 2] = ["rate", "concurrency"];
/// By how much a long fault outlasts the product's timeout, whose clock starts only with a request.
const LONG_FAULT_MARGIN: Duration = Duration::from_secs(5);
/// The settings that are tried on every system.
const COMMON_SETTINGS: [OptionValues; 3] = [DATA_LAYER, &[(INITIAL, "1")], &[(INITIAL, "2")]];
/// Two members and a joiner, or three fixed members. If members can change, the canary needs one more node.
const MIN_NODES: usize = 3;
/// The options of a request that stay out of a scenario, so that the scenario can run on any lab and with any seed.
const OPTIONS_OF_ONE_RUN: [&str; 3] = ["lab", "seed", declared::CHECKS];

impl Vocabulary {
    /// Fails if a run with the configuration's options is refused, or if a fault that the exploration names is.
    pub fn new(
        configuration: &Configuration,
        lab: Option<&Path>,
        exploration: &Exploration,
    ) -> Result<Self, Failure> {
        let with_change = requests::request(configuration, 0, lab);
        let given_load = GivenLoad::of(configuration);
        let request = given::without_change(&with_change);
        let discovery = Discovery::new(request, configuration, exploration)?;
        let config = &discovery.plain_run.config;
        let catalog = catalog(&discovery.plain_run, &config.check_folders)?;
        let only_situations = given::situations(&with_change, exploration, &catalog);
        let given_change = match only_situations.is_empty() {
            true => GivenChange::of(&with_change)?,
            false => None,
        };
        if given_change.is_some() {
            // A run with `--only` refuses a change that the system or the lab lacks.
            PreparedRun::new(&with_change)?;
        }
        let all_nodes = discovery.plain_run.node_names();
        let given_faults = GivenFaults::parse(&exploration.faults, &discovery.nodes, &all_nodes)?;

        let own_settings = discovery.own_settings()?;
        let settings = discovery.settings(&own_settings, &given_faults.kinds)?;
        let mut workloads = discovery.data_workloads(&given_load);
        if let Some(given) = &given_load.workload
            && workloads.contains(&given.as_str())
        {
            workloads.retain(|name| name == given);
        }
        for kind in &given_faults.kinds {
            let goes_to_lanes = acts_on_thread(kind) && !workloads.is_empty();
            if !goes_to_lanes && !settings.iter().any(|setting| setting.faults.contains(kind)) {
                discovery.refuse_fault(kind)?;
            }
        }
        let timeout = config.offer.longest_timeout;
        let variations = Vec::from_iter(own_settings.into_iter().map(|own| own.variation));
        let mut vocabulary = Self {
            all_nodes,
            has_sql: config.has_sql(),
            has_description: config.has_description()?,
            themes: discovery.themes(&settings, exploration)?,
            long_fault_ms: timeout.map(|timeout| length::ms(timeout + LONG_FAULT_MARGIN)),
            settings,
            survey_settings: discovery.survey_settings(&catalog, &variations)?,
            catalog: Arc::new(catalog),
            only_situations,
            variations,
            workloads,
            offer: Arc::clone(&config.offer),
            has_changes: discovery.has_changes,
            can_add_nodes: !discovery.request.options.contains_key("nodes")
                && lab.is_none_or(|file| is_built_in_file(file) && inventory::omits_nodes(file)),
            join_failures: discovery.join_failures(),
            procedures: procedures(&discovery.request),
            data: DataSearch::default(),
            given_faults,
            given_load,
            given_change,
            nodes: discovery.nodes,
            plain_run: Arc::new(discovery.plain_run),
        };
        vocabulary.data = DataSearch::of(&vocabulary, &discovery.request)?;
        given::check(&vocabulary)?;
        Ok(vocabulary)
    }

    /// The same with the base's own files, where it has a check of the same name.
    pub fn on_base(&self, checks_of_base: &Path) -> Result<Self, Failure> {
        let folders = [
            &self.plain_run.config.check_folders[..],
            &[checks_of_base.to_owned()],
        ]
        .concat();
        Ok(Self {
            catalog: Arc::new(catalog(&self.plain_run, &folders)?),
            ..self.clone()
        })
    }
}

/// An upgrade gets no check, since only a search has a release for it. The wrong requests have files.
fn catalog(run: &PreparedRun, folders: &[PathBuf]) -> Result<Catalog, Failure> {
    let mut catalog = Catalog::load(run.config.system.name, folders)?;
    let config = &run.config;
    if can_have_holdings(config.system) && config.values.get(holdings::OPTION.name).is_none() {
        turn_on_needed_holdings(&mut catalog);
    }
    for procedure in NamedProcedure::all() {
        let name = procedure.as_str();
        if catalog.named(name).is_none()
            && name != WRONG_REQUEST
            && !procedure.has(ClusterChange::Release)
        {
            let step = procedure.step(NodeRole::Follower.as_str().to_owned());
            catalog
                .checks
                .push(Arc::new(Check::of_procedure(name, step)?));
        }
    }
    Ok(catalog)
}

/// A setting that the system declares and that a run accepts.
struct OwnSetting {
    options: OptionValues,
    variation: Variation,
}

struct Discovery<'a> {
    /// The request for a run of the plain setting. Each candidate is added to a copy of it.
    request: RunRequest,
    plain_run: PreparedRun,
    has_changes: bool,
    /// The lab's nodes without the canary.
    nodes: Vec<String>,
    initial_members: usize,
    /// The options that the user gave, or that the exploration depends on. No setting may vary them.
    fixed_options: Vec<&'a str>,
}

impl<'a> Discovery<'a> {
    fn new(
        mut request: RunRequest,
        configuration: &'a Configuration,
        exploration: &Exploration,
    ) -> Result<Self, Failure> {
        let plain_run = PreparedRun::new(&request)?;
        let has_changes = plain_run.config.workload.membership().is_some();
        let mut nodes = plain_run.node_names();
        let needed = MIN_NODES + usize::from(has_changes);
        if nodes.len() < needed {
            return Err(Failure::usage(format!(
                "nodes: a search needs at least {needed}, and the lab has {}; give it more",
                nodes.len()
            )));
        }
        let mut initial_members = nodes.len();
        if has_changes {
            // The last node is the canary, and at least one other node must be free to join.
            nodes.pop();
            initial_members = USUAL_INITIAL_MEMBERS.min(nodes.len() - 1);
            request = request.with(INITIAL, initial_members);
        }
        let names = configuration.options.keys();
        let fixed = names.filter(|name| !exploration.short_timers.contains(name));
        Ok(Self {
            request,
            plain_run,
            has_changes,
            nodes,
            initial_members,
            fixed_options: fixed.map(String::as_str).collect(),
        })
    }

    fn offer(&self) -> &SystemOffer {
        &self.plain_run.config.offer
    }

    /// Whether a run of the plain setting accepts this value of the option.
    fn accepts(&self, option: &str, value: &str) -> bool {
        PreparedRun::new(&self.request.clone().with(option, value)).is_ok()
    }

    /// A run with these further options. `None` if it is refused, or if the options would vary a fixed option.
    fn prepare_with(&self, options: &[(&str, &str)]) -> Option<PreparedRun> {
        let mut names = options.iter().map(|(name, _)| name);
        if names.any(|name| self.fixed_options.contains(name)) {
            return None;
        }
        PreparedRun::new(&with_options(&self.request, options)).ok()
    }

    fn own_settings(&self) -> Result<Vec<OwnSetting>, Failure> {
        let mut accepted = Vec::new();
        let of_system = self.plain_run.config.system.settings.iter().copied();
        for options in of_system.chain(self.offer().has_holdings.then_some(CLUSTER_GROUPS)) {
            if let Some(run) = self.prepare_with(options) {
                let variation = self.variation(label(options), options, &run)?;
                accepted.push(OwnSetting { options, variation });
            }
        }
        Ok(accepted)
    }

    /// `run` has these options.
    fn variation(
        &self,
        label: String,
        options: &[(&str, &str)],
        run: &PreparedRun,
    ) -> Result<Variation, Failure> {
        let offer = &run.config.offer;
        let heartbeat = |offer: &SystemOffer| offer.timing.map(|timing| timing.heartbeat);
        // The heartbeat must spread a change within the time in which the sources must agree.
        let allows_changes = offer
            .timing
            .is_none_or(|timing| timing.heartbeat <= timing.settle);
        let rest = offer.timing.and_then(|timing| timing.rest);
        Ok(Variation {
            label,
            options: scenario_options(&with_options(&RunRequest::default(), options))?,
            stand_bys: rest.map_or(0, |rest| rest.max_standby),
            allows_changes,
            has_slow_changes: allows_changes && heartbeat(offer) > heartbeat(self.offer()),
            offer: Arc::clone(offer),
        })
    }

    /// Fails if a run refuses a setting that a user's file names.
    fn survey_settings(
        &self,
        catalog: &Catalog,
        of_system: &[Variation],
    ) -> Result<SurveySettings, Failure> {
        let of_walks = catalog.walks.iter().map(|walk| {
            let path = vec![walk.index.into(), "setting".into()];
            (&walk.setting, walk.origin, &walk.document, path)
        });
        let of_checks = catalog.checks.iter().flat_map(|check| {
            let listed = check.circumstances.iter();
            listed.map(|at| {
                (
                    &at.setting,
                    check.origin,
                    &check.document,
                    vec!["in".into()],
                )
            })
        });
        let mut listed = BTreeMap::new();
        for (text, origin, document, path) in of_walks.chain(of_checks) {
            match self.listed_setting(text) {
                Ok(variation) => listed.extend(variation.map(|it| (text.clone(), it))),
                Err(failure) if origin == CheckOrigin::User => {
                    return Err(document.error(&path, failure.message).into());
                }
                Err(_) => {}
            }
        }
        let plain = self.variation(String::new(), &[], &self.plain_run)?;
        Ok(SurveySettings {
            plain: Variation {
                allows_changes: true,
                ..plain
            },
            of_system: of_system.to_vec(),
            listed,
        })
    }

    /// `None` if the text lists no options, or if the user has given one of them another value.
    fn listed_setting(&self, text: &str) -> Result<Option<Variation>, Failure> {
        let Some(all) = survey_settings::options_of(text) else {
            return Ok(None);
        };
        let is_given = |(name, value): &(&str, &str)| {
            self.request
                .options
                .get(*name)
                .is_some_and(|given| unquoted(given) == *value)
        };
        let (given, options): (Vec<_>, Vec<_>) = all.into_iter().partition(is_given);
        let mut names = options.iter().map(|(name, _)| name);
        if names.any(|name| self.fixed_options.contains(name) && !OPTIONS_OF_LOAD.contains(name)) {
            return Ok(None);
        }
        let run = PreparedRun::new(&with_options(&self.request, &options))?;
        let name = if given.is_empty() {
            text.to_owned()
        } else {
            label(&options)
        };
        self.variation(name, &options, &run).map(Some)
    }

    /// The plain setting, the common settings, the system's own, and the system's own with the data layer.
    fn settings(
        &self,
        own_settings: &[OwnSetting],
        given_kinds: &[String],
    ) -> Result<Vec<EpisodeSetting>, Failure> {
        let own: Vec<OptionValues> = own_settings
            .iter()
            .filter(|own| own.variation.allows_changes)
            .map(|own| own.options)
            .collect();
        let plain = Vec::new();
        let mut candidates = vec![plain];
        candidates.extend(COMMON_SETTINGS.iter().map(|options| options.to_vec()));
        candidates.extend(own.iter().map(|options| options.to_vec()));
        candidates.extend(own.iter().map(|options| [*options, DATA_LAYER].concat()));

        let kinds = match given_kinds {
            [] => self.default_faults(),
            given => given.to_vec(),
        };
        if kinds.iter().any(|kind| kind.starts_with(FULL_DISK)) {
            candidates.push(SMALL_DISK.to_vec());
        }
        let mut settings = Vec::new();
        for options in candidates {
            settings.extend(self.setting(&options, &kinds, !given_kinds.is_empty())?);
        }
        Ok(settings)
    }

    /// The themes that a run accepts. They have the faults of the plain setting.
    fn themes(
        &self,
        settings: &[EpisodeSetting],
        exploration: &Exploration,
    ) -> Result<Vec<ThemedOptions>, Failure> {
        let faults = settings.first().map_or(&[][..], |plain| &plain.faults);
        // Another version of the system may lack those options, and the user may have set them.
        let short_log = Some(self.offer().short_log);
        let short_log = short_log.filter(|options| self.prepare_with(options).is_some());
        let mut accepted = Vec::new();
        for theme in Theme::ALL {
            let options = theme.options(short_log.unwrap_or_default(), exploration.base.as_ref());
            let Some(options) = options.filter(|options| self.prepare_with(options).is_some())
            else {
                continue;
            };
            let label = theme
                .own_label()
                .map_or_else(|| label(&options), str::to_owned);
            let setting = EpisodeSetting {
                label: label.clone(),
                options: scenario_options(&with_options(&self.request, &options))?,
                initial: self.initial_members,
                faults: faults.to_vec(),
            };
            let variation = Variation {
                allows_changes: true,
                ..self.variation(label, &options, &self.plain_run)?
            };
            accepted.push(ThemedOptions {
                theme,
                setting,
                variation,
            });
        }
        Ok(accepted)
    }

    /// The setting with these options, and with those of the `kinds` of faults that it accepts. `None` if the options
    /// make no setting here.
    fn setting(
        &self,
        options: &[(&str, &str)],
        kinds: &[String],
        are_given: bool,
    ) -> Result<Option<EpisodeSetting>, Failure> {
        let own_initial = options.iter().find(|(name, _)| *name == INITIAL);
        let own_initial = own_initial.and_then(|(_, count)| count.parse::<usize>().ok());
        // A setting may only lower the number of members. On a small lab, the plain setting is that small already.
        let sizes = self.offer().search_scope.fewest_members..self.initial_members;
        if own_initial.is_some_and(|count| !sizes.contains(&count)) {
            return Ok(None);
        }
        let Some(run) = self.prepare_with(options) else {
            return Ok(None);
        };
        let request = with_options(&self.request, options);
        let accepted = kinds
            .iter()
            .filter(|kind| are_given || run.config.offer.search_scope.permits(kind))
            .filter(|kind| prepare_with_fault(&request, kind).is_ok());
        Ok(Some(EpisodeSetting {
            label: label(options),
            faults: accepted.cloned().collect(),
            options: scenario_options(&request)?,
            initial: own_initial.unwrap_or(self.initial_members),
        }))
    }

    fn default_faults(&self) -> Vec<String> {
        let mut kinds = Vec::from(DEFAULT_FAULTS.map(str::to_owned));
        if self.offer().has_holdings {
            // It takes no effect while a container runs from the data folder.
            kinds.retain(|kind| kind != LOSE_WRITES);
        }
        if self.plain_run.config.has_sql() {
            kinds.extend(WRITE_ERRORS.map(str::to_owned));
        }
        let wipe = self.offer().capabilities.wipe.as_ref();
        if wipe.is_some_and(|wipe| wipe.fixed_members().is_some()) {
            kinds.push(WIPE.to_owned());
        }
        kinds
    }

    /// Fails with the reason why no setting has this kind of fault, which the user has named.
    fn refuse_fault(&self, kind: &str) -> Result<(), Failure> {
        if self.has_changes && fault_of(kind).is_some_and(|fault| fault.changes_membership) {
            return Err(Failure::usage(format!(
                "nemesis: {kind} changes the membership, as the search does itself; leave it out"
            )));
        }
        // The refusal quotes the fault, so the fault is first tried as it was typed.
        PreparedRun::new(&self.request.clone().with("nemesis", kind))?;
        prepare_with_fault(&self.request, kind)?;
        Ok(())
    }

    /// The system offers these workloads, but a run may still refuse one, for example because of `--model`.
    fn data_workloads(&self, given: &GivenLoad) -> Vec<&'static str> {
        let option = if self.has_changes {
            membership::data::OPTION
        } else {
            "workload"
        };
        let mut offered = self.plain_run.config.system.offered_workloads();
        let has_holdings = self.offer().has_holdings;
        offered.retain(|workload| has_holdings || !workload.needs_holdings());
        // A run of a search is too short to get through an API, which the survey does.
        let has_other = offered
            .iter()
            .any(|it| !it.is_api() && it.name != membership::DESCRIPTOR.name);
        offered
            .retain(|it| !it.is_api() || !has_other || given.workload.as_deref() == Some(it.name));
        let names = offered.into_iter().map(|workload| workload.name);
        names
            .filter(|name| *name != membership::DESCRIPTOR.name && self.accepts(option, name))
            .collect()
    }

    /// A join with an unreachable member is left out. It may wait for minutes without hanging, and a partition tries
    /// the same thing as a fault that the checkers know of.
    fn join_failures(&self) -> Vec<FailBy> {
        let mut ways = self.plain_run.config.system.join_failures.to_vec();
        ways.retain(|fail_by| *fail_by != FailBy::UnreachableMember);
        ways
    }
}

/// The procedures that a run of this request accepts.
fn procedures(request: &RunRequest) -> Vec<NamedProcedure> {
    let is_accepted = |procedure: &NamedProcedure| {
        PreparedRun::new(&request.clone().with("changes", procedure.as_str())).is_ok()
    };
    NamedProcedure::all().filter(is_accepted).collect()
}

fn prepare_with_fault(request: &RunRequest, kind: &str) -> Result<PreparedRun, Failure> {
    PreparedRun::new(&request.clone().with("nemesis", format!("{kind}:one")))
}

pub fn with_options(request: &RunRequest, options: &[(&str, &str)]) -> RunRequest {
    let mut request = request.clone();
    for (name, value) in options {
        request = request.with(name, *value);
    }
    request
}

/// The options as one line, such as `initial 2, data-layer true`.
fn label(options: &[(&str, &str)]) -> String {
    let pairs = options
        .iter()
        .map(|(name, value)| format!("{name} {value}"));
    pairs.collect::<Vec<_>>().join(", ")
}

/// The request's options as a scenario has them, each with its declared type.
fn scenario_options(request: &RunRequest) -> Result<BTreeMap<String, Value>, Failure> {
    let mut options = BTreeMap::new();
    for option in declared::all().filter(|option| !OPTIONS_OF_ONE_RUN.contains(&option.name)) {
        if let Some(given) = request.options.get(option.name) {
            options.insert(option.name.to_owned(), option.typed(given)?);
        }
    }
    Ok(options)
}
