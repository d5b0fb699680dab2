//! The server's configuration: users, priority levels, and the rules that change under load.

mod crowd;
mod generations;
mod installer;
mod rules;
mod webhooks;

use std::fmt;

use serde_json::{Value, json};

use super::data::{GROUP, Kind};
use super::session::{PATIENCE, Session, apply, post};
use super::stage::Shared;
use crate::case::Call;
use crate::error::Error;
use crate::harness::wait_until;
pub(super) use crowd::{Crowd, churn};
pub(super) use generations::{Generations, change, check_denied, probe_any};
pub(super) use installer::install_and_delete;
pub(crate) use rules::Rule;
pub(super) use webhooks::Webhooks;

pub(super) const ADMIN: &str = "admin";
pub(super) const USERS: [&str; 3] = ["ann", "ben", "cleo"];
/// The user who renews Leases, alone in a priority level.
pub(super) const RENEWER: &str = "renewer";
pub(super) const LEVELS: [&str; 2] = ["first", "second"];

/// The namespace of Leases.
pub(super) const LEASES: &str = "leases";
/// The namespace whose Secrets a ResourceQuota limits.
pub(super) const COUNTED: &str = "counted";
/// The namespace of the operators' objects.
pub(super) const OPERATED: &str = "operated";
/// The namespace of most probes.
const PROBED: &str = "probed";
/// The namespace of the probes of RBAC rules.
const GUARDED: &str = "guarded";
/// The ConfigMap to which probes send their dry-run patches.
const PATCHED: &str = "patched";
pub(super) const SECRETS_MAX: usize = 4;

const RBAC: &str = "rbac.authorization.k8s.io/v1";
const FLOW_CONTROL: &str = "flowcontrol.apiserver.k8s.io/v1";
const ADMISSION: &str = "admissionregistration.k8s.io/v1";

#[derive(Debug, Default)]
pub(crate) struct Configuration {
    pub(super) rules: Vec<Rule>,
    pub(super) crowd: Crowd,
    /// The priority level of each user, as an index into `LEVELS`.
    pub(super) levels: [usize; 3],
    /// Whether the CRDs have a conversion webhook.
    pub(super) is_converted: bool,
    /// Whether the CRDs check a probe's mark with a CEL rule instead of `minimum`.
    pub(super) has_cel: bool,
    /// The timeout of the webhooks of `Rule::OptionalWebhook`.
    pub(super) webhook_timeout_seconds: u64,
    /// Whether each call to a webhook needs a new connection.
    pub(super) do_webhooks_close: bool,
}

impl Configuration {
    /// A configuration with only the users, their priority levels, and `rules`.
    pub(crate) fn with_rules(rules: &[Rule]) -> Self {
        Self { rules: rules.to_vec(), ..Self::default() }
    }

    /// An estimate of the configuration's size in the server's memory.
    pub(super) fn bytes(&self) -> usize {
        self.crowd.bytes()
    }
}

impl fmt::Display for Configuration {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { crowd, levels, is_converted, has_cel, do_webhooks_close, .. } = self;
        write!(
            f,
            "{crowd:?}, users in the levels {levels:?}, conversion webhook {is_converted}, CEL {has_cel}, \
             webhooks close connections {do_webhooks_close}"
        )
    }
}

/// Creates the whole configuration. Waits until the users' roles, the webhooks and the rules are in
/// force on every replica, but does not wait for the crowd.
pub(super) fn install(shared: &Shared) -> Result<(), Error> {
    let scenario = &shared.scenario;
    let mut admin = Session::admin(shared);
    let configuration = &scenario.configuration;

    let data = scenario.collections.iter().map(|it| it.namespace.as_str());
    let writable: Vec<_> = data.chain([LEASES, COUNTED, OPERATED, PROBED]).collect();
    let mut manifests: Vec<_> = writable
        .iter()
        .chain(&[GUARDED])
        .map(|name| manifest("v1", "Namespace", name, json!({})))
        .collect();
    let with_pods = scenario.collections.iter().filter(|it| it.kind == Kind::Pod);
    manifests.extend(with_pods.map(|it| {
        namespaced(&it.namespace, manifest("v1", "ServiceAccount", "default", json!({})))
    }));
    let quota = json!({ "spec": { "hard": { "count/secrets": SECRETS_MAX.to_string() } } });
    manifests.push(namespaced(COUNTED, manifest("v1", "ResourceQuota", "secrets", quota)));
    manifests.push(namespaced(PROBED, manifest("v1", "ConfigMap", PATCHED, json!({}))));

    manifests.extend(LEVELS.iter().chain(&[RENEWER]).map(|name| level(name, 30, 16)));
    let levels = USERS.into_iter().zip(configuration.levels.map(|at| LEVELS[at]));
    let subject = |user| json!({ "kind": "User", "user": { "name": user } });
    manifests.extend(
        levels
            .chain([(RENEWER, RENEWER)])
            .map(|(user, level)| flow_schema(user, 500, level, &subject(user), &json!(["*"]))),
    );
    manifests.extend(shared.webhooks.manifests());

    for (name, verbs) in [
        ("read", json!(["get", "list", "watch"])),
        ("write", json!(["*"])),
        ("create", json!(["create", "delete"])),
    ] {
        let rule = json!({
            "verbs": verbs, "apiGroups": ["", "apps", "coordination.k8s.io", GROUP],
            "resources": ["*"],
        });
        manifests.push(manifest(RBAC, "ClusterRole", name, json!({ "rules": [rule] })));
    }
    manifests.push(binding("ClusterRoleBinding", "read"));
    manifests.push(namespaced(GUARDED, binding("RoleBinding", "create")));
    manifests.extend(
        writable.iter().map(|namespace| namespaced(namespace, binding("RoleBinding", "write"))),
    );

    for manifest in &manifests {
        admin.insist(&apply(manifest), &[200, 201])?;
    }

    let has_webhooks = shared.webhooks.is_running();
    let object =
        json!({ "metadata": { "name": "a", "labels": { "mutate": "true", "step": "1" } } });
    let create = post(format!("/api/v1/namespaces/{PROBED}/configmaps?dryRun=All"), &object);
    wait_on_all_replicas(shared, "the first configuration", |session| {
        let mut has = |call: &Call, status| {
            session.send(call, &[200, 201, 403, 404]).ok().filter(|it| it.head.status == status)
        };
        has(&Call::get("/api/v1/configmaps?limit=1"), 200).is_some()
            && has(&create, 201).is_some_and(|it| {
                !has_webhooks || it.json()["metadata"]["labels"]["mutated"] == "1"
            })
    })?;

    configuration.rules.iter().try_for_each(|rule| generations::install(shared, *rule))?;
    for manifest in configuration.crowd.manifests() {
        admin.insist(&apply(&manifest), &[200, 201])?;
    }
    Ok(())
}

