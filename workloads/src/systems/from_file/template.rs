//! Text with values in braces, such as `member add {node}`.
//!
//! A value never becomes shell code. One with any special character is passed in a variable, so a wrong guess
//! about the quoting around it can at most split it into words.

use std::collections::BTreeMap;

use harness_lab::shell::quote;

pub type Variables = BTreeMap<String, String>;

/// Whether the word can stand in braces.
pub fn is_name(word: &str) -> bool {
    let allowed = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    word.starts_with(|c: char| c.is_ascii_lowercase()) && word.chars().all(allowed)
}

/// Each piece of literal text, with the name that follows it. `${name}` belongs to the shell, `%{name}` to curl.
fn pieces(text: &str) -> Vec<(&str, Option<&str>)> {
    let (mut found, mut from) = (Vec::new(), 0);
    for (open, _) in text.match_indices('{') {
        let inside = &text[open + 1..];
        let name = inside.split(['{', '}']).next().unwrap_or_default();
        if is_name(name)
            && inside[name.len()..].starts_with('}')
            && !text[..open].ends_with(['$', '%'])
        {
            found.push((&text[from..open], Some(name)));
            from = open + name.len() + 2;
        }
    }
    found.push((&text[from..], None));
    found
}

pub fn names(text: &str) -> impl Iterator<Item = &str> {
    pieces(text).into_iter().filter_map(|(_, name)| name)
}

/// Replaces the names that have values, each value passed through `escape`.
pub fn fill_with(text: &str, values: &Variables, escape: fn(&str) -> String) -> String {
    let mut filled = String::new();
    for (literal, name) in pieces(text) {
        filled += literal;
        if let Some(name) = name {
            filled += &values
                .get(name)
                .map_or_else(|| format!("{{{name}}}"), |value| escape(value));
        }
    }
    filled
}

pub fn fill(text: &str, values: &Variables) -> String {
    fill_with(text, values, str::to_owned)
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Quoting {
    None,
    Single,
    Double,
    Comment,
}

/// Follows the shell's quoting through literal text. The last of `open` is the innermost.
fn follow(open: &mut Vec<Quoting>, literal: &str) {
    let (mut letters, mut previous) = (literal.chars(), None);
    while let Some(letter) = letters.next() {
        match (open.last().copied().unwrap_or(Quoting::None), letter) {
            (Quoting::Single, '\'')
            | (Quoting::Double, '"')
            | (Quoting::Comment, '\n')
            | (Quoting::None, ')') => {
                open.pop();
            }
            (Quoting::None | Quoting::Double, '\\') => {
                letters.next();
            }
            (Quoting::None, '\'') => open.push(Quoting::Single),
            (Quoting::None, '"') => open.push(Quoting::Double),
            (Quoting::None, '#') if previous.is_some_and(char::is_whitespace) => {
                open.push(Quoting::Comment)
            }
            (Quoting::None, '(') => open.push(Quoting::None),
            (Quoting::Double, '(') if previous == Some('$') => open.push(Quoting::None),
            _ => {}
        }
        previous = Some(letter);
    }
}

/// A script for `/bin/sh` in which each value is part of one word.
pub fn shell(command: &str, values: &Variables) -> String {
    let (mut assignments, mut script, mut open) = (BTreeMap::new(), String::new(), Vec::new());
    if command.starts_with('#') {
        open.push(Quoting::Comment);
    }
    for (literal, name) in pieces(command) {
        script += literal;
        follow(&mut open, literal);
        let Some(name) = name else { continue };
        let value = values.get(name).map_or("", String::as_str);
        if quote(value) == value {
            script += value;
            continue;
        }
        let variable = format!("harness_{}", name.replace('-', "_"));
        script += &match open.last() {
            Some(Quoting::Single) => format!("'\"${variable}\"'"),
            Some(Quoting::Double) => format!("${{{variable}}}"),
            _ => format!("\"${variable}\""),
        };
        assignments.insert(name, format!("{variable}={}\n", quote(value)));
    }
    assignments.into_values().chain([script]).collect()
}

/// Like [`shell`], for a command whose program must become the shell's own process.
pub fn replacing_shell(command: &str, values: &Variables) -> String {
    if command.split_whitespace().any(|word| word == "exec") {
        return shell(command, values);
    }
    shell(&format!("exec env {}", command.trim_start()), values)
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    #[test]
    fn braces_of_json_the_shell_and_patterns_are_no_names() {
        let text = r#"{"peer":"{node}"} ${home} %{stderr} \d{3} { x } {{via-address}} {open"#;
        assert_eq!(Vec::from_iter(names(text)), ["node", "via-address"]);
    }

    #[test]
    fn a_value_stays_one_word_of_text_in_any_quoting() {
        for value in [
            "plain",
            "",
            "two  words",
            "*",
            "$(exit 3)",
            "`x`",
            "a'b\"c\\",
            "x\ny; exit 4",
            "{v}",
        ] {
            for command in [
                "printf '<%s>' {v}",
                "printf '<%s>' \"{v}\"",
                "printf '<%s>' '{v}'",
                "# it's\nprintf '<%s>' {v} # it's {v}",
                "x=\"$(printf '<%s>' {v})\"; printf %s \"$x\"",
                ": \\' \"\\\"\"; printf '<%s>' {v}",
            ] {
                let script = shell(command, &[("v".to_owned(), value.to_owned())].into());
                let output = Command::new("/bin/sh")
                    .args(["-c", &script])
                    .output()
                    .unwrap();
                assert_eq!(
                    String::from_utf8_lossy(&output.stdout),
                    format!("<{value}>"),
                    "{script}"
                );
            }
        }
    }
}
