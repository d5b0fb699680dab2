//! Rules are the kinds of configuration that change under load, and probes are the requests that
//! test them.
//!
//! Each change of a rule makes its next generation. A probe carries a number, its mark, and its
//! response shows whether the server has reached the generation with that number. For most rules,
//! generation N denies all marks up to N. Every rule has two copies, which are separate objects
//! that are changed one after the other.

use serde_json::{Value, json};

use super::webhooks::webhook;
use super::{ADMISSION, GUARDED, LEVELS, PATCHED, PROBED, RBAC};
use super::{binding, definition, flow_schema, manifest, namespaced, policy, writes_of};
use crate::case::Call;
use crate::http::Response;
use crate::robustness::data::GROUP;
use crate::robustness::session::{apply, collection_of, merge_patch, path_of, post};
use crate::robustness::stage::Shared;

/// RBAC rules and FlowSchemas list the marks that they match: generation N lists this many after N.
const MARKS_ALLOWED: u64 = 20;
/// Generation N of a quota allows N bytes of storage less than this.
const QUOTA_BYTES: u64 = 1_000_000_000;
/// The kinds of the two copies of `Rule::Schema`. Only the first is also used for collections.
const KINDS: [&str; 2] = ["Widget", "Gadget"];

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Rule {
    /// A CRD. A generation also adds a field, and may change the storage version.
    Schema,
    Policy,
    PolicyParameter,
    Webhook,
    /// A healthy webhook with the failure policy `Ignore`.
    OptionalWebhook,
    Role,
    /// Each generation is a new role with its binding, and the previous binding is deleted.
    Binding,
    AggregatedRole,
    Quota,
    FlowSchema,
}

/// One of the two copies of a rule.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct RuleCopy {
    pub(super) rule: Rule,
    pub(super) copy: usize,
}

/// How a response shows that the server has reached a probe's mark.
#[derive(Debug)]
pub(super) enum ProbeSign {
    /// The request is denied with this status code.
    Denied(u16),
    /// The field with this name is stored, and not pruned.
    Kept(String),
    /// The request is not classified by the rule's FlowSchema.
    Unclassified,
}

pub(super) struct Probe {
    pub(super) call: Call,
    pub(super) sign: ProbeSign,
}

impl Probe {
    /// Whether `response` shows that the server has reached the probe's mark. `uid` is the UID of
    /// the rule's object.
    pub(super) fn is_reached(&self, response: &Response, uid: &str) -> bool {
        match &self.sign {
            ProbeSign::Denied(status) => response.head.status == *status,
            ProbeSign::Kept(field) => response.json()["spec"][field] == "set",
            ProbeSign::Unclassified => {
                response.head.header("x-kubernetes-pf-flowschema-uid") != Some(uid)
            }
        }
    }
}

impl Rule {
    pub(in crate::robustness) const ALL: [Self; 10] = [
        Self::Schema,
        Self::Policy,
        Self::PolicyParameter,
        Self::Webhook,
        Self::OptionalWebhook,
        Self::Role,
        Self::Binding,
        Self::AggregatedRole,
        Self::Quota,
        Self::FlowSchema,
    ];

    /// Whether a controller must act before the rule is in force. A controller may handle changes
    /// in any order.
    pub(in crate::robustness) fn needs_controller(self) -> bool {
        matches!(self, Self::AggregatedRole | Self::Quota)
    }
}

impl RuleCopy {
    pub(super) fn name(self) -> String {
        format!("{:?}-{}", self.rule, self.copy).to_lowercase()
    }

    fn marked(self, mark: u64) -> String {
        format!("{}-{mark}", self.name())
    }

    /// The requests that replace the previous generation by this one.
    pub(super) fn change(self, shared: &Shared, generation: u64) -> Vec<Call> {
        let manifests = self.manifests(shared, generation);
        if self.rule != Rule::Binding {
            return vec![apply(&manifests[0])];
        }
        let previous = &self.manifests(shared, generation - 1)[1];
        manifests.iter().map(apply).chain([Call::of("DELETE", path_of(previous))]).collect()
    }

