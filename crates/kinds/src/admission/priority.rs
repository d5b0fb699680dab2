//! The Priority plugin, which resolves the PriorityClass of a pod or PodGroup.

use api::json::Fields;
use features::{Features, FieldHistory};
use serde_json::Value;

use super::Refusal;

/// Sets a new pod's priority and preemption policy from its class. `find` looks up a class by name,
/// and `all` lists the classes.
///
/// # Errors
///
/// The class does not exist, or the pod sets values that differ from it.
pub fn set_priority(
    pod: &mut Value,
    find: impl Fn(&str) -> Option<Value>,
    all: impl Fn() -> Vec<Value>,
) -> Result<(), Refusal> {
    let Some(spec) = pod.present_mut("spec") else { return Ok(()) };
    let class = resolve_class(spec, find, all)?;

    let computed = class.int("value").unwrap_or(0);
    if let Some(own) = spec.int("priority").filter(|own| *own != computed) {
        return Err(Refusal(format!(
            "the integer value of priority ({own}) must not be provided in pod spec; priority \
             admission controller computed {computed} from the given PriorityClass name"
        )));
    }
    spec.set("priority", computed);
    set_preemption_policy(spec, &class, "pod")
}

/// Like [`set_priority`], for a new PodGroup.
///
/// # Errors
///
/// The class does not exist, or the group sets values that differ from it.
pub fn set_group_priority(
    group: &mut Value,
    find: impl Fn(&str) -> Option<Value>,
    all: impl Fn() -> Vec<Value>,
    features: &Features,
) -> Result<(), Refusal> {
    let spec = group.ensure("spec");
    let class = resolve_class(spec, find, all)?;

    let computed = class.int("value").unwrap_or(0);
    if let Some(own) = spec.int("priority").filter(|own| *own != computed) {
        return Err(Refusal(format!(
            "priority set in the pod group ({own}) must match the priority computed ({computed}) \
             based on the priority class set in the spec"
        )));
    }
    spec.set("priority", computed);

    let policy = FieldHistory::of("scheduling.v1beta1.PodGroupSpec", "preemptionPolicy");
    if policy.and_then(|field| field.dropped_by(features, "PodGroup")).is_none() {
        set_preemption_policy(spec, &class, "pod group")?;
    }
    Ok(())
}

/// Returns the PriorityClass that a spec names. If it names none, writes the default class's name
/// into the spec and returns that class, or `null` if there is no default.
fn resolve_class(
    spec: &mut Value,
    find: impl Fn(&str) -> Option<Value>,
    all: impl Fn() -> Vec<Value>,
) -> Result<Value, Refusal> {
    let name = spec.text("priorityClassName");
    if !name.is_empty() {
        let missing = || Refusal(format!("no PriorityClass with name {name} was found"));
        return find(name).ok_or_else(missing);
    }
    let Some(class) = lowest_default(all()) else { return Ok(Value::Null) };
    spec.set("priorityClassName", class.member("metadata").text("name"));
    Ok(class)
}

fn set_preemption_policy(spec: &mut Value, class: &Value, kind: &str) -> Result<(), Refusal> {
    let policy = match class.text("preemptionPolicy") {
        "" => "PreemptLowerPriority",
        policy => policy,
    };
    if spec.has("preemptionPolicy") && spec.text("preemptionPolicy") != policy {
        return Err(Refusal(format!(
            "the string value of PreemptionPolicy ({}) must not be provided in {kind} spec; priority \
             admission controller computed {policy} from the given PriorityClass name",
            spec.text("preemptionPolicy")
        )));
    }
    spec.set("preemptionPolicy", policy);
    Ok(())
}

/// The global default class; the one with the lowest value if there are several.
fn lowest_default(classes: Vec<Value>) -> Option<Value> {
    let defaults = classes.into_iter().filter(|class| class.flag("globalDefault"));
    defaults.min_by_key(|class| class.int("value").unwrap_or(0))
}

/// Copies `priority` and `preemptionPolicy` from the old pod if an update omits them.
pub fn keep_priority(pod: &mut Value, old: &Value) {
    let old = old.member("spec");
    let Some(spec) = pod.present_mut("spec") else { return };
    for field in ["priority", "preemptionPolicy"] {
        if !spec.has(field) && old.has(field) {
            spec.set(field, old.member(field).clone());
        }
    }
}

/// Checks that a class does not become a second global default. `all` are the stored classes.
///
/// # Errors
///
/// Another class is already the global default.
pub fn second_default(class: &Value, all: &[Value]) -> Result<(), Refusal> {
    if !class.flag("globalDefault") {
        return Ok(());
    }
    let name = |class: &Value| class.member("metadata").text("name").to_owned();
    let other = all.iter().find(|other| other.flag("globalDefault") && name(other) != name(class));
    match other {
        None => Ok(()),
        Some(other) => Err(Refusal(format!(
            "PriorityClass {} is already marked as default. Only one default can exist",
            name(other)
        ))),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn class(name: &str, value: i64, default: bool) -> Value {
        json!({"metadata": {"name": name}, "value": value, "globalDefault": default,
            "preemptionPolicy": "Never"})
    }

    fn set(spec: &Value) -> Result<Value, String> {
        let classes = [class("low", 10, true), class("mid", 20, true), class("high", 30, false)];
        let mut pod = json!({"spec": spec});
        let find =
            |name: &str| classes.iter().find(|class| class["metadata"]["name"] == name).cloned();
        set_priority(&mut pod, find, || classes.to_vec()).map_err(|refusal| refusal.0)?;
        Ok(pod["spec"].take())
    }

    #[test]
    fn a_pod_gets_the_priority_of_its_class_or_of_the_lowest_default() {
        let spec = set(&json!({"priorityClassName": "high"})).unwrap();
        assert_eq!((&spec["priority"], &spec["preemptionPolicy"]), (&json!(30), &json!("Never")));
        let spec = set(&json!({})).unwrap();
        assert_eq!((&spec["priority"], &spec["priorityClassName"]), (&json!(10), &json!("low")));
        let mut pod = json!({"spec": {}});
        set_priority(&mut pod, |_| None, Vec::new).unwrap();
        let expected = json!({"priority": 0, "preemptionPolicy": "PreemptLowerPriority"});
        assert_eq!(pod["spec"], expected);
    }

    #[test]
    fn the_class_must_exist_and_match_the_pod() {
        let message = set(&json!({"priorityClassName": "x"})).unwrap_err();
        assert_eq!(message, "no PriorityClass with name x was found");
        let message = set(&json!({"priorityClassName": "high", "priority": 7})).unwrap_err();
        assert_eq!(
            message,
            "the integer value of priority (7) must not be provided in pod spec; priority \
             admission controller computed 30 from the given PriorityClass name"
        );
    }

    #[test]
    fn there_is_one_default_class() {
        let all = [class("low", 10, true)];
        assert!(second_default(&class("low", 10, true), &all).is_ok());
        assert!(second_default(&class("other", 10, false), &all).is_ok());
        assert_eq!(
            second_default(&class("other", 10, true), &all).unwrap_err().0,
            "PriorityClass low is already marked as default. Only one default can exist"
        );
    }

    #[test]
    fn a_changed_pod_keeps_its_priority() {
        let old = json!({"spec": {"priority": 3, "preemptionPolicy": "Never"}});
        let mut pod = json!({"spec": {"priority": 4}});
        keep_priority(&mut pod, &old);
        assert_eq!(pod["spec"], json!({"priority": 4, "preemptionPolicy": "Never"}));
    }
}
