//! The signal that an image names with `STOPSIGNAL`.

/// Linux's signals on x86-64 and arm64, from 1.
const NAMES: [&str; 31] = [
    "HUP", "INT", "QUIT", "ILL", "TRAP", "ABRT", "BUS", "FPE", "KILL", "USR1", "SEGV", "USR2",
    "PIPE", "ALRM", "TERM", "STKFLT", "CHLD", "CONT", "STOP", "TSTP", "TTIN", "TTOU", "URG",
    "XCPU", "XFSZ", "VTALRM", "PROF", "WINCH", "IO", "PWR", "SYS",
];
/// The real-time signals, as Docker numbers them.
const REAL_TIME_MIN: u8 = 34;
const REAL_TIME_MAX: u8 = 64;

/// The number and the usual name of a signal that is written as `2`, `INT`, `SIGINT` or `SIGRTMIN+3`.
pub(super) fn parse(text: &str) -> Option<(u8, String)> {
    let text = text.to_ascii_uppercase();
    let word = text.strip_prefix("SIG").unwrap_or(&text);
    let offset = |rest: &str| {
        if rest.is_empty() {
            Some(0)
        } else {
            rest.parse::<i8>().ok()
        }
    };
    let number = if let Some(rest) = word.strip_prefix("RTMIN") {
        REAL_TIME_MIN.checked_add_signed(offset(rest)?)?
    } else if let Some(rest) = word.strip_prefix("RTMAX") {
        REAL_TIME_MAX.checked_add_signed(offset(rest)?)?
    } else {
        let named = (1..).zip(NAMES).find(|(_, name)| *name == word);
        named.map(|(number, _)| number).or(word.parse().ok())?
    };
    let name = match NAMES.get(usize::from(number.checked_sub(1)?)) {
        Some(name) => format!("SIG{name}"),
        None => format!("signal {number}"),
    };
    (number <= REAL_TIME_MAX).then_some((number, name))
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_signal_is_read_as_docker_reads_it() {
        for (text, expected) in [
            ("SIGINT", Some((2, "SIGINT"))),
            ("quit", Some((3, "SIGQUIT"))),
            ("28", Some((28, "SIGWINCH"))),
            ("SIGRTMIN+3", Some((37, "signal 37"))),
            ("0", None),
            ("65", None),
            ("INT; reboot", None),
        ] {
            let expected = expected.map(|(number, name)| (number, name.to_owned()));
            assert_eq!(super::parse(text), expected, "{text}");
        }
    }
}
