//! Table columns of ComponentStatuses.

use api::time::Timestamp;
use serde_json::Value;

use crate::common::fields::{condition, name, string, text};
use crate::kind::{Column, Kind, Table};

pub(crate) const KINDS: &[Kind] = &[Kind::new("", "ComponentStatus", "componentstatuses")
    .table(&COMPONENT_STATUS)
    .deprecated("v1.19+", None)];

static COMPONENT_STATUS: Table = Table::new(
    &[
        Column::NAME,
        Column::text("Status", "Whether the component is healthy, as far as is known."),
        Column::text("Message", "What the component says about its health."),
        Column::text("Error", "Why the component is not healthy, or could not be asked."),
    ],
    component_status,
);

fn component_status(object: &Value, _: Timestamp) -> Vec<Value> {
    let Some(healthy) = condition(object, "/conditions", "Healthy") else {
        return vec![name(object), "Unknown".into(), "".into(), "".into()];
    };
    let status = match string(healthy, "/status") {
        "True" => "Healthy",
        // kube-apiserver, which probes the component, would print `Unhealthy` here. In this server,
        // `Unknown` means that nobody holds the component's leader election Lease. The component
        // may still be healthy and running without leader election.
        "Unknown" => "Unknown",
        _ => "Unhealthy",
    };
    vec![name(object), status.into(), text(healthy, "/message"), text(healthy, "/error")]
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::common::testing::cells;

    #[test]
    fn status_follows_the_healthy_condition() {
        let conditions = |status| {
            json!({"metadata": {"name": "etcd-0"}, "conditions": [
                {"type": "Other", "status": "True"},
                {"type": "Healthy", "status": status, "message": "m", "error": "e"},
            ]})
        };
        for (object, expected) in [
            (conditions("True"), json!(["etcd-0", "Healthy", "m", "e"])),
            (conditions("False"), json!(["etcd-0", "Unhealthy", "m", "e"])),
            (conditions("Unknown"), json!(["etcd-0", "Unknown", "m", "e"])),
            (json!({"metadata": {"name": "etcd-0"}}), json!(["etcd-0", "Unknown", "", ""])),
        ] {
            assert_eq!(cells(&COMPONENT_STATUS, &object), expected, "{object}");
        }
    }
}
