//! Violates each `apf:` tag of the Rust types, and checks that the registry rejects the object.

use api::flowcontrol::v1::{FlowSchema, PriorityLevelConfiguration};
use api::schema::Described;
use serde_json::{Value, json};
use validation::flowcontrol::ApfTag;
use validation::rules::describe;

use crate::testing::TestCluster;

fn object(kind: &str, name: &str, spec: &Value) -> Value {
    let version = "flowcontrol.apiserver.k8s.io/v1";
    json!({"apiVersion": version, "kind": kind, "metadata": {"name": name}, "spec": spec})
}

fn flow_schema(subject: &Value) -> Value {
    let spec = json!({
        "priorityLevelConfiguration": {"name": "a"},
        "matchingPrecedence": 500,
        "distinguisherMethod": {"type": "ByUser"},
        "rules": [{
            "subjects": [subject],
            "resourceRules": [
                {"verbs": ["get"], "apiGroups": [""], "resources": ["pods"], "namespaces": ["a"]},
            ],
            "nonResourceRules": [{"verbs": ["get"], "nonResourceURLs": ["/a"]}],
        }],
    });
    object("FlowSchema", "a", &spec)
}

/// A value that violates the tag, and a part of the expected error. `None` for a tag that only
/// decides whether, or in which order, other tags are checked.
fn violation(tag: &ApfTag) -> Option<(Value, String)> {
    let (value, error) = match tag {
        ApfTag::Required(detail) if detail.is_empty() => (Value::Null, "Required value"),
        ApfTag::Required(detail) => (Value::Null, detail.as_str()),
        // A zero would be replaced by the field's default.
        ApfTag::AtLeast(min, detail) => (json!((min - 1).min(-1)), detail.as_str()),
        ApfTag::AtMost(max) => (json!(max + 1), "must not be greater than"),
        ApfTag::Between(_, max) => (json!(max + 1), "must be between"),
        ApfTag::OneOf(..) => (json!("Other"), "Unsupported value"),
        ApfTag::SubsetOf(values) => (json!([values[0], "other"]), "Unsupported value"),
        ApfTag::Label => (json!("a.b"), "must not contain dots"),
        ApfTag::Subdomain => (json!("a_b"), "RFC 1123 subdomain"),
        ApfTag::EachLabel => (json!(["a_b"]), "RFC 1123 label"),
        ApfTag::EachUrlPath => (json!(["a"]), "must start with slash"),
        ApfTag::WildcardAlone(noun) => (json!(["*", "get"]), noun.as_str()),
        ApfTag::SkipIf(_) | ApfTag::SkipUnless(..) | ApfTag::Order(_) => return None,
    };
    Some((value, error.to_owned()))
}

/// Returns how many rules it checked. One of the `valid` objects must have each tagged field.
async fn assert_tags_are_enforced<K: Described>(valid: &[Value]) -> usize {
    let mut cluster = TestCluster::start().await;
    cluster.dry_run = true;
    for object in valid {
        cluster.create(object).await.unwrap();
    }

    let mut checked = 0;
    for rule in describe(K::type_def().unwrap()).iter().filter(|rule| rule.tag.is_apf()) {
        let Some((value, error)) = violation(&ApfTag::parse(&rule.tag).unwrap()) else { continue };
        let field = rule.path.replace("[*]", "[0]");
        let pointer = format!("/{}", rule.path.replace("[*]", ".0").replace('.', "/"));
        let sample = valid.iter().find(|object| object.pointer(&pointer).is_some());
        let mut object = sample.expect(&pointer).clone();
        *object.pointer_mut(&pointer).unwrap() = value;

        let status = cluster.create(&object).await.expect_err(&field);
        let causes = status.details.unwrap().causes;
        assert!(
            causes.iter().any(|it| it.field.starts_with(&field) && it.message.contains(&error)),
            "{field} {}: {causes:?}",
            rule.tag
        );
        checked += 1;
    }
    checked
}

#[tokio::test]
async fn every_declared_rule_of_a_flow_schema_is_enforced() {
    let account = json!({"namespace": "a", "name": "b"});
    let valid = [
        flow_schema(&json!({"kind": "User", "user": {"name": "a"}})),
        flow_schema(&json!({"kind": "Group", "group": {"name": "a"}})),
        flow_schema(&json!({"kind": "ServiceAccount", "serviceAccount": account})),
    ];
    assert_eq!(assert_tags_are_enforced::<FlowSchema>(&valid).await, 31);
}

#[tokio::test]
async fn every_declared_rule_of_a_priority_level_is_enforced() {
    let limited = json!({"type": "Limited", "limited": {
        "nominalConcurrencyShares": 0,
        "lendablePercent": 0,
        "borrowingLimitPercent": 0,
        "limitResponse": {
            "type": "Queue",
            "queuing": {"queues": 1, "handSize": 1, "queueLengthLimit": 1},
        },
    }});
    let exempt = json!({
        "type": "Exempt",
        "exempt": {"nominalConcurrencyShares": 0, "lendablePercent": 100},
    });
    let valid = [
        object("PriorityLevelConfiguration", "a", &limited),
        object("PriorityLevelConfiguration", "exempt", &exempt),
    ];
    assert_eq!(assert_tags_are_enforced::<PriorityLevelConfiguration>(&valid).await, 11);
}
