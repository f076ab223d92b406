//! Shows what a stored folder would make the harness execute and delete, and asks before that happens.

use std::{
    fs::File,
    io::{self, IsTerminal as _, Write as _},
};

use harness_engine::{effects::StoredEffects, elevate, failure::Failure};

use crate::{args::consent::ConsentArgs, terminal};

/// Prints the effects, and refuses them under `--untrusted`. Enough for a dry run.
pub fn show(stored: &StoredEffects, args: ConsentArgs) -> Result<(), Failure> {
    // The process that called sudo has done this.
    if stored.effects.is_empty() || elevate::was_elevated() {
        return Ok(());
    }
    let folder = stored.folder.display();
    let origin = if stored.is_recorded_here {
        "was recorded here"
    } else {
        "was not recorded here"
    };
    terminal::eprint(&format!(
        "{folder} {origin}. As root on {}, it",
        stored.place
    ));
    for effect in &stored.effects {
        terminal::eprint(&format!("- {effect}"));
    }
    if args.untrusted {
        Err(Failure::usage(format!(
            "untrusted: nothing was run, because {folder} does what is listed above; if you accept that, leave out --untrusted"
        )))
    } else {
        Ok(())
    }
}

/// As [`show`]; on a terminal it also asks, unless the folder was recorded here.
pub fn confirm(stored: &StoredEffects, args: ConsentArgs) -> Result<(), Failure> {
    show(stored, args)?;
    let is_settled =
        stored.effects.is_empty() || stored.is_recorded_here || args.yes || elevate::was_elevated();
    if is_settled || !io::stdin().is_terminal() || is_accepted() {
        return Ok(());
    }
    Err(Failure::usage(
        "nothing was run; to accept what is listed above, answer y or add --yes",
    ))
}

/// Asks on the terminal, also if standard error is redirected.
fn is_accepted() -> bool {
    let mut question = "Go on? [y/N] ";
    if !io::stderr().is_terminal() {
        question = "Standard error lists what the stored folder executes as root. Go on? [y/N] ";
    }
    let tty = File::options().write(true).open("/dev/tty");
    if tty
        .and_then(|mut tty| tty.write_all(question.as_bytes()))
        .is_err()
    {
        terminal::eprint(question);
    }
    let mut answer = String::new();
    io::stdin().read_line(&mut answer).is_ok()
        && matches!(answer.trim().to_lowercase().as_str(), "y" | "yes")
}
