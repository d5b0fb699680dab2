//! Validation of FlowSchemas. Upstream: `ValidateFlowSchema`.
//!
//! The rules of single fields are `apf:` tags in `api::flowcontrol::v1`. This file runs them, and
//! adds the rules that involve the object's name or several fields.

use std::sync::LazyLock;

use api::flowcontrol::bootstrap;
use api::flowcontrol::v1::{FlowSchemaSpec, PolicyRulesWithSubjects};
use api::json::Fields as _;
use api::schema::Shape;
use serde_json::Value;

use super::walk::{CrossFieldRules, StructRules};
use super::{conditions, fixed_spec, go_format};
use crate::field::{Error, ErrorList, PathRef};
use crate::object_meta::{self, Metadata, NameRule};
use crate::view::int32;

pub(super) const CROSS_FIELD_RULES: CrossFieldRules = &[
    ("PolicyRulesWithSubjects", require_some_rule),
    ("Subject", forbid_members_of_other_kinds),
    ("ResourcePolicyRule", require_some_scope),
];

static SPEC: LazyLock<StructRules> =
    LazyLock::new(|| StructRules::of::<FlowSchemaSpec>(CROSS_FIELD_RULES));
static RULE: LazyLock<StructRules> =
    LazyLock::new(|| StructRules::of::<PolicyRulesWithSubjects>(CROSS_FIELD_RULES));

pub(super) fn validate(metadata: &Metadata<'_>, object: &Value, spec_shape: &Shape) -> ErrorList {
    let mut errors = object_meta::validate(metadata, NameRule::DnsSubdomain);
    errors.extend(object_meta::validate_finalizer_names(metadata));

    let name = metadata.name;
    let spec = object.member("spec");
    let path = PathRef::new("spec");
    if int32(spec.member("matchingPrecedence")) == 1 && name != "exempt" {
        let detail = "only the schema named 'exempt' may have matchingPrecedence 1";
        errors.push(Error::invalid(&path.child("matchingPrecedence"), 1, detail));
    }
    SPEC.validate(&mut errors, spec, &path);
    if let Some(fixed) = bootstrap::mandatory_flow_schema(name)
        && !fixed_spec::equals(spec, fixed)
    {
        errors.push(Error::invalid(
            &path,
            go_format::format_as_go_type(spec_shape, spec),
            format!("spec of '{name}' must equal the fixed value"),
        ));
    }

    errors.extend(conditions::validate(object));
    errors
}

/// Validates a `spec.rules` list, for other kinds that reuse FlowSchema's rule format.
#[must_use]
pub fn validate_rules(rules: &[Value]) -> ErrorList {
    let mut errors = ErrorList::default();
    let spec = PathRef::new("spec");
    let path = spec.child("rules");
    for (index, rule) in rules.iter().enumerate() {
        RULE.validate(&mut errors, rule, &path.index(index));
    }
    errors
}

fn require_some_rule(errors: &mut ErrorList, rule: &Value, path: &PathRef<'_>) {
    if rule.items("resourceRules").is_empty() && rule.items("nonResourceRules").is_empty() {
        let detail = "at least one of resourceRules and nonResourceRules has to be non-empty";
        errors.push(Error::required(path, detail));
    }
}

fn forbid_members_of_other_kinds(errors: &mut ErrorList, subject: &Value, path: &PathRef<'_>) {
    const MEMBERS: [(&str, &str); 3] =
        [("serviceAccount", "ServiceAccount"), ("user", "User"), ("group", "Group")];

    // A subject of an unknown kind gets only the error for its kind.
    let selected = subject.text("kind");
    if MEMBERS.iter().all(|(_, kind)| *kind != selected) {
        return;
    }
    for (member, kind) in MEMBERS {
        if kind != selected && !subject.member(member).is_null() {
            let detail = format!("{member} is forbidden when subject kind is not '{kind}'");
            errors.push(Error::forbidden(&path.child(member), detail));
        }
    }
}

fn require_some_scope(errors: &mut ErrorList, rule: &Value, path: &PathRef<'_>) {
    let is_cluster_scoped = rule.member("clusterScope").as_bool().unwrap_or_default();
    if !is_cluster_scoped && rule.items("namespaces").is_empty() {
        let detail =
            "resource rules that are not cluster scoped must supply at least one namespace";
        errors.push(Error::required(&path.child("namespaces"), detail));
    }
}
