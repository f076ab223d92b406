//! The list of `--set`.

/// Splits at each comma that `NAME=` follows. A doubled comma belongs to the value, and stays doubled.
pub fn assignments(list: &str) -> Vec<&str> {
    let is_name = |word: &str| {
        word.starts_with(char::is_alphabetic)
            && word
                .chars()
                .all(|c| c.is_alphanumeric() || "-_".contains(c))
    };
    let (mut items, mut from, mut commas) = (Vec::new(), 0, 0);
    for (at, letter) in list.char_indices() {
        commas = if letter == ',' { commas + 1 } else { 0 };
        if commas % 2 == 0 {
            continue;
        }
        let rest = &list[at + 1..];
        let next = rest.split(',').next().and_then(|next| next.split_once('='));
        if rest.is_empty() || next.is_some_and(|(name, _)| is_name(name.trim())) {
            items.push(&list[from..at]);
            from = at + 1;
        }
    }
    items.extend(Some(&list[from..]).filter(|last| !last.is_empty()));
    items
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_comma_separates_only_before_a_name() {
        for (list, items) in [
            ("", &[][..]),
            ("a=1, b=2,", &["a=1", " b=2"]),
            ("a=x,y,b=[1,2]", &["a=x,y", "b=[1,2]"]),
            ("a=--x=1,--y=2,ty_po=3", &["a=--x=1,--y=2", "ty_po=3"]),
            ("a=n1=x,,n2=y,,,b=,,", &["a=n1=x,,n2=y,,", "b=,,"]),
        ] {
            assert_eq!(assignments(list), items);
        }
    }
}
