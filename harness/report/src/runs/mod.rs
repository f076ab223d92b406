//! Output for finding, comparing and sharing runs.

pub mod compare;
pub mod index;
pub mod issue;

use base64::{Engine as _, engine::general_purpose::STANDARD};
use sha2::{Digest as _, Sha256};

const CSS: &str = concat!(
    include_str!("../../assets/report.css"),
    include_str!("../../assets/runs.css")
);

/// A content security policy that allows [`CSS`] and `script`, and loads nothing.
fn policy(script: Option<&str>) -> String {
    let source = |text: &str| format!("'sha256-{}'", STANDARD.encode(Sha256::digest(text)));
    format!(
        "default-src 'none'; script-src {}; style-src {}; base-uri 'none'; form-action 'none'",
        script.map_or_else(|| "'none'".to_owned(), source),
        source(CSS)
    )
}
