//! Validates review objects, such as TokenReviews and SubjectAccessReviews.

use api::json::Fields as _;
use api::status::{GroupResource, Status};
use features::{Change, Release};
use kinds::rules::TaggedPart;
use registry::Registry;
use serde_json::{Value, json};
use validation::field::{Error, ErrorList, Path, Shown};
use validation::format;

use super::ReviewKind;

const ONE_OF: &str = "exactly one of nonResourceAttributes or resourceAttributes must be specified";

/// Rejects an invalid review.
pub(super) fn validate(
    review: &ReviewKind,
    object: &Value,
    registry: &Registry,
) -> Result<(), Status> {
    let features = *registry.features();
    let handwritten = check(review, object, features.release());

    let with_tags = |part: TaggedPart, errors| {
        part.add_tag_errors(errors, (object, None), features, registry.validation())
    };
    let errors = match review {
        ReviewKind::SelfSubject | ReviewKind::Token | ReviewKind::SelfSubjectRules => handwritten,
        ReviewKind::SelfSubjectAccess => with_tags(TaggedPart::SelfAccessReview, handwritten),
        ReviewKind::SubjectAccess | ReviewKind::LocalSubjectAccess(_) => {
            with_tags(TaggedPart::AccessReview, handwritten)
        }
    };

    if let Some(aggregate) = errors.aggregate() {
        // The kind is empty, to match kube-apiserver's error message.
        let group = GroupResource { group: review.group(), resource: "" };
        return Err(Status::invalid(group, "", &aggregate, errors.causes()));
    }

    let lacks = |field| object["spec"].text(field).is_empty();
    Err(Status::bad_request(match review {
        ReviewKind::Token if lacks("token") => {
            "token is required for TokenReview in authentication"
        }
        ReviewKind::SelfSubjectRules if lacks("namespace") => "no namespace on request",
        ReviewKind::LocalSubjectAccess(namespace) if namespace.is_empty() => {
            "namespace is required on this type: "
        }
        _ => return Ok(()),
    }))
}

/// The field errors of a review. A LocalSubjectAccessReview must be about the request's namespace.
fn check(review: &ReviewKind, object: &Value, release: Release) -> ErrorList {
    let mut errors = ErrorList::default();
    let namespace = match review {
        ReviewKind::SelfSubject | ReviewKind::Token | ReviewKind::SelfSubjectRules => {
            return errors;
        }
        ReviewKind::SelfSubjectAccess | ReviewKind::SubjectAccess => None,
        ReviewKind::LocalSubjectAccess(namespace) => Some(namespace.as_str()),
    };

    let spec = &object["spec"];
    let resource = object_field(spec, "resourceAttributes");
    let other = object_field(spec, "nonResourceAttributes");
    if resource.is_some() == other.is_some() {
        let (path, detail) = match other {
            _ if release.has(Change::ReviewErrorsAtSpec) => ("spec", ONE_OF),
            None => ("spec.resourceAttributes", ONE_OF),
            Some(_) => (
                "spec.nonResourceAttributes",
                "cannot be specified in combination with resourceAttributes",
            ),
        };
        errors.push(Error::invalid(&path, attributes_for_error(other), detail));
    }

    let is_nobody = spec.text("user").is_empty() && !spec["groups"].is_array();
    if *review != ReviewKind::SelfSubjectAccess && is_nobody {
        let why = "at least one of user or group must be specified";
        errors.push(Error::invalid(&Path::new("spec.user"), "", why));
    }

    if let Some(resource) = resource {
        check_selectors(resource, &mut errors);
    }
    check_metadata(namespace, &object["metadata"], &mut errors);

    if let Some(namespace) = namespace {
        if let Some(named) = resource.map(|resource| resource.text("namespace"))
            && named != namespace
        {
            let path = Path::new("spec.resourceAttributes.namespace");
            errors.push(Error::invalid(&path, named, "must match metadata.namespace"));
        }
        if other.is_some() {
            let path = Path::new("spec.nonResourceAttributes");
            errors.push(Error::invalid(
                &path,
                attributes_for_error(other),
                "disallowed on this kind of request",
            ));
        }
    }
    errors
}

/// An access review's metadata must be empty, except for managedFields and a local review's
/// namespace.
fn check_metadata(namespace: Option<&str>, metadata: &Value, errors: &mut ErrorList) {
    let is_forbidden =
        |name: &str| name != "managedFields" && !(name == "namespace" && namespace.is_some());
    let is_empty =
        metadata.as_object().is_none_or(|members| !members.keys().any(|name| is_forbidden(name)));
    if !is_empty {
        let why = match namespace {
            Some(_) => "must be empty except for namespace",
            None => "must be empty",
        };
        errors.push(Error::invalid(&Path::new("metadata"), Shown::json(metadata), why));
    }
}

