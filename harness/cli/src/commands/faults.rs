//! `harness faults`: lists or describes faults, and reports whether the running lab supports them.

use std::collections::BTreeMap;

use harness_core::exit::Exit;
use harness_engine::{
    failure::{Failure, chain},
    lab::{elevate_to_read, failure as lab_failure},
    options::faults::lacking_option,
};
use harness_lab::{lab::Lab, provider::LabError, state::StateFolder};
use harness_nemesis::{
    catalog,
    fault::{Fault, Offer},
    faults,
};
use harness_workloads::systems;
use serde_json::{Value, json};

use super::points::system_capabilities;
use crate::{args::FaultsArgs, terminal};

/// Text width when stdout is not a terminal.
pub(super) const PIPE_COLUMNS: usize = 110;
/// Width of the column of names and labels.
const LABEL_COLUMNS: usize = 18;

/// Whether the running lab supports a fault.
enum LabSupport {
    /// No lab is up, or it does not answer.
    NoLab,
    /// Every node supports it. The text describes the fallback, if one is used.
    Supported(Option<String>),
    /// The system or some nodes lack something: pairs of nodes and reason, and a remedy.
    Unsupported(Vec<(String, String)>, Option<String>),
}

pub fn faults(args: &FaultsArgs) -> Result<Exit, Failure> {
    let wanted = select_faults(&args.only)?;
    // Reject a bad system name even if no lab is up.
    system_capabilities(&args.system, &[])?;
    elevate_to_read()?;
    let state = StateFolder::locate_from_environment().map_err(Failure::usage_of)?;
    let lab = match Lab::load(&state) {
        Ok(lab) => Some(lab),
        Err(LabError::NoLab) => None,
        Err(error) => return Err(lab_failure(&error)),
    };
    let up = lab.is_some();
    let support = match lab {
        None => BTreeMap::new(),
        Some(lab) => {
            harness_engine::lab::runtime()?.block_on(query_support(&lab, &args.system, &wanted))?
        }
    };
    let support = |name: &str| support.get(name).unwrap_or(&LabSupport::NoLab);
    if args.json {
        let faults: Vec<Value> = wanted
            .iter()
            .map(|fault| to_json(fault, support(fault.name)))
            .collect();
        let all = json!({
            "system": args.system,
            "lab": up,
            "faults": faults,
        });
        crate::json::print(all);
        return Ok(Exit::Valid);
    }
    let columns = terminal::stdout_columns().unwrap_or(PIPE_COLUMNS);
    if args.only.is_empty() {
        terminal::print("Faults:");
        for fault in &wanted {
            terminal::print_lines(&list_entry(fault, support(fault.name), columns));
        }
        terminal::print("");
        terminal::print_lines(catalog::SYNTAX);
    } else {
        let pages: Vec<String> = wanted
            .iter()
            .map(|fault| details(fault, support(fault.name), columns))
            .collect();
        terminal::print_lines(&pages.join("\n"));
    }
    if !up {
        terminal::eprint(
            "no lab is up; after harness lab up, this also shows which faults its nodes support",
        );
    }
    Ok(Exit::Valid)
}

fn select_faults(only: &[String]) -> Result<Vec<&'static Fault>, Failure> {
    if only.is_empty() {
        return Ok(faults::FAULTS.all().to_vec());
    }
    let one = |word: &String| {
        // Use the parser of `--nemesis`, for the same suggestions.
        let lanes = harness_nemesis::plan::parse(word);
        let lanes = lanes.map_err(Failure::usage_of)?;
        let lane = lanes.first();
        let lane = lane.ok_or_else(|| {
            Failure::usage("expected the name of a fault; harness faults lists them")
        })?;
        Ok(lane.kind)
    };
    only.iter().map(one).collect()
}

async fn query_support(
    lab: &Lab,
    system: &str,
    wanted: &[&'static Fault],
) -> Result<BTreeMap<&'static str, LabSupport>, Failure> {
    let capabilities = system_capabilities(system, &lab.nodes)?;
    let mut all = BTreeMap::new();
    // Otherwise each fault would wait for the same dead node.
    if let Err(error) = lab.connect().await {
        terminal::eprint(&format!(
            "cannot ask the lab which faults it supports: {}",
            chain(&error)
        ));
        lab.close().await;
        return Ok(all);
    }
    for fault in wanted {
        let missing = fault.missing(&capabilities, false);
        let lacking = systems::given(system)
            .ok()
            .and_then(|system| lacking_option(system, fault));
        let support = if let Some((reason, remedy)) = lacking {
            LabSupport::Unsupported(vec![("every node".to_owned(), reason)], Some(remedy))
        } else if missing.is_empty() {
            merge_offers(fault.offers(&lab.nodes, &capabilities).await)
        } else {
            let reason = format!("{system} offers no {}", missing.join(" and no "));
            LabSupport::Unsupported(vec![("every node".to_owned(), reason)], None)
        };
        all.insert(fault.name, support);
    }
    lab.close().await;
    Ok(all)
}