    /// The objects of a generation.
    pub(super) fn manifests(self, shared: &Shared, generation: u64) -> Vec<Value> {
        let name = self.name();
        let configuration = &shared.scenario.configuration;
        let own = json!({ "matchLabels": { "rule": name } });
        let constraints =
            json!({ "resourceRules": writes_of("configmaps"), "objectSelector": own });
        let allowed: Value =
            (1..=MARKS_ALLOWED).map(|later| self.marked(generation + later)).collect();
        let rules = json!([{
            "verbs": ["patch"], "apiGroups": [""], "resources": ["configmaps"],
            "resourceNames": allowed,
        }]);
        let name = if self.rule == Rule::Binding { self.marked(generation) } else { name };
        let bound = namespaced(GUARDED, binding("RoleBinding", &name));

        match self.rule {
            Rule::Schema => vec![self.schema(shared, generation)],
            Rule::Policy => policy(
                &name,
                &constraints,
                &format!("int(object.metadata.labels.mark) > {generation}"),
            )
            .into(),
            Rule::PolicyParameter => {
                let data = json!({ "data": { "generation": generation.to_string() } });
                let expression = "int(object.metadata.labels.mark) > int(params.data.generation)";
                let [mut policy, mut binding] = policy(&name, &constraints, expression);
                policy["spec"]["paramKind"] = json!({ "apiVersion": "v1", "kind": "ConfigMap" });
                binding["spec"]["paramRef"] =
                    json!({ "name": name, "namespace": PROBED, "parameterNotFoundAction": "Deny" });
                vec![namespaced(PROBED, manifest("v1", "ConfigMap", &name, data)), policy, binding]
            }
            Rule::Webhook | Rule::OptionalWebhook => {
                let marks: Value = (1..=generation).map(|mark| mark.to_string()).collect();
                let mut selector = own;
                selector["matchExpressions"] =
                    json!([{ "key": "mark", "operator": "In", "values": marks }]);
                let ignored_after = (self.rule == Rule::OptionalWebhook)
                    .then_some(configuration.webhook_timeout_seconds);
                let webhook = webhook(&name, &shared.webhooks.denying, &selector, ignored_after);
                vec![manifest(
                    ADMISSION,
                    "ValidatingWebhookConfiguration",
                    &name,
                    json!({ "webhooks": [webhook] }),
                )]
            }
            Rule::Role | Rule::Binding => {
                vec![manifest(RBAC, "ClusterRole", &name, json!({ "rules": rules })), bound]
            }
            Rule::AggregatedRole => {
                let part = json!({ "metadata": { "labels": own["matchLabels"] }, "rules": rules });
                let whole = json!({ "aggregationRule": { "clusterRoleSelectors": [own] } });
                vec![
                    manifest(RBAC, "ClusterRole", &format!("{name}-part"), part),
                    manifest(RBAC, "ClusterRole", &name, whole),
                    bound,
                ]
            }
            Rule::Quota => {
                let resource = format!("{name}.storageclass.storage.k8s.io/requests.storage");
                let spec = json!({
                    "spec": { "hard": { resource: (QUOTA_BYTES - generation).to_string() } },
                });
                vec![namespaced(PROBED, manifest("v1", "ResourceQuota", &name, spec))]
            }
            Rule::FlowSchema => {
                let users = json!({ "kind": "Group", "group": { "name": "robustness" } });
                vec![flow_schema(&name, 400, LEVELS[self.copy], &users, &allowed)]
            }
        }
    }

