//! `harness explain`: looks up a name in the catalogues of invariants, exit codes, faults, anomalies,
//! checkers, terms and signatures. It needs no lab and no run.

mod further_terms;

use std::{collections::BTreeMap, path::Path};

use harness_checkers::{logs::patterns::PATTERNS, registry, txn};
use harness_core::{
    exit::Exit, membership::invariants::INVARIANTS, order::InsertAll, suggest, verdict::Severity,
};
use harness_engine::{
    failure::Failure,
    results::{
        self,
        catalog::Catalog,
        known::{KnownSignature, KnownSignatures},
    },
};
use harness_nemesis::{catalog, faults};
use harness_report::{
    glossary::{self, FINDINGS},
    runs::index::IndexedRun,
    signature::ID_DIGITS,
    text::{capital, full_stop},
};
use harness_run::{load::LoadedRun, store::RunFolder};
use serde_json::{Value, json};

use self::further_terms::FURTHER_TERMS;
use super::faults::{PIPE_COLUMNS, row};
use crate::{BISECT_SKIP, args::explain::ExplainArgs, terminal};

/// Maximum number of names suggested for an unknown one.
const SUGGESTION_LIMIT: usize = 6;

/// Each exit code with its meaning and what to do next.
const EXITS: [(Exit, &str, &str); 7] = [
    (
        Exit::Valid,
        "Valid: no checker found a violation, or the command succeeded. For a scenario: not reproduced.",
        "harness show prints what the run exercised; a valid run does not prove the system correct",
    ),
    (
        Exit::Invalid,
        "Invalid: a checker found a violation. For a scenario: reproduced.",
        "harness show prints the anomalies, the path of the report and the command that repeats the run",
    ),
    (
        Exit::Unknown,
        "Unknown: no violation was found, but a checker could not decide. Also a failed check of harness doctor, or a node that is down in harness lab status.",
        "harness show prints what was missing, and the report says how to get it",
    ),
    (
        Exit::LabDirty,
        "Faults are left on the nodes.",
        "harness lab heal",
    ),
    (
        Exit::Interrupted,
        "Interrupted by a signal, after healing.",
        "harness check latest judges what was recorded until then",
    ),
    (
        Exit::Usage,
        "Bad usage or configuration.",
        "the message names the option or the file and line; harness run --dry-run shows where each value comes from",
    ),
    (
        Exit::HarnessFailure,
        "The harness failed, or the cluster could not be formed. This is no verdict on the system.",
        "harness doctor shows what the machines lack; the nodes' logs are under logs/ in the run's folder",
    ),
];

pub(super) struct Topic {
    pub kind: &'static str,
    pub name: String,
    pub meaning: String,
    /// Keys as in `--json`, with their texts.
    details: Vec<(&'static str, String)>,
}

impl Topic {
    fn new(kind: &'static str, name: impl ToString, meaning: &str) -> Self {
        Self {
            kind,
            name: name.to_string(),
            meaning: full_stop(capital(meaning)),
            details: Vec::new(),
        }
    }

    /// Adds a detail unless it is empty.
    fn with(mut self, key: &'static str, text: impl Into<String>) -> Self {
        let text = text.into();
        if !text.is_empty() {
            self.details.push((key, text));
        }
        self
    }

    /// The text of a detail, or an empty one.
    pub fn detail(&self, key: &str) -> &str {
        let found = self.details.iter().find(|(own, _)| *own == key);
        found.map_or("", |(_, text)| text)
    }

    fn to_json(&self) -> Value {
        let details: BTreeMap<_, _> = self.details.iter().cloned().insert_all();
        json!({ "kind": self.kind, "name": self.name, "meaning": self.meaning, "details": details })
    }

