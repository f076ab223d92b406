//! Removes secrets from `summary.md` and `junit.xml`, which CI publishes, and from the HTML report. Their markup stays as
//! it is.

use std::sync::LazyLock;

use harness_report::text;
use regex::{Captures, Regex};

use crate::secrets::Secrets;

/// An ampersand is escaped first, and restored last.
const ENTITIES: [(&str, &str); 5] = [
    ("&", "&amp;"),
    ("<", "&lt;"),
    (">", "&gt;"),
    ("\"", "&quot;"),
    ("'", "&apos;"),
];
/// What ends a piece of text in [`MARKDOWN`].
const MARKUP: &[u8] = b"\\*|`#<>[]";
/// A line that is a command, or the text between markup.
static MARKDOWN: LazyLock<Regex> =
    LazyLock::new(|| fixed(r"(?m)(^ *harness .*)|(?:\\.|&#64;|[^\\*|`#<>\[\]\n])+"));
static BACKSLASH: LazyLock<Regex> = LazyLock::new(|| fixed(r"\\(.)"));
/// The value of an attribute, or the text of an element.
static XML: LazyLock<Regex> = LazyLock::new(|| fixed(r#"(=")([^"]*)(")|(>)([^<]+)(<)"#));
/// The page's style or program, which its policy names by their digests; its data or a tag; or the text between tags.
static HTML: LazyLock<Regex> = LazyLock::new(|| {
    fixed(
        r"(?s)(?<fixed><style>.*?</style>|<script>.*?</script>)|(?<markup><script .*?</script>|<[^>]*>)|[^<]+",
    )
});
/// An attribute that has a sentence.
static LABEL: LazyLock<Regex> = LazyLock::new(|| fixed(r#" (?:aria-label|title)="[^"]*""#));

fn fixed(pattern: &str) -> Regex {
    Regex::new(pattern).expect("a fixed pattern")
}

fn without_entities(text: &str) -> String {
    let restore = |text: String, (plain, entity): &(&str, &str)| text.replace(entity, plain);
    ENTITIES.iter().rfold(text.replace("&#64;", "@"), restore)
}

impl Secrets {
    pub fn redact_markdown(&self, page: &str) -> String {
        let piece = |found: &Captures<'_>| {
            if found.get(1).is_some() {
                return self.redact_string(&found[0], false);
            }
            let plain = without_entities(&BACKSLASH.replace_all(&found[0], "$1"));
            match self.redact_string(&plain, true) {
                clean if clean == plain => found[0].to_owned(),
                clean => text::markdown(&clean),
            }
        };
        // In a block of code nothing is escaped, so a value there may span what looks like markup.
        let page = self.redact_values_with(MARKUP, page);
        MARKDOWN.replace_all(&page, piece).into_owned()
    }

    /// Removes only the secrets of the product's answers. The page's commands need those of the configuration.
    pub fn redact_page(&self, page: String) -> String {
        if !self.has_answered() {
            return page;
        }
        let piece = |found: &Captures<'_>| {
            if found.name("fixed").is_some() {
                return found[0].to_owned();
            }
            if found.name("markup").is_none() {
                return self.redact_answered(&found[0], true);
            }
            let of_label = |label: &Captures<'_>| self.redact_answered(&label[0], true);
            self.redact_answered(&LABEL.replace_all(&found[0], of_label), false)
        };
        HTML.replace_all(&page, piece).into_owned()
    }

    pub fn redact_xml(&self, page: &str) -> String {
        let escape = |text: String, (plain, entity): &(&str, &str)| text.replace(plain, entity);
        let piece = |found: &Captures<'_>| {
            let (whole, [before, escaped, after]) = found.extract();
            let plain = without_entities(escaped);
            // A single word is a name, a count or a verdict.
            let is_prose = plain.contains(' ') && !plain.starts_with("harness ");
            match self.redact_string(&plain, is_prose) {
                clean if clean == plain => whole.to_owned(),
                clean => format!("{before}{}{after}", ENTITIES.iter().fold(clean, escape)),
            }
        };
        XML.replace_all(page, piece).into_owned()
    }
}
