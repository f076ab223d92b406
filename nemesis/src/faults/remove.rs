//! Removes a file of the data folder.

use super::shared::damage;
use crate::fault::{
    Fault,
    options::FaultOptions,
    script::{ScriptEnv, Scripted, Scripts},
    scripted::{KILL, REJOIN},
};

pub static FAULT: Fault = Fault {
    summary: "removes a file from the data folder",
    evidence: "the name and size of the file",
    options: &[damage::FILE, KILL, REJOIN],
    ..damage::fault("remove", &SCRIPTS)
};

static SCRIPTS: Scripted = Scripted::new(damage::check, render);

fn render(options: &FaultOptions, _fault: u32, env: &ScriptEnv) -> Scripts {
    let script = "rm -f \"$file\" || fail 'it cannot be removed'\necho \"$name of $size bytes is removed\" >\"$notes/done\"\n";
    damage::render(script, damage::DamagedFile::Removed, options, env)
}
