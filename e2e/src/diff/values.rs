//! Values at and beyond the edges of what Kubernetes' rules allow.

use serde_json::{Value, json};

use super::schema::{Field, Shape};
use crate::rng::SeededRng;

/// Strings to try. In this constant and the string constants below, `|` separates the values.
const STRINGS: &str = " |a|A|Bad_Name|-a|a-|a.b|a..b|a--b|1a|a/b|a/b/c|/|/a|//a|../a|a/../b|..|.|..a|\
    *|*.example.com|example.com|example.com.|example.com/a|Example.com/A|kubernetes.io/a|k8s.io/a|\
    system:a|a b| a|a:b|a=b|a,b|0|1|-1|80|true|None|é|a\nb|a\"b<c>|%2F|$(A)|v1|apps/v1|127.0.0.1|\
    0.0.0.0|192.0.2.1|192.0.2.01|192.0.2.0/24|192.0.2.1/24|192.0.2.0/33|::1|2001:db8::1|\
    2001:DB8:0::1|2001:db8::/64|::ffff:192.0.2.1|224.0.0.1|http://127.0.0.1:1/a|1s|1h30m|1d|-5s";
const QUANTITIES: &str = "|0|1|-1|100m|0.5|1.5Gi|1e3|1E-3|1Ki|1K|1k|1gb|1 Gi|0.0001|1n|+1|.5|1.|\
    1.1Gi|1024Mi|1000m|3Mi|1e|Gi|100Ti|1000000000000Ei";
const PERCENTAGES: &str =
    "|0%|1%|50%|100%|101%|-1%|1.5%|%|1|http|Bad_Name|a--b|a-name-that-is-long";
const TIMES: &str = "|2019-01-02T03:04:05Z|2022-01-02T03:04:05.678+02:00|2020-01-02|\
    2022-01-02T03:04:05.000000Z|0001-01-01T00:00:00Z";
const BYTES: &str = "|YQ==|YQ|e30=|not base64";
const KEYS: &str = "|a|Bad Key|a/b|a/b/c|example.com/a|kubernetes.io/a|..|.a|cpu|memory|storage|\
    pods|hugepages-2Mi|hugepages-x|ephemeral-storage|requests.cpu|limits.memory|count/pods|\
    requests.example.com/a|beta.kubernetes.io/os|kubernetes.io/hostname";

/// Annotations that validation, defaults or warnings read.
const ANNOTATIONS: &str = "kubernetes.io/config.mirror|kubernetes.io/ingress.class|\
    scheduler.alpha.kubernetes.io/tolerations|scheduler.alpha.kubernetes.io/preferAvoidPods|\
    controller.kubernetes.io/pod-deletion-cost|seccomp.security.alpha.kubernetes.io/pod|\
    container.apparmor.security.beta.kubernetes.io/main|service.kubernetes.io/topology-mode|\
    service.kubernetes.io/topology-aware-hints|volume.beta.kubernetes.io/storage-class|\
    service.beta.kubernetes.io/load-balancer-source-ranges|kubernetes.io/service-account.name|\
    deprecated.daemonset.template.generation|kubernetes.io/enforce-mountable-secrets|\
    scheduler.alpha.kubernetes.io/taints|volume.beta.kubernetes.io/mount-options";

const NUMBERS: [i64; 22] = [
    0,
    0,
    0,
    -1,
    -1,
    -1,
    1,
    2,
    3,
    10,
    100,
    101,
    512,
    599,
    1_801,
    3_601,
    30_001,
    65_535,
    65_536,
    100_001,
    2_147_483_647,
    2_147_483_648,
];

/// One more than the usual length limits of names and strings.
const LENGTHS: [usize; 8] = [16, 53, 64, 129, 254, 257, 1_025, 4_097];

/// One more than the usual limits of lists.
const LIST_LENGTHS: [usize; 6] = [4, 9, 17, 33, 65, 101];

/// Larger list items are only duplicated once, to keep requests small.
const MAX_REPEATED_BYTES: usize = 200;

