//! How a campaign stores an [`ObservedRun`]. Only this file writes or reads `CampaignRun::logged`.
//!
//! `CampaignRun` is a released type that cannot get further fields, so that set of texts has three kinds of items:
//!
//! | item | meaning |
//! | --- | --- |
//! | `*version lxd 5.0.2-5` | a version of the run |
//! | `*needs ID {…}` | the signature with this id has the needs that follow in JSON |
//! | any other text | a `log` pattern that was found. A valid pattern cannot start with `*` |

use harness_core::campaign::CampaignRun;
use serde::Deserialize as _;
use serde_json::{Map, Value, json};

use super::{
    needs::Needs,
    observed::{ObservedRun, ShownCause},
    releases::{InstalledVersion, LIST_SEPARATOR},
};

const VERSION_TAG: &str = "*version ";
const CAUSE_TAG: &str = "*needs ";
/// The key, among those of the needs, for the title of the defect that a consequence followed.
const DEFECT_KEY: &str = "title";

impl ObservedRun {
    /// What the campaign has recorded of the run. A cause that cannot be read is left out, so its signature is new.
    pub fn read_from(run: &CampaignRun) -> Self {
        let mut observed = Self {
            scenario: run.scenario.clone(),
            ..Self::default()
        };
        for item in &run.logged {
            if let Some(version) = item.strip_prefix(VERSION_TAG) {
                observed.versions.push(InstalledVersion::parse(version));
            } else if let Some(cause) = item.strip_prefix(CAUSE_TAG) {
                observed.causes.extend(decode_cause(cause));
            } else {
                observed.found_patterns.insert(item.clone());
            }
        }
        if observed.versions.is_empty() {
            // The run was never examined: its folder was gone before an entry named one of its signatures.
            let listed = run.versions.split_terminator(LIST_SEPARATOR);
            observed
                .versions
                .extend(listed.map(InstalledVersion::parse));
        }
        observed
    }

    pub fn write_to(&self, run: &mut CampaignRun) {
        run.scenario.clone_from(&self.scenario);
        run.logged.clone_from(&self.found_patterns);
        for version in &self.versions {
            run.logged.insert(format!("{VERSION_TAG}{version}"));
        }
        for cause in &self.causes {
            let cause = encode_cause(cause);
            run.logged.insert(format!("{CAUSE_TAG}{cause}"));
        }
    }
}

/// Earlier releases compare this text byte by byte.
fn encode_cause(cause: &ShownCause) -> String {
    let mut needs = json!(cause.needs);
    if let Some(fields) = needs.as_object_mut() {
        fields.insert(DEFECT_KEY.to_owned(), json!(cause.defect));
        fields.retain(|_, value| !value.is_null());
    }
    format!("{} {needs}", cause.signature_id)
}

fn decode_cause(text: &str) -> Option<ShownCause> {
    let (signature_id, needs) = text.split_once(' ')?;
    let mut fields: Map<String, Value> = serde_json::from_str(needs).ok()?;
    let defect = fields.remove(DEFECT_KEY).unwrap_or_default();
    Some(ShownCause {
        signature_id: signature_id.to_owned(),
        needs: Needs::deserialize(Value::Object(fields)).ok()?,
        defect: defect.as_str().map(str::to_owned),
    })
}
