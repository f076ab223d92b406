//! Counts and arguments as words of a sentence or of a command.

use super::one_line;

/// `8412` is `8,412`.
pub fn count(value: u64) -> String {
    let digits = value.to_string();
    let mut text = String::with_capacity(digits.len() + digits.len() / 3);
    for (index, digit) in digits.chars().enumerate() {
        if index > 0 && (digits.len() - index).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

/// `1 node`, `2 nodes`; the word is given in the singular and takes an `s`.
pub fn counted(value: u64, word: &str) -> String {
    match word.strip_suffix("ly") {
        _ if value == 1 => format!("1 {word}"),
        Some(stem) => format!("{} {stem}lies", count(value)),
        None => format!("{} {word}s", count(value)),
    }
}

/// Quotes an argument for a POSIX shell, on one line. Line ends at its end are lost.
pub fn shell_word(argument: &str) -> String {
    let plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_./:=,@%+".contains(&byte);
    let quote = |text: &str| format!("'{}'", one_line(text).replace('\'', "'\\''"));
    if !argument.is_empty() && argument.bytes().all(plain) {
        argument.to_owned()
    } else if argument.contains(['\n', '\t']) {
        let escaped = argument.replace('\\', r"\\").replace('\n', r"\n");
        format!("\"$(printf %b {})\"", quote(&escaped.replace('\t', r"\t")))
    } else {
        quote(argument)
    }
}
