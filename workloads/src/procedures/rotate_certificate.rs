//! `rotate-certificate`. Its result is the new fingerprint.

use std::time::Duration;

use harness_core::{
    membership::procedure::{Procedure, ProcedureValue},
    operation::ClusterChange,
};
use serde_json::json;

use super::{ProcedureDescriptor, ProcedureResult, Work, steps_of, work::not_allowed};
use crate::{membership::client::failed, systems::certificate::KeyPair};

pub static PROCEDURE: ProcedureDescriptor = ProcedureDescriptor {
    lacks: |system| steps_of(system).lacks(Procedure::RotateCertificate),
    changes: &[ClusterChange::Certificate],
    ..ProcedureDescriptor::new(
        "rotate-certificate",
        "replaces the cluster's certificate",
        |work| Box::pin(rotate_certificate(work)),
    )
};

const CERTIFICATE_LIFE_S: u64 = 365 * 24 * 3600;

async fn rotate_certificate(work: &Work<'_>) -> ProcedureResult {
    let via = work.require_member()?;
    let life = Duration::from_secs(work.value.valid_s.unwrap_or(CERTIFICATE_LIFE_S));
    let new = KeyPair::new(life).map_err(|error| not_allowed(error.to_string()))?;
    work.procedures
        .rotate_certificate(via, &new, work.limit)
        .await
        .map_err(failed)?;
    Ok(json!(ProcedureValue {
        to: Some(new.fingerprint),
        ..work.value.clone()
    }))
}
