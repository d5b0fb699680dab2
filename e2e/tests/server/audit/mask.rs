//! Masks the values in audit events that differ between any two servers.

use std::sync::LazyLock;

use regex::Regex;
use serde_json::{Map, Value, json};

static MASKS: LazyLock<Vec<(Regex, &str)>> = LazyLock::new(|| {
    [
        (r"[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}", "<uid>"),
        (r"20\d\d-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?Z", "<time>"),
        (r"\b(127\.0\.0\.1|192\.0\.2\.\d+|10\.\d+\.\d+\.\d+|172\.\d+\.\d+\.\d+):\d+", "<address>"),
        (r"gen-[a-z0-9]{5}\b", "gen-<random>"),
    ]
    .into_iter()
    .map(|(pattern, mask)| (Regex::new(pattern).unwrap(), mask))
    .collect()
});

/// For response objects of these kinds only the kind is compared; recorded cases cover the rest.
const ONLY_KIND: [&str; 7] = [
    "APIGroupDiscoveryList",
    "APIResourceList",
    "APIVersions",
    "APIGroupList",
    "Table",
    "ComponentStatusList",
    "CustomResourceDefinition",
];

/// Prefixes of ignored annotations. Only slow requests get the latency annotations, and
/// `recorded.json` lacks the PodSecurity ones.
const IGNORED_PREFIXES: [&str; 2] = ["apiserver.latency.k8s.io/", "pod-security.kubernetes.io/"];

pub(crate) fn event(event: &Value) -> Value {
    let mut event = masked(event);
    event["auditID"] = json!("<id>");
    let kind = event["responseObject"]["kind"].clone();
    if kind.as_str().is_some_and(|kind| ONLY_KIND.contains(&kind)) {
        event["responseObject"] = json!({ "kind": kind });
    }
    if event["requestObject"]["kind"] == "CustomResourceDefinition" {
        event["requestObject"] = json!({ "kind": "CustomResourceDefinition" });
    }
    if event["responseObject"].is_null() {
        event.as_object_mut().unwrap().shift_remove("responseObject");
    }
    event
}

fn masked(value: &Value) -> Value {
    match value {
        Value::Object(fields) => Value::Object(fields.iter().filter_map(masked_field).collect()),
        Value::Array(items) => items.iter().map(masked).collect(),
        Value::String(text) => {
            let mask = |text: String, (pattern, mask): &(Regex, &str)| {
                pattern.replace_all(&text, *mask).into_owned()
            };
            Value::String(MASKS.iter().fold(text.clone(), mask))
        }
        other => other.clone(),
    }
}

fn masked_field((name, value): (&String, &Value)) -> Option<(String, Value)> {
    let value = match (name.as_str(), value) {
        ("resourceVersion", Value::String(version)) if version != "1" => json!("<rv>"),
        ("annotations", Value::Object(annotations)) => {
            let kept: Map<String, Value> = annotations
                .iter()
                .filter(|(key, _)| !IGNORED_PREFIXES.iter().any(|prefix| key.starts_with(prefix)))
                .map(|(key, value)| (key.clone(), masked(value)))
                .collect();
            if kept.is_empty() {
                return None;
            }
            Value::Object(kept)
        }
        (_, value) => masked(value),
    };
    Some((name.clone(), value))
}
