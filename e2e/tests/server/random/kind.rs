//! The kinds that are written, and random objects of them.

use e2e::rng::SeededRng;
use serde_json::{Map, Value, json};

const KEYS: [&str; 4] = ["a", "b", "c", "d"];
const VALUES: [&str; 3] = ["1", "2", "x y"];

/// The kinds under test: one whose status the server writes, and one that only clients write.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum TestedKind {
    FlowSchema,
    ConfigMap,
}

impl TestedKind {
    pub(crate) const ALL: [Self; 2] = [Self::FlowSchema, Self::ConfigMap];

    pub(crate) fn path(self) -> &'static str {
        match self {
            Self::FlowSchema => "/apis/flowcontrol.apiserver.k8s.io/v1/flowschemas",
            Self::ConfigMap => "/api/v1/namespaces/default/configmaps",
        }
    }

    fn api_version(self) -> &'static str {
        match self {
            Self::FlowSchema => "flowcontrol.apiserver.k8s.io/v1",
            Self::ConfigMap => "v1",
        }
    }

    /// An object with only its type and name.
    pub(crate) fn bare(self, name: &str) -> Value {
        let kind = format!("{self:?}");
        json!({ "apiVersion": self.api_version(), "kind": kind, "metadata": { "name": name } })
    }

    /// A random object that sets every field the server would default.
    pub(crate) fn object(self, name: &str, rng: &mut SeededRng) -> Value {
        let mut object = self.bare(name);
        self.fill(&mut object, rng);
        object
    }

    /// Replaces the labels, annotations and content of an object with random ones.
    pub(crate) fn fill(self, object: &mut Value, rng: &mut SeededRng) {
        for field in ["labels", "annotations"] {
            object["metadata"][field] = string_map(rng, false);
        }
        match self {
            Self::FlowSchema => object["spec"] = spec(rng),
            Self::ConfigMap => object["data"] = string_map(rng, false),
        }
    }

    /// A random merge patch, which may remove fields.
    pub(crate) fn merge_patch(self, rng: &mut SeededRng) -> Value {
        match rng.below(3) {
            0 => json!({ "metadata": { "labels": string_map(rng, true) } }),
            1 => json!({ "metadata": { "annotations": string_map(rng, true) } }),
            _ => match self {
                Self::ConfigMap => json!({ "data": string_map(rng, true) }),
                Self::FlowSchema => json!({ "spec": match rng.below(3) {
                    0 => json!({ "matchingPrecedence": precedence(rng) }),
                    1 => json!({ "rules": rules(rng) }),
                    _ => json!({ "distinguisherMethod": method(rng) }),
                } }),
            },
        }
    }

    /// A random JSON patch.
    pub(crate) fn json_patch(self, rng: &mut SeededRng) -> Value {
        let count = 1 + rng.below(3);
        let steps = (0..count).map(|_| {
            let (path, value) = match rng.below(3) {
                0 => {
                    (format!("/metadata/labels/{}", rng.pick(&KEYS)), json!(rng.pick(&VALUES[..2])))
                }
                1 => {
                    (format!("/metadata/annotations/{}", rng.pick(&KEYS)), json!(rng.pick(&VALUES)))
                }
                _ => match self {
                    Self::ConfigMap => {
                        (format!("/data/{}", rng.pick(&KEYS)), json!(rng.pick(&VALUES)))
                    }
                    Self::FlowSchema => {
                        ("/spec/matchingPrecedence".to_owned(), json!(precedence(rng)))
                    }
                },
            };

            // Never remove `matchingPrecedence`: defaulting would restore it without an owner.
            let ops: &[&str] = if path.starts_with("/spec") {
                &["add", "replace", "test"]
            } else {
                &["add", "add", "replace", "remove", "test"]
            };
            json!({ "op": rng.pick(ops), "path": path, "value": value })
        });
        steps.collect()
    }
}

fn string_map(rng: &mut SeededRng, removing: bool) -> Value {
    let mut string_map = Map::new();
    for key in KEYS {
        if removing && rng.percent(20) {
            string_map.insert(key.to_owned(), Value::Null);
        } else if rng.percent(40) {
            // Only the first two values are valid label values.
            string_map.insert(key.to_owned(), json!(rng.pick(&VALUES[..2])));
        }
    }
    string_map.into()
}

fn precedence(rng: &mut SeededRng) -> u64 {
    1_000 + rng.below(5)
}

fn spec(rng: &mut SeededRng) -> Value {
    let levels = ["global-default", "workload-low", "there-is-none"];
    let mut spec = json!({
        "priorityLevelConfiguration": { "name": rng.pick(&levels) },
        "matchingPrecedence": precedence(rng),
    });
    if rng.percent(50) {
        spec["distinguisherMethod"] = method(rng);
    }
    if rng.percent(50) {
        spec["rules"] = rules(rng);
    }
    spec
}

fn method(rng: &mut SeededRng) -> Value {
    json!({ "type": rng.pick(&["ByUser", "ByNamespace"]) })
}

fn rules(rng: &mut SeededRng) -> Value {
    let user = format!("nobody-{}", rng.below(3));
    json!([{
        "subjects": [{ "kind": "User", "user": { "name": user } }],
        "nonResourceRules": [{ "verbs": ["get"], "nonResourceURLs": ["/healthz"] }],
    }])
}

pub(crate) fn condition(name: &str, rng: &mut SeededRng) -> Value {
    json!({
        "type": name,
        "status": rng.pick(&["True", "False", "Unknown"]),
        "reason": rng.pick(&["One", "Two"]),
    })
}
