//! Text for a POSIX shell.

/// Quotes a word, if it needs that.
pub fn quote(word: &str) -> String {
    let plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_./:=,@%+".contains(&byte);
    if !word.is_empty() && word.bytes().all(plain) {
        return word.to_owned();
    }
    format!("'{}'", word.replace('\'', r"'\''"))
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
  family=$(grep -lsxzF "{PROCESS_MARK}=$2" /proc/[0-9]*/environ | cut -d/ -f3)
  generation= since=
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
