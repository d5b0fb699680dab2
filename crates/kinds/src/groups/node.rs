//! API group `node.k8s.io`.

use std::collections::BTreeSet;

use api::json::Fields;
use features::Change;
use serde_json::{Value, json};
use validation::field::{Error, Path};
use validation::format;
use validation::format::Unit;

use super::core::pod::validation::{pod_spec, resources};
use crate::common::Errors;
use crate::common::cells::age_of;
use crate::common::fields::{name, text};
use crate::common::{checks, node_label};
use crate::kind::{Column, Kind, Table, Warnings};
use crate::traits::Traits;

pub(super) const KINDS: &[Kind] = &[Kind::new("node.k8s.io", "RuntimeClass", "runtimeclasses")
    .table(&RUNTIME_CLASS)
    .warnings(runtime_class)
    .rules(validate_runtime_class)
    .update_rules(validate_runtime_class_update)
    .traits(Traits {
        allows_unconditional_update: false,
        allows_create_on_update: true,
        ..Traits::PLAIN
    })];

/// Upstream: `ValidateRuntimeClass`.
fn validate_runtime_class(errors: &mut Errors, class: &Value) {
    let overhead = class.member("overhead").member("podFixed");
    let limits = json!({ "limits": overhead });
    resources::validate(errors, &limits, &Path::new("overhead"));

    let scheduling = class.member("scheduling");
    let path = Path::new("scheduling");
    checks::labels(errors, scheduling, &path, "nodeSelector");
    let path = path.child("tolerations");
    let reported = if errors.features.has(Change::RuntimeClassTolerationPath) {
        path.clone()
    } else {
        path.child("tolerations")
    };
    pod_spec::validate_tolerations(errors, scheduling, &reported);

    let mut seen = BTreeSet::new();
    for (index, toleration) in scheduling.items("tolerations").iter().enumerate() {
        if !seen.insert(["key", "operator", "value", "effect"].map(|field| toleration.text(field)))
        {
            let shown = checks::shown_as(errors.release(), "Toleration", toleration);
            errors.push(Error::duplicate(&path.index(index), shown));
        }
    }

    if !errors.follows_tags_of("node.v1.RuntimeClass.handler")
        || checks::required(errors, class, &Path::default(), "handler")
    {
        let handler = class.text("handler");
        let violations = format::dns_label(handler, Unit::Bytes);
        errors.push_invalid(&Path::new("handler"), handler, violations);
    }
}

/// Upstream: `ValidateRuntimeClassUpdate`.
fn validate_runtime_class_update(errors: &mut Errors, class: &Value, old: &Value) {
    validate_runtime_class(errors, class);
    checks::immutable(errors, class, old, &Path::default(), "handler");
}

fn runtime_class(object: &Value, _: Option<&Value>, warnings: &mut Warnings) {
    let path = Path::new("scheduling").child("nodeSelector");
    for (key, _) in object.member("scheduling").entries("nodeSelector") {
        if let Some(why) = node_label::deprecated(key) {
            warnings.at(&path, why);
        }
    }
}

/// The Handler column's description is empty in kube-apiserver too.
static RUNTIME_CLASS: Table =
    Table::new(&[Column::NAME, Column::text("Handler", ""), Column::AGE], |object, now| {
        vec![name(object), text(object, "/handler"), age_of(object, now)]
    });
