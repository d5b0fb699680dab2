//! Sets up the webhooks and admission policies that deny requests.

use std::path::Path;

use e2e::case::Call;
use e2e::server::Backend;
use serde_json::{Value, json};

use crate::support::{
    ADMISSION, RBAC, Requests as _, Running, cluster_role_binding, launch, webhook_entry,
};

/// The admission configurations that can reject a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum AdmissionDenier {
    ValidatingWebhook,
    MutatingWebhook,
    ValidatingPolicy,
    /// A mutating policy cannot deny, but it rejects a request if its expression fails.
    MutatingPolicy,
}

impl AdmissionDenier {
    pub(super) const WEBHOOKS: [Self; 2] = [Self::ValidatingWebhook, Self::MutatingWebhook];
    pub(super) const ALL: [Self; 4] = [
        Self::ValidatingWebhook,
        Self::MutatingWebhook,
        Self::ValidatingPolicy,
        Self::MutatingPolicy,
    ];

    fn plurals(self) -> &'static [&'static str] {
        match self {
            Self::ValidatingWebhook => &["validatingwebhookconfigurations"],
            Self::MutatingWebhook => &["mutatingwebhookconfigurations"],
            Self::ValidatingPolicy => {
                &["validatingadmissionpolicies", "validatingadmissionpolicybindings"]
            }
            Self::MutatingPolicy => {
                &["mutatingadmissionpolicies", "mutatingadmissionpolicybindings"]
            }
        }
    }

    /// Creates a configuration that denies all requests of the user `denied`. The members of
    /// `changes` override parts of it: `rule`, `criteria` (the selectors and `matchPolicy`), `spec`
    /// (of the webhook or policy) and `binding`.
    pub(super) fn install(
        self,
        server: &Running,
        name: &str,
        client_config: &Value,
        changes: &Value,
    ) {
        let rule = json!({"operations": ["*"], "apiGroups": ["*"], "apiVersions": ["*"], "resources": ["*/*"]});
        let rules = [merged(rule, &changes["rule"])];
        let conditions =
            json!([{"name": "user", "expression": "request.userInfo.username == 'denied'"}]);
        let create = |index: usize, field: &str, value: Value| {
            let path = format!("{ADMISSION}/{}", self.plurals()[index]);
            server.create(&path, json!({"metadata": {"name": name}, field: value}));
        };

        if Self::WEBHOOKS.contains(&self) {
            let webhook = webhook_entry(json!({"clientConfig": client_config, "rules": rules,
                "matchConditions": conditions, "failurePolicy": "Ignore", "timeoutSeconds": 30}));
            let webhook = merged(merged(webhook, &changes["criteria"]), &changes["spec"]);
            return create(0, "webhooks", json!([webhook]));
        }

        let criteria = merged(json!({"resourceRules": rules}), &changes["criteria"]);
        let mut policy = json!({"matchConstraints": criteria, "matchConditions": conditions});
        let mut binding = json!({"policyName": name});
        let message = "'no ' + request.operation + ' of ' + request.resource.resource + '/' + \
                       request.?subResource.orValue('') + '.'";

        if self == Self::ValidatingPolicy {
            policy["failurePolicy"] = json!("Ignore");
            policy["validations"] = json!([{"expression": "true"},
                {"expression": "false", "messageExpression": message, "reason": "Forbidden"}]);
            binding["validationActions"] = json!(["Deny"]);
        } else {
            // Look up the message as a missing map key, so that the CEL error quotes it.
            let patch = format!("[JSONPatch{{op: 'remove', path: {{'a': 'b'}}[{message}]}}]");
            policy["mutations"] =
                json!([{"patchType": "JSONPatch", "jsonPatch": {"expression": patch}}]);
            policy["reinvocationPolicy"] = json!("Never");
        }

        create(0, "spec", merged(policy, &changes["spec"]));
        create(1, "spec", merged(binding, &changes["binding"]));
    }

    pub(super) fn remove_all(self, server: &Running) {
        for plural in self.plurals() {
            assert_eq!(server.delete(&format!("{ADMISSION}/{plural}")).0, 200);
        }
    }
}

