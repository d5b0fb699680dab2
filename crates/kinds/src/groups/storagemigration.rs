//! API group `storagemigration.k8s.io`.

use api::json::Fields;
use serde_json::Value;
use validation::field::{Detail, Error, Path, Shown};
use validation::format;
use validation::format::Unit;

use crate::common::checks::dns_1035_label;
use crate::common::fields::{holds, name, string};
use crate::common::{Errors, checks, conditions};
use crate::kind::{Column, Kind, Table};
use crate::traits::Traits;

pub(super) const KINDS: &[Kind] =
    &[Kind::new("storagemigration.k8s.io", "StorageVersionMigration", "storageversionmigrations")
        .table(&STORAGE_VERSION_MIGRATION)
        .rules(validate_migration)
        .update_rules(validate_migration_update)
        .traits(Traits { allows_unconditional_update: false, ..Traits::PLAIN })
        .status_rules(validate_migration_status)];

/// Upstream: `ValidateStorageVersionMigration`.
fn validate_migration(errors: &mut Errors, migration: &Value) {
    let resource = migration.member("spec").member("resource");
    let path = Path::new("spec").child("resource");
    let name = resource.text("resource");
    let name_path = path.child("resource");
    let violations = dns_1035_label(name);
    if name.is_empty() {
        errors.push(Error::required(&name_path, "resource is required to be set"));
    } else if !violations.is_empty() {
        errors.push(Error::invalid(&name_path, name, violations.join(",")));
    }
    let group = resource.text("group");
    let violations = format::dns_subdomain(group, Unit::Characters);
    if !group.is_empty() && !violations.is_empty() {
        errors.push(Error::invalid(&path.child("group"), group, violations.join(",")));
    }
}

/// Upstream: `ValidateStorageVersionMigrationUpdate`.
fn validate_migration_update(errors: &mut Errors, migration: &Value, old: &Value) {
    validate_migration(errors, migration);
    checks::immutable(errors, migration, old, &Path::default(), "spec");
}

/// Upstream: `ValidateStorageVersionMigrationStatusUpdate`.
fn validate_migration_status(errors: &mut Errors, migration: &Value, old: &Value) {
    let status = migration.member("status");
    let path = Path::new("status");
    let version = status.text("resourceVersion");
    if version.starts_with('0') || !version.bytes().all(|byte| byte.is_ascii_digit()) {
        let detail = format!("resource version is not well formed: {version}");
        errors.push(Error::invalid(&path.child("resourceVersion"), version, detail));
    }

    conditions::validate(errors, status, &path);
    if !["", version].contains(&old.member("status").text("resourceVersion")) {
        errors.push(Error::invalid(&path.child("resourceVersion"), version, checks::IMMUTABLE));
    }

    let invalid = |detail: Detail| {
        Error::invalid(&path.child("conditions"), Shown::json(status.member("conditions")), detail)
    };
    if holds(migration, "Succeeded") && holds(migration, "Failed") {
        errors.push(invalid(
            "Both success and failed conditions cannot be true at the same time".into(),
        ));
    }
    for (outcome, name) in [("Succeeded", "Success"), ("Failed", "Failed")] {
        if holds(old, outcome) && !holds(migration, outcome) {
            errors.push(invalid(
                format!("{name} condition cannot be set to false once it is true").into(),
            ));
        }
    }
}

static STORAGE_VERSION_MIGRATION: Table = Table::new(
    &[
        Column { format: "", ..Column::NAME },
        Column::text("Resource", "The resource whose stored objects are written anew."),
        Column::text("Status", "How far the migration is, or how it ended."),
    ],
    |object, _| vec![name(object), resource(object).into(), status(object).into()],
);

/// Formats `resource.group`, which leaves a trailing dot for the core group.
fn resource(migration: &Value) -> String {
    let resource = string(migration, "/spec/resource/resource");
    format!("{resource}.{}", string(migration, "/spec/resource/group"))
}

fn status(migration: &Value) -> &'static str {
    ["Succeeded", "Failed", "Running"]
        .into_iter()
        .find(|condition_type| holds(migration, condition_type))
        .unwrap_or("Pending")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::common::testing::{cells, messages_of};

    #[test]
    fn a_migration_requires_a_resource() {
        let errors =
            messages_of(validate_migration, &json!({"spec": {"resource": {"group": "apps"}}}));
        assert_eq!(
            errors,
            ["spec.resource.resource: Required value: resource is required to be set"]
        );
        let known = json!({"spec": {"resource": {"group": "apps", "resource": "deployments"}}});
        assert!(messages_of(validate_migration, &known).is_empty());
    }

    #[test]
    fn terminal_conditions_take_precedence_over_running() {
        let condition = |name, status| json!({"type": name, "status": status});
        for (conditions, expected) in [
            (json!(null), "Pending"),
            (json!([condition("Running", "True")]), "Running"),
            (json!([condition("Running", "True"), condition("Succeeded", "True")]), "Succeeded"),
            (json!([condition("Running", "False"), condition("Failed", "True")]), "Failed"),
        ] {
            let object = json!({
                "metadata": {"name": "m"},
                "spec": {"resource": {"group": "apps", "resource": "deployments"}},
                "status": {"conditions": conditions},
            });
            assert_eq!(
                cells(&STORAGE_VERSION_MIGRATION, &object),
                json!(["m", "deployments.apps", expected])
            );
        }
    }
}
