//! For faults that damage a file of the data folder.
//!
//! The heal must not do damage itself, so it restores a file only if the file and its folder are as the
//! fault left them. It keeps a file that the system has changed since; a heal outside the run reports that.

use crate::fault::{
    Capability, Fault, FaultNeeds, WIPE_HEAL_LIMIT,
    options::{FaultOptions, OptionInfo, OptionType, option},
    script::{DATA_LEFT, ScriptEnv, Scripted, Scripts, print_facts},
};

/// The fields that these faults have in common.
pub(crate) const fn fault(name: &'static str, scripts: &'static Scripted) -> Fault {
    Fault {
        heal: "wipes and rejoins the node. If that is not possible (rejoin=no, a workload that changes the membership, too many voters at once), kills the process, restores the file from a copy unless the system has changed it, and starts the process; confirmed when the node has joined or the file matches the copy",
        needs: FaultNeeds::system(&[Capability::DataFolder, Capability::Kill, Capability::Start]),
        exclusive: Some("files"),
        // We kill the process before the damage and before the repair. If it reports the damage
        // and exits, that is no crash; any other signal is one.
        explains_exit: |exit| (exit.by_sigkill || exit.code.is_some()) && exit.before_healed,
        heal_limit: WIPE_HEAL_LIMIT,
        ..Fault::new(name, scripts)
    }
}

pub(crate) const FILE: OptionInfo = option(
    "file",
    OptionType::Pattern,
    "*",
    "selects the most recently written non-empty file that matches",
);

/// The largest file that is saved before it is damaged, in bytes.
const SAVED_MAX_BYTES: u64 = 256 << 20;
/// Prints device, inode and birth time of a file's folder, to detect that the folder was recreated.
const IDENTITY: &str =
    "identity() { stat -c '%d %i %W' \"$(dirname \"$1\")\" 2>/dev/null | tr ' ' :; }\n";

/// The state of the file after the damage.
#[derive(Clone, Copy)]
pub(crate) enum DamagedFile {
    Changed,
    Removed,
}

pub(crate) fn check(_env: &ScriptEnv) -> String {
    "for tool in find od dd cmp truncate stat; do command -v $tool >/dev/null || lacks \"the node has no $tool\" 'install coreutils, findutils and diffutils'; done\n"
        .to_owned()
}

/// `damage` acts on `$file`, which has `$size` bytes, and writes its evidence to `$notes/done`.
pub(crate) fn render(
    damage: &str,
    result: DamagedFile,
    options: &FaultOptions,
    env: &ScriptEnv,
) -> Scripts {
    let folder = env.folder();
    let pattern = options.word("file");
    let regex = pattern
        .replace('.', r"\.")
        .replace('*', "[^/]*")
        .replace('?', "[^/]");
    let after = match result {
        DamagedFile::Removed => "[ ! -e \"$file\" ] || fail 'it is still there'\n",
        DamagedFile::Changed => {
            "cp -p \"$file\" \"$notes/damaged\" || exit 1\ncmp -s \"$file\" \"$notes/saved\" && fail 'the file is unchanged'\n"
        }
    };
    let inject = format!(
        "{IDENTITY}folder={folder}\n[ -d \"$folder\" ] || fail 'there is no data folder'\n\
         file=$(find \"$folder\" -xdev -type f -size +0 -regex '.*/{regex}' ! -name '.harness-*' -printf '%T@ %p\\n' | sort -rn | head -n 1 | cut -d' ' -f2-)\n\
         [ -n \"$file\" ] || fail 'no file of the data folder is called {pattern}'\n\
         name=${{file#\"$folder\"/}}\nsize=$(stat -c %s \"$file\")\n\
         [ $size -le {SAVED_MAX_BYTES} ] || fail \"$name is too large to be saved: $size bytes\"\n\
         cp -p \"$file\" \"$notes/saved\" && sync \"$notes/saved\" || exit 1\n\
         echo \"$(identity \"$file\") $file\" >\"$notes/file\" || exit 1\n{damage}sync\n{after}cat \"$notes/done\"\n"
    );
    let observe = "if [ -s \"$notes/done\" ]; then echo \"seen $(cat \"$notes/done\")\"; else echo 'unseen nothing was done'; fi\n".to_owned();
    let is_as_left = match result {
        DamagedFile::Removed => "[ ! -e \"$file\" ]",
        DamagedFile::Changed => "cmp -s \"$file\" \"$notes/damaged\"",
    };
    let [restored, left] = [true, false].map(|is| print_facts(|facts| facts.restored = Some(is)));
    let heal = format!(
        "{IDENTITY}where= file=\n[ -s \"$notes/file\" ] && read -r where file <\"$notes/file\"\n\
         if [ -z \"$file\" ]; then echo 'no file was damaged'\n\
         elif [ \"$(identity \"$file\")\" != \"$where\" ]; then echo \"the folder of $file was recreated: nothing is put back\"\n\
         elif [ -s \"$notes/saved\" ] && cmp -s \"$file\" \"$notes/saved\"; then {restored}; echo \"$file is as it was\"\n\
         elif {is_as_left}; then\n\
         cp -p \"$notes/saved\" \"$file\" && sync \"$file\" || fail \"$file cannot be put back\"\n\
         cmp -s \"$file\" \"$notes/saved\" || fail \"$file is not as it was\"\n{restored}; echo \"$file is put back as it was\"\n\
         elif [ -n \"$in_run\" ]; then {left}; echo \"$file was changed by the system since: it is left as it is\"\n\
         else echo \"$file was damaged ($(cat \"$notes/done\")) and changed by the system since, so it may still be\" >&2; exit {DATA_LEFT}; fi\n"
    );
    Scripts {
        inject,
        observe,
        heal,
    }
}
