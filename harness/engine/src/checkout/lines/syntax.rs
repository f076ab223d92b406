//! Splits C and Go into lines without their comments, and finds how deep each line is nested.
//!
//! This is no parser. It knows comments, strings and brackets, which is enough to find the block and the statement
//! of a line. Whether a line has code is decided by the build's line table, and not here.

/// The last characters of a line whose statement goes on in the next line.
const CONTINUING: [char; 7] = [',', '+', '|', '&', '=', '.', '\\'];
/// The longest character literal without its quotes, such as `\U0001F600`.
const MAX_CHARACTER_BYTES: usize = 10;

/// A line that has more than comments and white space.
#[derive(Clone, Debug, Default)]
pub(super) struct CodeLine {
    /// In its file, from 1.
    pub number: u32,
    /// Without comments and indentation. Other white space outside of strings is one blank.
    pub text: String,
    /// The brackets that are open at its start.
    pub depth: usize,
    /// The fewest brackets that are open anywhere in it. `} else {` has one less than at its start.
    pub lowest_depth: usize,
    /// Whether its statement has begun in an earlier line.
    pub is_continuation: bool,
    /// The index of the line that begins its function or other declaration.
    pub top: usize,
}

impl CodeLine {
    /// Whether it only opens or closes blocks.
    pub fn is_layout(&self) -> bool {
        let rest = self
            .text
            .trim_matches(|letter| "{}()[];, ".contains(letter));
        rest.is_empty() || rest == "else"
    }

    /// Whether the program never goes on from this line to the next.
    pub fn is_jump(&self) -> bool {
        matches!(
            words(&self.text).next(),
            Some("return" | "goto" | "break" | "continue")
        )
    }

