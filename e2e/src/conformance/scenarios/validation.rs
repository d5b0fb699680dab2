//! The validation cases of FlowSchemas and priority levels, over HTTP and in each API version.

use std::rc::Rc;

use serde::Deserialize;
use serde_json::{Value, json};

use super::super::recordings::RECORDED_VERSION;
use super::checker::{Checker, Outcome, Reply};
use super::{Needs, Scenario};
use crate::binary::home;
use crate::case::Call;
use crate::error::Error;
use crate::harness::items;

pub(super) const SERVE_BETA_VERSIONS: &str = "--runtime-config=\
    flowcontrol.apiserver.k8s.io/v1beta3=true,flowcontrol.apiserver.k8s.io/v1beta2=true";

const GROUP: &str = "flowcontrol.apiserver.k8s.io";

/// v1beta2 has another name for this field.
const SHARES: &str = "nominalConcurrencyShares";
const V1BETA2_SHARES: &str = "assuredConcurrencyShares";

/// An annotation that only v1beta3 allows. Its cases for v1beta3 are in `cases-versions`.
const V1BETA3_ONLY: &str = "flowcontrol.k8s.io/v1beta3-preserve-zero-concurrency-shares";

/// In a recorded message, this stands for the suffix of a generated name.
const RANDOM: &str = "{random}";

#[derive(Deserialize)]
struct Cases {
    cases: Vec<Case>,
}

/// A write to v1, and the causes with which kube-apiserver rejected it.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Case {
    id: String,
    kind: String,
    operation: Operation,
    object: Value,
    old_object: Option<Value>,
    /// If this is set, the old object is terminating: it is deleted before the update.
    old_meta: Option<Value>,
    #[serde(default)]
    exists_on_server: bool,
    #[serde(default)]
    unordered: bool,
    expected: Vec<Value>,
}

#[derive(Deserialize, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
enum Operation {
    Create,
    Update,
    Status,
}

pub(super) fn scenarios() -> Result<Vec<Scenario>, Error> {
    let mut scenarios = in_versions(&["v1"], Needs::Exactly(RECORDED_VERSION))?;
    scenarios.push(Scenario::new("a-wrong-fields-type-is-not-stored", fields_type_is_not_stored));
    scenarios.push(Scenario::new("a-wrong-embedded-fields-type-is-rejected", embedded_fields_type));
    Ok(scenarios)
}

pub(super) fn beta_scenarios() -> Result<Vec<Scenario>, Error> {
    in_versions(&["v1beta3", "v1beta2"], Needs::BetaVersions(RECORDED_VERSION))
}

