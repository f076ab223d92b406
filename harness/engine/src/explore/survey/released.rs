//! Reads the situations of `search.json`. Earlier releases stored a request in place of the name of a check.

use harness_workloads::check::situation::{Circumstances, ClusterState};
use serde::Deserialize;
use serde_json::Value;

use super::situation::SurveySituation;
use crate::explore::vocabulary::setting_of_label;

#[derive(Deserialize)]
pub struct StoredSituation {
    check: Option<String>,
    request: Option<Value>,
    members: usize,
    state: ClusterState,
    setting: Value,
}

impl TryFrom<StoredSituation> for SurveySituation {
    type Error = &'static str;

    fn try_from(stored: StoredSituation) -> Result<Self, Self::Error> {
        let named = match (stored.check, &stored.request) {
            (Some(check), _) => stored.setting.as_str().map(|it| (check, it.to_owned())),
            (None, Some(request)) => check_of(request).zip(setting_of(&stored.setting)),
            (None, None) => None,
        };
        let (check, setting) = named.ok_or("a situation names no check, or no setting")?;
        let at = Circumstances {
            members: stored.members,
            state: stored.state,
            setting,
        };
        Ok(Self { check, at })
    }
}

/// A request was a word, or a mapping of one word to its details.
fn check_of(request: &Value) -> Option<String> {
    if let Some(word) = request.as_str() {
        return Some(match word {
            "kill-in-transaction" => "kill-leader-in-transaction".to_owned(),
            "stop-in-transaction" => "stop-leader-in-transaction".to_owned(),
            _ => word.to_owned(),
        });
    }
    let (kind, details) = request.as_object()?.iter().next()?;
    if let Some([about, asked]) = details.as_array().map(Vec::as_slice) {
        return Some(format!(
            "{kind}-{}-via-{}",
            about.as_str()?,
            asked.as_str()?
        ));
    }
    let detail = details.as_str()?;
    Some(match kind.as_str() {
        "join" => format!("join-via-{detail}"),
        "failed-join" => format!("failed-join-by-{detail}"),
        "write-on-full-disk" => format!("write-on-full-disk-of-{detail}"),
        "procedure-on-leader" => format!("{detail}-leader"),
        _ => detail.to_owned(),
    })
}

fn setting_of(setting: &Value) -> Option<String> {
    Some(match setting.as_str() {
        Some("plain") => String::new(),
        Some("sql") => "sql=all".to_owned(),
        Some(word) => word.to_owned(),
        None => setting_of_label(setting["own"].as_str()?),
    })
}
