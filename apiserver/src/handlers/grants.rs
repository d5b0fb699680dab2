//! Nobody can grant more than they may do themselves.

use api::status::Status;
use auth::User;
use auth::authorize::rbac::{PolicyRule, Role, has_every_right, rules_by_name, uncovered};
use auth::authorize::{Authorizer as _, ResourceTarget};
use serde::Deserialize as _;
use serde_json::Value;

use super::write::WriteContext;
use crate::objects::{ObjectEntry, metadata};

const GROUP: &str = "rbac.authorization.k8s.io";
/// Members of this group may do everything, whatever roles say.
const MASTERS: &str = "system:masters";

impl WriteContext<'_> {
    /// Refuses roles and bindings that give what their writer does not have, unless the writer may
    /// `escalate` or `bind`. `live` is the object as it was.
    pub(super) fn check_grants(&self, live: Option<&Value>, object: &Value) -> Result<(), Status> {
        let Some(user) = self.unprivileged_writer() else { return Ok(()) };
        if self.resource.kind.group != GROUP || self.server.access.rbac.is_none() {
            return Ok(());
        }
        if live.is_some_and(|live| only_concerns_garbage(live, object)) {
            return Ok(());
        }
        match self.resource.described.plural.as_str() {
            "roles" | "clusterroles" => self.check_role(user, live, object),
            "rolebindings" | "clusterrolebindings" => self.check_binding(user, object),
            _ => Ok(()),
        }
    }

    /// The writer, unless that is the server itself or somebody who may do everything anyway.
    pub(super) fn unprivileged_writer(&self) -> Option<&User> {
        self.origin.user.as_deref().filter(|user| !user.is_in(MASTERS))
    }

    fn check_role(&self, user: &User, live: Option<&Value>, role: &Value) -> Result<(), Status> {
        // The name is that of the path, so that a right to one name creates nothing.
        if self.may(user, "escalate", &self.resource.described.plural, self.name) {
            return Ok(());
        }
        self.check_rules(user, &Role::deserialize(role).map_err(unreadable)?.rules, role)?;
        // Selectors can pick any rule that there is, or will be.
        let selects = |role: &Value| !role["aggregationRule"]["clusterRoleSelectors"][0].is_null();
        if (selects(role) || live.is_some_and(selects))
            && !has_every_right(&self.server.access.authorizer.rules_for(user, ""))
        {
            let why = "must have cluster-admin privileges to use the aggregationRule";
            return Err(self.forbidden(role, why));
        }
        Ok(())
    }

    fn check_binding(&self, user: &User, binding: &Value) -> Result<(), Status> {
        let name = binding["roleRef"]["name"].as_str().unwrap_or_default();
        let (plural, namespace) = match binding["roleRef"]["kind"].as_str() {
            Some("Role") => ("roles", self.namespace),
            _ => ("clusterroles", ""),
        };
        if self.may(user, "bind", plural, name) {
            return Ok(());
        }
        let Some(role) = self.server.catalog.peek().stores.peek(GROUP, plural, namespace, name)
        else {
            let resource = api::status::GroupResource { group: GROUP, resource: plural };
            return Err(Status::not_found(resource, name));
        };
        let role = read_role(&role)?;
        let rules = match role.aggregation_rule {
            None => role.rules,
            Some(_) => self.aggregated_rules(name)?,
        };
        self.check_rules(user, &rules, binding)
    }

    /// What the authorizer grants by a role that is made of others, whether or not a controller
    /// has written that into it.
    fn aggregated_rules(&self, name: &str) -> Result<Vec<PolicyRule>, Status> {
        let served = self.server.served();
        let store =
            served.stores.find(GROUP, "clusterroles").ok_or_else(Status::unknown_resource)?;
        let list = store.cache.peek_list();
        let roles = list.entries.iter().map(read_role).collect::<Result<Vec<_>, _>>()?;
        Ok(rules_by_name(&roles).remove(name).unwrap_or_default())
    }

    fn may(&self, user: &User, verb: &str, resource: &str, name: &str) -> bool {
        let target = ResourceTarget {
            group: GROUP,
            version: &self.resource.kind.version,
            resource,
            namespace: self.namespace,
            name,
            ..ResourceTarget::default()
        };
        self.server.access.allows(user, verb, target)
    }

    fn check_rules(&self, user: &User, rules: &[PolicyRule], object: &Value) -> Result<(), Status> {
        let own = self.server.access.authorizer.rules_for(user, self.namespace);
        let missing =
            uncovered(&own, rules).map_err(|why| self.forbidden(object, &why.to_string()))?;
        if missing.is_empty() {
            return Ok(());
        }
        let groups: Vec<String> =
            user.groups.iter().map(|group| validation::text::go_quote(group)).collect();
        let why = format!(
            "user {} (groups=[{}]) is attempting to grant RBAC permissions not currently held:\n{}",
            validation::text::go_quote(&user.name),
            groups.join(" "),
            missing.join("\n")
        );
        Err(self.forbidden(object, &why))
    }
}

fn read_role(entry: &ObjectEntry) -> Result<Role, Status> {
    serde_json::from_slice(entry.object.item_json()).map_err(unreadable)
}

fn unreadable(error: impl std::fmt::Display) -> Status {
    Status::internal_error(&format!("a role cannot be read: {error}"))
}

/// Whether nothing changed but who owns the object and what holds it: the garbage collector writes that
/// with no rights of its own.
fn only_concerns_garbage(live: &Value, object: &Value) -> bool {
    let [live, object] = [live, object].map(|object| {
        let mut object = object.clone();
        for member in ["ownerReferences", "finalizers", "managedFields", "resourceVersion"] {
            metadata::set(&mut object, member, Value::Null);
        }
        object
    });
    live == object
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_label_is_no_matter_of_garbage() {
        let live = json!({ "metadata": { "name": "r", "finalizers": ["a"] }, "rules": [] });
        let mut object = live.clone();
        object["metadata"]["finalizers"] = json!([]);
        assert!(only_concerns_garbage(&live, &object));
        object["metadata"]["labels"] = json!({ "a": "b" });
        assert!(!only_concerns_garbage(&live, &object));
    }
}
