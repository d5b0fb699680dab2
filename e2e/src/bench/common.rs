//! Helpers shared by the benchmarks.

use std::time::Duration;

use serde_json::{Value, json};

use crate::case::Call;
use crate::clock::poll;
use crate::error::Error;
use crate::harness::retry;
use crate::target::Target;

pub(super) const FLOW_SCHEMAS: &str = "/apis/flowcontrol.apiserver.k8s.io/v1/flowschemas";

pub(super) const CONFIG_MAPS: &str = "/api/v1/namespaces/default/configmaps";

pub(super) const BINDINGS: &str = "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings";

/// The ordinary user who sends the load in most benchmarks.
pub(super) const USER: &str = "alice";

/// How long to wait for one of the server's controllers, for example to write a status.
pub(super) const SETTLED_WAIT: Duration = Duration::from_secs(30);

/// A FlowSchema that is matched after the one for [`USER`], so it does not slow the load down.
pub(super) fn flow_schema(name: &str) -> Value {
    json!({
        "apiVersion": "flowcontrol.apiserver.k8s.io/v1",
        "kind": "FlowSchema",
        "metadata": { "name": name },
        "spec": {
            "matchingPrecedence": 9999,
            "priorityLevelConfiguration": { "name": "global-default" },
        },
    })
}

/// Binds [`USER`] to `cluster-admin`, and waits until the binding takes effect.
pub(super) fn grant_cluster_admin(target: &Target) -> Result<(), Error> {
    let binding = json!({
        "apiVersion": "rbac.authorization.k8s.io/v1",
        "kind": "ClusterRoleBinding",
        "metadata": { "name": "bench" },
        "roleRef": {
            "apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "cluster-admin",
        },
        "subjects": [
            { "apiGroup": "rbac.authorization.k8s.io", "kind": "User", "name": USER },
        ],
    });
    target.require(&Call::json("POST", BINDINGS, &binding))?;
    let ask = Call::get(FLOW_SCHEMAS).by(USER);
    retry(SETTLED_WAIT, || target.require(&ask)).map(drop)
}

/// Creates a FlowSchema and waits until the controller has written its status, after which the
/// server no longer changes it. Returns its resourceVersion.
pub(super) fn create_settled(target: &Target, name: &str) -> Result<String, Error> {
    target.require(&Call::json("POST", FLOW_SCHEMAS, &flow_schema(name)))?;
    let get = Call::get(format!("{FLOW_SCHEMAS}/{name}"));
    let settled = poll(SETTLED_WAIT, Duration::from_millis(10), || {
        let object = target.require(&get).ok()?;
        object["status"]["conditions"].as_array()?;
        version(&object)
    });
    settled.ok_or_else(|| Error::Http(format!("FlowSchema {name} got no status")))
}

pub(super) fn version(object: &Value) -> Option<String> {
    object["metadata"]["resourceVersion"].as_str().map(str::to_owned)
}

/// Raises the open file limit to the hard limit, to allow many sockets.
pub(super) fn raise_descriptor_limit() -> Result<(), Error> {
    crate::os::raise_open_files_limit().map_err(Error::io("raising the limit of open files"))
}

pub(super) fn median(mut values: Vec<f64>) -> f64 {
    values.sort_unstable_by(f64::total_cmp);
    let Some(last) = values.len().checked_sub(1) else { return 0.0 };
    values[last / 2].midpoint(values[values.len() / 2])
}
