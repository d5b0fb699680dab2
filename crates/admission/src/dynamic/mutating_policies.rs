//! MutatingAdmissionPolicies and their bindings, applied one after the other.

mod apply;

use std::sync::Arc;

use api::status::{Cause, Reason, Status};
use expressions::admission::{Mutations, Subject};
use serde_json::Value;

use self::apply::ApplyError;
use super::bound::{self, Bound, Params};
use super::request::{Objects, Request};
use super::round::Round;
use super::seen::Seen;
use registry::admission::{Mutated, Operation};
use registry::blocking;
use registry::resources::Resource;

/// All policies that are bound, in the order of their names.
#[derive(Debug, Default)]
pub(crate) struct MutatingPolicies(Vec<Bound<Policy>>);

#[derive(Debug)]
struct Policy {
    mutations: Mutations,
    /// Whether it wants to see what those after it changed.
    reinvoked: bool,
}

impl MutatingPolicies {
    pub(super) fn compile(policies: &[Value], bindings: &[Value]) -> Self {
        let compile = |spec: &Value| Policy {
            mutations: Mutations::compile(spec),
            reinvoked: spec["reinvocationPolicy"] == "IfNeeded",
        };
        Self(bound::compile(policies, bindings, compile))
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

/// A policy with a binding and parameters, by name: what is applied once.
type Key = (String, String, Option<(String, String)>);

/// The rounds of policies.
pub(crate) type MutationRound = Round<Key>;

/// A policy that is to be applied.
struct Invocation<'p> {
    bound: &'p Bound<Policy>,
    binding: &'p str,
    resource: Arc<Resource>,
    params: Option<Value>,
    key: Key,
}

/// Why a policy could not be applied.
struct Failure {
    message: String,
    /// None if what is wrong is how policy or binding are configured.
    reason: Option<Reason>,
}

/// Has policies change an object. Gives whether any of them was applied, whatever came of it.
///
/// # Errors
///
/// What went wrong with all of those that want requests to fail then.
pub(crate) async fn apply_policies(
    policies: &MutatingPolicies,
    request: &Request<'_>,
    object: &mut Option<Value>,
    old: Option<&Value>,
    round: &mut MutationRound,
) -> Result<Mutated, Status> {
    if request.is_exempt() || request.operation == Operation::Delete {
        return Ok(Mutated::Unchanged);
    }
    let mut failures = Vec::new();
    let objects = Objects { object: object.as_ref(), old };
    let invocations = invocations(policies, request, objects, &mut failures)?;
    if !invocations.is_empty() {
        request.namespace_of(objects)?;
    }
    let mut mutated = Mutated::Unchanged;
    for invocation in invocations {
        let applied = invocation.apply(request, object, old, round, &mut failures).await?;
        if applied == Mutated::Changed {
            mutated = Mutated::Changed;
        }
    }
    if mutated == Mutated::Changed {
        // Even if nothing came of it: kube-apiserver asks again whoever was asked.
        round.require_others();
    }
    round.leave(object.as_ref());
    match failures.is_empty() {
        true => Ok(mutated),
        false => Err(denied(failures, request, object.as_ref())),
    }
}

/// What is to be applied, by the object as it is before anything is.
fn invocations<'p>(
    policies: &'p MutatingPolicies,
    request: &Request<'_>,
    objects: Objects<'_>,
    failures: &mut Vec<Failure>,
) -> Result<Vec<Invocation<'p>>, Status> {
    let mut invocations = Vec::new();
    for bound in &policies.0 {
        let Some((resource, bindings)) = bound.find(request, objects)? else { continue };
        let kind = bound.param_kind.as_ref();
        let params_of = match kind.map(|kind| kind.resource(request)).transpose() {
            Ok(resource) => resource,
            Err(error) => {
                let message = format!("failed to configure policy: {error}");
                failures.extend(bound.misconfigured(None, &message));
                continue;
            }
        };
        let is_built_in = params_of.is_some_and(|resource| resource.is_typed());
        for binding in bindings {
            let params = kind.map(|kind| kind.params(binding.params.as_ref(), request));
            let found = match params.unwrap_or(Ok(Params::Unbound)) {
                Ok(Params::Unbound) => vec![None],
                Ok(Params::Found(found)) => found.into_iter().map(Some).collect(),
                Err(error) => {
                    let message = format!("failed to configure binding: {error}");
                    failures.extend(bound.misconfigured(Some(&binding.name), &message));
                    continue;
                }
            };
            invocations.extend(found.into_iter().map(|params| Invocation {
                bound,
                binding: &binding.name,
                resource: Arc::clone(&resource),
                key: (bound.name.clone(), binding.name.clone(), params.as_ref().map(identity)),
                params: params.map(|params| untold(params, is_built_in)),
            }));
        }
    }
    Ok(invocations)
}

