//! The rows in which a change of a stored object revokes access. That takes effect with the next
//! request, unless the row has `is_cached` set.

use e2e::case::Call;
use e2e::target::Target;
use serde_json::{Value, json};

use super::{Access, Attempt, BYSTANDER, attempt, list_secrets};
use crate::support::{
    NAMESPACES, PODS, ROLES, SECRETS, crd, crd_version, json_call, reference, send, webhook_entry,
};

const ADMISSION_V1: &str = "admissionregistration.k8s.io/v1";

pub(super) struct ObjectRow {
    pub(super) name: &'static str,
    pub(super) granting: Vec<Value>,
    pub(super) revocation: Revocation,
    pub(super) attempt: Attempt,
    /// The acceptable results while the revoking manifest waits for a webhook.
    pub(super) while_pending: &'static [Access],
    /// Whether a running server caches the access for a while. `credentials` tests that delay.
    pub(super) is_cached: bool,
    /// Whether the access comes from a default role or binding. As in Kubernetes, each start
    /// restores these, unless its manifests revoke the access.
    pub(super) is_default: bool,
}

pub(super) enum Revocation {
    Apply(Value),
    Delete(Value),
}

impl Revocation {
    pub(super) fn send(&self, target: &Target) {
        match self {
            Self::Apply(object) => drop(apply(target, object)),
            Self::Delete(object) => delete(target, object),
        }
    }
}

impl ObjectRow {
    /// Revokes by deleting the first object. The row's user tries to list Secrets.
    fn new(name: &'static str, granting: Vec<Value>) -> Self {
        Self {
            name,
            revocation: Revocation::Delete(granting[0].clone()),
            granting,
            attempt: list_secrets(name),
            while_pending: &[Access::Denied],
            is_cached: false,
            is_default: false,
        }
    }

    /// Revokes by changing one field of the first object.
    pub(super) fn setting(self, pointer: &str, value: impl Into<Value>) -> Self {
        let mut changed = self.granting[0].clone();
        *changed.pointer_mut(pointer).unwrap() = value.into();
        Self { revocation: Revocation::Apply(changed), ..self }
    }

    /// Revokes by creating the first object.
    fn adding(mut self) -> Self {
        Self { revocation: Revocation::Apply(self.granting.remove(0)), ..self }
    }

    /// Makes the object at `index` the first one, which is the one that the revocation changes.
    fn about(mut self, index: usize) -> Self {
        self.granting.swap(0, index);
        Self { revocation: Revocation::Delete(self.granting[0].clone()), ..self }
    }

    fn trying(self, call: Call) -> Self {
        Self { attempt: attempt(self.name, call), ..self }
    }

    fn postponed(self) -> Self {
        Self { while_pending: &[Access::Denied, Access::Postponed], ..self }
    }

    pub(super) fn has_admission_rules(&self) -> bool {
        self.granting.iter().any(|object| object["apiVersion"] == ADMISSION_V1)
    }
}

pub(super) fn rows() -> Vec<ObjectRow> {
    let mut rows = permission_rows();
    rows.extend(default_rows());
    rows.extend(admission_rows());
    rows.extend([kubelet_row(), bootstrap_token_row(), flow_schema_row()]);
    rows
}

/// The rows whose binding is deleted through the API while manifests are pending. `with_manifests`
/// changes an annotation of the last row's binding between the two starts.
pub(super) fn deleted_during_a_wait() -> Vec<ObjectRow> {
    let row = |name| ObjectRow::new(name, vec![binding("ClusterRoleBinding", name, "edit")]);
    vec![row("unchanged-binding-deleted"), row("changed-binding-deleted")]
}

