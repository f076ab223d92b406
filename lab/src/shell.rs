//! Text for a POSIX shell.

/// Quotes a word, if it needs that.
pub fn quote(word: &str) -> String {
    let plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_./:=,@%+".contains(&byte);
    if !word.is_empty() && word.bytes().all(plain) {
        return word.to_owned();
    }
    format!("'{}'", word.replace('\'', r"'\''"))
}

/// Defines `remembered NAME COMMAND FILE...`, which prints what `COMMAND FILE...` prints. The output must depend on
/// nothing but those files: the node keeps it under the name, and runs the command again only when one of them has changed.
///
/// That spares each run the hashing of large programs and the search in dpkg's lists. A node whose agent is not in
/// root's first folder keeps nothing.
pub fn remembered_function() -> String {
    remembered_in(crate::ssh::ROOT_FOLDER)
}

/// The names begin as the agent's own does, so that old files are removed together with old agents.
fn remembered_in(folder: &str) -> String {
    format!(
        r#"remembered() (
  kept={folder}/agent-remembered-$1 producer=$2
  shift 2
  stamp=$(stat -L --printf '%n %d %i %s %.9Y %.9Z;' -- "$@" 2>/dev/null)
  if [ -n "$stamp" ] && [ -r "$kept" ] && {{ IFS= read -r old && [ "$old" = "$stamp" ] && cat; }} <"$kept"; then exit 0; fi
  output=$("$producer" "$@") || exit
  {{ printf '%s\n%s\n' "$stamp" "$output" >"$kept.$$" && mv -f "$kept.$$" "$kept"; }} 2>/dev/null
  printf '%s\n' "$output"
)
"#
    )
}

/// Defines `digest_of FILE`, which prints the file's SHA-256 as `sha256sum` does for its standard input.
pub fn digest_function() -> String {
    remembered_function()
        + "compute_digest() { sha256sum <\"$1\"; }\n\
           digest_of() { remembered \"digest-${1##*/}\" compute_digest \"$1\"; }\n"
}

/// A variable that marks a process and all its descendants, also those that leave its group.
pub const PROCESS_MARK: &str = "HARNESS_PROCESS";

/// Defines `kill_marked VALUE`, which kills the processes whose [`PROCESS_MARK`] has that value. If any is left after
/// 10 s, it fails with their ids in `$marked`.
pub fn kill_marked() -> String {
    format!(
        r#"kill_marked() {{
  rounds=0
  while marked=$(grep -lsxzF "{PROCESS_MARK}=$1" /proc/[0-9]*/environ | cut -d/ -f3) && [ -n "$marked" ]; do
    rounds=$((rounds+1)); [ $rounds -le 500 ] || return 1
    kill -KILL $marked 2>/dev/null || true
    sleep 0.02
  done
}}
"#
    )
}

/// In the folder of a supervised process, `PID STARTTIME` of the process whose descendants belong to it.
pub const ANCESTOR_FILE: &str = "ancestor";

/// Defines two functions of `FOLDER "PID STARTTIME"`, which describe a supervised process. Its *family* is each living
/// process that has its [`PROCESS_MARK`], or descends from the one in its [`ANCESTOR_FILE`].
///
/// - `find_family` sets `$family` to their ids. A descendant comes before its ancestors.
/// - `kill_family` kills them. If any is left after 10 s, it fails with their ids in `$family`.
pub fn family_functions() -> String {
    format!(
        r#"find_family() {{
  family= generation= since=
  for marked in $(grep -lsxzF "{PROCESS_MARK}=$2" /proc/[0-9]*/environ); do
    marked=${{marked#/proc/}}
    family="${{family:+$family }}${{marked%/environ}}"
  done
  [ ! -e "$1/{ANCESTOR_FILE}" ] || read -r generation since <"$1/{ANCESTOR_FILE}" || true
  [ -n "$since" ] && ancestor=$(cat "/proc/$generation/stat" 2>/dev/null) || return 0
  set -- ${{ancestor##*) }}
  [ "${{20}}" = "$since" ] || return 0
  while [ -n "$generation" ]; do
    generation=$(grep -lsxE "PPid:.($(echo $generation | tr ' ' '|'))" /proc/[0-9]*/status | cut -d/ -f3)
    family="$generation $family"
  done
  family=$(grep -lsE '^State:.[^ZX]' /dev/null $(printf '/proc/%s/status ' $family) | cut -d/ -f3)
}}
kill_family() {{
  rounds=0
  while find_family "$1" "$2" && [ -n "$family" ]; do
    rounds=$((rounds+1)); [ $rounds -le 500 ] || return 1
    kill -KILL $family 2>/dev/null || true
    sleep 0.02
  done
}}
"#
    )
}

#[cfg(test)]
mod tests {
    use std::{fs, process::Command};

    use super::*;

    #[test]
    fn a_remembered_command_runs_again_only_after_its_file_has_changed() {
        let folder = tempfile::tempdir().unwrap();
        let call = |store: &str| {
            let script = remembered_in(store)
                + "show() { echo ran >&2; cat \"$1\"; }\nremembered name show 'a file'";
            let mut shell = Command::new("/bin/sh");
            shell.args(["-c", &script]).current_dir(folder.path());
            let output = shell.output().unwrap();
            let has_run = output.stderr.starts_with(b"ran");
            let text = String::from_utf8(output.stdout).unwrap();
            (output.status.success().then_some(text), has_run)
        };
        let printed = |text: &str| Some(text.to_owned());
        assert_eq!(call("."), (None, true));
        fs::write(folder.path().join("a file"), "one\ntwo\n").unwrap();
        assert_eq!(call("."), (printed("one\ntwo\n"), true));
        assert_eq!(call("."), (printed("one\ntwo\n"), false));
        fs::write(folder.path().join("a file"), "three\n").unwrap();
        assert_eq!(call("."), (printed("three\n"), true));
        assert_eq!(call("missing"), (printed("three\n"), true));
    }
}
