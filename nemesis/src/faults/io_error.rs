//! Makes reads, writes and syncs in the data folder fail.

use harness_lab::doctor::KernelFeature;

use super::shared::{
    layer::{self, FIND, LAYER, begin},
    met,
};
use crate::fault::{
    AtFunction, Capability, Fault, FaultNeeds,
    options::{FaultOptions, OptionType, option},
    script::{ScriptEnv, Scripted, Scripts, print_facts},
};

pub static FAULT: Fault = Fault {
    summary: "fails reads, writes and syncs in the data folder, using a FUSE layer; creating, renaming and removing files still work",
    evidence: "a test read, write or sync failed with that error; the system's failed calls are counted",
    heal: "stops the errors and starts the process if it exited; confirmed when a write, a sync and a read succeed",
    needs: FaultNeeds {
        option: Some(layer::OPTION),
        node: layer::NODE_NEEDS,
        kernel: &[KernelFeature::Fuse],
        ..FaultNeeds::system(&[Capability::DataFolder, Capability::Start])
    },
    options: &[
        option(
            "errno",
            OptionType::OneOf(&["EIO", "ENOSPC", "EDQUOT", "EROFS"]),
            "EIO",
            "the error to return",
        ),
        option(
            "ops",
            OptionType::SomeOf(&["read", "write", "sync"]),
            "all",
            "the calls that fail",
        ),
        option("share", OptionType::Share, "100%", "share of those calls"),
    ],
    exclusive: Some(LAYER),
    at_function: AtFunction::WhileFrozen,
    ..Fault::of_scripts("io-error", &SCRIPTS)
};

static SCRIPTS: Scripted = Scripted::new(layer::check, render);

/// The file for test reads and writes. The layer counts its failures separately.
const TRIAL: &str = ".harness-trial";
/// Attempts per observation, since only a share of the calls may fail.
const TRIES: u32 = 60;

fn render(options: &FaultOptions, _fault: u32, env: &ScriptEnv) -> Scripts {
    let (errno, works) = (options.word("errno"), options.word("ops"));
    let share = options.number("share");
    let inject = format!(
        "{begin}dd if=/dev/zero of=\"$folder/{TRIAL}\" bs=4k count=1 conv=fsync 2>/dev/null || fail 'a write fails before anything was done'\n\
         \"$folder.layer/agent\" layer-tell \"$folder\" refuse {errno} {works} {share} || exit 1\n\
         echo '{share} % of these fail with {errno} in the data folder: {words}'\n",
        begin = begin(env),
        words = words(works),
    );
    let tries = [
        ("read", "dd if=\"$trial\" of=/dev/null bs=4k count=1"),
        (
            "write",
            "dd if=/dev/zero of=\"$trial\" bs=4k count=1 conv=notrunc",
        ),
        ("sync", "sync \"$trial\""),
    ];
    let tries: String = tries
        .into_iter()
        .filter(|(work, _)| works == "all" || works.split('+').any(|word| word == *work))
        .map(|(work, command)| format!("try {work} {command}\n"))
        .collect();
    let observe = format!(
        "folder={folder}\ntrial=\"$folder/{TRIAL}\"\nerror='{text}'\nfailed=\n\
         try() {{ work=$1; shift; case \"$failed\" in *$work*) return ;; esac\n\
         case \"$(\"$@\" 2>&1)\" in *\"$error\"*) failed=\"$failed${{failed:+, }}a $work\" ;; esac; }}\n\
         n=0\nwhile [ -z \"$failed\" ] && [ $n -lt {TRIES} ]; do n=$((n+1))\n{tries}done\n\
         said=$(\"$folder.layer/agent\" layer-tell \"$folder\" look) || fail 'the layer does not answer'\n\
         set -- $(echo \"$said\" | sed -n 's/^refused //p')\n\
         if [ -n \"$failed\" ]; then echo \"seen of ours failed with {errno} ($error): $failed; of the system's until then $1 reads, $2 writes, $3 syncs\"\n\
         else echo \"unseen no test call failed in $n tries\"; fi\n",
        folder = env.folder(),
        text = text(errno),
    );
    let met = met::report(
        "[ $((${1:-0} + ${2:-0} + ${3:-0})) -gt 0 ]",
        "calls of the system failed",
        "no call of the system failed; raise share or --rate, add to ops, or keep the fault on for longer",
    );
    let writes_failed = print_facts(|facts| facts.has_failed_writes = true);
    let heal = format!(
        "{FIND}said=$(tell pass) || fail 'the layer does not let everything pass'\n\
         set -- $(echo \"$said\" | sed -n 's/^refused //p')\n\
         dd if=/dev/zero of=\"$folder/{TRIAL}\" bs=4k count=1 conv=fsync 2>/dev/null && dd if=\"$folder/{TRIAL}\" of=/dev/null 2>/dev/null; ok=$?\n\
         rm -f \"$folder/{TRIAL}\"\n[ $ok = 0 ] || fail 'a write is still refused'\n\
         echo \"everything passes: a write, a sync and a read succeeded; of the system's had failed $1 reads, $2 writes, $3 syncs\"\n\
         [ $((${{2:-0}} + ${{3:-0}})) = 0 ] || {writes_failed}\n\
         {met}else echo 'the layer is gone, and its errors with it'; fi\n"
    );
    Scripts {
        inject,
        observe,
        heal,
    }
}

/// Names the failing calls, for evidence.
fn words(works: &str) -> String {
    let of = |work: &str| match work {
        "read" => "reads",
        "write" => "writes",
        _ => "syncs",
    };
    match works {
        "all" => "reads, writes, syncs".to_owned(),
        some => some.split('+').map(of).collect::<Vec<_>>().join(", "),
    }
}

/// The `strerror` text in the C locale.
fn text(errno: &str) -> &'static str {
    match errno {
        "ENOSPC" => "No space left on device",
        "EDQUOT" => "Disk quota exceeded",
        "EROFS" => "Read-only file system",
        _ => "Input/output error",
    }
}
