//! What the server refuses. Texts, paths and order are kube-apiserver's.

pub(crate) mod admission;
mod affinity;
pub(crate) mod autoscaling;
pub(crate) mod batch;
mod checks;
mod cidr;
mod claim_status;
mod conditions;
mod container;
mod container_status;
pub(crate) mod core;
mod cron;
pub(crate) mod csi;
mod declared;
mod device;
mod device_capacity;
mod device_names;
mod device_selector;
pub(crate) mod devices;
mod env;
pub(crate) mod event;
mod job_indexes;
mod job_policies;
mod job_status;
pub(crate) mod limits;
mod load_balancer;
mod match_conditions;
mod metadata;
pub(crate) mod migration;
mod mounts;
pub(crate) mod networking;
pub(crate) mod node;
mod own_tags;
pub(crate) mod pod;
mod pod_annotations;
mod pod_os;
mod pod_security;
pub(crate) mod pod_spec;
mod pod_status;
pub(crate) mod policies;
mod probe;
mod profile_annotations;
mod projected;
pub(crate) mod quota;
pub(crate) mod rbac;
mod resize;
mod resources;
mod restart;
pub(crate) mod revision;
mod scheduling_gates;
pub(crate) mod selector;
pub(crate) mod service;
pub(crate) mod signing;
pub(crate) mod slices;
mod status;
pub(crate) mod storage;
pub(crate) mod trust_bundle;
mod volume;
mod volume_source;
pub(crate) mod workloads;

use serde_json::Value;
use validation::field::ErrorList;
use validation::flowcontrol::{Context, Gates};
use validation::lifecycle::Silent;

pub(crate) use metadata::Names;
pub use own_tags::meaning_of_own_tag;

use crate::registry;

/// A write to validate.
#[derive(Debug, Clone, Copy)]
pub struct Write<'a> {
    /// The API group.
    pub group: &'a str,
    /// The kind.
    pub kind: &'a str,
    /// Empty for the main resource.
    pub subresource: &'a str,
    /// The new object, which has its defaults and was prepared.
    pub object: &'a Value,
    /// The stored object, in an update.
    pub old: Option<&'a Value>,
}

/// The errors that the handwritten rules find, then those of the validation tags.
#[must_use]
pub fn validate(write: Write<'_>, context: Context<'_>) -> ErrorList {
    let Write { group, kind, subresource, object, old } = write;
    let handwritten = match (old, subresource) {
        (None, _) => of_create(group, kind, object),
        (Some(old), "") => of_update(group, kind, object, old),
        (Some(old), "status") => of_status_update(group, kind, object, old),
        (Some(old), _) => of_subresource_update((group, kind, subresource), object, old),
    };
    if (kind, subresource) == ("Pod", "binding") {
        // kube-apiserver stores the node's name without validating the pod.
        return handwritten;
    }
    declared::combine(write, handwritten, context)
}

fn with_default_gates(write: Write<'_>) -> ErrorList {
    validate(write, Context { gates: Gates::default(), observer: &Silent })
}

/// [`validate`] for a new object, with the default feature gates.
#[must_use]
pub fn validate_create(group: &str, kind: &str, object: &Value) -> ErrorList {
    with_default_gates(Write { group, kind, subresource: "", object, old: None })
}

/// The same for a changed object.
#[must_use]
pub fn validate_update(group: &str, kind: &str, object: &Value, old: &Value) -> ErrorList {
    validate_part_update((group, kind, ""), object, old)
}

/// The same for an object whose status was changed.
#[must_use]
pub fn validate_status_update(group: &str, kind: &str, object: &Value, old: &Value) -> ErrorList {
    validate_part_update((group, kind, "status"), object, old)
}

/// The same for an object that was changed through a subresource.
#[must_use]
pub fn validate_part_update(
    (group, kind, subresource): (&str, &str, &str),
    object: &Value,
    old: &Value,
) -> ErrorList {
    with_default_gates(Write { group, kind, subresource, object, old: Some(old) })
}

fn of_create(group: &str, kind: &str, object: &Value) -> ErrorList {
    let Some(kind) = registry::find(group, kind) else {
        return metadata::of_new(object, Names::Subdomain);
    };
    if kind.names == Names::Anything {
        let mut errors = ErrorList::default();
        (kind.validate_create)(object, &mut errors);
        return if errors.is_empty() { metadata::of_any(object) } else { errors };
    }
    let mut errors = metadata::of_new(object, kind.names);
    (kind.validate_create)(object, &mut errors);
    errors
}

/// The metadata of a changed object. Finalizers have the same rules as in a new one.
fn of_metadata(group: &str, kind: &str, object: &Value, old: &Value) -> ErrorList {
    let mut errors = metadata::of_changed(object, old);
    let unqualified = metadata::finalizer_names(object);
    if !unqualified.is_empty()
        && registry::find(group, kind).is_some_and(|kind| kind.names != Names::Anything)
    {
        errors.extend(unqualified);
    }
    errors
}