fn permission_rows() -> Vec<ObjectRow> {
    let bystander = json!({ "kind": "User", "name": BYSTANDER });
    let mut shared = cluster_wide("subject-removed").about(1);
    shared.granting[0]["subjects"].as_array_mut().unwrap().push(bystander.clone());
    let mut group = cluster_wide("group-replaced").about(1);
    group.granting[0]["subjects"][0]["kind"] = json!("Group");
    // With this label, the webhook for `unrelated` objects blocks updates of the aggregated role,
    // but not of the role that it aggregates.
    let mut copied = aggregated("copy-outdated");
    copied.granting[1]["metadata"]["labels"] = json!({ "unrelated": "" });
    let mut dumped =
        cluster_wide("dumped-binding-overridden").about(1).setting("/subjects", json!([]));
    dumped.granting[1]["metadata"]["uid"] = json!("6f1f4c1e-0000-4000-8000-000000000001");
    dumped.granting[0]["metadata"]["ownerReferences"] = json!([reference(&dumped.granting[1])]);

    let by_name = json!({ "verbs": ["get"], "apiGroups": [""], "resources": ["namespaces"], "resourceNames": ["default"] });
    let by_path = json!({ "verbs": ["get"], "nonResourceURLs": ["/debug/*"] });
    let escalation = json!({ "metadata": { "name": "copy" }, "rules": [rule("list", "secrets")] });
    let review = json!({ "spec": { "user": "access-review", "resourceAttributes": { "verb": "list", "resource": "secrets" } } });
    vec![
        shared.setting("/subjects", json!([bystander])),
        group.setting("/subjects/0/name", "other"),
        dumped,
        copied.setting("/rules/0/resources/0", "pods"),
        cluster_wide("cluster-role-deleted"),
        cluster_wide("cluster-binding-deleted").about(1),
        cluster_wide("verb-replaced").setting("/rules/0/verbs/0", "get"),
        cluster_wide("api-group-replaced").setting("/rules/0/apiGroups/0", "apps"),
        cluster_wide("rules-emptied").setting("/rules", json!([])),
        namespaced("role-deleted"),
        namespaced("binding-deleted").about(1),
        namespaced("resource-replaced").setting("/rules/0/resources/0", "pods"),
        namespaced("subject-replaced").about(1).setting("/subjects/0/name", "other"),
        aggregated("part-deleted"),
        aggregated("part-narrowed").setting("/rules/0/resources/0", "pods"),
        aggregated("part-unlabelled").setting("/metadata/labels/part", "other"),
        aggregated("selector-replaced")
            .about(1)
            .setting("/aggregationRule/clusterRoleSelectors/0/matchLabels/part", "none"),
        with_rules("name-replaced", &[by_name])
            .setting("/rules/0/resourceNames/0", "other")
            .trying(Call::of("GET", format!("{NAMESPACES}/default"))),
        with_rules("path-replaced", &[by_path])
            .setting("/rules/0/nonResourceURLs/0", "/other/*")
            .trying(Call::of("GET", "/debug/api_priority_and_fairness/dump_priority_levels")),
        with_rules("impersonation", &[rule("impersonate", "users")])
            .setting("/rules/0/resources/0", "groups")
            .trying(Call::of("GET", SECRETS).with_header("Impersonate-User", BYSTANDER)),
        with_rules("escalation", &[rule("list", "secrets"), rule("create", "clusterroles")])
            .setting("/rules/0/resources/0", "pods")
            .trying(json_call("POST", format!("{ROLES}?dryRun=All"), escalation)),
        ObjectRow {
            attempt: Box::new(move |target| {
                let path = "/apis/authorization.k8s.io/v1/subjectaccessreviews";
                Access::granted_if(
                    send(target, "POST", path, &review).1["status"]["allowed"] != false,
                )
            }),
            ..cluster_wide("access-review").setting("/rules", json!([]))
        },
    ]
}

/// Revokes the group of a default binding, and the rules of a default role.
fn default_rows() -> [ObjectRow; 2] {
    let mut basic = binding("ClusterRoleBinding", "system:basic-user", "system:basic-user");
    basic["subjects"] = json!([{ "kind": "Group", "name": "system:authenticated" }]);
    let reviews = "/apis/authentication.k8s.io/v1/selfsubjectreviews";
    let role = object("ClusterRole", "system:heapster", json!({ "rules": [rule("list", "pods")] }));
    let bound = binding("ClusterRoleBinding", "default-role", "system:heapster");
    [
        ObjectRow::new("default-binding", vec![basic])
            .setting("/subjects/0/name", "other")
            .trying(json_call("POST", reviews, json!({}))),
        ObjectRow::new("default-role", vec![role, bound])
            .setting("/rules", json!([]))
            .trying(Call::of("GET", PODS)),
    ]
    .map(|row| ObjectRow { is_default: true, ..row })
}

fn rule(verb: &str, resource: &str) -> Value {
    json!({ "verbs": [verb], "apiGroups": ["*"], "resources": [resource] })
}