fn one_of(list: &'static str, rng: &mut SeededRng) -> &'static str {
    rng.pick::<&str>(&list.split('|').collect::<Vec<_>>())
}

pub(super) fn map_key(map: &Field, rng: &mut SeededRng) -> String {
    match rng.below(100) {
        0..60 if map.label.ends_with(".annotations") => one_of(ANNOTATIONS, rng).to_owned(),
        90.. => "x".repeat(*rng.pick(&LENGTHS)),
        _ => one_of(KEYS, rng).to_owned(),
    }
}

/// The empty value of a shape. For most fields that are not pointers in Go, it means unset.
pub(super) fn empty(shape: Shape) -> Value {
    match shape {
        Shape::Object | Shape::Map | Shape::Any => json!({}),
        Shape::List => json!([]),
        Shape::Number | Shape::IntOrString | Shape::Quantity => json!(0),
        Shape::Boolean => json!(false),
        Shape::Text | Shape::Bytes | Shape::Time | Shape::MicroTime => json!(""),
    }
}

pub(super) fn of_any_type(rng: &mut SeededRng) -> Value {
    let values = [json!("1"), json!(1), json!(1.5), json!(3.0), json!([null]), json!({"a": "b"})];
    rng.pick(&values).clone()
}

/// A value that validation may reject, usually of the field's type. `current` is the field's value,
/// or a plausible value if the field is absent.
pub(super) fn edge_case(field: &Field, current: Value, rng: &mut SeededRng) -> Value {
    if !field.edges.is_empty() && rng.percent(40) {
        return rng.pick(&field.edges).clone();
    }

    match (field.shape, current) {
        (Shape::List, Value::Array(items)) if !items.is_empty() => repeated(items, rng),
        (Shape::Map, Value::Object(mut entries)) => {
            let value = entries.values().next().cloned().unwrap_or_else(|| json!("a"));
            entries.insert(map_key(field, rng), value);
            entries.into()
        }
        (Shape::Object, Value::Object(mut fields)) => {
            match fields.keys().nth(rng.index(fields.len() + 1)).cloned() {
                Some(key) => fields.shift_remove(&key),
                None => fields.insert("unknownField".to_owned(), json!(1)),
            };
            fields.into()
        }
        (Shape::Boolean, current) => json!(current != true),
        (Shape::Text, Value::String(text)) if rng.percent(35) => misspelt(&text, rng).into(),
        (Shape::Text, _) if rng.percent(15) => "x".repeat(*rng.pick(&LENGTHS)).into(),
        (Shape::Text, _) => one_of(STRINGS, rng).into(),
        (Shape::Quantity, _) => one_of(QUANTITIES, rng).into(),
        (Shape::IntOrString, _) if rng.percent(50) => one_of(PERCENTAGES, rng).into(),
        (Shape::Number | Shape::IntOrString, _) => json!(rng.pick(&NUMBERS)),
        (Shape::Time | Shape::MicroTime, _) => one_of(TIMES, rng).into(),
        (Shape::Bytes, _) => one_of(BYTES, rng).into(),
        _ => of_any_type(rng),
    }
}

/// A list with a duplicate, or with many items.
fn repeated(mut items: Vec<Value>, rng: &mut SeededRng) -> Value {
    let item = rng.pick(&items).clone();
    if rng.percent(70) || item.to_string().len() > MAX_REPEATED_BYTES {
        items.push(item);
        return items.into();
    }
    // Give the items distinct names, or the duplicate check would hide the length check.
    let numbered = |number: usize| {
        let mut item = item.clone();
        match if item["name"].is_string() { &mut item["name"] } else { &mut item } {
            Value::String(name) => name.push_str(&number.to_string()),
            Value::Number(value) => *value = number.into(),
            _ => {}
        }
        item
    };
    (0..*rng.pick(&LIST_LENGTHS)).map(numbered).collect()
}

fn misspelt(text: &str, rng: &mut SeededRng) -> String {
    let mut characters: Vec<_> = text.chars().collect();
    let at = rng.index(characters.len() + 1);
    match rng.below(5) {
        0 => return text.to_uppercase(),
        1 => return text.to_lowercase(),
        2 => characters.push(*rng.pick(&[' ', 'x', '2'])),
        3 => characters.truncate(at),
        _ => characters.insert(at, *rng.pick(&['.', '/', '-', '_', '*', ':', '(', '\''])),
    }
    characters.into_iter().collect()
}
