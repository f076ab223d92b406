//! Holds back writes to some files of the data folder, while the process and its other files go on.

use harness_lab::doctor::KernelFeature;

use super::shared::{
    layer::{self, FIND, LAYER, begin},
    met,
};
use crate::fault::{
    AtFunction, Capability, Fault, FaultNeeds,
    options::{FaultOptions, OptionType, option},
    script::{ScriptEnv, Scripted, Scripts},
};

pub static FAULT: Fault = Fault {
    summary: "holds back writes to matching files of the data folder until the heal, using a FUSE layer; other files are not affected",
    evidence: "the layer held a test write; the system's held writes are counted",
    heal: "lets the held writes complete; confirmed when a test write succeeds",
    needs: FaultNeeds {
        option: Some(layer::OPTION),
        node: layer::NODE_NEEDS,
        kernel: &[KernelFeature::Fuse],
        ..FaultNeeds::system(&[Capability::DataFolder])
    },
    options: &[option(
        "file",
        OptionType::Pattern,
        "*",
        "the names of the files whose writes wait",
    )],
    exclusive: Some(LAYER),
    at_function: AtFunction::WhileFrozen,
    ..Fault::of_scripts("stall-io", &SCRIPTS)
};

static SCRIPTS: Scripted = Scripted::new(layer::check, render);

/// The layer holds writes to this file under every pattern, and counts them separately.
const TRIAL: &str = "\"$folder/.harness-stalled\"";
const CONTROL: &str = "\"$folder.layer/agent\" layer-tell \"$folder\"";

fn render(options: &FaultOptions, _fault: u32, env: &ScriptEnv) -> Scripts {
    let pattern = options.word("file");
    let write = format!("dd if=/dev/zero of={TRIAL} bs=4k count=1 2>/dev/null");
    let counts = format!("set -- $({CONTROL} stalled)\n");
    let met = met::report(
        "[ \"${2:-0}\" -gt 0 ]",
        "writes of the system waited",
        &format!(
            "the system wrote to no file {pattern}; name other files, raise --rate, or keep the fault on for longer"
        ),
    );
    Scripts {
        inject: format!(
            "{}{CONTROL} stall '{pattern}' || exit 1\necho 'writes to {pattern} wait'\n",
            begin(env)
        ),
        observe: format!(
            "folder={}\ntimeout --foreground -s KILL 0.3 {write}; ended=$?\n{counts}\
             if [ $ended = 137 ] && [ \"${{3:-0}}\" -gt 0 ]; then echo \"seen a test write was held; of the system's until then $2\"\n\
             else echo 'unseen no test write was held'; fi\n",
            env.folder()
        ),
        heal: format!(
            "{FIND}tell pass >/dev/null || fail 'the layer does not let everything pass'\n{counts}\
             timeout -s KILL 5 {write} || fail 'a write still waits'\nrm -f {TRIAL}\n\
             echo \"a test write succeeded; of the system's writes $2 had been held\"\n\
             {met}else echo 'the layer is gone, and holds nothing'; fi\n"
        ),
    }
}