    fn page(&self, columns: usize) -> String {
        let mut page = format!("{} ({}):\n", self.name, self.kind.replace('-', " "));
        page += &row("meaning", &self.meaning, columns);
        for (key, text) in &self.details {
            page += &row(&key.replace('_', " "), text, columns);
        }
        page
    }
}

pub fn explain(args: ExplainArgs) -> Result<Exit, Failure> {
    let mut all = topics();
    all.extend(
        args.name
            .first()
            .and_then(|id| signature(id, &args.results)),
    );
    let found = match args.name.as_slice() {
        [] => all.iter().collect(),
        words => look_up(&all, &words.join(" "))?,
    };
    let columns = terminal::stdout_columns().unwrap_or(PIPE_COLUMNS);
    if args.json {
        crate::json::print(found.iter().map(|topic| topic.to_json()).collect());
    } else if args.name.is_empty() {
        terminal::print("harness explain NAME explains any of these:");
        for group in all.chunk_by(|one, next| one.kind == next.kind) {
            let names = list(group.iter().map(|topic| topic.name.as_str()));
            terminal::print("");
            terminal::print_lines(&row(&group[0].kind.replace('-', " "), &names, columns));
        }
    } else {
        let pages: Vec<String> = found.iter().map(|topic| topic.page(columns)).collect();
        terminal::print_lines(&pages.join("\n"));
    }
    Ok(Exit::Valid)
}

/// Every topic of that name: `linearizable` is a checker and a term.
fn look_up<'a>(all: &'a [Topic], typed: &str) -> Result<Vec<&'a Topic>, Failure> {
    let normal = typed.trim().to_lowercase().replace([' ', '_'], "-");
    // Accept an item of `--nemesis`, and `exit code 2`.
    let name = normal.split([':', '/', '@']).next().unwrap_or_default();
    let name = name.trim_start_matches("exit-").trim_start_matches("code-");
    let names = [name, registry::resolve(name).0];
    let is_named = |topic: &&Topic| {
        names
            .iter()
            .any(|name| topic.name.eq_ignore_ascii_case(name))
    };
    let found: Vec<&Topic> = all.iter().filter(is_named).collect();
    if !found.is_empty() {
        return Ok(found);
    }
    let is_singular = |topic: &&Topic| {
        topic.kind == "term" && name.strip_suffix('s') == Some(topic.name.as_str())
    };
    if let Some(term) = all.iter().find(is_singular) {
        return Ok(vec![term]);
    }
    if name.parse::<i64>().is_ok() {
        let codes = Vec::from_iter(exit_codes().map(|topic| topic.name)).join(", ");
        return Err(Failure::usage(format!(
            "{name} is not one of the harness's own exit codes ({codes}); harness lab exec passes on that of its \
             command, or 124 after a timeout, and a shell reports 128 + N for a process killed by signal N"
        )));
    }
    if let Some(ours) = harness_nemesis::faults::instead_of(name) {
        return Err(Failure::usage(format!(
            "nothing is called {typed:?}; {ours}"
        )));
    }
    let known = all.iter().map(|topic| topic.name.as_str());
    let nearest = suggest::nearest(name, known.clone());
    let longer = known.filter(|known| {
        name.len() > 1 && Some(*known) != nearest && known.to_lowercase().contains(name)
    });
    let hint = match list(nearest.into_iter().chain(longer).take(SUGGESTION_LIMIT)).as_str() {
        "" => String::new(),
        similar => format!(" did you mean {similar}?"),
    };
    Err(Failure::usage(format!(
        "nothing is called {typed:?};{hint} harness explain lists all names"
    )))
}

/// `None` unless this is the id of a known defect or of a stored run's signature.
fn signature(id: &str, results: &Path) -> Option<Topic> {
    let id = Some(id.to_lowercase())
        .filter(|id| id.len() == ID_DIGITS && id.bytes().all(|digit| digit.is_ascii_hexdigit()))?;
    let runs = Catalog::open(results).runs().unwrap_or_default();
    let stored = runs.iter().flat_map(|run| &run.signatures);
    let seen: Vec<_> = stored.filter(|signature| signature.id == id).collect();
    let mut entries: Vec<_> = KnownSignatures::built_in().with_id(&id).collect();
    if entries.is_empty() {
        entries.extend(entry_in_newest_run(&id, &runs, results));
    }
    let known = || entries.iter().copied();
    let mut titles: Vec<String> = known().map(KnownSignature::name).collect();
    titles.dedup();
    let words = known().find_map(|entry| entry.meaning(&id)).unwrap_or("");
    let meaning = match seen.first() {
        Some(signature) => glossary::find(&signature.kind).map_or(&*signature.words, |it| it.help),
        None => titles.first()?,
    };
    let topic = Topic::new("signature", &id, meaning)
        .with("words", seen.first().map_or(words, |one| &one.words))
        .with("known_as", titles.join("; or: "))
        .with(
            "link",
            list(known().filter_map(|entry| entry.link.as_deref())),
        )
        .with("runs", seen.len().to_string());
    let command = format!("harness list --signature {id}{}", results::flag(results));
    Some(topic.with("command", command))
}

