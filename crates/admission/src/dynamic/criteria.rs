//! The match criteria of a webhook, policy or binding: rules and selectors.
//!
//! Upstream: `Matcher.Matches` in `k8s.io/apiserver/pkg/admission/plugin/policy/matching`.

use std::sync::Arc;

use api::selector::Selector;
use api::status::Status;
use serde_json::Value;

use super::request::{Objects, Request};
use super::rules::{Rule, RuleTarget};
use registry::own_writes::ControllerUser;
use registry::resources::{Resource, missing_versions_of};

/// The version in which a rule matches.
pub(super) enum MatchedVersion {
    Served(Arc<Resource>),
    /// A version that the flags enable, but that this server does not implement.
    Missing(&'static str),
}

impl MatchedVersion {
    /// Returns the version in which the webhook or policy `name` receives the objects. If that
    /// version is not served, warns the client and returns `None`.
    ///
    /// # Errors
    ///
    /// 500 if the version is not served and `fails_closed` is set.
    pub(super) fn served(
        self,
        request: &Request<'_>,
        kind: &str,
        name: &str,
        fails_closed: bool,
    ) -> Result<Option<Arc<Resource>>, Status> {
        let missing = match self {
            Self::Served(resource) => return Ok(Some(resource)),
            Self::Missing(missing) => missing,
        };
        let RuleTarget { group, version, .. } = request.target(request.resource);
        let why = format!(
            "matches this request only as {group}/{missing}, which a flag enables but this server \
             does not serve: add {version} to the rule's apiVersions"
        );
        if fails_closed {
            let message = format!("admission {kind} {name:?} {why}");
            return Err(Status::internal_error(&message).with_loggable_cause(message));
        }
        request.warn_of_skipped(kind, name, &format!("it {why}"));
        Ok(None)
    }
}

/// The rules and selectors that a request must match.
#[derive(Debug)]
pub(crate) struct MatchCriteria {
    rules: Vec<Rule>,
    excluded: Vec<Rule>,
    /// Whether an empty rule list matches everything.
    rules_optional: bool,
    /// `matchPolicy: Equivalent`: rules also match through other versions of the resource.
    equivalent: bool,
    namespaces: Selector,
    objects: Selector,
}

impl MatchCriteria {
    /// A webhook's criteria.
    pub(crate) fn of_webhook(webhook: &Value) -> Self {
        Self::of(webhook, "rules")
    }

    /// A policy's `matchConstraints`.
    pub(crate) fn of_policy(matched: &Value) -> Self {
        Self::of(matched, "resourceRules")
    }

    /// A binding's `matchResources`, in which rules are optional.
    pub(crate) fn of_binding(matched: &Value) -> Self {
        Self { rules_optional: true, ..Self::of(matched, "resourceRules") }
    }

    fn of(from: &Value, rules: &str) -> Self {
        Self {
            rules: Rule::list(&from[rules]),
            excluded: Rule::list(&from["excludeResourceRules"]),
            rules_optional: false,
            equivalent: from["matchPolicy"] != "Exact",
            namespaces: Selector::from_json(&from["namespaceSelector"]),
            objects: Selector::from_json(&from["objectSelector"]),
        }
    }

    /// The version of the resource in which a request matches, if any.
    ///
    /// # Errors
    ///
    /// 404 if the namespace selector needs a namespace that does not exist.
    pub(super) fn find(
        &self,
        request: &Request<'_>,
        objects: Objects<'_>,
    ) -> Result<Option<MatchedVersion>, Status> {
        let Some(matched) = self.rule(request) else { return Ok(None) };
        if self.selects_object(objects) && self.selects_namespace(request, objects)? {
            return Ok(Some(matched));
        }
        Ok(None)
    }

    /// Whether the rules match. The namespace and object selectors are not checked.
    pub(super) fn may_match(&self, request: &Request<'_>) -> bool {
        self.rule(request).is_some()
    }

    /// The version in which a rule matches, preferring the request's.
    fn rule(&self, request: &Request<'_>) -> Option<MatchedVersion> {
        if self.match_rules(&self.excluded, request).is_some() {
            return None;
        }
        if self.rules_optional && self.rules.is_empty() {
            return Some(MatchedVersion::Served(Arc::clone(request.resource)));
        }
        self.match_rules(&self.rules, request)
    }

    fn match_rules(&self, rules: &[Rule], request: &Request<'_>) -> Option<MatchedVersion> {
        let matches = |resource: &Resource| {
            let target = request.target(resource);
            rules.iter().any(|rule| rule.matches(&target))
        };
        if matches(request.resource) {
            return Some(MatchedVersion::Served(Arc::clone(request.resource)));
        }
        if rules.is_empty() || !(self.equivalent || avoids_conversion(request)) {
            return None;
        }
        let served = request.registry.catalog.peek();
        let mut versions = served.resources.versions_of(request.resource);
        if let Some(version) = versions.find(|version| matches(version)) {
            return Some(MatchedVersion::Served(Arc::clone(version)));
        }
        let missing = missing_versions_of(&served.resources, request.resource).find(|&version| {
            let target = RuleTarget { version, ..request.target(request.resource) };
            rules.iter().any(|rule| rule.matches(&target))
        });
        missing.map(MatchedVersion::Missing)
    }

    fn selects_object(&self, objects: Objects<'_>) -> bool {
        let each = [objects.object, objects.old];
        self.objects.is_empty()
            || each.into_iter().flatten().any(|object| self.objects.matches(labels(object)))
    }

    fn selects_namespace(
        &self,
        request: &Request<'_>,
        objects: Objects<'_>,
    ) -> Result<bool, Status> {
        if self.namespaces.is_empty() {
            return Ok(true);
        }
        request.is_namespace_selected(&self.namespaces, objects)
    }
}

/// Whether a built-in controller writes a resource whose conversion webhook is simulated. It then
/// uses the storage version instead of the preferred one, which must not let the write bypass a
/// rule with `matchPolicy: Exact`.
fn avoids_conversion(request: &Request<'_>) -> bool {
    ControllerUser::current().is_some()
        && request.registry.catalog.has_simulated_converter(request.resource)
}

fn labels(object: &Value) -> &Value {
    &object["metadata"]["labels"]
}
