//! One statement at the top of a report, with the link to its proof.

use harness_core::verdict::Verdict;

use crate::text::full_stop;

/// One sentence, with a headline before it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sentence {
    pub verdict: Verdict,
    /// A few words, ending in a full stop.
    pub lead: String,
    pub text: String,
    /// The faults that were active at the time.
    pub around: Option<String>,
    /// Known behaviour that explains it.
    pub explanation: Option<String>,
    /// The anchor of its proof, without `#`.
    pub anchor: String,
    /// Link text: `witness 1`.
    pub link: String,
    /// Anchors and link texts of further witnesses.
    pub more: Vec<(String, String)>,
}

impl Sentence {
    pub fn new(verdict: Verdict, lead: impl Into<String>, text: impl Into<String>) -> Self {
        Self {
            verdict,
            lead: full_stop(lead.into()),
            text: text.into(),
            around: None,
            explanation: None,
            anchor: String::new(),
            link: String::new(),
            more: Vec::new(),
        }
    }

    #[must_use]
    pub fn proof(mut self, anchor: &str, link: impl Into<String>) -> Self {
        anchor.clone_into(&mut self.anchor);
        self.link = link.into();
        self
    }
}
