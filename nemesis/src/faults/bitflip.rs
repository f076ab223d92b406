//! Flips one bit in a file of the data folder.

use super::shared::damage;
use crate::fault::{
    Fault,
    options::{FaultOptions, OptionType, option},
    script::{ScriptEnv, Scripted, Scripts},
    scripted::{KILL, REJOIN},
};

pub static FAULT: Fault = Fault {
    summary: "flips the lowest bit of one byte in a file of the data folder",
    evidence: "the file, the offset, and the old and new value of the byte",
    options: &[
        damage::FILE,
        option("at", OptionType::Share, "50%", "position in the file"),
        KILL,
        REJOIN,
    ],
    ..damage::fault("bitflip", &SCRIPTS)
};

static SCRIPTS: Scripted = Scripted::new(damage::check, render);

fn render(options: &FaultOptions, _fault: u32, env: &ScriptEnv) -> Scripts {
    let script = format!(
        "at=$((size * {percent} / 100)); [ $at -lt $size ] || at=$((size - 1))\n\
             old=$(od -An -tu1 -j $at -N 1 \"$file\" | tr -d ' ')\nnew=$((old ^ 1))\n\
             printf \"\\\\$(printf %o $new)\" | dd of=\"$file\" bs=1 seek=$at conv=notrunc,fsync 2>/dev/null || fail 'it cannot be written'\n\
             echo \"byte $at of $size of $name: $old is $new now\" >\"$notes/done\"\n",
        percent = options.number("at"),
    );
    damage::render(&script, damage::DamagedFile::Changed, options, env)
}
