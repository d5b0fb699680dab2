//! Policies with their bindings: shared by validating and mutating policies.

mod params;

use std::collections::BTreeMap;
use std::ops::Deref;
use std::sync::Arc;

use api::status::Status;
use serde_json::Value;

pub(super) use self::params::{ParamError, ParamKind, ParamRef, Params};
use super::criteria::{Criteria, Matched};
use super::exemption::Origin;
use super::lazy::Lazy;
use super::name;
use super::request::{Objects, Request};
use super::stored::Stored;
use super::user_conditions::UserConditions;
use registry::resources::Resource;

/// A policy without its bindings.
#[derive(Debug)]
pub(super) struct Definition<P> {
    pub(super) name: String,
    origin: Origin,
    pub(super) criteria: Criteria,
    user_conditions: UserConditions,
    pub(super) param_kind: Option<ParamKind>,
    /// Whether `failurePolicy` is `Fail`.
    pub(super) fails: bool,
    pub(super) policy: Lazy<P>,
}

/// A policy with its bindings, which are sorted by name.
#[derive(Debug)]
pub(super) struct Bound<P> {
    definition: Arc<Definition<P>>,
    bindings: Vec<Arc<Binding>>,
}

impl<P> Deref for Bound<P> {
    type Target = Definition<P>;

    fn deref(&self) -> &Definition<P> {
        &self.definition
    }
}

/// A policy binding.
#[derive(Debug)]
pub(super) struct Binding {
    pub(super) name: String,
    origin: Origin,
    policy_name: String,
    /// `matchResources`, which narrows what the policy matches. `None` does not narrow it.
    criteria: Option<Criteria>,
    params: Option<ParamRef>,
    /// `validationActions`
    pub(super) actions: Vec<String>,
}

/// The policies that have a binding, sorted by name.
pub(super) fn bind<P>(
    policies: &Stored<Definition<P>>,
    bindings: &Stored<Binding>,
) -> Vec<Bound<P>> {
    let mut by_policy: BTreeMap<&str, Vec<_>> = BTreeMap::new();
    for binding in bindings.iter() {
        by_policy.entry(&binding.policy_name).or_default().push(Arc::clone(binding));
    }
    let bound = |definition: &Arc<Definition<P>>| {
        let bindings = by_policy.remove(definition.name.as_str())?;
        Some(Bound { definition: Arc::clone(definition), bindings })
    };
    policies.iter().filter_map(bound).collect()
}

impl<P> Definition<P> {
    pub(super) fn new(policy: &Value, compile: fn(&Value, features::Release) -> P) -> Self {
        let spec = &policy["spec"];
        Self {
            name: name(policy).to_owned(),
            origin: Origin::of(policy),
            criteria: Criteria::of_policy(&spec["matchConstraints"]),
            user_conditions: UserConditions::of(spec),
            param_kind: ParamKind::of(&spec["paramKind"]),
            fails: spec["failurePolicy"] != "Ignore",
            policy: Lazy::new(spec.clone(), compile),
        }
    }
}

impl<P> Bound<P> {
    /// Returns the matched version of the resource and the bindings that match the request, or
    /// `None` if the policy does not apply.
    ///
    /// # Errors
    ///
    /// 404 if a namespace selector needs a namespace that does not exist. 500 if the matched
    /// version is not served, and the policy fails closed and can deny the request.
    pub(super) async fn find(
        &self,
        request: &Request<'_>,
        objects: Objects<'_>,
    ) -> Result<Option<Found<'_>>, Status> {
        let Some(matched) = self.criteria.find(request, objects)? else { return Ok(None) };

        let mut bindings = Vec::new();
        for binding in &self.bindings {
            if self.origin.is_skipped_with(&binding.origin) {
                continue;
            }
            let criteria = binding.criteria.as_ref();
            let found = criteria.map(|criteria| criteria.find(request, objects)).transpose()?;
            if found.is_none_or(|found| found.is_some()) {
                bindings.push(&**binding);
            }
        }
        if bindings.is_empty() {
            return Ok(None);
        }

        // A match in an unserved version is harmless if `matchConditions` exclude the user. That
        // does not hold with a `paramKind`: missing parameters can deny the request before any
        // condition is evaluated.
        if matches!(matched, Matched::Missing(_))
            && self.param_kind.is_none()
            && Box::pin(self.user_conditions.exclude(request, objects)).await?
        {
            return Ok(None);
        }

        // The bindings of a mutating policy have no actions.
        let may_deny = bindings.iter().any(|it| it.actions.is_empty() || it.has("Deny"));
        let resource = matched.served(request, "policy", &self.name, self.fails && may_deny)?;
        Ok(resource.map(|resource| (resource, bindings)))
    }

    /// Ignores a failed parameter lookup. Warns the client if kube-apiserver would have evaluated
    /// the policy.
    pub(super) fn ignore(&self, error: &ParamError, request: &Request<'_>) {
        if error.is_limitation_of_this_server() {
            request.warn_of_skipped("policy", &self.name, &error.to_string());
        }
    }

    /// Looks up the parameters for one of the policy's bindings.
    pub(super) async fn params(
        &self,
        binding: &Binding,
        request: &Request<'_>,
    ) -> Result<Params, ParamError> {
        match &self.param_kind {
            Some(kind) => Box::pin(kind.params(binding.params.as_ref(), request)).await,
            None => Ok(Params::Unbound),
        }
    }
}

/// The API version of the resource that matched, and the matching bindings.
pub(super) type Found<'a> = (Arc<Resource>, Vec<&'a Binding>);

impl Binding {
    pub(super) fn new(binding: &Value) -> Self {
        let spec = &binding["spec"];
        let actions = spec["validationActions"].as_array().into_iter().flatten();
        let matched = &spec["matchResources"];
        Self {
            name: name(binding).to_owned(),
            origin: Origin::of(binding),
            policy_name: spec["policyName"].as_str().unwrap_or_default().to_owned(),
            criteria: matched.is_object().then(|| Criteria::of_binding(matched)),
            params: ParamRef::of(&spec["paramRef"]),
            actions: actions.filter_map(Value::as_str).map(str::to_owned).collect(),
        }
    }

    pub(super) fn has(&self, action: &str) -> bool {
        self.actions.iter().any(|each| each == action)
    }
}
