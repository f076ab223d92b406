//! `harness completions`: shell completion scripts.
//!
//! clap's script completes commands and flags. For bash, zsh and fish a hook is added that calls
//! `harness completions SHELL --line TEXT` for systems, workloads, faults, checkers and stored runs.

use std::path::PathBuf;

use clap::CommandFactory;
use clap_complete::Shell;
use harness_checkers::{generate, registry};
use harness_core::exit::Exit;
use harness_engine::results;
use harness_nemesis::faults;
use harness_workloads::{systems, workload};

use crate::{
    args::{Cli, CompletionsArgs},
    terminal,
};

/// Bash splits words at `:` and `=`, so the hook removes the part of each candidate that precedes `$2`.
const BASH_HOOK: &str = r#"
_harness_values() {
    local line=${COMP_LINE:0:COMP_POINT} values files=
    local word=${line##*[[:space:]]}
    values=$("${1/#\~/$HOME}" completions bash --line="$line" 2>/dev/null) || files=yes
    COMPREPLY=()
    if [[ $values ]]; then
        mapfile -t COMPREPLY <<<"$values"
        COMPREPLY=("${COMPREPLY[@]#"${word%"$2"}"}")
    fi
    if [[ ! $files ]]; then
        compopt +o default +o bashdefault 2>/dev/null
    elif [[ $values ]]; then
        compopt -o filenames 2>/dev/null
        mapfile -t -O "${#COMPREPLY[@]}" COMPREPLY < <(compgen -f -- "$2")
    else
        _harness "$@"
    fi
}
complete -F _harness_values -o bashdefault -o default harness
"#;

const ZSH_ENTRY: &str = "\n_harness() {\n";
const ZSH_HOOK: &str = r#"    local values files=
    values=$(${~words[1]} completions zsh --line="${words[1,CURRENT-1]} $PREFIX" 2>/dev/null) || files=yes
    compadd -- ${(f)values}
    [[ -n $files ]] || return 0
"#;

const FISH_HOOK: &str = r#"
function __harness_values
    set -l words (commandline -opc)
    set -l word (commandline -ct | string replace -r '^(--[a-z-]+)=' '$1 ')
    command -q $words[1]; and $words[1] completions fish --line="$words $word" 2>/dev/null
end
complete -c harness -a '(__harness_values)'
complete -c harness -n '__harness_values >/dev/null' -f
complete -c harness -n '__harness_values >/dev/null' -l system -l with -l workload -l nemesis -l checker -x -a '(__harness_values)'
"#;

pub fn completions(args: &CompletionsArgs) -> Exit {
    if let Some(line) = &args.line {
        return complete(line);
    }
    let mut script = Vec::new();
    clap_complete::generate(args.shell, &mut Cli::command(), "harness", &mut script);
    let script = String::from_utf8_lossy(&script).into_owned();
    let script = match args.shell {
        Shell::Bash => script + BASH_HOOK,
        Shell::Fish => script + FISH_HOOK,
        Shell::Zsh => script.replacen(ZSH_ENTRY, &format!("{ZSH_ENTRY}{ZSH_HOOK}"), 1),
        _ => script,
    };
    terminal::print_bytes(script.as_bytes());
    Exit::Valid
}

/// Prints the candidates for the last word. Returns `Unknown` if the shell should add flags or files.
fn complete(line: &str) -> Exit {
    let (before, word) = line.rsplit_once(char::is_whitespace).unwrap_or_default();
    let mut words: Vec<&str> = before
        .split_whitespace()
        .skip(1)
        .flat_map(|word| word.splitn(2, '='))
        .collect();
    let value = match word.split_once('=') {
        Some((flag, value)) if flag.starts_with("--") => {
            words.push(flag);
            value
        }
        _ => word,
    };
    let mut root = Cli::command();
    root.build();
    let command = words.iter().fold(&root, |parent, word| {
        parent.find_subcommand(word).unwrap_or(parent)
    });
    let previous = words.last().copied().unwrap_or_default();
    let flag = command
        .get_arguments()
        .filter(|flag| flag.get_action().takes_values())
        .find(|flag| {
            flag.get_long()
                .is_some_and(|long| previous == format!("--{long}"))
                || flag
                    .get_short()
                    .is_some_and(|short| previous == format!("-{short}"))
        });
    // In a comma list, only the last item is completed.
    let item = value.rsplit(',').next().unwrap_or_default();
    let offer = |candidate: &str| {
        if let Some(rest) = candidate.strip_prefix(item) {
            terminal::print(&format!("{word}{rest}"));
        }
    };
    match (command.get_name(), flag.and_then(clap::Arg::get_long)) {
        _ if value.starts_with(['-', '@']) => return Exit::Unknown,
        (_, Some("system")) => systems::SYSTEMS
            .all()
            .iter()
            .flat_map(|it| it.names())
            .for_each(offer),
        (_, Some("with")) => systems::catalog().iter().for_each(|it| offer(it.name)),
        ("generate", Some("workload")) => generate::GeneratedWorkload::ALL
            .iter()
            .for_each(|(_, name)| offer(name)),
        (_, Some("workload")) => workload::WORKLOADS
            .all()
            .iter()
            .for_each(|it| offer(it.name)),
        ("explain", None) => super::explain::topics()
            .iter()
            .for_each(|it| offer(&it.name)),
        (_, Some("checker")) => registry::all().for_each(|it| offer(it.name)),
        (_, Some("only")) => {
            workload::membership::ChangeName::all().for_each(|change| offer(change.as_str()));
        }
        (_, Some("nemesis")) => nemesis_items(item).iter().for_each(|it| offer(it)),
        (name, flag)
            if flag == Some("scenario")
                || (flag.is_none() && name != "scenario" && words.contains(&"scenario")) =>
        {
            harness_engine::options::scenario::BUILT_IN
                .iter()
                .for_each(|(name, _)| offer(name));
            return Exit::Unknown;
        }
        ("faults", None) => faults::FAULTS.all().iter().for_each(|it| offer(it.name)),
        (
            "show" | "report" | "check" | "compare" | "export" | "issue" | "replay" | "shrink",
            None,
        ) => {
            run_ids(&words).iter().for_each(|id| offer(id));
            return Exit::Unknown;
        }
        _ => return Exit::Unknown,
    }
    Exit::Valid
}

/// Fault names or, after a colon, that fault's targets.
fn nemesis_items(item: &str) -> Vec<String> {
    let all = faults::FAULTS.all().iter();
    let Some((kind, _)) = item.split_once(':') else {
        return all.map(|fault| fault.name.to_owned()).collect();
    };
    all.filter(|fault| kind.split('/').next() == Some(fault.name))
        .flat_map(|fault| harness_nemesis::catalog::targets(fault))
        .filter(|target| !target.word.starts_with("NODE"))
        .map(|target| format!("{kind}:{}", target.word))
        .collect()
}

/// `latest` and the ids of the runs in the results folder that the command line selects.
fn run_ids(words: &[&str]) -> Vec<String> {
    let typed = words.iter().skip_while(|word| **word != "--results").nth(1);
    let results = typed
        .map(PathBuf::from)
        .or_else(|| std::env::var_os("HARNESS_RESULTS").map(PathBuf::from))
        .unwrap_or_else(|| "results".into());
    let runs = results::store(&results).list().unwrap_or_default();
    let latest = runs.first().map(|_| "latest");
    latest
        .into_iter()
        .chain(runs.iter().map(|run| run.folder.id()))
        .map(str::to_owned)
        .collect()
}
