//! What all measurements of large numbers need: FlowSchemas, and many sockets.

use std::time::Duration;

use serde_json::{Value, json};

use crate::case::{Body, Call, Sender};
use crate::clock::poll;
use crate::error::Error;
use crate::target::Target;

pub(super) const FLOW_SCHEMAS: &str = "/apis/flowcontrol.apiserver.k8s.io/v1/flowschemas";

pub(super) const CONFIG_MAPS: &str = "/api/v1/namespaces/default/configmaps";

const BINDINGS: &str = "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings";

/// Who sends all load.
pub(super) const USER: &str = "alice";

/// After this the server's own controller has written the status of an object.
pub(super) const SETTLED_WAIT: Duration = Duration::from_secs(30);

/// A FlowSchema below the one that serves the load's own user, so that it costs that user nothing.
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

/// The ordinary user who sends all load.
pub(super) fn user() -> Sender {
    Sender::Named(USER.to_owned())
}

/// Lets that user do everything, and waits until it may.
pub(super) fn allow(target: &Target) -> Result<(), Error> {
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
    call(target, &Call::of("POST", BINDINGS).with_body(Body::Json(binding)))?;
    let ask = Call::of("GET", FLOW_SCHEMAS).sent_by(user());
    poll(SETTLED_WAIT, Duration::from_millis(10), || call(target, &ask).ok())
        .map(|_| ())
        .ok_or_else(|| Error::Http(format!("{USER} may not do what was allowed")))
}

/// Sends a request that must succeed, and reads the object of the answer.
pub(super) fn call(target: &Target, call: &Call) -> Result<Value, Error> {
    let answer = target.call(call)?;
    if !(200..300).contains(&answer.head.status) {
        let body = String::from_utf8_lossy(&answer.body);
        return Err(Error::Http(format!("{} for {}: {body}", answer.head.status, call.path)));
    }
    serde_json::from_slice(&answer.body).map_err(|why| Error::Http(why.to_string()))
}

/// Creates a FlowSchema and waits until its status is kept, after which nobody writes it by
/// himself. Returns its resource version.
pub(super) fn create_settled(target: &Target, name: &str) -> Result<String, Error> {
    call(target, &Call::of("POST", FLOW_SCHEMAS).with_body(Body::Json(flow_schema(name))))?;
    let get = Call::of("GET", format!("{FLOW_SCHEMAS}/{name}"));
    let settled = poll(SETTLED_WAIT, Duration::from_millis(10), || {
        let object = call(target, &get).ok()?;
        object["status"]["conditions"].as_array()?;
        version(&object)
    });
    settled.ok_or_else(|| Error::Http(format!("the status of {name} is not kept")))
}

/// The resource version of an object or a list.
pub(super) fn version(object: &Value) -> Option<String> {
    object["metadata"]["resourceVersion"].as_str().map(str::to_owned)
}

/// Lets this process open as many sockets as the system lets it.
pub(super) fn raise_descriptor_limit() -> Result<(), Error> {
    crate::os::raise_open_files_limit().map_err(Error::io("raising the limit of open files"))
}

/// An empty folder for a server.
pub(super) fn folder() -> Result<tempfile::TempDir, Error> {
    tempfile::tempdir().map_err(Error::io("making a folder"))
}
