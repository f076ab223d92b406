//! The ways in which programs escape a character when they print a value.
//!
//! Encoders differ in which characters they escape: Python's `quote` leaves a slash, and curl writes a plus for a space.
//! So each character of a value is matched by itself, in any of its spellings.

/// A message that quotes only the start of a text ends with this.
pub const ELLIPSIS: &[u8] = "…".as_bytes();
/// An excerpt that has so much of a value is removed too.
pub const START_BYTES: usize = 4;
/// Each escape begins with one of these, or with the character itself.
pub const ESCAPE_STARTS: &[u8] = b"%\\&+";

/// A character of a value, with its escapes. Their letters may be in either case.
pub struct Letter {
    plain: Vec<u8>,
    escapes: Vec<Vec<u8>>,
}

impl Letter {
    pub fn new(letter: char) -> Self {
        let escapes = match letter.is_ascii_alphanumeric() {
            true => Vec::new(),
            false => [
                in_strings(letter),
                in_addresses(letter),
                in_markup(letter),
                in_quotes(letter),
            ]
            .concat(),
        };
        Self {
            plain: letter.to_string().into_bytes(),
            escapes: escapes.into_iter().map(String::into_bytes).collect(),
        }
    }

    /// The length of each spelling, and how much of it `text` begins with.
    fn common_starts<'a>(&'a self, text: &'a [u8]) -> impl Iterator<Item = (usize, usize)> + 'a {
        let plain = self.plain.iter().zip(text).take_while(|(a, b)| a == b);
        let escaped = self.escapes.iter().map(move |escape| {
            let pairs = escape.iter().zip(text);
            (
                escape.len(),
                pairs.take_while(|(a, b)| a.eq_ignore_ascii_case(b)).count(),
            )
        });
        escaped.chain([(self.plain.len(), plain.count())])
    }
}

fn each_byte(letter: char, spell: impl Fn(u8) -> String) -> String {
    letter.to_string().bytes().map(spell).collect()
}

/// As in JSON and in the literals of Python, Go, Rust and C, also once those are inside another such string.
fn in_strings(letter: char) -> Vec<String> {
    let (code, mut units) = (u32::from(letter), [0; 2]);
    let units = letter.encode_utf16(&mut units).iter();
    let once = [
        format!("\\{letter}"),
        letter.escape_default().to_string(),
        String::from_iter(units.map(|unit| format!("\\u{unit:04x}"))),
        format!("\\x{code:02x}"),
        format!("\\U{code:08x}"),
        each_byte(letter, |byte| format!("\\x{byte:02x}")),
        each_byte(letter, |byte| format!("\\{byte:03o}")),
    ];
    let twice = once
        .iter()
        .map(|text| text.replace('\\', r"\\").replace('"', r#"\""#));
    twice.chain(once.clone()).collect()
}

fn in_addresses(letter: char) -> Vec<String> {
    let once = each_byte(letter, |byte| format!("%{byte:02x}"));
    let mut all = vec![once.replace('%', "%25"), once];
    all.extend((letter == ' ').then(|| "+".to_owned()));
    all
}

fn in_markup(letter: char) -> Vec<String> {
    let name = match letter {
        '&' => Some("amp"),
        '<' => Some("lt"),
        '>' => Some("gt"),
        '"' => Some("quot"),
        '\'' => Some("apos"),
        _ => None,
    };
    let code = u32::from(letter);
    let mut all = vec![format!("&#{code};"), format!("&#x{code:x};")];
    all.extend(name.map(|name| format!("&{name};")));
    all
}

/// As in the quotes of a shell or of SQL, and in the list of `--set`.
fn in_quotes(letter: char) -> Vec<String> {
    let all: &[&str] = match letter {
        '\'' => &[r"'\''", r#"'"'"'"#, "''"],
        ',' => &[",,"],
        _ => &[],
    };
    all.iter().map(|text| (*text).to_owned()).collect()
}

/// The length of the longest spelling of the value, or of an excerpt of it, that `text` begins with.
pub fn length_at_start<'a>(value: impl Iterator<Item = &'a Letter>, text: &[u8]) -> Option<usize> {
    let (mut ends, mut excerpt) = (vec![0], None);
    for letter in value {
        let mut next = Vec::new();
        for at in ends {
            for (length, common) in letter.common_starts(&text[at..]) {
                let end = at + common;
                if common == length {
                    next.push(end);
                } else if end >= START_BYTES && text[end..].starts_with(ELLIPSIS) {
                    excerpt = excerpt.max(Some(end + ELLIPSIS.len()));
                }
            }
        }
        if next.is_empty() {
            return excerpt;
        }
        next.sort_unstable();
        next.dedup();
        ends = next;
    }
    ends.last().copied().max(excerpt)
}
