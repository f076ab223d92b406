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

/// Allows this script or style in a content security policy.
pub(crate) fn source(text: &str) -> String {
    format!("'sha256-{}'", STANDARD.encode(Sha256::digest(text)))
}

/// Makes a run's report reload itself. A `Refresh` header has no effect once the address has a fragment.
pub fn reloading(report: &str, after_s: u32) -> String {
    let script = format!("setTimeout(() => location.reload(), {after_s} * 1000)");
    report
        .replacen(
            "script-src ",
            &format!("script-src {} ", source(&script)),
            1,
        )
        .replacen("</head>", &format!("<script>{script}</script></head>"), 1)
}

/// A content security policy that allows [`CSS`] and `script`, and loads nothing.
fn policy(script: Option<&str>) -> String {
    policy_with(
        Some(script.map_or_else(|| "'none'".to_owned(), source)),
        CSS,
    )
}

/// Allows only this source of scripts, and this style sheet.
pub(crate) fn policy_with(scripts: Option<String>, css: &str) -> String {
    let scripts = scripts.map_or_else(String::new, |source| format!("script-src {source}; "));
    let style = source(css);
    format!("default-src 'none'; {scripts}style-src {style}; base-uri 'none'; form-action 'none'")
}
