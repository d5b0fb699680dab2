//! Blocks requests while a `--load` manifest that would restrict them, such as a quota, has not
//! been applied yet. A filter checks the requests of clients. The built-in controllers bypass the
//! filters, so an admission plugin rejects their blocked writes, which they then retry.

use std::sync::Arc;

use admission::dynamic::Exemption;
use api::json::Fields as _;
use api::selector::Selector;
use api::status::Status;
use arc_swap::ArcSwap;
use auth::User;
use auth::request_info::RequestInfo;
use https::log_limit::LogLimit;
use registry::admission::{
    Admitting, Attributes, Mutated, Operation, Pass, Phase, Plugin, Recorder,
};
use registry::catalog::REVIEW_GROUPS;
use registry::errors::try_again_later;
use registry::own_writes::ControllerUser;
use serde_json::{Value, json};

pub(crate) const NAMESPACE_NAME_LABEL: &str = "kubernetes.io/metadata.name";

/// A set of requests that are rejected until a particular `--load` manifest has been applied.
#[derive(Debug)]
pub(crate) enum HeldRequests {
    OfUser(String),
    /// The writes that match `rule`, which has the `operations`, `apiGroups` and `resources` of an
    /// admission rule. An empty `namespace` matches all namespaces.
    Writes {
        namespace: String,
        rule: Value,
        /// Narrows the namespaces by their [`NAMESPACE_NAME_LABEL`].
        name_selector: Selector,
    },
}

impl HeldRequests {
    fn matches_operation(&self, operation: &str) -> bool {
        matches!(self, Self::Writes { rule, .. } if rule_field_matches(rule, "operations", operation))
    }

    /// Whether this set covers writes to the given resource in `namespace`.
    pub(crate) fn has_resource(
        &self,
        namespace: &str,
        group: &str,
        plural: &str,
        subresource: &str,
    ) -> bool {
        let Self::Writes { namespace: held, rule, name_selector } = self else { return false };
        let mut patterns = rule.items("resources").iter().filter_map(Value::as_str);
        let is_listed = patterns.any(|pattern| {
            let (resource, part) = pattern.split_once('/').unwrap_or((pattern, ""));
            ["*", plural].contains(&resource) && ["*", subresource].contains(&part)
        });
        is_listed
            && rule_field_matches(rule, "apiGroups", group)
            && (held.is_empty() || held == namespace)
            && (namespace.is_empty()
                || name_selector.matches(&json!({ NAMESPACE_NAME_LABEL: namespace })))
    }

    fn matches_request(&self, user: &User, request: &RequestInfo) -> bool {
        if let Self::OfUser(name) = self {
            return user.name == *name;
        }
        let RequestInfo { verb, namespace, api_group, resource, subresource, .. } = request;
        let operations: &[&str] = match (verb.as_str(), subresource.as_str()) {
            (_, "attach" | "exec" | "portforward" | "proxy") => &["CONNECT"],
            ("create", _) => &["CREATE"],
            // A PUT cannot create a Secret, so a rule for CREATE does not block it. A webhook may
            // need to update a Secret to renew its certificate.
            ("update", _) if resource == "secrets" => &["UPDATE"],
            // An update or patch can also create an object, so rules for CREATE apply too.
            ("update" | "patch", _) => &["CREATE", "UPDATE"],
            ("delete" | "deletecollection", _) => &["DELETE"],
            _ => &[],
        };
        request.is_resource_request
            && !is_always_writable(api_group)
            && operations.iter().any(|operation| self.matches_operation(operation))
            && self.has_resource(namespace, api_group, resource, subresource)
    }

    fn matches_write(&self, write: &Attributes<'_>) -> bool {
        let (group, _) = write.group_kind();
        let plural = &write.resource.described.plural;
        let namespace = match write.group_kind() {
            ("", "Namespace") => write.name,
            _ => write.namespace,
        };
        !is_always_writable(group)
            && self.matches_operation(write.operation.name())
            && self.has_resource(namespace, group, plural, write.subresource)
    }
}

/// Whether writes to this API group are never blocked. The group of webhook configurations and
/// policies stays writable, because removing a broken webhook can unblock the manifest. Reviews
/// store nothing.
fn is_always_writable(group: &str) -> bool {
    group == admission::dynamic::GROUP || REVIEW_GROUPS.contains(&group)
}

