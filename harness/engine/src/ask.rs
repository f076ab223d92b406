//! `harness scenario ask`: makes one tour on a cluster that stays up, so that the next attempt takes only seconds.
//!
//! This is for writing a check. No run is stored, and no checker judges the cluster.

mod record;
mod rewrite;

use std::{fs, path::Path, sync::Arc};

use harness_config::yaml::Document;
use harness_core::exit::Exit;
use harness_lab::{Node, lab::Lab, state::StateFolder};
use harness_run::{cancel::CancelLevel, saved};
use harness_workloads::{
    check::{
        Catalog, Check, CheckOrigin,
        asker::{Asker, Audience, Reply},
        situation::ClusterState,
        tour::{Tour, TourStop},
    },
    holdings,
    internal::CheckNeeds,
    membership::digest,
    systems::System,
};

use crate::{
    checkout::{Checkout, CheckoutBuilder},
    explore::{self, survey_settings},
    failure::{ClassifiedFailure, Failure},
    image,
    lab::{self, Afterwards, LabRequest},
    observer,
    options::change::can_have_holdings,
    request::RunRequest,
    run::PreparedRun,
};

/// The file in the lab's state that describes the cluster which was left running.
const STAMP: &str = "asked-cluster";

/// How a tour has ended.
#[derive(Default)]
pub struct AskEnd {
    /// Each reply that was as expected, after the file and the line of its step.
    pub passed: Vec<(String, Reply)>,
    /// `None` if the tour came to its end.
    pub stop: Option<TourStop>,
    /// The file and the line of each step whose expected answer was written.
    pub recorded: Vec<String>,
}

/// `name` is that of a check, or its file. With `records`, the answers are written into that file.
pub fn ask(
    request: &RunRequest,
    name: &str,
    records: bool,
    on_end: &mut dyn FnMut(AskEnd),
) -> Result<Exit, ClassifiedFailure> {
    let plain_run = PreparedRun::new(request)?;
    let tour = find(name, &plain_run)?;
    let check = &tour.check;
    if records {
        record::require_writable(check)?;
    }
    let mut all_up = check
        .circumstances
        .iter()
        .filter(|it| it.state == ClusterState::AllUp);
    let at = all_up.next().cloned().unwrap_or_default();
    let mut request = request.clone();
    request.options.extend(check.options.clone());
    for (option, value) in survey_settings::options_of(&at.setting).unwrap_or_default() {
        request = request.with(option, value);
    }
    if check.needs_holdings() && can_have_holdings(plain_run.config.system) {
        let option = holdings::OPTION.name.to_owned();
        request.options.entry(option).or_insert(true.into());
    }
    let run = PreparedRun::new(&request)?;
    explore::validate_steps(check, &run)?;
    let has = |word: &str| run.config.offer.has(word);
    let lacking = check.needs.iter().find(|word| !has(word));
    if let Some(word) = lacking.or_else(|| check.need_of_all_steps(has)) {
        let system = run.config.system.name;
        return Err(Failure::usage(format!(
            "{name} needs {word}, which this {system} lacks; choose another --system"
        ))
        .into());
    }

    if let Some(checkout) = Checkout::resolve(&request)? {
        request = CheckoutBuilder::default().build(&checkout)?.request;
    }
    let run = PreparedRun::new(&image::pinned(request)?)?;
    let spec = run.lab.as_ref().ok_or_else(|| {
        Failure::usage("system: a simulation has no nodes to ask; choose another")
    })?;
    lab::elevate_for(spec)?;
    let lab_request = LabRequest {
        command: "scenario ask",
        spec,
        inventory: run.config.lab.as_deref(),
        afterwards: Afterwards::Reuse,
        on_signal: |_, _| "harness: interrupted",
    };
    let exit = lab::with_lab(&lab_request, async |state, up, cancel| {
        let cluster = AskedCluster::on(up, state, &run, at.members);
        let asking = async {
            match records {
                true => record::record(&tour, &cluster).await,
                false => Ok(make(&tour, &*cluster.system, &cluster.ready(false).await?).await),
            }
        };
        let end: AskEnd = tokio::select! {
            end = asking => end?,
            () = cancel.reached(CancelLevel::Stop) => return Ok(Exit::Interrupted),
        };
        let exit = match end.stop.as_ref().map(|stop| &stop.reply) {
            None => Exit::Valid,
            Some(Ok(_)) => Exit::Invalid,
            Some(Err(_)) => Exit::Unknown,
        };
        on_end(end);
        Ok(exit)
    });
    Ok(exit?)
}

