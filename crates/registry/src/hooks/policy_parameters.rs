//! Checks that a user who sets the parameters of an admission policy is allowed to read the
//! parameter objects, because a policy can leak them in its messages.

use api::json::Fields as _;
use api::status::Status;
use auth::User;
use auth::authorize::{Authorizer, ResourceTarget};
use serde_json::Value;
use validation::field::{Error, Path};

use super::{ResourceHook, unprivileged_user};
use crate::write::WriteContext;
use crate::{errors, serving};

pub(super) const GROUP: &str = "admissionregistration.k8s.io";
pub(super) const PLURALS: [&str; 4] = [
    "validatingadmissionpolicies",
    "validatingadmissionpolicybindings",
    "mutatingadmissionpolicies",
    "mutatingadmissionpolicybindings",
];
/// The wildcard for a group, version, resource, namespace or name.
const ANY: &str = "*";

/// The resource of a `paramKind`.
struct ParameterResource<'a> {
    group: &'a str,
    version: &'a str,
    /// `None` if the kind is not served.
    plural: Option<String>,
}

impl ParameterResource<'_> {
    const UNKNOWN: Self = Self { group: ANY, version: ANY, plural: None };

    fn target<'t>(&'t self, namespace: &'t str, name: &'t str) -> ResourceTarget<'t> {
        let Self { group, version, plural } = self;
        let resource = plural.as_deref().unwrap_or(ANY);
        ResourceTarget { group, version, resource, namespace, name, ..ResourceTarget::default() }
    }
}

/// Rejects a policy or binding that adds a reference to parameters which the user may not read.
pub(super) struct PolicyParameters;

impl ResourceHook for PolicyParameters {
    fn validate(
        &self,
        write: &WriteContext<'_>,
        authorizer: &dyn Authorizer,
        object: &Value,
        live: Option<&Value>,
    ) -> Result<(), Status> {
        let Some(user) = unprivileged_user(write) else { return Ok(()) };
        let spec = &object["spec"];
        let changed = |field: &str| live.is_none_or(|live| live["spec"][field] != spec[field]);
        let (field, rejection) = if spec["paramKind"].is_object() && changed("paramKind") {
            ("paramKind", param_kind_rejection(write, authorizer, user, &spec["paramKind"]))
        } else if spec["paramRef"].is_object() && (changed("paramRef") || changed("policyName")) {
            ("paramRef", param_ref_rejection(write, authorizer, user, spec))
        } else {
            return Ok(());
        };
        let error = rejection.map(|why| Error::forbidden(&Path::new("spec").child(field), why));
        errors::invalid(
            write.resource,
            object["metadata"].text("name"),
            &error.into_iter().collect(),
        )
    }
}

fn param_kind_rejection(
    write: &WriteContext<'_>,
    authorizer: &dyn Authorizer,
    user: &User,
    kind: &Value,
) -> Option<String> {
    let is_allowed =
        authorizer.allows(user, "get", resolve_param_kind(write, kind).target(ANY, ANY));
    (!is_allowed).then(|| {
        format!(
            "user {} must have \"get\" permission on all objects of the referenced paramKind \
                 (kind={}, apiVersion={})",
            format_user(user),
            kind.text("kind"),
            kind.text("apiVersion")
        )
    })
}

fn param_ref_rejection(
    write: &WriteContext<'_>,
    authorizer: &dyn Authorizer,
    user: &User,
    binding: &Value,
) -> Option<String> {
    let policy_name = binding.text("policyName");
    let policy = bound_policy(write, policy_name);
    let kind = policy.as_ref().map(|policy| &policy["spec"]["paramKind"]);
    let kind = kind.filter(|kind| kind.is_object());
    let parameters =
        kind.map_or(ParameterResource::UNKNOWN, |kind| resolve_param_kind(write, kind));

    let [namespace, name] = ["namespace", "name"].map(|field| binding["paramRef"].text(field));
    let verb = if name.is_empty() { "list" } else { "get" };
    if authorizer.allows(user, verb, parameters.target(namespace, name)) {
        return None;
    }

    let lacks = format!("user {} does not have \"{verb}\" permission", format_user(user));
    let unable = match (&policy, kind) {
        (None, _) => format!("get policy {policy_name}"),
        (_, Some(kind)) if parameters.plural.is_none() => {
            format!("resolve paramKind &{{{} {}}}", kind.text("apiVersion"), kind.text("kind"))
        }
        _ => return Some(format!("{lacks} on the object referenced by paramRef")),
    };
    Some(format!(
        "unable to {unable} to determine minimum required permissions and {lacks} for all \
             groups, versions and resources"
    ))
}

/// The policy that a binding refers to by `name`.
fn bound_policy(write: &WriteContext<'_>, name: &str) -> Option<Value> {
    let plural = write.resource.described.plural.replace("policybindings", "policies");
    let found = write.registry.served().stores.peek(GROUP, &plural, "", name)?;
    Some(found.object.item_value())
}

fn resolve_param_kind<'k>(write: &WriteContext<'_>, kind: &'k Value) -> ParameterResource<'k> {
    let api_version = kind.text("apiVersion");
    let (group, version) = api_version.split_once('/').unwrap_or(("", api_version));
    let mapping = serving::mapping(&write.registry.catalog, api_version, kind.text("kind"));
    ParameterResource { group, version, plural: mapping.map(|found| found.plural) }
}

/// Formats a user as Go prints the struct.
fn format_user(User { name, uid, groups, extra }: &User) -> String {
    let extra: Vec<_> =
        extra.iter().map(|(key, values)| format!("{key}:[{}]", values.join(" "))).collect();
    format!("&{{{name} {uid} [{}] map[{}]}}", groups.join(" "), extra.join(" "))
}
