//! The RuntimeClass plugin, which applies a class's overhead and scheduling constraints to a pod.

use api::json::Fields;
use api::quote::go_quote;
use serde_json::Value;

use super::Refusal;
use super::redundant_tolerations::without_covered;
use crate::common::checks::same_quantities;

/// Applies a new pod's RuntimeClass to it. `find` looks up a class by name.
///
/// # Errors
///
/// The class does not exist, or the pod conflicts with it.
pub fn set_runtime_class(
    pod: &mut Value,
    find: impl Fn(&str) -> Option<Value>,
) -> Result<(), Refusal> {
    let Some(spec) = pod.present_mut("spec") else { return Ok(()) };
    if !spec.has("runtimeClassName") {
        return Ok(());
    }
    let name = spec.text("runtimeClassName").to_owned();
    let Some(class) = find(&name) else {
        return Err(Refusal(format!("pod rejected: RuntimeClass {} not found", go_quote(&name))));
    };
    set_overhead(spec, &class)?;
    set_scheduling(spec, class.member("scheduling"))
}

/// Checks that a pod has `overhead` only if its RuntimeClass defines one.
///
/// # Errors
///
/// The pod has an overhead and its class has none.
pub fn check_overhead(pod: &Value, find: impl Fn(&str) -> Option<Value>) -> Result<(), Refusal> {
    let spec = pod.member("spec");
    if !spec.has("overhead")
        || find(spec.text("runtimeClassName")).is_some_and(|class| class.has("overhead"))
    {
        return Ok(());
    }
    let message =
        "pod rejected: Pod Overhead set without corresponding RuntimeClass defined Overhead";
    Err(Refusal(message.to_owned()))
}

fn set_overhead(spec: &mut Value, class: &Value) -> Result<(), Refusal> {
    let overhead = class.member("overhead");
    if overhead.is_null() {
        return Ok(());
    }
    let fixed = overhead.member("podFixed");
    if !spec.is_blank("overhead") && !same_quantities(spec.member("overhead"), fixed) {
        let message = "pod rejected: Pod's Overhead doesn't match RuntimeClass's defined Overhead";
        return Err(Refusal(message.to_owned()));
    }
    spec.set("overhead", fixed.clone());
    Ok(())
}

fn set_scheduling(spec: &mut Value, scheduling: &Value) -> Result<(), Refusal> {
    for (key, value) in scheduling.entries("nodeSelector") {
        let own = spec.member("nodeSelector").text(key);
        if spec.member("nodeSelector").has(key) && value != own {
            return Err(Refusal(format!(
                "conflict: runtimeClass.scheduling.nodeSelector[{key}] = {}; \
                 pod.spec.nodeSelector[{key}] = {own}",
                value.as_text()
            )));
        }
    }

    spec.add_missing("nodeSelector", scheduling.member("nodeSelector"));
    let all = [spec.items("tolerations"), scheduling.items("tolerations")].concat();
    if !scheduling.is_null() && !all.is_empty() {
        spec.set("tolerations", without_covered(&all));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn set(spec: &Value) -> Result<Value, String> {
        let class = json!({"overhead": {"podFixed": {"cpu": "1"}}, "scheduling": {
            "nodeSelector": {"a": "b"}, "tolerations": [{"key": "t"}]}});
        let mut pod = json!({"spec": spec});
        let find = |name: &str| (name == "there").then(|| class.clone());
        set_runtime_class(&mut pod, find)
            .and_then(|()| check_overhead(&pod, find))
            .map_err(|refusal| refusal.0)?;
        Ok(pod["spec"].take())
    }

    #[test]
    fn a_pod_gets_the_overhead_and_scheduling_of_its_class() {
        let spec =
            set(&json!({"runtimeClassName": "there", "tolerations": [{"key": "t"}]})).unwrap();
        let expected = json!({"runtimeClassName": "there", "tolerations": [{"key": "t"}],
            "overhead": {"cpu": "1"}, "nodeSelector": {"a": "b"}});
        assert_eq!(spec, expected);
    }

    #[test]
    fn a_pod_must_not_contradict_its_class() {
        for (spec, message) in [
            (json!({"runtimeClassName": "x"}), "pod rejected: RuntimeClass \"x\" not found"),
            (
                json!({"runtimeClassName": "there", "overhead": {"cpu": "2"}}),
                "pod rejected: Pod's Overhead doesn't match RuntimeClass's defined Overhead",
            ),
            (
                json!({"overhead": {"cpu": "2"}}),
                "pod rejected: Pod Overhead set without corresponding RuntimeClass defined Overhead",
            ),
            (
                json!({"runtimeClassName": "there", "nodeSelector": {"a": "c"}}),
                "conflict: runtimeClass.scheduling.nodeSelector[a] = b; pod.spec.nodeSelector[a] = c",
            ),
        ] {
            assert_eq!(set(&spec).unwrap_err(), message);
        }
    }
}