fn find(name: &str, run: &PreparedRun) -> Result<Tour, Failure> {
    if !name.contains(['/', '.']) {
        let catalog = Catalog::load(run.config.system.name, &run.config.check_folders)?;
        return catalog.tour(name).map_err(Failure::usage);
    }
    let checks = Check::all_in(&Document::read(Path::new(name))?, CheckOrigin::User)?;
    let [check] = &checks[..] else {
        return Err(Failure::usage(format!(
            "{name} has variants; write NAME-VARIANT, and give its folder with --checks"
        )));
    };
    let name = check.name.clone();
    let walks = Vec::new();
    Catalog { checks, walks }
        .tour(&name)
        .map_err(Failure::usage)
}

async fn make(tour: &Tour, system: &dyn System, audience: &Audience) -> AskEnd {
    let (asker, mut end) = (Asker::default(), AskEnd::default());
    let mut note = |index: usize, _: &Node, reply: &Reply| {
        if reply.difference.is_none() {
            end.passed
                .push((tour.check.place_of(&tour.check.steps[index]), reply.clone()));
        }
    };
    let made = tour.make(system, (&asker, audience), &mut note).await;
    AskEnd {
        stop: made.err(),
        ..end
    }
}

struct AskedCluster<'a> {
    system: Arc<dyn System>,
    nodes: &'a [Node],
    members: &'a [Node],
    state: &'a StateFolder,
    /// The system's options, as text.
    settings: String,
}

impl<'a> AskedCluster<'a> {
    fn on(up: &'a Lab, state: &'a StateFolder, run: &PreparedRun, members: usize) -> Self {
        let nodes = &up.nodes[..];
        let count = if run.config.offer.has("join") {
            members.min(nodes.len())
        } else {
            nodes.len()
        };
        Self {
            system: run.config.configured.on(nodes),
            nodes,
            members: &nodes[..count],
            state,
            settings: format!("{} {}", run.column(), run.config.configured.stored),
        }
    }

    /// Forms the cluster, unless an earlier call has left it running and no new one is wanted.
    async fn ready(&self, wants_new: bool) -> Result<Audience, Failure> {
        let file = self.state.root().join(STAMP);
        let stamp = self.stamp().await;
        if wants_new || stamp.is_none() || stamp != fs::read_to_string(&file).ok() {
            observer::note(&format!(
                "forming a cluster of {}; it stays up until the next run, or harness lab down",
                saved::names(self.members)
            ));
            saved::wipe(&self.system, self.nodes)
                .await
                .map_err(Failure::harness_of)?;
            self.system
                .form(self.members)
                .await
                .map_err(Failure::harness_of)?;
            // Without the stamp, the next call only takes longer.
            let _ = fs::write(&file, self.stamp().await.unwrap_or_default());
        }
        // The first member leads a new cluster.
        let own = self.members.get(1).or(self.members.first());
        Ok(Audience {
            own: own
                .cloned()
                .ok_or_else(|| Failure::usage("the lab has no nodes"))?,
            members: self.members.to_vec(),
        })
    }

    /// The settings and the members' processes, which any run would have replaced. `None` if a member does not run.
    async fn stamp(&self) -> Option<String> {
        let capabilities = self.system.capabilities();
        let (start, program) = (capabilities.start?, capabilities.program?);
        let mut stamp = digest(&self.settings);
        for node in self.members {
            start.is_running(node).await.ok().filter(|runs| *runs)?;
            stamp += &format!(" {}", program.newest_process(node).await.ok()??);
        }
        Some(stamp)
    }
}