fn wait_on_all_replicas(
    shared: &Shared,
    what: &str,
    mut is_done: impl FnMut(&mut Session<'_>) -> bool,
) -> Result<(), Error> {
    (0..shared.scenario.setup.replicas()).try_for_each(|replica| {
        let mut session = Session::new(shared, USERS[0], replica);
        wait_until(what, PATIENCE, || is_done(&mut session))
    })
}

fn manifest(api_version: &str, kind: &str, name: &str, mut fields: Value) -> Value {
    fields["apiVersion"] = json!(api_version);
    fields["kind"] = json!(kind);
    fields["metadata"]["name"] = json!(name);
    fields
}

fn namespaced(namespace: &str, mut manifest: Value) -> Value {
    manifest["metadata"]["namespace"] = json!(namespace);
    manifest
}

/// Binds the group `robustness`, which has all users except `ADMIN`, to a ClusterRole.
fn binding(kind: &str, role: &str) -> Value {
    let group = "rbac.authorization.k8s.io";
    let fields = json!({
        "roleRef": { "apiGroup": group, "kind": "ClusterRole", "name": role },
        "subjects": [{ "apiGroup": group, "kind": "Group", "name": "robustness" }],
    });
    manifest(RBAC, kind, role, fields)
}

fn level(name: &str, shares: u64, queues: u64) -> Value {
    let queuing = json!({ "queues": queues, "handSize": 4, "queueLengthLimit": 100 });
    let limited = json!({
        "nominalConcurrencyShares": shares,
        "limitResponse": { "type": "Queue", "queuing": queuing },
    });
    manifest(
        FLOW_CONTROL,
        "PriorityLevelConfiguration",
        name,
        json!({ "spec": { "type": "Limited", "limited": limited } }),
    )
}

fn flow_schema(
    name: &str,
    precedence: u32,
    level: &str,
    subject: &Value,
    namespaces: &Value,
) -> Value {
    let is_cluster_wide = namespaces[0] == "*";
    let rule = json!({
        "verbs": ["*"], "apiGroups": ["*"], "resources": ["*"], "namespaces": namespaces,
        "clusterScope": is_cluster_wide,
    });
    let spec = json!({
        "matchingPrecedence": precedence,
        "priorityLevelConfiguration": { "name": level },
        "distinguisherMethod": { "type": "ByUser" },
        "rules": [{ "subjects": [subject], "resourceRules": [rule] }],
    });
    manifest(FLOW_CONTROL, "FlowSchema", name, json!({ "spec": spec }))
}

/// The admission rules for writes of a resource of any group.
fn writes_of(resource: &str) -> Value {
    json!([{
        "operations": ["CREATE", "UPDATE"], "apiGroups": ["*"], "apiVersions": ["*"],
        "resources": [resource],
    }])
}

/// A ValidatingAdmissionPolicy and its binding.
fn policy(name: &str, constraints: &Value, expression: &str) -> [Value; 2] {
    let policy = json!({
        "spec": { "matchConstraints": constraints, "validations": [{ "expression": expression }] },
    });
    let binding = json!({ "spec": { "policyName": name, "validationActions": ["Deny"] } });
    [
        manifest(ADMISSION, "ValidatingAdmissionPolicy", name, policy),
        manifest(ADMISSION, "ValidatingAdmissionPolicyBinding", name, binding),
    ]
}

/// A CRD with the versions v1 and v2, which have the same `properties` in their spec.
fn definition(kind: &str, properties: &Value, stores_v2: bool) -> Value {
    let spec = json!({ "type": "object", "properties": properties });
    let status = json!({ "type": "object", "x-kubernetes-preserve-unknown-fields": true });
    let root = json!({ "type": "object", "properties": { "spec": spec, "status": status } });
    let version = |name, storage| {
        json!({
            "name": name, "served": true, "storage": storage, "schema": { "openAPIV3Schema": root },
            "subresources": { "status": {} },
        })
    };
    let plural = format!("{}s", kind.to_lowercase());
    let spec = json!({
        "group": GROUP, "scope": "Namespaced", "names": { "kind": kind, "plural": plural },
        "versions": [version("v1", !stores_v2), version("v2", stores_v2)],
    });
    manifest(
        "apiextensions.k8s.io/v1",
        "CustomResourceDefinition",
        &format!("{plural}.{GROUP}"),
        json!({ "spec": spec }),
    )
}
