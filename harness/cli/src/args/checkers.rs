//! The list of checkers in `harness check --help`.

use harness_checkers::{descriptor::Alias, registry};

/// Under 80 columns, so that clap does not wrap a line again and lose its indentation.
const WIDTH_COLUMNS: usize = 78;

pub fn help() -> String {
    let mut text = "Checkers:".to_owned();
    for info in registry::all() {
        text += &format!("\n  {}", info.name);
        text += &indented(info.about);
        let aliases = (info.aliases)().into_iter().map(Alias::name).collect();
        for (label, names) in [
            ("other names", aliases),
            ("models", (info.models)()),
            ("options", (info.options)()),
        ] {
            if !names.is_empty() {
                text += &indented(&format!("{label}: {}", names.join(", ")));
            }
        }
    }
    text
}

/// Wraps a paragraph; each line starts with a line break.
fn indented(paragraph: &str) -> String {
    let (mut text, mut line) = (String::new(), "\n     ".to_owned());
    for word in paragraph.split(' ') {
        if line.len() + word.len() > WIDTH_COLUMNS {
            text += &std::mem::replace(&mut line, "\n       ".to_owned());
        }
        line += &format!(" {word}");
    }
    text + &line
}