    /// Whether the program can jump here, so that the line before it says nothing about the line after it.
    pub fn is_label(&self) -> bool {
        self.text.ends_with(':') || self.text.starts_with("case ")
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct SourceText {
    pub lines: Vec<CodeLine>,
    pub is_go: bool,
}

/// What the text at the start of a line is part of.
#[derive(Clone, Copy, Default, PartialEq)]
enum Inside {
    #[default]
    Code,
    Comment,
    /// A string of Go, between backticks.
    RawString,
}

#[derive(Default)]
struct Scanner {
    is_go: bool,
    inside: Inside,
    open_brackets: Vec<char>,
    lowest_depth: usize,
}

impl SourceText {
    pub fn new(text: &str, is_go: bool) -> Self {
        let mut scanner = Scanner {
            is_go,
            ..Scanner::default()
        };
        let mut lines: Vec<CodeLine> = Vec::new();
        // In a file that uses cgo, the comments before this import are C.
        let cgo_import = text.lines().position(|line| line.trim() == "import \"C\"");
        for ((index, raw), number) in text.lines().enumerate().zip(1..) {
            let depth = scanner.open_brackets.len();
            let is_in_expression = scanner.inside == Inside::RawString
                || matches!(scanner.open_brackets.last(), Some('(' | '['));
            let mut code = scanner.scan(raw);
            let is_directive = is_go && raw.starts_with("//go:");
            if code.is_empty() && (is_directive || cgo_import.is_some_and(|at| index < at)) {
                raw.trim().clone_into(&mut code);
            }
            if code.is_empty() {
                continue;
            }
            let previous = lines.last();
            let is_continuation = is_in_expression
                || previous.is_some_and(|previous| continues(&previous.text))
                || (code.ends_with(',') && depth > 0 && scanner.open_brackets.len() == depth);
            let top = previous.filter(|_| depth > 0 || is_continuation);
            lines.push(CodeLine {
                number,
                text: code,
                depth,
                lowest_depth: scanner.lowest_depth,
                is_continuation,
                top: top.map_or(lines.len(), |previous| previous.top),
            });
        }
        Self { lines, is_go }
    }

    /// Whether the line only names other files or packages.
    pub fn is_import(&self, index: usize) -> bool {
        let top = &self.lines[self.lines[index].top].text;
        ["import ", "package ", "#include"]
            .iter()
            .any(|keyword| top.starts_with(keyword))
    }

    /// The name of a file's package, in Go.
    pub fn package(&self) -> Option<&str> {
        let mut lines = self.lines.iter();
        lines.find_map(|line| line.text.strip_prefix("package "))
    }

    /// The macro, constant or variable outside of functions whose definition has this line.
    pub fn defined_name(&self, index: usize) -> Option<&str> {
        let top = self.lines[index].top;
        let head = self.lines[top].text.as_str();
        // In a list of definitions, each begins with its name.
        let in_list = || {
            let mut earlier = self.lines[..=index].iter().skip(top + 1).rev();
            let start = earlier.find(|line| line.depth == 1 && line.text.contains(is_in_word))?;
            words(&start.text).next()
        };
        let mut of_head = words(head);
        match (self.is_go, of_head.next()?) {
            (true, _) if head.contains("func(") => None,
            (true, "const" | "var") => of_head.next().or_else(in_list),
            (true, _) => None,
            (false, "define") => of_head.next(),
            (false, _) if index > top && words(head).any(|word| word == "enum") => in_list(),
            (false, _) => {
                let (declared, _) = head.split_once('=')?;
                let declared = declared.split('[').next()?;
                words(declared).last().filter(|_| !declared.contains('('))
            }
        }
    }
}

fn continues(line: &str) -> bool {
    line.ends_with(CONTINUING) && !line.ends_with("++") && !line.starts_with("//")
}

pub(super) fn is_in_word(letter: char) -> bool {
    letter.is_alphanumeric() || letter == '_'
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    let parts = text.split(|letter| !is_in_word(letter));
    parts.filter(|word| !word.is_empty())
}

impl Scanner {
    /// Returns the line without its comments.
    fn scan(&mut self, line: &str) -> String {
        // Branches of `#if` can leave brackets unbalanced, but a function still ends in the first column.
        if self.inside == Inside::Code && line.trim_end() == "}" {
            self.open_brackets.truncate(1);
        }
        self.lowest_depth = self.open_brackets.len();
        let (mut code, mut rest) = (String::new(), line);
        while !rest.is_empty() {
            let length = match self.inside {
                Inside::Comment => self.length_until(rest, "*/"),
                Inside::RawString => {
                    let length = self.length_until(rest, "`");
                    code += &rest[..length];
                    length
                }
                Inside::Code => self.scan_token(rest, &mut code),
            };
            rest = &rest[length..];
        }
        code.trim().to_owned()
    }

    /// The bytes up to the end of the present comment or string, or else all of them.
    fn length_until(&mut self, rest: &str, end: &str) -> usize {
        let Some(at) = rest.find(end) else {
            return rest.len();
        };
        self.inside = Inside::Code;
        at + end.len()
    }

    /// Adds the first character, or the literal that it begins, to `code`. Returns the bytes that it has read.
    fn scan_token(&mut self, rest: &str, code: &mut String) -> usize {
        if rest.starts_with("//") {
            return rest.len();
        }
        if rest.starts_with("/*") {
            self.inside = Inside::Comment;
            return "/*".len();
        }
        let first = rest.chars().next().unwrap_or_default();
        let mut length = first.len_utf8();
        match first {
            '"' => length = literal_bytes(rest).unwrap_or(rest.len()),
            '\'' => {
                let is_short = |bytes: &usize| *bytes <= MAX_CHARACTER_BYTES + "''".len();
                length = literal_bytes(rest).filter(is_short).unwrap_or(length);
            }
            '`' if self.is_go => self.inside = Inside::RawString,
            '{' | '(' | '[' => self.open_brackets.push(first),
            '}' | ')' | ']' => {
                self.open_brackets.pop();
                self.lowest_depth = self.lowest_depth.min(self.open_brackets.len());
            }
            _ => {}
        }
        if !first.is_whitespace() {
            code.push_str(&rest[..length]);
        } else if !code.ends_with(' ') {
            code.push(' ');
        }
        length
    }
}

/// The length of the literal whose quote begins the text. `None` if the line ends first.
fn literal_bytes(text: &str) -> Option<usize> {
    let mut letters = text.char_indices();
    let (_, quote) = letters.next()?;
    while let Some((at, letter)) = letters.next() {
        if letter == '\\' {
            letters.next();
        } else if letter == quote {
            return Some(at + quote.len_utf8());
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn comments_and_layout_are_dropped_but_strings_stay_whole() {
        let source =
            "/* a {\r\n b */ int  f(void) // }\r\n{\r\n\r\n\tg(\"/*  }\", '{',\r\n\t  1);\r\n}\r\n";
        let lines = SourceText::new(source, false).lines;
        let seen = lines.iter().map(|line| {
            (
                line.number,
                line.text.as_str(),
                line.depth,
                line.is_continuation,
            )
        });
        assert_eq!(
            Vec::from_iter(seen),
            [
                (2, "int f(void)", 0, false),
                (3, "{", 0, false),
                (5, "g(\"/*  }\", '{',", 1, false),
                (6, "1);", 2, true),
                (7, "}", 1, false),
            ]
        );
    }

    #[test]
    fn definitions_are_named_in_each_of_their_lines() {
        let c = "#define MAX(a) \\\n  (a)\nstatic int sizes[] = {\n1,\n};\nenum {\nA = 1,\n};\nint f(int a);\n";
        let go = "const (\nwait = 5\n)\nvar query = `\nSELECT }\n`\ntype T struct {\nid int\n}\n";
        for (source, is_go, expected) in [
            (c, false, "MAX MAX sizes sizes sizes - A A -"),
            (go, true, "- wait wait query query query - - -"),
        ] {
            let text = SourceText::new(source, is_go);
            let names = (0..text.lines.len()).map(|index| text.defined_name(index).unwrap_or("-"));
            assert_eq!(Vec::from_iter(names).join(" "), expected);
        }
    }
}