fn in_versions(versions: &[&'static str], needs: Needs) -> Result<Vec<Scenario>, Error> {
    let path = home().join("../validation/tests/data/flowcontrol.json");
    let text = std::fs::read(&path).map_err(Error::file(&path))?;
    let Cases { cases } = serde_json::from_slice(&text)
        .map_err(|why| Error::Case { place: path.display().to_string(), why: why.to_string() })?;

    let mut scenarios = Vec::new();
    for case in cases.into_iter().map(Rc::new) {
        for &version in versions {
            if version == "v1beta3"
                && case.object["metadata"]["annotations"][V1BETA3_ONLY].is_string()
            {
                continue;
            }
            let case = Rc::clone(&case);
            let name = format!("{version}/{}", case.id);
            let steps = move |checker: &Checker<'_>| case.play(checker, version);
            scenarios.push(Scenario::new(name, steps).needing(needs));
        }
    }
    Ok(scenarios)
}

impl Case {
    fn play(&self, checker: &Checker<'_>, version: &str) -> Outcome {
        let collection = format!("/apis/{GROUP}/{version}/{}s", self.kind.to_lowercase());
        let object = converted(&self.object, version);
        if self.operation == Operation::Create {
            let reply = checker.post(&format!("{collection}?dryRun=All"), &object)?;
            return self.judge(reply, version, if self.exists_on_server { 409 } else { 201 });
        }

        let old = self.old_object.as_ref().unwrap_or(&self.object);
        let path = format!("{collection}/{}", old["metadata"]["name"].as_str().unwrap_or_default());
        if !self.exists_on_server {
            checker.create(&collection, &converted(old, version))?;
        }
        if self.old_meta.is_some() {
            checker.delete(&path)?;
        }

        let subresource = if self.operation == Operation::Status { "/status" } else { "" };
        let update = Call::json("PUT", format!("{path}{subresource}?dryRun=All"), &object);
        let reply = checker.send(&update)?;

        if !self.exists_on_server {
            checker.patch(&path, &json!({ "metadata": { "finalizers": null } }))?;
            if self.old_meta.is_none() {
                checker.delete(&path)?;
            }
        }
        self.judge(reply, version, 200)
    }

    fn judge(&self, reply: Reply, version: &str, code_if_valid: u16) -> Outcome {
        if self.expected.is_empty() {
            return reply.code(code_if_valid).map(drop);
        }
        let reply = reply.code(422)?;
        let name = reply.json["details"]["name"].as_str().unwrap_or_default();
        let prefix = self.object["metadata"]["generateName"].as_str();
        let suffix = prefix.and_then(|prefix| name.strip_prefix(prefix)).unwrap_or_default();

        let lines = |causes: &[Value]| {
            let line = |cause: &Value| {
                let [field, reason, message] = ["field", "reason", "message"]
                    .map(|part| cause[part].as_str().unwrap_or_default());
                format!("{field}: {reason}: {}", message.replace(RANDOM, suffix))
            };
            let mut lines: Vec<_> = causes.iter().map(line).collect();
            if self.unordered {
                lines.sort();
            }
            json!(lines)
        };

        let actual = lines(items(&reply.json["details"]["causes"]));
        let expected: Vec<_> = self.expected.iter().map(|cause| cause_in(cause, version)).collect();
        reply.equal("causes", &lines(&expected), &actual)
    }
}

/// Converts a cause of v1 to another version. The beta versions have another message for the
/// shares, and v1beta2 also another field name. The case `plc-negative-shares` shows both.
fn cause_in(cause: &Value, version: &str) -> Value {
    let mut cause = cause.clone();
    if version != "v1" && cause["field"] == format!("spec.limited.{SHARES}") {
        let message = cause["message"].as_str().unwrap_or_default();
        cause["message"] = message.replace("a non-negative integer", "positive").into();
        if version == "v1beta2" {
            cause["field"] = format!("spec.limited.{V1BETA2_SHARES}").into();
        }
    }
    cause
}

/// A v1 object as a client of another version writes it.
fn converted(object: &Value, version: &str) -> Value {
    let mut object = object.clone();
    object["apiVersion"] = format!("{GROUP}/{version}").into();
    if version == "v1beta2"
        && let Some(Value::Object(limited)) = object.pointer_mut("/spec/limited")
        && let Some(shares) = limited.remove(SHARES)
    {
        limited.insert(V1BETA2_SHARES.to_owned(), shares);
    }
    object
}

fn managed_fields(fields_type: &str) -> Value {
    json!([{
        "manager": "given",
        "operation": "Update",
        "apiVersion": format!("{GROUP}/v1"),
        "fieldsType": fields_type,
        "fieldsV1": { "f:metadata": { "f:labels": { "f:given": {} } } },
    }])
}

/// In an object's own metadata, the server discards a managedFields entry with a wrong `fieldsType`
/// before validation sees it.
fn fields_type_is_not_stored(checker: &Checker<'_>) -> Outcome {
    let collection = format!("/apis/{GROUP}/v1/flowschemas");
    let path = format!("{collection}/fields-type");
    let spec = json!({ "priorityLevelConfiguration": { "name": "catch-all" } });
    let metadata = json!({ "name": "fields-type", "labels": { "given": "a" } });
    checker.create(&collection, &json!({ "metadata": metadata, "spec": spec }))?;
    for (fields_type, is_stored) in [("FieldsV2", false), ("FieldsV1", true)] {
        let change = json!({ "metadata": { "managedFields": managed_fields(fields_type) } });
        let reply = checker.patch(&path, &change)?;
        let entries = items(&reply.json["metadata"]["managedFields"]);
        let has_entry = entries.iter().any(|entry| entry["manager"] == "given");
        reply.equal("the entry is stored", &json!(is_stored), &json!(has_entry))?;
    }
    Ok(())
}

/// The metadata of an object inside a custom resource reaches validation as it was sent.
fn embedded_fields_type(checker: &Checker<'_>) -> Outcome {
    let embedded = json!({
        "type": "object",
        "x-kubernetes-embedded-resource": true,
        "x-kubernetes-preserve-unknown-fields": true,
    });
    let schema = json!({ "type": "object", "properties": { "inner": embedded } });
    let definition = json!({
        "metadata": { "name": "wrappers.example.com" },
        "spec": {
            "group": "example.com",
            "scope": "Cluster",
            "names": { "kind": "Wrapper", "plural": "wrappers" },
            "versions": [
                { "name": "v1", "served": true, "storage": true, "schema": { "openAPIV3Schema": schema } },
            ],
        },
    });
    checker.create("/apis/apiextensions.k8s.io/v1/customresourcedefinitions", &definition)?;

    let create = |fields_type: &str| {
        let metadata = json!({ "name": "inner", "managedFields": managed_fields(fields_type) });
        let wrapper = json!({
            "apiVersion": "example.com/v1",
            "kind": "Wrapper",
            "metadata": { "name": "outer" },
            "inner": { "apiVersion": format!("{GROUP}/v1"), "kind": "FlowSchema", "metadata": metadata },
        });
        checker.post("/apis/example.com/v1/wrappers?dryRun=All", &wrapper)
    };

    checker.eventually(|| create("FieldsV1")?.code(201))?;
    let cause = json!({
        "field": "inner.metadata.managedFields[0].fieldsType",
        "message": "Invalid value: \"FieldsV2\": must be `FieldsV1`",
    });
    create("FieldsV2")?.code(422)?.has(&json!({ "details": { "causes": [cause] } })).map(drop)
}
