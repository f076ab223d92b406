//! Truncates a file of the data folder.

use super::shared::damage;
use crate::fault::{
    Fault,
    options::{FaultOptions, OptionType, option},
    script::{ScriptEnv, Scripted, Scripts},
    scripted::{KILL, REJOIN},
};

pub static FAULT: Fault = Fault {
    summary: "truncates a file of the data folder",
    evidence: "the file and its remaining size",
    options: &[
        damage::FILE,
        option(
            "keep",
            OptionType::Share,
            "50%",
            "share of the file to keep",
        ),
        KILL,
        REJOIN,
    ],
    ..damage::fault("truncate", &SCRIPTS)
};

static SCRIPTS: Scripted = Scripted::new(damage::check, render);

fn render(options: &FaultOptions, _fault: u32, env: &ScriptEnv) -> Scripts {
    let script = format!(
        "left=$((size * {percent} / 100)); [ $left -lt $size ] || left=$((size - 1))\n\
             truncate -s $left \"$file\" || fail 'it cannot be written'\n\
             echo \"$name has $left of its $size bytes\" >\"$notes/done\"\n",
        percent = options.number("keep"),
    );
    damage::render(&script, damage::DamagedFile::Changed, options, env)
}
