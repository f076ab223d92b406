//! Finds the commands in what the harness wrote for people: on lines of their own, and within sentences.

use std::{collections::BTreeMap, sync::Mutex};

use crate::support::{harness, stdout};

const PROGRAM: &str = "harness ";
const PUNCTUATION: [char; 5] = ['.', ',', ';', ':', ')'];
/// As the templates and Markdown write them. `&` comes last.
const ENTITIES: [(&str, &str); 9] = [
    ("&#39;", "'"),
    ("&#34;", "\""),
    ("&#60;", "<"),
    ("&#62;", ">"),
    ("&quot;", "\""),
    ("&lt;", "<"),
    ("&gt;", ">"),
    ("&#38;", "&"),
    ("&amp;", "&"),
];

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct PrintedCommand {
    /// Such as `scenario run`.
    pub name: String,
    /// Words of a shell, with their quotes.
    pub arguments: Vec<String>,
    /// Whether it has operands or values, and none is a placeholder such as `RUN`.
    pub is_complete: bool,
}

impl PrintedCommand {
    pub fn line(&self) -> String {
        let line = format!("{PROGRAM}{} {}", self.name, self.arguments.join(" "));
        line.trim_end().to_owned()
    }
}

fn help(name: &[&str]) -> String {
    static HELPS: Mutex<BTreeMap<String, String>> = Mutex::new(BTreeMap::new());
    let read = || stdout(&harness().args(name).arg("--help").output().unwrap());
    let mut helps = HELPS.lock().unwrap();
    helps.entry(name.join(" ")).or_insert_with(read).clone()
}

fn has_subcommand(name: &[&str], word: &str) -> bool {
    let entry = format!("  {word}  ");
    is_plain(word) && help(name).lines().any(|line| line.starts_with(&entry))
}

fn is_switch(name: &[&str], flag: &str) -> bool {
    let help = help(name);
    let mut entries = help
        .lines()
        .filter_map(|line| line.trim().split("  ").next());
    entries.any(|entry| entry.starts_with('-') && entry.ends_with(flag))
}

fn is_plain(word: &str) -> bool {
    word.chars().all(|letter| letter.is_ascii_lowercase())
}

/// The words of a shell up to the first punctuation, comment or end of inline code.
fn shell_words(line: &str) -> Vec<String> {
    let (mut words, mut word) = (Vec::new(), String::new());
    let mut is_quoted = false;
    for letter in line.chars().chain(['`']) {
        is_quoted ^= letter == '\'' && !word.ends_with('\\');
        if is_quoted || !matches!(letter, ' ' | '`') {
            word.push(letter);
            continue;
        }
        if word.starts_with(['#', '(', '|', '>', '&']) {
            break;
        }
        let bare = match word.as_str() {
            "." => ".",
            _ => word.trim_end_matches(PUNCTUATION),
        };
        if !bare.is_empty() {
            words.push(bare.to_owned());
        }
        if letter == '`' || bare != word {
            break;
        }
        word.clear();
    }
    words
}

/// The command that `rest` begins with. It ends where the sentence goes on with a plain word.
fn command_at(rest: &str) -> Option<PrintedCommand> {
    let words = shell_words(rest);
    let mut words = words.iter().map(String::as_str).peekable();
    let mut name = Vec::new();
    while let Some(word) = words.next_if(|word| has_subcommand(&name, word)) {
        name.push(word);
    }
    let (mut arguments, mut values) = (Vec::new(), Vec::new());
    while let Some(word) = words.next() {
        if is_plain(word) && word != "latest" {
            break;
        }
        arguments.push(word);
        if !word.starts_with('-') {
            values.push(word);
        } else if !is_switch(&name, word)
            && let Some(value) = words.next_if(|next| !next.starts_with("--"))
        {
            arguments.push(value);
            values.push(value);
        }
    }
    let is_placeholder = |word: &&str| word.chars().all(|letter| letter.is_ascii_uppercase());
    (!name.is_empty()).then(|| PrintedCommand {
        name: name.join(" "),
        arguments: arguments.into_iter().map(str::to_owned).collect(),
        is_complete: !values.is_empty() && !values.iter().any(is_placeholder),
    })
}

/// The commands in a terminal's output or in Markdown.
pub fn in_text(text: &str) -> Vec<PrintedCommand> {
    let joined = text.replace(" \\\n", " ");
    let mut commands = Vec::new();
    for line in joined.lines() {
        for (at, _) in line.match_indices(PROGRAM) {
            commands.extend(command_at(&line[at + PROGRAM.len()..]));
        }
    }
    commands
}

pub fn in_page(html: &str) -> Vec<PrintedCommand> {
    let mut text = String::new();
    for (tag, content) in html.split('<').filter_map(|part| part.split_once('>')) {
        // Each word of a command is a span.
        if !["span", "/span"].contains(&tag) {
            text.push('\n');
        }
        if !tag.starts_with("script") {
            text.push_str(content);
        }
    }
    for (entity, letter) in ENTITIES {
        text = text.replace(entity, letter);
    }
    let mut lines = Vec::from_iter(text.lines().filter(|line| !line.trim().is_empty()));
    // This row records what the user typed, and suggests nothing.
    if let Some(label) = lines.iter().position(|line| *line == "command line") {
        lines.remove(label + 1);
    }
    in_text(&lines.join("\n"))
}

#[test]
fn commands_are_told_from_the_sentences_around_them() {
    let text = "\
        repeat  harness run --nemesis kill \\\n    --source . --lab '/my labs/a.yaml'  # again\n\
        none failed; harness list --failed shows those that do. The harness stops.\n\
        Judge it again: harness check runs/a. `harness show RUN` prints it";
    let page = "<p>x</p><code><span>harness</span> <span>replay</span> <span>&#39;a</span> <span>b&#39;</span> </code>c/d";
    let found = [in_text(text), in_page(page)].concat();
    let found = Vec::from_iter(found.iter().map(|it| (it.line(), it.is_complete)));
    let expected = [
        (
            "harness run --nemesis kill --source . --lab '/my labs/a.yaml'",
            true,
        ),
        ("harness list --failed", false),
        ("harness check runs/a", true),
        ("harness show RUN", false),
        ("harness replay 'a b'", true),
    ];
    assert_eq!(found, expected.map(|(line, is)| (line.to_owned(), is)));
}
