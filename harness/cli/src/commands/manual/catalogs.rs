//! The pages on what `harness explain` and `harness faults` know.

use std::collections::BTreeSet;

use harness_nemesis::{catalog, faults::FAULTS};
use harness_report::glossary::{MANUAL_TERMS, TERMS};
use harness_workloads::{
    check::situation::ClusterState,
    procedures,
    sql::question::FORMS,
    systems::{self, offer::FEATURES, wrong::WrongRequest},
};

use super::page::{Page, code};
use crate::commands::explain::{self, Topic};

fn topics_of(kind: &str) -> impl Iterator<Item = Topic> {
    let all = explain::topics().into_iter();
    all.filter(move |topic| topic.kind == kind)
}

fn topic_row(topic: &Topic, detail: &str) -> [String; 3] {
    let detail = topic.detail(detail).to_owned();
    [code(&topic.name), topic.meaning.clone(), detail]
}

pub(super) fn exit_codes() -> Page {
    let mut page = Page::new("Exit codes");
    let rows = topics_of("exit-code").map(|topic| topic_row(&topic, "next_step"));
    page.table(["code", "meaning", "next step"], rows);
    page.paragraph(
        "`show`, `list` and `report` exit with 0, whatever the verdict is. `system check` exits with 2 if a part fails. \
         `lab exec` passes on the code of its command, or 124 after a timeout. The code still gives the verdict if \
         standard output is a closed pipe.",
    );
    page
}

pub(super) fn faults() -> Page {
    let mut page = Page::new("Faults");
    page.verbatim(catalog::SYNTAX);
    page.paragraph("If a node runs several processes, the option `/process=NAME` chooses one for a fault or its crash point.");
    for fault in FAULTS.all() {
        page.heading(fault.name);
        let facts = [
            ("Effect", fault.summary),
            ("Evidence", fault.evidence),
            ("Heal", fault.heal),
            ("The nodes need", fault.needs.node),
        ];
        for (label, text) in facts.iter().filter(|(_, text)| !text.is_empty()) {
            page.paragraph(&format!("{label}: {text}."));
        }
        let own = fault.options.iter().filter(|it| it.name != "process");
        let options = own.map(|option| {
            let default = format!("/{}={}", option.name, option.default);
            [code(&default), option.meaning.to_owned(), option.values()]
        });
        page.table(["option, with its default", "meaning", "values"], options);
    }
    page
}

pub(super) fn checkers() -> Page {
    let mut page = Page::new("Checkers");
    let checkers = Vec::from_iter(topics_of("checker"));
    let rows = checkers.iter().map(|topic| topic_row(topic, "options"));
    page.table(["checker", "checks", "options"], rows);

    page.heading("Models");
    let with_models = checkers.iter().filter(|it| !it.detail("models").is_empty());
    let rows = with_models.map(|topic| [code(&topic.name), topic.detail("models").to_owned()]);
    page.table(["checker", "values of `--model`"], rows);

    page.heading("Invariants");
    page.paragraph("The checker `membership` gives each of these a verdict of its own.");
    let mut invariants = Vec::from_iter(topics_of("invariant"));
    invariants.sort_by(|one, other| one.detail("group").cmp(other.detail("group")));
    for group in invariants.chunk_by(|one, next| one.detail("group") == next.detail("group")) {
        page.paragraph(group[0].detail("group"));
        let rows = group.iter().map(|it| [code(&it.name), it.meaning.clone()]);
        page.table(["invariant", "rule"], rows);
    }
    page
}

pub(super) fn anomalies() -> Page {
    let mut page = Page::new("Anomalies");
    let (of_transactions, others): (Vec<Topic>, Vec<Topic>) =
        topics_of("anomaly").partition(|topic| topic.detail("found_by").is_empty());
    let rows = others.iter().map(|topic| topic_row(topic, "found_by"));
    page.table(["anomaly", "meaning", "found by"], rows);

    page.heading("Anomalies of transactions");
    page.paragraph(
        "With the ending `-process`, a cycle needs the order of each process's transactions. With `-realtime`, it needs \
         a transaction to follow all that ended before it began.",
    );
    let plain = of_transactions
        .iter()
        .filter(|it| it.detail("order").is_empty());
    let rows = plain.map(|topic| topic_row(topic, "forbidden_by"));
    page.table(["anomaly", "meaning", "forbidden by"], rows);
    page
}

pub(super) fn procedures() -> Page {
    const HEAD: [&str; 2] = ["procedure", "what it does"];
    let mut page = Page::new("Procedures");
    page.paragraph(
        "`--changes` and `--only` take these names. A run refuses one that its system lacks.",
    );
    let mut listed = BTreeSet::new();
    let mut unlisted_rows = || {
        let unlisted = procedures::all().filter(|it| listed.insert(it.name));
        Vec::from_iter(unlisted.map(|it| [code(it.name), it.summary.to_owned()]))
    };
    page.table(HEAD, unlisted_rows());
    for system in systems::SYSTEMS.all() {
        // A system registers its own procedures when it is chosen.
        drop(systems::given(system.name));
        let rows = unlisted_rows();
        if !rows.is_empty() {
            page.heading(&format!("Procedures of {}", system.name));
            page.table(HEAD, rows);
        }
    }

    page.heading("Wrong requests");
    page.paragraph(
        "The procedure `wrong-request` sends these. `harness survey --system NAME --dry-run` lists those of one system.",
    );
    let requests = WrongRequest::ALL.iter();
    let rows = requests.map(|it| [code(it.name()), it.description().to_owned()]);
    page.table(["request", "what happens"], rows);
    page
}

/// Ends the page on the file of a scenario.
pub(super) fn with_words_of_checks(mut page: Page) -> Page {
    page.heading("States");
    page.paragraph("The second part of a situation, under `in`.");
    let rows = ClusterState::ALL.map(|(_, word, meaning)| [code(word), meaning.to_owned()]);
    page.table(["state", "the cluster before the check"], rows);

    page.heading("Needs");
    page.paragraph(
        "A check can also need `non-voter`, a member without a vote, and `steady-roles`, a setting in which no leader \
         adjusts the roles. microcluster adds `microd`, `v2` and `v3`, and dqlite adds `go-tests`.",
    );
    let rows = FEATURES.map(|(word, meaning)| [code(word), meaning.to_owned()]);
    page.table(["word", "the system has"], rows);

    page.heading("Forms of SQL");
    page.paragraph("On dqlite, the text of `ask` may begin with one of these words.");
    let row = |(word, rest, meaning): (&str, &str, &str)| {
        [code(format!("{word} {rest}").trim()), meaning.to_owned()]
    };
    page.table(["form", "what it does"], FORMS.map(row));
    page
}

pub(super) fn terms() -> Page {
    const HEAD: [&str; 2] = ["term", "meaning"];
    let mut page = Page::new("Terms");
    page.paragraph("`harness explain NAME` prints any of these, and also the words in the names of flags and keys.");
    let of_guide = MANUAL_TERMS.iter();
    let rows = of_guide.map(|(name, meaning)| [name.replace('-', " "), (*meaning).to_owned()]);
    page.table(HEAD, rows);

    page.heading("Words of a report");
    let rows = TERMS
        .iter()
        .map(|term| [term.word, term.help].map(str::to_owned));
    page.table(HEAD, rows);
    page
}
