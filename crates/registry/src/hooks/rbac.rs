//! RBAC escalation prevention: without the verb `escalate` or `bind`, users can grant only
//! permissions that they hold.

use api::json::Fields as _;
use api::status::Status;
use auth::User;
use auth::authorize::rbac::{PolicyRule, Role, has_every_right, uncovered};
use auth::authorize::{Authorizer, ResourceTarget};
use serde::Deserialize as _;
use serde_json::Value;

use super::{ResourceHook, unprivileged_user};
use crate::objects::{ObjectEntry, metadata};
use crate::write::WriteContext;

pub(super) const GROUP: &str = "rbac.authorization.k8s.io";
pub(super) const PLURALS: [&str; 4] =
    ["roles", "clusterroles", "rolebindings", "clusterrolebindings"];

/// Rejects roles and bindings that grant permissions which the user does not hold, unless the user
/// may `escalate` or `bind`.
pub(super) struct EscalationCheck;

impl ResourceHook for EscalationCheck {
    fn authorize(
        &self,
        write: &WriteContext<'_>,
        authorizer: &dyn Authorizer,
        object: &Value,
        old: Option<&Value>,
    ) -> Result<(), Status> {
        let Some(user) = unprivileged_user(write) else { return Ok(()) };
        if old.is_some_and(|old| {
            only_gc_fields_changed(old, object)
                && !changes_generated_binding_adoption(write, old, object)
        }) {
            return Ok(());
        }
        match write.resource.described.plural.as_str() {
            "roles" | "clusterroles" => check_role(write, authorizer, user, old, object),
            _ => check_binding(write, authorizer, user, object),
        }
    }
}

fn check_role(
    write: &WriteContext<'_>,
    authorizer: &dyn Authorizer,
    user: &User,
    live: Option<&Value>,
    role: &Value,
) -> Result<(), Status> {
    // Uses the name in the URL, so a rule limited by `resourceNames` does not cover a POST.
    if is_allowed(write, authorizer, user, "escalate", &write.resource.described.plural, write.name)
    {
        return Ok(());
    }

    check_user_holds_rules(
        write,
        user,
        &Role::deserialize(role).map_err(unreadable_role_error)?.rules,
        role,
    )?;

    // An aggregationRule can pull in any present or future rule, so using it requires all
    // permissions.
    let selects = |role: &Value| !role["aggregationRule"]["clusterRoleSelectors"][0].is_null();
    if (selects(role) || live.is_some_and(selects))
        && !has_every_right(&write.registry.authorizer.rules_for(user, ""))
    {
        let why = "must have cluster-admin privileges to use the aggregationRule";
        return Err(write.forbidden(role, why));
    }

    Ok(())
}

fn check_binding(
    write: &WriteContext<'_>,
    authorizer: &dyn Authorizer,
    user: &User,
    binding: &Value,
) -> Result<(), Status> {
    let name = binding["roleRef"].text("name");
    let (plural, namespace) = match binding["roleRef"]["kind"].as_str() {
        Some("Role") => ("roles", write.namespace),
        _ => ("clusterroles", ""),
    };
    if is_allowed(write, authorizer, user, "bind", plural, name) {
        return Ok(());
    }

    let Some(role) = write.registry.catalog.peek().stores.peek(GROUP, plural, namespace, name)
    else {
        // As in kube-apiserver, the 404 names the binding's resource, such as `rolebindings`,
        // although it is the role that is missing.
        let missing = Status::not_found(write.resource.group_resource(), name);
        return Err(missing.with_loggable_cause(format!("{plural} {name:?} not found")));
    };

    let role = read_role(&role)?;
    let rules = match role.aggregation_rule {
        None => role.rules,
        Some(_) => aggregated_rules(write, name)?,
    };
    check_user_holds_rules(write, user, &rules, binding)
}