/// The known defect that the newest run with this signature shows. An entry that has words in place of an id can be
/// found only through a run. `runs` has the newest first.
fn entry_in_newest_run(
    id: &str,
    runs: &[IndexedRun],
    results: &Path,
) -> Option<&'static KnownSignature> {
    let (run, signature) = runs.iter().find_map(|run| {
        let signature = run.signatures.iter().find(|signature| signature.id == id)?;
        Some((run, signature))
    })?;
    let stored = LoadedRun::load_with_logs(RunFolder::at(&results.join(&run.folder))).ok()?;
    KnownSignatures::built_in().find_in(&stored, signature)
}

fn list<'a>(names: impl IntoIterator<Item = &'a str>) -> String {
    names.into_iter().collect::<Vec<_>>().join(", ")
}

/// All topics, grouped by kind.
pub(super) fn topics() -> Vec<Topic> {
    let check = |name: &str| format!("harness check --checker {name} latest");
    let mut all = Vec::new();
    all.extend(INVARIANTS.iter().map(|invariant| {
        let group = invariant.group;
        Topic::new("invariant", invariant.name, invariant.says)
            .with("group", format!("{}: {}", group.name(), group.help()))
            .with("witnesses", witnesses_of(invariant.name))
            .with("command", check(invariant.name))
    }));
    all.extend(exit_codes());
    all.extend(faults::FAULTS.all().iter().map(|fault| {
        Topic::new("fault", fault.name, fault.summary)
            .with("evidence", fault.evidence)
            .with("heal", fault.heal)
            .with(
                "options",
                list(fault.options.iter().map(|option| option.name)),
            )
            .with(
                "targets",
                list(
                    catalog::targets(fault)
                        .iter()
                        .map(|target| target.word.as_str()),
                ),
            )
            .with("command", format!("harness faults {}", fault.name))
    }));
    all.extend(anomalies());
    all.extend(registry::all().map(|info| {
        Topic::new("checker", info.name, info.about)
            .with("models", list((info.models)()))
            .with("options", list((info.options)()))
            .with("command", check(info.name))
    }));
    let terms = glossary::TERMS.iter();
    all.extend(terms.map(|term| Topic::new("term", term.word.replace(' ', "-"), term.help)));
    let of_manual = glossary::MANUAL_TERMS.iter().chain(FURTHER_TERMS);
    all.extend(of_manual.map(|(name, meaning)| Topic::new("term", name, meaning)));
    all
}

fn exit_codes() -> impl Iterator<Item = Topic> {
    let skipped = (
        BISECT_SKIP,
        "Only with --bisect: git should skip this commit. It does not build, its cluster does not form, or the result is unknown.",
        "the output before it says which; without --bisect, the command exits with the code of that cause",
    );
    let mut all = Vec::from(EXITS.map(|(exit, meaning, next)| (exit.code(), meaning, next)));
    all.push(skipped);
    all.sort_unstable();
    all.into_iter()
        .map(|(code, meaning, next)| Topic::new("exit-code", code, meaning).with("next_step", next))
}

fn witnesses_of(checker: &str) -> String {
    let own = FINDINGS.iter().filter(|(_, by)| by.contains(&checker));
    let described = own.map(|(term, _)| format!("{}: {}", term.word, term.help));
    described.collect::<Vec<_>>().join(" ")
}

fn anomalies() -> impl Iterator<Item = Topic> {
    let transactional = txn::anomalies().into_iter().filter_map(|(name, models)| {
        let order = match name.rsplit('-').next() {
            Some("process") => "it shows only if each process's transactions must keep their order",
            Some("realtime") => {
                "it shows only if a transaction must follow all that ended before it began"
            }
            _ => "",
        };
        let topic = Topic::new("anomaly", &name, glossary::find(&name)?.help);
        let stronger = (!models.is_empty()).then_some("and every stronger model");
        let models = list(models.into_iter().chain(stronger));
        Some(topic.with("order", order).with("forbidden_by", models))
    });
    let others = FINDINGS.iter().map(|(term, checkers)| {
        Topic::new("anomaly", term.word, term.help).with("found_by", checkers.join(", "))
    });
    let logged = PATTERNS.iter().map(|pattern| {
        let effect = match pattern.severity {
            Severity::Error => "invalid",
            Severity::Warning => "a warning only",
            Severity::Info => "a note only",
        };
        Topic::new("anomaly", pattern.kind, pattern.title)
            .with("found_by", "logs")
            .with("verdict", format!("{effect}: {}", pattern.why))
            .with("pattern", pattern.regex)
    });
    transactional.chain(others).chain(logged)
}