/// Whether a write may go ahead of a waiting manifest of this kind.
fn is_exempt(write: &Attributes<'_>, manifest_kind: &str) -> bool {
    if write.is_admitted || Exemption::is_active() {
        return true;
    }
    if write.user.is_some() {
        // A forwarded webhook call is exempt. If it were rejected, `failurePolicy: Ignore` would
        // skip the webhook.
        return write.recorder.is_some_and(Recorder::is_forwarded_webhook_call);
    }
    match (write.group_kind(), write.name) {
        // Without the server's own Lease, the controllers that `--load` waits for would not run.
        (("coordination.k8s.io", "Lease"), _) if write.operation != Operation::Delete => true,
        // These objects are normally created before `--load` applies its quotas, so a waiting quota
        // does not block them. A loaded pod also needs its ServiceAccount.
        (("", "ServiceAccount"), "default") | (("", "ConfigMap"), "kube-root-ca.crt")
            if manifest_kind == "ResourceQuota" =>
        {
            true
        }
        // A write that has no user, not even a controller's, is exempt, because webhooks and
        // policies do not see it.
        _ => ControllerUser::current().is_none(),
    }
}

fn rule_field_matches(rule: &Value, field: &str, value: &str) -> bool {
    rule.items(field).iter().any(|item| item == "*" || item == value)
}

/// The sets of requests that are currently blocked. Each is paired with the kind of the unapplied
/// manifest, for the error message and for `is_exempt`.
#[derive(Debug, Default, Clone)]
pub(crate) struct ManifestHolds(Arc<ArcSwap<Vec<(HeldRequests, String)>>>);

impl ManifestHolds {
    pub(crate) fn replace(&self, holds: Vec<(HeldRequests, String)>) {
        self.0.store(Arc::new(holds));
    }

    /// Returns a 429 if an unapplied manifest blocks the request. The message does not name the
    /// manifest's object, because the request is not authorized yet.
    pub(crate) fn check(&self, user: &User, request: &RequestInfo) -> Result<(), Status> {
        match self.0.load().iter().find(|(held, _)| held.matches_request(user, request)) {
            Some((_, kind)) => Err(reject(kind, &request.resource, &request.namespace)),
            None => Ok(()),
        }
    }

    /// Returns the kind of an unapplied manifest that blocks the write.
    fn blocking_kind(&self, write: &Attributes<'_>) -> Option<String> {
        let holds = self.0.load();
        let found =
            holds.iter().find(|(held, kind)| held.matches_write(write) && !is_exempt(write, kind));
        found.map(|(_, kind)| kind.clone())
    }
}

/// The check runs first in the mutating phase, so that it rejects a write before another mutating
/// plugin can read an object, such as a LimitRange, that a waiting manifest will change.
impl Plugin for ManifestHolds {
    fn handles(&self, phase: Phase, request: &Attributes<'_>) -> bool {
        phase == Phase::Mutate && self.blocking_kind(request).is_some()
    }

    /// Treats a blocked write as if a webhook matched it, so that startup and the controllers
    /// expect that it may be rejected.
    fn shows_object(&self, phase: Phase, request: &Attributes<'_>) -> bool {
        self.handles(phase, request)
    }

    fn mutate<'a>(
        &'a self,
        request: &'a Attributes<'a>,
        _object: &'a mut Value,
        _pass: &'a mut Pass,
    ) -> Admitting<'a, Mutated> {
        let result = match self.blocking_kind(request) {
            Some(kind) => Err(reject(&kind, &request.resource.described.plural, request.namespace)),
            None => Ok(Mutated::Unchanged),
        };
        Box::pin(std::future::ready(result))
    }
}

/// Logs that a request waits for a manifest of this kind, and returns the 429.
fn reject(kind: &str, resource: &str, namespace: &str) -> Status {
    static LIMIT: LogLimit = LogLimit::new();
    if LIMIT.admit(kind).is_some() {
        tracing::warn!(
            resource,
            namespace,
            "clients and controllers wait until a {kind} of --load is applied. If the webhook \
             that holds it up needs their writes, for example for its pod or its Lease, start \
             once without --load, or delete the webhook's configuration"
        );
    }
    try_again_later(&format!("a {kind} of --load is not in force yet (the server's log says why)"))
}
