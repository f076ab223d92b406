//! The top of a report: the run's parameters, warnings, and the commands that repeat it.

use harness_core::{
    internal::has_own_folder,
    meta::{
        Meta,
        record::{self, MembershipSettings, RecordedConfig},
    },
    verdict::{COMPLETENESS, Verdict},
};

use super::{Model, ReportInput, fault::FaultTable};
use crate::{number, text, wall};

/// The warning in every output of a simulated run.
pub const SIMULATION: &str = "SIMULATION: no real node ran. This says something about the harness, and nothing about a real system.";

/// The `system` of a standalone history file. Its `workload` and options are then those of the checker.
pub const HISTORY_FILE: &str = "history file";

const NEMESIS_CHARS: usize = 80;
const LONG_COMMAND_CHARS: usize = 300;

/// A warning shown above the verdict.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Alarm {
    /// CSS class: `simulation`, `incomplete`, `interrupted`, `dirty`, `harness`.
    pub kind: &'static str,
    /// One or two words in capitals.
    pub word: &'static str,
    pub text: String,
}

/// The verdict and the run's parameters.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Headline {
    /// The verdict's word.
    pub word: &'static str,
    /// The verdict's glyph.
    pub glyph: &'static str,
    /// System and version in a few words: `dqlite 1.16.0`.
    pub system: String,
    /// All versions: name and version.
    pub versions: Vec<(String, String)>,
    pub workload: String,
    /// The nemeses, joined.
    pub nemesis: String,
    /// `5 nodes`.
    pub nodes: String,
    /// `60 s`; `12.4 s of 60 s` if the run was interrupted.
    pub duration: String,
    /// `0x5eed42`.
    pub seed: String,
    pub id: String,
    /// False for a standalone history file, which has no metadata.
    pub of_a_run: bool,
    /// Missing data that makes the verdict unknown: `n2 has not answered since 106 s`.
    pub gap: Option<String>,
    /// The verdict covers only a part of the plan.
    pub interrupted: bool,
    /// The generation of the system's version, if it has generations.
    pub generation: Option<String>,
    /// Wall-clock start time.
    pub started: String,
    pub folder: String,
}

impl Headline {
    pub(super) fn new(input: &ReportInput<'_>) -> Self {
        let meta = input.meta;
        let verdict = input.verdict.verdict;
        let versions: Vec<_> = meta
            .system_versions
            .iter()
            .map(|(name, version)| (text::clip(name, 60), text::clip(version, 80)))
            .collect();
        Self {
            word: verdict.as_str(),
            glyph: verdict.glyph(),
            system: system_line(meta),
            versions,
            generation: meta
                .system_generation
                .as_ref()
                .map(|it| text::clip(it, 100)),
            workload: text::clip(&meta.workload, 60),
            nemesis: nemesis_line(meta),
            nodes: number::counted(meta.nodes.len() as u64, "node"),
            duration: duration(meta),
            seed: number::seed(meta.seed),
            id: text::clip(&meta.id, 80),
            of_a_run: is_run(meta),
            gap: gap(input).filter(|_| verdict == Verdict::Unknown),
            interrupted: meta.interrupted,
            started: wall::utc(meta.started_wall_ns),
            folder: text::one_line(input.folder),
        }
    }

    /// `dqlite 1.16.0 · bank · partition · 5 nodes · 60 s · seed 0x5eed42`.
    pub fn line(&self) -> String {
        if !self.of_a_run {
            return format!("{} · {}", self.system, self.workload);
        }
        let caveats = self.interrupted.then_some("interrupted").into_iter();
        let caveats = caveats.chain(self.gap.as_deref());
        let seed = format!("seed {}", self.seed);
        let test = [&self.system, &self.workload, &self.nemesis];
        let parts = test.into_iter().chain([&self.nodes, &self.duration, &seed]);
        Vec::from_iter(caveats.chain(parts.map(String::as_str))).join(" · ")
    }
}

/// Describes data that the run failed to record, if any.
fn gap(input: &ReportInput<'_>) -> Option<String> {
    let mut results = input.verdict.results.iter();
    // A result without notes means that the checker itself could not run, which does not show a gap.
    let result =
        results.find(|result| result.checker == COMPLETENESS && !result.notes.is_empty())?;
    (result.verdict == Verdict::Unknown).then(|| text::clip(&result.summary, 200))
}

