//! `harness campaign`: many runs from one file, with their failures grouped by signature.

use std::{path::Path, time::Duration};

use harness_config::options::positive_time;
use harness_core::{exit::Exit, length, seed::Seed};
use harness_engine::{
    campaign::{
        absolute, builds, execute,
        file::CampaignFile,
        merge,
        plan::{self, PlanOptions},
        stored::{self, StoredCampaign},
    },
    effects::StoredEffects,
    explore::{SurveyReport, default_overtime, execute_with_overtime, is_survey},
    failure::Failure,
    lab,
    pool::{Labs, Pool},
    results::{PAGE, display_path, known::KnownSignatures, origin, path_word},
};
use harness_report::{
    campaign::{CampaignPlan, CampaignState, text},
    number::counted,
    text::shell_word,
};
use harness_run::clock;
use serde_json::json;

use super::consent;
use crate::{
    args::{
        campaign::{CampaignArgs, CampaignCommand, CampaignOutput},
        consent::ConsentArgs,
    },
    terminal,
};

/// The flags that give a campaign its time and its labs, also when it is resumed.
pub(super) struct Allotment<'a> {
    pub budget: Option<&'a str>,
    /// Only an exploration has it.
    pub overtime: Option<Duration>,
    pub lab: Option<&'a Path>,
    pub jobs: Option<usize>,
}

pub fn campaign(args: CampaignArgs) -> Result<Exit, Failure> {
    let allotment = Allotment {
        budget: args.budget.as_deref(),
        overtime: None,
        lab: args.lab.as_deref(),
        jobs: args.jobs,
    };
    match (&args.command, &args.resume, &args.file) {
        (Some(CampaignCommand::Merge { shards, output }), ..) => conclude(
            &merge::merge(shards, &output.judgement(), &output.results)?,
            output,
        ),
        (Some(CampaignCommand::Report { campaign, output }), ..) => {
            let mut campaign = open(campaign, output)?;
            campaign.reread_runs();
            campaign.observe_runs();
            let exit = conclude(&campaign, output)?;
            // Like `harness report`, unless a verdict was asked for.
            Ok(output.fail_on.map_or(Exit::Valid, |_| exit))
        }
        (Some(CampaignCommand::Export(args)), ..) => super::export::campaign(args),
        (None, Some(which), _) => resume(which, &allotment, args.consent, &args.output),
        (None, None, Some(file)) => start(file, &allotment, &args),
        (None, None, None) => Err(Failure::usage("name a campaign's file")),
    }
}

fn start(path: &Path, allotment: &Allotment<'_>, args: &CampaignArgs) -> Result<Exit, Failure> {
    if path == Path::new("report") && !path.is_file() {
        return Err(Failure::usage(
            "write the options after the subcommand: harness campaign report --results DIR",
        ));
    }
    let file = CampaignFile::read(path)?;
    // A mistake in the lab's file must not be blamed on a combination of the matrix.
    Labs::of(false, args.lab.as_deref())?;
    let options = PlanOptions {
        max_runs: args.max_runs,
        first_seed: args.first_seed,
        shard: args.shard,
        lab: args.lab.as_deref(),
    };
    let mut plan = plan::plan(&file, &options)?;
    let (labs, known) = complete(&mut plan, allotment, &args.output)?;
    let known = known.unwrap_or_default();
    if args.dry_run {
        print_warnings(&known);
        print_plan(&plan, args.output.json);
        return Ok(Exit::Valid);
    }
    builds::build_all(&mut plan)?;
    begin(
        plan,
        (labs, known),
        Some(file.text()),
        allotment,
        &args.output,
    )
}

/// Adds the flags to a new plan. Returns its labs, and its known signatures if it has a file of them.
pub(super) fn complete(
    plan: &mut CampaignPlan,
    allotment: &Allotment<'_>,
    output: &CampaignOutput,
) -> Result<(AllottedLabs, Option<KnownSignatures>), Failure> {
    output.judgement().apply(plan, &output.results)?;
    let known = plan
        .known
        .as_deref()
        .map(KnownSignatures::read)
        .transpose()?;
    Ok((allot(allotment, plan)?, known))
}

/// `source` is the text of the campaign's file.
pub(super) fn begin(
    mut plan: CampaignPlan,
    (labs, known): (AllottedLabs, KnownSignatures),
    source: Option<&str>,
    allotment: &Allotment<'_>,
    output: &CampaignOutput,
) -> Result<Exit, Failure> {
    let pool = labs.open_pool(&plan)?;
    plan.started_wall_ns = clock::wall_ns();
    let campaign = StoredCampaign::create(&output.results, plan, known)?;
    origin::mark(&campaign.folder);
    source.map_or(Ok(()), |text| campaign.write(stored::SOURCE, text))?;
    run(campaign, pool, labs.kind, allotment.overtime, output)
}

