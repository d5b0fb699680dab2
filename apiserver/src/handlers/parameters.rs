//! Whoever has an admission policy read parameters must be allowed to read them: a policy can tell
//! what it read in its messages.

use api::status::Status;
use auth::User;
use auth::authorize::ResourceTarget;
use serde_json::Value;
use validation::field::{Error, Path};

use super::failure;
use super::write::WriteContext;

const GROUP: &str = "admissionregistration.k8s.io";
/// Stands for every group, version, resource, namespace or name.
const ANY: &str = "*";

/// The resource of a `paramKind`.
struct Parameters<'a> {
    group: &'a str,
    version: &'a str,
    /// `None` if the kind is not served.
    plural: Option<String>,
}

impl Parameters<'_> {
    const UNKNOWN: Self = Self { group: ANY, version: ANY, plural: None };

    fn target<'t>(&'t self, namespace: &'t str, name: &'t str) -> ResourceTarget<'t> {
        let Self { group, version, plural } = self;
        let resource = plural.as_deref().unwrap_or(ANY);
        ResourceTarget { group, version, resource, namespace, name, ..ResourceTarget::default() }
    }
}

impl WriteContext<'_> {
    /// Refuses policies and bindings that newly name what their writer may not read. `live` is the
    /// object as it was.
    pub(super) fn check_parameters(
        &self,
        live: Option<&Value>,
        object: &Value,
    ) -> Result<(), Status> {
        let writer = self.unprivileged_writer().filter(|_| self.resource.kind.group == GROUP);
        let Some(user) = writer else { return Ok(()) };
        let spec = &object["spec"];
        let changed = |member: &str| live.is_none_or(|live| live["spec"][member] != spec[member]);
        let (member, refusal) = if spec["paramKind"].is_object() && changed("paramKind") {
            ("paramKind", self.refusal_of_kind(user, &spec["paramKind"]))
        } else if spec["paramRef"].is_object() && (changed("paramRef") || changed("policyName")) {
            ("paramRef", self.refusal_of_reference(user, spec))
        } else {
            return Ok(());
        };
        let error = refusal.map(|why| Error::forbidden(&Path::new("spec").child(member), why));
        failure::invalid(
            self.resource,
            text(&object["metadata"], "name"),
            &error.into_iter().collect(),
        )
    }

    fn refusal_of_kind(&self, user: &User, kind: &Value) -> Option<String> {
        let may = self.server.access.allows(user, "get", self.parameters(kind).target(ANY, ANY));
        (!may).then(|| {
            format!(
                "user {} must have \"get\" permission on all objects of the referenced paramKind \
                 (kind={}, apiVersion={})",
                shown(user),
                text(kind, "kind"),
                text(kind, "apiVersion")
            )
        })
    }

    fn refusal_of_reference(&self, user: &User, binding: &Value) -> Option<String> {
        let policy_name = text(binding, "policyName");
        let policy = self.bound_policy(policy_name);
        let kind = policy.as_ref().map(|policy| &policy["spec"]["paramKind"]);
        let kind = kind.filter(|kind| kind.is_object());
        let parameters = kind.map_or(Parameters::UNKNOWN, |kind| self.parameters(kind));
        let [namespace, name] =
            ["namespace", "name"].map(|member| text(&binding["paramRef"], member));
        let verb = if name.is_empty() { "list" } else { "get" };
        if self.server.access.allows(user, verb, parameters.target(namespace, name)) {
            return None;
        }
        let lacks = format!("user {} does not have \"{verb}\" permission", shown(user));
        let unable = match (&policy, kind) {
            (None, _) => format!("get policy {policy_name}"),
            (_, Some(kind)) if parameters.plural.is_none() => {
                format!(
                    "resolve paramKind &{{{} {}}}",
                    text(kind, "apiVersion"),
                    text(kind, "kind")
                )
            }
            _ => return Some(format!("{lacks} on the object referenced by paramRef")),
        };
        Some(format!(
            "unable to {unable} to determine minimum required permissions and {lacks} for all \
             groups, versions and resources"
        ))
    }

    /// The policy that a binding of this kind means by a name.
    fn bound_policy(&self, name: &str) -> Option<Value> {
        let plural = self.resource.described.plural.replace("policybindings", "policies");
        let found = self.server.served().stores.peek(GROUP, &plural, "", name)?;
        serde_json::from_slice(found.object.item_json()).ok()
    }

    fn parameters<'k>(&self, kind: &'k Value) -> Parameters<'k> {
        let api_version = text(kind, "apiVersion");
        let (group, version) = api_version.split_once('/').unwrap_or(("", api_version));
        let served = self.server.served();
        let resource = served.resources.of_kind(api_version, text(kind, "kind"));
        Parameters { group, version, plural: resource.map(|found| found.described.plural.clone()) }
    }
}

fn text<'v>(object: &'v Value, member: &str) -> &'v str {
    object[member].as_str().unwrap_or_default()
}

/// A user as Go prints the struct.
fn shown(User { name, uid, groups, extra }: &User) -> String {
    let extra: Vec<_> =
        extra.iter().map(|(key, values)| format!("{key}:[{}]", values.join(" "))).collect();
    format!("&{{{name} {uid} [{}] map[{}]}}", groups.join(" "), extra.join(" "))
}
