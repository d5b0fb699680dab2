//! Policies with their bindings: shared by validating and mutating policies.

mod params;

use std::sync::Arc;

use api::status::Status;
use serde_json::Value;

pub(super) use self::params::{ParamError, ParamKind, ParamRef, Params};
use super::criteria::Criteria;
use super::name;
use super::request::{Objects, Request};
use registry::resources::Resource;

/// A policy with its bindings.
#[derive(Debug)]
pub(super) struct Bound<P> {
    pub(super) name: String,
    criteria: Criteria,
    pub(super) param_kind: Option<ParamKind>,
    pub(super) policy: P,
    bindings: Vec<Binding>,
}

/// A policy binding.
#[derive(Debug)]
pub(super) struct Binding {
    pub(super) name: String,
    /// `matchResources`, which narrows what the policy matches. `None` does not narrow it.
    criteria: Option<Criteria>,
    params: Option<ParamRef>,
    /// `validationActions`
    pub(super) actions: Vec<String>,
}

/// Compiles the policies that have a binding, sorted by name.
pub(super) fn compile<P>(
    policies: &[Value],
    bindings: &[Value],
    compile: fn(&Value) -> P,
) -> Vec<Bound<P>> {
    let bound = policies.iter().filter_map(|policy| Bound::new(policy, bindings, compile));
    let mut bound: Vec<Bound<P>> = bound.collect();
    bound.sort_by(|a, b| a.name.cmp(&b.name));
    bound
}

impl<P> Bound<P> {
    /// `None` if no binding names the policy: it is not compiled then.
    fn new(policy: &Value, bindings: &[Value], compile: fn(&Value) -> P) -> Option<Self> {
        let own = name(policy);
        let named = bindings.iter().filter(|binding| binding["spec"]["policyName"] == own);
        let mut bindings: Vec<Binding> = named.map(Binding::new).collect();
        if bindings.is_empty() {
            return None;
        }
        bindings.sort_by(|a, b| a.name.cmp(&b.name));
        let spec = &policy["spec"];
        Some(Self {
            name: own.to_owned(),
            criteria: Criteria::of_policy(&spec["matchConstraints"]),
            param_kind: ParamKind::of(&spec["paramKind"]),
            policy: compile(spec),
            bindings,
        })
    }

    /// The bindings that match a request, and the matched resource version; `None` if none does.
    ///
    /// # Errors
    ///
    /// 404 if a namespace selector needs a namespace that does not exist.
    pub(super) fn find(
        &self,
        request: &Request<'_>,
        objects: Objects<'_>,
    ) -> Result<Option<Found<'_>>, Status> {
        let Some(resource) = self.criteria.find(request, objects)? else { return Ok(None) };
        let mut bindings = Vec::new();
        for binding in &self.bindings {
            let criteria = binding.criteria.as_ref();
            let found = criteria.map(|criteria| criteria.find(request, objects)).transpose()?;
            if found.is_none_or(|found| found.is_some()) {
                bindings.push(binding);
            }
        }
        Ok((!bindings.is_empty()).then_some((resource, bindings)))
    }

    /// The parameters of one of its bindings.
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
    fn new(binding: &Value) -> Self {
        let spec = &binding["spec"];
        let actions = spec["validationActions"].as_array().into_iter().flatten();
        let matched = &spec["matchResources"];
        Self {
            name: name(binding).to_owned(),
            criteria: matched.is_object().then(|| Criteria::of_binding(matched)),
            params: ParamRef::of(&spec["paramRef"]),
            actions: actions.filter_map(Value::as_str).map(str::to_owned).collect(),
        }
    }

    pub(super) fn has(&self, action: &str) -> bool {
        self.actions.iter().any(|each| each == action)
    }
}