fn binding(kind: &str, user: &str, role: &str) -> Value {
    let role = json!({ "apiGroup": "rbac.authorization.k8s.io", "kind": kind.trim_end_matches("Binding"), "name": role });
    object(kind, user, json!({ "roleRef": role, "subjects": [{ "kind": "User", "name": user }] }))
}

/// A row that grants `rules` through a ClusterRole and its binding.
fn with_rules(name: &'static str, rules: &[Value]) -> ObjectRow {
    let role = object("ClusterRole", name, json!({ "rules": rules }));
    ObjectRow::new(name, vec![role, binding("ClusterRoleBinding", name, name)])
}

fn cluster_wide(name: &'static str) -> ObjectRow {
    with_rules(name, &[rule("list", "secrets")])
}

/// A row that grants access through a Role and its binding.
fn namespaced(name: &'static str) -> ObjectRow {
    let role = object("Role", name, json!({ "rules": [rule("list", "secrets")] }));
    ObjectRow::new(name, vec![role, binding("RoleBinding", name, name)])
}

/// A row with three objects: a ClusterRole with the rule (the "part"), the ClusterRole that
/// aggregates the part, and a binding to the aggregated role.
pub(super) fn aggregated(name: &'static str) -> ObjectRow {
    let labels = json!({ "part": name });
    let part = json!({ "metadata": { "labels": labels }, "rules": [rule("list", "secrets")] });
    let whole = json!({ "aggregationRule": { "clusterRoleSelectors": [{ "matchLabels": labels }] }, "rules": [] });
    let objects = vec![
        object("ClusterRole", &format!("{name}-part"), part),
        object("ClusterRole", name, whole),
        binding("ClusterRoleBinding", name, name),
    ];
    ObjectRow::new(name, objects)
}

pub(super) fn admission_rows() -> Vec<ObjectRow> {
    let quota =
        |count| object("ResourceQuota", "a", json!({ "spec": { "hard": { "pods": count } } }));
    let limits = json!({ "spec": { "limits": [{ "type": "Container", "max": { "cpu": "2" } }] } });
    let mut unbound = policy("policy-bound", "false");
    unbound.granting[1]["spec"]["validationActions"] = json!(["Audit"]);
    let mut selected = policy("selected-parameter", "params.data.open == 'yes'");
    selected.granting[1]["spec"]["paramRef"] = json!({ "selector": { "matchLabels": { "a": selected.name } }, "parameterNotFoundAction": "Deny" });
    let schema =
        json!({ "type": "object", "properties": { "size": { "type": "integer", "maximum": 9 } } });
    let widget = json!({ "apiVersion": "example.com/v1", "kind": "Widget", "metadata": { "name": "a" }, "size": 5 });
    let widgets = "/apis/example.com/v1/namespaces/default/widgets?dryRun=All";

    vec![
        policy("policy-tightened", "true").setting("/spec/validations/0/expression", "false"),
        unbound.about(1).setting("/spec/validationActions/0", "Deny"),
        policy("named-parameter", "params.data.open == 'yes'")
            .about(2)
            .setting("/data/open", "no")
            .postponed(),
        selected.about(2).setting("/data/open", "no").postponed(),
        policy("parameter-deleted", "true").about(2),
        policy("namespace-labelled", "!('locked' in namespaceObject.metadata.labels)")
            .about(3)
            .setting("/metadata/labels", json!({ "locked": "" }))
            .postponed(),
        policy("namespace-annotated", "!has(namespaceObject.metadata.annotations)")
            .about(3)
            .setting(
                "/metadata",
                json!({ "name": "namespace-annotated", "annotations": { "locked": "" } }),
            )
            .postponed(),
        webhook("validating-webhook", "ValidatingWebhookConfiguration"),
        webhook("mutating-webhook", "MutatingWebhookConfiguration"),
        creating_a_pod("quota-lowered", vec![quota("1")])
            .setting("/spec/hard/pods", "0")
            .postponed(),
        creating_a_pod("quota-added", vec![quota("0")]).adding().postponed(),
        creating_a_pod("limit-lowered", vec![object("LimitRange", "a", limits)])
            .setting("/spec/limits/0", json!({ "type": "Container", "max": { "cpu": "500m" } }))
            .postponed(),
        creating_a_pod("pod-security", Vec::new())
            .setting(
                "/metadata/labels",
                json!({ "pod-security.kubernetes.io/enforce": "restricted" }),
            )
            .postponed(),
        ObjectRow {
            attempt: attempt("admintoken", json_call("POST", widgets, widget)),
            ..ObjectRow::new(
                "schema",
                vec![crd("widgets", "Widget", &[crd_version("v1", &schema)])],
            )
            .setting("/spec/versions/0/schema/openAPIV3Schema/properties/size/maximum", 1)
            .postponed()
        },
    ]
}