pub(super) fn resume(
    which: &Path,
    allotment: &Allotment<'_>,
    consent: ConsentArgs,
    output: &CampaignOutput,
) -> Result<Exit, Failure> {
    let mut campaign = open(which, output)?;
    builds::require_builds(&campaign.plan)?;
    campaign.observe_runs();
    let labs = allot(allotment, &mut campaign.plan)?;
    let mut effects = StoredEffects::of(&campaign.folder);
    for configuration in &campaign.plan.configurations {
        let request = plan::request(configuration, 0, campaign.plan.lab.as_deref());
        let has_given_lab = allotment.lab.is_some() && !configuration.simulated;
        effects.add_run(&request, has_given_lab.then_some("lab").as_slice());
        if let Some(base) = campaign
            .plan
            .exploration
            .as_ref()
            .and_then(|exploration| exploration.base.as_ref())
        {
            effects.add_run(&request.on_base(base), &["lab"]);
        }
    }
    if let Some(exploration) = &mut campaign.plan.exploration {
        // A folder from elsewhere must not name a file to overwrite.
        exploration.kept_file.take_if(|_| !effects.is_recorded_here);
    }
    consent::confirm(&effects, consent)?;
    let pool = labs.open_pool(&campaign.plan)?;
    campaign.plan.state = CampaignState::Unfinished;
    campaign.plan.missing_shards.clear();
    campaign.save()?;
    run(campaign, pool, labs.kind, allotment.overtime, output)
}

fn open(which: &Path, output: &CampaignOutput) -> Result<StoredCampaign, Failure> {
    let folder = stored::find(which, &output.results)?;
    let mut campaign = StoredCampaign::open(&folder, output.known.as_deref())?;
    let results = campaign.results().to_owned();
    output.judgement().apply(&mut campaign.plan, &results)?;
    Ok(campaign)
}

/// The labs of a plan, and who chooses their number.
#[derive(Clone, Copy)]
pub(super) struct AllottedLabs {
    pub kind: Labs,
    /// If not, the pool keeps to the plan's `jobs`.
    follows_load: bool,
}

impl AllottedLabs {
    fn open_pool(self, plan: &CampaignPlan) -> Result<Pool, Failure> {
        if self.follows_load {
            Pool::open_following_load(plan.jobs, most_runs(plan))
        } else {
            Pool::open(self.kind, plan.jobs)
        }
    }
}

fn most_runs(plan: &CampaignPlan) -> usize {
    match &plan.exploration {
        Some(exploration) => exploration.max_episodes.unwrap_or(usize::MAX),
        None => plan.own_runs().count(),
    }
}

/// Settles time budget, lab and the number of runs at once.
fn allot(args: &Allotment<'_>, plan: &mut CampaignPlan) -> Result<AllottedLabs, Failure> {
    if let Some(budget) = args.budget {
        plan.budget_ms = Some(length::ms(positive_time("budget", budget)?));
    }
    plan.lab = args.lab.map(absolute).or(plan.lab.take());
    let labs = Labs::of(
        plan.configurations.iter().all(|it| it.simulated),
        plan.lab.as_deref(),
    )?;
    let providers = plan
        .configurations
        .iter()
        .map(|it| it.options.get("provider").map(String::as_str));
    let labs = providers.fold(labs, Labs::with_provider);
    let default_jobs = harness_engine::explore::default_jobs(plan, labs);
    // A campaign that had fewer labs than this machine takes keeps that number when it is resumed.
    let earlier_jobs = Some(plan.jobs).filter(|jobs| (1..default_jobs).contains(jobs));
    let chosen_jobs = args.jobs.or(earlier_jobs);
    plan.jobs = chosen_jobs
        .unwrap_or(default_jobs)
        .min(most_runs(plan))
        .max(1);
    // The nodes of a lab's file may be on another machine, whose load is not known here.
    let are_local_containers = plan.lab.is_none()
        && labs
            == Labs::PerSlot {
                are_machines: false,
            };
    Ok(AllottedLabs {
        kind: labs,
        follows_load: chosen_jobs.is_none() && are_local_containers,
    })
}

fn run(
    mut campaign: StoredCampaign,
    pool: Pool,
    labs: Labs,
    overtime: Option<Duration>,
    output: &CampaignOutput,
) -> Result<Exit, Failure> {
    campaign.write_reports()?;
    let page = display_path(&campaign.folder).join(PAGE);
    let exploration = campaign.plan.exploration.as_ref();
    let has_base = exploration.is_some_and(|exploration| exploration.base.is_some());
    let overtime = has_base.then(|| overtime.unwrap_or(default_overtime(&campaign.plan)));
    terminal::eprint(&format!(
        "{}\npage  {}",
        outline(&campaign.plan, overtime),
        page.display()
    ));
    let executed = match overtime {
        Some(overtime) => execute_with_overtime(&mut campaign, &pool, labs, overtime),
        None => execute::execute(&mut campaign, &pool, labs),
    };
    campaign.plan.jobs = pool.peak_jobs();
    let interrupted = pool.is_interrupted();
    let closed = pool.close();
    let exit = conclude(&campaign, output);
    match executed.and(closed).and(exit)? {
        _ if interrupted => Ok(Exit::Interrupted),
        exit => Ok(exit),
    }
}