/// Groups the nodes that lack support by reason.
fn merge_offers(offers: Vec<(String, Offer)>) -> LabSupport {
    let mut reasons: BTreeMap<String, Vec<String>> = BTreeMap::new();
    let (mut remedy, mut fallback) = (None, None);
    for (node, offer) in offers {
        match offer {
            Offer::Offered(how) => fallback = how.or(fallback),
            Offer::Lacking(lack) => {
                remedy = lack.remedy.or(remedy);
                reasons.entry(lack.reason).or_default().push(node);
            }
            Offer::Unknown(why) => reasons.entry(why).or_default().push(node),
        }
    }
    if reasons.is_empty() {
        return LabSupport::Supported(fallback);
    }
    let by_nodes = |(reason, nodes): (String, Vec<String>)| (nodes.join(" "), reason);
    LabSupport::Unsupported(reasons.into_iter().map(by_nodes).collect(), remedy)
}

fn system_needs(fault: &Fault) -> String {
    let names: Vec<&str> = fault.needs.system.iter().map(|need| need.name()).collect();
    names.join(", ")
}

fn to_json(fault: &Fault, support: &LabSupport) -> Value {
    let options: Vec<Value> = fault
        .options
        .iter()
        .map(|option| {
            json!({
                "name": option.name, "default": option.default, "meaning": option.meaning,
                "values": option.values(),
            })
        })
        .collect();
    let targets: Vec<Value> = catalog::targets(fault)
        .iter()
        .map(|target| json!({ "word": target.word, "meaning": target.meaning }))
        .collect();
    let fallback = match support {
        LabSupport::Supported(fallback) => fallback.clone(),
        _ => None,
    };
    let (offered, lacking, remedy) = match support {
        LabSupport::NoLab => (Value::Null, Vec::new(), None),
        LabSupport::Supported(_) => (true.into(), Vec::new(), None),
        LabSupport::Unsupported(reasons, remedy) => {
            let reasons = reasons.iter();
            let reasons = reasons.map(|(nodes, why)| json!({ "nodes": nodes, "reason": why }));
            (false.into(), reasons.collect(), remedy.clone())
        }
    };
    json!({
        "fault": fault.name, "summary": fault.summary, "evidence": fault.evidence, "heal": fault.heal,
        "needs": system_needs(fault), "node_needs": fault.needs.node, "options": options, "targets": targets,
        "offered": offered, "way": fallback, "lacking": lacking, "mend": remedy,
    })
}

/// A label, and text that is wrapped in a column beside it.
pub(super) fn row(label: &str, text: &str, columns: usize) -> String {
    let (mut rows, mut line) = (String::new(), format!("  {label:LABEL_COLUMNS$}"));
    for (index, word) in text.split(' ').enumerate() {
        if index > 0 && line.chars().count() + word.chars().count() >= columns {
            rows += &(line + "\n");
            line = " ".repeat(2 + LABEL_COLUMNS);
        }
        line += &format!(" {word}");
    }
    rows + &line + "\n"
}

/// The name and the summary up to its first semicolon.
fn list_entry(fault: &Fault, support: &LabSupport, columns: usize) -> String {
    let summary = fault.summary.split("; ").next().unwrap_or_default();
    let mark = match support {
        LabSupport::Unsupported(..) => "[unsupported here] ",
        _ => "",
    };
    row(fault.name, &format!("{mark}{summary}"), columns)
}

fn details(fault: &Fault, support: &LabSupport, columns: usize) -> String {
    let row = |label: &str, text: &str| row(label, text, columns);
    let mut page = format!("{}:\n", fault.name);
    for (label, text) in [
        ("effect", fault.summary),
        ("evidence", fault.evidence),
        ("heal", fault.heal),
        ("system needs", &system_needs(fault)),
        ("nodes need", fault.needs.node),
    ] {
        if !text.is_empty() {
            page += &row(label, text);
        }
    }
    match support {
        LabSupport::NoLab => {}
        LabSupport::Supported(None) => page += &row("this lab", "supported"),
        LabSupport::Supported(Some(fallback)) => {
            page += &row("this lab", &format!("supported, {fallback}"))
        }
        LabSupport::Unsupported(reasons, remedy) => {
            for (nodes, why) in reasons {
                page += &row("this lab", &format!("NOT supported: {why} ({nodes})"));
            }
            page.extend(remedy.iter().map(|remedy| row("fix", remedy)));
        }
    }
    if !fault.options.is_empty() {
        page += "\nOptions, with their defaults:\n";
    }
    for option in fault.options {
        let text = format!("{} ({})", option.meaning, option.values());
        page += &row(&format!("/{}={}", option.name, option.default), &text);
    }
    page += "\nTargets (the first is the default):\n";
    for target in catalog::targets(fault) {
        page += &row(&format!(":{}", target.word), target.meaning);
    }
    page
}