pub(super) fn pod(name: &str) -> Value {
    let container = json!({ "name": "a", "image": "a", "resources": { "limits": { "cpu": "1" } } });
    object("Pod", name, json!({ "spec": { "containers": [container] } }))
}

fn create_pod(namespace: &str) -> Call {
    json_call("POST", format!("{NAMESPACES}/{namespace}/pods?dryRun=All"), pod("a"))
}

/// A row with `objects` and the namespace `name`, in which the administrator tries to create a pod.
fn creating_a_pod(name: &'static str, mut objects: Vec<Value>) -> ObjectRow {
    for object in objects.iter_mut().filter(|object| object["apiVersion"] == "v1") {
        object["metadata"]["namespace"] = json!(name);
    }
    objects.push(object("Namespace", name, json!({ "metadata": { "labels": {} } })));
    ObjectRow { attempt: attempt("admintoken", create_pod(name)), ..ObjectRow::new(name, objects) }
}

fn pod_rules() -> Value {
    json!([{ "operations": ["CREATE"], "apiGroups": [""], "apiVersions": ["v1"], "resources": ["pods"] }])
}

fn selecting(namespace: &str) -> Value {
    json!({ "matchLabels": { "kubernetes.io/metadata.name": namespace } })
}

/// A row with four objects: a policy, its binding, its parameter and the namespace that it selects.
fn policy(name: &'static str, expression: &str) -> ObjectRow {
    let policy = json!({ "spec": {
        "paramKind": { "apiVersion": "v1", "kind": "ConfigMap" },
        "matchConstraints": { "resourceRules": pod_rules(), "namespaceSelector": selecting(name) },
        "validations": [{ "expression": expression }],
    } });
    let binding = json!({ "spec": {
        "policyName": name,
        "paramRef": { "name": name, "parameterNotFoundAction": "Deny" },
        "validationActions": ["Deny"],
    } });
    let parameter = json!({ "metadata": { "labels": { "a": name } }, "data": { "open": "yes" } });
    let objects = vec![
        object("ValidatingAdmissionPolicy", name, policy),
        object("ValidatingAdmissionPolicyBinding", name, binding),
        object("ConfigMap", name, parameter),
    ];
    creating_a_pod(name, objects)
}

/// The `clientConfig` of a webhook that is down.
pub(super) fn missing_service() -> Value {
    json!({ "service": { "namespace": "default", "name": "missing" } })
}

/// The `rules` of a webhook or policy for creates and updates.
pub(super) fn writes_to(resources: &[&str]) -> Value {
    json!([{ "operations": ["CREATE", "UPDATE"], "apiGroups": ["*"], "apiVersions": ["*"], "resources": resources }])
}

pub(super) fn store_webhook_entry(target: &Target, name: &str, entry: &Value) {
    apply(target, &object("ValidatingWebhookConfiguration", name, json!({ "webhooks": [entry] })));
}

pub(super) fn delete_webhook(target: &Target, name: &str) {
    delete(target, &object("ValidatingWebhookConfiguration", name, json!({})));
}

/// Revokes by changing the `failurePolicy` of a stopped webhook from `Ignore` to `Fail`.
fn webhook(name: &'static str, kind: &str) -> ObjectRow {
    let entry = webhook_entry(json!({
        "clientConfig": missing_service(),
        "rules": pod_rules(),
        "namespaceSelector": selecting(name),
        "failurePolicy": "Ignore",
    }));
    let row = creating_a_pod(name, vec![object(kind, name, json!({ "webhooks": [entry] }))]);
    ObjectRow {
        attempt: Box::new(move |target| {
            match target.call(&create_pod(name)).unwrap().head.status {
                500 => Access::Denied,
                status => Access::of_status(status),
            }
        }),
        ..row.setting("/webhooks/0/failurePolicy", "Fail")
    }
}