/// Stores the campaign, writes its reports, and prints its summary.
fn conclude(campaign: &StoredCampaign, output: &CampaignOutput) -> Result<Exit, Failure> {
    print_warnings(&campaign.known);
    campaign.save()?;
    let summary = campaign.write_reports()?;
    let folder = display_path(&campaign.folder).display().to_string();
    let survey = SurveyReport::read(&campaign.folder)?;
    let is_survey_alone = campaign.plan.exploration.as_ref().is_some_and(is_survey);
    if output.json {
        let mut all = json!(summary);
        if let Some(survey) = &survey {
            all["survey"] = json!(survey);
        }
        all["report"] = json!(format!("{folder}/{PAGE}"));
        all["folder"] = json!(folder);
        crate::json::print(all);
    } else {
        print_survey(survey.as_ref(), is_survey_alone);
        let annotations = output.annotations.then(|| campaign.annotations(&summary));
        for line in annotations
            .transpose()?
            .into_iter()
            .flatten()
            .chain(text::terminal(&summary))
        {
            terminal::print(&line);
        }
        terminal::print(&format!("  page    {folder}/{PAGE}"));
        if let Some(lab) = lab_of_findings(&campaign.plan) {
            terminal::print(&format!(
                "  lab     add --lab {} to try a failure where it was found",
                path_word(lab)
            ));
        }
        if summary.state == CampaignState::Unfinished
            || (summary.state == CampaignState::Complete
                && summary.counts.errors > 0
                && summary.exploration.is_none())
        {
            terminal::print(&format!(
                "  resume  harness campaign --resume {}",
                shell_word(&folder)
            ));
        }
    }
    campaign.add_to_history(&summary)?;
    if campaign.results() != campaign.folder {
        harness_engine::results::catalog::refresh_index(campaign.results());
    }
    let has_survey_gaps = is_survey_alone && survey.is_none_or(|survey| survey.has_gaps());
    Ok(match summary.exit(campaign.plan.fail_on_known) {
        Exit::Valid if has_survey_gaps => Exit::Unknown,
        exit => exit,
    })
}

/// A survey on its own lists every situation. Before a search, only the problems are worth the space.
fn print_survey(survey: Option<&SurveyReport>, is_alone: bool) {
    let lines = match survey {
        Some(survey) if is_alone => survey.lines(),
        Some(survey) => survey.lines_of_problems(),
        None => Vec::new(),
    };
    for line in lines {
        terminal::print(&line);
    }
}

/// The lab's file, if there are findings and their scenarios cannot name it.
fn lab_of_findings(plan: &CampaignPlan) -> Option<&Path> {
    let has_findings = !plan.exploration.as_ref()?.result.findings.is_empty();
    let lab = plan.lab.as_deref();
    lab.filter(|file| has_findings && !lab::is_built_in_file(file))
}

fn print_warnings(known: &KnownSignatures) {
    for warning in &known.warnings {
        terminal::eprint(&format!("warning: {warning}"));
    }
}

/// `overtime` is set for an exploration with a base.
pub(super) fn outline(plan: &CampaignPlan, overtime: Option<Duration>) -> String {
    let overtime = overtime
        .filter(|time| !time.is_zero())
        .map(|time| format!(", and {} more to decide a failure", length::write(time)));
    let shard = plan.shard.map(|shard| format!(", shard {shard}"));
    let budget = plan
        .budget_ms
        .map(|ms| format!(", for at most {}", length::write(Duration::from_millis(ms))));
    let (kind, runs) = match &plan.exploration {
        Some(exploration) => ("", format!("seed {}", Seed(exploration.seed))),
        None => {
            let runs = counted(plan.own_runs().count() as u64, "run");
            let configurations = counted(plan.configurations.len() as u64, "configuration");
            ("campaign ", format!("{runs} of {configurations}"))
        }
    };
    format!(
        "{kind}{}{}: {runs}, {} at once{}{}",
        plan.name,
        shard.unwrap_or_default(),
        plan.jobs,
        budget.unwrap_or_default(),
        overtime.unwrap_or_default()
    )
}

fn print_plan(plan: &CampaignPlan, as_json: bool) {
    if as_json {
        let runs = plan.own_runs().map(|(number, run)| {
            json!({ "number": number, "configuration": run.configuration, "seed": Seed(run.seed).to_string() })
        });
        return crate::json::print(json!({
            "name": plan.name, "shard": plan.shard, "jobs": plan.jobs, "budget_ms": plan.budget_ms,
            "configurations": plan.configurations, "runs": runs.collect::<Vec<_>>(),
        }));
    }
    for (number, run) in plan.own_runs() {
        let label = &plan.configurations[run.configuration].label;
        terminal::print(&format!("{number:4}  {label} · seed {}", Seed(run.seed)));
    }
    terminal::print(&outline(plan, None));
}
