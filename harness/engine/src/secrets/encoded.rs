//! Finds secrets that are encoded in base64.

use std::borrow::Cow;

use base64::{
    Engine as _, alphabet,
    engine::{GeneralPurpose, GeneralPurposeConfig, general_purpose::NO_PAD},
};
use regex::bytes::{Captures, Regex};

/// Excerpts end anywhere.
const LENIENT: GeneralPurposeConfig = NO_PAD.with_decode_allow_trailing_bits(true);
const BASE64: GeneralPurpose = GeneralPurpose::new(&alphabet::STANDARD, LENIENT);
/// A line break, also as it appears in a quoted string.
const BREAK: &str = r"(?:\s|\\+[nr])+";
/// Private keys as PEM, OpenSSH, and the DER of PKCS #8, PKCS #1 and SEC 1.
const KEYS: [&str; 5] = [
    "PRIVATE KEY-----",
    r"openssh-key-v1\x00",
    r"\x02\x01\x00\x30.\x06.(?:\x2a\x86\x48|\x2b\x65)",
    r"\x30\x82..\x02\x01\x00\x02(?:\x81.|\x82..)\x00",
    r"\x30\x81?.\x02\x01\x01\x04[\x20\x30\x42]",
];

/// Judges the decoded bytes of a block.
type IsSecret<'a> = dyn Fn(&[u8]) -> bool + 'a;

pub struct EncodedSecrets {
    /// Base64 of either alphabet, possibly wrapped.
    block: Regex,
    line_break: Regex,
    key: Regex,
}

impl EncodedSecrets {
    pub fn new() -> Result<Self, regex::Error> {
        let block = format!(
            r"(?-u)[\w+/-]{{24,}}(?:{BREAK}[\w+/-]{{24,}})*(?:{BREAK}[\w+/-]{{1,23}}=)?={{0,2}}"
        );
        Ok(Self {
            block: Regex::new(&block)?,
            line_break: Regex::new(&format!("(?-u){BREAK}|="))?,
            key: Regex::new(&format!("(?s-u){}", KEYS.join("|")))?,
        })
    }

    /// Whether `text` has a block that decodes to a private key or to what `is_secret`.
    pub fn is_match(&self, text: &[u8], is_secret: &IsSecret<'_>) -> bool {
        let mut blocks = self.block.find_iter(text);
        blocks.any(|block| self.hides_secret(block.as_bytes(), is_secret))
    }

    /// Replaces those blocks.
    pub fn replace<'a>(&self, text: &'a [u8], is_secret: &IsSecret<'_>, by: &str) -> Cow<'a, [u8]> {
        self.block.replace_all(text, |block: &Captures<'_>| {
            if self.hides_secret(&block[0], is_secret) {
                by.as_bytes().to_vec()
            } else {
                block[0].to_vec()
            }
        })
    }

    fn hides_secret(&self, block: &[u8], is_secret: &IsSecret<'_>) -> bool {
        let mut digits = self.line_break.replace_all(block, &b""[..]).into_owned();
        for digit in &mut digits {
            match digit {
                b'-' => *digit = b'+',
                b'_' => *digit = b'/',
                _ => {}
            }
        }
        // The block may begin with text that only looks like base64, such as a path.
        (0..4).any(|skipped| {
            let digits = &digits[skipped..];
            let whole = &digits[..digits.len() - usize::from(digits.len() % 4 == 1)];
            BASE64
                .decode(whole)
                .is_ok_and(|plain| self.key.is_match(&plain) || is_secret(&plain))
        })
    }
}
