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