/// The planned duration of the load, and the actual one if the run was interrupted or had a single change.
fn duration(meta: &Meta) -> String {
    let asked = number::configured_seconds(meta.time_limit_s);
    let load = meta.phases.iter().find(|phase| phase.name == "load");
    let lasted_ns = load.and_then(|load| u64::try_from(load.end_ns? - load.start_ns).ok());
    if let Some(lasted_ns) = lasted_ns
        && MembershipSettings::of(meta).only.is_some()
    {
        return number::duration(lasted_ns);
    }
    match lasted_ns.filter(|_| meta.interrupted) {
        Some(lasted_ns) if (lasted_ns as f64) < meta.time_limit_s * number::NS_PER_S as f64 => {
            format!("{} of {asked}", number::duration(lasted_ns))
        }
        _ => asked,
    }
}

fn is_run(meta: &Meta) -> bool {
    meta.system != HISTORY_FILE
}

/// The version of the system, or that of its library, or of the first package whose name contains it. `None` if an own
/// build may have replaced the program.
pub(crate) fn own_version<'a>(
    system: &str,
    versions: &'a std::collections::BTreeMap<String, String>,
) -> Option<&'a String> {
    if has_own_folder(versions) {
        return None;
    }
    let containing = |part: &str| versions.iter().find(|(package, _)| package.contains(part));
    versions.get(system).or_else(|| {
        let package = containing(&format!("lib{system}")).or_else(|| containing(system));
        package.map(|(_, version)| version)
    })
}

/// The system's name with its version.
pub(crate) fn system_line(meta: &Meta) -> String {
    let name = text::clip(&meta.system, 60);
    // A checkout replaces files of the package, whose version would mislead.
    let of_package = own_version(&meta.system, &meta.system_versions).map(String::as_str);
    let own = meta.checkout_revision().or(of_package);
    match own {
        Some(version) => format!("{name} {}", text::clip(version, 80)),
        None => name,
    }
}

fn nemesis_line(meta: &Meta) -> String {
    if meta.nemesis.iter().all(|name| name == "none") {
        "nemesis none".to_owned()
    } else {
        // Prefer the option as given, with targets. Older runs store only the kinds, a scenario has faults
        // that the option does not name, and the path of a file of lanes says nothing.
        let config = RecordedConfig::of(meta);
        let is_scenario = config.scenario.is_some();
        let asked = config
            .nemesis
            .filter(|asked| !is_scenario && !asked.starts_with('@'));
        let asked = asked.unwrap_or_else(|| meta.nemesis.join(","));
        match asked.chars().count() > NEMESIS_CHARS {
            true => text::clip(&without_module_paths(&asked), NEMESIS_CHARS),
            false => text::one_line(asked.trim()),
        }
    }
}

/// `fn=github.com/lxc/lxd/lxd/cluster.Join` becomes `fn=cluster.Join`.
fn without_module_paths(nemesis: &str) -> String {
    let shortened = nemesis.split(',').map(|lane| match lane.split_once("fn=") {
        Some((before, name)) => format!("{before}fn={}", name.rsplit('/').next().unwrap_or(name)),
        None => lane.to_owned(),
    });
    shortened.collect::<Vec<_>>().join(",")
}

