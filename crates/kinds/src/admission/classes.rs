//! The DefaultStorageClass, DefaultIngressClass and PersistentVolumeClaimResize plugins.

use api::json::Fields;
use serde_json::Value;

use super::Refusal;
use crate::common::annotations::{OLD_INGRESS_CLASS, OLD_STORAGE_CLASS};
use crate::common::claim::{requested_storage, storage_class};

/// The annotations that mark a class as the default, each with the kind that it applies to.
const IS_DEFAULT: [(&str, &str); 3] = [
    ("StorageClass", "storageclass.kubernetes.io/is-default-class"),
    ("StorageClass", "storageclass.beta.kubernetes.io/is-default-class"),
    ("IngressClass", "ingressclass.kubernetes.io/is-default-class"),
];

/// The name of the default class. If there are several, the newest wins, then the first by name.
/// A class without a `kind` may have the annotation of either kind.
#[must_use]
pub fn default_class(classes: &[Value]) -> Option<String> {
    let is_default = |class: &&Value| {
        let annotations = class.member("metadata").member("annotations");
        IS_DEFAULT.into_iter().any(|(kind, name)| {
            [kind, ""].contains(&class.text("kind")) && annotations.text(name) == "true"
        })
    };
    let key = |class: &&Value| {
        let metadata = class.member("metadata");
        let created = metadata.text("creationTimestamp").to_owned();
        (created, std::cmp::Reverse(metadata.text("name").to_owned()))
    };
    let class = classes.iter().filter(is_default).max_by_key(key)?;
    Some(class.member("metadata").text("name").to_owned())
}

/// Sets the default StorageClass on a new claim that specifies no class.
pub fn set_storage_class(claim: &mut Value, default: impl Fn() -> Option<String>) {
    set_class(claim, "storageClassName", OLD_STORAGE_CLASS, default);
}

/// Sets the default IngressClass on a new Ingress that specifies no class.
pub fn set_ingress_class(ingress: &mut Value, default: impl Fn() -> Option<String>) {
    set_class(ingress, "ingressClassName", OLD_INGRESS_CLASS, default);
}

/// Checks an update that may expand a claim. `find` looks up a StorageClass by name.
///
/// # Errors
///
/// The claim grows, and either its class changes or it has no class that allows volume expansion.
pub fn check_expansion(
    claim: &Value,
    old: &Value,
    find: impl Fn(&str) -> Option<Value>,
) -> Result<(), Refusal> {
    let class = storage_class(claim);
    let expands = |class: Value| class.flag("allowVolumeExpansion");
    if requested_storage(claim) <= requested_storage(old)
        || (class == storage_class(old) && find(class).is_some_and(expands))
    {
        return Ok(());
    }
    let message = "only dynamically provisioned pvc can be resized and the storageclass that \
        provisions the pvc must support resize";
    Err(Refusal(message.to_owned()))
}

fn set_class(
    object: &mut Value,
    field: &str,
    annotation: &str,
    default: impl Fn() -> Option<String>,
) {
    let named = object.member("spec").has(field)
        || object.member("metadata").member("annotations").has(annotation);
    if named {
        return;
    }
    if let Some(class) = default() {
        object.ensure("spec").set(field, class);
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn class(name: &str, default: &str, created: &str) -> Value {
        json!({"metadata": {"name": name, "creationTimestamp": created,
            "annotations": {IS_DEFAULT[0].1: default}}})
    }

    #[test]
    fn the_newest_default_class_wins() {
        let classes = [
            class("old", "true", "2020-01-01T00:00:00Z"),
            class("b", "true", "2021-01-01T00:00:00Z"),
            class("a", "true", "2021-01-01T00:00:00Z"),
            class("none", "false", "2022-01-01T00:00:00Z"),
        ];
        assert_eq!(default_class(&classes).as_deref(), Some("a"));
        assert_eq!(default_class(&classes[3..]), None);
    }

    #[test]
    fn a_claim_grows_only_in_a_class_that_allows_it() {
        let find = |name: &str| {
            ["yes", "no"].contains(&name).then(|| json!({"allowVolumeExpansion": name == "yes"}))
        };
        for (class, annotation, size, is_allowed) in [
            (Some("yes"), None, "2Gi", true),
            (Some("no"), None, "2Gi", false),
            (Some("no"), None, "1024Mi", true),
            (Some("no"), Some("yes"), "2Gi", true),
            (Some("missing"), None, "2Gi", false),
            (None, None, "2Gi", false),
        ] {
            let claim = |size| {
                json!({"metadata": {"annotations": {OLD_STORAGE_CLASS: annotation}},
                    "spec": {"storageClassName": class, "resources": {"requests": {"storage": size}}}})
            };
            let checked = check_expansion(&claim(size), &claim("1Gi"), find);
            assert_eq!(checked.is_ok(), is_allowed, "{}", claim(size));
        }
    }

    #[test]
    fn an_explicit_or_empty_class_is_not_defaulted() {
        for spec in [json!({"storageClassName": "own"}), json!({"storageClassName": ""})] {
            let mut claim = json!({"spec": spec});
            set_storage_class(&mut claim, || Some("d".to_owned()));
            assert_eq!(claim["spec"], spec);
        }
        let mut claim = json!({"spec": {}});
        set_storage_class(&mut claim, || Some("d".to_owned()));
        assert_eq!(claim["spec"]["storageClassName"], "d");
        let mut ingress =
            json!({"metadata": {"annotations": {OLD_INGRESS_CLASS: "x"}}, "spec": {}});
        set_ingress_class(&mut ingress, || Some("d".to_owned()));
        assert_eq!(ingress["spec"], json!({}));
    }
}