fn of_update(group: &str, kind: &str, object: &Value, old: &Value) -> ErrorList {
    let mut errors = of_metadata(group, kind, object, old);
    if let Some(kind) = registry::find(group, kind) {
        errors.extend(metadata::of_generate_name(object, old, kind.kind, kind.names));
        match kind.validate_update {
            Some(validate) => validate(object, old, &mut errors),
            None => (kind.validate_create)(object, &mut errors),
        }
    }
    errors
}

fn of_status_update(group: &str, kind: &str, object: &Value, old: &Value) -> ErrorList {
    let Some(found) = status::validate((group, kind), object, old) else {
        return of_update(group, kind, object, old);
    };
    let mut errors = of_metadata(group, kind, object, old);
    errors.extend(found);
    errors
}

fn of_subresource_update(
    (group, kind, subresource): (&str, &str, &str),
    object: &Value,
    old: &Value,
) -> ErrorList {
    match (group, kind, subresource) {
        // Whoever binds or evicts a pod says nothing else of it.
        ("", "Pod", "binding" | "eviction") => ErrorList::default(),
        ("", "Pod", "ephemeralcontainers") => {
            let mut errors = metadata::of_changed(object, old);
            pod::ephemeral_containers_update(object, old, &mut errors);
            errors
        }
        ("", "Pod", "resize") => {
            let mut errors = metadata::of_changed(object, old);
            resize::update(object, old, &mut errors);
            errors
        }
        ("", "Namespace", "finalize") => {
            let mut errors = metadata::of_changed(object, old);
            core::finalize_namespace(object, &mut errors);
            errors
        }
        ("certificates.k8s.io", _, "approval") => {
            let mut errors = metadata::of_changed(object, old);
            signing::decisions(&mut errors, object, old);
            errors
        }
        _ => of_update(group, kind, object, old),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Objects in which nothing is of the type it should be.
    fn nonsense() -> Vec<Value> {
        let lists =
            ["containers", "volumes", "tolerations", "taints", "ports", "accessModes", "rules"];
        let mut spec = json!({"template": {"metadata": [], "spec": 1}, "selector": "x", "replicas": "y",
            "strategy": {"rollingUpdate": 1}, "updateStrategy": [], "jobTemplate": {"spec": []}});
        for list in lists {
            spec[list] = json!([null, 1, "x", [], {}, {"name": 1, "ports": {}, "env": [[]]}]);
        }
        vec![
            json!(null),
            json!([]),
            json!({}),
            json!({"metadata": null, "spec": null}),
            json!({"metadata": {"name": "a", "annotations": {}}, "spec": spec.clone(), "webhooks": spec["rules"],
                "subjects": spec["rules"], "rules": spec["rules"], "subsets": spec["rules"],
                "endpoints": spec["rules"], "ports": spec["rules"], "data": [], "template": spec.clone()}),
        ]
    }

    #[test]
    fn no_object_makes_a_rule_or_a_default_fail() {
        for kind in registry::kinds() {
            for object in nonsense() {
                let mut new = object.clone();
                crate::defaults::fill(kind.group, kind.kind, &mut new);
                crate::defaults::prepare_create(kind.group, kind.kind, &mut new);
                crate::defaults::prepare_update(kind.group, kind.kind, &mut new, &object);
                let created = validate_create(kind.group, kind.kind, &new);
                let changed = validate_update(kind.group, kind.kind, &new, &object);
                assert!(created.iter().chain(&changed).all(|error| !error.to_string().is_empty()));
            }
        }
    }

    #[test]
    fn a_part_of_a_pod_may_change_where_the_pod_may_not() {
        let mut old = json!({"metadata": {"name": "a", "namespace": "b", "resourceVersion": "1"},
            "spec": {"containers": [{"name": "c", "image": "c:1"}]}});
        let mut bound = old.clone();
        bound["spec"]["nodeName"] = "n".into();
        let mut debugged = old.clone();
        debugged["spec"]["ephemeralContainers"] = json!([{"name": "d", "image": "d:1"}]);
        for pod in [&mut old, &mut bound, &mut debugged] {
            crate::defaults::fill("", "Pod", pod);
        }
        for (part, object) in [("binding", &bound), ("ephemeralcontainers", &debugged)] {
            let errors = |part| validate_part_update(("", "Pod", part), object, &old);
            assert!(errors(part).is_empty(), "{part}");
            assert!(!errors("other").is_empty(), "{part}");
        }
    }

    #[test]
    fn a_kind_that_is_not_listed_has_its_metadata_checked() {
        let object = json!({"metadata": {"name": "Bad", "finalizers": ["x"]}});
        let fields: Vec<String> = validate_create("example.com", "X", &object)
            .into_iter()
            .map(|error| error.field)
            .collect();
        assert_eq!(fields, ["metadata.name", "metadata.finalizers[0]"]);
        let renamed = json!({"metadata": {"name": "other"}});
        assert!(!validate_update("example.com", "X", &renamed, &object).is_empty());
    }
}
