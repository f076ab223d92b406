//! Types each `harness` command of the manual, as a dry run where it would need a lab.

use std::{fs, io::Write as _};

use regex::Regex;

use super::written_pages;
use crate::{
    printed::{
        desk::Desk,
        extract::{self, PrintedCommand},
    },
    support::{expect_code, read, top},
};

/// What a reader has before the manual's own files: a failed run, a campaign, a checkout and a build.
const PREPARATION: &str = r#"
    harness run --system sim --workload set --plant lost-write --time-limit 1 --seed 1 || true
    echo '{seeds: 1, matrix: {system: sim, workload: set, time-limit: 200ms}}' >first.yaml
    harness campaign first.yaml --results other
    cp -r other/campaigns results; cp -r other/runs/sim-* results/runs
    harness system new mydb; rm mydb.yaml
    mkdir -p my-dqlite/usr/lib; touch my-dqlite/usr/lib/libdqlite.so.0
    echo 'build-command: make install' >harness.yaml
    git init -q -b main; git add harness.yaml; git -c user.name=t -c user.email=t@t commit -qm .
"#;

/// The files of this page fit only one system, and would count for every command with `--source`.
const ON_CHECKS: &str = "harness/manual/checks.md";

/// The commands of a page: those on lines of their own in blocks of code, and those in inline code.
fn commands_in(page: &str) -> Vec<PrintedCommand> {
    let typed = Regex::new(
        r"(?m)^    (?:\$ |\w+=\S+ |git bisect run )?(harness [a-z].*?)(?: +[#|] .*)?$|`(harness [a-z][^`]*)`",
    );
    let joined = page.replace(" \\\n", " ");
    let typed = typed.unwrap();
    let lines = typed.captures_iter(&joined).map(|found| found.extract().1);
    lines.map(|[line]| whole_command(line)).collect()
}

/// Unlike a command in a message, one in the manual goes on to the end of its line.
fn whole_command(line: &str) -> PrintedCommand {
    let name = match extract::in_text(line).into_iter().next() {
        Some(command) => command.name,
        None => panic!("no such command: {line}"),
    };
    let words = line.split_whitespace().skip(1 + name.split(' ').count());
    let arguments = Vec::from_iter(words.map(str::to_owned));
    let is_placeholder = |word: &String| word.chars().all(|letter| letter.is_ascii_uppercase());
    PrintedCommand {
        name,
        is_complete: !arguments.is_empty() && !arguments.iter().any(is_placeholder),
        arguments,
    }
}

/// Appends each block that begins with a file's name to that file.
fn save_files(desk: &Desk, page: &str) {
    let block = Regex::new(r"(?s)```\w+\n[#;] ([\w/-]+\.\w+)\n(.*?)```").unwrap();
    for found in block.captures_iter(page) {
        let path = desk.path("project").join(&found[1]);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        let file = fs::File::options().create(true).append(true).open(path);
        file.unwrap().write_all(found[2].as_bytes()).unwrap();
    }
}

#[test]
fn each_command_of_the_manual_is_accepted() {
    let mut desk = Desk::new();
    let top = top();
    let samples = format!(
        "ln -s '{0}/workloads' .; cp -r '{0}/harness/cli/tests/golden/killed-joiner' .; harness check killed-joiner",
        top.display()
    );
    expect_code(&desk.shell("project", PREPARATION), 0);
    expect_code(&desk.shell("project", &samples), 1);
    let mut count = 0;
    let mut pages = [written_pages(), vec![top.join("README.md")]].concat();
    pages.retain(|page| !page.ends_with(ON_CHECKS));
    for page in pages {
        let text = read(&page);
        save_files(&desk, &text);
        let commands = commands_in(&text);
        count += commands.len();
        desk.add(commands);
    }
    assert!(count > 150, "only {count} commands were found");
    let expected = [
        "run",
        "scenario run",
        "sweep",
        "explore",
        "campaign",
        "system check",
    ];
    desk.type_all("project", &expected);
}

#[test]
fn each_command_of_the_page_on_checks_is_accepted() {
    let (mut desk, text) = (Desk::new(), read(&top().join(ON_CHECKS)));
    expect_code(&desk.shell("project", PREPARATION), 0);
    save_files(&desk, &text);
    desk.add(commands_in(&text));
    desk.type_all("project", &["survey", "explore", "sweep"]);
}
