//! Evidence of whether the system ran into a fault. A test write of ours shows only that the fault is in force.

use crate::fault::script::print_facts;

/// The variable in which an inject script gets the system's log files, one on each line.
pub(crate) const LOGS: &str = "HARNESS_SYSTEM_LOGS";

/// For a heal: prints `met` if the shell's `condition` holds, else `not_met`, which says what would reach the fault.
pub(crate) fn report(condition: &str, met: &str, not_met: &str) -> String {
    let yes = print_facts(|facts| facts.met = true);
    let no = print_facts(|facts| facts.advice = Some(not_met.to_owned()));
    format!(
        "if {condition}; then {yes}; echo \"met: {met}\"; else {no}; echo \"no sign on the node: {not_met}\"; fi\n"
    )
}

/// For an injection: notes where each log ends.
pub(crate) fn note_log_ends() -> String {
    format!(
        "printf '%s\\n' \"${LOGS}\" | while read -r log; do\n\
         printf '%s %s\\n' \"$(stat -Lc %s \"$log\" 2>/dev/null || echo 0)\" \"$log\"; done >\"$notes/logs\"\n"
    )
}

/// For a heal: reports whether the system has logged `errno`, as one of `messages`, since the injection.
pub(crate) fn report_from_logs(errno: &str, messages: &[&str], advice: &str) -> String {
    let count = format!(
        "lines=$(cat \"$notes/logs\" 2>/dev/null | while read -r end log; do [ -f \"$log\" ] || continue\n\
         [ \"$(stat -Lc %s \"$log\")\" -ge $end ] || end=0\n\
         tail -c +$((end + 1)) \"$log\"; done | grep -aciE '{}')\n",
        messages.join("|")
    );
    let met = format!("the system logged {errno} $lines times");
    let not_met = format!("the system logged no {errno}; {advice}");
    count + &report("[ $lines -gt 0 ]", &met, &not_met)
}