/// The warnings, most important first.
pub(super) fn alarms(input: &ReportInput<'_>, faults: &FaultTable) -> Vec<Alarm> {
    let meta = input.meta;
    let mut alarms = Vec::new();
    let mut add = |kind, word, text: String| alarms.push(Alarm { kind, word, text });
    if meta.simulated {
        let text = &SIMULATION["SIMULATION: ".len()..];
        add("simulation", "SIMULATION", text.to_owned());
    }
    // With an unknown verdict, the headline already shows the gap.
    if input.verdict.verdict != Verdict::Unknown
        && let Some(gap) = gap(input)
    {
        add("incomplete", "INCOMPLETE", text::full_stop(gap));
    }
    for failure in meta.harness_failures.iter().take(3) {
        let text = format!(
            "The harness itself failed, which says nothing about the system: {}",
            text::clip(failure, 300)
        );
        add("harness", "HARNESS FAILURE", text);
    }
    if meta.lab_dirty {
        let open = faults.rows.iter().filter(|row| row.open).count() as u64;
        let what = if open == 0 {
            "Faults".to_owned()
        } else {
            number::counted(open, "fault")
        };
        let text = format!(
            "{what} could not be healed. Heal the nodes before the next run: harness lab heal"
        );
        add("dirty", "LAB DIRTY", text);
    }
    if meta.interrupted {
        let text = "The run was interrupted; the verdict covers only what was recorded until then.";
        add("interrupted", "INTERRUPTED", text.to_owned());
    }
    alarms
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SuggestedCommand {
    /// What it does: `the same plan on a fresh cluster`.
    pub purpose: &'static str,
    /// One word for the terminal's margin: `repeat`.
    pub verb: &'static str,
    /// The line to type.
    pub line: String,
}

impl SuggestedCommand {
    /// Whether it takes more than about three lines of the page.
    pub(crate) fn is_long(&self) -> bool {
        self.line.chars().count() > LONG_COMMAND_CHARS
    }
}

/// How to repeat the run, and how to judge it again.
pub(super) fn commands(input: &ReportInput<'_>) -> Vec<SuggestedCommand> {
    let mut commands = Vec::new();
    if input.meta.lab_dirty {
        commands.push(SuggestedCommand {
            purpose: "First heal the nodes",
            verb: "heal",
            line: "harness lab heal".to_owned(),
        });
    }
    if !input.meta.repeat.is_empty() {
        let mut arguments = input.meta.repeat.iter();
        let words = Vec::from_iter(arguments.clone().map(|word| text::shell_word(word)));
        let names_files =
            !input.folder.is_empty() && arguments.any(|argument| argument.contains(input.folder));
        commands.push(SuggestedCommand {
            purpose: if names_files {
                "Run it again: the same plan from the same seed, on a fresh cluster. The command uses files in this run's folder; if you move the folder, harness show FOLDER prints the updated command"
            } else {
                "Run it again: the same plan from the same seed, on a fresh cluster"
            },
            verb: "repeat",
            line: format!("harness {}", words.join(" ")),
        });
    }
    let folder = text::shell_word(input.folder);
    if !input.meta.repeat.is_empty() && input.verdict.verdict == Verdict::Invalid {
        commands.push(SuggestedCommand {
            purpose: "Replay the recorded faults; --repeat N shows how often the failure returns",
            verb: "replay",
            line: format!("harness replay {folder}"),
        });
    }
    let line = if is_run(input.meta) {
        format!("harness check {folder}")
    } else {
        let options = match record::to_text(input.meta).as_str() {
            "" => String::new(),
            options => format!(" --options {}", text::shell_word(options)),
        };
        let checker = text::shell_word(&input.meta.workload);
        format!("harness check --checker {checker}{options} {folder}")
    };
    commands.push(SuggestedCommand {
        purpose: "Check the recorded history again, without a cluster",
        verb: "check",
        line,
    });
    commands
}

/// Commands that only the page offers: finding, comparing and sharing the run.
pub(crate) fn next_steps(model: &Model) -> Vec<SuggestedCommand> {
    let folder = text::shell_word(&model.headline.folder);
    let results_folder = match model.headline.folder.rsplit_once("/runs/") {
        Some((results, _)) => Some(results),
        None => model.headline.folder.starts_with("runs/").then_some("."),
    };
    let results = match results_folder {
        None | Some("results") => String::new(),
        Some(results) => format!(" --results {}", text::shell_word(results)),
    };
    let step = |purpose, verb, arguments: &str| SuggestedCommand {
        purpose,
        verb,
        line: format!("harness {verb} {arguments}"),
    };
    let mut steps = Vec::new();
    if let Some(first) = model.signatures.first() {
        let same = format!("--signature {}{results}", first.id);
        steps.extend([
            step("List the runs that failed the same way", "list", &same),
            step(
                "Reduce it to a smaller scenario",
                "shrink",
                &format!("{folder}{results}"),
            ),
            step("Write the text of a bug report", "issue", &folder),
        ]);
    }
    steps.push(step("Pack it into one archive", "export", &folder));
    // An exported run is among no others.
    if results_folder.is_some() {
        steps.push(step(
            "Compare it with the newest run, or name another",
            "compare",
            &format!("{folder} latest{results}"),
        ));
    }
    steps
}