fn identity(params: &Value) -> (String, String) {
    let text = |member: &str| params["metadata"][member].as_str().unwrap_or_default().to_owned();
    (text("namespace"), text("name"))
}

/// Parameters of built-in kinds do not say here of which kind they are.
fn untold(mut params: Value, is_built_in: bool) -> Value {
    if let (true, Value::Object(members)) = (is_built_in, &mut params) {
        members.retain(|name, _| name != "apiVersion" && name != "kind");
    }
    params
}

impl Bound<Policy> {
    fn misconfigured(&self, binding: Option<&str>, message: &str) -> Option<Failure> {
        let message = match binding {
            Some(binding) => self.refusal(binding, message),
            None => format!("policy {:?} denied request: {message}", self.name),
        };
        self.policy.mutations.fails().then_some(Failure { message, reason: None })
    }

    fn refusal(&self, binding: &str, message: &str) -> String {
        format!("policy '{}' with binding '{binding}' denied request: {message}", self.name)
    }
}

impl Invocation<'_> {
    async fn apply(
        self,
        request: &Request<'_>,
        object: &mut Option<Value>,
        old: Option<&Value>,
        round: &mut MutationRound,
        failures: &mut Vec<Failure>,
    ) -> Result<Mutated, Status> {
        let mutations = &self.bound.policy.mutations;
        let mut fail = |why: &str| {
            let message = self.bound.refusal(self.binding, why);
            let failure = Failure { message, reason: Some(Reason::Invalid) };
            failures.extend(mutations.fails().then_some(failure));
        };
        let objects = Objects { object: object.as_ref(), old };
        let mut seen = Seen::of(request, &self.resource, objects).await?;
        match blocking::evaluate(|| mutations.concerns(&self.subject(&seen)?)).await {
            Ok(true) => {}
            Ok(false) => return Ok(Mutated::Unchanged),
            Err(why) => {
                fail(&why);
                return Ok(Mutated::Unchanged);
            }
        }
        if !round.is_due(&self.key) {
            return Ok(Mutated::Unchanged);
        }
        let (before, mut applied) = (object.clone(), Mutated::Unchanged);
        let mut is_stale = false;
        for index in 0..mutations.len() {
            let Some(current) = object.as_ref() else { break };
            if std::mem::take(&mut is_stale) {
                let objects = Objects { object: Some(current), old };
                seen = Seen::of(request, &self.resource, objects).await?;
            }
            let change =
                blocking::evaluate(|| mutations.change(index, &self.subject(&seen)?)).await;
            let changed = match change {
                Ok(change) => apply::changed(request, &self.resource, current, change).await,
                Err(why) => Err(ApplyError::Policy(why)),
            };
            match changed {
                Ok(changed) => {
                    applied = Mutated::Changed;
                    if changed.is_some() {
                        *object = changed;
                        is_stale = true;
                    }
                }
                Err(ApplyError::Policy(why)) => fail(&why),
                Err(ApplyError::Object(status)) => return Err(*status),
            }
        }
        if *object != before {
            round.require_others();
        }
        if self.bound.policy.reinvoked {
            round.note(self.key);
        }
        Ok(applied)
    }

    fn subject<'s>(&'s self, seen: &'s Seen<'_>) -> Result<Subject<'s>, String> {
        let subject = seen.subject()?;
        subject.with_params(self.params.as_ref()).map_err(|error| error.to_string())
    }
}

/// The answer to a request that cannot be changed as it should be.
fn denied(failures: Vec<Failure>, request: &Request<'_>, object: Option<&Value>) -> Status {
    let resource = request.resource.group_resource();
    let mut status = Status::forbidden(resource, request.shown_name(object), "");
    if let Some(first) = failures.first() {
        status.message = first.message.clone();
        status.reason = first.reason.or(status.reason);
    }
    let causes = failures.into_iter();
    let causes = causes.map(|failure| Cause { message: failure.message, ..Cause::default() });
    status.details.get_or_insert_default().causes.extend(causes);
    status
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn parameters_of_built_in_kinds_do_not_say_their_kind() {
        let params = |version: &str| json!({ "apiVersion": version, "kind": "K", "data": {} });
        assert_eq!(untold(params("v1"), true), json!({ "data": {} }));
        assert_eq!(untold(params("apps/v1"), true), json!({ "data": {} }));
        assert_eq!(untold(params("example.com/v1"), false)["kind"], "K");
    }
}
