//! Refusals and dry runs that need a certain kind, or a certain state of an object.

use e2e::case::{Body, Call, Sender};
use serde_json::json;

use super::cluster::{PARTLY_DENIED_USER, as_administrator};
use super::fixtures::Fixture::{self, *};
use super::fixtures::*;
use super::obstacles::{dry_run, with_field, with_query};
use super::writes::{QUOTA, apply, call, patch, resize};
use crate::support::{CRDS, DEFAULT, NAMESPACES, json_call, named};

pub(super) struct ParticularRow {
    pub(super) name: &'static str,
    pub(super) fixtures: &'static [Fixture],
    pub(super) call: Call,
    pub(super) status: u16,
    /// The objects that the request changes on Kubernetes.
    pub(super) changes: &'static [&'static str],
}

impl ParticularRow {
    fn changing(self, changes: &'static [&'static str]) -> Self {
        Self { changes, ..self }
    }
}

const FULL_QUOTA: Fixture = Quota("b", 0);
const BUDGET: Fixture = Budget("a", 1);

#[rustfmt::skip]
pub(super) fn rows() -> Vec<ParticularRow> {
    let row = |name, fixtures, call, status| ParticularRow { name, fixtures, call, status, changes: &[] };
    let create = |path: &str, object| json_call("POST", path, object);
    let by_alice = |call: Call| call.sent_by(Sender::Named("alice".to_owned()));
    let partly_denied = |path: &str| as_administrator(PARTLY_DENIED_USER, Call::of("DELETE", path));
    let new_config_map = || create(CONFIG_MAPS, config_map("new"));
    let new_service = || create(SERVICES, service(json!({ "type": "NodePort", "ports": [{ "port": 80 }] })));
    let update = || call("PUT", CONFIG_MAPS, "", config_map("new"));
    let bind = || call("POST", PODS, "/binding", node_binding());
    let evict = || eviction(&json!({}));
    let evict_if = |field: &str| eviction(&json!({ "preconditions": { field: "1" } }));
    let failing_test = json!([{ "op": "remove", "path": "/data" }, { "op": "test", "path": "/kind", "value": "Pod" }]);
    let wrong_table = with_query(&new_config_map(), "includeObject=Some").with_header("Accept", "application/json;as=Table;g=meta.k8s.io;v=v1");
    vec![
        row("a name that is taken", &[ConfigMap], new_config_map(), 409),
        row("a name that is taken, in a dry run", &[ConfigMap, QUOTA], dry_run(&new_config_map()), 409),
        row("a create with a resourceVersion", &[], with_field(&new_config_map(), "/metadata/resourceVersion", json!("1")), 500),
        row("a create in a missing namespace", &[], create("/api/v1/namespaces/missing/configmaps", named("a")), 404),
        row("a create in a terminating namespace", &[TerminatingNamespace], new_config_map(), 403),
        row("an apply in a terminating namespace", &[TerminatingNamespace], apply(CONFIG_MAPS, "", config_map("new")), 403),
        row("an update of a missing object", &[QUOTA], update(), 404),
        row("a patch of a missing object", &[], call("PATCH", LEASES, "", named("a")), 404),
        row("an apply to a missing status", &[], apply(DEPLOYMENTS, "/status", deployment()), 404),
        row("an apply with the UID of a missing object", &[], with_field(&apply(CONFIG_MAPS, "", config_map("new")), "/metadata/uid", json!("a")), 409),
        row("an immutable object", &[ImmutableConfigMap], update(), 422),
        row("a new finalizer after a delete", &[TerminatingConfigMap], call("PATCH", CONFIG_MAPS, "", json!({ "metadata": { "finalizers": ["example.com/b"] } })), 422),
        row("a JSON patch whose last step fails", &[ConfigMap], patch("json-patch+json", CONFIG_MAPS, "", failing_test), 422),
        row("an apply with a conflict", &[ConfigMap], patch("apply-patch+yaml", CONFIG_MAPS, "?fieldManager=b", config_map("new")), 409),
        row("an apply without a manager", &[], patch("apply-patch+yaml", CONFIG_MAPS, "", config_map("new")), 422),
        row("a delete with a broken body", &[ConfigMap], Call::of("DELETE", format!("{CONFIG_MAPS}/a")).with_body(Body::Text("{".to_owned())), 400),
        row("a deletecollection with a broken selector", &[ConfigMap], Call::of("DELETE", format!("{CONFIG_MAPS}?labelSelector=%3D%3D")), 400),
        row("a deletecollection by an unknown field", &[ConfigMap], Call::of("DELETE", format!("{CONFIG_MAPS}?fieldSelector=a!%3Db")), 400),
        row("a deletecollection in all namespaces", &[ConfigMap], Call::of("DELETE", "/api/v1/configmaps"), 405),
        row("a delete of the default namespace", &[], Call::of("DELETE", DEFAULT), 403),
        row("a delete of a system PriorityClass", &[], Call::of("DELETE", "/apis/scheduling.k8s.io/v1/priorityclasses/system-node-critical"), 403),
        row("a dry run of a namespace", &[], dry_run(&create(NAMESPACES, named("new"))), 201),
        row("a dry run of a CRD", &[], dry_run(&create(CRDS, definition("gadgets", "Gadget"))), 201),
        row("a dry run of a token", &[ServiceAccount], dry_run(&call("POST", ACCOUNTS, "/token", json!({ "spec": {} }))), 201),

        row("a create by update without the verb", &[AliceMay("update")], by_alice(call("PUT", LEASES, "", named("a"))), 403),
        row("a create by apply without the verb", &[AliceMay("patch")], by_alice(apply(CONFIG_MAPS, "", config_map("new"))), 403),
        row("a deletecollection without the verb", &[ConfigMap, AliceMay("delete")], by_alice(Call::of("DELETE", CONFIG_MAPS)), 403),
        row("a new Role that escalates", &[AliceMay("create")], by_alice(create(ROLES, role("b", "get"))), 403),
        row("a changed Role that escalates", &[AliceMay("patch")], by_alice(call("PATCH", ROLES, "", role("a", "get"))), 403),
        row("a RoleBinding that escalates", &[AliceMay("create")], by_alice(create(BINDINGS, binding_of_alice("ClusterRole", "cluster-admin"))), 403),

        row("one of two quotas is full", &[QUOTA, FULL_QUOTA], new_config_map(), 403),
        row("a full quota in a dry run", &[FULL_QUOTA], dry_run(&new_config_map()), 403),
        row("a Service over its quota", &[FULL_QUOTA], new_service(), 403),
        row("a resize over its quota", &[UnscheduledPod, FULL_QUOTA], resize(), 403),
        row("a resize over its quota, in a dry run", &[UnscheduledPod, FULL_QUOTA], dry_run(&resize()), 403),
        row("a Service whose name is taken", &[Service], new_service(), 409),
        row("a Service whose address is taken", &[QUOTA], with_field(&new_service(), "/spec/clusterIP", json!("10.0.0.1")), 422),
        row("a node port out of range", &[QUOTA], with_field(&new_service(), "/spec/ports", json!([{ "port": 80, "nodePort": 1 }])), 422),

        row("a negative scale", &[Deployment], call("PUT", DEPLOYMENTS, "/scale", scale(-1)), 422),
        row("a scale with a conflict", &[Deployment], patch("apply-patch+yaml", DEPLOYMENTS, "/scale?fieldManager=b", scale(2)), 409),
        row("an invalid status", &[Deployment], call("PATCH", DEPLOYMENTS, "/status", json!({ "status": { "replicas": -1 } })), 422),
        row("a custom resource against its schema", &[QUOTA], create(WIDGETS, widget(10)), 422),
        row("a custom scale against its rule", &[Widget], call("PATCH", WIDGETS, "/scale", scale(7)), 422),
        row("a custom status against its rule", &[Widget], call("PATCH", WIDGETS, "/status", json!({ "status": { "replicas": 7 } })), 422),
        row("a custom update without a resourceVersion", &[Widget], call("PUT", WIDGETS, "", widget(2)), 422),

        row("a binding of a bound pod", &[RunningPod], bind(), 409),
        row("a binding of a gated pod", &[GatedPod], bind(), 409),
        row("a binding with another name", &[UnscheduledPod], with_field(&bind(), "/metadata/name", json!("b")), 400),
        row("an eviction with another name", &[RunningPod, BUDGET], with_field(&evict(), "/metadata/name", json!("b")), 400),
        row("an eviction in another namespace", &[RunningPod, BUDGET], with_field(&evict(), "/metadata/namespace", json!("b")), 400),
        row("an eviction over its budget", &[RunningPod, Budget("a", 0)], evict(), 429),
        row("an eviction over its budget, in a dry run", &[RunningPod, Budget("a", 0)], dry_run(&evict()), 429),
        row("an eviction with two budgets", &[RunningPod, BUDGET, Budget("b", 1)], evict(), 500),
        row("an eviction with a budget, denied", &[RunningPod, BUDGET], as_administrator("denied-by-policy", evict()), 403),
        row("an eviction with a budget, in a dry run", &[RunningPod, BUDGET], dry_run(&evict()), 201),
        row("an eviction with a budget, in the body's dry run", &[RunningPod, BUDGET], eviction(&json!({ "dryRun": ["All"] })), 201),
        row("an eviction of an unready pod with another UID", &[UnreadyPod, BUDGET], evict_if("uid"), 429),
        row("an eviction of a terminating pod of another version", &[TerminatingPod, BUDGET], evict_if("resourceVersion"), 409),

        // Kubernetes refuses these requests after a first write, which it does not undo.
        row("a name that is taken, with a quota", &[ConfigMap, QUOTA], new_config_map(), 409).changing(&["resourcequotas/a"]),
        row("an eviction with a budget and another UID", &[RunningPod, BUDGET], evict_if("uid"), 409).changing(&["poddisruptionbudgets/a"]),
        row("a deletecollection that is denied halfway", &[ThreeConfigMaps], partly_denied(CONFIG_MAPS), 418).changing(&["configmaps/a"]),
        row("the removal of a marked pod is denied", &[UnscheduledPod], partly_denied(&format!("{PODS}/a")), 418).changing(&["pods/a"]),
        row("a Table that cannot be made", &[], wrong_table, 400).changing(&["configmaps/a"]),
    ]
}