    fn schema(self, shared: &Shared, generation: u64) -> Value {
        let configuration = &shared.scenario.configuration;
        let map = json!({ "type": "object", "additionalProperties": { "type": "string" } });
        let mark = match configuration.has_cel {
            true => {
                json!({
                    "type": "integer",
                    "x-kubernetes-validations": [{ "rule": format!("self > {generation}") }],
                })
            }
            false => json!({ "type": "integer", "minimum": generation + 1 }),
        };
        let mut properties = json!({ "mark": mark, "data": map, "entries": map });
        for number in 1..=generation {
            properties[format!("field{number}")] = json!({ "type": "string" });
        }

        let mut definition = definition(KINDS[self.copy], &properties, generation % 4 >= 2);
        if configuration.is_converted {
            let webhook = json!({
                "clientConfig": shared.webhooks.converting, "conversionReviewVersions": ["v1"],
            });
            definition["spec"]["conversion"] = json!({ "strategy": "Webhook", "webhook": webhook });
        }
        definition
    }

    /// Builds a probe whose content, if it has any, is `bytes` long. With `variant`, a CRD probe
    /// checks that the new field is not pruned, and other probes with a body also match the failing
    /// webhook.
    pub(super) fn probe(self, mark: u64, bytes: usize, variant: bool) -> Probe {
        let labels =
            json!({ "rule": self.name(), "mark": mark.to_string(), "fail": variant.to_string() });
        let metadata = json!({ "generateName": "probe-", "namespace": PROBED, "labels": labels });
        let mut object = json!({ "apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata });
        let content = Value::from_iter([("a", "a".repeat(bytes))]);
        let denied = |object: &Value, status| Probe {
            call: post(collection_of(object), object),
            sign: ProbeSign::Denied(status),
        };

        match self.rule {
            Rule::Schema => {
                object["apiVersion"] = json!(format!("{GROUP}/v{}", 1 + mark % 2));
                object["kind"] = json!(KINDS[self.copy]);
                object["metadata"]["labels"] = json!({});
                object["spec"]["data"] = content;
                if variant {
                    let field = format!("field{mark}");
                    object["spec"][&field] = json!("set");
                    return Probe { sign: ProbeSign::Kept(field), ..denied(&object, 0) };
                }
                object["metadata"]["labels"] =
                    json!({ "rule": self.name(), "mark": mark.to_string() });
                object["spec"]["mark"] = json!(mark);
                denied(&object, 422)
            }
            Rule::Policy | Rule::PolicyParameter | Rule::Webhook | Rule::OptionalWebhook => {
                object["data"] = content;
                let is_policy = matches!(self.rule, Rule::Policy | Rule::PolicyParameter);
                let mut probe = denied(&object, if is_policy { 422 } else { 403 });
                // The first copy is tested with creates, and the second with updates.
                if self.copy == 1 {
                    let path = format!("{}/{PATCHED}?dryRun=All", collection_of(&object));
                    probe.call = merge_patch(path, &object);
                }
                probe
            }
            Rule::Role | Rule::Binding | Rule::AggregatedRole => {
                object["metadata"] =
                    json!({ "name": self.marked(mark), "namespace": GUARDED, "labels": labels });
                object["data"] = content;
                Probe { call: apply(&object), sign: ProbeSign::Denied(403) }
            }
            Rule::Quota => {
                let resources =
                    json!({ "requests": { "storage": (QUOTA_BYTES - mark + 1).to_string() } });
                object["kind"] = json!("PersistentVolumeClaim");
                object["spec"] = json!({
                    "storageClassName": self.name(), "accessModes": ["ReadWriteOnce"],
                    "resources": resources,
                });
                // This is a dry run, because one stored claim would use up the quota.
                Probe {
                    call: post(format!("{}?dryRun=All", collection_of(&object)), &object),
                    sign: ProbeSign::Denied(403),
                }
            }
            Rule::FlowSchema => {
                let path = format!("/api/v1/namespaces/{}/configmaps", self.marked(mark));
                Probe { call: Call::get(path), sign: ProbeSign::Unclassified }
            }
        }
    }
}
