//! Flips one bit in a file of the data folder.

use super::shared::damage;
use crate::fault::{
    Fault,
    options::{Options, Shape, option},
    script::{Place, Scripted, Scripts},
    scripted::{KILL, REJOIN},
};

pub static FAULT: Fault = Fault {
    summary: "the lowest bit of one byte of a file of the data folder is flipped",
    evidence: "which byte of which file changed from what to what",
    options: &[
        damage::FILE,
        option("at", Shape::Share, "50%", "how far into the file"),
        KILL,
        REJOIN,
    ],
    ..damage::fault("bitflip", &SCRIPTS)
};

static SCRIPTS: Scripted = Scripted {
    check: damage::check,
    render,
    recheck: None,
};

fn render(options: &Options, _fault: u32, place: &Place) -> Scripts {
    let script = format!(
        "at=$((size * {percent} / 100)); [ $at -lt $size ] || at=$((size - 1))\n\
             old=$(od -An -tu1 -j $at -N 1 \"$file\" | tr -d ' ')\nnew=$((old ^ 1))\n\
             printf \"\\\\$(printf %o $new)\" | dd of=\"$file\" bs=1 seek=$at conv=notrunc,fsync 2>/dev/null || fail 'it cannot be written'\n\
             echo \"byte $at of $size of $name: $old is $new now\" >\"$notes/done\"\n",
        percent = options.number("at"),
    );
    damage::render(&script, damage::File::Changed, options, place)
}