fn check_selectors(resource: &Value, errors: &mut ErrorList) {
    for name in ["fieldSelector", "labelSelector"] {
        let Some(selector) = object_field(resource, name) else { continue };
        let path = Path::new("spec.resourceAttributes").child(name);
        let raw = selector.text("rawSelector");
        let requirements = selector["requirements"].as_array().map_or(&[][..], Vec::as_slice);
        if !raw.is_empty() && !requirements.is_empty() {
            let why = "may not specified at the same time as requirements";
            errors.push(Error::invalid(&path.child("rawSelector"), raw, why));
        }
        let path = path.child("requirements");
        if raw.is_empty() && requirements.is_empty() {
            let why = format!(
                "when spec.resourceAttributes.{name} is specified, requirements or rawSelector is \
                 required"
            );
            errors.push(Error::required(&path, why));
        }
        for (index, requirement) in requirements.iter().enumerate() {
            check_requirement(name == "labelSelector", requirement, &path.index(index), errors);
        }
    }
}

/// Validates a selector requirement. Unknown operators are allowed, for newer clients.
fn check_requirement(of_labels: bool, requirement: &Value, path: &Path, errors: &mut ErrorList) {
    let key = requirement.text("key");
    let key_path = path.child("key");
    let values = requirement["values"].as_array();
    let values_path = path.child("values");
    if !of_labels && key.is_empty() {
        errors.push(Error::required(&key_path, "must be specified"));
    }

    let has_values = values.is_some_and(|values| !values.is_empty());
    match requirement.text("operator") {
        "In" | "NotIn" if !has_values => {
            let why = "must be specified when `operator` is 'In' or 'NotIn'";
            errors.push(Error::required(&values_path, why));
        }
        "Exists" | "DoesNotExist" if has_values => {
            let why = "may not be specified when `operator` is 'Exists' or 'DoesNotExist'";
            errors.push(Error::forbidden(&values_path, why));
        }
        _ => {}
    }

    if !of_labels {
        return;
    }
    for why in format::qualified_name(key) {
        errors.push(Error::invalid(&key_path, key, why));
    }
    for (index, value) in values.into_iter().flatten().enumerate() {
        let value = value.as_text();
        for why in format::label_value(value) {
            errors.push(Error::invalid(&values_path.index(index), value, why));
        }
    }
}

pub(super) fn object_field<'v>(object: &'v Value, name: &str) -> Option<&'v Value> {
    object.get(name).filter(|value| value.is_object())
}

/// Formats `nonResourceAttributes` as the invalid value in a field error, with the field names of
/// kube-apiserver's internal type.
fn attributes_for_error(attributes: Option<&Value>) -> Shown {
    match attributes {
        None => Shown::json(&Value::Null),
        Some(attributes) => {
            let path = attributes.text("path");
            let verb = attributes.text("verb");
            Shown::json(&json!({ "Path": path, "Verb": verb }))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn errors(review: &ReviewKind, object: &Value) -> String {
        check(review, object, Release::LATEST).aggregate().unwrap_or_default()
    }

    #[test]
    fn a_review_needs_one_kind_of_attributes_and_a_subject() {
        assert_eq!(
            errors(&ReviewKind::SubjectAccess, &json!({})),
            "[spec: Invalid value: null: exactly one of nonResourceAttributes or \
             resourceAttributes must be specified, spec.user: Invalid value: \"\": at least one of \
             user or group must be specified]"
        );
        let local = ReviewKind::LocalSubjectAccess("d".to_owned());
        let object = json!({"metadata": {"namespace": "d"}, "spec": {
            "user": "u", "resourceAttributes": {"namespace": "e"},
            "nonResourceAttributes": {"path": "/x"},
        }});
        assert_eq!(
            errors(&local, &object),
            "[spec: Invalid value: {\"Path\":\"/x\",\"Verb\":\"\"}: exactly one of \
             nonResourceAttributes or resourceAttributes must be specified, \
             spec.resourceAttributes.namespace: Invalid value: \"e\": must match \
             metadata.namespace, spec.nonResourceAttributes: Invalid value: \
             {\"Path\":\"/x\",\"Verb\":\"\"}: disallowed on this kind of request]"
        );
    }

    #[test]
    fn review_metadata_must_be_empty() {
        let spec = json!({"nonResourceAttributes": {}});
        let object = json!({"metadata": {"managedFields": []}, "spec": spec});
        assert_eq!(errors(&ReviewKind::SelfSubjectAccess, &object), "");
        let object = json!({"metadata": {"labels": {"a": "b"}}, "spec": spec});
        assert_eq!(
            errors(&ReviewKind::SelfSubjectAccess, &object),
            "metadata: Invalid value: {\"labels\":{\"a\":\"b\"}}: must be empty"
        );
    }

    #[test]
    fn a_selector_is_either_raw_or_requirements() {
        let object = json!({"spec": {"resourceAttributes": {
            "fieldSelector": {},
            "labelSelector": {"rawSelector": "a", "requirements": [{"key": "a", "operator": "In"}]},
        }}});
        assert_eq!(
            errors(&ReviewKind::SelfSubjectAccess, &object),
            "[spec.resourceAttributes.fieldSelector.requirements: Required value: when \
             spec.resourceAttributes.fieldSelector is specified, requirements or rawSelector is \
             required, spec.resourceAttributes.labelSelector.rawSelector: Invalid value: \"a\": may \
             not specified at the same time as requirements, \
             spec.resourceAttributes.labelSelector.requirements[0].values: Required value: must be \
             specified when `operator` is 'In' or 'NotIn']"
        );
    }
}