fn kubelet_row() -> ObjectRow {
    let mut pod = pod("on-node");
    pod["spec"]["nodeName"] = json!("a");
    pod["spec"]["imagePullSecrets"] = json!([{ "name": "pull" }]);
    ObjectRow {
        attempt: attempt("node", Call::of("GET", format!("{SECRETS}/pull"))),
        ..ObjectRow::new("pod-of-kubelet-deleted", vec![pod, object("Secret", "pull", json!({}))])
    }
}

/// Returns a bootstrap token Secret, and its bearer token.
pub(super) fn bootstrap_token(id: &str) -> (Value, String) {
    let secret = json!({
        "metadata": { "namespace": "kube-system" },
        "type": "bootstrap.kubernetes.io/token",
        "stringData": { "token-id": id, "token-secret": "0123456789abcdef", "usage-bootstrap-authentication": "true" },
    });
    (object("Secret", &format!("bootstrap-token-{id}"), secret), format!("{id}.0123456789abcdef"))
}

fn bootstrap_token_row() -> ObjectRow {
    let (secret, token) = bootstrap_token("rotate");
    let row = ObjectRow::new("bootstrap-token", vec![secret])
        .setting("/stringData/token-secret", "fedcba9876543210")
        .postponed();
    ObjectRow { attempt: attempt(&token, Call::of("GET", "/api")), is_cached: true, ..row }
}

/// Revokes the user's exemption from API Priority and Fairness.
fn flow_schema_row() -> ObjectRow {
    const NAME: &str = "flow-schema";
    let schema = json!({ "spec": {
        "priorityLevelConfiguration": { "name": "exempt" },
        "rules": [{
            "subjects": [{ "kind": "User", "user": { "name": NAME } }],
            "nonResourceRules": [{ "verbs": ["*"], "nonResourceURLs": ["*"] }],
        }],
    } });
    let level_of = |target: &Target, token: &str| {
        let call = Call::of("GET", "/api").with_header("Authorization", &format!("Bearer {token}"));
        let head = target.call(&call).unwrap().head;
        head.header("x-kubernetes-pf-prioritylevel-uid").unwrap().to_owned()
    };
    ObjectRow {
        attempt: Box::new(move |target| {
            Access::granted_if(level_of(target, NAME) == level_of(target, "admintoken"))
        }),
        // The stored FlowSchema stays in effect until its manifest is applied.
        while_pending: &[Access::Granted, Access::Denied],
        ..ObjectRow::new(NAME, vec![object("FlowSchema", NAME, schema)])
            .setting("/spec/priorityLevelConfiguration/name", "catch-all")
    }
}

pub(super) fn object(kind: &str, name: &str, mut fields: Value) -> Value {
    fields["apiVersion"] = json!(match kind {
        "FlowSchema" => "flowcontrol.apiserver.k8s.io/v1",
        _ if kind.contains("Role") => "rbac.authorization.k8s.io/v1",
        _ if kind.contains("Policy") || kind.contains("Webhook") => ADMISSION_V1,
        _ => "v1",
    });
    fields["kind"] = json!(kind);
    fields["metadata"]["name"] = json!(name);
    fields
}

pub(super) fn path_of(object: &Value) -> String {
    let [api_version, kind, name] = ["/apiVersion", "/kind", "/metadata/name"]
        .map(|pointer| object.pointer(pointer).unwrap().as_str().unwrap());
    let is_core = api_version == "v1";
    let mut path = if is_core { "/api/v1".to_owned() } else { format!("/apis/{api_version}") };
    if kind.starts_with("Role") || (is_core && !["Namespace", "Node"].contains(&kind)) {
        path += "/namespaces/";
        path += object["metadata"]["namespace"].as_str().unwrap_or("default");
    }
    let plural = format!("{}s", kind.to_lowercase()).replace("policys", "policies");
    format!("{path}/{plural}/{name}")
}

/// Server-side applies `object`, and returns the stored result.
pub(super) fn apply(target: &Target, object: &Value) -> Value {
    let path = format!("{}?fieldManager=test&force=true", path_of(object));
    let call = json_call("PATCH", path, object.clone())
        .with_header("Content-Type", "application/apply-patch+yaml");
    let response = target.call(&call).unwrap();
    let stored = serde_json::from_slice(&response.body).unwrap();
    assert!(response.head.status < 300, "{stored}");
    stored
}

pub(super) fn delete(target: &Target, object: &Value) {
    let (status, body) =
        send(target, "DELETE", &path_of(object), &json!({ "gracePeriodSeconds": 0 }));
    assert_eq!(status, 200, "{body}");
}
