//! The roles and bindings that every server starts with.
//!
//! They are kept in `bootstrap-policy.jsonl`, one object per line, without the label and the
//! annotation that all of them have. An object or rule with a `when` field exists only if the named
//! feature gate or version change is on, or with the prefix `!`, only if it is off. If `when` has
//! several names, separated by spaces, all must hold. Fields are listed in the order in which they
//! are stored.

pub(crate) mod lines;

use features::Features;
use serde_json::{Map, Value, json};

use super::objects::{ObjectError, PolicyObjects};
pub use lines::{PolicyLine, policy_lines};

const POLICY: &str = include_str!("../../../data/bootstrap-policy.jsonl");
const API_VERSION: &str = "rbac.authorization.k8s.io/v1";

/// A line of the default policy cannot be parsed, which is a bug in this crate's data.
#[derive(Debug, thiserror::Error)]
#[error("line {line} of the default policy: {source}")]
pub struct BootstrapError {
    /// The line in `bootstrap-policy.jsonl`, from 1.
    pub line: usize,
    /// The parse error.
    pub source: ObjectError,
}

/// The default ClusterRoles, ClusterRoleBindings, Roles and RoleBindings as objects to store, each
/// with `apiVersion`, `kind` and the bootstrap label and annotation. They are parsed one at a time,
/// because holding all of them at once would set the peak memory use during startup.
///
/// # Errors
/// [`BootstrapError`] if the data is broken.
pub fn objects(features: Features) -> impl Iterator<Item = Result<Value, BootstrapError>> {
    POLICY.lines().enumerate().filter_map(move |(index, line)| {
        object(line, &features).map_err(|error| error_at_line(index, error.into())).transpose()
    })
}

/// The default roles and bindings whose JSON contains `text`.
pub(crate) fn policy_mentioning(
    text: &str,
    features: &Features,
) -> Result<PolicyObjects, BootstrapError> {
    let mut policy = PolicyObjects::default();
    for (index, line) in POLICY.lines().enumerate().filter(|(_, line)| line.contains(text)) {
        if let Some(object) =
            object(line, features).map_err(|error| error_at_line(index, error.into()))?
        {
            policy.add(&object).map_err(|error| error_at_line(index, error))?;
        }
    }
    Ok(policy)
}

fn error_at_line(index: usize, source: ObjectError) -> BootstrapError {
    BootstrapError { line: index + 1, source }
}

/// Removes the `when` field of an object or rule, and returns whether its condition holds.
fn take_condition(fields: &mut Map<String, Value>, features: &Features) -> bool {
    let Some(Value::String(when)) = fields.shift_remove("when") else { return true };
    when.split(' ')
        .all(|term| features.by_name(term.trim_start_matches('!')) == Some(!term.starts_with('!')))
}

/// Parses a line, without the rules whose `when` is false. Returns `None` if the `when` of the
/// whole object is false.
fn fields(
    line: &str,
    features: &Features,
) -> Result<Option<Map<String, Value>>, serde_json::Error> {
    let mut fields = parse(line)?;
    if !take_condition(&mut fields, features) {
        return Ok(None);
    }
    if let Some(Value::Array(rules)) = fields.get_mut("rules") {
        rules.retain_mut(|rule| {
            rule.as_object_mut().is_some_and(|rule| take_condition(rule, features))
        });
    }
    Ok(Some(fields))
}

fn parse(line: &str) -> Result<Map<String, Value>, serde_json::Error> {
    match api::json::try_parse(line)? {
        Value::Object(fields) => Ok(fields),
        other => serde_json::from_value(other),
    }
}

fn object(line: &str, features: &Features) -> Result<Option<Value>, serde_json::Error> {
    Ok(fields(line, features)?.map(complete_object))
}

fn complete_object(mut fields: Map<String, Value>) -> Value {
    let mut object = Map::new();
    object.insert("kind".to_owned(), fields.remove("kind").unwrap_or_default());
    object.insert("apiVersion".to_owned(), json!(API_VERSION));
    if let Some(Value::Object(metadata)) = fields.get_mut("metadata") {
        add_bootstrap_metadata(metadata);
    }
    object.extend(fields);
    Value::Object(object)
}

fn add_bootstrap_metadata(metadata: &mut Map<String, Value>) {
    let autoupdate = json!({"rbac.authorization.kubernetes.io/autoupdate": "true"});
    metadata.insert("annotations".to_owned(), autoupdate);
    let labels = metadata.entry("labels").or_insert_with(|| json!({}));
    if let Value::Object(labels) = labels {
        labels.insert("kubernetes.io/bootstrapping".to_owned(), json!("rbac-defaults"));
    }
}

#[cfg(test)]
mod tests {
    use features::Gate;

    use super::*;

    #[test]
    fn a_gate_that_is_off_removes_only_its_own_permission() {
        let permissions = [
            (Gate::ComponentFlagz, "system:monitoring", "/flagz"),
            (Gate::ComponentStatusz, "system:monitoring", "/statusz"),
            (Gate::MultiCIDRServiceAllocator, "system:node-proxier", "servicecidrs"),
            (
                Gate::MultiCIDRServiceAllocator,
                "system:controller:service-cidrs-controller",
                "ipaddresses",
            ),
        ];
        for (off, _, _) in permissions {
            let objects = Vec::from_iter(objects(Features::default().with(off, false)).flatten());
            for (gate, role, target) in permissions {
                let found = objects.iter().find(|it| it["metadata"]["name"] == role);
                let has_it = found.is_some_and(|it| it["rules"].to_string().contains(target));
                assert_eq!(has_it, gate != off, "{role}");
            }
        }
    }
}
