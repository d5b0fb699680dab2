//! Seeds for configuration files and webhook responses.

use std::path::Path;
use std::{fs, io};

use serde_json::json;

use super::{Seeds, choice_and_texts, texts};

const POLICIES: [&str; 3] = [
    r#"{"apiVersion":"audit.k8s.io/v1","kind":"Policy","omitStages":["RequestReceived"],"rules":[
{"level":"Metadata","users":["alice"],"verbs":["get","list"],"omitStages":["Panic"]},
{"level":"Request","userGroups":["dev"],"resources":[{"group":"","resources":["pods/*","*/log"]},
{"group":"*","resources":["deployments"],"resourceNames":["a"]}],"namespaces":["default",""]},
{"level":"None","nonResourceURLs":["/healthz*","/version"],"omitManagedFields":true}]}"#,
    "apiVersion: audit.k8s.io/v1\nkind: Policy\nomitManagedFields: true\nrules:\n- level: None\n  \
     verbs: [watch]\n- level: RequestResponse\n  resources: [{group: apps}]\n",
    "apiVersion: audit.k8s.io/v1\nkind: Policy\nrules:\n- {level: Nope, nonResourceURLs: [x], \
     resources: [{resourceNames: [a]}]}\n",
];

const CONFIGURATIONS: [&str; 2] = [
    "apiVersion: apiserver.config.k8s.io/v1\nkind: AuthenticationConfiguration\njwt:\n- issuer:\n    \
     url: https://one.example.com/\n    audiences: [a, b]\n    audienceMatchPolicy: MatchAny\n  \
     claimValidationRules:\n  - {claim: tenant, requiredValue: blue}\n  claimMappings:\n    \
     username: {claim: sub, prefix: 'one:'}\n    groups: {claim: roles, prefix: ''}\n    uid: \
     {claim: id}\nanonymous:\n  enabled: true\n  conditions: [{path: /livez}]\n",
    "apiVersion: apiserver.config.k8s.io/v1beta1\nkind: AuthenticationConfiguration\njwt:\n- \
     issuer: {url: 'https://two.example.com', discoveryURL: 'https://d.example.com/two', audiences: \
     [c]}\n  claimValidationRules:\n  - {expression: 'claims.exp - claims.nbf <= 86400', message: \
     long}\n  claimMappings:\n    username: {expression: 'claims.email + \":\"'}\n    groups: \
     {expression: 'claims.roles.split(\",\")'}\n    extra: [{key: example.com/t, valueExpression: \
     claims.t}]\n  userValidationRules:\n  - {expression: '!user.username.startsWith(\"system:\")'}\n",
];

pub(super) fn seeds(repository: &Path, seeds: &mut Seeds) -> io::Result<()> {
    let policy = fs::read_to_string(repository.join("manifests/audit/policy.yaml"))?;
    for policy in POLICIES.into_iter().chain([policy.as_str()]) {
        for (method, path) in [
            ("GET", "/api/v1/namespaces/default/pods/a/log"),
            ("DELETE", "/apis/apps/v1/namespaces/default/deployments/a"),
            ("GET", "/healthz/ping"),
        ] {
            seeds.insert(("audit_policy", texts(&[policy, method, path, "alice,dev"])));
        }
    }

    let path = "/api/v1/namespaces/a%0ab/configmaps/x";
    let object = r#"{ "metadata": {"name": "x", "managedFields": [{}]}, "items": [
        {"metadata": {"managedFields": null}}] }"#;
    for mode in [0, 1, 2, 18, 34, 50] {
        let parts = ["PUT", path, "al\nice", "curl/8, 10.0.0.1", object, "no \"x\"\n"];
        seeds.insert(("audit_event", choice_and_texts(mode, &parts)));
    }

    for configuration in CONFIGURATIONS {
        seeds.insert(("authentication_config", texts(&[configuration])));
    }

    for version in ["v1", "v1beta1"] {
        let review = json!({
            "apiVersion": format!("admission.k8s.io/{version}"), "kind": "AdmissionReview",
            "response": {"uid": "u", "allowed": false, "patch": "W10=", "patchType": "JSONPatch",
                "warnings": ["w"], "auditAnnotations": {"k": "v"},
                "status": {"code": 403, "reason": "Forbidden", "message": "no"}},
        });
        for mode in 0..4 {
            let input = choice_and_texts(mode, &[&review.to_string()]);
            seeds.insert(("admission_review", input));
        }
    }

    Ok(())
}