pub(super) fn merged(mut object: Value, changes: &Value) -> Value {
    for (field, value) in changes.as_object().into_iter().flatten() {
        object[field] = value.clone();
    }
    object
}

/// Denies an AdmissionReview or a SubjectAccessReview, with a message such as
/// "no UPDATE of pods/status."
pub(super) fn deny(review: &Value) -> String {
    let message = |parts: [&Value; 3]| {
        let [verb, resource, subresource] = parts.map(|part| part.as_str().unwrap_or_default());
        format!("no {verb} of {resource}/{subresource}.")
    };
    if review["kind"] == "AdmissionReview" {
        let request = &review["request"];
        let message = message([
            &request["operation"],
            &request["resource"]["resource"],
            &request["subResource"],
        ]);
        return admission_response(
            review,
            &json!({"allowed": false, "status": {"code": 403, "message": message}}),
        );
    }

    let target = &review["spec"]["resourceAttributes"];
    let reason = message([&target["verb"], &target["resource"], &target["subresource"]]);
    json!({"apiVersion": review["apiVersion"], "kind": review["kind"], "status": {"denied": true, "reason": reason}}).to_string()
}

pub(super) fn admission_response(review: &Value, fields: &Value) -> String {
    let response = merged(json!({"uid": review["request"]["uid"]}), fields);
    json!({"apiVersion": review["apiVersion"], "kind": review["kind"], "response": response})
        .to_string()
}

/// An authorization webhook with `failurePolicy: NoOpinion` that is only asked about `user`.
pub(super) struct WebhookAuthorizer {
    pub(super) user: String,
    pub(super) kubeconfig: Value,
    /// Overrides fields of the webhook's entry in the AuthorizationConfiguration.
    pub(super) changes: Value,
}

impl WebhookAuthorizer {
    pub(super) fn new(user: &str, kubeconfig: Value) -> Self {
        Self { user: user.to_owned(), kubeconfig, changes: Value::Null }
    }

    fn entry(&self, folder: &Path, name: &str) -> Value {
        let path = folder.join(name);
        std::fs::write(&path, self.kubeconfig.to_string()).unwrap();
        let webhook = json!({"timeout": "30s", "failurePolicy": "NoOpinion",
            "subjectAccessReviewVersion": "v1", "matchConditionSubjectAccessReviewVersion": "v1",
            "matchConditions": [{"expression": format!("request.user == {:?}", self.user)}],
            "connectionInfo": {"type": "KubeConfigFile", "kubeConfigFile": path}});
        json!({"type": "Webhook", "name": name, "webhook": merged(webhook, &self.changes)})
    }
}

/// Starts a server whose authorizers are `webhooks` and then RBAC, which allows everything.
pub(super) fn start_server(webhooks: &[WebhookAuthorizer]) -> Running {
    let server = Running::launched(|folder| {
        let mut authorizers = Vec::new();
        for (index, webhook) in webhooks.iter().enumerate() {
            authorizers.push(webhook.entry(folder, &format!("webhook-{index}")));
        }
        authorizers.push(json!({"type": "RBAC", "name": "rbac"}));
        let config = json!({"apiVersion": "apiserver.config.k8s.io/v1",
            "kind": "AuthorizationConfiguration", "authorizers": authorizers});
        let path = folder.join("authorization.json");
        std::fs::write(&path, config.to_string()).unwrap();
        launch(folder, Backend::Memory)
            .without_flag("--authorization-mode=RBAC")
            .flag(format!("--authorization-config={}", path.display()))
    });
    allow_everything(&server);
    server
}

pub(super) fn allow_everything(server: &Running) {
    let mut binding = cluster_role_binding("cluster-admin", "Group", "system:authenticated");
    binding["metadata"]["name"] = json!("everyone");
    server.create(&format!("{RBAC}/clusterrolebindings"), binding);
}

pub(super) fn as_user(user: &str, call: Call) -> Call {
    call.with_header("Impersonate-User", user)
}
