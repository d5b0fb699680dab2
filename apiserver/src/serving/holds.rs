//! Blocks requests while a `--load` manifest that would restrict them, such as a webhook
//! configuration, has not been applied yet.

use std::sync::Arc;

use api::json::Fields as _;
use api::status::Status;
use arc_swap::ArcSwap;
use auth::User;
use auth::request_info::RequestInfo;
use registry::catalog::REVIEW_GROUPS;
use registry::internal::try_again_later;
use serde_json::Value;

/// A set of requests that are rejected until a particular `--load` manifest has been applied.
#[derive(Debug)]
pub(crate) enum HeldRequests {
    OfUser(String),
    /// The writes that match `rule`, which has the `operations`, `apiGroups` and `resources` of an
    /// admission rule. An empty `namespace` matches all namespaces.
    Writes {
        namespace: String,
        rule: Value,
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
        let Self::Writes { namespace: held, rule } = self else { return false };
        let mut patterns = rule.items("resources").iter().filter_map(Value::as_str);
        // The wildcard `*` does not block Leases, because an operator may have to win its leader
        // election before its webhook starts.
        let is_lease = (group, plural) == ("coordination.k8s.io", "leases");
        let is_listed = patterns.any(|pattern| {
            let (resource, part) = pattern.split_once('/').unwrap_or((pattern, ""));
            (resource == plural || (resource == "*" && !is_lease))
                && ["*", subresource].contains(&part)
        });
        is_listed
            && rule_field_matches(rule, "apiGroups", group)
            && (held.is_empty() || held == namespace)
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
        // Webhook configurations stay writable, because removing a broken webhook can unblock the
        // manifest.
        request.is_resource_request
            && api_group != admission::dynamic::GROUP
            && !REVIEW_GROUPS.contains(&api_group.as_str())
            && operations.iter().any(|operation| self.matches_operation(operation))
            && self.has_resource(namespace, api_group, resource, subresource)
    }
}

fn rule_field_matches(rule: &Value, field: &str, value: &str) -> bool {
    rule.items(field).iter().any(|item| item == "*" || item == value)
}

/// The sets of requests that are currently blocked. Each is paired with the kind of the unapplied
/// manifest, for the error message.
#[derive(Debug, Default)]
pub(crate) struct ManifestHolds(ArcSwap<Vec<(HeldRequests, String)>>);

impl ManifestHolds {
    pub(crate) fn replace(&self, holds: Vec<(HeldRequests, String)>) {
        self.0.store(Arc::new(holds));
    }

    /// Whether an unapplied manifest has a rule that blocks DELETE requests.
    pub(crate) fn has_deletions(&self) -> bool {
        self.0.load().iter().any(|(held, _)| held.matches_operation("DELETE"))
    }

    /// Returns a 429 if an unapplied manifest blocks the request. The message does not name the
    /// manifest's object, because the request is not authorized yet.
    pub(crate) fn check(&self, user: &User, request: &RequestInfo) -> Result<(), Status> {
        match self.0.load().iter().find(|(held, _)| held.matches_request(user, request)) {
            Some((_, kind)) => Err(try_again_later(&format!(
                "a {kind} of --load is not in force yet (the server's log says why)"
            ))),
            None => Ok(()),
        }
    }
}
