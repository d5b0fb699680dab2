//! Admission policies. A policy takes effect a moment after it is created, so dry runs wait for it.

use serde_json::{Value, json};

use super::super::subject::Version;
use super::objects::deployment;
use super::session::{Outcome, Session};
use super::{Needs, Scenario};

const GROUP: &str = "/apis/admissionregistration.k8s.io/v1";

pub(super) fn scenarios() -> Vec<Scenario> {
    let mutating = Needs::Since(Version(36));
    vec![
        Scenario::new("a-policy-validates-with-variables", validates_with_variables),
        Scenario::new("a-policy-changes-replicas", changes_replicas).needing(mutating),
        Scenario::new("a-policy-adds-an-annotation", adds_an_annotation).needing(mutating),
    ]
}

/// Adds a policy for the Deployments of a new namespace, and returns their path. `family` is
/// `validating` or `mutating`.
fn add_policy(
    session: &Session<'_>,
    family: &str,
    mut policy: Value,
    mut binding: Value,
) -> Outcome<String> {
    let namespace = session.namespace()?;
    let metadata = json!({ "name": namespace });
    policy["matchConstraints"] = json!({
        "namespaceSelector": { "matchLabels": { "kubernetes.io/metadata.name": namespace } },
        "resourceRules": [{
            "apiGroups": ["apps"],
            "apiVersions": ["v1"],
            "operations": ["CREATE"],
            "resources": ["deployments"],
        }],
    });
    binding["policyName"] = json!(namespace);
    for (resource, spec) in [("admissionpolicies", policy), ("admissionpolicybindings", binding)] {
        let object = json!({ "metadata": metadata, "spec": spec });
        session.create(&format!("{GROUP}/{family}{resource}"), &object)?;
    }
    Ok(format!("/apis/apps/v1/namespaces/{namespace}/deployments"))
}

fn validates_with_variables(session: &Session<'_>) -> Outcome {
    let policy = json!({
        "variables": [
            { "name": "replicas", "expression": "object.spec.replicas" },
            { "name": "isEven", "expression": "variables.replicas % 2 == 0" },
        ],
        "validations": [{
            "expression": "variables.isEven",
            "messageExpression": "string(variables.replicas) + ' is odd'",
        }],
    });
    let path = add_policy(session, "validating", policy, json!({ "validationActions": ["Deny"] }))?;
    let odd = deployment("odd", 3);
    session.eventually(|| session.post(&format!("{path}?dryRun=All"), &odd)?.code(422))?;
    session.post(&path, &odd)?.code(422)?.says("3 is odd")?;
    session.create(&path, &deployment("even", 2))?;
    session.create("/apis/apps/v1/namespaces/default/deployments", &odd).map(drop)
}

fn changes_replicas(session: &Session<'_>) -> Outcome {
    let expression = "Object{spec: Object.spec{replicas: object.spec.replicas + 4}}";
    let mutation = json!({
        "patchType": "ApplyConfiguration",
        "applyConfiguration": { "expression": expression },
    });
    mutates(session, &mutation, &json!({ "spec": { "replicas": 5 } }))
}

fn adds_an_annotation(session: &Session<'_>) -> Outcome {
    let expression =
        "[JSONPatch{op: 'add', path: '/metadata/annotations', value: {'seen': 'yes'}}]";
    let mutation = json!({ "patchType": "JSONPatch", "jsonPatch": { "expression": expression } });
    mutates(session, &mutation, &json!({ "metadata": { "annotations": { "seen": "yes" } } }))
}

fn mutates(session: &Session<'_>, mutation: &Value, result: &Value) -> Outcome {
    let policy = json!({ "reinvocationPolicy": "Never", "mutations": [mutation] });
    let path = add_policy(session, "mutating", policy, json!({}))?;
    let web = deployment("web", 1);
    session.eventually(|| session.create(&format!("{path}?dryRun=All"), &web)?.has(result))?;
    session.create(&path, &web)?;
    session.get(&format!("{path}/web"))?.has(result).map(drop)
}