/// The effective rules of an aggregated ClusterRole, whether or not the controller has written them
/// to it.
fn aggregated_rules(write: &WriteContext<'_>, name: &str) -> Result<Vec<PolicyRule>, Status> {
    let served = write.registry.served();
    let store = served.stores.find(GROUP, "clusterroles").ok_or_else(Status::unknown_resource)?;
    let list = store.cache.peek_list();
    let roles = list.entries.iter().map(read_role).collect::<Result<Vec<_>, _>>()?;
    Ok(auth::authorize::rbac::effective_rules(&roles, name))
}

fn is_allowed(
    write: &WriteContext<'_>,
    authorizer: &dyn Authorizer,
    user: &User,
    verb: &str,
    resource: &str,
    name: &str,
) -> bool {
    let target = ResourceTarget {
        group: GROUP,
        version: &write.resource.kind.version,
        resource,
        namespace: write.namespace,
        name,
        ..ResourceTarget::default()
    };
    authorizer.allows(user, verb, target)
}

fn check_user_holds_rules(
    write: &WriteContext<'_>,
    user: &User,
    rules: &[PolicyRule],
    object: &Value,
) -> Result<(), Status> {
    let own = write.registry.authorizer.rules_for(user, write.namespace);
    let missing =
        uncovered(&own, rules).map_err(|why| write.forbidden(object, &why.to_string()))?;
    if missing.is_empty() {
        return Ok(());
    }
    let groups: Vec<String> = user.groups.iter().map(|group| api::quote::go_quote(group)).collect();
    let why = format!(
        "user {} (groups=[{}]) is attempting to grant RBAC permissions not currently held:\n{}",
        api::quote::go_quote(&user.name),
        groups.join(" "),
        missing.join("\n")
    );
    Err(write.forbidden(object, &why))
}

fn read_role(entry: &ObjectEntry) -> Result<Role, Status> {
    entry.object.parse().map_err(unreadable_role_error)
}

fn unreadable_role_error(error: impl std::fmt::Display) -> Status {
    Status::internal_error(&format!("a role cannot be read: {error}"))
}

/// Whether only ownerReferences and finalizers changed, apart from managedFields. The garbage
/// collector writes those two without holding the role's permissions.
fn only_gc_fields_changed(live: &Value, object: &Value) -> bool {
    let [live, object] = [live, object].map(|object| {
        let mut object = object.clone();
        for field in ["ownerReferences", "finalizers", "managedFields"] {
            metadata::set(&mut object, field, Value::Null);
        }
        object
    });
    live == object
}

/// Whether the write changes whether a server-generated ClusterRoleBinding counts as adopted by a
/// user (see `is_binding_adopted`). Adoption decides whether the binding takes effect in cluster
/// mode, where this server is the API server of a real cluster. The check runs in every mode,
/// because a server in cluster mode may use the same store.
fn changes_generated_binding_adoption(
    write: &WriteContext<'_>,
    live: &Value,
    object: &Value,
) -> bool {
    write.resource.described.plural == "clusterrolebindings"
        && write.name.starts_with("apiserver:")
        && is_binding_adopted(live) != is_binding_adopted(object)
}

/// Whether managedFields show that a user has set a binding's subjects, labels or annotations.
/// Finalizers and owners do not count, because they are set without the escalation check.
#[must_use]
pub fn is_binding_adopted(binding: &Value) -> bool {
    binding["metadata"].items("managedFields").iter().any(|entry| {
        let fields = &entry["fieldsV1"];
        let metadata = &fields["f:metadata"];
        entry["manager"] != "kube-apiserver"
            && (fields.has("f:subjects")
                || metadata.has("f:labels")
                || metadata.has("f:annotations"))
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn labels_are_not_gc_fields() {
        let live = json!({ "metadata": { "name": "r", "finalizers": ["a"] }, "rules": [] });
        let mut object = live.clone();
        object["metadata"]["finalizers"] = json!([]);
        assert!(only_gc_fields_changed(&live, &object));
        object["metadata"]["labels"] = json!({ "a": "b" });
        assert!(!only_gc_fields_changed(&live, &object));
    }
}
