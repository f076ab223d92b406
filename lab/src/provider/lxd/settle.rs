//! Waits for a server's running operations. They continue after a harness is killed, and may be creating
//! resources that are not listed yet.

use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

use serde::Deserialize;
use serde_json::Value;

use super::{ServerError, client::ApiClient};
use crate::patience::scaled;

/// Time to wait for orphaned operations.
const QUIET_TIMEOUT: Duration = Duration::from_secs(120);
const POLL: Duration = Duration::from_millis(100);

/// Operations by status. Go encodes empty collections as null, at any level.
type ByStatus = BTreeMap<String, Option<Vec<ListedOperation>>>;

/// An operation as the server lists it (only the fields in use).
#[derive(Debug, Deserialize)]
struct ListedOperation {
    resources: Option<BTreeMap<String, Option<Vec<Value>>>>,
}

/// Waits until no operation concerns an instance whose name starts with `prefix`. A timeout is not an
/// error: the server reports the conflict to the next request for that instance.
pub(super) async fn wait_for_operations(
    client: &ApiClient,
    prefix: &str,
) -> Result<(), ServerError> {
    let deadline = Instant::now() + scaled(QUIET_TIMEOUT);
    loop {
        let by_status: ByStatus = client.get("/1.0/operations?recursion=1").await?;
        let running = by_status.get("running").into_iter().flatten().flatten();
        let ours = running
            .filter(|operation| concerns(operation, prefix))
            .count();
        if ours == 0 || Instant::now() >= deadline {
            return Ok(());
        }
        tokio::time::sleep(POLL).await;
    }
}

/// Whether an operation is about such an instance: its resources are paths such as
/// `/1.0/instances/NAME?project=P`.
fn concerns(operation: &ListedOperation, prefix: &str) -> bool {
    let paths = operation
        .resources
        .iter()
        .flat_map(BTreeMap::values)
        .flatten()
        .flatten();
    let mut names = paths.filter_map(|path| path.as_str()?.split('?').next()?.rsplit('/').next());
    names.any(|name| name.starts_with(prefix))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_operation_concerns_the_instances_that_it_names() {
        for (json, expected) in [
            (
                r#"{"resources":{"instances":["/1.0/instances/lab-n1"]}}"#,
                true,
            ),
            (
                r#"{"resources":{"instances":["/1.0/instances/lab-n1?project=p"]}}"#,
                true,
            ),
            (
                r#"{"resources":{"instances":["/1.0/instances/other-n1"]}}"#,
                false,
            ),
            (r#"{"resources":{"images":["/1.0/images/0c3a"]}}"#, false),
            (r#"{"resources":{"instances":null}}"#, false),
            (r#"{"resources":null}"#, false),
            ("{}", false),
        ] {
            let operation: ListedOperation = serde_json::from_str(json).unwrap();
            assert_eq!(concerns(&operation, "lab-"), expected, "{json}");
        }
        serde_json::from_str::<ByStatus>(r#"{"running":null,"success":[{}]}"#).unwrap();
    }
}
