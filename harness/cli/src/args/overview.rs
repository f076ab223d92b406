//! The commands in `harness --help`, under headings. clap has headings for options only.

use std::fmt::Write as _;

use clap::Command;

const GROUPS: [(&str, &[&str]); 6] = [
    (
        "Run tests",
        &["run", "scenario", "campaign", "survey", "explore", "faults"],
    ),
    (
        "Read results",
        &[
            "show", "list", "serve", "compare", "explain", "check", "report", "prune",
        ],
    ),
    (
        "Report a failure",
        &["replay", "shrink", "issue", "export", "redact"],
    ),
    ("Crash points", &["sweep", "points", "trace"]),
    (
        "Set up",
        &["doctor", "lab", "system", "completions", "manual"],
    ),
    (
        "Histories and the harness itself",
        &["generate", "convert", "selftest", "bench"],
    ),
];

pub fn grouped(harness: Command) -> Command {
    let (heading, literal) = (
        harness.get_styles().get_header(),
        harness.get_styles().get_literal(),
    );
    let mut text = "{about}\n\n{usage-heading} {usage}\n".to_owned();
    for (title, names) in GROUPS {
        let _ = writeln!(text, "\n{heading}{title}:{heading:#}");
        for name in names {
            let about = harness.find_subcommand(name).and_then(Command::get_about);
            let about = about.map(ToString::to_string).unwrap_or_default();
            let _ = writeln!(text, "  {literal}{name:<11}{literal:#}  {about}");
        }
    }
    let _ = write!(
        text,
        "\n{heading}Options:{heading:#}\n{{options}}{{after-help}}"
    );
    harness.help_template(text)
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;

    #[test]
    fn each_command_is_in_one_group() {
        let harness = crate::args::Cli::command();
        let mut all: Vec<&str> = harness.get_subcommands().map(Command::get_name).collect();
        let mut grouped = GROUPS.map(|(_, names)| names).concat();
        all.sort_unstable();
        grouped.sort_unstable();
        assert_eq!(grouped, all);
    }
}
