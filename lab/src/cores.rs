//! Whether a core dump of the system would be found on a node. `doctor` and a run both decide it here.
//!
//! `core_pattern` is machine-wide, so the harness never sets it. The agent raises the system's size limit.
//!
//! Source: core(5).

/// A shell command that prints one line for [`loss`]: the size limit that the agent can give the system,
/// then `core_pattern`.
pub const SETTINGS_SCRIPT: &str = "(ulimit -c unlimited 2>/dev/null || ulimit -Sc \"$(ulimit -Hc)\"; \
    printf '%s %s\\n' \"$(ulimit -c)\" \"$(cat /proc/sys/kernel/core_pattern)\")";

/// Arguments of `find` that select core dumps by name.
pub const FIND_NAMES: &str = "\\( -name core -o -name 'core.*' -o -name '*.core' \\)";

const PATTERN_REMEDY: &str =
    "if you may change it: sysctl kernel.core_pattern=core (harness never does)";
const LIMIT_REMEDY: &str = "raise the hard limit (ulimit -Hc unlimited) in whatever starts harness or sshd; for sudo, set `Defaults rlimit_core=default` in sudoers";

/// Why core dumps would be lost.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CoreLoss {
    pub why: String,
    pub remedy: &'static str,
}

/// Judges the line that [`SETTINGS_SCRIPT`] printed; `None` if a dump would be found.
pub fn loss(settings: &str) -> Option<CoreLoss> {
    let settings = settings.trim();
    let (limit, pattern) = settings.split_once(' ').unwrap_or((settings, ""));
    let lost = |why, remedy| Some(CoreLoss { why, remedy });
    if limit != "unlimited" && limit.parse::<u64>().is_err() {
        let why = format!("the limit of core dumps is unknown ({limit:?})");
        return lost(why, LIMIT_REMEDY);
    }
    if let Some(why) = pattern_loss(pattern) {
        return lost(why, PATTERN_REMEDY);
    }
    if limit == "0" {
        let why = "the limit of core dumps is 0, and cannot be raised".to_owned();
        return lost(why, LIMIT_REMEDY);
    }
    None
}

fn pattern_loss(pattern: &str) -> Option<String> {
    if let Some(command) = pattern.strip_prefix(['|', '@']) {
        let receiver = command.split_whitespace().next().unwrap_or_default();
        return Some(format!("core_pattern hands dumps to {receiver:?}"));
    }
    if pattern.is_empty() {
        return Some("core_pattern is empty, so no dump is written".to_owned());
    }
    // The names of `FIND_NAMES`, in the system's working folder.
    let is_found = !pattern.contains('/')
        && (pattern == "core" || pattern.starts_with("core.") || pattern.ends_with(".core"));
    (!is_found)
        .then(|| format!("core_pattern puts dumps at {pattern:?}, where the harness does not look"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::{self, QUICK_TIMEOUT};

    #[test]
    fn dumps_are_lost_unless_they_are_files_that_the_search_finds() {
        for found in ["unlimited core\n", "2048 core.%p", "unlimited %e.core"] {
            assert_eq!(loss(found), None, "{found}");
        }
        for (settings, why, remedy) in [
            (
                "unlimited |/usr/share/apport/apport -p%p",
                "to \"/usr/share/apport/apport\"",
                PATTERN_REMEDY,
            ),
            ("0 @/run/systemd/coredump", "hands", PATTERN_REMEDY),
            ("unlimited /var/crash/core.%p", "not look", PATTERN_REMEDY),
            ("unlimited /dev/null", "not look", PATTERN_REMEDY),
            ("unlimited dump-%p", "not look", PATTERN_REMEDY),
            ("unlimited ", "is empty", PATTERN_REMEDY),
            ("0 core", "is 0", LIMIT_REMEDY),
            ("", "unknown", LIMIT_REMEDY),
        ] {
            let loss = loss(settings).unwrap();
            assert!(loss.why.contains(why), "{settings}: {loss:?}");
            assert_eq!(loss.remedy, remedy, "{settings}");
        }
    }

    #[test]
    fn a_soft_limit_of_zero_does_not_count() {
        let script = format!("ulimit -Hc; ulimit -Sc 0; {SETTINGS_SCRIPT}");
        let output = host::run("sh", &["-c", &script], QUICK_TIMEOUT).unwrap();
        let (hard, settings) = output.split_once('\n').unwrap();
        let (limit, pattern) = settings.split_once(' ').unwrap();
        assert!([hard, "unlimited"].contains(&limit), "{output}");
        let machine = std::fs::read_to_string("/proc/sys/kernel/core_pattern").unwrap();
        assert_eq!(pattern, machine);
    }
}
