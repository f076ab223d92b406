//! Puts the options of a command under headings in its help.

use clap::Command;

/// A heading, and the ids of its options in the order in which they are listed.
pub type Heading = (&'static str, &'static [&'static str]);

/// Options that have a heading already, such as those of the system, follow after these.
pub fn with_headings(mut command: Command, headings: &[Heading]) -> Command {
    let with_own_heading: Vec<_> = command
        .get_arguments()
        .filter(|flag| flag.get_help_heading().is_some())
        .map(|flag| flag.get_id().clone())
        .collect();
    // `mut_arg` moves an option to the end, and clap orders headings by their first option.
    for (heading, ids) in headings {
        for (position, id) in ids.iter().enumerate() {
            command = command.mut_arg(id, |flag| {
                flag.help_heading(*heading).display_order(position)
            });
        }
    }
    for id in with_own_heading {
        command = command.mut_arg(id, |flag| flag);
    }
    command
}

/// Gives options that the command shares with others a text of its own.
pub fn with_texts(command: Command, texts: &[(&str, &'static str)]) -> Command {
    texts.iter().fold(command, |command, (id, text)| {
        command.mut_arg(id, |flag| flag.help(*text))
    })
}
