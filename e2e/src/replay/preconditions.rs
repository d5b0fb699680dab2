//! Sets up the server state in which a case was recorded, if the case's own steps do not create it.

use serde_json::json;

use crate::case::{Call, Case};
use crate::error::Error;
use crate::harness::MERGE_PATCH;
use crate::target::Target;

const FLOW_SCHEMAS: &str = "/apis/flowcontrol.apiserver.k8s.io/v1/flowschemas";
/// The size limit of one resource's watch history in this project's server.
const HISTORY_BYTES: usize = 64 << 20;
const ANNOTATION_BYTES: usize = 250_000;

pub(super) fn establish(target: &Target, case: &Case) -> Result<(), Error> {
    match case.name.as_str() {
        "watch-too-old-rv" => overflow_history_of_flow_schemas(target),
        _ => Ok(()),
    }
}

/// A watch from resourceVersion 1 gets a 410 only after the server has dropped its first events.
/// Events do not expire for at least 75 s, so it is quicker to exceed the history's size.
fn overflow_history_of_flow_schemas(target: &Target) -> Result<(), Error> {
    let schema = json!({
        "metadata": { "name": "history", "annotations": { "filler": "x".repeat(ANNOTATION_BYTES) } },
        "spec": { "priorityLevelConfiguration": { "name": "catch-all" } },
    });
    target.require(&Call::json("POST", FLOW_SCHEMAS, &schema))?;
    let path = format!("{FLOW_SCHEMAS}/history");
    for number in 0..HISTORY_BYTES.div_ceil(ANNOTATION_BYTES) {
        let patch = json!({ "metadata": { "labels": { "number": number.to_string() } } });
        target.require(&Call::patch(&path, MERGE_PATCH, &patch))?;
    }
    target.require(&Call::of("DELETE", path))?;
    Ok(())
}
