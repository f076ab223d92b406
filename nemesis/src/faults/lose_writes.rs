//! A power cut. The process is already killed when the script discards its unsynced writes.

use harness_lab::{doctor::KernelFeature, image::product::files_changed_in_root};

use super::shared::{
    layer::{self, FIND, LAYER, begin},
    met,
};
use crate::fault::{
    AtFunction, Capability, ExitAfterFault, Fault, FaultNeeds,
    options::{FaultOptions, OptionType, WATCHED_PROCESS, option},
    script::{ScriptEnv, Scripted, Scripts},
};

pub static FAULT: Fault = Fault {
    summary: "simulates a power cut: kills the process on all target nodes at one instant and discards unsynced writes in the data folder",
    evidence: "the process is gone; the bytes lost in each file, if any",
    heal: "starts the process on the remaining data; lost writes stay lost",
    options: &[
        option(
            "names",
            OptionType::OneOf(&["kept", "lost"]),
            "kept",
            "whether creations, renames and removals survive in a folder that was not synced since",
        ),
        option(
            "tear",
            OptionType::OneOf(&["no", "yes"]),
            "no",
            "keep each file's unsynced changes up to a sector boundary within its last write",
        ),
        WATCHED_PROCESS,
    ],
    at_function: AtFunction::WhileFrozen,
    needs: FaultNeeds {
        option: Some(layer::OPTION),
        node: layer::NODE_NEEDS,
        kernel: &[KernelFeature::Fuse],
        ..FaultNeeds::system(&[Capability::DataFolder, Capability::Kill, Capability::Start])
    },
    exclusive: Some(LAYER),
    keeps_node_down: true,
    explains_exit: ExitAfterFault::killed_before_healed,
    ..Fault::of_scripts("lose-writes", &SCRIPTS)
};

static SCRIPTS: Scripted = Scripted::new(layer::check, render);

/// How many files the evidence lists by name.
const LISTED_MAX: u32 = 12;

/// Notes a file of a container image that the system has written to, if it has left its data folder alone.
fn note_data_outside() -> String {
    format!(
        r#"started=${{folder%/*}}/pid
if [ ! -s "$notes/lost" ] && [ -L "${{folder%/*}}/program" ] && [ -z "$(find "$folder" -type f -newer "$started" -print -quit)" ]; then
  {} | head -n 1 >"$notes/outside"
fi
"#,
        files_changed_in_root("\"$started\"")
    )
}

fn render(options: &FaultOptions, _fault: u32, env: &ScriptEnv) -> Scripts {
    let names = if options.word("names") == "lost" {
        " names"
    } else {
        ""
    };
    let tear = if options.word("tear") == "yes" {
        " tear"
    } else {
        ""
    };
    let inject = format!(
        "{begin}said=$(\"$folder.layer/agent\" layer-tell \"$folder\" lose{names}{tear}) || exit 1\n\
         echo \"$said\" | grep -E '^(lost|undone) ' >\"$notes/lost\"\n\
         echo \"$said\" | awk '\n\
         $1 == \"lost\" {{ files++; cut = $4 > 0 ? $4 : 0; bytes += $3 + cut\n\
         if (files <= {LISTED_MAX}) {{ line = $2 \":\"; if ($3 > 0) line = line \" \" $3 \" bytes are as they were,\"\n\
         if ($4 != 0) line = line \" \" cut \" bytes cut off,\"; told = told line \" \" $5 \" bytes long\\n\" }} }}\n\
         $1 == \"torn\" && files <= {LISTED_MAX} {{ told = told $2 \": its last write is torn at byte \" $3 \"\\n\" }}\n\
         $1 == \"undone\" && ++names <= {LISTED_MAX} {{ undone = undone \", \" $2 \" \" $3 }}\n\
         $1 == \"given-up\" && $2 > 0 {{ kept = $2 }}\n\
         END {{ if (files) printf \"%d bytes of %d files that were not synced are lost\\n%s\", bytes, files, told; else if (!names) print \"nothing was un-synced: no byte is lost\"\n\
         if (files > {LISTED_MAX}) printf \"and of %d files more\\n\", files - {LISTED_MAX}\n\
         if (names) printf \"%d changes of names that were not synced are undone:%s\\n\", names, substr(undone, 2)\n\
         if (files || names) print \"POSIX allows this loss; whether ext4 has it, only power-cut shows\"\n\
         if (kept) printf \"kept were changes of which there were too many to be undone, %d times\\n\", kept }}' >\"$notes/done\"\n\
         [ -s \"$notes/done\" ] || fail \"the layer answered: $said\"\ncat \"$notes/done\"\n{note_outside}",
        begin = begin(env),
        note_outside = note_data_outside(),
    );
    let observe = "if [ -s \"$notes/outside\" ]; then echo \"unseen the system has written nothing to its data folder since it started, but to $(cat \"$notes/outside\"), which the fault does not reach; name that folder under data in the system's file\"\n\
         elif [ -s \"$notes/done\" ]; then echo \"seen $(head -n 1 \"$notes/done\")\"; else echo 'unseen nothing was done'; fi\n".to_owned();
    let met = met::report(
        "[ -s \"$notes/lost\" ]",
        "changes that the system had not synced were lost",
        "the system had synced its writes, so this was only a kill; cut just after a write with the trigger @io=write:**/NAME",
    );
    let heal = format!(
        "{FIND}echo 'the layer answers; lost data stays lost'\nif [ ! -s \"$notes/outside\" ]; then {met}fi\nelse echo 'the layer is gone'; fi\n"
    );
    Scripts {
        inject,
        observe,
        heal,
    }
}
